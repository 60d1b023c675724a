/*
 * survivor - `recover --location` for a primary that has survived its machine.
 *
 *     --location PRIMARY ──▶ minimal settings, with that primary where it is
 *     --location BACKUP  ──▶ the settings of the backup's kit, still with that primary
 *
 * The second step is optional, and may come after the server has run. A promoted primary still has
 * the manifest and the kit from its time as a backup. Both are out of date, so we read neither.
 * actors/recovery/adopted.c says what happens to the files.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/timed_place.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "conf/changes.h"
#include "conf/invitation.h"
#include "conf/service.h"
#include "conf/text/edit.h"

#define AGFS "storage.agfs"
#define ITEMS AGFS ".backups.items"
#define FOLDERS AGFS ".knarr.folders"
#define DIRECTORY AGFS ".knarr." PRIMARY_DIR

/* Set a key of the new text to a JSON value. NULL removes the key. */
static enum outcome
set_value(struct recovery *self, const char *key, char *take_value)
{
    const enum outcome outcome = take_value ? edit_text(&self->text, key, take_value, &self->report)
                                            : settings_set(self, key, NULL);

    free(take_value);
    return outcome;
}

/* ---- the primary ----------------------------------------------------------------------------- */

/* Get the id of a workspace's primary. Returns false if it has none. */
static bool
read_primary_id(const char *workspace, char id[PLACE_ID_BYTES])
{
    struct catalog *catalog = workspace_read_catalog(workspace);

    id[0] = '\0';
    if (catalog)
        primary_read_id(catalog, id);
    catalog_close(&catalog);
    return id[0];
}

/* Return true if the workspace has the catalog of the primary that the operator has named. */
static bool
has_own_catalog(const struct recovery *self, const char *workspace)
{
    char id[PLACE_ID_BYTES];

    return read_primary_id(workspace, id) && strcmp(id, self->place.marker.id) == 0;
}

enum outcome
survivor_open(struct recovery *self)
{
    const char *place = self->probe->backups->place;
    char *parent;

    if (!self->location)
        return recovery_refuse(self,
            "%.200s has become a primary. To read it all the same, name it with --location", place);
    if (self->at || self->is_consistent)
        return recovery_refuse(self,
            "%.200s is a primary, which has only its present files. Leave out %s, or name a backup",
            place, self->at ? "--at" : "--consistent");
    if (recovery_has_partial_primary(self) && !self->to)
        return recovery_refuse(self,
            "%.200s has only the files that an interrupted recovery had fetched. Name a backup "
            "instead%s",
            place, recovery_hint(self));
    if (!self->draft.disk || self->draft.directory || self->to)
        return DONE;
    parent = view_dup(path_parent(view_of(place)));
    if (!has_own_catalog(self, parent)) {
        free(parent);
        return DONE;
    }
    self->draft.directory = parent; /* its journal may have writes that the files lack */
    if (!install_is_service(self->file) || strcmp(parent, SERVICE_WORKSPACE) == 0)
        return DONE;
    return recovery_refuse(self, /* root would give that directory to the service */
        "the primary's catalog and journal have survived, too. To use them, repeat the command "
        "with --dir %s",
        shell_word(parent).text);
}

enum outcome
survivor_check_workspace(struct recovery *self)
{
    const char *workspace = self->conf->workspace;
    char id[PLACE_ID_BYTES];

    if (!machine_keeps_catalog(self) || !read_primary_id(workspace, id) ||
        strcmp(id, self->place.marker.id) == 0)
        return DONE;
    return recovery_refuse(self,
        "%.200s is the workspace of another primary. Name a new or empty directory with --dir",
        workspace);
}

/* Turn the only backup of the minimal settings into their primary. */
static enum outcome
make_primary(struct recovery *self)
{
    const struct conf_backend *place = self->probe->backups;
    char *usual = places_default_primary(self->draft.directory);
    enum outcome outcome = settings_set(self, AGFS ".backend", place->kind);

    if (outcome == DONE && place->bucket)
        outcome = set_value(self, AGFS ".s3", edit_get(self->text, ITEMS "[0].s3"));
    else if (outcome == DONE && strcmp(place->place, usual) != 0)
        outcome = settings_set(self, DIRECTORY, place->place);
    free(usual);
    return outcome == DONE ? settings_set(self, AGFS ".backups", NULL) : outcome;
}

void
survivor_advise(const struct recovery *self)
{
    recovery_say(self,
        "This is a primary, so its files are unverified, and redirected files are missing. If a "
        "backup has survived, too, repeat this command with its --location%s.",
        self->to ? " and another directory for --to"
                 : " while the server is stopped. That checks the files, and adds the redirected "
                   "ones and the old settings");
}

