"""Whose files are these?  A place that is not the server's own is neither written nor emptied.

Each story is a row of the tables in docs/reference/ownership.md.
"""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess

import pytest

from support import (MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, files_in, flaky, has, needs_no_worker, needs_private_mounts,
                     replace, tree, until)
from support.disks import Mounted
from support.encryption import configure as encrypt
from support.places import await_down, held, newer_is_set_aside, put_back, start_is_refused
from support.redirects import await_released, extensions, rule

QUICK = {"breaker_max_ms": 200, "quarantine_ms": 500}
READS = {"operations": [{"operation": "read", "priority": 10}, {"operation": "write", "priority": 10}]}


def with_one_write(site, *items):
    site.configure(list(items), knarr=QUICK)
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    assert site.stop() == 0


def marker(site, *parts):
    return content_of(site.path(*parts, ".knarr-place")).decode()


def write_seq(site, name, content):
    """Write a file, wait for the backups, and return the seq."""
    return json.loads(site.write(ROOT + name, content, "--wait", "--json"))["seq"]


def await_marker(site, seq):
    until(lambda: "\nseq %d\n" % seq in marker(site, "b"), "the marker of b has change %d" % seq)


# ---- the primary ------------------------------------------------------------------------------------


def test_a_workspace_that_is_not_there_stops_the_start_and_no_backup_is_emptied(site):
    """The whole workspace is missing, as when its disk is not mounted."""
    needs_no_worker("a start does not wait for workers")
    b = backup("b", site.path("b"), **READS)
    with_one_write(site, b)
    os.rename(site.path("data"), site.path("away"))
    start_is_refused(site, "is new and empty, but backup 'b' has files of a workspace (last used ",
                     "knarr recover\n", "knarr backup accept primary")
    assert tree(site.path("b/default/resources")) == {b"a": b"one"}
    assert os.listdir(site.path("data")) == []
    assert site.logged().count("new_workspace") == 1, "of the first start only"
    os.rmdir(site.path("data"))
    os.rename(site.path("away"), site.path("data"))
    site.start()
    assert site.knarr("read", ROOT + "a") == "one"


def test_a_backup_that_hangs_does_not_hide_the_files_of_the_next_backup(site):
    needs_no_worker("a start does not wait for workers")
    with_one_write(site, flaky("b", site.path("b"), site.steer("b.control", "")), backup("c", site.path("c")))
    shutil.rmtree(site.path("data"))
    site.steer("b.control", "all slow %d" % (TIMEOUT_SECONDS * 1000))
    start_is_refused(site, "is new and empty, but backup 'c' has files")


def test_after_accept_a_new_workspace_starts_beside_old_backups(site):
    needs_no_worker("a start does not wait for workers")
    with_one_write(site, backup("b", site.path("b")))
    shutil.rmtree(site.path("data"))
    start_is_refused(site, "is new and empty")
    assert site.run("backup", "accept", "primary").returncode == 0
    site.start()
    await_down(site, "b", "belongs to the workspace at", "knarr backup accept b")
    assert tree(site.path("b/default/resources")) == {b"a": b"one"}


def test_a_primary_that_is_not_there_stops_the_start(site):
    with_one_write(site, backup("b", site.path("b"), **READS))
    os.rename(site.path("data/viking"), site.path("away"))
    start_is_refused(site, "there is nothing at", "Is the disk mounted?", "knarr recover")
    os.makedirs(site.path("data/viking/lost+found"))
    start_is_refused(site, "there is nothing at")
    shutil.copytree(site.path("away/default"), site.path("data/viking/default"))
    start_is_refused(site, "holds different files than before", "knarr backup accept primary")
    assert site.run("backup", "accept", "primary").returncode == 0
    site.start()
    assert site.knarr("read", ROOT + "a") == "one"
    assert os.path.exists(site.path("data/.knarr.old-1"))


