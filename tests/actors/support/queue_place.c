#include "tests/actors/support/queue_place.h"

#include "tests/actors/support/catalog_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

enum { TRIES_MAX = 100000, STEP_MS = 20 };

struct queues *queues;
struct order queue_order;

static uint64_t runs;

static void
open_queues(uint64_t window_items)
{
    queues = queues_new(&(struct queues_args){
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
    queues_add(queues, 7, "backup");
}

void
begin_queues(uint64_t window_items)
{
    still_clock_begin();
    begin_catalog();
    open_queues(window_items);
}

void
follow_queues(uint64_t window_items)
{
    check(queues_save(queues, SIZE_MAX, &catalog_report) == DONE);
    queues_free(&queues);
    open_queues(window_items);
}

void
end_queues(void)
{
    queues_free(&queues);
    end_catalog();
}

void
enqueue(uint64_t seq, enum change_kind kind, const char *path, struct wait *wait)
{
    queue_add(queues, 0, &(struct update){ .seq = seq, .kind = kind, .path = path }, wait);
}

void
enqueue_file(uint64_t seq, const char *path, uint64_t size)
{
    queue_add(queues, 0, &(struct update){ .seq = seq, .kind = PUT, .path = path, .size = size },
        NULL);
}

void
await_order(void)
{
    for (unsigned tries = 0; !queue_next(queues, 0, &queue_order); tries++) {
        check(tries < TRIES_MAX);
        still_clock_pass_ms(STEP_MS);
    }
}
