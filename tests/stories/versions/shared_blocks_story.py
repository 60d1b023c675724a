"""On XFS and btrfs, the versions of a large file share their equal blocks. So they also share a bad sector."""

import glob
import itertools
import json
import os
import pathlib
import signal
import subprocess

import pytest

from support import DISK, MIB, LeftOut, backup, content_of, has, needs_private_mounts, same, until
from support.damage import at, put, sync_and_restart
from support.image import LOG_DROPPED, LOG_FLUSHED, cut
from support.versions import moment
from support.workers import FAR, Worker

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a disk")

SIZE = 4 * MIB + 1000


def begin(site, file_system="xfs", *others):
    site.disk(file_system, site.path("disk"))
    site.configure([backup("b", site.path("disk/b"), keep_days=7), *others])
    site.start()


def begin_at_worker(site, file_system="xfs", *others, **more):
    site.disk(file_system, site.path("disk"))
    site.configure([FAR, *others])
    site.start()
    return Worker(site, backup=backup("far", site.path("disk/b"), keep_days=7), **more)


def used_bytes(site):
    site.in_sync()
    subprocess.run(["sync", "-f", site.path("disk")], check=True)
    found = os.statvfs(site.path("disk"))
    return (found.f_blocks - found.f_bfree) * found.f_frsize


def edited(content, offset):
    return content[:offset] + os.urandom(4096) + content[offset + 4096:]


def make_versions(site, content):
    """Edit the file three times. Return the newest content, and {time: content} of the earlier ones."""
    earlier = {}
    for offset in 0, MIB + 5, 3 * MIB - 100:
        earlier[moment(site)] = content
        content = edited(content, offset)
        put(site, "image", content)
    site.in_sync()
    return content, earlier


def first_version(site):
    content = os.urandom(SIZE)
    put(site, "image", content)
    site.in_sync()
    return content


def stored_files(site):
    return [at(site, "disk/b", "image"), *glob.glob(site.path("disk/b/.knarr-prior/*"))]


def spoil_sector(site, sector):
    """Change these bytes in the disk's image, underneath the file system."""
    used_bytes(site)
    with open(site.path("disk.image"), "r+b") as image:
        for start in range(0, os.path.getsize(image.name), 16 * MIB):
            found = os.pread(image.fileno(), 16 * MIB, start).find(sector)
            if found >= 0:
                os.pwrite(image.fileno(), bytes(len(sector)), start + found)
                os.fsync(image.fileno())
                return
    raise AssertionError("the image lacks the sector")


def drop_cache(site):
    for path in stored_files(site):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@pytest.mark.parametrize("file_system", ["xfs", "btrfs"])
@pytest.mark.parametrize("start", [begin, begin_at_worker])
def test_a_version_takes_about_the_space_of_its_changed_blocks(site, start, file_system):
    start(site, file_system)
    content = first_version(site)
    before = used_bytes(site)
    content, earlier = make_versions(site, content)
    assert used_bytes(site) - before < SIZE // 2
    assert content_of(at(site, "disk/b", "image")) == content
    for time, expected in earlier.items():
        assert site.run("cat", "image", "--at", time).stdout == expected
    has(site.knarr("status"), "up to 12")
    has(site.knarr("verify", "--content"), "no findings")


def test_the_zeros_of_a_file_that_has_grown_take_no_space(site):
    begin(site)
    content = edited(first_version(site), 0) + bytes(6 * MIB)
    before = used_bytes(site)
    put(site, "image", content)
    assert used_bytes(site) - before < MIB
    assert content_of(at(site, "disk/b", "image")) == content


@pytest.mark.parametrize("file_system", ["xfs", "btrfs"])
def test_another_backup_repairs_all_versions_that_share_a_bad_sector(site, file_system):
    begin(site, file_system, backup("other", site.path("other"), keep_days=7))
    content, earlier = make_versions(site, first_version(site))
    sync_and_restart(site)
    spoil_sector(site, content[2 * MIB:2 * MIB + 512])
    found = site.run("verify", "--content", "--json").stdout
    same(len(json.loads(found)["found"]), 4, found)
    site.knarr("verify", "--repair")
    used_bytes(site)
    drop_cache(site)
    assert set(map(content_of, stored_files(site))) == {content, *earlier.values()}
    has(site.knarr("verify", "--content"), "no findings")


