/*
 * A task is a change in progress. This file has the waits and the end of a task.
 *
 *     task_claim ──▶ task_enter ──▶ task_ask, task_clear ... ──▶ task_end
 *
 * Two changes run in sequence if the paths are equal or one path is above the other. All other
 * changes run concurrently.
 *
 * If a request has no response, the keys being changed are in doubt for a while (s3_doubt.c). A PUT
 * of such a key checks the object again after the doubt ends, and must be repeated if the object
 * differs. All other changes wait until the doubt ends.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"
#include "base/clock.h"

#include <utlist.h>

enum { ONWARD_MS = 1000, ONWARD_MAX_MS = 600000 };

/* ---- beginning and end ---------------------------------------------------------------------- */

static void
refuse(struct change *change, const struct report *report)
{
    change->ended(change, REFUSED, report);
}

struct task *
task_new(struct backend *self, struct change *change)
{
    struct report report;
    struct task *task;
    char *key, *to = NULL;

    if (change_check(self->name, change, &report) != DONE) {
        refuse(change, &report);
        return NULL;
    }
    key = key_of(self, change->path, false, &report);
    if (key && change->to)
        to = key_of(self, change->to, false, &report);
    if (!key || (change->to && !to)) {
        free(key);
        refuse(change, &report);
        return NULL;
    }
    task = memory_new(sizeof *task);
    task->place = self;
    task->change = change;
    task->key = key;
    task->to = to;
    task->losses = self->losses;
    DL_APPEND(self->tasks, task);
    return task;
}

struct task *
task_of(struct backend *self, const struct change *change)
{
    struct task *task;

    DL_SEARCH_SCALAR(self->tasks, task, change, change);
    return task;
}

struct haul *
task_haul(struct task *task)
{
    if (!task->haul) {
        task->haul = memory_new(sizeof *task->haul);
        task->haul->task = task;
    }
    return task->haul;
}

struct task *
task_of_copy(struct copy *copy)
{
    return ((struct haul *) (void *) ((char *) copy - offsetof(struct haul, copy)))->task;
}

static void
haul_free(struct haul *haul)
{
    if (!haul)
        return;
    sweep_end(&haul->sweep);
    bytes_free(&haul->copied);
    copy_end(&haul->copy);
    free(haul);
}

void
task_free(struct task *task)
{
    struct backend *self = task->place;
    const bool may_be_put = task->put && !task->version;

    DL_DELETE(self->tasks, task);
    object_free(task);
    folder_unwant(self, &task->folder);
    ask_end(&task->ask);
    haul_free(task->haul);
    if (self->losses > task->losses)
        doubt_begin(self, task->key);
    if (self->losses > task->losses && task->to)
        doubt_begin(self, task->to);
    if (self->losses > task->losses && may_be_put) {
        tag_doubt(self, task->key);
        folder_doubt(self, task->key, true); /* the file may hide a directory */
    }
    if (task->claim.places)
        claim_drop(self->claims, &task->claim);
    free(task->key);
    free(task->to);
    free(task);
}

void
task_finish(struct task *task)
{
    task_end(task, DONE, NULL);
}

/* OpenViking may have stored the file under another key, and lookups would find that object. */
static bool
removes_theirs(struct task *task)
{
    const enum change_kind kind = task->change->kind;
    char *theirs;
    bool is_other;

    if ((kind != PUT && kind != REMOVE) || task->has_removed_theirs)
        return false;
    theirs = memory_copy(task->key, strlen(task->key));
    is_other = key_to_theirs(task->place, theirs);
    task->has_removed_theirs = true;
    if (is_other)
        task_delete(task, theirs, task_finish);
    free(theirs);
    return is_other;
}

/* When the doubt about the task's keys ends; 0: no doubt. */
static uint64_t
doubt_of_task(const struct task *task)
{
    const uint64_t until_ms = doubt_of(task->place, task->key),
                   to_until_ms = task->to ? doubt_of(task->place, task->to) : 0;

    return until_ms > to_until_ms ? until_ms : to_until_ms;
}

