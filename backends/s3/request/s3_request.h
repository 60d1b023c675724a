#ifndef BACKENDS_S3_REQUEST_S3_REQUEST_H
#define BACKENDS_S3_REQUEST_S3_REQUEST_H

/*
 * s3_request - sends one signed request to an S3 service, with retries. All files of the S3 backend
 * (backends/s3/s3_internal.h) reach the service through it. Each job (backends/s3/s3_job.h) has one
 * request at a time:
 *
 *     s3_request_header(s3_next_request(job), "range", "bytes=0-9");
 *     outcome = s3_send(job, HTTP_GET, key);      DONE for a 2xx response; else see job->report
 *     s3_response_etag(&job->request);            valid until the job's next request
 */

#include "backends/s3/request/http.h"
#include "backends/s3/request/s3_sign.h"

struct backend;
struct job;

enum { CODE_BYTES = 64 };

/* A service may support some conditions, and refuse others. */
enum s3_condition { NO_CONDITION, IF_ABSENT, IF_SAME, IF_SAME_DELETE, IF_SAME_SOURCE, CONDITIONS };

struct s3_request {
    struct backend *place;
    struct http_call http; /* the caller may set into, capacity, takes_start and pace */

    /* Optional, from the caller. */
    char *query; /* owned by the request */
    struct view body;
    char hash[SIGV4_HEX_BYTES]; /* of the body; "": not computed yet */
    /* The XML element that confirms success in a 2xx response. NULL: a PUT needs an ETag header. */
    const char *success_element; /* may have a wildcard */
    const char *tree;            /* of a batch delete: the prefix of all keys */
    bool makes_directory;        /* creates a directory, which concerns other changes, too */

    enum http_method method;
    enum s3_condition condition;
    bool is_host_style;        /* the host name has the bucket */
    bool is_expected_to_fail;  /* so a refusal is not repeated */
    bool accepts_encoding;     /* asks for the bytes as they are stored */
    char first_byte;           /* of a GET that only wants the headers */
    char md5[S3_MD5_BYTES];    /* of the body, if sent; else "" */
    char *key;                 /* NULL: a request for the bucket */
    uint64_t work_ms;          /* the service's work time, see s3_allow_work_bytes() */
    uint64_t silent_ms;        /* the time that we allow for it, which may be more */
    struct s3_header *headers; /* the caller's headers, plus the headers of this attempt */
    size_t header_count;
    char **lines; /* header lines of this attempt, NULL-terminated */
    char *url;
    unsigned identity_number; /* used to sign this attempt */
    int64_t skew_s;           /* used to sign this attempt */
    uint64_t number;          /* of this attempt */
    unsigned tries, lost_tries, timeouts;
};

