#include "cli/knarr/repair/checked.h"

#include "base/mtime.h"
#include "base/names/uri.h"
#include "cli/knarr/call.h"
#include "cli/knarr/local.h"
#include "cli/knarr/options.h"
#include "cli/knarr/repair/file.h"
#include "client/result.h"
#include "client/session.h"

#include <stdlib.h>

/* ---- the record -------------------------------------------------------------------------- */

struct names {
    char **at;
    size_t count;
};

static bool
add_name(void *context, const struct knarr_lag *lag)
{
    struct names *names = context;

    names->at = memory_resize(names->at, (names->count + 2) * sizeof *names->at);
    names->at[names->count++] = view_dup(view_of(lag->backup));
    names->at[names->count] = NULL;
    return true;
}

char **
checked_backups(struct knarr *knarr)
{
    struct names names = { memory_new(sizeof *names.at), 0 };
    struct knarr_result result;

    knarr_status(knarr, NULL, NULL, add_name, NULL, &names, &result);
    knarr_result_clear(&result);
    return names.at;
}

static bool
find_record(struct knarr *knarr, const char *uri, char *path, struct record *record)
{
    struct knarr_result result;
    struct report report;

    *record = (struct record){ .seq = 0 };
    if (call_path(uri, path, &report) != DONE)
        return false;
    inspect_records(knarr, path, 0, false, inspect_keep_record, record, &result);
    knarr_result_clear(&result);
    return record->has_hash && !record->is_changing;
}

bool
checked_hash(struct knarr *knarr, const char *uri, uint64_t *size, uint8_t hash[CONTENT_HASH_BYTES])
{
    char path[PATH_BYTES_MAX + 1];
    struct record record;
    const bool is_found = find_record(knarr, uri, path, &record);

    *size = record.size;
    memcpy(hash, record.hash, sizeof record.hash);
    return is_found;
}

/* ---- a batch ----------------------------------------------------------------------------- */

/* False if the body has no record, or a record of other content. */
static bool
fits_record(const struct knarr_file *file, struct view body)
{
    uint8_t hash[CONTENT_HASH_BYTES];
    struct message m;

    if (!message_next(&body, &m) || m.tag != RECORD)
        return false;
    content_hash_write(hash, XXH3_128bits(file->bytes, (size_t) file->result.size));
    return m.record.changing || m.record.hash.length != sizeof hash ||
        memcmp(hash, m.record.hash.at, sizeof hash) == 0;
}

/* `asked` has the file of each request in the span. */
static enum outcome
receive_record(struct knarr *knarr, struct span span, struct knarr_file *const *asked,
    struct report *report)
{
    struct envelope *envelope = NULL;
    enum outcome outcome = session_receive(knarr, span, &envelope, report);

    if (outcome == DONE && envelope_message(envelope)->tag == PAGE) {
        struct knarr_file *file = asked[envelope_message(envelope)->page.id - span.first];

        if (fits_record(file, body_view(envelope_body(envelope))))
            file->result.outcome = KNARR_DONE;
    }
    envelope_close(&envelope);
    return outcome;
}

void
checked_batch(struct knarr *knarr, struct knarr_file *files, size_t count)
{
    struct knarr_file *asked[KNARR_BATCH_FILES];
    char path[PATH_BYTES_MAX + 1];
    struct span span = { 0, 0 };
    struct report report;
    enum outcome outcome = DONE;
    size_t asked_count = 0;

    for (struct knarr_file *file = files; file < files + count; file++)
        if (file->result.outcome == KNARR_DONE && file->result.size <= file->length) {
            file->result.outcome = KNARR_RETRY; /* until the record arrives */
            asked[asked_count++] = file;
        }
    if (asked_count > 0)
        outcome = session_open(knarr, &report);
    for (size_t i = 0; i < asked_count && outcome == DONE; i++) {
        span.last = session_id(knarr);
        span.first = span.last - i;
        outcome = call_path(asked[i]->uri, path, &report);
        if (outcome == DONE)
            outcome = session_send(knarr,
                &(struct message){ .tag = LIST_RECORDS,
                    .list_records = { .id = span.last, .path = view_of(path) } },
                NULL, &report);
    }
    for (size_t i = 0; i < asked_count && outcome == DONE; i++)
        outcome = receive_record(knarr, span, asked, &report);
}

/* ---- the verdict ------------------------------------------------------------------------- */

struct suspect {
    char path[PATH_BYTES_MAX + 1];
    struct record record;
    struct knarr_entry entry;
    char *right; /* the name of a backup with the recorded content and the file's time; or NULL */
    bool is_edited; /* another program has written the file */
};

/* The record belongs to the bytes only if the file still has the version that was read. */
static bool
is_current(struct knarr *knarr, const char *uri, uint64_t version, struct knarr_entry *entry)
{
    const struct knarr_need need = { .consistency = KNARR_FRESH, .version = version };
    struct knarr_result result;
    bool is_so = knarr_stat(knarr, uri, call_keep_entry, entry, &result) == KNARR_DONE;

    knarr_result_clear(&result);
    is_so = is_so && knarr_get(knarr, uri, 0, 0, NULL, NULL, &need, &result) == KNARR_DONE;
    knarr_result_clear(&result);
    return is_so;
}

