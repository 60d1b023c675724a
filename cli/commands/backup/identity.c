/* identity - the commands that change which disk or bucket stands behind the name of a backup. */

#include "actors/server/places/identity.h"
#include "actors/server/places/bucket_lease.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/workers.h"
#include "actors/server/places/workspace.h"
#include "actors/server/promotion.h"
#include "base/health/remedy.h"
#include "cli/commands/backup/old_journal.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/draft.h"

#include <string.h>

/* We ask without --yes first, because only the refusal lists what is given up. */
static enum outcome
accept_without_server(const struct conf *conf, const char *directory, const char *name,
    struct report *report)
{
    const enum outcome outcome = identity_accept(conf, directory, name, false, report);

    if (outcome != REFUSED || report->cause != CAUSE_CONFLICT || !options.yes)
        return outcome;
    call_warn_of_loss(report->text);
    return identity_accept(conf, directory, name, true, report);
}

/* The same through a server. It also needs --yes for a backup that has left ov.conf. */
static enum knarr_outcome
accept_at_server(struct knarr *knarr, const char *name, struct knarr_result *result)
{
    if (knarr_accept(knarr, name, false, result) != KNARR_REFUSED || !options.yes)
        return result->outcome;
    if (strcmp(result->cause, cause_name(CAUSE_CONFLICT)) == 0)
        call_warn_of_loss(result->reason);
    knarr_result_clear(result);
    return knarr_accept(knarr, name, true, result);
}

static enum outcome
accept_in_workspace(struct conf *conf, const struct call *call, struct report *report)
{
    const char *name = call->arguments[0];
    const bool is_primary = strcmp(name, "primary") == 0;
    struct workspace workspace = { .lock = -1, .primary = -1 };
    struct workers workers = { NULL, NULL };
    struct bucket_lease *lease = NULL;
    enum outcome outcome = workspace_open(&workspace, conf, report);

    if (outcome == DONE && promotion_must_finish(conf))
        outcome = workspace_check_recovered(workspace.directory, report);
    if (outcome == DONE && is_primary)
        outcome = bucket_lease_force(&lease, conf, report);
    if (outcome == DONE && is_primary)
        outcome = primary_accept(conf, &workspace, report);
    if (outcome == DONE && is_primary)
        outcome = workspace_set_recovering(&workspace, NULL, report);
    if (outcome == DONE && !is_primary)
        outcome = workers_open_and_wait(&workers, conf, false, report);
    if (outcome == DONE && !is_primary)
        outcome = accept_without_server(conf, workspace.directory, name, report);
    bucket_lease_free(&lease);
    workers_close(&workers);
    workspace_close(&workspace);
    if (outcome == DONE)
        text_advice(stdout, "Accepted '%s'. Now start the server" HOW_TO_START, name);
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
    if (!is_primary && old_journal_replay(name) != EXIT_DONE && !options.yes)
        return EXIT_FAILED;
    if (is_primary || !call_has_server())
        return admin_run(call, AS_SERVER_USER, accept_in_workspace);
    if (!call_connect(call))
        return call->status;
    if (accept_at_server(call->knarr, name, &result) == KNARR_DONE)
        text_advice(stdout,
            "Accepted '%s'. The backup now gets the files that it lacks; see " CMD
            "knarr status" CMD_END,
            name);
    return call_end(&result);
}

const struct poptOption backup_accept_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "confirm that you give up what the command has listed: redirected files that only the old "
        "disk has, a disk apart from the primary's, or the privacy of a folder's past",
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
    draft_check_backup(conf, call->arguments[0], call->count > 1,
        call->count > 1 && strcmp(call->arguments[1], "lost") == 0);
}
