/*
 * lanes - the threads that upload large files and databases, so that the watcher need not wait for them.
 *
 * The first lanes take files of any size. The others let files of a few MiB share the server's waits
 * for its disk, and work only while all files under way fit into one budget.
 */

#include "base/memory.h"
#include "base/names/database.h"
#include "base/system/nofollow.h"
#include "base/system/thread.h"
#include "client/mirror/tree_copy.h"
#include "client/mirror/watch/watcher.h"
#include "client/put.h"
#include "client/session.h"

#include <fcntl.h>
#include <sys/param.h>

enum {
    URGENT_BYTES = 64 << 20,
    MAIN_LANES = 3,
    CLIENTS_PART = 16, /* of the server's connections, as in client/tree/tasks.c */
};

struct watch_job *
lanes_queue(struct watcher *self, const struct copy_item *item, enum priority priority)
{
    return job_add(&self->large[item->size > URGENT_BYTES ? BACKGROUND : priority], item->path);
}

bool
lane_has(const struct lane *lane, const char *path)
{
    return lane->path &&
        (lane->database ? database_has_path(lane->path, path) : strcmp(lane->path, path) == 0);
}

bool
work_is_under_way(const struct watcher *self, const char *path)
{
    for (const struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane_has(lane, path))
            return true;
    return job_find(self->large[URGENT], path) || job_find(self->large[BACKGROUND], path);
}

static void
lane_run(void *context)
{
    struct lane *lane = context;
    struct knarr *knarr = lane->args->connect(&lane->plan.error);
    struct copy_item item = { .path = lane->path };

    copy_plan_clear(&lane->plan);
    if (!knarr) {
        lane->plan.has_failed = true;
    } else if (lane->database) {
        lane->plan.knarr = knarr;
        databases_run(lane);
    } else if (copy_stat_local(&lane->plan, &item) && !item.is_special) {
        lane->plan.knarr = knarr;
        copy_plan_item(&lane->plan, &item);
        lane->destroys = item.destroys;
        lane->has_compared = true;
        tree_send(&lane->plan, &watch_write_options);
    }
    knarr_close(&knarr);
    lane->is_done = true;
    wakeup_set(lane->wakeup);
}

bool
lanes_delay(struct watcher *self, const char *path)
{
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane_has(lane, path)) {
            job_add(&lane->delayed, path);
            return true;
        }
    return false;
}

/* A log may have begun its upload alone, before its database was there. */
static bool
must_wait(struct watcher *self, const struct watch_job *job)
{
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (job->is_database && lane->path && database_has_path(job->path, lane->path)) {
            job_add(&lane->delayed, job->path);
            return true;
        }
    return lanes_delay(self, job->path);
}

static void
lane_begin(struct watcher *self, struct lane *lane, const struct watch_job *job,
    enum priority priority)
{
    char *path = memory_print("%s", job->path);
    struct stat found = { .st_size = 0 };

    nofollow_stat(self->plan.top_fd, path, &found);
    *lane = (struct lane){ .priority = priority,
        .wakeup = self->wakeup,
        .args = self->args,
        .path = path,
        .bytes = (uint64_t) found.st_size,
        .stamp = local_stamp(&found),
        .plan = { .frontend = self->plan.frontend,
            .keeps_errors = true,
            .directory = self->top,
            .top_fd = fcntl(self->plan.top_fd, F_DUPFD_CLOEXEC, 0),
            .uri = self->plan.uri,
            .is_upload = true,
            .is_protected = protection_covers(self, path),
            .free_bytes = self->plan.free_bytes,
            .keeps_holes = self->plan.keeps_holes,
            .serves = self->plan.serves,
            .usual = self->plan.usual,
            .resends = job->resends,
            .known_stamp = job->stamp,
            .is_busy = job_find(self->resending.busy, path),
            .is_cancelled = &lane->is_cancelled } };
    lane->size = copy_space_for(&lane->plan,
        &(struct copy_item){ .path = path, .size = (uint64_t) found.st_size });
    self->plan.free_bytes -= MIN(self->plan.free_bytes, lane->size);
    if (job->is_database)
        databases_begin(self, lane, job);
    lane->thread = thread_start(lane_run, lane);
    if (!lane->thread)
        lane_run(lane);
}

