#!/usr/bin/env python3
"""Whose files are these?  A place that is not the server's own is neither written nor emptied.

Each sentence is a row of the tables in docs/users/disks.md, chapter "Locations".
"""

import contextlib
import json
import os
import shutil
import signal
import sqlite3
import subprocess

import paths  # noqa: F401
from encryption_story import configure as encrypt
from support import TIMEOUT_SECONDS, backup, content_of, files_in, flaky, has, main, needs_no_worker, replace, same, tree, until

ROOT = "viking://resources/"
QUICK = {"breaker_max_ms": 200, "quarantine_ms": 500}
READS = {"operations": [{"operation": "read", "priority": 10}, {"operation": "write", "priority": 10}]}


def stops(place, *parts):
    """The start is refused, with exit status 1 and one sentence."""
    server = place.spawn()
    same(server.wait(TIMEOUT_SECONDS), 1, place.last_words())
    has(place.last_words(), *parts)


def is_down(place, name, *parts):
    """The server serves, and the backup is down with this reason."""
    def is_told():
        status = place.status(name)
        return status["state"] == "down" and all(part in status["reason"] for part in parts)

    until(is_told, "%s is down: %s" % (name, parts))


def with_one_write(place, *items):
    place.configure(list(items), knarr=QUICK)
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    same(place.stop(), 0)


def marker(place, *parts):
    return content_of(place.path(*parts, ".knarr-place")).decode()


def write_seq(place, name, content):
    """The number of a write that the backups have."""
    return json.loads(place.write(ROOT + name, content, "--wait", "--json"))["seq"]


def await_marker(place, seq):
    until(lambda: "\nseq %d\n" % seq in marker(place, "b"), "the marker of b has change %d" % seq)


# ---- the primary ------------------------------------------------------------------------------------


def workspace_is_away(place):
    """Nothing of it is left, as when its disk is not mounted."""
    needs_no_worker("a start does not wait for workers")
    b = backup("b", place.path("b"), **READS)
    with_one_write(place, b)
    os.rename(place.path("data"), place.path("away"))
    stops(place, "is new and empty, but backup 'b' has files of a workspace (last used ",
          "knarr restore.", "knarr accept primary")
    same(tree(place.path("b/default/resources")), {b"a": b"one"})
    same(os.listdir(place.path("data")), [])
    same(place.said().count("new_workspace"), 1, "of the first start only")
    os.rmdir(place.path("data"))
    os.rename(place.path("away"), place.path("data"))
    place.start()
    same(place.knarr("read", ROOT + "a"), "one")


def first_backup_hangs(place):
    needs_no_worker("a start does not wait for workers")
    with_one_write(place, flaky("b", place.path("b"), place.say("b.control", "")), backup("c", place.path("c")))
    shutil.rmtree(place.path("data"))
    place.say("b.control", "all slow %d" % (TIMEOUT_SECONDS * 1000))
    stops(place, "is new and empty, but backup 'c' has files")


def begins_anew(place):
    needs_no_worker("a start does not wait for workers")
    with_one_write(place, backup("b", place.path("b")))
    shutil.rmtree(place.path("data"))
    stops(place, "is new and empty")
    same(place.run("accept", "primary", name="knarrd").returncode, 0)
    place.start()
    is_down(place, "b", "belongs to the workspace at", "knarr accept b")
    same(tree(place.path("b/default/resources")), {b"a": b"one"})


def primary_is_away(place):
    with_one_write(place, backup("b", place.path("b"), **READS))
    os.rename(place.path("data/viking"), place.path("away"))
    stops(place, "there is nothing at", "Is the disk mounted?", "knarr restore")
    os.makedirs(place.path("data/viking/lost+found"))
    stops(place, "there is nothing at")
    shutil.copytree(place.path("away/default"), place.path("data/viking/default"))
    stops(place, "are other files than before", "knarr accept primary")
    same(place.run("accept", "primary", name="knarrd").returncode, 0)
    place.start()
    same(place.knarr("read", ROOT + "a"), "one")
    assert os.path.exists(place.path("data/.knarr.old-1"))


