"""Rare obstacles to a recovery, a promotion or a drill. The command gets past each one, or says what it cannot do."""

import os
import re
import shutil
import signal
import subprocess

import pytest

from support import MIB, ROOT, backup, content_of, has, manifest, replace, suspended, tree, until
from support.buckets import store
from support.disks import Mounted
from support.encryption import configure as encrypt
from support.former_primary import promote_and_stop
from support.places import put_back
from support.recovery import PRIMARY, begin, contents, drop_items, lose_primary, steered, stop_and_lose_workspace, two, write_in_vain
from support.redirects import await_released, clients_see, extensions, rule
from support.terminal import Terminal
from support.versions import moment
from support.workers import FAR, Worker

ZIP_TO_B = {"redirects": [rule(extensions("zip"), "b")]}


def edit_marker(place, pattern, line):
    marker = os.path.join(place, ".knarr-place")
    text, count = re.subn("(?m)" + pattern, line, content_of(marker).decode())
    assert count > 0, text
    replace(marker, text)


# ---- the primary -----------------------------------------------------------------------------------


def test_the_files_of_another_workspace_are_not_overwritten(site):
    site.configure([])
    begin(site, a="theirs")
    assert site.stop() == 0
    os.rename(site.path("data"), site.path("theirs"))
    site.configure([backup("b", site.path("b"))])
    begin(site, a="ours")
    stop_and_lose_workspace(site)
    os.rename(site.path("theirs/viking"), site.path("data/viking"))
    has(site.refused("recover"), "belong to another workspace")
    assert contents(site) == {"a": "theirs"}


def test_a_primary_is_adopted_again_if_no_server_has_started_since(site):
    site.configure([])
    begin(site, a="stays")
    assert site.stop() == 0
    site.rebuild_catalog()
    site.knarr("recover")
    site.start()
    clients_see(site, a="stays")


def test_a_large_file_that_is_right_stays_on_the_primary(site):
    site.configure()
    site.start()
    site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * (17 * MIB))
    assert site.stop() == 0
    has(site.rebuild_catalog(), "recovered 0 files", "the primary has 1 file")


def test_a_file_that_cannot_be_set_aside_is_not_replaced(site):
    site.configure()
    begin(site, a="right")
    assert site.stop() == 0
    replace(site.path(PRIMARY, "a"), "only here")
    done = site.run("recover", env={**site.environment(), "KNARR_FAULT": "call=mkdir path=.knarr-aside do=EIO"})
    assert (done.returncode, contents(site)) == (1, {"a": "only here"})


def test_to_names_a_directory_of_a_primary_that_it_may_not_list(site):
    site.configure([])
    begin(site, **{"open": "open", "closed/secret": "secret"})
    assert site.stop() == 0
    done = site.run("recover", "--location", site.path("data/viking"), "--to", "out",
                    env={**site.environment(), "KNARR_FAULT": "call=open,list path=resources/closed do=EACCES"})
    assert (done.returncode, content_of(site.path("out/default/resources/open"))) == (1, b"open")
    has(done.stdout.decode(), "missing (1)", ROOT + "closed")


def recover_refusing(site, *names):
    """Recover to a disk that refuses the files with these names. Returns the output."""
    faults = ";".join("call=rename path=%s do=EFBIG" % name for name in names)
    done = site.run("recover", env={**site.environment(), "KNARR_FAULT": faults})
    assert done.returncode == 1
    return done.stdout.decode()


def test_a_refused_file_of_the_recovery_point_is_named_although_a_client_has_removed_it_since(site):
    site.configure([steered(site, "b")])
    begin(site, removed="in the point")
    write_in_vain(site, "b", "stuck")
    site.knarr("rm", ROOT + "removed", "--wait")
    stop_and_lose_workspace(site)
    has(recover_refusing(site, "resources/removed"), "missing (2)", ROOT + "removed (")


