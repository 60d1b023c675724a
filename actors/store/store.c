#include "actors/store/store.h"

#include "actors/store/store_internal.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <utlist.h>

enum { JOBS_MAX = 256 };

void
store_name(char name[STORE_NAME_BYTES], uint64_t number)
{
    const uint64_t life = number > 0 ? (number - 1) / BACKUPS_MAX : 0;

    snprintf(name, STORE_NAME_BYTES, "store/%" PRIu64 "%s%.0" PRIu64, number - life * BACKUPS_MAX,
        life > 0 ? "@" : "", life);
}

void
store_args_set_flush(struct store_args *args)
{
    const struct conf *conf = args->conf;
    const bool gathers = conf->sync_type == SYNC_ASYNC && args->number > 0;

    args->flush_delay_ms = gathers ? conf->settings.backup_flush_delay_ms : 0;
    args->flush_items = conf->settings.backup_flush_items;
    /* Never wait for more changes than clients may have under way. */
    if (conf->write_concurrency > 0 && conf->write_concurrency < args->flush_items)
        args->flush_items = conf->write_concurrency;
}

bool
store_is_dropping(const struct store *self)
{
    return self->number > 0 && host_is_stopping(self->host);
}

void
seqs_add(struct seqs *seqs, uint64_t seq)
{
    if (seqs->count == seqs->room) {
        seqs->room = seqs->room ? 2 * seqs->room : 64;
        seqs->at = memory_resize(seqs->at, seqs->room * sizeof *seqs->at);
    }
    seqs->at[seqs->count++] = seq;
}

static void
seqs_swap(struct seqs *a, struct seqs *b)
{
    struct seqs swap = *a;

    *a = *b;
    *b = swap;
}

void
send_applied(struct store *self, uint64_t attempt, enum outcome outcome,
    const struct report *report)
{
    fault_point("ack");
    host_post(self->host, "journal",
        &(struct message){
            .tag = APPLIED,
            .applied = {
                .store = self->number,
                .attempt = attempt,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
            },
        },
        NULL);
}

static void
send_flushed(struct store *self, uint64_t ticket, enum outcome outcome, const struct report *report)
{
    host_post(self->host, "journal",
        &(struct message){
            .tag = FLUSHED,
            .flushed = {
                .store = self->number,
                .ticket = ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
            },
        },
        NULL);
}

/* ---- messages --------------------------------------------------------------------- */

/*
 * The order of such changes does not matter: a file that is fetched also ends after later changes.
 */
static bool
can_be_passed(const struct apply *ahead, const char *path)
{
    const enum change_kind kind = ahead->change.kind;

    return !ahead->is_barrier && (kind == PUT || kind == MKDIR || kind == CHMOD) &&
        !path_overlaps(view_of(ahead->path), view_of(path));
}

/* A small file that a client waits for passes large files that wait for memory. */
static bool
may_overtake(const struct store *self, const struct apply *apply)
{
    if (!apply->is_awaited || !apply->is_inlined || apply->is_barrier ||
        apply->change.kind != PUT || !self->waiting || fetch_has_room(self, self->waiting))
        return false;
    for (const struct apply *ahead = self->waiting; ahead; ahead = ahead->next)
        if (!can_be_passed(ahead, apply->path))
            return false;
    return true;
}

static void
on_apply(void *arg, struct envelope *envelope)
{
    struct store *self = arg;
    struct apply *apply;

    if (store_is_dropping(self))
        return;
    pace_charge(self, envelope);
    apply = apply_new(self, &envelope_message(envelope)->apply, envelope_body(envelope));
    if (self->turns) {
        turn_ask(apply);
        return;
    }
    if (may_overtake(self, apply))
        DL_PREPEND(self->waiting, apply);
    else
        DL_APPEND(self->waiting, apply);
    applies_advance(self);
}

static void
on_chunk(void *arg, struct envelope *envelope)
{
    pace_charge(arg, envelope);
    if (!store_is_dropping(arg))
        fetch_on_chunk(arg, envelope);
}

static void
on_flush(void *arg, struct envelope *envelope)
{
    struct store *self = arg;
    const uint64_t ticket = envelope_message(envelope)->flush.ticket;

    if (self->turns)
        turn_ask_flush(self, ticket);
    else
        seqs_add(&self->tickets, ticket);
}

