#include "actors/backup/transfer/transfer.h"

#include "actors/backup/transfer/delta.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/hash_pool.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    READ_BYTES = 1 << 20,
    CHECKED_MIN_BYTES = 8 << 20, /* a disk refuses no smaller file before its bytes arrive */
    LATE_START_BYTES = 16 << 20, /* the reader gets through fewer bytes in about a round trip */
};

enum attempt_kind { ONE_SHOT, RESUMABLE };

/* One pass through the content. */
struct attempt {
    struct transfer *transfer;
    struct pull *pull;
    uint64_t offset;     /* of the next byte */
    struct delta *delta; /* instead of `pull`; or NULL */
};

static void
note_busy(const struct transfer *self)
{
    if (self->busy_since_ms)
        *self->busy_since_ms = clock_ms();
}

static void
note_waiting(const struct transfer *self)
{
    if (self->busy_since_ms)
        *self->busy_since_ms = 0;
}

enum outcome
report_wrong_content(struct report *report, const char *place, const char *path)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s: %s is damaged, or another program has changed the file. " ADVICE "Run " CMD
        "knarr verify --repair --on %s" CMD_END,
        place, path_excerpt(path).text, shell_word(place).text);
}

/* ---- checked pieces ------------------------------------------------------------------------ */

/* Ask for the bytes after the partial file. The hash has seen the `kept` bytes of that file. */
static struct attempt
attempt_begin(struct transfer *self, enum attempt_kind kind, uint64_t kept)
{
    const bool is_resumable = kind == RESUMABLE;
    const struct message_item *row = &self->item->row;
    struct pull_request request = { .item = self->item,
        .offset = self->offset + kept,
        .is_resumable = is_resumable,
        .is_old = self->is_old,
        .is_encrypted = self->is_encrypted,
        .stage = self->stage,
        .is_awaited = self->is_awaited };
    const uint64_t compared = kept > 0 ? request.offset : 0;
    const uint64_t previewed = is_resumable && self->is_encrypted ? row->size : 0;

    request.may_start_late = MAX(compared, previewed) > LATE_START_BYTES;
    if (kept > 0)
        content_hash_result(self->hash, request.prefix_hash);
    self->whole.size = row->size;
    content_hash_from(self->whole.hash, row->hash);
    if (is_resumable && self->base_bytes > 0)
        return (struct attempt){ self, NULL, request.offset,
            delta_new(self->pulls, self->place, &request, self->item->path, self->base_bytes) };
    return (struct attempt){ self, pull_begin(self->pulls, self->place.fiber, &request),
        request.offset, NULL };
}

static bool
is_complete(const struct attempt *attempt)
{
    return attempt->offset >= attempt->transfer->whole.size;
}

/* Return true if the bytes are still in the very buffers that the reader has hashed. */
static bool
is_hashed_by_reader(const struct transfer *self)
{
    return self->is_encrypted && self->is_in_server;
}

/* Return true if the content has ended too early, or is complete with another size or hash. */
static bool
is_wrong(const struct attempt *attempt, size_t last_piece_bytes)
{
    const struct transfer *self = attempt->transfer;

    if (!is_complete(attempt))
        return last_piece_bytes == 0;
    if (is_hashed_by_reader(self))
        return attempt->offset > self->whole.size || !fingerprint_is_known(&self->whole);
    return attempt->offset > self->whole.size ||
        (self->hash && !content_hash_is(self->hash, self->whole.hash));
}

static enum outcome
hash_piece(struct transfer *self, struct view bytes, struct report *report)
{
    if (!self->hash || is_hashed_by_reader(self))
        return DONE;
    return hash_pool_add(self->pool, self->place.fiber, self->hash, bytes)
        ? DONE
        : report_cancelled(report);
}

