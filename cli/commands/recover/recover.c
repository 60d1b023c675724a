#include "cli/commands/recover/recover.h"

#include "actors/server/places/identity.h"
#include "actors/server/places/workspace.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"
#include "base/system/program.h"
#include "cli/commands/commands.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/commands/recover/run.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "conf/places.h"

#include <errno.h>
#include <stdarg.h>
#include <unistd.h>

enum { WORDS_MAX = 16 };

void
recovery_say(const struct recovery *self, const char *format, ...)
{
    va_list arguments;
    char *line;

    va_start(arguments, format);
    if (vasprintf(&line, format, arguments) < 0)
        memory_exhausted();
    va_end(arguments);
    if (strstr(format, REMEDY_MARK))
        remedy_make_printable(line);
    else
        utf8_make_printable(line); /* the values may come from the kit of a hostile backup */
    text_advice(recovery_out(self), "%s", line);
    free(line);
}

/* ---- the files ----------------------------------------------------------------------------- */

/*
 * Run `recover --fence` with the new settings, and return its exit status. It needs a process of
 * its own because it gives up root, which we still need to start the service.
 */
static int
recover_files(const struct recovery *self)
{
    char *program = program_beside("knarr"), time[MOMENT_BYTES];
    const char *words[WORDS_MAX] = { program, "recover", "--config", self->file, "--as-step" };
    const char *backup = recovery_has_primary(self) ? NULL : self->draft.name;
    const char *const more[] = { backup ? "--from" : NULL, backup, backup ? "--fence" : NULL,
        self->is_consistent ? "--consistent" : NULL, self->takes_unlisted ? "--unlisted" : NULL,
        self->is_unverified ? "--unverified" : NULL, self->overwrites ? "--overwrite" : NULL,
        self->wants_json ? "--json" : NULL, self->at ? "--at" : NULL,
        self->at ? moment_print(self->at_ns, time) : NULL };
    size_t count = 5;
    int status;

    for (size_t i = 0; i < sizeof more / sizeof *more; i++)
        if (more[i])
            words[count++] = more[i];
    fflush(NULL);
    status = program_run(words);
    if (status < 0)
        fprintf(stderr, "knarr: cannot run %s: %s\n", program, strerror(errno));
    free(program);
    return status < 0 ? EXIT_FAILED : status;
}

/* The operator has just shown a copy of the key, so the new server needs no reminder. */
void
recovery_note_key_copy(struct recovery *self)
{
    const uid_t user = geteuid();
    struct conf *conf = self->key ? settings_load(self->file) : NULL;

    if (conf && seteuid(install_owner(conf)) == 0) {
        kit_note_key_copy(conf, &self->report);
        if (seteuid(user) != 0)
            abort();
    }
    conf_free(&conf);
}

/* ---- the next steps ------------------------------------------------------------------------ */

void
recovery_advise_start(const struct recovery *self, const struct conf *conf)
{
    const char *openviking_config = conf->openviking_config;

    if (openviking_config)
        recovery_say(self,
            "Bring back the search index, then start OpenViking: " CMD
            "knarr openviking attach %s" CMD_END,
            shell_word(openviking_config).text);
    else
        recovery_say(self, "Start the server" HOW_TO_START);
}

static void
advise_backups(const struct recovery *self)
{
    const struct conf *conf = self->conf;
    bool is_first = true;

    for (size_t b = 0; b < conf->backup_count && !recovery_has_primary(self); b++) {
        if (!(conf_durable_receivers(conf) >> b & 1) ||
            strcmp(conf->backups[b].name, self->draft.name) == 0)
            continue;
        if (is_first)
            recovery_say(self,
                "The other backups are paused. When the old server is gone for good, resume or "
                "remove them:");
        is_first = false;
        recovery_say(self, "    " CMD "knarr backup resume %s" CMD_END, conf->backups[b].name);
    }
}

/* End a recovery on a machine that was set up before. Without folders, the next step is obvious. */
static void
advise_next_steps(void *recovery)
{
    struct recovery *self = recovery;

    recovery_read_folders(self, self->conf);
    if (self->conf->folder_count == 0 && self->folders.alarms.length == 0)
        return;
    fputc('\n', recovery_out(self));
    recovery_advise_start(self, self->conf);
    recovery_advise_folders(self, self->conf);
}

