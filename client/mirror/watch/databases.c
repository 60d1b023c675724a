/*
 * databases - sends each SQLite database through a lane, whatever its size (sqlite/upload.h).
 *
 * All work on a path passes examine() in work.c, whether it comes from an event, a comparison or a
 * retry. There, any part of a database becomes one job for its NAME, so no part ever travels alone.
 *
 * A database that is too busy for a reading stays a failed path, and is tried again like one. But its
 * last good copy stays, too, so the status names it only after an hour, or when `wait` needs it.
 */
#include "client/mirror/watch/watcher.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/mirror/sqlite/decide.h"
#include "client/mirror/sqlite/upload.h"

#include <unistd.h>

struct database_lane {
    struct sqlite_upload upload;
    enum sqlite_outcome outcome;
};

/* ---- which files ----------------------------------------------------------------------------- */

/*
 * A database consists of whole pages, so we open hardly any other file. If we cannot read the file, we
 * say `if_unreadable`.
 */
static bool
is_database(struct watcher *self, const struct copy_item *item, bool if_unreadable)
{
    char start[sizeof DATABASE_MAGIC];
    ssize_t got;
    int fd;

    if (!S_ISREG(item->local.mode) || !database_may_have_size(item->size) ||
        copy_ignores(&self->plan, item))
        return false;
    fd = nofollow_open_file(self->plan.top_fd, item->path);
    if (fd < 0)
        return if_unreadable;
    got = disk_read_all(fd, start, sizeof start, 0);
    close(fd);
    if (got < 0)
        return if_unreadable;
    return got == sizeof start && memcmp(start, DATABASE_MAGIC, sizeof start) == 0;
}

/* A log must not go alone just because we cannot read its database. */
static bool
find_for_log(struct watcher *self, const char *path, struct copy_item *main)
{
    *main = (struct copy_item){ .path = database_of_log(path) };
    if (main->path && !left_out_covers(self, main->path) && copy_stat_local(&self->plan, main) &&
        is_database(self, main, true))
        return true;
    free(main->path);
    return false;
}

bool
databases_find(struct watcher *self, const struct copy_item *local, struct copy_item *main)
{
    if (!is_database(self, local, false))
        return S_ISREG(local->local.mode) && find_for_log(self, local->path, main);
    *main = *local;
    main->path = memory_print("%s", local->path);
    return true;
}

bool
databases_explain_removal(struct watcher *self, const struct copy_item *stored)
{
    struct copy_item main;
    const bool is_log = !stored->is_directory && find_for_log(self, stored->path, &main);

    if (is_log)
        free(main.path);
    return is_log;
}

bool
databases_find_for_gone(struct watcher *self, char *path, struct copy_item *main)
{
    struct copy_item stored = { .path = path };

    if (!find_for_log(self, path, main))
        return false;
    copy_stat_remote(&self->plan, &stored);
    free(stored.hash);
    if (stored.is_directory)
        free(main->path);
    return !stored.is_directory;
}

/*
 * The server must not repeat a rename that brings a NAME and a log together:
 *
 *     1. A program closes its database, which removes db-wal, and renames a new file over db.
 *     2. We repeat the rename at once, while the removal waits for its turn.
 *     3. The server has the new db with the old db-wal.
 *
 * Test: a_renamed_database_does_not_meet_the_old_log.
 */
bool
databases_forbid_move(struct watcher *self, const struct copy_item *to)
{
    struct copy_item main;
    bool forbids;

    if (!databases_find(self, to, &main))
        return false;
    forbids = strcmp(main.path, to->path) != 0 || work_is_under_way(self, main.path);
    for (enum database_part part = 0; part < PART_SHM && !forbids; part++) {
        struct copy_item log = { .path = database_path(main.path, part) };

        forbids = copy_stat_remote(&self->plan, &log) || self->plan.has_failed;
        free(log.hash);
        free(log.path);
    }
    free(main.path);
    return forbids;
}

/* If we know that the server has NAME, a change of the log costs no reading of NAME. */
void
databases_queue(struct watcher *self, const struct copy_item *main, bool is_missing,
    enum priority priority)
{
    struct copy_item stored = { .path = main->path };
    struct watch_job *job;

