#ifndef TESTS_BACKENDS_SUPPORT_CALLS_H
#define TESTS_BACKENDS_SUPPORT_CALLS_H

/*
 * calls - backends/s3/request/http.h without a network: requests wait in a list.
 *
 * A fake service answers the requests and defines http_turn(), http_header() and http_date().
 */

#include "backends/s3/request/http.h"

struct http {
    struct http_call *calls; /* a list, linked through of_http */
};

struct http_call *calls_take(struct http *); /* a waiting call, or NULL */

#endif
