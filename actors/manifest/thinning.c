#include "actors/manifest/thinning.h"

#include "conf/retention.h"

#include <stddef.h>
#include <sys/param.h>
#include <time.h>

uint64_t
thinning_use_between(uint64_t earlier_ns, uint64_t now_ns)
{
    const uint64_t elapsed_ns = now_ns > earlier_ns ? now_ns - earlier_ns : 0;

    return elapsed_ns < DAY_NS ? elapsed_ns : DAY_NS + elapsed_ns % DAY_NS;
}

uint64_t
thinning_since_ns(uint64_t claimed_ns, uint64_t last_point_ns, uint64_t now_ns)
{
    return claimed_ns > 0 && last_point_ns <= claimed_ns && claimed_ns <= now_ns ? claimed_ns
                                                                                 : now_ns;
}

uint64_t
thinning_period_ns(uint64_t begin_ns, uint64_t end_ns)
{
    static const uint64_t periods[] = { DAY_NS, HOUR_NS, SECOND_NS };

    for (size_t i = 0; i < sizeof periods / sizeof *periods; i++)
        if (begin_ns / periods[i] != end_ns / periods[i])
            return periods[i];
    return 0;
}

bool
thinning_keeps_snapshot(uint64_t period_ns)
{
    return period_ns >= HOUR_NS;
}

uint64_t
thinning_months_ns(uint64_t months)
{
    return retention_months_days(months) * DAY_NS;
}

uint64_t
thinning_month_end_ns(uint64_t wall_ns)
{
    struct tm day;

    gmtime_r(&(time_t){ (time_t) (wall_ns / SECOND_NS) }, &day);
    return (uint64_t) timegm(
               &(struct tm){ .tm_year = day.tm_year, .tm_mon = day.tm_mon + 1, .tm_mday = 1 }) *
        SECOND_NS;
}

uint64_t
thinning_retention_end_ns(const struct retention *r, uint64_t end_ns)
{
    return MAX(end_ns + r->keep_ns, r->is_suspended ? r->now_ns + HOUR_NS : 0);
}

/* Return the end of the hour that every item gets, if there is space. */
static uint64_t
first_hour(const struct retention *r, uint64_t end_ns)
{
    return r->is_full ? 0 : end_ns + MIN(HOUR_NS, r->keep_ns);
}

uint64_t
thinning_of_point(const struct retention *r, uint64_t period_ns, uint64_t end_ns)
{
    if (period_ns >= DAY_NS)
        return thinning_retention_end_ns(r, end_ns);
    return period_ns >= HOUR_NS ? end_ns + MIN(2 * DAY_NS, r->keep_ns) : first_hour(r, end_ns);
}

/*
 * The next point may date from any other month, even an earlier one. So a clock that jumps makes a
 * point too many, but takes none away.
 */
uint64_t
thinning_of_month(const struct retention *r, const struct month_facts *f)
{
    const uint64_t month_end_ns = thinning_month_end_ns(f->since_ns);
    const bool ends_month = thinning_month_end_ns(f->next_ns) != month_end_ns;
    const uint64_t rest_of_month_ns = ends_month ? 0 : month_end_ns - f->since_ns;
    const uint64_t until_ns =
        f->end_ns + MIN(rest_of_month_ns + thinning_months_ns(r->keep_months), r->limit_ns);

    if (r->keep_months == 0 || !(ends_month || f->is_first_copy) || until_ns <= r->certain_ns)
        return 0;
    return MAX(until_ns, r->now_ns + HOUR_NS);
}

/*
 * A full place may never reach another point, so there even the point in force keeps a version only
 * for the retention period.
 */
uint64_t
thinning_of_version(const struct retention *r, const struct version_facts *f)
{
    const uint64_t retention_end_ns = thinning_retention_end_ns(r, f->end_ns),
                   soon_ns = r->now_ns + HOUR_NS;
    const bool is_day_over = r->now_ns / DAY_NS > f->end_ns / DAY_NS;
    uint64_t until_ns = first_hour(r, f->end_ns);

    if (f->is_of_snapshot) { /* the next point may free the version */
        const bool is_needed = r->is_full ? f->is_in_force && r->now_ns < retention_end_ns
                                          : f->is_in_force || !f->is_passed;

        return is_needed ? r->now_ns + 1 : 0;
    }
    if (f->is_left_out || f->is_first || (f->is_last && is_day_over))
        until_ns = retention_end_ns;
    else if (f->is_last || f->is_in_force) /* a later version or point may change that */
        until_ns = MIN(soon_ns, retention_end_ns);
    return f->is_passed || r->is_full ? until_ns : MAX(until_ns, soon_ns);
}

uint64_t
thinning_of_tombstone(const struct retention *r, const struct tombstone_facts *f)
{
    const uint64_t retention_end_ns = thinning_retention_end_ns(r, f->end_ns);

    if (f->is_of_snapshot) /* no point has a tombstone */
        return f->is_passed ? 0 : r->now_ns + 1;
    /* Without the newest tombstone, a month's row would look like the path's last word. */
    if (f->earlier_until_ns > r->now_ns && (f->ends_kept_row || f->is_newest))
        return f->earlier_until_ns + 1;
    if (f->ends_kept_row || !f->is_passed)
        return r->now_ns + 1 + MIN(DAY_NS, r->keep_ns);
    /* At either end of a path's rows, a tombstone is the only trace of the missing versions. */
    return f->is_oldest || f->is_newest ? retention_end_ns : first_hour(r, f->end_ns);
}
