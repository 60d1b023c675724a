#!/usr/bin/python3
"""The verdict about the server, the primary and the backups: each problem, its remedy, and no false alarm."""

import glob
import json
import os
import re
import shutil
import signal
import subprocess

import paths  # noqa: F401
import encryption_story
import old_server_story
from disk_story import Mounted
from health_support import codes, doctor, ends_ok, expect, follow, poll, restart, verdict
from http_support import ask, serve
from monitoring_story import metrics_with
from receiver import Receiver
from repair_story import PRIMARY, QUICK_MAPS, ROOT, at, await_holders, put
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, needs_root, replace, same, tree, until

HERE = os.path.dirname(os.path.abspath(__file__))
MIB = 1 << 20
CACHE = {"name": "cache", "backend": "memory"}
READ_ONLY = [{"operation": "read", "priority": 1}]
ZIP_TO_B1 = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}


def disk(site, name, without=None, **more):
    if without:
        more["excludes"] = [{"type": "FilePathPolicy", "paths": [ROOT + without]}]
    return backup(name, site.path(name), **more)


def steered(site, name, line="", **more):
    return {**flaky(name, site.path(name), site.steer("control", line)), **more}


def begin(site, *items, **more):
    site.configure(list(items) or None, **more)
    site.start()
    site.in_sync()


def reconfigure(site, *items, **more):
    site.configure(list(items), **more)
    site.knarr("config", "reload")


def each_code_has_a_story(_):
    table = content_of(HERE + "/../../../base/health/codes.def").decode()
    stories = "".join(content_of(name).decode() for name in glob.glob(HERE + "/../*/*_story.py"))
    same(set(re.findall(r'(?m)^(?:PROBLEM|NOTE)\(\w+, "(\w+)"', table)) - set(re.findall(r'expect\w*\(\w+, "(\w+)"', stories)), set())


def one_list(site):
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
    same(ask(site, "GET", "/api/v1/observer/system").result()["errors"], ["%(text)s; remedy: %(remedy)s" % item for item in problems])
    samples = metrics_with(site, lambda found: found.get("knarr_ok") == 0, "the metrics")
    same([name for name in samples if name.startswith(("knarr_problem", "knarr_note"))],
         [("knarr_problem" if item in problems else "knarr_note") + '{code="%(code)s",subject="%(subject)s",remedy="%(remedy)s"}' % item
          for item in listed["items"]])
    same([check["detail"] for check in doctor(site) if check["status"] == "FAIL"], [item["text"] for item in problems])


# ---- the server ---------------------------------------------------------------------------------


def no_server(site):
    site.configure()
    has(expect(site, "no_answer"), "start the server")
    site.start()
    ends_ok(site)


def expect_refusal(site, code, *words):
    """Doctor fails with the message of the start, and changes nothing. Returns that message."""
    before = tree(site.directory)
    (refusal,) = [check for check in doctor(site) if (check["label"], check["status"]) == ("Server", "FAIL")]
    same(tree(site.directory), before)
    has(content_of(HERE + "/../../../docs/reference/problems.md").decode(), "`%s`" % code)
    message = refusal["detail"] + " " + refusal["fix"]
    has(message, *words)
    same(site.spawn().wait(TIMEOUT_SECONDS), 1)
    site.stop()
    has(site.logged(), *refusal["detail"].split(" ; "))
    return message


def refused_start(site):
    encryption_story.begin(site)
    put(site, "a", b"x")
    same(site.stop(), 0)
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


def refused_first_start(site):
    encryption_story.configure(site)
    os.makedirs(at(site, PRIMARY))
    site.steer(at(site, PRIMARY, "plain"), "x")
    for _ in "without a key", "with the key that the start has made":
        expect_refusal(site, "start_refused", "are not encrypted")


def closed_directories(site):
    needs_root()
    site.run_as_nobody()
    os.mkdir(site.path("run"))
    os.chown(site.path("run"), 65534, 65534)
    begin(site, knarr={"endpoint": "ipc://" + site.path("run/socket")})
    same(site.stop(), 0)
    for path in map(site.path, ("run", "ov.conf")):
        mode = os.stat(path).st_mode
        os.chmod(path, 0o500)
        has([check["detail"] for check in doctor(site) if (check["label"], check["status"]) == ("Server", "FAIL")][0], path)
        assert site.spawn().wait(TIMEOUT_SECONDS) != 0
        site.stop()
        os.chmod(path, mode)


