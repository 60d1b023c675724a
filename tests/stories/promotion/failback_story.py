"""Failback: a place returns after a loss, with answered writes that the new primary lacks. The advice must lose none of them."""

import fcntl
import os
import re
import shutil
import signal
import subprocess

import pytest

from support import backup, content_of, encryption, has, replace, until
from support.expect import needs_no_worker
from support.health import codes, disk, ends_ok, expect, follow
from support.places import start_is_refused
from support.promotion import is_healthy, stored
from support.workers import Worker

LONG = "é" * 127


def configure(site, *items):
    encryption.configure(site, *items, on=site.is_encrypted)


def begin(site, *names, is_encrypted=False):
    """Write these files to the backups "b" and "c", which then begin to lag."""
    site.is_encrypted = is_encrypted
    configure(site, disk(site, "b"), disk(site, "c"))
    site.start()
    for name in "same", *names:
        site.write(name, "replicated")
    site.in_sync()
    for name in "b", "c":
        site.knarr("backup", "pause", name)


def lose_primary(site, with_catalog=True):
    """The primary's files go to "home". A clean stop leaves nothing in the journal."""
    assert site.stop() == 0
    os.rename(site.path("data/viking"), site.path("home"))
    if with_catalog:
        shutil.rmtree(site.path("data"))


def recover(site):
    lose_primary(site)
    site.knarr("recover")
    site.start()
    site.in_sync()


def bring_back(site, **more):
    configure(site, disk(site, "b"), disk(site, "c"), disk(site, "home", **more))
    site.knarr("config", "reload")
    accept(site)


def accept(site):
    until(lambda: "knarr backup accept home" in site.knarr("status"), "the advice to accept the disk")
    site.knarr("backup", "accept", "home")


def rescue(site, count):
    """Follow the advice, after a prune that must spare the files. Returns {name without its suffix: content}."""
    remedy = expect(site, "files_unreplicated", "home", ": %d file" % count)
    site.knarr("backup", "prune", "home", "--yes")
    follow(site, remedy, "knarr backup rescue home")
    top, = [site.path(name) for name in os.listdir(site.directory) if name.startswith("knarr-rescued-home-")]
    assert os.stat(top).st_mode & 0o777 == 0o700
    paths = [os.path.join(directory, name) for directory, _, names in os.walk(top) for name in names]
    return {re.sub(r"^default/resources/|\.aside-.*", "", os.path.relpath(path, top)): content_of(path).decode() for path in paths}


@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_the_way_back_to_the_old_disk_keeps_its_last_writes(site, is_encrypted):
    needs_no_worker("a worker's backup is promoted on its own machine")
    begin(site, "edited", "up/backdated", is_encrypted=is_encrypted)
    site.write("dir/new", "1")
    site.write("edited", "2")
    os.mkdir(site.path("up"))
    replace(site.path("up/backdated"), "3")
    os.utime(site.path("up/backdated"), (1e9, 1e9))
    site.knarr("put", "-r", site.path("up"), ".")
    lose_primary(site)
    site.knarr("promote", "b", "--yes")
    site.start()
    site.run("backup", "add", "home", site.path("home"))
    accept(site)
    site.in_sync()
    has(site.refused("promote", "home", "--yes"), "knarr backup rescue home")
    has(site.refused("backup", "rescue", "home", "up"), "File exists")
    assert rescue(site, 3) == {"dir/new": "1", "edited": "2", "up/backdated": "3"}
    site.knarr("promote", "home", "--yes")
    assert site.knarr("cat", "edited") == "replicated"
    is_healthy(site)


