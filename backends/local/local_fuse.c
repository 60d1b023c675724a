/*
 * local_fuse - what a flush must do on FUSE, SMB and 9p, where syncfs does not reach the disk.
 *
 * Linux passes an fsync on to the program behind the mount, but as a rule no syncfs. So a flush
 * syncs each changed file and directory, many at a time. It finds them by their paths, because FUSE
 * keeps a removed file under another name for as long as it is open. Such a note is synced ahead
 * of the flush if its path is about to lead nowhere, or if there are too many.
 *
 * mergerfs, bindfs and ntfs-3g also ignore the fsync of a directory, which leaves a removal or a
 * rename without any sync. So a flush ends by syncing a new, empty file. That makes ext4 or XFS
 * behind the mount commit its log, with all earlier changes of names. In a pool, it reaches only
 * the disk that gets the file.
 *
 * Linux's SMB client also ignores the fsync of a directory, and that of a file which is open only
 * for reading. So there a flush opens each file for writing. Test: smb_story.py.
 *
 * A killed process may have left unsynced files, which the next one finds done. We cannot sync a
 * whole store at each start, and sync() would hang on any dead share of the machine. So a lookup
 * notes a file from before the handle if it is so young that the kernel may not have written it.
 */
#include "backends/local/local_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/parallel.h"
#include "base/system/thread.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <uthash.h>

enum {
    NOTES_MAX = 1024,
    UNWRITTEN_SECONDS = 300, /* ten times as long as Linux keeps unwritten data by default */
};

struct note {
    UT_hash_handle hh;
    struct mutex mutex; /* held during the sync */
    bool is_synced;
    char path[];
};

struct fuse {
    struct note *waiting;  /* for the next flush */
    struct note *flushing; /* this table does not change until its flush has ended */
    uint64_t opened_ns;    /* wall time */
};

struct chosen_notes {
    struct backend *place;
    struct note **at;
};

/* ---- syncs, in any thread ------------------------------------------------------------------- */

/*
 * Return true if a path that fails to open with this error needs no sync: it is gone, it is no
 * file, we cannot have written it, or we have synced it before it got a mode that shuts us out.
 */
static bool
needs_no_sync(int error)
{
    return error == ENOENT || error == ENOTDIR || error == ELOOP || error == ENXIO ||
        error == EISDIR || error == EROFS || error == EACCES;
}

/* EINVAL and ENOTSUP mean that the file cannot be synced at all, not that a write has failed. */
static void
sync_and_close(struct backend *self, int fd)
{
    if (disk->sync(fd) != 0 && errno != EINVAL && errno != ENOTSUP)
        self->sync_error = errno;
    disk->close(fd);
}

uint32_t
fuse_needed_mode(const struct backend *self)
{
    return self->syncs_only_writers ? S_IRUSR | S_IWUSR : S_IRUSR;
}

void
fuse_sync_path(struct backend *self, const char *path)
{
    const int access = self->syncs_only_writers ? O_WRONLY : O_RDONLY;
    const int fd = disk->openat(self->root, path[1] ? path + 1 : ".",
        access | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);

    if (fd >= 0)
        sync_and_close(self, fd);
    else if (!needs_no_sync(errno))
        self->sync_error = errno;
}

static bool
is_within(const struct note *note, struct view top)
{
    return view_is(top, note->path) || path_is_under(view_of(note->path), top);
}

static struct note *
first_within(struct note *note, struct view top)
{
    while (note && !is_within(note, top))
        note = note->hh.next;
    return note;
}

static void
sync_note(void *context, size_t index)
{
    const struct chosen_notes *chosen = context;
    struct note *note = chosen->at[index];

    mutex_lock(&note->mutex);
    if (!note->is_synced && chosen->place->sync_error == 0)
        fuse_sync_path(chosen->place, note->path);
    note->is_synced = true;
    mutex_unlock(&note->mutex);
}

/* Sync the notes at and below `top`. If another thread is syncing one of them, wait for that. */
static void
sync_within(struct backend *self, struct note *notes, struct view top)
{
    struct note *at[NOTES_MAX];
    size_t count = 0;

    for (struct note *note = first_within(notes, top); note;
         note = first_within(note->hh.next, top))
        at[count++] = note;
    parallel_for_each(count, sync_note, &(struct chosen_notes){ self, at });
}

/*
 * Sync a new file, for the sake of the directories. A disk that takes no file must still flush,
 * because removals make room. If a crash leaves the file, the next handle sweeps it as trash.
 */
