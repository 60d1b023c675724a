/*
 * local_temporary - a temporary file makes the target appear complete or not at all.
 *
 *     create ──▶ written by the owner ──▶ publish   renamed over anything at the target
 *                                 └─────▶ drop      removed
 *
 * A file for a free path needs no temporary name: the file is created unnamed (O_TMPFILE),
 * and linked to the target. So the directory changes once instead of three times.
 *
 * The name contains the change's seq. An existing file with this name is the leftover of a crashed
 * attempt, and is removed. A scan removes the leftovers of changes that are not repeated.
 *
 * The directory may be moved while the file is written, and the temporary moves along. So if the
 * cached parent is no longer certain, the parent is looked up again. The file is then renamed from
 * the current directory to the correct directory.
 */

#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/sums/sums.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

static enum outcome
report_interference(struct backend *self, const char *path, struct report *report)
{
    const enum outcome outcome = local_explain(self, path, report);

    if (outcome != DONE)
        return outcome;
    return report_set(report, RETRY, CAUSE_BUSY,
        "%s: the temporary file of %s in %.150s or its directory was removed by somebody else",
        self->name, path_excerpt(path).text, self->place);
}

static void
name_temporary(char name[static 32], uint64_t seq)
{
    snprintf(name, 32, BACKEND_TEMPORARY "%" PRIx64, seq);
}

void
temporary_forget(int dir, uint64_t seq)
{
    char name[32];

    name_temporary(name, seq);
    disk->unlinkat(dir, name, 0);
}

/* Create the temporary in the directory of `path`. `make` returns 0, or -1 with errno. */
static enum outcome
create(struct backend *self, struct temporary *temporary, const char *path, uint64_t seq,
    int (*make)(struct temporary *, void *context), void *context, struct report *report)
{
    name_temporary(temporary->name, seq);
    for (int tries = 1; tries <= TRIES_MAX; tries++) {
        enum outcome outcome = parent_open(self, path, true, &temporary->parent, report);

        if (outcome != DONE || make(temporary, context) == 0)
            return outcome;
        if (errno == EEXIST)
            outcome = local_remove_at(self, temporary->parent->fd, temporary->name, path, report);
        else if (errno == ENOENT)
            parents_forget(self);
        else if (errno == ENOSPC)
            outcome =
                local_create_failed(self, errno, temporary->parent->fd, "create", path, report);
        else
            outcome = local_failed(self, errno, "create", path, report);
        parent_release(&temporary->parent);
        if (outcome != DONE)
            return outcome;
    }
    return report_interference(self, path, report);
}

struct target {
    const char *name;
    mode_t mode;
};

static int
make_file(struct temporary *temporary, void *context)
{
    const struct target *target = context;
    const int dir = temporary->parent->fd;
    struct stat old;

    temporary->fd = -1;
    if (temporary->is_unnamed && disk->statat(dir, target->name, &old) != 0 && errno == ENOENT)
        temporary->fd = disk->openat(dir, ".", O_RDWR | O_TMPFILE | O_CLOEXEC, target->mode);
    temporary->is_unnamed = temporary->fd >= 0;
    if (!temporary->is_unnamed)
        temporary->fd = disk->openat(dir, temporary->name,
            O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, target->mode);
    return temporary->fd < 0 ? -1 : 0;
}

/*
 * Give the new file exactly this mode. The umask or a default ACL may have removed bits. The effect
 * on a mode is checked once and cached with the open directory. Old kernels may ignore the umask
 * for an unnamed file.
 */
static int
correct_mode(const struct backend *self, struct temporary *temporary, mode_t mode)
{
    const mode_t asked = temporary->is_unnamed ? mode | S_IFREG : mode;
    struct parent *parent = temporary->parent;
    struct stat found;

    if (self->limits.has_no_modes)
        return 0;
    if (parent->mode_asked != asked) {
        if (disk->stat(temporary->fd, &found) != 0)
            return -1;
        parent->mode_asked = asked;
        parent->mode_got = found.st_mode & MODE_MASK;
    }
    return parent->mode_got == mode ? 0 : disk->chmod(temporary->fd, mode);
}

