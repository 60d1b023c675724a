/*
 * group - group commit: make the records of one turn durable together, then apply the changes.
 *
 * If the disk has no space for another segment, the log has no record of the group. The group's
 * changes are refused, and later changes may succeed. But an ABORT or PENDING record (a "note")
 * describes an event that has already happened. So the note is appended again, and dependent work
 * keeps waiting: the answer to the client whose write the primary refused, and the sending to
 * backups.
 */

#include "actors/journal/journal_internal.h"

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/memory.h"

#include <string.h>
#include <utlist.h>

enum {
    NOTED_DELAY_MS = 200, /* may wait: a lost NOTED only repeats a harmless apply */
    FULL_DELAY_MS = 1000, /* before the next attempt on a full disk */
};

/* ---- notes ------------------------------------------------------------------------ */

static void
append(struct journal *self, enum record_type type, struct view bytes)
{
    struct report report;

    if (wal_append(self->wal, (uint8_t) type, self->next_seq - 1, bytes, view_of(""), &report) !=
        DONE)
        journal_break(self, &report);
}

void
journal_append_note(struct journal *self, enum record_type type, const struct message *message)
{
    char header[RECORD_HEADER_ROOM];
    const size_t length = message_pack(message, header, sizeof header);
    struct note *note;

    append(self, type, (struct view){ header, length });
    if (type == RECORD_NOTED)
        return;
    note = memory_new(sizeof *note + length);
    note->type = type;
    note->length = length;
    memcpy(note->bytes, header, length);
    LL_PREPEND(self->notes, note);
}

void
journal_append_noted(struct journal *self, unsigned backup, uint64_t seq)
{
    journal_append_note(self, RECORD_NOTED,
        &(struct message){
            .tag = NOTED,
            .noted = { .backup = self->ids[backup], .seq = seq },
        });
    if (self->noted_ms == 0)
        self->noted_ms = clock_ms();
}

void
group_forget_notes(struct journal *self)
{
    while (self->notes) {
        struct note *note = self->notes;

        self->notes = note->next;
        free(note);
    }
}

/* ---- no space --------------------------------------------------------------------- */

bool
journal_is_full(const struct journal *self, const struct report *report)
{
    return report->cause == CAUSE_NO_SPACE && !wal_is_broken(self->wal);
}

static void
refuse_group(struct journal *self, const struct report *report)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(self->group, op, next)
    {
        DL_DELETE(self->group, op);
        HASH_DEL(self->ops, op);
        send_refused(self, op, RETRY, report);
        op_free(&op);
    }
}

static void
group_failed(struct journal *self, const struct report *report)
{
    struct op *op, *next;

    refuse_group(self, report);
    if (journal_is_full(self, report)) {
        if (self->full_until_ms == 0)
            LOG(WARN, "journal_full", "reason=%s", log_quote(report->text));
        for (const struct note *note = self->notes; note; note = note->next)
            append(self, note->type, (struct view){ note->bytes, note->length });
        self->full_until_ms = clock_ms() + FULL_DELAY_MS;
        self->noted_ms = 0;
        return;
    }
    journal_break(self, report);
    DL_FOREACH_SAFE(self->aborted, op, next)
    {
        DL_DELETE(self->aborted, op);
        send_refused(self, op, RETRY, report);
        op_free(&op);
    }
}

/* ---- group commit ----------------------------------------------------------------- */

uint64_t
group_due_ms(const struct journal *self)
{
    if (self->is_broken)
        return UINT64_MAX;
    if (self->notes)
        return self->full_until_ms;
    return self->noted_ms > 0 ? self->noted_ms + NOTED_DELAY_MS : UINT64_MAX;
}

void
group_commit(struct journal *self)
{
    struct op *op, *next;
    struct report report;
    uint64_t began_ns;

    if (self->is_broken || (!self->group && clock_ms() < group_due_ms(self)))
        return;
    began_ns = clock_ns();
    if (wal_commit(self->wal, &report) != DONE) {
        group_failed(self, &report);
        return;
    }
    durations_add(&self->sync_times, clock_ns() - began_ns);
    fault_point("committed");
    self->noted_ms = self->full_until_ms = 0;
    self->has_pending_record = false;
    group_forget_notes(self);
    DL_FOREACH_SAFE(self->aborted, op, next)
    {
        DL_DELETE(self->aborted, op);
        send_refused(self, op, op->outcome, &op->report);
        op_free(&op);
    }
    DL_FOREACH_SAFE(self->group, op, next)
    {
        DL_DELETE(self->group, op);
        self->durable_seq = op->seq;
        journal_apply(self, op, op->seq);
    }
}
