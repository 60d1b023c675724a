"""The primary's disk is dead, and the backups differ: a recovery brings the newest files back, or names the missing
files."""

import glob
import hashlib
import json
import os
import re
import signal
import subprocess
import threading

import msgpack
import pytest

from support import AT_WORKERS, ROOT, backup, content_of, files_in, flaky, has, manifest, needs_root, replace, tree, until
from support.encryption import configure as encrypt
from support.recovery import lose_primary, two
from support.redirects import await_released, extensions
from support.workers import FAR, Worker

PRIMARY = "data/viking/default/resources"
YEAR_2020_NS = 1577836800 * 10 ** 9


def contents(site, where=PRIMARY):
    return {name: content_of(site.path(where, name)).decode() for name in files_in(site.path(where))}


def put_old(site, name, text):
    """A client writes a file that has an old time."""
    os.makedirs(site.path("resources"), exist_ok=True)
    replace(site.path("resources", name), text)
    os.utime(site.path("resources", name), ns=(YEAR_2020_NS, YEAR_2020_NS))
    site.knarr("put", "-r", site.path("resources"), "viking://resources")


def lag(site, change, other="c"):
    """All backups have the files "a" and "gone".  Then 'b' is paused, clients go on, and the server stops."""
    site.start()
    site.write(ROOT + "a", "first")
    site.write(ROOT + "gone", "first")
    site.in_sync()
    site.knarr("backup", "pause", "b")
    change()
    site.knarr("wait", "--on", other, "--timeout", "240")
    assert site.stop() == 0


def lag_with_two(site):
    def change():
        put_old(site, "a", "second")
        site.write(ROOT + "d/new", "new")

    two(site)
    lag(site, change)


LAST = {"a": "second", "d/new": "new", "gone": "first"}


def ends_well(site, files, *backups):
    site.start()
    site.knarr("backup", "resume", "b")
    site.in_sync()
    assert contents(site) == files
    for name in backups:
        found = contents(site, name + "/default/resources")
        assert {path: found.get(path) for path in files} == files, name
    assert "never had" not in site.knarr("status")
    assert site.stop() == 0


def test_the_change_numbers_choose_the_version_never_the_times(site):
    lag_with_two(site)
    for name, catalog in ("b", False), ("c", False), ("c", True), ("b", True):
        lose_primary(site, catalog=catalog)
        site.knarr("recover", "--from", name)
        assert contents(site) == LAST, name
    ends_well(site, LAST, "b", "c")


def test_a_newer_directory_replaces_an_older_file(site):
    def change():
        site.knarr("rm", ROOT + "a")
        site.write(ROOT + "a/inside", "x")

    two(site)
    lag(site, change)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    assert contents(site) == {"a/inside": "x", "gone": "first"}


def test_newer_files_come_from_a_worker(site):
    site.configure([backup("b", site.path("b")), FAR])
    worker = Worker(site)
    lag(site, lambda: put_old(site, "a", "second"), "far")
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    assert contents(site)["a"] == "second"
    assert worker.stop() == 0


def test_an_older_backup_brings_no_removed_file_back(site):
    two(site)
    lag(site, lambda: site.knarr("rm", ROOT + "gone"))
    lose_primary(site)
    site.knarr("recover", "--from", "c")
    assert contents(site) == {"a": "first"}
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    assert contents(site) == {"a": "first"}
    site.start()
    until(lambda: site.status("b")["set_aside"] == 1, "the old copy stays until a prune")
    site.in_sync()
    site.knarr("verify")


def without(site, name, *words):
    os.rename(site.path(name), site.path("away"))
    has(site.knarr("recover", *words, code=1), "backup '%s' was not seen" % name)
    os.rename(site.path("away"), site.path(name))


def unseen(site, catalog):
    lag_with_two(site)
    lose_primary(site, catalog=catalog)
    without(site, "c")
    whole = tree(site.path("c"))
    for text in "one", "two":  # also after changes and restarts
        site.start()
        until(lambda: "knarr recover --from c" in site.status("c")["reason"], "c is ahead")
        site.write(ROOT + "gone", text)
        site.run("backup", "prune", "c", "--yes")
        assert tree(site.path("c")) == whole
        assert site.stop() == 0
    site.knarr("recover", "--from", "c")
    site.knarr("recover")
    ends_well(site, {**LAST, "gone": "two"}, "b", "c")


