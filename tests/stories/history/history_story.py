#!/usr/bin/python3
"""The history needs no primary: recoveries beside kept versions, `recover --at` without a server, and an independent reader."""

import glob
import hashlib
import os
import shutil
import subprocess
import sys
import time

import paths  # noqa: F401
import manifest
from encryption_story import configure as encrypt
from redirect_story import extensions, rule
from remote_story import FAR, Worker
from recover_story import lose_primary
from support import backup, content_of, has, main, replace, same, tree, until
from versions_story import ROOT, moment

READER = os.path.join(os.path.dirname(__file__), "../../../docs/examples/read_backup.py")
LOG = os.urandom(3 << 20)
BEFORE = {b"same": b"same", b"changed": b"first", b"log": LOG, b"d": None, b"d/removed": b"precious", b"d/empty": None}
AFTER = {b"same": b"same", b"changed": b"second", b"log": LOG + b"tail", b"later": b"later"}


def disk(site, name="b", **more):
    return backup(name, site.path(name), keep_days=30, **more)


def primary_has(site, expected):
    found = tree(site.path("data/viking/default/resources"))
    assert found == expected, {path: content and content[-10:] for path, content in found.items()}


def clients_read(site, expected):
    for path, content in expected.items():
        assert content is None or site.run("read", ROOT + path.decode()).stdout == content, path


def two_states(site):
    """Write BEFORE and then AFTER, and stop the server. Return a time of each state."""
    site.start()
    for path, content in BEFORE.items():
        site.knarr(*(["mkdir"] if content is None else ["put", "-"]), ROOT + path.decode(), stdin=content)
    site.knarr("chmod", "750", ROOT + "d")
    before = moment(site)
    time.sleep(1)  # a backup keeps the point at the end of each second
    site.write(ROOT + "changed", "second")
    site.write(ROOT + "log", "tail", "--append")
    site.knarr("rm", "-r", ROOT + "d")
    site.write(ROOT + "later", "later")
    after = moment(site)
    time.sleep(1)
    same(site.stop(), 0)
    return before, after


def backups_go_on(site, expected):
    """Assert that the backups follow the restored primary, and that a further recovery gives its files."""
    site.start()
    site.write(ROOT + "same", "goes on")
    site.in_sync()
    same(site.stop(), 0)
    lose_primary(site, catalog=True)
    site.knarr("recover")
    site.start()
    clients_read(site, {**expected, b"same": b"goes on"})
    same(set(tree(site.path("data/viking/default/resources"))), set(expected))
    site.in_sync()
    same(site.stop(), 0)


def only_the_present(site):
    site.configure([disk(site)])
    before, _ = two_states(site)
    has(site.knarr("drill", "--all"), "would bring 4 files")
    for words in ["recover"], ["recover", "--consistent"], ["recover", "--location", site.path("b")]:
        lose_primary(site, catalog=True)
        site.knarr(*words)
        primary_has(site, AFTER)
    backups_go_on(site, AFTER)
    lose_primary(site)
    site.knarr("recover", "--at", before)
    primary_has(site, BEFORE)


def exported(site):
    site.configure([disk(site)])
    two_states(site)
    site.knarr("openviking", "export")
    primary_has(site, AFTER)
    assert tree(site.path("b/default/resources")) == AFTER


def damaged(site):
    site.configure([disk(site)])
    two_states(site)
    replace(site.path("b/default/resources/changed"), "rotten")
    for line in "missing (1)", "missing or damaged":
        lose_primary(site, catalog=True)
        has(site.knarr("recover", code=1), line)
        primary_has(site, {path: AFTER[path] for path in AFTER if path != b"changed"})
        replace(manifest.segment_files(site.path("b"))[0], "rot")


def lost_removal(site):
    def segments_after(*words):
        site.start()
        site.knarr(*words)
        site.in_sync()
        same(site.stop(), 0)
        return set(manifest.segment_files(site.path("b")))

    site.configure([disk(site)])
    known = segments_after("write", ROOT + "removed", "--content", "precious")
    segments_after("rm", ROOT + "removed")
    for file in segments_after("write", ROOT + "later", "--content", "later") - known:
        if b"/removed" in content_of(file):
            os.remove(file)
    lose_primary(site, catalog=True)
    has(site.knarr("recover", code=1), "missing (1)", ROOT + "removed")
    primary_has(site, {b"later": b"later"})


def earlier_time(site):
    site.configure([disk(site), disk(site, "c")])
    before, after = two_states(site)
    for words in ["--consistent"], ["--from", "c"], []:
        lose_primary(site, catalog=True)
        site.knarr("recover", "--at", before, *words)
        primary_has(site, BEFORE)
    same(os.stat(site.path("data/viking/default/resources/d")).st_mode & 0o777, 0o750)
    backups_go_on(site, BEFORE)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--at", after, "--consistent")
    primary_has(site, AFTER)
    backups_go_on(site, AFTER)


def primary_with_files(site):
    site.configure([disk(site)])
    before, _ = two_states(site)
    has(site.refused("recover", "--at", before), "--overwrite")
    has(site.refused("recover", "--at", "9d", "--overwrite"), "nothing can be recovered")
    primary_has(site, AFTER)
    has(site.knarr("recover", "--at", before, "--overwrite"), "aside (3)")
    primary_has(site, BEFORE)
    backups_go_on(site, BEFORE)