def files_are_taken_over(place):
    os.makedirs(place.path("data/viking/default/resources"))
    with open(place.path("data/viking/default/resources/old"), "w") as file:
        file.write("old")
    place.configure([backup("b", place.path("b"))])
    place.start()
    has(place.said(), "took_over", "adopted directories=3 files=1")
    same(place.knarr("read", ROOT + "old"), "old")


def catalog_is_lost(place):
    """Numbers of changes go on where none was ever used."""
    with_one_write(place, backup("b", place.path("b")))
    shutil.rmtree(place.path("data/.knarr"))
    place.start()
    has(place.said(), "catalog_lost")
    place.write(ROOT + "b", "two", "--wait")
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two"})


def primary_is_a_backup(place):
    with_one_write(place, backup("b", place.path("b")))
    shutil.rmtree(place.path("data/viking"))
    shutil.copytree(place.path("b"), place.path("data/viking"))
    stops(place, "these are the files of backup 'b'", "knarr restore")


def old_journal(place):
    """The directory .knarr comes from an older copy than the files."""
    b = backup("b", place.path("b"))
    with_one_write(place, b)
    shutil.copytree(place.path("data/.knarr"), place.path("older"), ignore=shutil.ignore_patterns("*.sock"))
    place.start()
    place.write(ROOT + "a", "newer", "--wait")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    os.rename(place.path("older"), place.path("data/.knarr"))
    place.start()
    has(place.said(), "older than the files", ".knarr.old-1")
    same(place.knarr("read", ROOT + "a"), "newer")
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"newer"})


def unreadable_state(place):
    with_one_write(place, backup("b", place.path("b")))
    for call, name, when in ("open", "journal", "1"), ("stat", "catalog.db", "1+"), ("open", "restoring", "1"):
        place.server_environment = {"KNARR_FAULT": "call=%s path=.knarr/%s when=%s do=EIO" % (call, name, when)}
        stops(place, ".knarr/%s: Input/output error" % name)
    place.server_environment = {}
    place.start()
    same(place.knarr("read", ROOT + "a"), "one")
    assert "set_aside" not in place.said() and "catalog_lost" not in place.said(), place.said()


def old_files(place):
    """The files come from an older copy than .knarr."""
    with_one_write(place, backup("b", place.path("b")))
    shutil.copytree(place.path("data/viking"), place.path("older"))
    place.start()
    place.write(ROOT + "a", "newer", "--wait")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/viking"))
    os.rename(place.path("older"), place.path("data/viking"))
    stops(place, "are older than the journal", "knarr restore.", "knarr accept primary")
    same(tree(place.path("b/default/resources")), {b"a": b"newer"})


def put_back(place, copy, path):
    shutil.rmtree(place.path(path))
    os.rename(place.path(copy), place.path(path))


def with_a_copy_of_the_same_run(place, path):
    """Copies a directory while the server runs.  Then `a` gets newer, and `r` returns.
    Gives the number of the last change."""
    place.configure([backup("b", place.path("b"))], knarr={**QUICK, "checkpoint_interval_ms": 3600000})
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    place.write(ROOT + "r", "one", "--wait")
    place.knarr("rm", ROOT + "r", "--wait")
    # Temporary files may vanish during the copy.
    subprocess.run(["cp", "-a", place.path(path), place.path("copy")], stderr=subprocess.DEVNULL)
    place.write(ROOT + "a", "newer", "--wait")
    return write_seq(place, "r", "newer")


NEWER = {b"a": b"newer", b"r": b"newer"}


def old_journal_of_the_same_run(place):
    last_seq = with_a_copy_of_the_same_run(place, "data/.knarr")
    same(place.stop(), 0)
    put_back(place, "copy", "data/.knarr")
    place.start()
    has(place.said(), "older than the files")
    assert write_seq(place, "a", "newer") > last_seq
    place.in_sync()
    same(tree(place.path("data/viking/default/resources")), NEWER)
    same(tree(place.path("b/default/resources")), NEWER)


