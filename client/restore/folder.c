/*
 * folder - restores the files of a watched folder, with the caller's rights. The server and the
 * watcher never write there, and the watcher then copies the restored files like any others.
 */
#include "client/restore/step.h"

#include "base/hex.h"
#include "base/mtime.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/tree/symlink.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* ---- the folder ------------------------------------------------------------------------------ */

bool
restore_folder_open(struct restore *self)
{
    const char *directory = self->options->folder->directory;
    struct knarr_result result = { .outcome = KNARR_DONE };

    self->folder.note.command = self->options->command;
    self->folder.shared = shared_files_new(directory);
    self->folder.top_fd = local_open_top(directory);
    if (self->folder.top_fd < 0 && errno != ENOENT)
        local_refuse(&result, directory, "written", errno);
    self->result->is_aborted |= result.outcome != KNARR_DONE;
    return restore_check(self, &result);
}

void
restore_folder_close(struct restore *self)
{
    struct restore_folder *folder = &self->folder;

    if (self->result->is_noted && !self->may_pass && !self->result->is_aborted) {
        note_remove(&folder->note, folder->top_fd);
        self->result->is_noted = false;
    }
    if (folder->top_fd >= 0)
        close(folder->top_fd);
    if (folder->sign_fd >= 0)
        close(folder->sign_fd);
    text_set_clear(&folder->unstored);
    shared_files_free(&folder->shared);
    restore_forget_directories(folder);
    bytes_free(&folder->note.runs);
    bytes_free(&folder->owners.renumbered);
    text_set_clear(&folder->owners.checked);
    text_set_clear(&folder->cleaned);
    text_set_clear(&folder->unvouched);
}

const char *
restore_below_top(const struct restore *self, const char *path)
{
    const char *rest = path + strlen(self->options->copy);

    return rest + (*rest == '/');
}

bool
restore_folder_is_empty(const struct restore *self)
{
    DIR *stream = self->folder.top_fd >= 0 ? local_open_listing(self->folder.top_fd) : nullptr;
    const char *name;

    if (!stream)
        return false;
    do {
        name = local_next_name(stream);
    } while (name && (strcmp(name, "lost+found") == 0 || strcmp(name, INTERNAL_PREFIX) == 0));
    closedir(stream);
    return !name;
}

/* A mount that hides a path may hang, so we do not touch it. */
static bool
stat_path(const struct restore *self, const char *path, struct stat *found)
{
    const char *below = restore_below_top(self, path);

    return self->folder.top_fd >= 0 && !folder_leaves_out(self->options->folder, below) &&
        nofollow_stat(self->folder.top_fd, below, found);
}

static bool
has(struct restore *self, const char *path)
{
    return stat_path(self, path, &(struct stat){});
}

/* ---- the facts ------------------------------------------------------------------------------- */

/* Return true if we are root, and would have to take a stranger's word for the wanted version. */
static bool
is_unvouched(const struct step *self)
{
    return self->earlier && self->earlier->is_unvouched && geteuid() == 0 &&
        !(self->present.entry.uri && earlier_is_same(self->earlier, &self->present.entry));
}

static void
look(struct step *self)
{
    const struct restore *restore = self->restore;
    const struct restore_options *options = restore->options;
    const struct stat *found = &self->existing.found;

    if (!self->local.path)
        self->local = (struct tree_file){ .below = restore_below_top(restore, self->path),
            .path = folder_local_path(options->folder, options->copy, self->path) };
    self->local.top_fd = restore->folder.top_fd;
    self->existing.time = options->run_name;
    self->facts.now = !stat_path(restore, self->path, &self->existing.found) ? PLAN_ABSENT
        : S_ISDIR(found->st_mode)                                            ? PLAN_DIRECTORY
                                                                             : PLAN_FILE;
    self->is_unvouched |= is_unvouched(self);
    memset(self->hash, 0, sizeof self->hash);
}

