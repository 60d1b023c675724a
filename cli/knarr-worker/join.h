#ifndef CLI_KNARR_WORKER_JOIN_H
#define CLI_KNARR_WORKER_JOIN_H

/*
 * join - `knarr-worker join`: makes this machine a worker. It needs an invitation, the line of text
 * that `knarr backup invite` prints on the server (conf/invitation.h).
 *
 * The worker's key pair is created here, and only the public key leaves the machine.  A line works
 * once, so local problems are reported before the line is used.  No file is replaced.
 */

#include "base/bytes.h"
#include "conf/invitation.h"

#include <jansson.h>

const char *join_config_directory(void); /* the default for this user; may begin with ~ */

/*
 * Enrol at the server, write the keys and the configuration, and start the service if possible.
 * `config` is the file to write, `directory` the place of the backup; NULL: the default.
 * `settings` go into the item of the backup, and the options of region.h into "s3_api".
 */
enum outcome join(const struct invitation *, const char *config, const char *directory,
    json_t *settings, bool may_expose /* the directory to other users */, struct report *);

/*
 * Ask the server to allow `public_key` (Z85). After DONE, the invitation is used up. The body of
 * the answer is added to `body`, unless that is NULL. PERMISSION_DENIED: the server does not know
 * the line.
 */
enum outcome join_enrol(const struct invitation *, const char *public_key, struct bytes *body,
    struct report *);

#endif