def test_existing_files_on_the_primary_are_imported(site):
    os.makedirs(site.path("data/viking/default/resources"))
    with open(site.path("data/viking/default/resources/old"), "w") as file:
        file.write("old")
    site.configure([backup("b", site.path("b"))])
    site.start()
    has(site.logged(), "took_over", "adopted directories=3 files=1")
    assert site.knarr("read", ROOT + "old") == "old"


def test_a_workspace_without_its_knarr_goes_on_after_a_recovery(site):
    """New changes get seqs that were never used."""
    with_one_write(site, backup("b", site.path("b")))
    site.rebuild_catalog()
    site.start()
    assert write_seq(site, "b", "two") >> 32 == 1
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}


def test_the_files_of_a_backup_are_no_primary(site):
    with_one_write(site, backup("b", site.path("b")))
    shutil.rmtree(site.path("data/viking"))
    shutil.copytree(site.path("b"), site.path("data/viking"))
    start_is_refused(site, "these are the files of backup 'b'", "knarr recover")


def test_a_knarr_that_is_older_than_the_files_stops_the_start(site):
    """The directory .knarr comes from an older copy than the files."""
    b = backup("b", site.path("b"))
    with_one_write(site, b)
    shutil.copytree(site.path("data/.knarr"), site.path("older"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.write(ROOT + "a", "newer", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data/.knarr"))
    os.rename(site.path("older"), site.path("data/.knarr"))
    start_is_refused(site, "older than the files", "knarr recover")
    site.knarr("recover")
    site.start()
    assert site.knarr("read", ROOT + "a") == "newer"
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"newer"}


def test_a_knarr_with_a_read_error_counts_neither_as_old_nor_as_lost(site):
    with_one_write(site, backup("b", site.path("b")))
    for call, name, when in ("open", "journal", "1"), ("stat", "catalog.db", "1+"), ("open", "recovering", "1"):
        site.server_environment = {"KNARR_FAULT": "call=%s path=.knarr/%s when=%s do=EIO" % (call, name, when)}
        start_is_refused(site, ".knarr/%s: Input/output error" % name)
    site.server_environment = {}
    site.start()
    assert site.knarr("read", ROOT + "a") == "one"
    assert "set_aside" not in site.logged() and "catalog_lost" not in site.logged(), site.logged()


def test_files_that_are_older_than_the_journal_stop_the_start(site):
    """The files come from an older copy than .knarr."""
    with_one_write(site, backup("b", site.path("b")))
    shutil.copytree(site.path("data/viking"), site.path("older"))
    site.start()
    site.write(ROOT + "a", "newer", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    os.rename(site.path("older"), site.path("data/viking"))
    start_is_refused(site, "are older than the journal", "knarr recover\n")
    has(site.refused("backup", "accept", "primary"), "knarr recover")
    assert tree(site.path("b/default/resources")) == {b"a": b"newer"}


def with_a_copy_of_the_same_run(site, path):
    """Copies a directory while the server runs.  Then `a` gets newer, and `r` returns.
    Gives the number of the last change."""
    site.configure([backup("b", site.path("b"))], knarr={**QUICK, "checkpoint_interval_ms": 3600000})
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    site.write(ROOT + "r", "one", "--wait")
    site.knarr("rm", ROOT + "r", "--wait")
    with site.frozen():
        subprocess.run(["cp", "-a", site.path(path), site.path("copy")], check=True)
    site.write(ROOT + "a", "newer", "--wait")
    return write_seq(site, "r", "newer")


NEWER = {b"a": b"newer", b"r": b"newer"}


def test_a_knarr_from_earlier_in_the_same_run_stops_the_start(site):
    last_seq = with_a_copy_of_the_same_run(site, "data/.knarr")
    assert site.stop() == 0
    put_back(site, "copy", "data/.knarr")
    start_is_refused(site, "older than the files")
    site.knarr("recover")
    site.start()
    assert write_seq(site, "a", "newer") > last_seq
    site.in_sync()
    assert tree(site.path("data/viking/default/resources")) == NEWER
    assert tree(site.path("b/default/resources")) == NEWER


def test_files_from_earlier_in_the_same_run_stop_the_start(site):
    with_a_copy_of_the_same_run(site, "data/viking")
    assert site.stop() == 0
    put_back(site, "copy", "data/viking")
    start_is_refused(site, "are older than the journal", "knarr recover\n")
    site.knarr("recover")
    site.start()
    site.in_sync()
    assert tree(site.path("data/viking/default/resources")) == NEWER


def test_a_disk_error_while_the_start_writes_the_marker_keeps_no_backup_down(site):
    """The marker is written, but the sync fails. Its state after a power cut is uncertain."""
    with_one_write(site, backup("b", site.path("b")))
    site.server_environment = {"KNARR_FAULT": "call=syncfs path=data/viking when=1 do=EIO"}
    for word in ("newer", "newest"):
        site.start()
        has(site.logged(), "marker_not_written")
        site.write(ROOT + "a", word, "--wait")
        assert site.stop() == 0
    site.server_environment = {}
    assert site.run("backup", "accept", "b").returncode == 0
    site.start()
    site.write(ROOT + "b", "two", "--wait")
    assert tree(site.path("b/default/resources")) == {b"a": b"newest", b"b": b"two"}


def test_starts_that_are_killed_at_the_marker_lose_nothing(site):
    """Each start dies at another step of writing the marker. .knarr and the files still belong together."""
    with_one_write(site, backup("b", site.path("b")))
    for fault in ("when=1 do=kill-after", "when=1 do=kill", "when=2 do=kill", "when=2 do=kill-after"):
        site.server_environment = {"KNARR_FAULT": "call=rename path=viking/.knarr-place " + fault}
        assert site.spawn().wait(TIMEOUT_SECONDS) == -signal.SIGKILL, fault
    site.server_environment = {}
    site.start()
    site.write(ROOT + "b", "two", "--wait")
    assert [name for name in os.listdir(site.path("data")) if ".old-" in name] == []


def test_two_servers_never_serve_one_primary(site):
    """A second workspace has a symbolic link to the primary."""
    site.configure()
    site.start()
    os.makedirs(site.path("other"))
    os.symlink(site.path("data/viking"), site.path("other/viking"))
    conf = content_of(site.path("ov.conf")).decode()
    second = conf.replace(site.path("data"), site.path("other")).replace('"b1"', '"b9"')
    with open(site.path("other.conf"), "w") as file:
        file.write(second)
    done = site.run("--config", site.path("other.conf"), name="knarrd")
    assert done.returncode == 1
    has(done.stderr.decode(), "another server (pid")
    site.write(ROOT + "a", "still served")


# ---- a backup ---------------------------------------------------------------------------------------


def test_an_unmounted_backup_is_down_and_catches_up_when_the_disk_returns(site):
    """An empty mount point stays empty, and the disk is used again as soon as it is there."""
    with_one_write(site, backup("b", site.path("b")), backup("c", site.path("c")))
    os.rename(site.path("b"), site.path("away"))
    os.mkdir(site.path("b"))
    site.start()
    site.write(ROOT + "b", "two")
    await_down(site, "b", "backup 'b' is not found at", "knarr backup accept b")
    has(site.knarr("backup", "prune", "b"), "'b' is down", "backup 'b' is not found at", "from the last scan")
    assert os.listdir(site.path("b")) == []
    os.rmdir(site.path("b"))
    os.rename(site.path("away"), site.path("b"))
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}


def test_a_disk_that_is_replaced_while_the_server_runs_is_found_again(site):
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    with site.frozen():
        shutil.copytree(site.path("b"), site.path("again"))
        shutil.rmtree(site.path("b"))
    site.write(ROOT + "b", "two")
    await_down(site, "b")
    shutil.rmtree(site.path("b"), ignore_errors=True)
    os.rename(site.path("again"), site.path("b"))
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}


def test_a_change_is_not_acknowledged_by_a_disk_that_was_replaced(site):
    """A small awaited change goes to the backup's intake log, through the directory that is already open."""
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    os.rename(site.path("b"), site.path("away"))
    os.mkdir(site.path("b"))
    has(site.refused("write", ROOT + "b", "--content", "two", "--wait", "--timeout", "1"),
        "0 of 1 required backups succeeded")
    await_down(site, "b", "backup 'b' is not found at")
    os.rmdir(site.path("b"))
    os.rename(site.path("away"), site.path("b"))
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}


