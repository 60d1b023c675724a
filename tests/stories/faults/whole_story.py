#!/usr/bin/python3
"""A backup keeps its last whole point, and never gets worse while the backup catches up (I14)."""

import glob
import hashlib
import itertools
import os
import shutil
import signal
import subprocess

import paths  # noqa: F401
import encryption_story
import manifest
from cursor_story import INSIDE, LARGE, ROOT, on, pause, put, steered
from disk_story import MIB, Mounted
from support import backup, content_of, has, main, replace, same, until

REFUSE = "put fail retry io path=/resources/late"


def is_whole(place):
    until(lambda: place.status().get("whole_ms") == 0, "the whole point is the present state")


def whole_files(place):
    pause(place)
    files = {path.removeprefix(INSIDE): content for path, content in manifest.whole_of(place.path("b1")).items()}
    place.knarr("sync", "resume", "b1")
    return files


def priors(place):
    return glob.glob(place.path("b1/.knarr-prior/*"))


def lagging(place):
    """Each change overtakes the file that fails."""
    place.configure([steered(place)])
    place.start()
    old = {name: put(place, name, os.urandom(LARGE)) for name in ("replaced", "removed", "renamed", "rotated", "d/below")}
    is_whole(place)
    has(place.knarr("sync", "status"), "WHOLE POINT", " 0.0 s ago ")
    place.say("control", REFUSE)
    put(place, "late", b"late")
    for change in (("write", "replaced", "--content", "1"), ("write", "replaced", "--content", "2"), ("rm", "removed"),
                   ("mv", "renamed", "new"), ("write", "new", "--content", "3"), ("rm", "-r", "d"), ("write", "d", "--content", "4"),
                   ("write", "rotated", "--append", "--content", "5"), ("mv", "rotated", "rotated.1")):
        place.knarr(*change, "--wait")
    assert place.status()["whole_ms"] > 0
    place.stop(signal.SIGKILL)
    place.start()
    place.write(ROOT + "replaced", "6", "--wait")
    assert whole_files(place) == old
    place.say("control", "")
    place.knarr("sync", "retry")
    place.knarr("sync", "wait")
    same(place.status()["whole_ms"], 0)
    until(lambda: not priors(place), "the priors go")
    assert whole_files(place) == {"late": b"late", "replaced": b"6", "new": b"3", "d": b"4", "rotated.1": old["rotated"] + b"5"}


def appended(place):
    place.configure()
    place.start()
    put(place, "log", os.urandom(2 * MIB), "--wait")
    inode = os.stat(on(place, "b1", "log")).st_ino
    place.write(ROOT + "log", "more", "--append", "--wait")
    same(os.stat(on(place, "b1", "log")).st_ino, inode)
    is_whole(place)
    place.knarr("rm", "log")
    place.in_sync()
    assert not os.path.exists(place.path("b1/.knarr-prior"))


def refused_removal(place):
    place.configure([steered(place)])
    place.start()
    put(place, "a", b"1", "--wait")
    place.say("control", "remove fail refused permission_denied path=/resources/a")
    place.knarr("rm", "a")
    put(place, "b", b"2")
    until(lambda: place.status()["dead"] == 1, "the removal fails")
    is_whole(place)
    same((whole_files(place), content_of(on(place, "b1", "a"))), ({"b": b"2"}, b"1"))


