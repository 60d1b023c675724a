/* alarm - raises and ends a folder's alarm, and says how to undo the loss. */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"

#include <stdlib.h>
#include <utlist.h>

enum { SETTLE_MS = 60000 }; /* so long, a busy watcher may still send the files that seem lost */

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

bool
alarm_review(struct journal *journal, struct alarm *self, bool has_settled)
{
    const struct loss loss = alarm_count_loss(self);
    const uint64_t most_lost = alarm_lost_files(journal, self);

    if (!loss.is_large)
        self->large_ms = 0;
    else if (self->large_ms == 0)
        self->large_ms = clock_ms();
    has_settled |= loss.is_large && clock_ms() >= self->large_ms + SETTLE_MS;
    if (has_settled && loss.is_large && loss.lost > most_lost) {
        bursts_date(&self->bursts);
        alarm_save_lost_files(journal, self, loss.lost);
        if (most_lost == 0)
            journal_commit_soon(journal);
        return true;
    }
    if (most_lost > 0 && loss.is_known && !loss.is_large &&
        bursts_are_undone(&self->bursts, most_lost)) {
        bursts_end_alarm(&self->bursts);
        alarm_save_lost_files(journal, self, 0);
        journal_commit_soon(journal);
        return true;
    }
    return false;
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

struct undo
alarm_undo(struct journal *journal, const struct alarm *self)
{
    struct undo undo = bursts_undo(&self->bursts, alarm_lost_files(journal, self));

    if (undo.at_ns == 0)
        undo.at_ns = alarm_saved_snapshot_ns(journal, self);
    return undo;
}

bool
alarm_has_young_losses(const struct alarm *self)
{
    return alarm_count_loss(self).young > 0;
}

struct bytes
folder_alarms_pack(struct journal *journal)
{
    struct bytes alarms = { NULL, 0, 0 };

    for (const struct alarm *self = journal->alarms; self; self = self->next) {
        const uint64_t undo_ns = alarm_undo(journal, self).at_ns;
        const struct message_alarm alarm = { view_of(self->path),
            bursts_earliest_undo_ns(&self->bursts, undo_ns), undo_ns };

        if (alarm_lost_files(journal, self) > 0 || alarm_count_loss(self).is_large)
            message_append(&(struct message){ .tag = FOLDER_ALARM, .alarm = alarm }, &alarms);
    }
    return alarms;
}
