#include "base/names/base64.h"
#include "tests/check.h"

static void
bytes_survive_encoding_with_each_length_of_padding(void)
{
    static const struct {
        struct view bytes;
        const char *text;
    } rows[] = {
        { { "", 0 }, "" },
        { { "k", 1 }, "aw==" },
        { { "k\0", 2 }, "awA=" },
        { { "k\0\0", 3 }, "awAA" },
        { { "\xfb\xff\xbf\x01", 4 }, "+/+/AQ==" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text = base64_text(rows[i].bytes), bytes[6];

        check(strcmp(text, rows[i].text) == 0);
        check(base64_decode(bytes, view_of(text)) == (ssize_t) rows[i].bytes.length);
        check(memcmp(bytes, rows[i].bytes.at, rows[i].bytes.length) == 0);
        free(text);
    }
}

static void
malformed_text_is_refused(void)
{
    static const char *const rows[] = { "=", " ", "aw", "aw=", "a!AA", "a_AA" };
    char bytes[3];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(base64_decode(bytes, view_of(rows[i])) == -1);
}

static const struct test tests[] = {
    { "bytes survive encoding with each length of padding",
        bytes_survive_encoding_with_each_length_of_padding },
    { "malformed text is refused", malformed_text_is_refused },
};

TEST_MAIN(tests)
