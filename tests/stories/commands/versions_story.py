#!/usr/bin/python3
"""A backup with "keep_days" keeps removed and replaced files, and `knarr restore --at` brings them back."""

import datetime
import glob
import hashlib
import json
import os
import signal
import subprocess
import time

import paths  # noqa: F401
from disk_story import Mounted
from encryption_story import configure as encrypt
from redirect_story import extensions, over_size, rule
from remote_story import FAR, Server, Worker
from repair_story import rot
from services import free_ports
from support import (AT_WORKERS, backup, content_of, has, main, needs_no_worker, needs_root, replace, same, tree, until,
                     without_checksums)
from terminal import Terminal

ROOT = "viking://resources/"
LARGE = os.urandom(1 << 20) * 2 + b"end"
FILES = {"changed": b"first", "removed": b"precious", "same": b"same", "moved": b"moves", "empty": b"",
         "tree/a b+c": b"a", "tree/deep/large": LARGE, "old/inner": b"inner"}


def moment(site):
    """Return a time after all earlier changes and before all later changes, even by the kernel's coarse clock."""
    site.in_sync()
    time.sleep(0.05)
    now = datetime.datetime.now(datetime.timezone.utc).isoformat()
    time.sleep(0.05)
    return now


def keeping(site, **more):
    return backup("b", site.path("b"), keep_days=7, **more)


def files(site):
    found = tree(site.path("data/viking/default/resources"))
    return {name.decode(): site.run("read", ROOT + name.decode()).stdout for name in found if found[name] is not None}


def round_trip(site, name="b"):
    """Every kind of change is undone, and no newer file is lost."""
    for path, content in FILES.items():
        site.knarr("put", "-", ROOT + path, stdin=content)
    before = moment(site)
    site.write(ROOT + "changed", "later")
    site.knarr("rm", ROOT + "removed")
    site.knarr("rm", ROOT + "empty")
    site.knarr("rm", "-r", ROOT + "tree")
    site.knarr("mv", ROOT + "moved", ROOT + "target", "--wait")
    site.knarr("rm", ROOT + "target")
    site.knarr("mv", ROOT + "old", ROOT + "between", "--wait")
    site.knarr("mv", ROOT + "between", ROOT + "new", "--wait")
    site.write(ROOT + "short", "came and went", "--wait")
    site.knarr("rm", ROOT + "short")
    after = moment(site)
    newer = files(site)
    gone = deleted(site, ".")
    for path in "removed", "empty", "moved", "tree/a b+c", "tree/deep/large", "old/inner":
        same(site.run("cat", path, "--at", gone[path]).stdout, FILES[path], path)
    assert not gone.keys() & newer.keys(), gone
    found = changes(site, ".", "--since", before)
    assert {("changed", "changed"), ("tree/deep/large", "removed"), ("new/inner", "added")} <= set(found), found
    assert "same" not in dict(found), found

    has(site.knarr("restore", "--all", "--from", name, "--at", before, "--dry-run", "--overwrite"),
        "would restore " + ROOT + "removed", "would replace " + ROOT + "changed", "would restore 7 files")
    same(files(site), newer)
    has(site.knarr("restore", "--from", name, ROOT + "removed", "--at", before), "restored 1 file ")
    has(site.knarr("restore", "--from", name, ROOT + "tree", "--at=" + before), "restored 2 files")
    has(site.knarr("restore", "--all", "--from", name, "--at", before, code=1), ROOT + "changed has changed, and stays", "--overwrite")
    assert files(site) == {**FILES, **newer}, sorted(files(site))
    site.in_sync()
    has(site.knarr("restore", "--all", "--from", name, "--at", before, "--overwrite"), "restored 1 file ", "7 unchanged")
    assert files(site) == {**newer, **FILES}, sorted(files(site))
    site.in_sync()
    site.knarr("restore", "--from", name, ROOT + "changed", "--at", after, "--overwrite")
    same(site.knarr("read", ROOT + "changed"), "later")
    has(site.refused("restore", "--from", name, ROOT + "target", "--at", before), "no backup has")
    site.in_sync()


def versions(site, path, *more):
    return json.loads(site.knarr("versions", path, "--json", *more))


def changes(site, path, *more):
    return [(v["uri"][len(ROOT):], v["change"]) for v in versions(site, path, "-r", *more)]


def deleted(site, path):
    """Return the time of each deleted path."""
    return {entry["uri"][len(ROOT):]: entry["at"] for entry in json.loads(site.knarr("ls", "--deleted", "-r", "--json", path))}


def history(site, path, *more):
    """Return the file's contents, the newest first. Each version is read at its printed time."""
    return [None if v["removed"] else site.run("cat", path, "--at", v["since"]).stdout for v in versions(site, path, *more)]


def now():
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


def help_for_people(site):
    site.configure([backup("b", site.path("b"), keep_days=1)])
    site.start()
    site.write("d/e/a", "1", "--wait")
    site.knarr("rm", "d/e/a", "--wait")
    has(Terminal(site, ["knarr", "versions", "d/e/a"]).end()[1], "TIME ", " BYTES  BACKUPS")
    assert "TIME" not in site.knarr("versions", "d/e/a")
    has(site.run("ls", "--deleted", "d").stderr.decode(), "add -r")
    same(site.run("ls", "--deleted", "-r", "d").stderr, b"")


