/* If a backup cannot apply a rename, the old name stays until the new name exists. */

#include "base/clock.h"
#include "tests/actors/support/queue_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <string.h>

enum { WINDOW = 16, ROUNDS = 20, STEPS = 30, SEEDS = 20000 };

static void
rename_while_away(const char *from, const char *to, bool is_directory)
{
    queue_add_again(queues, 0,
        &(struct update){ .seq = 2,
            .kind = RENAME,
            .path = from,
            .to = to,
            .is_directory = is_directory });
}

/* Refuse the new name for a long time. True if the queue sent any order for the old name. */
static bool
old_is_touched_while_new_is_refused(const char *from, const char *to)
{
    bool is_touched = false;

    for (int round = 0; round < ROUNDS; round++) {
        while (queue_next(queues, 0, &queue_order)) {
            is_touched = is_touched || strcmp(queue_order.path, from) == 0;
            check(is_touched || strcmp(queue_order.path, to) == 0);
            queue_ended(queues, 0, queue_order.attempt, REFUSED, CAUSE_INVALID_PATH,
                view_of("no such name"));
        }
        still_clock_pass_ms(QUARANTINE_MS / 3);
    }
    return is_touched;
}

static void
new_arrives_and_old_goes(const char *from, const char *to)
{
    still_clock_pass_ms(2 * QUARANTINE_MS);
    await_order();
    check(strcmp(queue_order.path, to) == 0);
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(queue_next(queues, 0, &queue_order) && strcmp(queue_order.path, from) == 0);
    queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(!queue_next(queues, 0, &queue_order) && queue_due_ms(queues, 0) == UINT64_MAX);
}

static void
an_old_copy_stays_until_the_new_one_is_there(void)
{
    begin_queues(WINDOW);
    rename_while_away("/report", "/report 10:30", false);
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    new_arrives_and_old_goes("/report", "/report 10:30");
    end_queues();
}

static void
also_after_a_rename_that_was_refused(void)
{
    begin_queues(WINDOW);
    queue_add(queues, 0,
        &(struct update){ .seq = 2, .kind = RENAME, .path = "/report", .to = "/report 10:30" },
        NULL);
    check(queue_next(queues, 0, &queue_order) && queue_order.kind == RENAME);
    queue_ended(queues, 0, queue_order.attempt, REFUSED, CAUSE_INVALID_PATH, view_of("no"));
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    new_arrives_and_old_goes("/report", "/report 10:30");
    end_queues();
}

static void
also_after_a_restart(void)
{
    begin_queues(WINDOW);
    rename_while_away("/report", "/report 10:30", false);
    follow_queues(WINDOW);
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    follow_queues(WINDOW);
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    new_arrives_and_old_goes("/report", "/report 10:30");
    end_queues();
}

/* The files of a compared tree arrive individually. */
static void
an_old_tree_stays_until_all_of_the_new_one_is_there(void)
{
    const char *path, *after;
    int refused = 0;

    begin_queues(WINDOW);
    rename_while_away("/old", "/new", true);
    for (int round = 0; round < ROUNDS; round++, still_clock_pass_ms(QUARANTINE_MS / 3)) {
        while (queue_next(queues, 0, &queue_order)) {
            const bool is_file = strcmp(queue_order.path, "/new/a:b") == 0;

            check(is_file || strcmp(queue_order.path, "/new") == 0);
            refused += is_file;
            queue_ended(queues, 0, queue_order.attempt, is_file ? REFUSED : DONE,
                is_file ? CAUSE_INVALID_PATH : CAUSE_NONE, view_of("no such name"));
            if (!queue_walk(queues, 0, &path, &after))
                continue;
            queue_walk_found(queues, 0, "/new/a:b", 1);
            queue_walk_paged(queues, 0, false, view_of(""));
        }
    }
    check(refused > 1);
    end_queues();
}

/* The new files were written again, so their rows come after all the old names. */
static void
many_old_names_leave_room_for_the_new_ones(void)
{
    struct queue_state state = { .pending = 1 };
    char from[16], to[16];

    begin_queues(WINDOW);
    for (unsigned seq = 1; seq <= 4 * WINDOW; seq++) {
        const bool renames = seq <= 2 * WINDOW;

        snprintf(from, sizeof from, "/old%u", seq);
        snprintf(to, sizeof to, "/new%u", renames ? seq : seq - 2 * WINDOW);
        queue_add_again(queues, 0,
            &(struct update){ .seq = seq,
                .kind = renames ? RENAME : PUT,
                .path = renames ? from : to,
                .to = renames ? to : NULL });
    }
    for (unsigned steps = 0; state.pending > 0; steps++) {
        check(steps < 100 * WINDOW);
        while (queue_next(queues, 0, &queue_order))
            queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
        still_clock_pass_ms(QUARANTINE_MS / 3);
        queue_state(queues, 0, &state);
    }
    end_queues();
}

static bool
drains(void)
{
    struct queue_state state;
    const char *path, *after;

    for (int round = 0; round < ROUNDS; round++, still_clock_pass_ms(QUARANTINE_MS / 3))
        while (queue_next(queues, 0, &queue_order)) {
            queue_ended(queues, 0, queue_order.attempt, DONE, CAUSE_NONE, view_of(""));
            if (queue_walk(queues, 0, &path, &after))
                queue_walk_paged(queues, 0, false, view_of(""));
        }
    queue_state(queues, 0, &state);
    return state.pending == 0;
}

/* Random renames of directories on two levels, with attempts, checkpoints and restarts. */
static void
move_around(unsigned seed, uint64_t *seq)
{
    static const char *const names[] = { "/a", "/b", "/c", "/a/s", "/b/s", "/c/s" };
    bool exists[] = { true, true, false, true, false, false };
    struct report report;

    for (unsigned i = 0; i < STEPS; i++) {
        const int step = rand_r(&seed) % 16, from = rand_r(&seed) % 6;
        const int to = from / 3 * 3 + rand_r(&seed) % 3;

        if (step == 0) {
            follow_queues(WINDOW);
        } else if (step == 1) {
            check(queues_save(queues, SIZE_MAX, &report) == DONE);
        } else if (step == 2) {
            queue_next(queues, 0, &queue_order);
        } else if (exists[from] && !exists[to]) {
            queue_add(queues, 0,
                &(struct update){ .seq = ++*seq,
                    .kind = RENAME,
                    .path = names[from],
                    .to = names[to],
                    .is_directory = true },
                NULL);
            exists[to] = exists[to % 3] = true;
            exists[3 + to % 3] = exists[3 + from % 3];
            exists[from] = exists[3 + from % 3] = false;
        }
    }
    follow_queues(WINDOW);
}

static void
old_names_do_not_wait_for_each_other(void)
{
    uint64_t seq = 0;

    begin_queues(WINDOW);
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        move_around(seed, &seq);
        check(drains());
    }
    end_queues();
}

static const struct test tests[] = {
    { "an old copy stays until the renamed one is there",
        an_old_copy_stays_until_the_new_one_is_there },
    { "also after a rename that was refused", also_after_a_rename_that_was_refused },
    { "old names do not wait for each other", old_names_do_not_wait_for_each_other },
    { "also after a restart", also_after_a_restart },
    { "an old tree stays until all of the renamed one is there",
        an_old_tree_stays_until_all_of_the_new_one_is_there },
    { "many old names leave room for the new ones", many_old_names_leave_room_for_the_new_ones },
};

TEST_MAIN(tests)
