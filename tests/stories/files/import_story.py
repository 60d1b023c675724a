"""import, put -r and get -r: a directory goes to the server and comes back. Progress on a terminal."""

import fcntl
import json
import mmap
import os
import pty
import re
import select
import shutil
import signal
import stat
import subprocess
import time

import pytest

from support import MIB, TIMEOUT_SECONDS, LeftOut, backup, content_of, files_in, flaky, has, needs_root, tree, until
from support.damage import rot
from support.trees import URI, attributes, make, on, serve
from support.versions import moment

LONG_AGO_NS = 981173106_123456789
ALONE_BYTES = 17 * MIB  # two such files are too much to travel side by side


def test_files_and_directories_keep_their_times_and_modes_there_and_back(site):
    make(site, {"a": b"a", "keys/k": b"k", "closed/deep/large": os.urandom(100_000)})
    os.mkdir(site.path("source/empty"))
    for name, mode in (("a", 0o666), ("keys", 0o700), ("keys/k", 0o400), ("closed", 0o555), ("", 0o750)):
        os.chmod(site.path("source", name), mode)
    for number, name in enumerate([b".", *tree(site.path("source"))]):
        os.utime(site.path("source", os.fsdecode(name)), ns=(0, LONG_AGO_NS + number))
    serve(site)
    assert site.knarr("put", "-r", "source", URI, "--wait") == "3 files: 3 sent, 0 were there\n"
    assert attributes(on(site, "primary")) == attributes(site.path("source"))
    assert attributes(on(site, "b1"), False) == attributes(site.path("source"), False)
    assert site.knarr("get", "-r", URI, "got") == "3 files: 3 fetched, 0 were there\n"
    assert attributes(site.path("got")) == attributes(site.path("source"))
    assert tree(site.path("got")) == tree(site.path("source"))

    os.mkdir(site.path("home"), 0o700)
    site.knarr("get", "-r", URI, "home")
    assert stat.S_IMODE(os.stat(site.path("home")).st_mode) == 0o700, "the mode of an existing top"


def test_a_second_copy_moves_only_the_differences(site):
    make(site, {"d/%d" % i: b"old" for i in range(300)})
    for i in range(300):
        os.utime(site.path("source/d/%d" % i), ns=(0, LONG_AGO_NS))
    serve(site)
    site.knarr("put", "-r", "source", URI, "--wait")
    site.in_sync()
    site.knarr("get", "-r", URI, "got")
    before = site.status()["promised"]
    assert site.knarr("put", "-r", "source", URI) == "300 files: 0 sent, 300 were there\n"
    assert site.status()["promised"] == before, "changes without a difference"

    make(site, {"d/1": b"new", "d/2": b"longer", "d/added": b""})
    os.utime(site.path("source/d/1"), ns=(0, LONG_AGO_NS + 1))
    os.utime(site.path("source/d/2"), ns=(0, LONG_AGO_NS))
    os.chmod(site.path("source/d/3"), 0o600)
    assert site.knarr("put", "-r", "source", URI) == "301 files: 3 sent, 298 were there\n"
    assert site.status()["promised"] - before == 5, "three files, a mode, and the time of the directory"
    assert site.knarr("get", "-r", URI, "got") == "301 files: 3 fetched, 298 were there\n"
    assert tree(site.path("got")) == tree(site.path("source"))
    assert attributes(site.path("got/d")) == attributes(site.path("source/d"))


