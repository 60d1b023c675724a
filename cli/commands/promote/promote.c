#include "cli/commands/promote/promote.h"

#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/commands/commands.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/placeholders.h"
#include "conf/changes.h"
#include "conf/promotion.h"

#include <unistd.h>

enum { ANSWER_MS = 7000, POLL_MS = 50 }; /* for a server that holds its workspace */

/* ---- the next ov.conf ------------------------------------------------------------------------ */

/* A backup without a directory of its own lies in the workspace, and would seem to move with it. */
static void
move_workspace(struct promote *self)
{
    struct revision *revision = &self->revision;
    struct conf *old = conf_hold(revision->conf);
    char *directory = places_absolute(self->directory);

    revision_set(revision, "storage.workspace", json_string(directory));
    free(directory);
    for (size_t b = 0; b < old->backup_count && revision_check(revision); b++)
        if (strcmp(old->backups[b].place, revision->conf->backups[b].place) != 0) {
            char *key = memory_print("backup.%s.local.local_dir", old->backups[b].name);

            revision->code = call_failed(
                "the backup '%s' lies in the old workspace. First run: " CMD
                "knarr config set %s %s" CMD_END,
                old->backups[b].name, shell_word(key).text, shell_word(old->backups[b].place).text);
            free(key);
        }
    conf_free(&old);
}

static enum outcome
check_names(const struct promote *self, struct report *report)
{
    const bool is_taken = self->old_name && strcmp(self->old_name, self->name) != 0 &&
        conf_find_backup(self->conf, self->old_name);

    if (conf_check_promotion(self->conf, self->name, self->old_name != NULL, promote_left_out(self),
            report) != DONE)
        return REFUSED;
    if (is_taken)
        return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
            "there is a backup '%s' already. Give the old primary another name with --old-name",
            self->old_name);
    if (self->lacking_bytes > 0) /* as after a loss, one backup fewer remains */
        return conf_check_promotion(self->conf, self->name, false, 0, report);
    return DONE;
}

bool
promote_draft(struct promote *self)
{
    struct revision *revision = &self->revision;
    struct report report;
    enum outcome outcome;

    if (revision_open(revision) && self->directory)
        move_workspace(self);
    if (!revision_check(revision))
        return false;
    self->conf = conf_hold(revision->conf);
    outcome = check_names(self, &report);
    if (outcome == DONE)
        outcome = conf_edit_promotion(&revision->text, self->conf, self->name,
            self->lacking_bytes > 0 ? NULL : self->old_name, &report);
    revision->code = outcome != DONE && report.cause == CAUSE_UNSUPPORTED
        ? promote_refuse(self, report.text)
        : admin_end(outcome, &report);
    return revision_check(revision);
}

void
promote_drop_draft(struct promote *self)
{
    revision_end(&self->revision);
    conf_free(&self->conf);
}

/* ---- shared steps ---------------------------------------------------------------------------- */

enum exit_code
promote_refuse(const struct promote *self, const char *problem)
{
    const char *way = self->old_name ? "Add another backup, and promote that one"
        : self->new_machine
        ? "Promote another backup, or copy the files back with 'knarr recover --location'"
        : "Promote another backup, or copy the files back: " CMD "knarr recover" CMD_END;
    struct report report;

    return admin_end(report_set(&report, REFUSED, CAUSE_UNSUPPORTED,
                         "'%s' cannot be the primary: %.300s. %s", self->name, problem, way),
        &report);
}

/*
 * The workspace's lock does not prove that a server works. After a loss, systemd starts the service
 * every two seconds, and each attempt holds the lock for a moment. A server whose primary hangs keeps
 * the lock, and waits.
 */
