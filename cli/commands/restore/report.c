/*
 * report - the lines and the JSON of a restore. Every file that is replaced or left gets a line, on
 * stdout or in the list of summary.c.
 */
#include "cli/commands/restore/restore.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/text.h"
#include "client/result.h"

#include <stdlib.h>
#include <string.h>

char *
restore_name(const struct restore *self, const char *path)
{
    char uri[URI_BYTES_MAX + 1];

    if (self->folder.settings)
        return folder_local_path(self->folder.settings, self->folder.copy, path);
    return memory_print("%s", path_to_uri_or_path(path, uri));
}

void
restore_begin_report(struct restore *self)
{
    if (options.json) {
        json_open(&self->json, NULL, '{');
        json_open(&self->json, "files", '[');
    } else if (!self->rollback.is_dry) {
        progress_begin_files(&self->progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    }
}

static void
begin_line(struct restore *self)
{
    tasks_await_turn(self->tasks);
    progress_end(&self->progress);
}

static bool
is_unanswered(const struct knarr_result *result)
{
    return strcmp(result->cause, cause_name(CAUSE_TIMEOUT)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_NETWORK)) == 0;
}

bool
restore_check(struct restore *self, struct knarr_result *result)
{
    const bool aborts = is_unanswered(result);

    if (result->outcome == KNARR_DONE)
        return call_end(result) == EXIT_DONE;
    self->failed++;
    self->is_aborted |= aborts;
    begin_line(self);
    if (aborts && self->has_named_abort)
        knarr_result_clear(result);
    else
        call_end(result);
    self->has_named_abort |= aborts;
    return false;
}

/* ---- one path -------------------------------------------------------------------------------- */

/* What has become of a path. */
struct line {
    enum summary_kind kind;
    const char *result;         /* for JSON; or NULL */
    const char *before, *after; /* the name */
    const char *aside;          /* follows the line; or NULL */
    bool is_only_listed;        /* without a list, people get no line */
    bool has_bare_sample;       /* the heading in the summary says all but the name */
};

static void
print_json(struct restore *self, const char *path, const char *name, struct line line)
{
    char uri[URI_BYTES_MAX + 1];

    begin_line(self);
    json_open(&self->json, NULL, '{');
    json_text(&self->json, "uri", path_to_uri_or_path(path, uri));
    if (self->folder.settings)
        json_text(&self->json, "path", name);
    json_text(&self->json, "result", line.result);
    if (line.aside)
        json_text(&self->json, "set_aside_as", line.aside);
    json_close(&self->json, '}');
}

static void
print_line(struct restore *self, const char *path, struct line line)
{
    char *name = restore_name(self, path);
    char *text =
        memory_print("%s%s%s%s", line.before, name, line.after, line.aside ? line.aside : "");

    if (options.json && line.result) {
        print_json(self, path, name, line);
    } else if (self->summary) {
        tasks_await_turn(self->tasks);
        summary_add(self->summary, line.kind, path, text,
            line.has_bare_sample ? name : text + strlen(line.before));
    } else if (!options.json && !line.is_only_listed) {
        begin_line(self);
        text_line(stdout, "%s", text);
        fflush(stdout); /* so that a log has the line after a kill */
    }
    free(text);
    free(name);
}

/* A file that only an absent backup has fails just like a request to a dead server. */
static bool
is_server_gone(struct restore_task *task, const struct knarr_result *failure)
{
    struct knarr_result ping = { .outcome = KNARR_DONE };
    const bool is_gone = is_unanswered(failure) &&
        (task->restore->has_named_abort || knarr_ping(task->rollback.reader, &ping) != KNARR_DONE);

    knarr_result_clear(&ping);
    return is_gone;
}

/* The server knows a file only by its own path. A command in the reason stays as it is. */
static void
use_name_in_reason(struct knarr_result *failure, const char *path, const char *name)
{
    char *word = memory_print(" %s", path), *reason;
    const char *found = strstr(failure->reason, word), *mark = strstr(failure->reason, REMEDY_MARK);

    if (found && (!mark || found < mark)) {
        reason = memory_print("%.*s %s%s", (int) (found - failure->reason), failure->reason, name,
            found + strlen(word));
        result_set_reason(failure, view_of(reason));
        free(reason);
    }
    free(word);
}

/* Return the rest of a failed file's line in the list. The caller frees it. */
static char *
describe_failure(const struct knarr_result *failure)
{
    char *marked = memory_print(" is not restored: %s", failure->reason);
    char *adapted = remedy_adapt(marked, REMEDY_ONE_LINE);

    free(marked);
    return adapted;
}

