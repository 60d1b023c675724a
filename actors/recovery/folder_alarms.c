/*
 * folder_alarms - finds the alarms that nobody had answered, and the folders that the settings lack. It
 * leaves both for the next start.
 *
 * The catalog and each backup may have a record (actors/manifest/folder_record.h). The newest one decides,
 * so the alarm on a disk that was unplugged before the answer does not come back. If we add the changes
 * of another history, its alarms come with them.
 *
 * A recovery to a time before a loss has undone it, and raises no alarm for it.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/mac.h"
#include "actors/journal/notes.h"
#include "actors/manifest/folder_record.h"
#include "base/attributes.h"
#include "base/cleanup.h"
#include "base/names/moment.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/privacy.h"

/* A record from before the encryption has no MAC. With --at, an intruder may have changed the key. */
static void
authenticate_record(struct recovery_run *self, struct recovery_source *source)
{
    const struct folder_record record = folder_record_parse_file(bytes_view(&source->folder_file));
    AUTO_FREE char *what = memory_print("the alarms of '%s'", source->name);

    if (!mac_is_required(self->conf) ||
        mac_fits_folders(self->conf->keys, &record.head, record.alarms, record.homes))
        return;
    if (record.alarms.length > 0 && !run_time(self))
        summary_note(self, NOTE_FORGED, nullptr, what);
    source->folder_file.length = 0;
}

void
alarms_read(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber)
{
    const struct reading reading = { .path = FOLDER_FILE, .shows_damage = true };
    uint64_t until_ms = 0;
    struct report report;
    enum outcome outcome;

    do
        outcome = blocking_read_file(source_place(source, fiber), reading, FOLDER_FILE_BYTES_MAX,
            &source->folder_file, &report);
    while (outcome != DONE && !is_absent(outcome, &report) &&
        source_await_retry(self, source, fiber, &until_ms, &report));
    if (!is_absent(outcome, &report) &&
        !segment_has_right_checksum(bytes_view(&source->folder_file)))
        summary_note(self, NOTE_ALARMS_UNREAD, nullptr, source->name);
    authenticate_record(self, source);
}

static struct folder_record
newest_of_backups(const struct recovery_run *self)
{
    struct folder_record newest = folder_record_parse(view_of(""));

    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];
        const struct folder_record record =
            folder_record_parse_file(bytes_view(&source->folder_file));

        if (source->has_rows && !source_has_forked(source) &&
            folder_record_is_newer(&record, &newest))
            newest = record;
    }
    return newest;
}

static void
note_alarm(struct recovery_run *self, const char *path, const struct message_alarm *alarm)
{
    char time[MOMENT_BYTES];
    AUTO_FREE char *detail = memory_print("before the loss: --at %s",
        shell_word(moment_print(alarm->undo_ns, time)).text);

    summary_note(self, NOTE_ALARM, path, detail);
}

/* Append those of the alarms that concern the recovered files, unless their folder has one already. */
static void
add_alarms(struct recovery_run *self, struct view alarms, struct bytes *raised)
{
    const uint64_t at_ns = run_time(self) ? run_time(self)->at_ns : UINT64_MAX;
    struct message_alarm alarm, other;

    while (packed_alarms_next(&alarms, &alarm)) {
        AUTO_FREE char *path = view_dup(alarm.path);

        if (!run_covers(self, path) || packed_alarms_find(bytes_view(raised), path, &other) ||
            !alarm_cut_at(&alarm, at_ns))
            continue;
        packed_alarms_append(raised, &alarm);
        note_alarm(self, path, &alarm);
    }
}

/* ---- copies without a watcher -------------------------------------------------------------- */

static void
add_if_top(void *homes, const struct catalog_row *row)
{
    AUTO_FREE char *attributes = row->kind == MKDIR ? view_dup(row->attributes) : nullptr;

    if (attributes && attributes_get(attributes, METADATA_PREFIX "usual-owner").length > 0)
        message_append(
            &(struct message){ .tag = FOLDER_HOME, .folder_home = { .path = view_of(row->path) } },
            homes);
}

static bool
is_watched(const struct conf *conf, struct view copy)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (view_is(copy, conf->folders[i].target) ||
            path_is_under(copy, view_of(conf->folders[i].target)))
            return true;
    return false;
}

/*
 * Note the folders' copies that the settings lack. Backups of 1.2 have no record, but its watchers
 * stored a folder's usual owner with the top of the copy, and nowhere else.
 */
static void
note_unwatched_copies(const struct conf *conf, struct catalog *catalog,
    const struct folder_record *record)
{
    [[gnu::cleanup(bytes_free)]] struct bytes homes = {}, unwatched = {}, marks = {};
    struct message_folder_home home;

    bytes_add(&homes, record->homes);
    if (record->head.made_ns == 0 && conf->folder_count == 0)
        catalog_rows(catalog, "/", "", INT64_MAX, add_if_top, &homes);
    for (struct view rest = bytes_view(&homes); packed_homes_next(&rest, &home);) {
        AUTO_FREE char *path = view_dup(home.path);

        if (!is_watched(conf, home.path))
            message_append(&(struct message){ .tag = FOLDER_HOME, .folder_home = home },
                &unwatched);
        if (record->head.made_ns == 0) /* nothing says that it was shared */
            privacy_append(&marks, (struct privacy_mark){ path, "" });
    }
    journal_note_privacy_marks(catalog, bytes_view(&marks));
    journal_note_unwatched_copies(catalog, bytes_view(&unwatched));
}

void
alarms_conclude(struct recovery_run *self)
{
    struct catalog *catalog = self->destination->extraction ? nullptr : self->destination->catalog;
    [[gnu::cleanup(bytes_free)]] struct bytes own = {}, raised = {};
    const struct folder_record stored = newest_of_backups(self);
    struct folder_record newest;

    if (catalog)
        own = journal_folder_record(catalog);
    newest = folder_record_parse(bytes_view(&own));
    if (folder_record_is_newer(&stored, &newest))
        newest = stored;
    add_alarms(self, newest.alarms, &raised);
    if (run_has_merged_fork(self))
        add_alarms(self, folder_record_parse_file(bytes_view(&self->named->folder_file)).alarms,
            &raised);
    if (self->rejoins)
        add_alarms(self, stored.alarms, &raised);
    if (catalog && run_writes(self) && newest.head.made_ns > 0)
        journal_note_folder_record(catalog, &newest, bytes_view(&raised));
    if (catalog && run_writes(self))
        note_unwatched_copies(self->conf, catalog, &newest);
}
