#!/usr/bin/python3
"""A trickle of changes leaves the unwritten data of other programs alone: only a start calls syncfs."""

import os
import shutil
import signal

import paths  # noqa: F401
from encryption_story import configure as configure_encrypted
from support import backup, content_of, main, same, tree, until

ROOT = "viking://resources/"
LARGE = b"x" * 200000  # staged on the primary, and too large for the intake log
SETTINGS = {"checkpoint_interval_ms": 10}


def syncfs_calls(site, act):
    """Return the calls of the server and its workers from a start to a stop."""
    counts = site.path("counts")
    site.server_environment = {"KNARR_FAULT_COUNT": counts}
    site.start()
    site.in_sync()
    act(site)
    site.in_sync()
    same(site.stop(), 0)
    lines = content_of(counts).decode().splitlines()
    os.remove(counts)
    return sum(int(line.split()[1]) for line in lines if line.startswith("syncfs "))


def trickle(site):
    def change(*words, content=None):
        site.knarr(*words, stdin=content)
        site.in_sync()

    old, new = ROOT + "old/", ROOT + "new/"
    for name, content in ("small", b"1"), ("small", b"2"), ("large", LARGE), ("large", LARGE + b"2"):
        change("write", old + name, "-", content=content)
    change("write", old + "small", "-", "--append", content=b"3")
    change("chmod", "600", old + "large")
    change("cp", old + "large", old + "copy")
    change("mv", old + "small", old + "renamed")
    change("mv", old[:-1], new[:-1])
    change("rm", new + "copy")
    change("rm", "-r", new[:-1])


def only_a_start_calls_syncfs(site):
    """A worker sometimes opens its place twice, so the trickle has several tries."""
    syncfs_calls(site, lambda site: site.write(ROOT + "first", "x"))
    at_rest = syncfs_calls(site, lambda site: None)
    assert any(syncfs_calls(site, trickle) <= at_rest for _ in range(3)), "more than %d calls" % at_rest


def plain(site):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"), keep_days=3)], knarr=SETTINGS)
    only_a_start_calls_syncfs(site)


def encrypted(site):
    configure_encrypted(site, backup("b1", site.path("b1"), keep_days=3), knarr=SETTINGS)
    only_a_start_calls_syncfs(site)


def after_sync_wait(site):
    site.configure(knarr={"backup_flush_delay_ms": 0})
    site.start()
    site.write(ROOT + "first", "x")
    site.in_sync()
    site.write(ROOT + "lone", "text")
    until(lambda: site.status()["state"] == "idle", "the backup has the file")
    site.in_sync()
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("b1/.knarr-intake"), ignore_errors=True)
    shutil.rmtree(site.path("data"))
    site.knarr("recover", "--consistent")
    same(tree(site.path("data/viking/default/resources")), {b"first": b"x", b"lone": b"text"})


if __name__ == "__main__":
    main((
        ("writes, renames and removals call no syncfs, with and without versions", plain),
        ("the same holds with encryption", encrypted),
        ("after knarr wait, a recovery needs no intake log", after_sync_wait),
    ))
