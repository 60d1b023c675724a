/*
 * local_sync - makes changes durable.
 *
 * A syncfs also writes the unwritten data of other programs, and waits for that data. So the handle
 * notes each changed file and directory, and a flush syncs only these. Each sync costs the disk a
 * request. So a flush is one syncfs if the changes come faster than a trickle, or if a note fails.
 * A durable change syncs its file and the directories above at once. The changes that end during
 * that sync form a group, and share the next one; if they are many, they share a flush. For a job,
 * a helper thread makes these calls.
 *
 * A note is an open descriptor. The descriptor follows a rename. It also keeps the inode in memory:
 * the kernel forgets a failed write when it evicts the inode, and a later fsync would succeed.
 *
 * After a failed sync, the kernel may have dropped the unwritten data, and will not report the
 * error again. So after a failed flush, every change since the last good flush must be applied
 * again, through a new handle. The old handle keeps failing with the same report and does not trust
 * a second sync: the handle cannot know whether the caller has repeated every change.
 *
 * The first flush of a handle is a syncfs. A killed process may have left unflushed changes, and
 * the next process finds these changes done and counts them as applied.
 *
 * On FUSE and SMB, a syncfs is not enough, and a note is a path: see local_fuse.c.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/system/parallel.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    NOTES_FREE = 16, /* in each flush */
    NOTES_MAX = 256,
    NOTE_MS = 40,    /* a trickle adds a further note at most this often, on average */
    DEPTH_MAX = 8,   /* a durable file and its directories; a deeper file costs a flush */
    IN_TURN_MAX = 8, /* syncs that are not worth any threads */
    SYNCS_MAX = 16,  /* of durable files at once; further ones share a flush */
    GATHER_MS = 50,  /* a group waits at most this long for more members */
};

struct open_file {
    struct open_file *next;
    int fd;
    struct stat found;
};

struct syncing {
    struct backend *place;
    struct open_file *files;
    bool is_group; /* of several durable changes */
};

/* A durable change that waits for its sync. */
struct durable_change {
    struct durable_change *prev, *next;
    struct open_file *files; /* NULL once a group has taken them */
    bool is_synced;
};

/* ---- lists of open files -------------------------------------------------------------------- */

/* Return a path of the place as a path below the root. The caller frees the result. */
static char *
relative_path(struct view path)
{
    return view_dup(path.length > 1 ? view_after(path, 1) : view_of("."));
}

/* Open the file or directory, and put it first in the list. */
static bool
add_file(const struct backend *self, struct open_file **files, const char *relative)
{
    const int fd =
        disk->openat(self->root, relative, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    struct open_file *file;

    if (fd < 0)
        return false;
    file = memory_new(sizeof *file);
    file->fd = fd;
    LL_PREPEND(*files, file);
    return disk->stat(fd, &file->found) == 0;
}

static void
close_first(struct open_file **files)
{
    struct open_file *first = *files;

    *files = first->next;
    disk->close(first->fd);
    free(first);
}

static void
close_all(struct open_file **files)
{
    while (*files)
        close_first(files);
}

/* ---- notes ---------------------------------------------------------------------------------- */

void
notes_give_up(struct backend *self)
{
    close_all(&self->notes);
    self->lacks_notes = true;
}

/* Return true if a trickle may have one more note. A pause saves up for a burst. */
static bool
may_add_note(struct backend *self, size_t count)
{
    const uint64_t now_ms = clock_ms();
    const uint64_t paid_ms = MAX(self->notes_paid_ms, now_ms) + NOTE_MS;

    if (count < NOTES_FREE)
        return true;
    if (count >= NOTES_MAX || paid_ms > now_ms + NOTES_MAX * NOTE_MS)
        return false;
    self->notes_paid_ms = paid_ms;
    return true;
}

/* Return true if the path has a note now, or needs none. */
static bool
add_note(struct backend *self, const char *relative)
{
    struct stat found;
    size_t count = 0;

    if (disk->statat(self->root, relative, &found) != 0)
        return errno == ENOENT || errno == ENOTDIR;
    if (!S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode))
        return false;
    for (const struct open_file *note = self->notes; note; note = note->next, count++)
        if (is_same_file(&note->found, &found))
            return true;
    return may_add_note(self, count) && add_file(self, &self->notes, relative) && disk->may_hold &&
        disk->may_hold(self->notes->fd);
}

void
notes_add(struct backend *self, struct view path)
{
    char *relative;

    if (self->fuse) {
        fuse_note(self, path);
        notes_give_up(self);
    }
    if (self->lacks_notes)
        return;
    relative = relative_path(path);
    if (!add_note(self, relative))
        notes_give_up(self);
    free(relative);
}