def test_a_refused_file_that_only_the_journal_has_is_named_if_no_other_name_works_either(site):
    site.configure(knarr={"checkpoint_interval_ms": 3600000})
    begin(site, other="other")
    site.knarr("backup", "pause", "b1")
    site.write(ROOT + "late", "only in the journal")
    site.stop(signal.SIGKILL)
    lose_primary(site)
    said = recover_refusing(site, "resources/late", "/refused-")
    assert (ROOT + "late (" in said, "its content is in" in said, contents(site)) == (True, False, {"other": "other"})


# ---- the backups -----------------------------------------------------------------------------------


def test_consistent_needs_a_recovery_point(site):
    os.makedirs(site.path(PRIMARY))
    for name in "a", "stuck":
        replace(site.path(PRIMARY, name), name)
    site.configure([steered(site, "b")])
    site.steer("b.control", "put fail refused permission_denied path=stuck")
    site.start()
    until(lambda: site.status("b")["state"] == "stalled", "the first copy is stuck")
    stop_and_lose_workspace(site)
    has(site.refused("recover", "--consistent"), "no backup that was seen has a recovery point")


@pytest.mark.parametrize("pattern, line, words", [(r"^format \d+", "format 99", "format"), (r"^seq \d+", "seq %d" % (1 << 63), "not a knarr backup")],
                         ids=["a later format", "an impossible seq"])
def test_a_backup_whose_marker_cannot_be_used_is_left_out(site, pattern, line, words):
    two(site)
    begin(site, a="a")
    stop_and_lose_workspace(site)
    edit_marker(site.path("b"), pattern, line)
    has(site.knarr("recover", code=1), "'b' was not seen", words)
    assert contents(site) == {"a": "a"}


def test_a_backup_whose_manifest_is_unreadable_is_left_out_and_not_promoted(site):
    site.configure([backup("b", site.path("b")), backup("c", site.path("c"))])
    begin(site, a="a")
    stop_and_lose_workspace(site)
    unreadable = {**site.environment(), "KNARR_FAULT": "call=read path=/b/.knarr-manifest/ do=EIO"}
    has(site.run("promote", "b", "--yes", env=unreadable).stderr.decode(), "'b' was not seen")
    has(site.run("recover", env=unreadable).stdout.decode(), "'b' was not seen")
    assert contents(site) == {"a": "a"}