bool
promote_find_server(struct promote *self, const struct conf *conf, bool *is_served)
{
    const uint64_t until_ms = clock_ms() + ANSWER_MS;
    struct knarr_result result = { .outcome = KNARR_DONE };

    for (*is_served = false; call_workspace_is_locked(conf); usleep(POLL_MS * 1000)) {
        if (clock_ms() >= until_ms) {
            call_failed("the server is running, but does not answer. If it is still starting, "
                        "repeat the command later. If it waits for a primary that is lost, stop "
                        "the server" HOW_TO_STOP);
            return false;
        }
        if (!call_open(self->call, &result))
            return false;
        if (result.outcome == KNARR_REFUSED &&
            strcmp(result.cause, cause_name(CAUSE_CONFIG)) == 0) {
            call_end(&result);
            return false;
        }
        knarr_result_clear(&result);
        *is_served = self->call->knarr != NULL;
        if (*is_served)
            break;
    }
    return true;
}

struct child_work {
    struct promote *promote;
    enum exit_code (*run)(struct promote *);
};

static enum exit_code
run_work(void *context)
{
    const struct child_work *work = context;

    return work->run(work->promote);
}

enum exit_code
promote_in_child(struct promote *self, enum exit_code (*work)(struct promote *))
{
    return admin_in_child(run_work, &(struct child_work){ self, work });
}

bool
promote_goes_without(const struct promote *self, const char *name)
{
    for (const char **each = self->without; each && *each; each++)
        if (strcmp(*each, name) == 0)
            return true;
    return false;
}

uint64_t
promote_left_out(const struct promote *self)
{
    uint64_t set = 0;

    for (size_t b = 0; b < self->conf->backup_count; b++)
        set |= (uint64_t) promote_goes_without(self, self->conf->backups[b].name) << b;
    return set;
}

bool
promote_has_happened(const struct conf *conf, struct report *report)
{
    struct backend_args args;
    struct marker marker;

    report->text[0] = '\0';
    backend_args_of(conf, &conf->primary, &args);
    return place_read_marker(backend_kind_find(conf->primary.kind), &args, &marker, report) ==
        DONE &&
        marker.id[0] && !marker.name[0];
}

/* ---- the command ----------------------------------------------------------------------------- */

static char *old_name, *directory;
static const char **without;
static int is_consistent;

static const struct poptOption planned_options[] = {
    { "old-name", 0, POPT_ARG_STRING, &old_name, 0,
        "the name of the old primary as a backup (default: " FORMER_PRIMARY ")", "NEW-NAME" },
    POPT_TABLEEND,
};

static const struct poptOption loss_options[] = {
    { "without", 0, POPT_ARG_ARGV, &without, 0,
        "go on without reading this backup, although it may have newer files; may be repeated",
        "BACKUP" },
    { "consistent", 0, POPT_ARG_NONE, &is_consistent, 0,
        "take exactly the last state that a backup had in full, and set later changes aside",
        NULL },
    { "dir", 0, POPT_ARG_STRING, &directory, 0,
        "a new directory for the server's catalog, if the old one was on the lost disk", "DIR" },
    POPT_TABLEEND,
};

static const struct poptOption new_machine_options[] = {
    { "location", 0, POPT_ARG_STRING, &recovery_given.location, 0,
        "where the backup is: its directory, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX",
        "DIR|URL" },
    { "unverified", 0, POPT_ARG_NONE, &recovery_given.is_unverified, 0,
        "also take settings from the backup that allow unencrypted files", NULL },
    INCLUDE_OPTIONS(location_options),
    POPT_TABLEEND,
};

const struct poptOption promote_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0, "do it; otherwise only show what would change",
        NULL },
    OPTIONS_UNDER("While the server runs:", planned_options),
    OPTIONS_UNDER("After a loss:", loss_options),
    OPTIONS_UNDER("On a new machine, or on a worker's machine:", new_machine_options),
    POPT_TABLEEND,
};

/*
 * Return true if an earlier run of this command was killed after the promotion's last step. That
 * may be long ago, and another backup may have got the name since.
 */
