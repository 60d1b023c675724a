"""A folder with away_days may sleep or be unplugged, but only after its watcher has sent everything."""

import os
import shutil
import signal

import pytest

from support import LeftOut, clocks, has, until
from support.folders import folder, keeping, mirrored, start_watcher, watching
from support.health import ends_ok, expect, problems
from support.processes import children
from support.trees import URI, make, serve

FILES = {"a": b"a", "d/b": b"b"}
UNSENT = "away_days does not apply"


def unplug(site, leaves_mount_point=False):
    os.renames(site.path("source"), site.path("drawer/disk"))
    if leaves_mount_point:
        os.mkdir(site.path("source"))


def plug(site):
    os.rename(site.path("drawer/disk"), site.path("source"))


def is_left_out(site):
    for command in "wait", "drill":
        done = site.run(command)
        assert done.returncode == 0, done
        has(done.stderr.decode(), site.path("source") + " is left out")
    expect(site, "folder_away", URI, "away since 2", "due back by 2")
    ends_ok(site, "folder_away")


def laptop(site, **more):
    make(site, FILES)
    serve(site, keeping(site), knarr=folder(site, external=True, away_days=3, **more))
    watcher = start_watcher(site)
    site.knarr("wait")
    return watcher


@pytest.mark.parametrize("leaves_mount_point", [False, True])
def test_an_unplugged_disk_is_a_note_also_after_a_crash(site, leaves_mount_point):
    watching(site, FILES, away_days=3)
    unplug(site, leaves_mount_point)
    is_left_out(site)
    has(site.knarr("folder", "list"), "away")
    has(site.refused("wait", URI), "it is away")
    site.knarr("wait", "viking://resources/")
    site.servers[-1].kill()
    site.servers[-1].wait()
    site.start()
    is_left_out(site)
    make(site, {"new": b"from another machine"}, "drawer/disk")
    plug(site)
    assert not site.run("wait").stderr
    mirrored(site)
    ends_ok(site)


def test_away_days_are_off_by_default_and_can_be_set_afterwards(site):
    watching(site, FILES)
    unplug(site)
    site.refused("wait")
    expect(site, "folder_unreadable", URI)
    site.knarr("config", "set", "knarr.folders[0].away_days", "3")
    ends_ok(site, "folder_away")


def test_a_renamed_folder_and_files_in_the_mount_point_are_not_excused(site):
    watching(site, FILES, away_days=3)
    os.rename(site.path("source"), site.path("renamed"))
    has(site.refused("wait"), "was renamed")
    os.rename(site.path("renamed"), site.path("source"))
    site.knarr("wait")
    unplug(site, leaves_mount_point=True)
    is_left_out(site)
    make(site, {"stray": b"s"})
    expect(site, "folder_differs", URI)


def test_a_disk_that_leaves_right_after_a_change_is_not_excused(site):
    watching(site, FILES, away_days=3)
    watcher = children(site.servers[-1].pid)[0]
    os.kill(watcher, signal.SIGSTOP)
    make(site, {"photo": b"p"})
    unplug(site)
    os.kill(watcher, signal.SIGCONT)
    expect(site, "folder_unreadable", URI, UNSENT)
    assert site.stop() == 0
    site.start()
    site.refused("wait")
    expect(site, "folder_unreadable", URI, UNSENT)


@pytest.mark.parametrize("name, is_excused", [("cache.tmp", True), ("film.part", False)])
def test_a_watcher_that_ends_says_whether_it_has_sent_everything(site, name, is_excused):
    watcher = laptop(site, exclude=["*.tmp"])
    watcher.send_signal(signal.SIGSTOP)
    make(site, {name: b"the last change"})
    watcher.terminate()
    watcher.send_signal(signal.SIGCONT)
    assert watcher.wait() == 0
    assert (problems(site) == []) == is_excused


def test_the_excuse_ends_with_its_days_a_dropped_exclude_or_a_recovery(site):
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    watcher = laptop(site, exclude=["*.tmp"])
    watcher.kill()
    assert site.stop() == 0
    clocks.start(site, "+2d")
    ends_ok(site, "folder_away")
    clocks.set_clock(site, "+4d")
    has(site.knarr("status", "--check", code=1), "was due back by")
    clocks.set_clock(site, "+2d")
    site.knarr("config", "unset", "knarr.folders[0].exclude")
    has(site.knarr("status", "--check", code=1), UNSENT)
    site.knarr("config", "set", "knarr.folders[0].exclude", '["*.tmp"]')
    ends_ok(site, "folder_away")
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    site.knarr("recover")
    site.start()
    has(site.knarr("status", "--check", code=1), UNSENT)


@pytest.mark.slow
def test_a_sleeping_laptop_is_a_note_unless_a_file_was_waiting(site):
    watcher = laptop(site)
    watcher.send_signal(signal.SIGSTOP)
    is_left_out(site)
    assert site.stop() == 0
    site.start()
    assert problems(site) == []
    is_left_out(site)
    watcher.send_signal(signal.SIGCONT)
    ends_ok(site)

    with open(site.path("source/film.part"), "wb", buffering=0) as waiting:
        waiting.write(b"unsent")
        for name in "first", "second":  # a report lies between the two
            make(site, {name: b"x"})
            until(lambda: site.run("stat", URI + "/" + name).returncode == 0, "the file has arrived")
        watcher.send_signal(signal.SIGSTOP)
        expect(site, "watcher_missing", URI, UNSENT)
        site.refused("wait")


@pytest.mark.slow
def test_the_servers_own_watcher_may_not_hang(site):
    watching(site, FILES, away_days=3)
    watcher = children(site.servers[-1].pid)[0]
    os.kill(watcher, signal.SIGSTOP)
    expect(site, "watcher_failed", URI)
    os.kill(watcher, signal.SIGCONT)
    ends_ok(site)
