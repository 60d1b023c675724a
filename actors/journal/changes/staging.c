/*
 * staging - writes a new version of a file to a stage, a temporary file outside the tree.
 *
 *     space ──▶ head of base ──▶ new bytes ──▶ tail of base ──▶ durable ──▶ standbys ──▶ STAGED
 *
 * The log cannot hold large content. So the content is durable in a stage before the change gets
 * its record. A link publishes the stage, and the next checkpoint removes the stage's own name.
 *
 * The stage of an append may have only the new bytes, the tail. The base is then only hashed. A stage
 * may also be made of other files (assemblies.h). Of a file that its watcher serves, the stage may be
 * only a placeholder (base/placeholder.h): the bytes are then only hashed.
 *
 * With redirects, the disk is only a buffer for the targets. Stages then get their space in the
 * order of their arrival, and wait while content leaves the disk (space.c).
 */

#include "actors/journal/changes/changes_internal.h"

#include "actors/backup/transfer/partials.h"
#include "actors/journal/changes/assemblies.h"
#include "actors/journal/changes/stage_copies.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/prefixes.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "transport/folder.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>

enum { SLICE_BYTES = 1 << 20 }; /* of the base; other work may follow each slice */

struct piece {
    struct piece *prev, *next;
    struct body body;
};

struct staging {
    UT_hash_handle hh; /* by request */
    struct journal *journal;
    struct message_stage asked; /* without its views */
    char *path, *base, *owner;
    char *from; /* of an assembly, else NULL */
    struct body parts;
    int clone_fd; /* or -1 */
    struct blocking place;
    struct upload upload;
    struct piece *pieces;
    bool is_woken, has_all_pieces, is_dropped;
    bool is_placeholder;
    bool has_failed; /* upload_end() tells the reason */
    uint64_t size;   /* so far */
    struct content_hash *hash;
    bool skips_hash;                /* see path_needs_no_hash() */
    struct content_hash *tail_hash; /* only in a cluster, for a tail; else NULL */
    uint8_t head_hash[CONTENT_HASH_BYTES];
    uint64_t old_size; /* of the file that a stage without a base will replace; or 0 */

    uint64_t wanted_bytes; /* of space; 0: the job does not wait for space */
    struct space_wait space_wait;
    struct report refusal;       /* of that space; or an empty text */
    struct stage_copies *copies; /* after the end of the job; else NULL */
};

static bool
goes_on(const struct staging *self)
{
    return !self->is_dropped && !self->has_failed && !fiber_is_cancelled(self->place.fiber);
}

static void
wake(struct staging *self)
{
    self->is_woken = true;
    fiber_wake_later(self->place.fiber);
}

static void
send_credit(const struct staging *self, uint64_t bytes)
{
    if (goes_on(self))
        host_post(self->journal->host, "router",
            &(struct message){ .tag = STAGE_CREDIT,
                .stage_credit = { self->asked.request, bytes } },
            NULL);
}

/* ---- space ---------------------------------------------------------------------------------- */

/* Return the bytes that the stage will still take; 0 if the size is unknown. */
static uint64_t
bytes_to_come(const struct staging *self)
{
    const uint64_t written = MAX(self->size, self->asked.is_tail ? self->asked.head : 0);
    const uint64_t spared =
        MAX(written, self->journal->conf->primary.is_encrypted ? 0 : self->asked.holes);

    return self->asked.whole > spared && !self->is_placeholder ? self->asked.whole - spared : 0;
}

/*
 * If the space is needed, drop the assemblies that run ahead, and the files that a leader has staged
 * in its time as a standby.
 */
static void
make_space(struct journal *journal, uint64_t bytes)
{
    if (!(journal->leader || journal->changes->ahead) || !space_is_short(journal, bytes))
        return;
    assemblies_drop(journal);
    if (journal->leader)
        partials_sweep(&(struct partials){ .in_use = NULL }, primary_place(journal, NULL),
            (struct sweep_facts){ .is_place_full = true });
}

