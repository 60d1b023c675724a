/*
 * Parking. Paths with a long backoff may fill the memory. Such paths are then parked in the
 * catalog, and other paths can continue.
 *
 *     dead, quarantined ──no room──▶ parked ──due, or an operator──▶ loaded
 *
 * While parked rows exist, loading skips the rows that back off. To find the rows that are due, the
 * queue scans all rows again from the start (queue_save.c). The scan also counts the parked rows
 * again, because newer changes and removals may have replaced some.
 *
 * Trees are never parked, because a change inside a tree must find the tree's item.
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum {
    PARKED_AT_ONCE = 1024,
    LOOKS = 8, /* maximum scans per quarantine_ms; each parked row has its own due time */
};

static bool
may_park(const struct item *item, uint64_t now)
{
    return (item->is_dead || item->is_quarantined) && item->due_ms > now && !item->links &&
        item->is_newest && item->kind == SYNC_PATH && !item->covers_tree;
}

static void
note_parked(struct queue *q, bool is_dead, uint64_t seq, uint64_t due_ms)
{
    q->seen_parked[is_dead]++;
    q->seen_due_ms = due_ms < q->seen_due_ms ? due_ms : q->seen_due_ms;
    q->parked_due_ms = due_ms < q->parked_due_ms ? due_ms : q->parked_due_ms;
    q->parked_seq = seq > q->parked_seq ? seq : q->parked_seq;
}

static void
park(struct queues *queues, struct queue *q, struct item *item)
{
    note_parked(q, item->is_dead, item->seq, item->due_ms);
    q->has_parked = true;
    q->parked[item->is_dead]++;
    q->spilled++;
    q->spilled_bytes += item->size;
    item->is_saved = false; /* the row stays */
    queue_unlist(q, item);
    queue_forget(queues, q, item);
}

bool
queue_make_room(struct queues *queues, struct queue *q)
{
    const uint64_t now = clock_ms();
    struct item *item, *next;
    struct report report;
    bool has_probe = false;
    unsigned count = 0;

    if (q->dead + q->quarantined == 0)
        return false;
    DL_FOREACH_SAFE(q->backing_off, item, next)
    {
        has_probe = has_probe || count == PARKED_AT_ONCE ||
            (item->cause == CAUSE_NO_SPACE && !item->is_held && !may_park(item, now));
        if (count == PARKED_AT_ONCE)
            break;
        if (!may_park(item, now))
            continue;
        item->is_dirty = true; /* the row will be the only record of the item */
        if (queue_save_item(queues, q, item, &report) != DONE)
            break; /* the next checkpoint reports the error */
        park(queues, q, item);
        count++;
    }
    if (!has_probe) /* no file can probe for space, so send the next file */
        q->no_space_bytes = 0;
    return count > 0;
}

struct item *
queue_known(struct queues *queues, struct queue *q, const char *path)
{
    struct item *item = queue_find(q, path);

    return item || !q->has_parked ? item : queue_recall(queues, q, path);
}

/* ---- waking ------------------------------------------------------------------------- */

void
queue_see_all(struct queue *q)
{
    q->is_scanning = true;
    q->seen_due_ms = UINT64_MAX;
    q->seen_parked[false] = q->seen_parked[true] = 0;
    q->loaded_seq = 0;
    q->loaded_path[0] = '\0';
}

uint64_t
queue_parked_due_ms(const struct queues *queues, const struct queue *q)
{
    const uint64_t next_look_ms = q->looked_ms + queues->args.quarantine_ms / LOOKS;

    if (!q->has_parked || q->is_scanning)
        return UINT64_MAX;
    if (q->spilled == 0) /* the parked rows are gone, or were miscounted */
        return 0;
    return q->parked_due_ms > next_look_ms ? q->parked_due_ms : next_look_ms;
}

uint64_t
queue_retry_parked(struct queues *queues, struct queue *q, const char *path)
{
    const bool is_all = *path == '\0' || strcmp(path, "/") == 0;

    if (!q->has_parked)
        return 0;
    if (!is_all)
        queue_recall(queues, q, path); /* the caller counts this path as an item that backs off */
    free(q->retried);
    q->retried = memory_copy(path, strlen(path));
    queue_see_all(q);
    return is_all ? q->parked[false] + q->parked[true] : 0;
}

static bool
is_retried(const struct queue *q, const char *path)
{
    return q->retried &&
        (*q->retried == '\0' || strcmp(path, q->retried) == 0 ||
            path_is_under(view_of(path), view_of(q->retried)));
}

bool
queue_stays_parked(struct queue *q, const struct catalog_pending *row, uint64_t due_ms)
{
    if (row->kind != SYNC_PATH || due_ms <= clock_ms() || is_retried(q, row->path))
        return false;
    if (!queue_find(q, row->path))
        note_parked(q, row->is_dead, row->seq, due_ms);
    return true;
}

/* Rows of items in flight were loaded and wrongly subtracted from the spilled rows. */
static void
count_again(struct queue *q)
{
    q->spilled = q->parked[false] + q->parked[true];
    q->promised += q->spilled;
}

void
queue_seen_all(struct queue *q)
{
    if (!q->is_scanning)
        return;
    q->is_scanning = false;
    q->looked_ms = clock_ms();
    q->parked_due_ms = q->seen_due_ms;
    q->has_parked = q->seen_due_ms < UINT64_MAX;
    memcpy(q->parked, q->seen_parked, sizeof q->parked);
    if (!q->has_parked)
        q->parked_seq = 0;
    else if (q->spilled == 0)
        count_again(q);
    queue_count_parked(q);
    free(q->retried);
    q->retried = NULL;
}

void
queue_count_parked(struct queue *q)
{
    uint64_t *parked = q->parked;

    if (parked[true] > q->spilled)
        parked[true] = q->spilled;
    if (parked[false] > q->spilled - parked[true])
        parked[false] = q->spilled - parked[true];
}

/* ---- waiters of parked rows -------------------------------------------------------------- */

struct looking {
    struct queue *backup;
    bool has_parked_row;
};

static void
look(void *context, const struct catalog_pending *row)
{
    struct looking *looking = context;

    looking->has_parked_row = looking->has_parked_row || !queue_find(looking->backup, row->path);
}

bool
queue_has_parked_in(struct queues *queues, struct queue *q, const char *path)
{
    struct looking looking = { .backup = q };

    return q->has_parked &&
        (catalog_pending_by_path(queues->args.catalog, q->id, path, "", PARKED_AT_ONCE, look,
             &looking) == PARKED_AT_ONCE ||
            looking.has_parked_row);
}

bool
queue_is_parked(struct queues *queues, struct queue *q, uint64_t seq, const char *path)
{
    return seq > 0 ? seq <= q->parked_seq : queue_has_parked_in(queues, q, path);
}
