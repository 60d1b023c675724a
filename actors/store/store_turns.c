/*
 * Orders the changes of a slow primary, such as an object store. A turn is the lock on the paths of
 * a change.
 *
 *     APPLY ──locks its paths──▶ waiting, then begun like any other change
 *     FLUSH ───────────────────▶ flushed after all earlier changes have ended, except recalls
 *
 * Any number of changes run at once, but never two with overlapping paths. Changes of clients do
 * not overlap, because the router has locked their paths. Only changes that a start repeats wait
 * here. No change waits for a flush.
 */
#include "actors/store/store_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <utlist.h>

struct flush_turn {
    struct flush_turn *next;
    uint64_t ticket;
    uint64_t heard; /* `heard` of the last change before the flush */
};

void
turns_open(struct store *self)
{
    if (!(self->kind->traits & ENDS_AT_ONCE))
        self->turns = path_locks_new();
}

/* A flush is due when all earlier changes have ended. */
static void
find_due(struct store *self)
{
    while (self->flushes && (!self->alive || self->alive->heard > self->flushes->heard)) {
        struct flush_turn *turn = self->flushes;

        seqs_add(&self->tickets, turn->ticket);
        LL_DELETE(self->flushes, turn);
        free(turn);
        host_wake_at(self->host, clock_ms());
    }
}

static void
on_turn(struct path_lock *lock)
{
    struct apply *apply = (struct apply *) ((char *) lock - offsetof(struct apply, lock));
    struct store *self = apply->store;

    DL_DELETE(self->asking, apply);
    DL_APPEND(self->waiting, apply);
    applies_advance(self);
}

void
turn_ask(struct apply *apply)
{
    struct store *self = apply->store;

    apply->heard = ++self->heard;
    if (!apply->is_recall)
        DL_APPEND2(self->alive, apply, alive_prev, alive_next);
    DL_APPEND(self->asking, apply);
    apply->lock.granted = on_turn;
    path_lock_request(self->turns, &apply->lock, apply->path, apply->to);
}

void
turn_end(struct apply *apply)
{
    struct store *self = apply->store;

    if (!apply->is_recall)
        DL_DELETE2(self->alive, apply, alive_prev, alive_next);
    path_lock_release(self->turns, &apply->lock);
    find_due(self);
}

void
turn_ask_flush(struct store *self, uint64_t ticket)
{
    struct flush_turn *turn = memory_new(sizeof *turn);

    turn->ticket = ticket;
    turn->heard = self->heard;
    LL_APPEND(self->flushes, turn);
    find_due(self);
}

void
turns_close(struct store *self)
{
    while (self->flushes) {
        struct flush_turn *turn = self->flushes;

        LL_DELETE(self->flushes, turn);
        free(turn);
    }
    while (self->asking) {
        struct apply *apply = self->asking;

        DL_DELETE(self->asking, apply);
        apply_free(apply);
    }
}
