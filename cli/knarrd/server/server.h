#ifndef CLI_KNARRD_SERVER_SERVER_H
#define CLI_KNARRD_SERVER_SERVER_H

/*
 * server - the running actors, and the order of their start.
 *
 *     serve.c         the primary's store, the reader, replication, the router
 *     replication.c   the journal, and a store and a replica for each backup
 *     reload.c        replaces replication, while the rest continues
 *
 * Only the supervisor uses this structure, in the program's first thread.
 */

#include "actors/router/router.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/places/workers.h"
#include "cli/knarrd/places/workspace.h"
#include "cli/knarrd/server/caches.h"
#include "cli/knarrd/server/http.h"
#include "cli/knarrd/server/schedule.h"

struct server {
    struct conf *conf; /* in use */
    const char *named; /* the argument of --config, or NULL */
    struct workspace workspace;
    struct workers workers;
    struct known_places places;
    uint64_t since;              /* change numbers continue above this number */
    struct backend_args primary; /* as a tiered place */
    struct bucket_lease *lease;  /* NULL: the primary is not in a bucket */
    struct actor *renewer;       /* renews the lease; or NULL */

    struct http http[GATEWAYS];
    struct schedule schedule;

    struct inbox *inbox;
    int signals;
    bool is_stopping;  /* after a signal */
    bool wants_reload; /* after SIGHUP */

    struct team *team; /* the actors on the way of a write */
    struct actor *stores[1 + BACKUPS_MAX];
    struct actor *replicas[BACKUPS_MAX]; /* serve reads from backups */
    struct actor *reader, *journal, *router;
    struct actor *encryption;       /* NULL: the primary is not encrypted */
    struct router_args router_args; /* the router reads them again after a reload */

    /* replication.c */
    struct actor **late; /* did not stop in time, and may hang for ever */
    size_t late_count;
    bool was_replaced;

    /* reload.c */
    struct caches caches;   /* open while the stores are replaced */
    struct envelope **told; /* from the old journal: the waiting clients */
    size_t told_count;
    uint64_t *asked; /* requests for a reload that came during a reload */
    size_t asked_count;
    uint64_t pause;             /* number of the last pause */
    struct acceptance accepted; /* for the next start of replication; or an empty name */
};

/* serve.c */
/*
 * Waits for one message.  NULL: a timeout, or a signal.  A FATAL message becomes RETRY, with the
 * reason.
 */
enum outcome server_hear(struct server *, int timeout_ms, struct envelope **, struct report *);
enum outcome server_start_store(struct server *, size_t number, const struct conf_backend *,
    struct report *);
void server_set_router_args(struct server *);
/* The file descriptors for all places, without those for clients. */
uint64_t server_descriptors_needed(const struct conf *);
/* REFUSED: the limit of file descriptors is too low. */
enum outcome server_check_descriptors(const struct conf *, struct report *);

/* replication.c */
/* Returns after the recovery of the journal.  After a failure, the started actors stay. */
enum outcome replication_start(struct server *, struct report *);
/* Actors that do not stop in time are left behind. */
void replication_stop(struct server *, uint64_t by_ms);
/* True if all late actors have ended. */
bool replication_await_late(struct server *, uint64_t by_ms);

/* reload.c */
/*
 * Reads the configuration and uses it.  `request`: the router's number for the client's request, or
 * 0.  Not DONE: the server must end.
 */
enum outcome reload(struct server *, uint64_t request, struct report *);
/* Also lets a backup use the current content of its place. */
enum outcome reload_accepting(struct server *, const struct message_take_place *, struct report *);

#endif
