#ifndef CLI_KNARRD_PLAN_PREVIEW_H
#define CLI_KNARRD_PLAN_PREVIEW_H

/*
 * plan_preview - shows the effect of a new configuration, without a change.
 *
 * A plan lists the changed settings.  For every backup, it counts the primary's files by the
 * policies of both configurations: files that the backup gets in addition (copy), no longer gets
 * (drop), or keeps at another place (move).
 *
 * The command reads only the names on the primary, with or without a running server.  It does not
 * say when the server copies a file.  Only a backup that begins to serve reads gets all files at
 * once.  Other files stay where they are until the next write.
 */

#include "conf/changes.h"

struct amount {
    uint64_t files, bytes;
};

enum backup_change { UNCHANGED, ADDED, REMOVED, RENAMED, MOVED, BACKUP_CHANGES };

struct backup_preview {
    const struct conf_backend *was, *is; /* NULL: only the other configuration has the backup */
    enum backup_change change;
    struct amount copy, drop, move;
};

struct plan_preview {
    struct conf_changes settings;
    struct backup_preview backups[2 * BACKUPS_MAX];
    size_t backup_count;
    struct amount all; /* the files on the primary */
};

enum outcome plan_preview_make(struct plan_preview *, const struct conf *was, const struct conf *is,
    struct report *);
void plan_preview_print(const struct plan_preview *);
void plan_preview_print_json(const struct plan_preview *);
void plan_preview_fini(struct plan_preview *);

#endif
