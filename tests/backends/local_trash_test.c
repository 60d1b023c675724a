/* Which names in the root of a place does the sweep of the trash delete? */

#include "backends/local/local_internal.h"
#include "tests/check.h"

enum { OPENED_NS = 0x2000 };

static const struct {
    const char *name;
    bool is_deleted;
    const char *because;
} names[] = {
    { ".knarr~0000000000001fff", true, "an earlier handle has left the tree" },
    { ".knarr~0000000000000000", true, "a trial has left its probes" },
    { ".knarr~0000000000002000", false, "a running change may put the tree back" },
    { ".knarr~ffffffffffffffff", false, "a metadata file is being written" },
    { ".knarr~1f", false, "a PUT is being written" },
    { ".knarr~0000000000001fff.txt", false, "trash has no suffix" },
    { ".knarr-aside", false, "files that are set aside stay until a prune" },
    { "photos~0000000000001fff", false, "the name is a user's" },
    { "a", false, "the name is shorter than the prefix" },
};

static void
only_the_trash_of_earlier_handles_is_deleted(void)
{
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        printf("  %s\n", names[i].because);
        check(trash_is_older(names[i].name, OPENED_NS) == names[i].is_deleted);
    }
}

static const struct test tests[] = {
    { "only the trash of earlier handles is deleted",
        only_the_trash_of_earlier_handles_is_deleted },
};

TEST_MAIN(tests)
