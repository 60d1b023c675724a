#include "client/mirror/local_target.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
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
    int fd;        /* -1: there is no temporary file; see errno */
    char *name;
    const char *final_name;
    bool is_complete; /* all bytes are written */
    dev_t device;
};

static struct temporary
temporary_open(struct tree_file target)
{
    struct temporary self = { .fd = -1, .final_name = local_name(target.below) };

    self.name = local_temporary_name(self.final_name);
    self.directory = local_open_parent(target);
    if (self.directory >= 0)
        self.fd = openat(self.directory, self.name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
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

    local_keep_owner(self->fd, self->directory, self->final_name);
    if (read->stale_ms == 0)
        futimens(self->fd, local_times(mtime_ns, times));
    return fchmod(self->fd, mode & 0777) == 0;
}

/*
 * Rename a complete file to the target, or else remove it.  A network file system may report a failed
 * write only at close().  Return 0, or the errno of a failed attempt.
 */
static int
temporary_close(struct temporary *self)
{
    const bool is_written = self->fd >= 0 && close(self->fd) == 0 && self->is_complete;
    const bool is_published =
        is_written && renameat(self->directory, self->name, self->directory, self->final_name) == 0;
    const int error = self->is_complete && !is_published ? errno : 0;

    if (self->fd >= 0 && !is_published)
        unlinkat(self->directory, self->name, 0);
    interrupt_remove(-1, NULL);
    if (self->directory >= 0)
        close(self->directory);
    free(self->name);
    return error;
}

/* ---- single files ------------------------------------------------------------------------ */

static enum knarr_outcome
replace_file(struct knarr *knarr, const struct knarr_entry *entry, struct tree_file target,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    struct temporary temporary = temporary_open(target);
    struct local_target self = { temporary.fd, temporary.fd < 0 ? errno : 0, .frontend = frontend };
    int error;

    if (self.fd >= 0)
        interrupt_remove(temporary.directory, temporary.name);
    if (self.fd >= 0 && fill(&self, knarr, entry->uri, read_options, result) == KNARR_DONE) {
        temporary.is_complete =
            temporary_set_attributes(&temporary, entry->mode, entry->mtime_ns, result) &&
            fsync(self.fd) == 0;
        self.error = temporary.is_complete ? 0 : errno;
    }
    error = temporary_close(&temporary);
    error = self.error ? self.error : error;
    return error ? local_refuse(result, target.path, "written", error) : result->outcome;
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
target_copy(struct knarr *knarr, const struct knarr_entry *entry, struct tree_file target,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    memset(result, 0, sizeof *result);
    if (is_special(target))
        return write_through(knarr, entry, nofollow_open(target.top_fd, target.below, O_WRONLY),
            target.path, read_options, frontend, result);
    if (!frontend_allows(frontend, knarr, entry->uri, target, result))
        return result->outcome;
    return replace_file(knarr, entry, target, read_options, frontend, result);
}

enum knarr_outcome
target_get(struct knarr *knarr, const struct knarr_entry *entry, struct tree_file target,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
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
    return target_copy(knarr, &masked, target, read_options, frontend, result);
}

/* ---- batches ----------------------------------------------------------------------------- */

static struct temporary
temporary_write(const struct knarr_file *file, struct tree_file target)
{
    struct temporary self = { .directory = -1, .fd = -1 };
    const size_t size = (size_t) file->result.size;
    struct stat about;

    if (file->result.outcome == KNARR_DONE && file->result.size <= file->length &&
        !is_special(target))
        self = temporary_open(target);
    self.is_complete = self.fd >= 0 && write(self.fd, file->bytes, size) == (ssize_t) size &&
        temporary_set_attributes(&self, file->mode, file->mtime_ns, &file->result) &&
        fstat(self.fd, &about) == 0;
    self.device = self.is_complete ? about.st_dev : 0;
    return self;
}

/*
 * Sync the complete files.  Many files share a syncfs, which also writes the data of other programs.
 * Usually all files are on the same device.
 */
static bool
temporaries_sync(const struct temporary *temporaries, size_t count)
{
    enum { SINGLY_MAX = 16 };
    const bool is_few = count <= SINGLY_MAX;
    const struct temporary *synced = NULL;

    for (const struct temporary *temporary = temporaries; temporary < temporaries + count;
         temporary++) {
        if (!temporary->is_complete || (synced && synced->device == temporary->device))
            continue;
        if ((is_few ? fsync : syncfs)(temporary->fd) != 0)
            return false;
        synced = is_few ? NULL : temporary;
    }
    return true;
}

void
target_store_batch(const struct knarr_file *files, const struct tree_file targets[],
    const bool is_new[], size_t count, bool is_stored[])
{
    struct temporary temporaries[KNARR_BATCH_FILES];
    sigset_t all, before;
    bool is_synced;

    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before); /* an interrupt would leave temporary files */
    for (size_t i = 0; i < count; i++)
        temporaries[i] = temporary_write(&files[i], targets[i]);
    is_synced = temporaries_sync(temporaries, count);
    for (size_t i = 0; i < count; i++) {
        struct temporary *temporary = &temporaries[i];
        const bool is_alias = is_new[i] && /* see local_is_alias() */
            nofollow_stat(targets[i].top_fd, targets[i].below, &(struct stat){ 0 });

        temporary->is_complete &= is_synced && !is_alias;
        is_stored[i] = temporary_close(temporary) == 0 && temporary->is_complete;
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
}
