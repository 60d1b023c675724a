/*
 * advice - ends a restore with its counts, and says for each kind of difference that remains which
 * command ends it.
 */
#include "cli/commands/restore/restore.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "cli/line/options.h"
#include "cli/output/text.h"

#include <unistd.h>

static const char *
plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

/* The watcher copies what we have written, so only a time from before that still has the right state. */
static const char *
exact_time(const struct restore_command *self, char time[MOMENT_BYTES])
{
    return moment_print(self->result.at_ns > 0 ? self->result.at_ns : self->options.time.at_ns,
        time);
}

/* Return the words of a command that goes on where this one has stopped. The caller frees them. */
static char *
words_to_go_on(const struct restore_command *self, const char *more)
{
    const bool has_own_time =
        self->result.is_noted || self->result.at_ns == 0 || (self->result.is_file && !options.at);
    char time[MOMENT_BYTES];

    return restore_same_words(self, has_own_time ? options.at : exact_time(self, time), more);
}

/* ---- counts and hints ------------------------------------------------------------------------ */

static bool
is_undo(const struct restore_command *self)
{
    const struct folder *folder = self->options.folder;

    return folder && folder->state.lost > 0 && folder->state.before_loss_ns == self->result.at_ns;
}

void
restore_print_counts(const struct restore_command *self)
{
    const uint64_t *counts = self->result.counts, written = restore_count_written(&self->result);
    const bool has_succeeded = restore_has_succeeded(&self->result, self->options.folder);
    char number[TEXT_FIELD_BYTES], time[TEXT_FIELD_BYTES];
    uint64_t left = counts[RESTORE_ERROR];

    for (enum restore_event_kind kind = RESTORE_CHANGED; kind <= RESTORE_FAILED; kind++)
        left += counts[kind];
    if (self->skipped_access)
        puts("Access keys and bucket settings stay as they are now, unless you name them. See "
             "restore in knarr(1)");
    if (self->lacks_nothing)
        text_line(stdout, "%s lacks no file", self->options.folder->directory);
    if (restore_has_found_nothing(&self->result) && counts[RESTORE_DIRECTORY] == 0)
        return;
    if (options.has_several && self->options.folder && strcmp(self->path, self->options.copy) == 0)
        printf("%s: ", shell_word(self->options.folder->directory).text);
    printf("%s %s file%s", self->options.is_dry ? "would restore" : "restored",
        text_count(written, number), plural(written));
    if (self->result.at_ns > 0)
        printf(" as of %s; %s unchanged", text_time(self->result.at_ns, time),
            text_count(counts[RESTORE_UNCHANGED], number));
    else
        fputs(" from the primary", stdout);
    if (self->options.deletes)
        printf("; %s %s", text_count(counts[RESTORE_DELETED], number),
            self->options.is_dry ? "to delete" : "deleted");
    putchar('\n');
    if (left > 0 && !has_succeeded)
        printf("%s not restored\n", text_count(left, number));
    if (is_undo(self) && self->options.folder->state.lost_earlier > 0)
        text_advice(stdout,
            "Earlier that day, the folder lost %s more file%s, which this does not bring back. To "
            "see them: " CMD "knarr versions -r %s --since 1d" CMD_END,
            text_count(self->options.folder->state.lost_earlier, number),
            plural(self->options.folder->state.lost_earlier),
            shell_word(self->options.folder->directory).text);
}

static void
print_hint_as_json(struct restore_command *self, const struct restore_hint *hint)
{
    char time[MOMENT_BYTES], uri[URI_BYTES_MAX + 1];

    json_open(&self->json, NULL, '{');
    json_text(&self->json, "uri", path_to_uri_or_path(hint->path, uri));
    json_text(&self->json, "at", moment_print(hint->at_ns, time));
    json_number(&self->json, "files", hint->files);
    json_close(&self->json, '}');
}

