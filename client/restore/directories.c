/*
 * directories - creates the directories of a watched folder, and checks the existing ones on the way to
 * each entry that we write. A file is often private only because its directory is:
 *
 *     1. Bob's directory is closed to others, and the files in it are not.
 *     2. It is deleted, and Eve makes her own directory with that name.
 *     3. Root restores one of Bob's files, with its mode 0644, into Eve's directory.
 *
 * So a directory that has another owner or wider access than at the restore's time is *exposed*, and so
 * is all below it. `overwrites` corrects it. Otherwise we close what we create there to group and others.
 * Test: a_file_stays_closed_in_a_directory_that_is_not_as_it_was, in restore_owners_story.py.
 */
#include "client/restore/step.h"

#include "base/system/nofollow.h"
#include "client/tree/metadata/apply.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>
#include <uthash.h>

struct known_directory {
    UT_hash_handle hh;
    /*
     * What we have checked, because somebody may swap the directory later. Her new one may even get the
     * number of the inode that she has removed, but not its owner.
     */
    dev_t device;
    ino_t inode; /* 0: it is not checked yet */
    uid_t owner;
    bool is_exposed;
    bool is_reported;    /* as the cause of that */
    bool is_previewed;   /* a dry run has listed its correction */
    bool stays_closed;   /* see must_stay_closed() */
    bool has_new_owners; /* from us */
    uid_t former_owner;  /* these three from before our correction */
    gid_t former_group;
    mode_t former_mode; /* 0: we have not corrected it */
    char path[];
};

static struct known_directory *
know(struct restore_folder *folder, struct view path)
{
    struct known_directory *known;

    HASH_FIND(hh, folder->known_directories, path.at, path.length, known);
    if (known)
        return known;
    known = memory_new(sizeof *known + path.length + 1);
    memcpy(known->path, path.at, path.length);
    HASH_ADD(hh, folder->known_directories, path, path.length, known);
    return known;
}

static void
note_verdict(struct known_directory *known, int fd, bool is_exposed)
{
    struct stat found = { .st_ino = 0 };

    fstat(fd, &found);
    known->device = found.st_dev;
    known->inode = found.st_ino;
    known->owner = found.st_uid;
    known->is_exposed = is_exposed;
}

void
restore_forget_directories(struct restore_folder *folder)
{
    struct known_directory *known = folder->known_directories;

    HASH_CLEAR(hh, folder->known_directories);
    for (struct known_directory *next; known; known = next) {
        next = known->hh.next;
        free(known);
    }
}

/* ---- the last step --------------------------------------------------------------------------- */

/* A mode may forbid us to write, and each new entry changes the time. So both have to wait. */
static void
finish_later(const struct step *self, uint64_t mtime_ns)
{
    directory_finish_later(&self->restore->folder.directories, self->local.below, mtime_ns,
        ~self->metadata.mode & S_IRWXU);
}

static void
report_error(struct restore *self, const char *below, const char *act, int error)
{
    AUTO_FREE char *name =
        memory_print("%s%s%s", self->options->folder->directory, *below ? "/" : "", below);
    struct knarr_result result = { .outcome = KNARR_DONE };

    local_refuse(&result, name, act, error);
    restore_check(self, &result);
}

static void
report_mode(void *restore, const char *below, int error)
{
    report_error(restore, below, "given its mode", error);
}

void
restore_finish_directories(struct restore *self)
{
    const int error =
        directories_finish(&self->folder.directories, self->folder.top_fd, report_mode, self);

    if (error)
        report_error(self, "", "written", error);
}

/* ---- an existing directory ------------------------------------------------------------------- */

/* The row of a top from knarr 1.1 has the mode of the day on which the folder was added. */
static bool
is_outdated_top(const struct step *self)
{
    return !*self->local.below && !self->metadata.is_known;
}

