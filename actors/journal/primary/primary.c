#include "actors/journal/primary/primary_internal.h"

#include "actors/backup/transfer/partials.h"
#include "actors/journal/rows/findings.h"
#include "backends/place/aside.h"
#include "backends/place/marker.h"
#include "base/hash_pool.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum { JOBS_MAX = 256, LONG_JOBS_MAX = 64 };

struct blocking
primary_place(const struct journal *self, struct fiber *fiber)
{
    return (struct blocking){ self->primary_kind, self->primary->backend, fiber };
}

struct prefixes *
primary_prefixes(const struct journal *self)
{
    return &self->primary->prefixes;
}

struct space
primary_space(const struct journal *self)
{
    const unsigned disk_traits = HAS_NO_NETWORK | IS_PERSISTENT;
    struct report ignored;
    struct space space;

    if ((self->primary_kind->traits & disk_traits) == disk_traits &&
        self->primary_kind->space(self->primary->backend, &space, &ignored) == DONE)
        return space;
    return (struct space){ UINT64_MAX, UINT64_MAX, UINT64_MAX };
}

bool
primary_shares(const struct journal *self)
{
    return (self->primary_kind->traits & SHARES) && !self->conf->primary.is_encrypted;
}

bool
primary_hash(struct journal *self, struct fiber *fiber, struct content_hash *hash,
    struct view bytes)
{
    return hash_pool_add(host_pool(self->host), fiber, hash, bytes);
}

void
primary_begin_epoch(struct journal *self)
{
    self->primary->next_number = self->epoch << 32;
}

uint64_t
primary_number(struct journal *self)
{
    return OWN_NUMBER | self->primary->next_number++;
}

enum outcome
primary_link_staged(struct journal *self, struct blocking place, const char *staged,
    const struct change *put, struct report *report)
{
    const struct change metadata = { CHMOD, staged, .seq = primary_number(self), .mode = put->mode,
        .mtime_ns = copy_mtime_ns(put->mtime_ns), .sets_attributes = true };
    const struct change link = { LINK, staged, put->path, primary_number(self),
        .is_durable = true };
    enum outcome outcome = blocking_change(place, &metadata, NULL, report);

    if (outcome == DONE)
        outcome = blocking_change(place, &link, NULL, report);
    place.fiber = NULL; /* which may be cancelled */
    if (outcome != DONE)
        partial_remove(place, put->path);
    return outcome;
}

/* ---- the order of steps --------------------------------------------------------------------- */

/* Return true if the step runs at once, without a lock and without a fiber. */
static bool
is_immediate(const struct step *step)
{
    return step->op && !step->may_pause && (step->journal->primary_kind->traits & HAS_NO_NETWORK);
}

static struct step **
list_of(const struct step *step)
{
    return step->is_long ? &step->journal->primary->long_steps : &step->journal->primary->steps;
}

static void
make_due(struct step *step)
{
    assert(step->state == STEP_WAITS);
    step->state = STEP_BEGINS;
    DL_APPEND2(step->journal->primary->due, step, due_prev, due_next);
}

static void
on_granted(struct path_lock *lock)
{
    make_due((struct step *) lock);
}

/* Make the oldest step due, if that step has no path and so has waited for all earlier steps. */
static void
admit_oldest(struct primary *self)
{
    if (self->steps && !self->steps->path && self->steps->state == STEP_WAITS)
        make_due(self->steps);
}

/* Request the lock of a step. On a disk, a client's change does without it rather than wait. */
static void
request_lock(struct primary *self, struct step *step)
{
    path_lock_request(self->locks, &step->lock, step->path, step->to);
    if (step->may_pause && !path_lock_is_granted(&step->lock)) {
        path_lock_release(self->locks, &step->lock);
        step->may_pause = false;
        make_due(step);
    }
}

void
primary_start(struct journal *self, struct step given)
{
    const size_t path_bytes = given.path ? strlen(given.path) + 1 : 0;
    struct step *step =
        memory_new(sizeof *step + path_bytes + (given.to ? strlen(given.to) + 1 : 0));

    *step = given;
    step->journal = self;
    step->path = given.path ? strcpy((char *) (step + 1), given.path) : NULL;
    step->to = given.to ? strcpy((char *) (step + 1) + path_bytes, given.to) : NULL;
    step->lock.granted = on_granted;
    DL_APPEND(*list_of(step), step);
    if (!step->path)
        admit_oldest(self->primary);
    else if (is_immediate(step))
        make_due(step);
    else
        request_lock(self->primary, step);
}

static void
step_free(struct step *step)
{
    DL_DELETE(*list_of(step), step);
    if (step->path && !is_immediate(step))
        path_lock_release(step->journal->primary->locks, &step->lock);
    free(step->text);
    free(step);
}

/*
 * Run the step, and put its end first in the queue. The end of a step comes before the next begin,
 * so the rows follow the primary closely.
 */
static enum outcome
run_step(struct fiber *fiber, void *journal, void *arg, struct report *unused)
{
    struct journal *self = journal;
    struct step *step = arg;

    (void) unused;
    assert(step->state == STEP_BEGINS);
    assert(step->path || step == self->primary->steps); /* a flush follows all earlier steps */
    step->place = primary_place(self, fiber);
    if (step->run && !fiber_is_cancelled(fiber))
        step->outcome = step->run(self, step);
    if (step->outcome == DONE)
        step->report = (struct report){ CAUSE_NONE, "" };
    step->state = STEP_HAS_RUN;
    DL_PREPEND2(self->primary->due, step, due_prev, due_next);
    return DONE;
}