static void
print_hint(const struct restore_command *self, const struct restore_hint *hint)
{
    char exact[MOMENT_BYTES], time[TEXT_FIELD_BYTES], count[TEXT_FIELD_BYTES];
    AUTO_FREE char *name = restore_name(self, hint->example);
    AUTO_FREE char *words = restore_words(self, hint->path, moment_print(hint->at_ns, exact),
        hint->overwrites ? " --overwrite" : "");

    text_count(hint->files, count);
    if (self->result.hints.kind != HINT_VERSION_BEFORE)
        text_line(stdout, "%s file%s deleted %s %s, %s %s", count, plural(hint->files),
            hint->changed_ns == 0 ? "after" : "at", text_time(hint->at_ns, time),
            hint->files == 1 ? "namely" : "such as", hint->example + strlen(self->path) + 1);
    else if (hint->files == 1)
        text_line(stdout, "That time changes nothing. For the version of %s before %s:", name,
            text_time(hint->changed_ns, time));
    else
        text_line(stdout,
            "That time changes nothing. For the versions of %s files before %s, such as %s:", count,
            text_time(hint->changed_ns, time), name);
    text_advice(stdout, "    " CMD "knarr restore %s" CMD_END, words);
}

void
restore_print_hints(struct restore_command *self)
{
    const struct restore_hints *hints = &self->result.hints;

    if (options.json) {
        json_open(&self->json, "removals", '[');
        for (size_t i = 0; i < hints->count && hints->kind != HINT_VERSION_BEFORE; i++)
            print_hint_as_json(self, &hints->at[i]);
        json_close(&self->json, ']');
        return;
    }
    if (hints->kind == HINT_LATER_WORK && hints->count > 0)
        puts("Some files were written after that time, and then deleted with the others. To get "
             "them as they were last:");
    for (size_t i = 0; i < hints->count; i++)
        print_hint(self, &hints->at[i]);
    if (hints->has_more)
        text_advice(stdout, "For the earlier ones, see " CMD "knarr ls --deleted -rl" CMD_END);
    if (hints->has_overwritten)
        text_advice(stdout,
            "Some of the restored files were overwritten before they were deleted. If that was "
            "your own work, see " CMD "knarr versions FILE" CMD_END);
}

/* ---- refusals -------------------------------------------------------------------------------- */

static void
ask_for_names(const struct restore_command *self)
{
    AUTO_FREE char *words = restore_same_words(self, options.at, "");

    if (self->result.counts[RESTORE_NAME_MOVED] > 0)
        call_failed("nothing is restored, because some users or groups have other numbers here. To "
                    "give the files to the same names: " CMD "knarr restore %s --by-name" CMD_END
                    ". To set the stored numbers, as a container's volume needs: " CMD
                    "knarr restore %s --yes" CMD_END,
            words, words);
    else
        call_failed("nothing is restored, because files would go to other users or groups than "
                    "before. Create the missing ones first. Or, to set the stored numbers "
                    "anyway: " CMD "knarr restore %s --yes" CMD_END,
            words);
}

static void
explain_early_time(const struct restore_command *self)
{
    char time[MOMENT_BYTES];
    AUTO_FREE char *words =
        restore_same_words(self, moment_print(self->result.earliest_ns, time), "");
    AUTO_FREE char *remedy = self->result.earliest_ns == 0
        ? memory_print("wait for the first copy")
        : memory_print("take the earliest complete state: " CMD "knarr restore %s" CMD_END, words);

    call_failed(
        "nothing is restored, because knarr had no complete copy of %s at that time, and so "
        "cannot tell which files came later. Leave out %s, or %s",
        self->options.folder->directory, options.consistent ? "--consistent" : "--delete", remedy);
}

