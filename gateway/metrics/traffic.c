#include "gateway/metrics/traffic.h"

#include "base/memory.h"
#include "gateway/metrics/exposition.h"

#include <stdatomic.h>
#include <stdio.h>

static const double bounds_s[] = { 0.001, 0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60 };
enum { BOUND_COUNT = sizeof bounds_s / sizeof *bounds_s };

struct traffic {
    atomic_uint_fast64_t ended[STATUS_COUNT]; /* by status */
    atomic_uint_fast64_t took[BOUND_COUNT + 1], took_ns;
    atomic_uint_fast64_t begun, done;
};

static const struct route *routes;
static size_t route_count;
static struct traffic *traffic; /* for each route, and then for the requests without a route */

void
traffic_start(const struct route *table, size_t count)
{
    routes = table;
    route_count = count;
    traffic = memory_new((count + 1) * sizeof *traffic);
}

static struct traffic *
traffic_of(const struct route *route)
{
    return &traffic[route ? (size_t) (route - routes) : route_count];
}

void
traffic_begin(const struct route *route)
{
    traffic_of(route)->begun++;
}

void
traffic_end(const struct route *route, int status, uint64_t took_ns)
{
    struct traffic *self = traffic_of(route);
    size_t bound = 0;

    while (bound < BOUND_COUNT && (double) took_ns > bounds_s[bound] * 1e9)
        bound++;
    self->took[bound]++;
    self->took_ns += took_ns;
    self->ended[(status ? status : CLIENT_LEFT) - STATUS_FIRST]++;
    self->done++;
}

/* ---- as metrics ------------------------------------------------------------------------------ */

static const char *
method_of(size_t i)
{
    return i < route_count ? routes[i].method : "";
}

static const char *
pattern_of(size_t i)
{
    return i < route_count ? routes[i].pattern : "";
}

static void
print_requests(struct bytes *out)
{
    static const char name[] = "openviking_http_requests_total";
    char status[12];

    exposition_metric(out, name, "counter",
        "HTTP requests that have ended. Status 499: the client left before the answer.");
    for (size_t i = 0; i <= route_count; i++)
        for (int s = 0; s < STATUS_COUNT; s++)
            if (traffic[i].ended[s] > 0) {
                snprintf(status, sizeof status, "%d", STATUS_FIRST + s);
                exposition_sample(out, name, (double) traffic[i].ended[s], "method", method_of(i),
                    "route", pattern_of(i), "status", status, NULL);
            }
}

static void
print_duration(struct bytes *out, size_t i)
{
    double count = 0;
    char bound[16];

    for (size_t b = 0; b <= BOUND_COUNT; b++) {
        count += (double) traffic[i].took[b];
        snprintf(bound, sizeof bound, "%g", b < BOUND_COUNT ? bounds_s[b] : 0);
        exposition_sample(out, "openviking_http_request_duration_seconds_bucket", count, "method",
            method_of(i), "route", pattern_of(i), "le", b < BOUND_COUNT ? bound : "+Inf", NULL);
    }
    exposition_sample(out, "openviking_http_request_duration_seconds_sum",
        (double) traffic[i].took_ns / 1e9, "method", method_of(i), "route", pattern_of(i), NULL);
    exposition_sample(out, "openviking_http_request_duration_seconds_count", count, "method",
        method_of(i), "route", pattern_of(i), NULL);
}

void
traffic_print(struct bytes *out)
{
    static const char inflight[] = "openviking_http_inflight_requests";

    print_requests(out);
    exposition_metric(out, "openviking_http_request_duration_seconds", "histogram",
        "From the headers of the request to the last byte of the answer.");
    for (size_t i = 0; i <= route_count; i++)
        if (traffic[i].done > 0)
            print_duration(out, i);
    exposition_metric(out, inflight, "gauge", "HTTP requests that have not ended.");
    for (size_t i = 0; i <= route_count; i++)
        if (traffic[i].begun > 0)
            exposition_sample(out, inflight, (double) (traffic[i].begun - traffic[i].done),
                "method", method_of(i), "route", pattern_of(i), NULL);
}
