/*
 * work - the queues of a watcher. Each step takes a short slice of every queue.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "client/batch.h"
#include "client/change.h"
#include "client/mirror/tree_copy.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <errno.h>
#include <sys/param.h>

enum { SLICE_BYTES_MIN = 256 << 10, SENDING_MS = 2000 };
enum { RETRY_MS = 1000, DOUBLINGS_MAX = 8 };

/* No writer waits for the watcher, so the watcher waits for no backup. */
const struct knarr_write_options watch_write_options = { .acks = KNARR_ACKS_NONE };

bool
watch_reaches(const struct watcher *self, const char *path)
{
    struct stat found;
    char *parent;
    bool reaches;

    if (!strchr(path, '/'))
        return true;
    parent = view_dup(path_parent(view_of(path)));
    if (nofollow_stat(self->plan.top_fd, parent, &found))
        reaches = S_ISDIR(found.st_mode);
    else
        reaches = errno != ENOENT && errno != ENOTDIR;
    free(parent);
    return reaches;
}

bool
watch_may_read(struct copy_plan *plan, const char *path, bool is_directory)
{
    char *absolute = memory_print("/%s", path), *above = absolute + 1;
    bool may_read = !path_flaw(view_of(absolute)) &&
        !patterns_exclude(plan->excludes, path, is_directory) &&
        !plan->is_left_out(plan->context, path);

    for (char *slash = strrchr(above, '/'); slash && may_read; slash = strrchr(above, '/')) {
        struct copy_item parent = { .path = above };

        *slash = '\0';
        may_read = !copy_stat_local(plan, &parent) || !copy_ignores(plan, &parent);
    }
    free(absolute);
    return may_read;
}

void
work_add_cleared(struct watcher *self, const char *path, enum priority priority)
{
    struct watch_job *job = job_add(&self->paths[priority], path);

    job->is_deep = job->is_cleared = true;
}

/* If the folder lacks such a file, too, the comparison decides about its removal. */
void
work_send_missing(struct watcher *self)
{
    struct stat found;

    for (; self->missing; job_drop(&self->missing, self->missing)) {
        const char *path = self->missing->path;

        if (watch_may_read(&self->plan, path, false) && !job_find(self->failed, path) &&
            !protection_covers(self, path) && nofollow_stat(self->plan.top_fd, path, &found) &&
            !S_ISDIR(found.st_mode))
            job_add(&self->paths[BACKGROUND], path)->resends = true;
    }
}

/*
 * Record the result for a path, and schedule a retry after an error.  After an event, the first
 * failure is excused: often the file has just changed, or has gone.
 */
void
work_record_result(struct watcher *self, const char *path, const struct report *error)
{
    struct watch_job *job = job_find(self->failed, path);

    if (!error) {
        job_drop(&self->failed, job);
    } else if (!job && HASH_COUNT(self->failed) >= JOBS_MAX) {
        self->has_dropped = true;
    } else {
        job = job_add(&self->failed, path);
        free(job->reason);
        job->cause = error->cause;
        job->is_excused = false;
        job->reason = memory_print("%s", error->text);
        job->due_ms = clock_ms() + ((uint64_t) RETRY_MS << job->failures);
        job->gets_silent_retry = self->has_compared;
        job->failures += job->failures < DOUBLINGS_MAX;
    }
}

size_t
work_count_failed(const struct watcher *self, const struct watch_job **first)
{
    size_t count = 0;

    for (const struct watch_job *job = self->failed; job; job = job->hh.next)
        if (!job->is_excused &&
            (job->stamp != 0 || job->failures > (job->gets_silent_retry ? 1 : 0)) && count++ == 0)
            *first = job;
    return count;
}

bool
work_can_wait(struct watcher *self, const char *path)
{
    return self->flushed == self->flushes && pace_holds(self, path);
}

/*
 * The retry of a file that is under way would only repeat that attempt. A busy database does not wait
 * for its turn, which may come only once an hour.
 */