def test_an_unreachable_backup_is_named_and_keeps_its_newer_files(site):
    unseen(site, True)


def test_an_unreachable_backup_also_keeps_its_newer_files_if_the_catalog_survived(site):
    unseen(site, False)


def test_before_the_first_start_the_same_command_adds_a_late_backup(site):
    lag_with_two(site)
    for catalog in False, True:
        lose_primary(site, catalog=catalog)
        without(site, "c")
        site.knarr("recover")
        assert contents(site) == LAST


def test_a_backup_that_missed_a_recovery_brings_nothing_back_unasked(site):
    lag_with_two(site)
    lose_primary(site, catalog=True)
    without(site, "c")
    site.start()
    site.knarr("wait", "--on", "b")
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    has(site.knarr("recover", code=1), "'c' has changes", "left out")
    assert contents(site) == {"a": "first", "gone": "first"}


def test_an_older_backup_that_was_unreachable_during_the_recovery_catches_up(site):
    lag_with_two(site)
    lose_primary(site, catalog=True)
    without(site, "b")
    ends_well(site, LAST, "b", "c")


def test_the_backup_of_another_server_is_not_merged(site):
    lag_with_two(site)
    marker = site.path("c/.knarr-place")
    replace(marker, re.sub(r"(?m)^life \w+", "life 1234", content_of(marker).decode()))
    lose_primary(site, catalog=True)
    has(site.refused("recover"), "different servers wrote to")
    has(site.knarr("recover", "--from", "b", code=1), "'c' has changes of another server")
    assert contents(site) == {"a": "first", "gone": "first"}


def test_an_old_copy_of_a_redirected_file_is_not_served(site):
    """Both backups are targets; the version on 'b' is old."""
    site.configure([backup(name, site.path(name)) for name in "bc"],
                   agfs={"redirects": [{**extensions("zip"), "target": ["b", "c"]}]})
    site.start()
    site.write(ROOT + "a.zip", "first", "--wait")
    await_released(site, "a.zip")
    assert site.stop() == 0
    lag(site, lambda: site.write(ROOT + "a.zip", "other"))
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    assert "a.zip" not in contents(site)
    site.start()
    assert site.knarr("read", ROOT + "a.zip") == "other"


def test_the_modes_and_times_of_exfat_are_no_other_version(site):
    """The restored files have other modes and times than the copies on 'c'."""
    needs_root()
    site.disk("exfat", site.path("usb"))
    site.configure([backup("b", site.path("usb/b")), backup("c", site.path("c"))])
    lag(site, lambda: None)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")


def excluded(site, **rules):
    site.configure([backup("c", site.path("c"))])
    site.start()
    site.write(ROOT + "old.zip", "old", "--wait")
    site.configure([backup("b", site.path("b"), **rules), backup("c", site.path("c"))])
    site.knarr("config", "reload")
    site.write(ROOT + "new", "new")
    site.in_sync()
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    assert contents(site) == {"old.zip": "old", "new": "new"}
    lose_primary(site, catalog=True)
    os.rename(site.path("c"), site.path("away"))
    has(site.knarr("recover", code=1), "missing (1)", ROOT + "old.zip")
    site.start()
    assert site.stop() == 0
    os.rename(site.path("away"), site.path("c"))
    site.knarr("recover")
    assert contents(site) == {"old.zip": "old", "new": "new"}


def test_a_backup_without_history_names_the_files_that_it_lacks(site):
    excluded(site, history=False)


def test_a_backup_with_excludes_names_the_files_that_it_lacks(site):
    excluded(site, excludes=[extensions("zip")])


def test_a_higher_seq_does_not_make_all_files_of_a_backup_newer(site):
    """'c' refuses the new version of a file, but takes a later change, which 'b' misses."""
    control = site.steer("control", "")
    site.configure([backup("b", site.path("b")), flaky("c", site.path("c"), control)])
    site.start()
    site.write(ROOT + "stuck", "first", "--wait")
    site.steer("control", "put fail refused no_space path=stuck")
    put_old(site, "stuck", "second")
    site.knarr("wait", "--on", "b")
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "later", "later")
    site.knarr("wait", ROOT + "later", "--on", "c")
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "c")
    assert contents(site) == {"stuck": "second", "later": "later"}


