#ifndef ACTORS_JOURNAL_PRIMARY_PRIMARY_INTERNAL_H
#define ACTORS_JOURNAL_PRIMARY_PRIMARY_INTERNAL_H

/*
 * primary_internal - the state behind primary.h: the open backend, and the steps that wait or run.
 */

#include "actors/journal/primary/primary.h"
#include "backends/place/lifecycle_watch.h"
#include "backends/place/prefixes.h"
#include "backends/place/seq_name.h"

/*
 * The seq that we last wrote to the primary, to notice if an older copy replaces it (rollback.c).
 */
struct rollback {
    uint64_t seq;
    struct seq_name name; /* the last that a bucket has got */
    bool is_on, is_written;
};

struct primary {
    struct backend *backend;
    struct path_locks *locks;
    struct fibers jobs, long_jobs;
    struct step *steps, *long_steps; /* oldest first */
    struct step *due;                /* to begin, or to end */
    uint64_t next_number;
    struct fetch *fetches;
    struct prefixes prefixes;
    struct write_failure failure;
    struct lifecycle_watch lifecycle;
    struct rollback rollback;
};

#endif
