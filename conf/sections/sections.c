#include "conf/sections/sections.h"

#include "base/memory.h"
#include "base/names/uri.h"
#include "conf/places.h"
#include "conf/sections/rules.h"
#include "conf/sections/stores.h"
#include "conf/text/guess.h"

/* ---- storage.agfs -------------------------------------------------------------------- */

static const char *const primary_kinds[] = { "local", "s3", "memory", NULL };

static void
read_primary(struct reader *self, json_t *value, const struct spot *spot, void *unused)
{
    const char *kind = json_string_value(value);
    struct guess guess = guess_begin(kind ? kind : "");
    struct shown shown;

    (void) unused;
    for (size_t i = 0; primary_kinds[i]; i++)
        guess_try(&guess, primary_kinds[i]);
    if (!kind || guess.distance != 0 || strcmp(guess.best, kind) != 0) {
        complain(self, spot, "Invalid RAGFS backend: %s. Must be one of: 'local', 's3', 'memory'%s",
            show_value(value, &shown), guess_phrase(&guess));
        return;
    }
    free(self->conf->primary.kind);
    self->conf->primary.kind = memory_print("%s", kind);
}

#define NOT_OURS "it is deprecated"

static const struct key agfs_keys[] = {
    { ROW_SEEN("name", KEY_TEXT) },
    { ROW_READ("backend", read_primary) },
    { ROW_UNUSED("path", "the workspace takes its place"), .may_be_null = true },
    { ROW_SEEN("timeout", KEY_ANY) },
    { ROW_SEEN("s3", KEY_OBJECT), .may_be_null = true },
    { ROW_SEEN("backups", KEY_OBJECT), .may_be_null = true },
    { ROW_SEEN("redirects", KEY_LIST), .may_be_null = true },
    { ROW_SEEN("queuefs", KEY_ANY) },
    { ROW_SEEN("queue_db_path", KEY_ANY) },
    { ROW_SEEN("cache", KEY_ANY) },
    { ROW_SEEN("cachefs", KEY_ANY) },
    { ROW_SEEN("pathlock", KEY_ANY) },
    { ROW_SEEN("knarr", KEY_OBJECT) },
    { ROW_UNUSED("port", NOT_OURS), .may_be_null = true },
    { ROW_UNUSED("log_level", NOT_OURS "; ours is storage.agfs.knarr.log_level") },
    { ROW_UNUSED("url", NOT_OURS), .may_be_null = true },
    { ROW_UNUSED("mode", NOT_OURS), .may_be_null = true },
    { ROW_UNUSED("impl", NOT_OURS), .may_be_null = true },
    { ROW_UNUSED("retry_times", NOT_OURS), .may_be_null = true },
    { ROW_UNUSED("use_ssl", NOT_OURS), .may_be_null = true },
    { ROW_UNUSED("lib_path", NOT_OURS), .may_be_null = true },
};
static const struct object agfs = OBJECT("storage.agfs", agfs_keys);

static json_t *
object_in(json_t *json, const char *key)
{
    json_t *value = json_object_get(json, key);

    return json_is_object(value) ? value : NULL;
}

static void
settle_primary_store(struct reader *self, json_t *json, const struct spot *agfs_spot)
{
    const struct spot spot = { agfs_spot, "s3", 0 };
    struct store_parameters given = { NULL };
    json_t *parameters = object_in(json, "s3");

    set_defaults(&store_object, &given);
    if (parameters)
        read_object(self, parameters, &spot, &store_object, &given);
    if (given.directory_marker_mode == MARKER_NONE)
        complain(self, &(struct spot){ &spot, "directory_marker_mode", 0 },
            "the primary needs markers: 'empty' or 'nonempty'");
    settle_store(self, &spot, &given, &self->conf->primary);
}

static void
settle_primary_place(struct reader *self, const struct spot *workspace_spot)
{
    struct conf *conf = self->conf;
    struct resolved_path journal;
    char *own;

    if (strcmp(conf->primary.kind, "memory") == 0) {
        conf->primary.place = memory_print("primary");
        return;
    }
    conf->primary.place = places_below(conf->workspace, "viking");
    own = places_below(conf->workspace, ".knarr");
    resolved_path_init(&conf->primary.resolved, conf->primary.place, conf->workspace);
    resolved_path_init(&journal, own, conf->workspace);
    if (resolved_path_compare(&conf->primary.resolved, &journal) != APART)
        complain(self, workspace_spot,
            "%s, the location of the primary, and %s lead into one another", conf->primary.place,
            own);
    resolved_path_fini(&journal);
    free(own);
}

