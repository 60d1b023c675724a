#ifndef CLI_COMMANDS_OPENVIKING_STATE_SCOPE_H
#define CLI_COMMANDS_OPENVIKING_STATE_SCOPE_H

/*
 * state_scope - decides which files in OpenViking's workspace belong in a snapshot of its state
 * (state.h).
 *
 * Each version of OpenViking may add a directory, so we save everything in its workspace except:
 *
 *     at the top     `viking*` (its old files), `temp`, `log`, its lock, and our own `.knarr*`
 *     at any depth   knarr's workspace, the backups, the root keys, the files of the recovery kit,
 *                    and what a restore has set aside
 *
 * A restore never touches these either. Paths are relative to the workspace, which must be the
 * working directory.
 */

#include "conf/conf.h"

#include <fts.h>
#include <sys/stat.h>

struct state_scope {
    struct stat *excluded; /* we compare inodes, because a link can give a file any name */
    size_t excluded_count;
    const char *key_file;
    struct keys *keys; /* read from `key_file`; or NULL */
};

void state_scope_init(struct state_scope *, const struct conf *);
void state_scope_fini(struct state_scope *);

bool state_scope_excludes(const struct state_scope *, const char *path, const struct stat *);
/* Return true if the path is excluded, or is a directory with something excluded in it. */
bool state_scope_excludes_part(const struct state_scope *, const char *path);

/* Like fts_read(), but a listing that breaks off gives the next entry an `fts_errno`. */
FTSENT *state_walk_next(FTS *);

/*
 * Return true if a name at the top is a link to a directory elsewhere, such as an index on a faster
 * disk. We save the content of that directory. Any other link is saved as a link.
 */
bool state_scope_follows(const struct state_scope *, const char *top);

#endif
