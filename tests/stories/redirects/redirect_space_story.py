#!/usr/bin/python3
"""With redirects, a small primary is a buffer. Uploads wait for space while content leaves, and fail otherwise."""

import concurrent.futures
import glob
import os
import shutil
import subprocess

import paths  # noqa: F401
import knarr
from support import backup, has, main, needs_private_mounts, same, until

MIB = 1 << 20
# The catalog, the journal and the reserve take about half of the disk. That leaves 15 MiB for files, or 14 MiB if
# a change arrives during a checkpoint, because the journal then needs a third segment.
DISK_MIB = 32


def on_small_disk(story):
    def run(site):
        needs_private_mounts()
        os.mkdir(site.path("data"))
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % DISK_MIB, "small", site.path("data")], check=True)
        try:
            site.configure([backup("store", site.path("store"))],
                           agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["mp4"], "target": ["store"]}]})
            site.start()
            story(site)
            same(site.stop(), 0)
        finally:
            subprocess.run(["umount", "--lazy", site.path("data")], check=True)

    return run


def source(site, size):
    with open(site.path("source%d" % size), "wb") as file:
        file.write(b"x" * size)
    return file.name


def await_release(site):
    until(lambda: not glob.glob(site.path("data/viking/default/resources/*.mp4")), "the files are released")


def at_once(count, act, threads=4):
    with concurrent.futures.ThreadPoolExecutor(threads) as clients:
        list(clients.map(act, range(count)))


def slow_target(site):
    large, small = source(site, 5 * MIB), source(site, 60000)
    site.knarr("backup", "limit", "store", "40M")
    at_once(16, lambda number: site.knarr("put", large, "%d.mp4" % number))
    site.knarr("backup", "pause", "store")
    for number in range(DISK_MIB):
        done = site.run("put", large, "more%d.mp4" % number)
        if done.returncode:
            break
    has(done.stderr.decode(), "no space left", "wait for backup 'store': the backup is paused")
    site.knarr("put", small, "small.txt")
    site.knarr("backup", "resume", "store")
    site.knarr("put", large, "again.mp4")


def small_files(site):
    def write(number):
        with knarr.Client(site.endpoint(), timeout=60) as client:
            for part in range(200):
                with client.open("%d-%d.mp4" % (number, part), "wb") as file:
                    file.write(b"x" * 60000)

    site.knarr("backup", "limit", "store", "8M")
    at_once(4, write)


def pipes(site):
    """Together the files do not fit, and no size is known. The oldest upload can count on half of the space."""
    at_once(8, lambda number: site.knarr("put", "-", "%d.mp4" % number, stdin=b"x" * (6 * MIB)), threads=8)


def too_large(site):
    """Neither a slow client nor a file that can never fit delays other files."""
    with knarr.Client(site.endpoint()) as client, client.open("slow.txt", "wb") as slow:
        slow.write(b"x" * (3 * MIB))
        has(site.run("put", source(site, 2 * DISK_MIB * MIB), "huge.mp4").stderr.decode(), "no space left", "enlarge the disk")
        site.knarr("put", source(site, MIB), "other.txt")


def recalls(site):
    """The stages of released files keep their space until a checkpoint, and leave too little for the recall."""
    site.knarr("put", source(site, 6 * MIB), "0.mp4")
    site.knarr("put", source(site, shutil.disk_usage(site.path("data")).free - 5 * MIB - MIB // 2), "1.mp4")
    await_release(site)
    site.knarr("write", "0.mp4", "--append", "--content", "x")


def own_base(site):
    """The disk takes the recalled file, but not its next version. The append has the lock that a release needs."""
    site.knarr("put", source(site, 10 * MIB), "0.mp4")
    await_release(site)
    has(site.run("write", "0.mp4", "--append", "--content", "x").stderr.decode(), "no space left")


if __name__ == "__main__":
    main([
        ("a slow target fails no upload, and a paused target is named in the refusal", on_small_disk(slow_target)),
        ("small redirected files wait, too", on_small_disk(small_files)),
        ("uploads from pipes take turns", on_small_disk(pipes)),
        ("a file that can never fit is refused at once", on_small_disk(too_large)),
        ("a recall waits for space", on_small_disk(recalls)),
        ("an append does not wait for the release of its own file", on_small_disk(own_base)),
    ])
