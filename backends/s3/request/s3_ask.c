/*
 * A request is repeated until the result is final.
 *
 *     wait for a slot in window ────▶ sign, send ──▶ the result
 *        ▲                              │
 *        └──────── sleep ◀── a retry may help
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
#include <utlist.h>

enum {
    TRIES_MAX = 5,
    BACKOFF_MS = 50,
    LATER_MAX_S = 300, /* limit for Retry-After */
    ANSWER_MAX = 16 << 20,
    WORK_BYTES_PER_MS = 8 << 10, /* speed of a slow service */
};

/* A job that waits for a slot in the window. */
struct ticket {
    struct ticket *prev, *next;
    struct job *job;
    bool is_admitted;
};

enum { PATIENCE = 500, COST_OF_REPEAT = 5, COST_OF_SILENCE = 10 };

/* ---- building the request ------------------------------------------------------------------- */

void
ask_header(struct ask *ask, const char *name, const char *format, ...)
{
    size_t at = ask->header_count;
    char *value = NULL;
    va_list rest;

    for (size_t i = 0; i < ask->header_count; i++)
        if (strcasecmp(ask->headers[i].name, name) == 0)
            return;
    ask->header_count++;
    va_start(rest, format);
    if (vasprintf(&value, format, rest) < 0)
        memory_exhausted();
    va_end(rest);
    ask->headers = memory_resize(ask->headers, ask->header_count * sizeof *ask->headers);
    for (; at > 0 && strcmp(ask->headers[at - 1].name, name) > 0; at--)
        ask->headers[at] = ask->headers[at - 1];
    ask->headers[at] = (struct s3_header){ name, value };
}

static void
drop_header(struct ask *ask, const char *name)
{
    for (size_t i = 0; i < ask->header_count; i++)
        if (strcmp(ask->headers[i].name, name) == 0) {
            free(ask->headers[i].value);
            memmove(&ask->headers[i], &ask->headers[i + 1],
                (--ask->header_count - i) * sizeof *ask->headers);
            return;
        }
}

static void
forget_try(struct ask *ask)
{
    for (size_t i = 0; ask->lines && ask->lines[i]; i++)
        free(ask->lines[i]);
    free(ask->lines);
    ask->lines = NULL;
    free(ask->url);
    ask->url = NULL;
    drop_header(ask, "authorization");
    drop_header(ask, "host");
    drop_header(ask, "x-amz-content-sha256");
    drop_header(ask, "x-amz-date");
    drop_header(ask, "x-amz-security-token");
}

static char *
path_of(const struct backend *self, const struct ask *ask)
{
    struct bytes path = { NULL, 0, 0 };

    bytes_add(&path, view_of("/"));
    if (self->bucket->is_path_style) {
        percent_encode(&path, view_of(self->bucket->name), "/");
        bytes_add(&path, view_of(ask->key ? "/" : ""));
    }
    if (ask->key)
        percent_encode(&path, view_of(ask->key), "/");
    return bytes_text(&path);
}

/* Add the signature, which is valid for some minutes. */
static void
sign_headers(const struct backend *self, struct ask *ask, struct s3_signing *signing,
    const char *session_token)
{
    char time[SIGV4_TIME_BYTES], *authorization;

    signing->time_s = clock_wall_ns() / 1000000000 + (uint64_t) self->skew_s;
    sigv4_time(signing->time_s, time);
    ask_header(ask, "x-amz-content-sha256", "%s", ask->hash);
    ask_header(ask, "x-amz-date", "%s", time);
    if (session_token)
        ask_header(ask, "x-amz-security-token", "%s", session_token);
    signing->headers = ask->headers;
    signing->header_count = ask->header_count;
    authorization = s3_authorization(signing);
    ask_header(ask, "authorization", "%s", authorization);
    free(authorization);
}

/* Build and sign the HTTP request, again for every attempt. */
static void
write_request(struct backend *self, struct ask *ask)
{
    const struct bucket *bucket = self->bucket;
    const struct identity own = { bucket->access_key, bucket->secret_key, bucket->session_token,
        0 };
    const struct identity *identity = bucket->access_key ? &own : &self->identity;
    const char *scheme = strncmp(bucket->server, "https", 5) == 0 ? "https" : "http";
    char *path = path_of(self, ask);
    struct s3_signing signing = { .method = http_methods[ask->method],
        .path = path,
        .query = ask->query ? ask->query : "",
        .region = bucket->region,
        .access_key = identity->access_key,
        .secret_key = identity->secret_key };

    ask->identity_number = self->identity_number;
    ask->skew_s = self->skew_s;
    ask_header(ask, "host", "%s", self->host);
    sign_headers(self, ask, &signing, identity->session_token);
    ask->lines = memory_new((ask->header_count + 1) * sizeof *ask->lines);
    for (size_t i = 0; i < ask->header_count; i++)
        ask->lines[i] = memory_print("%s: %s", ask->headers[i].name, ask->headers[i].value);
    ask->url = memory_print("%s://%s%s%s%s", scheme, self->host, path, *signing.query ? "?" : "",
        signing.query);
    ask->http.method = ask->method;
    ask->http.url = ask->url;
    ask->http.headers = (const char *const *) ask->lines;
    ask->http.body = ask->body;
    ask->http.answer_max = ANSWER_MAX;
    ask->http.needs_lease = self->renews_lease
        ? ask->method == HTTP_DELETE
        : self->is_primary || (ask->method != HTTP_GET && ask->method != HTTP_HEAD);
    free(path);
}

