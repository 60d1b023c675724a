#!/usr/bin/python3
"""A backup follows the catalog with a cursor, carries its manifest, and loses no good copy."""

import glob
import hashlib
import os
import shutil
import signal
import subprocess

import msgpack

import paths  # noqa: F401
import encryption_story
import manifest
from support import AT_WORKERS, backup, content_of, flaky, has, main, needs_root, same, tree, until

ROOT = "viking://resources/"
INSIDE = "/default/resources/"
LARGE = 200000  # bytes: the content does not come with its row


def put(place, name, content, *more):
    place.knarr("put", "-", ROOT + name, *more, stdin=content)
    return content


def on(place, directory, name):
    return place.path(directory + INSIDE + name)


def equal(place, directory="b1"):
    place.in_sync()
    assert tree(place.path(directory)) == tree(place.path("data/viking"))


def is_open(directory):
    """By any process."""
    return bool(subprocess.run("find /proc/[0-9]*/fd -lname '%s' -o -lname '%s/*'" % (directory, directory), shell=True,
                               capture_output=True).stdout)


def pause(place):
    place.knarr("sync", "pause", "b1")
    until(lambda: not is_open(place.path("b1")), "the place is closed")


def import_files(place, name, count):
    os.mkdir(place.path(name))
    for i in range(count):
        with open(place.path(name, str(i)), "w") as file:
            file.write("%s %d" % (name, i))
    place.knarr("import", place.path(name), ROOT + name)


def steered(place):
    return flaky("b1", place.path("b1"), place.say("control", ""))


# ---- content ------------------------------------------------------------------------------------


def not_sent_again(place):
    """The primary's files are gone before the backup sees the rows. So only its own copies can help."""
    place.configure()
    place.start()
    files = {name: put(place, name, os.urandom(size)) for name, size in
             (("a", LARGE), ("b", LARGE), ("c", LARGE), ("d/small", 9), ("d/large", LARGE))}
    place.in_sync()
    pause(place)
    for source, target in ("a", "swap"), ("b", "a"), ("swap", "b"), ("d", "e"):
        place.knarr("mv", ROOT + source, ROOT + target)
    place.knarr("cp", ROOT + "c", ROOT + "copy")
    wanted = tree(place.path("data/viking"))
    for name in "a", "b", "copy", "e/small", "e/large":
        os.remove(on(place, "data/viking", name))
    place.knarr("sync", "resume", "b1")
    place.in_sync()
    assert tree(place.path("b1")) == wanted and content_of(on(place, "b1", "a")) == files["b"]
    until(lambda: not os.listdir(place.path("b1/.knarr-prior")), "the second names go")


def unreadable(place):
    if os.geteuid() == 0:
        place.nobody()
    place.configure()
    place.start()
    content = put(place, "a", os.urandom(LARGE), "--wait")
    place.knarr("chmod", "000", ROOT + "a", "--wait")
    place.knarr("mv", ROOT + "a", ROOT + "b", "--wait")
    os.chmod(on(place, "b1", "b"), 0o600)
    assert content_of(on(place, "b1", "b")) == content
    put(place, "d/closed/a", content)
    place.in_sync()
    place.knarr("chmod", "000", ROOT + "d/closed", "--wait")
    place.knarr("mv", ROOT + "d", ROOT + "e", "--wait")
    assert content_of(on(place, "b1", "e/closed/a")) == content


def junk_on_the_primary(place):
    """Neither a comparison, nor a rename, nor a new mode, nor an unsent version brings the junk."""
    place.configure()
    place.start()
    harms = {"emptied": lambda path: os.truncate(path, 0), "removed": os.remove,
             "scrambled": lambda path: encryption_story.damage(path, 3)}
    names = [(directory + "/" + harm, harm) for directory in ("same", "moved", "newer") for harm in harms]
    good = [put(place, name, os.urandom(100)) for name, _ in names]
    place.in_sync()
    pause(place)
    for harm in harms:
        put(place, "newer/" + harm, os.urandom(100))
    for name, harm in names:
        harms[harm](on(place, "data/viking", name))
    place.knarr("mv", ROOT + "moved", ROOT + "elsewhere")
    place.knarr("chmod", "600", ROOT + "same/scrambled")
    for command in ("sync", "resume", "b1"), ("accept", "b1"):
        place.knarr(*command)
        until(lambda: [place.status()[key] for key in ("pending", "dead")] == [3, 3], "only the unsent versions fail")
        same(sorted(filter(None, tree(place.path("b1")).values())), sorted(good))


