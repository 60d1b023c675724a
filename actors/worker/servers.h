#ifndef ACTORS_WORKER_SERVERS_H
#define ACTORS_WORKER_SERVERS_H

/*
 * servers - the endpoints at which a worker looks for its server, in turn.
 *
 * These are the endpoints of its configuration, and the nodes that a cluster's leader has named in
 * its ADMIT. The configured ones always stay, because only the operator knows about NAT or a tunnel.
 * A single server names no nodes, and the last list stays: it may be a node that serves alone.
 *
 * A service cannot write its configuration, so the list is a file in the place, /.knarr-servers:
 *
 *     tcp://storage.example.com:1935       the setting "server" when the list arrived
 *     a:1935,b:1935,c:1935
 *
 * The list counts only while that setting is unchanged. Otherwise a worker that the operator has
 * pointed at a recovered server could return to the old nodes, which have the same key.
 *
 * A list gives nobody any rights, because the peer at each address must prove the server's key.
 */

#include "base/view.h"

#include <czmq.h>

struct servers {
    zlist_t *endpoints; /* the current one first */
    char *configured;   /* with commas */
    const char *place;  /* NULL: take no list */
    char *nodes;        /* "HOST:PORT,..."; or NULL */
    bool is_unsaved, has_warned;
};

/* `place` must stay valid. It is NULL for a worker without keys, which could not trust a node. */
void servers_init(struct servers *, struct view configured, const char *place);
void servers_fini(struct servers *);

size_t servers_count(const struct servers *);
const char *servers_current(const struct servers *); /* "": there is none */
void servers_advance(struct servers *);

/* Take the list of the server at the current endpoint. An invalid list changes nothing. */
void servers_learn(struct servers *, struct view nodes);
/* Store a new list. Call it again and again, because the disk may be full, or not mounted yet. */
void servers_save(struct servers *);

#endif