void
work_retry(struct watcher *self, bool retries_all)
{
    for (struct watch_job *job = self->failed; job; job = job->hh.next)
        if (retries_all ||
            (job->due_ms <= clock_ms() &&
                (job->busy_since_ms > 0 || !work_can_wait(self, job->path)) &&
                !work_is_under_way(self, job->path)))
            job_add(&self->paths[BACKGROUND], job->path)->is_deep = true;
}

static bool
is_on_server(struct watcher *self, const struct copy_item *item)
{
    struct copy_item stored = { .path = item->path };
    const bool exists = copy_stat_remote(&self->plan, &stored);

    free(stored.hash);
    return exists && stored.size == item->size && stored.mtime_ns == item->mtime_ns;
}

void
work_note_item(struct watcher *self, const struct copy_item *item)
{
    if (*item->path)
        owners_note_omissions(self, item);
    if (item->is_directory || !item->needs_copy)
        return;
    if (item->is_new)
        absences_note_new_file(self, item->path);
    else if (item->destroys)
        pace_note_replaced(self, item->path, item->size);
    self->absences.is_outdated = true;
}

/* Note the files that a plan has sent. After a failure, only the server knows these files. */
void
work_note_sent(struct watcher *self, const struct copy_plan *plan, bool has_failed)
{
    for (size_t i = 0; i < plan->items.count; i++) {
        struct copy_item item = plan->items.at[i];

        item.needs_copy =
            item.needs_copy && !item.is_directory && (!has_failed || is_on_server(self, &item));
        work_note_item(self, &item);
    }
}

static const struct report *
error_of(const struct watcher *self)
{
    return self->plan.has_failed || self->plan.is_aborted ? &self->plan.error : NULL;
}

/* ---- paths ----------------------------------------------------------------------------------- */

struct removal {
    struct watcher *watcher;
    char path[];
};

/* After a lost connection, one ping is enough to learn that the server is gone. */
static bool
check_answer(struct watcher *self, struct batch_answer *answer)
{
    if (!self->plan.is_aborted)
        return copy_check_result(&self->plan, &answer->result);
    knarr_result_clear(&answer->result);
    return false;
}

static void
on_removed(void *take_removal, struct batch_answer *answer)
{
    struct removal *removal = take_removal;

    if (check_answer(removal->watcher, answer))
        excluded_forget(removal->watcher, removal->path);
    free(removal);
}

void
watch_remove(struct watcher *self, const struct copy_item *stored)
{
    char *uri = copy_uri(&self->plan, stored);
    const struct message request = remove_message(uri, stored->is_directory, &watch_write_options);
    struct removal *removal = memory_new(sizeof *removal + strlen(stored->path) + 1);

    removal->watcher = self;
    strcpy(removal->path, stored->path);
    owners_follow_move(self, stored, NULL);
    batch_settle(self->plan.changes, uri);
    batch_add(self->plan.changes, &request, NULL, on_removed, removal);
    free(uri);
}

static void
on_moved(void *self, struct batch_answer *answer)
{
    check_answer(self, answer);
}

/* Return true if a listing has shown the path to be absent, and forget that: it may not be for long. */
static bool
take_absence(struct watcher *self, const char *path)
{
    bool is_absent = false;

    for (enum priority priority = URGENT; priority < PRIORITIES; priority++) {
        struct watch_job *job = job_find(self->paths[priority], path);

        is_absent |= job && job->is_absent;
        if (job)
            job->is_absent = false;
    }
    return is_absent;
}

/* The server renames directories one by one anyway, so a batch of them could take minutes. */
void
watch_move(struct watcher *self, const struct copy_item *from, const struct copy_item *to)
{
    char *old = copy_uri(&self->plan, from), *new = copy_uri(&self->plan, to);
    const struct message request = move_message(old, new, &watch_write_options);

    take_absence(self, to->path);
    owners_follow_move(self, from, to->path);
    batch_settle(self->plan.changes, old);
    batch_settle(self->plan.changes, new);
    batch_add(self->plan.changes, &request, NULL, on_moved, self);
    if (from->is_directory)
        watch_send_changes(self);
    free(old);
    free(new);
}

