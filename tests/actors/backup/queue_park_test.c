/* A backup permanently refuses more paths than fit in memory. Other paths continue. */

#include "actors/backup/wait.h"
#include "base/clock.h"
#include "tests/actors/support/catalog_place.h"
#include "tests/actors/support/queue_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <stdio.h>
#include <string.h>

enum { WINDOW = 16, DEAD = 100, IDLE_MAX = DEAD };

static void
end_order(enum outcome outcome)
{
    queue_ended(queues, 0, queue_order.attempt, outcome,
        outcome == DONE ? CAUSE_NONE : CAUSE_PERMISSION_DENIED, view_of("no"));
}

/* Refuse all orders that are ready, as for a tree without write permission. */
static uint64_t
refuse_all(void)
{
    uint64_t refused = 0;
    unsigned idle = 0;

    do {
        for (; queue_next(queues, 0, &queue_order); refused++) {
            check(strncmp(queue_order.path, "/dead/", 6) == 0);
            end_order(REFUSED);
        }
        check(++idle < IDLE_MAX);
    } while (queue_due_ms(queues, 0) <= clock_ms());
    return refused;
}

static void
enqueue_dead_paths(uint64_t count)
{
    char path[32];

    for (uint64_t seq = 1; seq <= count; seq++) {
        snprintf(path, sizeof path, "/dead/%u", (unsigned) seq);
        enqueue(seq, PUT, path, NULL);
    }
    check(refuse_all() == count);
}

static void
begin_with_dead_paths(void)
{
    begin_queues(WINDOW);
    enqueue_dead_paths(DEAD);
}

static bool
lacks_so_many(uint64_t paths)
{
    struct queue_state is;

    queue_state(queues, 0, &is);
    check(is.promised == is.applied + is.superseded + is.pending);
    return is.pending == paths && is.dead == paths;
}

static void
others_go_on(void)
{
    struct wait *wait;

    begin_with_dead_paths();
    check(lacks_so_many(DEAD));
    for (uint64_t seq = DEAD + 1; seq < DEAD + 10; seq++) {
        wait = wait_new(1, 1, seq, 1);
        enqueue(seq, PUT, "/alive", wait);
        check(queue_next(queues, 0, &queue_order) && strcmp(queue_order.path, "/alive") == 0);
        end_order(DONE);
        check(wait_acked(wait) == 1);
        queue_await(queues, 0, seq, "/", wait); /* a later wait works, too */
        check(wait_acked(wait) == 1);
        wait_free(wait);
    }
    end_queues();
}

static void
they_are_tried_again_when_their_time_has_come(void)
{
    uint64_t tried;

    begin_with_dead_paths();
    for (int round = 0; round < 3; round++) {
        check(queue_due_ms(queues, 0) > clock_ms());
        still_clock_pass_ms(QUARANTINE_MS / 2);
        tried = refuse_all(); /* probes for the cause, and paths parked at a different time */
        check(tried < DEAD / 2);
        still_clock_pass_ms(QUARANTINE_MS / 2 + 1);
        check(queue_due_ms(queues, 0) <= clock_ms());
        check(tried + refuse_all() >= DEAD && lacks_so_many(DEAD));
    }
    still_clock_pass_ms(QUARANTINE_MS + 1);
    while (queue_next(queues, 0, &queue_order))
        end_order(DONE);
    check(lacks_so_many(0));
    end_queues();
}

static void
an_operator_has_them_tried_at_once(void)
{
    begin_with_dead_paths();
    check(queue_retry(queues, 0, "") == DEAD);
    check(refuse_all() >= DEAD && lacks_so_many(DEAD)); /* some paths twice */
    check(queue_retry(queues, 0, "/dead/1") == 1);
    check(refuse_all() == 1);
    end_queues();
}

/* The primary has the paths only under the new name, not under the old name. */
static void
a_tree_that_is_renamed_takes_them_along(void)
{
    const char *path, *after;
    bool is_compared = false;

    begin_with_dead_paths();
    queue_add(queues, 0,
        &(struct update){ .seq = DEAD + 1,
            .kind = RENAME,
            .path = "/dead",
            .to = "/new",
            .is_directory = true },
        NULL);
    while (queue_next(queues, 0, &queue_order)) {
        check(queue_order.kind != RENAME);
        end_order(DONE);
        if (!queue_walk(queues, 0, &path, &after))
            continue;
        is_compared |= strcmp(path, "/new") == 0;
        queue_walk_paged(queues, 0, false, view_of(""));
    }
    check(is_compared && lacks_so_many(0));
    end_queues();
}

static void
a_start_finds_them_asleep(void)
{
    begin_with_dead_paths();
    follow_queues(WINDOW);
    check(refuse_all() == 0 && lacks_so_many(DEAD));
    enqueue(DEAD + 1, PUT, "/dead/1", NULL); /* a new write resets the path */
    check(refuse_all() == 1 && lacks_so_many(DEAD));
    still_clock_pass_ms(QUARANTINE_MS + 1);
    check(refuse_all() == DEAD);
    end_queues();
}

/* The parked paths fill the first load from the catalog, or even the whole window. */
static void
a_start_does_not_wait_for_them(void)
{
    enum { MANY = 3000 };
    static const uint64_t windows[] = { 2 * MANY, MANY - 500, WINDOW };

    for (size_t i = 0; i < sizeof windows / sizeof *windows; i++) {
        unsigned idle = 0;

        begin_queues(2 * MANY);
        enqueue_dead_paths(MANY);
        enqueue(MANY + 1, PUT, "/alive", NULL);
        follow_queues(windows[i]);
        while (!queue_next(queues, 0, &queue_order))
            check(queue_due_ms(queues, 0) <= clock_ms() && ++idle < MANY);
        check(strcmp(queue_order.path, "/alive") == 0);
        end_queues();
    }
}

static const struct test tests[] = {
    { "others go on", others_go_on },
    { "they are tried again when their time has come",
        they_are_tried_again_when_their_time_has_come },
    { "an operator has them tried at once", an_operator_has_them_tried_at_once },
    { "a tree that is renamed takes them along", a_tree_that_is_renamed_takes_them_along },
    { "a start finds them asleep", a_start_finds_them_asleep },
    { "a start does not wait for them", a_start_does_not_wait_for_them },
};

TEST_MAIN(tests)
