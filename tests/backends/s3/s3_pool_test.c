/*
 * Jobs that share threads, connections and the examination of a directory.
 */
#include "backends/s3/s3_internal.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

enum { MANY = 100, CONNECTIONS = 4, SPARE_THREADS = 8, SOON_MS = 100, LONG_MS = 60000 };

static bool holds_markers, holds_heads;
static unsigned endings, markers;

static struct said
say(const struct http_call *call)
{
    const bool is_marker = call->method == HTTP_PUT && call->url[strlen(call->url) - 1] == '/';

    markers += is_marker;
    if (call->method == HTTP_GET)
        return (struct said){ .status = 200,
            .body = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>" };
    if (call->method == HTTP_HEAD && !strstr(call->url, "/d/"))
        return (struct said){ .status = 404, .is_held = holds_heads };
    return (struct said){ .status = 200, .tag = "\"1\"", .is_held = is_marker && holds_markers };
}

static struct backend *
open_store(void)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");

    bucket->marker = MARKER_EMPTY;
    holds_markers = holds_heads = false;
    endings = markers = answers.asked = 0;
    answers.to = say;
    return answers_open(bucket);
}

static void
on_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    (void) change, (void) report;
    check(outcome == DONE);
    endings++;
}

static void
begin_put(struct backend *store, struct change *change, const char *path, uint64_t size)
{
    *change = (struct change){ .kind = PUT, .path = path, .size = size, .ended = on_ended };
    backend_kind_find("s3")->begin(store, change);
}

static void
threads_start_when_needed(void)
{
    struct backend *store = open_store();
    struct lookup lookups[MANY]; /* never end */

    check(store->pool.thread_count == 0);
    for (unsigned i = 0; i < 3; i++)
        check(answers_look(store, "/d/a") == DONE && store->pool.thread_count == 1);
    holds_heads = true;
    answers.asked = 0;
    for (unsigned i = 0; i < MANY; i++) {
        lookups[i] = (struct lookup){ .path = "/a" };
        backend_kind_find("s3")->lookup(store, &lookups[i]);
    }
    answers_turns(store, SOON_MS);
    check(store->pool.thread_count == CONNECTIONS + SPARE_THREADS && answers.asked == CONNECTIONS);
    answers_close(&store);
}

/* Half of the changes wait for content, and the other half for the claim on one path. */
static void
waiting_changes_need_no_thread(void)
{
    struct backend *store = open_store();
    struct change changes[MANY];

    holds_markers = true;
    for (unsigned i = 0; i < MANY; i++)
        begin_put(store, &changes[i], "/d/a", i % 2);
    answers_turns(store, SOON_MS);
    check(answers_look(store, "/d/b") == DONE && endings == 0);
    answers_close(&store);
}

static void
another_change_takes_over_a_directory(void)
{
    struct backend *store = open_store();
    struct change first, second;

    holds_markers = true;
    begin_put(store, &first, "/d/a", 0);
    begin_put(store, &second, "/d/b", 0);
    answers_turns(store, SOON_MS);
    check(markers == 1 && endings == 0);
    holds_markers = false;
    backend_kind_find("s3")->cancel(store, &first);
    answers_turns(store, LONG_MS);
    check(markers == 2 && endings == 1);
    answers_close(&store);
}

static void
sleeping_changes_delay_no_other_job(void)
{
    struct backend *store = open_store();
    struct change changes[MANY];
    char paths[MANY][16];
    uint64_t begun_ms;

    doubt_begin(store, "e");
    for (unsigned i = 0; i < MANY; i++) {
        snprintf(paths[i], sizeof paths[i], "/e/%u", i);
        changes[i] = (struct change){ .kind = REMOVE, .path = paths[i], .ended = on_ended };
        backend_kind_find("s3")->begin(store, &changes[i]);
    }
    begun_ms = answers.now_ms;
    check(answers_look(store, "/d/b") == DONE && answers.now_ms < begun_ms + SOON_MS);
    check(endings == 0);
    answers_turns(store, LONG_MS);
    check(endings == MANY);
    answers_close(&store);
}

static const struct test tests[] = {
    { "threads start when needed, up to a limit", threads_start_when_needed },
    { "a change needs no thread while it waits for content or for its path",
        waiting_changes_need_no_thread },
    { "changes that sleep delay no other job", sleeping_changes_delay_no_other_job },
    { "after a cancel, another change creates the common directory",
        another_change_takes_over_a_directory },
};

TEST_MAIN(tests)