enum outcome
survivor_refuse_promotion(struct recovery *self)
{
    const struct draft *given = &self->draft;
    const bool is_url =
        strstr(self->location, "://") && !view_begins(view_of(self->location), "s3://");
    char *port = given->port >= 0 ? memory_print("%d", given->port) : NULL;
    const char *const options[][2] = { { " --location ", self->location },
        { " --s3-endpoint ", is_url ? NULL : given->endpoint }, { " --region ", given->region },
        { " --access-key ", given->access_key }, { " --key ", self->key },
        { " --vault-settings ", self->vault_settings }, { " --dir ", given->directory },
        { " --port ", port }, { " --config ", self->config } };
    struct bytes words = { NULL, 0, 0 };

    for (size_t i = 0; i < sizeof options / sizeof *options; i++)
        if (options[i][1]) {
            bytes_add_text(&words, options[i][0]);
            bytes_add_text(&words, shell_word(options[i][1]).text);
        }
    recovery_refuse(self,
        "this is a primary already. If its server is lost: " CMD "knarr recover%s%s" CMD_END,
        bytes_text(&words), self->uses_vault ? " --vault" : "");
    bytes_free(&words);
    free(port);
    return REFUSED;
}

/* ---- a backup, afterwards -------------------------------------------------------------------- */

bool
survivor_awaits_backup(const struct recovery *self, const struct conf *present)
{
    struct catalog *catalog;
    struct report ignored;
    struct place found;
    bool awaits;

    if (!self->probe || !self->place.marker.name[0] || self->promotes || self->replaces_package)
        return false;
    catalog = workspace_read_catalog(present->workspace);
    awaits = present->backup_count == 0 || (catalog && journal_awaits_rejoin(catalog));
    catalog_close(&catalog);
    return awaits &&
        place_inspect_timed(present, &present->primary, PRIMARY_TIMEOUT_MS, &found, &ignored) ==
        DONE &&
        found.marker.workspace[0] &&
        strcmp(found.marker.workspace, self->place.marker.workspace) == 0;
}

/* Append an element of a list in the present settings to that list in the new ones. */
static enum outcome
carry_element(struct recovery *self, const char *list, size_t index)
{
    char *from = memory_print("%s[%zu]", list, index), *to = memory_print("%s[]", list);
    const enum outcome outcome = set_value(self, to, edit_get(self->extended->text, from));

    free(from);
    free(to);
    return outcome;
}

/*
 * Remove the kit's backups whose name or place has another use by now. A kit from before a
 * promotion has the primary itself as a backup.
 */
static enum outcome
drop_replaced_backups(struct recovery *self)
{
    const struct conf *present = self->extended;
    enum outcome outcome = DONE;

    for (size_t b = self->conf->backup_count; b-- > 0 && outcome == DONE;) {
        const struct conf_backend *backup = &self->conf->backups[b];
        char *key = memory_print(ITEMS "[%zu]", b);
        bool is_replaced = conf_find_backup(present, backup->name) ||
            strcmp(backup->place, present->primary.place) == 0;

        for (size_t other = 0; other < present->backup_count && !backup_has_worker(backup); other++)
            is_replaced |= strcmp(backup->place, present->backups[other].place) == 0;
        if (is_replaced && strcmp(backup->name, self->draft.name) != 0)
            outcome = settings_set(self, key, NULL);
        free(key);
    }
    return outcome;
}

static bool
has_folder(const struct conf *conf, const struct conf_folder *folder)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (strcmp(conf->folders[i].path, folder->path) == 0 ||
            strcmp(conf->folders[i].target, folder->target) == 0)
            return true;
    return false;
}

/* Give the kit's settings the present primary and its key, and any new backups and folders. */
static enum outcome
extend_kit(struct recovery *self)
{
    const struct conf *present = self->extended;
    const char *const keys[] = { AGFS ".backend", AGFS ".s3", DIRECTORY,
        present->encrypts ? "encryption" : NULL, NULL };
    enum outcome outcome = drop_replaced_backups(self);

    for (const char *const *key = keys; *key && outcome == DONE; key++)
        outcome = set_value(self, *key, edit_get(present->text, *key));
    for (size_t b = 0; b < present->backup_count && outcome == DONE; b++)
        outcome = carry_element(self, ITEMS, b);
    for (size_t i = 0; i < present->folder_count && outcome == DONE; i++)
        if (!has_folder(self->conf, &present->folders[i]))
            outcome = carry_element(self, FOLDERS, i);
    return outcome;
}

/* Without a kit, only add the backup of the minimal settings to the present ones. */
static enum outcome
extend_present(struct recovery *self)
{
    char *item = edit_get(self->text, ITEMS "[0]");

    free(self->text);
    self->text = memory_print("%s", self->extended->text);
    return set_value(self, ITEMS "[]", item);
}

enum outcome
survivor_adapt_settings(struct recovery *self)
{
    if (recovery_has_primary(self))
        return make_primary(self);
    if (!self->extended)
        return DONE;
    if (conf_find_backup(self->extended, self->draft.name))
        return recovery_refuse(self,
            "%.200s has another backup with the name '%s'. Give it a new name in that file, and "
            "repeat the command",
            self->file, self->draft.name);
    return self->kit.settings ? extend_kit(self) : extend_present(self);
}

enum outcome
survivor_save_settings(struct recovery *self)
{
    char *copy = memory_print("%s.replaced", self->file);
    enum outcome outcome = DONE;

    if (self->extended && self->kit.settings && !places_exists(copy)) {
        outcome = files_create(self, copy, self->extended->text, 0600,
            self->is_service ? OWNER_UNCHANGED : self->owner);
        if (outcome == DONE)
            recovery_say(self, "The settings so far are kept in %s.", copy);
    }
    free(copy);
    return outcome;
}
