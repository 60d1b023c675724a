/*
 * Checks the two places of a restore: the backup must have files, and the primary must have room
 * for them.
 */

#include "cli/knarrd/restore/restore_internal.h"

#include "actors/backup/intake.h"
#include "actors/journal/journal.h"
#include "actors/reader/prover/proxy.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/patience.h"
#include "actors/server/places/primary.h"
#include "base/disk.h"
#include "base/memory.h"

#include <stdio.h>
#include <string.h>

enum { ANSWER_MS = 10000, NAMES_BYTES = 400 };

/* ---- the backup -------------------------------------------------------------------------- */

enum outcome
restore_find_backup(struct restore *self, struct report *report)
{
    const struct conf *conf = self->conf;
    char names[NAMES_BYTES] = "";
    size_t used = 0;

    for (size_t i = 0; i < conf->backup_count && used < sizeof names; i++) {
        if (strcmp(conf->backups[i].name, self->options->name) == 0) {
            self->backup = &conf->backups[i];
            return DONE;
        }
        used += (size_t) snprintf(names + used, sizeof names - used, "%s'%s'", i > 0 ? ", " : "",
            conf->backups[i].name);
    }
    return report_set(report, REFUSED, CAUSE_NOT_FOUND, "there is no backup '%.100s' in %.100s%s%s",
        self->options->name, conf->file, used > 0 ? "; there is " : "", names);
}

enum outcome
restore_look(const struct conf *conf, const struct conf_backend *backup, struct place *place,
    struct report *report)
{
    struct backend_args args;
    enum outcome outcome;

    backend_args_of(conf, backup, &args);
    outcome = patient_look(place_kind(backup->kind), &args, NULL, ANSWER_MS, place, report);
    return outcome == DONE ? place_check_shape(place, &args, report) : outcome;
}

enum outcome
restore_check_backup(struct restore *self, struct report *report)
{
    const struct conf_backend *backup = self->backup;
    struct place place;
    enum outcome outcome;

    if (!place_is_kept(backup))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "'%s' is in the memory of the server, and is empty now", backup->name);
    outcome = restore_look(self->conf, backup, &place, report);
    self->found = self->history = place.marker;
    self->named = self->newest = restore_source_of(backup, &place.marker);
    self->restored_seq = self->named.seq;
    if (outcome != DONE || (place.marker.id[0] && !place.is_empty))
        return outcome;
    if (place.is_empty)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "there are no files of '%s' at %.200s. Is its disk mounted?", backup->name,
            backup->place);
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "the files at %.200s are no backup of a workspace: " PLACE_MARKER " is missing there",
        backup->place);
}

enum outcome
restore_settle(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    const struct backend_kind *kind = place_kind(backup->kind);
    struct backend_args args;
    struct backend *backend;
    enum outcome outcome;

    if (!kind->directory)
        return DONE;
    backend_args_of(conf, backup, &args);
    outcome = kind->open(&backend, &args, report);
    if (outcome != DONE)
        return outcome;
    outcome = intake_redo(kind, backend, &args, report);
    kind->close(&backend);
    return outcome;
}

/* ---- the primary ------------------------------------------------------------------------- */

enum outcome
restore_look_at_primary(const struct restore *self, struct place *place, struct report *report)
{
    return place_look_at(self->conf, &self->conf->primary, NULL, PRIMARY_PATIENCE_MS, place,
        report);
}

enum outcome
restore_check_primary(const struct restore *self, bool *is_begun, struct report *report)
{
    char name[NAME_BYTES_MAX + 1];
    struct place place;
    const enum outcome outcome = restore_look_at_primary(self, &place, report);

    workspace_read_restoring(self->workspace.directory, name);
    *is_begun = strcmp(name, self->backup->name) == 0;
    if (outcome == DONE && place.is_empty && !place.marker.id[0] && restore_adds_only(self) &&
        !self->options->uri)
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the primary at %.200s is empty. Restore all files: knarr restore %s",
            self->conf->primary.place, self->backup->name);
    if (outcome != DONE || place.is_empty || *is_begun || restore_adds_only(self))
        return outcome;
    return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
        "there are files at %.200s. Add what is missing there: `knarr restore %s --missing`; and "
        "what is newer on '%s': `knarr restore %s --newer`",
        self->conf->primary.place, self->backup->name, self->backup->name, self->backup->name);
}

/* ---- the workspace, and the marker ------------------------------------------------------- */

/* True if the backup took part in the last run of the server. */
static bool
was_there(const struct known_primary *known, const struct marker *found)
{
    const struct life *last = marker_last_life(found);

    return !last || known->life == 0 || last->id == known->life || last->id == known->next_life;
}

/*
 * An older backup does not fit the catalog.  Other backups then have changes that the primary
 * lacks, and the next start must not treat these backups as older copies.
 */
enum outcome
restore_open_catalog(struct restore *self, struct report *report)
{
    struct known_primary known;
    enum outcome outcome = primary_know(self->conf, &self->workspace, &known, report);

    if (outcome != DONE || !known.is_known)
        return outcome;
    self->is_outdated = !restore_adds_only(self) && !was_there(&known, &self->history);
    if (self->is_outdated)
        return DONE;
    self->known = known;
    return catalog_open(&self->catalog, self->workspace.directory, report);
}

enum outcome
restore_set_aside(struct restore *self, struct report *report)
{
    char name[32];
    enum outcome outcome = DONE;

    if (self->is_outdated)
        outcome = workspace_set_aside(&self->workspace, self->conf, name, sizeof name, report);
    if (self->is_outdated && outcome == DONE)
        printf("'%s' lacks the last changes, so .knarr was set aside as %s\n", self->backup->name,
            name);
    return outcome;
}

