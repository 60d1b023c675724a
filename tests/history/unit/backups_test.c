#include "tests/check.h"
#include "tests/history/support/trial.h"

#define COPY(i) (&trial.copies[i])

/* Write three versions of /a: ids 1, 2, 3. */
static void
write_three(const char *acks)
{
    char line[64];

    trial_begin();
    for (unsigned i = 1; i <= 3; i++) {
        snprintf(line, sizeof line, "b %u0 %u 0 put 20 /a -", i, i);
        says(line);
        snprintf(line, sizeof line, "e %u1 %u done %u %s none", i, i, i, acks);
        says(line);
    }
    trial_replay();
}

static void
a_backup_may_be_behind_and_catch_up(void)
{
    write_three("0 0");
    trial_see_backups(100, 1);
    hold_payload(COPY(0), "/a", 2, 20);
    trial_see_backups(101, 1);
    hold_payload(COPY(0), "/a", 3, 20);
    trial_see_backups(102, 1);
    trial_end();
    check(trial.verdict.total == 0);
}

static void
a_backup_never_goes_back(void)
{
    write_three("0 0");
    hold_payload(COPY(0), "/a", 2, 20);
    trial_see_backups(100, 1);
    hold_payload(COPY(0), "/a", 1, 20);
    trial_see_backups(101, 1);
    trial_end();
    check(trial.verdict.counts[RULE_WENT_BACK] == 1);
}

static void
a_backup_never_loses_what_it_had(void)
{
    write_three("0 0");
    hold_payload(COPY(0), "/a", 2, 20);
    trial_see_backups(100, 1);
    trial_see_backups(101, 1);
    trial_end();
    check(trial.verdict.counts[RULE_WENT_BACK] == 1);
}

/*
 * Count the violations of a rename.  The backup has /a, and then a client renames /a to /b.  `kept`
 * is the later name there; or NULL.
 */
static size_t
destroyed_by_rename(const char *kept, bool is_acked)
{
    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says(is_acked ? "e 11 1 done 1 1 1 none" : "e 11 1 done 1 0 0 none");
    says("b 20 2 0 rename 0 /a /b");
    says("e 21 2 done 2 0 0 none");
    trial_replay();
    if (!is_acked) {
        hold_payload(COPY(0), "/a", 1, 20);
        trial_see_backups(15, 1);
    }
    if (kept)
        hold_payload(COPY(0), kept, 1, 20);
    trial_see_backups(100, 1);
    trial_end();
    check(trial.verdict.total == trial.verdict.counts[RULE_DESTROYED]);
    return trial.verdict.total;
}

static void
a_rename_destroys_no_copy(void)
{
    for (int is_acked = false; is_acked <= true; is_acked++) {
        check(destroyed_by_rename("/a", is_acked) == 0);
        check(destroyed_by_rename("/b", is_acked) == 0);
        check(destroyed_by_rename("/.knarr-prior/0123", is_acked) == 0);
        check(destroyed_by_rename(NULL, is_acked) == 1);
    }
}

static void
a_backup_never_holds_what_the_primary_never_had(void)
{
    write_three("0 0");
    hold_payload(COPY(0), "/a", 9, 20);
    trial_see_backups(100, 1);
    hold_payload(COPY(0), "/b", 1, 20);
    trial_see_backups(101, 1);
    trial_end();
    check(trial.verdict.counts[RULE_NEVER_THERE] == 2);
}

/*
 * Count the violations for 20 bytes, and 12 appended bytes, of which the backup has `length` - 20.
 * `wrong` may name a byte.
 */
static size_t
begun_append(const char *end, size_t length, size_t wrong, bool is_after_cut)
{
    char bytes[40] = { 0 };

    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says("e 11 1 done 1 1 1 none");
    says("b 20 2 0 append 12 /a -");
    says(end);
    trial_replay();
    payload_fill(1, 0, bytes, 20);
    payload_fill(2, 0, bytes + 20, 12);
    bytes[wrong] ^= 1;
    hold(COPY(0), "/a", bytes, length);
    trial_see_copies(100, 1, is_after_cut);
    trial_end();
    return trial.verdict.total;
}

