/* A backup records an append before it gets the bytes, and these may never come. */

#include "base/clock.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

static void
fail_to_append(const char *path, const char *whole)
{
    skipped_ns += SECOND_NS;
    offer_file(++position, path, whole, (struct message_offer){ .appended = true });
    while (!reported.rows[position].has_ended) {
        reported.pull = 0;
        receive_report();
        if (reported.pull)
            supply_content("?");
    }
    check(result_of(position) != DONE);
}

static void
appends_that_never_arrived_displace_no_version(void)
{
    begin();
    for (char content[] = "a"; *content <= 'd'; content[0]++)
        change("/a", content);
    append("/a", "d1");
    fail_to_append("/a", "d12");
    fail_to_append("/a", "d123");
    change("/a", "new");
    pass_days(3);
    check(keeps("a b c d1 old"));
    end_backup();
}

static unsigned
count_old_rows(const char *path)
{
    struct item old = oldest_row(path);
    unsigned count = 0;

    for (; old.path; count++) {
        const struct item_search later = { ITEMS_LATER, path, .arrival = old.row.arrival };

        item_fini(&old);
        old = first_saved(later);
    }
    return count;
}

/* Otherwise a busy log would leave thousands of rows, and the review of each would read them all. */
static void
appends_that_never_arrived_are_thinned(void)
{
    char log[16] = "b1";

    begin();
    change("/a", "b");
    append("/a", log);
    while (strlen(log) < sizeof log - 1)
        fail_to_append("/a", strcat(log, "x"));
    change("/a", "new");
    pass_days(3);
    check(count_old_rows("/a") == 2 * DAILY_VERSIONS);
    end_backup();
}

static const struct test tests[] = {
    { "appends that never arrived displace no version",
        appends_that_never_arrived_displace_no_version },
    { "appends that never arrived are thinned", appends_that_never_arrived_are_thinned },
};

TEST_MAIN(tests)
