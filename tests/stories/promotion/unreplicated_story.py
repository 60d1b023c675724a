"""A place returns with writes that a recovery passes over, or that have no path yet. They stay until the user has them."""

import os
import shutil
import signal

import pytest

from support import MIB, ROOT, backup, content_of, encryption, has, replace, until
from support.buckets import store
from support.disks import Mounted
from support.expect import needs_no_worker
from support.health import await_saved_end, codes, disk, ends_ok, expect, follow
from support.places import start_is_refused
from support.promotion import is_healthy, stored
from support.workers import Worker

LARGE = "large " * 50000  # goes through a stage
WITH_ENCRYPTION = pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.slow)])


def begin(site, *names, is_encrypted=False, agfs=None, **items):
    """Write these files to the backups "a" and "b". Then "a" begins to lag."""
    encryption.configure(site, disk(site, "a", **items), disk(site, "b", **items), on=is_encrypted, agfs=agfs)
    site.start()
    for name in "same", *names:
        site.write(name, "old")
    site.in_sync()
    site.knarr("backup", "pause", "a")


def put(site, name, content, *more):
    site.knarr("put", "-", name, *more, stdin=content.encode())


def rescue(site, place, count):
    """Follow the advice, after a prune that must spare the files. Returns {path in the new directory: content}."""
    remedy = expect(site, "files_unreplicated", place, ": %d file" % count)
    site.knarr("backup", "prune", place, "--yes")
    site.knarr("verify", code=1)
    follow(site, remedy, "knarr backup rescue " + place, "out")
    assert "files_unreplicated" not in codes(site)
    paths = [os.path.join(directory, name) for directory, _, names in os.walk(site.path("out")) for name in names]
    return {os.path.relpath(path, site.path("out")).replace("default/resources/", ""): content_of(path).decode("latin-1") for path in paths}


def ends_well(site, place):
    site.in_sync()
    site.knarr("backup", "prune", place, "--yes")
    site.knarr("verify", "--content")
    is_healthy(site)


# ---- a backup returns with later writes ------------------------------------------------------------


def lose_primary_while_b_is_away(site):
    site.knarr("wait", "--on", "b")
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"), ignore_errors=os.path.ismount(site.path("data")))
    os.rename(site.path("b"), site.path("away"))
    site.run("recover")
    site.start()


def bring_b_back(site):
    os.rename(site.path("away"), site.path("b"))
    until(lambda: "knarr recover --from b" in site.knarr("status"), "the advice")
    assert site.stop() == 0


@WITH_ENCRYPTION
def test_recover_from_keeps_the_writes_that_it_passes_over(site, is_encrypted):
    begin(site, "appended", "removed", "repeated", "untouched", is_encrypted=is_encrypted)
    site.write("appended", " late", "--append")
    late = ["removed", "repeated", "untouched", "to-directory", "to-file/x"]
    for name in late:
        put(site, name, LARGE if name == "removed" else "late")
    lose_primary_while_b_is_away(site)
    site.write("appended", " new", "--append")
    site.knarr("backup", "pause", "a")  # keeps the tombstone
    site.knarr("rm", "removed")
    for name in "to-directory/x", "to-file":
        site.write(name, "new")
    site.write("repeated", "late")
    bring_b_back(site)
    for _ in "first", "again":
        has(site.knarr("recover", "--from", "b", code=1), "unreplicated (4)", ROOT + "appended", "knarr backup rescue primary")
    site.start()
    site.knarr("backup", "resume", "a")
    site.in_sync()
    assert [site.knarr("cat", name) for name in ("appended", "untouched")] == ["old new", "late"]
    assert rescue(site, "primary", 4) == {"appended": "old late", "removed": LARGE, "to-directory": "late", "to-file/x": "late"}
    ends_well(site, "primary")


def pass_over_one_write(site, name="log", **more):
    begin(site, name, **more)
    site.write(name, "late")
    lose_primary_while_b_is_away(site)
    site.write(name, "new")
    bring_b_back(site)


