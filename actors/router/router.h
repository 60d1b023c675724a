#ifndef ACTORS_ROUTER_ROUTER_H
#define ACTORS_ROUTER_ROUTER_H

/*
 * router - the actor that talks to clients. It checks each request, answers it or passes it to
 * another actor, and delivers the answer.
 *
 *     receives  GREET, changes, reads, STATUS ...               from clients
 *               COMMITTED STAGED STAGE_CREDIT RECALLED ROUTED   from the journal
 *               RELEASE_FILE REWRITE_FILE RECONFIGURE           from the journal
 *               PRIVACY_MARKS                                   from the journal
 *               REPAIR_FILE                                     from the journal and the reader
 *               READ_RESPONSE READS                             from the reader
 *               BACKUP_RESPONSE                                 from the verifier
 *               PAGE_RESPONSE ADMIN_RESPONSE                    from the actor that was asked
 *     sends     WELCOME GO ANSWER CONTENT PAGE NEWS LEAVING     to clients
 *               COMMIT AWAIT RECONFIGURED FINISH                to the policy, for the journal
 *               STAGE DATA UNSTAGE RECALL ROUTE                 to the journal
 *               READ_REQUEST                                    to the reader
 *               READ_BACKUP BROWSE                              to the verifier
 *               the requests of operators                       see admin.c
 *
 *     a change   checks ──▶ lock ──granted──▶ validate ──▶ COMMIT ──▶ ANSWER
 *                             large: STAGE before or after the lock
 *     a read     small: from the page cache, in the router; else READ_REQUEST
 *
 * The router asserts four invariants:
 *
 *   - A change holds the lock on its paths from its validation until the primary has applied it.
 *     So the validation is still true when the journal records the change, and the journal never
 *     contains a change that cannot be applied.
 *   - The journal gets a change at most once, and only after the client has sent all its bytes.
 *   - A request runs one step at a time, and has at most one stage. Once it has ended, it begins
 *     no step and no stage, and commits nothing.
 *   - A session runs only a few reads and queries at once, and begins none while its client leaves
 *     answers unread. That limits the memory that a client can tie up.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "conf/conf.h"

struct catalog;

struct router_args {
    const struct conf *conf;
    const char *endpoint;
    struct catalog *catalog;
    const struct backend_kind *primary_kind;
    struct backend_args primary;
    size_t connections_max; /* includes connections without a GREET */
    uint64_t run;           /* different at every start; part of the names of stages */
    bool is_restarting;     /* set it before the stop if the next server follows at once */
};

/*
 * The arguments must live as long as the router. RECONFIGURE changes to `conf->next`, and reads
 * `connections_max` again.
 */

extern const struct actor_kind router_actor;

#endif