def browse_the_past(site, name="b", envelope=0, shares_content=True):
    """A version counts from its change, not from the file's time or from the time of its copy."""
    for path, mtime in ("old", 1577836800), ("sub/future", 4102444800):
        os.makedirs(site.path("in/sub"), exist_ok=True)
        replace(site.path("in", path), path)
        os.utime(site.path("in", path), (mtime, mtime))
    for path in "a", "gone", "twice", "was":
        site.write("seen/" + path, "1", "--wait")
    first = now()
    size = site.status(name)["versions_bytes"]
    site.knarr("backup", "pause", name)
    site.knarr("put", "-r", site.path("in"), "seen")
    site.write("seen/a", "22")
    site.write("seen/twice", "missed")
    site.knarr("rm", "seen/gone")
    site.knarr("mv", "seen/was", "seen/is")
    time.sleep(0.05)
    second = now()
    site.write("seen/twice", "last")
    has(site.run("ls", "seen", "--at", second).stderr.decode(), "'%s' has not caught up" % name)
    site.knarr("cat", "seen/a", "--at", second, code=1)
    site.knarr("backup", "resume", name)
    site.in_sync()
    site.knarr("rm", "-r", "seen", "--wait")
    site.knarr("put", "-", "seen/a", "--wait", stdin=LARGE)
    kept = ["1"] * (1 if shares_content else 4) + ["22", "last", "old", "sub/future"]
    same(site.status(name)["versions_bytes"] - size, sum(len(content) + envelope for content in kept))

    same(site.run("ls", "seen", "--at", first).stdout.split(), b"a gone twice was".split())
    listed = site.run("ls", "-r", "seen", "--at", second)
    same(listed.stdout.split(), b"a is old sub/ sub/future twice".split())
    same(len(listed.stderr.splitlines()), 1, listed.stderr)
    has(listed.stderr.decode(), ROOT + "seen/twice may have had a version")
    same([entry["size"] for entry in json.loads(site.knarr("ls", "seen/a", "--at", second, "--json"))], [2])
    has(site.refused("get", "seen/old", "-", "--at", first), "no backup has")
    same(site.run("get", "-r", "seen", site.path("out"), "--at", second).returncode, 1)
    same(tree(site.path("out")), {b"a": b"22", b"is": b"1", b"twice": b"1", **tree(site.path("in"))})
    same(os.stat(site.path("out/old")).st_mtime, 1577836800)
    assert history(site, "seen/a") == [LARGE, None, b"22", b"1"]
    same([v["size"] for v in versions(site, "seen/a", "--from", name)], [len(LARGE), 0, 2, 1])
    has(site.knarr("versions", "seen/twice"), "removed", "missed the next change")
    has(site.refused("versions", "seen/never"), "no version")


def on_a_disk(site):
    if os.geteuid() == 0:
        site.run_as_nobody()
    site.configure([keeping(site)])
    site.start()
    round_trip(site)
    browse_the_past(site)
    kept = site.path("b/.knarr-prior", hashlib.sha256(b"precious").hexdigest())
    same(content_of(kept), b"precious")
    same(os.stat(site.path("b/.knarr-prior")).st_mode & 0o777, 0o700)
    same(site.stop(), 0)
    site.start()
    site.knarr("backup", "accept", "b")
    site.in_sync()
    same(site.status("b")["unknown"], 0)
    site.knarr("verify", "--content")
    site.knarr("backup", "prune", "b", "--yes")
    same(site.stop(), 0)
    if not AT_WORKERS:  # root's socket is closed to the worker
        assert ".knarr-prior" not in site.knarr("doctor")
    same(content_of(kept), b"precious")


def encrypted(site):
    encrypt(site, keeping(site))
    site.start()
    round_trip(site)
    browse_the_past(site, envelope=100, shares_content=not AT_WORKERS)  # a worker cannot verify the hashes
    kept = glob.glob(site.path("b/.knarr-prior/*"))
    assert kept and not any(b"precious" in content_of(path) for path in kept)


def at_a_worker(site):
    site.configure([FAR])
    site.start()
    worker = Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    round_trip(site, "far")
    browse_the_past(site, "far")
    has(site.refused("backup", "prune", "far", "--versions-before", "0s", "--yes"), "knarr-worker --config /etc/knarr/far.conf --versions-before")
    for more, left in ([], 4), (["--yes"], 1):
        has(site.knarr("--config", worker.conf, "--versions-before", "0s", *more, name="knarr-worker"), "bytes of versions")
        same(len(versions(site, "seen/a")), left)


def hostile_server(site):
    """The server sends the message with which it prunes its own disks, and then a MKDIR."""
    kept = site.path("far/.knarr-prior", hashlib.sha256(b"1").hexdigest())
    os.makedirs(os.path.dirname(kept))
    replace(kept, "1")
    with Server(site) as server:
        Worker(site, server.endpoint, backup=backup("far", site.path("far"), keep_days=7))
        peer = server.await_greeting()
        server.admit(peer, 7)
        for number, kind in (1, 11), (2, 1):
            server.order(peer, 7, number, "ACCESS", 0, 1, "far", 1, kind, "/.knarr-doctor7", "", 0, 0, 0, 0, 0, b"", 0, "", time.time_ns(), 1)
        until(lambda: os.path.isdir(site.path("far/.knarr-doctor7")), "the worker has handled both messages")
    same(content_of(kept), b"1")


