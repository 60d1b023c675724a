/*
 * A feed sends content that is created piece by piece.
 *
 *     job fills `next` ──▶ `ready` ──▶ the library copies, as fast as the client reads
 *
 * While the client takes one piece, a job fills the next piece.  If the client is faster, the
 * connection is suspended until the job is done.  If the client is slower, no job runs.
 *
 * A quick stream writes straight into the library's buffer, in the HTTP thread.  A job fills a piece
 * only if the stream would have to wait.
 */

#include "base/memory.h"
#include "gateway/http/exchange.h"

#include <pthread.h>
#include <string.h>

enum { BLOCK_BYTES = 64 << 10 };

enum state { GOES_ON, HAS_ENDED, HAS_FAILED };

struct piece {
    char *at;
    size_t length;
};

struct feed {
    struct exchange *exchange;
    struct stream stream;
    struct job job;
    pthread_mutex_t mutex;
    struct piece ready, next;
    size_t room;      /* of each piece */
    size_t taken;     /* of `ready` */
    enum state state; /* after the bytes in `next` */
    bool is_filling;  /* a job fills `next` */
    bool is_awaited;  /* the connection is suspended until the end of the job */
    bool is_left;     /* not needed any more: the job frees the feed */
};

#define FEED_OF(job_) ((struct feed *) ((char *) (job_) -offsetof(struct feed, job)))

void
answer_stream(struct request *request, int status, const char *type, const struct stream *stream)
{
    struct feed *feed = memory_new(sizeof *feed);

    answer_empty(request, status);
    feed->exchange = request->exchange;
    feed->stream = *stream;
    feed->room = gateway_buffer_bytes(request->gateway);
    atomic_fetch_add(&request->gateway->buffered, 2 * feed->room);
    pthread_mutex_init(&feed->mutex, NULL);
    atomic_fetch_add(&feed->exchange->users, 1);
    request->exchange->answer.type = type ? type : "application/octet-stream";
    request->exchange->answer.feed = feed;
}

static void
destroy(struct feed *self)
{
    struct exchange *exchange = self->exchange;

    atomic_fetch_sub(&exchange->request.gateway->buffered, 2 * self->room);
    if (self->stream.end)
        self->stream.end(self->stream.context);
    free(self->ready.at);
    free(self->next.at);
    free(self);
    exchange_drop(exchange);
}

void
feed_free(struct feed *self)
{
    bool is_filling;

    if (!self)
        return;
    pthread_mutex_lock(&self->mutex);
    is_filling = self->is_filling;
    self->is_left = true;
    pthread_mutex_unlock(&self->mutex);
    if (!is_filling)
        destroy(self);
}

/* ---- filling, in a job ------------------------------------------------------------------- */

static void
fill(void *context)
{
    struct feed *self = context;
    struct piece *next = &self->next;

    if (!next->at)
        next->at = memory_large(self->room);
    next->length = 0;
    while (next->length < self->room && self->state == GOES_ON) {
        const ssize_t got = self->stream.more(&self->exchange->request, self->stream.context,
            next->at + next->length, self->room - next->length);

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
    struct feed *self = FEED_OF(job);
    struct report untold;
    bool is_left;

    if (pass_check(&self->exchange->request, &untold) != DONE ||
        !exchange_act(self->exchange, fill, self))
        self->state = HAS_FAILED;
    pthread_mutex_lock(&self->mutex);
    self->is_filling = false;
    is_left = self->is_left;
    if (self->is_awaited)
        loop_resume(self->exchange->loop, self->exchange->connection);
    self->is_awaited = false;
    pthread_mutex_unlock(&self->mutex);
    if (is_left)
        destroy(self);
}

void
feed_begin(struct exchange *exchange)
{
    struct feed *self = exchange->answer.feed;

    if (strcmp(exchange->request.method, "HEAD") == 0)
        return;
    self->is_filling = true;
    fill(self);
    self->is_filling = false;
    if (self->is_left) /* an error answer of `more` has replaced this answer */
        destroy(self);
    else if (self->state == HAS_FAILED && self->next.length == 0)
        answer_error(&exchange->request, CAUSE_IO, NULL, "the content cannot be read");
}

/* ---- taking, in an HTTP thread ----------------------------------------------------------- */

/* The filled piece becomes ready, and a job fills the empty piece. */
static void
turn(struct feed *self)
{
    const struct piece emptied = self->ready;

    self->ready = self->next;
    self->next = (struct piece){ emptied.at, 0 };
    self->taken = 0;
    if (self->state != GOES_ON || (self->stream.is_quick && self->ready.length > 0))
        return;
    self->is_filling = true;
    self->job.run = run_fill;
    jobs_add(self->exchange->request.gateway->jobs, &self->job);
}

/* 0: a job is needed. */
static ssize_t
take_quickly(struct feed *self, char *into, size_t room)
{
    ssize_t got;

    if (!self->stream.is_quick || self->state != GOES_ON || self->next.length > 0 ||
        !pass_is_sure(&self->exchange->request))
        return 0;
    free(self->ready.at);
    free(self->next.at);
    self->ready = self->next = (struct piece){ NULL, 0 };
    self->taken = 0;
    got = self->stream.more(&self->exchange->request, self->stream.context, into, room);
    return got > 0 ? got : 0;
}

static ssize_t
take(struct feed *self, char *into, size_t room)
{
    size_t left;

    if (self->taken == self->ready.length && !self->is_filling) {
        const ssize_t got = take_quickly(self, into, room);

        if (got > 0)
            return got;
        turn(self);
    }
    left = self->ready.length - self->taken;
    if (left > 0) {
        const size_t length = left < room ? left : room;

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
on_take(void *context, uint64_t position, char *into, size_t room)
{
    struct feed *self = context;
    ssize_t taken;

    (void) position;
    pthread_mutex_lock(&self->mutex);
    taken = take(self, into, room);
    pthread_mutex_unlock(&self->mutex);
    return taken;
}

static void
on_free(void *feed)
{
    feed_free(feed);
}

struct MHD_Response *
feed_response(struct feed *take_feed)
{
    const uint64_t size = take_feed->stream.size;

    return MHD_create_response_from_callback(size == KNARR_SIZE_UNKNOWN ? MHD_SIZE_UNKNOWN : size,
        take_feed->stream.is_quick ? take_feed->room : BLOCK_BYTES, on_take, take_feed, on_free);
}
