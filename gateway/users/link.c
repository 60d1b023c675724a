#include "gateway/users/link.h"

#include "base/clock.h"
#include "base/hex.h"
#include "base/names/percent.h"
#include "conf/service.h"
#include "gateway/core/context.h"
#include "gateway/request/exchange.h"
#include "gateway/users/credential.h"
#include "gateway/users/user_key.h"
#include "gateway/wire/text.h"

#include <openssl/hmac.h>
#include <string.h>

enum { LIFETIME_SECONDS_MAX = 7 * 86400, TICKET_SECONDS = 60, DIGEST_BYTES = 32 };
enum { URI, ACCOUNT, USER, KEY, END_S, SIGNATURE, PARAMETERS };

static const char *const names[] = { "uri", "account", "user", "key", "end_s", "signature" };

/* `at` is the time of a ticket, or NULL for a share link. */
static void
sign(const struct request *request, const char *const *values, const char *at,
    char signature[2 * DIGEST_BYTES + 1])
{
    const char *root_key = request->gateway->conf->http.root_key;
    char secret[KEY_SECRET_DIGITS + 1] = "";
    struct bytes text = { NULL, 0, 0 };
    unsigned char digest[DIGEST_BYTES];

    if (request->credential.key.record)
        listed_key_secret(&request->credential.key, root_key, secret);
    bytes_add_text(&text, at ? "knarr ticket 1 " : "knarr link 1 ");
    if (at)
        bytes_add(&text, (struct view){ at, strlen(at) + 1 });
    for (size_t i = 0; i < SIGNATURE; i++)
        bytes_add(&text, (struct view){ values[i], strlen(values[i]) + 1 });
    bytes_add_text(&text, secret);
    HMAC(EVP_sha256(), root_key, (int) strlen(root_key), (const unsigned char *) text.at,
        text.length, digest, NULL);
    hex_write(signature, digest, sizeof digest);
    bytes_free(&text);
}

bool
link_is_valid(struct request *request)
{
    char signature[2 * DIGEST_BYTES + 1];
    const char *values[PARAMETERS];
    const bool is_ticket = strcmp(request->path, "/ticket") == 0;
    const char *at = is_ticket ? request_query(request, "at") : NULL;

    if (is_ticket && !at)
        return false;
    for (size_t i = 0; i < PARAMETERS; i++) {
        values[i] = request_query(request, names[i]);
        if (!values[i] || request->gateway->conf->http.auth != AUTH_KEY)
            return false;
    }
    if (*values[KEY] ? !credential_take(request, view_of(values[KEY]))
                     : !credential_take_for_user(request, values[ACCOUNT], values[USER]))
        return false;
    sign(request, values, at, signature);
    return keys_are_equal(signature, values[SIGNATURE]) &&
        clock_wall_ns() / 1000000000 < strtoull(values[END_S], NULL, 10);
}

static void
add_parameter(struct bytes *url, const char *name, const char *value)
{
    bytes_add_text(url, url->at[url->length - 1] == '?' ? "" : "&");
    bytes_add_text(url, name);
    bytes_add_text(url, "=");
    percent_encode(url, view_of(value), "/");
}

/* Answer with a link.  Its URL is relative to the page, unless a share link has a public base. */
static void
answer_link(struct request *request, const char *uri, const char *at, unsigned long long end_s)
{
    const char *base = at ? NULL : request->gateway->conf->http.public_url;
    char signature[2 * DIGEST_BYTES + 1], end[TEXT_BYTES],
        *canonical = request_canonical(request, uri);
    const char *values[] = { canonical, request->identity.account, request->identity.user,
        request->credential.key.record ? request->credential.name : "", end, signature };
    struct bytes url = { NULL, 0, 0 };

    snprintf(end, sizeof end, "%llu", end_s);
    sign(request, values, at, signature);
    bytes_add_text(&url, base ? base : "");
    bytes_add_text(&url, base && !text_ends_with_slash(base) ? "/" : "");
    bytes_add_text(&url, at ? "ticket?" : "share?");
    if (at)
        add_parameter(&url, "at", at);
    for (size_t i = 0; i < PARAMETERS; i++)
        add_parameter(&url, names[i], values[i]);
    answer_result(request,
        json_pack("{s:o, s:I}", "url", text_json_of(bytes_view(&url)), "end_s",
            (json_int_t) end_s));
    bytes_free(&url);
    free(canonical);
}

void
fs_share(struct request *request)
{
    int64_t seconds = 3600;
    const char *uri;

    if (!request_text(request, "uri", &uri) || !request_number(request, "seconds", &seconds))
        return;
    if (request->gateway->conf->http.auth != AUTH_KEY)
        answer_error(request, CAUSE_UNSUPPORTED, NULL,
            "links need server.root_api_key, and the key of a user: %sknarr access add NAME",
            service_sudo());
    else if (seconds < 1 || seconds > LIFETIME_SECONDS_MAX)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "a link lasts from 1 second to 7 days");
    else
        answer_link(request, uri, NULL, clock_wall_ns() / 1000000000 + (uint64_t) seconds);
}

/* Without keys, the browser needs no signature to be the same user as the page. */
void
link_answer_ticket(struct request *request, const char *uri, const char *at)
{
    struct bytes url = {};

    if (request->gateway->conf->http.auth == AUTH_KEY) {
        answer_link(request, uri, at, clock_wall_ns() / 1000000000 + TICKET_SECONDS);
        return;
    }
    bytes_add_text(&url, "api/v1/fs/download?");
    add_parameter(&url, "at", at);
    add_parameter(&url, "uri", uri);
    answer_result(request, json_pack("{s:s}", "url", bytes_text(&url)));
    bytes_free(&url);
}

/* ---- a link that fails ----------------------------------------------------------------------- */

#define PAGE(sentence)                                                               \
    "<!doctype html><html lang=en><meta name=viewport content='width=device-width'>" \
    "<title>This link does not work</title><h1>This link does not work</h1><p>" sentence "\n"

static const char *
explanation_of(int status)
{
    switch (status) {
    case MHD_HTTP_BAD_REQUEST:
    case MHD_HTTP_UNAUTHORIZED:
        return PAGE("It has expired, or a part of it is missing. Ask for a new one.");
    case MHD_HTTP_FORBIDDEN: return PAGE("Whoever made it may not open the file.");
    case MHD_HTTP_NOT_FOUND:
        return PAGE("The file has been renamed or deleted. Ask for a new link.");
    default: return PAGE("The server cannot deliver the file now. Try again later.");
    }
}

/* A link that is cut within an escape gets no route, so we go by the path. */
void
link_explain_failure(struct request *request)
{
    const struct answer *answer = &request->exchange->answer;

    if (answer->status < MHD_HTTP_BAD_REQUEST || answer->bytes.length == 0 ||
        !is_among(request->path, "/share /ticket"))
        return;
    const char *accepted = request_header(request, "Accept");

    if (accepted && strstr(accepted, "text/html"))
        answer_static(request, answer->status, "text/html; charset=utf-8",
            view_of(explanation_of(answer->status)));
}
