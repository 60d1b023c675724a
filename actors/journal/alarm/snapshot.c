/*
 * snapshot - takes the daily snapshot of a folder's hashes, and counts how many of its files are lost.
 *
 * A scan counts the present files in path order, in slices, so that a large folder delays no write. A
 * change counts only if the scan has passed its path. So the numbers are exact when the scan ends.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/clock.h"
#include "base/names/patterns.h"

#include <stdlib.h>
#include <sys/param.h>

constexpr uint64_t LARGE_FROM_PART = 4;
constexpr uint64_t ALL_FROM_FILES = 5;
constexpr size_t SLICE_ROWS = 512;
constexpr uint64_t DAY_NS = 1440 * BURST_PAUSE_NS;
constexpr uint64_t AFTERMATH_NS = 60 * BURST_PAUSE_NS;

void
alarm_clear(struct alarm *self)
{
    free(self->snapshot.counts.slots);
    self->snapshot = (struct daily_snapshot){};
    self->state.bursts = (struct bursts){};
}

bool
alarm_counts(const struct alarm *self, const char *path)
{
    return path_is_under(view_of(path), view_of(self->path)) &&
        !patterns_exclude(self->excludes, path + strlen(self->path) + 1, false);
}

/* ---- counts ---------------------------------------------------------------------------------- */

struct hash_count
snapshot_count(const struct daily_snapshot *self, const uint8_t *hash)
{
    struct hash_count count = hash_counts_get(&self->counts, digest_of(hash));

    count.present = self->is_counted ? count.present : count.taken;
    return count;
}

void
snapshot_adjust(struct daily_snapshot *self, const uint8_t *hash, int32_t taken, int32_t present)
{
    struct hash_count *count = hash_counts_slot(&self->counts, digest_of(hash));

    present = MAX(present, -count->present);
    self->lost -= count->present == 0 ? (uint64_t) count->taken : 0;
    count->taken += taken;
    count->present += present;
    self->lost += count->present == 0 ? (uint64_t) count->taken : 0;
    self->files += (uint64_t) taken;
    self->present_files += (uint64_t) present;
    self->unsaved_changes += taken != 0;
}

uint64_t
snapshot_lost(const struct daily_snapshot *self)
{
    return self->lost - MIN(self->lost, self->unhashed);
}

bool
snapshot_is_large(const struct daily_snapshot *self, uint64_t lost, uint64_t young)
{
    return (lost >= BURST_LARGE_FILES && lost * LARGE_FROM_PART >= self->files) ||
        (lost + young >= BURST_LARGE_FILES &&
            (lost + young) * LARGE_FROM_PART >= MAX(self->files, self->present_files)) ||
        (lost >= ALL_FROM_FILES && lost == self->files);
}

bool
alarm_has_large_loss(const struct alarm *self)
{
    return self->snapshot.is_counted && !self->is_off &&
        snapshot_is_large(&self->snapshot, snapshot_lost(&self->snapshot),
            bursts_worst(&self->state.bursts).young);
}

void
alarm_count_file(struct alarm *self, const char *path, const uint8_t *hash, int32_t change)
{
    if (digest_of(hash) != 0 && alarm_counts(self, path) &&
        (self->snapshot.is_counted || strcmp(path, self->snapshot.after) <= 0))
        snapshot_adjust(&self->snapshot, hash, 0, change);
}

/* ---- scans ----------------------------------------------------------------------------------- */

static void
begin_scan(struct daily_snapshot *self)
{
    if (self->is_scanning)
        return;
    for (size_t i = 0; i < self->counts.capacity; i++)
        self->counts.slots[i].present = 0;
    self->lost = self->files;
    self->present_files = self->unhashed = 0;
    self->after[0] = '\0';
    self->is_counted = false;
    self->is_scanning = true;
}

/* With other excludes, some files would seem lost. */
static bool
has_snapshot(const struct alarm *self)
{
    const struct snapshot_head *head = &self->snapshot.head;

    return head->taken_ns > 0 && head->excludes == self->excludes_digest;
}

/* Return true if an undo may still be running, or the user may be deleting an attacker's files. */
static bool
is_aftermath(const struct alarm_state *state)
{
    return state->is_accepted ||
        (state->since_ns > 0 && clock_wall_ns() < state->ended_ns + AFTERMATH_NS);
}

void
alarm_renew_snapshot(struct journal *journal, struct alarm *self, bool is_provisional)
{
    const struct snapshot_head *head = &self->snapshot.head;
    const bool is_fresh = has_snapshot(self) && !head->is_provisional &&
        (clock_wall_ns() - head->taken_ns < DAY_NS || is_aftermath(&self->state));

    if (head->taken_ns > 0 && !has_snapshot(self)) {
        alarm_clear(self);
        catalog_losses_drop(journal->catalog, self->path, UINT64_MAX);
        alarm_save(journal, self);
    }
    if (is_fresh || alarm_has_large_loss(self))
        return;
    begin_scan(&self->snapshot);
    self->snapshot.renews = true;
    self->snapshot.renews_provisionally = is_provisional;
}

void
alarm_begin(struct journal *journal, struct alarm *self)
{
    if (self->snapshot.head.taken_ns > 0 && !self->snapshot.is_counted)
        begin_scan(&self->snapshot);
    if (!has_snapshot(self) && alarm_lost_files(journal, self) == 0)
        alarm_renew_snapshot(journal, self, true);
}

/* A burst that is under way keeps its losses, so that its undo also covers what it did before today. */
static void
begin_day(struct journal *journal, struct alarm *self)
{
    struct daily_snapshot *snapshot = &self->snapshot;
    struct alarm_state *state = &self->state;
    const uint64_t now_ns = clock_wall_ns();
    const uint64_t reach_ns = bursts_reach_ns(&state->bursts, now_ns);

    for (size_t i = 0; i < snapshot->counts.capacity; i++)
        snapshot->counts.slots[i].taken = snapshot->counts.slots[i].present;
    snapshot->files = snapshot->present_files;
    snapshot->lost = snapshot->unhashed = 0;
    snapshot->head = (struct snapshot_head){ .taken_ns = now_ns,
        .is_provisional = snapshot->renews_provisionally,
        .excludes = self->excludes_digest };
    state->bursts.worst = (struct burst){};
    if (state->bursts.latest.start_ns < reach_ns)
        state->bursts.latest = (struct burst){};
    if (!is_aftermath(state)) {
        catalog_losses_drop(journal->catalog, self->path, reach_ns - BURST_PAUSE_NS);
        state->since_ns = state->until_ns = state->unswept = 0;
    }
    alarm_save(journal, self);
    journal_commit_soon(journal);
}

static void
scan_row(void *context, const struct catalog_row *row)
{
    struct alarm *self = context;

    strcpy(self->snapshot.after, row->path);
    if (row_is_file(row)) {
        self->snapshot.unhashed += digest_of(row->hash) == 0 && alarm_counts(self, row->path);
        alarm_count_file(self, row->path, row->hash, +1);
    }
}

void
alarm_scan_slice(struct journal *journal, struct alarm *self)
{
    struct daily_snapshot *snapshot = &self->snapshot;
    char after[PATH_BYTES_MAX + 1];

    strcpy(after, snapshot->after);
    if (catalog_rows(journal->catalog, self->path, after, SLICE_ROWS, scan_row, self) == SLICE_ROWS)
        return;
    snapshot->is_counted = true;
    if (snapshot->renews && !alarm_has_large_loss(self) && alarm_lost_files(journal, self) == 0)
        begin_day(journal, self);
    snapshot->is_scanning = snapshot->renews = false;
}
