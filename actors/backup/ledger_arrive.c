/*
 * Arrivals. An arrival is a path that was applied by state. The arrival exists until all changes
 * that the attempt may have seen on the primary are enqueued. Arrivals decide two questions.
 *
 * First, when is the waiter of a compared tree released?
 *
 * A pruned tree keeps each name that exists again on the primary. A separate change brings the new
 * content. Until then the name has the old content, which may be exactly the content to be removed.
 * So the waiter of the tree also waits for all marks that are pending in the tree at that time.
 *
 * But a change on the primary may not be enqueued yet, because the primary's answer is still in
 * transit. So the waiter stays until the primary has answered all changes that were logged before
 * the comparison ended. Then every change that the comparison may have seen is enqueued. Later
 * changes are ignored, so a wait ends under any load.
 *
 * Second, may a RENAME move the backup's files? Not if the RENAME falls into this gap. The attempt
 * by state may already have seen the result of the RENAME, and removed the files under the old
 * name.
 */

#include "actors/backup/ledger_internal.h"

#include "base/memory.h"

#include <string.h>

/* A path that was applied by state. A tree also has its waiters here. */
struct arrival {
    struct arrival *prev, *next;
    struct wait_link *links;
    uint64_t promised_seq; /* the last logged change at that time; 0: not known yet */
    char path[];
};

void
ledger_arrived(struct backup *b, const char *path, struct wait_link **links)
{
    size_t length = strlen(path);
    struct arrival *arrival = memory_new(sizeof *arrival + length + 1);

    memcpy(arrival->path, path, length + 1);
    wait_pass_on(links, &arrival->links);
    DL_APPEND(b->arrivals, arrival);
}

bool
ledger_has_arrivals(const struct backup *b, const char *path)
{
    const struct arrival *arrival;

    DL_FOREACH(b->arrivals, arrival)
    {
        if (path_overlaps(view_of(arrival->path), view_of(path)))
            return true;
    }
    return false;
}

static void
forget(struct ledger *ledger, struct backup *b, struct arrival *arrival)
{
    DL_DELETE(b->arrivals, arrival);
    wait_release(&arrival->links, ledger_index(ledger, b));
    free(arrival);
}

void
ledger_forget_arrivals(struct ledger *ledger, struct backup *b)
{
    while (b->arrivals)
        forget(ledger, b, b->arrivals);
}

void
ledger_await_arrivals(struct ledger *ledger, struct backup *b, struct wait *wait)
{
    struct arrival *arrival;

    DL_FOREACH(b->arrivals, arrival)
    {
        wait_hold(wait, ledger_index(ledger, b), &arrival->links);
    }
}

static void
wait_on(struct ledger *ledger, struct backup *b, struct arrival *arrival)
{
    for (struct wait_link *link = arrival->links; link; link = link->next) {
        ledger_hold_below(ledger, b, arrival->path, link->wait);
        if (b->has_rows || ledger_has_sleepers_in(ledger, b, arrival->path))
            ledger_hold(ledger, b, NULL, link->wait);
    }
    forget(ledger, b, arrival);
}

void
ledger_primary_is_at(struct ledger *ledger, uint64_t promised_seq, uint64_t answered_seq)
{
    for (unsigned i = 0; i < ledger->backup_count; i++) {
        struct backup *b = &ledger->backups[i];
        struct arrival *arrival, *next;

        if (b->idle_links && !b->has_rows && !b->has_sleepers)
            ledger_arrived(b, "/", &b->idle_links);
        DL_FOREACH_SAFE(b->arrivals, arrival, next)
        {
            if (arrival->promised_seq == 0)
                arrival->promised_seq = promised_seq;
            if (arrival->promised_seq <= answered_seq)
                wait_on(ledger, b, arrival);
        }
    }
}
