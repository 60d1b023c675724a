#ifndef CLIENT_BACKUPS_NUMBERS_H
#define CLIENT_BACKUPS_NUMBERS_H

/*
 * numbers - the plain numbers in a backup's status, by name.
 *
 * `knarr status --json`, the HTTP API and the metrics all walk this list, so a new number needs
 * only a row in it. Durations are not listed, because each of the three has its own name and unit
 * for them.
 */

#include "client/knarr.h"

#include <stddef.h>

struct status_number {
    const char *key; /* in JSON; NULL ends the list */
    size_t offset;   /* of a uint64_t in struct knarr_backup_status */
    enum number_type {
        NUMBER_GAUGE,
        NUMBER_COUNTER, /* since the server's start; the HTTP API has rates instead */
    } type;
    const char *metric, *help; /* for Prometheus; or NULL */
};

extern const struct status_number status_numbers[];

/* Return the uint64_t at that offset. */
uint64_t status_number_at(const struct knarr_backup_status *, size_t offset);

#endif
