/*
 * batch - many requests with a single wait.
 *
 *     WRITE MAKE DELETE ...  ──▶
 *                            ◀── ANSWER ANSWER ANSWER ...   in any order
 *
 * The requests of a round have consecutive numbers, so the number of an answer leads to its request.
 * The server makes all changes that have arrived durable with a single sync. If the server restarts,
 * another round sends the requests that it has not taken.
 */

#include "client/batch.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "client/change.h"
#include "client/pages.h"
#include "client/put.h"
#include "transport/handover.h"

#include <assert.h>

enum { ASSEMBLIES_AT_ONCE = 48 }; /* fewer than the uploads that a connection may have */
/* The average size of a request in a batch of small files. Their few larger ones cost little. */
enum { SMALL_BYTES = 64 << 10 };

struct entry {
    struct message request;
    struct body body;
    char *uri, *to; /* `to` is NULL except for a MOVE */
    char *attributes;
    char *from; /* the source of a copy, or NULL */
    uint64_t from_version;
    batch_ended *ended;
    void *context;
    struct knarr_result result;
    struct envelope *content; /* the answer to a READ */
    bool is_answered;
};

struct batch {
    struct knarr *session;
    bool waits;
    struct entry *entries;
    size_t count, capacity;
    size_t bytes, handovers, assemblies;
    atomic_size_t *sum; /* that includes `bytes`; or NULL */
    size_t sum_max;
    struct span span;            /* of this round */
    size_t sent[BATCH_REQUESTS]; /* the index of the entry for each request of this round */
    size_t open_count, answered_count;
    struct report report;
};

struct batch *
batch_new(struct knarr *session, bool waits)
{
    struct batch *self = memory_new(sizeof *self);

    self->session = session;
    self->waits = waits;
    return self;
}

void
batch_free(struct batch **batch)
{
    if (!*batch)
        return;
    assert((*batch)->count == 0);
    free((*batch)->entries);
    free(*batch);
    *batch = NULL;
}

void
batch_share_memory(struct batch *self, atomic_size_t *sum, size_t sum_max)
{
    assert(self->count == 0);
    self->sum = sum;
    self->sum_max = sum_max;
}

/* ---- a round --------------------------------------------------------------------------------- */

static enum outcome
send_request(struct batch *self, size_t i)
{
    struct entry *entry = &self->entries[i];
    struct body body;

    entry->request.ping.id = self->span.last = session_id(self->session); /* the first field */
    if (self->open_count == 0)
        self->span.first = self->span.last;
    self->sent[self->open_count++] = i;
    if (entry->request.tag != WRITE && entry->request.tag != ASSEMBLE)
        return session_send_message(self->session, &entry->request, NULL, &self->report);
    if (entry->request.tag == WRITE)
        entry->request.write.is_batched = self->bytes <= self->count * SMALL_BYTES;
    body_share(&body, &entry->body);
    return session_send_message(self->session, &entry->request, &body, &self->report);
}

static enum outcome
on_content(struct batch *self, struct entry *entry, struct envelope **take_envelope)
{
    const struct message_content *content = &envelope_message(*take_envelope)->content;
    const size_t length = body_view(envelope_body(*take_envelope)).length;
    const uint64_t asked = entry->request.read.length;

    if (entry->request.tag != READ || content->offset != 0 ||
        length != (content->size < asked ? content->size : asked))
        return session_protocol_error(self->session, "a read was answered with other bytes",
            &self->report);
    result_report(&entry->result, DONE, &self->report);
    result_content(&entry->result, content);
    entry->result.size = content->size;
    entry->content = *take_envelope;
    *take_envelope = NULL;
    return DONE;
}

static enum outcome
on_answer(struct batch *self, struct entry *entry, struct envelope *envelope)
{
    if (entry->request.tag == READ && envelope_message(envelope)->answer.outcome == DONE)
        return session_protocol_error(self->session, "a read was answered without bytes",
            &self->report);
    return result_answer(&entry->result, self->session, envelope, &self->report);
}

