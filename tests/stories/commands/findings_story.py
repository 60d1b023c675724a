#!/usr/bin/python3
"""Scans and reads make findings.  A finding stays until it is repaired, and every client prints it."""

import contextlib
import glob
import json
import os
import re
import shutil
import signal

import paths  # noqa: F401
import encryption_story
from http_support import ask, serve
from monitoring_story import metrics_with
from repair_story import LARGE, PRIMARY, ROOT, at, await_keepers, begin, edit, put, repair, rot, settle, verify
from s3_endpoint import Endpoint
from s3_story import store
from support import (AT_WORKERS, Place, backup, content_of, flaky, has, main, needs_no_worker, needs_root, replace, same,
                     tree, until)


def check(place, code=1):
    return place.knarr("sync", "status", "--check", code=code)


def await_check(place, words):
    until(lambda: words in place.run("sync", "status", "--check").stdout.decode(), words)


def same_words(place):
    serve(place)
    for name in "ab":
        put(place, name, b"x")
    settle(place)
    os.remove(at(place, "b1", "a"))
    edit(at(place, PRIMARY, "b"), b"mine")
    words = "b1: 1 file missing", "knarr verify --repair", "primary: 1 file changed by another program", "to keep the changes: knarr adopt"
    has(place.knarr("verify", code=1), *words)
    place.stop(signal.SIGKILL)
    serve(place)
    has(check(place), *words)
    has(place.knarr("sync", "status", ROOT + "a"), "stalled", "b1: pending", *words)
    has(place.knarr("doctor", code=1), *words)
    wanted = {'knarr_place_findings{place="b1"}': 1, 'knarr_place_well{place="primary"}': 0, "knarr_ok": 0}
    metrics_with(place, lambda told: wanted.items() <= told.items(), wanted)
    for route in "backups", "system":
        has(ask(place, "GET", "/api/v1/observer/" + route).body.decode(), *words)


def group_member(place):
    needs_root()
    place.configure()
    place.start()
    put(place, "a", b"x")
    settle(place)
    os.remove(at(place, "b1", "a"))
    for path, mode in ("", 0o750), ("data", 0o710), ("data/.knarr", 0o710), ("data/.knarr/knarr.sock", 0o660), ("b1", 0o700):
        os.chmod(place.path(path), mode)
    for words, code in (["verify"], 1), (["sync", "status", "--check"], 1), (["doctor"], 1), (["verify", "--repair"], 0), (["doctor"], 0):
        done = place.run(*words, user=65534, group=0, extra_groups=[])
        same((done.returncode, b"1 file missing" in done.stdout), (code, bool(code)), done)
    has(place.run("drill", user=65534, group=0, extra_groups=[]).stdout.decode(), "proved 1 file")


def emptied_backup(place):
    """In the order of paths, "a-b" lies between "a" and "a/b"."""
    begin(place)
    names = "a/b", "a-b/c", "a.b", "a0", "a/b-c/d"
    for name in names:
        put(place, name, name.encode())
    settle(place)
    has(place.knarr("verify"), "b1: 5 files, no findings")
    shutil.rmtree(place.path("b1/default"))
    same({name for name, _ in verify(place)} > set(names), True)
    check(place)
    repair(place)
    same(tree(place.path("b1")), tree(place.path(PRIMARY)))
    check(place, 0)


def damage_stays(place):
    begin(place)
    for name in "d/a", "b":
        put(place, name, LARGE + name.encode())
    settle(place)
    rot(at(place, PRIMARY, "d/a"))
    rot(at(place, "b1", "b"))
    same(verify(place), {})
    same(verify(place, "--content"), {("d/a", "primary"): "damaged", ("b", "b1"): "damaged"})
    place.knarr("mv", ROOT + "d", ROOT + "e", "--wait")
    same(verify(place), {("e/a", "primary"): "damaged", ("b", "b1"): "damaged"})
    place.knarr("chmod", "600", ROOT + "b", "--wait")
    same(content_of(at(place, "b1", "b")) == LARGE + b"b", True)
    place.knarr("rm", "-r", ROOT + "e", "--wait")
    check(place, 0)