def test_a_new_disk_is_used_after_accept(site):
    with_one_write(site, backup("b", site.path("b")))
    shutil.rmtree(site.path("b"))
    assert site.run("backup", "accept", "b").returncode == 0
    site.start()
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"one"}


def test_a_running_server_uses_a_new_disk_after_accept(site):
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    os.rename(site.path("b"), site.path("old"))
    os.mkdir(site.path("b"))
    site.write(ROOT + "b", "two")
    await_down(site, "b", "backup 'b' is not found at", "knarr backup accept b")
    site.knarr("backup", "accept", "b")
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}
    has(site.refused("backup", "accept", "nobody"), "the configuration has no backup 'nobody'")
    assert content_of(site.path("old/default/resources/a")) == b"one"


@pytest.mark.parametrize("is_served", [True, False])
def test_accept_asks_before_it_moves_a_backup_from_its_own_disk_to_the_primarys(site, is_served):
    needs_private_mounts()
    needs_no_worker("the server does not see a worker's disks")
    Mounted(site, "usb", 16 * MIB)
    site.configure([backup("b", site.path("usb/knarr"))], knarr=QUICK)
    site.start()
    site.write("a", "one", "--wait")
    subprocess.run(["umount", "--lazy", site.path("usb")], check=True)
    if not is_served:
        site.stop(signal.SIGKILL)
    for _ in range(2):
        has(site.refused("backup", "accept", "b"), "is on the primary's disk", "mount it", "give up", "knarr backup accept b --yes")
    assert os.listdir(site.path("usb")) == []
    has(site.run("backup", "accept", "b", "--yes").stderr.decode(), "warning", "is on the primary's disk")
    if not is_served:
        site.start()
    site.in_sync()
    assert tree(site.path("usb/knarr/default/resources")) == {b"a": b"one"}
    os.rename(site.path("usb/knarr"), site.path("old"))
    site.knarr("backup", "accept", "b")  # it is on that disk already