/* As in judge.c: damage changes no time, and adds no bytes. */
static void
ask_backup(struct suspect *self, struct knarr *knarr, const char *backup)
{
    struct copy copy = { .is_kept = false };

    inspect_copy(knarr, self->path, backup, 0, &copy);
    if (copy.state != COPY_FILE || memcmp(copy.hash, self->record.hash, sizeof copy.hash) != 0)
        return;
    if (mtime_is_near(copy.mtime_ns, self->entry.mtime_ns) ||
        mtime_is_near(self->entry.mtime_ns, copy.mtime_ns))
        self->right = view_dup(view_of(backup));
    else
        self->is_edited = true;
}

static void
ask_backups(struct suspect *self, struct knarr *knarr)
{
    char **backups = checked_backups(knarr);

    for (char **name = backups; *name; name++) {
        if (!self->right)
            ask_backup(self, knarr, *name);
        free(*name);
    }
    free(backups);
}

/* Also looks for a right copy. */
static bool
is_damaged(struct suspect *self, struct knarr *knarr, const char *uri, const XXH3_state_t *hash,
    const struct knarr_result *read)
{
    if (read->stale_ms > 0 || !find_record(knarr, uri, self->path, &self->record) ||
        content_hash_is(hash, self->record.hash) ||
        !is_current(knarr, uri, read->version, &self->entry))
        return false;
    self->is_edited = read->size > self->record.size;
    if (!self->is_edited)
        ask_backups(self, knarr);
    if (self->right || !self->is_edited)
        return true;
    call_failed("warning: another program has changed %s. Run knarr verify --repair", uri);
    return false;
}

static void
refuse(const struct suspect *self, const char *uri, struct knarr_result *read)
{
    struct report report;

    report_set(&report, REFUSED, CAUSE_DAMAGED,
        "%.200s is damaged on '%.64s', %s. Run knarr verify --repair", uri, read->source,
        self->right ? "and a backup has a right copy"
                    : "or another program has changed the file. No backup shows a right copy");
    result_report(read, REFUSED, &report);
}

bool
checked_is_damaged(struct knarr *knarr, const char *uri, const XXH3_state_t *hash,
    struct knarr_result *read)
{
    struct suspect suspect = { .right = NULL };

    if (!is_damaged(&suspect, knarr, uri, hash, read))
        return false;
    refuse(&suspect, uri, read);
    free(suspect.right);
    return true;
}

/* ---- a download -------------------------------------------------------------------------- */

struct download {
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size);
    void *context;
    XXH3_state_t *hash;
    uint64_t given; /* bytes before the last piece */
    char *last;
    size_t last_bytes;
};

static bool
take_piece(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct download *self = context;

    XXH3_128bits_update(self->hash, bytes, length);
    if (self->given + length < size) {
        self->given += length;
        return self->take(self->context, bytes, length, size);
    }
    self->last = memory_copy(bytes, length);
    self->last_bytes = length;
    return true;
}

static bool
download(struct download *self, struct knarr *knarr, const char *name,
    const struct knarr_need *need, struct knarr_result *result)
{
    free(self->last);
    *self = (struct download){ .take = self->take, .context = self->context, .hash = self->hash };
    XXH3_128bits_reset(self->hash);
    return knarr_get(knarr, name, 0, UINT64_MAX, take_piece, self, need, result) == KNARR_DONE;
}

static void
download_right(struct download *self, struct knarr *knarr, const char *uri,
    const struct suspect *suspect, struct knarr_result *result)
{
    call_failed("warning: %s is damaged on '%s', and is read from '%s'. Run knarr verify --repair",
        uri, result->source, suspect->right);
    knarr_result_clear(result);
    if (download(self, knarr, suspect->path, &(struct knarr_need){ .backup = suspect->right },
            result) &&
        !content_hash_is(self->hash, suspect->record.hash))
        result_report(result, RETRY, &(struct report){ CAUSE_CONFLICT, "the file was replaced" });
}

enum knarr_outcome
checked_get(struct knarr *knarr, const char *uri,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size),
    bool (*rewind)(void *context), void *context, const struct knarr_need *need,
    struct knarr_result *result)
{
    struct download self = { .take = take, .context = context, .hash = content_hash_new() };
    struct suspect suspect = { .right = NULL };
    const bool is_named = need && need->backup;

    if (download(&self, knarr, uri, need, result) && !is_named &&
        is_damaged(&suspect, knarr, uri, self.hash, result)) {
        if (suspect.right && (self.given == 0 || (rewind && rewind(context))))
            download_right(&self, knarr, uri, &suspect, result);
        else
            refuse(&suspect, uri, result);
    }
    if (result->outcome == KNARR_DONE && self.last &&
        !take(context, self.last, self.last_bytes, result->size))
        result_report(result, REFUSED,
            &(struct report){ CAUSE_INVALID_OPERATION, "the taker of the bytes gave up" });
    free(suspect.right);
    free(self.last);
    XXH3_freeState(self.hash);
    return result->outcome;
}
