/*
 * replication - the journal, the verifier, and an actor for each backup without a worker. A promoted
 * primary gets such an actor, too, which only reads its versions.
 *
 * The actor of a backup lives in a slot, which is part of the backup's serial number (conf/conf.h).
 * A reload stops and starts the actors of those serial numbers that end or begin.  New actors have
 * new mailboxes, so they need not wait for an old actor that hangs.  The old actor is left behind,
 * with the lock of its place.
 */

#include "actors/backup/backup.h"
#include "actors/journal/journal.h"
#include "actors/manifest/manifest.h"
#include "actors/runtime/mailbox.h"
#include "actors/server/server.h"
#include "actors/verifier/verifier.h"
#include "backends/shorthand.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>

#define PLAIN_INDEXES "/index"
#define KEYED_INDEXES "/index-keyed"

enum { HANG_MS = 1500 };   /* for the stop of all backups of a reload or a restart together */
enum { NEEDED_MS = 6000 }; /* for the stop of the backup that becomes the primary */

/*
 * Return the directory for a backup's index, or "". The index of a plain backup has plain hashes,
 * which an encrypted workspace must not show.
 */
static char *
indexes_of(const struct server *s, const struct conf_backend *backup)
{
    if (!is_encrypting(&s->primary.encrypted))
        return memory_print("%s" PLAIN_INDEXES, s->workspace.directory);
    if (backup->is_encrypted)
        return memory_print("%s" KEYED_INDEXES, s->workspace.directory);
    return strcmp(backup->kind, "local") == 0 ? memory_print("%s" INDEX_DIRECTORY, backup->place)
                                              : memory_new(1);
}

/* Remove the indexes from the time before the encryption. */
static enum outcome
remove_plain_indexes(const struct server *s, struct report *report)
{
    const struct backend_args args = { .name = "workspace",
        .place = s->workspace.directory,
        .is_trial = true };
    const struct backend_kind *kind = backend_kind_find("local");
    struct backend *directory;
    enum outcome outcome = kind->open(&directory, &args, report);

    if (outcome != DONE)
        return outcome;
    outcome = backend_change(kind, directory,
        &(struct change){ .kind = REMOVE_TREE, .path = PLAIN_INDEXES, .seq = 1 }, NULL, report);
    kind->close(&directory);
    return outcome;
}

static enum outcome
start_backup(struct server *s, const struct conf_backend *backend, struct report *report)
{
    char name[MAILBOX_NAME_BYTES], *indexes = indexes_of(s, backend);
    AUTO_FREE char *notes = memory_print("%s%s", s->workspace.directory,
        is_encrypting(&s->primary.encrypted) ? KEYED_INDEXES : PLAIN_INDEXES);
    struct backup_args args = { .kind = backend_kind_find(backend->kind),
        .indexes = indexes,
        .notes = notes,
        .piece_bytes = SIZE_MAX,
        .small_pulls = NEAR_PULLS,
        .is_read_only = backend->is_read_only };
    struct actor **actor = &s->backups[backend->serial % BACKUPS_MAX];

    backend_args_of(s->conf, backend, &args.backend);
    args.backend.encrypted = (struct encrypted_args){ .keys = NULL };
    args.backend.keep_days = backend->keep_days;
    args.backend.keep_months = backend->keep_months;
    *actor = actor_start(&backup_actor, backup_mailbox(backend, name), &args, report);
    free(indexes);
    return *actor ? DONE : REFUSED;
}

enum outcome
replication_start_backups(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;

    for (size_t b = 0; b < s->conf->backup_count && outcome == DONE; b++)
        if (!s->backups[s->conf->backups[b].serial % BACKUPS_MAX] &&
            !backup_has_worker(&s->conf->backups[b]))
            outcome = start_backup(s, &s->conf->backups[b], report);
    return outcome;
}

static bool
note_versions(void *has_versions, const struct message_segment *newest, struct view)
{
    *(bool *) has_versions = newest->keep_days > 0;
    return false;
}

