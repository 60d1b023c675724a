#!/usr/bin/python3
"""A workspace goes from OpenViking to knarr and back: nobody loses track of what a backup lacks."""

import glob
import json
import os
import shutil
import signal
import socket
import subprocess
import time

import paths  # noqa: F401
from support import PATIENCE_SECONDS, backup, content_of, flaky, has, main, same, tree, until

QUICK = {"checkpoint_interval_ms": 100}
STEP = 1 << 20


def in_primary(place, *parts):
    return place.path("data/viking", *parts)


def put(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())


def entry(seq, op, acked, committed=True, failures=0, quarantined=False):
    """As OpenViking writes it, byte for byte once it is dumped."""
    return {"latest_seq": seq, "primary_committed": committed, "op": op,
            "backends": {name: {"acked_seq": to, "retry_failures": failures,
                                "quarantined": quarantined} for name, to in acked.items()}}


def put_log(place, directory, entries):
    put(in_primary(place, directory, ".sync_log.json"),
        json.dumps({"entries": entries}, separators=(",", ":"), ensure_ascii=False))


def put_next(place, seq):
    put(in_primary(place, "_system/.multiwrite.global.json"), '{"version":1,"next_seq":%d}' % seq)


def next_seq(place):
    text = content_of(in_primary(place, "_system/.multiwrite.global.json")).decode()
    found = json.loads(text)
    same(text, '{"version":1,"next_seq":%d}' % found["next_seq"])
    return found["next_seq"]


def logs(place):
    """What OpenViking would read: {directory: {name: (op, the backups that lack it)}}."""
    found = {}
    root = in_primary(place)
    for here, _, files in os.walk(root):
        if ".sync_log.json" not in files:
            continue
        entries = json.loads(content_of(os.path.join(here, ".sync_log.json")))["entries"]
        found[os.path.relpath(here, root)] = {
            name: (said["op"]["type"], [backend for backend, copy in sorted(said["backends"].items())
                                        if copy["acked_seq"] < said["latest_seq"]])
            for name, said in entries.items()}
    return found


def comes(what, expected, seconds=30):
    end = time.monotonic() + seconds
    while what() != expected and time.monotonic() < end:
        time.sleep(0.05)
    same(what(), expected)


def size(text):
    return {"type": "SyncFile", "size": len(text)}


# ---- from OpenViking ----------------------------------------------------------------------


def an_openviking_workspace(place):
    """Files as they were left, b1 behind with some of them."""
    for name in ("had", "lagging", "quarantined", "prepared", "unheard"):
        put(in_primary(place, "default/resources", name + ".txt"), name)
        put(place.path("b1/default/resources", name + ".txt"), "b1's")
    os.utime(place.path("b1/default/resources/had.txt"), (1, 1))  # a newer version would be set aside
    put(place.path("b1/default/resources/removed.txt"), "b1's")
    put(place.path("b1/default/resources/old/x.txt"), "b1's")
    put(in_primary(place, "default/resources/new/x.txt"), "moved")
    put_log(place, "default/resources", {
        "had.txt": entry(3, size("had"), {"b1": 3}),
        "lagging.txt": entry(4, size("lagging"), {"b1": 2}, failures=1),
        "quarantined.txt": entry(5, size("quarantined"), {"b1": 0}, failures=9, quarantined=True),
        "prepared.txt": entry(6, size("prepared"), {}, committed=False),
        "unheard.txt": entry(7, size("unheard"), {}),
        "removed.txt": entry(8, {"type": "Remove"}, {"b1": 1}),
        "old": entry(9, {"type": "Rename", "to": "/default/resources/new"}, {"b1": 0})})
    put(in_primary(place, "backend_meta.json"), "")
    put_next(place, 10)


