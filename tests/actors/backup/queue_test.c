/* Cases that are too rare in the model: two changes that must not run concurrently. */

#include "actors/backup/queue.h"
#include "actors/backup/wait.h"
#include "base/clock.h"
#include "tests/actors/support/catalog_place.h"
#include "tests/check.h"

#include <unistd.h>

static struct queues *queues;
static struct order order;

static void
begin_queues(void)
{
    begin_catalog();
    queues = queues_new(&(struct queues_args){
        .catalog = catalog,
        .window_items = 100,
        .window_bytes = 1 << 20,
        .in_flight = 16,
        .first_attempt = 1,
        .seed = 1,
    });
    queues_add(queues, 7, "backup");
}

static void
end_queues(void)
{
    queues_free(&queues);
    end_catalog();
}

static void
enqueue_put(uint64_t seq, const char *path)
{
    struct body body;

    body_copy(&body, view_of("content"));
    queue_add(queues, 0,
        &(struct update){ .seq = seq, .kind = PUT, .path = path, .size = 7, .body = &body }, NULL);
    body_clear(&body);
}

static uint64_t
end_well(uint64_t attempt)
{
    return queue_ended(queues, 0, attempt, DONE, CAUSE_NONE, view_of(""));
}

static void
two_versions_of_a_path_come_one_after_the_other(void)
{
    uint64_t first;

    begin_queues();
    enqueue_put(1, "/f");
    check(queue_next(queues, 0, &order) && order.seq == 1 && !order.is_barrier);
    first = order.attempt;
    enqueue_put(2, "/f");
    check(queue_next(queues, 0, &order) && order.seq == 2 && order.is_barrier);
    check(end_well(first) == 1);
    check(end_well(order.attempt) == 2);
    end_queues();
}

/* Otherwise, the caller of queue_due_ms would not sleep until the backup answers. */
static void
nothing_is_due_while_a_probe_is_under_way(void)
{
    begin_queues();
    for (uint64_t seq = 1; seq <= 4; seq++)
        enqueue_put(seq, (const char *const[]){ "/a", "/b", "/c", "/d" }[seq - 1]);
    for (int failure = 0; failure < 3; failure++) {
        check(queue_next(queues, 0, &order));
        queue_ended(queues, 0, order.attempt, RETRY, CAUSE_IO, view_of("it is down"));
    }
    check(queue_due_ms(queues, 0) < UINT64_MAX);
    while (!queue_next(queues, 0, &order))
        check(queue_due_ms(queues, 0) < UINT64_MAX);
    check(queue_due_ms(queues, 0) == UINT64_MAX);
    end_queues();
}

static void
a_rename_waits_for_what_it_moves(void)
{
    uint64_t put;

    begin_queues();
    enqueue_put(1, "/d/f");
    check(queue_next(queues, 0, &order) && order.kind == PUT);
    put = order.attempt;
    queue_add(queues, 0,
        &(struct update){ .seq = 2,
            .kind = RENAME,
            .path = "/d",
            .to = "/e",
            .is_directory = true },
        NULL);
    check(!queue_next(queues, 0, &order));
    check(end_well(put) == 1);
    check(queue_next(queues, 0, &order) && order.kind == RENAME && order.is_barrier);
    end_well(order.attempt);
    end_queues();
}

/* The old name may still have a version from before the unsent write. */
static void
a_file_renamed_before_it_was_sent_leaves_its_old_name(void)
{
    bool says_new = false, says_old = false;

    begin_queues();
    enqueue_put(1, "/a");
    queue_add(queues, 0,
        &(struct update){ .seq = 2, .kind = RENAME, .path = "/a", .to = "/b", .size = 7 }, NULL);
    while (queue_next(queues, 0, &order)) {
        says_new |= strcmp(order.path, "/b") == 0 && order.kind == PUT && order.body;
        says_old |= strcmp(order.path, "/a") == 0 && order.kind == SYNC_PATH;
        end_well(order.attempt);
    }
    check(says_new && says_old);
    end_queues();
}

/* ---- tree walks ------------------------------------------------------------------------------ */

/* A mode change carries no content, and the backup may have older content. */
static void
a_walk_brings_the_content_of_a_file_that_only_gets_a_mode(void)
{
    const char *path, *after;
    uint64_t tree;
    bool says_content = false;

    begin_queues();
    queue_resync(queues, 0, "/d", 1);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE);
    tree = order.attempt;
    queue_add(queues, 0, &(struct update){ .seq = 2, .kind = CHMOD, .path = "/d/f" }, NULL);
    check(queue_walk(queues, 0, &path, &after));
    queue_walk_found(queues, 0, "/d/f", 7);
    queue_walk_paged(queues, 0, false, view_of(""));
    end_well(tree);
    while (queue_next(queues, 0, &order)) {
        says_content |= strcmp(order.path, "/d/f") == 0 && order.kind == SYNC_PATH;
        end_well(order.attempt);
    }
    check(says_content);
    end_queues();
}

