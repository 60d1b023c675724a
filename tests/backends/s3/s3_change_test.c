/*
 * The requests that create a directory.
 */
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

#include <strings.h>

static struct {
    bool is_there;
    unsigned looks, puts;
    char mode[16]; /* "" if the marker has no mode */
} marker;

static struct response
say(const struct http_call *call)
{
    const bool is_marker = strstr(call->url, "/d/");

    if (call->method == HTTP_GET)
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    if (call->method == HTTP_HEAD) {
        marker.looks += is_marker;
        return (
            struct response){ .status = is_marker && marker.is_there ? 200 : 404, .tag = "\"1\"" };
    }
    if (call->method == HTTP_PUT && is_marker) {
        marker.is_there = true;
        marker.puts++;
        *marker.mode = '\0';
        for (const char *const *header = call->headers; *header; header++)
            if (strncasecmp(*header, "x-amz-meta-mode: ", 17) == 0)
                snprintf(marker.mode, sizeof marker.mode, "%s", *header + 17);
    }
    return (struct response){ .status = 200, .tag = "\"1\"" };
}

static void
make(uint32_t mode)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");
    struct backend *store;

    bucket->marker = MARKER_EMPTY;
    memset(&marker, 0, sizeof marker);
    answers.to = say;
    store = answers_open(bucket);
    check(answers_do(store, (struct change){ .kind = MKDIR, .path = "/d", .mode = mode }, NULL) ==
        DONE);
    answers_close(&store);
}

static void
the_mode_of_a_new_directory_is_not_looked_up(void)
{
    make(0755);
    check(marker.looks == 0 && marker.puts == 1);
}

static void
a_new_directory_can_have_an_unusual_mode(void)
{
    make(0700);
    check(marker.is_there && strcmp(marker.mode, "16832") == 0); /* 040700 */
}

static const struct test tests[] = {
    { "the mode of a new directory is not looked up",
        the_mode_of_a_new_directory_is_not_looked_up },
    { "a new directory can have an unusual mode", a_new_directory_can_have_an_unusual_mode },
};

TEST_MAIN(tests)
