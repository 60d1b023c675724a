/*
 * What a request contains, and when a request is sent again.
 */
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

enum { TRIES_MAX = 5, WAITS = TRIES_MAX - 1, FIRST_WAIT_MS = 50 };

static unsigned count;
static uint64_t sent_ms[TRIES_MAX];

static bool
has_line(const struct http_call *call, const char *part)
{
    size_t i = 0;

    while (call->headers[i] && !strstr(call->headers[i], part))
        i++;
    return call->headers[i];
}

static struct said
check_hash(const struct http_call *call)
{
    if (call->method == HTTP_GET)
        return (struct said){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    check(has_line(call,
        "x-amz-content-sha256: 2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"));
    check(has_line(call, "SignedHeaders=host;if-none-match;x-amz-content-sha256;"));
    count++;
    return (struct said){ .status = 200, .tag = "\"1\"" };
}

/* So the service refuses a damaged body. */
static void
a_body_goes_with_its_hash(void)
{
    struct backend *store = answers_open(bucket_at("http://store", "", "key", "secret"));

    answers.to = check_hash;
    count = 0;
    check(answers_do(store, (struct change){ .kind = PUT, .path = "/a", .size = 5 }, "hello") ==
        DONE);
    check(count == 1);
    answers_close(&store);
}

static struct said
lose(const struct http_call *call)
{
    (void) call;
    check(count < TRIES_MAX);
    sent_ms[count++] = answers.now_ms;
    return (struct said){ .status = 0 };
}

/* The clock advances in steps, so a wait may reach its upper bound. */
static void
check_waits(struct backend *store, uint64_t waits_ms[WAITS])
{
    uint64_t least_ms = FIRST_WAIT_MS;

    count = 0;
    check(answers_look(store, "/a") == RETRY && count == TRIES_MAX);
    for (unsigned i = 0; i < WAITS; i++, least_ms *= 2) {
        waits_ms[i] = sent_ms[i + 1] - sent_ms[i];
        check(waits_ms[i] >= least_ms && waits_ms[i] <= 2 * least_ms);
    }
}

/* Otherwise clients that lose their connections together also retry together. */
static void
waits_grow_and_differ(void)
{
    struct backend *store = answers_open(bucket_at("http://store", "", "key", "secret"));
    uint64_t one[WAITS], other[WAITS];

    answers.to = lose;
    check_waits(store, one);
    check_waits(store, other);
    check(memcmp(one, other, sizeof one) != 0);
    answers_close(&store);
}

static const struct test tests[] = {
    { "a body goes with its hash, which is signed", a_body_goes_with_its_hash },
    { "each time it waits longer, and not as long as others", waits_grow_and_differ },
};

TEST_MAIN(tests)