/* Return true if the primary has kept versions as a backup, or if a failure leaves that open. */
static bool
may_have_frozen_versions(const struct conf *conf)
{
    struct blocking place = { .kind = backend_kind_find(conf->primary.kind) };
    bool has_versions = false;
    struct report ignored;

    if (!place_is_persistent(&conf->primary))
        return false;
    if (place_open_reader(conf, &conf->primary, place.kind, &place.backend, &ignored) != DONE)
        return true;
    const enum outcome outcome =
        manifest_each_segment(place, note_versions, &has_versions, &ignored);

    place.kind->close(&place.backend);
    return has_versions || outcome != DONE;
}

/* While plain files are allowed, the manifest may have plain hashes, so its index stays in memory. */
static enum outcome
start_frozen(struct server *s, struct report *report)
{
    const struct conf *conf = s->conf;
    AUTO_FREE char *indexes = indexes_of(s, &conf->primary);
    struct backup_args args = { .kind = backend_kind_find(conf->primary.kind),
        .indexes = conf->primary.is_encrypted && conf->allows_plain ? "" : indexes,
        .piece_bytes = SIZE_MAX,
        .is_read_only = true,
        .frozen = &s->places.primary };

    backend_args_of(conf, &conf->primary, &args.backend);
    args.backend.encrypted = (struct encrypted_args){};
    s->frozen = actor_start(&backup_actor, FROZEN_MAILBOX, &args, report);
    return s->frozen ? DONE : REFUSED;
}

