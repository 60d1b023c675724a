#include "tests/actors/support/ledger_place.h"

#include "tests/actors/support/catalog_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

enum { TRIES_MAX = 100000, STEP_MS = 20 };

struct ledger *ledger;
struct order ledger_order;

static uint64_t runs;

static void
open_ledger(uint64_t window_items)
{
    ledger = ledger_new(&(struct ledger_args){
        .catalog = catalog,
        .window_items = window_items,
        .window_bytes = 1 << 20,
        .in_flight = 16,
        .retry_interval_ms = 30000,
        .backoff_base_ms = 1000,
        .retries_per_round = 3,
        .quarantine_after = 9,
        .breaker_max_ms = BREAKER_MAX_MS,
        .quarantine_ms = QUARANTINE_MS,
        .first_attempt = ++runs << 32,
        .seed = 1,
    });
    ledger_add(ledger, 7, "backup");
}

void
begin_ledger(uint64_t window_items)
{
    still_clock_begin();
    begin_catalog();
    open_ledger(window_items);
}

void
follow_ledger(uint64_t window_items)
{
    check(ledger_save(ledger, SIZE_MAX, &catalog_report) == DONE);
    ledger_free(&ledger);
    open_ledger(window_items);
}

void
end_ledger(void)
{
    ledger_free(&ledger);
    end_catalog();
}

void
promise(uint64_t seq, enum change_kind kind, const char *path, struct wait *wait)
{
    ledger_promise(ledger, 0, &(struct promise){ .seq = seq, .kind = kind, .path = path }, wait);
}

void
promise_file(uint64_t seq, const char *path, uint64_t size)
{
    ledger_promise(ledger, 0,
        &(struct promise){ .seq = seq, .kind = PUT, .path = path, .size = size }, NULL);
}

void
await_order(void)
{
    for (unsigned tries = 0; !ledger_next(ledger, 0, &ledger_order); tries++) {
        check(tries < TRIES_MAX);
        still_clock_pass_ms(STEP_MS);
    }
}
