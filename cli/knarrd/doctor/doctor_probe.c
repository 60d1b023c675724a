/*
 * The whole life of a small file, in a directory that clients never see.
 *
 *     clear ─▶ mkdir ─▶ write ─▶ read ─▶ overwrite ─▶ read ─▶ rename ─▶ list ─▶ delete ─▶ flush
 *
 * The names are internal, so a server at the same place never lists, replicates or changes the
 * file.
 */

#include "cli/knarrd/doctor/doctor_checks.h"

#include <stdio.h>
#include <unistd.h>

#define PROBE_DIRECTORY "/.knarr-doctor"
#define PROBE_FILE PROBE_DIRECTORY "/probe"
#define PROBE_RENAMED PROBE_DIRECTORY "/renamed"

struct probe {
    const struct backend_kind *kind;
    struct backend *backend;
    uint64_t seq;
    struct report *report;
    bool has_found;
};

static enum outcome
change(struct probe *self, enum change_kind kind, const char *path, const char *to,
    const char *content)
{
    const struct change change = { .kind = kind,
        .path = path,
        .to = to,
        .seq = ++self->seq,
        .size = content ? strlen(content) : 0,
        .mode = kind == MKDIR ? 0700 : 0600 };

    return backend_do(self->kind, self->backend, &change, content, self->report);
}

static enum outcome
read_back(struct probe *self, const char *path, const char *content)
{
    char bytes[64];
    struct reading reading = { .path = path, .into = bytes, .length = sizeof bytes };
    const enum outcome outcome = backend_read(self->kind, self->backend, &reading, self->report);

    if (outcome == DONE && !view_equal((struct view){ bytes, reading.got }, view_of(content)))
        return report_set(self->report, REFUSED, CAUSE_DAMAGED,
            "what was read is not what was written");
    return outcome;
}

static enum outcome
do_clear(struct probe *self)
{
    return change(self, REMOVE_TREE, PROBE_DIRECTORY, NULL, NULL);
}

static enum outcome
do_mkdir(struct probe *self)
{
    return change(self, MKDIR, PROBE_DIRECTORY, NULL, NULL);
}

static enum outcome
do_write(struct probe *self)
{
    return change(self, PUT, PROBE_FILE, NULL, "a probe of doctor");
}

static enum outcome
do_read(struct probe *self)
{
    return read_back(self, PROBE_FILE, "a probe of doctor");
}

static enum outcome
do_overwrite(struct probe *self)
{
    return change(self, PUT, PROBE_FILE, NULL, "another one");
}

static enum outcome
do_read_again(struct probe *self)
{
    return read_back(self, PROBE_FILE, "another one");
}

static enum outcome
do_rename(struct probe *self)
{
    enum outcome outcome = change(self, RENAME, PROBE_FILE, PROBE_RENAMED, NULL);

    return outcome == DONE ? read_back(self, PROBE_RENAMED, "another one") : outcome;
}

static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    struct probe *self = context;

    (void) entry;
    self->has_found = strcmp(name, strrchr(PROBE_RENAMED, '/') + 1) == 0;
    return !self->has_found;
}

static enum outcome
do_list(struct probe *self)
{
    const enum outcome outcome =
        backend_each(self->kind, self->backend, PROBE_DIRECTORY, on_found, self, self->report);

    if (outcome == DONE && !self->has_found)
        return report_set(self->report, REFUSED, CAUSE_DAMAGED, "the file is not listed");
    return outcome;
}

static enum outcome
do_delete(struct probe *self)
{
    enum outcome outcome = change(self, REMOVE, PROBE_RENAMED, NULL, NULL);

    return outcome == DONE ? change(self, REMOVE, PROBE_DIRECTORY, NULL, NULL) : outcome;
}

static enum outcome
do_flush(struct probe *self)
{
    return backend_flush(self->kind, self->backend, self->report);
}

static const struct {
    const char *what;
    enum outcome (*run)(struct probe *);
} steps[] = {
    { "removing what an earlier probe left", do_clear },
    { "making a directory", do_mkdir },
    { "writing a file", do_write },
    { "reading it back", do_read },
    { "overwriting it", do_overwrite },
    { "reading it back again", do_read_again },
    { "renaming it", do_rename },
    { "listing it", do_list },
    { "deleting it", do_delete },
    { "flushing", do_flush },
};

enum outcome
probe_backend(const struct backend_kind *kind, struct backend *backend, struct report *report)
{
    struct report cause;
    /* Another doctor may test the same place, and `seq` identifies an attempt. */
    struct probe probe = {
        .kind = kind,
        .backend = backend,
        .seq = (uint64_t) getpid() << 32,
        .report = &cause,
    };

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        const enum outcome outcome = steps[i].run(&probe);

        if (outcome == DONE)
            continue;
        report_set(report, outcome, cause.cause, "%s failed: %.400s", steps[i].what, cause.text);
        do_clear(&probe);
        return outcome;
    }
    return DONE;
}

bool
probe_loses_attributes(const struct backend_kind *kind, struct backend *backend)
{
    const struct change put = { .kind = PUT,
        .path = PROBE_FILE,
        .seq = (uint64_t) getpid() << 32,
        .mode = 0600,
        .attributes = view_of("probe: of doctor\n") };
    struct attributes found;
    struct entry entry;
    struct report report;
    struct probe probe = { .kind = kind, .backend = backend, .seq = put.seq, .report = &report };
    const bool loses = backend_do(kind, backend, &put, NULL, &report) != DONE ||
        (backend_describe(kind, backend, PROBE_FILE, &entry, &found, &report) == DONE &&
            !view_equal(attributes_view(&found), put.attributes));

    do_clear(&probe);
    return loses;
}
