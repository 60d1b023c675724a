/*
 * restore - reads the files of an earlier time like get --at, and writes them to the primary.
 *
 * client/backups/rollback.h decides about each file.
 * No file is removed, and an interrupted restore can start again. Access keys and bucket settings
 * return only with their account and URI, because an earlier state may undo a revocation.
 */
#include "base/clock.h"
#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/line/call.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "client/backups/rollback.h"
#include "client/folder.h"
#include "conf/conf.h"
#include "conf/gateway/key_list.h"

#include <stdlib.h>
#include <string.h>

/* Reading and writing overlap, so each has a connection. */
struct restore {
    struct call *writer, reader;
    struct rollback rollback;
    struct folders folders;       /* that overlap the restored tree */
    char top[PATH_BYTES_MAX + 1]; /* the named path; or "" */
    bool is_file;                 /* the last path */
    bool is_aborted;              /* the server does not answer any more */
    bool skipped_access;          /* the account with the keys and the bucket settings */
    uint64_t directories, restored, unchanged, skipped, failed;
    struct progress progress;
    struct json json;
};

/* Count and print a failure, and clear the result. */
static bool
is_done(struct restore *self, struct knarr_result *result)
{
    if (result->outcome != KNARR_DONE) {
        self->failed++;
        self->is_aborted |=
            strcmp(result->cause, "timeout") == 0 || strcmp(result->cause, "network") == 0;
        progress_end(&self->progress);
    }
    return call_end(result) == EXIT_DONE;
}

/* ---- one path -------------------------------------------------------------------------------- */

static void
add_to_json(struct restore *self, const char *uri, const char *result, const char *aside)
{
    json_open(&self->json, NULL, '{');
    json_text(&self->json, "uri", uri);
    json_text(&self->json, "result", result);
    if (aside)
        json_text(&self->json, "set_aside_as", aside);
    json_close(&self->json, '}');
}

static void
print_skipped(struct restore *self, const char *uri, enum rollback_action action)
{
    progress_end(&self->progress);
    if (options.json)
        add_to_json(self, uri, "skipped", NULL);
    else
        text_line(stdout, "%s %s, and stays", uri,
            action == ROLLBACK_KEEP_DIRECTORY ? "is a directory now" : "has changed");
}

static void
print_restored(struct restore *self, const char *uri, enum rollback_action action)
{
    const bool is_dry = self->rollback.is_dry;
    const char *aside =
        action == ROLLBACK_SET_ASIDE && !is_dry ? self->rollback.aside.reason : NULL;

    if (options.json) {
        add_to_json(self, uri, action == ROLLBACK_CREATE ? "created" : "replaced", aside);
    } else if (is_dry) {
        text_line(stdout, "would %s %s", action == ROLLBACK_CREATE ? "restore" : "replace", uri);
    } else if (aside) {
        progress_end(&self->progress);
        text_line(stdout,
            "%s had a version that no backup keeps. The primary has set it aside as %s", uri,
            aside);
    }
}

static void
count_file(struct restore *self, const char *uri, enum rollback_action action)
{
    if (action == ROLLBACK_UNCHANGED) {
        self->unchanged++;
    } else if (action < ROLLBACK_CREATE) {
        self->skipped++;
        print_skipped(self, uri, action);
    } else {
        self->restored++;
        print_restored(self, uri, action);
    }
    progress_add_file(&self->progress);
}

static void
print_failed(struct restore *self, const char *uri)
{
    call_failed("%s is not restored", uri);
    if (options.json)
        add_to_json(self, uri, "failed", NULL);
}

/* Return true if the path belongs to a watched folder, whose watcher would undo a restore. */
static bool
is_watched(const struct restore *self, const char *path)
{
    for (size_t i = 0; i < self->folders.count; i++) {
        char target[PATH_BYTES_MAX + 1];

        if (call_path(self->folders.at[i].uri, target, &(struct report){ CAUSE_NONE, "" }) ==
                DONE &&
            (strcmp(path, target) == 0 || path_is_under(view_of(path), view_of(target))))
            return true;
    }
    return false;
}

