#ifndef GATEWAY_HTTP_CONDITIONS_H
#define GATEWAY_HTTP_CONDITIONS_H

/*
 * conditions - the conditional headers of HTTP (RFC 9110, section 13), and WebDAV's header If (RFC
 * 4918, section 10.4).  `tag` is the ETag of the request's file, or NULL if there is no file.
 */

#include "gateway/request.h"

bool conditions_are_given(const struct request *);
/* If-Match, If-Unmodified-Since and If.  False: the answer must be 412. */
bool conditions_hold(const struct request *, const char *tag, uint64_t mtime_ns);
/* If-None-Match names the file.  The answer must be 304 for a read, and 412 for a change. */
bool conditions_exclude(const struct request *, const char *tag);

#endif
