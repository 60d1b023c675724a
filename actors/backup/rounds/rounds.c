/*
 * rounds - make the work of the jobs durable, and report the cursor.
 *
 * One round serves two batches with one segment and one flush:
 *
 *     new rows     are announced in the segment ──▶ flush ──▶ may change their files
 *     ended rows                                    flush ──▶ PROGRESS, and the next segment
 *
 * So the cursor in the manifest is one round behind the one that we report, and after a crash we
 * get those rows again. A lone change costs two segments, while a steady stream costs one for each
 * change. A round without news writes none.
 *
 * On a disk that has no other work, small rows take a shorter way if they are few, or if a client
 * waits for them. They go into the intake log with their content (actors/manifest/intake.h), and
 * we apply and report them without a flush. The next round empties the log. Every other row needs a
 * round before it may begin, so it never meets a log that still has changes.
 *
 * If the place has no space for a segment, the round goes on without it, so that removals can free
 * space. Meanwhile apply_unannounced() lets no row succeed. Logged rows are acknowledged already,
 * which is why the log reserves the space for their segment.
 */
#include "actors/backup/rounds/rounds.h"

#include "actors/backup/apply/apply.h"
#include "actors/backup/claim/claim.h"
#include "actors/backup/progress/progress.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/versions.h"
#include "base/clock.h"
#include "base/fault/fault.h"

#include <sys/param.h>

enum {
    SEGMENT_MS = 200,            /* results wait this long for new rows to share a segment */
    RESULTS_MS = 2000,           /* and at most this long */
    JITTER_MS = 500,             /* the next row of a steady stream may be this late */
    LOGGED_BYTES_MAX = 64 << 10, /* of a file; for a larger file, a flush is cheaper */
    GROUP_BYTES_MAX = 2 << 20,
    UNAWAITED_MAX = 16, /* rows in a group; a round serves more rows better, and skips versions */
    LOGGED_ITEMS_BYTES_MAX = INTAKE_RESERVE_BYTES / 2, /* the rest: new rows, a compaction */
    ITEM_BYTES = 512, /* in the log, without its path and its attributes */
    BATCH_FILES = 32, /* so many new ones are a batch, and the next one is probably on its way */
    BATCH_DELAYS = 4, /* how many flush_delay_ms we then wait for it */
    FIRST_ROUNDS = 3, /* a session that fails within these rounds does not reset the backoff */
};

/* ---- results --------------------------------------------------------------------------------- */

/* Mark the ended jobs as those that the next flush makes durable, and return their results. */
static struct bytes
begin_flush_of_jobs(struct backup *self)
{
    const struct bytes results = self->rounds.results;

    while (self->jobs.ended)
        job_move(self->jobs.ended, JOB_FLUSHING);
    self->rounds.results = (struct bytes){ NULL, 0, 0 };
    return results;
}

/* Free the jobs that are now durable. The cursor advances up to the oldest unfinished row. */
static void
end_flushed_jobs(struct backup *self)
{
    const struct job *oldest;

    while (self->jobs.flushing) {
        struct job *job = self->jobs.flushing;

        assert(job->kind != ROW_JOB || job->item.row.state != ITEM_ANNOUNCED); /* rule 2 */
        job_free(job);
    }
    for (oldest = self->jobs.all; oldest && oldest->kind != ROW_JOB;)
        oldest = oldest->newer;
    self->rounds.cursor = oldest ? oldest->floor : self->jobs.read;
    point_advance(self);
}

static void
report_results(struct backup *self, struct bytes *take_results)
{
    if (take_results->length > 0)
        fault_point("ack");
    send_progress(self, PLACE_OPEN, take_results);
}

/* ---- one round ----------------------------------------------------------------------------- */

/*
 * Repeat the announcements of the unfinished rows. The index learns of a row only when it ends, so
 * neither a compaction nor a saved index has them. Without this:
 *
 *     1. Segment 10 announces a large file, whose transfer takes a while.
 *     2. A compaction copies the index into new segments, and removes segment 10.
 *     3. We replace the copy, and crash. No segment has the hash of the new bytes.
 *
 * Test: an_unfinished_row_stays_in_the_manifest_through_a_compaction, in backup_rounds_test.c.
 */
static void
announce_again(struct backup *self)
{
    for (const struct job *job = self->jobs.all; job; job = job->newer)
        if (job->kind == ROW_JOB && job->state >= JOB_ANNOUNCED && job->state < JOB_ENDED)
            manifest_announce(&self->manifest, &job->item);
}