static bool
can_start(const struct recovery *self)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX "/catalog.db", self->conf->workspace);
    char *recovering = memory_print("%s/" INTERNAL_PREFIX "/" RECOVERING, self->conf->workspace);
    const bool can = places_exists(state) && !places_exists(recovering);

    free(state);
    free(recovering);
    return can;
}

/* Return true if the last recovery has brought files back, but not all, or without some backup. */
static bool
has_faults(const struct recovery *self)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX, self->conf->workspace);
    const bool has = recovery_has_logged_faults(state);

    free(state);
    return has;
}

/*
 * Start the service only after a complete recovery. Else the operator may want another attempt,
 * or must first replace what an intruder knows. After a failure, a workspace that `could_start`
 * before may have got no file.
 */
static void
conclude(struct recovery *self, int status, bool could_start)
{
    if (status == EXIT_DONE)
        attempt_end(self);
    else if (!can_start(self) && self->attempt.conf && !attempt_survivor(self) &&
        !self->conf->primary.bucket)
        recovery_say(self,
            "Remove the cause, and repeat the command. If the files need another disk than that of "
            "%s, add --dir DIR.",
            self->conf->primary.place);
    if (!can_start(self))
        return;
    recovery_note_key_copy(self);
    recovery_read_folders(self, self->conf);
    if (status != EXIT_DONE && could_start) {
        if (has_faults(self))
            advise_next_steps(self);
        return;
    }
    fputc('\n', recovery_out(self));
    if (recovery_suspects_kit(self))
        suspect_advise(self);
    if (self->conf->backup_count == 0)
        survivor_advise(self);
    else if (!self->kit.settings && !self->keeps_file && !self->at)
        recovery_say(self, OTHERS_UNKNOWN "run this command with its --location and --to DIR.");
    if (status != EXIT_DONE)
        recovery_say(self,
            "Something is missing, old or undone, as described above. If a backup was not "
            "seen, connect it and repeat the command. If you accept the result:");
    if (status != EXIT_DONE || recovery_suspects_kit(self) ||
        !install_control_service(self->file, "start"))
        recovery_advise_start(self, self->conf);
    else if (recovery_has_primary(self))
        recovery_say(self, "The service is running.");
    else
        recovery_say(self, "The service is running, and writes to the backup '%s'.",
            self->draft.name);
    advise_backups(self);
    recovery_advise_folders(self, self->conf);
}

/* ---- with --location ----------------------------------------------------------------------- */

/* With sudo, the command gives the disk to the service itself. */
static enum outcome
check_owner(struct recovery *self)
{
    if (recovery_check_owner(self->location, !self->to, &self->report) == DONE)
        return DONE;
    return install_is_service(self->file)
        ? recovery_refuse(self, "%.200s has another owner, so run the command with sudo",
              self->location)
        : REFUSED;
}

enum outcome
recovery_open_backup(struct recovery *self)
{
    enum outcome outcome = install_choose_file(self->config, &self->file, &self->report);
    struct conf *present = outcome == DONE ? settings_load(self->file) : NULL;

    log_setup(LEVEL_ERROR, false);
    if (outcome == DONE)
        outcome = check_owner(self);
    if (outcome == DONE)
        outcome = pinned_check_way(self->location, &self->report); /* a URL has no links */
    if (outcome == DONE)
        outcome = origin_open(self);
    if (outcome == DONE)
        outcome = origin_unlock(self, present);
    conf_free(&present);
    return outcome;
}

enum outcome
recovery_plan(struct recovery *self)
{
    enum outcome outcome = settings_prepare(self);

    if (outcome == DONE && !self->is_set_up && newest_kit_take(self))
        outcome = settings_prepare(self);
    if (outcome == DONE)
        outcome = machine_check(self);
    if (outcome == DONE)
        outcome = files_choose_paths(self);
    if (outcome == DONE)
        settings_show(self);
    return outcome;
}

static enum outcome
save_all(struct recovery *self)
{
    enum outcome outcome = machine_prepare(self);

    if (outcome == DONE)
        outcome = files_save(self);
    if (outcome == DONE)
        outcome = settings_save(self);
    attempt_load(self);
    return outcome;
}

