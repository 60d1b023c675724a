"""An idle backup disk can sleep: its block device gets no request. The backup still notices a wrong disk."""

import contextlib
import glob
import os
import shutil
import subprocess
import time

from support import ROOT, LeftOut, backup, content_of, has, needs_private_mounts, until
from support.clocks import LIBRARIES, fake_clock_environment, set_clock
from support.encryption import configure as configure_encrypted
from support.gateway import ask, await_gateway
from support.image import LOG_FLUSHED, Image, cut
from support.redirects import await_released, extensions, rule

SETTLE_SECONDS = 14  # the end of the intake log after 5 s, the marker, and the first check of the idle place after 5 s more
IDLE_SECONDS = 65  # longer than the timers of a minute


def run(*words):
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout.strip()


class Disk:
    """A file system on a block device of its own. On ext4, each read writes a time of access."""

    def __init__(self, site, name):
        self.path = site.path(name)
        image = self.path + ".image"
        os.mkdir(self.path)
        run("truncate", "-s", "64M", image)
        site.disks.append(self.path)
        self.device = run("losetup", "-f", "--show", image)
        if name == "exfat":
            run("mkfs.exfat", self.device)
            run("mount.exfat-fuse", "-o", "uid=65534,gid=65534", self.device, self.path)
        else:
            run("mkfs.ext4", "-E", "lazy_itable_init=0,root_owner=65534:65534", self.device)
            run("mount", "-o", "strictatime", self.device, self.path)
        run("losetup", "-d", self.device)  # which takes effect at the unmount

    def flush(self):
        run("sync", "-f", self.path)
        run("blockdev", "--flushbufs", self.device)

    def drop_caches(self):
        """Drop the pages and the unused names of only this disk."""
        self.flush()
        run("find", self.path, "-type", "f", "-exec", "dd", "if={}", "iflag=nocache", "count=0", ";")
        run("mount", "-i", "-o", "remount", self.path)
        self.flush()

    def sectors(self):
        """Return the sectors read and written."""
        self.flush()
        fields = content_of("/sys/block/%s/stat" % os.path.basename(self.device)).split()
        return int(fields[2]), int(fields[6])


def start_with_every_kind(site):
    """Start a server that is not root, with a disk for each kind of backup. Return the disks by name."""
    kinds = {"encrypted": {}, "plain": {"encryption": {"enabled": False}}, "versions": {"keep_days": 3},
             "exfat": {"keep_days": 3}, "target": {}, "paused": {},
             "read": {"operations": [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]},
             "only-read": {"operations": [{"operation": "read", "priority": 1}]}}
    disks = {name: Disk(site, name) for name in kinds}
    os.mkdir(site.path("folder"))
    run("touch", site.path("folder/watched"))
    site.run_as_nobody()
    site.server_environment = fake_clock_environment(site)
    configure_encrypted(
        site, *[backup(name, site.path(name, "deep/k"), **more) for name, more in kinds.items()],
        agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.iso$"], "target": ["target"]}]},
        knarr={"http": True, "folders": [{"path": site.path("folder"), "uri": ROOT + "folder"}]},
        server={"port": 0}, sync_type="sync")
    site.start()
    await_gateway(site)
    return disks


def test_no_request_reaches_an_idle_disk_with_empty_caches_monitoring_and_a_new_day(site):
    needs_private_mounts()
    if not LIBRARIES:
        raise LeftOut("needs libfaketime")
    disks = start_with_every_kind(site)
    for number, name in enumerate(("a", "a", "b.iso", "c")):
        site.write(ROOT + name, str(number))
    site.knarr("rm", ROOT + "c")
    until(lambda: site.run("stat", ROOT + "folder/watched").returncode == 0, "the folder is copied")
    site.in_sync()
    site.knarr("backup", "pause", "paused")
    time.sleep(SETTLE_SECONDS)
    for disk in disks.values():
        disk.drop_caches()
    before = {name: disk.sectors() for name, disk in disks.items()}
    set_clock(site, "+1d")
    for _ in range(IDLE_SECONDS // 5):
        has(site.run("status").stdout.decode(), "only-read")
        site.run("status", "--check")
        for path in ("/metrics", "/health", "/ready", "/api/v1/observer/backups"):
            assert ask(site, "GET", path).status != 404, path
        time.sleep(5)
    assert {name: disk.sectors() for name, disk in disks.items()} == before, "sectors read and written"
    site.knarr("backup", "pause", "only-read")
    for name in ("paused", "only-read"):
        until(lambda: subprocess.run(["umount", site.path(name)]).returncode == 0, "a paused disk is free")


def start_idle(site):
    site.configure()
    site.start()
    site.write(ROOT + "a", "a", "--wait")
    time.sleep(SETTLE_SECONDS)


def await_state(site, state):
    until(lambda: site.status()["state"] == state, "the backup is " + state)


@contextlib.contextmanager
def emptied(site):
    """Empty the backup's directory for a while. The directory stays the same."""
    os.mkdir(site.path("aside"))
    names = os.listdir(site.path("b1"))
    run("mv", *[site.path("b1", name) for name in names], site.path("aside"))
    yield
    assert os.listdir(site.path("b1")) == []
    os.rename(site.path("aside"), site.path("b1"))
    await_state(site, "idle")


def test_an_idle_disk_that_is_emptied_is_down(site):
    start_idle(site)
    with emptied(site):
        await_state(site, "down")


def test_an_idle_disk_that_has_died_is_down_although_it_stays_mounted(site):
    needs_private_mounts()
    disk = Disk(site, "b1")
    start_idle(site)
    cut(disk.path, LOG_FLUSHED)
    await_state(site, "down")
    until(lambda: subprocess.run(["umount", disk.path]).returncode == 0, "the disk is free")
    run("mount", "-o", "loop", disk.path + ".image", disk.path)
    await_state(site, "idle")


def test_a_redirected_file_is_readable_as_soon_as_its_dead_disk_is_mounted_again(site):
    needs_private_mounts()
    disk = Image("ext4", site.path("b1"), 64 << 20)
    site.disks.append(disk.mount_point)
    site.configure(agfs={"redirects": [rule(extensions("\\.iso$"), "b1")]})
    site.start()
    site.write(ROOT + "a.iso", "content")
    await_released(site, "a.iso")
    for _ in range(3):  # the regular check of the disk may come first
        await_state(site, "idle")
        cut(disk.mount_point, LOG_FLUSHED)
        disk.mount_a_copy()
        assert site.knarr("read", ROOT + "a.iso") == "content"


def test_an_emptied_disk_gets_no_write(site):
    start_idle(site)
    with emptied(site):
        site.write(ROOT + "b", "b")
        await_state(site, "down")


def test_an_idle_disk_whose_marker_is_overwritten_is_down(site):
    start_idle(site)
    with open(site.path("b1/.knarr-place"), "r+") as marker:
        text = marker.read()
        workspace = text.index("workspace ") + len("workspace ")
        for at in 0, workspace:  # with only another id, this could be a second disk of the backup
            marker.seek(at)
            marker.write("another!")
    await_state(site, "down")


def test_an_idle_disk_gets_a_removed_manifest_again(site):
    start_idle(site)
    shutil.rmtree(site.path("b1/.knarr-manifest"))
    until(lambda: any(b"resources/a" in content_of(path) for path in glob.glob(site.path("b1/.knarr-manifest/0*"))),
          "the manifest has the file again")
