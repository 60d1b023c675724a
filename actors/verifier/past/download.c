/*
 * download - answers a READ_PAST or a READ_VERSION with one piece of a version.
 *
 * Each backup names the files that may begin with the content. The first file with the row's hash
 * becomes the source, and stays the source for the later pieces. If that file moves, the
 * search begins again. We first ask each backup for its own copies of that change, and only then by
 * the hash, which needs evidence (evidence.c).
 *
 * A source is verified before its first byte leaves, and a far one waits in a spool meanwhile. Only
 * a client that can begin again gets a far or huge source unverified. The pieces are always hashed on
 * the way, so a wrong source loses its last piece. The next download of that version then verifies
 * each source first. So does a read that skips bytes.
 */
#include "actors/verifier/past/histories.h"

#include "actors/reader/content.h"
#include "backends/place/spool.h"
#include "backends/place/verified_read.h"
#include "backends/request.h"
#include "base/clock.h"

#include <sys/param.h>
#include <utlist.h>

enum { DOWNLOADS_MAX = 64 };

/* What we ask the backups for, in this order. */
enum question {
    OWN_COPIES,  /* of this change of the path, by their own rows */
    ANY_COPIES,  /* with the content, under any name */
    OTHER_FORMS, /* like OWN_COPIES, but a backup's hash counts instead of the wanted one */
};

struct source_file {
    struct histories_backup *backup; /* NULL: no source */
    struct item item;
    bool decrypts, is_verified;
    bool is_other_form; /* the item's hash counts, not the row's hash */
    uint64_t version, ahead_key;
    struct spool *spool; /* with the verified content; or nullptr */
};

struct download {
    struct download *prev, *next;
    struct bytes key; /* the packed row, the name of the backup, and `may_restart` */
    struct item wanted;
    struct sought_content content; /* without a path as long as we have no evidence */
    struct waiter *lock;
    struct source_file source;
    struct content_hash *hash; /* of the first `hashed` bytes that have left */
    uint64_t hashed, used_ms;
    bool has_unverified; /* pieces have left before the verification of their source */
    bool verifies_first; /* even a costly source */
};

/* One request. */
struct piece_read {
    struct download *download;
    struct fiber *fiber;
    uint64_t offset;
    size_t length;
    char *buffer;
    bool is_for_repair, may_spool;
    bool is_lost_row;      /* the primary remembers the version, and so vouches for its hash */
    struct report failure; /* the most telling so far */
};

/* ---- the downloads -------------------------------------------------------------------------- */

static void
drop_oldest(struct histories *histories)
{
    struct download *oldest = histories->downloads;

    DL_DELETE(histories->downloads, oldest);
    bytes_free(&oldest->key);
    item_fini(&oldest->wanted);
    item_fini(&oldest->source.item);
    spool_close(&oldest->source.spool);
    content_hash_free(&oldest->hash);
    free(oldest);
}

void
downloads_drop(struct histories *histories)
{
    while (histories->downloads)
        drop_oldest(histories);
}

uint64_t
downloads_close_idle(struct histories *histories)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct download *self = histories->downloads; self; self = self->next) {
        if (!self->source.spool || self->lock)
            continue;
        if (clock_ms() >= self->used_ms + SPOOL_IDLE_MS)
            spool_close(&self->source.spool);
        else
            due_ms = MIN(due_ms, self->used_ms + SPOOL_IDLE_MS);
    }
    return due_ms;
}

static struct download *
download_of(struct histories *histories, const struct message_read_past *m)
{
    struct bytes key = { NULL, 0, 0 };
    struct download *self;
    size_t count;

    DL_COUNT(histories->downloads, self, count);
    for (; count > DOWNLOADS_MAX && !histories->downloads->lock; count--)
        drop_oldest(histories);
    bytes_add(&key, m->row);
    bytes_add(&key, m->backup);
    bytes_add(&key, view_of(m->may_restart ? "1" : "0"));
    for (self = histories->downloads;
         self && !view_equal(bytes_view(&self->key), bytes_view(&key));)
        self = self->next;
    if (self) {
        DL_DELETE(histories->downloads, self);
        bytes_free(&key);
    } else {
        self = memory_new(sizeof *self);
        self->key = key;
        item_next(&(struct view){ m->row.at, m->row.length }, &self->wanted);
    }
    DL_APPEND(histories->downloads, self);
    return self;
}

/* ---- one source ----------------------------------------------------------------------------- */

