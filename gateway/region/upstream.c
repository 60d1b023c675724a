#include "gateway/region/upstream.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "conf/gateway/board.h"

#include <curl/curl.h>
#include <pthread.h>
#include <strings.h>
#include <sys/param.h>

enum {
    CONNECT_MS = 5000,
    STALL_MS = 4000, /* is enough for a failure, while questions have no answers */
    POLL_MS = 100,
    BUFFER_BYTES = 256 << 10,
    HEAD_BYTES_MAX = 64 << 10,
    IDLE_MAX = 256,
    IDLE_SECONDS = 60, /* the server closes a connection after twice this time */
};

struct upstream {
    const struct gateway *gateway;
    CURLM *line; /* keeps the connection */
    CURL *easy;
    struct curl_slist *headers;
    uint64_t timeout_ms, moved_ms;
    struct view unsent;
    bool is_body_over, has_ended;
    struct upstream_answer answer;
    struct bytes received;
    size_t taken; /* of `received` */
};

/* ---- connections ----------------------------------------------------------------------------- */

static struct {
    pthread_mutex_t mutex;
    CURLM *at[IDLE_MAX];
    size_t count;
} idle = { .mutex = PTHREAD_MUTEX_INITIALIZER };

void
upstreams_prepare(void)
{
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
        memory_exhausted();
}

static CURLM *
line_take(void)
{
    pthread_mutex_lock(&idle.mutex);
    CURLM *line = idle.count > 0 ? idle.at[--idle.count] : nullptr;

    pthread_mutex_unlock(&idle.mutex);
    return line ? line : curl_multi_init();
}

static void
line_return(CURLM *line)
{
    pthread_mutex_lock(&idle.mutex);
    const bool is_kept = idle.count < IDLE_MAX;

    if (is_kept)
        idle.at[idle.count++] = line;
    pthread_mutex_unlock(&idle.mutex);
    if (!is_kept)
        curl_multi_cleanup(line);
}

/* ---- callbacks of the library ---------------------------------------------------------------- */

/*
 * The library would repeat a request if a kept connection ends without an answer:
 *
 *     1. We send a DELETE. The server removes the object, and the connection breaks.
 *     2. Another client stores the object anew.
 *     3. The repetition removes that one, too.
 *
 * Test: a_request_is_never_passed_on_twice, in region_story.py.
 */
static int
on_connected(void *context, char *, char *, int, int)
{
    struct upstream *self = context;
    const bool is_repetition = self->answer.was_sent;

    self->answer.was_sent = true;
    self->moved_ms = clock_ms();
    return is_repetition ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

static size_t
on_send(char *into, size_t, size_t capacity, void *context)
{
    struct upstream *self = context;
    const size_t length = MIN(capacity, self->unsent.length);

    if (length == 0)
        return self->is_body_over ? 0 : CURL_READFUNC_PAUSE;
    memcpy(into, self->unsent.at, length);
    self->unsent = view_after(self->unsent, length);
    self->moved_ms = clock_ms();
    return length;
}

static void
add_header(struct upstream *self, char *line)
{
    char *value = strchr(line, ':');

    if (!value)
        return;
    *value++ = '\0';
    value += strspn(value, " \t");
    bytes_add(&self->answer.headers, (struct view){ line, strlen(line) + 1 });
    bytes_add(&self->answer.headers, (struct view){ value, strlen(value) + 1 });
}

/* Take a line of a head. A head with "100 Continue" may come before the real one. */
static size_t
on_header(char *text, size_t, size_t length, void *context)
{
    struct upstream *self = context;
    AUTO_FREE char *line = memory_copy(text, length);
    long status = 0;

    self->moved_ms = clock_ms();
    line[strcspn(line, "\r\n")] = '\0';
    curl_easy_getinfo(self->easy, CURLINFO_RESPONSE_CODE, &status);
    if (status < 200 || self->answer.status != 0)
        return length;
    if (*line)
        add_header(self, line);
    else
        self->answer.status = (int) status;
    return self->answer.headers.length <= HEAD_BYTES_MAX ? length : 0;
}

static size_t
on_receive(char *bytes, size_t, size_t length, void *context)
{
    struct upstream *self = context;

    if (self->received.length >= BUFFER_BYTES)
        return CURL_WRITEFUNC_PAUSE;
    bytes_add(&self->received, (struct view){ bytes, length });
    self->moved_ms = clock_ms();
    return length;
}

/* ---- the request ----------------------------------------------------------------------------- */

static void
append(struct upstream *self, const char *line)
{
    self->headers = curl_slist_append(self->headers, line);
    if (!self->headers)
        memory_exhausted();
}

/* For the library, "Name:" means that it must not add its own header, and "Name;" an empty one. */
static void
set_headers(struct upstream *self, struct view headers)
{
    for (const char *name = headers.at; name < headers.at + headers.length;) {
        const char *value = name + strlen(name) + 1;
        AUTO_FREE char *line = memory_print("%s%s%s", name, *value ? ": " : ";", value);

        append(self, line);
        name = value + strlen(value) + 1;
    }
    append(self, "Accept:");
    append(self, "Expect:");
    curl_easy_setopt(self->easy, CURLOPT_HTTPHEADER, self->headers);
}

static void
set_server(struct upstream *self)
{
    const struct conf_worker *conf = &self->gateway->conf->worker;
    CURL *easy = self->easy;

    curl_easy_setopt(easy, CURLOPT_URL, conf->server_url);
    if (conf->server_ca_file)
        curl_easy_setopt(easy, CURLOPT_CAINFO, conf->server_ca_file);
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long) CONNECT_MS);
    curl_easy_setopt(easy, CURLOPT_MAXAGE_CONN, (long) IDLE_SECONDS);
    curl_easy_setopt(easy, CURLOPT_EXPECT_100_TIMEOUT_MS, 0L);
    curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, (long) BUFFER_BYTES / 2);
    curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, on_connected);
    curl_easy_setopt(easy, CURLOPT_PREREQDATA, self);
    curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_send);
    curl_easy_setopt(easy, CURLOPT_READDATA, self);
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, self);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_receive);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, self);
}