def test_a_pending_rename_takes_no_file_from_the_only_backup(site):
    """The only backup has the files under their old names."""
    site.configure([backup("b", site.path("b"))])
    site.start()
    site.write(ROOT + "d/a", "a", "--wait")
    site.knarr("backup", "pause", "b")
    site.knarr("mv", ROOT + "d", ROOT + "e")
    assert site.stop() == 0
    lose_primary(site)
    site.knarr("recover")
    ends_well(site, {"e/a": "a"}, "b")


def test_the_journals_older_changes_destroy_no_restored_file(site):
    """The journal has older changes of two paths, but not the large content that came last."""
    large = "x" * (1 << 20)
    site.configure([backup("b", site.path("b"))], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    site.write(ROOT + "a", "small")
    site.write(ROOT + "d/b", "small")
    site.knarr("rm", "-r", ROOT + "d")
    for name in "a", "d/b", "c":
        site.knarr("put", "-", ROOT + name, stdin=large.encode())
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.knarr("mv", ROOT + "c", ROOT + "renamed")
    site.stop(signal.SIGKILL)
    lose_primary(site)
    site.knarr("recover")
    ends_well(site, {"a": large, "d/b": large, "renamed": large}, "b")


def test_an_old_pending_removal_keeps_no_new_file_away(site):
    """The last checkpoint has a pending removal.  Both backups get a new file there before the crash."""
    large = "x" * (1 << 20)
    site.configure([backup(name, site.path(name)) for name in "bc"], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    site.write(ROOT + "d/a", "old", "--wait")
    for name in "bc":
        site.knarr("backup", "pause", name)
    site.knarr("rm", "-r", ROOT + "d")
    assert site.stop() == 0
    os.rename(site.path("b"), site.path("b.away"))
    os.rename(site.path("c"), site.path("c.away"))
    site.start()
    for name in "bc":
        site.knarr("backup", "resume", name)  # makes a checkpoint
    for name in "bc":
        os.rename(site.path(name + ".away"), site.path(name))
    site.in_sync()
    site.knarr("put", "-", ROOT + "d/a", "--wait", stdin=large.encode())
    site.stop(signal.SIGKILL)
    lose_primary(site)
    site.knarr("recover", "--from", "b")
    ends_well(site, {"d/a": large}, "b", "c")


def test_no_file_counts_as_held_on_a_backup_that_was_not_configured(site):
    """'c' is taken out of the configuration for the recovery."""
    two(site)
    lag(site, lambda: None)
    replace(site.path("c/default/resources/only"), "only")
    lose_primary(site, catalog=True)
    site.configure([backup("b", site.path("b"))])
    site.knarr("recover", "--from", "b")
    two(site)
    site.start()
    until(lambda: site.status("c")["missing"] == 1, "the file is not held")


def test_prune_keeps_a_file_that_was_lost_with_the_catalog(site):
    two(site)
    site.start()
    for name in "stays", "lost":
        site.write(ROOT + name, name)
    site.in_sync()
    assert site.stop() == 0
    os.remove(site.path(PRIMARY, "lost"))
    site.import_without_backups()
    site.start()
    has(site.knarr("verify", code=1), "1 file that the primary has lost")
    for name in "bc":
        site.run("backup", "prune", name, "--yes")
    site.knarr("recover", code=1)
    assert site.stop() == 0
    has(site.run("recover", "--unlisted").stdout.decode(), "the primary has 2 files")
    assert contents(site) == {"stays": "stays", "lost": "lost"}


def in_mid_work(site, is_encrypted=False):
    """The backup cannot take one file, so every later change is after the last recovery point."""
    first = {"log": "x" * 200000, "a": "first", "gone": "gone", "d/in": "in", "f": "file"}
    encrypt(site, flaky("b", site.path("b"), site.steer("control", "")), on=is_encrypted)
    site.start()
    for name, text in first.items():
        site.knarr("put", "-", ROOT + name, stdin=text.encode())
    site.in_sync()
    assert site.stop() == 0
    site.start()
    site.steer("control", "put fail refused permission_denied path=stuck")
    site.write(ROOT + "stuck", "stuck")
    site.write(ROOT + "log", "more", "--append", "--wait")
    for name in "gone", "d", "f":
        site.knarr("rm", "-r", ROOT + name, "--wait")
    for name in "a", "d", "f/in":
        site.write(ROOT + name, "second", "--wait")
    assert site.stop() == 0
    site.steer("control", "")
    if is_encrypted:
        site.knarr("key", "rotate", "--key-only")
    lose_primary(site, catalog=True)
    has(site.knarr("recover", code=1), "missing (1)", ROOT + "stuck", "returned (1)", ROOT + "gone", "displaced (1)")
    if not is_encrypted:
        assert contents(site) == {"log": first["log"] + "more", "gone": "gone", **dict.fromkeys(("a", "d", "f/in"), "second")}
    for _ in range(2):
        has(site.knarr("recover", "--consistent"), ", a recovery point")
        site.start()
        until(lambda: site.run("backup", "prune", "b", "--yes") and site.run("backup", "retry") and site.status("b")["state"] == "idle",
              "the later directory is out of the way")
        site.knarr("verify")
        site.in_sync()
        assert {name: site.knarr("read", ROOT + name) for name in files_in(site.path(PRIMARY))} == first
        assert site.stop() == 0
        lose_primary(site, catalog=True)


def test_a_backup_in_mid_work_gives_all_writes_or_exactly_its_recovery_point(site):
    in_mid_work(site)


def test_an_encrypted_backup_in_mid_work_restores_with_a_retired_key(site):
    in_mid_work(site, True)


def damaged(site):
    lag_with_two(site)
    for name in "a", "d/new", "gone":
        replace(site.path("c/default/resources", name), LAST[name].upper())
    lose_primary(site, catalog=True)
    notes = json.loads(site.knarr("recover", "--from", "c", "--json", code=1))["notes"]
    assert (notes["older"]["first"], notes["missing"]["first"], notes["damaged"]["count"]) == ([ROOT + "a"], [ROOT + "d/new"], 3)
    assert contents(site) == {"a": "first", "gone": "first"}
    has(content_of(site.path("data/.knarr/recovery.log")).decode(), "missing\t" + ROOT + "d/new")


def test_a_wrong_copy_never_reaches_the_primary_and_no_prune_takes_the_last_copy(site):
    damaged(site)
    has(site.knarr("recover", code=1), "missing (1)", "older (1)")
    site.start()
    until(lambda: site.status("c")["missing"] > 0, "the copy is a finding")
    site.knarr("backup", "prune", "c", "--yes")
    assert content_of(site.path("c/default/resources/d/new")) == b"NEW"


def test_a_backup_that_fills_or_pauses_passes_no_drill(site):
    os.makedirs(site.path(PRIMARY))
    for number in range(1500):
        replace(site.path(PRIMARY, str(number)), str(number))
    site.configure([flaky("b", site.path("b"), site.steer("control", "put slow 20"))])
    site.start()
    until(lambda: glob.glob(site.path("b/default/resources/*")), "the manifest names a first file")
    site.stop(signal.SIGKILL)
    site.steer("control", "")
    has(site.knarr("drill", code=1), "has not finished its first copy")
    site.start()
    site.in_sync()
    result = json.loads(site.knarr("drill", "--json"))
    assert (result["found"]["files"], result["fetched"]["files"]) == (1500, 750), "a sample"
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "late", "late")
    has(site.refused("drill"), "'b' is paused, and lacks the last changes of 1 path")


def test_without_a_server_a_drill_names_the_files_that_a_backup_has_not_got(site):
    site.configure([backup("b", site.path("b"), excludes=[extensions("zip")]), backup("c", site.path("c"))])
    site.start()
    site.write(ROOT + "a", "first")
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "only-for-c.zip", "x", "--acks", "1")
    assert site.stop() == 0
    site.knarr("drill", "b")
    site.start()
    for name in "a", "new":
        site.write(ROOT + name, "second", "--acks", "1")
    assert site.stop() == 0
    has(site.knarr("drill", "b", code=1), "missing (1)", ROOT + "new (not copied before the server stopped)", "older (1)")
    site.knarr("drill", "c")
    site.knarr("drill")
    site.start()
    site.knarr("backup", "resume", "b")
    site.write(ROOT + "last", "x")
    site.in_sync()
    site.stop(signal.SIGKILL)
    site.knarr("drill", "b")


