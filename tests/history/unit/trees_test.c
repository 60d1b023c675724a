#include "tests/check.h"
#include "tests/history/support/fixture.h"

#define PRIMARY (&fixture.primary)

/* Write /d/a and /d/b, acknowledged. */
static void
make_tree(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_line("e 11 1 done 1 0 0 none");
    add_line("b 12 2 0 put 20 /d/b -");
    add_line("e 13 2 done 2 0 0 none");
}

static void
add_tree(const char *top, bool has_a, bool has_b)
{
    char *a = memory_print("%s/a", top), *b = memory_print("%s/b", top);

    add_directory(PRIMARY, top);
    if (has_a)
        add_payload(PRIMARY, a, 1, 20);
    if (has_b)
        add_payload(PRIMARY, b, 2, 20);
    free(a);
    free(b);
}

static void
a_renamed_tree_is_at_its_new_name(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d /e");
    add_line("e 21 3 done 3 0 0 none");
    add_tree("/e", true, true);
    check(fixture_is_valid());
}

static void
a_renamed_tree_that_lost_a_file_is_found(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d /e");
    add_line("e 21 3 done 3 0 0 none");
    add_tree("/e", true, false);
    check(fixture_count(RULE_LOST) == 1);
}

static void
a_renamed_tree_with_both_names_is_found(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d /e");
    add_line("e 21 3 done 3 0 0 none");
    add_tree("/d", true, true);
    add_tree("/e", true, true);
    check(fixture_count(RULE_RESURRECTED) == 3);
}

static void
a_rename_without_an_answer_is_whole_or_not_at_all(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d /e");
    add_tree("/e", true, true);
    check(fixture_is_valid());

    make_tree();
    add_line("b 20 3 0 rename 0 /d /e");
    add_tree("/d", true, true);
    check(fixture_is_valid());

    make_tree();
    add_line("b 20 3 0 rename 0 /d /e");
    add_tree("/d", true, false);
    add_tree("/e", false, true);
    check(fixture_count(RULE_HALF) > 0);
}

static void
a_write_that_failed_may_leave_the_directories_for_it(void)
{
    make_tree();
    add_line("b 20 3 0 put 20 /f/g/h -");
    add_line("e 21 3 retry 0 0 0 io");
    add_tree("/d", true, true);
    add_directory(PRIMARY, "/f");
    check(fixture_is_valid());

    make_tree();
    add_line("b 20 3 0 put 20 /f/g/h -");
    add_tree("/d", true, true);
    add_directory(PRIMARY, "/f");
    check(fixture_count(RULE_HALF) > 0);
}

static void
a_file_rename_without_an_answer_never_leaves_both_names_or_neither(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d/a /d/c");
    add_tree("/d", true, true);
    add_payload(PRIMARY, "/d/c", 1, 20);
    check(fixture_count(RULE_HALF) > 0);

    make_tree();
    add_line("b 20 3 0 rename 0 /d/a /d/c");
    add_tree("/d", false, true);
    check(fixture_count(RULE_HALF) > 0);

    make_tree();
    add_line("b 20 3 0 rename 0 /d/a /d/c");
    add_tree("/d", false, true);
    add_payload(PRIMARY, "/d/c", 1, 20);
    check(fixture_is_valid());
}

static void
a_rename_that_replaces_a_file_leaves_the_new_one(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d/a /d/b");
    add_line("e 21 3 done 3 0 0 none");
    add_tree("/d", false, false);
    add_payload(PRIMARY, "/d/b", 1, 20);
    check(fixture_is_valid());
}

static void
a_removed_tree_stays_removed(void)
{
    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    add_line("e 21 3 done 3 0 0 none");
    check(fixture_is_valid());

    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    add_line("e 21 3 done 3 0 0 none");
    add_tree("/d", false, true);
    check(fixture_count(RULE_RESURRECTED) == 2);
}

static void
a_tree_removal_without_an_answer_is_whole_or_not_at_all(void)
{
    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    add_tree("/d", true, false);
    check(fixture_count(RULE_HALF) > 0);

    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    check(fixture_is_valid());
}

static void
a_write_beside_a_tree_removal_may_come_before_or_after_it(void)
{
    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    add_line("b 21 4 1 put 20 /d/c -");
    add_line("e 22 4 done 4 0 0 none");
    add_directory(PRIMARY, "/d");
    add_payload(PRIMARY, "/d/c", 4, 20);
    check(fixture_is_valid());

    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    add_line("b 21 4 1 put 20 /d/c -");
    add_line("e 22 4 done 4 0 0 none");
    check(fixture_is_valid());
}

static void
an_unanswered_write_that_only_made_its_directory_is_half(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_directory(PRIMARY, "/d");
    check(fixture_count(RULE_HALF) == 1);
}

static void
a_rename_moves_all_possible_values_of_a_file(void)
{
    for (int is_there = 0; is_there <= 1; is_there++) {
        make_tree();
        add_line("b 20 3 0 append 5 /d/a -");
        add_line("b 30 4 1 rename 0 /d /e");
        add_line("e 31 4 done 4 0 0 none");
        add_tree("/e", false, true);
        if (is_there) {
            char bytes[25];
            payload_fill(1, 0, bytes, 20);
            payload_fill(3, 0, bytes + 20, 5);
            add_file(PRIMARY, "/e/a", bytes, 25);
        } else {
            add_payload(PRIMARY, "/e/a", 1, 20);
        }
        check(fixture_is_valid());
    }
}

