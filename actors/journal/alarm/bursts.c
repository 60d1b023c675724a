#include "actors/journal/alarm/bursts.h"

#include <sys/param.h>

constexpr uint64_t SAME_ATTACK_NS = 60 * BURST_PAUSE_NS;
constexpr uint64_t AFTER_EDITS_NS = UINT64_C(3'000'000'000); /* a program takes no such break */

static bool
goes_on(uint64_t start_ns, uint64_t end_ns, uint64_t at_ns)
{
    return start_ns > 0 && at_ns >= start_ns && at_ns <= end_ns + BURST_PAUSE_NS;
}

static bool
follows_renames(const struct bursts *self, uint64_t at_ns)
{
    return goes_on(self->renames_start_ns, self->renames_end_ns, at_ns);
}

/* An editor saves by renaming a new file, and a download ends like that. Those begin no attack. */
bool
bursts_note_rename(struct bursts *self, const struct damage *rename)
{
    if (rename->is_young && rename->written_ns + BURST_PAUSE_NS > rename->at_ns)
        return false;
    if (!follows_renames(self, rename->at_ns))
        self->renames_start_ns = rename->at_ns;
    else if (rename->written_ns >= self->renames_start_ns)
        return false;
    self->renames_end_ns = rename->at_ns;
    return true;
}

/*
 * Ransomware that renames files before it overwrites them has begun with its first rename. Otherwise:
 *
 *     1. It renames all photos to NAME.locked, which takes some minutes.
 *     2. It overwrites them, and the undo goes back to before the first overwrite.
 *     3. The good bytes come back as NAME.locked, and the user deletes them with the attacker's files.
 *
 * A removal after a few edits begins its own burst, so that the undo brings the edited files back as
 * they were saved. Test: bursts_test.c.
 */
void
bursts_place(struct bursts *self, const struct damage *damage)
{
    struct burst *latest = &self->latest;
    const bool was_renamed =
        follows_renames(self, damage->at_ns) && damage->renamed_ns >= self->renames_start_ns;
    const uint64_t start_ns = was_renamed ? self->renames_start_ns : damage->at_ns;
    const uint64_t edits_max = was_renamed ? BURST_EDITS_MAX : BURST_LARGE_FILES - 1;
    const bool follows_edits = (was_renamed || !damage->is_overwrite) && !latest->has_removal &&
        latest->lost + latest->young <= edits_max && start_ns >= latest->end_ns + AFTER_EDITS_NS;

    if (follows_edits || damage->at_ns < latest->start_ns ||
        !goes_on(latest->start_ns, latest->end_ns, MAX(start_ns, latest->start_ns))) {
        self->worst = bursts_worst(self);
        *latest = (struct burst){ .start_ns = start_ns, .end_ns = damage->at_ns };
    }
    latest->start_ns = MIN(latest->start_ns, start_ns);
}

/* What came during a burst does not prolong it, or a busy file would make one burst of the whole day. */
static bool
is_older(const struct damage *damage, const struct burst *burst)
{
    return !damage->is_young || damage->written_ns < burst->start_ns;
}

void
bursts_count(struct bursts *self, const struct damage *damage)
{
    struct burst *latest = &self->latest;

    if (!is_older(damage, latest))
        return;
    latest->end_ns = MAX(latest->end_ns, damage->at_ns);
    latest->lost += !damage->is_young;
    latest->young += damage->is_young && damage->is_overwrite;
    latest->has_removal |= !damage->is_overwrite;
}

void
bursts_note_back(struct bursts *self, const struct damage *damage)
{
    const bool is_latest = self->latest.start_ns > 0 && damage->at_ns >= self->latest.start_ns;
    struct burst *burst = is_latest ? &self->latest : &self->worst;

    if (damage->at_ns < burst->start_ns || damage->at_ns > burst->end_ns ||
        !is_older(damage, burst))
        return;
    burst->lost -= burst->lost > 0 && !damage->is_young;
    burst->young -= burst->young > 0 && damage->is_young && damage->is_overwrite;
}

uint64_t
bursts_reach_ns(const struct bursts *self, uint64_t at_ns)
{
    const struct burst *latest = &self->latest;
    const uint64_t start_ns = follows_renames(self, at_ns) ? self->renames_start_ns : at_ns;

    return goes_on(latest->start_ns, latest->end_ns, MAX(start_ns, latest->start_ns))
        ? MIN(start_ns, latest->start_ns)
        : start_ns;
}

/* Young files are not added up, because a program may overwrite the same ones in every burst. */
struct burst
bursts_worst(const struct bursts *self)
{
    const struct burst worst = self->worst;
    const struct burst latest = self->latest.undo_ns == 0 ? self->latest : (struct burst){};

    if (MIN(worst.lost, latest.lost) >= BURST_LARGE_FILES &&
        latest.start_ns <= worst.end_ns + SAME_ATTACK_NS)
        return (struct burst){ .start_ns = MIN(worst.start_ns, latest.start_ns),
            .end_ns = latest.end_ns,
            .lost = worst.lost + latest.lost,
            .young = MAX(worst.young, latest.young) };
    return latest.lost + latest.young > worst.lost + worst.young ? latest : worst;
}