def it_starts_as_it_is(place):
    an_openviking_workspace(place)
    place.configure(knarr=QUICK)
    place.start()
    same(place.knarr("read", "viking://resources/had.txt"), "had")
    receipt = json.loads(place.knarr("write", "viking://resources/next.txt", "--content", "next",
                                     "--json"))
    same(receipt["seq"], 11)  # 10 is the comparison of b1
    comes(lambda: place.status()["pending"], 1)
    same(logs(place), {})
    same(place.status()["quarantined"], 1)
    theirs = tree(place.path("b1/default/resources"))
    same(theirs, {b"had.txt": b"had",  # b1 had acked another one: the comparison finds that
                  b"lagging.txt": b"lagging", b"quarantined.txt": b"b1's",
                  b"prepared.txt": b"prepared", b"unheard.txt": b"unheard", b"next.txt": b"next",
                  b"new": None, b"new/x.txt": b"moved"})
    place.knarr("sync", "retry", "--wait")
    same(content_of(place.path("b1/default/resources/quarantined.txt")), b"quarantined")
    same(place.stop(), 0)
    same(logs(place), {})
    same(next_seq(place), 12)


def what_it_took_over_outlives_a_crash(place):
    an_openviking_workspace(place)
    place.configure([flaky("b1", place.path("b1"), place.say("control", "change fail retry io"))],
                    knarr=QUICK)
    # The number is ours from then on, and nothing else was done yet.
    place.server_environment = {"KNARR_FAULT": "call=rename path=.multiwrite do=kill-after"}
    same(place.spawn().wait(PATIENCE_SECONDS), -signal.SIGKILL)
    place.server_environment = {}
    same(next_seq(place) % STEP, 0)
    for _ in range(3):
        place.start()
        place.stop(signal.SIGKILL)
    place.say("control", "")
    place.start()
    place.knarr("sync", "retry", "--wait")
    same(tree(place.path("b1/default")), tree(in_primary(place, "default")))


# ---- and back -----------------------------------------------------------------------------------


def openviking_finds_what_is_lacked(place):
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control), backup("b2", place.path("b2"))],
                    knarr=QUICK)
    place.start()
    assert next_seq(place) % STEP == 0 and next_seq(place) > 1
    place.write("viking://resources/a.txt", "a")
    place.write("viking://resources/d/b.txt", "b")
    place.in_sync()
    same(logs(place), {})
    place.say("control", "change fail retry io")
    place.write("viking://resources/a.txt", "changed")
    place.knarr("mv", "viking://resources/d", "viking://resources/e")
    place.write("viking://resources/c.txt", "c")
    place.knarr("rm", "viking://resources/c.txt")
    place.knarr("sync", "wait", "--on", "b2")
    same(logs(place), {})
    same(place.stop(), 0)
    same(next_seq(place), 9)
    # A removal that was sent and has failed is pending for the path and for all paths below.
    removal = "RemoveAll" if logs(place)["default/resources"]["c.txt"][0] == "RemoveAll" else "Remove"
    same(logs(place), {
        "default/resources": {"a.txt": ("SyncFile", ["b1"]), "c.txt": (removal, ["b1"]),
                              "d": ("RemoveAll", ["b1"]), "e": ("Mkdir", ["b1"])},
        "default/resources/e": {"b.txt": ("SyncFile", ["b1"])}})
    text = content_of(in_primary(place, "default/resources/e/.sync_log.json")).decode()
    same(text, '{"entries":{"b.txt":{"latest_seq":6,"primary_committed":true,'
               '"op":{"type":"SyncFile","size":1},"backends":{'
               '"b1":{"acked_seq":0,"retry_failures":0,"quarantined":false},'
               '"b2":{"acked_seq":6,"retry_failures":0,"quarantined":false}}}}}')


def a_tree_that_was_compared_is_told_at_the_stop(place):
    """Its names were found, and no change came by which they would have been saved."""
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control)])
    place.start()  # b1 becomes this server's, and is not heard of again
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    place.say("control", "change fail retry io path=/default")  # it can be seen whose it is
    put(in_primary(place, "default/resources/d/a.txt"), "a")
    put(in_primary(place, "default/resources/d/.sync_log.json"), "torn")
    place.start()
    comes(lambda: place.status()["pending"], 4)  # three directories and the file
    same(place.stop(), 0)
    same(logs(place)["default/resources/d"], {"a.txt": ("SyncFile", ["b1"])})