/* Also, the queue does not ask the primary repeatedly while the backup's part is in progress. */
static void
a_tree_that_cannot_be_read_stays_pending(void)
{
    const char *path, *after;
    struct queue_state state;

    begin_queues();
    queue_resync(queues, 0, "/", 1);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE);
    check(queue_walk(queues, 0, &path, &after));
    queue_walk_failed(queues, 0, REFUSED, CAUSE_PERMISSION_DENIED, view_of("/d: not readable"));
    check(!queue_walk(queues, 0, &path, &after));
    end_well(order.attempt);
    check(!queue_walk(queues, 0, &path, &after) && !queue_next(queues, 0, &order));
    queue_state(queues, 0, &state);
    check(state.pending == 1 && strcmp(state.reason, "/d: not readable") == 0);
    check(queue_due_ms(queues, 0) < UINT64_MAX);
    end_queues();
}

/* Every attempt walks the whole tree. */
static void
a_tree_that_cannot_be_read_is_tried_ever_more_seldom(void)
{
    const char *path, *after;

    for (int reads_it = 0; reads_it < 2; reads_it++) { /* the walk, or the backup's request */
        begin_queues();
        queue_resync(queues, 0, "/", 1);
        for (int round = 0; round < 2; round++) {
            while (!queue_next(queues, 0, &order))
                usleep(10000);
            check(queue_walk(queues, 0, &path, &after));
            if (reads_it)
                queue_walk_failed(queues, 0, REFUSED, CAUSE_PERMISSION_DENIED, view_of("no"));
            queue_ended(queues, 0, order.attempt, reads_it ? DONE : REFUSED,
                CAUSE_PERMISSION_DENIED, view_of("no"));
        }
        check(queue_due_ms(queues, 0) > clock_ms() + 1500);
        end_queues();
    }
}

static void
only_what_may_not_be_listed_is_tried_again(void)
{
    const char *path, *after;

    begin_queues();
    queue_resync(queues, 0, "/", 1);
    check(queue_next(queues, 0, &order) && queue_walk(queues, 0, &path, &after));
    check(queue_walk_closed(queues, 0, "/d", view_of("no")));
    check(!queue_passed(queues, 0, order.attempt, "/d", true, view_of("no")));
    queue_walk_paged(queues, 0, false, view_of("")); /* first count, then compare */
    check(queue_walk(queues, 0, &path, &after));
    queue_walk_paged(queues, 0, false, view_of(""));
    end_well(order.attempt);
    while (!queue_next(queues, 0, &order))
        usleep(10000);
    check(order.kind == SYNC_PRUNE && strcmp(order.path, "/d") == 0);
    end_queues();
}

/* ---- waits for a removed tree ---------------------------------------------------------------- */

/*
 * Change 2 removed a tree, by state, and change 3 created the tree again. The primary already had
 * change 3 when the backup's tree was compared. The comparison therefore kept the old content.
 */
static void
begin_removal(struct wait **wait)
{
    begin_queues();
    enqueue_put(1, "/d/f");
    *wait = wait_new(1, 1, 2, 1);
    queue_add(queues, 0, &(struct update){ .seq = 2, .kind = REMOVE_TREE, .path = "/d" }, *wait);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE);
    end_well(order.attempt);
}

static void
end_removal(struct wait *wait)
{
    wait_free(wait);
    end_queues();
}

/* The backup finds no file on the primary, and keeps its old version until the removal arrives. */
static void
a_copy_that_a_removal_overtook_acknowledges_nothing(void)
{
    struct wait *wait = wait_new(1, 1, 1, 1);
    uint64_t copy;

    begin_queues();
    queue_add(queues, 0, &(struct update){ .seq = 1, .kind = PUT, .path = "/d/f" }, wait);
    check(queue_next(queues, 0, &order));
    copy = order.attempt;
    queue_add(queues, 0, &(struct update){ .seq = 2, .kind = REMOVE_TREE, .path = "/d" }, NULL);
    check(queue_next(queues, 0, &order) && order.is_barrier);
    queue_overtaken(queues, 0, copy, "/d/f");
    end_well(copy);
    check(wait_acked(wait) == 0);
    end_well(order.attempt);
    check(queue_next(queues, 0, &order) && strcmp(order.path, "/d/f") == 0);
    end_well(order.attempt);
    check(wait_acked(wait) == 1);
    end_removal(wait);
}