static void
read_agfs(struct reader *self, json_t *json, const struct spot *spot)
{
    struct conf_backend *primary = &self->conf->primary;

    primary->name = memory_print("primary");
    primary->kind = memory_print("local");
    primary->receives = true;
    primary->serves_reads = true;
    primary->is_encrypted = self->conf->encrypts;
    if (json)
        read_object(self, json, spot, &agfs, NULL);
    if (strcmp(primary->kind, "s3") == 0)
        settle_primary_store(self, json, spot);
    else
        settle_primary_place(self, &(struct spot){ spot->above, "workspace", 0 });
    read_backups(self, object_in(json, "backups"), &(struct spot){ spot, "backups", 0 });
    read_redirects(self, json, spot);
    self->conf->has_redirects = self->conf->redirects;
    for (size_t b = 0; b < self->conf->backup_count; b++)
        self->conf->has_excludes |= self->conf->backups[b].excludes != NULL;
    read_own_settings(self, object_in(json, "knarr"), &(struct spot){ spot, "knarr", 0 });
}

/* ---- storage ------------------------------------------------------------------------- */

static void
read_process_lock(struct reader *self, json_t *value, const struct spot *spot, void *unused)
{
    struct shown shown;

    (void) unused;
    if (!json_is_boolean(value))
        complain(self, spot, "%s is not true or false", show_value(value, &shown));
    else if (json_is_true(value))
        warn_about(self, spot, "has no effect: the journal is always held by one process");
}

static const struct key storage_keys[] = {
    { ROW_TEXT("workspace", conf, workspace, "./data"), .needs_restart = true },
    { ROW_READ("skip_process_lock", read_process_lock) },
    { ROW_SEEN("agfs", KEY_OBJECT) },
    { ROW_SEEN("vectordb", KEY_ANY) },
    { ROW_SEEN("params", KEY_ANY) },
    { ROW_SEEN("transaction", KEY_ANY) },
    { ROW_SEEN("task_tracker", KEY_ANY) },
    { ROW_SEEN("task_store", KEY_ANY) },
    { ROW_SEEN("parse_output", KEY_ANY) },
};
static const struct object storage = OBJECT("storage", storage_keys);

static void
settle_workspace(struct reader *self, const struct spot *storage_spot)
{
    struct spot spot = { storage_spot, "workspace", 0 };
    char *given = self->conf->workspace,
         *absolute = *given ? places_given(self->conf->file, given) : NULL;
    struct shown shown;

    if (!*given)
        complain(self, &spot, "the workspace is empty; './data' is the default");
    else if (!absolute)
        complain(self, &spot, "%s: that user has no home directory", show_text(given, &shown));
    else if (!is_printable(absolute))
        complain(self, &spot, "%s has bytes that cannot be printed", show_text(absolute, &shown));
    else if (strlen(absolute) >= PATH_BYTES_MAX - NAME_BYTES_MAX)
        complain(self, &spot, "the workspace's path is too long");
    self->conf->is_relative = !strchr("/~", *given) && strcmp(self->conf->file, SERVICE_CONF) != 0;
    free(given);
    self->conf->workspace = absolute ? absolute : memory_print("/");
}

/* ---- ov.conf --------------------------------------------------------------------------- */

