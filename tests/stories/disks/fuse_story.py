"""A power cut behind a FUSE mount, which gets no syncfs."""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from support import ROOT, LeftOut, backup, content_of, replace, tree, until
from support.image import Image, cut, reason_against_images

FILES = {b"small": b"text", b"large": b"x" * 200000}  # the large one is in no log


@contextlib.contextmanager
def mounted(site, image, point):
    """Serve the image at the point. The power fails at the end of the `with`."""
    os.makedirs(point, exist_ok=True)
    daemon = subprocess.Popen(["bindfs", "-f", image.mount_point, point])
    try:
        until(lambda: os.path.ismount(point), "the disk is mounted")
        yield
        cut(image.mount_point)
    finally:
        subprocess.run(["umount", "--lazy", point])
        daemon.kill()
        daemon.wait()
    image.remount()


@pytest.fixture
def image(site):
    reason = reason_against_images("ext4")
    if reason or not shutil.which("bindfs") or not os.path.exists("/dev/fuse"):
        raise LeftOut(reason or "needs FUSE and bindfs")
    disk = Image("ext4", site.path("behind"), 128 << 20)
    yield disk
    disk.close()


def test_a_backup_on_fuse_keeps_what_it_has_acknowledged(site, image):
    with mounted(site, image, site.path("disk")):
        site.configure([backup("usb", site.path("disk/usb"))])
        site.start()
        for name, content in FILES.items():
            site.knarr("write", ROOT + name.decode(), "-", "--wait", stdin=content)
        site.in_sync()
        site.stop(signal.SIGKILL)
    assert tree(site.path("behind/usb/default/resources")) == FILES


def test_a_primary_on_fuse_has_its_changes_before_the_journal_forgets_them(site, image):
    with mounted(site, image, site.path("data/viking")):
        site.configure([])
        site.start()
        for name, content in {**FILES, b"removed": b"x"}.items():
            site.knarr("write", ROOT + "old/" + name.decode(), "-", stdin=content)
        assert site.stop() == 0  # a stop makes a checkpoint
        site.start()
        site.knarr("rm", ROOT + "old/removed")
        site.knarr("mv", ROOT + "old", ROOT + "new")
        assert site.stop() == 0
    assert tree(site.path("behind/default/resources/new")) == FILES


def test_a_rescue_onto_fuse_survives_a_power_cut(site, image):
    """The link comes last, and has no sync of its own."""
    os.makedirs(site.path("folder/z"))
    replace(site.path("folder/file"), "text")
    os.symlink("../file", site.path("folder/z/link"))
    site.configure()
    site.start()
    site.knarr("put", "-r", site.path("folder"), ROOT + "folder", "--wait")
    stored = site.path("b1/default/resources")
    subprocess.run(["cp", "-a", stored + "/folder", stored + "/extra"], check=True)
    site.run("verify", "--on", "b1")
    with mounted(site, image, site.path("disk")):
        site.knarr("backup", "rescue", "b1", site.path("disk/out"))
    assert content_of(site.path("behind/out/default/resources/extra/z/link")) == b"text"
