/*
 * jobs - the rows under way.
 *
 *     offered ──OFFERED──▶ unannounced ──▶ announced ──flush──▶ locking ──▶ ready ──▶ running ──▶ ended
 *
 * Each job runs in a fiber. It locks its path and everything below, so rows with overlapping paths
 * keep their order (rule 1). Large files wait for memory, but never delay a small one. At a worker,
 * each size class has its own queue, so a file waits only for files of a similar size. A row that a
 * client waits for goes to the front of its queue.
 */
#include "actors/backup/rounds/rounds.h"

#include "actors/backup/apply/apply.h"
#include "actors/backup/progress/progress.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/versions.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/fault/fault.h"

#include <sys/param.h>

enum {
    RUNNING_MAX = 768,
    RUNNING_AWAITED_MAX = RUNNING_MAX + RUNNING_MAX / 4,
    TURN_NS = 5000000, /* then the mailbox is read again */
    RESERVED_MAX = 64 << 20,
    RESERVED_BUCKET_MAX = 96 << 20, /* a second file uses the line while an upload begins or ends */
    RESERVED_CLASS = 8 << 20,       /* for each size class, also above RESERVED_MAX */
    CLASS_FACTOR = 4,               /* between the sizes of two classes */
    RESERVED_MIN = 512 << 10,       /* for a file that is not small */
    RESERVED_STREAM = 16 << 20,     /* so a disk writes few large files at once */
    PAUSE_FACTOR = 4,               /* see want_round_for() */
    PARTS_AHEAD = 5,                /* multipart upload: the parts being sent, and the next part */
};

static uint64_t
memory_for(const struct job *job)
{
    const struct bucket *bucket = job->backup->args.backend.bucket;
    const uint64_t most = bucket ? PARTS_AHEAD * bucket->part_bytes : RESERVED_STREAM;
    const uint64_t size = job->item.row.size;

    if (job->offer.inlined || job->item.row.excluded || size <= SMALL_FILE_BYTES)
        return 0;
    return size > most ? most : size > RESERVED_MIN ? size : RESERVED_MIN;
}

static struct size_class *
class_of(const struct job *job)
{
    uint64_t size = job->backup->args.relay ? job->item.row.size : 0;
    size_t index = 0;

    for (; size > RESERVED_MIN && index < SIZE_CLASSES - 1; size /= CLASS_FACTOR)
        index++;
    return &job->backup->jobs.large[index];
}

static struct job **
list_of(struct job *job)
{
    struct jobs *jobs = &job->backup->jobs;
    struct job **const lists[] = { [JOB_OFFERED] = &jobs->offered,
        [JOB_UNANNOUNCED] = &jobs->unannounced,
        [JOB_ANNOUNCED] = &jobs->announced,
        [JOB_LOCKING] = &jobs->locking,
        [JOB_READY] = job->reserved > 0 ? &class_of(job)->ready : &jobs->small,
        [JOB_RUNNING] = &jobs->running,
        [JOB_ENDED] = &jobs->ended,
        [JOB_FLUSHING] = &jobs->flushing };

    return lists[job->state];
}

/*
 * Put a ready job that a client waits for at the front. A large file stays behind the awaited files
 * that came before it: only a few run at once, so busy clients could overtake the oldest forever.
 */
static void
insert_awaited(struct job **list, struct job *job)
{
    struct job *behind = *list;

    while (job->reserved > 0 && behind && behind->offer.awaited)
        behind = behind->next;
    DL_PREPEND_ELEM(*list, behind, job); /* NULL: at the end */
}

void
job_move(struct job *job, enum job_state state)
{
    struct job **list = list_of(job);

    assert(state > job->state);
    DL_DELETE(*list, job);
    job->state = state;
    list = list_of(job);
    if (state == JOB_READY && job->offer.awaited)
        insert_awaited(list, job);
    else
        DL_APPEND(*list, job);
}

static void
on_granted(struct path_lock *lock)
{
    job_move((struct job *) lock, JOB_READY);
}