def private_names(site):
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


def replaced(site):
    site.configure([old_server_story.EU])
    with old_server_story.other_machine(site) as new, old_server_story.worker(site):
        site.start()
        put(site, "a", b"x")
        same(site.stop(), 0)
        old_server_story.take_over(new, site.path("eu"))
        site.start()
        follow(site, expect(site, "server_replaced", "eu"), "knarr backup accept eu")
        ends_ok(site)


# ---- the primary --------------------------------------------------------------------------------


def full(directory):
    def story(site):
        with Mounted(site, directory, 16 * MIB):
            begin(site)
            site.knarr("put", "-", "large", stdin=os.urandom(17 * MIB), code=1)
            same(codes(site), [], "one file that is too large")
            filler = site.path(directory, ".knarr-filler")
            subprocess.run(["dd", "if=/dev/zero", "of=" + filler, "bs=64k"], capture_output=True)
            has(expect(site, "primary_full", "primary"), "remove files")
            site.refused("write", "a", "--content", "x")
            os.remove(filler)
            ends_ok(site)
    return story


def detached(site):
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


def unwritable(site):
    needs_root()
    site.run_as_nobody()
    encryption_story.begin(site)
    put(site, "a", b"x")
    os.chown(at(site, PRIMARY), 0, 0)
    site.refused("write", "new/b", "--content", "x")
    has(expect(site, "primary_unwritable", "primary", "Permission denied"), "permissions")
    os.chown(at(site, PRIMARY), 65534, 65534)
    ends_ok(site)
    same(os.listdir(at(site, PRIMARY)), ["a"])


def unlisted(site):
    needs_root()
    site.run_as_nobody()
    begin(site)
    put(site, "a", b"x")
    same(site.stop(), 0)
    site.rebuild_catalog()
    os.mkdir(at(site, PRIMARY, "closed"), 0o700)
    site.steer(at(site, PRIMARY, "closed/a"), "x")
    site.start()
    remedy = expect(site, "unlisted_directories", "primary")
    os.chown(at(site, PRIMARY, "closed"), 65534, 65534)
    restart(site, remedy)
    ends_ok(site)


def redirects(site):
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
    same(site.knarr("read", "a.zip"), "x\n")


def lost_target(site):
    begin(site, disk(site, "b1"), disk(site, "b2"), agfs=ZIP_TO_B1, knarr=QUICK_MAPS)
    put(site, "a.zip", b"x")
    await_holders(site, "a.zip", ["b1"])
    site.knarr("config", "unset", "storage.agfs.redirects")
    site.knarr("backup", "remove", "b1", "--lost", "--yes")
    has(expect(site, "redirects_unreachable", "primary", "b1", ROOT + "a.zip"), "bring that backup back")
    site.knarr("backup", "add", "b1", "b1")
    ends_ok(site)


# ---- backups ------------------------------------------------------------------------------------


def no_backup(site):
    begin(site, CACHE, disk(site, "mirror", operations=READ_ONLY), sync_type="sync", write_ack_count=1)
    site.write("a", "x")
    has(expect(site, "quorum_reduced", "", "memory"), "add a backup")
    same(site.stop(), 0)
    has(site.knarr("doctor"), "there is no backup", "memory does not count")
    site.start()
    follow(site, expect(site, "no_backup", "", "cache is only in memory", "mirror receives no writes"), "knarr backup add", "b1", "b1")
    ends_ok(site)
    same(verdict(site)["backups"], 1)


def quorum(site):
    begin(site, disk(site, "b1"), disk(site, "b2"), sync_type="sync")
    site.knarr("backup", "pause", "b2")
    has(expect(site, "quorum_unreachable", "", "1 of 2"), "lower write_ack_count")
    site.refused("write", "a", "--content", "x")
    site.knarr("config", "set", "storage.agfs.backups.write_ack_count", "1")
    ends_ok(site, "backup_paused")


