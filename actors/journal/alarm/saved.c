/*
 * saved - keeps a folder's alarm, snapshot and bursts in the catalog.
 *
 * The saved snapshot is a `struct snapshot_head`, the counts, and the names of the directories.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "actors/journal/core/numbers.h"
#include "base/memory.h"

#include <stddef.h>
#include <stdlib.h>

/*
 * Each prefix is followed by the path of the copy. The nodes of a cluster share the numbers, but not
 * the snapshot. So a node that leads again sees that its own snapshot is outdated.
 */
#define SAVED "census:"
#define OVERWRITTEN "census-overwritten:"
#define REMOVED "census-removed:"
#define ACCEPTED "census-accepted:"
#define TAKEN "folder:census:"

static const struct {
    const char *prefix;
    size_t offset; /* in struct bursts */
} saved_numbers[] = {
    { "folder:before-loss:", offsetof(struct bursts, before_loss_ns) },
    { "folder:day-lost:", offsetof(struct bursts, lost) },
    { "folder:day-removed:", offsetof(struct bursts, removed) },
    { "folder:dated:", offsetof(struct bursts, is_dated) },
    { "folder:latest-has-grown:", offsetof(struct bursts, has_grown) },
    { "folder:latest-start:", offsetof(struct bursts, latest.start_ns) },
    { "folder:latest-end:", offsetof(struct bursts, latest.end_ns) },
    { "folder:latest-lost:", offsetof(struct bursts, latest.lost) },
    { "folder:latest-removed:", offsetof(struct bursts, latest.removed) },
    { "folder:latest-overwritten:", offsetof(struct bursts, latest.overwritten) },
    { "folder:latest-renamed:", offsetof(struct bursts, latest.renamed) },
    { "folder:latest-young:", offsetof(struct bursts, latest.young) },
    { "folder:latest-young-at:", offsetof(struct bursts, latest.young_ns) },
    { "folder:worst-start:", offsetof(struct bursts, worst.start_ns) },
    { "folder:worst-end:", offsetof(struct bursts, worst.end_ns) },
    { "folder:worst-lost:", offsetof(struct bursts, worst.lost) },
    { "folder:worst-removed:", offsetof(struct bursts, worst.removed) },
    { "folder:worst-overwritten:", offsetof(struct bursts, worst.overwritten) },
    { "folder:worst-renamed:", offsetof(struct bursts, worst.renamed) },
    { "folder:worst-young:", offsetof(struct bursts, worst.young) },
    { "folder:worst-young-at:", offsetof(struct bursts, worst.young_ns) },
    { "folder:earlier-start:", offsetof(struct bursts, earlier.start_ns) },
    { "folder:earlier-lost:", offsetof(struct bursts, earlier.lost) },
    { "folder:earlier-removed:", offsetof(struct bursts, earlier.removed) },
    { "folder:tentative:", offsetof(struct bursts, is_tentative) },
    { "folder:deferred-start:", offsetof(struct bursts, deferred.start_ns) },
    { "folder:deferred-lost:", offsetof(struct bursts, deferred.lost) },
    { "folder:deferred-young:", offsetof(struct bursts, deferred.young) },
    { "folder:ended-start:", offsetof(struct bursts, ended.start_ns) },
    { "folder:ended-end:", offsetof(struct bursts, ended.end_ns) },
    { "folder:renames-start:", offsetof(struct bursts, renames.start_ns) },
    { "folder:renames-end:", offsetof(struct bursts, renames.end_ns) },
};

enum { UNSAVED_PART = 100 }; /* of the files may grow or move before we write the snapshot again */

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

uint64_t
alarm_saved_snapshot_ns(struct journal *journal, const struct alarm *self)
{
    return journal_folder_number(journal, TAKEN, self->path);
}

static uint64_t *
number_in(struct bursts *bursts, size_t index)
{
    return (void *) ((char *) bursts + saved_numbers[index].offset);
}

static void
save_hashes(struct journal *journal, const struct alarm *self, const char *prefix,
    struct lost_hashes *hashes)
{
    char *name = memory_print("%s%s", prefix, self->path);
    struct bytes saved = lost_hashes_save(hashes);

    catalog_note_secret(journal->catalog, name, bytes_view(&saved));
    bytes_free(&saved);
    free(name);
}

static void
load_hashes(struct journal *journal, const struct alarm *self, const char *prefix,
    struct lost_hashes *hashes)
{
    char *name = memory_print("%s%s", prefix, self->path);
    struct bytes saved = catalog_secret(journal->catalog, name);

    lost_hashes_load(hashes, bytes_view(&saved));
    bytes_free(&saved);
    free(name);
}

