#ifndef CLI_SETUP_ADMIN_H
#define CLI_SETUP_ADMIN_H

/*
 * admin - the first and last steps of the commands that open the workspace or the backups
 * themselves, instead of asking the server: load the configuration, check the user, and print a
 * failure.
 */

#include "cli/line/call.h"
#include "conf/conf.h"

extern const char *admin_program; /* the name before an error; the server sets its own */

enum admin_user {
    AS_ANYBODY,
    AS_SERVER_USER_OR_ROOT,
    AS_SERVER_USER, /* root becomes the server's user, because the command creates files */
};

/*
 * Load a configuration, and fetch its root keys. `file` may be NULL for the usual one. NULL: the
 * reason is printed, and `*code` is set.
 */
struct conf *admin_load(const char *file, bool needs_keys, enum exit_code *code);

/* Load the server's configuration, and check the user. NULL: as above, with call->status. */
struct conf *admin_conf(struct call *, enum admin_user);

/* Print the report unless the outcome is DONE, and return the exit code. */
enum exit_code admin_end(enum outcome, struct report *);

/* Do the work between admin_conf() and admin_end(). */
enum exit_code admin_run(struct call *, enum admin_user,
    enum outcome (*work)(struct conf *, const struct call *, struct report *));

/* Do the work in a child process, which may give up root or leave threads behind. */
enum exit_code admin_in_child(enum exit_code (*work)(void *context), void *context);

#endif