def quorum_of_a_folder(site):
    begin(site, disk(site, "b1", "films"), disk(site, "usb", away_days=7), sync_type="sync", write_ack_count=1)
    site.knarr("backup", "pause", "usb")
    site.write("letter", "x")
    ends_ok(site, "backup_away")
    site.refused("write", "films/1", "--content", "x")
    has(expect(site, "quorum_unreachable", "", "usb"), "resume")
    site.knarr("backup", "resume", "usb")
    ends_ok(site)


def failures(site):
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


def paused(site):
    begin(site, disk(site, "b1", "films"), disk(site, "b2"))
    site.knarr("backup", "pause", "b2")
    site.write("letter", "x")
    expect(site, "backup_paused", "b2")
    same(codes(site), ["backup_paused"])
    site.write("films/1", "x")
    follow(site, expect(site, "pause_unsafe", "b2", "1 file", ROOT + "films/1"), "knarr backup resume b2")
    ends_ok(site)


def lagging(site):
    begin(site)
    site.knarr("backup", "limit", "b1", "1K")
    site.knarr("put", "-", "large", stdin=os.urandom(MIB))
    until(lambda: site.status()["state"] == "behind", "the backup is behind")
    same(codes(site), [], "a large file on its way")
    site.knarr("config", "set", "knarr.max_lag_s", "2")
    remedy = expect(site, "backup_lagging", "b1")
    site.knarr("status", "--check", "--max-lag", "1h")
    site.knarr("backup", "limit", "b1", "off")
    follow(site, remedy, "knarr wait --on b1")
    ends_ok(site)


def busy_file(site):
    """No change of the file is old, but no version arrives."""
    def is_lagging():
        site.knarr("put", "-", "dump", stdin=os.urandom(MIB))
        return codes(site) == ["backup_lagging"]

    begin(site, knarr={"max_lag_s": 4})
    site.knarr("backup", "limit", "b1", "1K")
    poll(site, is_lagging, "the backup lags")


def filling(site):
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


def moved(source, target):
    def story(site):
        begin(site, disk(site, "b1", "films"), disk(site, "usb", "inbox", away_days=7))
        put(site, "inbox/d/1", b"x")
        site.in_sync()
        site.knarr("backup", "pause", "usb")
        expect(site, "backup_away", "usb", "due back by")
        site.write("films/new", "x")
        same(codes(site), ["backup_away"], "a new file may wait for the disk")
        site.knarr("mv", source, "films/step")
        site.knarr("mv", "films/step", target)
        site.write("films/1", "a later change")
        follow(site, expect(site, "moved_without_backup", "usb", "1 renamed file", ROOT + target), "knarr backup resume usb")
        ends_ok(site)
    return story


def moved_to_slow_backups(site):
    begin(site, disk(site, "b1", "films"), disk(site, "b2", "inbox"), disk(site, "b3", "inbox"))
    put(site, "inbox/1", os.urandom(MIB))
    for name in "b2", "b3":
        site.knarr("backup", "limit", name, "1K")
    site.knarr("mv", "inbox", "films")
    remedy = expect(site, "moved_without_backup", "b2", "behind")
    site.knarr("backup", "limit", "b2", "off")
    follow(site, remedy, "knarr wait --on b2")
    ends_ok(site)


def removal_beside_a_travelling_disk(site):
    begin(site, disk(site, "b1"), disk(site, "usb", away_days=7))
    site.knarr("backup", "pause", "usb")
    site.write("a", "x")
    has(site.refused("backup", "remove", "b1"), "1 file with no backup")
    site.knarr("backup", "resume", "usb")
    site.in_sync()
    site.knarr("backup", "remove", "b1")


def older_files(site):
    begin(site)
    put(site, "older", b"x")
    reconfigure(site, disk(site, "b1"), disk(site, "new", history=False))
    ends_ok(site)
    site.knarr("backup", "remove", "b1")
    follow(site, expect(site, "older_files_left_out", "new", ROOT + "older"), "knarr config set backup.new.history true")
    ends_ok(site)


