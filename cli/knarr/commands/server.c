/*
 * server - commands about the server itself, such as health and reload, and commands for the
 * server's program, such as doctor and plan.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/program.h"
#include "cli/knarr/call.h"
#include "cli/knarr/commands/client_keys.h"
#include "cli/knarr/commands/restore.h"
#include "cli/knarr/commands/verify.h"
#include "cli/knarr/config/config.h"
#include "cli/knarr/encrypt/encrypt.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/json.h"
#include "cli/knarr/output/text.h"
#include "cli/knarr/watch/commands.h"
#include "cli/knarr/workers/workers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define SERVER "knarrd"

enum { POLL_MS = 100 }; /* between two requests for the progress */

/* ---- reload ---------------------------------------------------------------------------------- */

/*
 * The output of a reload, and its counts.
 *
 *     {"findings":[{"what":..., "path":..., "from":..., "to":...}, ...], "status":"done"}
 *
 * The status comes last.  After "restart", "wrong" and "refused", the old configuration stays in
 * use.
 */

struct reload_output {
    struct json json;
    size_t changes, restarts, problems;
    bool has_rule;
};

static void
count(struct reload_output *output, const char *what)
{
    output->changes += strcmp(what, "changed") == 0;
    output->restarts += strcmp(what, "restart") == 0;
    output->problems += strcmp(what, "problem") == 0;
}

static bool
print_reload_item(void *context, const struct knarr_reload_item *item)
{
    struct reload_output *output = context;

    count(output, item->what);
    output->has_rule |= !*item->text && config_is_rule(item->path);
    if (*item->text)
        text_line(stdout, "%s", item->text);
    else
        text_line(stdout, "%-8s  %s: %s -> %s", item->what, item->path,
            *item->from ? item->from : "-", *item->to ? item->to : "-");
    return true;
}

static bool
print_reload_item_json(void *context, const struct knarr_reload_item *item)
{
    struct reload_output *output = context;
    struct json *json = &output->json;

    count(output, item->what);
    json_open(json, NULL, '{');
    json_text(json, "what", item->what);
    json_text(json, "path", item->path);
    if (*item->text) {
        json_text(json, "text", item->text);
    } else {
        json_text(json, "from", item->from);
        json_text(json, "to", item->to);
    }
    json_close(json, '}');
    return true;
}

static enum exit_code
print_reload_result(const struct reload_output *output)
{
    if (output->problems > 0)
        call_failed("the configuration is wrong; nothing was changed");
    else if (output->restarts > 0)
        call_failed("this needs a restart of the server; nothing was changed");
    else if (output->changes == 0 && !options.json)
        puts("nothing is different");
    return output->problems > 0 ? EXIT_USAGE : output->restarts > 0 ? EXIT_FAILED : EXIT_DONE;
}

static const char *
status_of(const struct reload_output *output)
{
    return output->problems > 0 ? "wrong" : output->restarts > 0 ? "restart" : "done";
}

static enum exit_code
run_reload(struct call *call)
{
    struct reload_output output = { .json = { stdout, false } };
    const bool warns = !options.endpoint && !options.json;
    struct knarr_result result;
    enum exit_code code;

    call->is_for_own_node = true; /* each node reads its own ov.conf */
    if (!call_connect(call))
        return call->status;
    if (options.json) {
        json_open(&output.json, NULL, '{');
        json_open(&output.json, "findings", '[');
    }
    knarr_reload(call->knarr, options.json ? print_reload_item_json : print_reload_item, &output,
        &result);
    code = result.outcome == KNARR_DONE ? print_reload_result(&output) : call_refused(&result);
    if (options.json) {
        json_close(&output.json, ']');
        json_text(&output.json, "status",
            result.outcome == KNARR_DONE ? status_of(&output) : "refused");
        json_close(&output.json, '}');
        json_end(&output.json);
    }
    if (warns && code == EXIT_DONE)
        config_warn_of_disks(NULL);
    if (output.has_rule && code == EXIT_DONE)
        config_advise_apply();
    knarr_result_clear(&result);
    return code;
}

/* ---- the other commands ---------------------------------------------------------------------- */

