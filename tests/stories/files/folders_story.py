"""Watched folders: other programs write to a directory, and the backups follow."""

import contextlib
import json
import mmap
import os
import random
import re
import shlex
import shutil
import signal
import sqlite3
import subprocess
import sys
import time

import pytest

from support import (AT_WORKERS, MIB, TIMEOUT_SECONDS, LeftOut, backup, clocks, content_if_there, content_of, has, manifest,
                     needs_root, tree, until)
from support.disks import Hanging, Mounted
from support.encryption import configure as encrypt
from support.folders import (MANY, await_finding, await_ok, check, folder, keeping, mirrored, remove, rename, start_watcher,
                             stopped, watching)
from support.redirects import extensions, over_size, rule
from support.trees import URI, make, on, serve
from support.versions import moment


def arrives(site, name, content):
    until(lambda: os.path.isfile(on(site, "b1", name)) and content_if_there(on(site, "b1", name)) == content,
          name + " is on the backup")


def children(site):
    pid = site.servers[-1].pid
    return subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True).stdout.split()


def is_exact(site):
    """The folder is healthy and equal to its copy, without an operator."""
    site.in_sync()
    assert tree(on(site, "b1")) == tree(site.path("source"))
    has(site.knarr("status", "--check"), "OK")


@contextlib.contextmanager
def mounted(site, disk, name):
    needs_root()
    if subprocess.run(["mount", "--bind", site.path(disk), site.path("source", name)]).returncode:
        raise LeftOut("needs mount")
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", site.path("source", name)], check=True)


def test_new_changed_renamed_and_removed_files_arrive(site):
    watching(site, {"a": b"a", "d/e/large": os.urandom(2 * MIB), "gone": b"g", "text": b"1"}, exclude=["*.tmp"])
    inode = os.stat(on(site, "primary", "d/e/large")).st_ino
    make(site, {"a": b"b", "C#?%41": b"c", "text.tmp": b"2", **{"n/%d/x/y/z" % n: b"z" for n in range(10)}})
    rename(site, "text.tmp", "text")
    rename(site, "d", "between")
    rename(site, "between", "moved")
    make(site, {"moved/e/new": b"n"})
    os.link(site.path("source/a"), site.path("source/hard"))
    mirrored(site)
    rename(site, "moved/e/large", "large")
    rename(site, "text", "text~")
    make(site, {"text": b"3"})
    mirrored(site)
    assert os.stat(on(site, "primary", "large")).st_ino == inode, "a rename uploads nothing"
    os.remove(site.path("source/gone"))
    os.mkfifo(site.path("source/pipe"))
    os.symlink("/etc", site.path("source/link"))
    rename(site, "moved", "moved.tmp")
    make(site, {"moved.tmp/secret": b"s"})
    site.in_sync()
    assert content_of(on(site, "b1", "link")) == b"/etc"
    assert [name for name in ("gone", "moved", "moved.tmp", "pipe") if os.path.exists(on(site, "b1", name))] == []
    await_ok(site)


def test_a_folder_is_added_listed_and_removed_with_one_command_each(site):
    make(site, {**MANY, "cache/x": b"x"})
    serve(site, keeping(site))
    has(site.knarr("folder", "list"), "No folder is watched")
    has(site.refused("folder", "add", "missing"), "missing cannot be read")
    has(site.refused("folder", "add", "source/d0/f0"), "is not a directory")
    has(site.knarr("folder", "add", "source", URI, "--exclude", "cache/"), "second copy: 40 files")
    has(site.refused("folder", "add", "source"), "is watched already")
    has(site.refused("folder", "watch", "source"), "the server itself watches")
    site.in_sync()
    assert {name: content_of(on(site, "b1", name)) for name in MANY} == MANY
    for words in ("status",), ("folder", "list"):
        has(site.knarr(*words), "watching", site.path("source") + " -> " + URI)
    listed = json.loads(site.knarr("status", "--json"))["folders"]
    assert [(one["path"], one["state"], one["complete_ns"] > 0) for one in listed] == [(site.path("source"), "watching", True)]
    if not AT_WORKERS:
        assert json.loads(site.knarr("backup", "list", "--json")) == \
            [{"name": "b1", "backend": "local", "location": site.path("b1"), "keep_days": 30, "keep_months": 12, "encrypted": False}]
        has(site.knarr("backup", "list"), "b1", site.path("b1"))
    has(site.knarr("folder", "remove", "source"), "Its copy stays")
    until(lambda: not children(site), "the watcher ends")
    has(site.refused("folder", "remove", "source"), "is not a watched folder")
    site.write(URI + "/later", "the only copy")
    site.knarr("folder", "add", "source", URI, "--exclude", "cache/")
    await_finding(site, "such as 'later'")


def test_wait_and_drill_cover_the_folder_and_name_unsent_files(site):
    watching(site, {"a": b"a"})
    files = {"holiday/%d" % number: b"%d" % number for number in range(300)} | {"holiday/film": os.urandom(8 * MIB)}
    make(site, files, "outside")
    with open(site.path("source/log"), "wb", buffering=0) as log:
        log.write(b"is never closed")
        os.rename(site.path("outside/holiday"), site.path("source/holiday"))
        site.in_sync()
        assert tree(on(site, "b1")) == tree(site.path("source"))
        log.write(b", and grows")
        has(site.knarr("drill", "--all"), "303 files")
        assert content_of(on(site, "primary", "log")) == b"is never closed, and grows"
    make(site, {".knarr-x": b"a reserved name"})
    has(site.refused("wait"), "is not complete on the primary", ".knarr-x")
    for directory in "source", "./source/", site.path("source/holiday"):
        has(site.refused("wait", directory), "is not complete on the primary")
    site.knarr("wait", "viking://resources/elsewhere")


