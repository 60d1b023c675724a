/*
 * Import .redirect.json (a "map") at the start. A map lists the files of one directory that are
 * stored on backups (the "targets") instead of the primary.
 *
 *     in the map    the target's file at that path      result
 *     ----------    --------------------------------    -------------------------------------
 *     yes           matches the catalog, or missing     the catalog stays as it is
 *     yes           newer than the primary's file,      a stub; the targets keep the content
 *                     or differs from the catalog         under a separate name
 *     yes           older than the primary's file       the file is on the primary
 *     yes           no target is reachable, and the     undecided: the map stays unchanged,
 *                     catalog has no row; or the          and the next start asks again
 *                     reachable targets are outdated
 *     no            any                                 no stub
 *
 * If the map was outdated at the last stop, or the catalog is behind the journal, the catalog wins.
 * The exceptions are names in OpenViking's log and files that have appeared on the primary.
 *
 * A map has no sizes, times or attributes. These values come from the first target that answers.
 */

#include "actors/journal/recovery_internal.h"

#include "actors/openviking/redirectmap.h"
#include "actors/place/marker.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>

enum { MAP_BYTES_MAX = 64 << 20 };

struct maps {
    struct journal *journal;
    const struct metafile_home *primary;
    struct backend *backups[BACKUPS_MAX]; /* opened on first use */
    bool is_down[BACKUPS_MAX];
    bool is_behind;  /* the catalog is behind the journal */
    json_t *changed; /* names in this directory's sync log */
    uint64_t taken_over, unread;
};

struct maps *
maps_take_over_begin(struct journal *journal, const struct metafile_home *primary, bool is_behind)
{
    struct maps *self = memory_new(sizeof *self);

    self->journal = journal;
    self->primary = primary;
    self->is_behind = is_behind;
    self->changed = json_object();
    return self;
}

void
maps_take_over_changed(struct maps *self, const char *name)
{
    json_object_set_new(self->changed, name, json_true());
}

/* ---- lookups ---------------------------------------------------------------------------- */

struct looking {
    struct entry entry;
    struct attributes attributes;
    enum outcome outcome;
    bool is_missing;
    bool is_old; /* OpenViking has since written to another target */
};

static struct looking
look(const struct backend_kind *kind, struct backend *backend, const char *path)
{
    struct looking looking = { .is_missing = false };
    struct report report;

    looking.outcome =
        backend_describe(kind, backend, path, &looking.entry, &looking.attributes, &report);
    if (looking.outcome != DONE)
        looking.is_missing = cause_is_absent(report.cause);
    if (looking.outcome == DONE && looking.entry.is_directory) {
        looking.outcome = REFUSED;
        looking.is_missing = true;
    }
    return looking;
}

/* True if OpenViking changed the path after our last stop. */
static bool
is_changed(const struct maps *self, const char *path)
{
    return json_object_get(self->changed, path_name(view_of(path)).at);
}

/* An empty mount point says nothing about the files of a backup. */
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
            backend_look(kind, *backend, PLACE_MARKER, &marker, &report) == DONE);
}

/* If the catalog lists the path as pending, the backup's file does not count. */
static struct looking
look_at_backup(struct maps *self, unsigned b, const char *path)
{
    const struct journal_backup *backup = &self->journal->backups[b];
    const struct backend_kind *kind = backup->kind;
    struct catalog_pending pending_row;

    if (!self->backups[b] && !self->is_down[b])
        self->is_down[b] = !open_backup(backup, &self->backups[b]);
    if (self->is_down[b])
        return (struct looking){ .outcome = RETRY };
    if (catalog_pending_get(self->journal->catalog, self->journal->ids[b], path, &pending_row))
        return is_changed(self, path) ? (struct looking){ .outcome = RETRY, .is_old = true }
                                      : (struct looking){ .outcome = REFUSED, .is_missing = true };
    return look(kind, self->backups[b], path);
}

/* Find the first target with the file. RETRY: not found, and a target is unreachable. */
static struct looking
look_at_targets(struct maps *self, const json_t *targets, const char *path)
{
    struct looking best = { .outcome = REFUSED, .is_missing = true };
    const json_t *target;
    size_t i;

    json_array_foreach(targets, i, target)
    {
        for (unsigned b = 0; b < self->journal->backup_count; b++) {
            struct looking found;

            if (strcmp(json_string_value(target), self->journal->backups[b].name) != 0)
                continue;
            found = look_at_backup(self, b, path);
            if (found.outcome == DONE)
                return found;
            if (!found.is_missing && !best.is_old)
                best = found;
        }
    }
    return best;
}

/* ---- one directory ------------------------------------------------------------------------ */

