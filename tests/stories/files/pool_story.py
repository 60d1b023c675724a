"""A watched folder on a pool of disks. When a disk drops out, its files vanish without an event."""

import contextlib
import os
import re
import shlex
import shutil
import signal
import subprocess

import pytest

from support import LeftOut, files_in, has, needs_private_mounts, tree, until
from support.disks import Hanging
from support.folders import await_finding, await_ok, check, folder, keeping, mirrored, remove, rename, stopped
from support.processes import children, send
from support.trees import URI, make, on, serve

DROPPED_OUT = "a disk of its pool may have dropped out"


def numbered(directory, count, disk):
    return {"%s/%s-%d" % (directory, disk, number): ("%s %s %d" % (directory, disk, number)).encode() for number in range(count)}


LARGE = {**numbered("shared", 50, "large"), **numbered("album", 25, "large"), **numbered("album/deep", 25, "large")}
SMALL = {**numbered("shared", 5, "small"), **numbered("only", 5, "small"), **numbered("own/deep", 10, "small")}


def throw_away(site, name):
    os.makedirs(site.path("source/trash"), exist_ok=True)
    rename(site, name, "trash/" + name)


class Pool:
    """Two disks. The small one has 20 files, which are a sixth of all."""

    def __init__(self, site):
        self.site = site
        make(site, LARGE, "large")
        make(site, SMALL, "small")
        os.mkdir(site.path("large/only"))

    def drop_disk(self):
        os.rename(self.site.path("small"), self.site.path("unplugged"))

    def return_disk(self):
        os.rename(self.site.path("unplugged"), self.site.path("small"))

    def is_held(self):
        has(self.site.refused("wait"), DROPPED_OUT)
        await_finding(self.site, DROPPED_OUT)
        for place in "primary", "b1":
            assert set(SMALL.values()) <= set(tree(on(self.site, place)).values())

    def is_followed(self):
        self.site.in_sync()
        mirrored(self.site)
        await_ok(self.site)


@contextlib.contextmanager
def pooled(site, below=""):
    needs_private_mounts()
    if not shutil.which("mergerfs"):
        raise LeftOut("needs mergerfs")
    pool, point = Pool(site), site.path("source", below)
    os.makedirs(point)
    options = "minfreespace=1M,category.create=ff,cache.entry=0,cache.attr=0"
    process = subprocess.Popen(["mergerfs", "-f", "-o", options, site.path("large") + ":" + site.path("small"), point])
    try:
        until(lambda: os.path.ismount(point) or process.poll() is not None, "the pool is mounted")
        if process.poll() is not None:
            raise LeftOut("needs FUSE")
        serve(site, keeping(site), knarr=folder(site, exclude=["/trash"]))
        pool.is_followed()
        yield pool
    finally:
        subprocess.run(["umount", "--lazy", point])
        process.kill()
        process.wait()


@pytest.mark.parametrize("below", ["", "mounted"])
def test_the_files_of_a_lost_disk_are_held_until_it_returns(site, below):
    with pooled(site, below) as pool:
        pool.drop_disk()
        pool.is_held()
        make(site, numbered(os.path.join(below, "new"), 30, "new"))
        remove(site, os.path.join(below, "shared/large-0"))
        pool.is_held()
        assert len(files_in(on(site, "primary"))) == len(LARGE) + len(SMALL) + 30 - 1, "the other changes go on"
        pool.return_disk()
        await_ok(site)  # without a comparison
        pool.is_followed()


def test_the_hold_begins_at_a_start_and_outlasts_one_until_the_advice_has_fetched_the_last_file(site):
    with pooled(site) as pool:
        with stopped(site):
            pool.drop_disk()
            make(site, numbered("new", 30, "new"))
        await_finding(site, DROPPED_OUT)
        make(site, dict(list(SMALL.items())[1:]))
        pool.is_held()
        with stopped(site):
            pass
        pool.is_held()
        site.knarr(*shlex.split(re.search(r"knarr (restore \S+)", check(site))[1]))
        await_ok(site)
        assert set(SMALL.values()) <= set(tree(site.path("source")).values())
        with stopped(site):
            os.remove(site.path("large/shared/large-0"))
        pool.is_followed()


def test_an_accepted_loss_leaves_the_copy(site):
    with pooled(site) as pool:
        pool.drop_disk()
        pool.is_held()
        has(site.knarr("folder", "accept", "source", code=1), "own", "shared/small-0")
        site.knarr("folder", "accept", "source", "--yes")
        pool.is_followed()


