"""The verdict about the server, the primary and the backups: each problem, its remedy, and no false alarm."""

import glob
import json
import os
import re
import shutil
import signal
import subprocess

from support import (MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, document, encryption, flaky, has, needs_root, new_machine,
                     project_path, replace, tree, until)
from support.damage import PRIMARY, QUICK_MAPS, at, await_holders, put
from support.disks import Mounted
from support.gateway import ask, metrics_with, serve
from support.health import begin, codes, disk, doctor, ends_ok, expect, follow, poll, restart, verdict
from support.receiver import Receiver

CACHE = {"name": "cache", "backend": "memory"}
READ_ONLY = [{"operation": "read", "priority": 1}]
ZIP_TO_B1 = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}


def steered(site, name, line="", **more):
    return {**flaky(name, site.path(name), site.steer("control", line)), **more}


def reconfigure(site, *items, **more):
    site.configure(list(items), **more)
    site.knarr("config", "reload")


def test_each_code_of_the_table_has_a_story():
    table = document("base/health/codes.def")
    stories = "".join(content_of(name).decode() for name in glob.glob(project_path("tests/stories/*/*_story.py")))
    assert set(re.findall(r'(?m)^(?:PROBLEM|NOTE)\(\w+, "(\w+)"', table)) - set(re.findall(r'expect\w*\(\w+, "(\w+)"', stories)) == set()


def test_the_check_doctor_the_page_the_metrics_and_each_notification_have_one_list(site):
    with Receiver() as receiver:
        serve(site, items=[disk(site, "b1", "films"), disk(site, "b2", "films")], knarr={"notify_url": receiver.url, "notify_after_s": 1})
        for name in "a", "films/1":
            put(site, name, b"x")
        site.in_sync()
        for name in "b1", "b2":  # the second problem must send a message, too
            site.steer(at(site, name, "foreign"), "x")
            site.knarr("verify", code=1)
            line = site.knarr("status", "--check", code=1).strip()
            has(line, name + ": 1 file")
            until(lambda: receiver.next().text == line, "a message with the line of the check")
    listed = verdict(site)
    until(lambda: ask(site, "GET", "/api/v1/observer/backups").result()["health"] == listed, "the page has the list")
    problems = [item for item in listed["items"] if item["is_problem"]]
    assert ask(site, "GET", "/api/v1/observer/system").result()["errors"] == ["%(text)s; remedy: %(remedy)s" % item for item in problems]
    samples = metrics_with(site, lambda found: found.get("knarr_ok") == 0, "the metrics")
    assert [name for name in samples if name.startswith(("knarr_problem", "knarr_note"))] == \
        [("knarr_problem" if item in problems else "knarr_note") + '{code="%(code)s",subject="%(subject)s",remedy="%(remedy)s"}' % item
         for item in listed["items"]]
    assert [check["detail"] for check in doctor(site) if check["status"] == "FAIL"] == [item["text"] for item in problems]


# ---- the server ---------------------------------------------------------------------------------


def test_without_a_server_the_check_has_no_answer(site):
    site.configure()
    has(expect(site, "no_answer"), "start the server")
    site.start()
    ends_ok(site)


def expect_refusal(site, code, *words):
    """Doctor fails with the message of the start, and changes nothing. Returns that message."""
    before = tree(site.directory)
    (refusal,) = [check for check in doctor(site) if (check["label"], check["status"]) == ("Server", "FAIL")]
    assert tree(site.directory) == before
    has(document("docs/reference/problems.md"), "`%s`" % code)
    message = refusal["detail"] + " " + refusal["fix"]
    has(message, *words)
    assert site.spawn().wait(TIMEOUT_SECONDS) == 1
    site.stop()
    has(site.logged(), *refusal["detail"].split(" ; "))
    return message


def test_doctor_fails_whenever_the_server_refuses_to_start(site):
    encryption.begin(site)
    put(site, "a", b"x")
    assert site.stop() == 0
    for lost, words in ("keys", "A new key cannot open"), ("data/viking", "where the primary's files were"), ("data", "is new and empty"):
        os.rename(site.path(lost), site.path("unmounted"))
        expect_refusal(site, "start_refused", words)
        shutil.rmtree(site.path(lost), ignore_errors=True)
        os.rename(site.path("unmounted"), site.path(lost))
        site.knarr("doctor")
    shutil.rmtree(site.path("data/viking"))
    replace(site.path("data/.knarr/recovering"), "knarr recover")
    follow(site, expect_refusal(site, "start_refused", "was interrupted"), "knarr recover")
    site.start()
    ends_ok(site)


