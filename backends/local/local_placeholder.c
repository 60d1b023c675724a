/*
 * local_placeholder - recognises a placeholder (base/placeholder.h) for lookups, reads and listings.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"

#include <errno.h>
#include <fcntl.h>

/* A file that we may not read gives nobody its bytes either. Returns 1, 0, or -1 with errno. */
static int
read_placeholder(int directory, const char *name, const struct stat *found,
    struct placeholder *into)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    const int fd = name ? disk->openat(directory, name, flags, 0) : directory;
    char file[PLACEHOLDER_BYTES];
    struct stat opened = *found;
    ssize_t got;
    int error;

    if (fd < 0)
        return errno == EACCES || errno == ENOENT ? 0 : -1;
    got = name && disk->stat(fd, &opened) != 0 ? -1 : disk_read_all(fd, file, sizeof file, 0);
    error = errno;
    if (name)
        disk->close(fd);
    errno = error;
    if (got < 0)
        return -1;
    return opened.st_ino == found->st_ino &&
        placeholder_unpack(into, (struct view){ file, (size_t) got });
}

int
local_describe(const struct backend *self, int directory, const char *name,
    const struct stat *found, struct entry *entry, struct placeholder *placeholder)
{
    struct placeholder read = { .size = 0 };
    const int is_placeholder = S_ISREG(found->st_mode) && found->st_size == PLACEHOLDER_BYTES
        ? read_placeholder(directory, name, found, &read)
        : 0;
    const int error = errno;

    if (is_placeholder > 0 && !self->is_primary) {
        errno = ENOENT;
        return -1;
    }
    *entry = entry_of(self, found);
    if (placeholder)
        *placeholder = read;
    if (is_placeholder > 0) {
        entry->is_placeholder = true;
        entry->size = read.size;
        entry->holes = 0; /* a copy of the content needs all its space */
    }
    errno = error;
    /* A bad sector fails a read, but ends no listing. */
    return is_placeholder < 0 && !name ? -1 : 0;
}

enum outcome
local_refuse_placeholder(const struct backend *self, const char *path, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "%s: %s is only a placeholder; the content is in its watched folder, and on the backups",
        self->name, path_excerpt(path).text);
}
