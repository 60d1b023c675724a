/*
 * folders - the end of every recovery: how the watched folders get their files and their watchers back.
 *
 * A recovery fills only the primary. It cannot write into a folder, which may belong to another user
 * or lie on another machine. Until the operator has restored or accepted what a folder lacks, its
 * watcher holds the copy, and the status fails (client/mirror/watch/protection.c).
 *
 * One `knarr restore` serves all folders of this machine. But the newest files of a folder with an alarm
 * may be an attacker's, so it gets its undo instead. If there is later work, it gets both, and the undo
 * comes second: a plain restore replaces no file, so after the undo it could not bring back any edit. An
 * undo that overwrites also sets back the later edits in its directory, so a third command names those.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "actors/manifest/folder_record.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/moment.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/names/uri.h"
#include "transport/folder.h"

#include <errno.h>

constexpr size_t LATER_FILES_MAX = 20; /* in a command */

/* What the recovery's record says about one folder. */
struct fate {
    bool is_elsewhere;          /* on another machine */
    bool has_alarm;             /* the recovered files show its loss */
    bool was_undone;            /* it had one, and the recovery has gone back to before its loss */
    struct message_alarm alarm; /* with `has_alarm` */
    bool has_later_work;        /* likewise */
};

/* ---- the record ---------------------------------------------------------------------------- */

struct later_files {
    struct bytes paths; /* each with a NUL */
    size_t count;
};

static bool
add_later_file(void *context, const struct catalog_row *row)
{
    struct later_files *later = context;

    bytes_add(&later->paths, (struct view){ row->path, strlen(row->path) + 1 });
    return ++later->count <= LATER_FILES_MAX;
}

/* A file from before the end of the loss may be the attacker's last one, so we never offer that. */
static void
read_later_work(struct recovered_folders *self, struct catalog *catalog,
    const struct message_alarm *alarm)
{
    AUTO_FREE char *hit = memory_print("%.*s%.*s", VIEW(alarm->path), VIEW(alarm->below));
    struct later_files later = {};

    packed_alarms_append(&self->with_later_work, alarm);
    if (alarm->overwrites)
        catalog_brief_files_since(catalog, hit, alarm->end_ns, add_later_file, &later);
    if (later.count <= LATER_FILES_MAX)
        bytes_add(&self->later_files, bytes_view(&later.paths));
    bytes_free(&later.paths);
}

void
recovery_read_folders(struct recovery *self, const struct conf *conf)
{
    AUTO_FREE char *directory = memory_print("%s/" INTERNAL_PREFIX, conf->workspace);
    [[gnu::cleanup(catalog_close)]] struct catalog *catalog = nullptr;
    struct recovered_folders *folders = &self->folders;
    struct message_alarm alarm;
    struct report ignored;

    if (folders->record.length > 0 ||
        catalog_open_read_only(&catalog, directory, &ignored) != DONE || !catalog)
        return;
    folders->record = journal_folder_record(catalog);
    folders->alarms = journal_unclaimed_alarms(catalog);
    for (struct view rest = bytes_view(&folders->alarms); packed_alarms_next(&rest, &alarm);)
        if (journal_has_later_work(catalog, &alarm))
            read_later_work(folders, catalog, &alarm);
}

static struct fate
fate_of(const struct recovery *self, const char *copy)
{
    const struct folder_record record = folder_record_parse(bytes_view(&self->folders.record));
    struct message_folder_home home;
    struct message_alarm other;
    struct fate fate = {};

    fate.has_alarm = packed_alarms_find(bytes_view(&self->folders.alarms), copy, &fate.alarm);
    fate.was_undone =
        self->at && !fate.has_alarm && packed_alarms_find(record.alarms, copy, &other);
    fate.has_later_work =
        packed_alarms_find(bytes_view(&self->folders.with_later_work), copy, &other);
    for (struct view rest = record.homes; packed_homes_next(&rest, &home);)
        if (view_is(home.path, copy))
            fate.is_elsewhere = home.machine != 0 && home.machine != folder_this_machine();
    return fate;
}

/* Return true if a plain restore brings back files that the user wants. */
static bool
wants_newest(const struct fate *fate)
{
    return fate->has_alarm ? fate->has_later_work : !fate->was_undone;
}

