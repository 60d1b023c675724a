"""A backup with "keep_days" keeps removed and replaced files, and `knarr restore --at` brings them back."""

import glob
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import time

import pytest

from services import free_ports
from support import (AT_WORKERS, ROOT, LeftOut, backup, clocks, content_of, flaky, has, manifest, needs_no_worker, needs_root, replace,
                     tree, until, without_checksums)
from support.damage import rot
from support.disks import Mounted
from support.encryption import configure as encrypt
from support.redirects import extensions, over_size, rule
from support.terminal import Terminal
from support.versions import (LARGE, browse_the_past, changes, deleted, files, history, keeping, moment, now, round_trip,
                              swap_disks, versions)
from support.workers import FAR, Server, Worker


def test_versions_has_headings_on_a_terminal_and_ls_deleted_points_to_r(site):
    site.configure([backup("b", site.path("b"), keep_days=1)])
    site.start()
    site.write("d/e/a", "1", "--wait")
    site.knarr("rm", "d/e/a", "--wait")
    has(Terminal(site, ["knarr", "versions", "d/e/a"]).end()[1], "TIME ", " BYTES  BACKUPS")
    assert "TIME" not in site.knarr("versions", "d/e/a")
    has(site.run("ls", "--deleted", "d").stderr.decode(), "add -r")
    assert site.run("ls", "--deleted", "-r", "d").stderr == b""


def test_files_come_back_from_a_disk_and_the_versions_disturb_no_other_command(site):
    if os.geteuid() == 0:
        site.run_as_nobody()
    site.configure([keeping(site)])
    site.start()
    round_trip(site)
    browse_the_past(site)
    kept = site.path("b/.knarr-prior", hashlib.sha256(b"precious").hexdigest())
    assert content_of(kept) == b"precious"
    assert os.stat(site.path("b/.knarr-prior")).st_mode & 0o777 == 0o700
    assert site.stop() == 0
    site.start()
    site.knarr("backup", "accept", "b")
    site.in_sync()
    assert site.status("b")["unknown"] == 0
    site.knarr("verify", "--content")
    site.knarr("backup", "prune", "b", "--yes")
    assert site.stop() == 0
    if not AT_WORKERS:  # root's socket is closed to the worker
        assert ".knarr-prior" not in site.knarr("doctor")
    assert content_of(kept) == b"precious"


def test_versions_of_encrypted_files_are_encrypted_and_come_back(site):
    encrypt(site, keeping(site))
    site.start()
    round_trip(site)
    browse_the_past(site, envelope=100, shares_content=not AT_WORKERS)  # a worker cannot verify the hashes
    kept = glob.glob(site.path("b/.knarr-prior/*"))
    assert kept and not any(b"precious" in content_of(path) for path in kept)


def test_a_worker_keeps_versions(site):
    site.configure([FAR])
    site.start()
    worker = Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    round_trip(site, "far")
    browse_the_past(site, "far")
    has(site.refused("backup", "prune", "far", "--versions-before", "0s", "--yes"), "knarr-worker --config /etc/knarr/far.conf --versions-before")
    for more, words, left in ([], "all versions: up to", 4), (["--yes"], "bytes of versions", 1):
        has(site.knarr("--config", worker.conf, "--versions-before", "0s", *more, name="knarr-worker"), words)
        assert len(versions(site, "seen/a")) == left


def test_a_worker_finds_each_prune_although_the_clock_of_its_disk_is_behind(site):
    """An order that follows at once leaves the time of the directory as it is."""
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    site.configure([FAR])
    site.start()
    worker = Worker(site, environment=clocks.fake_clock_environment(site, "+1h"), backup=backup("far", site.path("far"), keep_days=7))
    site.write("a", "1", "--wait")
    for _ in range(3):
        site.knarr("--config", worker.conf, "--versions-before", "1d", "--yes", name="knarr-worker")


def test_the_status_admits_that_it_guesses_the_file_of_a_worker(site):
    site.configure([FAR])
    site.start()
    worker = Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    site.write("a", "a", "--wait")
    worker.stop()
    Worker(site, backup=backup("far", site.path("far"), keep_days=2))
    until(lambda: "--versions-before 2d\n      (if its configuration is elsewhere" in site.knarr("status"), "the advice")


def test_a_prune_does_not_guess_whether_m_means_minutes_or_months(site):
    needs_no_worker("the story has a disk and a worker of its own")
    site.configure([keeping(site), FAR])
    site.start()
    worker = Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    site.write("a", "1", "--wait", "--timeout", "2min")
    site.write("a", "2", "--wait", "--timeout", "2m")
    for program, *words in ("knarr", "backup", "prune", "b"), ("knarr-worker", "--config", worker.conf):
        for age in "0m", "6M", "1y6m":
            done = site.run(*words, "--versions-before", age, "--yes", name=program)
            assert done.returncode == 2
            has(done.stderr.decode(), "'%s' could mean minutes or months" % age, "6min or 6mo")
        for age in "6min", "6mo":
            has(site.knarr(*words, "--versions-before", age, "--yes", name=program), "removed up to 0 ")
    for age in "6m", "6min", "6mo":
        site.knarr("versions", "a", "--since", age)


