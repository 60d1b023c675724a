#ifndef TESTS_SIM_SERVICE_H
#define TESTS_SIM_SERVICE_H

/*
 * service - what object stores answer, as S3 does for all that our backend asks of it.
 *
 *     PUT /b1/copy/a    If-Match: ...    ──▶ 200    ETag: "..."
 *
 * What was asked in which order, and who gets the answer, is http.c's.
 */

#include "backends/s3/request/http.h"
#include "tests/sim/objects.h"

/* With memory of its own: who asked may have gone. */
struct asked {
    enum http_method method;
    unsigned place;
    char *key;      /* NULL: the bucket is meant */
    char *query;    /* as it came */
    char **headers; /* "name: value", and NULL behind the last */
    struct bytes body;
    uint64_t came_ns; /* since the epoch: then the service looks who asks */
};

enum { ANSWER_FIELDS_MAX = LABELS_MAX + 8 };

struct answer {
    int status; /* 0: there is none yet */
    struct field {
        char *name, *value;
    } fields[ANSWER_FIELDS_MAX];
    size_t field_count;
    struct bytes body;
};

void asked_read(struct asked *, const struct http_call *);
void asked_free(struct asked *);
const char *asked_header(const struct asked *, const char *name);
char *asked_value(const struct asked *,
    const char *name); /* of the query; NULL: it has none; free it */
bool asked_has(const struct asked *, const char *name);

void answer_field(struct answer *, const char *name, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void answer_text(struct answer *, const char *format, ...) __attribute__((format(printf, 2, 3)));
void answer_refuse(struct answer *, int status, const char *code);
void answer_free(struct answer *);

void service_answer(const struct asked *, struct answer *);

/* service_list.c */
void service_list(const struct asked *, struct answer *);

/* service_uploads.c: of an object in parts; and of those that are not there yet */
void service_uploads(const struct asked *, struct answer *);
void service_list_uploads(const struct asked *, struct answer *);

/* What the files of the service share. */
bool service_refuses(const struct asked *, struct answer *); /* what is there is not what it says */
struct view service_keep(struct view content);               /* a copy that stays */
void service_label(struct object *, const struct asked *);
/* What is to be copied; NULL, and it is refused, if that is not there, or is another one. */
const struct object *service_source(const struct asked *, struct answer *);
/* "bytes=0-99" of the content; false if it has none of them. */
bool range_take(const char *range, struct view *content);

/* "Fri, 24 May 2013 00:00:00 GMT", and "2013-05-24T00:00:00.000Z" in listings. */
enum { DATE_BYTES = 40 };
void date_print(uint64_t ns, const char *format, char text[DATE_BYTES]);
#define DATE_HEADER "%a, %d %b %Y %H:%M:%S GMT"
#define DATE_LISTED "%Y-%m-%dT%H:%M:%S.000Z"

#endif
