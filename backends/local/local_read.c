/*
 * local_read - lookup and read. Each request opens the path once, relative to the root, and never
 * follows a link at the end of the path. All checks use the opened fd. A read compares the content
 * with the file's checksums (base/sums/sums.h).
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/mtime.h"
#include "base/names/shell.h"
#include "base/sums/sums.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <xxhash.h>

enum {
    TO_STAT = O_PATH | O_NOFOLLOW | O_CLOEXEC,
    TO_READ = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
};

struct entry
entry_of(const struct backend *self, const struct stat *found)
{
    /* Without ctime: a new mode or the rename of a stage must not change the version. */
    const uint64_t identity[] = { found->st_ino, (uint64_t) found->st_size,
        disk_ns(&found->st_mtim) };
    /* A directory keeps its version when the content changes or the directory moves. */
    const size_t bytes = S_ISDIR(found->st_mode) ? sizeof *identity : sizeof identity;
    const uint64_t version = XXH3_64bits(identity, bytes);
    struct entry entry = {
        .is_directory = S_ISDIR(found->st_mode),
        .mode = mode_of(found),
        .size = S_ISDIR(found->st_mode) ? 0 : (uint64_t) found->st_size,
        .mtime_ns = mtime_of(&found->st_mtim),
        .version = version ? version : 1,
    };

    entry.holes = entry.size - MIN(entry.size, (uint64_t) found->st_blocks * 512);
    fs_limits_apply(&self->limits, &entry);
    return entry;
}

/* The path relative to the root, for openat. */
static const char *
below_root(const char *path)
{
    return path[1] ? path + 1 : ".";
}

static enum outcome
open_failed(struct backend *self, const char *act, const char *path, struct report *report)
{
    return local_failed(self, errno == ENOTDIR ? ENOENT : errno, act, path, report);
}

static enum outcome
no_file(struct backend *self, const char *path, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_PATH,
        "%s: %s is neither a file nor a directory", self->name, path_excerpt(path).text);
}

static enum outcome
open_path(struct backend *self, const char *act, const char *path, int flags, int *fd,
    struct report *report)
{
    int error;

    if (path_check(self->name, path, report) != DONE)
        return REFUSED;
    error = names_check(self, path, NULL);
    if (error != 0)
        return local_failed(self, error, act, path, report);
    *fd = disk->openat(self->root, below_root(path), flags, 0);
    if (*fd < 0 && errno == ENXIO) /* a socket */
        return no_file(self, path, report);
    return *fd < 0 ? open_failed(self, act, path, report) : DONE;
}

enum outcome
local_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup,
    struct report *report)
{
    struct attributes *attributes = lookup->attributes;
    struct stat found;
    int fd = -1, result;
    enum outcome outcome;

    (void) fiber;
    outcome = open_path(self, "look at", lookup->path, attributes ? TO_READ : TO_STAT, &fd, report);
    if (outcome != DONE && attributes && report->cause == CAUSE_PERMISSION_DENIED) {
        attributes = NULL; /* only a readable file shows its attributes */
        outcome = open_path(self, "look at", lookup->path, TO_STAT, &fd, report);
    }
    if (outcome != DONE)
        return outcome;
    result = local_stat(fd, NULL, &found) == 0 ? attributes_find(self, fd, lookup->path, attributes)
                                               : -1;
    if (result != 0)
        local_failed(self, errno, "look at", lookup->path, report);
    disk->close(fd);
    if (result != 0)
        return RETRY;
    if (!S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode))
        return no_file(self, lookup->path, report);
    fuse_note_if_inherited(self, lookup->path, &found);
    if (local_describe(self, self->root, below_root(lookup->path), &found, &lookup->entry,
            lookup->placeholder) != 0)
        return local_failed(self, errno, "look at", lookup->path, report);
    return DONE;
}

static enum outcome
replaced(const struct backend *self, const struct reading *reading, struct report *report)
{
    return report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s was replaced while it was read",
        self->name, path_excerpt(reading->path).text);
}

