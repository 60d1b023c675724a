#!/usr/bin/python3
"""A backup with "keep_days" keeps removed and replaced files, and `knarr restore --at` brings them back."""

import datetime
import glob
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

ROOT = "viking://resources/"
LARGE = os.urandom(1 << 20) * 2 + b"end"
FILES = {"changed": b"first", "removed": b"precious", "same": b"same", "moved": b"moves", "empty": b"",
         "tree/a b+c": b"a", "tree/deep/large": LARGE, "old/inner": b"inner"}


def moment(place):
    """A time after all earlier changes, and before all later changes, even by the coarse clock of a kernel."""
    place.in_sync()
    time.sleep(0.05)
    now = datetime.datetime.now(datetime.timezone.utc).isoformat()
    time.sleep(0.05)
    return now


def keeping(place, **more):
    return backup("b", place.path("b"), keep_days=7, **more)


def files(place):
    found = tree(place.path("data/viking/default/resources"))
    return {name.decode(): place.run("read", ROOT + name.decode()).stdout for name in found if found[name] is not None}


def round_trip(place, name="b"):
    """Every kind of change is undone, and no newer file is lost."""
    for path, content in FILES.items():
        place.knarr("put", "-", ROOT + path, stdin=content)
    before = moment(place)
    place.write(ROOT + "changed", "later")
    place.knarr("rm", ROOT + "removed")
    place.knarr("rm", ROOT + "empty")
    place.knarr("rm", "-r", ROOT + "tree")
    place.knarr("mv", ROOT + "moved", ROOT + "target", "--wait")
    place.knarr("rm", ROOT + "target")
    place.knarr("mv", ROOT + "old", ROOT + "between", "--wait")
    place.knarr("mv", ROOT + "between", ROOT + "new", "--wait")
    place.write(ROOT + "short", "came and went", "--wait")
    place.knarr("rm", ROOT + "short")
    after = moment(place)
    newer = files(place)

    has(place.knarr("restore", name, "--at", before, "--dry-run", "--overwrite"),
        "would restore " + ROOT + "removed", "would replace " + ROOT + "changed", "would restore 7 files")
    same(files(place), newer)
    has(place.knarr("restore", name, ROOT + "removed", "--at", before), "restored 1 file ")
    has(place.knarr("restore", name, ROOT + "tree", "--at=" + before), "restored 2 files")
    has(place.knarr("restore", name, "--at", before, code=1), ROOT + "changed has changed, and stays", "--overwrite")
    assert files(place) == {**FILES, **newer}, sorted(files(place))
    place.in_sync()
    has(place.knarr("restore", name, "--at", before, "--overwrite"), "restored 1 file ", "7 unchanged")
    assert files(place) == {**newer, **FILES}, sorted(files(place))
    place.in_sync()
    place.knarr("restore", name, ROOT + "changed", "--at", after, "--overwrite")
    same(place.knarr("read", ROOT + "changed"), "later")
    has(place.refused("restore", name, ROOT + "target", "--at", before), "has no file")
    place.in_sync()


def versions(place, path, *more):
    return json.loads(place.knarr("versions", path, "--json", *more))


def history(place, path, *more):
    """The contents, the newest first, each read at its printed time."""
    return [None if v["removed"] else place.run("cat", path, "--at", v["since"]).stdout for v in versions(place, path, *more)]


def now():
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


