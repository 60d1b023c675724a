/*
 * Parking. Paths with a long backoff may fill the memory. Such paths are then parked in the catalog
 * as "sleepers", and other paths can continue.
 *
 *     dead, quarantined ──no room──▶ asleep ──due, or an operator──▶ loaded
 *
 * While sleepers exist, loading skips the rows that back off. To wake the due sleepers, the ledger
 * scans all rows again from the start (ledger_save.c). The scan also counts the sleepers again,
 * because newer changes and removals may have replaced some.
 *
 * Trees are never parked, because a change inside a tree must find the tree's mark.
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum {
    SLEEPERS_AT_ONCE = 1024,
    LOOKS = 8, /* maximum scans per quarantine_ms; each sleeper has its own due time */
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
        mark->is_dirty = true; /* the row will be the only record of the mark */
        if (ledger_save_mark(ledger, b, mark, &report) != DONE)
            break; /* the next checkpoint reports the error */
        put_to_sleep(ledger, b, mark);
        count++;
    }
    if (!has_probe) /* no file can probe for space, so send the next file */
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
    if (b->spilled == 0) /* the sleepers are gone, or were miscounted */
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
        ledger_recall(ledger, b, path); /* the caller counts this path as a resting mark */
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

/* Rows of marks in flight were loaded and wrongly subtracted from the spilled rows. */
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

/* ---- waiters of sleepers -------------------------------------------------------------- */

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