/* Return true if a segment would now tell a reader anything new. */
static bool
has_news(const struct backup *self)
{
    return manifest_has_news(&self->manifest) || point_has_news(self) ||
        self->rounds.saved != self->rounds.cursor.position;
}

/*
 * Return the time for a segment of results in a bucket, which charges for each segment. The results
 * wait for the rest of their batch. If rows come at a steady pace, they also wait for the next row.
 */
static uint64_t
bucket_segment_due_ms(const struct backup *self)
{
    const struct rounds *rounds = &self->rounds;
    const uint64_t batch_end_ms = self->jobs.all ? UINT64_MAX : rounds->wanted_ms + SEGMENT_MS;
    const uint64_t next_row_ms =
        rounds->pace_ms <= RESULTS_MS ? rounds->announced_ms + rounds->pace_ms + JITTER_MS : 0;

    return MIN(MAX(batch_end_ms, next_row_ms), rounds->written_ms + RESULTS_MS);
}

static uint64_t
segment_due_ms(const struct backup *self)
{
    const bool is_first_point =
        self->point.saved.recovery_ns == 0 && self->manifest.head.recovery_ns > 0;
    const struct rounds *rounds = &self->rounds;

    if (!has_news(self) && !self->manifest.fresh.is_news)
        return UINT64_MAX;
    if (rounds->is_full)
        return rounds->written_ms + RESULTS_MS;
    if (is_first_point)
        return 0;
    return MAX(rounds->written_ms + SEGMENT_MS,
        backup_has(self, HAS_NO_NETWORK) ? 0 : bucket_segment_due_ms(self));
}

static enum outcome
write_segment(struct backup *self, struct fiber *fiber, struct report *report)
{
    struct rounds *rounds = &self->rounds;
    enum outcome outcome;

    fault_point("segment_due");
    if (self->jobs.unannounced) {
        rounds->pace_ms = clock_ms() - rounds->announced_ms;
        rounds->announced_ms += rounds->pace_ms;
    }
    if (self->manifest.has_gap) /* the damage may have taken that file, too */
        self->claim->folder_file.is_stored = false;
    if (manifest_begin_compaction(&self->manifest, !self->jobs.all) || rounds->is_saving)
        announce_again(self);
    point_advance(self);
    jobs_announce(self);
    record_point(self);
    outcome = folder_file_store(self, backup_place(self, fiber), report);
    if (outcome == DONE)
        outcome = claim_prepare_segment(self, backup_place(self, fiber), report);
    if (outcome == DONE)
        outcome = manifest_write(&self->manifest, backup_place(self, fiber),
            backup_has_logged_changes(self) ? self->intake : NULL, ++self->number, report);
    rounds->written_ms = clock_ms();
    rounds->is_full = outcome != DONE && report->cause == CAUSE_NO_SPACE;
    if (rounds->is_full)
        point_note_full(self, UINT64_MAX); /* a segment counts only while it is due */
    if (outcome == DONE)
        manifest_compact(&self->manifest, !self->jobs.all && rounds->is_quiet);
    return rounds->is_full ? DONE : outcome;
}

/* Give the space of the log to the files that do not fit, and try them again. */
static void
give_up_log(struct backup *self)
{
    if (self->intake && intake_give_back(self->intake))
        retries_note_solved(self, CAUSE_NO_SPACE);
}

static enum outcome
flush(struct backup *self, struct fiber *fiber, struct report *report)
{
    const uint64_t began_ms = clock_ms();
    enum outcome outcome = claim_check_path(self, report);

    if (outcome == DONE)
        outcome = blocking_flush(backup_place(self, fiber), report);
    self->rounds.flush_ms = clock_ms() - began_ms;
    if (outcome == DONE && self->intake)
        outcome = intake_flushed(self->intake, report);
    if (outcome == DONE && self->point.lacks_room)
        give_up_log(self);
    return outcome == DONE && catalog_is_broken(self->manifest.index, report) ? RETRY : outcome;
}

/* Return true if a new job must wait for a segment. A task builds on the earlier results. */
static bool
needs_announcement(const struct backup *self)
{
    for (const struct job *job = self->jobs.unannounced; job; job = job->next)
        if (job->kind == ROW_JOB ? !retries_is_announced(job) : has_news(self))
            return true;
    return false;
}