enum outcome
recovery_set_up(struct recovery *self)
{
    const enum outcome outcome = save_all(self);

    self->is_set_up = outcome == DONE;
    while (self->is_set_up && newest_kit_take(self))
        if (recovery_plan(self) != DONE || save_all(self) != DONE)
            return REFUSED;
    return outcome;
}

void
recovery_fini(struct recovery *self)
{
    char *texts[] = { self->location, self->from, self->to, self->key, self->vault_settings,
        self->config, self->at, self->file, self->text, self->suspect_text, self->old_primary,
        self->own_item, self->newest.backup };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        free(texts[i]);
    bytes_free(&self->folders.later_files);
    bytes_free(&self->folders.record);
    bytes_free(&self->folders.alarms);
    bytes_free(&self->folders.with_later_work);
    draft_fini(&self->draft);
    conf_free(&self->probe);
    conf_free(&self->extended);
    bucket_free(&self->configured);
    conf_free(&self->conf);
    keys_free(&self->keys);
    kit_fini(&self->kit);
    json_decref(self->newest.answers);
    attempt_fini(&self->attempt);
}

static enum exit_code
recover_from_location(struct recovery *self)
{
    enum outcome outcome;
    bool could_start;
    int status;

    outcome = recovery_open_backup(self);
    if (outcome == DONE)
        outcome = self->to ? extract(self) : recovery_plan(self);
    if (outcome == DONE && !self->to)
        outcome = recovery_set_up(self);
    if (outcome != DONE || self->to)
        return admin_end(outcome, &self->report);
    could_start = can_start(self) && !self->attempt.conf && !self->extended;
    status = can_start(self) && self->conf->backup_count == 0 ? EXIT_DONE : recover_files(self);
    if (!newest_kit_confirm(self, status == EXIT_DONE) && status == EXIT_DONE)
        status = EXIT_FAILED;
    conclude(self, status, could_start);
    return (enum exit_code) status;
}

/* ---- with this machine's ov.conf ----------------------------------------------------------- */

static enum outcome
check_not_served(struct recovery *self)
{
    if (!call_workspace_is_locked(self->conf))
        return DONE;
    return recovery_refuse(self,
        "a server or another command is using %.100s. To undo a mistake, see " CMD
        "knarr restore --help" CMD_END ". To replace missing or damaged files, run " CMD
        "knarr verify --repair" CMD_END
        ". To rebuild the primary from the backups, stop the server first" HOW_TO_STOP,
        self->conf->workspace);
}

static enum outcome
announce_fence(struct recovery *self, const struct conf_backend *backup)
{
    if (self->conf->cluster.name)
        return recovery_refuse(self,
            "%.200s belongs to a cluster, whose nodes would be fenced. To change the leader, "
            "run " CMD "knarr cluster switch" CMD_END
            ". If all nodes are lost, remove the section cluster from that file",
            self->conf->file);
    if (backup_has_worker(backup))
        return recovery_refuse(self,
            "a worker keeps '%s'. Run the command on its machine, and give its directory with "
            "--location",
            backup->name);
    recovery_say(self,
        "This recovery fences the old server: as soon as it sees the backup '%s' again, it will "
        "refuse all changes.%s",
        backup->name, backup->bucket ? " To be sure of that, this command waits for 15 s." : "");
    fflush(recovery_out(self));
    return DONE;
}

static enum exit_code
rebuild_primary(struct recovery *self, const struct conf_backend *named)
{
    struct recovery_options how = { .backup = named ? named->name : "",
        .fences = self->fences,
        .is_consistent = self->is_consistent,
        .takes_unlisted = self->takes_unlisted,
        .at_ns = self->at_ns,
        .overwrites = self->overwrites };

    if (check_not_served(self) != DONE || (self->fences && announce_fence(self, named) != DONE))
        return admin_end(REFUSED, &self->report);
    self->conf->allows_plain |= self->is_unverified;
    return recover_or_drill(self->conf, &how, self->is_step ? NULL : advise_next_steps, self);
}

static enum exit_code
copy_out(struct recovery *self, const struct conf_backend *named)
{
    struct conf *present = self->conf;
    enum outcome outcome;

    self->conf = NULL;
    log_setup(LEVEL_ERROR, false);
    outcome = origin_take_configured(self, present, named);
    conf_free(&present);
    return admin_end(outcome == DONE ? extract(self) : outcome, &self->report);
}

