#include "gateway/http/exchange.h"

#include "base/clock.h"
#include "base/memory.h"
#include "gateway/metrics/traffic.h"
#include "gateway/users/access.h"
#include "gateway/users/guard.h"
#include "gateway/users/identity.h"
#include "gateway/weight.h"

#include <inttypes.h>

enum {
    JSON_BYTES_MAX = 32 << 20,
    JSON_WEIGHT_MAX = 4 << 20,  /* more than ten times the largest batch */
    QUICK_BYTES_MAX = 16 << 10, /* of a body that the HTTP thread handles */
};

/* ---- creation and end ---------------------------------------------------------------------- */

void *
exchange_begin(void *gateway, const char *target, struct MHD_Connection *connection)
{
    struct exchange *self = memory_new(sizeof *self);
    const char *problem = target_parse(&self->target, target);

    atomic_fetch_add(&((struct gateway *) gateway)->requests, 1);
    self->connection = connection;
    self->loop = loop_own();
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
    atomic_fetch_sub(&self->request.gateway->buffered, self->request.upload.buffer.length);
    upload_fini(&self->request.upload);
    identity_fini(&self->request.identity);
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

    (void) connection;
    (void) code;
    if (!self)
        return;
    atomic_fetch_sub(&((struct gateway *) gateway)->requests, 1);
    if (self->has_begun)
        traffic_end(self->route, self->status, clock_ns() - self->began_ns);
    exchange_drop(self);
    *exchange = NULL;
}

/* ---- jobs ------------------------------------------------------------------------------------ */

/*
 * Suspends the connection before the job starts, because a fast job resumes the connection at once.
 */
static void
sleep_for(struct exchange *self, void (*run)(struct job *))
{
    MHD_suspend_connection(self->connection);
    self->job.run = run;
    jobs_add(self->request.gateway->jobs, &self->job);
}

bool
exchange_act(struct exchange *self, void (*act)(void *), void *context)
{
    struct request *request = &self->request;
    const struct identity *who = &request->identity;
    struct sessions *sessions = request->gateway->sessions;
    struct knarr_result result;

    if (self->route->flags & NO_SESSION) {
        act(context);
        return true;
    }
    request->knarr = session_take(sessions, who->account, who->user, &result);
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
    struct weight weight;
};

static size_t
json_piece(void *into, size_t room, void *context)
{
    struct json_body *body = context;
    const ssize_t got = upload_more(body->upload, into, room);

    if (got < 0)
        return (size_t) -1;
    weight_add(&body->weight, (struct view){ into, (size_t) got });
    return body->weight.bytes > JSON_WEIGHT_MAX ? (size_t) -1 : (size_t) got;
}

/* An absent body becomes an empty object.  False: the JSON is wrong, and the error is answered. */
static bool
read_json(struct request *request)
{
    struct json_body body = { .upload = &request->upload };
    json_error_t error;

    if (upload_size(&request->upload) == 0) {
        request->json = json_object();
        return true;
    }
    if (upload_size(&request->upload) > JSON_BYTES_MAX) {
        answer_error(request, CAUSE_TOO_LARGE, NULL, "JSON of more than %d MiB is refused",
            JSON_BYTES_MAX >> 20);
        return false;
    }
    request->json = json_load_callback(json_piece, &body, JSON_ALLOW_NUL, &error);
    if (json_is_object(request->json))
        return true;
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "Invalid request parameters: body: %s",
        body.weight.bytes > JSON_WEIGHT_MAX ? "too many values"
            : request->json                 ? "Input should be an object"
                                            : error.text);
    return false;
}

/* False: the error is answered. */
static bool
has_parameters(struct exchange *self)
{
    return !(self->route->flags & JSON_BODY) || self->request.json || read_json(&self->request);
}