def test_a_download_over_an_existing_file_keeps_its_owner_and_group(site):
    needs_root()
    names = "small", "large", "link"
    make(site, {"small": b"s", "large": os.urandom(MIB), "new": b"n"})
    os.symlink("small", site.path("source/link"))
    serve(site, backup("b1", site.path("b1"), keep_days=30))
    site.knarr("put", "-r", "source", URI, "--wait")
    at = "--at", moment(site)
    for words in ("-r", URI), ("-r", URI, *at), [URI + "/" + name for name in names]:
        shutil.rmtree(site.path("back"), ignore_errors=True)
        make(site, dict.fromkeys(names, b"damaged"), "back")
        for name in names:
            os.chown(site.path("back", name), 1234, 5678)
        site.knarr("get", *words, "back")
        assert content_of(site.path("back/large")) == content_of(site.path("source/large"))
        assert {(found.st_uid, found.st_gid) for found in (os.lstat(site.path("back", name)) for name in names)} == {(1234, 5678)}


def test_what_root_fetches_back_into_a_watched_folder_gets_the_owner_of_its_directory(site):
    def owners_in(top):
        return {os.lstat(os.path.join(os.fsencode(site.path(top)), name)).st_uid for name in [b".", *tree(site.path(top))]}

    needs_root()
    make(site, {"d/small": b"s", "large": os.urandom(MIB)})
    os.symlink("large", site.path("source/link"))
    os.mkdir(site.path("home"))
    os.chown(site.path("home"), 1234, 5678)
    serve(site)
    site.knarr("put", "-r", "source", URI)
    site.configure(knarr={"folders": [{"path": site.path("home/folder"), "uri": URI, "external": True}]})
    for top in "home/folder/", "home/elsewhere":
        site.knarr("get", "-r", URI, top)
    os.remove(site.path("home/folder/d/small"))
    site.knarr("get", URI + "/d/small", "home/folder/d")
    assert (owners_in("home/folder"), owners_in("home/elsewhere")) == ({1234}, {0})


def test_exclude_leaves_files_out_and_dry_run_changes_nothing(site):
    kept = ["a.c", "d/build/y", "d/cache", "d/x.o"]
    make(site, {name: b"x" for name in kept + ["a.tmp", "d/b.tmp", "build/x", "cache/x", "d/obj/x.o", "d/m/n/o"]})
    os.symlink("a.c", site.path("source/link.tmp"))
    words = [word for pattern in ("*.tmp", "/build", "cache/", "obj/*.o", "m/**") for word in ("--exclude", pattern)]
    serve(site)
    output = site.knarr("put", "-r", "source", URI, "--dry-run", *words).splitlines()
    assert (sorted(output[:-1]), output[-1]) == (kept, "4 files: 4 to send, 0 were there")
    assert not os.path.exists(on(site, "primary"))
    has(site.refused("put", "-n", "source/a.c", URI, code=2), "need a directory")
    site.knarr("put", "-r", "source", URI, *words)
    assert sorted(site.on_primary()) == ["copy/" + name for name in kept]

    output = site.knarr("get", "-r", "-n", URI, "got", "--exclude", "d", "--json")
    assert json.loads(output)["planned"] == [{"uri": URI + "/a.c", "path": "got/a.c", "size": 1}]
    assert not os.path.exists(site.path("got"))
    site.knarr("get", "-r", URI, "got", "--exclude", "d")
    assert tree(site.path("got")) == {b"a.c": b"x"}


def test_a_directory_that_cannot_be_made_is_one_error_and_its_files_are_counted(site):
    make(site, {"d/a": b"", "d/e/b": b"", "f": b""})
    serve(site)
    assert len(site.refused("put", "-r", "source", "viking://nowhere/x").splitlines()) == 1
    site.write(URI + "/d", "a file")
    has(site.refused("put", "-r", "source", URI + "/d"), "the target must be a directory")
    done = site.run("put", "-r", "source", URI)
    assert (done.returncode, done.stdout, len(done.stderr.splitlines())) == (1, b"3 files: 1 sent, 0 were there, 2 failed\n", 1), done.stderr


