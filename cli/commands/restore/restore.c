/*
 * restore - chooses the time, and visits the paths of that time.
 *
 *     the path           with --at    without
 *     is gone            that time    the time that `ls --deleted` shows; but if it has gone only from a
 *                                     watched folder, the time before that accident
 *     is a directory     that time    none; we list the times at which files were deleted there
 *     is a file          that time    none; we say how to get an earlier version
 *
 * We go through the backups' paths of that time. In a watched folder, the primary's other paths follow,
 * because the folder may lack files that no backup has yet.
 *
 * Access keys and bucket settings return only with their account and URI, because an earlier state may
 * undo a revocation.
 */
#include "cli/commands/restore/restore.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/commands/commands.h"
#include "cli/commands/folder/folder.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "conf/conf.h"
#include "conf/gateway/key_list.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

bool
restore_is_within(const char *path, const char *top)
{
    return strcmp(path, top) == 0 || path_is_under(view_of(path), view_of(top));
}

static const struct folder *
find_folder(const struct restore *self, const char *path)
{
    for (size_t i = 0; i < self->folders.count; i++)
        if (*self->copies[i] && restore_is_within(path, self->copies[i]))
            return &self->folders.at[i];
    return NULL;
}

bool
restore_skips(const struct restore *self, const char *path)
{
    return find_folder(self, path) != self->folder.settings;
}

bool
restore_lists_newer(const struct restore *self)
{
    return self->folder.settings && options.at && self->asks_backups;
}

/* Describe a path on the primary. False: it is not there. */
static bool
stat_primary(struct restore *self, const char *path, struct knarr_entry *entry)
{
    char uri[URI_BYTES_MAX + 1];
    struct knarr_result result;
    const enum knarr_outcome outcome = knarr_stat(self->writer->knarr,
        path_to_uri_or_path(path, uri), call_copy_entry, entry, &result);

    if (outcome == KNARR_RETRY)
        restore_check(self, &result);
    knarr_result_clear(&result);
    return outcome == KNARR_DONE;
}