def reads(place):
    place.configure([backup("b1", place.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])])
    place.start()
    for name in "a.tmp", "b":
        place.write(ROOT + name, "x")
    place.in_sync()
    os.rename(at(place, PRIMARY, "a.tmp"), place.path("away"))
    edit(at(place, PRIMARY, "b"), b"mine")
    place.refused("cat", ROOT + "a.tmp")
    same(place.knarr("cat", ROOT + "b"), "x")
    await_check(place, "1 file missing (knarr verify --repair); primary: 1 file changed")
    put(place, "b", b"new")
    os.rename(place.path("away"), at(place, PRIMARY, "a.tmp"))
    assert "changed" not in check(place)
    same(verify(place), {})


def redirected(place):
    begin(place, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b1"]}]},
          knarr={"checkpoint_interval_ms": 100})
    put(place, "a.pdf", b"thesis")
    await_keepers(place, "a.pdf", ["b1"])
    for path in at(place, "b1", "a.pdf"), *glob.glob(place.path("b1/.knarr-kept/*")):
        os.remove(path)
    place.refused("cat", ROOT + "a.pdf")
    has(check(place), "1 file missing")
    same(repair(place, left={("a.pdf", "b1"): "missing"}), {})
    place.knarr("rm", ROOT + "a.pdf")
    await_check(place, "OK")


def adopted(place):
    begin(place)
    seq = json.loads(place.write(ROOT + "d/old", "ours", "--wait", "--json"))["seq"]
    edit(at(place, PRIMARY, "d/old"), b"edited")
    os.mkdir(at(place, PRIMARY, "d/e"))
    for name in "d/e/new", "other":
        replace(at(place, PRIMARY, name), "added")
    has(place.knarr("adopt", ROOT + "d"), "2 adopted, 0 left", "primary: 1 file added")
    place.refused("stat", ROOT + "other")
    place.refused("adopt", ROOT + "typo")
    has(place.knarr("adopt"), "1 adopted, 0 left")
    place.stop(signal.SIGKILL)
    place.start()
    place.in_sync()
    same(place.knarr("cat", ROOT + "d/old", ROOT + "d/e/new"), "editedadded")
    same(tree(place.path("b1")), tree(place.path(PRIMARY)))
    same((place.entries(ROOT + "d/old")[0]["latest_seq"] > seq, place.status()["set_aside"]), (True, 0))
    same(verify(place, "--content"), {})


def plain_not_adopted(place):
    encryption_story.begin(place)
    put(place, "a", b"x")
    replace(at(place, PRIMARY, "plain"), "not encrypted" * 20)
    has(place.knarr("adopt", code=1), "0 adopted, 1 left")
    place.in_sync()


def scheduled(place):
    begin(place, knarr={"scan_interval_s": 1})
    for name in "abc":
        put(place, name, b"good")
    edit(at(place, PRIMARY, "a"), b"mine")
    rot(at(place, PRIMARY, "b"))
    rot(at(place, "b1", "c"))
    until(lambda: content_of(at(place, PRIMARY, "b")) == content_of(at(place, "b1", "c")) == b"good", "both files are mended")
    await_check(place, "knarr adopt")
    same((content_of(at(place, PRIMARY, "a")), content_of(at(place, "b1", "a"))), (b"mine", b"good"))
    place.knarr("sync", "pause", "b2")
    await_check(place, "b2: the scan is overdue")
    same(place.status("b2")["is_well"], False)


def continued(place):
    """The second run could not read the first file."""
    needs_no_worker("the place is slow on demand")
    slow = flaky("b1", place.path("b1"), place.say("control", ""))
    place.configure([slow])
    place.start()
    for name in "a/1", "b/2", "b/3", "b/4", "b/5", "b/6", "b/7", "c":
        put(place, name, b"good")
    settle(place)
    for name in "b/2", "c":
        rot(at(place, "b1", name))
    place.say("control", "read slow 300 path=/resources/b/")
    place.configure([slow], knarr={"scan_interval_s": 1})
    place.knarr("reload")
    until(lambda: place.status()["faults"], "the scan has come to the second file")
    same(place.stop(), 0)
    place.say("control", "read fail retry io path=/a/1")
    place.configure([slow])
    place.start()
    until(lambda: place.status()["scanned_s"] and place.status()["is_well"], "the scan ends, and mends")
    same([content_of(at(place, "b1", name)) for name in ("b/2", "c")], [b"good"] * 2)


