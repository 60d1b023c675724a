/*
 * local_attributes - stores the attributes of files.
 *
 * The attributes of a file are one extended attribute. An empty value means no attributes. The
 * value of a small file may be packed (base/sums/packed.h).
 *
 * A backup without extended attributes has an attribute file beside each file with attributes:
 *
 *     .knarr-attributes-HASH    HASH is the hash of the file's name, because the name may be long
 *     CHECK\n                   the hash of the file's size, time and first bytes, and of the text
 *     etag: 5d41402a\n          the text
 *
 * An attribute file with a wrong CHECK is torn or belongs to other content, and counts as absent.
 * CHECK covers only whole seconds, because drivers for one disk differ in the finer digits.
 *
 * A change removes the old attribute file, then changes the file, then writes the new attribute
 * file. So after a crash or an error, a file has its own attributes or none. The change has not
 * ended then, and the backup gets the file again.
 *
 * Another layout of the attribute file must raise the format in the place's marker.
 */

#include "backends/local/local_internal.h"

#include "backends/local/local_internal.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/sums/sums.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#define ATTRIBUTE_FILE INTERNAL_PREFIX "-attributes-"

enum {
    TO_READ = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
    CHECK_BYTES = 17, /* with the newline */
    CHECKED_BYTES = 4096,
    FILE_BYTES_MAX = CHECK_BYTES + ATTRIBUTES_STORED_BYTES,
};

/* ---- the extended attribute ------------------------------------------------------------------ */

static bool
is_unsupported(int error)
{
    return error == ENOTSUP || error == ENOSYS;
}

static bool
is_beyond_disk(int error)
{
    return is_unsupported(error) || error == E2BIG;
}

int
attributes_read(int fd, struct attributes *into)
{
    ssize_t length;

    if (!into)
        return 0;
    length = disk->getxattr(fd, ATTRIBUTES_XATTR, into->bytes, sizeof into->bytes);
    length = packed_expand(into->bytes, length, sizeof into->bytes);
    into->length = length > 0 ? (size_t) length : 0;
    into->are_unsupported = length < 0 && is_unsupported(errno);
    /* ERANGE: another program wrote the value. */
    return length >= 0 || into->are_unsupported || errno == ENODATA || errno == ERANGE ? 0 : -1;
}

int
attributes_write(const struct backend *self, int fd, struct view text)
{
    const int error =
        disk_write_xattr(fd, ATTRIBUTES_XATTR, text.length > 0 ? text.at : "", text.length);

    if (error <= 0)
        return error;
    errno = error;
    return (!self->is_primary || text.length == 0) && is_beyond_disk(error) ? 0 : -1;
}

enum outcome
attributes_failed(struct backend *self, int error, const char *path, struct report *report)
{
    const enum outcome outcome = local_failed(self, error, "set the attributes of", path, report);

    if (is_beyond_disk(error))
        report->cause = CAUSE_UNSUPPORTED;
    return outcome;
}

int
attributes_write_new(const struct backend *self, int fd, struct view text, const struct sums *sums)
{
    char value[PACKED_BYTES];
    const size_t length = sums_pack(sums, fd, text, value);

    if (length > 0)
        return attributes_write(self, fd, (struct view){ value, length });
    return text.length > 0 && attributes_write(self, fd, text) != 0 ? -1 : sums_store(sums, fd);
}

/* ---- attribute files ------------------------------------------------------------------------- */

bool
attributes_need_files(const struct backend *self)
{
    struct attributes root;

    return !self->is_primary && attributes_read(self->root, &root) == 0 && root.are_unsupported;
}

bool
name_is_attribute_file(const char *name)
{
    return strncmp(name, ATTRIBUTE_FILE, sizeof ATTRIBUTE_FILE - 1) == 0;
}

/* Return the path of a file's attribute file. The caller frees the path. */
static char *
attribute_file_of(const char *path)
{
    const char *name = name_of(path);

    return memory_print("%.*s" ATTRIBUTE_FILE "%016" PRIx64, (int) (name - path), path,
        (uint64_t) XXH3_64bits(name, strlen(name)));
}

/* Compute the CHECK line. Returns 0, or -1 with errno. */
static int
make_check(int fd, struct view text, char check[CHECK_BYTES + 1])
{
    char first[CHECKED_BYTES], stamp[48];
    struct stat found;
    ssize_t got;
    uint64_t hash;

    if (disk->stat(fd, &found) != 0)
        return -1;
    got = S_ISREG(found.st_mode) ? disk_read_all(fd, first, sizeof first, 0) : 0;
    if (got < 0)
        return -1;
    snprintf(stamp, sizeof stamp, "%jd %jd", (intmax_t) found.st_size,
        (intmax_t) found.st_mtim.tv_sec);
    hash = XXH3_64bits_withSeed(first, (size_t) got, XXH3_64bits(stamp, strlen(stamp)));
    hash = XXH3_64bits_withSeed(text.at, text.length, hash);
    snprintf(check, CHECK_BYTES + 1, "%016" PRIx64 "\n", hash);
    return 0;
}

/* Read the attribute file of `path`. Returns its length, 0 if absent, or -1 with errno. */
static ssize_t
read_file(const struct backend *self, const char *path, char bytes[FILE_BYTES_MAX])
{
    char *beside = attribute_file_of(path);
    const int fd = disk->openat(self->root, beside + 1, TO_READ, 0);
    const ssize_t got = fd < 0 ? -1 : disk_read_all(fd, bytes, FILE_BYTES_MAX, 0);
    const int error = errno;

    if (fd >= 0)
        disk->close(fd);
    free(beside);
    errno = error;
    return fd < 0 && error == ENOENT ? 0 : got;
}

