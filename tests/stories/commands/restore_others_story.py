#!/usr/bin/python3
"""The primary's disk is dead, and the backups differ: a restore brings the last files back, or says what lacks."""

import hashlib
import json
import os
import re
import shutil
import signal
import threading

import msgpack
import paths  # noqa: F401
from encryption_story import configure as encrypt
from redirect_story import away, extensions
from remote_story import FAR, Worker
from restore_story import ROOT, lose, two
from support import AT_WORKERS, backup, content_of, files_in, flaky, has, main, needs_root, replace, same, tree, until

PRIMARY = "data/viking/default/resources"
YEAR_2020_NS = 1577836800 * 10 ** 9


def contents(place, where=PRIMARY):
    return {name: content_of(place.path(where, name)).decode() for name in files_in(place.path(where))}


def put_old(place, name, text):
    """A client writes a file that has an old time."""
    os.makedirs(place.path("resources"), exist_ok=True)
    replace(place.path("resources", name), text)
    os.utime(place.path("resources", name), ns=(YEAR_2020_NS, YEAR_2020_NS))
    place.knarr("import", place.path("resources"), "viking://resources")


def lag(place, change, other="c"):
    """All backups have the files "a" and "gone".  Then 'b' is paused, clients go on, and the server stops."""
    place.start()
    place.write(ROOT + "a", "first")
    place.write(ROOT + "gone", "first")
    place.in_sync()
    place.knarr("sync", "pause", "b")
    change()
    place.knarr("sync", "wait", "--on", other, "--timeout", "240")
    same(place.stop(), 0)


def lag_with_two(place):
    def change():
        put_old(place, "a", "second")
        place.write(ROOT + "d/new", "new")

    two(place)
    lag(place, change)


LAST = {"a": "second", "d/new": "new", "gone": "first"}


def ends_well(place, files, *backups):
    place.start()
    place.knarr("sync", "resume", "b")
    place.in_sync()
    same(contents(place), files)
    for name in backups:
        found = contents(place, name + "/default/resources")
        same({path: found.get(path) for path in files}, files, name)
    assert "never had" not in place.knarr("sync", "status")
    same(place.stop(), 0)


def by_numbers(place):
    lag_with_two(place)
    for name, catalog in ("b", False), ("c", False), ("c", True), ("b", True):
        lose(place, catalog=catalog)
        place.knarr("restore", name)
        same(contents(place), LAST, name)
    ends_well(place, LAST, "b", "c")


def other_kind(place):
    def change():
        place.knarr("rm", ROOT + "a")
        place.write(ROOT + "a/inside", "x")

    two(place)
    lag(place, change)
    lose(place, catalog=True)
    place.knarr("restore", "b")
    same(contents(place), {"a/inside": "x", "gone": "first"})


def from_worker(place):
    place.configure([backup("b", place.path("b")), FAR])
    worker = Worker(place)
    lag(place, lambda: put_old(place, "a", "second"), "far")
    lose(place, catalog=True)
    place.knarr("restore", "b")
    same(contents(place)["a"], "second")
    same(worker.stop(), 0)


def removed(place):
    two(place)
    lag(place, lambda: place.knarr("rm", ROOT + "gone"))
    lose(place)
    place.knarr("restore", "c")
    same(contents(place), {"a": "first"})
    lose(place, catalog=True)
    place.knarr("restore", "b")
    same(contents(place), {"a": "first"})
    place.start()
    until(lambda: place.status("b")["set_aside"] == 1, "the old copy stays until a prune")
    place.in_sync()
    place.knarr("verify")


def without(place, name, *words):
    os.rename(place.path(name), place.path("away"))
    has(place.knarr("restore", *words, code=1), "backup '%s' was not seen" % name)
    os.rename(place.path("away"), place.path(name))


def unseen(place, catalog):
    lag_with_two(place)
    lose(place, catalog=catalog)
    without(place, "c")
    whole = tree(place.path("c"))
    for text in "one", "two":  # also after changes and restarts
        place.start()
        until(lambda: "knarr restore c" in place.status("c")["reason"], "c is ahead")
        place.write(ROOT + "gone", text)
        place.run("prune", "c", "--yes")
        same(tree(place.path("c")), whole)
        same(place.stop(), 0)
    place.knarr("restore", "c")
    place.knarr("restore")
    ends_well(place, {**LAST, "gone": "two"}, "b", "c")


