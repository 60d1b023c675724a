#include "actors/journal/changes/assemblies.h"

#include "actors/backup/transfer/partials.h"
#include "actors/journal/changes/changes_internal.h"
#include "actors/journal/feed/waits.h"
#include "actors/journal/rows/rows.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/object.h"
#include "base/names/uri.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    SLICE_BYTES = 1 << 20, /* other work may follow each slice */
    AHEAD_MAX = 64,        /* assemblies; each has open files */
    IDLE_MS = 3600 * 1000, /* then an assembly stops running ahead */
    NEAR_BYTES = 64 << 20, /* an assembly with so little left keeps no client waiting */
    NEAR_PARTS = 16,       /* limits the lookups if the parts are tiny */
    HOLD_MS = 10000,       /* the longest wait of a part's client, far below usual timeouts */
    STAGE_BYTES = sizeof STAGE_DIRECTORY + 24,
};

struct assembly {
    struct assembly *prev, *next; /* in changes.ahead */
    struct journal *journal;
    char *from;
    struct assembly_request *request; /* NULL while the assembly runs ahead */
    struct fiber *fiber;              /* of the job that reads; or NULL */
    bool is_idle;                     /* no job reads */

    struct upload upload; /* open if `hash` exists */
    struct content_hash *hash;
    struct message_part *parts; /* read so far */
    size_t count;
    uint64_t offset;   /* in the next part */
    bool avoids_slots; /* parts were in the way */

    char stage[STAGE_BYTES]; /* the path of an upload that has begun ahead; or empty */
    uint64_t used_ms;
    bool has_failed;      /* so do not run ahead again */
    bool is_dropped;      /* the job frees the assembly */
    struct fiber *waiter; /* takes the assembly after the present part; or NULL */
};

/* ---- parts ---------------------------------------------------------------------------------- */

static char *
path_of(const char *from, uint64_t number)
{
    return number > 0 ? part_path(from, number) : view_dup(view_of(from));
}

/* Get the row of a part, without its path. False: no such file, or it waits for its hash. */
static bool
find_part(struct journal *journal, const char *from, uint64_t number, struct catalog_row *row)
{
    char *path = path_of(from, number);
    const bool exists = catalog_row_get(journal->catalog, path, row);
    const bool is_ready =
        exists && row->kind != MKDIR && !row->is_uncertain && !row_lacks_hash(journal, row);

    free(path);
    row->path = NULL;
    row->kind = exists ? row->kind : REMOVE;
    return is_ready;
}

/* A short last part shares the slot file of the first part, if that part has come earlier. */
struct part_slot
slot_of_part(struct journal *journal, const char *path, uint64_t size)
{
    const struct view directory = path_parent(view_of(path));
    const uint64_t number = part_number_of(view_of(path));
    struct catalog_row first;
    char *from;

    if (number == 0 || size == 0 || !primary_shares(journal) ||
        journal->checkpoint_seq < journal->changes->uploads_removed_seq)
        return (struct part_slot){ .number = 0 };
    from = view_dup(directory);
    if (number > 1 && find_part(journal, from, 1, &first))
        size = MAX(size, first.size);
    free(from);
    return (struct part_slot){ directory, size, number };
}

static enum outcome
refuse_part(uint64_t number, const char *flaw, struct report *report)
{
    if (number == 0)
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION, "The source %s", flaw);
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION, "Part %" PRIu64 " %s", number,
        flaw);
}

/* Get the row of a listed part. Only a part waits for a hash; the source of a copy is refused. */
static enum outcome
find_listed(struct journal *journal, const char *from, const struct message_part *part,
    struct catalog_row *row, struct report *report)
{
    const bool is_known = find_part(journal, from, part->number, row);

    if (!is_known && part->number > 0 && row->kind != REMOVE && row->kind != MKDIR)
        return report_set(report, RETRY, CAUSE_BUSY, "Part %" PRIu64 " has no hash yet",
            part->number);
    if (!is_known || read_version(row->size, row->mtime_ns) != part->version)
        return refuse_part(part->number, "is missing, or has changed", report);
    return DONE;
}

/* ---- one assembly --------------------------------------------------------------------------- */

static struct assembly *
assembly_new(struct journal *journal, struct view from)
{
    struct assembly *self = memory_new(sizeof *self);

    *self = (struct assembly){ .journal = journal, .from = view_dup(from), .is_idle = true };
    return self;
}

static void
use_fiber(struct assembly *self, struct fiber *fiber)
{
    self->fiber = self->upload.place.fiber = fiber;
    self->is_idle = !fiber;
}

/* Forget all bytes. */
static void
rewind_assembly(struct assembly *self)
{
    if (self->hash)
        upload_end(&self->upload, RETRY, NULL);
    content_hash_free(&self->hash);
    self->count = 0;
    self->stage[0] = '\0';
}

