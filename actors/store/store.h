#ifndef ACTORS_STORE_STORE_H
#define ACTORS_STORE_STORE_H

/*
 * store - the actor that keeps one place up to date: the primary's or a backup's, local or in a
 * remote worker. The actor is the same in all cases.
 *
 *     receives  APPLY FLUSH PACE    from the journal
 *               RECONFIGURE         from the journal (only the store of a backup)
 *               STAGE STAGE_DATA    from the router (only the primary's store)
 *               CHUNK               from the reader, after a FETCH
 *     sends     APPLIED FLUSHED STAGE_ROOM STAGED FETCH
 *               OPENED              to the replica, if clients read this backup
 *
 *             APPLY ──▶ waiting ──▶ running ──▶ applied ──▶ APPLIED
 *                   a barrier before?  │  fetching   flush, once for many
 *                                      └──any failure──▶ APPLIED retry|refused
 *
 * Changes begin in the order of arrival and may overlap; only a small awaited file may pass large
 * files. A barrier overlaps with no other change. A backup reports done when the change is durable.
 * The primary reports done when the change is applied, because the journal holds the change.
 *
 * The content of a PUT comes with the APPLY, or the store fetches the current file from the
 * primary. The store copies the state, not the history: if the path is gone on the primary, the
 * store removes the path. If the path is a directory there, the store makes a directory.
 */

#include "actors/place/judge.h"
#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "conf/conf.h"

/* The second names of files that are set aside; see store_aside.c. */
#define ASIDE_DIRECTORY "/" INTERNAL_PREFIX "-aside"
#define ASIDE_INFIX ".aside-"
enum { ASIDE_MODE = 0700 }; /* of ASIDE_DIRECTORY: a file may come from a private directory */
char *aside_name(const char *path, uint64_t version); /* in ASIDE_DIRECTORY; the caller frees it */

/*
 * The store starts even if a backup cannot be opened. Until the place opens, every APPLY is
 * answered with the reason. After a failed flush, changes that were not durable get RETRY, and the
 * store opens the place again.
 */

struct store_args {
    uint64_t number; /* 0: the primary; else 1 + the backup's serial number; returned in APPLIED */
    const struct backend_kind *kind;
    struct backend_args backend;
    const struct known_places *places; /* to verify the place; NULL: accept any place */
    const struct backend_kind *primary_kind;
    struct backend_args
        primary;             /* for lookups, if `places` is given; the caller keeps the strings */
    uint64_t flush_delay_ms; /* time that a flush waits for further changes; 0: no delay */
    uint64_t flush_items;    /* flush earlier if this many changes wait */
    const struct conf *conf; /* its policies exclude files, even if an APPLY asks for them */
    bool has_replica;        /* send OPENED to the replica */
};

extern const struct actor_kind store_actor;

/* Set flush_delay_ms and flush_items from `conf`. */
void store_args_set_flush(struct store_args *);

/* Further values of APPLY.kind: see actors/store/prune.h and actors/journal/redirect/offload.c. */
enum { APPLY_PRUNE = 100, APPLY_KEEP, APPLY_SWEEP, APPLY_NOTE, APPLY_PROVE, APPLY_MEND };

/*
 * A flag in the kind of a COMMIT, PROMISE or APPLY: the body is encrypted (base/crypto/cipher.h).
 */
#define BODY_IS_ENCRYPTED (UINT64_C(1) << 8)
/* Further flags, for appends: see transport/messages.def. */
#define IS_TAIL (UINT64_C(1) << 9)
#define IS_GROWING (UINT64_C(1) << 10)
#define KIND_FLAGS (BODY_IS_ENCRYPTED | IS_TAIL | IS_GROWING)

/* The mailbox of a store: "store/0" is the primary's. */
enum { STORE_NAME_BYTES = 32 };
void store_name(char name[STORE_NAME_BYTES], uint64_t number);

#endif
