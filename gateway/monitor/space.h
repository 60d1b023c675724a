#ifndef GATEWAY_MONITOR_SPACE_H
#define GATEWAY_MONITOR_SPACE_H

/*
 * space - measures the free space of a local primary or backup, for the monitor (monitor.h).
 *
 * A job asks the file system, because a disk may hang.  Each place has at most one job at a time.
 */

#include "conf/conf.h"
#include "gateway/core/jobs.h"

#include <stdatomic.h>

struct space {
    struct job job;
    const char *place; /* a local directory, or NULL */
    atomic_bool is_refreshing;
    atomic_uint_fast64_t free_bytes, total_bytes; /* total 0: unknown */
};

void space_init(struct space *, const struct conf_backend *);
/* Start a job that updates the numbers.  While a disk hangs, total_bytes is 0. */
void space_refresh(struct space *, struct jobs *);

#endif
