/*
 * import_maps - reads the .redirect.json files ("maps") that OpenViking has written.
 *
 * A map lists the files of one directory that are on backups (the "targets"), not on the primary.
 *
 *     in the map    the target's file at that path      result
 *     ----------    --------------------------------    -------------------------------------
 *     yes           matches the catalog                 the catalog stays as it is
 *     yes           newer than the primary's file,      released; the targets keep the content
 *                     or differs from the catalog         under a separate name
 *     yes           older than the primary's file       the file is on the primary
 *     yes           no target is reachable, and the     undecided: the map stays unchanged,
 *                     catalog has no row                  and the next start asks again
 *     yes           missing, and neither the primary    lost: the entry moves to a second
 *                     nor the catalog has the file        map, and each start asks again
 *     no            any                                 the catalog stays as it is, unless the
 *                                                         primary has a file there now
 *
 * This is the only reader of maps: for knarr's own files, the catalog and the manifests are the
 * record. So a map is read once after OpenViking has run. Later starts return only to what that
 * import had to leave open, which is the frozen maps and the lost entries.
 *
 * OpenViking ignores `local_dir`, and keeps such a backup in WORKSPACE/_backups/NAME. If the newest
 * content is there, the file is copied to the primary. That directory is only read.
 *
 * A map has no sizes, times or attributes. These values come from the first target that answers.
 */

#include "actors/journal/replay/replay_internal.h"

#include "actors/journal/core/decide.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "backends/openviking/redirectmap.h"
#include "backends/place/aside.h"
#include "backends/place/marker.h"
#include "backends/shorthand.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { MAP_BYTES_MAX = 64 << 20, COPY_BYTES = 1 << 20 };

struct map_import {
    struct journal *journal;
    const struct metafile_home *primary;
    struct backend *backups[BACKUPS_MAX]; /* opened on first use */
    bool is_down[BACKUPS_MAX];
    struct backend *formers[BACKUPS_MAX]; /* WORKSPACE/_backups/NAME, or NULL */
    bool is_foreign;
    uint64_t imported, unread, lost;
};

static void
open_former(struct map_import *self, unsigned b)
{
    const struct journal_backup *backup = &self->journal->backups[b];
    char *place = places_default_backup(self->journal->conf->workspace, backup->name);
    struct backend_args args = backup->args;
    struct report ignored;

    args.is_reader = true;
    args.place = place;
    if (self->journal->conf->backups[b].has_former_place && strcmp(place, backup->args.place) != 0)
        backup->kind->open(&self->formers[b], &args, &ignored);
    free(place);
}

struct map_import *
map_import_begin(struct journal *journal, const struct metafile_home *primary, bool is_foreign)
{
    struct map_import *self = memory_new(sizeof *self);

    self->journal = journal;
    self->primary = primary;
    self->is_foreign = is_foreign;
    for (unsigned b = 0; b < journal->backup_count; b++)
        open_former(self, b);
    return self;
}

/* ---- lookups ---------------------------------------------------------------------------- */

struct found_file {
    struct entry entry;
    struct attributes attributes;
    enum outcome outcome;
    bool is_missing;
    unsigned backup; /* that was asked */
};

static struct found_file
find_file(const struct backend_kind *kind, struct backend *backend, const char *path)
{
    struct found_file found = { .is_missing = false };
    struct report report;

    found.outcome = backend_describe(kind, backend, path, &found.entry, &found.attributes, &report);
    if (found.outcome != DONE)
        found.is_missing = cause_is_absent(report.cause);
    if (found.outcome == DONE && found.entry.is_directory) {
        found.outcome = REFUSED;
        found.is_missing = true;
    }
    return found;
}

/*
 * Open a backup for reading, and check that its marker is there. An empty mount point says nothing
 * about the files of a backup.
 */
