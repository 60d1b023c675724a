#include "cli/commands/recover/recover.h"

#include "actors/server/places/identity.h"
#include "actors/server/places/workspace.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"
#include "base/system/program.h"
#include "cli/commands/commands.h"
#include "cli/commands/recover/promote.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/commands/recover/run.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "conf/places.h"
#include "conf/service.h"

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
    utf8_make_printable(line);
    text_advice(recovery_out(self), "%s", line);
    free(line);
}

/* ---- the files ----------------------------------------------------------------------------- */

/*
 * Run the ordinary restore, and return its exit status. That process gives up root. A worker's
 * backup is promoted, so that the old server refuses changes if it returns.
 */
static int
restore_files(const struct recovery *self)
{
    char *program = program_beside("knarr"), time[MOMENT_BYTES];
    const char *words[WORDS_MAX] = { program, "recover", "--from", self->draft.name,
        "--pause-others", "--config", self->file };
    const char *const more[] = { self->had_worker ? "--fence" : NULL,
        self->is_consistent ? "--consistent" : NULL, self->takes_unlisted ? "--unlisted" : NULL,
        self->is_unverified ? "--unverified" : NULL, self->overwrites ? "--overwrite" : NULL,
        self->wants_json ? "--json" : NULL, self->at ? "--at" : NULL,
        self->at ? moment_print(self->at_ns, time) : NULL };
    size_t count = 7;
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
static void
note_key_copy(struct recovery *self)
{
    const uid_t user = geteuid();
    struct conf *conf = self->key ? settings_load(self->file) : NULL;

    if (conf && seteuid(self->owner) == 0) {
        kit_note_key_copy(conf, &self->report);
        if (seteuid(user) != 0)
            abort();
    }
    conf_free(&conf);
}

/* ---- the next steps ------------------------------------------------------------------------ */

static void
advise_start(const struct recovery *self)
{
    const char *openviking_config = self->conf->openviking_config;

    if (openviking_config)
        recovery_say(self,
            "Bring back the search index, then start OpenViking: knarr openviking attach %s",
            shell_word(openviking_config).text);
    else
        recovery_say(self, "Start the server");
}

static void
advise_backups(const struct recovery *self)
{
    const struct conf *conf = self->conf;
    bool is_first = true;

    for (size_t b = 0; b < conf->backup_count; b++) {
        if (!(conf_durable_receivers(conf) >> b & 1) ||
            strcmp(conf->backups[b].name, self->draft.name) == 0)
            continue;
        if (is_first)
            recovery_say(self,
                "When the old server is gone for good, resume or remove its other backups:");
        is_first = false;
        recovery_say(self, "    knarr backup resume %s", conf->backups[b].name);
    }
}

static void
advise_folders(const struct recovery *self)
{
    if (self->conf->folder_count > 0)
        recovery_say(self, "Put the files back into the watched folders:");
    for (size_t i = 0; i < self->conf->folder_count; i++) {
        const struct conf_folder *folder = &self->conf->folders[i];

        recovery_say(self, "    knarr get -r %s %s --ignore-existing", shell_word(folder->uri).text,
            shell_word(folder->path).text);
        if (folder->is_external)
            recovery_say(self, "    knarr folder %s %s",
                service_is_packaged(self->file) ? "add" : "watch", shell_word(folder->path).text);
    }
}

static bool
can_start(const struct recovery *self)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX "/catalog.db", self->conf->workspace);
    char *restoring = memory_print("%s/" INTERNAL_PREFIX "/" RESTORING, self->conf->workspace);
    const bool can = places_exists(state) && !places_exists(restoring);

    free(state);
    free(restoring);
    return can;
}

/*
 * Start the service only after a complete restore. Else the operator may want another attempt,
 * or must first replace what an intruder knows. After a failure, a workspace that `could_start`
 * before may have got no file.
 */
