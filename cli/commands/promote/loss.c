/* loss - the command's side of a promotion after a loss: a recovery in place, and then ov.conf. */

#include "cli/commands/promote/promote.h"

#include "actors/recovery/recovery.h"
#include "actors/server/keyring.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/commands/recover/run.h"
#include "cli/line/options.h"
#include "cli/output/recovered.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"

bool
loss_is_intact(const struct conf *conf)
{
    struct workspace workspace = { .lock = -1, .primary = -1, .is_read_only = true };
    struct report ignored;
    bool is_intact;

    workspace.directory = memory_print("%s/" INTERNAL_PREFIX, conf->workspace);
    is_intact = owner_become(conf, false, &ignored) == DONE &&
        workspace_check_recovered(workspace.directory, &ignored) == DONE &&
        primary_is_intact(conf, &workspace);
    free(workspace.directory);
    return is_intact;
}

static bool
has_catalog(const struct conf *conf)
{
    char *catalog = memory_print("%s/" INTERNAL_PREFIX "/catalog.db", conf->workspace);
    const bool has = places_exists(catalog);

    free(catalog);
    return has;
}

/* --dir must neither leave a journal behind, nor use the catalog of another server. */
static enum exit_code
check_new_workspace(const struct conf *old, const struct conf *next)
{
    struct promotion record;

    if (strcmp(old->workspace, next->workspace) == 0 || promotion_is_recorded(next, &record))
        return EXIT_DONE;
    if (has_catalog(next))
        return call_failed("%s has a catalog already. Name a new or empty directory with --dir",
            next->workspace);
    if (has_catalog(old))
        return call_failed("the workspace %s is still there, and may have writes that no backup "
                           "has. Leave out --dir. If its disk is failing, unmount it instead",
            old->workspace);
    return EXIT_DONE;
}

/* With --dir, too, it is the old workspace that counts. */
static enum exit_code
check_lost(struct promote *self)
{
    struct conf *conf = admin_conf(self->call, AS_SERVER_USER);

    if (!conf)
        return EXIT_FAILED;
    if (!loss_is_intact(conf))
        return check_new_workspace(conf, self->conf);
    return call_failed("the primary and its catalog are intact, and may have changes that '%s' "
                       "lacks. Start the server" HOW_TO_START ", and repeat the command",
        self->name);
}

static bool
check_without(const struct promote *self)
{
    for (const char **name = self->without; name && *name; name++)
        if (!conf_find_backup(self->conf, *name) || strcmp(*name, self->name) == 0) {
            call_failed("--without takes the name of another backup, and '%s' is none", *name);
            return false;
        }
    return true;
}

/*
 * Name the files that the promotion would not bring back. The catalog alone cannot tell: after a
 * crash it lacks the last changes, and does not know how far the backups have come.
 */
static enum exit_code
preview_losses(struct promote *self)
{
    struct recovery_options how = { .backup = self->name,
        .is_consistent = self->is_consistent,
        .without = promote_left_out(self),
        .promoted = self->revision.conf,
        .is_preview = true,
        .show = recovered_show_losses };
    struct report report;

    log_setup(LEVEL_ERROR, false);
    if (keyring_fetch(self->conf, &report) != DONE ||
        keyring_fetch(self->revision.conf, &report) != DONE ||
        owner_become(self->conf, false, &report) != DONE ||
        serve_recovery(self->conf, &how, &report) != DONE)
        text_advice(stdout, "It is not known whether files will be missing: %s", report.text);
    return EXIT_DONE;
}

bool
loss_check_and_preview(struct promote *self)
{
    if (!check_without(self) || promote_in_child(self, suited_check) != EXIT_DONE)
        return false;
    preview_print(self, 0);
    if (!options.yes && !self->new_machine && has_catalog(self->conf))
        promote_in_child(self, preview_losses);
    return true;
}

static enum exit_code
recover_in_place(struct promote *self)
{
    struct recovery_options how = { .backup = self->name,
        .is_consistent = self->is_consistent,
        .without = promote_left_out(self),
        .promoted = self->revision.conf };
    struct report report;

    if (keyring_fetch(self->conf, &report) != DONE ||
        keyring_fetch(self->revision.conf, &report) != DONE)
        return admin_end(REFUSED, &report);
    return recover_or_drill(self->conf, &how, NULL, NULL);
}

/* The recovery may belong to an earlier run of the command, which was killed. */
static bool
has_faults(const struct conf *conf)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX, conf->workspace);
    const bool has = recovery_has_logged_faults(state);

    free(state);
    return has;
}

/* Start the server only if no file is missing, as after a recovery. */
enum exit_code
loss_conclude(struct promote *self, const struct conf *next, enum exit_code code)
{
    struct report report;

    if (has_faults(next))
        code = EXIT_FAILED;
    if (promotion_close_record(next, &report) != DONE)
        return admin_end(REFUSED, &report);
    fault_point("promotion_ended");
    if (self->new_machine) {
        recovery_note_key_copy(self->new_machine);
        attempt_end(self->new_machine);
    }
    recovery_read_folders(&recovery_given, next);
    preview_print_result(self, next);
    if (code != EXIT_DONE)
        text_line(stdout,
            "Some files may be missing or old: see %s/" INTERNAL_PREFIX "/" RECOVERY_LOG
            ". If you accept that:",
            next->workspace);
    if (code == EXIT_DONE && install_control_service(next->file, "start"))
        puts("The service is running.");
    else if (self->new_machine)
        recovery_advise_start(self->new_machine, next);
    else
        text_advice(stdout, "Start the server" HOW_TO_START);
    recovery_advise_folders(&recovery_given, next);
    preview_note_reported(next);
    return code;
}

/* An earlier run may have been killed between the marker and ov.conf. */
static bool
is_marked(const struct promote *self)
{
    struct promotion record;
    struct report ignored;

    return promotion_is_recorded(self->conf, &record) &&
        promote_has_happened(self->revision.conf, &ignored);
}

static enum exit_code
promote_drafted(struct promote *self)
{
    enum exit_code code = EXIT_DONE;

    if (!is_marked(self)) {
        if (!self->is_confirmed && !(loss_check_and_preview(self) && preview_confirm()))
            return EXIT_FAILED;
        install_control_service(self->conf->file, "stop"); /* systemd keeps trying to start it */
        code = promote_in_child(self, recover_in_place);
    }
    fault_point("promotion_recovered");
    if (!is_marked(self) || !revision_save(&self->revision))
        return EXIT_FAILED;
    fault_point("promotion_configured");
    return loss_conclude(self, self->revision.conf, code);
}

enum exit_code
loss_run(struct promote *self)
{
    enum exit_code code = EXIT_FAILED;
    struct promotion record;

    if (promote_draft(self) &&
        (self->is_confirmed || promote_in_child(self, check_lost) == EXIT_DONE))
        code = promote_drafted(self);
    if (options.yes && self->conf && promotion_is_recorded(self->conf, &record) &&
        !promotion_must_finish(self->conf))
        call_failed(
            "the promotion of '%s' is not finished. Remove the cause, and repeat the command. If "
            "that backup cannot be the primary, promote another one, or copy the files back: " CMD
            "knarr recover" CMD_END,
            record.backup);
    promote_drop_draft(self);
    return code;
}

enum exit_code
loss_resume(struct promote *self, const struct promotion *record)
{
    struct conf *conf = call_conf(false);
    const enum exit_code code = conf && promotion_is_configured(record, conf)
        ? loss_conclude(self, conf, EXIT_DONE)
        : loss_run(self);

    conf_free(&conf);
    return code;
}
