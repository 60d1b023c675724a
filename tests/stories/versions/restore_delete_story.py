"""`restore --delete` also takes away what came later, and destroys nothing."""

import glob
import json
import os
import shutil
import subprocess
import time

import pytest

from support import MIB, content_of, has, needs_root, same, tree, until
from support.disks import Mounted
from support.folders import await_finding, await_ok, entries, folder, keeping, remove, rename, set_aside, start_watcher, stopped, watching
from support.owners import give
from support.restores import point, printed, restore, source
from support.trees import make, serve
from support.versions import files, moment, now

EXACT = ["--overwrite", "--delete"]


def test_the_tree_is_as_it_was_and_the_later_state_can_come_back(site):
    watching(site, {"log": b"one\n", "was a file": b"f", "was a directory/a": b"a", "same": b"s"})
    before, then = moment(site), entries(source(site))
    remove(site, "was a file", "was a directory")
    make(site, {"log": b"one\ntwo\n", "was a file/deep/inner": b"i", "was a directory": b"d", "new/sub/b": b"b"})
    os.symlink("same", source(site, "link"))
    os.mkdir(source(site, "empty"))
    after, later = moment(site), entries(source(site))
    preview = json.loads(site.knarr("restore", source(site), "--at", before, *EXACT, "--dry-run", "--json"))
    same((preview["restored"], preview["deleted"], entries(source(site))), (4, 3, later))
    has(restore(site, source(site), "--at", before, *EXACT), "3 deleted")
    same(entries(source(site)), then)
    site.in_sync()
    restore(site, source(site), "--at", after, *EXACT)
    same(entries(source(site)), later)


def test_delete_needs_a_time_and_overwrite(site):
    watching(site, {"a": b"a"})
    has(restore(site, source(site), "--delete", code=2), "--at TIME")
    has(restore(site, source(site), "--at", "0s", "--delete", code=2), "needs --overwrite")


@pytest.mark.skipif(not shutil.which("git"), reason="needs git")
def test_a_consistent_restore_sets_a_repository_back(site):
    def git(*words):
        return subprocess.run(["git", "-C", source(site), "-c", "user.name=a", "-c", "user.email=a@b", *words], check=True,
                              capture_output=True).stdout

    make(site, {"file": b"1"})
    for words in ["init"], ["add", "."], ["commit", "-m1"], ["pack-refs", "--all"]:
        git(*words)
    watching(site, {})
    before, then, commit = point(site), entries(source(site)), git("rev-parse", "HEAD")
    make(site, {"file": b"2"})
    git("commit", "-am2")
    site.in_sync()
    restore(site, source(site), "--at", before, "--consistent", "--overwrite")
    same((entries(source(site)), git("rev-parse", "HEAD")), (then, commit))


def test_what_the_watcher_leaves_out_stays(site):
    watching(site, {"d/a": b"a"}, exclude=["*.tmp", "cache/"])
    before = moment(site)
    kept = {"d/x.tmp": b"t", "cache/c": b"c", "later/y.tmp": b"t", "backup/.knarr-place": b"{}", "backup/file": b"b"}
    make(site, {**kept, "later/z": b"z"})
    os.mkfifo(source(site, "pipe"))
    restore(site, source(site), "--at", before, *EXACT)
    same({name: content_of(source(site, name)) for name in kept}, kept)
    same(sorted(os.listdir(source(site, "later"))) + [os.path.exists(source(site, "pipe"))], ["y.tmp", True])


def test_knarrs_own_settings_stay(site):
    make(site, {"a": b"a"})
    serve(site, keeping(site), knarr=folder(site))
    before = moment(site)
    shutil.copy(site.conf, source(site, "ov.conf"))
    site.knarr("--config", source(site, "ov.conf"), "restore", source(site), "--at", before, *EXACT)
    same(content_of(source(site, "ov.conf")), content_of(site.conf))


@pytest.mark.slow
def test_another_mount_stays(site):
    watching(site, {"a": b"a"})
    before = moment(site)
    with Mounted(site, "source/disk", MIB):
        make(site, {"disk/later": b"l", "later": b"l"})
        restore(site, source(site), "--at", before, *EXACT)
        same(tree(source(site)), {b"a": b"a", b"disk": None, b"disk/later": b"l"})


def test_a_later_file_that_no_backup_has_is_set_aside(site):
    watching(site, {"a": b"a"})
    before = moment(site)
    site.write("beside", "so that the backup is past that time", "--wait")
    site.knarr("backup", "pause", "b1")
    make(site, {"d/thesis": b"only here"})
    restore(site, source(site), "--at", before, *EXACT)
    same((tree(source(site)), set_aside(site)), ({b"a": b"a"}, {"d/thesis": b"only here"}))


