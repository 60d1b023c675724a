#include "cli/knarrd/recover/recover.h"

#include "actors/server/places/workspace.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"
#include "base/system/program.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/help.h"
#include "cli/knarrd/recover/recover_internal.h"
#include "conf/places.h"
#include "conf/service.h"

#include <errno.h>
#include <stdarg.h>
#include <unistd.h>

enum { WORDS_MAX = 16 };

static bool
is_option(const char *word, const char *option)
{
    return strncmp(word, option, strlen(option)) == 0 && strchr("=", word[strlen(option)]);
}

bool
recover_is_asked(int argc, const char **argv)
{
    for (int i = 0; i < argc; i++)
        if (is_option(argv[i], "--from") || is_option(argv[i], "--to"))
            return true;
    return false;
}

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
 * Run the ordinary restore, and return its exit status. That process gives up root. A region is
 * promoted, so that the old server refuses changes if it returns.
 */
static int
restore_files(const struct recovery *self)
{
    char *program = program_beside("knarrd"), time[MOMENT_BYTES];
    const char *words[WORDS_MAX] = { program, self->was_region ? "promote" : "restore",
        self->draft.name, "--pause-others", "--config", self->file };
    const char *const options[] = { self->is_whole ? "--whole" : NULL,
        self->takes_unlisted ? "--unlisted" : NULL, self->is_unverified ? "--unverified" : NULL,
        self->overwrites ? "--overwrite" : NULL, self->wants_json ? "--json" : NULL,
        self->at ? "--at" : NULL, self->at ? moment_print(self->at_ns, time) : NULL };
    size_t count = 6;
    int status;

    for (size_t i = 0; i < sizeof options / sizeof *options; i++)
        if (options[i])
            words[count++] = options[i];
    fflush(NULL);
    status = program_run(words);
    if (status < 0)
        fprintf(stderr, "knarr restore: cannot run %s: %s\n", program, strerror(errno));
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
            "Bring back the search index, then start OpenViking: knarr init --openviking %s",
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
        recovery_say(self, "    knarr sync resume %s", conf->backups[b].name);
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

static const char *
usage_mistake(struct recovery *self, const char *surplus)
{
    const char *texts[] = { self->from, self->to, self->key, self->config, self->draft.directory };
    const uint64_t now_ns = clock_wall_ns();

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if (texts[i] && !*texts[i])
            return "the value of an option is empty";
    if (!self->from)
        return "--to needs --from PLACE: the directory or the bucket of a backup";
    if (self->only && !self->to)
        return "--from PLACE takes no name, and takes a PATH only with --to DIR";
    if (surplus || (self->only && !*self->only))
        return "--to takes at most one PATH, such as viking://resources/photos";
    if (self->to && (self->draft.directory || self->draft.port >= 0))
        return "--to sets up no server, and takes neither --dir nor --port";
    if (self->key && (self->uses_vault || self->vault_settings))
        return "give either --key or --vault";
    if (self->draft.port > UINT16_MAX)
        return "--port is at most 65535";
    if (self->takes_unlisted && (self->is_whole || self->at))
        return "--unlisted goes with neither --whole nor --at";
    if (self->overwrites && !self->at)
        return "--overwrite needs --at";
    if (self->at && !moment_parse_at(self->at, now_ns, &self->at_ns))
        return "--at needs a time in the past, such as " MOMENT_EXAMPLES;
    return NULL;
}

static int
run(void *command, const char **words)
{
    struct recovery *self = command;
    const char *mistake;
    enum outcome outcome;
    bool could_start;
    int status;

    self->only = words[0];
    mistake = usage_mistake(self, words[0] ? words[1] : NULL);
    if (mistake) {
        fprintf(stderr, "knarr restore: %s\n", mistake);
        return EXIT_USAGE;
    }
    log_setup(LEVEL_ERROR, false);
    outcome = open_backup(self);
    if (outcome == DONE)
        outcome = self->to ? extract(self) : set_up_server(self);
    fflush(stdout);
    utf8_make_printable(self->report.text);
    if (outcome != DONE)
        text_advice(stderr, "knarr restore: %s", self->report.text);
    if (outcome != DONE || self->to)
        return outcome == DONE ? EXIT_DONE : EXIT_FAILED;
    could_start = can_start(self);
    status = restore_files(self);
    conclude(self, status, could_start);
    return status;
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
static const struct poptOption table[] = {
    { "from", 0, POPT_ARG_STRING, &given.from, 0,
        "a backup: DIR, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX", "PLACE" },
    { "key", 0, POPT_ARG_STRING, &given.key, 0, "your copy of the root key; - asks for the key",
        "FILE" },
    { "vault", 0, POPT_ARG_NONE, &given.uses_vault, 0,
        "fetch the root key from Vault, with $VAULT_ADDR and $VAULT_TOKEN", NULL },
    { "vault-settings", 0, POPT_ARG_STRING, &given.vault_settings, 0,
        "the same, with these settings of encryption.vault", "JSON" },
    { "s3-endpoint", 0, POPT_ARG_STRING, &given.draft.endpoint, 0,
        "the address of the S3 service; default: AWS", "URL" },
    { "region", 0, POPT_ARG_STRING, &given.draft.region, 0, "default: us-east-1", "REGION" },
    { "access-key", 0, POPT_ARG_STRING, &given.draft.access_key, 0,
        "the secret key follows on standard input; default: the keys of the AWS tools", "ID" },
    { "to", 0, POPT_ARG_STRING, &given.to, 0,
        "only write the files, or those at PATH, into this new directory; repeat to continue",
        "DIR" },
    { "dir", 0, POPT_ARG_STRING, &given.draft.directory, 0,
        "the workspace of the new server; default: as before", "DIR" },
    { "port", 0, POPT_ARG_INT, &given.draft.port, 0, "of HTTP; default: as before", "PORT" },
    { "config", 'c', POPT_ARG_STRING, &given.config, 0, "the new ov.conf", "FILE" },
    { "whole", 0, POPT_ARG_NONE, &given.is_whole, 0, "give exactly the newest whole point", NULL },
    { "at", 0, POPT_ARG_STRING, &given.at, 0, "give the files of an earlier time", "TIME" },
    { "trust-kit", 0, POPT_ARG_NONE, &given.trusts_kit, 0,
        "with --at: there was no intruder, so take the settings from the backup", NULL },
    { "overwrite", 0, POPT_ARG_NONE, &given.overwrites, 0,
        "with --at: set the primary's later files aside", NULL },
    { "unlisted", 0, POPT_ARG_NONE, &given.takes_unlisted, 0,
        "also take files that no manifest lists", NULL },
    { "unverified", 0, POPT_ARG_NONE, &given.is_unverified, 0,
        "also take rows without a right MAC, and plain copies", NULL },
    { "json", 0, POPT_ARG_NONE, &given.wants_json, 0, "print the result in JSON", NULL },
    POPT_TABLEEND,
};

int
recover(int argc, const char **argv)
{
    const int status = help_run(table, argc, argv, run, &given);

    recovery_fini(&given);
    return status;
}
