#include "gateway/region/region.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/system/log_budget.h"
#include "conf/gateway/board.h"
#include "gateway/region/passage.h"
#include "gateway/request/exchange.h"
#include "gateway/s3/dispatch.h"
#include "gateway/s3/s3.h"
#include "gateway/users/credential.h"
#include "gateway/users/identity.h"
#include "gateway/wire/framing.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <poll.h>

enum {
    PROBE_EVERY_MS = 5000, /* during an outage, if requests need the server */
    POLL_MS = 20,
};

static struct board *
board_of(const struct request *request)
{
    return request->gateway->board;
}

static bool
is_read(const struct call *call)
{
    return is_among(call->head.method, "GET HEAD");
}

/* ---- answers of our own ---------------------------------------------------------------------- */

/*
 * Return true if the rows are new enough for this request, and its rights are those of these rows:
 *
 *     1. The link is down, and the operator revokes a key. We still admit a read with that key.
 *     2. The read does not reach the server, and waits for the rows.
 *     3. The link returns, with fresh rows and without the key. The read must not use them.
 *
 * Test: a_read_that_waits_for_the_rows_obeys_the_rights_that_come_with_them, in region_story.py.
 */
static bool
may_answer(struct call *call)
{
    const struct board *board = board_of(call->request);
    const char *consistency = call_header(call, "x-knarr-consistency");
    const char *min_seq = call_header(call, "x-knarr-min-seq");
    const struct board_time now = board_now();
    const enum board_mode mode = board_mode(board, now);
    uint64_t seq = 0;

    if (mode == IN_OUTAGE) /* it may end before the answer does */
        call->stale_ms = board_age_ms(board, now);
    return mode != PASSES_ON && call->rights_version == board->keys &&
        board->domains == board_digest(call->request->gateway->conf->s3.domains) &&
        !(consistency && strcmp(consistency, "primary") == 0) &&
        (!min_seq || (text_to_number(min_seq, &seq) && seq <= board->seq));
}

static void
forget_refusal(struct call *call)
{
    answer_forget(call->request);
    reply_clear(&call->reply);
    call->refusal.error = S3_NO_ERROR;
    call->refusal.details.length = 0;
}

/* Run the operation, and keep its answer if that is a success, and the rows are still good. */
static bool
answer_here(struct call *call)
{
    struct request *request = call->request;
    const struct answer *answer = &request->exchange->answer;

    call->stale_ms = 0;
    if (!may_answer(call))
        return false;
    s3_handle(request);
    if (answer->status == 0 || answer->status >= 400 || !may_answer(call)) {
        forget_refusal(call);
        return false;
    }
    if (answer->streamer)
        passage_prepare(call); /* in case that the copy fails half-way */
    call->is_local = true;
    return true;
}

/* ---- passing on ------------------------------------------------------------------------------ */

/* Each failure would take seconds, so during an outage only a probe tries, and only now and then. */
static bool
may_try_server(struct request *request)
{
    struct board *board = board_of(request);
    uint64_t cut_ms = board->cut_ms;

    if (board_mode(board, board_now()) != IN_OUTAGE)
        return true;
    if (cut_ms == 0 || clock_boot_ms() < cut_ms + PROBE_EVERY_MS ||
        !atomic_compare_exchange_strong(&board->cut_ms, &cut_ms, clock_boot_ms()))
        return false;
    const bool is_back = passage_probe(request->gateway);

    board->cut_ms = is_back ? 0 : clock_boot_ms();
    return is_back;
}

static void
note_failure(struct call *call)
{
    static struct log_budget budget;
    const char *url = call->request->gateway->conf->worker.server_url;

    board_of(call->request)->cut_ms = clock_boot_ms();
    if (log_budget_take(&budget, url, 1))
        LOG(WARN, "not_passed_on", "url=%s reason=%s", log_quote(url),
            log_quote(*passage_failure(call) ? passage_failure(call) : "it is not available"));
}

/* Pass the request on. False: it has not reached the server, and has no answer yet. */
static bool
pass_on(struct call *call, bool is_last)
{
    struct request *request = call->request;

    if (!passage_has_begun(call) && (call_header(call, REGION_HEADER) || !may_try_server(request)))
        return false; /* the header shows a loop of regions */
    passage_prepare(call);
    if (!passage_send(call, is_last)) {
        note_failure(call);
        return false;
    }
    if (request->exchange->answer.status != 0) {
        board_of(request)->cut_ms = 0;
        call->is_passed_on = true;
    }
    return true;
}

static void
answer_unavailable(struct call *call)
{
    refuse(&call->refusal, S3_UNAVAILABLE,
        "Only the server can answer this request, and this region cannot reach it.");
    call_answer(call);
}

/* After a failure, wait for the server's next answer or for the outage, whichever comes first. */
static void
await_rows(const struct board *board)
{
    while (board->asked_wall_ms != 0 && board_mode(board, board_now()) == PASSES_ON &&
        board_now().boot_ms - board->asked_ms < SILENCE_MS)
        poll(nullptr, 0, POLL_MS);
}

/* ---- handlers -------------------------------------------------------------------------------- */

static void
handle_far(struct request *request)
{
    if (!pass_on(request->state, true))
        answer_unavailable(request->state);
}

