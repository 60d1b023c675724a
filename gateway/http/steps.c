#include "gateway/http/steps.h"

#include "base/clock.h"
#include "base/memory.h"
#include "client/peek.h"
#include "gateway/http/admission.h"
#include "gateway/http/loop.h"
#include "gateway/http/stream.h"
#include "gateway/monitor/monitor.h"
#include "gateway/server/relay.h"
#include "gateway/server/sessions.h"
#include "gateway/users/access.h"
#include "gateway/users/credential.h"
#include "gateway/users/identity.h"
#include "gateway/wire/framing.h"
#include "gateway/wire/json_weight.h"

#include <assert.h>
#include <sys/param.h>

enum {
    JSON_BYTES_MAX = 32 << 20,
    JSON_WEIGHT_MAX = 4 << 20, /* more than ten times the largest batch */
    BUFFERED_MS_MAX = 10000,
    KEY_IN_BODY_BYTES = 24 << 10, /* a client sends this much within LOGIN_TIMEOUT_MS */
    QUICK_BYTES_MAX = 16 << 10,   /* of a body that the HTTP thread handles */
    LARGE_BODY_BYTES = 64 << 10,  /* must arrive before the announced length is believed */
    WAITING_DIVISOR = 4,          /* connections_max / this: the waiting logins of an address */
};

/* ---- the budget of readers ----------------------------------------------------------------- */

/*
 * After the handler, hold what stays until the client has read the answer.  A stream keeps what its
 * handler has announced.  If the budget is too small, an error replaces the answer.
 */
static void
hold_answer(struct exchange *self)
{
    const struct answer *answer = &self->answer;
    const size_t bytes =
        answer->streamer ? self->held + streamer_bytes(answer->streamer) : answer->bytes.length;

    if (bytes <= self->held)
        exchange_hold_only(self, bytes);
    else if (strcmp(self->method, "HEAD") != 0 || !answer->streamer)
        request_hold(&self->request, bytes - self->held);
}

/* Admit the connection of an authenticated request, or answer. */
static void
admit_connection(struct exchange *self)
{
    struct request *request = &self->request;

    if (http_client_admit(self->client, exchange_share(self)))
        return;
    answer_error(request, CAUSE_BUSY, NULL,
        "links and read-only keys use their whole share of the connections; try again later");
    answer_header(request, "Connection", "close");
    request->identity.role = ROLE_ANYONE; /* so we do not try again */
    self->is_answered = true;
}

/* Answer if the body is too large for the key or for the route. */
static void
limit_body(struct exchange *self, uint64_t bytes)
{
    if (self->is_answered)
        return;
    if (self->is_read_only && bytes > SMALL_BYTES)
        answer_error(&self->request, CAUSE_TOO_LARGE, NULL,
            "with a link or a read-only key, a body may have at most %d KiB", SMALL_BYTES >> 10);
    else if (self->route->flags & JSON_BODY && bytes > JSON_BYTES_MAX)
        answer_error(&self->request, CAUSE_TOO_LARGE, NULL,
            "JSON of more than %d MiB is refused; send a large file through WebDAV",
            JSON_BYTES_MAX >> 20);
    else if (self->route->flags & XML_BODY && bytes > XML_BYTES_MAX)
        answer_error(&self->request, CAUSE_TOO_LARGE, NULL, "XML of more than %d KiB is refused",
            XML_BYTES_MAX >> 10);
    else
        return;
    self->is_answered = true;
}

/* ---- creation and end ---------------------------------------------------------------------- */

void *
exchange_begin(void *context, const char *target, struct MHD_Connection *connection)
{
    struct exchange *self = memory_new(sizeof *self);
    struct gateway *gateway = context;
    const char *problem = gateway->protocol->parse(&self->target, target);

    self->protocol = gateway->protocol;
    self->connection = connection;
    self->client = http_client_of(connection);
    self->local_user = self->client->user;
    http_client_begin_request(self->client);
    self->loop = loop_current();
    self->users = 1;
    self->began_ns = clock_ns();
    self->request.gateway = gateway;
    self->request.exchange = self;
    self->request.path = self->target.path;
    self->request.rest = "";
    upload_init(&self->request.upload);
    answer_init(&self->answer);
    if (problem)
        answer_error(&self->request, CAUSE_INVALID_ARGUMENT, NULL, "%s", problem);
    return self;
}