/* Judge the parent as it was before our correction. */
static bool
may_others_rename(const struct step *self)
{
    const struct known_directory *known =
        know(&self->restore->folder, path_parent(view_of(self->path)));
    struct stat parent = { .st_mode = known->former_mode, .st_uid = known->former_owner };
    const int fd = known->former_mode ? -1 : local_open_parent(self->local);

    if (fd >= 0) {
        fstat(fd, &parent);
        close(fd);
    }
    return parent.st_mode == 0 ||
        (parent.st_uid != 0 && parent.st_uid != self->existing.found.st_uid) ||
        (parent.st_mode & (S_IWGRP | S_IWOTH) && !(parent.st_mode & S_ISVTX));
}

static bool
is_new_entry(const struct step *directory, const char *name)
{
    AUTO_FREE char *path = memory_print("%s/%s", directory->path, name);
    [[gnu::cleanup(step_free)]] struct step *entry =
        step_find(directory->restore, &directory->rollback, path);

    return !entry->wanted && !view_begins(view_of(name), INTERNAL_PREFIX);
}

static bool
has_new_entry(const struct step *self)
{
    const int fd = nofollow_open(self->local.top_fd, self->local.below, O_PATH | O_DIRECTORY);
    DIR *stream = fd >= 0 ? local_open_listing(fd) : NULL;
    struct stat found;
    bool has_one =
        !stream || fstat(fd, &found) != 0 || !local_is_same(&found, &self->existing.found);

    for (const char *name; !has_one && (name = local_next_name(stream));)
        has_one = is_new_entry(self, name);
    if (stream)
        closedir(stream);
    if (fd >= 0)
        close(fd);
    return has_one;
}

/* Return true if we have just taken the entry's directory away from the entry's own present owners. */
static bool
shares_wrong_owners(const struct step *self)
{
    const struct known_directory *known =
        know(&self->restore->folder, path_parent(view_of(self->path)));

    return known->has_new_owners && known->former_owner == self->existing.found.st_uid &&
        known->former_group == self->existing.found.st_gid;
}

/*
 * Return true if this private directory may be another one than at the time:
 *
 *     1. Eve and Bob each have a directory in a shared one. His is closed, and the files in it are not.
 *     2. She renames his to the name of hers.
 *     3. Root undoes some other mistake, and makes her its owner. Bob's files are new there, and stay.
 *
 * Test: an_undo_hands_over_no_directory_that_was_put_in_anothers_place, in restore_owners_story.py.
 */
static bool
may_be_swapped(const struct step *self)
{
    if (geteuid() != 0 || self->restore->options->ignores_doubts || !*self->local.below ||
        self->existing.found.st_mode & S_IXOTH || !step_would_widen(self))
        return false;
    step_is_exposed(self, -1); /* which corrects the parent first */
    return !shares_wrong_owners(self) && may_others_rename(self) && has_new_entry(self);
}

static bool
must_stay_closed(const struct step *self, struct known_directory *known)
{
    const bool is_doubted = step_lacks_mode(self) ? step_would_widen(self) : may_be_swapped(self);

    if (is_doubted && !known->stays_closed)
        step_leave_closed(self);
    known->stays_closed |= is_doubted;
    return known->stays_closed;
}

/* False: it still lacks its metadata, although the disk could have that. */
static bool
correct(struct step *self)
{
    struct known_directory *known = know(&self->restore->folder, view_of(self->path));
    const struct stat before = self->existing.found;
    enum update update;

    if (known->is_previewed)
        return true;
    if (must_stay_closed(self, known))
        return false;
    known->is_previewed = self->rollback.is_dry;
    update = step_update_metadata(self);
    if (update != UPDATE_DONE)
        return update != UPDATE_FAILED;
    if (!self->rollback.is_dry)
        finish_later(self, 0);
    known->has_new_owners = self->metadata.is_known &&
        (before.st_uid != self->metadata.owners[PRINCIPAL_USER].id ||
            before.st_gid != self->metadata.owners[PRINCIPAL_GROUP].id);
    known->former_owner = before.st_uid;
    known->former_group = before.st_gid;
    known->former_mode = before.st_mode;
    return true;
}

