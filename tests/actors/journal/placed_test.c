/* The pending paths of a backup when its place is first seen after the start. */

#include "actors/store/store.h"
#include "tests/actors/support/journal_place.h"
#include "tests/check.h"

#define PLACE "7d1c1e5a-0000-4000-8000-000000000001"
#define OTHER "7d1c1e5a-0000-4000-8000-000000000002"

static const struct journal_backup *
called(const char *name)
{
    static struct journal_backup backup;

    backup = (struct journal_backup){ .name = name,
        .kind = backend_kind_find("memory"),
        .args = { .place = "here" },
        .place_id = "",
        .receives = true };
    return &backup;
}

static void
say_placed(const char *id)
{
    journal_send((struct message){ .tag = PLACED, .placed = { 1, view_of(id) } });
}

static bool
is_all_pending(void)
{
    return journal_receive(to_backup)->tag == APPLY &&
        envelope_message(journal_heard)->apply.kind == APPLY_PRUNE &&
        view_is(envelope_message(journal_heard)->apply.path, "/");
}

/*
 * The place was down when the name changed, so the change went unnoticed. Its pending paths
 * belonged to the old name.
 */
static void
a_place_that_had_another_name_gets_all(void)
{
    journal_begin_with(called("old"), 1, JOURNAL_CONCURRENCY);
    say_placed(PLACE);
    journal_send((struct message){ .tag = FINISH });
    check(journal_receive(to_primary)->tag == FLUSH);
    journal_flushed(envelope_message(journal_heard)->flush.ticket);
    check(journal_receive(to_supervisor)->tag == FINISHED);
    journal_stop();
    journal_start_with(called("new"), 1, JOURNAL_CONCURRENCY);
    say_placed(PLACE);
    check(is_all_pending());
    journal_end();
}

static void
a_new_place_gets_what_is_written_from_then_on(void)
{
    journal_begin_with(called("b1"), 1, JOURNAL_CONCURRENCY);
    say_placed(OTHER);
    check(!journal_receive_soon(to_backup));
    journal_end();
}

static const struct test tests[] = {
    { "a place that had another name when it was last seen gets all",
        a_place_that_had_another_name_gets_all },
    { "a new place gets what is written from then on",
        a_new_place_gets_what_is_written_from_then_on },
};

TEST_MAIN(tests)