def old_files_of_the_same_run(place):
    with_a_copy_of_the_same_run(place, "data/viking")
    same(place.stop(), 0)
    put_back(place, "copy", "data/viking")
    stops(place, "are older than the journal", "knarr restore.")
    place.knarr("restore")
    place.start()
    place.in_sync()
    same(tree(place.path("data/viking/default/resources")), NEWER)


def marker_fails(place):
    """It is written, but the disk reports an error: nobody knows what a power cut leaves of it."""
    with_one_write(place, backup("b", place.path("b")))
    place.server_environment = {"KNARR_FAULT": "call=syncfs path=data/viking when=1 do=EIO"}
    for word in ("newer", "newest"):
        place.start()
        has(place.said(), "marker_not_written")
        place.write(ROOT + "a", word, "--wait")
        same(place.stop(), 0)
    place.server_environment = {}
    same(place.run("accept", "b", name="knarrd").returncode, 0)
    place.start()
    place.write(ROOT + "b", "two", "--wait")
    same(tree(place.path("b/default/resources")), {b"a": b"newest", b"b": b"two"})


def starts_are_killed(place):
    """Each at another step of the marker: .knarr and the files still belong together."""
    with_one_write(place, backup("b", place.path("b")))
    for fault in ("when=1 do=kill-after", "when=1 do=kill", "when=2 do=kill", "when=2 do=kill-after"):
        place.server_environment = {"KNARR_FAULT": "call=rename path=viking/.knarr-place " + fault}
        same(place.spawn().wait(TIMEOUT_SECONDS), -signal.SIGKILL, fault)
    place.server_environment = {}
    place.start()
    place.write(ROOT + "b", "two", "--wait")
    same([name for name in os.listdir(place.path("data")) if ".old-" in name], [])


def one_server_for_a_primary(place):
    """Another workspace leads to it by a link."""
    place.configure()
    server = place.start()
    os.makedirs(place.path("other"))
    os.symlink(place.path("data/viking"), place.path("other/viking"))
    conf = content_of(place.path("ov.conf")).decode()
    second = conf.replace(place.path("data"), place.path("other")).replace('"b1"', '"b9"')
    with open(place.path("other.conf"), "w") as file:
        file.write(second)
    done = place.run("--config", place.path("other.conf"), name="knarrd")
    same(done.returncode, 1)
    has(done.stderr.decode(), "another server (pid")
    place.write(ROOT + "a", "still served")


# ---- a backup ---------------------------------------------------------------------------------------


def backup_is_away(place):
    """An empty mount point stays empty, and the disk is used again as soon as it is there."""
    with_one_write(place, backup("b", place.path("b")), backup("c", place.path("c")))
    os.rename(place.path("b"), place.path("away"))
    os.mkdir(place.path("b"))
    place.start()
    place.write(ROOT + "b", "two")
    is_down(place, "b", "backup 'b' is not found at", "knarr accept b")
    has(place.knarr("prune", "b"), "'b' is down", "backup 'b' is not found at", "from the last scan")
    same(os.listdir(place.path("b")), [])
    os.rmdir(place.path("b"))
    os.rename(place.path("away"), place.path("b"))
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two"})


def disk_is_replaced_while_it_runs(place):
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    shutil.copytree(place.path("b"), place.path("again"))
    shutil.rmtree(place.path("b"))
    place.write(ROOT + "b", "two")
    is_down(place, "b")
    shutil.rmtree(place.path("b"), ignore_errors=True)
    os.rename(place.path("again"), place.path("b"))
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two"})


def nothing_is_acknowledged_elsewhere(place):
    """A small change that a client waits for is logged at the backup's place, by the directory that is open."""
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    os.rename(place.path("b"), place.path("away"))
    os.mkdir(place.path("b"))
    has(place.refused("write", ROOT + "b", "--content", "two", "--wait", "--timeout", "1"),
        "0 of 1 required backups succeeded")
    is_down(place, "b", "backup 'b' is not found at")
    os.rmdir(place.path("b"))
    os.rename(place.path("away"), place.path("b"))
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two"})


