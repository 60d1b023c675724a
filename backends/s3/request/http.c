#include "backends/s3/request/http.h"

#include "base/clock.h"
#include "base/system/lease.h"
#include "base/system/thread.h"

#include <curl/curl.h>
#include <sys/socket.h>

const char *const http_methods[HTTP_METHODS] = { "GET", "HEAD", "PUT", "POST", "DELETE" };

enum { POLL_MS = 1000 }; /* limits the wait if libcurl has no descriptor for a wake-up */

#define YEAR_10000_S INT64_C(253402300800) /* since the epoch */

struct http {
    CURL *easy;
    CURLM *multi; /* holds the connection; unlike an easy handle, it can be woken */
    struct http_settings settings;
    char *ca_file;
};

/* A request in progress. */
struct transfer {
    CURL *easy;
    struct http_call *call;
    struct curl_slist *headers;
    char error[CURL_ERROR_SIZE];
    struct report unsent;
    bool is_in_head;  /* between the status line and the empty line */
    bool is_too_long; /* the response exceeds the limit */
    bool is_start;    /* only the start of the response fits, which is enough */
};

/* ---- one request ---------------------------------------------------------------------------- */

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

/*
 * Check the lease and the deadline. This is the last moment for a check: a queue, a retry, a new
 * connection or a freeze may have taken long.
 */
static bool
may_send(struct transfer *transfer)
{
    const struct http_call *call = transfer->call;

    if (call->needs_lease && lease_check(&transfer->unsent) != DONE)
        return false;
    if (call->send_by_ms == 0 || clock_boot_ms() < call->send_by_ms)
        return true;
    report_set(&transfer->unsent, RETRY, CAUSE_TIMEOUT, "the connection was not ready in time");
    return false;
}

static int
on_sending(void *context, char *to, char *from, int to_port, int from_port)
{
    struct transfer *transfer = context;

    (void) to, (void) from, (void) to_port, (void) from_port;
    if (!may_send(transfer))
        return CURL_PREREQFUNC_ABORT;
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
on_new_socket(void *context, curl_socket_t fd, curlsocktype purpose)
{
    const struct linger reset = { .l_onoff = 1, .l_linger = 0 };

    (void) context, (void) purpose;
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    return CURL_SOCKOPT_OK;
}

static void
set_all(const struct http *http, struct transfer *transfer)
{
    CURL *easy = transfer->easy;
    const uint64_t own_ms = transfer->call->stall_ms;
    const uint64_t stall_ms = own_ms > 0 ? own_ms : http->settings.stall_ms;

    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, transfer->error);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, on_sending);
    curl_easy_setopt(easy, CURLOPT_PREREQDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
#if CURL_AT_LEAST_VERSION(7, 85, 0)
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
#else
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS, (long) (CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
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
outcome_of(const struct transfer *transfer, CURLcode code, struct report *report)
{
    const char *url = transfer->call->url,
               *why = *transfer->error ? transfer->error : curl_easy_strerror(code);
    size_t i = 0;

    if (code == CURLE_OK || transfer->is_start)
        return DONE;
    if (transfer->unsent.text[0])
        return report_set(report, RETRY, CAUSE_NETWORK, "%s", transfer->unsent.text);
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
take_status(CURL *easy, struct http_call *call)
{
    long status = 0;

    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &status);
    call->status = (int) status;
}

/* ---- the client ----------------------------------------------------------------------------- */

static CURLcode
perform(struct http *http, struct transfer *transfer)
{
    while (!atomic_load(&transfer->call->is_cancelled) && may_send(transfer)) {
        const CURLMsg *message;
        int count;

        if (curl_multi_perform(http->multi, &count) != CURLM_OK)
            return CURLE_OUT_OF_MEMORY;
        message = curl_multi_info_read(http->multi, &count);
        if (message)
            return message->data.result;
        if (curl_multi_poll(http->multi, NULL, 0, POLL_MS, NULL) != CURLM_OK)
            return CURLE_OUT_OF_MEMORY;
    }
    return CURLE_ABORTED_BY_CALLBACK;
}

enum outcome
http_do(struct http *http, struct http_call *call, struct report *report)
{
    struct transfer transfer = { .easy = http->easy, .call = call };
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
    static struct mutex guard = { PTHREAD_MUTEX_INITIALIZER };
    static bool is_prepared;

    mutex_lock(&guard);
    if (!is_prepared && curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        memory_exhausted();
    is_prepared = true;
    mutex_unlock(&guard);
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
    free(http->ca_file);
    free(http);
}
