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

static const struct test tests[] = {
    { "appends that never arrived displace no version",
        appends_that_never_arrived_displace_no_version },
};

TEST_MAIN(tests)