static void
take_over_stub(struct maps *self, const char *path, const struct looking *found)
{
    const struct entry *entry = &found->entry;
    const struct catalog_redirected redirected = {
        .path = path,
        .content_id = content_id_generate(self->journal),
        .size = entry->size,
        .mtime_ns = entry->mtime_ns,
        .mode = entry->mode,
        .is_stub = true,
        .is_open = true,
    };
    struct report report;

    self->taken_over++;
    catalog_redirected_put(self->journal->catalog, &redirected,
        &report); /* a failure breaks the catalog */
    redirected_note_attributes(self->journal, path, redirected.content_id,
        attributes_view(&found->attributes));
}

/* False: the state of the file cannot be decided yet. */
static bool
take_over_entry(struct maps *self, const char *path, const json_t *targets)
{
    struct journal *journal = self->journal;
    struct looking there = look_at_targets(self, targets, path), here;
    const struct entry *found = &there.entry;
    struct catalog_redirected redirected;
    bool is_known =
        catalog_redirected_get(journal->catalog, path, &redirected) && redirected.is_stub;

    if (there.outcome != DONE)
        return there.is_missing || (is_known && !there.is_old);
    if (is_known && redirected.size == found->size && redirected.mtime_ns == found->mtime_ns)
        return true;
    here = look(self->primary->kind, self->primary->backend, path);
    if (here.outcome != DONE && !here.is_missing)
        return false;
    if (here.outcome != DONE || here.entry.mtime_ns < found->mtime_ns)
        take_over_stub(self, path, &there);
    return true;
}

struct missing {
    const json_t *entries;
    json_t *names; /* of stubs that are not in the map */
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
 * Forget stubs that are not in the map. If `is_partial`, a stub stays unless OpenViking changed the
 * path or the primary has the file.
 */
static void
forget_missing(struct maps *self, const char *directory, const json_t *entries, bool is_partial)
{
    const struct metafile_home *primary = self->primary;
    struct missing missing = { entries, json_array() };
    const json_t *name;
    size_t i;

    catalog_redirected_in(self->journal->catalog, directory, find_missing, &missing);
    json_array_foreach(missing.names, i, name)
    {
        char *path = memory_print("%s/%s", directory[1] ? directory : "", json_string_value(name));

        if (!is_partial || is_changed(self, path) ||
            look(primary->kind, primary->backend, path).outcome == DONE)
            catalog_redirected_forget(self->journal->catalog, path);
        free(path);
    }
    json_decref(missing.names);
}

static void
leave_for_later(struct maps *self, const char *directory, const char *why)
{
    self->unread++;
    map_freeze(self->journal, directory);
    LOG(WARN, "redirects_unknown", "directory=%s reason=%s", log_quote(directory), log_quote(why));
}

/* Only the map knows a file that is not in the catalog. But an outdated map is not trusted. */
static bool
is_to_be_asked(const struct maps *self, enum map_state state, const char *path)
{
    struct catalog_redirected redirected;

    if (is_changed(self, path))
        return true;
    return state != MAP_IS_OLD &&
        (!self->is_behind || !catalog_redirected_get(self->journal->catalog, path, &redirected));
}

static void
take_over_entries(struct maps *self, const char *directory, json_t *entries)
{
    const char *name;
    json_t *targets;
    const enum map_state state = map_state(self->journal, directory);
    bool is_whole = true;

    forget_missing(self, directory, entries, self->is_behind || state != MAP_IS_CURRENT);
    json_object_foreach(entries, name, targets)
    {
        char *path = memory_print("%s/%s", directory[1] ? directory : "", name);

        if (is_to_be_asked(self, state, path))
            is_whole = take_over_entry(self, path, targets) && is_whole;
        free(path);
    }
    if (!is_whole)
        leave_for_later(self, directory,
            "no target that can be reached has them; start again when it is there");
}

void
maps_take_over(struct maps *self, const char *directory, bool is_there)
{
    const struct metafile map = { self->primary, directory, MAP_NAME };
    json_t *entries = NULL;
    struct report report = { CAUSE_NONE, "" };
    size_t length = 0;
    char *text = NULL;

    if (!is_there || metafile_read(&map, MAP_BYTES_MAX, &text, &length, &report) == DONE)
        entries = redirectmap_read((struct view){ text, length }, directory, &report);
    if (entries)
        take_over_entries(self, directory, entries);
    else
        metafile_give_up(&map, report.cause, report.text);
    if (!entries && report.cause != CAUSE_DAMAGED)
        leave_for_later(self, directory, report.text);
    else if (!entries)
        map_write_later(self->journal, directory);
    free(text);
    json_decref(entries);
    json_object_clear(self->changed);
}

/* True if no work is left for the next start. */
bool
maps_take_over_end(struct maps **maps)
{
    struct maps *self = *maps;
    bool is_whole = self->unread == 0;

    LOG(INFO, "redirects_adopted", "files=%" PRIu64 " unknown_directories=%" PRIu64,
        self->taken_over, self->unread);
    for (unsigned b = 0; b < self->journal->backup_count; b++)
        if (self->backups[b])
            self->journal->backups[b].kind->close(&self->backups[b]);
    json_decref(self->changed);
    free(self);
    *maps = NULL;
    return is_whole;
}
