#!/usr/bin/python3
"""The primary's disk is dead: `knarr restore` brings all files back from a backup."""

import json
import os
import shutil
import signal
import subprocess

import paths  # noqa: F401
from disk_story import Mounted
from encryption_story import configure as encrypt
from encryption_story import finds_nothing
from places_story import newer_is_set_aside
from redirect_story import ZIP, away, extensions, redirecting, seen
from remote_story import FAR, Worker
from s3_story import store
from services import Ceph
from support import (AT_WORKERS, END_SECONDS, backup, content_of, files_in, flaky, has, main, needs_no_worker, needs_root,
                     replace, same, tree, until)

ROOT = "viking://resources/"
SECRET = "nobody may read this on the disk"


def two(place):
    place.configure([backup("b", place.path("b")), backup("c", place.path("c"))])


def fill(place):
    """Files of all kinds; the server has ended, and each backup has all of them."""
    place.start()
    place.write(ROOT + "a", SECRET)
    place.knarr("put", "-", ROOT + "d/empty", stdin=b"")
    place.knarr("put", "-", ROOT + "d/e/large", stdin=os.urandom(1 << 20) * 5 + b"end")
    place.knarr("mkdir", ROOT + "nothing")
    place.in_sync()
    same(place.stop(), 0)


def lose(place, *, catalog=False):
    """Another, empty disk is where the primary was."""
    shutil.rmtree(place.path("data/viking"))
    os.mkdir(place.path("data/viking"))
    if catalog:
        shutil.rmtree(place.path("data/.knarr"))


def metadata(directory):
    """The mode and time of each file, and the mode of each directory."""
    found = {}
    for path in tree(directory):
        stat = os.stat(os.path.join(os.fsencode(directory), path))
        found[path] = stat.st_mode, not os.path.isdir(os.path.join(os.fsencode(directory), path)) and stat.st_mtime_ns
    return found


def goes_on(place, *backups):
    """The server starts with all files, each backup gets what is new, and none loses a file."""
    whole = tree(place.path("data/viking"))
    place.start()
    place.in_sync()
    place.write(ROOT + "new", "after the restore", "--wait")
    place.in_sync()
    for name in backups:
        same(place.status(name)["state"], "idle")
        same(tree(place.path(name)), {**whole, b"default/resources/new": b"after the restore"}, name)
    same(place.stop(), 0)


def refuses(place, *words):
    server = place.run(name="knarrd")
    same(server.returncode, 1)
    has(server.stderr.decode(), *words)


def new_disk(place):
    two(place)
    fill(place)
    place.start()
    place.knarr("chmod", "640", ROOT + "a")
    place.knarr("chmod", "555", ROOT + "d")
    place.in_sync()
    rows = [place.knarr(*words, "--json") for words in (("stat", ROOT + "a"), ("stat", ROOT + "d"))]
    seqs = [entry["latest_seq"] for entry in place.entries(ROOT + "a")]
    same(place.stop(), 0)
    whole, details = tree(place.path("b")), metadata(place.path("b"))
    os.chmod(place.path("b/default/resources/a"), 0o666)
    for catalog in False, True:
        os.chmod(place.path("data/viking/default/resources/d"), 0o755)
        lose(place, catalog=catalog)
        if not (catalog and AT_WORKERS):
            refuses(place, "mounted?", "knarr restore")
        has(place.knarr("restore"), "restored 3 files, 5.0 MiB, from 'b' in 0:", "the primary has 3 files")
        same(tree(place.path("data/viking")), whole)
        same(metadata(place.path("data/viking")), details)
    place.start()
    same([place.knarr(*words, "--json") for words in (("stat", ROOT + "a"), ("stat", ROOT + "d"))], rows)
    same([entry["latest_seq"] for entry in place.entries(ROOT + "a")], seqs)
    same(json.loads(place.knarr("chmod", "755", ROOT + "d", "--json"))["seq"] >> 32, 1, "a new epoch")
    same(place.stop(), 0)
    goes_on(place, "b", "c")


def aside(place):
    """The contents of the files that are set aside on the primary."""
    return sorted(content_of(os.path.join(at, name)) for at, _, names in os.walk(place.path("data/viking/.knarr-aside"))
                  for name in names)