def overwritten(place):
    """Each version is replaced long before the backup has fetched the version."""
    place.configure()
    place.start()
    is_whole(place)
    place.knarr("sync", "limit", "b1", "4M")
    versions, ages = itertools.count(1), [0]

    def has_advanced():
        content = b"%08d" % next(versions) * (MIB // 4)
        for name in "ab":
            put(place, name, content)
        ages.append(place.status()["whole_ms"])
        return ages[-1] < ages[-2] > 2000

    until(has_advanced, "a newer whole point comes")
    files = whole_files(place)
    assert int(files["a"][:8]) - int(files["b"][:8]) in (0, 1)
    until(lambda: not glob.glob(place.path("data/viking/.knarr-stage/*-*")), "the pins go")


def full(place):
    """The late file fits only without the prior."""
    with Mounted(place, "small", 12 * MIB):
        place.configure([backup("b1", place.path("small/b1"))])
        place.start()
        put(place, "old", os.urandom(7 * MIB))
        is_whole(place)
        put(place, "huge", os.urandom(13 * MIB))
        until(lambda: place.status()["quarantined"] == 1, "the file does not fit")
        assert place.status()["whole_ms"] > 0
        place.knarr("rm", "old", "--wait")
        put(place, "late", os.urandom(7 * MIB), "--wait")
        assert "whole_ms" not in place.status()
        has(place.knarr("sync", "status"), "no room for a whole point")
        place.knarr("rm", "huge")
        is_whole(place)
        assert "no room" not in place.knarr("sync", "status")


def full_for_a_while(place):
    with Mounted(place, "small", 12 * MIB):
        place.configure([backup("b1", place.path("small/b1"))])
        place.start()
        put(place, "a", b"")
        put(place, "b", b"old")
        is_whole(place)
        subprocess.run(["cp", "--sparse=never", "/dev/zero", place.path("small/fill")], capture_output=True)
        place.knarr("rm", "a", "--wait")
        os.remove(place.path("small/fill"))
        is_whole(place)
        os.makedirs(on(place, "small/b1", "late/in the way"))
        put(place, "late", b"late")
        put(place, "b", b"new", "--wait")
        same(place.stop(), 0)
        lose_and_restore(place)
        same(content_of(on(place, "data/viking", "b")), b"old")


def taken_over(place):
    """A file from before the first start has no seq, and encryption changes its hash."""
    items = [steered(place)]
    os.makedirs(on(place, "data/viking", ""))
    replace(on(place, "data/viking", "a"), "old")
    place.configure(items)
    place.start()
    is_whole(place)
    place.say("control", REFUSE)
    put(place, "late", b"late")
    same(place.stop(), 0)
    encryption_story.begin(place, *items, knarr={"legacy_plaintext": "allow"})
    place.knarr("plan", "--apply")
    until(lambda: content_of(on(place, "b1", "a")) != b"old", "the copy is encrypted")
    same(place.stop(), 0)
    has(lose_and_restore(place), "has 1 file, 3 B", "a whole point")


def lost_segment(place):
    place.configure()
    place.start()
    for name in "abcdef":
        put(place, name, b"1")
        place.knarr("sync", "wait")
    same(place.stop(), 0)
    place.start()
    place.in_sync()
    os.remove(sorted(glob.glob(place.path("b1/.knarr-manifest/0*")))[-6])
    place.knarr("verify")
    has(place.knarr("drill"), "6 files", "a whole point")


def without_history(place):
    place.configure([backup("b0", place.path("b0"))])
    place.start()
    put(place, "old", b"1")
    same(place.stop(), 0)
    place.configure([backup("b1", place.path("b1"), history=False)])
    place.start()
    for _ in range(2):
        put(place, "new", os.urandom(LARGE), "--wait")
    until(lambda: not priors(place), "the prior goes")
    assert "whole_ms" not in place.status()


def acknowledged(place):
    """The last changes are only in the intake log, and have left no prior."""
    place.configure(sync_type="sync")
    place.start()
    for name in "ab":
        put(place, name, b"old")
    is_whole(place)
    put(place, "a", b"new")
    place.knarr("rm", "b")
    is_whole(place)
    place.workers.stop(signal.SIGKILL)  # a worker that outlives the server empties its log
    place.stop(signal.SIGKILL)
    shutil.rmtree(place.path("data"))
    place.knarr("restore", "--whole")
    same((os.listdir(on(place, "data/viking", "")), content_of(on(place, "data/viking", "a"))), (["a"], b"new"))


def lose_and_restore(place, *more, **how):
    shutil.rmtree(place.path("data"))
    return place.knarr("restore", "--whole", *more, **how)


def leftover_directory(place):
    place.configure()
    place.start()
    put(place, "a", b"file")
    is_whole(place)
    os.makedirs(on(place, "b1", "late/in the way"))
    put(place, "late", b"late")
    place.knarr("rm", "a")
    place.knarr("mkdir", "a/empty", "--wait")
    put(place, "a/b/c", b"newer", "--wait")
    same(place.stop(), 0)
    lose_and_restore(place)
    place.start()
    place.knarr("sync", "wait", "--timeout", "30")
    same(content_of(on(place, "b1", "a")), b"file")
    aside = place.path("b1/.knarr-aside/*/default/resources/a/b/c")
    same([content_of(path) for path in glob.glob(aside)], [b"newer"])
    place.knarr("verify", "--content")
    place.knarr("prune", "b1", "--yes")
    until(lambda: not glob.glob(aside), "prune removes the leftover")
    has(place.knarr("drill"), "1 file", "a whole point")


def rotated_logs(place):
    """A log has many prior rows, and only the last row has a file. Its hash sorts behind the other hashes."""
    place.configure()
    place.start()
    old = {name: put(place, name, os.urandom(2 * MIB)) for name in "ab"}
    is_whole(place)
    os.makedirs(on(place, "b1", "late/in the way"))
    put(place, "late", b"late")
    place.knarr("mv", "b", "c", "--wait")
    for name, head in zip("ac", old.values()):
        last = next(str(n) for n in itertools.count() if hashlib.sha256(head + b"x" * 70 + b"%d" % n).digest()[0] > 250)
        for tail in *"x" * 70, last:
            place.write(ROOT + name, tail, "--append", "--wait")
        place.knarr("rm", name, "--wait")
    same(place.stop(), 0)
    lose_and_restore(place)
    assert {name: content_of(on(place, "data/viking", name)) for name in old} == old


def slow_target(place):
    place.configure([backup(name, place.path(name)) for name in ("b1", "b2")],
                    agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]})
    place.start()
    for name in "data.zip", "index":
        put(place, name, b"old " + name.encode())
    place.knarr("sync", "wait")
    pause(place)
    for name in "data.zip", "index":
        put(place, name, b"new " + name.encode())
    until(lambda: place.status("b2").get("whole_ms") == 0, "b2 has the newer point")
    same(place.stop(), 0)
    has(lose_and_restore(place, code=1), "missing (1)")
    lose_and_restore(place, "b1")
    place.start()
    same(place.knarr("cat", "data.zip", "index"), "old data.zipold index")


