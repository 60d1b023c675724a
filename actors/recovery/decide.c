#include "actors/recovery/decide.h"

#include "base/mtime.h"

/* ---- which rows count ---------------------------------------------------------------------- */

enum fork_action
recovery_decide_fork(const struct fork_facts *facts)
{
    const bool is_before_a_recovery = facts->is_related && !facts->has_same_epoch;

    if (facts->is_named && facts->has_catalog)
        return FORK_MERGE;
    if (facts->is_line_guessed && !is_before_a_recovery)
        return FORK_REFUSE;
    return facts->is_related ? FORK_SKIP_CHANGES : FORK_SKIP_BACKUP;
}

/*
 * A file that was removed after the recovery point keeps a role, so that it can come back. If the
 * backup has no recovery point, the removal may be weeks old, so the row can only stand in for lost
 * content. A damaged manifest has lost its series, and we use that of its last point instead.
 */
enum row_role
recovery_role(const struct item *item, const struct message_segment *head)
{
    struct message_segment at_point = *head;

    at_point.series = head->recovery_series;
    if (item_is_in_recovery_point(item, head))
        return ROLE_IN_POINT;
    if (!item_is_valid_row(item, head) || item_ended_before_point(item, head) ||
        (head->series == 0 && history_is_left_behind(&item->row, &at_point)))
        return ROLE_NONE;
    return item->row.end_arrival > 0 && head->recovery_ns == 0 ? ROLE_STAND_IN : ROLE_LISTED;
}

enum rank
recovery_rank(const struct rank_facts *facts)
{
    const bool is_in_base = facts->is_from_base && facts->role == ROLE_IN_POINT;

    if (facts->role == ROLE_EARLIER)
        return RANK_BASE;
    if (facts->role == ROLE_NONE || facts->role == ROLE_UNDONE || facts->is_left_out)
        return RANK_NONE;
    if (facts->role == ROLE_STAND_IN)
        return RANK_OLDER;
    if (facts->role == ROLE_UNLISTED)
        return RANK_UNLISTED;
    if (facts->is_own_fork && !facts->wants_point)
        return RANK_OWN;
    if (facts->is_new_to_base && !facts->wants_point)
        return RANK_LATER;
    return is_in_base ? RANK_BASE : RANK_OLDER;
}

bool
recovery_keeps_own_snapshot(const struct recovery_destination *destination, bool is_catalog_newest,
    uint64_t passed_seq)
{
    const bool has_own_files =
        destination && destination->is_described && !destination->place.is_empty;
    const bool is_from_a_recovery = passed_seq > 0; /* and we may see more backups now */

    return has_own_files && is_catalog_newest && !is_from_a_recovery;
}

/* ---- one path ------------------------------------------------------------------------------ */

/*
 * Only the catalog's tombstones keep a path from coming back. A manifest's tombstones after the
 * base do not, because a backup applies rows in any order:
 *
 *     1. A program such as restic copies its data into a new file, and removes the old one.
 *     2. A lagging backup applies the removal first, and keeps the old file as a prior.
 *     3. The primary dies before the new file arrives. If we obeyed the tombstone, neither file
 *        would come back.
 *
 * Test: only_the_catalog_removes_a_path_of_the_base, in recovery_decide_test.c.
 */
bool
recovery_wants_path(const struct candidate *all, size_t count)
{
    const bool is_removed_in_catalog =
        count > 0 && all[0].row.kind == REMOVE && all[0].source == SOURCE_PRIMARY;

    for (size_t i = 0; i < count && !is_removed_in_catalog; i++)
        if (all[i].rank != RANK_OLDER && all[i].row.kind != REMOVE)
            return true;
    return false;
}

bool
recovery_takes_hash(const struct message_item *row, const struct candidate *other,
    uint64_t fork_seq)
{
    const bool offers_hash = other->row.kind == PUT && other->row.hash.length > 0;
    const bool looks_equal = other->row.size == row->size && other->row.mtime_ns == row->mtime_ns;
    const bool is_seq_unique = row->seq > 0 && row->seq <= fork_seq;

    if (!offers_hash || other->row.seq != row->seq)
        return false;
    if (row->hash.length == 0)
        return looks_equal;
    return other->source == SOURCE_PRIMARY && is_seq_unique; /* the catalog outranks a manifest */
}

/*
 * Equal hashes are not the only proof: two rows of one write have different hashes if one dates
 * from before the encryption or a new key.
 */
bool
recovery_has_same_content(const struct message_item *a, const struct message_item *b)
{
    const bool is_same_write =
        a->seq > 0 && a->seq == b->seq && a->size == b->size && a->mtime_ns == b->mtime_ns;

    return is_same_write || view_equal(a->hash, b->hash);
}

/* Return the newest file of a rank, or of any with RANK_NONE, up to a seq; or NULL. */
static const struct candidate *
find_version(const struct log_facts *facts, enum rank rank, uint64_t last_seq)
{
    for (const struct candidate *at = facts->versions; at < facts->versions + facts->count; at++)
        if (at->row.kind == PUT && at->row.seq <= last_seq &&
            (rank == RANK_NONE || at->rank == rank))
            return at;
    return nullptr;
}

/* Return true if the log came between the version that we have taken and the very next change. */
static bool
is_before_next_change(const struct log_facts *facts)
{
    const uint64_t taken_seq = facts->taken->row.seq, log_seq = facts->log->row.seq;

    for (const struct candidate *at = facts->versions; at < facts->versions + facts->count; at++)
        if (taken_seq > 0 && at->row.previous_seq == taken_seq && taken_seq < log_seq &&
            log_seq < at->row.seq)
            return true;
    return false;
}

