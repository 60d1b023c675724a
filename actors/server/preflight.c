#include "actors/server/preflight.h"

#include "actors/policy/rules.h"
#include "actors/server/keyring.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/primary.h"
#include "actors/server/server.h"
#include "base/memory.h"
#include "base/system/socket_file.h"

#include <errno.h>
#include <unistd.h>

/* Check that the server may create files in a directory. Takes the path. */
static enum outcome
check_directory(char *take_path, bool is_made_by_start, struct report *report)
{
    const bool is_usable =
        access(take_path, W_OK | X_OK) == 0 || (errno == ENOENT && is_made_by_start);

    if (!is_usable)
        report_errno_at(report, errno, take_path, "cannot create files in %.200s", take_path);
    free(take_path);
    return is_usable ? DONE : REFUSED;
}

/* Check the path of a Unix socket. A start makes only the directories up to `own`. */
static enum outcome
check_socket(const char *endpoint, const char *own, struct report *report)
{
    struct view parent;

    if (!endpoint || !view_begins(view_of(endpoint), "ipc:///"))
        return DONE;
    if (!socket_file_may_bind(endpoint))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "cannot listen at %.200s: a file that is not a socket is in the way", endpoint);
    parent = path_parent(view_of(endpoint + strlen("ipc://")));
    return check_directory(view_dup(parent),
        view_is(parent, own) || path_is_under(view_of(own), parent), report);
}

/* Check the permissions that a start finds out by trying. `own` is {workspace}/.knarr. */
static enum outcome
check_permissions(const struct conf *conf, const char *own, struct report *report)
{
    enum outcome outcome;

    if (access(conf->file, R_OK) != 0)
        return report_errno_at(report, errno, conf->file, "cannot read %.200s", conf->file);
    outcome = check_directory(memory_print("%s", own), true, report);
    if (outcome == DONE)
        outcome = check_directory(memory_print("%s/journal", own), true, report);
    if (outcome == DONE)
        outcome = check_socket(conf->endpoint, own, report);
    if (outcome == DONE && workers_are_expected(conf))
        outcome = check_socket(conf->worker_endpoint, own, report);
    return outcome;
}

enum outcome
preflight_check(const struct conf *conf, struct report *report)
{
    struct workspace workspace = { memory_print("%s/.knarr", conf->workspace), .lock = -1,
        .primary = -1, .is_read_only = true };
    enum outcome outcome = server_check_descriptors(conf, report);

    if (outcome == DONE)
        outcome = node_check_disk(conf, report);
    if (outcome == DONE)
        outcome = check_permissions(conf, workspace.directory, report);
    if (outcome == DONE)
        outcome = keyring_check(conf, report);
    if (outcome == DONE)
        outcome = workspace_check_recovered(workspace.directory, report);
    if (outcome == DONE)
        outcome = bucket_lease_check(conf, &workspace, report);
    if (outcome == DONE)
        outcome = primary_check(conf, &workspace, report);
    workspace_close(&workspace);
    return outcome;
}

struct health
preflight_assess(const struct conf *conf, const char *refusal)
{
    struct backup_facts backups[BACKUPS_MAX];
    struct health_facts facts = rules_health_facts(conf, backups);

    facts.start_refusal = refusal;
    for (size_t b = 0; b < conf->backup_count; b++) {
        backups[b].shares_disk =
            resolved_path_shares_disk(&conf->primary.resolved, &conf->backups[b].resolved);
        backups[b].is_in_cloud_mount = conf->backups[b].resolved.is_in_cloud_mount;
    }
    return health_assess(&facts);
}
