#ifndef ACTORS_JOURNAL_CORE_TERMS_H
#define ACTORS_JOURNAL_CORE_TERMS_H

/*
 * terms - which acknowledged changes a node of a cluster has.
 *
 * A term is the time of one leader, or the time in which a node serves alone, and has a random id.
 * The catalog has the present term, and the last change of each earlier term:
 *
 *     a leader      term 7f3a: up to 120 ──▶ term 09c1: up to 4294967301 ──▶ term 5b2e
 *     a standby     the same, from its leader; and "change 4294967305 of 09c1 was acknowledged"
 *
 * This standby is **ahead**: its leader lacks an acknowledged change. Either the leader's disk was
 * set back, or the standby has served alone. Positions and seqs alone would not show that, because
 * both sides go on with higher numbers.
 */

#include "actors/journal/core/context.h"

#define TERM "term"             /* the id of the present term; also begins the names of all terms */
#define NEWEST_SEQ "newest_seq" /* as in struct journal */

/* End the present term at the newest change. The new id must be durable before its first change. */
void terms_begin(struct journal *, uint64_t id);
bool terms_has_changes(struct journal *); /* the present term */
/* Return true if this catalog's terms lack the change. */
bool terms_lack(struct journal *, struct message_acknowledged);

/* Return the last seq that this catalog has of the term with this name in another catalog; or 0. */
uint64_t terms_end_of(struct journal *, const char *name);

/* The newest change that this node knows to be acknowledged. */
struct message_acknowledged terms_acknowledged(struct catalog *);
void terms_note_acknowledged(struct catalog *, struct message_acknowledged);

#endif
