#include "base/disk.h"

#include "base/memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

enum {
    COPY_CHUNK_BYTES = 64 << 10,
    HELD_SHARE = 4, /* no file waits for its sync if this part of the descriptors is in use */
    ZFS_MAGIC = 0x2fc12fc1,
    /* openat2 fails with EAGAIN during a concurrent rename of a directory in the path */
    OPEN_TRIES = 64,
};

/*
 * Open a path below `dir`, without following links. Without openat2 (old kernel, sandbox), the call
 * fails with ENOSYS. A fallback to openat() would lose the protection against symbolic links.
 */
static int
open_beneath(int dir, const char *path, int flags, mode_t mode)
{
    const int is_creating = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;
    struct open_how how = {
        .flags = (unsigned) flags | O_CLOEXEC,
        .mode = is_creating ? mode : 0,
        .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS,
    };

    for (int tries = 1;; tries++) {
        const int fd = (int) syscall(SYS_openat2, dir, path, &how, sizeof how);

        if (fd >= 0 || errno != EAGAIN || tries == OPEN_TRIES)
            return fd;
    }
}

static int
real_openat(int dir, const char *path, int flags, mode_t mode)
{
    if (dir == AT_FDCWD)
        return openat(dir, path, flags | O_CLOEXEC, mode);
    return open_beneath(dir, path, flags, mode);
}

/*
 * Like pread(), but a large read that starts in a hole gets its zeros without the kernel, which would
 * fill its cache with them. Such a read moves the file's position.
 */
static ssize_t
real_pread(int fd, void *into, size_t bytes, off_t offset)
{
    struct stat found;
    off_t data = offset;

    if (bytes >= DISK_HOLE_BYTES && fstat(fd, &found) == 0 &&
        found.st_blocks * 512 + DISK_HOLE_BYTES <= found.st_size) {
        data = lseek(fd, offset, SEEK_DATA);
        if (data < 0 && errno == ENXIO)
            data = found.st_size;
    }
    if (data <= offset)
        return pread(fd, into, bytes, offset);
    if ((uint64_t) (data - offset) < bytes)
        bytes = (size_t) (data - offset);
    memset(into, 0, bytes);
    return (ssize_t) bytes;
}

/* Copy one chunk through memory, for two files between which the kernel cannot copy. */
static ssize_t
copy_by_hand(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes)
{
    char chunk[COPY_CHUNK_BYTES];
    const size_t wanted = bytes < sizeof chunk ? bytes : sizeof chunk;
    const ssize_t got =
        from_offset ? pread(from, chunk, wanted, *from_offset) : read(from, chunk, wanted);
    ssize_t put;

    if (got <= 0)
        return got;
    put = to_offset ? pwrite(to, chunk, (size_t) got, *to_offset) : write(to, chunk, (size_t) got);
    if (put < 0)
        return -1;
    if (from_offset)
        *from_offset += put;
    else if (put < got && lseek(from, put - got, SEEK_CUR) < 0)
        return -1;
    if (to_offset)
        *to_offset += put;
    return put;
}

static ssize_t
real_copy(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes)
{
    const ssize_t copied = copy_file_range(from, from_offset, to, to_offset, bytes, 0);

    if (copied >= 0)
        return copied;
    if (errno != EXDEV && errno != ENOSYS && errno != EINVAL && errno != EOPNOTSUPP)
        return -1;
    return copy_by_hand(from, from_offset, to, to_offset, bytes);
}

static int
real_clone(int from, int to)
{
    return ioctl(to, FICLONE, from);
}

static int
real_clone_range(int from, int to, off_t offset, size_t bytes)
{
    const struct file_clone_range range = { from, (uint64_t) offset, bytes, (uint64_t) offset };

    return ioctl(to, FICLONERANGE, &range);
}

static int
real_allocate(int fd, off_t offset, off_t bytes)
{
    return fallocate(fd, 0, offset, bytes);
}

