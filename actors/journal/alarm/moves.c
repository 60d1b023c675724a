/*
 * moves - follows files from one watched folder to another.
 *
 * Each folder has its own watcher, so such a move is a removal here and an upload there, in either
 * order. Once we have both, the file takes its place in the snapshot along. So it is no loss here, and
 * it still counts if the other folder loses it on the same day.
 *
 * If the removal comes first, the upload finds it in the table of removed files. If the upload comes
 * first, nothing remembers it but its row. We search the other folders' rows only when a loss is about
 * to raise the alarm, and do so in slices.
 */

#include "actors/journal/alarm/alarm_internal.h"

/* A slice of the search. */
struct slice {
    struct alarm *source, *target;
    struct hash_counts arrivals;
};

/*
 * Take a removed content out of the source's snapshot, if it has arrived in the target since, or on
 * the day before. An older copy is no move: the user had both, and may want to keep both.
 */
static void
hand_over(struct slice *slice, const char *below, uint64_t digest, uint64_t arrived_ns)
{
    const uint64_t removed_ns = lost_hashes_time(&slice->source->removed, digest);

    if (removed_ns == 0 || arrived_ns + ALARM_DAY_NS < removed_ns)
        return;
    alarm_count_move(slice->source, digest);
    hash_counts_add(&slice->arrivals, (struct hash_count){ digest, .files = 1 }, below);
}

static void
end_slice(struct slice *slice)
{
    if (hash_counts_length(&slice->arrivals) > 0) {
        alarm_update_bursts(slice->source, false);
        alarm_count_arrivals(slice->target, &slice->arrivals);
        slice->source->large_ms = 0; /* more files may be on their way */
        slice->source->search.has_found = true;
    }
    hash_counts_fini(&slice->arrivals);
}

void
moves_note_upload(struct journal *journal, struct alarm *self, const struct op *op)
{
    const char *below = alarm_counted_part(self, op->path);
    const struct hash_count *taken = hash_counts_find(&self->taken, digest_of(op->hash));

    /* Two folders have lost the same file, and the undo of this one must not end the other's alarm. */
    if (taken && taken->files > 0 && alarm_present_files(self, taken) <= taken->files)
        return;
    for (struct alarm *other = journal->alarms; other && below; other = other->next) {
        struct slice slice = { .source = other, .target = self };

        if (other != self)
            hand_over(&slice, below, digest_of(op->hash), op_changed_ns(op));
        end_slice(&slice);
    }
}

/* ---- the search ------------------------------------------------------------------------------ */

/* Return the folder that the search reads now; or NULL at its end. */
static struct alarm *
searched_folder(struct journal *journal, const struct alarm *self)
{
    size_t skipped = 0;

    for (struct alarm *other = journal->alarms; other; other = other->next)
        if (other != self && skipped++ == self->search.folders_done)
            return other;
    return NULL;
}

bool
moves_are_followed(struct journal *journal, struct alarm *self)
{
    if (!self->search.runs && self->has_unsearched_removals && !self->search.was_in_vain) {
        self->search = (struct move_search){ .runs = false };
        self->search.runs = searched_folder(journal, self) && lost_hashes_count(&self->removed) > 0;
        self->has_unsearched_removals = false;
    }
    return !self->search.runs;
}

static void
search_row(void *context, const struct catalog_row *row)
{
    struct slice *slice = context;
    const char *below = row_is_file(row) ? alarm_counted_part(slice->target, row->path) : NULL;

    strcpy(slice->source->search.after, row->path);
    /* A later upload has had its turn in moves_note_upload(). */
    if (below &&
        (row->kind != PUT ||
            row->changed_ns <= lost_hashes_time(&slice->source->removed, digest_of(row->hash))))
        hand_over(slice, below, digest_of(row->hash), row->changed_ns);
}

void
moves_search_slice(struct journal *journal, struct alarm *self)
{
    struct move_search *search = &self->search;
    struct slice slice = { .source = self, .target = searched_folder(journal, self) };
    char after[PATH_BYTES_MAX + 1];

    if (!slice.target) {
        search->runs = false;
        search->was_in_vain = !search->has_found;
        return;
    }
    strcpy(after, search->after);
    if (catalog_rows(journal->catalog, slice.target->path, after, SLICE_ROWS, search_row, &slice) <
        SLICE_ROWS) {
        search->folders_done++;
        search->after[0] = '\0';
    }
    end_slice(&slice);
}
