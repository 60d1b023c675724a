#include "client/mirror/local_target.h"

#include "base/system/nofollow.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TRIES = 5 }; /* if clients replace the file during the transfer */

struct local_target {
    const struct frontend *frontend;
    struct stream_target *stream; /* or nullptr, and then the bytes go to `swap` */
    int error;                    /* errno of a failed write to the stream, or 0 */
    struct swap swap;
};

static bool
take_access(void *access, const struct knarr_entry *entry)
{
    *(struct stored_access *) access = access_parse(entry->attributes);
    return false;
}

struct stored_access
target_ask_access(struct knarr *knarr, const struct frontend *frontend, const char *uri)
{
    struct stored_access self = access_parse(NULL);
    struct knarr_result result;

    (frontend->past ? frontend->past->stat : knarr_describe)(knarr, uri, take_access, &self,
        &result);
    knarr_result_clear(&result);
    return self;
}

struct knarr_read_options
target_verified_options(const struct knarr_read_options *given)
{
    struct knarr_read_options read_options =
        given ? *given : (struct knarr_read_options){ .min_seq = 0 };

    read_options.verifies = true;
    return read_options;
}

static bool
write_stream(struct local_target *self, const char *at, size_t left, uint64_t size)
{
    if (self->stream->file_size)
        *self->stream->file_size = size;
    while (left > 0) {
        ssize_t put = write(self->stream->fd, at, left);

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
    return true;
}

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct local_target *self = context;
    const bool is_written = self->stream ? write_stream(self, bytes, length, size)
                                         : swap_take(&self->swap, bytes, length, size);

    if (is_written)
        frontend_count(self->frontend, 0, length);
    return is_written;
}

static void
fetch(struct local_target *self, struct knarr *knarr, const char *uri, uint64_t offset,
    uint64_t length, const struct knarr_read_options *read_options, struct knarr_result *result)
{
    const struct past_reader *past = self->frontend->past;

    (past ? past->get : earlier_get_present)(knarr, uri,
        self->stream ? EARLIER_STREAM : EARLIER_DRAFT, offset, length, take, self, read_options,
        result);
}

/* ---- streams ----------------------------------------------------------------------------- */

/* The reader of a stream already has the first bytes, so a second attempt is impossible. */
enum knarr_outcome
target_stream(struct knarr *knarr, const char *uri, struct stream_target *stream,
    const struct knarr_read_options *read_options, const struct frontend *frontend,
    struct knarr_result *result)
{
    struct local_target self = { frontend, .stream = stream };
    const struct knarr_read_options verified = target_verified_options(read_options);
    const bool is_whole = stream->offset == 0 && stream->length == UINT64_MAX;

    fetch(&self, knarr, uri, stream->offset, stream->length, is_whole ? &verified : read_options,
        result);
    return self.error ? local_refuse(result, stream->name, "written", self.error) : result->outcome;
}

/* Download into a device or a pipe, and close it; -1 stands for errno. */
static enum knarr_outcome
write_through(struct knarr *knarr, const struct target_file *file, int fd,
    struct knarr_result *result)
{
    struct stream_target stream = { fd, file->target.path, .length = UINT64_MAX };

    if (fd < 0)
        return local_refuse(result, stream.name, "written", errno);
    target_stream(knarr, file->uri, &stream, file->read_options, file->frontend, result);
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

/* ---- files ------------------------------------------------------------------------------- */

/* The read of a link is fresh, because an older version may have been a file. */
static struct knarr_read_options
options_for(const struct target_file *file)
{
    const char *backup = file->read_options->backup;

    return file->is_link
        ? (struct knarr_read_options){ KNARR_FRESH, .verifies = !backup, .backup = backup }
        : target_verified_options(file->read_options);
}

static bool
is_usable(const struct target_file *file, const struct knarr_file *read)
{
    return read->result.outcome == KNARR_DONE && read->result.size <= read->length &&
        !(file->is_link && read->result.stale_ms > 0);
}

/*
 * A file gets no time if the read may be stale.  With the entry's time, an old version from a backup
 * would look current to the next `get -r`.
 */
static void
write_file(struct knarr *knarr, const struct target_file *file, struct knarr_result *result)
{
    const struct knarr_read_options read_options = options_for(file);
    const struct knarr_result *read = file->read ? &file->read->result : result;
    struct local_target self = { .frontend = file->frontend };
    struct swap *swap = &self.swap;

    if (swap_open_copy(swap, file->target, file->tasks) && file->read)
        take(&self, file->read->bytes, (size_t) read->size, read->size);
    else if (!swap->error)
        fetch(&self, knarr, file->uri, 0, UINT64_MAX, &read_options, result);
    if (!swap->error && read->outcome == KNARR_DONE &&
        swap_seal_copy(swap, file->is_link ? S_IFLNK : file->mode & ACCESSPERMS, &file->access,
            read->stale_ms == 0 ? file->mtime_ns : 0))
        swap_publish_copy(swap, !file->is_new);
    swap_close(swap);
    if (swap->error)
        local_refuse(result, file->target.path, file->is_link ? "made a symbolic link" : "written",
            swap->error);
}

/* Return true if the file has changed meanwhile, or if the server now looks for another copy. */
static bool
may_begin_again(const struct knarr_result *result)
{
    return result->outcome == KNARR_RETRY &&
        (strcmp(result->cause, "conflict") == 0 ||
            strcmp(result->cause, cause_name(CAUSE_DAMAGED)) == 0);
}

enum knarr_outcome
target_copy(struct knarr *knarr, const struct target_file *file, struct knarr_result *result)
{
    const struct tree_file target = file->target;
    const bool is_stream = !file->is_link && !file->is_new && is_special(target);

    memset(result, 0, sizeof *result);
    if ((file->tasks && is_stream) || (file->read && !is_usable(file, file->read)))
        return local_refuse(result, target.path, "written", EAGAIN);
    if (is_stream)
        return write_through(knarr, file, nofollow_open(target.top_fd, target.below, O_WRONLY),
            result);
    if (!frontend_allows(file->frontend, knarr, file->uri, target, result))
        return result->outcome;
    for (int i = 1;; i++) {
        write_file(knarr, file, result);
        if (!may_begin_again(result) || i == TRIES)
            return result->outcome;
        knarr_result_clear(result);
    }
}

enum knarr_outcome
target_get(struct knarr *knarr, const struct target_file *file, struct knarr_result *result)
{
    const struct tree_file target = file->target;
    struct target_file masked = *file;
    const mode_t mask = umask(0);
    const int stream = find_redirected_stream(target);

    umask(mask);
    memset(result, 0, sizeof *result);
    if (stream >= 0)
        return write_through(knarr, file, dup(stream), result);
    if (is_link_to_special(target))
        return write_through(knarr, file, openat(target.top_fd, target.below, O_WRONLY | O_CLOEXEC),
            result);
    masked.mode = (file->mode ? file->mode : 0644) & ~mask;
    return target_copy(knarr, &masked, result);
}
