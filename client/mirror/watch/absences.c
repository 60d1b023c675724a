/*
 * absences - decides about the removals that a comparison finds.
 *
 * Nobody has seen these files go, so the folder may be damaged, or an old copy of itself. Their
 * removal waits until the comparison has sent all other changes. A review then lists the copy on the
 * server. An absent file is lost if no other file there has its hash:
 *
 *     the lost files are                                        their removals
 *     -------------------------------------------------------   --------------
 *     on a pool of disks, and at least 20                       are held
 *     less than a quarter of the files                          follow
 *     no more than the new files, as with a nightly dump        follow
 *     otherwise                                                 are held
 *
 * While something is held, each change of the folder causes another review. But the hold does not
 * end because it has shrunk below a quarter: the user may be fetching these very files.
 *
 * A pool that loses one of many disks loses only a small part of its files, and new files go on
 * arriving at the other disks. So its hold lasts until the last file is back or accepted, also across
 * a restart. Tests: pool_story.py.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "client/mirror/watch/watcher.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

enum { HELD_FROM_PART = 4, HELD_FROM_POOL_FILES = 20 };
enum { LOOK_MS = 2000 };   /* at least, between two looks for the files of a pool */
enum { REST_FACTOR = 10 }; /* between two reviews, times the duration of a review */

/* ---- sets of digests ------------------------------------------------------------------------- */

static void
digests_add(struct bytes *digests, const char *text)
{
    const uint64_t digest = XXH3_64bits(text, strlen(text));

    bytes_add(digests, (struct view){ (const char *) &digest, sizeof digest });
}

static size_t
digests_count(const struct bytes *digests)
{
    return digests->length / sizeof(uint64_t);
}

static int
by_bytes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static void
digests_sort(struct bytes *digests)
{
    if (digests->length > 0)
        qsort(digests->at, digests_count(digests), sizeof(uint64_t), by_bytes);
}

/* Count the digests that the sorted set lacks. */
static uint64_t
count_outside(struct view digests, const struct bytes *set)
{
    uint64_t count = 0;

    for (size_t at = 0; at < digests.length; at += sizeof(uint64_t))
        count += set->length == 0 ||
            !bsearch(digests.at + at, set->at, digests_count(set), sizeof(uint64_t), by_bytes);
    return count;
}

static bool
digests_have(const struct bytes *set, const char *text)
{
    const uint64_t digest = XXH3_64bits(text, strlen(text));

    return count_outside((struct view){ (const char *) &digest, sizeof digest }, set) == 0;
}

/* ---- the paths ------------------------------------------------------------------------------- */

void
absences_add(struct watcher *self, const struct copy_item *stored)
{
    struct absences *absences = &self->absences;
    const struct watch_job *outer = job_covering(absences->paths, stored->path);
    struct watch_job *job = job_add(&absences->paths, stored->path);

    absences->has_unreviewed |= job != outer;
    job->is_held = outer && outer->is_held;
    job->is_directory = stored->is_directory;
}

void
absences_note_new_file(struct watcher *self, const char *path)
{
    if (!self->absences.review.directories && self->absences.most_held == 0)
        digests_add(&self->absences.sent_paths, path);
}

static void
clear_review(struct absences *self)
{
    jobs_clear(&self->review.directories);
    bytes_free(&self->review.present);
    bytes_free(&self->review.at_new_paths);
    for (struct watch_job *job = self->paths; job; job = job->hh.next)
        bytes_free(&job->digests);
    if (self->most_held == 0) {
        bytes_free(&self->earlier_paths);
        bytes_free(&self->earlier_hashes);
    }
}

void
absences_clear(struct watcher *self)
{
    self->absences.most_held = 0;
    clear_review(&self->absences);
    jobs_clear(&self->absences.paths);
    bytes_free(&self->absences.sent_paths);
    self->absences = (struct absences){ .paths = NULL };
}

