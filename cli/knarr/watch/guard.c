/*
 * guard - keeps the server's files while the directory may be the wrong one.
 *
 * The server stores a baseline: the path and the mounts with which the folder and its copy were last
 * equal. The guard is on while the folder does not fit that baseline: the folder is new, the primary
 * was restored, a disk is missing, or the folder has become empty. The server may then have the only
 * copy of a file.
 *
 *     a listing finds a difference ──▶ suspect ──other content, or no local file──▶ held
 *                                         └──────────equal──────▶ dropped ◀──equal───┘
 *
 * A guarded path is neither removed nor replaced. All other work goes on, so new files and new edits
 * arrive. The guard goes off when no path is left, or with `knarr accept`.
 */

#include "base/memory.h"
#include "base/system/nofollow.h"
#include "cli/knarr/watch/watcher.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <xxhash.h>

bool
guard_is_on(const struct watcher *self)
{
    return self->baseline != self->source;
}

static void
set_baseline(struct watcher *self, uint64_t baseline)
{
    self->has_new_baseline |= self->baseline != baseline;
    self->baseline = baseline;
    self->report_ms = 0;
}

void
guard_suspect(struct watcher *self, const char *path)
{
    if (guard_is_on(self))
        job_add(&self->guarded, path);
}

bool
guard_covers(const struct watcher *self, const char *path)
{
    char *above;
    bool is_found = false;

    if (!self->guarded)
        return false;
    above = view_dup(view_of(path));
    for (char *slash = above + strlen(above); slash && !is_found; slash = strrchr(above, '/')) {
        *slash = '\0';
        is_found = job_find(self->guarded, above);
    }
    free(above);
    return is_found || job_find(self->guarded, "");
}

enum difference { SIDES_UNKNOWN, SIDES_AGREE, SIDES_DIFFER };

/* Decide whether the server has content at the path that the folder lacks. */
static enum difference
compare_sides(const struct guard_look *look)
{
    if (look->has_failed)
        return SIDES_UNKNOWN;
    if (!look->local)
        return look->is_stored ? SIDES_DIFFER : SIDES_AGREE;
    if (look->local->is_directory)
        return look->is_listed ? SIDES_AGREE : SIDES_UNKNOWN; /* the listing names new suspects */
    if (look->local->is_blocked)
        return SIDES_UNKNOWN;
    return look->local->destroys ? SIDES_DIFFER : SIDES_AGREE;
}

/* Only this function and `accept` end the guard for a path. The other functions move the guard. */
void
guard_note(struct watcher *self, const char *path, struct guard_look look)
{
    const enum difference difference = compare_sides(&look);

    if (difference == SIDES_AGREE)
        job_drop(&self->guarded, job_find(self->guarded, path));
    else if (difference == SIDES_DIFFER && guard_covers(self, path))
        job_add(&self->guarded, path)->is_held = true;
}

void
guard_pass_to_parent(struct watcher *self, const char *path)
{
    struct watch_job *job = job_find(self->guarded, path);
    char *parent;

    if (!job)
        return;
    parent = view_dup(path_parent(view_of(path)));
    job_add(&self->guarded, parent);
    job_add(&self->paths[URGENT], parent)->is_deep = true;
    job_drop(&self->guarded, job);
    free(parent);
}

void
guard_move(struct watcher *self, const char *from, const char *to)
{
    for (struct watch_job *job = self->guarded, *next; job; job = next) {
        next = job->hh.next;
        if (!watch_is_within(job->path, from))
            continue;
        if (to) {
            char *path = memory_print("%s%s", to, job->path + strlen(from));

            job_add(&self->guarded, path)->is_held = job->is_held;
            job_add(&self->paths[URGENT], path)->is_deep = true;
            free(path);
        }
        job_drop(&self->guarded, job);
    }
}

/* Return true for an entry that a new disk has, or that is not copied. */
static bool
is_no_content(struct watcher *self, struct dirent *entry)
{
    return strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
        strcmp(entry->d_name, "lost+found") == 0 ||
        copy_ignores(&self->plan,
            &(struct copy_item){ .path = entry->d_name, .is_directory = entry->d_type == DT_DIR });
}

/* Return true if the top has no content. A failed listing counts as empty. */
static bool
is_empty(struct watcher *self)
{
    DIR *stream = fdopendir(nofollow_open(self->plan.top_fd, "", O_RDONLY | O_DIRECTORY));
    struct dirent *entry = stream ? readdir(stream) : NULL;
    bool has_entry;

    while (entry && is_no_content(self, entry))
        entry = readdir(stream);
    has_entry = entry;
    if (stream)
        closedir(stream);
    return !has_entry;
}

/* While the guard is on, any directory may have files that no listing has seen yet. */
bool
guard_allows_removal(struct watcher *self, const struct copy_item *stored)
{
    if (!watch_has_same_mounts(self))
        return false;
    if (!self->has_seen_content)
        self->has_seen_content = !is_empty(self);
    if (!self->is_accepting && !self->has_seen_content) {
        set_baseline(self, 0);
        guard_suspect(self, stored->path);
    }
    if (stored->is_directory && !job_find(self->guarded, stored->path)) {
        guard_move(self, stored->path, NULL);
        guard_suspect(self, stored->path);
    }
    guard_note(self, stored->path, (struct guard_look){ .is_stored = true });
    return !guard_covers(self, stored->path);
}

void
guard_review(struct watcher *self)
{
    self->is_accepting = false;
    if (guard_is_on(self) && !self->guarded)
        set_baseline(self, self->source);
}

/* If a path is held, the operator must also see the suspects, such as an unreadable directory. */
static const struct watch_job *
first_to_list(const struct watcher *self)
{
    for (const struct watch_job *job = self->guarded; job && self->has_compared; job = job->hh.next)
        if (job->is_held)
            return self->guarded;
    return NULL;
}

uint64_t
guard_hash_held(const struct watcher *self)
{
    uint64_t sum = 0;

    for (const struct watch_job *job = first_to_list(self); job; job = job->hh.next)
        sum += XXH3_64bits(job->path, strlen(job->path));
    return sum;
}

/* More paths may be held than the operator has seen. Then the operator must look again. */
void
guard_accept(struct watcher *self, uint64_t seen_hash)
{
    if (seen_hash == 0 || seen_hash != guard_hash_held(self))
        return;
    jobs_clear(&self->guarded);
    set_baseline(self, self->source);
    self->is_accepting = true;
    self->compare_ms = 0;
}

uint64_t
guard_list_held(const struct watcher *self, char list[FOLDER_LIST_BYTES])
{
    enum { NAMED_MAX = 100 };
    uint64_t count = 0;

    list[0] = '\0';
    for (const struct watch_job *job = first_to_list(self); job; job = job->hh.next)
        if (count++ < NAMED_MAX)
            job_append_line(job, list);
    return count;
}
