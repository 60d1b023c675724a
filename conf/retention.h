#ifndef CONF_RETENTION_H
#define CONF_RETENTION_H

/*
 * retention - how long a backup keeps the past: the settings keep_days and keep_months, their
 * defaults, and how commands write them into a configuration.
 */

#include <jansson.h>
#include <stdint.h>

enum { KEEP_DAYS = 30, KEEP_DAYS_MAX = 36500, KEEP_MONTHS = 12, KEEP_MONTHS_MAX = 1200 };

struct keep_settings {
    uint64_t days, months;
};

/* Return the default of keep_months. Whoever has asked for less than a month does not get a year. */
uint64_t retention_default_months(uint64_t days);

/* Return a number of days that no run of so many months exceeds. */
uint64_t retention_months_days(uint64_t months);
/* Return the age beyond which nothing stays. */
uint64_t retention_reach_days(struct keep_settings);

/* Return an object with the settings that differ from their defaults, for a backup's item. */
json_t *retention_json(struct keep_settings);

#endif
