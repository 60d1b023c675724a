#include "backends/s3/request/http.h"

#include "base/clock.h"

#include <assert.h>
#include <curl/curl.h>
#include <limits.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <unistd.h>

const char *const http_methods[HTTP_METHODS] = { "GET", "HEAD", "PUT", "POST", "DELETE" };

enum {
    CONNECTIONS = 32, /* default */
    READY_MAX = 64,   /* sockets handled at once */
    ROUNDS_MAX = 32,  /* rounds before other work gets a turn */
    ROUNDS_MS = 1000, /* nor for so long: whoever was frozen sees first whether he may go on */
    IDLE_MAX = 64,
    SENT_AT_ONCE = 64 << 10, /* bytes, by libcurl */
};

#define YEAR_10000_S INT64_C(253402300800) /* since the epoch */

struct http {
    CURLM *multi;
    struct http_settings settings;
    char *ca_file;
    int sockets; /* epoll fd for the sockets of libcurl */
    int socket_count;
    unsigned large_count; /* large requests in progress */
    uint64_t due_ms;      /* libcurl's next timeout; UINT64_MAX: none */
    CURL *idle[IDLE_MAX];
    size_t idle_count;
};

/* A request in progress. */
struct transfer {
    CURL *easy;
    struct http_call *call;
    struct curl_slist *headers;
    char error[CURL_ERROR_SIZE];
    bool is_large;    /* the body is larger than SENT_AT_ONCE */
    bool is_too_long; /* the response exceeds the limit */
    bool is_start;    /* only the start of the response fits, which is enough */
};

/* ---- waiting -------------------------------------------------------------------------------- */

static int
on_socket(CURL *easy, curl_socket_t fd, int what, void *context, void *known)
{
    struct http *http = context;
    struct epoll_event event = { .data.fd = fd,
        .events = (what & CURL_POLL_IN ? EPOLLIN : 0) | (what & CURL_POLL_OUT ? EPOLLOUT : 0) };

    (void) easy;
    if (what == CURL_POLL_REMOVE) {
        epoll_ctl(http->sockets, EPOLL_CTL_DEL, fd, NULL);
        http->socket_count--;
        return 0;
    }
    if (epoll_ctl(http->sockets, known ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd, &event) != 0)
        memory_exhausted();
    http->socket_count += !known;
    curl_multi_assign(http->multi, fd, http);
    return 0;
}

static int
on_timer(CURLM *multi, long timeout_ms, void *context)
{
    struct http *http = context;

    (void) multi;
    http->due_ms = timeout_ms < 0 ? UINT64_MAX : clock_ms() + (uint64_t) timeout_ms;
    return 0;
}

int
http_watch(struct http *http, struct pollfd *fds, int limit, int *timeout_ms)
{
    const uint64_t now = clock_ms();

    if (http->due_ms != UINT64_MAX) {
        const uint64_t left = http->due_ms > now ? http->due_ms - now : 0;

        if (*timeout_ms < 0 || left < (uint64_t) *timeout_ms)
            *timeout_ms = left < INT_MAX ? (int) left : INT_MAX;
    }
    if (http->socket_count == 0 || limit < 1)
        return 0;
    fds[0] = (struct pollfd){ .fd = http->sockets, .events = POLLIN };
    return 1;
}

/* ---- one request ---------------------------------------------------------------------------- */

/* Copy as many bytes as fit. libcurl aborts the response unless all bytes are taken. */
static size_t
fill(struct transfer *transfer, const char *bytes, size_t count)
{
    struct http_call *call = transfer->call;
    const size_t room = call->room - call->got, taken = count < room ? count : room;

    transfer->is_start = taken < count && call->takes_start;
    transfer->is_too_long = taken < count && !call->takes_start;
    if (transfer->is_too_long)
        return 0;
    memcpy((char *) call->into + call->got, bytes, taken);
    call->got += taken;
    return taken;
}

static size_t
on_body(char *bytes, size_t size, size_t count, void *context)
{
    struct transfer *transfer = context;
    struct http_call *call = transfer->call;
    long status = 0;

    (void) size; /* always 1 */
    curl_easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status);
    if (call->into && status / 100 == 2)
        return fill(transfer, bytes, count);
    transfer->is_too_long = count > call->answer_max - call->answer.length;
    if (transfer->is_too_long)
        return 0;
    bytes_add(&call->answer, (struct view){ bytes, count });
    return count;
}

static void
set_method(CURL *easy, const struct http_call *call)
{
    curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, http_methods[call->method]);
    if (call->method == HTTP_HEAD)
        curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
    if (call->method != HTTP_PUT && call->method != HTTP_POST)
        return;
    curl_easy_setopt(easy, CURLOPT_POSTFIELDS, call->body.length > 0 ? call->body.at : "");
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t) call->body.length);
}

