/*
 * The store's handle of its backend.
 *
 * The primary must open, or the server does not start. A backup may be down for a while. Until the
 * backup opens, every change is answered with the reason. New changes and the journal's questions
 * trigger another attempt to open, at most every OPEN_AGAIN_MS.
 *
 * After a flush has failed or is known to fail, the handle is no longer trusted (backend.h). The
 * store answers RETRY for changes since the last good flush, for running changes and for waiting
 * changes. Then the store opens the handle again. Waiting changes get RETRY because they may build
 * on lost changes.
 */

#include "actors/reader/replica.h"
#include "actors/store/store_internal.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <errno.h>
#include <string.h>
#include <utlist.h>

enum { OPEN_AGAIN_MS = 200 };

/*
 * An old store that hung at its stop may do one more operation when the place answers again. The
 * lock keeps the changes of its successor after that operation.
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

/* Changes of an earlier handle may not be durable, so a flush must come first. */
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
send_opened(struct store *self, bool is_open, bool is_ahead)
{
    char name[REPLICA_NAME_BYTES];

    if (!self->has_replica)
        return;
    replica_name(name, self->number - 1);
    host_post(self->host, name, &(struct message){ .tag = OPENED, .opened = { is_open, is_ahead } },
        NULL);
}

/* If the backup has no pending change, only this message tells the journal about the place. */
void
handle_send_reached(struct store *self)
{
    const char *reason = self->backend ? "" : self->down.text;

    if (self->number == 0)
        return;
    host_post(self->host, "journal",
        &(struct message){
            .tag = REACHED,
            .reached = { self->number, view_of(reason), self->marked_seq },
        },
        NULL);
}

/* Replay the place's log: acknowledged changes may exist only in that log. */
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

/* The operator may want the backup's newer files: knarr restore NAME --newer. */
static void
let_look(struct store *self, bool was_ahead)
{
    if (self->is_ahead && !was_ahead)
        self->is_ahead = settle(self);
    if (self->is_ahead != was_ahead)
        send_opened(self, self->is_ahead, true);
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
        send_opened(self, true, false);
    else
        self->down = *report;
    if (outcome != DONE)
        let_look(self, was_ahead);
    else
        asides_report(self);
    handle_send_reached(self);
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
        send_applied(self, self->applied.at[i], RETRY, &self->down);
    self->applied.count = 0;
    self->is_awaited = false;
}

void
handle_close(struct store *self)
{
    self->kind->close(&self->backend);
    fibers_cancel(&self->fibers);
}

/* Skip changes that wait for a backend request: the backend will report their end. */
static struct apply *
find_fetching(const struct store *self)
{
    struct apply *apply = self->fetching;

    while (apply && !apply->is_fetching && !apply->is_begun)
        apply = apply->hh.next;
    return apply;
}

/* Search again after each change: the end of a job starts other jobs. */
static void
answer_fetching(struct store *self)
{
    for (struct apply *apply = find_fetching(self); apply; apply = find_fetching(self)) {
        apply->is_fetching = false;
        apply_cancel(apply);
        if (apply->fiber)
            fetch_continue(apply);
        else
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
        send_applied(self, apply->change.seq, RETRY, &self->down);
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
        return; /* an asynchronous backend: the store calls again later */
    send_opened(self, false, false);
    intake_free(&self->intake);
    handle_close(self);
    handle_open(self, &report);
}