static void
assembly_free(struct assembly *self)
{
    rewind_assembly(self);
    free(self->parts);
    free(self->from);
    free(self);
}

/* Begin the PUT, with the hint that fits its first part. */
static void
begin(struct assembly *self, struct change change, uint64_t number, uint64_t part_bytes)
{
    const bool shares = primary_shares(self->journal);

    change.seq = primary_number(self->journal);
    if (shares && number == 0)
        change.clone = self->from;
    else if (shares && !self->avoids_slots)
        change.slot = (struct part_slot){ view_of(self->from), .bytes = part_bytes };
    self->upload = (struct upload){ .change = change };
    self->hash = content_hash_new();
    upload_start(&self->upload, primary_place(self->journal, self->fiber));
}

static bool
goes_on(const struct assembly *self)
{
    return !self->is_dropped && !fiber_is_cancelled(self->fiber) &&
        (!self->request || self->request->goes_on(self->request->context));
}

/*
 * Return true if the assembly has little to read before the first missing part. The clients may then
 * go on: the rest keeps the assembly busy while their next parts arrive, and is all that the final
 * request has to wait for.
 */
static bool
is_near(const struct assembly *self)
{
    struct catalog_row row;
    uint64_t bytes = 0;

    for (size_t i = 1; i <= NEAR_PARTS && bytes <= self->offset + NEAR_BYTES; i++) {
        if (!find_part(self->journal, self->from, self->count + i, &row))
            return true;
        bytes += row.size;
    }
    return false;
}

static enum outcome
read_slice(struct assembly *self, uint64_t number, const struct fingerprint *wanted,
    struct reading *slice, struct report *report)
{
    enum outcome outcome;

    slice->length = (size_t) MIN(wanted->size - slice->offset, SLICE_BYTES);
    outcome = blocking_read(primary_place(self->journal, self->fiber), slice, report);
    if (outcome != DONE && (report->cause == CAUSE_DAMAGED || report->cause == CAUSE_IO))
        return refuse_part(number, "is damaged on the primary", report);
    if (outcome != DONE && report->cause != CAUSE_CONFLICT && outcome != REFUSED)
        return outcome;
    if (outcome != DONE || slice->got < slice->length || slice->entry.size != wanted->size ||
        !mtime_is_near(slice->entry.mtime_ns, wanted->mtime_ns))
        return refuse_part(number, "has changed, or cannot be read on the primary", report);
    slice->if_version = slice->entry.version;
    return DONE;
}

/* Hash a slice, and pass it to the PUT. `own` is the hash of the part alone, or NULL. */
static enum outcome
write_slice(struct assembly *self, struct content_hash *own, struct view bytes,
    struct report *report)
{
    if ((own && !primary_hash(self->journal, self->fiber, own, bytes)) ||
        !primary_hash(self->journal, self->fiber, self->hash, bytes))
        return report_cancelled(report);
    upload_write(&self->upload, bytes);
    return upload_outcome(&self->upload, report);
}

/*
 * Pass a part to the PUT. The block checksums verify the part. Without them, and in a copy, the hash
 * of the row does. A part that has lost its checksums and has no hash counts as damaged.
 */
static enum outcome
add_part(struct assembly *self, uint64_t number, const struct catalog_row *row,
    struct report *report)
{
    const struct fingerprint wanted = row_fingerprint(row);
    char *path = path_of(self->from, number);
    struct reading slice = { .path = path,
        .into = memory_resize(NULL, SLICE_BYTES),
        .may_yield = true,
        .ahead_key = ahead_key_new() };
    struct content_hash *own = NULL;
    struct content_hash *verified =
        self->count == 0 && fingerprint_is_known(&wanted) ? self->hash : NULL;
    enum outcome outcome = upload_outcome(&self->upload, report);

    for (; outcome == DONE && slice.offset < wanted.size; slice.offset += slice.got) {
        self->offset = slice.offset;
        if (!self->request && is_near(self))
            waits_release(self->journal, self->from);
        fiber_pause(self->fiber);
        outcome = goes_on(self) ? read_slice(self, number, &wanted, &slice, report)
                                : report_cancelled(report);
        if (outcome != DONE)
            break;
        if (slice.offset == 0 && slice.is_unchecked && !verified)
            verified = own = content_hash_new();
        if (slice.offset == 0)
            self->upload.source =
                (struct upload_source){ self->upload.written, slice.entry.version };
        outcome = write_slice(self, own, (struct view){ slice.into, slice.got }, report);
    }
    if (outcome == DONE && verified && !content_hash_is(verified, wanted.hash))
        outcome = refuse_part(number, "is damaged on the primary", report);
    if (outcome == DONE) {
        self->parts = memory_resize(self->parts, (self->count + 1) * sizeof *self->parts);
        self->parts[self->count++] =
            (struct message_part){ number, read_version(wanted.size, wanted.mtime_ns) };
    }
    self->offset = 0;
    content_hash_free(&own);
    free(slice.into);
    free(path);
    return outcome;
}

