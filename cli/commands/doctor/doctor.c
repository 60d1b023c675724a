#include "cli/commands/doctor/doctor.h"

#include "actors/server/keyring.h"
#include "actors/server/places/child.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/url.h"
#include "base/system/mount.h"
#include "base/system/rights.h"
#include "cli/commands/cluster/leader.h"
#include "cli/commands/commands.h"
#include "cli/commands/doctor/doctor_checks.h"
#include "cli/knarrd/notify/notifier.h"
#include "cli/line/line.h"
#include "cli/line/options.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "conf/places.h"
#include "conf/service.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum { WORKSPACE_MS = 10000 };

static const char config_remedy[] =
    "correct these settings; ov.conf(5) and docs/reference/configuration.md have the values";

/* List all problems, one per line. */
static char *
list_problems(const struct conf_problems *problems)
{
    char *list = memory_copy("", 0);

    for (size_t i = 0; i < problems->count; i++) {
        char *line = conf_problem_line(&problems->at[i], problems->file);
        char *longer = memory_print("%s\n%s", list, line);

        free(line);
        free(list);
        list = longer;
    }
    return list;
}

static struct conf *
check_config(const char *named, struct checks *checks)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;
    enum outcome outcome = conf_load(&conf, named, &problems);
    char *list = list_problems(&problems);

    if (outcome != DONE)
        checks_fail(checks, "Config", config_remedy, "%zu problem(s)%s", problems.count, list);
    else if (problems.count > 0)
        checks_warn(checks, "Config", config_remedy, "%s, with %zu warning(s)%s", problems.file,
            problems.count, list);
    else
        checks_pass(checks, "Config", "%s", problems.file);
    if (conf && conf->ignored.length > 0)
        checks_pass(checks, "Ignored", "knarr leaves these settings to OpenViking: %s",
            conf->ignored.at);
    free(list);
    conf_problems_free(&problems);
    return conf;
}

static void
check_secrets(const struct conf *conf, const char *label, struct checks *checks)
{
    char *remedy = mount_is_read_only(conf->file)
        ? memory_print(RIGHTS_AT_SOURCE)
        : memory_print(CMD "chmod o-r %s" CMD_END, shell_word(conf->file).text);

    if (conf_exposes_secrets(conf))
        checks_warn(checks, label, remedy, "every user can read %s, with the secrets in %s",
            conf->file, conf->secrets.at);
    free(remedy);
}

/* The ov.conf of an OpenViking on knarr has the key to all of OpenViking's files. */
static void
check_secrets_of_openviking(const char *file, struct checks *checks)
{
    struct conf_problems ignored = { 0 };
    struct conf *conf = NULL;

    if (conf_load_openviking(&conf, file, &ignored) == DONE)
        check_secrets(conf, "OpenViking config mode", checks);
    conf_problems_free(&ignored);
    conf_free(&conf);
}

/*
 * A read rule on a worker looks like a way to serve a region, but clients talk only to the server.
 * A worker at a socket file is on this machine, and has no link.
 */
static void
check_read_rule(const struct conf *conf, const struct conf_backend *backup, struct checks *checks)
{
    char *label, *setting, *remedy;

    if (!backup_has_worker(backup) || !backup->serves_reads ||
        strncmp(conf->worker_endpoint, "tcp://", 6) != 0)
        return;
    label = memory_print("Backup %s reads", backup->name);
    setting = memory_print("backup.%s.operations", backup->name);
    remedy = memory_print("for faster reads, put the rule on a disk or a memory cache at the "
                          "server. To remove this one%s: " CMD "knarr config unset %s" CMD_END,
        backup->receives ? "" : ", and let the backup receive writes instead",
        shell_word(setting).text);
    checks_warn(checks, label, remedy,
        "the read rule sends each read over the link to the worker, even for a client in its "
        "region, because only the server answers clients");
    free(remedy);
    free(setting);
    free(label);
}

/*
 * Stat the workspace.  Runs in a child process, because the workspace may hang.  All later checks
 * need the workspace.
 */
static bool
stat_workspace(void *context)
{
    const struct conf *conf = context;
    struct stat found;

    return disk->statat(AT_FDCWD, conf->workspace, &found) == 0;
}

static bool
probe_workspace(struct conf *conf, struct checks *checks)
{
    struct child child = { .timeout_ms = WORKSPACE_MS };

    child_start(&child, stat_workspace, conf);
    children_receive(&child, 1, checks_on_line, checks);
    if (child.end == CHILD_TIMED_OUT)
        checks_fail(checks, "Workspace", remedy_of(CAUSE_TIMEOUT),
            "%s does not answer: timeout after %d s", conf->workspace, WORKSPACE_MS / 1000);
    return child.end != CHILD_TIMED_OUT;
}