/* Replace an attribute file; without bytes, only remove it. Returns 0, or -1 with errno. */
static int
write_at(int dir, const char *name, struct view bytes)
{
    int fd, result;

    if (disk->unlinkat(dir, name, 0) != 0 && errno != ENOENT)
        return -1;
    if (bytes.length == 0)
        return 0;
    fd = disk->openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return -1;
    result = disk_write_all(fd, bytes.at, bytes.length, 0);
    return disk->close(fd) == 0 ? result : -1;
}

static enum outcome
write_file(struct backend *self, const char *path, struct view bytes, struct report *report)
{
    struct parent *parent;
    enum outcome outcome = parent_open(self, path, false, &parent, report);
    char *beside;

    if (outcome != DONE)
        return outcome == REFUSED && bytes.length == 0 ? DONE : outcome; /* no such directory */
    beside = attribute_file_of(path);
    fuse_release(self, beside);
    if (write_at(parent->fd, name_of(beside), bytes) != 0)
        outcome = local_failed(self, errno, "set the attributes of", path, report);
    else if (self->fuse && bytes.length > 0)
        notes_add(self, view_of(beside));
    free(beside);
    parent_release(&parent);
    return outcome;
}

int
attributes_find(struct backend *self, int fd, const char *path, struct attributes *into)
{
    char bytes[FILE_BYTES_MAX], check[CHECK_BYTES + 1];
    struct view text = { bytes + CHECK_BYTES, 0 };
    ssize_t got;

    if (!into || !self->has_attribute_files)
        return attributes_read(fd, into);
    into->length = 0;
    into->are_unsupported = false;
    got = read_file(self, path, bytes);
    if (got <= CHECK_BYTES)
        return got < 0 ? -1 : 0;
    text.length = (size_t) got - CHECK_BYTES;
    if (make_check(fd, text, check) != 0)
        return -1;
    if (memcmp(bytes, check, CHECK_BYTES) == 0)
        attributes_fill(into, text);
    return 0;
}

enum outcome
attributes_forget(struct backend *self, const char *path, struct report *report)
{
    return self->has_attribute_files ? write_file(self, path, view_of(""), report) : DONE;
}

enum outcome
attributes_save(struct backend *self, const struct change *change, struct report *report)
{
    const struct view text = change->attributes;
    char bytes[FILE_BYTES_MAX];
    enum outcome outcome = DONE;
    int fd;

    if (!self->has_attribute_files || text.length == 0 || text.length > ATTRIBUTES_STORED_BYTES)
        return DONE;
    fd = disk->openat(self->root, change->path + 1, TO_READ, 0);
    if (fd < 0 && errno == EACCES)
        return DONE; /* only a readable file shows its attributes */
    if (fd < 0 || make_check(fd, text, bytes) != 0)
        outcome = local_failed(self, errno, "set the attributes of", change->path, report);
    if (fd >= 0)
        disk->close(fd);
    if (outcome != DONE)
        return outcome;
    memcpy(bytes + CHECK_BYTES, text.at, text.length);
    return write_file(self, change->path, (struct view){ bytes, CHECK_BYTES + text.length },
        report);
}

static enum outcome
attributes_copy(struct backend *self, const char *from, const char *to, struct report *report)
{
    char bytes[FILE_BYTES_MAX];
    const ssize_t got = self->has_attribute_files ? read_file(self, from, bytes) : 0;

    if (got < 0)
        return local_failed(self, errno, "read the attributes of", from, report);
    return got == 0 ? DONE : write_file(self, to, (struct view){ bytes, (size_t) got }, report);
}

enum outcome
attributes_follow(struct backend *self, const struct change *change, struct report *report)
{
    const bool has_to = change->kind == RENAME || change->kind == LINK;
    enum outcome outcome = DONE;

    if (change->kind == CHMOD || (has_to && strcmp(change->path, change->to) == 0))
        return DONE;
    if (has_to)
        outcome = attributes_copy(self, change->path, change->to, report);
    if (outcome != DONE || change->kind == LINK)
        return outcome;
    return attributes_forget(self, change->path, report);
}

/* ---- both ------------------------------------------------------------------------------------ */

/* Write the attributes, if necessary instead of the checksums: ext4 has one block for both. */
static int
write_over(const struct backend *self, int fd, const struct change *change)
{
    if (sums_unpack(fd) != 0)
        return -1;
    if (attributes_write(self, fd, change->attributes) == 0)
        return 0;
    if (errno != ENOSPC)
        return -1;
    sums_drop(fd);
    return attributes_write(self, fd, change->attributes);
}

/* Set the time, and store the checksums again: they are valid only with the file's time. */
static int
set_time(int fd, struct timespec time)
{
    struct stat found;
    struct sums sums;

    if (disk->stat(fd, &found) != 0)
        return -1;
    sums_load(&sums, fd, &found);
    return local_set_time(fd, time) == 0 ? sums_store(&sums, fd) : -1;
}

enum outcome
attributes_replace(struct backend *self, int dir, const struct change *change,
    struct report *report)
{
    enum outcome outcome = attributes_forget(self, change->path, report);
    int fd;

    if (outcome != DONE)
        return outcome;
    fd = disk->openat(dir, name_of(change->path), TO_READ, 0);
    /* The time comes last: a reader that sees the new time also sees the new attributes. */
    if (fd < 0 || write_over(self, fd, change) != 0 ||
        (change->kind == CHMOD && set_time(fd, mtime_timespec(change->mtime_ns)) != 0))
        outcome = attributes_failed(self, errno, change->path, report);
    if (fd >= 0)
        disk->close(fd);
    return outcome == DONE ? attributes_save(self, change, report) : outcome;
}
