#include "actors/backup/queue.h"
#include "actors/backup/wait.h"
#include "base/memory.h"
#include "tests/check.h"

#include <unistd.h>

enum { WINDOW = 100 };

static char directory[64];
static struct catalog *catalog;
static struct queues *queues;

static void
open_queues(void)
{
    struct report report;

    check(catalog_open(&catalog, directory, &report) == DONE);
    queues = queues_new(&(struct queues_args){ .catalog = catalog,
        .window_items = WINDOW,
        .window_bytes = 1 << 20,
        .in_flight = 16,
        .retry_interval_ms = 1000,
        .backoff_base_ms = 10,
        .retries_per_round = 3,
        .quarantine_after = 3,
        .breaker_max_ms = 1000,
        .quarantine_ms = 5000,
        .first_attempt = 1,
        .seed = 1 });
    queues_add(queues, 7, "backup");
}

static void
begin(void)
{
    strcpy(directory, "/tmp/knarr-queues-XXXXXX");
    check(mkdtemp(directory));
    open_queues();
}

static void
checkpoint(void)
{
    struct report report;

    check(queues_save(queues, SIZE_MAX, &report) == DONE);
    check(catalog_checkpoint(catalog, 9, &report) == DONE);
}

static void
restart(void)
{
    queues_free(&queues);
    catalog_close(&catalog);
    open_queues();
}

static void
end(void)
{
    char *remove = memory_print("rm -rf %s", directory);

    queues_free(&queues);
    catalog_close(&catalog);
    check(system(remove) == 0);
    free(remove);
}

static void
enqueue_rename(const char *from, const char *to, bool is_directory)
{
    queue_add(queues, 0,
        &(struct update){ .seq = 2,
            .kind = RENAME,
            .path = from,
            .to = to,
            .is_directory = is_directory },
        NULL);
}

/* Take all orders that are ready. True if a RENAME is among the orders. */
static bool
sends_rename(void)
{
    struct order order;
    bool is_among = false;

    while (queue_next(queues, 0, &order))
        is_among = is_among || order.kind == RENAME;
    return is_among;
}

static void
what_the_backup_has_is_moved(void)
{
    begin();
    enqueue_rename("/a/b", "/c", true);
    check(sends_rename());
    end();
}

static void
what_is_in_a_tree_that_is_still_to_be_compared_is_not(void)
{
    static const char *const trees[] = { "/", "/a", "/a/b" };

    for (size_t i = 0; i < sizeof trees / sizeof *trees; i++)
        for (int sent = 0; sent < 2; sent++)
            for (int is_directory = 0; is_directory < 2; is_directory++) {
                struct order order;

                begin();
                queue_resync(queues, 0, trees[i], 1);
                check(!sent || queue_next(queues, 0, &order));
                enqueue_rename("/a/b/c", "/d", is_directory);
                check(!sends_rename());
                end();
            }
}

/* The primary had already renamed the file at the comparison, so the backup removed its copy. */
static void
what_was_compared_while_the_answer_was_on_its_way_is_not(void)
{
    struct order order;

    begin();
    queue_compare(queues, 0, &(struct update){ .seq = 1, .kind = PUT, .path = "/a/f" }, NULL);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PATH);
    queues_primary_is_at(queues, 2, 1);
    queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
    queues_primary_is_at(queues, 2, 1);
    enqueue_rename("/a", "/b", true);
    check(!sends_rename());
    end();
}

static void
what_was_compared_before_it_was_promised_is_moved(void)
{
    struct order order;

    begin();
    queue_compare(queues, 0, &(struct update){ .seq = 1, .kind = PUT, .path = "/a/f" }, NULL);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PATH);
    queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
    queues_primary_is_at(queues, 1, 1);
    enqueue_rename("/a", "/b", true);
    check(sends_rename());
    end();
}

/* Send all possible orders. True if an order compares the tree at `path`. */
static bool
compares_tree(const char *path)
{
    struct order order;
    bool compares = false;

    while (queue_next(queues, 0, &order)) {
        compares = compares || (order.kind == SYNC_PRUNE && strcmp(order.path, path) == 0);
        queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
        if (order.kind == SYNC_PRUNE)
            queue_walk_failed(queues, 0, REFUSED, CAUSE_NOT_FOUND, view_of("nothing is there"));
    }
    return compares;
}

