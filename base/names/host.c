#include "base/names/host.h"

#include "base/memory.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define MAPPED "::ffff:"

char *
host_bare(struct view host)
{
    const bool has_brackets =
        host.length > 2 && host.at[0] == '[' && host.at[host.length - 1] == ']';

    return has_brackets ? memory_copy(host.at + 1, host.length - 2) : view_dup(host);
}

struct view
host_without_port(const char *address)
{
    if (*address == '[')
        return (struct view){ address + 1, strcspn(address + 1, "]") };
    return (struct view){ address, strcspn(address, ":/") };
}

char *
host_with_port(struct view host, unsigned port)
{
    char *bare = host_bare(host);
    char *text = memory_print(strchr(bare, ':') ? "[%s]:%u" : "%s:%u", bare, port);

    free(bare);
    return text;
}

const char *
host_to_reach(const char *host)
{
    return strcmp(host, HOST_ANY) == 0 ? "127.0.0.1" : host;
}

static bool
parse_ipv6(struct view host, struct in6_addr *address)
{
    char *bare = host_bare(host);
    const bool is_address = inet_pton(AF_INET6, bare, address) == 1;

    free(bare);
    return is_address;
}

bool
host_is_any(const char *host)
{
    return strcmp(host, HOST_ANY) == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

bool
host_is_ipv6(struct view host)
{
    struct in6_addr address;

    return parse_ipv6(host, &address);
}

/* Like the resolver, inet_aton() also takes the short form "127.1". */
bool
host_is_loopback_address(const char *host)
{
    struct in6_addr six;
    struct in_addr four;

    if (parse_ipv6(view_of(host), &six))
        return IN6_IS_ADDR_LOOPBACK(&six);
    return inet_aton(host, &four) && ntohl(four.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

bool
host_is_loopback(const char *host)
{
    return strcmp(host, "localhost") == 0 || host_is_loopback_address(host);
}

const char *
host_unmapped(const char *address)
{
    return view_begins(view_of(address), MAPPED) ? address + strlen(MAPPED) : address;
}
