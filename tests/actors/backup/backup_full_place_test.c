/* A worker keeps and thins its versions while no segment fits. */

#include "base/clock.h"
#include "base/fault/fault.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

/* Rows with the same content are versions even if they fail, and no segment records their ends. */
static void
a_full_place_only_delays_the_thinning(void)
{
    struct item old = { .path = NULL };
    unsigned versions = 0;

    begin();
    tick();
    fill_place();
    for (int i = 0; i < 4 * DAILY_VERSIONS; i++) {
        skipped_ns += SECOND_NS;
        offer_file(++position, "/a", "old", plain);
        check(result_of(position) == RETRY);
    }
    fault_plan(NULL);
    change("/a", "new");
    pass_days(3);
    for (old = oldest_row("/a"); old.path; versions++) {
        const uint64_t arrival = old.row.arrival;

        item_fini(&old);
        old = first_saved((struct item_search){ ITEMS_LATER, .path = "/a", .arrival = arrival });
    }
    check(versions == 2 * DAILY_VERSIONS);
    end_backup();
}

/* Fill the place once a segment has all changes so far. */
static void
save_and_fill_place(void)
{
    tick();
    while (reported.saved < position)
        receive_report();
    fill_place();
}

/* The versions up to "f" have ended durably. No segment has the end of "g", or of the thinning. */
static void
begin_with_thinning_in_full_place(void)
{
    begin();
    for (char content[] = "a"; *content <= 'g'; content[0]++)
        change("/a", content);
    save_and_fill_place();
    offer_file(++position, "/a", "h", plain);
    check(result_of(position) == RETRY);
    pass_while_full();
}

/* See is_outermost(). After a crash, "d" would be one of the day's last three versions again. */
static void
a_full_place_counts_only_versions_whose_ends_are_durable(void)
{
    begin_with_thinning_in_full_place();
    check(keeps("a b d e f old"));
    end_backup();
}

/* See expiry_finish_thinning(). The crash brings the row of "c" back, without its content. */
static void
a_scan_misses_only_versions_that_a_full_place_would_have_kept(void)
{
    begin_with_thinning_in_full_place();
    crash();
    start_backup();
    check(in_place("! grep -qx c .knarr-prior/*") && count_bad_versions() == 0);
    check(in_place("rm $(grep -lx e .knarr-prior/*)") && count_bad_versions() == 1);
    end_backup();
}

/* See latest_use_ns(). */
static void
a_scan_does_not_miss_a_version_that_expired_in_a_full_place(void)
{
    begin();
    change("/a", "new");
    pass(HOUR_NS);
    fill_place();
    for (int day = 0; day < 5; day++) {
        now_ns += DAY_NS;
        pass_while_full();
    }
    crash();
    start_backup();
    check(keeps("") && count_bad_versions() == 0);
    end_backup();
}

/* See is_unfinished(). The shell writes the file whose item the restart has lost. */
static void
an_old_row_stays_while_its_path_waits_for_space(void)
{
    begin();
    check(offer_pulls(++position, "/b", "first"));
    stop_backup();
    check(in_place("printf first >b && touch -d @1 b"));
    start_backup();
    fill_place();
    offer_file(++position, "/b", "new", plain);
    check(result_of(position) == RETRY);
    pass_while_full();
    fault_plan(NULL);
    change("/b", "new");
    check(has_oldest_version("/b", "first") && keeps("first"));
    end_backup();
}

/* A client has renamed /x to /y. The content lies at /y without an item, and only /x has ended. */
static void
begin_with_unrecorded_rename(void)
{
    begin();
    check(offer_pulls(++position, "/x", "first") && offer_pulls(++position, "/y", "first"));
    offer_file(++position, "/x", NULL, (struct message_offer){ .moved = true });
    tick();
    stop_backup();
    check(in_place("printf first >y && touch -d @1 y"));
    start_backup();
    change("/x", NULL);
}

