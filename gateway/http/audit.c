/*
 * audit - the log's lines about requests: refusals, and the access log.
 *
 * The address comes before the first quote, and the client's texts come after. So a filter of
 * fail2ban cannot be misled. A query stays out of the log, because a signed link is a secret.
 */

#include "base/clock.h"
#include "base/log.h"
#include "base/system/log_budget.h"
#include "gateway/core/context.h"
#include "gateway/http/steps.h"

#include <arpa/inet.h>
#include <inttypes.h>

enum { REFUSALS_PER_MINUTE = 10 };
enum key_state { NO_KEY, WRONG_KEY, UNKNOWN_KEY, RIGHT_KEY, KEY_STATES };

static const char *const key_state_names[] = { "none", "wrong", "unknown", "right" };

/*
 * Return true if the request has a key or a signature.  The POST of a form has its signature in the
 * body.
 */
static bool
has_key(const struct request *request)
{
    const bool is_in_header =
        request_header(request, "X-API-Key") || request_header(request, "Authorization");
    const bool is_in_query = request_query(request, "X-Amz-Signature") ||
        request_query(request, "Signature") || request_query(request, "signature");
    const bool is_form = request->gateway->s3 && strcmp(request->exchange->method, "POST") == 0;

    return is_in_header || is_in_query || is_form;
}

static enum key_state
key_state_of(const struct request *request)
{
    if (request->exchange->has_unknown_key)
        return UNKNOWN_KEY;
    if (!has_key(request))
        return NO_KEY;
    const bool is_admitted =
        request->identity.role != ROLE_ANYONE && !request->exchange->is_stranger;

    return is_admitted || request->exchange->access_key ? RIGHT_KEY : WRONG_KEY;
}

static void
print_address(struct MHD_Connection *connection, char text[INET6_ADDRSTRLEN])
{
    const void *any =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    const struct sockaddr_in *four = any;
    const struct sockaddr_in6 *six = any;

    if (four->sin_family == AF_INET)
        inet_ntop(AF_INET, &four->sin_addr, text, INET6_ADDRSTRLEN);
    else if (IN6_IS_ADDR_V4MAPPED(&six->sin6_addr))
        inet_ntop(AF_INET, &six->sin6_addr.s6_addr32[3], text, INET6_ADDRSTRLEN);
    else
        inet_ntop(AF_INET6, &six->sin6_addr, text, INET6_ADDRSTRLEN);
}

static const char *
quoted(const char *text)
{
    return log_quote(text ? text : "");
}

static const char *
caller_of(const struct exchange *self)
{
    const struct identity *who = &self->request.identity;

    return self->request.gateway->s3 || who->role == ROLE_ANYONE ? self->access_key : who->user;
}

/*
 * Log the request.  An upload with a wrong key counts, even if the client leaves before the answer.
 */
void
audit_request(const struct exchange *self)
{
    static struct log_budget budgets[KEY_STATES]; /* requests without a key cannot hide guesses */
    const struct request *request = &self->request;
    const struct gateway *gateway = request->gateway;
    const int status = self->status ? self->status : self->answer.status;
    const bool is_refused =
        status == MHD_HTTP_UNAUTHORIZED || status == MHD_HTTP_FORBIDDEN || self->has_unknown_key;
    char address[INET6_ADDRSTRLEN];
    enum key_state key_state;

    if (!is_refused && !gateway->listener_conf->has_access_log)
        return;
    key_state = key_state_of(request);
    print_address(self->connection, address);
    if (is_refused && log_budget_take(&budgets[key_state], address, REFUSALS_PER_MINUTE))
        LOG(WARN, gateway->s3 ? "s3_refused" : "http_refused",
            "address=%s key=%s status=%d user=%s method=%s path=%s forwarded_for=%s", address,
            key_state_names[key_state], status, quoted(caller_of(self)), quoted(self->method),
            quoted(request->path), quoted(request_header(request, "X-Forwarded-For")));
    if (gateway->listener_conf->has_access_log)
        LOG(INFO, gateway->s3 ? "s3_request" : "http_request",
            "address=%s status=%d ms=%" PRIu64
            " user=%s method=%s path=%s uri=%s host=%s forwarded_for=%s",
            address, self->status, (clock_ns() - self->began_ns) / 1000000, quoted(caller_of(self)),
            quoted(self->method), quoted(request->path),
            quoted(request->json ? json_string_value(json_object_get(request->json, "uri"))
                                 : request_query(request, "uri")),
            quoted(request_header(request, "Host")),
            quoted(request_header(request, "X-Forwarded-For")));
}