def on_exfat(site):
    needs_root()
    site.disk("exfat", site.path("disk"))
    site.configure([backup("b", site.path("disk/b"), keep_days=7)])
    site.start()
    round_trip(site)
    browse_the_past(site)
    site.knarr("verify", "--content")
    if not AT_WORKERS:
        site.knarr("backup", "prune", "b", "--versions-before", "0s", "--yes")
        same(os.listdir(site.path("disk/b/.knarr-prior")), [])


def redirected(site):
    site.configure([keeping(site)], agfs={"redirects": [rule(extensions("zip"), "b")]})
    site.start()
    site.write(ROOT + "a.zip", "only on the backup")
    until(lambda: not site.on_primary(), "the file has left the primary")
    before = moment(site)
    site.knarr("rm", ROOT + "a.zip", "--wait")
    site.knarr("verify")  # a scan waits for the review of redirected content
    same(changes(site, ".", "--since", before), [("a.zip", "removed")])
    site.knarr("restore", "--all", "--from", "b", "--at", deleted(site, ".")["a.zip"])
    same(deleted(site, "."), {})
    same(site.knarr("read", ROOT + "a.zip"), "only on the backup")


def only_copy(site):
    site.configure([keeping(site, excludes=[over_size(1)])])
    site.start()
    site.write(ROOT + "a", "small")
    before = moment(site)
    site.knarr("put", "-", ROOT + "a", stdin=LARGE)
    site.in_sync()
    assert site.run("cat", "a", "--at", now(), check=True).stdout == LARGE
    said = site.knarr("restore", "--all", "--from", "b", "--at", before, "--overwrite")
    same(files(site), {"a": b"small"})
    assert content_of(site.path("data/viking") + said.split("set it aside as ")[1].split()[0]) == LARGE


def full_disk(site):
    with Mounted(site, "b", 1 << 20) as disk:
        site.configure([keeping(site)], knarr={"quarantine_ms": 200})
        site.start()
        site.write(ROOT + "a", "first")
        before = moment(site)
        disk.fill()
        site.write(ROOT + "a", "second")
        until(lambda: "space" in site.knarr("status"), "the status names the full disk")
        disk.empty()
        site.in_sync()
        site.knarr("restore", "--all", "--from", "b", "--at", before, "--overwrite")
        same(files(site), {"a": b"first"})


def mistakes(site):
    needs_no_worker("these settings are the server's")
    for item, words in (({**FAR, "keep_days": 1}, "worker's configuration"),
                        ({"name": "m", "backend": "memory", "keep_days": 1}, "cannot keep versions"),
                        (keeping(site, operations=[{"operation": "read", "priority": 1}]), "'write'")):
        site.configure([item])
        has(site.run(name="knarrd").stderr.decode(), "keep_days", words)
    site.configure([keeping(site), backup("c", site.path("c"))])
    site.start()
    site.write(ROOT + "a", "first", "--wait")
    site.write(ROOT + "a", "second", "--wait")
    until(lambda: not glob.glob(site.path("c/.knarr-prior/*")), "only b keeps the first version")
    has(site.refused("restore", "--all", "--from", "c", "--at", "0s"), "keeps no versions")
    has(site.refused("restore", "--from", "d", "a", "--at", "0s"), "no backup 'd'")
    has(site.refused("restore", "--all", "--from", "b", "--at", "3d"), "no versions from before")
    has(site.refused("restore", "--all", "--from", "b", "--at", "2020-01-01 10:02"), "no versions from before")
    has(site.refused("restore", "--all", "--from", "b", "--at", "2199-01-01", code=2), "future")
    has(site.refused("restore", "--all", "--from", "b", "--at", "1h", "--missing", code=2), "--missing")
    for wrong in ("soon", "5", "-1h", "2026-02-30", "2026-01-01 25:00", "2026-01-01 10", "99999999999999999999d"):
        has(site.refused("restore", "--all", "--from", "b", "--at", wrong, code=2), "is not a time")


def damaged_version(site):
    """Only the hash shows this damage: of the present copy, of a kept version, and of the start of a log."""
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    contents = {"present": b"good", "removed": LARGE * 9, "log": LARGE}
    for path in contents:
        site.knarr("put", "-", path, stdin=contents[path])
    before = moment(site)
    site.write("log", "more", "--append", "--wait")
    for path in contents:
        rot(without_checksums(site.path("b/default/resources", path)))
    site.knarr("rm", "removed", "--wait")
    for path in contents:
        has(site.refused("get", path, site.path("got"), "--at", before, "--from", "b"), "is damaged")
        assert not os.path.exists(site.path("got"))
        assert site.run("cat", path, "--at", before).stdout == contents[path], path
    has(site.refused("restore", "--from", "b", "removed", "--at", before), "is damaged")
    same(site.run("restore", "removed", "--at", before).returncode, 0)
    assert files(site)["removed"] == contents["removed"]
    site.in_sync()
    site.run("verify", "--content", "--repair")
    site.in_sync()
    for path in "present", "log":
        assert site.run("cat", path, "--at", before, "--from", "b").stdout == contents[path], path