@pytest.mark.parametrize("size", [MIB // 2, 3 * MIB // 2], ids=["before the next piece", "within it"])
def test_a_copy_that_shrinks_while_it_is_read_does_not_reach_the_primary(site, size):
    site.configure([backup("b", site.path("b"))])
    site.start()
    site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * (3 * MIB))
    stop_and_lose_workspace(site)
    command = site.start_client("recover", KNARR_FAULT="call=write path=viking/default/resources when=1 do=freeze")
    os.waitid(os.P_PID, command.pid, os.WSTOPPED)
    replace(site.path("b/default/resources/large"), "x" * size)
    command.send_signal(signal.SIGCONT)
    has(command.communicate()[0].decode(), "missing (1)", "the content of the copy is wrong")
    assert contents(site) == {}


def test_damage_in_a_bucket_comes_with_the_advice_to_read_its_content(site, service):
    site.configure([store(service)])
    begin(site, a="right")
    assert site.stop() == 0
    service.ask("PUT", "/%s/openviking/default/resources/a" % service.bucket, body=b"wrong")
    has(site.knarr("drill", code=1), "damaged (1)", "add --content and --on NAME")


def test_a_backup_keeps_a_file_that_a_second_recovery_cannot_recognize(site):
    """With encryption, the row of a missing file has no hash, and the only manifest that had one is gone by then."""
    home = backup("b", site.path("b"), excludes=[extensions("zip")])
    encrypt(site, home, backup("c", site.path("c")))
    begin(site, **{"old.zip": "the last copy"})
    site.knarr("backup", "pause", "c")
    site.knarr("mv", ROOT + "old.zip", ROOT + "new.zip")
    site.knarr("wait", "--on", "b")
    stop_and_lose_workspace(site)
    os.rename(site.path("c"), site.path("away"))
    has(site.knarr("recover", code=1), "missing (1)")
    os.rename(site.path("away"), site.path("c"))
    encrypt(site, backup("c", site.path("c")))
    has(site.knarr("recover", code=1), "missing (1)")
    site.start()
    site.run("verify")
    site.run("backup", "prune", "c", "--yes")
    assert os.path.exists(site.path("c/default/resources/old.zip"))


def test_a_backup_follows_the_primary_after_a_merge_with_its_shorter_fork(site):
    site.configure([backup("b", site.path("b"))])
    begin(site, shared="shared")
    assert site.stop() == 0
    subprocess.run(["cp", "-a", "data", "snapshot"], cwd=site.directory, check=True)
    begin(site, theirs="theirs")
    assert site.stop() == 0
    put_back(site, "snapshot", "data")
    site.start()
    for text in "one", "two", "ours":
        site.write(ROOT + "ours", text)
    assert site.stop() == 0
    site.knarr("recover", "--from", "b")
    begin(site, later="later")
    stop_and_lose_workspace(site)
    site.knarr("recover")
    assert contents(site) == {name: name for name in ("shared", "theirs", "ours", "later")}


def test_a_backup_that_stops_answering_is_given_up_for_another_one(site):
    """The recovery waits twelve seconds for it."""
    site.configure([steered(site, "b"), backup("c", site.path("c"))])
    begin(site, a="a")
    stop_and_lose_workspace(site)
    site.steer("b.control", "read down path=resources/a")
    has(site.knarr("recover", code=1), "backup 'b' stopped answering")
    assert contents(site) == {"a": "a"}


def test_a_failed_search_for_unlisted_files_is_a_fault(site):
    site.configure([steered(site, "b")])
    begin(site, a="a")
    stop_and_lose_workspace(site)
    site.steer("b.control", "list fail retry io path=resources")
    has(site.knarr("recover", code=1), "'b' was not searched for unlisted files")
    assert contents(site) == {"a": "a"}


def test_changes_in_the_intake_log_of_a_read_only_disk_are_a_fault(site):
    def is_logged():
        site.write(ROOT + "a", "last", "--wait")
        return os.path.exists(site.path("b/.knarr-intake"))

    with Mounted(site, "b", 64 * MIB) as disk:
        site.configure([backup("b", site.path("b"))])
        begin(site, a="first")
        until(is_logged, "the backup has a log")
        site.stop(signal.SIGKILL)
        disk.remount("ro")
        lose_primary(site, catalog=True)
        has(site.knarr("recover", code=1), "may be only in its log", "make the backup writable")
        disk.remount("rw")
        site.knarr("recover")
        assert contents(site) == {"a": "last"}


@pytest.mark.parametrize("starts_server", [False, True])
def test_a_write_that_is_only_in_the_log_of_a_read_only_disk_outlives_the_first_recovery(site, starts_server):
    """The first change after a start goes into the marker at once. A power cut then undoes the write at its path."""
    copy = site.path("b/default/resources/a")
    with Mounted(site, "b", 64 * MIB) as disk:
        site.configure([backup("b", site.path("b"))])
        begin(site, a="first")
        assert site.stop() == 0
        shutil.copy2(copy, site.path("before"))
        begin(site)
        site.write(ROOT + "a", "last", "--wait")
        site.stop(signal.SIGKILL)
        os.remove(copy)
        shutil.copy2(site.path("before"), copy)
        disk.remount("ro")
        lose_primary(site, catalog=True)
        has(site.knarr("recover", code=1), "may be only in its log", "make the backup writable")
        assert contents(site) == {"a": "first"}
        disk.remount("rw")
        if starts_server:
            site.start()
            until(lambda: "knarr recover --from b" in site.knarr("status"), "the server leaves the backup alone")
            assert site.stop() == 0
        site.knarr("recover", *(["--from", "b"] if starts_server else []))
        assert contents(site) == {"a": "last"}


@pytest.mark.parametrize("spoil", [os.remove, lambda path: replace(path, "damaged")], ids=["removed", "damaged"])
def test_a_repeated_recovery_takes_the_changes_that_a_damaged_manifest_has_lost(site, spoil):
    """The marker of c still names those changes. The intact backup is away during the first recovery."""
    site.configure([backup("b", site.path("b")), backup("c", site.path("c"))])
    begin(site, a="first")
    assert site.stop() == 0
    earlier = set(os.listdir(site.path("c/.knarr-manifest")))
    begin(site, a="last", new="new")
    stop_and_lose_workspace(site)
    for name in set(os.listdir(site.path("c/.knarr-manifest"))) - earlier:
        spoil(site.path("c/.knarr-manifest", name))
    os.rename(site.path("b"), site.path("away"))
    for _ in range(2):
        has(site.knarr("recover", code=1), "'b' was not seen")
    os.rename(site.path("away"), site.path("b"))
    assert "older (" not in site.run("recover").stdout.decode()
    assert contents(site) == {"a": "last", "new": "new"}


@pytest.mark.parametrize("goes_back", [False, True], ids=["present", "at"])
def test_a_backup_whose_last_change_was_a_removal_is_not_ahead_of_its_recovery(site, goes_back):
    """The directory comes and goes during a pause, and leaves no row. The marker lags, as after a crash."""
    site.configure([dict(steered(site, "b"), keep_days=7 if goes_back else 0)])
    begin(site, a="a")
    options = ["--at", moment(site)] if goes_back else []
    write_in_vain(site, "b", "refused")
    site.knarr("backup", "pause", "b")
    site.knarr("mkdir", ROOT + "d")
    site.knarr("rm", "-r", ROOT + "d")
    site.knarr("backup", "resume", "b")
    until(lambda: site.status("b")["pending"] == 1, "the backup has applied the removal")
    stop_and_lose_workspace(site)
    edit_marker(site.path("b"), "^seq .*", "seq 1")
    site.steer("b.control", "")
    site.run("recover", *options)
    site.start()
    site.write(ROOT + "later", "later")
    until(lambda: os.path.exists(site.path("b/default/resources/later")), "the backup goes on")


def test_recover_from_stops_if_it_cannot_read_a_write_that_it_passes_over(site):
    site.configure([backup("b", site.path("b")), steered(site, "c")])
    begin(site, log="old")
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "log", "late")
    site.knarr("wait", "--on", "c")
    stop_and_lose_workspace(site)
    os.rename(site.path("c"), site.path("away"))
    site.knarr("recover", code=1)
    site.start()
    site.write(ROOT + "log", "new")
    assert site.stop() == 0
    os.rename(site.path("away"), site.path("c"))
    site.steer("c.control", "read fail retry timeout path=resources/log")
    has(site.refused("recover", "--from", "c"), "cannot keep the version of", "Repeat the command")
    site.steer("c.control", "")
    has(site.knarr("recover", "--from", "c", code=1), "unreplicated (1)")


