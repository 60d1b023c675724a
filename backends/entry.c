/* entry - compares two entries, within the limits of their places. */

#include "backends/backend.h"
#include "base/mtime.h"

/* Return true if the times may be equal. A truncated or clamped time stands for a range. */
static bool
is_same_time(const struct entry *one, const struct entry *other)
{
    const uint64_t a = copy_mtime_ns(one->mtime_ns), b = copy_mtime_ns(other->mtime_ns);
    const uint64_t a_most = one->most_ns ? one->most_ns : a;
    const uint64_t b_most = other->most_ns ? other->most_ns : b;

    return a == b ||
        (!mtime_is_before(b_most, one->most_ns ? one->least_ns : a) &&
            !mtime_is_before(a_most, other->most_ns ? other->least_ns : b));
}

const char *
entry_difference(const struct entry *one, const struct entry *other)
{
    if (one->is_directory || other->is_directory)
        return one->is_directory == other->is_directory ? NULL : "kind";
    if (one->size != other->size)
        return "size";
    if (!is_same_time(one, other))
        return "time";
    return one->has_no_mode || other->has_no_mode || one->mode == other->mode ? NULL : "mode";
}