def appends(site):
    site.configure([keeping(site)])
    site.start()
    site.knarr("put", "-", "log", "--wait", stdin=LARGE)
    inode = os.stat(site.path("b/default/resources/log")).st_ino
    for line in "ab":
        site.write("log", line, "--append", "--wait")
    same((os.stat(site.path("b/default/resources/log")).st_ino, site.status("b")["versions_bytes"]), (inode, 0))
    grown = [LARGE + b"ab", LARGE + b"a", LARGE]
    assert history(site, "log") == grown
    site.knarr("mv", "log", "log.1", "--wait")
    site.write("log.1", "c", "--append", "--wait")
    site.write("log", "new", "--wait")
    assert history(site, "log") == [b"new", None] + grown
    assert history(site, "log.1") == [LARGE + b"abc", LARGE + b"ab"]


def all_backups(site):
    site.configure([backup("a", site.path("a")), keeping(site, excludes=[extensions("zip")]),
                    backup("c", site.path("c"), keep_days=7)])
    site.start()
    site.write("a.zip", "1", "--wait")
    site.write("b", "1", "--wait")
    before = now()
    same(site.knarr("ls", ".", "--at", before).split(), ["a.zip", "b"])
    site.knarr("rm", "a.zip", "--wait")
    for words in (("cat", "a.zip"), ("get", "-r", ".", "out"), ("restore", "--all")):
        has(site.refused(*words, "--at", before, "--from", "b"), "no backup has this version of /default/resources/a.zip")
        same(site.run(*words, "--at", before).returncode, 0)
    has(site.refused("ls", ".", "--at", before, "--from", "a"), "keeps no versions")
    site.knarr("backup", "pause", "c")
    for content in "23":
        site.write("b", content)
        until(lambda: site.status("b")["state"] == "idle", "b has the version")
    site.knarr("backup", "resume", "c")
    site.in_sync()
    same(history(site, "b"), [b"3", b"2", b"1"])
    site.configure([backup("new", site.path("new"), keep_days=7, history=False)])
    site.knarr("config", "reload")
    site.write("late", "1", "--wait")
    before = moment(site)
    site.knarr("rm", "b", "late", "--wait")
    has(site.refused("restore", "--all", "--at", before), ROOT + "b is not restored")
    same(sorted(files(site)), ["a.zip", "late"])


def left_out(site):
    site.configure([keeping(site)])
    site.start()
    for path in "d/lost", "d/good", "e/blocked":
        site.write(path, path)
    before = moment(site)
    site.knarr("rm", "-r", "e")
    site.write("e", "a file", "--wait")
    has(site.refused("restore", "e", "--at", before), ROOT + "e/blocked is not restored")
    os.rename(site.path("b/default/resources/d/lost"), site.path("b/default/resources/d/foreign"))
    site.knarr("verify", code=1)
    same(site.knarr("ls", "d", "--at", before).split(), ["good", "lost"])
    has(site.refused("cat", "d/lost", "--at", before, "--from", "b"), "no backup has this version")
    same(site.knarr("cat", "d/lost", "--at", before), "d/lost")
    same(site.knarr("ls", "e", "--at", before), "blocked\n")
    has(site.refused("ls", "viking://wrong/e", "--at", before), "knarr: Invalid URI")


def lost_before_the_change(site):
    """No scan sees the loss, and after the change nothing is missing."""
    site.start()
    empty = moment(site)
    lost = "d/removed", "d/replaced", "d/target", "d/moved", "d/sub/file"
    for path in *lost, "d/good", "d/source":
        site.knarr("put", "-", path, stdin=path.encode() + LARGE * (path in ("d/source", "d/removed")))
    before = moment(site)
    for path in lost:
        os.remove(site.path("b/default/resources", path))
    os.rmdir(site.path("b/default/resources/d/sub"))
    site.write("d/replaced", "later", "--wait")
    site.knarr("mv", "d/source", "d/target", "--wait")
    site.knarr("mv", "d/moved", "d/new", "--wait")
    site.knarr("rm", "-r", "d", "--wait")
    has(site.refused("restore", "--all", "--at", empty), "no backup has")
    for words in ("get", "-r", "d", site.path("got")), ("restore", "--all"):
        done = site.run(*words, "--at", before)
        same(done.returncode, 1)
        has(done.stderr.decode(), *("no backup has this version of /default/resources/" + path for path in lost if path != "d/moved"))
    same(sorted(files(site)), ["d/good", "d/moved", "d/source"])  # the rename has brought that content again
    site.in_sync()
    site.knarr("verify", "--content")


def lost_plain(site):
    site.configure([keeping(site)])
    lost_before_the_change(site)


def lost_encrypted(site):
    encrypt(site, keeping(site))
    lost_before_the_change(site)


