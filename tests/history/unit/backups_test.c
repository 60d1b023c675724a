#include "tests/check.h"
#include "tests/history/recovery_point.h"
#include "tests/history/support/fixture.h"

#define COPY(i) (&fixture.copies[i])

/* Write three versions of /a: ids 1, 2, 3. */
static void
write_three(const char *acks)
{
    char line[64];

    fixture_begin();
    for (unsigned i = 1; i <= 3; i++) {
        snprintf(line, sizeof line, "b %u0 %u 0 put 20 /a -", i, i);
        add_line(line);
        snprintf(line, sizeof line, "e %u1 %u done %u %s none", i, i, i, acks);
        add_line(line);
    }
    fixture_replay();
}

static void
a_backup_may_be_behind_and_catch_up(void)
{
    write_three("0 0");
    fixture_check_backups(100, 1);
    add_payload(COPY(0), "/a", 2, 20);
    fixture_check_backups(101, 1);
    add_payload(COPY(0), "/a", 3, 20);
    fixture_check_backups(102, 1);
    fixture_end();
    check(fixture.violations.total == 0);
}

static void
a_backup_never_goes_back(void)
{
    write_three("0 0");
    add_payload(COPY(0), "/a", 2, 20);
    fixture_check_backups(100, 1);
    add_payload(COPY(0), "/a", 1, 20);
    fixture_check_backups(101, 1);
    fixture_end();
    check(fixture.violations.counts[RULE_WENT_BACK] == 1);
}

static void
a_backup_never_loses_a_copy(void)
{
    write_three("0 0");
    add_payload(COPY(0), "/a", 2, 20);
    fixture_check_backups(100, 1);
    fixture_check_backups(101, 1);
    fixture_end();
    check(fixture.violations.counts[RULE_WENT_BACK] == 1);
}

/*
 * Count the violations of a rename.  The backup has /a, and then a client renames /a to /b.  `kept`
 * is the later name there; or NULL.
 */
static size_t
destroyed_by_rename(const char *kept, bool is_acked)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line(is_acked ? "e 11 1 done 1 1 1 none" : "e 11 1 done 1 0 0 none");
    add_line("b 20 2 0 rename 0 /a /b");
    add_line("e 21 2 done 2 0 0 none");
    fixture_replay();
    if (!is_acked) {
        add_payload(COPY(0), "/a", 1, 20);
        fixture_check_backups(15, 1);
    }
    if (kept)
        add_payload(COPY(0), kept, 1, 20);
    fixture_check_backups(100, 1);
    fixture_end();
    check(fixture.violations.total == fixture.violations.counts[RULE_DESTROYED]);
    return fixture.violations.total;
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
a_backup_holds_only_content_of_the_primary(void)
{
    write_three("0 0");
    add_payload(COPY(0), "/a", 9, 20);
    fixture_check_backups(100, 1);
    add_payload(COPY(0), "/b", 1, 20);
    fixture_check_backups(101, 1);
    fixture_end();
    check(fixture.violations.counts[RULE_NEVER_THERE] == 2);
}

/*
 * Count the violations for 20 bytes, and 12 appended bytes, of which the backup has `length` - 20.
 * `wrong` may name a byte.
 */
