/*
 * damage - judges each change of a watched folder, and tells the snapshot and the bursts what it means.
 *
 * A removal or an overwrite is damage, unless the file has only grown, or the write seems to be part of
 * an undo.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/memory.h"

#include <stdlib.h>
#include <sys/param.h>

enum { OVERWRITTEN_PER_FILE = 4 };

/* A change of one folder, while we follow it. */
struct change_walk {
    struct journal *journal;
    struct alarm *alarm;
    const struct op *op;
    uint64_t at_ns;
};

/* Before the first scan, any content of the snapshot may be lost. A replayed undo is then no attack. */
static bool
is_lost(const struct alarm *self, uint64_t digest)
{
    const struct hash_count *taken = hash_counts_find(&self->taken, digest);

    return taken && (!self->present || alarm_present_files(self, taken) <= 0);
}

/*
 * Return true if a write seems to be part of an undo, and so is no further damage: it puts a file with
 * an earlier modification time in the place of one that has changed since the loss. `row` is NULL if
 * the path has no file.
 *
 * Ransomware may keep a file's time, and so does its undo. Such a write undoes only a large burst.
 * Otherwise an attack on the files of the day's ordinary edits would count as no damage. Nor is
 * there anything to replace after a removal, however long its alarm has been raised.
 *
 * A slow attack may have hit a file at any time of the day, whatever time the alarm names just now.
 * But a file that has not changed all day has nothing to undo. Otherwise we would add the further steps
 * of an attack that keeps the times to its last burst, and go back only to that burst.
 * Test: a_slow_attack_that_keeps_the_times_is_no_undo_once_the_alarm_rings, in alarm_story.py.
 */
static bool
seems_to_undo(const struct change_walk *walk, const struct catalog_row *row)
{
    const struct bursts *bursts = &walk->alarm->bursts;
    const bool is_raised =
        walk->op->kind == PUT && alarm_lost_files(walk->journal, walk->alarm) > 0;
    const uint64_t since_ns =
        is_raised ? alarm_undo(walk->journal, walk->alarm).at_ns : bursts->worst.start_ns;
    const uint64_t first_hit_ns =
        bursts->is_dated ? since_ns : MIN(since_ns, walk->alarm->head.taken_ns);

    if (!row)
        return is_raised && walk->op->mtime_ns < since_ns;
    if (walk->op->kind == PUT && walk->op->mtime_ns < row->mtime_ns &&
        burst_covers(&bursts->ended, row->changed_ns))
        return true;
    if (is_raised ? bursts_need_no_overwrite(bursts)
                  : walk->op->mtime_ns == row->mtime_ns && burst_is_ordinary(&bursts->worst))
        return false;
    return walk->op->kind == PUT && walk->op->mtime_ns < MAX(row->mtime_ns, since_ns) &&
        (is_raised ? row->changed_ns >= first_hit_ns
                   : burst_covers(&bursts->worst, row->changed_ns));
}

/* Return true if we can remember another young file. A program may overwrite its files all day. */
static bool
has_room(const struct alarm *self)
{
    return !self->present ||
        lost_hashes_count(&self->overwritten) < OVERWRITTEN_PER_FILE * self->present_files;
}

/* Return true if this is the last file with a content of the snapshot. */
static bool
is_last_copy(const struct alarm *self, const struct catalog_row *row)
{
    const struct hash_count *taken = hash_counts_find(&self->taken, digest_of(row->hash));

    return taken && alarm_present_files(self, taken) <= 1;
}

/* Return since when a file has had its content; or 0 if that may be long. */
static uint64_t
written_ns_of(const struct alarm *self, const struct catalog_row *row)
{
    return is_last_copy(self, row) || row->kind == CHMOD ? 0 : row->changed_ns;
}

/*
 * Note that a change removes or overwrites a file. An editor that saves twice by renaming replaces a
 * renamed file, too, but one that the snapshot lacks.
 */
static void
note_damage(const struct change_walk *walk, const struct catalog_row *row, bool is_overwrite)
{
    struct alarm *self = walk->alarm;
    const uint64_t digest = digest_of(row->hash);
    const bool is_taken = hash_counts_find(&self->taken, digest), is_last = is_last_copy(self, row);
    const bool may_be_renamed = row->kind == RENAME && (walk->op->kind == PUT || is_taken);
    const struct damage damage = { walk->at_ns, written_ns_of(self, row),
        .renamed_ns = may_be_renamed ? row->changed_ns : 0, .is_overwrite = is_overwrite,
        .is_young = !is_taken && (!is_overwrite || has_room(self)) };

    if (self->head.taken_ns == 0 || !alarm_counted_part(self, row->path) ||
        (row->size == 0 && !is_last))
        return;
    if (bursts_note_damage(&self->bursts, damage))
        lost_hashes_add(&self->overwritten, digest, walk->at_ns);
    if (is_last && !is_overwrite && lost_hashes_time(&self->removed, digest) == 0) {
        lost_hashes_add(&self->removed, digest, walk->at_ns);
        self->has_unsearched_removals = true;
    }
}

/* Return true, and count the file, if the worst burst has overwritten this young content. */
static bool
takes_young_back(struct alarm *self, uint64_t digest)
{
    const uint64_t lost_ns = lost_hashes_time(&self->overwritten, digest);

    if (lost_ns == 0 || !burst_covers(&self->bursts.worst, lost_ns))
        return false;
    lost_hashes_take(&self->overwritten, digest);
    bursts_note_young_back(&self->bursts);
    return true;
}

/*
 * Return true if the change puts earlier content back. That of the snapshot need not be lost. Otherwise:
 *
 *     1. Ransomware overwrites the photos, and the album that has copies of them.
 *     2. The undo brings the album back, so no content is lost any more.
 *     3. It goes on with the photos. That looks like an attack on the ransomware's young files.
 *
 * Test: a_late_undo_of_duplicate_files_is_no_second_attack, in alarm_story.py.
 */
