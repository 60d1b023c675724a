/*
 * Ends calls: by the worker's answer, or together when the worker is lost.
 */
#include "actors/worker/remote_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

void
call_free(struct backend *self, struct call *call)
{
    call_forget_bytes(self, call);
    HASH_DEL(self->calls, call);
    free(call);
}

/* ---- invalid answers ------------------------------------------------------------------------ */

enum { BLAMED_MS = 60000, UNASKED_MS = 1000, UNASKED_MAX = 1000 };

/* Invalid answers do no harm, but the operator should check the worker. */
static void
blame(struct backend *self, const char *reason)
{
    const uint64_t now_ms = clock_ms();

    if (self->blamed_ms && now_ms < self->blamed_ms + BLAMED_MS)
        return;
    self->blamed_ms = now_ms;
    LOG(WARN, "worker_lies", "backup=%s reason=%s", self->name, log_quote(reason));
}

static void
note_unasked(struct backend *self)
{
    const uint64_t now_ms = clock_ms();

    if (now_ms >= self->unasked_since_ms + UNASKED_MS) {
        self->unasked_since_ms = now_ms;
        self->unasked = 0;
    }
    if (++self->unasked > UNASKED_MAX)
        blame(self, "it answers again and again what nobody asked");
}

/* ---- how a call ends ------------------------------------------------------------------ */

void
call_end(struct backend *self, struct call *call, enum outcome outcome, const struct report *report)
{
    const struct call ended = *call;

    call_free(self, call);
    switch (ended.kind) {
    case ASKS_CHANGE:
        ended.change->of_backend = NULL;
        ended.change->ended(ended.change, outcome, report);
        break;
    case ASKS_FLUSH: ended.flush->ended(ended.flush, outcome, report); break;
    case ASKS_LOOKUP: ended.lookup->ended(ended.lookup, outcome, report); break;
    case ASKS_READING: ended.reading->ended(ended.reading, outcome, report); break;
    case ASKS_LISTING: ended.listing->ended(ended.listing, outcome, report); break;
    case ASKS_SPACE:
        ended.room->outcome = outcome;
        *ended.room->report = *report;
        ended.room->space = NULL;
        break;
    }
}

static struct report
report_of(enum cause cause, struct view reason)
{
    struct report report = { .cause = cause };

    snprintf(report.text, sizeof report.text, "%.*s", VIEW(reason));
    return report;
}

/* End the existing calls.  Their callbacks may begin new calls, which stay. */
static void
calls_end(struct backend *self, const struct report *report)
{
    const uint64_t last = self->next_ticket;
    struct call *call, *next;

    do {
        HASH_ITER(hh, self->calls, call, next)
        {
            if (call->ticket <= last)
                break;
        }
        if (call)
            call_end(self, call, RETRY, report);
    } while (call);
}

/*
 * Changes since the last flush may be lost, and the next worker may have a different place.  The
 * caller must repeat its requests.
 */
static void
on_lost(struct backend *self, const struct message_lost *m)
{
    struct report report;

    report_set(&report, RETRY, CAUSE_NETWORK, "%s: %.*s", self->name, VIEW(m->reason));
    self->is_unsure = true;
    remote_reconnect(self);
    calls_end(self, &report);
}

/* ---- receiving ------------------------------------------------------------------------------ */

static void
take_entry(struct entry *entry, struct attributes *attributes, const struct message_far_found *m)
{
    attributes_fill(attributes, m->attributes);
    if (attributes)
        attributes->are_unsupported = !m->has_attributes;
    *entry = (struct entry){ .is_directory = m->is_directory,
        .mode = (uint32_t) m->mode,
        .size = m->size,
        .mtime_ns = m->mtime_ns,
        .version = m->version };
}

static void
on_found(struct backend *self, struct call *call, const struct message_far_found *m,
    struct view bytes)
{
    const struct report report = report_of(m->cause, m->reason);
    struct reading *reading = call->reading;

    if (call->kind == ASKS_LOOKUP) {
        take_entry(&call->lookup->entry, call->lookup->attributes, m);
        call_end(self, call, m->outcome, &report);
        return;
    }
    take_entry(&reading->entry, reading->attributes, m);
    if (m->outcome != DONE || bytes.length > call->asked - reading->got) {
        reading->got = 0;
        call_end(self, call, m->outcome == DONE ? RETRY : m->outcome, &report);
        return;
    }
    if (bytes.length > 0)
        memcpy((char *) reading->into + reading->got, bytes.at, bytes.length);
    reading->got += bytes.length;
    if (m->more)
        return;
    if (reading->got < reading->length && reading->got == call->asked)
        remote_read_on(self, call);
    else
        call_end(self, call, DONE, &report);
}

