/*
 * tasks - the journal's unanswered requests to other actors about redirected files.
 */
#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct offload_task *
offload_task_new(struct journal *self, enum offload_task_kind kind, uint64_t number,
    const char *path)
{
    size_t length = strlen(path);
    struct offload_task *task = memory_new(sizeof *task + length + 1);

    assert(!offload_task_find(self, number));
    task->kind = kind;
    task->number = number;
    memcpy(task->path, path, length);
    HASH_ADD(hh, self->redirects->tasks, number, sizeof task->number, task);
    return task;
}

struct offload_task *
offload_task_find(struct journal *self, uint64_t number)
{
    struct offload_task *task;

    HASH_FIND(hh, self->redirects->tasks, &number, sizeof number, task);
    return task;
}

void
offload_task_end(struct journal *self, struct offload_task *task)
{
    if (task->kind == PRUNING && task->place > 0)
        feed_end_prune(self, task->backup);
    HASH_DEL(self->redirects->tasks, task);
    free(task);
}

void
offload_forget_request(struct journal *self, uint64_t content_id)
{
    struct offload_task *task = offload_task_find(self, content_id);

    if (task)
        offload_task_end(self, task);
}

void
offload_free(struct journal *self)
{
    struct offload_task *task, *next;

    HASH_ITER(hh, self->redirects->tasks, task, next)
    {
        offload_task_end(self, task);
    }
}

/*
 * Drop the tasks and backoffs of all backups, and the checks of a migration. Late answers find no
 * task. The work is repeated, and a sweep finds unknown holders.
 */
void
offload_forget_backups(struct journal *self)
{
    struct offload_task *task, *next;

    HASH_ITER(hh, self->redirects->tasks, task, next)
    {
        if (task->place > 0 || task->kind == CHECKING || task->kind == VERIFYING)
            offload_task_end(self, task);
    }
    self->redirects->swept = 0;
    memset(self->redirects->backoff_until_ms, 0, sizeof self->redirects->backoff_until_ms);
}

bool
offload_task_may_start(const struct journal *self, unsigned backup)
{
    return HASH_COUNT(self->redirects->tasks) < TASKS_MAX &&
        feed_of(self, backup)->session.is_open && !limits_is_paused(self, backup) &&
        clock_ms() >= self->redirects->backoff_until_ms[backup];
}

bool
offload_task_is_under_way(const struct journal *self, enum offload_task_kind kind, unsigned backup,
    uint64_t content_id)
{
    for (const struct offload_task *e = self->redirects->tasks; e; e = e->hh.next)
        if (e->kind == kind && e->backup == backup && e->content_id == content_id)
            return true;
    return false;
}

static void
on_step_ended(struct journal *self, struct step *step)
{
    offload_answered(self, 0,
        &(struct message_result){ .position = step->number,
            .outcome = step->outcome,
            .cause = step->report.cause,
            .reason = view_of(step->report.text) });
}

struct offload_task *
offload_task_start(struct journal *self, enum offload_task_kind kind, struct step step)
{
    struct offload_task *task = offload_task_new(self, kind, primary_number(self), step.path);

    task->content_id = step.content_id;
    step.number = task->number;
    step.ended = on_step_ended;
    primary_start(self, step);
    return task;
}

void
offload_task_post(struct journal *self, enum offload_task_kind kind, unsigned backup,
    struct message_task m, struct catalog_row row, struct body *take_body)
{
    struct offload_task *task = offload_task_new(self, kind, primary_number(self), row.path);

    task->place = 1 + backup;
    task->backup = backup;
    task->content_id = m.content_id;
    row.position = task->number;
    if (kind == PRUNING)
        feed_begin_prune(self, backup);
    feed_send_task(self, backup, m, &row, take_body);
}

void
offload_task_order(struct journal *self, enum offload_task_kind kind, unsigned backup,
    enum task_kind order, const struct catalog_row *row, uint64_t content_id)
{
    offload_task_post(self, kind, backup,
        (struct message_task){ .kind = order, .content_id = content_id }, *row, NULL);
}

void
offload_lose_backup(struct journal *self, unsigned backup)
{
    struct offload_task *task, *next;

    HASH_ITER(hh, self->redirects->tasks, task, next)
    {
        if (task->place == 1 + backup)
            offload_answered(self, task->place,
                &(struct message_result){ .position = task->number,
                    .outcome = RETRY,
                    .cause = CAUSE_BUSY,
                    .reason = view_of("the place was closed") });
    }
}

void
offload_task_verify(struct journal *self, enum offload_task_kind kind, uint64_t place,
    const char *path, uint64_t content_id)
{
    struct catalog_row row;

    catalog_row_get(self->catalog, path, &row);
    if (place > 0)
        offload_task_order(self, kind, (unsigned) place - 1, TASK_VERIFY, &row, content_id);
    else
        offload_task_start(self, kind,
            (struct step){ .run = step_verify,
                .path = path,
                .is_long = true,
                .content_id = content_id });
}

void
offload_tasks_expire(struct journal *self)
{
    const uint64_t now_ms = clock_ms();
    struct offload_task *task, *next;

    HASH_ITER(hh, self->redirects->tasks, task, next)
    {
        if (task->until_ms == 0 || task->until_ms > now_ms)
            continue;
        if (task->kind == CLEARING_PATH)
            garbage_clear_path(self, task->path, task->content_id);
        offload_task_end(self, task);
    }
}

void
offload_prune_backup(struct journal *self, unsigned backup, enum task_kind order,
    const struct catalog_row *row)
{
    offload_task_order(self, PRUNING, backup, order, row, 0);
}

void
offload_prune_primary(struct journal *self, struct step step)
{
    offload_task_start(self, PRUNING, step);
}
