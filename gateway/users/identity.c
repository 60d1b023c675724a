#include "gateway/users/identity.h"

#include "base/memory.h"
#include "base/names/base64.h"
#include "conf/service.h"
#include "gateway/request/answer.h"
#include "gateway/request/exchange.h"
#include "gateway/users/credential.h"
#include "gateway/users/link.h"
#include "gateway/users/origin.h"
#include "gateway/users/peer.h"
#include "gateway/users/user_key.h"
#include "gateway/users/users.h"

#include <openssl/crypto.h>
#include <stdlib.h>
#include <strings.h>

enum { KEY_BYTES_MAX = 2048 };

/* ---- the key in the request -------------------------------------------------------------- */

/* Read the password from USER:PASSWORD in base64. */
static bool
read_basic(const char *encoded, char key[KEY_BYTES_MAX])
{
    unsigned char decoded[KEY_BYTES_MAX];
    const size_t length = strlen(encoded);
    char *colon;
    ssize_t got;

    if (length == 0 || length % 4 != 0 || length / 4 * 3 >= sizeof decoded)
        return false;
    got = base64_decode(decoded, view_of(encoded));
    if (got < 0)
        return false;
    decoded[got] = '\0';
    colon = strchr((char *) decoded, ':');
    if (colon)
        strcpy(key, colon + 1);
    OPENSSL_cleanse(decoded, sizeof decoded);
    return colon && *key;
}

/*
 * Return true if a web form may have sent the request.  A browser adds a password from WebDAV by
 * itself, also to the form of a foreign page.
 */
static bool
may_be_form(const struct request *request)
{
    return strcmp(request->method, "POST") == 0 && request_header(request, "Origin");
}

static bool
read_key(const struct request *request, char key[KEY_BYTES_MAX])
{
    const char *given = request_header(request, "X-API-Key");
    const char *header = request_header(request, "Authorization");
    const bool uses_authorization = (!given || !*given) && header;

    if (uses_authorization && strncasecmp(header, "Basic ", 6) == 0)
        return !may_be_form(request) && read_basic(header + 6, key);
    if (uses_authorization && strncasecmp(header, "Bearer ", 7) == 0)
        given = header + 7;
    if (!given || !*given || strlen(given) >= KEY_BYTES_MAX)
        return false;
    strcpy(key, given);
    return true;
}

/* ---- the three modes --------------------------------------------------------------------- */

/* Without keys, anybody can name any user in a header. So only the kernel's word counts. */
static struct visitor
visitor_of(const struct request *request, enum role role)
{
    const uid_t local_user = request->exchange->local_user;

    if (role == ROLE_ANYONE)
        return (struct visitor){ .kind = VISITOR_NOBODY };
    if (!request->gateway->conf->http.root_key || request->gateway->conf->http.auth == AUTH_DEV)
        return local_user == PEER_UNKNOWN_USER ? (struct visitor){ .kind = VISITOR_NOBODY }
                                               : (struct visitor){ VISITOR_LOCAL, local_user };
    if (role == ROLE_ROOT)
        return (struct visitor){ .kind = VISITOR_ALL };
    return (struct visitor){ .kind = role == ROLE_ADMIN ? VISITOR_ADMIN : VISITOR_KEY };
}

static void
set_identity(struct request *request, const char *account, const char *user, enum role role)
{
    identity_fini(&request->identity);
    request->identity = (struct identity){ .account = view_dup(view_of(account)),
        .user = view_dup(view_of(user)),
        .role = role,
        .visitor = visitor_of(request, role) };
}

static const char *
header_or(const struct request *request, const char *name, const char *otherwise)
{
    const char *value = request_header(request, name);

    return value && *value ? value : otherwise;
}

static void
find_in_dev(struct request *request)
{
    const struct conf *conf = request->gateway->conf;

    if (origin_is_allowed(request))
        set_identity(request, header_or(request, "X-OpenViking-Account", conf->default_account),
            header_or(request, "X-OpenViking-User", conf->default_user), ROLE_ROOT);
}

static bool
differs(const char *value, const char *first)
{
    return strcmp(value, first) != 0;
}

/*
 * Return a header that the proxy has set, or NULL.  A proxy may add its header behind the client's.
 * So two different values are no value.
 */
