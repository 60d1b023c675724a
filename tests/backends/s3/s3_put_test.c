/*
 * The PUT of a file in a bucket: its maximum size, its condition, and the hashes that go with it.
 */
#include "backends/s3/s3_upload.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

static struct response
say(const struct http_call *call)
{
    const char *begun =
        "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>";
    const char *complete = "<CompleteMultipartUploadResult><ETag>\"1-1\"</ETag>"
                           "</CompleteMultipartUploadResult>";

    if (call->method == HTTP_POST)
        return (struct response){ .status = 200,
            .body = strstr(call->url, "uploads") ? begun : complete };
    if (call->method == HTTP_GET && strchr(call->url, '?'))
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    if (call->method == HTTP_GET || call->method == HTTP_HEAD)
        return (struct response){ .status = 404, .body = "<Error><Code>NoSuchKey</Code></Error>" };
    return (struct response){ .status = 200, .tag = "\"1\"" };
}

static struct backend *
open_store(uint64_t part_bytes)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");

    bucket->part_bytes = part_bytes;
    answers.to = say;
    return answers_open(bucket);
}

static void
an_oversized_object_is_refused_before_its_content(void)
{
    static const struct {
        uint64_t size, expected;
    } rows[] = {
        { UINT64_C(1) << 62, 0 },
        { (UINT64_C(5) << 30) * S3_PARTS_MAX + 1, 0 },
        { SIZE_UNKNOWN, UINT64_C(1) << 62 },
        { SIZE_UNKNOWN - 1, 0 },
    };
    struct backend *store = open_store(8 << 20);

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct change change = { .kind = PUT,
            .path = "/a",
            .size = rows[i].size,
            .expected = rows[i].expected,
            .mode = 0644 };

        check(answers_do(store, change, "x") == REFUSED);
        check(answers.report.cause == CAUSE_TOO_LARGE);
        check(strstr(answers.report.text, "than an object in S3 can have"));
    }
    answers_close(&store);
}

/* Each part has one byte. */
static void
content_of_unknown_size_is_refused_after_the_last_part(void)
{
    const struct change change = { .kind = PUT, .path = "/a", .size = SIZE_UNKNOWN, .mode = 0644 };
    struct backend *store = open_store(1);
    char bytes[S3_PARTS_MAX + 2];

    memset(bytes, 'x', sizeof bytes);
    bytes[S3_PARTS_MAX + 1] = '\0';
    check(answers_do(store, change, bytes) == REFUSED);
    check(answers.report.cause == CAUSE_TOO_LARGE && strstr(answers.report.text, "part_bytes"));
    bytes[S3_PARTS_MAX] = '\0';
    check(answers_do(store, change, bytes) == DONE);
    answers_close(&store);
}

static unsigned put_count; /* of the file */

/* A second server has put an object at the key in the meantime. */
static struct response
say_other(const struct http_call *call)
{
    if (call->method == HTTP_HEAD && put_count > 0)
        return (struct response){ .status = 200, .tag = "\"2\"" };
    if (call->method == HTTP_PUT && !strstr(call->url, "/a/") && put_count++ == 0)
        return (struct response){ .status = 412,
            .body = "<Error><Code>PreconditionFailed</Code></Error>" };
    return say(call);
}

static void
a_conditional_put_replaces_no_object_of_another_writer(void)
{
    struct change change = { .kind = PUT,
        .path = "/a",
        .size = 1,
        .mode = 0644,
        .is_conditional = true };
    struct backend *store;

    for (int yields = 1; yields >= 0; yields--) {
        store = open_store(8 << 20);
        answers.to = say_other;
        put_count = 0;
        change.is_conditional = yields;
        check(answers_do(store, change, "x") == (yields ? RETRY : DONE));
        check(!yields || answers.report.cause == CAUSE_CONFLICT);
        answers_close(&store);
    }
}

static struct {
    struct response refusal; /* of an unsigned part; status 200: none */
    bool refuses_all;        /* parts, also signed ones */
    unsigned unsigned_count, signed_count;
} parts;

static bool
has_line(const struct http_call *call, const char *start)
{
    size_t i = 0;

    while (call->headers[i] && !view_begins(view_of(call->headers[i]), start))
        i++;
    return call->headers[i];
}

