#ifndef CLIENT_LIST_H
#define CLIENT_LIST_H

/*
 * list - two additions to the listings of knarr.h, for the gateway and the command line: a listing
 * of several levels, and the word for each kind of change. Not part of the installed library.
 */

#include "client/knarr.h"

/*
 * Like knarr_list_names(), but for `depth` levels, as the S3 API needs it. The content of a
 * directory follows the directory, and each `name` is a path below `uri`. The listing skips the
 * tree of `after_name`.
 */
enum knarr_outcome session_list_tree(struct knarr *, const char *uri, const char *after_name,
    uint64_t depth, uint64_t limit, knarr_found *, void *context, struct knarr_result *);

/* Return the word for the kind, as the command line and the HTTP API print it. */
const char *change_kind_name(enum knarr_change_kind);

#endif
