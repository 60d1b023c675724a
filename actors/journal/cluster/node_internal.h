#ifndef ACTORS_JOURNAL_CLUSTER_NODE_INTERNAL_H
#define ACTORS_JOURNAL_CLUSTER_NODE_INTERNAL_H

/*
 * node_internal - the state of a node, and of a row at a standby.
 */

#include "actors/backup/transfer/transfer.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/primary/primary.h"

enum { BEAT_MS = 200 };

struct node {
    uint64_t beat_ms; /* of the next NODE */
    uint64_t left;    /* of the last SHARED */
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
    struct body body;
    struct message_progress floor; /* the cursor stays here until the end */
    uint64_t moved_ms;             /* the last progress on the disk; 0: the disk has no work */
    bool is_last_attempt;          /* take the row even without its content */
    struct report failure;         /* why the row must come again; or an empty text */

    struct blocking place;
    struct pulls *pulls; /* of the standby */
    struct partials *partials;
};

/* shared.c */
void shared_send(struct journal *, unsigned backup);
void shared_take(struct journal *, const struct message_shared *, struct view facts);

/* standby.c */
struct standby *standby_new(struct journal *);
void standby_free(struct standby **);
void standby_work(struct journal *, bool is_beat);
void standby_note_aside(struct journal *, const char *path, uint64_t size);

/* mirror.c */
fiber_job mirror_row; /* leads to standby_end_row() */

#endif