def lost_log(site):
    site.configure([keeping(site)])
    site.start()
    for path in "d/log", "d/other":
        site.knarr("put", "-", path, stdin=path.encode() + LARGE)
    before = moment(site)
    site.write("d/log", "more", "--append", "--wait")
    os.remove(site.path("b/default/resources/d/log"))
    done = site.run("get", "-r", ".", site.path("got"), "--at", before)
    has(done.stderr.decode(), "no backup has this version of /default/resources/d/log")
    same((done.returncode, os.listdir(site.path("got/d"))), (1, ["other"]))


def written_meanwhile(site):
    def is_staged():
        return subprocess.run(["find", site.path("data/viking"), "-size", "+1M"], capture_output=True).stdout

    site.configure([keeping(site)])
    site.start()
    site.knarr("put", "-", "a", stdin=LARGE * 32)
    before = moment(site)
    site.write("a", "second", "--wait")
    until(lambda: not is_staged(), "the first version is gone")
    client = site.start_client("restore", "a", "--at", before, "--overwrite")
    while client.poll() is None and not is_staged():
        pass
    client.send_signal(signal.SIGSTOP)
    site.write("a", "third")
    client.send_signal(signal.SIGCONT)
    client.communicate()
    assert files(site) == {"a": b"third"}


def attack(site):
    """The attacker keeps size and time of a file, and renames another file."""
    site.configure([keeping(site)])
    site.start()
    os.mkdir(site.path("in"))
    for content in "good", "evil":
        before = moment(site)
        for name in "12":
            replace(site.path("in", name), content)
            os.utime(site.path("in", name), ns=(1577836800123456789,) * 2)
        site.knarr("put", "-r", site.path("in"), "d")
    site.knarr("mv", "d/2", "d/2.locked")
    site.in_sync()
    same(site.run("get", "-r", "d", site.path("in"), "--at", before).returncode, 0)
    same(tree(site.path("in")), {b"1": b"good", b"2": b"good"})
    same(site.run("restore", "--all", "--at", before, "--overwrite").returncode, 0)
    same(files(site), {"d/1": b"good", "d/2": b"good", "d/2.locked": b"evil"})


def one_was_away(site):
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    site.write("d/old", "old")
    first = moment(site)
    site.knarr("backup", "pause", "b")
    for path in "d/changed", "d/removed":
        site.write(path, path)
    site.knarr("wait", "--on", "c")
    second = now()
    site.write("d/changed", "junk")
    site.knarr("rm", "d/removed", "d/old")
    same(site.knarr("cat", "d/old", "--at", first, "--from", "b"), "old")
    has(site.refused("ls", "d", "--at", second, "--from", "b"), "no backup reaches", "'b' has not caught up")
    site.knarr("backup", "resume", "b")
    site.in_sync()
    same(site.knarr("ls", "d", "--at", first, "--from", "b"), "old\n")
    has(site.refused("ls", "d", "--at", second, "--from", "b"), "d/changed may have had", "d/removed may have had")
    whole = site.run("ls", "d", "--at", second, "--from", "b", "--consistent", check=True)
    same((whole.stdout, b"the recovery point is from" in whole.stderr), (b"old\n", True))
    site.knarr("restore", "--all", "--at", second, "--overwrite")
    same(files(site), {"d/old": b"old", "d/changed": b"d/changed", "d/removed": b"d/removed"})


def directories(site):
    """The names with '-' sort between a directory and its files."""
    def modes(top):
        return {name: os.stat(os.path.join(top.encode(), name)).st_mode for name in tree(top)}

    if os.geteuid() == 0:
        site.run_as_nobody()
    site.configure([keeping(site)])
    site.start()
    for name in "refs/tags", "refs-old", "private", "fixed":
        os.makedirs(site.path("in", name))
    for name in "private/key", "fixed/pack", "refs-1":
        replace(site.path("in", name), name)
    for name, mode in ("private", 0o700), ("fixed/pack", 0o444), ("fixed", 0o750):
        os.chmod(site.path("in", name), mode)
    site.knarr("put", "-r", site.path("in"), "d")
    site.write("s3://photos/a/b", "object")
    site.write("viking://user/ann/a", "own")
    before = moment(site)
    site.knarr("rm", "-r", "d", "s3://photos", "viking://user/ann")
    site.run("get", "-r", "d", site.path("out"), "--at", before, check=True)
    site.knarr("restore", "d/private/key", "--at", before)
    has(site.knarr("restore", "--all", "--at", before), "restored 4 files")
    for top in "out", "data/viking/default/resources/d":
        same(modes(site.path(top)), modes(site.path("in")))


def many_pages(site):
    """Each backup ends its pages at other paths."""
    site.configure([backup("a", site.path("a")), keeping(site)])
    site.start()
    os.mkdir(site.path("in"))
    names = ["%04d" % number for number in range(1100)]
    for name in names:
        replace(site.path("in", name), "")
    site.knarr("put", "-r", site.path("in"), "d")
    before = moment(site)
    site.knarr("rm", *("d/" + name for name in names[::40]))
    same(site.knarr("ls", "d", "--at", before).split(), names)
    same(site.knarr("ls", ".", "--at", before).split(), ["d/"])