static bool
puts_back(const struct change_walk *walk, const struct catalog_row *row, uint64_t new_digest)
{
    const struct alarm *self = walk->alarm;
    const struct hash_count *taken = hash_counts_find(&self->taken, new_digest);
    const bool replaces_young = !hash_counts_find(&self->taken, digest_of(row->hash));

    if (!taken)
        return seems_to_undo(walk, row);
    return is_lost(self, new_digest) ||
        (replaces_young &&
            (alarm_present_files(self, taken) < taken->files || seems_to_undo(walk, row)));
}

/* Like growth, such a write takes the file's place in the snapshot along. An attack may empty files. */
static bool
undoes_accepted_loss(const struct change_walk *walk, uint64_t new_digest)
{
    return walk->op->kind == PUT && walk->op->size > 0 &&
        lost_hashes_time(&walk->alarm->accepted, new_digest) > 0;
}

/* Note that the change puts other content in the place of a file. */
static void
note_replaced(const struct change_walk *walk, const struct catalog_row *row, uint64_t new_digest)
{
    struct alarm *self = walk->alarm;
    const bool has_new_content = new_digest != digest_of(row->hash);
    bool is_back;

    if (!row_is_file(row) || !alarm_counted_part(self, row->path))
        return;
    is_back = has_new_content && takes_young_back(self, new_digest);
    if (!is_back && (walk->op->has_grown || undoes_accepted_loss(walk, new_digest)))
        alarm_count_growth(self, digest_of(row->hash), new_digest);
    else if (!is_back && has_new_content && !puts_back(walk, row, new_digest))
        note_damage(walk, row, true);
    alarm_count_file(self, row->path, row->hash, -1);
}

/* Note that a file is removed or moved. */
static void
note_departure(void *context, const struct catalog_row *row)
{
    const struct change_walk *walk = context;
    struct alarm *self = walk->alarm;
    char *moved;

    if (!row_is_file(row))
        return;
    if (!walk->op->to)
        note_damage(walk, row, false);
    else if (alarm_counted_part(self, row->path))
        bursts_note_rename(&self->bursts, walk->at_ns, written_ns_of(self, row));
    alarm_count_file(self, row->path, row->hash, -1);
    if (!walk->op->to)
        return;
    moved = memory_print("%s%s", walk->op->to, row->path + strlen(walk->op->path));
    alarm_count_file(self, moved, row->hash, +1);
    free(moved);
}

static void
note_new_file(const struct change_walk *walk, const struct catalog_row *tombstone)
{
    struct alarm *self = walk->alarm;

    if (!takes_young_back(self, digest_of(walk->op->hash)) && !seems_to_undo(walk, NULL))
        bursts_note_new_file(&self->bursts, walk->at_ns, tombstone->changed_ns);
}

/* Note the file that the change writes or renames, and the one that it replaces. */
static void
note_arrival(const struct change_walk *walk)
{
    const struct op *op = walk->op;
    const char *path = op->to ? op->to : op->path;
    struct catalog *catalog = walk->journal->catalog;
    struct alarm *self = walk->alarm;
    struct catalog_row row;
    const uint64_t digest =
        digest_of(op->to && catalog_row_get(catalog, op->path, &row) ? row.hash : op->hash);

    if (catalog_row_get(catalog, path, &row))
        note_replaced(walk, &row, digest);
    else if (op->kind == PUT && alarm_counted_part(self, path) && !is_lost(self, digest))
        note_new_file(walk, &row);
    if (op->kind == PUT)
        alarm_count_file(self, path, op->hash, +1);
}

/*
 * We do not know whether a grown or moved file had a young copy already. If that copy goes, the
 * content seems lost, so count again before a loss becomes an alarm.
 */
static void
follow(struct change_walk *walk)
{
    const struct op *op = walk->op;
    struct alarm *self = walk->alarm;
    const uint64_t lost = self->lost;

    if (op->kind == PUT || op->kind == RENAME)
        note_arrival(walk);
    if (op->kind != PUT)
        catalog_rows(walk->journal->catalog, op->path, "", SIZE_MAX, note_departure, walk);
    alarm_update_bursts(self, op->kind != PUT && op->kind != RENAME);
    self->scan.runs |=
        self->may_miss_copies && self->lost > lost && alarm_count_loss(self).is_large;
}

/* After a failover, the new leader has the alarm, but not the snapshot. */
static void
follow_without_snapshot(const struct change_walk *walk)
{
    struct catalog_row row;
    const bool replaces = catalog_row_get(walk->journal->catalog, walk->op->path, &row);

    if (walk->op->kind == PUT && alarm_lost_files(walk->journal, walk->alarm) > 0 &&
        seems_to_undo(walk, replaces ? &row : NULL))
        bursts_note_any_back(&walk->alarm->bursts);
}

void
folder_alarms_follow(struct journal *journal, const struct op *op)
{
    const bool changes_files = op->kind == PUT || op->kind == RENAME || op->kind == REMOVE ||
        (op->kind == REMOVE_TREE && !op->only_if_empty);

    for (struct alarm *self = journal->alarms; self && changes_files; self = self->next) {
        struct change_walk walk = { journal, self, op, .at_ns = op_changed_ns(op) };

        if (op->leader_row.is_from_leader || !path_overlaps(view_of(op->path), view_of(self->path)))
            continue;
        if (self->head.taken_ns > 0 || self->scan.runs)
            follow(&walk);
        else
            follow_without_snapshot(&walk);
        if (op->kind == PUT)
            moves_note_upload(journal, self, op);
        self->changed_seq = op->seq;
    }
}