/* When the state is certain again, after a request without a response. */
static uint64_t
when_sure_ms(const struct task *task)
{
    const uint64_t until_ms = doubt_of_task(task), soon_ms = clock_ms() + DOUBT_MS;

    return until_ms > soon_ms ? until_ms : soon_ms;
}

void
task_go_onward(struct task *task, void (*step)(struct task *))
{
    if (!task->place->is_primary)
        return;
    if (!task->onward)
        task->onward_ms = clock_ms() + ONWARD_MAX_MS;
    task->onward = step;
}

/* Waiting is better than a half-done change, but only up to a deadline. */
static bool
goes_onward(struct task *task)
{
    if (!task->onward || clock_ms() >= task->onward_ms)
        return false;
    task->may_miss = true;
    task_next(task)->due_ms = clock_ms() + ONWARD_MS;
    task_ask(task, HTTP_HEAD, task->key, task->onward);
    return true;
}

void
task_end(struct task *task, enum outcome outcome, const struct report *report)
{
    struct backend *self = task->place;
    struct change *change = task->change;
    struct report told = report ? *report : (struct report){ CAUSE_NONE, "" };
    uint64_t due_ms;
    bool may_come;

    if (outcome == DONE ? removes_theirs(task) : goes_onward(task))
        return;
    if (outcome != DONE && task->onward)
        report_set(&told, outcome, told.cause, "what is not at %s any more is at %s: %.300s",
            path_excerpt(change->path).text, path_excerpt(change->to).text, report->text);
    may_come = outcome != DONE && self->is_primary && self->losses > task->losses &&
        !path_is_internal(view_of(change->to ? change->to : change->path)); /* not on backups */
    due_ms = may_come ? when_sure_ms(task) : 0;
    task_free(task);
    if (may_come)
        failed_tell_later(self, change, due_ms, outcome, &told);
    else
        change->ended(change, outcome, &told);
}

void
tasks_free(struct backend *self)
{
    while (self->tasks)
        task_free(self->tasks);
}

/*
 * No older request can arrive now, so check that the PUT's object still exists. The parent
 * directory may have lost the marker, and would then disappear with the last object.
 */
static void
on_looked_again(struct task *task)
{
    const char *tag = task->is_missing ? NULL : http_header(&task->ask.http, "ETag");
    struct report report;

    tag_note(task->place, task->key, tag);
    folder_forget_above(task->place, task->key);
    if (version_of(tag) == task->version)
        task_end(task, DONE, NULL);
    else
        task_end(task,
            report_set(&report, RETRY, CAUSE_CONFLICT,
                "%s: an older change of %s came behind a newer one", task->place->name,
                path_excerpt(task->change->path).text),
            &report);
}

void
task_put_done(struct task *task)
{
    const uint64_t until_ms = doubt_of(task->place, task->key);

    if (until_ms == 0) {
        task_end(task, DONE, NULL);
        return;
    }
    task->may_miss = true;
    task_next(task)->due_ms = until_ms;
    task_ask(task, HTTP_HEAD, task->key, on_looked_again);
}

void
task_when_sure(struct task *task, void (*step)(struct task *))
{
    const uint64_t until_ms = doubt_of_task(task);

    if (until_ms == 0) {
        step(task);
        return;
    }
    task->may_miss = true;
    task_next(task)->due_ms = until_ms;
    task_ask(task, HTTP_HEAD, task->key, step);
}

/* ---- waits ---------------------------------------------------------------------------------- */

static void
on_granted(struct claim *claim)
{
    struct task *task = (struct task *) (void *) ((char *) claim - offsetof(struct task, claim));

    task->step(task);
}

