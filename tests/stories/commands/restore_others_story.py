#!/usr/bin/python3
"""The primary's disk is dead, and the backups differ: a restore brings the last files back, or says what is in doubt."""

import json
import os
import re
import shutil
import signal

import paths  # noqa: F401
from redirect_story import away, extensions
from remote_story import FAR, Worker
from restore_story import ROOT, lose, refuses, two
from support import backup, content_of, files_in, flaky, has, main, needs_no_worker, needs_root, replace, same, tree, until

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


def marked(place, name):
    """The two numbers in a marker: the highest change, and the last complete state."""
    text = content_of(place.path(name, ".knarr-place")).decode()
    return tuple(int(re.search(r"^%s (\d+)" % line, text, re.M).group(1)) for line in ("seq", "complete"))


def set_marked(place, name, seq, complete, time_ns=None):
    path = place.path(name, ".knarr-place")
    text = re.sub(r"(?m)^seq \d+\ncomplete \d+", "seq %d\ncomplete %d" % (seq, complete), content_of(path).decode())
    replace(path, text)
    if time_ns:
        os.utime(path, ns=(time_ns, time_ns))


def caught_up(place, directory, seq):
    until(lambda: marked(place, directory)[1] >= seq, "the marker says that the backup is complete")


def lag(place, change, other="c", b="b"):
    """All backups have the files "a" and "gone".  Then 'b' is paused, clients go on, and the server stops."""
    place.start()
    place.write(ROOT + "a", "first")
    last = json.loads(place.write(ROOT + "gone", "first", "--json"))["seq"]
    place.in_sync()
    caught_up(place, b, last)
    place.knarr("sync", "pause", "b")
    change()
    place.knarr("sync", "wait", "--on", other, "--timeout", "240")
    if other == "c":
        caught_up(place, "c", max([last] + [entry["latest_seq"] for entry in place.entries(ROOT)]))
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
    seq = marked(place, "b")[1] + 1
    set_marked(place, "far", seq, seq)  # a worker's marker is renewed only every 10 s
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
    has(place.knarr("restore", "c"), ROOT + "gone is only on the older backup 'b'", "knarr restore b --missing")
    same(contents(place), {"a": "first"})
    place.start()
    until(lambda: place.status("b")["missing"] == 1, "the comparison meets the file")
    has(place.knarr("prune", "b", "--yes"), "0 files are removed")
    place.knarr("accept", "b")
    until(lambda: place.status("b")["held"] == 1, "the operator has given the file up")


def equal_numbers(place):
    lag_with_two(place)
    set_marked(place, "c", *marked(place, "b"))
    lose(place, catalog=True)
    has(place.refused("restore", "b"), ROOT + "a may have a newer version on 'c'")
    same(contents(place), {**LAST, "a": "first"})


def stale_marker(place):
    """The marker of 'c' is from before all files, as a bucket's marker may be."""
    two(place)
    lag(place, lambda: [place.write(ROOT + name, "second") for name in ("a", "new")])
    set_marked(place, "c", 0, 0, YEAR_2020_NS)
    lose(place, catalog=True)
    has(place.refused("restore", "b"), ROOT + "a may have a newer version on 'c'")
    same(contents(place)["new"], "second")
    lose(place, catalog=True)
    has(place.refused("restore", "c"), ROOT + "a may have a newer version on 'b'")
    same(contents(place)["a"], "second")


def unseen(place, catalog, is_served):
    lag_with_two(place)
    lose(place, catalog=catalog)
    os.rename(place.path("c"), place.path("away"))
    has(place.refused("restore", "b"), "backup 'c' was not seen", "knarr restore c --newer")
    os.rename(place.path("away"), place.path("c"))
    whole = tree(place.path("c"))
    for text in "one", "two":  # also after changes and restarts
        place.start()
        until(lambda: "knarr restore c --newer" in place.status("c")["reason"], "c is ahead")
        place.write(ROOT + "gone", text)
        place.knarr("prune", "c", "--yes")
        if text == "two" and is_served:
            place.knarr("restore", "c", "--newer")
        else:
            same(tree(place.path("c")), whole)
        same(place.stop(), 0)
    if not is_served:
        place.knarr("restore", "c", "--newer")
    ends_well(place, {**LAST, "gone": "two"}, "b", "c")


def unseen_but_older(place):
    lag_with_two(place)
    lose(place, catalog=True)
    os.rename(place.path("b"), place.path("away"))
    has(place.refused("restore", "c"), "backup 'b' was not seen")
    os.rename(place.path("away"), place.path("b"))
    ends_well(place, LAST, "b", "c")


def foreign(place):
    lag_with_two(place)
    marker = place.path("c/.knarr-place")
    replace(marker, re.sub(r"(?m)^life \w+", "life 1234", content_of(marker).decode()))
    lose(place, catalog=True)
    has(place.refused("restore", "b"), "another server wrote to 'c'")
    same(contents(place), {"a": "first", "gone": "first"})


