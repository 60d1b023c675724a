/*
 * local_sync - makes changes durable.
 *
 * flush is one syncfs, which also waits for the unwritten data of other programs. A durable change
 * syncs only its file and the directories above. For a job, a helper thread makes these calls.
 *
 * After a failed syncfs, the kernel may have dropped the unwritten data, and will not report the
 * error again. So after a failed flush, every change since the last good flush must be applied
 * again, through a new handle. The old handle keeps failing with the same report and does not trust
 * a second syncfs: the handle cannot know whether the caller has repeated every change.
 *
 * A new handle starts dirty. A killed process may have left unflushed changes, and the next process
 * finds these changes done and counts them as applied.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

enum { SYNCED_MAX = 8 }; /* a file and its directories; a deeper file costs a flush */

struct syncing {
    struct backend *place;
    int fds[SYNCED_MAX];
    size_t count;
};

/* Fail if any sync of this handle has failed. Only one of two concurrent syncs may see an error. */
static enum outcome
check_syncs(struct backend *self, struct report *report)
{
    if (self->is_lost) {
        *report = self->loss;
        return RETRY;
    }
    if (self->sync_error == 0)
        return DONE;
    report_set(report, RETRY, CAUSE_IO,
        "%s: what changed since the last flush may not be on the disk of %.150s: %s", self->name,
        self->place, strerror(self->sync_error));
    return local_mark_lost(self, report);
}

static enum outcome
run_sync(struct backend *self, struct fiber *fiber, void (*run)(void *), void *arg,
    struct report *report)
{
    if (!fiber || !self->pool)
        run(arg);
    else if (!pool_call(self->pool, fiber, run, NULL, arg))
        return report_cancelled(report);
    return check_syncs(self, report);
}

/* ---- the whole place ------------------------------------------------------------------------ */

static void
sync_place(void *arg)
{
    struct backend *self = arg;

    if (disk->syncfs(self->root) != 0)
        self->sync_error = errno;
}

/*
 * Sync the file system if the place has changed. Flushes take turns: the place is not clean until
 * the running flush has succeeded.
 */
enum outcome
local_flush(struct backend *self, struct fiber *fiber, struct report *report)
{
    struct waiter waiter = { .pool = self->pool, .fiber = fiber };
    enum outcome outcome =
        pool_lock(&self->flushes, &waiter) ? check_syncs(self, report) : report_cancelled(report);

    if (outcome == DONE && self->is_dirty && !self->skips_syncs) {
        if (self->has_lent)
            parents_forget(self); /* restore the modes before the sync */
        self->is_dirty = false;   /* a change during the sync needs the next flush */
        outcome = run_sync(self, fiber, sync_place, self, report);
        self->is_dirty |= outcome != DONE;
    }
    pool_unlock(&self->flushes, &waiter);
    return outcome;
}

/* ---- one file ------------------------------------------------------------------------------- */

/* Sync the open files. Not fdatasync: time, checksums and link count must be durable, too. */
static void
sync_each(void *arg)
{
    const struct syncing *syncing = arg;

    for (size_t i = 0; i < syncing->count && syncing->place->sync_error == 0; i++)
        if (disk->sync(syncing->fds[i]) != 0)
            syncing->place->sync_error = errno;
}

static bool
add_path(struct syncing *syncing, struct view path)
{
    char *relative;
    int fd;

    if (syncing->count == SYNCED_MAX)
        return false;
    relative = view_dup(path.length > 1 ? view_after(path, 1) : view_of("."));
    fd = disk->openat(syncing->place->root, relative,
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    free(relative);
    if (fd >= 0)
        syncing->fds[syncing->count++] = fd;
    return fd >= 0;
}

/*
 * Sync the file and its directories. A flush serves the rare cases, such as a mode that forbids
 * opening the file.
 */
enum outcome
local_sync_file(struct backend *self, struct fiber *fiber, const char *path, struct report *report)
{
    const uint64_t root_changes = self->root_changes;
    struct syncing syncing = { .place = self };
    bool has_all = !self->skips_syncs && !self->has_attribute_files;
    enum outcome outcome;

    for (struct view at = view_of(path); has_all && at.length > 1; at = path_parent(at))
        has_all = add_path(&syncing, at);
    if (has_all && (syncing.count == 1 || self->root_synced != root_changes))
        has_all = add_path(&syncing, view_of("/"));
    outcome = has_all ? run_sync(self, fiber, sync_each, &syncing, report)
                      : local_flush(self, fiber, report);
    if (outcome == DONE)
        self->root_synced = root_changes;
    while (syncing.count > 0)
        disk->close(syncing.fds[--syncing.count]);
    return outcome;
}
