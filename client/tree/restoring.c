#include "client/tree/restoring.h"

#include <fcntl.h>
#include <unistd.h>

constexpr off_t SIGN_OFFSET = 0x6b6e617272; /* "knarr" */

/* Return the top, opened anew, after a successful `command` on `lock`; or -1. */
static int
open_with(int top_fd, int command, struct flock *lock)
{
    const int fd = openat(top_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    lock->l_start = SIGN_OFFSET;
    lock->l_len = 1;
    if (fd < 0 || fcntl(fd, command, lock) == 0)
        return fd;
    close(fd);
    return -1;
}

int
restoring_announce(int top_fd)
{
    return open_with(top_fd, F_OFD_SETLK, &(struct flock){ .l_type = F_RDLCK });
}

bool
restoring_is_announced(int top_fd)
{
    struct flock found = { .l_type = F_WRLCK };
    const int fd = open_with(top_fd, F_OFD_GETLK, &found);

    if (fd >= 0)
        close(fd);
    return fd >= 0 && found.l_type != F_UNLCK;
}
