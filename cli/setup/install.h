#ifndef CLI_SETUP_INSTALL_H
#define CLI_SETUP_INSTALL_H
/*
 * install - steps of the commands that set a server up on this machine.
 *
 * The server is the package's service if its ov.conf is the one that the package installs
 * (SERVICE_CONF). Otherwise, the user starts the server.
 */
#include "base/view.h"
#include "conf/conf.h"

#include <sys/types.h>

bool install_may_exist(const char *path); /* also true in a directory that this user cannot enter */
/* Return the ov.conf that --config or the environment names; or NULL. */
const char *install_named_file(const char *config);
/*
 * Give the absolute path of the ov.conf that all commands find, or of a user's new file. From now
 * on, the commands in messages are for that file.
 */
enum outcome install_choose_file(const char *config, char **file, struct report *);

uid_t install_owner(const struct conf *); /* the user of the server */
/* Make a root key. A key that lies there stays. */
enum outcome install_provide_root_key(const char *file, struct report *);

/*
 * Return true if another process has locked the path that `directory` and `name` form together.
 */
bool install_is_locked(const char *directory, const char *name);
bool install_server_runs(const char *workspace);
bool install_is_service(const char *file); /* the file is the ov.conf of the package */
/* Run `systemctl VERB knarr`. False after a failure, and without that service. */
bool install_control_service(const char *file, const char *verb);

#endif