/* Begin or end a step that is due. */
static void
advance(struct journal *self, struct step *step)
{
    struct primary *primary = self->primary;

    DL_DELETE2(primary->due, step, due_prev, due_next);
    if (step->state == STEP_HAS_RUN) {
        if (step->ended)
            step->ended(self, step);
        step_free(step);
        admit_oldest(primary);
    } else if (is_immediate(step)) {
        run_step(NULL, self, step, NULL);
    } else {
        fiber_start(step->is_long ? &primary->long_jobs : &primary->jobs, run_step, NULL, step);
    }
}

void
primary_work(struct journal *self)
{
    struct primary *primary = self->primary;

    while (primary->due)
        advance(self, primary->due);
}

bool
primary_has_steps(const struct journal *self)
{
    return self->primary->steps != NULL;
}

bool
primary_resume(struct journal *self)
{
    struct primary *primary = self->primary;
    bool has_more = fibers_resume(&primary->jobs);

    has_more |= fibers_resume(&primary->long_jobs);
    return has_more || primary->due;
}

/* ---- common steps --------------------------------------------------------------------------- */

enum outcome
step_lookup(struct step *step, const char *path)
{
    struct lookup lookup = { .path = path };
    const enum outcome outcome = blocking_lookup(step->place, &lookup, &step->report);

    step->entry = lookup.entry;
    return outcome;
}

enum outcome
step_check_parents(struct step *step, const char *absent)
{
    char path[PATH_BYTES_MAX + 1];
    enum outcome outcome;

    strcpy(path, absent);
    do {
        path[path_parent(view_of(path)).length] = '\0';
        outcome = step_lookup(step, path);
    } while (is_absent(outcome, &step->report) && path[1]);
    if (outcome == DONE && !step->entry.is_directory)
        return report_set(&step->report, REFUSED, CAUSE_INVALID_OPERATION,
            "the file %.400s is in the way on the primary; move it away", path);
    return outcome;
}

enum outcome
step_change(struct step *step, struct change change, const void *content)
{
    struct prefixes *prefixes = &step->journal->primary->prefixes;

    if (change.kind == RENAME)
        prefixes_forget(prefixes, NULL); /* may move a directory */
    else if (change.whole == 0)
        prefixes_forget(prefixes, change.to ? change.to : change.path);
    change.seq = step->op ? step->op->seq : primary_number(step->journal);
    return blocking_change(step->place, &change, content, &step->report);
}

enum outcome
step_remove(struct journal *self, struct step *step)
{
    (void) self;
    return step_change(step, (struct change){ .kind = REMOVE_TREE, .path = step->path }, NULL);
}

void
primary_remove(struct journal *self, const char *path)
{
    primary_start(self, (struct step){ .run = step_remove, .path = path });
}

enum outcome
step_flush(struct journal *self, struct step *step)
{
    const enum outcome outcome = blocking_flush(step->place, &step->report);

    if (outcome != DONE)
        journal_touch(self);
    return outcome;
}

void
primary_flush(struct journal *self, void (*ended)(struct journal *, struct step *))
{
    primary_start(self, (struct step){ .run = step_flush, .ended = ended });
}

/* ---- the handle ----------------------------------------------------------------------------- */

static void
note_aside(void *journal, const char *name, uint64_t size)
{
    finding_note(journal, 0, name, FINDING_ASIDE, size);
}

/* Make a finding for each file that is set aside. The catalog may have lost these findings. */
static enum outcome
step_list_asides(struct journal *self, struct step *step)
{
    asides_list(step->place, note_aside, self);
    return DONE;
}

enum outcome
primary_open(struct journal *self, struct report *report)
{
    struct backend_args args = self->primary_args;
    struct backend *backend = NULL;
    struct primary *primary;
    enum outcome outcome;

    args.pool = host_pool(self->host);
    outcome = self->primary_kind->open(&backend, &args, report);
    if (outcome != DONE)
        return outcome;
    self->primary = primary = memory_new(sizeof *primary);
    primary->backend = backend;
    primary->rollback.is_on = self->marker && self->marker->id[0];
    primary->locks = path_locks_new();
    primary->jobs = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    primary->long_jobs = (struct fibers){ .owner = self, .limit = LONG_JOBS_MAX };
    if (self->primary_kind->traits & IS_PERSISTENT)
        primary_start(self, (struct step){ .run = step_list_asides, .path = ASIDE_DIRECTORY });
    return DONE;
}

void
primary_close(struct journal *self)
{
    struct primary *primary = self->primary;

    fibers_cancel(&primary->long_jobs);
    fibers_cancel(&primary->jobs);
    self->primary_kind->close(&primary->backend);
    while (primary->steps || primary->long_steps) {
        primary->due = NULL;
        step_free(primary->steps ? primary->steps : primary->long_steps);
    }
    path_locks_free(&primary->locks);
    prefixes_forget(&primary->prefixes, NULL);
    free(primary);
}