static void
a_rename_that_was_not_sent_is_pending_as_two_trees_whatever_came_since(void)
{
    static const char *const names[] = { "/from", "/to" };
    static const enum change_kind kinds[] = { MKDIR, CHMOD };

    for (int which = 0; which < 2; which++)
        for (int saved_before = 0; saved_before < 2; saved_before++) {
            begin();
            enqueue_rename("/from", "/to", true);
            if (saved_before)
                checkpoint();
            queue_add(queues, 0,
                &(struct update){ .seq = 3, .kind = kinds[which], .path = names[which] }, NULL);
            checkpoint();
            restart();
            check(compares_tree(names[which]));
            end();
        }
}

/*
 * The removal of a tree is in progress. A second tree is renamed to the same name, and waits for
 * the removal. If the server is killed at any later moment, the renamed tree stays pending.
 */
static void
a_rename_is_pending_though_the_removal_of_what_stood_there_ends_first(void)
{
    for (int ends = 0; ends < 2; ends++) {
        struct order removal;

        begin();
        queue_add(queues, 0, &(struct update){ .seq = 1, .kind = REMOVE_TREE, .path = "/to" },
            NULL);
        check(queue_next(queues, 0, &removal) && removal.kind == REMOVE_TREE);
        enqueue_rename("/from", "/to", true);
        checkpoint();
        if (ends) {
            queue_ended(queues, 0, removal.attempt, DONE, CAUSE_NONE, view_of(""));
            checkpoint();
        }
        restart();
        check(compares_tree("/to"));
        end();
    }
}

/* A path that is renamed out of a tree is not removed with the tree. */
static void
what_was_renamed_out_of_a_tree_is_pending_though_that_is_removed(void)
{
    for (int sent = 0; sent < 2; sent++) {
        struct order order;

        begin();
        enqueue_rename("/from/a", "/to", true);
        check(!sent || queue_next(queues, 0, &order));
        queue_add(queues, 0, &(struct update){ .seq = 3, .kind = REMOVE_TREE, .path = "/from" },
            NULL);
        checkpoint();
        restart();
        check(compares_tree("/to"));
        end();
    }
}

/*
 * The old directory may still exist at the target, and no other queue entry covers the directory.
 */
static void
a_tree_is_pending_where_a_renamed_file_goes(void)
{
    for (int fails = 0; fails < 2; fails++) {
        struct order order;

        begin();
        queue_add(queues, 0, &(struct update){ .seq = 1, .kind = REMOVE_TREE, .path = "/to" },
            NULL);
        enqueue_rename("/from", "/to", false);
        if (fails) {
            check(queue_next(queues, 0, &order) && order.kind == RENAME);
            queue_ended(queues, 0, order.attempt, RETRY, CAUSE_IO, view_of("no"));
        } else {
            checkpoint();
            restart();
        }
        check(compares_tree("/to"));
        end();
    }
}

/* Otherwise, if the first rename fails, the second rename would move the old file. */
static void
what_a_rename_brings_is_moved_on_when_it_is_there(void)
{
    for (int fails = 0; fails < 2; fails++) {
        struct order order;

        begin();
        enqueue_rename("/a", "/b", false);
        enqueue_rename("/b", "/c", false);
        enqueue_rename("/x", "/y", false);
        check(queue_next(queues, 0, &order) && strcmp(order.path, "/a") == 0);
        check(!sends_rename());
        queue_ended(queues, 0, order.attempt, fails ? REFUSED : DONE,
            fails ? CAUSE_NOT_FOUND : CAUSE_NONE, view_of(""));
        check(sends_rename() != fails);
        end();
    }
}

/* A later removal would replace this removal, and come after the RENAME. */
static void
what_is_made_again_in_a_removed_tree_is_not_moved(void)
{
    const struct update removal = { .seq = 1, .kind = REMOVE_TREE, .path = "/a" };
    struct order order;

    begin();
    queue_add(queues, 0, &removal, NULL);
    queue_add(queues, 0, &(struct update){ .seq = 1, .kind = MKDIR, .path = "/a/b" }, NULL);
    enqueue_rename("/a/b", "/c", true);
    queue_add(queues, 0, &removal, NULL);
    while (queue_next(queues, 0, &order)) {
        check(order.kind != RENAME);
        queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
    }
    end();
}

/* As in log rotation: neither rename needs the result of the other. */
static void
renames_that_make_room_for_each_other_go_together(void)
{
    struct order order;

    begin();
    enqueue_rename("/log.1", "/log.2", false);
    enqueue_rename("/log", "/log.1", false);
    check(queue_next(queues, 0, &order) && order.kind == RENAME);
    check(queue_next(queues, 0, &order) && order.kind == RENAME);
    end();
}

