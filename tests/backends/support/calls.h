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
/* Let the handle work until it needs more time. */
void calls_turn(struct backend *);

#endif
