/*
 * Sends changes and their content.
 *
 * A small file goes at once, in a single message; the caller limits the number of small files.  The
 * content of a larger file stays with the caller until there is credit (transport/credit.h).
 * Waiting files send their pieces in turn.
 *
 * The worker may have the start of a very large file from a lost session.  If the hash matches the
 * caller's bytes, the start is not sent again.
 */
#include "actors/worker/remote_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/content_hash.h"
#include "base/memory.h"

#include <utlist.h>

enum { PIECE_LEAST = 16 << 10, PIECES = 8 /* in a window */ };

static void
send_change(struct backend *self, struct call *call, struct body *take_body)
{
    const struct change *change = call->change;

    call->is_sent = true;
    remote_send(self,
        &(struct message){
            .tag = FAR_CHANGE,
            .far_change = { .ticket = call->ticket,
                .kind = change->kind,
                .path = view_of(change->path),
                .to = view_of(change->to ? change->to : ""),
                .size = change->size,
                .expected = change->expected,
                .mode = change->mode,
                .mtime_ns = change->mtime_ns,
                .clear = change->clear,
                .aside = change->is_aside,
                .as_of = change->as_of,
                .attributes = change->attributes,
                .sets_attributes = change->sets_attributes,
                .whole = change->whole,
                .hash = { (const char *) change->hash, change->hash ? CONTENT_HASH_BYTES : 0 } },
        },
        take_body);
}

static void
send_bytes(struct backend *self, const struct call *call, struct body *take_body, bool is_last)
{
    remote_send(self,
        &(struct message){ .tag = FAR_BYTES,
            .far_bytes = { .ticket = call->ticket, .last = is_last } },
        take_body);
}

/* ---- bytes -------------------------------------------------------------------------------- */

static size_t
piece_bytes(const struct backend *self)
{
    const size_t piece = credit_window(&self->credit) / PIECES;

    if (piece > PARCEL_BYTES)
        return PARCEL_BYTES;
    return piece < PIECE_LEAST ? PIECE_LEAST : piece;
}

/* After a piece: queue the call again if bytes remain, or mark the end of the content. */
static void
next_turn(struct backend *self, struct call *call)
{
    DL_DELETE(self->senders, call);
    if (call->given_bytes)
        DL_APPEND(self->senders, call);
    else if (call->is_over)
        send_bytes(self, call, NULL, true);
}

/* The callback may write more bytes, or cancel the change. */
static void
report_consumed(struct change *change, size_t bytes)
{
    if (change->consumed)
        change->consumed(change, bytes);
}

static void
take_given(struct call *call, size_t length)
{
    struct given *given = call->given_bytes;

    given->at += length;
    given->left -= length;
    if (given->left == 0) {
        LL_DELETE(call->given_bytes, given);
        free(given);
    }
}

static void
refuse_others(struct backend *self, struct call *call)
{
    struct report report;

    remote_send(self, &(struct message){ .tag = FAR_CANCEL, .far_cancel = { call->ticket } }, NULL);
    report_set(&report, RETRY, CAUSE_CONFLICT, "%s: the worker has other bytes of %s", self->name,
        path_excerpt(call->change->path).text);
    call_end(self, call, RETRY, &report);
}

static void
skip_piece(struct backend *self, struct call *call)
{
    const struct given *given = call->given_bytes;
    const size_t length = given->left < call->there ? given->left : (size_t) call->there;
    struct change *change = call->change;

    content_hash_add(call->hash, given->at, length);
    call->there -= length;
    if (call->there == 0 && !content_hash_is(call->hash, call->their_hash)) {
        refuse_others(self, call);
        return;
    }
    take_given(call, length);
    next_turn(self, call);
    report_consumed(change, length);
}