static void
a_backup_may_hold_the_start_of_an_append_that_it_has_not_acknowledged(void)
{
    const char *pending = "e 21 2 done 2 0 0 none", *acknowledged = "e 21 2 done 2 1 1 none";

    check(begun_append(pending, 25, 39, false) == 0);
    check(begun_append(pending, 25, 22, true) == 0);
    check(begun_append(pending, 25, 22, false) > 0);
    check(begun_append(pending, 25, 3, false) > 0);
    check(begun_append(pending, 19, 39, true) > 0);
    check(begun_append(pending, 33, 39, true) > 0);
    check(begun_append(acknowledged, 25, 39, false) > 0);
    check(begun_append(acknowledged, 32, 22, true) > 0);
}

static void
a_busy_backup_holds_what_was_there_at_some_time(void)
{
    for (uint64_t id = 2; id <= 9; id += 7) {
        write_three("0 0");
        hold_payload(&trial.primary, "/a", 3, 20);
        trial_see_primary(100);
        hold_payload(COPY(0), "/a", id, 20);
        replay_see_busy(&trial.replay, "one", COPY(0));
        snapshot_free(COPY(0));
        trial_end();
        check(trial.verdict.counts[RULE_NEVER_THERE] == (id == 9));
        check(trial.verdict.total == (id == 9));
    }
}

static void
a_backup_never_holds_a_write_that_did_not_happen(void)
{
    for (uint64_t on_primary = 1; on_primary <= 2; on_primary++) {
        trial_begin();
        says("b 10 1 0 put 20 /a -");
        says("e 11 1 done 1 0 0 none");
        says("b 20 2 0 put 20 /a -");
        says("m 25 kill");
        trial_replay();
        hold_payload(&trial.primary, "/a", on_primary, 20);
        trial_see_primary(30);
        hold_payload(COPY(0), "/a", 2, 20);
        trial_see_backups(31, 1);
        trial_end();
        check(trial.verdict.counts[RULE_NEVER_THERE] == (on_primary == 1));
        check(trial.verdict.total == (on_primary == 1));
    }
}

/* The unanswered rename, if applied, would have moved the same file to the same path. */
static void
a_busy_backup_holds_what_one_of_two_moves_brought(void)
{
    trial_begin();
    says("b 10 1 0 put 20 /d/a -");
    says("e 11 1 done 1 0 0 none");
    says("b 20 2 0 rename 0 /d /e");
    says("m 25 kill");
    says("m 26 start");
    says("b 30 3 0 rename 0 /d/a /e/a");
    says("e 31 3 done 3 0 0 none");
    says("b 40 4 0 rename 0 /e/a /b");
    says("e 41 4 done 4 0 0 none");
    trial_replay();
    hold_directory(&trial.primary, "/d");
    hold_directory(&trial.primary, "/e");
    hold_payload(&trial.primary, "/b", 1, 20);
    trial_see_primary(100);
    hold_payload(COPY(0), "/e/a", 1, 20);
    replay_see_busy(&trial.replay, "one", COPY(0));
    snapshot_free(COPY(0));
    trial_end();
    check(trial.verdict.total == 0);
}

static void
as_many_backups_have_it_as_acknowledged_it(void)
{
    write_three("2 2");
    hold_payload(COPY(0), "/a", 3, 20);
    hold_payload(COPY(1), "/a", 3, 20);
    trial_see_backups(100, 3);
    trial_end();
    check(trial.verdict.total == 0);

    write_three("2 2");
    hold_payload(COPY(0), "/a", 3, 20);
    hold_payload(COPY(1), "/a", 2, 20);
    trial_see_backups(100, 3);
    trial_end();
    check(trial.verdict.counts[RULE_ACKS] == 1);
}

/* The old name still has the previous version. */
static void
what_gets_another_name_is_acknowledged_there(void)
{
    for (int is_moved = 0; is_moved <= 1; is_moved++) {
        trial_begin();
        says("b 10 1 0 put 20 /a -");
        says("e 11 1 done 1 0 0 none");
        says("b 20 2 0 put 20 /a -");
        says("e 21 2 done 2 1 1 none");
        if (is_moved)
            says("b 22 3 0 rename 0 /a /b");
        trial_replay();
        hold_payload(COPY(0), "/a", 1, 20);
        trial_see_backups(100, 1);
        trial_end();
        check(trial.verdict.counts[RULE_ACKS] == !is_moved);
    }
}