def test_accept_remembers_through_a_crash_that_a_backup_is_on_the_primarys_disk(site):
    needs_no_worker("the server does not see a worker's disks")
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    for how in signal.SIGTERM, signal.SIGKILL:
        site.start()
        site.knarr("wait")
        site.stop(how)
        shutil.rmtree(site.path("b"))
        site.knarr("backup", "accept", "b")


def test_the_question_about_the_primarys_disk_names_the_redirected_files_that_yes_gives_up(site):
    needs_private_mounts()
    needs_no_worker("the server does not see a worker's disks")
    Mounted(site, "usb", 16 * MIB)
    site.configure([backup("b", site.path("usb/knarr"))], agfs={"redirects": [rule(extensions("zip"), "b")]})
    site.start()
    site.write("a.zip", "only there", "--wait")
    await_released(site, "a.zip")
    subprocess.run(["umount", "--lazy", site.path("usb")], check=True)
    has(site.refused("backup", "accept", "b"), "1 redirected file", "a.zip", "on the primary's disk")
    assert os.listdir(site.path("usb")) == []


def leaves_out(site, count, *names):
    until(lambda: site.status("b")["left_out"] == count, "%d files are left out" % count)
    has(site.knarr("status", ROOT + "old"), 'older files were left out: "history": false',
        'b: excluded by "history": false')
    site.in_sync()
    assert sorted(files_in(site.path("b/default/resources"))) == sorted(names)