def new_disk(place):
    with_one_write(place, backup("b", place.path("b")))
    shutil.rmtree(place.path("b"))
    same(place.run("accept", "b", name="knarrd").returncode, 0)
    place.start()
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"one"})


def new_disk_while_it_runs(place):
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    os.rename(place.path("b"), place.path("old"))
    os.mkdir(place.path("b"))
    place.write(ROOT + "b", "two")
    is_down(place, "b", "backup 'b' is not found at", "knarr accept b")
    place.knarr("accept", "b")
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two"})
    has(place.refused("accept", "nobody"), "the configuration has no backup 'nobody'")
    same(content_of(place.path("old/default/resources/a")), b"one")


def leaves_out(place, count, *names):
    until(lambda: place.status("b")["left_out"] == count, "%d files are left out" % count)
    has(place.knarr("sync", "status", ROOT + "old"), 'older files were left out: "history": false',
        'b: excluded by "history": false')
    place.in_sync()
    same(sorted(files_in(place.path("b/default/resources"))), sorted(names))


def compared_when_told(place):
    """The backup is well, and its store has the lock of the directory."""
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    for name in ("a", "b"):
        place.write(ROOT + name, "one", "--wait")
    place.in_sync()
    identity = marker(place, "b").split("\n")[0]
    os.remove(place.path("data/viking/default/resources/a"))
    os.remove(place.path("b/default/resources/b"))
    place.knarr("accept", "b")
    until(lambda: place.status("b")["missing"] == 1, "the backup is compared")
    place.in_sync()
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"one"})
    same(marker(place, "b").split("\n")[0], identity)


def older_files_are_left_out(place):
    """The backup does not want them: neither when it is new, nor on another disk, nor after a restart."""
    place.configure([])
    place.start()
    for name in ("old", "older"):
        place.write(ROOT + name, "x")
    same(place.stop(), 0)
    place.configure([backup("b", place.path("b"), history=False)], knarr=QUICK)
    place.start()
    place.write(ROOT + "new", "x", "--wait")
    leaves_out(place, 2, "new")
    has(place.knarr("sync", "status", ROOT + "new"), "b: in sync")
    os.rename(place.path("b"), place.path("first"))
    os.mkdir(place.path("b"))
    place.knarr("accept", "b")
    leaves_out(place, 3)
    place.write(ROOT + "newer", "x", "--wait")
    same(place.stop(), 0)
    place.start()
    leaves_out(place, 3, "newer")
    same(place.stop(), 0)
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    place.in_sync()
    same(place.status("b")["left_out"], 0)
    same(len(files_in(place.path("b/default/resources"))), 4)


def filling_is_counted(place):
    place.configure([])
    place.start()
    place.write(ROOT + "old", "x")
    same(place.stop(), 0)
    control = place.say("b.control", "put slow %d path=old" % (TIMEOUT_SECONDS * 1000))  # a failure would end the fill
    place.configure([flaky("b", place.path("b"), control)], knarr=QUICK)
    place.start()
    until(lambda: "of 3 older files and directories are left" in place.knarr("sync", "status"), "all are counted")
    place.say("b.control", "")


def photos(place):
    os.makedirs(place.path("b/2019"))
    with open(place.path("b/2019/a.jpg"), "w") as file:
        file.write("mine")
    place.configure([backup("b", place.path("b"), **READS)])
    place.start()
    place.write(ROOT + "a", "one")
    is_down(place, "b", "that are not knarr's", "Choose an empty directory")
    same(tree(place.path("b")), {b"2019": None, b"2019/a.jpg": b"mine"})


