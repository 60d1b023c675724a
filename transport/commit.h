#ifndef TRANSPORT_COMMIT_H
#define TRANSPORT_COMMIT_H

/*
 * commit - the field `kind` of a COMMIT or PROMISE: an enum change_kind or RELEASE.
 */

#include <stdint.h>

/* The content of a redirected file leaves the primary. The file stays the same for clients. */
#define RELEASE CHANGE_KINDS

/* A PROMISE stores two flags of its COMMIT in the high bits. */
#define BODY_IS_ENCRYPTED (UINT64_C(1) << 8) /* see base/crypto/cipher.h */
#define IS_TAIL (UINT64_C(1) << 9)           /* the stage has only the new bytes of an append */
#define KIND_FLAGS (BODY_IS_ENCRYPTED | IS_TAIL)

#endif