def test_doctor_fails_if_the_first_start_would_refuse_the_existing_files(site):
    encryption.configure(site)
    os.makedirs(at(site, PRIMARY))
    site.steer(at(site, PRIMARY, "plain"), "x")
    for _ in "without a key", "with the key that the start has made":
        expect_refusal(site, "start_refused", "are not encrypted")


def test_doctor_fails_if_the_server_may_not_use_its_directories(site):
    needs_root()
    site.run_as_nobody()
    os.mkdir(site.path("run"))
    os.chown(site.path("run"), 65534, 65534)
    begin(site, knarr={"endpoint": "ipc://" + site.path("run/socket")})
    assert site.stop() == 0
    for path in map(site.path, ("run", "ov.conf")):
        mode = os.stat(path).st_mode
        os.chmod(path, 0o500)
        has([check["detail"] for check in doctor(site) if (check["label"], check["status"]) == ("Server", "FAIL")][0], path)
        assert site.spawn().wait(TIMEOUT_SECONDS) != 0
        site.stop()
        os.chmod(path, mode)


def test_a_user_sees_no_name_of_another_account(site):
    serve(site, items=[steered(site, "b1", "put fail refused permission_denied path=merger")], server={"root_api_key": "of the operator"})
    key = {"X-API-Key": site.knarr("access", "add", "eve").strip()}
    os.mkdir(site.path("merger"))
    for name in "plan", ".sync_log.json":
        site.steer("merger/" + name, "x")
    site.knarr("folder", "add", "merger")
    expect(site, "copies_failing", "b1")
    expect(site, "folder_failing", ROOT + "merger")
    until(lambda: b"folder_failing" in ask(site, "GET", "/metrics", headers=key).body, "the gateway has the list")
    for route in "/metrics", "/api/v1/observer/backups", "/api/v1/observer/system":
        has(ask(site, "GET", route, headers={"X-API-Key": "of the operator"}).body, b"merger")
        answer = ask(site, "GET", route, headers=key).body
        assert b"exclude the path" in answer and b"merger" not in answer, answer


def test_a_replaced_server_is_unhealthy(site):
    site.configure([new_machine.EU])
    with new_machine.other_machine(site) as new, new_machine.worker(site):
        site.start()
        put(site, "a", b"x")
        assert site.stop() == 0
        new_machine.take_over(new, site.path("eu"))
        site.start()
        follow(site, expect(site, "server_replaced", "eu"), "knarr backup accept eu")
        ends_ok(site)


# ---- the primary --------------------------------------------------------------------------------


def full(site, directory):
    with Mounted(site, directory, 16 * MIB):
        begin(site)
        site.knarr("put", "-", "large", stdin=os.urandom(17 * MIB), code=1)
        assert codes(site) == [], "one file that is too large"
        filler = site.path(directory, ".knarr-filler")
        subprocess.run(["dd", "if=/dev/zero", "of=" + filler, "bs=64k"], capture_output=True)
        has(expect(site, "primary_full", "primary"), "remove files")
        site.refused("write", "a", "--content", "x")
        os.remove(filler)
        ends_ok(site)


def test_a_full_workspace_is_a_problem_and_one_large_file_is_not(site):
    full(site, "data")


def test_a_full_primary_on_its_own_disk_is_a_problem(site):
    full(site, "data/viking")


def test_a_moved_or_replaced_primary_is_a_problem(site):
    begin(site)
    put(site, "a", b"x")
    os.rename(site.path(PRIMARY), site.path("moved"))
    expect(site, "primary_detached", "primary")
    subprocess.run(["cp", "-a", site.path("moved"), site.path(PRIMARY)], check=True)
    remedy = expect(site, "primary_detached", "primary")
    shutil.rmtree(site.path(PRIMARY))
    site.stop()
    follow(site, remedy, "knarr recover")
    site.start()
    ends_ok(site)


def test_a_primary_that_refuses_writes_is_a_problem_until_the_repair(site):
    needs_root()
    site.run_as_nobody()
    encryption.begin(site)
    put(site, "a", b"x")
    os.chown(at(site, PRIMARY), 0, 0)
    site.refused("write", "new/b", "--content", "x")
    has(expect(site, "primary_unwritable", "primary", "Permission denied"), "sudo chown -R --from=0 nobody: ")
    os.chown(at(site, PRIMARY), 65534, 65534)
    ends_ok(site)
    assert os.listdir(at(site, PRIMARY)) == ["a"]


