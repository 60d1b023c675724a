/* alarm - raises and ends a folder's alarm, and says how to undo the loss. */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

enum { SETTLE_MS = 60000 }; /* so long, a busy watcher may still send the files that seem lost */
static const uint64_t aftermath_ns = UINT64_C(10) * 1000000000;

struct alarm *
alarm_new(struct journal *journal, const char *path)
{
    struct alarm *self = memory_new(sizeof *self);

    self->path = path;
    LL_PREPEND(journal->alarms, self);
    return self;
}

void
alarm_free(struct journal *journal, struct alarm **self)
{
    LL_DELETE(journal->alarms, *self);
    alarm_clear(*self);
    lost_hashes_clear(&(*self)->accepted);
    free(*self);
    *self = NULL;
}

void
alarm_set_excludes(struct alarm *self, char *const *excludes)
{
    self->excludes = excludes;
    self->excludes_digest = patterns_digest(excludes);
}

void
alarm_begin(struct journal *journal, struct alarm *self)
{
    self->scan.runs |= self->head.taken_ns > 0 && !self->present;
    if (!alarm_has_snapshot(self) && alarm_lost_files(journal, self) == 0)
        alarm_renew_snapshot(self, true);
}

/* A watcher may send a move as a removal and an upload, and each half may have its own watcher. */
static bool
has_settled(struct journal *journal, struct alarm *self, struct idle_watchers idle)
{
    const bool may_have_moved = lost_hashes_count(&self->removed) > 0;
    const bool is_idle = idle.own_seq > self->changed_seq &&
        (!may_have_moved || idle.others_seq > self->changed_seq);

    return (is_idle || clock_ms() >= self->large_ms + SETTLE_MS) &&
        moves_are_followed(journal, self);
}

bool
alarm_review(struct journal *journal, struct alarm *self, struct idle_watchers idle)
{
    const bool has_ended_later = alarm_count_loss(self).is_known && bursts_end_later(&self->bursts);
    const struct loss loss = alarm_count_loss(self);
    const uint64_t most_lost = alarm_lost_files(journal, self);
    uint64_t lost = has_ended_later ? MAX(loss.lost, 1) : most_lost;

    if (!loss.is_large)
        self->large_ms = 0;
    else if (self->large_ms == 0)
        self->large_ms = clock_ms();
    if (loss.is_large && loss.lost > lost && has_settled(journal, self, idle)) {
        bursts_date(&self->bursts);
        lost = loss.lost;
    } else if (lost > 0 && loss.is_known && !loss.is_large &&
        bursts_are_undone(&self->bursts, most_lost)) {
        bursts_end_alarm(&self->bursts);
        lost = 0;
    }
    self->search.was_in_vain = false;
    if (lost == most_lost)
        return has_ended_later;
    alarm_save_lost_files(journal, self, lost);
    if (lost == 0 || most_lost == 0)
        journal_commit_soon(journal);
    return true;
}

void
alarm_forget(struct journal *journal, struct alarm *self)
{
    alarm_save_lost_files(journal, self, 0);
    if (!self->is_loaded)
        alarm_load_bursts(journal, self); /* only the numbers that differ are written */
    alarm_clear(self);
    alarm_save(journal, self);
    journal_commit_soon(journal);
}

/*
 * The user accepts the folder as she sees it, but the next snapshot shows its copy. So we remember the
 * lost contents until the watcher has caught up. Otherwise:
 *
 *     1. She undoes an attack. The primary is full, so its copy still has the damage.
 *     2. She accepts the loss, and prunes. The restored files replace the damaged ones.
 *     3. That raises a new alarm, whose undo brings the damage back.
 *
 * Test: an_acceptance_covers_an_undo_that_the_watcher_has_not_sent_but_no_new_attack, in
 * alarm_story.py.
 */
void
alarm_accept(struct journal *journal, struct alarm *self)
{
    const struct hash_count *taken = hash_counts_at(&self->taken);
    const uint64_t now_ns = clock_wall_ns();

    for (size_t i = 0; i < hash_counts_length(&self->taken); i++)
        if (!self->present || self->present[i] < taken[i].files)
            lost_hashes_add(&self->accepted, taken[i].digest, now_ns);
    lost_hashes_add_all(&self->accepted, &self->overwritten);
    alarm_forget(journal, self);
}

void
alarm_note_current(struct alarm *self)
{
    lost_hashes_clear(&self->accepted);
}

struct undo
alarm_undo(struct journal *journal, const struct alarm *self)
{
    struct undo undo = bursts_undo(&self->bursts, alarm_lost_files(journal, self));

    if (undo.at_ns == 0)
        undo.at_ns = alarm_saved_snapshot_ns(journal, self);
    undo.ended_ns = self->bursts.worst.end_ns + aftermath_ns;
    return undo;
}

bool
alarm_has_young_losses(const struct alarm *self)
{
    return alarm_count_loss(self).young > 0;
}

uint64_t
folder_alarms_work(struct journal *journal)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct alarm *self = journal->alarms; self; self = self->next) {
        if (self->scan.runs)
            alarm_scan_slice(journal, self);
        else if (self->search.runs)
            moves_search_slice(journal, self);
        if (self->scan.runs || self->search.runs)
            due_ms = 0;
    }
    return due_ms;
}

struct bytes
folder_alarms_pack(struct journal *journal)
{
    struct bytes alarms = { NULL, 0, 0 };

    for (const struct alarm *self = journal->alarms; self; self = self->next) {
        const struct undo undo = alarm_undo(journal, self);
        const struct message_alarm alarm = { .path = view_of(self->path),
            .since_ns = bursts_earliest_undo_ns(&self->bursts, undo.at_ns),
            .undo_ns = undo.at_ns,
            .end_ns = undo.ended_ns,
            .earlier_ns = undo.earlier_ns,
            .lost = MAX(alarm_lost_files(journal, self), 1),
            .overwrites = undo.overwrites };

        if (alarm_lost_files(journal, self) > 0 || alarm_count_loss(self).is_large)
            message_append(&(struct message){ .tag = FOLDER_ALARM, .alarm = alarm }, &alarms);
    }
    return alarms;
}