static int
real_writeout(int fd, off_t offset, off_t bytes, enum writeout how)
{
    const unsigned flags =
        how == WRITEOUT_START ? SYNC_FILE_RANGE_WRITE : SYNC_FILE_RANGE_WRITE_AND_WAIT;
    const int failed = sync_file_range(fd, offset, bytes, flags);

    if (!failed && how == WRITEOUT_DROP)
        posix_fadvise(fd, offset, bytes, POSIX_FADV_DONTNEED);
    return failed && errno == ENOSYS ? 0 : failed; /* only a hint: a later sync writes the data */
}

static void
real_drop_cache(int fd)
{
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
}

static int
real_statat(int dir, const char *name, struct stat *found)
{
    return fstatat(dir, name, found, AT_SYMLINK_NOFOLLOW);
}

/* Set the mode. fchmod() fails for O_PATH descriptors; /proc also works for unreadable files. */
static int
real_chmod(int fd, mode_t mode)
{
    const int failed = fchmod(fd, mode);
    char path[32];

    if (!failed || errno != EBADF)
        return failed;
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return chmod(path, mode);
}

static int
real_setxattr(int fd, const char *name, const void *from, size_t bytes)
{
    return fsetxattr(fd, name, from, bytes, 0);
}

/* Link a file; an unnamed file through /proc if AT_EMPTY_PATH is forbidden (before Linux 6.10). */
static int
real_linkat(int from_dir, const char *from, int to_dir, const char *to)
{
    const int failed = linkat(from_dir, from, to_dir, to, *from ? 0 : AT_EMPTY_PATH);
    char path[32];

    if (!failed || *from || errno != ENOENT)
        return failed;
    snprintf(path, sizeof path, "/proc/self/fd/%d", from_dir);
    return linkat(AT_FDCWD, path, to_dir, to, AT_SYMLINK_FOLLOW);
}

/*
 * Return true if unnamed files work well here. Not ZFS, where such a link waits for the disk, and
 * no file system whose close() can fail.
 */
static bool
real_has_unnamed(int dir)
{
    struct statfs found;

    return fstatfs(dir, &found) == 0 &&
        (found.f_type == EXT4_SUPER_MAGIC || found.f_type == XFS_SUPER_MAGIC ||
            found.f_type == TMPFS_MAGIC);
}

static unsigned long
type_of(int fd)
{
    struct statfs found;

    return fstatfs(fd, &found) == 0 ? (uint32_t) found.f_type : 0;
}

bool
disk_syncs_only_writers(int fd)
{
    const unsigned long cifs = 0xff534d42, smb2 = 0xfe534d42;
    const unsigned long type = disk->type ? disk->type(fd) : 0;

    return type == cifs || type == smb2;
}

/* NFS has no such call either, but its client commits each file that it writes out. */
bool
disk_ignores_syncfs(int fd)
{
    const unsigned long fuse = 0x65735546;
    const unsigned long type = disk->type ? disk->type(fd) : 0;

    return type == fuse || type == V9FS_MAGIC || disk_syncs_only_writers(fd);
}

static bool
copies_on_write(unsigned long type)
{
    const unsigned long bcachefs = 0xca451a4e;

    return type == BTRFS_SUPER_MAGIC || type == bcachefs || type == ZFS_MAGIC;
}

bool
disk_may_clone(int fd)
{
    const unsigned long type = type_of(fd);

    return type == XFS_SUPER_MAGIC || copies_on_write(type);
}

bool
disk_may_compress(int fd)
{
    return copies_on_write(type_of(fd));
}

bool
disk_keeps_holes(int fd)
{
    const unsigned long exfat = 0x2011bab0;
    const unsigned long type = type_of(fd);

    return type != MSDOS_SUPER_MAGIC && type != exfat;
}

bool
disk_links_slowly(int fd)
{
    return type_of(fd) == ZFS_MAGIC;
}

bool
disk_is_native(int fd)
{
    static const uint32_t types[] = { EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC,
        F2FS_SUPER_MAGIC, ZFS_MAGIC, OVERLAYFS_SUPER_MAGIC, TMPFS_MAGIC };
    const unsigned long type = type_of(fd);

    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        if (type == types[i])
            return true;
    return false;
}

