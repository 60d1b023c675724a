/*
 * work - the queues of a watcher. Each step takes a short slice of every queue.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "base/system/thread.h"
#include "cli/knarr/commands/folder.h"
#include "cli/knarr/options.h"
#include "cli/knarr/watch/watcher.h"

#include <errno.h>
#include <fcntl.h>

enum { SMALL_BYTES = 1 << 20, SLICE_BYTES = 4 << 20, URGENT_BYTES = 64 << 20 };
enum { RETRY_MS = 1000, DOUBLINGS_MAX = 8 };

/* No writer waits for the watcher, so the watcher waits for no backup. */
const struct knarr_write_options watch_write_options = { .acks = 0 };

struct watch_job *
job_find(struct watch_job *queue, const char *path)
{
    struct watch_job *job;

    HASH_FIND_STR(queue, path, job);
    return job;
}

struct watch_job *
job_add(struct watch_job **queue, const char *path)
{
    struct watch_job *job = job_find(*queue, path);

    if (!job) {
        job = memory_new(sizeof *job + strlen(path) + 1);
        strcpy(job->path, path);
        HASH_ADD_STR(*queue, path, job);
    }
    return job;
}

void
job_drop(struct watch_job **queue, struct watch_job *job)
{
    if (!job)
        return;
    HASH_DEL(*queue, job);
    free(job->reason);
    free(job);
}

void
jobs_clear(struct watch_job **queue)
{
    while (*queue)
        job_drop(queue, *queue);
}

bool
watch_is_within(const char *path, const char *outer)
{
    const size_t length = strlen(outer);

    return length == 0 ||
        (strncmp(path, outer, length) == 0 && (!path[length] || path[length] == '/'));
}

bool
watch_reaches(const struct watcher *self, const char *path)
{
    const char *slash = strrchr(path, '/');
    struct stat found;
    char *parent;
    bool reaches;

    if (!slash)
        return true;
    parent = memory_copy(path, (size_t) (slash - path));
    if (nofollow_stat(self->plan.top_fd, parent, &found))
        reaches = S_ISDIR(found.st_mode);
    else
        reaches = errno != ENOENT && errno != ENOTDIR;
    free(parent);
    return reaches;
}

/*
 * Record the result for a path, and schedule a retry after an error.  After an event, the first
 * failure is excused: often the file has just changed, or has gone.
 */
void
work_record_result(struct watcher *self, const char *path, const char *error)
{
    struct watch_job *job = job_find(self->later, path);

    if (!error && job && job->reason) {
        free(job->reason); /* the job stays, because the file may be open */
        job->reason = NULL;
        job->failures = 0;
        job->due_ms = 0;
    } else if (error && !job && HASH_COUNT(self->later) >= JOBS_MAX) {
        self->has_dropped = true;
    } else if (error) {
        job = job_add(&self->later, path);
        free(job->reason);
        job->reason = memory_print("%s", error);
        job->due_ms = clock_ms() + ((uint64_t) RETRY_MS << job->failures);
        job->gets_silent_retry = self->has_compared;
        job->failures += job->failures < DOUBLINGS_MAX;
    }
}

static const char *
error_of(const struct watcher *self)
{
    return self->plan.code != EXIT_DONE || self->plan.is_aborted ? self->error.text : NULL;
}

/* ---- large files ----------------------------------------------------------------------------- */

static void
lane_run(void *context)
{
    struct lane *lane = context;
    struct call call = { .command = NULL };
    struct copy_item item = { .path = lane->path };

    call_capture_errors(&lane->error);
    copy_plan_clear(&lane->plan);
    if (!call_connect(&call)) {
        lane->plan.code = EXIT_FAILED;
    } else if (copy_stat_local(&lane->plan, &item) && !item.is_special) {
        lane->plan.knarr = call.knarr;
        copy_plan_item(&lane->plan, &item);
        folder_send(&lane->plan, &watch_write_options);
    }
    knarr_close(&call.knarr);
    lane->is_done = true;
    wakeup_set(lane->wakeup);
}

/*
 * Return true if a lane is sending the path, and queue the path behind that upload.  Two uploads
 * could overtake each other.
 */