/* Let the retained versions give way to these bytes, and to those that other stages will write. */
static void
displace_retained(const struct staging *self, uint64_t bytes)
{
    if (retained_is_empty(self->journal))
        return;
    retained_make_room(self->journal, bytes); /* even if the others can never fit */
    for (const struct staging *other = self->journal->changes->stagings; other;
         other = other->hh.next)
        bytes += other != self ? bytes_to_come(other) : 0;
    retained_make_room(self->journal, bytes);
}

static enum outcome
await_space(struct staging *self, uint64_t bytes, struct report *report)
{
    displace_retained(self, bytes);
    make_space(self->journal, bytes);
    self->wanted_bytes = self->journal->conf->redirects ? bytes : 0;
    self->space_wait = space_wait_begin(self->journal);
    while (self->wanted_bytes > 0 && goes_on(self)) {
        host_wake_at(self->journal->host, 0);
        self->is_woken = false;
        fiber_wait(self->place.fiber, &self->is_woken);
    }
    self->wanted_bytes = 0;
    if (!self->refusal.text[0])
        return DONE;
    *report = self->refusal;
    return RETRY;
}

/* All unfinished stages together. */
struct demand {
    uint64_t written_bytes, promised_bytes;
    bool has_writers;
    uint64_t unsized_bytes; /* written by stages whose size is unknown, or promised to them */
    const struct staging *oldest_unsized;
};

/* A stage of unknown size gets its space piece by piece. Other stages go on while a piece is hashed. */
static uint64_t
promised_bytes(const struct staging *self)
{
    if (self->wanted_bytes > 0)
        return 0;
    if (self->asked.whole == 0 && self->pieces)
        return body_view(&self->pieces->body).length;
    return bytes_to_come(self);
}

static struct demand
find_demand(const struct journal *journal)
{
    struct demand demand = { .has_writers = false };

    for (const struct staging *self = journal->changes->stagings; self; self = self->hh.next) {
        demand.written_bytes += self->is_placeholder ? 0 : self->size;
        demand.promised_bytes += promised_bytes(self);
        demand.has_writers |= self->wanted_bytes == 0;
        if (self->asked.whole > 0 || self->asked.links || self->copies)
            continue;
        demand.unsized_bytes += self->size + promised_bytes(self);
        demand.oldest_unsized = demand.oldest_unsized ? demand.oldest_unsized : self;
    }
    return demand;
}

/*
 * Stages of unknown sizes could fill the disk before any of them ends. So the younger stages stop
 * when they have taken half of the space, and leave the rest to the oldest stage.
 */
static struct space_request
request_of(const struct staging *self, const struct demand *demand)
{
    const bool yields = self->asked.whole == 0 && self != demand->oldest_unsized;

    return (struct space_request){
        .bytes = self->wanted_bytes + demand->promised_bytes + (yields ? demand->unsized_bytes : 0),
        .other_bytes = demand->written_bytes - self->size + demand->promised_bytes +
            (yields ? demand->unsized_bytes : 0),
        .has_writers = demand->has_writers,
    };
}

/* Refuse one stage. The freed space may help the other stages. */
static void
refuse_space(struct staging *self, const struct report *report)
{
    self->refusal = *report;
    self->wanted_bytes = 0;
    wake(self);
    for (struct staging *other = self->journal->changes->stagings; other && self->size > 0;
         other = other->hh.next)
        other->space_wait = space_wait_begin(self->journal);
}

