/*
 * tasks - the journal's unanswered requests to other actors about redirected files.
 */
#include "actors/journal/redirect/offload_internal.h"

#include "actors/store/store.h"
#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

struct offload_task *
offload_task_new(struct journal *self, enum offload_task_kind kind, uint64_t number,
    const char *path)
{
    size_t length = strlen(path);
    struct offload_task *task = memory_new(sizeof *task + length + 1);

    task->kind = kind;
    task->number = number;
    memcpy(task->path, path, length);
    HASH_ADD(hh, self->offload.tasks, number, sizeof task->number, task);
    return task;
}

struct offload_task *
offload_task_find(struct journal *self, uint64_t number)
{
    struct offload_task *task;

    HASH_FIND(hh, self->offload.tasks, &number, sizeof number, task);
    return task;
}

void
offload_task_end(struct journal *self, struct offload_task *task)
{
    HASH_DEL(self->offload.tasks, task);
    free(task);
}

void
offload_free(struct journal *self)
{
    struct offload_task *task, *next;

    HASH_ITER(hh, self->offload.tasks, task, next)
    {
        offload_task_end(self, task);
    }
}

/* Late answers find no task.  The work is repeated, and a sweep finds unknown keepers. */
void
offload_forget_backups(struct journal *self)
{
    struct offload_task *task, *next;

    HASH_ITER(hh, self->offload.tasks, task, next)
    {
        if (task->kind == KEEPING || task->kind == CLEANING || task->kind == SWEEPING ||
            task->kind == CHECKING || task->kind == SETTING_ASIDE || task->kind == PROVING)
            offload_task_end(self, task);
    }
    self->offload.swept = 0;
    memset(self->offload.backoff_until_ms, 0, sizeof self->offload.backoff_until_ms);
    memset(self->offload.unfit_until_ms, 0, sizeof self->offload.unfit_until_ms);
}

bool
offload_task_may_start(const struct journal *self, unsigned backup)
{
    return HASH_COUNT(self->offload.tasks) < TASKS_MAX && !queue_is_down(self->queues, backup) &&
        !gate_is_paused(self, backup) && clock_ms() >= self->offload.backoff_until_ms[backup];
}

bool
offload_task_is_under_way(const struct journal *self, enum offload_task_kind kind, unsigned backup,
    uint64_t content_id)
{
    for (const struct offload_task *e = self->offload.tasks; e; e = e->hh.next)
        if (e->kind == kind && e->backup == backup && e->content_id == content_id)
            return true;
    return false;
}

struct offload_task *
offload_task_send(struct journal *self, enum offload_task_kind kind, uint64_t store,
    const char *path, const struct message_apply *apply, struct body *take_body)
{
    struct message message = { .tag = APPLY, .apply = *apply };
    struct offload_task *task = offload_task_new(self, kind, OWN_ATTEMPT | self->next_own++, path);

    message.apply.attempt = task->number;
    message.apply.path = view_of(task->path);
    journal_post(self, store, &message, take_body);
    return task;
}

/* After a mend, the removal of the old content must not overtake the proof. */
void
offload_task_prove(struct journal *self, enum offload_task_kind kind, uint64_t store,
    const char *path, uint64_t content_id)
{
    struct message_apply apply = { .kind = APPLY_PROVE,
        .inlined = true,
        .barrier = kind == SETTING_ASIDE };
    char stored[KEPT_PATH_BYTES];
    struct fingerprint wanted;
    struct catalog_row row;

    catalog_row_get(self->catalog, path, &row);
    wanted = row_fingerprint(&row);
    kept_path(stored, content_id);
    apply.to = view_of(store > 0 ? stored : "");
    apply.wanted = fingerprint_view(&wanted);
    apply.wanted_seq = row.seq;
    offload_task_send(self, kind, store, path, &apply, NULL)->content_id = content_id;
}

void
offload_tasks_expire(struct journal *self)
{
    const uint64_t now_ms = clock_ms();
    struct offload_task *task, *next;

    HASH_ITER(hh, self->offload.tasks, task, next)
    {
        if (task->until_ms == 0 || task->until_ms > now_ms)
            continue;
        if (task->kind == TIDYING)
            garbage_tidy(self, task->path, task->content_id);
        offload_task_end(self, task);
    }
}
