#ifndef GATEWAY_HTTP_STREAM_H
#define GATEWAY_HTTP_STREAM_H

/*
 * stream - lets a handler give an answer that is too large for memory. The content is created piece
 * by piece, as fast as the client reads.
 */

#include "gateway/request/answer.h"

/*
 * Content that is created while it is sent.  `more` runs in a job thread, with a session in
 * request->knarr.  The function fills up to `capacity` bytes and returns their number, 0 at the
 * end, or -1 to abort the answer.  The next call comes when the client has taken most of the
 * content.  `end`, if not NULL, frees the context in any case.  `size` KNARR_SIZE_UNKNOWN: chunked.
 */
struct stream {
    ssize_t (*more)(struct request *, void *context, char *into, size_t capacity);
    void (*end)(void *context);
    void *context;
    uint64_t size;
    bool is_urgent; /* send the bytes of each call at once */
    bool is_quick;  /* `more` is first called without a session, must not block, and may fail */
};
void answer_stream(struct request *, int status, const char *type, const struct stream *);

/* ---- for steps.c --------------------------------------------------------------------------- */

struct MHD_Response;
struct streamer;

/* Create the first piece, in the job that made the answer.  An error may replace the answer. */
void streamer_begin(struct exchange *);
size_t streamer_bytes(const struct streamer *); /* of all its buffers */
struct MHD_Response *streamer_response(struct streamer *take_streamer);

#endif
