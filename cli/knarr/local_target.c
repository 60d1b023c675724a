#include "cli/knarr/local_target.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/outcome.h"
#include "cli/knarr/commands/past.h"
#include "cli/knarr/local.h"
#include "conf/places.h"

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
    int error;     /* errno of the failed call, or 0 */
    off_t written; /* of a temporary file */
    struct progress progress, *whole;
};

static char last_printed = '\n';

enum knarr_outcome
local_failed(struct knarr_result *result, const char *file, const char *act, int error)
{
    struct report report;

    result->outcome = report_errno_at(&report, error, file, "%s cannot be %s", file, act) == RETRY
        ? KNARR_RETRY
        : KNARR_REFUSED;
    snprintf(result->cause, sizeof result->cause, "%s", cause_name(report.cause));
    snprintf(result->code, sizeof result->code, "%s", cause_code(report.cause));
    snprintf(result->reason, sizeof result->reason, "%s", report.text);
    return result->outcome;
}

struct knarr_read_options
target_verified_options(const struct knarr_read_options *given)
{
    struct knarr_read_options read_options =
        given ? *given : (struct knarr_read_options){ .min_seq = 0 };

    read_options.verifies = true;
    return read_options;
}

static void
get_verified(struct knarr *knarr, const char *uri,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    const struct knarr_read_options verified = target_verified_options(read_options);

    past_get(knarr, uri, 0, UINT64_MAX, take, context, &verified, result);
}

static bool
take_sparse(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct local_target *self = context;

    if (disk_append_sparse(self->fd, bytes, length, self->written) != 0) {
        self->error = errno;
        return false;
    }
    self->written += (off_t) length;
    self->progress.total = size;
    progress_add(&self->progress, length);
    return true;
}

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct local_target *self = context;
    const char *at = bytes;
    size_t left = length;

    self->progress.total = size;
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
    last_printed = at[-1];
    progress_add(&self->progress, length);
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
        progress_begin(&self->progress, local_name(uri), UINT64_MAX);
        self->progress.whole = self->whole;
        self->written = 0;
        get_verified(knarr, uri, take_sparse, self, read_options, result);
        progress_end(&self->progress);
        if (!is_conflict(result) || i == TRIES)
            return result->outcome;
        if (ftruncate(self->fd, 0) != 0) {
            self->error = errno;
            return result->outcome;
        }
        knarr_result_clear(result);
    }
}

/*
 * Set the mode, and the time unless the read may be stale.  With the entry's time, an old version
 * from a backup would look current to the next `get -r`.  A file system that refuses the time costs
 * only a second download.
 */
static bool
set_attributes(int fd, uint32_t mode, uint64_t mtime_ns, const struct knarr_result *read)
{
    struct timespec times[2];

    if (read->stale_ms == 0)
        futimens(fd, local_times(mtime_ns, times));
    return fchmod(fd, mode & 0777) == 0;
}

static bool
publish(struct local_target *self, const char *from, const char *to,
    const struct knarr_entry *entry, const struct knarr_result *read)
{
    local_keep_owner(self->fd, "", to);
    if (set_attributes(self->fd, entry->mode, entry->mtime_ns, read) && fsync(self->fd) == 0 &&
        rename(from, to) == 0)
        return true;
    self->error = errno;
    return false;
}

/* Return "DIRECTORY/.NAME.XXXXXX", on the heap. */
static char *
temporary_beside(const char *target)
{
    const char *slash = strrchr(target, '/');
    const char *name = slash ? slash + 1 : target;

    return memory_print("%.*s.%.200s.XXXXXX", (int) (name - target), target, name);
}

static enum knarr_outcome
replace_file(struct knarr *knarr, const struct knarr_entry *entry, const char *to,
    const struct knarr_read_options *read_options, struct progress *whole,
    struct knarr_result *result)
{
    char *path = temporary_beside(to);
    struct local_target self = { .fd = mkstemp(path), .whole = whole };

    if (self.fd < 0) {
        self.error = errno;
    } else {
        interrupt_remove(path);
        if (fill(&self, knarr, entry->uri, read_options, result) != KNARR_DONE ||
            !publish(&self, path, to, entry, result))
            unlink(path);
        interrupt_remove(NULL);
        close(self.fd);
    }
    free(path);
    return self.error ? local_failed(result, to, "written", self.error) : result->outcome;
}

/*
 * Download into a device or a pipe.  The reader already has the first bytes, so a second attempt is
 * impossible.
 */
