#ifndef TESTS_HISTORY_REPLAY_LOSS_H
#define TESTS_HISTORY_REPLAY_LOSS_H

/*
 * loss - the primary or its catalog is lost, and a recovery follows.
 *
 * A recovery may lose changes that no backup had, so it acts like an operation with many possible
 * results. Each path gets the versions that docs/users/restore.md allows. The next snapshot of the
 * primary, or a read, then has to show one of them.
 */

#include "tests/history/snapshot.h"

struct replay;

/* Which backups get a path. */
enum coverage {
    COVERED_BY_ALL,
    COVERED_BY_SOME, /* a recovery point or an acknowledged directory may lack the content */
    COVERED_BY_NONE, /* or that is unknown, because the rules have changed */
};

struct loss {
    uint64_t at_ns;            /* the end of the recovery */
    bool keeps_files;          /* only the catalog was lost */
    bool trusts_times;         /* a later write has a later time */
    bool is_consistent;        /* --consistent */
    uint64_t point_seq;        /* the newest recovery point that the recovery has seen */
    uint64_t next_seq;         /* of the recovered state; later changes are higher */
    size_t unseen;             /* the number of other backups */
    struct snapshot returned;  /* removed files that the recovery has brought back, and named */
    struct snapshot older;     /* files of which it has found only an older version */
    struct snapshot missing;   /* files that it has named as missing */
    struct snapshot recovered; /* the primary after the recovery */
    enum coverage (*coverage)(const struct loss *, const char *path);
};

void replay_lose(struct replay *, const struct loss *);

#endif
