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
static const struct message_applied *
compare(uint32_t mode, uint64_t mtime_ns)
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
another_file_is_to_be_copied(void)
{
    check(compare(0644, WRITTEN_NS + 1)->cause == CAUSE_CONFLICT);
    check(holds("/f", "old"));
    stop();
}

static const struct test tests[] = {
    { "an equal copy stays", an_equal_copy_stays },
    { "another mode is set, and nothing is copied", another_mode_is_set_and_nothing_is_copied },
    { "another file is to be copied", another_file_is_to_be_copied },
};

TEST_MAIN(tests)