def test_a_server_cannot_remove_a_workers_versions(site):
    """The server sends the message with which it prunes its own disks, and then a MKDIR."""
    kept = site.path("far/.knarr-prior", hashlib.sha256(b"1").hexdigest())
    os.makedirs(os.path.dirname(kept))
    replace(kept, "1")
    with Server(site) as server:
        Worker(site, server.endpoint, backup=backup("far", site.path("far"), keep_days=7))
        peer = server.await_greeting()
        server.admit(peer, 7)
        for number, kind in (1, 11), (2, 1):
            server.order(peer, 7, number, "ACCESS", 0, 1, "far", 1, kind, "/.knarr-doctor7", "", 0, 0, 0, 0, 0, b"", 0, "", time.time_ns(), 1)
        until(lambda: os.path.isdir(site.path("far/.knarr-doctor7")), "the worker has handled both messages")
    assert content_of(kept) == b"1"


def test_a_disk_without_hard_links_keeps_versions(site):
    needs_root()
    site.disk("exfat", site.path("disk"))
    site.configure([backup("b", site.path("disk/b"), keep_days=7)])
    site.start()
    round_trip(site)
    browse_the_past(site)
    site.knarr("verify", "--content")
    if not AT_WORKERS:
        site.knarr("backup", "prune", "b", "--versions-before", "0s", "--yes")
        assert os.listdir(site.path("disk/b/.knarr-prior")) == []


def test_a_redirected_file_comes_back(site):
    site.configure([keeping(site)], agfs={"redirects": [rule(extensions("zip"), "b")]})
    site.start()
    site.write(ROOT + "a.zip", "only on the backup")
    until(lambda: not site.on_primary(), "the file has left the primary")
    before = moment(site)
    site.knarr("rm", ROOT + "a.zip", "--wait")
    site.knarr("verify")  # a scan waits for the review of redirected content
    assert changes(site, ".", "--since", before) == [("a.zip", "removed")]
    site.knarr("restore", "--all", "--from", "b", "--at", deleted(site, ".")["a.zip"])
    assert deleted(site, ".") == {}
    assert site.knarr("read", ROOT + "a.zip") == "only on the backup"


def test_overwrite_sets_aside_a_version_that_no_backup_keeps(site):
    site.configure([keeping(site, excludes=[over_size(1)])])
    site.start()
    site.write(ROOT + "a", "small")
    before = moment(site)
    site.knarr("put", "-", ROOT + "a", stdin=LARGE)
    site.in_sync()
    assert site.run("cat", "a", "--at", now(), check=True).stdout == LARGE
    said = site.knarr("restore", "--all", "--from", "b", "--at", before, "--overwrite")
    assert files(site) == {"a": b"small"}
    assert content_of(site.path("data/viking") + said.split("set it aside as ")[1].split()[0]) == LARGE


def test_a_full_disk_gives_up_no_version(site):
    with Mounted(site, "b", 1 << 20) as disk:
        site.configure([keeping(site)], knarr={"quarantine_ms": 200})
        site.start()
        site.write(ROOT + "a", "first")
        before = moment(site)
        disk.fill()
        site.write(ROOT + "a", "second")
        until(lambda: "space" in site.knarr("status"), "the status names the full disk")
        disk.empty()
        site.in_sync()
        site.knarr("restore", "--all", "--from", "b", "--at", before, "--overwrite")
        assert files(site) == {"a": b"first"}


def test_wrong_settings_and_wrong_times_are_refused(site):
    needs_no_worker("these settings are the server's")
    for item, words in (({**FAR, "keep_days": 1}, "worker's configuration"),
                        ({"name": "m", "backend": "memory", "keep_days": 1}, "cannot keep versions"),
                        (keeping(site, operations=[{"operation": "read", "priority": 1}]), "'write'")):
        site.configure([item])
        has(site.run(name="knarrd").stderr.decode(), "keep_days", words)
    site.configure([keeping(site), backup("c", site.path("c"))])
    site.start()
    site.write(ROOT + "a", "first", "--wait")
    site.write(ROOT + "a", "second", "--wait")
    until(lambda: not glob.glob(site.path("c/.knarr-prior/*")), "only b keeps the first version")
    has(site.refused("restore", "--all", "--from", "c", "--at", "0s"), "keeps no versions")
    has(site.refused("restore", "--from", "d", "a", "--at", "0s"), "no backup 'd'")
    has(site.refused("restore", "--all", "--from", "b", "--at", "3d"), "no complete history")
    has(site.refused("restore", "--all", "--from", "b", "--at", "2020-01-01 10:02"), "no complete history")
    has(site.refused("restore", "--all", "--from", "b", "--at", "2199-01-01", code=2), "future")
    has(site.refused("restore", "--all", "--from", "b", "--at", "1h", "--missing", code=2), "--missing")
    for wrong in ("soon", "5", "-1h", "2026-02-30", "2026-01-01 25:00", "2026-01-01 10", "2026-01-01-10:02", "99999999999999999999d"):
        has(site.refused("restore", "--all", "--from", "b", "--at", wrong, code=2), "is not a time")


