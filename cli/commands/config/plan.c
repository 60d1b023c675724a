#include "cli/commands/config/plan.h"

#include "actors/catalog/catalog.h"
#include "actors/policy/rules.h"
#include "actors/server/places/identity.h"
#include "backends/place/walk.h"
#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/commands/openviking/state.h"
#include "cli/line/options.h"
#include "cli/setup/admin.h"
#include "client/backups/operate.h"
#include "conf/service.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* ---- the same backup in both configurations -------------------------------------------- */

static bool
is_same_place(const struct conf_backend *a, const struct conf_backend *b)
{
    return strcmp(a->kind, b->kind) == 0 && strcmp(a->place, b->place) == 0;
}

/* Find a backup with the same place, but with a name that is new in the other configuration. */
static const struct conf_backend *
find_renamed(const struct conf *in, const struct conf *other, const struct conf_backend *backup)
{
    for (size_t i = 0; i < in->backup_count; i++)
        if (is_same_place(&in->backups[i], backup) && !conf_find_backup(other, in->backups[i].name))
            return &in->backups[i];
    return NULL;
}

static void
add(struct plan_preview *self, const struct conf_backend *was, const struct conf_backend *is)
{
    enum backup_change change = UNCHANGED;

    if (!was || !is)
        change = is ? ADDED : REMOVED;
    else if (strcmp(was->name, is->name) != 0)
        change = RENAMED;
    else if (!is_same_place(was, is))
        change = MOVED;
    self->backups[self->backup_count++] =
        (struct backup_preview){ .was = was, .is = is, .change = change };
}

static void
match(struct plan_preview *self, const struct conf *was, const struct conf *is)
{
    for (size_t i = 0; i < is->backup_count; i++) {
        const struct conf_backend *old = conf_find_backup(was, is->backups[i].name);

        add(self, old ? old : find_renamed(was, is, &is->backups[i]), &is->backups[i]);
    }
    for (size_t i = 0; i < was->backup_count; i++)
        if (!conf_find_backup(is, was->backups[i].name) && !find_renamed(is, was, &was->backups[i]))
            add(self, &was->backups[i], NULL);
}

/* ---- the files ---------------------------------------------------------------------------- */

static bool
gets(const struct conf *conf, const struct conf_backend *backup, const char *path, uint64_t size)
{
    return backup && backup->receives &&
        !rules_exclusion(conf, (unsigned) (backup - conf->backups), path, size);
}

static void
count(struct amount *amount, uint64_t size)
{
    amount->files++;
    amount->bytes += size;
}

/*
 * Count a file for each backup that would copy, drop or move the file.  A removed backup keeps its
 * files, so the files do not count.
 */
static void
count_file(void *context, const char *path, uint64_t size)
{
    struct plan_preview *self = context;

    count(&self->all, size);
    for (size_t i = 0; i < self->backup_count; i++) {
        struct backup_preview *backup = &self->backups[i];
        bool had = gets(self->was, backup->was, path, size),
             has = gets(self->is, backup->is, path, size);

        if (has && !had)
            count(&backup->copy, size);
        else if (had && !has && backup->is)
            count(&backup->drop, size);
        else if (had && has && backup->change == MOVED)
            count(&backup->move, size);
    }
}

static enum outcome
walk_all(struct plan_preview *self, const struct backend_kind *kind, struct backend *primary,
    struct report *report)
{
    struct walk *walk = memory_new(sizeof *walk);
    enum outcome outcome;

    walk_init(walk, kind, primary, "/");
    walk->reads_ahead = true;
    while (walk_next(walk) == WALK_ENTRY)
        if (!walk->entry.is_directory)
            count_file(self, walk->path, walk->entry.size);
    outcome = walk->outcome;
    *report = walk->report;
    walk_fini(walk);
    free(walk);
    return outcome;
}

static enum outcome
list_primary(struct plan_preview *self, struct report *report)
{
    const struct conf *conf = self->was;
    const struct backend_kind *kind = backend_kind_of(conf, &conf->primary);
    struct backend *primary;
    enum outcome outcome;

    if (strcmp(conf->primary.kind, "local") == 0 && access(conf->primary.place, F_OK) != 0)
        return DONE; /* the primary has no files yet, and open() would create the directory */
    outcome = place_open_reader(conf, &conf->primary, kind, &primary, report);
    if (outcome != DONE)
        return outcome;
    outcome = walk_all(self, kind, primary, report);
    kind->close(&primary);
    return outcome;
}

static void
count_row(void *self, const struct catalog_row *row)
{
    if (row->kind != MKDIR)
        count_file(self, row->path, row->size);
}

static enum outcome
ask_server(struct plan_preview *self, struct report *report)
{
    struct knarr_result result;
    struct knarr *knarr;

    if (self->was->curve_dir) {
        fprintf(stderr,
            "warning: the server needs a client's key, so this plan lacks the redirected files\n");
        return list_primary(self, report);
    }
    knarr = knarr_open(self->was->endpoint, NULL, &result);
    if (knarr)
        operate_list_catalog(knarr, (struct file_observer){ count_file, self }, &result);
    knarr_close(&knarr);
    return result_is_done(&result, report) ? DONE : RETRY;
}

/* A running server has locked its catalog. */
enum outcome
plan_preview_make(struct plan_preview *self, const struct conf *was, const struct conf *is,
    struct report *report)
{
    char *directory = memory_print("%s/.knarr", was->workspace);
    char *file = memory_print("%s/catalog.db", directory);
    struct catalog *catalog = NULL;
    enum outcome outcome =
        access(file, F_OK) == 0 ? catalog_open_read_only(&catalog, directory, report) : DONE;

