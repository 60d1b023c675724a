/*
 * A request is repeated until the result is final.
 *
 *     wait for a slot in the window ──▶ sign, send ──▶ the result
 *        ▲                                │
 *        └────────── sleep ◀── a retry may help
 *
 * The window limits the number of running requests. Until the service first reports overload, the
 * window grows by one per success; afterwards by one per full window of successes. Every overload
 * halves the window (slow start, additive increase, multiplicative decrease, as in TCP).
 *
 * Each retry waits about twice as long as the previous retry, with jitter. Retries spend a budget
 * that successes refill. So a service that is down gets few retries, not several per request. All
 * handles of a bucket in this process share the budget, across threads. Source: "Retry behavior",
 * AWS SDKs and Tools Reference Guide, standard mode.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/names/percent.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    TRIES_MAX = 5,
    BACKOFF_MS = 50,
    RATE_LIMIT_MS = 1100,   /* some services allow one change of an object per second */
    LATER_MAX_S = 300,      /* limit for Retry-After */
    FENCE_MARGIN_MS = 1000, /* to hand a request to a helper thread, and to connect */
    ANSWER_MAX = 16 << 20,
    WORK_BYTES_PER_MS = 8 << 10, /* speed of a slow service */
};

/* A job that waits for a slot in the window. */
struct ticket {
    struct ticket *prev, *next;
    struct job *job;
    bool is_admitted;
};

enum { RETRY_BUDGET = 500, COST_OF_REPEAT = 5, COST_OF_NO_RESPONSE = 10 };

/* ---- building the request ------------------------------------------------------------------- */

void
s3_request_header(struct s3_request *request, const char *name, const char *format, ...)
{
    size_t at = request->header_count;
    char *value = NULL;
    va_list rest;

    for (size_t i = 0; i < request->header_count; i++)
        if (strcasecmp(request->headers[i].name, name) == 0)
            return;
    request->header_count++;
    va_start(rest, format);
    if (vasprintf(&value, format, rest) < 0)
        memory_exhausted();
    va_end(rest);
    request->headers =
        memory_resize(request->headers, request->header_count * sizeof *request->headers);
    for (; at > 0 && strcmp(request->headers[at - 1].name, name) > 0; at--)
        request->headers[at] = request->headers[at - 1];
    request->headers[at] = (struct s3_header){ name, value };
}

void
s3_request_drop_header(struct s3_request *request, const char *name)
{
    for (size_t i = 0; i < request->header_count; i++)
        if (strcmp(request->headers[i].name, name) == 0) {
            free(request->headers[i].value);
            memmove(&request->headers[i], &request->headers[i + 1],
                (--request->header_count - i) * sizeof *request->headers);
            return;
        }
}

static void
forget_try(struct s3_request *request)
{
    for (size_t i = 0; request->lines && request->lines[i]; i++)
        free(request->lines[i]);
    free(request->lines);
    request->lines = NULL;
    free(request->url);
    request->url = NULL;
    s3_request_drop_header(request, "authorization");
    s3_request_drop_header(request, "host");
    s3_request_drop_header(request, "x-amz-content-sha256");
    s3_request_drop_header(request, "x-amz-date");
    s3_request_drop_header(request, "x-amz-security-token");
}

static char *
path_of(const struct backend *self, const struct s3_request *request)
{
    struct bytes path = { NULL, 0, 0 };

    bytes_add(&path, view_of("/"));
    if (!request->is_host_style) {
        percent_encode(&path, view_of(self->bucket->name), "/");
        bytes_add(&path, view_of(request->key ? "/" : ""));
    }
    if (request->key)
        percent_encode(&path, view_of(request->key), "/");
    return bytes_text(&path);
}

static char *
host_of(const struct bucket *bucket, const struct s3_request *request)
{
    return request->is_host_style ? memory_print("%s.%s", bucket->name, bucket_host(bucket))
                                  : memory_print("%s", bucket_host(bucket));
}