/* The first rename moves the file to the path, and the second rename moves the file away. */
static void
so_it_is_with_a_file_that_was_moved_there(void)
{
    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says("e 11 1 done 1 0 0 none");
    says("b 12 2 0 rename 0 /a /d/a");
    says("b 13 3 1 rename 0 /d/a /b");
    says("e 14 3 done 3 0 0 none");
    says("e 15 2 done 2 1 1 none");
    trial_replay();
    hold_payload(COPY(0), "/b", 1, 20);
    trial_see_backups(100, 1);
    trial_end();
    check(trial.verdict.counts[RULE_ACKS] == 0);
}

/*
 * The backup has the file under the new name and creates the directory later, no matter which
 * change first created the directory.
 */
static void
a_directory_is_acknowledged_with_the_file_that_left_it(void)
{
    for (int is_moved = 0; is_moved <= 1; is_moved++) {
        trial_begin();
        says("b 8 3 2 put 20 /d/c -");
        says("e 9 3 done 1 0 0 none");
        says("b 10 1 0 put 20 /d/a -");
        if (is_moved) {
            says("b 11 2 1 rename 0 /d/a /b");
            says("e 12 2 done 3 1 1 none");
        }
        says("e 13 1 done 2 1 1 none");
        trial_replay();
        if (is_moved)
            hold_payload(COPY(0), "/b", 1, 20);
        trial_see_backups(100, 1);
        trial_end();
        check(trial.verdict.counts[RULE_ACKS] == (is_moved ? 0 : 2));
    }
}

static void
backups_that_acknowledged_may_have_something_later(void)
{
    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says("e 11 1 done 1 1 1 none");
    says("b 20 2 0 put 20 /a -");
    says("e 21 2 done 2 0 0 none");
    trial_replay();
    hold_payload(COPY(0), "/a", 2, 20);
    trial_see_backups(100, 1);
    trial_end();
    check(trial.verdict.total == 0);
}

/* A write and a removal got no answer. The removal came first. */
static void
a_backup_follows_writes_in_an_order_that_only_the_primary_tells(void)
{
    trial_begin();
    says("b 5 3 0 put 20 /a -");
    says("e 6 3 done 1 1 1 none");
    says("b 10 1 0 put 20 /a -");
    says("b 11 2 1 remove 0 /a -");
    says("m 15 kill");
    trial_replay();
    trial_see_backups(16, 1);
    hold_payload(&trial.primary, "/a", 1, 20);
    trial_see_primary(18);
    hold_payload(COPY(0), "/a", 1, 20);
    trial_see_backups(20, 1);
    trial_end();
    check(trial.verdict.total == 0);
}

static void
an_unanswered_write_that_did_not_happen_owes_no_acks(void)
{
    trial_begin();
    says("b 10 1 0 put 20 /d/a -");
    says("b 11 2 1 put 20 /d/b -");
    says("m 15 kill");
    says("b 20 3 0 put 20 /d/c -");
    says("e 21 3 done 1 1 1 none");
    trial_replay();
    hold_directory(&trial.primary, "/d");
    hold_payload(&trial.primary, "/d/a", 1, 20);
    trial_see_primary(18);
    hold_directory(COPY(0), "/d");
    hold_payload(COPY(0), "/d/c", 3, 20);
    trial_see_backups(30, 1);
    trial_end();
    check(trial.verdict.total == 0);
}

static void
after_a_power_cut_only_what_was_acknowledged_counts(void)
{
    write_three("0 0");
    hold(COPY(0), "/a", "", 0);
    trial_see_copies(100, 1, true);
    check(trial.verdict.total == 0);
    trial_end();

    write_three("1 1");
    hold(COPY(0), "/a", "", 0);
    trial_see_copies(100, 1, true);
    check(trial.verdict.counts[RULE_ACKS] == 1);
    trial_end();
}

/*
 * Check a torn file after a removal.  If the file was removed, the remains of a later write destroy
 * no data.
 */
