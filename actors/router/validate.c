/*
 * validate - checks a change against the current state of the primary.
 *
 * The paths are locked during the check, so the result stays true until the change is applied.
 *
 * An object store answers slowly. So each step that looks at such a primary is a job in a fiber,
 * and many requests wait for the primary at once.
 */

#include "actors/router/router_internal.h"

#include "base/bucket/bucket.h"
#include "base/names/path.h"

#include <string.h>
#include <xxhash.h>

enum { PROBED_NAMES = 16 };

static enum outcome
run_step(struct fiber *fiber, void *router, void *arg, struct report *report)
{
    struct request *r = arg;

    (void) router, (void) report;
    r->fiber = fiber;
    r->is_suspended = false;
    (r->has_ended ? request_free : r->step)(r);
    return DONE;
}

void
request_run(struct request *r, void (*step)(struct request *))
{
    r->step = step;
    r->is_suspended = true;
    fiber_start(&r->router->fibers, run_step, NULL, r);
}

static struct blocking
suspend(struct request *r)
{
    r->is_suspended = true;
    return (struct blocking){ r->router->primary_kind, r->router->primary, r->fiber };
}

static enum outcome
resume(struct request *r, enum outcome outcome, struct report *report)
{
    r->is_suspended = false;
    return r->has_ended ? report_set(report, RETRY, CAUSE_BUSY, "the request has ended") : outcome;
}

static enum outcome
look_up(struct request *r, struct lookup lookup, struct entry *entry, struct report *report)
{
    const enum outcome outcome = resume(r, blocking_lookup(suspend(r), &lookup, report), report);

    *entry = lookup.entry;
    return outcome;
}

enum outcome
look(struct request *r, const char *path, struct entry *entry, struct report *report)
{
    return look_up(r, (struct lookup){ .path = path }, entry, report);
}

enum outcome
look_closely(struct request *r, struct entry *entry, struct report *report)
{
    return look_up(r, (struct lookup){ .path = r->path, .wants_odd = true }, entry, report);
}

enum outcome
look_with_attributes(struct request *r, struct entry *entry, struct attributes *attributes,
    struct report *report)
{
    return look_up(r, (struct lookup){ .path = r->path, .attributes = attributes }, entry, report);
}

enum outcome
look_for_names(struct request *r, bool *has_names, struct report *report)
{
    const struct listing listing = { .path = r->path, .limit = PROBED_NAMES, .is_sample = true };
    struct names names = { 0 };
    const enum outcome outcome = blocking_list(suspend(r), &listing, &names, report);

    *has_names = names.has_more;
    for (size_t i = 0; i < names.count; i++)
        *has_names |= !name_is_internal(view_of(names.at[i].name), false);
    names_free(&names);
    return resume(r, outcome, report);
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
    struct reading first = { .path = r->path, .into = &byte, .length = 1, .is_hasty = true };
    struct report untold;

    return !r->router->is_slow &&
        backend_read(r->router->primary_kind, r->router->primary, &first, &untold) == DONE &&
        first.is_unchecked;
}

/* ---- parents -------------------------------------------------------------------------------- */

/*
 * In an object store, the check for a directory takes three requests. Known directories are
 * therefore cached until a directory is removed or moved; only this server changes the primary.
 * Without directory markers there is no cache, because a directory also disappears with its last
 * file.
 */
static uint64_t *
slot_of(struct router *self, const char *directory, uint64_t *hash)
{
    *hash = XXH3_64bits(directory, strlen(directory));
    return &self->directories[*hash % DIRECTORIES_REMEMBERED];
}

static void
remember(struct router *self, const char *directory)
{
    const struct bucket *bucket = self->args->primary.bucket;
    uint64_t hash, *slot = slot_of(self, directory, &hash);

    if (bucket && bucket->marker != MARKER_NONE)
        *slot = hash;
}

static bool
directory_is_known(struct router *self, const char *directory)
{
    uint64_t hash, *slot = slot_of(self, directory, &hash);

    return *slot == hash;
}

void
directories_forget(struct router *self)
{
    memset(self->directories, 0, sizeof self->directories);
}

enum outcome
parents_fit(struct request *r, const char *path, struct report *report)
{
    struct router *self = r->router;
    struct view parent = path_parent(view_of(path));
    char above[PATH_BYTES_MAX + 1];
    struct entry entry;
    enum outcome outcome;

    while (parent.length > 1) {
        memcpy(above, parent.at, parent.length);
        above[parent.length] = '\0';
        if (directory_is_known(self, above))
            return DONE;
        outcome = look(r, above, &entry, report);
        if (outcome == DONE && !entry.is_directory)
            return client_error_of_path(report, CAUSE_NOT_A_DIRECTORY, above);
        if (outcome == DONE && r->has_lock) /* without the lock, a removal may be running */
            remember(self, above);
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
