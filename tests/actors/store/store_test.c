/* The actor that writes the primary's files. The test sends the messages of journal and reader. */

#include "base/fault/fault.h"
#include "tests/actors/support/store_place.h"
#include "tests/check.h"

/* ---- tests ----------------------------------------------------------------------------------- */

static void
failing_begins_are_survived(void)
{
    set_up();
    start("flaky");
    order("put fail retry no_space\n");
    put(1, "/a", "inlined");
    check(applied(1)->outcome == RETRY);
    check(envelope_message(last_heard)->applied.cause == CAUSE_NO_SPACE);
    recall(2, "/b");
    fetched(2, "/b");
    chunk(2, 1, 0, 7, "fetched");
    check(applied(2)->outcome == RETRY);
    order("");
    put(3, "/a", "inlined");
    check(applied(3)->outcome == DONE && holds("/a", "inlined") && !stands("/b"));
    stop();
}

static void
fetched_content(void)
{
    set_up();
    start("local");
    recall(1, "/empty");
    fetched(1, "/empty");
    chunk(1, 1, 0, 0, "");
    check(applied(1)->outcome == DONE && holds("/empty", ""));
    recall(2, "/f");
    check(fetched(2, "/f")->offset == 0);
    chunk(2, 6, 0, 6, "new");
    fetched(2, "/f");
    chunk(2, 6, 3, 6, "est");
    check(applied(2)->outcome == DONE && holds("/f", "newest"));
    recall(3, "/g");
    fetched(3, "/g");
    chunk(3, 5, 0, 8, "half");
    fetched(3, "/g");
    no_chunk(3, RETRY, CAUSE_BUSY); /* a full reader sends no offset */
    check(applied(3)->cause == CAUSE_BUSY && !stands("/g"));
    stop();
}

/* Otherwise, all writes would wait until the slowest backup has returned its file. */
static void
no_flush_waits_for_what_comes_back(void)
{
    set_up();
    start("local");
    recall(1, "/away");
    fetched(1, "/away");
    put(2, "/f", "x");
    check(applied(2)->outcome == DONE);
    say(&(struct message){ .tag = FLUSH, .flush = { .ticket = 3 } }, "");
    check(flushed(3)->outcome == DONE);
    chunk(1, 1, 0, 4, "back");
    check(applied(1)->outcome == DONE && holds("/away", "back"));
    stop();
}

static void
a_failed_flush_is_answered(void)
{
    set_up();
    fault_plan("call=syncfs do=EIO");
    start("local");
    put(1, "/f", "x");
    check(applied(1)->outcome == DONE);
    say(&(struct message){ .tag = FLUSH, .flush = { .ticket = 2 } }, "");
    check(flushed(2)->cause == CAUSE_IO);
    stop();
    fault_plan(NULL);
}

static void
the_store_does_not_start_without_the_primary(void)
{
    set_up();
    order("open fail retry io\n");
    start("flaky");
    check(!the_store && strstr(store_report.text, "open was told to fail"));
    stop();
}

static const struct test tests[] = {
    { "a failed flush is answered", a_failed_flush_is_answered },
    { "the store does not start without the primary",
        the_store_does_not_start_without_the_primary },
    { "a change that cannot begin is answered, and nothing else harmed",
        failing_begins_are_survived },
    { "content is fetched whole, or not at all", fetched_content },
    { "no flush of the primary waits for what comes back to it",
        no_flush_waits_for_what_comes_back },
};

TEST_MAIN(tests)
