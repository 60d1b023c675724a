#include "gateway/users/origin.h"

#include "base/names/host.h"
#include "conf/service.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#define ADD_KEY "On the server, run '%sknarr access add NAME', and use the key that it prints"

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

/*
 * Return true for a name that a foreign server cannot redirect to this machine. The public name counts
 * only if its proxy is trusted to log users in.
 */
static bool
is_ours(const struct conf_http *conf, const char *host)
{
    const struct view name = host_without_port(host);
    const bool is_public = conf->auth == AUTH_TRUSTED && is_same(name, conf_public_host(conf));

    return is_address(name) || is_same(name, view_of("localhost")) ||
        is_same(name, view_of(conf->host)) || is_public;
}

const char *
origin_mark_of_proxy(const struct request *request)
{
    static const char *const names[] = { "Forwarded", "Via", "X-Real-IP", "CF-Connecting-IP",
        "True-Client-IP" };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (request_header(request, names[i]))
            return names[i];
    return request_header_beginning(request, "X-Forwarded-");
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
    const char *mark = conf->auth == AUTH_DEV ? origin_mark_of_proxy(request) : NULL;

    if (mark) {
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
            "this request has come through a proxy (%.100s), but a server without keys is only for "
            "its own machine. " ADD_KEY,
            mark, service_sudo());
        return false;
    }
    if (host && *host && !is_ours(conf, host)) {
        if (conf->auth == AUTH_DEV)
            answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
                "%.200s is not the name of this server, and without keys it is only for its own "
                "machine. " ADD_KEY,
                host, service_sudo());
        else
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
