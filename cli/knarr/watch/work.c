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
enum { AGAIN_MS = 1000, DOUBLINGS_MAX = 8 };

/* No writer waits for the watcher, so the watcher waits for no backup. */
const struct knarr_write_options watch_wish = { .acks = 0 };

struct job *
job_find(struct job *queue, const char *path)
{
    struct job *job;

    HASH_FIND_STR(queue, path, job);
    return job;
}

struct job *
job_add(struct job **queue, const char *path)
{
    struct job *job = job_find(*queue, path);

    if (!job) {
        job = memory_new(sizeof *job + strlen(path) + 1);
        strcpy(job->path, path);
        HASH_ADD_STR(*queue, path, job);
    }
    return job;
}

void
job_drop(struct job **queue, struct job *job)
{
    if (!job)
        return;
    HASH_DEL(*queue, job);
    free(job->reason);
    free(job);
}

void
jobs_clear(struct job **queue)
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
work_note(struct watcher *self, const char *path, const char *error)
{
    struct job *job = job_find(self->later, path);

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
        job->due_ms = clock_ms() + ((uint64_t) AGAIN_MS << job->failures);
        job->is_excused = self->has_compared;
        job->failures += job->failures < DOUBLINGS_MAX;
    }
}

static const char *
error_of(const struct watcher *self)
{
    return self->plan.code != EXIT_DONE || self->plan.is_over ? self->error.text : NULL;
}

/* ---- large files ----------------------------------------------------------------------------- */

