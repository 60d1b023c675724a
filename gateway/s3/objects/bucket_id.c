#include "gateway/s3/objects/bucket_id.h"

#include "base/attributes.h"
#include "base/clock.h"
#include "base/names/object.h"
#include "client/ages.h"
#include "client/described.h"
#include "gateway/s3/objects/settings.h"

#include <sys/random.h>

/* A missing directory is no failure, and has no id. */
static bool
describe(struct call *call, struct described *directory)
{
    struct knarr_result result;

    *directory = (struct described){};
    knarr_describe(call->knarr, call->bucket.uri, described_take, directory, &result);
    if (result_is(&result, CAUSE_NOT_FOUND))
        result.outcome = KNARR_DONE;
    return call_succeeded(call, &result);
}

static struct view
id_of(const struct described *directory)
{
    return attributes_get(directory->attributes, BUCKET_ID_LINE);
}

static bool
identify(struct call *call, uint32_t mode)
{
    struct knarr_result result;
    uint64_t id = 0;

    if (getrandom(&id, sizeof id, 0) != sizeof id)
        id = clock_wall_ns();
    session_identify_bucket(call->knarr, call->bucket.uri, mode, id | 1, &call->options, &result);
    return call_succeeded(call, &result);
}

char *
bucket_id_assign(struct call *call)
{
    struct described directory;

    if (!describe(call, &directory))
        return nullptr;
    if (directory.entry.is_directory && !id_of(&directory).at &&
        (!identify(call, directory.entry.mode) || !describe(call, &directory)))
        return nullptr;
    if (id_of(&directory).at)
        return view_dup(id_of(&directory));
    refuse(&call->refusal, S3_SLOW_DOWN, "The bucket was removed during the request.");
    return nullptr;
}

const char *
lifecycle_in_force(struct call *call)
{
    const char *text = settings_get(call, "lifecycle");
    struct described directory;

    if (!*text || call->bucket.is_mapped)
        return "";
    if (!describe(call, &directory))
        return nullptr;
    return id_of(&directory).at && view_is(id_of(&directory), settings_get(call, "bucket_id"))
        ? text
        : "";
}