/* Add the signature, which is valid for some minutes. */
static void
sign_headers(const struct backend *self, struct s3_request *request, struct s3_signing *signing,
    const char *session_token)
{
    char time[SIGV4_TIME_BYTES], *authorization;

    signing->time_s = clock_wall_ns() / 1000000000 + (uint64_t) self->skew_s;
    sigv4_time(signing->time_s, time);
    s3_request_header(request, "x-amz-content-sha256", "%s", request->hash);
    s3_request_header(request, "x-amz-date", "%s", time);
    if (session_token)
        s3_request_header(request, "x-amz-security-token", "%s", session_token);
    signing->headers = request->headers;
    signing->header_count = request->header_count;
    authorization = s3_authorization(signing);
    s3_request_header(request, "authorization", "%s", authorization);
    free(authorization);
}

static bool
needs_fence(const struct backend *self, const struct s3_request *request)
{
    return self->fence && !s3_request_is_read(request);
}

/* Build and sign the HTTP request, again for every attempt. */
static void
write_request(struct backend *self, struct s3_request *request)
{
    const struct bucket *bucket = self->bucket;
    const struct identity own = { bucket->access_key, bucket->secret_key, bucket->session_token,
        0 };
    const struct identity *identity = bucket->access_key ? &own : &self->identity;
    const char *scheme = strncmp(bucket->server, "https", 5) == 0 ? "https" : "http";
    char *host = host_of(bucket, request), *path = path_of(self, request);
    struct s3_signing signing = { .method = http_methods[request->method],
        .path = path,
        .query = request->query ? request->query : "",
        .region = bucket->region,
        .access_key = identity->access_key,
        .secret_key = identity->secret_key };

    request->identity_number = self->identity_number;
    request->skew_s = self->skew_s;
    s3_request_header(request, "host", "%s", host);
    sign_headers(self, request, &signing, identity->session_token);
    request->lines = memory_new((request->header_count + 1) * sizeof *request->lines);
    for (size_t i = 0; i < request->header_count; i++)
        request->lines[i] =
            memory_print("%s: %s", request->headers[i].name, request->headers[i].value);
    request->url =
        memory_print("%s://%s%s%s%s", scheme, host, path, *signing.query ? "?" : "", signing.query);
    request->http.method = request->method;
    request->http.url = request->url;
    request->http.headers = (const char *const *) request->lines;
    request->http.body = request->body;
    request->http.answer_max = ANSWER_MAX;
    request->http.needs_lease = self->renews_lease
        ? request->method == HTTP_DELETE
        : self->is_primary || !s3_request_is_read(request);
    request->http.send_by_ms = needs_fence(self, request) ? self->fence->until_ms : 0;
    free(host);
    free(path);
}

/* ---- retries -------------------------------------------------------------------------------- */

static double
jitter(struct backend *self)
{
    self->random ^= self->random << 13;
    self->random ^= self->random >> 7;
    self->random ^= self->random << 17;
    return 0.5 + (double) (self->random % 1024) / 2048;
}

/* The Retry-After header: seconds, or a date by the service's clock. */
static uint64_t
retry_after_ms(const struct backend *self, const struct s3_request *request)
{
    const char *later = request->http.status ? http_header(&request->http, "Retry-After") : NULL;
    const int64_t now_s = (int64_t) (clock_wall_ns() / 1000000000) + self->skew_s;
    int64_t wait_s;

    if (!later)
        return 0;
    wait_s = isdigit((unsigned char) *later) ? strtoll(later, NULL, 10) : http_date(later) - now_s;
    if (wait_s < 0)
        return 0;
    return 1000 * (uint64_t) (wait_s < LATER_MAX_S ? wait_s : LATER_MAX_S);
}

static uint64_t
backoff_ms(struct backend *self, const struct s3_request *request)
{
    const uint64_t asked = retry_after_ms(self, request);
    const uint64_t wait = (uint64_t) ((double) (BACKOFF_MS << request->tries) * jitter(self));

    if (request->http.status == 429 && request->tries == TRIES_MAX - 1)
        return MAX(asked, RATE_LIMIT_MS);
    return MAX(asked, wait);
}

/* Halve the window, but only once for all requests that started before the last halving. */
static void
narrow(struct backend *self, const struct s3_request *request)
{
    if (request->number <= self->narrowed_at)
        return;
    self->narrowed_at = self->last_number;
    self->window = self->window > 2 ? self->window / 2 : 1;
}

