/*
 * space - slows the clients down while redirected content fills the primary's disk.
 *
 *     the disk is nearly full, and                    new content
 *     ---------------------------------------------   -------------------------------
 *     a target is taking content                      waits
 *     the stages of released files still have space   waits, and a checkpoint is due
 *     other stages are being written                  waits: those files may leave
 *     none of these                                   is refused, with the reason
 *
 * So clients write at the speed of the targets, and a full disk does not stop the log.
 */

#include "actors/journal/changes/changes_internal.h"

#include "actors/backup/transfer/partials.h"
#include "actors/journal/feed/feed.h"
#include "actors/policy/rules.h"
#include "base/clock.h"

#include <sys/param.h>

enum {
    RESERVE_PARTS = 8, /* of a small disk */
    RESERVE_BYTES_MAX = 64 << 20,
    GRACE_MS = 1000, /* between a stage and its row, no part knows of the file */
};

uint64_t
space_reserve_bytes(struct space space)
{
    return MIN(space.total_bytes / RESERVE_PARTS, RESERVE_BYTES_MAX);
}

bool
space_is_short(const struct journal *self, uint64_t bytes)
{
    const struct space space = primary_space(self);

    return space.free_bytes != UINT64_MAX &&
        (space.free_bytes < bytes || space.free_bytes - bytes < space_reserve_bytes(space));
}

struct space_wait
space_wait_begin(const struct journal *self)
{
    return (struct space_wait){ clock_ms(), self->next_seq - 1 };
}

bool
space_may_come(struct journal *self, struct space_wait *wait, bool has_writers,
    struct report *report)
{
    struct report obstacle;

    if (self->leader) /* from its time as a standby */
        partials_sweep(&(struct partials){ .in_use = NULL }, primary_place(self, NULL),
            (struct sweep_facts){ .is_place_full = true });
    if (feeds_take_content(self, &obstacle) || has_writers)
        *wait = space_wait_begin(self);
    if (changes_drop_stages_soon(self, wait->seq))
        wait->since_ms = clock_ms();
    if (clock_ms() < wait->since_ms + GRACE_MS)
        return true;
    report_set(report, RETRY, CAUSE_NO_SPACE, "no space left on the primary's disk. %s",
        obstacle.text[0] ? obstacle.text : "Remove files, or enlarge the disk");
    return false;
}

/* Only a small redirected file waits here. A larger file has waited for its stage. */
bool
space_defers(struct journal *self, const struct op *op)
{
    struct report ignored;

    if (op->kind != PUT || op->stage || self->standby || !journal_is_serving(self) ||
        !rules_redirect_targets(self->conf, op->path, op->size) ||
        !space_is_short(self, op->size) || !feeds_take_content(self, &ignored))
        return false;
    if (self->changes->space_check_ms == 0)
        self->changes->space_check_ms = clock_ms() + SPACE_CHECK_MS;
    return true;
}

uint64_t
space_work(struct journal *self)
{
    struct changes *changes = self->changes;

    if (changes->space_check_ms > 0 && clock_ms() >= changes->space_check_ms) {
        changes->space_check_ms = 0;
        changes_resume(self);
    }
    return changes->space_check_ms > 0 ? changes->space_check_ms : UINT64_MAX;
}