bool
restore_check_path(struct restore_task *task, const char *path, struct knarr_result *result)
{
    struct restore *self = task->restore;
    char *name, *after;
    bool ends_all;

    if (result->outcome == KNARR_DONE)
        return restore_check(self, result);
    name = restore_name(self, path);
    if (self->folder.settings)
        use_name_in_reason(result, path, name);
    after = describe_failure(result);
    ends_all = is_server_gone(task, result);
    if (ends_all)
        restore_check(self, result);
    else
        self->failed++;
    begin_line(self);
    if (!summary_has_enough(self->summary, SUMMARY_FAILED)) {
        if (!ends_all)
            call_refused(result);
        call_failed("%s is not restored", name);
    }
    print_line(self, path,
        (struct line){ SUMMARY_FAILED, "failed", "", after, .is_only_listed = true,
            .has_bare_sample = true });
    knarr_result_clear(result);
    free(after);
    free(name);
    return false;
}

static struct line
line_for(const struct restore *self, enum rollback_action action, const char *aside)
{
    const bool is_dry = self->rollback.is_dry;

    if (action == ROLLBACK_KEEP_DIRECTORY)
        return (struct line){ SUMMARY_SKIPPED, "skipped", "",
            .after = " is a directory now, and stays. Rename it, if you want the file back" };
    if (action < ROLLBACK_CREATE)
        return (struct line){ SUMMARY_SKIPPED, "skipped", "", .after = " has changed, and stays" };
    if (action == ROLLBACK_CREATE)
        return (struct line){ SUMMARY_CREATED, "created", is_dry ? "would restore " : "restored ",
            "", .is_only_listed = !is_dry };
    if (is_dry)
        return (struct line){ SUMMARY_REPLACED, "replaced", "would replace ", .after = "" };
    if (!aside)
        return (struct line){ SUMMARY_REPLACED, "replaced", "replaced ",
            "; what it held is now a version", .has_bare_sample = true };
    return (struct line){ SUMMARY_SET_ASIDE, "replaced", "replaced ",
        self->folder.settings
            ? "; what it held is now in "
            : "; no backup keeps what it held, so the primary has set it aside as ",
        .aside = aside };
}

void
restore_report_file(struct restore *self, const char *path, enum rollback_action action,
    const char *aside)
{
    if (action == ROLLBACK_UNCHANGED)
        self->unchanged++;
    else
        print_line(self, path, line_for(self, action, aside));
    self->skipped += action > ROLLBACK_UNCHANGED && action < ROLLBACK_CREATE;
    self->changed += action == ROLLBACK_KEEP_CHANGED;
    self->restored += action >= ROLLBACK_CREATE;
    progress_add_file(&self->progress);
}

void
restore_report_older(struct restore *self, const char *path, uint64_t since_ns, const char *away)
{
    char time[TEXT_FIELD_BYTES], *name = restore_name(self, path);
    char *after = memory_print(
        " is the version of %s, because its last edit had not reached any backup%s%s%s",
        text_time(since_ns, time), away ? ". The backup '" : "", away ? away : "",
        away ? "' does not answer, and may have a version in between" : "");

    self->folder.unfilled++;
    begin_line(self);
    if (!summary_has_enough(self->summary, SUMMARY_OLDER))
        call_failed("%s%s", name, after);
    print_line(self, path,
        (struct line){ SUMMARY_OLDER, NULL, "", after, .is_only_listed = true,
            .has_bare_sample = true });
    free(after);
    free(name);
}

void
restore_report_growth(struct restore *self, const char *path)
{
    print_line(self, path,
        (struct line){ SUMMARY_GROWN, "grown", "", .after = " has only grown, and stays" });
    restore_report_file(self, path, ROLLBACK_UNCHANGED, NULL);
}

void
restore_report_newer(struct restore *self, const char *path, bool is_younger)
{
    self->newer++;
    self->younger += is_younger;
    if (is_younger)
        print_line(self, path,
            (struct line){ SUMMARY_YOUNGER, "younger", "",
                " came after that time, and has been replaced since", .has_bare_sample = true });
    else
        print_line(self, path,
            (struct line){ SUMMARY_NEWER, NULL, "", " is new since that time, and stays",
                .has_bare_sample = true });
}

void
restore_report_metadata(struct restore *self, const char *path, const char *change,
    bool is_only_mode)
{
    self->modes++;
    print_line(self, path,
        (struct line){ is_only_mode ? SUMMARY_MODE : SUMMARY_OWNER, is_only_mode ? "mode" : "owner",
            self->rollback.is_dry ? "would give " : "gave ", change, .has_bare_sample = true });
}