static bool
restore_path(void *context, const struct earlier_entry *earlier)
{
    struct restore *self = context;
    enum rollback_action action = ROLLBACK_UNCHANGED;
    struct knarr_result result;

    if (is_watched(self, earlier->path))
        return true;
    if (strcmp(self->top, earlier->path) == 0)
        rollback_parents(&self->rollback, self->top);
    if (earlier->entry.is_directory)
        rollback_directory(&self->rollback, earlier, &result);
    else
        action = rollback_file(&self->rollback, earlier, &result);
    if (!is_done(self, &result))
        print_failed(self, earlier->entry.uri);
    else if (earlier->entry.is_directory)
        self->directories += !path_is_scope(view_of(earlier->path));
    else
        count_file(self, earlier->entry.uri, action);
    self->is_file = !earlier->entry.is_directory;
    return !self->is_aborted;
}

/* ---- all paths ------------------------------------------------------------------------------- */

static void
restore_tree(struct restore *self, const char *path)
{
    struct knarr_result result;

    self->rollback.writer = self->writer->knarr;
    self->is_file = false;
    if (past_visit(self->reader.knarr, path, SCOPE_PATH, restore_path, self, &result) ==
            KNARR_DONE &&
        !self->is_file)
        past_visit(self->reader.knarr, path, SCOPE_TREE, restore_path, self, &result);
    is_done(self, &result);
    rollback_finish(&self->rollback, &result);
    is_done(self, &result);
}

/* Restore an account with its own connection. No URI leads into another account. */
static bool
restore_account(void *context, const struct earlier_entry *account)
{
    struct restore *self = context;
    char uri[URI_BYTES_MAX + 1];

    if (strcmp(account->path, "/" GATEWAY_ACCOUNT) == 0)
        self->skipped_access = true;
    else if (account->entry.is_directory && call_connect_for(self->writer, account->path, uri))
        restore_tree(self, account->path);
    self->failed += self->writer->status != EXIT_DONE;
    return !self->is_aborted && self->writer->status == EXIT_DONE;
}

static void
count_bytes(void *progress, uint64_t count)
{
    progress_add(progress, count);
}

static void
end_json(struct restore *self)
{
    json_close(&self->json, ']');
    json_number(&self->json, "at_ns", self->rollback.time.at_ns);
    json_flag(&self->json, "dry_run", self->rollback.is_dry);
    json_number(&self->json, "restored", self->restored);
    json_number(&self->json, "unchanged", self->unchanged);
    json_number(&self->json, "skipped", self->skipped);
    json_number(&self->json, "failed", self->failed);
    json_close(&self->json, '}');
    json_end(&self->json);
}

static void
print_counts(const struct restore *self, const char *time)
{
    char files[TEXT_FIELD_BYTES], same[TEXT_FIELD_BYTES];

    printf("%s %s file%s as of %s; %s unchanged\n",
        self->rollback.is_dry ? "would restore" : "restored", text_count(self->restored, files),
        self->restored == 1 ? "" : "s", time, text_count(self->unchanged, same));
    if (self->skipped + self->failed > 0)
        printf("%s not restored%s\n", text_count(self->skipped + self->failed, files),
            self->rollback.overwrites || self->skipped == 0
                ? ""
                : ". To replace changed files, add --overwrite");
}

static enum exit_code
print_summary(struct restore *self, const char *uri)
{
    char time[TEXT_FIELD_BYTES];

    if (options.json)
        end_json(self);
    else if (self->skipped_access)
        puts("Access keys and bucket settings stay as they are now, unless you name them. See "
             "restore in knarr(1)");
    text_moment(self->rollback.time.at_ns, time);
    if (self->directories + self->restored + self->unchanged + self->skipped + self->failed == 0)
        return call_failed("no backup has %s as of %s", uri ? uri : "any file", time);
    if (!options.json)
        print_counts(self, time);
    return self->failed + self->skipped > 0 ? EXIT_FAILED : EXIT_DONE;
}