@pytest.mark.parametrize("fault", ["bad sector", "removal"])
@pytest.mark.parametrize("file_system, is_far", [("xfs", False), ("btrfs", True)])
def test_repaired_versions_share_their_blocks_again(site, file_system, is_far, fault):
    other = backup("other", site.path("other"), keep_days=7)
    begin_at_worker(site, file_system, other) if is_far else begin(site, file_system, other)
    content, earlier = make_versions(site, first_version(site))
    before = used_bytes(site)
    if fault == "bad sector":
        spoil_sector(site, content[2 * MIB:2 * MIB + 512])
    else:
        for version in stored_files(site)[1:]:
            os.remove(version)
    has(site.knarr("verify", "--repair"), " 0 left")
    assert used_bytes(site) - before < SIZE * 3 // 2, "only the copy is written whole"
    drop_cache(site)
    assert set(map(content_of, stored_files(site))) == {content, *earlier.values()}


def test_a_new_version_inherits_no_bad_sector_that_the_cache_hides(site):
    begin(site)
    content = first_version(site)
    assert content_of(at(site, "disk/b", "image")) == content
    spoil_sector(site, content[2 * MIB:2 * MIB + 512])
    content = edited(content, 0)
    put(site, "image", content)
    used_bytes(site)
    drop_cache(site)
    assert content_of(at(site, "disk/b", "image")) == content


def test_a_repair_shares_no_block_with_the_damaged_copy(site):
    begin(site)
    content = first_version(site)
    sync_and_restart(site)
    os.link(at(site, "disk/b", "image"), site.path("disk/damaged"))
    spoil_sector(site, content[2 * MIB:2 * MIB + 512])
    drop_cache(site)
    before = used_bytes(site)
    site.knarr("verify", "--repair")
    assert used_bytes(site) - before > SIZE - MIB
    assert content_of(at(site, "disk/b", "image")) == content


def test_after_an_error_of_the_disk_the_file_is_written_without_a_clone(site):
    begin_at_worker(site, environment={"KNARR_FAULT": "after=point:shared_run call=write when=1 do=EIO"})
    content = edited(first_version(site), 0)
    before = used_bytes(site)
    put(site, "image", content)
    assert used_bytes(site) - before > SIZE - MIB
    assert content_of(at(site, "disk/b", "image")) == content


def cut_power(site, how):
    try:
        cut(site.path("disk"), how)
    except OSError as error:
        raise LeftOut("this kernel cannot shut the file system down: %s" % error)


@pytest.mark.slow
@pytest.mark.parametrize("how", [LOG_DROPPED, LOG_FLUSHED], ids=["log dropped", "log flushed"])
@pytest.mark.parametrize("file_system", ["xfs", "btrfs"])
@pytest.mark.parametrize("start", [begin, begin_at_worker])
def test_a_power_cut_at_any_step_after_a_clone_costs_no_version(site, start, file_system, how):
    """The backup's process dies at each step in turn, and then its disk loses the power. The last cut follows the acknowledgement."""
    needs_private_mounts()
    worker = start(site, file_system)
    owner, environment = (worker, worker.environment) if worker else (site, site.server_environment)
    content, earlier = first_version(site), {}
    for step in itertools.count(1):
        earlier[moment(site)] = old = content
        content = edited(old, step * 300000 % (SIZE - 4096))
        owner.stop()
        environment["KNARR_FAULT"] = "after=point:shared_run when=%d do=kill" % step
        owner.start()
        del environment["KNARR_FAULT"]
        process = worker.process if worker else site.servers[-1]
        pathlib.Path(site.path("edited")).write_bytes(content)
        client = site.start_client("put", site.path("edited"), "image", "--wait")
        until(lambda: client.poll() is not None or process.poll() is not None, "the backup dies or acknowledges")
        is_acknowledged = client.poll() == 0
        client.kill()
        cut_power(site, how)
        owner.stop(signal.SIGKILL)
        until(lambda: subprocess.run([DISK, "again", site.path("disk")], capture_output=True).returncode == 0, "the disk is back")
        assert content_of(at(site, "disk/b", "image")) in ([content] if is_acknowledged else [old, content]), step
        owner.start()
        site.in_sync()
        assert content_of(at(site, "disk/b", "image")) == content, step
        if is_acknowledged:
            break
    assert step > 10, "the copy has shared no blocks"
    for time, expected in earlier.items():
        assert site.run("cat", "image", "--at", time).stdout == expected, time
    has(site.knarr("verify", "--content"), "no findings")
