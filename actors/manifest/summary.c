/*
 * summary - tells how far a backup has got, from its place alone.
 *
 * The answer matters most after a crash, when the segments lag behind what the backup has
 * acknowledged. So the intake log counts, too, and so does an announced row whose file has arrived.
 */
#include "actors/manifest/manifest.h"

#include "actors/manifest/intake.h"

enum { REDONE_BYTES_MAX = 64 << 20 };

struct search {
    struct blocking place;
    struct message_segment head; /* only its numbers are valid */
    uint64_t segments;           /* valid ones, from the head's `first` on */
    struct manifest_summary *summary;
};

/* Return true if the place shows the announced change. A copy has the time of its row. */
static bool
has_arrived(struct blocking place, const struct item *item)
{
    struct lookup found = { .path = item->path };
    struct report report;
    const enum outcome outcome = blocking_lookup(place, &found, &report);

    if (item->row.kind == REMOVE)
        return is_absent(outcome, &report);
    if (outcome != DONE || found.entry.is_directory)
        return outcome == DONE && item->row.kind == MKDIR;
    return found.entry.mtime_ns == copy_mtime_ns(item->row.mtime_ns);
}

static bool
place_has_change(const struct search *self, const struct item *item)
{
    if (!item_is_valid_row(item, &self->head) || item->row.excluded || item_is_history(item))
        return false;
    return item->row.state == ITEM_APPLIED ||
        (item->row.state == ITEM_ANNOUNCED && has_arrived(self->place, item));
}

static void
search_items(struct search *self, const struct message_segment *segment, struct view items)
{
    struct item item = { .path = NULL };

    while (item_next(&items, &item)) {
        row_replay(&item.row, segment);
        if (item.row.seq > self->summary->seq && place_has_change(self, &item)) {
            self->summary->seq = self->summary->row_seq = item.row.seq;
            self->summary->changed_ns = item.row.changed_ns;
        }
    }
}

static bool
search_segment(void *context, const struct message_segment *segment, struct view items)
{
    struct search *self = context;

    if (self->head.number == 0)
        self->head = *segment;
    if (segment->number >= self->head.first)
        self->segments++;
    search_items(self, segment, items);
    return true;
}

static void
search_logged(struct search *self, struct view items)
{
    struct message_segment logged;

    if (intake_read_head(&self->head, &items, &logged))
        search_items(self, &logged, items);
}

enum outcome
manifest_summarize(struct blocking place, const char *directory, struct manifest_summary *summary,
    struct report *report)
{
    struct search self = { place, .summary = summary };
    struct bytes logged = { NULL, 0, 0 }, redone = { NULL, 0, 0 };
    enum outcome outcome;

    *summary = (struct manifest_summary){ .seq = 0 };
    /*
     * Read the log before the segments. A running backup moves rows in that direction, so in the
     * other order we could miss them in both.
     */
    if (directory)
        intake_read(directory, &logged);
    outcome = blocking_read_file(place, (struct reading){ .path = MANIFEST_REDONE },
        REDONE_BYTES_MAX, &redone, report);
    if (outcome == DONE || cause_is_absent(report->cause) || report->cause == CAUSE_DAMAGED)
        outcome = manifest_each_segment(place, search_segment, &self, report);
    search_logged(&self, bytes_view(&redone));
    search_logged(&self, bytes_view(&logged));
    if (self.head.first + self.segments <= self.head.number) /* a segment is lost */
        self.head.recovery_ns = 0;
    summary->recovery_ns = self.head.recovery_ns;
    summary->recovery_seq = self.head.recovery_ns > 0 ? self.head.recovery_seq : 0;
    if (summary->recovery_seq > summary->seq) { /* a compaction drops the row of a removal */
        summary->seq = summary->recovery_seq;
        summary->changed_ns = summary->recovery_ns;
    }
    bytes_free(&logged);
    bytes_free(&redone);
    return outcome;
}

/* A segment of 1.2 has no months. It looks like one with 0 months, so both get the default. */
static bool
take_retention(void *retention, const struct message_segment *segment, struct view items)
{
    (void) items;
    *(struct keep_settings *) retention = (struct keep_settings){ segment->keep_days,
        segment->keep_months ? segment->keep_months
                             : retention_default_months(segment->keep_days) };
    return false;
}

struct keep_settings
manifest_read_retention(struct blocking place)
{
    struct keep_settings retention = { KEEP_DAYS, KEEP_MONTHS };
    struct report ignored; /* a failed read must not turn versions off */

    manifest_each_segment(place, take_retention, &retention, &ignored);
    return retention;
}