def what_openviking_did_meanwhile_is_taken_over(place):
    place.configure(knarr=QUICK)
    place.start()
    place.write("viking://resources/a.txt", "a")
    place.write("viking://resources/b.txt", "b")
    place.in_sync()
    same(place.stop(), 0)
    same(next_seq(place), 4)  # 1 is the comparison of b1
    put(in_primary(place, "default/resources/a.txt"), "OpenViking's")
    put(in_primary(place, "default/resources/b.txt"), "not told")
    put_log(place, "default/resources", {"a.txt": entry(4, size("OpenViking's"), {})})
    put_next(place, 5)
    place.start()
    place.in_sync()
    same(tree(place.path("b1/default/resources")), {b"a.txt": b"OpenViking's",
                                                    b"b.txt": b"not told"})
    same(json.loads(place.knarr("write", "viking://resources/c", "--content", "c", "--json"))["seq"],
         6)  # 5 is another one


def a_stop_after_a_crash_writes_the_logs(place):
    control = place.say("control", "change fail retry io")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.write("viking://resources/x/a.txt", "a")
    place.write("viking://resources/y/b.txt", "b")
    place.knarr("mv", "viking://resources/x", "viking://resources/z")
    place.stop(signal.SIGKILL)
    place.start()
    same(place.stop(), 0)
    same(sorted(logs(place)["default/resources/y"]), ["b.txt"])
    same(sorted(logs(place)["default/resources/z"]), ["a.txt"])
    place.say("control", "")
    place.start()
    place.knarr("sync", "retry", "--wait")
    same(logs(place), {})
    same(tree(place.path("b1")), tree(in_primary(place)))


def a_running_server_has_no_logs(place):
    control = place.say("control", "change fail retry io")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.write("viking://resources/x/a.txt", "a")
    same(place.stop(), 0)
    assert "default/resources/x" in logs(place)
    place.start()
    same(logs(place), {})
    place.configure([flaky("b1", place.path("b1"), control)], knarr={"checkpoint_interval_ms": 200})
    place.knarr("reload")
    same((logs(place), next_seq(place) % STEP), ({}, 0))


def a_stop_that_cannot_write_a_log_says_so(place):
    control = place.say("control", "change fail retry io")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.write("viking://resources/x/a.txt", "a")
    for name in (".sync_log.json", ".knarr-unread.sync_log.json"):  # no rename can replace these
        put(in_primary(place, "default/resources/x", name, "inside"), "x")
    same(place.stop(), 0)
    has(place.said(), "handover_not_finished")
    same(next_seq(place) % STEP, 0)
    place.start()  # and cannot remove the log
    has(place.said(), "interchange_behind")
    same(place.knarr("read", "viking://resources/x/a.txt"), "a")


def what_is_lacked_is_known_without_our_own_files(place):
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.in_sync()  # without a catalog, only a backup with a marker is used
    same(place.stop(), 0)
    place.say("control", "change fail retry io")
    for how in (signal.SIGTERM, signal.SIGKILL):
        place.start()
        place.write("viking://resources/%d/a.txt" % how, "a")
        place.stop(how)
        shutil.rmtree(place.path("data/.knarr"))
    place.say("control", "")
    place.start()
    place.in_sync()
    same(tree(place.path("b1")), tree(in_primary(place)))
    same(json.loads(place.knarr("write", "viking://resources/b", "--content", "b", "--json"))["seq"]
         >= STEP, True)


# ---- what cannot be read ---------------------------------------------------------------------------


def plant_hostile(place, where, name):
    """Directories, each with something of that name that nobody can read, and a file "a.txt"."""
    rows = {"torn": '{"entries":{"a.txt":{"latest_seq":7,"prim', "alien": "PK\3\4", "array": "[]",
            "deep": "[" * 100000, "number": '{"entries":{"a.txt":{"latest_seq":1e99}}}'}
    for directory, text in rows.items():
        put(in_primary(place, where, directory, name), text)
    put(in_primary(place, where, "directory", name, "inside"), "x")
    for directory in ("pipe", "link", "huge", "socket"):
        os.makedirs(in_primary(place, where, directory))
    os.mkfifo(in_primary(place, where, "pipe", name))
    os.symlink("/dev/zero", in_primary(place, where, "link", name))
    with open(in_primary(place, where, "huge", name), "wb") as file:
        file.truncate(1 << 40)
    with socket.socket(socket.AF_UNIX) as bound:
        bound.bind(in_primary(place, where, "socket", name))
    directories = [*rows, "directory", "pipe", "link", "huge", "socket"]
    for directory in directories:
        put(in_primary(place, where, directory, "a.txt"), directory)
    return directories


