#ifndef CLI_OUTPUT_STATUS_H
#define CLI_OUTPUT_STATUS_H

/*
 * status - prints `knarr status`: the state of the backups, and of every path on each backup. Pass
 * one set of the callbacks below, for text or for JSON, to knarr_status(), with a struct status as
 * the context. Then call the matching status_end function, with `is_done` false after a failure.
 *
 * The JSON of the paths has OpenViking's format; "backups" is an addition.  OpenViking's
 * "cache_hits" count here the reads from backups in memory.
 */

#include "base/health/health.h"
#include "cli/output/json.h"
#include "client/folder.h"
#include "client/knarr.h"

/* A backup that does not get the path; kept until the end of the path's JSON. */
struct excluded {
    char *backup, *rule;
    bool is_removed; /* the backup has no copy, or no longer */
};

struct status {
    const char *uri; /* NULL: print no paths */
    const char *path;
    struct json json;
    bool has_begun, has_backups, has_targets; /* open parts of the JSON */
    char *current;  /* the path whose backups, or "targets", we are printing */
    bool is_synced; /* so far, on every backup of the path */
    struct excluded *excluded;
    size_t excluded_count;
    uint64_t paths, pending;
    struct knarr_backup_status *rows; /* of the table for people, until it is printed */
    size_t row_count;
    bool has_quarantined, has_refused; /* a column appears only if some row needs it */
    struct health health;
    struct folders folders;
};

bool status_backup(void *status, const struct knarr_backup_status *);
bool status_path(void *status, const struct knarr_path_status *);
void status_end(struct status *, bool is_done);

bool status_primary_json(void *status, const struct knarr_primary_status *);
bool status_backup_json(void *status, const struct knarr_backup_status *);
bool status_path_json(void *status, const struct knarr_path_status *);
void status_end_json(struct status *, bool is_done);

#endif