/*
 * Queue the paths that the folder has again, and return true if there was one. A directory stays an
 * absence until its listing has shown which of its entries are back.
 */
static bool
queue_returned(struct watcher *self)
{
    for (struct watch_job *job = self->absences.paths, *next; job; job = next) {
        struct copy_item local = { .path = job->path };

        next = job->hh.next;
        if (!copy_stat_local(&self->plan, &local) || local.is_special ||
            local.is_directory != job->is_directory || job_find(self->failed, job->path))
            continue;
        job_add(&self->paths[BACKGROUND], job->path)->is_deep = true;
        if (!local.is_directory || copy_ignores(&self->plan, &local))
            job_drop(&self->absences.paths, job);
    }
    return self->paths[BACKGROUND];
}

/* A disk returns to its pool without an event, so we look for its files. Returns the next due time. */
static uint64_t
look_for_disk(struct watcher *self)
{
    const uint64_t began_ms = clock_ms();

    if (began_ms >= self->absences.look_ms) {
        queue_returned(self);
        self->absences.look_ms = clock_ms() + MAX(LOOK_MS, REST_FACTOR * (clock_ms() - began_ms));
    }
    return self->absences.look_ms;
}

/* ---- a review -------------------------------------------------------------------------------- */

/*
 * Let an absent directory stand for the absences below it. Otherwise it would seem to have lost no
 * file of its own, and its removal would take the held ones along.
 */
static void
merge_nested(struct absences *self)
{
    for (struct watch_job *job = self->paths, *next; job; job = next) {
        char *parent = strchr(job->path, '/') ? view_dup(path_parent(view_of(job->path))) : NULL;
        struct watch_job *outer = parent ? job_covering(self->paths, parent) : NULL;

        next = job->hh.next;
        if (outer) {
            outer->is_held |= job->is_held;
            job_drop(&self->paths, job);
        }
        free(parent);
    }
}

static void
begin_review(struct absences *self)
{
    merge_nested(self);
    self->has_unreviewed = self->is_outdated = false;
    self->review.began_ms = clock_ms();
    digests_sort(&self->sent_paths);
    job_add(&self->review.directories, "");
}

/* Until a hold begins, each review also records which files were there before the comparison. */
static void
take_stored(void *context, const struct copy_item *stored)
{
    struct absences *self = context;
    struct watch_job *absent = job_covering(self->paths, stored->path);
    const bool is_holding = self->most_held > 0;

    if (stored->is_directory) {
        job_add(&self->review.directories, stored->path);
        return;
    }
    digests_add(absent ? &absent->digests : &self->review.present,
        *stored->hash ? stored->hash : stored->path);
    if (!absent &&
        (is_holding ? !digests_have(&self->earlier_paths, stored->path)
                    : digests_have(&self->sent_paths, stored->path))) {
        digests_add(&self->review.at_new_paths, stored->hash);
    } else if (!is_holding) {
        digests_add(&self->earlier_paths, stored->path);
        digests_add(&self->earlier_hashes, stored->hash);
    }
}

/* Return true if the removals of so many lost files must wait. A new file has a new path and hash. */
static bool
must_hold(struct absences *self, uint64_t lost)
{
    if (self->most_held == 0) {
        if (lost * HELD_FROM_PART < digests_count(&self->earlier_paths))
            return false;
        digests_sort(&self->earlier_paths);
        digests_sort(&self->earlier_hashes);
    }
    self->most_held = MAX(self->most_held, lost);
    if (count_outside(bytes_view(&self->review.at_new_paths), &self->earlier_hashes) >=
        self->most_held)
        self->most_held = 0;
    return self->most_held > 0;
}

static uint64_t
count_lost(const struct absences *self, const struct watch_job *absent)
{
    return count_outside(bytes_view(&absent->digests), &self->review.present);
}

/*
 * Compare the whole folder once more before we follow a small loss on a pool, and return true if that
 * is still to come. We may have listed only one directory since a disk has dropped out.
 */
