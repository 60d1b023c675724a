/*
 * edits - keeps a replay from destroying what another program has written.
 *
 * A replay writes and removes files whatever they contain, because a crash may have torn them. So
 * we first look at each file that it will replace, extend or remove. The file is ours if
 *
 *     1. it has the time of a version that may lie at its path; or
 *     2. it has the hash of such a version; or
 *     3. it is a torn write: each of its bytes is zero, or is the byte that the records put there.
 *
 * Any other file is set aside. We set a file's time right after its bytes, so the first rule covers
 * almost every file, at the cost of a lookup. Only a crash between those two calls, or a power cut
 * that keeps one without the other, makes us read a file.
 *
 * A power cut may undo a rename, but keep what was written under the new name, or the reverse. So
 * we follow each file through its renames, and expect any of its versions under any of its names.
 *
 * The version from before the records is in the path's row, unless the checkpoint has already
 * caught a later change. Then we know only that this version is older than that change, and so we
 * accept any file with an earlier time.
 *
 * We do not look at a bucket, where each lookup is a request, nor at a standby's copy.
 */

#include "actors/journal/replay/replay_internal.h"

#include "actors/journal/primary/primary.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/verification.h"
#include "backends/place/walk.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum { PIECE_BYTES = 64 << 10 };

struct version {
    struct version *prev, *next;
    const struct op *op;
};

/* The life of one file, from a whole write or from the checkpoint on. */
struct file {
    struct file *next;
    const char *origin;       /* the path that had the file at the checkpoint; or NULL */
    struct version *versions; /* oldest first */
};

struct tenant {
    struct tenant *next;
    struct file *file;
};

struct recorded_path {
    UT_hash_handle hh;
    char *path;
    struct tenant *tenants; /* the files that have had this path, newest first */
    bool is_overwritten;    /* by the replay */
    bool is_cleared;        /* the replay also removes a directory here */
};

struct edits {
    struct journal *journal;
    struct blocking stored; /* the primary, without decryption */
    uint64_t flushed_seq;   /* the primary has all changes up to this one */
    struct recorded_path *paths;
    struct file *files;
    char found[PIECE_BYTES], staged[PIECE_BYTES];
};

/* ---- the files of the records --------------------------------------------------------------- */

static void
add_tenant(struct recorded_path *path, struct file *file)
{
    struct tenant *tenant = memory_new(sizeof *tenant);

    tenant->file = file;
    LL_PREPEND(path->tenants, tenant);
}

static struct file *
file_new(struct edits *self, const char *origin)
{
    struct file *file = memory_new(sizeof *file);

    file->origin = origin;
    LL_PREPEND(self->files, file);
    return file;
}

static struct recorded_path *
find_path(const struct edits *self, struct view path)
{
    struct recorded_path *found;

    HASH_FIND(hh, self->paths, path.at, path.length, found);
    return found;
}

static struct recorded_path *
add_path(struct edits *self, struct view path)
{
    struct recorded_path *found = find_path(self, path);

    if (found)
        return found;
    found = memory_new(sizeof *found);
    found->path = view_dup(path);
    add_tenant(found, file_new(self, found->path));
    HASH_ADD_KEYPTR(hh, self->paths, found->path, path.length, found);
    return found;
}

/* A change also removes a file that is in the way of one of its parents. */
static void
mark_overwritten(struct edits *self, struct recorded_path *path)
{
    while (!path->is_overwritten && path->path[1]) {
        path->is_overwritten = true;
        path = add_path(self, path_parent(view_of(path->path)));
    }
}

static void
add_record(struct edits *self, const struct logged_change *logged)
{
    const struct op *op = logged->op;
    struct recorded_path *path = add_path(self, view_of(op->path));
    struct recorded_path *to = op->to ? add_path(self, view_of(op->to)) : path;
    struct version *version;

    if (logged->is_aborted)
        return;
    if (op->kind != CHMOD) {
        mark_overwritten(self, path);
        mark_overwritten(self, to);
    }
    if (op->kind != CHMOD && op->kind != MKDIR)
        path->is_cleared = to->is_cleared = true;
    if (op->kind == PUT && !op->is_tail)
        add_tenant(path, file_new(self, NULL));
    if (op->to)
        add_tenant(to, path->tenants->file);
    version = memory_new(sizeof *version);
    version->op = op;
    DL_APPEND(path->tenants->file->versions, version);
}

static void
edits_free(struct edits *self)
{
    struct recorded_path *path, *next_path;
    struct version *version, *next_version;
    struct tenant *tenant, *next_tenant;
    struct file *file, *next_file;

    HASH_ITER(hh, self->paths, path, next_path)
    {
        HASH_DEL(self->paths, path);
        LL_FOREACH_SAFE(path->tenants, tenant, next_tenant)
        {
            free(tenant);
        }
        free(path->path);
        free(path);
    }
    LL_FOREACH_SAFE(self->files, file, next_file)
    {
        DL_FOREACH_SAFE(file->versions, version, next_version)
        {
            free(version);
        }
        free(file);
    }
    free(self);
}

