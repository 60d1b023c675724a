"""The primary's disk is dead: `knarr recover` brings all files back from a backup."""

import glob
import json
import os
import shutil
import signal
import subprocess

import pytest

from services import Ceph
from support import (AT_WORKERS, END_SECONDS, ROOT, backup, content_of, files_in, flaky, has, needs_no_worker, needs_root, replace,
                     tree, until)
from support.buckets import store
from support.disks import Mounted
from support.encryption import configure as encrypt, finds_nothing
from support.places import newer_is_set_aside
from support.recovery import lose_primary, two
from support.redirects import ZIP, await_released, clients_see, extensions, redirecting
from support.workers import FAR, Worker

SECRET = "nobody may read this on the disk"


def fill(site):
    """Write files of all kinds, wait for the backups, and stop the server."""
    site.start()
    site.write(ROOT + "a", SECRET)
    site.knarr("put", "-", ROOT + "d/empty", stdin=b"")
    site.knarr("put", "-", ROOT + "d/e/large", stdin=os.urandom(1 << 20) * 5 + b"end")
    site.knarr("mkdir", ROOT + "nothing")
    site.in_sync()
    assert site.stop() == 0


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
        assert site.status(name)["state"] == "idle"
        assert tree(site.path(name)) == {**whole, b"default/resources/new": b"after the recovery"}, name
    assert site.stop() == 0


def start_is_refused(site, *words):
    server = site.run(name="knarrd")
    assert server.returncode == 1
    has(server.stderr.decode(), *words)


def test_a_new_disk_gets_all_files_of_a_backup_with_their_modes_and_times(site):
    two(site)
    fill(site)
    site.start()
    site.knarr("chmod", "640", ROOT + "a")
    site.knarr("chmod", "555", ROOT + "d")
    site.in_sync()
    rows = [site.knarr(*words, "--json") for words in (("stat", ROOT + "a"), ("stat", ROOT + "d"))]
    seqs = [entry["latest_seq"] for entry in site.entries(ROOT + "a")]
    assert site.stop() == 0
    whole, details = tree(site.path("b")), metadata(site.path("b"))
    os.chmod(site.path("b/default/resources/a"), 0o666)
    for catalog in False, True:
        os.chmod(site.path("data/viking/default/resources/d"), 0o755)
        lose_primary(site, catalog=catalog)
        if not (catalog and AT_WORKERS):
            start_is_refused(site, "mounted?", "knarr recover")
        has(site.knarr("recover"), "recovered 3 files, 5.0 MiB, from 'b' in 0:", "the primary has 3 files")
        assert tree(site.path("data/viking")) == whole
        assert metadata(site.path("data/viking")) == details
    site.start()
    assert [site.knarr(*words, "--json") for words in (("stat", ROOT + "a"), ("stat", ROOT + "d"))] == rows
    assert [entry["latest_seq"] for entry in site.entries(ROOT + "a")] == seqs
    assert json.loads(site.knarr("chmod", "755", ROOT + "d", "--json"))["seq"] >> 32 == 1, "a new epoch"
    assert site.stop() == 0
    serves_again(site, "b", "c")


def aside(site):
    """The contents of the files that are set aside on the primary."""
    return sorted(content_of(os.path.join(at, name)) for at, _, names in os.walk(site.path("data/viking/.knarr-aside"))
                  for name in names)


def test_without_the_catalog_newer_files_of_the_primary_stay(site):
    """The primary still has a write that no backup has got."""
    two(site)
    fill(site)
    site.start()
    for name in "bc":
        site.knarr("backup", "pause", name)
    site.write(ROOT + "a", "only here")
    assert site.stop() == 0
    whole = tree(site.path("data/viking"))
    shutil.rmtree(site.path("data/viking/default/resources/d"))
    replace(site.path("data/.knarr/catalog.db"), "damaged" * 1000)
    has(site.knarr("recover"), "recovered 2 files", "unknown (1)", ROOT + "a")
    assert tree(site.path("data/viking")) == whole
    serves_again(site, "b", "c")


def test_root_restores_files_for_the_user_of_the_server(site):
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
        assert found.stdout == b""


