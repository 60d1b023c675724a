/* add - adds a backup to ov.conf: in a directory, in a bucket, or at a worker. */

#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/address.h"
#include "base/names/shell.h"
#include "cli/commands/backup/serve.h"
#include "cli/commands/backup/workers.h"
#include "cli/commands/commands.h"
#include "cli/commands/config/config.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/retention.h"
#include "cli/setup/revision.h"
#include "cli/setup/risks.h"
#include "conf/changes.h"

#include <stdlib.h>
#include <unistd.h>

enum { ITEM_KEY_BYTES = 64, POLLS = 10, POLL_MS = 100, WORKER_PORT = 1935 };

static char *s3_endpoint, *region, *access_key, **served;
static int has_worker, port, is_rclone;

static const struct poptOption new_worker_options[] = {
    { "port", 0, POPT_ARG_INT, &port, 0,
        "the port on which the server starts to listen for workers (default: 1935)", "PORT" },
    INCLUDE_OPTIONS(invitation_options),
    POPT_TABLEEND,
};

static bool
add_item(struct revision *revision, const char *name, json_t *take_item)
{
    if (revision->code == EXIT_DONE && conf_find_backup(revision->conf, name))
        revision->code = call_failed("the backup '%s' exists; choose another name", name);
    revision_set(revision, KEY_BACKUPS "[]", take_item);
    return revision->code == EXIT_DONE;
}

static bool
check_newest(void *context, const struct knarr_backup_status *status)
{
    struct revision *revision = context;
    const struct conf *conf = revision->conf;

    if (strcmp(status->backup, conf->backups[conf->backup_count - 1].name) == 0 &&
        (strcmp(status->state, "down") == 0 || strcmp(status->state, "paused") == 0))
        revision->code =
            call_failed("but the server cannot use the backup yet: %s", status->reason);
    return true;
}

/*
 * Poll the status for a second, and fail if the server cannot use the new backup.  The server has
 * other rights and variables than this command, and remembers earlier disks.
 */
static void
watch_newest(struct revision *revision)
{
    struct knarr_result result;

    for (int i = 0; i < POLLS && revision->server.knarr && revision->code == EXIT_DONE; i++) {
        usleep(POLL_MS * 1000);
        knarr_status(revision->server.knarr, NULL, NULL, check_newest, NULL, revision, &result);
        knarr_result_clear(&result);
    }
}

static enum exit_code
end_adding(struct revision *revision, const char *name)
{
    const struct conf_backend *added;

    if (!risks_check_revision(revision))
        return revision_end(revision);
    revision_check_backup(revision, name);
    if (!revision_apply(revision))
        return revision_end(revision);
    added = &revision->conf->backups[revision->conf->backup_count - 1];
    text_line(stdout, "Added the backup '%s' at %s.", name, added->place);
    if (added->keep_days > 0)
        printf("Deleted and overwritten files stay there for %s.\n",
            retention_describe((struct keep_settings){ added->keep_days, added->keep_months })
                .text);
    if (added->bucket && added->keep_months > 0)
        puts("If the bucket has versioning, it keeps no month beyond its lifecycle rule.");
    if (added->bucket && !added->is_encrypted)
        text_advice(stdout, PLAIN_BUCKET_NOTICE "%s",
            revision->conf->encrypts || revision->conf->cluster.name ? "" : PLAIN_BUCKET_REMEDY);
    config_warn_of_disks(name);
    watch_newest(revision);
    return revision_end(revision);
}

static enum exit_code
add_disk(struct call *call, json_t *retention)
{
    const char *name = call->arguments[0];
    struct revision revision;
    struct report report;
    json_t *item;
    char *path;

    if (address_require_local(call->arguments[1], &report) != DONE)
        return call_usage(call,
            "%s. For another machine, mount its share, or use --worker. For a bucket, give "
            "s3://BUCKET/PREFIX",
            report.text);
    path = *call->arguments[1] ? places_absolute(call->arguments[1]) : NULL;
    if (!path)
        return call_usage(call, "'%s' is not a path of a directory", call->arguments[1]);
    item = json_pack("{s:s, s:s, s:{s:s}}", "name", name, "backend", "local", "local", "local_dir",
        path);
    json_object_update(item, retention);
    revision_begin(&revision);
    add_item(&revision, name, item);
    free(path);
    return end_adding(&revision, name);
}