def test_nothing_is_taken_away_for_a_time_that_no_backup_reaches(site):
    watching(site, {"a": b"a"}, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"b": b"1"})
    until(lambda: site.run("cat", source(site, "b")).stdout == b"1", "the primary has the file")
    before = now()
    make(site, {"b": b"22"})
    until(lambda: site.run("cat", source(site, "b")).stdout == b"22", "the primary has the edit")
    has(restore(site, source(site), "--at", before, *EXACT, "--yes", code=1), "no backup reaches that time")
    same(content_of(source(site, "b")), b"22")


def test_a_time_before_the_first_copy_is_refused(site):
    make(site, {"a": b"a"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    site.write("beside", "a recovery point", "--wait")
    time.sleep(1.5)
    early = now()
    start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    point(site)
    for more in ["--delete"], ["--consistent"]:
        make(site, {"later": b"l"})
        said = restore(site, source(site), "--at", early, "--overwrite", *more, code=1)
        same(("no complete copy" in said, tree(source(site))), (True, {b"a": b"a", b"later": b"l"}))
        restore(site, *printed(said))
        same(tree(source(site)), {b"a": b"a"})


def test_a_file_that_the_watcher_had_not_seen_at_that_time_stays(site):
    watching(site, {"a": b"monday"})
    with stopped(site):
        make(site, {"a": b"tuesday", "unseen/b": b"b"})
        time.sleep(0.3)
        before, then = now(), tree(source(site))
        make(site, {"later": b"l"})
    site.in_sync()
    said = restore(site, source(site), "--at", before, *EXACT, code=1)
    same(tree(source(site)), then)
    restore(site, *printed(said))
    same(tree(source(site)), {b"a": b"monday"})


def test_files_that_have_moved_with_their_directories_are_no_doubt(site):
    watching(site, {"a/same name": b"a", "a/1": b"1", "b/same name": b"bb"})
    make(site, {"album/photo": b"p"}, "outside")
    before, then = point(site), entries(source(site))
    for old, new in ("a", "between"), ("b", "a"), ("between", "b"), ("../outside/album", "album"):
        rename(site, old, new)
    site.in_sync()
    restore(site, source(site), "--at", before, *EXACT)
    same(entries(source(site)), then)


def test_a_later_directory_of_another_user_goes_and_stays_private(site):
    needs_root()
    watching(site, {"plugin": b"was a file"})
    before = moment(site)
    site.write("beside", "so that the backup is past that time", "--wait")
    site.knarr("backup", "pause", "b1")
    remove(site, "plugin")
    make(site, {"plugin/data": b"only here"})
    give(source(site, "plugin"), 5001, mode=0o700)
    restore(site, source(site), "--at", before, *EXACT)
    (kept,) = glob.glob(source(site, ".knarr/replaced/*/plugin/.knarr/replaced/*/data"))
    same((tree(source(site)), content_of(kept)), ({b"plugin": b"was a file"}, b"only here"))


def test_a_path_that_did_not_exist_is_not_taken_away_as_a_whole(site):
    watching(site, {"a": b"a"})
    before = moment(site)
    make(site, {"later/b": b"b"})
    site.in_sync()
    for name in "later", "later/b":
        has(restore(site, source(site, name), "--at", before, *EXACT, code=1), "no backup has")
    same(content_of(source(site, "later/b")), b"b")


def test_a_large_rollback_says_how_to_end_the_alarm_that_it_raises(site):
    names = ["%d" % number for number in range(8)]
    watching(site, {name: b"first " + name.encode() for name in names})
    before = moment(site)
    make(site, {name: b"second " + name.encode() for name in names})
    await_finding(site, "were removed or replaced")
    site.knarr("folder", "accept", "source", "--yes")
    site.in_sync()
    await_ok(site)
    site.in_sync()
    said = restore(site, source(site), "--at", before, "--overwrite")
    site.in_sync()
    same("folder accept" in said, site.run("status", "--check").returncode == 1, said)


def test_outside_a_folder_the_primary_is_set_back(site):
    serve(site, keeping(site))
    for name in "d/a", "d/was a file", "d/was a directory/b":
        site.write(name, name, "--wait")
    before, then = moment(site), files(site)
    site.knarr("rm", "-r", "d/was a file", "d/was a directory")
    for name in "d/a", "d/was a file/inner", "d/was a directory", "d/new/c":
        site.write(name, "later", "--wait")
    site.knarr("backup", "pause", "b1")
    site.write("d/only here", "unprotected")
    has(restore(site, "d", "--at", before, *EXACT), "d/only here; no backup keeps what it held, so the primary has set it aside")
    same((files(site), site.run("stat", "d/new").returncode), (then, 1))


def test_all_accounts_are_set_back_with_their_buckets(site):
    serve(site, keeping(site))
    site.knarr("mkdir", "s3://photos")
    site.write("s3://photos/a", "a", "--wait")
    before = point(site)
    site.write("s3://photos/later", "l", "--wait")
    site.write("later", "l", "--wait", "--account", "new")
    restore(site, "--all", "--at", before, "--consistent", "--overwrite")
    same(site.knarr("ls", "s3://photos").split(), ["a"])
    site.refused("stat", "later", "--account", "new")
