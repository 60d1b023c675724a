/*
 * get - download of a file with a few READs in flight.
 *
 * The first answer has the size and the version of the file. Later READs ask for the same version,
 * so bytes of two versions are never mixed. Answers may arrive in any order; the caller receives
 * the bytes in the order of the file.
 */

#include "client/backups/earlier.h"
#include "client/change.h"

enum { IN_FLIGHT = 4 };

struct part { /* a READ, and later its answer */
    uint64_t id, offset, length;
    struct envelope *content;
};

struct get {
    struct knarr *session;
    struct ending ending;
    const char *uri;
    struct view row; /* of an earlier version; or empty */
    bool may_restart;
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size);
    void *context;
    uint64_t next, end; /* the range without a READ */
    const struct knarr_read_options *options;
    uint64_t size, version;
    bool is_known; /* size and version are known */
    struct part parts[IN_FLIGHT];
    size_t first, count; /* a ring buffer: the oldest entry, and the number of entries */
};

static struct part *
part_at(struct get *self, size_t i)
{
    return &self->parts[(self->first + i) % IN_FLIGHT];
}

static uint64_t
least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static enum outcome
send_read(struct get *self)
{
    struct part *part = part_at(self, self->count);
    struct message message;

    *part = (struct part){
        .id = session_id(self->session),
        .offset = self->next,
        .length = least(self->end - self->next, self->session->chunk_bytes),
    };
    message = (struct message){
        .tag = READ,
        .read = {
            .id = part->id,
            .uri = view_of(self->uri),
            .offset = part->offset,
            .length = part->length,
            .version = self->version,
            .consistency = self->options->consistency,
            .stale_ms = self->options->stale_ms,
            .min_seq = self->options->min_seq,
            .verifies = self->options->verifies,
            .may_restart = self->may_restart,
        },
    };
    if (self->row.length > 0)
        message = (struct message){ .tag = READ_PAST,
            .read_past = { part->id, view_of(self->uri), view_of(self->options->backup), self->row,
                part->offset, part->length, self->may_restart } };
    else if (self->options->backup)
        message = (struct message){
            .tag = READ_COPY,
            .read_copy = {
                .id = part->id,
                .path = view_of(self->uri),
                .backup = view_of(self->options->backup),
                .offset = part->offset,
                .length = part->length,
                .version = self->version,
                .as_stored = self->options->consistency == KNARR_AS_STORED,
            },
        };
    self->next += part->length;
    self->count++;
    return session_send_message(self->session, &message, NULL, &self->ending.report);
}

/*
 * Return true if another READ is due. The first READ travels alone, because the size and the
 * version are still unknown.
 */
static bool
may_send_read(const struct get *self)
{
    return self->is_known ? self->count < IN_FLIGHT && self->next < self->end : self->count == 0;
}

static struct part *
find_part(struct get *self, uint64_t id)
{
    for (size_t i = 0; i < self->count; i++)
        if (part_at(self, i)->id == id)
            return part_at(self, i);
    return NULL;
}

static enum outcome
check_version(struct get *self, const struct message_content *content, struct report *report)
{
    if (!self->is_known && (!self->version || self->version == content->version)) {
        self->is_known = true;
        self->size = content->size;
        self->version = content->version;
        self->end = least(self->end, self->size);
        result_content(self->ending.result, content);
        return DONE;
    }
    if (content->size == self->size && content->version == self->version)
        return DONE;
    return report_set(report, RETRY, CAUSE_CONFLICT, "%s was replaced while it was read",
        self->uri);
}

/* True for exactly the requested bytes, or fewer bytes at the end of the file. */
static bool
is_right(const struct part *part, const struct message_content *content, size_t length)
{
    uint64_t available = content->size > part->offset ? content->size - part->offset : 0;

    return content->offset == part->offset && length == least(part->length, available);
}

static enum outcome
on_content(struct get *self, struct envelope **take_envelope)
{
    const struct message_content *content = &envelope_message(*take_envelope)->content;
    struct part *part = find_part(self, content->id);
    size_t length = body_view(envelope_body(*take_envelope)).length;

    if (!part || part->content || !is_right(part, content, length))
        return session_protocol_error(self->session, "a read was answered with other bytes",
            &self->ending.report);
    part->content = *take_envelope;
    *take_envelope = NULL;
    return check_version(self, content, &self->ending.report);
}

