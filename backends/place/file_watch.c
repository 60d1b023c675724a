#include "backends/place/file_watch.h"

#include "base/disk.h"
#include "base/memory.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

enum {
    TO_HOLD = O_PATH,
    TO_CHECK = O_RDONLY | O_NONBLOCK | O_NOCTTY, /* O_PATH also succeeds on a dead file system */
};

/* Open the file, and describe it. Returns the fd, or -1. */
static int
open_and_stat(int directory, const char *path, int flags, struct stat *found)
{
    const int fd = disk->openat(directory, path + 1, flags | O_NOFOLLOW | O_CLOEXEC, 0);

    if (fd < 0 || disk->stat(fd, found) == 0)
        return fd;
    disk->close(fd);
    return -1;
}

bool
file_watch_start(struct file_watch *self, int directory, const char *path)
{
    const int fd = directory < 0 ? -1 : open_and_stat(directory, path, TO_HOLD, &self->known);

    file_watch_stop(self); /* only now: the same file must stay in the cache */
    if (fd < 0)
        return false;
    self->path = memory_copy(path, strlen(path));
    self->directory = directory;
    self->fd = fd;
    return true;
}

void
file_watch_stop(struct file_watch *self)
{
    if (self->path)
        disk->close(self->fd);
    free(self->path);
    self->path = NULL;
}

static bool
is_same_version(const struct stat *one, const struct stat *other)
{
    return one->st_ino == other->st_ino && one->st_size == other->st_size &&
        disk_ns(&one->st_ctim) == disk_ns(&other->st_ctim);
}

enum file_state
file_watch_state(const struct file_watch *self)
{
    struct stat found;
    int fd;

    if (!self->path)
        return FILE_UNWATCHED;
    fd = open_and_stat(self->directory, self->path, TO_CHECK, &found);
    if (fd < 0)
        return FILE_CHANGED;
    disk->close(fd);
    return is_same_version(&self->known, &found) ? FILE_UNCHANGED : FILE_CHANGED;
}
