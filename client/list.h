#ifndef CLIENT_LIST_H
#define CLIENT_LIST_H

/*
 * list - additions to the listings and the change feed of knarr.h, for the gateway and the command
 * line. Not part of the installed library.
 */

#include "client/knarr.h"

/*
 * Like knarr_list_names(), but for `depth` levels, as the S3 API needs it. The content of a
 * directory follows the directory, and each `name` is a path below `uri`. The listing skips the
 * tree of `after_name`.
 */
enum knarr_outcome session_list_tree(struct knarr *, const char *uri, const char *after_name,
    uint64_t depth, uint64_t limit, knarr_found *, void *context, struct knarr_result *);

/* Move the cursor back to a region's position. False: that position is 0, or is not earlier. */
bool session_rewind_cursor(struct knarr_cursor *, uint64_t position);

/* Return the word for the kind, as the command line and the HTTP API print it. */
const char *change_kind_name(enum knarr_change_kind);

#endif