@pytest.mark.parametrize("way", ["room", "start", "detour"])
def test_recover_from_says_how_to_go_on_with_a_full_primary(site, way):
    """Only a running server can remove the primary's files, so there must also be a way that needs no room for the writes."""
    late = "late " * 200000
    with Mounted(site, "data", 32 * MIB) as primary:
        begin(site, "log", "untouched")
        for name in "log", "untouched":
            put(site, name, late)
        lose_primary_while_b_is_away(site)
        site.write("log", "new")
        bring_b_back(site)
        primary.fill()
        os.truncate(site.path("data/.filler"), os.path.getsize(site.path("data/.filler")) - MIB // 2)
        has(site.refused("recover", "--from", "b"), "No space", "Make room", "repeat the command", "for now: knarr recover\n")
        has(site.run(name="knarrd").stderr.decode(), "To go on: knarr recover --from b")
        if way == "detour":  # the first run keeps a file without a row, so its catalog does not describe the primary
            replace(site.path("data/viking/default/resources/stray"), "stray")
        if way != "room":
            has(site.refused("recover"), "the server can start")
        if way == "start":
            site.start()
            assert site.knarr("cat", "log") == "new"
            until(lambda: "knarr recover --from b" in site.knarr("status"), "the advice")
            assert site.stop() == 0
        primary.empty()
        has(site.knarr("recover", "--from", "b", code=1), "unreplicated (1)")
        site.start()
        site.knarr("backup", "resume", "a")
        site.in_sync()
        assert [site.knarr("cat", name) for name in ("log", "untouched")] == ["new", late]
        assert rescue(site, "primary", 1) == {"log": late}
        ends_well(site, "primary")


def test_a_crash_does_not_undo_a_rescue(site):
    pass_over_one_write(site)
    site.knarr("recover", "--from", "b", code=1)
    site.knarr("config", "set", "knarr.checkpoint_interval_ms", "3600000")
    site.start()
    assert rescue(site, "primary", 1) == {"log": "late"}
    await_saved_end(site, "unreplicated")
    site.stop(signal.SIGKILL)
    site.start()
    assert "files_unreplicated" not in codes(site)


@pytest.mark.slow
def test_redirected_content_that_is_passed_over_is_kept(site):
    pass_over_one_write(site, "x.zip", agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["a", "b"]}]})
    site.knarr("recover", "--from", "b", code=1)
    site.start()
    assert rescue(site, "primary", 1) == {"x.zip": "late"}


@pytest.mark.slow
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_write_that_was_passed_over_outlasts_the_catalog_and_a_promotion(site, is_encrypted):
    needs_no_worker("a worker's backup is promoted on its own machine")
    pass_over_one_write(site, is_encrypted=is_encrypted)
    site.knarr("recover", "--from", "b", code=1)
    site.start()
    site.in_sync()
    assert site.stop() == 0
    site.rebuild_catalog(code=1)
    site.start()
    expect(site, "files_unreplicated", "primary")
    site.in_sync()
    site.knarr("promote", "a", "--yes")
    site.in_sync()
    expect(site, "files_unreplicated", "former-primary")
    has(site.refused("backup", "remove", "former-primary"), "knarr backup rescue former-primary")
    assert rescue(site, "former-primary", 1) == {"log": "late"}
    ends_well(site, "former-primary")


@pytest.mark.slow
def test_a_kept_write_is_named_before_the_status_forgets_it(site):
    pass_over_one_write(site)
    site.knarr("recover", "--from", "b", code=1)
    site.start()
    site.in_sync()
    assert site.stop() == 0
    has(site.run("openviking", "export").stderr.decode(), "knarr backup rescue primary")
    shutil.rmtree(site.path("data/viking"))
    has(site.knarr("recover", code=1), "missing (1)", ROOT + "log (its unreplicated version")
    site.start()
    is_healthy(site)


