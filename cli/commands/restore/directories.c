/*
 * directories - creates the directories of a watched folder, and checks the existing ones on the way to
 * each entry that we write. A file is often private only because its directory is:
 *
 *     1. Bob's directory is closed to others, and the files in it are not.
 *     2. It is deleted, and Eve makes her own directory with that name.
 *     3. Root restores one of Bob's files, with its mode 0644, into Eve's directory.
 *
 * So a directory that has another owner or wider access than at the restore's time is *exposed*, and so
 * is all below it. --overwrite corrects it. Otherwise we close what we create there to group and others,
 * and the restore ends with the command that completes it.
 */
#include "cli/commands/restore/job.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "client/result.h"
#include "client/tree/metadata/apply.h"
#include "client/tree/shared_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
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
    bool is_at_fault;    /* for that, rather than a directory above it */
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
    while (folder->known_directories) {
        struct known_directory *first = folder->known_directories;

        HASH_DEL(folder->known_directories, first);
        free(first);
    }
}

/* ---- the last step --------------------------------------------------------------------------- */

struct final_directory {
    char *path;
    mode_t lent_rights; /* to the owner, so that we could write */
    uint64_t mtime_ns;  /* 0: it stays */
};

/* A mode may forbid us to write, and each new entry changes the time. So both have to wait. */
static void
finish_later(const struct job *self, uint64_t mtime_ns)
{
    const struct final_directory final = { view_dup(view_of(self->path)),
        ~self->wanted->mode & S_IRWXU, mtime_ns };

    bytes_add(&self->restore->folder.directories,
        (struct view){ (const char *) &final, sizeof final });
}

static bool
take_back_rights(struct tree_file directory, mode_t rights)
{
    struct stat found;

    return nofollow_stat(directory.top_fd, directory.below, &found) &&
        local_set_mode(directory, found.st_mode & ACCESSPERMS & ~rights);
}

void
restore_folder_finish(struct restore *self)
{
    struct restore_folder *folder = &self->folder;
    struct final_directory *all = (void *) folder->directories.at;
    struct shared_sync *sync = shared_sync_new();
    struct knarr_result result = { .outcome = KNARR_DONE };

    for (size_t i = folder->directories.length / sizeof *all; i-- > 0;) { /* children first */
        char *name = restore_name(self, all[i].path);
        const struct tree_file local = { folder->top_fd,
            restore_folder_below_top(folder, all[i].path), name };

        result_init(&result);
        shared_sync_add_path(sync, local, &folder->sync_error);
        local_set_mtime(local, all[i].mtime_ns);
        if (all[i].lent_rights && !take_back_rights(local, all[i].lent_rights))
            local_refuse(&result, name, "given its mode", errno);
        restore_check(self, &result);
        free(all[i].path);
        free(name);
    }
    bytes_free(&folder->directories);
    shared_sync_run(sync);
    shared_sync_free(&sync);
    if (folder->sync_error) {
        local_refuse(&result, folder->settings->directory, "written", folder->sync_error);
        restore_check(self, &result);
    }
}

/* ---- an existing directory ------------------------------------------------------------------- */

/* The row of a top from knarr 1.1 has the mode of the day on which the folder was added. */
static bool
is_outdated_top(const struct job *self)
{
    return !*self->local.below && !self->metadata.is_known;
}

/* Judge the parent as it was before our correction. */
static bool
may_others_rename(const struct job *self)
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
is_new_entry(const struct job *directory, const char *name)
{
    char *path = memory_print("%s/%s", directory->path, name);
    struct stored_entry stored;
    bool has_existed;

    stored_entry_find(&stored, directory->restore, directory->task->rollback.reader, path);
    has_existed = stored.earlier ||
        (stored.entry && rollback_is_answer(&directory->restore->rollback, stored.entry, NULL));
    free(stored.earlier);
    free(path);
    return !has_existed && !view_begins(view_of(name), INTERNAL_PREFIX);
}

static bool
has_new_entry(const struct job *self)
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

