/*
 * saved - keeps a folder's snapshot and the numbers of its alarm in the catalog.
 *
 * The saved snapshot is a `struct snapshot_head` and the counts. Versions up to 1.2 add some names.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "actors/journal/core/numbers.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"

#include <stddef.h>
#include <sys/param.h>

/*
 * Each prefix is followed by the path of the copy. The nodes of a cluster share the numbers that begin
 * with "folder:", but not the snapshot or the ledger. So a node that leads again sees from a shared time
 * that its own are outdated.
 */
#define SAVED "census:"
#define TAKEN "folder:census:"
#define LEDGER "folder:ledger:"
#define OWN_LEDGER "ledger:"

#define NUMBER(name, field)                                           \
    {                                                                 \
        "folder:alarm-" name ":", offsetof(struct alarm_state, field) \
    }

static const struct {
    const char *prefix;
    size_t offset;
} saved_numbers[] = {
    NUMBER("since", since_ns),
    NUMBER("undo", undo_ns),
    NUMBER("overwrites", overwrites),
    NUMBER("until", until_ns),
    NUMBER("slow", slow_ns),
    NUMBER("first-overwrites", first_overwrites),
    NUMBER("lacks-ledger", lacks_ledger),
    NUMBER("ended", ended_ns),
    NUMBER("accepted", is_accepted),
    NUMBER("unswept", unswept),
    NUMBER("latest-start", bursts.latest.start_ns),
    NUMBER("latest-end", bursts.latest.end_ns),
    NUMBER("latest-lost", bursts.latest.lost),
    NUMBER("latest-young", bursts.latest.young),
    NUMBER("latest-removes", bursts.latest.has_removal),
    NUMBER("latest-undo", bursts.latest.undo_ns),
    NUMBER("worst-start", bursts.worst.start_ns),
    NUMBER("worst-end", bursts.worst.end_ns),
    NUMBER("worst-lost", bursts.worst.lost),
    NUMBER("worst-young", bursts.worst.young),
    NUMBER("renames-start", bursts.renames_start_ns),
    NUMBER("renames-end", bursts.renames_end_ns),
};

constexpr size_t UNSAVED_PART = 100; /* of the files may grow or move before we save them again */

uint64_t
alarm_lost_files(struct journal *journal, const struct alarm *self)
{
    return journal_folder_number(journal, FOLDER_LOSSES, self->path);
}

void
alarm_save_lost_files(struct journal *journal, const struct alarm *self, uint64_t lost)
{
    journal_note_folder_number(journal, FOLDER_LOSSES, self->path, lost);
}

static uint64_t *
number_in(struct alarm_state *state, size_t index)
{
    return (void *) ((char *) state + saved_numbers[index].offset);
}

static void
save_numbers(struct journal *journal, struct alarm *self)
{
    for (size_t i = 0; i < sizeof saved_numbers / sizeof *saved_numbers; i++)
        if (*number_in(&self->state, i) != *number_in(&self->saved_state, i))
            journal_note_folder_number(journal, saved_numbers[i].prefix, self->path,
                *number_in(&self->state, i));
    self->saved_state = self->state;
}

void
alarm_save(struct journal *journal, struct alarm *self)
{
    AUTO_FREE char *name = memory_print(SAVED "%s", self->path);
    [[gnu::cleanup(bytes_free)]] struct bytes saved = {};
    struct daily_snapshot *snapshot = &self->snapshot;

    snapshot->unsaved_changes = snapshot->head.count = 0;
    bytes_add(&saved, (struct view){ (const char *) &snapshot->head, sizeof snapshot->head });
    for (size_t i = 0; i < snapshot->counts.capacity; i++) {
        const struct hash_count *count = &snapshot->counts.slots[i];

        if (count->taken > 0) {
            bytes_add(&saved, (struct view){ (const char *) count, sizeof *count });
            snapshot->head.count++;
        }
    }
    memcpy(saved.at, &snapshot->head, sizeof snapshot->head);
    catalog_note_secret(journal->catalog, name, bytes_view(&saved));
    journal_note_folder_number(journal, TAKEN, self->path, self->snapshot.head.taken_ns);
    save_numbers(journal, self);
}

