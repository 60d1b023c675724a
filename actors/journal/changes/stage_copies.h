#ifndef ACTORS_JOURNAL_CHANGES_STAGE_COPIES_H
#define ACTORS_JOURNAL_CHANGES_STAGE_COPIES_H

/*
 * stage_copies - in a cluster, brings large content to the standbys before its change has a row. On
 * the leader, that content waits in a *stage*, a temporary file on the primary (staging.c).
 *
 *     the leader's stage ──COPY_STAGE──▶ each standby pulls ──RESULT──▶ STAGED ──▶ COMMIT ──▶ OFFER
 *
 * During the copy, the change has no row and no position, and an upload has no lock. So no client
 * sees the file, no other path waits, and a standby that reconnects is complete at once. The row
 * then travels like the row of a small file.
 *
 * No guarantee depends on the copy, because a standby that lacks the content pulls it with the row.
 * cluster/downloads.c is the standby's side.
 */

#include "actors/journal/core/context.h"

/* A durable stage of the leader. */
struct stage {
    uint64_t ticket;
    const char *path, *owner;
    const char *former_path; /* of a move; else NULL */
    const char *from;        /* of an assembly; else NULL */
    struct view parts;       /* of an assembly; else empty */
    uint64_t size;           /* of the whole file, like the hash */
    uint8_t hash[CONTENT_HASH_BYTES];
    uint64_t head; /* not 0: the stage has only the bytes from here on */
    uint8_t tail_hash[CONTENT_HASH_BYTES];
};

struct stage_copies *stage_copies_new(const struct stage *); /* its texts must stay valid */
void stage_copies_free(struct stage_copies **);
/* Ask the standbys that lack the stage. RETRY: wait. REFUSED: the change must fail. */
enum outcome stage_copies_work(struct journal *, struct stage_copies *, struct report *);
void stage_copies_take_result(struct journal *, struct stage_copies *, unsigned backup,
    const struct message_result *);
/* Tell the standbys that no change will use the stage. For any journal. */
void stage_copies_drop(struct journal *, uint64_t ticket);

#endif
