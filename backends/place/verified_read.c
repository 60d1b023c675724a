#include "backends/place/verified_read.h"

#include "backends/place/spool.h"
#include "backends/place/verification.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    SMALL_BYTES = 64 << 10,     /* every read of such a file has a verification of its own */
    GAP_MAX = 4 << 20,          /* the reads that a client has in flight */
    DOWNLOAD_BYTES = 256 << 10, /* a shorter first read may only want a file's header */
    COPIES_MAX = 256,
    SPOOLS_MAX = 16,
    IDLE_MS = 300000,
};

/* Reads of a bucket end in any order. The hash gets the pieces in the order of the requests. */
struct turn {
    struct turn *prev, *next;
    struct fiber *fiber;
    bool has_come;
};

struct verified_copy {
    struct verified_copy *prev, *next;
    struct turn *turns;
    struct verification verification;
    uint64_t used_ms;
    uint8_t hash[CONTENT_HASH_BYTES];         /* wanted */
    enum { UNVERIFIED, RIGHT, WRONG } result; /* of the last verification */
    char path[];
};

static void
forget(struct verified_copies *self, struct verified_copy *copy)
{
    DL_DELETE(self->copies, copy);
    self->count--;
    verification_fini(&copy->verification);
    free(copy);
}

void
verified_copies_fini(struct verified_copies *self)
{
    while (self->copies)
        forget(self, self->copies);
}

/* A copy that is wrong for one content may be right for another, as after two names were swapped. */
static struct verified_copy *
find_copy(struct verified_copies *self, const char *path, const uint8_t hash[CONTENT_HASH_BYTES])
{
    struct verified_copy *copy;

    while (self->count > COPIES_MAX && !self->copies->turns)
        forget(self, self->copies);
    for (copy = self->copies; copy &&
         (strcmp(copy->path, path) != 0 || memcmp(copy->hash, hash, sizeof copy->hash) != 0);)
        copy = copy->next;
    if (copy) {
        DL_DELETE(self->copies, copy);
    } else {
        copy = memory_new(sizeof *copy + strlen(path) + 1);
        copy->verification.path = strcpy(copy->path, path);
        memcpy(copy->hash, hash, sizeof copy->hash);
        self->count++;
    }
    DL_APPEND(self->copies, copy);
    return copy;
}

/* ---- spools --------------------------------------------------------------------------------- */

uint64_t
verified_copies_close_idle(struct verified_copies *self)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct verified_copy *copy = self->copies; copy; copy = copy->next) {
        if (!copy->verification.spool || copy->turns)
            continue;
        if (clock_ms() >= copy->used_ms + SPOOL_IDLE_MS)
            spool_close(&copy->verification.spool);
        else
            due_ms = MIN(due_ms, copy->used_ms + SPOOL_IDLE_MS);
    }
    return due_ms;
}

static bool
may_open_spool(const struct verified_copies *self, const struct reading *reading)
{
    size_t count = 0;

    for (const struct verified_copy *copy = self->copies; copy; copy = copy->next)
        count += copy->verification.spool != nullptr;
    return self->has_spools && reading->offset == 0 && count < SPOOLS_MAX;
}

/* Fill the reading from the spool of a verified copy. False: there is none. */
static bool
read_spool(struct verified_copy *copy, struct reading *reading)
{
    struct verification *verification = &copy->verification;
    const uint64_t size = verification->entry.size;

    if (copy->result != RIGHT || verification->hashed < size || reading->offset >= size)
        return false;
    const size_t length = (size_t) MIN(reading->length, size - reading->offset);

    if (!spool_read(&verification->spool, reading->offset, reading->into, length))
        return false;
    reading->got = length;
    reading->entry = verification->entry;
    copy->used_ms = clock_ms();
    if (reading->offset + length == size)
        spool_close(&verification->spool);
    return true;
}

/* ---- reads ---------------------------------------------------------------------------------- */

/*
 * Restart a verification that is outdated, or complete at the start of a new download. A second
 * download shares the verification of a download in progress.
 */
static void
renew(const struct verified_copies *self, struct verified_copy *copy, const struct reading *reading,
    const struct fingerprint *wanted)
{
    struct verification *verification = &copy->verification;
    const bool is_outdated = verification->entry.version != reading->entry.version ||
        clock_ms() - copy->used_ms > IDLE_MS;
    const bool begins_again =
        reading->offset == 0 && verification->hashed == verification->entry.size;
    const bool is_new_download = begins_again && reading->length >= DOWNLOAD_BYTES;

    if (is_outdated || begins_again)
        verification_fini(verification);
    if ((is_outdated || (is_new_download && self->has_spools)) && copy->result == RIGHT)
        copy->result = UNVERIFIED;
    verification->owner = reading->owner;
    verification->plain_size = wanted->size;
}

