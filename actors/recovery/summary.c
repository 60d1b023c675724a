/*
 * summary - the progress and the result of a run, as the JSON of `knarr drill --json`.
 *
 * The summary names only the first few paths of each kind of note. A recovery's log lists them all.
 */
#include "actors/recovery/recovery_internal.h"

#include "base/disk.h"
#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "base/names/uri.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

enum { NAMES_MAX = 10, NAME_BYTES = 600, ALL_NAMES_BYTES = HEADER_BYTES_MAX / 4 };

static const struct {
    const char *name, *meaning;
} kinds[NOTE_KINDS] = {
    [NOTE_BACKUP] = { "backups", "files may be missing or old because of these backups" },
    [NOTE_FORGED] = { "forged",
        "these entries are not signed with your root key, so they were ignored. If you have "
        "removed their key, or they are older than the encryption: " CMD
        "knarr recover --unverified" CMD_END },
    [NOTE_KEY_COPY] = { "key_copy", "this copy of the root key would not open every backup" },
    [NOTE_NO_KIT] = { "no_kit", "no backup that was seen has the settings for a new machine" },
    [NOTE_UNREACHABLE] = { "unreachable", "a new machine could not open these buckets" },
    [NOTE_KEY] = { "key", "put your copy of the root key back before the server stops" },
    [NOTE_MISSING] = { "missing", "none of the backups that were read has an intact copy" },
    [NOTE_OLDER] = { "older", "only an older version is intact" },
    [NOTE_UNFILLED] = { "unfilled",
        "the primary has only placeholders of these files, and none of the backups that were read "
        "has them. Only their watched folder may still have the content" },
    [NOTE_UNCERTAIN] = { "uncertain", "may have had a version at that time that no backup has" },
    [NOTE_OCCUPIED] = { "occupied",
        "the directory has something else here, which stays. To get the backup's version, move it "
        "away and repeat the command" },
    [NOTE_PARTIAL] = { "partial",
        "in these directories, MinIO cannot list names whose leading dots are followed by a blank "
        "or a non-ASCII character. If you had such files, recover from a backup, too, or download "
        "them by name with an S3 client" },
    [NOTE_UNREPLICATED] = { "unreplicated",
        "these writes from before a loss may exist nowhere else, so they were kept aside. Once the "
        "server runs, copy them into a new directory: " CMD "knarr backup rescue primary" CMD_END },
    [NOTE_DAMAGED] = { "damaged",
        "these copies are damaged or unreadable. See " CMD "knarr verify --repair" CMD_END },
    [NOTE_ARCHIVED] = { "archived",
        "retrieve these objects with the service's RestoreObject, then repeat the command" },
    [NOTE_UNVERIFIED] = { "unproved", "taken as they are, because no hash is recorded" },
    [NOTE_ATTRIBUTES] = { "attributes",
        "recovered without their attributes, because no backup has a signed record of them" },
    [NOTE_RETURNED] = { "returned", "removed after the last recovery point, and kept to be safe" },
    [NOTE_ADDED] = { "added",
        "the primary lacked these files, so they came back from a backup. If you had removed or "
        "renamed any of them, remove them again" },
    [NOTE_ADDED_REDIRECTED] = { "redirected",
        "only a backup keeps these files. They are back, even if you had removed or renamed them" },
    [NOTE_DISPLACED] = { "displaced",
        "left out, because a newer file has the name of their removed directory" },
    [NOTE_HIDDEN] = { "hidden",
        "in these directories, MinIO cannot list names whose leading dots are followed by a blank "
        "or a non-ASCII character. If such a file had reached no backup, download it by name with "
        "an S3 client" },
    [NOTE_UNLISTED] = { "unlisted",
        "left out, because no backup lists them. To recover them, too: " CMD
        "knarr recover --unlisted" CMD_END },
    [NOTE_SET_ASIDE] = { "aside",
        "the primary had other files here, which were set aside. To list them: " CMD
        "knarr backup prune primary" CMD_END },
    [NOTE_SUPERSEDED] = { "superseded",
        "the primary has newer files here, so the backup's versions were set aside. To list "
        "them: " CMD "knarr backup prune primary" CMD_END },
    [NOTE_UNKNOWN] = { "unknown", "only the primary has these versions, and keeps them" },
    [NOTE_PENDING] = { "pending", "on their way to a backup" },
    [NOTE_EXCLUDED] = { "excluded",
        "your rules send these files only to other backups, which were not read" },
    [NOTE_NARROW] = { "only_served", "these backups have only the buckets that they serve" },
    [NOTE_WITHHELD] = { "withheld",
        "these access keys or bucket settings have changed since, so they were left out" },
    [NOTE_REKEYED] = { "rekeyed",
        "these backups had another root key, and now take the configured key" },
    [NOTE_UNSEEN] = { "unseen", "these backups may have later changes" },
    [NOTE_AWAY] = { "away", "these disks are within their away_days, and were not read" },
    [NOTE_NO_POINT] = { "unconfirmed",
        "no recovery point shows that these backups list every file" },
    [NOTE_FOLDER] = { "folders", "the backups may lack changes of a watched folder" },
    [NOTE_ALARM] = { "alarms",
        "these watched folders had lost many files, and nobody had answered the alarm. Their "
        "newest files may be an attacker's" },
    [NOTE_ALARMS_UNREAD] = { "unread_alarms",
        "these backups cannot tell whether a watched folder had an alarm, because their record is "
        "damaged or unreadable" },
    [NOTE_KIT] = { "kit",
        "these backups lack the present settings. See " CMD "knarr verify" CMD_END },
    [NOTE_KEY_ADVICE] = { "recovery", "advice for a recovery on a new machine" },
};

