#ifndef CONF_POLICY_H
#define CONF_POLICY_H

/*
 * policy - matches files against a list of rules: the excludes of a backup, or the redirects.
 * ov.conf calls a rule a policy, and conf/sections/rules.h reads them. The first matching rule
 * decides.
 *
 *     FileExtensionPolicy   matches extensions, see conf/extensions.h
 *     FileOverSizePolicy    matches files above a size in MiB
 *     FilePathPolicy        matches files at or below a path
 *
 * Lists are compiled once: a hash table has the first rule for each extension, and limits that can
 * never match first are dropped. So a match costs a single lookup, and with paths a lookup for each
 * parent. Rules never match directories; callers only ask for files.
 */

#include "conf/extensions.h"

#include <stdbool.h>
#include <stdint.h>

struct policy {
    size_t index; /* position in the list, from 0 */
    char *text;   /* "excludes[0]: FileOverSizePolicy 50 MiB" */
};

struct policies; /* NULL: an empty list */

/* Add a rule, and create the list if necessary. Then add the extensions, limit or paths. */
void policies_begin(struct policies **, size_t index, char *take_text);
void policies_add_extensions(struct policies *, const struct extensions *);
void policies_add_limit(struct policies *, uint64_t max_bytes);
void policies_add_path(struct policies *, const char *path);
void policies_free(struct policies **);

/* Return the first rule that matches a file with this path and size, or NULL. */
const struct policy *policies_match(const struct policies *, struct view path, uint64_t size);

void policies_each_rule(const struct policies *, void (*each)(void *context, const struct policy *),
    void *context);
/* Return true if both lists match the same files with the same rules. */
bool policies_equal(const struct policies *, const struct policies *);
/*
 * Return a number that changes with the set of matching files; 0 for no rules.  The catalog stores
 * this number.
 */
uint64_t policies_digest(const struct policies *);
/* The same for the rules with an index below `end`. It also changes with the rule that matches. */
uint64_t policies_ordered_digest(const struct policies *, size_t end);

/* Return false if each file below a renamed directory certainly keeps its rule. */
bool policies_distinguish(const struct policies *, const char *directory, const char *to);

/*
 * No rule can name this file. So you can match it to learn what happens to an arbitrary small file
 * in a directory.
 */
#define POLICY_ANY_NAME "*"

/*
 * Count or visit all paths, extensions and size limits in the rules. Two files match the same rule
 * unless one of these tells them apart.
 */
size_t policies_path_count(const struct policies *);
void policies_each_path(const struct policies *, void (*each)(void *context, const char *path),
    void *context);
size_t policies_extension_count(const struct policies *);
void policies_each_extension(const struct policies *,
    void (*each)(void *context, const char *extension), void *context);
void policies_each_limit(const struct policies *, void (*each)(void *context, uint64_t max_bytes),
    void *context);

#endif