static void
send_piece(struct backend *self, struct call *call)
{
    struct change *change = call->change;
    const struct given *given = call->given_bytes;
    const size_t most = piece_bytes(self);
    const size_t length = given->left < most ? given->left : most;
    struct body body;

    body_copy(&body, (struct view){ given->at, length });
    credit_send(&self->credit, length, clock_ns());
    call->written += length;
    if (!call->is_sent)
        send_change(self, call, NULL);
    send_bytes(self, call, &body, false);
    take_given(call, length);
    next_turn(self, call);
    report_consumed(change, length);
}

void
remote_send_content(struct backend *self)
{
    if (self->is_sending)
        return;
    self->is_sending = true;
    while (self->senders && credit_has_room(&self->credit)) {
        if (self->senders->there > 0)
            skip_piece(self, self->senders);
        else
            send_piece(self, self->senders);
    }
    self->is_sending = false;
}

void
call_go_on(struct backend *self, struct call *call, const struct message_far_has *m)
{
    if (!call->awaits)
        return;
    call->awaits = false;
    if (m->bytes < call->change->size && m->hash.length == sizeof call->their_hash) {
        call->there = m->bytes;
        memcpy(call->their_hash, m->hash.at, sizeof call->their_hash);
        call->hash = content_hash_new();
    }
    if (call->given_bytes)
        DL_APPEND(self->senders, call);
    remote_send_content(self);
}

void
call_forget_bytes(struct backend *self, struct call *call)
{
    if (call->given_bytes && !call->awaits)
        DL_DELETE(self->senders, call);
    content_hash_free(&call->hash);
    while (call->given_bytes) {
        struct given *given = call->given_bytes;

        LL_DELETE(call->given_bytes, given);
        free(given);
    }
    if (call->written > 0)
        credit_drop(&self->credit, call->written);
}

/* ---- functions of the backend --------------------------------------------------------------- */

void
remote_begin(struct backend *self, struct change *change)
{
    struct call *call;
    struct report report;

    if (change_check(self->name, change, &report) != DONE) {
        change->ended(change, REFUSED, &report);
        return;
    }
    if (!remote_is_sound(self, &report)) { /* the next worker may have a different place */
        change->ended(change, RETRY, &report);
        return;
    }
    call = call_new(self, ASKS_CHANGE, change);
    change->of_backend = call;
    call->awaits = change->kind == PUT && change->whole == 0 && link_resumes(change->size);
    if (change->kind != PUT || change->size == 0 || change->size == SIZE_UNKNOWN || call->awaits)
        send_change(self, call, NULL);
}

static void
refuse_more(struct backend *self, struct call *call)
{
    const struct change *change = call->change;
    struct report report;

    if (call->is_sent)
        remote_send(self, &(struct message){ .tag = FAR_CANCEL, .far_cancel = { call->ticket } },
            NULL);
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "%s: more bytes came for %s than were announced", self->name,
        path_excerpt(change->path).text);
    call_end(self, call, REFUSED, &report);
}

static void
keep(struct backend *self, struct call *call, const void *bytes, size_t length)
{
    struct given *given = memory_new(sizeof *given);

    given->at = bytes;
    given->left = length;
    if (!call->given_bytes && !call->awaits)
        DL_APPEND(self->senders, call);
    LL_APPEND(call->given_bytes, given);
}

void
remote_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    struct call *call = change->of_backend;
    struct body body;

    if (length > change->size - call->given) {
        refuse_more(self, call);
        return;
    }
    call->given += length;
    if (length == change->size && length <= PARCEL_BYTES) {
        body_copy(&body, (struct view){ bytes, length });
        send_change(self, call, &body);
        report_consumed(change, length);
    } else {
        keep(self, call, bytes, length);
        remote_send_content(self);
    }
}

void
remote_finish(struct backend *self, struct change *change)
{
    struct call *call = change->of_backend;

    call->is_over = true;
    if (!call->given_bytes)
        send_bytes(self, call, NULL, true);
}

void
remote_cancel(struct backend *self, struct change *change)
{
    struct call *call = change->of_backend;

    if (call->is_sent)
        remote_send(self, &(struct message){ .tag = FAR_CANCEL, .far_cancel = { call->ticket } },
            NULL);
    call_free(self, call);
}