def test_a_change_that_builds_on_the_older_version_hides_no_write(site):
    names = ["dir/moved", "appended", "rotated", "copied"]
    begin(site, *names)
    for name in names:
        site.write(name, "late")
    recover(site)
    site.knarr("mv", "dir", "renamed")
    site.write("appended", "more", "--append")
    site.knarr("mv", "rotated", "rotated.1")
    site.write("rotated", "after the loss")
    site.knarr("cp", "copied", "copy")
    site.knarr("rm", "copied")
    site.in_sync()
    bring_back(site)
    assert rescue(site, 4) == dict.fromkeys(names, "late")
    site.in_sync()
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_files_of_every_shape_are_rescued(site):
    outdated = ["rewritten", "removed", "saved"]
    begin(site, *outdated, "chmod", "to-directory", "to-file/x", "skipped/x", LONG)
    site.knarr("rm", "-r", "to-directory", "to-file")
    late = ["reused", "chmod", "to-directory/x", "to-file", "skipped/x", "reported"]
    for name in *late, LONG:
        site.write(name, "late")
    site.write("x", "late", "--account", "newcomer")
    recover(site)
    site.knarr("backup", "pause", "c")  # keeps the tombstone
    for name in "rewritten", "reused", "saved.tmp":
        site.write(name, "after the loss")
    site.knarr("mv", "saved.tmp", "saved")
    site.knarr("rm", "removed")
    site.knarr("chmod", "600", "chmod")
    bring_back(site, without="skipped")
    expect(site, "files_unreplicated", "home", "11 files")
    site.write("reported", "after the loss")
    until(lambda: "reported.aside-" in site.knarr("backup", "prune", "home"), "the file has made way")
    until(lambda: site.knarr("backup", "prune", "home").count("/reported") == 1, "its old name is free")
    rescued = rescue(site, 11)
    assert {rescued.pop(name) for name in outdated} == {"replicated"}
    assert set(rescued.values()) == {"late"}
    assert sorted(name[:25] for name in rescued) == sorted([*late, LONG[:25], "newcomer/resources/x"])
    site.knarr("backup", "resume", "c")
    ends_ok(site, "files_set_aside")
    is_healthy(site)


@pytest.mark.slow
def test_files_that_the_catalog_misses_are_rescued_while_another_backup_is_away(site):
    begin(site, "edited")
    late = {name: name * 400000 for name in ("new", "edited")}
    for name, content in late.items():
        site.knarr("put", "-", name, stdin=content.encode())
    lose_primary(site, with_catalog=False)
    os.rename(site.path("c"), site.path("away"))
    site.knarr("recover", code=1)
    site.start()
    bring_back(site)
    assert rescue(site, 2) == late
    assert not os.path.exists(stored(site, "home", "new"))


@pytest.mark.slow
def test_a_second_loss_before_the_rescue_gives_nothing_up(site):
    begin(site, "edited")
    site.write("new", "1")
    site.write("edited", "2")
    recover(site)
    bring_back(site)
    site.in_sync()
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    site.refused("promote", "home", "--yes")
    site.run("recover")
    site.start()
    assert rescue(site, 2) == {"new": "1", "edited": "2"}


@pytest.mark.slow
def test_a_disk_without_unreplicated_files_becomes_an_ordinary_backup(site):
    begin(site)
    recover(site)
    bring_back(site)
    site.in_sync()
    ends_ok(site)
    replace(stored(site, "home", "planted"), "foreign")
    site.knarr("verify", code=1)
    assert "--yes" not in expect(site, "files_unknown", "home")
    assert re.search(r"(?s)knarr backup rescue home.*give them up", site.knarr("backup", "prune", "home"))
    site.knarr("backup", "rescue", "home", "out")
    assert content_of(stored(site, "out", "planted")) == b"foreign"


@pytest.mark.slow
def test_a_file_that_cannot_be_copied_stays_until_it_is_given_up(site):
    begin(site, is_encrypted=True)
    for name in "good", "locked":
        site.write(name, "late")
    recover(site)
    encryption.damage(stored(site, "home", "locked"), 20)  # in its wrapped key, so it seems to need another root key
    bring_back(site)
    site.in_sync()
    has(site.refused("backup", "rescue", "home", "first"), "locked", "--force")
    assert os.listdir(stored(site, "first")) == ["good"]
    expect(site, "files_unreplicated", "home", "1 file")
    site.knarr("backup", "rescue", "home", "second", "--force")
    assert codes(site) == ["files_set_aside"]


def test_a_returning_backup_is_judged_by_its_manifest(site):
    site.configure([backup("b", site.path("b")), backup("c", site.path("c"))])
    site.start()
    site.write("a", "old")
    site.in_sync()
    site.knarr("backup", "pause", "b")
    lagging_marker = content_of(site.path("c/.knarr-place")).decode()
    site.write("a", "new", "--acks", "1")
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    replace(site.path("c/.knarr-place"), lagging_marker)
    os.rename(site.path("c"), site.path("away"))
    site.run("recover")
    os.rename(site.path("away"), site.path("c"))
    site.start()
    until(lambda: "knarr recover --from c" in site.knarr("status"), "the advice")
    assert site.stop() == 0
    site.knarr("recover", "--from", "c")
    site.start()
    assert site.knarr("cat", "a") == "new"
    is_healthy(site)