static bool
spend_budget(struct bucket *bucket, unsigned cost)
{
    unsigned spent = atomic_load(&bucket->retry_budget_spent);

    do
        if (spent + cost > RETRY_BUDGET)
            return false;
    while (!atomic_compare_exchange_weak(&bucket->retry_budget_spent, &spent, spent + cost));
    return true;
}

static void
refill_budget(struct bucket *bucket)
{
    unsigned spent = atomic_load(&bucket->retry_budget_spent);

    while (
        spent > 0 && !atomic_compare_exchange_weak(&bucket->retry_budget_spent, &spent, spent - 1))
        ;
}

static void
widen(struct backend *self)
{
    self->window += self->narrowed_at > 0 ? 1 / self->window : 1;
    if (self->window > (double) self->bucket->connections)
        self->window = (double) self->bucket->connections;
    refill_budget(self->bucket);
}

static bool
may_repeat(struct backend *self, const struct s3_request *request, unsigned cost)
{
    return request->tries < TRIES_MAX && spend_budget(self->bucket, cost);
}

/* Interpret an attempt. Returns the time before the next attempt, or NO_DEADLINE for none. */
static uint64_t
classify_attempt(struct job *job, enum outcome *outcome)
{
    struct backend *self = job->place;
    struct s3_request *request = &job->request;
    struct refusal refusal;

    if (*outcome != DONE) { /* a transport error is never the fault of a file */
        const struct report why = job->report;
        const bool may_pass = *outcome == RETRY && !job_is_cancelled(job);

        *outcome = report_set(&job->report, RETRY, why.cause, "%s: %s", self->name, why.text);
        return may_pass && may_repeat(self, request, COST_OF_NO_RESPONSE)
            ? backoff_ms(self, request)
            : NO_DEADLINE;
    }
    if (!refusal_read(request, &refusal)) {
        widen(self);
        return NO_DEADLINE;
    }
    *outcome = refusal_report(self, request, &refusal, &job->report);
    if (refusal.how & THROTTLED)
        narrow(self, request);
    if (identity_refused(self, request, &refusal) && may_repeat(self, request, 0))
        return 0;
    if ((refusal.how & SKEWED) && refusal_sets_clock(self, request) && may_repeat(self, request, 0))
        return 0;
    if ((refusal.how & RETRIABLE) && !request->is_expected_to_fail &&
        may_repeat(self, request, COST_OF_REPEAT))
        return backoff_ms(self, request);
    return NO_DEADLINE;
}

/* ---- the window ----------------------------------------------------------------------------- */

static void
admit(struct backend *self)
{
    while (self->tickets && (double) self->running_count < self->window) {
        struct ticket *ticket = self->tickets;

        DL_DELETE(self->tickets, ticket);
        ticket->is_admitted = true;
        self->running_count++;
        job_wake(ticket->job);
    }
}

/* Wait for a slot in the window: in order, but retries first. False: the job is cancelled. */
static bool
window_enter(struct job *job)
{
    struct backend *self = job->place;
    struct ticket *ticket = memory_new(sizeof *ticket);
    bool is_admitted;

    ticket->job = job;
    if (job->request.tries > 0)
        DL_PREPEND(self->tickets, ticket);
    else
        DL_APPEND(self->tickets, ticket);
    admit(self);
    while (!ticket->is_admitted && job_wait(job, NO_DEADLINE) == DONE)
        continue;
    is_admitted = ticket->is_admitted;
    if (!is_admitted)
        DL_DELETE(self->tickets, ticket);
    free(ticket);
    return is_admitted;
}

static void
window_leave(struct backend *self)
{
    self->running_count--;
    admit(self);
}

/* ---- the fence ------------------------------------------------------------------------------ */

static bool
is_fenced_off(const struct job *job)
{
    return needs_fence(job->place, &job->request) &&
        clock_boot_ms() + FENCE_MARGIN_MS >= job->place->fence->until_ms;
}