/* ---- commands ------------------------------------------------------------------------------ */

/* `words` are the paths, quoted for a shell. */
static void
print_restore(const struct recovery *self, const char *words, uint64_t at_ns, bool overwrites)
{
    char time[MOMENT_BYTES];

    recovery_say(self, "    " CMD "knarr restore %s%s%s%s" CMD_END, words, at_ns ? " --at " : "",
        at_ns ? shell_word(moment_print(at_ns, time)).text : "", overwrites ? " --overwrite" : "");
}

/* Return the local paths of the later files in the undo's directory, quoted; or NULL. */
static char *
words_for_later_files(const struct recovery *self, const char *directory, const struct fate *fate)
{
    const struct bytes *paths = &self->folders.later_files;
    struct bytes words = {};

    for (size_t at = 0; fate->has_alarm && at < paths->length; at += strlen(paths->at + at) + 1) {
        if (!path_is_under(view_of(paths->at + at), fate->alarm.path))
            continue;
        AUTO_FREE char *local =
            memory_print("%s%s", directory, paths->at + at + fate->alarm.path.length);

        bytes_add_text(&words, words.length > 0 ? " " : "");
        bytes_add_text(&words, shell_word(local).text);
    }
    return words.length > 0 ? bytes_text(&words) : nullptr;
}

static void
print_undo(const struct recovery *self, const char *directory, const struct fate *fate)
{
    const struct view below = fate->has_later_work ? fate->alarm.below : view_of("");
    AUTO_FREE char *hit = memory_print("%s%.*s", directory, VIEW(below));
    AUTO_FREE char *word = memory_print("%s", shell_word(directory).text);
    AUTO_FREE char *later = words_for_later_files(self, directory, fate);

    if (fate->was_undone)
        print_restore(self, word, self->at_ns, true);
    if (fate->has_alarm)
        print_restore(self, shell_word(hit).text, fate->alarm.undo_ns, fate->alarm.overwrites);
    if (fate->has_alarm && fate->alarm.earlier_ns > 0)
        print_restore(self, word, fate->alarm.earlier_ns, false);
    if (later)
        print_restore(self, later, self->at ? self->at_ns : clock_wall_ns(), true);
}

static void
explain_undo(const struct recovery *self, const char *name, const struct fate *fate)
{
    AUTO_FREE char *later = words_for_later_files(self, name, fate);

    if (fate->has_alarm || fate->was_undone)
        recovery_say(self,
            "%s had an alarm, so its %srestore with --at goes back to before the loss.", name,
            later ? "first " : "");
    if (later)
        recovery_say(self,
            "The last one keeps the files that you have changed since. Leave out any that you do "
            "not recognise.");
    else if (fate->has_later_work && fate->alarm.overwrites)
        recovery_say(self,
            "If that replaces files that you have edited since, it names them, and their newest "
            "bytes stay as versions.");
    if (fate->has_alarm)
        recovery_say(self,
            "If that loss was intended, restore the folder only without --at, and then see the "
            "status.");
}

/* `restore` makes only the folder itself, because a missing parent may be a disk or a home. */
static void
advise_parent(const struct recovery *self, const struct conf_folder *folder)
{
    AUTO_FREE char *parent = view_dup(path_parent(view_of(folder->path)));

    if (!places_exists(parent) && errno == ENOENT)
        recovery_say(self, "    (first mount or create %s)", parent);
}

static void
advise_local_folders(const struct recovery *self, const struct conf *conf,
    const struct fate fates[])
{
    [[gnu::cleanup(bytes_free)]] struct bytes words = {};
    bool has_any = false;

    for (size_t i = 0; i < conf->folder_count; i++) {
        if (fates[i].is_elsewhere)
            continue;
        if (!has_any)
            recovery_say(self, "Then bring back the files that the watched folders lack:");
        has_any = true;
        advise_parent(self, &conf->folders[i]);
        if (wants_newest(&fates[i])) {
            bytes_add_text(&words, words.length > 0 ? " " : "");
            bytes_add_text(&words, shell_word(conf->folders[i].path).text);
        }
    }
    if (words.length > 0)
        print_restore(self, bytes_text(&words), 0, false);
    for (size_t i = 0; i < conf->folder_count; i++)
        if (!fates[i].is_elsewhere)
            print_undo(self, conf->folders[i].path, &fates[i]);
}

