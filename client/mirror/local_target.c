#include "client/mirror/local_target.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TRIES = 5 }; /* if clients replace the file during the transfer */

struct local_target {
    int fd;
    int error;                    /* errno of the failed call, or 0 */
    off_t written;                /* of a temporary file */
    struct stream_target *stream; /* or NULL */
    const struct frontend *frontend;
};

struct knarr_read_options
target_verified_options(const struct knarr_read_options *given)
{
    struct knarr_read_options read_options =
        given ? *given : (struct knarr_read_options){ .min_seq = 0 };

    read_options.verifies = true;
    return read_options;
}

/* Read a range of a file. The server verifies the content if that is the whole file. */
static void
fetch(struct local_target *self, struct knarr *knarr, const char *uri, uint64_t offset,
    uint64_t length, bool (*take)(void *context, const void *bytes, size_t length, uint64_t size),
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    const struct knarr_read_options verified = target_verified_options(read_options);
    const struct past_reader *past = self->frontend->past;
    const bool is_whole = offset == 0 && length == UINT64_MAX;

    (past ? past->get : knarr_get)(knarr, uri, offset, length, take, self,
        is_whole ? &verified : read_options, result);
}

static bool
take_sparse(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct local_target *self = context;

    (void) size;
    if (disk_append_sparse(self->fd, bytes, length, self->written) != 0) {
        self->error = errno;
        return false;
    }
    self->written += (off_t) length;
    frontend_count(self->frontend, 0, length);
    return true;
}

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct local_target *self = context;
    const char *at = bytes;
    size_t left = length;

    if (self->stream->file_size)
        *self->stream->file_size = size;
    while (left > 0) {
        ssize_t put = write(self->fd, at, left);

        if (put < 0 && errno != EINTR) {
            self->error = errno;
            return false;
        }
        if (put > 0) {
            at += put;
            left -= (size_t) put;
        }
    }
    self->stream->last_byte = at[-1];
    frontend_count(self->frontend, 0, length);
    return true;
}

static bool
is_conflict(const struct knarr_result *result)
{
    return result->outcome == KNARR_RETRY && strcmp(result->cause, "conflict") == 0;
}

static enum knarr_outcome
fill(struct local_target *self, struct knarr *knarr, const char *uri,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    for (int i = 1;; i++) {
        self->written = 0;
        fetch(self, knarr, uri, 0, UINT64_MAX, take_sparse, read_options, result);
        if (!is_conflict(result) || i == TRIES)
            return result->outcome;
        if (ftruncate(self->fd, 0) != 0) {
            self->error = errno;
            return result->outcome;
        }
        knarr_result_clear(result);
    }
}

/* ---- temporary files --------------------------------------------------------------------- */

struct temporary {
    int directory; /* or -1 */
    int fd;        /* or -1 */
    char *name;    /* NULL: there is no temporary file */
    struct tree_file target;
    const struct stored_access *access;
    int error; /* errno of the first failure, or 0 */
};

