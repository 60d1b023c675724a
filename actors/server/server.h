#ifndef ACTORS_SERVER_SERVER_H
#define ACTORS_SERVER_SERVER_H

/*
 * server - the running actors, and the order of their start.
 *
 *     serve.c         the catalog, the reader, replication, encryption, policy, router
 *     replication.c   the journal, the verifier, and an actor for each backup
 *     reload.c        the change to the next configuration
 *     restart.c       the change to the next process
 *     handoff.c       what that process inherits
 *     recovery.c      recoveries and drills
 *     promotion.c     a backup becomes the primary
 *     node.c          the role in a cluster
 *
 * Only the *supervisor* uses this structure. That is the program's first thread, which starts and
 * stops the actors, the gateways and the watchers of folders.
 */

#include "actors/gateways/gateways.h"
#include "actors/journal/journal.h"
#include "actors/router/router.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/workers.h"
#include "actors/server/places/workspace.h"
#include "actors/server/reload_report.h"
#include "actors/server/serve.h"

struct server {
    struct conf *conf; /* in use; during a reload, with `next` */
    struct serve_options options;
    struct workspace workspace;
    struct workers workers;
    struct known_places places;
    uint64_t since; /* change numbers continue above this number */
    const struct backend_kind *primary_kind;
    struct backend_args primary;
    struct bucket_lease *lease; /* NULL: the primary is not in a bucket */
    struct actor *renewer;      /* renews the lease; or NULL */

    struct gateway_process gateways[GATEWAYS];
    struct watcher_child *watchers;
    struct bytes service_state; /* the last SERVICE_STATE, packed */

    struct inbox *inbox;
    int signals;
    bool is_stopping;   /* after a signal, or for the next process */
    bool is_restarting; /* for other settings of the encryption, or for a promotion */
    bool is_ending;     /* after a signal */
    bool wants_reload;  /* after SIGHUP */

    struct catalog *catalog;            /* the journal writes; the router and the reader read */
    struct actor *backups[BACKUPS_MAX]; /* by slot; NULL for a worker */
    struct actor *frozen;               /* reads the versions of a promoted primary; or NULL */
    struct actor *reader, *verifier, *journal, *encryption, *policy, *router, *recovery;
    struct router_args router_args; /* the router reads them again after a reload */

    /* node.c */
    struct {
        char name[NODE_NAME_BYTES];
        struct cluster_key key;
        struct message_role role; /* of this process; with `has_next_role`, of the next process */
        bool has_next_role;
        struct actor *election;
        struct actor *etcd_monitor; /* of a leader */
        struct thread *link;        /* of a standby */
        struct wakeup *stop;        /* for the link */
    } node;

    struct envelope *promotable; /* promotion.c: the request that has stopped the server; or NULL */

    /* handoff.c */
    json_t *handoff; /* from the last process, or for the next one; else NULL */

    /* replication.c */
    struct actor **late; /* did not stop in time, and may hang for ever */
    size_t late_count;

    /* reload.c */
    struct envelope **requests; /* RELOAD and ACCEPT that wait, the oldest first */
    size_t request_count;
    uint64_t request;                   /* the router's number for the reload in progress, or 0 */
    bool keeps_coverage, may_restart;   /* as in its RELOAD */
    struct reload_report reload_report; /* of that reload */
    struct acceptance accepted;         /* by that reload; or an empty name */
};

/* serve.c */
/*
 * Wait for one message.  NULL: a timeout, or a signal.  A FATAL message becomes RETRY, with the
 * reason.
 */
enum outcome server_receive(struct server *, int timeout_ms, struct envelope **, struct report *);
/*
 * Start missing gateways and watchers, and report their state. Returns the longest time until the
 * next call; -1: no limit. A SIGIO asks for a call, too.
 */
int server_supervise(struct server *);
/* Take the lease of a primary in a bucket. `is_forced`: from another server, for an operator. */
enum outcome server_take_lease(struct server *, bool is_forced, struct report *);
/* Wait for the checkpoint that a FINISH has requested. False: the journal has not made it. */
bool server_await_finish(struct server *);
void server_forbid_dumps(void);
size_t server_connections_max(const struct conf *);
/* The file descriptors for all places, without those for clients. */
uint64_t server_descriptors_needed(const struct conf *);
/* REFUSED: the limit of file descriptors is too low. */
enum outcome server_check_descriptors(const struct conf *, struct report *);

/* watchers.c */
/* Start and end watchers as the configuration says. Returns `wait_ms`, or a shorter time. */
int watchers_supervise(struct server *, int wait_ms);
void watchers_reap(struct server *, pid_t ended, int status);
const char *watchers_notifier_failure(const struct server *); /* or "" */
void watchers_stop(struct server *);
/* Leave the folders' watchers running, and describe them for watchers_take_over(). */
json_t *watchers_hand_over(struct server *);
void watchers_take_over(struct server *, json_t *);

/* handoff.c */
void handoff_collect(struct server *);     /* before the stop */
char *handoff_pass(const struct server *); /* right before the exec: "NAME=value", or NULL */
void handoff_take(struct server *);        /* before any thread or child starts */
void handoff_end(struct server *);         /* before the router starts */

/* node.c */
enum outcome node_take_role(struct server *, const char *name,
    struct report *); /* before any actor */
/* For a preflight: check the disk of the node with this host name, if there is such a node. */
enum outcome node_check_disk(const struct conf *, struct report *);
enum outcome node_start(struct server *, struct report *);
void node_stop_link(struct server *);
char *node_pass_role(const struct server *); /* to the next process: "NAME=value", or NULL */

/* restart.c */
/* REFUSED: `next` changes more than the encryption, or the next process could fail to start. */
enum outcome restart_check(const struct server *, struct conf *next, struct report *);
/* REFUSED: ov.conf has any change at all, or the next process could fail to start. */
enum outcome restart_check_unchanged(const struct server *, struct report *);
_Noreturn void restart_execute(const struct server *); /* after the stop */

/* recovery.c: pass a DRILL on. The first drill starts the actor. */
void server_drill(struct server *, struct envelope *);

/* promotion.c: the steps of a planned promotion. A step that fails clears `promotable`. */
void promotion_begin(struct server *, struct envelope **take_promotable);
void promotion_catch_up(struct server *); /* after the router's stop */
void promotion_stop_backups(struct server *);
/* After the stop of all backups. Not DONE: the promotion is half done, so the server must end. */
enum outcome promotion_end(struct server *, struct report *);

/* replication.c */
enum outcome replication_start_backups(struct server *, struct report *); /* in the empty slots */
/* Start the actors, and wait for the journal's replay. After a failure, started actors stay. */
enum outcome replication_start(struct server *, struct report *);
/*
 * Stop the actors of backups that `conf->next` does not continue, change to that configuration, and
 * start its new actors. Actors that do not stop in time are left behind.
 */
enum outcome replication_follow(struct server *, struct report *);
/* Stop the backups before a restart. One that hangs is left behind. False: that is `needed`. */
bool replication_stop_for_restart(struct server *, struct view needed);
/* True if all late actors have ended. */
bool replication_await_late(struct server *, uint64_t by_ms);

/* reload.c */
/* Take a message if it concerns a reload.  Not DONE: the server must end. */
enum outcome reload_receive(struct server *, struct envelope **, struct report *);
/* Begin the next wanted reload, unless a reload is in progress. */
void reload_work(struct server *);
void reload_fini(struct server *);

#endif
