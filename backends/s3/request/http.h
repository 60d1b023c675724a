#ifndef BACKENDS_S3_REQUEST_HTTP_H
#define BACKENDS_S3_REQUEST_HTTP_H

/*
 * http - a blocking HTTP client for buckets and for Vault: one request at a time, on a connection
 * that stays open.
 *
 * libcurl does the work. The simulator and the tests replace http.c by fake services.
 */

#include "base/bytes.h"
#include "base/outcome.h"
#include "base/pace.h"

#include <stdatomic.h>
#include <stdint.h>
#include <strings.h>

/* The report for a request that was not sent because its `fence_ms` had passed. */
#define HTTP_FENCE_ENDED "the bucket answers too slowly to show that no other server has taken it"

struct http;

struct http_settings {
    const char *ca_file; /* trusted CAs, as PEM; NULL: the system's CAs */
    bool is_direct;      /* ignore $http_proxy and its like */
    uint64_t connect_ms;
    uint64_t stall_ms; /* fail if no byte is acknowledged or received for so long; 0: never */
};

enum http_method { HTTP_GET, HTTP_HEAD, HTTP_PUT, HTTP_POST, HTTP_DELETE, HTTP_METHODS };

extern const char *const http_methods[HTTP_METHODS]; /* "GET" */

/* A request and its response. Start with a zeroed struct, and end with http_call_fini(). */
struct http_call {
    enum http_method method;
    const char *url;
    const char *const *headers; /* "Name: value", NULL-terminated; or NULL */
    struct view body;

    /*
     * The buffer for the body of a 2xx response. If NULL, the body goes to `answer`, as for every
     * other status. A body longer than `capacity` ends REFUSED. With `takes_start` the request ends
     * DONE instead, and the connection is closed.
     */
    void *into;
    size_t capacity;
    bool takes_start;
    size_t answer_max;   /* the limit for `answer`, in bytes */
    uint64_t silence_ms; /* replaces stall_ms once the server has the whole request; or 0 */
    struct pace *pace;   /* for the body, and for the bytes in `into`; or NULL */
    bool needs_lease;    /* no byte leaves without a valid lease (base/system/lease.h) */
    /*
     * The end of our right to change the bucket (struct fence in backends/backend.h), as
     * clock_boot_ms(); or NULL. No byte leaves after it. A body waits until another thread advances
     * that time, unless its last bytes are already in the kernel. Then the request is cut off.
     */
    const _Atomic uint64_t *fence_ms;
    _Atomic uint64_t *received_ms; /* gets clock_ms() whenever bytes arrive; or NULL */

    int status;        /* 200; 0 without a response */
    unsigned sent;     /* times sent; the result of all but the last is unknown */
    size_t got;        /* bytes in `into` */
    bool is_congested; /* our bytes have waited for seconds on the line */
    struct bytes answer;
    struct bytes fields; /* the response headers: name, NUL, value, NUL, ... */
    atomic_bool is_cancelled;
};

struct http *http_new(const struct http_settings *);
void http_free(struct http **);

/*
 * Send the request and wait for the response. DONE means a response with any status. RETRY means no
 * response. REFUSED means that a response is impossible: the URL is invalid, or the server's
 * identity is wrong. Redirects are not followed. A request is repeated only if the server had
 * closed the connection: see `sent`.
 */
enum outcome http_do(struct http *, struct http_call *, struct report *);
/* From another thread: http_do() of this call ends at once, with RETRY. */
void http_cancel(struct http *, struct http_call *);

/*
 * Parse a date like "Fri, 24 May 2013 00:00:00 GMT" to seconds since the epoch. Returns -1 for an
 * invalid date, a date before the epoch, or a year with more than four digits.
 */
int64_t http_date(const char *text);

/* A response header, or NULL. */
static inline const char *
http_header(const struct http_call *call, const char *name)
{
    for (size_t at = 0; at < call->fields.length;) {
        const char *field = call->fields.at + at, *value = field + strlen(field) + 1;

        if (strcasecmp(field, name) == 0)
            return value;
        at += strlen(field) + strlen(value) + 2;
    }
    return NULL;
}

static inline void
http_call_fini(struct http_call *call)
{
    bytes_free(&call->answer);
    bytes_free(&call->fields);
}

/*
 * For implementations of http_do(): forget the last response; add a response header, unless NULL.
 */
static inline void
http_call_reset(struct http_call *call)
{
    call->status = 0;
    call->sent = 0;
    call->is_congested = false;
    call->got = call->answer.length = call->fields.length = 0;
}

static inline void
http_header_add(struct http_call *call, const char *name, const char *value)
{
    if (!value)
        return;
    bytes_add(&call->fields, (struct view){ name, strlen(name) + 1 });
    bytes_add(&call->fields, (struct view){ value, strlen(value) + 1 });
}

#endif
