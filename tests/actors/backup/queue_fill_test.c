/* A new backup gets all files. Later changes are ordinary changes. */

#include "tests/actors/support/queue_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <string.h>

static void
answer_all(void)
{
    const char *path, *after;

    while (queue_next(queues, 0, &queue_order)) {
        while (queue_walk(queues, 0, &path, &after)) { /* first count, then compare */
            queue_walk_found(queues, 0, "/a", 1);
            queue_walk_paged(queues, 0, false, view_of(""));
        }
        queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    }
}

static void
a_backup_is_filled_once(void)
{
    struct queue_state state;

    begin_queues(100);
    queue_resync(queues, 0, "/", 1);
    queue_state(queues, 0, &state);
    check(strcmp(state.state, "filling") == 0);
    answer_all(); /* no state query follows the end of the fill */
    enqueue_file(2, "/b", 1);
    queue_state(queues, 0, &state);
    check(strcmp(state.state, "syncing") == 0 && state.pending == 1 && state.older == 0);
    end_queues();
}

/* A crash may leave a torn file with the right size and time. */
static void
what_is_under_way_is_not_just_compared_after_a_restart(void)
{
    static const enum change_kind kinds[] = { PUT, CHMOD };

    for (unsigned i = 0; i < 2; i++) {
        const char *path, *after;

        begin_queues(100);
        enqueue(1, kinds[i], "/d/f", NULL);
        await_order();
        queue_resync(queues, 0, "/d", 2);
        await_order();
        check(queue_walk(queues, 0, &path, &after));
        queue_walk_found(queues, 0, "/d/f", 7);
        follow_queues(100);
        do
            await_order();
        while (strcmp(queue_order.path, "/d/f") != 0);
        check(queue_order.kind == SYNC_PATH && !queue_order.compares);
        end_queues();
    }
}

/* The operator gives the server access while the comparison of the tree is still pending. */
static void
a_comparison_brings_the_new_mode_of_its_directory(void)
{
    const char *path, *after;

    begin_queues(100);
    queue_resync(queues, 0, "/d", 1);
    enqueue(2, CHMOD, "/d", NULL);
    await_order();
    check(queue_order.kind == SYNC_PRUNE);
    check(queue_walk(queues, 0, &path, &after));
    queue_walk_found(queues, 0, "/d", 0);
    queue_walk_paged(queues, 0, false, view_of(""));
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    await_order();
    check(queue_order.kind == SYNC_PATH && strcmp(queue_order.path, "/d") == 0);
    check(!queue_order.compares);
    end_queues();
}

/*
 * `tree` is being compared, and its first page has the file /t/f. Then a recorded change queues the
 * tree `changed`. The comparison lets this tree go first, and continues afterwards.
 */
static void
interrupt_comparison(const char *tree, const char *changed)
{
    const bool counts = strcmp(tree, "/") == 0;
    const char *path, *after;

    begin_queues(100);
    queue_compare(queues, 0, &(struct update){ .seq = 1, .kind = REMOVE_TREE, .path = changed },
        NULL);
    queue_resync(queues, 0, tree, 2);
    await_order();
    check(strcmp(queue_order.path, tree) == 0 && queue_walk(queues, 0, &path, &after));
    if (counts) {
        queue_walk_paged(queues, 0, false, view_of(""));
        check(queue_walk(queues, 0, &path, &after));
    }
    queue_walk_found(queues, 0, "/t/f", 1);
    queue_walk_paged(queues, 0, true, view_of("/t/f"));
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    await_order();
    check(strcmp(queue_order.path, changed) == 0 && queue_order.removes);
}

enum { REMOVED = 1, COPIED = 2, STEPS_MAX = 100000 };

/* Let every further order succeed. Returns the actions at the path. */
static int
settle(const char *at)
{
    struct queue_state state = { .pending = 1 };
    const char *path, *after;
    int done = 0;

    for (unsigned steps = 0; state.pending > 0; steps++) {
        check(steps < STEPS_MAX);
        while (queue_walk(queues, 0, &path, &after)) {
            queue_walk_found(queues, 0, "/t/f", 1);
            queue_walk_paged(queues, 0, false, view_of(""));
        }
        if (queue_next(queues, 0, &queue_order)) {
            const bool is_there = strcmp(queue_order.path, at) == 0;

            done |= is_there && queue_order.removes ? REMOVED : 0;
            done |= is_there && queue_order.kind == SYNC_PATH && !queue_order.compares ? COPIED : 0;
            queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
        }
        still_clock_pass_ms(20);
        queue_state(queues, 0, &state);
    }
    return done;
}

