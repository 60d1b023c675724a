/*
 * checkpoint - let the journal release old records.
 *
 *     rotate ──▶ flush the primary ────────▶ save the cursors, commit the catalog,
 *                          ▲          │      release the segments before
 *                          └─ maps ◀──┘
 *
 * The flush follows all earlier steps on the primary. So after the flush, all changes logged before
 * the flush are durable there. Only then is the content of
 * OpenViking's redirect maps known (maps.c). The maps are also made durable before the catalog
 * commits. One transaction saves the rows, the cursors and the checkpoint's seq. A crash
 * before the commit leaves the old checkpoint and all later records.
 *
 * A directory rename that waits for its own flush does not delay the checkpoint. With two renaming
 * clients, some rename always waits.
 *
 * When the router ends, a last checkpoint follows the router's last change.
 */

#include "actors/journal/journal_internal.h"

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"

#include <inttypes.h>
#include <utlist.h>

enum {
    CHECKPOINT_CHANGES = 32768, /* begin a checkpoint */
    OVERDUE_SEGMENTS = 8,       /* of records during one checkpoint */
};

/* A flush also waits for other programs' data, and a recovery keeps all later records in memory. */
bool
checkpoint_is_overdue(const struct journal *self)
{
    return self->is_checkpointing &&
        wal_segment(self->wal) >= self->pending_segment + OVERDUE_SEGMENTS;
}

static bool
is_due(const struct journal *self)
{
    uint64_t changes = self->next_seq - 1 - self->checkpoint_seq;

    if (self->dirty_ms == 0 || self->is_checkpointing || self->redo || self->group)
        return false;
    return self->is_finishing || self->reload.is_asked || self->migration.request > 0 ||
        self->has_new_limits || self->awaits_commit || self->migration.is_over ||
        changes >= CHECKPOINT_CHANGES || wal_segment(self->wal) > self->pending_segment + 1 ||
        self->full_until_ms > 0 ||
        clock_ms() >= self->dirty_ms + self->conf->settings.checkpoint_interval_ms;
}

void
on_finish(void *arg, struct envelope *envelope)
{
    struct journal *self = arg;

    (void) envelope;
    self->is_finishing = true;
}

void
checkpoint_consider(struct journal *self)
{
    bool is_clean = self->dirty_ms == 0 && !self->is_checkpointing && !self->redo &&
        !self->renaming && !self->examined && !self->primary.steps && self->offload.recalls == 0;

    if (self->is_finishing && (self->is_broken || is_clean)) {
        if (!self->is_broken)
            recovery_note_stop(self);
        self->is_finishing = false;
        host_post(self->host, "supervisor",
            &(struct message){ .tag = FINISHED, .finished = { self->next_seq - 1 } }, NULL);
    }
    if (self->is_broken)
        return;
    if (is_due(self))
        checkpoint_begin(self);
    else if (self->dirty_ms > 0 && !self->is_checkpointing && !self->redo)
        host_wake_at(self->host, self->dirty_ms + self->conf->settings.checkpoint_interval_ms);
}

static void
drop_stages(struct journal *self)
{
    while (self->stages && self->stages->seq <= self->checkpoint_seq) {
        struct stage_left *left = self->stages;

        DL_DELETE(self->stages, left);
        primary_remove(self, left->path);
        free(left);
    }
}

static enum outcome
complete(struct journal *self, struct report *report)
{
    enum outcome outcome;

    feeds_save(self);
    if (self->node.leader)
        leader_share(self);
    migrate_commits(self);
    maps_commit(self);
    outcome = rollback_commit(self, report);
    if (outcome == DONE)
        outcome = catalog_checkpoint(self->catalog, self->pending_seq, report);
    if (outcome != DONE)
        return outcome;
    fault_point("checkpointed");
    self->awaits_commit = self->has_new_findings = false;
    self->checkpoint_seq = self->pending_seq;
    outcome = wal_release(self->wal, self->pending_segment, report);
    return outcome != DONE && journal_is_full(self, report) ? DONE : outcome; /* release later */
}

static void
on_flushed(struct journal *self, struct step *flush)
{
    struct report report = flush->report;
    enum outcome outcome = flush->outcome;

    if (outcome == DONE && !self->has_maps && maps_write(self)) {
        self->has_maps = true;
        primary_flush(self, on_flushed);
        return;
    }
    if (outcome == DONE)
        outcome = complete(self, &report);
    self->is_checkpointing = false;
    if (outcome != DONE) {
        /* The journal still has the unflushed changes: the next start applies them again. */
        journal_break(self, &report);
        return;
    }
    durations_add(&self->checkpoint_times, clock_ns() - self->checkpoint_began_ns);
    drop_stages(self);
    garbage_committed(self);
    migrate_committed(self);
    maps_committed(self);
    limits_committed(self);
    reload_committed(self);
    redirected_catch_up(self);
    changes_resume(self);
    if (self->node.standby)
        standby_committed(self);
    if (self->redo)
        recovery_checkpointed(self);
}

void
checkpoint_begin(struct journal *self)
{
    struct report report;

    self->checkpoint_began_ns = clock_ns();
    if (wal_rotate(self->wal, &report) != DONE) {
        journal_break(self, &report);
        return;
    }
    self->pending_segment = wal_segment(self->wal);
    self->is_checkpointing = true;
    self->pending_seq = self->next_seq - 1;
    self->dirty_ms = 0;
    self->has_maps = false;
    self->pending_position = catalog_head(self->catalog);
    rollback_note_primary(self);
    primary_flush(self, on_flushed);
}