def test_the_same_command_continues_after_an_interrupt_and_waits_for_the_earlier_files_too(site):
    """The backup is down, so the first large file waits, and the second file cannot begin."""
    make(site, {name: os.urandom(ALONE_BYTES) for name in "ab"})
    serve(site, flaky("b1", site.path("b1"), site.steer("control", "")))
    site.knarr("mkdir", URI, "--wait")
    site.steer("control", "all down")
    client = site.start_client("put", "-r", "source", URI, "--wait")
    until(lambda: os.path.exists(on(site, "primary", "a")), "the first file")
    client.send_signal(signal.SIGTERM)  # a test runner in the background ignores SIGINT
    has(client.communicate(timeout=TIMEOUT_SECONDS)[1].decode(), "the same command goes on")
    assert client.returncode == -signal.SIGTERM
    assert site.knarr("put", "-r", "source", URI) == "2 files: 1 sent, 1 was there\n"

    for words in (["--wait"], ["--acks", "1"]):  # nothing to send, but the backup lacks the files
        has(site.refused("put", "-r", "source", URI, "--timeout", "0.1", *words), "b1")
    site.steer("control", "")
    assert site.knarr("put", "-r", "source", URI, "--acks", "1") == "2 files: 0 sent, 2 were there\n"
    assert tree(on(site, "b1")) == tree(site.path("source"))


def test_a_file_with_a_wrong_size_is_read_to_its_end(site):
    serve(site)
    site.knarr("put", "/proc/version", URI + "/version")
    assert content_of(on(site, "primary", "version")) == content_of("/proc/version")
    site.knarr("put", "-r", "/proc/sys/kernel/random", URI + "/random")
    assert content_of(on(site, "primary", "random/boot_id")) == content_of("/proc/sys/kernel/random/boot_id")


def test_holes_take_no_space_in_any_place(site):
    os.mkdir(site.path("source"))
    with open(site.path("source/image"), "wb") as file:
        for offset in (5, 3 * MIB - 1, 9 * MIB + 70_000):
            file.seek(offset)
            file.write(b"data")
        file.truncate(16 * MIB)
    if os.stat(site.path("source/image")).st_blocks * 512 > MIB:
        raise LeftOut("this file system has no holes")
    serve(site)
    site.knarr("put", "-r", "source", URI, "--wait")
    site.knarr("get", "-r", URI, "got")
    site.write(URI + "/long", "x")
    site.knarr("truncate", URI + "/long", str(16 * MIB), "--wait")
    for path in (on(site, "primary", "image"), on(site, "b1", "image"), site.path("got/image")):
        assert content_of(path) == content_of(site.path("source/image")), path
        assert os.stat(path).st_blocks * 512 < 2 * MIB, path
    for path in (on(site, "primary", "long"), on(site, "b1", "long")):
        assert content_of(path) == b"x".ljust(16 * MIB, b"\0"), path
        assert os.stat(path).st_blocks * 512 < 2 * MIB, path


NAMES = ["What now?.md", "C#.md", "a\\b", "c:d", "{calendar:day}", "a%20b", "%23", "50%", "d#?\\/..\\e"]


def test_names_that_a_uri_forbids_are_stored_listed_fetched_and_removed(site):
    make(site, {name: name.encode() for name in NAMES})
    serve(site)
    site.knarr("put", "-r", "source", URI, "--wait")
    assert tree(on(site, "b1")) == tree(site.path("source"))
    has(site.knarr("put", "-r", "source", URI), "0 sent")
    site.knarr("get", "-r", URI, "got")
    assert tree(site.path("got")) == tree(site.path("source"))

    assert site.knarr("read", URI + "/C%23.md") == "C#.md"
    has(site.refused("write", URI + "/C?.md", "--content", "x"), "%3F")
    site.knarr("put", "source/a\\b", "viking://resources/alone/")
    os.mkdir(site.path("alone"))
    site.knarr("get", "viking://resources/alone/a%5Cb", "alone")
    assert tree(site.path("alone")) == {b"a\\b": b"a\\b"}
    for entry in json.loads(site.knarr("ls", "--json", URI)):
        site.knarr("rm", "-r", entry["uri"])
    assert tree(on(site, "primary")) == {}


