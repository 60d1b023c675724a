#ifndef CLI_KNARRD_PRUNE_H
#define CLI_KNARRD_PRUNE_H

/*
 * prune - lists the files that a backup has and the primary lacks, or removes the held files.
 * Works only without a server; a running server does the same (cli/knarr/commands/prune.c).
 *
 * The catalog lists the files.  If the primary has received a file in the meantime, the file stays
 * on the backup.
 */

#include "conf/conf.h"

struct prune_options {
    const char *name; /* the backup */
    bool removes, wants_json;
};

enum outcome prune(const struct conf *, const struct prune_options *, struct report *);

#endif
