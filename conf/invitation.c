#include "conf/invitation.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/hex.h"
#include "base/memory.h"
#include "conf/authorized_keys.h"

#include <czmq.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PREFIX "knarr1:"
#define DIGITS "0123456789"
#define PLAIN DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ._-"
#define ADDRESS PLAIN ":[],"

bool
invitation_allows_name(const char *backup)
{
    const bool is_reserved =
        strstr(backup, "..") || strcmp(backup, "server") == 0; /* authorized_keys.h */

    return *backup && !strchr(".-", *backup) && backup[strspn(backup, PLAIN)] == '\0' &&
        !is_reserved;
}

char *
invitation_endpoints(const struct invitation *self)
{
    struct bytes list = { NULL, 0, 0 };

    bytes_add_text(&list, "tcp://");
    for (const char *at = self->addresses; *at; at++)
        bytes_add(&list, *at == ',' ? view_of(",tcp://") : (struct view){ at, 1 });
    return bytes_text(&list);
}

char *
invitation_print(const struct invitation *self)
{
    char server[2 * CURVE_KEY_BYTES + 1], secret[2 * CURVE_KEY_BYTES + 1];

    hex_write(server, self->server_key, CURVE_KEY_BYTES);
    hex_write(secret, self->secret_key, CURVE_KEY_BYTES);
    return memory_print(PREFIX "%s@%s/%s%s%s%s", self->backup, self->addresses, self->server_url,
        *self->server_url ? "/" : "", server, secret);
}

/* Copy the leading `allowed` characters, and skip the `separator` after them. */
static bool
parse_part(const char **line, const char *allowed, char separator, char *into, size_t capacity)
{
    const size_t length = strspn(*line, allowed);

    if (length == 0 || length >= capacity || (*line)[length] != separator)
        return false;
    memcpy(into, *line, length);
    *line += length + 1;
    return true;
}

/* Copy a leading "http://HOST:PORT/" without its last slash, and skip it. */
static bool
parse_url(const char **line, char *into, size_t capacity)
{
    const size_t scheme = strncmp(*line, "https://", 8) == 0 ? 8
        : strncmp(*line, "http://", 7) == 0                  ? 7
                                                             : 0;

    memcpy(into, *line, scheme);
    *line += scheme;
    return scheme > 0 && parse_part(line, ADDRESS, '/', into + scheme, capacity - scheme);
}

void
invitation_set_server_url(struct invitation *self, const char *url)
{
    AUTO_FREE char *text = memory_print("%s/", url);
    char parsed[sizeof self->server_url] = "";
    const char *rest = text;

    if (parse_url(&rest, parsed, sizeof parsed) && !rest[strspn(rest, "/")])
        memcpy(self->server_url, parsed, sizeof parsed);
}

static void
parse_key(const char *digits, uint8_t key[CURVE_KEY_BYTES])
{
    for (size_t i = 0; i < CURVE_KEY_BYTES; i++)
        key[i] = (uint8_t) strtoul((char[]){ digits[2 * i], digits[2 * i + 1], '\0' }, NULL, 16);
}

bool
invitation_allows_addresses(const char *addresses)
{
    if (addresses[strspn(addresses, ADDRESS)])
        return false;
    for (const char *at = addresses;; at += strcspn(at, ",") + 1) {
        const char *end = at + strcspn(at, ","), *colon = memrchr(at, ':', (size_t) (end - at));
        const unsigned long port = colon ? strtoul(colon + 1, NULL, 10) : 0;

        if (port < 1 || port > 65535 || colon == at || colon + 1 + strspn(colon + 1, DIGITS) != end)
            return false;
        if (!*end)
            return true;
    }
}