def paused(place):
    begin(place)
    put(place, "a", b"x")
    place.knarr("sync", "pause", "b2")
    clients = [place.begin("verify", *options) for options in ([], ["--repair"])]
    for client in clients:
        has(client.communicate()[0].decode(), "b1: 1 file, no findings", "b2: not seen: the backup is paused")
        same(client.returncode, 1)


def versions(place):
    encryption_story.begin(place, backup("b1", place.path("b1"), keep_days=7))
    for content in b"first", b"second":
        put(place, "a", content)
    same(place.stop(), 0)
    place.knarr("key", "rotate")
    place.start()
    place.knarr("plan", "--apply", "--wait")
    assert re.search(r"b1 .*\(retired\)", place.knarr("key", "audit"))
    rot(at(place, "b1", "a"), -1)
    same(repair(place), {("a", "b1"): "damaged"})
    same(verify(place, "--content"), {})
    same(place.stop(), 0)
    os.remove(place.path("keys/master.key.retired"))
    place.start()
    has(place.knarr("key", "audit", code=1), "that no root key opens")
    check(place)
    rot(min(filter(os.path.getsize, glob.glob(place.path("b1/.knarr-versions/*/default/resources/a/*")))), -1)
    has(place.knarr("verify", "--content", code=1), "1 file damaged among the kept versions")


def plain_versions(place):
    """A worker also keeps the plain form of the present file."""
    item = backup("b1", place.path("b1"), keep_days=7)
    place.configure([item])
    place.start()
    for content in b"first", b"second":
        put(place, "a", content)
    same(place.stop(), 0)
    encryption_story.begin(place, item, knarr={"legacy_plaintext": "allow"})
    place.knarr("plan", "--apply", "--wait")
    for command in ("key", "audit"), ("verify", "--content"):
        has(place.knarr(*command), *(("b1: 2 kept versions are not encrypted", "knarr-worker --config") if AT_WORKERS else
                                     ("b1: 1 kept version is not encrypted", "knarr prune b1 --versions-before")))
    if not AT_WORKERS:
        place.knarr("prune", "b1", "--versions-before", "0s", "--yes")
        has(place.knarr("key", "audit"), "b1: 1 file, no findings")


@contextlib.contextmanager
def bucket(place):
    os.mkdir(place.path("service"))
    with contextlib.closing(Place(place.programs, place.path("service"))) as other:
        service = Endpoint(other)
        service.ask("PUT", "/" + service.bucket)
        yield service


def versions_in_a_bucket(place):
    """A bucket may keep versions without keep_days, too."""
    with bucket(place) as service:
        encryption_story.begin(place, store(service))
        put(place, "a", b"song")
        has(place.knarr("key", "audit"), "store: not scanned: any versions that the bucket keeps; they may be unencrypted")


def replaced_at_once(place):
    with bucket(place) as service:
        place.configure([store(service)])
        place.start()
        for name, foreign in ("other", b"sing"), ("equal", b"song"):
            put(place, name, b"song")
            service.ask("PUT", "/%s/openviking/default/resources/%s" % (service.bucket, name), body=foreign)
        found = {("other", "store"): "different", ("equal", "store"): "different"}
        same(verify(place), found)
        same(repair(place), found)
        same(verify(place, "--content"), {})


def longer_with_same_time(place):
    begin(place)
    put(place, "a", b"song")
    mtime_ns = os.stat(at(place, PRIMARY, "a")).st_mtime_ns
    edit(at(place, PRIMARY, "a"), b"tags, song")
    os.utime(at(place, PRIMARY, "a"), ns=(mtime_ns, mtime_ns))
    place.knarr("sync", "pause", "b2")
    place.knarr("adopt")
    same(place.knarr("cat", ROOT + "a"), "tags, song")


def unknown_file(place):
    begin(place)
    put(place, "a", b"x")
    replace(at(place, "b1", "stray"), "x")
    same(verify(place), {("stray", "b1"): "held"})
    has(check(place), "knarr prune b1")
    place.knarr("prune", "b1", "--yes")
    same(os.path.exists(at(place, "b1", "stray")), False)
    check(place, 0)


