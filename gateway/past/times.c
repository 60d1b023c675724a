#include "gateway/past/times.h"

#include "base/clock.h"
#include "base/mtime.h"
#include "base/names/moment.h"
#include "gateway/api/inquiry.h"
#include "gateway/request/answer.h"

#include <stdio.h>

/* The days in which a backup was away, or held by an alarm, do not count towards keep_days. */
constexpr uint64_t FURTHER_DAYS_MAX = 366;
constexpr uint64_t DAY_NS = 86400 * MTIME_SECOND;
constexpr size_t NAME_BYTES = 32;

/* ---- one time ------------------------------------------------------------------------------- */

static bool
parse_month(const char *text, struct period *month)
{
    struct tm parts = { .tm_mday = 1 };
    const char *rest =
        strlen(text) == strlen("2026-11") ? strptime(text, "%Y-%m", &parts) : nullptr;

    if (!rest || *rest || parts.tm_year < 70 || parts.tm_year >= 300)
        return false;
    month->first_ns = (uint64_t) timegm(&parts) * MTIME_SECOND;
    parts.tm_mon++;
    month->last_ns = ((uint64_t) timegm(&parts) * MTIME_SECOND) - 1;
    return true;
}

/* Like moment_parse_period(), but "2027-01-08Z" is that day in UTC. */
static bool
parse_period(const char *text, uint64_t now_ns, struct period *period)
{
    constexpr int day_bytes = sizeof "2027-01-08" - 1;
    char start[NAME_BYTES];

    if (strlen(text) != day_bytes + 1 || text[day_bytes] != 'Z')
        return moment_parse_period(text, now_ns, period);
    snprintf(start, sizeof start, "%.*sT00:00:00Z", day_bytes, text);
    if (!moment_parse_period(start, now_ns, period))
        return false;
    period->last_ns = period->first_ns + DAY_NS - 1;
    return true;
}

/* Find the month's end, or else the last state that is kept from it. False: the error is answered. */
static bool
find_end_of_month(struct request *request, struct period month, struct past_coverage *coverage)
{
    *coverage = (struct past_coverage){ .at_ns = month.last_ns };
    if (!past_ask_backups(request, coverage))
        return false;
    if (coverage->months.before_ns == 0 || coverage->months.before_ns < month.first_ns)
        return true;
    *coverage = (struct past_coverage){ .at_ns = coverage->months.before_ns };
    return past_ask_backups(request, coverage);
}

bool
past_time_parse(struct request *request, const char *text, enum cause cause, struct past_time *time)
{
    const uint64_t now_ns = clock_wall_ns();
    struct past_coverage coverage;
    struct period period;
    const bool is_month = parse_month(text, &period);

    if (!is_month && !parse_period(text, now_ns, &period)) {
        answer_error(request, cause, nullptr, "'%.100s' %s", text, moment_flaw(text, now_ns));
        return false;
    }
    if (period.first_ns > now_ns) {
        answer_error(request, CAUSE_NOT_FOUND,
            json_pack("{s:o}", "before_ns", inquiry_time(now_ns)), "'%.100s' is in the future",
            text);
        return false;
    }
    *time = period.last_ns < now_ns ? (struct past_time){ .at_ns = period.last_ns }
                                    : (struct past_time){ now_ns, .is_present = true };
    if (!is_month || time->is_present)
        return true;
    if (!find_end_of_month(request, period, &coverage))
        return false;
    time->at_ns = coverage.at_ns;
    return true;
}

/* ---- the kept times ------------------------------------------------------------------------- */

struct calendar {
    struct request *request;
    struct past_coverage today;
    bool (*on_time)(void *context, const char *name, uint64_t at_ns);
    void *context;
};

/* The backups keep the last version of each day in UTC, and may thin out that of a local midnight. */
static void
name_day(uint64_t first_ns, uint64_t now_ns, char name[NAME_BYTES])
{
    struct period local;
    struct tm parts;
    const size_t length = strftime(name, NAME_BYTES, "%Y-%m-%d",
        gmtime_r(&(time_t){ mtime_seconds(first_ns) }, &parts));

    if (!moment_parse_period(name, now_ns, &local) || local.last_ns != first_ns + DAY_NS - 1)
        snprintf(name + length, NAME_BYTES - length, "Z");
}

static bool
list_days(const struct calendar *self)
{
    struct past_coverage day = { .at_ns = self->today.at_ns, .is_covered = true };
    char name[NAME_BYTES];

    for (uint64_t count = 0; count <= self->today.keep_days + FURTHER_DAYS_MAX; count++) {
        const uint64_t first_ns = day.at_ns - (day.at_ns % DAY_NS);

        name_day(first_ns, self->today.at_ns, name);
        if (day.is_covered && !self->on_time(self->context, name, day.at_ns))
            return false;
        if (self->today.first_ns == 0 || day.months.before_ns > 0 ||
            first_ns <= self->today.first_ns)
            break;
        day = (struct past_coverage){ .at_ns = first_ns - 1 };
        if (!past_ask_backups(self->request, &day))
            return false;
    }
    return true;
}

static bool
list_months(const struct calendar *self)
{
    struct past_coverage end;
    struct period month;
    char name[NAME_BYTES];
    struct tm parts;

    for (uint64_t at_ns = self->today.at_ns;
         self->today.first_ns > 0 && at_ns >= self->today.first_ns; at_ns = month.first_ns - 1) {
        strftime(name, sizeof name, "%Y-%m", gmtime_r(&(time_t){ mtime_seconds(at_ns) }, &parts));
        if (!parse_month(name, &month))
            break;
        if (month.last_ns >= self->today.at_ns)
            continue;
        if (!find_end_of_month(self->request, month, &end) ||
            (end.is_covered && !self->on_time(self->context, name, end.at_ns)))
            return false;
    }
    return true;
}

bool
past_times_list(struct request *request,
    bool (*on_time)(void *context, const char *name, uint64_t at_ns), void *context)
{
    struct calendar self = { request, { .at_ns = clock_wall_ns() }, on_time, context };

    if (!past_ask_backups(request, &self.today))
        return false;
    if (self.today.first_ns > 0 || !*self.today.failure)
        return list_days(&self) && list_months(&self);
    answer_error(request, CAUSE_IO, nullptr, "the kept days are not known, because %s",
        self.today.failure);
    return false;
}
