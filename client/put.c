/*
 * put - upload of a file, limited by the server's credit.
 *
 *     WRITE(size, first bytes) ──▶
 *     DATA(offset) DATA DATA   ──▶      while credit is left
 *                              ◀── GO   more credit
 *     DATA(offset, last)       ──▶
 *                              ◀── ANSWER
 *
 * A small file fits into the WRITE. An ANSWER may arrive at any time, for example because of a full
 * disk or a refused path. The upload then stops.
 */

#include "client/put.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "client/change.h"
#include "client/pages.h"
#include "transport/handover.h"

#include <inttypes.h>

/* Of a file that may share blocks. A smaller file goes through the journal, and needs fewer syncs. */
enum { SHARED_BYTES_MIN = (64 << 10) + 1 };

/* The longest time to collect a later chunk, because the server drops an upload that seems silent. */
enum { FILL_MS = 10000 };

struct put_source {
    ssize_t (*more)(void *context, void *into, size_t capacity);
    void *context;
    uint64_t left; /* remaining bytes of a known size; else UINT64_MAX */
    bool is_at_end;
};

struct put {
    struct knarr *session;
    struct ending ending;
    struct put_source source;
    const char *uri;
    struct knarr_write_options options;
    const struct knarr_write_options *given; /* the caller's, or NULL */
    uint64_t id;
    uint64_t size; /* KNARR_SIZE_UNKNOWN until the end of the source */
    uint64_t sent;
    uint64_t credit; /* bytes that may be sent now */
    struct put_terms terms;
    struct put_hints hints;
    bool has_begun, is_complete;
    int got; /* of put_poll: the results of message_receive */
    struct envelope *received;
    enum outcome outcome;       /* of put_open and put_add */
    struct knarr_result result; /* likewise */
    bool holds_byte;
    char held_byte;
};

static size_t
least(uint64_t a, uint64_t b)
{
    return (size_t) (a < b ? a : b);
}

/* Read the next bytes from the source: `capacity` bytes, or fewer at its end or after `until_ms`. */
static enum outcome
fill(struct put_source *source, struct body *chunk, size_t capacity, uint64_t until_ms,
    struct report *report)
{
    size_t length = 0;
    char *bytes;

    capacity = least(capacity, source->left);
    bytes = memory_resize(NULL, capacity);
    body_init(chunk);
    while (length < capacity && !source->is_at_end && (length == 0 || clock_ms() < until_ms)) {
        ssize_t got = source->more(source->context, bytes + length, capacity - length);

        if (got < 0 || (size_t) got > capacity - length) {
            free(bytes);
            return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
                "the caller has cancelled the upload");
        }
        source->is_at_end = got == 0;
        length += (size_t) got;
    }
    if (source->left != UINT64_MAX)
        source->left -= length;
    body_wrap(chunk, bytes, length);
    return DONE;
}

/* Return the attributes for the next message: only the last bytes carry attributes. */
static const char *
attributes_of(const struct put *self)
{
    return self->is_complete && self->given && self->given->attributes ? self->given->attributes
                                                                       : "";
}

static struct message
first_message(const struct put *self)
{
    struct knarr_write_options options = self->options;
    struct message message;

    options.attributes = attributes_of(self);
    message = write_message(self->id, self->uri, self->size, &options);
    message.write.handover = self->hints.handover;
    message.write.holes = self->hints.holes;
    message.write.is_served = self->terms.is_served;
    message.write.repeats = self->terms.repeats;
    return message;
}

static struct message
next_message(const struct put *self)
{
    return (struct message){
        .tag = DATA,
        .data = { .id = self->id,
            .offset = self->sent,
            .last = self->is_complete,
            .attributes = view_of(attributes_of(self)) },
    };
}

/* At the end of the source, compare the number of bytes with the announced size. */
static enum outcome
check_end(struct put *self, uint64_t sent, struct report *report)
{
    if (self->size == KNARR_SIZE_UNKNOWN && self->source.is_at_end && !self->has_begun)
        self->size = sent;
    self->is_complete =
        self->size == KNARR_SIZE_UNKNOWN ? self->source.is_at_end : sent == self->size;
    if (self->source.is_at_end && !self->is_complete)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%s: %" PRIu64 " bytes were announced and only %" PRIu64 " came", self->uri, self->size,
            sent);
    return DONE;
}

