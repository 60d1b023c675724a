/*
 * backlog - counts the pending rows of a backup, for the status and for the verdict.
 *
 * With rules, a pending file may have no copy on any other backup. Such files have counts of their
 * own. A file that waits for its absent folder is not the backup's fault: the status names the folder.
 */

#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/feed/regions.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "base/clock.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

enum {
    RENAMES_MAX = 16, /* of one file, that a count follows back */
    ARRIVAL_S = 5,    /* a new file may take this long to reach a former primary */
};

/* ---- pending files that no other backup has -------------------------------------------------- */

/* Return true if the backup gets new rows without delay. */
static bool
is_following(const struct journal *self, unsigned b)
{
    return self->feeds->at[b].session.is_open && !limits_is_paused(self, b) &&
        !feed_is_filling(self, b);
}

/*
 * Return true if a rename has taken the file from a backup, and the backup `b` may lack that
 * rename.
 */
static bool
has_left_a_backup(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const uint64_t applied_seq = self->feeds->at[b].record.complete_seq;
    char path[PATH_BYTES_MAX + 1];
    uint64_t others, seq = row->seq + 1;

    if (catalog_renamed_seq(self->catalog) <= applied_seq)
        return false;
    others = conf_durable_receivers(self->conf) & ~rules_backups(self->conf, row->path, row->size);
    strcpy(path, row->path);
    for (unsigned renames = 0; others && renames < RENAMES_MAX; renames++) {
        if (!catalog_former_path(self->catalog, path, &seq) || seq <= applied_seq)
            return false;
        if (rules_backups(self->conf, path, row->size) & others)
            return true;
    }
    return false;
}

/* Return true if a sync write of this file fails now, because too few of its backups are open. */
static bool
misses_quorum(const struct journal *self, const struct catalog_row *row)
{
    const uint64_t targets = rules_backups(self->conf, row->path, row->size);
    uint64_t open = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((targets >> b & 1) && self->feeds->at[b].session.is_open)
            open++;
    return open < rules_quorum(self->conf, targets);
}

/* Return true if the primary has released the content. So some backup has the content already. */
static bool
is_released(struct journal *self, const struct catalog_row *row)
{
    struct catalog_redirected file;

    return catalog_redirected_get(self->catalog, row->path, &file) && file.is_released;
}

static void
add_file(struct file_count *files, const char *path)
{
    if (files->count++ == 0)
        path_to_uri_or_path(path, files->example);
}

/* Count a pending row for `unprotected`, `moved` and `blocks_writes` of the backlog. */
static void
count_if_unprotected(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const uint64_t backups = conf_durable_receivers(self->conf);
    struct backlog *backlog = &self->feeds->at[b].backlog;
    bool is_on_its_way = false; /* to another backup */
    bool is_excused = false;    /* by the away_days of another backup */

    if (!row_is_file(row) || !(backups >> b & 1))
        return;
    if (self->conf->sync_type == SYNC_SYNC && !self->feeds->at[b].session.is_open)
        backlog->blocks_writes |= misses_quorum(self, row);
    for (unsigned other = 0; other < self->backup_count; other++) {
        if (other == b || !(backups >> other & 1) || feed_excludes(self, other, row))
            continue;
        if (!feed_lacks(self, other, row))
            return;
        is_on_its_way |= is_following(self, other);
        is_excused |= away_is_absent(self, other);
    }
    if (is_on_its_way && !is_following(self, b))
        return; /* the backup at work counts the file */
    if (is_released(self, row))
        return;
    if (!is_excused)
        add_file(&backlog->unprotected, row->path);
    if (has_left_a_backup(self, b, row))
        add_file(&backlog->moved, row->path);
}

/* ---- all pending rows ------------------------------------------------------------------------ */

struct count {
    struct journal *journal;
    unsigned backup;
};

/* Return since when an open backup could have fetched the file; or FOLDER_IS_ABSENT. */
static uint64_t
find_supply_ns(struct journal *self, unsigned b, const struct catalog_row *row)
{
    if (!row->is_placeholder || !self->feeds->at[b].session.is_open ||
        feed_open_holders(self, row) != 0)
        return 0;
    return feeds_folder_back_ns(self, row->path);
}

static void
note_lag(struct backlog *backlog, uint64_t since_ns, uint64_t supply_ns)
{
    const uint64_t own_ns = MAX(since_ns, supply_ns);

    backlog->excused += supply_ns > since_ns;
    if (own_ns != FOLDER_IS_ABSENT &&
        (backlog->unexcused_ns == 0 || own_ns < backlog->unexcused_ns))
        backlog->unexcused_ns = own_ns;
}

static void
note_oldest(struct backlog *backlog, const char *path, uint64_t since_ns)
{
    if (backlog->oldest[0] && since_ns >= backlog->oldest_ns)
        return;
    backlog->oldest_ns = since_ns;
    strcpy(backlog->oldest, path);
}

/*
 * Return true if the row is pending only because a former primary is being read. That place has the
 * files from before the promotion, and gets a moment for each new one.
 */
static bool
awaits_only_reading(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const uint64_t inherited = self->feeds->at[b].record.inherited;
    struct catalog_row whole;

    if (inherited == 0 || limits_is_paused(self, b))
        return false;
    if (row->position <= inherited)
        return true;
    catalog_row_get(self->catalog, row->path, &whole);
    return (clock_wall_ns() - whole.changed_ns) / 1000000000 < ARRIVAL_S;
}

