#ifndef GATEWAY_REGION_PASSAGE_H
#define GATEWAY_REGION_PASSAGE_H

/*
 * passage - passes an S3 request on to the server, and the answer back.
 *
 * The request goes as it came, with its Host, so the server can check its signature. It only gains
 * REGION_HEADER. Before the client sees any part of the answer, the region's actor has taken a hold
 * (actors/region/holds.h) on whatever that answer may have changed or revealed.
 *
 * All functions but passage_free() may block.
 */

#include "gateway/s3/call/call.h"

/* Copy the request while its connection is suspended. Call before the next three; may be repeated. */
void passage_prepare(struct call *);

/*
 * Send the buffer of the body. At its end, or if the server refuses early, give the server's answer.
 * False: the server was not reached, and nothing is answered.
 */
bool passage_send(struct call *, bool is_last);

/*
 * Continue a GET whose copy has failed, with `left` bytes to go. The server must have the same
 * object. Returns like `more` of a stream.
 */
ssize_t passage_resume(struct call *, uint64_t left, char *into, size_t capacity);

/* Ask whether the server is ready, with a request of our own. */
bool passage_probe(const struct gateway *);

bool passage_has_begun(const struct call *);
const char *passage_failure(const struct call *); /* a sentence for the operator; or "" */
void passage_free(struct call *);

#endif
