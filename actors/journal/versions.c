/*
 * versions - records the newest change of each path of the primary, for queries.
 *
 * A removed path is forgotten. The rename of a directory counts as a change of every path in the
 * directory. A missing row only means that an answer has no seq. The rows of a very large directory
 * are therefore deleted instead of moved, which takes a twentieth of the time.
 */

#include "actors/journal/journal_internal.h"

#include <string.h>

enum {
    MOVED_MAX = 4096, /* rows; blocks the journal for about 50 ms */
    HASHED_BYTES_MIN = 1 << 20,
};

struct view
version_hash(const struct catalog_version *version)
{
    static const uint8_t unknown[CONTENT_HASH_BYTES];
    const bool is_known = memcmp(version->hash, unknown, sizeof unknown) != 0;

    return (struct view){ (const char *) version->hash, is_known ? sizeof version->hash : 0 };
}

/*
 * Only a write gives a file a hash. A RENAME brings the hash of the primary's bytes, which may be
 * damaged. When recovery repeats a change, the rows may already show later changes.
 */
static void
find_hash(struct journal *self, const struct op *op, uint8_t hash[CONTENT_HASH_BYTES])
{
    struct catalog_version old;

    if (op->kind == PUT && op->has_hash)
        memcpy(hash, op->hash, CONTENT_HASH_BYTES);
    if ((op->kind != RENAME && op->kind != CHMOD) || op->inode != 0)
        return;
    if ((catalog_version_get(self->catalog, op->path, &old) && old.seq <= op->seq) ||
        (op->to && catalog_version_get(self->catalog, op->to, &old) && old.seq == op->seq))
        if (old.size == op->size)
            memcpy(hash, old.hash, CONTENT_HASH_BYTES);
}

static void
note(struct journal *self, const char *path, const struct op *op, const uint8_t *hash)
{
    bool is_directory = op->inode != 0; /* CHMOD or RENAME; always recorded as MKDIR */
    struct catalog_version version = { .path = path,
        .seq = op->seq,
        .kind = is_directory ? MKDIR : op->kind,
        .size = op->size };
    struct report report;

    memcpy(version.hash, hash, sizeof version.hash);
    /* If the catalog cannot store the row, the next checkpoint fails with the reason. */
    catalog_version_put(self->catalog, &version, &report);
}

static void
pass_over(void *context, const struct catalog_version *version)
{
    (void) context;
    (void) version;
}

static bool
is_small_tree(struct journal *self, const char *path)
{
    return catalog_versions(self->catalog, path, "", MOVED_MAX + 1, pass_over, NULL) <= MOVED_MAX;
}

void
version_note(struct journal *self, const struct op *op)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    find_hash(self, op, hash);
    if (op->kind == RENAME && op->inode != 0 && is_small_tree(self, op->path))
        catalog_version_move(self->catalog, op->path, op->to, op->seq);
    if (op->kind == REMOVE_TREE && op->inode != 0) /* rows below belong to missing files */
        catalog_version_forget_one(self->catalog, op->path);
    else if (op->kind == REMOVE || op->kind == REMOVE_TREE || op->kind == RENAME)
        catalog_version_forget(self->catalog, op->path);
    if (op->kind == RENAME)
        note(self, op->to, op, hash);
    else if (op->kind == PUT || op->kind == MKDIR || op->kind == CHMOD)
        note(self, op->path, op, hash);
}

bool
version_pack_exact(struct journal *self, const char *path, uint64_t seq, struct body *body)
{
    struct catalog_version version;

    if (!catalog_version_get(self->catalog, path, &version) || version.seq != seq)
        return false;
    body_copy(body, version_hash(&version));
    return true;
}

void
version_pack_hash(struct journal *self, const char *path, uint64_t size, struct body *body)
{
    struct catalog_version version;

    if (size >= HASHED_BYTES_MIN && catalog_version_get(self->catalog, path, &version) &&
        version_hash(&version).length > 0)
        body_copy(body, version_hash(&version));
}