    free(file);
    free(directory);
    *self = (struct plan_preview){ .was = was, .is = is };
    conf_compare(was, is, &self->settings);
    match(self, was, is);
    if (outcome != DONE)
        return report->cause == CAUSE_BUSY ? ask_server(self, report) : outcome;
    if (!catalog)
        return list_primary(self, report);
    catalog_rows(catalog, "/", "", INT64_MAX, count_row, self);
    outcome = catalog_is_broken(catalog, report) ? REFUSED : DONE;
    catalog_close(&catalog);
    return outcome;
}

void
plan_preview_fini(struct plan_preview *self)
{
    conf_changes_free(&self->settings);
}

/* ---- output ---------------------------------------------------------------------------------- */

/*
 * A plan as a table, and as JSON:
 *
 *     {"needs_restart":..., "settings":[{"path":..., "from":..., "to":..., "restart":...}, ...],
 *      "files":..., "bytes":...,
 *      "backups":[{"name":..., "was":..., "change":..., "copy":{"files":..., "bytes":...},
 *                  "drop":{...}, "move":{...}}, ...]}
 */

static const char *const change_names[BACKUP_CHANGES] = {
    [UNCHANGED] = "kept",
    [ADDED] = "added",
    [REMOVED] = "removed",
    [RENAMED] = "renamed",
    [MOVED] = "moved",
};

static const struct conf_backend *
conf_of(const struct backup_preview *backup)
{
    return backup->is ? backup->is : backup->was;
}

static void
print_amount(const char *what, const struct amount *amount)
{
    if (amount->files > 0)
        printf("  %s %" PRIu64 " file%s, %" PRIu64 " bytes", what, amount->files,
            amount->files == 1 ? "" : "s", amount->bytes);
}

static void
print_backup(const struct backup_preview *backup)
{
    printf("%-8s  backup '%s'", change_names[backup->change], conf_of(backup)->name);
    if (backup->change == RENAMED)
        printf(", until now '%s': run `%sknarr backup rename %s %s`", backup->was->name,
            service_sudo(), backup->was->name, backup->is->name);
    if (backup->change == REMOVED)
        printf("  its files stay there");
    print_amount("copy", &backup->copy);
    print_amount("drop", &backup->drop);
    print_amount("move", &backup->move);
    putchar('\n');
}

void
plan_preview_print(const struct plan_preview *self)
{
    for (size_t i = 0; i < self->settings.count; i++) {
        const struct conf_change *change = &self->settings.at[i];

        printf("%-8s  %s: %s -> %s\n", change->needs_restart ? "restart" : "setting", change->path,
            *change->from ? change->from : "-", *change->to ? change->to : "-");
    }
    for (size_t i = 0; i < self->backup_count; i++)
        print_backup(&self->backups[i]);
    printf("of %" PRIu64 " file%s, %" PRIu64 " bytes\n", self->all.files,
        self->all.files == 1 ? "" : "s", self->all.bytes);
}

static json_t *
amount_json(const struct amount *amount)
{
    return json_pack("{s:I, s:I}", "files", (json_int_t) amount->files, "bytes",
        (json_int_t) amount->bytes);
}

static json_t *
settings_json(const struct conf_changes *changes)
{
    json_t *list = json_array();

    for (size_t i = 0; i < changes->count; i++) {
        const struct conf_change *change = &changes->at[i];

        json_array_append_new(list,
            json_pack("{s:s, s:s, s:s, s:b}", "path", change->path, "from", change->from, "to",
                change->to, "restart", (int) change->needs_restart));
    }
    return list;
}

static json_t *
backups_json(const struct plan_preview *self)
{
    json_t *list = json_array();

    for (size_t i = 0; i < self->backup_count; i++) {
        const struct backup_preview *backup = &self->backups[i];

        json_array_append_new(list,
            json_pack("{s:s, s:s?, s:s, s:o, s:o, s:o}", "name", conf_of(backup)->name, "was",
                backup->was ? backup->was->name : NULL, "change", change_names[backup->change],
                "copy", amount_json(&backup->copy), "drop", amount_json(&backup->drop), "move",
                amount_json(&backup->move)));
    }
    return list;
}

void
plan_preview_print_json(const struct plan_preview *self)
{
    json_t *all = json_pack("{s:b, s:o, s:I, s:I, s:o}", "needs_restart",
        (int) conf_changes_need_restart(&self->settings), "settings",
        settings_json(&self->settings), "files", (json_int_t) self->all.files, "bytes",
        (json_int_t) self->all.bytes, "backups", backups_json(self));

    json_dumpf(all, stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(all);
}

enum exit_code
run_config_plan(struct call *call)
{
    struct conf *conf = admin_conf(call, AS_SERVER_USER_OR_ROOT);
    struct conf *next = conf ? admin_load(call->arguments[0], true, &call->status) : NULL;
    struct plan_preview preview;
    struct report report;

    if (next) {
        call->status = admin_end(plan_preview_make(&preview, conf, next, &report), &report);
        if (call->status == EXIT_DONE)
            (options.json ? plan_preview_print_json : plan_preview_print)(&preview);
        plan_preview_fini(&preview);
    }
    conf_free(&next);
    conf_free(&conf);
    return call->status;
}
