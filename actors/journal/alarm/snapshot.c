/*
 * snapshot - takes the daily snapshot of a folder's hashes, and counts how many of its files are lost.
 *
 * A scan reads the folder's rows in path order, in slices, so that a large folder delays no write.
 * If a change meanwhile touches a path that the scan has passed, the scan gets a correction of +1 or
 * -1 files. Its sum is therefore exact at the moment when it ends.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { LARGE_FROM_PART = 4, ALL_FROM_FILES = 5 };

void
alarm_clear(struct alarm *self)
{
    hash_counts_fini(&self->taken);
    hash_counts_fini(&self->scan.found);
    lost_hashes_clear(&self->overwritten);
    lost_hashes_clear(&self->removed);
    free(self->present);
    *self = (struct alarm){ self->next, self->path, .excludes = self->excludes,
        .excludes_digest = self->excludes_digest, .is_loaded = self->is_loaded,
        .large_ms = self->large_ms, .changed_seq = self->changed_seq,
        .saved_bursts = self->saved_bursts, .accepted = self->accepted };
}

bool
alarm_has_snapshot(const struct alarm *self)
{
    return self->head.taken_ns > 0 && self->head.excludes == self->excludes_digest;
}

const char *
alarm_counted_part(const struct alarm *self, const char *path)
{
    const char *below =
        path_is_under(view_of(path), view_of(self->path)) ? path + strlen(self->path) + 1 : NULL;

    return below && !patterns_exclude(self->excludes, below, false) ? below : NULL;
}

/* ---- the loss -------------------------------------------------------------------------------- */

uint64_t
alarm_lost_from_snapshot(const struct alarm *self)
{
    return self->lost - MIN(self->lost, self->unhashed);
}

static bool
is_large_part(uint64_t lost, uint64_t files)
{
    return lost >= BURST_LARGE_FILES && lost * LARGE_FROM_PART >= files;
}

/* `lost` of the snapshot's `files` are gone, and so are `young` other files. */
static bool
is_large(const struct alarm *self, uint64_t lost, uint64_t young, uint64_t files)
{
    return is_large_part(lost, files) ||
        is_large_part(lost + young, MAX(files, self->present_files)) ||
        (lost >= ALL_FROM_FILES && lost == files);
}

struct loss
alarm_count_loss(const struct alarm *self)
{
    const uint64_t lost = alarm_lost_from_snapshot(self),
                   young = self->present ? self->bursts.worst.young : 0;

    return (struct loss){ self->present || self->head.taken_ns == 0, lost + young, young,
        is_large(self, lost, young, self->files) };
}

void
alarm_update_bursts(struct alarm *self, bool is_removal)
{
    const struct burst *latest = &self->bursts.latest;
    const uint64_t lost = alarm_lost_from_snapshot(self);

    if (!self->present)
        return;
    bursts_count(&self->bursts, lost, is_removal);
    bursts_judge_latest(&self->bursts,
        is_large(self, latest->lost, latest->young, self->files - lost + latest->lost));
}

void
alarm_list_losses(const struct alarm *self, char *list, size_t capacity)
{
    const struct bytes *names = &self->taken.directories;
    const struct hash_count *at = hash_counts_at(&self->taken);
    int32_t *lost = memory_new((names->length + 1) * sizeof *lost); /* by the name's offset */

    for (size_t i = 0; self->present && i < hash_counts_length(&self->taken); i++)
        if (self->present[i] <= 0 && at[i].directory < names->length)
            lost[at[i].directory] += at[i].files;
    list[0] = '\0';
    for (size_t used = 0, worst = 0;; lost[worst] = 0) {
        for (size_t i = 0; i < names->length; i += strlen(names->at + i) + 1)
            worst = lost[i] > lost[worst] ? i : worst;
        if (lost[worst] == 0 || used + strlen(names->at + worst) + 1 >= capacity)
            break;
        used += (size_t) sprintf(list + used, "%s\n", names->at + worst);
    }
    free(lost);
}

/* ---- scans ----------------------------------------------------------------------------------- */

