#ifndef CLI_COMMANDS_RECOVER_PROMOTE_H
#define CLI_COMMANDS_RECOVER_PROMOTE_H

/*
 * promote - fits the configuration of a lost server to the machine of one of its backups.
 *
 *     "backend": "remote"  ──▶  "backend": "local", "local": {"local_dir": the worker's directory}
 *
 * The rest of `knarr promote` is a restore (actors/server/restore.c). The backup stays a backup
 * with its name, so redirects, excludes, encryption and versions need no change.
 */

#include "conf/conf.h"

/*
 * Replace the file and `*conf`, if the backup is remote. `worker_file` NULL: the configuration that
 * `knarr-worker join` has written.
 */
enum outcome promote_prepare(struct conf **conf, const char *name, const char *worker_file,
    struct report *);

#endif