static void
set_headers(struct transfer *transfer)
{
    const char *const *headers = transfer->call->headers;

    /* Suppress headers that libcurl adds by default. */
    transfer->headers = curl_slist_append(NULL, "Expect:");
    transfer->headers = curl_slist_append(transfer->headers, "Content-Type:");
    for (; headers && *headers; headers++)
        transfer->headers = curl_slist_append(transfer->headers, *headers);
    if (!transfer->headers)
        memory_exhausted();
    curl_easy_setopt(transfer->easy, CURLOPT_HTTPHEADER, transfer->headers);
}

static int
on_sending(void *context, char *to, char *from, int to_port, int from_port)
{
    struct transfer *transfer = context;

    (void) to, (void) from, (void) to_port, (void) from_port;
    transfer->call->sent++;
    return CURL_PREREQFUNC_OK;
}

static void
set_all(const struct http *http, struct transfer *transfer)
{
    CURL *easy = transfer->easy;
    const uint64_t own_ms = transfer->call->stall_ms;
    const uint64_t stall_ms = own_ms > 0 ? own_ms : http->settings.stall_ms;

    curl_easy_setopt(easy, CURLOPT_PRIVATE, transfer);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, transfer->error);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, on_sending);
    curl_easy_setopt(easy, CURLOPT_PREREQDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long) http->settings.connect_ms);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (long) (stall_ms / 1000));
    if (http->ca_file)
        curl_easy_setopt(easy, CURLOPT_CAINFO, http->ca_file);
    curl_easy_setopt(easy, CURLOPT_URL, transfer->call->url);
    set_method(easy, transfer->call);
    set_headers(transfer);
}

void
http_begin(struct http *http, struct http_call *call)
{
    struct transfer *transfer = memory_new(sizeof *transfer);

    transfer->call = call;
    transfer->easy = http->idle_count > 0 ? http->idle[--http->idle_count] : curl_easy_init();
    if (!transfer->easy)
        memory_exhausted();
    call->of_http = transfer;
    call->status = 0;
    call->sent = 0;
    call->got = 0;
    call->answer.length = 0;
    set_all(http, transfer);
    transfer->is_large = call->body.length > SENT_AT_ONCE;
    http->large_count += transfer->is_large;
    if (curl_multi_add_handle(http->multi, transfer->easy) != CURLM_OK)
        memory_exhausted();
}

static void
transfer_end(struct http *http, struct transfer *transfer)
{
    http->large_count -= transfer->is_large;
    curl_multi_remove_handle(http->multi, transfer->easy);
    curl_slist_free_all(transfer->headers);
    if (http->idle_count < IDLE_MAX) {
        curl_easy_reset(transfer->easy);
        http->idle[http->idle_count++] = transfer->easy;
    } else {
        curl_easy_cleanup(transfer->easy);
    }
    free(transfer);
}

void
http_cancel(struct http *http, struct http_call *call)
{
    transfer_end(http, call->of_http);
}