def seen_late(place):
    lag_with_two(place)
    for catalog in False, True:
        lose(place, catalog=catalog)
        without(place, "c")
        place.knarr("restore")
        same(contents(place), LAST)


def missed_restore(place):
    lag_with_two(place)
    lose(place, catalog=True)
    without(place, "c")
    place.start()
    place.knarr("sync", "wait", "--on", "b")
    same(place.stop(), 0)
    lose(place, catalog=True)
    has(place.knarr("restore", code=1), "'c' has changes", "left out")
    same(contents(place), {"a": "first", "gone": "first"})


def unseen_but_older(place):
    lag_with_two(place)
    lose(place, catalog=True)
    without(place, "b")
    ends_well(place, LAST, "b", "c")


def foreign(place):
    lag_with_two(place)
    marker = place.path("c/.knarr-place")
    replace(marker, re.sub(r"(?m)^life \w+", "life 1234", content_of(marker).decode()))
    lose(place, catalog=True)
    has(place.refused("restore"), "different servers wrote to")
    has(place.knarr("restore", "b", code=1), "'c' has changes of another server")
    same(contents(place), {"a": "first", "gone": "first"})


def redirected(place):
    """Both backups are targets; the version on 'b' is old."""
    place.configure([backup(name, place.path(name)) for name in "bc"],
                    agfs={"redirects": [{**extensions("zip"), "target": ["b", "c"]}]})
    place.start()
    place.write(ROOT + "a.zip", "first", "--wait")
    away(place, "a.zip")
    same(place.stop(), 0)
    lag(place, lambda: place.write(ROOT + "a.zip", "other"))
    lose(place, catalog=True)
    place.knarr("restore", "b")
    assert "a.zip" not in contents(place)
    place.start()
    same(place.knarr("read", ROOT + "a.zip"), "other")


def on_exfat(place):
    """The restored files have other modes and times than the copies on 'c'."""
    needs_root()
    place.disk("exfat", place.path("usb"))
    place.configure([backup("b", place.path("usb/b")), backup("c", place.path("c"))])
    lag(place, lambda: None)
    lose(place, catalog=True)
    place.knarr("restore", "b")


def kept_out(place, **rules):
    place.configure([backup("c", place.path("c"))])
    place.start()
    place.write(ROOT + "old.zip", "old", "--wait")
    place.configure([backup("b", place.path("b"), **rules), backup("c", place.path("c"))])
    place.knarr("reload")
    place.write(ROOT + "new", "new")
    place.in_sync()
    same(place.stop(), 0)
    lose(place, catalog=True)
    place.knarr("restore", "b")
    same(contents(place), {"old.zip": "old", "new": "new"})
    lose(place, catalog=True)
    os.rename(place.path("c"), place.path("away"))
    has(place.knarr("restore", code=1), "missing (1)", ROOT + "old.zip")
    place.start()
    same(place.stop(), 0)
    os.rename(place.path("away"), place.path("c"))
    place.knarr("restore")
    same(contents(place), {"old.zip": "old", "new": "new"})


def overtaken(place):
    """'c' refuses the new version of a file, but takes a later change, which 'b' misses."""
    control = place.say("control", "")
    place.configure([backup("b", place.path("b")), flaky("c", place.path("c"), control)])
    place.start()
    place.write(ROOT + "stuck", "first", "--wait")
    place.say("control", "put fail refused no_space path=stuck")
    put_old(place, "stuck", "second")
    place.knarr("sync", "wait", "--on", "b")
    place.knarr("sync", "pause", "b")
    place.write(ROOT + "later", "later")
    place.knarr("sync", "wait", ROOT + "later", "--on", "c")
    same(place.stop(), 0)
    lose(place, catalog=True)
    place.knarr("restore", "c")
    same(contents(place), {"stuck": "second", "later": "later"})


def pending_rename(place):
    """The only backup has the files under their old names."""
    place.configure([backup("b", place.path("b"))])
    place.start()
    place.write(ROOT + "d/a", "a", "--wait")
    place.knarr("sync", "pause", "b")
    place.knarr("mv", ROOT + "d", ROOT + "e")
    same(place.stop(), 0)
    lose(place)
    place.knarr("restore")
    ends_well(place, {"e/a": "a"}, "b")


