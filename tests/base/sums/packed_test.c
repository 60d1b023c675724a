#include "base/sums/packed.h"

#include "tests/check.h"

#define ETAG "etag: 0cc175b9c0f1b6a831c399e269772661\n"
#define MTIME "x-amz-meta-mtime: 1700000000.123456789\n"

enum { TEXT_BYTES = 4096 };

/* Return the length of the packed value. A value must give the same text again. */
static size_t
pack(struct view text)
{
    char value[TEXT_BYTES];
    const size_t length = packed_encode(value, &(struct packed_sum){ 1, 2, 3 }, text);

    check(length <= PACKED_BYTES);
    if (length > 0) {
        check(packed_expand(value, (ssize_t) length, sizeof value) == (ssize_t) text.length);
        check(memcmp(value, text.at, text.length) == 0);
    }
    return length;
}

static void
usual_objects_fit(void)
{
    static const struct {
        size_t length;
        const char *text;
    } rows[] = {
        { 34, "content-type: binary/octet-stream\n" ETAG },
        { 39, "content-type: binary/octet-stream\n" ETAG "x-amz-checksum-crc32: 6Le+Qw==\n" },
        { 48, "content-type: application/json\n" ETAG "x-amz-checksum-crc64nvme: rosUhgp5mIg=\n" },
        { 56, "content-type: text/markdown; charset=utf-8\n" MTIME ETAG },
        { 64, ETAG "a: bcdefghijklmnopqrstuvwxyzAB\n" },
        { 0, ETAG "a: bcdefghijklmnopqrstuvwxyzABC\n" }, /* one byte too long */
        { 0, "a: \xc3\xa4\n" },                          /* not ASCII */
        { 0, "a: \xe4\n" },                              /* looks like a code */
        { 0, "" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(pack(view_of(rows[i].text)) == rows[i].length);
}

static void
a_text_with_any_other_byte_stays_the_same(void)
{
    static const char original[] = ETAG "x-amz-checksum-crc32: 6Le+Qw==\nx-amz-meta-a: 123\n";
    char text[sizeof original];

    for (size_t at = 0; at < sizeof text - 1; at++) {
        pack((struct view){ original, at });
        memcpy(text, original, sizeof text);
        for (int byte = 0; byte < 256; byte++) {
            text[at] = (char) byte;
            pack((struct view){ text, sizeof text - 1 });
        }
    }
}

static void
invalid_codes_give_an_empty_text(void)
{
    static const struct {
        char code;
        size_t capacity;
    } rows[] = {
        { 0, TEXT_BYTES }, { '\xff', TEXT_BYTES }, /* no such word */
        { '\xe4', TEXT_BYTES },                    /* a digest without its bytes */
        { '\xe9', 20 },                            /* a longer text */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char value[TEXT_BYTES] = { 1, [16] = 'a', rows[i].code };

        check(packed_expand(value, 18, rows[i].capacity) == 0);
    }
}

static const struct test tests[] = {
    { "the attributes of usual objects fit", usual_objects_fit },
    { "a text with any other byte stays the same, or is not packed",
        a_text_with_any_other_byte_stays_the_same },
    { "invalid codes give an empty text", invalid_codes_give_an_empty_text },
};

TEST_MAIN(tests)
