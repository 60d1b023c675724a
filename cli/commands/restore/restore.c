/*
 * restore - turns the command line into the options of the library, and runs it for the named path, or
 * for each account. Only a command that names a watched folder writes there.
 *
 * Access keys and bucket settings return only with their account and URI, because an earlier state may
 * undo a revocation.
 */
#include "cli/commands/restore/restore.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/watched_path.h"
#include "client/tree/local.h"
#include "conf/conf.h"
#include "conf/gateway/key_list.h"
#include "conf/service.h"

#include <errno.h>
#include <libgen.h>
#include <unistd.h>

static int deletes, gives_up, by_name, is_dry;

const struct poptOption restore_options[] = {
    INCLUDE_OPTIONS(past_options),
    { "all", 0, POPT_ARG_NONE, &options.all, 0,
        "restore the files of all accounts, instead of a PATH", NULL },
    { "overwrite", 0, POPT_ARG_NONE, &options.overwrite, 0,
        "also replace files that have changed since then; their present content is kept, too",
        NULL },
    { "delete", 0, POPT_ARG_NONE, &deletes, 0,
        "with --overwrite: also take away the files that came later; they are kept, too", NULL },
    { "give-up", 0, POPT_ARG_NONE, &gives_up, 0,
        "on a full disk: delete what this restore has set aside, and keep nothing that it replaces",
        NULL },
    { "dry-run", 'n', POPT_ARG_NONE, &is_dry, 0, "list the files, and change nothing", NULL },
    { "by-name", 0, POPT_ARG_NONE, &by_name, 0,
        "give users and groups the numbers that their names have on this machine", NULL },
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "set the stored numbers even if they mean other users here, and go on where a directory or "
        "a file is in doubt",
        NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

/* ---- commands to print ----------------------------------------------------------------------- */

char *
restore_name(const struct restore_command *self, const char *path)
{
    char uri[URI_BYTES_MAX + 1];

    if (self->options.folder)
        return folder_local_path(self->options.folder, self->options.copy, path);
    return memory_print("%s", path_to_uri_or_path(path, uri));
}

static void
add_option(struct bytes *words, const char *option, const char *value)
{
    if (!value)
        return;
    bytes_add_text(words, option);
    bytes_add_text(words, shell_word(value).text);
}

static char *
words_for(const char *name, const char *time, const char *more)
{
    struct bytes words = {};

    bytes_add_text(&words, name ? shell_word(name).text : "--all");
    add_option(&words, " --at ", time);
    bytes_add_text(&words, more);
    bytes_add_text(&words, options.consistent ? " --consistent" : "");
    bytes_add_text(&words, is_dry ? " --dry-run" : "");
    bytes_add_text(&words, by_name ? " --by-name" : "");
    bytes_add_text(&words, options.yes ? " --yes" : "");
    add_option(&words, " --from ", options.from);
    if (call_is_given(options.account) && !options.all) /* which visits each account */
        add_option(&words, " --account ", options.account);
    if (call_is_given(options.user))
        add_option(&words, " --user ", options.user);
    return bytes_text(&words);
}

static const char *
given_flags(void)
{
    return deletes ? " --overwrite --delete" : options.overwrite ? " --overwrite" : "";
}

char *
restore_words(const struct restore_command *self, const char *path, const char *time,
    const char *more)
{
    AUTO_FREE char *name = *path ? restore_name(self, path) : nullptr;

    return words_for(name, time, more);
}

char *
restore_same_words(const struct restore_command *self, const char *time, const char *more)
{
    AUTO_FREE char *flags = memory_print("%s%s", given_flags(), more);

    return restore_words(self, self->path, time, flags);
}

/* The directory may be missing, and then the nearest one above it counts. */
bool
restore_add_sudo_for(const char *directory)
{
    AUTO_FREE char *copy = memory_print("%s", directory);
    char *nearest = copy;
    struct stat found = { .st_uid = geteuid() };
    bool is_foreign;

    while (stat(nearest, &found) != 0 && strlen(nearest) > 1)
        nearest = dirname(nearest);
    is_foreign = found.st_uid != geteuid() && access(nearest, W_OK) != 0 && errno == EACCES;
    if (is_foreign)
        remedy_reader.rights = RIGHTS_NONE;
    return is_foreign;
}

/* ---- watched folders ------------------------------------------------------------------------- */

static bool
has_unit_here(const struct folder *folder)
{
    char unit[UNIT_NAME_BYTES];

    return *service_find_folder_unit(folder->directory, unit);
}

/* Return true if the folder was on another machine than the server before a recovery. */
static bool
was_elsewhere(const struct folder *folder)
{
    return folder->state.machine == 0 && folder->state.not_machine == folder_this_machine();
}

/*
 * Another machine may well have a directory with the same path, so the watcher tells us its machine.
 * Its unit is even better proof, because its sandbox keeps the host's name from the time of the start.
 * We have to guess if the watcher has not reported since a recovery. A new machine
 * lacks the folder itself, so we look for its parent.
 */
static bool
is_on_this_machine(const struct folder *folder)
{
    AUTO_FREE char *parent = view_dup(path_parent(view_of(folder->directory)));

    if ((!folder->state.is_external && !call_is_given(options.endpoint)) || has_unit_here(folder))
        return true;
    if (folder->state.machine != 0)
        return folder->state.machine == folder_this_machine();
    return local_is_directory(parent) && !(options.has_several && was_elsewhere(folder));
}

/* The command after a fire must not guess. At other times, the user has chosen this very folder. */
static bool
has_its_disk(const struct restore_command *self)
{
    const struct folder *folder = self->options.folder;
    AUTO_FREE char *point = folder_find_unmounted(folder);
    AUTO_FREE char *words = restore_same_words(self, options.at, "");

    if (!point || (options.yes && !options.has_several))
        return true;
    if (!options.has_several && folder->state.recovered_ns == 0) {
        call_notice(
            "no disk is mounted at %s, so the files go to the disk that holds this directory",
            point);
        return true;
    }
    call_failed("%s is not restored, because no disk is mounted at %s. Mount it, then " CMD
                "knarr restore %s" CMD_END
                ". If the folder has no disk of its own any more, add --yes",
        folder->directory, point, words);
    return false;
}

/* Return true if we may write to the folder. Otherwise print the command that may. */
static bool
may_write(const struct restore_command *self)
{
    const struct folder *folder = self->options.folder;
    AUTO_FREE char *words = restore_same_words(self, options.at, "");
    const bool is_here = is_on_this_machine(folder);
    const bool is_trusted = watched_path_is_trusted(folder) || has_unit_here(folder);
    const bool may_be_here = is_here || (folder->state.machine == 0 && !was_elsewhere(folder));

    if (is_here)
        restore_add_sudo_for(folder->directory);
    if (may_be_here && !has_its_disk(self))
        return false;
    if (!is_here && may_be_here)
        call_failed(
            "%s is not restored, because its parent is missing. Mount or create that, or if "
            "the folder is on another machine, go there. Then run " CMD "knarr restore %s" CMD_END,
            folder->directory, words);
    else if (!is_here)
        call_failed("the folder %s is on another machine. To restore it, go to that machine, and "
                    "run " CMD "knarr restore %s" CMD_END,
            folder->directory, words);
    else if (!is_trusted) /* or else a server could choose where we write */
        call_failed("%s follows a watched folder. To write into that folder, give its local "
                    "path: " CMD "knarr restore %s" CMD_END,
            self->options.uri, words);
    return is_here && is_trusted;
}

/* Find the folder in which the named path lies. The others lie below it, and we skip them. */
static bool
find_folders(struct restore_command *self)
{
    static char *const none[] = { nullptr };
    struct knarr_result result;

    if (folders_ask(self->call->knarr, self->options.uri, FOLDER_LIST, &self->folders, &result) !=
        KNARR_DONE)
        return call_end(&result) == EXIT_DONE;
    self->copies = memory_new((self->folders.count + 1) * sizeof *self->copies);
    self->options.skipped = self->copies;
    for (size_t i = 0; i < self->folders.count; i++) {
        char *copy = self->copies[i] = memory_new(PATH_BYTES_MAX + 1);

        call_path_or_empty(self->folders.at[i].uri, copy);
        if (!*copy ||
            (strcmp(self->path, copy) != 0 && !path_is_under(view_of(self->path), view_of(copy))))
            continue;
        self->options.folder = &self->folders.at[i];
        self->options.copy = copy;
        self->options.skipped = none;
    }
    return true;
}

static void
name_skipped_folders(const struct restore_command *self)
{
    const enum rights rights = remedy_reader.rights;

    for (size_t i = 0; i < self->folders.count; i++) {
        const struct folder *folder = &self->folders.at[i];
        AUTO_FREE char *words = words_for(folder->directory, options.at, given_flags());

        if (!folder->state.is_external)
            restore_add_sudo_for(folder->directory);
        call_failed("%s is not restored, because it is a watched folder. To restore it%s: " CMD
                    "knarr restore %s" CMD_END,
            folder->directory, folder->state.is_external ? ", on its machine" : "", words);
        remedy_reader.rights = rights;
    }
}

static bool
is_whole_folder(const struct restore_command *self)
{
    return self->options.folder && strcmp(self->path, self->options.copy) == 0;
}

/*
 * Return true for the restore that a recovery has printed. Its user wants the folder as it was, and no
 * offer of the files that she had deleted before. Soon the same words ask for such an offer again.
 */
static bool
follows_recovery(const struct restore_command *self, const struct message_folder *state)
{
    constexpr uint64_t DAY_NS = UINT64_C(86'400'000'000'000);
    const struct restore_hints *hints = &self->result.hints;

    return is_whole_folder(self) && !options.at && state->recovered_ns > 0 &&
        (hints->count == 0 || hints->at[0].at_ns < state->recovered_ns) &&
        (options.has_several || state->current_ns == 0 ||
            clock_wall_ns() < state->recovered_ns + DAY_NS);
}

/*
 * Have the watcher copy the files that we have replaced. It would take them for busy files and delay
 * them, while the server's clients went on reading the damage. The restore itself is done, so we do
 * not wait for long, and leave any trouble of the watcher to the status.
 */
static void
follow_watcher(const struct restore_command *self)
{
    enum { WAIT_MS = 10000 };
    const struct folder *folder = self->options.folder;
    const uint64_t *counts = self->result.counts;
    [[gnu::cleanup(folders_fini)]] struct folders now = {};
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct report ignored;

    if (is_dry || self->result.is_aborted)
        return;
    if ((folder->state.watcher == WATCHER_ALIVE &&
            counts[RESTORE_REPLACED] + counts[RESTORE_DELETED] > 0) ||
        (folder->state.lost > 0 && is_whole_folder(self))) {
        call_capture_errors(&ignored);
        if (watch_flush(self->call->knarr, self->options.uri, WAIT_MS) == EXIT_DONE)
            folders_ask(self->call->knarr, folder->uri, FOLDER_LIST, &now, &result);
        call_capture_errors(nullptr);
        knarr_result_clear(&result);
    }
    restore_explain_alarm(self, now.count == 1 ? now.at : nullptr);
}

/* ---- the runs -------------------------------------------------------------------------------- */

static void
expect_file(void *command, uint64_t bytes)
{
    progress_expect_file(&((struct restore_command *) command)->progress, bytes);
}

static void
count_bytes(void *command, uint64_t count)
{
    progress_add(&((struct restore_command *) command)->progress, count);
}

/* Restore an account with its own connection. No URI leads into another account. */
static bool
visit_account(void *command, const struct earlier_entry *account)
{
    struct restore_command *self = command;
    struct restore_options own = self->options;
    char uri[URI_BYTES_MAX + 1];

    if (!*account->entry.uri || !account->entry.is_directory)
        return true;
    if (strcmp(account->path, "/" GATEWAY_ACCOUNT) == 0) {
        self->skipped_access = true;
    } else if (call_connect_for(self->call, account->path, uri)) {
        own.writer = self->call->knarr;
        own.path = account->path;
        own.uri = uri;
        restore_run(&own, &self->result);
    }
    self->result.counts[RESTORE_ERROR] += self->call->status != EXIT_DONE;
    return !self->result.is_aborted && self->call->status == EXIT_DONE &&
        self->result.refusal == RESTORE_NOT_REFUSED;
}

static void
visit_accounts(struct restore_command *self)
{
    struct earlier_listing listing = { self->options.time, "/", SCOPE_CHILDREN, visit_account,
        past_note_failure, .context = self,
        .rows = self->options.deletes ? ROWS_LAST : ROWS_AT_TIME };
    struct knarr_result result;

    earlier_list(self->reader.knarr, &listing, &result);
    self->result.counts[RESTORE_ERROR] += call_end(&result) != EXIT_DONE;
    self->result.is_uncertain |= listing.is_uncertain && result.outcome == KNARR_DONE;
    self->result.at_ns = self->options.time.at_ns;
}

/* A consistent restore changes no account unless it can change them all. */
static void
restore_all(struct restore_command *self)
{
    self->options.only_checks = options.consistent && !is_dry;
    if (self->options.only_checks)
        visit_accounts(self);
    self->options.only_checks = false;
    if (self->result.refusal == RESTORE_NOT_REFUSED && self->result.counts[RESTORE_ERROR] == 0)
        visit_accounts(self);
}

/* Connect the reader. A watched folder can do without the backups, and then gets what the primary has. */
static bool
connect_reader(struct restore_command *self, struct period period)
{
    struct restore_options *own = &self->options;
    char path[PATH_BYTES_MAX + 1];

    own->has_versions = options.at ? past_connect(&self->reader, own->uri)
                                   : past_connect_now(&self->reader, own->uri, path);
    own->reader = self->reader.knarr;
    own->time =
        own->has_versions ? past_chosen_time() : (struct earlier_time){ .at_ns = period.last_ns };
    return own->has_versions ||
        (own->reader && own->folder && !options.from && !options.consistent && !own->deletes);
}

/* Return true if --at names a time that is kept. Nobody wants her files replaced by those of another. */
static bool
may_overwrite(const struct restore_command *self)
{
    const struct earlier_months months = past_months();
    char before[MOMENT_BYTES], after[MOMENT_BYTES];

    if (!options.overwrite || months.before_ns == 0)
        return true;
    AUTO_FREE char *earlier = restore_same_words(self, moment_print(months.before_ns, before), "");
    AUTO_FREE char *later = restore_same_words(self, moment_print(months.after_ns, after), "");

    call_failed("nothing was changed, because only the ends of the months are kept from that time. "
                "For the state before it: " CMD "knarr restore %s" CMD_END
                ". For the state after it: " CMD "knarr restore %s" CMD_END,
        earlier, later);
    return false;
}

static enum exit_code
restore(struct restore_command *self, struct period period)
{
    const struct folder *folder = self->options.folder;
    bool has_succeeded;

    if (gives_up && !folder)
        return call_usage(self->call, "--give-up is only for a path in a watched folder");
    if (folder && !may_write(self)) /* no command could do more here for another machine's folder */
        return options.has_several && was_elsewhere(folder) ? EXIT_DONE : EXIT_FAILED;
    if (!connect_reader(self, period) || !may_overwrite(self))
        return EXIT_FAILED;
    if (self->options.uri)
        restore_run(&self->options, &self->result);
    else
        restore_all(self);
    if (folder && follows_recovery(self, &folder->state)) {
        restore_result_fini(&self->result);
        self->result.hints = (struct restore_hints){};
        self->lacks_nothing = restore_has_found_nothing(&self->result) && self->has_begun &&
            local_is_directory(folder->directory);
    }
    has_succeeded = self->lacks_nothing || restore_has_succeeded(&self->result, folder);
    restore_end_report(self);
    if (has_succeeded && !is_dry && is_whole_folder(self))
        has_succeeded = folder_start_watcher(self->call, folder);
    if (folder && self->has_begun)
        follow_watcher(self);
    return has_succeeded ? EXIT_DONE : EXIT_FAILED;
}

/* ---- the command ----------------------------------------------------------------------------- */

static const char *
usage_mistake(const struct call *call)
{
    const bool has_one_target = call->count + options.all == 1;

    if (!(has_one_target && options.at) && options.from && strchr(options.from, '/'))
        return "--from takes the name of a backup. To recover from a directory or a URL, use "
               "--location with recover; see " CMD "knarr recover --help" CMD_END;
    if (!has_one_target)
        return "say what you want back: either a PATH or --all. If the primary is lost, see " CMD
               "knarr recover --help" CMD_END ". If it only has missing or damaged files, run " CMD
               "knarr verify --repair" CMD_END;
    if (!options.at && (options.all || options.overwrite || deletes || options.consistent))
        return "say with --at TIME which state you want back. 'knarr versions PATH' lists the "
               "times";
    if (!options.overwrite && (deletes || gives_up))
        return deletes ? "--delete needs --overwrite" : "--give-up needs --overwrite";
    if (options.all && (options.account || options.user))
        return "--all restores every account. For one account, give the PATH viking:// instead";
    return NULL;
}

/* "2026-05-12T10.02.03.250": FAT has no colons. */
static void
name_run(char name[MOMENT_BYTES])
{
    moment_print(clock_wall_ns(), name);
    name[strlen("2026-05-12T10:02:03.250")] = '\0';
    for (char *colon = strchr(name, ':'); colon; colon = strchr(colon, ':'))
        *colon = '.';
}

static void
command_fini(struct restore_command *self)
{
    for (size_t i = 0; self->copies && self->copies[i]; i++)
        free(self->copies[i]);
    for (enum restore_event_kind kind = 0; kind < RESTORE_EVENT_KINDS; kind++)
        bytes_free(&self->samples[kind]);
    free((void *) self->copies);
    free((char *) self->options.command);
    bytes_free(&self->only_copies);
    folders_fini(&self->folders);
    restore_result_fini(&self->result);
    knarr_close(&self->reader.knarr);
}

/* What makes a command the same one for the note leaves out the options that we advise the user to add. */
static void
take_options(struct restore_command *self)
{
    const char *uri = self->call->arguments[0];

    call_path_or_empty(uri, self->path);
    name_run(self->run_name);
    self->options = (struct restore_options){ .writer = self->call->knarr,
        .path = self->path,
        .uri = uri,
        .has_time = options.at,
        .overwrites = options.overwrite,
        .deletes = deletes || (options.consistent && options.overwrite),
        .is_dry = is_dry,
        .wants_hints = uri,
        .gives_up = gives_up,
        .by_name = by_name,
        .ignores_doubts = options.yes,
        .command = memory_print("%s --at %s%s%s --from %s", self->path,
            options.at ? options.at : "", given_flags(), options.consistent ? " --consistent" : "",
            options.from ? options.from : ""),
        .run_name = self->run_name,
        .conf_file = options.config,
        .find_path = call_path,
        .context = self,
        .on_event = restore_report_event,
        .on_backup = past_note_failure,
        .on_expected = expect_file,
        .on_bytes = count_bytes };
}

enum exit_code
run_restore(struct call *call)
{
    [[gnu::cleanup(command_fini)]] struct restore_command self = { .call = call,
        .reader.command = call->command,
        .json.out = stdout };
    const char *mistake = usage_mistake(call);
    struct period period = { 0, 0 };
    enum exit_code code;

    if (mistake)
        return call_usage(call, "%s", mistake);
    if (options.at && !option_period(call, options.at, &period))
        return EXIT_USAGE;
    if (!call_has_server())
        return call_failed("restore needs a running server. If the primary or the machine is lost, "
                           "see knarr recover --help. Otherwise start the server");
    if (!call_connect(call))
        return call->status;
    take_options(&self);
    if (!find_folders(&self))
        return EXIT_FAILED;
    if (!options.json && !is_dry)
        progress_begin_files(&self.progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    code = restore(&self, period);
    if (self.options.folder || self.folders.count == 0 || code == EXIT_USAGE)
        return code;
    name_skipped_folders(&self);
    return EXIT_FAILED;
}