    if (!resending_prepare(self, main, false, false))
        return;
    job = lanes_queue(self, main, priority);
    job->is_database = true;
    job->resends |= is_missing;
    job->converts |= self->plan.resends;
    resending_finish(self);
    if (copy_stat_remote(&self->plan, &stored) && stored.size == main->size &&
        stored.mtime_ns == main->mtime_ns &&
        hash_cache_knows(&self->plan.hashes, main->stamp, stored.hash))
        job->stamp = main->stamp;
    else
        job->stamp = 0;
    free(stored.hash);
}

/* ---- in a lane ------------------------------------------------------------------------------- */

/* What is no regular file, or no business of ours, is left to the ordinary work. */
static bool
is_excluded(struct watcher *self, char *path)
{
    struct copy_item item = { .path = path };

    if (copy_ignores(&self->plan, &item) ||
        (copy_stat_local(&self->plan, &item) && !S_ISREG(item.local.mode)))
        return true;
    return copy_ignores(&self->plan, &item);
}

void
databases_begin(struct watcher *self, struct lane *lane, const struct watch_job *job)
{
    lane->database = memory_new(sizeof *lane->database);
    lane->database->upload = (struct sqlite_upload){ .plan = &lane->plan,
        .name = lane->path,
        .options = &watch_write_options,
        .gives_up_copy = job->converts };
    lane->database->outcome = SQLITE_UPLOAD_FAILED;
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        AUTO_FREE char *path = database_path(lane->path, part);
        const struct watch_job *absent = job_find(self->absences.paths, path);

        lane->database->upload.is_excluded[part] = part != PART_MAIN && is_excluded(self, path);
        lane->database->upload.is_protected[part] = protection_covers(self, path) ||
            (part != PART_MAIN && absent && absent->is_held &&
                !nofollow_stat(self->plan.top_fd, path, &(struct stat){}));
    }
    pace_note_database(self, lane->path);
}

void
databases_run(struct lane *lane)
{
    lane->database->outcome = sqlite_upload(&lane->database->upload);
}

static void
note_part(struct watcher *self, const struct sqlite_result *part, bool is_compared)
{
    const struct copy_item *item = &part->item;

    if (item->needs_copy || (is_compared && part->is_local))
        work_note_item(self, item);
    if (!is_compared)
        return;
    if (!part->is_local && !part->is_stored)
        owners_follow_move(self, item, nullptr);
    protection_note(self, item->path,
        (struct protection_look){ .local = part->is_local ? item : nullptr,
            .is_stored = part->is_stored });
}

static void
note_failure(struct watcher *self, const struct lane *lane)
{
    struct watch_job *job = job_find(self->failed, lane->path);
    const bool is_named = job && !job->is_excused && job->busy_since_ms > 0;

    work_record_result(self, lane->path, lane->plan.has_failed ? &lane->plan.error : nullptr);
    resending_note_result(self, lane->path, &lane->plan);
    job = job_find(self->failed, lane->path);
    if (!job || lane->database->outcome != SQLITE_UPLOAD_BUSY)
        return;
    if (job->busy_since_ms == 0)
        job->busy_since_ms = clock_ms();
    job->is_excused = !sqlite_names_busy((struct busy_facts){ clock_ms() - job->busy_since_ms,
        self->flushed != self->flushes, is_named });
}

void
databases_end(struct watcher *self, struct lane *lane)
{
    struct sqlite_upload *upload = &lane->database->upload;
    const enum sqlite_outcome outcome = lane->database->outcome;
    const bool is_compared =
        !lane->is_cancelled && (outcome == SQLITE_UPLOAD_DONE || outcome == SQLITE_UPLOAD_HELD);

    if (!lane->is_cancelled)
        note_failure(self, lane);
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        AUTO_FREE char *path = database_path(lane->path, part);

        if (upload->parts[part].item.path && !upload->is_excluded[part])
            note_part(self, &upload->parts[part], is_compared);
        if (lane->is_cancelled || outcome == SQLITE_UPLOAD_GONE)
            job_add(&lane->delayed, path);
    }
    if (self->plan.serves && upload->is_in_use && HASH_COUNT(self->resending.busy) < JOBS_MAX)
        job_add(&self->resending.busy, lane->path);
    self->absences.is_outdated = true;
    pace_note_database(self, lane->path);
    sqlite_upload_fini(upload);
    free(lane->database);
    lane->database = nullptr;
}
