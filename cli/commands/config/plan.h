#ifndef CLI_COMMANDS_CONFIG_PLAN_H
#define CLI_COMMANDS_CONFIG_PLAN_H

/*
 * plan - `knarr config plan`: shows what a new configuration would do, and changes nothing.
 *
 * A plan lists the changed settings.  For every backup, it counts the files by the excludes and
 * redirects of both configurations: files that the backup gets in addition (copy), no longer gets
 * (drop), or keeps at another place (move).
 *
 * The files come from the catalog, so redirected files count, too. Without a running server, the
 * catalog may lack the latest changes. Before the first start, the command lists the primary. A
 * plan does not say when the server copies a file: most files stay where they are until the next
 * write.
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
    const struct conf *was, *is;
    struct conf_changes settings;
    struct backup_preview backups[2 * BACKUPS_MAX];
    size_t backup_count;
    struct amount all;
};

/* Compare the old configuration with the new one. The plan borrows both. */
enum outcome plan_preview_make(struct plan_preview *, const struct conf *was, const struct conf *is,
    struct report *);
void plan_preview_print(const struct plan_preview *);
void plan_preview_print_json(const struct plan_preview *);
void plan_preview_fini(struct plan_preview *);

#endif
