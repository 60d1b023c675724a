/*
 * Changes of a tiered place.
 *
 * Without stubs, the wrapped kind alone does a change. Otherwise, a change is a task in three
 * phases: steps in the wrapped kind, an update of the stubs, and the removal of the remainder under
 * a new stub.
 *
 *                      steps                      stubs                 remainders
 *     PUT, LINK        the change                 removed at the path   -
 *                                                   and in its way
 *     MKDIR            the change                 likewise              -
 *     REMOVE(_TREE)    the change                 removed there         -
 *     RENAME           the change                 moved along           -
 *     RENAME of a stub clear the old path,        a stub at `to`        at `to`
 *                        make the parent
 *     CHMOD of a stub  none                       gets the mode         -
 *     STUB             make the parent            a stub at the path    at the path
 *     REMOVE under     none                       unchanged             at the path
 *       a stub
 *
 * If a step fails, the stubs stay unchanged. A change that has created a stub succeeds even if the
 * remainder cannot be removed, because the stub hides the remainder. The change then sets has_left.
 */
#include "backends/tiered/tiered_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <utlist.h>

enum { STEPS_MAX = 3 };

struct task {
    struct change step; /* first: the wrapped kind hands back a pointer to it */
    struct change *outer;
    struct backend *place;
    struct task *prev, *next;
    struct change steps[STEPS_MAX]; /* the steps that follow `step` */
    struct lookup lookup;           /* between two steps */
    struct report failure;          /* the failure that caused the lookup, if any */
    size_t at, count;
    bool makes_stub;
    bool is_settled; /* the stubs are updated: only remainders are left */
    char above[PATH_BYTES_MAX + 1];
};

static void
end(struct task *task, enum outcome outcome, const struct report *report)
{
    struct change *outer = task->outer;

    DL_DELETE(task->place->tasks, task);
    free(task);
    outer->ended(outer, outcome, report);
}

/* ---- the update of the stubs --------------------------------------------------------- */

/* Remove stubs at parents of the path: the parents are directories now. */
static void
clear_way(struct backend *self, const char *path)
{
    struct view above = path_parent(view_of(path));
    char directory[PATH_BYTES_MAX + 1];
    struct entry entry;

    for (; above.length > 1; above = path_parent(above)) {
        memcpy(directory, above.at, above.length);
        directory[above.length] = '\0';
        if (stub_find(self, directory, &entry))
            stubs_change(self, REMOVE, directory, NULL, 0);
    }
}

static void
settle_mode(struct backend *self, const struct change *change)
{
    struct entry stub;

    if (!stub_find(self, change->path, &stub))
        return;
    stub.mode = change->mode;
    stub.mtime_ns = change->mtime_ns;
    if (change->sets_attributes)
        stub_put(self, change->path, &stub, change->attributes);
    else
        stubs_change(self, CHMOD, change->path, NULL, change->mode);
}

static void
settle(struct backend *self, const struct change *change)
{
    const struct entry stub = {
        .mode = change->mode,
        .size = change->size,
        .mtime_ns = change->mtime_ns,
        .content_id = change->content_id,
    };
    struct entry entry;

    switch (change->kind) {
    case REMOVE:
    case REMOVE_TREE: stubs_change(self, REMOVE_TREE, change->path, NULL, 0); return;
    case PUT: stubs_change(self, REMOVE_TREE, change->path, NULL, 0); break;
    case LINK: stubs_change(self, REMOVE_TREE, change->to, NULL, 0); break;
    case MKDIR:
        if (change->clear || stub_find(self, change->path, &entry))
            stubs_change(self, REMOVE_TREE, change->path, NULL, 0);
        break;
    case RENAME:
        if (strcmp(change->path, change->to) == 0)
            return;
        stubs_change(self, REMOVE_TREE, change->to, NULL, 0);
        clear_way(self, change->to);
        stubs_change(self, RENAME, change->path, change->to, 0);
        return;
    case CHMOD: settle_mode(self, change); return;
    case STUB: stub_put(self, change->path, &stub, change->attributes); break;
    case CHANGE_KINDS: break;
    }
    clear_way(self, change->kind == LINK ? change->to : change->path);
}

/* ---- steps ------------------------------------------------------------------------------ */

static void on_step(struct change *, enum outcome, const struct report *);

static void
on_consumed(struct change *step, size_t bytes)
{
    struct change *outer = ((struct task *) step)->outer;

    if (outer->consumed)
        outer->consumed(outer, bytes);
}

static void
add_step(struct task *task, struct change step)
{
    step.seq = task->outer->seq;
    step.ended = on_step;
    step.consumed = on_consumed;
    task->steps[task->count++] = step;
}

static void
add_remainders(struct task *task)
{
    const struct change *outer = task->outer;

    task->is_settled = true;
    if (!task->makes_stub)
        return;
    add_step(task,
        (struct change){ .kind = REMOVE_TREE,
            .path = outer->kind == RENAME ? outer->to : outer->path });
}

/*
 * A listing sees a renamed directory together with its stubs, before or after the rename. This
 * holds only if the rename is atomic.
 */
static void
begin_step(struct task *task)
{
    struct backend *place = task->place;
    bool moves_stubs = task->step.kind == RENAME;

    if (moves_stubs)
        stubs_hold();
    place->kind->begin(place->here, &task->step); /* may end the task */
    if (moves_stubs)
        stubs_release();
}

static void
go_on(struct task *task)
{
    const struct report fine = { .cause = CAUSE_NONE };

    if (task->at == task->count && !task->is_settled) {
        settle(task->place, task->outer);
        add_remainders(task);
    }
    if (task->at == task->count) {
        end(task, DONE, &fine);
        return;
    }
    task->step = task->steps[task->at++];
    begin_step(task);
}