static void
describe_backups(const struct server *s, const struct conf *conf, struct journal_backup *backups)
{
    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *backend = &conf->backups[b];
        const struct known_place *place = &s->places.backups[b];
        const struct backend_kind *kind = backend_kind_of(conf, backend);
        const bool forgets = !(kind->traits & IS_PERSISTENT);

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

/* The backup would refuse its place (backends/place/ownership.c), and so be down after the reload. */
static enum outcome
check_extents(const struct conf *conf, struct catalog *catalog, struct report *report)
{
    for (const struct conf_backend *was = conf->backups; was < conf->backups + conf->backup_count;
         was++) {
        const struct conf_backend *is = conf_find_backup(conf->next, was->name);
        struct catalog_backup row;

        if (is && is->is_narrow != was->is_narrow && catalog_backup_find(catalog, is->name, &row) &&
            row.place_id[0])
            return report_set(report, REFUSED, CAUSE_CONFIG,
                "\"only_served\" cannot change once '%s' has been filled. " ADVICE
                "Add another backup with an empty directory, and then remove this one",
                is->name);
    }
    return DONE;
}

/*
 * Check the next configuration against the catalog, and describe its backups. Runs in the journal's
 * thread. The supervisor leaves these fields alone until RECONFIGURED.
 */
static enum outcome
describe_next(void *context, struct catalog *catalog, struct journal_sources sources,
    struct journal_backup *backups, struct report *report)
{
    struct server *s = context;
    const char *lost = s->accepted.is_removal ? s->accepted.name : "";

    if (places_check_removed(s->conf, s->conf->next, lost, sources, catalog, report) != DONE)
        return REFUSED;
    if (check_extents(s->conf, catalog, report) != DONE)
        return REFUSED;
    if (s->keeps_coverage && places_check_coverage(s->conf, s->conf->next, catalog, report) != DONE)
        return REFUSED;
    s->accepted.intact_folders = folders_that_stay(s->conf, s->conf->next, sources.intact_folders);
    if (s->accepted.name[0] && !*lost &&
        acceptance_commit(&s->accepted, s->conf->next, &s->places, catalog, report) != DONE)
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
    args->primary_kind = s->primary_kind;
    args->catalog = s->catalog;
    args->primary = s->primary;
    args->marker = &s->places.primary;
    args->primary_directory = s->workspace.primary >= 0 ? &s->workspace.primary : NULL;
    args->backup_count = (unsigned) s->conf->backup_count;
    args->imports = s->primary_kind->traits & IS_PERSISTENT;
    args->since = s->since;
    args->is_forced = s->node.role.forced;
    args->is_restart = s->handoff != NULL;
    args->describe = describe_next;
    args->context = s;
    describe_backups(s, s->conf, args->backups);
    s->journal = actor_start(&journal_actor, "journal", args, report);
    free(args);
    return s->journal ? DONE : REFUSED;
}

static enum outcome
await_replay(struct server *s, struct report *report)
{
    enum outcome outcome = DONE;
    bool is_serving = false;

    while (outcome == DONE && !is_serving) {
        struct envelope *envelope;

        outcome = server_receive(s, -1, &envelope, report);
        if (envelope && envelope_message(envelope)->tag == SERVING) {
            const struct message_serving *m = &envelope_message(envelope)->serving;

            LOG(INFO, "replayed", "seq=%" PRIu64 " redone=%" PRIu64 " pending=%" PRIu64, m->seq,
                m->redone, m->pending);
            is_serving = true;
        }
        envelope_close(&envelope);
        if (outcome == DONE && !is_serving && s->is_stopping)
            outcome = report_set(report, REFUSED, CAUSE_INTERNAL, "stopped during the replay");
    }
    return outcome;
}

enum outcome
replication_start(struct server *s, struct report *report)
{
    enum outcome outcome;

    if (is_encrypting(&s->primary.encrypted) && remove_plain_indexes(s, report) != DONE)
        return REFUSED;
    if (may_have_frozen_versions(s->conf) && start_frozen(s, report) != DONE)
        return REFUSED;
    s->verifier = actor_start(&verifier_actor, "verifier",
        &(struct verifier_args){ s->conf, .has_frozen = s->frozen }, report);
    outcome = s->verifier ? replication_start_backups(s, report) : REFUSED;
    if (outcome == DONE)
        outcome = start_journal(s, report);
    return outcome == DONE ? await_replay(s, report) : outcome;
}

/* ---- a reload --------------------------------------------------------------------------- */

static void
stop_one(struct server *s, struct actor **actor, const char *name, uint64_t by_ms)
{
    if (actor_stop_by(actor, by_ms))
        return;
    LOG(WARN, "left_behind", "backup=%s reason=%s", name,
        log_quote("its disk or bucket does not answer; the backup stops as soon as it does"));
    s->late = memory_resize(s->late, (s->late_count + 1) * sizeof *s->late);
    s->late[s->late_count++] = *actor;
    *actor = NULL;
}

bool
replication_stop_for_restart(struct server *s, struct view needed)
{
    const uint64_t began_ms = clock_ms();
    bool has_stopped = true;

    for (size_t b = 0; b < s->conf->backup_count; b++) {
        const struct conf_backend *backup = &s->conf->backups[b];
        struct actor **actor = &s->backups[backup->serial % BACKUPS_MAX];

        if (view_is(needed, backup->name))
            has_stopped = actor_stop_by(actor, began_ms + NEEDED_MS);
        stop_one(s, actor, backup->name, began_ms + HANG_MS);
    }
    return has_stopped;
}

enum outcome
replication_follow(struct server *s, struct report *report)
{
    const struct conf *old = s->conf, *next = old->next;
    const uint64_t by_ms = clock_ms() + HANG_MS;
    const struct conf_backend *ending[BACKUPS_MAX];
    size_t count = 0;

    for (size_t b = 0; b < old->backup_count; b++)
        if (conf_index_of(next, old->backups[b].serial) == next->backup_count)
            ending[count++] = &old->backups[b];
    for (size_t i = 0; i < count; i++) /* stop all actors before the first wait */
        actor_stop_by(&s->backups[ending[i]->serial % BACKUPS_MAX], 0);
    for (size_t i = 0; i < count; i++)
        stop_one(s, &s->backups[ending[i]->serial % BACKUPS_MAX], ending[i]->name, by_ms);
    replication_await_late(s, 0);
    if (s->recovery)
        inbox_post(s->inbox, "recovery", &(struct message){ .tag = RECONFIGURE }, NULL);
    conf_follow(&s->conf);
    return replication_start_backups(s, report);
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
