"""A check reads the disk, so it finds a bad sector although the kernel's cache still has the right bytes."""

import fcntl
import glob
import os
import struct
import subprocess

import pytest

from support import MIB, backup, content_of, encryption, has, same, until
from support.damage import PRIMARY, QUICK_MAPS, at, put, repair, verify
from support.health import expect
from support.workers import FAR, Worker

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a disk")

FIBMAP, BLOCK_BYTES = 1, 4096
CONTENT = os.urandom(2 * MIB)


def begin(site, encrypts=False, **more):
    """Both the primary and the backup b lie on the disk."""
    site.disk("ext4", site.path("disk"))
    os.mkdir(site.path("disk/data"))
    os.symlink(site.path("disk/data"), site.path("data"))
    encryption.begin(site, backup("b", site.path("disk/b"), keep_days=7), backup("other", site.path("other"), keep_days=7),
                     on=encrypts, **more)
    put(site, "a", CONTENT)
    site.in_sync()


def spoil(site, path):
    """Zero the file's middle block underneath the file system, while the cache has the whole file."""
    subprocess.run(["sync", "-f", path], check=True)
    with open(path, "rb") as file, open(site.path("disk.image"), "r+b") as image:
        right = file.read()
        block, = struct.unpack("i", fcntl.ioctl(file, FIBMAP, struct.pack("i", len(right) // 2 // BLOCK_BYTES)))
        os.pwrite(image.fileno(), bytes(BLOCK_BYTES), block * BLOCK_BYTES)
    assert content_of(path) == right


def on_disk(path):
    with open(path, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return file.read()


@pytest.mark.parametrize("encrypts", [False, True])
def test_verify_finds_bad_sectors_in_files_versions_and_redirected_content(site, encrypts):
    begin(site, encrypts, knarr=QUICK_MAPS,
          agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b", "other"]}]})
    put(site, "a", CONTENT[::-1])
    put(site, "c", CONTENT[1:])
    put(site, "far.pdf", CONTENT[2:])
    until(lambda: not os.path.exists(at(site, PRIMARY, "far.pdf")), "the content leaves the primary")
    site.in_sync()
    version, = glob.glob(site.path("disk/b/.knarr-prior/*"))
    site.knarr("read", "c", "--limit", "1")  # leaves the decrypted file in the server's memory
    for path in at(site, PRIMARY, "c"), at(site, "disk/b", "a"), at(site, "disk/b", "far.pdf"), version:
        spoil(site, path)
    found = verify(site, "--content")
    same(found, {("c", "primary"): "damaged", ("a", "b"): "damaged", ("far.pdf", "b"): "damaged",
                 (version.removeprefix(site.path("disk/b")), "b"): "bad_version"})
    same(repair(site), found)
    same(verify(site, "--content"), {})


def test_the_scheduled_scan_at_a_worker_repairs_a_bad_sector(site):
    site.disk("ext4", site.path("disk"))
    site.configure([FAR], knarr={"scan_interval_s": 1})
    site.start()
    Worker(site, backup=backup("far", site.path("disk/b"), keep_days=None))
    put(site, "a", CONTENT)
    site.in_sync()
    site.knarr("backup", "pause", "far")
    spoil(site, at(site, "disk/b", "a"))
    site.knarr("backup", "resume", "far")
    expect(site, "files_set_aside", "far")
    site.knarr("verify", "--repair")
    assert on_disk(at(site, "disk/b", "a")) == CONTENT


@pytest.mark.parametrize("server_runs", [True, False])
def test_a_drill_finds_a_bad_sector(site, server_runs):
    begin(site)
    if not server_runs:
        same(site.stop(), 0)
    spoil(site, at(site, "disk/b", "a"))
    has(site.knarr("drill", "b", code=1), "damaged (1)")


def test_a_promotion_repairs_a_bad_sector_first(site):
    begin(site)
    spoil(site, at(site, "disk/b", "a"))
    site.run("promote", "b", "--yes")
    assert on_disk(at(site, "disk/b", "a")) == CONTENT


def test_a_scan_replaces_a_manifest_and_a_kit_with_a_bad_sector(site):
    begin(site, encrypts=True)
    kit, = glob.glob(site.path("disk/b/.knarr-kit*"))
    segment = min(glob.glob(site.path("disk/b/.knarr-manifest/*")))
    for path in kit, segment:
        spoil(site, path)
    site.knarr("verify", "--content")
    site.in_sync()
    assert not os.path.exists(segment) and on_disk(kit).strip(b"\0")
    site.knarr("drill", "b")


def test_reads_and_the_checks_of_other_files_leave_the_cache_alone(site):
    """We would see the zeros if anything had dropped the primary's file."""
    begin(site)
    spoil(site, at(site, PRIMARY, "a"))
    assert site.run("cat", "a").stdout == CONTENT
    site.knarr("verify")
    site.knarr("verify", "--content", "--on", "b")
    assert content_of(at(site, PRIMARY, "a")) == CONTENT