static enum outcome
mark(const struct restore *self, const struct conf_backend *at, const struct marker *wanted,
    struct report *report)
{
    struct backend_args args;
    struct place place;

    backend_args_of(self->conf, at, &args);
    return place_mark(place_kind(at->kind), &args, wanted, &place, report);
}

/*
 * The primary gets the lives of the backups, so the backups recognise the primary.  A backup with a
 * higher change than `restored_seq` will be ahead: the server does not overwrite its files.
 */
enum outcome
restore_mark(const struct restore *self, const struct conf_backend *at, struct report *report)
{
    struct marker wanted = self->history;
    enum outcome outcome = DONE;

    for (size_t i = 0; i < wanted.life_count; i++)
        if (i + 1 == wanted.life_count || wanted.lives[i + 1].since > self->restored_seq)
            wanted.lives[i].until = self->restored_seq + 1;
    memcpy(wanted.id, self->known.id, sizeof wanted.id);
    wanted.name[0] = '\0';
    wanted.complete = 0;
    if (!wanted.id[0])
        outcome = marker_make_id(wanted.id, report);
    return outcome == DONE ? mark(self, at, &wanted, report) : outcome;
}

/* Runs that only the backup knows come before the primary's last run. */
static void
add_lives(struct marker *own, const struct marker *found)
{
    struct life last = own->lives[own->life_count - 1];

    own->life_count--;
    for (size_t i = 0; i < found->life_count; i++)
        if (found->lives[i].id != last.id && !marker_find_life(own, found->lives[i].id))
            marker_add_life(own, found->lives[i]);
    last.since = last.since > found->seq ? last.since : found->seq;
    marker_add_life(own, last);
}

/* The backup's changes in its last life are back now. */
static void
extend_life(struct marker *own, const struct marker *found)
{
    for (size_t i = 0; i < own->life_count && !marker_includes(own, found); i++)
        if (own->lives[i].id == marker_last_life(found)->id)
            own->lives[i].until = found->seq + 1;
}

/* The last change before the first run of the primary that the backup has missed. */
static uint64_t
find_common_seq(const struct marker *own, const struct marker *found)
{
    uint64_t seq = found->seq;

    for (size_t i = own->life_count; i > 0 && !marker_find_life(found, own->lives[i - 1].id); i--)
        seq = own->lives[i - 1].since < seq ? own->lives[i - 1].since : seq;
    return seq;
}

/*
 * Only the catalog can tell which files clients have changed on the primary since.  After a crash,
 * the catalog lacks the last changes.
 */
enum outcome
restore_check_ahead(struct restore *self, struct report *report)
{
    const struct known_primary *known = &self->known;
    struct place place;
    const enum outcome outcome = restore_look_at_primary(self, &place, report);

    if (outcome != DONE || strcmp(place.marker.workspace, self->found.workspace) != 0)
        return outcome;
    self->common_seq = find_common_seq(&place.marker, &self->found);
    if (known->is_known && self->found.seq > known->last_seq)
        self->is_ahead = true;
    else if (!self->catalog || catalog_checkpoint_seq(self->catalog) == known->last_seq)
        self->is_ahead = !marker_includes(&place.marker, &self->found) ||
            (place.has_seq && place.seq < known->least_seq && place.seq < self->found.seq);
    return DONE;
}

/*
 * The primary now has the newer files of the backup, and the marker must say so.  Otherwise the
 * next start would not use the backup.
 */
enum outcome
restore_catch_up(const struct restore *self, struct report *report)
{
    struct marker wanted;
    struct place place;
    const enum outcome outcome = restore_look_at_primary(self, &place, report);

    if (outcome != DONE || place.marker.life_count == 0 || self->found.life_count == 0 ||
        strcmp(place.marker.workspace, self->found.workspace) != 0)
        return outcome;
    wanted = place.marker;
    if (marker_find_life(&wanted, marker_last_life(&self->found)->id)) {
        extend_life(&wanted, &self->found);
    } else if (marker_find_life(&self->found,
                   marker_last_life(&wanted)->id)) { /* a reset primary */
        wanted = self->found;
        memcpy(wanted.id, place.marker.id, sizeof wanted.id);
        wanted.name[0] = '\0';
        wanted.complete = 0;
    } else {
        add_lives(&wanted, &self->found);
    }
    return mark(self, &self->conf->primary, &wanted, report);
}

/* A pending removal could take the last copy of a renamed file.  A comparison removes no file. */
static void
forget_pending(const struct restore *self)
{
    struct catalog_backup row;

    if (self->trusts_removals && self->warnings == 0)
        return;
    for (size_t i = 0; i < self->conf->backup_count; i++)
        if (catalog_backup_find(self->catalog, self->conf->backups[i].name, &row))
            catalog_failed_keep(self->catalog, row.id, 0);
    catalog_forget_passed(self->catalog, catalog_head(self->catalog));
}

enum outcome
restore_expect(struct restore *self, struct report *report)
{
    enum outcome outcome = DONE;

    if (!self->catalog)
        outcome = catalog_open(&self->catalog, self->workspace.directory, report);
    if (outcome == DONE && !restore_adds_only(self)) {
        forget_pending(self);
        outcome = journal_note_restore(self->catalog, report);
    }
    return outcome == DONE ? journal_expect_restored(self->catalog, report) : outcome;
}
