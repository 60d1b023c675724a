/*
 * folder - restores into a watched folder, with the caller's rights. The server and the watcher never
 * write there, and the watcher then copies the restored files like any others.
 *
 *     the folder has                without --overwrite    with --overwrite
 *     no such entry                 restored               restored
 *     the same content              nothing                gets the earlier owner and mode; see owners.c
 *     that content, and then more   stays                  stays, unless you name the file itself
 *     other content                 stays                  replaced; see client/tree/swap.h
 *
 * A file comes from the primary if nothing has changed it there since the time, or if there is no
 * --at. Otherwise it comes from the backups; but see rescue_only_copy().
 */
#include "cli/commands/restore/job.h"

#include "actors/manifest/thinning.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "base/system/nofollow.h"
#include "cli/line/options.h"
#include "cli/line/watched_path.h"
#include "client/result.h"
#include "client/tree/symlink.h"
#include "conf/service.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* ---- the folder ------------------------------------------------------------------------------ */

static bool
has_unit_here(const struct folder *folder)
{
    char unit[UNIT_NAME_BYTES];

    return *service_find_folder_unit(folder->directory, unit);
}

/*
 * Another machine may well have a directory with the same path, so the watcher tells us its machine.
 * Its unit is even better proof, because its sandbox keeps the host's name from the time of the start.
 * We have to guess if the watcher has not reported since a recovery. A new machine
 * lacks the folder itself, so we look for its parent.
 */
static bool
is_on_this_machine(const struct folder *folder)
{
    bool has_parent;
    char *parent;

    if ((!folder->state.is_external && !call_is_given(options.endpoint)) || has_unit_here(folder))
        return true;
    if (folder->state.machine != 0)
        return folder->state.machine == folder_this_machine();
    parent = view_dup(path_parent(view_of(folder->directory)));
    has_parent = local_is_directory(parent);
    free(parent);
    return has_parent;
}

/* The directory may be missing, and then the nearest one above it counts. */
bool
restore_add_sudo_for(const char *directory)
{
    char *copy = memory_print("%s", directory), *nearest = copy;
    struct stat found = { .st_uid = geteuid() };
    bool is_foreign;

    while (stat(nearest, &found) != 0 && strlen(nearest) > 1)
        nearest = dirname(nearest);
    is_foreign = found.st_uid != geteuid() && access(nearest, W_OK) != 0 && errno == EACCES;
    if (is_foreign)
        remedy_reader.rights = RIGHTS_NONE;
    free(copy);
    return is_foreign;
}

/* Return true if we may write to the folder. Otherwise print the command that may. */
static bool
may_write(struct restore *self, const struct folder *folder)
{
    char *arguments = restore_arguments(self, self->top, options.at, self->rollback.overwrites);
    const char *uri = self->writer->arguments[0];
    const bool is_here = is_on_this_machine(folder);
    const bool is_trusted = watched_path_is_trusted(folder) || has_unit_here(folder);

    if (is_here)
        restore_add_sudo_for(folder->directory);
    if (!is_here)
        call_failed("the folder %s is on another machine. To restore it, go to that machine, and "
                    "run " CMD "knarr restore %s" CMD_END,
            folder->directory, arguments);
    else if (!is_trusted) /* or else a server could choose where we write */
        call_failed("%s follows a watched folder. To write into that folder, give its local "
                    "path: " CMD "knarr restore %s" CMD_END,
            uri, arguments);
    free(arguments);
    return is_here && is_trusted;
}

/* "2026-05-12T10.02.03.250": FAT has no colons. */
static void
name_time(char name[MOMENT_BYTES])
{
    moment_print(clock_wall_ns(), name);
    name[strlen("2026-05-12T10:02:03.250")] = '\0';
    for (char *colon = strchr(name, ':'); colon; colon = strchr(colon, ':'))
        *colon = '.';
}

bool
restore_folder_open(struct restore *self, const struct folder *settings)
{
    struct restore_folder *folder = &self->folder;
    struct knarr_result result = { .outcome = KNARR_DONE };

    folder->settings = settings;
    folder->copy = self->copies[settings - self->folders.at];
    if (!may_write(self, settings))
        return false;
    name_time(folder->time);
    folder->top_fd = local_open_top(settings->directory);
    if (folder->top_fd < 0 && errno != ENOENT)
        local_refuse(&result, settings->directory, "written", errno);
    return call_end(&result) == EXIT_DONE;
}

