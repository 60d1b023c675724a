/*
 * A slow request is not a broken one. It may take any time, as long as the server acknowledges or
 * sends bytes. We hand the body to libcurl piece by piece, and pause whenever the next piece must
 * wait: for room on the line (flow.h), for its turn under a rate limit, or for the fence.
 */
#include "backends/s3/request/http.h"

#include "backends/s3/request/flow.h"
#include "base/clock.h"
#include "base/names/url.h"
#include "base/system/lease.h"
#include "base/system/thread.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

const char *const http_methods[HTTP_METHODS] = { "GET", "HEAD", "PUT", "POST", "DELETE" };

enum {
    POLL_MS = 200,       /* no event tells us of an acknowledgement, or of the end of a fence */
    PAUSE_MAX_MS = 50,   /* between two checks whether a body may go on */
    CONGESTED_MS = 2000, /* without an acknowledgement */
    TURNS_PER_S = 20,    /* under a rate limit */
};

#define YEAR_10000_S INT64_C(253402300800) /* since the epoch */

struct http {
    CURL *easy;
    CURLM *multi; /* holds the connection; unlike an easy handle, it can be woken */
    struct http_settings settings;
    char *ca_file;
    struct flow flow;
};

/* A request in progress. */
struct transfer {
    CURL *easy;
    struct flow *flow;
    struct http_call *call;
    struct curl_slist *headers;
    char error[CURL_ERROR_SIZE];
    struct report unsent;
    size_t handed;        /* bytes of the body that libcurl has taken */
    uint64_t progress_ms; /* when the server last acknowledged or sent bytes */
    uint64_t resume_ms;   /* the end of a pause; 0: not paused */
    size_t reserved;      /* bytes that the rate limit allows from `turn_ms` on */
    uint64_t turn_ms;
    bool has_pieces;  /* the body goes through on_read() */
    bool is_in_head;  /* between the status line and the empty line */
    bool is_too_long; /* the response exceeds the limit */
    bool is_start;    /* only the start of the response fits, which is enough */
};

/* ---- pauses --------------------------------------------------------------------------------- */

static void
observe(struct transfer *transfer)
{
    struct flow *flow = transfer->flow;
    const struct flow before = *flow;

    flow_observe(flow, transfer->handed);
    if (flow->acknowledged > before.acknowledged || flow->unacknowledged < before.unacknowledged)
        transfer->progress_ms = clock_ms();
}

/* Return true if the rate limit allows so many bytes now. Otherwise set the end of a pause. */
static bool
take_turn(struct transfer *transfer, size_t bytes)
{
    if (bytes > transfer->reserved) {
        transfer->turn_ms = pace_reserve(transfer->call->pace, bytes - transfer->reserved);
        transfer->reserved = bytes;
    }
    if (transfer->turn_ms > clock_ms()) {
        transfer->resume_ms = transfer->turn_ms;
        return false;
    }
    transfer->reserved -= bytes;
    return true;
}

/* Return the time without progress. A wait for the rate limit is not the server's fault. */
static uint64_t
idle_ms(const struct transfer *transfer)
{
    const uint64_t now_ms = clock_ms();

    return now_ms - MIN(now_ms, MAX(transfer->progress_ms, transfer->turn_ms));
}

static bool
is_fenced(const struct http_call *call)
{
    return call->fence_ms && clock_boot_ms() >= *call->fence_ms;
}

/* ---- the body of the request ---------------------------------------------------------------- */

/* Return the most bytes for the next piece. Short turns keep every connection alive. */
static size_t
piece_bytes(struct transfer *transfer)
{
    const uint64_t rate = pace_bytes_per_s(transfer->call->pace);

    if (is_fenced(transfer->call))
        return 0;
    if (transfer->reserved > 0)
        return transfer->reserved;
    observe(transfer);
    return MIN(flow_room(transfer->flow), rate > 0 ? 1 + rate / TURNS_PER_S : SIZE_MAX);
}

static size_t
on_read(char *into, size_t size, size_t count, void *context)
{
    struct transfer *transfer = context;
    const struct view rest = view_after(transfer->call->body, transfer->handed);
    const size_t most = piece_bytes(transfer), length = MIN(most, MIN(count, rest.length));

    (void) size; /* always 1 */
    if (rest.length == 0)
        return 0;
    if (length == 0) { /* check often at first, because a near server answers within 1 ms */
        transfer->resume_ms = clock_ms() + MIN(1 + idle_ms(transfer) / 8, PAUSE_MAX_MS);
        return CURL_READFUNC_PAUSE;
    }
    if (!take_turn(transfer, length))
        return CURL_READFUNC_PAUSE;
    memcpy(into, rest.at, length);
    transfer->handed += length;
    return length;
}

