#include "backends/place/place.h"

#include "backends/shorthand.h"
#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/health/health.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

enum { MADE_MAX = 256 };

static enum outcome
put(const struct backend_kind *kind, struct backend *backend, const char *path, struct view bytes,
    struct report *report)
{
    const struct change change = { .kind = PUT,
        .path = path,
        .seq = 1,
        .size = bytes.length,
        .mode = 0600 };

    return backend_change(kind, backend, &change, bytes.at, report);
}

/* Read a small file. A missing file is DONE, with 0 bytes. */
static enum outcome
get(const struct backend_kind *kind, struct backend *backend, const char *path, char *into,
    size_t capacity, size_t *got, struct report *report)
{
    struct reading reading = { .path = path, .into = into, .length = capacity };
    enum outcome outcome = backend_read(kind, backend, &reading, report);

    *got = outcome == DONE ? reading.got : 0;
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

const char *
kit_path(char path[KIT_PATH_BYTES], uint64_t key_id)
{
    snprintf(path, KIT_PATH_BYTES, "/" KIT_PREFIX "%016" PRIx64, key_id);
    return path;
}

const char *
redirected_path(char path[REDIRECTED_PATH_BYTES], uint64_t content_id)
{
    snprintf(path, REDIRECTED_PATH_BYTES, REDIRECTED_DIRECTORY "/%016" PRIx64, content_id);
    return path;
}

uint64_t
redirected_id(struct view path)
{
    enum { DIGITS = 16, END = sizeof REDIRECTED_DIRECTORY + DIGITS };
    char digits[DIGITS + 1] = "";

    if (path.length < END || !view_begins(path, REDIRECTED_DIRECTORY "/") ||
        (path.length > END && path.at[END] != '-'))
        return 0;
    memcpy(digits, path.at + END - DIGITS, DIGITS);
    return strspn(digits, "0123456789abcdef") == DIGITS ? strtoull(digits, NULL, 16) : 0;
}

/* ---- the guard ----------------------------------------------------------------------- */

static enum place_encryption
wanted_encryption(const struct backend_args *args)
{
    return is_encrypting(&args->encrypted) ? ENCRYPTION_ALL : ENCRYPTION_NONE;
}

enum outcome
place_try_keys(const struct encrypted_args *args, const char *path, struct view header,
    bool *is_retired, struct report *report)
{
    struct file_key key = { .root = 0 };
    enum outcome outcome;

    *is_retired = false;
    if (header.length < CIPHER_HEADER || (!args->keys && !args->holder))
        return report_set(report, REFUSED, CAUSE_DAMAGED, "no key opens the file");
    if (args->holder)
        return args->holder->open(args->holder, path, header, is_retired, report);
    outcome = file_key_unwrap(args->keys, path, header.at, &key, report);
    *is_retired = outcome == DONE && key.root > 0;
    file_key_erase(&key);
    return outcome;
}

/* Read the guard: an empty file that is encrypted only in an encrypted place. */
static enum outcome
read_guard(struct place *place, const struct backend_args *args, struct view guard,
    struct report *report)
{
    enum outcome outcome;

    place->encryption = cipher_is_encrypted(guard) ? ENCRYPTION_ALL : ENCRYPTION_NONE;
    if (place->encryption != ENCRYPTION_ALL || (!args->encrypted.keys && !args->encrypted.holder))
        return DONE;
    outcome = place_try_keys(&args->encrypted, PLACE_GUARD, guard, &place->has_old_guard, report);
    place->has_other_key = outcome == REFUSED;
    return outcome == RETRY ? RETRY : DONE;
}

static bool
may_exist(const struct backend_kind *kind, struct backend *backend, const char *path)
{
    struct report report;
    struct entry entry;

    return backend_lookup(kind, backend, path, &entry, &report) == DONE ||
        report.cause != CAUSE_NOT_FOUND;
}

bool
place_is_own_name(const char *name)
{
    char path[PATH_BYTES_MAX + 1];

    snprintf(path, sizeof path, "/%s", name);
    return path_is_internal(view_of(path));
}

struct emptiness {
    const struct backend_kind *kind;
    struct backend *backend;
    bool doubts_directories;
    bool is_empty;
};

static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    struct emptiness *self = context;
    char path[PATH_BYTES_MAX + 1];

    snprintf(path, sizeof path, "/%s", name);
    self->is_empty = place_is_own_name(name) ||
        (entry->is_directory && self->doubts_directories &&
            !may_exist(self->kind, self->backend, path));
    return self->is_empty;
}

/*
 * With versioning, MinIO still lists a directory after all of its objects have been deleted. So before
 * we refuse an unmarked bucket because of a directory, we look it up, which takes a living object.
 */