/*
 * Return true if this private directory may be another one than at the time:
 *
 *     1. Eve and Bob each have a directory in a shared one. His is closed, and the files in it are not.
 *     2. She renames his to the name of hers.
 *     3. Root undoes some other mistake, and makes her its owner. Bob's files are new there, and stay.
 */
static bool
may_be_swapped(const struct job *self)
{
    if (geteuid() != 0 || options.yes || !*self->local.below ||
        self->existing.found.st_mode & S_IXOTH || !job_would_widen(self))
        return false;
    job_is_exposed(self, -1); /* which corrects the parent first */
    return !job_shares_wrong_owners(self) && may_others_rename(self) && has_new_entry(self);
}

static bool
must_stay_closed(const struct job *self, struct known_directory *known)
{
    const bool is_doubted = job_lacks_mode(self) ? job_would_widen(self) : may_be_swapped(self);

    if (is_doubted && !known->stays_closed)
        job_leave_closed(self);
    known->stays_closed |= is_doubted;
    return known->stays_closed;
}

/* False: it still lacks its metadata, although the disk could have that. */
static bool
correct(struct job *self)
{
    struct known_directory *known = know(&self->restore->folder, view_of(self->path));
    const struct stat before = self->existing.found;
    enum update update;

    if (known->is_previewed)
        return true;
    if (must_stay_closed(self, known))
        return false;
    known->is_previewed = self->restore->rollback.is_dry;
    update = job_update_metadata(self);
    if (update != UPDATE_DONE)
        return update != UPDATE_FAILED;
    if (!self->restore->rollback.is_dry)
        finish_later(self, 0);
    known->has_new_owners = self->metadata.is_known &&
        (before.st_uid != self->metadata.owners[PRINCIPAL_USER].id ||
            before.st_gid != self->metadata.owners[PRINCIPAL_GROUP].id);
    known->former_owner = before.st_uid;
    known->former_group = before.st_gid;
    known->former_mode = before.st_mode;
    return true;
}

bool
job_shares_wrong_owners(const struct job *self)
{
    const struct known_directory *known =
        know(&self->restore->folder, path_parent(view_of(self->path)));

    return known->has_new_owners && known->former_owner == self->existing.found.st_uid &&
        known->former_group == self->existing.found.st_gid;
}

/* ---- what a path was ------------------------------------------------------------------------- */

static bool
take_earlier(void *stored, const struct earlier_entry *earlier)
{
    ((struct stored_entry *) stored)->earlier = earlier_copy(earlier);
    return false;
}

void
stored_entry_find(struct stored_entry *self, const struct restore *restore, struct knarr *reader,
    const char *path)
{
    const struct rollback *rollback = &restore->rollback;
    struct knarr_entry *present = &self->present.entry;
    char uri[URI_BYTES_MAX + 1];
    struct knarr_result result;

    *self = (struct stored_entry){ .entry = NULL };
    knarr_describe(reader, path_to_uri_or_path(path, uri), described_take, &self->present, &result);
    knarr_result_clear(&result);
    present->attributes = self->present.attributes;
    if (restore->asks_backups && !rollback_is_answer(rollback, present, NULL))
        earlier_list(reader,
            &(struct earlier_listing){ rollback->time, path, SCOPE_PATH, take_earlier,
                .context = self },
            &result);
    knarr_result_clear(&result);
    if (self->earlier && self->earlier->exists) {
        self->entry = &self->earlier->entry;
        return;
    }
    free(self->earlier);
    self->earlier = NULL;
    self->entry = present->uri ? present : NULL;
}

/* Call `act` with a job for a directory that is open as `fd`. False if it was none at the time. */
static bool
with_stored_directory(struct restore_task *task, const char *path, int fd,
    bool (*act)(struct job *))
{
    char uri[URI_BYTES_MAX + 1];
    struct job job = job_for(task, path, uri);
    struct stored_entry stored;
    bool result = false;

    stored_entry_find(&stored, job.restore, task->rollback.reader, path);
    job.is_occupied = fstat(fd, &job.existing.found) == 0;
    if (job.is_occupied && stored.entry && stored.entry->is_directory) {
        job.wanted = stored.entry;
        job.earlier = stored.earlier;
        job.is_unvouched = job.earlier && restore_is_unvouched(job.earlier, &stored.present.entry);
        job_load_metadata(&job);
        result = act(&job);
        metadata_fini(&job.metadata);
    }
    free(stored.earlier);
    free((char *) job.local.path);
    return result;
}

