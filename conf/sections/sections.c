#include "conf/sections/sections.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/address.h"
#include "base/names/uri.h"
#include "conf/places.h"
#include "conf/sections/rules.h"
#include "conf/sections/stores.h"
#include "conf/text/guess.h"

#include <errno.h>

static const struct object storage;

/* ---- storage.agfs -------------------------------------------------------------------- */

static const char *const primary_kinds[] = { "local", "s3", "memory", NULL };

static void
read_primary(struct conf_reader *self, json_t *value, const struct json_path *where, void *unused)
{
    const char *kind = json_string_value(value);
    struct guess guess = guess_begin(kind ? kind : "");
    struct shown shown;

    (void) unused;
    if (kind && strcmp(kind, "local_to_nas") == 0) /* in OpenViking, it only tunes searches */
        return;
    for (size_t i = 0; primary_kinds[i]; i++)
        guess_try(&guess, primary_kinds[i]);
    if (!kind || guess.distance != 0 || strcmp(guess.best, kind) != 0) {
        complain(self, where,
            "Invalid RAGFS backend: %s. Must be one of: 'local', 's3', 'memory'%s",
            show_value(value, &shown), guess_phrase(&guess));
        return;
    }
    free(self->conf->primary.kind);
    self->conf->primary.kind = memory_print("%s", kind);
}