static void
check_all(const struct conf *conf, struct checks *checks)
{
    struct doctor *doctor = memory_new(sizeof *doctor);

    doctor->conf = conf;
    doctor->checks = checks;
    doctor->lock = -1;
    doctor->directory = memory_print("%s/.knarr", conf->workspace);
    doctor->results = child_share((BACKUPS_MAX + 1) * sizeof *doctor->results);
    doctor_check_system(doctor);
    doctor_check_workspace(doctor);
    doctor_check_journal(doctor);
    doctor_check_catalog(doctor);
    doctor_check_endpoints(doctor);
    if (doctor->is_running)
        doctor_check_health(conf, checks);
    else
        doctor_check_start(doctor);
    doctor_check_places(doctor);
    doctor_check_disk(doctor);
    release_workspace(doctor);
    free(doctor->known);
    free(doctor->directory);
    free(doctor);
}

/* Fetch the root key.  Without the root key, encrypted places cannot be checked. */
static bool
check_key(struct conf *conf, struct checks *checks)
{
    struct report report;

    if (keyring_fetch(conf, &report) != DONE) {
        checks_fail(checks, "Root key",
            "check that Vault runs and is unsealed, and that the token may read the secret and "
            "decrypt",
            "%s", report.text);
        return false;
    }
    if (conf->keys && conf->key_provider == KEY_VAULT)
        checks_pass(checks, "Root key", "Vault at %s has it", url_public(conf->vault.address).text);
    return true;
}

/*
 * Print only the server's verdict.  A member of the server's group may use the socket, but neither
 * the places nor the keys.
 */
static void
check_as_client(const struct conf *conf, struct checks *checks)
{
    checks_warn(checks, "Workspace", "for all checks, run: " CMD "knarr doctor" CMD_END,
        "%s belongs to another user, so only the server's own status follows", conf->workspace);
    doctor_check_health(conf, checks);
}

/*
 * Become the server's user, and run the checks.  Root may do everything, so only the rights of the
 * server's user are worth a check.
 */
static void
check_as_owner(struct conf *conf, struct checks *checks)
{
    struct report report;

    if (places_has_other_owner(conf->workspace))
        check_as_client(conf, checks);
    else if (owner_become(conf, false, &report) != DONE)
        checks_fail(checks, "Workspace", "as the server's user, run " CMD "knarr doctor" CMD_END,
            "%s", report.text);
    else if (check_key(conf, checks))
        check_all(conf, checks);
}

static void
check_cluster(const struct conf_cluster *cluster, struct checks *checks)
{
    struct report report;

    if (cluster_check(cluster, &report) == DONE)
        checks_pass(checks, "etcd", "answers: %s", report.text);
    else
        checks_fail(checks, "etcd", "start etcd, and check the section cluster in ov.conf", "%s",
            report.text);
}

bool
doctor_run(const char *config, bool is_json)
{
    struct checks checks;
    struct conf *conf;

    checks_begin(&checks, is_json);
    conf = check_config(config, &checks);
    line_warn_of_server_alias(conf);
    if (conf) {
        service_set_reader(FOR_CALLER, conf->file, conf->workspace);
        check_secrets(conf, "Config mode", &checks);
    }
    for (size_t i = 0; conf && i < conf->backup_count; i++)
        check_read_rule(conf, &conf->backups[i], &checks);
    if (conf && conf->openviking_config)
        check_secrets_of_openviking(conf->openviking_config, &checks);
    if (conf && conf->cluster.name)
        check_cluster(&conf->cluster, &checks);
    if (conf && probe_workspace(conf, &checks))
        check_as_owner(conf, &checks);
    conf_free(&conf);
    return checks_end(&checks);
}

static int tests_notification;

static enum exit_code
send_test_message(void)
{
    enum exit_code code;
    struct conf *conf = admin_load(options.config, false, &code);
    struct report report;

    if (conf) {
        service_set_reader(FOR_CALLER, conf->file, conf->workspace);
        code = admin_end(notifier_test(conf, &report), &report);
    }
    conf_free(&conf);
    return code;
}

enum exit_code
run_doctor(struct call *call)
{
    if (tests_notification && options.json)
        return call_usage(call, "--notify only sends a message, so it takes no --json");
    if (tests_notification)
        return send_test_message();
    return doctor_run(options.config, options.json) ? EXIT_DONE : EXIT_FAILED;
}

const struct poptOption doctor_options[] = {
    { "notify", 0, POPT_ARG_NONE, &tests_notification, 0,
        "instead of the checks, send a test message to the notify_url of ov.conf", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
