#include "backends/backend.h"
#include "base/mtime.h"
#include "tests/check.h"

#define S UINT64_C(1000000000)

static const struct {
    struct entry one, other;
    const char *difference, *because;
} pairs[] = {
    { { .size = 1, .mtime_ns = 5 }, { .size = 1, .mtime_ns = 5 }, NULL, "they are the same" },
    { { .size = 1, .mtime_ns = 5 }, { .size = 2, .mtime_ns = 5 }, "size", "of their sizes" },
    { { .mtime_ns = 5 }, { .mtime_ns = 6 }, "time", "both keep all digits" },
    { { .mtime_ns = 0 }, { .mtime_ns = 1 }, NULL, "a copy has 1 for a time that was lost" },
    { { .mtime_ns = 5 * S + 7 }, { .mtime_ns = 4 * S, .least_ns = 2 * S + 1, .most_ns = 6 * S - 1 },
        NULL, "FAT has steps of two seconds" },
    { { .mtime_ns = 6 * S }, { .mtime_ns = 4 * S, .least_ns = 2 * S + 1, .most_ns = 6 * S - 1 },
        "time", "that is another step" },
    { { .mtime_ns = 1 }, { .mtime_ns = 9 * S, .least_ns = 0, .most_ns = 10 * S }, NULL,
        "the place begins later" },
    { { .mtime_ns = -S }, { .mtime_ns = 9 * S, .least_ns = MTIME_MIN, .most_ns = 10 * S }, NULL,
        "the place has no times before 1970" },
    { { .mtime_ns = -S }, { .mtime_ns = 9 * S, .least_ns = 9 * S, .most_ns = MTIME_MAX }, "time",
        "1969 is not in the future" },
    { { .mode = 0600 }, { .mode = 0644 }, "mode", "both keep modes" },
    { { .mode = 0600 }, { .mode = 0777, .has_no_mode = true }, NULL, "one keeps no modes" },
    { { .is_directory = true, .mode = 1 }, { .is_directory = true }, NULL, "directories are" },
    { { .is_directory = true }, { .is_directory = false }, "kind", "one is a directory" },
};

static bool
is_expected(const char *difference, const char *expected)
{
    return expected ? difference && strcmp(difference, expected) == 0 : !difference;
}

static void
entries_are_compared_within_the_limits_of_their_places(void)
{
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        check(is_expected(entry_difference(&pairs[i].one, &pairs[i].other), pairs[i].difference));
        check(is_expected(entry_difference(&pairs[i].other, &pairs[i].one), pairs[i].difference));
    }
}

static const struct test tests[] = {
    { "entries are compared within the limits of their places",
        entries_are_compared_within_the_limits_of_their_places },
};

TEST_MAIN(tests)
