#ifndef CLI_SETUP_RETENTION_H
#define CLI_SETUP_RETENTION_H

/*
 * retention - keep_days and keep_months on the command line: the options that set them, the values
 * that a worker has reported, and the words for them.
 */

#include "base/outcome.h"
#include "conf/conf.h"
#include "conf/retention.h"

#include <popt.h>

extern const struct poptOption retention_options[]; /* --keep-days and --keep-months */

/* Return the given options as settings for a backup's item. NULL: the report has the mistake. */
json_t *retention_from_options(struct report *);

/*
 * Find the retention of each of conf->backups. Only a running server knows that of a worker, or the
 * months that a bucket's lifecycle rule allows, and only after it has reached the backup. Return a bit
 * for each backup whose retention is known. The others get the values of ov.conf.
 */
uint64_t retention_find(const struct conf *, struct keep_settings[static BACKUPS_MAX]);

struct retention_text {
    char text[128];
};

/* "30 days, or 12 months if they existed at the end of a month", about earlier files. */
struct retention_text retention_describe(struct keep_settings);

#endif
