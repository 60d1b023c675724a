#include "actors/store/store_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <utlist.h>

enum { GATHER_DELAYS = 10 }; /* a change waits at most this many flush_delay_ms for its flush */

void
apply_free(struct apply *apply)
{
    apply->store->unsettled -= !apply->is_recall;
    if (apply->store->turns)
        turn_end(apply);
    held_drop(&apply->held);
    growth_free(&apply->growth);
    fetch_drop_hash(apply);
    body_clear(&apply->body);
    free(apply->attributes);
    free(apply->path);
    free(apply->to);
    free(apply);
}

/*
 * Delay the flush until changes stop arriving, but only up to a limit. Each flush makes the file
 * system commit, and the journal's next sync waits for that commit.
 */
static void
gather(struct store *self)
{
    uint64_t now = clock_ms();

    if (self->applied.count == 0)
        self->flush_late_ms = now + GATHER_DELAYS * self->flush_delay_ms;
    self->flush_due_ms = now + self->flush_delay_ms;
    if (self->flush_due_ms > self->flush_late_ms)
        self->flush_due_ms = self->flush_late_ms;
}

/* A change that needs a flush is reported after the flush. A lost handle never reports DONE. */
static void
send_end(struct apply *apply, enum outcome outcome, const struct report *report)
{
    struct store *self = apply->store;
    uint64_t attempt = apply->change.seq;

    if (outcome == RETRY)
        self->watch_ms = 0;
    if (outcome == DONE && apply->change.as_of > self->highest &&
        apply->change.as_of < CONTENT_ID_GENERATED)
        self->highest = apply->change.as_of;
    if (apply->change.has_left)
        host_post(self->host, "journal",
            &(struct message){
                .tag = LEFT,
                .left = { view_of(apply->to ? apply->to : apply->path), apply->change.content_id },
            },
            NULL);
    if (outcome == DONE && self->is_lost) {
        send_applied(self, attempt, RETRY, &self->down);
    } else if (outcome == DONE && self->number > 0 && !apply->is_logged) {
        gather(self);
        seqs_add(&self->applied, attempt);
    } else {
        send_applied(self, attempt, outcome, report);
    }
}

void
apply_end(struct apply *apply, enum outcome outcome, const struct report *report)
{
    struct store *self = apply->store;

    if (apply->has_ended)
        *apply->has_ended = true;
    fetch_stop(apply);
    self->reserved -= apply->reserved;
    DL_DELETE(self->started, apply);
    self->running--;
    if (!apply->is_logged) {
        self->unlogged_running--;
        self->has_unlogged = true;
    } else if (outcome != DONE) {
        intake_hurry(self->intake);
    }
    if (apply->is_barrier)
        self->barrier_runs = false;
    send_end(apply, outcome, report);
    apply_free(apply);
    applies_advance(self);
}

static void
on_change_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    struct apply *apply = (struct apply *) change;
    const bool is_in_conflict = outcome == RETRY && report->cause == CAUSE_CONFLICT;

    if (!is_in_conflict || !change->hash || !fetch_unnamed(apply))
        apply_end(apply, outcome, report);
}

static void
on_consumed(struct change *change, size_t bytes)
{
    struct apply *apply = (struct apply *) change;

    held_consume(&apply->held, bytes);
    if (!apply->held)
        fetch_more(apply);
}

/* For the backend. With encryption, the hash does not match the stored bytes. */
static const uint8_t *
hash_of(const struct apply *apply)
{
    const bool is_of_bytes = !apply->is_inlined && !is_encrypting(&apply->store->opened.encrypted);

    return is_of_bytes && fingerprint_is_known(&apply->wanted) ? apply->wanted.hash : NULL;
}

void
apply_set_attributes(struct apply *apply, struct view attributes)
{
    free(apply->attributes);
    apply->attributes = attributes.length > 0 ? view_dup(attributes) : NULL;
    apply->change.attributes = (struct view){ apply->attributes, attributes.length };
}

struct apply *
apply_new(struct store *self, const struct message_apply *m, struct body *take)
{
    struct apply *apply = memory_new(sizeof *apply);
    const bool is_encrypted = m->kind & BODY_IS_ENCRYPTED;

    apply->store = self;
    apply->path = view_dup(m->path);
    apply->to = m->to.length > 0 ? view_dup(m->to) : NULL;
    body_move(&apply->body, take);
    apply->is_inlined = m->inlined;
    apply->is_barrier = m->barrier;
    apply->is_awaited = m->awaited;
    apply->removes = m->removes;
    apply->compares = m->compares;
    apply->sets_aside = m->sets_aside;
    apply->was_ns = m->was_ns;
    apply->wanted = fingerprint_from(m->wanted);
    apply->wanted_seq = m->wanted_seq;
    apply->grows = m->kind & IS_GROWING;
    apply->may_extend = m->kind & IS_TAIL;
    apply->is_recall = self->number == 0 &&
        ((m->kind == PUT && !m->inlined) || m->kind == APPLY_PROVE || m->kind == APPLY_MEND);
    self->unsettled += !apply->is_recall;
    apply->change = (struct change){
        .kind = (enum change_kind)(m->kind & ~KIND_FLAGS),
        .path = apply->path,
        .to = apply->to,
        .seq = m->attempt,
        .size = is_encrypted ? body_view(&apply->body).length : m->size,
        .is_encrypted = is_encrypted,
        .mode = (uint32_t) m->mode,
        .mtime_ns = m->mtime_ns,
        .content_id = m->content_id,
        .whole = apply->may_extend && !apply->grows ? m->size : 0,
        .as_of = m->seq,
        .hash = hash_of(apply),
        .sets_attributes = m->kind == CHMOD && m->was_ns != 0,
        .ended = on_change_ended,
        .consumed = on_consumed,
    };
    apply_set_attributes(apply, m->attributes);
    return apply;
}

