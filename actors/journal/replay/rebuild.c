/*
 * rebuild - gives a row to each path of the primary that no recorded change explains.
 *
 * The scan runs at the end of a replay, before the first client, and reads no content.
 * inspection.c adds the hashes later. A row without a file always stays: the file is missing, not
 * removed.
 *
 *     after                                         a file with another size or time than its row
 *     ------------------------------------------    ---------------------------------------------
 *     an import (import.c)                          keeps the row
 *     a recovery                                     gets a new row
 */

#include "actors/journal/replay/replay_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/openviking/state.h"
#include "backends/place/walk.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mtime.h"

#include <inttypes.h>

enum { PROGRESS_MS = 2000 };

/*
 * Return true if the listed entry is the version that the row records. The listing of a bucket has
 * only the time of the upload, so an object needs a lookup unless the recovery has just checked it.
 */
static bool
fits_row(struct walk *walk, const struct catalog_row *row)
{
    const struct fingerprint recorded = row_fingerprint(row);
    struct report ignored;
    struct entry exact;

    if (walk->entry.is_directory || row->kind == MKDIR)
        return walk->entry.is_directory && row->kind == MKDIR;
    if (object_is_unchanged(row->object, &walk->entry)) {
        walk->entry.mtime_ns = row->mtime_ns;
        walk->entry.mode = row->mode;
    } else if (walk->entry.is_dated_late &&
        backend_lookup(walk->kind, walk->backend, walk->path, &exact, &ignored) == DONE) {
        walk->entry = exact;
    }
    if (walk->entry.mtime_ns == row->mtime_ns) /* a shorter file is then damaged, not older */
        return fingerprint_covers(&recorded, walk->entry.size, walk->entry.mtime_ns);
    return fingerprint_fits(&recorded, walk->entry.size, walk->entry.mtime_ns);
}

static bool
is_released(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    return catalog_redirected_get(self->catalog, path, &redirected) && redirected.is_released;
}

static void
note_entry(struct journal *self, struct walk *walk, enum scan scan)
{
    const struct entry *entry = &walk->entry;
    struct catalog_row row;
    const bool has_row = catalog_row_get(self->catalog, walk->path, &row);

    if (has_row && scan == SCAN_ADDS && row.position > self->lost_position)
        return;
    if (is_released(self, walk->path))
        return;
    if (!has_row || !fits_row(walk, &row))
        row = (struct catalog_row){ .path = walk->path,
            .changed_ns = clock_wall_ns(),
            .kind = entry->is_directory ? MKDIR : PUT,
            .size = entry->size,
            .mode = entry->mode,
            .attributes = rules_unknown_metadata(self->conf, walk->path) };
    row.mtime_ns = entry->mtime_ns;
    if (!entry->is_directory || !entry->is_dated_late) /* a bucket lists no directory's mode */
        row.mode = entry->mode;
    row.position = 0;
    catalog_row_put(self->catalog, &row);
    if (object_is_unchanged(row.object, entry))
        catalog_row_note_etag(self->catalog, row.path, row.object.etag);
}

void
rebuild_released_row(struct journal *self, const struct catalog_redirected *file,
    struct view attributes)
{
    struct attributes found;
    struct catalog_row row;

    attributes_combine(&found, attributes, rules_unknown_metadata(self->conf, file->path));
    if (!catalog_row_get(self->catalog, file->path, &row) || row.kind == MKDIR ||
        row.size != file->size || !mtime_is_near(file->mtime_ns, row.mtime_ns))
        row = (struct catalog_row){ .path = file->path,
            .kind = PUT,
            .size = file->size,
            .attributes = attributes_view(&found) };
    row.mtime_ns = file->mtime_ns;
    row.mode = file->mode;
    rows_renew(self, row);
}

static void
note_redirected(void *journal, const struct catalog_redirected *file)
{
    if (file->is_released)
        rebuild_released_row(journal, file, view_of(""));
}