/* ---- whole versions ------------------------------------------------------------------------- */

/* Return true if the path's row allows a file with this time, or with this hash unless it is NULL. */
static bool
fits_row(const struct edits *self, const char *path, uint64_t mtime_ns, const uint8_t *hash)
{
    struct catalog_row row;
    const bool exists = catalog_row_get(self->journal->catalog, path, &row);
    const bool is_ahead = row.seq > self->flushed_seq || row.is_uncertain;
    /* A client may give a file a time in the future, but an editor does not. */
    const bool is_recent =
        !mtime_is_before(mtime_ns, row.changed_ns) && !mtime_is_before(clock_wall_ns(), mtime_ns);

    if (hash)
        return exists && memcmp(row.hash, hash, sizeof row.hash) == 0;
    return (exists && mtime_is_near(mtime_ns, row.mtime_ns)) || (is_ahead && !is_recent);
}

/* Return true if one of the files has had this time, or this hash unless it is NULL. */
static bool
is_version(const struct edits *self, const struct tenant *tenant, uint64_t mtime_ns,
    const uint8_t *hash)
{
    for (; tenant; tenant = tenant->next) {
        for (const struct version *v = tenant->file->versions; v; v = v->next)
            if (hash ? memcmp(v->op->hash, hash, sizeof v->op->hash) == 0
                     : mtime_is_near(mtime_ns, v->op->mtime_ns))
                return true;
        if (tenant->file->origin && fits_row(self, tenant->file->origin, mtime_ns, hash))
            return true;
    }
    return false;
}

static bool
has_recorded_content(const struct edits *self, const char *path, const struct tenant *tenants)
{
    struct verification copy = { .path = path };
    uint8_t hash[CONTENT_HASH_BYTES];
    struct report ignored;
    const bool is_readable = verify_copy(primary_place(self->journal, NULL), &copy,
                                 &(struct fingerprint){ .size = 0 }, &ignored) == DONE;

    if (is_readable)
        content_hash_result(copy.hash, hash);
    verification_fini(&copy);
    return is_readable && is_version(self, tenants, 0, hash);
}

/* ---- torn writes ---------------------------------------------------------------------------- */

/* Read the next piece of the bytes from `offset` up to `end`. An empty view is a failure. */
static struct view
read_piece(const struct edits *self, const char *path, uint64_t offset, uint64_t end, char *into)
{
    struct reading reading = { .path = path,
        .offset = offset,
        .into = into,
        .length = (size_t) MIN(end - offset, PIECE_BYTES),
        .shows_damage = true };
    struct report ignored;
    const bool is_whole =
        blocking_read(self->stored, &reading, &ignored) == DONE && reading.got == reading.length;

    return (struct view){ into, is_whole ? reading.got : 0 };
}

/* Return true if the file's bytes from `begin` up to `end` are zeros, or what the record writes. */
static bool
is_part_of(struct edits *self, const char *path, const struct op *op, uint64_t begin, uint64_t end)
{
    for (uint64_t at = begin; at < end;) {
        const struct view found = read_piece(self, path, at, end, self->found);
        const struct view written = op->stage
            ? read_piece(self, op->stage, at - begin, end - begin, self->staged)
            : view_after(body_view(&op->body), (size_t) (at - begin));

        if (found.length == 0 || written.length < found.length)
            return false;
        for (size_t i = 0; i < found.length; i++)
            if (found.at[i] != 0 && found.at[i] != written.at[i])
                return false;
        at += found.length;
    }
    return true;
}

static void
hash_start(struct edits *self, const char *path, uint64_t size, struct content_hash *hash)
{
    for (uint64_t at = 0; at < size; at += PIECE_BYTES) {
        const struct view piece = read_piece(self, path, at, size, self->found);

        content_hash_add(hash, piece.at, piece.length);
    }
}

/* Return true if the file's first bytes are the ones that the append has built on. */
static bool
has_prefix(struct edits *self, const char *path, const struct op *append, uint64_t prefix_bytes)
{
    struct content_hash *hash = content_hash_new();
    bool is_right;

    hash_start(self, path, prefix_bytes, hash);
    hash_start(self, append->stage, append->size - prefix_bytes, hash);
    is_right = content_hash_is(hash, append->hash);
    content_hash_free(&hash);
    return is_right;
}

