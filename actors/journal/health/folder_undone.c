/*
 * folder_undone - lets the undo of a loss reach the copy of a folder that is new, or was recovered.
 *
 * The watcher of such a folder holds every difference for the operator, because the directory may be
 * the wrong one (client/mirror/watch/protection.c). But an undo makes differences on purpose:
 *
 *     1. Ransomware overwrites a.jpg, and renames b.jpg. The user reinstalls, and runs the undo.
 *     2. The folder has the good a.jpg, and lacks b.jpg.locked. The watcher holds both.
 *     3. The alarm never ends, and the status advises her to restore the attacker's files.
 *
 * So we release a held path if all that the copy has there came during the loss. A removal waits until
 * the alarm has ended, because the user may yet prefer the newest files, and restore those.
 *
 * Test: the_undo_into_a_new_folder_leaves_nothing_to_accept, in alarm_recovery_story.py.
 */
#include "actors/journal/health/watched_folder.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/notes.h"
#include "actors/manifest/folder_record.h"
#include "base/cleanup.h"
#include "base/clock.h"

#include <sys/param.h>

constexpr uint64_t EDITED_FILES =
    3; /* so many more losses are the user's edits, and no next wave */
constexpr uint64_t SEARCHING_PART = 20; /* of the time may go into searches for later work */

struct loss_span {
    uint64_t begin_ns, end_ns;
};

/* ---- the end of a loss --------------------------------------------------------------------- */

static struct view
directory_of_undo(struct journal *self, const struct watched_folder *folder)
{
    const struct loss_plan *plan = alarm_plan(self, folder->alarm);

    return view_of(plan->count > 0 && plan->steps[0].is_undo ? plan->steps[0].path : "");
}

void
folder_undone_follow(struct journal *self, struct watched_folder *folder)
{
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};
    struct message_alarm alarm, settled;

    if (alarm_lost_files(self, folder->alarm) == 0 ||
        !folder_records_alarm(self, folder->path, &alarm))
        return;
    if (!folder_records_settled(self, folder->path, &packed, &settled) ||
        alarm.undo_ns > settled.undo_ns || alarm.lost > settled.lost + EDITED_FILES)
        folder->is_losing = true;
    if (!folder->is_losing) {
        settled.end_ns = MAX(settled.end_ns, alarm.end_ns);
        folder_records_note_settled(self, folder->path, &settled);
        return;
    }
    alarm.work_ns = clock_wall_ns();
    alarm.below = directory_of_undo(self, folder);
    folder_records_note_settled(self, folder->path, &alarm);
    folder->is_losing = folder->idle_seq == 0 && folder->has_reported;
}

bool
folder_has_later_work(struct journal *self, struct watched_folder *folder)
{
    const uint64_t began_ms = clock_ms();
    struct message_alarm alarm;

    if (began_ms >= folder->later_work.search_ms &&
        folder_records_alarm(self, folder->path, &alarm)) {
        folder->later_work.is_found = journal_has_later_work(self->catalog, &alarm);
        folder->later_work.search_ms = began_ms + (SEARCHING_PART * (clock_ms() - began_ms));
    }
    return folder->later_work.is_found;
}

/* ---- held paths ---------------------------------------------------------------------------- */

static bool
came_during_loss(struct journal *self, const char *path, struct loss_span span)
{
    struct catalog_row row;

    return !path_flaw(view_of(path)) && catalog_row_get(self->catalog, path, &row) &&
        row.changed_ns > span.begin_ns && row.changed_ns <= span.end_ns &&
        !catalog_has_file_outside(self->catalog, path, span.begin_ns + 1, span.end_ns);
}

static void
release_some(struct journal *self, const char *top, struct view held, struct loss_span span,
    struct bytes *released)
{
    while (held.length > 0 && strnlen(held.at, held.length) < held.length) {
        const struct view name = { held.at, strlen(held.at) + 1 };
        AUTO_FREE char *path = memory_print("%s/%s", top, name.at);

        if (came_during_loss(self, path, span))
            bytes_add(released, name);
        held = view_after(held, name.length);
    }
}

struct bytes
folder_undone_release(struct journal *self, struct watched_folder *folder,
    const struct message_folder_report *m)
{
    const bool has_alarm = alarm_lost_files(self, folder->alarm) > 0;
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {}, removals = {};
    struct message_alarm loss;
    struct bytes released = {};

    folder->lacks_only_damage = false;
    folder->sheds_damage &= !m->is_idle && !m->is_current;
    if (!folder_records_settled(self, folder->path, &packed, &loss))
        return released;
    release_some(self, folder->path, m->held_replacements,
        (struct loss_span){ .begin_ns = loss.undo_ns, .end_ns = loss.end_ns }, &released);
    loss.work_ns = MIN(loss.work_ns, loss.end_ns); /* we may have seen it settle hours later */
    if (loss.work_ns <= loss.undo_ns + QUICK_LOSS_NS)
        release_some(self, folder->path, m->held_removals,
            (struct loss_span){ .begin_ns = loss.undo_ns, .end_ns = loss.work_ns }, &removals);
    folder->lacks_only_damage = removals.length > 0 && removals.length == m->held_removals.length;
    folder->sheds_damage |= removals.length > 0;
    if (!has_alarm)
        bytes_add(&released, bytes_view(&removals));
    if (!has_alarm && m->is_current)
        folder_records_note_settled(self, folder->path, nullptr);
    return released;
}
