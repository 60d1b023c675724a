#include "base/system/socket_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define SCHEME "ipc://"

/* Return the path of an ipc:// endpoint, or NULL for any other endpoint. */
static const char *
path_of(const char *endpoint)
{
    return strncmp(endpoint, SCHEME, strlen(SCHEME)) == 0 ? endpoint + strlen(SCHEME) : NULL;
}

static bool
is_socket(const char *path)
{
    struct stat found;

    return lstat(path, &found) == 0 && S_ISSOCK(found.st_mode);
}

bool
socket_file_may_bind(const char *endpoint)
{
    const char *path = path_of(endpoint);
    struct stat found;

    if (!path || lstat(path, &found) != 0 || S_ISSOCK(found.st_mode))
        return true;
    errno = EEXIST;
    return false;
}

void
socket_file_remove(const char *path)
{
    if (is_socket(path))
        unlink(path);
}

/* Only an abandoned socket refuses the connection. A datagram socket in use gives EPROTOTYPE. */
bool
socket_file_is_in_use(const char *endpoint)
{
    const char *path = path_of(endpoint);
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    bool is_in_use;
    int fd;

    if (!path || !is_socket(path))
        return false;
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    is_in_use =
        connect(fd, (struct sockaddr *) &address, sizeof address) == 0 || errno != ECONNREFUSED;
    close(fd);
    return is_in_use;
}
