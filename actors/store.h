#ifndef ACTORS_STORE_H
#define ACTORS_STORE_H

/*
 * store - the actor that keeps one place up to date: the primary's, or a
 * backup's, here or in a worker far away.  It is the same actor everywhere.
 *
 *     hears   APPLY FLUSH         from the journal
 *             STAGE STAGE_DATA    from the router (the primary's only)
 *             CHUNK               from the reader, after its own FETCH
 *     says    APPLIED FLUSHED STAGE_ROOM STAGED FETCH
 *             OPENED              to the replica, where clients read this backup
 *
 *             APPLY ──▶ waiting ──▶ running ──▶ applied ──▶ APPLIED
 *                   a barrier before?  │  fetching   flush, once for many
 *                                      └──any failure──▶ APPLIED retry|refused
 *
 * Changes begin in the order in which they are heard and may overlap; one that
 * is a barrier overlaps with none.  A backup says done when the change is
 * durable; the primary when it is applied, because the journal carries it.
 *
 * The content of a PUT comes with it, or is fetched from the primary as it is
 * by then: by state, not by history.  If it is gone there, it goes here; if it
 * is a directory there, it is made one here.
 */

#include "actors/actor.h"
#include "actors/judge.h"
#include "actors/loan.h"
#include "backends/backend.h"
#include "conf/conf.h"

/*
 * A backup that cannot be opened does not keep the store from starting: every
 * APPLY is answered with the reason until it can.  After a failed flush, what
 * was not durable is answered with RETRY, and the place is opened anew.
 */

struct store_args {
    uint64_t number; /* 0 the primary, else 1 + the backup's index; comes back in APPLIED */
    const struct backend_kind *kind;
    struct backend_args backend;
    const struct known_places *places; /* to judge its place by; NULL: any place is right */
    const struct backend_kind *primary_kind;
    struct backend_args
        primary; /* to look there, if `places` is given; its strings stay the caller's */
    uint64_t flush_delay_ms; /* how long an applied change waits for others behind it; 0: not */
    uint64_t flush_items;    /* or until so many wait */
    const struct conf *conf; /* its policies say what it does not get, even if asked to fetch it */
    bool has_replica;        /* which hears when the place is open */
    struct loan *loan;       /* the primary's: where it lends its handle; or NULL */
};

extern const struct actor_kind store_actor;

/* APPLY.kind: see actors/prune.h; and actors/offload.c */
enum { APPLY_PRUNE = 100, APPLY_KEEP, APPLY_SWEEP, APPLY_NOTE };

/* With the kind of a COMMIT, a PROMISE and an APPLY: its body is sealed (base/seal.h). */
#define BODY_IS_SEALED (UINT64_C(1) << 8)

/* Where a backup keeps content that is not on the primary, whatever the file is called. */
enum { KEPT_PATH_BYTES = 40 };
#define KEPT_MADE_UP (UINT64_C(1) << 62) /* from here on it is no change's number, but a time */
void kept_path(char path[KEPT_PATH_BYTES], uint64_t kept);

/* The mailbox of a store: "store/0" is the primary's. */
enum { STORE_NAME_BYTES = 32 };
void store_name(char name[STORE_NAME_BYTES], uint64_t number);

#endif