void
task_claim(struct task *task, void (*step)(struct task *))
{
    task->step = step;
    task->claim.granted = on_granted;
    claim_ask(task->place->claims, &task->claim, task->change->path, task->change->to);
}

static void
on_entered(struct folder_wait *wait, enum outcome outcome, const struct report *report)
{
    struct task *task = (struct task *) (void *) ((char *) wait - offsetof(struct task, folder));

    if (outcome == DONE)
        task->step(task);
    else
        task_end(task, outcome, report);
}

void
task_enter(struct task *task, const char *key, void (*step)(struct task *))
{
    char *folder = view_dup(key_parent(key));

    task->step = step;
    task->folder.ready = on_entered;
    folder_want(task->place, folder, &task->folder);
    free(folder);
}

static void
on_heard(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct task *task = (struct task *) ask;
    const bool may_miss = task->may_miss, may_differ = task->may_differ;

    if (outcome == DONE && !ask->key && ask->method == HTTP_GET && listed_goes_on(ask))
        return;
    task->may_miss = task->may_differ = false;
    task->is_missing = outcome != DONE && report->cause == CAUSE_NOT_FOUND;
    task->is_other = tag_was_other(task->place, ask, outcome, report);
    if (outcome == DONE || (task->is_missing && may_miss) || (task->is_other && may_differ))
        task->step(task);
    else
        task_end(task, outcome, report);
}

struct ask *
task_next(struct task *task)
{
    ask_end(&task->ask);
    return &task->ask;
}

void
task_ask(struct task *task, enum http_method method, const char *key, void (*step)(struct task *))
{
    task->step = step;
    task->ask.method = method;
    task->ask.key = key ? memory_copy(key, strlen(key)) : NULL;
    task->ask.heard = on_heard;
    ask_begin(task->place, &task->ask);
}

void
task_delete(struct task *task, const char *key, void (*step)(struct task *))
{
    task->may_miss = true;
    task_next(task);
    task_ask(task, HTTP_DELETE, key, step);
}

static void
on_file_deleted(struct task *task)
{
    if (task->is_other)
        task_delete(task, task->key, task->then);
    else
        task->then(task);
}

void
task_delete_file(struct task *task, void (*then)(struct task *))
{
    task->then = then;
    task->may_miss = task->may_differ = true;
    tag_demand_same(task->place, task->key, task_next(task));
    tag_note(task->place, task->key, NULL);
    task_ask(task, HTTP_DELETE, task->key, on_file_deleted);
}

static void
on_cleared(struct sweep *sweep, enum outcome outcome, const struct report *report)
{
    struct haul *haul = (struct haul *) (void *) ((char *) sweep - offsetof(struct haul, sweep));

    if (outcome != DONE) {
        task_end(haul->task, outcome, report);
        return;
    }
    sweep_end(sweep);
    haul->task->step(haul->task);
}

void
task_clear(struct task *task, const char *key, void (*step)(struct task *))
{
    struct sweep *sweep = &task_haul(task)->sweep;

    task->step = step;
    sweep->prefix = key_below(key);
    sweep->ended = on_cleared;
    sweep_begin(task->place, sweep);
}

void
task_look_below(struct task *task, const char *key, void (*step)(struct task *))
{
    char *prefix = key_below(key);

    task_next(task)->query = query_of("encoding-type", "url", "list-type", "2", "max-keys",
        KEYS_TO_COUNT, "prefix", prefix, (char *) NULL);
    task_ask(task, HTTP_GET, NULL, step);
    free(prefix);
}

bool
task_count_below(struct task *task, const char *key, size_t *count, bool *is_marked)
{
    struct listed_page page = { 0 };
    char *marker = key_below(key);
    struct report report;
    const enum outcome outcome = listed_read(&task->ask, marker, &page, &report);

    *count = listed_count(&page, marker, is_marked);
    listed_free(&page);
    free(marker);
    if (outcome != DONE)
        task_end(task, outcome, &report);
    return outcome == DONE;
}
