/*
 * adopted - a primary that has survived its machine, and the backups that turn up later.
 *
 * Without a backup and a catalog, a recovery *adopts* the primary: it keeps all files as they are,
 * and the next start gives them rows. These rows say nothing about the time before, so the new
 * catalog must not pass for a complete state:
 *
 *     1. A client writes a redirected file, which only a backup keeps. The machine dies.
 *     2. The operator adopts the primary, and later connects that backup.
 *     3. The catalog is newer than the backup and lacks the file, as if a client had removed it.
 *
 * So the catalog remembers its first seq, and the server leaves older backups alone. The first
 * recovery that reads one *rejoins* it: the base is then that backup's recovery point together with
 * the catalog. If the two have different files at a path, nobody can tell which is right. The newer
 * one gets the path, and the other is set aside. Nor can we tell a lost file from a removed one, so
 * whatever only the backup has comes back, and the summary names it.
 *
 * Test: a_backup_adds_its_redirected_file_to_an_adopted_primary, in recover_rules_story.py.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/journal/notes.h"
#include "backends/place/aside.h"
#include "base/mtime.h"

#include <sys/param.h>

static uint64_t
adopted_seq(const struct recovery_run *self)
{
    return self->destination && self->destination->catalog
        ? journal_adopted_seq(self->destination->catalog)
        : 0;
}

bool
adopted_awaits(const struct recovery_run *self, const struct recovery_source *source)
{
    return adopted_seq(self) > 0 &&
        journal_may_have_missing(self->destination->catalog, source->name);
}

bool
adopted_is_after(const struct recovery_run *self, const struct recovery_source *source)
{
    const struct server_run *last = marker_last_run(&source->marker);

    return source->has_rows && last && adopted_awaits(self, source) &&
        MAX(last->since, source->highest) < adopted_seq(self);
}

/* Return true if the primary is all that we have, or if its adoption has not led to a start yet. */
static bool
can_adopt(const struct recovery_run *self)
{
    const struct recovery_destination *destination = self->destination;

    if (self->source_count > SOURCE_BACKUPS || !destination->place.marker.workspace[0] ||
        run_time(self))
        return false;
    return !destination->catalog ||
        (adopted_seq(self) > 0 && journal_passed_seq(destination->catalog) > 0);
}

/*
 * Let the primary's marker stand in for the lost journal. We do not know its last change, so the
 * history reaches to the end of that epoch.
 */
static void
take_history(struct recovery_run *self)
{
    const struct place *place = &self->destination->place;
    struct marker *marker = &self->sources[SOURCE_JOURNAL].marker;

    *marker = place->marker;
    marker->seq = MAX(marker->seq, place->seq) | UINT32_MAX;
}

void
adopted_examine(struct recovery_run *self)
{
    if (!self->destination)
        return;
    self->adopts = can_adopt(self);
    if (self->adopts && !self->destination->catalog)
        take_history(self);
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++)
        self->rejoins |= adopted_is_after(self, &self->sources[i]);
    if (self->rejoins)
        self->destination->is_described = false;
}

/* Copy the version to a name aside. Returns false if the primary refuses it there. */
static bool
set_version_aside(const struct attempt *wanted)
{
    struct recovery_run *run = wanted->run;
    char *name = aside_name(wanted->path, wanted->version->seq);
    struct attempt attempt = { run, wanted->fiber, wanted->path, .version = wanted->version };
    bool is_refused;

    if (aside_fetch(&attempt, name)) {
        aside_record(run, name, attempt.row.size);
        summary_note(run, NOTE_SUPERSEDED, attempt.path, NULL);
    }
    is_refused = attempt.refusal != NULL;
    free(attempt.refusal);
    free(name);
    return !is_refused;
}

bool
adopted_keeps_file(struct attempt *attempt, const struct entry *entry)
{
    const struct message_item as_it_is = { .kind = PUT, .size = SIZE_UNKNOWN };
    struct attempt reading = { attempt->run, attempt->fiber, attempt->path, .version = &as_it_is };
    struct copy_address own = { SOURCE_PRIMARY, .path = view_dup(view_of(attempt->path)) };
    const bool keeps = entry->is_directory ||
        (mtime_is_before(attempt->version->mtime_ns, entry->mtime_ns) &&
            fetch_from(&reading, &own));

    free(own.path);
    return keeps && set_version_aside(attempt);
}

void
adopted_conclude(struct recovery_run *self)
{
    struct recovery_destination *destination = self->destination;

    if (self->rejoins)
        journal_note_rejoined(destination->catalog);
    else if (self->adopts && adopted_seq(self) == 0)
        journal_note_adopted(destination->catalog, (destination->highest_seq | UINT32_MAX) + 1);
}