/* Return the files that an interrupted run has noted, each with a newline. */
static struct bytes
read_notes(const char *path, enum note_kind wanted)
{
    FILE *log = fopen(path, "re");
    struct bytes names = { NULL, 0, 0 };
    char *line = NULL;

    for (size_t capacity = 0; log && getline(&line, &capacity, log) > 0;) {
        const struct view kind = { line, strcspn(line, "\t") };

        if (view_is(kind, kinds[wanted].name) && strchr(line, '\n'))
            bytes_add_text(&names, line + kind.length + 1);
    }
    if (log)
        fclose(log);
    free(line);
    return names;
}

static void
repeat_notes(struct recovery_run *self, enum note_kind kind, struct bytes *take_names)
{
    char *names = memory_print("%s", bytes_text(take_names));

    for (char *rest = names; rest && *rest;)
        summary_note(self, kind, NULL, strsep(&rest, "\n"));
    free(names);
    bytes_free(take_names);
}

/*
 * Start a new log. Files that an earlier run has added, or has written without their attributes, now
 * look like the primary's own, so we carry their notes over.
 */
void
summary_open_log(struct recovery_run *self)
{
    char *path = memory_print("%s/" RECOVERY_LOG, self->destination->directory);
    const struct bytes none = { NULL, 0, 0 };
    struct bytes added = self->rejoins ? read_notes(path, NOTE_ADDED) : none;
    struct bytes bare =
        self->destination->was_interrupted ? read_notes(path, NOTE_ATTRIBUTES) : none;

    self->summary.log =
        disk->openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    repeat_notes(self, NOTE_ADDED, &added);
    repeat_notes(self, NOTE_ATTRIBUTES, &bare);
    free(path);
}

bool
recovery_has_logged_faults(const char *directory)
{
    char *path = memory_print("%s/" RECOVERY_LOG, directory), *line = NULL;
    FILE *log = fopen(path, "re");
    bool has_faults = false;

    for (size_t capacity = 0; log && !has_faults && getline(&line, &capacity, log) > 0;)
        for (size_t i = 0; i < NOTE_FAULTS; i++)
            has_faults |= view_is((struct view){ line, strcspn(line, "\t") }, kinds[i].name);
    if (log)
        fclose(log);
    free(line);
    free(path);
    return has_faults;
}

/* Return a short and printable JSON string. A path need not be UTF-8. */
static json_t *
json_name(char *text)
{
    text[strnlen(text, NAME_BYTES)] = '\0';
    return json_string(remedy_make_printable(text));
}

/*
 * Return the name of a path for the operator. A URI does not show the account, so only the default
 * account gets URIs.
 */
static const char *
name_of(const struct recovery_run *self, const char *path, char uri[URI_BYTES_MAX + 1])
{
    const struct view account = path_account(path);

    return view_is(account, self->conf->default_account) && path_to_uri(view_of(path), uri) ? uri
                                                                                            : path;
}

/* The first name of each kind always fits. A wrong copy of the key names as many backups as fit. */
static bool
has_room_for_name(const struct summary *self, enum note_kind kind)
{
    const bool is_within_count = self->counts[kind] <= NAMES_MAX || kind == NOTE_KEY_COPY;

    return self->counts[kind] == 1 || (is_within_count && self->name_bytes < ALL_NAMES_BYTES);
}

