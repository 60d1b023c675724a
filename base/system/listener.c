#include "base/system/listener.h"

#include "base/names/host.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { BACKLOG = 4096 };

static int
listen_at(const struct addrinfo *address, bool takes_both_families, bool may_be_missing)
{
    const int yes = 1, no = 0;
    const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int error;

    if (fd < 0)
        return -1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (takes_both_families) /* whatever net.ipv6.bindv6only says */
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no);
    if (may_be_missing)
        setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &yes, sizeof yes);
    if (bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0)
        return fd;
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

/* Return 0, or an error for gai_strerror(). */
static int
look_up(const char *host, unsigned port, struct addrinfo **found)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
    char *bare = host_bare(view_of(host)), service[16];
    int problem;

    snprintf(service, sizeof service, "%u", port);
    problem = getaddrinfo(bare, service, &hints, found);
    free(bare);
    return problem;
}

/* A kernel may be built or booted without IPv6, and a service manager may forbid it. */
static bool
has_ipv6(void)
{
    const int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd >= 0)
        close(fd);
    return fd >= 0;
}

int
listener_open(const char *host, unsigned port, struct report *report)
{
    const bool is_any = strcmp(host, HOST_ANY) == 0;
    const bool takes_both_families = is_any && has_ipv6();
    const char *any = takes_both_families ? "::" : "0.0.0.0";
    struct addrinfo *found = NULL;
    const int problem = look_up(is_any ? any : host, port, &found);
    int fd = -1;

    if (problem != 0) {
        report_set(report, REFUSED, CAUSE_CONFIG, "%s is not an address of this machine: %s", host,
            gai_strerror(problem));
        return -1;
    }
    for (const struct addrinfo *at = found; at && fd < 0; at = at->ai_next)
        fd = listen_at(at, takes_both_families, false);
    if (fd < 0 && errno == EADDRNOTAVAIL)
        report_set(report, REFUSED, CAUSE_CONFIG, "%s" LISTENER_IS_MISSING, host);
    else if (fd < 0)
        report_errno(report, errno, "cannot listen at %s port %u", host, port);
    freeaddrinfo(found);
    return fd;
}

/* ---- addresses that come later -------------------------------------------------------------- */

static bool
is_missing(const struct addrinfo *address)
{
    const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const bool is_refused =
        fd >= 0 && bind(fd, address->ai_addr, address->ai_addrlen) != 0 && errno == EADDRNOTAVAIL;

    if (fd >= 0)
        close(fd);
    return is_refused;
}

bool
listener_lacks_host(const char *host)
{
    struct addrinfo *found = NULL;
    bool lacks_all = true;

    if (host_is_any(host) || look_up(host, 0, &found) != 0)
        return false;
    for (const struct addrinfo *at = found; at; at = at->ai_next)
        lacks_all = lacks_all && is_missing(at);
    freeaddrinfo(found);
    return lacks_all;
}

char *
listener_missing_host(const char *endpoint)
{
    const char *begin;
    char *host;

    if (!endpoint || !view_begins(view_of(endpoint), "tcp://"))
        return NULL;
    begin = endpoint + strlen("tcp://");
    host = host_bare((struct view){ begin, (size_t) (strrchr(begin, ':') - begin) });
    if (listener_lacks_host(host))
        return host;
    free(host);
    return NULL;
}

int
listener_open_early(const char *host, unsigned port)
{
    struct addrinfo *found = NULL;
    int fd, error;

    if (look_up(host, port, &found) != 0) {
        errno = EADDRNOTAVAIL;
        return -1;
    }
    fd = listen_at(found, false, true);
    error = errno;
    freeaddrinfo(found);
    errno = error;
    return fd;
}

/* ---- open sockets --------------------------------------------------------------------------- */

static bool
listens_at(int fd, const char *endpoint)
{
    const char *place = strstr(endpoint, "://"), *wanted_port = strrchr(endpoint, ':');
    union {
        struct sockaddr any;
        struct sockaddr_un local;
    } bound = { .local = { 0 } };
    int listens = 0;
    socklen_t length = sizeof bound, flag_length = sizeof listens;
    char port[16];

    getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &flag_length);
    if (!place || !listens || getsockname(fd, &bound.any, &length) != 0)
        return false;
    if (bound.any.sa_family == AF_UNIX)
        return strncmp(bound.local.sun_path, place + strlen("://"), sizeof bound.local.sun_path) ==
            0;
    return getnameinfo(&bound.any, length, NULL, 0, port, sizeof port, NI_NUMERICSERV) == 0 &&
        strcmp(port, wanted_port + 1) == 0;
}

int
listener_share(const char *endpoint)
{
    DIR *descriptors = opendir("/proc/self/fd");
    int shared = -1;

    if (!descriptors)
        return -1;
    for (const struct dirent *entry; shared < 0 && (entry = readdir(descriptors));)
        if (listens_at(atoi(entry->d_name), endpoint))
            shared = fcntl(atoi(entry->d_name), F_DUPFD_CLOEXEC, 0);
    closedir(descriptors);
    return shared;
}

int
listener_dial(const char *host, unsigned port)
{
    struct addrinfo *found = NULL;
    int fd = -1;

    if (look_up(host_to_reach(host), port, &found) != 0)
        return -1;
    for (const struct addrinfo *at = found; at && fd < 0; at = at->ai_next) {
        fd = socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd >= 0 && connect(fd, at->ai_addr, at->ai_addrlen) != 0) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

void
listener_url(int listener, const char *scheme, char url[LISTENER_URL_BYTES])
{
    struct sockaddr_storage bound;
    socklen_t length = sizeof bound;
    char host[64] = "", port[16] = "";

    getsockname(listener, (struct sockaddr *) &bound, &length);
    getnameinfo((struct sockaddr *) &bound, length, host, sizeof host, port, sizeof port,
        NI_NUMERICHOST | NI_NUMERICSERV);
    snprintf(url, LISTENER_URL_BYTES, strchr(host, ':') ? "%s://[%s]:%s" : "%s://%s:%s", scheme,
        host, port);
}

unsigned
listener_free_port(unsigned usual)
{
    enum { STEP = 10, ATTEMPTS = 10 }; /* the ports after 1933 are for ZeroMQ */
    struct report ignored;

    for (unsigned port = usual; port < usual + ATTEMPTS * STEP; port += STEP) {
        const int listener = listener_open("127.0.0.1", port, &ignored);

        if (listener >= 0) {
            close(listener);
            return port;
        }
    }
    return usual;
}
