#ifndef CLI_KNARRD_RESTORE_RESTORE_H
#define CLI_KNARRD_RESTORE_RESTORE_H

/*
 * restore - copies a backup to the primary, while no server runs.  With a running server, `knarr`
 * itself handles --missing and --newer (cli/knarr/commands/restore.c).
 *
 *     knarr restore b                      for a new, empty primary: copies all files
 *     knarr restore b --missing [URI]      only files that the primary lacks
 *     knarr restore b --newer [URI]        also files that are newer on the backup
 *     knarr restore b --in-place           the backup's own place becomes the primary
 *
 * {workspace}/.knarr/restoring names the backup from the first file to the last.  While that file
 * exists, no server starts, and the same command continues the copy.
 *
 * Redirected files stay on their backups, and the primary lists them again:
 *
 *     with the catalog       the catalog knows the files
 *     without the catalog    if a policy redirects a file, and a target of the policy has the file,
 *                            .redirect.json names the file for the next start
 *
 * The other backups add the changes that the named backup lacks (restore_others.c).  If a backup was
 * not seen, or a file is in doubt, the restore ends, says so, and returns REFUSED.
 *
 * The journal stays, too: the next start applies the changes that only the journal has.
 */

#include "conf/conf.h"

struct restore_options {
    const char *name;          /* the backup */
    const char *uri;           /* copy files at and below this URI; NULL: all files */
    bool is_missing, is_newer; /* for a primary that already has files */
    bool is_in_place;
    bool is_forced; /* also copy entries at the top that are no accounts */
};

enum outcome restore(struct conf *, const struct restore_options *, struct report *);

#endif