/* The first call may come from the HTTP thread, without a session. A job then calls again. */
static void
handle_read(struct request *request)
{
    struct call *call = request->state;

    if (answer_here(call) || !request->knarr || pass_on(call, true))
        return;
    passage_free(call);
    await_rows(board_of(request));
    if (!answer_here(call))
        answer_unavailable(call);
}

/* A load balancer should send clients here as long as we can answer some of them. */
static void
handle_ready(struct request *request)
{
    struct call *call = request->state;

    if (!may_answer(call) && pass_on(call, true))
        return;
    if (may_answer(call))
        answer_empty(request, 200);
    else
        answer_unavailable(call);
}

/* ---- the steps ------------------------------------------------------------------------------- */

static void
admit_stranger(struct request *request)
{
    request->identity = (struct identity){ .account = view_dup(view_of(GATEWAY_ACCOUNT)),
        .user = view_dup(view_of(GATEWAY_ACCOUNT)),
        .role = ROLE_READER };
}

/* A stranger's body must begin within the time for a login, like that of a form at the server. */
static void
treat_as_stranger(struct call *call)
{
    struct request *request = call->request;
    struct exchange *exchange = request->exchange;

    forget_refusal(call);
    identity_fini(&request->identity);
    request->identity = (struct identity){};
    call->requested = dispatch_find(call, call->address.at);
    exchange->is_guest = exchange->is_read_only = false;
    exchange->is_stranger = true;
    exchange->has_key_in_body = framing_has_body(exchange->connection);
    if (!exchange->has_key_in_body)
        admit_stranger(request);
}

static void
choose_route(struct call *call)
{
    static const struct route quick = { .handle = handle_read, .flags = QUICK };
    static const struct route read = { .handle = handle_read };
    static const struct route far = { .handle = handle_far, .flags = FILE_BODY | NO_SESSION };
    static const struct route ready = { .handle = handle_ready, .flags = NO_SESSION };
    struct request *request = call->request;
    struct exchange *exchange = request->exchange;
    const bool is_verified = exchange->answer.status == 0 && call->access;

    if (call->is_probe && strcmp(request->path, "/minio/health/live") == 0)
        return;
    if (!is_verified)
        treat_as_stranger(call);
    if (is_verified && call->operation->flags & IN_REGIONS &&
        !framing_has_body(exchange->connection) && !call_header(call, REGION_HEADER)) {
        exchange->route = call->operation->flags & IS_QUICK ? &quick : &read;
        return;
    }
    credential_drop(&request->credential); /* the server checks the key */
    exchange->route = call->is_probe ? &ready : &far;
    exchange->is_passed_on = true;
}

/* The S3 API's own lookup before an upload is of no use here, so a checked call goes on. */
static bool
admit(struct request *request)
{
    const uint64_t rights_version = board_of(request)->keys;
    struct call *call = request->state;

    if (!call && !credential_list_is_current(request->gateway) && credential_asks_for_list(request))
        return false;
    if (!call || !call->is_checked)
        s3_protocol.admit(request);
    call = request->state;
    if (call && call->rights_version == 0)
        call->rights_version = rights_version;
    if (!call || !call->is_checked)
        return false;
    choose_route(call);
    return true;
}

/* Without the bucket's settings we cannot judge the request, so it becomes a stranger's. */
static void
lookup(struct request *request)
{
    struct call *call = request->state;

    if (request->exchange->is_stranger) {
        admit_stranger(request);
        return;
    }
    s3_protocol.lookup(request);
    if (request->exchange->answer.status != 0) {
        forget_refusal(call);
        call->is_checked = true;
    }
}

static void
take(struct request *request)
{
    if (!pass_on(request->state, false))
        answer_unavailable(request->state);
    request->upload.buffer.length = 0;
}

static ssize_t
resume(struct request *request, uint64_t left, char *into, size_t capacity)
{
    struct call *call = request->state;

    if (!passage_has_begun(call) && !may_try_server(request))
        return -1;
    return passage_resume(call, left, into, capacity);
}

/* Only the server says no to a request that is HTTP at all. */
static void
fail(struct request *request, enum cause cause, const char *message)
{
    const bool is_malformed = cause == CAUSE_INVALID_ARGUMENT || cause == CAUSE_TOO_LARGE;

    s3_protocol.fail(request, is_malformed || cause == CAUSE_BUSY ? cause : CAUSE_ELSEWHERE,
        message);
    ((struct call *) request->state)->is_local = false;
}

static void
finish(struct request *request)
{
    const struct call *call = request->state;

    if (!call->is_passed_on)
        s3_protocol.finish(request);
    if (call->is_local && call->stale_ms > 0)
        answer_header(request, "x-knarr-stale-ms", "%" PRIu64, call->stale_ms);
    if (call->is_local)
        board_of(request)->local_reads++;
    else if (call->is_passed_on && is_read(call) && !call->is_probe)
        board_of(request)->passed_reads++;
}

static void
end(struct request *request)
{
    if (request->state)
        passage_free(request->state);
    s3_protocol.end(request);
}

const struct protocol region_protocol = {
    .parse = target_parse_literal,
    .admit = admit,
    .lookup = lookup,
    .take = take,
    .resume = resume,
    .fail = fail,
    .finish = finish,
    .end = end,
};
