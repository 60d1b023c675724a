#include "gateway/users/users.h"

#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <argon2.h>
#include <fcntl.h>

enum { FILE_BYTES_MAX = 64 << 20 };

/* Empty if the file cannot be read. */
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

static json_t *
read_users(const struct conf *conf, const char *account)
{
    char *path = memory_print("/%s/_system/users.json", account);
    struct bytes text = read_file(conf, path), plain = { NULL, 0, 0 };
    struct view json = { text.at, text.length };
    struct report report;
    json_t *users;

    if (text.length > 0 && cipher_is_encrypted(json) && conf->keys) {
        if (cipher_decrypt(conf->keys, path, json, &plain, &report) != DONE)
            LOG(WARN, "users_unread", "reason=%s", log_quote(report.text));
        json = (struct view){ plain.at, plain.length };
    }
    users = json.length ? json_loadb(json.at, json.length, 0, NULL) : NULL;
    bytes_free(&plain);
    bytes_free(&text);
    free(path);
    return users;
}

static bool
is_key_of(const json_t *user, const char *key)
{
    const char *known = json_string_value(json_object_get(user, "key"));

    if (!known || !*known)
        return false;
    if (strncmp(known, "$argon2id$", strlen("$argon2id$")) == 0)
        return argon2id_verify(known, key, strlen(key)) == ARGON2_OK;
    return keys_are_equal(known, key);
}

enum role
users_role(const struct conf *conf, const char *key, const struct user_key *parsed)
{
    json_t *all =
        strcmp(conf->primary.kind, "local") == 0 ? read_users(conf, parsed->account) : NULL;
    const json_t *user = json_object_get(json_object_get(all, "users"), parsed->user);
    const char *role = json_string_value(json_object_get(user, "role"));
    enum role found = ROLE_ANYONE;

    if (is_key_of(user, key))
        found = role && strcmp(role, "admin") == 0 ? ROLE_ADMIN : ROLE_USER;
    json_decref(all);
    return found;
}