/*
 * Hash a piece. If the piece has overtaken other pieces of its download, read those pieces again.
 * Otherwise the hash would stop at the gap, and the download would end without a comparison.
 */
static enum outcome
hash_piece(struct blocking place, struct verification *verification, const struct reading *reading,
    struct report *report)
{
    const uint64_t hashed = verification->hashed;
    const uint64_t gap = reading->offset > hashed ? reading->offset - hashed : 0;
    enum outcome outcome = DONE;

    if (hashed > 0 && gap > 0 && gap <= GAP_MAX && reading->got > 0)
        outcome = verification_read_gap(place, verification, (size_t) gap, report);
    verification_add(verification, reading);
    return outcome;
}

/* Hash a piece, and verify the whole copy if verified_read.h demands that now. */
static enum outcome
verify_piece(const struct verified_copies *self, struct verified_copy *copy, struct blocking place,
    const struct reading *reading, const struct fingerprint *wanted, uint64_t first_bytes,
    struct report *report)
{
    const bool is_cheap = wanted->size <= VERIFIED_FIRST_BYTES && self->is_near;
    bool verifies_first = wanted->size <= first_bytes ||
        !fingerprint_fits(wanted, reading->entry.size, reading->entry.mtime_ns);
    enum outcome outcome;

    renew(self, copy, reading, wanted);
    if (copy->result != UNVERIFIED)
        verifies_first = copy->result == WRONG || is_cheap;
    if (verifies_first && !copy->verification.hash && may_open_spool(self, reading))
        copy->verification.spool = spool_open(wanted->size);
    copy->used_ms = clock_ms();
    outcome = hash_piece(place, &copy->verification, reading, report);
    if (is_wrong_copy(outcome, report)) /* block checksums have kept the damaged piece back */
        copy->result = WRONG;
    if (outcome != DONE || (!verifies_first && copy->verification.hashed < wanted->size))
        return outcome;
    outcome = verify_copy(place, &copy->verification, wanted, report);
    copy->used_ms = clock_ms();
    if (outcome != DONE && !is_wrong_copy(outcome, report))
        return outcome;
    copy->result = outcome == DONE ? RIGHT : WRONG;
    if (outcome != DONE)
        spool_close(&copy->verification.spool);
    if (outcome == DONE || verifies_first)
        return outcome;
    report->cause = CAUSE_CONFLICT;
    return RETRY;
}

static enum outcome
read_and_verify(struct blocking place, struct reading *reading, const struct fingerprint *wanted,
    struct report *report)
{
    struct verification verification = { .path = reading->path, .owner = reading->owner };
    enum outcome outcome = reading->got > 0 ? DONE : blocking_read(place, reading, report);

    if (outcome != DONE)
        return outcome;
    verification_add(&verification, reading);
    outcome = verify_copy(place, &verification, wanted, report);
    verification_fini(&verification);
    return outcome;
}

enum outcome
read_verified(struct verified_copies *self, struct blocking place, struct reading *reading,
    const struct fingerprint *wanted, uint64_t first_bytes, struct report *report)
{
    struct turn turn = { .fiber = place.fiber };
    struct verified_copy *copy;
    enum outcome outcome;

    reading->plain_size = wanted->size;
    if (wanted->size <= SMALL_BYTES || (reading->offset == 0 && reading->length >= wanted->size))
        return read_and_verify(place, reading, wanted, report);
    copy = find_copy(self, reading->path, wanted->hash);
    /* A first piece also reads the place, because its reader may rely on the copy being there. */
    if (reading->offset > 0 && read_spool(copy, reading))
        return DONE;
    turn.has_come = !copy->turns;
    DL_APPEND(copy->turns, &turn);
    outcome = reading->got > 0 ? DONE : blocking_read(place, reading, report);
    if (!fiber_wait(place.fiber, &turn.has_come))
        outcome = report_set(report, RETRY, CAUSE_BUSY, "the storage was closed");
    const bool is_same_copy = reading->entry.version == copy->verification.entry.version;

    if (outcome == DONE && !(is_same_copy && read_spool(copy, reading)))
        outcome = verify_piece(self, copy, place, reading, wanted, first_bytes, report);
    DL_DELETE(copy->turns, &turn);
    if (copy->turns) {
        copy->turns->has_come = true;
        fiber_wake(copy->turns->fiber);
    }
    return outcome;
}