static void
print_health(const struct knarr *knarr, uint64_t spent_ns)
{
    struct json json = { stdout, false };

    if (options.json) {
        json_open(&json, NULL, '{');
        json_text(&json, "status", "ok");
        json_flag(&json, "healthy", true);
        json_text(&json, "version", knarr_server(knarr));
        json_text(&json, "endpoint", options.endpoint);
        json_number(&json, "round_trip_us", spent_ns / 1000);
        json_close(&json, '}');
        json_end(&json);
        return;
    }
    text_line(stdout, "%s at %s answers in %.3f ms", knarr_server(knarr), options.endpoint,
        (double) spent_ns / 1e6);
}

static enum exit_code
run_health(struct call *call)
{
    struct knarr_result result;
    uint64_t began_ns;

    if (!call_connect(call))
        return call->status;
    began_ns = clock_ns();
    if (knarr_ping(call->knarr, &result) == KNARR_DONE)
        print_health(call->knarr, clock_ns() - began_ns);
    return call_end(&result);
}

char *
call_find_server(void)
{
    char *path = program_beside(SERVER);

    if (access(path, X_OK) == 0)
        return path;
    free(path);
    return memory_copy(SERVER, strlen(SERVER));
}

/* Replace this process by the server's program, which alone can open backends. */
enum exit_code
exec_server(struct call *call)
{
    char **arguments = memory_new(((size_t) call->count + 6) * sizeof *arguments);
    char *server = call_find_server(), option[] = "--config";
    char *name = memory_print("%s", call->command->name), *rest = name;
    size_t count = 0;

    arguments[count++] = server;
    arguments[count++] = strsep(&rest, " ");
    if (rest) /* "key init" */
        arguments[count++] = rest;
    if (options.config) {
        arguments[count++] = option;
        arguments[count++] = options.config;
    }
    for (int i = 0; i < call->count; i++)
        arguments[count++] = (char *) (uintptr_t) call->arguments[i];
    execvp(server, arguments);
    call_failed("the program %s cannot be started: %s", server, strerror(errno));
    free(server);
    free(name);
    free(arguments);
    return EXIT_FAILED;
}

static bool
note_backup(void *name, const struct knarr_backup_status *status)
{
    const char **wanted = name;

    if (*wanted && strcmp(*wanted, status->backup) == 0)
        *wanted = NULL;
    return true;
}

/* Find the folder with this directory or URI. A backup with the same name comes first. */
static const struct folder *
find_folder(struct knarr *knarr, const char *name, struct folders *folders)
{
    struct knarr_result result;

    if (folders_ask(knarr, NULL, FOLDER_LIST, folders, &result) == KNARR_DONE && folders->count > 0)
        knarr_status(knarr, NULL, NULL, note_backup, NULL, &name, &result);
    knarr_result_clear(&result);
    for (size_t i = 0; name && i < folders->count; i++)
        if (watch_is_named(name, folders->at[i].directory, folders->at[i].uri))
            return &folders->at[i];
    return NULL;
}

static enum exit_code
accept_backup(struct knarr *knarr, const char *name, bool is_forced)
{
    struct knarr_result result;

    if (knarr_accept(knarr, name, is_forced, &result) == KNARR_DONE)
        text_advice(stdout,
            "Accepted '%s'. The backup now gets the files that it lacks; see knarr status", name);
    return call_end(&result);
}

/*
 * Accept a new disk or bucket, or the losses of a folder.  A running server accepts a backup itself.
 * The server's program handles the primary, and all places without a server.
 */
static enum exit_code
run_accept(struct call *call)
{
    struct folders folders = { NULL, 0 };
    const struct folder *folder;
    const char *name = NULL;
    bool is_forced = false, is_confirmed = false;
    enum exit_code code;

    for (int i = 0; i < call->count; i++)
        if (strcmp(call->arguments[i], "--force") == 0)
            is_forced = true;
        else if (strcmp(call->arguments[i], "--yes") == 0)
            is_confirmed = true;
        else
            name = call->arguments[i];
    if (!name || call->count != 1 + is_forced + is_confirmed)
        return call_usage(call,
            "accept takes the name of a backup, 'primary', or a watched folder");
    if (!is_confirmed && !strchr(name, '/') && (strcmp(name, "primary") == 0 || !call_has_server()))
        return exec_server(call);
    if (!call_connect(call))
        return call->status;
    folder = find_folder(call->knarr, name, &folders);
    code = folder ? watch_accept(call->knarr, folder, is_confirmed)
                  : accept_backup(call->knarr, name, is_forced);
    folders_fini(&folders);
    return code;
}