/* A new descriptor has the lowest free number, so the number shows how many are in use. */
static bool
real_may_hold(int fd)
{
    struct rlimit limit;

    return getrlimit(RLIMIT_NOFILE, &limit) == 0 && (rlim_t) fd < limit.rlim_cur / HELD_SHARE &&
        disk_is_native(fd);
}

static int
real_lock(int fd, int how)
{
    if (how == DISK_MARK)
        return fcntl(fd, F_OFD_SETLK, &(struct flock){ .l_type = F_WRLCK });
    return flock(fd, how | LOCK_NB);
}

bool
disk_is_marked(int fd)
{
    struct flock mark = { .l_type = F_RDLCK };

    return fcntl(fd, F_OFD_GETLK, &mark) == 0 && mark.l_type != F_UNLCK;
}

static void
real_list_end(void **stream)
{
    const int saved_errno = errno;

    if (*stream)
        closedir(*stream);
    *stream = NULL;
    errno = saved_errno;
}

/*
 * Open a directory for a listing. The stream has its own open file description. With dup(), two
 * listings of a directory would share a read position.
 */
static DIR *
open_stream(int dir)
{
    const int fd = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream;

    if (fd < 0)
        return NULL;
    stream = fdopendir(fd);
    if (!stream)
        close(fd);
    return stream;
}

static int
real_list(int dir, void **stream, const char **name, unsigned char *type)
{
    const struct dirent *entry;

    if (!*stream)
        *stream = open_stream(dir);
    if (!*stream)
        return -1;
    do {
        errno = 0;
        entry = readdir(*stream);
    } while (entry && (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0));
    if (!entry) {
        const int result = errno ? -1 : 0;

        real_list_end(stream);
        return result;
    }
    *name = entry->d_name;
    *type = entry->d_type;
    return 1;
}

const struct disk disk_real = {
    .openat = real_openat,
    .close = close,
    .pread = real_pread,
    .pwrite = pwrite,
    .pwritev = pwritev,
    .copy = real_copy,
    .clone = real_clone,
    .clone_range = real_clone_range,
    .truncate = ftruncate,
    .allocate = real_allocate,
    .writeout = real_writeout,
    .drop_cache = real_drop_cache,
    .datasync = fdatasync,
    .sync = fsync,
    .syncfs = syncfs,
    .stat = fstat,
    .statat = real_statat,
    .mkdirat = mkdirat,
    .renameat = renameat,
    .linkat = real_linkat,
    .has_unnamed = real_has_unnamed,
    .may_hold = real_may_hold,
    .type = type_of,
    .unlinkat = unlinkat,
    .chmod = real_chmod,
    .utimens = futimens,
    .getxattr = fgetxattr,
    .setxattr = real_setxattr,
    .space = fstatvfs,
    .lock = real_lock,
    .list = real_list,
    .list_end = real_list_end,
};

const struct disk *disk = &disk_real;

int
disk_write_all(int fd, const void *from, size_t bytes, off_t offset)
{
    const char *at = from;

    while (bytes > 0) {
        const ssize_t put = disk->pwrite(fd, at, bytes, offset);

        if (put < 0 && errno == EINTR)
            continue;
        if (put == 0)
            errno = EIO; /* no progress and no errno */
        if (put <= 0)
            return -1;
        at += put;
        bytes -= (size_t) put;
        offset += put;
    }
    return 0;
}

/* Return the number of bytes up to the end of the block, but at most `bytes`. */
static size_t
rest_of_block(size_t bytes, off_t offset)
{
    const size_t to_border = DISK_HOLE_BYTES - (size_t) offset % DISK_HOLE_BYTES;

    return to_border < bytes ? to_border : bytes;
}

static bool
is_zero_block(const char *at, size_t bytes)
{
    return bytes == DISK_HOLE_BYTES && *at == 0 && memcmp(at, at + 1, bytes - 1) == 0;
}

/* The length of the leading blocks that are all holes, or all data. */
static size_t
measure_run(const char *at, size_t bytes, off_t offset, bool is_hole)
{
    size_t run = 0;

    while (run < bytes) {
        const size_t block = rest_of_block(bytes - run, offset + (off_t) run);

        if (is_zero_block(at + run, block) != is_hole)
            break;
        run += block;
    }
    return run;
}

