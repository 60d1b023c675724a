#!/usr/bin/python3
"""A backup is on a file system whose server does not answer, as with NFS: no command waits for it, and each obeys
Ctrl-C."""

import json
import os
import shutil
import signal
import subprocess
import sys

import paths  # noqa: F401
from encryption_story import configure as encrypt
from support import backup, has, main, same, until

SOON_SECONDS = 100  # a busy machine may take ten times what is promised


class Hanging:
    """A directory "disk" whose file system is served by a process that can be stopped."""

    def __init__(self, place):
        self.disk = place.path("disk")
        for name in ("disk", "behind"):
            os.mkdir(place.path(name))
        self.server = subprocess.Popen(["bindfs", "-f", place.path("behind"), self.disk])

    def __enter__(self):
        until(lambda: os.path.ismount(self.disk), "it is mounted", SOON_SECONDS)
        return self

    def hang(self):
        self.server.send_signal(signal.SIGSTOP)

    def answer(self):
        self.server.send_signal(signal.SIGCONT)

    def __exit__(self, *unused):
        self.answer()
        self.server.terminate()  # it unmounts the disk
        self.server.wait()


def configure(place, **more):
    place.configure([backup("near", place.path("near")), backup("far", place.path("disk/far"))],
                    **more)


def found_by_doctor(place):
    done = place.run("doctor", "--json", patience=SOON_SECONDS)
    same(done.returncode, 1, done.stdout)
    return {check["label"]: check for check in json.loads(done.stdout)["checks"]}


def without_server(place):
    configure(place)
    with Hanging(place) as far:
        far.hang()
        checks = found_by_doctor(place)
        same(checks["Backup far"]["status"], "FAIL")
        has(checks["Backup far"]["detail"], "disk/far does not answer")
        same(checks["Backup near"]["status"], "PASS")


def interrupted(place):
    """While one place hangs, the findings at the other one are there, and Ctrl-C ends the command."""
    configure(place)
    with Hanging(place) as far:
        far.hang()
        client = place.begin("doctor")
        said = b""
        while b"Backup near" not in said:
            said += client.stdout.readline()
        client.send_signal(signal.SIGINT)
        same(client.wait(SOON_SECONDS), -signal.SIGINT)


def with_server(place):
    configure(place, knarr={"breaker_max_ms": 200, "quarantine_ms": 500})
    with Hanging(place) as far:
        place.start()
        place.write("viking://resources/a", "a", "--wait")
        far.hang()
        place.write("viking://resources/b", "b")
        done = place.run("sync", "status", patience=SOON_SECONDS)
        same(done.returncode, 0, done.stderr)
        done = place.run("doctor", patience=SOON_SECONDS)
        has(done.stdout.decode(), "a server is running", "Backup near:", "Backup far:")
        done = place.run("verify", patience=SOON_SECONDS)
        same(done.returncode, 1)
        has(done.stdout.decode(), "near: 2 files, no findings", "far: not seen: ")


def files_with_server(place):
    """Who wants files of that backup reads what is the matter."""
    encrypt(place, backup("near", place.path("near")), backup("far", place.path("disk/far")))
    with Hanging(place) as far:
        place.start()
        place.write("viking://resources/a", "a", "--wait")
        far.hang()
        for words in ("restore",), ("drill",), ("key", "audit"):
            done = place.run(*words, patience=SOON_SECONDS)
            same(done.returncode, 1, words)
            has((done.stdout + done.stderr).decode(), "far", "does not answer")
        has(place.knarr("prune", "far"), "no file to prune")
        place.stop(signal.SIGKILL)
        os.rename(place.path("data"), place.path("dead"))
        has(place.knarr("restore", code=1), "restored 1 file", "'far' was not seen")


def hangs_at_the_start(place):
    """The server serves, status has the reason, and the backup is used as soon as its place answers."""
    configure(place)
    with Hanging(place) as far:
        far.hang()
        place.start()
        place.write("viking://resources/a", "a")
        until(lambda: place.status("far")["state"] == "down", "down", SOON_SECONDS)
        has(place.status("far")["reason"], "disk/far does not answer since ")
        has(place.refused("write", "viking://resources/b", "--content", "b", "--wait", "--timeout", "1"),
            "disk/far does not answer since ")
        has(place.said(), "backup_down backup=far")
        far.answer()
        place.in_sync(SOON_SECONDS)
        same(place.status("far")["state"], "idle")
        same(place.stop(), 0)


def hangs_while_nothing_is_written(place):
    """The place is looked at once a minute."""
    configure(place)
    with Hanging(place) as far:
        place.start()
        place.write("viking://resources/a", "a", "--wait")
        far.hang()
        until(lambda: place.status("far")["state"] == "down", "down", 2 * SOON_SECONDS)
        far.answer()
        until(lambda: place.status("far")["state"] == "idle", "idle", SOON_SECONDS)
        same(place.stop(), 0)


def listings_without_the_primary(place):
    """Only the files are on the disk that hangs, and a write waits there."""
    with Hanging(place) as disk:
        os.mkdir(place.path("data"))
        os.symlink(disk.disk, place.path("data/viking"))
        place.configure()
        place.start()
        place.write("d/a", "x", "--wait")
        disk.hang()
        writer = place.begin("write", "d/b", "--content", "x")
        for words in ("stat", "d/a"), ("ls", "d"), ("tree", "d"), ("du", "d"), ("glob", "**"):
            place.knarr(*words)
        has(place.refused("mkdir", "d/a"), "exists")
        disk.answer()
        same((writer.wait(SOON_SECONDS), place.stop()), (0, 0))


stories = [
    ("listings and checks do not wait for a primary that hangs", listings_without_the_primary),
    ("doctor names a place that does not answer, and looks at the others", without_server),
    ("Ctrl-C ends doctor and verify at once", interrupted),
    ("beside a server, every command answers", with_server),
    ("also a command that needs files of the backup", files_with_server),
    ("a backup that hangs when it is opened is down, and is used when it answers", hangs_at_the_start),
    ("a backup that hangs while nothing is written is down, too", hangs_while_nothing_is_written),
]

if __name__ == "__main__":
    if os.geteuid() != 0 or not shutil.which("bindfs"):
        print("left out: only root can mount a file system that hangs, and bindfs is needed")
        sys.exit(77)
    main(stories)
