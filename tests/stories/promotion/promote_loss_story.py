"""A promotion after a loss: a backup becomes the primary in place, and its manifest vouches for its files."""

import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
import time

import pytest

from support import LeftOut, Site, backup, clocks, content_of, encryption, has, manifest, needs_private_mounts, replace, tree, until
from support.promotion import FILES, backups, begin, fill, inodes, is_healthy, serves_files, stored, two_backups
from support.versions import moment, now


def lose(site, what="data"):
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path(what))


def finish_manifests(site):
    """A clean stop brings the manifests up to date."""
    assert site.stop() == 0
    site.start()


def kill_at(site, step, *words):
    done = site.run("promote", *words, "--yes", env={**site.environment(), "KNARR_FAULT": "call=point:%s do=kill" % step})
    assert done.returncode in (1, -signal.SIGKILL), done


def refuses(site, words, *parts):
    """The command refuses, and changes neither the settings nor the backup."""
    def state():
        return content_of(site.conf), tree(site.path(words[0]))

    before = state()
    has(site.refused("promote", *words, "--yes"), *parts)
    assert state() == before


@contextlib.contextmanager
def stranger(site):
    """Another server, which is stopped. Its backup is called "new", too."""
    os.mkdir(site.path("stranger"))
    with contextlib.closing(Site(site.programs, site.path("stranger"))) as other:
        other.configure([backup("new", other.path("new"))])
        other.start()
        other.write("theirs", "their data", "--wait")
        assert other.stop() == 0
        yield other


def takes_over(site):
    finish_manifests(site)
    before = inodes(site, "new", "usb")
    lose(site)
    for name in FILES:
        os.utime(stored(site, "new", name), ns=(1, os.stat(stored(site, "new", name)).st_mtime_ns))
    has(site.knarr("promote", "new", "--yes"), "the primary has 4 files", "Start the server")
    assert [os.stat(stored(site, "new", name)).st_atime_ns for name in FILES] == [1] * len(FILES), "no file was read"
    site.start()
    assert site.logged().count(" scanned ") == 1, "only the first start scans the primary"
    assert backups(site) == ["usb"]
    serves_files(site)
    has(site.knarr("ls", "viking://resources"), "hollow")
    site.write("later", "x", "--wait")
    is_healthy(site)
    assert inodes(site, "new", "usb") == before
    site.knarr("drill")


def test_a_backup_takes_over_and_no_file_is_read_or_moved(site):
    begin(site)
    takes_over(site)


def test_an_encrypted_backup_takes_over(site):
    encryption.begin(site, *two_backups(site))
    fill(site)
    takes_over(site)


def test_missing_changes_come_from_another_backup(site):
    """A log file was rotated, so the content of its new name lies at its old name."""
    begin(site)
    site.write("gone", "x", "--wait")
    site.knarr("backup", "pause", "new")
    site.knarr("rm", "gone")
    site.write("only-on-usb", "late")
    until(lambda: site.status("usb")["pending"] == 0, "usb has the file")
    site.knarr("backup", "pause", "usb")
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    site.knarr("promote", "new", "--yes")
    site.start()
    assert site.knarr("cat", "only-on-usb") == "late"
    site.refused("cat", "gone")
    serves_files(site)


def test_a_renamed_file_is_found_although_its_old_name_has_new_content(site):
    site.configure([backup("new", site.path("new"))])
    site.start()
    old = os.urandom(200000)
    site.knarr("put", "-", "log", "--wait", stdin=old)
    site.in_sync()
    site.knarr("backup", "pause", "new")
    site.knarr("mv", "log", "log.1")
    site.write("log", "fresh")
    lose(site, "data/viking")
    has(site.knarr("promote", "new", "--yes"), "Your files now have no backup", "knarr backup add")
    site.start()
    assert (site.knarr("cat", "log"), site.run("cat", "log.1").stdout == old) == ("fresh", True)