/* Give space to the waiting jobs, the oldest job first. True: a job goes on waiting. */
static bool
grant_space(struct journal *journal)
{
    struct demand demand = find_demand(journal);
    struct staging *hopeless = NULL;
    bool has_waiting = false, is_blocked = false;
    struct report report;

    for (struct staging *self = journal->changes->stagings; self; self = self->hh.next) {
        if (self->wanted_bytes == 0 || (is_blocked && self->size == 0))
            continue;
        switch (space_check(journal, request_of(self, &demand), &self->space_wait, &report)) {
        case SPACE_COMES: is_blocked = has_waiting = true; break;
        case SPACE_MAY_COME: has_waiting = true; break;
        case SPACE_IS_GONE: hopeless = self; break;
        case SPACE_IS_FREE:
            demand.promised_bytes += self->wanted_bytes;
            demand.unsized_bytes += self->asked.whole == 0 ? self->wanted_bytes : 0;
            demand.has_writers = true;
            self->wanted_bytes = 0;
            wake(self);
        }
    }
    if (hopeless)
        refuse_space(hopeless, &report);
    return has_waiting || hopeless;
}

/* ---- the content ---------------------------------------------------------------------------- */

/* On the way, take the hash that tells whether the file has only grown. */
static void
add_to_hash(struct staging *self, struct view bytes)
{
    if (self->size < self->old_size && self->old_size - self->size <= bytes.length) {
        const size_t length = (size_t) (self->old_size - self->size);

        primary_hash(self->journal, self->place.fiber, self->hash,
            (struct view){ bytes.at, length });
        content_hash_result(self->hash, self->head_hash);
        bytes = view_after(bytes, length);
    }
    primary_hash(self->journal, self->place.fiber, self->hash, bytes);
}

static void
add(struct staging *self, struct body *take, bool is_written)
{
    const struct view bytes = body_view(take);

    if (self->size == 0 && encrypted_may_begin_with(bytes))
        self->skips_hash = false; /* only its hash can show that such a file is plain */
    if (!self->skips_hash)
        add_to_hash(self, bytes);
    if (self->tail_hash && is_written)
        primary_hash(self->journal, self->place.fiber, self->tail_hash, bytes);
    self->size += bytes.length;
    self->has_failed |= is_written && !upload_write(&self->upload, bytes);
    body_clear(take);
}

/* Copy the base up to `end`, with zeros after the base. UINT64_MAX: up to the end of the base. */
static enum outcome
copy_base(struct staging *self, uint64_t end, struct report *report)
{
    enum outcome outcome = DONE;
    const uint64_t ahead_key = ahead_key_new();

    while (outcome == DONE && self->size < end && goes_on(self)) {
        const size_t length =
            end - self->size < SLICE_BYTES ? (size_t) (end - self->size) : SLICE_BYTES;
        struct reading slice = { .path = self->base,
            .offset = self->size,
            .into = memory_new(length),
            .length = length,
            .may_yield = true,
            .ahead_key = ahead_key };
        struct body body;

        if (self->base[0])
            outcome = blocking_read(self->place, &slice, report);
        if (end == UINT64_MAX && slice.got < length)
            end = self->size + slice.got;
        body_wrap(&body, slice.into, end - self->size < length ? slice.got : length);
        add(self, &body, outcome == DONE && !self->asked.is_tail);
        if (self->size < end)
            fiber_pause(self->place.fiber);
    }
    return outcome;
}

/* Skip the base if an earlier append has left its hash. */
static void
skip_known_head(struct staging *self)
{
    struct lookup base = { .path = self->base };
    struct report ignored;

    if (blocking_lookup(self->place, &base, &ignored) == DONE &&
        base.entry.size == self->asked.head &&
        prefixes_get(primary_prefixes(self->journal), self->base, &base.entry, self->hash))
        self->size = self->asked.head;
}

static void
drop_piece(struct staging *self)
{
    struct piece *piece = self->pieces;

    DL_DELETE(self->pieces, piece);
    body_clear(&piece->body);
    free(piece);
}

/*
 * Write the new bytes as they arrive. The client may send as many further bytes as the primary has
 * taken.
 */
