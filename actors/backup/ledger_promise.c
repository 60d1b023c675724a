/*
 * The journal enqueues work for a backup: new changes, changes found by recovery, and comparisons.
 */

#include "actors/backup/ledger_internal.h"

#include <string.h>

void
ledger_hold(struct ledger *ledger, struct backup *b, struct mark *mark, struct wait *wait)
{
    if (wait)
        wait_hold(wait, ledger_index(ledger, b), mark ? &mark->links : &b->idle_links);
}

void
ledger_hold_all(struct ledger *ledger, struct backup *b, struct mark *mark,
    const struct wait_link *links)
{
    for (; links; links = links->next)
        ledger_hold(ledger, b, mark, links->wait);
}

static void
promise_change(struct ledger *ledger, struct backup *b, const struct promise *p, unsigned kind,
    struct wait *wait)
{
    struct mark *old = ledger_known(ledger, b, p->path);
    bool was_exact = !old || old->state == SENT || old->is_exact;
    bool may_extend = !old || old->state == SENT || (old->kind == PUT && old->may_extend);
    struct mark *mark = ledger_mark(ledger, b, p, kind);

    if (mark) {
        mark->is_exact = was_exact;
        mark->grows = p->is_append;
        mark->may_extend = p->is_append && may_extend;
    }
    ledger_hold(ledger, b, mark, wait);
}

void
ledger_promise(struct ledger *ledger, unsigned backup, const struct promise *p, struct wait *wait)
{
    struct backup *b = &ledger->backups[backup];

    if (!ledger_takes(p->kind)) /* the backup gets new content at this path */
        catalog_held_delete(ledger->args.catalog, b->id, p->path);
    if (p->kind == RENAME)
        ledger_rename(ledger, b, p, wait);
    else
        promise_change(ledger, b, p, p->kind, wait);
}

void
ledger_promise_again(struct ledger *ledger, unsigned backup, const struct promise *p)
{
    struct backup *b = &ledger->backups[backup];

    if (p->kind == RENAME)
        ledger_rename_by_state(ledger, b, p, NULL);
    else
        promise_change(ledger, b, p,
            ledger_by_state(p->kind) | (ledger_takes(p->kind) ? REMOVES : 0), NULL);
}

void
ledger_compare(struct ledger *ledger, unsigned backup, const struct promise *p, struct wait *wait)
{
    struct backup *b = &ledger->backups[backup];
    /* After a refused removal, the tree and its pending paths remain. The root is never removed. */
    const bool removes = (ledger_takes(p->kind) || p->is_applied) && strcmp(p->path, "/") != 0;
    unsigned kind = (p->kind == REMOVE_TREE ? LAG_TREE : LAG_PATH) | (removes ? REMOVES : 0);

    /*
     * No client removed files with an empty directory, so the backup's files there stay. After a
     * refusal, the directory may still exist, and the backup may not have it yet.
     */
    if (p->kind == REMOVE_TREE && p->is_directory)
        kind = p->is_applied ? LAG_PRUNE : LAG_TREE;
    if (p->kind == RENAME)
        ledger_rename_by_state(ledger, b, p, wait);
    else
        ledger_hold(ledger, b, ledger_mark_state(ledger, b, p->path, p->seq, kind, p->size), wait);
}

void
ledger_was_applied(struct ledger *ledger, unsigned backup, const char *path, uint64_t seq)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark = ledger_find(b, path);

    if (!mark || mark->seq > seq || !mark->is_exact ||
        (mark->state != QUEUED && mark->state != RESTING) ||
        (mark->first_seq < seq && ledger_by_state(mark->kind) != LAG_PATH))
        return; /* if a tree changed more than once, an earlier change may have failed */
    ledger_unlist(b, mark);
    ledger_forget(ledger, b, mark);
    b->applied++;
}

/* Directories that become empty are removed, too, so the mark must be a barrier. */
void
ledger_prune(struct ledger *ledger, unsigned backup, const char *path, uint64_t seq)
{
    struct mark *mark =
        ledger_mark_state(ledger, &ledger->backups[backup], path, seq, LAG_PATH | REMOVES, 0);

    if (mark)
        mark->is_barrier = true;
}

void
ledger_compare_file(struct ledger *ledger, unsigned backup, const char *path, uint64_t seq,
    uint64_t size)
{
    ledger_mark_state(ledger, &ledger->backups[backup], path, seq, LAG_PATH | COMPARES, size);
}

void
ledger_resync(struct ledger *ledger, unsigned backup, const char *path, uint64_t seq)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark = ledger_mark_state(ledger, b, path, seq, LAG_TREE, 0);

    if (!mark || mark->state != QUEUED)
        return;
    ledger_unlist(b, mark); /* the findings must be known before any removal */
    ledger_enqueue(b, mark, true);
}
