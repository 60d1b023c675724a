#include "actors/journal/changes/changes_internal.h"

#include "actors/policy/rules.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

/* A stage file to remove after a checkpoint. */
struct stage_left {
    struct stage_left *prev, *next;
    uint64_t seq, size;
    char path[];
};

static void
free_ops(struct op **list)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(*list, op, next)
    {
        DL_DELETE(*list, op);
        op_free(&op);
    }
}

void
changes_open(struct journal *self)
{
    self->changes = memory_new(sizeof *self->changes);
    self->changes->stage_jobs = (struct fibers){ .owner = self, .limit = SIZE_MAX };
    self->changes->assembly_jobs = (struct fibers){ .owner = self, .limit = SIZE_MAX };
}

void
changes_close(struct journal *self)
{
    struct op *op, *next;

    space_close(self);
    free_ops(&self->changes->examined);
    HASH_ITER(hh, self->ops, op, next)
    {
        HASH_DEL(self->ops, op);
        op_free(&op);
    }
    free_ops(&self->changes->aborted);
    free_ops(&self->changes->deferred);
    op_free(&self->changes->renaming);
    while (self->changes->stages) {
        struct stage_left *left = self->changes->stages;

        self->changes->stages = left->next;
        free(left);
    }
    free(self->changes);
}

/* ---- queries --------------------------------------------------------------------------------- */

bool
changes_await_record(const struct journal *self)
{
    return self->changes->examined || self->changes->renaming;
}

bool
changes_await_sync(const struct journal *self)
{
    return self->changes->group != NULL;
}

bool
changes_are_idle(const struct journal *self)
{
    return !changes_await_record(self) && !self->changes->deferred && !self->ops;
}

bool
changes_rename_is_due(const struct journal *self)
{
    return self->changes->rename_needs_flush;
}

bool
changes_lack_space(const struct journal *self)
{
    return self->changes->lacks_space;
}

bool
changes_log_is_full(const struct journal *self)
{
    return self->changes->full_until_ms > 0;
}

uint64_t
changes_disk_failed_ms(const struct journal *self)
{
    return self->changes->disk_failed_ms;
}

const struct durations *
changes_sync_times(const struct journal *self)
{
    return &self->changes->sync_times;
}

/* ---- stages ---------------------------------------------------------------------------------- */

void
changes_keep_stage(struct journal *self, const struct op *op)
{
    size_t length = strlen(op->stage);
    struct stage_left *left = memory_new(sizeof *left + length + 1);

    left->seq = op->seq;
    left->size = op->size;
    memcpy(left->path, op->stage, length);
    DL_APPEND(self->changes->stages, left);
}

void
changes_drop_stages(struct journal *self)
{
    while (self->changes->stages && self->changes->stages->seq <= self->checkpoint_seq) {
        struct stage_left *left = self->changes->stages;

        DL_DELETE(self->changes->stages, left);
        primary_remove(self, left->path);
        free(left);
    }
}

uint64_t
changes_stage_bytes(const struct journal *self)
{
    uint64_t bytes = 0;

    for (const struct stage_left *left = self->changes->stages; left; left = left->next)
        bytes += left->size;
    return bytes;
}

bool
changes_drop_stages_soon(struct journal *self, uint64_t seq)
{
    const bool has_stages = self->changes->stages && self->changes->stages->seq <= seq;

    if (has_stages)
        journal_commit_soon(self);
    return has_stages;
}

/* ---- a reload -------------------------------------------------------------------------------- */

/* Convert the targets of a change from before a reload. The client waits only for old targets. */
void
change_replan(struct journal *self, const unsigned old_index[], struct op *op)
{
    const struct subject subject = { .kind = op->kind,
        .path = op->path,
        .to = op->to,
        .size = op->size,
        .is_directory = op->is_directory };

    op->targets =
        rules_targets(self->conf, journal_renumber(self, old_index, op->targets), &subject);
}

void
changes_replan(struct journal *self, const unsigned old_index[])
{

    for (struct op *op = self->ops; op; op = op->hh.next)
        change_replan(self, old_index, op);
    for (struct op *op = self->changes->examined; op; op = op->next)
        change_replan(self, old_index, op);
    for (struct op *op = self->changes->deferred; op; op = op->next)
        change_replan(self, old_index, op);
    if (self->changes->renaming)
        change_replan(self, old_index, self->changes->renaming);
}
