#include "actors/journal/checkpoint.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/changes/changes.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/health/health.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/reload.h"
#include "actors/journal/rows/ages.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/scans/scans.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>

enum { CHECKPOINT_CHANGES = 32768 }; /* begin a checkpoint */

/* The checkpoint in progress. Its numbers are in struct journal. */
struct checkpoint {
    uint64_t began_ns;
    bool has_maps;                   /* its maps are written */
    void (*ended)(struct journal *); /* or NULL */
};

void
checkpoint_open(struct journal *self)
{
    self->checkpoint = memory_new(sizeof *self->checkpoint);
}

void
checkpoint_close(struct journal *self)
{
    free(self->checkpoint);
}

/* Return true if a client, the supervisor or another part waits for the next checkpoint. */
static bool
is_awaited(const struct journal *self)
{
    const bool by_supervisor = self->is_finishing || reload_awaits_checkpoint(self);
    const bool by_client = config_apply_awaits_checkpoint(self) || limits_are_unsaved(self);

    return by_supervisor || by_client || self->awaits_commit;
}

static bool
is_log_long(const struct journal *self)
{
    return self->next_seq - 1 - self->checkpoint_seq >= CHECKPOINT_CHANGES ||
        wal_segment(self->wal) > self->pending_segment + 1;
}

static bool
is_due(const struct journal *self)
{
    if (self->dirty_ms == 0 || self->is_checkpointing || self->replay || changes_await_sync(self))
        return false;
    return is_awaited(self) || is_log_long(self) || changes_log_is_full(self) ||
        clock_ms() >= self->dirty_ms + self->conf->settings.checkpoint_interval_ms;
}

/* Record a clean stop. Save the cursors, too: they may have moved since the last checkpoint. */
static void
note_clean_stop(struct journal *self)
{
    struct report report;

    assert(!self->ops); /* the catalog commits without a flush */
    feeds_save(self);
    ages_save(self);
    folder_alarms_save(self, true);
    folders_note_stop(self);
    if (catalog_set_number(self->catalog, STOPPED, self->epoch, &report) != DONE ||
        catalog_checkpoint(self->catalog, self->checkpoint_seq, &report) != DONE)
        journal_break(self, &report);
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
    const bool is_saved = self->dirty_ms == 0 && !self->is_checkpointing && !self->replay;
    const bool has_work =
        changes_await_record(self) || primary_has_steps(self) || recalls_are_running(self);

    if (self->is_finishing && (self->is_broken || (is_saved && !has_work))) {
        if (!self->is_broken)
            note_clean_stop(self);
        self->is_finishing = false;
        host_post(self->host, "supervisor",
            &(struct message){ .tag = FINISHED, .finished = { self->next_seq - 1 } }, NULL);
    }
    if (self->is_broken)
        return;
    if (is_due(self))
        checkpoint_begin(self, NULL);
    else if (self->dirty_ms > 0 && !self->is_checkpointing && !self->replay)
        host_wake_at(self->host, self->dirty_ms + self->conf->settings.checkpoint_interval_ms);
}

/* Commit the catalog with the state of all parts, and release the old segments. */
static enum outcome
complete(struct journal *self, struct report *report)
{
    enum outcome outcome;

    assert(self->checkpoint_seq <= self->pending_seq && self->pending_seq < self->next_seq);
    assert(self->replay || self->pending_seq <= journal_done_seq(self)); /* all applied */
    extras_give_up_missing(self);
    feeds_save(self);
    ages_save(self);
    folder_alarms_save(self, false);
    node_save(self);
    holders_save(self);
    config_apply_save(self);
    maps_save(self);
    outcome = rollback_commit(self, report);
    if (outcome == DONE)
        outcome = catalog_checkpoint(self->catalog, self->pending_seq, report);
    if (outcome != DONE)
        return outcome;
    fault_point("checkpointed");
    self->awaits_commit = false;
    findings_committed(self);
    self->checkpoint_seq = self->pending_seq;
    outcome = wal_release(self->wal, self->pending_segment, report);
    if (outcome != DONE && changes_can_wait_for_space(self, report))
        return DONE; /* a later checkpoint releases the segments */
    return outcome;
}

/* Write the maps and flush again; or complete the checkpoint, and tell the parts that wait. */
static void
on_flushed(struct journal *self, struct step *flush)
{
    struct report report = flush->report;
    enum outcome outcome = flush->outcome;

    assert(self->is_checkpointing);
    if (outcome == DONE && !self->checkpoint->has_maps && maps_write(self)) {
        self->checkpoint->has_maps = true;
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
    metrics_note_checkpoint(self, clock_ns() - self->checkpoint->began_ns);
    changes_drop_stages(self);
    offload_soon(self);
    config_apply_committed(self);
    feeds_committed(self);
    limits_committed(self);
    reload_committed(self);
    recalls_resume(self);
    changes_resume(self);
    if (self->standby)
        standby_committed(self);
    if (self->checkpoint->ended)
        self->checkpoint->ended(self);
}

void
checkpoint_begin(struct journal *self, void (*ended)(struct journal *))
{
    struct report report;

    assert(!self->is_checkpointing && self->checkpoint_seq < self->next_seq);
    *self->checkpoint = (struct checkpoint){ .began_ns = clock_ns(), .ended = ended };
    if (wal_rotate(self->wal, &report) != DONE) {
        journal_break(self, &report);
        return;
    }
    self->pending_segment = wal_segment(self->wal);
    self->is_checkpointing = true;
    self->pending_seq = self->next_seq - 1;
    self->dirty_ms = 0;
    feeds_begin_checkpoint(self);
    rollback_note_primary(self);
    primary_flush(self, on_flushed);
}
