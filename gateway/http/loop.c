#include "gateway/http/loop.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "client/put.h"
#include "gateway/http/admission.h"
#include "gateway/http/quick.h"
#include "gateway/http/steps.h"
#include "gateway/server/sessions.h"

#include <assert.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    IDLE_SECONDS = 120,
    HEADER_BYTES = 32 << 10, /* for each connection: the headers, and a part of a body */
    QUICKS_MAX = 32,         /* of a loop, including those that jobs have taken over */
    HANDOVER_MS = 500,       /* until a job takes over the wait */
    POLL_MS = 100,           /* between two looks for a ping, if the loop never sleeps */
};

struct quick {
    struct knarr *session;
    struct put *put; /* NULL: the exchange has a peek */
    char *uri;
    quick_end *end;
    uint64_t handover_ms;
    bool may_have_answer;
};

struct loop {
    struct MHD_Daemon *daemon;
    struct admission admission;
    int epoll;        /* of the library */
    int wakeup;       /* an eventfd, for jobs */
    bool has_resumed; /* the library has work without an event */
    bool is_quiesced; /* it accepts no more connections */
    struct exchange *watched[QUICKS_MAX];
    size_t count;
    atomic_size_t quicks; /* each holds a session */

    atomic_int ping_input; /* the socket, in the first loop; or -1 */
    atomic_bool has_ping;
    struct loop *next; /* gets the ping after a whole turn of this loop */
    int ping_output;   /* the socket, if there is no next loop */
    uint64_t polled_ms;
};

static _Thread_local struct loop *current_loop;

/* ---- quick requests ---------------------------------------------------------------------- */

/* Take a session for a request to the server. False: a job must make the request. */
static bool
quick_init(struct quick *self, struct request *request, const char *uri)
{
    assert(current_loop && !request->knarr);
    *self = (struct quick){ .may_have_answer = true, .handover_ms = clock_ms() + HANDOVER_MS };
    if (current_loop->quicks < QUICKS_MAX)
        self->session = session_take_idle(request->gateway->sessions, &request->identity);
    if (!self->session)
        return false;
    self->uri = view_dup(view_of(uri));
    current_loop->quicks++;
    return true;
}

static void
release_session(struct quick *self, struct request *request)
{
    session_return(request->gateway->sessions, &self->session, request->identity.account,
        request->identity.user);
    request->exchange->loop->quicks--;
}

/* Let the loop wait for the answer, if the request was sent. */
static void
watch_quick(struct quick *self, struct request *request, bool is_sent)
{
    if (!is_sent) {
        release_session(self, request);
        free(self->uri);
        return;
    }
    request->exchange->quick = memory_copy(self, sizeof *self);
    current_loop->watched[current_loop->count++] = request->exchange;
}

void
quick_write(struct request *request, const char *uri, struct view content,
    const struct knarr_write_options *options, quick_end *end)
{
    struct quick quick;

    if (!quick_init(&quick, request, uri))
        return;
    quick.end = end;
    quick.put = put_begin(quick.session, quick.uri, content, options);
    watch_quick(&quick, request, quick.put);
}

/* Return true if the server keeps its files at hand. Otherwise a peek would only add a request. */
static bool
is_worth_a_peek(const struct gateway *gateway)
{
    return strcmp(gateway->conf->primary.kind, "local") == 0 && !gateway->conf->has_read_backups &&
        gateway->root < 0 && !gateway->board;
}

const struct peeked *
quick_peek(struct request *request, const char *uri, enum peek_depth depth)
{
    struct exchange *exchange = request->exchange;
    struct quick quick;

    if (request->knarr || exchange->quick || !is_worth_a_peek(request->gateway))
        return nullptr;
    if (exchange->peek)
        return peek_file(exchange->peek);
    if (quick_init(&quick, request, uri)) {
        exchange->peek = peek_begin(quick.session, quick.uri, depth);
        watch_quick(&quick, request, exchange->peek);
    }
    return nullptr;
}

