/*
 * Paths that a backup has given up for long, when there are so many that memory
 * has room for nothing else: they sleep in the catalog, and others go on.
 *
 *     dead, quarantined ──no room──▶ asleep ──its time, or an operator──▶ loaded
 *
 * Rows that rest are passed over while there are sleepers.  To wake those whose
 * time has come, all rows are gone through again (ledger_save.c), from the first one on;
 * then they are counted, too: newer changes and removals have taken some over meanwhile.
 *
 * Trees do not sleep: a change in one has to know of it.
 */

#include "actors/ledger_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum {
    SLEEPERS_AT_ONCE = 1024,
    LOOKS = 8, /* at all rows, at most, while one rests: each has a time of its own */
};

static bool
may_sleep(const struct mark *mark, uint64_t now)
{
    return (mark->is_dead || mark->is_quarantined) && mark->due_ms > now && !mark->links &&
        mark->is_newest && mark->kind == LAG_PATH && !mark->covers_tree;
}

static void
note_sleeper(struct backup *b, bool is_dead, uint64_t seq, uint64_t due_ms)
{
    b->seen_sleepers[is_dead]++;
    b->seen_due_ms = due_ms < b->seen_due_ms ? due_ms : b->seen_due_ms;
    b->sleep_due_ms = due_ms < b->sleep_due_ms ? due_ms : b->sleep_due_ms;
    b->slept_seq = seq > b->slept_seq ? seq : b->slept_seq;
}

static void
put_to_sleep(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    note_sleeper(b, mark->is_dead, mark->seq, mark->due_ms);
    b->has_sleepers = true;
    b->sleepers[mark->is_dead]++;
    b->spilled++;
    b->spilled_bytes += mark->size;
    mark->is_saved = false; /* the row stays */
    ledger_unlist(b, mark);
    ledger_forget(ledger, b, mark);
}

bool
ledger_make_room(struct ledger *ledger, struct backup *b)
{
    const uint64_t now = clock_ms();
    struct mark *mark, *next;
    struct report report;
    bool has_probe = false;
    unsigned count = 0;

    if (b->dead + b->quarantined == 0)
        return false;
    DL_FOREACH_SAFE(b->resting, mark, next)
    {
        has_probe = has_probe || count == SLEEPERS_AT_ONCE ||
            (mark->cause == CAUSE_NO_SPACE && !mark->is_held && !may_sleep(mark, now));
        if (count == SLEEPERS_AT_ONCE)
            break;
        if (!may_sleep(mark, now))
            continue;
        mark->is_dirty = true; /* nobody else knows of it by then */
        if (ledger_save_mark(ledger, b, mark, &report) != DONE)
            break; /* the next checkpoint says so */
        put_to_sleep(ledger, b, mark);
        count++;
    }
    if (!has_probe) /* of the files that found no space: so the next file is sent */
        b->no_space_bytes = 0;
    return count > 0;
}

struct mark *
ledger_known(struct ledger *ledger, struct backup *b, const char *path)
{
    struct mark *mark = ledger_find(b, path);

    return mark || !b->has_sleepers ? mark : ledger_recall(ledger, b, path);
}

/* ---- waking ------------------------------------------------------------------------- */

void
ledger_see_all(struct backup *b)
{
    b->is_waking = true;
    b->seen_due_ms = UINT64_MAX;
    b->seen_sleepers[false] = b->seen_sleepers[true] = 0;
    b->loaded_seq = 0;
    b->loaded_path[0] = '\0';
}

uint64_t
ledger_wake_ms(const struct ledger *ledger, const struct backup *b)
{
    const uint64_t next_look_ms = b->looked_ms + ledger->args.quarantine_ms / LOOKS;

    if (!b->has_sleepers || b->is_waking)
        return UINT64_MAX;
    if (b->spilled == 0) /* they are gone, or others were taken for them */
        return 0;
    return b->sleep_due_ms > next_look_ms ? b->sleep_due_ms : next_look_ms;
}

uint64_t
ledger_wake_all(struct ledger *ledger, struct backup *b, const char *path)
{
    const bool is_all = *path == '\0' || strcmp(path, "/") == 0;

    if (!b->has_sleepers)
        return 0;
    if (!is_all)
        ledger_recall(ledger, b, path); /* and is told as one that rests in memory */
    free(b->woken);
    b->woken = memory_copy(path, strlen(path));
    ledger_see_all(b);
    return is_all ? b->sleepers[false] + b->sleepers[true] : 0;
}

static bool
is_woken(const struct backup *b, const char *path)
{
    return b->woken &&
        (*b->woken == '\0' || strcmp(path, b->woken) == 0 ||
            path_is_under(view_of(path), view_of(b->woken)));
}

bool
ledger_sleeps_on(struct backup *b, const struct catalog_lag *row, uint64_t due_ms)
{
    if (row->kind != LAG_PATH || due_ms <= clock_ms() || is_woken(b, row->path))
        return false;
    if (!ledger_find(b, row->path))
        note_sleeper(b, row->is_dead, row->seq, due_ms);
    return true;
}

/* Rows of marks under way were loaded, and counted as if they had been spilled. */
static void
count_again(struct backup *b)
{
    b->spilled = b->sleepers[false] + b->sleepers[true];
    b->promised += b->spilled;
}

void
ledger_seen_all(struct backup *b)
{
    if (!b->is_waking)
        return;
    b->is_waking = false;
    b->looked_ms = clock_ms();
    b->sleep_due_ms = b->seen_due_ms;
    b->has_sleepers = b->seen_due_ms < UINT64_MAX;
    memcpy(b->sleepers, b->seen_sleepers, sizeof b->sleepers);
    if (!b->has_sleepers)
        b->slept_seq = 0;
    else if (b->spilled == 0)
        count_again(b);
    ledger_count_sleepers(b);
    free(b->woken);
    b->woken = NULL;
}

void
ledger_count_sleepers(struct backup *b)
{
    uint64_t *sleepers = b->sleepers;

    if (sleepers[true] > b->spilled)
        sleepers[true] = b->spilled;
    if (sleepers[false] > b->spilled - sleepers[true])
        sleepers[false] = b->spilled - sleepers[true];
}

/* ---- who waits for them --------------------------------------------------------------- */

struct looking {
    struct backup *backup;
    bool has_sleeper;
};

static void
look(void *context, const struct catalog_lag *row)
{
    struct looking *looking = context;

    looking->has_sleeper = looking->has_sleeper || !ledger_find(looking->backup, row->path);
}

bool
ledger_has_sleepers_in(struct ledger *ledger, struct backup *b, const char *path)
{
    struct looking looking = { .backup = b };

    return b->has_sleepers &&
        (catalog_lag_by_path(ledger->args.catalog, b->id, path, "", SLEEPERS_AT_ONCE, look,
             &looking) == SLEEPERS_AT_ONCE ||
            looking.has_sleeper);
}

bool
ledger_sleeps(struct ledger *ledger, struct backup *b, uint64_t seq, const char *path)
{
    return seq > 0 ? seq <= b->slept_seq : ledger_has_sleepers_in(ledger, b, path);
}