static bool
open_backup(const struct journal_backup *backup, struct backend **backend)
{
    const struct backend_kind *kind = backup->kind;
    struct backend_args args = backup->args;
    struct report report;
    struct entry marker;

    args.is_reader = true;
    return kind->open(backend, &args, &report) == DONE &&
        (!backup->is_marked ||
            backend_lookup(kind, *backend, PLACE_MARKER, &marker, &report) == DONE);
}

/*
 * Look the path up on a backup. If the catalog lists the path as pending, the backup's file does
 * not count.
 */
static struct found_file
find_on_backup(struct map_import *self, unsigned b, const char *path)
{
    const struct journal_backup *backup = &self->journal->backups[b];
    struct found_file found;

    if (!self->backups[b] && !self->is_down[b])
        self->is_down[b] = !open_backup(backup, &self->backups[b]);
    if (self->is_down[b])
        return (struct found_file){ .outcome = RETRY };
    found = find_file(backup->kind, self->backups[b], path);
    if (journal_is_pending(self->journal->catalog, backup->name, path,
            found.outcome == DONE ? &found.entry : NULL))
        return (struct found_file){ .outcome = REFUSED, .is_missing = true };
    return found;
}

/*
 * Look the path up in OpenViking's directory for the backup. A client's file wins, even if the file
 * has an older time.
 */
static struct found_file
find_on_former(struct map_import *self, unsigned b, const char *path)
{
    struct catalog_row version;

    if (!self->formers[b] ||
        (catalog_row_get(self->journal->catalog, path, &version) && version.seq > 0))
        return (struct found_file){ .outcome = REFUSED, .is_missing = true };
    return find_file(self->journal->backups[b].kind, self->formers[b], path);
}

/*
 * Find the latest version: a target may have missed the last write. RETRY: not found, and a target
 * is unreachable.
 */
static struct found_file
find_on_targets(struct map_import *self, const json_t *targets, const char *path,
    struct found_file (*find_on)(struct map_import *, unsigned b, const char *path))
{
    struct found_file best = { .outcome = REFUSED, .is_missing = true };
    const json_t *target;
    size_t i;

    json_array_foreach(targets, i, target)
    {
        for (unsigned b = 0; b < self->journal->backup_count; b++) {
            struct found_file found;

            if (strcmp(json_string_value(target), self->journal->backups[b].name) != 0)
                continue;
            found = find_on(self, b, path);
            found.backup = b;
            if (best.outcome != DONE ? found.outcome == DONE || !found.is_missing
                                     : found.outcome == DONE &&
                        mtime_is_before(best.entry.mtime_ns, found.entry.mtime_ns))
                best = found;
        }
    }
    return best;
}

/* ---- one file ----------------------------------------------------------------------------- */

static void
import_released(struct map_import *self, const char *path, const struct found_file *found)
{
    const struct entry *entry = &found->entry;
    const struct catalog_redirected redirected = {
        .path = path,
        .content_id = content_id_generate(self->journal),
        .size = entry->size,
        .mtime_ns = entry->mtime_ns,
        .mode = entry->mode,
        .is_released = true,
        .is_open = true,
    };
    struct report report;

    self->imported++;
    catalog_redirected_put(self->journal->catalog, &redirected,
        &report); /* a failure breaks the catalog */
    rebuild_released_row(self->journal, &redirected, attributes_view(&found->attributes));
}

static enum outcome
copy_content(const struct backend_kind *kind, struct backend *from, const char *path,
    struct metafile_draft *draft, struct report *report)
{
    struct reading reading = { .path = path, .into = memory_new(COPY_BYTES), .length = COPY_BYTES };
    enum outcome outcome;

    do {
        reading.offset += reading.got;
        outcome = backend_read(kind, from, &reading, report);
        if (outcome == DONE)
            outcome = metafile_append(draft, (struct view){ reading.into, reading.got }, report);
    } while (outcome == DONE && reading.got > 0);
    free(reading.into);
    return outcome;
}

