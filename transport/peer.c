#include "transport/peer.h"

#include "base/view.h"

/* libzmq has no option for this, but it refuses the old versions wherever ZAP may be in use. */
void
peer_require_handshake(void *socket)
{
    zmq_setsockopt(socket, ZMQ_ZAP_DOMAIN, KEYLESS_DOMAIN, strlen(KEYLESS_DOMAIN));
}

void
peer_choose_family(void *socket, const char *endpoint)
{
    const int uses_ipv6 = strpbrk(endpoint, "[*") != NULL;

    zmq_setsockopt(socket, ZMQ_IPV6, &uses_ipv6, sizeof uses_ipv6);
}

bool
peer_is_known(void *socket, const zmq_msg_t *frame)
{
    char endpoint[256];
    size_t length = sizeof endpoint;

    return zmq_msg_gets(frame, "Peer-Address") ||
        (zmq_getsockopt(socket, ZMQ_LAST_ENDPOINT, endpoint, &length) == 0 &&
            view_begins(view_of(endpoint), "inproc://"));
}

void
peer_size_buffer(void *socket, const char *endpoint)
{
    const int bytes = 1 << 20;

    if (strncmp(endpoint, "ipc://", strlen("ipc://")) == 0) /* TCP adapts its buffer by itself */
        zmq_setsockopt(socket, ZMQ_SNDBUF, &bytes, sizeof bytes);
}
