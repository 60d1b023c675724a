/*
 * unreplicated - keeps the answered writes that a recovery passes over.
 *
 * After a loss, the server goes on without the last writes. When the place that has them returns, a
 * recovery may have to prefer another version of the same path:
 *
 *     the place that returns            what we keep
 *     -------------------------------   ------------------------------------------------------
 *     a backup                          its later version of a path that a client has changed
 *     the old primary, at its own path  each file that we replace or remove
 *     a primary without its journal     each stage that has no path yet (stages.h)
 *
 * Only a person can merge the two. So we store these bytes on the primary as unreplicated files
 * (backends/place/aside.h), name them, and end with a fault. The server then reports them until
 * `knarr backup rescue primary` has copied them out.
 *
 * An earlier version that a backup still has is no such write (superseded.c).
 *
 * If we find no content for a write, we leave a record, in case the place that has it returns later.
 *
 * Tests: unreplicated_story.py.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/journal/notes.h"
#include "actors/recovery/stages.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/aside.h"
#include "backends/request.h"

/* A copy that is merely out of reach must not be overwritten, so the operator has to try again. */
static void
check_reachable(const struct attempt *attempt, const struct recovery_source *source)
{
    struct report report;

    if (attempt->refusal || attempt->has_archived_copy || !source->answers)
        run_check(attempt->run,
            report_set(&report, RETRY, CAUSE_BUSY,
                "cannot keep the version of %s that only '%s' has: %s. Repeat the command when "
                "that is solved",
                path_excerpt(attempt->path).text, source->name,
                attempt->refusal      ? attempt->refusal
                    : source->answers ? "its object is archived, so retrieve it with RestoreObject"
                                      : "the backup has stopped answering"),
            &report);
}

bool
unreplicated_keep_version(const struct attempt *choice, const struct candidate *version)
{
    char *name = aside_name_of_unreplicated(choice->path, version->row.seq);
    struct attempt attempt = { choice->run, choice->fiber, choice->path, .version = &version->row };
    const bool is_kept = aside_fetch(&attempt, name);

    if (!is_kept)
        check_reachable(&attempt, &choice->run->sources[version->source]);
    free(attempt.refusal);
    free(name);
    return is_kept;
}

void
unreplicated_note_lacking(const struct attempt *attempt, const struct candidate *stand_in)
{
    const struct recovery_run *run = attempt->run;
    struct copy_address found[COPIES_MAX];

    if (run_lacks_backup(run) && run_seeks_newest(run) &&
        !run_wants_point(run, view_of(attempt->path)))
        journal_note_lacking(run->destination->catalog, attempt->path,
            stand_in ? stand_in->row.seq + 1 : 1);
    for (size_t i = inventory_copies(attempt->run->inventory, AT_PATH, attempt, found); i-- > 0;
         free(found[i].path))
        stages_list_add(&attempt->run->stages, found[i].path, attempt->path);
}

/* Return true if the workspace has no records of the primary's last changes. */
static bool
lacks_journal(const struct recovery_run *self)
{
    const struct recovery_destination *destination = self->destination;
    const uint64_t last_seq = destination->known.last_seq;

    return history_has_former_primary(self) ||
        (!destination->is_described && (last_seq == 0 || last_seq < destination->place.seq));
}

/*
 * The catalog may know such files on a disk that is no longer the primary. No backup has them, so we
 * name them before the status forgets them.
 */
static void
forget_findings(struct recovery_run *self, struct blocking stored)
{
    struct catalog *catalog = self->destination->catalog;
    struct catalog_finding finding = { .path = ASIDE_DIRECTORY };
    struct report ignored;

    while (catalog_finding_next(catalog, 0, &finding)) {
        if (finding.kind != FINDING_UNREPLICATED)
            continue;
        if (blocking_lookup(stored, &(struct lookup){ .path = finding.path }, &ignored) != DONE)
            summary_note(self, NOTE_MISSING, path_origin(finding.path),
                "its unreplicated version, which only the previous primary has");
        catalog_finding_delete(catalog, 0, finding.path);
    }
}

static enum outcome
note_file(struct recovery_run *self, struct walk *walk, struct report *report)
{
    (void) report;
    if (!walk->entry.is_directory && path_is_unreplicated(walk->path)) {
        aside_record(self, walk->path, walk->entry.size);
        summary_note(self, NOTE_UNREPLICATED, path_origin(walk->path), NULL);
    }
    return DONE;
}

/* We go by the names on the primary, so that we also report what an interrupted run has kept. */
enum outcome
unreplicated_conclude(struct recovery_run *self, struct fiber *fiber, struct report *report)
{
    const struct recovery_destination *destination = self->destination;
    const struct stage_search search = { run_primary(self, fiber), self->conf->keys,
        destination->directory, destination->catalog, self->summary.counts[NOTE_MISSING] > 0,
        superseded_has_stage, self };
    enum outcome outcome = DONE;

    if (destination->extraction)
        return DONE;
    if (self->stages.length > 0)
        outcome = stages_list_save(&self->stages, destination->directory, report);
    if (outcome == DONE && lacks_journal(self))
        outcome = stages_keep(&search, report);
    if (outcome != DONE)
        return outcome;
    forget_findings(self, encrypted_unwrap(search.primary));
    outcome = destination_walk(self, encrypted_unwrap(search.primary), ASIDE_DIRECTORY, note_file,
        report);
    return is_absent(outcome, report) ? DONE : outcome;
}