void
restore_report_doubt(struct restore *self, const struct earlier_entry *earlier, bool is_used)
{
    char *name;

    if (!earlier->has_gap && !(earlier->is_unsure && is_used))
        return;
    name = restore_name(self, earlier->path);
    begin_line(self);
    if (!summary_has_enough(self->summary, SUMMARY_DOUBTED))
        past_note_gap(name);
    print_line(self, earlier->path,
        (struct line){ SUMMARY_DOUBTED, NULL, "",
            " may have had a version at that time that no backup has", .is_only_listed = true,
            .has_bare_sample = true });
    free(name);
}

/* ---- the end --------------------------------------------------------------------------------- */

static void
end_json(struct restore *self)
{
    json_number(&self->json, "at_ns", self->rollback.time.at_ns);
    json_flag(&self->json, "dry_run", self->rollback.is_dry);
    json_number(&self->json, "restored", self->restored);
    json_number(&self->json, "unchanged", self->unchanged);
    json_number(&self->json, "skipped", self->skipped);
    json_number(&self->json, "failed", self->failed);
    if (self->folder.settings)
        json_number(&self->json, "newer", self->newer);
    json_close(&self->json, '}');
    json_end(&self->json);
}

/*
 * Return true if we have mostly brought deleted files back, and have only left a few changed ones. In a
 * folder, those are the user's work since the accident, so we must not urge her to overwrite them.
 */
static bool
has_left_only_edits(const struct restore *self)
{
    return self->folder.settings && self->failed == 0 && self->skipped == self->changed &&
        self->changed < self->restored;
}

static void
print_counts(const struct restore *self)
{
    char files[TEXT_FIELD_BYTES], same[TEXT_FIELD_BYTES], time[TEXT_FIELD_BYTES];

    printf("%s %s file%s", self->rollback.is_dry ? "would restore" : "restored",
        text_count(self->restored, files), self->restored == 1 ? "" : "s");
    if (self->rollback.time.at_ns > 0)
        printf(" as of %s; %s unchanged\n", text_time(self->rollback.time.at_ns, time),
            text_count(self->unchanged, same));
    else
        puts(" from the primary");
    if (self->skipped + self->failed > 0 && !has_left_only_edits(self))
        printf("%s not restored%s\n", text_count(self->skipped + self->failed, files),
            self->changed > 0 ? ". To replace changed files, add --overwrite" : "");
}

/* Return true for the alarm's own command, if it finds nothing left to do. */
static bool
is_finished_undo(const struct restore *self)
{
    const struct folder *folder = self->folder.settings;

    return folder && strcmp(self->top, self->folder.copy) == 0 &&
        folder->state.before_loss_ns > 0 &&
        folder->state.before_loss_ns == self->rollback.time.at_ns &&
        self->restored + self->skipped + self->failed == 0;
}

/*
 * Return true if more younger files have changed than a person's work would explain, or if the alarm
 * may be waiting for them.
 */
static bool
warn_of_younger_files(const struct restore *self)
{
    enum { MANY_FILES = 20 };
    char *name, count[TEXT_FIELD_BYTES], time[MOMENT_BYTES];

    if (self->younger == 0 || (self->younger < MANY_FILES && !is_finished_undo(self)))
        return false;
    name = restore_name(self, self->top);
    call_failed("some files came after that time and have been replaced since (%s in all), so they "
                "may still be damaged. Delete those that are an attacker's, such as ransom notes. "
                "Restore your own with a later time, and only them, because that time could bring "
                "other damage back. To find one: " CMD "knarr versions -r %s --since %s" CMD_END,
        text_count(self->younger, count), shell_word(name).text,
        moment_print(self->rollback.time.at_ns, time));
    free(name);
    return true;
}

static void
explain_empty_result(const struct restore *self, bool has_removals)
{
    char *name = *self->top ? restore_name(self, self->top) : memory_print("any file");
    char time[TEXT_FIELD_BYTES];

    if (options.at)
        call_failed("no backup has %s as of %s", name, text_time(self->rollback.time.at_ns, time));
    else if (has_removals)
        call_failed("nothing was restored, because %s %s. Choose a command above", name,
            self->directories > 0 ? "was empty when it was last deleted" : "still exists");
    else
        call_failed("no deleted file was found at %s. For an earlier version of a file, add --at "
                    "TIME --overwrite",
            name);
    free(name);
}

static struct removals_left
list_removals(struct restore *self)
{
    struct removals_left left = { 0, 0 };

    if (options.json)
        json_open(&self->json, "removals", '[');
    if (options.at)
        restore_list_later_work(self);
    else
        left = restore_list_removals(self);
    if (options.json)
        json_close(&self->json, ']');
    return left;
}