def test_a_damaged_version_is_refused_or_comes_from_another_backup(site):
    """Only the hash shows this damage: of the present copy, of a kept version, and of the start of a log."""
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    contents = {"present": b"good", "removed": LARGE * 9, "log": LARGE}
    for path in contents:
        site.knarr("put", "-", path, stdin=contents[path])
    before = moment(site)
    site.write("log", "more", "--append", "--wait")
    for path in contents:
        rot(without_checksums(site.path("b/default/resources", path)))
    site.knarr("rm", "removed", "--wait")
    for path in contents:
        has(site.refused("get", path, site.path("got"), "--at", before, "--from", "b"), "is damaged")
        assert not os.path.exists(site.path("got"))
        read = site.run("cat", path, "--at", before)
        assert (read.returncode, read.stdout) == (0, contents[path]), path
    has(site.refused("restore", "--from", "b", "removed", "--at", before), "is damaged")
    assert site.run("restore", "removed", "--at", before).returncode == 0
    assert files(site)["removed"] == contents["removed"]
    site.in_sync()
    site.run("verify", "--content", "--repair")
    site.in_sync()
    for path in "present", "log":
        assert site.run("cat", path, "--at", before, "--from", "b").stdout == contents[path], path


def test_the_version_before_an_append_takes_no_space(site):
    site.configure([keeping(site)])
    site.start()
    site.knarr("put", "-", "log", "--wait", stdin=LARGE)
    inode = os.stat(site.path("b/default/resources/log")).st_ino
    for line in "ab":
        site.write("log", line, "--append", "--wait")
    assert (os.stat(site.path("b/default/resources/log")).st_ino, site.status("b")["versions_bytes"]) == (inode, 0)
    grown = [LARGE + b"ab", LARGE + b"a", LARGE]
    assert history(site, "log") == grown
    site.knarr("mv", "log", "log.1", "--wait")
    site.write("log.1", "c", "--append", "--wait")
    site.write("log", "new", "--wait")
    assert history(site, "log") == [b"new", None] + grown
    assert history(site, "log.1") == [LARGE + b"abc", LARGE + b"ab"]


def test_without_from_all_backups_answer_together(site):
    site.configure([backup("a", site.path("a")), keeping(site, excludes=[extensions("zip")]),
                    backup("c", site.path("c"), keep_days=7)])
    site.start()
    site.write("a.zip", "zipped", "--wait")
    site.write("b", "1", "--wait")
    before = now()
    assert site.knarr("ls", ".", "--at", before).split() == ["a.zip", "b"]
    site.knarr("rm", "a.zip", "--wait")
    for words in (("cat", "a.zip"), ("get", "-r", ".", "out"), ("restore", "--all")):
        has(site.refused(*words, "--at", before, "--from", "b"), "no backup has this version of /default/resources/a.zip")
        assert site.run(*words, "--at", before).returncode == 0
    has(site.refused("ls", ".", "--at", before, "--from", "a"), "keeps no versions")
    site.knarr("backup", "pause", "c")
    for content in "23":
        site.write("b", content)
        until(lambda: site.status("b")["state"] == "idle", "b has the version")
    site.knarr("backup", "resume", "c")
    site.in_sync()
    assert history(site, "b") == [b"3", b"2", b"1"]
    site.configure([backup("new", site.path("new"), keep_days=7, history=False)])
    site.knarr("config", "reload")
    site.write("late", "1", "--wait")
    before = moment(site)
    site.knarr("rm", "b", "late", "--wait")
    has(site.refused("restore", "--all", "--at", before), ROOT + "b is not restored")
    assert sorted(files(site)) == ["a.zip", "late"]


def test_files_that_do_not_come_back_are_named(site):
    site.configure([keeping(site)])
    site.start()
    for path in "d/lost", "d/good", "e/blocked":
        site.write(path, path)
    before = moment(site)
    site.knarr("rm", "-r", "e")
    site.write("e", "a file", "--wait")
    has(site.refused("restore", "e", "--at", before), ROOT + "e/blocked is not restored")
    os.rename(site.path("b/default/resources/d/lost"), site.path("b/default/resources/d/foreign"))
    site.knarr("verify", code=1)
    assert site.knarr("ls", "d", "--at", before).split() == ["good", "lost"]
    has(site.refused("cat", "d/lost", "--at", before, "--from", "b"), "no backup has this version")
    assert site.knarr("cat", "d/lost", "--at", before) == "d/lost"
    assert site.knarr("ls", "e", "--at", before) == "blocked\n"
    has(site.refused("ls", "viking://wrong/e", "--at", before), "knarr: Invalid URI")


