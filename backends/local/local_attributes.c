/*
 * The attributes of a file are one extended attribute. An empty value means no attributes.
 *
 * A backup without extended attributes takes the content and drops the attributes.
 */

#include "backends/local/local_internal.h"

#include "base/disk.h"

#include <errno.h>
#include <fcntl.h>

enum { NS_PER_S = 1000000000 };

static bool
is_unsupported(int error)
{
    return error == ENOTSUP || error == ENOSYS;
}

int
attributes_read(int fd, struct attributes *into)
{
    ssize_t length;

    if (!into)
        return 0;
    length = disk->getxattr(fd, ATTRIBUTES_XATTR, into->bytes, sizeof into->bytes);
    into->length = length > 0 ? (size_t) length : 0;
    into->are_unsupported = length < 0 && is_unsupported(errno);
    /* ERANGE: another program wrote the value. */
    return length >= 0 || into->are_unsupported || errno == ENODATA || errno == ERANGE ? 0 : -1;
}

/* The kernel demands write permission in the mode, even for a file that is open for writing. */
int
attributes_write(const struct backend *self, int fd, struct view text, uint32_t mode)
{
    const bool lends = !(mode & S_IWUSR) && !self->keeps.has_no_modes;
    int result, error;

    if (lends && disk->chmod(fd, (mode & MODE_MASK) | S_IWUSR) != 0)
        return -1;
    result = disk->setxattr(fd, ATTRIBUTES_XATTR, text.length > 0 ? text.at : "", text.length);
    error = errno;
    if (lends && disk->chmod(fd, mode & MODE_MASK) != 0)
        return -1;
    errno = error;
    return !self->is_primary && (is_unsupported(error) || error == E2BIG) ? 0 : result;
}

enum outcome
attributes_replace(struct backend *self, int dir, const struct change *change,
    struct report *report)
{
    const struct timespec time = { (time_t) (change->mtime_ns / NS_PER_S),
        (long) (change->mtime_ns % NS_PER_S) };
    const int fd = disk->openat(dir, name_of(change->path),
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);
    enum outcome outcome = DONE;

    /* The time comes last: a reader that sees the new time also sees the new attributes. */
    if (fd < 0 || attributes_write(self, fd, change->attributes, change->mode) != 0 ||
        (change->kind == CHMOD && local_set_time(fd, &time) != 0))
        outcome = local_failed(self, errno, "set the attributes of", change->path, report);
    if (fd >= 0)
        disk->close(fd);
    return outcome;
}