/* See has_unfinished_name(). The row of the new name is either still there, or has ended too. */
static void
an_old_row_stays_while_its_new_name_waits_for_space(void)
{
    for (int has_ended = 0; has_ended < 2; has_ended++) {
        begin_with_unrecorded_rename();
        fill_place();
        if (has_ended) {
            offer_file(++position, "/y", "new", plain);
            check(result_of(position) == RETRY);
        }
        pass_while_full();
        fault_plan(NULL);
        change("/y", "new");
        check(has_oldest_version("/x", "first") && keeps("first"));
        end_backup();
    }
}

/* See freed.c. The crash brings the item of "old" back. The prune has spared "a". */
static void
a_scan_does_not_miss_a_version_that_was_pruned_in_a_full_place(void)
{
    begin();
    change("/a", "a");
    pass(2 * HOUR_NS);
    change("/a", "b");
    save_and_fill_place();
    prune_before(NOON + HOUR_NS);
    crash();
    start_backup();
    check(keeps("a") && count_bad_versions() == 0);
    check(in_place("rm .knarr-prior/*") && count_bad_versions() == 1);
    end_backup();
}

/* See freed_note(). Neither prune covers the other. */
static void
a_scan_does_not_miss_the_versions_of_two_pruned_paths(void)
{
    begin();
    change("/a", "a");
    change("/b", "first");
    change("/b", "b");
    save_and_fill_place();
    prune_path_before("/a", NOON + HOUR_NS);
    prune_path_before("/b", NOON + HOUR_NS + SECOND_NS);
    crash();
    start_backup();
    check(keeps("") && count_bad_versions() == 0);
    end_backup();
}

/* See remove_versions(). A client restores "old", but the new row waits for space. */
static void
a_prune_of_a_full_place_frees_content_that_a_waiting_row_wants(void)
{
    begin();
    change("/a", "ransom");
    save_and_fill_place();
    offer_file(++position, "/a", "old", plain);
    check(result_of(position) == RETRY && keeps("old"));
    prune_before(NOON + HOUR_NS);
    check(keeps(""));
    fault_plan(NULL);
    check(offer_pulls(++position, "/a", "old"));
    supply_content("old");
    check(result_of(position) == DONE && in_place("grep -qx old a"));
    end_backup();
}

/* See chain_of_copies(). "line" is only the prefix of a prior whose item the crash loses. */
static void
the_version_before_an_append_survives_a_removal_in_a_full_place(void)
{
    begin();
    change("/log", "line");
    append("/log", "line2");
    save_and_fill_place();
    pass_while_full();
    offer_file(++position, "/log", NULL, plain);
    check(result_of(position) == RETRY && keeps("line2"));
    crash();
    start_backup();
    check(count_bad_versions() == 0); /* the scan finds the prior, so the backup adopts it */
    pass(SECOND_NS);
    change("/log", NULL);
    pass_days(1);
    check(has_oldest_version("/log", "line") && keeps("line2"));
    end_backup();
}

static const struct test tests[] = {
    { "a full place only delays the thinning", a_full_place_only_delays_the_thinning },
    { "a full place counts only versions whose ends are durable",
        a_full_place_counts_only_versions_whose_ends_are_durable },
    { "a scan misses only versions that a full place would have kept",
        a_scan_misses_only_versions_that_a_full_place_would_have_kept },
    { "a scan does not miss a version that expired in a full place",
        a_scan_does_not_miss_a_version_that_expired_in_a_full_place },
    { "an old row stays while its path waits for space",
        an_old_row_stays_while_its_path_waits_for_space },
    { "an old row stays while its new name waits for space",
        an_old_row_stays_while_its_new_name_waits_for_space },
    { "a scan does not miss a version that was pruned in a full place",
        a_scan_does_not_miss_a_version_that_was_pruned_in_a_full_place },
    { "a scan does not miss the versions of two pruned paths",
        a_scan_does_not_miss_the_versions_of_two_pruned_paths },
    { "a prune of a full place frees content that a waiting row wants",
        a_prune_of_a_full_place_frees_content_that_a_waiting_row_wants },
    { "the version before an append survives a removal in a full place",
        the_version_before_an_append_survives_a_removal_in_a_full_place },
};

TEST_MAIN(tests)