static enum knarr_outcome
write_through(struct knarr *knarr, const struct knarr_entry *entry, const char *to,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    struct local_target self = { .fd = open(to, O_WRONLY | O_CLOEXEC) };

    if (self.fd < 0) {
        self.error = errno;
    } else {
        progress_begin(&self.progress, local_name(entry->uri), UINT64_MAX);
        get_verified(knarr, entry->uri, take, &self, read_options, result);
        progress_end(&self.progress);
        close(self.fd);
    }
    return self.error ? local_failed(result, to, "written", self.error) : result->outcome;
}

static bool
is_special(const char *target)
{
    struct stat there;

    return stat(target, &there) == 0 && !S_ISREG(there.st_mode) && !S_ISDIR(there.st_mode);
}

enum knarr_outcome
target_copy(struct knarr *knarr, const struct knarr_entry *entry, const char *target,
    const struct knarr_read_options *read_options, struct progress *whole,
    struct knarr_result *result)
{
    memset(result, 0, sizeof *result);
    if (strcmp(target, "-") == 0)
        return target_print(knarr, entry->uri, 0, UINT64_MAX, read_options, result);
    if (is_special(target) && !local_is_link(target))
        return write_through(knarr, entry, target, read_options, result);
    return replace_file(knarr, entry, target, read_options, whole, result);
}

enum knarr_outcome
target_get(struct knarr *knarr, const struct knarr_entry *entry, const char *target,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    struct knarr_entry masked = *entry;
    const mode_t mask = umask(0);

    umask(mask);
    memset(result, 0, sizeof *result);
    if (local_is_link(target) && is_special(target)) /* such as /dev/stdout */
        return write_through(knarr, entry, target, read_options, result);
    masked.mode = (entry->mode ? entry->mode : 0644) & ~mask;
    return target_copy(knarr, &masked, target, read_options, NULL, result);
}

/* ---- batches ----------------------------------------------------------------------------- */

/* A temporary file that waits for the sync. */
struct temporary {
    char *path;
    int fd;           /* -1: no temporary file */
    bool is_complete; /* all bytes are written */
    dev_t device;
};

static struct temporary
temporary_write(const struct knarr_file *file, const char *target)
{
    struct temporary self = { .path = temporary_beside(target), .fd = -1 };
    const size_t size = (size_t) file->result.size;
    struct stat about;

    if (file->result.outcome == KNARR_DONE && file->result.size <= file->length &&
        !is_special(target))
        self.fd = mkstemp(self.path);
    if (self.fd >= 0)
        local_keep_owner(self.fd, "", target);
    self.is_complete = self.fd >= 0 && write(self.fd, file->bytes, size) == (ssize_t) size &&
        set_attributes(self.fd, file->mode, file->mtime_ns, &file->result) &&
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

/*
 * Rename the file to the target, or else remove the file.  A network file system may report a
 * failed write only at close().
 */
static bool
temporary_publish(struct temporary *self, const char *target, bool is_allowed)
{
    const bool is_written = self->fd >= 0 && close(self->fd) == 0 && self->is_complete;
    const bool is_published = is_written && is_allowed && rename(self->path, target) == 0;

    if (self->fd >= 0 && !is_published)
        unlink(self->path);
    free(self->path);
    return is_published;
}

void
target_store_batch(const struct knarr_file *files, char *const targets[], const bool is_new[],
    size_t count, bool is_stored[])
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
        const bool is_alias = is_new[i] && places_exists(targets[i]); /* see local_is_alias() */

        is_stored[i] = temporary_publish(&temporaries[i], targets[i], is_synced && !is_alias);
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
}

/* ---- standard output --------------------------------------------------------------------- */

enum knarr_outcome
target_print(struct knarr *knarr, const char *uri, uint64_t offset, uint64_t length,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    struct local_target self = { .fd = STDOUT_FILENO };

    fflush(stdout);
    /* On a terminal, the progress line would overwrite the content. */
    progress_begin(&self.progress, isatty(STDOUT_FILENO) ? NULL : local_name(uri), UINT64_MAX);
    if (offset == 0 && length == UINT64_MAX)
        get_verified(knarr, uri, take, &self, read_options, result);
    else
        past_get(knarr, uri, offset, length, take, &self, read_options, result);
    progress_end(&self.progress);
    return self.error ? local_failed(result, "standard output", "written", self.error)
                      : result->outcome;
}

void
target_print_end(void)
{
    if (isatty(STDOUT_FILENO) && last_printed != '\n')
        putchar('\n');
}
