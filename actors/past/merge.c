/*
 * merge - decides from the rows of all backups what one path held at a given time.
 *
 * A backup's *view* is its last row up to that time, or the absence of the path. We choose the most
 * recent view, and then ask whether it could be wrong. It is *certain* if one backup can prove that
 * nothing changed between the view and the time. Otherwise we follow the first later row back by
 * its `previous_seq`. If that does not lead to the view, the backups have missed a version in
 * between, and the path has a *gap*.
 */
#include "actors/past/past.h"

#include "actors/manifest/thinning.h"

#include <sys/param.h>

struct merge {
    const struct past_rows *begin, *end;
    const struct history_query *query;
};

/* ---- the view of one backup ---------------------------------------------------------------- */

bool
past_has_ended(const struct message_item *row, const struct history_span *span)
{
    return row->end_arrival > 0 && row->end_arrival <= span->point.arrival;
}

/* Return true if the backup has accepted the time that the server gave for the change. */
static bool
has_servers_date(const struct message_item *row)
{
    return row_since_ns(row) == row->changed_ns;
}

/* Return the file or directory in the backup's view, or NULL if the path did not exist. */
static const struct message_item *
live_row(const struct past_rows *rows)
{
    const struct message_item *last = rows->last;

    return !last || last->kind == REMOVE || past_has_ended(last, rows->span) ? NULL : last;
}

/*
 * Return the latest time at which the backup's view is known to have been right, or 0 if it has no
 * view. A row that arrived after the point gets an extra nanosecond, so that it beats the point.
 */
static uint64_t
known_ns(const struct past_rows *rows)
{
    const struct history_point *point = &rows->span->point;

    if (!rows->last || (point->arrival > 0 && rows->last->arrival <= point->arrival))
        return point->since_ns;
    return MAX(point->since_ns, row_since_ns(rows->last)) + 1;
}

/* Return true if this backup alone proves that its view was still right at the time. */
static bool
is_certain(const struct past_rows *rows, uint64_t at_ns)
{
    const struct history_span *span = rows->span;
    const struct message_item *live = live_row(rows), *next = rows->next;
    const uint64_t next_point = span->next_point.arrival;
    bool is_absent_from_next_point;

    if (span->point.arrival > 0 && at_ns < span->point.end_ns)
        return true; /* the primary changed nothing between the point and the time */
    if (live && live->end_arrival == 0)
        return span->reached_ns >= at_ns; /* the row is still current */
    if (live) /* it has ended since, so it must have lasted until the next point */
        return next_point > 0 && live->arrival <= next_point && next_point < live->end_arrival;
    /* The path is absent. It must have stayed so until now, or until the next point. */
    if (span->point.arrival == 0 || span->reached_ns < at_ns)
        return false;
    if (!next)
        return true;
    is_absent_from_next_point = !rows->last && next_point > 0 && next_point < next->arrival;
    return is_absent_from_next_point && next->previous_seq > span->next_point.seq &&
        next->previous_seq != UNKNOWN_SEQ;
}

/* Return true if the next row is a later change in the same line of seqs. */
static bool
has_later_change(const struct past_rows *rows)
{
    return rows->next && rows->next->seq > (rows->last ? rows->last->seq : 0);
}

/*
 * Return true if we can rely on the next row's `previous_seq`. A row that has lost its own seq
 * together with the catalog still knows its predecessor.
 */
static bool
names_predecessor(const struct past_rows *rows)
{
    return has_later_change(rows) || (rows->next->seq == 0 && rows->next->arrival > 0);
}

/* ---- all backups --------------------------------------------------------------------------- */

/*
 * Return true if another backup dates this change, or an earlier one, after the time. The later
 * date has to win:
 *
 *     1. At 15:00 an intruder on the server overwrites a file, and claims that it is 09:00.
 *     2. A disk that has been away since 08:00 believes that. A backup with a newer point does not,
 *        and records 15:00.
 *     3. If we trusted the disk, a restore to 12:00 would deliver the intruder's file.
 *
 * Invariant P2 in past.h: the later date counts.
 * Test: a_version_is_right_or_has_a_gap, in merge_test.c, with the case
 * "the later of two credible dates counts".
 */
static bool
is_dated_later(const struct merge *self, const struct message_item *row)
{
    for (const struct past_rows *other = self->begin; row && other < self->end; other++)
        if (other->span->point.arrival > 0 && has_later_change(other) &&
            row_since_ns(other->next) > self->query->at_ns && other->next->seq <= row->seq &&
            other->next->changed_ns <= row->changed_ns)
            return true;
    return false;
}

enum dating { TRUST_EACH_DATE, COMPARE_DATES };

/* Return the backup with the most recent view, or NULL if none has one. */
static const struct past_rows *
latest_view(const struct merge *self, enum dating dating)
{
    const struct past_rows *best = NULL;

    for (const struct past_rows *rows = self->begin; rows < self->end; rows++)
        if (known_ns(rows) > (best ? known_ns(best) : 0) &&
            !(dating == COMPARE_DATES && is_dated_later(self, rows->last)))
            best = rows;
    return best;
}