static struct job *
job_new(struct backup *self, enum job_kind kind)
{
    struct job *job = memory_new(sizeof *job);

    job->backup = self;
    job->kind = kind;
    job->facts = (struct row_facts){ .row = &job->item.row,
        .offer = &job->offer,
        .old = &job->old,
        .head = &self->manifest.head,
        .demoted_seq = self->claim->marker.demoted_seq,
        .lost_seq = self->claim->marker.lost_seq,
        .is_volatile = backup_is_volatile(self) };
    job->floor = self->jobs.read;
    job->lock.granted = on_granted;
    body_init(&job->body);
    DL_APPEND2(self->jobs.all, job, older, newer);
    DL_APPEND(self->jobs.offered, job);
    return job;
}

static void
unlock(struct job *job)
{
    struct jobs *jobs = &job->backup->jobs;

    if (job->item.path && job_of_path(job->backup, job->item.path) == job)
        HASH_DEL(jobs->by_path, job);
    if (job->item.path && job->state >= JOB_LOCKING && job->state <= JOB_RUNNING)
        path_lock_release(jobs->locks, &job->lock);
}

void
job_free(struct job *job)
{
    struct job **list = list_of(job);

    if (job->state < JOB_ENDED)
        unlock(job);
    DL_DELETE(*list, job);
    DL_DELETE2(job->backup->jobs.all, job, older, newer);
    item_fini(&job->item);
    item_fini(&job->old);
    body_clear(&job->body);
    bytes_free(&job->prior);
    free(job->content_path);
    free(job->source.former_path);
    free(job);
}

void
jobs_drop(struct backup *self)
{
    struct jobs *jobs = &self->jobs;

    fibers_cancel(&jobs->fibers);
    while (jobs->all)
        job_free(jobs->all->older);
    target_close(self);
    free(jobs->clear_parent);
    *jobs = (struct jobs){ .locks = jobs->locks, .fibers = jobs->fibers };
}

/* ---- arrival ------------------------------------------------------------------------------- */

static bool
is_kept_content(struct view path)
{
    return path_is_under(path, view_of(PRIOR_DIRECTORY)) ||
        path_is_under(path, view_of(REDIRECTED_DIRECTORY));
}

/*
 * Create the job for an OFFER or a TASK. NULL: the message belongs to an earlier session, or makes
 * no sense.
 */
static struct job *
receive(struct backup *self, uint64_t session, struct view item, struct envelope *envelope)
{
    const bool is_row = envelope_message(envelope)->tag == OFFER;
    struct message more;
    struct job *job;

    if (self->phase != FOLLOWING || session != self->session)
        return NULL;
    job = job_new(self, is_row ? ROW_JOB : TASK_JOB);
    body_move(&job->body, envelope_body(envelope));
    if (item_next(&item, &job->item) && !(is_row && is_kept_content(job->item.row.path))) {
        if (item.length > 0 && message_next(&item, &more) && more.tag == LACKING)
            job->facts.lacking_seq = more.lacking.seq;
        return job;
    }
    job_free(job);
    backup_fail(self,
        &(struct report){ CAUSE_INVALID_ARGUMENT, "the server has sent an invalid change" });
    return NULL;
}

void
on_offer(void *arg, struct envelope *envelope)
{
    const struct message_offer *m = &envelope_message(envelope)->offer;
    struct job *job = receive(arg, m->session, m->item, envelope);

    if (!job)
        return;
    job->offer = *m;
    job->source.former_path = path_flaw(m->former_path) ? NULL : view_dup(m->former_path);
    record_offer(job);
    job->reserved = memory_for(job);
}

void
on_task(void *arg, struct envelope *envelope)
{
    const struct message_task *m = &envelope_message(envelope)->task;
    struct job *job = receive(arg, m->session, m->item, envelope);

    if (!job)
        return;
    job->task = *m;
    job->reserved = memory_for(job);
    job->result.kind = RESULT_TASK;
}

static bool
has_memory(const struct jobs *jobs, const struct size_class *sizes)
{
    const uint64_t needed = sizes->ready->reserved;
    const uint64_t most =
        sizes->ready->backup->args.backend.bucket ? RESERVED_BUCKET_MAX : RESERVED_MAX;

    return sizes->reserved == 0 || sizes->reserved + needed <= RESERVED_CLASS ||
        jobs->reserved + needed <= most;
}

