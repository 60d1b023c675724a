/* report - the lines and the JSON of a restore. Every file that is replaced or left gets a line. */
#include "cli/commands/restore/restore.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/text.h"

#include <inttypes.h>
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

bool
restore_check(struct restore *self, struct knarr_result *result)
{
    const bool aborts =
        strcmp(result->cause, "timeout") == 0 || strcmp(result->cause, "network") == 0;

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
    const char *result;         /* for JSON */
    const char *before, *after; /* the name; NULL: people get no line */
    const char *aside;          /* follows the line; or NULL */
};

static void
print_line(struct restore *self, const char *path, struct line line)
{
    char *name = restore_name(self, path), uri[URI_BYTES_MAX + 1];

    if (options.json || line.before)
        begin_line(self);
    if (options.json) {
        json_open(&self->json, NULL, '{');
        json_text(&self->json, "uri", path_to_uri_or_path(path, uri));
        if (self->folder.settings)
            json_text(&self->json, "path", name);
        json_text(&self->json, "result", line.result);
        if (line.aside)
            json_text(&self->json, "set_aside_as", line.aside);
        json_close(&self->json, '}');
    } else if (line.before) {
        text_line(stdout, "%s%s%s%s", line.before, name, line.after, line.aside ? line.aside : "");
        fflush(stdout); /* so that a log has the line after a kill */
    }
    free(name);
}

void
restore_report_failure(struct restore *self, const char *path)
{
    char *name = restore_name(self, path);

    call_failed("%s is not restored", name);
    print_line(self, path, (struct line){ .result = "failed" });
    free(name);
}

static struct line
line_for(const struct restore *self, enum rollback_action action, const char *aside)
{
    if (action == ROLLBACK_KEEP_DIRECTORY)
        return (struct line){ "skipped", "",
            .after = " is a directory now, and stays. Rename it, if you want the file back" };
    if (action < ROLLBACK_CREATE)
        return (struct line){ "skipped", "", .after = " has changed, and stays" };
    if (action == ROLLBACK_CREATE)
        return (
            struct line){ "created", self->rollback.is_dry ? "would restore " : NULL, .after = "" };
    if (self->rollback.is_dry)
        return (struct line){ "replaced", "would replace ", .after = "" };
    if (!aside)
        return (struct line){ "replaced", "replaced ", .after = "; what it held is now a version" };
    return (struct line){ "replaced", "replaced ",
        self->folder.settings
            ? "; what it held is now in "
            : "; no backup keeps what it held, so the primary has set it aside as ",
        aside };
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
restore_report_growth(struct restore *self, const char *path)
{
    print_line(self, path, (struct line){ "grown", "", .after = " has only grown, and stays" });
    restore_report_file(self, path, ROLLBACK_UNCHANGED, NULL);
}

void
restore_report_younger(struct restore *self, const char *path)
{
    self->younger++;
    print_line(self, path,
        (struct line){ "younger", "", .after = " came after that time, and stays as it is now" });
}

void
restore_report_mode(struct restore *self, const char *path, uint32_t replaced)
{
    char *after = memory_print(" its earlier mode, instead of %03" PRIo32, replaced);

    print_line(self, path,
        (struct line){ "mode", self->rollback.is_dry ? "would give " : "gave ", .after = after });
    restore_report_file(self, path, ROLLBACK_UNCHANGED, NULL);
    free(after);
}

void
restore_report_doubt(struct restore *self, const struct earlier_entry *earlier, bool is_used)
{
    char *name;

    if (!earlier->has_gap && !(earlier->is_unsure && is_used))
        return;
    name = restore_name(self, earlier->path);
    begin_line(self);
    past_note_gap(name);
    free(name);
}

/* ---- the summary ----------------------------------------------------------------------------- */

static void
end_json(struct restore *self)
{
    json_number(&self->json, "at_ns", self->rollback.time.at_ns);
    json_flag(&self->json, "dry_run", self->rollback.is_dry);
    json_number(&self->json, "restored", self->restored);
    json_number(&self->json, "unchanged", self->unchanged);
    json_number(&self->json, "skipped", self->skipped);
    json_number(&self->json, "failed", self->failed);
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
        printf(" as of %s; %s unchanged\n", text_moment(self->rollback.time.at_ns, time),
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
                "may still be damaged. Restore them with a later time, and only them, because that "
                "time could bring other damage back. To find one: " CMD
                "knarr versions -r %s --since %s" CMD_END,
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
        call_failed("no backup has %s as of %s", name,
            text_moment(self->rollback.time.at_ns, time));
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
 * in several passes may have overwritten its own files. But the loss must not be accepted before the
 * watcher has sent the files:
 *
 *     1. The primary is full, so its copy still has the damage. The user accepts that as the folder.
 *     2. She makes room, and the restored files replace the damaged ones. That raises a new alarm.
 *     3. Its undo brings the damage back.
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
            shell_word(folder->uri).text);
}

enum exit_code
restore_end_report(struct restore *self, bool lists_removals)
{
    const bool is_empty =
        self->directories + self->restored + self->unchanged + self->skipped + self->failed == 0;
    struct removals_left left = { 0, 0 };
    bool has_removals, has_missed;

    progress_end(&self->progress);
    if (self->is_uncertain)
        past_note_uncertainty();
    if (options.json)
        json_close(&self->json, ']');
    if (!options.json && self->skipped_access)
        puts("Access keys and bucket settings stay as they are now, unless you name them. See "
             "restore in knarr(1)");
    if (!options.json && !is_empty)
        print_counts(self);
    if (lists_removals && !self->is_aborted)
        left = list_removals(self);
    has_removals = left.files > 0;
    if (options.json)
        end_json(self);
    fflush(stdout);
    has_missed = is_empty || (has_removals && self->restored + self->failed + self->skipped == 0);
    /* We have not looked at the watched folders below the path, whose commands follow. */
    if (has_missed && (has_removals || self->folder.settings || self->folders.count == 0))
        explain_empty_result(self, has_removals);
    if (warn_of_younger_files(self) || warn_of_late_time(self, left) || has_missed ||
        (self->failed + self->skipped > 0 && !has_left_only_edits(self)))
        return EXIT_FAILED;
    explain_lasting_alarm(self);
    return EXIT_DONE;
}
