#include "backends/tiered/tiered_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <assert.h>
#include <string.h>

void
tiered_know(struct backend *self, const char *path, const struct entry *entry,
    struct view attributes)
{
    stub_put(self, path, entry, attributes);
}

/* ---- lookups and reads ------------------------------------------------------------------ */

/*
 * Another thread may offload a file between two lookups. The stub is created first, so if the path
 * is neither a stub nor on disk, look for the stub again. If a stub existed in between, the content
 * has come back: repeat the whole lookup.
 */

static bool
came_back(const char *path, uint64_t returns, enum outcome outcome, const struct report *report)
{
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND && stub_returns(path) != returns;
}

static enum outcome
look(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    const struct backend *self = owner;
    struct lookup *lookup = arg;
    enum outcome outcome;
    uint64_t returns;

    do {
        returns = stub_returns(lookup->path);
        if (stub_describe(self, lookup->path, &lookup->entry, lookup->attributes))
            return DONE;
        outcome = blocking_lookup(tiered_here(self, fiber), lookup, report);
    } while (came_back(lookup->path, returns, outcome, report));
    if (outcome != DONE &&
        (stub_describe(self, lookup->path, &lookup->entry, lookup->attributes) ||
            (report->cause == CAUSE_NOT_FOUND &&
                stubs_make_directory(self, lookup->path, &lookup->entry))))
        return DONE;
    return outcome;
}

static void
tiered_lookup(struct backend *self, struct lookup *lookup)
{
    fiber_start(&self->fibers, look, blocking_lookup_ended, lookup);
}

/* A read that needs no bytes can be answered from the stub. */
static bool
wants_nothing(const struct reading *reading)
{
    return reading->length == 0 || reading->offset >= reading->entry.size;
}

static void
read_stub(struct backend *self, struct reading *reading)
{
    struct report report = { .cause = CAUSE_NONE };
    enum outcome outcome = DONE;

    reading->got = 0;
    reading->encrypted_size = 0;
    if (reading->if_version && reading->if_version != reading->entry.version)
        outcome = report_set(&report, RETRY, CAUSE_CONFLICT,
            "%s: %s was replaced while it was read", self->name, path_excerpt(reading->path).text);
    else if (!wants_nothing(reading) && !self->fallback)
        outcome = report_set(&report, REFUSED, CAUSE_ELSEWHERE,
            "%s: the content of %s is elsewhere", self->name, path_excerpt(reading->path).text);
    if (outcome == DONE && !wants_nothing(reading))
        self->fallback->read(self->fallback, reading, RETRY, NULL);
    else
        reading->ended(reading, outcome, &report);
}

/*
 * The file exists, but its content is unreadable; backups may still have the content. A service
 * that only fails to answer gives no information about the file.
 */
static bool
is_unreadable(const struct reading *reading, enum cause cause)
{
    return reading->entry.version != 0 && (cause == CAUSE_DAMAGED || cause == CAUSE_IO);
}

/* For a stub, the result is DONE with only the stub's entry. */
static enum outcome
read_here(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    const struct backend *self = owner;
    struct reading *reading = arg;
    enum outcome outcome;
    uint64_t returns;

    do {
        returns = stub_returns(reading->path);
        if (stub_describe(self, reading->path, &reading->entry, reading->attributes))
            return DONE;
        reading->entry = (struct entry){ 0 };
        outcome = blocking_read(tiered_here(self, fiber), reading, report);
    } while (came_back(reading->path, returns, outcome, report));
    if (outcome == DONE || stub_describe(self, reading->path, &reading->entry, reading->attributes))
        return DONE;
    if (report->cause == CAUSE_NOT_FOUND &&
        stubs_make_directory(self, reading->path, &reading->entry))
        return report_set(report, REFUSED, CAUSE_IS_A_DIRECTORY, "only redirected files are in it");
    return outcome;
}