static const char *
proxy_header(const struct request *request, const char *name)
{
    const char *first = request_header(request, name);

    return first && *first && !request_any_header(request, name, differs, first) ? first : NULL;
}

static void
find_in_trusted(struct request *request)
{
    const char *root_key = request->gateway->conf->http.root_key;
    const char *account = proxy_header(request, "X-OpenViking-Account");
    const char *user = proxy_header(request, "X-OpenViking-User");
    const char *role = proxy_header(request, "X-OpenViking-Role");
    char key[KEY_BYTES_MAX] = "";

    if (!role || !request->gateway->conf->http.trusts_role_header)
        role = "user";
    if (root_key && (!read_key(request, key) || !keys_are_equal(root_key, key)))
        answer_unauthenticated(request, *key ? "Invalid API Key" : "Missing API Key");
    else if (!account || !user)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "Trusted mode requests must include X-OpenViking-Account and X-OpenViking-User, once.");
    else if (strcasecmp(role, "user") != 0 && strcasecmp(role, "admin") != 0)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL,
            "X-OpenViking-Role must be one of: user, admin.");
    else if (root_key || origin_is_allowed(request))
        set_identity(request, account, user,
            strcasecmp(role, "admin") == 0 ? ROLE_ADMIN : ROLE_USER);
    OPENSSL_cleanse(key, sizeof key);
}

static enum role
listed_role(struct request *request, const char *key, const char *name)
{
    const struct listed_key *listed = credential_take(request, view_of(name));
    char *right = listed && listed->user
        ? listed_key_for_http(listed, request->gateway->conf->http.root_key)
        : NULL;
    const bool is_right = right && keys_are_equal(right, key);

    free(right);
    if (!is_right)
        return ROLE_ANYONE;
    if (listed->s3.is_read_only)
        return ROLE_READER;
    return strcmp(listed->role, "admin") == 0 ? ROLE_ADMIN : ROLE_USER;
}

static bool
find_user(struct request *request, const char *key, const struct user_key *parsed)
{
    char name[256];
    enum role role;

    if (!user_key_name(key, name))
        return false;
    role = listed_role(request, key, name);
    if (role != ROLE_ANYONE)
        set_identity(request, parsed->account, parsed->user, role);
    else if (credential_asks_for_list(request))
        return false;
    else
        answer_unauthenticated(request, "Invalid API Key: unknown, revoked or expired");
    return true;
}

/*
 * Set the identity from the key, or refuse the key.  False: the answer depends on files of the
 * primary.
 */
static bool
find_by_key(struct request *request)
{
    const struct conf *conf = request->gateway->conf;
    char key[KEY_BYTES_MAX] = "";
    struct user_key parsed;
    bool is_known = true;

    if (!read_key(request, key)) {
        answer_unauthenticated(request, "Missing API Key");
    } else if (keys_are_equal(conf->http.root_key, key)) {
        set_identity(request, conf->default_account, conf->default_user, ROLE_ROOT);
    } else if (!user_key_parse(key, &parsed)) {
        answer_unauthenticated(request, "Invalid API Key");
    } else {
        is_known = find_user(request, key, &parsed);
    }
    OPENSSL_cleanse(key, sizeof key);
    return is_known;
}

void
identity_lookup(struct request *request)
{
    const struct conf *conf = request->gateway->conf;
    char key[KEY_BYTES_MAX] = "";
    struct user_key parsed;
    bool *needs_hash = &request->exchange->needs_hash;
    enum users_answer answer = USERS_ANSWERED;
    enum role role = ROLE_ANYONE;

    if (!conf->http.root_key) {
        peer_lookup(request);
        return;
    }
    if (read_key(request, key) && user_key_parse(key, &parsed))
        answer = users_find(request->gateway, key, &parsed, *needs_hash, &role);
    *needs_hash = answer == USERS_NEED_HASH;
    if (role != ROLE_ANYONE && credential_take_for_user(request, parsed.account, parsed.user))
        set_identity(request, parsed.account, parsed.user, role);
    else if (answer == USERS_UNAVAILABLE)
        answer_error(request, CAUSE_IO, NULL, "the server cannot check the key now");
    else if (!*needs_hash)
        answer_unauthenticated(request, "Invalid API Key");
    OPENSSL_cleanse(key, sizeof key);
}

/* ---- roles ------------------------------------------------------------------------------- */

