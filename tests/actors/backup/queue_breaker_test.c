/*
 * Is a backup down, or does only a single file fail? On a quiet server, the two cases look alike.
 */

#include "base/clock.h"
#include "tests/actors/support/queue_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <string.h>

enum { WINDOW = 100 };

static void
end_order(enum outcome outcome)
{
    queue_ended(queues, 0, queue_order.attempt, outcome, outcome == DONE ? CAUSE_NONE : CAUSE_IO,
        view_of(outcome == DONE ? "" : "input/output error"));
}

/* No further path is pending, so no attempt succeeds. */
static void
fail_until_it_counts_as_down(unsigned probes)
{
    while (!queue_is_down(queues, 0) || probes-- > 0) {
        await_order();
        end_order(RETRY);
    }
}

static void
a_file_that_fails_holds_up_no_other(void)
{
    uint64_t then;

    begin_queues(WINDOW);
    enqueue(1, PUT, "/bad", NULL);
    fail_until_it_counts_as_down(8);
    then = clock_ms();
    enqueue(2, REMOVE, "/old", NULL);
    await_order();
    check(strcmp(queue_order.path, "/old") == 0 && clock_ms() == then);
    end_order(DONE);
    check(!queue_is_down(queues, 0));
    await_order();
    check(strcmp(queue_order.path, "/bad") == 0);
    end_order(DONE);
    end_queues();
}

static void
files_that_fail_take_turns_with_others(void)
{
    begin_queues(WINDOW);
    enqueue(1, PUT, "/bad", NULL);
    enqueue(2, PUT, "/worse", NULL);
    fail_until_it_counts_as_down(8);
    enqueue(3, REMOVE, "/old", NULL);
    await_order();
    check(strcmp(queue_order.path, "/old") == 0);
    end_order(DONE);
    check(!queue_is_down(queues, 0));
    end_queues();
}

/* The smallest file is the cheapest probe. */
static void
the_smallest_file_is_the_probe(void)
{
    const uint64_t sizes[] = { 900, 800, 700, 600, 500, 4, 300 };
    char path[] = "/0";

    begin_queues(WINDOW);
    enqueue(1, PUT, "/a", NULL);
    enqueue(2, PUT, "/b", NULL);
    enqueue(3, PUT, "/c", NULL);
    while (queue_next(queues, 0, &queue_order))
        end_order(RETRY);
    check(queue_is_down(queues, 0));
    for (uint64_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        path[1] = (char) ('0' + i);
        enqueue_file(4 + i, path, sizes[i]);
    }
    await_order();
    check(strcmp(queue_order.path, "/5") == 0 && queue_order.size == 4);
    end_order(DONE);
    end_queues();
}

/* The backup may be down. A new file causes at most one more attempt. */
static void
new_files_do_not_hurry_a_backup_that_is_down(void)
{
    uint64_t then;

    begin_queues(WINDOW);
    enqueue(1, PUT, "/a", NULL);
    fail_until_it_counts_as_down(8);
    enqueue(2, PUT, "/b", NULL);
    await_order();
    end_order(RETRY);
    then = clock_ms();
    enqueue(3, PUT, "/c", NULL);
    check(!queue_next(queues, 0, &queue_order) && queue_due_ms(queues, 0) > clock_ms());
    await_order();
    check(clock_ms() - then > BREAKER_MAX_MS / 2);
    end_order(DONE);
    end_queues();
}

/* Otherwise, the caller of queue_due_ms would not sleep until the walk ends. */
static void
nothing_is_due_while_a_tree_waits_for_another_one(void)
{
    const char *path, *after;

    begin_queues(WINDOW);
    queue_resync(queues, 0, "/a", 1);
    await_order();
    check(queue_walk(queues, 0, &path, &after));
    end_order(DONE);
    enqueue(2, PUT, "/f", NULL);
    fail_until_it_counts_as_down(8);
    queue_resync(queues, 0, "/b", 3);
    still_clock_pass_ms(2 * BREAKER_MAX_MS);
    check(!queue_next(queues, 0, &queue_order));
    check(queue_due_ms(queues, 0) > clock_ms());
    end_queues();
}

/* The mode change is already in progress, and carries no content. */
static void
a_file_that_differs_is_no_failure_if_it_changes_meanwhile(void)
{
    const char *path, *after;
    uint64_t compared, size;

    begin_queues(WINDOW);
    queue_resync(queues, 0, "/d", 1);
    await_order();
    check(queue_walk(queues, 0, &path, &after));
    queue_walk_found(queues, 0, "/d/f", 7);
    queue_walk_paged(queues, 0, false, view_of(""));
    end_order(DONE);
    await_order();
    check(strcmp(queue_order.path, "/d/f") == 0 && queue_order.compares);
    compared = queue_order.attempt;
    enqueue(2, CHMOD, "/d/f", NULL);
    check(queue_differs(queues, 0, compared, &path, &size));
    check(strcmp(path, "/d/f") == 0 && size == 7);
    check(queue_next(queues, 0, &queue_order));
    check(queue_order.kind == SYNC_PATH && !queue_order.compares);
    end_order(DONE);
    check(!queue_next(queues, 0, &queue_order));
    end_queues();
}

static const struct test tests[] = {
    { "a file that differs is no failure if it changes meanwhile",
        a_file_that_differs_is_no_failure_if_it_changes_meanwhile },
    { "a file that fails holds up no other", a_file_that_fails_holds_up_no_other },
    { "files that fail take turns with others", files_that_fail_take_turns_with_others },
    { "the smallest file is the probe", the_smallest_file_is_the_probe },
    { "nothing is due while a tree waits for another one",
        nothing_is_due_while_a_tree_waits_for_another_one },
    { "new files do not hurry a backup that is down",
        new_files_do_not_hurry_a_backup_that_is_down },
};

TEST_MAIN(tests)
