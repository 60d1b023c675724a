#ifndef CLI_KNARR_WORKERS_WORKERS_H
#define CLI_KNARR_WORKERS_WORKERS_H

/*
 * workers - decides which worker may have which backup.  The commands change files of conf/roster.h
 * on the server's machine, and a running server notices the change.
 */

#include "cli/knarr/call.h"
#include "conf/conf.h"

/*
 * Return the configuration, if this user may change the workers' keys; else NULL, with a message.
 */
struct conf *workers_conf(void);

enum exit_code run_worker_allow(struct call *);
enum exit_code run_worker_revoke(struct call *);

extern const struct poptOption invite_options[];
/* Check the words of an invitation, and make the server's key if necessary. */
enum exit_code invite_prepare(const struct call *, const struct conf *);
enum exit_code run_worker_invite(struct call *);
enum exit_code run_worker_list(struct call *);

#endif