@pytest.mark.parametrize("survives", ["the catalog", "another manifest"])
def test_redirected_content_is_found_by_its_id_on_a_backup_without_a_manifest(site, survives):
    site.configure([backup(name, site.path(name)) for name in "bc"], agfs=ZIP_TO_B)
    begin(site, **{"a.zip": "only on b"})
    await_released(site, "a.zip")
    assert site.stop() == 0
    lose_primary(site, catalog=survives != "the catalog")
    shutil.rmtree(site.path("b/.knarr-manifest"))
    os.remove(site.path("b/default/resources/a.zip"))  # the other name of that content
    assert "missing (" not in site.knarr("recover", code=1)
    site.start()
    clients_see(site, **{"a.zip": "only on b"})


# ---- encryption ------------------------------------------------------------------------------------


def test_a_plain_copy_does_not_pass_for_an_encrypted_one(site):
    encrypt(site, backup("b", site.path("b")))
    begin(site, a="text")
    stop_and_lose_workspace(site)
    replace(site.path("b/default/resources/a"), "text")
    has(site.knarr("recover", code=1), "missing (1)", "damaged (1)")


def test_a_plain_file_that_begins_like_an_encrypted_one_comes_back(site):
    """A client has stored an encrypted file as it is, and the encryption was turned on later."""
    encrypt(site, backup("other", site.path("other")))
    begin(site, a="text")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    envelope = content_of(site.path("other/default/resources/a"))
    encrypt(site, backup("b", site.path("b")), on=False)
    site.start()
    site.knarr("put", "-", ROOT + "a", "--wait", stdin=envelope)
    stop_and_lose_workspace(site)
    encrypt(site, backup("b", site.path("b")), knarr={"legacy_plaintext": "allow"})
    site.knarr("recover")
    site.start()
    assert site.run("cat", ROOT + "a").stdout == envelope


