/*
 * Replaces libcurl (backends/s3/request/http.c): requests to simulated object stores.
 *
 *     http_do ──▶ in transit ──▶ executed ──▶ answered
 *
 * Each request has its own timing, so requests overtake each other. After a failure, the sender
 * does not know whether the request was executed. The request may still be executed after newer
 * requests, but at most some seconds after the sender gave up. s3_doubt.c assumes this limit for
 * services without conditional requests.
 */
#include "tests/sim/bucket/http.h"

#include "backends/s3/request/http.h"
#include "tests/sim/bucket/service.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/waits.h"
#include "tests/sim/world.h"

#include <assert.h>
#include <limits.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <utlist.h>

#define NEVER UINT64_MAX

enum { MS_NS = 1000000, LATE_MS = 4000 };

const char *const http_methods[HTTP_METHODS] = { "GET", "HEAD", "PUT", "POST", "DELETE" };

struct http {
    uint64_t stall_ms;
    uint64_t cancelled_ns; /* of the current call; NEVER: not cancelled */
};

struct request {
    struct request *prev, *next;
    struct http *http; /* NULL: the sender no longer waits */
    struct http_call *call;
    struct asked asked;
    struct answer answer;
    uint64_t done_ns; /* the time of execution; NEVER: no execution is pending */
    uint64_t ends_ns;
    uint64_t until_ns; /* the sender's deadline */
    const char *flaw;  /* why the answer is missing; or NULL */
    enum cause cause;
};

static struct request *requests; /* oldest first */

/* ---- execution ------------------------------------------------------------------------------- */

static struct request *
next_done(uint64_t until_ns)
{
    struct request *request, *next = NULL;

    DL_FOREACH(requests, request)
    {
        if (request->done_ns <= until_ns && (!next || request->done_ns < next->done_ns))
            next = request;
    }
    return next;
}

static void
request_free(struct request *request)
{
    DL_DELETE(requests, request);
    asked_free(&request->asked);
    answer_free(&request->answer);
    free(request);
}

/* Return a name for traces. */
static const char *
name_of(const struct request *request)
{
    return request->asked.key ? request->asked.key : request->asked.query;
}

static void
carry_out(struct request *request)
{
    struct answer untold = { 0 };
    const bool is_told = request->answer.status == 0;

    if (!request->http)
        sim_trace("b%u: late comes %s %s", request->asked.place,
            http_methods[request->asked.method], name_of(request));
    request->done_ns = NEVER;
    service_answer(&request->asked,
        is_told ? &request->answer : &untold); /* the life may end here */
    answer_free(&untold);
    if (!request->http)
        request_free(request);
}

void
requests_pass(void)
{
    struct request *request;

    while ((request = next_done(sim_now_ns())))
        carry_out(request);
}

void
requests_end(bool surely)
{
    struct request *request;

    requests_pass();
    while ((request = next_done(NEVER - 1))) {
        if (surely || random_chance(&world->random, 500))
            carry_out(request);
        else
            request->done_ns = NEVER;
    }
}

/* Detach the sender.  The request may still be executed. */
static void
leave(struct request *request)
{
    request->http = NULL;
    request->call = NULL;
    if (request->done_ns == NEVER)
        request_free(request);
}

static void come_late(struct request *);

/* Drop the connection, together with any part of the request that has not arrived. */
static void
give_up(struct request *request)
{
    if (request->done_ns != NEVER) {
        request->ends_ns = sim_now_ns();
        if (random_chance(&world->random, 500))
            come_late(request);
        else
            request->done_ns = NEVER;
    }
    leave(request);
}

/* ---- faults ---------------------------------------------------------------------------------- */

static bool
is_change(const struct request *request)
{
    return request->asked.method != HTTP_GET && request->asked.method != HTTP_HEAD;
}

/* Answer as a proxy in front of the service would. */
static void
answer_instead(struct request *request, int status, const char *code)
{
    char date[DATE_BYTES];

    date_print(sim_date_ns(), DATE_HEADER, date);
    answer_field(&request->answer, "Date", "%s", date);
    answer_refuse(&request->answer, status, code);
}

static void
lose_answer(struct request *request, const char *flaw)
{
    request->flaw = flaw;
    request->cause = CAUSE_NETWORK;
}

/* Postpone the execution of a change, or drop a read. */
static void
come_late(struct request *request)
{
    const uint64_t from_ns =
        request->ends_ns < request->until_ns ? request->ends_ns : request->until_ns;

    request->done_ns = is_change(request)
        ? from_ns + random_below(&world->random, LATE_MS * (uint64_t) MS_NS)
        : NEVER;
}

/*
 * Add a late duplicate. libcurl repeats a request if the service closed the connection, or seems to
 * have closed it.
 */
static void
send_twice(struct request *request)
{
    struct request *first = memory_new(sizeof *first);

    asked_read(&first->asked, request->call);
    first->asked.came_ns = request->asked.came_ns;
    first->ends_ns = request->ends_ns;
    first->until_ns = request->until_ns;
    come_late(first);
    DL_APPEND(requests, first);
    request->call->sent = 2;
}

static void
slip(struct request *request, enum slip slip)
{
    switch (slip) {
    case SLIP_BUSY:
        request->done_ns = NEVER;
        answer_instead(request, 503, "SlowDown");
        break;
    case SLIP_CONFUSED:
        if (random_chance(&world->random, 500))
            request->done_ns = NEVER;
        answer_instead(request, 500, "InternalError");
        break;
    case SLIP_UNREACHED:
        request->done_ns = NEVER;
        request->call->sent = 0;
        lose_answer(request, "connection refused");
        break;
    case SLIP_UNHEARD: lose_answer(request, "connection reset"); break;
    case SLIP_LATE:
        lose_answer(request, "connection reset");
        come_late(request);
        break;
    case SLIP_TWICE:
        if (is_change(request))
            send_twice(request);
        break;
    case SLIPS: break;
    }
}