bool
restore_lacks(struct restore *self, const char *path)
{
    if (self->folder.settings)
        return restore_folder_lacks(self, path);
    return !stat_primary(self, path, &(struct knarr_entry){ .size = 0 });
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
arguments_for(const struct restore *self, const char *name, const char *time, bool overwrites)
{
    struct bytes words = { NULL, 0, 0 };

    add_option(&words, "", name);
    add_option(&words, " --at ", time);
    bytes_add_text(&words, overwrites ? " --overwrite" : "");
    bytes_add_text(&words, options.consistent ? " --consistent" : "");
    bytes_add_text(&words, self->rollback.is_dry ? " --dry-run" : "");
    bytes_add_text(&words, options.yes ? " --yes" : "");
    add_option(&words, " --from ", options.from);
    if (call_is_given(options.account) && !options.all) /* which visits each account */
        add_option(&words, " --account ", options.account);
    if (call_is_given(options.user))
        add_option(&words, " --user ", options.user);
    return bytes_text(&words);
}

char *
restore_arguments(const struct restore *self, const char *path, const char *time, bool overwrites)
{
    char *name = restore_name(self, path), *arguments = arguments_for(self, name, time, overwrites);

    free(name);
    return arguments;
}

/* ---- the paths of the time ------------------------------------------------------------------- */

static void
restore_on_primary(struct restore_task *task, const struct earlier_entry *earlier)
{
    struct restore *self = task->restore;
    struct rollback *rollback = &task->rollback;
    enum rollback_action action = ROLLBACK_UNCHANGED;
    struct knarr_result result = { .outcome = KNARR_DONE };
    const bool is_needless =
        earlier->is_unsure && rollback_is_needless(rollback, earlier->entry.uri, earlier);
    bool is_done;

    if (earlier->exists && !is_needless) {
        if (strcmp(self->top, earlier->path) == 0)
            rollback_parents(rollback, self->top);
        if (earlier->entry.is_directory)
            rollback_directory(rollback, earlier, &result);
        else
            action = rollback_file(rollback, earlier, &result);
    }
    if (restore_older_version(task, earlier, &result))
        return;
    is_done = restore_check_path(task, earlier->path, &result);
    if (is_done && earlier->entry.is_directory)
        self->directories += !path_is_scope(view_of(earlier->path));
    else if (is_done && (earlier->exists || is_needless))
        restore_report_file(self, earlier->path, action,
            action == ROLLBACK_SET_ASIDE && !rollback->is_dry ? rollback->aside.reason : NULL);
    if (!is_needless)
        restore_report_doubt(self, earlier, action >= ROLLBACK_CREATE);
}

static void
restore_path(struct restore_task *task, const char *path, const struct earlier_entry *earlier)
{
    if (task->restore->folder.settings)
        restore_into_folder(task, path, earlier);
    else
        restore_on_primary(task, earlier);
}

struct fallback {
    struct restore_task *task;
    uint64_t since_ns; /* of the version that we could not read */
    bool is_contentless, has_restored;
};

/* The changes of the path arrive from the newest one on. */
static bool
try_version(void *context, const struct earlier_entry *found)
{
    struct fallback *self = context;
    struct restore_task *task = self->task;
    const struct earlier_time time = task->rollback.time;
    struct earlier_entry older = *found;

    if (found->since_ns >= self->since_ns) {
        self->is_contentless = found->exists && !*found->backups;
        return true;
    }
    if (!self->is_contentless || !found->exists || found->entry.is_directory)
        return false;
    if (!*found->backups)
        return true;
    older.has_gap = true;
    task->rollback.time.at_ns = found->since_ns;
    restore_path(task, older.path, &older);
    task->rollback.time = time;
    self->has_restored = true;
    return false;
}

/*
 * A backup hears of a version before it gets the content. Without this second attempt:
 *
 *     1. The user saves a file, and the backup records the change.
 *     2. She pulls the disk before the content has arrived, and later loses the file.
 *     3. We know of the last version, fail to read it, and give her nothing.
 */
bool
restore_older_version(struct restore_task *self, const struct earlier_entry *wanted,
    struct knarr_result *failure)
{
    struct fallback fallback = { self, .since_ns = wanted->since_ns };
    struct earlier_listing listing = { { self->rollback.began_ns, .backup = options.from },
        wanted->path, SCOPE_PATH, try_version, .context = &fallback, .rows = ROWS_ALL };
    struct knarr_result result;

    if (failure->outcome == KNARR_DONE || options.consistent)
        return false;
    earlier_list(self->rollback.reader, &listing, &result);
    knarr_result_clear(&result);
    if (fallback.has_restored)
        knarr_result_clear(failure);
    return fallback.has_restored;
}

bool
restore_has_seen(const struct restore *self, const char *path)
{
    return text_set_has(self->seen, path);
}

bool
restore_is_first(struct restore *self, const char *path)
{
    return text_set_add(&self->seen, path);
}

void
restore_count_bytes(void *task, uint64_t count)
{
    struct restore_task *self = task;

    count = MIN(count, self->uncounted_bytes); /* we may read a file twice */
    self->uncounted_bytes -= count;
    progress_add(&self->restore->progress, count);
}

static void
run_task(void *take_task, struct knarr *reader, struct knarr *writer)
{
    struct restore_task *task = take_task;
    struct restore *self = task->restore;

    task->rollback = self->rollback;
    task->rollback.reader = reader;
    task->rollback.writer = writer;
    task->rollback.context = task;
    task->rollback.modes = (struct bytes){ NULL, 0, 0 };
    if (!self->is_aborted)
        restore_path(task, task->path, task->earlier);
    rollback_take_modes(&self->rollback, &task->rollback);
    restore_count_bytes(task, UINT64_MAX);
    free(task->earlier);
    free(task->path);
    free(task);
}

/* Add the task for a path, unless it has had one. We may have to hash the file in the folder, too. */
static void
add_task(struct restore *self, const char *path, uint64_t size, const struct earlier_entry *earlier)
{
    struct restore_task *task;

    if (self->folder.settings && !restore_is_first(self, path))
        return;
    task = memory_new(sizeof *task);
    *task = (struct restore_task){ self, .path = view_dup(view_of(path)),
        .earlier = earlier ? earlier_copy(earlier) : NULL, .uncounted_bytes = size };
    if (self->folder.settings && options.at)
        size = MAX(size, restore_folder_size(self, path));
    tasks_add(self->tasks, path, size, run_task, task);
}

static bool
is_wanted(const struct restore *self, const struct earlier_entry *earlier)
{
    return *earlier->entry.uri && !restore_skips(self, earlier->path);
}

static bool
visit_earlier(void *context, const struct earlier_entry *earlier)
{
    struct restore *self = context;

    if (!is_wanted(self, earlier))
        return true;
    add_task(self, earlier->path, earlier->entry.size, earlier);
    self->is_file |=
        earlier->exists && !earlier->entry.is_directory && strcmp(earlier->path, self->top) == 0;
    return !self->is_aborted;
}

/* Visit the backups' paths. False: they do not reach the time, or were not asked. */
static bool
visit_backups(struct restore *self, const char *path, enum history_scope scope,
    bool (*visit)(void *restore, const struct earlier_entry *))
{
    struct earlier_listing listing = { self->rollback.time, path, scope, visit, .context = self };
    struct knarr_result result;

    if (!self->asks_backups || self->is_aborted)
        return false;
    past_list(self->reader.knarr, &listing, &result);
    if (self->tasks)
        tasks_run(self->tasks);
    return !restore_check(self, &result) || !listing.is_uncertain;
}

static bool
visit_parent(void *context, const struct earlier_entry *earlier)
{
    struct restore_task *task = context;

    if (is_wanted(task->restore, earlier) && restore_is_first(task->restore, earlier->path))
        restore_into_folder(task, earlier->path, earlier);
    return !task->restore->is_aborted;
}

static void
restore_parent(struct restore_task *task, const char *parent)
{
    struct restore *self = task->restore;
    struct earlier_listing listing = { task->rollback.time, parent, SCOPE_PATH, visit_parent,
        .context = task };
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (self->asks_backups && !self->is_aborted && !restore_has_seen(self, parent))
        past_list(task->rollback.reader, &listing, &result);
    restore_check(self, &result);
    if (restore_is_first(self, parent))
        restore_into_folder(task, parent, NULL);
    if (restore_folder_lacks(self, parent) && !self->is_aborted && !self->rollback.is_dry)
        restore_folder_make_parent(task, parent);
}

/* Several tasks may miss the same directory, and only the first one may make it. */
void
restore_parents(struct restore_task *task, const char *path)
{
    struct restore *self = task->restore;
    char *parent = view_dup(path_parent(view_of(path)));

    if (restore_is_within(parent, self->folder.copy) && restore_folder_lacks(self, parent)) {
        tasks_await_turn(self->tasks);
        if (restore_folder_lacks(self, parent))
            restore_parent(task, parent);
    }
    free(parent);
}

static void
add_present(struct restore *self, const char *path, const struct knarr_entry *entry)
{
    if (entry->is_directory && restore_lists_newer(self))
        bytes_add(&self->folder.listed, (struct view){ path, strlen(path) + 1 });
    add_task(self, path, entry->is_directory ? 0 : entry->size, NULL);
}

static bool
visit_present(void *context, const struct knarr_entry *entry)
{
    struct restore *self = context;
    char path[PATH_BYTES_MAX + 1];

    call_path_or_empty(entry->uri, path);
    if (restore_is_within(path, self->top) && (options.at || restore_folder_lacks(self, path)))
        add_present(self, path, entry);
    return !self->is_aborted;
}

/* Offer the primary's paths to the watched folder. The watcher may be removing them right now. */
static void
visit_primary(struct restore *self)
{
    const char *uri = self->writer->arguments[0];
    struct knarr_entry top;
    struct knarr_result result;

    if (self->is_aborted || !stat_primary(self, self->top, &top))
        return;
    add_present(self, self->top, &top);
    tasks_run(self->tasks);
    if (!top.is_directory || self->is_aborted)
        return;
    knarr_list(self->writer->knarr, uri, 0, true, visit_present, self, &result);
    tasks_run(self->tasks);
    if (strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) != 0)
        restore_check(self, &result);
    knarr_result_clear(&result);
}

