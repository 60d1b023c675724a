"""A backup keeps its last recovery point, and never gets worse while the backup catches up (I14)."""

import glob
import hashlib
import itertools
import os
import shutil
import signal
import subprocess

import pytest

from support import MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, encryption, has, manifest, replace, until
from support.cursors import INSIDE, LARGE, on, pause, put, steered
from support.disks import Mounted

REFUSE = "put fail retry io path=/resources/late"


def await_point(site):
    until(lambda: site.status().get("recovery_point_ms") == 0, "the recovery point is the present state")


def point_files(site):
    pause(site)
    files = {path.removeprefix(INSIDE): content for path, content in manifest.files_at_point(site.path("b1")).items()}
    site.knarr("backup", "resume", "b1")
    return files


def priors(site):
    return glob.glob(site.path("b1/.knarr-prior/*"))


def test_a_lagging_backup_keeps_every_file_of_its_recovery_point_also_through_a_crash(site):
    """Each change overtakes the file that fails."""
    site.configure([steered(site)])
    site.start()
    old = {name: put(site, name, os.urandom(LARGE)) for name in ("replaced", "removed", "renamed", "rotated", "d/below")}
    await_point(site)
    has(site.knarr("status"), "RECOVERY POINT", " 0.0 s ago ")
    site.steer("control", REFUSE)
    put(site, "late", b"late")
    for change in (("write", "replaced", "--content", "1"), ("write", "replaced", "--content", "2"), ("rm", "removed"),
                   ("mv", "renamed", "new"), ("write", "new", "--content", "3"), ("rm", "-r", "d"), ("write", "d", "--content", "4"),
                   ("write", "rotated", "--append", "--content", "5"), ("mv", "rotated", "rotated.1")):
        site.knarr(*change, "--wait")
    assert site.status()["recovery_point_ms"] > 0
    site.stop(signal.SIGKILL)
    site.start()
    site.write(ROOT + "replaced", "6", "--wait")
    assert point_files(site) == old
    site.steer("control", "")
    site.knarr("backup", "retry")
    site.knarr("wait")
    assert site.status()["recovery_point_ms"] == 0
    until(lambda: not priors(site), "the priors go")
    assert point_files(site) == {"late": b"late", "replaced": b"6", "new": b"3", "d": b"4", "rotated.1": old["rotated"] + b"5"}


def test_a_scan_frees_a_prior_that_a_crash_has_left_without_an_item(site):
    site.configure([steered(site)])
    site.start()
    os.makedirs(site.path("b1/.knarr-prior"), exist_ok=True)
    replace(site.path("b1/.knarr-prior/" + hashlib.sha256(b"deleted").hexdigest()), "deleted")
    site.knarr("verify")
    until(lambda: not priors(site), "the prior is gone")


def test_an_append_and_a_removal_without_a_lag_need_no_prior(site):
    site.configure()
    site.start()
    put(site, "log", os.urandom(2 * MIB), "--wait")
    inode = os.stat(on(site, "b1", "log")).st_ino
    site.write(ROOT + "log", "more", "--append", "--wait")
    assert os.stat(on(site, "b1", "log")).st_ino == inode
    await_point(site)
    site.knarr("rm", "log")
    site.in_sync()
    assert not os.path.exists(site.path("b1/.knarr-prior"))


def test_a_refused_removal_delays_no_recovery_point(site):
    site.configure([steered(site)])
    site.start()
    put(site, "a", b"1", "--wait")
    site.steer("control", "remove fail refused permission_denied path=/resources/a")
    site.knarr("rm", "a")
    put(site, "b", b"2")
    until(lambda: site.status()["refused"] == 1, "the removal fails")
    await_point(site)
    assert (point_files(site), content_of(on(site, "b1", "a"))) == ({"b": b"2"}, b"1")


