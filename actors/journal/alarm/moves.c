/*
 * moves - follows files from one watched folder to another.
 *
 * Each folder has its own watcher, so such a move is a removal here and an upload there, in either
 * order. Once we have both, the file takes its place in the snapshot along. So it is no loss here, and
 * it still counts if the other folder loses it on the same day.
 *
 * If the removal comes first, the upload finds it in the ledger. For the other order, we go through the
 * other folders' rows when a loss is about to raise the alarm.
 */

#include "actors/journal/alarm/alarm_internal.h"

constexpr uint64_t SLOWEST_MOVE_NS = UINT64_C(86'400'000'000'000);

struct move {
    struct journal *journal;
    struct alarm *source, *target;
    const struct catalog_row *row; /* of the target, unless that is just arriving */
};

/*
 * Only a file that the other folder has gained within a day is a move. If the user had both copies, she
 * may want to keep both, and the undo of one folder must not end the other's alarm.
 */
static bool
hand_over(void *move, const struct catalog_loss *loss)
{
    const struct move *self = move;
    const uint8_t *hash = loss->row.hash;
    const int32_t taken = snapshot_count(&self->source->snapshot, hash).taken;
    const struct hash_count there = snapshot_count(&self->target->snapshot, hash);
    const bool came_before = self->row && self->row->changed_ns <= loss->lost_ns &&
        self->row->changed_ns + SLOWEST_MOVE_NS >= loss->lost_ns;

    if (loss->is_back || (there.present <= there.taken && !came_before))
        return true;
    ledger_note_back(self->journal, self->source, loss);
    snapshot_adjust(&self->source->snapshot, hash, -taken, 0);
    snapshot_adjust(&self->target->snapshot, hash, taken > 0 && there.present > there.taken, 0);
    self->source->large_ms = 0; /* more files may be on their way */
    return true;
}

static void
find_removals(struct move move, const uint8_t *hash)
{
    catalog_losses_with(move.journal->catalog, move.source->path, hash, LOSS_REMOVED, hand_over,
        &move);
}

void
moves_note_upload(struct journal *journal, struct alarm *self, const uint8_t *hash)
{
    for (struct alarm *other = journal->alarms; other; other = other->next)
        if (other != self)
            find_removals((struct move){ journal, other, .target = self }, hash);
}

static void
follow_row(void *context, const struct catalog_row *row)
{
    struct move move = *(struct move *) context;

    move.row = row;
    if (row_is_file(row) && alarm_counts(move.target, row->path) &&
        row->changed_ns + SLOWEST_MOVE_NS >= move.source->snapshot.head.taken_ns)
        find_removals(move, row->hash);
}

bool
moves_follow(struct journal *journal, struct alarm *self)
{
    for (const struct alarm *other = journal->alarms; other; other = other->next)
        if (other->snapshot.is_scanning)
            return false;
    for (struct alarm *other = journal->alarms; other; other = other->next)
        if (other != self)
            catalog_rows(journal->catalog, other->path, "", SIZE_MAX, follow_row,
                &(struct move){ journal, self, .target = other });
    return true;
}