@pytest.mark.slow
def test_a_primary_in_a_bucket_keeps_a_write_of_a_backup_that_returns(site, service):
    encryption.configure(site, disk(site, "a"), disk(site, "b"), agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    site.write("log", "old")
    site.in_sync()
    site.knarr("backup", "pause", "a")
    site.write("log", "late")
    encryption.configure(site, disk(site, "a"), disk(site, "b"), agfs={"backend": "s3", "s3": store(service, prefix="new")["s3"]})
    lose_primary_while_b_is_away(site)
    site.write("log", "new")
    bring_b_back(site)
    site.knarr("recover", "--from", "b", code=1)
    site.start()
    assert rescue(site, "primary", 1) == {"log": "late"}
    ends_well(site, "primary")


@pytest.mark.slow
def test_a_recovery_of_missing_files_keeps_those_that_a_client_has_written_again(site):
    site.configure([disk(site, "a", without="big"), disk(site, "b")])
    site.start()
    for name in "small", "big/rewritten", "big/untouched":
        site.write(name, name)
    site.in_sync()
    lose_primary_while_b_is_away(site)
    site.write("big/rewritten", "new")
    os.rename(site.path("away"), site.path("b"))
    until(lambda: "may have the files that the last recovery reported as missing" in site.knarr("status"), "the advice")
    assert site.stop() == 0
    has(site.knarr("recover", code=1), "unreplicated (1)", ROOT + "big/rewritten")
    site.start()
    site.in_sync()
    assert site.knarr("cat", "big/untouched") == "big/untouched"
    assert "redirected" not in site.knarr("verify", code=1)
    assert rescue(site, "primary", 1) == {"big/rewritten": "big/rewritten"}
    ends_well(site, "primary")


@WITH_ENCRYPTION
def test_a_returning_backup_keeps_what_the_recovery_has_missed(site, is_encrypted):
    names = ["appended", "removed", "outdated"]
    begin(site, *names, is_encrypted=is_encrypted)
    site.knarr("backup", "limit", "a", "1K")
    site.knarr("backup", "resume", "a")
    for name in "appended", "removed":
        put(site, name, LARGE)
    site.knarr("wait", "--on", "b")
    until(lambda: "older (2)" in site.run("drill", "a").stdout.decode() or "pending (2)" in site.run("drill", "a").stdout.decode(), "'a' has announced both")
    lose_primary_while_b_is_away(site)
    for name in "appended", "outdated":
        site.write(name, " new", "--append")
    site.knarr("rm", "removed")
    os.rename(site.path("away"), site.path("b"))
    site.in_sync()
    assert rescue(site, "b", 2) == {"appended": LARGE, "removed": LARGE}
    ends_well(site, "b")


# ---- the old disk returns at its old path ------------------------------------------------------------


def unplug_primary(site, how=signal.SIGTERM):
    site.stop(how)
    os.rename(site.path("data/viking"), site.path("home"))


def recover_and_resume(site):
    site.run("recover")
    site.start()
    for name in "a", "b":
        site.knarr("backup", "resume", name)
    site.in_sync()


def plug_in_at_old_path(site):
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    os.rename(site.path("home"), site.path("data/viking"))


@WITH_ENCRYPTION
def test_the_old_disk_at_its_old_path_keeps_both_texts(site, is_encrypted):
    begin(site, "thesis", "removed", is_encrypted=is_encrypted)
    site.knarr("backup", "pause", "b")
    for name in "thesis", "removed", "added":
        site.write(name, "late")
    unplug_primary(site)
    recover_and_resume(site)
    site.write("other", "new")
    site.knarr("rm", "removed")
    site.in_sync()
    site.knarr("backup", "pause", "a")
    site.write("removed", "new")  # a path that the recovery knows, and empties
    site.knarr("rm", "removed")
    plug_in_at_old_path(site)
    start_is_refused(site, "has an old disk returned?", "knarr recover")
    has(site.knarr("recover", code=1), "unreplicated (2)", ROOT + "thesis", "knarr backup rescue primary")
    site.start()
    site.knarr("backup", "resume", "a")
    assert [site.knarr("cat", name) for name in ("thesis", "added", "other")] == ["old", "late", "new"]
    assert rescue(site, "primary", 2) == {"thesis": "late", "removed": "late"}
    ends_well(site, "primary")


def test_the_old_disk_is_recognized_after_the_loss_of_the_catalog(site):
    begin(site, "thesis")
    site.knarr("backup", "pause", "b")
    site.write("thesis", "late")
    unplug_primary(site)
    shutil.rmtree(site.path("data"))
    recover_and_resume(site)
    site.write("thesis", "new")
    site.in_sync()
    plug_in_at_old_path(site)
    start_is_refused(site, "has an old disk returned?", "knarr recover")
    has(site.refused("backup", "accept", "primary"), "knarr recover")
    site.knarr("recover", code=1)
    site.start()
    assert site.knarr("cat", "thesis") == "new"
    assert rescue(site, "primary", 1) == {"thesis": "late"}


@pytest.mark.slow
def test_a_snapshot_of_the_primary_has_no_unreplicated_files(site):
    begin(site, "thesis")
    assert site.stop() == 0
    shutil.copytree(site.path("data/viking"), site.path("home"))
    site.start()
    site.write("thesis", "new", "--acks", "1")
    plug_in_at_old_path(site)
    site.knarr("recover")
    site.start()
    site.knarr("backup", "resume", "a")
    ends_ok(site, "files_set_aside")


@WITH_ENCRYPTION
def test_the_earlier_versions_in_a_snapshot_from_before_a_recovery_are_only_set_aside(site, is_encrypted):
    begin(site, "before", "after", "removed", is_encrypted=is_encrypted, keep_days=30)
    site.knarr("backup", "resume", "a")
    until(lambda: os.path.exists(site.path("data/viking/.knarr-place-seq")), "a checkpoint")
    shutil.copytree(site.path("data/viking"), site.path("home"), ignore=shutil.ignore_patterns(".knarr-stage"))
    site.write("before", "new")
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("data/viking"))
    recover_and_resume(site)
    site.write("after", "new")
    site.knarr("backup", "pause", "a")  # keeps the tombstone
    site.knarr("rm", "removed")
    site.knarr("wait", "--on", "b")
    plug_in_at_old_path(site)
    has(site.knarr("recover"), "aside (3)")
    site.start()
    site.knarr("backup", "resume", "a")
    ends_ok(site, "files_set_aside")


