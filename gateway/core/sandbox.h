#ifndef GATEWAY_CORE_SANDBOX_H
#define GATEWAY_CORE_SANDBOX_H

/*
 * sandbox - limits the damage of an attacker who runs code in a gateway.
 *
 *     Landlock   which files open, and where connections go; no access to other processes
 *     seccomp    which system calls work: no new process, no signal, no change of modes or times
 *
 * The limits are final.  Only later threads inherit them.  An older kernel enforces less, and the
 * log has a warning if a part is missing altogether.  SECURITY.md has the details.
 */

#include <stdbool.h>

struct sandbox {
    const char *endpoint; /* of the server: "ipc://PATH" or "tcp://HOST:PORT" */
    const char *readable; /* a directory, or NULL */
    const char *writable; /* likewise */
    bool looks_up_users;  /* the owners of connections, and their groups */
    const char *marks;    /* another directory to read, or NULL */
    /* In a region: the S3 port that it passes requests on to, and a file with its CA; or NULL. */
    const char *server_url, *server_ca_file;
};

/* Confine this process.  False: Landlock or seccomp is missing. */
bool sandbox_enter(const struct sandbox *);

#endif