/* Prepare another attempt, if the slots have caused the failure. */
static bool
leaves_slots(struct assembly *self, enum outcome outcome, const struct report *report)
{
    if (outcome != REFUSED || report->cause != CAUSE_CONFLICT || self->avoids_slots)
        return false;
    rewind_assembly(self);
    self->avoids_slots = true;
    return true;
}

/* ---- running ahead -------------------------------------------------------------------------- */

/* Free the assembly now, or at the end of its job. */
static void
abandon(struct assembly *self)
{
    self->is_dropped = true;
    if (self->is_idle)
        assembly_free(self);
}

static void
drop(struct assembly *self)
{
    DL_DELETE(self->journal->changes->ahead, self);
    waits_release(self->journal, self->from);
    abandon(self);
}

/* Read the next part. A second copy of the parts must leave space for further parts. */
static enum outcome
add_next(struct assembly *self, const struct catalog_row *row, struct report *report)
{
    if (!self->hash) {
        snprintf(self->stage, sizeof self->stage, STAGE_DIRECTORY "/%" PRIx64,
            primary_number(self->journal));
        begin(self,
            (struct change){ PUT, self->stage, .mode = 0600, .size = SIZE_UNKNOWN,
                .owner = self->from },
            1, row->size);
    }
    if (!self->upload.is_shared && space_is_short(self->journal, self->upload.written + row->size))
        return report_set(report, RETRY, CAUSE_NO_SPACE, "no space to assemble ahead");
    return add_part(self, self->count + 1, row, report);
}

static enum outcome
run_ahead(struct fiber *fiber, void *journal, void *arg, struct report *report)
{
    struct assembly *self = arg;
    struct catalog_row row;

    use_fiber(self, fiber);
    while (goes_on(self) && !self->has_failed && !self->waiter &&
        find_part(journal, self->from, self->count + 1, &row)) {
        const enum outcome outcome = add_next(self, &row, report);

        self->has_failed = outcome != DONE && !leaves_slots(self, outcome, report);
    }
    if (self->has_failed)
        rewind_assembly(self);
    use_fiber(self, NULL);
    self->used_ms = clock_ms();
    waits_release(journal, self->from);
    if (self->waiter)
        fiber_wake_later(self->waiter);
    if (self->is_dropped)
        assembly_free(self);
    host_wake_at(((struct journal *) journal)->host, 0);
    return DONE;
}

static struct assembly *
find_ahead(const struct journal *journal, struct view from)
{
    struct assembly *self = journal->changes->ahead;

    while (self && !view_is(from, self->from))
        self = self->next;
    return self;
}

/* Return true if the change may have replaced or removed bytes that the assembly has read. */
static bool
is_outdated_by(const struct assembly *self, const struct op *op)
{
    const struct view path = view_of(op->to ? op->to : op->path), from = view_of(self->from);
    const unsigned number = view_equal(path_parent(path), from) ? part_number_of(path) : 0;

    if (number > 0)
        return number <= self->count || (!self->is_idle && number == self->count + 1);
    return op->kind != MKDIR && op->kind != CHMOD &&
        (view_is(from, op->path) || path_is_under(from, view_of(op->path)));
}

/* Return true if the change removes the directory of all uploads of an account. */
static bool
removes_uploads(const struct op *op)
{
    const struct view path = view_of(op->path);

    return op->kind == REMOVE_TREE &&
        (path_is_in_uploads(path) ? !path_is_in_uploads(path_parent(path)) : path_is_scope(path));
}

static bool
may_run_ahead(struct journal *journal)
{
    const unsigned disk_traits = HAS_NO_NETWORK | IS_PERSISTENT;
    const struct assembly *other;
    size_t count;

    DL_COUNT(journal->changes->ahead, other, count);
    return count < AHEAD_MAX && (journal->primary_kind->traits & disk_traits) == disk_traits;
}

uint64_t
assemblies_note(struct journal *journal, const struct op *op)
{
    const struct view from = path_parent(view_of(op->path));
    struct assembly *self, *next;

    DL_FOREACH_SAFE(journal->changes->ahead, self, next)
    {
        if (is_outdated_by(self, op))
            drop(self);
    }
    if (removes_uploads(op))
        journal->changes->uploads_removed_seq = op->seq;
    if (op->kind != PUT || part_number_of(view_of(op->path)) == 0 || !journal_is_serving(journal))
        return 0;
    self = find_ahead(journal, from);
    if (!self && !may_run_ahead(journal))
        return 0;
    if (!self) {
        self = assembly_new(journal, from);
        DL_APPEND(journal->changes->ahead, self);
    }
    if (self->is_idle)
        fiber_start(&journal->changes->assembly_jobs, run_ahead, NULL, self);
    return self->is_idle || is_near(self) ? 0 : clock_ms() + HOLD_MS;
}