void
alarm_renew_snapshot(struct alarm *self, bool is_provisional)
{
    const bool is_fresh = alarm_has_snapshot(self) && !self->head.is_provisional &&
        clock_wall_ns() - self->head.taken_ns < ALARM_DAY_NS;

    if (self->head.taken_ns > 0 && !alarm_has_snapshot(self))
        alarm_clear(self);
    if (is_fresh || alarm_count_loss(self).is_large)
        return;
    self->scan.runs = self->scan.renews = true;
    self->scan.is_provisional = is_provisional;
}

static void
scan_row(void *context, const struct catalog_row *row)
{
    struct alarm *self = context;
    const char *below = row_is_file(row) ? alarm_counted_part(self, row->path) : NULL;

    strcpy(self->scan.after, row->path);
    if (below && digest_of(row->hash) == 0)
        self->scan.unhashed++;
    else if (below)
        hash_counts_add(&self->scan.found, (struct hash_count){ digest_of(row->hash), .files = 1 },
            below);
}

static void
recount(struct alarm *self, const struct hash_counts *found)
{
    const size_t count = hash_counts_length(&self->taken);

    self->present = memory_resize(self->present, (count + 1) * sizeof *self->present);
    self->files = self->lost = self->present_files = 0;
    for (size_t i = 0; i < hash_counts_length(found); i++)
        self->present_files += (uint64_t) hash_counts_at(found)[i].files;
    for (size_t i = 0; i < count; i++) {
        const struct hash_count *taken = &hash_counts_at(&self->taken)[i];
        const struct hash_count *present = hash_counts_find(found, taken->digest);

        self->present[i] = present ? present->files : 0;
        self->files += (uint64_t) taken->files;
        self->lost += present ? 0 : (uint64_t) taken->files;
    }
}

static void
end_scan(struct journal *journal, struct alarm *self)
{
    struct snapshot_scan *scan = &self->scan;

    hash_counts_merge(&scan->found);
    recount(self, &scan->found);
    self->unhashed = scan->unhashed;
    self->may_miss_copies = false;
    if (scan->renews && !alarm_count_loss(self).is_large) {
        hash_counts_fini(&self->taken);
        self->taken = scan->found;
        self->head = (struct snapshot_head){ clock_wall_ns(), scan->is_provisional,
            hash_counts_length(&self->taken), self->excludes_digest };
        self->unhashed = 0;
        recount(self, &self->taken);
        if (lost_hashes_count(&self->overwritten) == 0) /* an earlier leader has counted them */
            self->bursts.latest.young = 0;
        lost_hashes_clear(&self->removed);
        bursts_begin_day(&self->bursts, self->head.taken_ns);
        alarm_save(journal, self);
        journal_commit_soon(journal);
    } else {
        hash_counts_fini(&scan->found);
        alarm_update_bursts(self, false);
    }
    *scan = (struct snapshot_scan){ .runs = false };
}

void
alarm_scan_slice(struct journal *journal, struct alarm *self)
{
    char after[PATH_BYTES_MAX + 1];

    strcpy(after, self->scan.after);
    if (catalog_rows(journal->catalog, self->path, after, SLICE_ROWS, scan_row, self) < SLICE_ROWS)
        end_scan(journal, self);
}

/* ---- changes --------------------------------------------------------------------------------- */

int32_t
alarm_present_files(const struct alarm *self, const struct hash_count *taken)
{
    return self->present ? self->present[taken - hash_counts_at(&self->taken)] : taken->files;
}

/* Change the numbers of a content's files: in the snapshot, and at present. */
static void
adjust(struct alarm *self, struct hash_count *taken, int32_t files, int32_t present)
{
    self->lost -= alarm_present_files(self, taken) <= 0 ? (uint64_t) taken->files : 0;
    taken->files += files;
    if (self->present)
        self->present[taken - hash_counts_at(&self->taken)] =
            MAX(alarm_present_files(self, taken) + present, 0);
    self->lost += alarm_present_files(self, taken) <= 0 ? (uint64_t) taken->files : 0;
}

/* Note that a content of the snapshot is back, or has turned up in another folder. */
static void
end_removal(struct alarm *self, const struct hash_count *taken)
{
    const uint64_t removed_ns = lost_hashes_time(&self->removed, taken->digest);

    if (removed_ns > 0) {
        lost_hashes_take(&self->removed, taken->digest);
        bursts_note_removed_back(&self->bursts, (uint64_t) taken->files, removed_ns);
    }
}

