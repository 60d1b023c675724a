/* The actor that keeps one place up to date. The test sends the messages of journal and reader. */

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "conf/policy.h"
#include "tests/actors/support/store_place.h"
#include "tests/check.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- tests ----------------------------------------------------------------------------------- */

static void
barriers_are_kept(void)
{
    set_up();
    start(1, "local", 0, 1);
    put_by_state(1, "/d/f");
    apply((struct message_apply){ .attempt = 2,
              .kind = RENAME,
              .path = view_of("/d"),
              .to = view_of("/e"),
              .barrier = true },
        "");
    put(3, "/d/f", "second");
    fetched(1, "/d/f");
    check(is_silent());
    chunk(1, 7, 0, 5, "first");
    check(applied(1)->outcome == DONE && applied(2)->outcome == DONE);
    check(applied(3)->outcome == DONE);
    check(holds("/e/f", "first") && holds("/d/f", "second"));
    stop();
}

static int
watch_nothing(struct backend *backend, struct pollfd *fds, int limit, int *timeout_ms)
{
    (void) backend, (void) fds, (void) limit, (void) timeout_ms;
    return 0;
}

static void
turn_nothing(struct backend *backend)
{
    (void) backend;
}

static void
put_awaited(uint64_t attempt, const char *path)
{
    apply((struct message_apply){ .attempt = attempt,
              .kind = PUT,
              .path = view_of(path),
              .inlined = true,
              .awaited = true },
        "x");
}

/* A slow backend has memory for 32 large files at once. */
static void
an_awaited_file_passes_no_barrier(void)
{
    struct backend_kind slow = *backend_kind_find("local");
    char path[16];

    slow.traits &= ~(unsigned) ENDS_AT_ONCE;
    slow.directory = NULL;
    slow.watch = watch_nothing;
    slow.turn = turn_nothing;
    store_kind = &slow;
    set_up();
    start(1, "local", 0, 1);
    for (unsigned i = 1; i <= 33; i++) {
        snprintf(path, sizeof path, "/%u", i);
        apply((struct message_apply){ .attempt = i, .path = view_of(path), .size = 1 << 30 }, "");
        if (i <= 32)
            fetched(i, path);
    }
    apply((struct message_apply){ .attempt = 34, .kind = CHMOD, .path = view_of("/d") }, "");
    put_awaited(35, "/first");
    check(applied(35)->outcome == DONE && holds("/first", "x"));
    apply((struct message_apply){ .attempt = 36, .path = view_of("/1"), .barrier = true }, "");
    put_awaited(37, "/second");
    check(is_silent() && !stands("/second"));
    stop();
    store_kind = NULL;
}

static void
one_flush_for_many(void)
{
    set_up();
    fault_plan("");
    start(1, "local", PATIENCE_MS, 3);
    put(1, "/a", "x");
    put(2, "/b", "x");
    check(is_silent());
    put(3, "/c", "x");
    for (uint64_t attempt = 1; attempt <= 3; attempt++)
        check(applied(attempt)->outcome == DONE);
    check(fault_count("syncfs") == 1);
    fault_plan(NULL);
    stop();
}