static void
conclude(struct recovery *self, int status, bool could_start)
{
    if (!can_start(self))
        return;
    note_key_copy(self);
    if (status != EXIT_DONE && could_start)
        return;
    fputc('\n', recovery_out(self));
    if (recovery_suspects_kit(self))
        suspect_advise(self);
    if (status != EXIT_DONE)
        recovery_say(self, "The restore may be incomplete, as said above. If you accept that:");
    if (status == EXIT_DONE && !recovery_suspects_kit(self) &&
        install_control_service(self->file, "start"))
        recovery_say(self, "The service runs, and uses the backup '%s'.", self->draft.name);
    else
        advise_start(self);
    advise_backups(self);
    advise_folders(self);
}

/* ---- the command --------------------------------------------------------------------------- */

static enum outcome
open_backup(struct recovery *self)
{
    enum outcome outcome = install_choose_file(self->config, &self->file, &self->report);
    struct conf *present = outcome == DONE ? settings_load(self->file) : NULL;

    if (outcome == DONE)
        outcome = origin_open(self);
    if (outcome == DONE)
        outcome = origin_unlock(self, present);
    conf_free(&present);
    return outcome;
}

static enum outcome
set_up_server(struct recovery *self)
{
    enum outcome outcome = settings_prepare(self);

    if (outcome == DONE)
        outcome = machine_check(self);
    if (outcome == DONE)
        outcome = files_choose_paths(self);
    if (outcome != DONE)
        return outcome;
    settings_show(self);
    outcome = machine_prepare(self);
    if (outcome == DONE)
        outcome = files_save(self);
    return outcome == DONE ? settings_save(self) : outcome;
}

void
recovery_fini(struct recovery *self)
{
    char *texts[] = { self->from, self->to, self->key, self->vault_settings, self->config, self->at,
        self->file, self->text, self->suspect_text };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        free(texts[i]);
    draft_fini(&self->draft);
    conf_free(&self->probe);
    conf_free(&self->conf);
    keys_free(&self->keys);
    kit_fini(&self->kit);
}

static struct recovery given = { .draft.port = -1 };
static char *preferred;
static int pauses_others, fences;

static const struct poptOption location_options[] = {
    { "location", 0, POPT_ARG_STRING, &given.from, 0,
        "where a backup is: DIR, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX", "DIR|URL" },
    { "key", 0, POPT_ARG_STRING, &given.key, 0, "your copy of the root key; '-' asks for it",
        "FILE" },
    { "vault", 0, POPT_ARG_NONE, &given.uses_vault, 0,
        "fetch the root key from Vault, with $VAULT_ADDR and $VAULT_TOKEN", NULL },
    { "vault-settings", 0, POPT_ARG_STRING, &given.vault_settings, 0,
        "the same, with these settings of encryption.vault", "JSON" },
    { "s3-endpoint", 0, POPT_ARG_STRING, &given.draft.endpoint, 0, HELP_S3_ENDPOINT, "URL" },
    { "region", 0, POPT_ARG_STRING, &given.draft.region, 0, HELP_REGION, "REGION" },
    { "access-key", 0, POPT_ARG_STRING, &given.draft.access_key, 0, HELP_ACCESS_KEY, "ID" },
    { "to", 0, POPT_ARG_STRING, &given.to, 0,
        "only copy the files, or those at PATH, into this new directory", "DIR" },
    { "dir", 0, POPT_ARG_STRING, &given.draft.directory, 0,
        "the directory in which the new server stores its files (default: as before)", "DIR" },
    { "port", 0, POPT_ARG_INT, &given.draft.port, 0, "the HTTP port (default: as before)", "PORT" },
    { "trust-kit", 0, POPT_ARG_NONE, &given.trusts_kit, 0,
        "with --at: there was no intruder, so take the settings from the backup", NULL },
    POPT_TABLEEND,
};

