/* folders - storage.agfs.knarr.folders: local directories that the server keeps a copy of. */

#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/uri.h"
#include "base/privacy.h"
#include "conf/places.h"
#include "conf/sections/sections.h"

#include <string.h>

static void
read_excludes(struct conf_reader *self, json_t *json, const struct json_path *where, void *folder)
{
    ((struct conf_folder *) folder)->excludes = read_text_list(self, json, where);
}

static void
read_includes(struct conf_reader *self, json_t *json, const struct json_path *where, void *folder)
{
    ((struct conf_folder *) folder)->includes = read_text_list(self, json, where);
}

static const struct key folder_keys[] = {
    { ROW_TEXT("path", conf_folder, path, "") },
    { ROW_TEXT("uri", conf_folder, uri, "") },
    { ROW_FLAG("external", conf_folder, is_external, false) },
    { ROW_FLAG("copy", conf_folder, has_copy, true) },
    { ROW_FLAG("alarm", conf_folder, has_alarm, true) },
    { ROW_FLAG("shared", conf_folder, is_shared, false) },
    { ROW_TEXT("owner", conf_folder, owner, NULL) },
    { ROW_READ("exclude", read_excludes) },
    { ROW_READ("include", read_includes) },
    { ROW_NUMBER("away_days", conf_folder, away_days, 0, 0, 3650, "days") },
};
static const struct object folder_object = OBJECT("a folder", folder_keys);

static void
resolve_target(struct conf_reader *self, const struct json_path *where, struct conf_folder *folder)
{
    const struct conf *conf = self->conf;
    const struct view uri = view_of(folder->uri);
    char path[PATH_BYTES_MAX + 1] = "";
    struct report report;

    if (!view_begins(uri, "viking://"))
        complain(self, where,
            "a folder's copy must be below viking://, and cannot be in a bucket; name a directory "
            "such as 'viking://resources/docs'");
    else if (uri.at[uri.length - 1] == '/')
        complain(self, where,
            "name a directory without a final slash, such as 'viking://resources/docs'");
    else if (uri_to_path(uri, view_of(conf->default_account), view_of(conf->default_user), path,
                 &report) != DONE)
        complain(self, where, "%s", report.text);
    else
        folder->target = memory_print("%s", path);
    for (size_t i = 0; i < conf->folder_count && folder->target; i++)
        if (conf->folders[i].target &&
            path_overlaps(view_of(path), view_of(conf->folders[i].target)))
            complain(self, where,
                "overlaps with the copy of folders[%zu]; give this folder another URI", i);
}

static void
read_folder(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct conf_folder folder = { .text = json_dumps(json, JSON_SORT_KEYS | JSON_ENCODE_ANY) };
    struct conf *conf = target;
    char *given;

    set_defaults(&folder_object, &folder);
    read_object(self, json, where, &folder_object, &folder);
    given = folder.path;
    folder.path = *given ? places_given(conf->file, given) : NULL;
    free(given);
    if (!folder.path)
        complain(self, &(struct json_path){ where, "path", 0 },
            "name a local directory, such as '/srv/docs'");
    if (folder.owner && !privacy_is_owner_name(view_of(folder.owner)))
        complain(self, &(struct json_path){ where, "owner", 0 },
            "give a user's name or number, such as \"ann\" or \"1000\"");
    resolve_target(self, &(struct json_path){ where, "uri", 0 }, &folder);
    conf->folders = memory_resize(conf->folders, (conf->folder_count + 1) * sizeof folder);
    conf->folders[conf->folder_count++] = folder;
}

void
read_folders(struct conf_reader *self, json_t *json, const struct json_path *where, void *conf)
{
    if (json_array_size(json) > FOLDERS_MAX)
        complain(self, where, "at most %d folders are possible; watch a common parent",
            FOLDERS_MAX);
    else
        read_list(self, json, where, read_folder, conf);
}

void
free_folders(struct conf *conf)
{
    for (size_t i = 0; i < conf->folder_count; i++) {
        free(conf->folders[i].path);
        free(conf->folders[i].uri);
        free(conf->folders[i].target);
        free(conf->folders[i].owner);
        free(conf->folders[i].text);
        text_list_free(conf->folders[i].excludes);
        text_list_free(conf->folders[i].includes);
    }
    free(conf->folders);
}
