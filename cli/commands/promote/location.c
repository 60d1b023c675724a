/*
 * location - `knarr promote --location`: a machine that has only a backup and the key takes over.
 *
 *     the kit ──▶ settings in memory ──▶ checks, preview ──▶ keys, ov.conf ──▶ loss.c
 *
 * The first ov.conf is that of a recovery: it still has the lost primary, and the backup at its
 * present place. From there on, this is an ordinary promotion after a loss. Some refusals ask for a
 * change of ov.conf, so they come only once that file exists. The same command then finds the file,
 * and keeps it.
 */
#include "cli/commands/promote/promote.h"

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "conf/changes.h"
#include "conf/promotion.h"
#include "conf/service.h"

#include <sys/stat.h>
#include <unistd.h>

enum { WORKER_MS = 10000, POLL_MS = 50 }; /* for a worker to notice that its server is gone */

/* ---- before any change ----------------------------------------------------------------------- */

/* Return true if the old server had this directory at a worker, or if its settings are unknown. */
static bool
may_have_worker(const struct recovery *machine)
{
    struct conf *old = settings_of_old_server(machine);
    const struct conf_backend *backup = old ? settings_find_backup(machine, old) : NULL;
    const bool may_have = machine->draft.disk && (!backup || backup_has_worker(backup));

    conf_free(&old);
    return may_have;
}

/* The worker may go on running, because it only locks its directory while it has a server. */
static void
await_worker(const char *directory)
{
    const uint64_t until_ms = clock_ms() + WORKER_MS;

    while (install_is_locked(directory, "") && clock_ms() < until_ms)
        usleep(POLL_MS * 1000);
}

/* The old server learns of the fence from the worker, and only the marker's owner can read it. */
static void
warn_of_other_user(const struct recovery *machine)
{
    const char *directory = machine->probe->backups->place;
    struct stat found;

    if (stat(directory, &found) == 0 && found.st_uid != 0 && found.st_uid != machine->owner)
        call_notice(
            "warning: %s belongs to another user than the new server. A worker of that user "
            "will lose its access, and cannot stop the old server. Run the worker as the "
            "new server's user, or make sure that the old server stays off",
            directory);
}

static bool
take_name(struct promote *self, const char *name)
{
    if (self->name && strcmp(self->name, name) != 0) {
        call_failed("%s has the backup '%s', not '%s'", self->new_machine->probe->backups->place,
            name, self->name);
        return false;
    }
    self->name = name;
    return true;
}

static enum exit_code
check_lost(struct promote *self)
{
    if (!machine_keeps_catalog(self->new_machine) || !loss_is_intact(self->conf))
        return EXIT_DONE;
    return call_failed(
        "the primary and its catalog in %s are intact, and may have changes that '%s' "
        "lacks. To keep them, use 'knarr recover --location' instead. To give them up, name a new "
        "workspace with --dir",
        self->conf->workspace, self->name);
}

/* Return the settings after the promotion; or NULL, if loss.c is going to refuse them. */
static struct conf *
draft_in_memory(const struct promote *self)
{
    char *text = memory_print("%s", self->conf->text);
    struct conf_problems problems = { 0 };
    struct conf *next = NULL;
    struct report ignored;

    if (conf_edit_promotion(&text, self->conf, self->name, NULL, &ignored) == DONE)
        conf_parse(&next, text, strlen(text), self->conf->file, &problems);
    conf_problems_free(&problems);
    free(text);
    return next;
}

/* The preview must not print the remedy: `config set` would find no ov.conf, or the package's. */
static void
announce_setting(const struct promote *self, const struct report *refusal)
{
    text_advice(stdout,
        "Before it promotes '%s', the command will ask you to change a setting: %.*s.", self->name,
        VIEW(remedy_cause(refusal->text)));
}

static bool
check_and_preview(struct promote *self)
{
    struct report report;
    const enum outcome outcome =
        conf_check_promotion(self->conf, self->name, false, promote_left_out(self), &report);
    bool goes_on;

    if (outcome != DONE && report.cause == CAUSE_UNSUPPORTED) {
        promote_refuse(self, report.text);
        return false;
    }
    self->revision.conf = draft_in_memory(self);
    goes_on = promote_in_child(self, check_lost) == EXIT_DONE && loss_check_and_preview(self);
    conf_free(&self->revision.conf);
    if (goes_on && may_have_worker(self->new_machine))
        warn_of_other_user(self->new_machine);
    if (goes_on && outcome != DONE && !options.yes)
        announce_setting(self, &report);
    return goes_on && preview_confirm();
}