def test_a_file_without_a_row_is_set_aside_and_wrong_files_are_replaced(site):
    begin(site)
    finish_manifests(site)
    lose(site)
    with open(stored(site, "new", "planted"), "w") as file, open(stored(site, "new", "a"), "w") as other:
        file.write("junk")
        other.write("other")
    os.unlink(stored(site, "new", "dir/b"))
    has(site.knarr("promote", "new", "--yes"), "aside (2)")
    site.start()
    site.refused("cat", "planted")
    serves_files(site)
    has(site.knarr("backup", "prune", "primary"), "planted")
    is_healthy(site)


def no_good_copy(site, is_killed=False):
    site.configure([backup("new", site.path("new"))])
    site.start()
    fill(site)
    finish_manifests(site)
    lose(site)
    with open(stored(site, "new", "a"), "w") as file:
        file.write("other")
    if is_killed:
        kill_at(site, "promotion_recovered", "new")
    has(site.knarr("promote", "new", "--yes", code=1), "Some files may be missing", "The primary is now at")
    has(content_of(site.path("data/.knarr/recovery.log")).decode(), "missing\tviking://resources/a\n")
    site.start()
    site.refused("cat", "a")
    assert site.knarr("cat", "dir/b") == "second"


def test_a_file_without_a_good_copy_is_reported_and_not_served(site):
    no_good_copy(site)


def test_a_repeated_command_still_reports_that_file(site):
    no_good_copy(site, is_killed=True)


def test_an_unseen_backup_needs_without(site):
    begin(site)
    lose(site)
    os.rename(site.path("usb"), site.path("drawer"))
    before = content_of(site.conf), content_of(site.path("new/.knarr-place"))
    has(site.refused("promote", "new", "--yes"), "'usb' was not seen", "connect its disk", "--without usb")
    assert (content_of(site.conf), content_of(site.path("new/.knarr-place"))) == before
    site.knarr("promote", "new", "--yes", "--without", "usb")
    os.rename(site.path("drawer"), site.path("usb"))
    site.start()
    is_healthy(site)


def test_sync_mode_needs_a_remaining_backup_and_dir_names_a_new_workspace(site):
    site.configure(two_backups(site), sync_type="sync")
    site.start()
    fill(site)
    lose(site)
    has(site.refused("promote", "new", "--yes", "--without", "usb"), "knarr config set storage.agfs.backups.sync_type async")
    site.knarr("config", "set", "storage.agfs.backups.sync_type", "async")
    has(site.knarr("promote", "new", "--yes", "--without", "usb", "--dir", site.path("elsewhere")),
        "The old primary at " + site.path("data/viking"))
    site.start()
    serves_files(site)
    assert os.path.exists(site.path("elsewhere/.knarr/catalog.db")) and not os.path.exists(site.path("data"))


def test_dir_neither_drops_a_journal_nor_takes_another_servers_catalog(site):
    begin(site)
    lose(site, "data/viking")
    refuses(site, ["new", "--dir", site.path("elsewhere")], "may have writes that no backup has", "Leave out --dir")
    shutil.rmtree(site.path("data"))
    with stranger(site) as other:
        refuses(site, ["new", "--dir", other.path("data")], "has a catalog already")
        other.start()


def test_the_disk_of_another_server_is_refused(site):
    begin(site)
    lose(site, "data/viking")
    shutil.rmtree(site.path("new"))
    with stranger(site) as other:
        os.rename(other.path("new"), site.path("new"))
    refuses(site, ["new"], "Is the right disk mounted?")
    shutil.rmtree(site.path("data"))
    refuses(site, ["new"], "different servers wrote to 'new'", "and to 'usb'")


def test_a_stale_disk_is_refused_if_another_backup_has_a_later_history(site):
    """A disk has been in a drawer since before an earlier promotion."""
    site.configure([backup(name, site.path(name)) for name in ("new", "usb", "nas")])
    site.start()
    fill(site)
    for name in "new", "nas":
        site.knarr("backup", "pause", name)
    site.write("late", "only on usb")
    until(lambda: site.status("usb")["pending"] == 0, "usb has the file")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.rename(site.path("usb"), site.path("drawer"))
    site.knarr("promote", "new", "--yes", "--without", "usb")
    site.start()
    site.write("a", "months of work")
    until(lambda: site.status("nas")["pending"] == 0, "nas has the file")
    lose(site)
    shutil.rmtree(site.path("new"))
    os.rename(site.path("drawer"), site.path("usb"))
    refuses(site, ["usb"], "and to 'nas'", "which may be newer")
    has(site.knarr("promote", "nas", "--yes", code=1), "'usb' has changes of another server")
    site.start()
    assert site.knarr("cat", "a") == "months of work"