static bool
is_spoiled(const struct watcher *self, const struct lane *lane)
{
    struct stat found;

    return !lane->is_cancelled && lane->plan.has_failed &&
        nofollow_stat(self->plan.top_fd, lane->path, &found) && local_stamp(&found) != lane->stamp;
}

static void
end_file(struct watcher *self, struct lane *lane)
{
    const bool is_sent = !lane->is_cancelled && !lane->plan.has_failed && lane->has_compared;

    if (!lane->is_cancelled) {
        work_record_result(self, lane->path, lane->plan.has_failed ? &lane->plan.error : NULL);
        resending_note_result(self, lane->path, &lane->plan);
    }
    protection_note(self, lane->path,
        (struct protection_look){ !is_sent,
            .local = &(struct copy_item){ .destroys = lane->destroys } });
    if (is_sent)
        work_note_sent(self, &lane->plan, false);
    if (!lane->plan.has_failed && !lane->has_compared) /* the file has gone */
        job_add(&lane->delayed, lane->path);
    if (is_spoiled(self, lane)) {
        pace_note_spoiled(self, lane->path);
        if (work_can_wait(self, lane->path))
            jobs_clear(&lane->delayed);
    }
    if (lane->is_cancelled)
        job_add(&lane->delayed, lane->path);
}

static void
lane_end(struct watcher *self, struct lane *lane)
{
    if (lane->thread)
        thread_join(&lane->thread);
    (lane->database ? databases_end : end_file)(self, lane);
    for (; lane->delayed; job_drop(&lane->delayed, lane->delayed))
        job_add(&self->paths[URGENT], lane->delayed->path)->is_deep = true;
    bytes_add(&self->plan.hashes.present, bytes_view(&lane->plan.hashes.present));
    copy_plan_fini(&lane->plan);
    free(lane->path);
    lane->path = NULL;
}

static bool
may_take(const struct watcher *self, const struct lane *lane, const struct watch_job *job)
{
    const uint64_t number = (uint64_t) (lane - self->lanes);
    const struct knarr *knarr = self->plan.knarr;
    struct stat found = { .st_size = 0 };

    if (number < MAIN_LANES)
        return true;
    if (job->is_database || !knarr || number >= knarr->clients_max / CLIENTS_PART)
        return false;
    nofollow_stat(self->plan.top_fd, job->path, &found);
    uint64_t bytes = (uint64_t) found.st_size;

    for (const struct lane *other = self->lanes; other < self->lanes + LANES; other++)
        bytes += other->path ? other->bytes : 0;
    return bytes <= put_bytes_at_once(knarr);
}

/*
 * Collect the finished lanes, and start waiting files.  The first lane stays free for urgent files
 * of a moderate size.
 */
void
lanes_step(struct watcher *self)
{
    wakeup_clear(self->wakeup);
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && lane->is_done)
            lane_end(self, lane);
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++) {
        for (enum priority priority = URGENT;
             priority < (lane == self->lanes ? BACKGROUND : PRIORITIES); priority++)
            for (struct watch_job **queue = &self->large[priority]; *queue && !lane->path;
                 job_drop(queue, *queue))
                if (!watch_reaches(self, (*queue)->path))
                    protection_pass_to_parent(self, (*queue)->path);
                else if (!may_take(self, lane, *queue))
                    return;
                else if (!must_wait(self, *queue))
                    lane_begin(self, lane, *queue, priority);
    }
}

void
work_cancel(struct watcher *self, const char *path)
{
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && watch_is_within(lane->path, path))
            lane->is_cancelled = true;
}

void
lanes_close(struct watcher *self)
{
    work_cancel(self, "");
    for (struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path)
            lane_end(self, lane);
}