/*
 * A log fits the content that its database had when the log was written. A backup that knows a log also
 * knows that version of the database or a later one, but it may have dropped the versions in between.
 */
bool
recovery_log_fits(const struct log_facts *facts)
{
    const struct candidate *log = facts->log, *taken = facts->taken;
    const struct candidate *newest = find_version(facts, RANK_NONE, UINT64_MAX);
    const struct candidate *base = find_version(facts, RANK_BASE, UINT64_MAX);
    const struct candidate *earlier = find_version(facts, RANK_NONE, log->row.seq);
    const bool is_newest = recovery_has_same_content(&taken->row, &newest->row);
    const bool may_have_overtaken = taken->rank == RANK_LATER && taken->source >= SOURCE_BACKUPS;

    if (is_newest && (log->row.size == 0 || (facts->is_newest_log && !may_have_overtaken)))
        return true;
    if (is_before_next_change(facts))
        return true;
    if (log->rank == RANK_BASE && base)
        return recovery_has_same_content(&taken->row, &base->row);
    if (log->row.seq > taken->row.seq)
        return is_newest;
    return earlier ? recovery_has_same_content(&taken->row, &earlier->row)
                   : is_newest && facts->is_newest_log;
}

bool
recovery_copy_may_fit(const struct catalog_row *row, bool has_hash, uint64_t size,
    uint64_t mtime_ns)
{
    if (has_hash) /* the version may be the head of a file that has grown */
        return size >= row->size;
    return size == row->size && mtime_is_near(mtime_ns, row->mtime_ns);
}

bool
recovery_copy_may_exist(bool is_recorded, enum cause cause)
{
    const bool is_wrong_guess = !is_recorded && cause == CAUSE_DAMAGED;

    return !is_wrong_guess && !cause_is_absent(cause);
}

/* ---- the primary and its rows -------------------------------------------------------------- */

bool
recovery_has_unknown_writes(const struct recovery_destination *destination)
{
    return destination && !destination->extraction && !destination->is_described &&
        destination->place.has_seq;
}

/*
 * Without a catalog, the primary may hold the only copy of a write:
 *
 *     1. A client overwrites a file, and gets its answer.
 *     2. The catalog is lost before any backup has heard of the write.
 *     3. The newest row that we find is the old version. Bringing it back would undo the write.
 *
 * So a newer file stays, while different bytes with the same time are damage. A later write can
 * also carry an earlier time, after a rename or an upload that preserves it. We keep such a file if
 * knarr wrote it, unless the primary is a snapshot from before the version.
 *
 * The version may carry an earlier time as well. So if no checkpoint shows that the primary's disk
 * had the version, a file is newer only if it dates from after that change. Otherwise:
 *
 *     1. A client renames an old file over a younger one, and a backup gets the change.
 *     2. A power cut undoes the rename on the primary, and the journal is lost.
 *     3. We keep the replaced file for its time, and it overwrites the version on the backup.
 *
 * Test: a_later_write_stays_if_no_catalog_describes_the_primary, in recovery_decide_test.c.
 */
bool
recovery_keeps_other_file(const struct recovery_destination *destination,
    const struct other_file_facts *file)
{
    const bool had_version = file->version_seq <= destination->place.seq;
    const bool is_newer = mtime_is_before(file->version_mtime_ns, file->mtime_ns) &&
        (had_version || mtime_is_before(file->version_changed_ns, file->mtime_ns));
    const bool is_backdated = mtime_is_before(file->mtime_ns, file->version_mtime_ns) &&
        !file->is_unchecked && had_version;

    return recovery_has_unknown_writes(destination) && !destination->is_consistent &&
        !file->is_damaged && (is_newer || is_backdated);
}

bool
recovery_leaves_on_backup(const struct redirect_facts *facts)
{
    const bool is_exact_copy = facts->is_recorded && facts->is_at_own_path;
    const bool will_be_holder = facts->is_on_target && !facts->has_forked;

    return is_exact_copy && will_be_holder;
}

enum missing_action
recovery_decide_missing(const struct missing_facts *facts)
{
    const bool would_spoil_recovery_point = facts->wants_point && facts->is_occupied;
    const bool may_exist_somewhere =
        facts->is_occupied || facts->may_have_copy || facts->lacks_backup;

    if (would_spoil_recovery_point || facts->lacks_size)
        return MISSING_DROP_ROW;
    return may_exist_somewhere ? MISSING_KEEP_ROW : MISSING_KEEP_UNCERTAIN_ROW;
}

enum leftover_rule
recovery_leftover_rule(const struct recovery_destination *destination, bool is_exact)
{
    if (destination->is_consistent || destination->is_in_place || is_exact)
        return LEFTOVERS_ASIDE;
    return destination->is_described ? LEFTOVERS_ASIDE_IF_LISTED : LEFTOVERS_STAY;
}

bool
recovery_is_complete(const uint64_t notes[NOTE_KINDS])
{
    return notes[NOTE_MISSING] == 0 && notes[NOTE_OLDER] == 0 && notes[NOTE_UNFILLED] == 0 &&
        notes[NOTE_UNCERTAIN] == 0;
}

bool
recovery_explains_extras(const uint64_t notes[NOTE_KINDS], bool has_missed_copy,
    const struct recovery_source *backup)
{
    const bool has_skipped_files = notes[NOTE_UNLISTED] > 0 || notes[NOTE_DISPLACED] > 0;
    const bool has_all_rows =
        backup->answers && !backup->has_gap && !backup->has_forgery && !source_has_forked(backup);

    return !has_missed_copy && !has_skipped_files && has_all_rows;
}
