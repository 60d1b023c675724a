/*
 * record - dates new rows, and keeps old rows and points.
 *
 * An old row goes into the same segment as the announcement of its successor. So no crash can
 * separate the two, and the old row is durable before its file changes.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/content.h"
#include "actors/backup/progress/progress.h"
#include "actors/backup/redirect/target.h"
#include "actors/manifest/query.h"
#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/names/object.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { RECENT_ROWS = 64 }; /* of one path, which may explain a file without an item */

/* ---- new rows ------------------------------------------------------------------------------- */

/*
 * Return true for a change that was not under way at the last point. A recovery has brought its row
 * back, or we are reading the catalog again.
 */
static bool
predates_point(const struct backup *self, const struct message_item *row)
{
    return row->seq > 0 && row->seq <= self->manifest.head.point_seq;
}

/* Correct the offer's hints. A hostile server may have sent some that fit no change. */
static void
correct_hints(struct job *job)
{
    const struct message_item *row = &job->item.row;
    struct message_offer *offer = &job->offer;
    /* A former primary may have had no time to release a redirected file. */
    const bool may_be_unreleased =
        job->facts.demoted_seq > 0 && (offer->released || row->seq >= job->facts.demoted_seq);
    /* Otherwise nobody would compare an excluded file, which may be an unreplicated write. */
    const bool may_be_unreplicated = job->facts.lost_seq > 0 && !offer->lost;

    if (row->kind != PUT || row->excluded || row->holds || offer->inlined)
        offer->appended = false;
    if (row->excluded && (may_be_unreleased || may_be_unreplicated))
        offer->evicts = true;
}

void
record_offer(struct job *job)
{
    struct backup *self = job->backup;
    const struct message_item *row = &job->item.row;
    const uint64_t claimed_ns = predates_point(self, row) ? UNKNOWN_NS : row->changed_ns;
    const uint64_t arrival = backup_next_arrival(self);

    item_announce(&job->item, job->offer.previous_seq, arrival, backup_since_ns(self, claimed_ns));
    correct_hints(job);
    point_note_change(self, row);
}

/* Return true if the old row's MAC can serve for the new row. Without encryption, neither has one. */
static bool
can_share_mac(const struct message_item *old, const struct message_item *new)
{
    return history_is_same_change(old, new) && old->seq == new->seq &&
        old->changed_ns == new->changed_ns && (old->mac != 0) == (new->mac != 0);
}

/*
 * A recovery cannot turn a keyed hash into a plain one without the content, so the row of a missing
 * file comes back without a hash. If that row simply replaced ours:
 *
 *     1. A recovery runs while this disk, which has the only copy of a file, is away.
 *     2. The disk returns, and its good row gives way to the one without a hash.
 *     3. A second recovery cannot verify the copy, and reports the file as missing again.
 *
 * So we keep everything that the old row's MAC covers, unless that row promises a copy which we do
 * not have. Even without a copy, the row helps to find the content on another backup, perhaps under
 * a former name.
 *
 * Invariant V4 in versions.h: the past does not change.
 * Test: the_row_of_a_missing_file_keeps_the_hash_of_its_copy, in backup_history_test.c.
 */
void
record_keep_proof(struct job *job, const struct item *old)
{
    const bool stays_true =
        old->row.excluded || old->row.holds || copy_has(&old->copy, old->row.hash);
    struct item item = job->item;
    struct bytes packed = { NULL, 0, 0 };
    struct view rest;

    if (!job->offer.lost || item.row.kind != PUT || item.row.hash.length > 0 || item.row.holds ||
        !stays_true || !can_share_mac(&old->row, &item.row))
        return;
    row_take_proof(&item.row, &old->row);
    item_pack(&item, &packed);
    rest = bytes_view(&packed);
    item_next(&rest, &job->item);
    bytes_free(&packed);
}

/* Return true if the rows show the same file, whatever its time. The hash may come later. */
static bool
is_same_file(const struct message_item *old, const struct message_item *new)
{
    const bool has_same_entry =
        old->kind == new->kind && old->size == new->size && old->mode == new->mode;
    const bool has_same_content = old->hash.length == 0 || view_equal(old->hash, new->hash);

    return has_same_entry && has_same_content && old->label == new->label &&
        old->excluded == new->excluded;
}

/*
 * Return true if the row only repeats the old row. A lost catalog knows no seq, nor the metadata
 * lines, which the history must keep. Under encryption, we can compare only their length.
 */
static bool
is_same_version(const struct message_item *old, const struct message_item *new)
{
    const bool is_same_change =
        new->seq == old->seq || (new->seq == 0 && new->attributes.length == old->attributes.length);
    const bool has_same_time = old->mtime_ns == new->mtime_ns || old->kind == MKDIR;

    return is_same_change && has_same_time && is_same_file(old, new);
}

