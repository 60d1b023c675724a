/*
 * Directories that their owner may not write to, such as those of a module cache (mode 0555).
 *
 * A server that is not root is their owner, and has to write there all the same.  So for as
 * long as it does, the directory has the owner's right to write, and the set-user-id bit,
 * which means nothing on a directory, says that the right is only lent:
 *
 *     dr-xr-xr-x ── directory_lend ──▶ drwsr-xr-x ── directory_restore ──▶ dr-xr-xr-x
 *
 * Whoever asks for the mode hears 0555 all the time (mode_of), also after a crash in between.
 */
#include "backends/local_internal.h"

#include <fcntl.h>

mode_t
mode_of(const struct stat *found)
{
    const bool is_lent = S_ISDIR(found->st_mode) && (found->st_mode & S_ISUID);

    return found->st_mode & MODE_MASK & ~(is_lent ? (mode_t) S_IWUSR : 0);
}

/* Where it is somebody else's directory, nothing changes, and the rights there decide. */
void
directory_lend(int fd)
{
    struct stat found;

    if (disk->stat(fd, &found) == 0 && S_ISDIR(found.st_mode) && !(found.st_mode & S_IWUSR))
        disk->chmod(fd, (found.st_mode & MODE_MASK) | S_IWUSR | S_ISUID);
}

void
directory_restore(int fd)
{
    struct stat found;

    if (disk->stat(fd, &found) == 0 && S_ISDIR(found.st_mode) && (found.st_mode & S_ISUID))
        disk->chmod(fd, mode_of(&found));
}

void
directory_at(int dir, const char *name, void (*act)(int fd))
{
    const int fd = disk->openat(dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);

    if (fd < 0)
        return;
    act(fd);
    disk->close(fd);
}