static void
handle(void *context)
{
    struct exchange *self = context;

    if (access_admits(&self->request))
        self->route->handle(&self->request);
    if (self->answer.feed)
        feed_begin(self);
    if (self->answer.status == 0)
        answer_error(&self->request, CAUSE_INTERNAL, NULL, "%s was not answered",
            self->request.path);
}

static void
run_handler(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);

    if (has_parameters(self))
        exchange_act(self, handle, self);
    self->is_answered = true;
    loop_resume(self->loop, self->connection);
}

void
exchange_go_on(struct exchange *self)
{
    self->is_answered = self->answer.status != 0;
    self->job.run = run_handler;
    if (self->is_answered)
        loop_resume(self->loop, self->connection);
    else
        jobs_add(self->request.gateway->jobs, &self->job);
}

static void
run_identity(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);

    identity_look(&self->request);
    loop_resume(self->loop, self->connection);
}

static void
run_store(struct job *job)
{
    struct exchange *self = EXCHANGE_OF(job);
    struct upload *upload = &self->request.upload;
    struct report report;

    atomic_fetch_sub(&self->request.gateway->buffered, upload->buffer.length);
    if (upload_store(upload, self->request.gateway->uploads, &report) != DONE) {
        answer_error(&self->request, report.cause, NULL, "%s", report.text);
        self->is_answered = true;
    }
    loop_resume(self->loop, self->connection);
}