void
watch_send_changes(struct watcher *self)
{
    if (self->plan.is_aborted)
        batch_cancel(self->plan.changes);
    batch_run(self->plan.changes);
}

/* Remove the server's entry, unless the protection holds that entry. False: the entry stays. */
static bool
remove_stored(struct watcher *self, const struct copy_item *stored)
{
    if (!protection_allows_removal(self, stored))
        return false;
    self->absences.is_outdated = true;
    if (stored->is_directory)
        excluded_look_again(self, stored->path);
    watch_remove(self, stored);
    return true;
}

/*
 * Remove the server's entry if the folder has no entry of that kind. `local` may be NULL. False: the
 * entry is still in the way.
 */
static bool
clear_path(struct watcher *self, char *path, const struct copy_item *local)
{
    struct copy_item stored = { .path = path };
    const bool exists = copy_stat_remote(&self->plan, &stored);

    free(stored.hash);
    if (error_of(self))
        return false;
    if (!exists ||
        (local ? local->is_directory == stored.is_directory : copy_ignores(&self->plan, &stored)))
        return true;
    if (!remove_stored(self, &stored))
        return false;
    if (local)
        watch_send_changes(self);
    return !error_of(self);
}

/*
 * The same for a path that the folder lacks. On a pool, we follow only what an event explains: the
 * removal of a file, or a directory that was moved away. Anything else is an absence, because of
 * cases like these (pool_story.py):
 *
 *     1. A disk drops out, and leaves an empty directory behind. A cleanup job removes that.
 *     2. A dying disk makes a directory unreadable. By the time of our retry, the disk is gone.
 */
static bool
clear_gone_path(struct watcher *self, struct watch_job *job, enum priority priority)
{
    struct copy_item stored = { .path = job->path };
    bool exists;

    if (job->is_cleared || protection_covers(self, job->path) ||
        !sources_is_on_pool(self, job->path))
        return clear_path(self, job->path, NULL);
    exists = copy_stat_remote(&self->plan, &stored);
    free(stored.hash);
    if (!exists || copy_ignores(&self->plan, &stored))
        return !error_of(self);
    if (priority == URGENT && !stored.is_directory)
        return remove_stored(self, &stored);
    absences_add(self, &stored);
    return true;
}

static void
queue_large(struct watcher *self, const struct copy_item *item, enum priority priority)
{
    struct watch_job *job = lanes_queue(self, item, priority);

    job->resends |= self->plan.resends;
    if (self->plan.resends)
        job->stamp = self->plan.known_stamp;
}

/* Pass a local entry to the plan or to a queue. False: a listing or a lane continues the job. */
static bool
examine_local(struct watcher *self, struct watch_job *job, struct copy_item *item,
    enum priority priority, bool is_absent)
{
    struct copy_plan *plan = &self->plan;
    const bool is_large = !item->is_directory && item->size > BATCH_FILE_BYTES;

    if ((is_large || item->is_directory) && *job->path && !is_absent &&
        !clear_path(self, job->path, item))
        return true;
    if (!resending_prepare(self, item, job->resends, is_absent))
        return true;
    if (is_large) {
        queue_large(self, item, priority);
        resending_finish(self);
        return false;
    }
    plan->is_protected = protection_covers(self, job->path);
    plan->is_absent = is_absent && !plan->is_protected;
    if (*job->path)
        copy_plan_item(plan, item);
    if (item->is_blocked && clear_path(self, job->path, item))
        copy_plan_item(plan, item);
    plan->is_protected = plan->is_absent = false;
    resending_finish(self);
    if (item->is_directory && item->has_other_mode)
        owners_queue_directory(self, job->path);
    if (item->is_directory && (job->is_deep || job_find(self->failed, job->path))) {
        job_add(&self->listings[priority], job->path)->is_cleared |=
            job->is_cleared && priority == URGENT;
        return false;
    }
    protection_note(self, job->path,
        (struct protection_look){ error_of(self) != NULL, .local = item });
    return true;
}