def test_a_promotion_reads_a_file_whose_hash_has_a_retired_key(site):
    encrypt(site, backup("b", site.path("b")))
    begin(site, a="text")
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    lose_primary(site, catalog=True)
    site.knarr("promote", "b", "--yes")
    site.start()
    clients_see(site, a="text")


# ---- an earlier time -------------------------------------------------------------------------------


def test_at_names_the_snapshot_of_openviking_as_missing_if_the_first_one_is_later(site):
    site.configure([backup("b", site.path("b"), keep_days=30)])
    begin(site, a="a")
    then = moment(site)
    site.write("s3://openviking-state/list", "later", "--wait")
    stop_and_lose_workspace(site)
    has(site.knarr("recover", "--at", then, code=1), "missing (1)", "openviking-state/list")


def test_at_says_so_if_it_cannot_replace_the_guard_of_an_intruder(site):
    encrypt(site, {**steered(site, "b"), "keep_days": 30})
    begin(site, a="a")
    then = moment(site)
    shutil.copytree(site.path("keys"), site.path("our-keys"))
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    begin(site, note="pay")
    stop_and_lose_workspace(site)
    put_back(site, "our-keys", "keys")
    site.steer("b.control", "put fail refused permission_denied path=backend_meta.json")
    has(site.knarr("recover", "--at", then, code=1), "recovered 1 file", "the server cannot use 'b'")


def test_a_version_whose_row_has_the_key_of_an_intruder_gets_the_attributes_of_its_copy(site):
    """Only its attributes make the file a symbolic link."""
    encrypt(site, FAR)
    Worker(site, backup=backup("far", site.path("far"), keep_days=30))
    site.start()
    os.mkdir(site.path("files"))
    os.symlink("anywhere", site.path("files/link"))
    site.knarr("put", "-r", "files", "files")
    site.in_sync()
    shutil.copytree(site.path("keys"), site.path("our-keys"))
    site.knarr("key", "rotate")
    then = moment(site)
    stop_and_lose_workspace(site)
    put_back(site, "our-keys", "keys")
    has(site.run("recover", "--at", then, "--unverified").stdout.decode(), "recovered 1 file")
    site.start()
    site.knarr("get", "-r", "files", "back")
    assert os.path.islink(site.path("back/link"))


# ---- promotions ------------------------------------------------------------------------------------


def test_a_backup_with_a_damaged_manifest_is_not_promoted(site):
    two(site)
    begin(site, a="a")
    stop_and_lose_workspace(site)
    replace(manifest.segment_files(site.path("b"))[0], "rot")
    before = tree(site.path("b"))
    has(site.refused("promote", "b", "--yes"), "the list of files in 'b' is missing, damaged")
    assert tree(site.path("b")) == before