/* Return true if the row is the old one with another time, as after `touch` on the primary. */
static bool
is_touched(const struct message_item *old, const struct message_item *new)
{
    return is_same_file(old, new) && old->seq == new->seq && old->changed_ns == new->changed_ns;
}

/*
 * Return a seq for an unknown change that has ended the state after `seq`. This is a lower bound,
 * and need not be a change of the path: it only says "later than `seq`".
 */
static uint64_t
some_change_after(uint64_t seq)
{
    return seq + 1;
}

/*
 * Return the predecessor of a new version. A recovered catalog cannot name that change. But if a
 * point has since shown the path empty, the predecessor must be some removal between the old row
 * and that point. Readers then see a gap after the old row, but none after the point.
 */
static uint64_t
previous_seq_of(const struct job *job, const struct message_item *old)
{
    const struct message_item *new = &job->item.row;
    const struct message_segment *head = &job->backup->manifest.head;
    const bool has_other_series = old->series != 0 && old->series != head->series;
    const bool is_forgotten = row_is_live(old) && has_other_series && new->previous_seq < old->seq;

    if (is_forgotten && new->seq > old->seq && old->end_arrival > 0 &&
        old->end_arrival <= head->point_arrival)
        return some_change_after(old->seq);
    if ((new->seq <= old->seq || is_forgotten) && !history_is_same_change(old, new) &&
        !is_touched(old, new))
        return UNKNOWN_SEQ;
    return MAX(new->previous_seq, old->seq);
}

/*
 * Return the chain of a new row. The versions of a chain differ only by appends, so each is a prefix
 * of the newest one.
 */
static uint64_t
chain_of(const struct job *job, const struct message_item *old)
{
    const struct message_item *new = &job->item.row;

    if (old->kind != PUT || new->excluded)
        return 0;
    if (view_equal(old->hash, new->hash))
        return old->chain;
    if (!job->offer.appended || !content_can_extend(job->backup))
        return 0;
    return old->chain > 0 ? old->chain : new->arrival;
}

/* ---- old rows ------------------------------------------------------------------------------- */

/*
 * Store a row as an old row. Only the kind, the seq, the arrival, the time and the chain of
 * `successor` count. If the catalog has no row, no change is known to have ended this one. But if
 * the recovery point has the row, it has ended after that point.
 */
static void
put_old_row(struct backup *self, struct message_item row, const struct message_item *successor)
{
    const uint64_t number = backup_next_arrival(self);
    const bool ends_after_point = successor->kind == NO_ROW && point_has_unconfirmed(self, &row);
    const struct item_end end = { .series = self->manifest.head.series,
        .until =
            ends_after_point ? some_change_after(self->point.saved.recovery_seq) : successor->seq,
        .arrival = successor->arrival,
        .time_ns = successor->since_ns,
        .use_ns = backup_use_ns(self) };
    char path[PRIOR_PATH_BYTES];
    struct item old;

    assert(row.kind != NO_ROW && !backup_is_volatile(self)); /* NO_ROW would read as a kept point */
    snprintf(path, sizeof path, OLD_ROWS "/%016" PRIx64, number);
    old = item_old_row(&row, path, successor->chain, end);
    manifest_put_now(&self->manifest, &old, 0);
    expiry_note_end(self, end.until);
}

void
record_left_behind(struct backup *self, const struct item *item)
{
    const struct message_segment *head = &self->manifest.head;

    target_note_id(self, item_content_id(item));
    if (!backup_is_volatile(self) && row_is_live(&item->row))
        put_old_row(self, item->row,
            &(struct message_item){ .kind = NO_ROW,
                .arrival = head->series_arrival,
                .since_ns = head->series_ns });
}

/* Let the job's row follow a file or a directory. */
static void
follow_present(struct job *job, struct message_item old)
{
    struct message_item *new = &job->item.row;
    const bool changes_file =
        old.holds != new->holds || (old.holds && old.content_id != new->content_id);

    row_follow(new, previous_seq_of(job, &old), chain_of(job, &old));
    /* A worker does not trust the server to send the same content again. */
    if (is_same_version(&old, new) && !(changes_file && job->backup->args.relay)) {
        row_repeat(new, &old);
        return;
    }
    put_old_row(job->backup, old, new);
    if (new->kind == REMOVE)
        put_old_row(job->backup, *new, new);
    else if (new->kind == NO_ROW)
        job->backup->point.given_up_arrival = new->arrival;
}

/*
 * Return true for a removal from before our history begins. If we kept its tombstone once more:
 *
 *     1. A client removes /a. Our tombstone expires, but the catalog keeps its own for a follower.
 *     2. We read the catalog again, and date the tombstone by its arrival.
 *     3. Another backup has the true date. Readers take that one for forged, and doubt /a for all
 *        the time in between.
 *
 * Invariant V4 in versions.h: the past does not change.
 * Test: an_expired_tombstone_is_not_kept_again_behind_an_older_row, in backup_history_test.c.
 */