static enum outcome
on_refusal(struct get *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);

    if (message->tag != ANSWER || message->answer.outcome == DONE)
        return session_protocol_error(self->session, "a read was answered without bytes",
            &self->ending.report);
    return change_ended(self->session, envelope, &self->ending);
}

static enum outcome
deliver(struct get *self)
{
    while (self->count > 0 && part_at(self, 0)->content) {
        struct part *part = part_at(self, 0);
        struct view bytes = body_view(envelope_body(part->content));
        bool is_wanted =
            bytes.length == 0 || self->take(self->context, bytes.at, bytes.length, self->size);

        envelope_close(&part->content);
        self->first = (self->first + 1) % IN_FLIGHT;
        self->count--;
        if (!is_wanted)
            return report_set(&self->ending.report, REFUSED, CAUSE_INVALID_OPERATION,
                "the caller has cancelled the download");
    }
    return DONE;
}

static enum outcome
step(struct get *self)
{
    struct report *report = &self->ending.report;
    struct envelope *envelope = NULL;
    enum outcome outcome = DONE;
    struct span span;

    while (outcome == DONE && may_send_read(self))
        outcome = send_read(self);
    span = (struct span){ part_at(self, 0)->id, part_at(self, self->count - 1)->id };
    if (outcome == DONE)
        outcome = session_receive_message(self->session, span, &envelope, report);
    if (outcome == DONE && envelope_message(envelope)->tag == CONTENT)
        outcome = on_content(self, &envelope);
    else if (outcome == DONE)
        outcome = on_refusal(self, envelope);
    envelope_close(&envelope);
    return outcome == DONE && !self->ending.is_answered ? deliver(self) : outcome;
}

/* Forget the READs in flight, so that their bytes are requested again. */
static void
drop_open_reads(struct get *self)
{
    for (; self->count > 0; self->count--) {
        self->next = part_at(self, self->count - 1)->offset;
        envelope_close(&part_at(self, self->count - 1)->content);
    }
}

static enum outcome
run(struct get *self)
{
    enum outcome outcome = session_open(self->session, &self->ending.report);

    while (outcome == DONE && !self->ending.is_answered &&
        (!self->is_known || self->count > 0 || self->next < self->end))
        outcome = step(self);
    drop_open_reads(self);
    return outcome;
}

static enum knarr_outcome
get_range(struct get self, uint64_t offset, uint64_t length, struct knarr_result *result)
{
    const struct knarr *session = self.session;
    enum outcome outcome;

    self.ending.result = result;
    self.version = self.options->version;
    self.next = offset;
    self.end = length > UINT64_MAX - offset ? UINT64_MAX : offset + length;
    result_init(result);
    do { /* a file has the same version at the next server */
        offset = self.next;
        outcome = run(&self);
    } while (outcome == RETRY && !session->socket &&
        (session->is_leaving || (session->nodes && self.next > offset)));
    if (outcome == DONE && !self.ending.is_answered)
        result->size = self.size;
    return result_end(&self.ending, outcome);
}

enum knarr_outcome
earlier_get_present(struct knarr *session, const char *uri, enum earlier_use use, uint64_t offset,
    uint64_t length, bool (*take)(void *context, const void *bytes, size_t length, uint64_t size),
    void *context, const struct knarr_read_options *options, struct knarr_result *result)
{
    static const struct knarr_read_options as_configured = { .consistency = KNARR_CONFIGURED };

    return get_range((struct get){ session, .uri = uri, .may_restart = use == EARLIER_DRAFT,
                         .take = take, .context = context,
                         .options = options ? options : &as_configured },
        offset, length, result);
}

enum knarr_outcome
knarr_get(struct knarr *session, const char *uri, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *options, struct knarr_result *result)
{
    return earlier_get_present(session, uri, EARLIER_STREAM, offset, length, take, context, options,
        result);
}

enum knarr_outcome
earlier_get(struct knarr *session, const struct earlier_entry *file, const char *backup,
    enum earlier_use use, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    struct knarr_result *result)
{
    const struct knarr_read_options options = { .backup = backup ? backup : "" };

    return get_range((struct get){ session, .uri = file->path, .row = file->row,
                         .may_restart = use == EARLIER_DRAFT, .take = take, .context = context,
                         .options = &options },
        offset, length, result);
}
