#ifndef CLI_COMMANDS_BACKUP_WORKERS_H
#define CLI_COMMANDS_BACKUP_WORKERS_H

/*
 * workers - what the commands `backup invite`, `allow`, `revoke` and `list` share. They manage the
 * public keys that decide which worker may serve which backup. These keys are files on the server's
 * machine (conf/authorized_keys.h), and a running server notices a change by itself.
 */

#include "cli/line/call.h"
#include "conf/conf.h"

#include <czmq.h>

/*
 * Return the configuration, if this user may change the workers' keys; else NULL, with a message.
 */
struct conf *workers_conf(void);
/* REFUSED: this node of a cluster gets its keys from a leader, which would undo a change. */
enum outcome workers_check_own_keys(const struct conf *, struct report *);
/*
 * After a change in a cluster, wait until every node that may lead has the keys. A failure is
 * printed.
 */
enum exit_code workers_share(const struct conf *, bool is_revocation);
/* Connect to the hub, the part of this machine's server that talks to workers. NULL on failure. */
zsock_t *workers_reach_hub(const struct conf *);

extern const struct poptOption invitation_options[];

/*
 * Check the arguments for an invitation, and make the directory and the server's key if necessary.
 */
enum exit_code invite_prepare(const struct call *, const struct conf *);
/* Print the workers of one backup, or with NULL those of all backups. */
enum exit_code workers_list(const char *backup);

#endif
