"""Scans and reads make findings.  A finding stays until it is repaired, and every client prints it."""

import glob
import json
import os
import re
import shutil
import signal

from support import (AT_WORKERS, ROOT, SAMPLE_STEP, backup, content_of, encryption, flaky, has, needs_no_worker, needs_root,
                     replace, tree, until)
from support.buckets import bucket, store
from support.damage import LARGE, PRIMARY, at, await_holders, begin, edit, put, repair, rot, sync_and_restart, verify
from support.gateway import ask, metrics_with, serve
from support.health import await_saved_end


def check(site, code=1):
    return site.knarr("status", "--check", code=code)


def await_check(site, words):
    until(lambda: words in site.run("status", "--check").stdout.decode(), words)


def test_all_clients_print_a_finding_in_the_same_words_also_after_kill_9(site):
    serve(site)
    for name in "ab":
        put(site, name, b"x")
    sync_and_restart(site)
    os.remove(at(site, "b1", "a"))
    edit(at(site, PRIMARY, "b"), b"mine")
    words = "b1: 1 file missing", "knarr verify --repair", "primary: 1 file changed by another program", "to keep the changes: knarr verify --adopt"
    has(site.knarr("verify", code=1), *words)
    site.stop(signal.SIGKILL)
    serve(site)
    has(check(site), *words)
    has(site.knarr("status", ROOT + "a"), "stalled", "b1: pending", *words)
    has(site.knarr("doctor", code=1), *words)
    wanted = {'knarr_storage_findings{storage="b1"}': 1, 'knarr_storage_healthy{storage="primary"}': 0, "knarr_ok": 0}
    metrics_with(site, lambda samples: wanted.items() <= samples.items(), wanted)
    for route in "backups", "system":
        has(ask(site, "GET", "/api/v1/observer/" + route).body.decode(), *words)


def test_a_member_of_the_servers_group_sees_and_repairs_findings(site):
    needs_root()
    site.configure()
    site.start()
    put(site, "a", b"x")
    sync_and_restart(site)
    os.remove(at(site, "b1", "a"))
    for path, mode in ("", 0o750), ("data", 0o710), ("data/.knarr", 0o710), ("data/.knarr/knarr.sock", 0o660), ("b1", 0o700):
        os.chmod(site.path(path), mode)
    for words, code in (["verify"], 1), (["status", "--check"], 1), (["doctor"], 1), (["verify", "--repair"], 0), (["doctor"], 0):
        done = site.run(*words, user=65534, group=0, extra_groups=[])
        assert (done.returncode, b"1 file missing" in done.stdout) == (code, bool(code)), done
    has(site.run("drill", user=65534, group=0, extra_groups=[]).stdout.decode(), "verified 1 file")


def test_a_backup_that_has_lost_its_files_is_not_ok_until_the_repair(site):
    """In the order of paths, "a-b" lies between "a" and "a/b"."""
    begin(site)
    names = "a/b", "a-b/c", "a.b", "a0", "a/b-c/d"
    for name in names:
        put(site, name, name.encode())
    sync_and_restart(site)
    has(site.knarr("verify"), "b1: 5 files, no findings")
    shutil.rmtree(site.path("b1/default"))
    assert {name for name, _ in verify(site)} > set(names)
    check(site)
    repair(site)
    assert tree(site.path("b1")) == tree(site.path(PRIMARY))
    check(site, 0)


def test_damage_stays_a_finding_through_a_rename_and_a_scan_without_content(site):
    begin(site)
    for name in "d/a", "b":
        put(site, name, LARGE + name.encode())
    sync_and_restart(site)
    rot(at(site, PRIMARY, "d/a"))
    rot(at(site, "b1", "b"))
    assert verify(site) == {}
    assert verify(site, "--content") == {("d/a", "primary"): "damaged", ("b", "b1"): "damaged"}
    site.knarr("mv", ROOT + "d", ROOT + "e", "--wait")
    assert verify(site) == {("e/a", "primary"): "damaged", ("b", "b1"): "damaged"}
    site.knarr("chmod", "600", ROOT + "b", "--wait")
    assert content_of(at(site, "b1", "b")) == LARGE + b"b"
    site.knarr("rm", "-r", ROOT + "e", "--wait")
    check(site, 0)