def seen(place, name="b", envelope=0):
    """A version counts from its change, not from the file's time or from the time of its copy."""
    for path, mtime in ("old", 1577836800), ("sub/future", 4102444800):
        os.makedirs(place.path("in/sub"), exist_ok=True)
        replace(place.path("in", path), path)
        os.utime(place.path("in", path), (mtime, mtime))
    for path in "a", "gone", "twice", "was":
        place.write("seen/" + path, "1", "--wait")
    first = now()
    size = place.status(name)["versions_bytes"]
    place.knarr("sync", "pause", name)
    place.knarr("import", place.path("in"), "seen")
    place.write("seen/a", "22")
    place.write("seen/twice", "missed")
    place.knarr("rm", "seen/gone")
    place.knarr("mv", "seen/was", "seen/is")
    time.sleep(0.05)
    second = now()
    place.write("seen/twice", "last")
    has(place.run("ls", "seen", "--at", second).stderr.decode(), "'%s' is behind" % name)
    place.knarr("cat", "seen/a", "--at", second, code=1)
    place.knarr("sync", "resume", name)
    place.in_sync()
    place.knarr("rm", "-r", "seen", "--wait")
    place.knarr("put", "-", "seen/a", "--wait", stdin=LARGE)
    same(place.status(name)["versions_bytes"] - size, len("1111" "22" "last" "1" "old" "sub/future") + 9 * envelope)

    same(place.run("ls", "seen", "--at", first).stdout.split(), b"a gone twice was".split())
    listed = place.run("ls", "-r", "seen", "--at", second)
    same(listed.stdout.split(), b"a is old sub/ sub/future twice".split())
    same(len(listed.stderr.splitlines()), 1, listed.stderr)
    has(listed.stderr.decode(), "missed a change of " + ROOT + "seen/twice")
    same([entry["size"] for entry in json.loads(place.knarr("ls", "seen/a", "--at", second, "--json"))], [2])
    has(place.refused("get", "seen/old", "-", "--at", first), "has no file")
    same(place.run("get", "-r", "seen", place.path("out"), "--at", second).returncode, 0)
    same(tree(place.path("out")), {b"a": b"22", b"is": b"1", b"twice": b"1", **tree(place.path("in"))})
    same(os.stat(place.path("out/old")).st_mtime, 1577836800)
    assert history(place, "seen/a") == [LARGE, None, b"22", b"1"]
    same([v["size"] for v in versions(place, "seen/a", "--from", name)], [len(LARGE), 0, 2, 1])
    has(place.knarr("versions", "seen/twice"), "removed", "missed the next change")
    has(place.refused("versions", "seen/never"), "no version")


def on_a_disk(place):
    if os.geteuid() == 0:
        place.nobody()
    place.configure([keeping(place)])
    place.start()
    round_trip(place)
    seen(place)
    same([content_of(path) for path in glob.glob(place.path("b/.knarr-versions/*/default/resources/removed/until-*.file"))],
         [b"precious"])
    same(os.stat(place.path("b/.knarr-versions")).st_mode & 0o777, 0o700)
    same(place.stop(), 0)
    place.start()
    place.knarr("accept", "b")
    place.in_sync()
    same(place.status("b")["held"], 0)
    place.knarr("verify", "--content")
    place.knarr("prune", "b", "--yes")
    same(place.stop(), 0)
    if not AT_WORKERS:  # root's socket is closed to the worker
        assert ".knarr-versions" not in place.knarr("doctor")
    same(len(glob.glob(place.path("b/.knarr-versions/*/default/resources/removed/until-*.file"))), 1)


def encrypted(place):
    encrypt(place, keeping(place))
    place.start()
    round_trip(place)
    seen(place, envelope=100)
    (kept,) = glob.glob(place.path("b/.knarr-versions/*/default/resources/removed/until-*.file"))
    assert b"precious" not in content_of(kept)


def at_a_worker(place):
    place.configure([FAR])
    place.start()
    worker = Worker(place, backup=backup("far", place.path("far"), keep_days=7))
    round_trip(place, "far")
    seen(place, "far")
    has(place.refused("prune", "far", "--versions-before", "0s", "--yes"), "knarr-worker --config FILE --versions-before")
    for more, left in ([], 4), (["--yes"], 1):
        subprocess.run([worker.process.args[0], "--config", worker.conf, "--versions-before", "0s", *more], check=True)
        same(len(versions(place, "seen/a")), left)


