#ifndef ACTORS_JOURNAL_CLUSTER_NODE_H
#define ACTORS_JOURNAL_CLUSTER_NODE_H

/*
 * node - the journal in a cluster (actors/cluster/cluster.h).
 *
 *     node.c      the node's facts for the election; the leader's work (with feed/leader.h)
 *     shared.c    the state of the backups that all nodes share
 *     keys.c      the keys of the workers
 *     settings.c  the settings that differ between the nodes
 *     buckets.c   the buckets that a standby could not use after a failover
 *     standby.c   a session with the leader: rows arrive, and the cursor goes back
 *     mirror.c    one row becomes a change of this journal
 *     downloads.c content from the leader, with a row or before its row
 *
 * For the leader, a standby is a backup at a worker. But the standby passes each row through its
 * own journal, with the leader's numbers. So every node always has the files and the catalog of a
 * primary. A failover is an ordinary start, and each backup goes on from its cursor.
 *
 * The **stable** position is an end of the catalog that all members have reached. Every later
 * leader has these rows. Later rows may vanish with their leader, so no backup gets such a row.
 *
 * The **base** of a node is the last stable position that the node has reached itself. A session
 * begins there: the standby gets the leader's later rows, and asks about its own later rows.
 * The standby sets those rows aside, unless the node is ahead (core/terms.h).
 */

#include "actors/journal/core/context.h"
#include "base/health/assess.h"

/* node.c */
enum outcome node_open(struct journal *, bool is_forced, struct report *); /* before the replay */
void node_replayed(struct journal *); /* before the first checkpoint */
void node_close(struct journal *);
uint64_t node_work(struct journal *); /* returns the next due time */
void node_save(struct journal *);     /* before a checkpoint commits */
void on_members(void *, struct envelope *);
void on_node_report(void *, struct envelope *);
void on_service_state(void *, struct envelope *);
struct service_facts node_own_services(const struct journal *); /* points into the journal */
/* For the leader's verdict. The facts point into `differences`, and into the journal. */
struct node_health node_assess(struct journal *, unsigned node, struct report *differences);

/* keys.c */
void on_share_keys(void *, struct envelope *);

/* standby.c; only for a standby */
void standby_start_rows(struct journal *); /* before the group commit */
void standby_committed(struct journal *);
void standby_post(struct journal *, struct message, struct body *take); /* to the leader */
void on_leader_message(void *, struct envelope *);

#endif