static void
failing_begins_are_survived(void)
{
    set_up();
    start(1, "flaky", 0, 1);
    order("put fail retry no_space\n");
    put(1, "/a", "inlined");
    check(applied(1)->outcome == RETRY);
    check(envelope_message(last_heard)->applied.cause == CAUSE_NO_SPACE);
    put_by_state(2, "/b");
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
    start(1, "local", 0, 1);
    put_by_state(1, "/empty");
    fetched(1, "/empty");
    chunk(1, 1, 0, 0, "");
    check(applied(1)->outcome == DONE && holds("/empty", ""));
    put_by_state(2, "/f");
    check(fetched(2, "/f")->offset == 0);
    chunk(2, 5, 0, 8, "old ");
    check(fetched(2, "/f")->offset == 4 && envelope_message(last_heard)->fetch.version == 5);
    no_chunk(2, RETRY, CAUSE_CONFLICT);
    check(fetched(2, "/f")->offset == 0 && envelope_message(last_heard)->fetch.version == 0);
    chunk(2, 6, 0, 6, "new");
    fetched(2, "/f");
    chunk(2, 6, 3, 6, "est");
    check(applied(2)->outcome == DONE && holds("/f", "newest"));
    put_by_state(3, "/g");
    fetched(3, "/g");
    chunk(3, 5, 0, 8, "half");
    fetched(3, "/g");
    no_chunk(3, RETRY, CAUSE_BUSY); /* a full reader sends no offset */
    check(applied(3)->cause == CAUSE_BUSY && !stands("/g"));
    stop();
}

static void
what_is_no_file_there(void)
{
    set_up();
    start(1, "local", 0, 1);
    put(1, "/d/gone", "x");
    check(applied(1)->outcome == DONE);
    put_by_state(2, "/d/gone");
    fetched(2, "/d/gone");
    no_chunk(2, REFUSED, CAUSE_NOT_FOUND);
    check(applied(2)->outcome == DONE && !stands("/d/gone") && stands("/d"));
    put_by_state(3, "/made");
    fetched(3, "/made");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    check(applied(3)->outcome == DONE && stands("/made/."));
    put_by_state(4, "/a/b/gone");
    fetched(4, "/a/b/gone");
    no_chunk(4, REFUSED, CAUSE_NOT_FOUND);
    fetched(4, "/a/b");
    no_chunk(4, REFUSED, CAUSE_NOT_FOUND);
    fetched(4, "/a");
    no_chunk(4, REFUSED, CAUSE_IS_A_DIRECTORY);
    check(applied(4)->outcome == DONE && stands("/a/.") && !stands("/a/b"));
    put(5, "/way", "in the way");
    check(applied(5)->outcome == DONE);
    put_by_state(6, "/way/gone");
    fetched(6, "/way/gone");
    no_chunk(6, REFUSED, CAUSE_NOT_FOUND);
    fetched(6, "/way");
    no_chunk(6, REFUSED, CAUSE_IS_A_DIRECTORY);
    check(applied(6)->outcome == DONE && stands("/way/."));
    put_by_state(7, "/of/excluded/gone");
    fetched(7, "/of/excluded/gone");
    no_chunk(7, REFUSED, CAUSE_NOT_FOUND);
    fetched(7, "/of/excluded");
    chunk(7, 1, 0, 1, ""); /* now a file, and excluded from this backup */
    fetched(7, "/of");
    no_chunk(7, REFUSED, CAUSE_IS_A_DIRECTORY);
    check(applied(7)->outcome == DONE && stands("/of/.") && !stands("/of/excluded"));
    stop();
}

/* The primary has one of two files, and answers `cause` for the second file. */
static void
prune_of_two(enum cause cause)
{
    set_up();
    start(1, "local", 0, 1);
    put(1, "/t/gone", "x");
    put(2, "/t/kept", "x");
    check(applied(1)->outcome == DONE && applied(2)->outcome == DONE);
    prune(3, "/t");
    fetched(3, "/t");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    for (int names = 0; names < 2; names++) {
        if (view_is(fetched_any()->path, "/t/gone"))
            no_chunk(3, REFUSED, cause);
        else
            chunk(3, 1, 0, 1, "");
    }
    check(applied(3)->outcome == DONE && !stands("/t/gone") && holds("/t/kept", "x"));
    stop();
}

static void
prune_keeps_what_the_primary_has(void)
{
    prune_of_two(CAUSE_NOT_FOUND);
}

static void
prune_removes_a_file_where_the_primary_has_a_directory(void)
{
    prune_of_two(CAUSE_IS_A_DIRECTORY);
}

