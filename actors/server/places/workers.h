#ifndef ACTORS_SERVER_PLACES_WORKERS_H
#define ACTORS_SERVER_PLACES_WORKERS_H

/*
 * workers - connects places on workers.  A worker connects to the running server.  Without a
 * server, the worker connects to the command that needs the place.
 */

#include "actors/server/places/workspace.h"
#include "actors/worker/hub.h"
#include "conf/conf.h"

struct workers {
    struct hub *hub; /* NULL: no place is on a worker, or the server has the hub */
    char *address;   /* of the server's hub, for other programs of the same user */
};

bool workers_are_expected(const struct conf *); /* standbys count as workers */
/* `is_served`: a server runs.  Further calls are harmless. */
enum outcome workers_reach(struct workers *, const struct conf *, bool is_served, struct report *);
/* The same for a command.  Without a server, also waits until the workers have connected. */
enum outcome workers_visit(struct workers *, const struct conf *, bool is_served, struct report *);
/* Call after all handles are closed. */
void workers_leave(struct workers *);

/*
 * Access to all places for one command, with or without a server.  Places on workers keep a server
 * from starting until visit_close().
 */
struct visit {
    struct workspace workspace;
    struct workers workers;
};

enum outcome visit_open(struct visit *, const struct conf *, struct report *);
void visit_close(struct visit *); /* call after all handles are closed */

#endif