def test_a_last_write_that_brings_back_an_earlier_version_is_unreplicated(site):
    begin(site, "thesis", keep_days=30)
    first = os.stat(stored(site, "data/viking", "thesis"))
    site.write("thesis", "bad")
    site.knarr("wait", "--on", "b")
    site.knarr("backup", "pause", "b")
    site.write("thesis", "old")
    unplug_primary(site)
    os.utime(stored(site, "home", "thesis"), ns=(first.st_atime_ns, first.st_mtime_ns))  # as a restore does
    shutil.rmtree(site.path("data"))
    site.run("recover")
    site.start()  # "a" may still have the first version as its newest
    plug_in_at_old_path(site)
    has(site.knarr("recover", code=1), "unreplicated (1)", ROOT + "thesis")


@WITH_ENCRYPTION
def test_that_write_is_also_unreplicated_if_no_checkpoint_has_followed_the_mistake(site, is_encrypted):
    begin(site, "thesis", is_encrypted=is_encrypted, keep_days=30)
    assert site.stop() == 0  # with a checkpoint
    shutil.copy2(stored(site, "data/viking", "thesis"), site.path("first"))
    site.start()
    site.write("thesis", "bad")
    site.knarr("wait", "--on", "b")
    unplug_primary(site, signal.SIGKILL)
    os.replace(site.path("first"), stored(site, "home", "thesis"))  # a real restore would need a pause of "b", and so a checkpoint
    shutil.rmtree(site.path("data"))
    recover_and_resume(site)
    site.write("thesis", "new")
    site.in_sync()
    plug_in_at_old_path(site)
    has(site.knarr("recover", code=1), "unreplicated (1)", ROOT + "thesis")
    site.start()
    assert rescue(site, "primary", 1) == {"thesis": "old"}