def test_a_running_server_compares_a_healthy_backup_after_accept(site):
    """The backup is healthy, and holds the lock of its directory."""
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    for name in ("a", "b"):
        site.write(ROOT + name, "one", "--wait")
    site.in_sync()
    identity = marker(site, "b").split("\n")[0]
    os.remove(site.path("data/viking/default/resources/a"))
    os.remove(site.path("b/default/resources/b"))
    site.knarr("backup", "accept", "b")
    until(lambda: site.status("b")["missing"] == 1, "the backup is compared")
    site.in_sync()
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"one"}
    assert marker(site, "b").split("\n")[0] == identity


def test_a_running_server_accepts_a_full_backup_whose_marker_is_from_the_last_run(site):
    """The backup holds the lock, but its marker does not show that. Just after a start, the same is true of any backup."""
    needs_no_worker("the server takes no lock there")
    with_one_write(site, flaky("b", site.path("b"), site.steer("b.control", "")))
    before = marker(site, "b")
    site.steer("b.control", "change fail retry no_space")
    site.start()
    site.in_sync()
    os.remove(site.path("data/viking/default/resources/a"))
    site.knarr("backup", "accept", "b")
    assert marker(site, "b") == before
    site.steer("b.control", "")
    until(lambda: site.status("b")["missing"] == 1, "the backup is compared")


def test_a_backup_that_another_server_has_open_is_not_accepted(site):
    needs_no_worker("the server takes no lock there")
    with_one_write(site, backup("b", site.path("b")))
    of_another_run = re.sub(r"(?m)^life \w+", "life 1", marker(site, "b"))
    replace(site.path("b/.knarr-place"), of_another_run)
    directory = os.open(site.path("b"), os.O_RDONLY)
    fcntl.flock(directory, fcntl.LOCK_EX)
    site.start()
    has(site.refused("backup", "accept", "b"), "still writes to")
    os.close(directory)
    site.knarr("backup", "accept", "b")
    site.in_sync()


def test_a_backup_without_history_skips_and_counts_older_files(site):
    """This holds for a new backup, for a replaced disk, and after a restart."""
    site.configure([])
    site.start()
    for name in ("old", "older"):
        site.write(ROOT + name, "x")
    assert site.stop() == 0
    site.configure([backup("b", site.path("b"), history=False)], knarr=QUICK)
    site.start()
    site.write(ROOT + "new", "x", "--wait")
    leaves_out(site, 2, "new")
    has(site.knarr("status", ROOT + "new"), "b: in sync")
    os.rename(site.path("b"), site.path("first"))
    os.mkdir(site.path("b"))
    site.knarr("backup", "accept", "b")
    leaves_out(site, 3)
    site.write(ROOT + "newer", "x", "--wait")
    assert site.stop() == 0
    site.start()
    leaves_out(site, 3, "newer")
    assert site.stop() == 0
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    site.in_sync()
    assert site.status("b")["left_out"] == 0
    assert len(files_in(site.path("b/default/resources"))) == 4


def test_a_new_backup_counts_the_older_files_and_their_directories(site):
    site.configure([])
    site.start()
    site.write(ROOT + "old", "x")
    assert site.stop() == 0
    control = site.steer("b.control", "put slow %d path=old" % (TIMEOUT_SECONDS * 1000))  # a failure would end the fill
    site.configure([flaky("b", site.path("b"), control)], knarr=QUICK)
    site.start()
    until(lambda: "of 3 older files and directories are left" in site.knarr("status"), "all are counted")
    site.steer("b.control", "")