struct upstream *
upstream_begin(const struct gateway *gateway, const struct upstream_request *request)
{
    struct upstream *self = memory_new(sizeof *self);
    CURL *easy = curl_easy_init();

    *self = (struct upstream){ gateway, line_take(), easy, .timeout_ms = request->timeout_ms };
    if (!self->line || !easy)
        memory_exhausted();
    set_server(self);
    set_headers(self, request->headers);
    curl_easy_setopt(easy, CURLOPT_REQUEST_TARGET, request->target);
    curl_easy_setopt(easy, CURLOPT_UPLOAD, (long) (request->body != NO_BODY));
    if (request->body == BODY_OF_LENGTH)
        curl_easy_setopt(easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t) request->length);
    if (strcmp(request->method, "HEAD") == 0 && request->body == NO_BODY) /* or none is sent */
        curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
    curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request->method);
    curl_multi_add_handle(self->line, easy);
    return self;
}

void
upstream_end(struct upstream **upstream)
{
    struct upstream *self = *upstream;

    *upstream = nullptr;
    if (!self)
        return;
    curl_multi_remove_handle(self->line, self->easy); /* closes an unfinished connection */
    curl_easy_cleanup(self->easy);
    line_return(self->line);
    curl_slist_free_all(self->headers);
    bytes_free(&self->answer.headers);
    bytes_free(&self->received);
    free(self);
}

/* ---- waiting --------------------------------------------------------------------------------- */

static void
fail(struct upstream *self, const char *reason)
{
    self->has_ended = true;
    snprintf(self->answer.failure, sizeof self->answer.failure, "%s", reason);
}

static bool
has_stalled(const struct upstream *self)
{
    const uint64_t idle_ms = clock_ms() - self->moved_ms;
    const int64_t silent_ms = board_now().boot_ms - self->gateway->board->asked_ms;

    return idle_ms >= self->timeout_ms || (idle_ms >= STALL_MS && silent_ms >= SILENCE_MS);
}

static void
perform(struct upstream *self)
{
    int count;
    const CURLMcode code = curl_multi_perform(self->line, &count);
    const CURLMsg *end = curl_multi_info_read(self->line, &count);

    if (code != CURLM_OK)
        fail(self, curl_multi_strerror(code));
    else if (end && end->data.result == CURLE_ABORTED_BY_CALLBACK)
        fail(self, "The connection has broken");
    else if (end && end->data.result != CURLE_OK)
        fail(self, curl_easy_strerror(end->data.result));
    else if (end)
        self->has_ended = self->answer.is_complete = true;
}

/* Let the transfer go on until the condition holds, or it has ended. */
static void
run_until(struct upstream *self, bool (*is_reached)(const struct upstream *))
{
    if (self->has_ended || is_reached(self))
        return;
    self->moved_ms = clock_ms();
    curl_easy_pause(self->easy, CURLPAUSE_CONT);
    for (perform(self); !self->has_ended && !is_reached(self); perform(self)) {
        if (has_stalled(self)) {
            fail(self, "The server does not answer");
            return;
        }
        curl_multi_poll(self->line, nullptr, 0, POLL_MS, nullptr);
    }
}

static bool
has_head(const struct upstream *self)
{
    return self->answer.status != 0;
}

static bool
has_sent_all(const struct upstream *self)
{
    return self->unsent.length == 0 || has_head(self);
}

static bool
has_bytes(const struct upstream *self)
{
    return self->received.length > 0;
}

bool
upstream_send(struct upstream *self, struct view bytes)
{
    self->unsent = bytes;
    run_until(self, has_sent_all);
    self->unsent = (struct view){};
    return !self->has_ended && !has_head(self);
}

/* A body that was refused half-way must not get its last chunk, or it would count as complete. */
const struct upstream_answer *
upstream_await(struct upstream *self)
{
    self->is_body_over = !has_head(self);
    run_until(self, has_head);
    return &self->answer;
}

ssize_t
upstream_read(struct upstream *self, char *into, size_t capacity)
{
    run_until(self, has_bytes);
    const size_t length = MIN(capacity, self->received.length - self->taken);

    if (length == 0)
        return self->answer.is_complete ? 0 : -1;
    memcpy(into, self->received.at + self->taken, length);
    self->taken += length;
    if (self->taken == self->received.length)
        self->taken = self->received.length = 0;
    return (ssize_t) length;
}

const char *
upstream_header(const struct upstream_answer *self, const char *wanted)
{
    const struct view all = bytes_view(&self->headers);

    for (const char *name = all.at; name < all.at + all.length;) {
        const char *value = name + strlen(name) + 1;

        if (strcasecmp(name, wanted) == 0)
            return value;
        name = value + strlen(value) + 1;
    }
    return nullptr;
}
