#include "actors/backup/wait.h"

#include "base/memory.h"

#include <utlist.h>

struct wait *
wait_new(unsigned backups, uint64_t request, uint64_t seq, uint64_t targets)
{
    struct wait *wait = memory_new(sizeof *wait + backups * sizeof *wait->backup);

    wait->request = request;
    wait->seq = seq;
    wait->targets = targets;
    wait->deadline_ms = UINT64_MAX;
    return wait;
}

static void
link_free(struct wait_link *link)
{
    *link->place = link->next;
    if (link->next)
        link->next->place = link->place;
    DL_DELETE2(link->wait->links, link, wait_prev, wait_next);
    free(link);
}

void
wait_free(struct wait *wait)
{
    while (wait->links)
        link_free(wait->links);
    for (unsigned b = 0; b < WAIT_BACKUPS_MAX; b++)
        if ((wait->targets | wait->excluded) & (UINT64_C(1) << b))
            free(wait->backup[b].reason);
    free(wait->path);
    free(wait);
}

uint64_t
wait_required(uint64_t acks, uint64_t targets)
{
    uint64_t eligible = (uint64_t) __builtin_popcountll(targets);

    return acks < eligible || eligible == 0 ? acks : eligible;
}

uint64_t
set_renumber(uint64_t set, const unsigned was[], unsigned backups)
{
    uint64_t renumbered = 0;

    for (unsigned b = 0; b < backups; b++)
        if (was[b] < WAIT_BACKUPS_MAX)
            renumbered |= (set >> was[b] & 1) << b;
    return renumbered;
}

struct wait *
wait_renumber(struct wait *old, const unsigned was[], unsigned backups)
{
    struct wait *wait = wait_new(backups, 0, 0, 0);

    *wait = *old;
    wait->targets = set_renumber(old->targets, was, backups);
    wait->excluded = set_renumber(old->excluded, was, backups);
    wait->pending = set_renumber(old->pending, was, backups);
    wait->hopeless = set_renumber(old->hopeless, was, backups);
    for (unsigned b = 0; b < backups; b++) {
        if (!((wait->targets | wait->excluded) >> b & 1))
            continue;
        wait->backup[b] = old->backup[was[b]];
        old->backup[was[b]].reason = NULL;
    }
    for (struct wait_link *link = wait->links; link; link = link->wait_next)
        link->wait = wait;
    old->links = NULL;
    old->path = NULL;
    wait_free(old);
    return wait;
}

const char *
wait_reason(const struct wait *wait, unsigned backup)
{
    const struct wait_backup *b = &wait->backup[backup];

    return b->rule ? b->rule : b->reason ? b->reason : "";
}

uint64_t
wait_acked(const struct wait *wait)
{
    return (uint64_t) __builtin_popcountll(wait->targets & ~wait->pending);
}

bool
wait_is_met(const struct wait *wait)
{
    return wait_acked(wait) >= wait->required;
}

bool
wait_can_end(const struct wait *wait)
{
    return wait->hopeless == 0 ||
        (uint64_t) __builtin_popcountll(wait->targets & ~wait->hopeless) >= wait->required;
}

static void
find_hope(struct wait *wait, unsigned backup)
{
    const struct wait_backup *b = &wait->backup[backup];
    const uint64_t set = UINT64_C(1) << backup;

    if (b->links > 0 && b->refused == b->links)
        wait->hopeless |= set;
    else
        wait->hopeless &= ~set;
}

void
wait_hold(struct wait *wait, unsigned backup, struct wait_link **links)
{
    struct wait_link *link = memory_new(sizeof *link);

    link->wait = wait;
    link->next = *links;
    link->place = links;
    if (link->next)
        link->next->place = &link->next;
    *links = link;
    DL_APPEND2(wait->links, link, wait_prev, wait_next);
    wait->backup[backup].links++;
    wait->pending |= UINT64_C(1) << backup;
    find_hope(wait, backup);
}

void
wait_release(struct wait_link **links, unsigned backup)
{
    while (*links) {
        struct wait *wait = (*links)->wait;

        wait->backup[backup].refused -= (*links)->is_refused;
        if (--wait->backup[backup].links == 0)
            wait->pending &= ~(UINT64_C(1) << backup);
        find_hope(wait, backup);
        link_free(*links);
    }
}

/* Only another name or size would help. No repair of the backup can remove these causes. */
static bool
is_for_good(enum cause cause)
{
    return cause == CAUSE_INVALID_PATH || cause == CAUSE_TOO_LARGE || cause == CAUSE_UNSUPPORTED;
}

void
wait_blame(struct wait_link *links, unsigned backup, enum cause cause, struct view reason)
{
    for (; links; links = links->next) {
        struct wait_backup *b = &links->wait->backup[backup];

        b->cause = cause;
        free(b->reason);
        b->reason = view_dup(reason);
        b->refused -= links->is_refused;
        links->is_refused = is_for_good(cause);
        b->refused += links->is_refused;
        find_hope(links->wait, backup);
    }
}

void
wait_pass_on(struct wait_link **from, struct wait_link **to)
{
    struct wait_link **last = from;

    if (!*from)
        return;
    while (*last)
        last = &(*last)->next;
    *last = *to;
    if (*to)
        (*to)->place = last;
    *to = *from;
    (*to)->place = to;
    *from = NULL;
}
