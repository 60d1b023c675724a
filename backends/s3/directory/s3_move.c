/*
 * s3_move - RENAME of a directory:
 *
 *     clear the target ──▶ copy all objects ──▶ PUT MOVED in the source ──▶ delete copied objects
 *
 * The MOVED object records that the target is complete. So after a crash, the rest of the source
 * does not replace the complete target. If the service fails after this point, a change on the
 * primary keeps trying. After an error, a client would find some files under the old name, and
 * could neither repeat the RENAME nor know which files to remove.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/clock.h"

enum { RETRY_MS = 1000, RETRY_TIMEOUT_MS = 600000 };

struct move {
    struct task *task;
    char *moved, *marker; /* keys in the source */
    struct bytes copied;  /* see struct sweep */
    bool needs_copy;      /* the source has objects that the target lacks */
};

/* Wait for requests without a response, which could still interfere with the next step. */
static enum outcome
await_late_requests(struct task *task)
{
    return job_sleep(&task->job,
        task->job.place->losses > task->losses ? clock_ms() + UNCERTAIN_MS : 0);
}

/* Delete the old target, unless MOVED names it: then the target has the files deleted here. */
static enum outcome
clear_target(const struct move *move)
{
    struct task *task = move->task;
    struct job *job = &task->job;
    enum outcome outcome = dircache_make_parent(job, task->to);
    bool has_moved;

    if (outcome == DONE)
        outcome = s3_send_find(job, HTTP_GET, move->moved, &has_moved);
    if (outcome != DONE)
        return outcome;
    dircache_forget(job->place, task->to);
    if (has_moved && view_is(s3_response_body(&job->request), task->to))
        return DONE;
    outcome = s3_send_delete(job, task->to);
    if (outcome == DONE)
        outcome = sweep_clear(job, task->to);
    /* A late DELETE of the old target could delete the copies. */
    return outcome == DONE ? await_late_requests(task) : outcome;
}

static enum outcome
copy_tree(struct move *move)
{
    struct task *task = move->task;
    struct job *job = &task->job;
    enum outcome outcome = sweep_run(job,
        &(struct sweep){ .from = task->key,
            .to = task->to,
            .spares_moved = true,
            .copied = &move->copied });

    if (outcome != DONE)
        return outcome;
    /* Make the next user of the directory list the directory, and so find the MOVED object. */
    dircache_forget(job->place, task->key);
    dircache_add(job->place, task->key);
    outcome = s3_send_put(job, move->moved, view_of(task->to));
    move->needs_copy = outcome != DONE;
    return outcome;
}

/* Delete the copied objects. The marker identifies the source directory, and is deleted last. */
static enum outcome
clear_source(struct move *move)
{
    struct task *task = move->task;
    struct job *job = &task->job;
    enum outcome outcome;

    do {
        struct sweep sweep = { .from = task->key,
            .spares_marker = true,
            .spares_moved = true,
            .copied = &move->copied };

        outcome = move->needs_copy ? copy_tree(move) : DONE;
        if (outcome != DONE)
            return outcome;
        dircache_add(job->place, task->to);
        outcome = sweep_run(job, &sweep);
        if (outcome != DONE)
            return outcome;
        move->needs_copy = sweep.left > 0; /* some objects were listed late */
    } while (move->needs_copy);
    outcome = s3_send_delete(job, move->marker);
    if (outcome == DONE) /* a late PUT could recreate MOVED, and so the directory */
        outcome = await_late_requests(task);
    if (outcome == DONE)
        outcome = s3_send_delete(job, move->moved);
    if (outcome == DONE)
        dircache_forget(job->place, task->key);
    return outcome;
}

/* Repeat clear_source() up to a deadline: waiting is better than a half-done change. */
static enum outcome
clear_source_of_primary(struct move *move)
{
    const uint64_t until_ms = clock_ms() + RETRY_TIMEOUT_MS;
    const struct change *change = move->task->change;
    struct job *job = &move->task->job;
    enum outcome outcome = clear_source(move);
    struct report why;

    while (
        outcome != DONE && clock_ms() < until_ms && job_sleep(job, clock_ms() + RETRY_MS) == DONE)
        outcome = clear_source(move);
    if (outcome == DONE)
        return DONE;
    why = job->report;
    return report_set(&job->report, outcome, why.cause,
        "only some files were moved from %s to %s: %s", path_excerpt(change->path).text,
        path_excerpt(change->to).text, why.text);
}

enum outcome
tree_move(struct task *task)
{
    struct move move = { .task = task,
        .moved = memory_print("%s/" MOVED, task->key),
        .marker = key_below(task->key) };
    enum outcome outcome = clear_target(&move);

    if (outcome == DONE)
        outcome = copy_tree(&move);
    if (outcome == DONE)
        outcome =
            task->job.place->is_primary ? clear_source_of_primary(&move) : clear_source(&move);
    bytes_free(&move.copied);
    free(move.moved);
    free(move.marker);
    return outcome;
}