static enum exit_code
add_bucket(struct call *call, json_t *retention)
{
    const char *name = call->arguments[0], *bucket = call->arguments[1] + strlen(URI_S3);
    const char *slash = strchr(bucket, '/');
    struct revision revision;
    char key[ITEM_KEY_BYTES];
    json_t *item =
        json_pack("{s:s, s:s, s:{s:s%, s:s*, s:s*, s:s*, s:s*}}", "name", name, "backend", "s3",
            "s3", "bucket", bucket, strcspn(bucket, "/"), "prefix", slash ? slash + 1 : NULL,
            "endpoint", s3_endpoint, "region", region, "access_key", access_key);

    json_object_update(item, retention);
    if (is_rclone) /* concurrent writes leave wrong sizes in rclone's cache of directories */
        json_object_update_new(json_object_get(item, "s3"),
            json_pack("{s:s, s:b, s:i}", "directory_marker_mode", "none", "loses_metadata", true,
                "connections", 1));
    revision_begin(&revision);
    if (add_item(&revision, name, item) && access_key) {
        snprintf(key, sizeof key, KEY_BACKUPS "[%zu].s3.secret_key", revision.conf->backup_count);
        revision_ask(&revision, key, "Secret key (not shown): ");
    }
    return end_adding(&revision, name);
}

static void
listen_for_workers(struct revision *revision)
{
    char *beside = memory_print("%.*s/workers",
        (int) (strrchr(revision->path, '/') - revision->path), revision->path);
    const bool is_service = strcmp(revision->conf->file, SERVICE_CONF) == 0;

    revision_set(revision, KEY_KNARR ".worker_endpoint",
        json_sprintf("tcp://*:%d", port ? port : WORKER_PORT));
    if (!revision->conf->worker_curve_dir)
        revision_set(revision, KEY_KNARR ".worker_curve_dir",
            json_string(is_service ? "/etc/knarr/workers" : beside));
    free(beside);
}

static void
check_port(struct revision *revision)
{
    const char *endpoint = revision->conf->worker_endpoint;

    if (port && atoi(strrchr(endpoint, ':') + 1) != port)
        revision->code = call_failed(
            "the server already listens for workers at %s, so leave out --port", endpoint);
}

static void
add_new_worker(struct call *call, struct revision *revision, const char *name)
{
    json_t *item = json_pack("{s:s, s:s}", "name", name, "backend", "remote");
    struct report report;

    if (served)
        json_object_update_new(item, serve_new_settings(revision->conf));
    if (add_item(revision, name, item))
        (revision->conf->worker_endpoint ? check_port : listen_for_workers)(revision);
    if (served)
        serve_add_buckets(revision, name, served, true);
    if (revision_check(revision))
        revision->code = invite_prepare(call, revision->conf);
    if (!revision_apply(revision))
        return;
    if (served)
        serve_explain(call, revision, name, served);
    if (workers_check_own_keys(revision->conf, &report) == DONE)
        revision->code = run_backup_invite(call);
    else
        text_advice(stdout, "Added the backup '%s'. Only the leader invites a worker: %s.", name,
            report.text);
}

static void
extend_worker(struct call *call, struct revision *revision, const char *name)
{
    if (!options_refuse(call, new_worker_options, "is only for a new backup"))
        revision->code = EXIT_USAGE;
    if (!serve_add_buckets(revision, name, served, false) || !revision_apply(revision))
        return;
    AUTO_FREE char *buckets = list_text(conf_find_backup(revision->conf, name)->served);

    serve_explain(call, revision, name, served);
    text_line(stdout, "The backup '%s' now serves %s.", name, buckets);
    serve_explain_worker(revision->conf);
}

static enum exit_code
add_worker(struct call *call)
{
    const char *name = call->arguments[0];
    struct revision revision;

    if (!revision_begin(&revision))
        return revision_end(&revision);
    if (served && conf_find_backup(revision.conf, name))
        extend_worker(call, &revision, name);
    else
        add_new_worker(call, &revision, name);
    return revision_end(&revision);
}

