/*
 * The requests of a repair.
 */

#include "cli/knarr/repair/file.h"

#include "base/memory.h"
#include "cli/knarr/call.h"
#include "client/change.h"
#include "client/pages.h"

#include <string.h>
#include <xxhash.h>

/* ---- records ----------------------------------------------------------------------------- */

struct listener {
    bool (*found)(void *context, const char *path, const struct record *);
    void *context;
};

static enum reading
on_record(void *context, const struct message *message, struct texts *texts)
{
    const struct message_record *m = &message->record;
    const struct listener *listener = context;
    struct record record;

    if (message->tag != RECORD)
        return READ_GARBLED;
    record = (struct record){ .seq = m->seq,
        .version = { .size = m->size, .mtime_ns = m->mtime_ns },
        .content_id = m->content_id,
        .keepers = m->keepers,
        .wanted = m->wanted,
        .excluded = m->excluded,
        .pending = m->pending,
        .is_changing = m->changing,
        .is_recorded = m->recorded };
    content_hash_from(record.version.hash, m->hash);
    return read_on_if(listener->found(listener->context, texts_add(texts, m->path), &record));
}

enum knarr_outcome
inspect_records(struct knarr *knarr, const char *path, uint64_t size, bool redirected,
    bool (*found)(void *context, const char *path, const struct record *), void *context,
    struct knarr_result *result)
{
    struct listener listener = { found, context };
    struct pages pages = {
        .session = knarr,
        .request = { .tag = LIST_RECORDS,
            .list_records = { .path = view_of(path ? path : ""),
                .size = size,
                .redirected = redirected } },
        .after = &pages.request.list_records.after,
        .each = on_record,
        .context = &listener,
    };

    return pages_read(&pages, result);
}

bool
inspect_keep_record(void *into, const char *path, const struct record *record)
{
    (void) path;
    *(struct record *) into = *record;
    return true;
}

/* ---- content ----------------------------------------------------------------------------- */

/* Reads one copy, piece by piece. */
struct stream {
    struct knarr *knarr;
    struct message_read_copy next;
    struct message_content last;
    struct content_hash *state; /* of the bytes so far */
    struct knarr_result result;
};

static void
stream_init(struct stream *self, struct knarr *knarr, const char *path, const char *backup,
    uint64_t content_id)
{
    *self = (struct stream){ .knarr = knarr,
        .next = { .path = view_of(path), .backup = view_of(backup), .content_id = content_id },
        .state = content_hash_new() };
    result_init(&self->result);
}

static void
stream_fini(struct stream *self)
{
    content_hash_free(&self->state);
    knarr_result_clear(&self->result);
}

static enum outcome
take_piece(struct stream *self, struct envelope *envelope, void *into, struct report *report)
{
    const struct message_content *content = &envelope_message(envelope)->content;
    const struct view bytes = body_view(envelope_body(envelope));

    if (bytes.length > self->next.length)
        return session_garbled(self->knarr, "a read was answered with other bytes", report);
    if ((self->next.offset > 0 &&
            (content->size != self->last.size || content->mtime_ns != self->last.mtime_ns)) ||
        (bytes.length == 0 && self->next.offset < content->size))
        return report_set(report, RETRY, CAUSE_BUSY, "the file changed while it was read");
    self->last = *content;
    self->next.offset += bytes.length;
    content_hash_add(self->state, bytes.at, bytes.length);
    if (into && bytes.length > 0)
        memcpy(into, bytes.at, bytes.length);
    return DONE;
}

/* `into` may be NULL.  False: self->result has the reason. */
static bool
stream_read(struct stream *self, void *into, uint64_t room)
{
    struct ending ending = { .result = &self->result };
    enum outcome outcome = session_open(self->knarr, &ending.report);
    const uint64_t id = self->next.id = session_id(self->knarr);
    struct envelope *envelope = NULL;

    self->next.length = room < self->knarr->chunk_bytes ? room : self->knarr->chunk_bytes;
    if (outcome == DONE)
        outcome = session_send(self->knarr,
            &(struct message){ .tag = READ_COPY, .read_copy = self->next }, NULL, &ending.report);
    if (outcome == DONE)
        outcome = session_receive(self->knarr, (struct span){ id, id }, &envelope, &ending.report);
    if (outcome == DONE && envelope_message(envelope)->tag == CONTENT)
        outcome = take_piece(self, envelope, into, &ending.report);
    else if (outcome == DONE)
        outcome = change_ended(self->knarr, envelope, &ending);
    envelope_close(&envelope);
    return result_end(&ending, outcome) == KNARR_DONE && !ending.is_told;
}

static enum copy_state
state_after(const struct knarr_result *result)
{
    static const struct {
        enum cause cause;
        enum copy_state state;
    } states[] = {
        { CAUSE_NOT_FOUND, COPY_ABSENT },
        { CAUSE_IS_A_DIRECTORY, COPY_DIRECTORY },
        { CAUSE_NOT_A_DIRECTORY, COPY_BLOCKED },
        { CAUSE_DAMAGED, COPY_DAMAGED },
        { CAUSE_CONFLICT, COPY_DAMAGED }, /* a later piece of an object has a wrong checksum */
        { CAUSE_IO, COPY_DAMAGED },
    };

    for (size_t i = 0; i < sizeof states / sizeof *states; i++)
        if (strcmp(result->cause, cause_name(states[i].cause)) == 0)
            return states[i].state;
    return COPY_UNREAD;
}

