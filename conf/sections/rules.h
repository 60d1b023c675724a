#ifndef CONF_SECTIONS_RULES_H
#define CONF_SECTIONS_RULES_H

/*
 * rules - reads the excludes of backups and the redirects from ov.conf, into the lists of
 * conf/policy.h. Errors go to the reader (conf/text/problems.h).
 *
 *     { "type": "FileExtensionPolicy", "extensions": ["(mp4|zip)"], "target": [...] }
 *     { "type": "FileOverSizePolicy", "max_size_mb": 50, "target": [...] }
 *
 * Only redirects have a target. A target must exist, receive writes, and not exclude the redirected
 * files. Otherwise, the message names both contradicting lines.
 */

#include "conf/policy.h"
#include "conf/text/schema.h"

/* Read the `excludes` of the backup `item`. */
void read_excludes(struct conf_reader *, json_t *item, const struct json_path *at_item,
    struct conf_backend *);

/* Read a list of rules. `list` is the name of the list for messages. */
void read_rules(struct conf_reader *, json_t *, const struct json_path *, const char *list,
    struct policies **into);

/* Read the redirects, after all backups.  `agfs` is storage.agfs. */
void read_redirects(struct conf_reader *, json_t *agfs, const struct json_path *at_agfs);

#endif
