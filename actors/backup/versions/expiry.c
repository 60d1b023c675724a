/*
 * expiry - removes the old rows, priors and points that are due.
 *
 * The index knows when each of these items is due for a review, which either removes it or sets a
 * later time. So the work does not grow with the number of versions. Content has no time of its own
 * while an old row needs it, and becomes due when that row is removed.
 *
 * A full place thins its busy files at once, and may have to give its recovery point up for that.
 * It frees no other version within its retention period, and none that an alarm's undo needs. Only
 * prune.c gives a month up early, or lets the point in force expire in a history with months.
 * Content that a renamed or failed file may need stays even with a retention of zero.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/content.h"
#include "actors/backup/core/alarms.h"
#include "actors/backup/progress/progress.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/names/object.h"

#include <sys/param.h>

enum { TURN_ITEMS = 64, TWINS_MAX = 4 };

#define NEVER_NS ((uint64_t) INT64_MAX)

void
expiry_want_adoption(struct backup *self)
{
    self->expiry.may_have_unlisted = self->expiry.is_due = true;
}

void
expiry_note_vanished(struct backup *self)
{
    if (!self->expiry.has_adopted)
        expiry_want_adoption(self);
}

void
expiry_note_end(struct backup *self, uint64_t until)
{
    self->expiry.is_due |= self->point.lacks_room || point_has_passed(self, until);
}

/*
 * An encrypting server signs the rows of a plain backup, too, so an old row does not show whether
 * its hash is plain. The index therefore remembers when the place was last seen plain: by its guard,
 * or by a copy that we have replaced.
 */
#define PLAIN_UNTIL "plain_until" /* an arrival */

void
expiry_note_plain(struct backup *self)
{
    if (!is_encrypting(&self->args.backend.encrypted))
        return;
    self->manifest.has_secrets = true;
    catalog_note_number(self->manifest.index, PLAIN_UNTIL, self->manifest.head.arrival);
}

/*
 * A row with a copy keeps its arrival when it gets a keyed hash, so its end counts. A row without a
 * copy keeps its plain hash, however late it ends.
 */
static bool
predates_encryption(const struct backup *self, const struct message_item *old)
{
    const uint64_t arrival = old->excluded && !old->holds ? old->arrival : old->end_arrival;

    return old->hash.length > 0 && old->end_arrival > 0 &&
        arrival <= catalog_number(self->manifest.index, PLAIN_UNTIL);
}

void
expiry_note_removal(struct backup *self, const struct item *prior)
{
    self->manifest.will_have_secrets |= is_encrypting(&self->args.backend.encrypted) &&
        (item_has_plain_hash(prior) || predates_encryption(self, &prior->row));
}

struct retention
expiry_retention(struct backup *self)
{
    const uint64_t now_ns = backup_use_ns(self);

    return (struct retention){ .keep_ns = self->manifest.head.keep_days * DAY_NS,
        .now_ns = now_ns,
        .is_full = self->point.lacks_room,
        .is_suspended = self->prune.alarms.length > 0 && backup_keeps_versions(self),
        .keep_months = self->manifest.head.keep_months,
        .limit_ns = months_limit_ns(self),
        .certain_ns = self->point.lacks_room ? self->point.saved.use_ns : now_ns };
}

/* The time for an item that must stay for now, but only until the next run of the reviews. */
static uint64_t
next_review_ns(const struct retention *r)
{
    return r->now_ns + 1;
}

/*
 * Return the time up to which reviews are due. Most items are first due an hour after their end, so
 * a full place and a retention of zero look an hour ahead.
 */
static uint64_t
horizon_ns(const struct retention *r)
{
    return r->now_ns + (r->is_full || r->keep_ns == 0 ? HOUR_NS : 0);
}

/*
 * Return true once a saved recovery point includes the change that has replaced this version. Any
 * point of this session is later than a version from an earlier series. For content, we compare
 * only the seq, because its item is made after that change has arrived.
 */
static bool
is_passed(const struct backup *self, const struct item *prior)
{
    const bool is_of_old_series = prior->row.series != self->manifest.head.series;
    const bool is_content = prior->copy.exists;
    const bool has_seq =
        is_of_old_series ? self->point.is_saved : point_has_passed(self, prior->row.until);

    return has_seq && (is_content || prior->row.end_arrival <= self->point.saved.point_arrival);
}