void
exchange_drop(struct exchange *self)
{
    if (atomic_fetch_sub(&self->users, 1) > 1)
        return;
    answer_fini(&self->answer);
    peek_free(&self->peek);
    relay_free(&self->request);
    self->protocol->end(&self->request);
    atomic_fetch_sub(&self->request.gateway->buffered, self->buffered);
    exchange_hold_only(self, 0);
    upload_fini(&self->request.upload);
    identity_fini(&self->request.identity);
    credential_drop(&self->request.credential);
    json_decref(self->request.json);
    target_fini(&self->target);
    free(self->rest);
    free(self);
}

void
exchange_end(void *gateway, struct MHD_Connection *connection, void **exchange,
    enum MHD_RequestTerminationCode code)
{
    struct exchange *self = *exchange;

    (void) gateway;
    (void) connection;
    (void) code;
    if (!self)
        return;
    if (self->has_begun)
        audit_request(self);
    http_client_end_request(self->client);
    if (self->has_begun && self->protocol->count_end)
        self->protocol->count_end(&self->request);
    if (self->status == 0) /* a stream that was never sent would keep the exchange forever */
        answer_forget(&self->request);
    exchange_drop(self);
    *exchange = NULL;
}

/* ---- jobs ------------------------------------------------------------------------------------ */

static bool
is_unauthenticated(const struct exchange *self)
{
    return self->request.identity.role == ROLE_ANYONE;
}

static void
refuse_as_busy(struct exchange *self)
{
    answer_error(&self->request, CAUSE_BUSY, NULL,
        "too many requests wait for the check of their key; try again later");
    self->is_answered = true;
    loop_resume(self->loop, self->connection);
}

static void
run_unless_late(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);

    if ((clock_ns() - self->began_ns) / 1000000 > LOGIN_TIMEOUT_MS)
        refuse_as_busy(self);
    else
        self->run(job);
}

void
exchange_add_job(const struct exchange *self, struct job *job)
{
    const struct budget *budget = exchange_budget(self);
    const bool is_heavy = self->route && self->route->flags & HEAVY;

    if (budget)
        jobs_add_fairly(is_heavy ? budget->heavy_jobs : budget->jobs, job, self->client->address,
            SIZE_MAX);
    else
        jobs_add(self->request.gateway->jobs, job);
}

/*
 * Hand the exchange to a job.  Suspend the connection first, because a fast job resumes the
 * connection at once.
 */
static void
suspend_for_job(struct exchange *self, void (*run)(struct job *))
{
    const struct gateway *gateway = self->request.gateway;

    MHD_suspend_connection(self->connection);
    self->job.run = self->run = run;
    if (!is_unauthenticated(self)) {
        exchange_add_job(self, &self->job);
        return;
    }
    self->job.run = run_unless_late;
    self->client->has_job = true;
    if (!jobs_add_fairly(self->needs_hash ? gateway->hashes : gateway->checks, &self->job,
            self->client->address, gateway->connections_max / WAITING_DIVISOR))
        refuse_as_busy(self);
}

bool
exchange_with_session(struct exchange *self, void (*act)(void *), void *context)
{
    struct request *request = &self->request;
    const struct identity *who = &request->identity;
    struct sessions *sessions = request->gateway->sessions;
    struct knarr_result result;

    assert(!loop_current() && !request->knarr);
    if (self->route->flags & MONITORED)
        monitor_await(request->gateway->monitor, true);
    if (self->route->flags & (NO_SESSION | MONITORED)) {
        act(context);
        return true;
    }
    request->knarr = session_take_for(sessions, who, &result);
    if (!request->knarr) {
        answer_failure(request, &result, request->path);
        return false;
    }
    act(context);
    session_return(sessions, &request->knarr, who->account, who->user);
    return true;
}

