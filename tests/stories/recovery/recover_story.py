#!/usr/bin/python3
"""The primary's disk is dead: `knarr recover` brings all files back from a backup."""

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
from redirect_story import ZIP, await_released, extensions, redirecting, clients_see
from remote_story import FAR, Worker
from s3_story import store
from services import Ceph
from support import (AT_WORKERS, END_SECONDS, backup, content_of, files_in, flaky, has, main, needs_no_worker, needs_root,
                     replace, same, tree, until)

ROOT = "viking://resources/"
SECRET = "nobody may read this on the disk"


def two(site):
    site.configure([backup("b", site.path("b")), backup("c", site.path("c"))])


def fill(site):
    """Write files of all kinds, wait for the backups, and stop the server."""
    site.start()
    site.write(ROOT + "a", SECRET)
    site.knarr("put", "-", ROOT + "d/empty", stdin=b"")
    site.knarr("put", "-", ROOT + "d/e/large", stdin=os.urandom(1 << 20) * 5 + b"end")
    site.knarr("mkdir", ROOT + "nothing")
    site.in_sync()
    same(site.stop(), 0)


def lose_primary(site, *, catalog=False):
    """Replace the primary with an empty directory. With `catalog`, also remove .knarr."""
    shutil.rmtree(site.path("data/viking"))
    os.mkdir(site.path("data/viking"))
    if catalog:
        shutil.rmtree(site.path("data/.knarr"))


def metadata(directory):
    """The mode and time of each file, and the mode of each directory."""
    found = {}
    for path in tree(directory):
        stat = os.stat(os.path.join(os.fsencode(directory), path))
        found[path] = stat.st_mode, not os.path.isdir(os.path.join(os.fsencode(directory), path)) and stat.st_mtime_ns
    return found


def serves_again(site, *backups):
    """Assert that the server starts, that each backup gets a new file, and that no backup loses a file."""
    whole = tree(site.path("data/viking"))
    site.start()
    site.in_sync()
    site.write(ROOT + "new", "after the recovery", "--wait")
    site.in_sync()
    for name in backups:
        same(site.status(name)["state"], "idle")
        same(tree(site.path(name)), {**whole, b"default/resources/new": b"after the recovery"}, name)
    same(site.stop(), 0)


def start_is_refused(site, *words):
    server = site.run(name="knarrd")
    same(server.returncode, 1)
    has(server.stderr.decode(), *words)


def new_disk(site):
    two(site)
    fill(site)
    site.start()
    site.knarr("chmod", "640", ROOT + "a")
    site.knarr("chmod", "555", ROOT + "d")
    site.in_sync()
    rows = [site.knarr(*words, "--json") for words in (("stat", ROOT + "a"), ("stat", ROOT + "d"))]
    seqs = [entry["latest_seq"] for entry in site.entries(ROOT + "a")]
    same(site.stop(), 0)
    whole, details = tree(site.path("b")), metadata(site.path("b"))
    os.chmod(site.path("b/default/resources/a"), 0o666)
    for catalog in False, True:
        os.chmod(site.path("data/viking/default/resources/d"), 0o755)
        lose_primary(site, catalog=catalog)
        if not (catalog and AT_WORKERS):
            start_is_refused(site, "mounted?", "knarr recover")
        has(site.knarr("recover"), "recovered 3 files, 5.0 MiB, from 'b' in 0:", "the primary has 3 files")
        same(tree(site.path("data/viking")), whole)
        same(metadata(site.path("data/viking")), details)
    site.start()
    same([site.knarr(*words, "--json") for words in (("stat", ROOT + "a"), ("stat", ROOT + "d"))], rows)
    same([entry["latest_seq"] for entry in site.entries(ROOT + "a")], seqs)
    same(json.loads(site.knarr("chmod", "755", ROOT + "d", "--json"))["seq"] >> 32, 1, "a new epoch")
    same(site.stop(), 0)
    serves_again(site, "b", "c")


