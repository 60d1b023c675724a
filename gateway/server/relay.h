#ifndef GATEWAY_SERVER_RELAY_H
#define GATEWAY_SERVER_RELAY_H

/*
 * relay - passes a large body on to the server while the body arrives, for S3 and for WebDAV.
 *
 *     first full buffer ──▶ choose the file, open a write ──▶ further buffers ──▶ relay_finish
 *
 * The server commits only after relay_finish(), when every sum is checked.  A relay holds a
 * connection to the server, but no thread.  If too many relays are open, a body goes into a
 * temporary file instead (gateway/core/upload.h).
 */

#include "gateway/request/request.h"

/* The file for a body, and the conditions of the write. */
struct destination {
    char *uri; /* on the heap, or NULL; free it also after a refusal */
    struct knarr_write_options options;
};

/*
 * Empty the body's buffer, unless the body must go into a file.  `size` is as in knarr_put().  The
 * first call runs `choose`, with a session in request->knarr.  False: the result has a failure, or
 * else `choose` has refused the request.
 */
bool relay_take(struct request *, uint64_t size,
    bool (*choose)(struct request *, struct destination *), struct knarr_result *);

/*
 * Send the rest of the body.  False, and no result: the file or the condition has changed since the
 * start, or the relay was finished before.  The client must then send the body again.
 */
bool relay_finish(struct request *, const char *uri, const struct knarr_write_options *,
    struct knarr_result *);

/* Cancel an unfinished write.  Never blocks. */
void relay_free(struct request *);

#endif
