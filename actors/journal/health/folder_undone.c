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
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/manifest/folder_record.h"
#include "base/cleanup.h"

/* Each prefix is followed by the path of the copy. The times outlive the alarm, until nothing is held. */
#define LOSS_BEGIN "folder:undone-from:"
#define LOSS_END "folder:undone-until:"

struct loss_span {
    uint64_t begin_ns, end_ns;
    bool has_other; /* a file that came at another time */
};

static struct loss_span
saved_span(struct journal *self, const struct watched_folder *folder)
{
    return (struct loss_span){ .begin_ns = journal_folder_number(self, LOSS_BEGIN, folder->path),
        .end_ns = journal_folder_number(self, LOSS_END, folder->path) };
}

static void
save_span(struct journal *self, const struct watched_folder *folder, struct loss_span span)
{
    const struct loss_span old = saved_span(self, folder);

    if (span.begin_ns == old.begin_ns && span.end_ns == old.end_ns)
        return;
    journal_note_folder_number(self, LOSS_BEGIN, folder->path, span.begin_ns);
    journal_note_folder_number(self, LOSS_END, folder->path, span.end_ns);
}

void
folder_undone_forget(struct journal *self, const struct watched_folder *folder)
{
    save_span(self, folder, (struct loss_span){});
}

void
folder_undone_follow(struct journal *self, const struct watched_folder *folder, bool is_current)
{
    struct message_alarm alarm;

    if (alarm_lost_files(self, folder->alarm) > 0 &&
        folder_records_alarm(self, folder->path, &alarm))
        save_span(self, folder,
            (struct loss_span){ .begin_ns = alarm.undo_ns, .end_ns = alarm.end_ns });
    else if (is_current)
        folder_undone_forget(self, folder);
}

static bool
is_within(const struct loss_span *span, const struct catalog_row *row)
{
    return row->changed_ns > span->begin_ns && row->changed_ns <= span->end_ns;
}

static bool
find_other_file(void *context, const struct catalog_row *row)
{
    struct loss_span *span = context;

    span->has_other = row_is_file(row) && !is_within(span, row);
    return !span->has_other;
}

static bool
came_during_loss(struct journal *self, const char *path, struct loss_span span)
{
    struct catalog_row row;

    if (path_flaw(view_of(path)) || !catalog_row_get(self->catalog, path, &row) ||
        row.kind == REMOVE || !is_within(&span, &row))
        return false;
    if (!row_is_file(&row))
        catalog_brief_rows_below(self->catalog, path, 0, find_other_file, &span);
    return !span.has_other;
}

static void
release_some(struct journal *self, const struct watched_folder *folder, struct view held,
    struct bytes *released)
{
    const struct loss_span span = saved_span(self, folder);

    for (const char *end;
         span.end_ns > 0 && held.length > 0 && (end = memchr(held.at, '\0', held.length));) {
        const struct view name = { held.at, (size_t) (end - held.at) + 1 };
        AUTO_FREE char *path = memory_print("%s/%s", folder->path, name.at);

        if (came_during_loss(self, path, span))
            bytes_add(released, name);
        held = view_after(held, name.length);
    }
}

struct bytes
folder_undone_release(struct journal *self, const struct watched_folder *folder,
    const struct message_folder_report *m)
{
    struct bytes released = {};

    release_some(self, folder, m->held_replacements, &released);
    if (alarm_lost_files(self, folder->alarm) == 0)
        release_some(self, folder, m->held_removals, &released);
    return released;
}