/* Retries change the order, so the backup may still have a removed file of the directory. */
static void
an_empty_directory_waits_only_for_older_removals(void)
{
    const struct update empty = { .seq = 2,
        .kind = REMOVE_TREE,
        .path = "/d",
        .is_directory = true,
        .is_applied = true };

    for (int is_older = 0; is_older <= 1; is_older++) {
        const uint64_t seq = is_older ? 1 : 3;
        uint64_t file, directory;

        begin_queues();
        queue_compare(queues, 0, &empty, NULL);
        queue_add(queues, 0, &(struct update){ .seq = seq, .kind = REMOVE, .path = "/d/f" }, NULL);
        check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE && !order.removes);
        directory = order.attempt;
        check(queue_next(queues, 0, &order));
        file = order.attempt;
        queue_overtaken(queues, 0, directory, "/d/f");
        end_well(directory);
        end_well(file);
        check(queue_will_change(queues, 0, 0, "/d") == is_older);
        end_queues();
    }
}

static void
a_directory_arrives_although_its_removal_was_refused(void)
{
    const char *path, *after;

    begin_queues();
    queue_add(queues, 0, &(struct update){ .seq = 1, .kind = MKDIR, .path = "/d" }, NULL);
    queue_compare(queues, 0,
        &(struct update){ .seq = 2, .kind = REMOVE_TREE, .path = "/d", .is_directory = true },
        NULL);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE && !order.removes);
    end_well(order.attempt);
    check(queue_walk(queues, 0, &path, &after) && strcmp(path, "/d") == 0);
    end_queues();
}

/* A checkpoint may save a row that is newer than the first change that recovery repeats. */
static void
a_repeated_removal_keeps_the_newer_directory_pending(void)
{
    const struct update made = { .seq = 2, .kind = MKDIR, .path = "/d" };
    const char *path, *after;

    begin_queues();
    queue_add_again(queues, 0, &made);
    queue_compare(queues, 0,
        &(struct update){ .seq = 1,
            .kind = REMOVE_TREE,
            .path = "/d",
            .is_directory = true,
            .is_applied = true },
        NULL);
    queue_add_again(queues, 0, &made);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE && !order.removes);
    end_well(order.attempt);
    check(queue_walk(queues, 0, &path, &after) && strcmp(path, "/d") == 0);
    end_queues();
}

static void
a_refused_removal_removes_nothing_when_the_parent_moves(void)
{
    begin_queues();
    queue_compare(queues, 0,
        &(struct update){ .seq = 1, .kind = REMOVE_TREE, .path = "/p/d", .is_directory = true },
        NULL);
    queue_add(queues, 0,
        &(struct update){ .seq = 2,
            .kind = RENAME,
            .path = "/p",
            .to = "/q",
            .is_directory = true },
        NULL);
    check(queue_next(queues, 0, &order) && order.kind == RENAME);
    end_well(order.attempt);
    check(queue_next(queues, 0, &order) && strcmp(order.path, "/q/d") == 0 && !order.removes);
    end_queues();
}

static void
a_tree_is_not_gone_before_what_was_kept_of_it_is_replaced(void)
{
    struct wait *wait;

    begin_removal(&wait);
    queues_primary_is_at(queues, 3, 2);
    check(wait_acked(wait) == 0); /* the primary may have change 3 without an answer yet */
    enqueue_put(3, "/d/f");
    enqueue_put(4, "/e");
    queues_primary_is_at(queues, 5, 4);
    check(wait_acked(wait) == 0);
    check(queue_next(queues, 0, &order) && order.seq == 3);
    end_well(order.attempt);
    check(wait_acked(wait) == 1); /* although other paths are pending and 5 has no answer */
    end_removal(wait);
}

static void
a_tree_is_gone_when_nothing_of_it_can_have_been_kept(void)
{
    struct wait *wait;

    begin_removal(&wait);
    queues_primary_is_at(queues, 3, 3);
    check(wait_acked(wait) == 1);
    end_removal(wait);
}

