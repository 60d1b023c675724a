/*
 * group - group commit: make the records of one turn durable together, then apply the changes.
 *
 * If the disk has no space for another segment, the log has no record of the group. The group's
 * changes are refused, and later changes may succeed. But an ABORT describes an event that has
 * already happened. So that record is appended again, and its client keeps waiting.
 */

#include "actors/journal/changes/changes_internal.h"

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"

#include <assert.h>
#include <utlist.h>

enum {
    FULL_DELAY_MS = 1000, /* before the next attempt on a full disk */
};

/* ---- no space --------------------------------------------------------------------- */

bool
changes_can_wait_for_space(const struct journal *self, const struct report *report)
{
    return report->cause == CAUSE_NO_SPACE && !wal_is_broken(self->wal);
}

static void
refuse_group(struct journal *self, const struct report *report)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(self->changes->group, op, next)
    {
        DL_DELETE(self->changes->group, op);
        HASH_DEL(self->ops, op);
        change_answer(self, op, RETRY, report);
        op_free(&op);
    }
}

/* Refuse the changes of a group that the log could not write. */
static void
group_failed(struct journal *self, const struct report *report)
{
    struct op *op, *next;

    refuse_group(self, report);
    if (changes_can_wait_for_space(self, report)) {
        if (self->changes->full_until_ms == 0)
            LOG(WARN, "journal_full", "reason=%s", log_quote(report->text));
        for (op = self->changes->aborted; op; op = op->next)
            op_append_abort(self, op);
        self->changes->full_until_ms = clock_ms() + FULL_DELAY_MS;
        return;
    }
    journal_break(self, report);
    DL_FOREACH_SAFE(self->changes->aborted, op, next)
    {
        DL_DELETE(self->changes->aborted, op);
        change_answer(self, op, RETRY, report);
        op_free(&op);
    }
}

/* ---- group commit ----------------------------------------------------------------- */

uint64_t
group_due_ms(const struct journal *self)
{
    if (self->is_broken || (!self->changes->group && !self->changes->aborted))
        return UINT64_MAX;
    return self->changes->group ? 0 : self->changes->full_until_ms;
}

void
group_commit(struct journal *self)
{
    struct op *op, *next;
    struct report report;
    uint64_t began_ns;

    if (clock_ms() < group_due_ms(self))
        return;
    began_ns = clock_ns();
    if (wal_commit(self->wal, &report) != DONE) {
        group_failed(self, &report);
        return;
    }
    durations_add(&self->changes->sync_times, clock_ns() - began_ns);
    fault_point("committed");
    self->changes->full_until_ms = self->refused_seq = 0;
    DL_FOREACH_SAFE(self->changes->aborted, op, next)
    {
        assert(op->outcome != DONE);
        DL_DELETE(self->changes->aborted, op);
        change_answer(self, op, op->outcome, &op->report);
        op_free(&op);
    }
    DL_FOREACH_SAFE(self->changes->group, op, next)
    {
        assert(self->durable_seq < op->seq && op->seq < self->next_seq);
        DL_DELETE(self->changes->group, op);
        self->durable_seq = op->seq;
        change_apply(self, op);
    }
}

static enum outcome
commit_now(struct journal *self, struct report *report)
{
    if (wal_commit(self->wal, report) == DONE)
        return DONE;
    if (!changes_can_wait_for_space(self, report))
        journal_break(self, report);
    return RETRY;
}

/* Use up one seq. An ABORT makes the seq durable, and has no other effect. */
enum outcome
group_reserve_seq(struct journal *self, struct report *report)
{
    group_commit(self);
    op_append_abort(self, &(struct op){ .seq = self->next_seq++ });
    if (commit_now(self, report) != DONE)
        return RETRY;
    self->durable_seq = self->next_seq - 1;
    return DONE;
}

enum outcome
group_log_acknowledged(struct journal *self, struct message_acknowledged m, struct report *report)
{
    if (self->changes->group ||
        self->changes->aborted) /* a failed commit would lose their records */
        return RETRY;
    op_append_record(self, RECORD_ACKNOWLEDGED,
        &(struct message){ .tag = ACKNOWLEDGED, .acknowledged = m });
    return commit_now(self, report);
}
