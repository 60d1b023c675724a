#ifndef ACTORS_WORKER_HUB_INTERNAL_H
#define ACTORS_WORKER_HUB_INTERNAL_H

/*
 * hub_internal - the state of the hub (hub.h), shared by
 *
 *     hub.c           the loop
 *     hub_relay.c     messages between the server and the workers
 *     hub_session.c   sessions of workers
 *     hub_keys.c      keys, and the backup of each key
 *     hub_invitation.c, hub_history.c   `knarr-worker join`, and `knarr backup invite`
 *     hub_node_invitation.c             `knarr cluster join`
 */

#include "actors/runtime/connection_limit.h"
#include "actors/runtime/mailbox.h"
#include "actors/worker/hub.h"
#include "conf/authorized_keys.h"
#include "conf/conf.h"
#include "transport/link.h"

#include <czmq.h>

/* A worker's session, on one connection. */
struct session {
    struct session *prev, *next;
    struct link link;
    struct body peer;
    char *backup;
    char *key; /* the worker's public key; NULL without keys */
    uint64_t instance, received_ms, heartbeat_ms;
    bool is_assigned;   /* the worker has got an ASSIGN */
    bool has_duplicate; /* a second worker was refused and logged */
};

/* A backup whose worker has just ended.  A successor may be starting. */
struct expected_worker {
    struct expected_worker *prev, *next;
    uint64_t until_ms;
    char backup[];
};

struct hub {
    zactor_t *thread;
    zsock_t *workers, *proxies, *mailbox;
    struct outlet journal, reader, verifier, recovery; /* unconnected if no server runs */
    zactor_t *zap;                                     /* keeps the authenticator running */
    struct connection_limit *limit;
    struct conf *leader; /* held; or NULL */
    char *endpoint;      /* for workers, as bound; or NULL */
    char *invitations;   /* a leader's directory, for nodes */
    char *curve_dir;
    struct authorized_keys keys; /* contents of curve_dir */
    uint64_t keys_ms;            /* time of the next refresh */
    char **order;                /* names of backups, in the order of ov.conf */
    size_t order_count;
    pthread_mutex_t order_mutex;
    _Atomic bool was_reloaded;     /* so the keys must be checked before the next message */
    uint64_t ticket;               /* of the last ACCESS */
    uint64_t expects_all_until_ms; /* deadline for workers of the previous server */
    struct expected_worker *expected_workers;
    unsigned strays; /* stray messages since the last tick */
    struct session *sessions;
    struct assignment *assignments;
    struct forwarded *accesses;
    struct past_session *history;
    struct key_change *key_changes;
};

/* hub_relay.c */
void relay_to_worker(struct hub *, struct envelope **); /* may take the envelope */
void relay_to_server(struct hub *, struct session *, struct link_message *);
void relay_end(struct hub *, const struct session *, const char *reason);
void relay_tick(struct hub *); /* pass reads on, and answer for backups without a worker */
uint64_t relay_due_ms(const struct hub *); /* of the next tick; or UINT64_MAX */
void relay_free(struct hub *);

/* hub_session.c */
struct session *session_for(const struct hub *, const char *backup); /* or NULL */
void session_send_admit(struct hub *, const struct body *peer, const struct session *,
    const char *refusal); /* without a session and a refusal: a join has succeeded */
void session_receive(struct hub *, struct link_message *);
/* True if a worker may connect soon.  Requests then wait instead of failing. */
bool expects_worker(const struct hub *, const char *backup);
void sessions_free(struct hub *);
void sessions_tick(struct hub *);
void sessions_follow_reload(struct hub *);
/* Send data that waited for bandwidth.  Returns the time of the next call or tick; or UINT64_MAX. */
uint64_t sessions_pump(struct hub *);

enum { REASON_BYTES = 512 };
#define NODE_KEY "node" /* stands for the key of the cluster */
#define WRONG_KEY "its key is not allowed for that backup"

/* hub_keys.c */
void keys_begin(struct hub *);
void keys_use(struct hub *, const char *directory); /* or NULL */
void keys_end(struct hub *);
bool keys_is_node(const struct hub *, const char *backup); /* of the cluster that we lead */
/* True if the key (may be NULL) is valid for the backup; else sets the reason. */
bool keys_allow(struct hub *, const char *text, const char *backup, char reason[REASON_BYTES]);
/* Explain why the backup has no worker. */
void keys_explain(struct hub *, const char *backup, char reason[REASON_BYTES]);

/* hub_invitation.c */
/*
 * Exchange an invitation for a key, and answer the peer.
 * False: the key `text` (may be NULL) is no invitation for the backup.
 */
bool invitation_receive(struct hub *, const struct link_message *, const char *text,
    const char *address, const struct message_join *);
void key_changes_add(struct hub *, const struct envelope *); /* a command's SHARE_KEYS */
void key_changes_end(struct hub *, const struct message_keys_shared *);
void key_changes_free(struct hub *);

/* hub_node_invitation.c: handle any message of a peer whose key was an invitation for a node. */
void node_invitation_receive(struct hub *, struct link_message *, const char *key,
    const char *address);

/* hub_history.c */
/* Record a new session, or with `refusal` a worker of another version. The key may be NULL. */
void hub_history_add(struct hub *, const struct message_hello *, const char *key,
    const char *address, const char *refusal);
/* Return why a worker that still tries to get this backup is refused; or NULL. */
const char *hub_history_refusal(const struct hub *, const char *backup);
void hub_history_end(struct hub *, const struct session *);
void hub_history_answer(struct hub *, const struct envelope *); /* a FIND_WORKER */
void hub_history_free(struct hub *);

enum { WORKER_WAIT_MS = 1500 }; /* how long we expect a worker after the last one has ended */

#endif
