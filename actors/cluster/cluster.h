#ifndef ACTORS_CLUSTER_CLUSTER_H
#define ACTORS_CLUSTER_CLUSTER_H
/*
 * cluster - elects the leader of a cluster through etcd.
 *
 * Each server of a cluster is a *node*. The leader serves the clients, and the others, the
 * standbys, follow it. A *member* is a node that has every acknowledged change. etcd holds these
 * keys:
 *
 *     /knarr/NAME/record       the members: the nodes that have every acknowledged change
 *     /knarr/NAME/leader       the name of the leader; goes with the leader's lease
 *     /knarr/NAME/nodes/NODE   the facts of a running node; go with the node's lease
 *     /knarr/NAME/disks/NODE   the node has had the cluster's files; stays
 *
 * etcd has no file name and no content, and no write passes through etcd. Three rules keep every
 * acknowledged change, whatever the clocks do:
 *
 *     1. A change waits for every member.                    actors/journal/feed/leader.h
 *     2. Only a member can lead.                             role.c
 *     3. A node stops following before the node leads.       actors/server/node.c
 *
 * A member is a name and a token. The token is a random number in the node's catalog. So a new disk
 * or a lost catalog does not inherit the membership.
 *
 * Among the members, the node with the most changes leads. The other nodes then only go forward,
 * and fetch no file that an unacknowledged change has replaced.
 *
 * Whatever etcd answers, the election keeps three invariants, and asserts them:
 *
 *   - A node asks for the leader's key only together with a record that names it as a member.
 *   - A leader lets the router serve, and changes the members, only if its last read shows the
 *     leader's key with its own name and lease, and a record with itself as a member.
 *   - A process that runs as the leader never campaigns, and makes no move after it has resigned.
 */
#include "base/outcome.h"
#include "conf/cluster.h"

enum { NO_NODE = NODES_MAX };

struct record {
    uint64_t id;                 /* of the cluster; 0: etcd has no record */
    uint64_t version;            /* grows with each change of the members */
    uint64_t term, since_s;      /* the number of the newest leader, and its election */
    uint64_t members[NODES_MAX]; /* the tokens; 0: no member */
    unsigned successor;          /* should lead next; or NO_NODE */
    bool is_forced;              /* the operator has chosen the only member */
    bool is_first;               /* the only member acknowledges alone, until the members change */
    uint64_t promotion;          /* as in MEMBERS */
};

struct node_facts {
    bool is_running;
    uint64_t cluster; /* whose files the node has; or 0 */
    uint64_t version; /* the newest record that the node has seen */
    bool was_member;  /* in that record */
    uint64_t token;
    bool has_files;
    uint64_t left; /* changes that the node lacks, as the leader has last counted them */
    char fault[REPORT_TEXT_BYTES]; /* why another node should lead; or "" */
    bool served_alone, is_ahead;   /* as in NODE */
    uint64_t rank;                 /* the higher rank leads; 0 while the node sees a leader */
    uint64_t key_id;               /* of the cluster key */
};

/* The keys of a cluster at one moment. Nodes are in the order of the configuration. */
struct cluster {
    unsigned count;
    struct record record;
    struct node_facts nodes[NODES_MAX];
    bool had_files[NODES_MAX];
    unsigned leader;                           /* NO_NODE: none, or not in this configuration */
    uint64_t leader_lease;                     /* 0: no node leads */
    uint64_t record_revision, leader_revision; /* of etcd; 0: no such key */
    uint64_t revision;                         /* of etcd at the read */
};

/* ---- role.c: pure functions ---- */

/* What a node knows without etcd. */
struct local_state {
    unsigned node;
    uint64_t lease;
    bool leads;             /* this process runs as the leader */
    uint64_t leaderless_ms; /* the node has seen no leader for this time */
    bool has_seen_leader;   /* since the start of this process */
};

enum move {
    MOVE_WAIT,
    MOVE_FOLLOW,
    MOVE_BOOTSTRAP, /* write the first record, and campaign */
    MOVE_CAMPAIGN,  /* try to write the leader's key */
    MOVE_LEAD,      /* the node has that key */
    MOVE_HAND_OVER, /* to cluster_successor() */
    MOVE_STEP_DOWN, /* at once */
};

enum move cluster_move(const struct cluster *, const struct local_state *);
bool cluster_is_complete(const struct cluster *, unsigned node);   /* runs, and may lead */
bool cluster_is_foreign(const struct cluster *, unsigned node);    /* has other files */
bool cluster_has_other_key(const struct cluster *, unsigned node); /* than the leader */
bool cluster_is_set_back(const struct cluster *);                  /* etcd knows less than a node */
unsigned cluster_successor(const struct cluster *);                /* NO_NODE: the leader stays */
/* Make the node the only member. A node whose files no other node has will acknowledge alone. */
void cluster_keep_only(struct cluster *, unsigned node);
/* Explain why the node answers no client, with the remedy. NO_NODE: the whole cluster. */
void cluster_explain(const struct cluster *, const struct conf_cluster *, unsigned node,
    struct report *);

/* ---- record.c: each call blocks for at most a second. After RETRY, a write may still happen.  */

struct etcd;

void cluster_watch(struct etcd *, const struct conf_cluster *); /* for etcd_is_quiet() */
enum outcome cluster_read(struct etcd *, const struct conf_cluster *, struct cluster *,
    struct report *);
/*
 * Write `record`, unless the record or the leader has changed since the read (CONFLICT). With a
 * lease, this node also becomes the leader.
 */
enum outcome cluster_write(struct etcd *, const struct conf_cluster *, const struct cluster *,
    uint64_t lease, struct report *);
enum outcome cluster_publish(struct etcd *, const struct conf_cluster *, const struct node_facts *,
    uint64_t lease, struct report *);

/* ---- election.c ---- */

struct election_args {
    const struct conf *conf;
    uint64_t lease; /* of the election that has led to this process; 0 for a standby */
    uint64_t key_id;
};

extern const struct actor_kind election_actor;

/* ---- etcd_monitor.c: the argument is the struct conf ---- */

extern const struct actor_kind etcd_monitor_actor;

#endif