static void
remains_of(bool has_later, bool is_gone_acknowledged)
{
    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says("e 11 1 done 1 1 1 none");
    says("b 20 2 0 remove 0 /a -");
    says(is_gone_acknowledged ? "e 21 2 done 2 1 1 none" : "e 21 2 done 2 0 0 none");
    if (has_later)
        says("b 30 3 0 put 20 /a -");
    trial_replay();
    hold(COPY(0), "/a", "", 0);
    trial_see_copies(100, 1, true);
    check(trial.verdict.counts[RULE_ACKS] == !has_later);
    trial_end();
}

static void
after_a_power_cut_remains_may_lie_where_nothing_was(void)
{
    for (int i = 0; i < 4; i++)
        remains_of(i & 1, i & 2);
}

static void
remains_are_files_no_longer_than_what_was_on_its_way(void)
{
    static const char bytes[40];

    for (int is_long = 0; is_long <= 1; is_long++) {
        trial_begin();
        says("b 10 1 0 put 20 /a -");
        says("e 11 1 done 1 1 1 none");
        says("b 20 2 0 remove 0 /a -");
        says("b 30 3 0 put 20 /a -");
        trial_replay();
        if (is_long)
            hold(COPY(0), "/a", bytes, sizeof bytes);
        else
            hold_directory(COPY(0), "/a");
        trial_see_copies(100, 1, true);
        check(trial.verdict.counts[RULE_ACKS] == 1);
        trial_end();
    }
}

/*
 * The file exists, so the removal came before the write. A backup that showed the write must keep
 * the write.
 */
static void
a_backup_that_has_what_the_primary_shows_last_keeps_it(void)
{
    trial_begin();
    says("b 5 3 0 put 20 /a -");
    says("e 6 3 done 1 1 1 none");
    says("b 10 1 0 put 20 /a -");
    says("b 11 2 1 remove 0 /a -");
    says("m 15 kill");
    trial_replay();
    hold_payload(COPY(0), "/a", 1, 20);
    trial_see_backups(16, 1);
    hold_payload(&trial.primary, "/a", 1, 20);
    trial_see_primary(18);
    check(trial.verdict.total == 0);
    trial_see_backups(20, 1);
    check(trial.verdict.counts[RULE_WENT_BACK] == 1);
    trial_end();
}

/*
 * Two unanswered writes, listed in the order of their start. A backup has the second write first,
 * and gets the first write before any snapshot of the primary.
 */
static void
writes_that_nobody_answered_come_in_any_order_until_the_primary_tells(void)
{
    trial_begin();
    says("b 5 3 0 put 20 /a -");
    says("e 6 3 done 1 0 0 none");
    says("b 10 1 0 put 20 /a -");
    says("b 11 2 1 put 20 /a -");
    says("m 15 kill");
    trial_replay();
    hold_payload(COPY(0), "/a", 2, 20);
    trial_see_backups(16, 1);
    hold_payload(COPY(0), "/a", 1, 20);
    trial_see_backups(20, 1);
    hold_payload(&trial.primary, "/a", 1, 20);
    trial_see_primary(22);
    check(trial.verdict.total == 0);
    hold_payload(COPY(0), "/a", 2, 20);
    trial_see_backups(24, 1);
    check(trial.verdict.counts[RULE_WENT_BACK] == 1);
    trial_end();
}

/* An answered change keeps its position, regardless of unanswered changes nearby. */
static void
what_was_answered_does_not_come_again(void)
{
    trial_begin();
    says("b 5 3 0 put 20 /a -");
    says("e 6 3 done 1 0 0 none");
    says("b 10 1 0 put 20 /a -");
    says("m 15 kill");
    trial_replay();
    hold_payload(COPY(0), "/a", 1, 20);
    trial_see_backups(16, 1);
    hold_payload(COPY(0), "/a", 3, 20);
    trial_see_backups(20, 1);
    check(trial.verdict.counts[RULE_WENT_BACK] == 1);
    trial_end();
}

/*
 * A backup may have an outcome that the checker dropped, even after later changes on the primary.
 */
