/*
 * s3_task - a change in progress.
 *
 *     task_init ──▶ the content of a PUT ──▶ task_commit ──lock──▶ change_run ──▶ task_fini
 *
 * Two changes run in sequence if the paths are equal or one path is above the other. All other
 * changes run concurrently.
 *
 * A change with an unanswered request may still be executed, for some seconds or for the duration
 * of a copy. On a backup this is harmless: the wanted state is sent again and arrives later. But
 * after a failed change on the primary, the backups copy the primary's current state. So there the
 * failure is reported only when the state is certain.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/clock.h"

#include <utlist.h>

enum outcome
task_init(struct task *task, struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    char *key = change_check(self->name, change, report) == DONE
        ? key_of(self, change->path, false, report)
        : NULL;
    char *to = key && change->to ? key_of(self, change->to, false, report) : NULL;

    if (!key || (change->to && !to)) {
        free(key);
        return REFUSED;
    }
    *task = (struct task){ .change = change, .key = key, .to = to, .losses = self->losses };
    job_init(&task->job, self, waiting_fiber(self, fiber));
    DL_APPEND(self->tasks, task);
    cleanup_if_due(self);
    return DONE;
}

void
task_fini(struct task *task)
{
    DL_DELETE(task->job.place->tasks, task);
    job_fini(&task->job, DONE, NULL);
    free(task->key);
    free(task->to);
}

enum outcome
task_prepare_parent(struct task *task, const char *key)
{
    char *parent;

    if (!task->change->has_parents)
        return dircache_make_parent(&task->job, key);
    /* A directory that only the caller knows begins to exist with its first object. */
    parent = view_dup(key_parent(key));
    if (!dircache_has(task->job.place, parent))
        dircache_suspect(task->job.place, parent, false);
    free(parent);
    return DONE;
}

bool
task_may_meet_directory(const struct task *task, const char *key)
{
    return !task->change->is_path_clear && dircache_may_be_directory(task->job.place, key);
}

bool
task_reports_etag(const struct task *task)
{
    return task->change->etag && !task->job.place->bucket->loses_metadata;
}

enum outcome
task_refuse_existing(struct task *task)
{
    return report_set(&task->job.report, REFUSED, CAUSE_ALREADY_EXISTS,
        "%s: another program has written %s", task->job.place->name,
        path_excerpt(task->change->path).text);
}

static void
mark_uncertain(const struct task *task)
{
    struct backend *self = task->job.place;

    uncertain_add(self, task->key);
    if (task->to)
        uncertain_add(self, task->to);
    if (task->change->kind == PUT && !task->is_stored) {
        tag_suspect(self, task->key);
        dircache_suspect(self, task->key, true); /* the file may hide a directory */
    }
}

/*
 * Wait for late requests, and then forget the cached directories. Late effects are not in the
 * cache: the path may now be a file or a directory, and the parent may have lost the marker.
 */
static void
await_certainty(struct task *task)
{
    const char *const keys[] = { task->key, task->to, NULL };

    job_sleep(&task->job, task_uncertain_until_ms(task));
    for (const char *const *key = keys; *key; key++) {
        dircache_suspect(task->job.place, *key, true);
        dircache_forget_above(task->job.place, *key);
    }
}

static void
on_granted(struct path_lock *lock)
{
    job_wake((struct job *) (void *) ((char *) lock - offsetof(struct task, lock)));
}

enum outcome
task_commit(struct task *task)
{
    struct backend *self = task->job.place;
    const struct change *change = task->change;
    enum outcome outcome = DONE;

    task->lock.granted = on_granted;
    path_lock_request(self->locks, &task->lock, change->path, change->to);
    while (outcome == DONE && !path_lock_is_granted(&task->lock))
        outcome = job_wait(&task->job, NO_DEADLINE);
    task->losses = self->losses; /* else one loss would delay each waiting change in turn */
    if (outcome == DONE)
        outcome = change_run(task);
    if (self->losses > task->losses)
        mark_uncertain(task);
    path_lock_release(self->locks, &task->lock);
    if (outcome != DONE && self->is_primary && self->losses > task->losses &&
        !path_is_internal(view_of(change->to ? change->to : change->path))) /* not on backups */
        await_certainty(task);
    return outcome;
}

enum outcome
s3_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    struct task task;
    enum outcome outcome = task_init(&task, self, fiber, change, report);

    if (outcome != DONE)
        return outcome;
    outcome = task_commit(&task);
    *report = task.job.report;
    task_fini(&task);
    return outcome;
}
