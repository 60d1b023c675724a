#ifndef CLI_COMMANDS_BACKUP_WORKERS_H
#define CLI_COMMANDS_BACKUP_WORKERS_H

/*
 * workers - decides which worker may have which backup.  The commands change files of
 * conf/authorized_keys.h on the server's machine, and a running server notices the change.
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
/* After a change in a cluster, wait until every member has the keys. A failure is printed. */
enum exit_code workers_share(const struct conf *, bool is_revocation);
zsock_t *workers_reach_hub(const struct conf *); /* of the server on this machine; or NULL */

extern const struct poptOption invitation_options[];

/* Check the words of an invitation, and make the directory and the server's key if necessary. */
enum exit_code invite_prepare(const struct call *, const struct conf *);
/* Print the workers of one backup, or with NULL those of all backups. */
enum exit_code workers_list(const char *backup);

#endif