/* libcurl repeats a request if the server had closed the connection. */
static int
on_rewind(void *context, curl_off_t offset, int origin)
{
    (void) context; /* on_sending() rewinds the body */
    return offset == 0 && origin == SEEK_SET ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_CANTSEEK;
}

static void
set_method(struct transfer *transfer)
{
    const struct http_call *call = transfer->call;
    CURL *easy = transfer->easy;

    curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, http_methods[call->method]);
    if (call->method == HTTP_HEAD)
        curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
    if (call->method != HTTP_PUT && call->method != HTTP_POST)
        return;
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t) call->body.length);
    transfer->has_pieces = call->body.length > (pace_bytes_per_s(call->pace) ? 0 : FLOW_MIN_BYTES);
    if (!transfer->has_pieces) { /* one send() for the headers and the body */
        curl_easy_setopt(easy, CURLOPT_POSTFIELDS, call->body.length > 0 ? call->body.at : "");
        return;
    }
    curl_easy_setopt(easy, CURLOPT_POST, 1L);
    curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_read);
    curl_easy_setopt(easy, CURLOPT_READDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_SEEKFUNCTION, on_rewind);
}

/* ---- the response --------------------------------------------------------------------------- */

static void
note_arrival(struct transfer *transfer)
{
    transfer->progress_ms = clock_ms();
    if (transfer->call->received_ms)
        *transfer->call->received_ms = transfer->progress_ms;
}

/* Copy as many bytes as fit. libcurl aborts the response unless all bytes are taken. */
static size_t
fill(struct transfer *transfer, const char *bytes, size_t count)
{
    struct http_call *call = transfer->call;
    const size_t capacity = call->capacity - call->got, taken = count < capacity ? count : capacity;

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
    note_arrival(transfer);
    if (call->into && !take_turn(transfer, count))
        return CURL_WRITEFUNC_PAUSE;
    flow_receive(transfer->flow, count);
    curl_easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status);
    if (call->into && status / 100 == 2)
        return fill(transfer, bytes, count);
    transfer->is_too_long = count > call->answer_max - call->answer.length;
    if (transfer->is_too_long)
        return 0;
    bytes_add(&call->answer, (struct view){ bytes, count });
    return count;
}

/* Keep a header of the last response. Interim responses and trailers do not count. */
static size_t
on_header(char *bytes, size_t size, size_t count, void *context)
{
    struct transfer *transfer = context;
    char *line = memory_copy(bytes, count), *value = line;

    (void) size; /* always 1 */
    note_arrival(transfer);
    for (char *end = line + strlen(line); end > line && strchr(" \t\r\n", end[-1]); end--)
        end[-1] = '\0';
    if (view_begins(view_of(line), "HTTP/")) {
        transfer->call->fields.length = 0;
        transfer->is_in_head = true;
    }
    if (!*line)
        transfer->is_in_head = false;
    strsep(&value, ":");
    if (transfer->is_in_head && value)
        http_header_add(transfer->call, line, value + strspn(value, " \t"));
    free(line);
    return count;
}

/* ---- one request ---------------------------------------------------------------------------- */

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

/*
 * Return true if the server would get the end of the request without another call of on_read().
 * Before that, a pause is enough to keep the request from taking effect. Afterwards, we would only
 * lose the response, because the server carries out a request that has arrived.
 */
static bool
is_arriving(const struct transfer *transfer)
{
    const size_t length = transfer->call->body.length;
    curl_off_t written = 0;

    curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_UPLOAD_T, &written);
    return transfer->handed == length &&
        ((size_t) written < length || transfer->flow->unacknowledged > 0);
}

/*
 * Check the lease and the fence. This is the last moment for a check: a queue, a retry, a new
 * connection or a freeze may have taken long.
 */
static bool
may_send(struct transfer *transfer, bool has_begun)
{
    const struct http_call *call = transfer->call;

    if (call->needs_lease && lease_check(&transfer->unsent) != DONE)
        return false;
    if (!is_fenced(call) || (has_begun && !is_arriving(transfer)))
        return true;
    report_set(&transfer->unsent, RETRY, CAUSE_TIMEOUT, HTTP_FENCE_ENDED);
    return false;
}

