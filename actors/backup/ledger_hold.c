/*
 * Waiters: how they are attached to marks, and handed over to the next ledger.
 *
 * The handover names a mark by the paths under which the mark is saved (ledger_save.c). The next
 * ledger finds the mark under these paths. After a clean stop no arrivals (ledger_arrive.c) exist,
 * because the primary has answered all changes.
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

struct telling {
    struct backup *backup;
    void (*each)(void *context, struct wait *, const char *path);
    void *context;
};

static void
tell(const struct telling *telling, const struct wait_link *links, const char *path)
{
    for (const struct wait_link *link = links; link; link = link->next)
        telling->each(telling->context, link->wait, path);
}

static void
tell_mark(void *context, struct mark *mark)
{
    const struct telling *telling = context;
    const char *ends[] = { mark->path, mark->kind == RENAME ? mark->to : NULL };

    for (int i = 0; i < 2 && mark->links && ends[i]; i++) {
        char *now = ledger_by_now(telling->backup, mark, ends[i]);

        tell(telling, mark->links, now);
        if (strcmp(now, ends[i]) != 0 && i == 0 && ends[1])
            tell(telling, mark->links, ends[i]);
        free(now);
    }
}

void
ledger_each_hold(struct ledger *ledger, unsigned backup,
    void (*each)(void *context, struct wait *, const char *path), void *context)
{
    struct backup *b = &ledger->backups[backup];
    struct telling telling = { b, each, context };

    ledger_each_mark(b, tell_mark, &telling);
    tell(&telling, b->idle_links, "");
}

/* The mark of the path, or of a parent tree that is to be compared or removed; or NULL. */
static struct mark *
find_owed(struct ledger *ledger, struct backup *b, const char *path)
{
    struct mark *mark = ledger_recall(ledger, b, path);
    struct view at = view_of(path);

    while (!mark && at.length > 1) {
        char *above;

        at = path_parent(at);
        above = view_dup(at);
        mark = ledger_recall(ledger, b, above);
        if (mark && mark->kind != LAG_TREE && mark->kind != LAG_PRUNE)
            mark = NULL;
        free(above);
    }
    return mark;
}

void
ledger_hold_again(struct ledger *ledger, unsigned backup, struct wait *wait, const char *path)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark;

    if (*path == '\0') {
        ledger_hold(ledger, b, NULL, wait);
        return;
    }
    mark = find_owed(ledger, b, path);
    if (mark)
        ledger_hold(ledger, b, mark, wait);
}
