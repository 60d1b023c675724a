#include "cli/commands/folder/folder.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/system/program.h"
#include "cli/commands/commands.h"
#include "cli/line/arguments.h"
#include "cli/line/options.h"
#include "cli/output/folders.h"
#include "cli/output/terminal.h"
#include "cli/output/text.h"
#include "client/mirror/watch/watcher.h"
#include "conf/conf.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { POLL_MS = 50, STOP_S = 3 };

bool
watch_is_named(const char *word, const char *directory, const char *uri)
{
    char *as_uri = arguments_uri(word);
    char *as_path = *word && !arguments_has_scheme(word) ? places_absolute(word) : NULL;
    char *real = as_path ? realpath(as_path, NULL) : NULL;
    const bool is_named = strcmp(as_uri, uri) == 0 ||
        (as_path && strcmp(as_path, directory) == 0) || (real && strcmp(real, directory) == 0);

    free(real);
    free(as_uri);
    free(as_path);
    return is_named;
}

/* ---- folder list ----------------------------------------------------------------------------- */

enum exit_code
run_folder_list(struct call *call)
{
    struct folders folders = { NULL, 0 };
    struct json json = { stdout, false };
    struct knarr_result result;

    if (!call_connect(call))
        return call->status;
    if (folders_ask(call->knarr, NULL, FOLDER_LIST, &folders, &result) != KNARR_DONE)
        return call_end(&result);
    if (options.json) {
        folders_print_json(&folders, &json, NULL);
        json_end(&json);
    } else if (folders.count == 0) {
        text_advice(stdout,
            "No folder is watched. To add a folder: " CMD "knarr folder add DIRECTORY" CMD_END);
    } else {
        folders_print(&folders);
    }
    folders_fini(&folders);
    return call_end(&result);
}

/* ---- folder watch ---------------------------------------------------------------------------- */

static volatile sig_atomic_t is_stopping;

/* Ask the watcher to stop.  The alarm ends a wait for a dead server. */
static void
on_stop(int number)
{
    (void) number;
    is_stopping = true;
    alarm(STOP_S);
}

/* The next start compares the folder anyway. A death by the signal would leave a failed unit. */
static void
on_overdue_stop(int number)
{
    (void) number;
    _exit(EXIT_DONE);
}

static struct knarr *
connect_again(struct report *report)
{
    struct call call = { .command = NULL };

    call_capture_errors(report);
    call_connect(&call);
    call_capture_errors(NULL);
    return call.knarr;
}

/* Many states name the folder themselves. */
static void
print_state(const char *folder, const char *state, bool is_healthy)
{
    const enum log_level level = is_healthy ? LEVEL_INFO : LEVEL_WARN;

    if (view_begins(view_of(state), folder))
        call_say(level, "%s", state);
    else
        call_say(level, "%s: %s", folder, state);
}

/* We share the server's log, where a file's name must not pass for one of its events. */
static void
join_log(void)
{
    struct conf *conf = call_conf(false);

    if (conf)
        log_setup((enum log_level) conf->log_level, conf->log_json);
    conf_free(&conf);
    call_write_to_log("watcher");
}

static enum exit_code
watch(struct call *call, const char *uri, struct local_settings *local)
{
    const struct frontend frontend = terminal_frontend(NULL);
    struct watch_args args = { .uri = uri,
        .local = local,
        .frontend = &frontend,
        .is_stopping = &is_stopping,
        .connect = connect_again,
        .on_state = print_state };

    if (options.parent && !program_end_with(options.parent, SIGKILL))
        return EXIT_FAILED;
    if (options.parent)
        join_log();
    if (!call_connect(call))
        return call->status;
    args.knarr = call->knarr;
    signal(SIGALRM, on_overdue_stop);
    signal(SIGINT, on_stop);
    signal(SIGTERM, on_stop);
    return watch_run(&args) ? EXIT_DONE : EXIT_FAILED;
}

static const struct folder *
find_directory(const struct folders *folders, const char *directory)
{
    for (size_t i = 0; i < folders->count; i++)
        if (strcmp(folders->at[i].directory, directory) == 0)
            return &folders->at[i];
    return NULL;
}

/*
 * Take the directory from the command line, and its excludes from ov.conf if that is at hand. A link
 * is resolved only if its own path is no folder: the owner of a folder may have replaced it.
 */
