#ifndef ACTORS_JOURNAL_H
#define ACTORS_JOURNAL_H

/*
 * journal - the actor that keeps every promise.
 *
 *     hears   COMMIT AWAIT REVIVE SURVEY    from the router
 *             ROUTE RECALL                  likewise
 *             APPLIED FLUSHED               from the stores
 *             WALKED LOCATE                 from the reader
 *             SCRIBED                       from the scribe
 *             RETURNED                      from the hub
 *             SETTLE                        from the supervisor
 *     says    COMMITTED SURVEYED ROUTED     to the router
 *             OFFLOAD RECALLED              likewise
 *             APPLY FLUSH                   to the stores
 *             WALK LOCATED                  to the reader
 *             SHEET PUBLISH                 to the scribe
 *             SERVING FATAL FINISHED        to the supervisor
 *             WAITING HELD                  likewise, for a journal after this one
 *
 *     COMMIT ──▶ record ──one fsync for many──▶ APPLY to the primary
 *                                                   │ APPLIED
 *                   COMMITTED (async, or at the k-th ack) ◀──┤
 *                                                   ▼
 *                                     ledger ──▶ APPLY to the backups
 *
 * A change is promised when its record is durable, and only then applied.  If
 * the primary refuses it, an ABORT record is made durable before the client
 * hears so: recovery never brings it back.  Records are needed until a
 * checkpoint: the primary flushed, and what backups lack saved in the catalog.
 *
 * Applying a record again is harmless, because it carries its content (in it,
 * or staged until the checkpoint) and says what shall be, not what to do.  The
 * exception is a RENAME of a directory, whose content is wherever it was: all
 * before it is made durable first, recovery begins with the last one, and does
 * it only if the directory it names is still where it was.
 */

#include "actors/actor.h"
#include "actors/loan.h"
#include "backends/backend.h"
#include "conf/conf.h"

struct journal_args {
    const struct conf *conf;
    const char *directory; /* {workspace}/.knarr */
    const struct backend_kind *primary_kind;
    struct backend_args primary; /* to look, during recovery */
    struct loan *loan;           /* of its store's handle; or NULL */
    struct journal_backup {
        const char *name;
        const struct backend_kind *kind;
        const char *place_id; /* of the marker at its place, or "" */
        bool receives;
        bool serves_reads;
        bool has_history;         /* it gets files that are older than itself */
        bool is_fresh;            /* known to be empty: it keeps nothing over a restart */
        bool refills;             /* and is to be filled again from the primary */
        struct backend_args args; /* to look, when the catalog does not know what it keeps */
    } backups[BACKUPS_MAX];
    unsigned backup_count;
    uint64_t since;  /* change numbers go on above this one */
    bool has_scribe; /* OpenViking is told what backups lack */
    /*
     * The router and the primary's store have gone on without a journal; and what
     * the one before said of those who wait: its WAITINGs and HELDs, as they came.
     */
    bool is_successor;
    struct envelope *const *told;
    size_t told_count;
};

/*
 * The primary is a copy of a backup now, made while no server runs.  The next start compares all
 * backups with it, and does without content that was staged on the lost primary.
 */
struct catalog;
enum outcome journal_expect_restored(struct catalog *, struct report *);

extern const struct actor_kind journal_actor;

#endif