static size_t
begun_append(const char *end, size_t length, size_t wrong, bool is_after_cut)
{
    char bytes[40] = { 0 };

    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 done 1 1 1 none");
    add_line("b 20 2 0 append 12 /a -");
    add_line(end);
    fixture_replay();
    payload_fill(1, 0, bytes, 20);
    payload_fill(2, 0, bytes + 20, 12);
    bytes[wrong] ^= 1;
    add_file(COPY(0), "/a", bytes, length);
    fixture_check_copies(100, 1, is_after_cut);
    fixture_end();
    return fixture.violations.total;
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
a_busy_backup_holds_some_version_of_the_primary(void)
{
    for (uint64_t id = 2; id <= 9; id += 7) {
        write_three("0 0");
        add_payload(&fixture.primary, "/a", 3, 20);
        fixture_check_primary(100);
        add_payload(COPY(0), "/a", id, 20);
        replay_check_busy(&fixture.replay, "one", COPY(0));
        snapshot_free(COPY(0));
        fixture_end();
        check(fixture.violations.counts[RULE_NEVER_THERE] == (id == 9));
        check(fixture.violations.total == (id == 9));
    }
}

static void
a_backup_never_holds_a_write_that_did_not_happen(void)
{
    for (uint64_t on_primary = 1; on_primary <= 2; on_primary++) {
        fixture_begin();
        add_line("b 10 1 0 put 20 /a -");
        add_line("e 11 1 done 1 0 0 none");
        add_line("b 20 2 0 put 20 /a -");
        add_line("m 25 kill");
        fixture_replay();
        add_payload(&fixture.primary, "/a", on_primary, 20);
        fixture_check_primary(30);
        add_payload(COPY(0), "/a", 2, 20);
        fixture_check_backups(31, 1);
        fixture_end();
        check(fixture.violations.counts[RULE_NEVER_THERE] == (on_primary == 1));
        check(fixture.violations.total == (on_primary == 1));
    }
}

/* The unanswered rename, if applied, would have moved the same file to the same path. */
static void
a_busy_backup_may_hold_the_result_of_either_of_two_renames(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_line("e 11 1 done 1 0 0 none");
    add_line("b 20 2 0 rename 0 /d /e");
    add_line("m 25 kill");
    add_line("m 26 start");
    add_line("b 30 3 0 rename 0 /d/a /e/a");
    add_line("e 31 3 done 3 0 0 none");
    add_line("b 40 4 0 rename 0 /e/a /b");
    add_line("e 41 4 done 4 0 0 none");
    fixture_replay();
    add_directory(&fixture.primary, "/d");
    add_directory(&fixture.primary, "/e");
    add_payload(&fixture.primary, "/b", 1, 20);
    fixture_check_primary(100);
    add_payload(COPY(0), "/e/a", 1, 20);
    replay_check_busy(&fixture.replay, "one", COPY(0));
    snapshot_free(COPY(0));
    fixture_end();
    check(fixture.violations.total == 0);
}

static void
each_acknowledgement_needs_a_copy(void)
{
    write_three("2 2");
    add_payload(COPY(0), "/a", 3, 20);
    add_payload(COPY(1), "/a", 3, 20);
    fixture_check_backups(100, 3);
    fixture_end();
    check(fixture.violations.total == 0);

    write_three("2 2");
    add_payload(COPY(0), "/a", 3, 20);
    add_payload(COPY(1), "/a", 2, 20);
    fixture_check_backups(100, 3);
    fixture_end();
    check(fixture.violations.counts[RULE_ACKS] == 1);
}

/* The old name still has the previous version. */
static void
a_renamed_file_is_acknowledged_at_its_new_name(void)
{
    for (int is_moved = 0; is_moved <= 1; is_moved++) {
        fixture_begin();
        add_line("b 10 1 0 put 20 /a -");
        add_line("e 11 1 done 1 0 0 none");
        add_line("b 20 2 0 put 20 /a -");
        add_line("e 21 2 done 2 1 1 none");
        if (is_moved)
            add_line("b 22 3 0 rename 0 /a /b");
        fixture_replay();
        add_payload(COPY(0), "/a", 1, 20);
        fixture_check_backups(100, 1);
        fixture_end();
        check(fixture.violations.counts[RULE_ACKS] == !is_moved);
    }
}

/* The first rename moves the file to the path, and the second rename moves the file away. */
static void
a_file_that_was_renamed_twice_is_acknowledged_at_its_last_name(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 done 1 0 0 none");
    add_line("b 12 2 0 rename 0 /a /d/a");
    add_line("b 13 3 1 rename 0 /d/a /b");
    add_line("e 14 3 done 3 0 0 none");
    add_line("e 15 2 done 2 1 1 none");
    fixture_replay();
    add_payload(COPY(0), "/b", 1, 20);
    fixture_check_backups(100, 1);
    fixture_end();
    check(fixture.violations.counts[RULE_ACKS] == 0);
}

/*
 * The backup has the file under the new name and creates the directory later, no matter which
 * change first created the directory.
 */
static void
a_directory_is_acknowledged_with_the_file_that_left_it(void)
{
    for (int is_moved = 0; is_moved <= 1; is_moved++) {
        fixture_begin();
        add_line("b 8 3 2 put 20 /d/c -");
        add_line("e 9 3 done 1 0 0 none");
        add_line("b 10 1 0 put 20 /d/a -");
        if (is_moved) {
            add_line("b 11 2 1 rename 0 /d/a /b");
            add_line("e 12 2 done 3 1 1 none");
        }
        add_line("e 13 1 done 2 1 1 none");
        fixture_replay();
        if (is_moved)
            add_payload(COPY(0), "/b", 1, 20);
        fixture_check_backups(100, 1);
        fixture_end();
        check(fixture.violations.counts[RULE_ACKS] == (is_moved ? 0 : 2));
    }
}

static void
a_later_version_satisfies_an_acknowledgement(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 done 1 1 1 none");
    add_line("b 20 2 0 put 20 /a -");
    add_line("e 21 2 done 2 0 0 none");
    fixture_replay();
    add_payload(COPY(0), "/a", 2, 20);
    fixture_check_backups(100, 1);
    fixture_end();
    check(fixture.violations.total == 0);
}

/* A write and a removal got no answer. The removal came first. */
static void
only_the_primary_shows_the_order_of_unanswered_writes(void)
{
    fixture_begin();
    add_line("b 5 3 0 put 20 /a -");
    add_line("e 6 3 done 1 1 1 none");
    add_line("b 10 1 0 put 20 /a -");
    add_line("b 11 2 1 remove 0 /a -");
    add_line("m 15 kill");
    fixture_replay();
    fixture_check_backups(16, 1);
    add_payload(&fixture.primary, "/a", 1, 20);
    fixture_check_primary(18);
    add_payload(COPY(0), "/a", 1, 20);
    fixture_check_backups(20, 1);
    fixture_end();
    check(fixture.violations.total == 0);
}

static void
an_unanswered_write_that_did_not_happen_owes_no_acks(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_line("b 11 2 1 put 20 /d/b -");
    add_line("m 15 kill");
    add_line("b 20 3 0 put 20 /d/c -");
    add_line("e 21 3 done 1 1 1 none");
    fixture_replay();
    add_directory(&fixture.primary, "/d");
    add_payload(&fixture.primary, "/d/a", 1, 20);
    fixture_check_primary(18);
    add_directory(COPY(0), "/d");
    add_payload(COPY(0), "/d/c", 3, 20);
    fixture_check_backups(30, 1);
    fixture_end();
    check(fixture.violations.total == 0);
}

static void
after_a_power_cut_only_acknowledged_changes_count(void)
{
    write_three("0 0");
    add_file(COPY(0), "/a", "", 0);
    fixture_check_copies(100, 1, true);
    check(fixture.violations.total == 0);
    fixture_end();

    write_three("1 1");
    add_file(COPY(0), "/a", "", 0);
    fixture_check_copies(100, 1, true);
    check(fixture.violations.counts[RULE_ACKS] == 1);
    fixture_end();
}

/*
 * Check a torn file after a removal.  If the file was removed, the remains of a later write destroy
 * no data.
 */
static void
check_torn_file(bool has_later, bool is_gone_acknowledged)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 done 1 1 1 none");
    add_line("b 20 2 0 remove 0 /a -");
    add_line(is_gone_acknowledged ? "e 21 2 done 2 1 1 none" : "e 21 2 done 2 0 0 none");
    if (has_later)
        add_line("b 30 3 0 put 20 /a -");
    fixture_replay();
    add_file(COPY(0), "/a", "", 0);
    fixture_check_copies(100, 1, true);
    check(fixture.violations.counts[RULE_ACKS] == !has_later);
    fixture_end();
}

