#include "actors/journal/feed/retained_rules.h"

#include <sys/param.h>

constexpr uint64_t DAY_NS = UINT64_C(86'400'000'000'000);
constexpr uint64_t FREE_FILES = 1024; /* a retained file keeps its inode */

bool
retained_stays(const struct retained_version *versions, size_t count, size_t index)
{
    const uint64_t day = versions[index].day;
    const bool is_first = index == 0 || versions[index - 1].day != day;
    const bool is_last = index + 1 == count || versions[index + 1].day != day;

    return is_first || is_last || versions[index].is_for_undo;
}

bool
retained_has_expired(uint64_t lost_ns, uint64_t now_ns, bool has_alarm)
{
    return !has_alarm && now_ns > lost_ns && now_ns - lost_ns > RETAINED_DAYS * DAY_NS;
}

static uint64_t
lacking(uint64_t needed, uint64_t present)
{
    return needed - MIN(needed, present);
}

struct retained_usage
retained_excess(struct space space, struct retained_usage retained, uint64_t wanted_bytes)
{
    if (space.total_bytes == 0 || space.total_bytes == UINT64_MAX) /* the disk reports no size */
        return (struct retained_usage){};
    const bool can_fit = lacking(wanted_bytes, space.free_bytes) <= retained.bytes;
    const uint64_t needed =
        (space.total_bytes / RETAINED_FREE_PARTS) + (can_fit ? wanted_bytes : 0);

    return (struct retained_usage){ MIN(lacking(needed, space.free_bytes), retained.bytes),
        MIN(lacking(FREE_FILES, space.free_files), retained.files) };
}
