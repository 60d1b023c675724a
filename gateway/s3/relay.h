#ifndef GATEWAY_S3_RELAY_H
#define GATEWAY_S3_RELAY_H

/*
 * relay - passes a large body on to the server while the body arrives.
 *
 *     first full buffer ──▶ choose the file, open a write ──▶ further buffers ──▶ relay_finish
 *
 * The server commits only after relay_finish(), when every sum is checked.  A relay holds a session,
 * but no thread.  If too many relays are open, a body goes into a temporary file instead
 * (gateway/upload.h).
 */

#include "gateway/s3/call.h"

/* Empty the body's buffer, unless the body must go into a file.  False: a refusal. */
bool relay_take(struct call *);

/*
 * Send the rest of the body.  If the file or the condition has changed since the start, or the
 * relay was finished before, the call gets a refusal, and the client must send the body again.
 */
void relay_finish(struct call *, const char *uri, const struct knarr_write_options *,
    struct knarr_result *);

/* Cancel an unfinished write.  Never blocks. */
void relay_free(struct call *);

#endif
