/*
 * replication - the journal, and a store and a replica for each backup.
 *
 * A reload replaces these actors, while the router, the reader and the primary's store continue.
 * The new actors get new mailboxes (mailbox.h), so they do not wait for an old actor that hangs.
 * The old actor is left behind, with the lock of its place.
 */

#include "actors/journal/journal.h"
#include "actors/reader/replica.h"
#include "actors/runtime/mailbox.h"
#include "actors/store/store.h"
#include "backends/tiered/tiered.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "cli/knarrd/server/server.h"

#include <inttypes.h>

/* Starts before the store, because the store tells the replica when the place is open. */
static enum outcome
start_replica(struct server *s, size_t backup, struct report *report)
{
    const struct conf_backend *backend = &s->conf->backups[backup];
    struct replica_args args = {
        .backup = backup,
        .kind = backend_kind_of(s->conf, backend),
        .place_id = s->places.backups[backup].id,
    };
    char name[REPLICA_NAME_BYTES];

    backend_args_of(s->conf, backend, &args.backend);
    args.backend.keep_days = backend->keep_days;
    replica_name(name, backup);
    s->replicas[backup] = actor_start(&replica_actor, name, &args, report);
    return s->replicas[backup] ? DONE : REFUSED;
}

static enum outcome
start_backups(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;

    for (size_t i = 0; i < s->conf->backup_count && outcome == DONE; i++) {
        outcome = start_replica(s, i, report);
        if (outcome == DONE)
            outcome = server_start_store(s, i + 1, &s->conf->backups[i], report);
    }
    return outcome;
}

static void
describe_backup(const struct server *s, size_t b, struct journal_backup *backup)
{
    const struct conf_backend *backend = &s->conf->backups[b];
    const struct backend_kind *kind = backend_kind_of(s->conf, backend);
    bool forgets = !(kind->traits & KEEPS_OVER_RESTART) && !caches_has(&s->caches, backend);

    backup->name = backend->name;
    backup->kind = kind;
    backup->place_id = s->places.backups[b].id;
    backup->is_marked = (kind->traits & KEEPS_OVER_RESTART) &&
        (backup->place_id[0] || s->places.backups[b].may_be_marked);
    backup->receives = backend->receives;
    backup->serves_reads = backend->serves_reads;
    backup->has_history = backend->has_history;
    backup->is_fresh = forgets;
    backup->refills = forgets && backend->receives && backend->refill == REFILL_BACKGROUND;
    backend_args_of(s->conf, backend, &backup->args);
}

static enum outcome
start_journal(struct server *s, struct report *report)
{
    struct journal_args *args = memory_new(sizeof *args);

    args->conf = s->conf;
    args->directory = s->workspace.directory;
    args->primary_kind = tiered_kind(s->primary.wraps);
    args->primary = s->primary;
    args->is_marked = s->places.primary.id[0];
    args->backup_count = (unsigned) s->conf->backup_count;
    args->hands_over = s->primary.wraps->traits & KEEPS_OVER_RESTART;
    args->is_successor = s->was_replaced;
    args->since = s->since;
    args->told = s->told;
    args->told_count = s->told_count;
    for (size_t b = 0; b < s->conf->backup_count; b++)
        describe_backup(s, b, &args->backups[b]);
    s->journal = actor_start_in(s->team, &journal_actor, "journal", args, report);
    free(args);
    return s->journal ? DONE : REFUSED;
}

static enum outcome
await_recovery(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;
    bool is_serving = false;

    while (outcome == DONE && !is_serving) {
        struct envelope *envelope;

        outcome = server_hear(s, -1, &envelope, report);
        if (envelope && envelope_message(envelope)->tag == SERVING) {
            const struct message_serving *m = &envelope_message(envelope)->serving;

            LOG(INFO, "recovered", "seq=%" PRIu64 " redone=%" PRIu64 " pending=%" PRIu64, m->seq,
                m->redone, m->pending);
            is_serving = true;
        }
        envelope_close(&envelope);
        if (outcome == DONE && !is_serving && s->is_stopping)
            outcome = report_set(report, REFUSED, CAUSE_INTERNAL, "stopped while recovering");
    }
    return outcome;
}

enum outcome
replication_start(struct server *s, struct report *report)
{
    enum outcome outcome = start_backups(s, report);

    if (outcome == DONE)
        outcome = start_journal(s, report);
    return outcome == DONE ? await_recovery(s, report) : outcome;
}

/* ---- the end ---------------------------------------------------------------------------- */

static void
stop_one(struct server *s, struct actor **actor, const char *name, uint64_t by_ms)
{
    mailbox_replace(name);
    if (actor_stop_by(actor, by_ms))
        return;
    LOG(WARN, "left_behind", "actor=%s reason=%s", name,
        log_quote("its place does not answer; it ends when that does"));
    s->late = memory_resize(s->late, (s->late_count + 1) * sizeof *s->late);
    s->late[s->late_count++] = *actor;
    *actor = NULL;
}

void
replication_stop(struct server *s, uint64_t by_ms)
{
    char name[MAILBOX_NAME_BYTES];

    actor_stop(&s->journal);
    mailbox_replace("journal");
    for (size_t b = 0; b < s->conf->backup_count; b++) { /* stop all actors before the first wait */
        actor_stop_by(&s->stores[b + 1], 0);
        actor_stop_by(&s->replicas[b], 0);
    }
    for (size_t b = 0; b < s->conf->backup_count; b++) {
        store_name(name, b + 1);
        stop_one(s, &s->stores[b + 1], name, by_ms);
        replica_name(name, b);
        stop_one(s, &s->replicas[b], name, by_ms);
    }
    s->was_replaced = true;
}

bool
replication_await_late(struct server *s, uint64_t by_ms)
{
    size_t left = 0;

    for (size_t i = 0; i < s->late_count; i++)
        if (!actor_stop_by(&s->late[i], by_ms))
            s->late[left++] = s->late[i];
    s->late_count = left;
    return left == 0;
}
