/*
 * recovery_point - the last state of the primary for which the place has every file.
 *
 * A backup applies rows in any order, and skips versions. So while it lags, its files are not a
 * state that the primary ever had, and that can make them useless:
 *
 *     1. restic writes a large pack, and then a small index that refers to it.
 *     2. The index overtakes the pack on its way to the backup.
 *     3. The primary dies. The backup has an index for data that it lacks.
 *
 * A recovery point is a state that the primary did have. It begins as a *candidate*:
 *
 *     the catalog is read to its end ──▶ a candidate ──its files are durable──▶ the recovery point
 *                                            └─ a version of that candidate is skipped: dropped
 *
 * Only files delay a recovery point, because for a directory or a tombstone, the row in the
 * manifest is enough. So if a backup does not lag, its point passes a removal even before the file
 * goes.
 *
 * Under constant overwrites, every candidate could lose a version before it is complete. The
 * journal then pins a candidate (actors/journal/feed/pins.c), and we skip none of its versions.
 *
 * A place may have to give its recovery point up: if it is full, if a bucket refuses a COPY, if it
 * has been the primary, or if the rows contradict the point, as after a recovery. The next point does
 * not depend on the earlier ones.
 *
 * Test: a_file_that_overtakes_another_one_makes_no_recovery_point, in backup_test.c.
 */
#include "actors/backup/progress/progress.h"

#include "base/clock.h"

#include <sys/param.h>

enum {
    DENSE_CANDIDATES = 64, /* any further candidates must be DISTANCE_NS apart */
    DISTANCE_NS = 500000000,
    CANDIDATES_MAX = 8192,
};

/* ---- candidates ---------------------------------------------------------------------------- */

static struct point_candidate *
candidates_of(const struct recovery_point *self, size_t *count)
{
    *count = self->candidates.length / sizeof(struct point_candidate);
    return (void *) self->candidates.at;
}

/*
 * Return true if the candidate needs the version between these changes. In the history, a point has
 * every row that arrived before it, so it also needs the changes that ended out of order:
 *
 *     1. Change 8 is slow, and change 9 overwrites /a. We get its row, and a candidate at change 7.
 *     2. That candidate would become a point at once, and we might then skip the version of change 9.
 *     3. Thinning keeps that row for the point, and frees the earlier version. The point lacks /a.
 *
 * Test: a_state_with_a_skipped_change_out_of_order_is_no_recovery_point, in backup_test.c.
 */
static bool
needs_version(const struct point_candidate *candidate, uint64_t from_seq, uint64_t before_seq)
{
    return from_seq <= candidate->newest_seq && candidate->seq < before_seq;
}

/*
 * Append a candidate. If there are many, the new candidate may replace the last candidate. So does
 * a candidate with the same seq, unless it needs more versions.
 */
static void
add_candidate(struct recovery_point *self, struct point_candidate new)
{
    size_t count;
    const struct point_candidate *candidates = candidates_of(self, &count);
    const bool is_repeated = count > 0 && candidates[count - 1].seq == new.seq;
    const bool is_too_dense = count >= DENSE_CANDIDATES &&
        candidates[count - 1].seq != self->pinned.seq &&
        new.wall_ns - candidates[count - 2].wall_ns < DISTANCE_NS;

    if (is_repeated && new.newest_seq > candidates[count - 1].newest_seq)
        return;
    if (count >= CANDIDATES_MAX || is_repeated || is_too_dense)
        self->candidates.length -= sizeof new;
    bytes_add(&self->candidates, (struct view){ (const char *) &new, sizeof new });
}

static void
drop_candidates(struct recovery_point *self, uint64_t from_seq, uint64_t before_seq)
{
    size_t count, kept = 0;
    struct point_candidate *candidates = candidates_of(self, &count);

    for (size_t i = 0; i < count; i++)
        if (!needs_version(&candidates[i], from_seq, before_seq))
            candidates[kept++] = candidates[i];
    self->candidates.length = kept * sizeof *candidates;
}

/* Return true if the job's row has replaced a row that was never offered. */
static bool
hides_change(struct backup *self, const struct job *job)
{
    const uint64_t previous_seq = job->offer.previous_seq;
    struct item old = { .path = NULL };
    bool is_hidden;

    for (const struct job *other = self->jobs.all; other != job; other = other->newer)
        if (other->kind == ROW_JOB && other->item.row.seq >= previous_seq &&
            view_equal(other->item.row.path, job->item.row.path))
            return false;
    manifest_get(&self->manifest, job->item.path, &old);
    is_hidden = old.row.seq < previous_seq;
    item_fini(&old);
    return is_hidden;
}