static void
a_backlog_of_renames_does_not_grow_for_ever(void)
{
    struct queue_state state;

    begin();
    for (unsigned i = 0; i < 5000; i++)
        enqueue_rename(i % 2 ? "/b" : "/a", i % 2 ? "/a" : "/b", true);
    queue_state(queues, 0, &state);
    check(state.pending < 1100);
    check(compares_tree("/a"));
    end();
}

/*
 * A tree is removed, then a file gets its name and is renamed. The backup still has the old tree.
 */
static void
who_waits_for_a_tree_waits_on_when_a_file_of_its_name_is_renamed(void)
{
    static const struct update updates[] = {
        { .seq = 1, .kind = PUT, .path = "/a/f" },
        { .seq = 2, .kind = REMOVE_TREE, .path = "/a" },
        { .seq = 3, .kind = PUT, .path = "/a" },
        { .seq = 4, .kind = RENAME, .path = "/a", .to = "/b" },
    };
    struct wait *wait = wait_new(1, 1, 2, 1);
    struct order order;

    begin();
    for (size_t i = 0; i < sizeof updates / sizeof *updates; i++)
        queue_add(queues, 0, &updates[i], updates[i].seq == 2 ? wait : NULL);
    while (queue_next(queues, 0, &order))
        if (strcmp(order.path, "/b") == 0)
            queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
    queues_primary_is_at(queues, 4, 4);
    check(wait->links);
    wait_free(wait);
    end();
}

/* Otherwise, the end of a change between the rename and the write would drop the pending write. */
static void
what_came_since_where_a_failed_rename_goes_is_pending_though_memory_has_no_room(void)
{
    char path[32];
    uint64_t pending_seq = 0;
    struct order order;

    begin();
    enqueue_rename("/a", "/b", false);
    check(queue_next(queues, 0, &order) && order.kind == RENAME);
    for (uint64_t seq = 3; seq < 3 + WINDOW; seq++) {
        snprintf(path, sizeof path, "/other/%u", (unsigned) seq);
        queue_add(queues, 0, &(struct update){ .seq = seq, .kind = PUT, .path = path }, NULL);
    }
    queue_add(queues, 0, &(struct update){ .seq = 1000, .kind = PUT, .path = "/b" }, NULL);
    queue_ended(queues, 0, order.attempt, REFUSED, CAUSE_NOT_FOUND, view_of("no"));
    while (queue_next(queues, 0, &order)) {
        if (strcmp(order.path, "/b") == 0)
            pending_seq = order.seq;
        queue_ended(queues, 0, order.attempt, DONE, CAUSE_NONE, view_of(""));
    }
    check(pending_seq == 1000);
    end();
}

static const struct test tests[] = {
    { "who waits for a tree waits on when a file of its name is renamed",
        who_waits_for_a_tree_waits_on_when_a_file_of_its_name_is_renamed },
    { "what the backup has is moved", what_the_backup_has_is_moved },
    { "what is in a tree that is still to be compared is not",
        what_is_in_a_tree_that_is_still_to_be_compared_is_not },
    { "what was compared while the answer was on its way is not",
        what_was_compared_while_the_answer_was_on_its_way_is_not },
    { "what was compared before it was promised is moved",
        what_was_compared_before_it_was_promised_is_moved },
    { "a rename that was not sent is pending as two trees, whatever came since",
        a_rename_that_was_not_sent_is_pending_as_two_trees_whatever_came_since },
    { "a rename is pending, though the removal of what stood there ends first",
        a_rename_is_pending_though_the_removal_of_what_stood_there_ends_first },
    { "what was renamed out of a tree is pending, though that is removed",
        what_was_renamed_out_of_a_tree_is_pending_though_that_is_removed },
    { "what a rename brings is moved on when it is there",
        what_a_rename_brings_is_moved_on_when_it_is_there },
    { "what is made again in a removed tree is not moved",
        what_is_made_again_in_a_removed_tree_is_not_moved },
    { "renames that make room for each other go together",
        renames_that_make_room_for_each_other_go_together },
    { "a backlog of renames does not grow for ever", a_backlog_of_renames_does_not_grow_for_ever },
    { "a tree is pending where a renamed file goes", a_tree_is_pending_where_a_renamed_file_goes },
    { "what came since where a failed rename goes is pending, though memory has no room",
        what_came_since_where_a_failed_rename_goes_is_pending_though_memory_has_no_room },
};

TEST_MAIN(tests)
