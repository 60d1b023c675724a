/*
 * The backend's handle of a store.
 *
 * The primary must open or nothing starts.  A backup may be down for a while:
 * until it opens, every change is answered with the reason, and opening is
 * tried again by the changes that come to see, and when the journal asks, not more often than every
 * OPEN_AGAIN_MS.
 *
 * After a flush that failed, or is known to fail, a handle is not believed any more (backend.h): all
 * that was done through it since the last good flush, all that is under way and
 * all that waits behind it is answered with RETRY, and it is opened anew.  What
 * waits is answered, too, because it may build on what was lost.
 */

#include "actors/replica.h"
#include "actors/store_internal.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <errno.h>
#include <string.h>
#include <utlist.h>

enum { OPEN_AGAIN_MS = 200 };

/*
 * A store that hung there when it was to stop may do one more thing when the place
 * answers again; what comes behind it must not be before it.
 */
static enum outcome
lock_place(struct store *self, struct report *report)
{
    int place =
        self->number > 0 && self->kind->directory ? self->kind->directory(self->backend) : -1;

    if (place < 0 || disk->lock(place, LOCK_EX) == 0 || errno != EWOULDBLOCK)
        return DONE;
    return report_set(report, RETRY, CAUSE_BUSY, "%s: another store still writes to %.200s",
        self->opened.name, self->opened.place);
}

/* Of what another handle left, nobody knows what is durable: that is flushed first. */
static enum outcome
open_backend(struct store *self, struct report *report)
{
    enum outcome outcome = self->kind->open(&self->backend, &self->opened, report);

    if (outcome != DONE) {
        self->backend = NULL;
        return outcome;
    }
    outcome = lock_place(self, report);
    if (outcome == DONE)
        outcome = intake_redo(self->kind, self->backend, &self->opened, report);
    if (outcome != DONE)
        self->kind->close(&self->backend);
    else if (self->number > 0)
        self->intake = intake_new(self->kind, self->backend, &self->opened);
    self->has_unlogged = true;
    return outcome;
}

static void
tell_opened(struct store *self, bool is_open, bool is_ahead)
{
    char name[REPLICA_NAME_BYTES];

    if (!self->has_replica)
        return;
    replica_name(name, self->number - 1);
    host_post(self->host, name, &(struct message){ .tag = OPENED, .opened = { is_open, is_ahead } },
        NULL);
}

/* Nothing may be owed to it, and then nobody else would hear.  One that is to end has a successor, who tells. */
void
handle_tell_reached(struct store *self)
{
    const char *reason = self->backend ? "" : self->down.text;

    if (self->number == 0 || store_is_dropping(self))
        return;
    host_post(self->host, "journal",
        &(struct message){
            .tag = REACHED,
            .reached = { view_of(self->opened.name), view_of(self->opened.place), view_of(reason) },
        },
        NULL);
}

/* What was acknowledged there may be in the log of the place only. */
static bool
settle(struct store *self)
{
    struct report report;

    if (open_backend(self, &report) != DONE)
        return false;
    intake_free(&self->intake);
    self->kind->close(&self->backend);
    return true;
}

/* The operator may want the newer files that are there: knarr restore NAME --newer. */
static void
let_look(struct store *self, bool was_ahead)
{
    if (self->is_ahead && !was_ahead)
        self->is_ahead = settle(self);
    if (self->is_ahead != was_ahead)
        tell_opened(self, self->is_ahead, true);
}

enum outcome
handle_open(struct store *self, struct report *report)
{
    const bool was_ahead = self->is_ahead;
    enum outcome outcome = place_check(self, report);
    bool is_first = self->open_next_ms == 0;

    self->open_next_ms = clock_ms() + OPEN_AGAIN_MS;
    self->is_lost = false;
    if (outcome == DONE)
        outcome = open_backend(self, report);
    if (outcome == DONE)
        tell_opened(self, true, false);
    else
        self->down = *report;
    if (outcome != DONE)
        let_look(self, was_ahead);
    handle_tell_reached(self);
    if (outcome != DONE && is_first && self->number > 0)
        LOG(WARN, "backup_not_opened", "backup=%s reason=%s", self->opened.name,
            log_quote(report->text));
    return outcome;
}

bool
handle_is_open(struct store *self)
{
    struct report report;

    if (!self->backend && clock_ms() >= self->open_next_ms)
        handle_open(self, &report);
    return self->backend != NULL;
}

static void
answer_unflushed(struct store *self)
{
    for (size_t i = 0; i < self->applied.count; i++)
        tell_applied(self, self->applied.at[i], RETRY, &self->down);
    self->applied.count = 0;
}

/* But for those that the backend still has something of, and will say how that ended. */
static void
answer_fetching(struct store *self)
{
    struct apply *apply, *next;

    HASH_ITER(hh, self->fetching, apply, next)
    {
        if (!apply->is_fetching && !apply->is_begun)
            continue;
        apply_cancel(apply);
        apply_end(apply, RETRY, &self->down);
    }
}

static void
answer_waiting(struct store *self)
{
    struct apply *apply, *next;

    DL_FOREACH_SAFE(self->waiting, apply, next)
    {
        DL_DELETE(self->waiting, apply);
        tell_applied(self, apply->change.seq, RETRY, &self->down);
        apply_free(apply);
    }
}

void
handle_give_up(struct store *self)
{
    struct report report;

    answer_unflushed(self);
    answer_fetching(self);
    answer_waiting(self);
    if (self->running > 0)
        return; /* of a kind that ends later: the store comes back when it is settled */
    tell_opened(self, false, false);
    intake_free(&self->intake);
    self->kind->close(&self->backend);
    place_forget_marking(self);
    handle_open(self, &report);
}