static bool
copy_to_primary(struct map_import *self, unsigned b, const char *path)
{
    const struct journal_backup *backup = &self->journal->backups[b];
    char *directory = view_dup(path_parent(view_of(path)));
    const struct metafile file = { self->primary, directory, path_name(view_of(path)).at };
    struct metafile_draft draft;
    struct report report;
    enum outcome outcome = metafile_begin(&file, &draft, &report);

    if (outcome == DONE)
        outcome = copy_content(backup->kind, self->formers[b], path, &draft, &report);
    if (outcome == DONE)
        outcome = metafile_finish(&file, &draft, &report);
    metafile_drop(&draft);
    free(directory);
    if (outcome != DONE) {
        LOG(WARN, "redirect_not_copied", "path=%s from=_backups/%s reason=%s", log_quote(path),
            backup->name, log_quote(report.text));
        return false;
    }
    LOG(INFO, "redirect_copied", "path=%s from=_backups/%s", log_quote(path), backup->name);
    rows_mark_uncertain(self->journal, path);
    catalog_redirected_forget(self->journal->catalog, path);
    return true;
}

/*
 * Set the primary's file aside, if there is one: only its time says that the file is outdated.
 * False: failed.
 */
static bool
set_aside(struct map_import *self, const char *path, const struct found_file *here)
{
    const struct backend_kind *kind = self->journal->primary_kind;
    const struct change directory = { .kind = MKDIR, .path = ASIDE_DIRECTORY, .mode = ASIDE_MODE };
    struct change link = { .kind = LINK, .path = path, .mode = here->entry.mode };
    struct backend *primary = primary_place(self->journal, NULL).backend;
    struct report ignored;
    bool is_aside;
    char *name;

    if (here->outcome != DONE)
        return true;
    link.to = name = aside_name(path, here->entry.version);
    is_aside = backend_change(kind, primary, &directory, NULL, &ignored) == DONE &&
        backend_change(kind, primary, &link, NULL, &ignored) == DONE &&
        backend_flush(kind, primary, &ignored) == DONE;
    if (is_aside)
        finding_note(self->journal, 0, name, FINDING_ASIDE, here->entry.size);
    free(name);
    return is_aside;
}

static bool
is_newer(const struct found_file *one, const struct found_file *other)
{
    return one->outcome == DONE &&
        (other->outcome != DONE || mtime_is_before(other->entry.mtime_ns, one->entry.mtime_ns));
}

enum content_place { ON_TARGET, ON_PRIMARY, NOWHERE, UNDECIDED };

static enum content_place
import_entry(struct map_import *self, const char *path, const json_t *targets)
{
    const struct found_file there = find_on_targets(self, targets, path, find_on_backup);
    const struct found_file former = find_on_targets(self, targets, path, find_on_former);
    const struct found_file here = find_file(self->primary->kind, self->primary->backend, path);
    struct catalog_redirected known;
    const bool is_known =
        catalog_redirected_get(self->journal->catalog, path, &known) && known.is_released;
    const struct import_facts facts = {
        .is_released = is_known,
        .is_on_primary = here.outcome == DONE,
        .primary_has_failed = here.outcome != DONE && !here.is_missing,
        .target_has_failed = there.outcome != DONE && !there.is_missing,
        .former_is_newest = is_newer(&former, &there) && is_newer(&former, &here) &&
            (!is_known || mtime_is_before(known.mtime_ns, former.entry.mtime_ns)),
        .target_is_newer = is_newer(&there, &here),
        .target_fits_row = is_known && there.outcome == DONE && known.size == there.entry.size &&
            known.mtime_ns == there.entry.mtime_ns,
    };

    switch (decide_import(facts)) {
    case IMPORT_COPY_FORMER:
        if (!set_aside(self, path, &here) || !copy_to_primary(self, former.backup, path))
            return UNDECIDED;
        return ON_PRIMARY;
    case IMPORT_RELEASE:
        if (!set_aside(self, path, &here))
            return UNDECIDED;
        import_released(self, path, &there);
        return ON_TARGET;
    case IMPORT_KEEP_ROW: return ON_TARGET;
    case IMPORT_KEEP_FILE: return ON_PRIMARY;
    case IMPORT_LOST: return NOWHERE;
    case IMPORT_LATER: break;
    }
    return UNDECIDED;
}

