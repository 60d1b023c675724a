#ifndef BASE_DISK_H
#define BASE_DISK_H

/*
 * disk - the layer through which knarr makes all system calls on files, so that tests can inject
 * faults and simulate a disk. You write disk->openat() instead of openat().
 *
 * `disk` points to a table of calls. Their meaning, results and errno are those of the system calls
 * with the same names. Three tables exist: the real system calls, a table that counts calls and
 * injects faults (test builds, base/fault/disk_fault.h), and the table of the simulator. No other
 * code opens, writes, syncs or renames files.
 *
 * openat() stays below its directory (openat2 with RESOLVE_BENEATH and RESOLVE_NO_SYMLINKS): "..",
 * absolute paths and symbolic links cannot leave the directory. With AT_FDCWD, the path is trusted.
 * The other *at calls take such a directory and a name without slashes.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/types.h>
#include <sys/uio.h>

/* Start to write bytes to the disk; also wait for the end; also drop the bytes from the cache. */
enum writeout { WRITEOUT_START, WRITEOUT_WAIT, WRITEOUT_DROP };

struct disk {
    int (*openat)(int dir, const char *path, int flags, mode_t mode);
    int (*close)(int fd);
    ssize_t (*pread)(int fd, void *into, size_t bytes, off_t offset);
    ssize_t (*pwrite)(int fd, const void *from, size_t bytes, off_t offset);
    ssize_t (*pwritev)(int fd, const struct iovec *from, int count, off_t offset);
    ssize_t (*copy)(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes);
    /* Let the empty file `to` share all blocks of `from` (a reflink). Never copies. May be NULL. */
    int (*clone)(int from, int to);
    /* The same for whole blocks at the same offset in both files; `to` may grow. May be NULL. */
    int (*clone_range)(int from, int to, off_t offset, size_t bytes);
    int (*truncate)(int fd, off_t bytes);
    int (*allocate)(int fd, off_t offset, off_t bytes);                /* fallocate, mode 0 */
    int (*writeout)(int fd, off_t offset, off_t bytes, enum writeout); /* makes nothing durable */
    /* Drop the file's clean pages from the kernel's cache. Waits for no write. May be NULL. */
    void (*drop_cache)(int fd);
    int (*datasync)(int fd);
    int (*sync)(int fd);
    int (*syncfs)(int fd);
    int (*stat)(int fd, struct stat *);
    int (*statat)(int dir, const char *name, struct stat *); /* does not follow a symbolic link */
    int (*mkdirat)(int dir, const char *name, mode_t mode);
    int (*renameat)(int from_dir, const char *from, int to_dir, const char *to);
    /* If `from` is "", from_dir is the file itself. */
    int (*linkat)(int from_dir, const char *from, int to_dir, const char *to);
    /* Is O_TMPFILE with linkat() known to work well on this file system? NULL: never. */
    bool (*has_unnamed)(int dir);
    /*
     * May this descriptor stay open for a later sync? Descriptors must be plenty, and the file
     * system must allow the rename and the removal of an open file without a trace. NULL: never.
     */
    bool (*may_hold)(int fd);
    /* The type of the file system, as in statfs(); 0: unknown. NULL: always unknown. */
    unsigned long (*type)(int fd);
    int (*unlinkat)(int dir, const char *name, int flags);
    int (*chmod)(int fd, mode_t mode); /* also with O_PATH */
    int (*utimens)(int fd, const struct timespec times[2]);
    ssize_t (*getxattr)(int fd, const char *name, void *into, size_t capacity);
    int (*setxattr)(int fd, const char *name, const void *from, size_t bytes);
    int (*space)(int fd, struct statvfs *);
    int (
        *lock)(int fd, int how); /* flock() without waiting: LOCK_EX, LOCK_SH, LOCK_UN; DISK_MARK */
    /*
     * List the names in an open directory, unsorted, without "." and "..". Returns 1 and the next
     * name, 0 at the end, -1 with errno. Start with *stream NULL. The end of the list or list_end()
     * frees the stream. The caller keeps the directory's fd.
     */
    int (*list)(int dir, void **stream, const char **name, unsigned char *type);
    void (*list_end)(void **stream);
};

/*
 * A mark tells other processes that a file is being changed. Unlike a flock(), a mark can be tested
 * without being taken, so a reader never disturbs the writer. The mark ends when the fd is closed.
 */
