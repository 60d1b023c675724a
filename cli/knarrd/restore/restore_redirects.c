/*
 * Redirected files after a restore: the content stays on backups, and the primary gets a list of
 * the files.
 */

#include "actors/journal/journal.h"
#include "actors/policy/plan.h"
#include "actors/server/places/identity.h"
#include "backends/openviking/metafile.h"
#include "backends/openviking/redirectmap.h"
#include "backends/place/walk.h"
#include "backends/shorthand.h"
#include "base/memory.h"
#include "cli/knarrd/restore/foreign.h"
#include "cli/knarrd/restore/restore_internal.h"
#include "conf/policy.h"

#include <stdio.h>
#include <string.h>

enum { PAGE_FILES = 1024 };

static bool
is_target(const struct restore *self, const struct conf_backend *backup, const char *path,
    uint64_t size)
{
    const struct conf_targets *targets;

    return plan_redirect(self->conf, path, size, &targets) &&
        (targets->set >> (backup - self->conf->backups) & 1);
}

bool
restore_is_redirected(const struct restore *self, const struct conf_backend *backup,
    const char *path, const struct entry *entry)
{
    struct catalog_redirected redirected;

    if (entry->is_directory)
        return false;
    if (self->catalog)
        return catalog_redirected_get(self->catalog, path, &redirected) && redirected.is_released;
    return is_target(self, backup, path, entry->size);
}

/* ---- the directories that a known file is in ------------------------------------------------ */

struct making {
    const struct metafile_home *primary;
    uint64_t last;
    enum outcome outcome;
    struct report *report;
};

static void
make_directory(void *context, const struct catalog_redirected *redirected)
{
    struct making *making = context;
    char *directory = view_dup(path_parent(view_of(redirected->path)));
    const struct metafile map = { making->primary, directory, MAP_NAME };

    making->last = redirected->content_id;
    if (redirected->is_released && making->outcome == DONE)
        making->outcome = metafile_make_directory(&map, making->report);
    free(directory);
}

static enum outcome
make_directories(struct restore *self, const struct metafile_home *primary, struct report *report)
{
    struct making making = { .primary = primary, .report = report };

    while (catalog_redirected_files(self->catalog, false, making.last, PAGE_FILES, make_directory,
               &making) == PAGE_FILES)
        ;
    redirectmaps_are_old(self->catalog);
    return making.outcome;
}

/* ---- maps, where the catalog was lost ---------------------------------------------------- */

/* {"/default/resources": {"big.mp4": ["b"]}} */
static void
add(json_t *maps, const char *path, const char *backup)
{
    char *directory = view_dup(path_parent(view_of(path)));
    const char *name = path_name(view_of(path)).at;
    json_t *text = json_string(name); /* NULL: the name is not UTF-8 */
    json_t *map = json_object_get(maps, directory), *targets;

    if (text && !map) {
        map = json_object();
        json_object_set_new(maps, directory, map);
    }
    targets = json_object_get(map, name);
    if (text && !targets) {
        targets = json_array();
        json_object_set_new(map, name, targets);
    }
    json_array_append_new(targets, json_string(backup));
    json_decref(text);
    free(directory);
}

static bool
is_on_primary(const struct metafile_home *primary, const char *path)
{
    struct report untold;
    struct entry entry;

    return backend_look(primary->kind, primary->backend, path, &entry, &untold) == DONE;
}

struct mapping {
    json_t *maps;
    json_t *versions; /* {"/default/resources/big.mp4": "the bytes of a struct entry"} */
};

/* The first backup with the path is the newest.  Another version must not pass for a copy. */
static bool
has_newest(struct mapping *mapping, const struct copier_side *side, const char *path)
{
    const json_t *known = json_object_get(mapping->versions, path);
    struct entry entry, newest;
    struct report untold;

    if (backend_look(side->kind, side->backend, path, &entry, &untold) != DONE)
        return !known;
    if (!known) {
        json_object_set_new_nocheck(mapping->versions, path,
            json_stringn_nocheck((const char *) &entry, sizeof entry));
        return true;
    }
    memcpy(&newest, json_string_value(known), sizeof newest);
    return !entry_difference(&entry, &newest);
}