/* The same test for a tree that is compared with its whole content. */
static void
a_tree_that_was_walked_is_there_with_what_came_meanwhile(void)
{
    const char *path, *after;
    struct wait *wait;

    begin_queues();
    wait = wait_new(1, 1, 2, 1);
    queue_compare(queues, 0, &(struct update){ .seq = 2, .kind = REMOVE_TREE, .path = "/d" }, wait);
    check(queue_next(queues, 0, &order) && order.kind == SYNC_PRUNE);
    check(queue_walk(queues, 0, &path, &after));
    queue_walk_failed(queues, 0, REFUSED, CAUSE_NOT_FOUND, view_of("nothing is there"));
    end_well(order.attempt);
    queues_primary_is_at(queues, 3, 2);
    check(wait_acked(wait) == 0);
    enqueue_put(3, "/d/f");
    queues_primary_is_at(queues, 3, 3);
    check(wait_acked(wait) == 0);
    check(queue_next(queues, 0, &order) && order.seq == 3);
    end_well(order.attempt);
    check(wait_acked(wait) == 1);
    end_removal(wait);
}

/*
 * Prune and walk all pending trees, and find a file in "/e". Then sync the pending paths by state.
 */
static void
catch_up(uint64_t newest_seq)
{
    const char *path, *after;

    while (queue_next(queues, 0, &order) && order.seq < newest_seq) {
        end_well(order.attempt);
        if (!queue_walk(queues, 0, &path, &after))
            continue;
        if (strcmp(path, "/e") == 0)
            queue_walk_found(queues, 0, "/e/f", 7);
        queue_walk_paged(queues, 0, false, view_of(""));
    }
}

/*
 * The file may change or disappear before the backup gets it. An old mode change then has no file.
 */
static void
what_goes_on_while_it_is_copied_is_no_failure(void)
{
    static const struct {
        enum change_kind kind;
        enum cause cause;
        uint64_t failures;
    } rows[] = {
        { PUT, CAUSE_BUSY, 0 },
        { CHMOD, CAUSE_NOT_FOUND, 0 },
        { RENAME, CAUSE_NOT_FOUND, 0 },
        { PUT, CAUSE_NOT_FOUND, 1 },
        { CHMOD, CAUSE_IO, 1 },
    };
    struct queue_state state;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin_queues();
        queue_add(queues, 0,
            &(struct update){ .seq = 1, .kind = rows[i].kind, .path = "/a", .to = "/b" }, NULL);
        check(queue_next(queues, 0, &order));
        check(queue_is_fault(queues, 0, order.attempt, rows[i].cause) == rows[i].failures);
        queue_ended(queues, 0, order.attempt, REFUSED, rows[i].cause, view_of("not so"));
        queue_state(queues, 0, &state);
        check(state.failures == rows[i].failures && state.pending > 0);
        end_queues();
    }
}

/* Otherwise, a backup would be down forever if it lacks only files that it refuses. */
static void
a_backup_that_refuses_is_not_down(void)
{
    struct queue_state state;

    begin_queues();
    queue_add(queues, 0, &(struct update){ .seq = 1, .kind = PUT, .path = "/a", .size = 9 }, NULL);
    for (unsigned i = 0; !queue_is_down(queues, 0); i++) {
        check(i < 100);
        usleep(10000);
        if (queue_next(queues, 0, &order))
            queue_ended(queues, 0, order.attempt, RETRY, CAUSE_IO, view_of("no answer"));
    }
    while (!queue_next(queues, 0, &order))
        usleep(1000);
    queue_ended(queues, 0, order.attempt, REFUSED, CAUSE_TOO_LARGE, view_of("too large"));
    queue_state(queues, 0, &state);
    check(!queue_is_down(queues, 0) && state.dead == 1);
    end_queues();
}

/* Some path is always pending, but the awaited paths are complete. */
static void
a_directory_that_moved_by_state_is_there_under_any_load(bool has_failed)
{
    const struct update rename = { .seq = 2,
        .kind = RENAME,
        .path = "/d",
        .to = "/e",
        .is_directory = true };
    struct wait *wait = wait_new(1, 1, 2, 1);

    begin_queues();
    if (has_failed) {
        queue_add(queues, 0, &rename, wait);
        check(queue_next(queues, 0, &order) && order.kind == RENAME);
        queue_ended(queues, 0, order.attempt, REFUSED, CAUSE_NOT_FOUND, view_of("not there"));
    } else {
        queue_compare(queues, 0, &rename, wait);
    }
    for (uint64_t seq = 3; seq < 10; seq++) {
        char other[] = "/other0";

        other[6] = (char) ('0' + seq);
        enqueue_put(seq, other);
        check(wait_acked(wait) == 0 || seq > 4);
        catch_up(seq);
        queues_primary_is_at(queues, seq, seq);
    }
    check(wait_acked(wait) == 1);
    wait_free(wait);
    end_queues();
}