@pytest.mark.parametrize("change", [lambda site: rename(site, "shared", "renamed"), lambda site: remove(site, "only")],
                         ids=["a rename", "the removal of a directory that looks empty"])
def test_an_event_in_one_directory_explains_no_file_of_the_lost_disk(site, change):
    """That directory alone has lost too few files for a hold."""
    with pooled(site) as pool:
        pool.drop_disk()
        change(site)
        await_finding(site, DROPPED_OUT)
        pool.is_held()


@pytest.mark.parametrize("change", [lambda site: remove(site, "only"), lambda site: throw_away(site, "only")],
                         ids=["removed", "moved to the trash"])
def test_held_files_stay_if_their_directory_goes(site, change):
    with pooled(site) as pool:
        pool.drop_disk()
        pool.is_held()
        change(site)
        pool.is_held()


def test_removals_through_the_pool_and_a_few_beside_it_need_no_operator(site):
    with pooled(site) as pool:
        make(site, {**numbered("a/b", 25, "a"), **numbered("c/d", 25, "c"), **numbered("e", 25, "e"), **numbered("f", 25, "f")})
        pool.is_followed()
        for number in range(19):
            os.remove(site.path("large/shared/large-%d" % number))
        pool.is_followed()
        watcher = children(site.servers[-1].pid)
        send(signal.SIGSTOP, watcher)  # so it finds the directories gone when it reads the events of their files
        remove(site, "a", *numbered("e", 25, "e"))
        throw_away(site, "c")
        make(site, {"c/d/new": b"in a new directory of the old name"})
        throw_away(site, "f")
        send(signal.SIGCONT, watcher)
        remove(site, "album")
        site.in_sync()
        assert tree(on(site, "b1")) == {path: content for path, content in tree(site.path("source")).items() if not path.startswith(b"trash")}
        assert "has lost many files" not in site.logged()


def test_a_comparison_that_overtakes_the_events_holds_no_directory_that_was_thrown_away(site):
    with pooled(site) as pool:
        make(site, numbered("c/d", 25, "c"))
        pool.is_followed()
        watcher = children(site.servers[-1].pid)
        send(signal.SIGSTOP, watcher)
        for number in range(1500):  # their events come first, and fill several batches
            os.mkdir(site.path("source/album/%d" % number))
            os.rmdir(site.path("source/album/%d" % number))
        throw_away(site, "c")
        make(site, {"c/d/new": b"in a new directory of the old name"})
        site.refused("wait", "--timeout", "6")  # by then a report is due, whose answer orders the comparison
        send(signal.SIGCONT, watcher)
        site.in_sync()
        assert files_in(on(site, "b1", "c/d")) == ["new"]


def test_a_removal_through_the_pool_still_counts_if_its_parent_is_renamed_at_once(site):
    with pooled(site) as pool:
        make(site, {**numbered("a/b", 25, "b"), **numbered("a/c", 25, "c"), **numbered("a", 25, "a"), "a/stays": b"here"})
        pool.is_followed()
        watcher = children(site.servers[-1].pid)
        send(signal.SIGSTOP, watcher)
        remove(site, "a/b", *numbered("a", 25, "a"))
        os.makedirs(site.path("source/trash"))
        rename(site, "a/c", "trash/c")
        rename(site, "a", "first")
        rename(site, "first", "second")
        send(signal.SIGCONT, watcher)
        site.in_sync()
        assert tree(on(site, "b1", "second")) == {b"stays": b"here"}


@pytest.mark.parametrize("kind, is_pool", [("shfs", True), ("other", False)])
def test_unraid_is_known_by_the_type_of_its_mount_and_elsewhere_the_quarter_stays(site, kind, is_pool):
    needs_private_mounts()
    with Hanging(site, "-o", "entry_timeout=0,attr_timeout=0,subtype=" + kind) as mount:
        make(site, {**LARGE, **SMALL}, "behind")
        serve(site, keeping(site), knarr={"folders": [{"path": mount.disk, "uri": URI}]})
        site.in_sync()
        for name in SMALL:
            os.remove(site.path("behind", name))
        site.knarr("wait", code=int(is_pool))
        assert len(files_in(on(site, "primary"))) == len(LARGE) + len(SMALL) * is_pool