/* Report wrong checksums: as damage, unless another program changed the file during the read. */
static enum outcome
report_mismatch(struct backend *self, int fd, const struct reading *reading, struct report *report)
{
    struct stat now;

    if (local_stat(fd, NULL, &now) != 0 || entry_of(self, &now).version != reading->entry.version)
        return replaced(self, reading, report);
    if (self->damaged_version != reading->entry.version)
        LOG(WARN, "file_damaged", "place=%s path=%s", self->name, log_quote(reading->path));
    self->damaged_version = reading->entry.version;
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s: %s is damaged. " ADVICE "Run " CMD "knarr verify --repair --on %s" CMD_END
        ". If no good copy exists, take the damaged file from the %s's directory",
        self->name, path_excerpt(reading->path).text, shell_word(self->name).text,
        self->is_primary ? "primary" : "backup");
}

/*
 * Like sums_read. The bytes of a stub come from its slot.
 *
 * A check leaves dirty pages in the cache, because they are about to replace what the disk holds. It
 * must not wait for them either, since the kernel tells of a failed write only once:
 *
 *     1. We write a file, and its writeback fails.
 *     2. A check waits for those pages, and gets the error.
 *     3. The flush opens the file anew, sees no error, and confirms the write.
 */
static ssize_t
read_bytes(const struct backend *self, int fd, const struct sums *sums,
    const struct reading *reading, size_t length)
{
    struct sums_source source = { fd, disk_read_all, .is_bounded = reading->is_bounded,
        .root = &self->root, .mends_table = reading->is_check && self->mends_tables };
    ssize_t got;
    int error;

    if (slots_follow(self, reading, &source) != 0)
        return -1;
    if (reading->is_check && reading->offset == 0 && disk->drop_cache)
        disk->drop_cache(source.fd);
    got = sums_read(sums, &source, reading->into, length, reading->offset);
    error = errno;
    if (source.fd != fd)
        disk->close(source.fd);
    errno = error;
    return got;
}

static enum outcome
read_content(struct backend *self, int fd, const struct stat *found, struct reading *reading,
    struct report *report)
{
    const uint64_t size = reading->entry.size;
    uint64_t length = reading->length;
    /* After a torn append, a prior has wrong checksums but right heads. Its readers know a hash. */
    const bool is_prior = view_begins(view_of(reading->path), "/" INTERNAL_PREFIX "-prior/");
    struct sums sums = { .shift = 0 };
    ssize_t got;

    if (self->checks_sums && !is_prior && !reading->shows_damage && sums_load(&sums, fd, found))
        reading->entry.size = sums.size;
    reading->is_unchecked = !sums_are_complete(&sums) && !reading->shows_damage && length > 0;
    if (reading->entry.size != size && length > 0) /* a comparison asks for no bytes */
        return report_mismatch(self, fd, reading, report);
    if (reading->offset >= size)
        return DONE;
    if (length > size - reading->offset)
        length = size - reading->offset; /* saves a read at the end */
    got = read_bytes(self, fd, &sums, reading, (size_t) length);
    if (got < 0 && sums.shift > 0 && errno == EBADMSG)
        return report_mismatch(self, fd, reading, report);
    if (got < 0 && reading->is_bounded && errno == EAGAIN)
        return report_set(report, REFUSED, CAUSE_ELSEWHERE, "%s: the check of %s takes long",
            self->name, path_excerpt(reading->path).text);
    if (got < 0)
        return local_failed(self, errno, "read", reading->path, report);
    reading->got = (size_t) got;
    return DONE;
}

static enum outcome
read_open(struct backend *self, int fd, struct reading *reading, struct report *report)
{
    struct stat found;

    if (local_stat(fd, NULL, &found) != 0 ||
        local_describe(self, fd, NULL, &found, &reading->entry, NULL) != 0)
        return local_failed(self, errno, "read", reading->path, report);
    if (S_ISDIR(found.st_mode))
        return local_failed(self, EISDIR, "read", reading->path, report);
    if (!S_ISREG(found.st_mode))
        return no_file(self, reading->path, report);
    if (reading->if_version && reading->if_version != reading->entry.version)
        return replaced(self, reading, report);
    if (attributes_find(self, fd, reading->path, reading->attributes) != 0)
        return local_failed(self, errno, "read the attributes of", reading->path, report);
    if (reading->entry.is_placeholder)
        return local_refuse_placeholder(self, reading->path, report);
    return read_content(self, fd, &found, reading, report);
}

enum outcome
local_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    enum outcome outcome;
    int fd = -1;

    (void) fiber;
    outcome = open_path(self, "read", reading->path, TO_READ, &fd, report);
    if (outcome != DONE)
        return outcome;
    outcome = read_open(self, fd, reading, report);
    disk->close(fd);
    return outcome;
}