void
restore_folder_close(struct restore *self)
{
    if (self->folder.top_fd >= 0)
        close(self->folder.top_fd);
    restore_forget_directories(&self->folder);
}

const char *
restore_folder_below_top(const struct restore_folder *folder, const char *path)
{
    const char *rest = path + strlen(folder->copy);

    return rest + (*rest == '/');
}

/* Like lstat(). False: see errno. */
static bool
look(const struct restore_folder *folder, const char *path, struct stat *found)
{
    errno = ENOENT;
    return folder->top_fd >= 0 &&
        nofollow_stat(folder->top_fd, restore_folder_below_top(folder, path), found);
}

bool
restore_folder_lacks(const struct restore *self, const char *path)
{
    return !look(&self->folder, path, &(struct stat){ 0 });
}

uint64_t
restore_folder_size(const struct restore *self, const char *path)
{
    struct stat found;

    return look(&self->folder, path, &found) && S_ISREG(found.st_mode) ? (uint64_t) found.st_size
                                                                       : 0;
}

void
job_fail(struct job *self, const char *act, int error)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    /* To replace a file, we need rights on its directory, so that is what the advice must name. */
    char *culprit =
        view_dup(error == EACCES && self->is_occupied ? path_parent(view_of(self->local.path))
                                                      : view_of(self->local.path));

    local_refuse(&result, culprit, act, error);
    if ((error == EACCES || error == EPERM) && restore_add_sudo_for(culprit)) {
        char *reason = memory_print("%s cannot be %s: %s", culprit, act, strerror(error));

        result_set_reason(&result, view_of(reason)); /* without the advice to change its owner */
        self->restore->folder.needs_root = true;
        free(reason);
    }
    free(culprit);
    restore_check_path(self->task, self->path, &result);
    if (self->existing.moved_to)
        call_failed("what %s held is now in %s/%s", self->local.path,
            self->restore->folder.settings->directory, self->existing.moved_to);
}

void
job_note_change(const struct job *self)
{
    if (self->is_unvouched)
        restore_note_unvouched(self->restore, self->path);
}

void
job_report(const struct job *self, enum rollback_action action)
{
    const char *top = self->restore->folder.settings->directory, *moved = self->existing.moved_to;
    char *aside = moved ? memory_print("%s/%s", top, moved) : NULL;

    if (action >= ROLLBACK_CREATE)
        job_note_change(self);
    restore_report_file(self->restore, self->path, action, aside);
    if (self->earlier)
        restore_report_doubt(self->restore, self->earlier, action >= ROLLBACK_CREATE);
    free(aside);
}

bool
job_awaits_room(const struct job *self, int error)
{
    if (error != ENOSPC && error != EDQUOT)
        return false;
    tasks_await_turn(self->restore->tasks);
    return true;
}

/* ---- files ----------------------------------------------------------------------------------- */

/* Return true if the local entry begins with the wanted content. Its time proves nothing. */
static bool
begins_with_wanted(const struct job *self)
{
    const struct stat *found = &self->existing.found;
    const uint64_t size = (uint64_t) found->st_size;
    uint8_t hash[CONTENT_HASH_BYTES];
    char text[sizeof self->wanted->hash];

    if (size < self->wanted->size || S_ISLNK(found->st_mode) != symlink_is_marked(self->wanted) ||
        swap_hash(self->local, found, self->wanted->size, hash).length == 0)
        return false;
    if (self->earlier)
        return rollback_had_content(&self->task->rollback, self->path, content_hash_view(hash));
    hex_write(text, hash, sizeof hash);
    return strcmp(text, self->wanted->hash) == 0;
}

/*
 * Return true if the watcher has seen no change since the time. That is enough where we replace nothing
 * anyway, and so a deleted directory comes back without a read of the whole folder.
 */
static bool
seems_unchanged(const struct job *self)
{
    const struct stat *found = &self->existing.found;

    return !self->earlier && (uint64_t) found->st_size == self->wanted->size &&
        local_mtime_ns(found) == self->wanted->mtime_ns;
}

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
 * Return true if a backup has this content as the path's newest version, and will keep it for its whole
 * term. A backup is sure to keep only the first few versions that end on a day. One of these places may
 * have gone to an older version, if the backup was lagging. Without this count:
 *
 *     1. The user saves a thesis several times, and then restores it. We call her last chapter a version.
 *     2. She goes on working, and saves a few more times.
 *     3. An hour later, the backup thins the chapter out.
 */
