/*
 * tasks - the journal's unanswered requests to other actors about redirected files.
 */
#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/retained.h"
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
        feed_end_prune(self, (unsigned) task->place - 1);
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
 * A reload renumbers the backups and restarts `config apply`, so drop all tasks and hashes that
 * refer to either. A late answer then finds no task and is ignored, and we simply repeat the work.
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
    pending_moves_drop(self);
    memset(self->redirects->searched, 0, sizeof self->redirects->searched);
}

bool
offload_task_is_under_way(const struct journal *self, enum offload_task_kind kind,
    uint64_t content_id)
{
    for (const struct offload_task *e = self->redirects->tasks; e; e = e->hh.next)
        if (e->kind == kind && e->content_id == content_id)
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
    struct catalog_row row;

    if ((step.run == step_repair || step.run == step_rewrite) &&
        catalog_row_get(self->catalog, step.path, &row) && !row.is_placeholder)
        retained_make_room(self, row.size);
    task->content_id = step.content_id;
    step.number = task->number;
    step.ended = on_step_ended;
    primary_start(self, step);
    return task;
}

void
offload_lose_backup(struct journal *self, unsigned backup)
{
    struct offload_task *task, *next;

    self->redirects->searched[backup] = 0;
    HASH_ITER(hh, self->redirects->tasks, task, next)
    {
        if (task->place == 1 + backup)
            offload_answered(self, task->place,
                &(struct message_result){ .position = task->number,
                    .outcome = RETRY,
                    .cause = CAUSE_BUSY,
                    .reason = view_of("the storage was closed") });
    }
}

void
offload_task_verify(struct journal *self, enum offload_task_kind kind, const char *path,
    uint64_t content_id)
{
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
            stray_file_remove(self, task->path, task->content_id);
        offload_task_end(self, task);
    }
}

void
offload_prune_backup(struct journal *self, unsigned backup, enum task_kind order,
    const struct catalog_row *row)
{
    struct catalog_row numbered = *row;

    numbered.position = primary_number(self);
    offload_task_new(self, PRUNING, numbered.position, row->path)->place = 1 + backup;
    feed_begin_prune(self, backup);
    feed_send_task(self, backup, order, &numbered);
}

void
offload_prune_primary(struct journal *self, struct step step)
{
    offload_task_start(self, PRUNING, step);
}