static void
a_directory_that_is_compared_is_there_under_any_load(void)
{
    a_directory_that_moved_by_state_is_there_under_any_load(false);
}

static void
a_directory_whose_rename_failed_is_there_under_any_load(void)
{
    a_directory_that_moved_by_state_is_there_under_any_load(true);
}

static void
a_path_found_while_it_is_sent_leaves_no_row(void)
{
    struct update found = { .seq = 1, .kind = PUT, .path = "/f", .size = 7 };
    uint64_t first;

    begin_queues();
    enqueue_put(1, "/f");
    check(queue_next(queues, 0, &order));
    first = order.attempt;
    check(queues_save(queues, SIZE_MAX, &catalog_report) == DONE && lacks(7, "/f"));
    queue_compare(queues, 0, &found, NULL);
    end_well(first);
    check(queue_next(queues, 0, &order));
    end_well(order.attempt);
    check(!lacks(7, "/f"));
    end_queues();
}

/* The previous seq may belong to a different path. A start would then consider that path done. */
static void
a_path_found_while_it_is_sent_is_no_change(void)
{
    const struct update found = { .seq = 1, .kind = PUT, .path = "/f", .size = 7 };
    uint64_t second;

    begin_queues();
    enqueue_put(1, "/other");
    enqueue_put(2, "/f");
    check(queue_next(queues, 0, &order) && queue_next(queues, 0, &order) && order.seq == 2);
    second = order.attempt;
    queue_compare(queues, 0, &found, NULL);
    check(end_well(second) != 1);
    end_queues();
}

static void
note_target(void *context, const struct target *target)
{
    *(uint64_t *) context = *(uint64_t *) context * 10 + target->seq;
}

static void
a_path_is_told_once(void)
{
    uint64_t seqs = 0;

    begin_queues();
    enqueue_put(1, "/a");
    check(queue_next(queues, 0, &order));
    enqueue_put(2, "/a");
    enqueue_put(3, "/b");
    check(queue_targets(queues, 0, "/", "", 9, note_target, &seqs) == 2 && seqs == 23);
    end_queues();
}

static const struct test tests[] = {
    { "a copy that a removal overtook acknowledges nothing",
        a_copy_that_a_removal_overtook_acknowledges_nothing },
    { "a backup that refuses is not down", a_backup_that_refuses_is_not_down },
    { "a path is told once", a_path_is_told_once },
    { "what goes on while it is copied is no failure",
        what_goes_on_while_it_is_copied_is_no_failure },
    { "two versions of a path come one after the other",
        two_versions_of_a_path_come_one_after_the_other },
    { "nothing is due while a probe is under way", nothing_is_due_while_a_probe_is_under_way },
    { "a rename waits for what it moves", a_rename_waits_for_what_it_moves },
    { "a file renamed before it was sent leaves its old name",
        a_file_renamed_before_it_was_sent_leaves_its_old_name },
    { "an empty directory waits only for older removals",
        an_empty_directory_waits_only_for_older_removals },
    { "a directory arrives although its removal was refused",
        a_directory_arrives_although_its_removal_was_refused },
    { "a repeated removal keeps the newer directory pending",
        a_repeated_removal_keeps_the_newer_directory_pending },
    { "a refused removal removes nothing when the parent moves",
        a_refused_removal_removes_nothing_when_the_parent_moves },
    { "a tree is not gone before what was kept of it is replaced",
        a_tree_is_not_gone_before_what_was_kept_of_it_is_replaced },
    { "a tree is gone when nothing of it can have been kept",
        a_tree_is_gone_when_nothing_of_it_can_have_been_kept },
    { "a walk brings the content of a file that only gets a mode",
        a_walk_brings_the_content_of_a_file_that_only_gets_a_mode },
    { "only what may not be listed is tried again", only_what_may_not_be_listed_is_tried_again },
    { "a tree that cannot be read stays pending", a_tree_that_cannot_be_read_stays_pending },
    { "a tree that cannot be read is tried ever more seldom",
        a_tree_that_cannot_be_read_is_tried_ever_more_seldom },
    { "a directory that is compared is there under any load",
        a_directory_that_is_compared_is_there_under_any_load },
    { "a directory whose rename failed is there under any load",
        a_directory_whose_rename_failed_is_there_under_any_load },
    { "a tree that was walked is there with what came meanwhile",
        a_tree_that_was_walked_is_there_with_what_came_meanwhile },
    { "a path found while it is sent is no change by itself",
        a_path_found_while_it_is_sent_is_no_change },
    { "a path found while it is sent leaves no row", a_path_found_while_it_is_sent_leaves_no_row },
};

TEST_MAIN(tests)