def test_a_directory_that_the_server_may_not_list_is_a_problem(site):
    needs_root()
    site.run_as_nobody()
    begin(site)
    put(site, "a", b"x")
    assert site.stop() == 0
    site.rebuild_catalog()
    os.mkdir(at(site, PRIMARY, "closed"), 0o700)
    site.steer(at(site, PRIMARY, "closed/a"), "x")
    site.start()
    remedy = expect(site, "unlisted_directories", "primary")
    os.chown(at(site, PRIMARY, "closed"), 65534, 65534)
    restart(site, remedy)
    ends_ok(site)


def test_redirected_files_are_unknown_while_their_target_is_missing(site):
    """OpenViking has redirected a file to a backup that is down during the import."""
    for place in PRIMARY, "b1":
        os.makedirs(at(site, place, ""))
    site.steer(at(site, PRIMARY, ".redirect.json"), '{"version":1,"entries":{"a.zip":{"targets":["b1"]}}}')
    site.steer(at(site, "b1", "a.zip"), "x")
    site.configure([flaky("b1", site.path("b1"), site.steer("control", "all down"))], agfs=ZIP_TO_B1, knarr=QUICK_MAPS)
    site.start()
    remedy = expect(site, "redirects_unknown", "primary")
    site.steer("control", "")
    restart(site, remedy)
    ends_ok(site)
    assert site.knarr("read", "a.zip") == "x\n"


def test_redirected_files_on_a_removed_backup_are_a_problem(site):
    begin(site, disk(site, "b1"), disk(site, "b2"), agfs=ZIP_TO_B1, knarr=QUICK_MAPS)
    put(site, "a.zip", b"x")
    await_holders(site, "a.zip", ["b1"])
    site.knarr("backup", "pause", "b2")  # or it would fetch the file as soon as the rule is gone
    site.knarr("config", "unset", "storage.agfs.redirects")
    site.knarr("backup", "remove", "b1", "--lost", "--yes")
    site.knarr("backup", "resume", "b2")
    has(expect(site, "redirects_unreachable", "primary", "b1", ROOT + "a.zip"), "bring that backup back")
    site.knarr("backup", "add", "b1", "b1")
    ends_ok(site)


# ---- backups ------------------------------------------------------------------------------------


def test_memory_and_read_only_places_are_no_backups(site):
    begin(site, CACHE, disk(site, "mirror", operations=READ_ONLY), sync_type="sync", write_ack_count=1)
    site.write("a", "x")
    has(expect(site, "quorum_reduced", "", "memory"), "add a backup")
    assert site.stop() == 0
    has(site.knarr("doctor"), "there is no backup", "memory does not count")
    site.start()
    follow(site, expect(site, "no_backup", "", "cache is only in memory", "mirror receives no writes"), "knarr backup add", "b1", "b1")
    ends_ok(site)
    assert verdict(site)["backups"] == 1


def test_a_pause_that_fails_each_sync_write_is_a_problem(site):
    begin(site, disk(site, "b1"), disk(site, "b2"), sync_type="sync")
    site.knarr("backup", "pause", "b2")
    has(expect(site, "quorum_unreachable", "", "1 of 2"), "lower write_ack_count")
    site.refused("write", "a", "--content", "x")
    site.knarr("config", "set", "storage.agfs.backups.write_ack_count", "1")
    ends_ok(site, "backup_paused")


def test_a_disk_that_fails_the_sync_writes_of_its_folder_is_a_problem(site):
    begin(site, disk(site, "b1", "films"), disk(site, "usb", away_days=7), sync_type="sync", write_ack_count=1)
    site.knarr("backup", "pause", "usb")
    site.write("letter", "x")
    ends_ok(site, "backup_away")
    site.refused("write", "films/1", "--content", "x")
    has(expect(site, "quorum_unreachable", "", "usb"), "resume")
    site.knarr("backup", "resume", "usb")
    ends_ok(site)


def test_a_backup_that_is_down_or_refuses_a_file_is_a_problem(site):
    begin(site, steered(site, "b1"))
    site.steer("control", "all down")
    site.write("a", "x")
    has(expect(site, "backup_down", "b1", "was told to fail"), "continues by itself")
    site.steer("control", "put fail refused permission_denied path=secret")
    ends_ok(site)
    site.write("secret", "x")
    remedy = expect(site, "copies_failing", "b1", "was told to fail")
    site.steer("control", "")
    follow(site, remedy, "knarr backup retry")
    ends_ok(site)


