#ifndef BACKENDS_PLACE_VERIFICATION_H
#define BACKENDS_PLACE_VERIFICATION_H

/*
 * verification - checks that a copy has the content that its row records, by reading and hashing
 * it.
 *
 * A copy with the recorded hash is right, whatever its name, time, mode or place. verify_copy() is
 * the only function that decides this: for reads, for repairs, for comparisons, and before the
 * primary releases a redirected file. The hash covers the plain content, so a copy is right with
 * any encryption.
 */

#include "backends/backend.h"

/*
 * One copy, and the progress of its hash. Set the first five fields, and zero the rest. "A reading"
 * is struct reading in backends/backend.h.
 */
struct verification {
    const char *path;
    const char *owner;   /* as in a reading; or NULL */
    bool shows_damage;   /* as in a reading */
    bool is_check;       /* as in a reading */
    uint64_t plain_size; /* as in a reading; verify_copy() sets it if the hash is known */

    struct entry entry; /* of the copy; valid from the first byte on */
    uint64_t hashed;    /* bytes */
    struct content_hash *hash;
    struct spool *spool; /* you may open one before the first byte: it gets all hashed bytes */
};

void verification_fini(struct verification *); /* a new verification of the same path may follow */

/* Use the bytes of a finished reading, as far as they continue the hashed bytes. */
void verification_add(struct verification *, const struct reading *);
/* Read and hash the next `length` bytes after the hashed ones. Fails as verify_copy() does. */
enum outcome verification_read_gap(struct blocking, struct verification *, size_t length,
    struct report *);

/*
 * Read the rest of the copy, and compare its size and hash. If the wanted hash is unknown, every
 * readable copy passes, and `hash` has its hash.
 *
 *     DONE                the copy is right
 *     REFUSED, DAMAGED    the copy has other bytes, or the place cannot read the bytes
 *     anything else       no result: the file is absent, denied or replaced, or the place is down
 *
 * The job pauses in a large file, so its owner must call fibers_resume().
 */
enum outcome verify_copy(struct blocking, struct verification *, const struct fingerprint *wanted,
    struct report *);

static inline bool
is_wrong_copy(enum outcome outcome, const struct report *report)
{
    return outcome != DONE && report->cause == CAUSE_DAMAGED;
}

#endif
