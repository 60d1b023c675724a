/*
 * ledger - records a folder's losses, and marks those that its alarm waits for.
 *
 * A path gets one loss for each burst, and none while the alarm waits for one of its contents. Once
 * no burst can claim a loss any more, it stays only if it is its path's first, for the undo of a slow
 * attack. So a file that is rewritten all day has only a few rows.
 *
 * A file that is renamed leaves a row of the kind LOSS_MOVED. If its content is lost in the same burst,
 * that row becomes the loss, so the undo brings back the old name.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/clock.h"

#include <sys/param.h>

constexpr uint64_t UNSWEPT_ROWS = 1024; /* and two for each file */

/* A visit of some losses. */
struct walk {
    struct journal *journal;
    struct alarm *alarm;
    uint64_t at_ns;                  /* now */
    const struct catalog_loss *loss; /* that is being recorded */
    const uint8_t *hash;             /* that a path gets */
    uint64_t undo_ns, until_ns;
    bool is_found;

    /* The visited path, and what its earlier losses have shown. */
    char path[PATH_BYTES_MAX + 1];
    bool is_awaited;
    uint64_t kept_ns; /* of the last one that stays as a first; or 0 */
};

static void
enter_path(struct walk *walk, const struct catalog_loss *loss)
{
    if (strcmp(walk->path, loss->row.path) == 0)
        return;
    strcpy(walk->path, loss->row.path);
    walk->is_awaited = false;
    walk->kept_ns = 0;
}

static struct damage
damage_of(const struct catalog_loss *loss)
{
    return (struct damage){ .at_ns = loss->lost_ns,
        .written_ns = loss->row.changed_ns,
        .is_overwrite = loss->kind == LOSS_OVERWRITTEN,
        .is_young = loss->is_young };
}

/* Return true if an undo to this time would wait for the loss. Files come and go all day. */
static bool
is_lost_since(const struct catalog_loss *loss, uint64_t undo_ns)
{
    return !loss->is_back && loss->kind != LOSS_MOVED && loss->lost_ns + BURST_PAUSE_NS > undo_ns &&
        !(loss->kind == LOSS_REMOVED && loss->is_young && loss->row.changed_ns > undo_ns);
}

/*
 * Return true if the alarm would rather wait for a later content of the path. Otherwise:
 *
 *     1. The user clears out a directory, saves her thesis, and does not look at the status.
 *     2. Weeks later, ransomware overwrites the finished text.
 *     3. The commands bring back the draft from before she cleared out.
 *
 * Test: an_attack_gets_its_own_undo_during_an_unanswered_alarm, in alarm_story.py.
 */
static bool
is_edit(const struct alarm_state *state, const struct catalog_loss *loss)
{
    return loss->kind == LOSS_OVERWRITTEN && loss->undo_ns == state->since_ns &&
        state->first_overwrites <= BURST_EDITS_MAX && state->slow_ns == 0;
}

static bool
give_up_edit(void *context, const struct catalog_loss *loss)
{
    const struct alarm_visit *visit = context;

    if (loss_is_awaited(loss) && is_edit(&visit->alarm->state, loss)) {
        catalog_loss_delete(visit->journal->catalog, loss->row.path, loss->row.seq);
        visit->alarm->awaited--;
    }
    return true;
}

/* Store a loss that is not back, as one of this undo. 0: of none. */
static void
store(struct journal *journal, struct alarm *self, struct catalog_loss loss, uint64_t undo_ns)
{
    if (undo_ns > self->state.since_ns)
        catalog_losses_at(journal->catalog, loss.row.path, give_up_edit,
            &(struct alarm_visit){ .journal = journal, .alarm = self });
    else if (undo_ns > 0 && loss.kind == LOSS_OVERWRITTEN)
        self->state.first_overwrites++;
    self->awaited += undo_ns > 0 && loss.undo_ns == 0;
    self->is_plan_current = false;
    if (undo_ns > 0)
        self->state.until_ns = MAX(self->state.until_ns, loss.lost_ns);
    loss.undo_ns = undo_ns;
    catalog_loss_put(journal->catalog, &loss);
}