static void
save_bursts(struct journal *journal, struct alarm *self)
{
    for (size_t i = 0; i < sizeof saved_numbers / sizeof *saved_numbers; i++)
        if (*number_in(&self->bursts, i) != *number_in(&self->saved_bursts, i))
            journal_note_folder_number(journal, saved_numbers[i].prefix, self->path,
                *number_in(&self->bursts, i));
    self->saved_bursts = self->bursts;
    if (self->overwritten.is_unsaved) {
        lost_hashes_keep_bursts(&self->overwritten, &self->bursts);
        save_hashes(journal, self, OVERWRITTEN, &self->overwritten);
    }
    if (self->removed.is_unsaved)
        save_hashes(journal, self, REMOVED, &self->removed);
    if (self->accepted.is_unsaved)
        save_hashes(journal, self, ACCEPTED, &self->accepted);
}

void
alarm_load_bursts(struct journal *journal, struct alarm *self)
{
    struct bursts *bursts = &self->bursts;

    for (size_t i = 0; i < sizeof saved_numbers / sizeof *saved_numbers; i++)
        *number_in(bursts, i) = journal_folder_number(journal, saved_numbers[i].prefix, self->path);
    self->saved_bursts = *bursts;
    /* Version 1.0 kept no count. With one that is too high, no burst gets the blame for its loss. */
    if (bursts->lost == 0 && bursts->worst.start_ns == 0 &&
        (bursts->before_loss_ns > 0 || alarm_lost_files(journal, self) > 0))
        bursts->lost = UINT32_MAX;
    /* Version 1.1 did not save this number. */
    if (bursts->worst.removed == 0 && bursts->worst.lost > bursts->worst.overwritten)
        bursts->worst.removed = bursts->worst.lost - bursts->worst.overwritten;
}

void
alarm_save(struct journal *journal, struct alarm *self)
{
    char *name = memory_print(SAVED "%s", self->path);
    struct bytes saved = { NULL, 0, 0 };

    self->unsaved_changes = 0;
    self->head.count = hash_counts_length(&self->taken);
    if (self->head.taken_ns > 0)
        bytes_add(&saved, (struct view){ (const char *) &self->head, sizeof self->head });
    bytes_add(&saved, bytes_view(&self->taken.all));
    bytes_add(&saved, bytes_view(&self->taken.directories));
    catalog_note_secret(journal->catalog, name, bytes_view(&saved));
    journal_note_folder_number(journal, TAKEN, self->path, self->head.taken_ns);
    self->overwritten.is_unsaved = self->removed.is_unsaved = self->accepted.is_unsaved = true;
    save_bursts(journal, self);
    bytes_free(&saved);
    free(name);
}

/* After a crash, the few files whose growth or move was not saved count as lost. That is far from an alarm. */
void
folder_alarms_save(struct journal *journal, bool is_last)
{
    for (struct alarm *self = journal->alarms; self; self = self->next)
        if (self->unsaved_changes > (is_last ? 0 : hash_counts_length(&self->taken) / UNSAVED_PART))
            alarm_save(journal, self);
        else
            save_bursts(journal, self);
}

static void
parse(struct alarm *self, struct view saved, uint64_t taken_ns)
{
    struct snapshot_head head;

    if (saved.length < sizeof head)
        return;
    memcpy(&head, saved.at, sizeof head);
    saved = view_after(saved, sizeof head);
    if (head.taken_ns != taken_ns || head.count > saved.length / sizeof(struct hash_count))
        return;
    self->head = head;
    bytes_add(&self->taken.all, (struct view){ saved.at, head.count * sizeof(struct hash_count) });
    bytes_add(&self->taken.directories, view_after(saved, self->taken.all.length));
}

static void
load(struct journal *journal, struct alarm *self)
{
    char *name = memory_print(SAVED "%s", self->path);
    struct bytes saved = catalog_secret(journal->catalog, name);

    parse(self, bytes_view(&saved), journal_folder_number(journal, TAKEN, self->path));
    alarm_load_bursts(journal, self);
    load_hashes(journal, self, OVERWRITTEN, &self->overwritten);
    load_hashes(journal, self, REMOVED, &self->removed);
    load_hashes(journal, self, ACCEPTED, &self->accepted);
    self->has_unsearched_removals = true;
    self->is_loaded = true;
    bytes_free(&saved);
    free(name);
}

void
folder_alarms_load(struct journal *journal)
{
    for (struct alarm *self = journal->alarms; self; self = self->next)
        if (!self->is_loaded && journal->conf->cluster.role != AS_STANDBY)
            load(journal, self);
}
