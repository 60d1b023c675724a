#include "cli/knarrd/doctor/doctor.h"

#include "actors/server/keyring.h"
#include "actors/server/places/child.h"
#include "base/disk.h"
#include "base/memory.h"
#include "cli/knarrd/cluster.h"
#include "cli/knarrd/doctor/doctor_checks.h"
#include "cli/knarrd/owner.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum { WORKSPACE_MS = 10000 };

static const char config_fix[] =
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
look_at_config(const char *named, struct checks *checks)
{
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;
    enum outcome outcome = conf_load(&conf, named, &problems);
    char *list = list_problems(&problems);

    if (outcome != DONE)
        check_fail(checks, "Config", config_fix, "%zu problem(s)%s", problems.count, list);
    else if (problems.count > 0)
        check_warn(checks, "Config", config_fix, "%s, with %zu warning(s)%s", problems.file,
            problems.count, list);
    else
        check_pass(checks, "Config", "%s", problems.file);
    free(list);
    conf_problems_free(&problems);
    return conf;
}

/*
 * Stat the workspace.  Runs in a child process, because the workspace may hang.  All later checks
 * need the workspace.
 */
static bool
look_there(void *context)
{
    const struct conf *conf = context;
    struct stat found;

    return disk->statat(AT_FDCWD, conf->workspace, &found) == 0;
}

static bool
look_for_workspace(struct conf *conf, struct checks *checks)
{
    struct child child = { .timeout_ms = WORKSPACE_MS };

    child_start(&child, look_there, conf);
    children_receive(&child, 1, checks_on_line, checks);
    if (child.end == CHILD_TIMED_OUT)
        check_fail(checks, "Workspace", fix_of(CAUSE_TIMEOUT),
            "%s does not answer: it was given up after %d s", conf->workspace, WORKSPACE_MS / 1000);
    return child.end != CHILD_TIMED_OUT;
}

static void
look_at_all(const struct conf *conf, struct checks *checks)
{
    struct patient *patient = memory_new(sizeof *patient);

    patient->conf = conf;
    patient->checks = checks;
    patient->lock = -1;
    patient->directory = memory_print("%s/.knarr", conf->workspace);
    patient->sights = child_share((BACKUPS_MAX + 1) * sizeof *patient->sights);
    look_at_system(patient);
    look_at_workspace(patient);
    look_at_journal(patient);
    look_at_catalog(patient);
    look_at_endpoints(patient);
    if (patient->is_running)
        look_at_health(conf, checks);
    else
        look_at_start(patient);
    look_at_places(patient);
    look_at_disk(patient);
    release_workspace(patient);
    free(patient->known);
    free(patient->directory);
    free(patient);
}

/* Fetch the root key.  Without the root key, encrypted places cannot be checked. */
static bool
look_at_key(struct conf *conf, struct checks *checks)
{
    struct report report;

    if (keyring_fetch(conf, &report) != DONE) {
        check_fail(checks, "Root key",
            "see that Vault runs and is unsealed, and that the token may read the secret and "
            "decrypt",
            "%s", report.text);
        return false;
    }
    if (conf->keys && conf->key_provider == KEY_VAULT)
        check_pass(checks, "Root key", "Vault at %s has it", conf->vault.address);
    return true;
}

/*
 * Print only the server's verdict.  A member of the server's group may use the socket, but neither
 * the places nor the keys.
 */
static void
look_as_client(const struct conf *conf, struct checks *checks)
{
    check_warn(checks, "Workspace", "for all checks, run: sudo knarr doctor",
        "%s belongs to another user, so only the server's findings follow", conf->workspace);
    look_at_health(conf, checks);
}

/*
 * Become the server's user, and run the checks.  Root may do everything, so only the rights of the
 * server's user are worth a check.
 */
static void
look_as_owner(struct conf *conf, struct checks *checks)
{
    struct report report;

    if (places_has_other_owner(conf->workspace))
        look_as_client(conf, checks);
    else if (owner_become(conf, false, &report) != DONE)
        check_fail(checks, "Workspace", "run knarr doctor as the server's user", "%s", report.text);
    else if (look_at_key(conf, checks))
        look_at_all(conf, checks);
}

static void
look_at_cluster(const struct conf_cluster *cluster, struct checks *checks)
{
    struct report report;

    if (cluster_check(cluster, &report) == DONE)
        check_pass(checks, "etcd", "answers: %s", report.text);
    else
        check_fail(checks, "etcd", "start etcd, and check the section cluster in ov.conf", "%s",
            report.text);
}

bool
doctor(const char *config, bool is_json)
{
    struct checks checks;
    struct conf *conf;

    checks_begin(&checks, is_json);
    conf = look_at_config(config, &checks);
    if (conf && conf->cluster.name)
        look_at_cluster(&conf->cluster, &checks);
    if (conf && look_for_workspace(conf, &checks))
        look_as_owner(conf, &checks);
    conf_free(&conf);
    return checks_end(&checks);
}