/* ---- forgetting ------------------------------------------------------------------------------ */

/* Delete the loss unless an undo may need it. A sweep also gives up the first losses of young files. */
static void
delete_if_needless(struct walk *walk, const struct catalog_loss *loss, bool keeps_young)
{
    struct alarm_state *state = &walk->alarm->state;
    const struct burst *worst = &state->bursts.worst;
    const uint64_t minute_later_ns = loss->lost_ns + BURST_PAUSE_NS;
    const bool is_first = !loss->is_back && loss->kind != LOSS_MOVED &&
        (walk->kept_ns == 0 ||
            (walk->kept_ns < state->since_ns && loss->lost_ns > state->since_ns));

    if (is_first && (keeps_young || !loss->is_young)) {
        walk->kept_ns = loss->lost_ns;
    } else if (loss->undo_ns == 0 &&
        minute_later_ns < bursts_reach_ns(&state->bursts, walk->at_ns) &&
        (minute_later_ns < worst->start_ns || loss->lost_ns > worst->end_ns + BURST_PAUSE_NS)) {
        catalog_loss_delete(walk->journal->catalog, loss->row.path, loss->row.seq);
        state->unswept -= state->unswept > 0;
    }
}

static bool
sweep_loss(void *walk, const struct catalog_loss *loss)
{
    enter_path(walk, loss);
    delete_if_needless(walk, loss, false);
    return true;
}

void
ledger_sweep(struct journal *journal, struct alarm *self)
{
    struct walk walk = { .journal = journal, .alarm = self, .at_ns = clock_wall_ns() };

    if (self->state.unswept < UNSWEPT_ROWS +
            (2 * MAX(self->awaited, MAX(self->snapshot.files, self->snapshot.present_files))))
        return;
    catalog_losses_below(journal->catalog, self->path, "", sweep_loss, &walk);
    self->state.unswept = 0;
}

/* ---- losses ---------------------------------------------------------------------------------- */

static bool
find_earlier_loss(void *context, const struct catalog_loss *loss)
{
    struct walk *walk = context;

    walk->is_found |= (loss_is_awaited(loss) && !is_edit(&walk->alarm->state, loss)) ||
        (!loss->is_back && loss->kind != LOSS_MOVED &&
            loss->lost_ns >= walk->alarm->state.bursts.latest.start_ns);
    delete_if_needless(walk, loss, true);
    return true;
}

/* Record a loss that has its place in the latest burst. Returns false if it does not count. */
static bool
record(struct journal *journal, struct alarm *self, const struct catalog_loss *loss,
    const struct damage *damage)
{
    const struct burst *latest = &self->state.bursts.latest;
    const uint64_t undo_ns = latest->undo_ns > 0 ? latest->undo_ns : self->state.slow_ns;
    struct walk walk = { .journal = journal, .alarm = self, .at_ns = damage->at_ns };

    if (!is_lost_since(loss, latest->start_ns - 1))
        return false;
    catalog_losses_at(journal->catalog, loss->row.path, find_earlier_loss, &walk);
    if (walk.is_found)
        return false;
    bursts_count(&self->state.bursts, damage);
    store(journal, self, *loss, is_lost_since(loss, undo_ns) ? undo_ns : 0);
    self->state.unswept++;
    return true;
}

/* The content that has left this name is lost now. After a pause, that move was the user's work. */
static bool
blame_former_name(void *context, const struct catalog_loss *moved)
{
    struct walk *walk = context;
    struct bursts *bursts = &walk->alarm->state.bursts;
    struct catalog_loss loss = *moved;
    struct damage damage;

    loss.kind = walk->loss->kind;
    damage = damage_of(&loss);
    damage.renamed_ns = moved->lost_ns;
    damage.at_ns = walk->at_ns;
    if (moved->lost_ns >= bursts_reach_ns(bursts, walk->at_ns)) {
        walk->is_found = true;
        bursts_place(bursts, &damage);
        if (record(walk->journal, walk->alarm, &loss, &damage))
            return true;
    }
    ledger_note_back(walk->journal, walk->alarm, moved);
    return true;
}