void
assemblies_drop(struct journal *journal)
{
    while (journal->changes->ahead)
        drop(journal->changes->ahead);
}

uint64_t
assemblies_work(struct journal *journal)
{
    uint64_t due = fibers_resume(&journal->changes->assembly_jobs) ? 0 : UINT64_MAX;
    struct assembly *self, *next;

    DL_FOREACH_SAFE(journal->changes->ahead, self, next)
    {
        if (self->is_idle && clock_ms() >= self->used_ms + IDLE_MS)
            drop(self);
        else if (self->is_idle)
            due = MIN(due, self->used_ms + IDLE_MS);
    }
    return due;
}

void
assemblies_cancel(struct journal *journal)
{
    assemblies_drop(journal);
    fibers_cancel(&journal->changes->assembly_jobs);
}

/* ---- a request ------------------------------------------------------------------------------ */

/* Take the assembly that has run ahead, or a new assembly. NULL: the job is cancelled. */
static struct assembly *
take(struct journal *journal, struct fiber *fiber, const char *from)
{
    struct assembly *self = find_ahead(journal, view_of(from));

    if (!self)
        return assembly_new(journal, view_of(from));
    DL_DELETE(journal->changes->ahead, self);
    self->waiter = fiber;
    if (fiber_wait(fiber, &self->is_idle) && self->is_idle)
        return self;
    self->waiter = NULL;
    abandon(self);
    return NULL;
}

/* Check the versions of all parts, and add up their sizes. */
static enum outcome
check_parts(struct journal *journal, struct assembly_request *request, struct report *report)
{
    struct view rest = request->parts;
    struct catalog_row row;
    enum outcome outcome;
    struct message m;

    request->size = 0;
    do {
        if (!message_next(&rest, &m) || m.tag != PART)
            return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "a PART is malformed");
        outcome = find_listed(journal, request->from, &m.part, &row, report);
        request->size += row.size;
    } while (outcome == DONE && rest.length > 0);
    return outcome;
}

/* Return the PARTs that the assembly has yet to read. Rewind an assembly with other parts. */
static struct view
skip_read_parts(struct assembly *self)
{
    struct view rest = self->request->parts;
    struct message m;

    for (size_t i = 0; i < self->count; i++)
        if (rest.length == 0 || !message_next(&rest, &m) ||
            m.part.number != self->parts[i].number || m.part.version != self->parts[i].version) {
            rewind_assembly(self);
            return self->request->parts;
        }
    return rest;
}

static enum outcome
add_remaining(struct assembly *self, struct report *report)
{
    struct assembly_request *request = self->request;
    struct view rest = skip_read_parts(self);
    enum outcome outcome = DONE;
    bool has_space = false;
    struct catalog_row row;
    struct message m;

    while (outcome == DONE && rest.length > 0 && message_next(&rest, &m)) {
        outcome = find_listed(self->journal, self->from, &m.part, &row, report);
        if (outcome != DONE)
            return outcome;
        if (!self->hash)
            begin(self, request->change, m.part.number, row.size);
        if (!has_space && !self->upload.is_shared)
            outcome = request->await_space(request->context, request->size - self->upload.written,
                report);
        has_space = true;
        if (outcome == DONE)
            outcome = add_part(self, m.part.number, &row, report);
    }
    return outcome;
}

/* End the PUT. A file that has begun ahead then gets the name, the mode and the time of the request. */
static enum outcome
publish(struct assembly *self, struct report *report)
{
    const struct blocking place = primary_place(self->journal, self->fiber);
    enum outcome outcome = upload_end(&self->upload, DONE, report);

    content_hash_copy(self->request->hash, self->hash);
    content_hash_free(&self->hash);
    if (!self->stage[0])
        return outcome;
    if (outcome == DONE)
        outcome =
            primary_link_staged(self->journal, place, self->stage, &self->request->change, report);
    partial_remove((struct blocking){ place.kind, place.backend, NULL }, self->stage);
    return outcome;
}

enum outcome
assembly_finish(struct journal *journal, struct fiber *fiber, struct assembly_request *request,
    struct report *report)
{
    enum outcome outcome = check_parts(journal, request, report);
    struct assembly *self;

    if (outcome != DONE)
        return outcome;
    self = take(journal, fiber, request->from);
    if (!self)
        return report_cancelled(report);
    request->change.size = SIZE_UNKNOWN;
    request->change.expected = request->size;
    self->request = request;
    use_fiber(self, fiber);
    do {
        outcome = add_remaining(self, report);
        if (outcome == DONE)
            outcome = publish(self, report);
    } while (leaves_slots(self, outcome, report));
    assembly_free(self);
    return outcome;
}
