#ifndef GATEWAY_WIRE_FRAMING_H
#define GATEWAY_WIRE_FRAMING_H

/*
 * framing - finds out where the body of an HTTP request ends. If that is ambiguous, a proxy and we
 * could disagree on where the next request begins (request smuggling), so the HTTP threads refuse
 * such a request. "The library" is libmicrohttpd, in whose buffer we look at the raw bytes.
 */

#include <microhttpd.h>
#include <stdbool.h>
#include <stdint.h>

/*
 * Return the reason why the headers do not clearly tell the end of the request, or NULL.  `method`
 * and `version` must be the library's own pointers.
 */
const char *framing_problem(struct MHD_Connection *, const char *method, const char *version);
/* The same for the line before a piece of the body.  `piece` must be the library's own pointer. */
const char *framing_chunk_problem(struct MHD_Connection *, const char *piece);
bool framing_is_chunked(struct MHD_Connection *);
bool framing_has_body(struct MHD_Connection *);
uint64_t framing_length(struct MHD_Connection *); /* 0: no body, or unknown */

#endif
