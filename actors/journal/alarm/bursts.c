#include "actors/journal/alarm/bursts.h"

#include <sys/param.h>

static const uint64_t breath_ns = UINT64_C(3) * 1000000000; /* between two steps of a person */
static const uint64_t pause_ns = UINT64_C(60) * 1000000000; /* ends a burst */
static const uint64_t same_attack_ns = UINT64_C(3600) * 1000000000; /* between two large bursts */

enum { FEW_PART = 10 };     /* see is_few() */
enum { IMPORT_FILES = 10 }; /* see goes_on() */
enum { EDITS_MAX = 3 };     /* the files that a person may save while an accident happens */

static void
subtract(uint64_t *count, uint64_t files)
{
    *count -= MIN(*count, files);
}

static uint64_t
size_of(const struct burst *burst)
{
    return burst->lost + burst->young;
}

/* A person may save a few files during an accident. */
static bool
has_only_removed(const struct burst *burst)
{
    const uint64_t replaced = burst->overwritten + burst->renamed;

    return replaced <= EDITS_MAX && replaced < burst->removed;
}

bool
burst_is_ordinary(const struct burst *burst)
{
    return size_of(burst) > 0 && burst->overwritten < BURST_LARGE_FILES;
}

bool
burst_covers(const struct burst *burst, uint64_t at_ns)
{
    const uint64_t slack_ns = 1000000000; /* a row gets its time just after we hear of the change */

    return burst->start_ns > 0 && at_ns >= burst->start_ns && at_ns <= burst->end_ns + slack_ns;
}

/* ---- changes --------------------------------------------------------------------------------- */

/*
 * Return true if a change at this time continues the latest burst. An import after a few edits ends
 * it like a pause, because an undo from before those edits could not bring the new files back. After
 * removals, the new files may be ransomware's encrypted copies.
 */
static bool
goes_on(const struct bursts *self, uint64_t at_ns)
{
    const struct burst *latest = &self->latest;
    const bool has_import =
        latest->removed <= EDITS_MAX && self->created > latest->overwritten + IMPORT_FILES;

    return at_ns >= latest->start_ns && at_ns <= latest->end_ns + pause_ns && !has_import;
}

/*
 * Return true if this removal begins an accident, and the burst so far was ordinary work. An undo from
 * before that work would bring the deleted files back without it: without the thesis that was saved a
 * moment ago, or without the last lines of a log. A program that attacks takes no such breath.
 */
static bool
begins_after_work(const struct bursts *self, const struct damage *damage)
{
    const struct burst *latest = &self->latest;
    const bool is_work =
        latest->lost <= latest->overwritten && latest->removed + latest->overwritten <= EDITS_MAX;
    const bool follows_breath =
        latest->overwritten > 0 && damage->at_ns >= latest->end_ns + breath_ns;

    return is_work && !damage->is_overwrite &&
        (follows_breath || (self->has_grown && !damage->is_young));
}

static bool
worst_includes_latest(const struct bursts *self)
{
    return self->worst.start_ns > 0 && self->worst.end_ns == self->latest.end_ns;
}

/* Return true if the latest burst is more of the same accident, after a pause. */
static bool
latest_joins_worst(const struct bursts *self)
{
    if (self->is_dated)
        return size_of(&self->latest) >= BURST_LARGE_FILES && !has_only_removed(&self->worst) &&
            !self->is_tentative;
    return MIN(self->worst.lost, self->latest.lost) >= BURST_LARGE_FILES &&
        self->latest.start_ns <= self->worst.end_ns + same_attack_ns;
}

/*
 * Young files are not added up, because a program may overwrite the same ones in every burst. Their
 * time stays before the first overwrites: a restore to a later one would bring that damage back.
 */
static void
add(struct burst *self, const struct burst *more)
{
    if (self->overwritten <= EDITS_MAX)
        self->young_ns = MAX(self->young_ns, more->young_ns);
    self->start_ns = MIN(self->start_ns, more->start_ns);
    self->end_ns = more->end_ns;
    self->lost += more->lost;
    self->removed += more->removed;
    self->overwritten += more->overwritten;
    self->renamed += more->renamed;
    self->young = MAX(self->young, more->young);
}