/* A write into a directory that is being deleted makes us choose a time when most of it was gone. */
static bool
warn_of_late_time(const struct restore *self, struct removals_left left)
{
    char count[TEXT_FIELD_BYTES];

    if (self->restored == 0 || left.just_before <= self->restored)
        return false;
    call_failed("%s files were deleted just before that time, and are not restored. To get them, "
                "choose a command above",
        text_count(left.just_before, count));
    return true;
}

/*
 * An alarm can outlast its undo: a log may grow again before the watcher has seen it back, and an attack
 * in several passes may have overwritten its own files. But until the watcher has sent the restored
 * files, the alarm holds their only other copies, so we do not advise the user to end it.
 */
static void
explain_lasting_alarm(const struct restore *self)
{
    const struct folder *folder = self->folder.settings;

    if (!is_finished_undo(self) || past_exit_code(EXIT_DONE) != EXIT_DONE || options.json)
        return;
    if (folder->state.watcher != WATCHER_ALIVE ||
        (*folder->trouble && folder->code != HEALTH_FOLDER_POLLED))
        text_advice(stdout,
            "All files of that time are there, but the alarm stays until the watcher has sent "
            "them. First solve its problem: %s",
            *folder->trouble ? folder->trouble : "it is not running");
    else
        text_advice(stdout,
            "All files of that time are there. If the alarm stays, end it: " CMD
            "knarr folder accept %s" CMD_END,
            shell_word(folder->directory).text);
}

/* Return true if the last content of some files is on no backup. */
static bool
warn_of_unfilled_files(const struct restore *self)
{
    char count[TEXT_FIELD_BYTES];

    if (self->folder.unfilled == 0)
        return false;
    call_failed(
        "no backup has the last content of %s file%s. If you have it elsewhere, put it into "
        "the folder. Otherwise give it up: " CMD "knarr folder accept %s" CMD_END,
        text_count(self->folder.unfilled, count), self->folder.unfilled == 1 ? "" : "s",
        shell_word(self->folder.settings->directory).text);
    return true;
}

static void
advise_sudo(const struct restore *self)
{
    char *arguments = restore_arguments(self, self->top, options.at, self->rollback.overwrites);

    call_failed("some directories belong to another user. To restore their files, too: " CMD
                "knarr restore %s" CMD_END,
        arguments);
    free(arguments);
}

/* Return true if --at has changed nothing, so that the mistake must be older than the user thinks. */
static bool
has_chosen_late_time(const struct restore *self)
{
    return options.at && !options.json && *self->top && self->asks_backups &&
        self->restored + self->modes + self->skipped + self->failed + self->younger == 0 &&
        self->folder.owners.differing + self->folder.unfilled == 0 && !is_finished_undo(self);
}

enum exit_code
restore_end_report(struct restore *self, bool lists_removals)
{
    const bool is_empty =
        self->directories + self->restored + self->unchanged + self->skipped + self->failed == 0;
    struct removals_left left = { 0, 0 };
    bool has_removals, has_missed, has_owners;

    progress_end(&self->progress);
    summary_end(&self->summary);
    if (self->folder.settings)
        restore_add_sudo_for(self->folder.settings->directory);
    if (self->is_uncertain)
        past_note_uncertainty();
    if (options.json)
        json_close(&self->json, ']');
    restore_end_unvouched(self);
    if (!options.json && self->skipped_access)
        puts("Access keys and bucket settings stay as they are now, unless you name them. See "
             "restore in knarr(1)");
    if (!options.json && !is_empty)
        print_counts(self);
    /* The list would offer an older version of a file that we have left out on purpose. */
    if (lists_removals && !self->is_aborted && !self->folder.awaits_backup)
        left = list_removals(self);
    has_removals = left.files > 0;
    if (options.json)
        end_json(self);
    fflush(stdout);
    has_missed = is_empty || (has_removals && self->restored + self->failed + self->skipped == 0);
    /* We have not looked at the watched folders below the path, whose commands follow. */
    if (has_missed && (has_removals || self->folder.settings || self->folders.count == 0))
        explain_empty_result(self, has_removals);
    has_owners = restore_report_owners(self);
    if (self->folder.needs_root)
        advise_sudo(self);
    if (has_chosen_late_time(self))
        restore_offer_version_before(self);
    has_missed |= warn_of_unfilled_files(self);
    if (warn_of_younger_files(self) || warn_of_late_time(self, left) || has_missed || !has_owners ||
        (self->failed + self->skipped > 0 && !has_left_only_edits(self)))
        return EXIT_FAILED;
    explain_lasting_alarm(self);
    return EXIT_DONE;
}
