#ifndef CONF_SERVICE_H
#define CONF_SERVICE_H

/*
 * service - how a server is installed on this machine: the units of systemd, and what the reader of
 * a message must type to manage the server (base/health/remedy.h).
 */

#include <stdbool.h>

#define USER_CONF "~/.openviking/ov.conf"
#define SYSTEM_UNITS "/etc/systemd/system"
#define OPENVIKING_UNIT_PREFIX "knarr-for-"

/* Return true if the file is the package's ov.conf, and systemd runs. */
bool service_is_packaged(const char *config);

/* Return the name of the unit that watches a folder. The caller frees it. */
char *service_folder_unit(const char *directory);

enum { UNIT_NAME_BYTES = 256 };

/* Write that name, or "" if `folder add` has not set the unit up on this machine. Return `name`. */
const char *service_find_folder_unit(const char *directory, char name[UNIT_NAME_BYTES]);

enum audience {
    FOR_CALLER,   /* whoever has started this command */
    FOR_OPERATOR, /* somebody who reads the server's log, its page or a notification */
};

/*
 * Set remedy_reader for the server of this ov.conf. `workspace` is NULL if there is none yet. Call
 * this before root becomes another user.
 */
void service_set_reader(enum audience, const char *config, const char *workspace);

/*
 * Return "sudo " if the reader needs it to manage the server, or else "". This is for a command that
 * must not get --config, such as one in an answer to a stranger.
 */
const char *service_sudo(void);

/* Return "knarr-worker --config FILE", with sudo for a system service. The caller frees it. */
char *service_worker_command(const char *config);

#endif