static void
read_local_settings(struct local_settings *local, const char *word, const struct folders *folders)
{
    struct conf *conf = call_conf(false);
    char *real;

    local->directory = places_absolute(word);
    real = local->directory ? realpath(local->directory, NULL) : NULL;
    if (real && !watch_find_configured(conf, local->directory) &&
        !find_directory(folders, local->directory)) {
        free(local->directory);
        local->directory = real;
    } else {
        free(real);
    }
    if (local->directory && watch_find_configured(conf, local->directory))
        watch_add_excludes(local, watch_find_configured(conf, local->directory)->excludes);
    conf_free(&conf);
}

static enum exit_code
watch_external(struct call *call, const char *word, struct local_settings *local)
{
    struct folders folders = { NULL, 0 };
    const struct folder *folder;
    struct knarr_result result;
    enum exit_code code;

    /* The process has the secrets of ov.conf and a client's access, which its user may lack. */
    prctl(PR_SET_DUMPABLE, 0);
    if (!*word || arguments_has_scheme(word))
        return call_usage(call,
            "name the folder's directory; see " CMD "knarr folder list" CMD_END);
    if (!call_connect(call))
        return call->status;
    folders_ask(call->knarr, NULL, FOLDER_LIST, &folders, &result);
    code = call_end(&result);
    read_local_settings(local, word, &folders);
    folder = local->directory ? find_directory(&folders, local->directory) : NULL;
    if (code == EXIT_DONE && !folder)
        code = call_failed("%s is not a watched folder. To add it: " CMD
                           "knarr folder add --external %s" CMD_END,
            word, shell_word(word).text);
    else if (code == EXIT_DONE)
        code = watch(call, folder->uri, local);
    folders_fini(&folders);
    return code;
}

/* The server gives its own watchers the URI. */
enum exit_code
run_folder_watch(struct call *call)
{
    struct local_settings local = { .directory = NULL };
    enum exit_code code;

    folder_become_watcher();
    code = options.parent ? watch(call, call->arguments[0], &local)
                          : watch_external(call, call->arguments[0], &local);
    for (char **pattern = local.excludes; pattern && *pattern; pattern++)
        free(*pattern);
    free(local.excludes);
    free(local.directory);
    return code;
}

/* ---- the wait for the watchers --------------------------------------------------------------- */

/* Return the order of the first answer for this folder. A folder that is new since then has none. */
static uint64_t
order_of(const struct folders *first, const struct folder *folder)
{
    for (size_t i = 0; i < first->count; i++)
        if (strcmp(first->at[i].uri, folder->uri) == 0)
            return first->at[i].state.flushes;
    return 0;
}

/* A watcher that has begun again since its flush knows nothing about the folder yet. */
static bool
is_flushed(const struct folders *first, const struct folder *folder)
{
    return folder->state.flushed >= order_of(first, folder) &&
        folder->code != HEALTH_FOLDER_COMPARING;
}

enum flush_progress { FLUSH_ENDED, FLUSH_RUNS, FLUSH_FORGOTTEN /* by a restart of the server */ };

static enum flush_progress
progress_of(const struct folders *first, const struct folders *now)
{
    enum flush_progress progress = FLUSH_ENDED;

    for (const struct folder *folder = now->at; folder < now->at + now->count; folder++)
        if (folder->state.flushes < order_of(first, folder))
            return FLUSH_FORGOTTEN;
        else if (folder->state.watcher != WATCHER_SILENT && !is_flushed(first, folder))
            progress = FLUSH_RUNS;
    return progress;
}

/* Return true if the URI, or NULL for all, covers more than this folder. */
static bool
is_above(const char *uri, const struct folder *folder)
{
    struct view above = view_of(uri ? uri : "");

    while (above.length > 0 && above.at[above.length - 1] == '/')
        above.length--;
    return !uri || path_is_under(view_of(folder->uri), above);
}

/* A folder that is away is left out, unless the user has asked for it, or for a path in it. */
static enum exit_code
judge_flush(const struct folders *first, const struct folder *folder, const char *uri)
{
    const bool is_healthy = !*folder->trouble || folder->code == HEALTH_FOLDER_POLLED;

    if (folder->state.is_away && !is_above(uri, folder))
        return call_failed("%s may have unsent changes: it is away", folder->directory);
    if (folder->state.is_away) {
        call_notice("the folder %s is left out, because it is away", folder->directory);
        return EXIT_DONE;
    }
    if (folder->state.watcher == WATCHER_SILENT)
        return call_failed("%s may have unsent changes: its watcher is not running",
            folder->directory);
    if (!is_flushed(first, folder))
        return call_failed("%s still has unsent changes", folder->directory);
    if (!is_healthy)
        return call_failed("%s is not complete on the primary: %s", folder->directory,
            folder->trouble);
    return EXIT_DONE;
}

