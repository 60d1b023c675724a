#include "cli/knarr/config/config.h"

#include "base/health/assess.h"
#include "base/memory.h"
#include "base/system/program.h"
#include "cli/knarr/config/revision.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/json.h"
#include "cli/knarr/output/text.h"
#include "cli/knarr/watch/commands.h"
#include "cli/knarr/workers/workers.h"
#include "conf/changes.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum { ITEM_KEY_BYTES = 64, POLLS = 10, POLL_MS = 100 };

static char *keep_days, *s3_endpoint, *region, *access_key; /* the options */
static int port = 1935, is_lost, is_forced, is_rclone;

bool
config_is_rule(const char *key)
{
    return strstr(key, ".excludes") || strstr(key, ".redirects");
}

void
config_advise_apply(void)
{
    call_notice("existing files leave a place only after: knarr plan --apply --wait");
}

/* Print the verdict's note `same_disk` as a warning.  Needs no running server. */
static void
warn_of_disk(const struct conf_backend *primary, const struct conf_backend *backup)
{
    const struct backup_facts facts = { .name = backup->name,
        .shares_disk = resolved_path_shares_disk(&primary->resolved, &backup->resolved) };
    struct health health =
        health_assess(&(struct health_facts){ .backups = &facts, .backup_count = 1 });

    for (size_t i = 0; i < health.count; i++)
        call_notice("warning: %s, at %s; %s", health.items[i].text, backup->place,
            health.items[i].remedy);
    health_fini(&health);
}

void
config_warn_of_disks(const char *name)
{
    struct conf *conf = call_conf(false);

    for (size_t b = 0; conf && b < conf->backup_count; b++)
        if (!name || strcmp(name, conf->backups[b].name) == 0)
            warn_of_disk(&conf->primary, &conf->backups[b]);
    conf_free(&conf);
}

/* ---- backups --------------------------------------------------------------------------------- */

/*
 * Let knarrd check an added or removed backup.  Only knarrd can open a
 * place or the catalog: see draft_check_backup().
 */
static void
check_backup(struct revision *revision, const char *name)
{
    char *program = call_find_server();
    char *const words[] = { program, "--config", revision->conf->file, "--", "backup", "check",
        (char *) (uintptr_t) name, revision->is_forced ? "forced" : NULL, NULL };
    const int input = memfd_create("ov.conf", MFD_CLOEXEC);
    int status = EXIT_FAILED;
    pid_t child;

    if (dprintf(input, "%s", revision->text) < 0 ||
        program_spawn(&child, program, words, (struct inheritance){ input, -1, -1, environ }) !=
            0 ||
        waitpid(child, &status, 0) < 0 || !WIFEXITED(status))
        revision->code = call_failed("the program %s could not check the backup", program);
    else if (WEXITSTATUS(status) != EXIT_DONE)
        revision->code = EXIT_FAILED;
    close(input);
    free(program);
}

static bool
begin_adding(struct revision *revision, const char *name, json_t *take_item)
{
    if (revision_begin(revision) && conf_find_backup(revision->conf, name))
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

    if (!revision_check(revision))
        return revision_end(revision);
    check_backup(revision, name);
    if (!revision_apply(revision))
        return revision_end(revision);
    added = &revision->conf->backups[revision->conf->backup_count - 1];
    text_line(stdout, "Added the backup '%s' at %s.", name, added->place);
    if (added->keep_days > 0)
        printf("Deleted and overwritten files stay there for %u day%s.\n",
            (unsigned) added->keep_days, added->keep_days == 1 ? "" : "s");
    config_warn_of_disks(name);
    watch_newest(revision);
    return revision_end(revision);
}