/* Get and hash the next piece. Wrong content ends in DAMAGED instead of its last piece. */
static enum outcome
next_piece(struct attempt *attempt, struct body *body, struct report *report)
{
    struct transfer *self = attempt->transfer;
    struct piece piece;
    enum outcome outcome;
    struct view bytes;

    note_waiting(self);
    outcome = attempt->delta ? delta_next(attempt->delta, &piece, report)
                             : pull_next(attempt->pull, &piece, report);
    note_busy(self);
    body_move(body, &piece.body);
    bytes = body_view(body);
    if (outcome == DONE && self->is_encrypted)
        self->whole = piece.whole;
    if (outcome == DONE)
        outcome = hash_piece(self, bytes, report);
    attempt->offset += bytes.length;
    if (outcome == DONE && is_wrong(attempt, bytes.length))
        outcome = report_wrong_content(report, "primary", self->item->path);
    self->has_source_failed = outcome != DONE;
    return outcome;
}

/* Write the remaining pieces, and end the attempt and the upload. */
static enum outcome
write_rest(struct attempt *attempt, struct upload *upload, struct report *report)
{
    enum outcome outcome = DONE;
    struct body body;

    while (outcome == DONE && upload->outcome == DONE && !is_complete(attempt)) {
        outcome = next_piece(attempt, &body, report);
        if (outcome == DONE)
            upload_write(upload, body_view(&body));
        body_clear(&body);
    }
    if (attempt->pull)
        pull_end(&attempt->pull);
    delta_free(&attempt->delta);
    attempt->transfer->is_shared = upload->is_shared;
    return upload_end(upload, outcome, report);
}

/* Write the file in a single attempt. The first piece tells the stored size. */
static enum outcome
write_once(struct transfer *self, struct change change, struct report *report)
{
    struct attempt attempt = attempt_begin(self, ONE_SHOT, 0);
    struct upload upload = { .change = change };
    struct body first;
    const enum outcome outcome = next_piece(&attempt, &first, report);

    if (outcome != DONE) {
        body_clear(&first);
        pull_end(&attempt.pull);
        return outcome;
    }
    if (change.size != SIZE_UNKNOWN)
        upload.change.size = self->whole.size - self->offset;
    upload_start(&upload, self->place);
    upload_write(&upload, body_view(&first));
    body_clear(&first);
    return write_rest(&attempt, &upload, report);
}

/* ---- resuming ------------------------------------------------------------------------------ */

/* Pass the bytes of the partial file through the hash and the upload. */
static enum outcome
replay_partial(struct transfer *self, struct upload *upload, struct report *report)
{
    struct reading reading = { .path = upload->change.partial,
        .into = memory_resize(NULL, READ_BYTES) };
    enum outcome outcome = upload_outcome(upload, report);

    while (outcome == DONE && upload->written < upload->kept) {
        fiber_pause(self->place.fiber);
        note_busy(self);
        reading.offset = upload->written;
        reading.length = (size_t) MIN(READ_BYTES, upload->kept - upload->written);
        outcome = blocking_read(self->place, &reading, report);
        if (outcome == DONE && reading.got < reading.length)
            outcome = report_set(report, RETRY, CAUSE_BUSY, "a partial file has become shorter");
        if (outcome != DONE)
            break;
        content_hash_add(self->hash, reading.into, reading.got);
        upload_write(upload, (struct view){ reading.into, reading.got });
        outcome = upload_outcome(upload, report);
    }
    free(reading.into);
    return outcome;
}

/* Return true if a failure says nothing against the partial file. */
static bool
is_interruption(const struct transfer *self, enum outcome outcome)
{
    return outcome == RETRY && (self->has_source_failed || fiber_is_cancelled(self->place.fiber));
}

/* Continue or begin the partial file. The file remains only after an interruption. */
static enum outcome
write_partial(struct transfer *self, struct upload *upload, struct report *report)
{
    struct attempt attempt;
    enum outcome outcome;

    self->has_source_failed = false;
    upload_start(upload, self->place);
    outcome = replay_partial(self, upload, report);
    if (outcome == DONE) {
        attempt = attempt_begin(self, RESUMABLE, upload->kept);
        outcome = write_rest(&attempt, upload, report);
    } else {
        upload_end(upload, outcome, report);
    }
    if (outcome != DONE && !is_interruption(self, outcome))
        partial_remove(self->place, upload->change.partial);
    return outcome;
}

