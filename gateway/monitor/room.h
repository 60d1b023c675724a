#ifndef GATEWAY_MONITOR_ROOM_H
#define GATEWAY_MONITOR_ROOM_H

/*
 * room - the free space of a local place.
 *
 * A job asks the file system, because a disk may hang.  Each place has at most one job at a time.
 */

#include "conf/conf.h"
#include "gateway/http/jobs.h"

#include <stdatomic.h>

struct room {
    struct job job;
    const char *place; /* a local directory, or NULL */
    atomic_bool is_asked;
    atomic_uint_fast64_t free_bytes, total_bytes; /* total 0: unknown */
};

void room_init(struct room *, const struct conf_backend *);
/* Starts a job that updates the numbers.  While a disk hangs, total_bytes is 0. */
void room_ask(struct room *, struct jobs *);

#endif