static int
on_sending(void *context, char *to, char *from, int to_port, int from_port)
{
    struct transfer *transfer = context;

    (void) to, (void) from, (void) to_port;
    if (!may_send(transfer, false))
        return CURL_PREREQFUNC_ABORT;
    flow_begin(transfer->flow, from_port);
    transfer->handed = transfer->has_pieces ? 0 : transfer->call->body.length;
    transfer->progress_ms = clock_ms();
    transfer->call->sent++;
    return CURL_PREREQFUNC_OK;
}

/*
 * Have the kernel drop what it has not sent when the socket is closed, even by a crash. Otherwise:
 *
 *     1. The link fails during a PUT. We give up, and close the connection.
 *     2. The link returns, and we write a newer object under that key.
 *     3. The kernel is still retransmitting the old request, which now replaces that object.
 */
static int
on_new_socket(void *flow, curl_socket_t fd, curlsocktype purpose)
{
    const struct linger reset = { .l_onoff = 1, .l_linger = 0 };

    (void) purpose;
    flow_add_socket(flow, fd);
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    return CURL_SOCKOPT_OK;
}

static int
on_closing_socket(void *flow, curl_socket_t fd)
{
    flow_remove_socket(flow, fd);
    return close(fd);
}

static void
set_all(const struct http *http, struct transfer *transfer)
{
    CURL *easy = transfer->easy;

    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, transfer->error);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, on_sending);
    curl_easy_setopt(easy, CURLOPT_PREREQDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTDATA, transfer->flow);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETFUNCTION, on_closing_socket);
    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETDATA, transfer->flow);
    curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L); /* the line may die during a long silence */
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
#if CURL_AT_LEAST_VERSION(7, 85, 0)
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
#else
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS, (long) (CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long) http->settings.connect_ms);
    if (http->settings.is_direct)
        curl_easy_setopt(easy, CURLOPT_PROXY, "");
    if (http->ca_file)
        curl_easy_setopt(easy, CURLOPT_CAINFO, http->ca_file);
    curl_easy_setopt(easy, CURLOPT_URL, transfer->call->url);
    set_method(transfer);
    set_headers(transfer);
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
server_length(const char *text)
{
    struct url url;

    return (int) (url_parse(text, &url) ? (size_t) (url.rest - text) : strcspn(text, "?"));
}

/* Return true if this is how a TLS library describes an answer in plain HTTP. */
static bool
is_plain_answer(const char *why)
{
    return strstr(why, "wrong version number") || strstr(why, "packet length too long") ||
        strstr(why, "unexpected TLS packet");
}

/* libcurl quotes the address of a proxy that it cannot use, with the password. */
static const char *
error_of(const struct transfer *transfer, CURLcode code)
{
    if (view_begins(view_of(transfer->error), "Unsupported proxy"))
        return "the address in $https_proxy, $http_proxy or $all_proxy is not valid";
    return *transfer->error ? transfer->error : curl_easy_strerror(code);
}

static enum outcome
outcome_of(const struct transfer *transfer, CURLcode code, struct report *report)
{
    const struct public_url shown = url_public(transfer->call->url);
    const char *url = shown.text, *why = error_of(transfer, code);
    size_t i = 0;

    if (code == CURLE_OK || transfer->is_start)
        return DONE;
    if (transfer->unsent.text[0])
        return report_set(report, RETRY, CAUSE_NETWORK, "%s", transfer->unsent.text);
    if (transfer->is_too_long)
        return report_set(report, REFUSED, CAUSE_TOO_LARGE,
            "%.*s: the answer is longer than it should be", server_length(url), url);
    if (code == CURLE_SSL_CONNECT_ERROR && is_plain_answer(why))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.*s does not speak HTTPS. If the service has no TLS, begin its address with http://",
            server_length(url), url);
    while (i < sizeof failures / sizeof *failures && failures[i].code != code)
        i++;
    if (i == sizeof failures / sizeof *failures)
        return report_set(report, RETRY, CAUSE_NETWORK, "%.*s: %s", server_length(url), url, why);
    return report_set(report, failures[i].outcome, failures[i].cause, "%.*s: %s",
        server_length(url), url, why);
}

static void
take_status(CURL *easy, struct http_call *call)
{
    long status = 0;

    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    call->status = (int) status;
}

