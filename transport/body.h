#ifndef TRANSPORT_BODY_H
#define TRANSPORT_BODY_H

/*
 * body - the bytes that travel with a message (message.h), usually the content of a file, as a
 * counted reference to a buffer.
 *
 * A body is a ZeroMQ message. body_share() adds a reference to the same bytes, so a write to eight
 * backups needs the memory only once. After body_wrap(), the bytes never change.
 *
 * The functions that fill a body take it for uninitialised, so clear one that is in use first.
 */

#include "base/bytes.h"
#include "base/view.h"

#include <stdint.h>
#include <zmq.h>

struct body {
    zmq_msg_t frame;
};

/* An empty body. Every body ends with body_clear(), or with a function that has a `take_body`. */
void body_init(struct body *);
/* Takes ownership of a buffer from malloc(). */
void body_wrap(struct body *, void *take_bytes, size_t length);
void body_take(struct body *, struct bytes *); /* leaves an empty buffer */
void body_copy(struct body *, struct view);
void body_share(struct body *, const struct body *from);
void body_move(struct body *, struct body *from); /* leaves `from` empty */
void body_clear(struct body *);
struct view body_view(const struct body *);

#endif