enum { DISK_MARK = 1 << 10 };
bool disk_is_marked(int fd);

/* Return true if files on this kind of file system can share blocks. */
bool disk_may_clone(int fd);
/* Return true if it can compress them. */
bool disk_may_compress(int fd);
/* Return true if it waits for the disk to give an unnamed file (O_TMPFILE) its name. */
bool disk_links_slowly(int fd);
/*
 * Return true for one of Linux's own local file systems. With FUSE, a share or FAT, an open file may
 * not be removable, and syncfs() may end before the disk has the data.
 */
bool disk_is_native(int fd);
/* Return true if syncfs() may succeed without any effect: on FUSE, SMB and 9p. */
bool disk_ignores_syncfs(int fd);
/* Return true if fsync() has no effect unless the file is open for writing: on SMB. */
bool disk_syncs_only_writers(int fd);
/* Return false on FAT and exFAT, which write a hole as zeros. */
bool disk_keeps_holes(int fd);

extern const struct disk *disk;
extern const struct disk disk_real;

#ifdef KNARR_FAULT_POINTS
/*
 * A test build records which function calls a sync, so that a test can leave out a single sync
 * (base/fault/fault.h: site=).
 */
#include <unistd.h> /* declares functions with these names */
extern _Thread_local const char *disk_site;
#define datasync(fd) datasync((disk_site = __func__, (fd)))
#define sync(fd) sync((disk_site = __func__, (fd)))
#define syncfs(fd) syncfs((disk_site = __func__, (fd)))
#endif

/*
 * Rename, and check an error: some file systems, mostly network file systems, report EIO after a
 * successful rename. The rename succeeded if the old name is gone and the new name exists.
 */
int disk_rename(int from_dir, const char *from, int to_dir, const char *to);

/* The same for the removal of a file. */
int disk_unlink(int dir, const char *name);

/* Write all bytes, or fail. These functions continue after EINTR and after short writes. */
int disk_write_all(int fd, const void *from, size_t bytes, off_t offset);
int disk_writev_all(int fd, struct iovec *from, int count, off_t offset); /* changes `from` */
/*
 * Like disk_write_all, for a file without content from `offset` on. Aligned blocks of
 * DISK_HOLE_BYTES zeros become holes. The first hole releases space that was reserved after it.
 */
enum { DISK_HOLE_BYTES = 64 << 10 };
int disk_append_sparse(int fd, const void *from, size_t bytes, off_t offset);
/* Count the bytes in an open file's holes that disk_append_sparse() would keep as holes. */
uint64_t disk_count_holes(int fd);
/* Return true if the file has exactly these bytes at the offset. False also after an error. */
bool disk_has_bytes(int fd, const void *bytes, size_t length, off_t offset);
/*
 * Like disk_write_all, but skip blocks that the file already has. So holes stay holes, and shared
 * blocks stay shared. `only_zeros`: compare only blocks of zeros, which saves reading the file.
 */
int disk_write_changed(int fd, const void *from, size_t bytes, off_t offset, bool only_zeros);
/* Read all bytes. The result is short only at the end of the file. */
ssize_t disk_read_all(int fd, void *into, size_t bytes, off_t offset);

/*
 * Small files, by a trusted path. These functions fail with errno.
 */

/* Return up to `most_bytes` and a NUL, on the heap; or NULL. `length` may be NULL. */
char *disk_read_file(const char *path, size_t most_bytes, size_t *length);
/* Replace or create a file with the mode 0600, atomically and durably. Uses the name PATH.new. */
bool disk_replace_file(const char *path, const void *from, size_t bytes);
/* Make the creation, rename or removal of `path` durable. */
bool disk_sync_parent(const char *path);
/*
 * Sync the file system of an open directory. If it ignores syncfs(), that covers only names,
 * directories and links, by a temporary file in the directory. Sync each file's content yourself.
 */
bool disk_sync_file_system(int dir);

/*
 * Set an extended attribute, also of a file without write permission. Returns 0, or the error of
 * the attribute, or -1 with errno if the file has lost its mode.
 */
int disk_write_xattr(int fd, const char *name, const void *from, size_t bytes);

/* A time of a file in ns since 1970, to detect a change. For a date, see base/mtime.h. */
static inline uint64_t
disk_ns(const struct timespec *time)
{
    return (uint64_t) time->tv_sec * 1000000000 + (uint64_t) time->tv_nsec;
}

#endif