static enum outcome
copy_pieces(struct staging *self, struct report *report)
{
    while (goes_on(self) && (self->pieces || !self->has_all_pieces)) {
        const uint64_t before = self->size;

        self->is_woken = self->pieces != NULL;
        if (!fiber_wait(self->place.fiber, &self->is_woken) || !self->pieces)
            continue;
        if (self->asked.whole == 0 &&
            await_space(self, body_view(&self->pieces->body).length, report) != DONE)
            return RETRY;
        add(self, &self->pieces->body, !self->is_placeholder);
        drop_piece(self);
        if (!self->has_all_pieces && self->size > before)
            send_credit(self, self->size - before);
        if (self->pieces)
            fiber_pause(self->place.fiber);
    }
    return DONE;
}

static void
close_clone(struct staging *self)
{
    if (self->clone_fd >= 0)
        close(self->clone_fd);
    self->clone_fd = -1;
}

/*
 * Hash a finished part after all if it has got no checksums, because it is too large for them or the
 * file system cannot store them. An encrypted part has its tag instead.
 */
static enum outcome
hash_if_unchecked(struct staging *self, struct report *report)
{
    struct reading slice = { .path = self->path, .length = 1, .may_yield = true };
    enum outcome outcome;

    if (!self->skips_hash || self->journal->conf->primary.is_encrypted)
        return DONE;
    slice.into = memory_resize(NULL, SLICE_BYTES);
    outcome = blocking_read(self->place, &slice, report);
    self->skips_hash = !slice.is_unchecked;
    slice.length = SLICE_BYTES;
    for (; outcome == DONE && !self->skips_hash && slice.got > 0; slice.offset += slice.got) {
        outcome = blocking_read(self->place, &slice, report);
        if (outcome == DONE &&
            !primary_hash(self->journal, self->place.fiber, self->hash,
                (struct view){ slice.into, slice.got }))
            outcome = report_cancelled(report);
    }
    free(slice.into);
    if (outcome != DONE)
        partial_remove(primary_place(self->journal, NULL), self->path);
    return outcome;
}

static enum outcome
write_stage(struct staging *self, struct report *report)
{
    enum outcome outcome =
        space_check_size(self->journal, self->place, &self->asked, self->base, report);

    if (outcome != DONE && report->cause == CAUSE_TOO_LARGE)
        self->refusal = *report; /* no failure of the primary */
    if (outcome == DONE)
        outcome = await_space(self, bytes_to_come(self), report);
    if (outcome != DONE)
        return outcome;
    if (self->asked.size == self->asked.whole)
        self->upload.change.slot = slot_of_part(self->journal, self->owner, self->asked.whole);
    upload_start(&self->upload, self->place);
    close_clone(self);
    if (self->asked.is_tail)
        skip_known_head(self);
    outcome = copy_base(self, self->asked.head, report);
    content_hash_result(self->hash, self->head_hash);
    if (outcome == DONE && self->asked.head > 0)
        send_credit(self, 0);
    if (outcome == DONE)
        outcome = copy_pieces(self, report);
    if (outcome == DONE && self->asked.tail)
        outcome = copy_base(self, UINT64_MAX, report);
    outcome =
        upload_end(&self->upload, goes_on(self) || self->has_failed ? outcome : RETRY, report);
    return outcome == DONE ? hash_if_unchecked(self, report) : outcome;
}

/* ---- a placeholder -------------------------------------------------------------------------- */

/*
 * Decide whether a placeholder is enough for a version of a file. RETRY: the primary has a real copy
 * of this very version, and no durable backup has one yet.
 */
static enum outcome
allow_placeholder(struct journal *journal, const char *path, uint64_t size, uint64_t mtime_ns)
{
    const struct conf *conf = journal->conf;
    struct catalog_row row;

    if (!conf_takes_placeholders(conf, conf_folder_of(conf, path)) ||
        !rules_allow_placeholder(conf, path, size))
        return REFUSED;
    if (!catalog_row_get(journal->catalog, path, &row) || row.is_placeholder || row.size != size ||
        row.mtime_ns != mtime_ns)
        return DONE;
    return feed_holders(journal, &row) != 0 ? DONE : RETRY;
}

