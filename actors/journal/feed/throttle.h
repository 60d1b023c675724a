#ifndef ACTORS_JOURNAL_FEED_THROTTLE_H
#define ACTORS_JOURNAL_FEED_THROTTLE_H

/*
 * throttle - slows the clients down while a standby catches up.
 *
 * The other standby lets clients write as fast as one link allows. A standby with an equal link
 * would therefore stay behind for as long as the load lasts. So there is one rule: clients may write
 * a third of what the standby fetches.
 *
 * Whatever the standby fetches becomes credit, and each change costs three times its size. A small
 * change pays afterwards, and new changes wait while the credit is negative. Large content pays
 * before it is committed, so that it delays nobody else. The backlog shrinks until the standby has
 * nothing left to fetch. The credit then runs out, and that gives the standby the quiet moment in
 * which it sees the last row.
 *
 * Half would not be enough, because a standby that catches up may fetch an upload in parts twice:
 * first the parts, and then the whole file.
 *
 * Waiting only helps a standby that is fetching. If it has stopped, the clients go on.
 */

#include <stdbool.h>
#include <stdint.h>

enum { THROTTLE_ROW_BYTES = 4096 }; /* a row counts like this much content */

/* Times are clock_ms(). */
struct throttle {
    int64_t credit_bytes;
    uint64_t fetched_bytes, fetched_ms; /* as in PROGRESS; when that number last grew */
    uint64_t aged_ms;
};

void throttle_init(struct throttle *, uint64_t now_ms);
void throttle_note_fetched(struct throttle *, uint64_t fetched_bytes, uint64_t now_ms);
void throttle_charge(struct throttle *, uint64_t rows, uint64_t bytes);
/* Return true if new changes must wait. Call it several times a second. */
bool throttle_review(struct throttle *, uint64_t now_ms);
/* Pay the next instalment for large content. `*paid_bytes` starts at 0. True: it may go on. */
bool throttle_prepay(struct throttle *, uint64_t bytes, uint64_t *paid_bytes, uint64_t now_ms);

#endif
