/*
 * Before recovery, a start opens the catalog and the journal's directory, and takes a new epoch.
 * Then the start opens the queues of the backups and the journal. Opening the journal
 * reads the records.
 */

#include "actors/journal/recovery_internal.h"

#include "actors/place/place.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>

#define ENCRYPTED "sealed" /* catalog number: starts since encryption was turned on */

#define RESTORED "restored" /* 1 from a restore of the primary until the end of the next start */
#define STOPPED "stopped"   /* the epoch of the last clean stop */

enum { WHOLE_NAME_BYTES = 32 };

enum outcome
journal_expect_restored(struct catalog *catalog, struct report *report)
{
    enum outcome outcome = catalog_set_number(catalog, RESTORED, 1, report);

    if (outcome == DONE)
        outcome = catalog_set_number(catalog, PRIMARY_SEQ, 0, report);
    if (outcome == DONE)
        outcome = journal_expect_scan(catalog, SCAN_REPLACES, report);
    return outcome == DONE ? catalog_checkpoint(catalog, catalog_checkpoint_seq(catalog), report)
                           : outcome;
}

/* A comparison finds pending paths without a change, so the last checkpoint may lack some paths. */
void
recovery_note_stop(struct journal *self)
{
    struct report report;

    if (queues_save(self->queues, SIZE_MAX, &report) != DONE ||
        catalog_set_number(self->catalog, STOPPED, self->epoch, &report) != DONE ||
        catalog_checkpoint(self->catalog, self->checkpoint_seq, &report) != DONE)
        journal_break(self, &report);
}

bool
journal_is_at_rest(struct catalog *catalog)
{
    const uint64_t epoch = catalog_number(catalog, "epoch");

    return epoch > 0 && catalog_number(catalog, STOPPED) == epoch &&
        catalog_number(catalog, RESTORED) == 0 && !migrate_is_wished(catalog) &&
        maps_are_current(catalog);
}

static void
whole_name(const struct journal *self, unsigned b, char name[WHOLE_NAME_BYTES])
{
    snprintf(name, WHOLE_NAME_BYTES, "whole/%" PRIu32, self->ids[b]);
}

static enum whole
whole_of(const struct journal *self, unsigned b)
{
    char name[WHOLE_NAME_BYTES];

    whole_name(self, b, name);
    return (enum whole) catalog_number(self->catalog, name);
}

enum outcome
recovery_set_whole(struct journal *self, unsigned b, enum whole whole, struct report *report)
{
    char name[WHOLE_NAME_BYTES];

    whole_name(self, b, name);
    return catalog_set_number(self->catalog, name, whole, report);
}

enum outcome
recovery_doubt_whole(struct journal *self, unsigned b, struct report *report)
{
    return whole_of(self, b) == IS_WHOLE ? recovery_set_whole(self, b, MAY_BE_WHOLE, report) : DONE;
}

/*
 * A backup that is new, or receives changes again, is compared as a whole. The backup then gets its
 * missing older files, unless the configuration leaves them out. The catalog remembers this need
 * until a checkpoint saves the comparison in the backup's queue.
 */
static enum outcome
know_whole(struct journal *self, unsigned b, struct report *report)
{
    const struct journal_backup *backup = &self->backups[b];
    const bool leaves_older = !backup->has_history && !backup->serves_reads;
    const enum whole whole = whole_of(self, b);

    if (!backup->receives)
        return recovery_set_whole(self, b, IS_NOT_WHOLE, report);
    if (backup->is_fresh) /* starts empty anyway; `refill` decides which files come back */
        return whole == IS_NOT_WHOLE ? recovery_set_whole(self, b, MAY_BE_WHOLE, report) : DONE;
    if (!leaves_older && (whole != IS_WHOLE || (self->redo && self->redo->is_restored)))
        self->returned |= UINT64_C(1) << b;
    if (leaves_older && whole != IS_WHOLE && !(self->redo && self->redo->forgot))
        older_know(self, b, whole == LEAVES_OLDER);
    return DONE;
}

