#ifndef ACTORS_JOURNAL_CLUSTER_NODE_H
#define ACTORS_JOURNAL_CLUSTER_NODE_H
/*
 * node - the journal in a cluster (actors/cluster/cluster.h).
 *
 *     node.c      the node's facts, and the state of the backups that all nodes share
 *     leader.c    the members, and what waits for the members
 *     standby.c   a session with the leader: rows arrive, and the cursor goes back
 *     mirror.c    one row becomes a change of this journal
 *
 * For the leader, a standby is a backup at a worker. But the standby passes each row through its own
 * journal, with the leader's numbers. So every node always has the files and the catalog of a
 * primary. A takeover is an ordinary start, and each backup goes on from its cursor.
 *
 * The **stable** position is an end of the catalog that all members have reached. Every later leader
 * has these rows. Later rows may vanish with their leader, so no backup gets such a row.
 *
 * The **base** of a node is the last stable position that the node has reached itself. A session
 * begins there: the standby gets the leader's later rows, and asks about its own later rows.
 */
#include "actors/backup/item.h"
#include "actors/journal/journal.h"
#include "base/path_locks.h"
#include "base/system/fiber.h"

#include <uthash.h>

struct journal;
struct op;

/* Numbers in the catalog. */
#define NODE_BASE "node/base"
#define NODE_TOKEN "node/token"
#define CLUSTER_ID "cluster"

enum { BEAT_MS = 200 };

/* The leader's numbers for the row of a change at a standby. */
struct stamp {
    uint64_t position; /* 0: no row; UINT64_MAX: the leader has no row, so the row goes */
    uint64_t seq, changed_ns;
    enum change_kind kind; /* of the row; the change may have another kind */
    bool is_awaited;       /* a client's change, in its order for the path */
};

struct node {
    struct leader *leader;   /* or NULL */
    struct standby *standby; /* or NULL */
    uint64_t beat_ms;        /* of the next NODE */
    uint64_t left;           /* of the last SHARED */
    uint64_t failed_ms;      /* when the primary's disk last failed; or 0 */
};

/* node.c */
enum outcome node_open(struct journal *, bool is_forced, struct report *); /* before the recovery */
void node_close(struct journal *);
uint64_t node_work(struct journal *); /* returns the next due time */
uint64_t node_draw_token(void);
void node_share(struct journal *, unsigned backup); /* a SHARED */
void node_take_shared(struct journal *, const struct message_shared *, struct view facts);
void on_members(void *, struct envelope *);

/* leader.c; only with `leader` */
struct leader *leader_new(void);
void leader_free(struct leader **);
void leader_take_members(struct journal *, const uint64_t tokens[NODES_MAX]);
const uint64_t *leader_wanted_members(const struct leader *);
void leader_hear_follow(struct journal *, unsigned backup, const struct message_follow *);
void leader_hear_progress(struct journal *, unsigned backup, const struct message_progress *);
void leader_work(struct journal *, bool is_beat);
void leader_share(struct journal *); /* before a checkpoint commits */
bool leader_is_cut_off(const struct leader *);
bool leader_is_alone(const struct leader *); /* for so long that changes are refused */
/* DONE: every member has the change with this last row. RETRY: wait. REFUSED: the wait is over. */
enum outcome leader_judge(struct journal *, uint64_t position, bool with_all_earlier,
    struct report *);

/* leader.c; for any journal */
bool leader_defers(const struct journal *); /* new changes must wait */
bool leader_awaits(const struct journal *,
    unsigned backup);                                       /* a standby gets each change at once */
bool leader_lacks(const struct journal *, unsigned backup); /* a standby that is no member */
uint64_t leader_stable(const struct journal *);
/* True: the message has rows that are not stable yet, and goes to the backup later. */
bool leader_holds_back(struct journal *, unsigned backup, const struct message *,
    struct body *take);

/* One OFFER at a standby, until its RESULT. */
struct mirror {
    struct path_lock lock;      /* first: the grant hands back a pointer to it */
    UT_hash_handle hh;          /* by number, in the order of arrival */
    uint64_t number;            /* also the request of its change, and the ticket of its PULL */
    struct mirror *prev, *next; /* in `granted` */
    struct journal *journal;
    struct item item;
    struct message_offer offer; /* without its views */
    char *other;                /* `moves_to` or `former_path` of the OFFER; or NULL */
    struct body body;
    struct message_progress floor; /* the cursor stays here until the end */
    uint64_t moved_ms;             /* the last progress on the disk; 0: not begun */
    bool is_last_attempt;          /* take the row even without its content */
    struct report lack;            /* why the row must come again; or an empty text */

    /* The PULL. */
    struct blocking place;
    struct bytes received;
    bool has_news;
};

/* standby.c; only with `standby` */
struct standby *standby_new(struct journal *);
void standby_free(struct standby **);
void standby_start_rows(struct journal *); /* before the group commit */
void standby_work(struct journal *, bool is_beat);
void standby_committed(struct journal *);
void standby_post(struct journal *, struct message, struct body *take); /* to the leader */
void standby_note_aside(struct journal *, const char *path, uint64_t size);
void standby_end_row(struct journal *, uint64_t number, enum outcome, const struct report *);
void on_leader_message(void *, struct envelope *);

/* mirror.c */
fiber_job mirror_row; /* leads to standby_end_row() */
void mirror_take_piece(struct mirror *, const struct message_piece *, struct view bytes);
void mirror_note_rows(struct journal *, const struct op *); /* rows_note() for a stamped change */

#endif