def test_a_backup_that_is_a_primary_by_now_stops_a_second_takeover(old):
    begin(old)
    lose(old)
    os.mkdir(old.path("region"))
    with contextlib.closing(Site(old.programs, old.path("region"))) as site:
        site.configure(two_backups(old))
        site.knarr("promote", "new", "--yes", "--without", "usb")
        refuses(old, ["usb"], "'new' has already become the primary", site.path("data"), "Use that server")


def test_the_owners_other_files_on_the_disk_are_not_moved(site):
    begin(site)
    finish_manifests(site)
    lose(site)
    for name in "taxes.pdf", "Photos/wedding.jpg":
        os.makedirs(os.path.dirname(site.path("new", name)), exist_ok=True)
        replace(site.path("new", name), "the only copy")
        refuses(site, ["new"], name, "Move them away first")
        os.unlink(site.path("new", name))
    site.knarr("promote", "new", "--yes")


def test_a_disk_that_is_too_small_is_refused_before_the_fence(site):
    needs_private_mounts()
    os.mkdir(site.path("new"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=12m", "none", site.path("new")], check=True)
    try:
        begin(site)
        site.knarr("put", "-", "huge", stdin=os.urandom(14 << 20))  # counted after the files that the disk has
        until(lambda: site.status("usb")["pending"] == 0, "usb has the file")
        finish_manifests(site)
        lose(site)
        has(site.refused("promote", "new", "--yes"), "has room for", "knarr recover")
        assert b"promoted" not in content_of(site.path("new/.knarr-place"))
    finally:
        subprocess.run(["umount", "-l", site.path("new")], check=True)


def another_way(site, *words):
    begin(site)
    lose(site, "data/viking")
    kill_at(site, "promotion_fenced", "new")
    os.rename(site.path("new"), site.path("loose"))
    has(site.refused("promote", "new", "--yes"), "is not finished", "promote another one", "knarr recover")
    os.rename(site.path("loose"), site.path("new"))
    site.knarr(*words)
    site.start()
    serves_files(site)
    site.write("later", "x", "--wait")
    is_healthy(site)


def test_a_recovery_may_replace_an_unfinished_promotion(site):
    another_way(site, "recover")


def test_the_promotion_of_another_backup_may_replace_an_unfinished_promotion(site):
    another_way(site, "promote", "usb", "--yes")


def test_nothing_replaces_a_promotion_once_the_backup_has_its_new_role(site):
    begin(site)
    lose(site)
    kill_at(site, "promotion_recovered", "new")
    for words in ["recover"], ["promote", "usb", "--yes"], ["backup", "accept", "primary"]:
        has(site.refused(*words), "To finish it: knarr promote new --yes")


def test_a_backup_without_a_manifest_is_refused(site):
    begin(site)
    lose(site)
    shutil.rmtree(site.path("new/.knarr-manifest"))
    before = tree(site.path("new"))
    has(site.refused("promote", "new", "--yes"), "list of its files", "knarr recover")
    assert tree(site.path("new")) == before


def test_a_manifest_that_cannot_be_listed_does_not_count_as_missing(site):
    begin(site)
    lose(site)
    site.shared_environment["KNARR_FAULT"] = "call=list path=new/.knarr-manifest do=EIO"
    said = site.refused("promote", "new", "--yes")
    assert "Input/output error" in said and "no list of its files" not in said, said


def test_the_old_server_takes_no_write_once_it_meets_the_new_primary(old):
    old.configure([backup("new", old.path("new"))])
    old.start()
    fill(old)
    os.mkdir(old.path("region"))
    with contextlib.closing(Site(old.programs, old.path("region"))) as site:
        site.configure([backup("new", old.path("new"))])
        has(site.refused("promote", "new", "--yes"), "still writes")
        old.stop(signal.SIGKILL)
        site.knarr("promote", "new", "--yes")
        site.start()
        site.write("a", "from the new server")
    old.start()
    until(lambda: "server_replaced" in old.logged(), "the old server meets the new primary")
    has(old.refused("write", "a", "--content", "stale"), "this server takes no changes")
    has(old.refused("backup", "accept", "new"), "is now the primary of another server")
    assert old.stop() == 0
    old.refused("recover", "--from", "new")
    assert content_of(stored(old, "new", "a")) == b"from the new server"


def test_the_old_server_is_fenced_before_the_recovery_begins(old):
    """The fence comes before the recovery, which may take long, and may be interrupted."""
    old.configure([backup("new", old.path("new"))])
    old.start()
    fill(old)
    old.stop(signal.SIGKILL)
    os.mkdir(old.path("region"))
    with contextlib.closing(Site(old.programs, old.path("region"))) as site:
        site.configure([backup("new", old.path("new"))])
        kill_at(site, "promotion_fenced", "new")
    old.start()
    until(lambda: "server_replaced" in old.logged(), "the old server meets the fence", 20)


def test_a_removed_directory_does_not_return_for_the_sake_of_a_missing_file(site):
    """The row of a missing file outlives the removal of its directory, and must not bring the directory back."""
    begin(site)
    site.knarr("mkdir", "gone", "--wait")
    for name in "new", "usb":
        site.knarr("backup", "pause", name)
    site.knarr("put", "-", "gone/missing", stdin=bytes(range(256)) * 8192)
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    os.rename(site.path("usb"), site.path("drawer"))
    site.knarr("promote", "new", "--yes", "--without", "usb", code=1)
    site.start()
    site.knarr("rm", "-r", "gone")
    assert site.stop() == 0

    shutil.rmtree(site.path("new"))
    os.rename(site.path("drawer"), site.path("usb"))
    site.run("promote", "usb", "--yes")
    site.start()
    serves_files(site)
    site.refused("stat", "gone")


def test_a_server_that_does_not_answer_must_stop_and_a_failing_start_is_no_obstacle(site):
    """We hold the lock as a server would that waits for its primary, or that systemd has just started again."""
    begin(site)
    lose(site, "data/viking")
    with open(site.path("data/.knarr/lock")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        has(site.refused("promote", "new", "--yes"), "does not answer", "stop the server")
        command = site.start_client("promote", "new", "--yes")
        until(lambda: len(os.listdir("/proc/%d/task" % command.pid)) > 1, "the command tries to connect")
    has(command.communicate()[0].decode(), "The primary is now at")


def test_the_same_command_goes_on_after_a_kill(site):
    begin(site)
    lose(site)
    for step in "promotion_recorded", "promotion_fenced", "recovery_committed":
        kill_at(site, step, "new")
        has(site.run(name="knarrd").stderr.decode(), "a promotion was interrupted", "knarr promote new --yes")
    site.knarr("promote", "new", "--yes")
    site.start()
    serves_files(site)
    is_healthy(site)


def miss_a_mode(site):
    """The disk "late" is away, and misses the first mode of a directory. Returns a time with that mode. No checkpoint follows."""
    site.configure([backup(name, site.path(name), keep_days=7) for name in ("new", "late")], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    site.write("other", "other")
    moment(site)
    os.rename(site.path("late"), site.path("away"))
    site.write("other", "again")
    until(lambda: site.status("late")["state"] == "down", "the disk is missed")
    site.write("d/file", "file")
    site.knarr("wait", "--on", "new")
    then = now()
    site.knarr("chmod", "700", "d")
    site.knarr("wait", "--on", "new")
    return then


def only_the_promoted_history_knows_the_mode(site, then):
    site.knarr("get", "-r", ".", site.path("before the prune"), "--at", then)
    assert os.stat(site.path("before the prune/d")).st_mode & 0o777 != 0o700
    site.knarr("backup", "prune", "primary", "--yes")
    has(site.refused("get", "-r", ".", site.path("past"), "--at", then), "/d may have had")


def test_a_later_backup_does_not_hide_that_a_version_was_missed(site):
    """The backup "fresh" gets the chmod with an earlier time because of the replay, and without a predecessor because of the loss."""
    then = miss_a_mode(site)
    os.rename(site.path("away"), site.path("late"))
    site.in_sync()
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    finish_manifests(site)
    lose(site)
    site.knarr("promote", "new", "--yes")
    site.start()
    site.knarr("backup", "add", "fresh", site.path("fresh"))
    site.in_sync()
    only_the_promoted_history_knows_the_mode(site, then)


@pytest.mark.parametrize("lost", ["data/viking", "data"])
def test_a_backup_that_returns_after_the_promotion_learns_that_it_has_missed_a_mode(site, lost):
    then = miss_a_mode(site)
    assert site.stop() == 0
    shutil.rmtree(site.path(lost))
    os.rename(site.path("away"), site.path("late"))
    site.knarr("promote", "new", "--yes")
    site.start()
    site.in_sync()
    only_the_promoted_history_knows_the_mode(site, then)


def miss_a_file(site, lost):
    """The disk "late" is away while a file comes and goes, and returns after the promotion. Returns a time with that file."""
    then = miss_a_mode(site)
    site.knarr("rm", "-r", "d")
    site.knarr("wait", "--on", "new")
    lose(site, lost)
    os.rename(site.path("away"), site.path("late"))
    site.knarr("promote", "new", "--yes")
    site.start()
    site.in_sync()
    site.knarr("get", "-r", ".", site.path("before the prune"), "--at", then)
    assert os.path.exists(site.path("before the prune/d"))
    site.knarr("backup", "prune", "primary", "--yes")
    return then


def test_a_backup_that_has_lagged_is_unsure_of_the_files_that_only_the_lost_catalog_knew(site):
    then = miss_a_file(site, "data")
    has(site.refused("get", "-r", ".", site.path("past"), "--at", then), "no backup reaches that time", "'late' has no complete history")
    site.knarr("get", "-r", ".", site.path("present"), "--at", moment(site))
    assert site.stop() == 0
    has(site.knarr("recover", "--to", site.path("recovered"), "--at", then, code=1), "no backup's history covers")


def test_a_catalog_that_survives_tells_a_lagging_backup_of_a_file_that_came_and_went(site):
    then = miss_a_file(site, "data/viking")
    doubts = site.refused("get", "-r", ".", site.path("past"), "--at", then)
    has(doubts, "/d may have had")
    assert "no backup reaches" not in doubts


@pytest.mark.slow
@pytest.mark.parametrize("lags", [False, True])
def test_a_lost_catalog_casts_no_doubt_on_what_a_backup_has_seen(site, lags):
    """That holds even when the points in between have been thinned out."""
    def is_thinned():
        site.write("later", "later")
        site.in_sync()
        return not any(item.get("period_ns") == 10 ** 9 and item["since_ns"] < lost_ns for item in manifest.items_of(site.path("b")).values())

    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    site.configure([backup(name, site.path(name), keep_days=7) for name in ("new", "b")])
    site.start()
    site.write("file", "first")
    times = {"first": moment(site)}
    time.sleep(1)
    site.write("file", "second")
    idle = moment(site)
    if lags:
        site.knarr("backup", "pause", "b")
        site.write("other", "other")
        site.knarr("wait", "--on", "new")
    else:
        times["second"] = idle
    lose(site)
    lost_ns = time.time_ns()
    site.knarr("promote", "new", "--yes")
    site.start()
    site.in_sync()
    assert site.stop() == 0
    clocks.start(site, "+2h")
    until(is_thinned, "the points are thinned out")
    for content, then in times.items():
        site.knarr("get", "-r", ".", site.path(content), "--at", then)
        assert tree(site.path(content)) == {b"file": content.encode()}