def hostile_server(place):
    """The server sends the message with which it prunes its own disks, and then a MKDIR."""
    kept = place.path("far/.knarr-versions/2026-01-01.1/a/until-2026-01-01T00.00.00.000000000_1_1_%s.file" % ("0" * 64))
    os.makedirs(os.path.dirname(kept))
    replace(kept, "1")
    with Server(place) as server:
        Worker(place, server.endpoint, backup=backup("far", place.path("far"), keep_days=7))
        peer = server.hailed()
        server.admit(peer, 7)
        for number, kind in (1, 11), (2, 1):
            server.order(peer, 7, number, "ACCESS", 0, 1, "far", 1, kind, "/.knarr-doctor7", "", time.time_ns(), 1, 0, 0, 0, b"", 0)
        until(lambda: os.path.isdir(place.path("far/.knarr-doctor7")), "the worker has heard both")
    same(content_of(kept), b"1")


def on_exfat(place):
    needs_root()
    place.disk("exfat", place.path("disk"))
    place.configure([backup("b", place.path("disk/b"), keep_days=7)])
    place.start()
    round_trip(place)
    seen(place)


def redirected(place):
    place.configure([keeping(place)], agfs={"redirects": [rule(extensions("zip"), "b")]})
    place.start()
    place.write(ROOT + "a.zip", "only on the backup")
    until(lambda: not place.on_primary(), "the file has left the primary")
    before = moment(place)
    place.knarr("rm", ROOT + "a.zip")
    until(lambda: not os.listdir(place.path("b/.knarr-kept")), "the backup has let the content go")
    place.knarr("restore", "b", "--at", before)
    same(place.knarr("read", ROOT + "a.zip"), "only on the backup")


def only_copy(place):
    place.configure([keeping(place, excludes=[over_size(1)])])
    place.start()
    place.write(ROOT + "a", "small")
    before = moment(place)
    place.knarr("put", "-", ROOT + "a", stdin=LARGE)
    place.in_sync()
    has(place.knarr("restore", "b", "--at", before, "--overwrite", code=1), "does not have the present version")
    assert files(place) == {"a": LARGE}


def full_disk(place):
    with Mounted(place, "b", 1 << 20) as disk:
        place.configure([keeping(place)], knarr={"quarantine_ms": 200})
        place.start()
        place.write(ROOT + "a", "first")
        before = moment(place)
        disk.fill()
        place.write(ROOT + "a", "second")
        until(lambda: "space" in place.knarr("sync", "status"), "the status names the full disk")
        disk.empty()
        place.in_sync()
        place.knarr("restore", "b", "--at", before, "--overwrite")
        same(files(place), {"a": b"first"})


def mistakes(place):
    needs_no_worker("these settings are the server's")
    for item, words in (({**FAR, "keep_days": 1}, "worker's configuration"),
                        ({"name": "m", "backend": "memory", "keep_days": 1}, "cannot keep versions"),
                        (keeping(place, operations=[{"operation": "read", "priority": 1}]), "'write'")):
        place.configure([item])
        has(place.run(name="knarrd").stderr.decode(), "keep_days", words)
    place.configure([keeping(place), backup("c", place.path("c"))])
    place.start()
    place.write(ROOT + "a", "first", "--wait")
    place.write(ROOT + "a", "second", "--wait")
    assert not os.path.exists(place.path("c/.knarr-versions"))
    has(place.refused("restore", "c", "--at", "0s"), "keeps no versions")
    has(place.refused("restore", "d", "a", "--at", "0s"), "no backup 'd'")
    has(place.refused("restore", "b", "--at", "3d"), "no versions from before")
    has(place.refused("restore", "b", "--at", "2020-01-01 10:02"), "no versions from before")
    has(place.refused("restore", "b", "--at", "2199-01-01", code=2), "future")
    has(place.refused("restore", "b", "--at", "1h", "--missing", code=2), "--missing")
    for wrong in ("", "soon", "5", "-1h", "2026-02-30", "2026-01-01 25:00", "2026-01-01 10", "99999999999999999999d"):
        has(place.refused("restore", "b", "--at", wrong, code=2), "is not a time")