static enum outcome
send_chunk(struct put *self)
{
    struct report *report = &self->ending.report;
    size_t capacity = least(self->session->chunk_bytes, self->credit);
    const uint64_t until_ms = self->has_begun ? clock_ms() + FILL_MS : UINT64_MAX;
    struct message message;
    struct body chunk;
    size_t length;
    enum outcome outcome = fill(&self->source, &chunk, capacity, until_ms, report);

    length = outcome == DONE ? body_view(&chunk).length : 0;
    if (outcome == DONE)
        outcome = check_end(self, self->sent + length, report);
    if (outcome != DONE) {
        body_clear(&chunk);
        return outcome;
    }
    message = self->has_begun ? next_message(self) : first_message(self);
    self->has_begun = true;
    self->sent += length;
    self->credit -= length;
    return session_send_message(self->session, &message, &chunk, report);
}

static enum outcome
on_go(struct put *self, uint64_t credit)
{
    memory_keep_freed(credit);
    self->credit = credit > UINT64_MAX - self->credit ? UINT64_MAX : self->credit + credit;
    return DONE;
}

static enum outcome
on_answer(struct put *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);

    if (message->tag == ANSWER && message->answer.outcome == DONE && !self->is_complete)
        return session_protocol_error(self->session, "a write was done before it was sent",
            &self->ending.report);
    return change_ended(self->session, envelope, &self->ending);
}

static enum outcome
on_message(struct put *self, struct envelope **envelope)
{
    const struct message *message = envelope_message(*envelope);
    const enum outcome outcome =
        message->tag == GO ? on_go(self, message->go.credit) : on_answer(self, *envelope);

    envelope_close(envelope);
    return outcome;
}

/* Receive a message from the server. Wait only if nothing can be sent. */
static enum outcome
receive_next(struct put *self)
{
    struct span span = { self->id, self->id };
    struct report *report = &self->ending.report;
    struct envelope *envelope = NULL;
    bool may_send = !self->is_complete && self->credit > 0;
    enum outcome outcome = may_send
        ? session_peek(self->session, span, &envelope, report)
        : session_receive_message(self->session, span, &envelope, report);

    return outcome == DONE && envelope ? on_message(self, &envelope) : outcome;
}

/* Send a CANCEL. The server then deletes the incomplete upload. */
static void
cancel(struct put *self)
{
    const struct message message = { .tag = CANCEL, .cancel = { .id = self->id } };
    struct report ignored;

    if (self->session->socket && self->has_begun)
        session_send_message(self->session, &message, NULL, &ignored);
}

static enum outcome
connect_put(struct put *self)
{
    const enum outcome outcome = session_open(self->session, &self->ending.report);

    self->id = session_id(self->session);
    self->credit = self->session->credit_bytes;
    return outcome;
}

static enum outcome
step(struct put *self)
{
    const enum outcome outcome = !self->is_complete && self->credit > 0 ? send_chunk(self) : DONE;

    return outcome == DONE ? receive_next(self) : outcome;
}

/*
 * Finish the upload, or cancel it after a failure, and complete the result. `outcome` is that of the
 * steps so far.
 */
static enum knarr_outcome
run(struct put *self, enum outcome outcome)
{
    while (outcome == DONE && !self->ending.is_answered)
        outcome = step(self);
    if (outcome != DONE)
        cancel(self);
    if (outcome == RETRY && session_may_repeat(self->session, self->id))
        report_set(&self->ending.report, RETRY, CAUSE_NETWORK,
            "the server was stopped or restarted during the upload, so %.300s is unchanged; send "
            "it again",
            self->uri);
    result_end(&self->ending, outcome);
    return pages_resume_wait(self->session, self->options.wait, self->ending.result);
}

bool
put_may_start_again(const struct knarr *session, const struct knarr_result *result)
{
    return result->outcome == KNARR_RETRY && result->seq == 0 &&
        session_may_repeat(session, session->last_id);
}