static void
on_read(void *owner, void *arg, enum outcome outcome, const struct report *report)
{
    struct backend *self = owner;
    struct reading *reading = arg;

    if (outcome == DONE && reading->entry.content_id != 0)
        read_stub(self, reading);
    else if (outcome != DONE && self->fallback && !reading->shows_damage &&
        is_unreadable(reading, report->cause))
        self->fallback->read(self->fallback, reading, outcome, report);
    else if (outcome == DONE && self->fallback &&
        (reading->proof == PROVE_ALWAYS ||
            (reading->proof == PROVE_UNCHECKED && reading->is_unchecked)))
        self->fallback->check(self->fallback, reading);
    else
        reading->ended(reading, outcome, report);
}

static void
tiered_read(struct backend *self, struct reading *reading)
{
    fiber_start(&self->fibers, read_here, on_read, reading);
}

/* ---- calls that go to the wrapped kind ----------------------------------------------------- */

static void
tiered_flush(struct backend *self, struct flush *flush)
{
    self->kind->flush(self->here, flush);
}

static enum outcome
tiered_space(struct backend *self, struct space *space, struct report *report)
{
    return self->kind->space(self->here, space, report);
}

static int
tiered_directory(struct backend *self)
{
    return self->kind->directory ? self->kind->directory(self->here) : -1;
}

static enum outcome
tiered_renew(struct backend *self, struct fiber *fiber, const char *path, const char *owner,
    struct report *report)
{
    if (self->kind->renew)
        return self->kind->renew(self->here, fiber, path, owner, report);
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s: nothing there is odd", self->name);
}

static int
tiered_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    return self->kind->watch ? self->kind->watch(self->here, fds, limit, timeout_ms) : 0;
}

static void
tiered_turn(struct backend *self)
{
    if (self->kind->turn)
        self->kind->turn(self->here);
}

/* ---- the handle ------------------------------------------------------------------------- */

static void
tiered_close(struct backend **backend)
{
    struct backend *self = *backend;

    if (!self)
        return;
    self->kind->close(&self->here);
    tasks_forget(self);
    fibers_cancel(&self->fibers);
    stubs_close(self);
    free(self->name);
    free(self);
    *backend = NULL;
}

static enum outcome
tiered_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);
    enum outcome outcome;

    assert(args->wraps);
    self->name = memory_copy(args->name, strlen(args->name));
    self->kind = args->wraps;
    self->fibers = blocking_fibers(self, self->kind);
    self->fallback = args->fallback;
    self->is_in_pieces = !(args->wraps->traits & RENAMES_WHOLE);
    outcome = stubs_open(self, args->place ? args->place : "", report);
    if (outcome == DONE)
        outcome = self->kind->open(&self->here, args, report);
    if (outcome == DONE)
        *backend = self;
    else
        tiered_close(&self);
    return outcome;
}

static enum outcome
open_at_once(struct backend **backend, const struct backend_args *args, struct report *report)
{
    assert(args->wraps->traits & ENDS_AT_ONCE);
    return tiered_open(backend, args, report);
}

/* The traits of a kind that keeps files on disk. They do not apply to the fallback reader. */
#define TIERED(opener, how_it_ends)                                                               \
    {                                                                                             \
        .name = "tiered",                                                                         \
        .traits = RENAMES_WHOLE | KEEPS_MODE | KEEPS_OVER_RESTART | (how_it_ends),                \
        .open = (opener), .close = tiered_close, .begin = tiered_begin, .write = tiered_write,    \
        .finish = tiered_finish, .cancel = tiered_cancel, .flush = tiered_flush,                  \
        .lookup = tiered_lookup, .read = tiered_read, .list = tiered_list, .space = tiered_space, \
        .directory = tiered_directory, .renew = tiered_renew, .watch = tiered_watch,              \
        .turn = tiered_turn,                                                                      \
    }

const struct backend_kind backend_tiered = TIERED(open_at_once, ENDS_AT_ONCE);

const struct backend_kind *
tiered_kind(const struct backend_kind *wraps)
{
    static const struct backend_kind late = TIERED(tiered_open, 0);

    return wraps->traits & ENDS_AT_ONCE ? &backend_tiered : &late;
}
