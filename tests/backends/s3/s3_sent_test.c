/*
 * What a request contains, and when a request is sent again.
 */
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

#include <stdio.h>

enum { TRIES_MAX = 5, WAITS = TRIES_MAX - 1, FIRST_WAIT_MS = 50 };
enum { BATCH_KEYS = 100, BATCH_MS = 10000 };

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

static struct response
check_hash(const struct http_call *call)
{
    if (call->method == HTTP_GET)
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    check(has_line(call,
        "x-amz-content-sha256: 2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"));
    check(has_line(call, "SignedHeaders=content-md5;host;if-none-match;x-amz-content-sha256;"));
    check(has_line(call, "content-md5: XUFAKrxLKna5cZ2REBfFkg=="));
    count++;
    return (struct response){ .status = 200, .tag = "\"1\"" };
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

static struct response
lose(const struct http_call *call)
{
    (void) call;
    check(count < TRIES_MAX);
    sent_ms[count++] = answers.now_ms;
    return (struct response){ .status = 0 };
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
the_backoff_grows_and_has_jitter(void)
{
    struct backend *store = answers_open(bucket_at("http://store", "", "key", "secret"));
    uint64_t one[WAITS], other[WAITS];

    answers.to = lose;
    check_waits(store, one);
    check_waits(store, other);
    check(memcmp(one, other, sizeof one) != 0);
    answers_close(&store);
}

/* The directory "d" has BATCH_KEYS objects. The first batch delete gets no response. */
static struct response
lose_first_batch(const struct http_call *call)
{
    static char page[BATCH_KEYS * 64];
    char *end = stpcpy(page, "<ListBucketResult><IsTruncated>false</IsTruncated>");

    for (unsigned i = 0; i < BATCH_KEYS && count == 0 && strstr(call->url, "prefix=d%2F"); i++)
        end += sprintf(end, "<Contents><Key>d/%03u</Key></Contents>", i);
    strcpy(end, "</ListBucketResult>");
    if (call->method != HTTP_POST)
        return (struct response){ .status = 200, .tag = "\"1\"", .body = page };
    check(call->silence_ms >= BATCH_MS && has_line(call, "content-md5: ") && count < TRIES_MAX);
    sent_ms[count++] = answers.now_ms;
    return (
        struct response){ .status = count > 1 ? 200 : 0, .body = "<DeleteResult></DeleteResult>" };
}

/* A slow service may still work on the lost batch, and delete a new object. */
static void
a_batch_gets_time_for_each_key(void)
{
    struct backend *store = answers_open(bucket_at("http://store", "", "key", "secret"));

    answers.to = lose_first_batch;
    count = 0;
    check(answers_do(store, (struct change){ .kind = REMOVE_TREE, .path = "/d" }, NULL) == DONE);
    check(count == 2);
    check(answers_do(store, (struct change){ .kind = PUT, .path = "/d/099", .size = 1 }, "x") ==
        DONE);
    check(answers.now_ms >= sent_ms[0] + BATCH_MS);
    answers_close(&store);
}

static const struct test tests[] = {
    { "a body goes with its hash, which is signed", a_body_goes_with_its_hash },
    { "the backoff grows and has jitter", the_backoff_grows_and_has_jitter },
    { "a batch delete gets time for each key, also after a lost response",
        a_batch_gets_time_for_each_key },
};

TEST_MAIN(tests)
