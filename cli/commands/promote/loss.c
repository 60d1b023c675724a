/* loss - the command's side of a promotion after a loss: a recovery in place, and then ov.conf. */

#include "cli/commands/promote/promote.h"

#include "actors/server/keyring.h"
#include "actors/server/places/primary.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "cli/commands/recover/run.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"

/* With --dir, too, it is the old workspace that counts. */
static enum exit_code
check_lost(struct promote *self)
{
    struct conf *conf = admin_conf(self->call, AS_SERVER_USER);
    struct workspace workspace = { .lock = -1, .primary = -1, .is_read_only = true };
    struct report ignored;

    if (!conf)
        return EXIT_FAILED;
    workspace.directory = memory_print("%s/" INTERNAL_PREFIX, conf->workspace);
    if (workspace_check_recovered(workspace.directory, &ignored) != DONE ||
        !primary_is_intact(conf, &workspace))
        return EXIT_DONE;
    return call_failed("the primary and its catalog are intact, and may have changes that '%s' "
                       "lacks. Start the server, and repeat the command",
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

static enum exit_code
recover_in_place(struct promote *self)
{
    struct recovery_options how = { .backup = self->name,
        .is_consistent = self->is_consistent,
        .promoted = self->revision.conf };
    struct report report;

    if (keyring_fetch(self->conf, &report) != DONE ||
        keyring_fetch(self->revision.conf, &report) != DONE)
        return admin_end(REFUSED, &report);
    for (size_t b = 0; b < self->conf->backup_count; b++)
        how.without |= (uint64_t) promote_goes_without(self, self->conf->backups[b].name) << b;
    return recover_or_drill(self->conf, &how);
}

/* Start the server only if no file is missing, as after a recovery. */
static enum exit_code
conclude(const struct conf *next, enum exit_code code)
{
    struct report report;

    if (promotion_close_record(next, &report) != DONE)
        return admin_end(REFUSED, &report);
    preview_print_result(next, NULL);
    if (code == EXIT_DONE)
        promote_start_server(next);
    else
        text_advice(stdout, "Some files may be missing or old, as listed above. Start the server");
    promotion_note_reported(next);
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
        if (!check_without(self) || promote_in_child(self, suited_check) != EXIT_DONE ||
            !preview_confirm(self, 0))
            return EXIT_FAILED;
        code = promote_in_child(self, recover_in_place);
    }
    fault_point("promotion_recovered");
    if (!is_marked(self) || !revision_save(&self->revision))
        return EXIT_FAILED;
    return conclude(self->revision.conf, code);
}

enum exit_code
loss_run(struct promote *self)
{
    enum exit_code code = EXIT_FAILED;

    if (promote_draft(self) && promote_in_child(self, check_lost) == EXIT_DONE)
        code = promote_drafted(self);
    promote_drop_draft(self);
    return code;
}

enum exit_code
loss_resume(struct promote *self, const struct promotion *record)
{
    struct conf *conf = call_conf(false);
    const enum exit_code code =
        conf && promotion_is_configured(record, conf) ? conclude(conf, EXIT_DONE) : loss_run(self);

    conf_free(&conf);
    return code;
}