/* Resume the transfer. If the old bytes may have caused a failure, try once without those bytes. */
static enum outcome
write_resumable(struct transfer *self, struct change change, const char *partial,
    struct report *report)
{
    struct content_hash *prefix = content_hash_new();
    struct upload upload;
    enum outcome outcome;

    change.partial = partial;
    change.size = SIZE_UNKNOWN;
    change.expected = self->item->row.size - self->offset;
    upload = (struct upload){ .change = change };
    content_hash_copy(prefix, self->hash);
    outcome = write_partial(self, &upload, report);
    if (outcome != DONE && !is_interruption(self, outcome) && upload.kept > 0) {
        content_hash_copy(self->hash, prefix);
        outcome = write_partial(self, &(struct upload){ .change = change }, report);
    }
    content_hash_free(&prefix);
    return outcome;
}

/* ---- a transfer ---------------------------------------------------------------------------- */

static enum outcome
write_file(struct transfer *self, struct change change, struct report *report)
{
    const bool can_resume =
        self->partials && self->hash && !self->is_old && (self->place.kind->traits & RESUMES);
    struct partial partial;
    enum outcome outcome;

    if (!can_resume || self->item->row.size - self->offset <= RESUMABLE_MIN_BYTES)
        return write_once(self, change, report);
    outcome = partial_hold(self->partials, &partial, self->item->path, self->offset)
        ? write_resumable(self, change, partial.path, report)
        : write_once(self, change, report);
    partial_release(self->partials, &partial, outcome != DONE);
    return outcome;
}

/* Begin anew. Not for a tail. */
static enum outcome
write_again(struct transfer *self, struct change change, struct report *report)
{
    struct content_hash *empty = content_hash_new();

    if (self->hash)
        content_hash_copy(self->hash, empty);
    content_hash_free(&empty);
    return write_file(self, change, report);
}

static bool
primary_has_content(const struct transfer *self)
{
    return pull_ask(self->pulls, self->place.fiber, self->item, PULL_VERIFICATION,
               &(struct report){ CAUSE_NONE, "" }) == DONE;
}

/*
 * Return true if the use of the old copy may have caused the failure. Changed blocks give a wrong
 * result if two different blocks have the same hash. Far more often, a client has edited the file
 * again, and then the whole file would travel in vain.
 */
static bool
may_blame_base(const struct transfer *self, enum outcome outcome, const struct report *report)
{
    if (fiber_is_cancelled(self->place.fiber))
        return false;
    if (self->has_source_failed)
        return self->base_bytes > 0 && outcome == REFUSED && primary_has_content(self);
    return self->is_shared && report->cause == CAUSE_IO;
}

/* A sparse file may be too large for the disk only on paper. Then the primary knows its holes. */
enum outcome
transfer_to_file(struct transfer *self, struct change change, struct report *report)
{
    const bool may_have_holes = self->hash && self->offset == 0 && !self->is_encrypted &&
        !self->is_old && self->item->row.size >= CHECKED_MIN_BYTES;
    enum outcome outcome = write_file(self, change, report);

    if (outcome != DONE && report->cause == CAUSE_NO_SPACE && may_have_holes) {
        change.holes = self->holes = pull_ask_holes(self->pulls, self->place.fiber, self->item);
        if (change.holes > 0)
            outcome = write_again(self, change, report);
    }
    if (outcome == DONE || !change.base || !may_blame_base(self, outcome, report))
        return outcome;
    change.base = NULL;
    self->base_bytes = 0;
    return write_again(self, change, report);
}

enum outcome
transfer_to_memory(struct transfer *self, struct bytes *content, struct report *report)
{
    struct attempt attempt = attempt_begin(self, ONE_SHOT, 0);
    enum outcome outcome = DONE;
    struct body body;

    while (outcome == DONE && !is_complete(&attempt)) {
        outcome = next_piece(&attempt, &body, report);
        bytes_add(content, body_view(&body));
        body_clear(&body);
    }
    pull_end(&attempt.pull);
    return outcome;
}
