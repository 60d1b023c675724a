#include "tests/sim/past/months.h"

#include "actors/backup/versions/versions.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/past/ledger.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <sys/param.h>
#include <time.h>

enum {
    WEEK_DAYS = 7,
    REVIEW_DAYS = 4, /* between the end of keep_days and the review */
};

/* Count the months since 1900. */
static int
month_of(uint64_t wall_ns)
{
    struct tm day;

    gmtime_r(&(time_t){ (time_t) (wall_ns / SECOND_NS) }, &day);
    return 12 * day.tm_year + day.tm_mon;
}

uint64_t
months_term_days(void)
{
    const struct settings *s = &world->settings;

    return s->keep_months > 0 ? 31 * s->keep_months + 1 : s->keep_days;
}

/* ---- what must stay ------------------------------------------------------------------------- */

/* A clock that has gone back shifts the days of use against the calendar, so both must have ended. */
static bool
is_owed(unsigned backup, const struct noted_point *point, uint64_t use_ns)
{
    static const uint64_t longest_days[SCRIPT_MONTHS_MAX + 1] = { 0, 31, 62, 92 };
    const uint64_t term_ns = longest_days[settings_keep_months(&world->settings, backup)] * DAY_NS;

    return point->begin_ns / DAY_NS < point->end_ns / DAY_NS &&
        month_of(point->begin_wall_ns) < month_of(point->end_wall_ns) &&
        MAX(use_ns, point->aged_ns) < point->end_ns + term_ns &&
        !ledger_may_lack(backup, point->arrival, point->since_ns);
}

/* Return the date of the point that stands for this month's end; or 0. */
static uint64_t
find_keeper_ns(struct manifest *manifest, const struct noted_point *end)
{
    const struct message_segment *head = &manifest->head;
    struct item kept = { .path = NULL };
    const uint64_t since_ns =
        history_point_from(manifest, end->arrival, &kept) ? kept.row.since_ns : head->point_ns;

    item_fini(&kept);
    return month_of(since_ns) == month_of(end->since_ns) ? since_ns : 0;
}

/* A full place gives up the point in force when its rows expire, and a prune goes by the date. */
static bool
has_lost_keeper(unsigned backup, const struct noted_point *end)
{
    for (const struct noted_point *point = ledger_points(backup); point; point = point->next)
        if (point->arrival >= end->arrival &&
            month_of(point->since_ns) == month_of(end->since_ns) &&
            (point->is_given_up || ledger_may_lack(backup, point->arrival, point->since_ns)))
            return true;
    return false;
}

bool
months_owe_earlier(unsigned backup, uint64_t arrival, uint64_t since_ns, uint64_t use_ns)
{
    for (const struct noted_point *point = ledger_points(backup); point; point = point->next)
        if (point->arrival < arrival && is_owed(backup, point, use_ns) &&
            month_of(point->since_ns) != month_of(since_ns) && !has_lost_keeper(backup, point))
            return true;
    return false;
}

void
months_check_kept(unsigned backup, struct manifest *manifest)
{
    for (const struct noted_point *point = ledger_points(backup); point; point = point->next)
        if (is_owed(backup, point, manifest->head.use_ns) && find_keeper_ns(manifest, point) == 0 &&
            !has_lost_keeper(backup, point))
            world_fail("history lost", "b%u lacks the point %" PRIu64 ", which ends a month",
                backup, point->arrival);
}

uint64_t
months_newest_ns(unsigned backup, struct manifest *manifest, uint64_t at_ns)
{
    const uint64_t least_ns = world->is_damaged ? manifest->head.months_ns : 0;
    uint64_t newest_ns = 0;

    for (const struct noted_point *point = ledger_points(backup); point; point = point->next) {
        const uint64_t since_ns =
            is_owed(backup, point, manifest->head.use_ns) ? find_keeper_ns(manifest, point) : 0;

        if (least_ns <= since_ns && since_ns <= at_ns)
            newest_ns = MAX(newest_ns, since_ns);
    }
    return newest_ns;
}