static enum outcome
on_message(struct batch *self, struct envelope **envelope)
{
    const struct message *message = envelope_message(*envelope);
    const bool is_content = message->tag == CONTENT;
    struct entry *entry;
    enum outcome outcome;
    uint64_t id;

    if (message->tag == GO)
        return DONE; /* the files need no more credit */
    if (!is_content && message->tag != ANSWER)
        return session_protocol_error(self->session, "a request was not answered", &self->report);
    id = is_content ? message->content.id : message->answer.id;
    entry = &self->entries[self->sent[id - self->span.first]];
    if (entry->is_answered)
        return session_protocol_error(self->session, "a request was answered twice", &self->report);
    outcome = is_content ? on_content(self, entry, envelope) : on_answer(self, entry, *envelope);
    if (outcome != DONE)
        return outcome;
    entry->is_answered = true;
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
            outcome = on_message(self, &envelope);
        envelope_close(&envelope);
    }
    return outcome;
}

/* Return true if the server has stopped, and none of the open requests had an effect. */
static bool
may_repeat(const struct batch *self)
{
    uint64_t id = self->span.first;

    while (self->entries[self->sent[id - self->span.first]].is_answered)
        id++;
    return session_may_repeat(self->session, id);
}

/* DONE: another round may send the requests that are still unanswered. */
static enum outcome
run_round(struct batch *self)
{
    enum outcome outcome = session_open(self->session, &self->report);

    self->open_count = 0;
    for (size_t i = 0; i < self->count && outcome == DONE; i++)
        if (!self->entries[i].is_answered)
            outcome = send_request(self, i);
    if (outcome != DONE)
        return outcome;
    outcome = receive_answers(self);
    return outcome == RETRY && may_repeat(self) ? DONE : outcome;
}

/* ---- the sources of small copies ------------------------------------------------------------- */

static void
on_source(void *context, struct batch_answer *answer)
{
    struct entry *entry = context;

    entry->is_answered =
        answer->result.outcome != KNARR_DONE || answer->result.size != entry->request.write.size;
    if (entry->is_answered)
        result_report(&entry->result, RETRY,
            &(struct report){ CAUSE_CONFLICT, "the source could not be read as it was" });
    else
        body_move(&entry->body, answer->body);
    knarr_result_clear(&answer->result);
}

static void
read_sources(struct batch *self)
{
    struct batch *reads = nullptr;

    for (struct entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        if (!entry->from || entry->request.tag != WRITE)
            continue;
        reads = reads ? reads : batch_new(self->session, false);
        batch_add(reads,
            &(struct message){ .tag = READ,
                .read = { .uri = view_of(entry->from),
                    .length = entry->request.write.size,
                    .version = entry->from_version,
                    .consistency = KNARR_FRESH,
                    .verifies = true } },
            nullptr, on_source, entry);
    }
    if (!reads)
        return;
    batch_run(reads);
    batch_free(&reads);
    for (size_t i = 0; i < self->count; i++)
        self->answered_count += self->entries[i].is_answered;
}

/* ---- the batch ------------------------------------------------------------------------------- */

/* Call the callbacks, and empty the batch. The unanswered requests get `outcome`, and the report. */
static void
end_entries(struct batch *self, enum outcome outcome)
{
    for (struct entry *entry = self->entries; entry < self->entries + self->count; entry++) {
        struct batch_answer answer = { entry->uri, &entry->request, .result = entry->result };

        if (!entry->is_answered)
            result_report(&answer.result, outcome, &self->report);
        answer.body = entry->content ? envelope_body(entry->content) : &entry->body;
        if (entry->content)
            answer.content = body_view(answer.body);
        entry->ended(entry->context, &answer);
        envelope_close(&entry->content);
        body_clear(&entry->body);
        free(entry->uri);
        free(entry->to);
        free(entry->attributes);
        free(entry->from);
    }
    if (self->sum)
        *self->sum -= self->bytes;
    self->count = self->answered_count = self->bytes = self->handovers = self->assemblies = 0;
}