/* ---- the directories on the way -------------------------------------------------------------- */

static bool
is_at_fault(struct job *self)
{
    if (is_outdated_top(self) || !job_is_less_private(self) ||
        metadata_is_fixed(self->local.top_fd))
        return false;
    if (self->restore->rollback.overwrites && correct(self))
        return false;
    if (self->existing.found.st_uid != geteuid() ||
        (self->metadata.is_known && self->metadata.owners[PRINCIPAL_USER].id != geteuid()))
        self->restore->folder.owners.shortfalls |= geteuid() != 0 ? SHORTFALL_NEEDS_ROOT : 0;
    return true;
}

static bool is_parent_exposed(struct restore_task *, const char *path, int parent);

static bool
is_exposed(struct restore_task *task, const char *path, int fd)
{
    struct known_directory *known = know(&task->restore->folder, view_of(path));
    struct stat found;
    bool is_below_exposed;

    if (fstat(fd, &found) != 0)
        return false; /* then we cannot write there, either */
    if (known->inode == found.st_ino && known->device == found.st_dev &&
        known->owner == found.st_uid)
        return known->is_exposed;
    is_below_exposed = is_parent_exposed(task, path, -1);
    known->is_at_fault = with_stored_directory(task, path, fd, is_at_fault);
    note_verdict(known, fd, is_below_exposed || known->is_at_fault);
    return known->is_exposed;
}

static bool
is_parent_exposed(struct restore_task *task, const char *path, int parent)
{
    const struct restore_folder *folder = &task->restore->folder;
    char *above;
    bool is_so;
    int fd;

    if (strcmp(path, folder->copy) == 0)
        return false;
    above = view_dup(path_parent(view_of(path)));
    fd = parent >= 0 ? parent
                     : nofollow_open(folder->top_fd, restore_folder_below_top(folder, above),
                           O_PATH | O_DIRECTORY);
    is_so = is_exposed(task, above, fd);
    if (fd >= 0 && fd != parent)
        close(fd);
    free(above);
    return is_so;
}

bool
job_is_exposed(const struct job *self, int directory)
{
    return is_parent_exposed(self->task, self->path, directory);
}

bool
restore_name_exposed(const struct restore *self)
{
    uint64_t count = 0;
    char number[TEXT_FIELD_BYTES];

    for (const struct known_directory *known = self->folder.known_directories; known;
         known = known->hh.next) {
        char *name =
            known->is_at_fault && count++ < SAMPLES_MAX ? restore_name(self, known->path) : NULL;

        if (name)
            call_failed("%s has another owner or wider access than it had, so what was restored "
                        "there is closed to group and others",
                name);
        free(name);
    }
    if (count > SAMPLES_MAX)
        call_failed("the same goes for %s more", text_count(count - SAMPLES_MAX, number));
    return count > 0;
}

/* ---- an empty top ---------------------------------------------------------------------------- */

static bool
is_empty_top(int top_fd)
{
    DIR *stream = local_open_listing(top_fd);
    const char *name;

    if (!stream)
        return false;
    do {
        name = local_next_name(stream);
    } while (name && (strcmp(name, "lost+found") == 0 || strcmp(name, INTERNAL_PREFIX) == 0));
    closedir(stream);
    return !name;
}

static bool
adopt_top(struct job *self)
{
    if (is_outdated_top(self))
        self->metadata.mode &= self->existing.found.st_mode | S_IFMT;
    self->is_silent = true;
    if (correct(self))
        note_verdict(know(&self->restore->folder, view_of(self->path)), self->local.top_fd, false);
    return true;
}

bool
restore_prepares_top(const struct restore *self, const char *path)
{
    return strcmp(path, self->folder.copy) == 0 && is_empty_top(self->folder.top_fd);
}

