#ifndef BASE_SYSTEM_SOCKET_FILE_H
#define BASE_SYSTEM_SOCKET_FILE_H

/*
 * socket_file - checks the path of a Unix socket before we bind or remove it.
 *
 * Before libzmq binds an ipc:// endpoint, it removes whatever lies at the path. A wrong or hostile
 * setting could so remove any file. Ask here first: a socket may replace only a socket.
 */

#include <stdbool.h>

/* Return false, with errno EEXIST, for an ipc:// endpoint whose path has anything but a socket. */
bool socket_file_may_bind(const char *endpoint);

/* Remove the file if it is a socket. */
void socket_file_remove(const char *path);

/* Return true for an ipc:// endpoint whose path has a socket that a running program has bound. */
bool socket_file_is_in_use(const char *endpoint);

#endif