/*
 * Return false if a flush is enough for this round, because its results can share a later segment.
 * A session always begins with a segment, which shows that the place takes changes.
 */
static bool
needs_segment(const struct backup *self)
{
    const struct rounds *rounds = &self->rounds;
    const bool is_due = rounds->waiting == 0 || clock_ms() >= rounds->written_ms + RESULTS_MS;

    if (rounds->flushed == 0 || rounds->is_saving || backup_has_logged_changes(self) ||
        needs_announcement(self))
        return true;
    if (rounds->is_urgent)
        return has_news(self) || self->manifest.ready.items.length > 0;
    return is_due && has_news(self);
}

/* Return true if the next segment completes the comparison of a former primary. */
static bool
completes_comparison(struct backup *self)
{
    return self->claim->marker.demoted_seq > 0 && self->rounds.cursor.complete.position > 0 &&
        !manifest_has_below(&self->manifest, ITEMS_FAILED, "/");
}

/*
 * Write a segment if we need one, flush, and report. The head gets the new cursor only at the end,
 * so that the cursor goes into the same segment as the results that it has passed (rule 2).
 * Otherwise:
 *
 *     1. The row of /a fails. We save a cursor behind it, but not yet the failure.
 *     2. We crash. The next session begins at that cursor, and knows of no failed path.
 *     3. Nobody offers /a again until a client changes it.
 *
 * Test: a_crash_right_after_a_failure_does_not_skip_the_failed_row, in backup_rounds_test.c.
 */
static enum outcome
run_round(struct backup *self, struct fiber *fiber, struct report *report)
{
    struct rounds *rounds = &self->rounds;
    struct message_segment *head = &self->manifest.head;
    const bool writes = needs_segment(self), is_compared = completes_comparison(self);
    enum outcome outcome = DONE;
    struct bytes results;

    rounds->is_quiet = rounds->waiting == 0;
    rounds->waiting = rounds->new_files = 0;
    rounds->is_urgent = false;
    if (writes)
        outcome = write_segment(self, fiber, report);
    else
        jobs_announce(self); /* only tasks and further attempts */
    if (outcome == DONE && !writes)
        outcome = folder_file_store(self, backup_place(self, fiber), report);
    results = begin_flush_of_jobs(self);
    manifest_flushing(&self->manifest);
    rounds->flushes_begun++;
    if (outcome == DONE)
        outcome = flush(self, fiber, report);
    if (outcome != DONE) {
        bytes_free(&results);
        return outcome;
    }
    assert(rounds->flushed < rounds->flushes_begun);
    assert(!backup_has_logged_changes(self)); /* unlogged changes begin below */
    manifest_flushed(&self->manifest);
    rounds->flushed++;
    if (rounds->flushed > FIRST_ROUNDS)
        self->outages = 0;
    if (writes && !rounds->is_full) {
        rounds->saved = head->cursor;
        self->claim->is_compared |= is_compared;
        point_note_saved(self);
    }
    self->down.text[0] = '\0';
    end_flushed_jobs(self);
    report_results(self, &results);
    head->cursor = rounds->cursor.position;
    jobs_release(self);
    jobs_wake(self);
    return DONE;
}

/* Commit the index. The first round makes the files durable, and the second round their items. */
static enum outcome
save_index(struct backup *self, struct fiber *fiber, struct report *report)
{
    enum outcome outcome;

    self->rounds.is_saving = true;
    outcome = self->manifest.fresh.items.length > 0 ? run_round(self, fiber, report) : DONE;
    if (outcome == DONE)
        outcome = run_round(self, fiber, report);
    self->rounds.is_saving = false;
    if (outcome != DONE || self->rounds.is_full)
        return outcome;
    if (self->manifest.is_erasing && self->intake) /* its old records have plain hashes, too */
        intake_give_back(self->intake);
    outcome = manifest_save(&self->manifest, report);
    self->index_faults = outcome == DONE ? 0 : self->index_faults + 1;
    return outcome;
}

static enum outcome
cleanup_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;

    (void) arg, (void) report;
    manifest_remove_obsolete(&self->manifest, backup_place(self, fiber), ++self->number);
    return DONE;
}