def doubts(site):
    site.configure([disk(site)])
    before, _ = two_states(site)
    site.start()
    site.knarr("backup", "pause", "b")
    site.write(ROOT + "changed", "unseen")
    unseen = subprocess.check_output(["date", "+%FT%T.%N%z"], text=True).strip()
    site.write(ROOT + "changed", "last")
    site.knarr("backup", "resume", "b")
    end = moment(site)
    site.stop()
    os.remove(site.path("b/.knarr-prior", hashlib.sha256(b"precious").hexdigest()))
    for when, lines in ((before, ["missing (1)", "d/removed"]), (unseen, ["uncertain (1)", ROOT + "changed"]),
                        (end, ["no backup reaches"])):
        lose_primary(site, catalog=True)
        has(site.knarr("recover", "--at", when, code=1), *lines)


def access_keys(site):
    site.configure([disk(site)])
    site.start()
    for name in "kept", "revoked":
        site.knarr("--account", "knarr.gateway", "write", ROOT + name, "--content", "key")
    before = moment(site)
    site.knarr("--account", "knarr.gateway", "rm", ROOT + "revoked")
    site.in_sync()
    site.stop()
    lose_primary(site, catalog=True)
    has(site.knarr("recover", "--at", before), "withheld (1)")
    same(tree(site.path("data/viking/knarr.gateway/resources")), {b"kept": b"key"})


def stolen_key(site):
    encrypt(site, disk(site), FAR)
    Worker(site, backup=disk(site, "far"))
    before, _ = two_states(site)
    shutil.copytree(site.path("keys"), site.path("saved"))
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.in_sync()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    site.stop()
    lose_primary(site, catalog=True)
    shutil.rmtree(site.path("keys"))
    shutil.copytree(site.path("saved"), site.path("keys"))
    guard = content_of(site.path("far/backend_meta.json"))
    with open(site.path("keys/master.key"), "w") as file:
        file.write("ab" * 32)
    has(site.refused("recover", "--at", before), "another root key")
    same(content_of(site.path("far/backend_meta.json")), guard)
    shutil.copy(site.path("saved/master.key"), site.path("keys"))
    has(site.knarr("recover", "--at", before), "rekeyed (2)")
    backups_go_on(site, BEFORE)


def stolen_key_after_last_change(site):
    """No point lies between the two forms of the file, and both have the same date."""
    encrypt(site, FAR)
    Worker(site, backup=disk(site, "far"))
    site.start()
    site.write(ROOT + "last", "mine", "--wait")
    site.in_sync()
    before = moment(site)
    shutil.copytree(site.path("keys"), site.path("saved"))
    site.knarr("key", "rotate")
    site.stop()
    lose_primary(site, catalog=True)
    shutil.rmtree(site.path("keys"))
    os.rename(site.path("saved"), site.path("keys"))
    has(site.knarr("recover", "--at", before), "rekeyed (1)")
    site.start()
    same(site.knarr("read", ROOT + "last"), "mine")


def suffixed_prior(site):
    site.configure([disk(site)])
    site.start()
    site.write(ROOT + "same", "same", "--wait")
    site.stop()
    os.makedirs(site.path("b/.knarr-prior"), exist_ok=True)
    replace(site.path("b/.knarr-prior", hashlib.sha256(b"precious").hexdigest()), "squatter")
    before, _ = two_states(site)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--at", before)
    primary_has(site, BEFORE)


def redirected_versions(site):
    """Write two versions of a redirected file, and rename the file. Return a time of the first version."""
    site.configure([disk(site)], agfs={"redirects": [rule(extensions("zip"), "b")]})
    site.start()
    times = []
    for content in "one", "two":
        site.write(ROOT + "a.zip", content)
        times.append(moment(site))
        until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the release")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.in_sync()
    site.stop()
    return times[0]


def redirected(site):
    first = redirected_versions(site)
    lose_primary(site)
    site.knarr("recover", "--at", first)
    site.start()
    site.in_sync()
    clients_read(site, {b"a.zip": b"one"})
    site.refused("read", ROOT + "b.zip")


def independent_reader(site):
    def read(name, *number, code=0):
        done = subprocess.run([sys.executable, "-I", READER, site.path("b"), "/default/resources/" + name, *number],
                              capture_output=True)
        same(done.returncode, code, done.stderr)
        return done.stdout

    site.configure([disk(site)])
    two_states(site)
    redirected_versions(site)
    site.start()
    site.knarr("rm", ROOT + "log")
    site.in_sync()
    site.stop()
    os.remove(site.path("b/default/resources/b.zip"))  # only a disk with hard links has this name
    assert not glob.glob(site.path("b/.knarr-prior", hashlib.sha256(LOG).hexdigest() + "*"))
    same(len(read("changed").splitlines()), 2)
    same([read("changed", "0"), read("changed", "1"), read("d/removed", "-1")], [b"first", b"second", b"precious"])
    assert [read("log", "0"), read("log", "-1")] == [LOG, LOG + b"tail"]
    same([read("a.zip", "0"), read("b.zip", "-1")], [b"one", b"two"])
    replace(site.path("b/default/resources/same"), "rot!")
    same(read("same", "0", code=1), b"")


stories = [
    ("a recovery brings no kept version back, and leaves the history right", only_the_present),
    ("an export shows no kept version", exported),
    ("no kept version stands in for a damaged copy or manifest", damaged),
    ("a file stays removed if the manifest has lost the removal", lost_removal),
    ("an earlier time comes back without a primary, and the backups go on", earlier_time),
    ("a primary with files goes back only on request", primary_with_files),
    ("lost content, an unseen version and a late time are named", doubts),
    ("a revoked key does not return", access_keys),
    ("the old key is enough after an intruder's rotation", stolen_key),
    ("also for the last change before the rotation", stolen_key_after_last_change),
    ("a version comes back if other bytes had the name of its prior", suffixed_prior),
    ("an earlier version of a redirected file comes back", redirected),
    ("a script reads versions and redirected files without knarr", independent_reader),
]

if __name__ == "__main__":
    main(stories)
