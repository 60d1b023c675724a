"""versions - a backup that keeps versions, and a series of changes to bring back."""

import datetime
import json
import os
import time

from support import ROOT, backup, has, replace, same, tree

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


def swap_disks(site, leaving, coming):
    site.in_sync()
    same(site.stop(), 0)
    os.rename(site.path("b"), site.path(leaving))
    os.rename(site.path(coming), site.path("b"))
    site.start()