def test_files_that_are_not_knarrs_are_left_alone(site):
    os.makedirs(site.path("b/2019"))
    with open(site.path("b/2019/a.jpg"), "w") as file:
        file.write("mine")
    site.configure([backup("b", site.path("b"), **READS)])
    site.start()
    site.write(ROOT + "a", "one")
    await_down(site, "b", "that knarr did not write", "Choose an empty directory")
    assert tree(site.path("b")) == {b"2019": None, b"2019/a.jpg": b"mine"}


def test_foreign_files_are_never_held_or_pruned(site):
    """After `accept`, the backup shares the directory with foreign files."""
    os.makedirs(site.path("b/album/empty"))
    os.mkdir(site.path("b/zoo"))
    for name in ("1.jpg", "album/2.jpg", "zoo/3.jpg"):
        with open(site.path("b", name), "w") as file:
            file.write("mine")
    theirs = tree(site.path("b"))
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    site.write(ROOT + "a", "one")
    await_down(site, "b", "that knarr did not write")
    for when in ("without our account", "beside our account"):
        site.knarr("backup", "accept", "b")
        site.in_sync()
        assert site.status("b")["unknown"] == 0, when
    has(site.knarr("backup", "prune", "b", "--yes"), "0 files were removed")
    site.in_sync()
    assert tree(site.path("b")) == {**theirs, **tree(site.path("data/viking"))}


def test_a_mirror_that_another_program_made_is_reused(site):
    """As rclone or rsync made it, before knarr was there."""
    os.makedirs(site.path("data/viking/default/resources"))
    with open(site.path("data/viking/default/resources/a"), "w") as file:
        file.write("one")
    shutil.copytree(site.path("data/viking"), site.path("b"))
    with open(site.path("b/default/resources/only"), "w") as file:
        file.write("here")
    site.configure([backup("b", site.path("b"))])
    site.start()
    until(lambda: "backup_filled backup=b" in site.logged(), "the log says so")
    has(site.logged(), " sent_bytes=0 failed=0 unknown=1 missing=0")
    site.write(ROOT + "b", "two", "--wait")
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two", b"only": b"here"}


def edit(path, content):
    """Overwrite the file as another program does: the file gets a later time."""
    later_ns = os.stat(path).st_mtime_ns + 5 * 10**9
    with open(path, "wb") as file:
        file.write(content)
    os.utime(path, ns=(later_ns, later_ns))


def test_a_newer_version_in_a_mirror_is_set_aside_listed_and_pruned(site):
    """Differing copies are set aside, a newer file beside its path. A name that is too long for the suffix is
    shortened."""
    large = os.urandom(3 << 20)
    files = {"longer": b"one", "large": large + b"1", "touched": large, "older": b"one", "n" * 250: b"one"}
    os.makedirs(site.path("data/viking/default/resources"))
    for name, content in files.items():
        with open(site.path("data/viking/default/resources", name), "wb") as file:
            file.write(content)
    shutil.copytree(site.path("data/viking"), site.path("b"))
    for name, content in ("longer", b"newer"), ("large", large + b"2"), ("touched", large), ("n" * 250, b"two"):
        edit(site.path("b/default/resources", name), content)
    edit(site.path("data/viking/default/resources/older"), b"two")
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    site.in_sync()
    older, *aside = held(site, "b")
    assert content_of(site.path("b") + older) == b"one"
    assert [content_of(site.path("b/default/resources", uri[len(ROOT):])) for uri in aside] == [large + b"2", b"newer", b"two"]
    has(site.logged(), "version_set_aside place=b", aside[1][len(ROOT):])
    assert site.stop() == 0
    site.start()
    assert held(site, "b") == [older, *aside]
    site.in_sync()
    has(site.knarr("backup", "prune", "b", "--yes"), "4 files were removed")
    site.in_sync()
    assert tree(site.path("b")) == tree(site.path("data/viking"))


def test_accept_sets_a_newer_version_aside_also_an_encrypted_one_and_restore_brings_it_back(site):
    encrypt(site)
    newer_is_set_aside(site, "plain", "sealed")