static struct temporary
temporary_open(struct tree_file target, const struct stored_access *access)
{
    struct temporary self = { local_open_parent(target), -1, local_temporary_name(""), target,
        .access = access };

    if (self.directory >= 0)
        self.fd = openat(self.directory, self.name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (self.fd >= 0) {
        interrupt_remove(self.directory, self.name);
        return self;
    }
    self.error = errno;
    free(self.name);
    self.name = NULL;
    return self;
}

/*
 * Set the owner, the mode, and the time unless the read may be stale.  With the entry's time, an old
 * version from a backup would look current to the next `get -r`.  A file system that refuses the time
 * costs only a second download.
 */
static bool
temporary_set_attributes(const struct temporary *self, uint32_t mode, uint64_t mtime_ns,
    const struct knarr_result *read)
{
    struct timespec times[2];

    if (read->stale_ms == 0)
        futimens(self->fd, local_times(mtime_ns, times));
    return access_set_replacement(self->fd, self->directory, self->target, mode & 0777,
        self->access);
}

static void
temporary_forget_name(struct temporary *self)
{
    interrupt_keep(self->name);
    free(self->name);
    self->name = NULL;
}

/* Rename a synced file to the target.  A network file system may report a failed write at close(). */
static void
temporary_publish(struct temporary *self)
{
    const int fd = self->fd;

    self->fd = -1;
    if (close(fd) == 0 &&
        renameat(self->directory, self->name, self->directory, local_name(self->target.below)) == 0)
        temporary_forget_name(self);
    else
        self->error = errno;
}

/* Many FUSE file systems ignore the sync of a directory, but that of the file covers its name. */
static void
temporary_sync_name(struct temporary *self, struct tree_file target, struct shared_sync *sync)
{
    shared_sync_add(sync, self->directory, &self->error);
    if (!disk_is_native(self->directory))
        shared_sync_add_path(sync, target, &self->error);
}

static void
temporary_close(struct temporary *self)
{
    if (self->fd >= 0)
        close(self->fd);
    if (self->name) {
        unlinkat(self->directory, self->name, 0);
        temporary_forget_name(self);
    }
    if (self->directory >= 0)
        close(self->directory);
}

/* ---- single files ------------------------------------------------------------------------ */

static void
store(struct temporary *self, const struct knarr_entry *entry, struct tree_file target,
    const struct knarr_result *read)
{
    struct shared_sync *sync = shared_sync_new();

    if (temporary_set_attributes(self, entry->mode, entry->mtime_ns, read) && fsync(self->fd) == 0)
        temporary_publish(self);
    else
        self->error = errno;
    if (!self->error)
        temporary_sync_name(self, target, sync);
    shared_sync_run(sync);
    shared_sync_free(&sync);
}

static enum knarr_outcome
replace_file(struct knarr *knarr, const struct knarr_entry *entry,
    const struct stored_access *access, struct tree_file target,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    struct temporary temporary = temporary_open(target, access);
    struct local_target self = { temporary.fd, temporary.error, .frontend = frontend };

    if (!self.error && fill(&self, knarr, entry->uri, read_options, result) == KNARR_DONE) {
        store(&temporary, entry, target, result);
        self.error = temporary.error;
    }
    temporary_close(&temporary);
    return self.error ? local_refuse(result, target.path, "written", self.error) : result->outcome;
}

/* The reader of a stream already has the first bytes, so a second attempt is impossible. */
enum knarr_outcome
target_stream(struct knarr *knarr, const char *uri, struct stream_target *stream,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    struct local_target self = { .fd = stream->fd, .stream = stream, .frontend = frontend };

    fetch(&self, knarr, uri, stream->offset, stream->length, take, read_options, result);
    return self.error ? local_refuse(result, stream->name, "written", self.error) : result->outcome;
}

/* Download into a device or a pipe, and close it; -1 stands for errno. */
static enum knarr_outcome
write_through(struct knarr *knarr, const struct knarr_entry *entry, int fd, const char *path,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    struct stream_target stream = { fd, path, .length = UINT64_MAX };

    if (fd < 0)
        return local_refuse(result, path, "written", errno);
    target_stream(knarr, entry->uri, &stream, read_options, frontend, result);
    close(fd);
    return result->outcome;
}

static bool
is_special_mode(mode_t mode)
{
    return !S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode);
}

static bool
is_special(struct tree_file target)
{
    struct stat there;

    return nofollow_stat(target.top_fd, target.below, &there) && is_special_mode(there.st_mode);
}

/* Another user's link could lead root to a disk's device. Such a link is replaced, like a file. */
static bool
is_link_to_special(struct tree_file target)
{
    struct stat there;

    return (geteuid() != 0 || nofollow_is_trusted_link(target.top_fd, target.below)) &&
        fstatat(target.top_fd, target.below, &there, 0) == 0 && is_special_mode(there.st_mode);
}

/*
 * Return the standard stream that a link leads to, or -1. After `> file`, /dev/stdout looks like any
 * link to a file, and root would replace it for the whole machine.
 */
static int
find_redirected_stream(struct tree_file target)
{
    struct stat link, file, stream;

    if (!nofollow_stat(target.top_fd, target.below, &link) || !S_ISLNK(link.st_mode) ||
        fstatat(target.top_fd, target.below, &file, 0) != 0 || !S_ISREG(file.st_mode))
        return -1;
    for (int fd = STDERR_FILENO; fd >= STDIN_FILENO; fd--)
        if (fstat(fd, &stream) == 0 && stream.st_dev == file.st_dev && stream.st_ino == file.st_ino)
            return fd;
    return -1;
}