def hostile_metadata_stops_nothing(place):
    where = "default/resources"
    directories = plant_hostile(place, where, ".sync_log.json")
    os.makedirs(in_primary(place, where, "names"))
    strange = ["../../secret", "..", ".", "", "/etc/passwd", ".sync_log.json", ".knarr-place", "a/b"]
    put_log(place, where + "/names", {name: entry(5, size("x"), {}) for name in strange} | {
        "gone": entry(6, {"type": "Rename", "to": "/backend_meta.json"}, {}),
        "away": entry(7, {"type": "Rename", "to": "../../../x"}, {})})
    put(in_primary(place, "_system/.multiwrite.global.json"), '{"version":1,"next_seq":18446744')
    place.configure(knarr=QUICK)
    place.start()
    place.in_sync()
    same(tree(place.path("b1")), tree(in_primary(place)))
    same(sorted(os.listdir(place.path("b1"))), [".knarr-keeps", ".knarr-place", "backend_meta.json",
                                               "default"])
    for name in directories:
        place.write("viking://resources/%s/b.txt" % name, "b")
    place.in_sync()
    same(place.said().count("metadata_unread") > 0, True)
    same(place.stop(), 0)
    aside = glob.glob(in_primary(place, where, "*", ".knarr-unread.sync_log.json"))
    same(sorted(os.path.basename(os.path.dirname(path)) for path in aside),
         sorted(directories))
    same(logs(place), {})
    said = place.run("doctor", name="knarrd").stdout.decode()
    assert "nobody could read: 11" in said, said
    place.start()
    same(place.knarr("read", "viking://resources/torn/a.txt"), "torn")


def hostile_maps_stop_nothing(place):
    """Of redirects: what they say is not believed, and all that is there stays."""
    directories = plant_hostile(place, "default/resources", ".redirect.json")
    place.configure(knarr=QUICK, agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    place.start()
    same(place.said().count('reason=""'), 0)
    for name in directories:
        same(place.knarr("read", "viking://resources/%s/a.txt" % name), name)
        place.write("viking://resources/%s/b.zip" % name, "b")
    place.in_sync()
    until(lambda: not glob.glob(in_primary(place, "default/resources/*/b.zip")), "they leave", 60)
    same(place.stop(), 0)
    place.start()
    for name in directories:
        same(place.knarr("read", "viking://resources/%s/b.zip" % name), "b")


# ---- many files --------------------------------------------------------------------------------------


def a_large_directory_is_written_of_by_its_lag(place):
    """Also while b1 is compared as a whole, file by file."""
    count = 100000
    there = place.path("b1/default/resources/many")
    directory = in_primary(place, "default/resources/many")
    os.makedirs(directory)
    os.makedirs(there)
    for i in range(count):
        for path in [directory, there] if i % 1000 else [directory]:
            os.close(os.open("%s/%d" % (path, i), os.O_CREAT | os.O_WRONLY, 0o644))
            os.utime("%s/%d" % (path, i), (1, 1))
    put_log(place, "default/resources/many",
            {str(i): entry(i + 1, size(""), {"b1": i + 1 if i % 1000 else 0}) for i in range(count)})
    put_next(place, count + 1)
    control = place.say("control", "change fail retry io")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    same(logs(place), {})
    for i in range(20):
        place.write("viking://resources/many/%d" % i, "changed")
    same(place.stop(), 0)
    lacked = logs(place)["default/resources/many"]
    same([str(i) in lacked for i in range(20)], [True] * 20)
    assert count // 1000 + 19 <= len(lacked) < 1000, len(lacked)
    place.say("control", "")
    place.start()
    place.in_sync()
    same(logs(place), {})
    same(len(os.listdir(there)), count)


# ---- names ---------------------------------------------------------------------------------------------


def nobody_sees_the_bookkeeping(place):
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control)], knarr=QUICK)
    place.start()
    place.write("viking://resources/d/a.txt", "latest_seq")
    place.in_sync()
    place.say("control", "change fail retry io")
    place.write("viking://resources/d/a.txt", "latest_seq")
    put_log(place, "default/resources/d", {"a.txt": entry(2, size("latest_seq"), {})})
    log = in_primary(place, "default/resources/d/.sync_log.json")
    before = content_of(log)
    for name in (".path.ovlock", ".exact.ovlock.a.txt.0123", ".redirect.json"):
        put(in_primary(place, "default/resources/d", name), "latest_seq")
    names = [".sync_log.json", ".SYNC_LOG.json", ".redirect.json", ".path.ovlock",
             ".exact.ovlock.a.txt.0123", ".knarr-unread.sync_log.json"]
    inside = "viking://resources/d/"
    uris = [inside + name for name in names] + [
        inside + "/.sync_log.json", inside + "./.sync_log.json", inside + "../d/.sync_log.json",
        inside + "%2esync_log.json", inside + ".sync_log.json/", "viking://backend_meta.json",
        "viking://_system/.multiwrite.global.json", "viking://../_system/.multiwrite.global.json",
        "viking://resources/../../_system/.multiwrite.global.json",
        "viking:///_system/.multiwrite.global.json"]
    for uri in uris:
        for words in (["read", uri], ["stat", uri], ["rm", uri], ["rm", "-r", uri], ["ls", uri + "/x"],
                      ["write", uri, "--content", "x"], ["truncate", uri, "0"], ["chmod", "600", uri],
                      ["mv", uri, "viking://resources/stolen"], ["mv", inside + "a.txt", uri],
                      ["mkdir", uri], ["put", place.conf, uri], ["get", uri, place.path("stolen")]):
            done = place.run(*words)
            # Of what a name like %2e means no more is there than of any other.
            assert done.returncode != 0 or b"latest_seq" not in done.stdout, (words, done.stdout)
            assert b"next_seq" not in done.stdout + done.stderr, (words, done)
    for words in (["ls", "-a", inside], ["tree", "-a", "viking://"], ["glob", "**", "-u", "viking://"],
                  ["glob", ".*", "-u", inside], ["glob", "**/.sync_log.json", "-u", "viking://"],
                  ["grep", "latest_seq", "-u", "viking://"], ["grep", "next_seq", "-u", "viking://"]):
        said = place.run(*words).stdout.decode()
        for name in ("sync_log", "ovlock", "redirect", "_system", "backend_meta", "knarr-"):
            assert name not in said.replace("%2esync_log", ""), (words, said)
    same(content_of(log), before)