static void
extend_latest(struct bursts *self, const struct burst *more)
{
    const bool is_included = worst_includes_latest(self);

    add(&self->latest, more);
    if (is_included)
        add(&self->worst, more);
    else if (latest_joins_worst(self))
        add(&self->worst, &self->latest);
    else if (!self->is_dated && size_of(&self->latest) > size_of(&self->worst))
        self->worst = self->latest;
}

static bool
follows_renames(const struct bursts *self, uint64_t at_ns)
{
    return at_ns >= self->renames.start_ns && at_ns <= self->renames.end_ns + pause_ns;
}

/* As in a burst, only older content keeps the run going, because an editor saves by renaming. */
void
bursts_note_rename(struct bursts *self, uint64_t at_ns, uint64_t written_ns)
{
    if (!follows_renames(self, at_ns))
        self->renames = (struct burst){ .start_ns = at_ns, .end_ns = at_ns };
    else if (written_ns < self->renames.start_ns)
        self->renames.end_ns = at_ns;
}

/*
 * Only content from before a burst counts for it and keeps it going. Otherwise a file that is saved
 * twice a minute would make one burst of the whole day.
 *
 * Ransomware that renames a file and then overwrites it has in effect removed the file, and has begun
 * with its first rename. Otherwise:
 *
 *     1. It renames all photos to NAME.locked, which takes some minutes.
 *     2. It overwrites them, and the undo goes back to before the first overwrite.
 *     3. The good bytes come back as NAME.locked, and the user deletes them with the attacker's files.
 *
 * Test: the_undo_goes_back_before_a_long_run_of_renames, in alarm_story.py.
 */
bool
bursts_note_damage(struct bursts *self, struct damage damage)
{
    const bool is_after_renames = follows_renames(self, damage.at_ns);
    const bool was_renamed =
        damage.is_overwrite && is_after_renames && damage.renamed_ns >= self->renames.start_ns;
    const uint64_t start_ns = was_renamed ? self->renames.start_ns : damage.at_ns;
    const bool overwrites = damage.is_overwrite && !was_renamed;
    const bool loses_young = damage.is_overwrite && damage.is_young;
    const struct damage in_effect = { start_ns, .is_overwrite = overwrites,
        .is_young = damage.is_young };

    if (!goes_on(self, was_renamed ? MAX(start_ns, self->latest.start_ns) : start_ns) ||
        begins_after_work(self, &in_effect))
        self->latest = (struct burst){ .start_ns = start_ns };
    else if (damage.written_ns >= self->latest.start_ns && !was_renamed)
        return false;
    self->created = self->has_grown = 0;
    if (is_after_renames)
        self->renames.end_ns = damage.at_ns;
    extend_latest(self,
        &(struct burst){ start_ns, damage.at_ns, .removed = !overwrites, .overwritten = overwrites,
            .renamed = was_renamed, .young = self->latest.young + loses_young,
            .young_ns = MIN(start_ns, self->latest.start_ns) - 1 });
    return loses_young;
}

/* If the burst has removed the path's earlier file, the undo must now overwrite this one. */
void
bursts_note_new_file(struct bursts *self, uint64_t at_ns, uint64_t removed_ns)
{
    const struct burst *latest = &self->latest;

    if (goes_on(self, at_ns) && removed_ns >= latest->start_ns && self->removed > 0) {
        self->removed--;
        extend_latest(self, &(struct burst){ latest->start_ns, latest->end_ns, .overwritten = 1 });
    }
    self->created++;
}

void
bursts_count(struct bursts *self, uint64_t lost, bool is_removal)
{
    const struct burst *latest = &self->latest;

    if (lost < self->lost) {
        subtract(&self->latest.lost, self->lost - lost);
        subtract(&self->worst.lost, self->lost - lost);
        self->removed = MIN(self->removed, lost);
        self->earlier.lost = MIN(self->earlier.lost, lost);
        self->deferred.lost = MIN(self->deferred.lost, lost - self->earlier.lost);
    } else if (lost > self->lost && latest->start_ns > 0) {
        extend_latest(self,
            &(struct burst){ latest->start_ns, latest->end_ns, .lost = lost - self->lost });
        self->removed += is_removal ? lost - self->lost : 0;
        if (self->lost == 0 || latest->start_ns <= self->before_loss_ns)
            self->before_loss_ns = latest->start_ns - 1;
    }
    if (lost == 0)
        self->before_loss_ns = 0;
    self->lost = lost;
}

