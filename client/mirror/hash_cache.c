#include "client/mirror/hash_cache.h"

#include "base/memory.h"
#include "client/mirror/local_source.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int
by_value(const void *a, const void *b)
{
    const uint64_t *one = a, *other = b;

    return (*one > *other) - (*one < *other);
}

static bool
is_own(int fd, mode_t open_bits)
{
    struct stat found;

    errno = EACCES;
    return fstat(fd, &found) == 0 && (found.st_uid == geteuid() || (found.st_mode & open_bits));
}

/* Open a subdirectory, and close `parent`. Create it only where the user needs no group for that. */
static int
enter(int parent, const char *name, bool creates)
{
    int fd;

    if (creates && (geteuid() == 0 || is_own(parent, S_IWOTH)))
        mkdirat(parent, name, 0700);
    fd = openat(parent, name, O_PATH | O_DIRECTORY | O_CLOEXEC);
    close(parent);
    return fd;
}

/*
 * Open the cache, but only as a file of this user in a directory of this user. A watcher has the
 * group knarr, which its user lacks. A link in her home must not lead it to the files of that group.
 */
static FILE *
open_cache(const char *path, bool writes)
{
    char *names = memory_print("%s", path), *rest = names;
    const char *name = strsep(&rest, "/");
    int directory = open(*name ? "." : "/", O_PATH | O_DIRECTORY | O_CLOEXEC), fd = -1;

    for (; rest && directory >= 0; name = strsep(&rest, "/"))
        directory = *name ? enter(directory, name, writes) : directory;
    if (directory >= 0 && is_own(directory, 0))
        fd = openat(directory, name,
            (writes ? O_WRONLY | O_CREAT : O_RDONLY) | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd >= 0 && (!is_own(fd, 0) || (writes && ftruncate(fd, 0) != 0))) {
        close(fd);
        fd = -1;
    }
    if (directory >= 0)
        close(directory);
    free(names);
    return fd >= 0 ? fdopen(fd, writes ? "w" : "r") : NULL;
}

void
hash_cache_init(struct hash_cache *self, const char *top)
{
    const char *cache = getenv("XDG_CACHE_HOME"), *home = getenv("HOME");
    const bool has_cache = cache && *cache == '/';
    char *real = realpath(top, NULL), block[BUFSIZ];
    FILE *file;

    *self = (struct hash_cache){ .path = memory_print("%s%s/" HASH_CACHE_DIRECTORY "/%016" PRIx64,
                                     has_cache  ? cache
                                         : home ? home
                                                : "",
                                     has_cache ? "" : "/.cache",
                                     XXH3_64bits(real, real ? strlen(real) : 0)) };
    free(real);
    file = open_cache(self->path, false);
    while (file && !feof(file) && !ferror(file))
        bytes_add(&self->earlier, (struct view){ block, fread(block, 1, sizeof block, file) });
    if (file)
        fclose(file);
}

static bool
write_file(const char *path, struct view content)
{
    FILE *file = open_cache(path, true);
    const bool is_written = file && fwrite(content.at, content.length, 1, file) == 1;

    return file && fclose(file) == 0 && is_written;
}

void
hash_cache_save(struct hash_cache *self, const struct frontend *frontend)
{
    if (self->present.length == 0)
        return;
    qsort(self->present.at, self->present.length / sizeof(uint64_t), sizeof(uint64_t), by_value);
    if (!write_file(self->path, bytes_view(&self->present)) && self->has_read)
        frontend_notice(frontend,
            "%s cannot be written: %s. So each run reads all files; set XDG_CACHE_HOME", self->path,
            strerror(errno));
}

void
hash_cache_merge(struct hash_cache *self)
{
    if (self->present.length == 0)
        return;
    bytes_add(&self->earlier, bytes_view(&self->present));
    qsort(self->earlier.at, self->earlier.length / sizeof(uint64_t), sizeof(uint64_t), by_value);
    bytes_free(&self->present);
}

void
hash_cache_fini(struct hash_cache *self)
{
    bytes_free(&self->earlier);
    bytes_free(&self->present);
    free(self->path);
}

static uint64_t
entry_of(uint64_t stamp, const char *hash)
{
    return XXH3_64bits_withSeed(hash, strlen(hash), stamp);
}

void
hash_cache_add(struct hash_cache *self, uint64_t stamp, const char *hash)
{
    const uint64_t entry = entry_of(stamp, hash);

    if (stamp != 0 && *hash)
        bytes_add(&self->present, (struct view){ (const char *) &entry, sizeof entry });
}

bool
hash_cache_has(struct hash_cache *self, uint64_t stamp, const char *hash)
{
    const uint64_t entry = entry_of(stamp, hash);
    const size_t count = self->earlier.length / sizeof entry;

    if (count == 0 || !bsearch(&entry, self->earlier.at, count, sizeof entry, by_value))
        return false;
    hash_cache_add(self, stamp, hash);
    return true;
}

bool
hash_cache_knows(struct hash_cache *self, uint64_t stamp, const char *hash)
{
    const uint64_t entry = entry_of(stamp, hash);

    if (hash_cache_has(self, stamp, hash))
        return true;
    for (size_t at = 0; at < self->present.length; at += sizeof entry)
        if (memcmp(self->present.at + at, &entry, sizeof entry) == 0)
            return true;
    return false;
}

bool
hash_cache_check(struct hash_cache *self, struct tree_file file, uint64_t stamp, uint64_t size,
    const char *hash)
{
    bool is_equal = false;
    struct local_source source;

    if (hash_cache_has(self, stamp, hash))
        return true;
    if (source_open_in_tree(&source, file)) {
        self->has_read = true;
        is_equal = source_starts_with(&source, size, hash);
        stamp = source.stamp == stamp ? stamp : 0;
        source_close(&source);
    }
    if (is_equal)
        hash_cache_add(self, stamp, hash);
    return is_equal;
}