/* Return true if the named path is a file that the primary has not changed since the time. */
static bool
is_settled_file(struct restore *self)
{
    struct knarr_entry present = { .since_ns = 0 };
    struct knarr_result result;

    if (!*self->top || self->is_aborted)
        return false;
    knarr_describe(self->writer->knarr, self->writer->arguments[0], call_copy_entry, &present,
        &result);
    knarr_result_clear(&result);
    return !present.is_directory && rollback_is_answer(&self->rollback, &present, NULL);
}

static bool
add_to_totals(void *context, const struct earlier_entry *earlier)
{
    struct restore *self = context;

    if (earlier->exists && !earlier->entry.is_directory && is_wanted(self, earlier))
        progress_expect_file(&self->progress, earlier->entry.size);
    return true;
}

/* If somebody sees the progress, count the files first. That is quick compared with their restore. */
static void
count_files(struct restore *self, const char *path, enum history_scope scope)
{
    struct earlier_listing listing = { self->rollback.time, path, scope, add_to_totals,
        .context = self };
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (self->asks_backups && !self->is_aborted && progress_is_visible(&self->progress))
        earlier_list(self->reader.knarr, &listing, &result);
    knarr_result_clear(&result);
}

static void
restore_tree(struct restore *self, const char *path)
{
    struct knarr_result result;
    bool is_certain;

    self->rollback.writer = self->writer->knarr;
    self->is_file = false;
    self->tasks = tasks_new(self->reader.knarr, self->folder.settings ? NULL : self->writer->knarr);
    count_files(self, path, SCOPE_PATH);
    is_certain = visit_backups(self, path, SCOPE_PATH, visit_earlier);
    if (!self->is_file) {
        if (self->folder.settings && options.at && !options.json && !self->rollback.is_dry)
            self->summary = summary_new(self);
        count_files(self, path, SCOPE_TREE);
        is_certain &= visit_backups(self, path, SCOPE_TREE, visit_earlier);
    }
    if (self->folder.settings) {
        visit_primary(self);
        restore_folder_finish(self);
        restore_list_newer(self);
    }
    tasks_free(&self->tasks);
    rollback_finish(&self->rollback, &result);
    restore_check(self, &result);
    if (is_certain || !self->rollback.time.at_ns || self->is_aborted)
        return;
    if (!is_settled_file(self))
        self->is_uncertain = true;
    else if (!self->is_file && !self->folder.settings) /* no backup has the file yet */
        self->unchanged++;
}