static bool
stays_as_version(const struct job *self, const uint8_t hash[CONTENT_HASH_BYTES])
{
    struct rollback *rollback = &self->task->rollback;
    struct recent_versions recent = { .since_ns = rollback->began_ns - DAY_NS };
    struct earlier_listing listing = { { .at_ns = rollback->began_ns }, self->path, SCOPE_PATH,
        count_recent, .context = &recent, .rows = ROWS_ALL };
    struct knarr_result result;
    const bool is_counted = earlier_list(rollback->reader, &listing, &result) == KNARR_DONE;

    knarr_result_clear(&result);
    return is_counted && recent.count + 1 < DAILY_VERSIONS &&
        rollback_keeps_content(rollback, self->path, content_hash_view(hash));
}

static bool
is_kept_by_backup(const struct job *self)
{
    const struct stat *found = &self->existing.found;
    uint8_t hash[CONTENT_HASH_BYTES];

    return self->restore->asks_backups &&
        swap_hash(self->local, found, (uint64_t) found->st_size, hash).length > 0 &&
        stays_as_version(self, hash);
}

/* The content is right, so only the owner, the mode and the like may have to go back. */
static void
restore_metadata(struct job *self)
{
    if (!self->restore->rollback.overwrites)
        self->restore->folder.owners.differing += job_has_other_metadata(self);
    else
        job_update_metadata(self);
    job_report(self, ROLLBACK_UNCHANGED);
}

/*
 * The earlier owner and readers have never had the new bytes, so they get the file only where we are
 * undoing a `chown -R`. Otherwise:
 *
 *     1. Eve has an empty file in a shared directory.
 *     2. She renames Bob's private file to that name. It begins with her content, like any file.
 *     3. Root undoes some other mistake, and makes her its owner.
 */
static void
leave_grown(struct job *self)
{
    if (self->restore->rollback.overwrites && job_would_widen(self) &&
        !job_shares_wrong_owners(self))
        job_leave_metadata(self);
    else if (self->restore->rollback.overwrites)
        job_update_metadata(self);
    restore_report_growth(self->restore, self->path);
}

/* Another name of the file may lie outside the folder, and must not change hands with this one. */
static bool
needs_own_file(const struct job *self)
{
    const uint32_t owner = self->metadata.owners[PRINCIPAL_USER].id;

    return self->restore->rollback.overwrites && geteuid() == 0 && self->metadata.is_known &&
        self->existing.found.st_nlink > 1 && owner != self->existing.found.st_uid && owner != 0;
}

/* Deal with a local entry that stays. False: we must replace it. */
static bool
leave_existing(struct job *self)
{
    const bool overwrites = self->restore->rollback.overwrites;
    const bool has_grown = (uint64_t) self->existing.found.st_size > self->wanted->size;
    const bool is_named = strcmp(self->path, self->restore->top) == 0;

    if (S_ISDIR(self->existing.found.st_mode))
        job_report(self, ROLLBACK_KEEP_DIRECTORY);
    else if (needs_own_file(self))
        return false;
    else if ((!overwrites && seems_unchanged(self)) || (!has_grown && begins_with_wanted(self)))
        restore_metadata(self);
    else if (has_grown && !is_named && begins_with_wanted(self))
        leave_grown(self);
    else if (!overwrites)
        job_report(self, ROLLBACK_KEEP_CHANGED);
    else
        return false;
    return true;
}

static bool
take_bytes(void *job, const void *bytes, size_t length, uint64_t size)
{
    struct job *self = job;

    restore_count_bytes(self->task, length);
    return swap_take(&self->swap, bytes, length, size);
}

/* The watcher may send an attacker's bytes meanwhile, with the old size and time. So we look again. */
static void
fetch_from_primary(struct job *self, struct knarr_result *result)
{
    const struct knarr_read_options fresh = { KNARR_FRESH, .verifies = true };
    struct knarr *knarr = self->task->rollback.reader;
    struct knarr_entry after = { .since_ns = 0 };

    if (knarr_get(knarr, self->uri, 0, UINT64_MAX, take_bytes, self, &fresh, result) != KNARR_DONE)
        return;
    knarr_result_clear(result);
    if (knarr_describe(knarr, self->uri, call_copy_entry, &after, result) == KNARR_DONE &&
        after.since_ns != self->wanted->since_ns) {
        struct report changed;

        report_set(&changed, RETRY, CAUSE_CONFLICT, "%s has changed during the read", self->uri);
        result_report(result, RETRY, &changed);
    }
}

