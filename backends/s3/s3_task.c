/*
 * A task is a change in progress.
 *
 *     task_begin ──▶ the content of a PUT ──▶ task_commit ──lock──▶ change_run ──▶ task_end
 *
 * Two changes run in sequence if the paths are equal or one path is above the other. All other
 * changes run concurrently. A task needs no thread until the task has the lock.
 *
 * A change with an unanswered request may still be executed, for some seconds or for the duration
 * of a copy. On a backup this is harmless: the wanted state is sent again and arrives later. But
 * after a failed change on the primary, the backups copy the primary's current state. So there the
 * failure is reported only when the state is certain.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/touched.h"
#include "base/clock.h"

#include <utlist.h>

static void
call_ended(struct backend *self, struct change *change, enum outcome outcome,
    const struct report *report)
{
    pool_unlock(self);
    touched_note(change);
    change->ended(change, outcome, report);
    pool_lock(self);
}

void
task_consumed(struct task *task, size_t bytes)
{
    struct backend *self = task->job.place;

    if (bytes == 0 || !task->change->consumed)
        return;
    pool_unlock(self);
    task->change->consumed(task->change, bytes);
    pool_lock(self);
}

/* ---- the end -------------------------------------------------------------------------------- */

/* Stop the task's jobs, record the doubts, and drop the lock. A second call has no effect. */
static void
release(struct task *task)
{
    struct backend *self = task->job.place;
    const bool is_put = task->put;

    job_cancel(&task->job);
    gather_free(task);
    if (self->losses > task->losses) {
        doubt_begin(self, task->key);
        if (task->to)
            doubt_begin(self, task->to);
        if (is_put && !task->is_stored) {
            tag_doubt(self, task->key);
            folder_doubt(self, task->key, true); /* the file may hide a directory */
        }
    }
    task->losses = UINT64_MAX;
    path_lock_release(self->locks, &task->lock);
}

void
task_free(struct task *task)
{
    release(task);
    DL_DELETE(task->job.place->tasks, task);
    free(task->key);
    free(task->to);
    free(task);
}

static void
call_back(struct task *task)
{
    struct backend *self = task->job.place;
    struct change *change = task->change;
    const enum outcome outcome = task->job.outcome;
    const struct report report = task->job.report;

    task_free(task);
    call_ended(self, change, outcome, &report);
}

/*
 * Late effects are not in the cache: the path may now be a file or a directory, and the parent may
 * have lost the marker.
 */
static void
on_certain(struct job *job)
{
    struct task *task = (struct task *) job;
    const char *const keys[] = { task->key, task->to, NULL };

    for (const char *const *key = keys; *key; key++) {
        folder_doubt(job->place, *key, true);
        folder_forget_above(job->place, *key);
    }
    call_back(task);
}

void
task_end(struct task *task, enum outcome outcome, const struct report *report)
{
    struct backend *self = task->job.place;
    const struct change *change = task->change;
    const struct report kept = *report; /* may belong to a job that ends now */
    const bool may_come = outcome != DONE && self->is_primary && self->losses > task->losses &&
        !path_is_internal(view_of(change->to ? change->to : change->path)); /* not on backups */

    release(task);
    task->job.outcome = outcome;
    task->job.report = kept;
    if (may_come)
        job_end_at(self, &task->job, doubt_of_task(task), on_certain);
    else
        call_back(task);
}

/* ---- the beginning -------------------------------------------------------------------------- */

static enum outcome
run(struct job *job)
{
    return change_run((struct task *) job);
}

static void
on_run(struct job *job)
{
    struct task *task = (struct task *) job;

    if (task->is_stored)
        task_consumed(task, gather_borrowed(task));
    task_end(task, job->outcome, &job->report);
}

static void
on_granted(struct path_lock *lock)
{
    struct task *task = (struct task *) (void *) ((char *) lock - offsetof(struct task, lock));

    job_start(task->job.place, &task->job, run, on_run);
}

void
task_commit(struct task *task)
{
    task->lock.granted = on_granted;
    path_lock_request(task->job.place->locks, &task->lock, task->change->path, task->change->to);
}

void
task_begin(struct backend *self, struct change *change)
{
    struct report report;
    char *key = change_check(self->name, change, &report) == DONE
        ? key_of(self, change->path, false, &report)
        : NULL;
    char *to = key && change->to ? key_of(self, change->to, false, &report) : NULL;
    struct task *task;

    self->changes++;
    if (!key || (change->to && !to)) {
        free(key);
        call_ended(self, change, REFUSED, &report);
        return;
    }
    task = memory_new(sizeof *task);
    task->job.place = self;
    task->change = change;
    task->key = key;
    task->to = to;
    task->losses = self->losses;
    DL_APPEND(self->tasks, task);
    tidy_now_and_then(self);
    if (change->kind == PUT)
        gather_begin(task);
    else
        task_commit(task);
}

struct task *
task_of(struct backend *self, const struct change *change)
{
    struct task *task;

    DL_SEARCH_SCALAR(self->tasks, task, change, change);
    return task;
}
