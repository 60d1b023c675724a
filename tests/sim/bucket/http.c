/*
 * Replaces libcurl (backends/s3/request/http.c): requests to simulated object stores.
 *
 *     http_do ──▶ in transit ──▶ executed ──▶ answered
 *
 * Each request has its own timing, so requests overtake each other. After a failure, the sender
 * does not know whether the request was executed. The request may still be executed after newer
 * requests, but at most some seconds after the sender gave up. s3_uncertain.c assumes this limit
 * for services without conditional requests.
 */
#include "tests/sim/bucket/http.h"

#include "backends/s3/request/http.h"
#include "base/names/path.h"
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

struct transfer {
    struct transfer *prev, *next;
    struct http *http; /* NULL: the sender no longer waits */
    struct http_call *call;
    struct service_request request;
    struct answer answer;
    uint64_t done_ns; /* the time of execution; NEVER: no execution is pending */
    uint64_t ends_ns;
    uint64_t until_ns; /* the sender's deadline */
    const char *flaw;  /* why the answer is missing; or NULL */
    enum cause cause;
};

static struct transfer *transfers; /* oldest first */

/* ---- execution ------------------------------------------------------------------------------- */

static struct transfer *
next_done(uint64_t until_ns)
{
    struct transfer *transfer, *next = NULL;

    DL_FOREACH(transfers, transfer)
    {
        if (transfer->done_ns <= until_ns && (!next || transfer->done_ns < next->done_ns))
            next = transfer;
    }
    return next;
}

static void
transfer_free(struct transfer *transfer)
{
    DL_DELETE(transfers, transfer);
    service_request_free(&transfer->request);
    answer_free(&transfer->answer);
    free(transfer);
}

/* Return a name for traces. */
static const char *
name_of(const struct transfer *transfer)
{
    return transfer->request.key ? transfer->request.key : transfer->request.query;
}

static void
execute(struct transfer *transfer)
{
    struct answer ignored = { 0 };
    const bool is_delivered = transfer->answer.status == 0;

    if (!transfer->http)
        sim_trace("b%u: late comes %s %s", transfer->request.place,
            http_methods[transfer->request.method], name_of(transfer));
    transfer->done_ns = NEVER;
    service_answer(&transfer->request,
        is_delivered ? &transfer->answer : &ignored); /* the run may end here */
    answer_free(&ignored);
    if (!transfer->http)
        transfer_free(transfer);
}

void
requests_execute_due(void)
{
    struct transfer *transfer;

    while ((transfer = next_done(sim_now_ns())))
        execute(transfer);
}

void
requests_end(bool executes_all)
{
    struct transfer *transfer;

    requests_execute_due();
    while ((transfer = next_done(NEVER - 1))) {
        if (executes_all || random_chance(&world->random, 500))
            execute(transfer);
        else
            transfer->done_ns = NEVER;
    }
}

/* Detach the sender.  The request may still be executed. */
static void
detach(struct transfer *transfer)
{
    transfer->http = NULL;
    transfer->call = NULL;
    if (transfer->done_ns == NEVER)
        transfer_free(transfer);
}

static void execute_late(struct transfer *);

/* Drop the connection, together with any part of the request that has not arrived. */
static void
give_up(struct transfer *transfer)
{
    if (transfer->done_ns != NEVER) {
        transfer->ends_ns = sim_now_ns();
        if (random_chance(&world->random, 500))
            execute_late(transfer);
        else
            transfer->done_ns = NEVER;
    }
    detach(transfer);
}

/* ---- faults ---------------------------------------------------------------------------------- */

static bool
is_change(const struct transfer *transfer)
{
    return transfer->request.method != HTTP_GET && transfer->request.method != HTTP_HEAD;
}

/* Answer as a proxy in front of the service would. */
static void
answer_instead(struct transfer *transfer, int status, const char *code)
{
    char date[DATE_BYTES];

    date_print(sim_date_ns(), DATE_HEADER, date);
    answer_field(&transfer->answer, "Date", "%s", date);
    answer_refuse(&transfer->answer, status, code);
}