def test_a_pause_is_a_note_until_a_file_has_no_other_backup(site):
    begin(site, disk(site, "b1", "films"), disk(site, "b2"))
    site.knarr("backup", "pause", "b2")
    site.write("letter", "x")
    expect(site, "backup_paused", "b2")
    assert codes(site) == ["backup_paused"]
    site.write("films/1", "x")
    follow(site, expect(site, "pause_unsafe", "b2", "1 file", ROOT + "films/1"), "knarr backup resume b2")
    ends_ok(site)


def test_a_lag_is_a_problem_only_above_the_allowed_lag(site):
    begin(site)
    site.knarr("backup", "limit", "b1", "1K")
    site.knarr("put", "-", "large", stdin=os.urandom(MIB))
    until(lambda: site.status()["state"] == "behind", "the backup is behind")
    assert codes(site) == [], "a large file on its way"
    site.knarr("config", "set", "knarr.max_lag_s", "2")
    remedy = expect(site, "backup_lagging", "b1")
    site.knarr("status", "--check", "--max-lag", "1h")
    site.knarr("backup", "limit", "b1", "off")
    follow(site, remedy, "knarr wait --on b1")
    ends_ok(site)


def test_a_file_that_keeps_changing_cannot_hide_its_lag(site):
    """No change of the file is old, but no version arrives."""
    def is_lagging():
        site.knarr("put", "-", "dump", stdin=os.urandom(MIB))
        return codes(site) == ["backup_lagging"]

    begin(site, knarr={"max_lag_s": 4})
    site.knarr("backup", "limit", "b1", "1K")
    poll(site, is_lagging, "the backup lags")


def test_a_first_copy_is_a_note_while_another_backup_has_the_files(site):
    begin(site)
    put(site, "older", b"x")
    slow = steered(site, "b2", "put slow 600000 path=older")
    reconfigure(site, disk(site, "b1"), slow)
    expect(site, "backup_filling", "b2")
    site.knarr("status", "--check")
    reconfigure(site, slow)
    remedy = expect(site, "first_copy_pending", "b2", ROOT + "older")
    site.steer("control", "")
    follow(site, remedy, "knarr wait --on b2")
    ends_ok(site)


def moved(site, source, target):
    begin(site, disk(site, "b1", "films"), disk(site, "usb", "inbox", away_days=7))
    put(site, "inbox/d/1", b"x")
    site.in_sync()
    site.knarr("backup", "pause", "usb")
    expect(site, "backup_away", "usb", "due back by")
    site.write("films/new", "x")
    assert codes(site) == ["backup_away"], "a new file may wait for the disk"
    site.knarr("mv", source, "films/step")
    site.knarr("mv", "films/step", target)
    site.write("films/1", "a later change")
    follow(site, expect(site, "moved_without_backup", "usb", "1 renamed file", ROOT + target), "knarr backup resume usb")
    ends_ok(site)


def test_a_file_renamed_to_a_disk_that_is_away_is_a_problem(site):
    moved(site, "inbox/d/1", "films/1")


def test_a_directory_renamed_to_a_disk_that_is_away_is_a_problem(site):
    moved(site, "inbox/d", "films/d")


def test_two_slow_backups_do_not_excuse_each_other(site):
    begin(site, disk(site, "b1", "films"), disk(site, "b2", "inbox"), disk(site, "b3", "inbox"))
    put(site, "inbox/1", os.urandom(MIB))
    for name in "b2", "b3":
        site.knarr("backup", "limit", name, "1K")
    site.knarr("mv", "inbox", "films")
    remedy = expect(site, "moved_without_backup", "b2", "behind")
    site.knarr("backup", "limit", "b2", "off")
    follow(site, remedy, "knarr wait --on b2")
    ends_ok(site)


def test_a_disk_that_is_away_does_not_replace_a_removed_backup(site):
    begin(site, disk(site, "b1"), disk(site, "usb", away_days=7))
    site.knarr("backup", "pause", "usb")
    site.write("a", "x")
    has(site.refused("backup", "remove", "b1"), "1 file with no backup")
    site.knarr("backup", "resume", "usb")
    site.in_sync()
    site.knarr("backup", "remove", "b1")


def test_older_files_without_a_backup_are_a_problem(site):
    begin(site)
    put(site, "older", b"x")
    reconfigure(site, disk(site, "b1"), disk(site, "new", history=False))
    ends_ok(site)
    site.knarr("backup", "remove", "b1")
    follow(site, expect(site, "older_files_left_out", "new", ROOT + "older"), "knarr config set backup.new.history true")
    ends_ok(site)