def lost_before_the_change(site):
    """No scan sees the loss, and after the change nothing is missing."""
    site.start()
    empty = moment(site)
    lost = "d/removed", "d/replaced", "d/target", "d/moved", "d/sub/file"
    for path in *lost, "d/good", "d/source":
        site.knarr("put", "-", path, stdin=path.encode() + LARGE * (path in ("d/source", "d/removed")))
    before = moment(site)
    for path in lost:
        os.remove(site.path("b/default/resources", path))
    os.rmdir(site.path("b/default/resources/d/sub"))
    site.write("d/replaced", "later", "--wait")
    site.knarr("mv", "d/source", "d/target", "--wait")
    site.knarr("mv", "d/moved", "d/new", "--wait")
    site.knarr("rm", "-r", "d", "--wait")
    has(site.refused("restore", "--all", "--at", empty), "no backup has")
    for words in ("get", "-r", "d", site.path("got")), ("restore", "--all"):
        done = site.run(*words, "--at", before)
        assert done.returncode == 1
        has(done.stderr.decode(), *("no backup has this version of /default/resources/" + path for path in lost if path != "d/moved"))
    assert sorted(files(site)) == ["d/good", "d/moved", "d/source"]  # the rename has brought that content again
    site.in_sync()
    site.knarr("verify", "--content")


def test_a_copy_that_was_lost_before_its_file_changed_is_named(site):
    site.configure([keeping(site)])
    lost_before_the_change(site)


def test_an_encrypted_copy_that_was_lost_before_its_file_changed_is_named(site):
    encrypt(site, keeping(site))
    lost_before_the_change(site)


def test_a_lost_log_does_not_hide_its_directory(site):
    site.configure([keeping(site)])
    site.start()
    for path in "d/log", "d/other":
        site.knarr("put", "-", path, stdin=path.encode() + LARGE)
    before = moment(site)
    site.write("d/log", "more", "--append", "--wait")
    os.remove(site.path("b/default/resources/d/log"))
    done = site.run("get", "-r", ".", site.path("got"), "--at", before)
    has(done.stderr.decode(), "no backup has this version of /default/resources/d/log")
    assert (done.returncode, os.listdir(site.path("got/d"))) == (1, ["other"])


def test_overwrite_leaves_a_version_that_a_client_writes_meanwhile(site):
    def is_staged():
        return subprocess.run(["find", site.path("data/viking"), "-size", "+1M"], capture_output=True).stdout

    site.configure([keeping(site)])
    site.start()
    site.knarr("put", "-", "a", stdin=LARGE * 32)
    before = moment(site)
    site.write("a", "second", "--wait")
    until(lambda: not is_staged(), "the first version is gone")
    client = site.start_client("restore", "a", "--at", before, "--overwrite")
    while client.poll() is None and not is_staged():
        pass
    client.send_signal(signal.SIGSTOP)
    site.write("a", "third")
    client.send_signal(signal.SIGCONT)
    client.communicate()
    assert files(site) == {"a": b"third"}


def test_files_come_back_after_an_attack_that_keeps_their_sizes_and_times(site):
    """The attacker keeps size and time of a file, and renames another file."""
    site.configure([keeping(site)])
    site.start()
    os.mkdir(site.path("in"))
    for content in "good", "evil":
        before = moment(site)
        for name in "12":
            replace(site.path("in", name), content)
            os.utime(site.path("in", name), ns=(1577836800123456789,) * 2)
        site.knarr("put", "-r", site.path("in"), "d")
    site.knarr("mv", "d/2", "d/2.locked")
    site.in_sync()
    assert site.run("get", "-r", "d", site.path("in"), "--at", before).returncode == 0
    assert tree(site.path("in")) == {b"1": b"good", b"2": b"good"}
    assert site.run("restore", "--all", "--at", before, "--overwrite").returncode == 0
    assert files(site) == {"d/1": b"good", "d/2": b"good", "d/2.locked": b"evil"}


def test_a_backup_that_was_away_says_so_and_another_backup_fills_the_gap(site):
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    site.write("d/old", "old")
    first = moment(site)
    site.knarr("backup", "pause", "b")
    for path in "d/changed", "d/removed":
        site.write(path, path)
    site.knarr("wait", "--on", "c")
    second = now()
    site.write("d/changed", "junk")
    site.knarr("rm", "d/removed", "d/old")
    assert site.knarr("cat", "d/old", "--at", first, "--from", "b") == "old"
    has(site.refused("ls", "d", "--at", second, "--from", "b"), "no backup reaches", "'b' has not caught up")
    site.knarr("backup", "resume", "b")
    site.in_sync()
    assert site.knarr("ls", "d", "--at", first, "--from", "b") == "old\n"
    has(site.refused("ls", "d", "--at", second, "--from", "b"), "d/changed may have had", "d/removed may have had")
    whole = site.run("ls", "d", "--at", second, "--from", "b", "--consistent", check=True)
    assert whole.stdout == b"old\n" and re.search(rb"the recovery point is from [-\d]+ [:\d]+\n", whole.stderr)
    site.knarr("restore", "--all", "--at", second, "--overwrite")
    assert files(site) == {"d/old": b"old", "d/changed": b"d/changed", "d/removed": b"d/removed"}


