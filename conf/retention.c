#include "conf/retention.h"

uint64_t
retention_default_months(uint64_t days)
{
    return days < KEEP_DAYS ? 0 : KEEP_MONTHS;
}

/* Two months have at most 61 days, except for July and August, and for December and January. */
uint64_t
retention_months_days(uint64_t months)
{
    return months > 0 ? (months * 61 + 1) / 2 + 1 : 0;
}

/* A folder's first copy may date from the start of the oldest month. */
uint64_t
retention_reach_days(struct keep_settings self)
{
    const uint64_t days_of_months = self.months > 0 ? retention_months_days(self.months + 1) : 0;

    return self.days > 0 && days_of_months > self.days ? days_of_months : self.days;
}

static json_t *
number_unless_default(uint64_t value, uint64_t initial)
{
    return value == initial ? nullptr : json_integer((json_int_t) value);
}

json_t *
retention_json(struct keep_settings self)
{
    return json_pack("{s:o*, s:o*}", "keep_days", number_unless_default(self.days, KEEP_DAYS),
        "keep_months", number_unless_default(self.months, retention_default_months(self.days)));
}
