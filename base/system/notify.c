#include "base/system/notify.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

void
notify_ready(void)
{
    static const char word[] = "READY=1";
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    const size_t length = path ? strlen(path) : 0;
    int fd;

    if (length == 0 || length >= sizeof address.sun_path)
        return;
    memcpy(address.sun_path, path, length);
    if (*path == '@') /* the name of an abstract socket begins with NUL */
        address.sun_path[0] = '\0';
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    /* After a failure here, the service manager ends the start at its time limit. */
    if (sendto(fd, word, strlen(word), MSG_NOSIGNAL, (struct sockaddr *) &address,
            (socklen_t) (offsetof(struct sockaddr_un, sun_path) + length)) > 0)
        unsetenv("NOTIFY_SOCKET");
    close(fd);
}