static enum file_action
disposal_of(struct backup *self, const struct item *prior, bool is_last_resort)
{
    return decide_prior_action(&(struct prior_facts){
        .is_wanted = manifest_wants(&self->manifest, content_hash_view(prior->copy.hash), ""),
        .is_passed = is_passed(self, prior),
        .is_moved = prior->row.moved,
        .is_of_old_series = prior->row.series != self->manifest.head.series,
        .is_place_full = self->point.lacks_room,
        .is_last_resort = is_last_resort });
}

/* ---- points --------------------------------------------------------------------------------- */

/* A review returns the time until which the item stays; 0: the item is removed. */
static uint64_t
review_point(struct backup *self, const struct retention *r, const struct item *point)
{
    uint64_t until_ns = MAX(thinning_of_point(r, point->row.period_ns, point->row.end_use_ns),
        point_read_until_ns(self, r, &point->row));

    if (until_ns <= r->now_ns)
        until_ns = months_keep_until_ns(self, r, &point->row);
    if (until_ns > r->now_ns)
        return until_ns;
    manifest_forget(&self->manifest, point->path);
    return 0;
}

/* Review the kept points that have the row, up to the first point that stays. */
static uint64_t
review_points_of(struct backup *self, const struct retention *r, const struct message_item *row)
{
    const bool is_of_snapshot = path_is_in_snapshot(row->origin);
    struct item point = { .path = NULL };
    uint64_t until_ns = 0;

    for (uint64_t arrival = row->arrival;
         until_ns == 0 && history_point_from(&self->manifest, arrival, &point) &&
         point.row.arrival >= arrival && history_point_has(point.row.arrival, row);
         arrival = point.row.arrival + 1)
        if (!is_of_snapshot || thinning_keeps_snapshot(point.row.period_ns))
            until_ns = review_point(self, r, &point);
    item_fini(&point);
    return until_ns;
}

/* ---- rows ----------------------------------------------------------------------------------- */

/* Return CONTENT_MISSING for a tombstone, and for a version that the backup has skipped. */
static enum availability
availability_of(struct manifest *manifest, const struct message_item *row)
{
    if (row->kind != PUT || row->excluded)
        return row->kind == REMOVE ? CONTENT_MISSING : CONTENT_AVAILABLE;
    return history_availability(manifest, row);
}

static bool
has_same_write(const struct message_item *one, const struct message_item *other)
{
    return one->hash.length > 0 && view_equal(one->hash, other->hash) &&
        one->mtime_ns == other->mtime_ns;
}

/*
 * Return true if the old row `other` takes one of the day's places from `own`. The rows of one write
 * differ only in mode or metadata lines. They compete with each other, but against another write
 * only the last of them counts. Otherwise a few `chown -R` would push out the day's contents.
 *
 * Test: changes_of_the_owner_push_out_no_content, in backup_history_test.c.
 *
 * An old row without content cannot be that last one, because it takes no place, and goes soon.
 *
 * Test: a_write_whose_last_row_has_no_content_takes_its_place_in_the_day, in backup_history_test.c.
 */
static bool
counts_as_version(struct backup *self, const char *path, const struct message_item *other,
    const struct message_item *own)
{
    struct item next = { .row.arrival = other->arrival };
    bool is_old, counts;

    if (has_same_write(other, own))
        return true;
    do
        is_old = history_row_after(&self->manifest, path, next.row.arrival, &next);
    while (is_old && has_same_write(other, &next.row) &&
        availability_of(&self->manifest, &next.row) == CONTENT_MISSING);
    if (!is_old)
        manifest_get(&self->manifest, path, &next);
    counts = !has_same_write(other, &next.row);
    item_fini(&next);
    return counts;
}

/*
 * Return true if the row's content may lie in a prior without an item, and ask for the adoption.
 * Until then, no other version has its place in the day for good. Otherwise:
 *
 *     1. A crash costs the day's first version the item of its prior.
 *     2. We take the fourth version for the third, and review it only when its retention ends.
 *     3. We adopt the first version, and so keep four.
 *
 * Test: a_version_without_an_item_takes_its_place_in_the_day, in backup_history_test.c.
 */