static void
lose_answer(struct transfer *transfer, const char *flaw)
{
    transfer->flaw = flaw;
    transfer->cause = CAUSE_NETWORK;
}

/* Postpone the execution of a change, or drop a read. */
static void
execute_late(struct transfer *transfer)
{
    const uint64_t from_ns =
        transfer->ends_ns < transfer->until_ns ? transfer->ends_ns : transfer->until_ns;

    transfer->done_ns = is_change(transfer)
        ? from_ns + random_below(&world->random, LATE_MS * (uint64_t) MS_NS)
        : NEVER;
}

/*
 * Add a late duplicate. libcurl repeats a request if the service closed the connection, or seems to
 * have closed it.
 */
static void
send_twice(struct transfer *transfer)
{
    struct transfer *first = memory_new(sizeof *first);

    service_request_read(&first->request, transfer->call);
    first->request.came_ns = transfer->request.came_ns;
    first->ends_ns = transfer->ends_ns;
    first->until_ns = transfer->until_ns;
    execute_late(first);
    DL_APPEND(transfers, first);
    transfer->call->sent = 2;
}

static void
inject_fault(struct transfer *transfer, enum request_fault request_fault)
{
    switch (request_fault) {
    case REQUEST_BUSY:
        transfer->done_ns = NEVER;
        answer_instead(transfer, 503, "SlowDown");
        break;
    case REQUEST_UNCERTAIN:
        if (random_chance(&world->random, 500))
            transfer->done_ns = NEVER;
        answer_instead(transfer, 500, "InternalError");
        break;
    case REQUEST_UNREACHABLE:
        transfer->done_ns = NEVER;
        transfer->call->sent = 0;
        lose_answer(transfer, "connection refused");
        break;
    case REQUEST_ANSWER_LOST: lose_answer(transfer, "connection reset"); break;
    case REQUEST_LATE:
        lose_answer(transfer, "connection reset");
        execute_late(transfer);
        break;
    case REQUEST_TWICE:
        if (is_change(transfer))
            send_twice(transfer);
        break;
    case REQUEST_FAULTS: break;
    }
}

/* Return true if the request uploads a client's file, and none of knarr's own. */
static bool
uploads_copy(const struct transfer *transfer)
{
    const struct service_request *request = &transfer->request;

    return request->method == HTTP_PUT && request->key && !strstr(request->key, INTERNAL_PREFIX);
}

/* Turn the faults of a disk into faults of the service. */
static void
apply_device_fault(struct transfer *transfer, const struct device *device)
{
    struct random *random = &world->random;

    if (device->has_late_uploads && uploads_copy(transfer)) {
        lose_answer(transfer, "connection reset");
        transfer->done_ns += LATE_MS * (uint64_t) MS_NS;
    } else if (random_chance(random, device->errors_per_mille)) {
        inject_fault(transfer, (enum request_fault) random_below(random, REQUEST_FAULTS));
    } else if (random_chance(random, device->failed_syncs_per_mille)) {
        inject_fault(transfer, REQUEST_ANSWER_LOST);
    } else if (random_chance(random, device->short_per_mille)) {
        inject_fault(transfer, REQUEST_LATE);
    } else if (random_chance(random, device->denied_per_mille)) {
        transfer->done_ns = NEVER;
        answer_instead(transfer, 403, "AccessDenied");
    } else if (device->capacity_bytes > 0 && transfer->request.method == HTTP_PUT) {
        transfer->done_ns = NEVER;
        answer_instead(transfer, 403, "QuotaExceeded");
    }
}

static void
choose_fault(struct transfer *transfer)
{
    const struct settings *settings = &world->settings;
    enum request_fault chosen;

    if (world->is_calm || settings->request_faults == 0 ||
        !random_chance(&world->random, settings->request_faults_per_mille))
        return;
    do
        chosen = (enum request_fault) random_below(&world->random, REQUEST_FAULTS);
    while (!(settings->request_faults >> chosen & 1));
    inject_fault(transfer, chosen);
}