uint64_t
put_bytes_at_once(const struct knarr *session)
{
    enum { LOCAL_BYTES = 32 << 20, NETWORK_BYTES = 8 << 20 };

    return view_begins(view_of(session->endpoint), "ipc://") ? LOCAL_BYTES : NETWORK_BYTES;
}

struct put_hints
put_offer_file(const struct knarr *session, int fd, uint64_t size)
{
    if (size == KNARR_SIZE_UNKNOWN || size < SHARED_BYTES_MIN)
        return (struct put_hints){ 0, 0 };
    return (struct put_hints){ .holes = disk_count_holes(fd),
        .handover = disk_may_clone(fd) ? handover_send(session->endpoint, fd) : 0 };
}

enum knarr_outcome
put_file(struct knarr *session, const char *uri, int fd, uint64_t size, struct put_terms terms,
    ssize_t (*more)(void *context, void *into, size_t capacity), void *context,
    const struct knarr_write_options *given, struct knarr_result *result)
{
    struct put self = {
        .session = session,
        .ending = { .result = result },
        .source = { .more = more, .context = context, .left = size },
        .uri = uri,
        .options = write_options_of(given),
        .given = given,
        .size = size,
        .terms = terms,
    };
    enum outcome outcome;

    result_init(result);
    outcome = connect_put(&self);
    if (outcome == DONE && fd >= 0)
        self.hints = put_offer_file(session, fd, size);
    return run(&self, outcome);
}

enum knarr_outcome
knarr_put(struct knarr *session, const char *uri, uint64_t size,
    ssize_t (*more)(void *context, void *into, size_t capacity), void *context,
    const struct knarr_write_options *given, struct knarr_result *result)
{
    return put_file(session, uri, -1, size, (struct put_terms){ false, false }, more, context,
        given, result);
}

static ssize_t
more_of_view(void *context, void *into, size_t capacity)
{
    struct view *rest = context;
    size_t length = least(rest->length, capacity);

    if (length > 0)
        memcpy(into, rest->at, length);
    rest->at += length;
    rest->length -= length;
    return (ssize_t) length;
}

enum knarr_outcome
knarr_write(struct knarr *session, const char *uri, const void *bytes, size_t length,
    const struct knarr_write_options *given, struct knarr_result *result)
{
    do
        knarr_put(session, uri, length, more_of_view, &(struct view){ bytes, length }, given,
            result);
    while (put_may_start_again(session, result));
    return result->outcome;
}

/* ---- from files on the server ------------------------------------------------------------- */

static struct message
assemble_message(const char *uri, const char *from, const struct put_part *parts, size_t count,
    const struct knarr_write_options *options, struct body *body)
{
    struct bytes list = { NULL, 0, 0 };

    for (size_t i = 0; i < count; i++)
        message_append(&(struct message){ PART, .part = { parts[i].number, parts[i].version } },
            &list);
    body_take(body, &list);
    return (struct message){ .tag = ASSEMBLE,
        .assemble = { 0, view_of(uri), view_of(from), options->how, options->mode,
            acks_in_message(options), options->wait, options->timeout_ms, options->version,
            view_of(options->attributes ? options->attributes : "") } };
}

enum knarr_outcome
put_assemble(struct knarr *session, const char *uri, const char *from, const struct put_part *parts,
    size_t count, const struct knarr_write_options *given, struct knarr_result *result)
{
    const struct knarr_write_options options = write_options_of(given);
    struct put self = { .session = session,
        .ending = { .result = result },
        .uri = uri,
        .is_complete = true };
    struct message message;
    enum outcome outcome;
    struct body body;

    result_init(result);
    outcome = connect_put(&self);
    if (outcome != DONE)
        return result_end(&self.ending, outcome);
    message = assemble_message(uri, from, parts, count, &options, &body);
    message.assemble.id = self.id;
    self.has_begun = true;
    outcome = session_send_message(session, &message, &body, &self.ending.report);
    return run(&self, outcome);
}

bool
put_copy(struct knarr *session, const char *uri, const struct knarr_entry *source,
    const struct knarr_write_options *options, struct knarr_result *result)
{
    const struct put_part whole = { 0, source->version };

    if (source->size < SHARED_BYTES_MIN)
        return false;
    put_assemble(session, uri, source->uri, &whole, 1, options, result);
    if (result->seq > 0 || strcmp(result->cause, cause_name(CAUSE_INVALID_OPERATION)) != 0)
        return true;
    knarr_result_clear(result);
    return false;
}

