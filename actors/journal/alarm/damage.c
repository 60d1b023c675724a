/* damage - judges each change of a watched folder, and tells the snapshot and the ledger what it means. */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/cleanup.h"
#include "base/memory.h"

/* A change of one folder, while we follow it. */
struct change_walk {
    struct journal *journal;
    struct alarm *alarm;
    const struct op *op;
    uint64_t at_ns;
};

/* Without its ledger, an alarm could not tell its own undo from a second attack. */
static bool
keeps_ledger(const struct change_walk *walk)
{
    return !walk->alarm->state.lacks_ledger &&
        ((walk->alarm->snapshot.head.taken_ns > 0 && !walk->alarm->is_off) ||
            walk->alarm->awaited > 0);
}

/* Note that a path loses its file. Removing one of several copies is like a move. */
static void
note_loss(const struct change_walk *walk, const struct catalog_row *row, enum loss_kind kind)
{
    struct alarm *self = walk->alarm;
    const struct hash_count count = snapshot_count(&self->snapshot, row->hash);
    const bool is_young = count.taken == 0;
    const bool has_copy = count.present > 1;

    if (!keeps_ledger(walk) || digest_of(row->hash) == 0 ||
        (row->size == 0 && (is_young || has_copy)))
        return;
    ledger_note_loss(walk->journal, self,
        &(struct catalog_loss){ .row = *row,
            .lost_ns = walk->at_ns,
            .kind = kind == LOSS_REMOVED && has_copy ? LOSS_MOVED : kind,
            .is_young = is_young });
}

/* Note that a file is removed or moved. */
static void
note_departure(void *context, const struct catalog_row *row)
{
    const struct change_walk *walk = context;
    const struct op *op = walk->op;
    struct alarm *self = walk->alarm;
    AUTO_FREE char *moved =
        op->to ? memory_print("%s%s", op->to, row->path + strlen(op->path)) : nullptr;
    const bool stays = moved && alarm_counts(self, moved);

    if (row->kind == MKDIR && !op->to && keeps_ledger(walk) && alarm_counts(self, row->path))
        ledger_note_directory(walk->journal, self, row, walk->at_ns);
    if (!row_is_file(row))
        return;
    if (alarm_counts(self, row->path))
        note_loss(walk, row, stays ? LOSS_MOVED : LOSS_REMOVED);
    alarm_count_file(self, row->path, row->hash, -1);
    if (stays)
        alarm_count_file(self, moved, row->hash, +1);
}

/* Let a file of the snapshot count with its new content. A young copy of it stays young. */
static void
note_growth(struct daily_snapshot *snapshot, const uint8_t *old_hash, const uint8_t *new_hash)
{
    const struct hash_count old = snapshot_count(snapshot, old_hash);

    if (old.taken > 0 && old.present <= old.taken && digest_of(new_hash) != 0) {
        snapshot_adjust(snapshot, old_hash, -1, 0);
        snapshot_adjust(snapshot, new_hash, +1, 0);
    }
}

/*
 * Note the file that the change writes or renames, and the one that it replaces. Like growth, an undo
 * takes that file's place in the snapshot along, since a snapshot may have been taken of the damage.
 */
static void
note_arrival(const struct change_walk *walk, const char *path, const uint8_t *hash)
{
    struct alarm *self = walk->alarm;
    const bool is_undo = ledger_is_undo(walk->journal, self, path, hash);
    struct catalog_row row;

    if (catalog_row_get(walk->journal->catalog, path, &row) && row_is_file(&row)) {
        if (walk->op->has_grown || is_undo)
            note_growth(&self->snapshot, row.hash, hash);
        else if (digest_of(row.hash) != digest_of(hash))
            note_loss(walk, &row, LOSS_OVERWRITTEN);
        alarm_count_file(self, path, row.hash, -1);
    }
    if (walk->op->kind == PUT || is_undo || !alarm_counts(self, walk->op->path))
        ledger_note_held(walk->journal, self, hash);
}

static void
follow(struct change_walk *walk)
{
    const struct op *op = walk->op;
    struct catalog *catalog = walk->journal->catalog;
    struct alarm *self = walk->alarm;
    struct catalog_row source;

    if (op->kind == PUT && alarm_counts(self, op->path)) {
        ledger_learn_hash(walk->journal, self, op->hash);
        note_arrival(walk, op->path, op->hash);
        alarm_count_file(self, op->path, op->hash, +1);
        moves_note_upload(walk->journal, self, op->hash);
    }
    if (op->kind == RENAME && alarm_counts(self, op->to) &&
        catalog_row_get(catalog, op->path, &source) && row_is_file(&source))
        note_arrival(walk, op->to, source.hash);
    if (op->kind != PUT &&
        (self->snapshot.head.taken_ns > 0 || self->snapshot.is_scanning || self->awaited > 0))
        catalog_rows(catalog, op->path, "", SIZE_MAX, note_departure, walk);
}

void
folder_alarms_follow(struct journal *journal, const struct op *op)
{
    const bool changes_files = op->kind == PUT || op->kind == RENAME || op->kind == REMOVE ||
        (op->kind == REMOVE_TREE && !op->only_if_empty);

    for (struct alarm *self = journal->alarms; self && changes_files; self = self->next) {
        if (op->leader_row.is_from_leader || !path_overlaps(view_of(op->path), view_of(self->path)))
            continue;
        follow(&(struct change_walk){ .journal = journal,
            .alarm = self,
            .op = op,
            .at_ns = op_changed_ns(op) });
        self->changed_seq = op->seq;
        self->is_plan_current = false;
    }
}