/* Call `act` with a step for a directory that is open as `fd`. False if it was none at the time. */
static bool
with_stored_directory(struct restore *restore, const struct rollback *model, const char *path,
    int fd, bool (*act)(struct step *))
{
    [[gnu::cleanup(step_free)]] struct step *step = step_find(restore, model, path);
    bool result;

    if (step->listed && !rollback_is_answer(&step->rollback, &step->present.entry, nullptr))
        step_want_listed(step);                   /* also if the user has given no time */
    if (!step->wanted && step->present.entry.uri) /* which is better than nothing */
        step->wanted = &step->present.entry;
    restore->target->look(step);
    if (!step->wanted || !step->wanted->is_directory || fstat(fd, &step->existing.found) != 0)
        return false;
    step->facts.now = PLAN_DIRECTORY;
    step_load_metadata(step);
    result = act(step);
    step_end(step);
    return result;
}

/* ---- the directories on the way -------------------------------------------------------------- */

static bool
is_at_fault(struct step *self)
{
    struct known_directory *known = know(&self->restore->folder, view_of(self->path));
    const bool is_foreign = self->existing.found.st_uid != geteuid() ||
        (self->metadata.is_known && self->metadata.owners[PRINCIPAL_USER].id != geteuid());

    if (is_outdated_top(self) || !step_is_less_private(self) ||
        metadata_is_fixed(self->local.top_fd) || (self->facts.overwrites && correct(self)))
        return false;
    if (!known->is_reported)
        restore_emit(self->restore,
            (struct restore_event){ RESTORE_EXPOSED, self->path,
                .error = is_foreign && geteuid() != 0 ? EPERM : 0 });
    known->is_reported = true;
    return true;
}

static bool is_parent_exposed(const struct step *, const char *path, int parent);

static bool
is_exposed(const struct step *step, const char *path, int fd)
{
    struct known_directory *known = know(&step->restore->folder, view_of(path));
    struct stat found;
    bool is_so;

    if (fstat(fd, &found) != 0)
        return false; /* then we cannot write there, either */
    if (known->inode == found.st_ino && known->device == found.st_dev &&
        known->owner == found.st_uid)
        return known->is_exposed;
    is_so = is_parent_exposed(step, path, -1);
    is_so |= with_stored_directory(step->restore, &step->rollback, path, fd, is_at_fault);
    note_verdict(known, fd, is_so);
    return is_so;
}

static bool
is_parent_exposed(const struct step *step, const char *path, int parent)
{
    const struct restore *restore = step->restore;
    AUTO_FREE char *above = view_dup(path_parent(view_of(path)));
    bool is_so;
    int fd;

    if (strcmp(path, restore->options->copy) == 0)
        return false;
    fd = parent >= 0 ? parent
                     : nofollow_open(restore->folder.top_fd, restore_below_top(restore, above),
                           O_PATH | O_DIRECTORY);
    is_so = is_exposed(step, above, fd);
    if (fd >= 0 && fd != parent)
        close(fd);
    return is_so;
}

bool
step_is_exposed(const struct step *self, int directory)
{
    return is_parent_exposed(self, self->path, directory);
}

/* ---- a directory of that time ---------------------------------------------------------------- */

static bool
adopt_top(struct step *self)
{
    if (is_outdated_top(self))
        self->metadata.mode &= self->existing.found.st_mode | S_IFMT;
    self->is_silent = true;
    if (correct(self))
        note_verdict(know(&self->restore->folder, view_of(self->path)), self->local.top_fd, false);
    return true;
}

void
restore_prepare_top(struct restore *self)
{
    if (restore_folder_is_empty(self))
        with_stored_directory(self, &self->rollback, self->options->copy, self->folder.top_fd,
            adopt_top);
}

/* Return true if an interrupted run has made the directory, and has left it writable. */
static bool
is_unfinished(const struct step *self)
{
    const mode_t mode = self->existing.found.st_mode & ACCESSPERMS;

    return self->restore->folder.note.at_ns > 0 && !self->rollback.is_dry &&
        mode != (self->metadata.mode & ACCESSPERMS) &&
        mode == ((self->metadata.mode & ACCESSPERMS) | S_IRWXU);
}

