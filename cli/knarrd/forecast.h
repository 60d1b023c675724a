#ifndef CLI_KNARRD_FORECAST_H
#define CLI_KNARRD_FORECAST_H

/*
 * forecast - shows the effect of a new configuration, without a change.
 *
 * A forecast lists the changed settings.  For every backup, it counts the primary's files by the
 * policies of both configurations: files that the backup gets in addition (copy), no longer gets
 * (drop), or keeps at another place (move).
 *
 * The forecast reads only the names on the primary, with or without a running server.  It does not
 * say when the server copies a file.  Only a backup that begins to serve reads gets all files at
 * once.  Other files stay where they are until the next write.
 */

#include "conf/changes.h"

struct share {
    uint64_t files, bytes;
};

enum fate { KEPT, ADDED, REMOVED, RENAMED, MOVED, FATES };

struct backup_forecast {
    const struct conf_backend *was, *is; /* NULL: only the other configuration has the backup */
    enum fate fate;
    struct share copy, drop, move;
};

struct forecast {
    struct conf_changes settings;
    struct backup_forecast backups[2 * BACKUPS_MAX];
    size_t backup_count;
    struct share all; /* the files on the primary */
};

enum outcome forecast_make(struct forecast *, const struct conf *was, const struct conf *is,
    struct report *);
void forecast_print(const struct forecast *);
void forecast_print_json(const struct forecast *);
void forecast_fini(struct forecast *);

#endif
