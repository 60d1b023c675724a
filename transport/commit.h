#ifndef TRANSPORT_COMMIT_H
#define TRANSPORT_COMMIT_H

/*
 * commit - the field `kind` of a COMMIT or PROMISE: an enum change_kind or RELEASE.
 */

/* The content of a redirected file leaves the primary. The file stays the same for clients. */
#define RELEASE CHANGE_KINDS

#endif
