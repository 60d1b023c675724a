#ifndef GATEWAY_REGION_UPSTREAM_H
#define GATEWAY_REGION_UPSTREAM_H

/*
 * upstream - one HTTP request from a region to the server's S3 port, with libcurl.
 *
 *     upstream_begin ──▶ upstream_send* ──▶ upstream_await ──▶ upstream_read* ──▶ upstream_end
 *
 * Both bodies stream, and the request is sent at most once. Connections are kept for later requests.
 * The calls block, so only jobs make them, one at a time.
 *
 * A request fails when nothing has moved for its `timeout_ms`. If the region's questions have no
 * answers either, a few seconds are enough, because the line is then probably cut.
 */

#include "base/bytes.h"
#include "gateway/core/context.h"

struct upstream;

enum upstream_body { NO_BODY, BODY_OF_LENGTH, BODY_IN_CHUNKS };

struct upstream_request {
    const char *method, *target;
    struct view headers; /* "Name\0value\0...", sent as they are */
    enum upstream_body body;
    uint64_t length, timeout_ms;
};

struct upstream_answer {
    int status;           /* 0: the head has not arrived */
    struct bytes headers; /* "Name\0value\0..." */
    bool was_sent;        /* so the request may have had an effect */
    bool is_complete;     /* the whole body has arrived, so upstream_read() does not block */
    char failure[256];    /* why the request has failed; or "" */
};

void upstreams_prepare(void); /* before the sandbox, and before any thread starts */

struct upstream *upstream_begin(const struct gateway *, const struct upstream_request *);
/* Send more of the body. False: the server has answered already, or the request has failed. */
bool upstream_send(struct upstream *, struct view);
/* End the body, and wait for the head of the answer. The result is valid until upstream_end(). */
const struct upstream_answer *upstream_await(struct upstream *);
/* Wait for some bytes of the answer. Returns their number; 0 at the end; -1 after a failure. */
ssize_t upstream_read(struct upstream *, char *into, size_t capacity);
void upstream_end(struct upstream **); /* never blocks */

const char *upstream_header(const struct upstream_answer *, const char *name); /* or NULL */

#endif
