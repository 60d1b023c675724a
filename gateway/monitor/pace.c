#include "gateway/monitor/pace.h"

#include <stdbool.h>

void
points_add(struct points *self, const struct point *point)
{
    self->at[self->count++ % POINT_COUNT] = *point;
}

const struct point *
points_back(const struct points *self, size_t steps)
{
    if (steps >= self->count || steps >= POINT_COUNT)
        return NULL;
    return &self->at[(self->count - 1 - steps) % POINT_COUNT];
}

static bool
lacks_more(const struct point *one, const struct point *other)
{
    return one->pending_bytes > other->pending_bytes ||
        (one->pending_bytes == other->pending_bytes && one->pending > other->pending);
}

/*
 * The remaining time, at the speed since the largest backlog.  Bytes are more exact than changes.
 */
static double
end_of(const struct point *peak, const struct point *now, double seconds)
{
    const bool has_bytes = peak->pending_bytes > now->pending_bytes && now->pending_bytes > 0;
    const double left = (double) (has_bytes ? now->pending_bytes : now->pending);
    const double begun = (double) (has_bytes ? peak->pending_bytes : peak->pending);

    if (now->pending == 0)
        return 0;
    return begun > left ? left * seconds / (begun - left) : -1;
}

struct pace
points_pace(const struct points *self)
{
    const struct point *now = points_back(self, 0), *first = now, *peak = now, *point;
    struct pace pace = { 0, 0, -1 };
    double seconds;

    for (size_t i = 1; i <= PACE_POINTS && (point = points_back(self, i)); i++) {
        first = point;
        if (lacks_more(point, peak))
            peak = point;
    }
    if (first == now)
        return pace;
    if (now->applied > first->applied)
        pace.changes_per_s =
            (double) (now->applied - first->applied) * 1000 / (double) (now->at_ms - first->at_ms);
    seconds = (double) (now->at_ms - peak->at_ms) / 1000;
    if (peak->pending_bytes > now->pending_bytes)
        pace.bytes_per_s = (double) (peak->pending_bytes - now->pending_bytes) / seconds;
    pace.ends_in_s = end_of(peak, now, seconds);
    return pace;
}