/*
 * Write runs of data, and skip runs of zeros. If the file system cannot make the hole, the zeros
 * are written.
 */
int
disk_append_sparse(int fd, const void *from, size_t bytes, off_t offset)
{
    const char *at = from;

    while (bytes > 0) {
        const size_t hole = measure_run(at, bytes, offset, true);
        const size_t run = hole > 0 ? hole : measure_run(at, bytes, offset, false);
        const bool is_skipped = hole > 0 && disk->truncate(fd, offset) == 0 &&
            disk->truncate(fd, offset + (off_t) hole) == 0;

        if (!is_skipped && disk_write_all(fd, at, run, offset) != 0)
            return -1;
        at += run;
        bytes -= run;
        offset += (off_t) run;
    }
    return 0;
}

uint64_t
disk_count_holes(int fd)
{
    uint64_t blocks = 0;
    struct stat found;
    off_t position, hole, data = 0;

    if (fstat(fd, &found) != 0 || found.st_blocks * 512 >= found.st_size)
        return 0;
    position = lseek(fd, 0, SEEK_CUR);
    while ((hole = lseek(fd, data, SEEK_HOLE)) >= data && hole < found.st_size) {
        const off_t first = (hole + DISK_HOLE_BYTES - 1) / DISK_HOLE_BYTES;

        data = lseek(fd, hole, SEEK_DATA);
        if (data <= hole || data > found.st_size) /* no data follows, or the file has changed */
            data = found.st_size;
        if (data / DISK_HOLE_BYTES > first)
            blocks += (uint64_t) (data / DISK_HOLE_BYTES - first);
    }
    lseek(fd, position, SEEK_SET);
    return blocks * DISK_HOLE_BYTES;
}

bool
disk_has_bytes(int fd, const void *bytes, size_t length, off_t offset)
{
    char *found = memory_resize(NULL, DISK_HOLE_BYTES);
    bool is_equal = true;

    for (size_t done = 0, block; done < length && is_equal; done += block) {
        block = rest_of_block(length - done, offset + (off_t) done);
        is_equal = disk_read_all(fd, found, block, offset + (off_t) done) == (ssize_t) block &&
            memcmp(found, (const char *) bytes + done, block) == 0;
    }
    free(found);
    return is_equal;
}

int
disk_write_changed(int fd, const void *from, size_t bytes, off_t offset, bool only_zeros)
{
    const char *at = from;
    size_t begin = 0; /* of the changed blocks that are not written yet */

    for (size_t done = 0, block; done < bytes; done += block) {
        block = rest_of_block(bytes - done, offset + (off_t) done);
        if ((only_zeros && !is_zero_block(at + done, block)) ||
            !disk_has_bytes(fd, at + done, block, offset + (off_t) done))
            continue;
        if (disk_write_all(fd, at + begin, done - begin, offset + (off_t) begin) != 0)
            return -1;
        begin = done + block;
    }
    return disk_write_all(fd, at + begin, bytes - begin, offset + (off_t) begin);
}

/* Skip `bytes` written bytes, and empty parts. */
static void
advance(struct iovec **from, int *count, size_t bytes)
{
    while (*count > 0 && bytes >= (*from)->iov_len) {
        bytes -= (*from)->iov_len;
        (*from)++;
        (*count)--;
    }
    if (*count > 0) {
        (*from)->iov_base = (char *) (*from)->iov_base + bytes;
        (*from)->iov_len -= bytes;
    }
}

int
disk_writev_all(int fd, struct iovec *from, int count, off_t offset)
{
    advance(&from, &count, 0);
    while (count > 0) {
        const ssize_t put = disk->pwritev(fd, from, count < IOV_MAX ? count : IOV_MAX, offset);

        if (put < 0 && errno == EINTR)
            continue;
        if (put == 0)
            errno = EIO;
        if (put <= 0)
            return -1;
        advance(&from, &count, (size_t) put);
        offset += put;
    }
    return 0;
}

ssize_t
disk_read_all(int fd, void *into, size_t bytes, off_t offset)
{
    size_t have = 0;

    while (have < bytes) {
        const ssize_t got =
            disk->pread(fd, (char *) into + have, bytes - have, offset + (off_t) have);

        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return -1;
        if (got == 0)
            break;
        have += (size_t) got;
    }
    return (ssize_t) have;
}

