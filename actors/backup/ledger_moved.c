/*
 * A file was renamed, but a backup could not follow: the backup was down, or cannot store the new
 * name. The old copy may then be the only copy on the backup. So the old name is removed only after
 * all pending changes of the new name have arrived:
 *
 *     report ──RENAME──▶ report 10:30      pending: `report 10:30`, and then `report`
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum { ROWS_SEEN = 16 };

static struct mark *
mark_state(struct ledger *ledger, struct backup *b, struct promise *p, unsigned kind)
{
    struct mark *mark = ledger_known(ledger, b, p->path);

    /* A mark by state also covers every change of the existing mark. */
    if (mark && mark->seq >= p->seq) {
        p->seq = mark->seq;
        mark->seq--;
        mark->is_exact = false; /* the lower seq may belong to another path */
    }
    mark = ledger_mark(ledger, b, p, kind);
    if (mark)
        mark->is_exact = false;
    return mark;
}

struct mark *
ledger_mark_state(struct ledger *ledger, struct backup *b, const char *path, uint64_t seq,
    unsigned kind, uint64_t size)
{
    return mark_state(ledger, b, &(struct promise){ .seq = seq, .path = path, .size = size }, kind);
}

struct mark *
ledger_mark_left(struct ledger *ledger, struct backup *b, const char *path, uint64_t seq,
    unsigned kind, const char *to)
{
    return mark_state(ledger, b, &(struct promise){ .seq = seq, .path = path, .left_for = to },
        kind);
}

struct owed_there {
    struct backup *backup;
    bool has_any;
    char *ready; /* the path of a row that is due, or NULL */
};

static void
note_row(void *context, const struct catalog_lag *row)
{
    struct owed_there *owed = context;

    owed->has_any = true;
    if (!owed->ready && row->rest_until_ms <= clock_wall_ns() / 1000000 &&
        !ledger_find(owed->backup, row->path))
        owed->ready = memory_copy(row->path, strlen(row->path));
}

/*
 * A row may be older than its mark; then the mark is the newest version. A row without a mark is
 * loaded even if memory is full, because all marks in memory may be waiting for rows.
 */
static bool
has_rows_in(struct ledger *ledger, struct backup *b, const char *path)
{
    struct owed_there owed = { .backup = b };

    if (b->has_rows || b->has_sleepers)
        catalog_lag_by_path(ledger->args.catalog, b->id, path, "", ROWS_SEEN, note_row, &owed);
    if (owed.ready)
        ledger_recall(ledger, b, owed.ready);
    free(owed.ready);
    return owed.has_any;
}

/* The end of the delay, in clock_ms(). 0: the mark need not wait. */
static uint64_t
held_until_ms(struct ledger *ledger, struct backup *b, const struct mark *left)
{
    const bool is_tree = ledger_by_state(left->kind) != LAG_PATH;
    uint64_t due_ms = clock_ms() + ledger->args.backoff_base_ms;
    struct mark *mark, *next;

    if (!left->moved_to || b->is_cache)
        return 0;
    mark = ledger_find(b, left->moved_to);
    if (mark && mark != left)
        return mark->state == RESTING && mark->due_ms > due_ms ? mark->due_ms : due_ms;
    if (has_rows_in(ledger, b, left->moved_to))
        return due_ms;
    if (!is_tree)
        return 0;
    HASH_ITER(hh, b->marks, mark, next)
    {
        if (mark != left && path_is_under(view_of(mark->path), view_of(left->moved_to)))
            return due_ms;
    }
    return 0;
}

void
ledger_is_cache(struct ledger *ledger, unsigned backup)
{
    ledger->backups[backup].is_cache = true;
}

bool
ledger_hold_back(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    const uint64_t until_ms = held_until_ms(ledger, b, mark);
    const struct mark *there;

    if (until_ms == 0)
        return false;
    mark->state = RESTING;
    mark->due_ms = until_ms;
    mark->is_held = true;
    b->has_held = true;
    there = ledger_find(b, mark->moved_to); /* dead or quarantined like the new name */
    mark->is_dead = there && there->is_dead;
    mark->is_quarantined = there && there->is_quarantined;
    b->dead += mark->is_dead;
    b->quarantined += !mark->is_dead && mark->is_quarantined;
    ledger_enqueue(b, mark, false);
    return true;
}

bool
ledger_let_go(struct ledger *ledger, struct backup *b)
{
    struct mark *mark, *next;
    bool has_held = false;

    if (!b->has_held)
        return false;
    DL_FOREACH_SAFE(b->resting, mark, next)
    {
        if (!mark->is_held)
            continue;
        has_held = true;
        if (held_until_ms(ledger, b, mark) > 0)
            continue;
        ledger_unlist(b, mark);
        mark->is_held = false;
        mark->state = QUEUED;
        ledger_enqueue(b, mark, false);
        return true;
    }
    b->has_held = has_held;
    return false;
}
