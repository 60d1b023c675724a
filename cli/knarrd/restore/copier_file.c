/*
 * The copy of one file or directory: a lookup at the target, then reads and writes in pieces.
 */

#include "cli/knarrd/restore/copier_internal.h"

#include "base/memory.h"

#include <string.h>

enum {
    PIECE_BYTES = 1 << 20,
    FAILURES_MAX = 16, /* in a row: the source is gone */
};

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

void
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

static void
read_piece(struct copy *copy)
{
    struct copier_side *source = &copy->all->copier->source;
    const uint64_t size = copy->entry.size;

    if (!copy->piece)
        copy->piece = memory_resize(NULL, size < PIECE_BYTES ? (size_t) size + 1 : PIECE_BYTES);
    copy->reading = (struct reading){ .path = copy->path,
        .offset = copy->given,
        .into = copy->piece,
        .length = size < PIECE_BYTES ? (size_t) size + 1 : PIECE_BYTES,
        .if_version = copy->given > 0 ? copy->reading.entry.version : 0,
        .attributes = copy->is_begun ? NULL : &copy->attributes,
        .ended = on_read };
    copy->next = after_read;
    copy->is_waiting = true;
    source->kind->read(source->backend, &copy->reading);
}

/* ---- the lookup at the target ------------------------------------------------------------- */

static void
decide_by_time(struct copy *copy)
{
    if (copy->outcome != DONE)
        fail(copy, false);
    else if (copy->here.entry.mtime_ns > copy->there.entry.mtime_ns)
        copy->next = read_piece;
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

    copy->here = (struct lookup){ .path = copy->path, .ended = on_looked_here };
    copy->next = decide_by_time;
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
    if (!is_there && copy->all->copier->adds_none)
        succeed(copy);
    else if (!is_there)
        copy->next = copy->entry.is_directory ? make_folder : read_piece;
    else if (copy->all->copier->takes_newer && !copy->entry.is_directory && !there->is_directory)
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

void
copier_advance(struct copy *copy)
{
    while (copy->next && !copy->is_waiting)
        copy->next(copy);
}

void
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