/* ---- retries -------------------------------------------------------------------------------- */

static double
random_part(struct backend *self)
{
    self->random ^= self->random << 13;
    self->random ^= self->random >> 7;
    self->random ^= self->random << 17;
    return 0.5 + (double) (self->random % 1024) / 2048;
}

/* The Retry-After header: seconds, or a date by the service's clock. */
static uint64_t
asked_ms(const struct backend *self, const struct ask *ask)
{
    const char *later = ask->http.status ? http_header(&ask->http, "Retry-After") : NULL;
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
wait_ms(struct backend *self, const struct ask *ask)
{
    const uint64_t asked = asked_ms(self, ask);
    const uint64_t wait = (uint64_t) ((double) (BACKOFF_MS << ask->tries) * random_part(self));

    return asked > wait ? asked : wait;
}

/* Halve the window, but only once for all requests that started before the last halving. */
static void
narrow(struct backend *self, const struct ask *ask)
{
    if (ask->number <= self->narrowed_at)
        return;
    self->narrowed_at = self->last_number;
    self->window = self->window > 2 ? self->window / 2 : 1;
}

static bool
spend(struct bucket *bucket, unsigned cost)
{
    unsigned spent = atomic_load(&bucket->retry_budget_spent);

    do
        if (spent + cost > PATIENCE)
            return false;
    while (!atomic_compare_exchange_weak(&bucket->retry_budget_spent, &spent, spent + cost));
    return true;
}

static void
give_back(struct bucket *bucket)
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
    give_back(self->bucket);
}

static bool
may_repeat(struct backend *self, const struct ask *ask, unsigned cost)
{
    return ask->tries < TRIES_MAX && spend(self->bucket, cost);
}