static const struct past_rows *
newest_point(const struct merge *self)
{
    const struct past_rows *best = self->begin;

    for (const struct past_rows *rows = self->begin; rows < self->end; rows++)
        if (rows->span->point.since_ns > best->span->point.since_ns)
            best = rows;
    return best;
}

/* Return the time of the next row. If its date cannot be true, it sorts after all other rows. */
static uint64_t
next_ns(const struct past_rows *rows, uint64_t at_ns)
{
    return row_since_ns(rows->next) > at_ns ? row_since_ns(rows->next) : UINT64_MAX;
}

/* Rank two backups' rows of one change. The later predecessor wins, and an unknown one loses. */
static uint64_t
predecessor_rank(const struct message_item *row)
{
    return row->previous_seq == UNKNOWN_SEQ ? 0 : row->previous_seq + 1;
}

/* Return the backup that has the first row after the time, or NULL. */
static const struct past_rows *
first_successor(const struct merge *self)
{
    const uint64_t at_ns = self->query->at_ns;
    const struct past_rows *best = NULL;

    for (const struct past_rows *rows = self->begin; rows < self->end; rows++) {
        if (!rows->next)
            continue;
        if (!best || next_ns(rows, at_ns) < next_ns(best, at_ns) ||
            (next_ns(rows, at_ns) == next_ns(best, at_ns) &&
                predecessor_rank(rows->next) > predecessor_rank(best->next)))
            best = rows;
    }
    return best;
}

/*
 * Return the latest predecessor that any backup names for this change, whatever date it has there.
 * The row with the earliest date may know the least:
 *
 *     1. A backup misses a version, and gets the next change, which names that version.
 *     2. A replay gives that change a slightly earlier time, and then the catalog is lost.
 *     3. A new backup gets the change with the earlier time, and without a predecessor.
 *
 * Invariant P1 in past.h: an answer is right, or says that it may be wrong.
 * Test: a_version_is_right_or_has_a_gap, in merge_test.c, with the case
 * "a new backup has the next change earlier, and without its predecessor".
 */
static uint64_t
latest_predecessor(const struct merge *self, const struct message_item *change)
{
    uint64_t seq = change->previous_seq;

    for (const struct past_rows *rows = self->begin; rows < self->end; rows++)
        if (rows->next && history_is_same_change(rows->next, change) &&
            rows->next->previous_seq < rows->next->seq)
            seq = MAX(seq, rows->next->previous_seq);
    return seq;
}

/*
 * Return true if a backup knows that the path changed between the chosen view and the time, but no
 * longer has the row of that change.
 */
static bool
has_lost_successor(const struct merge *self, const struct past_rows *chosen)
{
    for (const struct past_rows *rows = self->begin; rows < self->end; rows++) {
        const struct message_item *live = live_row(rows);

        if (live && live->end_arrival > 0 && known_ns(chosen) <= live->end_ns &&
            live->end_ns <= self->query->at_ns)
            return true;
    }
    return false;
}

/*
 * Return true if the path was removed at some time after the chosen view, given that no backup has
 * a later row. The chosen backup may never have heard of that:
 *
 *     1. A file reaches two disks, and one of them is unplugged.
 *     2. A client removes the file. In the end, the other disk forgets the file and its tombstone.
 *     3. The first disk now has the only row, and still takes it for current.
 *
 * Invariant P1 in past.h: an answer is right, or says that it may be wrong.
 * Test: a_version_is_right_or_has_a_gap, in merge_test.c, with the case
 * "another backup has forgotten the file and its tombstone".
 */
static bool
has_lost_tombstone(const struct merge *self, const struct past_rows *chosen)
{
    for (const struct past_rows *rows = self->begin; rows < self->end; rows++) {
        const struct message_item *live = live_row(rows);
        const bool is_gone = !live || live->end_arrival > 0;

        if (is_gone && (rows == chosen || rows->span->reached_ns >= known_ns(chosen)))
            return true;
    }
    return false;
}

/* Return true if the path may have had another version between the chosen view and the time. */
static bool
has_gap(const struct merge *self, const struct past_rows *chosen)
{
    const struct past_rows *successor = first_successor(self);
    const struct message_item *live = live_row(chosen), *next;
    uint64_t previous_seq;

    if (has_lost_successor(self, chosen))
        return true;
    if (!successor)
        return live && has_lost_tombstone(self, chosen);
    next = successor->next;
    if (live && history_is_same_change(live, next))
        return false;
    if (next_ns(successor, self->query->at_ns) == UINT64_MAX || !names_predecessor(successor))
        return true;
    previous_seq = latest_predecessor(self, next);
    /* A lower seq is a gap too: after a forgotten tombstone, the next row names no predecessor. */
    if (live)
        return previous_seq != live->seq;
    return previous_seq > MAX(chosen->span->point.seq, chosen->last ? chosen->last->seq : 0);
}

/*
 * Compare two rows of one change. One may lack the hash, which can come later than the row, and a
 * backup that excludes the file may lack its attributes.
 */
