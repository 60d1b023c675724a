#include "conf/endpoint.h"

#include "base/memory.h"
#include "conf/places.h"

#include <arpa/inet.h>
#include <sys/un.h>

enum { SOCKET_PATH_MAX = sizeof(((struct sockaddr_un *) 0)->sun_path) - 1 };

static char *
settle_ipc(struct reader *reader, const struct spot *spot, char *take_path)
{
    char *endpoint = NULL;

    if (strlen(take_path) > SOCKET_PATH_MAX)
        complain(reader, spot,
            "the socket's path %s is %zu bytes long, and a socket's path has at most %d; set a "
            "shorter one, for instance 'ipc:///run/knarr/knarr.sock'",
            take_path, strlen(take_path), (int) SOCKET_PATH_MAX);
    else
        endpoint = memory_print("ipc://%s", take_path);
    free(take_path);
    return endpoint;
}

static char *
given_ipc(struct reader *reader, const struct spot *spot, const char *given)
{
    const char *path = given + strlen("ipc://");
    struct shown shown;
    char *absolute;

    if (*path == '@' || *path == '\0') {
        complain(reader, spot, "%s: a socket needs a path; an abstract one has no owner",
            show_text(given, &shown));
        return NULL;
    }
    absolute = places_given(reader->conf->file, path);
    if (absolute)
        return settle_ipc(reader, spot, absolute);
    complain(reader, spot, "%s: that user has no home directory", show_text(given, &shown));
    return NULL;
}

static bool
is_port(const char *text)
{
    size_t length = strspn(text, "0123456789");
    unsigned long port = strtoul(text, NULL, 10);
    const bool is_number = length > 0 && length <= 5 && text[length] == '\0';

    return is_number && port >= 1 && port <= 65535;
}

static bool
is_loopback(const char *host)
{
    struct in_addr address;

    if (strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0)
        return true;
    return inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == 127;
}

/* Turn "localhost" and "*" into addresses, because a socket cannot be bound to a name. */
static const char *
address_of(const char *host)
{
    if (strcmp(host, "localhost") == 0)
        return "127.0.0.1";
    return strcmp(host, "*") == 0 ? "0.0.0.0" : host;
}

/* Return true for an IPv4 address, or an IPv6 address in brackets: "[::]". */
static bool
is_address(const char *host)
{
    const size_t length = strlen(host);
    char inner[INET6_ADDRSTRLEN];
    struct in6_addr address;

    if (*host != '[')
        return inet_pton(AF_INET, host, &address) == 1;
    if (length < 3 || length - 2 >= sizeof inner || host[length - 1] != ']')
        return false;
    memcpy(inner, host + 1, length - 2);
    inner[length - 2] = '\0';
    return inet_pton(AF_INET6, inner, &address) == 1;
}

static char *
given_tcp(struct reader *reader, const struct spot *spot, const char *given,
    const struct endpoint_terms *terms)
{
    char *host = memory_print("%s", given + strlen("tcp://"));
    char *colon = strrchr(host, ':'), *endpoint = NULL;
    struct shown shown;

    if (colon)
        *colon = '\0';
    if (!colon || !is_port(colon + 1))
        complain(reader, spot, "%s has no port; for instance 'tcp://127.0.0.1:%s'",
            show_text(given, &shown), terms->port);
    else if (!is_loopback(host) && !terms->keys)
        complain(reader, spot,
            "%s: only the loopback is served (tcp://127.0.0.1:%s) without encryption; set "
            "'%s', too",
            show_text(given, &shown), colon + 1, terms->keys_key);
    else if (!is_address(address_of(host)))
        complain(reader, spot, "%s: no address of this machine; for instance 'tcp://*:%s'",
            show_text(given, &shown), colon + 1);
    else
        endpoint = memory_print("tcp://%s:%s", address_of(host), colon + 1);
    free(host);
    return endpoint;
}

char *
endpoint_settle(struct reader *reader, const struct spot *spot, const char *given,
    const struct endpoint_terms *terms)
{
    struct shown shown;

    if (!given)
        return settle_ipc(reader, spot, places_below(reader->conf->workspace, terms->socket));
    if (strncmp(given, "ipc://", 6) == 0)
        return given_ipc(reader, spot, given);
    if (strncmp(given, "tcp://", 6) == 0)
        return given_tcp(reader, spot, given, terms);
    complain(reader, spot, "%s is not an endpoint; 'ipc:///path' or 'tcp://127.0.0.1:port'",
        show_text(given, &shown));
    return NULL;
}
