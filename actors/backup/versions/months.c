/*
 * months - finds the kept points that outlast keep_days, and the month that a full place gives up.
 *
 * No item says that it is a month's end. A daily point is one if the next daily point dates from another
 * month (actors/manifest/thinning.h), so a history that began without months gains them as it is.
 */
#include "actors/backup/versions/versions.h"

#include "actors/backup/claim/claim.h"
#include "actors/manifest/prune_scope.h"

#include <sys/param.h>

constexpr uint64_t WEEK_NS = 7 * DAY_NS;

uint64_t
months_limit_ns(const struct backup *self)
{
    const struct lifecycle *rules = &self->claim->lifecycle.rules;

    return decide_trusts_versioning(rules, self->manifest.head.keep_days) && rules->version_days > 0
        ? MIN(rules->version_days, UINT64_MAX / 4 / DAY_NS) * DAY_NS
        : UINT64_MAX;
}

uint64_t
months_in_effect(const struct backup *self)
{
    uint64_t months = self->manifest.head.keep_months;

    while (months > 0 && thinning_months_ns(months) > months_limit_ns(self))
        months--;
    return months;
}

uint64_t
months_keep_until_ns(struct backup *self, const struct retention *r,
    const struct message_item *point)
{
    if (r->keep_months == 0 || point->period_ns < DAY_NS)
        return 0;
    const struct month_facts facts = history_month_facts(&self->manifest, point);

    return thinning_of_month(r, &facts);
}

/* ---- a full place --------------------------------------------------------------------------- */

/* Only its lifecycle rule frees the space of a bucket with versioning. */
static bool
may_give_up(const struct backup *self, const struct retention *r)
{
    const struct message_segment *head = &self->manifest.head;

    return r->is_full && !r->is_suspended && r->keep_months > 0 &&
        self->claim->lifecycle.rules.versioning != VERSIONING_ON &&
        (head->given_up_ns == 0 || head->given_up_ns + WEEK_NS <= r->now_ns);
}

/*
 * Return the bytes that we must free. The free space counts only if it explains the failure, which it
 * does not under a quota. A bucket does not even know it.
 */
static uint64_t
lacking_bytes(const struct backup *self)
{
    const uint64_t wanted_bytes = self->expiry.wanted_bytes;
    struct report ignored;
    struct space space;

    if (self->rounds.is_full)
        return 0;
    if (self->args.kind->space(self->backend, &space, &ignored) != DONE)
        return wanted_bytes;
    if (space.free_files == 0)
        return 0;
    return space.free_bytes < wanted_bytes ? wanted_bytes - space.free_bytes : wanted_bytes;
}

/*
 * A file that can never fit is tried again and again, so we believe for an hour that the months are
 * too small for it.
 *
 * Test: a_file_that_can_never_fit_costs_no_month, in backup_months_test.c.
 */
bool
months_can_help(struct job *job)
{
    struct backup *self = job->backup;
    struct expiry *expiry = &self->expiry;
    const struct retention r = expiry_retention(self);
    const struct prune_scope all = { "", .last_arrival = ARRIVAL_MAX,
        .last_use_ns = r.now_ns - MIN(r.keep_ns, r.now_ns) };

    if (!job_await_index(job) || !may_give_up(self, &r))
        return false;
    const uint64_t bytes = lacking_bytes(self);

    if (bytes == 0)
        return true;
    if (bytes > expiry->spare_bytes && r.now_ns < expiry->measured_ns + HOUR_NS)
        return false;
    expiry->spare_bytes = prune_measure(&self->manifest, &all, ARRIVAL_MAX, job->fiber);
    expiry->measured_ns = r.now_ns;
    return bytes <= expiry->spare_bytes && job_await_index(job);
}

bool
months_find_spare(struct backup *self, const struct retention *r, struct history_point *first)
{
    const struct message_segment *head = &self->manifest.head;
    struct item point = {};
    uint64_t month_end_ns = 0, after = 0;

    *first =
        (struct history_point){ head->point_arrival, head->point_seq, .since_ns = head->point_ns };
    if (!self->expiry.wants_room || !may_give_up(self, r))
        return false;
    while (history_point_from(&self->manifest, after + 1, &point) && point.row.arrival > after) {
        const uint64_t own_end_ns = thinning_month_end_ns(point.row.since_ns);

        if (thinning_retention_end_ns(r, point.row.end_use_ns) > r->now_ns ||
            (after > 0 && own_end_ns != month_end_ns)) {
            *first = (struct history_point){ point.row.arrival, point.row.seq,
                .since_ns = point.row.since_ns };
            break;
        }
        month_end_ns = own_end_ns;
        after = point.row.arrival;
    }
    item_fini(&point);
    return after > 0 && first->arrival > after;
}

/* The saved point counts, since a crash would bring it back. A recent one has no row that could expire. */
bool
months_spare_point_in_force(struct backup *self, const struct retention *r)
{
    const struct message_segment *head = &self->manifest.head;
    const struct message_segment *at =
        self->point.saved.point_arrival > 0 ? &self->point.saved : head;
    const uint64_t arrival = at->point_arrival;
    const bool is_recent =
        at->point_ns <= head->clock_ns && head->clock_ns < at->point_ns + r->keep_ns;
    struct item oldest = {};

    if (arrival == 0 || is_recent || !may_give_up(self, r))
        return false;
    const bool has_earlier =
        history_point_from(&self->manifest, 1, &oldest) && oldest.row.arrival < arrival;

    item_fini(&oldest);
    return !has_earlier;
}

uint64_t
months_shortened_ns(const struct message_segment *head)
{
    const uint64_t since_ns = head->shortened_ns;

    return since_ns + thinning_months_ns(head->keep_months) > head->clock_ns ? since_ns : 0;
}