def catalog_lost(place):
    """The primary still has a write that no backup has got."""
    two(place)
    fill(place)
    place.start()
    for name in "bc":
        place.knarr("sync", "pause", name)
    place.write(ROOT + "a", "only here")
    same(place.stop(), 0)
    whole = tree(place.path("data/viking"))
    shutil.rmtree(place.path("data/viking/default/resources/d"))
    replace(place.path("data/.knarr/catalog.db"), "damaged" * 1000)
    has(place.knarr("restore"), "restored 2 files", "unknown (1)", ROOT + "a")
    same(tree(place.path("data/viking")), whole)
    goes_on(place, "b", "c")


def by_root(place):
    """The server runs as another user, who owns the files afterwards."""
    needs_no_worker("the workers run as root")
    needs_root()
    two(place)
    fill(place)
    os.chown(place.conf, 65534, 65534)
    for catalog in False, True:
        for directory in "data", "b", "c":
            subprocess.run(["chown", "-R", "65534:65534", place.path(directory)], check=True)
        lose(place, catalog=catalog)
        if catalog:
            os.chown(place.path("data"), 0, 0)
        place.knarr("restore", "b")
        found = subprocess.run(["find", place.path("data"), "!", "-user", "65534"], capture_output=True, check=True)
        same(found.stdout, b"")


def user_on_a_new_disk(place):
    """Another user owns the backups. The service's files are in a private /etc."""
    def owners_after_restore(conf):
        shutil.rmtree(place.path("data"))
        for command in ["chown", "-R", "4001"], ["chmod", "-R", "a+rwX"]:
            subprocess.run([*command, place.path("b"), place.path("c")], check=True)
        done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind etc /etc && exec knarr --config "$0" restore', conf],
                              cwd=place.directory, env=place.environment(), capture_output=True, text=True)
        same(done.returncode, 0, done.stderr)
        owners = set(subprocess.check_output(["find", place.path("data"), "-printf", "%U "], text=True).split())
        same("belong to root" in done.stderr, owners == {"0"})
        return owners

    needs_no_worker("the workers run as root")
    needs_root()
    two(place)
    fill(place)
    os.makedirs(place.path("etc/openviking"))
    shutil.copy(place.conf, place.path("etc/openviking"))
    replace(place.path("etc/passwd"), "knarr:x:4002:4002::/:/bin/false\n")
    same(owners_after_restore("/etc/openviking/ov.conf"), {"4002"})
    same(owners_after_restore(place.conf), {"0"})
    os.chown(place.conf, 4003, 4003)
    same(owners_after_restore(place.conf), {"4003"})


def not_empty(place):
    two(place)
    fill(place)
    whole, primary = tree(place.path("b")), place.path("data/viking/default/resources/")
    large = os.stat(primary + "d/e/large")
    os.utime(primary + "d/e/large", ns=(0, 10 ** 9))
    os.remove(primary + "d/empty")
    os.rename(primary + "nothing", primary + "d/empty")
    for name in "a", "d/empty/inside", "nothing", "mine":
        replace(primary + name, name)
    has(place.knarr("restore"), "restored 2 files", "aside (3)", "unknown (1)")
    same(tree(place.path("data/viking")), {**whole, b"default/resources/mine": b"mine"})
    now = os.stat(primary + "d/e/large")
    same((now.st_ino, now.st_mtime_ns), (large.st_ino, large.st_mtime_ns))
    has(place.knarr("restore", "--whole"), "restored 0 files", "aside (1)")
    same(tree(place.path("data/viking")), whole)
    same(aside(place), [b"a", b"d/empty/inside", b"mine", b"nothing"])
    place.start()
    has(place.refused("restore", "--whole"), "stop the server first")


def while_serving(place):
    """Files that somebody removed from the primary's disk come back, and clients go on."""
    two(place)
    fill(place)
    acme = ("--account", "acme", "--wait")
    place.start()
    place.write(ROOT + "a", "of another account", *acme)
    place.knarr("chmod", "600", ROOT + "d/e/large", "--wait")
    same(place.stop(), 0)
    whole, details = tree(place.path("b")), metadata(place.path("b"))
    os.remove(place.path("data/viking/acme/resources/a"))
    os.remove(place.path("data/viking/default/resources/a"))
    os.remove(place.path("data/viking/default/resources/d/e/large"))
    place.knarr("accept", "b")  # so the next start compares the backup
    place.start()
    until(lambda: "3 files that the primary has lost" in place.knarr("sync", "status"), "it is noticed")
    has(place.knarr("restore", "b", "--missing"), "0 left")
    has(place.knarr("restore", "b"), "0 repaired")
    same(tree(place.path("data/viking")), whole)
    same(metadata(place.path("data/viking")), details)
    place.in_sync()
    same(metadata(place.path("b")), details)
    has(place.refused("restore", "d", "--missing"), "no backup 'd'")
    same(place.stop(), 0)