static enum exit_code
add_own_storage(struct call *call, bool is_bucket)
{
    struct report report;
    json_t *retention = retention_from_options(&report);

    if (!retention)
        return call_usage(call, "%s", report.text);
    const enum exit_code code = is_bucket ? add_bucket(call, retention) : add_disk(call, retention);

    json_decref(retention);
    return code;
}

static const struct poptOption bucket_options[] = {
    { "s3-endpoint", 0, POPT_ARG_STRING, &s3_endpoint, 0, HELP_S3_ENDPOINT, "URL" },
    { "region", 0, POPT_ARG_STRING, &region, 0, HELP_REGION, "REGION" },
    { "access-key", 0, POPT_ARG_STRING, &access_key, 0, HELP_ACCESS_KEY, "ID" },
    { "rclone", 0, POPT_ARG_NONE, &is_rclone, 0, "the S3 service is 'rclone serve s3'", NULL },
    POPT_TABLEEND,
};

static const struct poptOption worker_options[] = {
    { "worker", 0, POPT_ARG_NONE, &has_worker, 0,
        "keep the backup on another machine, and print an invitation for it", NULL },
    { "serve", 0, POPT_ARG_ARGV, &served, 0,
        "let the worker answer S3 reads for this bucket; repeat it for more. A new backup gets "
        "only these buckets",
        "BUCKET" },
    INCLUDE_OPTIONS(new_worker_options),
    POPT_TABLEEND,
};

const struct poptOption backup_add_options[] = {
    INCLUDE_OPTIONS(retention_options),
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "confirm a backup that is on the primary's disk, or that other users can read; or a region "
        "without encryption or TLS",
        nullptr },
    OPTIONS_UNDER("For a bucket:", bucket_options),
    OPTIONS_UNDER("For another machine:", worker_options),
    POPT_TABLEEND,
};

/* Without this check, `backup add region eu` would make the directory "eu" a backup. */
static bool
names_kind(const struct call *call)
{
    const char *first = call->arguments[0];

    if (call->count == 3)
        return strcmp(first, "disk") == 0 || strcmp(first, "s3") == 0;
    return call->count == 2 && strcmp(first, "region") == 0 && !strchr(call->arguments[1], '/');
}

static enum exit_code
suggest_without_kind(const struct call *call)
{
    const char *kind = call->arguments[0], *location = call->arguments[2];
    const bool lacks_scheme = strcmp(kind, "s3") == 0 && !view_begins(view_of(location), URI_S3);

    return call_usage(call, "leave out '%s': " CMD "knarr backup add %s %s%s" CMD_END, kind,
        shell_word(call->arguments[1]).text, lacks_scheme ? URI_S3 : "",
        location ? shell_word(location).text : "--worker");
}

enum exit_code
run_backup_add(struct call *call)
{
    const char *location = call->arguments[1];
    const bool is_bucket = location && view_begins(view_of(location), URI_S3);

    if (names_kind(call))
        return suggest_without_kind(call);
    if (strchr(call->arguments[0], '/'))
        return call_usage(call, "first give the backup a name, such as usb. A name has no '/'");
    if (call->count > 2 - has_worker)
        return call_usage(call, "unexpected argument '%s'", call->arguments[2 - has_worker]);
    if (!location && !has_worker)
        return call_usage(call, "say where the backup goes: a directory, a bucket, or --worker");
    if (location && !is_bucket && strstr(location, "://"))
        return call_usage(call,
            "give the bucket as s3://BUCKET/PREFIX, and its service with --s3-endpoint URL");
    if ((!is_bucket &&
            !options_refuse(call, bucket_options, "needs a bucket: s3://BUCKET/PREFIX")) ||
        (!has_worker && !options_refuse(call, worker_options, "needs --worker")) ||
        (has_worker &&
            !options_refuse(call, retention_options,
                "is the worker's choice. Leave it out here, and add it on the other machine "
                "to: " CMD "knarr-worker join LINE" CMD_END)))
        return EXIT_USAGE;
    return has_worker ? add_worker(call) : add_own_storage(call, is_bucket);
}