@pytest.mark.slow
def test_backup_add_takes_the_disk_that_a_recovery_has_replaced_but_no_copy_of_the_new_one(site):
    begin(site)
    site.write("last", "late")
    lose_primary(site, with_catalog=False)
    site.knarr("recover", code=1)
    site.start()
    with site.frozen():
        shutil.copytree(site.path("data/viking"), site.path("copy"))
    has(site.refused("backup", "add", "copy", site.path("copy")), "a copy of the primary")
    has(site.refused("backup", "add", "home", site.path("home")), "knarr backup accept home")
    accept(site)
    assert rescue(site, 1) == {"last": "late"}


@pytest.mark.slow
def test_a_rescued_file_is_not_taken_for_the_version_in_an_old_manifest(site):
    needs_no_worker("a worker's backup is promoted on its own machine")
    site.configure([disk(site, "b"), disk(site, "first", keep_days=30)])
    site.start()
    site.write("a", "old", "--wait")
    site.knarr("promote", "first", "--yes")
    site.in_sync()
    for name in "b", "former-primary":
        site.knarr("backup", "pause", name)
    site.write("a", "new")
    assert site.stop() == 0
    os.rename(site.path("first"), site.path("home"))
    shutil.rmtree(site.path("data/.knarr"))
    site.knarr("recover")
    site.start()
    site.knarr("rm", "a")
    site.in_sync()
    assert site.stop() == 0  # forgets the tombstone
    site.start()
    site.run("backup", "add", "home", site.path("home"))
    accept(site)
    assert rescue(site, 1) == {"a": "new"}
    site.knarr("verify", "--content")


@pytest.mark.slow
def test_a_crash_after_the_rescue_does_not_bring_the_problem_back(site):
    begin(site)
    site.write("last", "late")
    recover(site)
    bring_back(site)
    site.in_sync()
    site.knarr("verify", code=1)  # saves the finding
    assert rescue(site, 1) == {"last": "late"}
    until(lambda: b"\nlost " not in content_of(site.path("home/.knarr-place")), "the rescue has ended")
    site.stop(signal.SIGKILL)
    site.start()
    ends_ok(site, "files_set_aside")


@pytest.mark.slow
def test_a_promotion_after_a_loss_ends_the_pause_of_that_disk(site):
    needs_no_worker("a worker's backup is promoted on its own machine")
    begin(site)
    lose_primary(site, with_catalog=False)
    site.knarr("promote", "b", "--yes")
    site.start()
    site.knarr("backup", "resume", "c")
    site.in_sync()
    site.knarr("promote", "c", "--yes")
    site.write("next", "x", "--wait")
    assert content_of(stored(site, "b", "next")) == b"x"


def promote_without_workspace(site):
    os.rename(site.path("data"), site.path("old"))
    site.knarr("promote", "b", "--yes")
    site.start()


def lose_primary_before_checkpoint(site, is_encrypted):
    needs_no_worker("a worker's backup is promoted on its own machine")
    begin(site, is_encrypted=is_encrypted)
    lose_last_write(site)


def lose_last_write(site):
    site.stop()
    site.knarr("config", "set", "knarr.checkpoint_interval_ms", "60000")
    site.start()
    site.write("last", "late")
    site.stop(signal.SIGKILL)
    os.remove(stored(site, "data/viking", "last"))  # it was only in the page cache
    shutil.copy(site.conf, site.path("old.conf"))
    promote_without_workspace(site)


def start_old_machine(site, settings):
    return Worker(site, backup=backup("home", site.path("old/viking"), keep_days=None), environment={"OPENVIKING_CONFIG_FILE": site.path(settings)})


def add_worker(site):
    site.knarr("config", "set", "storage.agfs.backups.items[]", '{"name": "home", "backend": "remote"}')
    site.stop()
    site.start()


def accept_worker(site):
    add_worker(site)
    accept(site)
    site.in_sync()