struct json_body {
    struct upload *upload;
    struct json_weight weight;
    uint64_t weight_max;
};

static size_t
json_piece(void *into, size_t capacity, void *context)
{
    struct json_body *body = context;
    const ssize_t got = upload_more(body->upload, into, capacity);

    if (got < 0)
        return (size_t) -1;
    json_weight_add(&body->weight, (struct view){ into, (size_t) got });
    return body->weight.bytes > body->weight_max ? (size_t) -1 : (size_t) got;
}

/*
 * Parse the body.  An absent body becomes an empty object.  False: the JSON is wrong, and the error
 * is answered.
 */
static bool
read_json(struct request *request)
{
    struct json_body body = { .upload = &request->upload,
        .weight_max = request->exchange->is_read_only ? SMALL_BYTES : JSON_WEIGHT_MAX };
    json_error_t error;

    if (upload_size(&request->upload) == 0) {
        request->json = json_object();
        return true;
    }
    request->json = json_load_callback(json_piece, &body, JSON_ALLOW_NUL, &error);
    if (json_is_object(request->json))
        return true;
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "Invalid request parameters: body: %s",
        body.weight.bytes > body.weight_max ? "too many values"
            : request->json                 ? "Input should be an object"
                                            : error.text);
    return false;
}

/* Parse the JSON body once, if the route has such a body.  False: the error is answered. */
static bool
has_parameters(struct exchange *self)
{
    return !(self->route->flags & JSON_BODY) || self->request.json || read_json(&self->request);
}

static void
call_handler(struct exchange *self)
{
    assert(self->request.identity.role >= self->route->min_role);
    if (access_admits(&self->request))
        self->route->handle(&self->request);
}

static void
handle(void *context)
{
    struct exchange *self = context;

    call_handler(self);
    hold_answer(self);
    if (self->answer.streamer)
        streamer_begin(self);
    if (self->answer.status == 0)
        answer_error(&self->request, CAUSE_INTERNAL, NULL, "%s was not answered",
            self->request.path);
}

static void
run_handler(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);

    if (credential_admits(&self->request) && has_parameters(self))
        exchange_with_session(self, handle, self);
    assert(self->answer.status != 0);
    self->is_answered = true;
    loop_resume(self->loop, self->connection);
}

void
exchange_resume(struct exchange *self)
{
    self->is_answered = self->answer.status != 0;
    self->job.run = run_handler;
    if (self->is_answered)
        loop_resume(self->loop, self->connection);
    else
        jobs_add(self->request.gateway->jobs, &self->job);
}

static void
run_lookup(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);
    const bool is_for_list = self->request.credential.wants_list;

    if (credential_admits(&self->request) && !is_for_list)
        self->protocol->lookup(&self->request);
    loop_resume(self->loop, self->connection);
}

static void
run_body_lookup(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);

    self->protocol->lookup(&self->request);
    self->has_key_in_body = false;
    self->is_answered = self->answer.status != 0;
    loop_resume(self->loop, self->connection);
}

static void
run_store(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);
    struct upload *upload = &self->request.upload;
    struct report report;

    assert(!is_unauthenticated(self));
    atomic_fetch_sub(&self->request.gateway->buffered, self->buffered);
    self->buffered = 0;
    if (credential_admits(&self->request))
        self->protocol->take(&self->request);
    if (self->answer.status == 0 && upload->buffer.length > 0 &&
        upload_store(upload, self->request.gateway->uploads, &report) != DONE)
        answer_error(&self->request, report.cause, NULL, "%s", report.text);
    self->is_answered = self->answer.status != 0;
    if (self->is_answered)
        relay_free(&self->request);
    loop_resume(self->loop, self->connection);
}

/* ---- callbacks of the library ------------------------------------------------------------ */