def test_a_drill_fails_for_a_backup_that_was_rolled_back_unless_the_catalog_is_lost(site):
    def roll_back():
        subprocess.run(["rsync", "-aHX", "--delete", site.path("snapshot/"), site.path("b/")], check=True)

    two(site)
    site.start()
    site.write(ROOT + "a", "first")
    site.in_sync()
    assert site.stop() == 0
    subprocess.run(["cp", "-a", site.path("b"), site.path("snapshot")], check=True)
    site.start()
    site.write(ROOT + "new", "second")
    site.in_sync()
    roll_back()
    has(site.knarr("drill", "b", code=1), "'b' lacks changes that it once had", "knarr verify --repair")
    site.knarr("verify", "--repair")
    site.in_sync()
    has(site.knarr("drill", "b"), "2 files")
    assert site.stop() == 0
    roll_back()
    has(site.knarr("drill", "b", code=1), "'b' lacks changes that it once had")
    site.knarr("drill")
    for file in glob.glob(site.path("data/.knarr/catalog*")):
        os.remove(file)
    site.knarr("drill", "b")


def test_a_drill_fails_for_a_backup_that_lags_by_more_than_is_allowed(site):
    site.configure([backup("b", site.path("b"))])
    site.start()
    site.write(ROOT + "a", "first")
    site.in_sync()
    site.knarr("backup", "limit", "b", "100K")
    site.knarr("put", "-", ROOT + "large", stdin=b"x" * (30 << 20))
    site.knarr("drill", "b")
    site.knarr("config", "set", "knarr.max_lag_s", "1")
    until(lambda: "backup_lagging" in site.knarr("status"), "it lags")
    has(site.refused("drill", "b"), "lacks the last changes of 1 path")