/* Discard the job's last response, and return the empty next request. */
struct s3_request *s3_next_request(struct job *);
/* Add a header, unless its name exists: the service would refuse a signature over duplicates. */
void s3_request_header(struct s3_request *, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void s3_request_drop_header(struct s3_request *, const char *name);
const char *s3_request_value(const struct s3_request *, const char *name); /* or NULL */
/* Add a condition, unless the service keeps refusing it. The request may succeed without it. */
void s3_request_condition(struct s3_request *, enum s3_condition, const char *value);
/* Over TLS, send the body's MD5 without its SHA-256, unless the service has refused that. */
void s3_request_unsigned_body(struct s3_request *);
/*
 * After a successful upload: did the service receive the right bytes? The ETag shows
 * that. With a key of its own, a service reports another ETag, but such services compare the MD5.
 */
bool s3_body_is_verified(const struct s3_request *);
/* Extend the timeout by the time that the service needs to copy or join `bytes` bytes. */
void s3_allow_work_bytes(struct s3_request *, uint64_t bytes);
void s3_allow_work_ms(struct s3_request *, uint64_t work_ms); /* the same for other work */
/* Send the request, again while a retry may help. `key` NULL: a request for the bucket. */
enum outcome s3_send(struct job *, enum http_method, const char *key);
/* Keep the response during further requests of the job. The caller must call s3_request_fini(). */
struct s3_request s3_take_response(struct job *);
void s3_request_fini(struct s3_request *);

/*
 * s3_next_request() and s3_send() in one call. For s3_send_find and s3_send_delete, a missing
 * object is DONE.
 */
enum outcome s3_send_query(struct job *, enum http_method, const char *key, char *take_query);
enum outcome s3_send_find(struct job *, enum http_method, const char *key, bool *exists);
enum outcome s3_send_delete(struct job *, const char *key);
enum outcome s3_send_put(struct job *, const char *key, struct view body);

static inline bool
s3_request_is_read(const struct s3_request *request)
{
    return request->method == HTTP_GET || request->method == HTTP_HEAD;
}

static inline bool
s3_request_is_copy(const struct s3_request *request)
{
    return s3_request_value(request, "x-amz-copy-source");
}

/* Does the request create an object, or begin an upload in parts? */
static inline bool
s3_request_creates(const struct s3_request *request)
{
    return request->query ? request->method == HTTP_POST && strcmp(request->query, "uploads=") == 0
                          : request->method == HTTP_PUT;
}

/* The response body, unless `into` is set. */
static inline struct view
s3_response_body(const struct s3_request *request)
{
    return (struct view){ request->http.answer.at, request->http.answer.length };
}

/* The ETag of a successful response; else NULL. */
static inline const char *
s3_response_etag(const struct s3_request *request)
{
    return request->http.status / 100 == 2 ? http_header(&request->http, "ETag") : NULL;
}

/*
 * s3_window.c limits how many requests run at once. The limit, or *window*, narrows when the
 * service is overloaded, and widens after a success. window_enter() waits for a free slot: in
 * order, but retries first. False: the job is cancelled.
 */
bool window_enter(struct job *);
void window_leave(struct job *);
void window_narrow(struct backend *, const struct s3_request *);
void window_widen(struct backend *);

/*
 * s3_fence.c holds a change back until we know that the bucket is still ours (struct fence in
 * backends/backend.h). These functions concern the job's current request.
 */
bool fence_applies(const struct job *);
bool fence_blocks(const struct job *);  /* the fence has ended, or is about to */
enum outcome fence_await(struct job *); /* until it no longer blocks */
/* The fence is renewed between these two calls, if the request is a change. */
void fence_begin_request(struct job *);
void fence_end_request(struct job *);
bool fence_is_look(const struct job *); /* is this the job that renews the fence? */
void fence_free(struct backend *);

/* s3_refusal.c: the meaning of an error response. */
enum { RETRIABLE = 1, THROTTLED = 2, SKEWED = 4, NAMES_REGION = 8, EXPIRED = 16 };
struct refusal {
    char code[CODE_BYTES], message[160], region[CODE_BYTES]; /* from the service, or "" */
    unsigned how;                                            /* flags: possible remedies */
};
/*
 * Parse the error in a response. False if the response is a success. A long response may start as a
 * success and then end with an error, or be cut off. A response may also come from a proxy in front
 * of the service.
 */
bool refusal_read(const struct s3_request *, struct refusal *);
enum outcome refusal_report(const struct backend *, const struct s3_request *,
    const struct refusal *, struct report *);
/* Append the missing permission, if any, to the report. */
void refusal_add_permission(const struct s3_request *, struct report *);
/* `other` is the same request, sent to BUCKET.HOST. Append its answer if the error code differs. */
void refusal_add_other(const struct s3_request *, const struct s3_request *other, struct report *);
bool refusal_has_known_code(const struct s3_request *); /* that says what is wrong */
/* Adopt the service's clock, whichever clock is wrong. False if the clocks already agree. */
bool refusal_sets_clock(struct backend *, const struct s3_request *);

/*
 * s3_fallback.c: after the last attempt of a request, learn from its outcome, or try another way.
 */
enum outcome fallback_run(struct job *, enum outcome);
/* Return the bucket that a listing at BUCKET.HOST names, on the heap; or NULL. */
char *fallback_bucket_at_host(struct job *);
bool fallback_allows(const struct backend *, enum s3_condition);
/* For s3_fallback.c: send without any fallback; and send the job's current request again. */
enum outcome s3_send_plain(struct job *, enum http_method, const char *key);
enum outcome s3_repeat(struct job *);

/* s3_identity.c: DONE when credentials are known. The job may have to search for credentials. */
enum outcome identity_await(struct job *);
/* Handle a refusal of the credentials. True: the next attempt may have new credentials. */
bool identity_refused(struct backend *, const struct s3_request *, const struct refusal *);
void identity_free(struct backend *);

/* Background requests, whose result is ignored. */
void s3_delete_in_background(struct backend *, const char *key, char *take_query);
void s3_put_in_background(struct backend *, const char *key, char *take_text);

#endif