void
restore_explain_refusal(const struct restore_command *self)
{
    AUTO_FREE char *name = restore_name(self, self->path);
    AUTO_FREE char *words = words_to_go_on(self, "");

    if (self->result.refusal == RESTORE_IS_PRESENT)
        call_failed("%s still exists. For an earlier version, add --at TIME --overwrite. To list "
                    "the times: " CMD "knarr versions %s" CMD_END,
            name, shell_word(name).text);
    else if (self->result.refusal == RESTORE_NEEDS_NAMES)
        ask_for_names(self);
    else if (self->result.refusal == RESTORE_IS_TOO_EARLY)
        explain_early_time(self);
    else
        call_failed("nothing is changed, because the files must fit together. %s, then " CMD
                    "knarr restore %s" CMD_END,
            self->result.counts[RESTORE_IN_USE] > 0 ? "Stop the program that uses these files"
                                                    : "Fix the cause above",
            words);
}

/* ---- owners ---------------------------------------------------------------------------------- */

/* Print a notice that begins with the first path of a kind and the number of the others. */
static void
name_cases(const struct restore_command *self, enum restore_event_kind kind, const char *text)
{
    const uint64_t count = self->result.counts[kind];
    AUTO_FREE char *name = count > 0 ? restore_name(self, self->samples[kind].at) : nullptr;
    char number[TEXT_FIELD_BYTES];

    if (count == 1)
        call_notice("%s: %s", name, text);
    else if (count > 1)
        call_notice("%s and %s more: %s", name, text_count(count - 1, number), text);
}

static void
name_exposed(const struct restore_command *self)
{
    const struct bytes *paths = &self->samples[RESTORE_EXPOSED];
    const uint64_t count = self->result.counts[RESTORE_EXPOSED];
    char number[TEXT_FIELD_BYTES];

    for (size_t at = 0; at < paths->length; at += strlen(paths->at + at) + 1) {
        AUTO_FREE char *name = restore_name(self, paths->at + at);

        call_failed("%s has another owner or wider access than it had, so what was restored there "
                    "is closed to group and others",
            name);
    }
    if (count > SAMPLES_MAX)
        call_failed("the same goes for %s more", text_count(count - SAMPLES_MAX, number));
}

static void
advise_completion(const struct restore_command *self)
{
    const uint64_t *counts = self->result.counts;
    const bool needs_yes = counts[RESTORE_MODE_UNKNOWN] + counts[RESTORE_MAYBE_SWAPPED] > 0;
    char time[MOMENT_BYTES];
    AUTO_FREE char *words = restore_same_words(self, exact_time(self, time),
        self->options.overwrites ? "" : " --overwrite");

    if (counts[RESTORE_EXPOSED] + counts[RESTORE_NEEDS_ROOT] == 0 && !needs_yes)
        return;
    if (counts[RESTORE_NEEDS_ROOT] > 0)
        remedy_reader.rights = RIGHTS_NONE;
    call_failed("the restore is not complete. To set the earlier owners and modes%s%s: " CMD
                "knarr restore %s%s" CMD_END,
        counts[RESTORE_CHANGED] > 0 ? ", and also to replace the files that have changed since"
                                    : "",
        counts[RESTORE_NEEDS_ROOT] > 0 && geteuid() == 0
            ? ", run this as a root who may set any owner, outside a container"
            : "",
        words, needs_yes ? " --yes" : "");
}

static void
report_owners(const struct restore_command *self)
{
    const uint64_t *counts = self->result.counts, differing = counts[RESTORE_METADATA_DIFFERS];
    char number[TEXT_FIELD_BYTES];

    name_exposed(self);
    name_cases(self, RESTORE_OWNER_GUESSED,
        "no owner is stored for this version, and it is private, so it now belongs to the owner of "
        "the folder. If it is somebody else's, give it back with chown");
    name_cases(self, RESTORE_MODE_NARROWED,
        "no group, ACL or sticky bit is stored for this version, and it may have relied on one, so "
        "its mode was narrowed");
    name_cases(self, RESTORE_METADATA_OMITTED,
        "an ACL or an attribute was too large to be stored, and is missing");
    name_cases(self, RESTORE_MODE_UNKNOWN,
        "the backups have only an older mode of this directory, so it was not opened to anybody. "
        "Go on only if that mode is harmless");
    name_cases(self, RESTORE_MAYBE_SWAPPED,
        "this directory is private and has new entries, so it was not opened to anybody. Go on "
        "only if nobody has put another user's directory in its place");
    name_cases(self, RESTORE_NEEDS_ROOT, "you may not set the earlier owner, group or mode");
    if (counts[RESTORE_DISK_LACKS_OWNERS] > 0)
        call_notice("this disk does not take all of the stored owners, modes and ACLs");
    if (counts[RESTORE_ATTRIBUTE_REFUSED] > 0)
        call_notice("some user.* attributes could not be set");
    if (differing > 0)
        call_notice(
            "the owner, mode or ACL of %s entr%s has changed since then. To set %s back, add "
            "--overwrite",
            text_count(differing, number), differing == 1 ? "y" : "ies",
            differing == 1 ? "it" : "them");
    advise_completion(self);
}