def test_a_restored_file_stays_in_the_manifest_though_the_positions_begin_lower(site):
    """Each start raises the positions. The backup has announced a write that never comes."""
    site.configure([flaky("b", site.path("b"), site.steer("control", ""))])
    for _ in range(3):
        site.start()
        site.write(ROOT + "a", "first")
        site.in_sync()
        assert site.stop() == 0
    site.start()
    site.knarr("backup", "limit", "b", "100K")
    site.knarr("put", "-", ROOT + "a", stdin=b"x" * (30 << 20))
    until(lambda: "pending (1)" in site.knarr("drill"), "the row is announced")
    site.stop(signal.SIGKILL)
    lose_primary(site, catalog=True)
    has(site.knarr("recover", code=1), "older (1)")
    ends_well(site, {"a": "first"}, "b")
    lose_primary(site, catalog=True)
    site.knarr("recover", "--consistent")
    assert contents(site) == {"a": "first"}


def test_a_forged_manifest_neither_outranks_the_catalog_nor_leaves_the_root(site):
    site.configure([backup("b", site.path("b"))])
    site.start()
    seq = json.loads(site.write(ROOT + "a", "pay ann", "--json", "--wait"))["seq"]
    assert site.stop() == 0
    replace(site.path("b/default/resources/a"), "pay eve")
    rows = [("/default/resources/a", seq, 7), ("/default/resources/huge", seq + 1, 1 << 62), ("/.knarr-planted", seq + 1, 7),
            ("/default/resources/last", (1 << 64) - 1, 7), ("/../escaped", seq + 1, 7)]
    with open(site.path("b/.knarr-manifest/redone"), "wb") as file:
        file.write(msgpack.packb(["SEGMENT", 1, 1 << 40, 1, b""] + [0] * 22))
        for path, number, size in rows:
            file.write(msgpack.packb(["ITEM", path, 1 << 50, number, 0, 0, size, 0o644, 1, hashlib.sha256(b"pay eve").digest(),
                                      b"", 0, 0]))
    lose_primary(site)
    has(site.knarr("recover", code=1), "missing (2)")
    assert sorted(os.listdir(site.path("data"))) == [".knarr", "viking"]
    assert (contents(site), os.path.exists(site.path("data/viking/.knarr-planted"))) == ({}, False)


