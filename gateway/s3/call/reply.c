/*
 * reply - the answer to a call.
 *
 * Clients give up after a minute of silence, but a copy of many gigabytes takes longer.  Such an
 * operation runs in a job of its own.  If the job is not done soon, the answer begins with 200, and
 * blanks follow until the document is ready.  Clients look for an Error element in that document.
 */

#include "gateway/files/download.h"
#include "gateway/http/steps.h"
#include "gateway/http/stream.h"
#include "gateway/s3/call/call.h"
#include "gateway/s3/wire/rules.h"
#include "gateway/server/sessions.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

enum { KEEPALIVE_SECONDS = 5 };

static const char type_xml[] = "application/xml";

/*
 * Add an element, with blanks for control characters.  A client could not parse an error with a
 * control character.
 */
static void
add_printable(struct bytes *into, const char *name, const char *text)
{
    char *copy = view_dup(view_of(text));

    replace_controls(copy);
    document_text(into, name, copy);
    free(copy);
}

static void
add_error(struct bytes *into, const struct call *self)
{
    char id[24];

    snprintf(id, sizeof id, "%" PRIX64, self->request->exchange->began_ns);
    document_open(into, "Error");
    document_text(into, "Code", s3_error_code(self->refusal.error));
    add_printable(into, "Message", self->refusal.message);
    bytes_add(into, bytes_view(&self->refusal.details));
    add_printable(into, "Resource", self->request->path);
    document_text(into, "RequestId", id);
    document_close(into, "Error");
}

static void
add_receipt(struct call *self)
{
    struct reply *reply = &self->reply;

    if (self->stamp != 0 && call_header(self, REGION_HEADER))
        reply_number(self, STAMP_HEADER, self->stamp);
    if (reply->seq > 0)
        reply_number(self, "x-knarr-seq", reply->seq);
    if (reply->copies.length > 0 && !call_is_guest(self))
        reply_header(self, "x-knarr-copies", bytes_view(&reply->copies));
}

/* Return the error of the call.  Without a key, a missing object looks like a private object. */
static enum s3_error
shown_error(struct call *call)
{
    const int status = s3_error_status(call->refusal.error);

    if (call->access == &call->anyone && status == 404 && !(call->rights & (MAY_READ | MAY_LIST)))
        call_refuse_anonymous(call);
    return call->refusal.error;
}

void
call_answer(struct call *self)
{
    const enum s3_error error = shown_error(self);
    struct request *request = self->request;
    struct reply *reply = &self->reply;
    struct bytes document = { NULL, 0, 0 };

    if (error && error != S3_INVALID_RANGE)
        reply->headers.length = 0;
    add_receipt(self);
    answer_forget(request);
    answer_headers(request, bytes_view(&reply->headers));
    if (!error && reply->uri) {
        const int fd = reply->fd;

        reply->fd = -1;
        reply->part.uri = reply->uri;
        answer_content(request, reply->status, reply->type, fd, &reply->part);
    } else if (!error && (reply->type || reply->body.length == 0)) {
        answer_bytes(request, reply->status, reply->type, &reply->body);
    } else {
        bytes_add_text(&document, XML_DECLARATION);
        if (error)
            add_error(&document, self);
        else
            bytes_add(&document, bytes_view(&reply->body));
        bytes_free(&reply->body);
        answer_bytes(request, error ? s3_error_status(error) : reply->status, type_xml, &document);
    }
}

/* ---- long operations ------------------------------------------------------------------------ */

struct long_call {
    struct job job;
    struct call *call; /* belongs to the job until is_done */
    struct exchange *exchange;
    pthread_mutex_t mutex;
    pthread_cond_t ended;
    bool is_done;
    atomic_uint users;   /* the job, and the answer */
    struct bytes unsent; /* of the document */
    size_t sent;
    bool has_document;
};

static void
long_call_drop(void *context)
{
    struct long_call *self = context;

    if (atomic_fetch_sub(&self->users, 1) > 1)
        return;
    exchange_drop(self->exchange);
    bytes_free(&self->unsent);
    free(self);
}

static void
run(struct job *job)
{
    struct long_call *self = (struct long_call *) job;
    struct call *call = self->call;
    const struct identity *who = &call->request->identity;
    struct sessions *sessions = call->service->gateway->sessions;
    struct knarr_result result;

    call->knarr = session_take(sessions, who->account, who->user, &result);
    if (call->knarr)
        call->operation->run(call);
    else
        call_succeeded(call, &result);
    session_return(sessions, &call->knarr, who->account, who->user);
    pthread_mutex_lock(&self->mutex);
    self->is_done = true;
    pthread_cond_signal(&self->ended);
    pthread_mutex_unlock(&self->mutex);
    long_call_drop(self);
}

static bool
is_done_soon(struct long_call *self)
{
    struct timespec until;
    bool is_done;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += KEEPALIVE_SECONDS;
    pthread_mutex_lock(&self->mutex);
    while (!self->is_done && pthread_cond_timedwait(&self->ended, &self->mutex, &until) == 0)
        continue;
    is_done = self->is_done;
    pthread_mutex_unlock(&self->mutex);
    return is_done;
}

static ssize_t
more(struct request *request, void *context, char *into, size_t capacity)
{
    struct long_call *self = context;
    struct bytes *unsent = &self->unsent;
    size_t length;

    (void) request;
    if (self->sent == unsent->length && !self->has_document) {
        self->has_document = is_done_soon(self);
        if (!self->has_document)
            bytes_add_text(unsent, " ");
        else if (self->call->refusal.error)
            add_error(unsent, self->call);
        else
            bytes_add(unsent, bytes_view(&self->call->reply.body));
    }
    length = unsent->length - self->sent < capacity ? unsent->length - self->sent : capacity;
    memcpy(into, unsent->at + self->sent, length);
    self->sent += length;
    return (ssize_t) length;
}

void
call_run_long(struct call *call)
{
    struct long_call *self = memory_new(sizeof *self);
    struct request *request = call->request;
    pthread_condattr_t monotonic;

    self->job.run = run;
    self->call = call;
    self->exchange = request->exchange;
    self->users = 2;
    atomic_fetch_add(&self->exchange->users, 1);
    pthread_mutex_init(&self->mutex, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&self->ended, &monotonic);
    jobs_add(request->gateway->jobs, &self->job);
    if (is_done_soon(self)) {
        call_answer(call);
        long_call_drop(self);
        return;
    }
    bytes_add_text(&self->unsent, XML_DECLARATION);
    answer_stream(request, 200, type_xml,
        &(struct stream){ more, long_call_drop, self, KNARR_SIZE_UNKNOWN, .is_urgent = true });
}