static void
end_quick(struct job *job)
{
    struct exchange *exchange = EXCHANGE_OF(job);
    struct request *request = &exchange->request;
    struct quick *quick = exchange->quick;
    const bool is_write = quick->put;
    struct knarr_result result;

    if (is_write)
        put_end(&quick->put, &result);
    else
        peek_end(exchange->peek);
    release_session(quick, request);
    if (is_write)
        quick->end(request, quick->uri, &result);
    free(quick->uri);
    free(quick);
    exchange->quick = NULL;
    if (is_write)
        exchange_resume(exchange);
    else
        loop_resume(exchange->loop, exchange->connection); /* which calls the handler again */
}

/*
 * End an answered request, or hand a late one to a job.  False: the loop continues to watch the
 * request.
 */
static bool
poll_quick(struct exchange *exchange, uint64_t now_ms)
{
    struct quick *quick = exchange->quick;
    enum put_state state = PUT_SENT;

    if (quick->may_have_answer)
        state = quick->put ? put_poll(quick->put) : peek_poll(exchange->peek);
    quick->may_have_answer = false;
    if (state == PUT_SENT && now_ms < quick->handover_ms)
        return false;
    exchange->job.run = end_quick;
    if (state == PUT_ANSWERED)
        end_quick(&exchange->job);
    else if (quick->put)
        jobs_add(exchange->request.gateway->jobs, &exchange->job);
    else
        exchange_add_job(exchange, &exchange->job);
    return true;
}

static void
poll_quicks(struct loop *self)
{
    const uint64_t now_ms = self->count > 0 ? clock_ms() : 0;

    for (size_t i = self->count; i-- > 0;)
        if (poll_quick(self->watched[i], now_ms))
            self->watched[i] = self->watched[--self->count];
}

/* ---- pings ------------------------------------------------------------------------------- */

void
loops_answer_pings(struct gateway *gateway, int socket)
{
    struct loop *const *loops = gateway->loops;

    for (size_t i = 1; i < HTTP_THREADS; i++)
        loops[i - 1]->next = loops[i];
    loops[HTTP_THREADS - 1]->ping_output = socket;
    loops[0]->ping_input = socket;
    eventfd_write(loops[0]->wakeup, 1);
}

/* The server closes its end when it replaces this gateway. */
static void
receive_ping(struct loop *self)
{
    if (recv(self->ping_input, &(char){ 0 }, 1, 0) == 1)
        self->has_ping = true;
    else
        self->ping_input = -1;
}

static void
pass_ping(struct loop *self)
{
    const char has_clients = self->admission.gateway->connections > 0;

    if (self->next) {
        self->next->has_ping = true;
        eventfd_write(self->next->wakeup, 1);
    } else {
        send(self->ping_output, &has_clients, 1, MSG_NOSIGNAL);
    }
}

/* ---- the thread -------------------------------------------------------------------------- */

struct loop *
loop_current(void)
{
    return current_loop;
}

/* Resume the connection, and wake the loop.  The library wakes only its own threads. */
void
loop_resume(struct loop *self, struct MHD_Connection *connection)
{
    MHD_resume_connection(connection);
    if (self == current_loop)
        self->has_resumed = true;
    else
        eventfd_write(self->wakeup, 1);
}

/* Return the time that the loop may sleep.  -1 means no limit, also in max_ms. */
static int
sleep_ms(struct loop *self, int max_ms)
{
    MHD_UNSIGNED_LONG_LONG timeout_ms;

    if (self->has_resumed)
        return 0;
    if (MHD_get_timeout(self->daemon, &timeout_ms) != MHD_YES)
        return max_ms;
    return (int) MIN(timeout_ms, (unsigned) (max_ms < 0 ? INT_MAX : max_ms));
}