def aside(site):
    """The contents of the files that are set aside on the primary."""
    return sorted(content_of(os.path.join(at, name)) for at, _, names in os.walk(site.path("data/viking/.knarr-aside"))
                  for name in names)


def catalog_lost(site):
    """The primary still has a write that no backup has got."""
    two(site)
    fill(site)
    site.start()
    for name in "bc":
        site.knarr("backup", "pause", name)
    site.write(ROOT + "a", "only here")
    same(site.stop(), 0)
    whole = tree(site.path("data/viking"))
    shutil.rmtree(site.path("data/viking/default/resources/d"))
    replace(site.path("data/.knarr/catalog.db"), "damaged" * 1000)
    has(site.knarr("recover"), "recovered 2 files", "unknown (1)", ROOT + "a")
    same(tree(site.path("data/viking")), whole)
    serves_again(site, "b", "c")


def by_root(site):
    """The server runs as another user, who owns the files afterwards."""
    needs_no_worker("the workers run as root")
    needs_root()
    two(site)
    fill(site)
    os.chown(site.conf, 65534, 65534)
    for catalog in False, True:
        for directory in "data", "b", "c":
            subprocess.run(["chown", "-R", "65534:65534", site.path(directory)], check=True)
        lose_primary(site, catalog=catalog)
        if catalog:
            os.chown(site.path("data"), 0, 0)
        site.knarr("recover", "--from", "b")
        found = subprocess.run(["find", site.path("data"), "!", "-user", "65534"], capture_output=True, check=True)
        same(found.stdout, b"")


def user_on_a_new_disk(site):
    """Another user owns the backups. The service's files are in a private /etc."""
    def owners_after_restore(conf):
        shutil.rmtree(site.path("data"))
        for command in ["chown", "-R", "4001"], ["chmod", "-R", "a+rwX"]:
            subprocess.run([*command, site.path("b"), site.path("c")], check=True)
        done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind etc /etc && exec knarr --config "$0" recover', conf],
                              cwd=site.directory, env=site.environment(), capture_output=True, text=True)
        same(done.returncode, 0, done.stderr)
        owners = set(subprocess.check_output(["find", site.path("data"), "-printf", "%U "], text=True).split())
        same("belong to root" in done.stderr, owners == {"0"})
        return owners

    needs_no_worker("the workers run as root")
    needs_root()
    two(site)
    fill(site)
    os.makedirs(site.path("etc/openviking"))
    shutil.copy(site.conf, site.path("etc/openviking"))
    replace(site.path("etc/passwd"), "knarr:x:4002:4002::/:/bin/false\n")
    same(owners_after_restore("/etc/openviking/ov.conf"), {"4002"})
    same(owners_after_restore(site.conf), {"0"})
    os.chown(site.conf, 4003, 4003)
    same(owners_after_restore(site.conf), {"4003"})


def not_empty(site):
    two(site)
    fill(site)
    whole, primary = tree(site.path("b")), site.path("data/viking/default/resources/")
    large = os.stat(primary + "d/e/large")
    os.utime(primary + "d/e/large", ns=(0, 10 ** 9))
    os.remove(primary + "d/empty")
    os.rename(primary + "nothing", primary + "d/empty")
    for name in "a", "d/empty/inside", "nothing", "mine":
        replace(primary + name, name)
    has(site.knarr("recover"), "recovered 2 files", "aside (3)", "unknown (1)")
    same(tree(site.path("data/viking")), {**whole, b"default/resources/mine": b"mine"})
    now = os.stat(primary + "d/e/large")
    same((now.st_ino, now.st_mtime_ns), (large.st_ino, large.st_mtime_ns))
    has(site.knarr("recover", "--consistent"), "recovered 0 files", "aside (1)")
    same(tree(site.path("data/viking")), whole)
    same(aside(site), [b"a", b"d/empty/inside", b"mine", b"nothing"])
    site.start()
    has(site.refused("recover", "--consistent"), "stop the server first")