def test_empty_directories_and_modes_come_back(site):
    """The names with '-' sort between a directory and its files."""
    def modes(top):
        return {name: os.stat(os.path.join(top.encode(), name)).st_mode for name in tree(top)}

    if os.geteuid() == 0:
        site.run_as_nobody()
    site.configure([keeping(site)])
    site.start()
    for name in "refs/tags", "refs-old", "private", "fixed":
        os.makedirs(site.path("in", name))
    for name in "private/key", "fixed/pack", "refs-1":
        replace(site.path("in", name), name)
    for name, mode in ("private", 0o700), ("fixed/pack", 0o444), ("fixed", 0o750):
        os.chmod(site.path("in", name), mode)
    site.knarr("put", "-r", site.path("in"), "d")
    site.write("s3://photos/a/b", "object")
    site.write("viking://user/ann/a", "own")
    before = moment(site)
    site.knarr("rm", "-r", "d", "s3://photos", "viking://user/ann")
    site.run("get", "-r", "d", site.path("out"), "--at", before, check=True)
    site.knarr("restore", "d/private/key", "--at", before)
    has(site.knarr("restore", "--all", "--at", before), "restored 4 files")
    for top in "out", "data/viking/default/resources/d":
        assert modes(site.path(top)) == modes(site.path("in"))


def test_a_listing_of_many_pages_has_each_path_once(site):
    """Each backup ends its pages at other paths."""
    site.configure([backup("a", site.path("a")), keeping(site)])
    site.start()
    os.mkdir(site.path("in"))
    names = ["%04d" % number for number in range(1100)]
    for name in names:
        replace(site.path("in", name), "")
    site.knarr("put", "-r", site.path("in"), "d")
    before = moment(site)
    site.knarr("rm", *("d/" + name for name in names[::40]))
    assert site.knarr("ls", "d", "--at", before).split() == names
    assert site.knarr("ls", ".", "--at", before).split() == ["d/"]


def test_a_list_of_many_versions_has_each_version_once(site):
    """The long name fills a page with fewer versions."""
    name = "/".join(["x" * 200] * 12)
    site.configure([keeping(site), backup("c", site.path("c"), keep_days=7)])
    site.start()
    for size in range(40):
        site.write(name, "a" * size, "--wait")
    assert [(v["size"], v["backup"]) for v in versions(site, name)] == [(size, "b, c") for size in reversed(range(40))]


def test_a_read_only_disk_gives_its_versions(site):
    needs_no_worker("a running worker prevents the remount")
    with Mounted(site, "b", 8 << 20):
        site.configure([keeping(site)])
        site.start()
        site.write("a", "1")
        before = moment(site)
        site.knarr("rm", "a", "--wait")
        assert site.stop() == 0
        subprocess.run(["mount", "-o", "remount,ro", site.path("b")], check=True)
        site.start()
        site.knarr("restore", "--all", "--at", before)
        assert files(site) == {"a": b"1"}


def test_versions_stay_readable_after_encryption_and_a_new_key(site):
    site.configure([keeping(site)])
    site.start()
    for content in "plain", "first key":
        site.write("a", content, "--wait")
    assert site.stop() == 0
    encrypt(site, keeping(site), knarr={"legacy_plaintext": "allow"})
    site.start()
    site.knarr("config", "apply", "--wait")
    site.write("a", "both keys", "--wait")
    site.run("key", "rotate", "--key-only", check=True)
    assert site.stop() == 0
    site.start()
    site.knarr("config", "apply", "--wait")
    site.knarr("rm", "a", "--wait")
    assert history(site, "a") == [None, b"both keys", b"first key", b"plain"]


def test_a_full_disk_names_the_command_that_frees_the_oldest_versions(site):
    needs_no_worker("the server prunes")
    with Mounted(site, "b", 1 << 20) as disk:
        site.configure([keeping(site)], knarr={"quarantine_ms": 200})
        site.start()
        site.knarr("put", "-", "a", stdin=LARGE[:300000])
        first = moment(site)
        site.write("a", "second")
        second = moment(site)
        site.write("a", "third", "--wait")
        assert site.stop() == 0
        site.start()
        until(lambda: site.status("b")["versions_bytes"] == 300006, "the versions are counted")
        has(site.knarr("status"), "KiB of versions, kept for 7 days")
        disk.fill()
        site.knarr("put", "-", "a", stdin=LARGE[:100000])
        until(lambda: "knarr backup prune b --versions-before 0s" in site.knarr("status"), "the remedy is named")
        assert json.loads(site.knarr("backup", "prune", "b", "--versions-before", second, "--json")) == {"bytes": 300000, "removed": False}
        assert site.run("cat", "a", "--at", first).stdout == LARGE[:300000]
        site.knarr("backup", "prune", "b", "--versions-before", second, "--yes")
        until(lambda: site.status("b")["state"] == "idle", "the backup has space")
        has(site.refused("cat", "a", "--at", first), "no backup has this version")  # the row stays until its next review
        has(site.knarr("versions", "a"), "300000  no backup has the content")
        assert history(site, "a") == [LARGE[:100000], b"third", b"second", b""]
        until(lambda: site.status("b")["versions_bytes"] == 11, "the rest is counted")