const struct poptOption recover_options[] = {
    { "from", 0, POPT_ARG_STRING, &preferred, 0,
        "prefer this backup, and follow it if the backups disagree", "BACKUP" },
    { "at", 0, POPT_ARG_STRING, &given.at, 0, "recover the files as they were at this time",
        "TIME" },
    { "consistent", 0, POPT_ARG_NONE, &given.is_consistent, 0,
        "recover exactly the last state that a backup had in full, without later changes", NULL },
    { "overwrite", 0, POPT_ARG_NONE, &given.overwrites, 0,
        "with --at: set the primary's later files aside", NULL },
    { "unlisted", 0, POPT_ARG_NONE, &given.takes_unlisted, 0,
        "also recover files that the backup's manifest does not list", NULL },
    { "unverified", 0, POPT_ARG_NONE, &given.is_unverified, 0,
        "also recover files that are unsigned or unencrypted", NULL },
    { "pause-others", 0, POPT_ARG_NONE, &pauses_others, 0,
        "with --from: ignore missing backups, and leave the others paused", NULL },
    { "fence", 0, POPT_ARG_NONE | POPT_ARGFLAG_DOC_HIDDEN, &fences, 0, NULL, NULL },
    INCLUDE_OPTIONS(json_option),
    OPTIONS_UNDER("On a new machine:", location_options),
    POPT_TABLEEND,
};

static const char *
usage_mistake(struct recovery *self)
{
    if (self->only && !self->to)
        return "recover takes a PATH only with --to DIR, and a backup's name only with --from";
    if (self->only && !*self->only)
        return "PATH is empty";
    if (self->from && (preferred || pauses_others))
        return "--location names the backup, so it takes neither --from nor --pause-others";
    if (pauses_others && !preferred)
        return "--pause-others needs --from";
    if (self->to && (self->draft.directory || self->draft.port >= 0))
        return "--to sets up no server, and takes neither --dir nor --port";
    if (self->key && (self->uses_vault || self->vault_settings))
        return "give either --key or --vault";
    if (self->takes_unlisted && (self->is_consistent || self->at))
        return "--unlisted goes with neither --consistent nor --at";
    if (self->overwrites && !self->at)
        return "--overwrite needs --at";
    if (self->at && !moment_parse_at(self->at, clock_wall_ns(), &self->at_ns))
        return "--at needs a time in the past, such as " MOMENT_EXAMPLES;
    return NULL;
}

static enum exit_code
recover_from_location(struct recovery *self)
{
    enum outcome outcome;
    bool could_start;
    int status;

    log_setup(LEVEL_ERROR, false);
    outcome = open_backup(self);
    if (outcome == DONE)
        outcome = self->to ? extract(self) : set_up_server(self);
    if (outcome != DONE || self->to)
        return admin_end(outcome, &self->report);
    could_start = can_start(self);
    status = restore_files(self);
    conclude(self, status, could_start);
    return (enum exit_code) status;
}

static enum exit_code
recover_with_settings(struct call *call, struct recovery *self)
{
    struct restore_options how = { .backup = preferred ? preferred : "",
        .is_recovery = pauses_others,
        .is_consistent = self->is_consistent,
        .takes_unlisted = self->takes_unlisted,
        .at_ns = self->at_ns,
        .overwrites = self->overwrites };

    self->conf = admin_conf(call, AS_SERVER_USER_OR_ROOT);
    if (!self->conf)
        return call->status;
    if (fences && promote_prepare(&self->conf, how.backup, NULL, &self->report) != DONE)
        return admin_end(REFUSED, &self->report);
    if (fences)
        how.promoted = place_find_backup(self->conf, how.backup, &self->report);
    self->conf->allows_plain |= self->is_unverified;
    return recovery_run(self->conf, &how);
}

enum exit_code
run_recover(struct call *call)
{
    const char *mistake;
    enum exit_code code;

    given.only = call->arguments[0];
    given.config = options.config ? memory_print("%s", options.config) : NULL;
    given.wants_json = options.json;
    mistake = usage_mistake(&given);
    if (mistake)
        return call_usage(call, "%s", mistake);
    if (!given.from && !options_refuse(call, location_options, "needs --location"))
        return EXIT_USAGE;
    code = given.from ? recover_from_location(&given) : recover_with_settings(call, &given);
    recovery_fini(&given);
    return code;
}
