"""Network mounts and snapshots below a watched folder are left out, unless the copy has files from them."""

import contextlib
import os
import shlex
import shutil
import signal
import subprocess

import pytest

from support import LeftOut, files_in, has, needs_private_mounts, until
from support.folders import keeping, mirrored, rename, stopped, watching
from support.health import ends_ok, expect, verdict
from support.image import Image, reason_against_images, run
from support.trees import URI, make, on, serve
from support.versions import moment

CLOUD = {"film": b"large", "music/song": b"s"}


@pytest.fixture(autouse=True)
def shares_its_mounts_with_the_server():
    needs_private_mounts()


@contextlib.contextmanager
def mounted(site, name, kind="rclone"):
    """Mount the directory "cloud" in the folder, with the type of that program. Yields the mount's process."""
    if not shutil.which("bindfs"):
        raise LeftOut("needs bindfs")
    drive, point = site.path("drive"), site.path("source", name)
    make(site, CLOUD, "cloud")
    for directory in drive, point:
        os.makedirs(directory, exist_ok=True)
    process = subprocess.Popen(["bindfs", "-f", "-o", "entry_timeout=0,attr_timeout=0,subtype=" + kind, site.path("cloud"), drive])
    try:
        until(lambda: os.path.ismount(drive), "the drive is mounted")
        run("mount", "--bind", drive, point)  # FUSE itself may refuse to hide files
        yield process
    finally:
        process.send_signal(signal.SIGCONT)
        subprocess.run(["umount", "--lazy", "--all-targets", drive])
        process.terminate()
        process.wait()


def copied(site):
    site.knarr("wait")
    return sorted(files_in(on(site, "b1")))


def include(site):
    note = next(item for item in verdict(site)["items"] if item["code"] == "folder_left_out")
    site.knarr(*shlex.split(note["commands"][0])[1:])


@pytest.mark.parametrize("name", ["Drive", "shares/Ann's [c$]"])
def test_a_cloud_drive_is_left_out_until_the_printed_command_includes_it(site, name):
    watching(site, {"letter": b"l"})
    with mounted(site, name):
        assert copied(site) == ["letter"]
        expect(site, "folder_left_out", URI, site.path("source", name))
        ends_ok(site, "folder_left_out")
    assert copied(site) == ["letter"]
    ends_ok(site)
    with mounted(site, name):
        site.knarr("wait")
        include(site)
        mirrored(site)
        ends_ok(site)


def test_restore_writes_nothing_into_a_mount_that_is_left_out(site):
    watching(site, {"letter": b"l", "Drive/private": b"p"})
    before = moment(site)
    with mounted(site, "Drive"):
        expect(site, "folder_left_out", URI)
        for more in (), ("--at", before, "--overwrite"):
            done = site.run("restore", site.path("source"), *more)
            assert done.returncode == 1 and b"a mount hides its place" in done.stderr and b"film" not in done.stdout, done
        assert sorted(files_in(site.path("cloud"))) == sorted(CLOUD)


def test_the_files_that_a_mount_hides_stay_in_the_copy(site):
    watching(site, {"Drive/local": b"l", "Drive/d/deep": b"d"})
    hidden = os.open(site.path("source/Drive"), os.O_RDONLY)
    with mounted(site, "Drive", "sshfs"):
        os.utime("local", dir_fd=hidden)  # an event for a name that the mount lacks
        assert copied(site) == ["Drive/d/deep", "Drive/local"]
        with stopped(site):
            os.close(hidden)
        assert copied(site) == ["Drive/d/deep", "Drive/local"]
        ends_ok(site, "folder_left_out")
    make(site, {"Drive/new": b"n"})
    assert copied(site) == ["Drive/d/deep", "Drive/local", "Drive/new"]
    ends_ok(site)


def test_a_mount_that_the_copy_has_stays_in_also_under_a_new_name(site):
    serve(site, keeping(site))
    with mounted(site, "old/nas"):
        site.knarr("put", "-r", "source", URI)
        site.knarr("folder", "add", "source", URI)
        site.knarr("wait")
        with stopped(site):
            shutil.rmtree(site.path("cloud/music"))
            os.rename(site.path("cloud/film"), site.path("cloud/moved"))
            make(site, {"new": b"n"}, "cloud")
        assert copied(site) == ["old/nas/moved", "old/nas/new"]
        rename(site, "old", "new")
        make(site, {"later": b"l"}, "cloud")
        assert copied(site) == ["new/nas/later", "new/nas/moved", "new/nas/new"]
        ends_ok(site)


def test_nothing_waits_for_a_drive_that_hangs_and_an_exclude_ends_the_note(site):
    make(site, {"letter": b"l"})
    serve(site, keeping(site))
    with mounted(site, "Drive") as drive:
        drive.send_signal(signal.SIGSTOP)
        has(site.knarr("folder", "add", "source", URI), "1 file,", "network mounts")
        assert copied(site) == ["letter"]
        ends_ok(site, "folder_left_out")
        site.knarr("folder", "add", "source", "--exclude", "/Drive")
        site.knarr("wait")
        ends_ok(site)


@pytest.mark.slow
def test_read_only_snapshots_are_left_out_and_other_subvolumes_are_not(site):
    def snapshot(name):
        run("btrfs", "subvolume", "snapshot", "-r", site.path("source"), site.path("source", name))

    reason = reason_against_images("btrfs")
    if reason:
        raise LeftOut(reason)
    with contextlib.closing(Image("btrfs", site.path("source"), 200 << 20)):
        make(site, {"letter": b"l"})
        run("btrfs", "subvolume", "create", site.path("source/.snapshots"))
        snapshot(".snapshots/1")
        serve(site, keeping(site))
        has(site.knarr("folder", "add", "source", URI), "1 file,")
        site.knarr("wait")
        for number in range(2, 6):
            snapshot(".snapshots/%d" % number)
        make(site, {".snapshots/info": b"i"})
        expect(site, "folder_left_out", URI, ".snapshots/1", "and 2 more")
        assert copied(site) == [".snapshots/info", "letter"]
        rename(site, ".snapshots", "past")
        run("btrfs", "subvolume", "delete", site.path("source/past/5"), site.path("source/past/4"))
        run("btrfs", "property", "set", site.path("source/past/3"), "ro", "false")
        assert copied(site) == ["letter", "past/3/letter", "past/info"]
        for _ in range(2):
            include(site)
            site.knarr("wait")
        mirrored(site)
        ends_ok(site)