void
notes_drop_removed(struct backend *self)
{
    struct stat found;

    for (struct open_file **at = &self->notes; *at;)
        if (disk->stat((*at)->fd, &found) == 0 && found.st_nlink == 0)
            close_first(at);
        else
            at = &(*at)->next;
}

/*
 * Return true for a path on FUSE that we cannot even look at, such as an impossible name. Its note
 * would fail the flush of all other files.
 */
static bool
is_unreachable(const struct backend *self, const char *path)
{
    return self->fuse && path[1] && disk->statat(self->root, path + 1, &(struct stat){ 0 }) != 0;
}

void
notes_add_change(struct backend *self, const struct change *change, enum outcome outcome)
{
    const char *const paths[] = { change->path, change->to, change->partial };

    if (self->has_attribute_files || self->fuse)
        notes_give_up(self);
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (paths[i] && (outcome == DONE || !is_unreachable(self, paths[i]))) {
            notes_add(self, path_parent(view_of(paths[i])));
            notes_add(self, view_of(paths[i]));
        }
}

/* ---- syncs ---------------------------------------------------------------------------------- */

int
local_note_sync(struct backend *self, int result)
{
    if (result != 0)
        self->sync_error = errno;
    return result;
}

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

/* Sync one of the files; if there are none, the file system. */
static void
sync_one(void *context, size_t index)
{
    const struct syncing *syncing = context;
    struct backend *self = syncing->place;
    const struct open_file *file = syncing->files;

    for (; index > 0; index--)
        file = file->next;
    if (self->sync_error == 0 && (file ? disk->sync(file->fd) : disk->syncfs(self->root)) != 0)
        self->sync_error = errno;
}

static void
write_all_out(const struct syncing *syncing, enum writeout how)
{
    for (const struct open_file *file = syncing->files; file; file = file->next)
        if (S_ISREG(file->found.st_mode) && disk->writeout(file->fd, 0, 0, how) != 0)
            syncing->place->sync_error = errno;
}

/*
 * Sync the files; without a list, the file system. Not fdatasync: time, checksums and link count
 * must be durable, too. All writes begin first, so that one commit of the file system covers them.
 * Each sync still flushes the disk's cache, unless they wait at the same time. The files of a group
 * are large, so we let their writes end, too: each would otherwise need a commit of its own.
 */
static void
sync_all(void *arg)
{
    struct syncing *syncing = arg;
    const struct open_file *file;
    size_t count;

    LL_COUNT(syncing->files, file, count);
    write_all_out(syncing, WRITEOUT_START);
    if (syncing->is_group)
        write_all_out(syncing, WRITEOUT_WAIT);
    if (count > IN_TURN_MAX || syncing->is_group)
        parallel_for_each(count, sync_one, syncing);
    else
        for (size_t i = 0; i < MAX(count, 1); i++)
            sync_one(syncing, i);
}

static enum outcome
run_sync(struct backend *self, struct fiber *fiber, struct open_file *take_files, bool is_group,
    struct report *report)
{
    struct syncing syncing = { self, take_files, is_group };
    bool has_run = true;

    if (fiber && self->pool)
        has_run = pool_call(self->pool, fiber, sync_all, NULL, &syncing);
    else
        sync_all(&syncing);
    close_all(&syncing.files);
    return has_run ? check_syncs(self, report) : report_cancelled(report);
}

/*
 * Sync the changes, if any. Flushes take turns: the place is not clean until the running flush has
 * succeeded. But one that has begun after our call covers our changes, so all who wait share it.
 */
enum outcome
local_flush(struct backend *self, struct fiber *fiber, struct report *report)
{
    const uint64_t earlier_flushes = self->flushes_begun;
    struct waiter waiter = { .pool = self->pool, .fiber = fiber };
    enum outcome outcome =
        pool_lock(&self->flushes, &waiter) ? check_syncs(self, report) : report_cancelled(report);

    if (outcome == DONE && self->last_good_flush <= earlier_flushes &&
        (self->notes || self->lacks_notes)) {
        struct open_file *const notes = self->notes;

        self->flushes_begun++;
        if (self->lent)
            parents_forget(self); /* restore the modes before the sync */
        self->notes = NULL;       /* a change during the sync needs the next flush */
        self->lacks_notes = false;
        if (fuse_flush(self, fiber))
            outcome = run_sync(self, fiber, notes, /* is_group: */ false, report);
        else
            outcome = report_cancelled(report);
        if (outcome == DONE)
            self->last_good_flush = self->flushes_begun;
        else
            notes_give_up(self);
    }
    pool_unlock(&self->flushes, &waiter);
    return outcome;
}