/* Restore an account with its own connection. No URI leads into another account. */
static bool
visit_account(void *context, const struct earlier_entry *account)
{
    struct restore *self = context;
    char uri[URI_BYTES_MAX + 1];

    if (!*account->entry.uri)
        return true;
    restore_report_doubt(self, account, false);
    if (strcmp(account->path, "/" GATEWAY_ACCOUNT) == 0)
        self->skipped_access = true;
    else if (account->entry.is_directory && call_connect_for(self->writer, account->path, uri))
        restore_tree(self, account->path);
    self->failed += self->writer->status != EXIT_DONE;
    return !self->is_aborted && self->writer->status == EXIT_DONE;
}

/* ---- the time -------------------------------------------------------------------------------- */

/* Connect the reader. A watched folder can do without the backups, and then gets what the primary has. */
static bool
connect_reader(struct restore *self, const char *uri)
{
    char path[PATH_BYTES_MAX + 1];

    self->asks_backups =
        options.at ? past_connect(&self->reader, uri) : past_connect_now(&self->reader, uri, path);
    self->rollback.reader = self->reader.knarr;
    return self->asks_backups ||
        (self->reader.knarr && self->folder.settings && !options.from && !options.consistent);
}

/* Begin, once the time is chosen. False: we must write nothing, and the reason is printed. */
static bool
begin_restore(struct restore *self)
{
    if (self->folder.settings) {
        restore_find_usual_owners(self);
        if (!restore_check_names(self))
            return false;
        restore_prepare_top(self);
    }
    restore_begin_report(self);
    return true;
}