static struct MHD_Response *
content_of(struct answer *self)
{
    struct MHD_Response *response;

    if (self->streamer) {
        response = streamer_response(self->streamer);
        self->streamer = NULL;
    } else if (self->fd >= 0) {
        response = MHD_create_response_from_fd_at_offset64(self->length, self->fd, self->offset);
        self->fd = -1;
    } else if (self->bytes.at) {
        response = MHD_create_response_from_buffer(self->bytes.length, self->bytes.at,
            MHD_RESPMEM_MUST_FREE);
        self->bytes.at = NULL;
    } else {
        response = MHD_create_response_from_buffer(self->text.length,
            (void *) (uintptr_t) self->text.at, MHD_RESPMEM_PERSISTENT);
    }
    return response;
}

/* Move the answer into a response of the library. */
static struct MHD_Response *
response_of(struct answer *self)
{
    struct MHD_Response *response = content_of(self);
    const char *at = self->headers.at, *end = at + self->headers.length;

    if (!response)
        memory_exhausted();
    if (self->type)
        MHD_add_response_header(response, "Content-Type", self->type);
    while (at < end) {
        const char *value = at + strlen(at) + 1;

        MHD_add_response_header(response, at, value);
        at = value + strlen(value) + 1;
    }
    self->headers.length = 0;
    return response;
}

static enum MHD_Result
respond(struct exchange *self)
{
    const unsigned status = (unsigned) self->answer.status;
    struct MHD_Response *response;
    enum MHD_Result result;

    self->protocol->finish(&self->request);
    if (framing_is_chunked(self->connection) || self->request.gateway->is_draining)
        answer_header(&self->request, "Connection", "close");
    response = response_of(&self->answer);
    MHD_add_response_header(response, "Server", "knarr/" KNARR_VERSION);
    result = MHD_queue_response(self->connection, status, response);

    self->status = (int) status;
    MHD_destroy_response(response);
    return result;
}

/*
 * Answer before the body.  Many WebDAV clients send a whole file without a password, and only then
 * read that they need one.  So that body may take as long as an upload.
 */
static enum MHD_Result
respond_early(struct exchange *self)
{
    self->client->discard = self->is_challenged ? DISCARD_UNTIL_SILENCE : DISCARD_UNTIL_TIMEOUT;
    return respond(self);
}

/*
 * Check the headers, and admit or refuse the request.  If a body follows, a refusal is usually
 * answered at once, and the connection is closed.  Otherwise the answer waits for the end of the
 * request, and the client can use the connection again.
 */
static enum MHD_Result
begin(struct exchange *self, const char *method, const char *version)
{
    const char *problem = framing_problem(self->connection, method, version);

    self->request.method = method;
    memccpy(self->method, method, 0, sizeof self->method - 1);
    if (problem)
        answer_error(&self->request, CAUSE_INVALID_ARGUMENT, NULL, "%s", problem);
    if (self->answer.status == 0 && !self->protocol->admit(&self->request)) {
        suspend_for_job(self, run_lookup); /* then the library calls again */
        return MHD_YES;
    }
    self->has_begun = true;
    self->is_answered = self->answer.status != 0;
    self->request.upload.expected = framing_length(self->connection);
    limit_body(self, self->request.upload.expected);
    if (!is_unauthenticated(self))
        admit_connection(self);
    if (self->protocol->count_begin)
        self->protocol->count_begin(&self->request);
    if (problem)
        return respond(self);
    if (self->is_answered && !self->drains && framing_has_body(self->connection))
        return respond_early(self);
    return MHD_YES;
}

/* Return true if bytes of a relay have waited too long, because the server drops a silent upload. */
static bool
is_overdue(struct exchange *self)
{
    if (self->buffered == 0)
        self->buffered_ms = clock_ms();
    return self->buffered > 0 && (self->request.relay || self->is_passed_on) &&
        clock_ms() - self->buffered_ms > BUFFERED_MS_MAX;
}

/* A stranger whom the server has refused gets no more time for the body than it would get there. */
static bool
may_discard_more(struct exchange *self)
{
    if (self->refused_ms == 0)
        self->refused_ms = clock_ms();
    return !self->is_stranger || clock_ms() - self->refused_ms < LOGIN_TIMEOUT_MS;
}