static enum outcome
find_redirected(struct restore *self, const struct conf_backend *backup,
    const struct metafile_home *primary, struct mapping *mapping, struct report *report)
{
    struct walk *walk = memory_new(sizeof *walk);
    struct copier_side side = { NULL, NULL };
    enum outcome outcome =
        restore_open(self->conf, backup, backend_kind_of(self->conf, backup), &side, report);

    if (outcome == DONE) {
        walk_init(walk, side.kind, side.backend, "/", view_of(""));
        while (walk_next(walk) == WALK_ENTRY)
            if (foreign_is(side.kind, side.backend, walk))
                walk_prune(walk);
            else if (!walk->entry.is_directory &&
                is_target(self, backup, walk->path, walk->entry.size) &&
                !is_on_primary(primary, walk->path) && has_newest(mapping, &side, walk->path))
                add(mapping->maps, walk->path, backup->name);
        outcome = walk->outcome;
        *report = walk->report;
        walk_fini(walk);
    }
    restore_close(&side);
    free(walk);
    return outcome;
}

static enum outcome
write_maps(json_t *maps, const struct metafile_home *primary, struct report *report)
{
    enum outcome outcome = DONE;
    const char *directory;
    json_t *map;

    json_object_foreach(maps, directory, map)
    {
        const struct metafile file = { primary, directory, MAP_NAME };
        char *text = redirectmap_print(json_incref(map));

        if (outcome == DONE)
            outcome = metafile_make_directory(&file, report);
        if (outcome == DONE)
            outcome = metafile_put(&file, view_of(text), report);
        free(text);
    }
    return outcome;
}

struct targets {
    const struct conf *conf;
    uint64_t set;
};

static void
add_targets(void *context, const struct policy *rule)
{
    struct targets *all = context;

    all->set |= all->conf->redirect_targets[rule->index].set;
}

/* If a target does not answer, --missing can restore its files later. */
static void
map_backup(struct restore *self, const struct conf_backend *backup,
    const struct metafile_home *primary, struct mapping *mapping)
{
    struct targets targets = { .conf = self->conf };
    struct report report;

    policies_each_rule(self->conf->redirects, add_targets, &targets);
    if (!(targets.set >> (backup - self->conf->backups) & 1) ||
        find_redirected(self, backup, primary, mapping, &report) == DONE)
        return;
    self->warnings++;
    fprintf(stderr,
        "knarrd: %s\nRedirected files on '%s' are not back: knarr restore %s --missing\n",
        report.text, backup->name, backup->name);
}

/* From the newest backup to the oldest. */
static enum outcome
make_maps(struct restore *self, const struct metafile_home *primary, struct report *report)
{
    struct mapping mapping = { json_object(), json_object() };
    size_t left = self->other_count;
    enum outcome outcome;

    while (left > 0 && self->others[left - 1].complete > self->named.complete)
        map_backup(self, self->others[--left].backup, primary, &mapping);
    map_backup(self, self->backup, primary, &mapping);
    while (left > 0)
        map_backup(self, self->others[--left].backup, primary, &mapping);
    outcome = write_maps(mapping.maps, primary, report);
    json_decref(mapping.maps);
    json_decref(mapping.versions);
    return outcome;
}

enum outcome
restore_redirects(struct restore *self, struct report *report)
{
    const struct conf_backend *backend = &self->conf->primary;
    struct metafile_home primary = { .backend = NULL };
    struct backend_args args;
    enum outcome outcome;

    if (self->catalog ? !catalog_has_redirected(self->catalog) : !self->conf->redirects)
        return DONE;
    backend_args_of(self->conf, backend, &args);
    outcome = metafile_open(&primary, backend_kind_of(self->conf, backend), &args, report);
    if (outcome == DONE)
        outcome = (self->catalog ? make_directories : make_maps)(self, &primary, report);
    metafile_close(&primary);
    return outcome;
}
