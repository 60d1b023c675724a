/*
 * series - carries the history from one series to the next.
 *
 * A new series brings all rows again, but no tombstones for the paths that the catalog has lost or
 * forgotten. So once it has reached a recovery point, we end the rows that it has left behind.
 */
#include "actors/backup/versions/versions.h"

#include "base/clock.h"

#include <sys/param.h>

/*
 * End a row of an earlier series. If it has an explained copy, we mark the path as failed, so that
 * we ask for its row again, and apply.c retires the copy. The caller must put the item, with the
 * returned due time.
 */
static uint64_t
end_row(struct backup *self, struct item *item)
{
    const bool retires_copy = item->copy.exists && item_is_explained(item, &self->manifest.head);

    record_left_behind(self, item);
    row_drop(&item->row, /* asks_again: */ retires_copy);
    if (retires_copy)
        self->retries.due_ms = 0;
    return retires_copy ? clock_ms() : 0;
}

bool
series_has_old_rows(const struct backup *self)
{
    return self->point.is_saved && self->manifest.head.series_arrival > 0;
}

/* End the rows that the present series has not brought again. Their items only describe files. */
void
series_end_old_rows(struct job *job)
{
    struct manifest *manifest = &job->backup->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    struct item *item = &pages.item;

    while (job_await_index(job) && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages)) {
            const bool is_present = item->row.kind != NO_ROW && !item_is_history(item) &&
                item->row.state == ITEM_APPLIED && !job_of_path(job->backup, item->path);

            if (is_present && item->row.series != manifest->head.series)
                manifest_put(manifest, item, end_row(job->backup, item));
        }
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
}

/*
 * Finish the work of series_end_old_rows() in one go, because the head remembers the start of only
 * one series. Otherwise:
 *
 *     1. A second series reaches a point without the file /a, which a client has removed.
 *     2. We crash before we have ended the row of /a, and a third series begins.
 *     3. The row would now end with that series, and so return into the second series' point.
 *
 * Invariant V4 in versions.h: the past does not change.
 * Test: a_row_ends_with_the_first_series_that_lacks_it, in backup_history_test.c.
 */
static void
finish_last_series(struct backup *self)
{
    struct manifest *manifest = &self->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    struct item *item = &pages.item;

    while (manifest->head.series_arrival > 0 && manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages))
            if (item->row.kind != NO_ROW && history_is_left_behind(&item->row, &manifest->head))
                manifest_put_now(manifest, item, end_row(self, item));
    item_pages_fini(&pages);
}

void
series_begin(struct backup *self, const struct message_feed *m)
{
    struct message_segment *head = &self->manifest.head;

    if (head->keep_days == 0 && self->args.backend.keep_days > 0)
        expiry_finish_zero_retention(self);
    if (head->keep_months == 0) /* nobody has noted which points a damaged segment has spoilt */
        head->months_ns = head->complete_ns;
    if (!backup_is_volatile(self)) {
        head->keep_days = MAX(head->keep_days, self->args.backend.keep_days);
        head->keep_months = MAX(head->keep_months, self->args.backend.keep_months);
    }
    if (self->manifest.has_gap) /* the kept points may lack rows */
        head->complete_ns = head->months_ns = clock_wall_ns();
    if (m->series == head->series && m->recovery_seq == head->point_seq && head->point_end_ns == 0)
        head->point_end_ns = MIN(m->recovery_ns, clock_wall_ns());
    if (m->series != head->series && head->number > 0) {
        finish_last_series(self);
        /*
         * Nothing else would show the files that came and went while the place was the primary.
         * But a recovery point since then has all their tombstones, even if a crash has kept the
         * marker from losing its line `demoted`.
         */
        if (marker_was_primary_after(&self->claim->marker, head->recovery_seq) &&
            !m->has_tombstones)
            head->complete_ns = clock_wall_ns();
        /* The last point before a lost catalog stays: it shows from when on we may have lagged. */
        if (marker_lacks_tombstones(&self->claim->marker, MAX(head->point_seq, 1) - 1, UINT64_MAX))
            head->point_use_ns = 0;
        /* Rows of a still earlier series may remain, and their limit with them. */
        head->explained_until = head->series_arrival > 0
            ? MIN(head->explained_until, m->explained_until)
            : m->explained_until;
        head->series_arrival = backup_next_arrival(self);
        head->series_ns = clock_wall_ns();
    }
}