static enum outcome
round_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    const bool saves =
        manifest_wants_save(&self->manifest) && !self->rounds.is_full && needs_segment(self);
    const enum outcome outcome =
        saves ? save_index(self, fiber, report) : run_round(self, fiber, report);

    (void) arg;
    if (outcome != DONE)
        backup_fail(self, report);
    else if (saves && !self->rounds.is_full)
        fiber_start(&self->jobs.fibers, cleanup_job, NULL, NULL);
    return outcome;
}

enum outcome
rounds_finish(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    const enum outcome outcome = save_index(self, fiber, report);

    return outcome == DONE && !backup_is_volatile(self) ? claim_renew(fiber, self, arg, report)
                                                        : outcome;
}

/* ---- the shorter way ----------------------------------------------------------------------- */

/*
 * Return true if a later row of the group changes the job's path again. Rows below a new directory
 * do not count. We make all priors before the group's first change, so such a group needs a round:
 *
 *     1. A group creates /a and overwrites it, and then one of its rows fails.
 *     2. The state between the two writes becomes the recovery point.
 *     3. The first version of /a has no prior, so that point lacks a file.
 *
 * Test: a_group_that_writes_a_path_twice_makes_no_recovery_point_without_its_file, in
 * backup_rounds_test.c.
 */
static bool
is_changed_again(const struct job *job)
{
    const struct message_item *row = &job->item.row;

    for (const struct job *later = job->next; later; later = later->next)
        if (path_overlaps(later->item.row.path, row->path) &&
            (row->kind != MKDIR || view_equal(later->item.row.path, row->path)))
            return true;
    return false;
}

/* Return true if the log can also take the versions that the new rows end. */
static bool
may_log_versions(const struct backup *self)
{
    uint64_t bytes = 0;

    for (const struct job *job = self->jobs.unannounced; job; job = job->next) {
        const struct copy *old = &job->old.copy;

        /* Up to three items: an old row, a tombstone, and the content. */
        bytes += old->stored.size + job->old.row.attributes.length +
            3 * (job->item.row.path.length + ITEM_BYTES);
        if (job->has_succession || old->stored.size > LOGGED_BYTES_MAX ||
            bytes > GROUP_BYTES_MAX / 2 || is_changed_again(job))
            return false;
    }
    return true;
}

/*
 * Add the old rows and the old content to the history and to the log. A group leads from one
 * recovery point to the next, but it may stop on the way. Without the priors:
 *
 *     1. A group overwrites /a, and then its row for /b fails.
 *     2. We cannot reach the new recovery point while /b is missing.
 *     3. The old point needs the old /a, which is gone. So the place has no point at all.
 *
 * Test: a_group_that_fails_halfway_keeps_the_files_of_the_old_recovery_point, in
 * backup_rounds_test.c.
 */
static enum outcome
log_versions(struct backup *self, struct report *report)
{
    const size_t begin = self->manifest.ready.items.length;
    enum outcome outcome = DONE;
    struct message old;

    for (struct job *job = self->jobs.unannounced; job && outcome == DONE; job = job->next) {
        record_succession(job, &job->old);
        outcome = prior_keep_for_log(job, report);
    }
    for (struct job *job = self->jobs.unannounced; job && outcome == DONE; job = job->next) {
        struct view content = bytes_view(&job->prior);

        if (content.length > 0 && message_next(&content, &old))
            outcome = intake_add(self->intake, &old.item, content, report);
    }
    for (struct view rest = view_after(bytes_view(&self->manifest.ready.items), begin);
         outcome == DONE && rest.length > 0 && message_next(&rest, &old);)
        outcome = intake_add(self->intake, &old.item, view_of(""), report);
    return outcome;
}

static bool
is_new_small_row(const struct job *job)
{
    return job->state == JOB_UNANNOUNCED && job->kind == ROW_JOB &&
        job->item.row.size <= LOGGED_BYTES_MAX;
}

/*
 * Return true if all new rows may go through the intake log. The log reserves space for their segment,
 * but none for a marker that must come before it.
 */