/* The PUT begins before the bytes, so that the stages that end earlier can wait to share its sync. */
static enum outcome
write_placeholder(struct staging *self, struct report *report)
{
    struct placeholder placeholder = {};
    struct upload upload = { .change = self->upload.change };
    uint8_t hash[CONTENT_HASH_BYTES];

    close_clone(self);
    upload.change.placeholder = &placeholder;
    upload.change.size = upload.change.expected = 0;
    upload.change.clone_fd = NULL;
    upload_start(&upload, self->place);
    if (copy_pieces(self, report) != DONE || !goes_on(self))
        return upload_end(&upload, report_cancelled(report), report);
    content_hash_result(self->hash, hash);
    placeholder = placeholder_of(self->size, content_hash_view(hash));
    return upload_end(&upload, DONE, report);
}

/* The watcher has counted on a placeholder, so only we can keep its reserve. */
static enum outcome
write_served(struct staging *self, struct report *report)
{
    displace_retained(self, bytes_to_come(self));
    const struct space space = primary_space(self->journal);
    const uint64_t reserve_bytes = space.total_bytes / 100 * FOLDER_FREE_PERCENT;

    if (self->is_placeholder)
        return write_placeholder(self, report);
    if (bytes_to_come(self) <= space.free_bytes - MIN(space.free_bytes, reserve_bytes) ||
        rules_redirect_targets(self->journal->conf, self->owner, self->asked.whole) != 0)
        return write_stage(self, report);
    report_set(&self->refusal, RETRY, CAUSE_NO_SPACE,
        "no backup gets this file, so the primary must hold it, "
        "and its disk has no space for that");
    *report = self->refusal;
    return RETRY;
}

/* ---- an assembly ---------------------------------------------------------------------------- */

static enum outcome
await_assembly_space(void *staging, uint64_t bytes, struct report *report)
{
    struct staging *self = staging;

    self->asked.whole = bytes;
    return await_space(self, bytes, report);
}

static bool
assembly_goes_on(void *staging)
{
    return goes_on(staging);
}

static enum outcome
assemble_stage(struct staging *self, struct report *report)
{
    struct assembly_request request = { self->from, body_view(&self->parts), self->upload.change,
        self, await_assembly_space, assembly_goes_on, .hash = self->hash };
    const enum outcome outcome =
        assembly_finish(self->journal, self->place.fiber, &request, report);

    self->size = outcome == DONE ? request.size : 0;
    if (outcome != DONE &&
        (report->cause == CAUSE_INVALID_OPERATION || report->cause == CAUSE_BUSY))
        self->refusal = *report; /* no failure of the primary */
    return outcome;
}

/* ---- the job -------------------------------------------------------------------------------- */

static void
send_staged(struct staging *self, enum outcome outcome, const struct report *report)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    if (outcome == DONE && self->asked.is_tail)
        prefixes_put(primary_prefixes(self->journal), self->base, self->size, self->asked.mtime_ns,
            self->hash);
    if (self->upload.change.kind == PUT && !self->skips_hash)
        content_hash_result(self->hash, hash);
    host_post(self->journal->host, "router",
        &(struct message){ .tag = STAGED,
            .staged = { .request = self->asked.request,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .size = self->size,
                .hash = content_hash_view(hash),
                .head_hash = content_hash_view(self->head_hash),
                .is_placeholder = self->is_placeholder } },
        NULL);
}

static void
staging_free(struct staging *self)
{
    HASH_DEL(self->journal->changes->stagings, self);
    stage_copies_free(&self->copies);
    content_hash_free(&self->tail_hash);
    while (self->pieces)
        drop_piece(self);
    content_hash_free(&self->hash);
    free(self->path);
    free(self->base);
    free(self->owner);
    free(self->from);
    body_clear(&self->parts);
    close_clone(self);
    free(self);
}