/*
 * Note a candidate if the batch has reached the end of the catalog, unless we lack one of its
 * versions. A primary in a bucket ends changes out of order, so this can happen:
 *
 *     1. Change 7 writes /a. Change 8 is slow, and change 9 overwrites /a before we have seen it.
 *     2. We get the row of change 9, and an OFFERED that is complete only up to change 7.
 *     3. The state after change 7 would become a recovery point, but we never got its /a.
 *
 * Test: a_state_with_a_change_that_was_never_offered_is_no_recovery_point, in backup_test.c.
 */
void
point_note_offered(struct backup *backup, const struct message_offered *m)
{
    struct recovery_point *self = &backup->point;
    struct point_candidate candidate;

    for (const struct job *job = backup->jobs.offered; job; job = job->next) {
        const uint64_t seq = job->kind == ROW_JOB ? job->item.row.seq : 0;

        self->newest_seq = MAX(self->newest_seq, seq);
        if (seq > m->seq && seq > self->least_seq && hides_change(backup, job))
            self->least_seq = seq;
    }
    if (!backup->jobs.has_all) /* such a row may have replaced a row that was never offered */
        self->least_seq = self->newest_seq;
    if (!m->is_last || m->seq < self->least_seq || backup_is_volatile(backup))
        return;
    self->offered = (struct point_candidate){ m->seq, m->wall_ns, backup_next_arrival(backup),
        backup_since_ns(backup, m->wall_ns), .newest_seq = MAX(m->seq, self->newest_seq),
        .position = m->position, .mac = m->mac, .folder_ns = m->folder_ns,
        .first_copy_ns = m->first_copy_ns };
    candidate = self->offered;
    /* A history begins as early as possible: with the change that has led to its first point. */
    if (backup->manifest.head.point_arrival == 0 && self->newest_seq == m->seq &&
        self->newest_ns > 0)
        candidate.since_ns = self->newest_ns;
    add_candidate(self, candidate);
    if (m->pins)
        self->pinned = candidate;
}

/*
 * Note when the first change after a candidate or a point has come. That state has held until then.
 */
void
point_note_change(struct backup *self, const struct message_item *row)
{
    struct message_segment *head = &self->manifest.head;
    const uint64_t end_ns = row->since_ns < row->changed_ns ? row->since_ns : row->changed_ns;
    size_t count;
    struct point_candidate *candidates = candidates_of(&self->point, &count);

    if (self->point.newest_ns < row->since_ns)
        self->point.newest_ns = row->since_ns;
    if (count > 0 && row->seq == candidates[count - 1].seq + 1 && candidates[count - 1].end_ns == 0)
        candidates[count - 1].end_ns = end_ns;
    if (row->seq == head->point_seq + 1 && head->point_end_ns == 0 &&
        head->series_arrival < head->point_arrival)
        head->point_end_ns = end_ns;
}

bool
point_may_skip(const struct backup *self, const struct item *old, const struct item *new)
{
    const struct point_candidate *pinned = &self->point.pinned;

    return pinned->seq == 0 || !needs_version(pinned, old->row.seq, new->row.seq);
}

/* We will never have the old row's version, so no state that includes it can become a point. */
void
point_note_skipped(struct backup *self, const struct item *old, const struct item *new)
{
    drop_candidates(&self->point, old->row.seq, new->row.seq);
    if (old->row.seq < new->row.seq && self->point.least_seq < new->row.seq)
        self->point.least_seq = new->row.seq;
}

/* ---- the next recovery point --------------------------------------------------------------- */

/* Return the oldest change whose file has failed; or UINT64_MAX. */
static uint64_t
first_failed_seq(struct backup *self)
{
    struct item item = { .path = NULL };
    uint64_t seq = UINT64_MAX;

    if (manifest_first(&self->manifest, (struct item_search){ .query = ITEMS_LACKING }, &item))
        seq = item.row.seq;
    item_fini(&item);
    return seq;
}

static void
set_point(struct message_segment *head, struct point_candidate candidate)
{
    assert(head->series != 0 && candidate.seq <= candidate.newest_seq);
    head->recovery_seq = candidate.seq;
    head->recovery_ns = candidate.wall_ns;
    head->recovery_series = head->series;
    head->recovery_mac = candidate.mac;
    head->folder_ns = candidate.folder_ns;
}

static bool
is_recovery_point(const struct backup *self, const struct point_candidate *candidate)
{
    const struct message_segment *head = &self->manifest.head;

    return self->point.is_reached && head->recovery_seq == candidate->seq &&
        head->recovery_ns == candidate->wall_ns;
}

bool
point_has_first_copy(const struct message_segment *head, const struct point_candidate *candidate)
{
    return candidate->arrival > head->point_arrival && candidate->first_copy_ns > 0 &&
        candidate->first_copy_ns != head->first_copy_ns;
}

/*
 * Make the newest complete candidate the recovery point of the next segment. A row that still
 * awaits its OFFERED has come after all candidates, and so delays none.
 */
