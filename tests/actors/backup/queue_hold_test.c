/* Waits for backups when a new queue replaces the old queue. */

#include "actors/backup/queue.h"
#include "actors/backup/wait.h"
#include "tests/actors/support/catalog_place.h"
#include "tests/check.h"

enum { WAITS = 4 };

static struct queues *queues;
static struct wait *waits[WAITS];

static struct queues *
make_queues(uint64_t window_items)
{
    return queues_new(&(struct queues_args){
        .catalog = catalog,
        .window_items = window_items,
        .window_bytes = 1 << 20,
        .in_flight = 16,
        .first_attempt = 1,
        .seed = 1,
    });
}

static void
begin_queues(uint64_t window_items)
{
    queues = make_queues(window_items);
    queues_add(queues, 7, "backup");
    for (uint64_t i = 0; i < WAITS; i++)
        waits[i] = wait_new(1, i, 0, 1);
}

static void
end_queues(void)
{
    queues_free(&queues);
    for (size_t i = 0; i < WAITS; i++)
        wait_free(waits[i]);
}

/* A reload with a new store.  The next queue keeps up to `window_items` paths in memory. */
static void
follow(uint64_t window_items)
{
    struct queues *old = queues;

    queues = make_queues(window_items);
    queues_take(queues, old, 0);
    queues_free(&old);
    queue_restart(queues, 0);
}

static void
enqueue(uint64_t seq, enum change_kind kind, const char *path, const char *to, struct wait *wait)
{
    queue_add(queues, 0, &(struct update){ .seq = seq, .kind = kind, .path = path, .to = to },
        wait);
}

/* Complete all pending orders of a path. Orders for other paths end later. */
static void
apply(const char *path)
{
    struct order order;

    while (queue_next(queues, 0, &order))
        if (strcmp(order.path, path) == 0)
            queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
}

static void
the_next_queue_holds_whom_the_last_one_held(void)
{
    static const uint64_t windows[] = { 100, 2 };

    for (size_t i = 0; i < 2; i++) {
        begin_catalog();
        begin_queues(100);
        enqueue(1, PUT, "/nobody", NULL, NULL);
        enqueue(2, PUT, "/a", NULL, waits[0]);
        enqueue(3, PUT, "/b", NULL, waits[1]);
        enqueue(4, RENAME, "/c", "/d", waits[2]);
        follow(windows[i]);
        check(wait_acked(waits[0]) == 0 && wait_acked(waits[1]) == 0 && wait_acked(waits[2]) == 0);
        check(wait_acked(waits[3]) == 1); /* this wait was not held */
        apply("/a");
        check(wait_acked(waits[0]) == 1 && wait_acked(waits[1]) == 0 && wait_acked(waits[2]) == 0);
        end_queues();
        end_catalog();
    }
}

static void
who_waits_for_a_rename_waits_for_both_ends(void)
{
    struct order order;
    int ends = 0;

    begin_catalog();
    begin_queues(100);
    enqueue(1, RENAME, "/c", "/d", waits[0]);
    check(queue_next(queues, 0, &order));
    follow(100);
    while (queue_next(queues, 0, &order)) {
        check(wait_acked(waits[0]) == 0);
        queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
        ends++;
    }
    check(ends == 2 && wait_acked(waits[0]) == 1);
    end_queues();
    end_catalog();
}

/* Only the catalog has the awaited change. */
static void
who_waits_for_a_row_waits_on(void)
{
    struct order order;

    begin_catalog();
    begin_queues(1);
    enqueue(1, PUT, "/a", NULL, NULL);
    enqueue(2, PUT, "/b", NULL, waits[0]);
    follow(100);
    queues_primary_is_at(queues, 2, 2);
    check(wait_acked(waits[0]) == 0);
    for (int i = 0; i < 2; i++) {
        while (queue_next(queues, 0, &order))
            queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
        queues_primary_is_at(queues, 2, 2);
    }
    check(wait_acked(waits[0]) == 1);
    end_queues();
    end_catalog();
}