/*
 * Return true if a file has got its name during an attack. A second pass then hits only damage. But
 * a slow attack spans the day's work, so its first pass may hit a new photo that it has only renamed.
 */
static bool
is_renamed_damage(const struct alarm_state *state, const struct catalog_loss *loss)
{
    const uint64_t renamed_ns = loss->row.changed_ns;

    return loss->is_young &&
        (renamed_ns >= state->bursts.latest.start_ns ||
            (state->slow_ns == 0 && renamed_ns > state->undo_ns &&
                renamed_ns <= state->until_ns + BURST_PAUSE_NS));
}

void
ledger_note_loss(struct journal *journal, struct alarm *self, const struct catalog_loss *loss)
{
    const struct damage damage = damage_of(loss);
    struct walk walk = { .journal = journal, .alarm = self, .at_ns = loss->lost_ns, .loss = loss };

    if (loss->kind == LOSS_MOVED) {
        if (bursts_note_rename(&self->state.bursts, &damage)) {
            store(journal, self, *loss, 0);
            self->state.unswept++;
        }
        return;
    }
    catalog_losses_with(journal->catalog, self->path, loss->row.hash, LOSS_MOVED, blame_former_name,
        &walk);
    bursts_place(&self->state.bursts, &damage);
    if (loss->row.kind != RENAME || !(walk.is_found || is_renamed_damage(&self->state, loss)))
        record(journal, self, loss, &damage);
}

/* No alarm waits for a directory, but a backup that was away may never learn its mode and its owner. */
void
ledger_note_directory(struct journal *journal, struct alarm *self, const struct catalog_row *row,
    uint64_t lost_ns)
{
    catalog_loss_put(journal->catalog,
        &(struct catalog_loss){ .row = *row, .lost_ns = lost_ns, .is_back = true });
    self->state.unswept++;
}

static bool
find_awaited(void *is_found, const struct catalog_loss *loss)
{
    *(bool *) is_found |= loss->undo_ns > 0;
    return true;
}

void
alarm_add_loss(struct journal *journal, struct alarm *self, const struct catalog_loss *version)
{
    const struct alarm_state *state = &self->state;
    const struct catalog_loss loss = { .row = version->row,
        .lost_ns = version->lost_ns,
        .kind = version->kind,
        .is_young = true,
        .is_refilled = true };
    const bool is_earlier = !is_lost_since(&loss, state->undo_ns) && loss.kind == LOSS_REMOVED;
    const uint64_t undo_ns = is_earlier ? state->since_ns : state->undo_ns;
    bool is_awaited = false;

    catalog_losses_at(journal->catalog, loss.row.path, find_awaited, &is_awaited);
    if (loss.row.changed_ns > undo_ns) /* the attack may have renamed it first */
        catalog_losses_with(journal->catalog, self->path, loss.row.hash, LOSS_REMOVED, find_awaited,
            &is_awaited);
    if (state->lacks_ledger && !is_awaited && loss.row.size > 0 && digest_of(loss.row.hash) != 0 &&
        loss.lost_ns <= state->until_ns && is_lost_since(&loss, undo_ns))
        store(journal, self, loss, undo_ns);
}

/* ---- returns --------------------------------------------------------------------------------- */

void
ledger_note_back(struct journal *journal, struct alarm *self, const struct catalog_loss *loss)
{
    const struct damage damage = damage_of(loss);
    struct catalog_loss back = *loss;

    if (loss->kind != LOSS_MOVED)
        bursts_note_back(&self->state.bursts, &damage);
    self->awaited -= self->awaited > 0 && loss_is_awaited(loss);
    self->is_plan_current = false;
    back.is_back = true;
    catalog_loss_put(journal->catalog, &back);
}