void
point_advance(struct backup *self)
{
    struct message_segment *head = &self->manifest.head;
    size_t count;
    const struct point_candidate *candidates = candidates_of(&self->point, &count);
    uint64_t lacking = count > 0 ? first_failed_seq(self) : 0;

    for (const struct job *job = self->jobs.all; job && count > 0; job = job->newer)
        if (job->kind == ROW_JOB && job->state != JOB_OFFERED && job->item.row.kind == PUT &&
            job->item.row.seq < lacking && !retries_repeats_refusal(job))
            lacking = job->item.row.seq;
    if (lacking == UINT64_MAX) /* space may return without a change */
        self->point.lacks_room = self->rounds.is_full;
    while (count > 0 && candidates[count - 1].newest_seq >= lacking)
        count--;
    for (size_t i = 0; i < count && self->point.first.arrival == 0; i++)
        if (head->point_arrival == 0 || point_has_first_copy(head, &candidates[i]))
            self->point.first = candidates[i];
    if (count > 0)
        self->point.reached = candidates[count - 1];
    if (count == 0 || is_recovery_point(self, &candidates[count - 1]))
        return;
    assert(!backup_is_volatile(self));
    assert(self->point.reached.newest_seq < lacking); /* the place has every file of the point */
    set_point(head, candidates[count - 1]);
    /* The point's own candidate stays, and may serve again after point_give_up(). */
    drop_candidates(&self->point, 0, head->recovery_seq);
    self->point.is_reached = true;
    self->point.lacks_room = self->rounds.is_full;
}

bool
point_after_jobs(struct backup *self, struct message_segment *head)
{
    size_t count;
    const struct point_candidate *candidates = candidates_of(&self->point, &count);

    if (count == 0 || candidates[count - 1].seq < self->point.newest_seq ||
        self->manifest.has_gap || first_failed_seq(self) != UINT64_MAX)
        return false;
    *head = self->manifest.head;
    head->previous = view_of("");
    set_point(head, candidates[count - 1]);
    return true;
}

/* ---- the durable recovery point ------------------------------------------------------------ */

/*
 * The recovery point of the last session stays, unless the place has been the primary since. In
 * that case clients have changed its files, and nobody has kept the old ones.
 *
 * Until the first point, the first series takes the place of the point's. Otherwise:
 *
 *     1. We store /a during the first fill, and acknowledge it.
 *     2. The rules change, so a new series begins. The primary dies before /a has come again.
 *     3. A recovery ignores the row of /a, although we have the only copy.
 *
 * Test: rows_count_through_new_series_before_the_first_point, in backup_test.c.
 */
void
point_begin(struct backup *self, const struct message_feed *m)
{
    struct message_segment *head = &self->manifest.head;

    if (m->series != head->series &&
        marker_was_primary_after(&self->claim->marker, head->recovery_seq)) {
        head->recovery_ns = 0;
        head->recovery_series = m->series; /* so the old rows no longer count */
    } else if (head->recovery_series == 0) {
        head->recovery_series = head->series;
    }
    self->point.saved = *head;
    self->point.saved.series = m->series;
}

bool
point_has_news(const struct backup *self)
{
    const struct message_segment *head = &self->manifest.head, *saved = &self->point.saved;

    return head->recovery_seq != saved->recovery_seq ||
        (head->recovery_ns == 0) != (saved->recovery_ns == 0) ||
        (head->recovery_mac == 0) != (saved->recovery_mac == 0) ||
        head->folder_ns != saved->folder_ns || self->point.is_reached != self->point.is_saved ||
        head->first_copy_ns != saved->first_copy_ns ||
        point_has_first_copy(head, &self->point.reached);
}

void
point_note_saved(struct backup *backup)
{
    const struct message_segment *head = &backup->manifest.head;
    struct recovery_point *self = &backup->point;

    assert(!backup->rounds.is_full); /* a segment or the intake log has the head */
    assert(!self->is_reached || head->recovery_series == head->series);
    backup->expiry.is_due |=
        head->recovery_seq != self->saved.recovery_seq || self->is_reached != self->is_saved;
    self->is_saved = self->is_reached;
    self->saved = *head;
}

bool
point_has_passed(const struct backup *self, uint64_t seq)
{
    return self->point.is_saved && seq <= self->point.saved.recovery_seq;
}

/* ---- giving up ----------------------------------------------------------------------------- */

void
point_give_up(struct backup *self)
{
    if (self->manifest.head.recovery_ns > 0)
        manifest_want_segment(&self->manifest);
    self->manifest.head.recovery_ns = self->point.saved.recovery_ns = 0;
    point_drop_candidates(self);
}

void
point_drop_candidates(struct backup *self)
{
    self->point.least_seq = self->point.newest_seq;
    self->point.reached = self->point.first = (struct point_candidate){ .arrival = 0 };
    drop_candidates(&self->point, 0, self->point.least_seq);
}