/* Otherwise, the prune could keep an old file that the walk skips under new policies. */
static void
the_removal_of_a_tree_begins_again(void)
{
    struct order order;

    begin_catalog();
    begin_queues(100);
    queue_compare(queues, 0, &(struct update){ .seq = 1, .kind = REMOVE_TREE, .path = "/d" }, NULL);
    for (int i = 0; i < 2; i++) {
        check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE);
        queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
        follow(100);
    }
    end_queues();
    end_catalog();
}

/*
 * Also while the file is being sent, because the removal follows. The catalog may then contain only
 * the removal.
 */
static void
the_removal_of_a_directory_holds_who_waits_for_what_was_in_it(void)
{
    struct order order;

    for (unsigned is_sent = 0; is_sent < 2; is_sent++) {
        begin_catalog();
        begin_queues(100);
        enqueue(1, PUT, "/d/f", NULL, waits[0]);
        follow(100);
        if (is_sent)
            check(queue_next(queues, 0, &order));
        enqueue(2, REMOVE_TREE, "/d", NULL, NULL);
        follow(100);
        check(wait_acked(waits[0]) == 0);
        while (queue_next(queues, 0, &order))
            queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
        queues_primary_is_at(queues, 2, 2);
        check(wait_acked(waits[0]) == 1);
        end_queues();
        end_catalog();
    }
}

/* A change is always in progress, but the awaited change is complete. */
static void
who_waits_for_what_memory_had_no_room_for_hears_of_it_under_any_load(void)
{
    char path[] = "/a";
    struct order order;
    uint64_t attempt = 0;

    begin_catalog();
    begin_queues(2);
    for (uint64_t seq = 1; seq < 10; seq++, path[1]++) {
        enqueue(seq, PUT, path, NULL, seq == 3 ? waits[0] : NULL);
        if (seq < 3) /* these changes fill the memory */
            continue;
        for (; queue_next(queues, 0, &order); attempt = order.attempt)
            queue_ended(queues, 0, attempt, DONE, CAUSE_NONE, view_of(""));
        queues_primary_is_at(queues, seq, seq);
    }
    check(wait_acked(waits[0]) == 1);
    end_queues();
    end_catalog();
}

/* ---- waits for a change by its seq ----------------------------------------------------------- */

static bool
lacks_change(uint64_t seq)
{
    struct wait *wait = wait_new(1, 1, seq, 1);
    bool is_held;

    queue_await(queues, 0, seq, "/", wait);
    is_held = wait_acked(wait) == 0;
    wait_free(wait);
    return is_held;
}

static void
send_in_vain(void)
{
    struct order order;

    check(queue_next(queues, 0, &order));
    enqueue(6, PUT, "/e/a", NULL, NULL);
    check(lacks_change(5) && lacks_change(6) && !lacks_change(7));
    queue_ended(queues, 0, order.attempt, RETRY, CAUSE_IO, view_of("no answer"));
}

static void
a_change_that_failed_is_lacking_though_a_newer_one_took_its_place(void)
{
    struct order order;

    begin_catalog();
    begin_queues(100);
    enqueue(5, PUT, "/e/a", NULL, NULL);
    send_in_vain();
    check(lacks_change(5) && lacks_change(6) && !lacks_change(7));
    follow(100);
    check(queue_next(queues, 0, &order)); /* the queue has also looked for more rows */
    check(lacks_change(5) && lacks_change(6) && !lacks_change(7));
    end_queues();
    end_catalog();
}

/* The backup may have moved no files. The file would then disappear with the old name. */
static void
a_change_in_a_tree_that_is_pending_as_a_whole_is_lacking(void)
{
    begin_catalog();
    begin_queues(100);
    queue_add(queues, 0,
        &(struct update){ .seq = 5,
            .kind = RENAME,
            .path = "/d",
            .to = "/e",
            .is_directory = true },
        NULL);
    send_in_vain();
    check(lacks_change(5) && lacks_change(6) && !lacks_change(7));
    end_queues();
    end_catalog();
}

