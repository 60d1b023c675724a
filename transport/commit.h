#ifndef TRANSPORT_COMMIT_H
#define TRANSPORT_COMMIT_H

/*
 * commit - the one kind of change that the server has besides those of enum change_kind
 * (backends/backend.h). Both go into the field `kind` of COMMIT, the message that brings a change
 * to the journal, and of PROMISE, the journal's record of that change.
 */

/* The content of a redirected file leaves the primary. The file stays the same for clients. */
#define RELEASE CHANGE_KINDS

#endif