/* The look of a wrong name only chooses the advice. */
static enum exit_code
refuse_name(struct recovery *self)
{
    if (strchr(self->from, '/') || places_exists(self->from))
        return call_failed("--from takes the name of a backup in ov.conf. For a directory or a "
                           "URL, use --location %s",
            shell_word(self->from).text);
    return self->conf
        ? call_failed("there is no backup '%s'. See " CMD "knarr backup list" CMD_END, self->from)
        : EXIT_FAILED;
}

/* Return true for settings like those of a new installation: no backup, and the usual primary. */
static bool
looks_unconfigured(const struct conf *conf)
{
    char *usual = places_default_primary(conf->workspace);
    const bool is_usual = !conf->primary.place || strcmp(conf->primary.place, usual) == 0;

    free(usual);
    return conf->backup_count == 0 && is_usual;
}

static enum exit_code
recover_with_settings(struct call *call, struct recovery *self)
{
    const struct conf_backend *named = NULL;
    enum exit_code code;
    bool is_new_machine;

    self->conf = admin_conf(call, self->to ? AS_ANYBODY : AS_SERVER_USER_OR_ROOT);
    is_new_machine = self->conf ? looks_unconfigured(self->conf) : call->status == EXIT_USAGE;
    if (self->conf && self->from)
        named = place_find_backup(self->conf, self->from, &self->report);
    if (self->from && !named && (self->conf || is_new_machine))
        code = refuse_name(self);
    else if (self->conf)
        code = self->to ? copy_out(self, named) : rebuild_primary(self, named);
    else
        code = call->status;
    if (code != EXIT_DONE && is_new_machine)
        call_notice(
            "this machine's settings name no backup. If the old ov.conf is lost, give a backup's "
            "directory or URL with --location; see " CMD "knarr recover --help" CMD_END);
    return code;
}

/* ---- the command --------------------------------------------------------------------------- */

struct recovery recovery_given = { .draft.port = -1 };

const struct poptOption location_options[] = {
    { "key", 0, POPT_ARG_STRING, &recovery_given.key, 0,
        "your copy of the root key, which unlocks the old settings and encrypted files; '-' asks "
        "for it",
        "FILE" },
    { "vault", 0, POPT_ARG_NONE, &recovery_given.uses_vault, 0,
        "fetch the root key from Vault instead, with $VAULT_ADDR and $VAULT_TOKEN", NULL },
    { "vault-settings", 0, POPT_ARG_STRING, &recovery_given.vault_settings, 0,
        "like --vault, with these settings of encryption.vault", "JSON" },
    { "s3-endpoint", 0, POPT_ARG_STRING, &recovery_given.draft.endpoint, 0, HELP_S3_ENDPOINT,
        "URL" },
    { "region", 0, POPT_ARG_STRING, &recovery_given.draft.region, 0, HELP_REGION, "REGION" },
    { "access-key", 0, POPT_ARG_STRING, &recovery_given.draft.access_key, 0, HELP_ACCESS_KEY,
        "ID" },
    { "port", 0, POPT_ARG_INT, &recovery_given.draft.port, 0,
        "the new server's HTTP port (default: that of the old one)", "PORT" },
    POPT_TABLEEND,
};

static const struct poptOption with_location_options[] = {
    { "dir", 0, POPT_ARG_STRING, &recovery_given.draft.directory, 0,
        "where the new server stores its files (default: where the old one did)", "DIR" },
    { "trust-kit", 0, POPT_ARG_NONE, &recovery_given.trusts_kit, 0,
        "with --at: take the settings from the backup, too. Only if there was no intruder, who "
        "could have changed them",
        NULL },
    INCLUDE_OPTIONS(location_options),
    POPT_TABLEEND,
};

static const struct poptOption new_machine_options[] = {
    { "location", 0, POPT_ARG_STRING, &recovery_given.location, 0,
        "where a backup or the surviving primary is: its directory, s3://BUCKET/PREFIX or "
        "https://HOST/BUCKET/PREFIX",
        "DIR|URL" },
    INCLUDE_OPTIONS(with_location_options),
    POPT_TABLEEND,
};

