/*
 * Holds back the result of a failed change until no late request can take effect.
 *
 * A change with an unanswered request may still be executed, for some seconds or for the duration
 * of a copy. On a backup this is harmless: the wanted state is sent again and arrives later. But
 * after a failed change on the primary, the backups copy the primary's current state. So there the
 * failure is reported only when the state is certain.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

#include <utlist.h>

struct failed {
    struct failed *prev, *next; /* sorted by due_ms */
    struct change *change;
    uint64_t due_ms;
    enum outcome outcome;
    struct report report;
};

static int
by_due_time(const struct failed *one, const struct failed *other)
{
    return one->due_ms < other->due_ms ? -1 : one->due_ms > other->due_ms;
}

void
failed_tell_later(struct backend *self, struct change *change, uint64_t due_ms,
    enum outcome outcome, const struct report *report)
{
    struct failed *failed = memory_new(sizeof *failed);

    failed->change = change;
    failed->due_ms = due_ms;
    failed->outcome = outcome;
    failed->report = *report;
    DL_INSERT_INORDER(self->failed, failed, by_due_time);
}

static void
forget(struct backend *self, struct failed *failed)
{
    DL_DELETE(self->failed, failed);
    free(failed);
}

void
failed_cancel(struct backend *self, const struct change *change)
{
    struct failed *failed;

    DL_SEARCH_SCALAR(self->failed, failed, change, change);
    if (failed)
        forget(self, failed);
}

void
failed_watch(const struct backend *self, int *timeout_ms)
{
    const uint64_t now = clock_ms();
    uint64_t left;

    if (!self->failed)
        return;
    left = self->failed->due_ms > now ? self->failed->due_ms - now : 0;
    if (*timeout_ms < 0 || left < (uint64_t) *timeout_ms)
        *timeout_ms = (int) left;
}

/*
 * Late effects are not in the cache: the path may now be a file or a directory, and the parent may
 * have lost the marker.
 */
static void
doubt(struct backend *self, const char *path)
{
    struct report report;
    char *key = path ? key_of(self, path, false, &report) : NULL;

    if (!key)
        return;
    folder_doubt(self, key, true);
    folder_forget_above(self, key);
    free(key);
}

void
failed_turn(struct backend *self)
{
    while (self->failed && self->failed->due_ms <= clock_ms()) {
        const struct failed failed = *self->failed;

        forget(self, self->failed);
        doubt(self, failed.change->path);
        doubt(self, failed.change->to);
        failed.change->ended(failed.change, failed.outcome, &failed.report);
    }
}

void
failed_free(struct backend *self)
{
    while (self->failed)
        forget(self, self->failed);
}
