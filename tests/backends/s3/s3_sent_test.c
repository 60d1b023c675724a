/*
 * A request signs the hash of its body, so the service refuses a damaged body.
 */
#include "backends/s3/s3_internal.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

static bool
has_line(const struct ask *ask, const char *part)
{
    size_t i = 0;

    while (ask->lines[i] && !strstr(ask->lines[i], part))
        i++;
    return ask->lines[i];
}

static void
a_body_goes_with_its_hash(void)
{
    struct bucket *bucket = bucket_at("https://127.0.0.1:1", "", "key", "secret");
    const struct backend_kind *kind = backend_kind_find("s3");
    const struct backend_args args = { .name = "store", .bucket = bucket };
    struct ask ask = { .method = HTTP_PUT, .body = view_of("hello") };
    struct backend *backend;
    struct report report;

    bucket->connections = 1;
    check(kind->open(&backend, &args, &report) == DONE);
    ask.key = memory_print("a");
    ask_begin(backend, &ask); /* sends no data before the next turn */
    check(has_line(&ask,
        "x-amz-content-sha256: 2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"));
    check(has_line(&ask, "SignedHeaders=host;x-amz-content-sha256;"));
    ask_end(&ask);
    kind->close(&backend);
    bucket_free(&bucket);
}

static const struct test tests[] = {
    { "a body goes with its hash, which is signed", a_body_goes_with_its_hash },
};

TEST_MAIN(tests)
