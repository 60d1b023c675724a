#ifndef TESTS_SIM_BUCKET_SERVICE_H
#define TESTS_SIM_BUCKET_SERVICE_H

/*
 * service - a simulated object store that answers our backend's requests like S3.
 *
 *     PUT /b1/copy/a    If-Match: ...    ──▶ 200    ETag: "..."
 *
 * http.c decides the order of requests, and delivers the answers.
 */

#include "backends/s3/request/http.h"
#include "tests/sim/bucket/objects.h"

/* A request. Owns its memory, because the sender may be gone. */
struct service_request {
    enum http_method method;
    unsigned place;
    char *key;      /* NULL: a request for the bucket */
    char *query;    /* as received */
    char **headers; /* "name: value"; ends with NULL */
    struct bytes body;
    uint64_t came_ns; /* since the epoch: the time of authentication */
};

enum { ANSWER_FIELDS_MAX = LABELS_MAX + 8 };

struct answer {
    int status; /* 0: no answer yet */
    struct field {
        char *name, *value;
    } fields[ANSWER_FIELDS_MAX];
    size_t field_count;
    struct bytes body;
};

void service_request_read(struct service_request *, const struct http_call *);
void service_request_free(struct service_request *);
const char *service_request_header(const struct service_request *, const char *name);
char *service_request_value(const struct service_request *,
    const char *name); /* of the query; free it; or NULL */
bool service_request_has(const struct service_request *, const char *name);

void answer_field(struct answer *, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void answer_text(struct answer *, const char *format, ...) __attribute__((format(printf, 2, 3)));
void answer_refuse(struct answer *, int status, const char *code);
void answer_free(struct answer *);

void service_answer(const struct service_request *, struct answer *);

/* service_list.c */
void service_list(const struct service_request *, struct answer *);

/* service_uploads.c: multipart uploads, and the list of unfinished uploads */
void service_uploads(const struct service_request *, struct answer *);
void service_list_uploads(const struct service_request *, struct answer *);

/* Shared by the files of the service. */
bool service_refuses(const struct service_request *,
    struct answer *);                          /* a condition of the request fails */
struct view service_copy(struct view content); /* a permanent copy */
void service_label(struct object *, const struct service_request *);
/*
 * Return the source of a copy.  If the source is missing or differs, refuse the request and return
 * NULL.
 */
const struct object *service_source(const struct service_request *, struct answer *);
/* Apply a range like "bytes=0-99".  Return false if the content has no byte in the range. */
bool range_take(const char *range, struct view *content);

/* "Fri, 24 May 2013 00:00:00 GMT", and "2013-05-24T00:00:00.000Z" in listings. */
enum { DATE_BYTES = 40 };
void date_print(uint64_t ns, const char *format, char text[DATE_BYTES]);
#define DATE_HEADER "%a, %d %b %Y %H:%M:%S GMT"
#define DATE_LISTED "%Y-%m-%dT%H:%M:%S.000Z"

#endif
