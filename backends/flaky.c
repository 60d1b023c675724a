/*
 * flaky - wraps another kind of backend and fails on command. Test builds only.
 *
 *     place = KIND:PLACE?CONTROL      e.g. local:/tmp/b2?/tmp/b2.control
 *
 * CONTROL is a file that is read again at every call, so a test can steer a running server by
 * replacing the file. A missing or empty file means no failures. The first line that matches a call
 * decides:
 *
 *     CALL ACTION [path=TEXT]
 *
 *     CALL   all, change, or one of: open put mkdir remove remove_tree rename
 *            link chmod write finish flush lookup read list space
 *     ACTION fail OUTCOME CAUSE   e.g. fail retry io: not executed, reported as failed
 *            lose OUTCOME CAUSE   executed, but reported as failed (put, other changes, flush)
 *            slow MS              blocks for MS, or until the line leaves CONTROL,
 *                                 then continues as usual
 *            down                 fail retry network
 *     path   only if the path contains TEXT
 */
#include "backends/backend.h"

#ifdef KNARR_FAULT_POINTS

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

enum { LINE_BYTES = 4096, POLL_MS = 10 };

enum action { PASS, FAIL, LOSE };

struct backend {
    char *name;
    char *control;
    const struct backend_kind *kind;
    struct backend *inner;
};

/* The planned result of a call. */
struct plan {
    enum action action;
    enum outcome outcome;
    struct report report;
};

struct draft {
    struct upload inner;
    struct plan plan;
};

static bool
is_change(const char *call)
{
    for (enum change_kind kind = 0; kind < CHANGE_KINDS; kind++)
        if (strcmp(call, change_name(kind)) == 0)
            return true;
    return false;
}

static bool
fits(char *line, const char *call, const char *path)
{
    const char *text = strstr(line, " path=");
    char first[32];

    if (sscanf(line, "%31s", first) != 1)
        return false;
    if (text && (!path || !strstr(path, text + 6)))
        return false;
    return strcmp(first, "all") == 0 || strcmp(first, call) == 0 ||
        (strcmp(first, "change") == 0 && is_change(call));
}

static bool
control_has_line(const struct backend *self, const char *plan)
{
    FILE *control = fopen(self->control, "r");
    char line[LINE_BYTES];
    bool found = false;

    while (control && !found && fgets(line, sizeof line, control)) {
        line[strcspn(line, "\n")] = '\0';
        found = strcmp(line, plan) == 0;
    }
    if (control)
        fclose(control);
    return found;
}

static void
delay(const struct backend *self, const char *plan, uint64_t ms)
{
    for (uint64_t now = clock_ms(), end = now + ms; now < end; now = clock_ms()) {
        const uint64_t nap = end - now < POLL_MS ? end - now : POLL_MS;

        nanosleep(&(struct timespec){ .tv_nsec = (long) nap * 1000000 }, NULL);
        if (!control_has_line(self, plan))
            return;
    }
}

static void
fill(struct plan *plan, const struct backend *self, const char *call, const char *outcome,
    const char *cause)
{
    enum cause found = CAUSE_IO;

    cause_find(cause, &found);
    plan->outcome = strcmp(outcome, "refused") == 0 ? REFUSED : RETRY;
    report_set(&plan->report, plan->outcome, found, "%s: %s was told to fail: %s", self->name, call,
        cause);
}

/* Execute the line's delay, if any, and store the remaining action in `plan`. */
static void
apply_line(struct plan *plan, const struct backend *self, const char *call, const char *line)
{
    char action[16] = "", outcome[16] = "", cause[64] = "";
    uint64_t ms = 0;

    sscanf(line, "%*s %15s %15s %63s", action, outcome, cause);
    if (strcmp(action, "slow") == 0 && sscanf(outcome, "%" SCNu64, &ms) == 1)
        delay(self, line, ms);
    if (strcmp(action, "down") == 0) {
        plan->action = FAIL;
        fill(plan, self, call, "retry", cause_name(CAUSE_NETWORK));
    }
    if (strcmp(action, "fail") == 0 || strcmp(action, "lose") == 0) {
        plan->action = action[0] == 'f' ? FAIL : LOSE;
        fill(plan, self, call, outcome, cause);
    }
}

static struct plan
plan_for(const struct backend *self, const char *call, const char *path)
{
    struct plan plan = { .action = PASS };
    char line[LINE_BYTES];
    FILE *control = self->control ? fopen(self->control, "r") : NULL;

    while (control && fgets(line, sizeof line, control)) {
        line[strcspn(line, "\n")] = '\0';
        if (!fits(line, call, path))
            continue;
        apply_line(&plan, self, call, line);
        break;
    }
    if (control)
        fclose(control);
    return plan;
}

static void
flaky_close(struct backend **backend)
{
    struct backend *self = *backend;

    if (!self)
        return;
    if (self->inner)
        self->kind->close(&self->inner);
    free(self->name);
    free(self->control);
    free(self);
    *backend = NULL;
}