/* Return true if a later burst of this size gets its own undo. */
static bool
gets_own_time(const struct bursts *self, bool is_large)
{
    const struct burst *latest = &self->latest;

    if (self->is_tentative)
        return is_large;
    if (has_only_removed(latest))
        return is_large && self->earlier.start_ns == 0 && has_only_removed(&self->worst);
    return (is_large || size_of(latest) >= BURST_LARGE_FILES) && has_only_removed(&self->worst);
}

/*
 * The undo of an old alarm would take back all work since then:
 *
 *     1. The user clears out a large directory, and does not look at the status.
 *     2. She writes her thesis. Weeks later, ransomware overwrites it.
 *     3. The undo goes back to before she cleared out, so the thesis is the first draft again.
 *
 * We keep only two times. Ransomware that writes new files seems only to remove, and its second burst
 * must not merge its first with the clearing out. So only overwrites get a time of their own again.
 *
 * Many overwrites that are no large loss may be a small attack, and so get their undo. But they may also
 * be work, and so give way to a large loss. Once that is undone, the alarm asks the user about them.
 * Tests: an_attack_gets_its_own_time_during_an_unanswered_alarm, and
 * a_small_attack_keeps_the_alarm_after_the_undo_of_a_large_one, in alarm_story.py.
 */
void
bursts_judge_latest(struct bursts *self, bool is_large)
{
    struct burst *earlier = &self->earlier, *deferred = &self->deferred;
    const struct burst *worst = &self->worst;

    if (worst_includes_latest(self) && is_large)
        self->is_tentative = false;
    if (!self->is_dated || worst_includes_latest(self) || !gets_own_time(self, is_large))
        return;
    if (earlier->start_ns == 0)
        earlier->start_ns = worst->start_ns;
    if (self->is_tentative) {
        deferred->start_ns = deferred->start_ns > 0 ? deferred->start_ns : worst->start_ns;
        deferred->lost += worst->lost;
        deferred->young += worst->young;
    } else {
        earlier->lost += worst->lost - MIN(worst->lost, worst->overwritten);
        earlier->removed += worst->removed;
    }
    self->worst = self->latest;
    self->is_tentative = !is_large;
}

/* The user may run the two undos in either order, so we must know whose files these are. */
void
bursts_note_removed_back(struct bursts *self, uint64_t files, uint64_t removed_ns)
{
    subtract(&self->removed, files);
    if (self->earlier.start_ns > 0 && removed_ns < self->worst.start_ns) {
        subtract(&self->earlier.lost, files);
        subtract(&self->lost, files);
    }
}

void
bursts_note_young_back(struct bursts *self)
{
    if (worst_includes_latest(self))
        subtract(&self->latest.young, 1);
    subtract(&self->worst.young, 1);
}

void
bursts_note_any_back(struct bursts *self)
{
    if (self->worst.young > 0)
        bursts_note_young_back(self);
    else if (self->lost > 0)
        bursts_count(self, self->lost - 1, false);
}

bool
bursts_need_no_overwrite(const struct bursts *self)
{
    return self->is_dated && self->worst.overwritten <= EDITS_MAX;
}

/* A burst that is under way goes on, so that its undo also covers what it did before the snapshot. */
void
bursts_begin_day(struct bursts *self, uint64_t now_ns)
{
    struct burst going = goes_on(self, now_ns) ? self->latest : (struct burst){ 0 };

    going.lost = 0;
    *self = (struct bursts){ .latest = going, .worst = going, .renames = self->renames };
}

/* ---- the alarm ------------------------------------------------------------------------------- */

void
bursts_date(struct bursts *self)
{
    self->is_dated |= 2 * size_of(&self->worst) > self->lost + self->worst.young;
}

/* Ordinary edits are losses, too, and nobody wants to undo them. So a few files may stay lost. */
static bool
is_few(uint64_t files, uint64_t alarm)
{
    return files <= alarm / FEW_PART && files < BURST_LARGE_FILES;
}

static bool
is_undone(const struct burst *burst)
{
    return is_few(size_of(burst), burst->removed + burst->overwritten);
}

