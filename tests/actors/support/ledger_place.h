#ifndef TESTS_ACTORS_SUPPORT_LEDGER_PLACE_H
#define TESTS_ACTORS_SUPPORT_LEDGER_PLACE_H

/*
 * ledger_place - a ledger with one backup and the usual settings, on a stopped clock.
 */

#include "actors/backup/ledger.h"

enum { BREAKER_MAX_MS = 30000, QUARANTINE_MS = 600000 };

extern struct ledger *ledger;
extern struct order ledger_order; /* the last order */

void begin_ledger(uint64_t window_items);
void follow_ledger(uint64_t window_items); /* a new ledger loads the saved state */
void end_ledger(void);

void promise(uint64_t seq, enum change_kind, const char *path, struct wait *);
void promise_file(uint64_t seq, const char *path, uint64_t size);
void await_order(void); /* wait for the next order without a time limit */

#endif
