#ifndef ACTORS_JOURNAL_CLUSTER_NODE_INTERNAL_H
#define ACTORS_JOURNAL_CLUSTER_NODE_INTERNAL_H

/*
 * node_internal - the state of the journal as a node of a cluster, shared by the files that node.h
 * lists. Each node sends its facts to the election at every heartbeat. A standby *mirrors* each row
 * of its leader, which means that it makes a change of its own from it.
 */

#include "actors/backup/transfer/transfer.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/primary/primary.h"

enum { HEARTBEAT_MS = 200 };

/* The last NODE_REPORT of a standby. */
struct node_report {
    uint64_t worker_keys;
    bool knows_acknowledged;
    struct report keys_failure;
    struct bytes settings, services, buckets;
    uint64_t buckets_ms; /* when `buckets` last changed */
};

struct node {
    uint64_t heartbeat_ms; /* of the next NODE */
    uint64_t left;         /* changes that this node lacks, by the last SHARED */
    struct partials partials;
    bool is_ahead;             /* as in the last FEED */
    uint64_t acknowledged_seq; /* the newest acknowledged change of the present term; or 0 */
    uint64_t logged_ms;        /* of the last ACKNOWLEDGED */
    uint64_t reported;         /* a hash of the last NODE_REPORT and its session */
    struct bytes services;     /* the supervisor's last SERVICE_STATE, packed */

    /* keys.c */
    struct {
        struct bytes set; /* as in the node's copy */
        uint64_t seq;     /* `worker_keys` in SHARED */
        bool is_asked;    /* a request wants a new seq, even for the same set */
        uint64_t due_ms;  /* of the next work on the directory */
        struct report failure;
        struct keys_request *requests; /* the oldest first */
    } keys;

    /* settings.c */
    struct bytes settings;                /* of this node, as in NODE_REPORT */
    uint64_t settings_epoch, settings_ms; /* of the last collection */

    struct bucket_probes *probes; /* buckets.c */

    /* Only at the leader. */
    struct node_report reports[NODES_MAX];
    uint64_t other_keys; /* as in MEMBERS */
};

/* One OFFER at a standby, until its RESULT. */
struct mirror {
    struct path_lock lock;      /* first: the grant hands back a pointer to it */
    UT_hash_handle hh;          /* by number, in the order of arrival */
    uint64_t number;            /* also the request of its change */
    struct mirror *prev, *next; /* in `granted` */
    struct journal *journal;
    struct item item;
    struct message_offer offer; /* without its views */
    char *other;                /* `moves_to` or `former_path` of the OFFER; or NULL */
    struct bytes redirect;      /* of the OFFER */
    struct body body;
    struct message_progress floor; /* the cursor stays here until the end */
    uint64_t moved_ms;             /* the last progress on the disk; 0: the disk has no work */
    bool is_last_attempt;          /* take the row even without its content */
    struct report failure;         /* why the row must come again; or an empty text */

    struct blocking place;
    struct downloads *downloads; /* of the standby */
};

/* node.c */
/* Return the report of a standby that follows this leader. Any other report may be out of date. */
const struct node_report *node_current_report(const struct journal *, unsigned node);
struct message_acknowledged node_acknowledged(struct journal *); /* also if not durable yet */
/* Call when the terms have changed. True: the operator has given up acknowledged changes. */
bool node_join_term(struct journal *);

/* shared.c */
void shared_send(struct journal *, unsigned backup);
uint64_t shared_common_seq(struct journal *, struct view facts); /* the last change of both nodes */
void shared_send_to_all(struct journal *);
void shared_take(struct journal *, const struct message_shared *, struct view facts);

/* keys.c */
enum outcome node_keys_open(struct journal *, struct report *);
void node_keys_close(struct journal *);
void node_keys_leave_cluster(struct journal *);
bool node_keys_have_changed(struct journal *); /* since the node has left its cluster */
void node_keys_work(struct journal *);
enum outcome node_keys_take(struct journal *, struct view facts, struct report *);
void node_keys_note_change(struct journal *, uint64_t seq); /* in the leader's term */
void node_keys_report(struct journal *, struct message_node_report *);

/* settings.c */
#define NODE_SETTINGS "setting/" /* in the catalog, before "NODE/NAME" */
void settings_work(struct journal *);
void settings_record(struct journal *, unsigned node, struct view settings);
void settings_compare(struct journal *, unsigned node, struct report *differences);

/* buckets.c */
void buckets_work(struct journal *);
void buckets_close(struct journal *);
void buckets_pack_failures(const struct journal *, struct bytes *); /* for a NODE_REPORT */
/* At the leader: find a failure in the report that is the standby's own. */
struct message_bucket_failure buckets_find_failure(const struct journal *,
    const struct node_report *);

/* standby.c */
struct standby *standby_new(struct journal *);
void standby_free(struct standby **);
void standby_work(struct journal *, bool is_heartbeat);
uint64_t standby_open_session(const struct standby *); /* 0: no session is open */
void standby_add_result(struct journal *, struct message_result);
void standby_note_aside(struct journal *, const char *path, uint64_t size);

/* downloads.c */
struct downloads *downloads_new(struct journal *);
void downloads_free(struct downloads **);
void downloads_begin(struct downloads *, bool leader_has_keys); /* with a session */
void downloads_cancel(struct downloads *);                      /* with the end of the session */
void downloads_work(struct downloads *);
bool downloads_hang(const struct downloads *, uint64_t since_ms); /* on this node's disk */
void downloads_take_piece(struct downloads *, struct envelope *);
void downloads_take_request(struct downloads *, const struct message_copy_stage *,
    struct body *take_parts);
/* Run a transfer. The caller sets at least the place and the item. */
enum outcome download_to_file(struct downloads *, struct transfer *, struct change,
    struct report *);
enum outcome download_to_memory(struct downloads *, struct transfer *, struct bytes *,
    struct report *);
/* Move staged content of the op's file, from `head` on, to the path. False: no such content. */
bool download_take_staged(struct downloads *, struct blocking, const struct op *, uint64_t head,
    const char *path);

/* mirror.c */
/* Return true if this node has an intact file with this hash at the path. */
bool mirror_has_content(struct journal *, struct blocking, const char *path, struct view hash);
fiber_job mirror_row; /* leads to standby_end_row() */

#endif
