/*
 * restore_at - reads the files of an earlier time like get --at, and writes them to the primary.
 *
 * client/backups/rollback.h decides about each file.
 * No file is removed, and an interrupted restore can start again. Access keys and bucket settings
 * return only with their account and URI, because an earlier state may undo a revocation.
 */
#include "base/clock.h"
#include "base/memory.h"
#include "cli/knarr/call.h"
#include "cli/knarr/commands/past.h"
#include "cli/knarr/line/watched_path.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/text.h"
#include "client/backups/rollback.h"
#include "client/folder.h"
#include "conf/conf.h"
#include "conf/gateway/key_list.h"

#include <stdlib.h>
#include <string.h>

/* Reading and writing overlap, so each has a connection. */
struct restore {
    struct call *writer, reader;
    const char *word; /* the last argument: a URI, or the name of a backup */
    struct rollback rollback;
    struct folders folders;       /* that overlap the restored tree */
    char top[PATH_BYTES_MAX + 1]; /* the named path; or "" */
    const char *offline[2];       /* options that only the server's program takes; or NULL */
    bool is_file;                 /* the last path */
    bool is_aborted;              /* the server does not answer any more */
    bool skipped_access;          /* the account with the keys and the bucket settings */
    uint64_t directories, restored, unchanged, skipped, failed;
    struct progress progress;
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
print_path(struct restore *self, const char *uri, const char *text, const char *more)
{
    progress_end(&self->progress);
    text_line(stdout, "%s %s%s", uri, text, more);
}

static void
count_file(struct restore *self, const char *uri, enum rollback_action action)
{
    if (action == ROLLBACK_UNCHANGED) {
        self->unchanged++;
    } else if (action < ROLLBACK_CREATE) {
        self->skipped++;
        print_path(self, uri,
            action == ROLLBACK_KEEP_DIRECTORY ? "is a directory now" : "has changed",
            ", and stays");
    } else {
        self->restored++;
        if (self->rollback.is_dry)
            text_line(stdout, "would %s %s", action == ROLLBACK_CREATE ? "restore" : "replace",
                uri);
        else if (action == ROLLBACK_SET_ASIDE)
            print_path(self, uri,
                "had a version that no backup keeps. The primary has set it aside as ",
                self->rollback.aside.reason);
    }
    progress_add_file(&self->progress);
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
        call_failed("%s is not restored", earlier->entry.uri);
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

static enum exit_code
print_summary(const struct restore *self, const char *uri)
{
    char files[TEXT_FIELD_BYTES], same[TEXT_FIELD_BYTES], time[TEXT_FIELD_BYTES];

    if (self->skipped_access)
        puts("Access keys and bucket settings stay as they are now. See restore in knarr(1)");
    text_moment(self->rollback.time.at_ns, time);
    if (self->directories + self->restored + self->unchanged + self->skipped + self->failed == 0)
        return call_failed("the history has no file of %s%s%s", time, uri ? " at " : "",
            uri ? uri : "");
    printf("%s %s file%s as of %s; %s unchanged\n",
        self->rollback.is_dry ? "would restore" : "restored", text_count(self->restored, files),
        self->restored == 1 ? "" : "s", time, text_count(self->unchanged, same));
    if (self->skipped + self->failed > 0)
        printf("%s not restored%s\n", text_count(self->skipped + self->failed, files),
            self->rollback.overwrites || self->skipped == 0
                ? ""
                : ". To replace changed files, add --overwrite");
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
    if (!rollback->is_dry)
        progress_begin_files(&self->progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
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
    char path[PATH_BYTES_MAX + 1] = "";
    struct knarr_result result;
    enum exit_code code = EXIT_FAILED;

    if (folders_ask(self->writer->knarr, uri, FOLDER_LIST, &self->folders, &result) != KNARR_DONE)
        return call_end(&result);
    if (uri)
        call_path(uri, path, &(struct report){ CAUSE_NONE, "" });
    if (!is_watched(self, path))
        code = past_connect(&self->reader, uri) ? restore_all(self, uri) : self->reader.status;
    fflush(stdout);
    for (size_t i = 0; i < self->folders.count; i++) {
        const struct folder *folder = &self->folders.at[i];
        char top[PATH_BYTES_MAX + 1] = "", *command;

        call_path(folder->uri, top, &(struct report){ CAUSE_NONE, "" });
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

bool
restore_has_time(const struct call *call)
{
    for (int i = 0; i < call->count; i++)
        if (strcmp(call->arguments[i], "--at") == 0 || strncmp(call->arguments[i], "--at=", 5) == 0)
            return true;
    return false;
}

static enum exit_code
read_arguments(struct restore *self, const struct call *call)
{
    for (int i = 0; i < call->count; i++) {
        const char *word = call->arguments[i];

        if (strcmp(word, "--at") == 0) {
            options.at = ++i < call->count ? call->arguments[i] : "";
        } else if (strncmp(word, "--at=", 5) == 0) {
            options.at = word + 5;
        } else if (strcmp(word, "--overwrite") == 0) {
            self->rollback.overwrites = true;
        } else if (strcmp(word, "--whole") == 0) {
            options.whole = true;
        } else if (strcmp(word, "--unverified") == 0 || strcmp(word, "--pause-others") == 0) {
            self->offline[word[2] == 'p'] = word;
        } else if (strcmp(word, "--dry-run") == 0) {
            self->rollback.is_dry = true;
        } else if (strcmp(word, "--from") == 0 && !options.from && i + 1 < call->count) {
            options.from = call->arguments[++i];
        } else if (word[0] == '-' || (options.from && self->word)) {
            return call_usage(call, "unexpected argument '%s' with --at", word);
        } else {
            if (self->word)
                options.from = self->word;
            self->word = word;
        }
    }
    return option_period(call, options.at, &(struct period){ 0, 0 }) ? EXIT_DONE : EXIT_USAGE;
}

/*
 * Take the only argument as a backup if this backup has that name.  Otherwise the argument is a
 * short path.
 */
static void
take_name(struct restore *self, const char *backup)
{
    if (!options.from && self->word && strcmp(self->word, backup) == 0) {
        options.from = self->word;
        self->word = NULL;
    }
}

static bool
try_name(void *context, const struct knarr_backup_status *status)
{
    take_name(context, status->backup);
    return true;
}

/* Hand the command to the server's program, which reads the backups itself. */
static enum exit_code
restore_without_server(struct restore *self, struct call *call)
{
    const char *words[10] = { "--at", options.at };
    struct call offline = { call->command, words, .count = 2 };
    struct conf *conf = call_conf(false);
    struct report report;

    for (size_t i = 0; conf && i < conf->backup_count; i++)
        take_name(self, conf->backups[i].name);
    conf_free(&conf);
    if (self->rollback.is_dry)
        return call_usage(call, "--dry-run needs a running server");
    if (self->word) {
        char *uri = watched_path_uri(call, self->word);
        enum outcome outcome;

        if (!uri)
            return EXIT_FAILED;
        outcome = call_path(uri, self->top, &report);
        free(uri);
        if (outcome != DONE)
            return call_usage(call, "%s", report.text);
        words[offline.count++] = "--path";
        words[offline.count++] = self->top;
    }
    if (options.from)
        words[offline.count++] = options.from;
    if (options.whole)
        words[offline.count++] = "--whole";
    if (self->rollback.overwrites)
        words[offline.count++] = "--overwrite";
    for (size_t i = 0; i < 2; i++)
        if (self->offline[i])
            words[offline.count++] = self->offline[i];
    return exec_server(&offline);
}

enum exit_code
restore_at(struct call *call)
{
    struct restore self = { .writer = call, .reader.command = call->command };
    enum exit_code code = read_arguments(&self, call);
    struct knarr_result result;
    char *uri;

    if (code == EXIT_DONE && !call_has_server())
        return restore_without_server(&self, call);
    if (code == EXIT_DONE && (self.offline[0] || self.offline[1]))
        return call_usage(call,
            "a server runs. To trust one backup without MACs, add --from BACKUP");
    if (code != EXIT_DONE || !call_connect(call))
        return code != EXIT_DONE ? code : call->status;
    if (knarr_status(call->knarr, NULL, NULL, try_name, NULL, &self, &result) != KNARR_DONE)
        return call_end(&result);
    uri = self.word ? watched_path_uri(call, self.word) : NULL;
    code = self.word && !uri ? EXIT_FAILED : restore_unwatched(&self, uri);
    knarr_close(&self.reader.knarr);
    free(uri);
    return code;
}