static struct response
count_parts(const struct http_call *call)
{
    const bool is_unsigned = has_line(call, "x-amz-content-sha256: UNSIGNED-PAYLOAD");
    const bool is_part = strstr(call->url, "partNumber=");

    check(!is_unsigned || (is_part && has_line(call, "content-md5: ")));
    parts.unsigned_count += is_unsigned;
    parts.signed_count += is_part && !is_unsigned;
    return parts.refusal.status != 200 && (is_unsigned || (is_part && parts.refuses_all))
        ? parts.refusal
        : say(call);
}

static struct backend *
open_for_parts(const char *server, struct response refusal)
{
    struct bucket *bucket = bucket_at(server, "", "key", "secret");

    bucket->part_bytes = 2;
    answers.to = count_parts;
    parts.refusal = refusal;
    parts.refuses_all = false;
    return answers_open(bucket);
}

static enum outcome
put_two_parts(struct backend *store, const uint8_t *hash)
{
    parts.unsigned_count = parts.signed_count = 0;
    return answers_do(store,
        (struct change){ .kind = PUT, .path = "/a", .size = 4, .mode = 0644, .hash = hash },
        "abcd");
}

static struct response
expect_announced_hash(const struct http_call *call)
{
    check(call->method != HTTP_PUT || has_line(call, "x-amz-content-sha256: ab000000"));
    return say(call);
}

/* The caller has checked the content. Only a false hash can show that we rely on that. */
static void
content_with_an_announced_hash_is_not_hashed_again(void)
{
    static const uint8_t hash[CONTENT_HASH_BYTES] = { 0xab };
    struct backend *store = open_for_parts("http://store", (struct response){ .status = 200 });

    check(put_two_parts(store, hash) == DONE);
    answers.to = expect_announced_hash;
    check(answers_do(store, (struct change){ .kind = PUT, .path = "/b", .size = 1, .hash = hash },
              "x") == DONE);
    answers_close(&store);
}

static void
parts_go_unsigned_only_over_tls(void)
{
    for (unsigned has_tls = 0; has_tls < 2; has_tls++) {
        struct backend *store = open_for_parts(has_tls ? "https://store" : "http://store",
            (struct response){ .status = 200 });

        check(put_two_parts(store, NULL) == DONE);
        check(parts.unsigned_count == 2 * has_tls && parts.signed_count == 2 * !has_tls);
        answers_close(&store);
    }
}

static void
a_service_that_refuses_unsigned_parts_gets_signed_ones_from_then_on(void)
{
    static const struct response refusals[] = {
        { .status = 403, .body = "<Error><Code>AccessDenied</Code></Error>" },
        { .status = 400, .body = "<Error><Code>InvalidArgument</Code></Error>" },
        { .status = 400, .body = "<Error><Code>XAmzContentSHA256Mismatch</Code></Error>" },
        { .status = 501, .body = "<Error><Code>NotImplemented</Code></Error>" },
        { .status = 0 },
    };

    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
        struct backend *store = open_for_parts("https://store", refusals[i]);

        check(put_two_parts(store, NULL) == DONE && parts.signed_count == 2);
        check(put_two_parts(store, NULL) == DONE && parts.unsigned_count == 0);
        answers_close(&store);
    }
}

static void
a_refusal_of_all_parts_is_not_blamed_on_the_missing_signature(void)
{
    struct backend *store = open_for_parts("https://store",
        (struct response){ .status = 403, .body = "<Error><Code>AccessDenied</Code></Error>" });

    parts.refuses_all = true;
    check(put_two_parts(store, NULL) == RETRY);
    parts.refusal.status = 200;
    check(put_two_parts(store, NULL) == DONE && parts.signed_count == 0);
    answers_close(&store);
}

static const struct test tests[] = {
    { "an oversized object is refused before its content",
        an_oversized_object_is_refused_before_its_content },
    { "content of unknown size is refused after the last part",
        content_of_unknown_size_is_refused_after_the_last_part },
    { "a conditional PUT replaces no object of another writer",
        a_conditional_put_replaces_no_object_of_another_writer },
    { "content with an announced hash is not hashed again",
        content_with_an_announced_hash_is_not_hashed_again },
    { "parts go unsigned only over TLS", parts_go_unsigned_only_over_tls },
    { "a service that refuses unsigned parts gets signed ones from then on",
        a_service_that_refuses_unsigned_parts_gets_signed_ones_from_then_on },
    { "a refusal of all parts is not blamed on the missing signature",
        a_refusal_of_all_parts_is_not_blamed_on_the_missing_signature },
};

TEST_MAIN(tests)