/* ---- differences that remain ----------------------------------------------------------------- */

static void
explain_empty_result(const struct restore_command *self)
{
    const struct restore_hints *hints = &self->result.hints;
    const bool has_removals = hints->kind == HINT_REMOVALS && hints->count > 0;
    AUTO_FREE char *name = *self->path ? restore_name(self, self->path) : memory_print("any file");
    char time[TEXT_FIELD_BYTES];

    if (!has_removals && !self->options.folder && self->folders.count > 0)
        return; /* we have not looked at the watched folders below the path, whose commands follow */
    if (options.at)
        call_failed("no backup has %s as of %s", name, text_time(self->result.at_ns, time));
    else if (has_removals)
        call_failed("nothing was restored, because %s %s. Choose a command above", name,
            self->result.at_ns > 0 ? "was empty when it was last deleted" : "still exists");
    else
        call_failed("no deleted file was found at %s. For an earlier version of a file, add --at "
                    "TIME --overwrite",
            name);
}

/* A command for each of a few files takes back none of the user's other work. */
static void
print_commands(const struct restore_command *self, enum restore_event_kind kind,
    const char *heading, const char *more)
{
    const struct bytes *paths = &self->samples[kind];
    const bool is_for_all = self->result.counts[kind] > SAMPLES_MAX || options.all;
    char time[MOMENT_BYTES];

    if (paths->length == 0 || options.json)
        return;
    puts(heading);
    for (size_t at = 0; at < (is_for_all ? 1 : paths->length); at += strlen(paths->at + at) + 1) {
        AUTO_FREE char *words = restore_words(self, is_for_all ? self->path : paths->at + at,
            exact_time(self, time), more);

        text_advice(stdout, "    " CMD "knarr restore %s" CMD_END, words);
    }
    fflush(stdout);
}

static void
offer_to_give_up(const struct restore_command *self, const char *words)
{
    const struct bytes *names = &self->only_copies;

    if (names->length > 0)
        call_notice("no backup has what these files hold:");
    for (size_t at = 0; at < names->length; at += strlen(names->at + at) + 1)
        text_line(stderr, "    %s", names->at + at);
    call_failed("the disk is full. Make room, and repeat the command. Or give up all that this "
                "restore replaces or takes away%s: " CMD "knarr restore %s --give-up" CMD_END,
        self->result.counts[RESTORE_RESUMED] > 0 ? ", also what its earlier runs have set aside"
                                                 : "",
        words);
}

/* Ransomware that writes new files leaves nothing to replace, and then only those can make room. */
static void
advise_room(const struct restore_command *self)
{
    const struct restore_options *own = &self->options;
    const uint64_t *counts = self->result.counts;
    char time[MOMENT_BYTES];
    AUTO_FREE char *words = words_to_go_on(self, "");
    AUTO_FREE char *deleting =
        restore_words(self, self->path, exact_time(self, time), " --overwrite --delete");

    if (own->overwrites && !own->gives_up && !self->has_made_room)
        offer_to_give_up(self, words);
    else if (!own->deletes && counts[RESTORE_NEWER] > 0)
        call_failed(
            "the disk is full. Make room, and repeat the command. Or set all files back, and "
            "take away those that came later: " CMD "knarr restore %s" CMD_END,
            deleting);
    else
        call_failed("the disk %s: " CMD "knarr restore %s%s" CMD_END,
            self->has_made_room ? "was full, but the deleted files have made room. To go on"
                                : "is full. Make room, and go on",
            words, own->gives_up ? " --give-up" : "");
}

