#ifndef BACKENDS_PLACE_VERIFIED_READ_H
#define BACKENDS_PLACE_VERIFIED_READ_H

/*
 * verified_read - reads that deliver bytes only from a copy with the recorded hash.
 *
 * Clients read in pieces, so the verification of a copy (backends/place/verification.h) outlives
 * one read. A read from the first byte, or after some idle minutes, begins a new verification.
 *
 *     a copy of up to `first_bytes`    is verified before its first byte is delivered
 *     a larger copy, read in order     is hashed on the way; a wrong copy loses its last piece
 *     a part of a larger copy          has only the place's block checksums
 *
 * A copy with another time than recorded, or that was wrong before, is always verified first. A
 * copy that was right before is hashed on the way, unless a new verification is cheap.
 */

#include "backends/backend.h"

/* Values of `first_bytes`: a client waits some seconds for such a verification. */
enum { VERIFIED_FIRST_BYTES = 16 << 20, VERIFIED_FIRST_DISK_BYTES = 1 << 30 };

struct verified_copy;

/* The recent verifications in one place. Start with zeros. */
struct verified_copies {
    struct verified_copy *copies; /* the least recently used first */
    size_t count;
    bool is_near; /* set by the owner: the place is a disk or memory of this machine */
};

void verified_copies_fini(struct verified_copies *); /* after the end of all jobs */

/*
 * Like blocking_read, for a job. A reading with `got` bytes is not read again. The hash must be
 * known. DAMAGED: the copy is wrong. CONFLICT: the copy is wrong, and earlier reads have delivered
 * pieces of the copy.
 */
enum outcome read_verified(struct verified_copies *, struct blocking, struct reading *,
    const struct fingerprint *wanted, uint64_t first_bytes, struct report *);

#endif
