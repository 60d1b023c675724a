#ifndef GATEWAY_MONITOR_PACE_H
#define GATEWAY_MONITOR_PACE_H

/*
 * pace - the last hour of one backup, and its speed.
 */

#include <stddef.h>
#include <stdint.h>

enum {
    POINT_MS = 2000,
    POINT_COUNT = 3600 * 1000 / POINT_MS,
    PACE_POINTS = 60 * 1000 / POINT_MS, /* for the pace: the last minute */
};

struct point {
    uint64_t at_ms; /* clock_ms() */
    uint64_t lag_ms, pending, pending_bytes;
    uint64_t applied; /* since the server's start */
};

struct points { /* a ring */
    struct point at[POINT_COUNT];
    size_t count; /* number of all points so far */
};

struct pace {
    double changes_per_s;
    double bytes_per_s; /* speed of the shrinking backlog */
    double ends_in_s;   /* negative: unknown */
};

void points_add(struct points *, const struct point *);
/* 0 is the newest point.  NULL: no such old point. */
const struct point *points_back(const struct points *, size_t steps);

struct pace points_pace(const struct points *);

#endif