/* Give the buffer of a large body its final size, so that no growth copies the bytes. */
static void
make_room(struct upload *upload, size_t bytes, size_t max)
{
    struct bytes *buffer = &upload->buffer;
    const size_t whole = (size_t) MIN(upload->expected, max);

    if (buffer->length + bytes <= MAX(buffer->capacity, LARGE_BODY_BYTES) ||
        whole <= buffer->length)
        return;
    bytes_more(buffer, whole - buffer->length);
}

/*
 * Add a piece of the body to the buffer.  If the buffer is full, the connection is suspended until
 * a job has emptied the buffer.  The library keeps the remaining bytes.  Otherwise it
 * would continue with the next chunk in the meantime.
 */
static enum MHD_Result
take_bytes(struct exchange *self, const char *bytes, size_t *length)
{
    struct gateway *gateway = self->request.gateway;
    struct bytes *buffer = &self->request.upload.buffer;
    const size_t max = is_overdue(self) ? 0
        : self->has_key_in_body         ? KEY_IN_BODY_BYTES
                                        : gateway_buffer_bytes(gateway, NULL);
    const size_t capacity = buffer->length < max ? max - buffer->length : 0;
    const size_t taken = *length < capacity ? *length : capacity;
    const char *problem = framing_chunk_problem(self->connection, bytes);

    if (problem) {
        answer_error(&self->request, CAUSE_INVALID_ARGUMENT, NULL, "%s", problem);
        self->is_answered = true;
    }
    limit_body(self, upload_size(&self->request.upload) + *length);
    /* The upload has failed, or is useless.  Before authentication, only a form has a body. */
    if (self->is_answered || !(self->route->flags & (JSON_BODY | FILE_BODY | XML_BODY))) {
        *length = 0;
        return may_discard_more(self) ? MHD_YES : MHD_NO;
    }
    make_room(&self->request.upload, taken, max);
    bytes_add(buffer, (struct view){ bytes, taken });
    atomic_fetch_add(&gateway->buffered, taken);
    self->buffered += taken;
    *length -= taken;
    if (*length > 0)
        suspend_for_job(self, self->has_key_in_body ? run_body_lookup : run_store);
    return MHD_YES;
}

static bool
is_inline(const struct exchange *self)
{
    return self->route->flags & INLINE ||
        (self->route->flags & MONITORED && monitor_await(self->request.gateway->monitor, false));
}

static bool
is_quick(const struct exchange *self)
{
    return self->route->flags & QUICK && !self->request.relay &&
        upload_size(&self->request.upload) <= QUICK_BYTES_MAX;
}

enum MHD_Result
exchange_continue(void *gateway, struct MHD_Connection *connection, const char *url,
    const char *method, const char *version, const char *bytes, size_t *length, void **exchange)
{
    struct exchange *self = *exchange;

    (void) gateway;
    (void) connection;
    (void) url;
    self->client->has_job = false;
    if (!self->has_begun)
        return begin(self, method, version);
    if (self->client->state == HTTP_UNAUTHENTICATED && !is_unauthenticated(self))
        admit_connection(self); /* by the key in the body */
    if (*length > 0)
        return take_bytes(self, bytes, length);
    if (self->is_answered)
        return respond(self);
    if (self->has_key_in_body) {
        suspend_for_job(self, run_body_lookup);
        return MHD_YES;
    }
    if (is_inline(self) && credential_is_current(&self->request)) {
        handle(self);
        return respond(self);
    }
    if (is_quick(self) && credential_is_current(&self->request)) {
        if (has_parameters(self))
            call_handler(self);
        if (!self->quick)
            peek_free(&self->peek);
        hold_answer(self);
        if (self->answer.status != 0)
            return respond(self);
        answer_forget(&self->request);
    }
    if (self->quick)
        MHD_suspend_connection(self->connection);
    else
        suspend_for_job(self, run_handler);
    return MHD_YES;
}
