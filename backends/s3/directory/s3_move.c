/*
 * RENAME of a directory:
 *
 *     clear the target ──▶ copy all objects ──▶ PUT MOVED in the source ──▶ delete copied objects
 *
 * The MOVED object records that the target is complete. So after a crash, the rest of the source
 * does not replace the complete target. If the service fails after this point, a change on the
 * primary keeps trying. After an error, a client would find some files under the old name, and
 * could neither repeat the RENAME nor know which files to remove.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

static char *
moved_key(const struct task *task)
{
    return memory_print("%s/" MOVED, task->key);
}

static void
finish_move(struct task *task)
{
    folder_forget(task->place, task->key);
    task_finish(task);
}

static void
delete_moved(struct task *task)
{
    char *moved = moved_key(task);

    task_delete(task, moved, finish_move);
    free(moved);
}

/* Wait for requests without a response, which could still interfere with the next step. */
static void
outlast_losses(struct task *task, void (*step)(struct task *))
{
    if (task->place->losses <= task->losses) {
        step(task);
        return;
    }
    task->may_miss = true;
    task_next(task)->due_ms = clock_ms() + DOUBT_MS;
    task_ask(task, HTTP_HEAD, task->key, step);
}

/* Wait first: a late PUT could recreate MOVED, and so the directory, after the DELETE. */
static void
delete_moved_for_good(struct task *task)
{
    outlast_losses(task, delete_moved);
}

/* The marker identifies the source directory until the end, and is deleted last. */
static void copy_tree(struct task *);

static void
delete_marker(struct task *task)
{
    char *marker;

    if (task->haul->sweep.left > 0) {
        copy_tree(task); /* some objects were listed late */
        return;
    }
    marker = key_below(task->key);
    task_delete(task, marker, delete_moved_for_good);
    free(marker);
}

static void
clear_source(struct task *task)
{
    struct haul *haul = task_haul(task);

    task_go_onward(task, clear_source);
    sweep_end(&haul->sweep);
    folder_note(task->place, task->to);
    haul->sweep.spares_marker = haul->sweep.spares_moved = true;
    haul->sweep.copied = &haul->copied;
    task_clear(task, task->key, delete_marker);
}

static void
say_moved(struct task *task)
{
    char *moved = moved_key(task);

    /* Make the next user of the directory list the directory, and so find the MOVED object. */
    folder_forget(task->place, task->key);
    folder_note(task->place, task->key);
    task_next(task)->body = view_of(task->to);
    task_ask(task, HTTP_PUT, moved, clear_source);
    free(moved);
}

static void
copy_tree(struct task *task)
{
    struct haul *haul = task_haul(task);

    if (task->onward)
        task_go_onward(task, copy_tree);
    sweep_end(&haul->sweep);
    haul->sweep.to = key_below(task->to);
    haul->sweep.spares_moved = true;
    haul->sweep.copied = &haul->copied;
    task_clear(task, task->key, say_moved);
}

/* Wait first: a late DELETE of the old target could delete the copies. */
static void
copy_for_good(struct task *task)
{
    outlast_losses(task, copy_tree);
}

static void
clear_target_tree(struct task *task)
{
    task_clear(task, task->to, copy_for_good);
}

/* If MOVED names the target, the target already has all files, also the files deleted here. */
static void
on_moved_read(struct task *task)
{
    const bool is_moved = !task->is_missing && view_is(ask_answer(&task->ask), task->to);

    folder_forget(task->place, task->to);
    if (is_moved)
        copy_tree(task);
    else
        task_delete(task, task->to, clear_target_tree);
}

static void
read_moved(struct task *task)
{
    char *moved = moved_key(task);

    task->may_miss = true;
    task_next(task);
    task_ask(task, HTTP_GET, moved, on_moved_read);
    free(moved);
}

void
tree_move(struct task *task)
{
    task_enter(task, task->to, read_moved);
}