static void
a_renamed_tree_does_not_decide_an_unanswered_removal(void)
{
    make_tree();
    add_line("b 20 3 0 remove_tree 0 /d -");
    add_line("b 30 4 1 rename 0 /d /e");
    add_line("e 31 4 done 4 0 0 none");
    add_line("b 40 5 1 put 20 /d/c -");
    add_line("e 41 5 done 5 0 0 none");
    add_tree("/e", true, true);
    check(fixture_is_valid());
}

static void
two_writes_without_an_answer_may_both_have_made_the_directory(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_line("b 11 2 1 put 20 /d/b -");
    add_line("m 15 kill");
    fixture_replay();
    add_directory(PRIMARY, "/d");
    add_payload(PRIMARY, "/d/b", 2, 20);
    fixture_check_primary(20);
    add_directory(&fixture.copies[0], "/d");
    add_payload(&fixture.copies[0], "/d/b", 2, 20);
    fixture_check_backups(21, 1);
    fixture_end();
    check(fixture.violations.total == 0);
}

static void
unanswered_operations_may_have_any_order(void)
{
    char bytes[25];

    make_tree();
    add_line("b 20 3 0 append 5 /d/c -");
    add_line("b 21 4 1 rename 0 /d/a /d/c");
    add_line("b 22 5 2 put 20 /d/c -");
    add_line("e 23 5 done 3 0 0 none");
    add_tree("/d", false, true);
    payload_fill(1, 0, bytes, 20);
    payload_fill(3, 0, bytes + 20, 5);
    add_file(PRIMARY, "/d/c", bytes, 25);
    check(fixture_is_valid());
}

/* Each rename may act on the result of the previous rename, even without a common path. */
static void
moves_without_an_answer_may_follow_each_other(void)
{
    fixture_begin();
    add_line("b 10 1 0 rename 0 /b /c");
    add_line("b 11 2 1 rename 0 /c /d");
    add_line("b 12 3 2 rename 0 /d /e");
    add_line("b 13 4 3 put 20 /b -");
    add_line("e 14 4 done 1 0 0 none");
    add_payload(PRIMARY, "/e", 4, 20);
    check(fixture_is_valid());
}

/*
 * A path has more outcomes than the checker keeps. The check is weaker, but gives no false alarm.
 */
static void
many_unanswered_writes_cause_no_false_alarm(void)
{
    char line[64];

    make_tree();
    add_line("b 19 9 0 rename 0 /d /e");
    for (unsigned id = 10; id < 20; id++) {
        snprintf(line, sizeof line, "b %u %u %u put 20 /d/a -", id + 10, id, id);
        add_line(line);
    }
    add_tree("/e", true, true);
    add_directory(PRIMARY, "/d");
    add_payload(PRIMARY, "/d/a", 15, 20);
    check(fixture_is_valid());
}

static void
directories_left_by_a_failure_do_not_excuse_half_a_move(void)
{
    make_tree();
    add_line("b 20 3 0 rename 0 /d/a /f/g");
    add_line("e 21 3 retry 0 0 0 io");
    add_tree("/d", false, true);
    add_directory(PRIMARY, "/f");
    check(fixture_count(RULE_HALF) == 1);

    make_tree();
    add_line("b 20 3 0 rename 0 /d/a /f/g");
    add_line("e 21 3 retry 0 0 0 io");
    add_tree("/d", true, true);
    add_directory(PRIMARY, "/f");
    check(fixture_is_valid());
}

static const struct test tests[] = {
    { "moves without an answer may follow each other",
        moves_without_an_answer_may_follow_each_other },
    { "many unanswered writes cause no false alarm", many_unanswered_writes_cause_no_false_alarm },
    { "directories left by a failure do not excuse half a move",
        directories_left_by_a_failure_do_not_excuse_half_a_move },
    { "a write that failed may leave the directories for it",
        a_write_that_failed_may_leave_the_directories_for_it },
    { "a renamed tree is at its new name", a_renamed_tree_is_at_its_new_name },
    { "a renamed tree that lost a file is found", a_renamed_tree_that_lost_a_file_is_found },
    { "a renamed tree with both names is found", a_renamed_tree_with_both_names_is_found },
    { "a rename without an answer is whole or not at all",
        a_rename_without_an_answer_is_whole_or_not_at_all },
    { "a file rename without an answer never leaves both names or neither",
        a_file_rename_without_an_answer_never_leaves_both_names_or_neither },
    { "a rename that replaces a file leaves the new one",
        a_rename_that_replaces_a_file_leaves_the_new_one },
    { "a removed tree stays removed", a_removed_tree_stays_removed },
    { "a tree removal without an answer is whole or not at all",
        a_tree_removal_without_an_answer_is_whole_or_not_at_all },
    { "a write beside a tree removal may come before or after it",
        a_write_beside_a_tree_removal_may_come_before_or_after_it },
    { "an unanswered write that only made its directory is half",
        an_unanswered_write_that_only_made_its_directory_is_half },
    { "a rename moves all possible values of a file",
        a_rename_moves_all_possible_values_of_a_file },
    { "a renamed tree does not decide an unanswered removal",
        a_renamed_tree_does_not_decide_an_unanswered_removal },
    { "two writes without an answer may both have made the directory",
        two_writes_without_an_answer_may_both_have_made_the_directory },
    { "unanswered operations may have any order", unanswered_operations_may_have_any_order },
};

TEST_MAIN(tests)