static bool
is_expired_tombstone(const struct backup *self, const struct message_item *row)
{
    return row->kind == REMOVE && predates_point(self, row) &&
        row->changed_ns <= self->manifest.head.complete_ns;
}

/*
 * Let the job's row follow an absence. The catalog may have forgotten the tombstone. So may the
 * history, while the removal keeps failing: the path's own item then has the tombstone.
 */
static void
follow_absence(struct job *job, const struct message_item *old)
{
    struct message_item *new = &job->item.row;
    struct item kept = { .path = NULL };
    const struct message_item *last = old->kind == REMOVE ? old : &kept.row;

    if (last == &kept.row)
        history_row_before(&job->backup->manifest, job->item.path, ARRIVAL_MAX, &kept);
    if (new->kind == REMOVE && last->kind == REMOVE && last->seq == new->seq) {
        row_repeat(new, last);
    } else if (row_is_live(old) || !is_expired_tombstone(job->backup, new)) {
        row_follow(new, previous_seq_of(job, last), 0);
        if (new->kind == REMOVE)
            put_old_row(job->backup, *new, new);
        else if (view_is(new->path, SNAPSHOT_LIST))
            job->backup->point.snapshot_arrival = new->arrival;
    }
    item_fini(&kept);
}

void
record_succession(struct job *job, const struct item *old)
{
    struct backup *self = job->backup;

    if (backup_is_volatile(self))
        return;
    if (job->has_succession) /* from a failed attempt with the intake log */
        return;
    job->has_succession = true;
    if (row_is_live(&old->row) && !history_is_left_behind(&old->row, &self->manifest.head)) {
        follow_present(job, old->row);
    } else {
        record_left_behind(self, old);
        follow_absence(job, &old->row);
    }
}

/* Return true if the job's row has ended this old row only to give its content a new form. */
static bool
is_earlier_form(const struct job *job, const struct message_item *old)
{
    const struct message_item *row = &job->item.row;
    const bool is_same_change = old->end_arrival == row->arrival && old->seq == row->seq;
    const bool stays_redirected = old->holds && row->holds;

    return is_same_change && (copy_has(&job->old.copy, old->hash) || stays_redirected);
}

/*
 * A row with a new key first ends the old row like any other change, because its file may never
 * arrive. Now that it has, we merge the two rows again. If a newer row has followed meanwhile, the
 * old row stays instead, and gets the new hash. Either way, a prior with the old hash may go next.
 */
void
record_new_form(struct job *job)
{
    struct backup *self = job->backup;
    struct message_item *new = &job->item.row;
    struct item old = { .path = NULL };

    if (job->is_repair && history_row_before(&self->manifest, job->item.path, new->arrival, &old) &&
        is_earlier_form(job, &old.row)) {
        manifest_review_priors(&self->manifest, &old.row);
        row_take_form(&old.row, new);
        if (job_of_path(self, job->item.path) != job) {
            manifest_put(&self->manifest, &old, 0);
        } else {
            row_repeat(new, &old.row);
            manifest_forget(&self->manifest, old.path);
        }
    }
    item_fini(&old);
}

static bool
has_time_of(const struct entry *entry, const struct message_item *row)
{
    return existing_resembles(&(struct existing_entry){ .entry = *entry }, entry->size,
        row->mtime_ns);
}

bool
record_resembles_old_row(const struct job *job, const struct entry *entry)
{
    const struct message_item *row = &job->item.row;
    /* A new exclude ends the row of the same change. */
    const uint64_t next_seq = row->excluded ? row->seq + 1 : row->seq;
    const uint64_t until_seq =
        row->kind == NO_ROW ? job->backup->manifest.head.explained_until : next_seq;
    struct item old = { .row.arrival = row->arrival };
    bool resembles = false;

    for (int i = 0; i < RECENT_ROWS && !resembles &&
         history_row_before(&job->backup->manifest, job->item.path, old.row.arrival, &old);
         i++)
        resembles = old.row.kind == PUT && old.row.seq < until_seq && has_time_of(entry, &old.row);
    item_fini(&old);
    return resembles;
}

bool
record_has_lookalike(const struct job *job, const struct entry *entry)
{
    const struct copy *copy = &job->old.copy;
    struct item old = { .row.arrival = job->item.row.arrival };
    bool is_found = false;

    for (int i = 0; i < RECENT_ROWS && !is_found &&
         history_row_before(&job->backup->manifest, job->item.path, old.row.arrival, &old) &&
         old.row.seq > copy->seq;
         i++)
        is_found =
            old.row.kind == PUT && has_time_of(entry, &old.row) && !copy_has(copy, old.row.hash);
    item_fini(&old);
    return is_found;
}