static bool
waits_for_lane(struct watcher *self, const char *path)
{
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && strcmp(lane->path, path) == 0) {
            lane->is_stale = true;
            return true;
        }
    return false;
}

static void
lane_begin(struct watcher *self, struct lane *lane, const char *path, enum priority priority)
{
    *lane = (struct lane){ .priority = priority,
        .wakeup = self->wakeup,
        .path = memory_print("%s", path),
        .plan = { .directory = self->top,
            .top_fd = fcntl(self->plan.top_fd, F_DUPFD_CLOEXEC, 0),
            .uri = self->plan.uri,
            .is_upload = true,
            .is_cancelled = &lane->is_cancelled } };
    lane->thread = thread_start(lane_run, lane);
    if (!lane->thread) {
        lane_run(lane);
        call_capture_errors(&self->error);
    }
}

static void
lane_end(struct watcher *self, struct lane *lane)
{
    if (lane->thread)
        thread_join(&lane->thread);
    if (!lane->is_cancelled)
        work_record_result(self, lane->path,
            lane->plan.code != EXIT_DONE ? lane->error.text : NULL);
    if (lane->is_stale || lane->is_cancelled)
        job_add(&self->paths[URGENT], lane->path)->is_deep = true;
    bytes_add(&self->plan.hashes.present, bytes_view(&lane->plan.hashes.present));
    copy_plan_fini(&lane->plan);
    free(lane->path);
    lane->path = NULL;
}

/*
 * Collect the finished lanes, and start waiting files.  The first lane stays free for urgent files
 * of a moderate size.
 */
static void
run_lanes(struct watcher *self)
{
    wakeup_clear(self->wakeup);
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++) {
        if (lane->path && lane->is_done)
            lane_end(self, lane);
        for (enum priority priority = URGENT;
             priority < (lane == self->lanes ? BACKGROUND : PRIORITIES); priority++)
            for (struct watch_job **queue = &self->large[priority]; *queue && !lane->path;
                 job_drop(queue, *queue))
                if (watch_reaches(self, (*queue)->path) && !waits_for_lane(self, (*queue)->path))
                    lane_begin(self, lane, (*queue)->path, priority);
    }
}

void
work_cancel(struct watcher *self, const char *path)
{
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && watch_is_within(lane->path, path))
            lane->is_cancelled = true;
}

/* ---- paths ----------------------------------------------------------------------------------- */

/*
 * Compare a path, and pass its work to the plan, a queue or the guard.  False: a listing or a lane
 * continues the job.
 */
static bool
examine(struct watcher *self, struct watch_job *job, enum priority priority)
{
    struct copy_plan *plan = &self->plan;
    struct copy_item item = { .path = job->path }, there = item;
    bool is_large;

    if (waits_for_lane(self, job->path))
        return false;
    if (!watch_reaches(self, job->path)) /* the parent has its own job */
        return true;
    if (!copy_stat_local(plan, &item)) {
        if (!error_of(self) && copy_stat_remote(plan, &there) && !copy_ignores(plan, &there))
            guard_add_loss(self, job->path, there.is_directory);
        free(there.hash);
        return true;
    }
    if (*job->path && copy_ignores(plan, &item))
        return true;
    is_large = !item.is_directory && item.size > SMALL_BYTES;
    if (is_large) {
        item.is_new = !copy_stat_remote(plan, &there);
        item.is_blocked = there.is_directory;
        free(there.hash);
        job_add(&self->large[item.size > URGENT_BYTES ? BACKGROUND : priority], job->path);
    } else if (*job->path) {
        item.is_new = true;
        copy_plan_item(plan, &item);
    }
    self->recent_removals -= self->recent_removals > 0 && item.is_new && !item.is_directory;
    if (item.is_blocked && !item.replaces_link) {
        guard_add_loss(self, job->path, !item.is_directory);
        self->is_held |= self->is_first && priority == BACKGROUND;
    } else if (item.is_directory && (job->is_deep || job_find(self->later, job->path))) {
        job_add(&self->listings[priority], job->path);
        return false;
    }
    return !is_large;
}