# ---- files that change ---------------------------------------------------------------------------


def test_an_edit_that_keeps_size_and_time_is_copied_there_and_back(site):
    make(site, {"small": b"old", "large": b"o" * MIB, "one/f": b"1", "two/f": b"2", "same": b"x"})
    for name in ("one/f", "two/f"):
        os.utime(site.path("source", name), ns=(0, LONG_AGO_NS))
    serve(site)
    site.knarr("put", "-r", "source", URI)
    site.knarr("get", "-r", URI, "got")
    site.knarr("get", "-r", URI, "got")
    for name in ("source/small", "source/large"):
        rot(site.path(name))
    for old, new in (("one", "three"), ("two", "one"), ("three", "two")):  # no time of a file changes
        os.rename(site.path("source", old), site.path("source", new))
    site.knarr("chmod", "644", URI + "/small")  # the row is newer than the edit
    assert site.knarr("put", "-r", "source", URI) == "5 files: 4 sent, 1 was there\n"
    assert site.knarr("get", "-r", URI, "got") == "5 files: 4 fetched, 1 was there\n"
    assert tree(site.path("got")) == tree(site.path("source"))


def bytes_read(client):
    return int(content_of("/proc/%d/io" % client.pid).split()[1])


def test_import_reads_an_unchanged_file_only_once(site):
    def reads_the_file():
        time.sleep(0.05)  # longer than a tick of the kernel's clock
        client = site.start_client("put", "-r", "source", URI)
        os.waitid(os.P_PID, client.pid, os.WEXITED | os.WNOWAIT)
        return bytes_read(client) // (8 * MIB), client.stdout.read().split()[2]

    needs_root()  # for the counters of a process that has ended
    make(site, {"large": b"o" * 8 * MIB})
    serve(site)
    assert [reads_the_file(), reads_the_file()] == [(1, b"1"), (0, b"0")]
    os.link(site.path("source/large"), site.path("second name"))
    assert [reads_the_file(), reads_the_file()] == [(1, b"0"), (0, b"0")]
    make(site, {name: b"a damaged cache" for name in os.listdir(site.path(".cache/.knarr-proofs"))}, ".cache/.knarr-proofs")
    assert [reads_the_file(), reads_the_file()] == [(1, b"0"), (0, b"0")]


def during_the_read(site, words, act, has_begun=lambda client: bytes_read(client) >= 2 * MIB):
    """Stops the command in the first half of a file of 64 MiB. Returns the exit status and the errors."""
    client = site.start_client(*words)
    while not has_begun(client):
        client.send_signal(signal.SIGCONT)
        site.servers[-1].send_signal(signal.SIGSTOP)  # without credit, the client cannot hurry to the end
        time.sleep(0.002)
        client.send_signal(signal.SIGSTOP)
        site.servers[-1].send_signal(signal.SIGCONT)
        time.sleep(0.002)
    act()
    client.send_signal(signal.SIGCONT)
    return client.wait(TIMEOUT_SECONDS), client.stderr.read().decode()


