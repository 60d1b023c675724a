/*
 * Arrivals. An arrival is a path that was applied by state. The arrival exists until all changes
 * that the attempt may have seen on the primary are enqueued. Arrivals decide two questions.
 *
 * First, when is the waiter of a compared tree released?
 *
 * A pruned tree keeps each name that exists again on the primary. A separate change brings the new
 * content. Until then the name has the old content, which may be exactly the content to be removed.
 * So the waiter of the tree also waits for all items that are pending in the tree at that time.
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

#include "actors/backup/queue_internal.h"

#include "base/memory.h"

#include <string.h>

/* A path that was applied by state. A tree also has its waiters here. */
struct arrival {
    struct arrival *prev, *next;
    struct wait_link *links;
    uint64_t logged_seq; /* the last logged change at that time; 0: not known yet */
    char path[];
};

void
queue_arrived(struct queue *q, const char *path, struct wait_link **links)
{
    size_t length = strlen(path);
    struct arrival *arrival = memory_new(sizeof *arrival + length + 1);

    memcpy(arrival->path, path, length + 1);
    wait_pass_on(links, &arrival->links);
    DL_APPEND(q->arrivals, arrival);
}

bool
queue_has_arrivals(const struct queue *q, const char *path)
{
    const struct arrival *arrival;

    DL_FOREACH(q->arrivals, arrival)
    {
        if (path_overlaps(view_of(arrival->path), view_of(path)))
            return true;
    }
    return false;
}

static void
forget(struct queues *queues, struct queue *q, struct arrival *arrival)
{
    DL_DELETE(q->arrivals, arrival);
    wait_release(&arrival->links, queue_index(queues, q));
    free(arrival);
}

void
queue_forget_arrivals(struct queues *queues, struct queue *q)
{
    while (q->arrivals)
        forget(queues, q, q->arrivals);
}

void
queue_await_arrivals(struct queues *queues, struct queue *q, struct wait *wait)
{
    struct arrival *arrival;

    DL_FOREACH(q->arrivals, arrival)
    {
        wait_hold(wait, queue_index(queues, q), &arrival->links);
    }
}

static void
wait_on(struct queues *queues, struct queue *q, struct arrival *arrival)
{
    for (struct wait_link *link = arrival->links; link; link = link->next) {
        queue_hold_below(queues, q, arrival->path, link->wait);
        if (q->has_rows || queue_has_parked_in(queues, q, arrival->path))
            queue_hold(queues, q, NULL, link->wait);
    }
    forget(queues, q, arrival);
}

void
queues_primary_is_at(struct queues *queues, uint64_t logged_seq, uint64_t answered_seq)
{
    for (unsigned i = 0; i < queues->backup_count; i++) {
        struct queue *q = &queues->of[i];
        struct arrival *arrival, *next;

        if (q->idle_links && !q->has_rows && !q->has_parked)
            queue_arrived(q, "/", &q->idle_links);
        DL_FOREACH_SAFE(q->arrivals, arrival, next)
        {
            if (arrival->logged_seq == 0)
                arrival->logged_seq = logged_seq;
            if (arrival->logged_seq <= answered_seq)
                wait_on(queues, q, arrival);
        }
    }
}
