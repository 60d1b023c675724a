/*
 * staging - writes a new version of a file to a stage, a temporary file outside the tree.
 *
 *     head of base ──▶ new bytes, as they come ──▶ tail of base ──▶ durable ──▶ STAGED
 *
 * The log cannot hold large content. So the content is durable in a stage before the change gets
 * its record. A link publishes the stage, and the next checkpoint removes the stage's own name.
 *
 * The stage of an append may have only the new bytes, the tail. The base is then only hashed.
 */

#include "actors/journal/primary/primary_internal.h"

#include "base/memory.h"

#include <stdlib.h>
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
    struct blocking place;
    struct upload upload;
    struct piece *pieces;
    bool is_woken, has_all_pieces, is_dropped;
    bool has_failed; /* upload_end() tells the reason */
    uint64_t size;   /* so far */
    struct content_hash *hash;
    uint8_t head_hash[CONTENT_HASH_BYTES];
};

static bool
goes_on(const struct staging *self)
{
    return !self->is_dropped && !self->has_failed && !fiber_is_cancelled(self->place.fiber);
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

/* ---- the content ---------------------------------------------------------------------------- */

static void
add(struct staging *self, struct body *take, bool is_written)
{
    const struct view bytes = body_view(take);

    content_hash_add(self->hash, bytes.at, bytes.length);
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
        prefixes_get(&self->journal->primary->prefixes, self->base, &base.entry, self->hash))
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
static void
copy_pieces(struct staging *self)
{
    while (goes_on(self) && (self->pieces || !self->has_all_pieces)) {
        const uint64_t before = self->size;

        self->is_woken = self->pieces != NULL;
        if (!fiber_wait(self->place.fiber, &self->is_woken) || !self->pieces)
            continue;
        add(self, &self->pieces->body, true);
        drop_piece(self);
        if (!self->has_all_pieces && self->size > before)
            send_credit(self, self->size - before);
        if (self->pieces)
            fiber_pause(self->place.fiber);
    }
}

static enum outcome
write_stage(struct staging *self, struct report *report)
{
    enum outcome outcome;

    upload_start(&self->upload, self->place);
    if (self->asked.is_tail)
        skip_known_head(self);
    outcome = copy_base(self, self->asked.head, report);
    content_hash_result(self->hash, self->head_hash);
    if (outcome == DONE && self->asked.head > 0)
        send_credit(self, 0);
    if (outcome == DONE)
        copy_pieces(self);
    if (outcome == DONE && self->asked.tail)
        outcome = copy_base(self, UINT64_MAX, report);
    return upload_end(&self->upload, goes_on(self) || self->has_failed ? outcome : RETRY, report);
}

/* ---- the job -------------------------------------------------------------------------------- */

static void
send_staged(struct staging *self, enum outcome outcome, const struct report *report)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    if (outcome == DONE && self->asked.is_tail)
        prefixes_put(&self->journal->primary->prefixes, self->base, self->size,
            self->asked.mtime_ns, self->hash);
    if (self->upload.change.kind == PUT)
        content_hash_result(self->hash, hash);
    host_post(self->journal->host, "router",
        &(struct message){ .tag = STAGED,
            .staged = { .request = self->asked.request,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .size = self->size,
                .hash = content_hash_view(hash),
                .head_hash = content_hash_view(self->head_hash) } },
        NULL);
}

static void
staging_free(struct staging *self)
{
    HASH_DEL(self->journal->primary->stagings, self);
    while (self->pieces)
        drop_piece(self);
    content_hash_free(&self->hash);
    free(self->path);
    free(self->base);
    free(self->owner);
    free(self);
}

static enum outcome
stage_job(struct fiber *fiber, void *journal, void *arg, struct report *report)
{
    struct staging *self = arg;
    enum outcome outcome;

    self->place = primary_place(self->journal, fiber);
    outcome = self->upload.change.kind == LINK
        ? blocking_change(self->place, &self->upload.change, NULL, report)
        : write_stage(self, report);
    if (outcome != DONE)
        journal_touch(journal); /* a checkpoint shows whether the primary can still flush */
    if (outcome != DONE && !self->is_dropped && !fiber_is_cancelled(fiber))
        primary_note_failure(journal, self->path, report);
    if (outcome == DONE && self->is_dropped)
        primary_remove(journal, self->path);
    if (!self->is_dropped && !fiber_is_cancelled(fiber))
        send_staged(self, outcome, report);
    staging_free(self);
    return outcome;
}

/* ---- messages ------------------------------------------------------------------------------- */

void
on_stage(void *arg, struct envelope *envelope)
{
    const struct message_stage *m = &envelope_message(envelope)->stage;
    const bool links = m->links;
    struct staging *self = memory_new(sizeof *self);
    struct journal *journal = arg;

    *self = (struct staging){ .journal = journal,
        .asked = *m,
        .path = view_dup(m->path),
        .base = view_dup(m->base),
        .owner = view_dup(m->owner),
        .has_all_pieces = m->size == 0,
        .hash = content_hash_new() };
    self->upload.change = (struct change){ .kind = links ? LINK : PUT,
        .path = links ? self->base : self->path,
        .to = links ? self->path : NULL,
        .seq = primary_number(journal),
        .size = SIZE_UNKNOWN,
        .is_durable = true,
        .owner = self->owner,
        .expected = m->whole,
        .mode = (uint32_t) m->mode,
        .mtime_ns = links ? 0 : m->mtime_ns };
    HASH_ADD(hh, journal->primary->stagings, asked.request, sizeof m->request, self);
    fiber_start(&journal->primary->stage_jobs, stage_job, NULL, self);
}

/* Find and wake the job of a request. NULL: the job has ended, and has sent its result. */
static struct staging *
wake(struct journal *journal, uint64_t request)
{
    struct staging *self;

    HASH_FIND(hh, journal->primary->stagings, &request, sizeof request, self);
    if (self) {
        self->is_woken = true;
        fiber_wake_later(self->place.fiber);
    }
    return self;
}

void
on_stage_data(void *journal, struct envelope *envelope)
{
    const struct message_data *m = &envelope_message(envelope)->data;
    struct staging *self = wake(journal, m->id);
    struct piece *piece;

    if (!self)
        return;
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
    struct staging *self = wake(journal, m->request);
    char *path = view_dup(m->path);

    if (self)
        self->is_dropped = true;
    else
        primary_remove(journal, path);
    free(path);
}
