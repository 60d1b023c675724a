/*
 * recall - writes a file on the primary again, while the router holds the lock of its path.
 *
 *     the file is          its content comes from
 *     -----------------    ------------------------------------------------
 *     released             a holder
 *     damaged or missing   any intact copy
 *     in an old form       the file itself, which gets the current encryption
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

/* A RECALL that has not started yet. */
struct recall {
    struct recall *prev, *next;
    uint64_t request;
    char *path;
    bool rewrites, is_damaged;
};

static void
recall_free(struct recall *recall)
{
    free(recall->path);
    free(recall);
}

void
recalls_free(struct journal *self)
{
    struct recall *recall, *next;

    DL_FOREACH_SAFE(self->redirects->later, recall, next)
    {
        recall_free(recall);
    }
}

bool
recalls_are_running(const struct journal *self)
{
    return self->redirects->recalls > 0;
}

static void
send_recalled(struct journal *self, uint64_t request, enum outcome outcome, enum cause cause,
    struct view reason)
{
    const bool was_right = cause == CAUSE_ALREADY_EXISTS; /* see step_repair() */

    host_post(self->host, "router",
        &(struct message){
            .tag = RECALLED,
            .recalled = { .request = request,
                .was_right = was_right,
                .outcome = was_right ? DONE : outcome,
                .cause = was_right ? CAUSE_NONE : cause,
                .reason = reason },
        },
        NULL);
}

/*
 * Clear the findings of a repaired file, and let the backups try its path again. If a recovery had
 * left the row hidden, the backups have skipped it, so it needs a new position. No record has that
 * change, and a crash must not hide the row again after the change feed has shown it.
 */
static void
note_repaired(struct journal *self, const char *path)
{
    struct catalog_row row;

    if (catalog_row_get(self->catalog, path, &row) && row.position <= self->lost_position) {
        rows_renew(self, row);
        journal_commit_soon(self);
    }
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (catalog_finding_at(self->catalog, self->ids[b], path) == FINDING_LOST)
            finding_clear(self, 1 + b, path);
        feed_post(self, b, (struct message){ .tag = RETRY_NOW, .retry_now.path = view_of(path) },
            NULL);
    }
    journal_touch(self);
}

/*
 * Record the result of a recall, and answer the router. A recall needs no record in the log: if we
 * crash before the next checkpoint, the file counts as released again, and its holders still have
 * the content.
 */
void
recall_ended(struct journal *self, const struct offload_task *task, const struct message_result *m)
{
    struct catalog_redirected redirected;
    struct report report;

    assert(self->redirects->recalls > 0);
    self->redirects->recalls--;
    journal_touch(self); /* the next checkpoint makes the row durable */
    if (m->outcome == DONE && catalog_redirected_get(self->catalog, task->path, &redirected) &&
        redirected.content_id == task->content_id) {
        redirected.is_released = false;
        redirected.is_open = true;
        catalog_redirected_put(self->catalog, &redirected, &report);
        map_changes(self, task->path);
        offload_forget_request(self, task->content_id);
        pending_move_end(self, task->content_id); /* the next release needs a fresh hash */
    }
    config_apply_rewritten(self, task, m);
    if (task->is_repair && m->outcome == DONE)
        note_repaired(self, task->path);
    if (task->is_repair)
        findings_end_remedy(self, task->path);
    send_recalled(self, task->request, m->outcome, m->cause, m->reason);
}

static void
start_recall(struct journal *self, const struct recall *recall)
{
    struct catalog_redirected redirected;
    const bool is_released =
        catalog_redirected_get(self->catalog, recall->path, &redirected) && redirected.is_released;
    struct offload_task *task;
    struct catalog_row row;
    const bool is_removed = recall->is_damaged && !is_released &&
        !catalog_row_get(self->catalog, recall->path, &row) && !row.is_uncertain;

    if (!is_released && (!recall->rewrites || is_removed)) {
        findings_end_remedy(self, recall->path);
        send_recalled(self, recall->request, DONE, CAUSE_NONE, view_of(""));
        return;
    }
    task = offload_task_start(self, RECALLING,
        (struct step){ .run = is_released ? step_recall
                : recall->is_damaged      ? step_repair
                                          : step_rewrite,
            .path = recall->path,
            .is_long = true,
            .content_id = is_released ? redirected.content_id : 0 });
    self->redirects->recalls++;
    task->request = recall->request;
    task->is_repair = recall->is_damaged;
}

void
recalls_resume(struct journal *self)
{
    struct recall *recall, *next;

    DL_FOREACH_SAFE(self->redirects->later, recall, next)
    {
        DL_DELETE(self->redirects->later, recall);
        start_recall(self, recall);
        recall_free(recall);
    }
}

/*
 * Return true if content has left the primary since the running checkpoint began. A recall must
 * then wait for the end of that checkpoint. Without this wait:
 *
 *     1. A checkpoint begins, and covers the changes up to seq 10.
 *     2. Change 11 releases a file.
 *     3. The file has left its rule, so we recall it. The checkpoint commits that and drops the
 *        holders, which free the content.
 *     4. The server crashes. The replay repeats change 11, and removes the primary's copy as well.
 *
 * This serves invariant 3.
 * Test: a_recall_waits_for_a_checkpoint_that_began_before_the_release, in journal_test.c.
 */
static bool
checkpoint_misses_a_release(const struct journal *self)
{
    return self->is_checkpointing && self->redirects->released_seq > self->pending_seq;
}

/* Start a recall, or queue it until the running checkpoint has ended. */
void
on_recall(void *arg, struct envelope *envelope)
{
    const struct message_recall *m = &envelope_message(envelope)->recall;
    struct journal *self = arg;
    struct recall *recall = memory_new(sizeof *recall);

    recall->request = m->request;
    recall->path = view_dup(m->path);
    recall->rewrites = m->rewrite;
    recall->is_damaged = m->damaged;
    DL_APPEND(self->redirects->later, recall);
    if (!checkpoint_misses_a_release(self))
        recalls_resume(self);
}