static bool
take_time(void *context, const struct knarr_entry *entry)
{
    ((struct copy *) context)->mtime_ns = entry->mtime_ns;
    return true;
}

bool
inspect_is_open(struct knarr *knarr, const char *backup)
{
    struct knarr_result result;
    struct copy root;
    const bool is_open =
        knarr_list_copy(knarr, backup, "/", true, take_time, &root, &result) == KNARR_DONE;

    knarr_result_clear(&result);
    return is_open;
}

/* A closed place fails with the same causes as a missing or damaged file. */
static void
confirm_failure(struct knarr *knarr, const char *path, const char *backup, struct copy *copy)
{
    struct knarr_result result;

    if (!inspect_is_open(knarr, backup))
        copy->state = COPY_UNREAD;
    if (copy->state != COPY_DAMAGED || copy->is_kept)
        return;
    knarr_list_copy(knarr, backup, path, true, take_time, copy, &result);
    knarr_result_clear(&result);
}

void
inspect_copy(struct knarr *knarr, const char *path, const char *backup, uint64_t content_id,
    struct copy *copy)
{
    struct stream stream;
    bool is_read;

    stream_init(&stream, knarr, path, backup, content_id);
    do
        is_read = stream_read(&stream, NULL, UINT64_MAX);
    while (is_read && stream.next.offset < stream.last.size);
    copy->state = is_read ? COPY_FILE : state_after(&stream.result);
    copy->size = stream.last.size;
    copy->mtime_ns = stream.last.mtime_ns;
    copy->mode = (uint32_t) stream.last.mode;
    content_hash_result(stream.state, copy->hash);
    snprintf(copy->reason, sizeof copy->reason, "%s", stream.result.reason);
    stream_fini(&stream);
    if (*backup && (copy->state == COPY_DAMAGED || copy->state == COPY_ABSENT))
        confirm_failure(knarr, path, backup, copy);
}

static bool
take_attributes(void *context, const struct knarr_entry *entry)
{
    const size_t length = strlen(entry->attributes);

    *(struct attributes_seen *) context = (struct attributes_seen){ true,
        length > 0 ? XXH3_64bits(entry->attributes, length) | 1 : 0 };
    return true;
}

struct attributes_seen
inspect_attributes(struct knarr *knarr, const char *path, const char *backup)
{
    struct attributes_seen seen = { .is_known = false };
    struct knarr_result result;

    knarr_describe_copy(knarr, backup, path, take_attributes, &seen, &result);
    knarr_result_clear(&result);
    return seen;
}

/* ---- remedies ---------------------------------------------------------------------------- */

enum knarr_outcome
order_copy(struct knarr *knarr, const struct file *file, const char *backup,
    struct knarr_result *result)
{
    const struct message request = { .tag = REPAIR,
        .repair = { .path = view_of(file->path), .backup = view_of(backup) } };

    return pages_ask(knarr, &request, result);
}

struct upload {
    struct stream stream;
    const struct copy *right;
};

/* The source is read a second time, and must give the same bytes.  Else the last piece fails. */
static ssize_t
read_more(void *context, void *into, size_t room)
{
    struct upload *upload = context;
    struct stream *stream = &upload->stream;
    const uint64_t before = stream->next.offset;

    if (before >= upload->right->size)
        return 0;
    if (!stream_read(stream, into, room) || stream->last.size != upload->right->size ||
        (stream->next.offset >= stream->last.size &&
            !content_hash_is(stream->state, upload->right->hash)))
        return -1;
    return (ssize_t) (stream->next.offset - before);
}

/* The primary's attributes stay. A file that has lost them gets those of the right copy. */
static void
find_attributes(struct knarr *reader, struct knarr *writer, const struct file *file,
    const char *uri, const char *source, struct described *found)
{
    struct knarr_result result;

    knarr_describe(writer, uri, described_take, found, &result);
    knarr_result_clear(&result);
    if (*found->attributes || !*source)
        return;
    knarr_describe_copy(reader, source, file->path, described_take, found, &result);
    knarr_result_clear(&result);
}

enum knarr_outcome
order_write(struct knarr *reader, struct knarr *writer, const struct file *file, const char *uri,
    const char *source, struct knarr_result *result)
{
    const struct copy *first = &file->copies[0], *right = file->right;
    const bool is_primary = first->backup == ON_PRIMARY;
    const uint64_t mtime_ns = is_primary && first->mtime_ns ? first->mtime_ns : right->mtime_ns;
    struct described found = { .attributes = "" };
    const struct knarr_wish wish = { .how = KNARR_REPAIR,
        .attributes = found.attributes,
        .mode = is_primary && first->state == COPY_ABSENT ? right->mode : 0,
        .acks = KNARR_ACKS_CONFIGURED,
        .mtime_ns = mtime_ns ? mtime_ns : 1 };
    struct upload upload = { .right = right };

    find_attributes(reader, writer, file, uri, source, &found);
    stream_init(&upload.stream, reader, file->path, source,
        right->is_kept ? file->record.content_id : 0);
    knarr_put(writer, uri, right->size, read_more, &upload, &wish, result);
    stream_fini(&upload.stream);
    return result->seq > 0 ? KNARR_DONE : result->outcome;
}
