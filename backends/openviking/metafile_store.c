/*
 * metafile_store - metadata files in a bucket, as ordinary objects. A draft is an unfinished PUT,
 * so readers see only the complete file.
 */
#include "backends/openviking/metafile_internal.h"

#include "backends/request.h"
#include "backends/shorthand.h"
#include "base/memory.h"

enum outcome
metafile_open(struct metafile_home *home, const struct backend_kind *kind,
    const struct backend_args *args, struct report *report)
{
    struct backend_args own = *args;
    enum outcome outcome;

    /* In a directory, metafile.c writes without the backend. */
    own.is_reader = kind->directory != NULL;
    home->kind = kind;
    home->encrypted = args->encrypted;
    home->root = -1;
    outcome = kind->open(&home->backend, &own, report);
    if (outcome == DONE)
        home->root = kind->directory ? kind->directory(home->backend) : -1;
    return outcome;
}

void
metafile_close(struct metafile_home *home)
{
    if (home->backend)
        home->kind->close(&home->backend);
}

/* ---- existing files --------------------------------------------------------------------- */

static enum outcome
read_all(const struct metafile *self, const char *path, size_t size, char **text, size_t *length,
    struct report *report)
{
    struct reading reading = { .path = path };
    enum outcome outcome;

    *text = memory_new(size + 1);
    do {
        reading.offset = *length;
        reading.into = *text + *length;
        reading.length = size - *length;
        outcome = backend_read(self->home->kind, self->home->backend, &reading, report);
        *length += reading.got;
    } while (outcome == DONE && reading.got > 0 && *length < size);
    if (outcome == DONE)
        return DONE;
    free(*text);
    *text = NULL;
    return outcome;
}

enum outcome
stored_read(const struct metafile *self, size_t bytes_max, char **text, size_t *length,
    struct report *report)
{
    char *path = metafile_path(self, "");
    struct entry entry;
    enum outcome outcome =
        backend_lookup(self->home->kind, self->home->backend, path, &entry, report);

    if (outcome == DONE && entry.is_directory)
        outcome = report_set(report, REFUSED, CAUSE_DAMAGED, "it is not a file");
    else if (outcome == DONE && entry.size > bytes_max)
        outcome = report_set(report, REFUSED, CAUSE_DAMAGED, "it has %ju bytes, more than %zu",
            (uintmax_t) entry.size, bytes_max);
    else if (outcome == DONE && entry.size > 0)
        outcome = read_all(self, path, (size_t) entry.size, text, length, report);
    else if (outcome != DONE && cause_is_absent(report->cause))
        outcome = DONE;
    if (outcome == RETRY &&
        report->cause == CAUSE_DAMAGED) /* damaged in transit, not in the bucket */
        report->cause = CAUSE_IO;
    free(path);
    return outcome;
}

static enum outcome
change(const struct metafile *self, enum change_kind kind, const char *before,
    struct report *report)
{
    char *path = metafile_path(self, ""), *to = before ? metafile_path(self, before) : NULL;
    enum outcome outcome = backend_change(self->home->kind, self->home->backend,
        &(struct change){ .kind = kind, .path = path, .to = to, .seq = METAFILE_SEQ }, NULL,
        report);

    free(path);
    free(to);
    return outcome;
}

bool
stored_set_aside(const struct metafile *self)
{
    struct report report;

    return change(self, RENAME, METAFILE_ASIDE, &report) == DONE;
}

enum outcome
stored_remove(const struct metafile *self, struct report *report)
{
    enum outcome outcome = change(self, REMOVE, NULL, report);

    return outcome != DONE && cause_is_absent(report->cause) ? DONE : outcome;
}

/* ---- writing ---------------------------------------------------------------------------- */

enum outcome
stored_begin(const struct metafile *self, struct upload **draft, struct report *report)
{
    const struct metafile_home *home = self->home;
    struct entry entry;
    enum outcome outcome =
        backend_lookup(home->kind, home->backend, self->directory, &entry, report);

    if (outcome == DONE && !entry.is_directory)
        outcome = report_set(report, REFUSED, CAUSE_NOT_A_DIRECTORY, "it is a file");
    if (outcome != DONE)
        return outcome;
    *draft = memory_new(sizeof **draft);
    (*draft)->change = (struct change){
        .kind = PUT,
        .path = metafile_path(self, ""),
        .seq = METAFILE_SEQ,
        .size = SIZE_UNKNOWN,
        .expected = 1, /* OpenViking decrypts only files with a single block */
        .is_path_clear = true,
        .has_parents = true, /* a directory that was removed meanwhile gets no marker */
        .mode = METAFILE_MODE,
    };
    upload_start(*draft, (struct blocking){ home->kind, home->backend, NULL });
    return upload_outcome(*draft, report);
}

enum outcome
stored_write(struct upload *draft, struct view bytes, struct report *report)
{
    upload_write(draft, bytes);
    return upload_outcome(draft, report);
}

void
stored_drop(struct upload **draft)
{
    struct upload *self = *draft;

    *draft = NULL;
    if (!self)
        return;
    upload_end(self, RETRY, NULL);
    free((char *) (uintptr_t) self->change.path);
    free(self);
}