/* Interpret an attempt. Returns the time before the next attempt, or NO_DEADLINE for none. */
static uint64_t
judge(struct job *job, enum outcome *outcome)
{
    struct backend *self = job->place;
    struct ask *ask = &job->ask;
    struct refusal refusal;

    if (*outcome != DONE) { /* a transport error is never the fault of a file */
        const struct report why = job->report;
        const bool may_pass = *outcome == RETRY && !job_is_cancelled(job);

        *outcome = report_set(&job->report, RETRY, why.cause, "%s: %.400s", self->name, why.text);
        return may_pass && may_repeat(self, ask, COST_OF_SILENCE) ? wait_ms(self, ask)
                                                                  : NO_DEADLINE;
    }
    if (!refusal_read(ask, &refusal)) {
        widen(self);
        return NO_DEADLINE;
    }
    *outcome = refusal_report(self, ask, &refusal, &job->report);
    right_report(ask, &refusal, &job->report);
    if (refusal.how & TOO_MUCH)
        narrow(self, ask);
    if (identity_refused(self, ask, &refusal) && may_repeat(self, ask, 0))
        return 0;
    if ((refusal.how & SKEWED) && refusal_sets_clock(self, ask) && may_repeat(self, ask, 0))
        return 0;
    if ((refusal.how & AGAIN) && may_repeat(self, ask, COST_OF_REPEAT))
        return wait_ms(self, ask);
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
    if (job->ask.tries > 0)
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

/* ---- sending -------------------------------------------------------------------------------- */

/* Send one attempt, on the most recently used connection. The window limits the connections. */
static enum outcome
attempt(struct job *job)
{
    struct backend *self = job->place;
    const struct http_settings settings = { .ca_file = self->bucket->ca_file,
        .connect_ms = self->bucket->connect_ms,
        .stall_ms = self->bucket->stall_ms };
    struct http *http = self->idle_count > 0 ? self->idle[--self->idle_count] : http_new(&settings);
    struct ask *ask = &job->ask;
    enum outcome outcome;

    forget_try(ask);
    write_request(self, ask);
    ask->number = ++self->last_number;
    outcome = job_call(job, http, &ask->http);
    self->idle[self->idle_count++] = http;
    ask->tries++;
    doubt_lost(self, ask, outcome);
    return outcome;
}

static enum outcome
try_until_final(struct job *job)
{
    while (window_enter(job)) {
        enum outcome outcome =
            job_is_cancelled(job) ? report_cancelled(&job->report) : identity_await(job);
        uint64_t pause_ms = NO_DEADLINE;

        if (outcome == DONE) {
            outcome = attempt(job);
            pause_ms = judge(job, &outcome);
        }
        window_leave(job->place);
        if (pause_ms == NO_DEADLINE)
            return outcome;
        if (job_sleep(job, clock_ms() + pause_ms) != DONE)
            break;
    }
    return report_cancelled(&job->report);
}

/*
 * Hash the body. Services require an MD5 of the body of a batch delete, even with other checksums.
 * Amazon also requires the MD5 for each PUT in a bucket with Object Lock.
 */
static void
hash_body(void *arg)
{
    struct ask *ask = arg;
    char md5[S3_MD5_BASE64_BYTES];

    if (!*ask->hash)
        sigv4_hash(ask->body, ask->hash);
    if (ask->tree || (ask->method == HTTP_PUT && ask->place->keep_days > 0)) {
        s3_md5_base64(ask->body, md5);
        ask_header(ask, "content-md5", "%s", md5);
    }
}

enum outcome
ask_send(struct job *job, enum http_method method, const char *key)
{
    struct ask *ask = &job->ask;
    enum outcome outcome;

    ask->method = method;
    ask->key = key ? memory_copy(key, strlen(key)) : NULL;
    job_compute(job, *ask->hash && job->place->keep_days == 0 ? 0 : ask->body.length, hash_body,
        ask);
    outcome = try_until_final(job);
    if (outcome != DONE)
        doubt_given_up(job->place, ask);
    return outcome;
}

struct ask *
ask_next(struct job *job)
{
    ask_fini(&job->ask);
    job->ask = (struct ask){ .place = job->place };
    return &job->ask;
}

struct ask
ask_take(struct job *job)
{
    const struct ask ask = job->ask;

    job->ask = (struct ask){ .place = job->place };
    return ask;
}

void
ask_fini(struct ask *ask)
{
    forget_try(ask);
    while (ask->header_count > 0)
        free(ask->headers[--ask->header_count].value);
    free(ask->headers);
    http_call_fini(&ask->http);
    free(ask->key);
    free(ask->query);
}

void
ask_allow_work(struct ask *ask, uint64_t work_ms)
{
    ask->work_ms = work_ms;
    ask->http.stall_ms = ask->place->bucket->stall_ms + work_ms;
}

void
ask_patiently(struct ask *ask, uint64_t bytes)
{
    ask_allow_work(ask, bytes / WORK_BYTES_PER_MS);
}

/* ---- common requests ------------------------------------------------------------------------ */

enum outcome
ask_plain(struct job *job, enum http_method method, const char *key, char *take_query)
{
    ask_next(job)->query = take_query;
    return ask_send(job, method, key);
}

enum outcome
ask_find(struct job *job, enum http_method method, const char *key, bool *is_there)
{
    const enum outcome outcome = ask_plain(job, method, key, NULL);

    *is_there = outcome == DONE;
    return is_missing(job, outcome) ? DONE : outcome;
}

enum outcome
ask_delete(struct job *job, const char *key)
{
    bool was_there;

    return ask_find(job, HTTP_DELETE, key, &was_there);
}

enum outcome
ask_put(struct job *job, const char *key, struct view body)
{
    ask_next(job)->body = body;
    return ask_send(job, HTTP_PUT, key);
}

/* ---- in the background ----------------------------------------------------------------------- */

/* Background requests: useful but not required, so no caller waits for the result. */

struct aside {
    struct job job; /* must be first */
    char *query;    /* of a DELETE; or NULL */
    char *text;     /* the body of a PUT; NULL: a DELETE */
    char key[];
};

static enum outcome
run(struct job *job)
{
    struct aside *aside = (struct aside *) job;
    char *query = aside->query;

    aside->query = NULL;
    return aside->text ? ask_put(job, aside->key, view_of(aside->text))
                       : ask_plain(job, HTTP_DELETE, aside->key, query);
}

static void
aside_free(struct job *job)
{
    struct aside *aside = (struct aside *) job;

    free(aside->query);
    free(aside->text);
    free(aside);
}

static void
start(struct backend *self, const char *key, char *take_query, char *take_text)
{
    struct aside *aside = memory_new(sizeof *aside + strlen(key) + 1);

    memcpy(aside->key, key, strlen(key));
    aside->query = take_query;
    aside->text = take_text;
    job_start(self, &aside->job, run, aside_free);
}

void
delete_aside(struct backend *self, const char *key, char *take_query)
{
    start(self, key, take_query, NULL);
}

void
put_aside(struct backend *self, const char *key, char *take_text)
{
    start(self, key, NULL, take_text);
}
