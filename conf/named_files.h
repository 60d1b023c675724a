#ifndef CONF_NAMED_FILES_H
#define CONF_NAMED_FILES_H

/*
 * named_files - the files that a server needs besides ov.conf and the root key: keys of workers and
 * clients, certificates and secrets. A recovery kit has a copy of each.
 */

#include "conf/conf.h"

struct named_file {
    const char *name; /* in the kit; also the usual name beside a new ov.conf */
    const char *path; /* absolute */
    /* The key in ov.conf that has the path (conf/text/edit.h); NULL: the path is fixed. */
    const char *setting;
    bool is_directory; /* of small files */
};

/* Call `each` for every such file of the configuration. */
void conf_named_files(const struct conf *, void (*each)(void *context, const struct named_file *),
    void *context);

/*
 * Return the key of one setting of a backup, "storage.agfs.backups.items['NAME'].MEMBER". The
 * caller frees it.
 */
char *conf_item_key(const struct conf_backend *, const char *member);

#endif