/* The closed directory does not delay the remaining paths either. */
static void
a_prune_leaves_what_nobody_may_look_at(void)
{
    set_up();
    start(1, "local", 0, 1);
    put(1, "/t/d/x", "x");
    put(2, "/u", "x");
    check(applied(1)->outcome == DONE && applied(2)->outcome == DONE);
    prune(3, "/");
    fetched(3, "/");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    for (int names = 0; names < 2; names++) {
        bool is_closed = view_is(fetched_any()->path, "/t");

        no_chunk(3, REFUSED, is_closed ? CAUSE_PERMISSION_DENIED : CAUSE_NOT_FOUND);
        if (is_closed)
            check(view_is(passed(3)->path, "/t"));
    }
    check(applied(3)->outcome == DONE && holds("/t/d/x", "x") && !stands("/u"));
    stop();
}

static void
a_comparison_removes_no_file(void)
{
    set_up();
    start(1, "local", 0, 1);
    put(1, "/t/a/old", "x");
    put(2, "/t/file", "x");
    check(applied(1)->outcome == DONE && applied(2)->outcome == DONE);
    apply((struct message_apply){ .attempt = 3, .kind = APPLY_PRUNE, .path = view_of("/") }, "");
    fetched(3, "/");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    fetched(3, "/t");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    for (int names = 0; names < 3; names++) { /* the directory, and the two files */
        const bool is_file = !view_is(fetched_any()->path, "/t/a");

        no_chunk(3, REFUSED, CAUSE_NOT_FOUND);
        if (is_file)
            check(extra(3)->size == 1);
    }
    check(applied(3)->outcome == DONE && holds("/t/a/old", "x") && holds("/t/file", "x"));
    stop();
}

/*
 * The directory was removed while the backup was not configured. No change would remove the copy.
 */
static void
a_comparison_removes_empty_directories(void)
{
    static const char *const directories[] = { "/t/d", "/t/d/e" };

    set_up();
    start(1, "local", 0, 1);
    put(1, "/t/file", "x");
    check(applied(1)->outcome == DONE);
    for (size_t i = 0; i < 2; i++) {
        char *path = memory_print("%s%s", place, directories[i]);

        check(mkdir(path, 0755) == 0);
        free(path);
    }
    apply((struct message_apply){ .attempt = 3, .kind = APPLY_PRUNE, .path = view_of("/t") }, "");
    fetched(3, "/t");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    for (int names = 0; names < 3; names++) {
        const bool is_file = view_is(fetched_any()->path, "/t/file");

        no_chunk(3, REFUSED, CAUSE_NOT_FOUND);
        if (is_file)
            check(extra(3)->size == 1);
    }
    check(applied(3)->outcome == DONE && !stands("/t/d") && holds("/t/file", "x"));
    stop();
}

/* Otherwise, the directory's content stays forever if the file is removed before it is copied. */
static void
prune_removes_a_directory_where_the_primary_has_a_file(void)
{
    set_up();
    start(1, "local", 0, 1);
    put(1, "/t/d/old", "x");
    put(2, "/u/old", "x");
    check(applied(1)->outcome == DONE && applied(2)->outcome == DONE);
    prune(3, "/t");
    fetched(3, "/t");
    no_chunk(3, REFUSED, CAUSE_IS_A_DIRECTORY);
    fetched(3, "/t/d");
    chunk(3, 1, 0, 1, "");
    check(applied(3)->outcome == DONE && !stands("/t/d") && stands("/t/."));
    prune(4, "/u");
    fetched(4, "/u");
    chunk(4, 1, 0, 1, "");
    check(applied(4)->outcome == DONE && !stands("/u"));
    stop();
}