static bool
add_path(const struct backend *self, struct open_file **files, struct view path)
{
    char *relative = relative_path(path);
    const bool is_added = add_file(self, files, relative);

    free(relative);
    return is_added;
}

/* Move the files to the list, except for those that it has: most changes share their directories. */
static void
merge_files(struct open_file **list, struct open_file **take_files)
{
    while (*take_files) {
        struct open_file *file = *take_files, *same = *list;

        while (same && !is_same_file(&same->found, &file->found))
            same = same->next;
        if (same) {
            close_first(take_files);
        } else {
            *take_files = file->next;
            LL_PREPEND(*list, file);
        }
    }
}

/*
 * Wait until half of the PUTs under way have ended. The other half then keeps the processors busy
 * while the disk works. A change without such company never waits. False: the job is cancelled.
 */
static bool
gather_group(struct backend *self, struct waiter *waiter)
{
    const uint64_t until_ms = clock_ms() + GATHER_MS;

    while (local_count_ending_soon(self) > self->syncing_files && clock_ms() < until_ms)
        if (!pool_wait(waiter, until_ms))
            return false;
    return true;
}

/* Sync the files of all changes that wait now. One that comes later has kept its files. */
static enum outcome
sync_group(struct backend *self, struct fiber *fiber, struct report *report)
{
    struct open_file *files = nullptr;
    size_t count = 0;

    for (struct durable_change *each = self->durable_changes; each; each = each->next) {
        count += each->files != nullptr;
        merge_files(&files, &each->files);
    }
    const enum outcome outcome = run_sync(self, fiber, files, count > 1, report);

    for (struct durable_change *each = self->durable_changes; each; each = each->next)
        each->is_synced |= outcome == DONE && !each->files;
    return outcome;
}

/*
 * Sync the files, together with those of the other jobs that wait for the running sync. A change is
 * done only after a sync that has begun later, and has had its own file and directories. If the job
 * that took its files was cancelled instead, a flush covers them.
 *
 * Test: durable_puts_that_end_together_share_their_syncs, in local_sync_test.c.
 */
static enum outcome
sync_in_turn(struct backend *self, struct fiber *fiber, struct open_file *take_files,
    struct report *report)
{
    struct durable_change change = { .files = take_files };
    struct waiter waiter = { .pool = self->pool, .fiber = fiber };
    enum outcome outcome;

    if (!fiber || !self->pool)
        return run_sync(self, fiber, take_files, /* is_group: */ false, report);
    DL_APPEND(self->durable_changes, &change);
    if (self->groups)
        pool_wake(self->groups); /* it may be gathering */
    outcome = pool_lock(&self->groups, &waiter) ? DONE : report_cancelled(report);
    if (outcome == DONE && change.files)
        outcome = gather_group(self, &waiter) ? sync_group(self, fiber, report)
                                              : report_cancelled(report);
    DL_DELETE(self->durable_changes, &change);
    close_all(&change.files);
    pool_unlock(&self->groups, &waiter);
    if (outcome != DONE || change.is_synced)
        return outcome;
    notes_give_up(self);
    return local_flush(self, fiber, report);
}

/*
 * Sync the file and its directories. A flush serves the rare cases, such as a mode that forbids
 * opening the file.
 */
enum outcome
local_sync_file(struct backend *self, struct fiber *fiber, const char *path, struct report *report)
{
    const uint64_t root_changes = self->root_changes;
    const bool is_crowded = self->syncing_files >= SYNCS_MAX && disk_is_native(self->root);
    bool has_all = !self->has_attribute_files && !self->syncs_only_writers && !is_crowded;
    struct open_file *files = NULL;
    enum outcome outcome;
    size_t depth = 0;

    for (struct view at = view_of(path); has_all && at.length > 1; at = path_parent(at))
        has_all = depth++ < DEPTH_MAX && add_path(self, &files, at);
    if (has_all && (depth == 1 || self->root_synced != root_changes))
        has_all = add_path(self, &files, view_of("/"));
    if (is_crowded)
        notes_give_up(self);
    if (!has_all) {
        close_all(&files);
        notes_add_change(self, &(struct change){ .path = path }, DONE); /* for a slot file */
    }
    self->syncing_files++;
    outcome = has_all ? sync_in_turn(self, fiber, files, report) : local_flush(self, fiber, report);
    self->syncing_files--;
    if (outcome == DONE && has_all)
        self->root_synced = root_changes;
    return outcome;
}