def many_versions(site):
    """The long name fills a page with fewer versions."""
    name = "/".join(["x" * 200] * 12)
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    for size in range(40):
        site.write(name, "a" * size, "--wait")
    same([(v["size"], v["backup"]) for v in versions(site, name)], [(size, "b, c") for size in reversed(range(40))])


def read_only(site):
    needs_no_worker("a running worker prevents the remount")
    with Mounted(site, "b", 8 << 20):
        site.configure([keeping(site)])
        site.start()
        site.write("a", "1")
        before = moment(site)
        site.knarr("rm", "a", "--wait")
        same(site.stop(), 0)
        subprocess.run(["mount", "-o", "remount,ro", site.path("b")], check=True)
        site.start()
        site.knarr("restore", "--all", "--at", before)
        same(files(site), {"a": b"1"})


def new_keys(site):
    site.configure([keeping(site)])
    site.start()
    for content in "plain", "first key":
        site.write("a", content, "--wait")
    same(site.stop(), 0)
    encrypt(site, keeping(site), knarr={"legacy_plaintext": "allow"})
    site.start()
    site.knarr("config", "apply", "--wait")
    site.write("a", "both keys", "--wait")
    site.run("key", "rotate", "--key-only", check=True)
    same(site.stop(), 0)
    site.start()
    site.knarr("config", "apply", "--wait")
    site.knarr("rm", "a", "--wait")
    same(history(site, "a"), [None, b"both keys", b"first key", b"plain"])


def pruned(site):
    needs_no_worker("the server prunes")
    with Mounted(site, "b", 1 << 20) as disk:
        site.configure([keeping(site)], knarr={"quarantine_ms": 200})
        site.start()
        site.knarr("put", "-", "a", stdin=LARGE[:300000])
        first = moment(site)
        site.write("a", "second")
        second = moment(site)
        site.write("a", "third", "--wait")
        same(site.stop(), 0)
        site.start()
        until(lambda: site.status("b")["versions_bytes"] == 300006, "the versions are counted")
        has(site.knarr("status"), "KiB of versions, kept for 7 days")
        disk.fill()
        site.knarr("put", "-", "a", stdin=LARGE[:100000])
        until(lambda: "knarr backup prune b --versions-before 1s" in site.knarr("status"), "the remedy is named")
        same(json.loads(site.knarr("backup", "prune", "b", "--versions-before", second, "--json")), {"bytes": 300000, "removed": False})
        assert site.run("cat", "a", "--at", first).stdout == LARGE[:300000]
        site.knarr("backup", "prune", "b", "--versions-before", second, "--yes")
        until(lambda: site.status("b")["state"] == "idle", "the backup has space")
        has(site.refused("cat", "a", "--at", first), "no backup has this version")  # the row stays until its next review
        has(site.knarr("versions", "a"), "300000  no backup has the content")
        assert history(site, "a") == [LARGE[:100000], b"third", b"second", b""]
        until(lambda: site.status("b")["versions_bytes"] == 11, "the rest is counted")


def pruned_path(site):
    def largest():
        return [(file["uri"][len(ROOT):], file["bytes"]) for file in site.status("b")["largest_versions"]]

    needs_no_worker("the server prunes")
    site.configure([keeping(site)])
    site.start()
    contents = {"d/busy": "1234", "d/twin": "12", "d-twin": "12", "other": "123"}
    for path in contents:
        site.write(path, contents[path])
    before = moment(site)
    for path in contents:
        site.knarr("rm", path, "--wait")
    same(largest()[:2], [("d/busy", 4), ("other", 3)])
    assert "d/busy" not in site.knarr("status")
    site.refused("backup", "prune", "b", "d", "--yes", code=2)
    same(json.loads(site.knarr("backup", "prune", "b", "d", "--versions-before", "0s", "--yes", "--json"))["bytes"], 4)
    same(site.stop(), 0)
    site.configure([backup("b", site.path("b"), keep_days=2)])
    site.start()
    until(lambda: largest()[:1] == [("other", 3)], "the place is open")
    has(site.knarr("status"), "kept for 7 days", "knarr backup prune b --versions-before 2d --yes")
    for age, term in ("3d", 7), ("2d", 2):
        site.knarr("backup", "prune", "b", "--versions-before", age, "--yes")
        same(site.status("b")["keep_days"], term)
    has(site.run("restore", "--all", "--at", before).stderr.decode(), "no backup has this version of /default/resources/d/busy")
    same(sorted(files(site)), ["d-twin", "d/twin", "other"])


def pruned_past(site):
    needs_no_worker("the server prunes")
    site.configure([keeping(site)])
    site.start()
    for path in "gone", "stays":
        site.write(path, path)
    before = moment(site)
    site.knarr("rm", "gone")
    after = moment(site)
    site.knarr("backup", "prune", "b", "--versions-before", after, "--yes")
    for more in [], ["--consistent"]:
        site.knarr("ls", ".", "--at", before, *more, code=1)
    same(site.knarr("ls", ".", "--at", after), "stays\n")
    site.configure([backup("b", site.path("b"))])
    site.knarr("config", "reload")
    site.write("stays", "second", "--wait")
    has(site.knarr("status"), "--versions-before 0d --yes")
    site.knarr("backup", "prune", "b", "--versions-before", "0d", "--yes")
    site.write("stays", "third", "--wait")
    same(site.status("b")["keep_days"], 0)
    until(lambda: not os.listdir(site.path("b/.knarr-prior")), "no version remains")