/* Leave any part of a database to a lane. Returns as examine() does. `local` may be NULL. */
static bool
examine_database(struct watcher *self, struct watch_job *job, const struct copy_item *local,
    struct copy_item *take_main, enum priority priority)
{
    const bool is_main = strcmp(take_main->path, job->path) == 0;
    const bool is_clear = !local || clear_path(self, job->path, local);

    if (is_clear)
        databases_queue(self, take_main, job->resends, priority);
    free(take_main->path);
    return !is_main || !is_clear;
}

/* Compare a path, and do or queue its work. False: a listing or a lane continues the job. */
static bool
examine(struct watcher *self, struct watch_job *job, enum priority priority)
{
    const bool is_absent = take_absence(self, job->path);
    struct copy_item item = { .path = job->path }, main;
    bool exists, is_wanted, is_clear;

    if (!excluded_clear_path(self, job->path))
        return true;
    if (*job->path && patterns_match(self->plan.excludes, job->path, false)) {
        protection_note(self, job->path, (struct protection_look){ .local = NULL });
        return true;
    }
    if (lanes_delay(self, job->path))
        return false;
    if (left_out_take(self, job->path)) /* before we touch it: it may hang */
        return true;
    if (!watch_reaches(self, job->path)) {
        sources_follow_mounts(self);
        if (locked_hides(self, job->path, false))
            return true;
        if (priority == URGENT && !protection_covers(self, job->path) &&
            sources_is_on_pool(self, job->path))
            clear_gone_path(self, job, priority); /* the parent's removal will not take it along */
        protection_pass_to_parent(self, job->path);
        return true;
    }
    exists = copy_stat_local(&self->plan, &item);
    sources_follow_mounts(self); /* only now: the entry may have gone with its disk just before */
    if (locked_hides(self, job->path, exists))
        return true;
    if (exists && item.is_directory)
        left_out_note_directory(self, &item);
    if (left_out_take(self, job->path))
        return true;
    self->absences.is_outdated |= job_covering(self->absences.paths, job->path) != NULL;
    is_wanted = exists && (!*job->path || !copy_ignores(&self->plan, &item));
    if (is_wanted && databases_find(self, &item, &main))
        return examine_database(self, job, &item, &main, priority);
    if (is_wanted)
        return examine_local(self, job, &item, priority, is_absent);
    if (!exists && !error_of(self) && databases_find_for_gone(self, job->path, &main))
        return examine_database(self, job, NULL, &main, priority);
    /* An excluded entry leaves the server's entry alone. A special file or a secret counts as no entry. */
    is_clear = (exists && !item.is_special && !item.is_secret) ||
        (!error_of(self) && clear_gone_path(self, job, priority));
    protection_note(self, job->path,
        (struct protection_look){ error_of(self) != NULL, .is_stored = !is_clear });
    return true;
}

/* Send the plan, and size the next slice so that it takes only seconds, even on a slow line. */
static void
send_plan(struct watcher *self)
{
    const uint64_t began_ms = clock_ms(), bytes = self->plan.bytes_missing;
    uint64_t feasible;

    watch_send_changes(self);
    tree_send(&self->plan, &watch_write_options);
    feasible = bytes * SENDING_MS / (clock_ms() - began_ms + 1);
    if (bytes >= SLICE_BYTES_MIN)
        self->slice_bytes = MIN(MIN(feasible, 4 * MAX(bytes, self->slice_bytes)), BATCH_BYTES);
}

static bool
is_slice_full(const struct watcher *self)
{
    return self->plan.bytes_missing >= MAX(self->slice_bytes, SLICE_BYTES_MIN);
}

