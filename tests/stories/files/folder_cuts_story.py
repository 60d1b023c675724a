"""The power fails during the first copy of a folder, and during its restore. Nothing is torn, and nothing is lost."""

import os
import random
import signal
import subprocess

import pytest

from support import MIB, SEED, LeftOut, backup, content_of, files_in, same, until
from support.calls import under_strace
from support.folders import await_ok, entries, folder, remove, start_watcher
from support.image import LOG_DROPPED, LOG_FLUSHED, Image, cut, reason_against_images
from support.placeholders import placeholders
from support.trees import URI, make, on
from support.versions import moment

on_each_file_system = pytest.mark.parametrize("kind", ["ext4", "xfs"])


@pytest.fixture
def disk(site, kind):
    """Return a function that mounts a new disk at a directory of the site."""
    images = []
    reason = reason_against_images(kind)
    if reason:
        raise LeftOut(reason)
    yield lambda name: images.append(Image(kind, site.path(name))) or images[-1]
    for image in images:
        image.close()


def make_files(site, chance):
    """Return the contents of 600 files, of all sizes that travel in different ways."""
    sizes = [0, 100, 5000] * 8 + [100_000] * 5 + [MIB + 1]
    files = {"d/%d/%d" % (number // 40, number): chance.randbytes(chance.choice(sizes)) for number in range(600)}
    make(site, files)
    return files


def back_up(site):
    """Return a time at which the backup had the folder. Nobody watches it afterwards."""
    site.configure([backup("b1", site.path("b1"), keep_days=7)], knarr=folder(site, external=True))
    site.start()
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    time = moment(site)
    watcher.terminate()
    watcher.wait()
    return time


def restore_and_cut(site, home, words, chance):
    """Cut the power at a random step of the restore."""
    call, count = chance.choice([("linkat", 700), ("renameat2", 600), ("fchmod", 600), ("syncfs", 8)])
    restore = under_strace(site, "-etrace=" + call, "-einject=%s:signal=KILL:when=%d" % (call, chance.randrange(1, count)), words=words)
    restore.communicate()
    cut(home.mount_point, chance.choice([LOG_DROPPED, LOG_FLUSHED]))
    home.remount()


@on_each_file_system
def test_after_a_cut_a_restored_file_is_whole_or_absent_and_after_the_end_all_are_there(site, disk):
    chance, home = random.Random(SEED), disk("source")
    files = make_files(site, chance)
    os.symlink("0/0", site.path("source/d/link"))
    os.chmod(site.path("source/d/3"), 0o750)
    whole = entries(site.path("source/d"))
    words = ["restore", site.path("source/d"), "--at", back_up(site)]
    for _ in range(8):
        remove(site, "d")
        subprocess.run(["sync", "-f", home.mount_point], check=True)
        restore_and_cut(site, home, words, chance)
        assert all(content_of(site.path("source", name)) == files[name] for name in files if os.path.exists(site.path("source", name)))
        site.knarr(*words, "--overwrite")
        cut(home.mount_point)
        home.remount()
        same({name: entry for name, entry in entries(site.path("source/d")).items() if ".knarr-tmp" not in name}, whole)


@on_each_file_system
def test_after_a_cut_each_replaced_file_is_in_its_place_or_set_aside(site, disk):
    chance, home = random.Random(SEED), disk("source")
    files = make_files(site, chance)
    words = ["restore", site.path("source/d"), "--at", back_up(site), "--overwrite"]
    for turn in range(8):
        work = {name: b"%s, turn %d" % (name.encode(), turn) for name in files if files[name]}
        make(site, work)
        subprocess.run(["sync", "-f", home.mount_point], check=True)
        restore_and_cut(site, home, words, chance)
        kept = {content_of(os.path.join(here, name)) for here, _, names in os.walk(home.mount_point) for name in names}
        assert all(content_of(site.path("source", name)) in (files[name], work[name]) and work[name] in kept for name in work)
    site.knarr(*words)
    cut(home.mount_point)
    home.remount()
    same({name: content_of(site.path("source", name)) for name in files}, files)


@on_each_file_system
def test_a_first_copy_goes_on_after_each_cut_and_what_it_has_acknowledged_is_there(site, disk):
    chance, disks = random.Random(SEED), [disk("data"), disk("usb")]
    os.symlink("usb/knarr", site.path("b1"))
    os.mkdir(site.path("usb/knarr"))
    files = make_files(site, chance)
    site.configure([backup("b1", site.path("usb/knarr"), keep_days=7)], knarr=folder(site, external=True))
    answered = []
    for goal in sorted(chance.sample(range(1, len(files)), 8)) + [len(files)]:
        site.start()
        same({name: content_of(on(site, "primary", name)) for name in answered}, {name: files[name] for name in answered})
        watcher = start_watcher(site)
        until(lambda: len(files_in(on(site, "primary"))) >= goal, "the copy has %d files" % goal)
        listed = site.knarr("glob", "**", "-u", URI).split()
        answered = [name for name in files if URI + "/" + name in listed]
        watcher.kill()
        site.stop(signal.SIGKILL)
        for image in disks:
            cut(image.mount_point, chance.choice([LOG_DROPPED, LOG_FLUSHED]))
            image.remount()
    site.start()
    start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the copy is complete")
    await_ok(site)
    site.knarr("verify", "--content")
    same({name: content_of(on(site, "b1", name)) for name in files}, files)
    assert answered
    site.stop()


@on_each_file_system
def test_a_folder_without_a_copy_survives_cuts_of_its_three_disks(site, disk):
    """The folder is edited between the cuts, and may itself lose these edits."""
    chance, disks = random.Random(SEED), [disk("source"), disk("data"), disk("usb")]
    os.symlink("usb/knarr", site.path("b1"))
    os.mkdir(site.path("usb/knarr"))
    files = {"d/%d/%d" % (number // 20, number): chance.randbytes(chance.choice([100, 100_000, 100_000, MIB])) for number in range(100)}
    make(site, files)
    subprocess.run(["sync", "-f", site.path("source")], check=True)
    site.configure([backup("b1", site.path("usb/knarr"), keep_days=7)], knarr=folder(site, copy=False, exclude=["lost+found"]))
    for goal in sorted(chance.sample(range(1, len(files)), 8)):
        site.start()
        until(lambda: len(files_in(on(site, "b1"))) >= goal, "the backup has %d files" % goal)
        make(site, {name: chance.randbytes(len(files[name])) for name in chance.sample(sorted(files), 2)})
        site.run("wait", "--timeout", "%.2f" % chance.uniform(0.01, 0.3))
        site.stop(signal.SIGKILL)
        for image in disks:
            cut(image.mount_point, chance.choice([LOG_DROPPED, LOG_FLUSHED]))
            image.remount()
    site.start()
    site.in_sync()
    await_ok(site)
    site.knarr("verify", "--content")
    assert placeholders(site)
    same([name for name in files if content_of(on(site, "b1", name)) != content_of(site.path("source", name))], [])
    site.stop()
