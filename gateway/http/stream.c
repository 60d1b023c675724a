/*
 * stream - sends content that is created piece by piece.
 *
 *     job fills `next` ──▶ `ready` ──▶ the library copies, as fast as the client reads
 *
 * While the client takes one piece, a job fills the next piece.  If the client is faster, the
 * connection is suspended until the job is done.  If the client is slower, no job runs.
 *
 * A quick stream writes straight into the library's buffer, in the HTTP thread.  A job fills a piece
 * only if the stream would have to wait.
 */

#include "gateway/http/stream.h"
#include "base/memory.h"
#include "gateway/http/loop.h"
#include "gateway/http/steps.h"
#include "gateway/users/credential.h"

#include <assert.h>
#include <pthread.h>
#include <string.h>
#include <sys/param.h>

enum { BLOCK_BYTES_MIN = 64 << 10, BLOCKS_IN_PIECE = 2 };

enum state { IS_RUNNING, HAS_ENDED, HAS_FAILED };

struct piece {
    char *at;
    size_t length;
};

struct streamer {
    struct exchange *exchange;
    struct stream stream;
    struct job job;
    pthread_mutex_t mutex;
    struct piece ready, next;
    size_t capacity;   /* of each piece */
    size_t taken;      /* of `ready` */
    enum state state;  /* after the bytes in `next` */
    bool is_filling;   /* a job fills `next` */
    bool is_awaited;   /* the connection is suspended until the end of the job */
    bool is_abandoned; /* not needed any more: the job frees the streamer */
};

#define STREAMER_OF(job_) ((struct streamer *) ((char *) (job_) -offsetof(struct streamer, job)))

/* Return the size of the library's buffer. Each block costs a send and a turn of the loop. */
static size_t
block_bytes(const struct streamer *self)
{
    if (self->stream.is_quick)
        return self->capacity;
    if (self->stream.size == KNARR_SIZE_UNKNOWN || self->stream.size <= self->capacity)
        return BLOCK_BYTES_MIN;
    return MAX(self->capacity / BLOCKS_IN_PIECE, BLOCK_BYTES_MIN);
}

size_t
streamer_bytes(const struct streamer *self)
{
    const size_t buffers = 2 * self->capacity + (self->stream.is_quick ? 0 : block_bytes(self));

    return self->stream.size < buffers / 2 ? 2 * (size_t) self->stream.size : buffers;
}

static void
destroy(struct streamer *self)
{
    struct exchange *exchange = self->exchange;

    assert(!self->is_filling);
    atomic_fetch_sub(&exchange->request.gateway->buffered, 2 * self->capacity);
    if (self->stream.end)
        self->stream.end(self->stream.context);
    free(self->ready.at);
    free(self->next.at);
    free(self);
    exchange_drop(exchange);
}

static void
streamer_free(struct streamer *self)
{
    bool is_filling;

    pthread_mutex_lock(&self->mutex);
    is_filling = self->is_filling;
    self->is_abandoned = true;
    pthread_mutex_unlock(&self->mutex);
    if (!is_filling)
        destroy(self);
}

void
answer_stream(struct request *request, int status, const char *type, const struct stream *stream)
{
    struct streamer *streamer = memory_new(sizeof *streamer);

    answer_empty(request, status);
    streamer->exchange = request->exchange;
    streamer->stream = *stream;
    streamer->capacity = gateway_buffer_bytes(request->gateway, exchange_budget(request->exchange));
    atomic_fetch_add(&request->gateway->buffered, 2 * streamer->capacity);
    pthread_mutex_init(&streamer->mutex, NULL);
    atomic_fetch_add(&streamer->exchange->users, 1);
    request->exchange->answer.type = type ? type : "application/octet-stream";
    request->exchange->answer.streamer = streamer;
    request->exchange->answer.free_streamer = streamer_free;
}

/* ---- filling, in a job ------------------------------------------------------------------- */

static void
fill(void *context)
{
    struct streamer *self = context;
    struct piece *next = &self->next;

    if (!next->at)
        next->at = memory_large(self->capacity);
    next->length = 0;
    while (next->length < self->capacity && self->state == IS_RUNNING) {
        const ssize_t got = self->stream.more(&self->exchange->request, self->stream.context,
            next->at + next->length, self->capacity - next->length);

        if (got <= 0)
            self->state = got < 0 ? HAS_FAILED : HAS_ENDED;
        else
            next->length += (size_t) got;
        if (self->stream.is_urgent)
            break;
    }
}

