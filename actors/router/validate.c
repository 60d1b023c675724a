/*
 * validate - checks a change against the catalog.
 *
 * The paths are locked during the check, so the result stays true until the change is applied.
 * Each step is a job, because a lookup may wait (actors/catalog/files.h), and so may a read.
 */

#include "actors/router/router_internal.h"

#include "backends/shorthand.h"
#include "base/bucket/bucket.h"
#include "base/names/path.h"

#include <assert.h>
#include <string.h>

static enum outcome
run_step(struct fiber *fiber, void *router, void *arg, struct report *report)
{
    struct request *r = arg;

    (void) router, (void) report;
    r->step.fiber = fiber;
    r->step.is_suspended = false;
    (r->has_ended ? request_free : r->step.run)(r);
    return DONE;
}

void
request_run(struct request *r, void (*step)(struct request *))
{
    assert(!r->has_ended && !r->step.is_suspended);
    r->step.run = step;
    r->step.is_suspended = true;
    fiber_start(&r->router->fibers, run_step, NULL, r);
}

static struct blocking
suspend(struct request *r)
{
    r->step.is_suspended = true;
    return (struct blocking){ r->router->primary_kind, r->router->primary, r->step.fiber };
}

static enum outcome
resume(struct request *r, enum outcome outcome, struct report *report)
{
    r->step.is_suspended = false;
    return r->has_ended ? report_set(report, RETRY, CAUSE_BUSY, "the request has ended") : outcome;
}

static enum outcome
look_up(struct request *r, const char *path, struct entry *entry, struct attributes *attributes,
    struct report *report)
{
    struct file other, *file = path == r->path ? &r->step.file : &other;
    const enum outcome outcome =
        files_lookup(r->router->args->catalog, suspend(r), path, file, attributes, report);

    *entry = file->entry;
    return resume(r, outcome, report);
}

enum outcome
request_lookup(struct request *r, const char *path, struct entry *entry, struct report *report)
{
    return look_up(r, path, entry, NULL, report);
}

enum outcome
request_lookup_attributes(struct request *r, struct entry *entry, struct attributes *attributes,
    struct report *report)
{
    return look_up(r, r->path, entry, attributes, report);
}

enum outcome
request_row_attributes(struct request *r, struct attributes *attributes, struct report *report)
{
    struct catalog *catalog = r->router->args->catalog;
    struct file file;

    return resume(r, files_find(catalog, suspend(r).fiber, r->path, &file, attributes, report),
        report);
}

enum outcome
request_lookup_stored(struct request *r, struct lookup *lookup, struct report *report)
{
    return resume(r, blocking_lookup(suspend(r), lookup, report), report);
}

enum outcome
request_has_children(struct request *r, bool *has_names, struct report *report)
{
    struct children children = { .limit = 1, .has_more = true };
    struct entry entry;
    enum outcome outcome = request_lookup(r, r->path, &entry, report);

    if (outcome == DONE && !entry.is_directory)
        return report_set(report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%.400s is not a directory",
            r->path);
    while (outcome == DONE && children.has_more && children.count == 0)
        outcome = resume(r,
            files_list(r->router->args->catalog, suspend(r).fiber, r->path, &children, report),
            report);
    *has_names = children.count > 0;
    return outcome;
}

enum outcome
read_whole(struct request *r, uint64_t size, char *into, struct report *report)
{
    struct reading whole = { .path = r->path, .into = into, .length = (size_t) size };

    return size == 0 ? DONE : resume(r, blocking_read(suspend(r), &whole, report), report);
}

bool
is_unchecked(struct request *r)
{
    char byte;
    struct reading first = { .path = r->path, .into = &byte, .length = 1, .is_bounded = true };
    struct report ignored;

    if (!r->router->is_slow)
        backend_read(r->router->primary_kind, r->router->primary, &first, &ignored);
    return first.is_unchecked;
}

/* ---- parents -------------------------------------------------------------------------------- */

enum outcome
check_parents(struct request *r, const char *path, struct report *report)
{
    struct view parent = path_parent(view_of(path));
    char above[PATH_BYTES_MAX + 1];
    struct entry entry;
    enum outcome outcome;

    while (parent.length > 1) {
        memcpy(above, parent.at, parent.length);
        above[parent.length] = '\0';
        outcome = request_lookup(r, above, &entry, report);
        if (outcome == DONE && !entry.is_directory)
            return client_error_of_path(report, CAUSE_NOT_A_DIRECTORY, above);
        if (outcome == DONE)
            return DONE;
        if (!cause_is_absent(report->cause)) {
            client_error_of_path(report, report->cause, above);
            return outcome;
        }
        parent = path_parent(parent);
    }
    return DONE;
}