static enum outcome
open_inner(struct backend *self, const struct backend_args *args, struct report *report)
{
    struct backend_args inner = *args;
    char *place = memory_copy(args->place, strlen(args->place));
    char *colon = strchr(place, ':'), *mark = strrchr(place, '?');
    enum outcome outcome = REFUSED;

    if (mark)
        *mark = '\0';
    if (colon)
        *colon = '\0';
    self->kind = backend_kind_find(place);
    self->control = mark ? memory_copy(mark + 1, strlen(mark + 1)) : NULL;
    if (!colon || !self->kind) {
        report_set(report, REFUSED, CAUSE_CONFIG, "%s: not KIND:PLACE: %s", args->name, place);
    } else {
        const struct plan plan = plan_for(self, "open", NULL);

        inner.place = colon + 1;
        *report = plan.report;
        outcome =
            plan.action == FAIL ? plan.outcome : self->kind->open(&self->inner, &inner, report);
    }
    free(place);
    return outcome;
}

static enum outcome
flaky_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);
    enum outcome outcome;

    self->name = memory_copy(args->name, strlen(args->name));
    outcome = open_inner(self, args, report);
    if (outcome == DONE)
        *backend = self;
    else
        flaky_close(&self);
    return outcome;
}

static struct blocking
inner_of(const struct backend *self, struct fiber *fiber)
{
    return (struct blocking){ self->kind, self->inner, fiber };
}

/* Return the planned failure, if the plan has this action. */
static enum outcome
fail_if(struct plan plan, enum action action, struct report *report)
{
    if (plan.action != action)
        return DONE;
    *report = plan.report;
    return plan.outcome;
}

static enum outcome
flaky_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    const struct plan plan = plan_for(self, change_name(change->kind), change->path);
    enum outcome outcome = fail_if(plan, FAIL, report);

    if (outcome == DONE)
        outcome = blocking_change(inner_of(self, fiber), change, NULL, report);
    return outcome == DONE ? fail_if(plan, LOSE, report) : outcome;
}

static enum outcome
flaky_begin(struct backend *self, struct upload *upload, struct report *report)
{
    const struct plan plan = plan_for(self, "put", upload->change.path);

    if (plan.action == FAIL)
        return fail_if(plan, FAIL, report);
    upload->draft = memory_new(sizeof *upload->draft);
    *upload->draft = (struct draft){ { .change = upload->change }, plan };
    upload_start(&upload->draft->inner, inner_of(self, upload->place.fiber));
    return upload_outcome(&upload->draft->inner, report);
}

static enum outcome
flaky_write(struct backend *self, struct upload *upload, struct view bytes, struct report *report)
{
    const enum outcome outcome =
        fail_if(plan_for(self, "write", upload->change.path), FAIL, report);

    if (outcome != DONE)
        return outcome;
    upload_write(&upload->draft->inner, bytes);
    return upload_outcome(&upload->draft->inner, report);
}

static enum outcome
flaky_finish(struct backend *self, struct upload *upload, struct report *report)
{
    enum outcome outcome = DONE;

    if (upload->change.size == SIZE_UNKNOWN)
        outcome = fail_if(plan_for(self, "finish", upload->change.path), FAIL, report);
    if (outcome == DONE && upload->change.is_durable)
        outcome = fail_if(plan_for(self, "flush", NULL), FAIL, report);
    outcome = upload_end(&upload->draft->inner, outcome, report);
    return outcome == DONE ? fail_if(upload->draft->plan, LOSE, report) : outcome;
}

static void
flaky_drop(struct backend *self, struct draft *draft)
{
    (void) self;
    upload_end(&draft->inner, RETRY, NULL);
    free(draft);
}

static enum outcome
flaky_flush(struct backend *self, struct fiber *fiber, struct report *report)
{
    const struct plan plan = plan_for(self, "flush", NULL);
    enum outcome outcome = fail_if(plan, FAIL, report);

    if (outcome == DONE)
        outcome = blocking_flush(inner_of(self, fiber), report);
    return outcome == DONE ? fail_if(plan, LOSE, report) : outcome;
}

static enum outcome
flaky_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup,
    struct report *report)
{
    const enum outcome outcome = fail_if(plan_for(self, "lookup", lookup->path), FAIL, report);

    return outcome == DONE ? blocking_lookup(inner_of(self, fiber), lookup, report) : outcome;
}

static enum outcome
flaky_read(struct backend *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    const enum outcome outcome = fail_if(plan_for(self, "read", reading->path), FAIL, report);

    return outcome == DONE ? blocking_read(inner_of(self, fiber), reading, report) : outcome;
}

static enum outcome
flaky_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    const enum outcome outcome = fail_if(plan_for(self, "list", listing->path), FAIL, report);

    return outcome == DONE ? blocking_list(inner_of(self, fiber), listing, names, report) : outcome;
}

static enum outcome
flaky_space(struct backend *self, struct space *space, struct report *report)
{
    const struct plan plan = plan_for(self, "space", NULL);

    if (plan.action != FAIL)
        return self->kind->space(self->inner, space, report);
    *report = plan.report;
    return plan.outcome;
}

static int
flaky_directory(struct backend *self)
{
    return self->kind->directory ? self->kind->directory(self->inner) : -1;
}

/* The traits are the traits of local. If the wrapped kind is memory, a restart loses the files. */
const struct backend_kind backend_flaky = {
    .name = "flaky",
    .traits = RENAMES_ATOMICALLY | STORES_MODES | IS_PERSISTENT | HAS_NO_NETWORK,
    .open = flaky_open,
    .close = flaky_close,
    .begin = flaky_begin,
    .write = flaky_write,
    .finish = flaky_finish,
    .drop = flaky_drop,
    .change = flaky_change,
    .flush = flaky_flush,
    .lookup = flaky_lookup,
    .read = flaky_read,
    .list = flaky_list,
    .space = flaky_space,
    .directory = flaky_directory,
};

#endif