def rotated(place):
    """The renamed file has another hash than the copy, and is lost before the backup gets that version."""
    def waiting():
        return sorted(map(content_of, glob.glob(place.path("b1/.knarr-prior/*"))))

    place.configure()
    place.start()
    good = [put(place, name, os.urandom(LARGE), "--wait") for name in "ab"]
    pause(place)
    for name in "ab":
        place.write(ROOT + name, "x", "--append")
        place.knarr("mv", ROOT + name, ROOT + name + ".1")
        os.remove(on(place, "data/viking", name + ".1"))
    place.write(ROOT + "b", "the next log")
    place.knarr("sync", "resume", "b1")
    until(lambda: [place.status()[key] for key in ("pending", "dead")] == [2, 2], "only the lost files fail")
    same(place.stop(), 0)
    place.start()  # looks for content to release
    place.write(ROOT + "c", "x", "--wait")
    assert waiting() == sorted(good)
    for name in "ab":
        place.write(ROOT + name + ".1", "given up")
    until(lambda: not os.listdir(place.path("b1/.knarr-prior")), "the old versions go")


def built_on_junk(place):
    """The new version would make the junk right, and replace the good copy."""
    place.configure()
    place.start()
    for size, left in (100, 0), (100, 50), (LARGE, 0), (LARGE, LARGE // 2):
        good = put(place, "a", os.urandom(size), "--wait")
        os.truncate(on(place, "data/viking", "a"), left)
        os.utime(on(place, "data/viking", "a"), (5, 5))
        for command in ("write", ROOT + "a", "--append", "--content", "x"), ("truncate", ROOT + "a", "7"):
            has(place.refused(*command), "Another program has changed the file")
        assert content_of(on(place, "b1", "a")) == good


def restored_in_a_rename(place):
    """After `mv a b; write a`, the only copy of b waits under an internal name."""
    encryption_story.configure(place, steered(place))
    place.start()
    put(place, "a", b"x" * LARGE, "--wait")
    put(place, "b", b"replaced", "--wait")
    place.say("control", "link fail retry io path=/resources/b\nput fail retry io path=/resources/b")
    pause(place)
    place.knarr("mv", ROOT + "a", ROOT + "b")
    place.knarr("chmod", "600", ROOT + "b")
    place.knarr("sync", "resume", "b1")
    put(place, "a", b"new", "--wait")
    same(len(os.listdir(place.path("b1/.knarr-prior"))), 1)
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    place.say("control", "")
    place.knarr("restore", "b1")
    place.start()
    assert [place.knarr("read", ROOT + name) for name in "ab"] == ["new", "x" * LARGE]


def removed_with_an_older_tombstone(place):
    """A later row makes the directory again. That row says nothing about the old file."""
    place.configure([steered(place)])
    place.start()
    put(place, "d/old", os.urandom(LARGE), "--wait")
    place.say("control", "remove fail retry io path=/d/old")
    place.knarr("rm", ROOT + "d/old")
    removal = place.begin("rm", "-r", ROOT + "d", "--wait", "--timeout", "3")
    until(lambda: not os.path.exists(on(place, "data/viking", "d")), "the primary has removed the tree")
    put(place, "d/new", os.urandom(LARGE), "--wait")
    assert removal.wait(60) != 0 and os.path.exists(on(place, "b1", "d/old"))


def swept_without_redirects(place):
    """The server may stop before it hears that a backup keeps some content."""
    place.configure(agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    place.start()
    place.write(ROOT + "a", "1", "--wait")
    same(place.stop(), 0)
    os.makedirs(place.path("b1/.knarr-kept"), exist_ok=True)
    os.link(on(place, "b1", "a"), place.path("b1/.knarr-kept/%016x" % 1))
    place.configure()
    place.start()
    until(lambda: not os.listdir(place.path("b1/.knarr-kept")), "the unused content goes")


# ---- the manifest -------------------------------------------------------------------------------


def listed(place):
    place.configure([backup("b1", place.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    place.start()
    import_files(place, "d", 300)
    for i in range(80):  # enough segments for a sweep
        put(place, "often", os.urandom(LARGE), "--wait")
    place.write(ROOT + "a.tmp", "excluded")
    place.knarr("mv", ROOT + "d", ROOT + "e")
    place.knarr("rm", ROOT + "e/7")
    place.in_sync()
    until(lambda: not os.path.exists(place.path("b1/.knarr-manifest/%016x" % 1)), "old segments go")
    pause(place)
    same({path: (row["hash"], row["excluded"], row["state"]) for path, row in manifest.rows_of(place.path("b1")).items()},
         {"/" + path.decode(): (hashlib.sha256(content).digest() if content else b"", path.endswith(b".tmp"), manifest.APPLIED)
          for path, content in tree(place.path("data/viking")).items()})


def written_again(place):
    place.configure()
    place.start()
    place.write(ROOT + "old", "1", "--wait")
    same(place.stop(), 0)
    os.remove(manifest.segment_files(place.path("b1"))[0])
    before = manifest.segment_files(place.path("b1"))[-1]
    place.start()
    place.write(ROOT + "new", "2", "--wait")
    until(lambda: not os.path.exists(before), "a sweep replaces the segments")
    pause(place)
    assert {INSIDE + "old", INSIDE + "new"} <= set(manifest.rows_of(place.path("b1")))


def of_a_later_format(place):
    place.configure()
    place.start()
    place.write(ROOT + "a", "1", "--wait")
    pause(place)
    last = manifest.segment_files(place.path("b1"))[-1]
    content = msgpack.packb(["SEGMENT", 3, *manifest.records_of(last)[0][2:], "a new field"])
    with open(last, "wb") as file:
        file.write(content + hashlib.sha256(content).digest())
    place.write(ROOT + "a", "2")
    place.knarr("sync", "resume", "b1")
    until(lambda: "the manifest has format 3" in place.status().get("reason", ""), "the backup is refused")
    same((content_of(on(place, "b1", "a")), content_of(last)[:-32]), (b"1", content))


def start_lists_nothing(place):
    """A listing, or a look at an old file, would never end."""
    place.configure([steered(place)])
    place.start()
    import_files(place, "old", 50)
    place.in_sync()
    below = "/default" if AT_WORKERS else "/"  # a worker keeps the index of a flaky place in memory
    for how in signal.SIGTERM, signal.SIGKILL:
        place.stop(how)
        place.say("control", "list slow 9000000 path=%s\nall slow 9000000 path=/old/" % below)
        place.start()
        place.write(ROOT + "new", str(how), "--wait")
        equal(place)


# ---- disks come and go --------------------------------------------------------------------------


def counted_while_down(place):
    place.configure([])
    place.start()
    import_files(place, "d", 1000)
    place.configure([{"name": "b1", "backend": "remote"}])
    place.knarr("reload")
    until(lambda: place.status()["state"] == "down", "the backup is down")
    same(place.status()["pending"], len(tree(place.path("data/viking"))))


def opened_for_a_moment(place):
    place.configure(agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    place.start()
    for name in "a.zip", "lost":
        place.write(ROOT + name, name, "--wait")
    until(lambda: place.on_primary() == ["lost"], "the redirected file leaves the primary")
    place.in_sync()
    pause(place)
    same(place.knarr("read", ROOT + "a.zip"), "a.zip")
    for command in ("verify", "--repair"), ("restore", "b1", "--missing"):
        os.remove(on(place, "data/viking", "lost"))
        place.run(*command)
        same(content_of(on(place, "data/viking", "lost")), b"lost")
    until(lambda: not is_open(place.path("b1")), "the place is closed again")


def two_disks(place):
    """Each disk gets the changes since its own last turn, and no others."""
    def turn(disk, is_new=False):
        subprocess.run(["mount", "--bind", place.path(disk), place.path("usb")], check=True)
        try:
            before = place.status()["applied"]
            place.knarr("sync", "resume", "b1")
            if is_new:
                place.knarr("accept", "b1")
            equal(place, "usb/knarr")
            place.knarr("sync", "pause", "b1")
            until(lambda: subprocess.run(["umount", place.path("usb")], capture_output=True).returncode == 0, "umount")
            return place.status()["applied"] - before
        finally:
            subprocess.run(["umount", "--lazy", place.path("usb")], capture_output=True)

    needs_root()
    for name in "usb", "second":
        os.mkdir(place.path(name))
    place.configure([backup("b1", place.path("usb/knarr"))])
    place.start()
    import_files(place, "d", 20)
    place.in_sync()
    place.knarr("sync", "pause", "b1")
    until(lambda: not is_open(place.path("usb")), "the place is closed")
    os.rename(place.path("usb"), place.path("first"))
    os.mkdir(place.path("usb"))
    place.knarr("rm", ROOT + "d/0")
    turn("second", is_new=True)
    for i, disk in enumerate(["first", "second", "first"], 1):
        place.knarr("rm", ROOT + "d/%d" % i)
        same(place.stop(), 0)  # a checkpoint could drop the tombstones
        place.start()
        same(turn(disk), 2, disk)


def paused_while_down(place):
    place.configure([steered(place)])
    place.start()
    place.write(ROOT + "a", "1", "--wait")
    place.say("control", "all down")
    place.write(ROOT + "a", "2")
    until(lambda: place.status()["state"] == "down", "the backup is down")
    pause(place)
    until(lambda: place.status()["state"] == "paused", "the backup is paused")


if __name__ == "__main__":
    main([
        ("renamed and copied files are not sent again", not_sent_again),
        ("a file that nobody may read is renamed on the backup", unreadable),
        ("junk on the primary's disk replaces no good copy", junk_on_the_primary),
        ("the old version of a rotated file waits for the new version", rotated),
        ("no change builds on junk", built_on_junk),
        ("a restore finds a file whose rename was under way", restored_in_a_rename),
        ("the removal of a tree waits for earlier removals in the tree", removed_with_an_older_tombstone),
        ("unused content goes after the last redirect was removed", swept_without_redirects),
        ("another program can read the manifest", listed),
        ("a manifest that lacks a segment is written again", written_again),
        ("a manifest of a later format is refused, and stays", of_a_later_format),
        ("a start lists nothing on a complete backup", start_lists_nothing),
        ("a new backup that is down has all paths pending", counted_while_down),
        ("a read, a repair and a restore open a paused backup for a moment", opened_for_a_moment),
        ("two disks take turns under one name", two_disks),
        ("a backup that is down can be paused", paused_while_down),
    ])