static void
what_is_excluded_counts_as_none(void)
{
    set_up();
    policies_begin(&store_excludes, 0, memory_print("no zip"));
    policies_add_extensions(store_excludes, &(struct extensions){ (char *[]){ "zip" }, 1 });
    policies_begin(&store_excludes, 1, memory_print("no large"));
    policies_add_limit(store_excludes, 8);
    start(1, "local", 0, 1);
    put(1, "/t/a.zip", "x");
    put(2, "/t/large", "x");
    put(3, "/t/b.zip", "x");
    for (uint64_t attempt = 1; attempt <= 3; attempt++)
        check(applied(attempt)->outcome == DONE);
    put_by_state(4, "/t/a.zip");
    check(fetched(4, "/t/a.zip")->length == 0); /* no content is requested */
    chunk(4, 1, 0, 4, "");
    check(applied(4)->outcome == DONE && !stands("/t/a.zip"));
    put_by_state(5, "/t/large");
    fetched(5, "/t/large");
    chunk(5, 1, 0, 9, "too ");
    check(applied(5)->outcome == DONE && !stands("/t/large"));
    put_by_state(6, "/t/d.zip");
    fetched(6, "/t/d.zip");
    no_chunk(6, REFUSED, CAUSE_IS_A_DIRECTORY);
    check(applied(6)->outcome == DONE && stands("/t/d.zip/."));
    prune(7, "/t/b.zip");
    fetched(7, "/t/b.zip");
    chunk(7, 1, 0, 1, "");
    check(applied(7)->outcome == DONE && !stands("/t/b.zip"));
    stop();
    policies_free(&store_excludes);
}

/*
 * No flush of the handle is trusted until the place is opened again; see local.c. The flush is due
 * with the second change, after the test has prepared the other changes.
 */
static void
a_failed_flush_is_answered(void)
{
    set_up();
    fault_plan("call=syncfs when=1 do=EIO"); /* set before the store's thread starts */
    start(1, "local", PATIENCE_MS, 2);
    put_by_state(1, "/fetching");
    put_by_state(2, "/second");
    fetched(1, "/fetching");
    fetched(2, "/second");
    put(3, "/lost", "x");
    apply((struct message_apply){ .attempt = 4,
              .kind = REMOVE,
              .path = view_of("/n"),
              .barrier = true },
        "");
    check(is_silent());
    chunk(2, 1, 0, 1, "x");
    check(applied(3)->outcome == RETRY && envelope_message(last_heard)->applied.cause == CAUSE_IO);
    check(applied(2)->outcome == RETRY);
    check(applied(1)->outcome == RETRY && applied(4)->outcome == RETRY);
    chunk(1, 1, 0, 1, "x"); /* too late */
    put(5, "/lost", "x");
    put(6, "/more", "x");
    check(applied(5)->outcome == DONE && applied(6)->outcome == DONE);
    check(holds("/lost", "x") && !stands("/fetching"));
    stop();
    fault_plan(NULL);
}