def last_backup_of_a_folder(is_running):
    def story(site):
        begin(site, disk(site, "b1", "films"), disk(site, "b2"), disk(site, "b3"), CACHE)
        for name in "films/1", "films/2", "letter":
            put(site, name, b"x")
        if not is_running:
            same(site.stop(), 0)
        site.knarr("backup", "remove", "b3")
        conf = content_of(site.conf)
        for words in ("backup", "remove", "b2"), ("config", "unset", "backup.b2"):
            has(site.refused(*words), "2 files with no backup", ROOT + "films/1", "knarr backup remove b2 --force")
        if is_running:
            has(site.refused("config", "set", "backup.b2.operations", json.dumps(READ_ONLY)), "2 files with no backup")
        same(content_of(site.conf), conf)
        site.knarr("backup", "remove", "b2", "--force")
        if not is_running:
            site.start()
        follow(site, expect(site, "excluded_everywhere", "", ROOT + "films/1"), "knarr config explain", "films/1")
        has(site.knarr("status", "--check"), "OK: ", "no backup", ROOT + "films/1")
        site.knarr("mv", "films", "kept")
        ends_ok(site)
        site.knarr("config", "set", "backup.b1.excludes[0].paths[0]", ROOT + "kept")
        expect(site, "excluded_everywhere", "", ROOT + "kept/")
    return story


def same_disk(site):
    """The disk is mounted while the server runs."""
    begin(site, backup("b1", site.path("usb/b1")))
    has(expect(site, "same_disk", "b1"), "a disk of its own, mount it")
    site.knarr("backup", "pause", "b1")
    shutil.rmtree(site.path("usb"))
    with Mounted(site, "usb", 16 * MIB):
        site.knarr("backup", "accept", "b1")
        site.knarr("backup", "resume", "b1")
        site.in_sync()
        same(verdict(site)["items"], [])
        site.stop(signal.SIGKILL)


def key_not_copied(site):
    encryption_story.begin(site)
    remedy = expect(site, "key_not_copied", "", "keys/master.key")
    shutil.copy(site.path("keys/master.key"), site.path("copy"))
    follow(site, remedy, "knarr drill --key", "copy")
    assert "key_not_copied" not in site.knarr("status")


if __name__ == "__main__":
    main([
        ("each code of the table has a story", each_code_has_a_story),
        ("a root key without a tested copy is a note", key_not_copied),
        ("the check, doctor, the page, the metrics and each notification have one list", one_list),
        ("without a server, the check has no answer", no_server),
        ("doctor fails whenever the server refuses to start", refused_start),
        ("doctor fails if the first start would refuse the existing files", refused_first_start),
        ("doctor fails if the server may not use its directories", closed_directories),
        ("a user sees no name of another account", private_names),
        ("a replaced server is unhealthy", replaced),
        ("a full workspace is a problem, and one large file is not", full("data")),
        ("a full primary on its own disk is a problem", full("data/viking")),
        ("a moved or replaced primary is a problem", detached),
        ("a primary that refuses writes is a problem until the repair", unwritable),
        ("a directory that the server may not list is a problem", unlisted),
        ("redirected files are unknown while their target is missing", redirects),
        ("redirected files on a removed backup are a problem", lost_target),
        ("memory and read-only places are no backups", no_backup),
        ("a pause that fails each sync write is a problem", quorum),
        ("a disk that fails the sync writes of its folder is a problem", quorum_of_a_folder),
        ("a backup that is down or refuses a file is a problem", failures),
        ("a pause is a note until a file has no other backup", paused),
        ("a lag is a problem only above the allowed lag", lagging),
        ("a file that keeps changing cannot hide its lag", busy_file),
        ("a first copy is a note while another backup has the files", filling),
        ("a file renamed to a disk that is away is a problem", moved("inbox/d/1", "films/1")),
        ("a directory renamed to a disk that is away is a problem", moved("inbox/d", "films/d")),
        ("two slow backups do not excuse each other", moved_to_slow_backups),
        ("older files without a backup are a problem", older_files),
        ("the last backup of a folder goes only with --force", last_backup_of_a_folder(True)),
        ("the last backup of a folder goes only with --force, also without a server", last_backup_of_a_folder(False)),
        ("a disk that is away does not replace a removed backup", removal_beside_a_travelling_disk),
        ("a backup on the primary's disk is a note", same_disk),
    ])