@pytest.mark.slow
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_worker_on_the_old_tree_replays_its_journal(site, is_encrypted):
    lose_primary_before_checkpoint(site, is_encrypted)
    start_old_machine(site, "old.conf" if is_encrypted else "none.conf")
    accept_worker(site)
    assert rescue(site, 1) == {"last": "late"}


@pytest.mark.slow
def test_the_old_disk_is_mounted_under_a_running_worker(site):
    lose_primary_before_checkpoint(site, False)
    os.rename(site.path("old"), site.path("unplugged"))
    start_old_machine(site, "none.conf").process.stdout.readline()
    os.rename(site.path("unplugged"), site.path("old"))
    accept_worker(site)
    assert rescue(site, 1) == {"last": "late"}


@pytest.mark.slow
@pytest.mark.parametrize("gives_up", [False, True])
def test_a_worker_without_the_key_is_accepted_only_after_its_advice(site, gives_up):
    lose_primary_before_checkpoint(site, True)
    start_old_machine(site, "none.conf")
    add_worker(site)
    until(lambda: "knarr backup accept home" in site.knarr("status"), "the advice to accept the disk")
    has(site.refused("backup", "accept", "home"), "The worker's log says why")
    log = content_of(site.log.name).decode()
    has(log, "root key is missing")
    advice = re.search("give up those writes instead: (.*)" if gives_up else "(OPENVIKING_CONFIG_FILE=.*)", log)[1]
    subprocess.run(advice.replace("/path/to/ov.conf", site.path("old.conf")), shell=True, check=True, cwd=site.directory,
                   env={**os.environ, "PATH": site.programs + os.pathsep + os.environ["PATH"]})
    accept(site)
    site.in_sync()
    assert gives_up or rescue(site, 1) == {"last": "late"}


@pytest.mark.slow
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_write_that_only_the_old_journal_has_is_rescued(site, is_encrypted):
    lose_primary_before_checkpoint(site, is_encrypted)
    has(site.refused("backup", "add", "home", site.path("old")), "knarr backup add home " + site.path("old/viking"))
    site.write("same", "after the loss")
    site.refused("backup", "add", "home", site.path("old/viking"))
    with open(site.path("old/.knarr/lock")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        has(site.refused("backup", "accept", "home").split("cannot be replayed")[1], site.path("old"), "--yes")
    has(site.knarr("backup", "accept", "home"), "Replayed")
    site.in_sync()
    assert rescue(site, 2) == {"last": "late", "same": "replicated"}


@pytest.mark.slow
def test_an_old_journal_that_cannot_be_read_is_not_passed_over(site):
    lose_primary_before_checkpoint(site, False)
    site.refused("backup", "add", "home", site.path("old/viking"))
    site.shared_environment["KNARR_FAULT"] = "call=read path=old/.knarr/journal do=EIO"
    has(site.refused("backup", "accept", "home"), "cannot be replayed", "Input/output error", "--yes")
    del site.shared_environment["KNARR_FAULT"]
    has(site.knarr("backup", "accept", "home"), "Replayed")
    site.in_sync()
    assert rescue(site, 1) == {"last": "late"}


@pytest.mark.slow
def test_the_old_journal_is_replayed_although_files_were_redirected(site):
    needs_no_worker("a worker's backup is promoted on its own machine")
    site.configure([disk(site, "b"), disk(site, "c")])
    site.knarr("config", "set", "storage.agfs.redirects", '[{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["c"]}]')
    site.start()
    site.write("early.zip", "zip", "--wait")
    until(lambda: not os.path.exists(stored(site, "data/viking", "early.zip")), "only the backup has the redirected file")
    site.in_sync()
    for name in "b", "c":
        site.knarr("backup", "pause", name)
    lose_last_write(site)
    start_old_machine(site, "none.conf")
    accept_worker(site)
    assert rescue(site, 1) == {"last": "late"}


@pytest.mark.slow
def test_the_old_workspace_returns_at_its_path(site):
    needs_no_worker("a worker's backup is promoted on its own machine")
    begin(site)
    site.stop()
    promote_without_workspace(site)
    site.write("after", "new", "--wait")
    site.stop()
    shutil.rmtree(site.path("data"))
    os.rename(site.path("old"), site.path("data"))
    start_is_refused(site, "has the old disk returned?", "knarr recover")
    site.knarr("recover")
    site.start()
    assert site.knarr("cat", "after") == "new"
