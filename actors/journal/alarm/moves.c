/*
 * moves - follows files from one watched folder to another.
 *
 * Each folder has its own watcher, so such a move is a removal here and an upload there, in either
 * order. Once we have both, the file takes its place in the snapshot along. So it is no loss here, and
 * it still counts if the other folder loses it on the same day.
 *
 * If the removal comes first, the upload finds it in the ledger. For the other order, we go through the
 * ledger when a loss is about to raise the alarm.
 */

#include "actors/journal/alarm/alarm_internal.h"

/*
 * Only a file that another folder has gained today is a move. If the user had both copies, she may want
 * to keep both, and the undo of one folder must not end the other's alarm.
 */
static struct alarm *
find_target(const struct alarm_visit *source, const uint8_t *hash)
{
    for (struct alarm *other = source->journal->alarms; other; other = other->next) {
        const struct hash_count count = hash_counts_get(&other->snapshot.counts, digest_of(hash));

        if (other != source->alarm && count.present > count.taken)
            return other;
    }
    return nullptr;
}

static bool
hand_over(void *context, const struct catalog_loss *loss)
{
    const struct alarm_visit *source = context;
    const uint8_t *hash = loss->row.hash;
    const int32_t taken = snapshot_count(&source->alarm->snapshot, hash).taken;
    struct alarm *target = find_target(source, hash);

    if (!target || loss->is_back || loss->kind != LOSS_REMOVED)
        return true;
    ledger_note_back(source->journal, source->alarm, loss);
    snapshot_add(&source->alarm->snapshot, hash, -taken, 0);
    snapshot_add(&target->snapshot, hash, taken > 0, 0);
    source->alarm->large_ms = 0; /* more files may be on their way */
    return true;
}

void
moves_note_upload(struct journal *journal, const struct alarm *self, const uint8_t *hash)
{
    for (struct alarm *other = journal->alarms; other; other = other->next)
        if (other != self)
            catalog_losses_with(journal->catalog, other->path, hash, LOSS_REMOVED, hand_over,
                &(struct alarm_visit){ .journal = journal, .alarm = other });
}

bool
moves_follow(struct journal *journal, struct alarm *self)
{
    for (const struct alarm *other = journal->alarms; other; other = other->next)
        if (other->snapshot.is_scanning)
            return false;
    catalog_losses_below(journal->catalog, self->path, "", hand_over,
        &(struct alarm_visit){ .journal = journal, .alarm = self });
    return true;
}
