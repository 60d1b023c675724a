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

    return knarr_get(knarr, uri, 0, UINT64_MAX, take, context, &proved, result);
}
