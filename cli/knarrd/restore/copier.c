#include "cli/knarrd/restore/copier_internal.h"

#include "actors/place/walk.h"
#include "base/disk.h"
#include "base/memory.h"
#include "cli/knarrd/restore/foreign.h"

#include <fcntl.h>
#include <string.h>

enum { DESCRIPTORS = 8, NS_PER_S = 1000000000 };

/* ---- all files ------------------------------------------------------------------------------ */

/* Sleeps until a request of either side can continue, then continues every copy. */
static void
turn(struct copying *all)
{
    struct copier_side *sides[] = { &all->copier->source, &all->copier->target };
    struct pollfd fds[2 * DESCRIPTORS];
    int timeout_ms = -1, count = 0;

    for (size_t i = 0; i < 2; i++) {
        int own_ms = -1;

        if (sides[i]->kind->traits & ENDS_AT_ONCE)
            continue;
        count += sides[i]->kind->watch(sides[i]->backend, fds + count, DESCRIPTORS, &own_ms);
        if (own_ms >= 0 && (timeout_ms < 0 || own_ms < timeout_ms))
            timeout_ms = own_ms;
    }
    poll(fds, (nfds_t) count, timeout_ms);
    for (size_t i = 0; i < 2; i++)
        if (!(sides[i]->kind->traits & ENDS_AT_ONCE))
            sides[i]->kind->turn(sides[i]->backend);
    for (size_t i = 0; i < COPIES; i++)
        copier_advance(&all->copies[i]);
}

static bool
next_wanted(const struct copier *copier, struct walk *walk, bool tells_foreign)
{
    while (walk_next(walk) == WALK_ENTRY) {
        if (!copier->takes_foreign &&
            foreign_is(copier->listed.kind, copier->listed.backend, walk)) {
            if (tells_foreign && copier->has_skipped)
                copier->has_skipped(copier->context, walk->path);
            walk_prune(walk);
            continue;
        }
        if (!copier->is_wanted || copier->is_wanted(copier->context, walk->path, &walk->entry))
            return true;
    }
    return false;
}

static void
copy_all(struct copying *all, struct walk *walk)
{
    const struct copier *copier = all->copier;
    const bool is_late =
        !(copier->source.kind->traits & copier->target.kind->traits & ENDS_AT_ONCE);
    const size_t most = is_late ? COPIES : 1;

    while (all->outcome == DONE && next_wanted(copier, walk, false)) {
        copier_begin(all, walk->path, &walk->entry);
        while (all->busy == most)
            turn(all);
    }
    while (all->busy > 0)
        turn(all);
    if (walk->outcome != DONE)
        copier_stop(all, walk->outcome, &walk->report);
}

static void
copy_file(struct copying *all, const struct entry *entry)
{
    copier_begin(all, all->copier->start, entry);
    while (all->busy > 0)
        turn(all);
}

/* ---- the end ----------------------------------------------------------------------------- */

void
copier_note_folder(struct copying *all, const char *path, const struct entry *entry)
{
    if (all->folder_count == all->folder_room) {
        all->folder_room = all->folder_room ? 2 * all->folder_room : 64;
        all->folders = memory_resize(all->folders, all->folder_room * sizeof *all->folders);
    }
    all->folders[all->folder_count++] = (struct folder){
        .path = memory_copy(path, strlen(path)),
        .mode = entry->mode,
        .mtime_ns = entry->mtime_ns,
    };
}

/* -1: the target is not in a directory. */
int
copier_directory(const struct copier_side *side)
{
    return side->kind->directory ? side->kind->directory(side->backend) : -1;
}

static void
settle_folder(int root, const struct folder *folder)
{
    const struct timespec times[2] = { { .tv_nsec = UTIME_OMIT },
        { .tv_sec = (time_t) (folder->mtime_ns / NS_PER_S),
            .tv_nsec = (long) (folder->mtime_ns % NS_PER_S) } };
    const int fd =
        disk->openat(root, folder->path + 1, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);

    if (fd < 0)
        return;
    if ((folder->mode & 0700) != 0700)
        disk->chmod(fd, folder->mode & 07777);
    if (folder->mtime_ns > 0)
        disk->utimens(fd, times);
    disk->close(fd);
}

/* The deepest directory first: the final mode may forbid access to the directories below. */
static void
settle_folders(struct copying *all)
{
    const int root = copier_directory(&all->copier->target);

    while (all->folder_count > 0) {
        struct folder *folder = &all->folders[--all->folder_count];

        if (root >= 0)
            settle_folder(root, folder);
        free(folder->path);
    }
    free(all->folders);
}

/* Also after a failure, because another call skips the copied files. */
static void
flush(struct copying *all)
{
    const struct copier_side *target = &all->copier->target;
    struct report report;
    const enum outcome outcome = backend_flush(target->kind, target->backend, &report);

    if (outcome != DONE)
        copier_stop(all, outcome, &report);
}

enum outcome
copier_run(struct copier *self, struct report *report)
{
    struct copying *all = memory_new(sizeof *all);
    struct walk *walk = memory_new(sizeof *walk);
    struct entry entry;
    enum outcome outcome;

    all->copier = self;
    all->report = report;
    outcome = backend_look(self->listed.kind, self->listed.backend, self->start, &entry, report);
    walk_init(walk, self->listed.kind, self->listed.backend, self->start, view_of(""));
    if (outcome != DONE)
        all->outcome = outcome;
    else if (entry.is_directory)
        copy_all(all, walk);
    else
        copy_file(all, &entry);
    walk_fini(walk);
    settle_folders(all);
    flush(all);
    outcome = all->outcome;
    free(walk);
    free(all);
    return outcome;
}

enum outcome
copier_count(const struct copier *self, uint64_t *files, uint64_t *bytes, struct report *report)
{
    struct walk *walk = memory_new(sizeof *walk);
    struct entry entry;
    enum outcome outcome;

    *files = *bytes = 0;
    outcome = backend_look(self->listed.kind, self->listed.backend, self->start, &entry, report);
    if (outcome != DONE || !entry.is_directory) {
        *files = outcome == DONE;
        *bytes = outcome == DONE ? entry.size : 0;
        free(walk);
        return outcome;
    }
    walk_init(walk, self->listed.kind, self->listed.backend, self->start, view_of(""));
    while (next_wanted(self, walk, true)) {
        *files += !walk->entry.is_directory;
        *bytes += walk->entry.is_directory ? 0 : walk->entry.size;
    }
    outcome = walk->outcome;
    *report = walk->report;
    walk_fini(walk);
    free(walk);
    return outcome;
}