enum exit_code
run_add_disk(struct call *call)
{
    const char *name = call->arguments[0];
    struct revision revision;
    uint64_t days;
    char *path;

    if (!option_number(call, "--keep-days", keep_days, KEEP_DAYS, &days))
        return EXIT_USAGE;
    path = *call->arguments[1] ? places_absolute(call->arguments[1]) : NULL;
    if (!path)
        return call_usage(call, "'%s' is not a path of a directory", call->arguments[1]);
    begin_adding(&revision, name,
        json_pack("{s:s, s:s, s:I, s:{s:s}}", "name", name, "backend", "local", "keep_days",
            (json_int_t) days, "local", "local_dir", path));
    free(path);
    return end_adding(&revision, name);
}

enum exit_code
run_add_s3(struct call *call)
{
    const char *name = call->arguments[0], *given = call->arguments[1];
    const char *bucket = given + (view_begins(view_of(given), URI_S3) ? strlen(URI_S3) : 0);
    const char *slash = strchr(bucket, '/');
    struct revision revision;
    char key[ITEM_KEY_BYTES];
    uint64_t days;
    json_t *item;

    if (options.endpoint)
        return call_usage(call, "give the address of the S3 service with --s3-endpoint");
    if (!option_number(call, "--keep-days", keep_days, KEEP_DAYS, &days))
        return EXIT_USAGE;
    item = json_pack("{s:s, s:s, s:I, s:{s:s%, s:s*, s:s*, s:s*, s:s*}}", "name", name, "backend",
        "s3", "keep_days", (json_int_t) days, "s3", "bucket", bucket, strcspn(bucket, "/"),
        "prefix", slash ? slash + 1 : NULL, "endpoint", s3_endpoint, "region", region, "access_key",
        access_key);
    if (is_rclone) /* concurrent writes leave wrong sizes in rclone's cache of directories */
        json_object_update_new(json_object_get(item, "s3"),
            json_pack("{s:s, s:b, s:i}", "directory_marker_mode", "none", "loses_metadata", true,
                "connections", 1));
    if (begin_adding(&revision, name, item) && access_key) {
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

    revision_set(revision, KEY_KNARR ".worker_endpoint", json_sprintf("tcp://*:%d", port));
    if (!revision->conf->worker_curve_dir)
        revision_set(revision, KEY_KNARR ".worker_curve_dir",
            json_string(is_service ? "/etc/knarr/workers" : beside));
    free(beside);
}

enum exit_code
run_add_region(struct call *call)
{
    const char *name = call->arguments[0];
    struct revision revision;
    struct report report;

    if (begin_adding(&revision, name, json_pack("{s:s, s:s}", "name", name, "backend", "remote")) &&
        !revision.conf->worker_endpoint)
        listen_for_workers(&revision);
    if (revision_check(&revision))
        revision.code = invite_prepare(call, revision.conf);
    if (!revision_apply(&revision))
        return revision_end(&revision);
    if (workers_check_own_keys(revision.conf, &report) == DONE)
        revision.code = run_worker_invite(call);
    else
        text_advice(stdout, "Added the backup '%s'. Only the leader invites a worker: %s.", name,
            report.text);
    return revision_end(&revision);
}

static void
print_backup_json(const struct conf *conf, const struct conf_backend *backup, struct json *json)
{
    json_open(json, NULL, '{');
    json_text(json, "name", backup->name);
    json_text(json, "backend", backup->kind);
    json_text(json, "place", backup_has_worker(backup) ? "" : backup->place);
    if (backup_has_worker(backup))
        json_nothing(json, "keep_days");
    else
        json_number(json, "keep_days", backup->keep_days);
    json_flag(json, "encrypted", conf->encrypts && backup->is_encrypted);
    json_close(json, '}');
}

/* Only a worker knows its directory and its term. */
static void
print_backup(const struct conf *conf, const struct conf_backend *backup)
{
    char days[TEXT_FIELD_BYTES];

    text_line(stdout, "%-12s %-8s %9s  %-10s %s", backup->name, backup->kind,
        backup_has_worker(backup) ? "-" : text_count(backup->keep_days, days),
        conf->encrypts && backup->is_encrypted ? "yes" : "no",
        backup_has_worker(backup) ? "at a worker; see knarr worker list" : backup->place);
}

enum exit_code
run_list_backups(struct call *call)
{
    struct conf *conf = call_conf(true);
    struct json json = { stdout, false };

    (void) call;
    if (!conf)
        return EXIT_USAGE;
    if (options.json)
        json_open(&json, NULL, '[');
    else if (conf->backup_count == 0)
        text_advice(stdout,
            "There is no backup. To add a backup: knarr backup add disk NAME DIRECTORY");
    else
        puts("BACKUP       BACKEND  KEEP DAYS  ENCRYPTED  PLACE");
    for (size_t b = 0; b < conf->backup_count; b++)
        if (options.json && !conf->backups[b].is_standby)
            print_backup_json(conf, &conf->backups[b], &json);
        else if (!conf->backups[b].is_standby)
            print_backup(conf, &conf->backups[b]);
    if (options.json) {
        json_close(&json, ']');
        json_end(&json);
    }
    conf_free(&conf);
    return EXIT_DONE;
}

static bool
find_backup(void *context, const struct knarr_backup_status *status)
{
    const char **name = context;

    if (*name && strcmp(*name, status->backup) == 0 && strcmp(status->kind, "standby") != 0)
        *name = NULL;
    return true;
}

static bool
server_has_backup(struct revision *revision, const char *name)
{
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (revision->server.knarr)
        knarr_status(revision->server.knarr, NULL, NULL, find_backup, NULL, &name, &result);
    knarr_result_clear(&result);
    return !name;
}

static void
remove_item(struct revision *revision, const struct conf_backend *backup)
{
    const size_t b = (size_t) (backup - revision->conf->backups);
    char key[ITEM_KEY_BYTES];

    for (size_t rule = 0; rule < revision->conf->redirect_count && revision->code == EXIT_DONE;
         rule++)
        if (revision->conf->redirect_targets[rule].set >> b & 1)
            revision->code =
                call_failed("a rule redirects files to '%s'. First give the rule another target, "
                            "or remove the rule: knarr config unset 'storage.agfs.redirects[%zu]'",
                    backup->name, rule);
    snprintf(key, sizeof key, KEY_BACKUPS "[%zu]", b);
    revision_edit(revision, key, NULL);
}

/*
 * Remove a backup from ov.conf.  --lost also accepts a backup that only the server still has, after
 * a refused reload.
 */
enum exit_code
run_remove_backup(struct call *call)
{
    const char *name = call->arguments[0];
    struct revision revision;

    if (!revision_begin(&revision))
        return revision_end(&revision);
    revision.lost = is_lost ? name : NULL;
    revision.is_forced = is_forced || is_lost;
    if (conf_find_backup(revision.conf, name))
        remove_item(&revision, conf_find_backup(revision.conf, name));
    else if (!is_lost || !server_has_backup(&revision, name))
        revision.code = call_failed("the configuration has no backup '%s'", name);
    if (revision_check(&revision) && !revision.server.knarr && !is_lost)
        check_backup(&revision, name);
    if (revision_apply(&revision))
        text_line(stdout, "Removed the backup '%s'. No file was deleted there.%s", name,
            conf_durable_receivers(revision.conf) ? "" : " Your files now have no backup.");
    return revision_end(&revision);
}

/* ---- single settings ------------------------------------------------------------------------- */

/* Expand "knarr.KEY" and "backup.NAME.KEY".  A name may have dots, so the longest name counts. */
static char *
full_key(const struct conf *conf, const char *key)
{
    const char *name = strchrnul(key, '.') + 1;
    size_t length;

    if (view_begins(view_of(key), "knarr."))
        return memory_print(KEY_KNARR ".%s", name);
    if (!view_begins(view_of(key), "backup."))
        return memory_print("%s", key);
    length = strcspn(name, ".");
    for (size_t b = 0; b < conf->backup_count; b++) {
        const char *known = conf->backups[b].name;

        if (strlen(known) > length && view_begins(view_of(name), known) &&
            name[strlen(known)] == '.')
            length = strlen(known);
    }
    return memory_print(KEY_BACKUPS "['%.*s']%s", (int) length, name, name + length);
}

/*
 * Set a value from the command line: JSON, a plain text, or "-" for standard input.  A '$' stays a
 * variable.
 */
static void
set_word(struct revision *revision, const char *key, const char *word)
{
    json_t *parsed = json_loads(word, JSON_DECODE_ANY, NULL), *text = json_string(word);
    char *quoted = json_dumps(text, JSON_ENCODE_ANY);

    if (strcmp(word, "-") == 0)
        revision_ask(revision, key, "Value (not shown): ");
    else
        revision_edit(revision, key, parsed || !quoted ? word : quoted);
    free(quoted);
    json_decref(text);
    json_decref(parsed);
}

static enum exit_code
change_settings(const struct call *call, bool has_values)
{
    struct revision revision;
    struct conf *old = revision_begin(&revision) ? conf_hold(revision.conf) : NULL;
    bool has_rule = false;

    for (int i = 0; old && i < call->count; i += 1 + has_values) {
        char *key = full_key(old, call->arguments[i]);

        has_rule |= config_is_rule(key);
        if (has_values)
            set_word(&revision, key, call->arguments[i + 1]);
        else
            revision_edit(&revision, key, NULL);
        free(key);
    }
    if (revision_check(&revision))
        revision.code = watch_check_new_folders(&revision, old);
    for (size_t b = 0; old && b < old->backup_count && revision.code == EXIT_DONE; b++)
        if (!revision.server.knarr && !conf_find_backup(revision.conf, old->backups[b].name))
            check_backup(&revision, old->backups[b].name);
    if (watch_apply(&revision, old, NULL))
        text_line(stdout, "Changed %s.", revision.conf->file);
    if (revision.code == EXIT_DONE && revision.conf->ignored.length > old->ignored.length)
        call_notice("knarr leaves these settings to OpenViking: %s", revision.conf->ignored.at);
    if (revision.code == EXIT_DONE && has_rule)
        config_advise_apply();
    conf_free(&old);
    return revision_end(&revision);
}

enum exit_code
run_config_set(struct call *call)
{
    return call->count % 2 ? call_usage(call, "each setting needs a value")
                           : change_settings(call, true);
}

enum exit_code
run_config_unset(struct call *call)
{
    return change_settings(call, false);
}

const struct poptOption config_set_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0, "let newly excluded files leave a folder's copy",
        NULL },
    POPT_TABLEEND,
};

