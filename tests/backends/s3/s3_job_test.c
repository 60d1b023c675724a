/*
 * Jobs that share connections and the examination of a directory.
 */
#include "backends/s3/s3_internal.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/backends/support/calls.h"
#include "tests/check.h"

enum { MANY = 100, CONNECTIONS = 4, SOON_MS = 100, LONG_MS = 60000 };

static bool holds_markers, holds_heads;
static unsigned markers;
static struct errand errands[MANY];

static struct response
say(const struct http_call *call)
{
    const bool is_marker = call->method == HTTP_PUT && call->url[strlen(call->url) - 1] == '/';

    markers += is_marker;
    if (call->method == HTTP_GET)
        return (struct response){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    if (call->method == HTTP_HEAD && !strstr(call->url, "/d/"))
        return (struct response){ .status = 404, .is_held = holds_heads };
    return (
        struct response){ .status = 200, .tag = "\"1\"", .is_held = is_marker && holds_markers };
}

static struct backend *
open_store(void)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");

    bucket->marker = MARKER_EMPTY;
    holds_markers = holds_heads = false;
    memset(errands, 0, sizeof errands);
    markers = answers.asked = 0;
    answers.to = say;
    return answers_open(bucket);
}

static void
close_store(struct backend *store)
{
    for (unsigned i = 0; i < MANY; i++)
        errand_stop(&errands[i]);
    answers_close(&store);
}

static void
begin(struct backend *store, unsigned i, enum change_kind kind, const char *path)
{
    errands[i].change = (struct change){ .kind = kind, .path = path };
    errand_start(&errands[i], store);
}

static unsigned
successes(void)
{
    unsigned count = 0;

    for (unsigned i = 0; i < MANY; i++)
        count += errands[i].has_ended && errands[i].outcome == DONE;
    return count;
}

static void
requests_share_the_connections(void)
{
    struct backend *store = open_store();

    holds_heads = true;
    for (unsigned i = 0; i < MANY; i++) {
        errands[i].lookup.path = "/a";
        errand_start(&errands[i], store);
    }
    answers_turns(SOON_MS);
    check(answers.asked == CONNECTIONS);
    close_store(store);
    check(answers.asked == CONNECTIONS);
}

static void
waiting_changes_need_no_connection(void)
{
    struct backend *store = open_store();

    holds_markers = true;
    for (unsigned i = 0; i < MANY; i++)
        begin(store, i, PUT, "/d/a");
    answers_turns(SOON_MS);
    check(answers_look(store, "/d/b") == DONE && successes() == 0);
    close_store(store);
}

static void
another_change_takes_over_a_directory(void)
{
    struct backend *store = open_store();

    holds_markers = true;
    begin(store, 0, PUT, "/d/a");
    begin(store, 1, PUT, "/d/b");
    answers_turns(SOON_MS);
    check(markers == 1 && successes() == 0);
    holds_markers = false;
    errand_stop(&errands[0]);
    answers_turns(LONG_MS);
    check(markers == 2 && successes() == 1);
    close_store(store);
}

static void
sleeping_changes_delay_no_other_job(void)
{
    struct backend *store = open_store();
    const uint64_t begun_ms = answers.now_ms;
    char paths[MANY][16];

    uncertain_add(store, "e");
    for (unsigned i = 0; i < MANY; i++) {
        snprintf(paths[i], sizeof paths[i], "/e/%u", i);
        begin(store, i, REMOVE, paths[i]);
    }
    check(answers_look(store, "/d/b") == DONE && answers.now_ms < begun_ms + SOON_MS);
    check(successes() == 0);
    answers_turns(LONG_MS);
    check(successes() == MANY);
    close_store(store);
}

static void
a_put_at_a_ready_path_is_one_request(void)
{
    struct backend *store = open_store();

    check(answers_do(store, (struct change){ .kind = PUT, .path = "/first" }, "") == DONE);
    answers.asked = 0;
    check(answers_do(store,
              (struct change){ .kind = PUT,
                  .path = "/x/y/f",
                  .is_path_clear = true,
                  .has_parents = true },
              "") == DONE);
    check(answers.asked == 1 && dircache_may_be_directory(store, "x"));
    close_store(store);
}

static const struct test tests[] = {
    { "requests share the connections", requests_share_the_connections },
    { "a change needs no connection while it waits for its path",
        waiting_changes_need_no_connection },
    { "changes that sleep delay no other job", sleeping_changes_delay_no_other_job },
    { "after a cancel, another change creates the common directory",
        another_change_takes_over_a_directory },
    { "a PUT at a ready path is one request", a_put_at_a_ready_path_is_one_request },
};

TEST_MAIN(tests)