/*
 * We cannot tell an encrypted file's row from its bytes, but its time and size show the row. And a
 * file with a torn tail still has the earlier versions of its chain. If the time alone were enough:
 *
 *     1. Our copy of /a is truncated, but keeps its time. A client renames /a to /b.
 *     2. We take the rest for the whole file, record its hash, and copy it to /b.
 *     3. No scan ever finds that copy damaged.
 *
 * Test: a_rename_does_not_take_a_truncated_encrypted_copy_for_the_file, in renames_story.py.
 *
 * New keys may have given that change several rows, each with its own hash. We take the first one,
 * because that is the hash by which the file's name before a rename looks for the content.
 */
void
record_recognize(struct job *job, const struct entry *entry, struct copy *found)
{
    const bool is_encrypted = is_encrypting(&job->backup->args.backend.encrypted);
    struct item old = { .row.arrival = job->item.row.arrival };
    uint64_t found_seq = UNKNOWN_SEQ;

    for (int i = 0; i < RECENT_ROWS &&
         history_row_before(&job->backup->manifest, job->item.path, old.row.arrival, &old);
         i++) {
        if (found_seq != UNKNOWN_SEQ && (!is_encrypted || old.row.seq != found_seq))
            break;
        if (is_encrypted && has_time_of(entry, &old.row) && old.row.hash.length > 0 &&
            encrypted_size_fits(entry->size, old.row.size))
            copy_identify(found, old.row.hash);
        if (found->chain == 0 || copy_has(found, old.row.hash))
            copy_join_chain(found, old.row.chain);
        if (copy_has(found, old.row.hash))
            found_seq = old.row.seq;
    }
    item_fini(&old);
}

/* ---- points --------------------------------------------------------------------------------- */

/*
 * Keep the point that was in force so far, unless the retention is zero, or no second has ended
 * since it began and nobody reads it. The last point before an outage tells when the outage began, so it gets its first
 * hour in any case.
 */
static void
end_point(struct backup *self)
{
    const struct message_segment *head = &self->manifest.head;
    const uint64_t now_ns = backup_use_ns(self);
    char path[PRIOR_PATH_BYTES];
    struct item point;

    history_point_path(head->point_arrival, path);
    point = item_kept_point(head, path, now_ns, thinning_period_ns(head->point_use_ns, now_ns));
    if (backup_keeps_versions(self) &&
        (point.row.period_ns > 0 || !self->point.is_saved ||
            point_is_read(self, head->point_arrival)))
        manifest_put_now(&self->manifest, &point, 0);
}

/* Return true if the candidate becomes the first point after this arrival. */
static bool
is_first_after(const struct message_segment *head, const struct point_candidate *reached,
    uint64_t arrival)
{
    return head->point_arrival < arrival && arrival <= reached->arrival;
}

/*
 * Put a point in force. The very first one counts as the end of a day, and so stays for the
 * retention, because the first versions need a base. The same goes for the first point with
 * OpenViking's snapshot, and for every point while the retention is zero, since the operator may
 * set one at any time. The first point of a series stays, too: only it shows that the rows left
 * behind are gone. And so does the first point without a missing file that the server has given up,
 * because no tombstone follows such a row either. The first point with a new folder's whole copy even
 * stays with its month, or else a loss in the folder's first weeks would leave nothing.
 */
static void
begin_point(struct backup *self, const struct point_candidate *reached)
{
    struct message_segment *head = &self->manifest.head;
    const bool has_first_snapshot = is_first_after(head, reached, self->point.snapshot_arrival);
    const bool shows_given_up = is_first_after(head, reached, self->point.given_up_arrival);
    const bool is_first_copy = point_has_first_copy(head, reached);
    const bool is_first = !backup_keeps_versions(self) || head->point_arrival == 0 ||
        head->point_arrival < head->series_arrival || head->point_ns < head->complete_ns ||
        has_first_snapshot || shows_given_up || is_first_copy;

    if (reached->arrival <= head->point_arrival)
        return;
    if (head->point_arrival > 0)
        end_point(self);
    head->point_arrival = reached->arrival;
    head->point_seq = reached->seq;
    head->point_ns = reached->since_ns;
    head->point_end_ns = reached->end_ns;
    head->point_use_ns = is_first ? 0 : head->use_ns;
    head->is_first_copy = is_first_copy;
    if (is_first_copy)
        head->first_copy_ns = reached->first_copy_ns;
}

void
record_point(struct backup *self)
{
    assert(!self->jobs.unannounced); /* the segment has every row of the point */
    begin_point(self, &self->point.first);
    begin_point(self, &self->point.reached);
    self->point.first.arrival = 0;
}