static void
a_power_cut_may_tear_a_file_at_a_free_path(void)
{
    for (int i = 0; i < 4; i++)
        check_torn_file(i & 1, i & 2);
}

static void
a_torn_file_is_no_longer_than_its_write(void)
{
    static const char bytes[40];

    for (int is_long = 0; is_long <= 1; is_long++) {
        fixture_begin();
        add_line("b 10 1 0 put 20 /a -");
        add_line("e 11 1 done 1 1 1 none");
        add_line("b 20 2 0 remove 0 /a -");
        add_line("b 30 3 0 put 20 /a -");
        fixture_replay();
        if (is_long)
            add_file(COPY(0), "/a", bytes, sizeof bytes);
        else
            add_directory(COPY(0), "/a");
        fixture_check_copies(100, 1, true);
        check(fixture.violations.counts[RULE_ACKS] == 1);
        fixture_end();
    }
}

/*
 * The file exists, so the removal came before the write. A backup that showed the write must keep
 * the write.
 */
static void
a_backup_must_keep_the_last_version_of_the_primary(void)
{
    fixture_begin();
    add_line("b 5 3 0 put 20 /a -");
    add_line("e 6 3 done 1 1 1 none");
    add_line("b 10 1 0 put 20 /a -");
    add_line("b 11 2 1 remove 0 /a -");
    add_line("m 15 kill");
    fixture_replay();
    add_payload(COPY(0), "/a", 1, 20);
    fixture_check_backups(16, 1);
    add_payload(&fixture.primary, "/a", 1, 20);
    fixture_check_primary(18);
    check(fixture.violations.total == 0);
    fixture_check_backups(20, 1);
    check(fixture.violations.counts[RULE_WENT_BACK] == 1);
    fixture_end();
}