static void
advise_repetition(const struct restore_command *self)
{
    const uint64_t *counts = self->result.counts;
    char time[MOMENT_BYTES];
    AUTO_FREE char *words = words_to_go_on(self, "");
    AUTO_FREE char *exact =
        restore_same_words(self, self->result.is_noted ? exact_time(self, time) : nullptr, "");

    if (counts[RESTORE_IN_USE] > 0)
        call_failed("stop the program that has these files open, then " CMD
                    "knarr restore %s" CMD_END,
            words);
    if (counts[RESTORE_UNSEEN] > 0)
        call_failed("to replace or take away those files all the same: " CMD
                    "knarr restore %s --yes" CMD_END,
            words);
    if (self->needs_sudo) /* and root does not read our note */
        call_failed("some directories belong to another user. To restore their files, too: " CMD
                    "knarr restore %s" CMD_END,
            self->result.is_noted ? exact : words);
    else if (self->result.is_aborted && !self->result.is_noted && self->result.at_ns > 0)
        call_failed("to go on: " CMD "knarr restore %s" CMD_END, words);
}

void
restore_advise(struct restore_command *self)
{
    const uint64_t *counts = self->result.counts, written = restore_count_written(&self->result);
    char number[TEXT_FIELD_BYTES];

    if (restore_has_found_nothing(&self->result) && !self->lacks_nothing)
        explain_empty_result(self);
    print_commands(self, RESTORE_CHANGED,
        restore_has_succeeded(&self->result, self->options.folder)
            ? "If the changes are not your own work, add --overwrite:"
            : "To replace changed files, add --overwrite:",
        " --overwrite");
    if (!self->options.deletes)
        print_commands(self, RESTORE_BLOCKED,
            "To take away a directory that is in the way:", " --overwrite --delete");
    name_cases(self, RESTORE_AWAITED, "the folder's alarm waits for the earlier content");
    report_owners(self);
    advise_repetition(self);
    if (counts[RESTORE_UNFILLED] > 0)
        call_failed(
            "no backup has the last content of %s file%s. If you have it elsewhere, put it into "
            "the folder. Otherwise give it up: " CMD "knarr folder accept %s" CMD_END,
            text_count(counts[RESTORE_UNFILLED], number), plural(counts[RESTORE_UNFILLED]),
            shell_word(self->options.folder->directory).text);
    if (written > 0 && self->result.hints.just_before > written)
        call_failed("%s files were deleted just before that time, and are not restored. To get "
                    "them, choose a command above",
            text_count(self->result.hints.just_before, number));
    if (self->result.is_full)
        advise_room(self);
}

/* ---- the alarm ------------------------------------------------------------------------------- */

/* The server cannot tell a restore from an attack, because an attacker can run one, too. */
void
restore_explain_alarm(const struct restore_command *self, const struct folder *now)
{
    enum { FEW_FILES = 5 }; /* fewer never raise an alarm */
    const struct folder *before = self->options.folder;
    const uint64_t *counts = self->result.counts;
    const bool may_ring = counts[RESTORE_REPLACED] + counts[RESTORE_DELETED] >= FEW_FILES;
    char number[TEXT_FIELD_BYTES];

    if (before->state.lost > 0 && now && now->state.awaited > 0)
        call_notice("the folder's alarm still waits for %s file%s. See " CMD "knarr status" CMD_END,
            text_count(now->state.awaited, number), plural(now->state.awaited));
    else if (before->state.lost == 0 && (now ? now->state.lost > 0 : may_ring))
        call_notice(
            "this restore counts like any other change, so it %s the folder's alarm. To end "
            "that: " CMD "knarr folder accept %s" CMD_END,
            now ? "has raised" : "may raise", shell_word(before->directory).text);
}