def unnoticed(place):
    """No comparison has met the files.  A removal is pending, and a file is only on the backup: both stay away."""
    two_that_fail(place)
    place.write(ROOT + "removed/x", "x")
    place.write(ROOT + "gone", "x")
    place.in_sync()
    primary = place.path("data/viking/default/resources/")
    os.remove(primary + "a")
    shutil.rmtree(primary + "d")
    with open(place.path("b/default/resources/held"), "w"):
        pass
    has(place.knarr("verify", code=1), "primary: 3 files or directories missing")
    place.in_sync()
    place.say("b.control", "change fail refused permission_denied")
    place.knarr("rm", ROOT + "gone")
    place.knarr("rm", "-r", ROOT + "removed")
    has(place.knarr("restore", "b", code=1), "3 repaired", "left: held", "b: not seen")
    same(sorted(files_in(primary)), ["a", "d/e/large", "d/empty"])
    place.say("b.control", "")


def account_vanished(place):
    two(place)
    fill(place)
    whole = tree(place.path("b"))
    shutil.rmtree(place.path("data/viking/default"))
    place.knarr("accept", "b")  # so the next start compares the backup
    place.start()
    until(lambda: place.status("b")["missing"] == 3, "each file is noticed")
    place.in_sync()
    listed = json.loads(place.knarr("prune", "b", "--json"))
    same([file["uri"] for file in listed], [ROOT + "a", ROOT + "d/e/large", ROOT + "d/empty"])
    has(place.knarr("restore", "b", "--missing"), "0 left")
    del whole[b"default/resources/nothing"]  # an empty directory
    same(tree(place.path("data/viking")), whole)


