/*
 * batch - many small files with a single wait.
 *
 *     WRITE WRITE WRITE ...  ──▶
 *                            ◀── ANSWER ANSWER ANSWER ...   in any order
 *
 * The requests of a round have consecutive numbers, so the number of an answer leads to its file.
 * The server makes all writes that have arrived durable with a single sync. If the server restarts,
 * another round sends the files that it has not taken.
 */

#include "client/change.h"
#include "client/pages.h"

struct batch {
    struct knarr *session;
    struct knarr_file *files;
    size_t count;
    struct message request;             /* of a read: the fields that are equal for all files */
    struct knarr_write_options options; /* of a write */
    struct span span;                   /* of this round */
    size_t sent[KNARR_BATCH_FILES];     /* the index of the file for each request of this round */
    size_t open_count, answered_count;
    bool is_answered[KNARR_BATCH_FILES];
    struct report report;
};

static enum outcome
send_request(struct batch *self, size_t i)
{
    const struct knarr_file *file = &self->files[i];
    struct message message = self->request;
    struct body body;

    self->span.last = session_id(self->session);
    if (self->open_count == 0)
        self->span.first = self->span.last;
    self->sent[self->open_count++] = i;
    if (message.tag == READ) {
        message.read.id = self->span.last;
        message.read.uri = view_of(file->uri);
        message.read.length = file->length;
        return session_send_message(self->session, &message, NULL, &self->report);
    }
    self->options.mode = file->mode;
    self->options.mtime_ns = file->mtime_ns;
    self->options.attributes = NULL;
    self->options.version = 0;
    message = write_message(self->span.last, file->uri, file->length, &self->options);
    body_copy(&body, (struct view){ file->bytes, file->length });
    return session_send_message(self->session, &message, &body, &self->report);
}

static enum outcome
on_content(struct batch *self, struct knarr_file *file, struct envelope *envelope)
{
    const struct message_content *content = &envelope_message(envelope)->content;
    const struct view bytes = body_view(envelope_body(envelope));

    if (self->request.tag != READ || content->offset != 0 ||
        bytes.length != (content->size < file->length ? content->size : file->length))
        return session_protocol_error(self->session, "a read was answered with other bytes",
            &self->report);
    if (bytes.length > 0)
        memcpy(file->bytes, bytes.at, bytes.length);
    result_report(&file->result, DONE, &self->report);
    result_content(&file->result, content);
    file->result.size = content->size;
    return DONE;
}

static enum outcome
on_answer(struct batch *self, struct knarr_file *file, struct envelope *envelope)
{
    if (self->request.tag == READ && envelope_message(envelope)->answer.outcome == DONE)
        return session_protocol_error(self->session, "a read was answered without bytes",
            &self->report);
    return result_answer(&file->result, self->session, envelope, &self->report);
}

static enum outcome
on_message(struct batch *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);
    const bool is_content = message->tag == CONTENT;
    size_t i;
    enum outcome outcome;

    if (message->tag == GO)
        return DONE; /* the files need no more credit */
    if (!is_content && message->tag != ANSWER)
        return session_protocol_error(self->session, "a request was not answered", &self->report);
    i = self->sent[(is_content ? message->content.id : message->answer.id) - self->span.first];
    if (self->is_answered[i])
        return session_protocol_error(self->session, "a request was answered twice", &self->report);
    outcome = (is_content ? on_content : on_answer)(self, &self->files[i], envelope);
    if (outcome != DONE)
        return outcome;
    self->is_answered[i] = true;
    self->answered_count++;
    self->open_count--;
    return DONE;
}

static enum outcome
receive_answers(struct batch *self)
{
    enum outcome outcome = DONE;

    while (outcome == DONE && self->open_count > 0) {
        struct envelope *envelope = NULL;

        outcome = session_receive_message(self->session, self->span, &envelope, &self->report);
        if (outcome == DONE)
            outcome = on_message(self, envelope);
        envelope_close(&envelope);
    }
    return outcome;
}

/* Return true if the server has stopped, and none of the open requests had an effect. */
static bool
may_repeat(const struct batch *self)
{
    uint64_t id = self->span.first;

    while (self->is_answered[self->sent[id - self->span.first]])
        id++;
    return session_may_repeat(self->session, id);
}

/* DONE: another round may send the files that are still unanswered. */
static enum outcome
run_round(struct batch *self)
{
    enum outcome outcome = session_open(self->session, &self->report);

    self->open_count = 0;
    for (size_t i = 0; i < self->count && outcome == DONE; i++)
        if (!self->is_answered[i])
            outcome = send_request(self, i);
    if (outcome != DONE)
        return outcome;
    outcome = receive_answers(self);
    return outcome == RETRY && may_repeat(self) ? DONE : outcome;
}

static enum outcome
check_limits(struct batch *self)
{
    bool fits = self->count <= KNARR_BATCH_FILES;

    for (size_t i = 0; i < self->count; i++)
        fits = fits && self->files[i].length <= KNARR_BATCH_FILE_BYTES;
    return fits ? DONE
                : report_set(&self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
                      "a batch has at most %d files of at most %d bytes", KNARR_BATCH_FILES,
                      KNARR_BATCH_FILE_BYTES);
}

static void
run(struct batch *self)
{
    enum outcome outcome = check_limits(self);

    for (size_t i = 0; i < self->count; i++)
        result_init(&self->files[i].result);
    while (outcome == DONE && self->answered_count < self->count)
        outcome = run_round(self);
    for (size_t i = 0; i < self->count; i++)
        if (i >= KNARR_BATCH_FILES || !self->is_answered[i])
            result_report(&self->files[i].result, outcome, &self->report);
    /* After one wait has failed, each further one would only use up its timeout, too. */
    for (size_t i = 0; i < self->count && outcome == DONE; i++)
        if (self->files[i].result.is_busy &&
            pages_resume_wait(self->session, self->options.wait, &self->files[i].result) !=
                KNARR_DONE)
            break;
}

void
knarr_write_batch(struct knarr *session, struct knarr_file *files, size_t count,
    const struct knarr_write_options *given)
{
    run(&(struct batch){
        .session = session,
        .files = files,
        .count = count,
        .request = { .tag = WRITE },
        .options = write_options_of(given),
    });
}

void
knarr_read_batch(struct knarr *session, struct knarr_file *files, size_t count,
    const struct knarr_read_options *given)
{
    const struct knarr_read_options options =
        given ? *given : (struct knarr_read_options){ .min_seq = 0 };

    run(&(struct batch){
        .session = session,
        .files = files,
        .count = count,
        .request = {
            .tag = READ,
            .read = {
                .consistency = options.consistency,
                .stale_ms = options.stale_ms,
                .min_seq = options.min_seq,
                .verifies = options.verifies,
            },
        },
    });
}
