#include "actors/runtime/mailbox.h"

#include <assert.h>

zsock_t *
mailbox_open(const char *name)
{
    zsock_t *socket = zsock_new(ZMQ_PULL);

    assert(socket);
    zsock_set_rcvhwm(socket, 0);
    if (zsock_bind(socket, "inproc://knarr/%s", name) < 0)
        zsock_destroy(&socket);
    return socket;
}

/* Close the socket. Unbind first, because libzmq closes sockets asynchronously. */
void
mailbox_close(zsock_t **socket)
{
    if (!*socket)
        return;
    zmq_unbind(zsock_resolve(*socket), zsock_endpoint(*socket));
    zsock_destroy(socket);
}

/* ---- outlets ------------------------------------------------------------------------ */

void
outlet_open(struct outlet *outlet, const char *name)
{
    snprintf(outlet->name, sizeof outlet->name, "%s", name);
    outlet->is_gone = false;
    outlet->socket = zsock_new(ZMQ_PUSH);
    assert(outlet->socket);
    zsock_set_sndhwm(outlet->socket, 0);
    zsock_set_linger(outlet->socket, 0);
    zsock_connect(outlet->socket, "inproc://knarr/%s", name);
}

void
outlet_close(struct outlet *outlet)
{
    zsock_destroy(&outlet->socket);
}