static void
on_names(struct backend *self, struct call *call, const struct message_far_names *m,
    struct view names)
{
    struct report report = report_of(m->cause, m->reason);
    enum outcome outcome = m->outcome;
    struct listing *listing = call->listing;
    struct message name;
    bool has_any = false;

    call_free(self, call); /* first: a callback may send requests, and receive LOST */
    while (outcome == DONE && message_next(&names, &name) && name.tag == FAR_NAME) {
        const struct message_far_name *found = &name.far_name;
        const struct entry entry = { .is_directory = found->is_directory,
            .mode = (uint32_t) found->mode,
            .size = found->size,
            .mtime_ns = found->mtime_ns,
            .version = found->version };
        char text[NAME_BYTES_MAX + 1];

        snprintf(text, sizeof text, "%.*s", VIEW(found->name));
        has_any = true;
        listing->found(listing, text, &entry);
    }
    listing->has_more = m->more;
    if (outcome == DONE && m->more && !has_any)
        outcome = report_set(&report, RETRY, CAUSE_DAMAGED,
            "%s: the worker names nothing, and says that there is more", self->name);
    listing->ended(listing, outcome, &report);
}

static void
on_room(struct backend *self, struct call *call, const struct message_far_room *m)
{
    const struct report report = report_of(m->cause, m->reason);

    *call->room->space = (struct space){ m->free_bytes, m->total_bytes, m->free_files };
    call_end(self, call, m->outcome, &report);
}

static void
take(struct backend *self, struct call *call, uint64_t bytes)
{
    if (bytes > call->written)
        bytes = call->written;
    call->written -= bytes;
    credit_take(&self->credit, bytes, clock_ns());
}

static void
on_ended(struct backend *self, struct call *call, const struct message_far_ended *m)
{
    const struct report report = report_of(m->cause, m->reason);

    take(self, call, call->written);
    call_end(self, call, m->outcome, &report);
}

static void
on_taken(struct backend *self, struct call *call, const struct message_far_taken *m)
{
    if (m->bytes > call->given)
        blame(self, "it has written more than it was sent");
    take(self, call, m->bytes);
}

/* The ticket is the first field of every answer. */
static struct call *
call_named(struct backend *self, const struct message *message)
{
    const uint64_t ticket = message->far_ended.ticket;
    struct call *call;

    HASH_FIND(hh, self->calls, &ticket, sizeof ticket, call);
    return call;
}

/* True if the message is a valid answer to the call.  Invalid answers are ignored. */
static bool
answers(const struct call *call, enum message_tag tag)
{
    switch (call->kind) {
    case ASKS_CHANGE: return tag == FAR_ENDED || tag == FAR_TAKEN || tag == FAR_HAS;
    case ASKS_FLUSH: return tag == FAR_ENDED;
    case ASKS_LOOKUP:
    case ASKS_READING: return tag == FAR_FOUND;
    case ASKS_LISTING: return tag == FAR_NAMES;
    default: return tag == FAR_ROOM;
    }
}

static void
receive(struct backend *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);
    const struct view bytes = body_view(envelope_body(envelope));
    struct call *call;

    if (strcmp(message_receiver(message->tag), "REMOTE") != 0 || message->tag == JOINED)
        return;
    if (message->tag == LOST) {
        on_lost(self, &message->lost);
        return;
    }
    call = call_named(self, message);
    if (!call || !answers(call, message->tag)) {
        note_unasked(self);
        return;
    }
    switch (message->tag) {
    case FAR_ENDED: on_ended(self, call, &message->far_ended); break;
    case FAR_TAKEN: on_taken(self, call, &message->far_taken); break;
    case FAR_HAS: call_go_on(self, call, &message->far_has); break;
    case FAR_FOUND: on_found(self, call, &message->far_found, bytes); break;
    case FAR_NAMES: on_names(self, call, &message->far_names, bytes); break;
    default: on_room(self, call, &message->far_room); break;
    }
}

/* Stop after LOST: callers repeat their requests at once, and the hub may answer LOST again. */
void
remote_turn(struct backend *self)
{
    struct envelope *envelope;
    bool is_lost = false;
    int got;

    self->may_have = false;
    while (!is_lost && (got = message_receive(zsock_resolve(self->channel), false, &envelope))) {
        if (got > 0) {
            is_lost = envelope_message(envelope)->tag == LOST;
            receive(self, envelope);
        }
        envelope_close(&envelope);
    }
    remote_send_content(self);
}