static void
a_comparison_goes_on_after_a_tree_that_failed(void)
{
    interrupt_comparison("/", "/u");
    queue_ended(queues, 0, queue_order.attempt, RETRY, CAUSE_IO, view_of("input/output error"));
    settle("/");
    end_queues();
}

static void
a_changed_tree_is_copied_where_a_comparison_was_before(void)
{
    interrupt_comparison("/", "/t");
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(settle("/t/f") & COPIED);
    end_queues();
}

static void
a_tree_goes_though_its_comparison_was_half_done(void)
{
    interrupt_comparison("/t", "/u");
    enqueue(3, REMOVE_TREE, "/t", NULL);
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(settle("/t") & REMOVED);
    end_queues();
}

/* A comparison of the whole backup is still pending, and removes no files. */
static void
what_a_removal_had_to_pass_over_is_removed_later(void)
{
    interrupt_comparison("/", "/t");
    queue_passed(queues, 0, queue_order.attempt, "/t/closed", true, view_of("it is closed"));
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(settle("/t/closed") & REMOVED);
    end_queues();
}

static void
a_new_directory_does_not_cancel_the_removal_of_a_file(void)
{
    enum { QUEUED, UNDER_WAY, IN_CATALOG, WAYS };

    for (int way = 0; way < WAYS; way++) {
        begin_queues(way == IN_CATALOG ? 1 : 100);
        if (way == IN_CATALOG)
            enqueue_file(1, "/other", 1);
        enqueue(2, REMOVE, "/f", NULL);
        if (way == UNDER_WAY)
            await_order();
        enqueue(3, MKDIR, "/f", NULL);
        queue_compare(queues, 0,
            &(struct update){ .seq = 4, .kind = REMOVE_TREE, .path = "/f", .is_directory = true },
            NULL);
        await_order();
        if (way == IN_CATALOG) {
            queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
            await_order();
        }
        check(queue_order.kind == SYNC_PRUNE && queue_order.removes);
        end_queues();
    }
}

/* A slow walk waits for a short queue, and the queue must not wait for that walk. */
static void
a_second_comparison_does_not_stop_the_queue(void)
{
    static const char *const trees[] = { "/", "/t" };

    for (unsigned i = 0; i < 2; i++) {
        char path[16];

        begin_queues(1000);
        queue_resync(queues, 0, trees[i], 1);
        queue_compare(queues, 0,
            &(struct update){ .seq = 2, .kind = REMOVE_TREE, .path = "/d", .is_directory = true },
            NULL);
        enqueue(3, MKDIR, "/d", NULL);
        for (unsigned seq = 4; seq < 100; seq++) {
            snprintf(path, sizeof path, "/f%u", seq);
            enqueue_file(seq, path, 1);
        }
        await_order();
        check(strcmp(queue_order.path, trees[i]) == 0);
        queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
        settle("/");
        end_queues();
    }
}

static const struct test tests[] = {
    { "a second comparison does not stop the queue", a_second_comparison_does_not_stop_the_queue },
    { "a new directory does not cancel the removal of a file",
        a_new_directory_does_not_cancel_the_removal_of_a_file },
    { "a backup is filled once", a_backup_is_filled_once },
    { "a changed tree is copied where a comparison was before",
        a_changed_tree_is_copied_where_a_comparison_was_before },
    { "a comparison goes on after a tree that failed",
        a_comparison_goes_on_after_a_tree_that_failed },
    { "a tree goes though its comparison was half done",
        a_tree_goes_though_its_comparison_was_half_done },
    { "what a removal had to pass over is removed later",
        what_a_removal_had_to_pass_over_is_removed_later },
    { "a comparison brings the new mode of its directory",
        a_comparison_brings_the_new_mode_of_its_directory },
    { "what is under way is not just compared after a restart",
        what_is_under_way_is_not_just_compared_after_a_restart },
};

TEST_MAIN(tests)