def test_an_append_to_a_file_that_vanished_from_the_primary_does_not_replace_the_last_copy(site):
    with_one_write(site, backup("b", site.path("b")))
    os.remove(site.path("data/viking/default/resources/a"))
    site.start()
    os.rename(site.path("b/default/resources/a"), site.path("a"))
    for content in "more", "more" * 20000:
        has(site.refused("write", ROOT + "a", "--content", content, "--append"), "damaged or lost")
    os.rename(site.path("a"), site.path("b/default/resources/a"))
    site.write(ROOT + "a", "more", "--append", "--wait")
    assert content_of(site.path("b/default/resources/a")) == b"onemore"
    site.knarr("rm", ROOT + "a")
    site.write(ROOT + "a", "anew", "--append", "--wait")


def test_a_renamed_backup_keeps_its_place(site):
    with_one_write(site, backup("old", site.path("b")))
    site.configure([backup("new", site.path("b"))])
    site.start()
    site.write(ROOT + "b", "two", "--wait")
    assert tree(site.path("b/default/resources")) == {b"a": b"one", b"b": b"two"}
    has(site.logged(), "backup 'old' is called 'new' now")


def test_two_backups_with_swapped_places_are_down(site):
    both = [backup("b1", site.path("p1")), backup("b2", site.path("p2"))]
    with_one_write(site, *both)
    site.configure([backup("b1", site.path("p2")), backup("b2", site.path("p1"))])
    site.start()
    await_down(site, "b1", "belongs to backup 'b2'")
    await_down(site, "b2", "belongs to backup 'b1'")


def test_a_primary_that_was_set_back_leaves_a_newer_backup_alone(site):
    """The whole workspace comes from yesterday's snapshot."""
    with_one_write(site, backup("b", site.path("b"), **READS))
    shutil.copytree(site.path("data"), site.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.write(ROOT + "a", "newer", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))
    site.start()
    await_down(site, "b", "it was set back", "knarr recover --from b", "knarr backup accept b")
    assert site.knarr("read", ROOT + "a") == "one"
    site.write(ROOT + "c", "three")
    assert tree(site.path("b/default/resources")) == {b"a": b"newer"}
    assert site.stop() == 0
    site.start()
    await_down(site, "b", "another server wrote to 'b'")


def test_a_rollback_to_a_snapshot_of_a_running_server_is_detected(site):
    """The snapshot was taken while the server ran, so only the highest seq differs."""
    site.configure([backup("b", site.path("b"))])
    site.start()
    site.write(ROOT + "a", "one", "--wait")
    with site.frozen():
        shutil.copytree(site.path("data"), site.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    site.write(ROOT + "a", "newer", "--wait")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))
    site.start()
    await_down(site, "b", "it was set back")
    assert tree(site.path("b/default/resources")) == {b"a": b"newer"}


def test_a_rollback_to_a_snapshot_is_detected_after_a_crash(site):
    """The marker of the backup gets the last change without a stop, and without a further change."""
    await_marker(site, with_a_copy_of_the_same_run(site, "data"))
    site.stop(signal.SIGKILL)
    put_back(site, "copy", "data")
    site.start()
    await_down(site, "b", "it was set back")
    assert tree(site.path("b/default/resources")) == NEWER


def test_a_backup_that_was_set_back_goes_on_from_its_own_cursor(site):
    with_one_write(site, backup("b", site.path("b")))
    shutil.copytree(site.path("b"), site.path("copy"))
    site.start()
    await_marker(site, write_seq(site, "a", "newer"))
    site.write(ROOT + "r", "newer", "--wait")
    assert site.stop() == 0
    put_back(site, "copy", "b")
    site.start()
    site.in_sync()
    assert tree(site.path("b/default/resources")) == NEWER