void
step_keep_directory(struct step *self)
{
    if (!restore_is_within(self->path, self->restore->options->path) || is_outdated_top(self))
        return;
    if (self->facts.overwrites && step_lacks_mode(self))
        step_emit(self, RESTORE_DOUBTED);
    if (self->facts.overwrites)
        correct(self);
    else if (is_unfinished(self))
        finish_later(self, self->wanted->mtime_ns);
    else if (self->facts.has_time && step_has_other_metadata(self))
        step_emit(self, RESTORE_METADATA_DIFFERS);
}

/* ---- a new directory ------------------------------------------------------------------------- */

/* If somebody else was faster, her directory is checked like any other. -1: see errno. */
static int
make_in(struct step *self, int parent)
{
    struct restore_folder *folder = &self->restore->folder;
    struct new_directory wanted = { self->local, .metadata = &self->metadata };
    int fd;

    step_prepare_metadata(self, parent);
    folder->directories.tasks = self->restore->tasks;
    fd = directory_make_in(&folder->directories, parent, &wanted);
    if (fd >= 0 && wanted.is_new) {
        step_note_shortfalls(self, wanted.shortfalls);
        note_verdict(know(folder, view_of(self->path)), fd, false);
    }
    return fd;
}

/* Return 0 or an errno. */
static int
make_directory(struct step *self)
{
    const bool is_top = !*self->local.below;
    const int parent = directory_open_parent(self->local);
    const int fd = parent < 0 ? -1 : make_in(self, parent);
    const int error = fd < 0 ? errno : 0;

    if (is_top)
        self->restore->folder.top_fd = fd;
    else if (fd >= 0)
        close(fd);
    if (parent >= 0)
        close(parent);
    self->restore->result->is_aborted |= is_top && error;
    return error;
}

void
step_make_directory(struct step *self)
{
    int error;

    if (step_lacks_mode(self))
        step_emit(self, RESTORE_DOUBTED);
    error = self->rollback.is_dry ? 0 : make_directory(self);
    if (*self->local.below && step_awaits_room(self, error))
        error = make_directory(self);
    if (error)
        step_fail(self, "made", error);
    else
        step_note_change(self);
    if (!error && !self->rollback.is_dry)
        finish_later(self, self->wanted->mtime_ns);
}

/* A directory whose mode at the time nobody knows is private. */
static void
make_parent(struct step *parent)
{
    static const struct knarr_entry unknown = { .is_directory = true, .mode = S_IRWXU };
    struct restore *restore = parent->restore;

    if (parent->facts.then != PLAN_DIRECTORY) {
        step_want(parent, nullptr, parent->rollback.time);
        parent->wanted = &unknown;
        parent->facts.then = PLAN_DIRECTORY;
    }
    text_set_add(&restore->seen, parent->path);
    step_attempt(parent);
    if (restore->result->is_aborted) /* otherwise the path below it reports the same error */
        step_end(parent);
}

/* A file in the way has had its own step, unless it lies above the named path. */
static bool
needs_parent(const struct restore *self, const char *path)
{
    struct stat found;

    if (self->folder.top_fd < 0 ||
        !nofollow_stat(self->folder.top_fd, restore_below_top(self, path), &found))
        return true;
    return !S_ISDIR(found.st_mode) && !text_set_has(self->seen, path);
}

/* Several tasks may miss the same directory, and only the first one may make it. */
void
step_make_parents(struct step *self)
{
    struct restore *restore = self->restore;
    AUTO_FREE char *path = view_dup(path_parent(view_of(self->path)));
    [[gnu::cleanup(step_free)]] struct step *parent = nullptr;

    if (self->rollback.is_dry || !restore_is_within(path, restore->options->copy) ||
        !needs_parent(restore, path))
        return;
    tasks_await_turn(restore->tasks);
    if (needs_parent(restore, path)) {
        parent = step_find(restore, &self->rollback, path);
        make_parent(parent);
    }
    self->local.top_fd = restore->folder.top_fd;
}