/* A cache that has lost its content also lacks old changes. */
static void
a_change_from_before_everything_is_pending_is_lacking(void)
{
    begin_catalog();
    begin_queues(100);
    queue_resync(queues, 0, "/", 9);
    check(lacks_change(1) && lacks_change(9) && !lacks_change(10));
    end_queues();
    end_catalog();
}

/* ---- paths that do not fit in memory --------------------------------------------------------- */

/*
 * A directory is removed and created again. These two changes are in progress when the parent
 * directory is removed; then both fail.
 */
static void
a_tree_that_was_pending_beyond_the_window_stays_pending(void)
{
    struct report report;
    struct order orders[3], order;
    bool is_enqueued = false;

    begin_catalog();
    begin_queues(3);
    enqueue(1, REMOVE_TREE, "/d/s", NULL, NULL);
    check(queue_next(queues, 0, &orders[0]));
    enqueue(2, MKDIR, "/d/s", NULL, NULL);
    check(queue_next(queues, 0, &orders[1]));
    check(queues_save(queues, SIZE_MAX, &report) == DONE);
    enqueue(3, REMOVE_TREE, "/d", NULL, NULL);
    check(queue_next(queues, 0, &orders[2]));
    enqueue(4, PUT, "/d/s/f", NULL, NULL);
    for (int i = 0; i < 3; i++)
        queue_ended(queues, 0, orders[i].attempt, i < 2 ? RETRY : DONE, CAUSE_IO, view_of(""));
    while (queue_next(queues, 0, &order)) {
        is_enqueued |= strcmp(order.path, "/d/s/f") == 0;
        is_enqueued |=
            strcmp(order.path, "/d/s") == 0 && order.kind == SYNC_PRUNE; /* with a walk */
        queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
    }
    check(is_enqueued);
    end_queues();
    end_catalog();
}

static void
a_repeated_removal_keeps_a_newer_row_pending(void)
{
    struct catalog_pending row;

    begin_catalog();
    begin_queues(1);
    enqueue(1, PUT, "/fills the memory", NULL, NULL);
    enqueue(3, MKDIR, "/d", NULL, NULL);
    queue_compare(queues, 0,
        &(struct update){ .seq = 2,
            .kind = REMOVE_TREE,
            .path = "/d",
            .is_directory = true,
            .is_applied = true },
        NULL);
    check(catalog_pending_get(catalog, 7, "/d", &row) && row.kind == SYNC_TREE && row.seq == 3);
    end_queues();
    end_catalog();
}

static const struct test tests[] = {
    { "a repeated removal keeps a newer row pending",
        a_repeated_removal_keeps_a_newer_row_pending },
    { "a tree that was pending beyond the window stays pending",
        a_tree_that_was_pending_beyond_the_window_stays_pending },
    { "who waits for what memory had no room for hears of it under any load",
        who_waits_for_what_memory_had_no_room_for_hears_of_it_under_any_load },
    { "a change that failed is lacking, though a newer one took its place",
        a_change_that_failed_is_lacking_though_a_newer_one_took_its_place },
    { "a change in a tree that is pending as a whole is lacking",
        a_change_in_a_tree_that_is_pending_as_a_whole_is_lacking },
    { "a change from before everything is pending is lacking",
        a_change_from_before_everything_is_pending_is_lacking },
    { "the next queue holds whom the last one held, for the same paths",
        the_next_queue_holds_whom_the_last_one_held },
    { "who waits for a rename waits for both its ends",
        who_waits_for_a_rename_waits_for_both_ends },
    { "who waits for a row in the catalog waits on", who_waits_for_a_row_waits_on },
    { "the removal of a tree begins again", the_removal_of_a_tree_begins_again },
    { "the removal of a directory holds who waits for what was in it",
        the_removal_of_a_directory_holds_who_waits_for_what_was_in_it },
};

TEST_MAIN(tests)
