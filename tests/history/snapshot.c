#include "tests/history/snapshot.h"

#include "base/crypto/cipher.h"
#include "tests/history/history.h"
#include "tests/history/recovery_point.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#define PRIOR ".knarr-prior"
#define KEPT ".knarr-kept"

void
hash_print(const void *bytes, size_t length, char hash[33])
{
    const XXH128_hash_t value = XXH3_128bits(bytes, length);

    snprintf(hash, 33, "%016" PRIx64 "%016" PRIx64, value.high64, value.low64);
}

void
snapshot_free(struct snapshot *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->at[i].path);
    free(self->at);
    *self = (struct snapshot){ 0 };
}

void
snapshot_add(struct snapshot *self, const struct snapshot_entry *found)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? self->capacity * 2 : 64;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    self->at[self->count++] = *found;
}

static int
by_path(const void *a, const void *b)
{
    return strcmp(((const struct snapshot_entry *) a)->path,
        ((const struct snapshot_entry *) b)->path);
}

void
snapshot_sort(struct snapshot *self)
{
    if (self->count)
        qsort(self->at, self->count, sizeof *self->at, by_path);
}

const struct snapshot_entry *
snapshot_find(const struct snapshot *self, const char *path)
{
    const struct snapshot_entry key = { .path = (char *) path };

    if (!self->count)
        return NULL;
    return bsearch(&key, self->at, self->count, sizeof *self->at, by_path);
}

bool
snapshot_skips(const char *name)
{
    static const char *const whole[] = { ".", "..", "backend_meta.json", "_system",
        ".redirect.json" };

    for (size_t i = 0; i < sizeof whole / sizeof *whole; i++)
        if (strcmp(name, whole[i]) == 0)
            return true;
    return strncmp(name, ".knarr", 6) == 0 && strcmp(name, PRIOR) != 0 && strcmp(name, KEPT) != 0;
}

bool
snapshot_is_prior(const char *path)
{
    return strncmp(path, "/" PRIOR, sizeof PRIOR) == 0 || strncmp(path, "/" KEPT, sizeof KEPT) == 0;
}

const char *
snapshot_owner(const char *path)
{
    return snapshot_is_prior(path) ? "/default/resources" : path;
}

static bool
print_error(const char *path)
{
    fprintf(stderr, "%s: %s\n", path, strerror(errno));
    return false;
}

/* Decrypt encrypted content with the key in $KNARR_SNAPSHOT_KEY. */
static void
decrypt(struct view *bytes, struct bytes *plain, const char *path)
{
    const char *file = getenv("KNARR_SNAPSHOT_KEY");
    static struct keys *keys;
    struct report report;

    if (!file || !cipher_is_encrypted(*bytes))
        return;
    if ((!keys && keys_read(file, &keys, &report) != DONE) ||
        cipher_decrypt(keys, snapshot_owner(path), *bytes, plain, &report) != DONE) {
        fprintf(stderr, "%s: %s\n", path, report.text);
        return;
    }
    *bytes = (struct view){ plain->at, plain->length };
}

static bool
hash_file(int fd, const char *path, struct snapshot_entry *found)
{
    struct bytes plain = { NULL, 0, 0 };
    struct view seen;
    char *bytes = memory_new(found->size + 1);
    uint64_t got = 0;
    ssize_t n;

    while (got < found->size && (n = read(fd, bytes + got, found->size - got)) > 0)
        got += (uint64_t) n;
    if (got != found->size) {
        free(bytes);
        return print_error(path);
    }
    seen = (struct view){ bytes, got };
    decrypt(&seen, &plain, path);
    found->size = seen.length;
    hash_print(seen.at, seen.length, found->hash);
    bytes_free(&plain);
    free(bytes);
    return true;
}

static bool walk(struct snapshot *, int fd, const char *path);

static bool
visit(struct snapshot *self, int dir, const char *parent, const char *name)
{
    struct snapshot_entry found = { .path = memory_print("%s/%s", parent, name), .hash = "-" };
    const int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    struct stat status;
    bool is_ok = true;

    if (fd < 0 && errno == ENOENT && snapshot_is_prior(found.path)) {
        free(found.path); /* an idle backup still frees priors */
        return true;
    }
    if (fd < 0 || fstat(fd, &status) < 0) {
        print_error(found.path);
        free(found.path);
        return false;
    }
    found.is_directory = S_ISDIR(status.st_mode);
    found.mode = status.st_mode & 07777;
    found.size = found.is_directory ? 0 : (uint64_t) status.st_size;
    snapshot_add(self, &found);
    if (found.is_directory)
        return walk(self, fd, found.path);
    is_ok = hash_file(fd, found.path, &self->at[self->count - 1]);
    close(fd);
    return is_ok;
}

/* Add the entries below a directory, and close its descriptor. */
static bool
walk(struct snapshot *self, int fd, const char *path)
{
    DIR *stream = fdopendir(fd);
    const struct dirent *entry;
    bool is_ok = true;

    if (!stream)
        return print_error(path);
    while (is_ok && (entry = readdir(stream)))
        if (!snapshot_skips(entry->d_name))
            is_ok = visit(self, fd, path, entry->d_name);
    closedir(stream);
    return is_ok;
}

bool
snapshot_take(struct snapshot *self, const char *directory)
{
    const int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0)
        return print_error(directory);
    if (!walk(self, fd, ""))
        return false;
    point_add_directory(self, directory);
    snapshot_sort(self);
    return true;
}

static bool
parse(char *line, struct snapshot_entry *found)
{
    char kind;
    int at = 0;

    line[strcspn(line, "\n")] = '\0';
    if (sscanf(line, "%c %o %" SCNu64 " %32s %n", &kind, &found->mode, &found->size, found->hash,
            &at) != 4 ||
        at == 0 || line[at] != '/')
        return false;
    found->is_directory = kind == 'd';
    found->path = field_unescape(line + at);
    return true;
}

bool
snapshot_read(struct snapshot *self, const char *file)
{
    FILE *stream = fopen(file, "re");
    char *line = NULL;
    size_t capacity = 0;
    bool is_ok = true;

    if (!stream)
        return print_error(file);
    while (is_ok && getline(&line, &capacity, stream) > 0) {
        struct snapshot_entry found;
        is_ok = parse(line, &found);
        if (is_ok)
            snapshot_add(self, &found);
        else
            fprintf(stderr, "%s: this is no line of a snapshot: %s\n", file, line);
    }
    free(line);
    fclose(stream);
    snapshot_sort(self);
    return is_ok;
}

void
snapshot_print(const struct snapshot *self, FILE *stream)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct snapshot_entry *found = &self->at[i];
        char *path = field_escape(found->path);
        fprintf(stream, "%c %o %" PRIu64 " %s %s\n", found->is_directory ? 'd' : 'f', found->mode,
            found->size, found->hash, path);
        free(path);
    }
}