static const struct key agfs_keys[] = {
    { ROW_ALLOWED("name", KEY_TEXT) },
    { ROW_READ("backend", read_primary) },
    { ROW_UNUSED("path", "use storage.workspace"), .may_be_null = true },
    { ROW_UNUSED("log_level", "use storage.agfs.knarr.log_level") },
    { ROW_ALLOWED("s3", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("backups", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("redirects", KEY_LIST), .may_be_null = true },
    { ROW_ALLOWED("knarr", KEY_OBJECT) },
};
static const struct object *const around_agfs[] = { &top_object, &storage, &backups_object,
    &item_object, &own_object, NULL };
static const struct object agfs = SHARED_OBJECT("storage.agfs", agfs_keys, around_agfs);

static json_t *
object_in(json_t *json, const char *key)
{
    json_t *value = json_object_get(json, key);

    return json_is_object(value) ? value : NULL;
}

static void
resolve_primary_store(struct conf_reader *self, json_t *json, const struct json_path *at_agfs)
{
    const struct json_path where = { at_agfs, "s3", 0 };
    const struct object *const around[] = { &top_object, &storage, &agfs, NULL };
    const struct object store = { store_object.what, store_object.keys, store_object.count,
        around };
    struct store_parameters given = {};
    json_t *parameters = object_in(json, "s3");

    set_defaults(&store_object, &given);
    if (parameters)
        read_object(self, parameters, &where, &store, &given);
    if (given.directory_marker_mode == MARKER_NONE)
        complain(self, &(struct json_path){ &where, "directory_marker_mode", 0 },
            "the primary needs directory markers: 'empty' or 'nonempty'");
    resolve_store(self, &where, &given, &self->conf->primary);
}

void
refuse_address(struct conf_reader *self, const struct json_path *where, const char *given)
{
    struct report report;

    if (!given || address_require_local(given, &report) == DONE)
        return;
    AUTO_FREE char *directory = places_given(self->conf->file, given);

    if (directory && !places_exists(directory) && errno == ENOENT)
        complain(self, where, "%s", report.text);
}

static char *
resolve_primary_directory(struct conf_reader *self, const struct json_path *where,
    const char *given)
{
    char *directory = given && *given ? places_given(self->conf->file, given) : NULL;
    struct shown shown;

    refuse_address(self, where, given);
    if (directory && is_printable(directory) && strlen(directory) < PATH_BYTES_MAX)
        return directory;
    if (given)
        complain(self, where, "%s is not a path of a directory", show_text(given, &shown));
    free(directory);
    return places_default_primary(self->conf->workspace);
}

static void
resolve_primary_place(struct conf_reader *self, json_t *json, const struct json_path *at_agfs)
{
    struct conf *conf = self->conf;
    const char *given = json_string_value(json_object_get(object_in(json, "knarr"), PRIMARY_DIR));
    const struct json_path at_own = { at_agfs, "knarr", 0 };
    const struct json_path where = { given ? &at_own : at_agfs->above,
        given ? PRIMARY_DIR : "workspace", 0 };
    struct resolved_path journal;
    char *own;

    if (strcmp(conf->primary.kind, "memory") == 0) {
        conf->primary.place = memory_print("primary");
        return;
    }
    conf->primary.place = resolve_primary_directory(self, &where, given);
    own = places_below(conf->workspace, ".knarr");
    resolved_path_init(&conf->primary.resolved, conf->primary.place, conf->workspace);
    resolved_path_init(&journal, own, conf->workspace);
    if (resolved_path_compare(&conf->primary.resolved, &journal) != APART)
        complain(self, &where, "the primary's directory %s and %s overlap", conf->primary.place,
            own);
    resolved_path_fini(&journal);
    free(own);
}

static void
read_agfs(struct conf_reader *self, json_t *json, const struct json_path *where)
{
    struct conf_backend *primary = &self->conf->primary;

    primary->name = memory_print("primary");
    primary->kind = memory_print("local");
    primary->receives = true;
    primary->serves_reads = true;
    primary->is_encrypted = self->conf->encrypts;
    if (json)
        read_object(self, json, where, &agfs, NULL);
    if (strcmp(primary->kind, "s3") == 0)
        resolve_primary_store(self, json, where);
    else
        resolve_primary_place(self, json, where);
    read_backups(self, object_in(json, "backups"), &(struct json_path){ where, "backups", 0 });
    read_redirects(self, json, where);
    self->conf->has_redirects = self->conf->redirects;
    for (size_t b = 0; b < self->conf->backup_count; b++)
        self->conf->has_excludes |=
            self->conf->backups[b].excludes || self->conf->backups[b].is_narrow;
    read_own_settings(self, object_in(json, "knarr"), &(struct json_path){ where, "knarr", 0 });
}

/* ---- storage ------------------------------------------------------------------------- */

static void
read_process_lock(struct conf_reader *self, json_t *value, const struct json_path *where,
    void *unused)
{
    struct shown shown;

    (void) unused;
    if (!json_is_boolean(value))
        complain(self, where, "%s is not true or false", show_value(value, &shown));
    else if (json_is_true(value))
        warn_about(self, where, "has no effect: only one process ever uses the journal");
}

static const struct key storage_keys[] = {
    { ROW_TEXT("workspace", conf, workspace, "./data"), .needs_restart = true },
    { ROW_READ("skip_process_lock", read_process_lock) },
    { ROW_ALLOWED("agfs", KEY_OBJECT) },
};
static const struct object *const around_storage[] = { &top_object, &agfs, &backups_object,
    &own_object, NULL };
static const struct object storage = SHARED_OBJECT("storage", storage_keys, around_storage);

static void
resolve_workspace(struct conf_reader *self, const struct json_path *at_storage)
{
    struct json_path where = { at_storage, "workspace", 0 };
    char *given = self->conf->workspace,
         *absolute = *given ? places_given(self->conf->file, given) : NULL;
    struct shown shown;

    refuse_address(self, &where, given);
    if (!*given)
        complain(self, &where, "the workspace is empty; './data' is the default");
    else if (!absolute)
        complain(self, &where, "%s: that user has no home directory", show_text(given, &shown));
    else if (!is_printable(absolute))
        complain(self, &where, "%s has bytes that cannot be printed", show_text(absolute, &shown));
    else if (strlen(absolute) >= PATH_BYTES_MAX - NAME_BYTES_MAX)
        complain(self, &where, "the workspace's path is too long");
    self->conf->is_relative = !strchr("/~", *given) && strcmp(self->conf->file, SERVICE_CONF) != 0;
    free(given);
    self->conf->workspace = absolute ? absolute : memory_print("/");
}

/* ---- ov.conf --------------------------------------------------------------------------- */

static const struct key top_keys[] = {
    { ROW_TEXT("default_account", conf, default_account, "default"), .may_be_null = true },
    { ROW_TEXT("default_user", conf, default_user, "default"), .may_be_null = true },
    { ROW_ALLOWED("storage", KEY_OBJECT) },
    { ROW_ALLOWED("encryption", KEY_OBJECT) },
    { ROW_ALLOWED("server", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("s3_api", KEY_OBJECT) },
};
static const struct object *const around_top[] = { &storage, &agfs, &backups_object, &own_object,
    &server_object, &encryption_object, NULL };
const struct object top_object = SHARED_OBJECT("ov.conf", top_keys, around_top);

void
compare_top(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "", &top_object, was, is);
    compare_server(changes, was, is);
    compare_s3_api(changes, was, is);
    compare_encryption(changes, was, is);
    compare_object(changes, "storage", &storage, was, is);
}

/*
 * Check default_account or default_user.  Clients without an account or user get these names, so
 * both must be valid in a URI.
 */
static void
check_identity(struct conf_reader *self, const char *key, const char *account, const char *user)
{
    bool is_account = strcmp(key, "default_account") == 0;
    char path[PATH_BYTES_MAX + 1];
    struct report report;
    struct shown shown;

    if (uri_to_path(view_of("viking://~"), view_of(account), view_of(user), path, &report) != DONE)
        complain(self, &(struct json_path){ NULL, key, 0 }, "%s cannot be used: %s",
            show_text(is_account ? account : user, &shown), report.text);
}

void
read_top(struct conf_reader *self, json_t *json)
{
    struct json_path where = { NULL, "storage", 0 };
    json_t *storage_json = object_in(json, "storage");
    struct conf *conf = self->conf;

    set_defaults(&top_object, conf);
    set_defaults(&storage, conf);
    read_object(self, json, NULL, &top_object, conf);
    read_server(self, object_in(json, "server"), &(struct json_path){ NULL, "server", 0 });
    read_encryption(self, object_in(json, "encryption"));
    check_identity(self, "default_account", conf->default_account, "default");
    check_identity(self, "default_user", "default", conf->default_user);
    read_s3_api(self, object_in(json, "s3_api"), &(struct json_path){ NULL, "s3_api", 0 });
    if (storage_json)
        read_object(self, storage_json, &where, &storage, conf);
    resolve_workspace(self, &where);
    read_agfs(self, object_in(storage_json, "agfs"), &(struct json_path){ &where, "agfs", 0 });
    resolve_key(self, object_in(json, "encryption"));
}