@pytest.mark.slow
def test_a_file_that_changes_during_the_read_replaces_nothing_but_a_file_may_grow(site):
    def write_through_map():  # only the first write to a page changes the file's time
        mapped[0] = mapped[-1] = mapped[0] + 1

    make(site, {"db": bytes(64 * MIB)})
    serve(site)
    site.write(URI + "/db", "good")
    importing, putting = ("put", "-r", "source", URI), ("put", "source/db", URI + "/db")
    with open(site.path("source/db"), "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        write_through_map()
        time.sleep(0.05)
        assert during_the_read(site, importing, write_through_map)[0] == 1
    for words, act in ((putting, lambda: rot(file.name)),
                       (("write", URI + "/db", "--from-file", "source/db"), lambda: os.truncate(file.name, 60 * MIB))):
        code, output = during_the_read(site, words, act)
        assert code == 1, output
        has(output, "source/db changed while it was read")
    assert site.knarr("cat", URI + "/db") == "good"
    code, output = during_the_read(site, importing, lambda: os.truncate(file.name, 61 * MIB))
    assert (code, os.path.getsize(on(site, "primary", "db"))) == (0, 60 * MIB), output
    has(output, "source/db grew while it was read")


def test_import_leaves_out_the_places_of_knarr_by_any_path(site):
    make(site, {"mine": b"x"}, "data")
    serve(site)
    site.write("first", "x", "--wait")
    os.symlink(".", site.path("link"))
    for top, more in ((".", ()), ("link", ("--endpoint", site.endpoint()))):
        done = site.run("put", "-r", top, URI, "--exclude", "link", "--wait", *more)
        assert done.returncode == 0, done.stderr
        has(done.stderr.decode(), *(name + " is left out" for name in ("b1", "data/viking", "data/.knarr")))
    assert sorted(site.on_primary()) == ["copy/data/mine", "copy/log", "first"]
    for top in ("link/b1", "data/viking/default/resources"):
        has(site.refused("put", "-r", top, URI), "one of knarr's own directories")
    has(site.knarr("put", "-r", on(site, "b1", "data"), "recovered"), "1 sent")


def links_in(top):
    found = (os.path.join(here, name) for here, directories, files in os.walk(top) for name in directories + files)
    return {os.path.relpath(path, top): (os.readlink(path), os.lstat(path).st_mtime_ns) for path in found if os.path.islink(path)}


def test_links_come_back_as_links_also_from_a_copy_a_version_and_a_recovery(site):
    make(site, {"d/f": b"f"})
    targets = {"file": "d/f", "d/up": "..", "loop": "loop", "dangling": "/no/where", "odd": "a\n\udcff", "long": "x/" * 2000}
    for name, target in targets.items():
        os.symlink(target, site.path("source", name))
    wanted = links_in(site.path("source"))
    serve(site, backup("b1", site.path("b1"), keep_days=1))
    has(site.knarr("put", "-r", "source", URI, "--wait"), "7 sent")
    has(site.knarr("put", "-r", "source", URI), "0 sent")
    assert (links_in(on(site, "primary")), links_in(site.path("b1"))) == ({}, {})
    has(site.knarr("stat", URI + "/loop"), "symbolic link")
    site.knarr("cp", "-r", URI, "second", "--wait")
    site.knarr("get", "-r", URI, "past", "--at", "0s")
    site.stop()
    shutil.rmtree(site.path("data"))
    site.knarr("recover", "--from", "b1")
    site.start()
    for count in (7, 0):
        has(site.knarr("get", "-r", URI, "got"), f"{count} fetched")
    assert (links_in(site.path("got")), links_in(site.path("past"))) == (wanted, wanted)
    site.knarr("get", "-r", "second/loop", "second/d", "got/d")
    assert [os.readlink(site.path("got/d", name)) for name in ("loop", "d/up")] == ["loop", ".."]


def test_links_become_files_and_directories_and_get_writes_through_no_link(site):
    make(site, {"f": b"mine"}, "outside")
    make(site, {"was-file": b"x", "was-directory/f": b"f"})
    targets = {"directory": "../outside", "file": "../outside/f", "device": "/dev/null", "other": "a"}
    for name, target in targets.items():
        os.symlink(target, site.path("source", name))
    serve(site)

    def copy():
        for name in os.listdir(site.path("source")):
            os.utime(site.path("source", name), ns=(0, LONG_AGO_NS), follow_symlinks=False)
        site.knarr("put", "-r", "source", URI)
        site.knarr("get", "-r", URI, "got")
        assert links_in(site.path("got")) == links_in(site.path("source"))

    copy()
    for name in [*targets, "was-file"]:
        os.remove(site.path("source", name))
    make(site, {"directory/f": b"new", "file": b"../outside/f", "device": b"x" * MIB})
    os.symlink("x", site.path("source/was-file"))
    os.symlink("b", site.path("source/other"))
    copy()
    assert tree(site.path("got")) == tree(site.path("source"))
    os.symlink("outside", site.path("directory"))
    has(site.refused("get", "-r", URI + "/directory", URI + "/file", "."), "is a symbolic link")
    assert tree(site.path("outside")) == {b"f": b"mine"}
    shutil.rmtree(site.path("source/was-directory"))
    os.symlink("x", site.path("source/was-directory"))
    has(site.refused("put", "-r", "source", URI), "was-directory")
    assert site.knarr("cat", URI + "/was-directory/f") == "f"


def test_get_names_the_links_that_exfat_cannot_store(site):
    needs_root()
    make(site, {"z": b"z"})
    os.symlink("z", site.path("source/link"))
    site.disk("exfat", site.path("stick"))
    serve(site)
    site.knarr("put", "-r", "source", URI)
    has(site.refused("get", "-r", URI, "stick/got"), "link cannot be made a symbolic link")
    assert tree(site.path("stick/got")) == {b"z": b"z"}


def test_get_names_the_files_that_exfat_cannot_tell_apart_and_overwrites_none(site):
    needs_root()
    make(site, {"A": b"1", "a": b"2", "D/f": b"3", "d/f": b"4", "L": b"5" * MIB, "l": b"6" * MIB, "\u00c4": b"7", "\u00e4": b"8"})
    site.disk("exfat", site.path("stick"))
    serve(site)
    site.knarr("put", "-r", "source", URI)
    os.mkdir(site.path("stick/several"))
    several = [URI + "/" + name for name in sorted(os.listdir(site.path("source")))]
    for words in 2 * [(URI, "stick/all"), (*several, "stick/several")]:
        output = site.refused("get", "-r", *words)
        assert sorted(re.findall(r"copy/(.) is not fetched: the local disk cannot tell", output)) == ["a", "d", "l", "\u00e4"], output
        assert len(output.splitlines()) == 4, output
        assert sorted(content[:1] for content in tree(site.path(words[-1])).values() if content) == [b"1", b"3", b"5", b"7"]


def test_cp_mv_and_mkdir_do_what_was_meant_or_fail(site):
    serve(site)
    for name in ("a", "b", "to/empty", "d/~/x"):
        site.write(name, name)
    site.knarr("mkdir", "from/empty")
    has(site.refused("mkdir", "-p", "a") + site.refused("cp", "-r", "from", "to"), "resources/a", "to/empty")
    has(site.refused("cp", "-r", "d/~", "viking://"), "is your own directory")
    for words in (("cp", "a", "s3://typo/a"), ("cp", "a", "b", "s3://typo/"), ("cp", "-r", "d", "s3://typo"),
                  ("cp", "-r", "from", "s3://"), ("mv", "a", "s3://typo/a"), ("mv", "d", "s3://typo/")):
        has(site.refused(*words), "there is no bucket s3://")
    assert site.knarr("ls", "s3://") == ""
    assert [site.run("put", "ov.conf", "s3://new/").stderr for _ in range(2)] == [b"knarr: s3://new is a new bucket\n", b""]
    for name in "ab":
        site.knarr("mv", name, "folder/")
    assert site.knarr("cat", "folder/a", "folder/b") == "ab"
    has(site.run("get", "-r", "viking://", "all").stderr.decode(), "does not include buckets")


# ---- progress ----------------------------------------------------------------------------------------


def on_a_terminal(site, words, pattern, then, meanwhile=lambda: None):
    """Calls `then` when the terminal shows the pattern. The command must end well, with a clear line."""
    ours, theirs = pty.openpty()
    client = subprocess.Popen([os.path.join(site.programs, "knarr"), *words], cwd=site.directory, env=site.environment(),
                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=theirs)
    site.clients.append(client)
    shown = bytearray()

    def read():
        while select.select([ours], [], [], 0)[0]:
            shown.extend(os.read(ours, 65536))
        return shown

    def shows():
        meanwhile()
        return re.search(pattern, read()) or client.poll() is not None

    until(shows, "the progress line")
    then()
    until(lambda: read() and client.poll() is not None, "the end")
    until(lambda: re.search(pattern, read()) and b"\r\033[K" in re.split(rb"\r\d", shown)[-1], "a clear line after the progress")
    assert client.returncode == 0, shown
    os.close(ours)
    os.close(theirs)


def test_wait_shows_its_progress_on_a_terminal_only(site):
    make(site, {"a": b"a" * 1000, "b": b"b" * 1000, "c": b""})
    serve(site, flaky("b1", site.path("b1"), site.steer("control", "")))
    site.knarr("mkdir", URI, "--wait")
    site.steer("control", "all down")
    site.knarr("put", "-r", "source", URI)
    piped = site.start_client("wait")
    on_a_terminal(site, ["wait"], rb"\r0 of \d files", lambda: site.steer("control", ""))
    assert b"\r" not in piped.communicate(timeout=TIMEOUT_SECONDS)[1], "progress in a pipe"


def test_import_shows_files_bytes_rate_and_remaining_time(site):
    """The first file waits for the backup for more than half a second."""
    make(site, {name: os.urandom(ALONE_BYTES) for name in "ab"})
    serve(site, flaky("b1", site.path("b1"), site.steer("control", "")))
    site.knarr("mkdir", URI, "--wait")
    site.steer("control", "all down")

    def heal_late():
        if os.path.exists(on(site, "primary", "a")) and not healed:
            healed.append(site.run("wait", "--timeout", "0.6"))
            site.steer("control", "")

    healed = []
    on_a_terminal(site, ["put", "-r", "source", URI, "--wait"], rb"\r1 of 2 files  17 of 34 MiB  \d+ files/s  \d+:\d\d",
                  lambda: None, heal_late)


def test_verify_shows_its_progress(site):
    make(site, {str(i): b"x" * 1024 for i in range(20)})
    serve(site, flaky("b1", site.path("b1"), site.steer("control", "")))
    site.knarr("put", "-r", "source", URI, "--wait")
    site.steer("control", "read slow 200 path=/copy/")
    on_a_terminal(site, ["verify", "--content"], rb"\r\d+ files", lambda: site.steer("control", ""))


def test_import_reads_nothing_through_a_name_that_has_become_a_link_or_a_pipe(site):
    def swap():
        for name in "small", "large", "d", "pipe":
            os.rename(site.path("source", name), site.path("old " + name))
        for name in "small", "large", "d":
            os.symlink(site.path("private", name), site.path("source", name))
        os.mkfifo(site.path("source/pipe"))

    for top in "source", "private":
        make(site, {"small": top.encode(), "large": top.encode() * MIB, "d/e/small": top.encode()}, top)
        os.symlink(top, site.path(top, "d/link"))
    make(site, {"first": b"o" * 64 * MIB, "pipe": b"p", "unchanged": b"u"})
    serve(site)
    code, errors = during_the_read(site, ("put", "-r", "source", URI), swap)
    assert sorted(files_in(on(site, "primary"))) == ["first", "unchanged"]
    assert code == 1
    has(errors, "source/small cannot be read: a symbolic link", "source/large", "source/d/e/small", "source/d/link", "source/pipe")


@pytest.mark.slow
def test_get_writes_nothing_through_a_name_that_has_become_a_link(site):
    def has_begun(client):
        assert client.poll() is None, "the download has ended too early"
        return int(re.search(rb"wchar: (\d+)", content_of("/proc/%d/io" % client.pid))[1]) >= 2 * MIB

    def swap():
        for name in "d", "mode":
            os.rename(site.path("got", name), site.path("old " + name))
        os.symlink(site.path("private"), site.path("got/d"))
        os.symlink(site.path("private/e/mode"), site.path("got/mode"))
        os.rename(site.path("got"), site.path("old top"))
        os.symlink(site.path("private"), site.path("got"))

    make(site, {"e/small": b"private", "e/mode": b"m", "d/e/mode": b"m"}, "private")
    make(site, {"d/e/mode": b"m", "mode": b"m"})
    serve(site)
    site.knarr("put", "-r", "source", URI)
    site.knarr("get", "-r", URI, "got")
    make(site, {"first": b"o" * 64 * MIB, "last": b"l", "d/e/small": b"s", "d/e/large": b"l" * MIB, "d/e/new/a": b"a"})
    os.symlink("small", site.path("source/d/e/link"))
    for name in "d/e", "d/e/mode", "mode":
        os.chmod(site.path("source", name), 0o777)
    site.knarr("put", "-r", "source", URI)
    before = tree(site.path("private")), attributes(site.path("private"))
    code, errors = during_the_read(site, ("get", "-r", URI, "got"), swap, has_begun)
    assert (tree(site.path("private")), attributes(site.path("private"))) == before
    assert (code, content_of(site.path("old top/last"))) == (1, b"l")
    has(errors, "got/d/e/small cannot be written: a symbolic link", "got/d/e/large", "got/d/e/new", "got/d/e/link")


def test_roots_get_follows_another_users_link_only_to_a_directory_of_that_user(site):
    """The last links are root's own, as after an earlier download, but the user can rename them."""
    needs_root()
    make(site, {"a": b"a"})
    serve(site)
    site.knarr("put", "-r", "source", URI)
    for name, owner in ("private", 0), ("home", 1234), ("hers", 1234):
        os.mkdir(site.path(name))
        os.chown(site.path(name), owner, owner)
    os.mkfifo(site.path("device"))
    with open(os.open(site.path("device"), os.O_RDONLY | os.O_NONBLOCK), "rb") as device:
        for owner in 1234, 0:
            for name in "private", "hers", "device":
                os.symlink(site.path(name), site.path("home", name))
                os.lchown(site.path("home", name), owner, owner)
            for words in ("-r", URI, "home/private"), ("-r", URI, "home/private/new"), (URI + "/a", "home/private"):
                has(site.refused("get", *words), "a symbolic link is in the way")
            site.knarr("get", "-r", URI, "home/hers")
            site.knarr("get", URI + "/a", "home/device")
            assert (tree(site.path("private")), tree(site.path("hers")), device.read()) == ({}, {b"a": b"a"}, b"")
            for name in "private", "hers", "device":
                os.remove(site.path("home", name))
    assert site.knarr("get", URI + "/a", "/dev/stdout") == "a"


def test_get_to_dev_stdout_writes_to_the_file_that_it_is_redirected_to(site):
    """The links stand in for /dev/stdout and /dev/stderr, which a failure would replace."""
    make(site, {"a": b"a"})
    serve(site)
    site.knarr("put", "-r", "source", URI)
    for number in 1, 2:
        os.symlink("/proc/self/fd/%d" % number, site.path("stream"))
        subprocess.run(["sh", "-ec", 'printf old >out; "$0" get "$1" stream %d>>out' % number, site.programs + "/knarr", URI + "/a"],
                       cwd=site.directory, env=site.environment(), check=True)
        assert os.path.islink(site.path("stream"))
        with open(site.path("out")) as file:
            assert file.read() == "olda"
        os.remove(site.path("stream"))


def test_import_waits_for_the_holder_of_a_lease(site):
    make(site, {"a": b"a"})
    serve(site)
    with open(site.path("source/a")) as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        client = site.start_client("put", "-r", "source", URI)
        until(lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK, "import asks for the file")
    assert client.wait(TIMEOUT_SECONDS) == 0
    assert content_of(on(site, "primary", "a")) == b"a"
