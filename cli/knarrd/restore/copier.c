#include "cli/knarrd/restore/copier.h"

#include "actors/place/walk.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "cli/knarrd/restore/foreign.h"

#include <fcntl.h>
#include <string.h>

enum { DESCRIPTORS = 8 };

enum { COPIES = 32 /* at the same time, if requests end later */ };

struct copying;

/* The copy of one file or directory. */
struct copy {
    struct copying *all;
    void (*next)(struct copy *); /* NULL: the slot is free */
    bool is_waiting;             /* for the end of a request */
    char *path;
    struct entry entry; /* at the source */
    struct lookup here, there;
    struct reading reading;
    struct change put;
    struct attributes attributes; /* from the first read */
    char *piece;
    uint64_t given, held; /* bytes of the file: passed to the target; not consumed yet */
    bool replaces;        /* the target has another version */
    bool is_begun, has_ended;
    enum outcome outcome; /* of the last request */
    struct report report;
};

/* Mode and time of a directory, set after the copy of the files in the directory. */
struct folder {
    char *path;
    uint32_t mode;
    uint64_t mtime_ns;
};

struct copying {
    struct copier *copier;
    struct copy copies[COPIES];
    size_t busy;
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

static struct copy *
copy_of(void *member, size_t offset)
{
    return (struct copy *) (void *) ((char *) member - offset);
}

static void
wake(struct copy *copy, enum outcome outcome, const struct report *report)
{
    copy->is_waiting = false;
    copy->outcome = outcome;
    if (outcome != DONE)
        copy->report = *report;
}

/* ---- the end of a file ----------------------------------------------------------------- */

static void
end(struct copy *copy)
{
    free(copy->path);
    copy->path = NULL;
    copy->next = NULL;
    copy->all->busy--;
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

/* Skips the file.  The copy continues, unless the source or the target is gone. */
static void
fail(struct copy *copy, bool is_hopeless)
{
    struct copying *all = copy->all;

    if (all->copier->failed++ == 0)
        all->copier->first = copy->report;
    if (is_hopeless || ++all->failures == FAILURES_MAX)
        copier_stop(all, copy->outcome, &copy->report);
    end(copy);
}

static void
succeed(struct copy *copy)
{
    struct copier *copier = copy->all->copier;

    copy->all->failures = 0;
    if (copier->has_copied && !copy->entry.is_directory)
        copier->has_copied(copier->context, 0, true);
    end(copy);
}

/* ---- the content ------------------------------------------------------------------------ */

static void read_piece(struct copy *);

static void
on_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    struct copy *copy = copy_of(change, offsetof(struct copy, put));

    copy->has_ended = true;
    wake(copy, outcome, report);
}

static void
on_consumed(struct change *change, size_t bytes)
{
    struct copy *copy = copy_of(change, offsetof(struct copy, put));

    copy->held -= bytes;
    if (copy->held == 0 && copy->given < change->size)
        copy->is_waiting = false;
}

static void
after_write(struct copy *copy)
{
    struct copier *copier = copy->all->copier;

    if (!copy->has_ended) {
        copy->next = read_piece;
        return;
    }
    free(copy->piece);
    copy->piece = NULL;
    if (copy->outcome != DONE) { /* REFUSED: the target may accept other files */
        fail(copy, copy->outcome == RETRY);
        return;
    }
    copier->files += copy->put.kind == PUT;
    succeed(copy);
}

static void
begin_put(struct copy *copy)
{
    const struct entry *entry = &copy->reading.entry;
    struct copier_side *target = &copy->all->copier->target;

    copy->put = (struct change){ .kind = PUT,
        .path = copy->path,
        .seq = ++copy->all->seq,
        .size = entry->size,
        .mode = entry->mode,
        .mtime_ns = copy_mtime_ns(entry->mtime_ns),
        .attributes = attributes_view(&copy->attributes),
        .ended = on_ended,
        .consumed = on_consumed };
    copy->is_begun = true;
    target->kind->begin(target->backend, &copy->put);
}

static void
give_up(struct copy *copy)
{
    struct copier_side *target = &copy->all->copier->target;

    if (copy->is_begun && !copy->has_ended)
        target->kind->cancel(target->backend, &copy->put);
    free(copy->piece);
    copy->piece = NULL;
    fail(copy, false);
}

static void
after_read(struct copy *copy)
{
    struct copier *copier = copy->all->copier;
    const size_t got = copy->reading.got;

    if (copy->outcome == DONE && got == 0 && copy->given < copy->reading.entry.size)
        copy->outcome =
            report_set(&copy->report, RETRY, CAUSE_IO, "%s is shorter than its size", copy->path);
    if (copy->outcome != DONE) {
        give_up(copy);
        return;
    }
    copy->next = after_write;
    copy->is_waiting = true;
    if (!copy->is_begun)
        begin_put(copy);
    if (copy->has_ended || got == 0)
        return;
    copy->given += got;
    copy->held += got;
    copier->bytes += got;
    if (copier->has_copied)
        copier->has_copied(copier->context, got, false);
    copier->target.kind->write(copier->target.backend, &copy->put, copy->piece, got);
}

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    wake(copy_of(reading, offsetof(struct copy, reading)), outcome, report);
}