/* Return the offset at which the append begins; UINT64_MAX if its stage is gone. */
static uint64_t
prefix_bytes_of(const struct edits *self, const struct op *append)
{
    struct lookup tail = { .path = append->stage };
    struct report ignored;

    if (blocking_lookup(self->stored, &tail, &ignored) != DONE || tail.entry.size > append->size)
        return UINT64_MAX;
    return append->size - tail.entry.size;
}

/*
 * Return true if the `size` bytes at the path are what a crash has left of this file's writes. Only
 * the body of a record and an append can be torn, because a stage is durable before its record.
 */
static bool
is_torn(struct edits *self, const char *path, uint64_t size, const struct file *file)
{
    uint64_t explained = 0; /* bytes from the start */
    bool has_tried_prefix = false;

    for (const struct version *v = file->versions; v && explained < size; v = v->next) {
        const struct op *op = v->op;
        const uint64_t begin = op->is_tail ? prefix_bytes_of(self, op) : 0;
        const uint64_t end = MIN(size, op->is_tail ? op->size : body_view(&op->body).length);

        if (op->is_tail && explained < begin && begin <= size && !has_tried_prefix) {
            explained = has_prefix(self, path, op, begin) ? begin : 0;
            has_tried_prefix = true;
        }
        if (begin <= explained && explained < end && is_part_of(self, path, op, begin, end))
            explained = end;
    }
    return explained == size;
}

/* ---- the primary's files -------------------------------------------------------------------- */

static bool
is_ours(struct edits *self, const char *path, const struct entry *entry)
{
    const struct recorded_path *recorded = find_path(self, view_of(path));
    const struct tenant unchanged = { .file = &(struct file){ .origin = path } };
    const struct tenant *tenants = recorded ? recorded->tenants : &unchanged;

    if (is_version(self, tenants, entry->mtime_ns, NULL))
        return true;
    for (const struct tenant *tenant = tenants; tenant; tenant = tenant->next)
        if (is_torn(self, path, entry->size, tenant->file))
            return true;
    return has_recorded_content(self, path, tenants);
}

static enum outcome
check_file(struct edits *self, const char *path, const struct entry *entry, struct report *report)
{
    struct journal *journal = self->journal;
    struct step step = { .path = path, .place = primary_place(journal, NULL), .journal = journal };
    const enum outcome outcome = is_ours(self, path, entry) ? DONE : step_set_aside(journal, &step);

    free(step.text);
    if (outcome != DONE)
        *report = step.report;
    return outcome;
}

/* Check the files of a tree, apart from those that get a check of their own. */
static enum outcome
check_tree(struct edits *self, const char *top, struct report *report)
{
    enum outcome outcome = DONE;
    struct walk walk;

    walk_init(&walk, self->stored.kind, self->stored.backend, top);
    walk.reports_denied = true;
    for (enum walk_step step = walk_next(&walk); outcome == DONE && step <= WALK_DENIED;
         step = walk_next(&walk)) {
        const struct recorded_path *recorded = find_path(self, view_of(walk.path));

        if (step == WALK_DENIED)
            continue;
        if (recorded && walk.entry.is_directory && recorded->is_cleared)
            walk_prune(&walk);
        else if (!walk.entry.is_directory && !(recorded && recorded->is_overwritten))
            outcome = check_file(self, walk.path, &walk.entry, report);
    }
    if (outcome == DONE && walk.outcome == RETRY) {
        outcome = RETRY;
        *report = walk.report;
    }
    walk_fini(&walk);
    return outcome;
}

static enum outcome
check_path(struct edits *self, const struct recorded_path *recorded, struct report *report)
{
    struct lookup found = { .path = recorded->path };
    const enum outcome outcome = blocking_lookup(self->stored, &found, report);

    if (outcome != DONE)
        return outcome == RETRY ? RETRY : DONE;
    if (!found.entry.is_directory)
        return check_file(self, found.path, &found.entry, report);
    return recorded->is_cleared ? check_tree(self, found.path, report) : DONE;
}

enum outcome
edits_set_aside(struct journal *journal, const struct logged_change *first, struct report *report)
{
    enum outcome outcome = DONE;
    struct edits *self;

    if (!primary_is_atomic(journal))
        return DONE;
    self = memory_new(sizeof *self);
    self->journal = journal;
    self->stored = encrypted_unwrap(primary_place(journal, NULL));
    self->flushed_seq = first->seq - 1;
    for (const struct logged_change *logged = first; logged; logged = logged->hh.next)
        if (!logged->op->leader_row.is_from_leader)
            add_record(self, logged);
    for (const struct recorded_path *at = self->paths; at && outcome == DONE; at = at->hh.next)
        if (at->is_overwritten && !path_is_internal(view_of(at->path)))
            outcome = check_path(self, at, report);
    edits_free(self);
    return outcome;
}
