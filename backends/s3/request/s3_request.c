/*
 * A request is repeated until the result is final.
 *
 *     wait for a slot in the window ──▶ sign, send ──▶ the result
 *        ▲                                │
 *        └────────── sleep ◀── a retry may help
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

enum {
    TRIES_MAX = 5,
    BACKOFF_MS = 50,
    RATE_LIMIT_MS = 1100, /* some services allow one change of an object per second */
    LATER_MAX_S = 300,    /* limit for Retry-After */
    ANSWER_MAX = 16 << 20,
    WORK_BYTES_PER_MS = 8 << 10, /* speed of a slow service */
    LINE_BYTES_PER_MS = 64,      /* speed of a slow line behind a proxy */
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

const char *
s3_request_value(const struct s3_request *request, const char *name)
{
    for (size_t i = 0; i < request->header_count; i++)
        if (strcmp(request->headers[i].name, name) == 0)
            return request->headers[i].value;
    return NULL;
}

/* Google and Cloudflare unpack an object with a Content-Encoding when they send it, unless told so. */
static void
forbid_unpacking(struct s3_request *request)
{
    const char *control = s3_request_value(request, "cache-control");

    if (!s3_request_value(request, "content-encoding") ||
        (control && strstr(control, "no-transform")))
        return;
    char *more = memory_print("%s%sno-transform", control ? control : "", control ? ", " : "");

    s3_request_drop_header(request, "cache-control");
    s3_request_header(request, "cache-control", "%s", more);
    free(more);
}