/* Send at most `most` paths together. After an error, each path goes alone, to find the culprit. */
static void
send_paths(struct watcher *self, enum priority priority, size_t most)
{
    const uint64_t until_ms = clock_ms() + SLICE_MS;
    struct watch_job **queue = &self->paths[priority], *job = *queue;
    bool is_complete[KNARR_BATCH_FILES], has_failed;
    size_t count = 0;

    copy_plan_clear(&self->plan);
    for (; job && count < most && !error_of(self) && self->plan.bytes_missing < SLICE_BYTES &&
         clock_ms() < until_ms;
         job = job->hh.next)
        is_complete[count++] = examine(self, job, priority);
    folder_send(&self->plan, &watch_write_options);
    has_failed = error_of(self);
    for (size_t i = 0; i < count && *queue && !self->plan.is_aborted; i++) {
        if (has_failed && count > 1) {
            send_paths(self, priority, 1);
            continue;
        }
        if (has_failed || is_complete[i])
            work_record_result(self, (*queue)->path, error_of(self));
        job_drop(queue, *queue);
    }
}

/* ---- listings -------------------------------------------------------------------------------- */

struct listing {
    struct watcher *watcher;
    enum priority priority;
    bool has_new_loss; /* of a loss */
};

/*
 * Queue an entry that differs, or report a lost entry to the guard.  With --no-delete, extra files
 * on the server are normal.
 */
static void
take_difference(void *context, const struct copy_item *item, bool is_extra)
{
    struct listing *listing = context;
    struct watcher *self = listing->watcher;

    if (!is_extra) {
        job_add(&self->paths[listing->priority], item->path)->is_deep = true;
    } else if (!options.no_delete || self->is_held) {
        listing->has_new_loss |=
            !job_find(self->lost, item->path) && !job_find(self->approved, item->path);
        guard_add_loss(self, item->path, item->is_directory);
    }
}

/*
 * Watch and compare the next queued directory.  A directory that has become empty without events
 * may be the mount point of an absent disk.
 */
static void
list_directory(struct watcher *self, enum priority priority)
{
    struct copy_item item = { .path = self->listings[priority]->path };
    struct listing listing = { self, priority, false };

    copy_plan_clear(&self->plan);
    if (watch_reaches(self, item.path) && copy_stat_local(&self->plan, &item) &&
        item.is_directory) {
        bool is_emptied;

        events_watch(self, &item);
        is_emptied = copy_list_differences(&self->plan, &item, take_difference, &listing);
        if (listing.has_new_loss && priority == BACKGROUND && self->is_comparing)
            self->is_held |= is_emptied || self->is_first;
        if (!*item.path)
            self->is_emptied = is_emptied && options.no_delete;
    }
    if (self->plan.is_aborted)
        return;
    work_record_result(self, item.path, error_of(self));
    job_drop(&self->listings[priority], self->listings[priority]);
}

/*
 * Return true if a listing can run.  A listing fills the other queues, and so waits until these
 * queues are short.
 */
static bool
may_list(const struct watcher *self, enum priority priority)
{
    return self->listings[priority] && HASH_COUNT(self->paths[priority]) < KNARR_BATCH_FILES &&
        HASH_COUNT(self->large[priority]) < JOBS_MAX;
}

bool
work_is_ready(const struct watcher *self)
{
    return self->paths[URGENT] || self->paths[BACKGROUND] || may_list(self, URGENT) ||
        may_list(self, BACKGROUND);
}

void
work_step(struct watcher *self)
{
    for (enum priority priority = URGENT; priority < PRIORITIES; priority++) {
        const uint64_t until_ms = clock_ms() + SLICE_MS;

        while (may_list(self, priority) && !self->plan.is_aborted && clock_ms() < until_ms)
            list_directory(self, priority);
        if (self->paths[priority])
            send_paths(self, priority, KNARR_BATCH_FILES);
    }
    run_lanes(self);
}

void
work_close(struct watcher *self)
{
    work_cancel(self, "");
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path)
            lane_end(self, lane);
    for (enum priority priority = URGENT; priority < PRIORITIES; priority++) {
        jobs_clear(&self->paths[priority]);
        jobs_clear(&self->listings[priority]);
        jobs_clear(&self->large[priority]);
    }
    jobs_clear(&self->later);
    jobs_clear(&self->approved);
}
