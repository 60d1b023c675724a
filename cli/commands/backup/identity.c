/* identity - the commands that change which disk or bucket stands behind the name of a backup. */

#include "actors/server/places/identity.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/workers.h"
#include "actors/server/places/workspace.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/draft.h"

#include <string.h>

static enum outcome
accept_in_workspace(struct conf *conf, const struct call *call, struct report *report)
{
    const char *name = call->arguments[0];
    const bool is_primary = strcmp(name, "primary") == 0;
    struct workspace workspace = { .lock = -1, .primary = -1 };
    struct workers workers = { NULL, NULL };
    struct bucket_lease *lease = NULL;
    enum outcome outcome = workspace_open(&workspace, conf, report);

    if (outcome == DONE && is_primary)
        outcome = bucket_lease_force(&lease, conf, report);
    if (outcome == DONE && is_primary)
        outcome = primary_accept(conf, &workspace, report);
    if (outcome == DONE && !is_primary)
        outcome = workers_open_and_wait(&workers, conf, false, report);
    if (outcome == DONE && !is_primary)
        outcome = identity_accept(conf, workspace.directory, name, options.yes, report);
    bucket_lease_free(&lease);
    workers_close(&workers);
    workspace_close(&workspace);
    if (outcome == DONE)
        text_advice(stdout, "Accepted '%s'. Now start the server", name);
    return outcome;
}

/* A running server accepts a backup by itself, but never another primary. */
enum exit_code
run_backup_accept(struct call *call)
{
    const char *name = call->arguments[0];
    const bool is_primary = strcmp(name, "primary") == 0;
    struct knarr_result result;

    if (is_primary && options.yes)
        return call_usage(call,
            "--yes is only for a backup; accepting the primary deletes nothing");
    if (is_primary &&
        !options_refuse_connection(call,
            "cannot be used: accept the primary on the server's machine"))
        return EXIT_USAGE;
    if (is_primary || !call_has_server())
        return admin_run(call, AS_SERVER_USER, accept_in_workspace);
    if (!call_connect(call))
        return call->status;
    if (knarr_accept(call->knarr, name, options.yes, &result) == KNARR_DONE)
        text_advice(stdout,
            "Accepted '%s'. The backup now gets the files that it lacks; see knarr status", name);
    return call_end(&result);
}

const struct poptOption backup_accept_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "confirm that you give up what the command has listed, such as redirected files that only "
        "the old disk has",
        NULL },
    POPT_TABLEEND,
};

static enum outcome
rename_in_workspace(struct conf *conf, const struct call *call, struct report *report)
{
    struct workspace workspace = { .lock = -1, .primary = -1 };
    enum outcome outcome = workspace_open(&workspace, conf, report);

    if (outcome == DONE)
        outcome = identity_rename(conf, workspace.directory, call->arguments[0], call->arguments[1],
            report);
    workspace_close(&workspace);
    return outcome;
}

enum exit_code
run_backup_rename(struct call *call)
{
    return admin_run(call, AS_SERVER_USER, rename_in_workspace);
}

enum exit_code
run_backup_check(struct call *call)
{
    const struct conf *conf = admin_conf(call, AS_ANYBODY);

    if (!conf)
        return call->status;
    draft_check_backup(conf, call->arguments[0], call->count > 1);
}
