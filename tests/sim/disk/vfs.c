#include "tests/sim/disk/vfs.h"

#include "base/disk.h"
#include "tests/sim/runtime/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

enum { PATH_BYTES = 512, JULIAN_EPOCH_DAYS_TENTHS = 24405875, DAY_MS = 86400000 };

struct file {
    sqlite3_file base;
    int fd;
    bool has_new_name; /* the name is not yet durable */
    char path[PATH_BYTES];
};

static struct random *chance;

static struct file *
of(sqlite3_file *base)
{
    return (struct file *) (void *) base;
}

static int
sync_directory(const char *path)
{
    const char *slash = strrchr(path, '/');
    char directory[PATH_BYTES];
    int fd, failed;

    snprintf(directory, sizeof directory, "%.*s", (int) (slash - path), path);
    fd = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY, 0);
    if (fd < 0)
        return SQLITE_IOERR_DIR_FSYNC;
    failed = disk->sync(fd);
    disk->close(fd);
    return failed ? SQLITE_IOERR_DIR_FSYNC : SQLITE_OK;
}

/* ---- files ------------------------------------------------------------------------------- */

static int
file_close(sqlite3_file *base)
{
    return disk->close(of(base)->fd) == 0 ? SQLITE_OK : SQLITE_IOERR_CLOSE;
}

static int
file_read(sqlite3_file *base, void *into, int bytes, sqlite3_int64 offset)
{
    const ssize_t got = disk_read_all(of(base)->fd, into, (size_t) bytes, offset);

    if (got < 0)
        return SQLITE_IOERR_READ;
    memset((char *) into + got, 0, (size_t) (bytes - got));
    return got == bytes ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

static int
file_write(sqlite3_file *base, const void *from, int bytes, sqlite3_int64 offset)
{
    if (disk_write_all(of(base)->fd, from, (size_t) bytes, offset) == 0)
        return SQLITE_OK;
    return errno == ENOSPC ? SQLITE_FULL : SQLITE_IOERR_WRITE;
}

static int
file_truncate(sqlite3_file *base, sqlite3_int64 bytes)
{
    return disk->truncate(of(base)->fd, bytes) == 0 ? SQLITE_OK : SQLITE_IOERR_TRUNCATE;
}

static int
file_sync(sqlite3_file *base, int flags)
{
    struct file *self = of(base);

    (void) flags;
    if (disk->datasync(self->fd) != 0)
        return SQLITE_IOERR_FSYNC;
    if (self->has_new_name && sync_directory(self->path) != SQLITE_OK)
        return SQLITE_IOERR_DIR_FSYNC;
    self->has_new_name = false;
    return SQLITE_OK;
}

static int
file_size(sqlite3_file *base, sqlite3_int64 *size)
{
    struct stat found;

    if (disk->stat(of(base)->fd, &found) != 0)
        return SQLITE_IOERR_FSTAT;
    *size = found.st_size;
    return SQLITE_OK;
}

/* Do nothing.  The lock of the workspace already ensures exclusive access. */
static int
file_lock(sqlite3_file *base, int level)
{
    (void) base, (void) level;
    return SQLITE_OK;
}

static int
file_is_locked(sqlite3_file *base, int *is_locked)
{
    (void) base;
    *is_locked = 0;
    return SQLITE_OK;
}

static int
file_control(sqlite3_file *base, int operation, void *arg)
{
    (void) base, (void) operation, (void) arg;
    return SQLITE_NOTFOUND;
}

static int
file_sector_size(sqlite3_file *base)
{
    (void) base;
    return 4096;
}

static int
file_traits(sqlite3_file *base)
{
    (void) base;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_lock,
    .xCheckReservedLock = file_is_locked,
    .xFileControl = file_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_traits,
};

/* ---- names ------------------------------------------------------------------------------- */

static bool
exists(const char *path)
{
    struct stat found;

    return disk->statat(AT_FDCWD, path, &found) == 0;
}

static int
vfs_open(sqlite3_vfs *vfs, const char *path, sqlite3_file *base, int flags, int *out_flags)
{
    const int journals = SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_SUPER_JOURNAL | SQLITE_OPEN_WAL;
    struct file *self = of(base);

    (void) vfs;
    base->pMethods = NULL;
    if (!path || strlen(path) >= PATH_BYTES)
        return SQLITE_CANTOPEN;
    strcpy(self->path, path);
    self->has_new_name = (flags & journals) && !exists(path);
    self->fd =
        disk->openat(AT_FDCWD, path, O_RDWR | (flags & SQLITE_OPEN_CREATE ? O_CREAT : 0), 0600);
    if (self->fd < 0)
        return SQLITE_CANTOPEN;
    base->pMethods = &methods;
    if (out_flags)
        *out_flags = flags;
    return SQLITE_OK;
}

static int
vfs_delete(sqlite3_vfs *vfs, const char *path, int syncs)
{
    (void) vfs;
    if (disk->unlinkat(AT_FDCWD, path, 0) != 0)
        return errno == ENOENT ? SQLITE_IOERR_DELETE_NOENT : SQLITE_IOERR_DELETE;
    return syncs ? sync_directory(path) : SQLITE_OK;
}

static int
vfs_access(sqlite3_vfs *vfs, const char *path, int flags, int *is_there)
{
    struct stat found;

    (void) vfs;
    *is_there = disk->statat(AT_FDCWD, path, &found) == 0 &&
        (flags != SQLITE_ACCESS_EXISTS || found.st_size > 0);
    return SQLITE_OK;
}

static int
vfs_full_path(sqlite3_vfs *vfs, const char *path, int capacity, char *into)
{
    (void) vfs;
    return snprintf(into, (size_t) capacity, "%s", path) < capacity ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int
vfs_random(sqlite3_vfs *vfs, int bytes, char *into)
{
    (void) vfs;
    for (int i = 0; i < bytes; i++)
        into[i] = (char) random_next(chance);
    return bytes;
}

static int
vfs_sleep(sqlite3_vfs *vfs, int us)
{
    (void) vfs;
    sim_clock()->ahead_ns += (uint64_t) us * 1000;
    return us;
}

static int
vfs_time(sqlite3_vfs *vfs, sqlite3_int64 *ms)
{
    (void) vfs;
    *ms = (sqlite3_int64) JULIAN_EPOCH_DAYS_TENTHS * (DAY_MS / 10) +
        (sqlite3_int64) (sim_wall_ns() / 1000000);
    return SQLITE_OK;
}

static int
vfs_days(sqlite3_vfs *vfs, double *days)
{
    sqlite3_int64 ms;

    vfs_time(vfs, &ms);
    *days = (double) ms / (double) DAY_MS;
    return SQLITE_OK;
}

static int
vfs_error(sqlite3_vfs *vfs, int capacity, char *into)
{
    (void) vfs, (void) capacity, (void) into;
    return errno;
}

void
sim_vfs_use(struct random *random)
{
    static sqlite3_vfs vfs = {
        .iVersion = 2,
        .szOsFile = sizeof(struct file),
        .mxPathname = PATH_BYTES,
        .zName = "simulated",
        .xOpen = vfs_open,
        .xDelete = vfs_delete,
        .xAccess = vfs_access,
        .xFullPathname = vfs_full_path,
        .xRandomness = vfs_random,
        .xSleep = vfs_sleep,
        .xCurrentTime = vfs_days,
        .xGetLastError = vfs_error,
        .xCurrentTimeInt64 = vfs_time,
    };

    chance = random;
    sqlite3_config(SQLITE_CONFIG_SINGLETHREAD); /* a world has one thread */
    sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
    sqlite3_vfs_register(&vfs, 1);
}
