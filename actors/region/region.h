#ifndef ACTORS_REGION_REGION_H
#define ACTORS_REGION_REGION_H

/*
 * region - the actor that lets a worker answer S3 reads for the buckets that it serves. It stands
 * between the worker's connection and its backup, and runs the ordinary S3 gateway.
 *
 *                           S3 client ──▶ gateway ──passes on──────────▶ the server's S3 port
 *                                          │   ▲
 *                         STAT LIST READ   │   │ the board
 *                                   HOLD   ▼   │
 *     journal ══ link ══ worker ─────────▶ region ─────────▶ backup ──▶ the copies
 *        ▲    NEW_ROWS GRANT, and the        │    OFFER ...
 *        │    backup's messages              │
 *        └────────────── QUESTION ───────────┘
 *
 * The region has rows of its own, which the journal keeps up to date
 * (actors/journal/feed/regions.h), and reads the backup's copies. Four times a second it asks
 * whether it has everything. The gateway (gateway/region/region.h) sees on the board
 * (conf/gateway/board.h) how old the last answer is, and decides whether the rows may answer.
 *
 * Invariants:
 *
 *     1. The backup gets an OFFERED only after the region has the rows before it, or holds all
 *        paths. So a copy is never newer than the row that answers for it.
 *     2. Content is served only from a copy that is known to have the row's hash, and whose bytes
 *        were checked in this read.
 *     3. Every doubt ends in the cause ELSEWHERE, and the gateway then passes the request on.
 *     4. Rows, holds, the grant and the time of the last answer are committed together, and a HOLD
 *        is answered only afterwards. So a restart during an outage shows no older state.
 *
 * The store is only a cache. After any failure it is deleted, and the server fills it again.
 *
 *     region.c    the table of messages; the questions; the gateway's process
 *     requests.c  the gateway's sessions and requests
 *     copies.c    which copies are right; reads them
 *     arrivals.c  small objects that have no copy yet
 *     store.c     the rows, and what else outlives a restart
 *     holds.c     paths that are passed on until the rows have caught up
 */

#include "actors/runtime/actor.h"
#include "conf/conf.h"

struct region_args {
    struct conf *conf;  /* the worker's. The actor sets its endpoint and its domains */
    const char *backup; /* the mailbox of the backup actor */
    const char *relay;  /* the mailbox that forwards to the server */
};

extern const struct actor_kind region_actor;

#endif
