#ifndef ACTORS_RUNTIME_MAILBOX_H
#define ACTORS_RUNTIME_MAILBOX_H

/*
 * mailbox - the socket on which an actor receives messages. An outlet sends to a mailbox.
 *
 * A mailbox is a PULL socket at inproc://knarr/NAME without a high-water mark. Credit limits the
 * bytes in flight; ZeroMQ does not limit the number of messages.
 *
 * An actor can be replaced while its senders keep running. The successor has a new mailbox:
 * inproc://knarr/NAME@1, and so on. So messages for the old actor do not reach the successor, and
 * the successor can start before the old actor has ended. Senders find the successor automatically.
 */

#include "transport/message.h"

#include <czmq.h>

enum { MAILBOX_NAME_BYTES = 64 };

/* NULL: the name is taken. */
zsock_t *mailbox_open(const char *name);
/* The name is free when this returns. */
void mailbox_close(zsock_t **);
/* The next mailbox with this name belongs to a successor. */
void mailbox_replace(const char *name);

/* A connection to the mailbox of another actor, opened for the first message. */
struct outlet {
    char name[MAILBOX_NAME_BYTES];
    unsigned successor;    /* the number of the connected successor */
    unsigned replacements; /* replacements of all names, at the last lookup */
    zsock_t *socket;
    bool is_gone; /* set by the sender: the actor has ended */
};

void outlet_open(struct outlet *, const char *name);
/* The socket. Connects to the successor if the actor was replaced. */
zsock_t *outlet_socket(struct outlet *);
void outlet_close(struct outlet *);

#endif