def repaired(site):
    """One version is right only on the primary, one in another copy, and one nowhere."""
    def prior(content):
        return site.path("b/.knarr-prior", hashlib.sha256(content).hexdigest())

    site.configure([keeping(site)])
    site.start()
    contents = {"old": LARGE, "new": LARGE, "gone": LARGE[1:], "twin": LARGE[1:], "only": b"only", "good": b"good"}
    for path in contents:
        site.knarr("put", "-", path, stdin=contents[path])
    before = moment(site)
    site.knarr("rm", "old", "gone", "only", "good", "--wait")
    site.knarr("verify", "--content")
    rot(prior(LARGE))
    rot(site.path("b/default/resources/new"), -1)
    rot(prior(b"only"))
    os.remove(prior(LARGE[1:]))
    has(site.knarr("verify", "--content", code=1), "3 files damaged among the kept versions")
    has(site.knarr("verify", "--repair", code=1), "1 file damaged among the kept versions", "knarr backup prune b --yes")
    site.knarr("backup", "prune", "b", "--yes")
    site.knarr("verify", "--content")
    assert all(content_of(prior(contents[path])) == contents[path] for path in ("old", "gone", "good"))
    has(site.refused("cat", "only", "--at", before), "no backup has this version")


def repaired_from_backups(site):
    """The first other backup of each form has a damaged version, too."""
    encrypt(site, *(backup(name, site.path(name), keep_days=7, encryption={"enabled": name < "d"}) for name in "abcdef"))
    site.start()
    site.knarr("put", "-", "file", stdin=LARGE)
    before = moment(site)
    site.knarr("rm", "file", "--wait")
    for name in "abde":
        rot(without_checksums(*glob.glob(site.path(name, ".knarr-prior/*"))), -1)
    site.knarr("verify", "--content", code=1)
    site.knarr("verify", "--repair")
    site.knarr("verify", "--content")
    assert all(site.run("cat", "file", "--at", before, "--from", name).stdout == LARGE for name in "abde")


def repaired_across_forms(site):
    """Only one backup has the right version. The others are plain, encrypted, or at a worker, and the key is retired."""
    encrypt(site, FAR, *(backup(name, site.path(name), keep_days=7, encryption={"enabled": name == "sealed"})
                         for name in ("plain", "sealed")))
    needs_no_worker("the story has its own worker")
    site.start()
    Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    site.knarr("put", "-", "file", "--wait", stdin=LARGE)
    before = moment(site)
    site.knarr("rm", "file", "--wait")
    site.stop()
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.in_sync()
    audit = site.run("key", "audit").stdout
    for damaged in ("sealed", "far"), ("plain", "far"), ("plain", "sealed"):
        for name in damaged:
            rot(without_checksums(*glob.glob(site.path(name, ".knarr-prior/*"))), -1)
        site.knarr("verify", "--content", code=1)
        site.knarr("verify", "--repair")
        site.knarr("verify", "--content")
        assert all(site.run("cat", "file", "--at", before, "--from", name).stdout == LARGE for name in damaged)
    same(site.run("key", "audit").stdout, audit, "a repaired version keeps its key")


def full_worker(site):
    with Mounted(site, "far", 4 << 20) as disk:
        site.configure([FAR], knarr={"quarantine_ms": 200})
        site.start()
        worker = Worker(site, backup=backup("far", site.path("far"), keep_days=7))
        for content in LARGE, b"second":
            site.knarr("put", "-", "a", "--wait", stdin=content)
        disk.fill()
        site.knarr("put", "-", "a", stdin=LARGE[:100000])
        until(lambda: "knarr-worker --config %s --versions-before" % worker.conf in site.knarr("status"), "the remedy is named")
        site.knarr("--config", worker.conf, "--versions-before", "0s", "--yes", name="knarr-worker")
        until(lambda: site.status("far")["state"] == "idle", "the worker has space")


def swap_disks(site, leaving, coming):
    site.in_sync()
    same(site.stop(), 0)
    os.rename(site.path("b"), site.path(leaving))
    os.rename(site.path(coming), site.path("b"))
    site.start()


def dropped_tombstone(site):
    needs_no_worker("the story replaces the directory")
    site.configure([keeping(site)])
    site.start()
    for path in "d/removed", "edited":
        site.write(path, path)
    before = moment(site)
    same(site.stop(), 0)
    subprocess.run(["cp", "-a", site.path("b"), site.path("drawer")], check=True)
    replace(site.path("drawer/default/resources/edited"), "by another program")
    site.start()
    site.knarr("rm", "-r", "d", "edited", "--wait")
    same(site.stop(), 0)
    site.start()
    swap_disks(site, "newer", "drawer")
    until(lambda: not os.path.exists(site.path("b/default/resources/d")), "the file is a version")
    until(lambda: site.status("b")["unknown"] == 1, "the edited file is held")
    same([(file["uri"], file["state"]) for file in json.loads(site.knarr("backup", "prune", "b", "--json"))], [(ROOT + "edited", "unknown")])
    same(site.run("cat", "d/removed", "--at", before).stdout, b"d/removed")