/*
 * Two unanswered writes, listed in the order of their start. A backup has the second write first,
 * and gets the first write before any snapshot of the primary.
 */
static void
unanswered_writes_have_any_order_until_a_snapshot_of_the_primary(void)
{
    fixture_begin();
    add_line("b 5 3 0 put 20 /a -");
    add_line("e 6 3 done 1 0 0 none");
    add_line("b 10 1 0 put 20 /a -");
    add_line("b 11 2 1 put 20 /a -");
    add_line("m 15 kill");
    fixture_replay();
    add_payload(COPY(0), "/a", 2, 20);
    fixture_check_backups(16, 1);
    add_payload(COPY(0), "/a", 1, 20);
    fixture_check_backups(20, 1);
    add_payload(&fixture.primary, "/a", 1, 20);
    fixture_check_primary(22);
    check(fixture.violations.total == 0);
    add_payload(COPY(0), "/a", 2, 20);
    fixture_check_backups(24, 1);
    check(fixture.violations.counts[RULE_WENT_BACK] == 1);
    fixture_end();
}

/* An answered change keeps its position, regardless of unanswered changes nearby. */
static void
an_older_answered_version_must_not_return(void)
{
    fixture_begin();
    add_line("b 5 3 0 put 20 /a -");
    add_line("e 6 3 done 1 0 0 none");
    add_line("b 10 1 0 put 20 /a -");
    add_line("m 15 kill");
    fixture_replay();
    add_payload(COPY(0), "/a", 1, 20);
    fixture_check_backups(16, 1);
    add_payload(COPY(0), "/a", 3, 20);
    fixture_check_backups(20, 1);
    check(fixture.violations.counts[RULE_WENT_BACK] == 1);
    fixture_end();
}

/*
 * A backup may have an outcome that the checker dropped, even after later changes on the primary.
 */