static void
on_flush_ended(struct flush *flush, enum outcome outcome, const struct report *report)
{
    struct store *self = (struct store *) (void *) ((char *) flush - offsetof(struct store, flush));
    struct report not_emptied;

    if (outcome == DONE && self->intake) {
        outcome = intake_flushed(self->intake, &not_emptied);
        report = outcome == DONE ? report : &not_emptied;
    }
    self->is_flushing = false;
    self->doubts_copies = outcome != DONE;
    if (outcome != DONE && self->number > 0) {
        self->is_lost = true;
        self->down = *report;
    }
    if (outcome == DONE && (self->kind->traits & RUNS_IN_ORDER)) {
        for (size_t i = 0; i < self->applied.count; i++)
            seqs_add(&self->flushing, self->applied.at[i]);
        self->applied.count = 0;
    }
    for (size_t i = 0; i < self->flushing.count; i++)
        send_applied(self, self->flushing.at[i], outcome, report);
    for (size_t i = 0; i < self->tickets_flushing.count; i++)
        send_flushed(self, self->tickets_flushing.at[i], outcome, report);
    if (outcome != DONE && self->number == 0 && self->tickets_flushing.count == 0)
        send_flushed(self, 0, outcome, report); /* the journal did not ask, but must know */
    self->flushing.count = self->tickets_flushing.count = 0;
    if (self->stagings)
        stagings_flushed(self->stagings, outcome, report);
}

static void
on_reach(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    self->complete = envelope_message(envelope)->reach.complete;
    if (store_is_dropping(self))
        return;
    handle_is_open(self);
    handle_send_reached(self);
}

static void
on_reconfigure(void *arg, struct envelope *envelope)
{
    struct store *self = arg;
    struct store_args args = { .number = self->number, .conf = self->conf->next };

    (void) envelope;
    store_args_set_flush(&args);
    self->flush_delay_ms = args.flush_delay_ms;
    self->flush_items = args.flush_items;
    conf_follow(&self->conf);
}

static void
on_stage(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    assert(self->stagings); /* only the primary's store gets STAGE */
    stagings_begin(self->stagings, &envelope_message(envelope)->stage);
}

static void
on_stage_data(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    assert(self->stagings);
    stagings_data(self->stagings, &envelope_message(envelope)->stage_data, envelope_body(envelope));
}

static void
on_unstage(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    assert(self->stagings);
    stagings_drop(self->stagings, &envelope_message(envelope)->unstage);
}

/* ---- settled ---------------------------------------------------------------------- */

/* All changes before the flush tickets have ended, except recalls. */
static bool
has_settled(const struct store *self)
{
    return self->turns || self->unsettled == 0;
}

/* A flush directly behind an awaited change saves the client a round trip to a worker. */
static bool
flush_is_due(const struct store *self)
{
    return (self->stagings && stagings_want_flush(self->stagings)) ||
        (self->is_awaited && (self->kind->traits & RUNS_IN_ORDER)) ||
        (self->tickets.count > 0 && has_settled(self)) ||
        (self->applied.count > 0 &&
            (self->applied.count >= self->flush_items || self->flush_delay_ms == 0 ||
                clock_ms() >= self->flush_due_ms)) ||
        (self->intake && clock_ms() >= intake_due_ms(self->intake));
}

void
store_flush(struct store *self)
{
    self->is_flushing = true;
    self->has_unlogged = self->is_awaited = false;
    seqs_swap(&self->applied, &self->flushing);
    if (has_settled(self))
        seqs_swap(&self->tickets, &self->tickets_flushing);
    if (self->stagings)
        stagings_flushing(self->stagings);
    if (handle_is_open(self) && place_is_there(self))
        self->kind->flush(self->backend, &self->flush);
    else
        on_flush_ended(&self->flush, RETRY, &self->down);
}

/* Changes through an unsound handle would have to be repeated. The primary's handle stays open. */
static bool
is_sound(struct store *self)
{
    return self->number == 0 || !self->backend || !self->kind->is_sound ||
        self->kind->is_sound(self->backend, &self->down);
}