enum outcome
recovery_name_backup(struct journal *self, unsigned b, struct report *report)
{
    struct catalog_backup row = { 0 };
    enum outcome outcome = DONE;

    if (!catalog_backup_find(self->catalog, self->backups[b].name, &row)) {
        snprintf(row.name, sizeof row.name, "%s", self->backups[b].name);
        snprintf(row.place_id, sizeof row.place_id, "%s", self->backups[b].place_id);
        outcome = catalog_backup_add(self->catalog, &row, report);
    }
    self->ids[b] = row.id;
    return outcome;
}

/*
 * Was the backup renamed while its place was unreachable? Then the queue of the old name is lost.
 */
static bool
had_another_name(const struct journal *self, const struct catalog_backup *row, struct view place,
    struct catalog_backup *other)
{
    char *id = view_dup(place);
    const bool is_known = catalog_backup_by_place(self->catalog, id, other);

    free(id);
    return is_known && other->id != row->id;
}

void
on_placed(void *arg, struct envelope *envelope)
{
    const struct message_placed *m = &envelope_message(envelope)->placed;
    struct journal *self = arg;
    const unsigned backup = journal_backup_of(self, m->store);
    const char *name = backup < self->backup_count ? self->backups[backup].name : NULL;
    struct catalog_backup row, other;
    struct report report;
    bool began_again, was_other;

    if (!name || !catalog_backup_find(self->catalog, name, &row))
        return;
    was_other = had_another_name(self, &row, m->place, &other);
    began_again = was_other || (row.place_id[0] && !view_is(m->place, row.place_id));
    snprintf(row.place_id, sizeof row.place_id, "%.*s", VIEW(m->place));
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
    if (catalog_backup_note(self->catalog, &row, &report) != DONE)
        LOG(ERROR, "place_not_remembered", "backup=%s reason=%s", name, log_quote(report.text));
    if (was_other && other.retired)
        offload_inherit(self, other.id, backup);
    if (!began_again || !self->backups[backup].receives)
        return;
    LOG(INFO, "backup_began_anew", "backup=%s", name);
    journal_enqueue(self, backup, REMOVE_TREE, "/", 0); /* enqueue the primary's whole tree */
}

/* A retired backup is active again, but may have missed changes. */
static enum outcome
welcome(struct journal *self, unsigned b, struct catalog_backup *row, struct report *report)
{
    const enum outcome outcome = recovery_set_whole(self, b, IS_NOT_WHOLE, report);

    row->retired = false;
    return outcome == DONE ? catalog_backup_note(self->catalog, row, report) : outcome;
}

enum outcome
recovery_know_backup(struct journal *self, unsigned b, struct report *report)
{
    struct catalog_backup row = { 0 };

    catalog_backup_find(self->catalog, self->backups[b].name, &row);
    if (row.retired && welcome(self, b, &row, report) != DONE)
        return REFUSED;
    return know_whole(self, b, report);
}

void
recovery_open_queue(struct journal *self, unsigned b)
{
    if (self->backups[b].is_fresh || !self->backups[b].receives)
        catalog_pending_delete_all(self->catalog, self->ids[b]);
    queues_add(self->queues, self->ids[b], self->backups[b].name);
    if (!(self->backups[b].kind->traits & KEEPS_OVER_RESTART))
        queue_is_cache(self->queues, b);
}

struct leaving {
    struct journal *journal;
    struct catalog_backup rows[BACKUPS_MAX];
    unsigned count;
};

static void
find_leaving(void *context, const struct catalog_backup *row)
{
    struct leaving *leaving = context;
    const struct journal *self = leaving->journal;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->ids[b] == row->id)
            return;
    if (!row->retired && leaving->count < BACKUPS_MAX)
        leaving->rows[leaving->count++] = *row;
}