def after_the_checkpoint(place):
    """The journal has older changes of two paths, but not the large content that came last."""
    large = "x" * (1 << 20)
    place.configure([backup("b", place.path("b"))], knarr={"checkpoint_interval_ms": 3600000})
    place.start()
    place.write(ROOT + "a", "small")
    place.write(ROOT + "d/b", "small")
    place.knarr("rm", "-r", ROOT + "d")
    for name in "a", "d/b", "c":
        place.knarr("put", "-", ROOT + name, stdin=large.encode())
    place.in_sync()
    place.knarr("sync", "pause", "b")
    place.knarr("mv", ROOT + "c", ROOT + "renamed")
    place.stop(signal.SIGKILL)
    lose(place)
    place.knarr("restore")
    ends_well(place, {"a": large, "d/b": large, "renamed": large}, "b")


def written_again(place):
    """The last checkpoint has a pending removal.  Both backups get a new file there before the crash."""
    large = "x" * (1 << 20)
    place.configure([backup(name, place.path(name)) for name in "bc"], knarr={"checkpoint_interval_ms": 3600000})
    place.start()
    place.write(ROOT + "d/a", "old", "--wait")
    for name in "bc":
        place.knarr("sync", "pause", name)
    place.knarr("rm", "-r", ROOT + "d")
    same(place.stop(), 0)
    os.rename(place.path("b"), place.path("b.away"))
    os.rename(place.path("c"), place.path("c.away"))
    place.start()
    for name in "bc":
        place.knarr("sync", "resume", name)  # makes a checkpoint
    for name in "bc":
        os.rename(place.path(name + ".away"), place.path(name))
    place.in_sync()
    place.knarr("put", "-", ROOT + "d/a", "--wait", stdin=large.encode())
    place.stop(signal.SIGKILL)
    lose(place)
    place.knarr("restore", "b")
    ends_well(place, {"d/a": large}, "b", "c")


def not_configured(place):
    """'c' is taken out of the configuration for the restore."""
    two(place)
    lag(place, lambda: None)
    replace(place.path("c/default/resources/only"), "only")
    lose(place, catalog=True)
    place.configure([backup("b", place.path("b"))])
    place.knarr("restore", "b")
    two(place)
    place.start()
    until(lambda: place.status("c")["missing"] == 1, "the file is not held")


def half_lost(place):
    """The server starts without a restore."""
    two(place)
    place.start()
    for name in "stays", "lost":
        place.write(ROOT + name, name)
    place.in_sync()
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    os.remove(place.path(PRIMARY, "lost"))
    place.start()
    has(place.knarr("verify", code=1), "1 file that the primary has lost")
    for name in "bc":
        place.run("prune", name, "--yes")
    place.knarr("restore", code=1)
    same(place.stop(), 0)
    has(place.run("restore", "--unlisted").stdout.decode(), "the primary has 2 files")
    same(contents(place), {"stays": "stays", "lost": "lost"})


def in_mid_work(place, is_encrypted=False):
    """The backup cannot take one file, so every later change is after the last whole point."""
    first = {"log": "x" * 200000, "a": "first", "gone": "gone", "d/in": "in", "f": "file"}
    encrypt(place, flaky("b", place.path("b"), place.say("control", "")), on=is_encrypted)
    place.start()
    for name, text in first.items():
        place.knarr("put", "-", ROOT + name, stdin=text.encode())
    place.in_sync()
    same(place.stop(), 0)
    place.start()
    place.say("control", "put fail refused permission_denied path=stuck")
    place.write(ROOT + "stuck", "stuck")
    place.write(ROOT + "log", "more", "--append", "--wait")
    for name in "gone", "d", "f":
        place.knarr("rm", "-r", ROOT + name, "--wait")
    for name in "a", "d", "f/in":
        place.write(ROOT + name, "second", "--wait")
    same(place.stop(), 0)
    place.say("control", "")
    if is_encrypted:
        place.knarr("key", "rotate")
    lose(place, catalog=True)
    has(place.knarr("restore", code=1), "missing (1)", ROOT + "stuck", "returned (1)", ROOT + "gone", "displaced (1)")
    if not is_encrypted:
        same(contents(place), {"log": first["log"] + "more", "gone": "gone", **dict.fromkeys(("a", "d", "f/in"), "second")})
    for _ in range(2):
        has(place.knarr("restore", "--whole"), ", a whole point")
        place.start()
        until(lambda: place.run("prune", "b", "--yes") and place.run("sync", "retry") and place.status("b")["state"] == "idle",
              "the later directory is out of the way")
        place.knarr("verify")
        place.in_sync()
        same({name: place.knarr("read", ROOT + name) for name in files_in(place.path(PRIMARY))}, first)
        same(place.stop(), 0)
        lose(place, catalog=True)


