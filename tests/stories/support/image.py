"""image - a real file system in a file, which can lose its power.

Ask reason_against_images() first, which also enters a mount namespace. A loop device goes with its mount, and the mounts go with
the last process of the namespace, so even a killed test leaves neither behind.
"""

import fcntl
import os
import struct
import subprocess
import tempfile

from support import LeftOut, needs_private_mounts, until

FS_IOC_SHUTDOWN = 0x8004587D  # _IOR('X', 125, uint32_t)
LOG_FLUSHED, LOG_DROPPED = (struct.pack("I", how) for how in (1, 2))
MKFS = {"ext4": ["mkfs.ext4", "-q", "-F", "-m0", "-b4096"], "xfs": ["mkfs.xfs", "-q", "-f"],
        "btrfs": ["mkfs.btrfs", "-q", "-f"]}


def run(*command):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise OSError("%s: %s" % (" ".join(command), done.stderr.strip()))


def cut(mount_point, how=LOG_DROPPED):
    """The file system loses everything that is not durable, and fails every call from now on."""
    directory = os.open(mount_point, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.ioctl(directory, FS_IOC_SHUTDOWN, how)
    finally:
        os.close(directory)


class Image:
    def __init__(self, kind, mount_point, size=1 << 30):
        self.kind, self.mount_point, self.size = kind, mount_point, size
        self.file = mount_point + ".img"
        os.makedirs(mount_point)
        self.format()
        self.mount()

    def format(self):
        with open(self.file, "xb") as file:
            file.truncate(self.size)
        run(*MKFS[self.kind], self.file)

    def mount(self):
        run("mount", "-t", self.kind, "-o", "loop", self.file, self.mount_point)

    def remount(self):
        """Bring the file system back after a cut. A killed program may need a moment to let go of it. So may a program
        with a copy of our mounts, and until then a new mount would get the dead file system again."""
        until(lambda: subprocess.run(["umount", self.mount_point], capture_output=True).returncode == 0, "the disk is free")
        until(lambda: not subprocess.check_output(["losetup", "--associated", self.file]), "the loop device is gone")
        self.mount()

    def mount_a_copy(self):
        """Bring the disk back after a cut, although a program may keep the dead file system open."""
        run("cp", "--sparse=always", self.file, self.file + ".copy")
        self.close()
        os.rename(self.file + ".copy", self.file)
        self.mount()

    def close(self):
        subprocess.run(["umount", "--lazy", self.mount_point], capture_output=True)
        os.unlink(self.file)


def reason_against_images(*kinds):
    """Return why this machine or this user cannot have such images, or None."""
    try:
        needs_private_mounts()
        with tempfile.TemporaryDirectory(prefix="knarr-image-") as directory:
            for kind in kinds:
                Image(kind, os.path.join(directory, kind)).close()
    except (LeftOut, OSError) as error:
        return str(error)
    return None
