#ifndef TESTS_SIM_PROMOTIONS_TAKEOVER_H
#define TESTS_SIM_PROMOTIONS_TAKEOVER_H

/*
 * takeover - after a loss (losses.h), the operator runs `knarr promote` instead of `knarr recover`.
 *
 *     recovery in place ──▶ save ov.conf ──▶ remove the record
 *
 * The promoted backup's number stays vacant until the next reload, which adds an empty backup where
 * the old primary was.
 */

#include "actors/server/serve.h"

struct takeover {
    unsigned backup;  /* 0: the operator recovers instead */
    unsigned without; /* a bit for each backup that is not read */
    bool is_saved;    /* ov.conf */
};

/* Choose a backup that the command would accept, if there is one. */
struct takeover takeover_choose(uint64_t chance);
/* Change the settings that the command would refuse, because too few backups remain. */
void takeover_prepare(const struct takeover *);
/* Run the command, or repeat it after a crash. */
enum outcome takeover_run(struct takeover *, struct conf *, struct recovery_options *,
    struct report *);
void takeover_conclude(const struct takeover *);

#endif
