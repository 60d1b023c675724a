/* remove - takes a backup out of ov.conf, and leaves its files where they are. */

#include "base/health/remedy.h"
#include "cli/commands/backup/regions.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/revision.h"
#include "cli/setup/risks.h"
#include "conf/changes.h"

enum { ITEM_KEY_BYTES = 64 };

static int is_lost, is_forced;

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
            revision->code = call_failed("a rule redirects files to '%s'. First give the rule "
                                         "another target, or remove the rule: " CMD
                                         "knarr config unset 'storage.agfs.redirects[%zu]'" CMD_END,
                backup->name, rule);
    snprintf(key, sizeof key, KEY_BACKUPS "[%zu]", b);
    revision_edit(revision, key, NULL);
}

/*
 * Remove a backup from ov.conf.  --lost also accepts a backup that only the server still has, after
 * a refused reload.
 */
enum exit_code
run_backup_remove(struct call *call)
{
    const char *name = call->arguments[0];
    struct revision revision;

    if (!revision_begin(&revision))
        return revision_end(&revision);
    revision.lost = is_lost && options.yes ? name : NULL;
    revision.is_forced = is_forced || is_lost;
    const struct conf_backend *backup = conf_find_backup(revision.conf, name);
    const uint64_t serves_until_s = backup && backup_has_worker(backup)
        ? region_absent_until_s(revision.server.knarr, backup)
        : 0;

    if (backup)
        remove_item(&revision, backup);
    else if (!is_lost || !server_has_backup(&revision, name))
        revision.code = call_failed("the configuration has no backup '%s'", name);
    if (risks_check_revision(&revision) && !revision.server.knarr)
        revision_check_backup(&revision, name);
    if (!revision_apply(&revision))
        return revision_end(&revision);
    text_line(stdout, "Removed the backup '%s'. No file was deleted there.%s", name,
        conf_durable_receivers(revision.conf) ? "" : " Your files now have no backup.");
    if (serves_until_s > 0)
        text_line(stdout,
            "Its region is absent, so it may go on serving its buckets, with their present keys, "
            "until %s. To end that sooner, stop its worker.",
            text_time(serves_until_s * 1000000000, (char[TEXT_FIELD_BYTES]){}));
    return revision_end(&revision);
}

const struct poptOption backup_remove_options[] = {
    { "force", 0, POPT_ARG_NONE, &is_forced, 0,
        "remove it even if some files may then have no good copy", NULL },
    { "lost", 0, POPT_ARG_NONE, &is_lost, 0,
        "the backup is lost for good; if it has the only copy of some files, list them, and "
        "stop unless --yes is given",
        NULL },
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "with --lost: give those files up. Otherwise: leave a folder with backups only on its own "
        "disk",
        NULL },
    POPT_TABLEEND,
};