static enum outcome
find_whether_empty(const struct backend_kind *kind, struct backend *backend,
    const struct backend_args *args, struct place *place, struct report *report)
{
    struct emptiness found = { kind, backend, args->bucket && !place->marker.id[0], true };
    const enum outcome outcome = backend_each(kind, backend, "/", on_found, &found, report);

    place->is_empty = found.is_empty;
    return outcome;
}

static enum outcome
read_seq(const struct backend_kind *kind, struct backend *backend, struct place *place,
    struct report *report)
{
    char text[32] = "", *end;
    struct seq_name name = { .tag = PRIMARY_TAG };
    size_t got;
    enum outcome outcome = get(kind, backend, PLACE_SEQ, text, sizeof text - 1, &got, report);

    if (outcome == DONE)
        outcome = seq_name_find((struct blocking){ kind, backend, NULL }, &name, report);
    place->seq = strtoull(text, &end, 10);
    /* If a power cut has emptied the file, a name from the place's time as a bucket is outdated. */
    place->has_seq = (got > 0 && end > text && *end == '\n') ||
        (name.seq > 0 && !may_exist(kind, backend, PLACE_SEQ));
    if (name.seq > place->seq)
        place->seq = name.seq;
    return outcome;
}

static enum outcome
inspect(const struct backend_kind *kind, struct backend *backend, const struct backend_args *args,
    struct place *place, struct report *report)
{
    char guard[CIPHER_OVERHEAD];
    size_t got;
    enum outcome outcome;

    *place = (struct place){ .is_empty = true };
    outcome = marker_read(kind, backend, args->place, &place->marker, report);
    marker_apply_escaping(&place->marker, args->bucket);
    if (outcome == DONE && args->is_primary)
        outcome = read_seq(kind, backend, place, report);
    if (outcome != DONE)
        return outcome;
    outcome = get(kind, backend, PLACE_GUARD, guard, sizeof guard, &got, report);
    if (outcome != DONE)
        return outcome;
    if (may_exist(kind, backend, PLACE_GUARD))
        outcome = read_guard(place, args, (struct view){ guard, got }, report);
    /* A backup that has had changes needs no listing. */
    place->is_empty =
        args->is_primary || place->marker.seq == 0 || place->encryption != wanted_encryption(args);
    if (outcome == DONE && place->is_empty)
        outcome = find_whether_empty(kind, backend, args, place, report);
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND && !args->bucket)
        outcome = DONE; /* a worker without its directory */
    /* A power cut may have emptied the guard. In an empty place, ignore such a guard. */
    if (place->is_empty && place->encryption == ENCRYPTION_NONE &&
        wanted_encryption(args) == ENCRYPTION_ALL)
        place->encryption = ENCRYPTION_UNKNOWN;
    return outcome;
}

static enum outcome
open_reader(const struct backend_kind *kind, struct backend **backend,
    const struct backend_args *args, struct report *report)
{
    struct backend_args reader = *args;

    reader.is_reader = true;
    return kind->open(backend, &reader, report);
}

enum outcome
place_inspect(const struct backend_kind *kind, const struct backend_args *args, struct place *place,
    struct report *report)
{
    struct backend *backend;
    enum outcome outcome;

    *place = (struct place){ .is_empty = true };
    if (!(kind->traits & IS_PERSISTENT))
        return DONE;
    outcome = open_reader(kind, &backend, args, report);
    if (outcome != DONE)
        return report->cause == CAUSE_NOT_FOUND ? DONE : outcome; /* no directory: an empty place */
    outcome = inspect(kind, backend, args, place, report);
    kind->close(&backend);
    return outcome;
}

enum outcome
place_read_marker(const struct backend_kind *kind, const struct backend_args *args,
    struct marker *marker, struct report *report)
{
    struct backend *backend;
    enum outcome outcome;

    outcome = open_reader(kind, &backend, args, report);
    if (outcome != DONE)
        return outcome;
    outcome = marker_read(kind, backend, args->place, marker, report);
    marker_apply_escaping(marker, args->bucket);
    kind->close(&backend);
    return outcome;
}

enum outcome
place_read_file(const struct backend_kind *kind, const struct backend_args *args, const char *path,
    size_t most_bytes, struct bytes *file, struct report *report)
{
    struct backend *backend;
    enum outcome outcome = open_reader(kind, &backend, args, report);

    if (outcome != DONE)
        return outcome;
    outcome = blocking_read_file((struct blocking){ .kind = kind, .backend = backend },
        (struct reading){ .path = path, .shows_damage = true }, most_bytes, file, report);
    kind->close(&backend);
    return is_absent(outcome, report) ? DONE : outcome;
}