static void
print_arranged(const struct knarr_result *result)
{
    struct json json = { stdout, false };

    if (!options.json) {
        if (result->is_busy) /* the first answer comes before the server has checked any file */
            text_advice(stdout,
                "files and copies are moved in the background; to wait: knarr plan --apply --wait");
        else
            printf("%" PRIu64
                   " files and copies were not where the rules put them, and are moved\n",
                result->count);
        return;
    }
    json_open(&json, NULL, '{');
    json_text(&json, "status", result->is_busy ? "moving" : "done");
    json_number(&json, "moved", result->count);
    json_close(&json, '}');
    json_end(&json);
}

static enum exit_code
run_arrange(struct call *call)
{
    const struct timespec pause = { .tv_nsec = POLL_MS * 1000000 };
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    knarr_arrange(call->knarr, true, &result);
    while (result.outcome == KNARR_DONE && result.is_busy && options.wait) {
        knarr_result_clear(&result);
        nanosleep(&pause, NULL);
        knarr_arrange(call->knarr, false, &result);
    }
    if (result.outcome == KNARR_DONE)
        print_arranged(&result);
    return call_end(&result);
}

static const struct poptOption arrange_options[] = {
    { "wait", 0, POPT_ARG_NONE, &options.wait, 0, "return when all files are moved", NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption drill_options[] = {
    { "all", 0, POPT_ARG_NONE, &options.all, 0, "read every file, not a sample", NULL },
    { "key", 0, POPT_ARG_STRING, &options.key_copy, 0,
        "also test your copy of the root key; - reads the key from standard input", "COPY" },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};

static const struct poptOption no_options[] = { POPT_TABLEEND };

const struct command server_commands[] = {
    { "init",
        "[--dir DIR] [--disk DIR] [--bucket S3PATH] [--s3-endpoint URL] [--region REGION] "
        "[--access-key ID] [--port PORT] [--openviking FILE] [--undo] [--new-index]",
        "Write a first configuration; without options, ask for a directory and backups.",
        no_options, 0, -1, exec_server },
    { "health", "", "Check that the server answers.", json_option, 0, 0, run_health },
    { "ping", "", "The same as health.", json_option, 0, 0, run_health },
    { "reload", "", "Apply the changes of the configuration to the running server.", json_option, 0,
        0, run_reload },
    { "config set", "SETTING VALUE",
        "Change settings in ov.conf, and reload. The value - is read from standard input.",
        config_set_options, 2, MANY, run_config_set },
    { "config unset", "SETTING", "Remove settings from ov.conf, and reload.", no_options, 1, MANY,
        run_config_unset },
    { "doctor", "[--json]", "Check the configuration, and test the primary and every backup.",
        no_options, 0, -1, exec_server },
    { "verify", "", "Let the server compare the primary and every backup with the catalog.",
        verify_options, 0, 0, run_verify },
    { "adopt", "[URI]",
        "Take the files that another program added or changed on the primary as changes.",
        json_option, 0, 1, run_adopt },
    { "restore",
        "[NAME] [URI] [--whole | --unlisted] [--unverified] [--pause-others] [--json] | [NAME] "
        "[URI] --at TIME [--overwrite] "
        "[--dry-run] [--from BACKUP] | --from PLACE [--key FILE | --vault] [--to DIR [PATH] | "
        "--dir "
        "DIR] [--port PORT] [--s3-endpoint URL] [--region REGION] [--access-key ID] "
        "[--vault-settings JSON] [--trust-kit]",
        "Bring back lost files, the files of an earlier time, or a whole server on a new machine.",
        no_options, 0, -1, run_restore },
    { "promote", "NAME [WORKER.conf] [--whole] [--at TIME] [--json]",
        "Replace a lost server by this machine, which has the backup NAME.", no_options, 0, -1,
        exec_server },
    { "drill", "[NAME]", "Verify that a restore would work, without touching the primary.",
        drill_options, 0, 1, run_drill },
    { "cluster init",
        "NODE... --etcd URLS [--etcd-ca FILE] [--etcd-cert FILE] [--etcd-key FILE] [--name NAME] "
        "[--node NAME] [--dir DIR] [--port PORT]",
        "Make this machine the first node of a cluster, and invite the other nodes.", no_options, 0,
        -1, exec_server },
    { "cluster invite", "NODE", "Print the command that makes a new machine this node.", no_options,
        0, -1, exec_server },
    { "cluster join", "LINE [--dir DIR] [--port PORT]",
        "Make this machine a node, with the settings and the keys of the leader.", no_options, 0,
        -1, exec_server },
    { "cluster", "[switch NODE | promote [NODE] [--accept-loss]] [--json]",
        "Show the nodes of a cluster, or choose another leader.", no_options, 0, -1, exec_server },
    { "notify test", "", "Send a test message to notify_url.", no_options, 0, -1, exec_server },
    { "export", "", "Prepare the workspace for OpenViking of any version; stop the server first.",
        no_options, 0, 0, exec_server },
    { "accept", "NAME|primary [--force] | DIR [--yes]",
        "Use a new or changed disk or bucket; or list and accept the losses of a watched folder.",
        no_options, 0, -1, run_accept },
    { "backup add disk", "NEW DIR", "Add a backup in a new or empty directory on another disk.",
        add_disk_options, 2, 2, run_add_disk },
    { "backup add s3", "NEW BUCKET/PREFIX", "Add a backup in an S3 bucket.", add_s3_options, 2, 2,
        run_add_s3 },
    { "backup add region", "NEW", "Add a backup on another machine, and print its invitation.",
        add_region_options, 1, 1, run_add_region },
    { "backup list", "", "Print the backups of ov.conf: place, days of versions, encryption.",
        json_option, 0, 0, run_list_backups },
    { "backup remove", "NAME", "Stop using a backup; deletes no file there.", remove_backup_options,
        1, 1, run_remove_backup },
    { "backup rename", "OLD NEW", "Record the new name of a backup; stop the server first.",
        no_options, 0, -1, exec_server },
    { "backup accept", "NAME [--force]", "The same as accept, without a running server.",
        no_options, 0, -1, exec_server },
    { "encrypt", "", "Turn encryption on, and encrypt the existing files on all places.",
        encrypt_options, 0, 0, run_encrypt },
    { "key init", "", "Create the root key for encryption.", no_options, 0, -1, exec_server },
    { "key rotate", "", "Replace the root key; a running server gives all files the new key.",
        no_options, 0, 0, run_key_rotate },
    { "key audit", "", "Count the files of each root key.", json_option, 0, 0, run_key_audit },
    { "keygen", "FILE", "Make a pair of keys for encrypted connections: FILE and FILE_secret.",
        no_options, 1, 1, run_keygen },
    { "worker invite", "BACKUP", "Print a line for 'knarr-worker join' on another machine.",
        invite_options, 1, 1, run_worker_invite },
    { "worker allow", "BACKUP KEY",
        "Allow one more worker to keep a backup; KEY is its public key, or the key's file.",
        no_options, 2, 2, run_worker_allow },
    { "worker revoke", "BACKUP [KEY]",
        "Take a backup away from the worker with this key; without a key, from all workers.",
        no_options, 1, 2, run_worker_revoke },
    { "worker list", "[BACKUP]", "Print workers: last contact, address, version and key.",
        json_option, 0, 1, run_worker_list },
    { "plan --apply", "", "Apply the current redirects and excludes to the existing files.",
        arrange_options, 0, 0, run_arrange },
    { "plan", "NEW.conf [--json]",
        "Preview another configuration; after a reload, see plan --apply.", no_options, 0, -1,
        exec_server },
    { NULL, NULL, NULL, NULL, 0, 0, NULL },
};