def beside_photos(place):
    """After `accept`, the backup shares the directory with somebody's files."""
    os.makedirs(place.path("b/album/empty"))
    os.mkdir(place.path("b/zoo"))
    for name in ("1.jpg", "album/2.jpg", "zoo/3.jpg"):
        with open(place.path("b", name), "w") as file:
            file.write("mine")
    theirs = tree(place.path("b"))
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    place.write(ROOT + "a", "one")
    is_down(place, "b", "that are not knarr's")
    for when in ("without our account", "beside our account"):
        place.knarr("accept", "b")
        place.in_sync()
        same(place.status("b")["held"], 0, when)
    has(place.knarr("prune", "b", "--yes"), "0 files are removed")
    place.in_sync()
    same(tree(place.path("b")), {**theirs, **tree(place.path("data/viking"))})


def mirror(place):
    """As rclone or rsync made it, before knarr was there."""
    os.makedirs(place.path("data/viking/default/resources"))
    with open(place.path("data/viking/default/resources/a"), "w") as file:
        file.write("one")
    shutil.copytree(place.path("data/viking"), place.path("b"))
    with open(place.path("b/default/resources/only"), "w") as file:
        file.write("here")
    place.configure([backup("b", place.path("b"))])
    place.start()
    until(lambda: "backup_filled backup=b" in place.said(), "the log says so")
    has(place.said(), " sent_bytes=0 failed=0 held=1 missing=0")
    place.write(ROOT + "b", "two", "--wait")
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two", b"only": b"here"})


def edit(path, content):
    """As another program does: the file gets a later time."""
    later_ns = os.stat(path).st_mtime_ns + 5 * 10**9
    with open(path, "wb") as file:
        file.write(content)
    os.utime(path, ns=(later_ns, later_ns))


def held(place, name):
    return [file["uri"] for file in json.loads(place.knarr("prune", name, "--json"))]


def newer_in_a_mirror(place):
    """Other bytes are set aside; a newer file beside its path. A name without room for the suffix keeps its file."""
    large = os.urandom(3 << 20)
    files = {"longer": b"one", "large": large + b"1", "touched": large, "older": b"one", "n" * 250: b"one"}
    os.makedirs(place.path("data/viking/default/resources"))
    for name, content in files.items():
        with open(place.path("data/viking/default/resources", name), "wb") as file:
            file.write(content)
    shutil.copytree(place.path("data/viking"), place.path("b"))
    for name, content in ("longer", b"newer"), ("large", large + b"2"), ("touched", large), ("n" * 250, b"two"):
        edit(place.path("b/default/resources", name), content)
    edit(place.path("data/viking/default/resources/older"), b"two")
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    until(lambda: "is newer than on the primary, and stays" in place.said(), "the long name fails")
    same(content_of(place.path("b/default/resources", "n" * 250)), b"two")
    place.write(ROOT + "n" * 250, "three")
    # A probe of the old version may fail after the write.  `sync wait` would then end at once.
    until(lambda: place.status("b")["state"] == "idle", "the write replaces the newer file")
    older, *aside = held(place, "b")
    same(content_of(place.path("b") + older), b"one")
    same([content_of(place.path("b/default/resources", uri[len(ROOT):])) for uri in aside], [large + b"2", b"newer"])
    has(place.said(), "version_set_aside place=b", aside[1][len(ROOT):])
    same(place.stop(), 0)
    place.start()
    same(held(place, "b"), [older, *aside])
    place.in_sync()
    has(place.knarr("prune", "b", "--yes"), "3 files are removed")
    place.in_sync()
    same(tree(place.path("b")), tree(place.path("data/viking")))


