#include "base/system/mount.h"

#include <fcntl.h>
#include <stddef.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

bool
mount_is_read_only(const char *path)
{
    struct statvfs found;

    return statvfs(path, &found) == 0 && (found.f_flag & ST_RDONLY);
}

const char *
mount_obstacle(const char *file)
{
    struct statx found;

    if (statx(AT_FDCWD, file, 0, 0, &found) == 0 && (found.stx_attributes & STATX_ATTR_MOUNT_ROOT))
        return "it is mounted as a single file";
    return mount_is_read_only(file) ? "it is on a read-only mount" : NULL;
}
