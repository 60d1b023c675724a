/*
 * away - a disk that travels is no fault for `away_days`.
 *
 * The days count from the last time with an open place. Only a pause, an unmounted disk or a worker
 * without a connection is excused. A disk that is there and fails is down at once.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "base/clock.h"

#include <time.h>

enum { SAVE_S = 3600, DAY_S = 86400, DATE_BYTES = 32 };

/*
 * Request a checkpoint when the disk leaves, and each hour while the disk is there. A checkpoint
 * saves the time, but an idle server makes no checkpoints.
 */
void
away_note_seen(struct journal *self, unsigned b, bool is_leaving)
{
    const struct feed *feed = &self->feeds->at[b];

    if (self->conf->backups[b].away_days > 0 && feed->session.is_open && !self->is_finishing &&
        (is_leaving || clock_wall_ns() / 1000000000 - feed->record.seen_s >= SAVE_S))
        journal_touch(self);
}

static const char *
date_text(uint64_t at_s, char text[DATE_BYTES])
{
    struct tm parts = { .tm_mday = 1 };

    clock_local((time_t) at_s, &parts);
    strftime(text, DATE_BYTES, "%Y-%m-%d %H:%M", &parts);
    return text;
}

bool
away_is_absent(struct journal *self, unsigned b)
{
    const struct feed *feed = &self->feeds->at[b];

    if (self->conf->backups[b].away_days == 0 || feed->record.seen_s == 0 || feed->session.is_open)
        return false;
    return feed_down_reason(self, b)
        ? feed->down.cause == CAUSE_NOT_FOUND
        : limits_is_paused(self, b) && !limits_awaits_end_of_alarm(self, b);
}

/* A departure in the future comes from a wrong clock, and must not excuse the disk for years. */
static bool
is_in_time(uint64_t seen_s, uint64_t days)
{
    const uint64_t now_s = clock_wall_ns() / 1000000000;

    return days > 0 && now_s < seen_s + days * DAY_S && seen_s <= now_s + DAY_S;
}

bool
away_is_in_time(const struct conf_backend *backup, const struct place_record *record)
{
    return is_in_time(record->seen_s, backup->away_days);
}

const char *
away_gap(struct journal *self, unsigned b)
{
    if (!self->backups[b].receives)
        return "receives no writes";
    if (feed_is_filling(self, b))
        return "is not filled yet";
    if (findings_have_wrong_copy(self, b))
        return "has missing or wrong copies";
    if (self->feeds->at[b].record.older_files > 0)
        return "lacks older files (\"history\": false)";
    return "";
}

bool
away_is_excused(struct journal *self, unsigned b)
{
    return away_is_absent(self, b) &&
        away_is_in_time(&self->conf->backups[b], &self->feeds->at[b].record) && !*away_gap(self, b);
}

bool
away_describe_trip(uint64_t seen_s, uint64_t days, struct report *report)
{
    const bool is_due_later = is_in_time(seen_s, days);
    char seen[DATE_BYTES], due[DATE_BYTES];

    report_set(report, RETRY, CAUSE_NONE, "away since %s, %s back by %s", date_text(seen_s, seen),
        is_due_later ? "due" : "was due", date_text(seen_s + days * DAY_S, due));
    return is_due_later;
}

const char *
away_describe(const struct journal *self, unsigned b, struct report *report)
{
    away_describe_trip(self->feeds->at[b].record.seen_s, self->conf->backups[b].away_days, report);
    return report->text;
}

/* ---- files that only absent disks get -------------------------------------------------------- */

struct search {
    struct journal *journal;
    uint64_t away;
    uint64_t *position; /* of the last row that was no such file */
    char *uri;
};

static bool
search_row(void *context, const struct catalog_row *row)
{
    const struct search *search = context;
    struct journal *self = search->journal;
    const uint64_t durable = row_is_file(row) ? conf_durable_receivers(self->conf) : 0;
    uint64_t targets = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        targets |= (uint64_t) ((durable >> b & 1) && !feed_excludes(self, b, row)) << b;
    if (targets != 0 && (targets & ~search->away) == 0)
        path_to_uri_or_path(row->path, search->uri);
    else
        *search->position = row->position;
    return !search->uri[0];
}

static bool
has_other_full_backup(const struct journal *self, uint64_t away)
{
    const uint64_t others = conf_durable_receivers(self->conf) & ~away;

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((others >> b & 1) && !rules_has_excludes(self->conf, b) &&
            self->feeds->at[b].record.older_files == 0)
            return true;
    return false;
}

/* A change gives its row a new position, so each search goes on where the last one has ended. */
bool
away_find_sole_copy(struct journal *self, uint64_t away, const char *path,
    char uri[URI_BYTES_MAX + 1])
{
    struct sole_copy_search *known = &self->feeds->sole_copies;
    struct search search = { self, away, &known->position, uri };
    struct catalog_row top;
    uint64_t ignored;

    uri[0] = '\0';
    if (has_other_full_backup(self, away))
        return false;
    if (known->epoch != self->epoch || known->away != away)
        *known = (struct sole_copy_search){ self->epoch, away, .position = 0 };
    catalog_brief_rows_after(self->catalog, known->position, search_row, &search);
    if (!uri[0] || !path[1])
        return uri[0];
    uri[0] = '\0';
    search.position = &ignored;
    if (!catalog_row_get(self->catalog, path, &top) || search_row(&search, &top))
        catalog_brief_rows_below(self->catalog, path, known->position, search_row, &search);
    return uri[0];
}