/* The result is empty if the entry cannot be read. */
static struct view
hash_existing(struct step *self)
{
    const struct stat *found = &self->existing.found;

    if (content_hash_view(self->hash).length == 0)
        swap_hash(self->local, found, (uint64_t) found->st_size, self->hash);
    return content_hash_view(self->hash);
}

/*
 * Return true if the watcher has seen no change since the time. That is enough where we replace nothing
 * anyway, and so a deleted directory comes back without a read of the whole folder.
 */
static bool
seems_unchanged(const struct step *self)
{
    const struct knarr_entry *present = &self->present.entry;

    if (local_mtime_ns(&self->existing.found) != self->wanted->mtime_ns)
        return false;
    if (self->restore->only_checks)
        return present->uri && present->since_ns <= self->rollback.time.at_ns &&
            !swap_has_writer(self->local);
    return !self->facts.overwrites && !self->earlier;
}

/* Another name of the file may lie outside the folder, and must not change hands with this one. */
static bool
needs_own_file(struct step *self)
{
    const struct stat *found = &self->existing.found;
    const uint32_t *owner = &self->metadata.owners[PRINCIPAL_USER].id;

    if (!self->facts.overwrites || geteuid() != 0 || found->st_nlink == 1)
        return false;
    step_load_metadata(self);
    return self->metadata.is_known && *owner != found->st_uid && *owner != 0;
}

static bool
has_content(struct step *self)
{
    const struct stat *found = &self->existing.found;
    char text[sizeof self->wanted->hash];

    if ((uint64_t) found->st_size != self->wanted->size ||
        S_ISLNK(found->st_mode) != symlink_is_marked(self->wanted) || needs_own_file(self))
        return false;
    if (seems_unchanged(self))
        return true;
    if (hash_existing(self).length == 0)
        return false;
    if (self->earlier)
        return rollback_has_hash(&self->rollback, self->earlier, content_hash_view(self->hash));
    hex_write(text, self->hash, sizeof self->hash);
    return strcmp(text, self->wanted->hash) == 0;
}

static bool
has_writer(struct step *self)
{
    return swap_has_writer(self->local);
}

bool
restore_is_untouched(const struct restore *self, const struct stat *found)
{
    constexpr uint64_t tick_ns = 100'000'000; /* the clock of file times lags */

    return mtime_of(&found->st_ctim) + tick_ns < self->rollback.time.at_ns;
}

/* An alarm's time is that at which the attack has reached us, which may be long after the attack. */
static bool
has_arrived_late(const struct step *self)
{
    const struct knarr_entry *present = &self->present.entry;

    return self->restore->options->folder->state.lost == 0 && !self->rollback.time.is_consistent &&
        present->uri && present->since_ns > self->rollback.time.at_ns &&
        present->mtime_ns == local_mtime_ns(&self->existing.found);
}

/*
 * A version counts from when the watcher has sent it. But a file that nobody has touched since the time
 * was there before, unless it has moved with its directory: it was excluded then, or nobody was watching.
 * A watcher that fails may never have seen a file, however busy.
 * Test: a_file_that_the_watcher_had_not_seen_at_that_time_stays, in restore_delete_story.py.
 */
static bool
seems_older(struct step *self)
{
    const struct folder *folder = self->restore->options->folder;
    const struct stat *found = &self->existing.found;
    const bool is_failing = *folder->trouble && folder->code == HEALTH_FOLDER_FAILING;

    if (self->is_in_moved_directory || (self->wanted && !has_arrived_late(self)))
        return false;
    if (self->facts.deletes && is_failing && !self->present.entry.uri)
        return true;
    return restore_is_untouched(self->restore, found) &&
        !restore_had_file(self->restore, self->path, (uint64_t) found->st_size,
            local_mtime_ns(found));
}

