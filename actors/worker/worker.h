#ifndef ACTORS_WORKER_WORKER_H
#define ACTORS_WORKER_WORKER_H

/*
 * worker - keeps the files of a backup, and executes the server's requests.
 *
 * The worker connects to the server (actors/worker/hub.h), and reconnects by itself.  A session ends with
 * its connection, and its requests end with the session.  An evicted worker therefore changes no
 * file behind the back of the server or of a successor.
 *
 * The backend must have the trait ENDS_AT_ONCE: a directory, or memory.  The server relies on answers
 * in the order of execution (RUNS_IN_ORDER).
 */

#include "backends/backend.h"

struct worker_args {
    const char *server; /* "tcp://knarr.example.com:1935" */
    const char *backup; /* name in the server's configuration */
    const struct backend_kind *kind;
    struct backend_args backend;
    /* Key files of the worker and of the server, from `knarr keygen`; or NULL. */
    const char *key, *server_key;
    bool packs;    /* compress the connection */
    uint64_t rate; /* bytes a second in each direction; 0: no limit */
    int stop;      /* the worker stops when the descriptor is readable */
};

/* Run until stopped, and return DONE.  Fails with a report if the worker cannot start. */
enum outcome worker_run(const struct worker_args *, struct report *);

#endif
