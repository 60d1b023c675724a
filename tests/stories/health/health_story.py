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
import promote_story
from disk_story import Mounted
from health_support import codes, doctor, ends_ok, expect, follow, poll, restart, verdict
from http_support import ask, serve
from monitoring_story import metrics_with
from receiver import Receiver
from repair_story import PRIMARY, ROOT, at, await_keepers, put
from support import TIMEOUT_SECONDS, backup, content_of, flaky, has, main, needs_root, replace, same, tree, until

HERE = os.path.dirname(os.path.abspath(__file__))
MIB = 1 << 20
CACHE = {"name": "cache", "backend": "memory"}
READ_ONLY = [{"operation": "read", "priority": 1}]
ZIP_TO_B1 = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}


def disk(place, name, without=None, **more):
    if without:
        more["excludes"] = [{"type": "FilePathPolicy", "paths": [ROOT + without]}]
    return backup(name, place.path(name), **more)


def steered(place, name, line="", **more):
    return {**flaky(name, place.path(name), place.say("control", line)), **more}


def begin(place, *items, **more):
    place.configure(list(items) or None, **more)
    place.start()
    place.in_sync()


def reconfigure(place, *items, **more):
    place.configure(list(items), **more)
    place.knarr("reload")


def each_code_has_a_story(_):
    table = content_of(HERE + "/../../../base/health/codes.def").decode()
    stories = "".join(content_of(name).decode() for name in glob.glob(HERE + "/*_story.py"))
    same(set(re.findall(r'(?m)^(?:PROBLEM|NOTE)\(\w+, "(\w+)"', table)) - set(re.findall(r'expect\w*\(\w+, "(\w+)"', stories)), set())


def one_list(place):
    with Receiver() as receiver:
        serve(place, items=[disk(place, "b1", "films"), disk(place, "b2", "films")], knarr={"notify_url": receiver.url, "notify_after_s": 1})
        for name in "a", "films/1":
            put(place, name, b"x")
        place.in_sync()
        for name in "b1", "b2":  # the second problem must send a message, too
            place.say(at(place, name, "foreign"), "x")
            place.knarr("verify", code=1)
            line = place.knarr("status", "--check", code=1).strip()
            has(line, name + ": 1 file")
            until(lambda: receiver.next().text == line, "a message with the line of the check")
    listed = verdict(place)
    until(lambda: ask(place, "GET", "/api/v1/observer/backups").result()["health"] == listed, "the page has the list")
    problems = [item for item in listed["items"] if item["is_problem"]]
    same(ask(place, "GET", "/api/v1/observer/system").result()["errors"], ["%(text)s (%(remedy)s)" % item for item in problems])
    samples = metrics_with(place, lambda found: found.get("knarr_ok") == 0, "the metrics")
    same([name for name in samples if name.startswith(("knarr_problem", "knarr_note"))],
         [("knarr_problem" if item in problems else "knarr_note") + '{code="%(code)s",subject="%(subject)s",remedy="%(remedy)s"}' % item
          for item in listed["items"]])
    same([check["detail"] for check in doctor(place) if check["status"] == "FAIL"], [item["text"] for item in problems])


# ---- the server ---------------------------------------------------------------------------------


def no_server(place):
    place.configure()
    has(expect(place, "no_answer"), "start the server")
    place.start()
    ends_ok(place)


def expect_refusal(place, code, *words):
    """Doctor fails with the message of the start, and changes nothing. Returns that message."""
    before = tree(place.directory)
    (refusal,) = [check for check in doctor(place) if (check["label"], check["status"]) == ("Server", "FAIL")]
    same(tree(place.directory), before)
    has(content_of(HERE + "/../../../docs/reference/problems.md").decode(), "`%s`" % code, refusal["fix"])
    has(refusal["detail"], *words)
    same(place.spawn().wait(TIMEOUT_SECONDS), 1)
    place.stop()
    has(place.said(), refusal["detail"])
    return refusal["detail"]


def refused_start(place):
    encryption_story.begin(place)
    put(place, "a", b"x")
    same(place.stop(), 0)
    for lost, words in ("keys", "A new key opens none"), ("data/viking", "where files were"), ("data", "is new and empty"):
        os.rename(place.path(lost), place.path("unmounted"))
        expect_refusal(place, "start_refused", words)
        shutil.rmtree(place.path(lost), ignore_errors=True)
        os.rename(place.path("unmounted"), place.path(lost))
        place.knarr("doctor")
    shutil.rmtree(place.path("data/viking"))
    replace(place.path("data/.knarr/restoring"), "knarr restore")
    follow(place, expect_refusal(place, "start_refused", "was interrupted"), "knarr restore")
    place.start()
    ends_ok(place)


