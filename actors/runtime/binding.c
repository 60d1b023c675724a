#include "actors/runtime/binding.h"

#include "base/log.h"
#include "base/system/listener.h"
#include "base/system/socket_file.h"

/* Give libzmq a socket of our own, because it has no option for IP_FREEBIND. */
static bool
bind_early(zsock_t *socket, const char *endpoint, const char *host)
{
    const int fd = listener_open_early(host, (unsigned) atoi(strrchr(endpoint, ':') + 1));
    bool is_bound;

    if (fd < 0)
        return false;
    zsock_set_use_fd(socket, fd);
    is_bound = zsock_bind(socket, "%s", endpoint) >= 0;
    zsock_set_use_fd(socket, -1); /* a node binds its own port next */
    if (is_bound)
        LOG(WARN, "address_missing", "endpoint=%s", endpoint);
    else
        close(fd);
    return is_bound;
}

bool
binding_open(zsock_t *socket, const char *endpoint)
{
    char *missing = listener_missing_host(endpoint);
    const bool is_bound = missing
        ? bind_early(socket, endpoint, missing)
        : socket_file_may_bind(endpoint) && zsock_bind(socket, "%s", endpoint) >= 0;

    free(missing);
    return is_bound;
}