static void
after_many_unanswered_writes_a_backup_may_show_any_outcome(void)
{
    char line[64], bytes[32];

    fixture_begin();
    for (unsigned id = 10; id < 20; id++) {
        snprintf(line, sizeof line, "b %u %u %u append 4 /a -", id, id, id);
        add_line(line);
    }
    add_line("m 30 kill");
    add_line("b 40 40 0 put 20 /a -");
    add_line("e 41 40 done 9 0 0 none");
    fixture_replay();
    for (unsigned i = 0; i < 8; i++)
        payload_fill(i + 11, 0, bytes + 4 * i, 4);
    add_file(&fixture.primary, "/a", bytes, sizeof bytes);
    fixture_check_primary(35);
    add_file(COPY(0), "/a", bytes, 28);
    fixture_check_backups(50, 1);
    check(fixture.violations.total == 0);
    fixture_end();
}

static size_t
differences(const char *path, uint64_t id, unsigned mode, bool is_directory)
{
    fixture_begin();
    fixture_replay();
    add_payload(&fixture.primary, "/a", 1, 20);
    if (is_directory)
        add_directory(COPY(0), path);
    else
        add_payload(COPY(0), path, id, 20);
    COPY(0)->at[0].mode = mode;
    replay_compare(&fixture.replay, &fixture.primary, "one", COPY(0));
    snapshot_free(&fixture.primary);
    snapshot_free(COPY(0));
    fixture_end();
    return fixture.violations.counts[RULE_DIFFERS];
}

static void
an_idle_backup_equals_the_primary(void)
{
    check(differences("/a", 1, 0644, false) == 0);
    check(differences("/a", 2, 0644, false) == 1);
    check(differences("/a", 1, 0600, false) == 1);
    check(differences("/a", 1, 0644, true) == 1);
    check(differences("/b", 1, 0644, false) == 2);
}

/* Count the violations if a backup acknowledges the removal of /d, but keeps the older /d/a. */
static size_t
violations_by_held_file(uint64_t away_until_ns)
{
    const struct observation seen = { 100, (char *) "one", .away_until_ns = away_until_ns };

    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_line("e 11 1 done 1 1 1 none");
    add_line("b 20 2 0 remove 0 /d/a -");
    add_line("e 21 2 done 2 0 0 none");
    add_line("b 30 3 0 remove_tree 0 /d -");
    add_line("e 31 3 done 3 1 1 none");
    fixture_replay();
    add_directory(COPY(0), "/d");
    add_payload(COPY(0), "/d/a", 1, 20);
    replay_check_backups(&fixture.replay, &seen, 1, fixture.copies);
    snapshot_free(COPY(0));
    fixture_end();
    return fixture.violations.total;
}

static void
a_backup_may_hold_only_what_was_removed_before_its_return(void)
{
    check(violations_by_held_file(25) == 0);
    check(violations_by_held_file(15) == 2);
    check(violations_by_held_file(0) == 2);
}

/* Count the violations of a recovery point at seq 2 that has no file. */
static size_t
violations_by_empty_point(bool has_unanswered_rename)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/a -");
    add_line("e 11 1 done 1 0 0 none");
    add_line("b 20 2 0 remove_tree 0 /d -");
    if (has_unanswered_rename)
        add_line("b 21 3 1 rename 0 /d/a /d/b");
    add_line("e 30 2 done 3 0 0 none");
    fixture_replay();
    fixture_check_primary(UINT64_MAX);
    snapshot_add(COPY(0), &(struct snapshot_entry){ strdup(POINT_ROOT), .size = 2, .hash = "-" });
    replay_check_point(&fixture.replay, "one", COPY(0));
    snapshot_free(COPY(0));
    fixture_end();
    return fixture.violations.total;
}

/* The removal began first and has the same result at /d/a, but the rename has overtaken it. */
static void
a_recovery_point_may_show_an_unanswered_rename(void)
{
    check(violations_by_empty_point(true) == 0);
    check(violations_by_empty_point(false) == 1);
}

