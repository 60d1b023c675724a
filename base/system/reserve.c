#include "base/system/reserve.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#define IN_WORKSPACE "%s/.knarr/reserve.%d"
#define IN_PRIMARY INTERNAL_PREFIX "-reserve.%d"

enum { FILES = 8, FILE_BYTES = 256 << 10, PARTS = 64 /* of a small primary */ };

static void
remove_file(int directory, char *take_path)
{
    disk->unlinkat(directory, take_path, 0);
    free(take_path);
}

void
reserve_free(const char *workspace, int primary)
{
    for (int i = 0; i < FILES; i++) {
        remove_file(AT_FDCWD, memory_print(IN_WORKSPACE, workspace, i));
        if (primary >= 0)
            remove_file(primary, memory_print(IN_PRIMARY, i));
    }
}

static void
create_file(int directory, char *take_path, uint64_t bytes)
{
    const int fd =
        disk->openat(directory, take_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    if (fd >= 0) {
        disk->allocate(fd, 0, (off_t) bytes);
        disk->close(fd);
    }
    free(take_path);
}

static bool
is_on_other_disk(const char *workspace, int primary)
{
    char *path = memory_print("%s/.knarr", workspace);
    const int fd = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    struct stat one, other;
    const bool is_other = fd >= 0 && disk->stat(fd, &one) == 0 &&
        disk->stat(primary, &other) == 0 && one.st_dev != other.st_dev;

    if (fd >= 0)
        disk->close(fd);
    free(path);
    return is_other;
}

void
reserve_take(const char *workspace, int primary)
{
    struct statvfs space;

    for (int i = 0; i < FILES; i++)
        create_file(AT_FDCWD, memory_print(IN_WORKSPACE, workspace, i), FILE_BYTES);
    if (primary < 0 || !is_on_other_disk(workspace, primary) || disk->space(primary, &space) != 0)
        return;
    for (int i = 0; i < FILES; i++)
        create_file(primary, memory_print(IN_PRIMARY, i),
            MIN(FILE_BYTES, (uint64_t) space.f_blocks * space.f_frsize / PARTS / FILES));
}
