"""A backup in a mounted cloud drive, whose cache confirms files that the cloud may never get."""

import os
import shutil
import subprocess

import pytest

from services import free_ports
from support import LeftOut, has, needs_private_mounts, until
from support.health import codes, expect
from support.new_machine import EU

WARNING = "is in a cloud mount", "docs/users/clouds.md"


@pytest.fixture
def drive(site):
    needs_private_mounts()
    if not shutil.which("rclone"):
        raise LeftOut("needs rclone")
    for name in "cloud", "drive":
        os.mkdir(site.path(name))
    rclone = subprocess.Popen(["rclone", "--config", os.devnull, "mount", "--vfs-cache-mode", "writes", "--cache-dir", site.path("cache"),
                               site.path("cloud"), site.path("drive")])
    try:
        until(lambda: os.path.ismount(site.path("drive")) or rclone.poll() is not None, "the drive is mounted")
        if rclone.poll() is not None:
            raise LeftOut("needs FUSE")
        yield site.path("drive")
    finally:
        subprocess.run(["umount", "--lazy", site.path("drive")])
        rclone.kill()
        rclone.wait()


def test_add_warns_and_the_status_keeps_a_note(site, drive):
    site.configure()
    site.start()
    os.symlink(drive, site.path("link"))
    done = site.run("backup", "add", "drive", "link/knarr")
    assert done.returncode == 0, done
    has(done.stderr.decode(), "warning: backup 'drive'", *WARNING)
    assert site.stop() == 0
    site.start()
    site.in_sync()
    has(expect(site, "cloud_mount", "drive"), "docs/users/clouds.md")
    assert codes(site) == ["cloud_mount"]


def test_a_worker_warns_when_it_joins(site, drive):
    site.configure([EU], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": site.path("workers")})
    site.knarr("access", "keygen", site.path("workers/server"))
    line = site.knarr("backup", "invite", "eu", "--host", "127.0.0.1").strip()
    site.start()
    done = site.run("join", line, "--dir", drive + "/knarr", "--config", site.path("eu.conf"), name="knarr-worker")
    has(done.stderr.decode(), "warning", *WARNING)
