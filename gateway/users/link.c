#include "gateway/users/link.h"

#include "base/clock.h"
#include "base/hex.h"
#include "base/names/percent.h"
#include "conf/service.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/users/credential.h"
#include "gateway/users/user_key.h"
#include "gateway/wire/text.h"

#include <openssl/hmac.h>
#include <string.h>

enum { LIFETIME_SECONDS_MAX = 7 * 86400, DIGEST_BYTES = 32 };
enum { URI, ACCOUNT, USER, KEY, END_S, SIGNATURE, PARAMETERS };

static const char *const names[] = { "uri", "account", "user", "key", "end_s", "signature" };

static void
sign(const struct request *request, const char *const *values, char signature[2 * DIGEST_BYTES + 1])
{
    const char *root_key = request->gateway->conf->http.root_key;
    char secret[KEY_SECRET_DIGITS + 1] = "";
    struct bytes text = { NULL, 0, 0 };
    unsigned char digest[DIGEST_BYTES];

    if (request->credential.key.record)
        listed_key_secret(&request->credential.key, root_key, secret);
    bytes_add_text(&text, "knarr link 1 ");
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

    for (size_t i = 0; i < PARAMETERS; i++) {
        values[i] = request_query(request, names[i]);
        if (!values[i] || request->gateway->conf->http.auth != AUTH_KEY)
            return false;
    }
    if (*values[KEY] ? !credential_take(request, view_of(values[KEY]))
                     : !credential_take_for_user(request, values[ACCOUNT], values[USER]))
        return false;
    sign(request, values, signature);
    return keys_are_equal(signature, values[SIGNATURE]) &&
        clock_wall_ns() / 1000000000 < strtoull(values[END_S], NULL, 10);
}

/* Answer with a signed link.  Without server.public_base_url, the URL is relative to the page. */
static void
answer_link(struct request *request, const char *uri, unsigned long long end_s)
{
    const char *base = request->gateway->conf->http.public_url;
    char signature[2 * DIGEST_BYTES + 1], end[TEXT_BYTES],
        *canonical = request_canonical(request, uri);
    const char *values[] = { canonical, request->identity.account, request->identity.user,
        request->credential.key.record ? request->credential.name : "", end, signature };
    struct bytes url = { NULL, 0, 0 };

    snprintf(end, sizeof end, "%llu", end_s);
    sign(request, values, signature);
    bytes_add_text(&url, base ? base : "");
    bytes_add_text(&url, base && !text_ends_with_slash(base) ? "/share" : "share");
    for (size_t i = 0; i < PARAMETERS; i++) {
        bytes_add_text(&url, i == 0 ? "?" : "&");
        bytes_add_text(&url, names[i]);
        bytes_add_text(&url, "=");
        percent_encode(&url, view_of(values[i]), "/");
    }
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
        answer_link(request, uri, clock_wall_ns() / 1000000000 + (uint64_t) seconds);
}