/* Otherwise, all writes would wait until the slowest backup has returned its file. */
static void
no_flush_waits_for_what_comes_back(void)
{
    set_up();
    start(0, "local", 0, 1);
    put_by_state(1, "/away");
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
a_backup_may_be_down_at_first(void)
{
    set_up();
    order("open fail retry io\n");
    start(0, "flaky", 0, 1);
    check(!the_store && strstr(store_report.text, "open was told to fail"));
    start(1, "flaky", 0, 1);
    check(the_store);
    put(1, "/f", "x");
    check(applied(1)->outcome == RETRY && envelope_message(last_heard)->applied.cause == CAUSE_IO);
    order("");
    for (uint64_t attempt = 2, until = clock_ms() + PATIENCE_MS;; attempt++) {
        put(attempt, "/f", "x");
        if (applied(attempt)->outcome == DONE)
            break;
        check(clock_ms() < until);
    }
    check(holds("/f", "x"));
    stop();
}

/* The previous store may have reported a failed open. */
static void
a_place_is_told_to_be_open_at_first(void)
{
    set_up();
    start(1, "local", 0, 1);
    check(reached()->reason.length == 0);
    stop();
}

static void
a_place_opens_again_when_the_journal_asks(void)
{
    struct inbox *replica;
    struct envelope *heard;

    set_up();
    replica = inbox_open("replica/0");
    order("open fail retry io\n");
    store_has_replica = true;
    start(1, "flaky", 0, 1);
    store_has_replica = false;
    put(1, "/f", "x");
    check(applied(1)->outcome == RETRY);
    order("");
    do {
        say(&(struct message){ .tag = REACH }, "");
        heard = inbox_wait(replica, -1, 100);
    } while (!heard);
    check(envelope_message(heard)->tag == OPENED);
    check(envelope_message(heard)->opened.is_open);
    envelope_close(&heard);
    stop();
    inbox_close(&replica);
}

/*
 * The test cannot wait for the first answer: the answer comes with the flush, after the last
 * change.
 */
static void
a_backup_that_stops_drops(void)
{
    set_up();
    start(1, "flaky", 0, 1);
    put(1, "/f", "x");
    check(applied(1)->outcome == DONE);
    order("put slow 300\n");
    for (uint64_t attempt = 2; attempt <= 30; attempt++)
        put(attempt, "/f", "x");
    put(31, "/last", "x");
    actor_stop(&the_store);
    check(!stands("/last"));
    stop();
}

/* A store that hung during its stop may still exist and do one more operation. */
static void
no_two_stores_write_to_a_place(void)
{
    int other;

    set_up();
    check(mkdir(place, 0755) == 0);
    other = open(place, O_RDONLY | O_DIRECTORY);
    check(other >= 0 && flock(other, LOCK_EX) == 0);
    start(1, "local", 0, 1);
    put(1, "/f", "x");
    check(applied(1)->outcome == RETRY && !stands("/f"));
    check(strstr(envelope_message(last_heard)->applied.reason.at, "another store still writes"));
    close(other);
    for (uint64_t attempt = 2, end_ms = clock_ms() + PATIENCE_MS; !stands("/f"); attempt++) {
        put(attempt, "/f", "x");
        applied(attempt);
        check(clock_ms() < end_ms);
    }
    stop();
}

static const struct test tests[] = {
    { "a comparison removes no file", a_comparison_removes_no_file },
    { "a comparison removes empty directories", a_comparison_removes_empty_directories },
    { "a barrier waits for all before and holds up all behind", barriers_are_kept },
    { "an awaited file passes large files, but no barrier", an_awaited_file_passes_no_barrier },
    { "one flush makes many durable", one_flush_for_many },
    { "a change that cannot begin is answered, and nothing else harmed",
        failing_begins_are_survived },
    { "content is fetched whole, in the version it has by then", fetched_content },
    { "what is gone or a directory on the primary is so here", what_is_no_file_there },
    { "what is excluded counts as none", what_is_excluded_counts_as_none },
    { "a prune leaves what nobody may look at", a_prune_leaves_what_nobody_may_look_at },
    { "a prune removes only what the primary has not", prune_keeps_what_the_primary_has },
    { "a prune removes a file where the primary has a directory",
        prune_removes_a_file_where_the_primary_has_a_directory },
    { "and a directory where it has a file",
        prune_removes_a_directory_where_the_primary_has_a_file },
    { "after a failed flush all is answered and the place opened anew",
        a_failed_flush_is_answered },
    { "no flush of the primary waits for what comes back to it",
        no_flush_waits_for_what_comes_back },
    { "a backup may be down when it starts, the primary may not", a_backup_may_be_down_at_first },
    { "a backup tells that it is there, whatever the journal heard before",
        a_place_is_told_to_be_open_at_first },
    { "a place opens again for who reads there, also when no change comes",
        a_place_opens_again_when_the_journal_asks },
    { "no two stores write to one place", no_two_stores_write_to_a_place },
    { "a backup that is told to stop drops what waits", a_backup_that_stops_drops },
};

TEST_MAIN(tests)