def last_backup_of_a_folder(site, is_running):
    begin(site, disk(site, "b1", "films"), disk(site, "b2"), disk(site, "b3"), CACHE)
    for name in "films/1", "films/2", "letter":
        put(site, name, b"x")
    if not is_running:
        assert site.stop() == 0
    site.knarr("backup", "remove", "b3")
    conf = content_of(site.conf)
    for words in ("backup", "remove", "b2"), ("config", "unset", "backup.b2"):
        has(site.refused(*words), "2 files with no backup", ROOT + "films/1", "knarr backup remove b2 --force")
    if is_running:
        has(site.refused("config", "set", "backup.b2.operations", json.dumps(READ_ONLY)), "2 files with no backup")
    assert content_of(site.conf) == conf
    site.knarr("backup", "remove", "b2", "--force")
    if not is_running:
        site.start()
    follow(site, expect(site, "excluded_everywhere", "", ROOT + "films/1"), "knarr config explain", "films/1")
    has(site.knarr("status", "--check"), "OK: ", "no backup", ROOT + "films/1")
    site.knarr("mv", "films", "kept")
    ends_ok(site)
    site.knarr("config", "set", "backup.b1.excludes[0].paths[0]", ROOT + "kept")
    expect(site, "excluded_everywhere", "", ROOT + "kept/")


def test_the_last_backup_of_a_folder_goes_only_with_force(site):
    last_backup_of_a_folder(site, True)


def test_the_last_backup_of_a_folder_goes_only_with_force_also_without_a_server(site):
    last_backup_of_a_folder(site, False)


def test_a_backup_on_the_primarys_disk_is_a_note(site):
    """The disk is mounted while the server runs."""
    begin(site, backup("b1", site.path("usb/b1")))
    has(expect(site, "same_disk", "b1"), "a disk of its own, mount it")
    site.knarr("backup", "pause", "b1")
    shutil.rmtree(site.path("usb"))
    with Mounted(site, "usb", 16 * MIB):
        site.knarr("backup", "accept", "b1")
        site.knarr("backup", "resume", "b1")
        site.in_sync()
        assert verdict(site)["items"] == []
        site.stop(signal.SIGKILL)


def copy_and_test_key(site, remedy):
    shutil.copy(site.path("keys/master.key"), site.path("copy"))
    follow(site, remedy, "knarr drill --key", "copy")
    assert "key_not_copied" not in site.knarr("status")
    ends_ok(site)


def test_a_root_key_without_a_tested_copy_is_a_note(site):
    encryption.configure(site, disk(site, "b1"), on=False)
    site.knarr("key", "init")
    site.start()
    remedy = expect(site, "key_not_copied", "", "keys/master.key")
    ends_ok(site)
    copy_and_test_key(site, remedy)


def test_with_encryption_each_root_key_is_a_problem_until_a_copy_is_tested(site):
    site.has_key_copy = False
    encryption.configure(site, disk(site, "b1"), on=False)
    site.start()
    site.write("a", "x", "--wait")
    for command in "encrypt", "rotate":
        said = site.knarr("key", command)
        assert ("names stay readable" in said) == (command == "encrypt")
        assert [line.split()[:3] for line in said.splitlines()[-2:]] == [["cp", site.path("keys/master.key"), "COPY"], ["knarr", "drill", "--key"]]
        copy_and_test_key(site, expect(site, "encryption_key_not_copied", "", "keys/master.key"))


def test_a_disk_that_is_away_with_the_old_key_does_not_void_the_test_of_the_new_one(site):
    site.has_key_copy = False
    encryption.begin(site, disk(site, "b1"), disk(site, "usb", away_days=30))
    site.write("a", "x", "--wait")
    site.stop()
    os.rename(site.path("usb"), site.path("drawer"))
    site.start()
    site.knarr("key", "rotate")
    shutil.copy(site.path("keys/master.key"), site.path("copy"))
    has(site.knarr("drill", "--key", "copy", code=1), "Keep that key, too")
    assert "key_not_copied" not in site.knarr("status")


def test_a_plain_backup_that_is_open_to_every_user_is_a_note(site):
    begin(site, disk(site, "b1"))
    site.write("a", "x", "--wait")
    assert "backup_exposed" not in site.knarr("status")
    os.chmod(site.path("b1"), 0o755)
    site.stop()
    site.start()
    remedy = expect(site, "backup_exposed", "b1")
    os.chmod(site.path("b1"), 0o750)
    restart(site, remedy)
    site.in_sync()
    assert "backup_exposed" not in site.knarr("status")