def refused_first_start(place):
    encryption_story.configure(place)
    os.makedirs(at(place, PRIMARY))
    place.say(at(place, PRIMARY, "plain"), "x")
    for _ in "without a key", "with the key that the start has made":
        expect_refusal(place, "start_refused", "is not encrypted")


def closed_directories(place):
    needs_root()
    place.nobody()
    os.mkdir(place.path("run"))
    os.chown(place.path("run"), 65534, 65534)
    begin(place, knarr={"endpoint": "ipc://" + place.path("run/socket")})
    same(place.stop(), 0)
    for path in map(place.path, ("run", "ov.conf")):
        mode = os.stat(path).st_mode
        os.chmod(path, 0o500)
        has([check["detail"] for check in doctor(place) if (check["label"], check["status"]) == ("Server", "FAIL")][0], path)
        assert place.spawn().wait(TIMEOUT_SECONDS) != 0
        place.stop()
        os.chmod(path, mode)


def private_names(place):
    serve(place, items=[steered(place, "b1", "put fail refused permission_denied path=merger")], server={"root_api_key": "of the operator"})
    key = {"X-API-Key": place.knarr("access", "add", "eve").strip()}
    os.mkdir(place.path("merger"))
    for name in "plan", ".sync_log.json":
        place.say("merger/" + name, "x")
    place.begin("--account", "acme", "import", "merger", "merger", "--watch")
    expect(place, "copies_failing", "b1")
    expect(place, "folder_failing", ROOT + "merger --account acme")
    place.knarr("sync", "confirm", ROOT + "merger", "--account", "acme")
    until(lambda: b"folder_failing" in ask(place, "GET", "/metrics", headers=key).body, "the gateway has the list")
    for route in "/metrics", "/api/v1/observer/backups", "/api/v1/observer/system":
        has(ask(place, "GET", route, headers={"X-API-Key": "of the operator"}).body, b"merger")
        answer = ask(place, "GET", route, headers=key).body
        assert b"exclude the path" in answer and b"merger" not in answer, answer


def replaced(place):
    place.configure([promote_story.EU])
    with promote_story.other_machine(place) as new, promote_story.worker(place) as conf:
        place.start()
        put(place, "a", b"x")
        same(place.stop(), 0)
        promote_story.promote(new, "eu", conf)
        place.start()
        follow(place, expect(place, "server_replaced", "eu"), "knarr accept eu")
        ends_ok(place)


# ---- the primary --------------------------------------------------------------------------------


def full(directory):
    def story(place):
        with Mounted(place, directory, 16 * MIB):
            begin(place)
            place.knarr("put", "-", "large", stdin=os.urandom(17 * MIB), code=1)
            same(codes(place), [], "one file that is too large")
            filler = place.path(directory, ".knarr-filler")
            subprocess.run(["dd", "if=/dev/zero", "of=" + filler, "bs=64k"], capture_output=True)
            has(expect(place, "primary_full", "primary"), "remove files")
            place.refused("write", "a", "--content", "x")
            os.remove(filler)
            ends_ok(place)
    return story


def detached(place):
    begin(place)
    put(place, "a", b"x")
    os.rename(place.path(PRIMARY), place.path("moved"))
    expect(place, "primary_detached", "primary")
    subprocess.run(["cp", "-a", place.path("moved"), place.path(PRIMARY)], check=True)
    remedy = expect(place, "primary_detached", "primary")
    shutil.rmtree(place.path(PRIMARY))
    place.stop()
    follow(place, remedy, "knarr restore")
    place.start()
    ends_ok(place)


def unwritable(place):
    needs_root()
    place.nobody()
    encryption_story.begin(place)
    put(place, "a", b"x")
    os.chown(at(place, PRIMARY), 0, 0)
    place.refused("write", "new/b", "--content", "x")
    has(expect(place, "primary_unwritable", "primary", "Permission denied"), "permissions")
    os.chown(at(place, PRIMARY), 65534, 65534)
    ends_ok(place)
    same(os.listdir(at(place, PRIMARY)), ["a"])


def unlisted(place):
    needs_root()
    place.nobody()
    begin(place)
    put(place, "a", b"x")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    os.mkdir(at(place, PRIMARY, "closed"), 0o700)
    place.say(at(place, PRIMARY, "closed/a"), "x")
    place.start()
    remedy = expect(place, "unlisted_directories", "primary")
    os.chown(at(place, PRIMARY, "closed"), 65534, 65534)
    restart(place, remedy)
    ends_ok(place)


def redirects(place):
    begin(place, disk(place, "b1"), disk(place, "b2"), agfs=ZIP_TO_B1)
    put(place, "a.zip", b"x")
    await_keepers(place, "a.zip", ["b1"])
    ends_ok(place)
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    os.rename(place.path("b1"), place.path("unmounted"))
    place.start()
    remedy = expect(place, "redirects_unknown", "primary")
    os.rename(place.path("unmounted"), place.path("b1"))
    restart(place, remedy)
    ends_ok(place)


