/* If a backup cannot apply a rename, the old name stays until the new name exists. */

#include "base/clock.h"
#include "tests/actors/support/ledger_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <string.h>

enum { WINDOW = 16, ROUNDS = 20 };

static void
rename_while_away(const char *from, const char *to, bool is_directory)
{
    ledger_promise_again(ledger, 0,
        &(struct promise){ .seq = 2,
            .kind = RENAME,
            .path = from,
            .to = to,
            .is_directory = is_directory });
}

/* Refuse the new name for a long time. True if the ledger sent any order for the old name. */
static bool
old_is_touched_while_new_is_refused(const char *from, const char *to)
{
    bool is_touched = false;

    for (int round = 0; round < ROUNDS; round++) {
        while (ledger_next(ledger, 0, &ledger_order)) {
            is_touched = is_touched || strcmp(ledger_order.path, from) == 0;
            check(is_touched || strcmp(ledger_order.path, to) == 0);
            ledger_ended(ledger, 0, ledger_order.attempt, REFUSED, CAUSE_INVALID_PATH,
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
    check(strcmp(ledger_order.path, to) == 0);
    ledger_ended(ledger, 0, ledger_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(ledger_next(ledger, 0, &ledger_order) && strcmp(ledger_order.path, from) == 0);
    ledger_ended(ledger, 0, ledger_order.attempt, DONE, CAUSE_NONE, view_of(""));
    check(!ledger_next(ledger, 0, &ledger_order) && ledger_due_ms_of(ledger, 0) == UINT64_MAX);
}

static void
an_old_copy_stays_until_the_new_one_is_there(void)
{
    begin_ledger(WINDOW);
    rename_while_away("/report", "/report 10:30", false);
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    new_arrives_and_old_goes("/report", "/report 10:30");
    end_ledger();
}

static void
also_after_a_rename_that_was_refused(void)
{
    begin_ledger(WINDOW);
    ledger_promise(ledger, 0,
        &(struct promise){ .seq = 2, .kind = RENAME, .path = "/report", .to = "/report 10:30" },
        NULL);
    check(ledger_next(ledger, 0, &ledger_order) && ledger_order.kind == RENAME);
    ledger_ended(ledger, 0, ledger_order.attempt, REFUSED, CAUSE_INVALID_PATH, view_of("no"));
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    new_arrives_and_old_goes("/report", "/report 10:30");
    end_ledger();
}

static void
also_after_a_restart(void)
{
    begin_ledger(WINDOW);
    rename_while_away("/report", "/report 10:30", false);
    follow_ledger(WINDOW);
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    follow_ledger(WINDOW);
    check(!old_is_touched_while_new_is_refused("/report", "/report 10:30"));
    new_arrives_and_old_goes("/report", "/report 10:30");
    end_ledger();
}

/* The files of a compared tree arrive individually. */
static void
an_old_tree_stays_until_all_of_the_new_one_is_there(void)
{
    const char *path, *after;
    int refused = 0;

    begin_ledger(WINDOW);
    rename_while_away("/old", "/new", true);
    for (int round = 0; round < ROUNDS; round++, still_clock_pass_ms(QUARANTINE_MS / 3)) {
        while (ledger_next(ledger, 0, &ledger_order)) {
            const bool is_file = strcmp(ledger_order.path, "/new/a:b") == 0;

            check(is_file || strcmp(ledger_order.path, "/new") == 0);
            refused += is_file;
            ledger_ended(ledger, 0, ledger_order.attempt, is_file ? REFUSED : DONE,
                is_file ? CAUSE_INVALID_PATH : CAUSE_NONE, view_of("no such name"));
            if (!ledger_walk(ledger, 0, &path, &after))
                continue;
            ledger_walk_found(ledger, 0, "/new/a:b", 1);
            ledger_walk_paged(ledger, 0, false, view_of(""));
        }
    }
    check(refused > 1);
    end_ledger();
}

/* The new files were written again, so their rows come after all the old names. */
static void
many_old_names_leave_room_for_the_new_ones(void)
{
    struct ledger_state state = { .pending = 1 };
    char from[16], to[16];

    begin_ledger(WINDOW);
    for (unsigned seq = 1; seq <= 4 * WINDOW; seq++) {
        const bool renames = seq <= 2 * WINDOW;

        snprintf(from, sizeof from, "/old%u", seq);
        snprintf(to, sizeof to, "/new%u", renames ? seq : seq - 2 * WINDOW);
        ledger_promise_again(ledger, 0,
            &(struct promise){ .seq = seq,
                .kind = renames ? RENAME : PUT,
                .path = renames ? from : to,
                .to = renames ? to : NULL });
    }
    for (unsigned steps = 0; state.pending > 0; steps++) {
        check(steps < 100 * WINDOW);
        while (ledger_next(ledger, 0, &ledger_order))
            ledger_ended(ledger, 0, ledger_order.attempt, DONE, CAUSE_NONE, view_of(""));
        still_clock_pass_ms(QUARANTINE_MS / 3);
        ledger_state(ledger, 0, &state);
    }
    end_ledger();
}

static const struct test tests[] = {
    { "an old copy stays until the renamed one is there",
        an_old_copy_stays_until_the_new_one_is_there },
    { "also after a rename that was refused", also_after_a_rename_that_was_refused },
    { "also after a restart", also_after_a_restart },
    { "an old tree stays until all of the renamed one is there",
        an_old_tree_stays_until_all_of_the_new_one_is_there },
    { "many old names leave room for the new ones", many_old_names_leave_room_for_the_new_ones },
};

TEST_MAIN(tests)
