#ifndef ACTORS_SERVER_SCHEDULE_H
#define ACTORS_SERVER_SCHEDULE_H

/*
 * schedule - starts `knarr verify --repair` every `repair_interval_s`, as an ordinary client.
 *
 * The output replaces {workspace}/.knarr/repair.log at the end of a run. The time of that file is
 * the end of the last run, so a restart neither delays nor repeats a run.
 */

#include "conf/conf.h"

#include <sys/types.h>

struct schedule {
    pid_t child;       /* 0: no run is in progress */
    uint64_t ended_ms; /* clock_ms() at the end of the last run of this server; 0: none */
};

/* Starts a run that is due. Returns `timeout_ms` (-1: none), or less if the next run is earlier. */
int schedule_keep(struct schedule *, const struct conf *, int timeout_ms);
/* Call for each child process that has ended. */
void schedule_reap(struct schedule *, const struct conf *, pid_t ended, int status);
void schedule_stop(struct schedule *); /* kills a run; does not wait */

#endif
