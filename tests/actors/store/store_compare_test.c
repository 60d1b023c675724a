/*
 * A comparison found a path. The store checks whether the backup's file differs from the primary's.
 */

#include "base/memory.h"
#include "tests/actors/support/store_place.h"
#include "tests/check.h"

#include <string.h>
#include <sys/stat.h>

enum { WRITTEN_NS = 7 };

static void
primary_has(uint64_t attempt, const char *content, uint32_t mode, uint64_t mtime_ns)
{
    say(
        &(struct message){
            .tag = CHUNK,
            .chunk = { .attempt = attempt,
                .version = 1,
                .size = 3,
                .mode = mode,
                .mtime_ns = mtime_ns,
                .outcome = DONE },
        },
        content);
}

/* The backup has "old", with the mode 0644 and the time WRITTEN_NS. */
static void
begin_comparison(const char *content, uint32_t mode, uint64_t mtime_ns)
{
    set_up();
    start(1, "local", 0, 1);
    put_by_state(1, "/f");
    fetched(1, "/f");
    primary_has(1, "old", 0644, WRITTEN_NS);
    check(applied(1)->outcome == DONE);
    apply((struct message_apply){ .attempt = 2,
              .kind = PUT,
              .path = view_of("/f"),
              .compares = true },
        "");
    check(fetched(2, "/f")->length == 0);
    primary_has(2, "", mode, mtime_ns);
    fetched(2, "/f"); /* no hash is recorded */
    primary_has(2, content, mode, mtime_ns);
}

static const struct message_applied *
compare(uint32_t mode, uint64_t mtime_ns)
{
    begin_comparison("old", mode, mtime_ns);
    return applied(2);
}

static uint32_t
mode_here(void)
{
    char *path = memory_print("%s/f", place);
    struct stat found;

    check(stat(path, &found) == 0);
    free(path);
    return found.st_mode & 0777;
}

static void
an_equal_copy_stays(void)
{
    check(compare(0644, WRITTEN_NS)->outcome == DONE);
    check(holds("/f", "old") && mode_here() == 0644);
    stop();
}

static void
another_mode_is_set_and_nothing_is_copied(void)
{
    check(compare(0600, WRITTEN_NS)->outcome == DONE);
    check(holds("/f", "old") && mode_here() == 0600);
    stop();
}

static void
size_and_time_prove_nothing(void)
{
    begin_comparison("new", 0644, WRITTEN_NS);
    check(extra(2)->differs);
    check(applied(2)->cause == CAUSE_BUSY);
    stop();
}

static void
another_file_is_to_be_copied(void)
{
    check(compare(0644, WRITTEN_NS + 1)->cause == CAUSE_CONFLICT);
    check(holds("/f", "old"));
    stop();
}

/* A client may just have renamed an older file to the path. */
static void
the_first_comparison_only_reports_a_newer_file(void)
{
    begin_comparison("new", 0644, WRITTEN_NS - 1);
    check(extra(2)->differs);
    check(applied(2)->cause == CAUSE_BUSY);
    check(holds("/f", "old") && !stands("/f.aside-19700101-000000-000000007"));
    apply((struct message_apply){ .attempt = 3,
              .kind = PUT,
              .path = view_of("/f"),
              .compares = true,
              .sets_aside = true },
        "");
    fetched(3, "/f");
    primary_has(3, "", 0644, WRITTEN_NS - 1);
    fetched(3, "/f");
    primary_has(3, "new", 0644, WRITTEN_NS - 1);
    check(extra(0)->set_aside);
    check(applied(3)->cause == CAUSE_CONFLICT);
    check(holds("/f.aside-19700101-000000-000000007", "old"));
    stop();
}

static const struct test tests[] = {
    { "the first comparison only reports a newer file",
        the_first_comparison_only_reports_a_newer_file },
    { "size and time prove nothing", size_and_time_prove_nothing },
    { "an equal copy stays", an_equal_copy_stays },
    { "another mode is set, and nothing is copied", another_mode_is_set_and_nothing_is_copied },
    { "another file is to be copied", another_file_is_to_be_copied },
};

TEST_MAIN(tests)