bool
invitation_parse(struct invitation *self, const char *line)
{
    char keys[4 * CURVE_KEY_BYTES + 1] = "";

    memset(self, 0, sizeof *self);
    if (strncmp(line, PREFIX, strlen(PREFIX)) != 0)
        return false;
    line += strlen(PREFIX);
    if (!parse_part(&line, PLAIN, '@', self->backup, sizeof self->backup) ||
        !parse_part(&line, ADDRESS, '/', self->addresses, sizeof self->addresses) ||
        (*line == 'h' && !parse_url(&line, self->server_url, sizeof self->server_url)) ||
        !parse_part(&line, DIGITS "abcdef", '\0', keys, sizeof keys))
        return false;
    parse_key(keys, self->server_key);
    parse_key(keys + 2 * CURVE_KEY_BYTES, self->secret_key);
    return strlen(keys) == sizeof keys - 1 && invitation_allows_name(self->backup) &&
        invitation_allows_addresses(self->addresses);
}

/* ---- files ----------------------------------------------------------------------------------- */

/* Some disks refuse every chown, even one that would change nothing. */
static bool
is_other_user(uid_t owner)
{
    return owner != OWNER_UNCHANGED && owner != geteuid();
}

enum outcome
invitation_make_directory(struct view path, uid_t owner, struct report *report)
{
    char *directory = view_dup(path), *copy = view_dup(path);
    const char *parent = dirname(copy);
    enum outcome outcome = DONE;
    struct stat found;

    if (disk->statat(AT_FDCWD, directory, &found) != 0 && strcmp(parent, directory) != 0) {
        outcome = invitation_make_directory(view_of(parent), owner, report);
        if (outcome == DONE &&
            (disk->mkdirat(AT_FDCWD, directory, 0750) != 0 ||
                (is_other_user(owner) && lchown(directory, owner, (gid_t) -1) != 0) ||
                !disk_sync_parent(directory)))
            outcome = report_errno_at(report, errno, directory,
                "cannot create the directory %.200s", directory);
    }
    free(copy);
    free(directory);
    return outcome;
}

enum outcome
invitation_save(const char *path, const char *text, mode_t mode, uid_t owner, struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    enum outcome outcome = DONE;

    if (fd < 0)
        return report_errno_at(report, errno, path, "cannot create %.200s", path);
    if ((is_other_user(owner) && fchown(fd, owner, (gid_t) -1) != 0) ||
        disk->chmod(fd, mode) != 0 || disk_write_all(fd, text, strlen(text), 0) != 0 ||
        disk->sync(fd) != 0 || !disk_sync_parent(path)) {
        outcome = report_errno(report, errno, "cannot write %.200s", path);
        disk->unlinkat(AT_FDCWD, path, 0);
    }
    disk->close(fd);
    return outcome;
}

/*
 * Write the certificate as text.  czmq's own function neither syncs nor refuses to follow a
 * symbolic link.
 */
enum outcome
invitation_save_key(const char *path, const char *public_key, const char *secret_key,
    uint64_t expires_s, uid_t owner, struct report *report)
{
    char *expires = memory_print("    expires = \"%" PRIu64 "\"\n", expires_s);
    char *text = memory_print("metadata\n%scurve\n    public-key = \"%s\"\n",
        expires_s ? expires : "", public_key);
    enum outcome outcome = DONE;

    if (secret_key) {
        char *secret_path = memory_print("%s_secret", path);
        char *secret_text = memory_print("%s    secret-key = \"%s\"\n", text, secret_key);

        outcome = invitation_save(secret_path, secret_text, 0600, owner, report);
        free(secret_path);
        free(secret_text);
    }
    if (outcome == DONE)
        outcome = invitation_save(path, text, 0644, owner, report);
    free(expires);
    free(text);
    return outcome;
}

enum outcome
invitation_issue(struct invitation *self, const char *directory, uint64_t expires_s, uid_t owner,
    struct report *report)
{
    char *file = memory_print("%s/" INVITATION_PREFIX "%s", directory, self->backup);
    zcert_t *pair = zcert_new();
    enum outcome outcome;

    memcpy(self->secret_key, zcert_secret_key(pair), CURVE_KEY_BYTES);
    unlink(file);
    outcome = invitation_save_key(file, zcert_public_txt(pair), NULL, expires_s, owner, report);
    zcert_destroy(&pair);
    free(file);
    return outcome;
}