/* ---- timing ---------------------------------------------------------------------------------- */

static uint64_t
one_way_ns(void)
{
    const uint64_t usual_ns = world->is_calm ? MS_NS : world->settings.answer_ns;

    return usual_ns / 4 + random_below(&world->random, usual_ns / 2);
}

/* Give up a request that takes too long. */
static void
limit(struct transfer *transfer)
{
    const uint64_t until_ns = transfer->until_ns;

    if (transfer->ends_ns <= until_ns)
        return;
    transfer->ends_ns = until_ns;
    transfer->flaw = "it does not answer";
    transfer->cause = CAUSE_TIMEOUT;
    if (transfer->done_ns > until_ns + LATE_MS * (uint64_t) MS_NS)
        transfer->done_ns = NEVER;
}

static void
plan(struct transfer *transfer)
{
    const struct device *device = sim_device(transfer->request.place);
    const uint64_t own_ms = transfer->call->silence_ms;
    const uint64_t now_ns = sim_now_ns();
    const uint64_t stall_ms = own_ms > 0 ? own_ms : transfer->http->stall_ms;
    const bool is_bad = device->bad_until_ns > now_ns;

    transfer->until_ns = now_ns + stall_ms * MS_NS;
    transfer->done_ns = now_ns + one_way_ns();
    transfer->request.came_ns = sim_date_ns() + transfer->done_ns - sim_now_ns();
    if (is_bad)
        transfer->done_ns += device->slow_ns;
    if (is_bad && transfer->request.method == HTTP_DELETE)
        transfer->done_ns += device->slow_removal_ns;
    if (is_bad && device->hangs_until_ns > transfer->done_ns)
        transfer->done_ns = device->hangs_until_ns;
    transfer->ends_ns = transfer->done_ns + one_way_ns();
    if (is_bad)
        apply_device_fault(transfer, device);
    else
        choose_fault(transfer);
    limit(transfer);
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
take(const struct transfer *transfer, struct report *report)
{
    const struct bytes *body = &transfer->answer.body;
    struct http_call *call = transfer->call;

    if (transfer->flaw)
        return report_set(report, RETRY, transfer->cause, "http://store: %s", transfer->flaw);
    call->status = transfer->answer.status;
    for (size_t i = 0; i < transfer->answer.field_count; i++)
        http_header_add(call, transfer->answer.fields[i].name, transfer->answer.fields[i].value);
    if (call->method == HTTP_HEAD || body->length == 0)
        return DONE;
    if (!call->into || call->status / 100 != 2) {
        bytes_add(&call->answer, (struct view){ body->at, body->length });
        return DONE;
    }
    call->got = body->length < call->capacity ? body->length : call->capacity;
    memcpy(call->into, body->at, call->got);
    if (call->got == body->length || call->takes_start)
        return DONE;
    return report_set(report, REFUSED, CAUSE_TOO_LARGE, "http://store: the answer is too long");
}

static struct transfer *
send_request(struct http *http, struct http_call *call)
{
    struct transfer *transfer = memory_new(sizeof *transfer);

    requests_execute_due();
    http_call_reset(call);
    call->sent = 1;
    transfer->http = http;
    transfer->call = call;
    service_request_read(&transfer->request, call);
    if (is_change(transfer) && sim_disk_at_change)
        sim_disk_at_change(http_methods[call->method], call->url);
    DL_APPEND(transfers, transfer);
    plan(transfer);
    return transfer;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    struct transfer *transfer = send_request(http, call);
    enum outcome outcome;

    http->cancelled_ns = NEVER;
    sim_await(&http->cancelled_ns, transfer->ends_ns);
    requests_execute_due();
    if (call->is_cancelled) {
        give_up(transfer);
        return report_set(report, RETRY, CAUSE_NETWORK, "http://store: cancelled");
    }
    outcome = take(transfer, report);
    sim_trace("b%u: %d%s to %s %s", transfer->request.place, call->status,
        transfer->flaw ? " no answer" : "", http_methods[call->method], name_of(transfer));
    detach(transfer);
    return outcome;
}
