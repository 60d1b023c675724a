#ifndef CLIENT_LIST_H
#define CLIENT_LIST_H

/*
 * list - a detailed listing of a tree, for the S3 API.
 */

#include "client/knarr.h"

/*
 * Like knarr_list_names(), for `depth` levels. The content of a directory follows the directory,
 * and each `name` is a path below `uri`. The listing skips the tree of `after_name`.
 */
enum knarr_outcome session_list_tree(struct knarr *, const char *uri, const char *after_name,
    uint64_t depth, uint64_t limit, knarr_found *, void *context, struct knarr_result *);

/* Return the word for the kind, as the command line and the HTTP API print it. */
const char *change_kind_name(enum knarr_change_kind);

#endif