static enum exit_code
restore_at(struct restore *self, const char *uri, struct period period)
{
    self->rollback.time =
        self->asks_backups ? past_chosen_time() : (struct earlier_time){ .at_ns = period.last_ns };
    if (!begin_restore(self))
        return EXIT_FAILED;
    if (uri)
        restore_tree(self, self->top);
    else
        self->is_uncertain |= !visit_backups(self, "/", SCOPE_CHILDREN, visit_account);
    return restore_end_report(self,
        self->folder.settings && self->asks_backups && !self->is_file && self->restored > 0);
}

struct deletion {
    struct restore *restore;
    bool is_heard; /* a backup knows of it */
};

/* The changes of the path arrive from the newest one on, until we have its last version. */
static bool
note_last_version(void *context, const struct earlier_entry *found)
{
    struct deletion *self = context;
    struct rollback *rollback = &self->restore->rollback;

    self->is_heard |= !found->exists;
    if (found->exists)
        rollback->time = (struct earlier_time){ .backup = options.from,
            .at_ns = earlier_time_of_deleted(rollback->reader, past_chosen_time(), found) };
    return !found->exists;
}

/* Return true if the primary may have lost files of the named path, which the user has deleted. */
static bool
has_deletion_arrived(struct restore *self)
{
    const struct folder *folder = self->folder.settings;

    return (folder && folder->state.watcher == WATCHER_ALIVE && folder->state.held == 0) ||
        !stat_primary(self, self->top, &(struct knarr_entry){ .size = 0 });
}

/* Choose the time at which the named path was last complete. False: a backup should know a later one. */
static bool
choose_time_before_deletion(struct restore *self)
{
    struct deletion deletion = { .restore = self };
    struct earlier_listing listing = { past_chosen_time(), self->top, SCOPE_PATH, note_last_version,
        .context = &deletion, .rows = ROWS_ALL };
    struct knarr_result result;

    past_list(self->reader.knarr, &listing, &result);
    return restore_check(self, &result) && (deletion.is_heard || !listing.is_uncertain);
}

/*
 * A directory has vanished from the folder, but the primary still has it. The user wants those files,
 * and any whose removal the watcher had copied in the same accident, but not what she deleted earlier.
 *
 * If nobody was watching when the whole folder went, no removal belongs to the accident, and none will
 * follow. We then choose no time, because a backup that lags would still list some deleted files.
 */
static bool
choose_time_before_accident(struct restore *self)
{
    const uint64_t intact_ns = self->folder.settings->state.current_ns;
    struct earlier_time time = past_chosen_time();
    struct knarr_result result;
    bool is_certain;

    if (intact_ns == 0 && !options.from && strcmp(self->top, self->folder.copy) == 0)
        return true;
    time.at_ns = earlier_before_accident(self->reader.knarr, time, self->top,
        intact_ns > 0 ? intact_ns : time.at_ns, &is_certain, &result);
    self->rollback.time = time;
    return restore_check(self, &result) && is_certain;
}

static bool
choose_time(struct restore *self)
{
    struct knarr_entry present;

    if (self->folder.settings && stat_primary(self, self->top, &present) && present.is_directory)
        return choose_time_before_accident(self);
    return choose_time_before_deletion(self);
}

static enum exit_code
restore_deleted(struct restore *self)
{
    const bool has_versions = self->asks_backups;

    if (restore_lacks(self, self->top) && !(has_versions && choose_time(self)))
        self->is_uncertain = has_deletion_arrived(self);
    self->asks_backups = self->rollback.time.at_ns > 0;
    if (!begin_restore(self))
        return EXIT_FAILED;
    restore_tree(self, self->top);
    /* After a dry run, the list would repeat the files that we would restore. */
    return restore_end_report(self,
        has_versions && !self->is_file && !(self->rollback.is_dry && self->restored > 0));
}