enum exit_code
watch_flush(struct knarr *knarr, const char *uri, uint64_t timeout_ms)
{
    const uint64_t until_ms = timeout_ms > 0 ? clock_ms() + timeout_ms : UINT64_MAX;
    struct folders first = { NULL, 0 }, now = { NULL, 0 };
    enum flush_progress progress = FLUSH_FORGOTTEN;
    struct knarr_result result;
    enum exit_code code;

    do {
        if (progress == FLUSH_RUNS)
            usleep(POLL_MS * 1000);
        else if (folders_ask(knarr, uri, FOLDER_FLUSH, &first, &result) != KNARR_DONE ||
            first.count == 0)
            break;
        folders_ask(knarr, uri, FOLDER_LIST, &now, &result);
        progress = progress_of(&first, &now);
    } while (result.outcome == KNARR_DONE && progress != FLUSH_ENDED && clock_ms() < until_ms);
    code = call_end(&result);
    for (size_t i = 0; i < now.count; i++)
        if (judge_flush(&first, &now.at[i], uri) != EXIT_DONE)
            code = EXIT_FAILED;
    folders_fini(&first);
    folders_fini(&now);
    return code;
}

static bool
is_watcher_silent(struct knarr *knarr, const char *uri)
{
    struct folders found = { NULL, 0 };
    struct knarr_result result;
    bool is_silent;

    folders_ask(knarr, uri, FOLDER_LIST, &found, &result);
    is_silent = found.count == 1 && found.at->state.watcher == WATCHER_SILENT;
    knarr_result_clear(&result);
    folders_fini(&found);
    return is_silent;
}

void
watch_await_watcher(struct knarr *knarr, const char *uri)
{
    const uint64_t until_ms = clock_ms() + FOLDER_SILENCE_MS;

    while (is_watcher_silent(knarr, uri) && clock_ms() < until_ms)
        usleep(POLL_MS * 1000);
}

/* ---- accept ---------------------------------------------------------------------------------- */

/* Print the lines with an indent. Returns their number. */
static uint64_t
print_lines(const char *lines)
{
    uint64_t count = 0;

    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1, count++)
        text_line(stdout, "    %.*s", (int) (end - lines), lines);
    return count;
}

static void
print_losses(const struct folder *folder)
{
    const struct message_folder *state = &folder->state;

    if (state->held > 0) {
        uint64_t named;

        text_line(stdout,
            "These paths are missing, excluded or different in %s. If you accept that, they are "
            "removed or replaced in its copy:",
            folder->directory);
        named = print_lines(folder->held_paths);
        if (named < state->held)
            printf("    and %" PRIu64 " more\n", state->held - named);
    }
    if (state->lost > 0) {
        text_line(stdout,
            "%" PRIu64 " files of %s were removed or replaced. If you accept that, their versions "
            "can expire.%s",
            state->lost, folder->directory,
            *folder->lost_in ? " They were in these directories:" : "");
        print_lines(folder->lost_in);
    }
}

static void
print_lines_json(struct json *json, const char *key, const char *lines)
{
    json_open(json, key, '[');
    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1) {
        char *line = memory_copy(lines, (size_t) (end - lines));

        json_text(json, NULL, line);
        free(line);
    }
    json_close(json, ']');
}

/* The two lists may be incomplete, but the counts never are. */
static void
print_losses_json(const struct folder *folder)
{
    struct json json = { stdout, false };

    json_open(&json, NULL, '{');
    json_text(&json, "directory", folder->directory);
    json_text(&json, "uri", folder->uri);
    json_number(&json, "waiting", folder->state.held);
    print_lines_json(&json, "waiting_paths", folder->held_paths);
    json_number(&json, "lost", folder->state.lost);
    print_lines_json(&json, "lost_in", folder->lost_in);
    json_close(&json, '}');
    json_end(&json);
}

#define GIVE_UP ". To give these files up: " CMD "knarr folder accept %s --yes" CMD_END

static enum exit_code
refuse_unconfirmed(const struct folder *folder, const char *word)
{
    const struct shell_word directory = shell_word(folder->directory);

    /* Without held paths there is nothing to save, and during an alarm a plain restore brings the damage. */
    if (folder->state.held == 0 || folder->state.lost > 0)
        return call_failed("nothing was accepted. The status shows how to undo the loss: " CMD
                           "knarr status" CMD_END GIVE_UP,
            shell_word(word).text);
    return call_failed("nothing was accepted. To bring missing files back: " CMD
                       "knarr restore %s" CMD_END ". To save the server's files elsewhere: " CMD
                       "knarr get -r %s NEW_DIRECTORY" CMD_END GIVE_UP,
        directory.text, directory.text, shell_word(word).text);
}

