/*
 * protocol - the steps of an exchange for OpenViking's API, WebDAV and the page.
 */

#include "base/clock.h"
#include "gateway/metrics/traffic.h"
#include "gateway/request/conditions.h"
#include "gateway/request/exchange.h"
#include "gateway/routes/routes.h"
#include "gateway/users/identity.h"
#include "gateway/users/link.h"
#include "gateway/users/origin.h"
#include "gateway/webdav/webdav.h"

#include <inttypes.h>

/*
 * Answer a preflight request; return false for other requests.  A browser asks for permission
 * before a page from another server may send its request (CORS).
 */
static bool
answer_preflight(struct request *request)
{
    const char *headers = request_header(request, "Access-Control-Request-Headers");

    if (strcmp(request->method, "OPTIONS") != 0 ||
        !request_header(request, "Access-Control-Request-Method") || !origin_for_cors(request))
        return false;
    answer_empty(request, MHD_HTTP_NO_CONTENT);
    answer_header(request, "Access-Control-Allow-Methods", "%s",
        request_header(request, "Access-Control-Request-Method"));
    answer_header(request, "Access-Control-Max-Age", "600");
    if (headers)
        answer_header(request, "Access-Control-Allow-Headers", "%s", headers);
    return true;
}

static bool
would_ignore_conditions(const struct request *request)
{
    return view_begins(view_of(request->path), "/api/") && strcmp(request->method, "GET") != 0 &&
        strcmp(request->method, "HEAD") != 0 && conditions_are_given(request);
}

static void
find_route(struct request *request)
{
    struct exchange *self = request->exchange;
    char methods[128];

    if (answer_preflight(request))
        return;
    self->route = route_find(request->method, request->path, &self->rest, methods);
    request->rest = self->rest ? self->rest : "";
    if (self->route && would_ignore_conditions(request)) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "%s %s takes no conditional header; use WebDAV, or `expected_sha256` in batch-write",
            request->method, request->path);
        return;
    }
    if (self->route) {
        request->text = self->route->text;
        return;
    }
    if (!*methods) {
        answer_error(request, CAUSE_NOT_FOUND, NULL, "Not Found: there is no %s", request->path);
        return;
    }
    answer_error_code(request, MHD_HTTP_METHOD_NOT_ALLOWED, "UNKNOWN", NULL,
        "Method Not Allowed: %s takes %s", request->path, methods);
    answer_header(request, "Allow", "%s", methods);
}

static bool
admit(struct request *request)
{
    struct exchange *self = request->exchange;

    if (!self->route)
        find_route(request);
    if (self->answer.status == 0 && !identity_find(request, self->route->min_role))
        return false;
    self->is_read_only = request->identity.role == ROLE_READER;
    return true;
}

/* Only in a PUT is the body a file's content.  JSON, forms and packages are parsed as a whole. */
static void
take(struct request *request)
{
    if (request->exchange->route->handle == webdav_put)
        webdav_put_take(request);
}

static bool
is_request_id(const char *id)
{
    const size_t length =
        strspn(id, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:-");

    return id[length] == '\0' && length <= 128;
}

/*
 * End the request's changes, so that the client can lock the file as soon as it has the answer.  Add
 * the headers of every answer.  The client may choose the id of the request.
 */
static void
finish(struct request *request)
{
    static atomic_uint_least64_t count;
    const char *id = request_header(request, "X-Request-ID"), *origin = origin_for_cors(request);
    const uint64_t began_ns = request->exchange->began_ns, took_us = (clock_ns() - began_ns) / 1000;

    webdav_end_changes(request);
    link_explain_failure(request);
    if (id && *id && is_request_id(id))
        answer_header(request, "X-Request-ID", "%s", id);
    else
        answer_header(request, "X-Request-ID", "%" PRIx64 "-%" PRIx64, began_ns,
            atomic_fetch_add(&count, 1));
    answer_header(request, "X-Process-Time", "%" PRIu64 ".%06" PRIu64, took_us / 1000000,
        took_us % 1000000);
    /*
     * A foreign page must not load a file as a script or an image.  Such requests have no Origin.
     */
    answer_header(request, "X-Content-Type-Options", "nosniff");
    if (origin)
        answer_header(request, "Access-Control-Allow-Origin", "%s", origin);
    else
        answer_header(request, "Cross-Origin-Resource-Policy", "same-origin");
}

static void
end(struct request *request)
{
    webdav_end_changes(request); /* if the client has left before the answer */
    webdav_put_end(request);
}

static void
count_begin(struct request *request)
{
    traffic_begin(request->exchange->route);
}

static void
count_end(struct request *request)
{
    const struct exchange *self = request->exchange;

    traffic_end(self->route, self->status, clock_ns() - self->began_ns);
}

const struct protocol api_protocol = {
    .parse = target_parse,
    .admit = admit,
    .lookup = identity_lookup,
    .take = take,
    .finish = finish,
    .end = end,
    .count_begin = count_begin,
    .count_end = count_end,
};