static bool
begins_with(struct step *self, struct view start)
{
    const int fd = self->facts.now == PLAN_FILE
        ? nofollow_open_file(self->local.top_fd, self->local.below)
        : -1;
    AUTO_FREE char *found = memory_new(start.length);
    bool is_equal;

    if (fd < 0)
        return false;
    is_equal = read(fd, found, start.length) == (ssize_t) start.length &&
        memcmp(found, start.at, start.length) == 0;
    close(fd);
    return is_equal;
}

/* ---- the old content ------------------------------------------------------------------------- */

struct recent_versions {
    uint64_t since_ns;     /* we count those that have ended after this time */
    uint64_t successor_ns; /* when the change that we have seen last has begun; or 0 */
    unsigned count;
};

/* The changes of the path arrive from the newest one on. */
static bool
count_recent(void *context, const struct earlier_entry *found)
{
    struct recent_versions *self = context;

    self->count += found->exists && self->successor_ns > 0;
    self->successor_ns = found->since_ns;
    return found->since_ns > self->since_ns && self->count < DAILY_VERSIONS;
}

/*
 * A backup is sure to keep only the first few versions that end on a day. One of these places may
 * have gone to an older version, if the backup was lagging. Without this count:
 *
 *     1. The user saves a thesis several times, and then restores it. We call her last chapter a version.
 *     2. She goes on working, and saves a few more times.
 *     3. An hour later, the backup thins the chapter out.
 *
 * Test: a_version_that_may_be_thinned_out_is_set_aside, in restore_folder_story.py.
 */
bool
step_stays_as_version(struct step *self, const uint8_t hash[CONTENT_HASH_BYTES])
{
    struct rollback *rollback = &self->rollback;
    struct recent_versions recent = { .since_ns = rollback->began_ns - 86400 * MTIME_SECOND };
    struct earlier_listing listing = { { .at_ns = rollback->began_ns }, self->path, SCOPE_PATH,
        count_recent, .context = &recent, .rows = ROWS_ALL };
    struct knarr_result result;
    const bool is_counted = earlier_list(rollback->reader, &listing, &result) == KNARR_DONE;

    knarr_result_clear(&result);
    return is_counted && recent.count + 1 < DAILY_VERSIONS &&
        rollback_keeps_content(rollback, self->path, content_hash_view(hash));
}

/* Find out whether the existing file may simply go. */
static void
judge_existing(struct step *self)
{
    if (self->existing.found.st_nlink > 1) {
        tasks_await_turn(self->restore->tasks); /* the task for another name changes its stamp */
        look(self);
    }
    self->existing.is_safe = self->facts.now == PLAN_FILE &&
        (self->restore->options->gives_up ||
            (self->restore->asks_backups && hash_existing(self).length > 0 &&
                step_stays_as_version(self, self->hash)));
}

void
restore_give_up_in(struct restore *self, const char *directory)
{
    const char *below = restore_below_top(self, directory);
    const struct bytes *runs = &self->folder.note.runs;

    for (size_t at = 0; at < runs->length; at += strlen(runs->at + at) + 1) {
        AUTO_FREE char *aside = memory_print("%s%s" INTERNAL_PREFIX "/replaced/%s", below,
            *below ? "/" : "", runs->at + at);
        const bool exists = nofollow_stat(self->folder.top_fd, aside, &(struct stat){});
        const int error = swap_give_up(self->folder.top_fd, aside);
        struct knarr_result result = { .outcome = KNARR_DONE };

        if (error)
            local_refuse(&result, aside, "deleted", error);
        else if (exists && self->result->counts[RESTORE_GIVEN_UP] == 0)
            restore_emit(self, (struct restore_event){ .kind = RESTORE_GIVEN_UP });
        restore_check(self, &result);
    }
}

void
restore_give_up_above(struct restore *self)
{
    AUTO_FREE char *path = view_dup(view_of(self->options->path));

    for (; restore_is_within(path, self->options->copy);
         path[path_parent(view_of(path)).length] = '\0')
        restore_give_up_in(self, path);
}

/* ---- changes --------------------------------------------------------------------------------- */