/* ---- one directory ------------------------------------------------------------------------ */

struct missing {
    const json_t *entries;
    json_t *names; /* of released files that are not in the map */
};

static void
find_missing(void *context, const struct catalog_redirected *redirected)
{
    struct missing *missing = context;
    const char *name = path_name(view_of(redirected->path)).at;
    json_t *text = json_string(name); /* NULL: the name cannot appear in a map */

    if (text && !json_object_get(missing->entries, name))
        json_array_append(missing->names, text);
    json_decref(text);
}

/*
 * Forget a released file. A row that no client has written goes, too. A tombstone with seq 0
 * removes no copy.
 */
static void
forget(struct catalog *catalog, const char *path)
{
    struct catalog_row row;

    catalog_redirected_forget(catalog, path);
    if (catalog_row_get(catalog, path, &row) && row.seq == 0)
        catalog_row_put(catalog, &(struct catalog_row){ .path = path, .kind = REMOVE });
}

/* Forget the released files that OpenViking has replaced by a file on the primary. */
static void
forget_replaced(struct map_import *self, const char *directory, const json_t *entries)
{
    const struct metafile_home *primary = self->primary;
    struct missing missing = { entries, json_array() };
    const json_t *name;
    size_t i;

    catalog_redirected_in(self->journal->catalog, directory, find_missing, &missing);
    json_array_foreach(missing.names, i, name)
    {
        char *path = memory_print("%s/%s", directory[1] ? directory : "", json_string_value(name));

        if (find_file(primary->kind, primary->backend, path).outcome == DONE)
            forget(self->journal->catalog, path);
        free(path);
    }
    json_decref(missing.names);
}

static void
leave_for_later(struct map_import *self, const char *directory, const char *why)
{
    self->unread++;
    self->journal->has_unknown_maps = true;
    map_freeze(self->journal, directory);
    LOG(WARN, "redirects_unknown", "directory=%s reason=%s", log_quote(directory), log_quote(why));
}

/* Import the entries of a map. Add the entries without content to `lost`. */
static void
import_entries(struct map_import *self, const char *directory, json_t *entries, json_t *lost)
{
    struct catalog_redirected known;
    const char *name;
    json_t *targets;
    bool is_whole = true;

    json_object_foreach(entries, name, targets)
    {
        char *path = memory_print("%s/%s", directory[1] ? directory : "", name);
        const bool was_imported =
            !self->is_foreign && catalog_redirected_get(self->journal->catalog, path, &known);
        const enum content_place found =
            was_imported ? ON_TARGET : import_entry(self, path, targets);

        if (found == NOWHERE || found == UNDECIDED)
            json_object_set(lost, name, targets);
        if (found == ON_PRIMARY || found == NOWHERE)
            map_write_later(self->journal, directory);
        is_whole = is_whole && found != UNDECIDED;
        free(path);
    }
    if (!is_whole)
        leave_for_later(self, directory,
            "no reachable backup has them; start again when their backup is connected");
}

/* Return the entries of a map. NULL: the map cannot be read. */
static json_t *
read_map(const struct metafile *map, bool is_there, struct report *report)
{
    json_t *entries = NULL;
    size_t length = 0;
    char *text = NULL;

    if (!is_there || metafile_read(map, MAP_BYTES_MAX, &text, &length, report) == DONE)
        entries = redirectmap_read((struct view){ text, length }, map->directory, report);
    if (!entries)
        metafile_give_up(map, report->cause, report->text);
    free(text);
    return entries;
}

