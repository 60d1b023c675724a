/* alarm - raises and ends a folder's alarm. */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

constexpr uint64_t SETTLE_MS = 60000; /* a busy watcher may still send the files that seem lost */
constexpr uint64_t AFTERMATH_NS = UINT64_C(10'000'000'000);
constexpr uint64_t QUICK_PLAN_MS = 50;
constexpr uint64_t PLANNING_PART = 20; /* of the time may go into slower plans */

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
    loss_plan_fini(&(*self)->plan);
    free(*self);
    *self = nullptr;
}

void
alarm_follow_conf(struct alarm *self, const struct conf_folder *conf)
{
    self->excludes = conf->excludes;
    self->is_off = !conf->has_alarm;
    self->excludes_digest = patterns_digest(conf->excludes) + self->is_off; /* a new snapshot */
}

/* ---- the guess ------------------------------------------------------------------------------- */

/* Return true for a burst that gets its own undo during an alarm. */
static bool
is_later_accident(const struct alarm *self, struct burst burst)
{
    return burst.lost >= BURST_LARGE_FILES ||
        snapshot_is_large(&self->snapshot, 0, burst.lost + burst.young);
}

static bool
holds_most_of_loss(const struct alarm *self, struct burst burst)
{
    return (2 * burst.lost) + burst.young > snapshot_lost(&self->snapshot);
}

static void
await_burst(struct journal *journal, struct alarm *self, struct burst burst)
{
    struct bursts *bursts = &self->state.bursts;

    ledger_await(journal, self, burst.start_ns - 1, burst.end_ns + BURST_PAUSE_NS);
    if (bursts->latest.start_ns >= burst.start_ns && bursts->latest.end_ns <= burst.end_ns)
        bursts->latest.undo_ns = burst.start_ns - 1;
    bursts->worst = (struct burst){};
}

/*
 * The ledger lacks a loss from before an upgrade, or one that no change has caused. The backups then
 * have to tell what is missing. If they know of nothing either, the snapshot is outdated.
 */
static void
raise_unexplained(struct journal *journal, struct alarm *self)
{
    const struct undo undo = { .at_ns = self->snapshot.head.taken_ns,
        .ended_ns = clock_wall_ns(),
        .overwrites = self->snapshot.present_files + self->snapshot.lost > self->snapshot.files };

    if (self->state.ended_ns < self->snapshot.head.taken_ns)
        alarm_raise(journal, self, undo, MAX(snapshot_lost(&self->snapshot), 1));
    else
        alarm_clear(self);
}

static void
raise_from_ledger(struct journal *journal, struct alarm *self)
{
    struct alarm_state *state = &self->state;
    const struct burst worst = bursts_worst(&state->bursts);
    const bool is_burst = holds_most_of_loss(self, worst);
    const uint64_t first_ns = is_burst ? worst.start_ns : ledger_first_loss_ns(journal, self);

    state->since_ns = first_ns > 0 ? first_ns - 1 : 0;
    state->first_overwrites = state->is_accepted = 0;
    if (is_burst)
        await_burst(journal, self, worst);
    else if (first_ns > 0)
        ledger_await(journal, self, state->since_ns, UINT64_MAX);
    state->bursts.worst = (struct burst){};
    if (self->awaited == 0)
        raise_unexplained(journal, self);
    else if (!is_burst)
        state->slow_ns = state->since_ns;
}

/* ---- the check ------------------------------------------------------------------------------- */

/* A watcher may send a move as a removal and an upload, and each half may have its own watcher. */
static bool
has_settled(struct journal *journal, struct alarm *self, struct idle_watchers idle)
{
    const bool is_idle = idle.own_seq > self->changed_seq &&
        (!self->state.bursts.latest.has_removal || idle.others_seq > self->changed_seq);

    return (is_idle || clock_ms() >= self->large_ms + SETTLE_MS) && moves_follow(journal, self);
}

static void
end_alarm(struct journal *journal, struct alarm *self)
{
    struct alarm_state *state = &self->state;

    alarm_save_lost_files(journal, self, 0);
    state->ended_ns = clock_wall_ns();
    state->slow_ns = state->lacks_ledger = self->awaited = 0;
    if (state->bursts.latest.undo_ns > 0)
        state->bursts.latest = (struct burst){};
    journal_commit_soon(journal);
}