@pytest.mark.slow
def test_recovery_points_come_under_constant_overwrites(site):
    """Each version is replaced long before the backup has fetched the version."""
    site.configure()
    site.start()
    await_point(site)
    versions, ages = itertools.count(1), [0]
    limits = ("%dK" % max(4096 >> halvings, 64) for halvings in itertools.count())
    site.knarr("backup", "limit", "b1", next(limits))

    def has_advanced():
        content = b"%08d" % next(versions) * (MIB // 4)
        for name in "ab":
            put(site, name, content)
        ages.append(site.status()["recovery_point_ms"])
        if ages[-1] <= ages[-2] <= 2000:  # on a slow machine, the backup keeps up with the writes
            site.knarr("backup", "limit", "b1", next(limits))
        return ages[-1] < ages[-2] > 2000

    until(has_advanced, "a newer recovery point comes")
    files = point_files(site)
    assert int(files["a"][:8]) - int(files["b"][:8]) in (0, 1)
    until(lambda: not glob.glob(site.path("data/viking/.knarr-stage/*-*")), "the pins go")


def test_a_full_backup_gives_its_recovery_point_up(site):
    """The late file fits only without the prior."""
    with Mounted(site, "small", 12 * MIB):
        site.configure([backup("b1", site.path("small/b1"))])
        site.start()
        put(site, "old", os.urandom(7 * MIB))
        await_point(site)
        put(site, "huge", os.urandom(13 * MIB))
        until(lambda: site.status()["quarantined"] == 1, "the file does not fit")
        assert site.status()["recovery_point_ms"] > 0
        site.knarr("rm", "old", "--wait")
        put(site, "late", os.urandom(7 * MIB), "--wait")
        assert "recovery_point_ms" not in site.status()
        has(site.knarr("status"), "no space for a recovery point")
        site.knarr("rm", "huge")
        await_point(site)
        assert "no space" not in site.knarr("status")


def test_a_backup_without_space_for_its_first_point_is_stalled(site):
    """The disk fills up just after the file has arrived, so no change is pending."""
    site.configure([])
    site.start()
    put(site, "a", b"1")
    assert site.stop() == 0
    site.configure()
    site.server_environment["KNARR_FAULT"] = "call=write path=/.knarr-manifest after=point:ack do=ENOSPC"
    site.start()
    until(lambda: b"no space for a recovery point" in site.run("status").stdout, "the status names the problem")
    until(lambda: site.status()["state"] == "stalled", "the backup no longer claims to be syncing", 20)


def test_a_backup_that_has_space_again_keeps_its_recovery_point(site):
    with Mounted(site, "small", 12 * MIB):
        site.configure([backup("b1", site.path("small/b1"))])
        site.start()
        put(site, "a", b"")
        put(site, "b", b"old")
        await_point(site)
        subprocess.run(["cp", "--sparse=never", "/dev/zero", site.path("small/fill")], capture_output=True)
        site.knarr("rm", "a")
        until(lambda: "No space" in site.status()["reason"], "the segment does not fit")
        os.remove(site.path("small/fill"))
        await_point(site)
        os.makedirs(on(site, "small/b1", "late/in the way"))
        put(site, "late", b"late")
        put(site, "b", b"new", "--wait")
        assert site.stop() == 0
        lose_and_restore(site)
        assert content_of(on(site, "data/viking", "b")) == b"old"


def test_encryption_of_files_without_a_seq_keeps_the_recovery_point(site):
    """A file from before the first start has no seq, and encryption changes its hash."""
    items = [steered(site)]
    os.makedirs(on(site, "data/viking", ""))
    replace(on(site, "data/viking", "a"), "old")
    site.configure(items)
    site.start()
    await_point(site)
    site.steer("control", REFUSE)
    put(site, "late", b"late")
    assert site.stop() == 0
    encryption.begin(site, *items, knarr={"legacy_plaintext": "allow"})
    site.knarr("config", "apply")
    until(lambda: content_of(on(site, "b1", "a")) != b"old", "the copy is encrypted")
    assert site.stop() == 0
    has(lose_and_restore(site), "has 1 file, 3 B", "a recovery point")


def test_verify_rewrites_a_lost_segment_also_without_content(site):
    site.configure()
    site.start()
    for name in "abcdef":
        put(site, name, b"1")
        site.knarr("wait")
    assert site.stop() == 0
    site.start()
    site.in_sync()
    os.remove(sorted(glob.glob(site.path("b1/.knarr-manifest/0*")))[-6])
    site.knarr("verify")
    has(site.knarr("drill"), "6 files", "a recovery point")


def test_a_backup_that_lacks_older_files_has_no_recovery_point(site):
    site.configure([backup("b0", site.path("b0"))])
    site.start()
    put(site, "old", b"1")
    assert site.stop() == 0
    site.configure([backup("b1", site.path("b1"), history=False)])
    site.start()
    for _ in range(2):
        put(site, "new", os.urandom(LARGE), "--wait")
    until(lambda: not priors(site), "the prior goes")
    assert "recovery_point_ms" not in site.status()


def test_a_logged_change_moves_the_recovery_point(site):
    """The last changes are only in the intake log, and have left no prior."""
    site.configure(sync_type="sync")
    site.start()
    for name in "ab":
        put(site, name, b"old")
    await_point(site)
    put(site, "a", b"new")
    site.knarr("rm", "b")
    await_point(site)
    site.workers.stop(signal.SIGKILL)  # a worker that outlives the server empties its log
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    site.knarr("recover", "--consistent")
    assert (os.listdir(on(site, "data/viking", "")), content_of(on(site, "data/viking", "a"))) == (["a"], b"new")


def fail_in_a_batch(site, names):
    """Write these files and "late" in one batch. Lose the primary while "late" fails, and restore the recovery point."""
    os.mkdir(site.path("in"))
    for name in *names, "late":
        replace(site.path("in", name), "new")
    site.knarr("put", "-r", site.path("in"), ROOT.rstrip("/"))
    site.steer("control", REFUSE)  # ends any delay
    until(lambda: "apply_failed" in site.logged(), "the file fails")
    put(site, "next", b"next", "--wait")
    assert site.stop() == 0
    site.steer("control", "")
    lose_and_restore(site)


def failure_in_a_group(site, **settings):
    """One batch overwrites some files, and creates a file that fails. The batch is small enough for the intake log."""
    names = list("abcdefghijk")
    encryption.configure(site, {**steered(site), **settings})
    site.start()
    for name in names:
        put(site, name, b"old", "--wait")
    await_point(site)
    site.steer("control", REFUSE)
    fail_in_a_batch(site, names)
    site.start()
    assert sorted(os.listdir(on(site, "data/viking", ""))) == names
    assert {site.knarr("read", name) for name in names} <= {"old", "new"}


def test_a_small_file_that_fails_after_an_overwrite_leaves_a_recovery_point(site):
    failure_in_a_group(site)


def test_a_small_file_that_fails_leaves_a_recovery_point_with_keep_days_too(site):
    failure_in_a_group(site, keep_days=7)


def test_a_small_file_that_fails_spoils_no_state_between_two_versions(site):
    """While "slow" blocks the backup, one group gathers new files, their next versions, and a file that fails."""
    names = list("abcdef")
    site.configure([steered(site)])
    site.start()
    put(site, "first", b"first", "--wait")
    await_point(site)
    site.steer("control", "%s\nput slow %d path=/resources/slow" % (REFUSE, TIMEOUT_SECONDS * 1000))
    for name in "slow", *names:
        put(site, name, b"old " + name.encode())
    fail_in_a_batch(site, names)
    created = ["first", "slow", *names][:manifest.head_of(site.path("b1"))["recovery_seq"]]
    assert sorted(os.listdir(on(site, "data/viking", ""))) == sorted(created)


def lose_and_restore(site, *more, **how):
    shutil.rmtree(site.path("data"))
    return site.knarr("recover", "--consistent", *more, **how)


def test_a_directory_that_is_newer_than_the_restored_file_is_set_aside(site):
    site.configure()
    site.start()
    put(site, "a", b"file")
    await_point(site)
    os.makedirs(on(site, "b1", "late/in the way"))
    put(site, "late", b"late")
    site.knarr("rm", "a")
    site.knarr("mkdir", "a/empty", "--wait")
    put(site, "a/b/c", b"newer", "--wait")
    assert site.stop() == 0
    lose_and_restore(site)
    site.start()
    site.knarr("wait", "--timeout", "30")
    assert content_of(on(site, "b1", "a")) == b"file"
    aside = site.path("b1/.knarr-aside/*/default/resources/a/b/c")
    assert [content_of(path) for path in glob.glob(aside)] == [b"newer"]
    site.knarr("verify", "--content")
    site.knarr("backup", "prune", "b1", "--yes")
    until(lambda: not glob.glob(aside), "prune removes the leftover")
    has(site.knarr("drill"), "1 file", "a recovery point")


@pytest.mark.slow
def test_a_log_comes_back_after_many_appends_and_its_removal(site):
    """A log has many prior rows, and only the last row has a file. Its hash sorts behind the other hashes."""
    site.configure()
    site.start()
    old = {name: put(site, name, os.urandom(2 * MIB)) for name in "ab"}
    await_point(site)
    os.makedirs(on(site, "b1", "late/in the way"))
    put(site, "late", b"late")
    site.knarr("mv", "b", "c", "--wait")
    for name, head in zip("ac", old.values()):
        last = next(str(n) for n in itertools.count() if hashlib.sha256(head + b"x" * 70 + b"%d" % n).digest()[0] > 250)
        for tail in *"x" * 70, last:
            site.write(ROOT + name, tail, "--append", "--wait")
        site.knarr("rm", name, "--wait")
    assert site.stop() == 0
    lose_and_restore(site)
    assert {name: content_of(on(site, "data/viking", name)) for name in old} == old


def test_the_name_of_a_slow_target_gives_a_recovery_point_with_its_redirected_files(site):
    site.configure([backup(name, site.path(name)) for name in ("b1", "b2")],
                   agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    site.start()
    for name in "data.zip", "index":
        put(site, name, b"old " + name.encode())
    site.knarr("wait")
    pause(site)
    for name in "data.zip", "index":
        put(site, name, b"new " + name.encode())
    until(lambda: site.status("b2").get("recovery_point_ms") == 0, "b2 has the newer point")
    assert site.stop() == 0
    has(lose_and_restore(site, code=1), "missing (1)")
    lose_and_restore(site, "--from", "b1")
    site.start()
    assert site.knarr("cat", "data.zip", "index") == "old data.zipold index"


def test_a_prior_from_before_the_encryption_leaves_no_plain_hash(site):
    def shows(digest):
        pause(site)
        segments = b"".join(map(content_of, glob.glob(site.path("b1/.knarr-manifest/*"))))
        site.knarr("backup", "resume", "b1")
        return digest in segments or digest.hex().encode() in segments

    items = [steered(site)]
    site.configure(items)
    site.start()
    digest = hashlib.sha256(put(site, "a", b"secret")).digest()
    await_point(site)
    site.steer("control", REFUSE)
    put(site, "late", b"late")
    site.knarr("rm", "a", "--wait")
    assert shows(digest)
    assert site.stop() == 0
    encryption.begin(site, *items, knarr={"legacy_plaintext": "allow"})
    until(lambda: not os.path.exists(site.path("b1/.knarr-manifest/%016x" % 1)), "the manifest is written again")
    site.steer("control", "")
    site.knarr("backup", "retry")
    until(lambda: not priors(site) and not shows(digest), "the hash goes with the prior")


def cut_history(site, seq):
    """Keep the changes up to seq, and the requests without an answer."""
    lines = [line.split() for line in content_of(site.path("history")).decode().split("\n")[:-1]]
    dropped = {words[2] for words in lines if words[0] == "e" and not 0 < int(words[4]) <= seq}
    with open(site.path("history"), "w") as file:
        file.writelines(" ".join(words) + "\n" for words in lines if words[2] not in dropped)


def restored(site, is_encrypted=False):
    """Clients rename, append and remove, while one file holds the recovery point back."""
    def await_changes(count):
        applied = site.status()["applied"]
        until(lambda: site.status()["applied"] > applied + count, "the backup goes on")

    encryption.configure(site, steered(site), on=is_encrypted)
    site.start()
    clients = site.workload("--threads", "4", "--large", "30", "--pause", "5")
    await_changes(200)
    until(lambda: manifest.head_of(site.path("b1"))["recovery_seq"] > 100, "a recovery point has files")
    site.steer("control", REFUSE)
    put(site, "late", b"late")
    await_changes(200)
    clients.kill()
    clients.wait()
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    assert priors(site)
    cut_history(site, manifest.head_of(site.path("b1"))["recovery_seq"])
    site.knarr("recover", "--consistent")
    checked = subprocess.run([os.path.join(site.programs, "history_check"), site.path("history"), site.path("data/viking")],
                             capture_output=True, text=True, env={"KNARR_SNAPSHOT_KEY": site.path("keys/master.key")})
    assert checked.returncode == 0, checked.stdout


def test_recover_consistent_gives_the_state_that_the_history_has_at_that_change(site):
    restored(site)


@pytest.mark.slow
def test_recover_consistent_gives_the_historys_state_with_encryption_too(site):
    restored(site, True)