bool
put_copy_message(const char *uri, const struct knarr_entry *source,
    const struct knarr_write_options *options, struct message *message, struct body *parts)
{
    const struct put_part whole = { 0, source->version };

    if (source->size < SHARED_BYTES_MIN)
        return false;
    *message = assemble_message(uri, source->uri, &whole, 1, options, parts);
    return true;
}

/* ---- in steps ---------------------------------------------------------------------------- */

struct put *
put_begin(struct knarr *session, const char *uri, struct view content,
    const struct knarr_write_options *given)
{
    const struct put self = {
        .session = session,
        .uri = uri,
        .options = write_options_of(given),
        .given = given,
        .id = session_id(session),
        .size = content.length,
        .is_complete = true,
    };
    const struct message message = first_message(&self);
    struct body body;
    bool is_sent;

    if (content.length > least(session->chunk_bytes, session->credit_bytes))
        return NULL;
    body_copy(&body, content);
    is_sent = session_try(session, &message, &body);
    body_clear(&body);
    return is_sent ? memory_copy(&self, sizeof self) : NULL;
}

enum put_state
put_poll(struct put *self)
{
    if (self->got == 0)
        self->got = message_receive(self->session->socket, false, &self->received);
    if (self->got == 0)
        return PUT_SENT;
    return self->got > 0 && session_is_answer(envelope_message(self->received), self->id)
        ? PUT_ANSWERED
        : PUT_INTERRUPTED;
}

int
put_descriptor(const struct knarr *session)
{
    int fd = -1;
    size_t size = sizeof fd;

    zmq_getsockopt(session->socket, ZMQ_FD, &fd, &size);
    return fd;
}

enum knarr_outcome
put_end(struct put **put, struct knarr_result *result)
{
    struct put *self = *put;
    enum outcome outcome;

    result_init(result);
    self->ending.result = result;
    outcome = session_receive_after(self->session, (struct span){ self->id, self->id }, self->got,
        &self->received, &self->ending.report);
    if (outcome == DONE)
        outcome = on_message(self, &self->received);
    run(self, outcome);
    free(self);
    *put = NULL;
    return result->outcome;
}

/* ---- in pieces --------------------------------------------------------------------------- */

struct put *
put_open(struct knarr *session, const char *uri, uint64_t size,
    const struct knarr_write_options *given)
{
    struct put *self = memory_new(sizeof *self);

    *self = (struct put){ .session = session,
        .ending = { .result = &self->result },
        .uri = uri,
        .options = write_options_of(given),
        .given = given,
        .size = size };
    result_init(&self->result);
    self->outcome = connect_put(self);
    return self;
}

bool
put_add(struct put *self, struct view bytes)
{
    if (bytes.length > 0 && self->sent + bytes.length == self->size) {
        self->holds_byte = true; /* the last byte would commit the write */
        self->held_byte = bytes.at[--bytes.length];
    }
    self->source =
        (struct put_source){ .more = more_of_view, .context = &bytes, .left = bytes.length };
    while (bytes.length > 0 && self->outcome == DONE && !self->ending.is_answered)
        self->outcome = step(self);
    return self->outcome == DONE && !self->ending.is_answered;
}

enum knarr_outcome
put_close(struct put **put, struct view last, struct knarr_result *result)
{
    struct put *self = *put;

    if (self->holds_byte)
        last = (struct view){ &self->held_byte, 1 };
    self->source =
        (struct put_source){ .more = more_of_view, .context = &last, .left = UINT64_MAX };
    run(self, self->outcome);
    *result = self->result;
    free(self);
    *put = NULL;
    return result->outcome;
}

bool
put_cancel(struct put **put)
{
    struct put *self = *put;
    const struct message message = { .tag = CANCEL, .cancel = { .id = self->id } };
    struct body none;
    bool is_sent;

    body_init(&none);
    is_sent = !self->has_begun || session_try(self->session, &message, &none);
    knarr_result_clear(&self->result);
    free(self);
    *put = NULL;
    return is_sent;
}
