/*
 * An ask is one request, repeated until the result is final.
 *
 *     WAITING ──room in the window──▶ RUNNING ──▶ heard
 *        ▲                               │
 *        └── RESTING ◀── a retry may help
 *
 * The window limits the number of running requests. Until the service first reports overload, the
 * window grows by one per success; afterwards by one per full window of successes. Every overload
 * halves the window (slow start, additive increase, multiplicative decrease, as in TCP).
 *
 * Each retry waits about twice as long as the previous retry, with jitter. A retry costs
 * "patience", a budget that successes refill. So a service that is down gets few retries, not
 * several per request. All handles of a bucket in this process share the budget, across threads.
 * Source: "Retry behavior", AWS SDKs and Tools Reference Guide, standard mode.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

#include <ctype.h>
#include <inttypes.h>
#include <limits.h>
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

void
ask_header_md5(struct ask *ask)
{
    char text[S3_MD5_BASE64_BYTES];

    s3_md5_base64(ask->body, text);
    ask_header(ask, "content-md5", "%s", text);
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
        key_encode(&path, view_of(self->bucket->name), false);
        bytes_add(&path, view_of(ask->key ? "/" : ""));
    }
    if (ask->key)
        key_encode(&path, view_of(ask->key), false);
    *bytes_more(&path, 1) = '\0';
    return path.at;
}

/* A signature in the headers is valid for some minutes. */
static void
sign_headers(const struct backend *self, struct ask *ask, struct s3_signing *signing,
    const char *session_token)
{
    char time[S3_TIME_BYTES], *authorization;

    signing->time_s = clock_wall_ns() / 1000000000 + (uint64_t) self->skew_s;
    s3_time(signing->time_s, time);
    if (!*ask->hash)
        s3_hash(ask->body, ask->hash);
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

/* Every attempt is signed again. */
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
    unsigned spent = atomic_load(&bucket->patience_spent);

    do
        if (spent + cost > PATIENCE)
            return false;
    while (!atomic_compare_exchange_weak(&bucket->patience_spent, &spent, spent + cost));
    return true;
}