/* A handle keeps only one decrypted file for its pieces, so such files must not overlap. */
static void
read_piece(struct copy *copy)
{
    struct copier_side *source = &copy->all->copier->source;
    const uint64_t size = copy->entry.size;
    struct report report;

    if (!copy->piece)
        copy->piece = memory_resize(NULL, size < PIECE_BYTES ? (size_t) size + 1 : PIECE_BYTES);
    copy->reading = (struct reading){ .path = source_path(copy->all->copier, copy->path),
        .owner = copy->path,
        .offset = copy->given,
        .into = copy->piece,
        .length = size < PIECE_BYTES ? (size_t) size + 1 : PIECE_BYTES,
        .if_version = copy->given > 0 ? copy->reading.entry.version : 0,
        .attributes = copy->is_begun ? NULL : &copy->attributes,
        .ended = on_read };
    copy->next = after_read;
    copy->is_waiting = true;
    if (copy->all->copier->is_encrypted && size > PIECE_BYTES)
        wake(copy, backend_read(source->kind, source->backend, &copy->reading, &report), &report);
    else
        source->kind->read(source->backend, &copy->reading);
}

/* ---- the lookup at the target ------------------------------------------------------------- */

static void make_folder(struct copy *);

static bool
is_taken(const struct copy *copy, const struct entry *source, const struct entry *target)
{
    const struct copier *copier = copy->all->copier;

    return !copier->takes || copier->takes(copier->context, copy->path, source, target);
}

/* A listing may lack the real time of a file, so the comparison uses a lookup. */
static void
compare(struct copy *copy)
{
    const struct entry *here = &copy->here.entry, *there = &copy->there.entry;

    if (copy->outcome != DONE)
        fail(copy, false);
    else if (entry_difference(here, there) && is_taken(copy, here, there))
        copy->next = here->is_directory ? make_folder : read_piece;
    else
        succeed(copy);
}

static void
on_looked_here(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    wake(copy_of(lookup, offsetof(struct copy, here)), outcome, report);
}

static void
look_here(struct copy *copy)
{
    struct copier_side *source = &copy->all->copier->source;

    copy->here = (struct lookup){ .path = source_path(copy->all->copier, copy->path),
        .ended = on_looked_here };
    copy->next = compare;
    copy->is_waiting = true;
    source->kind->lookup(source->backend, &copy->here);
}

/* The owner may write to the directory until its files are copied. */
static void
make_folder(struct copy *copy)
{
    struct copier_side *target = &copy->all->copier->target;
    const uint32_t more = copier_directory(target) >= 0 ? 0700 : 0;

    copier_note_folder(copy->all, copy->path, &copy->entry);
    copy->put = (struct change){ .kind = MKDIR,
        .path = copy->path,
        .seq = ++copy->all->seq,
        .mode = copy->entry.mode | more,
        .clear = copy->replaces,
        .ended = on_ended };
    copy->next = after_write;
    copy->is_waiting = true;
    target->kind->begin(target->backend, &copy->put);
}

static void
decide(struct copy *copy)
{
    const struct entry *there = &copy->there.entry;
    const bool is_there = copy->outcome == DONE;

    if (!is_there && copy->report.cause != CAUSE_NOT_FOUND) {
        fail(copy, copy->outcome == RETRY); /* REFUSED: a parent is a file there */
        return;
    }
    if (is_there && copy->all->copier->is_whole && copy->entry.is_directory && there->is_directory)
        copier_note_folder(copy->all, copy->path, &copy->entry); /* after an interruption */
    copy->replaces = is_there;
    if (!is_there && is_taken(copy, &copy->entry, NULL))
        copy->next = copy->entry.is_directory ? make_folder : read_piece;
    else if (is_there && copy->all->copier->takes &&
        !(copy->entry.is_directory && there->is_directory))
        copy->next = look_here;
    else
        succeed(copy);
}

static void
on_looked_there(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    wake(copy_of(lookup, offsetof(struct copy, there)), outcome, report);
}

static void
look_there(struct copy *copy)
{
    struct copier_side *target = &copy->all->copier->target;

    copy->there = (struct lookup){ .path = copy->path, .ended = on_looked_there };
    copy->next = decide;
    copy->is_waiting = true;
    target->kind->lookup(target->backend, &copy->there);
}

/* ---- from the beginning ------------------------------------------------------------------ */

/* Continues until the copy has to wait. */
static void
copier_advance(struct copy *copy)
{
    while (copy->next && !copy->is_waiting)
        copy->next(copy);
}

/* Starts a copy in a free slot. */
static void
copier_begin(struct copying *all, const char *path, const struct entry *entry)
{
    struct copy *copy = all->copies;

    while (copy->next)
        copy++;
    *copy = (struct copy){ .all = all,
        .next = look_there,
        .path = memory_copy(path, strlen(path)),
        .entry = *entry };
    all->busy++;
    copier_advance(copy);
}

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
    all->report = report;
    outcome = backend_look(self->listed.kind, self->listed.backend, source_path(self, self->start),
        &entry, report);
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