static void
advise_other_machine(const struct recovery *self, const struct conf_folder *folder,
    const struct fate *fate)
{
    recovery_say(self, "%s is on another machine. %s, run this there:", folder->path,
        fate->has_alarm || fate->was_undone ? "To undo its loss" : "If it lacks files");
    if (wants_newest(fate))
        print_restore(self, shell_word(folder->path).text, 0, false);
    print_undo(self, folder->path, fate);
}

/* ---- without the old settings -------------------------------------------------------------- */

/* Only the old settings say which directories the copies belong to. */
static void
advise_unknown_folders(const struct recovery *self)
{
    const bool has_alarms = self->folders.alarms.length > 0;

    recovery_say(self,
        "No folder is watched, because knarr cannot know your folders without the old settings. "
        "If you had any%s, create each one if it is gone, add it "
        "again with its excludes, and bring back the files that it lacks:",
        has_alarms ? " others" : "");
    recovery_say(self, "    " CMD "knarr folder add DIR" CMD_END);
    recovery_say(self, "    " CMD "knarr restore DIR" CMD_END);
    recovery_say(self,
        "If its copy has another name than DIR, give that name after DIR. To see the copies: " CMD
        "knarr ls viking://resources" CMD_END);
}

static bool
is_configured(const struct conf *conf, const char *copy)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (strcmp(conf->folders[i].target, copy) == 0)
            return true;
    return false;
}

static void
advise_unknown_alarms(const struct recovery *self, const struct conf *conf)
{
    struct message_alarm alarm;

    for (struct view rest = bytes_view(&self->folders.alarms); packed_alarms_next(&rest, &alarm);) {
        AUTO_FREE char *copy = view_dup(alarm.path);
        const struct fate fate = fate_of(self, copy);
        char buffer[URI_BYTES_MAX + 1];
        const char *uri = path_to_uri_or_path(copy, buffer);

        if (is_configured(conf, copy))
            continue;
        recovery_say(self,
            "%s was the copy of a watched folder that the settings lack. Create its directory DIR "
            "if it is gone, add it again with its excludes, and undo its loss:",
            uri);
        recovery_say(self, "    " CMD "knarr folder add DIR %s" CMD_END, shell_word(uri).text);
        if (wants_newest(&fate))
            print_restore(self, "DIR", 0, false);
        print_undo(self, "DIR", &fate);
    }
}

/* ---- all advice ---------------------------------------------------------------------------- */

static void
advise_known_folders(const struct recovery *self, const struct conf *conf)
{
    struct fate fates[FOLDERS_MAX];
    char time[MOMENT_BYTES];
    bool has_plain = false;

    if (self->suspect_text)
        recovery_say(self,
            "Check the watched folders and their excludes in %s, and remove any that you do not "
            "recognise, also from the following command, which starts their watchers.",
            conf->file);
    for (size_t i = 0; i < conf->folder_count; i++) {
        fates[i] = fate_of(self, conf->folders[i].target);
        has_plain |= !fates[i].has_alarm && !fates[i].was_undone;
    }
    advise_local_folders(self, conf, fates);
    for (size_t i = 0; i < conf->folder_count; i++) {
        if (fates[i].is_elsewhere)
            advise_other_machine(self, &conf->folders[i], &fates[i]);
        explain_undo(self, conf->folders[i].path, &fates[i]);
    }
    if (self->at && has_plain)
        recovery_say(self,
            "To also set back the files that a folder still has, add --at %s --overwrite.",
            shell_word(moment_print(self->at_ns, time)).text);
}

void
recovery_advise_folders(const struct recovery *self, const struct conf *conf)
{
    if (conf->folder_count > 0)
        advise_known_folders(self, conf);
    advise_unknown_alarms(self, conf);
    if (conf->folder_count == 0 && self->location && !self->kit.settings && !self->suspect_text)
        advise_unknown_folders(self);
}
