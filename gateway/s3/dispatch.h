#ifndef GATEWAY_S3_DISPATCH_H
#define GATEWAY_S3_DISPATCH_H

/*
 * dispatch - finds the S3 operation that a request asks for in operations/operations.def, and
 * refuses unknown operations.
 *
 * S3 gains operations, and often only a parameter or a header tells a new operation from PutObject
 * or DeleteObject. So a change may have only known parameters and known x-amz- headers. A read
 * destroys nothing, and may have other parameters: web pages add such parameters to bypass caches.
 */

#include "gateway/s3/call/call.h"

#define OPERATION(...) +1
enum {
    OPERATIONS = 0
#include "gateway/s3/operations/operations.def"
};
extern const struct operation operations[OPERATIONS];
extern const char *const operation_names[OPERATIONS]; /* for gateway/metrics/s3_requests.h */

/* Return the row that the request asks for, without any check; or NULL. */
const struct operation *dispatch_find(const struct call *, bool has_bucket);
/* Check the requested row, and make it the call's operation. False: a refusal. */
bool dispatch(struct call *, bool has_bucket);

/* Return true if a request to a bucket is PostObject.  The signature is then in the body. */
bool dispatch_is_form(const struct call *);

#endif