static void
commit_names(struct backend *self)
{
    char name[32];
    int fd;

    snprintf(name, sizeof name, BACKEND_TEMPORARY "%016" PRIx64, self->fuse->opened_ns);
    fd = disk->openat(self->root, name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    sync_and_close(self, fd);
    disk->unlinkat(self->root, name, 0);
}

static void
sync_flushing(void *arg)
{
    struct backend *self = arg;

    sync_within(self, self->fuse->flushing, view_of("/"));
    commit_names(self);
}

/* ---- notes, in the handle's thread ---------------------------------------------------------- */

static void
drop_within(struct note **notes, struct view top)
{
    for (struct note *note = first_within(*notes, top), *next; note; note = next) {
        next = first_within(note->hh.next, top);
        HASH_DEL(*notes, note);
        free(note);
    }
}

/* Sync ahead of the flush. The next flush reports a failure. */
static void
sync_waiting(struct backend *self, struct view top)
{
    sync_within(self, self->fuse->waiting, top);
    drop_within(&self->fuse->waiting, top);
}

void
fuse_note(struct backend *self, struct view path)
{
    struct note *note;

    if (path.length == 0) /* the root, as struct parent names it */
        path = view_of("/");
    HASH_FIND(hh, self->fuse->waiting, path.at, path.length, note);
    if (note)
        return;
    if (HASH_COUNT(self->fuse->waiting) == NOTES_MAX)
        sync_waiting(self, view_of("/"));
    note = memory_new(sizeof *note + path.length + 1);
    mutex_init(&note->mutex);
    memcpy(note->path, path.at, path.length);
    HASH_ADD(hh, self->fuse->waiting, path, path.length, note);
}

void
fuse_note_if_inherited(struct backend *self, const char *path, const struct stat *found)
{
    const uint64_t changed_ns = disk_ns(&found->st_ctim);

    if (self->fuse && S_ISREG(found->st_mode) && changed_ns < self->fuse->opened_ns &&
        changed_ns + UNWRITTEN_SECONDS * UINT64_C(1000000000) > clock_wall_ns())
        notes_add_change(self, &(struct change){ .path = path }, DONE);
}

void
fuse_release(struct backend *self, const char *path)
{
    if (self->fuse)
        sync_within(self, self->fuse->flushing, view_of(path));
}

/* Return true if we may be unable to open the path of the change, or those below, afterwards. */
static bool
shuts_us_out(const struct backend *self, const struct change *change)
{
    const uint32_t needed = fuse_needed_mode(self) | S_IXUSR;

    return (change->kind == CHMOD || change->kind == MKDIR) && (change->mode & needed) != needed;
}

/* Return true if the change renames a directory with notes. A renamed file gets a new note. */
static bool
moves_notes(const struct fuse *fuse, const struct change *change)
{
    if (change->kind != RENAME)
        return false;
    for (const struct note *note = fuse->waiting; note; note = note->hh.next)
        if (path_is_under(view_of(note->path), view_of(change->path)))
            return true;
    return false;
}

void
fuse_prepare(struct backend *self, const struct change *change)
{
    const bool is_removal = change->kind == REMOVE || change->kind == REMOVE_TREE;

    if (!self->fuse)
        return;
    if (is_removal || change->kind == RENAME || shuts_us_out(self, change))
        fuse_release(self, change->path);
    if (change->to)
        fuse_release(self, change->to);
    if (moves_notes(self->fuse, change) || shuts_us_out(self, change))
        sync_waiting(self, view_of(change->path));
}

bool
fuse_flush(struct backend *self, struct fiber *fiber)
{
    struct fuse *fuse = self->fuse;
    bool has_run = true;

    if (!fuse)
        return true;
    fuse->flushing = fuse->waiting;
    fuse->waiting = NULL;
    if (fiber && self->pool)
        has_run = pool_call(self->pool, fiber, sync_flushing, NULL, self);
    else
        sync_flushing(self);
    for (const struct note *note = fuse->flushing; note && !has_run; note = note->hh.next)
        fuse_note(self, view_of(note->path));
    drop_within(&fuse->flushing, view_of("/"));
    return has_run;
}

struct fuse *
fuse_new(uint64_t opened_ns)
{
    struct fuse *self = memory_new(sizeof *self);

    self->opened_ns = opened_ns;
    return self;
}

void
fuse_free(struct fuse **fuse)
{
    if (*fuse)
        drop_within(&(*fuse)->waiting, view_of("/"));
    free(*fuse);
    *fuse = NULL;
}
