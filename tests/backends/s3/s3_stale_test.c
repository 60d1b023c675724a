/*
 * Uploads that may be abandoned. Only the service's own list of parts can decide.
 */
#include "backends/s3/s3_internal.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

static const char *list; /* of the upload's parts */
static bool is_aborted;

static struct response
say(const struct http_call *call)
{
    if (call->method == HTTP_GET)
        return (struct response){ .status = 200, .body = list };
    is_aborted = is_aborted || (call->method == HTTP_DELETE && strstr(call->url, "uploadId=u"));
    return (struct response){ .status = call->method == HTTP_HEAD ? 404 : 204 };
}

static void
only_a_list_of_its_parts_ends_an_upload(void)
{
    static const struct {
        const char *list;
        bool is_aborted;
    } rows[] = {
        { "<ListPartsResult></ListPartsResult>", true },
        { "<ListPartsResult><IsTruncated>false</IsTruncated>", false }, /* truncated */
        { "<html>Back soon</html>", false },
        { "", false },
    };
    struct backend *store;

    answers.to = say;
    store = answers_open(bucket_at("http://store", "", "key", "secret"));
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        list = rows[i].list;
        is_aborted = false;
        cleanup_upload(store, "a", "u");
        answers_turns(1000);
        check(is_aborted == rows[i].is_aborted);
    }
    answers_close(&store);
}

static const struct test tests[] = {
    { "an upload is ended only if the service lists its parts",
        only_a_list_of_its_parts_ends_an_upload },
};

TEST_MAIN(tests)
