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

    def __init__(self, site, *options):
        self.disk = site.path("disk")
        for name in ("disk", "behind"):
            os.mkdir(site.path(name))
        self.server = subprocess.Popen(["bindfs", "-f", *options, site.path("behind"), self.disk])

    def __enter__(self):
        until(lambda: os.path.ismount(self.disk), "the disk is mounted", SOON_SECONDS)
        return self

    def hang(self):
        self.server.send_signal(signal.SIGSTOP)

    def answer(self):
        self.server.send_signal(signal.SIGCONT)

    def __exit__(self, *unused):
        self.answer()
        subprocess.run(["umount", "--lazy", self.disk])  # bindfs can miss a signal
        self.server.terminate()
        self.server.wait()


def configure(site, **more):
    site.configure([backup("near", site.path("near")), backup("far", site.path("disk/far"))],
                   **more)


def found_by_doctor(site):
    done = site.run("doctor", "--json", timeout=SOON_SECONDS)
    same(done.returncode, 1, done.stdout)
    return {check["label"]: check for check in json.loads(done.stdout)["checks"]}


def without_server(site):
    configure(site)
    with Hanging(site) as far:
        far.hang()
        checks = found_by_doctor(site)
        same(checks["Backup far"]["status"], "FAIL")
        has(checks["Backup far"]["detail"], "disk/far does not answer")
        same(checks["Backup near"]["status"], "PASS")


def interrupted(site):
    """Doctor prints the results of the other place meanwhile."""
    configure(site)
    with Hanging(site) as far:
        far.hang()
        client = site.start_client("doctor")
        output = b""
        while b"Backup near" not in output:
            output += client.stdout.readline()
        client.send_signal(signal.SIGINT)
        same(client.wait(SOON_SECONDS), -signal.SIGINT)


def with_server(site):
    configure(site, knarr={"breaker_max_ms": 200, "quarantine_ms": 500})
    with Hanging(site) as far:
        site.start()
        site.write("viking://resources/a", "a", "--wait")
        far.hang()
        site.write("viking://resources/b", "b")
        done = site.run("status", timeout=SOON_SECONDS)
        same(done.returncode, 0, done.stderr)
        done = site.run("doctor", timeout=SOON_SECONDS)
        has(done.stdout.decode(), "a server is running", "Backup near:", "Backup far:")
        done = site.run("verify", timeout=SOON_SECONDS)
        same(done.returncode, 1)
        has(done.stdout.decode(), "near: 2 files, no findings", "far: not seen: ")


def files_with_server(site):
    encrypt(site, backup("near", site.path("near")), backup("far", site.path("disk/far")))
    with Hanging(site) as far:
        site.start()
        site.write("viking://resources/a", "a", "--wait")
        far.hang()
        for words in ("verify", "--repair"), ("drill",), ("key", "audit"):
            done = site.run(*words, timeout=SOON_SECONDS)
            same(done.returncode, 1, words)
            has((done.stdout + done.stderr).decode(), "far", "not answer")  # "has not answered" once the backup is down
        has(site.knarr("backup", "prune", "far"), "nothing to prune")
        site.servers[-1].kill()
        far.answer()  # a call that the file system has already taken outlives kill -9
        site.stop(signal.SIGKILL)
        far.hang()
        os.rename(site.path("data"), site.path("dead"))
        has(site.knarr("recover", code=1), "recovered 1 file", "'far' was not seen")


def hangs_at_the_start(site):
    """The server serves, status has the reason, and the backup is used as soon as its place answers."""
    configure(site)
    with Hanging(site) as far:
        far.hang()
        site.start()
        site.write("viking://resources/a", "a")
        until(lambda: site.status("far")["state"] == "down", "down", SOON_SECONDS)
        has(site.status("far")["reason"], "disk/far has not answered for ")
        has(site.refused("write", "viking://resources/b", "--content", "b", "--wait", "--timeout", "1"),
            "disk/far has not answered for ")
        has(site.logged(), "backup_down backup=far")
        far.answer()
        site.in_sync(SOON_SECONDS)
        same(site.status("far")["state"], "idle")
        same(site.stop(), 0)


def hangs_while_nothing_is_written(site):
    """The server probes the place once a minute."""
    configure(site)
    with Hanging(site) as far:
        site.start()
        site.write("viking://resources/a", "a", "--wait")
        far.hang()
        until(lambda: site.status("far")["state"] == "down", "down", 2 * SOON_SECONDS)
        far.answer()
        until(lambda: site.status("far")["state"] == "idle", "idle", SOON_SECONDS)
        same(site.stop(), 0)


def listings_without_the_primary(site):
    """Only the files are on the disk that hangs, and a write waits there."""
    with Hanging(site) as disk:
        os.mkdir(site.path("data"))
        os.symlink(disk.disk, site.path("data/viking"))
        site.configure()
        site.start()
        site.write("d/a", "x", "--wait")
        disk.hang()
        writer = site.start_client("write", "d/b", "--content", "x")
        for words in ("stat", "d/a"), ("ls", "d"), ("tree", "d"), ("du", "d"), ("glob", "**"):
            site.knarr(*words)
        has(site.refused("mkdir", "d/a"), "exists")
        disk.answer()
        same((writer.wait(SOON_SECONDS), site.stop()), (0, 0))


stories = [
    ("listings and checks do not wait for a primary that hangs", listings_without_the_primary),
    ("doctor names a place that does not answer, and checks the other places", without_server),
    ("Ctrl-C ends doctor while a place hangs", interrupted),
    ("with a server, status, doctor and verify answer while a backup hangs", with_server),
    ("a command that needs the files of a hanging backup fails with the reason", files_with_server),
    ("a backup that hangs when it is opened is down, and is used when it answers", hangs_at_the_start),
    ("a backup that hangs while nothing is written is down, too", hangs_while_nothing_is_written),
]

if __name__ == "__main__":
    if os.geteuid() != 0 or not shutil.which("bindfs"):
        print("left out: only root can mount a file system that hangs, and bindfs is needed")
        sys.exit(77)
    main(stories)
