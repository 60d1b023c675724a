#include "tests/sim/checks/points.h"

#include "actors/backup/progress/progress.h"
#include "tests/history/recovery_point.h"
#include "tests/sim/world.h"

#include <inttypes.h>

/* The linker leads these calls here (cmake/sim.cmake). The status shows a point from then on. */
void __real_point_note_saved(struct backup *);
void __wrap_point_note_saved(struct backup *);

void
__wrap_point_note_saved(struct backup *owner)
{
    const unsigned backup = settings_backup_of(view_of(owner->args.backend.name));

    __real_point_note_saved(owner);
    world->points[backup].exists = owner->manifest.head.recovery_ns > 0;
    world->points[backup].seq = owner->manifest.head.recovery_seq;
    world->points[backup].has_earlier_series = owner->manifest.head.series_arrival > 0;
    if (owner->point.is_reached) {
        world->may_be_contradicted &= ~(1U << backup);
        world->unlisted &= ~(1U << backup);
    }
}

static void
check_kept(unsigned backup, bool has_point, const char *how)
{
    const bool may_be_half_done =
        world->had_bucket_primary && (world->may_end_itself || world->settings.request_faults);
    const bool is_excused =
        (world->may_give_up | world->may_be_contradicted) >> backup & 1 || may_be_half_done;

    if (!has_point && world->points[backup].exists && !is_excused)
        world_fail("I14 given up", "b%u had a recovery point at seq %" PRIu64 ", and %s", backup,
            world->points[backup].seq, how);
}

void
points_check_head(unsigned backup, const struct message_segment *head)
{
    world->touched |= 1U << backup;
    check_kept(backup, head->recovery_ns > 0, "writes a segment without one");
}

void
points_check_snapshot(unsigned backup, const struct snapshot *seen)
{
    const struct snapshot_entry *point = snapshot_find(seen, POINT_ROOT);

    check_kept(backup, point, "a reader finds none");
}