static bool
comes_before(const struct job *one, const struct job *other)
{
    if (one->offer.awaited != other->offer.awaited)
        return one->offer.awaited;
    return one->item.row.position < other->item.row.position;
}

/* Return the next job for a large file that has memory now; or NULL. */
static struct job *
next_large(const struct jobs *jobs)
{
    struct job *next = NULL;

    for (const struct size_class *sizes = jobs->large; sizes < jobs->large + SIZE_CLASSES; sizes++)
        if (sizes->ready && has_memory(jobs, sizes) && (!next || comes_before(sizes->ready, next)))
            next = sizes->ready;
    return next;
}

/*
 * Return true if we have run out of work, while the journal holds a backlog back until our next
 * report. Delaying the round would then gather no more rows.
 */
static bool
is_starved(const struct jobs *jobs)
{
    return !jobs->has_all && jobs->running_count == 0 && !jobs->small && !next_large(jobs);
}

/*
 * Ask for a round for a new row. A small file that comes after a pause will probably stay alone, so
 * a delay would only make its copy late. The pause must be several flushes long, which limits the
 * time that the disk spends on such rounds. A bucket charges for each round, and gets none of them.
 *
 * A directory does not end the pause: its row comes just before that of its first file.
 */
static void
want_round_for(struct backup *self, const struct job *job, bool at_once)
{
    const struct message_offer *offer = &job->offer;
    struct rounds *rounds = &self->rounds;
    const uint64_t now_ms = clock_ms();
    const uint64_t pause_ms =
        MAX(PAUSE_FACTOR * rounds->flush_ms, self->tune.flush_delay_ms / PAUSE_FACTOR);
    const bool is_alone = offer->inlined && backup_has(self, HAS_NO_NETWORK) &&
        now_ms - rounds->offered_ms > pause_ms;

    if (job->item.row.kind != MKDIR)
        rounds->offered_ms = now_ms;
    rounds->new_files += offer->inlined;
    rounds_want(self, at_once || offer->awaited || is_alone ? ROUND_NOW : ROUND_SOON);
}

void
on_offered(void *arg, struct envelope *envelope)
{
    const struct message_offered *m = &envelope_message(envelope)->offered;
    struct backup *self = arg;
    struct jobs *jobs = &self->jobs;

    if (self->phase != FOLLOWING || m->session != self->session)
        return;
    point_note_offered(self, m);
    jobs->read.position = m->position;
    if (m->is_last && !jobs->has_all) /* deferred rows may have waited for the end of the catalog */
        retries_note_solved(self, CAUSE_NONE);
    jobs->has_all = m->is_last;
    if (m->is_last)
        jobs->read = (struct read_position){ m->position, { m->position, m->seq, m->at_ms } };
    if (!jobs->offered)
        rounds_want(self, ROUND_SOON);
    while (jobs->offered) {
        want_round_for(self, jobs->offered, is_starved(jobs));
        job_move(jobs->offered, JOB_UNANNOUNCED);
    }
}

/* ---- results ------------------------------------------------------------------------------- */

static void
add_result(struct job *job, enum outcome outcome, const struct report *report)
{
    struct message message = { .tag = RESULT, .result = job->result };

    message.result.path = job->item.row.path;
    message.result.position = job->item.row.position;
    message.result.outcome = outcome;
    if (job->offer.resent && --job->backup->retries.asked == 0)
        job->backup->retries.due_ms = 0;
    if (outcome != DONE) {
        message.result.cause = report->cause;
        message.result.reason = view_of(report->text);
    }
    message_append(&message, &job->backup->rounds.results);
}

/* Assert what a recovery believes of a finished row. */
static void
assert_result(const struct job *job)
{
    const struct message_item *row = &job->item.row;
    const bool needs_copy = row->kind == PUT && !row->excluded && !row->holds && !job->offer.lost;

    assert(row->state != ITEM_ANNOUNCED);
    /* A row that was done before has only the manifest's word for its copy. */
    assert(row->state == ITEM_FAILED || !needs_copy || job->item.copy.exists ||
        row_is_done(&job->facts));
    assert(!item_is_history(&job->item) && row->origin.length == 0);
}

