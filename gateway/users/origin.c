#include "gateway/users/origin.h"

#include "gateway/answer.h"
#include "gateway/gateway.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

/* Return the name without the port: "name:80", "[::1]:80", or without a port. */
static struct view
without_port(const char *host)
{
    if (*host == '[')
        return (struct view){ host + 1, strcspn(host + 1, "]") };
    return (struct view){ host, strcspn(host, ":/") };
}

static bool
is_same(struct view name, struct view other)
{
    return name.length == other.length && strncasecmp(name.at, other.at, name.length) == 0;
}

static bool
is_address(struct view name)
{
    char text[64], address[16];

    if (name.length >= sizeof text)
        return false;
    memcpy(text, name.at, name.length);
    text[name.length] = '\0';
    return inet_pton(AF_INET, text, address) == 1 || inet_pton(AF_INET6, text, address) == 1;
}

/* Return true for a name that a foreign server cannot redirect to this machine. */
static bool
is_ours(const struct conf_http *conf, const char *host)
{
    const struct view name = without_port(host);
    const char *url = conf->public_url ? strstr(conf->public_url, "://") : NULL;
    const bool is_configured =
        is_same(name, view_of(conf->host)) || (url && is_same(name, without_port(url + 3)));

    return is_address(name) || is_same(name, view_of("localhost")) || is_configured;
}

/*
 * Return true if cors_origins has the origin.  "*" counts only if a page needs a key.  So does
 * "null", the origin that any page can take.
 */
static bool
is_listed(const struct conf_http *conf, const char *origin)
{
    for (char *const *at = conf->origins; at && *at; at++)
        if (strcmp(*at, "*") == 0 || strcasecmp(*at, origin) == 0)
            if (conf->auth == AUTH_KEY || strstr(*at, "://"))
                return true;
    return false;
}

/* Return true if the page comes from this server. */
static bool
is_own_page(const char *origin, const char *host)
{
    const char *from = strstr(origin, "://");

    return from && host && strcasecmp(from + 3, host) == 0;
}

bool
origin_is_allowed(struct request *request)
{
    const struct conf_http *conf = &request->gateway->conf->http;
    const char *host = request_header(request, "Host"), *origin = request_header(request, "Origin");

    if (host && *host && !is_ours(conf, host)) {
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
            "%.200s is not the name of this server; set server.public_base_url if it is", host);
        return false;
    }
    if (!origin || is_own_page(origin, host) || is_listed(conf, origin))
        return true;
    answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
        "pages from %.200s may not use a server without a key; list them in server.cors_origins"
        " by name",
        origin);
    return false;
}

const char *
origin_for_cors(const struct request *request)
{
    const struct conf_http *conf = &request->gateway->conf->http;
    const char *origin = request_header(request, "Origin");

    if (!origin)
        return NULL;
    if (conf->auth == AUTH_KEY && !conf->origins)
        return "*";
    return is_listed(conf, origin) ? origin : NULL;
}