/* Turn the faults of a disk into faults of the service. */
static void
suffer(struct request *request, const struct device *device)
{
    struct random *random = &world->random;

    if (random_chance(random, device->errors_per_mille)) {
        slip(request, (enum slip) random_below(random, SLIPS));
    } else if (random_chance(random, device->failed_syncs_per_mille)) {
        slip(request, SLIP_UNHEARD);
    } else if (random_chance(random, device->short_per_mille)) {
        slip(request, SLIP_LATE);
    } else if (random_chance(random, device->denied_per_mille)) {
        request->done_ns = NEVER;
        answer_instead(request, 403, "AccessDenied");
    } else if (device->room_bytes > 0 && request->asked.method == HTTP_PUT) {
        request->done_ns = NEVER;
        answer_instead(request, 403, "QuotaExceeded");
    }
}

static void
choose_slip(struct request *request)
{
    const struct settings *settings = &world->settings;
    enum slip chosen;

    if (world->is_calm || settings->slips == 0 ||
        !random_chance(&world->random, settings->slips_per_mille))
        return;
    do
        chosen = (enum slip) random_below(&world->random, SLIPS);
    while (!(settings->slips >> chosen & 1));
    slip(request, chosen);
}

/* ---- timing ---------------------------------------------------------------------------------- */

static uint64_t
way_ns(void)
{
    const uint64_t usual_ns = world->is_calm ? MS_NS : world->settings.answer_ns;

    return usual_ns / 4 + random_below(&world->random, usual_ns / 2);
}

/* Give up a request that takes too long. */
static void
limit(struct request *request)
{
    const uint64_t until_ns = request->until_ns;

    if (request->ends_ns <= until_ns)
        return;
    request->ends_ns = until_ns;
    request->flaw = "it does not answer";
    request->cause = CAUSE_TIMEOUT;
    if (request->done_ns > until_ns + LATE_MS * (uint64_t) MS_NS)
        request->done_ns = NEVER;
}

static void
plan(struct request *request)
{
    const struct device *device = sim_device(request->asked.place);
    const uint64_t own_ms = request->call->stall_ms;
    const uint64_t now_ns = sim_now_ns();
    const uint64_t stall_ms = own_ms > 0 ? own_ms : request->http->stall_ms;
    const bool is_bad = device->bad_until_ns > now_ns;

    request->until_ns = now_ns + stall_ms * MS_NS;
    request->done_ns = now_ns + way_ns();
    request->asked.came_ns = sim_date_ns() + request->done_ns - sim_now_ns();
    if (is_bad)
        request->done_ns += device->slow_ns;
    if (is_bad && device->hangs_until_ns > request->done_ns)
        request->done_ns = device->hangs_until_ns;
    request->ends_ns = request->done_ns + way_ns();
    if (is_bad)
        suffer(request, device);
    else
        choose_slip(request);
    limit(request);
}

/* ---- backends/s3/request/http.h -------------------------------------------------------------- */

struct http *
http_new(const struct http_settings *settings)
{
    struct http *http = memory_new(sizeof *http);

    http->stall_ms = settings->stall_ms;
    return http;
}

void
http_free(struct http **http)
{
    free(*http);
    *http = NULL;
}

void
http_cancel(struct http *http, struct http_call *call)
{
    call->is_cancelled = true;
    http->cancelled_ns = sim_now_ns();
}

int64_t
http_date(const char *text)
{
    struct tm parts = { 0 };

    return strptime(text, DATE_HEADER, &parts) ? (int64_t) timegm(&parts) : -1;
}

/* Copy as much of the answer as fits. */
static enum outcome
take(const struct request *request, struct report *report)
{
    const struct bytes *body = &request->answer.body;
    struct http_call *call = request->call;

    if (request->flaw)
        return report_set(report, RETRY, request->cause, "http://store: %s", request->flaw);
    call->status = request->answer.status;
    for (size_t i = 0; i < request->answer.field_count; i++)
        http_header_add(call, request->answer.fields[i].name, request->answer.fields[i].value);
    if (call->method == HTTP_HEAD || body->length == 0)
        return DONE;
    if (!call->into || call->status / 100 != 2) {
        bytes_add(&call->answer, (struct view){ body->at, body->length });
        return DONE;
    }
    call->got = body->length < call->room ? body->length : call->room;
    memcpy(call->into, body->at, call->got);
    if (call->got == body->length || call->takes_start)
        return DONE;
    return report_set(report, REFUSED, CAUSE_TOO_LARGE, "http://store: the answer is too long");
}

static struct request *
send_request(struct http *http, struct http_call *call)
{
    struct request *request = memory_new(sizeof *request);

    requests_pass();
    http_call_reset(call);
    call->sent = 1;
    request->http = http;
    request->call = call;
    asked_read(&request->asked, call);
    if (is_change(request) && sim_disk_at_change)
        sim_disk_at_change(http_methods[call->method], call->url);
    DL_APPEND(requests, request);
    plan(request);
    return request;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    struct request *request = send_request(http, call);
    enum outcome outcome;

    http->cancelled_ns = NEVER;
    sim_await(&http->cancelled_ns, request->ends_ns);
    requests_pass();
    if (call->is_cancelled) {
        give_up(request);
        return report_set(report, RETRY, CAUSE_NETWORK, "http://store: cancelled");
    }
    outcome = take(request, report);
    sim_trace("b%u: %d%s to %s %s", request->asked.place, call->status,
        request->flaw ? " no answer" : "", http_methods[call->method], name_of(request));
    leave(request);
    return outcome;
}