const char *
http_header(const struct http_call *call, const char *name)
{
    const struct transfer *transfer = call->of_http;
    struct curl_header *found;

    return curl_easy_header(transfer->easy, name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK
        ? found->value
        : NULL;
}

int64_t
http_date(const char *text)
{
    const int64_t time_s = curl_getdate(text, NULL);

    return time_s >= 0 && time_s < YEAR_10000_S ? time_s : -1;
}

/* ---- the outcome ---------------------------------------------------------------------------- */

static const struct {
    CURLcode code;
    enum outcome outcome;
    enum cause cause;
} failures[] = {
    { CURLE_URL_MALFORMAT, REFUSED, CAUSE_CONFIG },
    { CURLE_UNSUPPORTED_PROTOCOL, REFUSED, CAUSE_CONFIG },
    { CURLE_PEER_FAILED_VERIFICATION, REFUSED, CAUSE_CONFIG },
    { CURLE_SSL_CACERT_BADFILE, REFUSED, CAUSE_CONFIG },
    { CURLE_OPERATION_TIMEDOUT, RETRY, CAUSE_TIMEOUT },
};

/* The length of scheme, host and port. A report does not need the rest of the URL. */
static int
server_length(const char *url)
{
    const char *host = strstr(url, "://");

    return (int) (host ? (size_t) (host + 3 - url) + strcspn(host + 3, "/?") : strlen(url));
}

static enum outcome
judge(const struct transfer *transfer, CURLcode code, struct report *report)
{
    const char *url = transfer->call->url,
               *why = *transfer->error ? transfer->error : curl_easy_strerror(code);
    size_t i = 0;

    if (code == CURLE_OK || transfer->is_start)
        return DONE;
    if (transfer->is_too_long)
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%.*s: the answer is longer than it should be", server_length(url), url);
    while (i < sizeof failures / sizeof *failures && failures[i].code != code)
        i++;
    if (i == sizeof failures / sizeof *failures)
        return report_set(report, RETRY, CAUSE_NETWORK, "%.*s: %s", server_length(url), url, why);
    return report_set(report, failures[i].outcome, failures[i].cause, "%.*s: %s",
        server_length(url), url, why);
}

static void
conclude(struct http *http, CURL *easy, CURLcode code)
{
    struct transfer *transfer;
    struct http_call *call;
    struct report report = { CAUSE_NONE, "" };
    enum outcome outcome;
    long status = 0;
    char *private;

    curl_easy_getinfo(easy, CURLINFO_PRIVATE, &private);
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    transfer = (struct transfer *) (void *) private;
    call = transfer->call;
    call->status = (int) status;
    outcome = judge(transfer, code, &report);
    call->ended(call, outcome, &report); /* may restart or free the call */
    transfer_end(http, transfer);
}

/*
 * libcurl sends 64 KiB of a body per call. So while a large body is in progress, call libcurl until
 * the sockets are full. The server then stays busy while this thread does other work.
 */
static void
go_on(struct http *http)
{
    const int rounds = http->large_count > 0 ? ROUNDS_MAX : 1;
    const uint64_t end_ms = clock_ms() + ROUNDS_MS;
    struct epoll_event ready[READY_MAX];
    int count = 1, running;

    for (int round = 0; round < rounds && count > 0 && clock_ms() < end_ms; round++) {
        count = http->socket_count > 0 ? epoll_wait(http->sockets, ready, READY_MAX, 0) : 0;
        for (int i = 0; i < count; i++)
            curl_multi_socket_action(http->multi, ready[i].data.fd,
                (ready[i].events & (EPOLLIN | EPOLLHUP) ? CURL_CSELECT_IN : 0) |
                    (ready[i].events & EPOLLOUT ? CURL_CSELECT_OUT : 0) |
                    (ready[i].events & EPOLLERR ? CURL_CSELECT_ERR : 0),
                &running);
        if (clock_ms() >= http->due_ms) {
            http->due_ms = UINT64_MAX;
            curl_multi_socket_action(http->multi, CURL_SOCKET_TIMEOUT, 0, &running);
            count++; /* libcurl may have started a transfer */
        }
    }
}

void
http_turn(struct http *http)
{
    int left, told = 0;
    CURLMsg *message;

    go_on(http);
    while (told < READY_MAX && (message = curl_multi_info_read(http->multi, &left))) {
        if (message->msg == CURLMSG_DONE)
            conclude(http, message->easy_handle, message->data.result);
        if (http->large_count > 0) /* the next callback may take long, too */
            go_on(http);
        told++;
    }
    if (told == READY_MAX)
        http->due_ms = 0; /* for the remaining messages */
}

/* ---- begin, end, wait ----------------------------------------------------------------------- */

static void
prepare(void)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        memory_exhausted();
}

struct http *
http_new(const struct http_settings *settings)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct http *http = memory_new(sizeof *http);
    const unsigned most = settings->connections_max ? settings->connections_max : CONNECTIONS;

    assert(most <= HTTP_CONNECTIONS_MAX);
    pthread_once(&once, prepare);
    http->settings = *settings;
    http->ca_file =
        settings->ca_file ? memory_copy(settings->ca_file, strlen(settings->ca_file)) : NULL;
    http->due_ms = UINT64_MAX;
    http->sockets = epoll_create1(EPOLL_CLOEXEC);
    http->multi = curl_multi_init();
    if (!http->multi || http->sockets < 0)
        memory_exhausted();
    curl_multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    curl_multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http);
    curl_multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, on_timer);
    curl_multi_setopt(http->multi, CURLMOPT_TIMERDATA, http);
    curl_multi_setopt(http->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long) most);
    curl_multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, (long) most);
    return http;
}

void
http_free(struct http **freed)
{
    struct http *http = *freed;

    *freed = NULL;
    if (!http)
        return;
    while (http->idle_count > 0)
        curl_easy_cleanup(http->idle[--http->idle_count]);
    curl_multi_cleanup(http->multi);
    close(http->sockets);
    free(http->ca_file);
    free(http);
}

struct doing {
    struct http_call call; /* must be first */
    enum outcome outcome;
    struct report *report;
    bool has_ended;
};

static void
on_done(struct http_call *call, enum outcome outcome, const struct report *report)
{
    struct doing *doing = (struct doing *) call;

    doing->outcome = outcome;
    doing->has_ended = true;
    if (outcome != DONE)
        *doing->report = *report;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    struct doing doing = { .call = *call, .report = report };

    doing.call.ended = on_done;
    http_begin(http, &doing.call);
    while (!doing.has_ended) {
        struct pollfd fd;
        int timeout_ms = -1;
        const int count = http_watch(http, &fd, 1, &timeout_ms);

        poll(&fd, (nfds_t) count, timeout_ms);
        http_turn(http);
    }
    *call = doing.call;
    return doing.outcome;
}
