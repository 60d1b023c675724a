#ifndef TESTS_BACKENDS_SUPPORT_CALLS_H
#define TESTS_BACKENDS_SUPPORT_CALLS_H

/*
 * calls - backends/s3/request/http.h without a network. A fake service defines http_do() and
 * http_date().
 */

#include "backends/backend.h"
#include "backends/s3/request/http.h"

/* For http_do(): send no response until the call is cancelled. */
enum outcome calls_hold(struct http *, struct report *);

struct pool *calls_pool(void); /* for the handles */
void calls_turn(void);         /* let all jobs work until they need more time */

/* One call of the S3 backend, in a job of its own. Set the first fields. */
struct errand {
    struct lookup lookup; /* the request is the one with a path */
    struct reading reading;
    struct change change;
    struct view content; /* repeated up to the size of the change */

    struct upload upload;
    struct fibers fibers;
    bool has_ended;
    enum outcome outcome;
    struct report report;
};

void errand_start(struct errand *, struct backend *);
void errand_stop(struct errand *); /* cancels the job, unless it has ended */

#endif