def newer_is_set_aside(place, *names):
    """The workspace is set back to a snapshot, and the operator accepts the backups of its configuration."""
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    same(place.stop(), 0)
    shutil.copytree(place.path("data"), place.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    place.start()
    place.write(ROOT + "a", "two", "--wait")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    os.rename(place.path("snapshot"), place.path("data"))
    place.start()
    for name in names:
        is_down(place, name, "it was set back")
    for name in names:
        place.knarr("accept", name)
    for name in names:
        until(lambda: place.status(name)["set_aside"] > 0, "%s holds the newer version" % name)
    place.in_sync()
    same(place.knarr("read", ROOT + "a"), "one")
    for name in names:
        [uri] = held(place, name)
        has(uri, ROOT + "a.aside-")
    same(place.stop(), 0)
    has(place.knarr("restore", name, "--unlisted"), "restored 1 file")
    place.start()
    same(place.knarr("read", uri), "two")
    place.in_sync()
    place.knarr("verify", "--content")


def accepted(place):
    encrypt(place)
    newer_is_set_aside(place, "plain", "sealed")


def append_to_a_vanished_file(place):
    with_one_write(place, backup("b", place.path("b")))
    os.remove(place.path("data/viking/default/resources/a"))
    place.start()
    os.rename(place.path("b/default/resources/a"), place.path("a"))
    for content in "more", "more" * 20000:
        has(place.refused("write", ROOT + "a", "--content", content, "--append"), "damaged or lost")
    os.rename(place.path("a"), place.path("b/default/resources/a"))
    place.write(ROOT + "a", "more", "--append", "--wait")
    same(content_of(place.path("b/default/resources/a")), b"onemore")
    place.knarr("rm", ROOT + "a")
    place.write(ROOT + "a", "anew", "--append", "--wait")


def another_name(place):
    with_one_write(place, backup("old", place.path("b")))
    place.configure([backup("new", place.path("b"))])
    place.start()
    place.write(ROOT + "b", "two", "--wait")
    same(tree(place.path("b/default/resources")), {b"a": b"one", b"b": b"two"})
    has(place.said(), "backup 'old' is called 'new' now")


def swapped(place):
    both = [backup("b1", place.path("p1")), backup("b2", place.path("p2"))]
    with_one_write(place, *both)
    place.configure([backup("b1", place.path("p2")), backup("b2", place.path("p1"))])
    place.start()
    is_down(place, "b1", "is the location of 'b2'")
    is_down(place, "b2", "is the location of 'b1'")


def set_back(place):
    """The whole workspace comes from yesterday's snapshot."""
    with_one_write(place, backup("b", place.path("b"), **READS))
    shutil.copytree(place.path("data"), place.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    place.start()
    place.write(ROOT + "a", "newer", "--wait")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    os.rename(place.path("snapshot"), place.path("data"))
    place.start()
    is_down(place, "b", "it was set back", "knarr restore b", "knarr accept b")
    same(place.knarr("read", ROOT + "a"), "one")
    place.write(ROOT + "c", "three")
    same(tree(place.path("b/default/resources")), {b"a": b"newer"})
    same(place.stop(), 0)
    place.start()
    is_down(place, "b", "another server wrote to 'b'")


def set_back_to_the_same_run(place):
    """The snapshot was taken while the server ran: only the highest change tells."""
    place.configure([backup("b", place.path("b"))])
    place.start()
    place.write(ROOT + "a", "one", "--wait")
    shutil.copytree(place.path("data"), place.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    place.write(ROOT + "a", "newer", "--wait")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    os.rename(place.path("snapshot"), place.path("data"))
    place.start()
    is_down(place, "b", "it was set back")
    same(tree(place.path("b/default/resources")), {b"a": b"newer"})


def set_back_after_a_crash(place):
    """The marker of the backup gets the last change without a stop, and without a further change."""
    await_marker(place, with_a_copy_of_the_same_run(place, "data"))
    place.stop(signal.SIGKILL)
    put_back(place, "copy", "data")
    place.start()
    is_down(place, "b", "it was set back")
    same(tree(place.path("b/default/resources")), NEWER)


def backup_is_set_back(place):
    with_one_write(place, backup("b", place.path("b")))
    shutil.copytree(place.path("b"), place.path("copy"))
    place.start()
    await_marker(place, write_seq(place, "a", "newer"))
    place.write(ROOT + "r", "newer", "--wait")
    same(place.stop(), 0)
    put_back(place, "copy", "b")
    place.start()
    place.in_sync()
    same(tree(place.path("b/default/resources")), NEWER)


def marker_changes_while_it_runs(place):
    """The directory stays the same, so only the marker shows the other owner."""
    place.configure([backup("b", place.path("b"))], knarr=QUICK)
    place.start()
    await_marker(place, write_seq(place, "a", "one"))
    foreign = "1" * 36 + "\nworkspace another\nrole backup b\n"
    replace(place.path("b/.knarr-place"), foreign)
    place.write(ROOT + "b", "two")
    is_down(place, "b", "belongs to the workspace at")
    same(marker(place, "b"), foreign)


def backup_is_away_without_a_catalog(place):
    """An empty mount point is no new backup, and says nothing about redirected files."""
    redirects = [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b"]}]
    place.configure([backup("b", place.path("b"))], knarr=QUICK, agfs={"redirects": redirects})
    place.start()
    place.write(ROOT + "a.pdf", "the only copy", "--wait")
    until(lambda: "a.pdf" not in place.on_primary(), "the file leaves the primary")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    os.rename(place.path("b"), place.path("away"))
    os.mkdir(place.path("b"))
    place.start()
    is_down(place, "b", "backup 'b' is not found at")
    has(place.said(), "redirects_unknown")
    same(place.stop(), 0)
    same(os.listdir(place.path("b")), [])
    put_back(place, "away", "b")
    place.start()
    place.in_sync()
    same(place.knarr("read", ROOT + "a.pdf"), "the only copy")


def another_workspace(place):
    with_one_write(place, backup("b", place.path("b")))
    os.rename(place.path("data"), place.path("first"))
    os.makedirs(place.path("data/viking/default/resources"))
    with open(place.path("data/viking/default/resources/mine"), "w") as file:
        file.write("mine")
    place.start()
    is_down(place, "b", "belongs to the workspace at", "knarr accept b")
    same(tree(place.path("b/default/resources")), {b"a": b"one"})


def bytes_below(directory):
    """Every file, also the internal files."""
    paths = [os.path.join(parent, name) for parent, _, names in os.walk(directory) for name in names]
    return {path: content_of(path) for path in paths if os.path.isfile(path)}


def earlier_build(place):
    """The advice works with encrypted and redirected files, and with a backup that is behind."""
    def configure(*items):
        encrypt(place, *items, knarr=QUICK,
                agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.pdf$"], "target": ["b"]}]})

    configure(backup("b", place.path("b")), flaky("c", place.path("c"), place.say("control", "")))
    place.start()
    place.write(ROOT + "d/far.pdf", "redirected", "--wait")
    until(lambda: not os.path.exists(place.path("data/viking/default/resources/d/far.pdf")), "the content leaves")
    place.say("control", "change down")
    place.write(ROOT + "late", "pending")
    same(place.stop(), 0)
    place.say("control", "")
    with contextlib.closing(sqlite3.connect(place.path("data/.knarr/catalog.db"))) as catalog:
        catalog.execute("PRAGMA user_version = 4")
    before = bytes_below(place.path("data"))
    advice = place.path("data/.knarr") + " is from an earlier build of knarr: remove this directory"
    stops(place, advice)
    has(" ".join(place.knarr("doctor", code=1).split()), "FAIL " + advice)
    has(place.refused("accept", "primary"), advice)
    same(bytes_below(place.path("data")), before)
    shutil.rmtree(place.path("data/.knarr"))
    place.start()
    same((place.knarr("read", ROOT + "d/far.pdf"), place.knarr("read", ROOT + "late")), ("redirected", "pending"))
    place.in_sync()
    place.knarr("verify", "--content")


def unmounted_during_the_open(place, has_mount_point):
    """The disk goes after the check of its marker, and before the backup opens the disk for changes."""
    needs_no_worker("the story freezes the server")
    with_one_write(place, backup("b1", place.path("b1")))
    place.server_environment = {"KNARR_FAULT": "call=rename path=/b1/.knarr-place when=1 do=freeze"}
    server = place.spawn()
    until(lambda: os.waitid(os.P_PID, server.pid, os.WSTOPPED | os.WNOHANG), "the backup writes its marker")
    os.rename(place.path("b1"), place.path("unmounted"))
    if has_mount_point:
        os.mkdir(place.path("b1"))
    server.send_signal(signal.SIGCONT)
    has(server.stdout.readline(), b"ready")
    place.write(ROOT + "b", "two")
    is_down(place, "b1", "Is the disk mounted?")
    same(os.path.exists(place.path("b1")), has_mount_point)
    assert not files_in(place.path("b1")) and not os.path.exists(place.path("b1/.knarr-manifest"))


def crash_after_the_first_open(place):
    needs_no_worker("the story kills the server at a fault point")
    place.configure(knarr={**QUICK, "checkpoint_interval_ms": 3600000})
    place.server_environment = {"KNARR_FAULT": "call=point:checkpointed when=2 do=kill"}  # the start has the first
    same(place.spawn().wait(TIMEOUT_SECONDS), -signal.SIGKILL)
    place.server_environment = {}
    os.rename(place.path("b1"), place.path("unmounted"))
    place.start()
    is_down(place, "b1", "Is the disk mounted?")


stories = [
    ("a workspace that is not there stops the start, and no backup is emptied", workspace_is_away),
    ("a backup that hangs does not hide the files of the next backup", first_backup_hangs),
    ("a new workspace begins beside old backups when told", begins_anew),
    ("a primary that is not there stops the start", primary_is_away),
    ("files that were there before are taken over", files_are_taken_over),
    ("a workspace without its .knarr goes on", catalog_is_lost),
    ("the files of a backup are no primary", primary_is_a_backup),
    ("a .knarr that is older than the files is set aside", old_journal),
    ("a .knarr with a read error counts neither as old nor as lost", unreadable_state),
    ("files that are older than the journal stop the start", old_files),
    ("a .knarr from earlier in the same run is set aside", old_journal_of_the_same_run),
    ("files from earlier in the same run stop the start", old_files_of_the_same_run),
    ("a disk that fails at the marker of a start keeps no backup down", marker_fails),
    ("starts that are killed at the marker lose nothing", starts_are_killed),
    ("two servers never serve one primary", one_server_for_a_primary),
    ("a backup that is away is down, and goes on when it is back", backup_is_away),
    ("a disk that is replaced while the server runs is found again", disk_is_replaced_while_it_runs),
    ("a change is not acknowledged by a disk that was replaced", nothing_is_acknowledged_elsewhere),
    ("a new disk is used when told", new_disk),
    ("a running server uses a new disk when told", new_disk_while_it_runs),
    ("a running server compares a healthy backup when told", compared_when_told),
    ("older files are left out where the configuration says so, and counted", older_files_are_left_out),
    ("a new backup counts the older files and their directories", filling_is_counted),
    ("files that are not knarr's are left alone", photos),
    ("and are never held or pruned", beside_photos),
    ("a mirror that another program made is taken over", mirror),
    ("a newer version in a mirror is set aside, listed and pruned", newer_in_a_mirror),
    ("accept sets a newer version aside, also an encrypted one, and restore brings it back", accepted),
    ("an append to a file that vanished from the primary does not replace the last copy", append_to_a_vanished_file),
    ("a backup with another name goes on", another_name),
    ("two backups that changed places are down", swapped),
    ("a primary that was set back leaves a newer backup alone", set_back),
    ("a snapshot of a running server is told, too", set_back_to_the_same_run),
    ("a snapshot is noticed after a crash, too", set_back_after_a_crash),
    ("a backup that was set back goes on from its own cursor", backup_is_set_back),
    ("a backup that another server took while open is down", marker_changes_while_it_runs),
    ("without a catalog, an empty mount point is no new backup", backup_is_away_without_a_catalog),
    ("a backup of another workspace is left alone", another_workspace),
    ("the state of an earlier build is refused, and the advice loses nothing", earlier_build),
    ("a crash soon after the first open does not make a backup new again", crash_after_the_first_open),
    ("a disk that goes during the open gets no new directory", lambda place: unmounted_during_the_open(place, False)),
    ("a disk that goes during the open leaves no copies on its mount point", lambda place: unmounted_during_the_open(place, True)),
]

if __name__ == "__main__":
    main(stories)
