#!/usr/bin/python3
"""file_system_story - disks that keep less of a file than others, and directories that are closed.

exFAT and NTFS keep coarser times and no modes, and exFAT takes `notes` and `NOTES` for one name.
"""

import os
import shutil
import sys

import paths  # noqa: F401
from repair_story import rot
from support import backup, content_of, has, main, needs_no_worker, same, tree, until

OLD_NS = 1  # as a Nix store has it; exFAT begins in 1980
ODD_NS = 1234567891987654321


def on_disk(place, file_system):
    place.disk(file_system, place.path("disk"))
    place.configure([backup("usb", place.path("disk/usb"))], knarr={"quarantine_ms": 500})


def older_files(place, directory):
    os.makedirs(directory)
    for name, mtime_ns in (("old", OLD_NS), ("odd", ODD_NS), ("1930", -ODD_NS)):
        path = os.path.join(directory, name)
        with open(path, "w") as file:
            file.write(name)
        os.chmod(path, 0o640)
        os.utime(path, ns=(mtime_ns, mtime_ns))


def has_all(place):
    """Nothing differs, and nothing is copied for that."""
    place.knarr("plan", "--apply", "--wait")
    place.in_sync()
    applied = place.status("usb")["applied"]
    place.knarr("plan", "--apply", "--wait")
    has(place.knarr("verify"), "no findings")
    return applied


def mounted_for_root(place):
    needs_no_worker("the server's user writes")
    on_disk(place, "exfat")
    place.nobody()
    place.start()
    place.write("a", "a")
    until(lambda: "mount that disk with -o uid=nobody" in place.status("usb")["reason"], "the advice")


def backup_on(file_system):
    def story(place):
        on_disk(place, file_system)
        older_files(place, place.path("data/viking/default/resources"))
        place.start()
        place.write("viking://resources/new", "x", "--wait")
        has_all(place)
        same(place.stop(), 0)
        place.start()
        has_all(place)
    return story


def primary_on(file_system):
    def story(place):
        place.disk(file_system, place.path("data/viking"))
        place.configure([backup("usb", place.path("usb"))])
        place.start()
        place.write("viking://resources/a", "1", "--wait")
        place.write("viking://resources/a", "2", "--wait")
        place.knarr("mv", "viking://resources/a", "viking://resources/b", "--wait")
        has_all(place)
        same(place.stop(), 0)
        place.start()
        same(place.knarr("read", "viking://resources/b"), "2")
        has_all(place)
    return story


def mended_from_exfat(place):
    on_disk(place, "exfat")
    place.start()
    place.write("viking://resources/a", "good", "--wait")
    place.in_sync()
    rot(place.path("data/viking/default/resources/a"), 1)
    same(place.knarr("read", "viking://resources/a", "--offset", "1"), "ood")


def names_that_collide(place):
    on_disk(place, "exfat")
    place.start()
    place.write("viking://resources/notes", "lower", "--wait")
    why = place.refused("write", "viking://resources/NOTES", "--content", "UPPER", "--wait",
                        "--timeout", "5")
    has(why, "/default/resources/notes", "/default/resources/NOTES")
    place.write("viking://resources/other", "goes on", "--wait")
    same(tree(place.path("disk/usb/default/resources")), {b"notes": b"lower", b"other": b"goes on"})
    place.knarr("rm", "viking://resources/NOTES")
    place.in_sync()
    same(content_of(place.path("disk/usb/default/resources/notes")), b"lower")


def names_that_cannot_be(place):
    on_disk(place, "exfat")
    place.start()
    place.write("viking://resources/report", "precious", "--wait")
    has(place.refused("mv", "viking://resources/report", "viking://resources/report 10:30",
                      "--wait", "--timeout", "5"), "report 10:30")
    same(place.stop(), 0)
    place.start()
    place.write("viking://resources/other", "goes on", "--wait")
    same(content_of(place.path("disk/usb/default/resources/report")), b"precious")
    place.knarr("mv", "viking://resources/report 10:30", "viking://resources/report 10.30")
    place.in_sync()
    same(tree(place.path("disk/usb/default/resources")),
         {b"report 10.30": b"precious", b"other": b"goes on"})


def closed_directories(place):
    place.nobody()
    place.configure()
    os.makedirs(place.path("source/module/sub"))
    for name in ("a.go", "sub/b.go"):
        with open(place.path("source/module", name), "w") as file:
            file.write("private")
    for directory in ("source/module/sub", "source/module"):
        os.chmod(place.path(directory), 0o555)
    place.start()
    place.knarr("put", "-r", place.path("source"), "viking://resources/source", "--wait")
    place.write("viking://resources/source/module/sub/c.go", "private", "--wait")
    stored = place.path("b1/default/resources/source")
    same(tree(stored), tree(place.path("data/viking/default/resources/source")))
    same(len(tree(stored)), 5)
    place.knarr("rm", "-r", "viking://resources/source", "--wait")
    same(place.stop(), 0)  # the logs of small changes end with it
    for kept in ("b1", "data/viking"):
        for here, _, files in os.walk(place.path(kept)):
            for name in files:
                assert b"private" not in content_of(os.path.join(here, name)), (here, name)


def disk_that_comes_back(place):
    place.configure()
    place.start()
    place.write("viking://resources/a", "1", "--wait")
    shutil.copytree(place.path("b1"), place.path("again"))
    shutil.rmtree(place.path("b1"))
    place.write("viking://resources/b", "2")
    until(lambda: place.status()["state"] != "idle", "the backup is missed")
    shutil.rmtree(place.path("b1"), ignore_errors=True)
    os.rename(place.path("again"), place.path("b1"))
    place.in_sync()
    same(tree(place.path("b1/default/resources")), {b"a": b"1", b"b": b"2"})


def primary_that_goes(place):
    place.configure()
    place.start()
    place.write("viking://resources/a", "1", "--wait")
    os.rename(place.path("data/viking"), place.path("away"))
    shutil.copytree(place.path("away"), place.path("data/viking"))
    shutil.rmtree(place.path("away"))
    for _ in range(3):
        has(place.refused("write", "viking://resources/b", "--content", "2"), "its disk is gone")
    same(place.servers[0].poll(), None, "the server's status")


stories = [
    ("a backup on exFAT is the same as far as exFAT can keep it", backup_on("exfat")),
    ("a backup on NTFS is the same as far as NTFS can keep it", backup_on("ntfs")),
    ("an exFAT disk of root gets the advice to mount it for the user", mounted_for_root),
    ("a primary may be on exFAT", primary_on("exfat")),
    ("a primary may be on NTFS", primary_on("ntfs")),
    ("a copy with a coarse time replaces damaged bytes", mended_from_exfat),
    ("of two names that a disk takes for one the second is refused there", names_that_collide),
    ("a renamed file stays under its old name where it cannot have the new one",
     names_that_cannot_be),
    ("closed directories are sent whole, and nothing of them stays", closed_directories),
    ("a disk that comes back is used again", disk_that_comes_back),
    ("a primary whose directory is gone refuses writes, and the server goes on", primary_that_goes),
]

if __name__ == "__main__":
    if os.geteuid() != 0:
        print("left out: only root can mount a disk, and be another user")
        sys.exit(77)
    main(stories)