/* Send at most `most` paths together. After an error, each path goes alone, to find the culprit. */
static void
send_paths(struct watcher *self, enum priority priority, size_t most)
{
    const uint64_t began_ms = clock_ms(), until_ms = began_ms + SLICE_MS;
    struct watch_job **queue = &self->paths[priority], *job = *queue;
    bool is_complete[BATCH_REQUESTS], has_failed;
    uint64_t failed_ms;
    size_t count = 0;

    copy_plan_clear(&self->plan);
    for (; job && count < most && !error_of(self) && !is_slice_full(self) && clock_ms() < until_ms;
         job = job->hh.next)
        is_complete[count++] = examine(self, job, priority);
    if (priority == BACKGROUND && self->has_ever_compared)
        self->listing_ms +=
            clock_ms() - began_ms; /* a first comparison also hashes all files here */
    send_plan(self);
    has_failed = error_of(self);
    failed_ms = clock_ms();
    if (!has_failed || (count > 1 && !self->plan.is_aborted))
        work_note_sent(self, &self->plan, has_failed);
    for (size_t i = 0; i < count && *queue && !self->plan.is_aborted; i++) {
        if (has_failed && count > 1) {
            if (i > 0 && clock_ms() > failed_ms + SENDING_MS)
                break; /* time to report; the other paths stay in the queue */
            send_paths(self, priority, 1);
            continue;
        }
        if (has_failed || is_complete[i]) {
            work_record_result(self, (*queue)->path, error_of(self));
            resending_note_result(self, (*queue)->path, &self->plan);
        }
        job_drop(queue, *queue);
    }
}

/* ---- listings -------------------------------------------------------------------------------- */

struct listing {
    struct watcher *watcher;
    enum priority priority;
    bool is_cleared;
};

static bool
is_cleared_in(struct watch_job *queue, const char *path)
{
    const struct watch_job *job = job_covering(queue, path);

    return job && job->is_cleared;
}

/*
 * A comparison may overtake the work for a directory that was moved away, and leaves its files to that.
 * Test: a_comparison_that_overtakes_the_events_holds_no_directory_that_was_thrown_away.
 */
static bool
awaits_clearing(const struct listing *listing, const char *path)
{
    const struct watcher *self = listing->watcher;

    return listing->priority == BACKGROUND &&
        (is_cleared_in(self->paths[URGENT], path) || is_cleared_in(self->listings[URGENT], path));
}

/* A listing after an event stands for that event. But a pool may also have lost a disk meanwhile. */
static bool
explains_removal(const struct listing *listing, const char *path)
{
    return listing->priority == URGENT && !job_covering(listing->watcher->absences.paths, path) &&
        (listing->is_cleared || !sources_is_on_pool(listing->watcher, path));
}

static bool
is_equal_file(const struct copy_item *compared)
{
    return !compared->is_directory && !compared->needs_copy && !compared->has_other_mode;
}

/*
 * Queue an entry that differs. An entry that the folder lacks is an absence, unless an event explains
 * that, or the protection holds it anyway.
 *
 * A directory within an absence stays one until its own listing, even if it is back. Otherwise:
 *
 *     1. The folder has lost a/b with its files, so we hold the removal of a.
 *     2. The user begins to fetch them. We list a, find that b is there, and drop the absence of a.
 *     3. We list b, and remove the server's copies of the files that she has not fetched yet.
 */
