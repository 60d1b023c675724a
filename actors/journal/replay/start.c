/*
 * start - the steps before the replay: open the directory, take a new epoch, import unknown files,
 * and read the log.
 */

#include "actors/journal/replay/replay_internal.h"
#include "actors/journal/rows/folder_owners.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/core/decide.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/rows.h"
#include "actors/journal/rows/unverified.h"
#include "backends/place/place.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>

#define ENCRYPTED "encrypted" /* catalog number: starts since encryption was turned on */

enum outcome
journal_expect_recovered(struct catalog *catalog, uint64_t passed_seq, struct report *report)
{
    journal_forget_ages(catalog);
    catalog_note_number(catalog, RECOVERED, passed_seq);
    catalog_note_number(catalog, PRIMARY_SEQ, 0);
    journal_outdate_maps(catalog);
    return journal_expect_scan(catalog, SCAN_REPLACES, report);
}

void
journal_expect_promoted(struct catalog *catalog, uint64_t passed_seq)
{
    catalog_note_number(catalog, RECOVERED, passed_seq);
    catalog_note_number(catalog, NEXT_SCAN, SCAN_NONE);
    catalog_note_number(catalog, IMPORTED, 1);
    catalog_note_number(catalog, UNVERIFIED, 1);
    catalog_scan_put(catalog, 0,
        &(struct catalog_scan){ .has_ended = false }); /* of the old primary */
    feeds_compare_all(catalog);
}

bool
journal_has_stopped_cleanly(struct catalog *catalog)
{
    const uint64_t epoch = catalog_number(catalog, EPOCH);

    return epoch > 0 && catalog_number(catalog, STOPPED) == epoch &&
        catalog_number(catalog, RECOVERED) == 0 && !config_apply_is_requested(catalog) &&
        maps_are_current(catalog);
}

/*
 * Choose a higher epoch, and save that number before its first use. The log has the epoch, too, in
 * case the catalog was set aside.
 */
static enum outcome
begin_epoch(struct journal *self, uint64_t *epoch, struct report *report)
{
    struct wal_found found = { 0 };
    enum outcome outcome = wal_check(self->directory_fd, &found, report);

    if (outcome != DONE)
        return outcome;
    *epoch = catalog_number(self->catalog, EPOCH);
    *epoch = 1 + (*epoch > found.last_epoch ? *epoch : found.last_epoch);
    self->checkpoint_seq = catalog_checkpoint_seq(self->catalog);
    outcome = catalog_set_number(self->catalog, EPOCH, *epoch, report);
    if (outcome == DONE)
        outcome = catalog_checkpoint(self->catalog, self->checkpoint_seq, report);
    return outcome;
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
 * Return true if the log must not reuse its old segments. After encryption is turned on, the
 * journal's files still contain older plain data and must not be reused. This applies to two
 * starts: the first start may be interrupted after it is counted, while the files still exist.
 */
static bool
must_not_recycle(struct journal *self)
{
    enum { ENOUGH = 2 };
    const uint64_t starts =
        self->checkpoint_seq == 0 ? ENOUGH : catalog_number(self->catalog, ENCRYPTED);
    const bool is_encrypting_now = is_encrypting(&self->primary_args.encrypted);

    catalog_note_number(self->catalog, ENCRYPTED,
        !is_encrypting_now    ? 0
            : starts < ENOUGH ? starts + 1
                              : starts);
    return is_encrypting_now && starts < ENOUGH;
}

static enum outcome
read_journal(struct journal *self, uint64_t epoch, struct report *report)
{
    struct wal_found found;
    enum outcome outcome = wal_open(&self->wal,
        &(struct wal_args){
            .directory = self->directory_fd,
            .segment_bytes = journal_choose_segment_bytes(self, self->conf),
            .epoch = (uint32_t) epoch,
            .discards_old = must_not_recycle(self),
        },
        replay_read, self, &found, report);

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
        outcome = import_files(self, &primary, report);
    metafile_close(&primary);
    return outcome;
}

static enum outcome
open_backups(struct journal *self, const struct journal_args *args, struct report *report)
{
    enum outcome outcome = DONE;

    for (unsigned b = 0; b < self->backup_count && outcome == DONE; b++)
        outcome = feed_register(self, b, report);
    if (outcome == DONE && args->imports)
        outcome = open_primary(self, args, report);
    return outcome;
}

/* Return true if no row has a file any more: the primary and all backups are in memory. */
static bool
has_lost_all(const struct journal *self)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (!self->backups[b].is_fresh)
            return false;
    return !(self->primary_kind->traits & IS_PERSISTENT);
}

/* Give the catalog its keys, and request a scan if no file has survived the stop. */
static enum outcome
open_rows(struct journal *self, struct report *report)
{
    const struct encrypted_args *encrypted = &self->primary_args.encrypted;
    const enum scan scan = has_lost_all(self) ? SCAN_REPLACES : SCAN_NONE;
    enum outcome outcome =
        catalog_use_keys(self->catalog, encrypted->keys, is_encrypting(encrypted), report);

    if (outcome == DONE && catalog_number(self->catalog, EPOCH) == 0)
        outcome = folder_owners_inherit_lists(self, report);
    if (outcome != DONE)
        return outcome;
    folder_alarms_load(self);
    folder_owners_follow_conf(self);
    return journal_expect_scan(self->catalog, scan, report);
}

/*
 * Drop an uncertain row, for which a recovery has found no copy. A tombstone with seq 0 removes no
 * copy.
 */
static void
give_up_row(void *catalog, const struct catalog_row *row)
{
    if (!row->is_uncertain || row->kind == REMOVE)
        return;
    catalog_redirected_forget(catalog, row->path);
    catalog_row_put(catalog, &(struct catalog_row){ .path = row->path, .kind = REMOVE });
}

enum outcome
replay_open(struct journal *self, const struct journal_args *args, struct report *report)
{
    enum outcome outcome;
    uint64_t epoch;

    self->directory_fd = -1;
    self->replay = memory_new(sizeof *self->replay);
    outcome = open_directory(self, args->directory, report);
    if (outcome == DONE)
        outcome = open_rows(self, report);
    if (outcome == DONE)
        outcome = unverified_open(self, report);
    if (outcome == DONE)
        outcome = node_open(self, args->is_forced, report);
    if (outcome == DONE)
        outcome = begin_epoch(self, &epoch, report);
    if (outcome != DONE)
        return outcome;
    if (catalog_number(self->catalog, RECOVERED) > 0)
        catalog_rows_incomplete(self->catalog, "", INT64_MAX, give_up_row, self->catalog);
    self->epoch = epoch;
    primary_begin_epoch(self);
    rows_load(self);
    outcome = open_backups(self, args, report);
    if (outcome == DONE)
        outcome = read_journal(self, epoch, report);
    if (self->next_seq <= args->since)
        self->next_seq = args->since + 1;
    redirects_configure(self);
    maps_open(self);
    config_apply_open(self);
    if (outcome == DONE) /* committed with the checkpoint at the end */
        outcome = catalog_set_number(self->catalog, RECOVERED, 0, report);
    return outcome == DONE ? replay_begin(self, report) : outcome;
}
