"""A trickle of changes leaves the unwritten data of other programs alone: only a start calls syncfs."""

import os
import shutil
import signal

from support import ROOT, backup, content_of, tree, until
from support.encryption import configure as configure_encrypted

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
    assert site.stop() == 0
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


def test_writes_renames_and_removals_call_no_syncfs_with_and_without_versions(site):
    site.configure([backup("b1", site.path("b1")), backup("b2", site.path("b2"), keep_days=3)], knarr=SETTINGS)
    only_a_start_calls_syncfs(site)


def test_encrypted_changes_leave_the_data_of_other_programs_alone(site):
    configure_encrypted(site, backup("b1", site.path("b1"), keep_days=3), knarr=SETTINGS)
    only_a_start_calls_syncfs(site)


def test_after_knarr_wait_a_recovery_needs_no_intake_log(site):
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
    assert tree(site.path("data/viking/default/resources")) == {b"first": b"x", b"lone": b"text"}