@pytest.mark.parametrize("lags", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_recover_from_also_takes_a_backup_that_has_no_further_changes(site, lags):
    begin(site, "thesis")
    site.knarr("backup", "pause", "b")
    site.write("thesis", "late")
    assert site.stop() == 0
    os.rename(site.path("data"), site.path("home"))
    recover_and_resume(site)
    for name in "thesis", "removed":
        site.write(name, "new")
    site.in_sync()
    if lags:
        site.knarr("backup", "pause", "b")
    site.knarr("rm", "removed")
    site.knarr("wait", "--on", "a")
    if not lags:
        site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.rename(site.path("home"), site.path("data"))
    assert "--from b" not in site.knarr("recover", "--from", "a", code=1)
    site.start()
    for name in "a", "b":
        site.knarr("backup", "resume", name)
    site.in_sync()
    assert site.knarr("ls", ROOT).split() == ["same", "thesis"]
    assert rescue(site, "primary", 1) == {"thesis": "new"}
    ends_ok(site, "files_set_aside", "files_set_aside", "files_set_aside")


# ---- stages --------------------------------------------------------------------------------------------


def begin_without_checkpoints(site, *names, **more):
    begin(site, *names, **more)
    assert site.stop() == 0
    site.knarr("config", "set", "knarr.checkpoint_interval_ms", "60000")
    site.start()


def cut_power_after_large_writes(site, is_encrypted, account="ann"):
    """Both writes are answered and lie in their stages, but their links were not durable. Only "copied" has reached a backup."""
    begin_without_checkpoints(site, "torn", is_encrypted=is_encrypted)
    put(site, "copied", LARGE.upper(), "--acks", "1")
    site.knarr("wait", "--on", "b")
    os.rename(site.path("b"), site.path("away"))  # a pause would cause a checkpoint
    put(site, "photo", LARGE, "--account", account)
    site.stop(signal.SIGKILL)
    os.rename(site.path("away"), site.path("b"))
    assert len(os.listdir(site.path("data/viking/.knarr-stage"))) >= 2
    os.remove(stored(site, "data/viking", "copied"))
    os.remove(site.path("data/viking", account, "resources/photo"))


def accept_old_disk(site):
    until(lambda: "knarr backup accept home" in site.knarr("status"), "the advice to accept the disk")
    site.knarr("backup", "accept", "home")
    site.in_sync()


@WITH_ENCRYPTION
def test_the_last_large_write_is_rescued_from_its_stage(site, is_encrypted):
    needs_no_worker("the old disk is accepted on the server's machine")
    cut_power_after_large_writes(site, is_encrypted)
    os.rename(site.path("data/viking"), site.path("home"))
    torn = stored(site, "home", "torn")
    before = os.stat(torn)
    os.truncate(torn, 1)
    os.utime(torn, ns=(before.st_atime_ns, before.st_mtime_ns))
    rest = content_of(torn).decode("latin-1")
    recover_and_resume(site)
    site.run("backup", "add", "home", site.path("home"))
    accept_old_disk(site)
    rescued = rescue(site, "home", 2)
    assert rescued.pop("ann/resources/photo") == LARGE
    assert [(name.split(".aside-")[0], content) for name, content in rescued.items()] == [("damaged/torn", rest)]
    ends_well(site, "home")


@pytest.mark.slow
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_worker_on_the_old_disk_keeps_its_stages(site, is_encrypted):
    needs_no_worker("the story starts its own worker")
    cut_power_after_large_writes(site, is_encrypted, account="default")
    os.rename(site.path("data/viking"), site.path("home"))
    recover_and_resume(site)
    Worker(site, backup=backup("home", site.path("home"), keep_days=None), environment={"OPENVIKING_CONFIG_FILE": site.path("none.conf")})
    site.knarr("config", "set", "storage.agfs.backups.items[]", '{"name": "home", "backend": "remote"}')
    site.stop()
    site.start()
    accept_old_disk(site)
    assert sorted(rescue(site, "home", 2).values()) == [LARGE.upper(), LARGE]  # only the server's machine has the recovery's list


@pytest.mark.slow
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_stage_is_kept_if_the_primary_survives_its_workspace(site, is_encrypted):
    cut_power_after_large_writes(site, is_encrypted)
    shutil.rmtree(site.path("data/.knarr"))
    has(site.knarr("recover", code=1), "unreplicated (1)", "unnamed-")
    site.start()
    has(site.knarr("verify", code=1), "unnamed-")
    assert list(rescue(site, "primary", 1).values()) == [LARGE]
    ends_well(site, "primary")


@WITH_ENCRYPTION
def test_the_stage_of_a_version_that_a_backup_has_is_not_unreplicated(site, is_encrypted):
    begin_without_checkpoints(site, is_encrypted=is_encrypted, keep_days=30)
    for name in "replaced", "removed", "newest":
        put(site, name, name + LARGE)
    site.knarr("wait", "--on", "b")
    put(site, "replaced", LARGE)
    site.knarr("rm", "removed")
    site.knarr("wait", "--on", "b")
    os.rename(site.path("b"), site.path("away"))
    put(site, "newest", "only here" + LARGE)
    site.stop(signal.SIGKILL)
    os.rename(site.path("away"), site.path("b"))
    assert len(os.listdir(site.path("data/viking/.knarr-stage"))) >= 5
    shutil.rmtree(site.path("data/.knarr"))
    for _ in "first", "again":
        assert "unreplicated" not in site.knarr("recover")


def test_a_missing_file_casts_no_doubt_on_the_stage_of_another(site):
    begin_without_checkpoints(site, without="private")
    put(site, "copied", LARGE.upper())
    put(site, "private/photo", LARGE)
    site.knarr("wait", "--on", "b")
    until(lambda: "private/photo" in site.run("drill", "b").stdout.decode(), "'b' lists the excluded file")
    site.stop(signal.SIGKILL)
    for name in "copied", "private/photo":
        os.remove(stored(site, "data/viking", name))
    shutil.rmtree(site.path("data/.knarr"))
    has(site.knarr("recover", code=1), "missing (1)", "unreplicated (1)")
    site.start()
    assert list(rescue(site, "primary", 1).values()) == [LARGE]


def test_a_backups_version_explains_only_one_stage(site):
    begin_without_checkpoints(site, keep_days=30)
    put(site, "photo", LARGE)
    shutil.copy2(stored(site, "data/viking", "photo"), site.path("first"))
    site.knarr("wait", "--on", "b")
    site.write("photo", "bad")
    site.knarr("wait", "--on", "b")
    site.stop(signal.SIGKILL)
    os.rename(site.path("first"), site.path("data/viking/.knarr-stage/1"))  # as a restore leaves it, if its link is lost
    shutil.rmtree(site.path("data/.knarr"))
    has(site.knarr("recover", code=1), "unreplicated (", "unnamed-")


@pytest.mark.slow
def test_a_stage_is_kept_if_the_old_disk_returns_at_its_old_path(site):
    cut_power_after_large_writes(site, False)
    os.rename(site.path("data/viking"), site.path("home"))
    recover_and_resume(site)
    plug_in_at_old_path(site)
    site.knarr("recover", code=1)
    site.start()
    assert rescue(site, "primary", 1) == {"ann/resources/photo": LARGE}


# ---- a lost primary as a backup ----------------------------------------------------------------------


def bring_back_as_backup(site, *names):
    begin(site)
    site.knarr("backup", "pause", "b")
    for name in names:
        site.write(name, "late")
    unplug_primary(site)
    shutil.rmtree(site.path("data"))
    recover_and_resume(site)
    site.run("backup", "add", "home", site.path("home"))
    accept_old_disk(site)


def test_a_write_before_the_search_replaces_no_unreplicated_file(site):
    needs_no_worker("the old disk is accepted on the server's machine")
    bring_back_as_backup(site, "found", "directory/x")
    replace(stored(site, "home", "unreported"), "late")  # as if a power cut had taken its finding
    for name in "unreported", "directory":
        site.write(name, "new", "--wait")
    expect(site, "files_unreplicated", "home", "3 files")
    has(site.refused("backup", "remove", "home"), "knarr backup rescue home", "knarr backup remove home --force")
    has(site.refused("backup", "rescue", "home", stored(site, "home", "out")), "inside a primary or a backup")
    rescued = rescue(site, "home", 3)
    assert {name.split(".aside-")[0]: content for name, content in rescued.items()} == dict.fromkeys(["found", "directory/x", "unreported"], "late")
    ends_well(site, "home")
