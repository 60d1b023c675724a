/*
 * moves - follows files from one watched folder to another.
 *
 * Each folder has its own watcher, so such a move is a removal here and an upload there, in either
 * order. Once we have both, the file takes its place in the snapshot along. So it is no loss here, and
 * it still counts if the other folder loses it on the same day.
 *
 * If the removal comes first, the upload finds it in the ledger. If the upload comes
 * first, nothing remembers it but its row. We search the other folders' rows only when a loss is about
 * to raise the alarm, and do so in slices.
 */

#include "actors/journal/alarm/alarm_internal.h"

/* Files of the target that the source may have lost. */
struct slice {
    struct journal *journal;
    struct alarm *source, *target;
    const struct catalog_row *row; /* the one that we look for */
    bool is_search;
    struct hash_counts arrivals;
};

/*
 * Take a removed content out of the source's snapshot, if it has arrived in the target since, or on
 * the day before. An older copy is no move: the user had both, and may want to keep both.
 */
static bool
hand_over(void *context, const struct catalog_loss *removed)
{
    struct slice *slice = context;
    const struct catalog_row *row = slice->row;
    const bool has_had_turn =
        slice->is_search && row->kind == PUT && row->changed_ns > removed->lost_ns;

    if (has_had_turn || row->changed_ns + ALARM_DAY_NS < removed->lost_ns)
        return true;
    ledger_note_back(slice->journal, slice->source, removed);
    slice->source->large_ms = 0; /* more files may be on their way */
    slice->source->search.has_found = slice->source->has_unsearched_removals = true;
    if (!removed->is_young) {
        alarm_count_move(slice->source, digest_of(row->hash));
        hash_counts_add(&slice->arrivals, digest_of(row->hash), 1);
    }
    return true;
}

static void
look_for(struct slice *slice, const struct catalog_row *row)
{
    slice->row = row;
    catalog_losses_with(slice->journal->catalog, slice->source->path, row->hash, LOSS_REMOVED,
        hand_over, slice);
}

static void
end_slice(struct slice *slice)
{
    if (hash_counts_length(&slice->arrivals) > 0)
        alarm_count_arrivals(slice->target, &slice->arrivals);
    hash_counts_fini(&slice->arrivals);
}

void
moves_note_upload(struct journal *journal, struct alarm *self, const struct op *op)
{
    const struct hash_count *taken = hash_counts_find(&self->taken, digest_of(op->hash));
    struct catalog_row row = { .changed_ns = op_changed_ns(op) };

    /* Two folders have lost the same file, and the undo of this one must not end the other's alarm. */
    if (taken && taken->files > 0 && alarm_present_files(self, taken) <= taken->files)
        return;
    memcpy(row.hash, op->hash, sizeof row.hash);
    for (struct alarm *other = journal->alarms; other; other = other->next) {
        struct slice slice = { .journal = journal, .source = other, .target = self };

        if (other != self)
            look_for(&slice, &row);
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
        self->search.runs = searched_folder(journal, self) != NULL;
        self->has_unsearched_removals = false;
    }
    return !self->search.runs;
}

static void
search_row(void *context, const struct catalog_row *row)
{
    struct slice *slice = context;

    strcpy(slice->source->search.after, row->path);
    if (row_is_file(row) && alarm_counts(slice->target, row->path))
        look_for(slice, row);
}

void
moves_search_slice(struct journal *journal, struct alarm *self)
{
    struct move_search *search = &self->search;
    struct slice slice = { .journal = journal,
        .source = self,
        .target = searched_folder(journal, self),
        .is_search = true };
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