static bool
has_more_detail(const struct message_item *row, const struct message_item *other)
{
    const bool has_hash = row->hash.length > 0, other_has_hash = other->hash.length > 0;

    if (has_hash != other_has_hash)
        return has_hash;
    return !row->excluded && other->excluded;
}

/* Return true if both rows are the same change, or if both say that the path did not exist. */
static bool
views_agree(const struct message_item *one, const struct message_item *other)
{
    return one && other ? history_is_same_change(one, other) : one == other;
}

/*
 * Return a backup that is certain of a later version than `row`, with a MAC and the server's own
 * date, or NULL. Honest backups never disagree in this way, but kept points have no MAC:
 *
 *     1. A hostile backup invents a point just before the time, with an old version or without the
 *        file.
 *     2. Its view is now the most recent one.
 *     3. Without the objection, it would hide the version that an honest backup holds.
 *
 * Invariant P3 in past.h: no backup can hide a version.
 * Test: a_version_is_right_or_has_a_gap, in merge_test.c, with the case
 * "an invented point has an old version".
 */
static const struct past_rows *
find_objection(const struct merge *self, const struct message_item *row, uint64_t at_ns)
{
    const struct past_rows *found = NULL;

    for (const struct past_rows *rows = self->begin; rows < self->end; rows++) {
        const struct message_item *live = live_row(rows);
        const bool is_later = live && live->kind == PUT &&
            (!row || (live->seq > row->seq && !history_is_same_change(live, row)));

        if (is_later && live->mac != 0 && has_servers_date(live) && live->changed_ns <= at_ns &&
            is_certain(rows, at_ns)) {
            found = rows;
            row = live;
        }
    }
    return found;
}

/*
 * Return true if a row arrived after the backup's point, but is dated before it. We cannot tell
 * which of the two dates is wrong, so the path gets a gap. Without this test:
 *
 *     1. At 12:00 the clock is three hours ahead, and a point is dated 15:00.
 *     2. The clock is corrected, and a client overwrites a file at 13:00.
 *     3. A consistent query for 16:00 gets that point, and so the old file, without any warning.
 *
 * Invariant P1 in past.h: an answer is right, or says that it may be wrong.
 * Test: a_point_from_a_clock_that_was_ahead_is_doubted, in merge_test.c.
 */
static bool
contradicts_point(const struct past_rows *rows)
{
    return rows->next && row_since_ns(rows->next) + SECOND_NS < rows->span->point.since_ns;
}

/*
 * Choose a view. All backups that agree with it may add their certainty, or a more complete row. Of
 * equally complete rows, the first backup's counts, because the server's own disks come first.
 */
static struct past_version
merge_views(const struct past_rows *all, size_t count, const struct history_query *query)
{
    static const struct history_span no_span;
    static const struct past_rows no_view = { .span = &no_span };
    const struct merge self = { all, all + count, query };
    const struct past_rows *latest =
        query->is_consistent ? newest_point(&self) : latest_view(&self, TRUST_EACH_DATE);
    const struct past_rows *chosen =
        query->is_consistent ? latest : latest_view(&self, COMPARE_DATES);
    struct past_version version = { .row = chosen ? live_row(chosen) : NULL };

    version.backup = chosen ? (size_t) (chosen - all) : 0;
    for (size_t i = 0; i < count; i++) {
        const struct message_item *live = live_row(&all[i]);

        if (!views_agree(live, version.row))
            continue;
        version.is_certain |= is_certain(&all[i], query->at_ns);
        if (live &&
            (i < version.backup ? !has_more_detail(version.row, live)
                                : has_more_detail(live, version.row))) {
            version.row = live;
            version.backup = i;
        }
    }
    if (query->is_consistent)
        return (struct past_version){ version.row, version.backup,
            .has_gap = count > 0 && contradicts_point(chosen) };
    /* If one backup believed the server's date and another did not, either may be right. */
    version.has_gap = latest != chosen && has_servers_date(latest->last);
    version.is_certain &= !version.has_gap;
    version.has_gap |= !version.is_certain && has_gap(&self, chosen ? chosen : &no_view);
    return version;
}

/* Unlike history_is_same_change(), this compares what a forger would alter. */
static bool
has_same_entry(const struct message_item *one, const struct message_item *other)
{
    return one && other && one->kind == other->kind && one->size == other->size &&
        one->mode == other->mode && view_equal(one->hash, other->hash) &&
        view_equal(one->attributes, other->attributes);
}

struct past_version
past_merge(const struct past_rows *all, size_t count, const struct history_query *query)
{
    const struct merge self = { all, all + count, query };
    struct past_version version = merge_views(all, count, query);
    const uint64_t at_ns = query->is_consistent && count > 0
        ? newest_point(&self)->span->point.since_ns
        : query->at_ns;
    const struct past_rows *objection = find_objection(&self, version.row, at_ns);

    if (objection)
        version = (struct past_version){ live_row(objection), (size_t) (objection - all),
            .has_gap = true };
    for (size_t i = 0; i < count; i++)
        version.witnesses |= (uint64_t) has_same_entry(live_row(&all[i]), version.row) << i;
    return version;
}