/* A backup that is no longer configured loses its queue, and gets a full resync if it returns. */
enum outcome
recovery_retire_others(struct journal *self, struct report *report)
{
    struct leaving leaving = { .journal = self };
    enum outcome outcome = DONE;

    catalog_backups(self->catalog, find_leaving, &leaving);
    for (unsigned i = 0; i < leaving.count && outcome == DONE; i++) {
        leaving.rows[i].retired = true;
        catalog_pending_delete_all(self->catalog, leaving.rows[i].id);
        outcome = catalog_backup_update(self->catalog, &leaving.rows[i], report);
        LOG(WARN, "backup_left_out", "backup=%s", leaving.rows[i].name);
    }
    return outcome;
}

/*
 * Every start has a new, higher number: the epoch. The epoch is saved before its first use. The
 * catalog stores the epoch, and the journal does, too, in case the catalog was set aside.
 */
static enum outcome
begin_epoch(struct journal *self, uint64_t *epoch, struct report *report)
{
    struct wal_found found = { 0 };
    enum outcome outcome = wal_check(self->directory_fd, &found, report);

    if (outcome != DONE)
        return outcome;
    *epoch = catalog_number(self->catalog, "epoch");
    self->redo->forgot = *epoch == 0 && found.last_epoch > 0;
    *epoch = 1 + (*epoch > found.last_epoch ? *epoch : found.last_epoch);
    self->checkpoint_seq = catalog_checkpoint_seq(self->catalog);
    self->redo->last_seq = found.last_seq;
    outcome = catalog_set_number(self->catalog, "epoch", *epoch, report);
    if (outcome == DONE)
        outcome = catalog_checkpoint(self->catalog, self->checkpoint_seq, report);
    return outcome;
}

/* The limit is per backup. With a shared limit, a slow backup would delay the others. */
static uint64_t
in_flight(const struct conf *conf)
{
    uint64_t most = conf->settings.backup_in_flight;

    return conf->write_concurrency > 0 && conf->write_concurrency < most ? conf->write_concurrency
                                                                         : most;
}

void
recovery_open_queues(struct journal *self)
{
    const struct conf *conf = self->conf;

    self->queues = queues_new(&(struct queues_args){
        .catalog = self->catalog,
        .window_items = conf->settings.backup_window_items,
        .window_bytes = conf->settings.backup_window_bytes,
        .in_flight = in_flight(conf),
        .retry_interval_ms = conf->retry_interval_ms,
        .backoff_base_ms = conf->retry_backoff_base_ms,
        .retries_per_round = conf->retry_max_retries_per_round,
        .quarantine_after = conf->retry_quarantine_after_failures,
        .breaker_max_ms = conf->settings.breaker_max_ms,
        .quarantine_ms = conf->settings.quarantine_ms,
        .first_attempt = self->epoch << 32 | 1,
        .seed = clock_ns() ^ self->epoch,
    });
}

static enum outcome
open_directory(struct journal *self, const char *directory, struct report *report)
{
    char *path = memory_print("%s/journal", directory);
    enum outcome outcome = DONE;
    int parent;

    if (disk->mkdirat(AT_FDCWD, path, 0700) == 0) {
        parent = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
        if (parent < 0 || disk->sync(parent) != 0)
            outcome = report_errno(report, errno, "cannot sync %s", directory);
        if (parent >= 0)
            disk->close(parent);
    } else if (errno != EEXIST) {
        outcome = report_errno_at(report, errno, path, "cannot make %s", path);
    }
    if (outcome == DONE) {
        self->directory_fd = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
        if (self->directory_fd < 0)
            outcome = report_errno_at(report, errno, path, "cannot open %s", path);
    }
    free(path);
    return outcome;
}

/*
 * After encryption is turned on, the journal's files still contain older plain data and must not be
 * reused. This applies to two starts: the first start may be interrupted after it is counted, while
 * the files still exist.
 */
static bool
must_forget(struct journal *self)
{
    enum { ENOUGH = 2 };
    const uint64_t starts =
        self->checkpoint_seq == 0 ? ENOUGH : catalog_number(self->catalog, ENCRYPTED);
    const bool is_encrypting_now = is_encrypting(&self->primary.encrypted);
    struct report report;

    catalog_set_number(self->catalog, ENCRYPTED,
        !is_encrypting_now    ? 0
            : starts < ENOUGH ? starts + 1
                              : starts,
        &report);
    return is_encrypting_now && starts < ENOUGH;
}