def while_serving(site):
    """Another program has removed the files from the primary's disk."""
    two(site)
    fill(site)
    acme = ("--account", "acme", "--wait")
    site.start()
    site.write(ROOT + "a", "of another account", *acme)
    site.knarr("chmod", "600", ROOT + "d/e/large", "--wait")
    same(site.stop(), 0)
    whole, details = tree(site.path("b")), metadata(site.path("b"))
    os.remove(site.path("data/viking/acme/resources/a"))
    os.remove(site.path("data/viking/default/resources/a"))
    os.remove(site.path("data/viking/default/resources/d/e/large"))
    site.knarr("backup", "accept", "b")  # so the next start compares the backup
    site.start()
    until(lambda: "3 files that the primary has lost" in site.knarr("status"), "the comparison finds the difference")
    has(site.knarr("verify", "--repair"), "0 left")
    has(site.knarr("verify", "--repair"), "0 repaired")
    same(tree(site.path("data/viking")), whole)
    same(metadata(site.path("data/viking")), details)
    site.in_sync()
    same(metadata(site.path("b")), details)
    same(site.stop(), 0)


def unnoticed(site):
    """No comparison has met the files.  A removal is pending, and a file is only on the backup: both stay away."""
    two_that_fail(site)
    site.write(ROOT + "removed/x", "x")
    site.write(ROOT + "gone", "x")
    site.in_sync()
    primary = site.path("data/viking/default/resources/")
    os.remove(primary + "a")
    shutil.rmtree(primary + "d")
    with open(site.path("b/default/resources/held"), "w"):
        pass
    has(site.knarr("verify", code=1), "primary: 3 files or directories missing")
    site.in_sync()
    site.steer("b.control", "change fail refused permission_denied")
    site.knarr("rm", ROOT + "gone")
    site.knarr("rm", "-r", ROOT + "removed")
    has(site.knarr("verify", "--repair", code=1), "3 repaired", "left: unknown", "b: not seen")
    same(sorted(files_in(primary)), ["a", "d/e/large", "d/empty"])
    site.steer("b.control", "")


def account_vanished(site):
    two(site)
    fill(site)
    whole = tree(site.path("b"))
    shutil.rmtree(site.path("data/viking/default"))
    site.knarr("backup", "accept", "b")  # so the next start compares the backup
    site.start()
    until(lambda: site.status("b")["missing"] == 3, "each file is noticed")
    site.in_sync()
    listed = json.loads(site.knarr("backup", "prune", "b", "--json"))
    same([file["uri"] for file in listed], [ROOT + "a", ROOT + "d/e/large", ROOT + "d/empty"])
    has(site.knarr("verify", "--repair"), "0 left")
    del whole[b"default/resources/nothing"]  # an empty directory
    same(tree(site.path("data/viking")), whole)


def set_back(site):
    """The workspace comes from yesterday's snapshot, and 'b' has the changes since."""
    site.configure([backup("b", site.path("b"))])
    fill(site)
    shutil.copytree(site.path("data"), site.path("snapshot"), ignore=shutil.ignore_patterns("*.sock"))
    site.start()
    site.write(ROOT + "a", "newer")
    site.write(ROOT + "later/b", "new")
    site.knarr("chmod", "600", ROOT + "later/b")
    site.knarr("rm", ROOT + "d/empty")
    site.write(ROOT + "later/c", "new")
    site.in_sync()
    same(site.stop(), 0)
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))


def snapshot(site):
    set_back(site)
    whole, details = tree(site.path("b")), metadata(site.path("b"))
    site.start()
    until(lambda: "knarr recover --from b" in site.status("b")["reason"], "the backup is ahead")
    has(site.knarr("verify", "--repair", code=1), "stop the server")
    same(site.stop(), 0)
    has(site.knarr("recover"), "recovered 3 files")
    same((tree(site.path("data/viking")), metadata(site.path("data/viking"))), (whole, details))
    same(aside(site), [b"", SECRET.encode()])
    serves_again(site, "b")