void
step_note_change(const struct step *self)
{
    if (self->is_unvouched && text_set_add(&self->restore->folder.unvouched, self->path))
        step_emit(self, RESTORE_UNVOUCHED);
}

/* The old file may have moved although a later call has failed, and the user must learn where. */
static bool
end_change(struct step *self, const char *act, int error)
{
    const char *top = self->restore->options->folder->directory, *moved = self->existing.moved_to;
    AUTO_FREE char *aside = moved ? memory_print("%s/%s", top, moved) : nullptr;

    if (!error)
        step_report_change(self, aside);
    else if (aside)
        restore_emit(self->restore,
            (struct restore_event){ RESTORE_DELETED, self->path, .detail = aside });
    if (error)
        step_fail(self, act, error);
    return !error;
}

/* The content is right, so only the owner, the mode and the like may have to go back. */
static void
keep(struct step *self)
{
    step_load_metadata(self);
    if (self->facts.then == PLAN_DIRECTORY) {
        step_keep_directory(self);
        return;
    }
    if (self->facts.overwrites)
        step_update_metadata(self);
    else if (step_has_other_metadata(self))
        step_emit(self, RESTORE_METADATA_DIFFERS);
    step_emit(self, RESTORE_UNCHANGED);
}

/* The file would go to a cloud or another machine, and the watcher would then copy all of that. */
static bool
is_hidden(struct step *self)
{
    AUTO_FREE char *reason = nullptr;

    if (!folder_leaves_out(self->restore->options->folder, self->local.below))
        return false;
    reason = memory_print("%s is not restored, because a mount hides its place. Unmount that, "
                          "and repeat the command",
        self->local.path);
    step_fail(self, "restored", EBUSY);
    result_set_reason(&self->result, view_of(reason));
    return true;
}

/* Return 0, or the errno with which a change of the entry would fail. A missing directory is made later. */
static int
find_obstacle(const struct step *self, int parent)
{
    struct statx found = {};
    struct stat above;

    if (faccessat(parent, ".", W_OK | X_OK, AT_EACCESS) != 0 || fstat(parent, &above) != 0)
        return errno;
    if (statx(parent, local_name(self->local.below), AT_SYMLINK_NOFOLLOW, STATX_UID, &found) != 0)
        return 0;
    if (found.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        return EBUSY;
    if (found.stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND))
        return EPERM;
    return above.st_mode & S_ISVTX && geteuid() != 0 && geteuid() != above.st_uid &&
            geteuid() != found.stx_uid
        ? EPERM
        : 0;
}

static bool
may_change(struct step *self)
{
    const int parent = *self->local.below ? local_open_parent(self->local) : -1;
    const int error = parent < 0 ? 0 : find_obstacle(self, parent);

    if (parent >= 0)
        close(parent);
    if (error)
        step_fail(self, self->wanted ? "written" : "deleted", error);
    return !error;
}

static bool
take_bytes(void *step, const void *bytes, size_t length, uint64_t size)
{
    struct step *self = step;

    step_count_bytes(self, length);
    return swap_take(&self->swap, bytes, length, size);
}

static bool
open_swap(struct step *self)
{
    AUTO_FREE char *parent = view_dup(path_parent(view_of(self->path)));

    self->has_swap = true;
    if (!swap_open(&self->swap, self->local, self->restore->tasks))
        return false;
    if (self->swap.name && text_set_add(&self->restore->folder.cleaned, parent))
        swap_remove_leftovers(&self->swap);
    return true;
}

static bool
seal(struct step *self)
{
    unsigned shortfalls = 0;

    step_prepare_metadata(self, self->swap.directory);
    if (!swap_seal(&self->swap, &self->metadata, self->wanted->mtime_ns, &shortfalls))
        return false;
    step_note_shortfalls(self, shortfalls);
    return true;
}

