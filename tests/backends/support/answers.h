#ifndef TESTS_BACKENDS_ANSWERS_H
#define TESTS_BACKENDS_ANSWERS_H

/*
 * answers - a fake service with responses from the test, and a fake clock. Replaces
 * backends/s3/request/http.c.
 *
 *     answers.to = f;                       f(call) is the response to the call
 *     store = answers_open(bucket);
 *     answers_do(store, change, "x");       returns when the change has ended
 */

#include "backends/backend.h"
#include "backends/s3/request/http.h"

/* The response omits NULL fields. */
struct response {
    int status; /* 0: no response, the connection is lost */
    const char *tag, *type, *body;
    const char *date; /* in seconds since the epoch */
    const char *server, *delete_marker;
    bool is_held; /* no response, until the request is cancelled */
};

struct answers {
    struct response (*to)(const struct http_call *);
    unsigned asked; /* the number of requests */
    uint64_t now_ms;
    struct report report; /* of the last finished request */
};

extern struct answers answers;

void answers_keep_time(void); /* answers_open also does this */
struct backend *answers_open(struct bucket *take);
void answers_close(struct backend **);
void answers_turns(uint64_t ms);
enum outcome answers_do(struct backend *, struct change, const char *content);
enum outcome answers_look(struct backend *, const char *path);
enum outcome answers_read(struct backend *, const char *path, char *into, size_t length);

#endif