/*
 * Make the id for a new place. A backup that hung during its stop may mark a new place at the same
 * time as its successor. Therefore every backup of this process gives a place the same id.
 */
static enum outcome
new_id(const struct backend_args *args, char id[PLACE_ID_BYTES], struct report *report)
{
    static struct {
        uint64_t place;
        char id[PLACE_ID_BYTES];
    } made[MADE_MAX];
    static size_t count; /* a full table drops the oldest entry */
    static pthread_mutex_t guard = PTHREAD_MUTEX_INITIALIZER;
    const char *where = args->place ? args->place : "";
    const uint64_t place =
        XXH3_64bits_withSeed(where, strlen(where), XXH3_64bits(args->name, strlen(args->name)));
    enum outcome outcome = DONE;
    size_t i = 0;

    pthread_mutex_lock(&guard);
    while (i < count && i < MADE_MAX && made[i].place != place)
        i++;
    if (i == count || i == MADE_MAX) {
        i = count % MADE_MAX;
        outcome = marker_make_id(made[i].id, report);
        made[i].place = outcome == DONE ? place : 0;
        count += outcome == DONE;
    }
    memcpy(id, made[i].id, PLACE_ID_BYTES);
    pthread_mutex_unlock(&guard);
    return outcome;
}

static enum outcome
remove_guard(const struct backend_kind *kind, struct backend *backend, struct report *report)
{
    return backend_change(kind, backend,
        &(struct change){ .kind = REMOVE, .path = PLACE_GUARD, .seq = 1 }, NULL, report);
}

/*
 * Write the guard for the configured encryption, if the files agree with it. Without a guard,
 * OpenViking reads every file to find out. knarr does the same, also if the guard differs
 * from the configuration, because the files may have changed since.
 */
static enum outcome
put_guard(const struct backend_kind *kind, struct backend *backend, struct fiber *fiber,
    const struct backend_args *args, struct place *place, struct report *report)
{
    const enum place_encryption wanted = wanted_encryption(args);
    const bool was_plain = place->encryption == ENCRYPTION_NONE;
    struct bytes guard = { NULL, 0, 0 };
    enum outcome outcome = DONE;

    if (may_exist(kind, backend, PLACE_GUARD) && place->encryption == wanted &&
        !place->has_old_guard)
        return DONE;
    if (!place->is_empty && !place->has_old_guard)
        outcome = place_find_encryption(kind, backend, fiber, args, place, report);
    /* Under a plain guard, files with a foreign key are content that clients have stored. */
    if (was_plain && place->has_other_key) {
        place->has_other_key = false;
        if (!args->encrypted.allows_other)
            place->encryption = ENCRYPTION_NONE;
    }
    if (outcome != DONE || place->has_other_key)
        return outcome;
    if (place->encryption != ENCRYPTION_UNKNOWN && place->encryption != wanted)
        return args->encrypted.allows_other ? remove_guard(kind, backend, report) : DONE;
    if (wanted == ENCRYPTION_ALL && args->encrypted.holder)
        bytes_add(&guard, args->encrypted.holder->guard);
    else if (wanted == ENCRYPTION_ALL)
        cipher_encrypt(args->encrypted.keys, PLACE_GUARD, view_of(""), &guard);
    place->encryption = wanted;
    outcome = put(kind, backend, PLACE_GUARD, (struct view){ guard.at, guard.length }, report);
    bytes_free(&guard);
    return outcome;
}

/* Lock out other servers, and a hung backup that may write when the place responds again. */
enum outcome
place_lock(const struct backend_kind *kind, struct backend *backend,
    const struct backend_args *args, struct report *report)
{
    const int directory = kind->directory && !args->is_primary ? kind->directory(backend) : -1;

    if (directory < 0 || disk->lock(directory, LOCK_EX) == 0 || errno != EWOULDBLOCK)
        return DONE;
    return report_set(report, RETRY, CAUSE_BUSY,
        "%s: another process or an earlier connection still writes to %.200s", args->name,
        args->place);
}

enum outcome
place_report_replaced(const struct backend_args *args, struct report *report)
{
    return report_set(report, RETRY, CAUSE_IO,
        "%s: the file .knarr-place in %.200s was removed or replaced", args->name, args->place);
}

/* After a failure, the next change brings a name. */
static void
name_marker(struct blocking place, const struct marker *marker)
{
    char text[MARKER_TEXT_BYTES];
    const uint64_t tag = marker_tag((struct view){ text, marker_print(marker, text) });

    seq_name_store(place, &(struct seq_name){}, (struct seq_name){ tag, marker->seq }, 1,
        &(struct report){});
}

