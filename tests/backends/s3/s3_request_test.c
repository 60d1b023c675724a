/*
 * Headers that the configuration adds to each object, besides knarr's own headers.
 */
#include "base/bucket/bucket.h"
#include "base/memory.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

#include <strings.h>

static const char *type; /* of the last PUT */

static void
check_once(const char *const *headers, const char *name)
{
    unsigned times = 0;

    for (; *headers; headers++)
        times += strncasecmp(*headers, name, strcspn(name, ":") + 1) == 0;
    check(times == 1);
}

static struct response
say(const struct http_call *call)
{
    static char text[64];

    for (const char *const *header = call->headers; *header; header++)
        check_once(call->headers, *header);
    if (call->method == HTTP_GET)
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    for (const char *const *header = call->headers; call->method == HTTP_PUT && *header; header++)
        if (strncasecmp(*header, "content-type: ", 14) == 0)
            type = strcpy(text, *header + 14);
    return (struct response){ .status = 200,
        .tag = "\"1\"",
        .type = "text/x-own",
        .body = call->method == HTTP_PUT ? "<CopyObjectResult><ETag>\"1\"</ETag></CopyObjectResult>"
                                         : NULL };
}

static void
a_configured_content_type_is_sent_once_instead_of_a_guessed_type(void)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");
    struct backend *store;

    bucket->headers = memory_new(3 * sizeof *bucket->headers);
    bucket->headers[0] = memory_print("content-type");
    bucket->headers[1] = memory_print("text/x-own");
    bucket->guesses_type = true;
    answers.to = say;
    store = answers_open(bucket);
    check(answers_do(store, (struct change){ .kind = PUT, .path = "/a.txt", .size = 1 }, "x") ==
        DONE);
    check(strcmp(type, "text/x-own") == 0);
    type = NULL;
    check(answers_do(store, (struct change){ .kind = CHMOD, .path = "/a.txt", .mode = 0600 },
              NULL) == DONE);
    check(strcmp(type, "text/x-own") == 0);
    answers_close(&store);
}

static const struct test tests[] = {
    { "a configured Content-Type is sent once, instead of a guessed type",
        a_configured_content_type_is_sent_once_instead_of_a_guessed_type },
};

TEST_MAIN(tests)