static bool
awaits_adoption(struct backup *self, const struct message_item *row)
{
    if (self->expiry.has_adopted || row->kind != PUT ||
        availability_of(&self->manifest, row) == CONTENT_AVAILABLE)
        return false;
    expiry_want_adoption(self);
    return true;
}

/*
 * Return true if the version is one of the first or the last of its day, depending on `next`. If we
 * meet an end that is not durable yet, or a row that awaits the adoption, the answer `may_change`.
 * A doubtful append displaces only other doubtful ones, so we need to know the version's `own`
 * availability.
 *
 * Another version counts only once its end is durable. Otherwise:
 *
 *     1. Three later versions have ended today, so a full place frees this one.
 *     2. We crash before a segment has recorded their ends.
 *     3. This version is one of the day's last three again, but its content is gone.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: a_full_place_counts_only_versions_whose_ends_are_durable, in backup_full_place_test.c.
 *
 * A new key gives a change a second row, which must not be displaced by the first. Otherwise:
 *
 *     1. A redirected file is the day's third version, and gets a new key before we have its bytes.
 *     2. Both rows find the content file by its id, so the second row is the fourth version.
 *     3. That row goes, and the file with it, because only that row has its hash.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: a_version_with_a_new_key_keeps_its_place_in_the_day, in backup_history_test.c.
 */
static bool
is_outermost(struct backup *self, const char *path, const struct message_item *row,
    enum availability own, bool (*next)(struct manifest *, const char *, uint64_t, struct item *),
    bool *may_change)
{
    enum { OWN_ROWS_MAX = 3 }; /* a hostile server may give all rows the same seq */
    struct item other = { .row.arrival = row->arrival };
    unsigned count = 0, own_rows = 0;

    while (count < DAILY_VERSIONS && next(&self->manifest, path, other.row.arrival, &other) &&
        other.row.end_use_ns / DAY_NS == row->end_use_ns / DAY_NS) {
        if (other.row.end_arrival > self->point.saved.arrival) {
            *may_change = true;
            break;
        }
        if (other.row.seq == row->seq && own_rows < OWN_ROWS_MAX)
            own_rows++;
        else if (availability_of(&self->manifest, &other.row) >= own &&
            counts_as_version(self, path, &other.row, row))
            count++;
        else if (awaits_adoption(self, &other.row))
            *may_change = true;
    }
    item_fini(&other);
    return count < DAILY_VERSIONS;
}

static bool
is_in_force(const struct message_segment *head, const struct message_item *row)
{
    return head->point_arrival > 0 && history_point_has(head->point_arrival, row);
}

/*
 * Return true if the point in force has the row, or the one that a crash would bring back. Either
 * may become a month's end, and so waits for its turn behind the earlier months. Otherwise:
 *
 *     1. The place is full from 28 November until January, and reaches no new point.
 *     2. The old rows of its last point expire, so we give that point up, and November has none.
 *     3. If no segment has said so, a crash brings the point back, and a scan misses its content.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: the scene unsaved_end_of_a_month.
 */
static bool
may_become_month(const struct backup *self, const struct message_item *row)
{
    return self->manifest.head.keep_months > 0 && !self->expiry.may_end_point &&
        (is_in_force(&self->manifest.head, row) || is_in_force(&self->point.saved, row));
}

/*
 * Return true if the path's present row is under way, or waits for another attempt. An old row of
 * that path must stay even if we find no content for it:
 *
 *     1. We store a version, and a restart loses its item.
 *     2. The path's next row fails for lack of space, so nobody has identified the file yet.
 *     3. We would take the version for a skipped one, and remove its row. Its file would later be
 *        set aside instead of kept.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: an_old_row_stays_while_its_path_waits_for_space, in backup_full_place_test.c.
 */
static bool
is_unfinished(struct backup *self, const char *path)
{
    struct item item = { .path = NULL };
    const bool has_failed =
        manifest_get(&self->manifest, path, &item) && item.row.state != ITEM_APPLIED;

    item_fini(&item);
    return has_failed || job_of_path(self, path);
}

/*
 * The recovery points pass a row that can never succeed (item_is_lacking()). Without this function:
 *
 *     1. An edit of /a is lost before we have read it. Our copy of /a stays at its path.
 *     2. A point passes the edit, and the old row of /a expires, or is pruned.
 *     3. A restore finds no version of /a. The user gives the edit up, and we remove the last copy.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: the_version_before_a_lost_edit_is_not_pruned_and_does_not_expire, in
 * placeholders_loss_story.py.
 */
