#ifndef TRANSPORT_MARKS_H
#define TRANSPORT_MARKS_H

/*
 * marks - keeps the marks of advice (base/health/remedy.h) from peers that do not know them.
 *
 * Inside the server, any text may have marks. A client gets them only if its GREET asks for them, and
 * a worker gets none. In the other direction, WELCOME and ADMIT say that the server knows them.
 *
 *     struct envelope *plain = marks_remove(&message, &take_body);
 *
 *     message_send(socket, peer, message, take_body);
 *     envelope_close(&plain);
 */

#include "transport/message.h"

/*
 * Remove the marks from a message, and from the messages in its body, which may be NULL. If there
 * are any, point both arguments to a copy, and return the envelope of that copy. Otherwise NULL.
 */
struct envelope *marks_remove(const struct message **, struct body **take_body);

/* The same for a client, as its GREET demands. An earlier command also gets only options that it knows. */
struct envelope *marks_adapt(const struct message **, struct body **take_body, bool knows_marks,
    uint64_t revision);

/* The same for a peer that may be hostile, but with remedy_restrict(). */
struct envelope *marks_restrict(const struct message **, struct body **take_body,
    const char *const *trusted);

#endif
