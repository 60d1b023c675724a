#include "base/sums/blocks.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    TO_OPEN = O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC,
    NAME_BYTES = 17,
};

static const char *
name_table(uint64_t inode, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%" PRIx64, inode);
    return name;
}

static int
open_directory(int root)
{
    return disk->openat(root, BLOCKS_DIRECTORY, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
}

static int
open_table(struct blocks blocks, int flags)
{
    int dir = open_directory(blocks.root), fd;
    char name[NAME_BYTES];

    if (dir < 0 && (flags & O_CREAT)) {
        disk->mkdirat(blocks.root, BLOCKS_DIRECTORY, S_IRWXU);
        dir = open_directory(blocks.root);
    }
    if (dir < 0)
        return -1;
    fd = disk->openat(dir, name_table(blocks.inode, name), flags | TO_OPEN,
        flags & O_CREAT ? S_IRUSR | S_IWUSR : 0);
    disk->close(dir);
    return fd;
}

bool
blocks_load(struct blocks blocks, uint32_t *hashes)
{
    const size_t length = blocks.count * sizeof *hashes;
    const int fd = open_table(blocks, O_RDONLY);
    ssize_t got;

    if (fd < 0)
        return false;
    got = disk_read_all(fd, hashes, length, (off_t) (blocks.first * sizeof *hashes));
    disk->close(fd);
    if (got != (ssize_t) length)
        return false;
    for (size_t i = 0; i < blocks.count; i++)
        hashes[i] = le32toh(hashes[i]);
    return true;
}

void
blocks_store(struct blocks blocks, const uint32_t *hashes)
{
    const size_t length = blocks.count * sizeof *hashes;
    const int fd = length > 0 ? open_table(blocks, O_WRONLY | O_CREAT) : -1;
    struct stat found;

    if (fd < 0)
        return;
    AUTO_FREE uint32_t *little = memory_resize(nullptr, length);

    for (size_t i = 0; i < blocks.count; i++)
        little[i] = htole32(hashes[i]);
    if (disk->stat(fd, &found) == 0 && found.st_nlink == 1) /* else it may be somebody's file */
        disk_write_all(fd, little, length, (off_t) (blocks.first * sizeof *hashes));
    disk->close(fd);
}

void
blocks_release(int root, int dir, const char *name)
{
    const int error = errno;
    char table[NAME_BYTES];
    struct stat found;
    const bool is_last_name = disk->statat(dir, name, &found) == 0 && S_ISREG(found.st_mode) &&
        found.st_nlink == 1 && (uint64_t) found.st_size > BLOCKS_FILE_BYTES;
    const int tables = is_last_name ? open_directory(root) : -1;

    if (tables >= 0) {
        disk->unlinkat(tables, name_table(found.st_ino, table), 0);
        disk->close(tables);
    }
    errno = error;
}