static enum exit_code
restore_all(struct restore *self, const char *uri)
{
    struct rollback *rollback = &self->rollback;
    struct knarr_result result = { .outcome = KNARR_DONE };

    rollback->reader = self->reader.knarr;
    rollback->time = past_chosen_time();
    rollback->began_ns = clock_wall_ns();
    rollback->sets_aside = true;
    rollback->on_bytes = count_bytes;
    rollback->context = &self->progress;
    if (options.json) {
        json_open(&self->json, NULL, '{');
        json_open(&self->json, "files", '[');
    } else if (!rollback->is_dry) {
        progress_begin_files(&self->progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    }
    if (!uri)
        past_visit(rollback->reader, "/", SCOPE_CHILDREN, restore_account, self, &result);
    else if (call_path(uri, self->top, &(struct report){ CAUSE_NONE, "" }) == DONE)
        restore_tree(self, self->top);
    is_done(self, &result);
    progress_end(&self->progress);
    return print_summary(self, uri);
}

/* Restore all files outside of watched folders, and name these folders. */
static enum exit_code
restore_unwatched(struct restore *self, const char *uri)
{
    char path[PATH_BYTES_MAX + 1];
    struct knarr_result result;
    enum exit_code code = EXIT_FAILED;

    if (folders_ask(self->writer->knarr, uri, FOLDER_LIST, &self->folders, &result) != KNARR_DONE)
        return call_end(&result);
    call_path_or_empty(uri, path);
    if (!is_watched(self, path))
        code = past_connect(&self->reader, uri) ? restore_all(self, uri) : self->reader.status;
    fflush(stdout);
    for (size_t i = 0; i < self->folders.count; i++) {
        const struct folder *folder = &self->folders.at[i];
        char top[PATH_BYTES_MAX + 1], *command;

        call_path_or_empty(folder->uri, top);
        command = folder_command_to_get(folder, top, path, options.at);
        code = call_failed("%s is not restored, because it follows a watched folder. To put the "
                           "earlier files into that folder: %s",
            is_watched(self, path) ? uri : folder->uri, command);
        free(command);
    }
    folders_fini(&self->folders);
    return code;
}

/* ---- the command ----------------------------------------------------------------------------- */

static int overwrites, is_dry;

const struct poptOption restore_options[] = {
    INCLUDE_OPTIONS(past_options),
    { "all", 0, POPT_ARG_NONE, &options.all, 0,
        "restore the files of all accounts, instead of one PATH", NULL },
    { "overwrite", 0, POPT_ARG_NONE, &overwrites, 0,
        "also replace files that have changed since then; their present content is kept, too",
        NULL },
    { "dry-run", 'n', POPT_ARG_NONE, &is_dry, 0, "list the files, and change nothing", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

static const char *
usage_mistake(const struct call *call)
{
    const bool is_complete = options.at && call->count + options.all == 1;

    if (!is_complete && options.from && strchr(options.from, '/'))
        return "--from takes the name of a backup. To recover from a directory or a URL, use "
               "--location with recover; see knarr recover --help";
    if (!options.at)
        return "say with --at TIME which state you want back, and add --overwrite if the file "
               "still "
               "exists. 'knarr versions PATH' lists the times. If the primary is lost, see knarr "
               "recover --help. If it only has missing or damaged files, run knarr verify --repair";
    if (!is_complete)
        return "give either a PATH or --all";
    if (options.all && (options.account || options.user))
        return "--all restores every account. For one account, give the PATH viking:// instead";
    return NULL;
}

enum exit_code
run_restore(struct call *call)
{
    struct restore self = { .writer = call,
        .reader.command = call->command,
        .rollback = { .overwrites = overwrites, .is_dry = is_dry },
        .json.out = stdout };
    const char *mistake = usage_mistake(call);
    enum exit_code code;

    if (mistake)
        return call_usage(call, "%s", mistake);
    if (!option_period(call, options.at, &(struct period){ 0, 0 }))
        return EXIT_USAGE;
    if (!call_has_server())
        return call_failed("restore needs a running server. If the primary or the machine is lost, "
                           "see knarr recover --help. Otherwise start the server");
    if (!call_connect(call))
        return call->status;
    code = restore_unwatched(&self, call->arguments[0]);
    knarr_close(&self.reader.knarr);
    return code;
}
