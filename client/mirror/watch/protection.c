/*
 * protection - keeps the server's files where the directory may be the wrong one.
 *
 * sources.c protects the top, if that is new or another one, or if the primary was recovered; and
 * each mount that is gone. The server may have the only copy of a file there. The comparison then
 * narrows this down, because each listing replaces a directory by its entries that differ:
 *
 *     suspect ──other content, or no local file──▶ held ──accept──▶ removed or replaced
 *        └──────────equal──────▶ dropped ◀──equal───┘
 *
 * The server also accepts a held path by itself, if the undo of a loss explains the difference.
 *
 * A protected path is neither removed nor replaced. Nothing else makes a path suspect, so once a file
 * was equal on both sides, all its changes go on.
 */

#include "base/memory.h"
#include "client/mirror/watch/watcher.h"

#include <stdlib.h>
#include <xxhash.h>

bool
protection_covers(const struct watcher *self, const char *path)
{
    return job_covering(self->protected, path);
}

bool
protection_overlaps(const struct watcher *self, const char *path)
{
    for (const struct watch_job *job = self->protected; job; job = job->hh.next)
        if (watch_is_within(job->path, path) || watch_is_within(path, job->path))
            return true;
    return false;
}

void
protection_suspect(struct watcher *self, const char *path)
{
    if (protection_covers(self, path))
        job_add(&self->protected, path);
}

enum difference { SIDES_UNKNOWN, SIDES_AGREE, SIDES_DIFFER };

/* Decide whether the server has content at the path that the folder lacks. */
static enum difference
compare_sides(const struct protection_look *look)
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

void
protection_note(struct watcher *self, const char *path, struct protection_look look)
{
    const enum difference difference = compare_sides(&look);

    if (difference == SIDES_AGREE) {
        job_drop(&self->protected, job_find(self->protected, path));
    } else if (difference == SIDES_DIFFER && protection_covers(self, path)) {
        struct watch_job *job = job_add(&self->protected, path);

        job->is_held = true;
        job->is_removal = !look.local;
    }
}

void
protection_suspend(struct watcher *self, const char *directory)
{
    for (struct watch_job *job = self->protected; job; job = job->hh.next)
        job->is_held &= !watch_is_within(job->path, directory);
}

bool
protection_awaits_work(const struct watcher *self)
{
    const struct watch_job *job = self->protected;

    while (job && job_covering(self->locks.locked, job->path))
        job = job->hh.next;
    return job != nullptr;
}

void
protection_pass_to_parent(struct watcher *self, const char *path)
{
    struct watch_job *job = job_find(self->protected, path);
    char *parent;

    if (!job)
        return;
    parent = view_dup(path_parent(view_of(path)));
    job_add(&self->protected, parent);
    job_add(&self->paths[URGENT], parent)->is_deep = true;
    job_drop(&self->protected, job);
    free(parent);
}

/* The server may refuse the move, so the old name stays suspect until it has been compared. */
void
protection_follow_rename(struct watcher *self, const char *from, const char *to)
{
    const bool was_covered = protection_covers(self, from);

    self->absences.has_unreviewed |= jobs_move(&self->absences.paths, from, to);
    if (!jobs_move(&self->protected, from, to) && !was_covered)
        return;
    job_add(&self->protected, from);
    if (was_covered)
        job_add(&self->protected, to);
    for (const struct watch_job *job = self->protected; job; job = job->hh.next)
        if (watch_is_within(job->path, to))
            job_add(&self->paths[URGENT], job->path)->is_deep = true;
}

/*
 * A directory with a protected path is held as a whole. And if a held absence is a directory, an empty
 * one that comes and goes under its name is not the removal of its files.
 */
bool
protection_allows_removal(struct watcher *self, const struct copy_item *stored)
{
    const struct watch_job *absent = job_find(self->absences.paths, stored->path);

    if (stored->is_directory && !job_find(self->protected, stored->path) &&
        jobs_move(&self->protected, stored->path, NULL))
        job_add(&self->protected, stored->path);
    protection_note(self, stored->path, (struct protection_look){ .is_stored = true });
    return !protection_covers(self, stored->path) &&
        !(absent && absent->is_held && absent->is_directory);
}

/* ---- what is held ---------------------------------------------------------------------------- */

/*
 * Call `each` for the paths that wait for an operator. If one is held, the operator must also see the
 * suspects, such as an unreadable directory.
 */
static void
visit_held(const struct watcher *self, void (*each)(void *context, const struct watch_job *),
    void *context)
{
    const struct watch_job *job = self->protected;

    if (!self->has_compared)
        return;
    while (job && !job->is_held)
        job = job->hh.next;
    for (job = job ? self->protected : NULL; job; job = job->hh.next)
        each(context, job);
    for (job = self->absences.paths; job; job = job->hh.next)
        if (job->is_held)
            each(context, job);
    for (job = excluded_held(self); job; job = job->hh.next)
        each(context, job);
}

static void
add_hash(void *sum, const struct watch_job *job)
{
    *(uint64_t *) sum += XXH3_64bits(job->path, strlen(job->path));
}

uint64_t
protection_hash_held(const struct watcher *self)
{
    uint64_t sum = 0;

    visit_held(self, add_hash, &sum);
    return sum;
}

static void
add_job(void *queue, const struct watch_job *job)
{
    job_add(queue, job->path);
}

/* More paths may be held than the operator has seen. Then the operator must look again. */
void
protection_accept(struct watcher *self, uint64_t seen_hash)
{
    struct watch_job *accepted = NULL;

    if (seen_hash == 0 || seen_hash != protection_hash_held(self))
        return;
    visit_held(self, add_job, &accepted);
    if (self->excluded)
        excluded_confirm(self);
    for (; accepted; job_drop(&accepted, accepted)) {
        job_drop(&self->protected, job_find(self->protected, accepted->path));
        job_drop(&self->absences.paths, job_find(self->absences.paths, accepted->path));
        work_add_cleared(self, accepted->path, BACKGROUND);
    }
    self->compare_ms = 0;
    self->has_compared = self->has_ever_compared = false;
}

struct held_list {
    char *lines;
    uint64_t count;
};

static void
add_line(void *context, const struct watch_job *job)
{
    enum { NAMED_MAX = 100 };
    struct held_list *list = context;

    if (list->count++ < NAMED_MAX)
        job_append_line(job, list->lines);
}

uint64_t
protection_list_held(const struct watcher *self, char lines[FOLDER_LIST_BYTES])
{
    struct held_list list = { lines, 0 };

    lines[0] = '\0';
    visit_held(self, add_line, &list);
    return list.count;
}

/* ---- the undo of a loss (actors/journal/health/folder_undone.c) ------------------------------- */

struct bytes
protection_pack_held(const struct watcher *self, bool are_removals)
{
    struct bytes paths = {};

    for (const struct watch_job *job = self->protected; job && self->has_compared;
         job = job->hh.next) {
        const struct view path = { job->path, strlen(job->path) + 1 };

        if (!job->is_held || job->is_removal != are_removals)
            continue;
        if (paths.length + path.length > FOLDER_LIST_BYTES)
            break;
        bytes_add(&paths, path);
    }
    return paths;
}

void
protection_release(struct watcher *self, char *const *paths)
{
    for (; *paths; paths++) {
        struct watch_job *job = job_find(self->protected, *paths);

        if (job)
            work_add_cleared(self, job->path, BACKGROUND);
        job_drop(&self->protected, job);
    }
}