static void
run_fill(struct job *job)
{
    struct streamer *self = STREAMER_OF(job);
    struct report ignored;
    bool is_abandoned;

    if (credential_check(&self->exchange->request, &ignored) != DONE ||
        !exchange_with_session(self->exchange, fill, self))
        self->state = HAS_FAILED;
    pthread_mutex_lock(&self->mutex);
    self->is_filling = false;
    is_abandoned = self->is_abandoned;
    if (self->is_awaited)
        loop_resume(self->exchange->loop, self->exchange->connection);
    self->is_awaited = false;
    pthread_mutex_unlock(&self->mutex);
    if (is_abandoned)
        destroy(self);
}

void
streamer_begin(struct exchange *exchange)
{
    struct streamer *self = exchange->answer.streamer;

    if (strcmp(exchange->request.method, "HEAD") == 0)
        return;
    self->is_filling = true;
    fill(self);
    self->is_filling = false;
    if (self->is_abandoned) /* an error answer of `more` has replaced this answer */
        destroy(self);
    else if (self->state == HAS_FAILED && self->next.length == 0)
        answer_error(&exchange->request, CAUSE_IO, NULL, "the content cannot be read");
}

/* ---- taking, in an HTTP thread ----------------------------------------------------------- */

/* Make the filled piece ready, and let a job fill the empty piece. */
static void
swap_pieces(struct streamer *self)
{
    const struct piece emptied = self->ready;

    self->ready = self->next;
    self->next = (struct piece){ emptied.at, 0 };
    self->taken = 0;
    if (self->state != IS_RUNNING || (self->stream.is_quick && self->ready.length > 0))
        return;
    self->is_filling = true;
    self->job.run = run_fill;
    exchange_add_job(self->exchange, &self->job);
}

/* Let a quick stream write into the library's buffer. 0: a job is needed. */
static ssize_t
take_quickly(struct streamer *self, char *into, size_t capacity)
{
    ssize_t got;

    if (!self->stream.is_quick || self->state != IS_RUNNING || self->next.length > 0 ||
        !credential_is_current(&self->exchange->request))
        return 0;
    free(self->ready.at);
    free(self->next.at);
    self->ready = self->next = (struct piece){ NULL, 0 };
    self->taken = 0;
    got = self->stream.more(&self->exchange->request, self->stream.context, into, capacity);
    return got > 0 ? got : 0;
}

static ssize_t
take(struct streamer *self, char *into, size_t capacity)
{
    size_t left;

    if (self->taken == self->ready.length && !self->is_filling) {
        const ssize_t got = take_quickly(self, into, capacity);

        if (got > 0)
            return got;
        swap_pieces(self);
    }
    left = self->ready.length - self->taken;
    if (left > 0) {
        const size_t length = left < capacity ? left : capacity;

        memcpy(into, self->ready.at + self->taken, length);
        self->taken += length;
        return (ssize_t) length;
    }
    if (self->is_filling) {
        self->is_awaited = true;
        MHD_suspend_connection(self->exchange->connection);
        return 0;
    }
    return self->state == HAS_FAILED ? MHD_CONTENT_READER_END_WITH_ERROR
                                     : MHD_CONTENT_READER_END_OF_STREAM;
}

static ssize_t
on_take(void *context, uint64_t position, char *into, size_t capacity)
{
    struct streamer *self = context;
    ssize_t taken;

    (void) position;
    pthread_mutex_lock(&self->mutex);
    taken = take(self, into, capacity);
    pthread_mutex_unlock(&self->mutex);
    return taken;
}

static void
on_free(void *streamer)
{
    streamer_free(streamer);
}

struct MHD_Response *
streamer_response(struct streamer *take_streamer)
{
    const uint64_t size = take_streamer->stream.size;

    return MHD_create_response_from_callback(size == KNARR_SIZE_UNKNOWN ? MHD_SIZE_UNKNOWN : size,
        block_bytes(take_streamer), on_take, take_streamer, on_free);
}
