#ifndef CONF_NAMED_FILES_H
#define CONF_NAMED_FILES_H

/*
 * named_files - the files that a server needs besides ov.conf and the root key: keys of workers and
 * clients, certificates and secrets. A recovery kit has a copy of each.
 */

#include "conf/conf.h"

struct named_file {
    const char *name;    /* in the kit; also the usual name beside a new ov.conf */
    const char *path;    /* absolute */
    const char *setting; /* with the path, as in conf/text/edit.h; NULL: the path is fixed */
    bool is_directory;   /* of small files */
};

void conf_named_files(const struct conf *, void (*each)(void *context, const struct named_file *),
    void *context);

/* Return the key of a member of a backup's item. The caller frees the text. */
char *conf_item_key(const struct conf_backend *, const char *member);

#endif