bool
expiry_was_never_replaced(struct manifest *manifest, const struct message_item *old)
{
    char *path = view_dup(old->origin);
    struct item item = { .path = NULL };
    const bool is_at_path = manifest_get(manifest, path, &item) && item.row.kind == PUT &&
        item.row.state != ITEM_APPLIED && !item.row.excluded && item.copy.seq == old->seq &&
        copy_has(&item.copy, old->hash);

    item_fini(&item);
    free(path);
    return is_at_path;
}

/*
 * Return true if the old row's content may lie under a later name, whose path is unfinished. The
 * row must then stay as well:
 *
 *     1. A client renames /a to /b. We link /b, and remove /a without a prior.
 *     2. The place is full, so a restart loses the item of /b's copy.
 *     3. The next row of /a succeeds while /b still waits. We would find no content for the old
 *        row of /a, and remove it.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: an_old_row_stays_while_its_new_name_waits_for_space, in backup_full_place_test.c.
 */
static bool
has_unfinished_name(struct backup *self, const struct message_item *row)
{
    struct bytes rows = { NULL, 0, 0 };
    struct item later = { .path = NULL };
    bool is_found;

    if (row->hash.length == 0)
        return false;
    is_found = manifest_wants(&self->manifest, row->hash, "");
    history_later_rows(&self->manifest, row, LATER_ROWS, &rows);
    for (struct view rest = bytes_view(&rows); !is_found && item_next(&rest, &later);) {
        char *path = view_dup(later.row.origin);

        is_found = is_unfinished(self, path);
        free(path);
    }
    item_fini(&later);
    bytes_free(&rows);
    return is_found;
}

/*
 * Return the time until which an old row stays. Before we believe that it has no content, we look
 * for priors without an item, once in each session. Otherwise:
 *
 *     1. A crash comes between a prior and its item.
 *     2. The next session finishes the interrupted rows, but ends before it has adopted the file.
 *     3. No later session sees a sign of the crash, and the row is thinned after an hour.
 *
 * Invariant V2 in versions.h: no version goes early.
 * Test: a_version_without_an_item_survives_a_later_session, in backup_history_test.c.
 */
static uint64_t
version_until_ns(struct backup *self, const struct retention *r, const char *path,
    const struct item *old)
{
    struct manifest *manifest = &self->manifest;
    struct version_facts facts = { .end_ns = old->row.end_use_ns,
        .is_passed = is_passed(self, old),
        .is_in_force = is_in_force(&manifest->head, &old->row) ||
            item_is_in_recovery_point(old, &self->point.saved),
        .is_of_snapshot = path_is_in_snapshot(old->row.origin),
        .is_left_out = old->row.until == 0 || old->row.until < old->row.seq };
    const enum availability own = availability_of(manifest, &old->row);
    bool may_change = false;
    uint64_t until_ns;

    if (facts.is_passed && expiry_was_never_replaced(manifest, &old->row))
        return r->now_ns + HOUR_NS;
    if (own != CONTENT_MISSING && alarms_need_row(bytes_view(&self->prune.alarms), &old->row))
        return r->now_ns + HOUR_NS;
    if (own != CONTENT_MISSING) {
        const bool is_retained = r->now_ns < thinning_retention_end_ns(r, facts.end_ns);

        facts.is_first = is_retained &&
            is_outermost(self, path, &old->row, own, history_row_before, &may_change);
        facts.is_last = is_retained && !facts.is_first &&
            is_outermost(self, path, &old->row, own, history_row_after, &may_change);
    } else if (!facts.is_passed &&
        (is_unfinished(self, path) || has_unfinished_name(self, &old->row))) {
        return next_review_ns(r); /* the content may still arrive, or lie there without an item */
    } else if (!self->expiry.has_adopted) {
        expiry_note_vanished(self);
        return next_review_ns(r);
    }
    until_ns = MIN(thinning_of_version(r, &facts), may_change ? next_review_ns(r) : NEVER_NS);
    if (until_ns <= r->now_ns && may_become_month(self, &old->row))
        return r->now_ns + DAY_NS;
    return until_ns > r->now_ns ? until_ns : review_points_of(self, r, &old->row);
}