/* Count the violations of a recovery point at seq 1, if the backup has only the third version. */
static size_t
violations_by_write_at(unsigned offset)
{
    char line[64], bytes[40];

    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 done 1 0 0 none");
    add_line("b 20 2 0 append 12 /a -");
    add_line("e 21 2 done 2 0 0 none");
    snprintf(line, sizeof line, "b 30 3 0 write_at 16 /a %u", offset);
    add_line(line);
    add_line("e 31 3 done 3 0 0 none");
    fixture_replay();
    payload_fill(1, 0, bytes, 20);
    payload_fill(2, 0, bytes + 20, 12);
    payload_fill(3, 0, bytes + offset, 16);
    add_file(&fixture.primary, "/a", bytes, offset + 16);
    fixture_check_primary(UINT64_MAX);
    snapshot_add(COPY(0), &(struct snapshot_entry){ strdup(POINT_ROOT), .size = 1, .hash = "-" });
    snapshot_add(COPY(0),
        &(struct snapshot_entry){ strdup(POINT_ROOT "/a"), .size = 20, .mode = 0644, .hash = "-" });
    add_file(COPY(0), "/b", bytes, offset + 16);
    replay_check_point(&fixture.replay, "one", COPY(0));
    snapshot_free(COPY(0));
    fixture_end();
    return fixture.violations.total;
}

static void
a_later_version_has_the_content_if_its_head_is_unchanged(void)
{
    check(violations_by_write_at(20) == 0);
    check(violations_by_write_at(19) == 1);
}

static const struct test tests[] = {
    { "a later version has the content if its head is unchanged",
        a_later_version_has_the_content_if_its_head_is_unchanged },
    { "a recovery point may show an unanswered rename",
        a_recovery_point_may_show_an_unanswered_rename },
    { "a backup may hold only what was removed before its return",
        a_backup_may_hold_only_what_was_removed_before_its_return },
    { "a backup may be behind and catch up", a_backup_may_be_behind_and_catch_up },
    { "a backup never goes back", a_backup_never_goes_back },
    { "a backup never loses a copy", a_backup_never_loses_a_copy },
    { "a backup may hold the start of an append that it has not acknowledged",
        a_backup_may_hold_the_start_of_an_append_that_it_has_not_acknowledged },
    { "a backup holds only content of the primary", a_backup_holds_only_content_of_the_primary },
    { "a busy backup holds some version of the primary",
        a_busy_backup_holds_some_version_of_the_primary },
    { "a busy backup may hold the result of either of two renames",
        a_busy_backup_may_hold_the_result_of_either_of_two_renames },
    { "a backup never holds a write that did not happen",
        a_backup_never_holds_a_write_that_did_not_happen },
    { "each acknowledgement needs a copy", each_acknowledgement_needs_a_copy },
    { "a renamed file is acknowledged at its new name",
        a_renamed_file_is_acknowledged_at_its_new_name },
    { "a directory is acknowledged with the file that left it",
        a_directory_is_acknowledged_with_the_file_that_left_it },
    { "a file that was renamed twice is acknowledged at its last name",
        a_file_that_was_renamed_twice_is_acknowledged_at_its_last_name },
    { "a later version satisfies an acknowledgement",
        a_later_version_satisfies_an_acknowledgement },
    { "only the primary shows the order of unanswered writes",
        only_the_primary_shows_the_order_of_unanswered_writes },
    { "an unanswered write that did not happen owes no acks",
        an_unanswered_write_that_did_not_happen_owes_no_acks },
    { "after a power cut only acknowledged changes count",
        after_a_power_cut_only_acknowledged_changes_count },
    { "a power cut may tear a file at a free path", a_power_cut_may_tear_a_file_at_a_free_path },
    { "a torn file is no longer than its write", a_torn_file_is_no_longer_than_its_write },
    { "a backup must keep the last version of the primary",
        a_backup_must_keep_the_last_version_of_the_primary },
    { "unanswered writes have any order until a snapshot of the primary",
        unanswered_writes_have_any_order_until_a_snapshot_of_the_primary },
    { "an older answered version must not return", an_older_answered_version_must_not_return },
    { "after many unanswered writes a backup may show any outcome",
        after_many_unanswered_writes_a_backup_may_show_any_outcome },
    { "a rename destroys no copy", a_rename_destroys_no_copy },
    { "an idle backup equals the primary", an_idle_backup_equals_the_primary },
};

TEST_MAIN(tests)