def test_a_drill_finds_what_a_recovery_would_lack_with_and_without_a_server(site):
    site.configure([backup("b", site.path("b"), excludes=[extensions("zip")])])
    site.start()
    for size in range(1, 6):  # some of these are only in the intake log
        site.write(ROOT + "a", "x" * size, "--wait")
        os.remove(site.path(PRIMARY, "a"))
        has(site.knarr("drill"), "verified 1 file, %d B" % size)
    site.knarr("config", "reload")
    site.write(ROOT + "b.zip", "excluded")
    site.write(ROOT + "c", "right")
    site.in_sync()
    assert site.stop() == 0
    replace(site.path("b/default/resources/c"), "wrong")
    site.start()
    served = json.loads(site.knarr("drill", "--all", "--json", code=1))
    assert site.stop() == 0
    replace(site.path("b/default/resources/c"), "wrong")  # the server has repaired that copy
    dead = site.path("data/viking" if AT_WORKERS else "data")  # the workers' socket is in .knarr
    os.rename(dead, site.path("dead"))
    for result in served, json.loads(site.knarr("drill", "--json", code=1)):
        assert (result["fetched"]["files"], sorted(result["notes"]["missing"]["first"])) == (1, [ROOT + "b.zip", ROOT + "c"])
    assert not os.path.exists(dead)


def test_a_drill_beside_busy_clients_raises_no_alarm(site):
    def work():
        while not is_over.is_set():
            for number in range(100):
                replace(site.path("in", str(number)), os.urandom(8).hex())
            site.knarr("put", "-r", site.path("in"), ROOT + "d")
            site.knarr("mv", ROOT + "d/7", ROOT + "moved")

    two(site)
    site.start()
    site.write(ROOT + "a", "first")
    site.in_sync()
    os.mkdir(site.path("in"))
    is_over, client = threading.Event(), threading.Thread(target=work)
    client.start()
    try:
        until(lambda: os.path.exists(site.path("b/default/resources/moved")), "the client works")
        for _ in range(5):
            assert "damaged" not in site.knarr("drill", "--all")
        assert client.is_alive()
    finally:
        is_over.set()
        client.join()


@pytest.mark.parametrize("versions", [1, 2], ids=["of the newest version", "of an earlier version"])
def test_a_torn_copy_of_the_right_size_is_no_older_version(site, versions):
    """A power cut has left zeros of a new file. The backup finds them, and fails to replace them. Two recoveries follow."""
    def item():
        return manifest.items_of(site.path("b"))["/default/resources/file"]

    site.configure([flaky("b", site.path("b"), site.steer("control", ""))])
    site.start()
    site.write(ROOT + "stays", "stays", "--wait")
    site.steer("control", "put fail refused permission_denied path=file")
    site.write(ROOT + "file", "first")
    until(lambda: site.status("b")["state"] == "stalled", "the first version has failed")
    time_ns, copy = os.stat(site.path(PRIMARY, "file")).st_mtime_ns, site.path("b/default/resources/file")
    if versions == 2:
        site.write(ROOT + "file", "second")
        until(lambda: item()["size"] == len("second"), "b has the second row")
    assert site.stop() == 0
    replace(copy, "\0" * len("first"))
    os.utime(copy, ns=(time_ns, time_ns))
    site.start()
    site.knarr("backup", "retry")
    until(lambda: item()["copy"], "b has recorded the torn copy")
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    site.steer("control", "")
    has(site.knarr("recover", code=1), "missing (1)")
    site.start()
    site.write(ROOT + "later", "later")
    until(lambda: manifest.head_of(site.path("b"))["recovery_seq"] > 1 << 32, "b has a recovery point with the missing file")
    assert site.stop() == 0
    has(site.knarr("recover", code=1), "missing (1)")
    assert contents(site) == {"stays": "stays", "later": "later"}