def lost_target(place):
    begin(place, disk(place, "b1"), disk(place, "b2"), agfs=ZIP_TO_B1)
    put(place, "a.zip", b"x")
    await_keepers(place, "a.zip", ["b1"])
    place.knarr("config", "unset", "storage.agfs.redirects")
    place.knarr("backup", "remove", "b1", "--lost")
    has(expect(place, "redirects_unreachable", "primary", "b1", ROOT + "a.zip"), "bring that backup back")
    place.knarr("backup", "add", "disk", "b1", "b1")
    ends_ok(place)


# ---- backups ------------------------------------------------------------------------------------


def no_backup(place):
    begin(place, CACHE, disk(place, "mirror", operations=READ_ONLY), sync_type="sync", write_ack_count=1)
    place.write("a", "x")
    has(expect(place, "quorum_reduced", "", "memory"), "add a backup")
    same(place.stop(), 0)
    has(place.knarr("doctor"), "there is no backup", "memory does not count")
    place.start()
    follow(place, expect(place, "no_backup", "", "cache is only in memory", "mirror receives no writes"), "knarr backup add disk", "b1", "b1")
    ends_ok(place)
    same(verdict(place)["backups"], 1)


def quorum(place):
    begin(place, disk(place, "b1"), disk(place, "b2"), sync_type="sync")
    place.knarr("sync", "pause", "b2")
    has(expect(place, "quorum_unreachable", "", "1 of 2"), "lower write_ack_count")
    place.refused("write", "a", "--content", "x")
    place.knarr("config", "set", "storage.agfs.backups.write_ack_count", "1")
    ends_ok(place, "backup_paused")


def quorum_of_a_folder(place):
    begin(place, disk(place, "b1", "films"), disk(place, "usb", away_days=7), sync_type="sync", write_ack_count=1)
    place.knarr("sync", "pause", "usb")
    place.write("letter", "x")
    ends_ok(place, "backup_away")
    place.refused("write", "films/1", "--content", "x")
    has(expect(place, "quorum_unreachable", "", "usb"), "resume")
    place.knarr("sync", "resume", "usb")
    ends_ok(place)


def failures(place):
    begin(place, steered(place, "b1"))
    place.say("control", "all down")
    place.write("a", "x")
    has(expect(place, "backup_down", "b1", "was told to fail"), "continues by itself")
    place.say("control", "put fail refused permission_denied path=secret")
    ends_ok(place)
    place.write("secret", "x")
    remedy = expect(place, "copies_failing", "b1", "was told to fail")
    place.say("control", "")
    follow(place, remedy, "knarr sync retry")
    ends_ok(place)


def paused(place):
    begin(place, disk(place, "b1", "films"), disk(place, "b2"))
    place.knarr("sync", "pause", "b2")
    place.write("letter", "x")
    expect(place, "backup_paused", "b2")
    same(codes(place), ["backup_paused"])
    place.write("films/1", "x")
    follow(place, expect(place, "pause_unsafe", "b2", "1 file", ROOT + "films/1"), "knarr sync resume b2")
    ends_ok(place)


def lagging(place):
    begin(place)
    place.knarr("sync", "limit", "b1", "1K")
    place.knarr("put", "-", "large", stdin=os.urandom(MIB))
    until(lambda: place.status()["state"] == "behind", "the backup is behind")
    same(codes(place), [], "a large file on its way")
    place.knarr("config", "set", "knarr.max_lag_s", "2")
    remedy = expect(place, "backup_lagging", "b1")
    place.knarr("status", "--check", "--max-lag", "1h")
    place.knarr("sync", "limit", "b1", "off")
    follow(place, remedy, "knarr sync wait --on b1")
    ends_ok(place)


def busy_file(place):
    """No change of the file is old, but no version arrives."""
    def is_lagging():
        place.knarr("put", "-", "dump", stdin=os.urandom(MIB))
        return codes(place) == ["backup_lagging"]

    begin(place, knarr={"max_lag_s": 4})
    place.knarr("sync", "limit", "b1", "1K")
    poll(place, is_lagging, "the backup lags")


def filling(place):
    begin(place)
    put(place, "older", b"x")
    slow = steered(place, "b2", "put slow 600000 path=older")
    reconfigure(place, disk(place, "b1"), slow)
    expect(place, "backup_filling", "b2")
    place.knarr("status", "--check")
    reconfigure(place, slow)
    remedy = expect(place, "first_copy_pending", "b2", ROOT + "older")
    place.say("control", "")
    follow(place, remedy, "knarr sync wait --on b2")
    ends_ok(place)