static void
of_a_crowd_a_backup_may_show_any_outcome(void)
{
    char line[64], bytes[32];

    trial_begin();
    for (unsigned id = 10; id < 20; id++) {
        snprintf(line, sizeof line, "b %u %u %u append 4 /a -", id, id, id);
        says(line);
    }
    says("m 30 kill");
    says("b 40 40 0 put 20 /a -");
    says("e 41 40 done 9 0 0 none");
    trial_replay();
    for (unsigned i = 0; i < 8; i++)
        payload_fill(i + 11, 0, bytes + 4 * i, 4);
    hold(&trial.primary, "/a", bytes, sizeof bytes);
    trial_see_primary(35);
    hold(COPY(0), "/a", bytes, 28);
    trial_see_backups(50, 1);
    check(trial.verdict.total == 0);
    trial_end();
}

static size_t
differences(const char *path, uint64_t id, unsigned mode, bool is_directory)
{
    trial_begin();
    trial_replay();
    hold_payload(&trial.primary, "/a", 1, 20);
    if (is_directory)
        hold_directory(COPY(0), path);
    else
        hold_payload(COPY(0), path, id, 20);
    COPY(0)->at[0].mode = mode;
    replay_compare(&trial.replay, &trial.primary, "one", COPY(0));
    snapshot_free(&trial.primary);
    snapshot_free(COPY(0));
    trial_end();
    return trial.verdict.counts[RULE_DIFFERS];
}

static void
a_backup_at_rest_equals_the_primary(void)
{
    check(differences("/a", 1, 0644, false) == 0);
    check(differences("/a", 2, 0644, false) == 1);
    check(differences("/a", 1, 0600, false) == 1);
    check(differences("/a", 1, 0644, true) == 1);
    check(differences("/b", 1, 0644, false) == 2);
}

static const struct test tests[] = {
    { "a backup may be behind and catch up", a_backup_may_be_behind_and_catch_up },
    { "a backup never goes back", a_backup_never_goes_back },
    { "a backup never loses what it had", a_backup_never_loses_what_it_had },
    { "a backup may hold the start of an append that it has not acknowledged",
        a_backup_may_hold_the_start_of_an_append_that_it_has_not_acknowledged },
    { "a backup never holds what the primary never had",
        a_backup_never_holds_what_the_primary_never_had },
    { "a busy backup holds what was there at some time",
        a_busy_backup_holds_what_was_there_at_some_time },
    { "a busy backup holds what one of two moves brought",
        a_busy_backup_holds_what_one_of_two_moves_brought },
    { "a backup never holds a write that did not happen",
        a_backup_never_holds_a_write_that_did_not_happen },
    { "as many backups have it as acknowledged it", as_many_backups_have_it_as_acknowledged_it },
    { "what gets another name is acknowledged there",
        what_gets_another_name_is_acknowledged_there },
    { "a directory is acknowledged with the file that left it",
        a_directory_is_acknowledged_with_the_file_that_left_it },
    { "so it is with a file that was moved there", so_it_is_with_a_file_that_was_moved_there },
    { "backups that acknowledged may have something later",
        backups_that_acknowledged_may_have_something_later },
    { "a backup follows writes in an order that only the primary tells",
        a_backup_follows_writes_in_an_order_that_only_the_primary_tells },
    { "an unanswered write that did not happen owes no acks",
        an_unanswered_write_that_did_not_happen_owes_no_acks },
    { "after a power cut only what was acknowledged counts",
        after_a_power_cut_only_what_was_acknowledged_counts },
    { "after a power cut remains may lie where nothing was",
        after_a_power_cut_remains_may_lie_where_nothing_was },
    { "remains are files no longer than what was on its way",
        remains_are_files_no_longer_than_what_was_on_its_way },
    { "a backup that has what the primary shows last keeps it",
        a_backup_that_has_what_the_primary_shows_last_keeps_it },
    { "writes that nobody answered come in any order until the primary tells",
        writes_that_nobody_answered_come_in_any_order_until_the_primary_tells },
    { "what was answered does not come again", what_was_answered_does_not_come_again },
    { "of a crowd a backup may show any outcome", of_a_crowd_a_backup_may_show_any_outcome },
    { "a rename destroys no copy", a_rename_destroys_no_copy },
    { "a backup at rest equals the primary", a_backup_at_rest_equals_the_primary },
};

TEST_MAIN(tests)