def damaged_version(place):
    """Only the hash shows this damage: of the present copy, of a kept version, and of the start of a log."""
    place.configure([keeping(place), backup("c", place.path("c"), keep_days=7)])
    place.start()
    contents = {"present": b"good", "removed": LARGE * 9, "log": LARGE}
    for path in contents:
        place.knarr("put", "-", path, stdin=contents[path])
    before = moment(place)
    place.write("log", "more", "--append", "--wait")
    for path in contents:
        rot(without_checksums(place.path("b/default/resources", path)))
    place.knarr("rm", "removed", "--wait")
    for path in contents:
        has(place.refused("get", path, place.path("got"), "--at", before, "--from", "b"), "is damaged")
        assert not os.path.exists(place.path("got"))
        assert place.run("cat", path, "--at", before).stdout == contents[path], path
    has(place.refused("restore", "b", "removed", "--at", before), "is damaged")
    same(place.run("restore", "removed", "--at", before).returncode, 0)
    assert files(place)["removed"] == contents["removed"]
    place.in_sync()
    place.run("verify", "--content", "--repair")
    place.in_sync()
    for path in "present", "log":
        assert place.run("cat", path, "--at", before, "--from", "b").stdout == contents[path], path


def appends(place):
    place.configure([keeping(place)])
    place.start()
    place.knarr("put", "-", "log", "--wait", stdin=LARGE)
    inode = os.stat(place.path("b/default/resources/log")).st_ino
    for line in "ab":
        place.write("log", line, "--append", "--wait")
    same((os.stat(place.path("b/default/resources/log")).st_ino, place.status("b")["versions_bytes"]), (inode, 0))
    grown = [LARGE + b"ab", LARGE + b"a", LARGE]
    assert history(place, "log") == grown
    place.knarr("mv", "log", "log.1", "--wait")
    place.write("log.1", "c", "--append", "--wait")
    place.write("log", "new", "--wait")
    assert history(place, "log") == [b"new", None] + grown
    assert history(place, "log.1") == [LARGE + b"abc", LARGE + b"ab"]


def best_backup(place):
    place.configure([backup("a", place.path("a")), keeping(place, excludes=[extensions("zip")]),
                     backup("c", place.path("c"), keep_days=7)])
    place.start()
    place.write("a.zip", "1", "--wait")
    place.write("b", "1", "--wait")
    before = now()
    same(place.knarr("ls", ".", "--at", before).split(), ["a.zip", "b"])
    for words in (("ls", "."), ("cat", "b"), ("get", "-r", ".", "out"), ("restore",), ("restore", ".")):
        done = place.run(*words, "--at", before)
        same((done.returncode, done.stderr.count(b"try --from b\n")), (0, 1), done.stderr)
        has(place.refused(*words, "--at", before, "--from", "b"), "'b' excludes some files", "--from c")
    has(place.refused("ls", ".", "--at", before, "--from", "a"), "keeps no versions", "try --from b, --from c")
    place.knarr("sync", "pause", "c")
    for content in "23":
        place.write("b", content)
        until(lambda: place.status("b")["state"] == "idle", "b has the version")
    place.knarr("sync", "resume", "c")
    place.in_sync()
    same(history(place, "b"), [b"3", b"2", b"1"])
    place.configure([backup("new", place.path("new"), keep_days=7, history=False)])
    place.knarr("reload")
    place.write("late", "1", "--wait")
    has(place.refused("ls", ".", "--at", moment(place)), "'new' excludes some files")


def left_out(place):
    place.configure([keeping(place)])
    place.start()
    for path in "d/lost", "d/good", "e/blocked":
        place.write(path, "1")
    before = moment(place)
    place.knarr("rm", "-r", "e")
    place.write("e", "a file", "--wait")
    has(place.refused("restore", "e", "--at", before), ROOT + "e/blocked is not restored")
    os.rename(place.path("b/default/resources/d/lost"), place.path("b/default/resources/d/foreign"))
    place.knarr("verify", code=1)
    listed = place.run("ls", "d", "--at", before)
    same(listed.returncode, 1)
    has(listed.stderr.decode(), "lost its copy of " + ROOT + "d/lost", "d/foreign is only on 'b'")
    same(place.knarr("ls", "e", "--at", before), "blocked\n")
    has(place.refused("ls", "viking://wrong/e", "--at", before), "knarr: Invalid URI")