/* ---- a full place --------------------------------------------------------------------------- */

/* Return what is wrong with giving up the points before this one now; or NULL. */
static const char *
flaw_of_giving_up(unsigned backup, const struct history_point *first, uint64_t use_ns)
{
    const struct settings *s = &world->settings;
    const uint64_t last_ns = ledger_month_given_up_ns(backup);
    int month = 0;

    if (!(world->filled >> backup & 1))
        return "it was never full";
    if (settings_is_in_bucket(s, backup) && s->has_versioning)
        return "that frees nothing in a bucket with versioning";
    for (const struct noted_point *point = ledger_points(backup); point; point = point->next) {
        if (point->arrival >= first->arrival || !is_owed(backup, point, use_ns) ||
            month_of(point->since_ns) == month_of(first->since_ns))
            continue;
        if (use_ns < point->end_ns + s->keep_days * DAY_NS)
            return "it lies within keep_days";
        if (month != 0 && month != month_of(point->since_ns))
            return "a second month goes with it";
        if (last_ns > 0 && use_ns < last_ns + WEEK_DAYS * DAY_NS)
            return "the last one went less than a week ago";
        month = month_of(point->since_ns);
    }
    return NULL;
}

/* The linker leads these calls here (cmake/sim.cmake). Only the maintenance job acts on the answer. */
bool __real_months_find_spare(struct backup *, const struct retention *, struct history_point *);
bool __wrap_months_find_spare(struct backup *, const struct retention *, struct history_point *);

bool
__wrap_months_find_spare(struct backup *owner, const struct retention *r,
    struct history_point *first)
{
    const unsigned backup = settings_backup_of(view_of(owner->args.backend.name));
    const bool is_found = __real_months_find_spare(owner, r, first);
    const char *flaw;

    if (!is_found || !maintenance_is_running(owner))
        return is_found;
    sim_trace("b%u gives up the points before %" PRIu64, backup, first->arrival);
    flaw = flaw_of_giving_up(backup, first, owner->manifest.head.use_ns);
    if (flaw)
        world_fail("history lost", "b%u gives up a month, although %s", backup, flaw);
    ledger_note_month_given_up(backup, first->arrival, owner->manifest.head.use_ns);
    return true;
}

/* ---- what must go --------------------------------------------------------------------------- */

/* Return true if the old item is a month's only point, or such a point needs it. */
static bool
has_purpose(struct manifest *manifest, const struct item *old)
{
    const struct message_item *row = &old->row;
    struct item other = { .path = NULL };
    bool is_needed;

    if (old->copy.exists)
        is_needed = history_row_with(manifest, old->copy.hash, 0, &other) ||
            history_row_of_chain(manifest, old->copy.chain, &other);
    else if (row->kind == REMOVE) /* it may go one review after its row, and those are rare here */
        is_needed = true;
    else if (row->kind != NO_ROW)
        is_needed = history_point_from(manifest, row->arrival, &other) &&
            other.row.arrival < row->end_arrival;
    else
        is_needed = manifest->head.use_ns < row->end_use_ns + (months_term_days() + 1) * DAY_NS &&
            !(history_point_from(manifest, row->arrival + 1, &other) &&
                other.row.period_ns == DAY_NS &&
                month_of(other.row.since_ns) == month_of(row->since_ns));
    item_fini(&other);
    return is_needed;
}

void
months_check_thinned(unsigned backup, struct manifest *manifest)
{
    const uint64_t old_ns = (manifest->head.keep_days + REVIEW_DAYS) * DAY_NS;
    /* In a bucket, the removal of a mere point waits for other news. */
    const bool may_keep_points = settings_is_in_bucket(&world->settings, backup);
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    const struct item *item = &pages.item;

    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages))
            if (item_is_history(item) && item->row.end_use_ns + old_ns < manifest->head.use_ns &&
                !(may_keep_points && view_begins(item->row.path, KEPT_POINTS)) &&
                !has_purpose(manifest, item))
                world_fail("history garbage", "b%u keeps %s for no month", backup, item->path);
    item_pages_fini(&pages);
}
