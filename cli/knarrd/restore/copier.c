#include "cli/knarrd/restore/copier.h"

#include "backends/place/walk.h"
#include "backends/shorthand.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "cli/knarrd/restore/foreign.h"

#include <fcntl.h>
#include <string.h>

enum { COPIES = 32 /* at the same time, over a network */ };

/* The copy of one file or directory. */
struct copy {
    struct copying *all;
    struct blocking source, target;
    struct entry entry; /* at the source */
    bool has_source_failed;
    char path[];
};

/* Mode and time of a directory, set after the copy of the files in the directory. */
struct folder {
    char *path;
    uint32_t mode;
    uint64_t mtime_ns;
};

struct copying {
    struct copier *copier;
    struct fibers copies;
    uint64_t seq, failures;
    struct folder *folders;
    size_t folder_count, folder_room;
    enum outcome outcome; /* not DONE: start no more files */
    struct report *report;
};

/* The directory gets its mode and time at the end. */
static void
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
static int
copier_directory(const struct copier_side *side)
{
    return side->kind->directory ? side->kind->directory(side->backend) : -1;
}

/* ---- one file -------------------------------------------------------------------------------- */

/* The copy of one file or directory: a lookup at the target, then reads and writes in pieces. */

enum {
    PIECE_BYTES = 1 << 20,
    FAILURES_MAX = 16, /* in a row: the source is gone */
};

static const char *
source_path(const struct copier *copier, const char *path)
{
    return copier->content ? copier->content : path;
}

/* Keeps the first failure that ends the whole copy. */
static void
copier_stop(struct copying *all, enum outcome outcome, const struct report *report)
{
    if (all->outcome != DONE)
        return;
    all->outcome = outcome;
    *all->report = *report;
}

static enum outcome
read_piece(struct copy *copy, struct reading *reading, struct report *report)
{
    enum outcome outcome = blocking_read(copy->source, reading, report);
    struct copier *copier = copy->all->copier;

    if (outcome == DONE && reading->got == 0 && reading->offset < reading->entry.size)
        outcome = report_set(report, RETRY, CAUSE_IO, "%s is shorter than its size", copy->path);
    copy->has_source_failed = outcome != DONE;
    if (outcome != DONE)
        return outcome;
    reading->offset += reading->got;
    reading->if_version = reading->entry.version;
    reading->attributes = NULL;
    copier->bytes += reading->got;
    if (copier->has_copied)
        copier->has_copied(copier->context, reading->got, false);
    return DONE;
}

static enum outcome
copy_content(struct copy *copy, struct report *report)
{
    const size_t length =
        copy->entry.size < PIECE_BYTES ? (size_t) copy->entry.size + 1 : PIECE_BYTES;
    struct attributes attributes = { .length = 0 };
    struct reading reading = { .path = source_path(copy->all->copier, copy->path),
        .owner = copy->path,
        .into = memory_resize(NULL, length),
        .length = length,
        .attributes = &attributes };
    enum outcome outcome = read_piece(copy, &reading, report);
    struct upload upload = { .change = { .kind = PUT,
                                 .path = copy->path,
                                 .seq = ++copy->all->seq,
                                 .size = reading.entry.size,
                                 .mode = reading.entry.mode,
                                 .mtime_ns = copy_mtime_ns(reading.entry.mtime_ns),
                                 .attributes = attributes_view(&attributes) } };

    if (outcome == DONE)
        upload_start(&upload, copy->target);
    while (outcome == DONE && upload_write(&upload, (struct view){ reading.into, reading.got }))
        outcome = read_piece(copy, &reading, report);
    free(reading.into);
    outcome = upload_end(&upload, outcome, report);
    copy->all->copier->files += outcome == DONE;
    return outcome;
}

/* The owner may write to the directory until its files are copied. */
static enum outcome
make_folder(struct copy *copy, bool replaces, struct report *report)
{
    const uint32_t more = copier_directory(&copy->all->copier->target) >= 0 ? 0700 : 0;

    copier_note_folder(copy->all, copy->path, &copy->entry);
    return blocking_change(copy->target,
        &(struct change){ .kind = MKDIR,
            .path = copy->path,
            .seq = ++copy->all->seq,
            .mode = copy->entry.mode | more,
            .clear = replaces },
        NULL, report);
}