def audit_of_two_disks(site):
    needs_no_worker("the story replaces the directory")
    encrypt(site, keeping(site))
    site.start()
    site.write("a", "1")
    os.mkdir(site.path("second"))
    swap_disks(site, "first", "second")
    site.knarr("backup", "accept", "b")
    site.in_sync()
    site.run("key", "rotate", "--key-only", check=True)
    same(site.stop(), 0)
    site.start()
    site.knarr("config", "apply", "--wait")
    has(site.knarr("key", "audit", code=1), "another disk of this backup is away")
    swap_disks(site, "second", "first")
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    site.knarr("key", "audit")


def permission_to_prune(site):
    def prune(user, *more):
        return site.run("backup", "prune", "b", "--versions-before", "0s", *more, user=user, group=65534, extra_groups=[])

    def start(**settings):
        site.configure([keeping(site)], knarr=settings)
        site.start()
        for content in "12":
            site.write("a", content, "--wait")
        moment(site)

    def refuses(done):
        has(done.stderr.decode(), "only root and the")
        same((done.returncode, len(versions(site, "a")) > 1), (1, True))

    def frees(done):
        same((done.returncode, len(versions(site, "a"))), (0, 1), done.stderr)
        same(site.stop(), 0)

    needs_root()
    needs_no_worker("the server frees no versions there")
    site.run_as_nobody()
    site.wrapper = ["sh", "-c", 'umask 007; exec "$@"', "sh"]  # as the service
    replace(site.path("worker.conf"), json.dumps({"server": "ipc://" + site.path("none"), "backup": keeping(site)}))
    for user in 0, 65534:
        start()
        has(prune(4001).stdout.decode(), "would remove")
        refuses(prune(4001, "--yes"))
        refuses(site.run("--config", "worker.conf", "--versions-before", "0s", "--yes", name="knarr-worker", user=4001, group=65534))
        frees(prune(user, "--yes"))
        has(site.logged().replace('"', ""), "prune_refused backup=b peer=localhost:4001:", "prune_allowed backup=b peer=localhost:%d:" % user)
    same(site.logged().count("versions_freed"), 2)

    endpoint = "tcp://127.0.0.1:%d" % free_ports(1)[0]
    start(endpoint=endpoint)
    refuses(prune(4001, "--yes"))
    same(site.stop(), 0)
    for name in "server", "laptop":
        site.run("access", "keygen", "keys/" + name, check=True, **site.as_user)
    start(endpoint=endpoint, curve_dir=site.path("keys"))
    refuses(prune(0, "--yes", "--client-key", "keys/laptop", "--server-key", "keys/server"))
    frees(prune(0, "--yes"))


stories = [
    ("versions has headings on a terminal, and ls --deleted points to -r", help_for_people),
    ("files come back from a disk, and the versions disturb no other command", on_a_disk),
    ("versions of encrypted files are encrypted, and come back", encrypted),
    ("a worker keeps versions", at_a_worker),
    ("a server cannot remove a worker's versions", hostile_server),
    ("a disk without hard links keeps versions", on_exfat),
    ("a redirected file comes back", redirected),
    ("--overwrite sets aside a version that no backup keeps", only_copy),
    ("--overwrite leaves a version that a client writes meanwhile", written_meanwhile),
    ("a damaged version is refused, or comes from another backup", damaged_version),
    ("files that do not come back are named", left_out),
    ("a copy that was lost before its file changed is named", lost_plain),
    ("an encrypted copy that was lost before its file changed is named", lost_encrypted),
    ("a lost log does not hide its directory", lost_log),
    ("the version before an append takes no space", appends),
    ("without --from, all backups answer together", all_backups),
    ("files come back after an attack that keeps their sizes and times", attack),
    ("a backup that was away says so, and another backup fills the gap", one_was_away),
    ("empty directories and modes come back", directories),
    ("a listing of many pages has each path once", many_pages),
    ("a list of many versions has each version once", many_versions),
    ("a read-only disk gives its versions", read_only),
    ("versions stay readable after encryption and a new key", new_keys),
    ("a full disk names the command that frees the oldest versions", pruned),
    ("a prune of a path frees only its content, and only a prune shortens the term", pruned_path),
    ("a damaged version is repaired, or is given up alone", repaired),
    ("a returning disk makes versions of the files that clients have removed", dropped_tombstone),
    ("the key audit waits for the disk that is away", audit_of_two_disks),
    ("a damaged version is repaired from another backup", repaired_from_backups),
    ("a version is repaired at a worker, between forms, and with a retired key", repaired_across_forms),
    ("a full worker frees versions for its operator", full_worker),
    ("a pruned time is refused, and a prune can end the versions", pruned_past),
    ("a full disk gives up no version", full_disk),
    ("wrong settings and wrong times are refused", mistakes),
    ("only root and the server's user free versions, and the log names the user", permission_to_prune),
]

if __name__ == "__main__":
    main(stories)
