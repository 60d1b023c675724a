/*
 * The end of a change whose file has two keys: knarr's key and OpenViking's key.
 */
#include "backends/s3/s3_internal.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

static bool loses_next; /* the file is put, but the response is lost */
static unsigned theirs_removed;

static struct response
say(const struct http_call *call)
{
    const bool is_ours = strstr(call->url, "x%2109y"), is_theirs = strstr(call->url, "x%09y");

    if (call->method == HTTP_GET)
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    if (call->method == HTTP_PUT && is_ours && loses_next) {
        loses_next = false;
        return (struct response){ .status = 0 };
    }
    if (call->method == HTTP_DELETE && is_theirs)
        theirs_removed++;
    if (call->method == HTTP_HEAD && !is_ours)
        return (struct response){ .status = 404 };
    return (struct response){ .status = 200, .tag = "\"1\"" };
}

/* The check for a possible late request uses the key that was changed. */
static void
a_request_without_a_response_makes_its_key_uncertain(void)
{
    const struct change change = { .kind = PUT, .path = "/x\ty", .size = 1, .mode = 0644 };
    struct backend *store;

    answers.to = say;
    store = answers_open(bucket_at("http://store", "", "key", "secret"));
    loses_next = true;
    theirs_removed = 0;
    check(answers_do(store, change, "1") == DONE);
    check(!loses_next && theirs_removed == 1);
    check(uncertain_until_ms(store, "x!09y") > 0);
    check(uncertain_until_ms(store, "x\ty") == 0);
    answers_close(&store);
}

static const struct test tests[] = {
    { "a request without a response makes its key uncertain",
        a_request_without_a_response_makes_its_key_uncertain },
};

TEST_MAIN(tests)