/*
 * The root key administers the server, which includes backup and restore.  Files belong to users.
 */
static const char *const root_paths[] = { "/api/v1/admin", "/api/v1/observer", "/api/v1/console",
    "/api/v1/tasks", "/api/v1/system/backend", "/api/v1/system/sync", "/api/v1/system/status",
    "/api/v1/system/wait", "/api/v1/pack/backup", "/api/v1/pack/restore",
    "/api/v1/resources/temp_upload", "/metrics" };

static bool
is_for_root(const char *path)
{
    for (size_t i = 0; i < sizeof root_paths / sizeof *root_paths; i++)
        if (strncmp(path, root_paths[i], strlen(root_paths[i])) == 0)
            return true;
    return false;
}

static void
check_role(struct request *request, enum role min_role)
{
    const enum role role = request->identity.role;

    if (strcasecmp(request->identity.account, GATEWAY_ACCOUNT) == 0)
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL, "This account is knarr's own");
    else if (role < min_role && role == ROLE_READER)
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL, "This key is read-only");
    else if (role < min_role)
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL, "Requires role: %s",
            min_role == ROLE_ADMIN ? "root, admin" : "root");
    else if (request->gateway->conf->http.auth == AUTH_KEY && role == ROLE_ROOT &&
        !is_for_root(request->path))
        answer_error(request, CAUSE_PERMISSION_DENIED, NULL,
            "The root key administers the server. For single files, use the key that "
            "'%sknarr access add USER' prints",
            service_sudo());
}

/* Find the user for a public route, if possible.  Refuse no request. */
static bool
find_anyone(struct request *request)
{
    const struct conf *conf = request->gateway->conf;
    const bool has_key = conf->http.auth == AUTH_KEY && request_header(request, "X-API-Key");

    if (conf->http.auth == AUTH_DEV && peer_find(request) == PEER_ALLOWED)
        find_in_dev(request);
    else if (has_key)
        find_by_key(request);
    if (request->credential.wants_list)
        return false;
    request->exchange->has_unknown_key = has_key && !request->identity.account;
    if (!request->identity.account)
        set_identity(request, conf->default_account, conf->default_user, ROLE_ANYONE);
    answer_forget(request);
    return true;
}

/* A link only reads, but it reaches the private folders that its maker's listed key reaches. */
static void
set_identity_of_link(struct request *request)
{
    const struct listed_key *key = &request->credential.key;

    set_identity(request, request_query(request, "account"), request_query(request, "user"),
        ROLE_READER);
    if (key->record && !key->s3.is_read_only && strcmp(key->role, "admin") == 0)
        request->identity.visitor.kind = VISITOR_ADMIN;
}

static bool
find_by_link(struct request *request)
{
    request->exchange->is_guest = link_is_valid(request);
    if (request->exchange->is_guest)
        set_identity_of_link(request);
    else if (credential_asks_for_list(request))
        return false;
    else
        answer_unauthenticated(request, "This link is wrong, or has expired. Ask for a new link");
    return true;
}

/* Authenticate as auth_mode says.  False: call again after identity_lookup(). */
static bool
find_by_mode(struct request *request)
{
    const struct conf_http *conf = &request->gateway->conf->http;
    const enum peer peer = conf->root_key ? PEER_ALLOWED : peer_find(request);

    if (peer == PEER_UNKNOWN)
        return false;
    if (peer == PEER_REFUSED && !origin_is_allowed(request))
        return true; /* a proxy needs keys, and must not be told to join the socket's group */
    if (peer == PEER_REFUSED)
        peer_refuse(request);
    else if (conf->auth == AUTH_KEY)
        return find_by_key(request);
    else if (conf->auth == AUTH_TRUSTED)
        find_in_trusted(request);
    else
        find_in_dev(request);
    return true;
}

bool
identity_find(struct request *request, enum role min_role)
{
    if (min_role == ROLE_ANYONE)
        return find_anyone(request);
    if (request->exchange->route->flags & BY_LINK)
        return find_by_link(request);
    if (!request->identity.account && !find_by_mode(request))
        return false;
    if (request->identity.account)
        check_role(request, min_role);
    return true;
}

void
identity_fini(struct identity *identity)
{
    free(identity->account);
    free(identity->user);
    *identity = (struct identity){ .role = ROLE_ANYONE };
}
