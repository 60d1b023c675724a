/*
 * Can a path be stale on a backup? Yes, if any pending mark could change the path, including a mark
 * of a parent directory.
 *
 *     newest mark of a path     looked up by the path and by each parent directory
 *     older marks of a path     in flight, with a newer mark after them; searched among
 *                               the sent marks, to find the age of the oldest change
 *     RENAME marks and          checked with the renames since the oldest such mark;
 *     detached marks            every source and target of these renames is in doubt
 *     rows in the catalog       looked up like the newest mark, but only if rows exist
 *
 * A wrong "stale" only sends a read to the primary. A wrong "fresh" returns outdated content. So
 * every mark of a parent counts, even if the mark would not change the path.
 */

#include "actors/backup/ledger_internal.h"

#include <string.h>

enum { RENAMES_MAX = 1024 }; /* search limit; with more renames, every path is in doubt */

static void
add_lack(struct lack *lack, uint64_t since_ms, uint64_t seq)
{
    lack->since_ms = since_ms < lack->since_ms ? since_ms : lack->since_ms;
    lack->seq = seq < lack->seq ? seq : lack->seq;
}

static bool
is_at_or_below(const char *path, const char *tree)
{
    return strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

static bool
was_moved(const struct backup *b, const char *path)
{
    if (b->rename_count > RENAMES_MAX)
        return true;
    for (size_t i = 0; i < b->rename_count; i++)
        if (is_at_or_below(path, b->renames[i].from) || is_at_or_below(path, b->renames[i].to))
            return true;
    return false;
}

bool
ledger_is_of_path(const struct mark *mark)
{
    bool is_tree = mark->kind == REMOVE_TREE || mark->kind == LAG_PRUNE || mark->kind == LAG_TREE;

    return mark->is_exact && !is_tree;
}

/* The age is known only for a mark that has not taken over from other marks. */
static void
add_mark(struct lack *lack, const struct mark *mark)
{
    if (ledger_is_of_path(mark))
        add_lack(lack, mark->since_ms, mark->first_seq);
    else
        add_lack(lack, 0, 0);
}

static void
look_in_memory(const struct backup *b, const char *path, struct lack *lack)
{
    struct view at = view_of(path);

    for (;;) {
        const struct mark *mark;

        HASH_FIND(hh, b->marks, at.at, at.length, mark);
        if (mark)
            add_mark(lack, mark);
        if (at.length <= 1)
            return;
        at = path_parent(at);
    }
}

static void
look_at_sent(const struct backup *b, const char *path, struct lack *lack)
{
    for (const struct sent *sent = b->sent; sent; sent = sent->hh.next) {
        const struct mark *mark = sent->mark;

        if (mark && !mark->is_newest && is_at_or_below(path, mark->path))
            add_mark(lack, mark);
    }
}

/* This run does not know the age of a row, so the age counts as infinite. */
static void
look_in_catalog(const struct ledger *ledger, const struct backup *b, const char *path,
    struct lack *lack)
{
    char above[PATH_BYTES_MAX + 1];
    struct view at = view_of(path);

    snprintf(above, sizeof above, "%s", path);
    for (;;) {
        struct catalog_lag row;

        if (catalog_lag_get(ledger->args.catalog, b->id, above, &row))
            add_lack(lack, 0, 0);
        if (at.length <= 1)
            return;
        at = path_parent(at);
        above[at.length] = '\0';
    }
}

bool
ledger_lacks(struct ledger *ledger, unsigned backup, const char *path, struct lack *lack)
{
    const struct backup *b = &ledger->backups[backup];

    *lack = (struct lack){ UINT64_MAX, UINT64_MAX };
    if (b->count > 0)
        look_in_memory(b, path, lack);
    if (lack->since_ms != UINT64_MAX)
        look_at_sent(b, path, lack);
    if (b->detached > 0 && was_moved(b, path))
        add_lack(lack, 0, 0);
    if (b->has_rows || b->has_sleepers)
        look_in_catalog(ledger, b, path, lack);
    if (catalog_is_held(ledger->args.catalog, b->id, path)) /* the primary has no such file */
        add_lack(lack, 0, 0);
    return lack->since_ms != UINT64_MAX;
}

bool
ledger_is_down(const struct ledger *ledger, unsigned backup)
{
    return ledger->backups[backup].is_open;
}

/*
 * A mark or row at the path always affects the path. A parent's does only if it removes a tree, or
 * has replaced such a mark that is still in flight.
 */
static bool
covers(unsigned kind, bool removes, bool is_above)
{
    return !is_above || (removes && ledger_by_state(kind) != LAG_PATH);
}

bool
ledger_will_change(struct ledger *ledger, unsigned backup, uint64_t attempt, const char *path)
{
    struct backup *b = &ledger->backups[backup];
    char above[PATH_BYTES_MAX + 1];
    struct view at = view_of(path);
    bool is_above = false;

    if (b->detached > 0 && was_moved(b, path))
        return true;
    for (snprintf(above, sizeof above, "%s", path);; is_above = true) {
        const struct mark *mark = ledger_find(b, above);
        struct catalog_lag row;

        if (mark && (mark->state != SENT || mark->attempt != attempt) &&
            covers(mark->covers_tree ? LAG_TREE : mark->kind, mark->removes, is_above))
            return true;
        if (!mark && (b->has_rows || b->has_sleepers) &&
            catalog_lag_get(ledger->args.catalog, b->id, above, &row) &&
            covers(row.kind, row.removes, is_above))
            return true;
        if (at.length <= 1)
            return false;
        at = path_parent(at);
        above[at.length] = '\0';
    }
}
