#ifndef ACTORS_RUNTIME_MAILBOX_H
#define ACTORS_RUNTIME_MAILBOX_H

/*
 * mailbox - the socket on which an actor receives messages. An outlet sends to a mailbox.
 *
 * A mailbox is a PULL socket at inproc://knarr/NAME without a high-water mark. Credit limits the
 * bytes in flight; ZeroMQ does not limit the number of messages.
 *
 * Messages for a mailbox that is not open yet wait until it opens. A name is not used twice: after
 * "backup/1", a reload starts "backup/1@7". So the new actor can start while the old actor hangs.
 */

#include "transport/message.h"

#include <czmq.h>

enum { MAILBOX_NAME_BYTES = 64 };

/* Bind a mailbox. NULL: the name is taken. */
zsock_t *mailbox_open(const char *name);
/* Close a mailbox. The name is free when this returns. */
void mailbox_close(zsock_t **);

/* A connection to the mailbox of another actor, opened for the first message. */
struct outlet {
    char name[MAILBOX_NAME_BYTES];
    zsock_t *socket;
    bool is_gone; /* set by the sender: the actor has ended */
};

void outlet_open(struct outlet *, const char *name);
void outlet_close(struct outlet *);

#endif
