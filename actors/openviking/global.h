#ifndef ACTORS_OPENVIKING_GLOBAL_H
#define ACTORS_OPENVIKING_GLOBAL_H

/*
 * global - the number of OpenViking's next change, in a file on the primary.
 *
 * The number must be above all used numbers, also after a crash.  So a start writes a multiple of
 * GLOBAL_STEP that is so far ahead that a run does not reach the number.  A clean stop writes the
 * exact number.  The number tells the next start which server ran last:
 *
 *     the number                      meaning
 *     ----------------------------    -----------------------------------------------
 *     the exact number of the stop    knarr stopped, and OpenViking changed nothing
 *     a multiple of GLOBAL_STEP       knarr crashed, and OpenViking changed nothing
 *     any other number                OpenViking ran
 */

#include "actors/openviking/metafile.h"
#include "base/outcome.h"

#include <stdbool.h>
#include <stdint.h>

#define GLOBAL_NAME ".multiwrite.global.json" /* in /_system */

#define GLOBAL_STEP (UINT64_C(1) << 20)

/*
 * A billion changes in one run.  The lead is smaller than the range of numbers that a start skips
 * without a catalog (cli/knarrd/places/primary.c).  If a run passes the number, knarr still uses no
 * number twice: the journal or the primary's marker has the higher number.
 */
#define GLOBAL_LEAD (UINT64_C(1) << 30)

struct global {
    bool is_there; /* and is valid */
    uint64_t next_seq;
};

/* A damaged file is renamed. */
/* RETRY: the bucket does not answer. */
enum outcome global_read(const struct metafile_home *, struct global *, struct report *);
/* The number is durable after DONE. */
enum outcome global_write(const struct metafile_home *, uint64_t next_seq, struct report *);

static inline bool
global_is_ahead(uint64_t next_seq)
{
    return next_seq % GLOBAL_STEP == 0;
}

/* The number that a stop writes. */
static inline uint64_t
global_exact(uint64_t next_seq)
{
    return next_seq + global_is_ahead(next_seq);
}

/* The number that a start writes. */
static inline uint64_t
global_ahead_of(uint64_t next_seq)
{
    return next_seq / GLOBAL_STEP * GLOBAL_STEP + GLOBAL_LEAD;
}

#endif