/*
 * Return true if the hash shows the version. Another form must have a keyed hash, which a backup
 * cannot forge.
 */
static bool
is_right(const struct download *self, const struct content_hash *found)
{
    const struct source_file *source = &self->source;
    const struct view hash = source->is_other_form ? source->item.row.hash : self->wanted.row.hash;
    uint8_t plain[CONTENT_HASH_BYTES];

    content_hash_result(found, plain);
    if (source->is_other_form && self->wanted.row.hash.length > 0 &&
        view_equal(content_hash_view(plain), hash))
        return false;
    return form_recognizes(source->backup->keys, self->wanted.path, plain, hash);
}

static void
note_damage(struct piece_read *read)
{
    const struct source_file *source = &read->download->source;
    const struct copy *copy = &source->item.copy;

    if (copy->exists && !copy_lacks_append(copy, &read->download->wanted.row))
        report_set(&read->failure, REFUSED, CAUSE_DAMAGED,
            "the copy on '%s' is damaged, or its key is missing", source->backup->conf->name);
}

/* Read exactly these bytes of the source into the buffer. */
static bool
fetch(struct piece_read *read, uint64_t offset, size_t length)
{
    struct source_file *source = &read->download->source;
    const struct histories_backup *backup = source->backup;
    const struct blocking place = { source->decrypts ? backup->kind : &proxy_kind,
        source->decrypts ? backup->backend : backup->route.handle, read->fiber };
    struct reading reading = { .path = source->item.path,
        .owner = read->download->wanted.path,
        .offset = offset,
        .into = read->buffer,
        .length = length,
        .if_version = source->version,
        .ahead_key = source->ahead_key };
    struct report report;
    const enum outcome outcome = length > 0 ? blocking_read(place, &reading, &report) : DONE;

    if (outcome == DONE && reading.got == length) {
        if (length > 0 && read->download->wanted.row.chain == 0) /* a log may grow meanwhile */
            source->version = reading.entry.version;
        return length == 0 || reading.entry.size >= read->download->wanted.row.size;
    }
    if (outcome == DONE || report.cause == CAUSE_DAMAGED)
        note_damage(read);
    else if (!cause_is_absent(report.cause) && report.cause != CAUSE_IS_A_DIRECTORY)
        read->failure = report;
    return false;
}

/* Read the piece that the request asks for. */
static bool
fetch_piece(struct piece_read *read)
{
    return spool_read(&read->download->source.spool, read->offset, read->buffer, read->length) ||
        fetch(read, read->offset, read->length);
}

static bool
verify(struct piece_read *read)
{
    struct download *self = read->download;
    const uint64_t size = self->wanted.row.size;
    struct content_hash *hash = content_hash_new();
    bool is_readable = true;

    if (read->may_spool && self->source.backup->route.is_far)
        self->source.spool = spool_open(size);
    for (uint64_t offset = 0; offset < size && is_readable; offset += CHUNK_BYTES) {
        const size_t length = (size_t) MIN(size - offset, CHUNK_BYTES);

        is_readable = fetch(read, offset, length);
        content_hash_add(hash, read->buffer, is_readable ? length : 0);
        spool_write(&self->source.spool, offset, read->buffer, is_readable ? length : 0);
    }
    self->source.is_verified = is_readable && is_right(self, hash);
    if (is_readable && !self->source.is_verified)
        note_damage(read);
    if (!self->source.is_verified)
        spool_close(&self->source.spool);
    content_hash_free(&hash);
    return self->source.is_verified;
}

/* Read the piece from a new source, as stored or decrypted. */
static bool
try_source(struct piece_read *read, bool decrypts)
{
    struct download *self = read->download;
    struct source_file *source = &self->source;
    const struct copy *copy = &source->item.copy;
    const uint64_t size = self->wanted.row.size;
    const bool is_likely = copy_has(copy, source->item.row.hash) &&
        decrypts != copy_is_plain(copy) && !self->verifies_first;
    const bool is_costly = source->backup->route.is_far || size > VERIFIED_FIRST_DISK_BYTES;

    spool_close(&source->spool);
    source->decrypts = decrypts;
    source->is_verified = false;
    source->version = 0;
    source->ahead_key = ahead_key_new();
    if (read->length == size)
        return verify(read);
    return ((is_likely && is_costly && read->offset == 0) || verify(read)) && fetch_piece(read);
}

/* ---- all sources ---------------------------------------------------------------------------- */

