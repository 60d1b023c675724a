/*
 * inbox - the mailbox of the supervisor, which is no actor.
 */

#include "actors/runtime/actor.h"

#include "actors/runtime/mailbox.h"
#include "base/memory.h"

#include <assert.h>
#include <czmq.h>

struct inbox {
    zsock_t *socket;
};

struct inbox *
inbox_open(const char *name)
{
    struct inbox *inbox = memory_new(sizeof *inbox);

    inbox->socket = mailbox_open(name);
    assert(inbox->socket);
    return inbox;
}

struct envelope *
inbox_wait(struct inbox *inbox, int also_readable_fd, int timeout_ms)
{
    zmq_pollitem_t items[] = {
        { zsock_resolve(inbox->socket), 0, ZMQ_POLLIN, 0 },
        { NULL, also_readable_fd, ZMQ_POLLIN, 0 },
    };
    struct envelope *envelope = NULL;

    zmq_poll(items, also_readable_fd >= 0 ? 2 : 1, timeout_ms);
    if (items[0].revents & ZMQ_POLLIN)
        message_receive(zsock_resolve(inbox->socket), false, &envelope);
    return envelope;
}

void
inbox_post(struct inbox *inbox, const char *to, const struct message *message,
    struct body *take_body)
{
    struct outlet outlet;

    (void) inbox;
    outlet_open(&outlet, to);
    message_send(zsock_resolve(outlet.socket), view_of(""), message, take_body);
    outlet_close(&outlet);
}

void
inbox_close(struct inbox **inbox)
{
    if (!*inbox)
        return;
    mailbox_close(&(*inbox)->socket);
    free(*inbox);
    *inbox = NULL;
}