def test_a_read_makes_a_finding_a_write_or_a_scan_ends_it(site):
    site.configure([backup("b1", site.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    site.start()
    site.write(ROOT + "a.tmp", "on no backup")
    site.write(ROOT + "b", "x")
    site.in_sync()
    os.rename(at(site, PRIMARY, "a.tmp"), site.path("away"))
    edit(at(site, PRIMARY, "b"), b"mine")
    site.refused("cat", ROOT + "a.tmp")
    assert site.knarr("cat", ROOT + "b") == "x"
    await_check(site, "1 file missing; remedy: knarr verify --repair --on primary ; primary: 1 file changed")
    put(site, "b", b"new")
    os.rename(site.path("away"), at(site, PRIMARY, "a.tmp"))
    assert "changed" not in check(site)
    assert verify(site) == {}


def test_the_lost_only_copy_of_a_redirected_file_is_a_finding_until_the_file_is_removed(site):
    begin(site, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b1"]}]},
          knarr={"checkpoint_interval_ms": 100})
    put(site, "a.pdf", b"thesis")
    await_holders(site, "a.pdf", ["b1"])
    for path in at(site, "b1", "a.pdf"), *glob.glob(site.path("b1/.knarr-kept/*")):
        os.remove(path)
    site.refused("cat", ROOT + "a.pdf")
    has(check(site), "1 file missing")
    assert repair(site, left={("a.pdf", "b1"): "missing"}) == {}
    site.knarr("rm", ROOT + "a.pdf")
    await_check(site, "OK")


def test_adopt_takes_the_files_of_another_program_as_changes(site):
    begin(site)
    seq = json.loads(site.write(ROOT + "d/old", "ours", "--wait", "--json"))["seq"]
    edit(at(site, PRIMARY, "d/old"), b"edited")
    os.mkdir(at(site, PRIMARY, "d/e"))
    for name in "d/e/new", "other":
        replace(at(site, PRIMARY, name), "added")
    has(site.knarr("verify", "--adopt", ROOT + "d"), "2 adopted, 0 left")
    has(site.knarr("verify", code=1), "primary: 1 file added")
    site.refused("stat", ROOT + "other")
    site.refused("verify", "--adopt", ROOT + "typo")
    has(site.knarr("verify", "--adopt"), "1 adopted, 0 left")
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    assert site.knarr("cat", ROOT + "d/old", ROOT + "d/e/new") == "editedadded"
    assert tree(site.path("b1")) == tree(site.path(PRIMARY))
    assert (site.entries(ROOT + "d/old")[0]["latest_seq"] > seq, site.status()["set_aside"]) == (True, 0)
    assert verify(site, "--content") == {}


def test_adopt_leaves_a_file_that_the_server_cannot_read(site):
    encryption.begin(site)
    put(site, "a", b"x")
    replace(at(site, PRIMARY, "plain"), "not encrypted" * 20)
    has(site.knarr("verify", "--adopt", code=1), "0 adopted, 1 left")
    site.in_sync()


def test_the_scheduled_scan_repairs_damage_leaves_an_edit_and_can_be_overdue(site):
    begin(site, knarr={"scan_interval_s": 1})
    for name in "abc":
        put(site, name, b"good")
    edit(at(site, PRIMARY, "a"), b"mine")
    rot(at(site, PRIMARY, "b"))
    rot(at(site, "b1", "c"))
    until(lambda: content_of(at(site, PRIMARY, "b")) == content_of(at(site, "b1", "c")) == b"good", "both files are repaired")
    await_check(site, "knarr verify --adopt")
    assert (content_of(at(site, PRIMARY, "a")), content_of(at(site, "b1", "a"))) == (b"mine", b"good")
    site.knarr("backup", "pause", "b2")
    await_check(site, "b2: the scan is overdue")
    assert site.status("b2")["is_healthy"] is False


def test_the_scheduled_scan_goes_on_after_a_restart(site):
    """The second run could not read the first file."""
    needs_no_worker("the place is slow on demand")
    slow = flaky("b1", site.path("b1"), site.steer("control", ""))
    site.configure([slow])
    site.start()
    for name in "a/1", "b/2", "b/3", "b/4", "b/5", "b/6", "b/7", "c":
        put(site, name, b"good")
    sync_and_restart(site)
    for name in "b/2", "c":
        rot(at(site, "b1", name))
    site.steer("control", "read slow 300 path=/resources/b/")
    site.configure([slow], knarr={"scan_interval_s": 1})
    site.knarr("config", "reload")
    until(lambda: site.status()["faults"], "the scan has come to the second file")
    assert site.stop() == 0
    site.steer("control", "read fail retry io path=/a/1")
    site.configure([slow])
    site.start()
    until(lambda: site.status()["scanned_s"] and site.status()["is_healthy"], "the scan ends, and repairs")
    assert [content_of(at(site, "b1", name)) for name in ("b/2", "c")] == [b"good"] * 2


def test_a_paused_backup_is_not_scanned_and_two_clients_take_turns(site):
    begin(site)
    put(site, "a", b"x")
    site.knarr("backup", "pause", "b2")
    clients = [site.start_client("verify", *options) for options in ([], ["--repair"])]
    for client in clients:
        has(client.communicate()[0].decode(), "b1: 1 file, no findings", "b2: not seen: the backup is paused")
        assert client.returncode == 1


def test_versions_and_their_keys_are_scanned(site):
    encryption.begin(site, backup("b1", site.path("b1"), keep_days=7))
    for content in b"first", b"second":
        put(site, "a", content)
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.knarr("config", "apply", "--wait")
    assert re.search(r"b1 .*\(retired\)", site.knarr("key", "audit"))
    rot(at(site, "b1", "a"), -1)
    assert repair(site) == {("a", "b1"): "damaged"}
    assert verify(site, "--content") == {}
    assert site.stop() == 0
    os.remove(site.path("keys/master.key.retired"))
    site.start()
    has(site.knarr("key", "audit", code=1), "a root key that the server does not have")
    check(site)
    rot(min(filter(os.path.getsize, glob.glob(site.path("b1/.knarr-prior/*")))), -1)
    has(site.knarr("verify", "--content", code=1), "1 file damaged among the kept versions")


def test_a_crash_does_not_bring_back_the_finding_of_a_version_that_was_given_up(site):
    site.configure([backup("b1", site.path("b1"), keep_days=7)], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    for content in b"first", b"second":
        put(site, "a", content)
    rot(min(filter(os.path.getsize, glob.glob(site.path("b1/.knarr-prior/*")))), -1)
    has(site.knarr("verify", "--content", code=1), "1 file damaged among the kept versions")
    site.knarr("backup", "prune", "b1", "--yes")
    await_saved_end(site, ".knarr-prior")
    site.stop(signal.SIGKILL)
    site.start()
    assert "damaged" not in site.run("status").stdout.decode()


def test_an_audit_reports_versions_from_before_the_encryption(site):
    """A worker also keeps the plain form of the present file."""
    item = backup("b1", site.path("b1"), keep_days=7)
    site.configure([item])
    site.start()
    for content in b"first", b"second":
        put(site, "a", content)
    assert site.stop() == 0
    encryption.begin(site, item, knarr={"legacy_plaintext": "allow"})
    site.knarr("config", "apply", "--wait")
    for command in ("key", "audit"), ("verify", "--content"):
        has(site.knarr(*command), *(("b1: 2 kept versions are not encrypted", "knarr-worker --config") if AT_WORKERS else
                                    ("b1: 1 kept version is not encrypted", "knarr backup prune b1 --versions-before")))
    has(site.knarr("verify", "--content"), "not encrypted", "b1: 1 file, no findings")
    if not AT_WORKERS:
        site.knarr("backup", "prune", "b1", "--versions-before", "0s", "--yes")
        has(site.knarr("key", "audit"), "b1: 1 file, no findings")


def test_an_audit_warns_that_a_bucket_may_keep_unencrypted_versions(site):
    """A bucket may keep versions without keep_days, too."""
    with bucket(site) as service:
        encryption.begin(site, store(service))
        put(site, "a", b"song")
        has(site.knarr("key", "audit"), "store: not scanned: noncurrent objects that the manifest lacks; they may be unencrypted")


def test_an_object_that_is_replaced_in_the_second_of_its_upload_is_different(site):
    with bucket(site) as service:
        site.configure([store(service)])
        site.start()
        for name, foreign in ("other", b"sing"), ("equal", b"song"):
            put(site, name, b"song")
            service.ask("PUT", "/%s/openviking/default/resources/%s" % (service.bucket, name), body=foreign)
        found = {("other", "store"): "different", ("equal", "store"): "different"}
        assert verify(site) == {("other", "store"): "different"}  # a listing shows the ETag, but no metadata
        assert verify(site, "--content") == found
        assert repair(site) == found
        assert verify(site, "--content") == {}


def test_adopt_takes_a_longer_file_with_the_same_time_and_needs_no_backup(site):
    begin(site)
    put(site, "a", b"song")
    mtime_ns = os.stat(at(site, PRIMARY, "a")).st_mtime_ns
    edit(at(site, PRIMARY, "a"), b"tags, song")
    os.utime(at(site, PRIMARY, "a"), ns=(mtime_ns, mtime_ns))
    site.knarr("backup", "pause", "b2")
    site.knarr("verify", "--adopt")
    assert site.knarr("cat", ROOT + "a") == "tags, song"


def test_an_unknown_file_on_a_backup_is_a_finding_until_the_prune(site):
    begin(site)
    put(site, "a", b"x")
    replace(at(site, "b1", "stray"), "x")
    assert verify(site) == {("stray", "b1"): "unknown"}
    has(check(site), "knarr backup prune b1")
    site.knarr("backup", "prune", "b1", "--yes")
    assert not os.path.exists(at(site, "b1", "stray"))
    check(site, 0)


def test_a_scan_ends_after_a_damaged_manifest_is_written_again(site):
    begin(site)
    put(site, "a", b"x")
    sync_and_restart(site)
    shutil.rmtree(site.path("b1/.knarr-manifest"), ignore_errors=True)  # the backup may add a segment meanwhile
    rot(sorted(glob.glob(site.path("b2/.knarr-manifest/*")))[2])
    site.knarr("verify", "--content")
    assert site.logged().count("manifest_damaged") >= 2
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))
    site.knarr("recover", "--from", "b1", "--consistent")
    assert content_of(at(site, PRIMARY, "a")) == b"x"


def test_a_manifest_or_marker_that_fails_a_drill_is_repaired_or_shows_in_the_status(site):
    begin(site)
    put(site, "a", b"x")
    sync_and_restart(site)
    site.knarr("drill")
    for damaged in "b2", "b[12]":  # at last, no manifest is left
        for path in glob.glob(site.path(damaged, ".knarr-manifest/*")):
            rot(path)
        site.run("drill")
        site.knarr("drill")
    os.remove(site.path("b1/.knarr-place"))
    has(site.refused("drill"), "a scan follows")
    until(lambda: site.run("status", "--check").returncode == 1, "the scan misses the marker")
    has(site.knarr("status", "--check", code=1), "backup 'b1' is down")


def test_a_wrong_copy_in_a_drill_starts_a_scan_and_a_recovery_of_nothing_fails(site):
    begin(site)
    for name in "ab":
        put(site, name, name.encode())
    sync_and_restart(site)
    os.remove(at(site, "b1", "a"))
    os.remove(at(site, "b2", "b"))  # the drill does not read this copy
    site.run("drill", "b1")
    has(site.knarr("status", "--check", code=1), "b2", "1 file missing")
    has(site.refused("verify", "--repair", "viking://resources/removed"), "knarr restore --help")


def test_a_drill_makes_findings(site):
    begin(site)
    put(site, "a", b"x")
    sync_and_restart(site)
    for where in PRIMARY, "b1", "b2":
        os.remove(at(site, where, "a"))
    site.knarr("drill", code=1)
    await_check(site, "1 file missing")


def test_writing_clients_cause_no_finding(site):
    site.configure([backup("b1", site.path("b1"), keep_days=1)])
    site.start()
    clients = site.workload()
    until(lambda: site.status()["applied"] > 50, "the clients write")
    for options in [[], ["--content"]] * max(1, 5 // SAMPLE_STEP):
        assert json.loads(site.run("verify", "--json", *options).stdout)["found"] == []
    site.check_history(clients)
    assert " finding " not in site.logged()


def test_an_unreadable_directory_is_a_finding(site):
    needs_root()
    needs_no_worker("the worker runs as root")
    site.run_as_nobody()
    begin(site)
    put(site, "d/a", b"x")
    os.chmod(at(site, "b1", "d"), 0)
    assert verify(site) == {("d", "b1"): "unread", ("d/a", "b1"): "unread"}
    os.chmod(at(site, "b1", "d"), 0o755)
    assert verify(site, "--content") == {}