def plain_priors(place):
    def shows(digest):
        pause(place)
        segments = b"".join(map(content_of, glob.glob(place.path("b1/.knarr-manifest/*"))))
        place.knarr("sync", "resume", "b1")
        return digest in segments or digest.hex().encode() in segments

    items = [steered(place)]
    place.configure(items)
    place.start()
    digest = hashlib.sha256(put(place, "a", b"secret")).digest()
    is_whole(place)
    place.say("control", REFUSE)
    put(place, "late", b"late")
    place.knarr("rm", "a", "--wait")
    assert shows(digest)
    same(place.stop(), 0)
    encryption_story.begin(place, *items, knarr={"legacy_plaintext": "allow"})
    until(lambda: not os.path.exists(place.path("b1/.knarr-manifest/%016x" % 1)), "the manifest is written again")
    place.say("control", "")
    place.knarr("sync", "retry")
    until(lambda: not priors(place) and not shows(digest), "the hash goes with the prior")


def cut_history(place, seq):
    """Keep the changes up to seq, and the requests without an answer."""
    lines = [line.split() for line in content_of(place.path("history")).decode().split("\n")[:-1]]
    dropped = {words[2] for words in lines if words[0] == "e" and not 0 < int(words[4]) <= seq}
    with open(place.path("history"), "w") as file:
        file.writelines(" ".join(words) + "\n" for words in lines if words[2] not in dropped)


def restored(place, is_encrypted=False):
    """Clients rename, append and remove, while one file holds the whole point back."""
    def await_changes(count):
        applied = place.status()["applied"]
        until(lambda: place.status()["applied"] > applied + count, "the backup goes on")

    encryption_story.configure(place, steered(place), on=is_encrypted)
    place.start()
    clients = place.workload("--threads", "4", "--large", "30", "--rest", "5")
    await_changes(200)
    until(lambda: manifest.head_of(place.path("b1"))["whole_seq"] > 100, "a whole point has files")
    place.say("control", REFUSE)
    put(place, "late", b"late")
    await_changes(200)
    clients.kill()
    clients.wait()
    place.stop(signal.SIGKILL)
    shutil.rmtree(place.path("data"))
    assert priors(place)
    cut_history(place, manifest.head_of(place.path("b1"))["whole_seq"])
    place.knarr("restore", "--whole")
    checked = subprocess.run([os.path.join(place.programs, "history_check"), place.path("history"), place.path("data/viking")],
                             capture_output=True, text=True, env={"KNARR_SNAPSHOT_KEY": place.path("keys/master.key")})
    same(checked.returncode, 0, checked.stdout)


if __name__ == "__main__":
    main([
        ("a lagging backup keeps every file of its whole point, also through a crash", lagging),
        ("an append, and a removal without a lag, need no prior", appended),
        ("a refused removal delays no whole point", refused_removal),
        ("whole points come under constant overwrites", overwritten),
        ("a full backup gives its whole point up", full),
        ("a backup that has room again keeps its whole point", full_for_a_while),
        ("encryption of files without a seq keeps the whole point", taken_over),
        ("verify without content has a lost segment written again", lost_segment),
        ("a backup that lacks older files has no whole point", without_history),
        ("a logged change moves the whole point", acknowledged),
        ("a directory that is newer than the restored file is set aside", leftover_directory),
        ("a log comes back after many appends and its removal", rotated_logs),
        ("the name of a slow target gives a whole point with its redirected files", slow_target),
        ("a prior from before the encryption leaves no plain hash", plain_priors),
        ("restore --whole gives the state that the history has at that change", restored),
        ("restore --whole does so with encryption", lambda place: restored(place, True)),
    ])