/* Add what every new object needs, even knarr's own: a policy may demand a configured header. */
static void
add_headers_of_creation(struct s3_request *request)
{
    for (char *const *header = request->place->bucket->headers; header && *header; header += 2)
        if (strcmp(header[0], STORAGE_CLASS_HEADER) != 0)
            s3_request_header(request, header[0], "%s", header[1]);
    forbid_unpacking(request);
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

/*
 * Return how long the service may be silent once it has the whole request. A proxy acknowledges a
 * body before it has passed it on. If our estimate was too short, the next attempt gets twice as long.
 */
static uint64_t
silence_ms(const struct backend *self, const struct s3_request *request)
{
    const uint64_t estimate_ms = request->silent_ms + request->body.length / LINE_BYTES_PER_MS;

    return self->bucket->stall_ms + (estimate_ms << MIN(request->timeouts, TRIES_MAX));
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
    request->lines = memory_new((request->header_count + 2) * sizeof *request->lines);
    for (size_t i = 0; i < request->header_count; i++)
        request->lines[i] =
            memory_print("%s: %s", request->headers[i].name, request->headers[i].value);
    if (request->accepts_encoding) /* unsigned, because Google changes it before the check */
        request->lines[request->header_count] =
            memory_print("accept-encoding: gzip, br, zstd, deflate");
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
    request->http.received_ms = &self->bucket->received_ms;
    request->http.silence_ms = silence_ms(self, request);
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
    const bool has_timed_out = *outcome != DONE && job->report.cause == CAUSE_TIMEOUT;
    const bool is_congested = has_timed_out || request->http.is_congested;
    struct refusal refusal;

    request->timeouts += has_timed_out;
    if (is_congested)
        window_narrow(self, request);
    if (*outcome != DONE) { /* a transport error is never the fault of a file */
        const struct report why = job->report;
        const bool may_pass = *outcome == RETRY && !job_is_cancelled(job);

        *outcome = report_set(&job->report, RETRY, why.cause, "%s: %s", self->name, why.text);
        return may_pass && may_repeat(self, request, COST_OF_NO_RESPONSE)
            ? backoff_ms(self, request)
            : NO_DEADLINE;
    }
    if (!refusal_read(request, &refusal)) {
        if (!is_congested)
            window_widen(self);
        refill_budget(self->bucket);
        return NO_DEADLINE;
    }
    *outcome = refusal_report(self, request, &refusal, &job->report);
    if (refusal.how & THROTTLED)
        window_narrow(self, request);
    if (identity_refused(self, request, &refusal) && may_repeat(self, request, 0))
        return 0;
    if ((refusal.how & SKEWED) && refusal_sets_clock(self, request) && may_repeat(self, request, 0))
        return 0;
    if ((refusal.how & RETRIABLE) && !request->is_expected_to_fail &&
        may_repeat(self, request, COST_OF_REPEAT))
        return backoff_ms(self, request);
    return NO_DEADLINE;
}

/* ---- sending -------------------------------------------------------------------------------- */

/* A new machine has no settings yet, so we also take the variable of the AWS tools. */
static const char *
ca_file_of(const struct bucket *bucket)
{
    const char *variable = getenv("AWS_CA_BUNDLE");

    return bucket->ca_file || !variable || !*variable ? bucket->ca_file : variable;
}

static struct http *
connection_new(const struct bucket *bucket)
{
    return http_new(&(struct http_settings){ .ca_file = ca_file_of(bucket),
        .connect_ms = bucket->connect_ms,
        .stall_ms = bucket->stall_ms });
}

/* Take the most recently used connection. The window limits their number. */
static struct http *
take_connection(struct job *job)
{
    struct backend *self = job->place;

    if (fence_is_look(job))
        return self->looks.http ? self->looks.http : connection_new(self->bucket);
    return self->idle_count > 0 ? self->idle[--self->idle_count] : connection_new(self->bucket);
}

static void
return_connection(struct job *job, struct http *http)
{
    struct backend *self = job->place;

    if (fence_is_look(job))
        self->looks.http = http;
    else
        self->idle[self->idle_count++] = http;
}

static enum outcome
attempt(struct job *job)
{
    struct backend *self = job->place;
    struct http *http = take_connection(job);
    struct s3_request *request = &job->request;
    enum outcome outcome;

    forget_try(request);
    request->is_host_style |=
        !self->bucket->is_path_style || self->bucket->found_style == STYLE_HOST;
    write_request(self, request);
    request->number = ++self->last_number;
    request->http.fence_ms = fence_applies(job) ? &self->fence->until_ms : NULL;
    fence_begin_request(job);
    outcome = job_call(job, http, &request->http);
    fence_end_request(job);
    return_connection(job, http);
    request->tries++;
    uncertain_after_attempt(self, request, outcome);
    return outcome;
}

/* Wait for a slot in which the request may be sent. That wait can outlast the fence. */
static enum outcome
await_turn(struct job *job)
{
    if (fence_is_look(job))
        return DONE;
    while (window_enter(job)) {
        if (!fence_blocks(job))
            return DONE;
        window_leave(job);
        if (fence_await(job) != DONE)
            return RETRY;
    }
    return report_cancelled(&job->report);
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
        if (!fence_is_look(job))
            window_leave(job);
        if (pause_ms == NO_DEADLINE)
            return outcome;
        if (job_sleep(job, clock_ms() + pause_ms) != DONE)
            break;
    }
    return RETRY;
}

/*
 * Return true if the request needs the MD5 of its body. Services require the MD5 for a batch delete,
 * even with other checksums. Amazon also requires the MD5 for each upload to a bucket with Object Lock.
 */
static bool
needs_md5(const struct s3_request *request)
{
    return request->tree || (request->method == HTTP_PUT && !s3_request_is_copy(request));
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
    if (s3_request_creates(request))
        add_headers_of_creation(request);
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
    else if (s3_request_creates(&job->request) && *job->request.md5)
        object_learn_tags(&job->request, job->request.md5);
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
    request->work_ms = request->silent_ms = work_ms;
}

/*
 * rclone, which loses metadata, does this work across the line to the real storage. A busy service is
 * slow even with a small object, so the estimate has a fixed part for silence_ms() to double.
 */
void
s3_allow_work_bytes(struct s3_request *request, uint64_t bytes)
{
    const struct bucket *bucket = request->place->bucket;

    request->work_ms = bytes / WORK_BYTES_PER_MS;
    request->silent_ms =
        bucket->stall_ms + (bucket->loses_metadata ? bytes / LINE_BYTES_PER_MS : request->work_ms);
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
    struct s3_request *request = s3_next_request(job);

    request->body = body;
    sigv4_hash(body, request->hash);
    s3_request_header(request, S3_HASH_LABEL, "%s", request->hash);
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
