/*
 * lacking - for a drill: the changes that a backup has never heard of, or has forgotten.
 *
 * A manifest shows only what it lists. A backup that is behind, or that was rolled back as a whole,
 * looks like the perfect copy of an earlier day, and only the server's catalog knows better. A new
 * machine has no catalog, so there the drill can only print the date of that copy.
 *
 * Beside a running server, most pending changes are on their way, so the command asks for the lag
 * instead (cli/commands/drill.c). Once the server has stopped, none of them will arrive.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/journal/notes.h"
#include "actors/policy/rules.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"

#include <sys/param.h>

/* Warn of each backup that has confirmed a recovery point, unless some manifest reaches that far. */
static void
note_rollbacks(struct recovery_run *self)
{
    const struct recovery_source *const first = &self->sources[SOURCE_BACKUPS],
                                        *const end = &self->sources[self->source_count];
    struct view rest = bytes_view(&self->disk_keys);
    uint64_t reached_seq = 0;

    for (const struct recovery_source *source = first; source < end; source++)
        if (source->has_rows && !source_is_narrow(source))
            reached_seq = MAX(reached_seq, MAX(source->highest, source->recovery_seq));
    for (struct message m; message_next(&rest, &m) && m.tag == DISK_KEY;)
        for (const struct recovery_source *source = first; source < end; source++)
            if (view_is(m.disk_key.backup, source->name) && !m.disk_key.is_other &&
                m.disk_key.recovery_seq > reached_seq && source->has_rows && !source->has_gap &&
                !source_is_narrow(source) && (source->recovery_ns > 0 || !source->is_filling))
                summary_warn(self,
                    "'%s' lacks changes that it once had, so it was rolled back, or is another "
                    "disk. To bring it up to date: " CMD "knarr verify --repair --on %s" CMD_END,
                    source->name, shell_word(source->name).text);
}

static bool
is_drilled(const struct recovery_run *self, const struct catalog_row *row)
{
    const uint64_t backups = rules_backups(self->conf, row->path, row->size);

    if (row->kind == MKDIR || row->kind == REMOVE || path_is_in_uploads(view_of(row->path)) ||
        path_is_in_snapshot(view_of(row->path)))
        return false;
    return !self->named || backups == 0 || (backups >> source_index(self, self->named) & 1);
}

/* After a crash, the catalog's cursors are out of date, so only the manifests count. */
static bool
note_if_unlisted(void *context, const struct catalog_row *row)
{
    struct recovery_run *self = context;
    const bool is_in_point = row->seq > 0 && self->base && row->seq <= self->base->recovery_seq;
    struct bytes candidates = { NULL, 0, 0 };
    bool is_listed = false, has_older = false;

    if (is_in_point || !is_drilled(self, row))
        return true;
    inventory_candidates(self->inventory, row->path, &candidates);
    for (size_t at = 0; at < candidates.length; at += sizeof(struct candidate)) {
        const struct candidate *candidate = (const void *) (candidates.at + at);

        is_listed |= candidate->row.seq >= row->seq;
        has_older |= candidate->row.kind != REMOVE;
        free(candidate->packed);
    }
    bytes_free(&candidates);
    if (!is_listed)
        summary_note(self, has_older ? NOTE_OLDER : NOTE_MISSING, row->path,
            "not copied before the server stopped");
    return true;
}

void
lacking_note(struct recovery_run *self)
{
    uint64_t cursor = UINT64_MAX;

    note_rollbacks(self);
    if (!self->stopped_catalog)
        return;
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++)
        if (self->sources[i].has_rows)
            cursor = MIN(cursor, journal_cursor(self->stopped_catalog, self->sources[i].name));
    catalog_brief_rows_after(self->stopped_catalog, cursor, note_if_unlisted, self);
}