static void
give_back(struct bucket *bucket)
{
    unsigned spent = atomic_load(&bucket->patience_spent);

    while (spent > 0 && !atomic_compare_exchange_weak(&bucket->patience_spent, &spent, spent - 1))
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

static void
rest(struct backend *self, struct ask *ask, uint64_t ms)
{
    ask->due_ms = clock_ms() + ms;
    ask->state = ASK_RESTING;
    DL_APPEND(self->resting, ask);
}

static void
tell(struct ask *ask, enum outcome outcome, const struct report *report)
{
    ask->state = ASK_IDLE;
    if (outcome != DONE)
        doubt_given_up(ask->place, ask);
    ask->heard(ask, outcome, report); /* may free or restart the ask */
}

/* True if a retry was scheduled. */
static bool
repeats(struct backend *self, struct ask *ask, const struct refusal *refusal)
{
    if (identity_refused(self, ask, refusal) && may_repeat(self, ask, 0)) {
        rest(self, ask, 0);
    } else if ((refusal->how & SKEWED) && refusal_sets_clock(self, ask) &&
        may_repeat(self, ask, 0)) {
        rest(self, ask, 0);
    } else if ((refusal->how & AGAIN) && may_repeat(self, ask, COST_OF_REPEAT)) {
        rest(self, ask, wait_ms(self, ask));
    } else {
        return false;
    }
    return true;
}

static void
on_ended(struct http_call *call, enum outcome outcome, const struct report *report)
{
    struct ask *ask = (struct ask *) call;
    struct backend *self = ask->place;
    struct refusal refusal;
    struct report told;

    DL_DELETE(self->running, ask);
    self->running_count--;
    ask->tries++;
    doubt_lost(self, ask, outcome);
    if (outcome == RETRY && may_repeat(self, ask, COST_OF_SILENCE)) {
        rest(self, ask, wait_ms(self, ask));
        return;
    }
    if (outcome != DONE) { /* a transport error is never the fault of a file */
        report_set(&told, RETRY, report->cause, "%s: %.400s", self->name, report->text);
        tell(ask, RETRY, &told);
    } else if (refusal_read(ask, &refusal)) {
        if (refusal.how & TOO_MUCH)
            narrow(self, ask);
        if (!repeats(self, ask, &refusal)) {
            outcome = refusal_tell(self, ask, &refusal, &told);
            right_tell(ask, &refusal, &told);
            tell(ask, outcome, &told);
        }
    } else {
        widen(self);
        tell(ask, DONE, report);
    }
}

/* ---- scheduling ----------------------------------------------------------------------------- */

static void
run(struct backend *self, struct ask *ask)
{
    forget_try(ask);
    write_request(self, ask);
    ask->state = ASK_RUNNING;
    ask->number = ++self->last_number;
    DL_APPEND(self->running, ask);
    self->running_count++;
    ask->http.method = ask->method;
    ask->http.url = ask->url;
    ask->http.headers = (const char *const *) ask->lines;
    ask->http.body = ask->body;
    ask->http.into = ask->into;
    ask->http.room = ask->room;
    ask->http.takes_start = ask->takes_start;
    ask->http.answer_max = ANSWER_MAX;
    ask->http.ended = on_ended;
    http_begin(self->http, &ask->http);
}

static bool
may_run_more(const struct backend *self)
{
    return self->waiting && identity_is_known(self) && (double) self->running_count < self->window;
}

static void
run_waiting(struct backend *self)
{
    while (may_run_more(self)) {
        struct ask *ask = self->waiting;

        DL_DELETE(self->waiting, ask);
        run(self, ask);
    }
}

static void
wake_resting(struct backend *self)
{
    const uint64_t now = clock_ms();
    struct ask *ask, *next;

    DL_FOREACH_SAFE(self->resting, ask, next)
    {
        if (ask->due_ms > now)
            continue;
        DL_DELETE(self->resting, ask);
        ask->state = ASK_WAITING;
        DL_PREPEND(self->waiting, ask);
    }
}

void
ask_begin(struct backend *self, struct ask *ask)
{
    if (self->keep_days > 0 && ask->method == HTTP_PUT)
        ask_header_md5(ask); /* Amazon demands the header in a bucket with Object Lock */
    ask->place = self;
    ask->tries = ask->lost_tries = 0;
    ask->state = ask->due_ms > 0 ? ASK_RESTING : ASK_WAITING;
    if (ask->due_ms > 0)
        DL_APPEND(self->resting, ask);
    else
        DL_APPEND(self->waiting, ask);
    run_waiting(self);
}

void
ask_patiently(const struct backend *self, struct ask *ask, uint64_t bytes)
{
    ask->work_ms = bytes / WORK_BYTES_PER_MS;
    ask->http.stall_ms = self->bucket->stall_ms + ask->work_ms;
}

void
ask_end(struct ask *ask)
{
    struct backend *self = ask->place;

    if (ask->state == ASK_WAITING)
        DL_DELETE(self->waiting, ask);
    if (ask->state == ASK_RESTING)
        DL_DELETE(self->resting, ask);
    if (ask->state == ASK_RUNNING) {
        DL_DELETE(self->running, ask);
        self->running_count--;
        doubt_lost(self, ask, RETRY);
        http_cancel(self->http, &ask->http);
    }
    if (ask->state != ASK_IDLE)
        doubt_given_up(self, ask);
    forget_try(ask);
    while (ask->header_count > 0)
        free(ask->headers[--ask->header_count].value);
    free(ask->headers);
    bytes_free(&ask->http.answer);
    free(ask->key);
    free(ask->query);
    *ask = (struct ask){ .place = self };
}

struct view
ask_answer(const struct ask *ask)
{
    return (struct view){ ask->http.answer.at, ask->http.answer.length };
}

/* No request can be sent without credentials, so fail the waiting requests. */
static void
refuse_waiting(struct backend *self)
{
    struct report report;
    const enum outcome outcome = identity_missing(self, &report);

    while (self->waiting) {
        struct ask *ask = self->waiting;

        DL_DELETE(self->waiting, ask);
        tell(ask, outcome, &report);
    }
}

int
asks_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    const uint64_t now = clock_ms();
    const struct ask *ask;
    int count;

    /* ask_end() may have freed room in the window without starting the waiting requests. */
    if (may_run_more(self) ||
        (self->waiting && !identity_is_known(self) && !identity_is_sought(self)))
        *timeout_ms = 0;

    DL_FOREACH(self->resting, ask)
    {
        const uint64_t left = ask->due_ms > now ? ask->due_ms - now : 0;

        if (*timeout_ms < 0 || left < (uint64_t) *timeout_ms)
            *timeout_ms = left < INT_MAX ? (int) left : INT_MAX;
    }
    count = identity_watch(self, fds, limit, timeout_ms);
    return count + http_watch(self->http, fds + count, limit - count, timeout_ms);
}

void
asks_turn(struct backend *self)
{
    wake_resting(self);
    identity_turn(self);
    if (self->waiting && !identity_is_known(self) && !identity_is_sought(self))
        refuse_waiting(self);
    run_waiting(self);
    http_turn(self->http);
    run_waiting(self);
}
