/*
 * doctor_probe - tries each operation on a small file, in a directory that clients never see.
 *
 *     clear ─▶ mkdir ─▶ write ─▶ read ─▶ overwrite ─▶ read ─▶ rename ─▶ list ─▶ delete ─▶ flush
 *
 * The names are internal, so a server at the same place never lists, replicates or changes the
 * file.
 */

#include "cli/commands/doctor/doctor_checks.h"

#include "backends/place/place.h"
#include "backends/shorthand.h"

#include <stdio.h>
#include <unistd.h>

#define PROBE_FILE PLACE_PROBE "/probe"
#define PROBE_RENAMED PLACE_PROBE "/renamed"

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

    return backend_change(self->kind, self->backend, &change, content, self->report);
}

static enum outcome
read_back(struct probe *self, const char *path, const char *content)
{
    char bytes[64];
    struct reading reading = { .path = path, .into = bytes, .length = sizeof bytes };
    const enum outcome outcome = backend_read(self->kind, self->backend, &reading, self->report);

    if (outcome == DONE && !view_equal((struct view){ bytes, reading.got }, view_of(content)))
        return report_set(self->report, REFUSED, CAUSE_DAMAGED,
            "the content differs from the written content");
    return outcome;
}

static enum outcome
do_clear(struct probe *self)
{
    return change(self, REMOVE_TREE, PLACE_PROBE, NULL, NULL);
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
        backend_each(self->kind, self->backend, PLACE_PROBE, on_found, self, self->report);

    if (outcome == DONE && !self->has_found)
        return report_set(self->report, REFUSED, CAUSE_DAMAGED, "the file is not listed");
    return outcome;
}

enum act { DO_CHANGE, DO_READ, DO_LIST, DO_FLUSH };

static const struct step {
    const char *what;
    enum act act;
    enum change_kind kind;
    const char *path, *to, *content;
} steps[] = {
    { "removing an earlier test file", DO_CHANGE, REMOVE_TREE, .path = PLACE_PROBE },
    { "making a directory", DO_CHANGE, MKDIR, .path = PLACE_PROBE },
    { "writing a file", DO_CHANGE, PUT, PROBE_FILE, .content = "a probe of doctor" },
    { "reading it back", DO_READ, .path = PROBE_FILE, .content = "a probe of doctor" },
    { "overwriting it", DO_CHANGE, PUT, PROBE_FILE, .content = "another one" },
    { "reading it back again", DO_READ, .path = PROBE_FILE, .content = "another one" },
    { "renaming it", DO_CHANGE, RENAME, PROBE_FILE, .to = PROBE_RENAMED },
    { "renaming it", DO_READ, .path = PROBE_RENAMED, .content = "another one" },
    { "listing it", .act = DO_LIST },
    { "deleting it", DO_CHANGE, REMOVE, .path = PROBE_RENAMED },
    { "deleting it", DO_CHANGE, REMOVE, .path = PROBE_FILE },
    { "deleting it", DO_CHANGE, REMOVE, .path = PLACE_PROBE },
    { "flushing", .act = DO_FLUSH },
};

static const struct step instead_of_rename = { "writing a file", DO_CHANGE, PUT, PROBE_RENAMED,
    .content = "another one" };

static enum outcome
run(struct probe *self, const struct step *step)
{
    switch (step->act) {
    case DO_CHANGE: return change(self, step->kind, step->path, step->to, step->content);
    case DO_READ: return read_back(self, step->path, step->content);
    case DO_LIST: return do_list(self);
    default: return backend_flush(self->kind, self->backend, self->report);
    }
}

enum outcome
probe_backend(const struct backend_kind *kind, struct backend *backend, bool needs_rename,
    struct report *report)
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
        const bool is_replaced = steps[i].kind == RENAME && !needs_rename;
        const enum outcome outcome = run(&probe, is_replaced ? &instead_of_rename : &steps[i]);

        if (outcome == DONE)
            continue;
        report_set(report, outcome, cause.cause, "%s failed: %s", steps[i].what, cause.text);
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
    const bool loses = backend_change(kind, backend, &put, NULL, &report) != DONE ||
        (backend_describe(kind, backend, PROBE_FILE, &entry, &found, &report) == DONE &&
            !view_equal(attributes_view(&found), put.attributes));

    do_clear(&probe);
    return loses;
}