static bool
fetch(struct step *self)
{
    bool is_fetched;

    if (is_hidden(self))
        return false;
    if (self->facts.now == PLAN_ABSENT)
        step_make_parents(self);
    else
        judge_existing(self);
    if (self->restore->result->is_aborted)
        return false;
    step_load_metadata(self);
    is_fetched = open_swap(self) && step_read(self, 0, UINT64_MAX, take_bytes, self) && seal(self);
    if (self->swap.error)
        step_fail(self, "written", self->swap.error);
    return is_fetched;
}

static bool
publish(struct step *self)
{
    swap_publish(&self->swap, self->facts.now == PLAN_FILE ? &self->existing : nullptr);
    return end_change(self, "written", self->swap.error);
}

/*
 * The files of a directory with another owner than its parent are set aside within it (swap.h). And
 * after a kill, an old file may still have our temporary name.
 * Test: a_kill_during_a_removal_keeps_no_later_directory, in restore_resume_story.py.
 */
static bool
has_only_replaced_files(const struct step *self)
{
    const int fd = nofollow_open(self->local.top_fd, self->local.below, O_PATH | O_DIRECTORY);
    DIR *stream = fd >= 0 ? local_open_listing(fd) : nullptr;
    bool is_so = stream;

    for (const char *name; is_so && (name = local_next_name(stream));)
        is_so = local_is_temporary(name) ||
            (strcmp(name, INTERNAL_PREFIX) == 0 &&
                nofollow_stat(fd, SWAP_REPLACED, &(struct stat){}));
    if (stream)
        closedir(stream);
    if (fd >= 0)
        close(fd);
    return is_so;
}

/* A directory that is not empty has entries that must stay, and these have their own events. */
static bool
take_directory_away(struct step *self)
{
    struct restore *restore = self->restore;
    const int parent = local_open_parent(self->local);
    const int error =
        parent >= 0 && unlinkat(parent, local_name(self->local.below), AT_REMOVEDIR) == 0 ? 0
                                                                                          : errno;

    if (!error)
        tasks_sync_later(restore->tasks, parent, &restore->folder.directories.sync_error);
    if (parent >= 0)
        close(parent);
    if (error == ENOTEMPTY && has_only_replaced_files(self))
        return end_change(self, "deleted",
            swap_take_away(self->local, &self->existing, restore->tasks));
    if (error && error != ENOTEMPTY && error != ENOENT)
        step_fail(self, "deleted", error);
    return !error;
}

static bool
take_away(struct step *self)
{
    bool is_taken;

    if (self->facts.now == PLAN_DIRECTORY)
        return take_directory_away(self);
    judge_existing(self);
    interrupt_defer(true); /* until we have said where it is */
    is_taken = end_change(self, self->wanted ? "replaced" : "deleted",
        swap_take_away(self->local, &self->existing, self->restore->tasks));
    interrupt_defer(false);
    return is_taken;
}

static void
make_directory(struct step *self)
{
    if (folder_leaves_out(self->restore->options->folder, self->local.below))
        return;
    if (self->facts.now == PLAN_ABSENT)
        step_make_parents(self);
    else if (self->rollback.is_dry)
        step_report_change(self, nullptr);
    else if (!take_away(self))
        return;
    look(self);
    step_load_metadata(self);
    if (!self->restore->result->is_aborted)
        step_make_directory(self);
}

static void
release(struct step *self)
{
    if (self->has_swap)
        swap_close(&self->swap);
    if (self->has_metadata)
        metadata_fini(&self->metadata);
    free(self->existing.moved_to);
    self->existing.moved_to = nullptr;
    self->has_swap = self->has_metadata = self->has_later_group = self->is_unvouched = false;
    self->doubted_rights = 0;
}

static void
finish(struct restore *self)
{
    restore_report_shared(self);
    restore_finish_directories(self);
}

const struct target folder_target = { has, restore_walk_folder, look, has_content, has_writer,
    seems_older, begins_with, keep, make_directory, may_change, fetch, publish, take_away, release,
    finish };