/*
 * Set the attribute, if necessary with a temporary write permission. The kernel demands write
 * permission in the mode, even for a file that is open for writing.
 */
int
disk_write_xattr(int fd, const char *name, const void *from, size_t bytes)
{
    int error = disk->setxattr(fd, name, from, bytes) == 0 ? 0 : errno;
    struct stat found;

    if (error != EACCES || disk->stat(fd, &found) != 0 || (found.st_mode & S_IWUSR) ||
        disk->chmod(fd, (found.st_mode & ALLPERMS) | S_IWUSR) != 0)
        return error;
    error = disk->setxattr(fd, name, from, bytes) == 0 ? 0 : errno;
    return disk->chmod(fd, found.st_mode & ALLPERMS) == 0 ? error : -1;
}

int
disk_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    struct stat found;

    if (disk->renameat(from_dir, from, to_dir, to) == 0)
        return 0;
    if (errno != EIO)
        return -1;
    if (disk->statat(from_dir, from, &found) != 0 && errno == ENOENT &&
        disk->statat(to_dir, to, &found) == 0)
        return 0;
    errno = EIO;
    return -1;
}

int
disk_unlink(int dir, const char *name)
{
    struct stat found;

    if (disk->unlinkat(dir, name, 0) == 0)
        return 0;
    if (errno != EIO)
        return -1;
    if (disk->statat(dir, name, &found) != 0 && errno == ENOENT)
        return 0;
    errno = EIO;
    return -1;
}

/* ---- small files ----------------------------------------------------------------------------- */

static void
close_keeping_errno(int fd)
{
    const int error = errno;

    if (fd >= 0)
        disk->close(fd);
    errno = error;
}

char *
disk_read_file(const char *path, size_t most_bytes, size_t *length)
{
    /* With O_NONBLOCK, a FIFO fails instead of waiting for a writer. */
    const int fd = disk->openat(AT_FDCWD, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK, 0);
    char *content = fd < 0 ? NULL : memory_new(most_bytes + 1);
    const ssize_t got = fd < 0 ? -1 : disk_read_all(fd, content, most_bytes, 0);

    close_keeping_errno(fd);
    if (length)
        *length = got < 0 ? 0 : (size_t) got;
    if (got >= 0)
        return content;
    free(content);
    return NULL;
}

bool
disk_replace_file(const char *path, const void *from, size_t bytes)
{
    char *next = memory_print("%s.new", path);
    const int fd = disk->openat(AT_FDCWD, next, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    const bool is_replaced = fd >= 0 && disk_write_all(fd, from, bytes, 0) == 0 &&
        disk->sync(fd) == 0 && disk_rename(AT_FDCWD, next, AT_FDCWD, path) == 0 &&
        disk_sync_parent(path);

    close_keeping_errno(fd);
    free(next);
    return is_replaced;
}

bool
disk_sync_parent(const char *path)
{
    char *copy = memory_print("%s", path);
    const int fd = disk->openat(AT_FDCWD, dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const bool is_synced = fd >= 0 && disk->sync(fd) == 0;

    close_keeping_errno(fd);
    free(copy);
    return is_synced;
}

/*
 * Where syncfs has no effect, the sync of a directory often has none either. But the sync of a new
 * file makes ext4 or XFS behind the mount commit all earlier changes of names.
 */
bool
disk_sync_file_system(int dir)
{
    static const char name[] = ".knarr-tmp-sync";
    bool is_synced;
    int fd;

    if (!disk_ignores_syncfs(dir))
        return disk->syncfs(dir) == 0;
    if (disk->syncfs(dir) != 0 || (disk->sync(dir) != 0 && errno != EINVAL && errno != ENOTSUP))
        return false;
    disk->unlinkat(dir, name, 0); /* a crash may have left it */
    fd = disk->openat(dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    is_synced = fd >= 0 && disk->sync(fd) == 0;
    close_keeping_errno(fd);
    return is_synced && disk->unlinkat(dir, name, 0) == 0;
}
