#include "backends/place/verification.h"

#include "backends/place/spool.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"

#include <stdlib.h>

enum {
    PIECE_BYTES = 1 << 20,
    UNPAUSED_BYTES = 16 << 20, /* a handle keeps only a few decrypted files of up to this size */
    SLOW_PIECE_MS = 500,
};

void
verification_fini(struct verification *self)
{
    content_hash_free(&self->hash);
    spool_close(&self->spool);
    self->entry = (struct entry){ .version = 0 };
    self->hashed = 0;
}

void
verification_add(struct verification *self, const struct reading *reading)
{
    const uint64_t known = self->hashed - reading->offset;
    struct view fresh;

    if (!self->hash) {
        self->hash = content_hash_new();
        self->entry = reading->entry;
    }
    if (reading->offset > self->hashed || known >= reading->got)
        return;
    fresh = (struct view){ (char *) reading->into + known, (size_t) (reading->got - known) };
    content_hash_add(self->hash, fresh.at, fresh.length);
    spool_write(&self->spool, self->hashed, fresh.at, fresh.length);
    self->hashed += fresh.length;
}

static enum outcome
refuse(const struct verification *self, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s is damaged: the bytes do not have the recorded hash. " ADVICE "Run " CMD
        "knarr verify --repair" CMD_END,
        path_excerpt(self->owner ? self->owner : self->path).text);
}

/*
 * Decide whether a failed read shows a damaged copy. A bad sector is an I/O error. A bucket reports
 * a wrong checksum of a later piece as a conflict.
 */
static enum outcome
classify_failure(struct blocking place, struct verification *self, enum outcome outcome,
    struct report *report)
{
    struct lookup now = { .path = self->path };
    struct report ignored;

    if (report->cause != CAUSE_DAMAGED && report->cause != CAUSE_IO &&
        report->cause != CAUSE_CONFLICT)
        return outcome;
    if (blocking_lookup(place, &now, &ignored) != DONE ||
        (self->hash && now.entry.version != self->entry.version)) {
        report->cause = report->cause == CAUSE_IO ? CAUSE_IO : CAUSE_BUSY;
        return RETRY;
    }
    self->entry = now.entry;
    report->cause = CAUSE_DAMAGED;
    return REFUSED;
}

static enum outcome
read_piece(struct blocking place, struct verification *self, size_t length, uint64_t ahead_key,
    struct report *report)
{
    struct reading reading = { .path = self->path,
        .owner = self->owner,
        .offset = self->hashed,
        .into = memory_resize(NULL, length),
        .length = length,
        .if_version = self->entry.version,
        .plain_size = self->plain_size,
        .shows_damage = self->shows_damage,
        .is_check = self->is_check,
        .is_paced = true,
        .ahead_key = ahead_key };
    const enum outcome outcome = blocking_read(place, &reading, report);

    if (outcome == DONE)
        verification_add(self, &reading);
    free(reading.into);
    if (outcome != DONE)
        return classify_failure(place, self, outcome, report);
    return reading.got == 0 && self->hashed < self->entry.size ? refuse(self, report) : DONE;
}

enum outcome
verification_read_gap(struct blocking place, struct verification *self, size_t length,
    struct report *report)
{
    return read_piece(place, self, length, 0, report);
}

/*
 * Hash the remaining pieces. On a very slow disk, even a small file needs pauses, or its actor would
 * seem to hang. A slow first piece does not show that, because it may have decrypted the whole file.
 */
static enum outcome
read_rest(struct blocking place, struct verification *self, uint64_t ahead_key,
    struct report *report)
{
    enum outcome outcome = DONE;
    bool is_slow = false;

    for (size_t i = 0; outcome == DONE && self->hashed < self->entry.size; i++) {
        uint64_t began_ms;

        if (is_slow || self->entry.size > UNPAUSED_BYTES)
            fiber_pause(place.fiber);
        began_ms = clock_ms();
        outcome = read_piece(place, self, PIECE_BYTES, ahead_key, report);
        is_slow = i > 0 && clock_ms() - began_ms >= SLOW_PIECE_MS;
    }
    return outcome;
}

enum outcome
verify_copy(struct blocking place, struct verification *self, const struct fingerprint *wanted,
    struct report *report)
{
    const bool is_known = fingerprint_is_known(wanted);
    const uint64_t ahead_key = ahead_key_new();
    const size_t first = wanted->size < PIECE_BYTES ? (size_t) wanted->size + 1 : PIECE_BYTES;
    enum outcome outcome;

    if (is_known)
        self->plain_size = wanted->size;
    outcome = self->hash ? DONE : read_piece(place, self, first, ahead_key, report);
    if (outcome == DONE && is_known && self->entry.size != wanted->size)
        return refuse(self, report);
    if (outcome == DONE)
        outcome = read_rest(place, self, ahead_key, report);
    if (outcome == DONE && is_known && !content_hash_is(self->hash, wanted->hash))
        return refuse(self, report);
    return outcome;
}
