#include "actors/store/store.h"

#include "actors/place/upload.h"
#include "actors/store/store_internal.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <utlist.h>

enum { JOBS_MAX = 256, RECALLS_MAX = 64 };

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

static void
send_flushed(struct store *self, uint64_t ticket, enum outcome outcome, const struct report *report)
{
    host_post(self->host, "journal",
        &(struct message){
            .tag = FLUSHED,
            .flushed = {
                .ticket = ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
            },
        },
        NULL);
}

/* ---- messages --------------------------------------------------------------------- */

static void
on_apply(void *arg, struct envelope *envelope)
{
    struct store *self = arg;
    struct apply *apply;

    apply = apply_new(self, &envelope_message(envelope)->apply, envelope_body(envelope));
    if (self->turns) {
        turn_ask(apply);
        return;
    }

    DL_APPEND(self->waiting, apply);
    applies_advance(self);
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

    self->is_flushing = false;
    for (size_t i = 0; i < self->tickets_flushing.count; i++)
        send_flushed(self, self->tickets_flushing.at[i], outcome, report);
    if (outcome != DONE && self->tickets_flushing.count == 0)
        send_flushed(self, 0, outcome, report); /* the journal did not ask, but must know */
    self->tickets_flushing.count = 0;
    stagings_flushed(self->stagings, outcome, report);
}

static void
on_stage(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    stagings_begin(self->stagings, &envelope_message(envelope)->stage);
}

static void
on_stage_data(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    stagings_data(self->stagings, &envelope_message(envelope)->stage_data, envelope_body(envelope));
}

static void
on_unstage(void *arg, struct envelope *envelope)
{
    struct store *self = arg;

    stagings_drop(self->stagings, &envelope_message(envelope)->unstage);
}

/* ---- settled ---------------------------------------------------------------------- */

static void
store_settled(void *arg)
{
    struct store *self = arg;

    fibers_resume(&self->recalls);
    if (stagings_work(self->stagings) || self->recalls.paused)
        host_wake_at(self->host, clock_ms());
    if (self->is_flushing || (self->tickets.count == 0 && !stagings_want_flush(self->stagings)))
        return;
    self->is_flushing = true;
    seqs_swap(&self->tickets, &self->tickets_flushing);
    stagings_flushing(self->stagings);
    self->kind->flush(self->backend, &self->flush);
}

/* ---- beginning and end --------------------------------------------------------------- */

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
    for (apply = self->started; apply; apply = apply->next)
        if (apply->upload)
            upload_cancel(apply->upload);
    stagings_stop(self->stagings);
    self->kind->close(&self->backend);
    fibers_cancel(&self->fibers);
    fibers_cancel(&self->recalls);
    DL_FOREACH_SAFE(self->started, apply, next)
    {
        apply_free(apply);
    }
    stagings_free(&self->stagings);
    prefixes_forget(&self->prefixes, NULL);
    path_locks_free(&self->turns);
    free(self->tickets.at);
    free(self->tickets_flushing.at);
}

static enum outcome
store_open(void *arg, struct host *host, const void *store_args, struct report *report)
{
    const struct store_args *args = store_args;
    struct store *self = arg;
    const enum outcome outcome = args->kind->open(&self->backend, &args->backend, report);

    if (outcome != DONE)
        return outcome;
    self->host = host;
    self->kind = args->kind;
    self->fibers = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    self->recalls = (struct fibers){ .owner = self, .limit = RECALLS_MAX };
    self->flush.ended = on_flush_ended;
    self->stagings = stagings_new(host, self->kind, self->backend, &self->prefixes);
    turns_open(self);
    host_drive(host, self->kind, &self->backend);
    if (self->kind->traits & KEEPS_OVER_RESTART)
        fiber_start(&self->fibers, store_list_asides, NULL, NULL);
    return DONE;
}

static const struct handler handlers[] = {
    { APPLY, on_apply },
    { FLUSH, on_flush },
    { CHUNK, on_chunk },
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
    HANDLERS(handlers),
};