static bool
is_request_id(const char *id)
{
    const size_t length =
        strspn(id, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:-");

    return id[length] == '\0' && length <= 128;
}

/* ---- callbacks of the library ------------------------------------------------------------ */

/* Headers of every answer: the request's id, which the client may choose, and the duration. */
static void
add_common(struct exchange *self)
{
    static atomic_uint_least64_t count;
    const char *id = request_header(&self->request, "X-Request-ID");
    const uint64_t took_us = (clock_ns() - self->began_ns) / 1000;

    if (id && *id && is_request_id(id))
        answer_header(&self->request, "X-Request-ID", "%s", id);
    else
        answer_header(&self->request, "X-Request-ID", "%" PRIx64 "-%" PRIx64, self->began_ns,
            atomic_fetch_add(&count, 1));
    answer_header(&self->request, "X-Process-Time", "%" PRIu64 ".%06" PRIu64, took_us / 1000000,
        took_us % 1000000);
}

static enum MHD_Result
respond(struct exchange *self)
{
    const unsigned status = (unsigned) self->answer.status;
    const char *origin = guard_origin(&self->request);
    struct MHD_Response *response;
    enum MHD_Result result;

    add_common(self);
    if (origin)
        answer_header(&self->request, "Access-Control-Allow-Origin", "%s", origin);
    if (framing_is_chunked(self->connection))
        answer_header(&self->request, "Connection", "close");
    response = answer_response(&self->answer);
    MHD_add_response_header(response, "Server", "knarr/" KNARR_VERSION);
    /* A foreign page must not load a file as a script or an image.  Such requests have no Origin. */
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    if (!origin)
        MHD_add_response_header(response, "Cross-Origin-Resource-Policy", "same-origin");
    result = MHD_queue_response(self->connection, status, response);

    self->status = (int) status;
    MHD_destroy_response(response);
    return result;
}

/* A browser asks for permission before a page from another server may send its request (CORS). */
static bool
answer_preflight(struct request *request)
{
    const char *headers = request_header(request, "Access-Control-Request-Headers");

    if (strcmp(request->method, "OPTIONS") != 0 ||
        !request_header(request, "Access-Control-Request-Method") || !guard_origin(request))
        return false;
    answer_empty(request, MHD_HTTP_NO_CONTENT);
    answer_header(request, "Access-Control-Allow-Methods", "%s",
        request_header(request, "Access-Control-Request-Method"));
    answer_header(request, "Access-Control-Max-Age", "600");
    if (headers)
        answer_header(request, "Access-Control-Allow-Headers", "%s", headers);
    return true;
}

static void
find_route(struct exchange *self, const char *method)
{
    struct request *request = &self->request;
    char methods[128];

    if (answer_preflight(request))
        return;
    self->route = route_find(method, request->path, &self->rest, methods);
    request->rest = self->rest ? self->rest : "";
    if (self->route) {
        request->text = self->route->text;
        return;
    }
    if (!*methods) {
        answer_error(request, CAUSE_NOT_FOUND, NULL, "Not Found: there is no %s", request->path);
        return;
    }
    answer_error_code(request, MHD_HTTP_METHOD_NOT_ALLOWED, "UNKNOWN", NULL,
        "Method Not Allowed: %s takes %s", request->path, methods);
    answer_header(request, "Allow", "%s", methods);
}

/*
 * The headers have arrived.  If a body follows, a refusal is answered at once, and the connection
 * is closed.  Otherwise the answer waits for the end of the request, and the client can use the
 * connection again.
 */
static enum MHD_Result
begin(struct exchange *self, const char *method, const char *version)
{
    const char *problem = framing_problem(self->connection, method, version);

    self->request.method = method;
    if (problem)
        answer_error(&self->request, CAUSE_INVALID_ARGUMENT, NULL, "%s", problem);
    if (self->answer.status == 0 && !self->route)
        find_route(self, method);
    if (self->answer.status == 0 && !identity_find(&self->request, self->route->least)) {
        sleep_for(self, run_identity); /* then the library calls again */
        return MHD_YES;
    }
    self->has_begun = true;
    self->request.upload.expected = framing_length(self->connection);
    traffic_begin(self->route);
    self->is_answered = self->answer.status != 0;
    if (problem || (self->is_answered && framing_has_body(self->connection)))
        return respond(self);
    return MHD_YES;
}

/*
 * If the buffer is full, the connection is suspended until a job has moved the buffer to the file.
 * The library keeps the remaining bytes.  Otherwise it would continue with the next chunk in the
 * meantime.
 */
static enum MHD_Result
take_bytes(struct exchange *self, const char *bytes, size_t *length)
{
    struct gateway *gateway = self->request.gateway;
    struct bytes *buffer = &self->request.upload.buffer;
    const size_t most = gateway_buffer_bytes(gateway);
    const size_t room = buffer->length < most ? most - buffer->length : 0;
    const size_t taken = *length < room ? *length : room;
    const char *problem = framing_chunk_problem(self->connection, bytes);

    if (problem) {
        answer_error(&self->request, CAUSE_INVALID_ARGUMENT, NULL, "%s", problem);
        self->is_answered = true;
    }
    if (self->is_answered) { /* the upload has failed */
        *length = 0;
        return MHD_YES;
    }
    bytes_add(buffer, (struct view){ bytes, taken });
    atomic_fetch_add(&gateway->buffered, taken);
    *length -= taken;
    if (*length > 0)
        sleep_for(self, run_store);
    return MHD_YES;
}

enum MHD_Result
exchange_continue(void *gateway, struct MHD_Connection *connection, const char *url,
    const char *method, const char *version, const char *bytes, size_t *length, void **exchange)
{
    struct exchange *self = *exchange;

    (void) gateway;
    (void) connection;
    (void) url;
    if (!self->has_begun)
        return begin(self, method, version);
    if (*length > 0)
        return take_bytes(self, bytes, length);
    if (self->is_answered)
        return respond(self);
    if (self->route->flags & INLINE) {
        handle(self);
        return respond(self);
    }
    if (self->route->flags & QUICK && upload_size(&self->request.upload) <= QUICK_BYTES_MAX) {
        if (has_parameters(self) && access_admits(&self->request))
            self->route->handle(&self->request);
        if (self->answer.status != 0)
            return respond(self);
        answer_forget(&self->request);
    }
    if (self->quick)
        MHD_suspend_connection(self->connection);
    else
        sleep_for(self, run_handler);
    return MHD_YES;
}
