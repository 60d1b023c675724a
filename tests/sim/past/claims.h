#ifndef TESTS_SIM_PAST_CLAIMS_H
#define TESTS_SIM_PAST_CLAIMS_H

/*
 * claims - what the backups have said about earlier states. Only the whole history of the clients
 * can judge a claim, so the claims wait for the end of the world.
 */

#include "tests/history/snapshot.h"

/* The `mode` of an entry. A file has an entry for each candidate for its content. */
enum claim_strength { CLAIM_DOUBTED, CLAIM_ROW, CLAIM_CONTENT };

struct state_claim {
    struct state_claim *next;
    const char *rule;
    char source[80];
    uint64_t seq, at_ns;     /* the state after this change; or at this monotonic time, unless 0 */
    uint64_t until_ns;       /* or at any time from then up to this one, unless 0 */
    uint64_t overtaking_seq; /* later changes up to this one may have ended, too; or 0 */
    bool is_complete;        /* a path without an entry did not exist */
    struct snapshot entries;
};

struct replay;

void claims_add(struct state_claim *); /* takes the entries */
void claims_check(const struct replay *);

#endif