static const struct key top_keys[] = {
    { ROW_TEXT("default_account", conf, default_account, "default"), .may_be_null = true },
    { ROW_TEXT("default_user", conf, default_user, "default"), .may_be_null = true },
    { ROW_SEEN("storage", KEY_OBJECT) },
    { ROW_SEEN("encryption", KEY_OBJECT) },
    { ROW_SEEN("server", KEY_OBJECT), .may_be_null = true },
    { ROW_SEEN("s3_api", KEY_OBJECT) },
    /* Settings for other parts of OpenViking, up to version 0.5.2. */
    { ROW_SEEN("agent_evolution", KEY_ANY) },
    { ROW_SEEN("allow_private_networks", KEY_ANY) },
    { ROW_SEEN("anydoc", KEY_ANY) },
    { ROW_SEEN("audio", KEY_ANY) },
    { ROW_SEEN("auto_generate_l0", KEY_ANY) },
    { ROW_SEEN("auto_generate_l1", KEY_ANY) },
    { ROW_SEEN("bot", KEY_ANY) },
    { ROW_SEEN("cache", KEY_ANY) },
    { ROW_SEEN("code", KEY_ANY) },
    { ROW_SEEN("compile_api", KEY_ANY) },
    { ROW_SEEN("connector", KEY_ANY) },
    { ROW_SEEN("default_agent", KEY_ANY) },
    { ROW_SEEN("default_search_limit", KEY_ANY) },
    { ROW_SEEN("default_search_mode", KEY_ANY) },
    { ROW_SEEN("directory", KEY_ANY) },
    { ROW_SEEN("embedding", KEY_ANY) },
    { ROW_SEEN("enable_watch_scheduler", KEY_ANY) },
    { ROW_SEEN("expiry", KEY_ANY) },
    { ROW_SEEN("feishu", KEY_ANY) },
    { ROW_SEEN("gateway", KEY_ANY) },
    { ROW_SEEN("git", KEY_ANY) },
    { ROW_SEEN("glob", KEY_ANY) },
    { ROW_SEEN("grep", KEY_ANY) },
    { ROW_SEEN("html", KEY_ANY) },
    { ROW_SEEN("image", KEY_ANY) },
    { ROW_SEEN("ingest", KEY_ANY) },
    { ROW_SEEN("language_fallback", KEY_ANY) },
    { ROW_SEEN("log", KEY_ANY) },
    { ROW_SEEN("markdown", KEY_ANY) },
    { ROW_SEEN("memory", KEY_ANY) },
    { ROW_SEEN("oauth", KEY_ANY) },
    { ROW_SEEN("output_language_override", KEY_ANY) },
    { ROW_SEEN("parser", KEY_ANY) },
    { ROW_SEEN("parser_api", KEY_ANY) },
    { ROW_SEEN("parsers", KEY_ANY) },
    { ROW_SEEN("pdf", KEY_ANY) },
    { ROW_SEEN("prompts", KEY_ANY) },
    { ROW_SEEN("query_planner", KEY_ANY) },
    { ROW_SEEN("queue_workers", KEY_ANY) },
    { ROW_SEEN("reindex", KEY_ANY) },
    { ROW_SEEN("rerank", KEY_ANY) },
    { ROW_SEEN("retrieval", KEY_ANY) },
    { ROW_SEEN("runtime_config", KEY_ANY) },
    { ROW_SEEN("semantic", KEY_ANY) },
    { ROW_SEEN("service_name", KEY_ANY) },
    { ROW_SEEN("telemetry", KEY_ANY) },
    { ROW_SEEN("text", KEY_ANY) },
    { ROW_SEEN("video", KEY_ANY) },
    { ROW_SEEN("vlm", KEY_ANY) },
    { ROW_SEEN("webfeed", KEY_ANY) },
};
static const struct object top = OBJECT("ov.conf", top_keys);

void
compare_top(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_object(changes, "", &top, was, is);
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
check_identity(struct reader *self, const char *key, const char *account, const char *user)
{
    bool is_account = strcmp(key, "default_account") == 0;
    char path[PATH_BYTES_MAX + 1];
    struct report report;
    struct shown shown;

    if (uri_to_path(view_of("viking://~"), view_of(account), view_of(user), path, &report) != DONE)
        complain(self, &(struct spot){ NULL, key, 0 }, "%s cannot be used: %s",
            show_text(is_account ? account : user, &shown), report.text);
}

void
read_top(struct reader *self, json_t *json)
{
    struct spot spot = { NULL, "storage", 0 };
    json_t *storage_json = object_in(json, "storage");
    struct conf *conf = self->conf;

    set_defaults(&top, conf);
    set_defaults(&storage, conf);
    read_object(self, json, NULL, &top, conf);
    read_server(self, object_in(json, "server"), &(struct spot){ NULL, "server", 0 });
    read_encryption(self, object_in(json, "encryption"));
    check_identity(self, "default_account", conf->default_account, "default");
    check_identity(self, "default_user", "default", conf->default_user);
    read_s3_api(self, object_in(json, "s3_api"), &(struct spot){ NULL, "s3_api", 0 });
    if (storage_json)
        read_object(self, storage_json, &spot, &storage, conf);
    settle_workspace(self, &spot);
    read_agfs(self, object_in(storage_json, "agfs"), &(struct spot){ &spot, "agfs", 0 });
    settle_key(self);
}