/*
 * Have the fence renewed. Jobs that come meanwhile share the result, even if the next renewal has
 * begun by the time they wake up. If they waited for that one, too:
 *
 *     1. The link fails while one job removes a thousand old copies, one after the other.
 *     2. After each failed renewal, that job starts the next one before any other job has run.
 *     3. The manifest's segment waits for hours, and only its failure shows that the backup is down.
 */
static enum outcome
renew_fence(struct job *job)
{
    struct backend *self = job->place;
    const uint64_t ended = self->fence_renewals;

    if (!self->is_fence_renewing) {
        self->is_fence_renewing = true;
        if (self->fence->renew(self->fence, job->waiter.fiber, &job->report) == DONE)
            job->report.text[0] = '\0';
        self->fence_failure = job->report;
        self->fence_renewals++;
        self->is_fence_renewing = false;
        jobs_wake_all(self);
    }
    while (self->fence_renewals == ended)
        if (job_wait(job, NO_DEADLINE) != DONE)
            return RETRY;
    job->report = self->fence_failure;
    return job->report.text[0] ? RETRY : DONE;
}

/*
 * Wait for a slot in which the request may be sent. The wait for the slot can outlast the fence.
 * The job then gives the slot up, because the renewal needs one, too.
 */
static enum outcome
await_turn(struct job *job)
{
    for (unsigned renewals = 0; window_enter(job); renewals++) {
        if (!is_fenced_off(job))
            return DONE;
        window_leave(job->place);
        if (renew_fence(job) != DONE)
            return RETRY;
        if (is_fenced_off(job) && renewals >= TRIES_MAX)
            return report_set(&job->report, RETRY, CAUSE_TIMEOUT,
                "%s: the bucket answers too slowly to show that no other server has taken it",
                job->place->name);
    }
    return report_cancelled(&job->report);
}

/* ---- sending -------------------------------------------------------------------------------- */

/* A new machine has no settings yet, so we also take the variable of the AWS tools. */
static const char *
ca_file_of(const struct bucket *bucket)
{
    const char *variable = getenv("AWS_CA_BUNDLE");

    return bucket->ca_file || !variable || !*variable ? bucket->ca_file : variable;
}

/* Send one attempt, on the most recently used connection. The window limits the connections. */
static enum outcome
attempt(struct job *job)
{
    struct backend *self = job->place;
    const struct http_settings settings = { .ca_file = ca_file_of(self->bucket),
        .connect_ms = self->bucket->connect_ms,
        .stall_ms = self->bucket->stall_ms };
    struct http *http = self->idle_count > 0 ? self->idle[--self->idle_count] : http_new(&settings);
    struct s3_request *request = &job->request;
    enum outcome outcome;

    forget_try(request);
    request->is_host_style |=
        !self->bucket->is_path_style || self->bucket->found_style == STYLE_HOST;
    write_request(self, request);
    request->number = ++self->last_number;
    outcome = job_call(job, http, &request->http);
    self->idle[self->idle_count++] = http;
    request->tries++;
    uncertain_after_attempt(self, request, outcome);
    return outcome;
}

enum outcome
s3_repeat(struct job *job)
{
    while (await_turn(job) == DONE) {
        enum outcome outcome =
            job_is_cancelled(job) ? report_cancelled(&job->report) : identity_await(job);
        uint64_t pause_ms = NO_DEADLINE;

        if (outcome == DONE) {
            outcome = attempt(job);
            pause_ms = classify_attempt(job, &outcome);
        }
        window_leave(job->place);
        if (pause_ms == NO_DEADLINE)
            return outcome;
        if (job_sleep(job, clock_ms() + pause_ms) != DONE)
            break;
    }
    return RETRY;
}

/*
 * Return true if the request needs the MD5 of its body. Services require the MD5 for a batch delete,
 * even with other checksums. Amazon also requires the MD5 for each PUT in a bucket with Object Lock.
 */
static bool
needs_md5(const struct s3_request *request)
{
    return request->sends_md5 || request->tree ||
        (request->method == HTTP_PUT && request->place->may_have_lock);
}

static void
hash_body(void *arg)
{
    struct s3_request *request = arg;
    char header[S3_MD5_BASE64_BYTES];

    if (!*request->hash)
        sigv4_hash(request->body, request->hash);
    if (needs_md5(request)) {
        s3_md5(request->body, request->md5);
        s3_md5_base64(request->md5, header);
        s3_request_header(request, "content-md5", "%s", header);
    }
}

