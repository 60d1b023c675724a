#include "base/names/size.h"
#include "tests/check.h"

static void
a_size_has_the_largest_unit_that_fits(void)
{
    static const struct {
        uint64_t bytes;
        const char *text;
    } rows[] = {
        { 0, "0 B" },
        { 1023, "1023 B" },
        { 1024, "1.0 KiB" },
        { 3 << 29, "1.5 GiB" },
        { UINT64_MAX, "16.0 EiB" },
    };
    char text[SIZE_TEXT_BYTES];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(strcmp(size_text(rows[i].bytes, text), rows[i].text) == 0);
}

static const struct test tests[] = {
    { "a size has the largest unit that fits", a_size_has_the_largest_unit_that_fits },
};

TEST_MAIN(tests)
