/*
 * validate - checks a change against the current state of the primary.
 *
 * The paths are locked during the check, so the result stays true until the change is applied.
 */

#include "actors/router/router_internal.h"

#include "base/bucket/bucket.h"
#include "base/names/path.h"

#include <string.h>
#include <xxhash.h>

enum outcome
look(struct router *self, const char *path, struct entry *entry, struct report *report)
{
    enum outcome outcome;

    if (ahead_has(self, path, entry, &outcome, report))
        return outcome;
    return backend_look(self->primary_kind, self->primary, path, entry, report);
}

/* Like look(), but also sets is_odd, which tells whether the file must be written again. */
enum outcome
look_closely(struct router *self, const char *path, struct entry *entry, struct report *report)
{
    enum outcome outcome;

    if (ahead_has(self, path, entry, &outcome, report))
        return outcome;
    return backend_look_closely(self->primary_kind, self->primary, path, entry, report);
}

enum outcome
look_with_attributes(struct request *r, struct entry *entry, struct attributes *attributes,
    struct report *report)
{
    struct router *self = r->router;
    enum outcome outcome;

    if (!ahead_has(self, r->path, entry, &outcome, report))
        return backend_describe(self->primary_kind, self->primary, r->path, entry, attributes,
            report);
    ahead_attributes(self, attributes);
    return outcome;
}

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

bool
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
        outcome = look(self, above, &entry, report);
        if (outcome == DONE && !entry.is_directory)
            return word_path(report, CAUSE_NOT_A_DIRECTORY, above);
        if (outcome == DONE && r->has_claim) /* without the lock, a removal may be running */
            remember(self, above);
        if (outcome == DONE)
            return DONE;
        if (report->cause != CAUSE_NOT_FOUND && report->cause != CAUSE_NOT_A_DIRECTORY) {
            word_path(report, report->cause, above);
            return outcome;
        }
        parent = path_parent(parent);
    }
    return DONE;
}

enum outcome
read_whole(struct router *self, const char *path, uint64_t size, char *into, struct report *report)
{
    struct reading whole = { .path = path, .into = into, .length = (size_t) size };
    enum outcome outcome;

    if (size == 0)
        return DONE;
    if (ahead_has_content(self, path, size, into, &outcome, report))
        return outcome;
    return backend_read(self->primary_kind, self->primary, &whole, report);
}