def lost_before_the_change(place):
    """No scan sees the loss, and after the change nothing is missing."""
    place.start()
    empty = moment(place)
    lost = "d/removed", "d/replaced", "d/target", "d/moved", "d/sub/file"
    for path in *lost, "d/good", "d/source":
        place.knarr("put", "-", path, stdin=path.encode() + LARGE * (path in ("d/source", "d/removed")))
    before = moment(place)
    for path in lost:
        os.remove(place.path("b/default/resources", path))
    os.rmdir(place.path("b/default/resources/d/sub"))
    place.write("d/replaced", "later", "--wait")
    place.knarr("mv", "d/source", "d/target", "--wait")
    place.knarr("mv", "d/moved", "d/new", "--wait")
    place.knarr("rm", "-r", "d", "--wait")
    has(place.refused("restore", "--at", empty), "has no file")
    for words in ("get", "-r", "d", place.path("got")), ("restore",):
        done = place.run(*words, "--at", before)
        same(done.returncode, 1)
        has(done.stderr.decode(), *("lost this version of /default/resources/" + path for path in lost))
    same(sorted(files(place)), ["d/good", "d/source"])
    place.in_sync()
    place.knarr("verify", "--content")


def lost_plain(place):
    place.configure([keeping(place)])
    lost_before_the_change(place)


def lost_encrypted(place):
    encrypt(place, keeping(place))
    lost_before_the_change(place)


def lost_log(place):
    place.configure([keeping(place)])
    place.start()
    for path in "d/log", "d/other":
        place.knarr("put", "-", path, stdin=LARGE)
    before = moment(place)
    place.write("d/log", "more", "--append", "--wait")
    os.remove(place.path("b/default/resources/d/log"))
    done = place.run("get", "-r", ".", place.path("got"), "--at", before)
    has(done.stderr.decode(), "lost this version of /default/resources/d/log")
    same((done.returncode, os.listdir(place.path("got/d"))), (1, ["other"]))


def written_meanwhile(place):
    def is_staged():
        return subprocess.run(["find", place.path("data/viking"), "-size", "+1M"], capture_output=True).stdout

    place.configure([keeping(place)])
    place.start()
    place.knarr("put", "-", "a", stdin=LARGE * 32)
    before = moment(place)
    place.write("a", "second", "--wait")
    until(lambda: not is_staged(), "the first version is gone")
    client = place.begin("restore", "a", "--at", before, "--overwrite")
    while client.poll() is None and not is_staged():
        pass
    client.send_signal(signal.SIGSTOP)
    place.write("a", "third")
    client.send_signal(signal.SIGCONT)
    client.communicate()
    assert files(place) == {"a": b"third"}


def attack(place):
    """The attacker keeps size and time of a file, and renames another file."""
    place.configure([keeping(place)])
    place.start()
    os.mkdir(place.path("in"))
    for content in "good", "evil":
        before = moment(place)
        for name in "12":
            replace(place.path("in", name), content)
            os.utime(place.path("in", name), ns=(1577836800123456789,) * 2)
        place.knarr("import", place.path("in"), "d")
    place.knarr("mv", "d/2", "d/2.locked")
    place.in_sync()
    same(place.run("get", "-r", "d", place.path("in"), "--at", before).returncode, 0)
    same(tree(place.path("in")), {b"1": b"good", b"2": b"good"})
    same(place.run("restore", "--at", before, "--overwrite").returncode, 0)
    same(files(place), {"d/1": b"good", "d/2": b"good", "d/2.locked": b"evil"})