def test_a_former_primary_is_not_promoted_while_no_backup_has_a_recovery_point(site):
    site.configure([backup("b", site.path("b"))])
    begin(site, a="precious")
    promote_and_stop(site, "b")
    site.server_environment["KNARR_FAULT"] = "call=rename path=viking/.knarr-manifest do=kill-after"
    assert site.spawn().wait() == -signal.SIGKILL
    for lost in "b", "data/.knarr":
        shutil.rmtree(site.path(lost))
    has(site.refused("promote", "former-primary", "--yes"), "has just been the primary")


def test_a_promotion_keeps_a_directory_that_has_files_but_no_row(site):
    site.configure([backup("b", site.path("b"))])
    begin(site, **{"d/a": "a"})
    stop_and_lose_workspace(site)
    drop_items(site.path("b"), lambda item: item["path"] == "/default/resources/d")
    site.knarr("promote", "b", "--yes")
    site.start()
    clients_see(site, **{"d/a": "a"})


def test_a_promotion_replaces_a_directory_that_lies_where_a_file_belongs(site):
    two(site)
    begin(site, a="a")
    stop_and_lose_workspace(site)
    os.remove(site.path("b/default/resources/a"))
    os.mkdir(site.path("b/default/resources/a"))
    site.knarr("promote", "b", "--yes")
    assert content_of(site.path("b/default/resources/a")) == b"a"


def test_no_backup_is_promoted_if_that_of_a_worker_is_a_primary_by_now(site):
    site.configure([backup("b", site.path("b")), FAR])
    Worker(site)
    begin(site, a="a")
    stop_and_lose_workspace(site)
    edit_marker(site.path("far"), "^role .*", "role primary")
    has(site.refused("promote", "b", "--yes"), "'far' has already become the primary")


# ---- drills ----------------------------------------------------------------------------------------


def test_a_drill_refuses_a_name_that_no_backup_has(site):
    site.configure()
    site.start()
    has(site.refused("drill", "nowhere"), "there is no backup 'nowhere'")


def test_one_drill_runs_at_a_time_and_a_reload_ends_it(site):
    site.configure([backup("b", site.path("b")), steered(site, "c")])
    begin(site, a="a")
    site.steer("c.control", "read slow 600000 path=.knarr-manifest")
    first = Terminal(site, ["knarr", "drill"])
    first.expect("3 files")
    has(site.refused("drill"), "another drill is running")
    site.knarr("config", "reload")
    status, said = first.end()
    assert (status, "has ended the drill" in said) == (1, True), said
    site.steer("c.control", "")
    site.knarr("drill")


def test_a_drill_ends_if_its_command_stops_asking(site):
    """The server waits for ten seconds."""
    site.configure([backup("b", site.path("b")), steered(site, "c")])
    begin(site, a="a")
    site.steer("c.control", "read slow 600000 path=.knarr-manifest")
    first = Terminal(site, ["knarr", "drill"])
    first.expect("3 files")
    with suspended([first.program]):
        until(lambda: site.run("drill", "b").returncode == 0, "another drill may run")
    has(first.end()[1], "a long pause has ended the drill")
    site.steer("c.control", "")


def test_a_drill_excuses_a_worker_that_may_be_away(site):
    site.configure([backup("b", site.path("b")), {**FAR, "away_days": 7}])
    worker = Worker(site)
    begin(site, a="a")
    assert worker.stop() == 0
    until(lambda: site.status("far")["state"] == "away", "the server misses the worker")
    has(site.knarr("drill"), "away (1)", "far")


def test_a_drill_warns_of_a_fork_only_once_although_it_reads_the_manifests_twice(site):
    two(site)
    begin(site, a="right")
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "late", "only on c")
    site.knarr("wait", "--on", "c")
    stop_and_lose_workspace(site)
    os.rename(site.path("c"), site.path("away"))
    site.knarr("recover", code=1)
    os.rename(site.path("away"), site.path("c"))
    site.start()
    site.knarr("wait", "--on", "b")
    os.remove(site.path("b/default/resources/a"))
    said = site.knarr("drill", code=1)
    assert (said.count("'c' has changes"), "damaged (1)" in said) == (1, True), said
