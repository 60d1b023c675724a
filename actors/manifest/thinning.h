#ifndef ACTORS_MANIFEST_THINNING_H
#define ACTORS_MANIFEST_THINNING_H
/*
 * thinning - decides how long each old version and recovery point stays in a backup's history. The
 * older they are, the fewer stay. The point *in force* at a time is the newest one up to then. All
 * functions are pure.
 *
 *     stays for            what
 *     -----------------    -----------------------------------------------------------
 *     keep_months          the last daily point of each month (UTC); the first point
 *                            with a new folder's whole copy, which goes with its month
 *     keep_days            the point in force at each day's end; a path's first three
 *                            and last three versions that end on each day; a version
 *                            that a recovery has left out
 *     two days             the point in force at each hour's end
 *     an hour, if there    the point in force at each second's end; every version
 *       is space
 *
 * Nothing but the months and the last recovery point stays longer than keep_days, the retention
 * period. So with a retention of zero, a version ends as soon as a recovery point has passed it.
 *
 * So after an attack, a busy path loses at most an hour's work, or a day's work if two days pass
 * before anybody notices.
 *
 * The files of OpenViking's snapshot (base/names/object.h) stay only with the hourly and daily
 * points.
 *
 * All these times are *times of use*. That clock follows the backup's own wall clock, but it never
 * goes back, and it skips the days without a session. So neither a wrong date nor months in a
 * drawer can end all versions at once. The calendar only says which point ends a month, and never
 * when that point goes.
 */
#include "base/names/history_scope.h"
#include <stdbool.h>
#include <stdint.h>

#define SECOND_NS UINT64_C(1000000000)
#define HOUR_NS (3600 * SECOND_NS)
#define DAY_NS (24 * HOUR_NS)

/* Return the time of use between two readings of the wall clock. Keeps the time of day. */
uint64_t thinning_use_between(uint64_t earlier_ns, uint64_t now_ns);

/*
 * Return the time from which a row or a point counts. We believe the server's timestamp if it lies
 * between our last point and now. If it is implausible or 0, the answer is now.
 */
uint64_t thinning_since_ns(uint64_t claimed_ns, uint64_t last_point_ns, uint64_t now_ns);

struct retention {
    uint64_t keep_ns; /* keep_days */
    uint64_t now_ns;
    bool is_full;
    bool is_suspended; /* a loss is not accepted yet: the retention does not end */
    uint64_t keep_months;
    uint64_t limit_ns; /* a bucket's lifecycle rule removes content after so long; or UINT64_MAX */
    uint64_t certain_ns; /* a time of use that no crash can take back; only this ends a month */
};

/*
 * Return the end of the retention period of an item. A suspended retention ends in an hour at the
 * earliest.
 */
uint64_t thinning_retention_end_ns(const struct retention *, uint64_t end_ns);

/* Return the longest of day, hour and second that has ended between these times; or 0. */
uint64_t thinning_period_ns(uint64_t begin_ns, uint64_t end_ns);

/* Return true if a kept point with this period has OpenViking's snapshot. */
bool thinning_keeps_snapshot(uint64_t period_ns);

/* Return a time that is at least as long as any run of so many months. */
uint64_t thinning_months_ns(uint64_t months);
/* Return the start of the next month, for a time of the wall clock. */
uint64_t thinning_month_end_ns(uint64_t wall_ns);

/* Each of the following returns the time until which the item stays at least. Ask again then. */

uint64_t thinning_of_point(const struct retention *, uint64_t period_ns, uint64_t end_ns);

struct month_facts {
    uint64_t end_ns;
    uint64_t since_ns, next_ns; /* the wall clock's times of this daily point and of the next one */
    bool is_first_copy;
};

/* For a daily point whose retention period has ended. */
uint64_t thinning_of_month(const struct retention *, const struct month_facts *);

struct version_facts {
    uint64_t end_ns;
    bool is_passed;         /* a durable recovery point has the successor */
    bool is_in_force;       /* the newest point has the row */
    bool is_first, is_last; /* of its day: see above. A version without content is neither */
    bool is_of_snapshot;
    bool is_left_out; /* a recovery has ended the version, and no later change of a client */
};

/* For an old row, apart from the kept points. */
uint64_t thinning_of_version(const struct retention *, const struct version_facts *);

struct tombstone_facts {
    uint64_t end_ns;
    bool is_passed;
    bool ends_kept_row;
    bool is_newest; /* of its path */
    bool is_of_snapshot;
    bool is_oldest;            /* of its path */
    uint64_t earlier_until_ns; /* kept points have the path's previous row until then; or 0 */
};

uint64_t thinning_of_tombstone(const struct retention *, const struct tombstone_facts *);

#endif