def set_back(place):
    """The workspace comes from yesterday's snapshot, and 'b' has the changes since."""
    place.configure([backup("b", place.path("b"))])
    fill(place)
    shutil.copytree(place.path("data"), place.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    place.start()
    place.write(ROOT + "a", "newer")
    place.write(ROOT + "later/b", "new")
    place.knarr("chmod", "600", ROOT + "later/b")
    place.knarr("rm", ROOT + "d/empty")
    place.write(ROOT + "later/c", "new")
    place.in_sync()
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    os.rename(place.path("snapshot"), place.path("data"))


def snapshot(place):
    set_back(place)
    whole, details = tree(place.path("b")), metadata(place.path("b"))
    place.start()
    until(lambda: "knarr restore b" in place.status("b")["reason"], "the backup is ahead")
    has(place.knarr("restore", "b", code=1), "stop the server")
    same(place.stop(), 0)
    has(place.knarr("restore"), "restored 3 files")
    same((tree(place.path("data/viking")), metadata(place.path("data/viking"))), (whole, details))
    same(aside(place), [b"", SECRET.encode()])
    goes_on(place, "b")


def snapshot_with_writes(place):
    """Clients go on with yesterday's files, so the same numbers stand for other changes."""
    set_back(place)
    whole = tree(place.path("b"))
    place.start()
    place.write(ROOT + "later/c", "today")
    place.knarr("rm", "-r", ROOT + "d")
    same(place.stop(), 0)
    has(place.knarr("restore", code=1), "restored 0 files", "To add them: knarr restore b")
    has(place.knarr("restore", "b"), "restored 2 files, 8 B")
    has(place.knarr("restore", "b"), "restored 0 files")
    whole = {path: content for path, content in whole.items() if not path.startswith(b"default/resources/d")}
    same(tree(place.path("data/viking")), {**whole, b"default/resources/later/c": b"today"})
    place.start()
    place.in_sync()
    same(content_of(place.path("b/default/resources/later/c")), b"today")


def only_the_backup_has(place, *names):
    """The primary never had these files; the server has noticed, and runs."""
    for name in names:
        path = place.path("b/default/resources", name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write(name)
    place.knarr("accept", "b")  # so the next start compares the backup
    place.start()
    until(lambda: place.status("b")["held"] == len(names), "it is noticed")
    place.in_sync()


def pruned(place):
    """The command needs the server. After `--yes`, the listed files are gone."""
    two(place)
    fill(place)
    whole = tree(place.path("b"))
    only_the_backup_has(place, "x", "d/new/y")
    listed = json.loads(place.knarr("prune", "b", "--json"))
    same([(file["uri"], file["state"]) for file in listed], [(ROOT + "d/new/y", "held"), (ROOT + "x", "held")])
    same(place.stop(), 0)
    has(place.refused("prune", "b", "--yes"), "is the server running?")
    place.start()
    place.in_sync()
    same(json.loads(place.knarr("prune", "b", "--json")), listed)
    has(place.knarr("prune", "b"), ROOT + "x", "2 held: the primary never had them")
    has(place.knarr("prune", "b", "--yes"), "2 files are removed from 'b'")
    place.in_sync()
    same(tree(place.path("b")), whole)
    has(place.knarr("prune", "b"), "'b' has no file to prune")


def pruned_with_care(place):
    """A file that a client has written meanwhile stays, and another place loses no file."""
    two(place)
    fill(place)
    only_the_backup_has(place, "x", "y")
    place.write(ROOT + "x", "now the primary has it", "--wait")
    same(place.stop(), 0)
    os.rename(place.path("b"), place.path("away"))
    shutil.copytree(place.path("c"), place.path("b"))
    other = shutil.copy(place.path("away/default/resources/y"), place.path("b/default/resources"))
    place.start()
    has(place.refused("prune", "b", "--yes"), "'b' is not open now")
    same(os.path.exists(other), True)
    os.rename(place.path("b"), place.path("other"))
    os.rename(place.path("away"), place.path("b"))
    place.write(ROOT + "z", "the disk is back", "--wait")
    has(place.knarr("prune", "b", "--yes"), "1 file is removed from 'b'")
    place.in_sync()
    same(os.path.exists(place.path("b/default/resources/x")), True)
    same(os.path.exists(place.path("b/default/resources/y")), False)


def comes_back(place, name):
    """A file that somebody removed from the primary's disk; the server runs, and stops at the end."""
    lost = place.path("data/viking/default/resources/a")
    content, time_ns = content_of(lost), os.stat(lost).st_mtime_ns
    os.remove(lost)
    place.knarr("accept", name)  # so the next start compares the backup
    place.start()
    until(lambda: place.status(name)["missing"] == 1, "it is noticed")
    has(place.knarr("restore", name), "0 left")
    same((len(content_of(lost)), os.stat(lost).st_mtime_ns), (len(content), time_ns))
    place.in_sync()
    same(place.stop(), 0)


def beside_photos(place):
    """The backup shares its directory with somebody's files, and no catalog knows the accounts."""
    two(place)
    fill(place)
    place.start()
    place.write(ROOT + "a", "of another account", "--account", "acme", "--wait")
    place.in_sync()
    whole = tree(place.path("b"))
    os.mkdir(place.path("b/My album"))
    for name in ("1.jpg", "My album/2.jpg"):
        with open(place.path("b", name), "w") as file:
            file.write("mine")
    place.knarr("verify")
    same(place.stop(), 0)
    replace(place.path("b/default/resources/planted"), "planted")
    lose(place, catalog=True)
    has(place.knarr("restore"), "restored 4 files", "unlisted (1)", ROOT + "planted (b)")
    same(tree(place.path("data/viking")), whole)
    has(place.knarr("restore", "--unlisted"), "restored 1 file", "unproved (1)")
    same(tree(place.path("data/viking")), {**whole, b"default/resources/planted": b"planted"})


def without_manifest(place):
    encrypt(place, backup("b", place.path("b")))
    fill(place)
    shutil.rmtree(place.path("b/.knarr-manifest"))
    lose(place)
    has(place.knarr("restore", code=1), "restored 3 files", "the manifest of 'b' is missing")
    lose(place, catalog=True)
    has(place.refused("restore"), "knarr restore --unlisted")
    has(place.knarr("restore", "--unlisted"), "restored 3 files", "unproved (3)")
    os.remove(place.path("b/.knarr-place"))
    lose(place, catalog=True)
    has(place.refused("restore"), "knarr restore b --unlisted")
    place.knarr("restore", "b", "--unlisted")
    place.start()
    same(place.knarr("read", ROOT + "a"), SECRET)


def interrupted(place):
    """Ctrl-C, kill -9, a full disk: no server starts with a part of the files, and the same command goes on."""
    two(place)
    fill(place)
    whole = tree(place.path("b"))
    lose(place)
    environment = {**place.environment(), "KNARR_FAULT": "call=rename path=large do=freeze"}
    place.workers.start()
    restoring = subprocess.Popen([os.path.join(place.programs, "knarr"), "restore", "b"], cwd=place.directory,
                                 env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                 stderr=subprocess.PIPE)
    os.waitid(os.P_PID, restoring.pid, os.WSTOPPED)
    restoring.send_signal(signal.SIGINT)
    restoring.send_signal(signal.SIGCONT)
    has(restoring.communicate(timeout=END_SECONDS)[1].decode(), "the same command goes on from here")
    refuses(place, "only a part of its files", "knarr restore b")
    a = os.stat(place.path("data/viking/default/resources/a")).st_ino
    place.knarr("restore", "b")
    same(os.stat(place.path("data/viking/default/resources/a")).st_ino, a)
    same(tree(place.path("data/viking")), whole)
    goes_on(place, "b", "c")


def too_small(place):
    two(place)
    fill(place)
    shutil.rmtree(place.path("data/viking"))
    with Mounted(place, "data/viking", 1 << 20):
        has(place.refused("restore", "b"), "the files need 6 MiB, and there is room for")


def no_backup(place):
    """A name or a place that is wrong gets a sentence, and nothing is made or changed there."""
    place.configure([backup("b", place.path("b"))])
    fill(place)
    lose(place, catalog=True)
    has(place.refused("restore", "d"), "there is no backup 'd'")
    os.rename(place.path("b"), place.path("away"))
    has(place.refused("restore"), "'b' was not seen", "Is its disk mounted?")
    same(os.path.exists(place.path("b")), False)
    os.mkdir(place.path("b"))
    replace(place.path("b/photo"), "")
    has(place.refused("restore", "b"), "no marker of a backup")
    has(place.refused("restore", "b", "--unlisted"), "nothing can be restored")
    same((os.listdir(place.path("b")), os.listdir(place.path("data/viking"))), (["photo"], []))
    has(place.refused("restore", ROOT + "a", code=2), "a URI needs a running server")


def two_that_fail(place):
    """Backups that can be told to take no more changes."""
    place.configure([flaky("b", place.path("b"), place.say("b.control", "")),
                     flaky("c", place.path("c"), place.say("c.control", ""))])
    fill(place)
    place.start()
    place.in_sync()


def has_last(place, **files):
    """The server starts, and each place has these files."""
    place.say("b.control", "")
    place.say("c.control", "")
    place.start()
    place.in_sync()
    for where in "data/viking", "b", "c":
        for name, content in files.items():
            same(content_of(place.path(where, "default/resources", name)), content, where)
    same(place.stop(), 0)


def on_another_backup(place):
    two_that_fail(place)
    place.say("b.control", "change down")
    place.write(ROOT + "a", "newer")
    place.write(ROOT + "new", "new")
    place.knarr("rm", "-r", ROOT + "d")
    until(lambda: place.status("c")["state"] == "idle", "c has them")
    same(place.stop(), 0)
    lose(place)
    has(place.knarr("restore", "b"), "restored 2 files")
    same(tree(place.path("data/viking")), tree(place.path("c")))
    lose(place, catalog=True)
    has(place.knarr("restore", "b"), "restored 2 files")
    has_last(place, a=b"newer", new=b"new")


def in_the_journal(place):
    """Also beside a large file, which was on the lost disk alone."""
    two_that_fail(place)
    place.say("b.control", "change down")
    place.say("c.control", "change down")
    place.write(ROOT + "a", "newer")
    place.knarr("put", "-", ROOT + "lost", stdin=b"x" * (1 << 20))
    place.write(ROOT + "new", "new")
    place.stop(signal.SIGKILL)
    lose(place)
    for _ in range(2):
        has(place.knarr("restore", code=1), "missing (1)", ROOT + "lost")
    has_last(place, a=b"newer", new=b"new")
    place.knarr("drill")


def after_a_power_cut(place):
    """What a power cut took from the backup is in the log of its place."""
    place.configure([backup("b", place.path("b"))])
    place.start()
    place.write(ROOT + "a", "older", "--wait")
    place.in_sync()

    def is_logged():
        place.write(ROOT + "a", "whole", "--wait")
        return os.path.exists(place.path("b/.knarr-intake"))

    until(is_logged, "the backup has a log")
    place.stop(signal.SIGKILL)
    os.truncate(place.path("b/default/resources/a"), 0)
    lose(place, catalog=True)
    place.knarr("restore", "b")
    same(content_of(place.path("data/viking/default/resources/a")), b"whole")


def read_only(place):
    """The last copy may be mounted so that nobody changes it."""
    with Mounted(place, "b", 32 << 20) as disk:
        two(place)
        fill(place)
        disk.remount("ro")
        lose(place)
        has(place.knarr("restore", "b"), "restored 3 files")
        same(tree(place.path("data/viking")), tree(place.path("b")))


def long_away(place):
    """A backup was away in the last run, and the other backup is away during the restore."""
    two(place)
    fill(place)
    os.rename(place.path("b"), place.path("away"))
    place.start()
    place.write(ROOT + "a", "newer")
    place.write(ROOT + "new", "new")
    until(lambda: place.status("c")["state"] == "idle", "c has them")
    same(place.stop(), 0)
    whole = tree(place.path("c"))
    os.rename(place.path("away"), place.path("b"))
    lose(place)
    os.rename(place.path("c"), place.path("away"))
    done = place.run("restore", "b")
    same(done.returncode, 1)
    has(done.stdout.decode(), "'c' was not seen", "missing (1)", "older (1)")
    os.rename(place.path("away"), place.path("c"))
    place.start()
    until(lambda: "knarr restore c" in place.knarr("sync", "status"), "c is not taken for an older one")
    same(place.stop(), 0)
    same(tree(place.path("c")), whole)
    has(place.knarr("restore", "c"), "restored 2 files")
    same(tree(place.path("data/viking")), whole)
    goes_on(place, "b", "c")


def kept_out(place):
    """A policy keeps some files from the backup."""
    place.configure([backup("b", place.path("b"), excludes=[extensions("zip")]), backup("c", place.path("c"))])
    fill(place)
    place.start()
    place.write(ROOT + "d/a.zip", "zip")
    place.in_sync()
    same(place.stop(), 0)
    whole = tree(place.path("c"))
    lose(place)
    has(place.knarr("restore", "b"), "restored 4 files")
    same(tree(place.path("data/viking")), whole)


def from_bucket(place):
    with Ceph() as service:
        place.configure([store(service), backup("c", place.path("c"))])
        fill(place)
        whole, details = tree(place.path("c")), metadata(place.path("c"))
        lose(place)
        has(place.knarr("restore", "store"), "restored 3 files, 5.0 MiB, from 'store'")
        same(tree(place.path("data/viking")), whole)
        same(metadata(place.path("data/viking")), details)
        goes_on(place, "c")
        comes_back(place, "store")


def into_bucket(place):
    two(place)
    fill(place)
    lose(place, catalog=True)
    with Ceph() as service:
        place.primary = {key: store(service)[key] for key in ("backend", "s3")}
        two(place)
        has(place.knarr("restore"), "restored 3 files")
        has(place.knarr("restore"), "restored 0 files")
        place.start()
        same(place.knarr("read", ROOT + "a"), SECRET)
        place.in_sync()
        place.knarr("verify", "--content")
        same(place.stop(), 0)


def from_worker(place):
    place.configure([FAR, backup("c", place.path("c"))])
    worker = Worker(place)
    fill(place)
    lose(place)
    has(place.knarr("restore", "far"), "restored 3 files, 5.0 MiB, from 'far'")
    same(tree(place.path("data/viking")), tree(place.path("c")))
    goes_on(place, "c", "far")
    comes_back(place, "far")
    same(worker.stop(), 0)


def worker_was_not_asked(place):
    """The server starts on an empty workspace, because the worker connects later; and a client writes."""
    place.configure([FAR])
    worker = Worker(place)
    fill(place)
    whole = tree(place.path("far"))
    shutil.rmtree(place.path("data"))
    place.start()
    until(lambda: "belongs to the workspace at" in place.status("far")["reason"], "the backup is down")
    place.write(ROOT + "since", "new")
    same(place.stop(), 0)
    same(tree(place.path("far")), whole)
    has(place.knarr("restore", code=1), "knarr restore far")
    has(place.knarr("restore", "far"), "restored 3 files")
    place.knarr("accept", "far")
    same(tree(place.path("data/viking")), {**whole, b"default/resources/since": b"new"})
    goes_on(place, "far")
    same(worker.stop(), 0)


def aside_in_bucket(place):
    with Ceph() as service:
        place.configure([store(service)])
        newer_is_set_aside(place, "store")
        same(place.stop(), 0)


def aside_at_worker(place):
    place.configure([FAR])
    worker = Worker(place)
    newer_is_set_aside(place, "far")
    same(place.stop(), 0)
    same(worker.stop(), 0)


def encrypted(place):
    """What comes from a plain backup is encrypted, too; without the key nothing is changed."""
    encrypt(place)
    fill(place)
    for name in "sealed", "plain":
        lose(place)
        has(place.knarr("restore", name), "restored 3 files, 5.0 MiB, from '%s'" % name)
        finds_nothing(place, "data/viking", what=SECRET)
        place.start()
        place.in_sync()
        same(place.knarr("read", ROOT + "a"), SECRET)
        same(place.stop(), 0)
        comes_back(place, name)
    place.start()
    os.rename(place.path("keys"), place.path("lost"))
    has(place.knarr("drill", code=1), "key (1)")
    same(place.stop(), 0)
    lose(place)
    has(place.refused("restore", "sealed"), "master.key is missing")
    same(os.path.exists(place.path("keys")), False)
    shutil.copytree(place.path("lost"), place.path("keys"))
    replace(place.path("keys/master.key"), "ab" * 32)
    os.chmod(place.path("keys/master.key"), 0o600)
    has(place.knarr("drill", code=1), "encrypted with another root key")


def redirected(place):
    """A redirected file stays on its backups, and clients see it as before."""
    redirecting(place, ZIP)
    place.write(ROOT + "a", "aa")
    place.write(ROOT + "d/b.zip", "bbb")
    away(place, "d/b.zip")
    same(place.stop(), 0)
    for name, catalog in ("one", False), ("rest", False), ("one", True), ("rest", True):
        lose(place, catalog=catalog)
        has(place.knarr("restore", name), "restored 1 file, 2 B")
        same(files_in(place.path("data/viking")), ["default/resources/a"])
        place.start()
        place.in_sync()
        seen(place, **{"a": "aa", "d/b.zip": "bbb"})
        same(place.stop(), 0)


stories = [
    ("a new disk gets all files of a backup, with their modes and times", new_disk),
    ("without the catalog, newer files of the primary stay", catalog_lost),
    ("root restores files for the user of the server", by_root),
    ("on a new disk, root restores for the user of the service, not for the owner of a backup", user_on_a_new_disk),
    ("right files stay, and other bytes are set aside", not_empty),
    ("with a running server, files that are missing come back", while_serving),
    ("also before a comparison has noticed them, but no removed or held file", unnoticed),
    ("and so do the files of a whole account", account_vanished),
    ("a snapshot gets the changes since", snapshot),
    ("and keeps its own later changes", snapshot_with_writes),
    ("what only the backup has is listed, and removed when told", pruned),
    ("and nothing else is removed", pruned_with_care),
    ("unlisted files are named, and restored only when told", beside_photos),
    ("and so are the files of a backup without a manifest", without_manifest),
    ("a restore that was interrupted goes on", interrupted),
    ("a disk that is too small is told before the work", too_small),
    ("a backup that is none is told, and not touched", no_backup),
    ("changes that the backup lacked come from another one", on_another_backup),
    ("and changes that no backup has from the journal", in_the_journal),
    ("and what a power cut took from the log of the backup", after_a_power_cut),
    ("a backup that is mounted read-only is enough", read_only),
    ("a backup that was long away empties no other one", long_away),
    ("files that a policy keeps from the backup come from another one", kept_out),
    ("a bucket brings the files back", from_bucket),
    ("the new primary may be a bucket", into_bucket),
    ("a worker brings the files back", from_worker),
    ("also after a client wrote to a new, empty workspace", worker_was_not_asked),
    ("an encrypted backup does", encrypted),
    ("a version that was set aside comes back from a bucket", aside_in_bucket),
    ("and from a worker", aside_at_worker),
    ("redirected files are there as before", redirected),
]

if __name__ == "__main__":
    main(stories)
