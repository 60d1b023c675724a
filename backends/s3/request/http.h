#ifndef BACKENDS_S3_REQUEST_HTTP_H
#define BACKENDS_S3_REQUEST_HTTP_H

/*
 * http - HTTP client: any number of concurrent requests on one thread, over few connections.
 *
 *     http_begin ──▶ ended          exactly once, from http_turn()
 *          └───────▶ http_cancel    ended is not called
 *
 * libcurl does the work. While requests are in progress, the caller waits for the events from
 * http_watch() and then calls http_turn().
 *
 * DONE means a response with any status. RETRY means no response. REFUSED means that a response is
 * impossible: the URL is invalid, or the server's identity is wrong. Redirects are not followed. A
 * request is repeated only if the server had closed the connection: see `sent`.
 */

#include "base/bytes.h"
#include "base/outcome.h"

#include <poll.h>
#include <stdint.h>

struct http;

enum { HTTP_CONNECTIONS_MAX = 256 };

struct http_settings {
    const char *ca_file;      /* trusted CAs, as PEM; NULL: the system's CAs */
    unsigned connections_max; /* 0: default; further requests wait for a connection */
    uint64_t connect_ms;
    uint64_t stall_ms; /* fail after this time without progress; in whole seconds */
};

enum http_method { HTTP_GET, HTTP_HEAD, HTTP_PUT, HTTP_POST, HTTP_DELETE, HTTP_METHODS };

extern const char *const http_methods[HTTP_METHODS]; /* "GET" */

/*
 * A request. The caller embeds the struct, and keeps the struct and all referenced memory unchanged
 * until the request has ended.
 */
struct http_call {
    enum http_method method;
    const char *url;
    const char *const *headers; /* "Name: value", NULL-terminated; or NULL */
    struct view body;

    /*
     * The buffer for the body of a 2xx response. If NULL, the body goes to `answer`, as for every
     * other status. A body longer than `room` ends REFUSED. With `takes_start` the request ends
     * DONE instead, and the connection is closed.
     */
    void *into;
    size_t room;
    bool takes_start;
    size_t answer_max;
    uint64_t stall_ms; /* overrides the setting for this request; 0: use the setting */

    int status;    /* 200; 0 without a response */
    unsigned sent; /* times sent; the result of all but the last is unknown */
    size_t got;    /* bytes in `into` */
    struct bytes answer;

    void (*ended)(struct http_call *, enum outcome, const struct report *);
    void *of_http; /* private, between begin and ended */
};

struct http *http_new(const struct http_settings *);
void http_free(struct http **); /* no request may be in progress */

void http_begin(struct http *, struct http_call *);
void http_cancel(struct http *, struct http_call *);

/* A response header, or NULL. Only valid within `ended`. */
const char *http_header(const struct http_call *, const char *name);

/*
 * Parse a date like "Fri, 24 May 2013 00:00:00 GMT" to seconds since the epoch. Returns -1 for an
 * invalid date, a date before the epoch, or a year with more than four digits.
 */
int64_t http_date(const char *text);

/* Fill in the fds to poll. Only ever shortens the timeout. */
int http_watch(struct http *, struct pollfd *, int limit, int *timeout_ms);
void http_turn(struct http *);

/* Begin a request and wait for the end; `ended` is not called. */
enum outcome http_do(struct http *, struct http_call *, struct report *);

#endif
