/*
 * The dates and headers that a server sends, and the end of a request without a response.
 */
#include "backends/s3/request/http.h"
#include "tests/check.h"

#include <arpa/inet.h>
#include <errno.h>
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

static const struct test tests[] = {
    { "an abandoned request ends with a reset", an_abandoned_request_ends_with_a_reset },
    { "only the head of the last response counts", only_the_head_of_the_last_response_counts },
    { "a date that does not fit a signature is invalid",
        a_date_that_does_not_fit_a_signature_is_invalid },
};

TEST_MAIN(tests)