static bool
open_swap(struct job *self)
{
    const struct view parent = path_parent(view_of(self->path));
    char *entries;

    if (!swap_open(&self->swap, self->local, self->restore->tasks))
        return false;
    if (!self->swap.name)
        return true;
    entries = memory_print("%.*s/", VIEW(parent));
    if (restore_is_first(self->restore, entries))
        swap_remove_leftovers(&self->swap);
    free(entries);
    return true;
}

static bool
seal(struct job *self)
{
    unsigned shortfalls = 0;

    job_prepare_metadata(self, self->swap.directory);
    if (!swap_seal(&self->swap, &self->metadata, self->wanted->mtime_ns, &shortfalls))
        return false;
    job_note_shortfalls(self, shortfalls);
    return true;
}

/* Write the wanted file. An error of the server is in the result, and a local one in `swap`. */
static void
write_wanted(struct job *self, struct knarr_result *result)
{
    const struct rollback *rollback = &self->task->rollback;

    knarr_result_clear(result);
    result_init(result);
    if (open_swap(self) && self->earlier)
        earlier_get(rollback->reader, self->earlier, rollback->time.backup, 0, UINT64_MAX,
            take_bytes, self, result);
    else if (!self->swap.error)
        fetch_from_primary(self, result);
    if (result->outcome == KNARR_DONE && !self->swap.error && seal(self) &&
        swap_publish(&self->swap, self->is_occupied ? &self->existing : NULL) && !self->is_silent)
        job_report(self, self->is_occupied ? ROLLBACK_REPLACE : ROLLBACK_CREATE);
    swap_close(&self->swap);
}

static void
restore_file(struct job *self, struct knarr_result *result)
{
    if (self->is_occupied && leave_existing(self))
        return;
    if (self->restore->rollback.is_dry) {
        job_report(self, self->is_occupied ? ROLLBACK_REPLACE : ROLLBACK_CREATE);
        return;
    }
    if (self->is_occupied && self->existing.found.st_nlink > 1) {
        tasks_await_turn(self->restore->tasks); /* the task for another name changes its stamp */
        look(&self->restore->folder, self->path, &self->existing.found);
    }
    self->existing.is_safe = self->is_occupied && is_kept_by_backup(self);
    write_wanted(self, result);
    if (!self->swap.is_published && !self->existing.moved_to &&
        job_awaits_room(self, self->swap.error))
        write_wanted(self, result);
    if (result->outcome == KNARR_RETRY && strcmp(result->cause, cause_name(CAUSE_DAMAGED)) == 0)
        write_wanted(self, result); /* the server now looks for another copy */
    if (!self->swap.error)
        return;
    knarr_result_clear(result);
    result_init(result);
    job_fail(self, "written", self->swap.error);
}

/* ---- one path -------------------------------------------------------------------------------- */

/* The file would go to a cloud or another machine, and the watcher would then copy all of that. */
static void
refuse_hidden(const struct job *self)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    char *reason =
        memory_print("%s is not restored, because a mount hides its place. Unmount that, "
                     "and repeat the command",
            self->local.path);

    local_refuse(&result, self->local.path, "restored", EBUSY);
    result_set_reason(&result, view_of(reason));
    free(reason);
    restore_check_path(self->task, self->path, &result);
}

void
job_restore_version(struct job job, const struct knarr_entry *wanted,
    const struct earlier_entry *earlier, struct knarr_result *result)
{
    knarr_result_clear(result);
    result_init(result);
    job.wanted = wanted;
    job.earlier = earlier;
    job.is_unvouched &= earlier != NULL;
    if (folder_leaves_out(job.restore->folder.settings, job.local.below)) {
        if (!wanted->is_directory)
            refuse_hidden(&job);
        return;
    }
    job.is_occupied = look(&job.restore->folder, job.path, &job.existing.found);
    if (job.is_occupied && !options.at)
        return;
    if (!job.is_occupied)
        restore_parents(job.task, job.path);
    job.local.top_fd = job.restore->folder.top_fd;
    if (job.restore->is_aborted)
        return;
    job_load_metadata(&job);
    if (wanted->is_directory)
        job_restore_directory(&job);
    else
        restore_file(&job, result);
    metadata_fini(&job.metadata);
    free(job.existing.moved_to);
}

