#include "cli/knarr/repair/checked.h"

#include "base/memory.h"
#include "cli/knarr/call.h"
#include "cli/knarr/repair/file.h"

#include <stdlib.h>
#include <string.h>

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
find_record(struct knarr *knarr, const char *uri, struct record *record)
{
    char path[PATH_BYTES_MAX + 1];
    struct knarr_result result;
    struct report report;

    *record = (struct record){ .seq = 0 };
    if (call_path(uri, path, &report) != DONE)
        return false;
    inspect_records(knarr, path, 0, false, inspect_keep_record, record, &result);
    knarr_result_clear(&result);
    return fingerprint_is_known(&record->version) && !record->is_changing;
}

bool
checked_hash(struct knarr *knarr, const char *uri, uint64_t *size, uint8_t hash[CONTENT_HASH_BYTES])
{
    struct record record;
    const bool is_found = find_record(knarr, uri, &record);

    *size = record.version.size;
    memcpy(hash, record.version.hash, sizeof record.version.hash);
    return is_found;
}

/* The record belongs to the bytes only if the file still has the version that was read. */
static bool
is_edited(struct knarr *knarr, const char *uri, const struct knarr_result *read)
{
    const struct knarr_need need = { .consistency = KNARR_FRESH, .version = read->version };
    struct knarr_result result;
    struct record record;
    bool is_current;

    if (strcmp(read->source, "primary") != 0 || !find_record(knarr, uri, &record) ||
        fingerprint_fits(&record.version, read->size, read->mtime_ns))
        return false;
    is_current = knarr_get(knarr, uri, 0, 0, NULL, NULL, &need, &result) == KNARR_DONE;
    knarr_result_clear(&result);
    return is_current;
}

struct knarr_need
checked_need(const struct knarr_need *given)
{
    struct knarr_need need = given ? *given : (struct knarr_need){ .min_seq = 0 };

    need.proves = true;
    return need;
}

enum knarr_outcome
checked_get(struct knarr *knarr, const char *uri,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_need *need, struct knarr_result *result)
{
    const struct knarr_need proved = checked_need(need);

    if (knarr_get(knarr, uri, 0, UINT64_MAX, take, context, &proved, result) == KNARR_DONE &&
        is_edited(knarr, uri, result))
        call_failed("warning: another program has changed %s. Run knarr verify --repair", uri);
    return result->outcome;
}