static enum outcome
write_marks(const struct backend_kind *kind, struct backend *backend, struct fiber *fiber,
    const struct backend_args *args, struct place *place, struct report *report)
{
    const bool is_first = !place->marker.id[0];
    enum outcome outcome = is_first ? new_id(args, place->marker.id, report) : DONE;

    if (outcome == DONE)
        outcome = marker_write(kind, backend, &place->marker, report);
    if (outcome != DONE)
        return outcome;
    if (args->bucket && place->marker.name[0])
        name_marker((struct blocking){ kind, backend, nullptr }, &place->marker);
    outcome = put_guard(kind, backend, fiber, args, place, report);
    /*
     * A lost guard that cannot be written again is not an error. But the guard must be there before
     * the first file: without a guard, a file that a power cut has torn would count as plain.
     */
    if (outcome != DONE && (is_first || place->is_empty))
        return outcome;
    return backend_flush(kind, backend, report);
}

static void
take_all_but_escaping(struct marker *marker, const struct marker *wanted)
{
    char escaped[MARKER_ESCAPED_BYTES];

    memcpy(escaped, marker->escaped, sizeof escaped);
    *marker = *wanted;
    marker_set_escaped(marker, escaped);
}

/*
 * Write the marker even if it is correct, because the last writer may have ended before the marker
 * was durable. Return no id unless the marker is durable: the next start would look for this id.
 */
static enum outcome
mark(const struct backend_kind *kind, struct backend *backend, struct fiber *fiber,
    const struct backend_args *args, const struct marker *wanted, struct place *place,
    struct report *report)
{
    enum outcome outcome = place_lock(kind, backend, args, report);
    char id[PLACE_ID_BYTES];

    if (outcome == DONE)
        outcome = inspect(kind, backend, args, place, report);
    if (outcome != DONE)
        return outcome;
    if (args->must_exist && strcmp(place->marker.id, wanted->id) != 0) {
        place->marker.id[0] = '\0';
        return place_report_replaced(args, report);
    }
    memcpy(id, wanted && wanted->id[0] ? wanted->id : place->marker.id, sizeof id);
    if (wanted && !wanted->has_escaped && place->marker.has_escaped)
        take_all_but_escaping(&place->marker, wanted);
    else if (wanted)
        place->marker = *wanted;
    memcpy(place->marker.id, id, sizeof id);
    outcome = write_marks(kind, backend, fiber, args, place, report);
    if (outcome != DONE)
        place->marker.id[0] = '\0';
    return outcome;
}

enum outcome
place_mark(const struct backend_kind *kind, struct fiber *fiber, const struct backend_args *args,
    const struct marker *wanted, struct place *place, struct report *report)
{
    struct backend_args synced = *args;
    struct backend *backend;
    enum outcome outcome;

    *place = (struct place){ .is_empty = true };
    if (!(kind->traits & IS_PERSISTENT))
        return DONE;
    synced.never_tears = true; /* a power cut must leave the old or the new marker */
    outcome = kind->open(&backend, &synced, report);
    if (outcome != DONE)
        return outcome;
    outcome = mark(kind, backend, fiber, args, wanted, place, report);
    kind->close(&backend);
    return outcome;
}

enum outcome
place_check_encryption(const struct place *place, const struct backend_args *args,
    struct report *report)
{
    const enum place_encryption wanted = wanted_encryption(args);
    const bool reads_both =
        (args->encrypted.keys || args->encrypted.holder) && args->encrypted.allows_other;

    if (place->encryption == ENCRYPTION_ALL && wanted == ENCRYPTION_ALL && place->has_other_key)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s: the files in %.200s are encrypted with another root key than the configured one: "
            "bring their key back",
            args->name, args->place);
    if (place->encryption == ENCRYPTION_UNKNOWN || place->encryption == wanted || reads_both)
        return DONE;
    if (place->encryption == ENCRYPTION_MIXED)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s: some files in %.200s are encrypted, and some are not%s", args->name, args->place,
            wanted == ENCRYPTION_NONE
                ? "; " ADVICE "set \"legacy_plaintext\": \"allow\" in storage.agfs.knarr, restart "
                  "the server, and run " CMD "knarr config apply --wait" CMD_END
                : "; " ADVICE PLAIN_FILES_REMEDY);
    if (wanted == ENCRYPTION_NONE)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s: the files in %.200s are encrypted, but encryption is off in the configuration: "
            "set encryption.enabled to true, with the key that encrypted them",
            args->name, args->place);
    return place_refuse_plain(args, report);
}

enum outcome
place_refuse_plain(const struct backend_args *args, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%s: the files in %.200s are not encrypted, but encryption is on in the "
        "configuration; " ADVICE PLAIN_FILES_REMEDY,
        args->name, args->place);
}
