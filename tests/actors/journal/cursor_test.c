/* cursor_test - the cursor from which a place follows the catalog. */

#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

/* The first FEED of a place waits for the checkpoint that saves its id. */
static struct message_feed
follow(uint64_t session, uint64_t series, uint64_t cursor, bool is_first)
{
    journal_send((struct message){ .tag = FOLLOW,
        .follow = { .session = session,
            .place = view_of("7d1c1e5a-0000-4000-8000-000000000001"),
            .series = series,
            .cursor = cursor } });
    if (is_first)
        gate_pass(gate_flush());
    while (journal_receive(to_backup)->tag != FEED)
        ;
    return envelope_message(journal_received)->feed;
}

static uint64_t
assigned_session(void)
{
    check(journal_receive(to_backup)->tag == ASSIGN);
    return envelope_message(journal_received)->assign.session;
}

static void
a_cursor_counts_only_in_a_series_of_this_catalog(void)
{
    struct message_feed first;

    journal_begin();
    first = follow(assigned_session(), 0, 7, true);
    check(first.series != 0 && first.cursor == 0);
    check(follow(first.session + 1, first.series, 7, false).cursor == 7);
    check(follow(first.session + 2, ~first.series, 7, false).cursor == 0);
    journal_end();
}

static void
a_place_that_had_another_name_keeps_its_cursor(void)
{
    uint64_t series;

    journal_begin();
    series = follow(assigned_session(), 0, 0, true).series;
    journal_send((struct message){ .tag = FINISH });
    check(journal_receive(to_supervisor)->tag == FINISHED);
    journal_stop();
    journal_start_with(&(struct journal_backup){ .name = "new",
                           .kind = backend_kind_find("memory"),
                           .place_id = "",
                           .receives = true },
        1, JOURNAL_CONCURRENCY);
    check(follow(assigned_session(), series, 7, true).cursor == 7);
    journal_end();
}

static uint64_t
offered_position(struct message_feed feed, const char *path)
{
    journal_send((struct message){ .tag = PROGRESS,
        .progress = { .session = feed.session, .state = PLACE_OPEN } });
    return backup_await_offer(to_backup, path).position;
}

/* The backup may have the row of an inspection, and the crash may have undone that inspection. */
static void
an_uncertain_row_moves_past_the_cursor_after_a_crash(void)
{
    struct message_feed feed;
    uint64_t session, cursor;

    journal_begin();
    session = assigned_session();
    journal_commit((struct message_commit){ .request = 1, .kind = PUT, .path = view_of("/f") });
    gate_refuse(gate_change(), CAUSE_NETWORK);
    check(journal_receive(to_router)->committed.outcome != DONE);
    feed = follow(session, 0, 0, true); /* its checkpoint saves the uncertain row */
    cursor = offered_position(feed, "/f");
    journal_stop();
    journal_start();
    feed = follow(assigned_session(), feed.series, 0, false);
    check(offered_position(feed, "/f") > cursor);
    journal_end();
}

static const struct test tests[] = {
    { "a cursor counts only in a series of this catalog",
        a_cursor_counts_only_in_a_series_of_this_catalog },
    { "a place that had another name keeps its cursor",
        a_place_that_had_another_name_keeps_its_cursor },
    { "an uncertain row moves past the cursor after a crash",
        an_uncertain_row_moves_past_the_cursor_after_a_crash },
};

TEST_MAIN(tests)