def test_a_prune_that_the_manifest_had_no_room_for_leaves_no_damage_after_a_crash(site):
    """A second, narrower prune changes nothing about that. A version that no prune covered must still be missed."""
    def priors():
        return {content_of(path): path for path in glob.glob(site.path("b/.knarr-prior/*"))}

    needs_no_worker("the server prunes")
    site.configure([keeping(site)])
    site.start()
    earlier = moment(site)
    for content in "first", "second":
        site.write("a", content, "--wait")
    between = moment(site)
    site.write("a", "third", "--wait")
    assert site.stop() == 0
    site.server_environment = {"KNARR_FAULT": "call=write path=.knarr-manifest/ do=ENOSPC"}
    site.start()
    until(lambda: site.run("backup", "prune", "b", "--versions-before", between, "--yes").returncode == 0, "the prune")
    assert list(priors()) == [b"second"]
    site.knarr("backup", "prune", "b", "--versions-before", earlier, "--yes")
    site.knarr("backup", "prune", "b", ROOT + "other", "--versions-before", "0s", "--yes")
    site.stop(signal.SIGKILL)
    site.server_environment = {}
    site.start()
    site.in_sync()
    site.knarr("verify")
    os.remove(priors()[b"second"])
    site.knarr("verify", code=1)


def test_a_prune_of_a_path_frees_only_its_content_and_only_a_prune_shortens_the_term(site):
    def largest():
        return [(file["uri"][len(ROOT):], file["bytes"]) for file in site.status("b")["largest_versions"]]

    needs_no_worker("the server prunes")
    site.configure([keeping(site)])
    site.start()
    contents = {"d/busy": "1234", "d/twin": "12", "d-twin": "12", "other": "123"}
    for path in contents:
        site.write(path, contents[path])
    before = moment(site)
    for path in contents:
        site.knarr("rm", path, "--wait")
    assert largest()[:2] == [("d/busy", 4), ("other", 3)]
    assert "d/busy" not in site.knarr("status")
    site.refused("backup", "prune", "b", "d", "--yes", code=2)
    assert json.loads(site.knarr("backup", "prune", "b", "d", "--versions-before", "0s", "--yes", "--json"))["bytes"] == 4
    assert site.stop() == 0
    site.configure([backup("b", site.path("b"), keep_days=2)])
    site.start()
    until(lambda: largest()[:1] == [("other", 3)], "the place is open")
    has(site.knarr("status"), "kept for 7 days", "knarr backup prune b --versions-before 2d\n")
    for age, term in ("3d", 7), ("2d", 2):
        site.knarr("backup", "prune", "b", "--versions-before", age, "--yes")
        assert site.status("b")["keep_days"] == term
    has(site.run("restore", "--all", "--at", before).stderr.decode(), "no backup has this version of /default/resources/d/busy")
    assert sorted(files(site)) == ["d-twin", "d/twin", "other"]


def test_a_pruned_time_is_refused_and_a_prune_can_end_the_versions(site):
    needs_no_worker("the server prunes")
    site.configure([keeping(site)])
    site.start()
    for path in "gone", "stays":
        site.write(path, path)
    before = moment(site)
    site.knarr("rm", "gone")
    after = moment(site)
    site.knarr("backup", "prune", "b", "--versions-before", after, "--yes")
    for more in [], ["--consistent"]:
        site.knarr("ls", ".", "--at", before, *more, code=1)
    assert site.knarr("ls", ".", "--at", after) == "stays\n"
    site.configure([backup("b", site.path("b"))])
    site.knarr("config", "reload")
    site.write("stays", "second", "--wait")
    has(site.knarr("status"), "--versions-before 0d\n")
    site.knarr("backup", "prune", "b", "--versions-before", "0d", "--yes")
    site.write("stays", "third", "--wait")
    assert site.status("b")["keep_days"] == 0
    until(lambda: not os.listdir(site.path("b/.knarr-prior")), "no version remains")


def test_a_damaged_version_is_repaired_or_is_given_up_alone(site):
    """One version is right only on the primary, one in another copy, and one nowhere."""
    def prior(content):
        return site.path("b/.knarr-prior", hashlib.sha256(content).hexdigest())

    site.configure([keeping(site)])
    site.start()
    contents = {"old": LARGE, "new": LARGE, "gone": LARGE[1:], "twin": LARGE[1:], "only": b"only", "good": b"good"}
    for path in contents:
        site.knarr("put", "-", path, stdin=contents[path])
    before = moment(site)
    site.knarr("rm", "old", "gone", "only", "good", "--wait")
    site.knarr("verify", "--content")
    rot(prior(LARGE))
    rot(site.path("b/default/resources/new"), -1)
    rot(prior(b"only"))
    rot(prior(LARGE[1:]))
    has(site.knarr("verify", "--content", code=1), "3 files damaged among the kept versions")
    has(site.knarr("verify", "--repair", code=1), "1 file damaged among the kept versions", "knarr backup prune b")
    site.knarr("backup", "prune", "b", "--yes")
    site.knarr("verify", "--content")
    assert all(content_of(prior(contents[path])) == contents[path] for path in ("old", "gone", "good"))
    has(site.refused("cat", "only", "--at", before), "no backup has this version")