static bool
has_new_accident(const struct alarm *self)
{
    if (self->is_off || self->state.lacks_ledger)
        return false;
    return self->awaited > 0 ? is_later_accident(self, bursts_worst(&self->state.bursts))
                             : alarm_has_large_loss(self);
}

bool
alarm_review(struct journal *journal, struct alarm *self, struct idle_watchers idle)
{
    const uint64_t lost = alarm_lost_files(journal, self);

    if (lost > 0 && self->awaited == 0 && !self->state.lacks_ledger)
        end_alarm(journal, self);
    if (!has_new_accident(self))
        self->large_ms = 0;
    else if (self->large_ms == 0)
        self->large_ms = clock_ms();
    if (self->large_ms > 0 && has_settled(journal, self, idle) && has_new_accident(self)) {
        if (self->awaited > 0)
            await_burst(journal, self, bursts_worst(&self->state.bursts));
        else
            raise_from_ledger(journal, self);
        self->large_ms = self->replan_ms = 0;
        alarm_plan(journal, self);
        journal_commit_soon(journal);
    }
    if (self->awaited > alarm_lost_files(journal, self))
        alarm_save_lost_files(journal, self, self->awaited);
    ledger_sweep(journal, self);
    return alarm_lost_files(journal, self) != lost;
}

void
alarm_forget(struct journal *journal, struct alarm *self)
{
    if (!self->is_loaded)
        alarm_load(journal, self); /* only the numbers that differ are written */
    end_alarm(journal, self);
    alarm_clear(self);
    self->state = (struct alarm_state){};
    catalog_losses_drop(journal->catalog, self->path, UINT64_MAX);
    alarm_save(journal, self);
}

/*
 * The user accepts the folder as she sees it, but the next snapshot shows its copy. So the ledger stays
 * until the watcher has caught up. Otherwise:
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
    ledger_give_up(journal, self);
    end_alarm(journal, self);
    alarm_clear(self);
    self->state.is_accepted = true;
    alarm_save(journal, self);
}

void
alarm_note_current(struct journal *journal, struct alarm *self)
{
    if (!self->state.is_accepted)
        return;
    catalog_losses_drop(journal->catalog, self->path, self->state.ended_ns);
    self->state.is_accepted = self->state.since_ns = self->state.until_ns = 0;
}

/* ---- an alarm without its ledger ------------------------------------------------------------- */

void
alarm_raise(struct journal *journal, struct alarm *self, struct undo undo, uint64_t lost_files)
{
    catalog_losses_drop(journal->catalog, self->path, UINT64_MAX);
    self->awaited = 0;
    self->state = (struct alarm_state){ .since_ns = undo.earlier_ns ? undo.earlier_ns : undo.at_ns,
        .undo_ns = undo.at_ns,
        .overwrites = undo.overwrites,
        .until_ns = undo.ended_ns,
        .lacks_ledger = true };
    alarm_save_lost_files(journal, self, lost_files);
    journal_commit_soon(journal);
}

bool
alarm_lacks_ledger(const struct alarm *self)
{
    return self->state.lacks_ledger;
}

static void
note_present(void *context, const struct catalog_row *row)
{
    const struct alarm_visit *walk = context;

    if (!row_is_file(row) || !alarm_counts(walk->alarm, row->path))
        return;
    ledger_learn_hash(walk->journal, walk->alarm, row->hash);
    ledger_note_held(walk->journal, walk->alarm, row->hash);
}

/*
 * If the backups name fewer losses than the alarm has counted, they may know the others by older names:
 *
 *     1. The disk is away, and the user renames an album. Then ransomware strikes.
 *     2. The disk returns, and learns that the old names are gone, and what the attacker has left.
 *     3. She reinstalls. Only the catalog knew of the rename, so the album looks deleted on purpose.
 *
 * Test: an_album_that_the_backup_knows_by_its_old_name_is_awaited, in alarm_recovery_story.py.
 */
