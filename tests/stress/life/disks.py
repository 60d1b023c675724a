"""disks - where a life keeps the workspace and each backup: a directory, or an image that can also fill up and lose power."""

import contextlib
import os
import shutil

from support import image

IMAGE_BYTES = 256 << 20
BLOCK_BYTES = 4096
FILLER = ".filler"


class Directory:
    def __init__(self, path):
        self.path = path  # as in the configuration
        self.location = path  # where the files are now

    def is_plugged(self):
        return self.location == self.path

    def move(self, target):
        """The directory may lie on the workspace's image, where a power cut must not undo the move."""
        os.rename(self.location, target)
        self.location = target
        image.run("sync", os.path.dirname(target))

    def unplug(self):
        """As with `umount --lazy`, a program can still write through a directory that it has open."""
        self.move(self.path + ".unplugged")

    def plug(self):
        self.move(self.path)

    def is_mount_point_used(self):
        return not self.is_plugged() and os.path.exists(self.path)

    def replace(self):
        shutil.rmtree(self.location)
        os.mkdir(self.location)

    def copy_to(self, target):
        os.makedirs(target, exist_ok=True)
        entries = [entry.path for entry in os.scandir(self.location) if entry.name != FILLER]
        if entries:
            image.run("cp", "-a", *entries, target)

    def close(self):
        pass


class Disk(Directory):
    """While this disk is unplugged, its empty mount point stays."""

    def __init__(self, path):
        super().__init__(path)
        self.image = image.Image("ext4", path, IMAGE_BYTES)

    def move(self, target):
        os.makedirs(target, exist_ok=True)
        image.run("mount", "--move", self.location, target)
        self.location = self.image.mount_point = target

    def is_mount_point_used(self):
        return not self.is_plugged() and bool(os.listdir(self.path))

    def cut(self):
        image.cut(self.location)

    def pull(self):
        """Unplugs the disk without a flush."""
        self.cut()
        self.unplug()
        self.image.mount_a_copy()

    def replace(self):
        self.cut()
        self.image.close()
        self.image.format()
        self.image.mount()

    def fill(self, free_blocks):
        with open(os.path.join(self.location, FILLER), "wb") as filler:
            with contextlib.suppress(OSError):  # ext4 keeps the blocks that it has found before it fails
                os.posix_fallocate(filler.fileno(), 0, IMAGE_BYTES)
            filler.truncate(os.fstat(filler.fileno()).st_size - free_blocks * BLOCK_BYTES)
            os.fsync(filler.fileno())

    def free(self):
        os.unlink(os.path.join(self.location, FILLER))
        image.run("sync", "--file-system", self.location)

    def close(self):
        self.image.close()
