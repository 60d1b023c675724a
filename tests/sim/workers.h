#ifndef TESTS_SIM_WORKERS_H
#define TESTS_SIM_WORKERS_H

/*
 * workers - programs on machines of their own, each with the disk of one backup.
 *
 *     server ══ a network that delays, cuts and parts ══ worker ──▶ /d1/copy
 *
 * It is the product's knarr-worker but for its main().  Whoever looks after that machine starts it
 * again when it has ended.
 */

#include <stdint.h>

#define WORKERS_ENDPOINT "tcp://127.0.0.1:1935"

void workers_start(void); /* in each life of the server */
void workers_calm(void);  /* nothing happens to them any more */

/* What `chance` says happens to the network of one of them for so long, or to its machine. */
void workers_disturb_network(uint64_t chance, uint64_t lasts_ms);
void workers_disturb_machine(uint64_t chance, uint64_t lasts_ms);

/* A disk is about to be changed: the machine whose turn it is may end here, and then this does not return. */
void workers_change(void);

#endif