void
summary_note(struct recovery_run *run, enum note_kind kind, const char *path, const char *detail)
{
    struct summary *self = &run->summary;
    char uri[URI_BYTES_MAX + 1];
    const char *name = path ? name_of(run, path, uri) : detail;
    char *text = path && detail ? memory_print("%s (%s)", name, detail) : memory_print("%s", name);
    char *plain = remedy_plain(memory_print("%s", text));
    char *line = memory_print("%s\t%s\n", kinds[kind].name, plain);

    if (self->log >= 0 &&
        disk_write_all(self->log, line, strlen(line), (off_t) self->log_bytes) == 0)
        self->log_bytes += strlen(line);
    if (self->counts[kind]++ == 0)
        self->names[kind] = json_array();
    if (has_room_for_name(self, kind)) {
        json_array_append_new(self->names[kind], json_name(text));
        self->name_bytes += strlen(text);
    }
    free(line);
    free(plain);
    free(text);
}

void
summary_warn(struct recovery_run *self, const char *format, ...)
{
    char text[NAME_BYTES];
    va_list arguments;

    va_start(arguments, format);
    remedy_vformat(text, sizeof text, format, arguments);
    va_end(arguments);
    summary_note(self, NOTE_BACKUP, NULL, text);
}

bool
summary_has_faults(const struct summary *self)
{
    for (size_t i = 0; i < NOTE_FAULTS; i++)
        if (self->counts[i] > 0)
            return true;
    return false;
}

static json_t *
json_amount(struct amount amount)
{
    return json_pack("{sI sI}", "files", (json_int_t) amount.files, "bytes",
        (json_int_t) amount.bytes);
}

/*
 * Estimate the time of a full recovery. We scale the sample up by files and by bytes, and take the
 * longer result.
 */
static uint64_t
expected_ms(const struct summary *self)
{
    const double by_files = (double) self->found.files / (double) MAX(self->fetched.files, 1);
    const double by_bytes = (double) self->found.bytes / (double) MAX(self->fetched.bytes, 1);

    return self->planned_ms - self->began_ms +
        (uint64_t) MIN((double) (self->fetched_ms - self->planned_ms) * MAX(by_files, by_bytes),
            1e15);
}

static const char *
meaning_of(const struct recovery_run *run, size_t kind)
{
    const struct summary *self = &run->summary;

    if (kind == NOTE_ALARM && run->destination->extraction)
        return "these watched folders had lost many files, and nobody had answered the alarm. The "
               "copied files may be an attacker's, so repeat the command with that time, and with "
               "another directory for --to";
    if (kind == NOTE_MISSING && self->has_refusals)
        return "those with a reason cannot be stored here, so recover them to another disk. Any "
               "others have no intact copy";
    if (kind == NOTE_DAMAGED && self->has_unreported_objects)
        return "these copies are damaged or unreadable. See " CMD "knarr verify --repair" CMD_END
               ". To find damage in a bucket, add --content and --on NAME" DOWNLOADS_BUCKET;
    return kinds[kind].meaning;
}

/* A promotion gets past an unseen backup only if the operator has given up its changes. */
static bool
is_ok(const struct recovery_run *run)
{
    return !summary_has_faults(&run->summary) &&
        !(run->destination && run->destination->is_unfenced) &&
        (run->summary.counts[NOTE_UNSEEN] == 0 || run_is_in_place(run));
}

static json_t *
json_result(const struct recovery_run *run)
{
    const struct summary *self = &run->summary;
    json_t *notes = json_object(), *read = json_array();

    for (size_t i = 0; i < NOTE_KINDS; i++) {
        if (self->counts[i] > 0)
            json_object_set_new(notes, kinds[i].name,
                json_pack("{sI ss sO}", "count", (json_int_t) self->counts[i], "meaning",
                    meaning_of(run, i), "first", self->names[i]));
    }
    for (unsigned i = SOURCE_BACKUPS; i < run->source_count; i++)
        if (run->sources[i].has_supplied)
            json_array_append_new(read, json_string(run->sources[i].name));
    return json_pack("{sb sb so sI sI sI so so sI sI so}", "ok", is_ok(run), "key_copy",
        self->has_right_key_copy, "backups", read, "moment_ns", (json_int_t) self->moment_ns,
        "recovery_point_ns", (json_int_t) self->recovery_ns, "next_month_ns",
        (json_int_t) self->next_month_ns, "found", json_amount(self->found), "fetched",
        json_amount(self->fetched), "spent_ms", (json_int_t) (clock_ms() - self->began_ms),
        "expected_ms", (json_int_t) expected_ms(self), "notes", notes);
}

char *
summary_print(const struct recovery_run *run)
{
    json_t *json = run->is_over ? json_result(run)
                                : json_pack("{so so}", "planned", json_amount(run->summary.planned),
                                      "done", json_amount(run->summary.done));
    char *text = json_dumps(json, JSON_COMPACT);

    json_decref(json);
    return text;
}

void
summary_fini(struct summary *self)
{
    for (size_t i = 0; i < NOTE_KINDS; i++)
        json_decref(self->names[i]);
    if (self->log >= 0)
        disk->close(self->log);
}
