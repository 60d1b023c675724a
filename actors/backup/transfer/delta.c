#include "actors/backup/transfer/delta.h"

#include "actors/backup/transfer/blocks.h"
#include "backends/request.h"
#include "base/fault/fault.h"
#include "base/memory.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    READ_BYTES = 1 << 20,
    STRETCHES_MAX = 8,    /* under way: 128 MiB in two round trips, or 640 MiB/s at 100 ms */
    BUSY_PULLS_MIN = 256, /* with so many pulls, the link is busy without our looking ahead */
};

struct stretch {
    char bits[BLOCKS_MAX / 8]; /* all blocks; after the comparison, those that differ */
    struct blocks blocks;
    struct pull *pull; /* of the hashes, and then of the blocks; or NULL */
};

struct delta {
    struct pulls *pulls;
    struct blocking place;
    const struct item *item;
    bool is_awaited;
    const char *base;
    uint64_t base_bytes;
    struct pull *prefix_check; /* of a partial file; or NULL */
    uint64_t version;          /* as in PIECE */
    uint64_t offset;           /* of the next piece */
    uint64_t begun_offset;     /* the end of the last stretch */
    uint64_t pulled_bytes;     /* of blocks that we have asked for, and not passed on yet */

    struct stretch ring[STRETCHES_MAX];
    uint64_t ended, compared, begun; /* count the stretches; each is at most the next */
};

static struct stretch *
stretch_at(struct delta *self, uint64_t number)
{
    return &self->ring[number % STRETCHES_MAX];
}

/*
 * The server checks a partial file as in any other transfer, and we take one byte as its consent.
 * Otherwise we would notice the start of another version only at the end.
 */
struct delta *
delta_new(struct pulls *pulls, struct blocking place, const struct pull_request *whole,
    const char *base, uint64_t base_bytes)
{
    struct delta *self = memory_new(sizeof *self);
    struct pull_request check = *whole;

    *self = (struct delta){ pulls, place, whole->item, whole->is_awaited, base, base_bytes,
        .offset = whole->offset, .begun_offset = whole->offset };
    check.may_start_late = true;
    if (whole->offset > 0)
        self->prefix_check = pull_begin(pulls, place.fiber, &check);
    return self;
}

void
delta_free(struct delta **delta)
{
    struct delta *self = *delta;

    if (!self)
        return;
    if (self->prefix_check)
        pull_end(&self->prefix_check);
    for (size_t i = 0; i < STRETCHES_MAX; i++)
        if (self->ring[i].pull)
            pull_end(&self->ring[i].pull);
    free(self);
    *delta = NULL;
}

/* ---- the two sources ----------------------------------------------------------------------- */

/* Read the next part of a range of the old copy. A failed read gives no bytes. */
static void
read_base(struct delta *self, uint64_t offset, uint64_t end, struct body *body)
{
    struct reading reading = { .path = self->base,
        .offset = offset,
        .length = (size_t) MIN(end - offset, READ_BYTES),
        .shows_damage = true }; /* a damaged block simply differs */
    struct report ignored;

    fiber_pause(self->place.fiber);
    reading.into = memory_resize(NULL, reading.length + 1);
    if (blocking_read(self->place, &reading, &ignored) != DONE)
        reading.got = 0;
    body_take(body, &(struct bytes){ reading.into, reading.got, 0 });
}

static void
ask(struct delta *self, struct stretch *stretch, bool wants_hashes)
{
    stretch->pull = pull_begin(self->pulls, self->place.fiber,
        &(struct pull_request){ .item = self->item,
            .offset = stretch->blocks.offset,
            .is_awaited = self->is_awaited,
            .blocks = stretch->blocks.bits,
            .wants_hashes = wants_hashes });
}

/* Wait for a piece of 1 to `most_bytes`, from the same file as all earlier pieces. */
static enum outcome
receive(struct delta *self, struct pull *pull, uint64_t most_bytes, struct piece *piece,
    struct report *report)
{
    const enum outcome outcome = pull_next(pull, piece, report);
    const size_t length = body_view(&piece->body).length;

    if (outcome != DONE)
        return outcome;
    if (length == 0 || length > most_bytes)
        return report_set(report, REFUSED, CAUSE_INTERNAL, "the server has sent other blocks");
    if (self->version != 0 && piece->version != 0 && piece->version != self->version)
        return report_set(report, RETRY, CAUSE_BUSY, "%s was replaced during its transfer",
            path_excerpt(self->item->path).text);
    if (piece->version != 0)
        self->version = piece->version;
    return DONE;
}

/* ---- looking ahead ------------------------------------------------------------------------- */

/* Ask for the hashes of the next stretch, unless the old copy ends before it. */
static void
begin_stretch(struct delta *self)
{
    struct stretch *stretch = stretch_at(self, self->begun++);

    memset(stretch->bits, 0xff, sizeof stretch->bits);
    stretch->blocks = (struct blocks){ { stretch->bits, sizeof stretch->bits }, self->begun_offset,
        self->item->row.size };
    if (self->begun_offset < self->base_bytes)
        ask(self, stretch, true);
    self->begun_offset = blocks_limit(&stretch->blocks);
}