/* ---- the command ----------------------------------------------------------------------------- */

/* An OpenViking on knarr has another file than the named one. */
static void
use_file(const struct recovery *machine)
{
    free(options.config);
    options.config = memory_print("%s", machine->file);
    service_set_reader(FOR_CALLER, options.config, NULL);
}

/* A promotion cannot be repeated with a better key, so it refuses to leave newer settings behind. */
static bool
has_newest_settings(const struct recovery *machine)
{
    const char *failure = machine->newest.failure.text;

    if (*failure)
        call_failed("%s. To give up its settings and its changes, name it with --without", failure);
    return !*failure;
}

static enum exit_code
begin(struct promote *self, const struct conf *present)
{
    struct recovery *machine = self->new_machine;
    bool is_served;

    if (!machine->place.marker.name[0])
        return admin_end(survivor_refuse_promotion(machine), &machine->report);
    if (may_have_worker(machine))
        await_worker(machine->probe->backups->place);
    if (present && !promote_find_server(self, present, &is_served))
        return EXIT_FAILED;
    knarr_close(&self->call->knarr); /* the package's empty server; machine.c refuses any other */
    if (recovery_plan(machine) != DONE)
        return admin_end(REFUSED, &machine->report);
    self->conf = machine->conf;
    self->is_confirmed = take_name(self, machine->draft.name) && has_newest_settings(machine) &&
        check_and_preview(self);
    self->conf = NULL;
    if (!self->is_confirmed)
        return EXIT_FAILED;
    if (recovery_set_up(machine) != DONE)
        return admin_end(REFUSED, &machine->report);
    self->name = machine->draft.name;
    use_file(machine);
    fault_point("promotion_set_up");
    if (recovery_refuse_unseen(machine->conf, newest_kit_unanswered(machine), &machine->report) !=
        DONE)
        return admin_end(REFUSED, &machine->report);
    return has_newest_settings(machine) ? loss_run(self) : EXIT_FAILED;
}

static enum exit_code
resume(struct promote *self, const struct conf *present, const struct promotion *record)
{
    const struct conf_backend *backup = promotion_is_configured(record, present)
        ? &present->primary
        : conf_find_backup(present, record->backup);

    if (!backup || !settings_lead_here(self->new_machine, backup))
        self->name = ""; /* so the refusal names the interrupted command */
    else if (!take_name(self, record->backup))
        return EXIT_FAILED;
    return promote_resume(self, present, record);
}

/* An earlier run has done everything, but may have been killed before it started the server. */
static enum exit_code
repeat_result(struct promote *self, const struct conf *present)
{
    if (!options.yes || call_workspace_is_locked(present))
        return call_failed("%s is the primary already", present->primary.place);
    return loss_conclude(self, present, EXIT_DONE);
}

static enum exit_code
choose_way(struct promote *self)
{
    struct recovery *machine = self->new_machine;
    struct conf *present = settings_load(machine->file);
    struct promotion record;
    enum exit_code code;

    use_file(machine);
    if (present && promotion_is_recorded(present, &record))
        code = resume(self, present, &record);
    else if (present && !machine->place.marker.name[0] &&
        settings_lead_here(machine, &present->primary))
        code = repeat_result(self, present);
    else
        code = begin(self, present);
    conf_free(&present);
    return code;
}

enum exit_code
location_run(struct promote *self)
{
    struct recovery *machine = &recovery_given;
    enum exit_code code;

    self->new_machine = machine;
    machine->promotes = true;
    machine->without = self->without;
    machine->config = options.config ? memory_print("%s", options.config) : NULL;
    machine->draft.directory = self->directory ? memory_print("%s", self->directory) : NULL;
    self->directory = NULL; /* the new ov.conf will have it */
    if (recovery_open_backup(machine) == DONE && settings_choose_file(machine) == DONE)
        code = choose_way(self);
    else
        code = admin_end(REFUSED, &machine->report);
    recovery_fini(machine);
    return code;
}