static bool
try_sources(struct piece_read *read, struct view items)
{
    struct source_file *source = &read->download->source;
    const struct item *item = &source->item;

    while (!fiber_is_cancelled(read->fiber) && item_next(&items, &source->item)) {
        const bool may_be_encrypted = source->backup->keys &&
            (!copy_is_plain(&item->copy) || item->copy.label == LABEL_UNKNOWN);
        const bool may_be_plain =
            !may_be_encrypted || !item->copy.exists || copy_is_plain(&item->copy);

        if (source->is_other_form && view_equal(item->row.hash, read->download->wanted.row.hash))
            continue;
        if ((may_be_encrypted && try_source(read, true)) ||
            (may_be_plain && try_source(read, false)))
            return true;
    }
    return false;
}

static void
pack_question(const struct histories *histories, const struct download *self, enum question kind,
    struct bytes *question)
{
    struct item asked = { .row = self->wanted.row };

    row_rehash(&asked.row, view_of(""));
    if (kind == ANY_COPIES)
        copies_question(histories->conf, self->source.backup->index, &self->content, question);
    else
        item_pack(&asked, question);
}

static bool
search(struct histories *histories, struct piece_read *read, const struct message_read_past *m,
    enum question kind)
{
    struct source_file *source = &read->download->source;
    bool is_found = false;

    source->is_other_form = kind == OTHER_FORMS;
    for (size_t i = 0; i < histories->count && !is_found; i++) {
        struct bytes question = { NULL, 0, 0 }, items = { NULL, 0, 0 };
        struct report report;

        source->backup = &histories->backups[i];
        if (!histories_selects(source->backup, m->backup))
            continue;
        pack_question(histories, read->download, kind, &question);
        if (histories_ask(source->backup, read->fiber, bytes_view(&question), &items, &report) ==
            DONE)
            is_found = try_sources(read, bytes_view(&items));
        else if (!read->failure.text[0])
            read->failure = report;
        bytes_free(&question);
        bytes_free(&items);
    }
    if (!is_found)
        source->backup = NULL;
    return is_found;
}

/* Return true if the path has really had the wanted version, so that we may search by its hash. */
static bool
has_evidence(struct histories *histories, struct piece_read *read,
    const struct message_read_past *m)
{
    struct download *self = read->download;

    for (size_t i = 0; i < histories->count && !self->content.path; i++)
        if (histories_selects(&histories->backups[i], m->backup))
            evidence_of_backup(&histories->backups[i], read->fiber, &self->wanted, &self->content);
    return self->content.path;
}

/* Hash a piece that continues the download. False: earlier pieces are wrong, or may be wrong. */
static bool
check_piece(struct download *self, const struct piece_read *read)
{
    const uint64_t size = self->wanted.row.size;

    if (read->offset == 0) {
        content_hash_free(&self->hash);
        self->hash = content_hash_new();
        self->hashed = 0;
    }
    if (read->length == size || read->length == 0)
        return true;
    if (read->offset != self->hashed) /* a second download may have restarted the hash */
        return read->failure.cause != CAUSE_DAMAGED || !self->has_unverified ||
            self->verifies_first;
    self->has_unverified |= !self->source.is_verified;
    content_hash_add(self->hash, read->buffer, read->length);
    self->hashed += read->length;
    return self->hashed < size || is_right(self, self->hash);
}

/*
 * Return true if a backup may name the hash of the content. For a row with a checked MAC, another
 * hash could only swap the content. A repair compares the result with its own row (reader/supply.c).
 */
static bool
takes_other_forms(const struct piece_read *read)
{
    return read->is_for_repair || (read->download->wanted.row.mac == 0 && !read->is_lost_row);
}

/*
 * A version that a folder has lost is nearly always a prior, whose name we know. The primary's row is
 * our evidence. With keys, the name differs between the backups, and far away, a miss would cost too much.
 */
static bool
try_prior(struct histories *histories, struct piece_read *read)
{
    struct download *self = read->download;
    struct histories_backup *nearest = histories->backups;
    char path[PRIOR_PATH_BYTES];
    struct bytes items = {};

    if (!read->is_lost_row || histories->count == 0 || nearest->keys || nearest->is_pruned ||
        histories_distance(nearest->conf) != ON_DISK || clock_ms() < nearest->retry_ms ||
        self->wanted.row.size == 0)
        return false;
    struct item prior = { .row = { .path = view_of(prior_path(self->content.plain.hash, path)),
                              .kind = NO_ROW } };

    row_to_source(&prior.row, self->wanted.row.hash);
    item_pack(&prior, &items);
    self->source.backup = nearest;
    self->source.is_other_form = false;
    const bool is_found = try_sources(read, bytes_view(&items));

    bytes_free(&items);
    return is_found;
}