enum outcome
temporary_create(struct backend *self, struct temporary *temporary, const char *path, uint64_t seq,
    uint32_t asked, struct report *report)
{
    struct target target = { name_of(path), asked & MODE_MASK };
    enum outcome outcome = create(self, temporary, path, seq, make_file, &target, report);

    if (outcome != DONE || correct_mode(self, temporary, target.mode) == 0)
        return outcome;
    outcome = local_failed(self, errno, "set the mode of", path, report);
    temporary_drop(temporary);
    return outcome;
}

struct source {
    struct parent *parent;
    const char *name;
    bool takes_no_link;
};

static int
make_link(struct temporary *temporary, void *context)
{
    struct source *source = context;

    temporary->fd = -1;
    if (disk->linkat(source->parent->fd, source->name, temporary->parent->fd, temporary->name) == 0)
        return 0;
    source->takes_no_link = errno == EPERM || errno == EMLINK || errno == EXDEV ||
        errno == EOPNOTSUPP || errno == ENOSYS;
    return -1;
}

enum outcome
temporary_link(struct backend *self, struct temporary *temporary, const char *path, uint64_t seq,
    struct parent *from, const char *name, struct report *report)
{
    struct source source = { from, name, false };
    const enum outcome outcome = create(self, temporary, path, seq, make_link, &source, report);

    if (!source.takes_no_link)
        return outcome;
    report->cause = CAUSE_UNSUPPORTED;
    return REFUSED;
}

void
temporary_drop(struct temporary *temporary)
{
    if (temporary->fd >= 0)
        disk->close(temporary->fd);
    temporary->fd = -1;
    if (!temporary->is_unnamed && !temporary->is_partial &&
        disk->unlinkat(temporary->parent->fd, temporary->name, 0) != 0 && errno == EACCES) {
        parent_lend(temporary->parent); /* the mode has changed meanwhile */
        disk->unlinkat(temporary->parent->fd, temporary->name, 0);
    }
    parent_release(&temporary->parent);
}

/* Rename the temporary over the name in `target`. A directory there goes to the trash first. */
static enum outcome
rename_over(struct backend *self, const struct temporary *temporary, const struct parent *target,
    const char *path, struct report *report)
{
    const char *name = name_of(path);
    struct trash trash = { .name = "" };
    enum outcome outcome = DONE;

    blocks_release(self->root, target->fd, name);
    for (int tries = 1; outcome == DONE; tries++) {
        if (disk_rename(temporary->parent->fd, temporary->name, target->fd, name) == 0) {
            trash_discard(self, &trash);
            return DONE;
        }
        if (errno != EISDIR || tries == TRIES_MAX)
            outcome = local_create_failed(self, errno, target->fd, "finish writing", path, report);
        else
            outcome = trash_move(self, &trash, target->fd, name, path, report);
    }
    trash_put_back(self, &trash, target->fd, name);
    return outcome;
}

static enum outcome
place(struct backend *self, struct temporary *temporary, const char *path, struct report *report)
{
    enum outcome outcome;

    if (!temporary->is_elsewhere && parent_is_current(self, temporary->parent)) {
        outcome = rename_over(self, temporary, temporary->parent, path, report);
        if (outcome != REFUSED || report->cause != CAUSE_NOT_FOUND)
            return outcome;
        parents_forget(self);
    }
    for (int tries = 1; tries <= TRIES_MAX; tries++) {
        struct parent *target;

        outcome = parent_open(self, path, true, &target, report);
        if (outcome != DONE)
            return outcome;
        outcome = rename_over(self, temporary, target, path, report);
        parent_release(&target);
        if (outcome != REFUSED || report->cause != CAUSE_NOT_FOUND)
            return outcome;
        parents_forget(self);
    }
    return report_interference(self, path, report);
}

bool
temporary_needs_sync(const struct backend *self, int dir, const char *name)
{
    struct stat old;

    return self->never_tears && (disk->statat(dir, name, &old) == 0 || errno != ENOENT);
}