def test_a_damaged_version_is_repaired_from_another_backup(site):
    """The first other backup of each form has a damaged version, too."""
    encrypt(site, *(backup(name, site.path(name), keep_days=7, encryption={"enabled": name < "d"}) for name in "abcdef"))
    site.start()
    site.knarr("put", "-", "file", stdin=LARGE)
    before = moment(site)
    site.knarr("rm", "file", "--wait")
    for name in "abde":
        rot(without_checksums(*glob.glob(site.path(name, ".knarr-prior/*"))), -1)
    site.knarr("verify", "--content", code=1)
    site.knarr("verify", "--repair")
    site.knarr("verify", "--content")
    assert all(site.run("cat", "file", "--at", before, "--from", name).stdout == LARGE for name in "abde")


@pytest.mark.parametrize("is_equal", [True, False], ids=["equal", "different"])
def test_a_version_with_the_encrypted_bytes_of_another_file_is_repaired_if_their_content_is_equal(site, is_equal):
    """A crash can leave the bytes of an equal file there, if that file was removed just after the version had expired."""
    encrypt(site, keeping(site))
    site.start()
    site.write("file", "content")
    site.write("other", "content" if is_equal else "CONTENT")
    before = moment(site)
    site.knarr("rm", "file", "--wait")
    [prior], other = glob.glob(site.path("b/.knarr-prior/*")), site.path("b/default/resources/other")
    assert content_of(prior) != content_of(other)
    shutil.copyfile(other, prior)
    site.write("other", "new", "--wait")
    site.run("verify", "--content")
    site.knarr("verify", "--repair", code=0 if is_equal else 1)
    site.knarr("verify", "--content", code=0 if is_equal else 1)
    assert site.run("cat", "file", "--at", before).stdout == (b"content" if is_equal else b"")


@pytest.mark.slow
@pytest.mark.parametrize("rots", [True, False], ids=["rotten", "encrypted again"])
def test_a_copy_that_changes_while_its_successor_fails_is_damaged_only_if_it_does_not_decrypt(site, rots):
    encrypt(site, {**flaky("a", site.path("a"), site.steer("control", "")), "keep_days": 7}, keeping(site))
    site.start()
    site.knarr("put", "-", "file", stdin=LARGE)
    site.knarr("put", "-", "twin", stdin=LARGE)
    before = moment(site)
    copy, other = site.path("a/default/resources/file"), site.path("data/viking/default/resources/twin")
    if rots:
        rot(copy, -1)
    else:
        assert content_of(copy) != content_of(other)
        mtime_ns = os.stat(copy).st_mtime_ns
        shutil.copyfile(other, copy)
        os.utime(copy, ns=(mtime_ns, mtime_ns))
    site.steer("control", "all fail refused permission_denied path=file")
    site.write("file", "new")
    until(lambda: site.status("a")["state"] == "stalled", "the row has failed")
    site.steer("control", "")
    site.knarr("backup", "retry")
    site.in_sync()
    site.knarr("verify", "--content", code=int(rots))
    site.knarr("verify", "--repair")
    assert site.run("cat", "file", "--at", before, "--from", "a").stdout == LARGE


def test_a_version_is_repaired_at_a_worker_between_forms_and_with_a_retired_key(site):
    """Only one backup has the right version. The others are plain, encrypted, or at a worker, and the key is retired."""
    encrypt(site, FAR, *(backup(name, site.path(name), keep_days=7, encryption={"enabled": name == "sealed"})
                         for name in ("plain", "sealed")))
    needs_no_worker("the story has its own worker")
    site.start()
    Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    site.knarr("put", "-", "file", "--wait", stdin=LARGE)
    before = moment(site)
    site.knarr("rm", "file", "--wait")
    site.stop()
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.in_sync()
    audit = site.run("key", "audit").stdout
    for damaged in ("sealed", "far"), ("plain", "far"), ("plain", "sealed"):
        for name in damaged:
            rot(without_checksums(*glob.glob(site.path(name, ".knarr-prior/*"))), -1)
        site.knarr("verify", "--content", code=1)
        site.knarr("verify", "--repair")
        site.knarr("verify", "--content")
        assert all(site.run("cat", "file", "--at", before, "--from", name).stdout == LARGE for name in damaged)
    assert site.run("key", "audit").stdout == audit, "a repaired version keeps its key"


def start_with_keeping_worker(site):
    site.configure([FAR], knarr={"quarantine_ms": 200})
    site.start()
    return Worker(site, backup=backup("far", site.path("far"), keep_days=7))


def test_a_full_worker_frees_versions_for_its_operator(site):
    with Mounted(site, "far", 4 << 20) as disk:
        worker = start_with_keeping_worker(site)
        for content in LARGE, b"second":
            site.knarr("put", "-", "a", "--wait", stdin=content)
        disk.fill()
        site.knarr("put", "-", "a", stdin=LARGE[:100000])
        until(lambda: "knarr-worker --config %s --versions-before" % worker.conf in site.knarr("status"), "the remedy is named")
        site.knarr("--config", worker.conf, "--versions-before", "0s", "--yes", name="knarr-worker")
        until(lambda: site.status("far")["state"] == "idle", "the worker has space")