static uint64_t
tombstone_until_ns(struct backup *self, const struct retention *r, const char *path,
    const struct item *old)
{
    struct manifest *manifest = &self->manifest;
    struct tombstone_facts facts = { .end_ns = old->row.end_use_ns,
        .is_passed = is_passed(self, old),
        .is_of_snapshot = path_is_in_snapshot(old->row.origin) };
    struct item other = { .path = NULL };

    facts.is_oldest = !history_row_before(manifest, path, old->row.arrival, &other);
    facts.ends_kept_row = !facts.is_oldest && other.row.end_arrival == old->row.arrival;
    if (!facts.is_oldest && thinning_retention_end_ns(r, facts.end_ns) <= r->now_ns)
        facts.earlier_until_ns = review_points_of(self, r, &other.row);
    facts.is_newest = !history_row_after(manifest, path, old->row.arrival, &other);
    item_fini(&other);
    return thinning_of_tombstone(r, &facts);
}

/*
 * Call when an old row goes. Its content may go next, and after its retention period the history
 * begins later.
 */
static void
release_row(struct backup *self, const struct item *old, bool is_expired)
{
    struct message_segment *head = &self->manifest.head;

    if (is_expired)
        head->complete_ns = MAX(head->complete_ns, MIN(old->row.end_ns, head->clock_ns));
    expiry_note_removal(self, old);
    manifest_review_priors(&self->manifest, &old->row);
}

/* Remove an old row. No present or future point may have that row. */
static void
remove_row(struct backup *self, const struct retention *r, const struct item *old)
{
    struct message_segment *head = &self->manifest.head;

    if (!is_passed(self, old))
        point_drop_candidates(self);
    if (!is_passed(self, old) && item_is_in_recovery_point(old, head))
        point_give_up(self);
    if (is_in_force(head, &old->row))
        head->point_arrival = 0;
    release_row(self, old, thinning_retention_end_ns(r, old->row.end_use_ns) <= r->now_ns);
    manifest_forget(&self->manifest, old->path);
}

static uint64_t
review_row(struct backup *self, const struct retention *r, const struct item *old)
{
    char *path = view_dup(old->row.origin);
    const uint64_t until_ns = old->row.kind == REMOVE ? tombstone_until_ns(self, r, path, old)
                                                      : version_until_ns(self, r, path, old);

    free(path);
    if (until_ns > r->now_ns)
        return until_ns;
    remove_row(self, r, old);
    return 0;
}

/* ---- content -------------------------------------------------------------------------------- */

static bool
has_shared_name(const struct item *prior)
{
    char name[PRIOR_PATH_BYTES];

    return strcmp(prior->path, prior_path(prior->copy.hash, name)) == 0;
}

/*
 * Return true if an old row needs the content. The file whose name is just the hash serves all rows
 * with that hash, even later ones, whose claim a crash may have lost. Any other file serves only
 * the rows that came before it.
 */
bool
expiry_is_needed_by_row(struct manifest *manifest, const struct item *prior)
{
    const bool is_shared = has_shared_name(prior);
    struct item old = { .path = NULL };
    const bool is_needed = (history_row_with(manifest, prior->copy.hash, 0, &old) &&
                               (is_shared || old.row.arrival <= prior->row.end_arrival)) ||
        history_row_of_chain(manifest, prior->copy.chain, &old);

    item_fini(&old);
    return is_needed;
}

/*
 * Return the latest time of use that we may have reached since the row has ended. A crash can set that
 * clock back:
 *
 *     1. The place is full for days, so no segment records the time of use.
 *     2. The retention of a version ends, and we free its content.
 *     3. We crash. Those days now count as one, and a scan reports the version as damaged.
 *
 * Invariant V3 in versions.h: only real damage is reported.
 * Test: a_scan_does_not_miss_a_version_that_expired_in_a_full_place, in backup_full_place_test.c.
 */
static uint64_t
latest_use_ns(const struct message_segment *head, const struct message_item *old)
{
    const bool has_age = old->end_ns != UNKNOWN_NS && old->end_ns < head->clock_ns;

    return MAX(head->use_ns, has_age ? old->end_use_ns + (head->clock_ns - old->end_ns) : 0);
}