/* Return true if the folder lacks a file of the primary, and no backup keeps that content. */
static bool
is_only_on_primary(const struct job *self, const struct knarr_entry *present)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    if (!present->uri || present->is_directory || !restore_folder_lacks(self->restore, self->path))
        return false;
    for (size_t i = 0; i < sizeof hash && present->hash[0]; i++)
        sscanf(present->hash + 2 * i, "%2" SCNx8, &hash[i]);
    return !stays_as_version(self, hash);
}

/*
 * Put the primary's file into the folder, where it then counts as a changed file. Without this step:
 *
 *     1. The backups are away, so only the primary gets today's work.
 *     2. The folder loses many files, and the watcher keeps their copies.
 *     3. We create yesterday's version, and the watcher copies it over today's.
 *
 * Return true if the earlier version may follow.
 */
static bool
rescue_only_copy(struct job job, const struct knarr_entry *present, struct knarr_result *result)
{
    const struct rollback *rollback = &job.restore->rollback;

    if (rollback->is_dry && options.at) {
        job_report(&job, rollback->overwrites ? ROLLBACK_REPLACE : ROLLBACK_KEEP_CHANGED);
        return false;
    }
    job.is_silent = options.at;
    job_restore_version(job, present, NULL, result);
    if (result->outcome == KNARR_DONE)
        return options.at && !restore_folder_lacks(job.restore, job.path);
    return present->is_placeholder || strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_DAMAGED)) == 0;
}

/* Return true if the folder has a file at this path, which had none at the time. */
static bool
is_newer_file(const struct job *self)
{
    struct stat found;

    return restore_lists_newer(self->restore) && strcmp(self->path, self->restore->top) != 0 &&
        look(&self->restore->folder, self->path, &found) && !S_ISDIR(found.st_mode);
}

struct job
job_for(struct restore_task *task, const char *path, char uri[URI_BYTES_MAX + 1])
{
    struct restore *restore = task->restore;
    const struct restore_folder *folder = &restore->folder;

    return (struct job){ restore, task, path, path_to_uri_or_path(path, uri),
        { folder->top_fd, restore_folder_below_top(folder, path), restore_name(restore, path) },
        .existing.time = folder->time };
}

void
restore_into_folder(struct restore_task *task, const char *path,
    const struct earlier_entry *earlier)
{
    struct restore *self = task->restore;
    const struct rollback *rollback = &task->rollback;
    char uri[URI_BYTES_MAX + 1];
    struct job job = job_for(task, path, uri);
    struct described present = { .entry.uri = NULL };
    struct knarr_result result;
    const bool is_from_primary =
        knarr_describe(rollback->reader, uri, described_take, &present, &result) == KNARR_DONE &&
        (options.at ? rollback_is_answer(rollback, &present.entry, earlier) : !options.from);
    bool needs_earlier = earlier && earlier->exists;

    present.entry.attributes = present.attributes;
    job.is_unvouched = needs_earlier && restore_is_unvouched(earlier, &present.entry);
    if (result.outcome == KNARR_REFUSED) { /* the primary lacks the path */
        knarr_result_clear(&result);
        result_init(&result);
    }
    if (is_from_primary) {
        job_restore_version(job, &present.entry, NULL, &result);
        if (job_restore_unfilled(&job, &present.entry, &result) || result.outcome == KNARR_DONE)
            needs_earlier = false;
    } else if (needs_earlier && is_only_on_primary(&job, &present.entry)) {
        needs_earlier = rescue_only_copy(job, &present.entry, &result);
    }
    if (needs_earlier)
        job_restore_version(job, &earlier->entry, earlier, &result);
    else if (earlier && !earlier->exists && !is_from_primary)
        restore_report_doubt(self, earlier, false);
    if (!is_from_primary && !(earlier && earlier->exists) && is_newer_file(&job))
        restore_note_newer(self, path);
    if (!(needs_earlier && restore_older_version(task, earlier, &result)))
        restore_check_path(task, path, &result);
    free((char *) job.local.path);
}
