/*
 * All changes except PUT. S3 can put, copy and delete objects. A change of several objects is
 * ordered so that a repeat after a crash at any point reaches the intended state:
 *
 *     RENAME     remove the target, copy the object, delete the source; directories: s3_move.c
 *     MKDIR      write a marker; with `clear`, delete all objects below
 *     CHMOD      copy the object onto itself, with the new mode
 *
 * A directory must survive the removal of its last object. So a directory without a marker gets a
 * marker first.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"

#include <inttypes.h>

static void
refuse(struct task *task, enum cause cause, const char *what)
{
    struct report report;

    task_end(task,
        report_set(&report, REFUSED, cause, "%s: cannot %s %s: %s", task->place->name,
            change_name(task->change->kind), path_excerpt(task->change->path).text, what),
        &report);
}

static void
refuse_missing(struct task *task)
{
    refuse(task, CAUSE_NOT_FOUND, "there is nothing");
}

/* ---- files and markers ---------------------------------------------------------------------- */

static void
ask_of_file(struct task *task, void (*step)(struct task *))
{
    task->may_miss = true;
    task_next(task);
    task_ask(task, HTTP_HEAD, task->key, step);
}

static void
mark(struct task *task, const char *key, uint32_t mode, uint64_t id, void (*step)(struct task *))
{
    char *marker = key_below(key);

    folder_describe(task->place, task_next(task), mode, id);
    task_ask(task, HTTP_PUT, marker, step);
    free(marker);
}

/* ---- keeping the parent directory ----------------------------------------------------------- */

static void
on_above_listed(struct task *task)
{
    char *above = view_dup(key_parent(task->key));
    bool is_marked;
    size_t count;

    if (!task_count_below(task, above, &count, &is_marked)) {
        free(above);
        return;
    }
    if (count > 0 && !is_marked)
        mark(task, above, 0, 0, task->then);
    else
        task->then(task);
    free(above);
}

/* Make sure that the parent survives a removal. Internal files do not make a directory exist. */
static void
keep_above(struct task *task, void (*then)(struct task *))
{
    const struct backend *self = task->place;
    char *above = view_dup(key_parent(task->key));

    task->then = then;
    if (path_is_internal(view_of(task->change->path)) || self->bucket->marker == MARKER_NONE ||
        folder_is_known(self, above) || strlen(above) <= strlen(self->bucket->prefix) + 1)
        then(task);
    else
        task_look_below(task, above, on_above_listed);
    free(above);
}

/* ---- REMOVE, REMOVE_TREE -------------------------------------------------------------------- */

static void
finish_removal(struct task *task)
{
    folder_forget(task->place, task->key);
    tag_note(task->place, task->key, NULL);
    task_finish(task);
}

static void
remove_marker(struct task *task)
{
    char *marker = key_below(task->key);

    task_delete(task, marker, finish_removal);
    free(marker);
}

static void
remove_file(struct task *task)
{
    task_delete_file(task,
        folder_may_have(task->place, task->key) ? remove_marker : finish_removal);
}

static void
on_below_listed(struct task *task)
{
    bool is_marked;
    size_t count;

    if (!task_count_below(task, task->key, &count, &is_marked))
        return;
    if (count > 0)
        refuse(task, CAUSE_DIRECTORY_NOT_EMPTY, "there is something in it");
    else
        keep_above(task, remove_file);
}

static void
begin_remove(struct task *task)
{
    if (folder_may_have(task->place, task->key))
        task_look_below(task, task->key, on_below_listed);
    else
        keep_above(task, remove_file);
}

static void
remove_below(struct task *task)
{
    task_clear(task, task->key, finish_removal);
}

static void
remove_all(struct task *task)
{
    task_delete(task, task->key, remove_below);
}

static void
begin_remove_tree(struct task *task)
{
    keep_above(task, remove_all);
}

/* ---- MKDIR, CHMOD --------------------------------------------------------------------------- */

static void
on_marker(struct task *task)
{
    const uint64_t id = task->is_missing ? 0 : folder_id(&task->ask);

    if (id && folder_mode(&task->ask) == task->change->mode)
        task_finish(task); /* the mode is already set */
    else
        mark(task, task->key, task->change->mode, id, task_finish);
}

static void
set_mode(struct task *task)
{
    const bool is_so = task->folder.is_new && task->change->mode == DIRECTORY_MODE;
    char *marker = key_below(task->key);

    if (is_so || task->place->bucket->marker == MARKER_NONE || !task->change->path[1]) {
        task_finish(task);
    } else {
        task->may_miss = true;
        task_next(task);
        task_ask(task, HTTP_HEAD, marker, on_marker);
    }
    free(marker);
}

static void
clear(struct task *task)
{
    if (!task->change->clear) {
        set_mode(task);
        return;
    }
    folder_forget_below(task->place, task->key);
    task_haul(task)->sweep.spares_marker = true;
    task_clear(task, task->key, set_mode);
}

