/*
 * Directories in a bucket, when requests are executed late or responses are lost.
 */
#include "tests/backends/support/late.h"
#include "tests/check.h"

/*
 * A directory is replaced by a file, the PUT gets no response, and the path becomes a directory
 * again.
 */
static void
check_directory_again(uint64_t after_ms, bool is_new_handle)
{
    struct backend *store = late_open(false);

    late.file = 0;
    late.inside = "";
    late.loses_next = late.goes_down = true;
    check(late_try(store, (struct change){ .kind = PUT, .size = 1 }, "1") == RETRY);
    late.goes_down = false;
    late_do(store, (struct change){ .kind = PUT, .path = "/b", .size = 1 }, "x"); /* a sibling */
    late_pass(after_ms);
    if (is_new_handle) {
        late.kind->close(&store);
        store = late_open(false);
    }
    late_do(store, (struct change){ .kind = MKDIR }, NULL);
    late_pass(LONG_MS);
    check(late.file == 0);
    late.kind->close(&store);
    late.inside = NULL;
}

static void
no_file_from_an_unanswered_put_hides_a_directory(void)
{
    check_directory_again(0, false);
    check_directory_again(LONG_MS, false);
    check_directory_again(0, true);
    check_directory_again(LONG_MS, true);
}

/*
 * The file is removed to make room for a directory. The change is cancelled before the result is
 * known.
 */
static void
a_late_delete_for_a_directory_removes_no_newer_file(void)
{
    struct backend *store = late_open(false);
    struct errand put;

    late.file = '1';
    late.loses_next = true;
    late_start(&put, store, (struct change){ .kind = PUT, .path = "/a/x", .size = 1 }, "x");
    late_turns(TURN_MS);
    check(!late.loses_next);
    errand_stop(&put);
    late.kind->close(&store);
    store = late_open(false);
    while (late_try(store, (struct change){ .kind = PUT, .size = 1 }, "2") != DONE)
        ;
    late_pass(LONG_MS);
    check(late.file == '2');
    late.kind->close(&store);
}

/* A leftover "moved" object would affect the next move of the directory. */
static void
a_moved_directory_is_used_again_only_without_its_moved_object(void)
{
    struct backend *store = late_open(false);

    late.file = 0;
    late.inside = ".knarr-moved";
    late.hidden_ms = late.now_ms + 200;
    late_do(store, (struct change){ .kind = PUT, .path = "/a/x", .size = 1 }, "x");
    check(strcmp(late.inside, "") == 0);
    late.inside = NULL;
    late.kind->close(&store);
}

/* A MKDIR on the primary fails, but the service executes the request later. */
static void
a_file_replaces_a_directory_whose_marker_came_late(void)
{
    struct backend *store = late_open(true);

    late_make(store, '1');
    late_make(store, 0);
    late.loses_next = late.goes_down = true;
    check(late_try(store, (struct change){ .kind = MKDIR }, NULL) == RETRY);
    late.goes_down = false;
    late.inside = "";
    late_make(store, '1');
    check(!late.inside);
    late.kind->close(&store);
}

/*
 * An earlier removal is executed late, while the result of a change in the directory is still
 * unknown.
 */
static void
a_directory_gets_its_marker_again_after_a_change_in_it_that_failed(void)
{
    struct backend *store = late_open(true);
    const struct change put = { .kind = PUT, .path = "/a/x", .size = 1 };

    late.file = 0;
    late_do(store, put, "1");
    check(late.inside);
    late.goes_down = true;
    check(late_try(store, put, "2") == RETRY);
    late.goes_down = false;
    late.inside = NULL;
    late_do(store, put, "3");
    check(late.inside);
    late.inside = NULL;
    late.kind->close(&store);
}

static const struct test tests[] = {
    { "no file from an unanswered PUT hides a directory",
        no_file_from_an_unanswered_put_hides_a_directory },
    { "a late DELETE for a directory removes no newer file",
        a_late_delete_for_a_directory_removes_no_newer_file },
    { "a moved directory is used again only without its MOVED object",
        a_moved_directory_is_used_again_only_without_its_moved_object },
    { "a file replaces a directory whose marker came late",
        a_file_replaces_a_directory_whose_marker_came_late },
    { "a directory gets its marker again after a change in it that failed",
        a_directory_gets_its_marker_again_after_a_change_in_it_that_failed },
};

TEST_MAIN(tests)
