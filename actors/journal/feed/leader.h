#ifndef ACTORS_JOURNAL_FEED_LEADER_H
#define ACTORS_JOURNAL_FEED_LEADER_H

/*
 * leader - in a cluster, keeps the promise that every *member* has every acknowledged change, so
 * that any member can take over (actors/cluster/cluster.h). The leader feeds its standbys like
 * backups, and keeps one of these states for each:
 *
 *     ABSENT ──FOLLOW──▶ ASKING ──is no member──▶ CATCHING_UP ──has the last row──▶ IN_STEP
 *        ▲                                                                             │
 *        └──────────────────────────── the session ends ───────────────────────────────┘
 *
 * A standby that catches up takes rows in any order, and may have half of a move. So the standby
 * gives up its membership first. A standby in step gets each change whole, and the change waits for
 * the standby. Only then does it become a member. To get it there, the leader slows its clients
 * down (throttle.h).
 *
 * The router keeps the lock of a path during that wait, so the content stays. Large content goes to
 * the standbys before the change (changes/stage_copies.h).
 *
 * An absent member stops all changes. That member leaves as soon as another standby is in step, and
 * not earlier: if the leader is the node in trouble, the member must be able to take over.
 *
 * A standby that is ahead (core/terms.h) stays in ASKING, and loses its membership only as an
 * absent member would. The first node of a cluster has no other member yet, and so waits for no
 * standby.
 *
 * The *stable* position is the end of the catalog that all members have reached (cluster/node.h).
 */

#include "actors/journal/core/context.h"

/* For any journal. */
uint64_t leader_draw_token(void);                               /* random, and not 0 */
bool leader_defers(const struct journal *);                     /* new changes must wait */
bool leader_awaits(const struct journal *, unsigned backup);    /* a standby in step */
bool leader_lacks(const struct journal *, unsigned backup);     /* a standby that is no member */
bool leader_is_behind(const struct journal *, unsigned backup); /* a standby that is ahead */
uint64_t leader_acknowledged_seq(const struct journal *);       /* the newest of this term; or 0 */

/* Only for a leader. */
struct leader *leader_new(void);
void leader_free(struct leader **);
unsigned leader_first_standby(const struct journal *);
void leader_take_follow(struct journal *, unsigned backup, const struct message_follow *);
bool leader_has_admitted(const struct journal *, unsigned backup); /* the standby gets rows */
void leader_take_members(struct journal *, const uint64_t tokens[NODES_MAX], bool is_first);
const uint64_t *leader_wanted_members(const struct leader *); /* for etcd */
bool leader_is_cut_off(const struct journal *);               /* no standby in step answers */
bool leader_is_first(const struct leader *);                  /* and acknowledges alone */
bool leader_is_alone(const struct journal *); /* for so long that changes are refused */
enum outcome leader_refuse_alone(struct report *);
void leader_charge(struct journal *, uint64_t rows, uint64_t bytes); /* as in throttle.h */
bool leader_prepay(struct journal *, unsigned backup, uint64_t bytes, uint64_t *paid_bytes);
void leader_note_acknowledged(struct journal *, uint64_t seq);
void leader_save_stable(struct journal *); /* before a checkpoint commits */
enum outcome leader_confirm(struct journal *, uint64_t position, bool with_all_earlier,
    struct report *); /* position 0: only check that a change could be confirmed */

/* The steps of each turn, in this order (cluster/node.c). */
uint64_t leader_find_silent(struct journal *); /* the set of standbys that do not answer */
bool leader_choose_members(struct journal *);  /* true: etcd must get other members */
void leader_advance_stable(struct journal *);
/* Answer an asking standby that is no member, or is ahead. True: the caller sends this FEED. */
bool leader_admit(struct journal *, unsigned backup, struct message_feed *);
void leader_announce_stable(struct journal *); /* with the next OFFERED */
void leader_review_writable(struct journal *); /* for leader_defers() */
void leader_send_stable(struct journal *);     /* messages that have waited for their position */

#endif
