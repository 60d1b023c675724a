#ifndef ACTORS_STORE_STAGING_H
#define ACTORS_STORE_STAGING_H

/*
 * staging - writes a new version of a file to a stage, a temporary file outside the tree, before
 * the journal records the change.
 *
 *     head of base ──▶ new bytes, as they come ──▶ tail of base ──▶ flush ──▶ STAGED
 *
 * The journal cannot hold large bodies. A version that builds on an existing file (the base) must
 * be complete before the change is recorded. In both cases, the content is written to a stage and
 * made durable. A LINK publishes the stage and may be repeated after a crash. The checkpoint that
 * makes the stage unnecessary removes its name. A stage that is not committed is removed at once.
 *
 * The stage of an append may have only the new bytes, the tail. The base is then only hashed.
 */

#include "actors/place/prefixes.h"
#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct stagings; /* all stages of one store */

struct stagings *stagings_new(struct host *, const struct backend_kind *, struct backend *,
    struct prefixes *);
void stagings_stop(struct stagings *); /* while the backend is still open */
void stagings_free(struct stagings **);

void stagings_begin(struct stagings *, const struct message_stage *);
void stagings_data(struct stagings *, const struct message_stage_data *, struct body *take);
/* Remove a stage in any phase. A published file stays. */
void stagings_drop(struct stagings *, const struct message_unstage *);
/*
 * Copy one slice of a base, for one stage after the other, so that changes can run in between.
 * true: there is more work.
 */
bool stagings_work(struct stagings *);
/* true: complete stages wait for a flush to become durable. */
bool stagings_want_flush(const struct stagings *);
/* A flush begins and ends. The flush covers the stages that were complete at its beginning. */
void stagings_flushing(struct stagings *);
void stagings_flushed(struct stagings *, enum outcome, const struct report *);

#endif