/* Return the space that a failed row needs. A transfer knows that better, for a tail or with holes. */
static uint64_t
wanted_bytes(const struct job *job, const struct report *report)
{
    if (is_full_directory(report))
        return 0;
    return job->result.size > 0 ? job->result.size : job->item.row.size;
}

static void
record_row(struct job *job, enum outcome outcome, const struct report *report)
{
    struct backup *self = job->backup;
    struct item *item = &job->item;
    char **clear = &self->jobs.clear_parent;
    const uint64_t due_ms = retries_note(job, outcome, report);

    fault_point("row_ended");
    if (outcome == DONE && copy_is_plain(&job->old.copy))
        expiry_note_plain(self);
    if (item_is_lacking(&job->old))
        point_note_skipped(self, &job->old, item);
    if (outcome != DONE && versions_are_in_the_way(report))
        point_note_full(self, wanted_bytes(job, report));
    if (outcome == DONE)
        record_new_form(job);
    target_note_result(job, outcome);
    assert_result(job);
    if (retries_is_unchanged(job))
        manifest_put_again(&self->manifest, item, due_ms);
    else
        manifest_put(&self->manifest, item, due_ms);
    if (outcome == DONE && item->row.seq > self->claim->highest && !item->row.excluded)
        self->claim->highest = item->row.seq;
    if (item->copy.exists && outcome == DONE)
        self->rounds.placed = rounds_next(&self->rounds);
    if (*clear && strlen(*clear) >= item->row.path.length &&
        path_overlaps(view_of(*clear), item->row.path)) {
        free(*clear);
        *clear = NULL;
    }
}

void
job_record(struct job *job, enum outcome outcome, const struct report *report)
{
    assert(!job->backup->rounds.is_saving && !job->source.path);
    if (job->kind == ROW_JOB)
        record_row(job, outcome, report);
    if (job->item.path)
        add_result(job, outcome, report);
    body_clear(&job->body);
    unlock(job);
    job_move(job, JOB_ENDED);
}

/* ---- running ------------------------------------------------------------------------------- */

static bool
may_supersede(const struct job *old, const struct job *new)
{
    const bool is_overwrite =
        old->item.row.kind == PUT && new->item.row.kind == PUT && !new->item.row.excluded;

    return old->state < JOB_RUNNING && is_overwrite &&
        point_may_skip(old->backup, &old->item, &new->item);
}

/* Skip the old row. The new one takes its place in the order, so the cursor still waits for it. */
static void
supersede(struct job *old, struct job *new)
{
    struct jobs *jobs = &old->backup->jobs;

    assert(old->state < JOB_RUNNING);
    point_note_skipped(old->backup, &old->item, &new->item);
    new->floor = old->floor;
    new->offer.awaited |= old->offer.awaited;
    new->offer.checks |= old->offer.checks;
    new->offer.moved |= old->offer.moved;
    new->offer.appended &= old->offer.appended;
    DL_DELETE2(jobs->all, new, older, newer);
    DL_PREPEND_ELEM2(jobs->all, old, new, older, newer);
    old->result.kind = RESULT_SUPERSEDED;
    add_result(old, DONE, NULL);
    job_free(old);
}

/*
 * Put the row into the next segment, and skip an older row of the path that has not begun. Even a
 * skipped row goes into the history, because it may be a repetition of a row that the recovery
 * point has.
 */
static void
announce(struct job *job)
{
    struct backup *self = job->backup;
    struct job *earlier = job_of_path(self, job->item.path);
    const struct item *old = earlier ? &earlier->item : &job->old;
    const bool is_announced = retries_is_announced(job);

    if (earlier)
        HASH_DEL(self->jobs.by_path, earlier);
    else
        manifest_get(&self->manifest, job->item.path, &job->old);
    record_keep_proof(job, old);
    HASH_ADD_KEYPTR(hh, self->jobs.by_path, job->item.path, job->item.row.path.length, job);
    point_note_row(self, old, &job->item);
    target_announce(job, old);
    record_succession(job, old);
    if (!is_announced)
        manifest_announce(&self->manifest, &job->item);
    if (earlier && may_supersede(earlier, job))
        supersede(earlier, job);
}