static bool
count_row(void *context, const struct catalog_row *row)
{
    struct count *count = context;
    struct journal *self = count->journal;
    struct feed *feed = &self->feeds->at[count->backup];
    struct catalog_failed failed;
    struct catalog_row whole;
    uint64_t supply_ns;

    if (!feed_is_counted(self, count->backup, row) || feed_is_ahead(feed, row->position) ||
        (feed->failed > 0 &&
            catalog_failed_get(self->catalog, self->ids[count->backup], row->path, &failed)))
        return true;
    if (feed->backlog.rows++ == 0) {
        catalog_row_get(self->catalog, row->path, &whole);
        note_oldest(&feed->backlog, row->path, whole.changed_ns);
        feed->backlog.hides_change = whole.previous_seq > feed->record.complete_seq;
    }
    feed->backlog.bytes += row->kind == MKDIR ? 0 : row->size;
    supply_ns = find_supply_ns(self, count->backup, row);
    if (supply_ns == FOLDER_IS_ABSENT) {
        feed->backlog.excused++;
        return true;
    }
    if (feed->backlog.unexcused_ns == 0) {
        catalog_row_get(self->catalog, row->path, &whole);
        note_lag(&feed->backlog, whole.changed_ns, supply_ns);
    }
    if (!awaits_only_reading(self, count->backup, row))
        count_if_unprotected(self, count->backup, row);
    return true;
}

static bool
count_failed(void *context, const struct catalog_failed *failed)
{
    const struct count *count = context;
    struct backlog *backlog = &count->journal->feeds->at[count->backup].backlog;
    struct catalog_row row;
    uint64_t supply_ns;

    if (!backlog->reason[0] || (failed->failures > 0 && backlog->faults == 0)) {
        snprintf(backlog->reason, sizeof backlog->reason, "%s", failed->reason);
        backlog->refuses_name =
            failed->cause == CAUSE_INVALID_PATH || failed->cause == CAUSE_ALREADY_EXISTS;
    }
    backlog->rows++;
    backlog->bytes += failed->size;
    if (failed->failures > 0)
        backlog->faults++;
    if (failed->is_quarantined)
        backlog->quarantined++;
    if (failed->is_refused)
        backlog->refused++;
    note_oldest(backlog, failed->path, failed->since_ns);
    catalog_row_get(count->journal->catalog, failed->path, &row);
    supply_ns = failed->failures == 0 ? find_supply_ns(count->journal, count->backup, &row) : 0;
    note_lag(backlog, failed->since_ns, supply_ns);
    if (supply_ns != FOLDER_IS_ABSENT && !feed_excludes(count->journal, count->backup, &row))
        count_if_unprotected(count->journal, count->backup, &row);
    return true;
}

/* Count the pending rows. Between two long counts, the counters correct the number of rows. */
const struct backlog *
feed_backlog(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds->at[b];
    struct backlog *backlog = &feed->backlog;
    const uint64_t began_ms = clock_ms(), balance = feed->counts.changes - feed->counts.applied;
    struct count count = { self, b };

    backlog->rows += balance - backlog->balance;
    backlog->balance = balance;
    if (began_ms < backlog->valid_ms && (int64_t) backlog->rows > COUNTED_ROWS &&
        !feed_is_idle(self, b))
        return backlog;
    *backlog = (struct backlog){ .balance = balance };
    if (!self->backups[b].receives)
        return backlog;
    catalog_brief_rows_after(self->catalog, feed->record.cursor, count_row, &count);
    if (feed->failed > 0)
        catalog_failed_each(self->catalog, self->ids[b], "/", count_failed, &count);
    backlog->rows += HASH_COUNT(feed->suspects);
    if (backlog->rows == 0 && !feed_is_idle(self, b))
        backlog->rows = 1; /* work that is not counted */
    backlog->valid_ms = began_ms + COUNT_SHARE * (clock_ms() - began_ms);
    return backlog;
}

/*
 * Add the backup's counters to its LAG. A change that is neither applied nor pending was
 * superseded.
 */
void
feed_add_counts(struct journal *self, unsigned b, struct message_lag *lag)
{
    struct feed *feed = &self->feeds->at[b];
    const uint64_t known = feed->counts.applied + lag->pending;

    if (feed->counts.changes > known + feed->counts.superseded)
        feed->counts.superseded = feed->counts.changes - known;
    if (lag->pending > feed->counts.older)
        feed->counts.older = known;
    lag->older = feed_is_filling(self, b) ? feed->counts.older : 0;
    lag->applied = feed->counts.applied;
    lag->superseded = feed->counts.superseded;
    lag->excluded = feed->counts.excluded;
    lag->promised = known + lag->superseded + lag->excluded;
    lag->failures = feed->counts.failures;
    lag->recovery_point_ms = feed_point_age_ms(self, b);
    lag->probe_ms =
        feed->down.text[0] && feed->probe_ms > clock_ms() ? feed->probe_ms - clock_ms() : 0;
    lag->address = view_of(feed->address);
    region_add_counts(self, b, lag);
    lag->keep_days = feed->versions.keep_days;
    lag->set_keep_days = feed->versions.set_keep_days;
    lag->keep_months = feed->versions.keep_months;
    lag->set_keep_months = feed->versions.set_keep_months;
    lag->is_retention_known = feed->versions.is_known;
    lag->versions_bytes = feed->versions.bytes;
    lag->has_excludes = rules_has_excludes(self->conf, b);
    lag->left_out = feed->record.older_files;
    lag->set_aside = catalog_finding_count(self->catalog, self->ids[b], FINDING_ASIDE);
    lag->missing = catalog_finding_count(self->catalog, self->ids[b], FINDING_LOST);
    lag->unknown = catalog_finding_count(self->catalog, self->ids[b], FINDING_UNKNOWN);
}
