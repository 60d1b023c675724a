/* The text of a marker, which may come from any disk. */

#include "backends/place/marker.h"

#include "base/memory.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

#define ID "6d0d3c1e-8f5a-4c1e-9a55-0d6a1f6a2b10"
#define WORKSPACE "2b7e1516-28ae-4d2a-abf7-158809cf4f3c"

static void
a_printed_marker_parses_to_the_same_marker(void)
{
    struct marker marker = { .format = MARKER_FORMAT,
        .id = ID,
        .workspace = WORKSPACE,
        .name = "cold disk",
        .seq = 4711,
        .used_s = 1766440000,
        .used_by = "db1:/srv/a b" };
    struct marker found;
    char text[MARKER_TEXT_BYTES];

    for (uint64_t i = 1; i <= MARKER_RUNS_MAX + 3; i++)
        marker_add_run(&marker,
            (struct server_run){ UINT64_MAX - i, UINT64_MAX - 2000 + i, UINT64_MAX - 1000 + i,
                UINT64_MAX - 1000 + i });
    marker_parse(&found, (struct view){ text, marker_print(&marker, text) });
    check(memcmp(&found, &marker, sizeof found) == 0);
    check(found.run_count == MARKER_RUNS_MAX && !marker_find_run(&found, UINT64_MAX - 3));
    check(marker_find_run(&found, UINT64_MAX - 4) == found.runs);
}

static void
a_marker_may_have_only_an_id(void)
{
    struct marker found;

    marker_parse(&found, view_of(ID));
    check(strcmp(found.id, ID) == 0 && !found.workspace[0] && !marker_last_run(&found));
}

static void
any_bytes_can_be_parsed(void)
{
    static const char *const texts[] = { "", "\n", "\n\n\n", "role backup",
        "x\nlife\nlife \nlife x",
        "x\nlife 0 5\nused\nused \nseq -\nseq 99999999999999999999999999\nworkspace " };
    char *large = memory_new(MARKER_TEXT_BYTES);
    struct marker found;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        marker_parse(&found, view_of(texts[i]));
        check(found.run_count == 0);
    }
    for (int byte = 0; byte < 256; byte++) {
        memset(large, byte, MARKER_TEXT_BYTES);
        marker_parse(&found, (struct view){ large, MARKER_TEXT_BYTES });
        check(strlen(found.id) < sizeof found.id);
    }
    free(large);
}

static const struct test tests[] = {
    { "a printed marker parses to the same marker", a_printed_marker_parses_to_the_same_marker },
    { "a marker may have only an id", a_marker_may_have_only_an_id },
    { "any bytes can be parsed", any_bytes_can_be_parsed },
};

TEST_MAIN(tests)