def test_a_backup_that_another_server_took_while_open_is_down(site):
    """The directory stays the same, so only the marker shows the other owner."""
    site.configure([backup("b", site.path("b"))], knarr=QUICK)
    site.start()
    await_marker(site, write_seq(site, "a", "one"))
    foreign = "1" * 36 + "\nworkspace another\nrole backup b\n"
    replace(site.path("b/.knarr-place"), foreign)
    site.write(ROOT + "b", "two")
    await_down(site, "b", "belongs to the workspace at")
    assert marker(site, "b") == foreign


def test_without_a_catalog_an_empty_mount_point_is_no_new_backup(site):
    """An empty mount point is no new backup."""
    with_one_write(site, backup("b", site.path("b")), backup("c", site.path("c")))
    os.rename(site.path("b"), site.path("away"))
    os.mkdir(site.path("b"))
    has(site.rebuild_catalog(code=1), "backup 'b' was not seen")
    site.start()
    await_down(site, "b", "backup 'b' is not found at")
    assert site.stop() == 0
    assert os.listdir(site.path("b")) == []
    put_back(site, "away", "b")
    site.start()
    site.in_sync()


def test_a_backup_of_another_workspace_is_left_alone(site):
    with_one_write(site, backup("b", site.path("b")))
    os.rename(site.path("data"), site.path("first"))
    os.makedirs(site.path("data/viking/default/resources"))
    with open(site.path("data/viking/default/resources/mine"), "w") as file:
        file.write("mine")
    site.start()
    await_down(site, "b", "belongs to the workspace at", "knarr backup accept b")
    assert tree(site.path("b/default/resources")) == {b"a": b"one"}


def unmounted_during_the_open(site, has_mount_point):
    """The disk goes after the check of its marker, and before the backup opens the disk for changes."""
    needs_no_worker("the story freezes the server")
    with_one_write(site, backup("b1", site.path("b1")))
    site.server_environment = {"KNARR_FAULT": "call=rename path=/b1/.knarr-place when=1 do=freeze"}
    server = site.spawn()
    until(lambda: os.waitid(os.P_PID, server.pid, os.WSTOPPED | os.WNOHANG), "the backup writes its marker")
    os.rename(site.path("b1"), site.path("unmounted"))
    if has_mount_point:
        os.mkdir(site.path("b1"))
    server.send_signal(signal.SIGCONT)
    has(server.stdout.readline(), b"ready")
    site.write(ROOT + "b", "two")
    await_down(site, "b1", "Is the disk mounted?")
    assert os.path.exists(site.path("b1")) == has_mount_point
    assert not has_mount_point or not os.listdir(site.path("b1"))


def test_a_disk_that_goes_during_the_open_gets_no_new_directory(site):
    unmounted_during_the_open(site, False)


def test_a_disk_that_goes_during_the_open_leaves_its_mount_point_empty(site):
    unmounted_during_the_open(site, True)


def test_a_crash_soon_after_the_first_open_does_not_make_a_backup_new_again(site):
    """The server dies as soon as it has stored anything on a new backup. By then it must know the disk."""
    needs_no_worker("the story kills the server at a fault point")
    site.configure(knarr={**QUICK, "checkpoint_interval_ms": 3600000})
    site.server_environment = {"KNARR_FAULT": "call=mkdir path=/b1/.knarr-manifest when=1 do=kill"}
    # Delay each new segment, and so the checkpoint that saves the id of the disk. Otherwise that would often come first by chance.
    site.wrapper = ["strace", "-Dfo", site.path("calls"), "-P", site.path("data/.knarr/journal"), "-e", "inject=fsync:delay_enter=3s"]
    assert site.spawn().wait(TIMEOUT_SECONDS) == -signal.SIGKILL
    site.server_environment, site.wrapper = {}, []
    os.rename(site.path("b1"), site.path("unmounted"))
    site.start()
    await_down(site, "b1", "Is the disk mounted?")