static bool
lacks_only_report(const struct promote *self, const struct conf *conf, struct promotion *record)
{
    struct report ignored;

    return options.yes && promotion_is_unreported(conf, record) &&
        strcmp(record->backup, self->name) == 0 && promotion_is_configured(record, conf) &&
        (!conf_find_backup(conf, self->name) || strcmp(record->old_name, self->name) == 0) &&
        promote_has_happened(conf, &ignored);
}

/* Return true if an earlier promotion comes first, and read its record. */
static bool
is_interrupted(const struct promote *self, const struct conf *conf, struct promotion *record)
{
    if (promotion_is_recorded(conf, record))
        return strcmp(record->backup, self->name) == 0 || promotion_must_finish(conf);
    if (!lacks_only_report(self, conf, record))
        return false;
    text_line(stdout, "An earlier run of this command has promoted '%s', so nothing changes now.",
        self->name);
    return true;
}

enum exit_code
promote_resume(struct promote *self, const struct conf *conf, const struct promotion *record)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX, conf->workspace);
    struct report report;
    const bool is_same = options.yes && strcmp(record->backup, self->name) == 0;
    const enum outcome outcome = is_same ? DONE : workspace_check_recovered(state, &report);

    free(state);
    if (outcome != DONE)
        return admin_end(outcome, &report);
    self->old_name = record->old_name[0] ? record->old_name : NULL;
    if (self->old_name && !promotion_is_configured(record, conf))
        self->lacking_bytes = placeholders_measure(conf).lacking_bytes;
    return (self->old_name ? planned_resume : loss_resume)(self, record);
}

static enum exit_code
begin(struct promote *self, const struct conf *conf)
{
    bool is_served;

    if (!promote_find_server(self, conf, &is_served))
        return EXIT_FAILED;
    if (!is_served)
        return old_name ? call_failed("--old-name needs a running server: a lost primary does not "
                                      "become a backup")
                        : loss_run(self);
    if (!options_refuse(self->call, loss_options,
            "is for a lost primary, but the server is running"))
        return EXIT_USAGE;
    self->old_name = old_name ? old_name : FORMER_PRIMARY;
    self->lacking_bytes = placeholders_measure(conf).lacking_bytes;
    return planned_run(self);
}

static enum exit_code
run_with_settings(struct promote *self)
{
    struct conf *conf = admin_conf(self->call, AS_SERVER_USER_OR_ROOT);
    struct promotion record;
    enum exit_code code = self->call->status;

    if (conf)
        code = is_interrupted(self, conf, &record) ? promote_resume(self, conf, &record)
                                                   : begin(self, conf);
    if (conf ? code != EXIT_DONE && conf->backup_count == 0 : code == EXIT_USAGE)
        call_notice(
            "this machine's settings name no backup. If the old ov.conf is lost, give the backup's "
            "directory or URL with --location; see " CMD "knarr promote --help" CMD_END);
    conf_free(&conf);
    return code;
}

static const char *
find_mistake(const struct promote *self)
{
    if (!self->name && !recovery_given.location)
        return "give the NAME of a backup, or its directory or URL with --location";
    if ((old_name && !*old_name) || (directory && !*directory))
        return directory ? "--dir is empty" : "--old-name is empty";
    if (old_name && recovery_given.location)
        return "--location is for a lost server, whose primary does not become a backup. Leave out "
               "--old-name";
    return recovery_key_mistake(&recovery_given);
}

enum exit_code
run_promote(struct call *call)
{
    struct promote self = { call, call->arguments[0], .directory = directory, .without = without,
        .is_consistent = is_consistent };
    const char *mistake = find_mistake(&self);
    struct report report;

    if (mistake)
        return call_usage(call, "%s", mistake);
    if (directory && pinned_check_way(directory, &report) != DONE)
        return admin_end(REFUSED, &report);
    if (recovery_given.location)
        return location_run(&self);
    return options_refuse(call, new_machine_options, "needs --location with a directory or a URL")
        ? run_with_settings(&self)
        : EXIT_USAGE;
}