static void
take_difference(void *context, const struct copy_item *item, bool is_extra)
{
    const struct listing *listing = context;
    struct watcher *self = listing->watcher;
    struct watch_job *job;

    if (item->has_omissions && !item->has_other_mode)
        owners_note_omissions(self, item);
    if (item->is_placeholder)
        serving_start(self); /* until a real copy has arrived, only we may have the file */
    if (!is_extra && is_equal_file(item) && !resending_converts(self, item))
        return;
    if (is_extra && (excluded_take(self, item) || awaits_clearing(listing, item->path)))
        return;
    if (is_extra && !protection_covers(self, item->path) && !left_out_covers(self, item->path) &&
        !explains_removal(listing, item->path) && !databases_explain_removal(self, item)) {
        absences_add(self, item);
        return;
    }
    if (!is_extra && item->is_directory && job_covering(self->absences.paths, item->path))
        absences_add(self, item);
    if (is_extra || !item->is_new)
        protection_suspect(self, item->path);
    if (!item->is_directory && !protection_covers(self, item->path) &&
        work_can_wait(self, item->path))
        return;
    job = job_add(&self->paths[listing->priority], item->path);
    job->is_deep = true;
    job->is_cleared |= item->is_directory && listing->is_cleared;
    job->is_absent = !is_extra && item->is_new;
}

/* Watch and compare the next queued directory. A failed listing may hide any difference. */
static void
list_directory(struct watcher *self, enum priority priority)
{
    struct copy_item item = { .path = self->listings[priority]->path };

    copy_plan_clear(&self->plan);
    if (!left_out_take(self, item.path) && !locked_take_listing(self, item.path) &&
        watch_reaches(self, item.path) && copy_stat_local(&self->plan, &item) &&
        item.is_directory) {
        events_watch(self, &item);
        checkpoints_note_listing(self, item.path);
        serving_admit(self, item.path);
        copy_list_differences(&self->plan, &item, take_difference,
            &(struct listing){ self, priority, self->listings[priority]->is_cleared });
        protection_note(self, item.path,
            (struct protection_look){ error_of(self) != NULL, &item, .is_listed = true });
        if (!error_of(self)) /* the entries that are still absent now stand for the directory */
            job_drop(&self->absences.paths, job_find(self->absences.paths, item.path));
    }
    if (error_of(self))
        protection_suspect(self, item.path);
    if (self->plan.is_aborted)
        return;
    work_record_result(self, item.path, error_of(self));
    job_drop(&self->listings[priority], self->listings[priority]);
}

/* Return true if a listing can run. It fills the other queues, so it waits until they are short. */
static bool
may_list(const struct watcher *self, enum priority priority)
{
    return self->listings[priority] && HASH_COUNT(self->paths[priority]) < BATCH_REQUESTS &&
        HASH_COUNT(self->large[priority]) < JOBS_MAX;
}

bool
work_is_ready(const struct watcher *self)
{
    return self->paths[URGENT] || self->paths[BACKGROUND] || may_list(self, URGENT) ||
        may_list(self, BACKGROUND);
}

bool
work_is_done(const struct watcher *self, enum priority priority)
{
    for (const struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && lane->priority == priority)
            return false;
    return !self->paths[priority] && !self->listings[priority] && !self->large[priority];
}

void
work_step(struct watcher *self)
{
    for (enum priority priority = URGENT; priority < PRIORITIES; priority++) {
        const uint64_t began_ms = clock_ms();

        while (
            may_list(self, priority) && !self->plan.is_aborted && clock_ms() < began_ms + SLICE_MS)
            list_directory(self, priority);
        self->listing_ms += priority == BACKGROUND ? clock_ms() - began_ms : 0;
        if (self->paths[priority])
            send_paths(self, priority, BATCH_REQUESTS);
    }
    lanes_step(self);
}

void
work_close(struct watcher *self)
{
    lanes_close(self);
    for (enum priority priority = URGENT; priority < PRIORITIES; priority++) {
        jobs_clear(&self->paths[priority]);
        jobs_clear(&self->listings[priority]);
        jobs_clear(&self->large[priority]);
    }
    jobs_clear(&self->missing);
    jobs_clear(&self->failed);
    jobs_clear(&self->protected);
    jobs_clear(&self->excluded);
    jobs_clear(&self->left_out);
    jobs_clear(&self->resending.busy);
    absences_clear(self);
    locked_close(self);
    pace_close(self);
}