def damaged(place):
    lag_with_two(place)
    for name in "a", "d/new", "gone":
        replace(place.path("c/default/resources", name), LAST[name].upper())
    lose(place, catalog=True)
    notes = json.loads(place.knarr("restore", "c", "--json", code=1))["notes"]
    same((notes["older"]["first"], notes["missing"]["first"], notes["damaged"]["count"]), ([ROOT + "a"], [ROOT + "d/new"], 3))
    same(contents(place), {"a": "first", "gone": "first"})
    has(content_of(place.path("data/.knarr/restore.log")).decode(), "missing\t" + ROOT + "d/new")


def damaged_last_copy(place):
    damaged(place)
    has(place.knarr("restore", code=1), "missing (1)", "older (1)")
    place.start()
    until(lambda: place.status("c")["missing"] > 0, "the copy is a finding")
    place.knarr("prune", "c", "--yes")
    same(content_of(place.path("c/default/resources/d/new")), b"NEW")


def still_filling(place):
    os.makedirs(place.path(PRIMARY))
    for number in range(1500):
        replace(place.path(PRIMARY, str(number)), str(number))
    place.configure([flaky("b", place.path("b"), place.say("control", "put slow 20"))])
    place.start()
    until(lambda: os.path.exists(place.path("b/default/resources")), "the fill has begun")
    place.stop(signal.SIGKILL)
    place.say("control", "")
    has(place.knarr("drill", code=1), "has not finished its first copy")
    place.start()
    place.in_sync()
    result = json.loads(place.knarr("drill", "--json"))
    same((result["found"]["files"], result["fetched"]["files"]), (1500, 750), "a sample")
    place.knarr("sync", "pause", "b")
    place.write(ROOT + "late", "late")
    has(place.refused("drill"), "'b' is paused, and lacks the last changes of 1 path")


def lower_positions(place):
    """Each start raises the positions. The backup has announced a write that never comes."""
    place.configure([flaky("b", place.path("b"), place.say("control", ""))])
    for _ in range(3):
        place.start()
        place.write(ROOT + "a", "first")
        place.in_sync()
        same(place.stop(), 0)
    place.start()
    place.knarr("sync", "limit", "b", "100K")
    place.knarr("put", "-", ROOT + "a", stdin=b"x" * (30 << 20))
    until(lambda: "pending (1)" in place.knarr("drill"), "the row is announced")
    place.stop(signal.SIGKILL)
    lose(place, catalog=True)
    has(place.knarr("restore", code=1), "older (1)")
    ends_well(place, {"a": "first"}, "b")
    lose(place, catalog=True)
    place.knarr("restore", "--whole")
    same(contents(place), {"a": "first"})


def forged(place):
    place.configure([backup("b", place.path("b"))])
    place.start()
    seq = json.loads(place.write(ROOT + "a", "pay ann", "--json", "--wait"))["seq"]
    same(place.stop(), 0)
    replace(place.path("b/default/resources/a"), "pay eve")
    rows = [("/default/resources/a", seq, 7), ("/default/resources/huge", seq + 1, 1 << 62), ("/.knarr-planted", seq + 1, 7),
            ("/default/resources/last", (1 << 64) - 1, 7), ("/../escaped", seq + 1, 7)]
    with open(place.path("b/.knarr-manifest/redone"), "wb") as file:
        file.write(msgpack.packb(["SEGMENT", 2, 1 << 40, 1, b""] + [0] * 7))
        for path, number, size in rows:
            file.write(msgpack.packb(["ITEM", path, 1 << 50, number, 0, 0, size, 0o644, 1, hashlib.sha256(b"pay eve").digest(),
                                      b"", 0, 0]))
    lose(place)
    has(place.knarr("restore", code=1), "missing (2)")
    same(sorted(os.listdir(place.path("data"))), [".knarr", "viking"])
    same((contents(place), os.path.exists(place.path("data/viking/.knarr-planted"))), ({}, False))


