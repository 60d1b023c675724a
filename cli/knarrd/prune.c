#include "cli/knarrd/prune.h"

#include "actors/store/prune.h"
#include "actors/worker/remote.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/knarr/output/extras.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <stdio.h>
#include <string.h>

enum { PAGE = 1024 };

struct pruning {
    struct restore *places;   /* the backup, the workspace, and the catalog */
    struct catalog_backup id; /* of the backup, in the catalog */
    struct extras list;

    char *paths[PAGE]; /* of held files */
    size_t count;
    char last[PATH_BYTES_MAX + 1];

    struct copier_side primary, place;
    uint64_t removed;
    enum outcome outcome;
    struct report *report;
};

/* ---- the catalog ------------------------------------------------------------------------- */

static void
print_file(void *context, const struct catalog_held *held)
{
    struct pruning *self = context;
    char uri[URI_BYTES_MAX + 1];

    snprintf(self->last, sizeof self->last, "%s", held->path);
    extras_print(&self->list,
        &(struct knarr_target){ .uri = path_to_uri(view_of(held->path), uri) ? uri : held->path,
            .path = held->path,
            .op = held->is_missing ? "missing" : "held",
            .size = held->size });
}

static void
take_held(void *context, const struct catalog_held *held)
{
    struct pruning *self = context;

    snprintf(self->last, sizeof self->last, "%s", held->path);
    if (!held->is_missing)
        self->paths[self->count++] = memory_copy(held->path, strlen(held->path));
}

/* False: this was the last page. */
static bool
read_page(struct pruning *self, void (*each)(void *context, const struct catalog_held *))
{
    struct catalog *catalog = self->places->catalog;

    return catalog &&
        catalog_held_below(catalog, self->id.id, "/", self->last, PAGE, each, self) == PAGE;
}

/* ---- one file ------------------------------------------------------------------------------- */

static enum outcome
ask(const struct prune *prune, const char *path, uint32_t *mode, struct report *report)
{
    const struct pruning *self = prune->context;
    struct entry entry = { .mode = 0 };
    const enum outcome outcome =
        backend_look(self->primary.kind, self->primary.backend, path, &entry, report);

    *mode = entry.mode;
    if (outcome == DONE && entry.is_directory)
        return report_set(report, REFUSED, CAUSE_IS_A_DIRECTORY, "%s", path);
    return outcome;
}

static void
note_result(struct pruning *self, enum outcome outcome, const struct report *report)
{
    if (outcome == DONE || self->outcome != DONE)
        return;
    self->outcome = outcome;
    *self->report = *report;
}

static bool
is_on_primary(const struct pruning *self, const char *path)
{
    struct report report;
    struct entry entry = { .size = 0 };

    return restore_is_redirected(self->places, self->places->backup, path, &entry) ||
        backend_look(self->primary.kind, self->primary.backend, path, &entry, &report) == DONE ||
        !cause_is_absent(report.cause);
}

static void
remove_file(struct pruning *self, const char *path)
{
    const struct prune prune = { .place = { self->place.kind, self->place.backend, NULL },
        .seq = self->removed + 1,
        .removes = true,
        .is_alone = true,
        .context = self,
        .ask = ask };
    struct report report;

    if (is_on_primary(self, path))
        return;
    note_result(self, prune_absent(&prune, path, &report), &report);
    if (self->outcome != DONE)
        return;
    catalog_held_delete(self->places->catalog, self->id.id, path);
    self->removed++;
    progress_add_file(&self->places->progress);
}

/* ---- all files ------------------------------------------------------------------------------ */

/* Saves every page, so the next call after an interruption continues there. */
static void
remove_page(struct pruning *self)
{
    struct catalog *catalog = self->places->catalog;
    struct report report;

    for (size_t i = 0; i < self->count; i++) {
        if (self->outcome == DONE)
            remove_file(self, self->paths[i]);
        free(self->paths[i]);
    }
    self->count = 0;
    note_result(self, backend_flush(self->place.kind, self->place.backend, &report), &report);
    if (self->outcome == DONE)
        self->outcome = catalog_checkpoint(catalog, catalog_checkpoint_seq(catalog), self->report);
}

static enum outcome
open_side(const struct conf *conf, const struct conf_backend *backend, struct copier_side *side,
    struct report *report)
{
    struct backend_args args;

    backend_args_of(conf, backend, &args);
    args.keep_days = backend->keep_days;
    args.is_reader = backend == &conf->primary;
    side->kind = backend_kind_of(conf, backend);
    return side->kind->open(&side->backend, &args, report);
}

static enum outcome
open_places(struct pruning *self)
{
    struct restore *places = self->places;
    const struct conf *conf = places->conf;
    enum outcome outcome = workers_visit(&places->workers, conf, false, self->report);

    if (outcome == DONE)
        outcome = restore_check_backup(places, self->report);
    if (outcome == DONE && strcmp(places->found.id, self->id.place_id) != 0)
        outcome = report_set(self->report, REFUSED, CAUSE_CONFIG,
            "at %.200s is another place than that of '%s'", places->backup->place,
            places->backup->name);
    if (outcome == DONE)
        outcome = restore_settle(conf, places->backup, self->report);
    if (outcome == DONE)
        outcome = open_side(conf, &conf->primary, &self->primary, self->report);
    return outcome == DONE ? open_side(conf, places->backup, &self->place, self->report) : outcome;
}

static enum outcome
remove_held(struct pruning *self)
{
    struct restore *places = self->places;
    uint64_t held = 0, missing;
    bool has_more = true;

    if (places->catalog)
        catalog_held_count(places->catalog, self->id.id, &held, &missing);
    self->outcome = held > 0 ? open_places(self) : DONE;
    progress_begin_files(&places->progress, held, 0);
    while (held > 0 && has_more && self->outcome == DONE) {
        has_more = read_page(self, take_held);
        remove_page(self);
    }
    progress_end(&places->progress);
    restore_close(&self->primary);
    restore_close(&self->place);
    if (self->outcome == DONE)
        extras_print_removed(places->backup->name, self->removed);
    return self->outcome;
}

static enum outcome
list_files(struct pruning *self, bool wants_json)
{
    extras_begin(&self->list, self->places->backup->name, wants_json);
    while (read_page(self, print_file))
        ;
    extras_end(&self->list, true);
    return DONE;
}

enum outcome
prune(const struct conf *conf, const struct prune_options *how, struct report *report)
{
    const struct restore_options options = { .name = how->name, .is_missing = true };
    struct restore places = { .conf = conf,
        .options = &options,
        .workspace = { .lock = -1, .primary = -1 } };
    struct pruning *self = memory_new(sizeof *self);
    enum outcome outcome = restore_find_backup(&places, report);

    self->places = &places;
    self->report = report;
    if (outcome == DONE)
        outcome = restore_become_owner(&places, false, report);
    if (outcome == DONE)
        outcome = restore_open_workspace(&places, report);
    if (outcome == DONE)
        outcome = restore_open_catalog(&places, report);
    if (outcome == DONE && places.catalog)
        catalog_backup_find(places.catalog, places.backup->name, &self->id);
    if (outcome == DONE)
        outcome = how->removes ? remove_held(self) : list_files(self, how->wants_json);
    restore_leave(&places);
    free(self);
    return outcome;
}
