/*
 * The dates and headers that a server sends, and what ends a request: no progress, or the fence.
 */
#include "backends/s3/request/http.h"
#include "base/clock.h"
#include "tests/check.h"

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <unistd.h>

static void
a_date_that_does_not_fit_a_signature_is_invalid(void)
{
    static const struct {
        const char *text;
        int64_t time_s;
    } rows[] = {
        { "Fri, 24 May 2013 00:00:00 GMT", 1369353600 },
        { "Thu, 01 Jan 1970 00:00:00 GMT", 0 },
        { "Fri, 31 Dec 9999 23:59:59 GMT", 253402300799 },
        { "Sat, 01 Jan 10000 00:00:00 GMT", -1 }, /* signatures have four digits for the year */
        { "Mon, 24 May 123456789 00:00:00 GMT", -1 },
        { "Wed, 31 Dec 1969 00:00:00 GMT", -1 },
        { "soon", -1 },
        { "", -1 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(http_date(rows[i].text) == rows[i].time_s);
}

enum { URL_BYTES = 64 };

static int
open_listener(char url[URL_BYTES])
{
    struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    const int listener = socket(AF_INET, SOCK_STREAM, 0);

    check(bind(listener, (void *) &address, sizeof address) == 0 && listen(listener, 1) == 0);
    check(getsockname(listener, (void *) &address, &(socklen_t){ sizeof address }) == 0);
    snprintf(url, URL_BYTES, "http://127.0.0.1:%d/", ntohs(address.sin_port));
    setenv("no_proxy", "127.0.0.1", 1);
    return listener;
}

static void *
answer_once(void *listener)
{
    static const char response[] = "HTTP/1.1 103 Early Hints\r\nETag: early\r\nLink: x\r\n\r\n"
                                   "HTTP/1.1 200 OK\r\netag: \t\"a:b c\" \r\nEmpty:\r\nBare:lf\n"
                                   "Transfer-Encoding: chunked\r\n\r\n"
                                   "0\r\nTrailer-Field: late\r\n\r\n";
    const int fd = accept(*(int *) listener, NULL, NULL);
    char request[1024];

    check(read(fd, request, sizeof request) > 0);
    check(write(fd, response, strlen(response)) == (ssize_t) strlen(response));
    close(fd);
    return NULL;
}

static void
only_the_head_of_the_last_response_counts(void)
{
    struct http *http = http_new(&(struct http_settings){ .connect_ms = 60000, .stall_ms = 60000 });
    char url[URL_BYTES];
    int listener = open_listener(url);
    struct http_call call = { .method = HTTP_GET, .url = url };
    struct report report;
    pthread_t server;

    check(pthread_create(&server, NULL, answer_once, &listener) == 0);
    check(http_do(http, &call, &report) == DONE && call.status == 200);
    check(strcmp(http_header(&call, "ETag"), "\"a:b c\"") == 0);
    check(strcmp(http_header(&call, "Empty"), "") == 0);
    check(strcmp(http_header(&call, "Bare"), "lf") == 0);
    check(!http_header(&call, "Link") && !http_header(&call, "Trailer-Field"));
    pthread_join(server, NULL);
    close(listener);
    http_call_fini(&call);
    http_free(&http);
}

/* After an orderly close, the kernel would go on sending the request for minutes. */
static void
an_abandoned_request_ends_with_a_reset(void)
{
    struct http *http = http_new(&(struct http_settings){ .connect_ms = 60000, .stall_ms = 1000 });
    char url[URL_BYTES], request[1024];
    const int listener = open_listener(url);
    struct http_call call = { .method = HTTP_DELETE, .url = url };
    struct report report;
    ssize_t got;
    int fd;

    check(http_do(http, &call, &report) == RETRY);
    fd = accept(listener, NULL, NULL);
    do
        got = read(fd, request, sizeof request);
    while (got > 0);
    check(got < 0 && errno == ECONNRESET);
    close(fd);
    close(listener);
    http_call_fini(&call);
    http_free(&http);
}

/* ---- slow servers --------------------------------------------------------------------------- */

enum { BODY_BYTES = 1 << 20, BUFFER_BYTES = 16 << 10, FENCE_MS = 500 };

/* A server for one PUT. Its buffer is small, so its kernel acknowledges little more than it reads. */
struct slow_server {
    unsigned before_ms, piece_ms, after_ms; /* pauses: before the request, in it, and after it */
    _Atomic uint64_t *fence_ms;             /* to renew once the client pauses; or NULL */

    int listener;
    size_t got;      /* bytes of the body */
    bool has_paused; /* the client has sent nothing for a second */
};

static void *
serve_slowly(void *arg)
{
    static const char response[] = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    struct slow_server *self = arg;
    const int fd = accept(self->listener, NULL, NULL);
    char piece[BUFFER_BYTES];
    ssize_t length = 1;

    usleep(self->before_ms * 1000);
    while (length > 0 && (self->got == 0 || piece[length - 1] != '$')) {
        if (self->fence_ms && poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, 1000) == 0) {
            *self->fence_ms = UINT64_MAX;
            self->has_paused = true;
        }
        length = read(fd, piece, sizeof piece);
        for (ssize_t i = 0; i < length; i++)
            self->got += piece[i] == '#' || piece[i] == '$';
        usleep(self->piece_ms * 1000);
    }
    usleep(self->after_ms * 1000);
    send(fd, response, strlen(response), MSG_NOSIGNAL);
    close(fd);
    return NULL;
}

/* Send a body of so many bytes. The call may have a fence. */
static enum outcome
put_to(struct slow_server *server, struct http_call call, size_t length, uint64_t stall_ms)
{
    struct http *http =
        http_new(&(struct http_settings){ .connect_ms = 60000, .stall_ms = stall_ms });
    char url[URL_BYTES], *body = memset(memory_new(length), '#', length);
    struct report report;
    enum outcome outcome;
    pthread_t thread;

    body[length - 1] = '$';
    server->listener = open_listener(url);
    setsockopt(server->listener, SOL_SOCKET, SO_RCVBUF, &(int){ BUFFER_BYTES }, sizeof(int));
    call.method = HTTP_PUT;
    call.url = url;
    call.body = (struct view){ body, length };
    check(pthread_create(&thread, NULL, serve_slowly, server) == 0);
    outcome = http_do(http, &call, &report);
    http_free(&http);
    pthread_join(thread, NULL);
    close(server->listener);
    http_call_fini(&call);
    free(body);
    return outcome;
}

/* The kernel would take the whole body at once, and libcurl would then see only silence. */
static void
a_request_goes_on_while_the_server_acknowledges_bytes(void)
{
    struct slow_server server = { .piece_ms = 120 };

    check(put_to(&server, (struct http_call){ 0 }, BODY_BYTES, 3000) == DONE);
    check(server.got == BODY_BYTES);
}

static void
only_a_request_that_has_arrived_gets_the_time_for_silent_work(void)
{
    const struct http_call call = { .silence_ms = 60000 };

    check(put_to(&(struct slow_server){ .after_ms = 1500 }, call, BUFFER_BYTES, 1000) == DONE);
    check(put_to(&(struct slow_server){ .before_ms = 2500 }, call, BODY_BYTES, 500) == RETRY);
}

static void
a_body_waits_for_the_renewal_of_its_fence(void)
{
    _Atomic uint64_t fence_ms = clock_boot_ms() + FENCE_MS;
    struct slow_server server = { .before_ms = 2 * FENCE_MS, .fence_ms = &fence_ms };

    check(put_to(&server, (struct http_call){ .fence_ms = &fence_ms }, BODY_BYTES, 0) == DONE);
    check(server.has_paused && server.got == BODY_BYTES);
}

static void
the_end_of_the_fence_takes_the_last_bytes_back_from_the_kernel(void)
{
    const _Atomic uint64_t fence_ms = clock_boot_ms() + FENCE_MS;
    struct slow_server server = { .before_ms = 5 * FENCE_MS };
    const size_t length = 3 * BUFFER_BYTES; /* more than the server's buffer */

    check(put_to(&server, (struct http_call){ .fence_ms = &fence_ms }, length, 0) == RETRY);
    check(server.got < length);
}

static void
the_end_of_the_fence_spares_a_request_that_has_arrived(void)
{
    const _Atomic uint64_t fence_ms = clock_boot_ms() + 3 * FENCE_MS;
    struct slow_server server = { .after_ms = 4 * FENCE_MS };

    check(put_to(&server, (struct http_call){ .fence_ms = &fence_ms }, BUFFER_BYTES, 0) == DONE);
}

static const struct test tests[] = {
    { "a request goes on while the server acknowledges bytes",
        a_request_goes_on_while_the_server_acknowledges_bytes },
    { "only a request that has arrived gets the time for silent work",
        only_a_request_that_has_arrived_gets_the_time_for_silent_work },
    { "a body waits for the renewal of its fence", a_body_waits_for_the_renewal_of_its_fence },
    { "the end of the fence takes the last bytes back from the kernel",
        the_end_of_the_fence_takes_the_last_bytes_back_from_the_kernel },
    { "the end of the fence spares a request that has arrived",
        the_end_of_the_fence_spares_a_request_that_has_arrived },
    { "an abandoned request ends with a reset", an_abandoned_request_ends_with_a_reset },
    { "only the head of the last response counts", only_the_head_of_the_last_response_counts },
    { "a date that does not fit a signature is invalid",
        a_date_that_does_not_fit_a_signature_is_invalid },
};

TEST_MAIN(tests)
