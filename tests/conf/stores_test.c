/*
 * stores_test - places in the same bucket.
 */
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

/* Each prefix begins a line: line 2 for the primary, lines 3 and 4 for the backups. */
#define STORE(server, bucket, prefix)                                             \
    "\"backend\":\"s3\",\"s3\":{\"endpoint\":\"" server "\",\"bucket\":\"" bucket \
    "\",\"access_key\":\"a\",\"secret_key\":\"b\",\n\"prefix\":\"" prefix "\"}"
#define STORES(primary, a, b)                                                             \
    "{\"storage\":{\"agfs\":{" primary ",\"backups\":{\"items\":[{\"name\":\"a\"," a "}," \
    "{\"name\":\"b\"," b "}]}}}}"
#define A_PREFIX "3: storage.agfs.backups.items[0].s3.prefix: 'http://h:1/x/"
#define B_PREFIX "4: storage.agfs.backups.items[1].s3.prefix: 'http"

static void
overlapping_prefixes_are_refused(void)
{
    static const struct {
        const char *json, *message;
    } rows[] = {
        { STORES(STORE("http://h:1", "x", "a"), STORE("http://h:1", "x", "ab"),
              STORE("http://h:1", "x", "b/a")),
            NULL },
        { STORES(STORE("http://h:1", "x", ""), STORE("http://h:1", "y", ""),
              STORE("http://h:2", "x", "")),
            NULL },
        { STORES(STORE("http://h:1", "x", "a"), STORE("http://h:1", "x", ""),
              STORE("http://h:1", "y", "")),
            A_PREFIX "' contains 'http://h:1/x/a', which belongs to the primary" },
        { STORES(STORE("http://h:1", "x", "a"), STORE("http://h:1", "x", "a/b"),
              STORE("http://h:1", "y", "")),
            A_PREFIX "a/b' is inside 'http://h:1/x/a', which belongs to the primary" },
        { STORES(STORE("http://h:1", "x", "a"), STORE("http://H:1/", "x", "/a/"),
              STORE("http://h:1", "y", "")),
            "3: storage.agfs.backups.items[0].s3.prefix: 'http://H:1/x/a' is the same as " },
        { STORES(STORE("http://h:1", "z", ""), STORE("http://h:1", "x", "a/b"),
              STORE("http://h:1", "x", "a")),
            B_PREFIX "://h:1/x/a' contains 'http://h:1/x/a/b', which belongs to backup 'a'" },
        { STORES("\"backend\":\n\"local\"", STORE("http://h", "x", "a"),
              STORE("https://h:443", "x", "a/b")),
            B_PREFIX "s://h:443/x/a/b' is inside 'http://h/x/a', which belongs to backup 'a'" },
    };

    enter_new_directory();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed parsed = parse_text(rows[i].json);

        check(parsed.outcome == (rows[i].message ? REFUSED : DONE));
        expect_problems(&parsed, (const char *const[]){ rows[i].message, NULL });
        parsed_free(&parsed);
    }
    leave_directory();
}

static const struct test tests[] = {
    { "overlapping prefixes are refused", overlapping_prefixes_are_refused },
};

TEST_MAIN(tests)
