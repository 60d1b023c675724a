#ifndef GATEWAY_REQUEST_CONDITIONS_H
#define GATEWAY_REQUEST_CONDITIONS_H

/*
 * conditions - evaluates the conditional headers of HTTP (RFC 9110, section 13), and WebDAV's
 * header If (RFC 4918, section 10.4).  `tag` is the ETag of the request's file, or NULL if there is
 * no file.
 */

#include "gateway/request/request.h"

bool conditions_are_given(const struct request *);
/* Check If-Match and If-Unmodified-Since.  False: the answer must be 412. */
bool conditions_hold(const struct request *, const char *tag, uint64_t mtime_ns);
/*
 * Return true if If-None-Match names the file.  The answer must be 304 for a read, and 412 for a
 * change.
 */
bool conditions_exclude(const struct request *, const char *tag);

/* Return the header If, or NULL. */
const char *conditions_lists(const struct request *);
/* Find the ETag, or NULL, for an address in that header.  False: no list of the address holds. */
typedef bool conditions_finder(void *context, struct view address, const char **tag);
/* Return true if the lock covers the last address that was found, or else the request's file. */
typedef bool conditions_lock_test(void *context, struct view token);
/* Check the header If.  False: the answer must be 412. */
bool conditions_lists_hold(const struct request *, const char *tag, conditions_finder *,
    conditions_lock_test *, void *context);

#endif
