#ifndef ACTORS_WORKER_WORKER_H
#define ACTORS_WORKER_WORKER_H

/*
 * worker - runs one backup actor, and carries its messages to the server (actors/worker/hub.h).
 *
 * The worker connects to the server, and reconnects by itself. At the end of a connection the actor
 * closes its place. The actor locks its directory. So a successor waits for a worker that was given
 * up, even if that worker is frozen in the middle of a change.
 *
 * The place is a directory. The index of its manifest is in /.knarr-index there. The place also
 * has the addresses of a cluster's nodes (servers.h).
 */

#include "backends/backend.h"
#include "conf/conf.h"

struct worker_args {
    const char *server; /* "tcp://knarr.example.com:1935"; for a cluster, a list with commas */
    const char *backup; /* name in the server's configuration */
    const struct backend_kind *kind;
    struct backend_args backend;
    /* Key files of the worker and of the server, from `knarr access keygen`; or NULL. */
    const char *key, *server_key;
    /*
     * Only for a standby: the journal takes the rows, and the backup actor only answers reads. The
     * mailbox is "leader", and a LEADER there names the server.
     */
    const struct cluster_key *node_key;
    struct conf *region; /* the worker's configuration, if it has `s3_api`; else NULL */
    const char *config;  /* the path of the worker's configuration; or NULL */
    uint64_t rate;       /* bytes a second in each direction; 0: no limit */
    int stop;            /* the worker stops when the descriptor is readable */
};

/* Run until stopped, and return DONE.  Fails with a report if the worker cannot start. */
enum outcome worker_run(const struct worker_args *, struct report *);

#endif
