#include "gateway/users/users.h"

#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/memory.h"
#include "gateway/server/direct.h"

#include <argon2.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <pthread.h>

enum { FILE_BYTES_MAX = 64 << 20 };

/* Return the content of the file, or no bytes if the file cannot be read. */
static struct bytes
read_file(const struct conf *conf, const char *path)
{
    char *file = memory_print("%s%s", conf->primary.place, path);
    const int fd = disk->openat(AT_FDCWD, file, O_RDONLY | O_CLOEXEC, 0);
    struct bytes text = { NULL, 0, 0 };
    struct stat stat;

    free(file);
    if (fd < 0)
        return text;
    if (disk->stat(fd, &stat) == 0 && stat.st_size > 0 && stat.st_size <= FILE_BYTES_MAX) {
        const size_t size = (size_t) stat.st_size;
        const ssize_t got = disk_read_all(fd, bytes_more(&text, size), size, 0);

        text.length = got > 0 ? (size_t) got : 0;
    }
    disk->close(fd);
    return text;
}

static bool
collect(void *text, const void *bytes, size_t length, uint64_t size)
{
    bytes_add(text, (struct view){ bytes, length });
    return size <= FILE_BYTES_MAX;
}

/* Read a file through the server, because only the server can decrypt and verify it. */
static void
read_from_server(const struct gateway *gateway, const char *path, struct bytes *text)
{
    const char *account = gateway->conf->default_account, *user = gateway->conf->default_user;
    struct knarr_result result;
    struct knarr *knarr = session_take(gateway->sessions, account, user, &result);

    text->length = 0;
    if (!knarr ||
        knarr_get(knarr, path, 0, FILE_BYTES_MAX, collect, text,
            &(struct knarr_read_options){ .backup = "primary" }, &result) != KNARR_DONE)
        LOG(WARN, "users_unread", "reason=%s", log_quote(result.reason));
    session_return(gateway->sessions, &knarr, account, user);
    knarr_result_clear(&result);
}

static json_t *
read_users(const struct gateway *gateway, const char *account)
{
    char *path = memory_print("/%s/_system/users.json", account);
    struct bytes text = read_file(gateway->conf, path);
    json_t *users;

    if (text.length > 0 &&
        (cipher_is_encrypted(bytes_view(&text)) || !direct_is_trusted(gateway->conf)))
        read_from_server(gateway, path, &text);
    users = text.length ? json_loadb(text.at, text.length, 0, NULL) : NULL;
    bytes_free(&text);
    free(path);
    return users;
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

bool
users_find(const struct gateway *gateway, const char *key, const struct user_key *parsed,
    bool may_hash, enum role *role)
{
    json_t *all = strcmp(gateway->conf->primary.kind, "local") == 0
        ? read_users(gateway, parsed->account)
        : NULL;
    const json_t *user = json_object_get(json_object_get(all, "users"), parsed->user);
    const char *name = json_string_value(json_object_get(user, "role"));
    const enum key_match match = check_key(user, key, may_hash);

    *role = ROLE_ANYONE;
    if (match == RIGHT)
        *role = name && strcmp(name, "admin") == 0 ? ROLE_ADMIN : ROLE_USER;
    json_decref(all);
    return match != UNKNOWN;
}
