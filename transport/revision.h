#ifndef TRANSPORT_REVISION_H
#define TRANSPORT_REVISION_H

/*
 * revision - keeps the fields that a client does not know out of its answers.
 *
 * A client takes a message with an unknown field for malformed. So its first message, GREET, says
 * which revision of the protocol it knows, and messages.def gives each later field of an answer its
 * revision, with SINCE. Senders fill in every field, and never ask who will read it. The router,
 * the actor that talks to clients, passes each answer through revision_adapt() on its way out.
 *
 * Revision N has the fields of knarr 1.N. Workers have no revision; HELLO and ADMIT say with flags
 * what each side knows.
 */

#include "transport/message.h"

enum { REVISION_NEWEST = 2 }; /* the one that this build knows */

/*
 * Clear every field that came after `revision`, so that packing leaves it out: in the answer
 * itself, and in the messages that its body holds. The body may be NULL.
 */
void revision_adapt(struct message *answer, struct body *, uint64_t revision);

#endif