def nothing_internal_is_put_or_sent(place):
    place.configure(knarr=QUICK)
    place.start()
    for name in ("a.txt", ".sync_log.json", "d/.redirect.json", "d/b.txt"):
        put(place.path("mine", name), "mine")
    place.run("put", "-r", place.path("mine"), "viking://resources/theirs")
    place.write("viking://resources/theirs/c.txt", "c")
    place.in_sync()
    for root in (in_primary(place, "default"), place.path("b1/default")):
        found = subprocess.run(["find", root, "-name", ".*"], capture_output=True, text=True).stdout
        same(found, "")
    same("_system" in os.listdir(place.path("b1")), False)


main([
    ("a workspace of OpenViking starts as it is", it_starts_as_it_is),
    ("what it took over outlives a crash", what_it_took_over_outlives_a_crash),
    ("OpenViking finds what its backups lack", openviking_finds_what_is_lacked),
    ("a tree that was compared is told at the stop", a_tree_that_was_compared_is_told_at_the_stop),
    ("what OpenViking did meanwhile is taken over", what_openviking_did_meanwhile_is_taken_over),
    ("a stop after a crash writes the logs", a_stop_after_a_crash_writes_the_logs),
    ("a running server has no logs", a_running_server_has_no_logs),
    ("a stop that cannot write a log says so", a_stop_that_cannot_write_a_log_says_so),
    ("what is lacked is known without our own files", what_is_lacked_is_known_without_our_own_files),
    ("hostile metadata stops nothing", hostile_metadata_stops_nothing),
    ("nor do hostile maps of redirects", hostile_maps_stop_nothing),
    ("a large directory is written of by its lag", a_large_directory_is_written_of_by_its_lag),
    ("nobody sees the bookkeeping", nobody_sees_the_bookkeeping),
    ("nothing internal is put or sent", nothing_internal_is_put_or_sent),
])
