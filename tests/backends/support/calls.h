#ifndef TESTS_BACKENDS_SUPPORT_CALLS_H
#define TESTS_BACKENDS_SUPPORT_CALLS_H

/*
 * calls - backends/s3/request/http.h without a network: what was asked waits here.
 *
 * Whoever stands in for a service answers it: it has http_turn(), http_header() and http_date().
 */

#include "backends/s3/request/http.h"

struct http {
    struct http_call *calls; /* each names the next one in of_http */
};

struct http_call *calls_take(struct http *); /* one that waits, or NULL */

#endif
