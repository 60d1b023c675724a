/*
 * The maximum size of a file in a bucket.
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

static const struct test tests[] = {
    { "an oversized object is refused before its content",
        an_oversized_object_is_refused_before_its_content },
    { "content of unknown size is refused after the last part",
        content_of_unknown_size_is_refused_after_the_last_part },
    { "a conditional PUT replaces no object of another writer",
        a_conditional_put_replaces_no_object_of_another_writer },
};

TEST_MAIN(tests)