void
alarm_complete_ledger(struct journal *journal, struct alarm *self, uint64_t point_ns)
{
    struct undo undo = alarm_undo(self);

    if (self->awaited < alarm_lost_files(journal, self) && point_ns > 0 &&
        point_ns < self->state.since_ns) {
        undo.earlier_ns = point_ns;
        alarm_raise(journal, self, undo, alarm_lost_files(journal, self));
        return;
    }
    catalog_rows(journal->catalog, self->path, "", SIZE_MAX, note_present,
        &(struct alarm_visit){ .journal = journal, .alarm = self });
    self->state.lacks_ledger = false;
    alarm_make_plan(journal, self);
    journal_commit_soon(journal);
}

/* ---- answers --------------------------------------------------------------------------------- */

struct undo
alarm_undo(const struct alarm *self)
{
    const struct alarm_state *state = &self->state;
    const struct burst worst = bursts_worst(&state->bursts);
    const uint64_t until_ns = self->large_ms > 0 ? state->bursts.latest.end_ns : state->until_ns;

    if (self->awaited == 0 && !state->lacks_ledger)
        return (struct undo){ .at_ns = holds_most_of_loss(self, worst)
                ? worst.start_ns - 1
                : self->snapshot.head.taken_ns,
            .ended_ns = state->bursts.latest.end_ns + AFTERMATH_NS,
            .overwrites = true };
    return (struct undo){ .at_ns = state->undo_ns,
        .ended_ns = until_ns + (state->lacks_ledger ? 0 : AFTERMATH_NS),
        .earlier_ns = state->since_ns < state->undo_ns ? state->since_ns : 0,
        .overwrites = state->overwrites };
}

/* The status asks often, and a plan reads the whole ledger. So a slow plan waits for much progress. */
const struct loss_plan *
alarm_plan(struct journal *journal, struct alarm *self)
{
    const struct undo undo = alarm_undo(self);

    if (self->state.lacks_ledger) {
        loss_plan_of_times(&self->plan, undo.at_ns, undo.overwrites, undo.earlier_ns);
    } else if (!self->is_plan_current &&
        (clock_ms() >= self->replan_ms || 2 * self->awaited <= self->plan.awaited)) {
        const uint64_t began_ns = clock_thread_ns();

        alarm_make_plan(journal, self);
        const uint64_t cost_ms = (clock_thread_ns() - began_ns) / 1000000;

        self->replan_ms = cost_ms > QUICK_PLAN_MS ? clock_ms() + (PLANNING_PART * cost_ms) : 0;
    }
    return &self->plan;
}

/* An undo that finds nothing on the backups must not hide the other lost files for ever. */
void
folder_alarms_note_listing(struct journal *journal, uint64_t at_ns)
{
    for (struct alarm *self = journal->alarms; self; self = self->next)
        if (self->awaited > 0 && at_ns == self->state.undo_ns && at_ns != self->tried_ns) {
            self->tried_ns = at_ns;
            self->is_plan_current = false;
        }
}

void
folder_alarms_load(struct journal *journal)
{
    for (struct alarm *self = journal->alarms; self; self = self->next) {
        if (self->is_loaded || journal->conf->cluster.role == AS_STANDBY)
            continue;
        alarm_load(journal, self);
        if (alarm_lost_files(journal, self) > 0 && !self->state.lacks_ledger)
            alarm_make_plan(journal, self);
    }
}

uint64_t
folder_alarms_work(struct journal *journal)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct alarm *self = journal->alarms; self; self = self->next) {
        if (self->snapshot.is_scanning)
            alarm_scan_slice(journal, self);
        if (self->snapshot.is_scanning)
            due_ms = 0;
    }
    return due_ms;
}

struct bytes
folder_alarms_pack(struct journal *journal)
{
    struct bytes alarms = {};

    for (const struct alarm *self = journal->alarms; self; self = self->next) {
        const struct undo undo = alarm_undo(self);
        const struct message_alarm alarm = { .path = view_of(self->path),
            .undo_ns = undo.at_ns,
            .end_ns = undo.ended_ns,
            .earlier_ns = undo.earlier_ns,
            .lost = MAX(alarm_lost_files(journal, self), 1),
            .overwrites = undo.overwrites };

        if (alarm_lost_files(journal, self) > 0 || has_new_accident(self))
            message_append(&(struct message){ .tag = FOLDER_ALARM, .alarm = alarm }, &alarms);
    }
    return alarms;
}