def moved(source, target):
    def story(place):
        begin(place, disk(place, "b1", "films"), disk(place, "usb", "inbox", away_days=7))
        put(place, "inbox/d/1", b"x")
        place.in_sync()
        place.knarr("sync", "pause", "usb")
        expect(place, "backup_away", "usb", "due back by")
        place.write("films/new", "x")
        same(codes(place), ["backup_away"], "a new file may wait for the disk")
        place.knarr("mv", source, "films/step")
        place.knarr("mv", "films/step", target)
        place.write("films/1", "a later change")
        follow(place, expect(place, "moved_without_backup", "usb", "1 renamed file", ROOT + target), "knarr sync resume usb")
        ends_ok(place)
    return story


def moved_to_slow_backups(place):
    begin(place, disk(place, "b1", "films"), disk(place, "b2", "inbox"), disk(place, "b3", "inbox"))
    put(place, "inbox/1", os.urandom(MIB))
    for name in "b2", "b3":
        place.knarr("sync", "limit", name, "1K")
    place.knarr("mv", "inbox", "films")
    remedy = expect(place, "moved_without_backup", "b2", "behind")
    place.knarr("sync", "limit", "b2", "off")
    follow(place, remedy, "knarr sync wait --on b2")
    ends_ok(place)


def removal_beside_a_travelling_disk(place):
    begin(place, disk(place, "b1"), disk(place, "usb", away_days=7))
    place.knarr("sync", "pause", "usb")
    place.write("a", "x")
    has(place.refused("backup", "remove", "b1"), "1 file with no backup")
    place.knarr("sync", "resume", "usb")
    place.in_sync()
    place.knarr("backup", "remove", "b1")


def older_files(place):
    begin(place)
    put(place, "older", b"x")
    reconfigure(place, disk(place, "b1"), disk(place, "new", history=False))
    ends_ok(place)
    place.knarr("backup", "remove", "b1")
    follow(place, expect(place, "older_files_left_out", "new", ROOT + "older"), "knarr config set backup.new.history true")
    ends_ok(place)


def last_backup_of_a_folder(is_running):
    def story(place):
        begin(place, disk(place, "b1", "films"), disk(place, "b2"), disk(place, "b3"), CACHE)
        for name in "films/1", "films/2", "letter":
            put(place, name, b"x")
        if not is_running:
            same(place.stop(), 0)
        place.knarr("backup", "remove", "b3")
        conf = content_of(place.conf)
        for words in ("backup", "remove", "b2"), ("config", "unset", "backup.b2"):
            has(place.refused(*words), "2 files with no backup", ROOT + "films/1", "knarr backup remove b2 --force")
        if is_running:
            has(place.refused("config", "set", "backup.b2.operations", json.dumps(READ_ONLY)), "2 files with no backup")
        same(content_of(place.conf), conf)
        place.knarr("backup", "remove", "b2", "--force")
        if not is_running:
            place.start()
        follow(place, expect(place, "excluded_everywhere", "", ROOT + "films/1"), "knarr explain", "films/1")
        has(place.knarr("status", "--check"), "OK: ", "no backup", ROOT + "films/1")
        place.knarr("mv", "films", "kept")
        ends_ok(place)
        place.knarr("config", "set", "backup.b1.excludes[0].paths[0]", ROOT + "kept")
        expect(place, "excluded_everywhere", "", ROOT + "kept/")
    return story


def same_disk(place):
    """The disk is mounted while the server runs."""
    begin(place, backup("b1", place.path("usb/b1")))
    has(expect(place, "same_disk", "b1"), "mount the disk of b1")
    place.knarr("sync", "pause", "b1")
    shutil.rmtree(place.path("usb"))
    with Mounted(place, "usb", 16 * MIB):
        place.knarr("accept", "b1")
        place.knarr("sync", "resume", "b1")
        place.in_sync()
        same(verdict(place)["items"], [])
        place.stop(signal.SIGKILL)


if __name__ == "__main__":
    main([
        ("each code of the table has a story", each_code_has_a_story),
        ("the check, doctor, the page, the metrics and each notification have one list", one_list),
        ("without a server, the check has no answer", no_server),
        ("doctor fails whenever the server refuses to start", refused_start),
        ("doctor fails if the first start would refuse the existing files", refused_first_start),
        ("doctor fails if the server may not use its directories", closed_directories),
        ("a user sees no name of another account", private_names),
        ("a replaced server is not well", replaced),
        ("a full workspace is a problem, and one large file is not", full("data")),
        ("a full primary on its own disk is a problem", full("data/viking")),
        ("a moved or replaced primary is a problem", detached),
        ("a primary that refuses writes is a problem until the repair", unwritable),
        ("a directory that the server may not list is a problem", unlisted),
        ("redirected files are unknown while their target is missing", redirects),
        ("redirected files on a removed backup are a problem", lost_target),
        ("memory and read-only locations are no backups", no_backup),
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
