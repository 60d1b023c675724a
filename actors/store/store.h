#ifndef ACTORS_STORE_STORE_H
#define ACTORS_STORE_STORE_H

/*
 * store - the actor that writes the primary's files.
 *
 *     receives  APPLY FLUSH                 from the journal
 *               STAGE STAGE_DATA UNSTAGE    from the router
 *               CHUNK                       from the reader, after a FETCH
 *     sends     APPLIED FLUSHED LEFT TOUCHED KEPT_ASIDE, STAGE_ROOM STAGED, FETCH
 *
 * A change is reported as soon as it is applied, because the journal holds the change. Its content
 * comes with the APPLY. Only a recall and a mend fetch content, which then comes from a backup.
 */

#include "actors/place/judge.h"
#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "conf/conf.h"

struct store_args {
    const struct backend_kind *kind;
    struct backend_args backend;
};

extern const struct actor_kind store_actor;

/* Further values of APPLY.kind: see store_jobs.c. */
enum { APPLY_NOTE = 100, APPLY_PROVE, APPLY_MEND, APPLY_RENEW };

/*
 * A flag in the kind of a COMMIT, PROMISE or APPLY: the body is encrypted (base/crypto/cipher.h).
 */
#define BODY_IS_ENCRYPTED (UINT64_C(1) << 8)
/* A further flag, for appends: see transport/messages.def. */
#define IS_TAIL (UINT64_C(1) << 9)
#define KIND_FLAGS (BODY_IS_ENCRYPTED | IS_TAIL)

#endif