static bool
holds_the_same(const struct folder *one, const struct folder *other)
{
    return one->state.held == other->state.held && strcmp(one->held_paths, other->held_paths) == 0;
}

/*
 * Return true once the watcher has given up the held paths. It does so only if the server's list,
 * which may be some seconds old, is still exact. After a restore, for example, it is not. If the
 * watcher was busy comparing, the server has cleared accepted_hash.
 */
static bool
await_acceptance(struct knarr *knarr, const struct folder *listed)
{
    const uint64_t until_ms = clock_ms() + FOLDER_SILENCE_MS;
    struct folders now = { NULL, 0 };
    bool is_alive, is_accepted;

    do {
        struct knarr_result result;

        usleep(POLL_MS * 1000);
        is_alive = folders_ask(knarr, listed->uri, FOLDER_LIST, &now, &result) == KNARR_DONE &&
            now.count > 0 && now.at->state.watcher == WATCHER_ALIVE;
        knarr_result_clear(&result);
    } while (is_alive && holds_the_same(now.at, listed) && clock_ms() < until_ms);
    is_accepted = is_alive && now.at->state.held == 0 && now.at->state.accepted_hash != 0;
    folders_fini(&now);
    return is_accepted;
}

static enum exit_code
accept_losses(const struct call *call, const struct folder *folder, bool is_confirmed)
{
    void (*const print)(const struct folder *) = options.json ? print_losses_json : print_losses;
    FILE *notes = options.json ? stderr : stdout;
    struct folders accepted = { NULL, 0 };
    struct knarr_result result;
    enum exit_code code;

    if (folder->state.held == 0 && folder->state.lost == 0) {
        print(folder);
        text_line(notes, "%s has no loss to accept%s.", folder->directory,
            folder->code == HEALTH_FOLDER_COMPARING ? " so far; the comparison is under way" : "");
        return EXIT_DONE;
    }
    if (!is_confirmed) {
        print(folder);
        fflush(stdout);
        return refuse_unconfirmed(folder, call->arguments[0]);
    }
    folders_ask(call->knarr, folder->uri, FOLDER_ACCEPT, &accepted, &result);
    code = call_end(&result);
    if (code == EXIT_DONE && accepted.count > 0) {
        if (accepted.at->state.held == 0 || await_acceptance(call->knarr, accepted.at)) {
            print(accepted.at);
            text_line(notes,
                "Accepted. The earlier versions stay for as long as each backup's keep_days and "
                "keep_months say.");
        } else {
            code = call_failed("the watcher has not confirmed that, perhaps because the folder "
                               "has just changed. To see what is left: " CMD
                               "knarr folder accept %s" CMD_END,
                shell_word(call->arguments[0]).text);
        }
    }
    folders_fini(&accepted);
    return code;
}

const struct poptOption folder_watch_options[] = {
    /* The process number of the server that runs this watcher. */
    { "parent", 0, POPT_ARG_INT | POPT_ARGFLAG_DOC_HIDDEN, &options.parent, 0, NULL, NULL },
    POPT_TABLEEND,
};

enum exit_code
run_folder_accept(struct call *call)
{
    struct folders folders = { NULL, 0 };
    const struct folder *folder = NULL, *twin = NULL;
    struct knarr_result result;
    enum exit_code code;

    if (!call_connect(call))
        return call->status;
    folders_ask(call->knarr, NULL, FOLDER_LIST, &folders, &result);
    for (size_t i = 0; i < folders.count; i++)
        if (watch_is_named(call->arguments[0], folders.at[i].directory, folders.at[i].uri)) {
            twin = folder;
            folder = &folders.at[i];
        }
    code = call_end(&result);
    if (code == EXIT_DONE && twin) /* as on two laptops */
        code =
            call_failed("'%s' names more than one folder. Give the URI instead, such as %s or %s",
                call->arguments[0], twin->uri, folder->uri);
    if (code == EXIT_DONE)
        code = folder
            ? accept_losses(call, folder, options.yes)
            : call_failed("'%s' is not a watched folder; see " CMD "knarr folder list" CMD_END,
                  call->arguments[0]);
    folders_fini(&folders);
    return code;
}

const struct poptOption folder_accept_options[] = {
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "accept the loss: the copy follows the folder, and old versions expire again", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