def test_on_a_new_disk_root_restores_for_the_user_of_the_service_not_for_the_owner_of_a_backup(site):
    """Another user owns the backups. The service's files are in a private /etc."""
    def owners_after_restore(conf):
        shutil.rmtree(site.path("data"))
        for command in ["chown", "-R", "4001"], ["chmod", "-R", "a+rwX"]:
            subprocess.run([*command, site.path("b"), site.path("c")], check=True)
        done = subprocess.run(["unshare", "--mount", "sh", "-c", 'mount --bind etc /etc && exec knarr --config "$0" recover', conf],
                              cwd=site.directory, env=site.environment(), capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        owners = set(subprocess.check_output(["find", site.path("data"), "-printf", "%U "], text=True).split())
        assert ("belong to root" in done.stderr) == (owners == {"0"})
        return owners

    needs_no_worker("the workers run as root")
    needs_root()
    two(site)
    fill(site)
    os.makedirs(site.path("etc/openviking"))
    shutil.copy(site.conf, site.path("etc/openviking"))
    replace(site.path("etc/passwd"), "knarr:x:4002:4002::/:/bin/false\n")
    assert owners_after_restore("/etc/openviking/ov.conf") == {"4002"}
    assert owners_after_restore(site.conf) == {"0"}
    os.chown(site.conf, 4003, 4003)
    assert owners_after_restore(site.conf) == {"4003"}


def test_right_files_stay_and_other_bytes_are_set_aside(site):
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
    assert tree(site.path("data/viking")) == {**whole, b"default/resources/mine": b"mine"}
    now = os.stat(primary + "d/e/large")
    assert (now.st_ino, now.st_mtime_ns) == (large.st_ino, large.st_mtime_ns)
    has(site.knarr("recover", "--consistent"), "recovered 0 files", "aside (1)")
    assert tree(site.path("data/viking")) == whole
    assert aside(site) == [b"a", b"d/empty/inside", b"mine", b"nothing"]
    site.start()
    has(site.refused("recover", "--consistent"), "stop the server first")


def test_with_a_running_server_files_that_are_missing_come_back(site):
    """Another program has removed the files from the primary's disk."""
    two(site)
    fill(site)
    acme = ("--account", "acme", "--wait")
    site.start()
    site.write(ROOT + "a", "of another account", *acme)
    site.knarr("chmod", "600", ROOT + "d/e/large", "--wait")
    assert site.stop() == 0
    whole, details = tree(site.path("b")), metadata(site.path("b"))
    os.remove(site.path("data/viking/acme/resources/a"))
    os.remove(site.path("data/viking/default/resources/a"))
    os.remove(site.path("data/viking/default/resources/d/e/large"))
    site.knarr("backup", "accept", "b")  # so the next start compares the backup
    site.start()
    until(lambda: "3 files that the primary has lost" in site.knarr("status"), "the comparison finds the difference")
    has(site.knarr("verify", "--repair"), "0 left")
    has(site.knarr("verify", "--repair"), "0 repaired")
    assert tree(site.path("data/viking")) == whole
    assert metadata(site.path("data/viking")) == details
    site.in_sync()
    assert metadata(site.path("b")) == details
    assert site.stop() == 0


def test_missing_files_come_back_before_any_comparison_but_no_removed_or_held_file(site):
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
    assert sorted(files_in(primary)) == ["a", "d/e/large", "d/empty"]
    site.steer("b.control", "")


def test_the_files_of_a_vanished_account_come_back(site):
    two(site)
    fill(site)
    whole = tree(site.path("b"))
    shutil.rmtree(site.path("data/viking/default"))
    site.knarr("backup", "accept", "b")  # so the next start compares the backup
    site.start()
    until(lambda: site.status("b")["missing"] == 3, "each file is noticed")
    site.in_sync()
    listed = json.loads(site.knarr("backup", "prune", "b", "--json"))
    assert [file["uri"] for file in listed] == [ROOT + "a", ROOT + "d/e/large", ROOT + "d/empty"]
    has(site.knarr("verify", "--repair"), "0 left")
    del whole[b"default/resources/nothing"]  # an empty directory
    assert tree(site.path("data/viking")) == whole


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
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.rename(site.path("snapshot"), site.path("data"))


def test_a_workspace_from_a_snapshot_gets_the_later_changes_from_the_backup(site):
    set_back(site)
    whole, details = tree(site.path("b")), metadata(site.path("b"))
    site.start()
    until(lambda: "knarr recover --from b" in site.status("b")["reason"], "the backup is ahead")
    has(site.knarr("verify", "--repair", code=1), "stop the server")
    assert site.stop() == 0
    has(site.knarr("recover"), "recovered 3 files")
    assert (tree(site.path("data/viking")), metadata(site.path("data/viking"))) == (whole, details)
    assert aside(site) == [b"", SECRET.encode()]
    serves_again(site, "b")


def test_a_workspace_from_a_snapshot_keeps_its_own_later_changes(site):
    """Clients go on with yesterday's files, so the same numbers stand for other changes."""
    set_back(site)
    whole = tree(site.path("b"))
    site.start()
    site.write(ROOT + "later/c", "today")
    site.knarr("rm", "-r", ROOT + "d")
    assert site.stop() == 0
    has(site.knarr("recover", code=1), "recovered 0 files", "To add them: knarr recover --from b")
    has(site.knarr("recover", "--from", "b", code=1), "recovered 3 files", "unreplicated (1)", ROOT + "later/c")
    has(site.knarr("recover", "--from", "b", code=1), "recovered 0 files", "unreplicated (1)")
    whole = {path: content for path, content in whole.items() if not path.startswith(b"default/resources/d")}
    assert tree(site.path("data/viking")) == {**whole, b"default/resources/later/c": b"today"}
    site.start()
    site.in_sync()
    assert content_of(site.path("b/default/resources/later/c")) == b"today"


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


def test_prune_lists_held_files_and_removes_them_with_yes(site):
    """The command needs the server. After `--yes`, the listed files are gone."""
    two(site)
    fill(site)
    whole = tree(site.path("b"))
    only_the_backup_has(site, "x", "d/new/y")
    listed = json.loads(site.knarr("backup", "prune", "b", "--json"))
    assert [(file["uri"], file["state"]) for file in listed] == [(ROOT + "d/new/y", "unknown"), (ROOT + "x", "unknown")]
    assert site.stop() == 0
    has(site.refused("backup", "prune", "b", "--yes"), "is the server running?")
    site.start()
    site.in_sync()
    assert json.loads(site.knarr("backup", "prune", "b", "--json")) == listed
    has(site.knarr("backup", "prune", "b"), ROOT + "x", "2 unknown: the primary never had them")
    has(site.knarr("backup", "prune", "b", "--yes"), "2 files were removed from 'b'")
    site.in_sync()
    assert tree(site.path("b")) == whole
    has(site.knarr("backup", "prune", "b"), "nothing to prune on 'b'")


def test_prune_removes_no_rewritten_file_and_no_file_of_another_place(site):
    """A file that a client has written meanwhile stays, and another place loses no file."""
    two(site)
    fill(site)
    only_the_backup_has(site, "x", "y")
    site.write(ROOT + "x", "now the primary has it", "--wait")
    assert site.stop() == 0
    os.rename(site.path("b"), site.path("away"))
    shutil.copytree(site.path("c"), site.path("b"))
    other = shutil.copy(site.path("away/default/resources/y"), site.path("b/default/resources"))
    site.start()
    has(site.refused("backup", "prune", "b", "--yes"), "'b' is not open now")
    assert os.path.exists(other)
    os.rename(site.path("b"), site.path("other"))
    os.rename(site.path("away"), site.path("b"))
    site.write(ROOT + "z", "the disk is back", "--wait")
    has(site.knarr("backup", "prune", "b", "--yes"), "1 file was removed from 'b'")
    site.in_sync()
    assert os.path.exists(site.path("b/default/resources/x"))
    assert not os.path.exists(site.path("b/default/resources/y"))


def comes_back(site, name):
    """Remove a file from the primary's disk, and restore the file from this backup while the server runs."""
    lost = site.path("data/viking/default/resources/a")
    content, time_ns = content_of(lost), os.stat(lost).st_mtime_ns
    os.remove(lost)
    site.knarr("backup", "accept", name)  # so the next start compares the backup
    site.start()
    until(lambda: site.status(name)["missing"] == 1, "the comparison finds the difference")
    has(site.knarr("verify", "--repair"), "0 left")
    assert (len(content_of(lost)), os.stat(lost).st_mtime_ns) == (len(content), time_ns)
    site.in_sync()
    assert site.stop() == 0


def test_unlisted_files_are_named_and_restored_only_with_unlisted(site):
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
    assert site.stop() == 0
    replace(site.path("b/default/resources/planted"), "planted")
    lose_primary(site, catalog=True)
    has(site.knarr("recover"), "recovered 4 files", "unlisted (1)", ROOT + "planted (b)")
    assert tree(site.path("data/viking")) == whole
    has(site.knarr("recover", "--unlisted"), "recovered 1 file", "unproved (1)")
    assert tree(site.path("data/viking")) == {**whole, b"default/resources/planted": b"planted"}


def test_a_backup_without_a_manifest_is_restored_with_the_catalog_or_with_unlisted(site):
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
    assert site.knarr("read", ROOT + "a") == SECRET


def test_a_recovery_that_was_interrupted_goes_on(site):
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
    assert os.stat(site.path("data/viking/default/resources/a")).st_ino == a
    assert tree(site.path("data/viking")) == whole
    serves_again(site, "b", "c")


def test_a_disk_that_is_too_small_is_refused_before_the_recovery_begins(site):
    two(site)
    fill(site)
    shutil.rmtree(site.path("data/viking"))
    with Mounted(site, "data/viking", 1 << 20):
        has(site.refused("recover", "--from", "b"), "the files need 6 MiB, and there is room for")


def test_a_wrong_name_or_place_is_refused_and_the_place_is_not_touched(site):
    site.configure([backup("b", site.path("b"))])
    fill(site)
    lose_primary(site, catalog=True)
    has(site.refused("recover", "--from", "d"), "there is no backup 'd'")
    os.rename(site.path("b"), site.path("away"))
    has(site.refused("recover"), "'b' was not seen", "Is its disk mounted?")
    assert not os.path.exists(site.path("b"))
    os.mkdir(site.path("b"))
    replace(site.path("b/photo"), "")
    has(site.refused("recover", "--from", "b"), "not a knarr backup")
    has(site.refused("recover", "--from", "b", "--unlisted"), "nothing can be recovered")
    assert (os.listdir(site.path("b")), os.listdir(site.path("data/viking"))) == (["photo"], [])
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
            assert content_of(site.path(where, "default/resources", name)) == content, where
    assert site.stop() == 0


def test_changes_that_the_backup_lacked_come_from_another_one(site):
    two_that_fail(site)
    site.steer("b.control", "change down")
    site.write(ROOT + "a", "newer")
    site.write(ROOT + "new", "new")
    site.knarr("rm", "-r", ROOT + "d")
    until(lambda: site.status("c")["state"] == "idle", "c has the changes")
    assert site.stop() == 0
    drop_logs(site, "b")
    lose_primary(site)
    has(site.knarr("recover", "--from", "b"), "recovered 2 files")
    assert tree(site.path("data/viking")) == tree(site.path("c"))
    lose_primary(site, catalog=True)
    has(site.knarr("recover", "--from", "b"), "recovered 2 files")
    has_last(site, a=b"newer", new=b"new")


def test_changes_that_no_backup_has_come_from_the_journal(site):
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


def put_link(site):
    """Store link.zip, which only its attributes make a symbolic link."""
    os.mkdir(site.path("files"))
    os.symlink("anywhere", site.path("files/link.zip"))
    site.knarr("put", "-r", site.path("files"), ROOT + "files")
    site.in_sync()


def link_comes_back(site):
    site.knarr("recover")
    site.start()
    site.knarr("get", "-r", ROOT + "files", site.path("back"))
    assert os.path.islink(site.path("back/link.zip"))


def test_an_excluded_file_from_the_journal_keeps_its_attributes(site):
    """The row comes from the backup, and the attributes from the journal's record. The record's content has none of its own."""
    site.configure([backup("b", site.path("b"), excludes=[extensions("zip")])], knarr={"checkpoint_interval_ms": 3600000})
    site.start()
    site.in_sync()
    put_link(site)
    site.stop(signal.SIGKILL)
    lose_primary(site)
    for file in glob.glob(site.path("data/.knarr/catalog.db*")):
        os.remove(file)
    link_comes_back(site)


def test_an_excluded_file_gets_its_attributes_from_a_row_with_an_earlier_key(site):
    """The row comes from the plain backup, and gets its hash from the new key. The other backup has the same write under another hash."""
    encrypt(site, backup("b", site.path("b"), excludes=[extensions("zip")], encryption={"enabled": False}), backup("c", site.path("c")))
    site.start()
    put_link(site)
    site.knarr("key", "rotate", "--key-only")
    site.in_sync()
    assert site.stop() == 0
    lose_primary(site, catalog=True)
    link_comes_back(site)


def test_changes_that_a_power_cut_took_from_a_backup_come_from_its_intake_log(site):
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
    assert content_of(site.path("data/viking/default/resources/a")) == b"whole"


def test_an_empty_intake_log_on_a_read_only_disk_is_no_fault(site):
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
        assert content_of(site.path("data/viking/default/resources/a")) == b"text"


def test_a_backup_that_is_mounted_read_only_is_enough(site):
    with Mounted(site, "b", 32 << 20) as disk:
        two(site)
        fill(site)
        disk.remount("ro")
        lose_primary(site)
        has(site.knarr("recover", "--from", "b"), "recovered 3 files")
        assert tree(site.path("data/viking")) == tree(site.path("b"))


def test_a_recovery_from_an_outdated_backup_takes_no_file_from_a_newer_backup(site):
    """A backup was away in the last run, and the other backup is away during the recovery."""
    two(site)
    fill(site)
    os.rename(site.path("b"), site.path("away"))
    site.start()
    site.write(ROOT + "a", "newer")
    site.write(ROOT + "new", "new")
    until(lambda: site.status("c")["state"] == "idle", "c has the changes")
    assert site.stop() == 0
    whole = tree(site.path("c"))
    os.rename(site.path("away"), site.path("b"))
    lose_primary(site)
    os.rename(site.path("c"), site.path("away"))
    done = site.run("recover", "--from", "b")
    assert done.returncode == 1
    has(done.stdout.decode(), "'c' was not seen", "missing (1)", "older (1)")
    os.rename(site.path("away"), site.path("c"))
    site.start()
    until(lambda: "knarr recover --from c" in site.knarr("status"), "c is not taken for an older one")
    assert site.stop() == 0
    assert tree(site.path("c")) == whole
    has(site.knarr("recover", "--from", "c"), "recovered 2 files")
    assert tree(site.path("data/viking")) == whole
    serves_again(site, "b", "c")


def test_files_that_the_backup_excludes_come_from_another_backup(site):
    site.configure([backup("b", site.path("b"), excludes=[extensions("zip")]), backup("c", site.path("c"))])
    fill(site)
    site.start()
    site.write(ROOT + "d/a.zip", "zip")
    site.in_sync()
    assert site.stop() == 0
    whole = tree(site.path("c"))
    lose_primary(site)
    has(site.knarr("recover", "--from", "b"), "recovered 4 files")
    assert tree(site.path("data/viking")) == whole


def test_a_bucket_brings_the_files_back(site):
    with Ceph() as service:
        site.configure([store(service), backup("c", site.path("c"))])
        fill(site)
        whole, details = tree(site.path("c")), metadata(site.path("c"))
        lose_primary(site)
        has(site.knarr("recover", "--from", "store"), "recovered 3 files, 5.0 MiB, from 'store'")
        assert tree(site.path("data/viking")) == whole
        assert metadata(site.path("data/viking")) == details
        serves_again(site, "c")
        comes_back(site, "store")


@pytest.mark.slow
def test_the_new_primary_may_be_a_bucket(site):
    two(site)
    fill(site)
    lose_primary(site, catalog=True)
    with Ceph() as service:
        site.primary = {key: store(service)[key] for key in ("backend", "s3")}
        two(site)
        has(site.knarr("recover"), "recovered 3 files")
        has(site.knarr("recover"), "recovered 0 files")
        site.start()
        assert site.knarr("read", ROOT + "a") == SECRET
        site.in_sync()
        site.knarr("verify", "--content")
        assert site.stop() == 0


@pytest.mark.slow
def test_a_worker_brings_the_files_back(site):
    site.configure([FAR, backup("c", site.path("c"))])
    worker = Worker(site)
    fill(site)
    lose_primary(site)
    has(site.knarr("recover", "--from", "far"), "recovered 3 files, 5.0 MiB, from 'far'")
    assert tree(site.path("data/viking")) == tree(site.path("c"))
    serves_again(site, "c", "far")
    comes_back(site, "far")
    assert worker.stop() == 0


def test_a_worker_brings_the_files_back_after_a_client_wrote_to_a_new_empty_workspace(site):
    """The server starts on an empty workspace, because the worker connects later; and a client writes."""
    site.configure([FAR])
    worker = Worker(site)
    fill(site)
    whole = tree(site.path("far"))
    shutil.rmtree(site.path("data"))
    site.start()
    until(lambda: "belongs to the workspace at" in site.status("far")["reason"], "the backup is down")
    site.write(ROOT + "since", "new")
    assert site.stop() == 0
    assert tree(site.path("far")) == whole
    has(site.knarr("recover", code=1), "knarr recover --from far")
    has(site.knarr("recover", "--from", "far"), "recovered 3 files")
    site.knarr("backup", "accept", "far")
    assert tree(site.path("data/viking")) == {**whole, b"default/resources/since": b"new"}
    serves_again(site, "far")
    assert worker.stop() == 0


@pytest.mark.slow
def test_a_version_that_was_set_aside_comes_back_from_a_bucket(site):
    with Ceph() as service:
        site.configure([store(service)])
        newer_is_set_aside(site, "store")
        assert site.stop() == 0


def test_a_version_that_was_set_aside_comes_back_from_a_worker(site):
    site.configure([FAR])
    worker = Worker(site)
    newer_is_set_aside(site, "far")
    assert site.stop() == 0
    assert worker.stop() == 0


@pytest.mark.slow
def test_an_encrypted_primary_is_restored_from_an_encrypted_or_a_plain_backup(site):
    """Files from a plain backup are encrypted, too. Without the key, the recovery changes nothing."""
    encrypt(site)
    fill(site)
    for name in "sealed", "plain":
        lose_primary(site)
        has(site.knarr("recover", "--from", name), "recovered 3 files, 5.0 MiB, from '%s'" % name)
        finds_nothing(site, "data/viking", what=SECRET)
        site.start()
        site.in_sync()
        assert site.knarr("read", ROOT + "a") == SECRET
        assert site.stop() == 0
        comes_back(site, name)
    site.start()
    os.rename(site.path("keys"), site.path("lost"))
    has(site.knarr("drill", code=1), "key (1)")
    assert site.stop() == 0
    lose_primary(site)
    has(site.refused("recover", "--from", "sealed"), "master.key is missing")
    assert not os.path.exists(site.path("keys"))
    shutil.copytree(site.path("lost"), site.path("keys"))
    replace(site.path("keys/master.key"), "ab" * 32)
    os.chmod(site.path("keys/master.key"), 0o600)
    has(site.refused("drill"), "encrypted with another root key", "no file is signed with your root key")


@pytest.mark.slow
def test_redirected_files_are_there_as_before(site):
    """A redirected file stays on its backups, and clients see it as before."""
    redirecting(site, ZIP)
    site.write(ROOT + "a", "aa")
    site.write(ROOT + "d/b.zip", "bbb")
    await_released(site, "d/b.zip")
    assert site.stop() == 0
    for name, catalog in ("one", False), ("rest", False), ("one", True), ("rest", True):
        lose_primary(site, catalog=catalog)
        has(site.knarr("recover", "--from", name), "recovered 1 file, 2 B")
        assert files_in(site.path("data/viking")) == ["default/resources/a"]
        site.start()
        site.in_sync()
        clients_see(site, **{"a": "aa", "d/b.zip": "bbb"})
        assert site.stop() == 0