def drill(place):
    place.configure([backup("b", place.path("b"), excludes=[extensions("zip")])])
    place.start()
    for size in range(1, 6):  # some of these are only in the intake log
        place.write(ROOT + "a", "x" * size, "--wait")
        os.remove(place.path(PRIMARY, "a"))
        has(place.knarr("drill"), "proved 1 file, %d B" % size)
    place.knarr("reload")
    place.write(ROOT + "b.zip", "excluded")
    place.write(ROOT + "c", "right")
    place.in_sync()
    same(place.stop(), 0)
    replace(place.path("b/default/resources/c"), "wrong")
    place.start()
    served = json.loads(place.knarr("drill", "--all", "--json", code=1))
    same(place.stop(), 0)
    replace(place.path("b/default/resources/c"), "wrong")  # the server has mended that copy
    dead = place.path("data/viking" if AT_WORKERS else "data")  # the workers' socket is in .knarr
    os.rename(dead, place.path("dead"))
    for result in served, json.loads(place.knarr("drill", "--json", code=1)):
        same((result["fetched"]["files"], sorted(result["notes"]["missing"]["first"])), (1, [ROOT + "b.zip", ROOT + "c"]))
    same(os.path.exists(dead), False)


def busy_drill(place):
    def work():
        while not is_over.is_set():
            for number in range(100):
                replace(place.path("in", str(number)), os.urandom(8).hex())
            place.knarr("import", place.path("in"), ROOT + "d")
            place.knarr("mv", ROOT + "d/7", ROOT + "moved")

    two(place)
    place.start()
    place.write(ROOT + "a", "first")
    place.in_sync()
    os.mkdir(place.path("in"))
    is_over, client = threading.Event(), threading.Thread(target=work)
    client.start()
    try:
        until(lambda: os.path.exists(place.path("b/default/resources/moved")), "the client works")
        for _ in range(5):
            assert "damaged" not in place.knarr("drill", "--all")
        assert client.is_alive()
    finally:
        is_over.set()
        client.join()


stories = [
    ("the change numbers choose the version, never the times", by_numbers),
    ("a newer directory replaces an older file", other_kind),
    ("newer files come from a worker", from_worker),
    ("an older backup brings no removed file back", removed),
    ("a backup that was not seen is named, and keeps its newer files", lambda place: unseen(place, True)),
    ("and keeps them with the catalog, too", lambda place: unseen(place, False)),
    ("before the first start, the same command adds a late backup", seen_late),
    ("a backup that missed a restore brings nothing back unasked", missed_restore),
    ("a backup in mid-work gives all writes, or exactly its whole point", in_mid_work),
    ("also with encryption and a retired key", lambda place: in_mid_work(place, True)),
    ("a wrong copy never reaches the primary, and no prune takes the last copy", damaged_last_copy),
    ("a backup that fills or pauses passes no drill", still_filling),
    ("a forged manifest neither outranks the catalog nor leaves the root", forged),
    ("a drill finds what a restore would lack, with and without a server", drill),
    ("a restored file stays in the manifest, though the positions begin lower", lower_positions),
    ("a drill beside busy clients raises no alarm", busy_drill),
    ("a backup that was not seen, and is older, goes on", unseen_but_older),
    ("the backup of another server is not merged", foreign),
    ("an old copy of a redirected file is not served", redirected),
    ("the modes and times of exFAT are no other version", on_exfat),
    ("a backup without history names the files that it lacks", lambda place: kept_out(place, history=False)),
    ("and so does a backup with excludes", lambda place: kept_out(place, excludes=[extensions("zip")])),
    ("a higher change does not make a backup newer", overtaken),
    ("a pending rename takes no file from the only backup", pending_rename),
    ("the journal's older changes destroy no restored file", after_the_checkpoint),
    ("an old pending removal keeps no new file away", written_again),
    ("no file counts as held on a backup that was not configured", not_configured),
    ("prune keeps a file that was lost with the catalog", half_lost),
]

if __name__ == "__main__":
    main(stories)
