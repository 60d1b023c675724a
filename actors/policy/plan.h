#ifndef ACTORS_POLICY_PLAN_H
#define ACTORS_POLICY_PLAN_H

/*
 * plan - which backups get a change, according to their policies.
 *
 *     change                    backup that gets the file      backup that excludes the file
 *     ----------------------    ---------------------------    -----------------------------
 *     of a directory or tree    gets the change                gets the change
 *     PUT, REMOVE               gets the change                compares the path
 *     CHMOD                     gets the change                nothing
 *     RENAME of a file          gets the change; compares      compares both names
 *                                 both names if the old name
 *                                 was excluded
 *
 * To compare means to make a path equal to the primary's current version. An excluded file counts
 * as absent. So the backup removes a file that grew over a limit, or was written under other
 * policies. The policies are checked again when content is fetched, so no walk, refill or
 * comparison copies an excluded file.
 *
 * All backups except the targets exclude a redirected file. All backups exclude the files of
 * unfinished S3 uploads (base/names/object.h), and no redirect applies to these files.
 */

#include "backends/backend.h"
#include "conf/conf.h"

struct plan {
    uint64_t targets;  /* backups that get and acknowledge the change */
    uint64_t compared; /* backups that compare; a target in this set gets the change that way */
};

struct subject {
    enum change_kind kind;
    const char *path, *to;
    uint64_t size; /* of the file, after the change */
    bool is_directory;
};

/* `receivers` is the set of backups that receive changes. */
struct plan plan_change(const struct conf *, uint64_t receivers, const struct subject *);

/* The rule that excludes a file from a backup. NULL: the backup gets the file. */
const char *plan_rule(const struct conf *, unsigned backup, const char *path, uint64_t size);

/* The rule that redirects a file, and the targets. NULL: the file stays on the primary. */
const struct policy *plan_redirect(const struct conf *, const char *path, uint64_t size,
    const struct conf_targets **);

#endif