enum knarr_outcome
target_copy(struct knarr *knarr, const struct knarr_entry *entry,
    const struct stored_access *access, struct tree_file target,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    memset(result, 0, sizeof *result);
    if (is_special(target))
        return write_through(knarr, entry, nofollow_open(target.top_fd, target.below, O_WRONLY),
            target.path, read_options, frontend, result);
    if (!frontend_allows(frontend, knarr, entry->uri, target, result))
        return result->outcome;
    return replace_file(knarr, entry, access, target, read_options, frontend, result);
}

enum knarr_outcome
target_get(struct knarr *knarr, const struct knarr_entry *entry, const struct stored_access *access,
    struct tree_file target, const struct knarr_read_options *read_options,
    const struct frontend *frontend, struct knarr_result *result)
{
    struct knarr_entry masked = *entry;
    const mode_t mask = umask(0);
    const int stream = find_redirected_stream(target);

    umask(mask);
    memset(result, 0, sizeof *result);
    if (stream >= 0)
        return write_through(knarr, entry, dup(stream), target.path, read_options, frontend,
            result);
    if (is_link_to_special(target))
        return write_through(knarr, entry,
            openat(target.top_fd, target.below, O_WRONLY | O_CLOEXEC), target.path, read_options,
            frontend, result);
    masked.mode = (entry->mode ? entry->mode : 0644) & ~mask;
    return target_copy(knarr, &masked, access, target, read_options, frontend, result);
}

/* ---- batches ----------------------------------------------------------------------------- */

/* A link needs the newest content, because an older version may have been a file. */
static bool
is_usable(const struct target_file *file, const struct knarr_file *read)
{
    const struct knarr_result *result = &read->result;

    if (result->outcome != KNARR_DONE || result->size > read->length || is_special(file->target))
        return false;
    return !file->is_link ||
        (result->stale_ms == 0 && strnlen(read->bytes, read->length) == result->size);
}

static struct temporary
temporary_write(const struct target_file *file, const struct knarr_file *read)
{
    const size_t size = (size_t) read->result.size;
    struct temporary self = { .directory = -1, .fd = -1 };

    if (!is_usable(file, read)) {
        self.error = EAGAIN;
    } else if (file->is_link) {
        self.directory = local_open_parent(file->target);
        self.error = self.directory < 0 ? errno : 0;
    } else {
        self = temporary_open(file->target, &file->access);
    }
    if (self.fd >= 0 &&
        (disk_append_sparse(self.fd, read->bytes, size, 0) != 0 ||
            !temporary_set_attributes(&self, read->mode, read->mtime_ns, &read->result)))
        self.error = errno;
    return self;
}

static void
publish(struct temporary *temporary, const struct target_file *file, const struct knarr_file *read)
{
    const struct tree_file target = file->target;

    if (file->is_new && nofollow_stat(target.top_fd, target.below, &(struct stat){ 0 }))
        temporary->error = EEXIST; /* see local_is_alias() */
    else if (file->is_link)
        temporary->error = local_make_link(read->bytes, target, read->mtime_ns);
    else
        temporary_publish(temporary);
}

void
target_store_batch(struct target_file files[], const struct knarr_file reads[], size_t count)
{
    struct temporary *temporaries = memory_new(count * sizeof *temporaries);
    struct shared_sync *sync = shared_sync_new();

    for (size_t i = 0; i < count; i++) {
        temporaries[i] = temporary_write(&files[i], &reads[i]);
        if (!temporaries[i].error && !files[i].is_link)
            shared_sync_add(sync, temporaries[i].fd, &temporaries[i].error);
    }
    shared_sync_run(sync);
    for (size_t i = 0; i < count; i++) {
        if (!temporaries[i].error)
            publish(&temporaries[i], &files[i], &reads[i]);
        files[i].is_new &= temporaries[i].error != 0; /* the name is ours now */
        if (!temporaries[i].error)
            temporary_sync_name(&temporaries[i], files[i].target, sync);
    }
    shared_sync_run(sync);
    for (size_t i = 0; i < count; i++) {
        files[i].is_stored = !temporaries[i].error;
        temporary_close(&temporaries[i]);
    }
    shared_sync_free(&sync);
    free(temporaries);
}
