#include "conf/endpoint.h"

#include "base/memory.h"
#include "base/names/host.h"
#include "conf/places.h"

#include <arpa/inet.h>
#include <sys/un.h>

enum { SOCKET_PATH_MAX = sizeof(((struct sockaddr_un *) 0)->sun_path) - 1 };

static char *
resolve_ipc(struct conf_reader *reader, const struct json_path *where, char *take_path)
{
    char *endpoint = NULL;

    if (strlen(take_path) > SOCKET_PATH_MAX)
        complain(reader, where,
            "the socket's path %s is %zu bytes long, and a socket's path has at most %d; set a "
            "shorter one, for instance 'ipc:///run/knarr/knarr.sock'",
            take_path, strlen(take_path), (int) SOCKET_PATH_MAX);
    else
        endpoint = memory_print("ipc://%s", take_path);
    free(take_path);
    return endpoint;
}

static char *
given_ipc(struct conf_reader *reader, const struct json_path *where, const char *given)
{
    const char *path = given + strlen("ipc://");
    struct shown shown;
    char *absolute;

    if (*path == '@' || *path == '\0') {
        complain(reader, where, "%s: a socket needs a path; an abstract one has no owner",
            show_text(given, &shown));
        return NULL;
    }
    absolute = places_given(reader->conf->file, path);
    if (absolute)
        return resolve_ipc(reader, where, absolute);
    complain(reader, where, "%s: that user has no home directory", show_text(given, &shown));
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

/* Turn "localhost" into an address, because a socket cannot be bound to a name. */
static const char *
address_of(const char *host)
{
    return strcmp(host, "localhost") == 0 ? "127.0.0.1" : host;
}

/* Return true for "*", an IPv4 address, or an IPv6 address in brackets: "[::]". */
static bool
is_address(const char *host)
{
    struct in_addr address;

    if (*host == '[')
        return host_is_ipv6(view_of(host));
    return strcmp(host, HOST_ANY) == 0 || inet_pton(AF_INET, host, &address) == 1;
}

static char *
given_tcp(struct conf_reader *reader, const struct json_path *where, const char *given,
    const struct endpoint_options *options)
{
    char *host = memory_print("%s", given + strlen("tcp://"));
    char *colon = strrchr(host, ':'), *endpoint = NULL;
    struct shown shown;

    if (colon)
        *colon = '\0';
    if (!colon || !is_port(colon + 1))
        complain(reader, where, "%s has no port; for instance 'tcp://127.0.0.1:%s'",
            show_text(given, &shown), options->port);
    else if (!host_is_loopback(host) && !options->keys)
        complain(reader, where,
            "%s: only the loopback is served (tcp://127.0.0.1:%s) without encryption; set "
            "'%s', too",
            show_text(given, &shown), colon + 1, options->keys_key);
    else if (*host != '[' && host_is_ipv6(view_of(host)))
        complain(reader, where, "%s: an IPv6 address needs brackets: 'tcp://[%s]:%s'",
            show_text(given, &shown), host, colon + 1);
    else if (!is_address(address_of(host)))
        complain(reader, where, "%s: no address of this machine; for instance 'tcp://*:%s'",
            show_text(given, &shown), colon + 1);
    else
        endpoint = memory_print("tcp://%s:%s", address_of(host), colon + 1);
    free(host);
    return endpoint;
}

char *
endpoint_resolve(struct conf_reader *reader, const struct json_path *where, const char *given,
    const struct endpoint_options *options)
{
    struct shown shown;

    if (!given)
        return resolve_ipc(reader, where, places_below(reader->conf->workspace, options->socket));
    if (strncmp(given, "ipc://", 6) == 0)
        return given_ipc(reader, where, given);
    if (strncmp(given, "tcp://", 6) == 0)
        return given_tcp(reader, where, given, options);
    complain(reader, where, "%s is not an endpoint; 'ipc:///path' or 'tcp://127.0.0.1:port'",
        show_text(given, &shown));
    return NULL;
}

char *
endpoint_to_reach(const char *endpoint)
{
    return view_begins(view_of(endpoint), "tcp://" HOST_ANY ":")
        ? memory_print("tcp://0.0.0.0%s", strrchr(endpoint, ':'))
        : memory_print("%s", endpoint);
}
