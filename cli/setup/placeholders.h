#ifndef CLI_SETUP_PLACEHOLDERS_H
#define CLI_SETUP_PLACEHOLDERS_H

/*
 * placeholders - looks for placeholders (base/placeholder.h) on the primary's disk, before a command
 * gives that disk a role in which it needs the files themselves. The settings cannot tell, because
 * placeholders outlast the removal of their folder.
 */

#include "base/names/path.h"
#include "conf/conf.h"

struct placeholders {
    uint64_t bytes;                 /* of the files that they stand for */
    uint64_t lacking_bytes;         /* by which the disk is too small for these files */
    char first[PATH_BYTES_MAX + 1]; /* or "" */
};

/* Lists the whole primary. What cannot be read counts as none. */
struct placeholders placeholders_measure(const struct conf *);

#endif
