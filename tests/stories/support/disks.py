"""disks - small disks that fill up, and file systems that hang."""

import contextlib
import os
import signal
import subprocess
import tempfile

from support import MIB, needs_root, until

SOON_SECONDS = 100  # a busy machine may take ten times what is promised


class Mounted:
    """A small tmpfs at a directory of the site, inside a `with`."""

    def __init__(self, site, name, size):
        needs_root()
        self.path = site.path(name)
        self.site = site
        os.makedirs(self.path)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%d" % size, "none", self.path],
                       check=True)

    def remount(self, options):
        subprocess.run(["mount", "-o", "remount," + options, self.path], check=True)

    def fill(self):
        with open(os.path.join(self.path, ".filler"), "wb", buffering=0) as file:
            try:
                while True:
                    file.write(b"x" * 4096)
            except OSError:
                pass

    def empty(self):
        os.remove(os.path.join(self.path, ".filler"))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for server in self.site.servers:
            server.kill()
            server.wait()
        self.site.workers.stop(signal.SIGKILL)
        until(lambda: subprocess.run(["umount", self.path], capture_output=True).returncode == 0, "the server's children have ended")


def use_up(directory, what):
    """Use all blocks or inodes. Root also gets the blocks that ext4 reserves."""
    os.makedirs(directory, exist_ok=True)
    for size in (MIB, 4096, 512) if what == "blocks" else (0,):
        with contextlib.suppress(OSError):
            while True:
                with tempfile.NamedTemporaryFile(dir=directory, delete=False, buffering=0) as file:
                    for _ in range(8):
                        file.write(b"x" * size)


class Hanging:
    """A directory "disk" whose file system is served by a process that can be stopped."""

    def __init__(self, site, *options):
        self.disk = site.path("disk")
        for name in ("disk", "behind"):
            os.mkdir(site.path(name))
        self.server = subprocess.Popen(["bindfs", "-f", *options, site.path("behind"), self.disk])

    def __enter__(self):
        until(lambda: os.path.ismount(self.disk), "the disk is mounted", SOON_SECONDS)
        return self

    def hang(self):
        self.server.send_signal(signal.SIGSTOP)

    def answer(self):
        self.server.send_signal(signal.SIGCONT)

    def __exit__(self, *unused):
        self.answer()
        subprocess.run(["umount", "--lazy", self.disk])  # bindfs can miss a signal
        self.server.terminate()
        self.server.wait()
