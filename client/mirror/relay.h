#ifndef CLIENT_MIRROR_RELAY_H
#define CLIENT_MIRROR_RELAY_H

/*
 * relay - copies a file on the server by reading it and writing it back, for `knarr cp`.
 *
 * This is the fallback for the files that put_copy() in client/put.h declines. A connection carries
 * a single transfer, so a second connection reads. All reads ask for the same version. If the
 * source is replaced, the copy fails and the target stays unchanged.
 */

#include "client/knarr.h"
#include "client/mirror/frontend.h"

struct relay {
    struct knarr *reader;
    const char *source; /* as in knarr_get */
    struct knarr_read_options read_options;
    const struct frontend *frontend;
};

/* Copy the source to `uri`.  After a failed read, the result has the reason of the read. */
enum knarr_outcome relay_put(struct relay *, struct knarr *writer, const char *uri,
    const struct knarr_write_options *, struct knarr_result *);

#endif