void
alarm_count_file(struct alarm *self, const char *path, const uint8_t *hash, int32_t change)
{
    const char *below = digest_of(hash) != 0 ? alarm_counted_part(self, path) : NULL;
    struct hash_count *taken = below ? hash_counts_find(&self->taken, digest_of(hash)) : NULL;

    if (below && strcmp(path, self->scan.after) <= 0)
        hash_counts_add(&self->scan.found, (struct hash_count){ digest_of(hash), .files = change },
            below);
    if (below && (change > 0 || self->present_files > 0))
        self->present_files += (uint64_t) change;
    if (taken && change > 0)
        end_removal(self, taken);
    if (taken)
        adjust(self, taken, 0, change);
}

/* Insert sorted counts that the snapshot lacks, each with all its files present. */
static void
insert_counts(struct alarm *self, const struct hash_count *more, size_t count)
{
    size_t end = hash_counts_length(&self->taken);
    struct hash_count *all;

    bytes_add(&self->taken.all, (struct view){ (const char *) more, count * sizeof *more });
    all = hash_counts_at(&self->taken);
    if (self->present)
        self->present = memory_resize(self->present, (end + count) * sizeof *self->present);
    for (size_t left = count; left > 0; left--) {
        const struct hash_counts old = { .all = { self->taken.all.at, end * sizeof *all, 0 } };
        const size_t at = hash_counts_index_of(&old, more[left - 1].digest);

        memmove(all + at + left, all + at, (end - at) * sizeof *all);
        all[at + left - 1] = more[left - 1];
        if (self->present) {
            memmove(self->present + at + left, self->present + at,
                (end - at) * sizeof *self->present);
            self->present[at + left - 1] = more[left - 1].files;
        }
        end = at;
    }
    self->may_miss_copies = true;
}

static void
remove_count(struct alarm *self, struct hash_count *entry)
{
    const size_t at = (size_t) (entry - hash_counts_at(&self->taken));
    const size_t later = hash_counts_length(&self->taken) - at - 1;

    memmove(entry, entry + 1, later * sizeof *entry);
    self->taken.all.length -= sizeof *entry;
    if (self->present)
        memmove(self->present + at, self->present + at + 1, later * sizeof *self->present);
}

void
alarm_count_growth(struct alarm *self, uint64_t old_digest, uint64_t new_digest)
{
    struct hash_count *old = hash_counts_find(&self->taken, old_digest);
    uint32_t directory;

    if (!old || alarm_present_files(self, old) > old->files)
        return;
    directory = old->directory;
    adjust(self, old, -1, 0);
    if (old->files == 0)
        remove_count(self, old);
    if (!hash_counts_find(&self->taken, new_digest))
        insert_counts(self, &(struct hash_count){ new_digest, 0, directory }, 1);
    adjust(self, hash_counts_find(&self->taken, new_digest), +1, 0);
    self->unsaved_changes++;
    self->bursts.has_grown = true;
}

/* The count stays without files, because closing the gap for each moved file would take long. */
void
alarm_count_move(struct alarm *self, uint64_t digest)
{
    struct hash_count *taken = hash_counts_find(&self->taken, digest);

    if (!taken)
        return;
    end_removal(self, taken);
    self->files -= MIN(self->files, (uint64_t) taken->files);
    adjust(self, taken, -taken->files, 0);
    self->unsaved_changes++;
}

void
alarm_count_arrivals(struct alarm *self, struct hash_counts *arrivals)
{
    struct hash_count *at = hash_counts_at(arrivals);
    size_t count = 0;

    if (self->head.taken_ns == 0) /* the first snapshot will have them */
        return;
    hash_counts_merge(arrivals);
    for (size_t i = 0; i < hash_counts_length(arrivals); i++) {
        struct hash_count *taken = hash_counts_find(&self->taken, at[i].digest);
        const char *name = arrivals->directories.at + at[i].directory;

        if (taken && taken->files > 0)
            continue;
        if (taken)
            adjust(self, taken, +1, 0);
        else
            at[count++] = (struct hash_count){ at[i].digest, 1,
                hash_counts_directory(&self->taken, view_of(name)) };
        self->files++;
        self->unsaved_changes++;
    }
    insert_counts(self, at, count);
}