static struct task *
task_of(struct lookup *lookup)
{
    return (struct task *) ((char *) lookup - offsetof(struct task, lookup));
}

static void
look_at(struct task *task, const char *path,
    void (*ended)(struct lookup *, enum outcome, const struct report *))
{
    task->lookup = (struct lookup){ .path = path, .ended = ended };
    task->place->kind->lookup(task->place->here, &task->lookup);
}

/* If the directory has moved although the RENAME failed, the stubs move, too. */
static void
on_looked_after(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct task *task = task_of(lookup);
    const struct report failure = task->failure;

    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND)
        go_on(task);
    else
        end(task, RETRY, &failure);
}

static void
look_after(struct task *task, const struct report *report)
{
    task->failure = *report;
    look_at(task, task->outer->path, on_looked_after);
}

static void
on_step(struct change *step, enum outcome outcome, const struct report *report)
{
    struct task *task = (struct task *) step;

    if (outcome != DONE && task->is_settled)
        task->outer->has_left = true;
    if (outcome == DONE || task->is_settled)
        go_on(task);
    else if (outcome == RETRY && step->kind == RENAME)
        look_after(task, report);
    else
        end(task, outcome, report);
}

/* Create the parent of a stub with the default mode, unless the parent exists. */
static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct task *task = task_of(lookup);
    bool is_missing = outcome != DONE && cause_is_absent(report->cause);

    if (is_missing || (outcome == DONE && !lookup->entry.is_directory))
        add_step(task, (struct change){ .kind = MKDIR, .path = task->above, .mode = 0755 });
    if (outcome != DONE && !is_missing)
        end(task, outcome, report);
    else
        go_on(task);
}

static void
go_on_below_parent(struct task *task, const char *path)
{
    struct view above = path_parent(view_of(path));

    memcpy(task->above, above.at, above.length);
    look_at(task, task->above, on_looked);
}

/* ---- beginning ---------------------------------------------------------------------------- */

static enum outcome
check(struct backend *self, const struct change *change, bool is_stub, struct report *report)
{
    struct change known = *change;

    if (change->kind == STUB)
        known.kind = CHMOD; /* CHMOD accepts the same paths */
    if (change_check(self->name, &known, report) != DONE)
        return REFUSED;
    if (change->kind == REMOVE && stubs_are_below(self, change->path))
        return report_set(report, REFUSED, CAUSE_DIRECTORY_NOT_EMPTY,
            "%s: the directory %s is not empty", self->name, path_excerpt(change->path).text);
    if (change->kind == LINK && is_stub)
        return report_set(report, REFUSED, CAUSE_ELSEWHERE, "%s: the content of %s is elsewhere",
            self->name, path_excerpt(change->path).text);
    return DONE;
}

static void
begin_task(struct backend *self, struct change *change, bool is_stub)
{
    struct task *task = memory_new(sizeof *task);

    task->outer = change;
    task->place = self;
    DL_APPEND(self->tasks, task);
    task->makes_stub = change->kind == STUB || (change->kind == RENAME && is_stub);
    if (change->kind == RENAME && is_stub && strcmp(change->path, change->to) != 0)
        add_step(task, (struct change){ .kind = REMOVE_TREE, .path = change->path });
    if (task->makes_stub) {
        go_on_below_parent(task, change->kind == STUB ? change->path : change->to);
    } else {
        if (change->kind != CHMOD || !is_stub)
            add_step(task, *change);
        go_on(task);
    }
}

/* Remove the remainder under a stub, if the stub still refers to the expected content. */
static void
begin_tidying(struct backend *self, struct change *change)
{
    struct report fine = { .cause = CAUSE_NONE };
    struct entry entry;

    if (stub_find(self, change->path, &entry) && entry.content_id == change->content_id)
        self->kind->begin(self->here, change);
    else
        change->ended(change, DONE, &fine);
}

void
tiered_begin(struct backend *self, struct change *change)
{
    struct report report = { .cause = CAUSE_NONE };
    struct entry entry;
    bool is_stub;

    if (change->kind == REMOVE && change->content_id > 0) {
        begin_tidying(self, change);
        return;
    }
    if (change->kind != STUB && stubs_are_none(self)) {
        self->kind->begin(self->here, change);
        return;
    }
    is_stub = stub_find(self, change->path, &entry);
    if (check(self, change, is_stub, &report) == DONE)
        begin_task(self, change, is_stub);
    else
        change->ended(change, REFUSED, &report);
}

/* ---- the bytes of a PUT --------------------------------------------------------------------- */

/* The change as the wrapped kind knows it. */
static struct change *
step_of(struct backend *self, struct change *change)
{
    struct task *task;

    DL_SEARCH_SCALAR(self->tasks, task, outer, change);
    return task ? &task->step : change;
}

void
tasks_forget(struct backend *self)
{
    struct task *task, *next;

    DL_FOREACH_SAFE(self->tasks, task, next)
    {
        free(task);
    }
}

void
tiered_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    self->kind->write(self->here, step_of(self, change), bytes, length);
}

void
tiered_finish(struct backend *self, struct change *change)
{
    self->kind->finish(self->here, step_of(self, change));
}

void
tiered_cancel(struct backend *self, struct change *change)
{
    struct change *step = step_of(self, change);

    self->kind->cancel(self->here, step);
    if (step == change)
        return;
    DL_DELETE(self->tasks, (struct task *) step);
    free(step);
}