/* After a crash, the few files whose growth or move was not saved count as lost. That is far from an alarm. */
void
folder_alarms_save(struct journal *journal, bool is_last)
{
    for (struct alarm *self = journal->alarms; self; self = self->next)
        if (self->snapshot.unsaved_changes > (is_last ? 0 : self->snapshot.files / UNSAVED_PART))
            alarm_save(journal, self);
        else
            save_numbers(journal, self);
}

static void
load_snapshot(struct journal *journal, struct alarm *self)
{
    AUTO_FREE char *name = memory_print(SAVED "%s", self->path);
    [[gnu::cleanup(bytes_free)]] struct bytes saved = catalog_secret(journal->catalog, name);
    struct snapshot_head head;

    if (saved.length < sizeof head)
        return;
    memcpy(&head, saved.at, sizeof head);
    if (head.taken_ns != journal_folder_number(journal, TAKEN, self->path) ||
        head.count > (saved.length - sizeof head) / sizeof(struct hash_count))
        return;
    self->snapshot.head = head;
    for (size_t i = 0; i < head.count; i++) {
        struct hash_count count;

        memcpy(&count, saved.at + sizeof head + (i * sizeof count), sizeof count);
        hash_counts_slot(&self->snapshot.counts, count.digest)->taken = count.taken;
        self->snapshot.files += (uint64_t) count.taken;
    }
}

/* Take the undo from the numbers of version 1.0, 1.1 or 1.2. The first knows only the day's first loss. */
static void
load_old_alarm(struct journal *journal, struct alarm *self)
{
#define OLD(name) journal_folder_number(journal, "folder:" name ":", self->path)
    struct alarm_state *state = &self->state;

    if (OLD("dated")) {
        state->undo_ns = OLD("worst-start") - 1;
        state->until_ns = OLD("worst-end") + BURST_PAUSE_NS;
        state->overwrites = OLD("worst-overwritten") > 0;
    } else {
        state->undo_ns = OLD("before-loss") > 0 ? OLD("before-loss") : OLD("census");
        state->until_ns = clock_wall_ns();
        state->overwrites = OLD("day-lost") == 0 || OLD("day-lost") > OLD("day-removed");
    }
    state->since_ns = OLD("earlier-start") > 0 ? OLD("earlier-start") - 1 : state->undo_ns;
#undef OLD
}

/* Begin an empty ledger, because another node or an older version has led the folder last. */
static void
begin_ledger(struct journal *journal, struct alarm *self)
{
    const uint64_t now_ns = clock_wall_ns();

    catalog_losses_drop(journal->catalog, self->path, UINT64_MAX);
    journal_note_folder_number(journal, LEDGER, self->path, now_ns);
    journal_note_folder_number(journal, OWN_LEDGER, self->path, now_ns);
    self->state.lacks_ledger = alarm_lost_files(journal, self) > 0;
    if (self->state.lacks_ledger && self->state.since_ns == 0)
        load_old_alarm(journal, self);
    self->state.bursts = (struct bursts){};
    self->state.slow_ns = self->awaited = 0;
    save_numbers(journal, self);
}

void
alarm_load(struct journal *journal, struct alarm *self)
{
    const uint64_t ledger_ns = journal_folder_number(journal, LEDGER, self->path);

    load_snapshot(journal, self);
    for (size_t i = 0; i < sizeof saved_numbers / sizeof *saved_numbers; i++)
        *number_in(&self->state, i) =
            journal_folder_number(journal, saved_numbers[i].prefix, self->path);
    self->saved_state = self->state;
    if (ledger_ns == 0 || ledger_ns != journal_folder_number(journal, OWN_LEDGER, self->path))
        begin_ledger(journal, self);
    self->is_loaded = true;
}
