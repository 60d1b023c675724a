#include "gateway/users/users.h"

#include "base/hex.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/log_budget.h"
#include "gateway/server/sessions.h"

#include <argon2.h>
#include <openssl/sha.h>
#include <pthread.h>

enum { FILE_BYTES_MAX = 64 << 20 };

static bool
collect(void *text, const void *bytes, size_t length, uint64_t size)
{
    bytes_add(text, (struct view){ bytes, length });
    return size <= FILE_BYTES_MAX;
}

/* Anybody can make up a key for any account, so each account gets only one line a minute. */
static void
warn_unread(const char *account, const char *reason)
{
    static struct log_budget budget;

    if (log_budget_take(&budget, account, 1))
        LOG(WARN, "users_unread", "reason=%s", log_quote(reason));
}

/*
 * Ask the server for the account's users, which are NULL if it has none. Never read the disk
 * instead: the primary may be a promoted backup, whose former owner can have left any file or link
 * there. Returns false if the server cannot answer now.
 */
static bool
fetch_users(const struct gateway *gateway, const char *of_account, json_t **users)
{
    const char *account = gateway->conf->default_account, *user = gateway->conf->default_user;
    char *path = memory_print("/%s/_system/users.json", of_account);
    struct bytes text = { NULL, 0, 0 };
    struct knarr_result result;
    struct knarr *knarr = session_take(gateway->sessions, account, user, &result);
    bool has_answer;

    if (knarr &&
        knarr_get(knarr, path, 0, FILE_BYTES_MAX, collect, &text,
            &(struct knarr_read_options){ .backup = "primary" }, &result) == KNARR_DONE)
        *users = text.length ? json_loadb(text.at, text.length, 0, NULL) : NULL;
    else if (strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) != 0)
        warn_unread(of_account, result.reason);
    has_answer = result.outcome == KNARR_DONE || result.outcome == KNARR_REFUSED;
    session_return(gateway->sessions, &knarr, account, user);
    knarr_result_clear(&result);
    bytes_free(&text);
    free(path);
    return has_answer;
}

/* ---- hashed keys --------------------------------------------------------------------------- */

enum key_match { WRONG, RIGHT, UNKNOWN };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static json_t *verified; /* for each Argon2 hash: the SHA-256 of its key */

static enum key_match
match_cached(const char *hash, const char *digest)
{
    const char *right;
    enum key_match match;

    pthread_mutex_lock(&mutex);
    right = json_string_value(json_object_get(verified, hash));
    match = !right ? UNKNOWN : keys_are_equal(right, digest) ? RIGHT : WRONG;
    pthread_mutex_unlock(&mutex);
    return match;
}

static void
cache_key(const char *hash, const char *digest)
{
    pthread_mutex_lock(&mutex);
    if (!verified)
        verified = json_object();
    json_object_set_new(verified, hash, json_string(digest));
    pthread_mutex_unlock(&mutex);
}

static enum key_match
check_hashed(const char *hash, const char *key, bool may_hash)
{
    unsigned char sum[SHA256_DIGEST_LENGTH];
    char digest[2 * SHA256_DIGEST_LENGTH + 1];
    enum key_match match;

    hex_write(digest, SHA256((const unsigned char *) key, strlen(key), sum), sizeof sum);
    match = match_cached(hash, digest);
    if (match != UNKNOWN || !may_hash)
        return match;
    if (argon2id_verify(hash, key, strlen(key)) != ARGON2_OK)
        return WRONG;
    cache_key(hash, digest);
    return RIGHT;
}

/* ---- users ------------------------------------------------------------------------------- */

static enum key_match
check_key(const json_t *user, const char *key, bool may_hash)
{
    const char *known = json_string_value(json_object_get(user, "key"));

    if (!known || !*known)
        return WRONG;
    if (view_begins(view_of(known), "$argon2id$"))
        return check_hashed(known, key, may_hash);
    return keys_are_equal(known, key) ? RIGHT : WRONG;
}

/* Only a local primary counts, because in a bucket a stranger's wrong keys would cost requests. */
enum users_answer
users_find(const struct gateway *gateway, const char *key, const struct user_key *parsed,
    bool may_hash, enum role *role)
{
    json_t *all = NULL;
    const json_t *user;
    const char *name;
    enum key_match match;

    *role = ROLE_ANYONE;
    if (strcmp(gateway->conf->primary.kind, "local") == 0 &&
        !fetch_users(gateway, parsed->account, &all))
        return USERS_UNAVAILABLE;
    user = json_object_get(json_object_get(all, "users"), parsed->user);
    name = json_string_value(json_object_get(user, "role"));
    match = check_key(user, key, may_hash);
    if (match == RIGHT)
        *role = name && strcmp(name, "admin") == 0 ? ROLE_ADMIN : ROLE_USER;
    json_decref(all);
    return match == UNKNOWN ? USERS_NEED_HASH : USERS_ANSWERED;
}