/*
 * Begin to copy the stage to the standbys. NULL: the standbys have the content. A move brings new
 * content only after a recall.
 */
static struct stage_copies *
begin_copies(const struct staging *self)
{
    struct catalog *catalog = self->journal->catalog;
    struct stage stage = { self->asked.request, self->path, self->owner, .from = self->from,
        .parts = body_view(&self->parts), .size = self->size };
    struct catalog_row row;

    if (self->asked.links) {
        if (!redirects_are_used(self->journal) || !catalog_row_get(catalog, self->base, &row) ||
            content_hash_view(row.hash).length == 0)
            return NULL;
        stage.former_path = self->base;
        stage.size = row.size;
        memcpy(stage.hash, row.hash, sizeof row.hash);
    } else {
        content_hash_result(self->hash, stage.hash);
    }
    if (self->tail_hash) {
        stage.head = self->asked.head;
        content_hash_result(self->tail_hash, stage.tail_hash);
    }
    return stage_copies_new(&stage);
}

static enum outcome
stage_job(struct fiber *fiber, void *journal, void *arg, struct report *report)
{
    struct staging *self = arg;
    enum outcome outcome;

    self->place = primary_place(self->journal, fiber);
    if (self->upload.change.kind == LINK)
        outcome = blocking_change(self->place, &self->upload.change, NULL, report);
    else if (self->asked.is_served)
        outcome = write_served(self, report);
    else
        outcome = self->from ? assemble_stage(self, report) : write_stage(self, report);
    if (outcome != DONE)
        journal_touch(journal); /* a checkpoint shows whether the primary can still flush */
    if (self->is_dropped || fiber_is_cancelled(fiber)) {
        if (outcome == DONE && self->is_dropped)
            primary_remove(journal, self->path);
        staging_free(self);
        return outcome;
    }
    if (outcome != DONE && !self->refusal.text[0])
        primary_note_failure(journal, self->path, report);
    self->copies = outcome == DONE && self->journal->leader ? begin_copies(self) : NULL;
    if (self->copies) {
        host_wake_at(self->journal->host, 0);
        return DONE;
    }
    send_staged(self, outcome, report);
    staging_free(self);
    return outcome;
}

/* Answer the router if the standbys have the stage, or cannot get the stage. */
static void
review_copies(struct staging *self)
{
    struct report report;
    const enum outcome outcome = stage_copies_work(self->journal, self->copies, &report);

    if (outcome == RETRY)
        return;
    if (outcome == REFUSED) {
        stage_copies_drop(self->journal, self->asked.request);
        primary_remove(self->journal, self->path);
    }
    send_staged(self, outcome == DONE ? DONE : RETRY, &report);
    staging_free(self);
}

uint64_t
stagings_work(struct journal *journal)
{
    const bool lacks_space = grant_space(journal);
    const bool has_more = fibers_resume(&journal->changes->stage_jobs);
    struct staging *self, *next;

    HASH_ITER(hh, journal->changes->stagings, self, next)
    {
        if (self->copies)
            review_copies(self);
    }
    return has_more ? 0 : lacks_space ? clock_ms() + SPACE_CHECK_MS : UINT64_MAX;
}

void
stagings_cancel(struct journal *journal)
{
    fibers_cancel(&journal->changes->stage_jobs);
    while (journal->changes->stagings)
        staging_free(journal->changes->stagings);
}

/* ---- messages ------------------------------------------------------------------------------- */