static bool
find_hidden_row(void *context, const struct catalog_row *row)
{
    struct hidden_row *hidden = context;

    hidden->position = row->position;
    if (row->position <= hidden->until && row->kind != REMOVE)
        strcpy(hidden->path, row->path);
    return row->position <= hidden->until && !hidden->path[0];
}

bool
journal_next_hidden_row(struct catalog *catalog, struct hidden_row *hidden)
{
    hidden->path[0] = '\0';
    catalog_brief_rows_after(catalog, hidden->position, find_hidden_row, hidden);
    return hidden->path[0];
}

/* A bucket's listing may leave objects out, so ask by name for the rows that the walk has not met. */
static bool
note_unlisted_entries(struct journal *self, struct walk *walk, enum scan scan)
{
    struct hidden_row hidden = { .until = self->lost_position };
    enum outcome outcome = DONE;

    while (outcome != RETRY && journal_next_hidden_row(self->catalog, &hidden)) {
        if (is_released(self, hidden.path) || openviking_is_leftover(hidden.path))
            continue;
        strcpy(walk->path, hidden.path);
        outcome =
            backend_lookup(walk->kind, walk->backend, walk->path, &walk->entry, &walk->report);
        if (outcome == DONE)
            note_entry(self, walk, scan);
    }
    return outcome != RETRY;
}

/*
 * Give a row to each path of the walk. If a directory may not be listed, the next start scans
 * again.
 */
static enum outcome
walk_primary(struct journal *self, struct walk *walk, enum scan scan, struct report *report)
{
    uint64_t paths = 0, denied = 0, logged_ms = clock_ms();
    enum walk_step step;

    for (step = walk_next(walk); step == WALK_ENTRY || step == WALK_DENIED;
         step = walk_next(walk)) {
        if (step == WALK_ENTRY && openviking_is_leftover(walk->path))
            walk_prune(walk); /* import.c removes the path */
        else if (step == WALK_ENTRY)
            note_entry(self, walk, scan);
        if (step == WALK_ENTRY)
            paths++;
        if (step == WALK_DENIED)
            denied++;
        if (clock_ms() - logged_ms >= PROGRESS_MS) {
            logged_ms = clock_ms();
            LOG(INFO, "scanning", "paths=%" PRIu64 " at=%s", paths, log_quote(walk->path));
        }
    }
    if (step == WALK_FAILED ||
        (self->conf->primary.bucket && !note_unlisted_entries(self, walk, scan)))
        return report_set(report, RETRY, walk->report.cause, "cannot scan the primary: %s",
            walk->report.text);
    LOG(INFO, "scanned", "paths=%" PRIu64 " not_listed=%" PRIu64, paths, denied);
    return catalog_set_number(self->catalog, NEXT_SCAN, denied > 0 ? SCAN_ADDS : SCAN_NONE, report);
}

void
journal_hide_rows(struct catalog *catalog)
{
    catalog_note_number(catalog, LOST, catalog_head(catalog));
}

uint64_t
journal_hidden_position(struct catalog *catalog)
{
    return catalog_number(catalog, LOST);
}

enum outcome
rebuild_rows(struct journal *self, struct report *report)
{
    const enum scan scan = (enum scan) catalog_number(self->catalog, NEXT_SCAN);
    enum outcome outcome;
    struct walk walk;

    if (scan == SCAN_REPLACES)
        journal_hide_rows(self->catalog);
    if (scan == SCAN_REPLACES) /* a backup may be ahead of the primary */
        feeds_compare_all(self->catalog);
    rows_load(self);
    if (scan == SCAN_NONE)
        return DONE;
    walk_init(&walk, self->primary_kind, primary_place(self, NULL).backend, "/");
    walk.reports_denied = true;
    outcome = walk_primary(self, &walk, scan, report);
    walk_fini(&walk);
    catalog_redirected_files(self->catalog, ALL_REDIRECTED, 0, INT64_MAX, note_redirected, self);
    return outcome;
}
