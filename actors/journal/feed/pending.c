/*
 * pending - a path is pending if its row is after the cursor, or if the path has failed.
 *
 * A row after the cursor is not pending if its result has already come. A suspect is pending until
 * its copy is verified. An uncertain row is pending, because the primary may have another file.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/feed/leader.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/place/ownership.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

enum { SILENT_MS = 30000 }; /* a busy disk may need this time for a large flush */

bool
feed_may_have_point(const struct journal *self, unsigned b)
{
    return self->feeds->at[b].record.older_files == 0 && !self->conf->backups[b].is_narrow;
}

bool
feed_rules_exclude(const struct journal *self, unsigned b, const struct catalog_row *row)
{
    return row_is_file(row) && rules_exclusion(self->conf, b, row->path, row->size);
}

/*
 * Return true if the backup does not get the file. A row from before the scan of a recovered primary
 * has no file. A copy stays, as missing.
 */
bool
feed_excludes(const struct journal *self, unsigned b, const struct catalog_row *row)
{
    const bool is_older = row->seq < self->feeds->at[b].record.older_seq &&
        (self->backups[b].is_fresh || self->config_apply_phase == CONFIG_APPLY_IDLE);

    return row->kind != REMOVE &&
        (is_older || row->position <= self->lost_position || feed_rules_exclude(self, b, row));
}

bool
feed_is_ahead(const struct feed *feed, uint64_t position)
{
    const struct offer *offer = feed_offer_at(feed, position);

    return offer && offer->is_applied;
}

bool
feed_lacks(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const struct feed *feed = &self->feeds->at[b];
    const bool is_unapplied =
        row->position > feed->record.cursor && !feed_is_ahead(feed, row->position);
    struct catalog_failed failed;
    struct suspect *suspect;

    if (feed_hides(self, b, row->path))
        return false;
    HASH_FIND_STR(feed->suspects, row->path, suspect);
    if (suspect || row->is_uncertain || is_unapplied)
        return true;
    return feed->failed > 0 && catalog_failed_get(self->catalog, self->ids[b], row->path, &failed);
}

bool
feed_is_pending(struct journal *self, unsigned b, const char *path)
{
    struct catalog_row row;

    catalog_row_get(self->catalog, path, &row);
    return feed_lacks(self, b, &row);
}

struct failure_search {
    struct journal *journal;
    bool is_found;
};

/* The row of a placeholder only waits, and succeeds once another backup can supply the file. */
static bool
find_transient_failure(void *context, const struct catalog_failed *failed)
{
    struct failure_search *search = context;
    struct catalog_row row;

    if (failed->failures > 0)
        search->is_found = !failed->is_refused && !failed->is_quarantined;
    else if (catalog_row_get(search->journal->catalog, failed->path, &row))
        search->is_found = row.is_placeholder && feed_expects_holder(search->journal, &row);
    return !search->is_found;
}

bool
feed_has_transient_failure(struct journal *self, unsigned b)
{
    struct failure_search search = { self, false };

    if (self->feeds->at[b].failed > 0)
        catalog_failed_each(self->catalog, self->ids[b], "/", find_transient_failure, &search);
    return search.is_found;
}

bool
feed_is_filling(const struct journal *self, unsigned b)
{
    const struct place_record *record = &self->feeds->at[b].record;

    return self->backups[b].receives &&
        (record->cursor < record->since ||
            (record->listed != record->series && !self->has_unknown_maps));
}

void
feed_begin_prune(struct journal *self, unsigned b)
{
    self->feeds->prunes[b]++;
}

uint64_t
feed_count_prunes(const struct journal *self, unsigned b)
{
    return self->feeds->prunes[b];
}

void
feed_end_prune(struct journal *self, unsigned b)
{
    assert(self->feeds->prunes[b] > 0);
    self->feeds->prunes[b]--;
}

bool
feed_is_idle(struct journal *self, unsigned b)
{
    const struct feed *feed = &self->feeds->at[b];
    const bool has_all_rows =
        feed->record.cursor >= catalog_head(self->catalog) && feed->failed == 0;
    const bool has_other_work = feed->suspects || self->feeds->prunes[b] > 0;

    if (!self->backups[b].receives)
        return true;
    if (!has_all_rows || has_other_work || feed_is_filling(self, b) || leader_lacks(self, b))
        return false;
    return catalog_finding_at(self->catalog, self->ids[b], "/") != FINDING_NO_RECOVERY_POINT &&
        !catalog_has_uncertain(self->catalog);
}

/*
 * Return why the backup is down, or NULL. Silence counts, too: a backup that hangs in a system call
 * cannot report.
 */
const char *
feed_down_reason(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds->at[b];
    const uint64_t due_ms = feed->received_ms + REPORT_MS, now_ms = journal_listening_ms(self);

    if (feed->received_ms > 0 && now_ms >= due_ms + SILENT_MS) {
        report_set(&feed->down, RETRY, CAUSE_TIMEOUT, "%.200s has not answered for %" PRIu64 " s",
            self->backups[b].args.place, (now_ms - due_ms) / 1000);
        feed_log_state(self, b);
    }
    if (feed_is_promoted(self, b))
        ownership_refuse_replaced(self->backups[b].name, &feed->down);
    return feed->down.text[0] ? feed->down.text : NULL;
}

/*
 * Return true if the status counts the row as a change. After the first pass, a directory that only
 * a file has created is part of that change.
 */
bool
feed_is_counted(const struct journal *self, unsigned b, const struct catalog_row *row)
{
    if (row->kind == MKDIR && row->mtime_ns == 0 && row->position > self->feeds->at[b].record.since)
        return false;
    return (row->kind != REMOVE || row->seq > 0) && !feed_excludes(self, b, row) &&
        !feed_hides(self, b, row->path);
}
