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

#include <stdlib.h>
#include <sys/param.h>

enum { LARGE_FROM_PART = 4, ALL_FROM_FILES = 5 };
constexpr uint64_t AFTERMATH_NS = 60 * BURST_PAUSE_NS;

void
alarm_clear(struct alarm *self)
{
    hash_counts_fini(&self->taken);
    hash_counts_fini(&self->scan.found);
    free(self->present);
    self->present = NULL;
    self->head = (struct snapshot_head){};
    self->scan = (struct snapshot_scan){};
    self->search = (struct move_search){};
    self->state.bursts = (struct bursts){};
    self->files = self->lost = self->present_files = self->unhashed = 0;
}

bool
alarm_has_snapshot(const struct alarm *self)
{
    return self->head.taken_ns > 0 && self->head.excludes == self->excludes_digest && !self->is_off;
}

bool
alarm_counts(const struct alarm *self, const char *path)
{
    return path_is_under(view_of(path), view_of(self->path)) &&
        !patterns_exclude(self->excludes, path + strlen(self->path) + 1, false);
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

bool
alarm_is_large(const struct alarm *self, uint64_t lost, uint64_t young)
{
    return is_large_part(lost, self->files) ||
        is_large_part(lost + young, MAX(self->files, self->present_files)) ||
        (lost >= ALL_FROM_FILES && lost == self->files);
}

bool
alarm_has_large_loss(const struct alarm *self)
{
    return self->present &&
        alarm_is_large(self, alarm_lost_from_snapshot(self),
            bursts_worst(&self->state.bursts).young);
}

/* ---- scans ----------------------------------------------------------------------------------- */

/* Return true if an undo may still be running, or the user may be deleting an attacker's files. */
static bool
is_aftermath(const struct alarm *self)
{
    return self->state.is_accepted ||
        (self->state.since_ns > 0 && clock_wall_ns() < self->state.ended_ns + AFTERMATH_NS);
}

void
alarm_renew_snapshot(struct journal *journal, struct alarm *self, bool is_provisional)
{
    const bool is_fresh = alarm_has_snapshot(self) && !self->head.is_provisional &&
        (clock_wall_ns() - self->head.taken_ns < ALARM_DAY_NS || is_aftermath(self));

    if (self->head.taken_ns > 0 && !alarm_has_snapshot(self)) {
        alarm_clear(self);
        catalog_losses_drop(journal->catalog, self->path, UINT64_MAX);
        alarm_save(journal, self);
    }
    if (self->is_off || is_fresh || alarm_has_large_loss(self))
        return;
    self->scan.runs = self->scan.renews = true;
    self->scan.is_provisional = is_provisional;
}

static void
scan_row(void *context, const struct catalog_row *row)
{
    struct alarm *self = context;
    const bool counts = row_is_file(row) && alarm_counts(self, row->path);

    strcpy(self->scan.after, row->path);
    if (counts && digest_of(row->hash) == 0)
        self->scan.unhashed++;
    else if (counts)
        hash_counts_add(&self->scan.found, digest_of(row->hash), 1);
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

/* A burst that is under way keeps its losses, so that its undo also covers what it did before today. */
static void
begin_day(struct journal *journal, struct alarm *self)
{
    struct alarm_state *state = &self->state;
    const uint64_t reach_ns = bursts_reach_ns(&state->bursts, self->head.taken_ns);

    state->bursts.worst = (struct burst){};
    if (state->bursts.latest.start_ns < reach_ns)
        state->bursts.latest = (struct burst){};
    if (is_aftermath(self))
        return;
    catalog_losses_drop(journal->catalog, self->path, reach_ns - BURST_PAUSE_NS);
    state->since_ns = state->until_ns = state->unswept = 0;
}

static void
end_scan(struct journal *journal, struct alarm *self)
{
    struct snapshot_scan *scan = &self->scan;

    hash_counts_merge(&scan->found);
    recount(self, &scan->found);
    self->unhashed = scan->unhashed;
    self->may_miss_copies = false;
    if (scan->renews && !alarm_has_large_loss(self) && alarm_lost_files(journal, self) == 0) {
        hash_counts_fini(&self->taken);
        self->taken = scan->found;
        self->head = (struct snapshot_head){ clock_wall_ns(), scan->is_provisional,
            hash_counts_length(&self->taken), self->excludes_digest };
        self->unhashed = 0;
        recount(self, &self->taken);
        begin_day(journal, self);
        alarm_save(journal, self);
        journal_commit_soon(journal);
    } else {
        hash_counts_fini(&scan->found);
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

void
alarm_count_file(struct alarm *self, const char *path, const uint8_t *hash, int32_t change)
{
    struct hash_count *taken = hash_counts_find(&self->taken, digest_of(hash));

    if (digest_of(hash) == 0 || !alarm_counts(self, path))
        return;
    if (strcmp(path, self->scan.after) <= 0)
        hash_counts_add(&self->scan.found, digest_of(hash), change);
    if (change > 0 || self->present_files > 0)
        self->present_files += (uint64_t) change;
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

    if (!old || alarm_present_files(self, old) > old->files)
        return;
    adjust(self, old, -1, 0);
    if (old->files == 0)
        remove_count(self, old);
    if (!hash_counts_find(&self->taken, new_digest))
        insert_counts(self, &(struct hash_count){ .digest = new_digest }, 1);
    adjust(self, hash_counts_find(&self->taken, new_digest), +1, 0);
    self->unsaved_changes++;
}

/* The count stays without files, because closing the gap for each moved file would take long. */
void
alarm_count_move(struct alarm *self, uint64_t digest)
{
    struct hash_count *taken = hash_counts_find(&self->taken, digest);

    if (!taken)
        return;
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

        if (taken && taken->files > 0)
            continue;
        if (taken)
            adjust(self, taken, +1, 0);
        else
            at[count++] = (struct hash_count){ .digest = at[i].digest, .files = 1 };
        self->files++;
        self->unsaved_changes++;
    }
    insert_counts(self, at, count);
}