/*
 * Return true if another file can serve all rows of this missing one. Without this function:
 *
 *     1. A version expires, and we free its content. We crash before a segment has said so.
 *     2. Before the review is repeated, a file with the same content is replaced or renamed.
 *     3. Its old row takes the item for its own, perhaps for a year, and a scan reports damage.
 *
 * Invariant V3 in versions.h: only real damage is reported.
 * Test: a_scan_does_not_miss_a_freed_prior_that_a_later_version_has_claimed, in
 * backup_months_test.c.
 */
static bool
has_twin(struct backup *self, const struct item *prior, const struct message_item *old)
{
    struct bytes found = { NULL, 0, 0 };
    struct item twin = { .path = NULL };
    bool is_found = false;

    history_sample_content(&self->manifest, old, TWINS_MAX, &found);
    for (struct view rest = bytes_view(&found); !is_found && item_next(&rest, &twin);)
        is_found = strcmp(twin.path, prior->path) != 0 && !job_of_path(self, twin.path) &&
            (!item_is_history(&twin) || has_shared_name(&twin)) &&
            copy_has(&twin.copy, content_hash_view(prior->copy.hash)) &&
            (prior->copy.chain == 0 || twin.copy.chain == prior->copy.chain);
    item_fini(&twin);
    bytes_free(&found);
    return is_found;
}

/*
 * A full place frees content before its manifest can say so. Without this function:
 *
 *     1. We thin a busy file at once. The segment about that does not fit yet.
 *     2. We crash, and afterwards the place has space again.
 *     3. The version gets its first hour, and a scan reports it as damaged.
 *
 * Invariant V3 in versions.h: only real damage is reported.
 * Test: a_scan_misses_only_versions_that_a_full_place_would_have_kept, in backup_full_place_test.c.
 */
void
expiry_finish_thinning(struct backup *self, const struct item *prior)
{
    struct manifest *manifest = &self->manifest;
    struct retention retention = expiry_retention(self);
    struct item old = { .path = NULL };

    retention.is_full = true;
    while (history_row_with(manifest, prior->copy.hash, 0, &old) ||
        history_row_of_chain(manifest, prior->copy.chain, &old)) {
        retention.now_ns = latest_use_ns(&manifest->head, &old.row);
        if (review_row(self, &retention, &old) > 0)
            break;
        manifest_want_segment(manifest);
        self->expiry.is_due = true;
    }
    if (old.path && has_twin(self, prior, &old.row)) {
        expiry_note_removal(self, prior);
        manifest_forget(manifest, prior->path);
        manifest_want_segment(manifest);
    }
    item_fini(&old);
}

/*
 * Remove the file of a prior, after setting it aside if necessary. The item may go only after DONE:
 * without it, a later session would take content that we failed to set aside for garbage.
 */
static enum outcome
remove_content(struct job *job, const struct item *prior, enum file_action action)
{
    char *owner = view_dup(prior->row.origin.length > 0 ? prior->row.origin : prior->row.path);
    const struct verification lost = { .path = prior->path,
        .owner = owner,
        .entry = { .size = prior->copy.stored.size,
            .mode = 0600,
            .version = manifest_key(content_hash_view(prior->copy.stored.hash)) } };
    const struct change removal = { .kind = REMOVE, .path = prior->path, .is_path_clear = true };
    struct report report;
    const enum outcome outcome =
        action == FILE_SET_ASIDE ? content_set_aside(job, &lost, action, &report) : DONE;

    free(owner);
    if (outcome != DONE && !is_absent(outcome, &report))
        return outcome;
    if (path_is_object_version(prior->path)) /* only the bucket's lifecycle rule frees the bytes */
        return DONE;
    fault_point("prior_removal");
    return job_change(job, removal, &report) == RETRY ? RETRY : DONE;
}

void
expiry_give_up_content(struct backup *self, const struct item *prior)
{
    if (!is_passed(self, prior) && expiry_is_needed_by_row(&self->manifest, prior))
        point_give_up(self);
    expiry_note_removal(self, prior);
}

bool
expiry_free_content(struct job *job, const struct item *prior, bool is_last_resort)
{
    struct backup *self = job->backup;
    const enum file_action action = disposal_of(self, prior, is_last_resort);
    enum outcome outcome;
    bool is_removed;

    if (action == FILE_LEAVE)
        return false;
    expiry_give_up_content(self, prior);
    job_hold_source(job, prior->path);
    freed_save_use(job);
    outcome = remove_content(job, prior, action);
    freed_save_use(job); /* the note may fit only now */
    is_removed = outcome == DONE && job_await_index(job);
    if (is_removed)
        manifest_forget(&self->manifest, prior->path);
    else if (outcome == RETRY)
        expiry_note_end(self, prior->row.until);
    job_drop_source(job);
    return is_removed;
}