bool
apply_begin(struct apply *apply)
{
    struct store *self = apply->store;
    bool has_ended = false;

    apply->is_begun = true;
    self->is_awaited |= apply->is_awaited && apply->is_inlined;
    apply->has_ended = &has_ended;
    self->kind->begin(self->backend, &apply->change);
    if (!has_ended)
        apply->has_ended = NULL;
    return !has_ended;
}

void
apply_cancel(struct apply *apply)
{
    if (apply->is_begun)
        apply->store->kind->cancel(apply->store->backend, &apply->change);
    apply->is_begun = false;
    held_drop(&apply->held);
}

void
apply_give(struct apply *apply, struct body *take)
{
    const struct view bytes = held_add(&apply->held, take);

    apply->store->kind->write(apply->store->backend, &apply->change, bytes.at, bytes.length);
}

static enum outcome
run_job(struct fiber *fiber, void *store, void *arg, struct report *report)
{
    struct apply *apply = arg;

    (void) store;
    apply->fiber = fiber;
    return apply->job(apply, report);
}

static void
on_job_ended(void *store, void *arg, enum outcome outcome, const struct report *report)
{
    struct apply *apply = arg;

    (void) store;
    apply->fiber = NULL;
    if (!apply->is_fetching)
        apply_end(apply, outcome, report);
}

void
apply_run(struct apply *apply, enum outcome (*job)(struct apply *, struct report *))
{
    apply->job = job;
    fiber_start(&apply->store->fibers, run_job, on_job_ended, apply);
}

struct blocking
apply_place(const struct apply *apply)
{
    return (struct blocking){ apply->store->kind, apply->store->backend, apply->fiber };
}

enum outcome
apply_prove(const struct apply *apply, const char *path, struct report *report)
{
    struct proof copy = { .path = path, .owner = apply->path };
    const enum outcome outcome = prove_copy(apply_place(apply), &copy, &apply->wanted, report);

    proof_fini(&copy);
    return outcome;
}

static void
forget_prefixes(const struct apply *apply)
{
    struct prefixes *prefixes = &apply->store->prefixes;

    if (apply->change.kind == RENAME)
        prefixes_forget(prefixes, NULL); /* may move a directory */
    else if (!apply->grows && !apply->may_extend)
        prefixes_forget(prefixes, apply->to ? apply->to : apply->path);
}

static void
start(struct apply *apply)
{
    struct store *self = apply->store;
    enum change_kind kind = apply->change.kind;
    bool has_content = kind == PUT && apply->is_inlined && apply->change.size > 0;

    DL_APPEND(self->started, apply);
    self->running++;
    self->unlogged_running += !apply->is_logged;
    self->barrier_runs = apply->is_barrier;
    forget_prefixes(apply);
    if (!handle_is_open(self))
        apply_end(apply, RETRY, &self->down);
    else if ((unsigned) kind == APPLY_KEEP)
        apply_run(apply, keep_job);
    else if ((unsigned) kind == APPLY_SWEEP)
        apply_run(apply, sweep_job);
    else if ((unsigned) kind == APPLY_NOTE)
        apply_run(apply, note_job);
    else if ((unsigned) kind == APPLY_PROVE)
        apply_run(apply, prove_job);
    else if ((unsigned) kind == APPLY_PRUNE || (unsigned) kind == APPLY_MEND ||
        (kind == PUT && !apply->is_inlined))
        fetch_start(apply);
    else if (apply_begin(apply) && has_content)
        apply_give(apply, &apply->body);
}

void
applies_advance(struct store *self)
{
    if (self->is_advancing || self->is_lost)
        return;
    self->is_advancing = true;
    while (self->waiting && !self->barrier_runs && !store_is_dropping(self) &&
        (self->running == 0 || !self->waiting->is_barrier) && fetch_has_room(self, self->waiting) &&
        intake_admits(self, self->waiting)) {
        struct apply *apply = self->waiting;

        DL_DELETE(self->waiting, apply);
        start(apply);
    }
    self->is_advancing = false;
}
