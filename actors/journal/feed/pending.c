/*
 * pending - a path is pending if its row is after the cursor, or if the path has failed.
 *
 * A row after the cursor is not pending if its result has already come. A suspect is pending until
 * its copy is proved. A doubted row is pending, because the primary may have another file.
 */
#include "actors/journal/journal_internal.h"

#include "actors/policy/rules.h"
#include "backends/place/ownership.h"
#include "base/clock.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    SILENT_MS = 30000,    /* a busy disk may need this time for a large flush */
    COUNTED_ROWS = 20000, /* a longer count is used again */
    COUNT_SHARE = 100,    /* so counts take at most this part of the journal's time */
};

static bool
is_ahead(const struct feed *feed, uint64_t position)
{
    const struct offer *offer = feed_offer_at(feed, position);

    return offer && offer->is_applied;
}

bool
feed_lacks(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const struct feed *feed = &self->feeds[b];
    struct catalog_failed failed;
    struct suspect *suspect;

    HASH_FIND_STR(feed->suspects, row->path, suspect);
    return suspect || row->is_doubted ||
        (row->position > feed->standing.cursor && !is_ahead(feed, row->position)) ||
        (feed->failed > 0 && catalog_failed_get(self->catalog, self->ids[b], row->path, &failed));
}

bool
feed_is_pending(struct journal *self, unsigned b, const char *path)
{
    struct catalog_row row;

    catalog_row_get(self->catalog, path, &row);
    return feed_lacks(self, b, &row);
}

bool
feed_is_filling(const struct journal *self, unsigned b)
{
    const struct standing *standing = &self->feeds[b].standing;

    return self->backups[b].receives &&
        (standing->cursor < standing->since ||
            (standing->listed != standing->series && !self->has_unknown_maps));
}

bool
feed_is_idle(struct journal *self, unsigned b)
{
    const struct feed *feed = &self->feeds[b];

    return !self->backups[b].receives ||
        (feed->standing.cursor >= catalog_head(self->catalog) && feed->failed == 0 &&
            !feed->suspects && !feed_is_filling(self, b) && !leader_lacks(self, b) &&
            !offload_is_pruning(self, b) &&
            catalog_finding_at(self->catalog, self->ids[b], "/") != FINDING_NOT_WHOLE &&
            !catalog_has_doubts(self->catalog));
}

/* A backup that hangs in a system call cannot report that. */
const char *
feed_down_by(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds[b];
    const uint64_t due_ms = feed->heard_ms + REPORT_MS;

    if (feed->heard_ms > 0 && clock_ms() >= due_ms + SILENT_MS) {
        report_set(&feed->down, RETRY, CAUSE_TIMEOUT, "%.200s does not answer since %" PRIu64 " s",
            self->backups[b].args.place, (clock_ms() - due_ms) / 1000);
        feed_log_state(self, b);
    }
    if (feed_is_promoted(self, b))
        ownership_refuse_replaced(self->backups[b].name, &feed->down);
    return feed->down.text[0] ? feed->down.text : NULL;
}

/* ---- counts -------------------------------------------------------------------------------- */

/* After the first pass, a directory that only a file has created is part of that change. */
bool
feed_counts(const struct journal *self, unsigned b, const struct catalog_row *row)
{
    if (row->kind == MKDIR && row->mtime_ns == 0 && row->position > self->feeds[b].standing.since)
        return false;
    return (row->kind != REMOVE || row->seq > 0) && !feed_excludes(self, b, row);
}

struct count {
    struct journal *journal;
    unsigned backup;
};

static void
note_oldest(struct backlog *backlog, const char *path, uint64_t since_ns)
{
    if (backlog->oldest[0] && since_ns >= backlog->oldest_ns)
        return;
    backlog->oldest_ns = since_ns;
    strcpy(backlog->oldest, path);
}

static bool
count_row(void *context, const struct catalog_row *row)
{
    struct count *count = context;
    struct journal *self = count->journal;
    struct feed *feed = &self->feeds[count->backup];
    struct catalog_failed failed;
    struct catalog_row whole;

    if (!feed_counts(self, count->backup, row) || is_ahead(feed, row->position) ||
        (feed->failed > 0 &&
            catalog_failed_get(self->catalog, self->ids[count->backup], row->path, &failed)))
        return true;
    if (feed->backlog.rows++ == 0) {
        catalog_row_get(self->catalog, row->path, &whole);
        note_oldest(&feed->backlog, row->path, whole.changed_ns);
        feed->backlog.hides_change = whole.previous_seq > feed->standing.complete_seq;
    }
    feed->backlog.bytes += row->kind == MKDIR ? 0 : row->size;
    coverage_count(self, count->backup, row);
    return true;
}

static bool
count_failed(void *context, const struct catalog_failed *failed)
{
    const struct count *count = context;
    struct backlog *backlog = &count->journal->feeds[count->backup].backlog;
    char path[PATH_BYTES_MAX + 1];
    struct catalog_row row;

    if (!backlog->reason[0] || (failed->failures > 0 && backlog->faults == 0))
        snprintf(backlog->reason, sizeof backlog->reason, "%s", failed->reason);
    backlog->rows++;
    backlog->bytes += failed->size;
    backlog->faults += failed->failures > 0;
    backlog->quarantined += failed->is_quarantined;
    backlog->dead += failed->is_refused;
    note_oldest(backlog, failed->path, failed->since_ns);
    if (catalog_row_get(count->journal->catalog, strcpy(path, failed->path), &row) &&
        !feed_excludes(count->journal, count->backup, &row))
        coverage_count(count->journal, count->backup, &row);
    return true;
}

/* Between two long counts, the counters correct the number of rows. */
const struct backlog *
feed_backlog(struct journal *self, unsigned b)
{
    struct feed *feed = &self->feeds[b];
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
    catalog_outline_after(self->catalog, feed->standing.cursor, count_row, &count);
    if (feed->failed > 0)
        catalog_failed_each(self->catalog, self->ids[b], "/", count_failed, &count);
    backlog->rows += HASH_COUNT(feed->suspects);
    backlog->rows += backlog->rows == 0 && !feed_is_idle(self, b); /* work that is not counted */
    backlog->valid_ms = began_ms + COUNT_SHARE * (clock_ms() - began_ms);
    return backlog;
}