bool
s3_body_is_verified(const struct s3_request *request)
{
    return *request->md5 &&
        (version_of(s3_response_etag(request)) == version_of(request->md5) ||
            object_is_encrypted(request));
}

enum outcome
s3_send_plain(struct job *job, enum http_method method, const char *key)
{
    struct s3_request *request = &job->request;

    request->method = method;
    request->key = key ? memory_copy(key, strlen(key)) : NULL;
    job_compute(job, *request->hash && !needs_md5(request) ? 0 : request->body.length, hash_body,
        request);
    return s3_repeat(job);
}

enum outcome
s3_send(struct job *job, enum http_method method, const char *key)
{
    const enum outcome outcome = fallback_run(job, s3_send_plain(job, method, key));

    if (outcome != DONE)
        uncertain_after_failure(job->place, &job->request);
    return outcome;
}

struct s3_request *
s3_next_request(struct job *job)
{
    s3_request_fini(&job->request);
    job->request = (struct s3_request){ .place = job->place };
    return &job->request;
}

struct s3_request
s3_take_response(struct job *job)
{
    const struct s3_request request = job->request;

    job->request = (struct s3_request){ .place = job->place };
    return request;
}

void
s3_request_fini(struct s3_request *request)
{
    forget_try(request);
    while (request->header_count > 0)
        free(request->headers[--request->header_count].value);
    free(request->headers);
    http_call_fini(&request->http);
    free(request->key);
    free(request->query);
}

void
s3_allow_work_ms(struct s3_request *request, uint64_t work_ms)
{
    request->work_ms = work_ms;
    request->http.stall_ms = request->place->bucket->stall_ms + work_ms;
}

void
s3_allow_work_bytes(struct s3_request *request, uint64_t bytes)
{
    s3_allow_work_ms(request, bytes / WORK_BYTES_PER_MS);
}

/* ---- common requests ------------------------------------------------------------------------ */

enum outcome
s3_send_query(struct job *job, enum http_method method, const char *key, char *take_query)
{
    s3_next_request(job)->query = take_query;
    return s3_send(job, method, key);
}

enum outcome
s3_send_find(struct job *job, enum http_method method, const char *key, bool *exists)
{
    const enum outcome outcome = s3_send_query(job, method, key, NULL);

    *exists = outcome == DONE;
    return is_missing(job, outcome) ? DONE : outcome;
}

enum outcome
s3_send_delete(struct job *job, const char *key)
{
    bool existed;

    return s3_send_find(job, HTTP_DELETE, key, &existed);
}

enum outcome
s3_send_put(struct job *job, const char *key, struct view body)
{
    s3_next_request(job)->body = body;
    return s3_send(job, HTTP_PUT, key);
}

/* ---- in the background ----------------------------------------------------------------------- */

/* Background requests: useful but not required, so no caller waits for the result. */

struct background_request {
    struct job job; /* must be first */
    char *query;    /* of a DELETE; or NULL */
    char *text;     /* the body of a PUT; NULL: a DELETE */
    char key[];
};

static enum outcome
run(struct job *job)
{
    struct background_request *background = (struct background_request *) job;
    char *query = background->query;

    background->query = NULL;
    return background->text ? s3_send_put(job, background->key, view_of(background->text))
                            : s3_send_query(job, HTTP_DELETE, background->key, query);
}

static void
background_free(struct job *job)
{
    struct background_request *background = (struct background_request *) job;

    free(background->query);
    free(background->text);
    free(background);
}

static void
start(struct backend *self, const char *key, char *take_query, char *take_text)
{
    struct background_request *background = memory_new(sizeof *background + strlen(key) + 1);

    memcpy(background->key, key, strlen(key));
    background->query = take_query;
    background->text = take_text;
    job_start(self, &background->job, run, background_free);
}

void
s3_delete_in_background(struct backend *self, const char *key, char *take_query)
{
    start(self, key, take_query, NULL);
}

void
s3_put_in_background(struct backend *self, const char *key, char *take_text)
{
    start(self, key, NULL, take_text);
}
