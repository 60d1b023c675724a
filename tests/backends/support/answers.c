#include "tests/backends/support/answers.h"

#include "base/bucket/bucket.h"
#include "base/clock.h"
#include "base/memory.h"
#include "tests/backends/support/calls.h"
#include "tests/check.h"

enum { TURN_MS = 10, TIMEOUT_MS = 600000 };

struct answers answers = { .now_ms = 1000 };

static uint64_t
now_ns(void)
{
    return answers.now_ms * 1000000;
}

static const struct clock_source own_clock = { now_ns, now_ns };

/* ---- backends/s3/request/http.h -------------------------------------------------------------- */

static void
take_body(struct http_call *call, struct view body)
{
    if (!call->into || call->status / 100 != 2) {
        bytes_add(&call->answer, body);
        return;
    }
    check(body.length <= call->capacity);
    memcpy(call->into, body.at, body.length);
    call->got = body.length;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    const struct response response = answers.to(call);
    char length[24];

    answers.asked++;
    http_call_reset(call);
    call->sent = 1;
    if (response.is_held)
        return calls_hold(http, report);
    if (response.status == 0)
        return report_set(report, RETRY, CAUSE_NETWORK, "connection reset");
    call->status = response.status;
    if (response.body)
        take_body(call, view_of(response.body));
    snprintf(length, sizeof length, "%zu", response.body ? strlen(response.body) : 0);
    http_header_add(call, "Content-Length", length);
    http_header_add(call, "Content-Type", response.type);
    http_header_add(call, "Date", response.date);
    http_header_add(call, "ETag", response.tag);
    http_header_add(call, "Server", response.server);
    http_header_add(call, "x-amz-delete-marker", response.delete_marker);
    return DONE;
}

int64_t
http_date(const char *text)
{
    return strtoll(text, NULL, 10);
}

/* ---- the client ------------------------------------------------------------------------------ */

static const struct backend_kind *
kind(void)
{
    return backend_kind_find("s3");
}

void
answers_keep_time(void)
{
    clock_source = &own_clock;
}

struct backend *
answers_open(struct bucket *take)
{
    const struct backend_args args = { .name = "store", .bucket = take, .pool = calls_pool() };
    struct backend *store;
    struct report report;

    answers_keep_time();
    take->connections = 4;
    check(kind()->open(&store, &args, &report) == DONE);
    bucket_free(&take);
    return store;
}

void
answers_close(struct backend **store)
{
    kind()->close(store);
}

void
answers_turns(uint64_t ms)
{
    for (const uint64_t end_ms = answers.now_ms + ms; answers.now_ms < end_ms;
         answers.now_ms += TURN_MS)
        calls_turn();
}

static enum outcome
run(struct backend *store, struct errand errand)
{
    const uint64_t end_ms = answers.now_ms + TIMEOUT_MS;

    for (errand_start(&errand, store); !errand.has_ended; answers_turns(TURN_MS))
        check(answers.now_ms < end_ms);
    errand_stop(&errand);
    answers.report = errand.report;
    return errand.outcome;
}

enum outcome
answers_do(struct backend *store, struct change change, const char *content)
{
    return run(store,
        (struct errand){ .change = change, .content = view_of(change.size > 0 ? content : "") });
}

enum outcome
answers_look(struct backend *store, const char *path)
{
    return run(store, (struct errand){ .lookup.path = path });
}

enum outcome
answers_read(struct backend *store, const char *path, char *into, size_t length)
{
    return run(store,
        (struct errand){ .reading = { .path = path, .into = into, .length = length } });
}