void
batch_run(struct batch *self)
{
    enum outcome outcome = DONE;

    read_sources(self);
    while (outcome == DONE && self->answered_count < self->count)
        outcome = run_round(self);
    /* After one wait has failed, each further one would only use up its timeout, too. */
    for (size_t i = 0; i < self->count && outcome == DONE; i++)
        if (self->entries[i].result.is_busy &&
            pages_resume_wait(self->session, self->waits, &self->entries[i].result) != KNARR_DONE)
            break;
    end_entries(self, outcome);
}

void
batch_cancel(struct batch *self)
{
    end_entries(self, report_set(&self->report, RETRY, CAUSE_NETWORK, "the request was not sent"));
}

static struct view *
uri_of(struct message *request)
{
    switch (request->tag) {
    case READ: return &request->read.uri;
    case WRITE: return &request->write.uri;
    case ASSEMBLE: return &request->assemble.uri;
    case MAKE: return &request->make.uri;
    case DELETE_EMPTY: return &request->delete_empty.uri;
    case DELETE: return &request->delete.uri;
    case MOVE: return &request->move.uri;
    default: assert(request->tag == MODE); return &request->mode.uri;
    }
}

/* Return NULL for a request without that field. */
static struct view *
attributes_of(struct message *request)
{
    switch (request->tag) {
    case WRITE: return &request->write.attributes;
    case ASSEMBLE: return &request->assemble.attributes;
    case MAKE: return &request->make.attributes;
    case MODE: return &request->mode.attributes;
    default: return NULL;
    }
}

/* Let the view point to a copy of its text, and return the copy. */
static char *
keep(struct view *text)
{
    char *copy = view_dup(*text);

    text->at = copy;
    return copy;
}

static struct entry *
add_entry(struct batch *self, const struct message *request, struct body *take_body, size_t bytes,
    batch_ended *ended, void *context)
{
    const bool is_tight = self->sum && *self->sum >= self->sum_max;
    struct entry *entry;
    struct view *attributes;

    if (self->count == BATCH_REQUESTS ||
        self->bytes + bytes > (is_tight ? BATCH_FILE_BYTES : BATCH_BYTES))
        batch_run(self);
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? 2 * self->capacity : 4;
        self->entries = memory_resize(self->entries, self->capacity * sizeof *self->entries);
    }
    entry = &self->entries[self->count++];
    *entry = (struct entry){ *request, .ended = ended, .context = context };
    result_init(&entry->result);
    entry->uri = keep(uri_of(&entry->request));
    entry->to = request->tag == MOVE ? keep(&entry->request.move.to) : NULL;
    attributes = attributes_of(&entry->request);
    entry->attributes = attributes && attributes->length > 0 ? keep(attributes) : NULL;
    if (take_body)
        body_move(&entry->body, take_body);
    else
        body_init(&entry->body);
    self->bytes += bytes;
    if (self->sum)
        *self->sum += bytes;
    return entry;
}

void
batch_add(struct batch *self, const struct message *request, struct body *take_body,
    batch_ended *ended, void *context)
{
    const size_t bytes = request->tag == READ ? (size_t) request->read.length
        : request->tag == WRITE               ? (size_t) request->write.size
                                              : 0;

    assert(bytes <= BATCH_FILE_BYTES);
    add_entry(self, request, take_body, bytes, ended, context);
    self->handovers += request->tag == WRITE && request->write.handover != 0;
    if (self->handovers == HANDOVERS_AT_ONCE)
        batch_run(self);
}

bool
batch_add_copy(struct batch *self, const struct knarr_entry *source, const char *to,
    const struct knarr_write_options *options, batch_ended *ended, void *context)
{
    struct message request = write_message(0, to, source->size, options);
    struct body parts;

    if (source->size > BATCH_BYTES || source->version == 0)
        return false;
    const bool assembles = put_copy_message(to, source, options, &request, &parts);
    struct entry *entry = add_entry(self, &request, assembles ? &parts : nullptr,
        (size_t) source->size, ended, context);

    entry->from = view_dup(view_of(source->uri));
    entry->from_version = source->version;
    if (assembles)
        entry->request.assemble.from = view_of(entry->from);
    self->assemblies += assembles;
    if (self->assemblies == ASSEMBLIES_AT_ONCE)
        batch_run(self);
    return true;
}