def in_place(place):
    needs_no_worker("--in-place needs a local directory")
    lag_with_two(place)
    lose(place, catalog=True)
    has(place.refused("restore", "b", "--in-place"), "knarr restore c --newer")
    place.configure([backup("c", place.path("c"))])
    place.knarr("restore", "c", "--newer")
    same(contents(place), LAST)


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
    same(json.loads(content_of(place.path(PRIMARY, ".redirect.json")))["entries"], {"a.zip": {"targets": ["c"]}})
    place.start()
    same(place.knarr("read", ROOT + "a.zip"), "other")


def on_exfat(place):
    """The restored files have other modes and times than the copies on 'c'."""
    needs_root()
    place.disk("exfat", place.path("usb"))
    place.configure([backup("b", place.path("usb/b")), backup("c", place.path("c"))])
    lag(place, lambda: None, b="usb/b")
    lose(place, catalog=True)
    place.knarr("restore", "b")


def advises(place, name):
    """With the catalog and without."""
    needs_no_worker("a start does not wait for workers")
    for catalog in False, True:
        lose(place, catalog=catalog)
        refuses(place, "knarr restore " + name)


def advice_for_lag(place):
    lag_with_two(place)
    advises(place, "c")


def advice_for_rules(place, **rules):
    place.configure([backup("c", place.path("c"))])
    place.start()
    place.write(ROOT + "old.zip", "old", "--wait")
    place.configure([backup("b", place.path("b"), **rules), backup("c", place.path("c"))])
    place.knarr("reload")
    place.write(ROOT + "new", "new")
    place.in_sync()
    same(place.stop(), 0)
    advises(place, "c")
    place.knarr("restore", "b")
    same(contents(place), {"old.zip": "old", "new": "new"})
    shutil.rmtree(place.path("data"))
    os.rename(place.path("c"), place.path("away"))
    refuses(place, "backup 'b' has 1 file", "knarr restore c")


def overtaken(place):
    """'c' refuses the new version of a file, but takes a later change, which 'b' misses."""
    control = place.say("control", "")
    place.configure([backup("b", place.path("b")), flaky("c", place.path("c"), control)])
    place.start()
    place.write(ROOT + "stuck", "first", "--wait")
    place.say("control", "put fail refused no_space path=stuck")
    put_old(place, "stuck", "second")
    caught_up(place, "b", 2)
    place.knarr("sync", "pause", "b")
    place.write(ROOT + "later", "later")
    until(lambda: marked(place, "c")[0] == 3, "c has the later change")
    same(place.stop(), 0)
    advises(place, "b")
    has(place.refused("restore", "b"), ROOT + "stuck may have a newer version on 'c'")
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
    has(place.refused("restore", "b"), "no backup that answers had all changes")
    ends_well(place, {"d/a": "a"}, "b")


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
    place.run("restore", "b")
    ends_well(place, {"a": large, "d/b": large, "c": large}, "b")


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
    last = json.loads(place.knarr("put", "-", ROOT + "d/a", "--json", stdin=large.encode()))["seq"]
    for name in "bc":
        caught_up(place, name, last)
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
    has(place.refused("restore", "b", "--missing"), "is empty", "knarr restore b")
    place.knarr("restore", "b")
    two(place)
    place.start()
    until(lambda: place.status("c")["missing"] == 1, "the file is not held")


stories = [
    ("the change numbers choose the version, never the times", by_numbers),
    ("a newer directory replaces an older file", other_kind),
    ("newer files come from a worker", from_worker),
    ("a file that only an older backup has is named, and no prune removes it", removed),
    ("with equal numbers, a different version is named", equal_numbers),
    ("a marker says nothing about later files", stale_marker),
    ("a backup that was not seen is named, and keeps its newer files", lambda place: unseen(place, True, False)),
    ("and keeps them with the catalog, too", lambda place: unseen(place, False, False)),
    ("the newer files also come back while the server runs", lambda place: unseen(place, True, True)),
    ("a backup that was not seen, and is older, goes on", unseen_but_older),
    ("the backup of another server is not merged", foreign),
    ("a restore in place names the newer backup", in_place),
    ("an old copy of a redirected file is not served", redirected),
    ("the modes and times of exFAT are no other version", on_exfat),
    ("the start advises the newest backup", advice_for_lag),
    ("the start advises no backup without history", lambda place: advice_for_rules(place, history=False)),
    ("the start advises no backup with excludes", lambda place: advice_for_rules(place, excludes=[extensions("zip")])),
    ("a higher change does not make a backup newer, nor the advised backup", overtaken),
    ("a pending rename takes no file from the only backup", pending_rename),
    ("the journal's older changes destroy no restored file", after_the_checkpoint),
    ("an old pending removal keeps no new file away", written_again),
    ("no file counts as held on a backup that was not configured", not_configured),
]

if __name__ == "__main__":
    main(stories)