static enum outcome
read_journal(struct journal *self, uint64_t epoch, struct report *report)
{
    struct wal_found found;
    enum outcome outcome = wal_open(&self->wal,
        &(struct wal_args){
            .directory = self->directory_fd,
            .segment_bytes = self->conf->settings.journal_segment_bytes,
            .epoch = (uint32_t) epoch,
            .is_careless = self->conf->durability == DURABILITY_PROCESS,
            .is_forgetful = must_forget(self),
        },
        recovery_read, self, &found, report);

    if (outcome != DONE)
        return outcome;
    self->durable_seq =
        found.last_seq > self->checkpoint_seq ? found.last_seq : self->checkpoint_seq;
    self->next_seq = self->durable_seq + 1;
    LOG(INFO, "journal_read",
        "records=%" PRIu64 " last_seq=%" PRIu64 " checkpoint=%" PRIu64 " torn_bytes=%" PRIu64,
        found.records, self->next_seq - 1, self->checkpoint_seq, found.torn_bytes);
    return DONE;
}

static enum outcome
open_primary(struct journal *self, const struct journal_args *args, struct report *report)
{
    struct metafile_home primary = { .backend = NULL };
    enum outcome outcome = metafile_open(&primary, args->primary_kind, &args->primary, report);

    if (outcome == DONE)
        outcome = take_over(self, &primary, args->since, report);
    metafile_close(&primary);
    return outcome;
}

static enum outcome
open_backups(struct journal *self, const struct journal_args *args, struct report *report)
{
    enum outcome outcome = DONE;

    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        outcome = recovery_name_backup(self, b, report);
    if (outcome == DONE && args->takes_over)
        outcome = open_primary(self, args, report);
    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++) {
        outcome = recovery_know_backup(self, b, report);
        recovery_open_queue(self, b);
    }
    return outcome == DONE ? recovery_retire_others(self, report) : outcome;
}

/* With durability "process", a power cut may leave changes on the primary that the log has lost. */
static enum outcome
open_rows(struct journal *self, struct report *report)
{
    const struct encrypted_args *encrypted = &self->primary.encrypted;
    const bool has_crashed =
        catalog_number(self->catalog, STOPPED) != catalog_number(self->catalog, "epoch");
    const enum outcome outcome =
        catalog_use_keys(self->catalog, encrypted->keys, is_encrypting(encrypted), report);

    if (outcome != DONE || !has_crashed || !self->primary.is_careless)
        return outcome;
    return journal_expect_scan(self->catalog, SCAN_REPLACES, report);
}

enum outcome
recovery_open(struct journal *self, const struct journal_args *args, struct report *report)
{
    enum outcome outcome;
    uint64_t epoch;

    self->recovery_began_ns = clock_ns();
    outcome = catalog_open(&self->catalog, args->directory, report);
    self->directory_fd = -1;
    self->redo = memory_new(sizeof *self->redo);
    if (outcome == DONE)
        outcome = open_directory(self, args->directory, report);
    if (outcome == DONE)
        outcome = open_rows(self, report);
    if (outcome == DONE)
        outcome = begin_epoch(self, &epoch, report);
    if (outcome != DONE)
        return outcome;
    self->redo->is_restored = catalog_number(self->catalog, RESTORED) > 0;
    self->epoch = epoch;
    recovery_open_queues(self);
    self->next_own = epoch << 32;
    outcome = open_backups(self, args, report);
    self->redo->first_own = self->next_own;
    if (outcome == DONE)
        outcome = read_journal(self, epoch, report);
    if (self->next_seq <= args->since)
        self->next_seq = args->since + 1;
    redirected_open(self);
    maps_open(self);
    migrate_open(self);
    if (outcome == DONE) /* committed with the checkpoint at the end */
        outcome = catalog_set_number(self->catalog, RESTORED, 0, report);
    return outcome == DONE ? recovery_begin(self, report) : outcome;
}