static void
await_events(struct loop *self, int max_ms)
{
    struct pollfd all[4 + QUICKS_MAX] = { { self->epoll, POLLIN, 0 }, { self->wakeup, POLLIN, 0 },
        { self->ping_input, POLLIN, 0 }, { self->admission.epoll, POLLIN, 0 } };
    struct pollfd *answers = all + 4;
    const uint64_t now_ms = clock_ms();
    const int timeout_ms = sleep_ms(self, max_ms);
    eventfd_t wakeups;

    if (timeout_ms == 0 && self->count == 0 && now_ms < self->polled_ms + POLL_MS)
        return;
    self->polled_ms = now_ms;
    for (size_t i = 0; i < self->count; i++)
        answers[i] = (struct pollfd){ put_descriptor(self->watched[i]->quick->session), POLLIN, 0 };
    poll(all, 4 + self->count, timeout_ms);
    for (size_t i = 0; i < self->count; i++)
        self->watched[i]->quick->may_have_answer = answers[i].revents != 0;
    if (all[1].revents)
        eventfd_read(self->wakeup, &wakeups);
    if (all[2].revents)
        receive_ping(self);
}

/* Only the loop itself knows that it is not in the middle of accepting a connection. */
static void
stop_accepting(struct loop *self)
{
    struct gateway *gateway = self->admission.gateway;

    self->is_quiesced = true;
    MHD_quiesce_daemon(self->daemon);
    if (--gateway->accepting == 0)
        close(gateway->listener);
}

static void *
run_thread(void *context)
{
    struct loop *self = context;

    current_loop = self;
    pthread_setname_np(pthread_self(), "http");
    for (;;) {
        const int sweep_ms = admission_sweep(&self->admission);
        bool has_ping;

        await_events(self, MIN(sweep_ms, HANDOVER_MS));
        has_ping = atomic_exchange(&self->has_ping, false);
        if (self->admission.gateway->is_draining && !self->is_quiesced)
            stop_accepting(self);
        poll_quicks(self);
        self->has_resumed = false;
        admission_discard(&self->admission);
        MHD_run(self->daemon);
        poll_quicks(self); /* the first poll of new requests */
        if (has_ping)
            pass_ping(self);
    }
    return NULL;
}

static void
log_library(void *context, const char *format, va_list args)
{
    char text[512];

    (void) context;
    vsnprintf(text, sizeof text, format, args);
    text[strcspn(text, "\n")] = '\0';
    LOG(DEBUG, "http_library", "text=%s", log_quote(text));
}

/*
 * Start the library and the thread.  The library uses sendfile only if the program says that it
 * ignores SIGPIPE.
 */
struct loop *
loop_start(struct gateway *gateway, int listener, unsigned connections_max)
{
    struct MHD_OptionItem tls[] = {
        { gateway->tls.key ? MHD_OPTION_HTTPS_MEM_KEY : MHD_OPTION_END, 0, gateway->tls.key },
        { MHD_OPTION_HTTPS_MEM_CERT, 0, gateway->tls.certificate },
        { MHD_OPTION_HTTPS_PRIORITIES, 0, "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1" },
        { MHD_OPTION_END, 0, NULL },
    };
    struct loop *self = memory_new(sizeof *self);
    struct MHD_Daemon *daemon = MHD_start_daemon(MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME |
            MHD_USE_ERROR_LOG | (gateway->tls.key ? MHD_USE_TLS : 0),
        0, NULL, NULL, exchange_continue, gateway, MHD_OPTION_EXTERNAL_LOGGER, log_library, NULL,
        MHD_OPTION_LISTEN_SOCKET, listener, MHD_OPTION_URI_LOG_CALLBACK, exchange_begin, gateway,
        MHD_OPTION_NOTIFY_COMPLETED, exchange_end, gateway, MHD_OPTION_NOTIFY_CONNECTION,
        admission_on_connection, &self->admission, MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1,
        MHD_OPTION_CONNECTION_LIMIT, connections_max, MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned) IDLE_SECONDS, MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t) HEADER_BYTES,
        MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
    const int wakeup = daemon ? eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) : -1;
    pthread_t thread;

    if (wakeup < 0 || !admission_init(&self->admission, gateway)) {
        free(self);
        return NULL;
    }
    self->daemon = daemon;
    self->wakeup = wakeup;
    self->ping_input = -1;
    self->epoll = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    if (pthread_create(&thread, NULL, run_thread, self) != 0)
        memory_exhausted();
    pthread_detach(thread);
    return self;
}

void
loop_wake(struct loop *self)
{
    eventfd_write(self->wakeup, 1);
}
