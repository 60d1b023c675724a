#include "base/system/nofollow.h"

#include "base/disk.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    LINKS_MAX = 40,
    LEASE_POLL_MS = 20,
    LEASE_TIMEOUT_MS = 60000, /* by default, the kernel ends a lease after 45 s */
};

static int
open_name_by_name(int directory, const char *path, int flags)
{
    char *names = memory_print("%s", path), *rest = names;
    int fd = directory;

    while (rest && fd >= 0) {
        const char *name = strsep(&rest, "/");
        const int parent = fd;

        fd = openat(parent, name, (rest ? O_PATH : flags) | O_NOFOLLOW | O_CLOEXEC, 0600);
        if (parent != directory)
            close(parent);
    }
    free(names);
    return fd;
}

static int
open_below(int directory, const char *path, int flags)
{
    const int fd = disk->openat(directory, path, flags, 0600);

    return fd < 0 && errno == ENOSYS ? open_name_by_name(directory, path, flags) : fd;
}

static int
open_through_links(int directory, const char *path, int flags)
{
    return openat(directory, path, flags | O_CLOEXEC);
}

static int
open_without_trace(typeof(open_below) *opener, int directory, const char *path, int flags)
{
    const bool only_reads = (flags & (O_ACCMODE | O_PATH | O_CREAT)) == O_RDONLY;
    const int fd = opener(directory, path, only_reads ? flags | O_NOATIME : flags);

    return fd < 0 && errno == EPERM && only_reads ? opener(directory, path, flags) : fd;
}

int
nofollow_open(int directory, const char *path, int flags)
{
    return open_without_trace(open_below, directory, *path ? path : ".", flags);
}

int
nofollow_open_typed(const char *path, int flags)
{
    return open_without_trace(open_through_links, AT_FDCWD, path, flags);
}

DIR *
nofollow_list_typed(const char *path)
{
    const int fd = nofollow_open_typed(path, O_RDONLY | O_DIRECTORY);
    DIR *stream = fd >= 0 ? fdopendir(fd) : nullptr;

    if (!stream && fd >= 0)
        close(fd);
    return stream;
}

/*
 * Open the file, and wait for the end of another program's file lease. With O_NONBLOCK, the kernel
 * does not wait for the holder of a lease either, such as Samba.
 */
int
nofollow_open_file(int directory, const char *path)
{
    const int flags = O_RDONLY | O_NONBLOCK | O_NOCTTY;
    int fd = nofollow_open(directory, path, flags);
    struct stat found;

    for (int ms = 0; fd < 0 && errno == EWOULDBLOCK && ms < LEASE_TIMEOUT_MS; ms += LEASE_POLL_MS) {
        poll(NULL, 0, LEASE_POLL_MS);
        fd = nofollow_open(directory, path, flags);
    }
    if (fd < 0)
        return -1;
    if (fstat(fd, &found) == 0) {
        if (S_ISREG(found.st_mode))
            return fd;
        errno = S_ISDIR(found.st_mode) ? EISDIR : ENOTSUP;
    }
    close(fd);
    return -1;
}

bool
nofollow_stat(int directory, const char *path, struct stat *found)
{
    const int fd = nofollow_open(directory, path, O_PATH | O_NOFOLLOW);
    const bool exists = fd >= 0 && fstat(fd, found) == 0;

    if (fd >= 0)
        close(fd);
    else if (errno == ELOOP)
        errno = ENOTDIR;
    return exists;
}

/* ---- the top --------------------------------------------------------------------------------- */

static bool
is_trusted(const struct stat *found, uid_t trusted)
{
    return found->st_uid == 0 || found->st_uid == geteuid() || found->st_uid == trusted;
}

/*
 * Read a link of root, of this user or of `trusted`. The owner and the target come from the same descriptor,
 * because the link can be replaced. The directory's owner counts, too: she can rename any link there,
 * also one that root has downloaded for her, with a target of her choice.
 */
static bool
read_trusted_link(int directory, const char *name, uid_t trusted, char target[PATH_MAX])
{
    const int fd = openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    ssize_t length = -1;
    struct stat found, parent;

    if (fd < 0)
        return false;
    if (fstat(fd, &found) != 0 || fstat(directory, &parent) != 0 || !S_ISLNK(found.st_mode))
        errno = ENOTDIR;
    else if (!is_trusted(&found, trusted) || !is_trusted(&parent, trusted))
        errno = ELOOP;
    else
        length = readlinkat(fd, "", target, PATH_MAX - 1);
    close(fd);
    if (length > 0)
        target[length] = '\0';
    return length > 0;
}

bool
nofollow_is_trusted_link(int directory, const char *name)
{
    char target[PATH_MAX];

    return read_trusted_link(directory, name, 0, target);
}

static int
open_trusted(int directory, const char *path, uid_t trusted, int *links)
{
    const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    char *names = memory_print("%s", path), *rest = names, target[PATH_MAX];
    int fd = openat(directory, *path == '/' ? "/" : ".", flags);

    while (rest && fd >= 0) {
        const char *name = strsep(&rest, "/");
        const int parent = fd;

        if (!*name)
            continue;
        fd = openat(parent, name, flags);
        if (fd < 0 && errno == ENOTDIR && ++*links <= LINKS_MAX &&
            read_trusted_link(parent, name, trusted, target))
            fd = open_trusted(parent, target, trusted, links);
        close(parent);
    }
    free(names);
    return fd;
}

int
nofollow_open_top(const char *path, uid_t trusted)
{
    return open_trusted(AT_FDCWD, path, trusted, &(int){ 0 });
}

int
nofollow_open_absolute(const char *path)
{
    const int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    const int fd = root < 0 ? -1 : nofollow_open(root, path + 1, O_PATH | O_DIRECTORY);

    if (root >= 0)
        close(root);
    return fd;
}