/* A listing may lack the real time of a file, so the comparison uses a lookup. */
static enum outcome
replace(struct copy *copy, const struct entry *there, struct report *report)
{
    const struct copier *copier = copy->all->copier;
    struct lookup here = { .path = source_path(copier, copy->path) };
    const enum outcome outcome = blocking_lookup(copy->source, &here, report);

    copy->has_source_failed = outcome != DONE;
    if (outcome != DONE || !entry_difference(&here.entry, there) ||
        !copier->takes(copier->context, copy->path, &here.entry, there))
        return outcome;
    return here.entry.is_directory ? make_folder(copy, true, report) : copy_content(copy, report);
}

static enum outcome
copy_path(struct copy *copy, struct report *report)
{
    const struct copier *copier = copy->all->copier;
    struct lookup there = { .path = copy->path };
    const enum outcome outcome = blocking_lookup(copy->target, &there, report);

    if (outcome == DONE && copy->entry.is_directory && there.entry.is_directory) {
        if (copier->is_whole)
            copier_note_folder(copy->all, copy->path, &copy->entry); /* after an interruption */
        return DONE;
    }
    if (outcome == DONE)
        return copier->takes ? replace(copy, &there.entry, report) : DONE;
    if (report->cause != CAUSE_NOT_FOUND)
        return outcome;
    if (copier->takes && !copier->takes(copier->context, copy->path, &copy->entry, NULL))
        return DONE;
    return copy->entry.is_directory ? make_folder(copy, false, report) : copy_content(copy, report);
}

/* A failure skips the file. The copy continues, unless the source or the target is gone. */
static enum outcome
copy_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct copying *all = owner;
    struct copier *copier = all->copier;
    struct copy *copy = arg;
    enum outcome outcome;

    copy->source = (struct blocking){ copier->source.kind, copier->source.backend, fiber };
    copy->target = (struct blocking){ copier->target.kind, copier->target.backend, fiber };
    outcome = copy_path(copy, report);
    all->failures = outcome == DONE ? 0 : all->failures + 1;
    if (outcome == DONE && copier->has_copied && !copy->entry.is_directory)
        copier->has_copied(copier->context, 0, true);
    if (outcome != DONE && copier->failed++ == 0)
        copier->first = *report;
    if ((outcome == RETRY && !copy->has_source_failed) || all->failures == FAILURES_MAX)
        copier_stop(all, outcome, report);
    free(copy);
    return outcome;
}

/* ---- all files ------------------------------------------------------------------------------ */

struct pool *
copier_pool(void)
{
    static struct pool *pool;

    if (!pool)
        pool = pool_new();
    return pool;
}

static void
await_copies(const struct copying *all, size_t most)
{
    while (all->copies.running_count > most)
        pool_serve(copier_pool());
}

/* A handle keeps only one decrypted file for its pieces, so such files must not overlap. */
static void
copier_begin(struct copying *all, const char *path, const struct entry *entry)
{
    struct copy *copy = memory_new(sizeof *copy + strlen(path) + 1);

    copy->all = all;
    copy->entry = *entry;
    strcpy(copy->path, path);
    if (all->copier->is_encrypted && entry->size > PIECE_BYTES)
        copy_job(NULL, all, copy, &(struct report){ .cause = CAUSE_NONE });
    else
        fiber_start(&all->copies, copy_job, NULL, copy);
    await_copies(all, COPIES - 1);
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
    while (all->outcome == DONE && next_wanted(all->copier, walk, false))
        copier_begin(all, walk->path, &walk->entry);
    if (walk->outcome != DONE)
        copier_stop(all, walk->outcome, &walk->report);
}

/* ---- the end ----------------------------------------------------------------------------- */

static void
settle_folder(int root, const struct folder *folder)
{
    const struct timespec times[2] = { { .tv_nsec = UTIME_OMIT },
        mtime_timespec(folder->mtime_ns) };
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
    all->copies = (struct fibers){ .owner = all, .limit = COPIES };
    all->report = report;
    outcome = backend_look(self->listed.kind, self->listed.backend, source_path(self, self->start),
        &entry, report);
    walk_init(walk, self->listed.kind, self->listed.backend, self->start, view_of(""));
    if (outcome != DONE)
        all->outcome = outcome;
    else if (entry.is_directory)
        copy_all(all, walk);
    else
        copier_begin(all, self->start, &entry);
    await_copies(all, 0);
    fibers_cancel(&all->copies);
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
