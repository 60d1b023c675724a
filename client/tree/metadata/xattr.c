#include "client/tree/metadata/xattr.h"

#include <errno.h>
#include <linux/limits.h>
#include <stdio.h>
#include <sys/xattr.h>

enum { FIRST_TRY_BYTES = 256 };

struct fd_path {
    char text[sizeof "/proc/self/fd/2147483647"];
};

static struct fd_path
path_of(int fd)
{
    struct fd_path path;

    snprintf(path.text, sizeof path.text, "/proc/self/fd/%d", fd);
    return path;
}

/* Read a value, or with NULL the names. */
static ssize_t
read_once(int fd, const char *name, char *into, size_t size)
{
    const ssize_t length = name ? fgetxattr(fd, name, into, size) : flistxattr(fd, into, size);

    if (length >= 0 || errno != EBADF)
        return length;
    return name ? getxattr(path_of(fd).text, name, into, size)
                : listxattr(path_of(fd).text, into, size);
}

/* The kernel allocates whatever we offer, so we begin with little. */
static int
read_all(int fd, const char *name, struct bytes *into)
{
    ssize_t length;

    into->length = 0;
    length = read_once(fd, name, bytes_more(into, FIRST_TRY_BYTES), FIRST_TRY_BYTES);
    if (length < 0 && errno == ERANGE)
        length = read_once(fd, name, bytes_more(into, XATTR_SIZE_MAX), XATTR_SIZE_MAX);
    if (length < 0)
        return errno;
    into->length = (size_t) length;
    return 0;
}

int
xattr_list(int fd, struct bytes *names)
{
    const int error = read_all(fd, NULL, names);

    return error == ENOTSUP || error == ENOSYS ? 0 : error;
}

int
xattr_get(int fd, const char *name, struct bytes *value)
{
    return read_all(fd, name, value);
}

int
xattr_set(int fd, const char *name, struct view value)
{
    if (fsetxattr(fd, name, value.at, value.length, 0) == 0)
        return 0;
    return errno == EBADF && setxattr(path_of(fd).text, name, value.at, value.length, 0) == 0
        ? 0
        : errno;
}

int
xattr_remove(int fd, const char *name)
{
    if (fremovexattr(fd, name) == 0)
        return 0;
    return errno == EBADF && removexattr(path_of(fd).text, name) == 0 ? 0 : errno;
}
