#ifndef TESTS_SIM_WORKERS_H
#define TESTS_SIM_WORKERS_H

/*
 * workers - programs on separate machines, each with the disk of one backup.
 *
 *     server ══ a network with delays, cuts and partitions ══ worker ──▶ /d1/copy
 *
 * A worker is the real knarr-worker, except for main(). The machine restarts a worker that has
 * ended.
 */

#include <stdint.h>

#define WORKERS_ENDPOINT "tcp://127.0.0.1:1935"

void workers_start(void); /* in each run of the server */
void workers_calm(void);  /* ends the faults of workers */

/*
 * Let the workers notice the server's stop, and end their sessions. Until then, a worker's newest
 * recovery point may be only in the intake log, and the checker reads recovery points from the
 * manifest.
 */
void workers_finish(void);

/* Disturb the network or the machine of a worker for `lasts_ms`. `chance` selects the fault. */
void workers_disturb_network(uint64_t chance, uint64_t lasts_ms);
void workers_disturb_machine(uint64_t chance, uint64_t lasts_ms);

/*
 * Count a change of a disk, before the change.  Do not return if the current machine crashes here.
 */
void workers_change(void);

#endif