static uint64_t
review_content(struct job *job, const struct retention *r, const struct item *prior)
{
    struct backup *self = job->backup;
    const bool may_have_lost_row = prior->row.end_ns <= self->manifest.head.complete_ns;
    const uint64_t retention_end_ns = thinning_retention_end_ns(r, prior->row.end_use_ns);

    if (expiry_is_needed_by_row(&self->manifest, prior))
        return NEVER_NS;
    if (may_have_lost_row && r->now_ns < retention_end_ns)
        return retention_end_ns;
    if (disposal_of(self, prior, false) == FILE_LEAVE)
        return r->now_ns + HOUR_NS;
    if (!expiry_free_content(job, prior, false))
        return next_review_ns(r);
    self->expiry.freed_bytes += prior->copy.stored.size;
    return 0;
}

/* ---- all items ------------------------------------------------------------------------------ */

bool
expiry_await_item(struct job *job, const char *path)
{
    do
        job_await_source(job, path);
    while (job->backup->rounds.is_saving && job_await_index(job));
    return !fiber_is_cancelled(job->fiber) && manifest_get(&job->backup->manifest, path, &job->old);
}

/* Review one item. Another job may need the content again, so the item is read after that job. */
static void
review(struct job *job, const struct retention *r, const char *path)
{
    struct backup *self = job->backup;
    struct item *item = &job->old;
    uint64_t until_ns;

    if (!expiry_await_item(job, path))
        return;
    if (item->copy.exists)
        until_ns = review_content(job, r, item);
    else
        until_ns =
            item->row.kind == NO_ROW ? review_point(self, r, item) : review_row(self, r, item);
    if (until_ns > 0) {
        catalog_item_postpone(self->manifest.index, path, MAX(until_ns, horizon_ns(r) + 1));
    } else if (backup_keeps_versions(self) && (item->copy.exists || item->row.kind != NO_ROW)) {
        /* Without a segment, readers would take a kept point whose content is gone. */
        manifest_want_segment(&self->manifest);
    }
}

static bool
next_due(struct backup *self, const struct retention *r, struct item *item)
{
    struct report ignored;

    return !catalog_is_broken(self->manifest.index, &ignored) &&
        manifest_first(&self->manifest,
            (struct item_search){ ITEMS_TO_REVIEW, .number = horizon_ns(r) }, item);
}

bool
expiry_has_reviews(struct backup *self, const struct retention *r)
{
    struct item due = { .path = NULL };
    const bool is_found = next_due(self, r, &due);

    item_fini(&due);
    return is_found;
}

void
expiry_review_all(struct job *job)
{
    const struct retention retention = expiry_retention(job->backup);
    struct item due = { .path = NULL };

    for (unsigned count = 1; job_await_index(job) && next_due(job->backup, &retention, &due);
         count++) {
        review(job, &retention, due.path);
        if (count % TURN_ITEMS == 0)
            fiber_pause(job->fiber);
    }
    item_fini(&due);
}

/*
 * Remove the old rows that a retention of zero has ended, because a longer retention cannot keep
 * them:
 *
 *     1. We free a version. That is not worth a segment, so the manifest still lists it.
 *     2. The session ends without another segment, and the next one has a retention period of 30 days.
 *     3. The version would now count as kept, and a scan would report it as damaged.
 *
 * Invariant V3 in versions.h: only real damage is reported.
 * Test: a_longer_retention_brings_no_freed_version_back, in backup_history_test.c.
 */
void
expiry_finish_zero_retention(struct backup *self)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = OLD_ROWS };
    struct item *old = &pages.item;

    while (manifest_next_page(&self->manifest, &pages))
        while (item_pages_next(&pages)) {
            if (!item_ended_before_point(old, &self->manifest.head))
                continue;
            release_row(self, old, /* is_expired: */ true);
            old->row = row_of_file(old->row.path, view_of(""), 0);
            manifest_put_now(&self->manifest, old, 0);
        }
    item_pages_fini(&pages);
}