def lost_manifest(place):
    begin(place)
    put(place, "a", b"x")
    settle(place)
    shutil.rmtree(place.path("b1/.knarr-manifest"))
    rot(sorted(glob.glob(place.path("b2/.knarr-manifest/*")))[2])
    place.knarr("verify", "--content")
    same(place.said().count("manifest_damaged") >= 2, True)
    place.stop(signal.SIGKILL)
    shutil.rmtree(place.path("data"))
    place.knarr("restore", "b1", "--whole")
    same(content_of(at(place, PRIMARY, "a")), b"x")


def drilled_manifest(place):
    begin(place)
    put(place, "a", b"x")
    settle(place)
    place.knarr("drill")
    for damaged in "b2", "b[12]":  # at last, no manifest is left
        for path in glob.glob(place.path(damaged, ".knarr-manifest/*")):
            rot(path)
        place.run("drill")
        place.knarr("drill")
    os.remove(place.path("b1/.knarr-place"))
    place.run("drill")
    has(place.knarr("sync", "status", "--check", code=1), "b1")


def beyond_the_sample(place):
    begin(place)
    for name in "ab":
        put(place, name, name.encode())
    settle(place)
    os.remove(at(place, "b1", "a"))
    os.remove(at(place, "b2", "b"))  # the drill does not read this copy
    place.run("drill", "b1")
    has(place.knarr("sync", "status", "--check", code=1), "b2", "1 file missing")
    has(place.refused("restore", "viking://resources/removed"), "add --at")


def drilled(place):
    begin(place)
    put(place, "a", b"x")
    settle(place)
    for where in PRIMARY, "b1", "b2":
        os.remove(at(place, where, "a"))
    place.knarr("drill", code=1)
    await_check(place, "1 file missing")


def under_load(place):
    place.configure([backup("b1", place.path("b1"), keep_days=1)])
    place.start()
    clients = place.workload()
    until(lambda: place.status()["applied"] > 50, "the clients write")
    for options in [[], ["--content"]] * 5:
        same(json.loads(place.run("verify", "--json", *options).stdout)["found"], [])
    place.judge(clients)
    assert " finding " not in place.said()


def closed(place):
    needs_root()
    needs_no_worker("the worker runs as root")
    place.nobody()
    begin(place)
    put(place, "d/a", b"x")
    os.chmod(at(place, "b1", "d"), 0)
    same(verify(place), {("d", "b1"): "unread", ("d/a", "b1"): "unread"})
    os.chmod(at(place, "b1", "d"), 0o755)
    same(verify(place, "--content"), {})


stories = [
    ("all clients print a finding in the same words, also after kill -9", same_words),
    ("a member of the server's group sees and mends findings", group_member),
    ("a backup that has lost its files is not OK until the repair", emptied_backup),
    ("damage stays a finding through a rename and a scan without content", damage_stays),
    ("a read makes a finding; a write or a scan ends it", reads),
    ("the lost only copy of a redirected file is a finding until the file is removed", redirected),
    ("adopt takes the files of another program as changes", adopted),
    ("adopt leaves a file that the server cannot read", plain_not_adopted),
    ("the scheduled scan mends damage, leaves an edit, and can be overdue", scheduled),
    ("the scheduled scan goes on after a restart", continued),
    ("a paused backup is not seen, and two clients take turns", paused),
    ("kept versions and their keys are scanned", versions),
    ("an audit tells of kept versions from before the encryption", plain_versions),
    ("an audit tells that a bucket may keep such versions", versions_in_a_bucket),
    ("an object that is replaced in the second of its upload is different", replaced_at_once),
    ("adopt takes a longer file with the same time, and needs no backup", longer_with_same_time),
    ("an unknown file on a backup is a finding until the prune", unknown_file),
    ("a scan ends after a damaged manifest is written again", lost_manifest),
    ("a drill makes findings", drilled),
    ("a manifest or marker that fails a drill is repaired, or shows in the status", drilled_manifest),
    ("a wrong copy in a drill starts a scan, and a restore of nothing fails", beyond_the_sample),
    ("writing clients cause no finding", under_load),
    ("a closed directory is a finding", closed),
]

if __name__ == "__main__":
    main(stories)