def test_a_workers_prune_does_not_count_the_version_that_it_has_made_room_for(site):
    """The pending overwrite goes through right after the prune, and leaves a larger version than the prune has freed."""
    def has_saved_version(size):
        return any(path.startswith("/.knarr-prior/") and item.get("stored_size") == size
                   for path, item in manifest.items_of(site.path("far")).items())

    with Mounted(site, "far", 4 << 20) as disk:
        worker = start_with_keeping_worker(site)
        for content in LARGE[:500000], LARGE:
            site.knarr("put", "-", "a", "--wait", stdin=content)
        until(lambda: has_saved_version(500000), "the manifest has the first version")
        disk.fill()
        site.knarr("put", "-", "a", stdin=LARGE[:100000])
        until(lambda: "--versions-before" in site.knarr("status"), "the remedy is named")
        worker.process.send_signal(signal.SIGSTOP)
        prune = subprocess.Popen([*worker.process.args, "--versions-before", "0s", "--yes"], stdout=subprocess.PIPE)
        site.clients.append(prune)
        until(lambda: os.path.exists(site.path("far/.knarr-prune")), "the command has left its order")
        prune.send_signal(signal.SIGSTOP)
        worker.process.send_signal(signal.SIGCONT)
        until(lambda: has_saved_version(len(LARGE)), "the overwrite has gone through")
        prune.send_signal(signal.SIGCONT)
        assert (prune.stdout.read(), prune.wait()) == (b"removed up to 500000 bytes of versions\n", 0)


def test_a_returning_disk_makes_versions_of_the_files_that_clients_have_removed(site):
    needs_no_worker("the story replaces the directory")
    site.configure([keeping(site)])
    site.start()
    for path in "d/removed", "edited":
        site.write(path, path)
    before = moment(site)
    assert site.stop() == 0
    subprocess.run(["cp", "-a", site.path("b"), site.path("drawer")], check=True)
    replace(site.path("drawer/default/resources/edited"), "by another program")
    site.start()
    site.knarr("rm", "-r", "d", "edited", "--wait")
    assert site.stop() == 0
    site.start()
    swap_disks(site, "newer", "drawer")
    until(lambda: not os.path.exists(site.path("b/default/resources/d")), "the file is a version")
    until(lambda: site.status("b")["unknown"] == 1, "the edited file is held")
    assert [(file["uri"], file["state"]) for file in json.loads(site.knarr("backup", "prune", "b", "--json"))] == \
        [(ROOT + "edited", "unknown")]
    assert site.run("cat", "d/removed", "--at", before).stdout == b"d/removed"


def test_the_key_audit_waits_for_the_disk_that_is_away(site):
    needs_no_worker("the story replaces the directory")
    encrypt(site, keeping(site))
    site.start()
    site.write("a", "1")
    os.mkdir(site.path("second"))
    swap_disks(site, "first", "second")
    site.knarr("backup", "accept", "b")
    site.in_sync()
    site.run("key", "rotate", "--key-only", check=True)
    assert site.stop() == 0
    site.start()
    site.knarr("config", "apply", "--wait")
    has(site.knarr("key", "audit", code=1), "another disk of this backup is away")
    swap_disks(site, "second", "first")
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    site.knarr("key", "audit")


def test_only_root_and_the_servers_user_free_versions_and_the_log_names_the_user(site):
    def prune(user, *more):
        return site.run("backup", "prune", "b", "--versions-before", "0s", *more, user=user, group=65534, extra_groups=[])

    def start(**settings):
        site.configure([keeping(site)], knarr=settings)
        site.start()
        for content in "12":
            site.write("a", content, "--wait")
        moment(site)

    def refuses(done):
        has(done.stderr.decode(), "only root and the")
        assert (done.returncode, len(versions(site, "a")) > 1) == (1, True)

    def frees(done):
        assert (done.returncode, len(versions(site, "a"))) == (0, 1), done.stderr
        assert site.stop() == 0

    needs_root()
    needs_no_worker("the server frees no versions there")
    site.run_as_nobody()
    site.wrapper = ["sh", "-c", 'umask 007; exec "$@"', "sh"]  # as the service
    replace(site.path("worker.conf"), json.dumps({"server": "ipc://" + site.path("none"), "backup": keeping(site)}))
    for user in 0, 65534:
        start()
        has(prune(4001).stdout.decode(), "would free")
        refuses(prune(4001, "--yes"))
        refuses(site.run("--config", "worker.conf", "--versions-before", "0s", "--yes", name="knarr-worker", user=4001, group=65534))
        frees(prune(user, "--yes"))
        has(site.logged().replace('"', ""), "prune_refused backup=b peer=localhost:4001:", "prune_allowed backup=b peer=localhost:%d:" % user)
    assert site.logged().count("versions_freed") == 2

    endpoint = "tcp://127.0.0.1:%d" % free_ports(1)[0]
    start(endpoint=endpoint)
    refuses(prune(4001, "--yes"))
    assert site.stop() == 0
    for name in "server", "laptop":
        site.run("access", "keygen", "keys/" + name, check=True, **site.as_user)
    start(endpoint=endpoint, curve_dir=site.path("keys"))
    refuses(prune(0, "--yes", "--client-key", "keys/laptop", "--server-key", "keys/server"))
    frees(prune(0, "--yes"))
