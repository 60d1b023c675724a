/*
 * losses - notices that a large part of the folder was removed or replaced, as by ransomware.
 *
 * The count begins with a comparison, at most once a day. Only files that are older than that moment
 * count. So a busy file counts once, and a new build directory not at all. A rename keeps the time,
 * so a file also counts if a program scrambles that file under a new name.
 *
 * A large loss stops no work. The server keeps the problem until `knarr accept`.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "cli/knarr/watch/watcher.h"

#include <stdlib.h>

enum { LARGE_FROM_FILES = 20, LARGE_FROM_PART = 4, DIRECTORIES_MAX = 1000 };

void
losses_begin(struct watcher *self, uint64_t files)
{
    jobs_clear(&self->losses.directories);
    self->losses = (struct losses){ clock_wall_ns(), clock_ms(), .files = files };
    self->plan.old_before_ns = self->losses.since_ns;
}

static void
assess(struct watcher *self, uint64_t files)
{
    const uint64_t lost = self->losses.removed + self->losses.replaced;

    if (!self->losses.is_large && lost >= LARGE_FROM_FILES && lost >= files / LARGE_FROM_PART) {
        self->losses.is_large = true;
        self->report_ms = 0;
    }
}

/* Count lost files under their directory at the top of the folder. */
static void
add_to_directory(struct watcher *self, const struct copy_item *item, uint64_t count)
{
    const size_t length = strcspn(item->path, "/");
    char *name = item->path[length] || item->is_directory ? memory_copy(item->path, length)
                                                          : memory_print(".");

    if (job_find(self->losses.directories, name) ||
        HASH_COUNT(self->losses.directories) < DIRECTORIES_MAX)
        job_add(&self->losses.directories, name)->count += count;
    free(name);
    assess(self, self->losses.files);
}

struct old_files {
    uint64_t before_ns, count;
};

static bool
count_if_old(void *context, const struct knarr_entry *entry)
{
    struct old_files *old = context;

    old->count += !entry->is_directory && (int64_t) entry->mtime_ns < (int64_t) old->before_ns;
    return true;
}

void
losses_note_removal(struct watcher *self, const struct copy_item *stored)
{
    struct old_files old = { self->losses.since_ns, 0 };

    if (self->is_accepting)
        return;
    if (stored->is_directory) {
        char *uri = copy_uri(&self->plan, stored);
        struct knarr_result result;

        knarr_list(self->plan.knarr, uri, 0, true, count_if_old, &old, &result);
        copy_check_result(&self->plan, &result);
        free(uri);
    } else {
        count_if_old(&old, &(struct knarr_entry){ .mtime_ns = stored->mtime_ns });
    }
    self->losses.removed += old.count;
    if (old.count > 0)
        add_to_directory(self, stored, old.count);
}

void
losses_note_replaced(struct watcher *self, const struct copy_item *item)
{
    if (self->is_accepting || (int64_t) item->target_mtime_ns >= (int64_t) self->losses.since_ns)
        return;
    self->losses.replaced++;
    add_to_directory(self, item, 1);
}

/* The first comparison also finds the losses from the time without a watcher. */
void
losses_note_comparison(struct watcher *self, uint64_t files)
{
    struct losses *losses = &self->losses;
    const bool is_first = losses->files == UINT64_MAX;

    if (is_first)
        assess(self, files + losses->removed);
    if (losses->is_large)
        losses->files = files;
    else if (is_first || self->is_accepting || clock_ms() - losses->since_ms >= DAY_MS)
        losses_begin(self, files);
}

static int
by_falling_count(const struct watch_job *one, const struct watch_job *other)
{
    return (one->count < other->count) - (one->count > other->count);
}

uint64_t
losses_list(struct watcher *self, char list[FOLDER_LIST_BYTES])
{
    list[0] = '\0';
    if (!self->losses.is_large)
        return 0;
    HASH_SORT(self->losses.directories, by_falling_count);
    for (const struct watch_job *job = self->losses.directories; job; job = job->hh.next)
        job_append_line(job, list);
    return self->losses.removed + self->losses.replaced;
}
