#ifndef ACTORS_SERVER_WATCHDOG_H
#define ACTORS_SERVER_WATCHDOG_H

/*
 * watchdog - finds out whether the HTTP threads of a gateway still run.
 *
 *     server ──one byte──▶ first thread ──▶ second thread ──one byte: has it clients?──▶ server
 *
 * The ping has a socket of its own. A request to the gateway's port would reach only one thread,
 * and would have to wait if the gateway is merely full.
 *
 * We ping every few seconds while the gateway has clients. Otherwise both sides sleep, until the
 * listener signals a new connection with SIGIO, or somebody asks for the verdict.
 */

#include <stdbool.h>
#include <stdint.h>

/* Start with `socket` = -1. */
struct watchdog {
    int socket;
    int listener;    /* not owned; stays open until watchdog_stop() */
    bool is_wanted;  /* another ping */
    unsigned waits;  /* intervals that have begun since the unanswered ping; 0: none is open */
    uint64_t due_ms; /* the end of the interval */
};

/* Returns the gateway's end of the socket, for struct inheritance; or -1 with errno. */
int watchdog_start(struct watchdog *, int listener);
void watchdog_stop(struct watchdog *);

void watchdog_wake(struct watchdog *);
/* Returns the longest time until the next call in ms; -1: no limit. */
int watchdog_work(struct watchdog *);
bool watchdog_has_expired(const struct watchdog *);

#endif