def pruned(place):
    needs_no_worker("the server prunes")
    with Mounted(place, "b", 1 << 20) as disk:
        place.configure([keeping(place)], knarr={"quarantine_ms": 200})
        place.start()
        place.knarr("put", "-", "a", stdin=LARGE[:300000])
        first = moment(place)
        place.write("a", "second")
        second = moment(place)
        place.write("a", "third", "--wait")
        same(place.stop(), 0)
        place.start()
        until(lambda: place.status("b")["versions_bytes"] == 300006, "the versions are counted")
        has(place.knarr("sync", "status"), "KiB of versions, kept for 7 days")
        disk.fill()
        place.knarr("put", "-", "a", stdin=LARGE[:100000])
        until(lambda: "knarr prune b --versions-before TIME" in place.knarr("sync", "status"), "the remedy is named")
        same(json.loads(place.knarr("prune", "b", "--versions-before", second, "--json")), {"bytes": 300000, "removed": False})
        assert place.run("cat", "a", "--at", first).stdout == LARGE[:300000]
        place.knarr("prune", "b", "--versions-before", second, "--yes")
        until(lambda: place.status("b")["state"] == "idle", "the backup has room")
        has(place.refused("cat", "a", "--at", first), "no versions from before")
        assert history(place, "a") == [LARGE[:100000], b"third", b"second"]
        until(lambda: place.status("b")["versions_bytes"] == 11, "the rest is counted")


def who_frees(place):
    def prune(user, *more):
        return place.run("prune", "b", "--versions-before", "0s", *more, user=user, group=65534, extra_groups=[])

    def start(**settings):
        place.configure([keeping(place)], knarr=settings)
        place.start()
        for content in "12":
            place.write("a", content, "--wait")
        moment(place)

    def refuses(done):
        has(done.stderr.decode(), "only root and the")
        same((done.returncode, len(versions(place, "a")) > 1), (1, True))

    def frees(done):
        same((done.returncode, len(versions(place, "a"))), (0, 1), done.stderr)
        same(place.stop(), 0)

    needs_root()
    needs_no_worker("the server frees no versions there")
    place.nobody()
    place.before = ["sh", "-c", 'umask 007; exec "$@"', "sh"]  # as the service
    replace(place.path("worker.conf"), json.dumps({"server": "ipc://" + place.path("none"), "backup": keeping(place)}))
    for user in 0, 65534:
        start()
        has(prune(4001).stdout.decode(), "would remove")
        refuses(prune(4001, "--yes"))
        refuses(place.run("--config", "worker.conf", "--versions-before", "0s", "--yes", name="knarr-worker", user=4001, group=65534))
        frees(prune(user, "--yes"))
        has(place.said().replace('"', ""), "prune_refused backup=b peer=localhost:4001:", "prune_allowed backup=b peer=localhost:%d:" % user)
    same(place.said().count("versions_freed"), 2)

    endpoint = "tcp://127.0.0.1:%d" % free_ports(1)[0]
    start(endpoint=endpoint)
    refuses(prune(4001, "--yes"))
    same(place.stop(), 0)
    for name in "server", "laptop":
        place.run("keygen", "keys/" + name, check=True, **place.as_user)
    start(endpoint=endpoint, curve_dir=place.path("keys"))
    refuses(prune(0, "--yes", "--key", "keys/laptop", "--server-key", "keys/server"))
    frees(prune(0, "--yes"))


stories = [
    ("files come back from a disk, and no other command minds the versions", on_a_disk),
    ("versions of encrypted files are encrypted, and come back", encrypted),
    ("a worker keeps versions", at_a_worker),
    ("and no server can remove them", hostile_server),
    ("so does a disk without hard links", on_exfat),
    ("a redirected file comes back", redirected),
    ("--overwrite leaves a version that the backup cannot keep", only_copy),
    ("and a version that a client writes meanwhile", written_meanwhile),
    ("a damaged version is refused, or comes from another backup", damaged_version),
    ("files that do not come back are named", left_out),
    ("a copy that was lost before its file changed is named", lost_plain),
    ("so is a lost encrypted copy", lost_encrypted),
    ("a lost log does not hide its directory", lost_log),
    ("the version before an append is a length", appends),
    ("without a name, the backup that knows most answers", best_backup),
    ("files come back after an attack that keeps their sizes and times", attack),
    ("a full disk names the command that frees the oldest versions", pruned),
    ("a full disk gives up no version", full_disk),
    ("wrong settings and wrong times are refused", mistakes),
    ("only root and the server's user free versions, and the log names the user", who_frees),
]

if __name__ == "__main__":
    main(stories)