void
restore_prepare_top(struct restore *self)
{
    struct restore_task task = { self, .rollback = self->rollback };

    if (!self->rollback.is_dry && is_empty_top(self->folder.top_fd))
        with_stored_directory(&task, self->folder.copy, self->folder.top_fd, adopt_top);
}

/* ---- a new directory ------------------------------------------------------------------------- */

/*
 * Create the directory closed, and give it its metadata at once, so that a kill leaves it usable. If
 * somebody else was faster, hers is checked like any other. -1: see errno.
 */
static int
make_in(struct job *self, int parent)
{
    const char *name = local_name(self->local.path);
    struct metadata writable;
    unsigned shortfalls = 0;
    bool is_new;
    int fd;

    job_prepare_metadata(self, parent);
    fd = local_create_directory(parent, name, S_IRWXU, &is_new);
    if (!is_new)
        return fd;
    writable = self->metadata;
    writable.mode |= S_IRWXU;
    errno = metadata_apply(&writable, fd, true, &shortfalls);
    if (errno) {
        close(fd);
        return -1;
    }
    job_note_shortfalls(self, shortfalls);
    note_verdict(know(&self->restore->folder, view_of(self->path)), fd, false);
    return fd;
}

/* Return 0 or an errno. */
static int
make_directory(struct job *self)
{
    const bool is_top = !*self->local.below;
    char *above = memory_print("%s", self->local.path);
    const int parent = is_top ? local_open_top(dirname(above)) : local_open_parent(self->local);
    const int fd = parent < 0 ? -1 : make_in(self, parent);
    const int error = fd < 0 ? errno : 0;

    if (is_top)
        self->restore->folder.top_fd = fd;
    else if (fd >= 0)
        close(fd);
    if (!error)
        tasks_sync_later(self->restore->tasks, parent, &self->restore->folder.sync_error);
    if (parent >= 0)
        close(parent);
    self->restore->is_aborted |= is_top && error;
    free(above);
    return error;
}

void
job_restore_directory(struct job *self)
{
    const struct rollback *rollback = &self->restore->rollback;
    const bool is_named = restore_is_within(self->path, self->restore->top); /* or just a parent */
    const bool may_overwrite = rollback->overwrites && is_named;
    int error;

    self->restore->directories += is_named;
    if (job_lacks_mode(self) && (may_overwrite || !self->is_occupied))
        restore_report_doubt(self->restore, self->earlier, true);
    if (self->is_occupied && S_ISDIR(self->existing.found.st_mode)) {
        if (!is_named || is_outdated_top(self))
            return;
        if (may_overwrite)
            correct(self);
        else
            self->restore->folder.owners.differing += job_has_other_metadata(self);
        return;
    }
    if (self->is_occupied && !may_overwrite) {
        job_report(self, ROLLBACK_KEEP_CHANGED);
        return;
    }
    error = self->is_occupied && !rollback->is_dry
        ? swap_take_away(self->local, &self->existing, self->restore->tasks)
        : 0;
    if (!error && !rollback->is_dry)
        error = make_directory(self);
    if (!self->is_occupied && *self->local.below && job_awaits_room(self, error))
        error = make_directory(self);
    if (error)
        job_fail(self, "made", error);
    else if (self->is_occupied)
        job_report(self, ROLLBACK_SET_ASIDE);
    else
        job_note_change(self);
    if (!error && !rollback->is_dry)
        finish_later(self, self->wanted->mtime_ns);
}

void
restore_folder_make_parent(struct restore_task *task, const char *path)
{
    const struct restore *self = task->restore;
    char uri[URI_BYTES_MAX + 1];
    struct job job = job_for(task, path, uri);
    int error;

    restore_parents(task, path);
    job.local.top_fd = self->folder.top_fd;
    job.wanted = &(struct knarr_entry){ .is_directory = true, .mode = S_IRWXU };
    job.metadata.mode = S_IFDIR | S_IRWXU;
    error = self->is_aborted ? 0 : make_directory(&job);
    if (error && self->is_aborted) /* otherwise the path below it reports the same error */
        job_fail(&job, "made", error);
    free((char *) job.local.path);
}