static bool
worst_is_deferred(const struct bursts *self)
{
    return self->is_tentative && self->worst.start_ns == self->deferred.start_ns;
}

/*
 * The worst burst keeps its end, because the undo may still be replacing its files. Those few must not
 * count as files of a deferred burst that are back, so that one waits for them, too.
 */
bool
bursts_end_later(struct bursts *self)
{
    const struct burst undone = self->worst, deferred = self->deferred;

    if (self->earlier.start_ns == 0 || !is_undone(&undone))
        return false;
    self->is_tentative = deferred.start_ns > 0 && !worst_is_deferred(self);
    if (self->is_tentative) {
        self->worst = (struct burst){ deferred.start_ns, .lost = deferred.lost + undone.lost,
            .overwritten = size_of(&deferred), .young = deferred.young + undone.young,
            .young_ns = deferred.start_ns - 1 };
        self->deferred = (struct burst){ .start_ns = deferred.start_ns };
    } else {
        self->worst = self->earlier;
        self->earlier = self->deferred = (struct burst){ 0 };
    }
    self->worst.end_ns = MAX(undone.end_ns, self->latest.end_ns);
    self->latest = (struct burst){ 0 };
    return true;
}

/* Return the files of the snapshot that the alarm waits for. */
static uint64_t
awaited(const struct bursts *self)
{
    return self->is_dated ? self->worst.lost : self->lost;
}

bool
bursts_are_undone(const struct bursts *self, uint64_t alarm)
{
    return self->earlier.start_ns == 0 && is_few(awaited(self) + self->worst.young, alarm);
}

/*
 * One time may not bring everything back: young files may be younger than the first of several
 * bursts, and the snapshot may show a large loss even without the burst. These get their turn once the
 * burst's old files are back. Not so after a slow attack: its worst burst may lie in the middle, and
 * that time would bring back the earlier damage. There, `restore` asks the user for a time.
 */
struct undo
bursts_undo(const struct bursts *self, uint64_t alarm)
{
    const struct burst *worst = &self->worst;
    const bool is_burst = self->is_dated && !bursts_are_undone(self, alarm);
    const uint64_t overwritten =
        is_burst ? worst->overwritten : self->lost - MIN(self->lost, self->removed) + worst->young;
    const uint64_t earlier_ns = is_undone(&self->earlier) ? 0 : self->earlier.start_ns - 1;

    if (worst_is_deferred(self) || (is_burst && worst->young > 0 && is_few(awaited(self), alarm)))
        return (struct undo){ worst->young_ns, .overwrites = true,
            .is_doubtful = worst_is_deferred(self), .earlier_ns = earlier_ns };
    return (struct undo){ is_burst ? worst->start_ns - 1 : self->before_loss_ns,
        .overwrites = overwritten > EDITS_MAX || !is_few(overwritten, alarm),
        .earlier_ns = earlier_ns };
}

uint64_t
bursts_earliest_undo_ns(const struct bursts *self, uint64_t undo_ns)
{
    const bool has_other_loss =
        self->lost >= self->worst.lost + self->earlier.lost + BURST_LARGE_FILES;

    if (self->earlier.start_ns > 0)
        undo_ns = MIN(undo_ns, self->earlier.start_ns - 1);
    return has_other_loss && self->before_loss_ns > 0 ? MIN(undo_ns, self->before_loss_ns)
                                                      : undo_ns;
}

/*
 * The times of the attack stay, because the undo may still be replacing its files. The alarm has not
 * waited for the young files of the smaller bursts, which in a slow attack came at any time.
 * Any edit may replace the worst burst before those are back, so `ended` keeps the times, too.
 * Test: young_files_that_come_back_after_a_slow_attack_raise_no_new_alarm, in alarm_story.py.
 */
void
bursts_end_alarm(struct bursts *self)
{
    const uint64_t earliest_ns = 1; /* 0 would mean that there was no burst */

    self->worst = (struct burst){ .start_ns = self->is_dated ? self->worst.start_ns : earliest_ns,
        .end_ns = MAX(self->worst.end_ns, self->latest.end_ns) };
    self->ended = self->worst;
    self->latest = (struct burst){ 0 };
    self->is_dated = 0;
}