void
jobs_announce(struct backup *self)
{
    self->point.announced = self->point.offered;
    while (self->jobs.unannounced) {
        if (self->jobs.unannounced->kind == ROW_JOB)
            announce(self->jobs.unannounced);
        job_move(self->jobs.unannounced, JOB_ANNOUNCED);
    }
}

void
jobs_release(struct backup *self)
{
    char id_path[REDIRECTED_PATH_BYTES];

    while (self->jobs.announced) {
        struct job *job = self->jobs.announced;

        job_move(job, JOB_LOCKING);
        path_lock_request(self->jobs.locks, &job->lock, job->item.path,
            job->item.row.holds ? redirected_path(id_path, job->item.row.content_id) : NULL);
    }
}

static enum outcome
run_by_kind(struct job *job, struct report *report)
{
    if (job->kind == ROW_JOB)
        return apply_row(job, report);
    return job->kind == TASK_JOB ? task_run(job, report) : maintenance_run(job, report);
}

static enum outcome
run_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    struct job *job = arg;
    enum outcome outcome;

    job->fiber = fiber;
    outcome = run_by_kind(job, report);
    if (!job_await_index(job)) {
        job->fiber = NULL;
        return outcome;
    }
    if (job->kind != MAINTENANCE_JOB)
        self->jobs.running_count--;
    assert(self->jobs.reserved >= job->reserved);
    self->jobs.reserved -= job->reserved;
    class_of(job)->reserved -= job->reserved;
    if (outcome != DONE)
        backup_advise_prune(self, report);
    job_record(job, outcome, report);
    rounds_want(self, job->offer.awaited || is_starved(&self->jobs) ? ROUND_NOW : ROUND_SOON);
    return outcome;
}

/* Assert rule 1. The cost grows with the running jobs, so only builds for tests do this. */
static void
assert_no_overlap(const struct job *job)
{
#ifdef KNARR_FAULT_POINTS
    for (const struct job *other = job->backup->jobs.running; other; other = other->next)
        assert(!job->item.path || !other->item.path ||
            !path_overlaps(job->item.row.path, other->item.row.path));
#endif
    (void) job;
}

static void
start(struct job *job)
{
    struct jobs *jobs = &job->backup->jobs;

    assert_no_overlap(job);
    if (job->kind != MAINTENANCE_JOB)
        jobs->running_count++;
    jobs->reserved += job->reserved;
    class_of(job)->reserved += job->reserved;
    job_move(job, JOB_RUNNING);
    fiber_start(&jobs->fibers, run_job, NULL, job);
}

void
jobs_start_maintenance(struct backup *self)
{
    start(job_new(self, MAINTENANCE_JOB));
}

/* Return true if more pulls would only delay a row that a client waits for. */
static bool
has_enough_pulls(const struct backup *self)
{
    return self->args.small_pulls > 0 && backup_has(self, HAS_NO_NETWORK) &&
        pulls_count(&self->pulls) >= self->args.small_pulls + self->jobs.reserved / RESERVED_MIN;
}

/* Return the job that may start now; or NULL. Awaited rows may exceed the usual limits. */
static struct job *
next_ready(const struct backup *self)
{
    const struct jobs *jobs = &self->jobs;
    struct job *const large = next_large(jobs);
    const bool is_small_awaited = jobs->small && jobs->small->offer.awaited;
    struct job *job = large && !is_small_awaited ? large : jobs->small;

    if (!job || (self->tune.concurrency > 0 && jobs->running_count >= self->tune.concurrency))
        return NULL;
    if (job->offer.awaited)
        return jobs->running_count < RUNNING_AWAITED_MAX ? job : NULL;
    return jobs->running_count < RUNNING_MAX && !has_enough_pulls(self) ? job : NULL;
}

bool
jobs_start(struct backup *self)
{
    const uint64_t end_ns = clock_ns() + TURN_NS;

    while (self->phase == FOLLOWING && next_ready(self) && clock_ns() < end_ns &&
        !host_is_stopping(self->host))
        start(next_ready(self));
    return next_ready(self) != NULL;
}
