#!/usr/bin/python3
"""file_system_story - file systems with less metadata, and read-only directories.

exFAT and NTFS keep coarser times and no modes, and exFAT takes `notes` and `NOTES` for one name.
"""

import os
import shutil
import sys

import paths  # noqa: F401
from repair_story import rot
from support import backup, content_of, has, main, needs_no_worker, same, tree, until

OLD_NS = 1  # as a Nix store has it; exFAT begins in 1980
PRECISE_NS = 1234567891987654321


def on_disk(site, file_system):
    site.disk(file_system, site.path("disk"))
    site.configure([backup("usb", site.path("disk/usb"))], knarr={"quarantine_ms": 500})


def older_files(site, directory):
    os.makedirs(directory)
    for name, mtime_ns in (("old", OLD_NS), ("odd", PRECISE_NS), ("1930", -PRECISE_NS)):
        path = os.path.join(directory, name)
        with open(path, "w") as file:
            file.write(name)
        os.chmod(path, 0o640)
        os.utime(path, ns=(mtime_ns, mtime_ns))


def has_all(site):
    """Assert that the backup equals the primary."""
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    applied = site.status("usb")["applied"]
    site.knarr("config", "apply", "--wait")
    has(site.knarr("verify"), "no findings")
    return applied


def mounted_for_root(site):
    needs_no_worker("the server's user writes")
    on_disk(site, "exfat")
    site.run_as_nobody()
    site.start()
    site.write("a", "a")
    until(lambda: "mount that disk with -o uid=nobody" in site.status("usb")["reason"], "the advice")


def backup_on(file_system):
    def story(site):
        on_disk(site, file_system)
        older_files(site, site.path("data/viking/default/resources"))
        site.start()
        site.write("viking://resources/new", "x", "--wait")
        has_all(site)
        same(site.stop(), 0)
        site.start()
        has_all(site)
    return story


def primary_on(file_system):
    def story(site):
        site.disk(file_system, site.path("data/viking"))
        site.configure([backup("usb", site.path("usb"))])
        site.start()
        site.write("viking://resources/a", "1", "--wait")
        site.write("viking://resources/a", "2", "--wait")
        site.knarr("mv", "viking://resources/a", "viking://resources/b", "--wait")
        has_all(site)
        same(site.stop(), 0)
        site.start()
        same(site.knarr("read", "viking://resources/b"), "2")
        has_all(site)
    return story


def repaired_from_exfat(site):
    on_disk(site, "exfat")
    site.start()
    site.write("viking://resources/a", "good", "--wait")
    site.in_sync()
    rot(site.path("data/viking/default/resources/a"), 1)
    same(site.knarr("read", "viking://resources/a", "--offset", "1"), "ood")


def names_that_collide(site):
    on_disk(site, "exfat")
    site.start()
    site.write("viking://resources/notes", "lower", "--wait")
    why = site.refused("write", "viking://resources/NOTES", "--content", "UPPER", "--wait",
                       "--timeout", "5")
    has(why, "/default/resources/notes", "/default/resources/NOTES")
    site.write("viking://resources/other", "goes on", "--wait")
    same(tree(site.path("disk/usb/default/resources")), {b"notes": b"lower", b"other": b"goes on"})
    site.knarr("rm", "viking://resources/NOTES")
    site.in_sync()
    same(content_of(site.path("disk/usb/default/resources/notes")), b"lower")


def invalid_names(site):
    on_disk(site, "exfat")
    site.start()
    site.write("viking://resources/report", "precious", "--wait")
    has(site.refused("mv", "viking://resources/report", "viking://resources/report 10:30",
                     "--wait", "--timeout", "5"), "report 10:30")
    same(site.stop(), 0)
    site.start()
    site.write("viking://resources/other", "goes on", "--wait")
    same(content_of(site.path("disk/usb/default/resources/report")), b"precious")
    site.knarr("mv", "viking://resources/report 10:30", "viking://resources/report 10.30")
    site.in_sync()
    same(tree(site.path("disk/usb/default/resources")),
         {b"report 10.30": b"precious", b"other": b"goes on"})


def read_only_directories(site):
    site.run_as_nobody()
    site.configure()
    os.makedirs(site.path("source/module/sub"))
    for name in ("a.go", "sub/b.go"):
        with open(site.path("source/module", name), "w") as file:
            file.write("private")
    for directory in ("source/module/sub", "source/module"):
        os.chmod(site.path(directory), 0o555)
    site.start()
    site.knarr("put", "-r", site.path("source"), "viking://resources/source", "--wait")
    site.write("viking://resources/source/module/sub/c.go", "private", "--wait")
    stored = site.path("b1/default/resources/source")
    same(tree(stored), tree(site.path("data/viking/default/resources/source")))
    same(len(tree(stored)), 5)
    site.knarr("rm", "-r", "viking://resources/source", "--wait")
    same(site.stop(), 0)  # a stop removes the intake logs
    for root in ("b1", "data/viking"):
        for here, _, files in os.walk(site.path(root)):
            for name in files:
                assert b"private" not in content_of(os.path.join(here, name)), (here, name)


def disk_that_comes_back(site):
    site.configure()
    site.start()
    site.write("viking://resources/a", "1", "--wait")
    with site.frozen():
        shutil.copytree(site.path("b1"), site.path("again"))
        shutil.rmtree(site.path("b1"))
    site.write("viking://resources/b", "2")
    until(lambda: site.status()["state"] != "idle", "the backup is missed")
    shutil.rmtree(site.path("b1"), ignore_errors=True)
    os.rename(site.path("again"), site.path("b1"))
    site.in_sync()
    same(tree(site.path("b1/default/resources")), {b"a": b"1", b"b": b"2"})


def primary_that_goes(site):
    site.configure()
    site.start()
    site.write("viking://resources/a", "1", "--wait")
    os.rename(site.path("data/viking"), site.path("away"))
    shutil.copytree(site.path("away"), site.path("data/viking"))
    shutil.rmtree(site.path("away"))
    for _ in range(3):
        has(site.refused("write", "viking://resources/b", "--content", "2"), "its disk is gone")
    same(site.servers[0].poll(), None, "the server's status")


stories = [
    ("a backup on exFAT is the same as far as exFAT can keep it", backup_on("exfat")),
    ("a backup on NTFS is the same as far as NTFS can keep it", backup_on("ntfs")),
    ("an exFAT disk of root gets the advice to mount it for the user", mounted_for_root),
    ("a primary may be on exFAT", primary_on("exfat")),
    ("a primary may be on NTFS", primary_on("ntfs")),
    ("a copy with a coarse time replaces damaged bytes", repaired_from_exfat),
    ("a case-insensitive backup refuses the second of two names that collide", names_that_collide),
    ("a renamed file keeps its old name on a disk that refuses the new name",
     invalid_names),
    ("read-only directories are copied and removed completely", read_only_directories),
    ("a disk that comes back is used again", disk_that_comes_back),
    ("a primary whose directory is gone refuses writes, and the server goes on", primary_that_goes),
]

if __name__ == "__main__":
    if os.geteuid() != 0:
        print("left out: only root can mount a disk, and be another user")
        sys.exit(77)
    main(stories)