static bool
compares_again(struct watcher *self, uint64_t lost_on_pool)
{
    struct absences *absences = &self->absences;

    absences->has_compared_again =
        !absences->has_compared_again && lost_on_pool > 0 && !self->has_pool_loss;
    if (absences->has_compared_again) {
        job_add(&self->listings[BACKGROUND], "");
        absences->has_unreviewed = true;
    }
    return absences->has_compared_again;
}

static void
end_review(struct watcher *self)
{
    struct absences *absences = &self->absences;
    uint64_t lost = 0, lost_on_pool = 0;
    bool holds_all;

    digests_sort(&absences->review.present);
    for (struct watch_job *job = absences->paths; job; job = job->hh.next) {
        lost += count_lost(absences, job);
        if (sources_is_on_pool(self, job->path))
            lost_on_pool += count_lost(absences, job);
    }
    if (lost_on_pool >= HELD_FROM_POOL_FILES)
        sources_note_pool_loss(self, true);
    if (compares_again(self, lost_on_pool))
        return;
    holds_all = must_hold(absences, lost);
    for (struct watch_job *job = absences->paths, *next; job; job = next) {
        next = job->hh.next;
        job->is_held = count_lost(absences, job) > 0 &&
            (holds_all || (self->has_pool_loss && sources_is_on_pool(self, job->path)));
        if (job->is_held)
            continue;
        work_add_cleared(self, job->path, BACKGROUND);
        job_drop(&absences->paths, job);
    }
    absences->due_ms = clock_ms() + REST_FACTOR * (clock_ms() - absences->review.began_ms);
    self->report_ms = 0;
}

/* Return true if an event may explain an absence, and its work is still to do. */
static bool
awaits_seen_removal(const struct watcher *self)
{
    for (const struct watch_job *job = self->absences.paths; job; job = job->hh.next)
        if (job_covering(self->paths[URGENT], job->path))
            return true;
    for (const struct watch_job *job = self->paths[URGENT]; job; job = job->hh.next)
        if (job_covering(self->absences.paths, job->path))
            return true;
    return false;
}

/* List a slice of the copy. A review with a gap could release a lost file, and so begins again. */
static void
continue_review(struct watcher *self)
{
    struct absences *absences = &self->absences;
    struct watch_job **directories = &absences->review.directories;
    const uint64_t until_ms = clock_ms() + SLICE_MS;
    bool has_gap = absences->has_unreviewed || awaits_seen_removal(self);

    for (; *directories && !has_gap && clock_ms() < until_ms; job_drop(directories, *directories))
        has_gap = !copy_list_stored(&self->plan, (*directories)->path, take_stored, absences);
    if (*directories && !has_gap)
        return;
    if (has_gap) {
        absences->has_unreviewed = true;
        absences->due_ms = clock_ms() + SLICE_MS;
    } else {
        end_review(self);
    }
    clear_review(absences);
}

bool
absences_are_reviewed(const struct watcher *self)
{
    const struct absences *absences = &self->absences;

    return !absences->paths ||
        !(absences->has_unreviewed || absences->is_outdated || absences->review.directories);
}

uint64_t
absences_step(struct watcher *self)
{
    struct absences *absences = &self->absences;

    if (absences->review.directories) {
        continue_review(self);
        return 0;
    }
    if (!work_is_done(self, BACKGROUND))
        return UINT64_MAX;
    if (!absences->paths)
        absences_clear(self);
    if (!absences->paths && self->has_compared && !self->failed && !self->protected)
        sources_note_pool_loss(self, false);
    if (!absences->has_unreviewed && !absences->is_outdated)
        return absences->paths && self->has_pool_loss ? look_for_disk(self) : UINT64_MAX;
    if (clock_ms() < absences->due_ms)
        return absences->due_ms;
    if (!queue_returned(self))
        begin_review(absences); /* it lists nothing until the next step has read the events */
    return 0;
}
