/*
 * A backup refuses some paths. Other paths continue, and the refused paths follow soon after the
 * cause is gone.
 */

#include "base/clock.h"
#include "tests/actors/support/queue_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <stdio.h>
#include <string.h>

enum { WINDOW = 1000, FILES = 100, LARGE = 8 << 20, SOON_MS = 2 * BREAKER_MAX_MS };

/* The current state of the backup. */
static uint64_t free_bytes;
static bool is_read_only, keeps_all; /* writes fail; removals fail */

static void
answer(void)
{
    const bool is_removal = queue_order.kind == REMOVE || queue_order.kind == SYNC_PRUNE;
    enum outcome outcome = DONE;
    enum cause cause = CAUSE_NONE;

    if (is_read_only) {
        outcome = REFUSED;
        cause = CAUSE_PERMISSION_DENIED;
    } else if (is_removal && keeps_all) {
        outcome = RETRY;
        cause = CAUSE_PERMISSION_DENIED;
    } else if (queue_order.size > free_bytes) {
        outcome = RETRY;
        cause = CAUSE_NO_SPACE;
    }
    queue_ended(queues, 0, queue_order.attempt, outcome, cause, view_of("as it is"));
}

/* Answer all due orders. Returns the number of orders. */
static unsigned
answer_all(void)
{
    const char *path, *after;
    unsigned orders = 0;

    for (; queue_next(queues, 0, &queue_order); orders++) {
        if (queue_walk(queues, 0, &path, &after)) /* the path is empty on the primary */
            queue_walk_paged(queues, 0, false, view_of(""));
        answer();
    }
    return orders;
}

static void
begin_with_files(uint64_t size)
{
    char path[16];

    begin_queues(WINDOW);
    is_read_only = keeps_all = false;
    free_bytes = UINT64_MAX;
    for (uint64_t seq = 1; seq <= FILES; seq++) {
        snprintf(path, sizeof path, "/f%u", (unsigned) seq);
        enqueue_file(seq, path, size);
    }
}

static uint64_t
pending(void)
{
    struct queue_state is;

    queue_state(queues, 0, &is);
    return is.pending;
}

static void
pass_ms(uint64_t ms)
{
    const uint64_t end_ms = clock_ms() + ms;

    while (clock_ms() < end_ms) {
        answer_all();
        still_clock_pass_ms(100);
    }
}

static void
small_files_do_not_wait_for_large_ones(void)
{
    begin_with_files(LARGE);
    free_bytes = 1 << 20;
    check(answer_all() == 1); /* the other files are equally large and are not sent */
    enqueue_file(FILES + 1, "/small", 4);
    check(answer_all() == 1 && pending() == FILES);
    check(!queue_is_down(queues, 0));
    end_queues();
}

static void
a_full_disk_that_has_room_again_is_filled_soon(void)
{
    begin_with_files(LARGE);
    free_bytes = 0;
    answer_all();
    free_bytes = UINT64_MAX;
    pass_ms(SOON_MS);
    check(pending() == 0);
    end_queues();
}

static void
a_removal_makes_room_for_the_next_file(void)
{
    begin_with_files(LARGE);
    free_bytes = 0;
    answer_all();
    enqueue(FILES + 1, REMOVE, "/old", NULL);
    check(answer_all() == 1);
    free_bytes = UINT64_MAX;
    enqueue_file(FILES + 2, "/new", LARGE);
    check(answer_all() == 1 && pending() == FILES);
    end_queues();
}

static void
what_was_refused_follows_when_the_rights_are_mended(void)
{
    begin_with_files(1);
    is_read_only = true;
    check(answer_all() == FILES);
    is_read_only = false;
    pass_ms(SOON_MS);
    check(pending() == 0);
    end_queues();
}

/* One attempt after each wait, regardless of the path. */
static void
what_is_refused_costs_little(void)
{
    unsigned orders = 0;

    begin_with_files(1);
    is_read_only = true;
    answer_all();
    for (int i = 0; i < 5; i++) {
        still_clock_pass_ms(BREAKER_MAX_MS);
        orders += answer_all();
    }
    check(orders <= 5 && pending() == FILES);
    end_queues();
}

static void
a_backup_that_lets_nobody_remove_gets_new_files(void)
{
    char path[16];

    begin_with_files(1);
    answer_all();
    keeps_all = true;
    for (uint64_t seq = 1; seq <= FILES; seq++) {
        snprintf(path, sizeof path, "/f%u", (unsigned) seq);
        enqueue(FILES + seq, REMOVE, path, NULL);
    }
    answer_all();
    enqueue_file(3 * FILES, "/new", 1);
    check(answer_all() == 1 && pending() == FILES);
    keeps_all = false;
    pass_ms(SOON_MS);
    check(pending() == 0);
    end_queues();
}

static const struct test tests[] = {
    { "a backup that lets nobody remove gets new files",
        a_backup_that_lets_nobody_remove_gets_new_files },
    { "a full disk that has room again is filled soon",
        a_full_disk_that_has_room_again_is_filled_soon },
    { "a removal makes room for the next file", a_removal_makes_room_for_the_next_file },
    { "small files do not wait for large ones", small_files_do_not_wait_for_large_ones },
    { "what is refused costs little", what_is_refused_costs_little },
    { "what was refused follows when the rights are mended",
        what_was_refused_follows_when_the_rights_are_mended },
};

TEST_MAIN(tests)