/* ---- entries without content ---------------------------------------------------------------- */

/* Remove the entries whose content is back, and report the others. */
static void
retry_lost(struct map_import *self, const char *directory, json_t *lost)
{
    const char *name;
    json_t *targets;
    void *next;

    json_object_foreach_safe(lost, next, name, targets)
    {
        char *path = memory_print("%s/%s", directory[1] ? directory : "", name);
        char *names = json_dumps(targets, JSON_COMPACT);
        const enum content_place found = import_entry(self, path, targets);

        if (found == ON_TARGET)
            map_write_later(self->journal, directory);
        if (found == ON_TARGET || found == ON_PRIMARY)
            json_object_del(lost, name);
        else
            LOG(ERROR, "redirect_lost", "path=%s targets=%s reason=%s", log_quote(path),
                log_quote(names),
                log_quote("no reachable backup has the content of this redirected file. Configure "
                          "and mount its backup, and start again"));
        free(names);
        free(path);
    }
    self->lost += json_object_size(lost);
}

/*
 * Commit the catalog, and write the map of lost entries. An entry leaves the second map only after
 * the catalog has the file.
 */
static enum outcome
save_lost(struct map_import *self, const struct metafile *file, json_t *lost, struct report *report)
{
    char *text = redirectmap_print(json_incref(lost));
    enum outcome outcome =
        catalog_checkpoint(self->journal->catalog, self->journal->checkpoint_seq, report);

    if (outcome == DONE)
        outcome = text ? metafile_put(file, view_of(text), report) : metafile_remove(file, report);
    free(text);
    return outcome;
}

/* Return true if the directory's map, if any, is still to be imported. */
static bool
is_openvikings(const struct map_import *self, const char *directory)
{
    return self->is_foreign || map_was_frozen(self->journal, directory);
}

void
map_import_unlisted(struct map_import *self, const char *directory)
{
    self->unread++;
    if (is_openvikings(self, directory))
        map_freeze(self->journal, directory);
}

void
map_import_directory(struct map_import *self, const char *directory, unsigned found)
{
    const struct metafile map = { self->primary, directory, MAP_NAME };
    const struct metafile lost_map = { self->primary, directory, LOST_MAP_NAME };
    struct report report = { CAUSE_NONE, "" };
    const bool is_read = (found & HAS_MAP) && is_openvikings(self, directory);
    json_t *lost = read_map(&lost_map, found & HAS_LOST, &report);
    json_t *entries = lost ? read_map(&map, is_read, &report) : NULL;

    if (entries && self->is_foreign)
        forget_replaced(self, directory, entries);
    if (entries)
        import_entries(self, directory, entries, lost);
    if (!entries && (!lost || report.cause != CAUSE_DAMAGED))
        leave_for_later(self, directory, report.text);
    else if ((found & HAS_MAP) && (!self->is_foreign || json_object_size(entries) == 0))
        map_write_later(self->journal, directory);
    if (json_object_size(lost) > 0) {
        retry_lost(self, directory, lost);
        if (save_lost(self, &lost_map, lost, &report) != DONE)
            leave_for_later(self, directory, report.text);
    }
    json_decref(entries);
    json_decref(lost);
}

/* End the import. Return true if no work is left for the next start. */
bool
map_import_end(struct map_import **maps)
{
    struct map_import *self = *maps;
    const bool is_whole = self->unread == 0 && self->lost == 0;

    LOG(INFO, "redirects_adopted",
        "files=%" PRIu64 " lost=%" PRIu64 " unknown_directories=%" PRIu64, self->imported,
        self->lost, self->unread);
    for (unsigned b = 0; b < self->journal->backup_count; b++) {
        if (self->backups[b])
            self->journal->backups[b].kind->close(&self->backups[b]);
        if (self->formers[b])
            self->journal->backups[b].kind->close(&self->formers[b]);
    }
    free(self);
    *maps = NULL;
    return is_whole;
}