/* Clear the bit of each block that has the server's hash in the old copy, too. */
static void
clear_equal_blocks(struct delta *self, struct stretch *stretch, const char *theirs)
{
    const uint64_t end = blocks_limit(&stretch->blocks);

    for (uint64_t at = stretch->blocks.offset; at < end; at += READ_BYTES) {
        size_t bit = (size_t) (at - stretch->blocks.offset) / BLOCKS_BYTES;
        struct bytes ours = { NULL, 0, 0 };
        struct body old;

        read_base(self, at, end, &old);
        blocks_hash(body_view(&old), &ours);
        for (size_t i = 0; i < ours.length; i += BLOCKS_HASH_BYTES, bit++)
            if (memcmp(ours.at + i, theirs + bit * BLOCKS_HASH_BYTES, BLOCKS_HASH_BYTES) == 0)
                stretch->bits[bit / 8] &= (char) ~(1U << bit % 8);
        bytes_free(&ours);
        body_clear(&old);
    }
}

static enum outcome
compare_hashes(struct delta *self, struct stretch *stretch, struct report *report)
{
    const uint64_t wanted = blocks_answer_bytes(&stretch->blocks, true);
    struct bytes hashes = { NULL, 0, 0 };
    enum outcome outcome = DONE;
    struct piece piece;

    while (outcome == DONE && hashes.length < wanted) {
        outcome = receive(self, stretch->pull, wanted - hashes.length, &piece, report);
        bytes_add(&hashes, body_view(&piece.body));
        body_clear(&piece.body);
    }
    pull_end(&stretch->pull);
    if (outcome == DONE)
        clear_equal_blocks(self, stretch, hashes.at);
    bytes_free(&hashes);
    return outcome;
}

/* Compare the next stretch, and ask for the blocks that differ. */
static enum outcome
compare_stretch(struct delta *self, struct report *report)
{
    struct stretch *stretch = stretch_at(self, self->compared++);
    const enum outcome outcome = stretch->pull ? compare_hashes(self, stretch, report) : DONE;
    const uint64_t bytes = blocks_answer_bytes(&stretch->blocks, false);

    self->pulled_bytes += bytes;
    if (outcome == DONE && bytes > 0)
        ask(self, stretch, false);
    return outcome;
}

/*
 * Return true if it is time to compare the next stretch. A later stretch waits until the earlier
 * ones have all their credit, and while two windows of their bytes are still to be written. So
 * wholly new content arrives in order and without a pause, as it would with a single PULL.
 */
static bool
is_comparison_due(struct delta *self)
{
    const struct pull *hashes = stretch_at(self, self->compared)->pull;

    if (self->compared == self->ended)
        return true;
    if (self->compared == self->begun || (hashes && !pull_is_ready(hashes)))
        return false;
    for (uint64_t i = self->ended; i < self->compared; i++)
        if (stretch_at(self, i)->pull && !pull_has_all_credit(stretch_at(self, i)->pull))
            return false;
    return self->pulled_bytes < 2 * self->pulls->window_bytes;
}

static bool
may_begin_stretch(const struct delta *self)
{
    const uint64_t count = self->begun - self->ended;

    return self->begun_offset < self->item->row.size && count < STRETCHES_MAX &&
        (count == 0 || pulls_count(self->pulls) < BUSY_PULLS_MIN);
}

static enum outcome
look_ahead(struct delta *self, struct report *report)
{
    enum outcome outcome = DONE;
    struct piece consent;

    if (self->prefix_check) {
        outcome = pull_next(self->prefix_check, &consent, report);
        body_clear(&consent.body);
        pull_end(&self->prefix_check);
    }
    while (outcome == DONE && may_begin_stretch(self))
        begin_stretch(self);
    while (outcome == DONE && is_comparison_due(self))
        outcome = compare_stretch(self, report);
    return outcome;
}

/* ---- the pieces ---------------------------------------------------------------------------- */

enum outcome
delta_next(struct delta *self, struct piece *piece, struct report *report)
{
    struct stretch *stretch = stretch_at(self, self->ended);
    enum outcome outcome = look_ahead(self, report);
    uint64_t end;

    body_init(&piece->body);
    if (outcome != DONE)
        return outcome;
    end = blocks_run_end(&stretch->blocks, self->offset);
    if (blocks_select(&stretch->blocks, self->offset)) {
        outcome = receive(self, stretch->pull, end - self->offset, piece, report);
        self->pulled_bytes -= body_view(&piece->body).length;
        fault_point("changed_blocks");
    } else {
        read_base(self, self->offset, end, &piece->body);
        if (fiber_is_cancelled(self->place.fiber)) /* so the missing bytes are no damage */
            outcome = report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
    }
    self->offset += body_view(&piece->body).length;
    if (self->offset < blocks_limit(&stretch->blocks))
        return outcome;
    if (stretch->pull)
        pull_end(&stretch->pull);
    self->ended++;
    return outcome;
}
