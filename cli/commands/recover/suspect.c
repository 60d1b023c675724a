/*
 * suspect - the kit in a recovery with --at, which an intruder may have written.
 *
 * Nothing obeys the settings of such a kit. We save their text for the operator, and read it as bare
 * JSON (bare.h), only to name its secrets and its other backups.
 *
 * Only the watched folders enter the new settings, because the status would otherwise be OK while they
 * are empty and unprotected. They all become external, so nothing reads or writes such a directory
 * until the operator has seen its path, and has named it in a restore.
 */
#include "cli/commands/recover/recover_internal.h"

#include "base/health/remedy.h"
#include "base/names/url.h"
#include "cli/commands/recover/bare.h"
#include "cli/output/text.h"
#include "conf/changes.h"
#include "conf/invitation.h"
#include "conf/places.h"
#include "conf/text/edit.h"

enum { NAMES_MAX = 64 }; /* in one list */

/* A file of an earlier attempt stays, because the operator may have begun to work with it. */
enum outcome
suspect_save(struct recovery *self)
{
    char *path = memory_print("%s" SAVED_ENDING, self->file);
    enum outcome outcome = DONE;

    if (self->suspect_text && places_exists(path))
        recovery_say(self, "%s already exists, and stays as it is.", path);
    else if (self->suspect_text)
        outcome = files_create(self, path, self->suspect_text, 0600,
            self->is_service ? OWNER_UNCHANGED : self->owner);
    free(path);
    return outcome;
}

/* ---- the watched folders ------------------------------------------------------------------- */

/* Add the folder to the new text, unless that would make the text invalid. */
static void
add_folder(struct recovery *self, const json_t *old)
{
    char *value =
        edit_literal(json_pack("{s:s, s:s, s:O*, s:O*, s:b}", "path", bare_text(old, "path"), "uri",
                         bare_text(old, "uri"), "exclude", json_object_get(old, "exclude"), "copy",
                         json_object_get(old, "copy"), "external", true),
            0);
    char *text = memory_print("%s", self->text);
    struct conf *conf = NULL;
    struct report ignored;

    if (value && edit_text(&text, "storage.agfs.knarr.folders[]", value, &ignored) == DONE)
        conf = settings_parse_quietly(text, self->file);
    free(conf ? self->text : text);
    self->text = conf ? text : self->text;
    conf_free(&conf);
    free(value);
}

/* We expand no variable, so a path that begins with one would lead to a wrong directory. */
void
suspect_add_folders(struct recovery *self)
{
    json_t *folders = bare_folders(self->suspect_text);

    for (size_t i = 0; i < json_array_size(folders) && i < FOLDERS_MAX; i++)
        if (*bare_text(json_array_get(folders, i), "path") != '$')
            add_folder(self, json_array_get(folders, i));
    json_decref(folders);
}

static bool
has_folder(const struct conf *conf, const char *uri)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (strcmp(conf->folders[i].uri, uri) == 0)
            return true;
    return false;
}

static void
list_lacking_folders(const struct recovery *self)
{
    json_t *folders = bare_folders(self->suspect_text);

    for (size_t i = 0; i < json_array_size(folders) && i < FOLDERS_MAX; i++) {
        const json_t *old = json_array_get(folders, i);

        if (!has_folder(self->conf, bare_text(old, "uri")))
            recovery_say(self,
                "The new settings lack the folder %.200s. If it is yours, copy its entry.",
                bare_text(old, "path"));
    }
    json_decref(folders);
}

/* ---- the advice ---------------------------------------------------------------------------- */

static bool
names_secret(const char *key)
{
    static const char *const endings[] = { "_key", "token", "secret", "password", "curve_dir",
        "notify_url", "key_file", NULL };
    const size_t length = strlen(key);

    for (const char *const *ending = endings; *ending; ending++)
        if (length >= strlen(*ending) && strcmp(key + length - strlen(*ending), *ending) == 0)
            return true;
    return false;
}

/* Print the settings at and below `path` that have a secret, or name its file. */
static void
list_secrets(const struct recovery *self, json_t *json, char *take_path, size_t *count)
{
    const char *key;
    json_t *value;
    size_t index;

    if (json_string_length(json) > 0 &&
        (names_secret(take_path) || url_has_login(json_string_value(json))) &&
        strcmp(take_path, KEY_FILE_SETTING) != 0 && (*count)++ < NAMES_MAX)
        recovery_say(self, "    %.200s", take_path);
    json_object_foreach(json, key, value)
    {
        list_secrets(self, value, memory_print("%.200s%s%s", take_path, *take_path ? "." : "", key),
            count);
    }
    json_array_foreach(json, index, value)
    {
        list_secrets(self, value, memory_print("%.200s[%zu]", take_path, index), count);
    }
    free(take_path);
}

static void
list_unread_backups(const struct recovery *self, json_t *json)
{
    json_t *items = NULL, *item;
    size_t index, count = 0;

    json_unpack(json, "{s:{s:{s:{s:o}}}}", "storage", "agfs", "backups", "items", &items);
    json_array_foreach(items, index, item)
    {
        const char *name = json_string_value(json_object_get(item, "name"));

        if (!name || conf_find_backup(self->conf, name) || count >= NAMES_MAX)
            continue;
        if (count++ == 0)
            recovery_say(self, "The old settings have other backups, which were not read:");
        recovery_say(self, "    %.200s", name);
    }
}

void
suspect_advise(const struct recovery *self)
{
    char *saved = memory_print("%s" SAVED_ENDING, self->file);
    json_t *json = self->suspect_text ? bare_parse(self->suspect_text) : NULL;
    size_t count = 0;

    if (places_exists(saved))
        recovery_say(self, "The old settings are in %s. Copy from there only what you recognise.",
            saved);
    list_unread_backups(self, json);
    list_lacking_folders(self);
    recovery_say(self,
        "An intruder knows every secret of the old server, also the keys of its workers. Replace:");
    if (self->keys)
        recovery_say(self, "    the root key: " CMD "knarr key rotate" CMD_END);
    recovery_say(self,
        "    the access keys. To list them once the server runs: " CMD "knarr access list" CMD_END);
    if (self->draft.bucket)
        recovery_say(self, "    the keys of the bucket");
    list_secrets(self, json, memory_new(1), &count);
    json_decref(json);
    free(saved);
}