void
point_note_full(struct backup *self, uint64_t wanted_bytes)
{
    if (!self->expiry.wants_room || wanted_bytes < self->expiry.wanted_bytes)
        self->expiry.wanted_bytes = wanted_bytes;
    self->point.lacks_room = self->expiry.is_due = self->expiry.wants_room = true;
}

/*
 * Return true if two rows describe one version. A new key changes the hash of a version, and a lost
 * catalog changes the number.
 */
static bool
is_same_file(const struct message_item *old, const struct message_item *new)
{
    const bool has_same_entry = old->changed_ns == new->changed_ns && old->size == new->size &&
        old->mtime_ns == new->mtime_ns;
    const bool is_from_scan = old->seq == 0;
    const bool is_same_change = old->seq == new->seq && (!is_from_scan || has_same_entry);

    return old->kind == new->kind && (is_same_change || view_equal(old->hash, new->hash));
}

/* Return true if the rows are the same member of a set of files, as in actors/encryption/mac.h. */
static bool
has_same_share(const struct item *old, bool was_file, const struct item *new)
{
    return was_file == (new->row.kind == PUT) && (!was_file || old->row.seq == new->row.seq);
}

/*
 * Drop the MAC of each state whose set of files this row changes after the fact. That can happen
 * because a scan of the primary gives a row no new seq, and a lost catalog gives known files the
 * seq 0.
 */
static void
drop_macs(struct backup *self, const struct item *old, const struct item *new)
{
    struct message_segment *head = &self->manifest.head;
    const struct message_item *row = &new->row;
    const bool was_file = old->row.kind == PUT && item_is_valid_row(old, head);
    size_t count;
    struct point_candidate *candidates = candidates_of(&self->point, &count);

    if (has_same_share(old, was_file, new))
        return;
    for (; count > 0 && candidates[count - 1].seq >= row->seq; count--)
        if (candidates[count - 1].position < row->position)
            candidates[count - 1].mac = 0;
    if (row->seq <= head->recovery_seq &&
        (!self->point.is_reached || self->point.reached.position < row->position))
        head->recovery_mac = 0;
}

bool
point_has_unconfirmed(const struct backup *self, const struct message_item *row)
{
    return row->series != 0 && row->series != self->manifest.head.series &&
        item_is_in_recovery_point(&(struct item){ .row = *row }, &self->point.saved);
}

/*
 * Give the recovery point up if a row from before the point contradicts it. The point promises no
 * copy of an excluded file, so it survives if the server gives such a file up after a recovery.
 */
void
point_note_row(struct backup *self, const struct item *old, const struct item *new)
{
    const struct message_segment *saved = &self->point.saved;
    const bool was_file = old->row.kind == PUT && item_is_in_recovery_point(old, saved);
    const bool precedes_point = saved->recovery_ns > 0 && new->row.seq <= saved->recovery_seq;
    const bool fits_point = was_file ? is_same_file(&old->row, &new->row) : new->row.kind != PUT;

    if (new->row.kind == NO_ROW && point_has_unconfirmed(self, &old->row))
        return;
    drop_macs(self, old, new);
    if (new->row.kind == NO_ROW && old->row.excluded)
        return;
    if (precedes_point && !fits_point)
        point_give_up(self);
}

/* ---- readers -------------------------------------------------------------------------------- */

/*
 * A reader asks many questions about one point, so thinning must spare that point. Otherwise:
 *
 *     1. `get -r --at now --consistent` chooses the point in force.
 *     2. The next point follows within the same second, so we do not keep the chosen one.
 *     3. The command's next question finds only an earlier point, and it fails.
 *
 * Test: a_point_stays_while_somebody_reads_it, in backup_months_test.c.
 */
void
point_note_read(struct backup *self, uint64_t arrival)
{
    struct read_point *all = self->point.read, *slot = all;

    for (size_t i = 0; i < READ_POINTS && slot->arrival != arrival; i++)
        if (all[i].arrival == arrival || all[i].until_ms < slot->until_ms)
            slot = &all[i];
    *slot = (struct read_point){ arrival, clock_ms() + READ_POINT_MS };
}

bool
point_is_read(const struct backup *self, uint64_t arrival)
{
    for (size_t i = 0; i < READ_POINTS; i++)
        if (self->point.read[i].arrival == arrival)
            return clock_ms() < self->point.read[i].until_ms;
    return false;
}

uint64_t
point_read_until_ns(const struct backup *self, const struct retention *r,
    const struct message_item *point)
{
    return !r->is_full && point_is_read(self, point->arrival)
        ? MIN(r->now_ns + HOUR_NS, thinning_retention_end_ns(r, point->end_use_ns))
        : 0;
}