static bool
may_log(struct backup *self)
{
    const bool needs_round = self->rounds.is_urgent || self->rounds.is_full ||
        claim_precedes_segments(self->claim) || folder_file_is_due(self) ||
        self->rounds.results.length > 0 ||
        self->manifest.ready.items.length > LOGGED_ITEMS_BYTES_MAX;
    size_t bytes = 0, rows = 0, unawaited = 0;

    if (!self->intake || !self->jobs.unannounced || !intake_accepts_changes(self->intake) ||
        needs_round)
        return false;
    for (const struct job *job = self->jobs.all; job && job->state != JOB_OFFERED;
         job = job->newer) {
        bytes += body_view(&job->body).length + job->item.row.path.length;
        rows++;
        if (!job->offer.awaited)
            unawaited++;
        if (!is_new_small_row(job) || unawaited > UNAWAITED_MAX || bytes > GROUP_BYTES_MAX)
            return false;
    }
    if (unawaited == rows && !intake_is_affordable(self->intake))
        return false;
    for (struct job *job = self->jobs.unannounced; job; job = job->next)
        if (!apply_is_simple(job))
            return false;
    return !self->jobs.running && !self->jobs.ended && may_log_versions(self);
}

/*
 * Log, apply and report the new rows without a flush. After any failure, the remaining rows take
 * the usual way.
 */
static void
log_and_apply(struct backup *self)
{
    const uint64_t began_ms = clock_ms();
    struct message_segment head;
    enum outcome outcome = point_after_jobs(self, &head) ? DONE : RETRY;
    struct report report;
    struct bytes results;

    assert(!self->jobs.running && !self->jobs.ended); /* no unlogged change awaits a flush */
    if (outcome == DONE)
        outcome = log_versions(self, &report);
    head.arrival = self->manifest.head.arrival;
    for (struct job *job = self->jobs.unannounced; job && outcome == DONE; job = job->next)
        outcome = intake_add(self->intake, &job->item.row, body_view(&job->body), &report);
    if (outcome != DONE || intake_commit(self->intake, &head, &report) != DONE ||
        claim_check_path(self, &report) != DONE)
        return;
    self->rounds.flush_ms = clock_ms() - began_ms;
    while (self->jobs.unannounced && apply_simply(self->jobs.unannounced, &report) == DONE)
        job_record(self->jobs.unannounced, DONE, NULL);
    manifest_logged(&self->manifest);
    results = begin_flush_of_jobs(self);
    end_flushed_jobs(self);
    if (!self->jobs.unannounced) {
        record_point(self);
        point_note_saved(self);
    }
    report_results(self, &results);
    self->manifest.head.cursor = self->rounds.cursor.position;
    self->rounds.waiting = self->rounds.new_files = 0;
    if (self->jobs.unannounced) /* a row has failed, so the rest of the group needs a round */
        self->rounds.waiting++;
}

/* ---- when ---------------------------------------------------------------------------------- */

/* Ask for the first round of a session. */
void
rounds_begin(struct backup *self)
{
    self->jobs.read.position = self->rounds.cursor.position = self->manifest.head.cursor;
    rounds_want_segment(self);
}

static uint64_t
round_due_ms(const struct backup *self)
{
    const struct rounds *rounds = &self->rounds;
    const uint64_t delays = rounds->new_files >= BATCH_FILES ? BATCH_DELAYS : 1;

    if (rounds->waiting > 0)
        return MIN(rounds->wanted_ms + delays * self->tune.flush_delay_ms, rounds->latest_ms);
    if (!backup_has_logged_changes(self))
        return segment_due_ms(self);
    /* A scan waits for this work, and the work waits for an empty log. */
    if (manifest_needs_rewrite(&self->manifest) || target_has_review(self))
        return MIN(intake_due_ms(self->intake), segment_due_ms(self));
    return intake_due_ms(self->intake);
}

/* Start the maintenance if it is due. Its changes are not logged, so the log must be empty. */
static void
start_maintenance(struct backup *self)
{
    struct rounds *rounds = &self->rounds;

    if (rounds->flushed == 0 || backup_has_logged_changes(self))
        return;
    if (maintenance_schedule(self))
        jobs_start_maintenance(self);
}

uint64_t
rounds_work(struct backup *self)
{
    struct rounds *rounds = &self->rounds;
    uint64_t due_ms;

    if (clock_ms() >= claim_due_ms(self))
        fiber_start(&self->jobs.fibers, claim_renew, NULL, NULL);
    if (rounds->fibers.running || self->phase != FOLLOWING)
        return UINT64_MAX;
    start_maintenance(self);
    if (clock_ms() >= round_due_ms(self) && may_log(self))
        log_and_apply(self);
    due_ms = round_due_ms(self);
    if (clock_ms() >= due_ms) {
        fiber_start(&rounds->fibers, round_job, NULL, NULL);
        return 0;
    }
    return due_ms < claim_due_ms(self) ? due_ms : claim_due_ms(self);
}