static void
begin_mkdir(struct task *task)
{
    char *marker = key_below(task->key), *inside = memory_print("%sx", marker);

    task_enter(task, inside, clear); /* as if a file were put inside */
    free(inside);
    free(marker);
}

static void
on_directory_listed(struct task *task)
{
    bool is_marked;
    size_t count;

    if (!task_count_below(task, task->key, &count, &is_marked))
        return;
    if (count > 0 || is_marked)
        set_mode(task);
    else
        refuse_missing(task);
}

/* Record the HEAD response of the source file. */
static void
note_source(struct task *task)
{
    object_entry(&task->ask, &task->entry);
    task_haul(task)->copy.tag = tag_copy(http_header(&task->ask.http, "ETag"));
}

static void
begin_copy(struct task *task, const char *to,
    void (*ended)(struct copy *, enum outcome, const struct report *))
{
    struct copy *copy = &task_haul(task)->copy;

    copy->from = memory_copy(task->key, strlen(task->key));
    copy->to = memory_copy(to, strlen(to));
    copy->size = task->entry.size;
    copy->ended = ended;
    copy_begin(task->place, copy);
}

static void
on_relabelled(struct copy *copy, enum outcome outcome, const struct report *report)
{
    task_end(task_of_copy(copy), outcome, report);
}

/* Copy the object onto itself. */
static void
on_file_for_mode(struct task *task)
{
    struct copy *copy = &task_haul(task)->copy;

    if (task->is_missing) {
        task_look_below(task, task->key, on_directory_listed);
        return;
    }
    note_source(task);
    copy_label(copy, &task->ask);
    copy_relabel(copy, LABEL_MODE, memory_print("%u", 0100000 | task->change->mode));
    if (task->change->sets_attributes) {
        attributes_fill(copy->attributes, task->change->attributes);
        copy_relabel(copy, LABEL_TIME,
            memory_print("%" PRIu64 ".%09" PRIu64, task->change->mtime_ns / 1000000000,
                task->change->mtime_ns % 1000000000));
    }
    begin_copy(task, task->key, on_relabelled);
}

static void
begin_chmod(struct task *task)
{
    if (task->change->path[1])
        ask_of_file(task, on_file_for_mode);
    else
        task_finish(task);
}

/* ---- RENAME, LINK --------------------------------------------------------------------------- */

static void
delete_source(struct task *task)
{
    task_delete_file(task, task_finish);
}

static void
on_copied(struct copy *copy, enum outcome outcome, const struct report *report)
{
    struct task *task = task_of_copy(copy);

    if (outcome != DONE)
        task_end(task, outcome, report);
    else if (task->change->kind == RENAME)
        keep_above(task, delete_source);
    else
        task_finish(task);
}

static void
copy_file(struct task *task)
{
    begin_copy(task, task->to, on_copied);
}

static void
on_target_cleared(struct task *task)
{
    folder_forget(task->place, task->to);
    copy_file(task);
}

/* Remove a directory at the target. */
static void
clear_target(struct task *task)
{
    if (folder_may_have(task->place, task->to))
        task_clear(task, task->to, on_target_cleared);
    else
        copy_file(task);
}

static void
on_tree_listed(struct task *task)
{
    bool is_marked;
    size_t count;

    if (!task_count_below(task, task->key, &count, &is_marked))
        return;
    if (count == 0 && !is_marked)
        refuse_missing(task);
    else if (task->change->kind == LINK)
        refuse(task, CAUSE_IS_A_DIRECTORY, "it is a directory");
    else if (strcmp(task->key, task->to) == 0)
        task_finish(task);
    else
        keep_above(task, tree_move);
}

static void
on_source_looked(struct task *task)
{
    if (task->is_missing) {
        task_look_below(task, task->key, on_tree_listed);
        return;
    }
    note_source(task);
    if (task->change->kind == LINK && task->change->attributes.length > 0) {
        copy_label(&task->haul->copy, &task->ask);
        attributes_fill(task->haul->copy.attributes, task->change->attributes);
    }
    if (strcmp(task->key, task->to) == 0)
        task_finish(task);
    else
        task_enter(task, task->to, clear_target);
}

static void
begin_copying(struct task *task)
{
    ask_of_file(task, on_source_looked);
}

/* ---- dispatch ------------------------------------------------------------------------------- */

static void
begin(struct task *task)
{
    static void (*const steps[CHANGE_KINDS])(struct task *) = {
        [MKDIR] = begin_mkdir,
        [REMOVE] = begin_remove,
        [REMOVE_TREE] = begin_remove_tree,
        [RENAME] = begin_copying,
        [LINK] = begin_copying,
        [CHMOD] = begin_chmod,
    };

    steps[task->change->kind](task);
}

static void
begin_when_sure(struct task *task)
{
    task_when_sure(task, begin);
}

void
change_begin(struct task *task)
{
    task_claim(task, begin_when_sure);
}
