"""A restore can always be finished: after a kill, and on a full disk."""

import glob
import os
import shutil
import time

import pytest

from support import MIB, content_of, has, needs_root, same, tree, until
from support.calls import under_strace
from support.disks import Mounted
from support.folders import await_finding, entries, folder, keeping, remove, set_aside, start_watcher, watching
from support.owners import give
from support.restores import printed, restore, source
from support.trees import URI, make, serve
from support.versions import files, moment

FILES = {"d/%d/%02d" % (number // 10, number): b"%d" % number for number in range(30)}


def kill_at(site, call, count, *words):
    command = under_strace(site, "-etrace=" + call, "-einject=%s:signal=KILL:when=%d" % (call, count), words=["restore", *words])
    said = command.communicate()[0].decode()
    assert command.returncode != 0, said
    return said


def notes(site):
    return glob.glob(source(site, ".knarr/*.note"))


def lose_directory(site):
    watching(site, {**FILES, "stays": b"s"})
    remove(site, "d")
    site.in_sync()


def test_the_same_command_goes_on_and_removes_its_note(site):
    make(site, FILES)
    os.chmod(source(site, "d/0"), 0o555)
    watching(site, {"stays": b"s"})
    before = entries(source(site))
    os.chmod(source(site, "d/0"), 0o755)
    remove(site, "d")
    site.in_sync()
    kill_at(site, "linkat", 5, source(site, "d"))
    site.in_sync()
    has(restore(site, source(site, "d")), "goes on")
    same((tree(source(site)).keys(), os.path.exists(source(site, ".knarr"))), ({name.encode() for name in before}, False))


@pytest.mark.parametrize("call, count", [("mkdirat", 2), ("linkat", 5)])
def test_a_lost_folder_gets_the_files_whose_removal_was_copied(site, call, count):
    watching(site, FILES)
    remove(site, "d/2")
    site.in_sync()
    os.rename(source(site), site.path("trash"))
    shutil.rmtree(site.path("trash"))
    await_finding(site, "If the directory is lost")
    kill_at(site, call, count, source(site))
    restore(site, source(site))
    same({name: content_of(source(site, name)) for name in FILES}, FILES)


def test_an_age_means_the_same_time_when_the_restore_goes_on(site):
    watching(site, FILES)
    time.sleep(3)
    make(site, dict.fromkeys(FILES, b"bad"))
    words = [source(site), "--at", "2s", "--overwrite"]
    kill_at(site, "renameat2", 5, *words)
    site.in_sync()
    time.sleep(3)
    restore(site, *words)
    same({name: content_of(source(site, name)) for name in FILES}, FILES)


@pytest.mark.parametrize("spoil", ["another command", "another owner", "a month"])
def test_a_note_counts_only_for_the_same_users_same_command(site, spoil):
    lose_directory(site)
    kill_at(site, "linkat", 5, source(site, "d"))
    (note,) = notes(site)
    if spoil == "another owner":
        needs_root()
        give(note, 5002)
    if spoil == "a month":
        os.utime(note, (0, time.time() - 30 * 86400))
    site.in_sync()
    said = restore(site, source(site, "d"), *["--from", "b1"] * (spoil == "another command"), code=1)
    assert "goes on" not in said, said


def test_without_a_note_a_large_restore_prints_the_command_that_goes_on(site):
    make(site, {"%03d" % number: b"%d" % number for number in range(300)})
    serve(site, keeping(site))
    site.knarr("put", "-r", "source", URI, "--wait")
    before = files(site).keys()
    site.knarr("rm", "-r", URI, "--wait")
    restore(site, *printed(kill_at(site, "poll", 200, URI)))
    same({name.decode() for name, content in tree(site.path("data/viking/default/resources")).items() if content}, set(before))


@pytest.mark.slow
@pytest.mark.parametrize("count, size", [(10, 300_000), (1, 2500_000)])
def test_on_a_full_disk_the_printed_command_gives_up_what_no_backup_has(site, count, size):
    good, evil = ({"%02d" % number: os.urandom(size) for number in range(count)} for _ in range(2))
    with Mounted(site, "source", 4 * MIB):
        make(site, {**good, ".knarr/replaced/earlier/kept": b"another restore's"})
        serve(site, keeping(site), knarr=folder(site, external=True))
        watcher = start_watcher(site)
        until(lambda: site.run("wait").returncode == 0, "the first copy")
        words = [source(site), "--at", moment(site), "--overwrite"]
        watcher.terminate()
        watcher.wait()
        make(site, evil)
        restore(site, *words, code=1)
        said = restore(site, *words, code=1)
        has(said, "no backup has what these files hold", source(site, "%02d" % (count - 1)))
        restore(site, *printed(said))
        same(({name: content_of(source(site, name)) for name in good}, set_aside(site), notes(site)), (good, {"kept": b"another restore's"}, []))


@pytest.mark.slow
def test_if_an_attackers_new_files_fill_the_disk_the_printed_commands_finish(site):
    good = {"%02d" % number: os.urandom(300_000) for number in range(10)}
    with Mounted(site, "source", 4 * MIB):
        watching(site, good)
        words = [source(site), "--at", moment(site)]
        for name in good:
            remove(site, name)
            make(site, {name + ".locked": os.urandom(300_000)})
        site.in_sync()
        for _ in range(2):
            words = printed(restore(site, *words, code=1))
        restore(site, *words)
        same(tree(source(site)), {name.encode(): content for name, content in good.items()})


def test_a_kill_during_a_removal_keeps_no_later_directory(site):
    watching(site, {"stays": b"s"})
    words = [source(site), "--at", moment(site), "--overwrite", "--delete"]
    make(site, {"later/file": b"new"})
    site.in_sync()
    kill_at(site, "unlinkat", 2, *words)
    same(len(glob.glob(source(site, "later/.knarr-tmp-*"))), 1)
    restore(site, *words)
    same(sorted(os.listdir(source(site))), [".knarr", "stays"])
