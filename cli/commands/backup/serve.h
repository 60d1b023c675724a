#ifndef CLI_COMMANDS_BACKUP_SERVE_H
#define CLI_COMMANDS_BACKUP_SERVE_H

/*
 * serve - the part of `knarr backup add --serve` that makes a worker's backup a region
 * (conf/served.h). A new backup gets only its buckets, unencrypted. A backup that exists only gains
 * buckets: it is never narrowed or decrypted.
 */

#include "cli/setup/revision.h"

/* Return the settings that a new region needs beside its buckets. The caller owns them. */
json_t *serve_new_settings(const struct conf *);

/*
 * Add the buckets to the backup's "serve". Refuses if the server or the backup does not suit a
 * region, or if the user must confirm. `is_new`: the revision has added the backup.
 */
bool serve_add_buckets(struct revision *, const char *name, char *const *buckets, bool is_new);

/* After the revision, name the buckets that do not exist, and the keys whose requests are passed on. */
void serve_explain(struct call *, struct revision *, const char *name, char *const *buckets);
/* Say what a worker needs that has joined without --listen. */
void serve_explain_worker(const struct conf *);

#endif
