#ifndef BACKENDS_PLACE_VERIFIED_READ_H
#define BACKENDS_PLACE_VERIFIED_READ_H

/*
 * verified_read - serves a client's reads from a copy, and checks on the way that the copy has the
 * hash in its row.
 *
 * Clients read in pieces, so the verification of a copy (backends/place/verification.h) outlives
 * one read. A read from the first byte, or after some idle minutes, begins a new verification.
 *
 *     a copy of up to `first_bytes`    is verified before its first byte is delivered
 *     a larger copy, read in order     is hashed on the way; if it is wrong, the last read fails
 *     a part of a larger copy          is checked only by the place's block checksums
 *
 * A copy with another time than recorded, or that was wrong before, is always verified first. A
 * copy that was right before is hashed on the way, unless a new verification is cheap.
 *
 * With `has_spools`, a copy that is verified first waits in a spool (backends/place/spool.h), from
 * which its pieces then come. So a new verification is cheap for each download, too.
 */

#include "backends/backend.h"

/* Values for `first_bytes`: what can be verified while a client waits a few seconds. */
enum { VERIFIED_FIRST_BYTES = 16 << 20, VERIFIED_FIRST_DISK_BYTES = 1 << 30 };

struct verified_copy;

/* The recent verifications in one place. Start with zeros. */
struct verified_copies {
    struct verified_copy *copies; /* the least recently used first */
    size_t count;
    bool is_near;    /* set by the owner: the place is a disk or memory of this machine */
    bool has_spools; /* likewise: it calls verified_copies_close_idle() */
};

void verified_copies_fini(struct verified_copies *); /* after the end of all jobs */
/* Close the spools that nobody reads. Returns the next due time; or UINT64_MAX. */
uint64_t verified_copies_close_idle(struct verified_copies *);

/*
 * Like blocking_read(), from a job on a fiber. If the reading already has `got` bytes, they are not
 * read again. `wanted` must have a hash. DAMAGED: the copy is wrong. CONFLICT: the copy is wrong,
 * and earlier reads have already delivered pieces of it.
 */
enum outcome read_verified(struct verified_copies *, struct blocking, struct reading *,
    const struct fingerprint *wanted, uint64_t first_bytes, struct report *);

#endif
