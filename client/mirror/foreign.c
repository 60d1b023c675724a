#include "client/mirror/foreign.h"

#include "base/system/nofollow.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#include <unistd.h>

/* docs/reference/file-handling.md lists these, too. */
static const char *const remote_types[] = { "nfs", "nfs4", "cifs", "smb3", "afs", "ceph", "lustre",
    "fuse.sshfs", "fuse.rclone", "fuse.curlftpfs", "fuse.smbnetfs", "fuse.gvfsd-fuse",
    "fuse.kio-fuse", "fuse.ceph-fuse", "fuse.glusterfs", "fuse.juicefs", "fuse.s3fs", "fuse.s3ql",
    "fuse.gcsfuse", "fuse.google-drive-ocamlfuse", "fuse.onedriver" };

/* The type "fuseblk" is missing, because its program has a local disk to itself. */
static const char *const shared_types[] = { "fuse", "virtiofs", "9p", "vboxsf", "prl_fs", "drvfs",
    "gfs2", "ocfs2", "gpfs", "beegfs", "pvfs2", "coda" };

static bool
has_type(const struct mount *mount, const char *const *types, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(mount->type, types[i]) == 0)
            return true;
    return false;
}

static bool
is_remote(const struct mount *mount)
{
    return has_type(mount, remote_types, sizeof remote_types / sizeof *remote_types);
}

bool
foreign_is_mount(const struct mounts *mounts, const char *path)
{
    const struct mount *mount = mounts_find(mounts, path);

    return mount && strcmp(mount->point, path) == 0 && is_remote(mount);
}

bool
foreign_is_shared(const struct mounts *mounts, const char *path)
{
    const struct mount *mount = mounts_find(mounts, path);

    return mount &&
        (is_remote(mount) || strncmp(mount->type, "fuse.", strlen("fuse.")) == 0 ||
            has_type(mount, shared_types, sizeof shared_types / sizeof *shared_types));
}

bool
foreign_is_snapshot(int top_fd, const char *path)
{
    enum { SUBVOLUME_INODE = 256 };
    struct stat found;
    const int fd = nofollow_stat(top_fd, path, &found) && found.st_ino == SUBVOLUME_INODE
        ? nofollow_open(top_fd, path, O_RDONLY | O_DIRECTORY)
        : -1;
    struct statfs system;
    uint64_t flags = 0;

    if (fd < 0)
        return false;
    if (fstatfs(fd, &system) == 0 && (uint32_t) system.f_type == BTRFS_SUPER_MAGIC)
        ioctl(fd, BTRFS_IOC_SUBVOL_GETFLAGS, &flags);
    close(fd);
    return flags & BTRFS_SUBVOL_RDONLY;
}
