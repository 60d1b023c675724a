/*
 * replication - the journal, and a store and a replica for each backup.
 *
 * The actors of a backup live in a slot, which is part of the backup's serial number (conf/conf.h).
 * A reload stops and starts the actors of those serial numbers that end or begin.  New actors have
 * new mailboxes, so they need not wait for an old actor that hangs.  The old actor is left behind,
 * with the lock of its place.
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

enum { HANG_MS = 1500 }; /* for the stop of all backups of a reload together */

/* The replica starts first, because the store tells the replica when the place is open. */
static enum outcome
start_backup(struct server *s, size_t b, struct report *report)
{
    const struct conf_backend *backend = &s->conf->backups[b];
    const size_t slot = backend->serial % BACKUPS_MAX;
    struct store_args args = {
        .number = 1 + backend->serial,
        .kind = backend_kind_of(s->conf, backend),
        .places = backend->receives ? &s->places : NULL, /* no check without writes */
        .primary_kind = tiered_kind(s->primary.wraps),
        .primary = s->primary,
        .conf = s->conf,
        .has_replica = true,
    };
    char name[MAILBOX_NAME_BYTES];

    store_args_set_flush(&args);
    backend_args_of(s->conf, backend, &args.backend);
    args.backend.keep_days = backend->keep_days;
    replica_name(name, backend->serial);
    s->replicas[slot] = actor_start(&replica_actor, name,
        &(struct replica_args){ backend->serial, args.kind, args.backend, s->places.backups[b].id },
        report);
    store_name(name, args.number);
    if (s->replicas[slot])
        s->stores[1 + slot] = actor_start(&store_actor, name, &args, report);
    return s->stores[1 + slot] ? DONE : REFUSED;
}

/* Fills the empty slots. */
static enum outcome
start_backups(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;

    for (size_t b = 0; b < s->conf->backup_count && outcome == DONE; b++)
        if (!s->replicas[s->conf->backups[b].serial % BACKUPS_MAX])
            outcome = start_backup(s, b, report);
    return outcome;
}

static void
describe_backups(const struct server *s, const struct conf *conf, struct journal_backup *backups)
{
    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *backend = &conf->backups[b];
        const struct known_place *place = &s->places.backups[b];
        const struct backend_kind *kind = backend_kind_of(conf, backend);
        const bool forgets = !(kind->traits & KEEPS_OVER_RESTART);

        backups[b] = (struct journal_backup){
            .name = backend->name,
            .kind = kind,
            .place_id = place->id,
            .is_marked = !forgets && (place->id[0] || place->may_be_marked),
            .receives = backend->receives,
            .serves_reads = backend->serves_reads,
            .has_history = backend->has_history,
            .is_fresh = forgets,
            .refills = forgets && backend->receives && backend->refill == REFILL_BACKGROUND,
        };
        backend_args_of(conf, backend, &backups[b].args);
    }
}

/* Runs in the journal's thread.  The supervisor leaves these fields alone until RECONFIGURED. */
static enum outcome
describe_next(void *context, struct catalog *catalog, struct journal_backup *backups,
    struct report *report)
{
    struct server *s = context;

    if (s->accepted.name[0] && acceptance_note(&s->accepted, catalog, report) != DONE)
        return REFUSED;
    places_read(s->conf->next, catalog, &s->places);
    describe_backups(s, s->conf->next, backups);
    return DONE;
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
    args->takes_over = s->primary.wraps->traits & KEEPS_OVER_RESTART;
    args->since = s->since;
    args->describe = describe_next;
    args->context = s;
    describe_backups(s, s->conf, args->backups);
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

        outcome = server_receive(s, -1, &envelope, report);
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

/* ---- a reload --------------------------------------------------------------------------- */

static void
stop_one(struct server *s, struct actor **actor, const char *name, uint64_t by_ms)
{
    if (actor_stop_by(actor, by_ms))
        return;
    LOG(WARN, "left_behind", "actor=%s reason=%s", name,
        log_quote("its place does not answer; it ends when that does"));
    s->late = memory_resize(s->late, (s->late_count + 1) * sizeof *s->late);
    s->late[s->late_count++] = *actor;
    *actor = NULL;
}

static void
stop_backup(struct server *s, uint64_t serial, uint64_t by_ms)
{
    char name[MAILBOX_NAME_BYTES];

    store_name(name, 1 + serial);
    stop_one(s, &s->stores[1 + serial % BACKUPS_MAX], name, by_ms);
    replica_name(name, serial);
    stop_one(s, &s->replicas[serial % BACKUPS_MAX], name, by_ms);
}

enum outcome
replication_follow(struct server *s, struct report *report)
{
    const struct conf *old = s->conf, *next = old->next;
    const uint64_t by_ms = clock_ms() + HANG_MS;
    uint64_t ending[BACKUPS_MAX];
    size_t count = 0;

    for (size_t b = 0; b < old->backup_count; b++)
        if (conf_index_of(next, old->backups[b].serial) == next->backup_count)
            ending[count++] = old->backups[b].serial;
    for (size_t i = 0; i < count; i++) { /* stop all actors before the first wait */
        actor_stop_by(&s->stores[1 + ending[i] % BACKUPS_MAX], 0);
        actor_stop_by(&s->replicas[ending[i] % BACKUPS_MAX], 0);
    }
    for (size_t i = 0; i < count; i++)
        stop_backup(s, ending[i], by_ms);
    replication_await_late(s, 0);
    conf_follow(&s->conf);
    return start_backups(s, report);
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
