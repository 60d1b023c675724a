"""A backup is on a file system whose server does not answer, as with NFS: no command waits for it, and each obeys
Ctrl-C."""

import json
import os
import shutil
import signal

import pytest

from support import backup, has, until
from support.disks import SOON_SECONDS, Hanging
from support.encryption import configure as encrypt

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("bindfs"),
                                reason="a file system that hangs needs root and bindfs")


def configure(site, **more):
    site.configure([backup("near", site.path("near")), backup("far", site.path("disk/far"))],
                   **more)


def found_by_doctor(site):
    done = site.run("doctor", "--json", timeout=SOON_SECONDS)
    assert done.returncode == 1, done.stdout
    return {check["label"]: check for check in json.loads(done.stdout)["checks"]}


def test_doctor_names_a_place_that_does_not_answer_and_checks_the_other_places(site):
    configure(site)
    with Hanging(site) as far:
        far.hang()
        checks = found_by_doctor(site)
        assert checks["Backup far"]["status"] == "FAIL"
        has(checks["Backup far"]["detail"], "disk/far does not answer")
        assert checks["Backup near"]["status"] == "PASS"


def test_ctrl_c_ends_doctor_while_a_place_hangs(site):
    """Doctor prints the results of the other place meanwhile."""
    configure(site)
    with Hanging(site) as far:
        far.hang()
        client = site.start_client("doctor")
        output = b""
        while b"Backup near" not in output:
            output += client.stdout.readline()
        client.send_signal(signal.SIGINT)
        assert client.wait(SOON_SECONDS) == -signal.SIGINT


def test_with_a_server_status_doctor_and_verify_answer_while_a_backup_hangs(site):
    configure(site, knarr={"breaker_max_ms": 200, "quarantine_ms": 500})
    with Hanging(site) as far:
        site.start()
        site.write("viking://resources/a", "a", "--wait")
        far.hang()
        site.write("viking://resources/b", "b")
        done = site.run("status", timeout=SOON_SECONDS)
        assert done.returncode == 0, done.stderr
        done = site.run("doctor", timeout=SOON_SECONDS)
        has(done.stdout.decode(), "a server is running", "Backup near:", "Backup far:")
        done = site.run("verify", timeout=SOON_SECONDS)
        assert done.returncode == 1
        has(done.stdout.decode(), "near: 2 files, no findings", "far: not seen: ")


def test_a_command_that_needs_the_files_of_a_hanging_backup_fails_with_the_reason(site):
    encrypt(site, backup("near", site.path("near")), backup("far", site.path("disk/far")))
    with Hanging(site) as far:
        site.start()
        site.write("viking://resources/a", "a", "--wait")
        far.hang()
        for words in ("verify", "--repair"), ("drill",), ("key", "audit"):
            done = site.run(*words, timeout=SOON_SECONDS)
            assert done.returncode == 1, words
            has((done.stdout + done.stderr).decode(), "far", "not answer")  # "has not answered" once the backup is down
        has(site.knarr("backup", "prune", "far"), "nothing to prune")
        site.servers[-1].kill()
        far.answer()  # a call that the file system has already taken outlives kill -9
        site.stop(signal.SIGKILL)
        far.hang()
        os.rename(site.path("data"), site.path("dead"))
        has(site.knarr("recover", code=1), "recovered 1 file", "'far' was not seen")


def test_a_backup_that_hangs_when_it_is_opened_is_down_and_is_used_when_it_answers(site):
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
        assert site.status("far")["state"] == "idle"
        assert site.stop() == 0


def test_a_backup_that_hangs_while_nothing_is_written_is_down_too(site):
    """The server probes the place once a minute."""
    configure(site)
    with Hanging(site) as far:
        site.start()
        site.write("viking://resources/a", "a", "--wait")
        far.hang()
        until(lambda: site.status("far")["state"] == "down", "down", 2 * SOON_SECONDS)
        far.answer()
        until(lambda: site.status("far")["state"] == "idle", "idle", SOON_SECONDS)
        assert site.stop() == 0


def test_listings_and_checks_do_not_wait_for_a_primary_that_hangs(site):
    """Only the files are on the disk that hangs, and a write waits there."""
    with Hanging(site) as disk:
        os.mkdir(site.path("data"))
        os.symlink(disk.disk, site.path("data/viking"))
        site.configure()
        site.start()
        site.write("d/a", "x", "--wait")
        disk.hang()
        writer = site.start_client("write", "d/b", "--content", "x")
        for words in ("ls", "d"), ("tree", "d"), ("du", "d"), ("glob", "**"), ("stat", "d/a"):
            site.knarr(*words)
        has(site.refused("mkdir", "d/a"), "exists")
        disk.answer()
        assert (writer.wait(SOON_SECONDS), site.stop()) == (0, 0)
