#ifndef ACTORS_SERVER_PLACES_WORKERS_H
#define ACTORS_SERVER_PLACES_WORKERS_H

/*
 * workers - gives the server or a command access to the places on workers. A worker connects to the
 * hub (actors/worker/hub.h) of the running server. Without a server, the command that needs the
 * place opens a hub of its own.
 */

#include "actors/server/places/workspace.h"
#include "actors/worker/hub.h"
#include "conf/conf.h"

struct workers {
    struct hub *hub; /* NULL: no place is on a worker, or the server has the hub */
    char *address;   /* of the server's hub, for other programs of the same user */
};

bool workers_are_expected(const struct conf *); /* standbys count as workers */
/* Open a hub; or, with `is_served`, use the running server's hub. Further calls are harmless. */
enum outcome workers_open(struct workers *, const struct conf *, bool is_served, struct report *);
/*
 * Like workers_open(), for a command.  Without a server, also waits until the workers have
 * connected.
 */
enum outcome workers_open_and_wait(struct workers *, const struct conf *, bool is_served,
    struct report *);
/* Call after all handles are closed. */
void workers_close(struct workers *);

/*
 * Access to all places for one command, with or without a server.  Places on workers keep a server
 * from starting until place_access_close().
 */
struct place_access {
    struct workspace workspace;
    struct workers workers;
};

enum outcome place_access_open(struct place_access *, const struct conf *, struct report *);
void place_access_close(struct place_access *); /* call after all handles are closed */

#endif
