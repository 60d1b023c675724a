/*
 * Responses that look like a success but do not come from the service, and refusals that we can
 * get around.
 */
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

static struct backend *open_store(struct response (*to)(const struct http_call *))
{
    answers.to = to;
    return answers_open(bucket_at("http://store", "", "key", "secret"));
}

static const char *tag; /* of all objects */

static struct response
say_page(const struct http_call *call)
{
    (void) call;
    return (struct response){ .status = 200, .tag = tag, .body = "<html>Back soon</html>" };
}

static void
the_page_of_a_proxy_is_no_object(void)
{
    struct backend *store = open_store(say_page);
    char into[64];

    tag = NULL;
    check(answers_look(store, "/a") == RETRY);
    check(answers_read(store, "/a", into, sizeof into) == RETRY);
    check(strstr(answers.report.text, "it does not say which object that is"));
    tag = "\"1\"";
    check(answers_look(store, "/a") == DONE);
    check(answers_read(store, "/a", into, sizeof into) == DONE);
    answers_close(&store);
}

/*
 * An HTML page replaces the object that marks the directory as moved. That object decides whether
 * the target's content is removed or kept.
 */
static struct response
say_page_for_moved(const struct http_call *call)
{
    const bool is_listing = strstr(call->url, "list-type=");

    if (call->method == HTTP_GET && !is_listing)
        return (struct response){ .status = 200, .body = "<html>Back soon</html>" };
    if (is_listing)
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><Contents><Key>a/x</Key><ETag>1</ETag></Contents>"
                    "<IsTruncated>false</IsTruncated></ListBucketResult>" };
    check(call->method != HTTP_DELETE && call->method != HTTP_POST);
    return (struct response){ .status = call->method == HTTP_HEAD ? 404 : 200, .tag = "\"1\"" };
}

static void
the_page_of_a_proxy_is_no_moved_object(void)
{
    struct backend *store = open_store(say_page_for_moved);

    check(answers_do(store, (struct change){ .kind = RENAME, .path = "/a", .to = "/b" }, NULL) ==
        RETRY);
    answers_close(&store);
}

static const char *refused; /* a part of the URLs that get a 400 */
static const char *listed;  /* the answer to a listing */

static struct response
refuse_some(const struct http_call *call)
{
    if (strstr(call->url, refused))
        return (struct response){ .status = 400 };
    return (struct response){ .status = 200,
        .tag = "\"1\"",
        .body = strstr(call->url, "list-type=") ? listed : NULL };
}

static void
only_a_name_that_fails_alone_is_refused(void)
{
    struct backend *store = open_store(refuse_some);

    refused = "/bad";
    listed = "<ListBucketResult><Name>knarr</Name></ListBucketResult>";
    check(answers_look(store, "/bad") == REFUSED && answers.report.cause == CAUSE_INVALID_PATH);
    refused = "/";
    check(answers_look(store, "/bad") == RETRY);
    answers_close(&store);
}

static void
an_object_that_is_listed_has_no_bad_name(void)
{
    struct backend *store = open_store(refuse_some);
    char into[8];

    refused = "/bad";
    listed = "<ListBucketResult><Name>knarr</Name><Contents><Key>bad</Key></Contents>"
             "</ListBucketResult>";
    check(answers_look(store, "/bad") == RETRY);
    check(answers_read(store, "/bad", into, sizeof into) == REFUSED);
    check(answers.report.cause == CAUSE_CONFIG);
    answers_close(&store);
}

static const char *listed_bucket;

static struct response
want_host_style(const struct http_call *call)
{
    static char listing[128];

    snprintf(listing, sizeof listing, "<ListBucketResult><Name>%s</Name></ListBucketResult>",
        listed_bucket);
    if (view_begins(view_of(call->url), "http://store/"))
        return (struct response){ .status = 403, .body = "<Error><Code>UseHost</Code></Error>" };
    return (struct response){ .status = 200,
        .tag = "\"1\"",
        .body = strstr(call->url, "list-type=") ? listing : NULL };
}

static void
another_host_must_list_our_bucket(void)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");
    struct backend *store;

    answers.to = want_host_style;
    store = answers_open(bucket_hold(bucket));
    listed_bucket = "another";
    check(answers_look(store, "/a") == RETRY);
    listed_bucket = bucket->name;
    check(answers_look(store, "/a") == DONE);
    answers_close(&store);
    bucket_free(&bucket);
}

static const struct test tests[] = {
    { "only a name that fails alone is refused", only_a_name_that_fails_alone_is_refused },
    { "an object that is listed has no bad name", an_object_that_is_listed_has_no_bad_name },
    { "another host must list our bucket", another_host_must_list_our_bucket },
    { "the page of a proxy is no object", the_page_of_a_proxy_is_no_object },
    { "the page of a proxy is no MOVED object", the_page_of_a_proxy_is_no_moved_object },
};

TEST_MAIN(tests)