static void
lane_run(void *context)
{
    struct lane *lane = context;
    struct call call = { .command = NULL };
    struct item item = { .path = lane->path };

    call_divert(&lane->error);
    copy_plan_clear(&lane->plan);
    if (!call_connect(&call)) {
        lane->plan.code = EXIT_FAILED;
    } else if (copy_look_here(&lane->plan, &item) && !item.is_special) {
        lane->plan.knarr = call.knarr;
        copy_plan_item(&lane->plan, &item);
        folder_send(&lane->plan, &watch_wish);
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
lane_begin(struct watcher *self, struct lane *lane, const char *path, enum rank rank)
{
    *lane = (struct lane){ .rank = rank,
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
        call_divert(&self->error);
    }
}

static void
lane_end(struct watcher *self, struct lane *lane)
{
    if (lane->thread)
        thread_join(&lane->thread);
    if (!lane->is_cancelled)
        work_note(self, lane->path, lane->plan.code != EXIT_DONE ? lane->error.text : NULL);
    if (lane->is_stale || lane->is_cancelled)
        job_add(&self->paths[URGENT], lane->path)->is_deep = true;
    bytes_add(&self->plan.proofs.present, bytes_view(&lane->plan.proofs.present));
    copy_plan_fini(&lane->plan);
    free(lane->path);
    lane->path = NULL;
}

/*
 * Collect the finished lanes, and start waiting files.  The first lane stays free for urgent files
 * of a moderate size.
 */
static void
keep_lanes(struct watcher *self)
{
    wakeup_clear(self->wakeup);
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++) {
        if (lane->path && lane->is_done)
            lane_end(self, lane);
        for (enum rank rank = URGENT; rank < (lane == self->lanes ? PATIENT : RANKS); rank++)
            for (struct job **queue = &self->large[rank]; *queue && !lane->path;
                 job_drop(queue, *queue))
                if (watch_reaches(self, (*queue)->path) && !waits_for_lane(self, (*queue)->path))
                    lane_begin(self, lane, (*queue)->path, rank);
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
examine(struct watcher *self, struct job *job, enum rank rank)
{
    struct copy_plan *plan = &self->plan;
    struct item item = { .path = job->path }, there = item;
    bool is_large;

    if (waits_for_lane(self, job->path))
        return false;
    if (!watch_reaches(self, job->path)) /* the parent has its own job */
        return true;
    if (!copy_look_here(plan, &item)) {
        if (!error_of(self) && copy_look_there(plan, &there) && !copy_ignores(plan, &there))
            guard_note(self, job->path, there.is_directory);
        free(there.hash);
        return true;
    }
    if (*job->path && copy_ignores(plan, &item))
        return true;
    is_large = !item.is_directory && item.size > SMALL_BYTES;
    if (is_large) {
        item.is_new = !copy_look_there(plan, &there);
        item.is_blocked = there.is_directory;
        free(there.hash);
        job_add(&self->large[item.size > URGENT_BYTES ? PATIENT : rank], job->path);
    } else if (*job->path) {
        item.is_new = true;
        copy_plan_item(plan, &item);
    }
    self->shrunk -= self->shrunk > 0 && item.is_new && !item.is_directory;
    if (item.is_blocked && !item.replaces_link) {
        guard_note(self, job->path, !item.is_directory);
        self->is_held |= self->is_first && rank == PATIENT;
    } else if (item.is_directory && (job->is_deep || job_find(self->later, job->path))) {
        job_add(&self->listings[rank], job->path);
        return false;
    }
    return !is_large;
}

/* Send at most `most` paths together. After an error, each path goes alone, to find the culprit. */
static void
send_paths(struct watcher *self, enum rank rank, size_t most)
{
    const uint64_t until_ms = clock_ms() + SLICE_MS;
    struct job **queue = &self->paths[rank], *job = *queue;
    bool is_complete[KNARR_BATCH_FILES], has_failed;
    size_t count = 0;

    copy_plan_clear(&self->plan);
    for (; job && count < most && !error_of(self) && self->plan.bytes_missing < SLICE_BYTES &&
         clock_ms() < until_ms;
         job = job->hh.next)
        is_complete[count++] = examine(self, job, rank);
    folder_send(&self->plan, &watch_wish);
    has_failed = error_of(self);
    for (size_t i = 0; i < count && *queue && !self->plan.is_over; i++) {
        if (has_failed && count > 1) {
            send_paths(self, rank, 1);
            continue;
        }
        if (has_failed || is_complete[i])
            work_note(self, (*queue)->path, error_of(self));
        job_drop(queue, *queue);
    }
}

/* ---- listings -------------------------------------------------------------------------------- */

struct listing {
    struct watcher *watcher;
    enum rank rank;
    bool has_news; /* of a loss */
};

/*
 * Queue an entry that differs, or report a lost entry to the guard.  With --no-delete, extra files
 * on the server are normal.
 */
static void
take_difference(void *context, const struct item *item, bool is_extra)
{
    struct listing *listing = context;
    struct watcher *self = listing->watcher;

    if (!is_extra) {
        job_add(&self->paths[listing->rank], item->path)->is_deep = true;
    } else if (!options.no_delete || self->is_held) {
        listing->has_news |=
            !job_find(self->lost, item->path) && !job_find(self->doomed, item->path);
        guard_note(self, item->path, item->is_directory);
    }
}

/*
 * Watch and compare the next queued directory.  A directory that has become empty without events
 * may be the mount point of an absent disk.
 */
static void
list_directory(struct watcher *self, enum rank rank)
{
    struct item item = { .path = self->listings[rank]->path };
    struct listing listing = { self, rank, false };

    copy_plan_clear(&self->plan);
    if (watch_reaches(self, item.path) && copy_look_here(&self->plan, &item) && item.is_directory) {
        bool is_hollow;

        events_mark(self, &item);
        is_hollow = copy_glance(&self->plan, &item, take_difference, &listing);
        if (listing.has_news && rank == PATIENT && self->is_comparing)
            self->is_held |= is_hollow || self->is_first;
        if (!*item.path)
            self->is_hollow = is_hollow && options.no_delete;
    }
    if (self->plan.is_over)
        return;
    work_note(self, item.path, error_of(self));
    job_drop(&self->listings[rank], self->listings[rank]);
}

/*
 * Return true if a listing can run.  A listing fills the other queues, and so waits until these
 * queues are short.
 */
static bool
may_list(const struct watcher *self, enum rank rank)
{
    return self->listings[rank] && HASH_COUNT(self->paths[rank]) < KNARR_BATCH_FILES &&
        HASH_COUNT(self->large[rank]) < JOBS_MAX;
}

bool
work_is_ready(const struct watcher *self)
{
    return self->paths[URGENT] || self->paths[PATIENT] || may_list(self, URGENT) ||
        may_list(self, PATIENT);
}

void
work_step(struct watcher *self)
{
    for (enum rank rank = URGENT; rank < RANKS; rank++) {
        const uint64_t until_ms = clock_ms() + SLICE_MS;

        while (may_list(self, rank) && !self->plan.is_over && clock_ms() < until_ms)
            list_directory(self, rank);
        if (self->paths[rank])
            send_paths(self, rank, KNARR_BATCH_FILES);
    }
    keep_lanes(self);
}

void
work_close(struct watcher *self)
{
    work_cancel(self, "");
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path)
            lane_end(self, lane);
    for (enum rank rank = URGENT; rank < RANKS; rank++) {
        jobs_clear(&self->paths[rank]);
        jobs_clear(&self->listings[rank]);
        jobs_clear(&self->large[rank]);
    }
    jobs_clear(&self->later);
    jobs_clear(&self->doomed);
}