const struct poptOption recover_options[] = {
    { "from", 0, POPT_ARG_STRING, &recovery_given.from, 0,
        "the name of a backup in ov.conf: read it first, and follow it if the backups disagree",
        "BACKUP" },
    { "to", 0, POPT_ARG_STRING, &recovery_given.to, 0,
        "only copy the files of one backup, or those at PATH, into this new directory", "DIR" },
    { "at", 0, POPT_ARG_STRING, &recovery_given.at, 0,
        "recover the files as they were at this time or age: " MOMENT_EXAMPLES, "TIME" },
    { "overwrite", 0, POPT_ARG_NONE, &recovery_given.overwrites, 0,
        "with --at, if the primary still has files: set aside those that are newer", NULL },
    { "consistent", 0, POPT_ARG_NONE, &recovery_given.is_consistent, 0,
        "recover exactly the last state that a backup had in full, without later changes. Use it "
        "for files that must fit together, such as a database",
        NULL },
    { "unlisted", 0, POPT_ARG_NONE, &recovery_given.takes_unlisted, 0,
        "also recover files that are in a backup, but not in its list of files", NULL },
    { "unverified", 0, POPT_ARG_NONE, &recovery_given.is_unverified, 0,
        "with encryption: also recover files that are unsigned or unencrypted", NULL },
    { "fence", 0, POPT_ARG_NONE, &recovery_given.fences, 0,
        "with --from: fence the old server and pause the other backups, as --location does", NULL },
    /* The parent process, which has set this machine up, prints the next steps. */
    { "as-step", 0, POPT_ARG_NONE | POPT_ARGFLAG_DOC_HIDDEN, &recovery_given.is_step, 0, NULL,
        NULL },
    INCLUDE_OPTIONS(json_option),
    OPTIONS_UNDER("On a new machine:", new_machine_options),
    POPT_TABLEEND,
};

/* Return the mistake of a line that mixes the command's forms, or NULL. */
static const char *
form_mistake(const struct recovery *self)
{
    if (self->only && !self->to)
        return "recover takes a PATH only with --to DIR. To name a backup, use --from NAME or "
               "--location DIR. To get a file back while the server runs, see " CMD
               "knarr restore --help" CMD_END;
    if (self->only && !*self->only)
        return "PATH is empty";
    if (self->location && self->from)
        return "give either --from or --location";
    if (self->fences && self->to)
        return "--to only reads, and fences nothing";
    if (self->fences && !self->from)
        return self->location ? "--location always fences the old server, so leave out --fence"
                              : "--fence needs --from";
    if (self->to && (self->draft.directory || self->draft.port >= 0))
        return "--to sets up no server, so it takes neither --dir nor --port";
    if (self->to && self->overwrites)
        return "--to never replaces a file, so leave out --overwrite";
    return NULL;
}

const char *
recovery_key_mistake(const struct recovery *self)
{
    return self->key && (self->uses_vault || self->vault_settings) ? "give either --key or --vault"
                                                                   : NULL;
}

static const char *
option_mistake(struct recovery *self)
{
    if (self->takes_unlisted && (self->is_consistent || self->at))
        return "--unlisted cannot be combined with --consistent or --at";
    if (!self->at && (self->overwrites || self->trusts_kit))
        return self->overwrites ? "--overwrite needs --at" : "--trust-kit needs --at";
    return recovery_key_mistake(self);
}

enum exit_code
run_recover(struct call *call)
{
    struct period period = {};
    const char *mistake;
    enum exit_code code;

    recovery_given.only = call->arguments[0];
    recovery_given.config = options.config ? memory_print("%s", options.config) : NULL;
    recovery_given.wants_json = options.json;
    mistake = form_mistake(&recovery_given);
    if (!mistake)
        mistake = option_mistake(&recovery_given);
    if (mistake)
        return call_usage(call, "%s", mistake);
    if (recovery_given.at && !option_period(call, recovery_given.at, &period))
        return EXIT_USAGE;
    recovery_given.at_ns = period.last_ns;
    if (!recovery_given.location &&
        !options_refuse(call, with_location_options, "needs --location with a directory or a URL"))
        return EXIT_USAGE;
    code = recovery_given.location ? recover_from_location(&recovery_given)
                                   : recover_with_settings(call, &recovery_given);
    recovery_fini(&recovery_given);
    return code;
}