static bool
find_source(struct histories *histories, struct piece_read *read, const struct message_read_past *m)
{
    return try_prior(histories, read) || search(histories, read, m, OWN_COPIES) ||
        (has_evidence(histories, read, m) && search(histories, read, m, ANY_COPIES)) ||
        (takes_other_forms(read) && search(histories, read, m, OTHER_FORMS));
}

static enum outcome
read_piece(struct histories *histories, struct piece_read *read, const struct message_read_past *m,
    struct report *report)
{
    struct download *self = read->download;
    const bool continues = self->source.backup && read->offset > 0 && read->length > 0 &&
        (self->source.is_verified || read->offset == self->hashed);

    if (!(continues && fetch_piece(read)) && !find_source(histories, read, m))
        return report_set(report, REFUSED, CAUSE_DAMAGED, "no backup has this version of %s%s%s",
            path_excerpt(self->wanted.path).text, read->failure.text[0] ? ": " : "",
            read->failure.text);
    if (check_piece(self, read))
        return DONE;
    self->verifies_first = true;
    return report_set(report, RETRY, CAUSE_DAMAGED,
        "a copy of this version of %s is damaged. The next attempt looks for another copy",
        path_excerpt(self->wanted.path).text);
}

static void
send_piece(struct histories *histories, struct piece_read *read, const struct message_read_past *m,
    enum outcome outcome, const struct report *report)
{
    const struct download *self = read->download;
    const struct message_item *row = &self->wanted.row;
    struct body body;

    body_copy(&body, (struct view){ read->buffer, outcome == DONE ? read->length : 0 });
    host_post(histories->host, read->is_for_repair ? "reader" : "router",
        &(struct message){ .tag = BACKUP_RESPONSE,
            .backup_response = { .request = m->id,
                .backup = self->source.backup ? self->source.backup->route.backup : 0,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .offset = m->offset,
                .size = row->size,
                .mode = row->mode,
                .mtime_ns = row->mtime_ns } },
        &body);
}

static struct message_read_past
request_of(const struct message *message)
{
    const struct message_read_version *m = &message->read_version;

    if (message->tag == READ_PAST)
        return message->read_past;
    return (struct message_read_past){ m->request, m->path, view_of(""), m->row, m->offset,
        .length = m->length };
}

enum outcome
download_job(struct fiber *fiber, void *owner, void *take_envelope, struct report *report)
{
    struct histories *histories = owner;
    struct envelope *envelope = take_envelope;
    const struct message_read_past request = request_of(envelope_message(envelope)), *m = &request;
    struct download *self = download_of(histories, m);
    const struct message_item *row = &self->wanted.row;
    struct waiter waiter = { .pool = host_pool(histories->host), .fiber = fiber };
    struct piece_read read = { self, fiber, MIN(m->offset, row->size),
        .buffer = memory_resize(NULL, 1 + (size_t) MIN(row->size, CHUNK_BYTES)),
        .is_for_repair = envelope_message(envelope)->tag == READ_VERSION };
    enum outcome outcome;

    *report = (struct report){ .cause = CAUSE_NONE };
    self->verifies_first |= !m->may_restart;
    read.is_lost_row = m->backup.length == 0 &&
        evidence_of_primary(body_view(envelope_body(envelope)), histories->conf->keys,
            &self->wanted, &self->content);
    read.length = (size_t) MIN(MIN(m->length, CHUNK_BYTES), row->size - read.offset);
    read.may_spool =
        !m->may_restart && !read.is_for_repair && read.length > 0 && read.length < row->size;
    if (!pool_lock(&self->lock, &waiter))
        outcome = report_cancelled(report);
    else if (row->kind != PUT || !view_equal(row->path, m->path))
        outcome = report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "this version is not a file at that path");
    else
        outcome = read_piece(histories, &read, m, report);
    send_piece(histories, &read, m, outcome, report);
    if (read.offset + read.length == row->size)
        spool_close(&self->source.spool);
    self->used_ms = clock_ms();
    pool_unlock(&self->lock, &waiter);
    free(read.buffer);
    envelope_close(&envelope);
    return outcome;
}