def snapshot_with_writes(site):
    """Clients go on with yesterday's files, so the same numbers stand for other changes."""
    set_back(site)
    whole = tree(site.path("b"))
    site.start()
    site.write(ROOT + "later/c", "today")
    site.knarr("rm", "-r", ROOT + "d")
    same(site.stop(), 0)
    has(site.knarr("recover", code=1), "recovered 0 files", "To add them: knarr recover --from b")
    has(site.knarr("recover", "--from", "b"), "recovered 2 files, 8 B")
    has(site.knarr("recover", "--from", "b"), "recovered 0 files")
    whole = {path: content for path, content in whole.items() if not path.startswith(b"default/resources/d")}
    same(tree(site.path("data/viking")), {**whole, b"default/resources/later/c": b"today"})
    site.start()
    site.in_sync()
    same(content_of(site.path("b/default/resources/later/c")), b"today")


def only_the_backup_has(site, *names):
    """Plant these files on the backup, start the server, and wait until the files are held."""
    for name in names:
        path = site.path("b/default/resources", name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write(name)
    site.knarr("backup", "accept", "b")  # so the next start compares the backup
    site.start()
    until(lambda: site.status("b")["unknown"] == len(names), "the comparison finds the difference")
    site.in_sync()


def pruned(site):
    """The command needs the server. After `--yes`, the listed files are gone."""
    two(site)
    fill(site)
    whole = tree(site.path("b"))
    only_the_backup_has(site, "x", "d/new/y")
    listed = json.loads(site.knarr("backup", "prune", "b", "--json"))
    same([(file["uri"], file["state"]) for file in listed], [(ROOT + "d/new/y", "unknown"), (ROOT + "x", "unknown")])
    same(site.stop(), 0)
    has(site.refused("backup", "prune", "b", "--yes"), "is the server running?")
    site.start()
    site.in_sync()
    same(json.loads(site.knarr("backup", "prune", "b", "--json")), listed)
    has(site.knarr("backup", "prune", "b"), ROOT + "x", "2 unknown: the primary never had them")
    has(site.knarr("backup", "prune", "b", "--yes"), "2 files were removed from 'b'")
    site.in_sync()
    same(tree(site.path("b")), whole)
    has(site.knarr("backup", "prune", "b"), "nothing to prune on 'b'")


def pruned_with_care(site):
    """A file that a client has written meanwhile stays, and another place loses no file."""
    two(site)
    fill(site)
    only_the_backup_has(site, "x", "y")
    site.write(ROOT + "x", "now the primary has it", "--wait")
    same(site.stop(), 0)
    os.rename(site.path("b"), site.path("away"))
    shutil.copytree(site.path("c"), site.path("b"))
    other = shutil.copy(site.path("away/default/resources/y"), site.path("b/default/resources"))
    site.start()
    has(site.refused("backup", "prune", "b", "--yes"), "'b' is not open now")
    same(os.path.exists(other), True)
    os.rename(site.path("b"), site.path("other"))
    os.rename(site.path("away"), site.path("b"))
    site.write(ROOT + "z", "the disk is back", "--wait")
    has(site.knarr("backup", "prune", "b", "--yes"), "1 file was removed from 'b'")
    site.in_sync()
    same(os.path.exists(site.path("b/default/resources/x")), True)
    same(os.path.exists(site.path("b/default/resources/y")), False)


def comes_back(site, name):
    """Remove a file from the primary's disk, and restore the file from this backup while the server runs."""
    lost = site.path("data/viking/default/resources/a")
    content, time_ns = content_of(lost), os.stat(lost).st_mtime_ns
    os.remove(lost)
    site.knarr("backup", "accept", name)  # so the next start compares the backup
    site.start()
    until(lambda: site.status(name)["missing"] == 1, "the comparison finds the difference")
    has(site.knarr("verify", "--repair"), "0 left")
    same((len(content_of(lost)), os.stat(lost).st_mtime_ns), (len(content), time_ns))
    site.in_sync()
    same(site.stop(), 0)


def beside_photos(site):
    """The backup shares its directory with foreign files, and no catalog knows the accounts."""
    two(site)
    fill(site)
    site.start()
    site.write(ROOT + "a", "of another account", "--account", "acme", "--wait")
    site.in_sync()
    whole = tree(site.path("b"))
    os.mkdir(site.path("b/My album"))
    for name in ("1.jpg", "My album/2.jpg"):
        with open(site.path("b", name), "w") as file:
            file.write("mine")
    site.knarr("verify")
    same(site.stop(), 0)
    replace(site.path("b/default/resources/planted"), "planted")
    lose_primary(site, catalog=True)
    has(site.knarr("recover"), "recovered 4 files", "unlisted (1)", ROOT + "planted (b)")
    same(tree(site.path("data/viking")), whole)
    has(site.knarr("recover", "--unlisted"), "recovered 1 file", "unproved (1)")
    same(tree(site.path("data/viking")), {**whole, b"default/resources/planted": b"planted"})


def without_manifest(site):
    encrypt(site, backup("b", site.path("b")))
    fill(site)
    shutil.rmtree(site.path("b/.knarr-manifest"))
    lose_primary(site)
    has(site.knarr("recover", code=1), "recovered 3 files", "the manifest of 'b' is missing")
    lose_primary(site, catalog=True)
    has(site.refused("recover"), "knarr recover --unlisted")
    has(site.knarr("recover", "--unlisted"), "recovered 3 files", "unproved (3)")
    os.remove(site.path("b/.knarr-place"))
    lose_primary(site, catalog=True)
    has(site.refused("recover"), "knarr recover --from b --unlisted")
    site.knarr("recover", "--from", "b", "--unlisted")
    site.start()
    same(site.knarr("read", ROOT + "a"), SECRET)


def interrupted(site):
    """Ctrl-C, kill -9, a full disk: no server starts with a part of the files, and the same command goes on."""
    two(site)
    fill(site)
    whole = tree(site.path("b"))
    lose_primary(site)
    environment = {**site.environment(), "KNARR_FAULT": "call=rename path=large do=freeze"}
    site.workers.start()
    restoring = subprocess.Popen([os.path.join(site.programs, "knarr"), "recover", "--from", "b"], cwd=site.directory,
                                 env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                 stderr=subprocess.PIPE)
    os.waitid(os.P_PID, restoring.pid, os.WSTOPPED)
    restoring.send_signal(signal.SIGINT)
    restoring.send_signal(signal.SIGCONT)
    has(restoring.communicate(timeout=END_SECONDS)[1].decode(), "Run the same command again")
    start_is_refused(site, "only a part of its files", "knarr recover --from b")
    a = os.stat(site.path("data/viking/default/resources/a")).st_ino
    site.knarr("recover", "--from", "b")
    same(os.stat(site.path("data/viking/default/resources/a")).st_ino, a)
    same(tree(site.path("data/viking")), whole)
    serves_again(site, "b", "c")


def too_small(site):
    two(site)
    fill(site)
    shutil.rmtree(site.path("data/viking"))
    with Mounted(site, "data/viking", 1 << 20):
        has(site.refused("recover", "--from", "b"), "the files need 6 MiB, and there is room for")


def no_backup(site):
    site.configure([backup("b", site.path("b"))])
    fill(site)
    lose_primary(site, catalog=True)
    has(site.refused("recover", "--from", "d"), "there is no backup 'd'")
    os.rename(site.path("b"), site.path("away"))
    has(site.refused("recover"), "'b' was not seen", "Is its disk mounted?")
    same(os.path.exists(site.path("b")), False)
    os.mkdir(site.path("b"))
    replace(site.path("b/photo"), "")
    has(site.refused("recover", "--from", "b"), "not a knarr backup")
    has(site.refused("recover", "--from", "b", "--unlisted"), "nothing can be recovered")
    same((os.listdir(site.path("b")), os.listdir(site.path("data/viking"))), (["photo"], []))
    has(site.refused("recover", ROOT + "a", code=2), "--to DIR")


def two_that_fail(site):
    """Start a server with two flaky backups that have all files."""
    site.configure([flaky("b", site.path("b"), site.steer("b.control", "")),
                    flaky("c", site.path("c"), site.steer("c.control", ""))])
    fill(site)
    site.start()
    site.in_sync()


def drop_logs(site, *backups):
    """A flaky backup writes its intake log even while changes fail. A failing disk would not."""
    for name in backups:
        shutil.rmtree(site.path(name, ".knarr-intake"), ignore_errors=True)


def has_last(site, **files):
    """Assert that each place has these files after a start."""
    site.steer("b.control", "")
    site.steer("c.control", "")
    site.start()
    site.in_sync()
    for where in "data/viking", "b", "c":
        for name, content in files.items():
            same(content_of(site.path(where, "default/resources", name)), content, where)
    same(site.stop(), 0)


def on_another_backup(site):
    two_that_fail(site)
    site.steer("b.control", "change down")
    site.write(ROOT + "a", "newer")
    site.write(ROOT + "new", "new")
    site.knarr("rm", "-r", ROOT + "d")
    until(lambda: site.status("c")["state"] == "idle", "c has the changes")
    same(site.stop(), 0)
    drop_logs(site, "b")
    lose_primary(site)
    has(site.knarr("recover", "--from", "b"), "recovered 2 files")
    same(tree(site.path("data/viking")), tree(site.path("c")))
    lose_primary(site, catalog=True)
    has(site.knarr("recover", "--from", "b"), "recovered 2 files")
    has_last(site, a=b"newer", new=b"new")


def in_the_journal(site):
    """Also beside a large file, which was on the lost disk alone."""
    two_that_fail(site)
    site.steer("b.control", "change down")
    site.steer("c.control", "change down")
    site.write(ROOT + "a", "newer")
    site.knarr("put", "-", ROOT + "lost", stdin=b"x" * (1 << 20))
    site.write(ROOT + "new", "new")
    site.stop(signal.SIGKILL)
    drop_logs(site, "b", "c")
    lose_primary(site)
    for _ in range(2):
        has(site.knarr("recover", code=1), "missing (1)", ROOT + "lost")
    has_last(site, a=b"newer", new=b"new")
    site.knarr("drill")


def after_a_power_cut(site):
    site.configure([backup("b", site.path("b"))])
    site.start()
    site.write(ROOT + "a", "older", "--wait")
    site.in_sync()

    def is_logged():
        site.write(ROOT + "a", "whole", "--wait")
        return os.path.exists(site.path("b/.knarr-intake"))

    until(is_logged, "the backup has a log")
    site.stop(signal.SIGKILL)
    os.truncate(site.path("b/default/resources/a"), 0)
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b")
    same(content_of(site.path("data/viking/default/resources/a")), b"whole")


def read_only_with_a_log(site):
    """Each crash leaves a log, but only a log with changes matters."""
    needs_no_worker("the server does not read a worker's log")
    with Mounted(site, "b", 64 << 20) as disk:
        site.configure([backup("b", site.path("b"))])
        site.start()
        site.write(ROOT + "first", "x", "--wait")
        site.in_sync()
        site.write(ROOT + "a", "text", "--wait")
        site.in_sync()
        site.stop(signal.SIGKILL)
        disk.remount("ro")
        lose_primary(site, catalog=True)
        assert os.path.exists(site.path("b/.knarr-intake"))
        site.knarr("recover")
        same(content_of(site.path("data/viking/default/resources/a")), b"text")


def read_only(site):
    with Mounted(site, "b", 32 << 20) as disk:
        two(site)
        fill(site)
        disk.remount("ro")
        lose_primary(site)
        has(site.knarr("recover", "--from", "b"), "recovered 3 files")
        same(tree(site.path("data/viking")), tree(site.path("b")))


def long_away(site):
    """A backup was away in the last run, and the other backup is away during the recovery."""
    two(site)
    fill(site)
    os.rename(site.path("b"), site.path("away"))
    site.start()
    site.write(ROOT + "a", "newer")
    site.write(ROOT + "new", "new")
    until(lambda: site.status("c")["state"] == "idle", "c has the changes")
    same(site.stop(), 0)
    whole = tree(site.path("c"))
    os.rename(site.path("away"), site.path("b"))
    lose_primary(site)
    os.rename(site.path("c"), site.path("away"))
    done = site.run("recover", "--from", "b")
    same(done.returncode, 1)
    has(done.stdout.decode(), "'c' was not seen", "missing (1)", "older (1)")
    os.rename(site.path("away"), site.path("c"))
    site.start()
    until(lambda: "knarr recover --from c" in site.knarr("status"), "c is not taken for an older one")
    same(site.stop(), 0)
    same(tree(site.path("c")), whole)
    has(site.knarr("recover", "--from", "c"), "recovered 2 files")
    same(tree(site.path("data/viking")), whole)
    serves_again(site, "b", "c")


def excluded(site):
    site.configure([backup("b", site.path("b"), excludes=[extensions("zip")]), backup("c", site.path("c"))])
    fill(site)
    site.start()
    site.write(ROOT + "d/a.zip", "zip")
    site.in_sync()
    same(site.stop(), 0)
    whole = tree(site.path("c"))
    lose_primary(site)
    has(site.knarr("recover", "--from", "b"), "recovered 4 files")
    same(tree(site.path("data/viking")), whole)


def from_bucket(site):
    with Ceph() as service:
        site.configure([store(service), backup("c", site.path("c"))])
        fill(site)
        whole, details = tree(site.path("c")), metadata(site.path("c"))
        lose_primary(site)
        has(site.knarr("recover", "--from", "store"), "recovered 3 files, 5.0 MiB, from 'store'")
        same(tree(site.path("data/viking")), whole)
        same(metadata(site.path("data/viking")), details)
        serves_again(site, "c")
        comes_back(site, "store")


def into_bucket(site):
    two(site)
    fill(site)
    lose_primary(site, catalog=True)
    with Ceph() as service:
        site.primary = {key: store(service)[key] for key in ("backend", "s3")}
        two(site)
        has(site.knarr("recover"), "recovered 3 files")
        has(site.knarr("recover"), "recovered 0 files")
        site.start()
        same(site.knarr("read", ROOT + "a"), SECRET)
        site.in_sync()
        site.knarr("verify", "--content")
        same(site.stop(), 0)


def from_worker(site):
    site.configure([FAR, backup("c", site.path("c"))])
    worker = Worker(site)
    fill(site)
    lose_primary(site)
    has(site.knarr("recover", "--from", "far"), "recovered 3 files, 5.0 MiB, from 'far'")
    same(tree(site.path("data/viking")), tree(site.path("c")))
    serves_again(site, "c", "far")
    comes_back(site, "far")
    same(worker.stop(), 0)


def worker_was_not_asked(site):
    """The server starts on an empty workspace, because the worker connects later; and a client writes."""
    site.configure([FAR])
    worker = Worker(site)
    fill(site)
    whole = tree(site.path("far"))
    shutil.rmtree(site.path("data"))
    site.start()
    until(lambda: "belongs to the workspace at" in site.status("far")["reason"], "the backup is down")
    site.write(ROOT + "since", "new")
    same(site.stop(), 0)
    same(tree(site.path("far")), whole)
    has(site.knarr("recover", code=1), "knarr recover --from far")
    has(site.knarr("recover", "--from", "far"), "recovered 3 files")
    site.knarr("backup", "accept", "far")
    same(tree(site.path("data/viking")), {**whole, b"default/resources/since": b"new"})
    serves_again(site, "far")
    same(worker.stop(), 0)


def aside_in_bucket(site):
    with Ceph() as service:
        site.configure([store(service)])
        newer_is_set_aside(site, "store")
        same(site.stop(), 0)


def aside_at_worker(site):
    site.configure([FAR])
    worker = Worker(site)
    newer_is_set_aside(site, "far")
    same(site.stop(), 0)
    same(worker.stop(), 0)


def encrypted(site):
    """Files from a plain backup are encrypted, too. Without the key, the recovery changes nothing."""
    encrypt(site)
    fill(site)
    for name in "sealed", "plain":
        lose_primary(site)
        has(site.knarr("recover", "--from", name), "recovered 3 files, 5.0 MiB, from '%s'" % name)
        finds_nothing(site, "data/viking", what=SECRET)
        site.start()
        site.in_sync()
        same(site.knarr("read", ROOT + "a"), SECRET)
        same(site.stop(), 0)
        comes_back(site, name)
    site.start()
    os.rename(site.path("keys"), site.path("lost"))
    has(site.knarr("drill", code=1), "key (1)")
    same(site.stop(), 0)
    lose_primary(site)
    has(site.refused("recover", "--from", "sealed"), "master.key is missing")
    same(os.path.exists(site.path("keys")), False)
    shutil.copytree(site.path("lost"), site.path("keys"))
    replace(site.path("keys/master.key"), "ab" * 32)
    os.chmod(site.path("keys/master.key"), 0o600)
    has(site.refused("drill"), "encrypted with another root key", "no file is signed with your root key")


def redirected(site):
    """A redirected file stays on its backups, and clients see it as before."""
    redirecting(site, ZIP)
    site.write(ROOT + "a", "aa")
    site.write(ROOT + "d/b.zip", "bbb")
    await_released(site, "d/b.zip")
    same(site.stop(), 0)
    for name, catalog in ("one", False), ("rest", False), ("one", True), ("rest", True):
        lose_primary(site, catalog=catalog)
        has(site.knarr("recover", "--from", name), "recovered 1 file, 2 B")
        same(files_in(site.path("data/viking")), ["default/resources/a"])
        site.start()
        site.in_sync()
        clients_see(site, **{"a": "aa", "d/b.zip": "bbb"})
        same(site.stop(), 0)


stories = [
    ("a new disk gets all files of a backup, with their modes and times", new_disk),
    ("without the catalog, newer files of the primary stay", catalog_lost),
    ("root restores files for the user of the server", by_root),
    ("on a new disk, root restores for the user of the service, not for the owner of a backup", user_on_a_new_disk),
    ("right files stay, and other bytes are set aside", not_empty),
    ("with a running server, files that are missing come back", while_serving),
    ("missing files come back before any comparison, but no removed or held file", unnoticed),
    ("the files of a vanished account come back", account_vanished),
    ("a workspace from a snapshot gets the later changes from the backup", snapshot),
    ("a workspace from a snapshot keeps its own later changes", snapshot_with_writes),
    ("prune lists held files, and removes them with --yes", pruned),
    ("prune removes no rewritten file, and no file of another place", pruned_with_care),
    ("unlisted files are named, and restored only with --unlisted", beside_photos),
    ("a backup without a manifest is restored with the catalog or with --unlisted", without_manifest),
    ("a recovery that was interrupted goes on", interrupted),
    ("a disk that is too small is refused before the recovery begins", too_small),
    ("a wrong name or place is refused, and the place is not touched", no_backup),
    ("changes that the backup lacked come from another one", on_another_backup),
    ("changes that no backup has come from the journal", in_the_journal),
    ("an empty intake log on a read-only disk is no fault", read_only_with_a_log),
    ("changes that a power cut took from a backup come from its intake log", after_a_power_cut),
    ("a backup that is mounted read-only is enough", read_only),
    ("a recovery from an outdated backup takes no file from a newer backup", long_away),
    ("files that the backup excludes come from another backup", excluded),
    ("a bucket brings the files back", from_bucket),
    ("the new primary may be a bucket", into_bucket),
    ("a worker brings the files back", from_worker),
    ("a worker brings the files back after a client wrote to a new, empty workspace", worker_was_not_asked),
    ("an encrypted primary is restored from an encrypted or a plain backup", encrypted),
    ("a version that was set aside comes back from a bucket", aside_in_bucket),
    ("a version that was set aside comes back from a worker", aside_at_worker),
    ("redirected files are there as before", redirected),
]

if __name__ == "__main__":
    main(stories)
