#ifndef GATEWAY_S3_PUBLIC_H
#define GATEWAY_S3_PUBLIC_H

/*
 * public - admits S3 clients without an access key, if the policy or the ACL of a bucket allows
 * them to read.
 */

#include "gateway/s3/call/call.h"

/*
 * Give a call without a signature a read-only key of the bucket's owner.  The settings of the
 * bucket must be loaded.  False: they do not allow the call, and it is refused.
 */
bool public_admit(struct call *, struct view bucket);

/* Return true if the answer to an admitted call about a bucket may reveal that this key exists. */
bool public_may_show(const struct call *, const char *key);

#endif
