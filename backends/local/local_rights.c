/*
 * local_rights - directories without write permission for the owner, as in a module cache (mode
 * 0555).
 *
 * A server that is not root owns these directories and must still write to them. So the server adds
 * the owner's write permission while writing. The set-user-id bit has no meaning on a directory;
 * here the bit marks the permission as "lent":
 *
 *     dr-xr-xr-x ── directory_lend ──▶ drwsr-xr-x ── directory_restore ──▶ dr-xr-xr-x
 *
 * mode_of reports 0555 the whole time, also after a crash in between.
 */
#include "backends/local/local_internal.h"

#include <fcntl.h>

mode_t
mode_of(const struct stat *found)
{
    const bool is_lent = S_ISDIR(found->st_mode) && (found->st_mode & S_ISUID);

    return found->st_mode & MODE_MASK & ~(is_lent ? (mode_t) S_IWUSR : 0);
}

/* Add the owner's write permission. A directory of another user keeps its permissions. */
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