static bool
mark_back(void *context, const struct catalog_loss *loss)
{
    const struct walk *walk = context;

    if (!loss->is_back)
        ledger_note_back(walk->journal, walk->alarm, loss);
    return true;
}

void
ledger_note_held(struct journal *journal, struct alarm *self, const uint8_t *hash)
{
    struct walk walk = { .journal = journal, .alarm = self };

    catalog_losses_with(journal->catalog, self->path, hash, LOSS_REMOVED, mark_back, &walk);
    catalog_losses_with(journal->catalog, self->path, hash, LOSS_OVERWRITTEN, mark_back, &walk);
}

void
ledger_give_up(struct journal *journal, struct alarm *self)
{
    catalog_losses_below(journal->catalog, self->path, "", mark_back,
        &(struct walk){ .journal = journal, .alarm = self });
}

/* Once the undo has started, the accident is over, and what comes back stays back. */
static bool
find_undone(void *context, const struct catalog_loss *loss)
{
    struct walk *walk = context;
    struct alarm_state *state = &walk->alarm->state;

    if (memcmp(loss->row.hash, walk->hash, sizeof loss->row.hash) != 0)
        return true;
    if (loss->undo_ns > 0) {
        state->slow_ns = 0;
        if (state->bursts.latest.undo_ns > 0)
            state->bursts = (struct bursts){ .worst = state->bursts.worst };
    }
    walk->is_found |= loss->undo_ns > 0 || loss->lost_ns > state->since_ns;
    return true;
}

/*
 * Return true if the path gets a content back that it has lost since the alarm's time. That holds
 * after the alarm, too. Otherwise:
 *
 *     1. Ransomware overwrites the photos, and the album that has copies of them.
 *     2. The undo brings the album back, so every content is back, and the alarm ends.
 *     3. It goes on with the photos. That looks like an attack on the ransomware's young files.
 *
 * Test: an_undo_that_goes_on_with_duplicates_is_no_second_attack, in alarm_story.py.
 */
bool
ledger_is_undo(struct journal *journal, struct alarm *self, const char *path, const uint8_t *hash)
{
    struct walk walk = { .journal = journal, .alarm = self, .hash = hash };

    if (self->state.since_ns > 0)
        catalog_losses_at(journal->catalog, path, find_undone, &walk);
    return walk.is_found;
}

/* ---- the alarm ------------------------------------------------------------------------------- */

/* A loss that belongs to a slow attack may get a later undo, but none gets a time after itself. */
static bool
await_first(void *context, const struct catalog_loss *loss)
{
    struct walk *walk = context;

    enter_path(walk, loss);
    if (!walk->is_awaited && is_lost_since(loss, walk->undo_ns) &&
        loss->lost_ns <= walk->until_ns && (loss->undo_ns == 0 || loss->lost_ns > walk->undo_ns)) {
        store(walk->journal, walk->alarm, *loss, walk->undo_ns);
        walk->is_awaited = true;
    }
    walk->is_awaited |= loss_is_awaited(loss) && !is_edit(&walk->alarm->state, loss);
    return true;
}

void
ledger_await(struct journal *journal, struct alarm *self, uint64_t undo_ns, uint64_t until_ns)
{
    catalog_losses_below(journal->catalog, self->path, "", await_first,
        &(struct walk){ .journal = journal,
            .alarm = self,
            .undo_ns = undo_ns,
            .until_ns = until_ns });
}

static bool
find_first_loss(void *context, const struct catalog_loss *loss)
{
    struct walk *walk = context;

    if (!loss->is_young && is_lost_since(loss, walk->alarm->snapshot.head.taken_ns) &&
        (walk->at_ns == 0 || loss->lost_ns < walk->at_ns))
        walk->at_ns = loss->lost_ns;
    return true;
}

uint64_t
ledger_first_loss_ns(struct journal *journal, struct alarm *self)
{
    struct walk walk = { .journal = journal, .alarm = self };

    catalog_losses_below(journal->catalog, self->path, "", find_first_loss, &walk);
    return walk.at_ns;
}
