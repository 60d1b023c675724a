/*
 * guard - decides whether the server follows the removals in a folder.
 *
 *     lost ──a pause in the removals──▶ few: approved ──────────────────▶ removed
 *                                  └──▶ many: held ──knarr sync confirm──▶ approved
 *                                               └────the files return────▶ well
 *
 * The pause lets the guard see the whole of a slow rm -rf. Earlier removals count too, so longer
 * pauses cannot empty the copy piece by piece. With --no-delete, no removal is approved.
 *
 * The first comparison of a new folder, or after a restore of the primary, holds every removal. The
 * server may then have the only copy of a file that this directory never had.
 */

#include "base/clock.h"
#include "cli/knarr/options.h"
#include "cli/knarr/watch/watcher.h"

#include <dirent.h>

enum { PAUSE_MS = 5000, WAIT_MOST_MS = 600000, MEMORY_MS = 3600000 };
enum { MANY_FILES = 1000, QUARTER_FROM_FILES = 10, HALF_FROM_FILES = 3 };

void
guard_add_loss(struct watcher *self, const char *path, bool was_directory)
{
    struct watch_job *known = job_find(self->lost, path);

    if (known)
        known->was_directory = was_directory;
    if (known || job_find(self->approved, path))
        return;
    if (clock_ms() - self->last_loss_ms > MEMORY_MS)
        self->recent_removals = 0;
    self->last_loss_ms = clock_ms();
    if (!self->lost)
        self->first_loss_ms = self->last_loss_ms;
    if (HASH_COUNT(self->lost) < JOBS_MAX)
        job_add(&self->lost, path)->was_directory = was_directory;
    else
        self->is_held = self->has_dropped = true;
}

/* Return true if the local entry is gone, or has changed its kind.  An error is no absence. */
static bool
is_absent(struct watcher *self, struct watch_job *job)
{
    struct copy_item item = { .path = job->path };

    self->plan.code = EXIT_DONE;
    if (copy_stat_local(&self->plan, &item))
        return item.is_directory != job->was_directory;
    return self->plan.code == EXIT_DONE;
}

struct count {
    uint64_t files, most;
    bool has_failed;
};

static bool
count_file(void *context, const struct knarr_entry *entry)
{
    struct count *count = context;

    count->files += !entry->is_directory;
    return count->files < count->most;
}

static void
count_stored(struct watcher *self, char *path, bool is_directory, struct count *count)
{
    char *uri = copy_uri(&self->plan, &(struct copy_item){ .path = path });
    struct knarr_result result;

    if (is_directory)
        knarr_list(self->plan.knarr, uri, 0, true, count_file, count, &result);
    else
        knarr_stat(self->plan.knarr, uri, count_file, count, &result);
    count->has_failed |= !copy_check_result(&self->plan, &result) &&
        strcmp(result.cause, "not_found") != 0 && strcmp(result.cause, "not_a_directory") != 0;
    free(uri);
}

static bool
are_many(uint64_t lost, uint64_t all)
{
    const bool is_over_half = lost >= HALF_FROM_FILES && 2 * lost > all;
    const bool is_over_quarter = lost >= QUARTER_FROM_FILES && 4 * lost > all;

    return lost >= MANY_FILES || lost >= all || is_over_half || is_over_quarter;
}

/*
 * Return true if the local directory has no entry.  The counts do not show this if the server has
 * many other files.
 */
static bool
is_empty(const char *path)
{
    DIR *stream = opendir(path);
    const struct dirent *entry = stream ? readdir(stream) : NULL;
    bool has_entry;

    while (entry && (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0))
        entry = readdir(stream);
    has_entry = entry;
    if (stream)
        closedir(stream);
    return !has_entry;
}

/*
 * Count the lost files, and hold or approve their removal. Only the jobs that are counted here may
 * be removed. A lost directory counts for its entries.
 */
static void
assess_losses(struct watcher *self)
{
    struct count lost = { .most = MANY_FILES }, stored = { .files = self->recent_removals };
    char top[] = "";
    uint64_t sum;

    for (struct watch_job *job = self->lost, *next;
         job && lost.files < lost.most && !lost.has_failed; job = next) {
        next = job->hh.next;
        if (watch_reaches(self, job->path) && is_absent(self, job))
            count_stored(self, job->path, job->was_directory, &lost);
        else
            job_drop(&self->lost, job);
    }
    sum = self->recent_removals + lost.files;
    stored.most = 4 * sum;
    count_stored(self, top, true, &stored);
    if (self->plan.is_aborted)
        return;
    self->is_held = lost.has_failed || stored.has_failed ||
        (lost.files > 0 && (are_many(sum, stored.files) || is_empty(self->top)));
    if (self->is_held)
        return;
    guard_release(self);
    self->recent_removals = sum;
}

/*
 * Decide about the lost paths, if a decision is due.  A directory that has returned may still lack
 * entries, so listings come first.
 */
void
guard_decide(struct watcher *self)
{
    const uint64_t now_ms = clock_ms();
    const bool has_events = self->paths[URGENT] || self->listings[URGENT];

    if (self->is_comparing || self->compare_ms == 0 || has_events || self->approved)
        return;
    self->is_held |= self->lost && self->mounts < self->most_mounts;
    if (self->is_held) {
        while (self->lost && !is_absent(self, self->lost) && self->plan.code == EXIT_DONE)
            job_drop(&self->lost, self->lost);
        self->is_held = self->lost || self->has_dropped;
    } else if (self->lost &&
        (now_ms - self->last_loss_ms >= PAUSE_MS || now_ms - self->first_loss_ms >= WAIT_MOST_MS)) {
        assess_losses(self);
    }
    self->is_first &= self->is_held;
}

void
guard_release(struct watcher *self)
{
    for (; self->lost; job_drop(&self->lost, self->lost))
        if (!options.no_delete)
            job_add(&self->approved, self->lost->path)->was_directory = self->lost->was_directory;
    self->is_held = false;
    self->is_first &= self->is_comparing;
    self->recent_removals = 0;
}

void
guard_step(struct watcher *self)
{
    const uint64_t until_ms = clock_ms() + SLICE_MS;

    for (; self->approved && !self->plan.is_aborted && clock_ms() < until_ms;
         job_drop(&self->approved, self->approved)) {
        struct watch_job *job = self->approved;
        struct knarr_result result;
        char *uri;

        if (!watch_reaches(self, job->path) || !is_absent(self, job))
            continue;
        uri = copy_uri(&self->plan, &(struct copy_item){ .path = job->path });
        knarr_remove(self->plan.knarr, uri, job->was_directory, &watch_write_options, &result);
        if (copy_check_result(&self->plan, &result)) /* the name may be free for another kind now */
            job_add(&self->paths[URGENT], job->path)->is_deep = true;
        else
            work_record_result(self, job->path, self->error.text);
        free(uri);
    }
}