void
on_stage(void *arg, struct envelope *envelope)
{
    const struct message_stage *m = &envelope_message(envelope)->stage;
    const bool links = m->links;
    struct staging *self = memory_new(sizeof *self);
    struct journal *journal = arg;
    struct catalog_row old;

    *self = (struct staging){ .journal = journal,
        .asked = *m,
        .path = view_dup(m->path),
        .base = view_dup(m->base),
        .owner = view_dup(m->owner),
        .from = m->from.length > 0 ? view_dup(m->from) : NULL,
        .clone_fd = (int) m->clone - 1,
        .has_all_pieces = m->size == 0,
        .hash = content_hash_new(),
        .tail_hash = m->is_tail && journal->leader ? content_hash_new() : NULL };
    self->upload.change = (struct change){ .kind = links ? LINK : PUT,
        .path = links ? self->base : self->path,
        .to = links ? self->path : NULL,
        .seq = primary_number(journal),
        .size = SIZE_UNKNOWN,
        .is_durable = true,
        .owner = self->owner,
        .expected = m->whole,
        .clone_fd = m->clone > 0 ? &self->clone_fd : NULL,
        .mode = (uint32_t) m->mode,
        .mtime_ns = links ? 0 : m->mtime_ns };
    if (!self->base[0] && catalog_row_get(journal->catalog, self->owner, &old))
        self->old_size = old.size;
    self->skips_hash = !self->base[0] && !self->from && path_needs_no_hash(journal, self->owner);
    self->is_placeholder =
        m->is_served && allow_placeholder(journal, self->owner, m->whole, m->mtime_ns) == DONE;
    body_move(&self->parts, envelope_body(envelope));
    HASH_ADD(hh, journal->changes->stagings, asked.request, sizeof m->request, self);
    fiber_start(&journal->changes->stage_jobs, stage_job, NULL, self);
}

void
on_ask_placeholder(void *arg, struct envelope *envelope)
{
    const struct message_ask_placeholder *m = &envelope_message(envelope)->ask_placeholder;
    struct message_admin_response answer = { .request = m->id };
    struct journal *journal = arg;
    char *path = view_dup(m->uri);
    struct catalog_row row;

    catalog_row_get(journal->catalog, path, &row);
    answer.outcome = allow_placeholder(journal, path, row.size, row.mtime_ns);
    if (answer.outcome != DONE) {
        answer.cause = answer.outcome == RETRY ? CAUSE_BUSY : CAUSE_INVALID_OPERATION;
        answer.reason = view_of("the primary keeps its copy of this file");
    }
    host_post(journal->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE, .admin_response = answer }, NULL);
    free(path);
}

/* Find the staging of a request. NULL: the router has got the result. */
static struct staging *
find(const struct journal *journal, uint64_t request)
{
    struct staging *self;

    HASH_FIND(hh, journal->changes->stagings, &request, sizeof request, self);
    return self;
}

void
stagings_take_result(struct journal *journal, unsigned backup, const struct message_result *m)
{
    const struct staging *self = find(journal, m->position);

    if (self && self->copies)
        stage_copies_take_result(journal, self->copies, backup, m);
}

void
on_stage_data(void *journal, struct envelope *envelope)
{
    const struct message_data *m = &envelope_message(envelope)->data;
    struct staging *self = find(journal, m->id);
    struct piece *piece;

    if (!self || self->copies)
        return;
    wake(self);
    piece = memory_new(sizeof *piece);
    body_move(&piece->body, envelope_body(envelope));
    DL_APPEND(self->pieces, piece);
    self->has_all_pieces = m->last;
}

/* Cancel or remove a stage. If the removal fails, the next start removes the stage. */
void
on_unstage(void *journal, struct envelope *envelope)
{
    const struct message_unstage *m = &envelope_message(envelope)->unstage;
    struct staging *self = find(journal, m->request);
    char *path;

    if (self && !self->copies) {
        self->is_dropped = true;
        wake(self);
        return;
    }
    if (self)
        staging_free(self);
    stage_copies_drop(journal, m->request);
    path = view_dup(m->path);
    primary_remove(journal, path);
    free(path);
}
