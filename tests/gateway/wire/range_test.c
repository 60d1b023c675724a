#include "gateway/wire/range.h"
#include "tests/check.h"

static void
a_range_is_cut_to_the_file(void)
{
    static const struct {
        const char *header;
        uint64_t size;
        enum range range;
        uint64_t offset, length;
    } rows[] = {
        { NULL, 10, RANGE_WHOLE, 0, 10 },
        { "bytes=0-0", 10, RANGE_PART, 0, 1 },
        { "bytes=2-", 10, RANGE_PART, 2, 8 },
        { "bytes=2-100", 10, RANGE_PART, 2, 8 },
        { "bytes=2-99999999999999999999999", 10, RANGE_PART, 2, 8 },
        { "bytes=-3", 10, RANGE_PART, 7, 3 },
        { "bytes=-30", 10, RANGE_PART, 0, 10 },
        { "bytes=-0", 10, RANGE_OUTSIDE, 0, 10 },
        { "bytes=10-", 10, RANGE_OUTSIDE, 0, 10 },
        { "bytes=0-", 0, RANGE_OUTSIDE, 0, 0 },
        { "bytes=5-4", 10, RANGE_WHOLE, 0, 10 },
        { "bytes=0-1,4-5", 10, RANGE_WHOLE, 0, 10 },
        { "lines=0-1", 10, RANGE_WHOLE, 0, 10 },
        { "bytes=", 10, RANGE_WHOLE, 0, 10 },
        { "bytes=-", 10, RANGE_WHOLE, 0, 10 },
        { "bytes=a-b", 10, RANGE_WHOLE, 0, 10 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint64_t offset, length;
        enum range range = range_parse(rows[i].header, rows[i].size, &offset, &length);

        if (range != rows[i].range || offset != rows[i].offset || length != rows[i].length)
            fprintf(stderr, "row %zu: %s\n", i, rows[i].header ? rows[i].header : "no header");
        check(range == rows[i].range && offset == rows[i].offset && length == rows[i].length);
    }
}

static const struct test tests[] = {
    { "a range is cut to the file", a_range_is_cut_to_the_file },
};

TEST_MAIN(tests)