static void
take_result(void *result, struct batch_answer *answer)
{
    *(struct knarr_result *) result = answer->result;
}

void
batch_repeat_if_busy(struct knarr *session, bool waits, struct batch_answer *answer)
{
    struct knarr_result *result = &answer->result;

    if (result->outcome != KNARR_RETRY || result->seq > 0 ||
        strcmp(result->cause, cause_name(CAUSE_BUSY)) != 0)
        return;
    struct batch *alone = batch_new(session, waits);

    knarr_result_clear(result);
    batch_add(alone, answer->request, answer->body, take_result, result);
    batch_run(alone);
    batch_free(&alone);
}

static struct view
without_last_slash(struct view uri)
{
    uri.length -= uri.length > 0 && uri.at[uri.length - 1] == '/';
    return uri;
}

void
batch_settle(struct batch *self, const char *uri)
{
    const struct view asked = without_last_slash(view_of(uri));

    for (size_t i = 0; i < self->count; i++) {
        struct message *request = &self->entries[i].request;

        if (path_overlaps(without_last_slash(*uri_of(request)), asked) ||
            (request->tag == MOVE && path_overlaps(without_last_slash(request->move.to), asked)))
            batch_run(self);
    }
}

/* ---- arrays of files ------------------------------------------------------------------------- */

static void
end_file(void *context, struct batch_answer *answer)
{
    struct knarr_file *file = context;

    if (answer->content.length > 0)
        memcpy(file->bytes, answer->content.at, answer->content.length);
    file->result = answer->result;
}

/* False: the limits of knarr.h are exceeded, and each file has that result. */
static bool
check_limits(struct knarr_file *files, size_t count)
{
    bool fits = count <= KNARR_BATCH_FILES;
    struct report report;

    for (size_t i = 0; i < count; i++)
        fits = fits && files[i].length <= KNARR_BATCH_FILE_BYTES;
    if (fits)
        return true;
    report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "a batch has at most %d files of at most %d bytes", KNARR_BATCH_FILES,
        KNARR_BATCH_FILE_BYTES);
    for (size_t i = 0; i < count; i++) {
        result_init(&files[i].result);
        result_report(&files[i].result, REFUSED, &report);
    }
    return false;
}

void
knarr_write_batch(struct knarr *session, struct knarr_file *files, size_t count,
    const struct knarr_write_options *given)
{
    struct knarr_write_options options = write_options_of(given);
    struct batch *batch;

    if (!check_limits(files, count))
        return;
    batch = batch_new(session, options.wait);
    options.attributes = NULL;
    options.version = 0;
    for (struct knarr_file *file = files; file < files + count; file++) {
        struct message request;
        struct body body;

        options.mode = file->mode;
        options.mtime_ns = file->mtime_ns;
        request = write_message(0, file->uri, file->length, &options);
        body_copy(&body, (struct view){ file->bytes, file->length });
        batch_add(batch, &request, &body, end_file, file);
    }
    batch_run(batch);
    batch_free(&batch);
}

void
batch_read_files(struct knarr *session, struct knarr_file *files, size_t count,
    const struct knarr_read_options *given)
{
    const struct knarr_read_options options =
        given ? *given : (struct knarr_read_options){ .min_seq = 0 };
    struct batch *batch = batch_new(session, false);

    for (struct knarr_file *file = files; file < files + count; file++)
        batch_add(batch,
            &(struct message){ .tag = READ,
                .read = { .uri = view_of(file->uri),
                    .length = file->length,
                    .consistency = options.consistency,
                    .stale_ms = options.stale_ms,
                    .min_seq = options.min_seq,
                    .verifies = options.verifies } },
            NULL, end_file, file);
    batch_run(batch);
    batch_free(&batch);
}

void
knarr_read_batch(struct knarr *session, struct knarr_file *files, size_t count,
    const struct knarr_read_options *given)
{
    if (check_limits(files, count))
        batch_read_files(session, files, count, given);
}