/* ---- the client ----------------------------------------------------------------------------- */

/* Return true if the request has made no progress for too long. */
static bool
has_stalled(const struct http *http, struct transfer *transfer)
{
    struct http_call *call = transfer->call;
    const bool is_in_transit = transfer->flow->unacknowledged > 0;
    const bool has_arrived = !is_in_transit && transfer->handed == call->body.length;
    const uint64_t limit_ms =
        has_arrived && call->silence_ms > 0 ? call->silence_ms : http->settings.stall_ms;

    call->is_congested |= is_in_transit && idle_ms(transfer) >= CONGESTED_MS;
    if (limit_ms == 0 || idle_ms(transfer) < limit_ms)
        return false;
    snprintf(transfer->error, sizeof transfer->error, "%s for %" PRIu64 " s",
        has_arrived ? "no answer" : "no byte got through", limit_ms / 1000);
    return true;
}

/* End a pause that is over. libcurl may call on_body() from here. */
static CURLcode
resume_if_due(struct transfer *transfer)
{
    if (transfer->resume_ms == 0 || clock_ms() < transfer->resume_ms)
        return CURLE_OK;
    transfer->resume_ms = 0;
    return curl_easy_pause(transfer->easy, CURLPAUSE_CONT);
}

static int
poll_ms(const struct transfer *transfer)
{
    const uint64_t now_ms = clock_ms(), resume_ms = transfer->resume_ms;

    return resume_ms == 0 ? POLL_MS : (int) MIN(resume_ms - MIN(resume_ms, now_ms), POLL_MS);
}

static CURLcode
perform(struct http *http, struct transfer *transfer)
{
    struct http_call *call = transfer->call;

    while (!atomic_load(&call->is_cancelled) && may_send(transfer, call->sent > 0)) {
        const CURLcode code = resume_if_due(transfer);
        const CURLMsg *message;
        int count;

        if (code != CURLE_OK)
            return code;
        if (curl_multi_perform(http->multi, &count) != CURLM_OK)
            return CURLE_OUT_OF_MEMORY;
        message = curl_multi_info_read(http->multi, &count);
        if (message)
            return message->data.result;
        if (call->sent > 0 && has_stalled(http, transfer))
            return CURLE_OPERATION_TIMEDOUT;
        if (curl_multi_poll(http->multi, NULL, 0, poll_ms(transfer), NULL) != CURLM_OK)
            return CURLE_OUT_OF_MEMORY;
        if (call->sent > 0)
            observe(transfer);
    }
    call->is_congested |= call->sent > 0 && transfer->unsent.text[0]; /* it starved a renewal */
    return CURLE_ABORTED_BY_CALLBACK;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    struct transfer transfer = { .easy = http->easy, .flow = &http->flow, .call = call };
    enum outcome outcome;

    http_call_reset(call);
    set_all(http, &transfer);
    if (curl_multi_add_handle(http->multi, http->easy) != CURLM_OK)
        memory_exhausted();
    outcome = outcome_of(&transfer, perform(http, &transfer), report);
    if (call->sent > 0) /* else the handle may still have the previous response */
        take_status(http->easy, call);
    curl_multi_remove_handle(http->multi, http->easy);
    curl_easy_reset(http->easy);
    curl_slist_free_all(transfer.headers);
    return outcome;
}

void
http_cancel(struct http *http, struct http_call *call)
{
    atomic_store(&call->is_cancelled, true);
    curl_multi_wakeup(http->multi);
}

static void
prepare_library(void)
{
    static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
    static bool is_prepared;

    mutex_lock(&mutex);
    if (!is_prepared && curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        memory_exhausted();
    is_prepared = true;
    mutex_unlock(&mutex);
}

struct http *
http_new(const struct http_settings *settings)
{
    struct http *http = memory_new(sizeof *http);

    prepare_library();
    http->settings = *settings;
    http->ca_file =
        settings->ca_file ? memory_copy(settings->ca_file, strlen(settings->ca_file)) : NULL;
    http->easy = curl_easy_init();
    http->multi = curl_multi_init();
    if (!http->easy || !http->multi)
        memory_exhausted();
    return http;
}

void
http_free(struct http **freed)
{
    struct http *http = *freed;

    *freed = NULL;
    if (!http)
        return;
    curl_easy_cleanup(http->easy);
    curl_multi_cleanup(http->multi);
    flow_fini(&http->flow);
    free(http->ca_file);
    free(http);
}