def test_wait_finds_the_changes_that_cause_no_event(site):
    watching(site, {"linked": b"one", "mapped": b"one", **MANY})
    os.link(site.path("source/linked"), site.path("outside"))
    with open(site.path("source/mapped"), "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        for content in b"two", b"six":  # the second write finds its page dirty, and leaves the time alone
            pages[:] = content
            make(site, {"outside": content}, ".")
            is_exact(site)


@pytest.mark.slow
def test_wait_holds_no_removal_that_the_watcher_has_seen(site):
    """The comparison for the wait runs while the watcher still works through the batches of removals."""
    names = ["d%d/%d" % (number, number) for number in range(2500)]
    watching(site, {"stays": b"s", **{name: name.encode() for name in names}})
    watcher = int(children(site)[0])
    os.kill(watcher, signal.SIGSTOP)
    remove(site, *names, *("d%d" % number for number in range(10, 2500)))
    site.refused("wait", "--timeout", "1")  # so the request is there before the watcher reads an event
    os.kill(watcher, signal.SIGCONT)
    waiting = site.start_client("wait")
    while waiting.poll() is None:  # the log leaves out a problem that ends soon
        assert "folder_differs" not in site.knarr("status")
    assert waiting.returncode == 0 and tree(on(site, "b1")) == tree(site.path("source"))


@pytest.mark.slow
def test_wait_ends_in_a_folder_that_never_rests(site):
    """Directories come and go faster than the watcher can follow."""
    churn = "import itertools, os, time\nfor n in itertools.count():\n    os.mkdir(str(n)); n >= 200 and os.rmdir(str(n - 200)); time.sleep(0.002)"
    watching(site, {"busy/stays": b"s"})
    with subprocess.Popen([sys.executable, "-c", churn], cwd=site.path("source/busy")) as program:
        try:
            until(lambda: len(os.listdir(site.path("source/busy"))) > 100, "the program is busy")
            make(site, {"notes": b"n"})
            site.knarr("wait", "--timeout", str(TIMEOUT_SECONDS))
        finally:
            program.kill()
    assert content_of(on(site, "b1", "notes")) == b"n"


def test_accept_does_not_choose_between_two_machines_with_the_same_path(site):
    laptops = [{"path": "/home/ann/Documents", "uri": URI + name, "external": True} for name in "12"]
    site.configure([keeping(site)], knarr={"folders": laptops})
    site.start()
    has(site.refused("folder", "accept", "/home/ann/Documents", "--yes"), URI + "1", URI + "2")


def test_only_the_watcher_changes_the_copy(site):
    watching(site, {"d/doc": b"good"})
    site.write("viking://resources/beside", "good")
    for words in (("write", URI + "/new", "--content", "x"), ("rm", URI + "/d/doc"), ("mkdir", URI + "/e"), ("rm", "-r", URI),
                  ("chmod", "600", URI + "/d/doc"), ("mv", URI, "elsewhere"), ("mv", "beside", URI + "/beside")):
        has(site.refused(*words), "is the copy of a watched folder")


def test_a_large_file_delays_no_other_file_and_no_rename(site):
    watching(site, {"d/a": b"a"})
    with open(site.path("source/d/huge"), "wb") as file:
        file.truncate(1 << 32)
    for name, content in (("d/small", b"s"), ("d/medium", os.urandom(2 * MIB))):
        make(site, {name: content})
        arrives(site, name, content)
    rename(site, "d", "e")
    arrives(site, "e/small", b"s")
    assert not os.path.exists(on(site, "primary", "e/huge"))


def test_in_sync_mode_a_paused_backup_does_not_stop_the_watcher(site):
    make(site, {"a": b"a"})
    serve(site, keeping(site), keeping(site, "b2"), sync_type="sync")
    site.knarr("backup", "pause", "b2")
    site.knarr("folder", "add", "source", URI)
    mirrored(site)
    until(lambda: "folder" not in check(site), "the folder is healthy")


@pytest.mark.slow
def test_a_name_that_the_server_refuses_is_a_finding_until_the_file_goes(site):
    names = ("a/.redirect.json", "a/\udcff", "a/.knarr-x")
    make(site, dict.fromkeys((*names, "a/fine"), b"x"))
    serve(site, keeping(site), knarr=folder(site))
    await_finding(site, "not sent")
    arrives(site, "a/fine", b"x")
    for name in names:
        os.remove(site.path("source", name))
    await_ok(site)


def test_knarrs_own_places_in_the_folder_are_left_out_also_a_new_place(site):
    make(site, {"a": b"a"})
    os.mkdir(site.path("later"))
    settings = {"folders": [{"path": site.directory, "uri": URI, "exclude": ["/log"]}]}
    serve(site, keeping(site), knarr=settings)
    arrives(site, "source/a", b"a")
    await_ok(site)
    before = children(site)
    site.configure([keeping(site), backup("b2", site.path("later"))], knarr=settings)
    site.knarr("config", "reload")
    for content in (b"b", b"c"):
        make(site, {"a": content})
        arrives(site, "source/a", content)
        site.in_sync()
    assert children(site) == before
    for name in ("b1", "data/viking", "later/default"):
        assert not os.path.exists(on(site, "primary", name)), name


def test_the_folders_of_ov_conf_follow_reloads_and_restarts(site):
    make(site, {"a": b"a", "b": b"b"})
    serve(site, keeping(site))
    site.configure([keeping(site)], knarr={"folders": [{"uri": URI}, {"path": "x", "uri": URI + "/x"}, {"path": "y", "uri": "y"}, 7]})
    has(site.refused("config", "reload", code=2), "folders[0].path", "overlaps with the copy of folders[0]", "folders[2].uri", "folders[3]")
    site.configure([keeping(site)], knarr=folder(site))
    has(site.knarr("config", "reload"), "storage.agfs.knarr.folders")
    site.in_sync()
    await_ok(site)
    assert site.stop() == 0
    make(site, {"b": b"edited", "c": b"c"})
    os.remove(site.path("source/a"))
    site.start()
    mirrored(site)
    site.configure([keeping(site)])
    site.knarr("config", "reload")
    until(lambda: not children(site), "the watcher ends")
    await_ok(site)


@pytest.mark.slow
def test_a_user_runs_the_only_watcher_of_an_external_folder(site):
    make(site, {"a": b"a", "b.tmp": b"b"})
    serve(site, keeping(site))
    has(site.run("folder", "add", "source", "s3://copy").stderr.decode(), "cannot be in a bucket")
    has(site.knarr("folder", "add", "source", URI, "--external"), "knarr folder watch %s" % site.path("source"))
    watcher = start_watcher(site)
    mirrored(site)
    has(site.knarr("folder", "list"), URI + "\n")
    assert children(site) == []
    has(site.refused("folder", "watch", "source"), "another watcher")
    site.knarr("config", "set", "knarr.folders[0].exclude", '["*.tmp"]', "--yes")
    site.in_sync()
    site.stop()
    site.start()
    make(site, {"c": b"c", "d.tmp": b"d"})
    arrives(site, "c", b"c")
    site.in_sync()
    assert not os.path.exists(on(site, "primary", "d.tmp"))
    watcher.terminate()
    assert watcher.wait() == 0
    await_finding(site, "its watcher has stopped", "knarr folder watch " + site.path("source"))
    has(site.refused("wait"), "its watcher is not running")
    watcher = start_watcher(site)
    await_ok(site)
    site.knarr("folder", "remove", URI)
    assert watcher.wait() == 0


@pytest.mark.slow
def test_a_watcher_stops_with_success_although_its_server_does_not_answer(site):
    make(site, {"a": b"a"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    site.in_sync()
    site.servers[-1].send_signal(signal.SIGSTOP)
    watcher.terminate()
    status = watcher.wait()
    site.servers[-1].send_signal(signal.SIGCONT)
    assert status == 0, "systemd would show the unit as failed"


@pytest.mark.slow
def test_a_recovery_says_that_a_watcher_has_lagged(site):
    def lag():
        return manifest.records_of(manifest.segment_files(site.path("b1"))[-1])[0][25:26]  # folder_ns

    def restored():
        assert site.stop() == 0
        shutil.rmtree(site.path("data"))
        return site.knarr("recover")

    make(site, {"a": b"a"})
    serve(site, keeping(site))
    site.knarr("folder", "add", "source", URI, "--external")
    until(lambda: any(lag()), "the recovery point has the lag")
    has(restored(), "folders (1)", "since the server's last start")

    site.start()
    watcher = start_watcher(site)
    site.in_sync()
    until(lambda: not any(lag()), "the lag has ended")
    watcher.terminate()
    watcher.wait()
    await_finding(site, "its watcher has stopped")
    until(lambda: any(lag()), "the recovery point has the lag")
    has(restored(), "the watcher has lagged since 2")

    site.start()
    watcher = start_watcher(site)
    site.in_sync()
    until(lambda: not any(lag()), "the lag has ended")
    assert "folders (" not in restored()


def test_an_empty_folder_removes_nothing_also_after_a_restart(site):
    watching(site, MANY)
    site.stop()
    os.rename(site.path("source"), site.path("away"))
    os.mkdir(site.path("source"))
    site.start()
    await_finding(site, "4 paths that the folder lacks", "knarr restore " + site.path("source"))
    site.stop()
    make(site, {"lock": b"the folder is not empty any more"})
    site.start()
    arrives(site, "lock", b"the folder is not empty any more")
    await_finding(site, "4 paths that the folder lacks")
    has(site.refused("wait"), "is not complete")
    site.knarr("restore", site.path("source"))
    await_ok(site)
    assert {name: content_of(on(site, "b1", name)) for name in MANY} == MANY


def test_a_first_comparison_removes_and_replaces_nothing_until_accept(site):
    """The directory has an old small file, an old large file, a file of another kind, and a copy with a new time."""
    stored = {**MANY, "data": b"ten years", "large": os.urandom(2 * MIB), "kind/x": b"x", "only": b"o", "touched": b"t"}
    make(site, stored, "old")
    serve(site, keeping(site))
    site.knarr("put", "-r", "old", URI)
    make(site, {**MANY, "data": b"empty", "large": os.urandom(2 * MIB), "kind": b"k", "touched": b"t", "new": b"n"})
    site.knarr("folder", "add", "source", URI)
    await_finding(site, "4 paths that the folder lacks or has changed")
    make(site, {"data": b"still empty", "d0/f0": b"a new edit"})
    rename(site, "new", "only")
    arrives(site, "d0/f0", b"a new edit")
    site.run("wait")
    assert all(content_of(on(site, "primary", name)) == stored[name] for name in ("data", "large", "kind/x", "only"))
    listed = site.knarr("folder", "accept", "source", code=1)
    assert sorted(line.strip() for line in listed.splitlines()[1:]) == ["data", "kind", "large", "only"]
    for path in json.loads(site.run("folder", "accept", URI, "--json").stdout)["waiting_paths"]:
        has(listed, path)
    has(site.knarr("folder", "accept", URI, "--yes"), listed, "Accepted")
    mirrored(site)
    await_ok(site)
    has(site.knarr("folder", "accept", URI), "no loss to accept")


def guarded(site, stored, local, *options):
    """Add a folder whose URI has other files."""
    make(site, stored, "old")
    make(site, local)
    serve(site, keeping(site))
    site.knarr("put", "-r", "old", URI)
    site.knarr("folder", "add", "source", URI, *options)


def stays(site, name):
    """The server's file outlives a complete wait, and a new comparison."""
    for _ in range(2):
        has(site.refused("wait"), "that the folder lacks")
        assert content_of(on(site, "primary", name)) == b"the only copy"
        assert site.stop() == 0
        site.start()


@pytest.mark.slow
def test_a_held_path_outlives_a_pipe_a_rename_and_the_removal_of_its_parent(site):
    guarded(site, {"a": b"a", "pipe": b"the only copy", "d/e/f": b"the only copy"}, {"a": b"a", "d/e/f": b"other"})
    await_finding(site, "2 paths that the folder lacks")
    os.mkfifo(site.path("source/pipe"))
    site.run("wait")
    os.remove(site.path("source/pipe"))
    rename(site, "d", "moved")
    make(site, {"moved/e/f": b"an edit"})
    site.run("wait")
    has(site.knarr("folder", "accept", URI, code=1), "pipe", "moved/e/f")
    shutil.rmtree(site.path("source/moved"))
    stays(site, "moved/e/f")
    site.knarr("restore", site.path("source"))
    await_ok(site)


@pytest.mark.slow
def test_a_large_file_that_goes_during_the_first_comparison_stays_on_the_server(site):
    """Two sparse files occupy the lanes."""
    os.mkdir(site.path("source"))
    for name in "a1", "a2":
        with open(site.path("source", name), "wb") as file:
            file.truncate(120 * MIB)
    guarded(site, {"z": b"the only copy"}, {"m": b"m", "z": os.urandom(2 * MIB)})
    until(lambda: os.path.exists(on(site, "primary", "m")), "the listing")
    os.remove(site.path("source/z"))
    stays(site, "z")


def test_another_top_directory_holds_its_differences_and_lets_the_seen_changes_pass(site):
    """The new directory lacks only one file, and often gets the inode of the old one."""
    watching(site, {**MANY, "only": b"the only copy", "data": b"the only copy"})
    with stopped(site):
        shutil.rmtree(site.path("source"))
        make(site, {**MANY, "data": b"empty", ".directory": b"new"})
    await_finding(site, "is new", "2 paths")
    remove(site, "d0")
    make(site, {"d1/f1": b"an edit"})
    stays(site, "data")
    assert sorted(os.listdir(on(site, "primary"))) == [".directory", "d1", "d2", "d3", "data", "only"]
    assert content_of(on(site, "primary", "d1/f1")) == b"an edit"


def test_a_comparison_holds_a_quarter_of_lost_files_until_the_last_one_is_back(site):
    watching(site, {**MANY, "cache/x": b"x"}, exclude=["cache/"])
    with stopped(site):
        remove(site, "d0", "cache")
        make(site, {"d1/f1": b"an edit", "new": b"n"})
        rename(site, "d2", "moved")
    await_finding(site, "while it was not watched", "1 path", "such as 'd0")
    has(site.refused("wait"), "is not complete")
    assert (content_of(on(site, "primary", "d1/f1")), os.path.exists(on(site, "primary", "d2"))) == (b"an edit", False)
    make(site, {name: MANY[name] for name in MANY if name.startswith("d0/") and name != "d0/f0"})
    remove(site, "d3/f3")
    has(site.refused("wait"), "such as 'd0/f0'")  # the last file of a slow recovery is not given up
    assert not os.path.exists(on(site, "primary", "d3/f3"))
    make(site, {"elsewhere": MANY["d0/f0"]})
    is_exact(site)


def test_a_held_tree_loses_no_file_if_several_of_its_levels_come_back_at_once(site):
    files = {"a/b/c/%d" % number: b"%d" % number for number in range(8)}
    watching(site, {"stays": b"s", **files})
    with stopped(site):
        remove(site, "a")
    await_finding(site, "while it was not watched")
    make(site, {"a/b/c/0": b"0"}, top="fetched")
    os.rename(site.path("fetched/a"), site.path("source/a"))
    has(site.refused("wait"), "7 paths")
    assert len(os.listdir(on(site, "primary", "a/b/c"))) == 8
    make(site, files)
    is_exact(site)


def test_a_nightly_dump_needs_no_operator(site):
    watching(site, {"monday.sql": b"monday"})
    remove(site, "monday.sql")
    is_exact(site)
    make(site, {"tuesday.sql": b"tuesday"})
    is_exact(site)
    with stopped(site):
        remove(site, "tuesday.sql")
    await_finding(site, "such as 'tuesday.sql'")
    make(site, {"dump.part": b"wednesday"})
    arrives(site, "dump.part", b"wednesday")
    rename(site, "dump.part", "wednesday.sql")
    is_exact(site)


def test_moves_are_no_loss_seen_or_not(site):
    watching(site, MANY)
    os.mkdir(site.path("source/2026"))
    for name in MANY:
        rename(site, name, "2026/" + os.path.basename(name))
    is_exact(site)
    with stopped(site):
        rename(site, "2026", "old")
        remove(site, *("old/f%d" % number for number in range(9)))
    is_exact(site)
    make(site, {"new": b"in the way"})
    is_exact(site)
    with stopped(site):
        remove(site, "new")
        rename(site, "old", "new")
    is_exact(site)


def test_the_loss_of_all_five_files_is_an_alarm(site):
    watching(site, {"%d.mp4" % number: b"%d" % number for number in range(5)})
    remove(site, "0.mp4", "1.mp4", "2.mp4", "3.mp4")
    is_exact(site)
    remove(site, "4.mp4")
    await_finding(site, "5 files were removed")
    site.knarr("folder", "accept", "source", "--yes")
    is_exact(site)


def test_the_printed_command_undoes_a_loss_and_the_alarm_ends(site):
    """The folder's name needs quotes, and the catalog is encrypted."""
    top = site.path("Ann's photos")
    make(site, MANY, top)
    encrypt(site, keeping(site), knarr={"folders": [{"path": top, "uri": URI}]})
    site.start()
    site.in_sync()
    make(site, {"d0/later": b"is younger than the snapshot"}, top)
    site.in_sync()
    before = tree(top)
    os.remove(top + "/d0/later")  # rm -r may begin with this file
    site.in_sync()
    shutil.rmtree(top + "/d0")
    site.in_sync()
    with stopped(site):
        make(site, {name: b"scrambled" for name in MANY if name.startswith("d1/")}, top)
    await_finding(site, "21 files were removed or replaced")
    site.in_sync()
    with stopped(site):
        site.knarr("key", "rotate", "--key-only")
    site.knarr(*shlex.split(re.search(r"knarr (restore .*?) ; ", check(site))[1]))
    assert {name: content for name, content in tree(top).items() if not name.startswith(b".knarr")} == before
    until(lambda: "removed or replaced" not in check(site), "the alarm ends")


@pytest.mark.slow
def test_the_count_of_lost_files_is_exact_across_restarts_and_a_content_is_back_under_any_name(site):
    """The snapshot needs several slices of a scan and several parts in the catalog, and a rename overtakes the scan."""
    files = {"%s/%d" % (name, number): b"%s %d" % (name.encode(), number) for name in "abcd" for number in range(400)}
    watching(site, {**files, "twin": files["a/0"]})
    with stopped(site):
        remove(site, *("a/%d" % number for number in range(399)))
    rename(site, "d", "0")
    make(site, {"b/0": b"x", "b/1": b"x"})
    is_exact(site)  # 400 of 1,601 files
    with stopped(site):
        remove(site, "twin")
    await_finding(site, "402 files were removed or replaced in 'a', 'b' and its top directory")
    make(site, {"again/" + name: files[name] for name in files if name.startswith("a/")})
    await_finding(site, "2 files are not back yet")
    make(site, {"again/" + name: files[name] for name in ("b/0", "b/1")})
    is_exact(site)


def test_each_rule_that_can_match_in_the_folder_needs_versions(site):
    def verdict(*items, exclude=(), **agfs):
        site.configure(list(items), knarr=folder(site, exclude=list(exclude)), agfs=agfs)
        site.knarr("config", "reload")
        return "".join(item["text"] + item["remedy"] for item in json.loads(site.run("status", "--check", "--json").stdout)["items"]
                       if item["code"] == "folder_without_versions")

    def excluding(policy):
        return {**keeping(site), "excludes": [policy]}

    if AT_WORKERS:
        raise LeftOut("a worker has its own keep_days")
    plain = backup("b2", site.path("b2"))
    watching(site, {"a.txt": b"a", "b.iso": b"b"})
    to_plain = [rule(extensions("pdf"), "b2")]
    has(verdict(keeping(site), plain, redirects=to_plain), "such as *.pdf", "knarr config set backup.b2.keep_days 30")
    assert verdict(keeping(site), plain, redirects=to_plain, exclude=["*.pdf"]) == ""
    assert verdict(keeping(site), plain, redirects=[rule(extensions("pdf"), "b1", "b2")]) == ""
    has(verdict(excluding(over_size(1)), plain), "above 1048576 bytes")
    has(verdict(excluding({"type": "FilePathPolicy", "paths": [URI + "/deep/down"]}), plain), "such as deep/down/*")
    assert verdict(excluding({"type": "FilePathPolicy", "paths": [URI + "-other"]}), plain) == ""
    assert verdict(excluding(extensions("tmp"))) == ""
    has(verdict(excluding(extensions("iso"))), "such as b.iso", "every backup excludes")


@pytest.mark.parametrize("redirects", [[], pytest.param([rule(extensions("pdf"), "b1")], marks=pytest.mark.slow)])
def test_a_file_that_an_earlier_rule_has_redirected_gets_versions_too(site, redirects):
    items = keeping(site), backup("b2", site.path("b2"))
    make(site, {"a.pdf": b"a"})
    serve(site, *items, knarr=folder(site), agfs={"redirects": [rule(extensions("pdf"), "b2")]})
    site.in_sync()
    until(lambda: not os.path.exists(on(site, "primary", "a.pdf")), "the release")
    has(site.knarr("status", "--check", code=1), "backup.b2.keep_days")
    site.configure(list(items), knarr=folder(site), agfs={"redirects": redirects})
    site.knarr("config", "reload")
    site.in_sync()
    await_ok(site)
    before = moment(site)
    make(site, {"a.pdf": b"changed"})
    site.in_sync()
    assert site.knarr("cat", URI + "/a.pdf", "--at", before) == "a"


@pytest.mark.slow
def test_the_watcher_sends_a_file_again_if_the_server_has_lost_its_content(site):
    files = {"small.pdf": b"s", "two\nlines.pdf": b"2", "large.pdf": os.urandom(2 * MIB), "text": b"t"}
    make(site, files)
    serve(site, keeping(site), keeping(site, "b2"), knarr=folder(site), agfs={"redirects": [rule(extensions("pdf"), "b2")]})
    site.in_sync()
    until(lambda: not any(name.endswith(".pdf") for name in os.listdir(on(site, "primary"))), "the release")
    with stopped(site):
        shutil.rmtree(site.path("b2"))
        os.mkdir(site.path("b2"))
    site.knarr("backup", "accept", "b2", "--yes")
    await_ok(site)
    site.in_sync()
    for place in "primary", "b1":
        os.remove(on(site, place, "text"))
    for directory, _, names in os.walk(site.path("b2")):
        for path in (os.path.join(directory, name) for name in names):
            if os.path.getsize(path) == 2 * MIB:
                os.remove(path)
    site.run("verify")
    until(lambda: all(site.run("cat", URI + "/" + name).stdout == files[name] for name in files), "the files are back")


def test_the_watcher_and_import_leave_knarrs_secrets_out_also_later_ones(site):
    """The folder is the home, which has ov.conf, and is added through a link."""
    os.symlink(".", site.path("link"))
    make(site, {"ov.conf.from-backup": b"kit", "ov.conf.replaced": b"old settings", "tls.pem": b"a key of the future",
                "notes/ov.conf": b"harmless", "notes/my_secret": b"harmless"}, ".")
    encrypt(site, keeping(site), on=False)
    site.start()
    excludes = "--exclude", "/log", "--exclude", "/link", "--exclude", "/worker-*"
    added = site.run("folder", "add", "link", URI, *excludes)
    has(added.stdout.decode(), "Added the folder %s as" % site.directory)
    has(added.stderr.decode(), site.path("ov.conf") + " is left out")
    arrives(site, "tls.pem", b"a key of the future")
    site.knarr("key", "rotate")
    site.knarr("access", "keygen", site.path("notes/client"))
    conf = json.loads(content_of(site.conf))
    conf["s3_api"] = {"keys": [{"access_key": "AK", "secret_key_file": site.path("tls.pem"), "buckets": ["*"]}]}
    site.write_conf(json.dumps(conf))
    site.in_sync()
    has(site.run("put", "-r", "link/", "imported", *excludes).stderr.decode(), "master.key is left out")
    for copy in on(site, "b1"), site.path("data/viking/default/resources/imported"):
        assert sorted(name for name, content in tree(copy).items() if content is not None) == \
            [b"notes/client", b"notes/my_secret", b"notes/ov.conf"]


def test_the_server_cannot_make_an_external_watcher_read_more(site):
    """An edit of ov.conf stands for an intruder in the server."""
    def watch_until(ending, **settings):
        site.configure([keeping(site)], knarr=folder(site, external=True, exclude=[".ssh"]))
        site.knarr("config", "reload")
        watcher = start_watcher(site)
        until(lambda: "watching" in site.knarr("folder", "list"), "the watcher runs")
        site.configure([keeping(site)], knarr=folder(site, external=True, **settings))
        site.knarr("config", "reload")
        has(watcher.communicate(timeout=TIMEOUT_SECONDS)[1].decode(), ending)
        assert (watcher.returncode, tree(on(site, "primary"))) == (1, {b"a": b"a"})

    make(site, {"a": b"a", ".ssh/id": b"private"})
    serve(site, keeping(site))
    watch_until("the server names", path=site.path("source/.ssh"), exclude=[".ssh"])
    watch_until("no longer excludes .ssh")
    has(site.refused("folder", "watch", URI, code=2), "name the folder's directory")
    site.configure([keeping(site)], knarr=folder(site, external=True, exclude=[".ssh"]))  # the server keeps the other list
    start_watcher(site)
    until(lambda: "watching" in site.knarr("folder", "list"), "the watcher runs")
    assert tree(on(site, "primary")) == {b"a": b"a"}


@pytest.mark.slow
def test_the_owner_can_neither_inspect_the_watcher_nor_lead_its_cache_elsewhere(site):
    """The watcher runs as the owner, but with a further group."""
    needs_root()
    make(site, {"a": b"a"})
    make(site, {"of the group/file": b"precious"}, ".")
    site.run_as_nobody()
    serve(site, keeping(site), knarr=folder(site, external=True))
    os.chmod(site.path("of the group"), 0o770)
    os.chown(site.path("of the group"), 0, 4711)
    os.symlink("of the group", site.path(".cache"))
    watcher = subprocess.Popen([os.path.join(site.programs, "knarr"), "folder", "watch", "source"], cwd=site.directory,
                               env=site.environment(), stderr=site.log, user=65534, group=65534, extra_groups=[4711])
    site.clients.append(watcher)
    site.in_sync()
    assert os.stat("/proc/%d/mem" % watcher.pid).st_uid == 0
    assert os.listdir(site.path("of the group")) == ["file"]


@pytest.mark.slow
def test_a_folder_that_was_emptied_unseen_removes_nothing(site):
    watching(site, {"a": b"the only copy"}, exclude=[".DS_Store"])
    with stopped(site):
        remove(site, "a")
        os.mkdir(site.path("source/lost+found"))
        make(site, {".DS_Store": b""})
    stays(site, "a")


@pytest.mark.slow
def test_accept_fails_if_its_list_is_out_of_date(site):
    """The watcher reports only a second later that a file is back. If that report still comes first, the command succeeds at once."""
    guarded(site, {"back": b"b", "gone": b"g"}, {"new": b"n"})
    await_finding(site, "2 paths that the folder lacks")
    make(site, {"back": b"b"})
    make(site, {"later": b"l"})
    arrives(site, "later", b"l")
    first = site.run("folder", "accept", URI, "--yes")
    if first.returncode != 0:
        has(first.stderr.decode(), "has not confirmed", "knarr folder accept")
        assert os.path.exists(on(site, "primary", "gone"))
        has(site.knarr("folder", "accept", URI, "--yes"), "gone", "Accepted")
    is_exact(site)


@pytest.mark.slow
def test_accept_fails_if_the_watcher_dies_before_it_gets_the_order(site):
    """Its successor holds no path until it has compared the folder, which must not pass for consent."""
    guarded(site, {"gone": b"g"}, {"new": b"n"})
    await_finding(site, "1 path that the folder lacks")
    watcher = int(children(site)[0])
    os.kill(watcher, signal.SIGSTOP)
    make(site, {"d/%d" % number: b"x" for number in range(1000)})  # so that the comparison takes a while
    accepting = site.start_client("folder", "accept", URI, "--yes")
    until(lambda: "nanosleep" in content_of("/proc/%d/wchan" % accepting.pid).decode(), "the command waits for the watcher")
    os.kill(watcher, signal.SIGKILL)
    assert accepting.wait() == 1
    await_finding(site, "1 path that the folder lacks")
    has(site.knarr("folder", "accept", URI, "--yes"), "gone", "Accepted")
    is_exact(site)


@pytest.mark.slow
def test_accept_also_names_an_unreadable_directory(site):
    needs_root()
    make(site, {"d/only": b"the only copy", "junk": b"j"}, "old")
    make(site, {"d/a": b"a"})
    os.chmod(site.path("source/d"), 0o700)
    site.run_as_nobody()
    serve(site, keeping(site))
    site.knarr("put", "-r", "old", URI)
    site.configure([keeping(site)], knarr=folder(site))
    site.knarr("config", "reload")
    await_finding(site, "2 paths that the folder lacks")
    assert sorted(site.knarr("folder", "accept", URI, code=1).splitlines()[1:]) == ["    d", "    junk"]


@pytest.mark.slow
def test_the_remedy_for_a_difference_overwrites_no_edit(site):
    guarded(site, {"thesis": b"monday", "only": b"o"}, {"thesis": b"friday"})
    await_finding(site, "knarr restore " + site.path("source"))
    site.knarr("restore", site.path("source"))
    assert tree(site.path("source")) == {b"thesis": b"friday", b"only": b"o"}
    await_finding(site, "1 path that the folder lacks", "such as 'thesis'")


@pytest.mark.slow
def test_hard_links_and_pipes_follow_and_new_times_are_no_loss(site):
    make(site, {**MANY, "a": b"old", "pipe": b"a file"})
    os.link(site.path("source/a"), site.path("source/hard"))
    watching(site, {})
    for name in MANY:
        os.utime(site.path("source", name))
    with open(site.path("source/a"), "r+b") as file:
        file.write(b"new")
    os.mkfifo(site.path("new pipe"))
    os.rename(site.path("new pipe"), site.path("source/pipe"))
    site.in_sync()
    assert (content_of(on(site, "b1", "hard")), os.path.exists(on(site, "b1", "pipe"))) == (b"new", False)
    await_ok(site)  # a new time is no loss


def test_after_a_recovery_the_folder_removes_nothing_until_accept(site):
    """The catalog is lost, or survives."""
    watching(site, MANY)
    for lost, name in ("data", "d1/f1"), ("data/viking", "d2/f2"):
        site.in_sync()
        await_ok(site)
        assert site.stop() == 0
        shutil.rmtree(site.path(lost))
        os.remove(site.path("source", name))
        site.knarr("recover")
        site.start()
        await_finding(site, "such as '" + name)
        assert content_of(on(site, "primary", name)) == MANY[name]
        site.knarr("folder", "accept", "source", "--yes")
        mirrored(site)


@pytest.mark.slow
def test_a_large_loss_stops_no_copying_and_is_a_problem_until_accept(site):
    files = {"%s/%d" % (name, number): os.urandom(8) for name in ("build", "photos", "letters") for number in range(30)}
    watching(site, files)
    make(site, {"new/%d" % number: b"n" for number in range(50)})
    site.in_sync()
    shutil.rmtree(site.path("source/new"))
    for _ in range(25):
        make(site, {"letters/0": os.urandom(8)})
        time.sleep(0.06)
    site.in_sync()
    has(site.knarr("status", "--check"), "OK")  # new files do not count, and a busy file counts once
    before = moment(site)
    shutil.rmtree(site.path("source/build"))
    await_finding(site, "were removed or replaced in 'build'")
    site.in_sync()
    site.stop()
    site.start()
    site.in_sync()
    for number in range(30):
        make(site, {"photos/%d" % number: b"scrambled"})
        rename(site, "photos/%d" % number, "photos/%d.locked" % number)
    await_finding(site, "photos", "build")
    mirrored(site)
    has(site.knarr("folder", "accept", URI, code=1), "build", "photos")
    site.knarr("get", "-r", URI + "/photos", "source/photos", "--at", before)
    assert content_of(site.path("source/photos/7")) == files["photos/7"]
    site.in_sync()
    site.knarr("folder", "accept", URI, "--yes")
    site.in_sync()
    await_ok(site)


@pytest.mark.slow
def test_a_loss_while_no_watcher_runs_is_a_problem_too(site):
    watching(site, MANY)
    site.stop()
    make(site, dict.fromkeys((*MANY, *("d%d/.sync_log.json" % number for number in range(4))), b"scrambled"))
    site.start()
    await_finding(site, "40 files were removed or replaced")  # although each batch has a refused name
    has(site.refused("folder", "remove", "source"), "knarr folder accept " + site.path("source"))
    for number in range(4):
        os.remove(site.path("source/d%d/.sync_log.json" % number))
    mirrored(site)


@pytest.mark.slow
def test_no_version_expires_until_a_large_loss_is_accepted(site):
    def start_on_day(day):
        assert site.stop() == 0
        clocks.start(site, "+%dd" % day)
        make(site, {"day": b"%d" % day})
        site.in_sync()

    if not clocks.LIBRARIES or AT_WORKERS:
        raise LeftOut("needs libfaketime, and a backup in the server")
    make(site, MANY)
    serve(site, backup("b1", site.path("b1"), keep_days=1), knarr=folder(site))
    site.in_sync()
    before = moment(site)
    make(site, dict.fromkeys(MANY, b"scrambled"))
    await_finding(site, "were removed or replaced")
    for day in 1, 2, 3, 4:
        start_on_day(day)
    assert site.run("cat", URI + "/d0/f0", "--at", before).stdout == b"0"
    site.knarr("folder", "accept", URI, "--yes")
    start_on_day(5)
    until(lambda: site.run("cat", URI + "/d0/f0", "--at", before).stdout != b"0", "the version expires")


@pytest.mark.slow
def test_folder_add_checks_the_rights_of_the_servers_user_and_only_the_owner_accepts(site):
    needs_root()
    make(site, {**MANY, "private/secret": b"s"})
    os.chmod(site.path("source/private"), 0o700)
    site.run_as_nobody()
    serve(site, keeping(site))
    has(site.refused("folder", "add", "source", URI), "nobody cannot read " + site.path("source/private"), "--external")
    site.knarr("folder", "add", "source", URI, "--exclude", "private")
    site.in_sync()
    shutil.rmtree(site.path("source/d0"))
    shutil.rmtree(site.path("source/d1"))
    await_finding(site, "20 files were removed")
    for name in "data", "data/.knarr", "data/.knarr/knarr.sock":
        os.chmod(site.path(name), 0o777)
    done = site.run("folder", "accept", URI, "--yes", user=4711)
    assert done.returncode == 1
    has(done.stderr.decode(), "only root and the server's user")


def test_removals_and_changes_of_kind_follow(site):
    watching(site, {**MANY, "file": b"f", "directory/x": b"x", "tree/a/b": b"b", "to large/x": b"x"})
    for name in ("d0/f0", "file"):
        os.remove(site.path("source", name))
    for name in ("directory", "tree", "to large"):
        shutil.rmtree(site.path("source", name))
    make(site, {"file/x": b"x", "directory": b"d", "to large": os.urandom(2 * MIB)})
    mirrored(site)
    await_ok(site)


def versions_of(site, name):
    return len(json.loads(site.knarr("versions", URI + "/" + name, "--json")))


@pytest.mark.slow
def test_a_busy_file_waits_longer_and_longer(site):
    """With waits of 2, 4 and 8 s, ten seconds have room for three copies. A busy machine makes fewer."""
    watching(site, {"busy": os.urandom(2 * MIB)})
    end = time.monotonic() + 10
    while time.monotonic() < end:
        with open(site.path("source/busy"), "r+b") as file:
            file.write(os.urandom(8))
        time.sleep(0.2)
    has(site.knarr("status", "--check"), "OK")  # waiting is no lag
    mirrored(site)
    assert 2 <= versions_of(site, "busy") <= 6, site.knarr("versions", URI + "/busy")


@pytest.mark.slow
def test_a_file_that_never_comes_to_rest_costs_little_reading(site):
    """One file changes during every attempt, and the other is only opened and closed."""
    def bytes_read():
        return int(re.search(rb"rchar: (\d+)", content_of("/proc/%s/io" % children(site)[0]))[1])

    size = 16 * MIB
    watching(site, {"torn": os.urandom(size), "opened": os.urandom(size)})
    before, end = bytes_read(), time.monotonic() + 10
    while time.monotonic() < end:
        for name in "torn", "opened":
            with open(site.path("source", name), "r+b") as file:
                file.write(os.urandom(8 if name == "torn" else 0))
        time.sleep(0.002)
    assert bytes_read() - before < 16 * size, (bytes_read() - before) // size
    mirrored(site)
    await_ok(site)


@pytest.mark.slow
@pytest.mark.parametrize("has_events", [True, False])
def test_a_file_that_changes_during_every_attempt_is_tried_ever_more_rarely(site, has_events):
    """The watcher's clock runs fast, so an attempt takes it many seconds. A write through an outside link causes no event."""
    def bytes_read():
        return int(re.search(rb"rchar: (\d+)", content_of("/proc/%d/io" % watcher.pid))[1])

    def churn_until(is_done):
        end = time.monotonic() + TIMEOUT_SECONDS
        while not is_done():
            assert time.monotonic() < end
            os.pwrite(image.fileno(), os.urandom(8), 0)
            time.sleep(0.001)

    def has_long_pause():
        attempts = (bytes_read() - before) // (2 * data)  # an attempt reads the file twice, but not its holes
        assert attempts < 12, "the waits do not grow"  # they double, and the eighth is long enough
        return attempts > 0 and time.monotonic() > reached.setdefault(attempts, time.monotonic()) + 10

    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    size, data = 64 * MIB, 4 * MIB
    make(site, {"image": b"d" * data})
    os.link(site.path("source/image"), site.path("outside"))
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = site.start_client("folder", "watch", "source", LD_PRELOAD=clocks.LIBRARIES[0], FAKETIME="+0 x50", NO_FAKE_STAT="1")
    site.in_sync()
    with open(site.path("source/image" if has_events else "outside"), "r+b") as image:
        before, reached = bytes_read(), {}  # when each number of attempts was reached
        os.truncate(site.path("source/image"), size)
        churn_until(has_long_pause)
        has(check(site), "image changed while it was read")
        waiting = site.start_client("wait")
        churn_until(lambda: waiting.poll() is not None)
        assert waiting.poll() == 1
        has(waiting.stderr.read().decode(), "image changed while it was read")
    open(site.path("source/image"), "r+b").close()
    closed = time.monotonic()
    until(lambda: os.path.getsize(on(site, "primary", "image")) == size, "the closed file is copied")
    assert time.monotonic() < closed + 10, "a quarter of the wait would be 18 s"
    mirrored(site)
    await_ok(site)


@pytest.mark.slow
def test_a_closed_database_comes_back_whole(site):
    """Each copy of the closed database has all rows, with a journal and with a write-ahead file."""
    def rows_in(directory):
        with contextlib.closing(sqlite3.connect(site.path(directory, "app.db"))) as copy:
            assert copy.execute("pragma integrity_check").fetchone() == ("ok",)
            return copy.execute("select count(*) from t").fetchone()[0]

    watching(site, {"other": b"o"})
    for count, mode in enumerate(("delete", "wal"), 1):
        with contextlib.closing(sqlite3.connect(site.path("source/app.db"), isolation_level=None)) as db:
            db.executescript("pragma journal_mode=%s; pragma cache_size=10; create table if not exists t(x)" % mode)
            for _ in range(20):
                db.execute("begin")
                db.executemany("insert into t values(?)", [("x" * 500,)] * 100)
                time.sleep(0.2)
                db.execute("commit")
        site.in_sync()
        site.knarr("get", "-r", URI, mode)
        assert (sorted(os.listdir(site.path(mode))), rows_in(mode)) == (["app.db", "other"], 2000 * count)


@pytest.mark.slow
def test_a_database_and_its_journal_wait_together(site):
    """The journal's removal waits for the database, which has just been copied."""
    watching(site, {"app.db": os.urandom(6 * MIB), "app.db-wal": b"old frames"})
    make(site, {"app.db": os.urandom(6 * MIB)})
    mirrored(site)
    time.sleep(0.5)
    last = os.urandom(6 * MIB)
    make(site, {"app.db": last})
    os.remove(site.path("source/app.db-wal"))
    make(site, {"other": b"goes at once"})
    arrives(site, "other", b"goes at once")
    has_journal = os.path.exists(on(site, "primary", "app.db-wal"))
    time.sleep(0.5)
    assert has_journal or content_of(on(site, "primary", "app.db")) == last
    mirrored(site)


@pytest.mark.slow
def test_a_folder_leaves_a_part_of_the_primarys_disk_free(site):
    with Mounted(site, "data", 100 * MIB):
        make(site, {"big/%d" % number: os.urandom(10 * MIB) for number in range(10)})
        serve(site, keeping(site))
        has(site.refused("folder", "add", "source", URI, "--copy"), "second copy", "100.0 MiB")
        has(site.refused("config", "set", "knarr.folders", json.dumps(folder(site)["folders"])), "second copy", "100.0 MiB")
        os.rename(site.path("source/big"), site.path("big"))
        site.knarr("folder", "add", "source", URI)
        site.in_sync()
        os.rename(site.path("big"), site.path("source/big"))
        has(site.refused("wait"), "apart from a reserve of 5 %")
        space = os.statvfs(site.path("data"))
        assert 0.04 < space.f_bavail / space.f_blocks < 0.3, space
        site.write("viking://resources/other", "clients still have space")
        shutil.rmtree(site.path("source/big"))
        make(site, {"small": b"s"})
        mirrored(site)
        site.stop()


@pytest.mark.slow
@pytest.mark.parametrize("is_fresh", [True, False])
def test_a_folder_that_does_not_fit_gets_the_way_to_a_larger_disk(site, is_fresh):
    """One file is larger than the disk of the workspace, which stays where it is."""
    with Mounted(site, "data", 100 * MIB):
        make(site, {"film": os.urandom(MIB) * 120, "small": b"s"})
        if is_fresh:
            serve(site)
        else:
            site.configure([keeping(site), keeping(site, "smaller-disk")])
            site.start()
            site.write("earlier", "stays")
            make(site, {"a": b"a"}, "other")
            site.knarr("folder", "add", "other")
            site.in_sync()
            assert site.stop() == 0
        refusal = site.refused("folder", "add", "source", "--copy")
        assert ("Start the server" in refusal) != is_fresh
        if not is_fresh:
            site.start()
        commands = re.findall(r"(?m)(?:disk:|then) (?:sudo )?knarr (.*)$", refusal)
        assert len(commands) == 4, refusal
        for command in commands:
            site.knarr(*shlex.split(command.replace("DIRECTORY", site.path("large/knarr"))))
        site.knarr("folder", "add", "source", URI)
        site.in_sync()
        assert tree(on(site, "large/knarr")) == tree(site.path("source"))
        assert not os.path.exists(on(site, "primary"))
        if not is_fresh:
            assert site.knarr("cat", "earlier") == "stays"
            assert tree(on(site, "b1")) == tree(on(site, "smaller-disk")) == tree(site.path("source"))
            await_ok(site)
        site.stop()


@pytest.mark.slow
def test_uploads_that_are_under_way_take_their_space_only_once(site):
    """Each sync is slow, so the server reports its free space while it holds the bytes of unanswered uploads."""
    site.wrapper = ["strace", "-Dfo/dev/null", "--seccomp-bpf", "-etrace=fdatasync", "-einject=fdatasync:delay_enter=700ms"]
    with Mounted(site, "data", 100 * MIB):
        watching(site, {"small": b"s"})
        make(site, {str(number): os.urandom(10 * MIB) for number in range(7)}, site.path("big"))
        os.rename(site.path("big"), site.path("source/big"))
        site.in_sync()
        assert "no space" not in site.logged()
        site.stop()


@pytest.mark.slow
def test_a_long_removal_makes_neither_a_backup_nor_the_watcher_look_dead(site):
    """One slow call stands for the many that a large tree needs."""
    slow = site.path("data/viking/default/resources/slow")
    site.wrapper = ["strace", "-Dfo", site.path("calls"), "-P", slow, "-etrace=unlinkat", "-einject=unlinkat:delay_enter=40s:when=1"]
    watching(site, {"a": b"a"})
    site.write("slow/file", "content", "--wait")
    before = len(site.logged())
    site.knarr("rm", "slow/file")
    is_exact(site)
    assert b"DELAYED" in content_of(site.path("calls"))
    assert re.findall("backup_down.*|health code=folder.*", site.logged()[before:]) == []


@pytest.mark.slow
def test_a_sparse_image_needs_only_the_space_of_its_blocks_also_on_a_backup_and_in_a_recovery(site):
    """The image is larger than either disk. Its data comes first, so no early hole gives it away."""
    def make_image(name):
        make(site, {name: os.urandom(9 * MIB)})
        os.truncate(site.path("source", name), 130 * MIB)

    def has_image(place, name):
        return subprocess.run(["cmp", "-s", site.path("source", name), on(site, place, name)]).returncode == 0

    with Mounted(site, "data", 100 * MIB), Mounted(site, "b1", 60 * MIB):
        make_image("first.img")
        serve(site, keeping(site), agfs={"redirects": [rule(extensions("zip"), "b1")]})
        has(site.knarr("folder", "add", "source", URI), "1 file, 9.0 MiB")
        site.in_sync()
        make_image("later.img")
        site.in_sync()
        assert has_image("b1", "first.img") and has_image("b1", "later.img")
        assert site.stop() == 0
        shutil.rmtree(site.path("data/viking"))
        site.knarr("recover")
        assert has_image("primary", "first.img")


@pytest.mark.slow
def test_a_rename_that_nobody_saw_names_the_lack_of_space_for_its_second_copy(site):
    with Mounted(site, "data", 100 * MIB):
        watching(site, {"old/film": os.urandom(MIB) * 45})
        with stopped(site):
            rename(site, "old", "new")
        await_finding(site, "may only have moved", "new/film", "no space left")
        site.knarr("folder", "accept", "source", "--yes")
        mirrored(site)
        await_ok(site)
        site.stop()


def test_the_holes_of_a_changed_file_are_not_read(site):
    def bytes_read():
        return sum(int(content_of("/proc/%s/io" % pid).split()[1]) for pid in [site.servers[-1].pid, *children(site)])

    watching(site, {"lastlog": b"root"})
    os.truncate(site.path("source/lastlog"), 32 * MIB)
    if os.stat(site.path("source/lastlog")).st_blocks * 512 > MIB:
        raise LeftOut("needs a file system with holes")
    is_exact(site)
    before = bytes_read()
    with open(site.path("source/lastlog"), "r+b") as file:
        file.seek(17 * MIB - 1)
        file.write(b"ann")
    is_exact(site)
    assert bytes_read() - before < 8 * MIB


def test_reading_leaves_access_times_alone(site):
    def mark_unread():
        for path in paths:
            os.utime(path, ns=(10**18, os.stat(path).st_mtime_ns))

    make(site, {"mail/inbox": b"From bob", "mail/archive": os.urandom(9 * MIB)})
    paths = [site.path("source", name) for name in ("", "mail", "mail/inbox", "mail/archive")]
    mark_unread()
    content_of(paths[2])
    if os.stat(paths[2]).st_atime_ns == 10**18:
        raise LeftOut("needs a file system with access times")
    mark_unread()
    serve(site, keeping(site))
    site.knarr("put", "source/mail/inbox", "one")
    site.knarr("put", "-r", "source", "all")
    site.knarr("folder", "add", "source", URI, "--exclude", "*.tmp")
    site.in_sync()
    site.knarr("restore", "source", "--at", "0s", "--dry-run")
    assert {path: os.stat(path).st_atime_ns for path in paths} == dict.fromkeys(paths, 10**18)


@pytest.mark.slow
def test_a_file_that_grows_by_a_hole_takes_no_more_space(site):
    watching(site, {"image": os.urandom(2 * MIB)})
    os.truncate(site.path("source/image"), 20 * MIB)
    is_exact(site)
    if os.stat(site.path("source/image")).st_blocks * 512 > 3 * MIB:
        raise LeftOut("needs a file system with holes")
    for place in "primary", "b1":
        assert os.stat(on(site, place, "image")).st_blocks * 512 < 3 * MIB, place


@pytest.mark.slow
def test_an_encrypted_primary_needs_space_for_the_holes_too(site):
    with Mounted(site, "data", 100 * MIB):
        make(site, {"vm.img": b"boot"})
        os.truncate(site.path("source/vm.img"), 130 * MIB)
        encrypt(site, keeping(site))
        site.start()
        has(site.refused("folder", "add", "source", URI, "--copy"), "needs 130.0 MiB")
        site.stop()


@pytest.mark.slow
def test_a_folder_works_with_encryption_a_redirect_and_a_recovery(site):
    """The primary is encrypted, and has released some content."""
    encrypt(site, keeping(site), agfs={"redirects": [rule(extensions("zip"), "b1")]}, knarr=folder(site))
    files = {"a.zip": os.urandom(2 * MIB), "b.zip": b"b", "c": b"c"}
    make(site, files)
    site.start()
    site.in_sync()
    until(lambda: not os.path.exists(on(site, "primary", "a.zip")), "the release")
    rename(site, "a.zip", "moved.zip")
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    site.knarr("recover")
    site.start()
    site.in_sync()
    await_ok(site)
    os.remove(site.path("source/b.zip"))
    site.in_sync()
    site.knarr("get", "-r", URI, "out")
    assert tree(site.path("out")) == tree(site.path("source"))


@pytest.mark.slow
def test_a_folder_and_a_mount_may_come_later_and_an_unmount_removes_nothing(site):
    serve(site, keeping(site), knarr=folder(site))
    await_finding(site, "source cannot be read")
    make(site, MANY)
    make(site, {"stray": b"on the disk", "only": b"o"}, "disk")
    os.mkdir(site.path("source/disk"))
    for restarts in (False, True):
        with mounted(site, "disk", "disk"):
            arrives(site, "disk/only", b"o")
            site.in_sync()
            await_ok(site)
            if restarts:
                assert site.stop() == 0
        make(site, {"d0/f0": b"edit %d" % restarts})
        if restarts:
            make(site, {"disk/stray": b"s"})
            site.start()
        await_finding(site, "is not mounted", "2 paths")
        arrives(site, "d0/f0", b"edit %d" % restarts)
    assert [content_of(on(site, "primary", "disk/" + name)) for name in ("only", "stray")] == [b"o", b"on the disk"]
    make(site, {"only": b"edited elsewhere"}, "disk")
    with mounted(site, "disk", "disk"):
        is_exact(site)


@pytest.mark.slow
def test_a_mount_that_hides_no_file_holds_no_edit(site):
    for name in "disk", "source/.cache/doc", "source/usb":
        os.makedirs(site.path(name))
    watching(site, {"notes": b"one"}, exclude=[".cache/"])
    with open(site.path("source/notes"), "ab", buffering=0) as notes, mounted(site, "disk", ".cache/doc"):
        notes.write(b" waits")
        with mounted(site, "disk", "usb"):
            site.in_sync()
        notes.write(b" again")
        site.in_sync()
        assert site.stop() == 0
    make(site, {"notes": b"edited"})
    site.start()
    site.in_sync()
    assert content_of(on(site, "b1", "notes")) == b"edited"


@pytest.mark.slow
def test_nothing_waits_for_an_excluded_mount_that_hangs(site):
    needs_root()
    if not shutil.which("bindfs"):
        raise LeftOut("needs bindfs")
    make(site, {"notes": b"n"})
    os.mkdir(site.path("source/sshfs"))
    serve(site, keeping(site))
    with Hanging(site, "-o", "attr_timeout=0") as disk, mounted(site, "disk", "sshfs"):
        disk.hang()
        try:
            site.knarr("folder", "add", "source", URI, "--exclude", "sshfs/")
            site.in_sync()
            site.knarr("put", "-r", "source", "imported", "--exclude", "sshfs/")
            site.knarr("get", "-r", URI, "source")
        finally:
            disk.answer()
    assert tree(on(site, "b1")) == {b"notes": b"n"}


@pytest.mark.slow
def test_a_directory_that_is_mounted_twice_follows_under_both_names(site):
    os.makedirs(site.path("source/second"))
    watching(site, {"first/a": b"one"})
    with mounted(site, "source/first", "second"):
        site.in_sync()
        make(site, {"first/a": b"two"})
        until(lambda: tree(on(site, "b1")) == tree(site.path("source")), "both names have the change", 120)


@pytest.mark.slow
def test_an_overflow_a_killed_server_and_an_open_file_lose_nothing(site):
    watching(site, {"a": b"a", "b": b"b", "d/c": b"c"})
    watcher = int(children(site)[0])
    os.kill(watcher, signal.SIGSTOP)
    for number in range(int(content_of("/proc/sys/fs/inotify/max_queued_events")) + 1):
        os.utime(site.path("source", "ab"[number % 2]))
    make(site, {"d/c": b"x", "new/n": b"n"})
    os.kill(watcher, signal.SIGCONT)
    mirrored(site)
    site.stop(signal.SIGKILL)
    make(site, {"new/m": b"m", "large": os.urandom(2 * MIB)})
    site.start()
    mirrored(site)
    with open(site.path("source/log"), "wb", buffering=0) as log:
        for count in (1, 2):
            log.write(b"line")
            arrives(site, "log", b"line" * count)
    await_ok(site)


@pytest.mark.slow
def test_a_killed_watcher_starts_again_and_unreadable_paths_are_a_finding(site):
    needs_root()
    site.run_as_nobody()
    watching(site, MANY)
    os.kill(int(children(site)[0]), signal.SIGKILL)
    os.chmod(site.path("source/d0"), 0o700)
    os.chmod(site.path("source/d1/f1"), 0o600)
    await_finding(site, "2 paths are not sent", "Permission denied")
    assert content_of(on(site, "primary", "d0/f0")) == b"0"
    make(site, {"d0/new": b"n"})
    os.chmod(site.path("source/d0"), 0o755)
    os.chmod(site.path("source/d1/f1"), 0o644)
    mirrored(site)
    await_ok(site)


@pytest.mark.slow
def test_after_random_writes_renames_and_removals_the_backup_equals_the_folder(site):
    watching(site, {"stays/%d" % number: b"s" for number in range(400)})
    dice = random.Random(1)

    def name():
        return site.path("source", *dice.choices(("a", "a-b", "c", "d"), k=dice.randint(1, 3)))

    def write():
        make(site, {name(): dice.randbytes(dice.choice((1, 9, 9, 100_000, MIB + 1)))})

    for _ in range(4):
        for _ in range(600):
            with contextlib.suppress(OSError):
                dice.choice([write, lambda: os.rename(name(), name())] * 3 +
                            [lambda: os.remove(name()), lambda: shutil.rmtree(name())])()
                time.sleep(dice.choice((0, 0, 0.04)))
        site.in_sync()
        assert tree(on(site, "b1")) == tree(site.path("source"))
        await_ok(site)


@pytest.mark.slow
def test_too_few_inotify_watches_are_a_finding_and_the_watcher_polls_instead(site):
    site.wrapper = ["unshare", "-Ur", "sh", "-c", 'echo 1 > /proc/sys/user/max_inotify_watches && exec "$@"', "sh"]
    if subprocess.run([*site.wrapper, "true"]).returncode:
        raise LeftOut("needs a user namespace")
    make(site, MANY)
    serve(site, keeping(site), knarr=folder(site))
    await_finding(site, "max_user_watches")
    make(site, {"d0/waited for": b"w"})
    site.in_sync()
    assert tree(on(site, "b1")) == tree(site.path("source"))
    make(site, {"d0/new": b"n"})
    until(lambda: os.path.exists(on(site, "b1", "d0/new")), "the next comparison", 120)


def test_folder_add_resolves_the_path_and_the_watcher_follows_no_link_in_it(site):
    make(site, {"home/docs/a": b"a", "private/docs/secret": b"s"}, ".")
    os.symlink("home/docs", site.path("source"))
    serve(site, keeping(site))
    site.knarr("folder", "add", "source", URI)
    site.knarr("wait", "source")
    for name, target in ("home/docs", "private/docs"), ("home", "private"):
        os.symlink(site.path(target), site.path("link"))
        os.rename(site.path(name), site.path("real"))
        os.rename(site.path("link"), site.path(name))
        has(site.refused("wait"), "leads through a symbolic link")
        os.remove(site.path(name))
        os.rename(site.path("real"), site.path(name))
        await_ok(site)
    assert tree(on(site, "primary")) == {b"a": b"a"}
    site.knarr("folder", "remove", "source")
    needs_root()
    os.lchown(site.path("source"), 65534, 65534)
    has(site.refused("folder", "add", "source", URI), "symbolic link of another user")


def test_the_watchers_log_names_the_folder_once(site):
    watching(site, {"a": b"a"})
    os.rename(site.path("source"), site.path("moved"))
    until(lambda: 'watcher text="%s was renamed' % site.path("source") in site.logged(), "the line begins with the folder")
    has(site.logged(), 'watcher text="%s: watching"' % site.path("source"))


def test_a_name_stays_text_in_the_log_and_in_messages_but_not_in_listings(site):
    name = "x\x1b[2J\x9b\u202e\n2027-01-01T00:00:00.000Z warn  http_refused address=203.0.113.7 key=wrong\n"
    make(site, {name + "/file": b"", name + "/.knarr/own": b""})
    serve(site, keeping(site))
    said = site.run("put", "-r", "source", "once")
    site.knarr("folder", "add", "source", URI)
    site.in_sync()
    make(site, {"a": b""}, "top\x9b\u202e")
    shown = [said.stderr.decode(), site.knarr("folder", "add", "top\x9b\u202e", "other"), site.knarr("status"), site.logged()]
    for text in shown:
        has(text, r"\xc2\x9b\xe2\x80\xae")
        assert not re.search("[\x1b\x9b\u202e]|^2027-01-01", text, re.M)
    assert not re.search('^[^"\n]*warn +http_refused', site.logged(), re.M)  # the manual's filter for fail2ban
    assert site.knarr("ls", URI) == name + "/\n"
    listed = site.knarr("ls", URI, "--json")
    assert listed.isascii()
    has(repr(json.loads(listed)), repr(name)[1:-1])
    remove(site, "../top\x9b\u202e")
    await_finding(site, "top?????")