static void
store_settled(void *arg)
{
    struct store *self = arg;

    if (store_is_dropping(self))
        return;
    fibers_resume(&self->fibers);
    if (self->stagings && stagings_work(self->stagings))
        host_wake_at(self->host, clock_ms());
    if (!self->is_flushing)
        place_tend_marker(self, false);
    intake_work(self);
    if (!self->is_flushing && flush_is_due(self))
        store_flush(self);
    if (!self->is_flushing && !is_sound(self))
        self->is_lost = true;
    if (!self->is_flushing && self->places && self->backend && clock_ms() >= self->watch_ms)
        self->is_lost |= !place_is_there(self);
    if (!self->is_flushing && self->is_lost)
        handle_give_up(self);
    pace_work(self);
    if (self->fibers.paused)
        host_wake_at(self->host, clock_ms());
    if (self->applied.count > 0 && !self->is_flushing) /* else the flush's end wakes the store */
        host_wake_at(self->host, self->flush_due_ms);
    if (self->intake && !self->is_flushing)
        host_wake_at(self->host, intake_due_ms(self->intake));
    if (self->places && self->backend && !self->is_flushing)
        host_wake_at(self->host, self->watch_ms);
    if (!self->is_flushing && place_marker_due_ms(self) != UINT64_MAX)
        host_wake_at(self->host, place_marker_due_ms(self));
}

/* ---- beginning and end --------------------------------------------------------------- */

static void
take_args(struct store *self, const struct store_args *args)
{
    self->kind = args->kind;
    self->number = args->number;
    store_name(self->name, args->number);
    self->flush_delay_ms = args->flush_delay_ms;
    self->flush_items = args->flush_items;
    self->conf = args->number > 0 ? conf_hold(args->conf) : NULL;
    self->has_replica = args->has_replica;
    self->fibers = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    self->flush.ended = on_flush_ended;
    backend_args_keep(&self->opened, &args->backend);
    self->primary_kind = args->primary_kind;
    self->primary = args->primary;
    if (!args->places)
        return;
    self->places = memory_copy(args->places, sizeof *args->places);
    self->place_index = conf_index_of(args->conf, args->number - 1);
}

static void
store_close(void *arg)
{
    struct store *self = arg;
    struct apply *apply, *next;

    self->is_advancing = true; /* prevents the start of further changes */
    turns_close(self);
    DL_FOREACH_SAFE(self->waiting, apply, next)
    {
        apply_free(apply);
    }
    HASH_ITER(hh, self->fetching, apply, next)
    {
        HASH_DEL(self->fetching, apply);
        apply_cancel(apply);
    }
    if (self->stagings)
        stagings_stop(self->stagings);
    intake_stop(self);
    place_tend_marker(self, true);
    handle_close(self);
    DL_FOREACH_SAFE(self->started, apply, next)
    {
        apply_free(apply);
    }
    stagings_free(&self->stagings);
    prefixes_forget(&self->prefixes, NULL);
    path_locks_free(&self->turns);
    backend_args_drop(&self->opened);
    conf_free(&self->conf);
    free(self->places);
    free(self->marker);
    free(self->applied.at);
    free(self->flushing.at);
    free(self->tickets.at);
    free(self->tickets_flushing.at);
}

/*
 * The server cannot run without the primary. A backup may be down or hang, so its place is opened
 * after the store has started, and delays no other actor.
 */
static enum outcome
store_open(void *arg, struct host *host, const void *args, struct report *report)
{
    struct store *self = arg;
    enum outcome outcome;

    self->host = host;
    take_args(self, args);
    turns_open(self);
    host_drive(host, self->kind, &self->backend);
    if (self->number > 0) {
        host_wake_at(host, clock_ms());
        return DONE;
    }
    outcome = handle_open(self, report);
    if (outcome != DONE) {
        store_close(self);
        return outcome;
    }
    self->stagings = stagings_new(host, self->kind, self->backend, &self->prefixes);
    return DONE;
}

static void
store_woken(void *arg)
{
    handle_is_open(arg);
}

static const struct handler handlers[] = {
    { APPLY, on_apply },
    { FLUSH, on_flush },
    { REACH, on_reach },
    { CHUNK, on_chunk },
    { PACE, on_pace },
    { RECONFIGURE, on_reconfigure },
    { STAGE, on_stage },
    { STAGE_DATA, on_stage_data },
    { UNSTAGE, on_unstage },
};

const struct actor_kind store_actor = {
    .name = "store",
    .size = sizeof(struct store),
    .open = store_open,
    .close = store_close,
    .settled = store_settled,
    .woken = store_woken,
    HANDLERS(handlers),
};
