#!/usr/bin/python3
"""A backup with "keep_days" keeps removed and replaced files, and `knarr restore --at` brings them back."""

import datetime
import glob
import os
import time

import paths  # noqa: F401
from disk_story import Mounted
from encryption_story import configure as encrypt
from redirect_story import extensions, over_size, rule
from remote_story import FAR, Worker
from repair_story import rot
from support import AT_WORKERS, backup, content_of, has, main, needs_no_worker, needs_root, same, tree, until, without_checksums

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


def round_trip(place, name="b", has_exact_times=True):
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
    if has_exact_times:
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
    has(place.refused("restore", name, ROOT + "target", "--at", before), "had no file")
    place.in_sync()


def on_a_disk(place):
    if os.geteuid() == 0:
        place.nobody()
    place.configure([keeping(place)])
    place.start()
    round_trip(place)
    same([content_of(path) for path in glob.glob(place.path("b/.knarr-versions/*/default/resources/removed/until-*"))],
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
    same(len(glob.glob(place.path("b/.knarr-versions/*/default/resources/removed/until-*"))), 1)


def encrypted(place):
    encrypt(place, keeping(place))
    place.start()
    round_trip(place)
    (kept,) = glob.glob(place.path("b/.knarr-versions/*/default/resources/removed/until-*"))
    assert b"precious" not in content_of(kept)


def at_a_worker(place):
    place.configure([FAR])
    place.start()
    Worker(place, backup=backup("far", place.path("far"), keep_days=7))
    round_trip(place, "far")


def on_exfat(place):
    needs_root()
    place.disk("exfat", place.path("disk"))
    place.configure([backup("b", place.path("disk/b"), keep_days=7)])
    place.start()
    round_trip(place, has_exact_times=False)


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
    has(place.refused("restore", "d", "--at", "0s"), "no backup 'd'")
    has(place.refused("restore", "b", "--at", "3d"), "no versions from before")
    has(place.refused("restore", "b", "--at", "2020-01-01 10:02"), "no versions from before")
    has(place.refused("restore", "b", "--at", "2199-01-01", code=2), "future")
    has(place.refused("restore", "b", "--at", "1h", "--missing", code=2), "--missing")
    for wrong in ("", "soon", "5", "-1h", "2026-02-30", "2026-01-01 25:00", "2026-01-01 10", "99999999999999999999d"):
        has(place.refused("restore", "b", "--at", wrong, code=2), "is not a time")


def damaged_version(place):
    place.configure([keeping(place), backup("c", place.path("c"), keep_days=7)])
    place.start()
    place.write(ROOT + "a", "good")
    before = moment(place)
    rot(without_checksums(place.path("b/default/resources/a")))
    place.knarr("rm", ROOT + "a", "--wait")
    has(place.refused("restore", "b", "--at", before), "may be damaged: 'c' has other bytes")


stories = [
    ("files come back from a disk, and no other command minds the versions", on_a_disk),
    ("versions of encrypted files are encrypted, and come back", encrypted),
    ("a worker keeps versions", at_a_worker),
    ("so does a disk without hard links", on_exfat),
    ("a redirected file comes back", redirected),
    ("--overwrite leaves a version that the backup cannot keep", only_copy),
    ("a version that differs between two backups is named", damaged_version),
    ("a full disk gives up no version", full_disk),
    ("wrong settings and wrong times are refused", mistakes),
]

if __name__ == "__main__":
    main(stories)
