#ifndef TESTS_BACKENDS_ANSWERS_H
#define TESTS_BACKENDS_ANSWERS_H

/*
 * answers - a service that answers what a test says, and the time.  It is in place of backends/s3/request/http.c.
 *
 *     answers.to = f;                       f(call) is what the service says to that
 *     store = answers_open(bucket);
 *     answers_do(store, change, "x");       until it has ended
 */

#include "backends/backend.h"
#include "backends/s3/request/http.h"

/* What is NULL is not in the answer. */
struct said {
    int status; /* 0: there is none: the connection is lost */
    const char *tag, *type, *body;
    const char *date; /* in seconds since the epoch */
};

struct answers {
    struct said (*to)(const struct http_call *);
    struct said last; /* what http_header() looks at */
    unsigned asked;   /* how often */
    uint64_t now_ms;
    struct report report; /* of what ended last */
};

extern struct answers answers;

void answers_keep_time(void); /* as whoever opens a store does */
struct backend *answers_open(struct bucket *take);
void answers_close(struct backend **);
void answers_turns(struct backend *, uint64_t ms);
enum outcome answers_do(struct backend *, struct change, const char *content);
enum outcome answers_look(struct backend *, const char *path);
enum outcome answers_read(struct backend *, const char *path, char *into, size_t length);

#endif