const struct poptOption add_disk_options[] = {
    { "keep-days", 0, POPT_ARG_STRING, &keep_days, 0,
        "keep deleted and overwritten files; default: 30", "DAYS" },
    POPT_TABLEEND,
};

const struct poptOption add_s3_options[] = {
    { "s3-endpoint", 0, POPT_ARG_STRING, &s3_endpoint, 0,
        "the address of the S3 service; default: AWS", "URL" },
    { "region", 0, POPT_ARG_STRING, &region, 0, "default: us-east-1", "REGION" },
    { "access-key", 0, POPT_ARG_STRING, &access_key, 0,
        "the secret key follows on standard input; default: the keys of the AWS tools", "ID" },
    { "rclone", 0, POPT_ARG_NONE, &is_rclone, 0, "the service is rclone serve s3", NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) add_disk_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct poptOption add_region_options[] = {
    { "port", 0, POPT_ARG_INT, &port, 0,
        "for workers, if the server has no such port yet; default: 1935", "PORT" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) invite_options, 0, NULL, NULL },
    POPT_TABLEEND,
};

const struct poptOption remove_backup_options[] = {
    { "force", 0, POPT_ARG_NONE, &is_forced, 0,
        "also if all other backups exclude some files of this backup", NULL },
    { "lost", 0, POPT_ARG_NONE, &is_lost, 0,
        "give up the redirected files that only this backup has", NULL },
    POPT_TABLEEND,
};