/* Return true, and say so, if the named path is a file that exists, and there is no --at. */
static bool
refuses_present_file(struct restore *self)
{
    struct knarr_entry present;
    char *name;

    if (options.at || restore_lacks(self, self->top) || !stat_primary(self, self->top, &present) ||
        present.is_directory)
        return false;
    name = restore_name(self, self->top);
    call_failed("%s still exists. For an earlier version, add --at TIME --overwrite. To list the "
                "times: " CMD "knarr versions %s" CMD_END,
        name, shell_word(name).text);
    free(name);
    return true;
}

/* ---- watched folders ------------------------------------------------------------------------- */

/* Only a command that names a watched folder writes there, so print these commands. */
static void
name_skipped_folders(const struct restore *self)
{
    const enum rights rights = remedy_reader.rights;

    for (size_t i = 0; i < self->folders.count; i++) {
        const struct folder *folder = &self->folders.at[i];
        char *arguments =
            arguments_for(self, folder->directory, options.at, self->rollback.overwrites);

        if (!folder->state.is_external)
            restore_add_sudo_for(folder->directory);
        call_failed("%s is not restored, because it is a watched folder. To restore it%s: " CMD
                    "knarr restore %s" CMD_END,
            folder->directory, folder->state.is_external ? ", on its machine" : "", arguments);
        remedy_reader.rights = rights;
        free(arguments);
    }
}

/*
 * Have the watcher copy the files that we have replaced. It would take them for busy files and delay
 * them, while the server's clients went on reading the damage. The restore itself is done, so we do
 * not wait for long, and leave any trouble of the watcher to the status.
 */
static void
flush_replaced_files(const struct restore *self, const char *uri)
{
    enum { WAIT_MS = 10000 };
    struct report ignored;

    if (!self->rollback.overwrites || self->rollback.is_dry || self->restored == 0)
        return;
    call_capture_errors(&ignored);
    watch_flush(self->writer->knarr, uri, WAIT_MS);
    call_capture_errors(NULL);
}

static enum exit_code
restore_named(struct restore *self, const char *uri, struct period period)
{
    const struct folder *folder = find_folder(self, self->top);
    enum exit_code code = EXIT_FAILED;

    if ((folder && !restore_folder_open(self, folder)) || refuses_present_file(self))
        return EXIT_FAILED;
    if (connect_reader(self, uri))
        code = options.at ? restore_at(self, uri, period) : restore_deleted(self);
    if (folder && folder->state.watcher == WATCHER_ALIVE && !self->is_aborted)
        flush_replaced_files(self, uri);
    if (folder || self->folders.count == 0)
        return code;
    name_skipped_folders(self);
    return EXIT_FAILED;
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
    { "yes", 0, POPT_ARG_NONE, &options.yes, 0,
        "set the stored owners and modes, even if a number has another name here, or a directory "
        "is in doubt",
        NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};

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
    if (!options.at && (options.all || overwrites || options.consistent))
        return "say with --at TIME which state you want back. 'knarr versions PATH' lists the "
               "times";
    if (options.all && (options.account || options.user))
        return "--all restores every account. For one account, give the PATH viking:// instead";
    return NULL;
}

enum exit_code
run_restore(struct call *call)
{
    struct restore self = { .writer = call,
        .reader.command = call->command,
        .rollback = { .began_ns = clock_wall_ns(),
            .overwrites = overwrites,
            .sets_aside = true,
            .is_dry = is_dry,
            .on_bytes = restore_count_bytes },
        .folder.top_fd = -1,
        .json.out = stdout };
    const char *mistake = usage_mistake(call), *uri = call->arguments[0];
    struct period period = { 0, 0 };
    struct knarr_result result;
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
    call_path_or_empty(uri, self.top);
    if (folders_ask(call->knarr, uri, FOLDER_LIST, &self.folders, &result) != KNARR_DONE)
        return call_end(&result);
    self.copies = memory_new((self.folders.count + 1) * sizeof *self.copies);
    for (size_t i = 0; i < self.folders.count; i++)
        call_path_or_empty(self.folders.at[i].uri, self.copies[i]);
    code = restore_named(&self, uri, period);
    restore_folder_close(&self);
    folders_fini(&self.folders);
    text_set_clear(&self.seen);
    free(self.copies);
    knarr_close(&self.reader.knarr);
    return code;
}