enum outcome
temporary_publish(struct backend *self, struct temporary *temporary, const char *path,
    struct report *report)
{
    const int fd = temporary->fd;
    enum outcome outcome;

    temporary->fd = -1;
    /* Some file systems report a full disk only at close. */
    if (fd >= 0 && disk->close(fd) != 0) {
        outcome = local_failed(self, errno, "write", path, report);
        temporary_drop(temporary);
        return outcome;
    }
    fuse_release(self, path);
    outcome = place(self, temporary, path, report);
    notes_drop_removed(self);
    if (outcome != DONE)
        temporary_drop(temporary);
    else
        parent_release(&temporary->parent);
    return outcome;
}

static int
copy_all(int from, int to)
{
    enum { COPY_BYTES = 16 << 20 };
    off_t read_to = 0, written_to = 0;

    for (;;) {
        const ssize_t copied = disk->copy(from, &read_to, to, &written_to, COPY_BYTES);

        if (copied == 0)
            return 0;
        if (copied < 0 && errno != EINTR)
            return -1;
    }
}

static int
copy_attributes(const struct backend *self, int from, int to)
{
    struct attributes attributes;

    if (attributes_read(from, &attributes) != 0)
        return -1;
    if (attributes.length == 0)
        return 0;
    return attributes_write(self, to, attributes_view(&attributes)) == 0 ? disk->sync(to) : -1;
}

/* Copy the checksums, so that a damaged file stays damaged in the copy. */
static int
copy_sums(int from, const struct stat *source, int to)
{
    struct sums sums;

    return sums_load(&sums, from, source) ? sums_store(&sums, to) : 0;
}

enum outcome
temporary_copy(struct backend *self, int from, const char *path, uint64_t seq, uint32_t mode,
    struct report *report)
{
    struct temporary temporary = { .is_unnamed = false };
    struct stat source;
    enum outcome outcome = slots_is_stub(from)
        ? local_failed(self, EIO, "link a part to", path, report)
        : temporary_create(self, &temporary, path, seq, mode, report);

    if (outcome != DONE)
        return outcome;
    if (disk->stat(from, &source) == 0 && copy_all(from, temporary.fd) == 0) {
        /*
         * Sync now, and not only the data: after a power cut, the repeated change sets only the
         * mode, but not the content, the time or the attributes.
         */
        if (local_set_time(temporary.fd, source.st_mtim) == 0 &&
            copy_attributes(self, from, temporary.fd) == 0 &&
            copy_sums(from, &source, temporary.fd) == 0 && disk->sync(temporary.fd) == 0)
            return temporary_publish(self, &temporary, path, report);
    }
    outcome = local_failed(self, errno, "copy to", path, report);
    temporary_drop(&temporary);
    return outcome;
}

/* Link an unnamed file; returns 0 or errno. A link may succeed despite an error (disk_rename). */
static int
link_unnamed(int fd, int dir, const char *name)
{
    const int error = disk->linkat(fd, "", dir, name) == 0 ? 0 : errno;
    struct stat found;

    return error != 0 && disk->stat(fd, &found) == 0 && found.st_nlink > 0 ? 0 : error;
}

/*
 * Link the unnamed file to its path. If the link fails, a copy takes the usual way, which removes
 * obstacles and explains failures.
 */
enum outcome
temporary_publish_unnamed(struct backend *self, struct temporary *temporary,
    const struct change *change, struct report *report)
{
    struct parent *target = NULL;
    enum outcome outcome = parent_open(self, change->path, true, &target, report);
    const int error =
        outcome == DONE ? link_unnamed(temporary->fd, target->fd, name_of(change->path)) : 0;

    parent_release(&target);
    if (error != 0)
        outcome =
            temporary_copy(self, temporary->fd, change->path, change->seq, change->mode, report);
    if (error != 0 && error != EEXIST && outcome == DONE)
        self->has_unnamed = false; /* for example, a sandbox forbids links */
    temporary_drop(temporary);
    return outcome;
}
