#!/usr/bin/python3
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

import paths  # noqa: F401
from repair_story import rot
from support import LeftOut, TIMEOUT_SECONDS, backup, content_of, files_in, flaky, has, main, needs_root, same, tree, until

URI = "viking://resources/copy"
MIB = 1 << 20
LONG_AGO_NS = 981173106_123456789


def make(place, files, top="source"):
    for name, content in files.items():
        os.makedirs(os.path.dirname(place.path(top, name)), exist_ok=True)
        with open(place.path(top, name), "wb") as file:
            file.write(content)


def on(place, where, *names):
    return place.path({"primary": "data/viking"}.get(where, where), "default/resources/copy", *names)


def attributes(directory, of_directories=True):
    found = {}
    for name in [b".", *tree(directory)]:
        about = os.stat(os.path.join(os.fsencode(directory), name))
        has_time = of_directories or not stat.S_ISDIR(about.st_mode)
        is_lent = about.st_mode & stat.S_ISUID  # backends/local/local_rights.c
        found[name] = (oct(about.st_mode & (0o577 if is_lent else 0o777)), about.st_mtime_ns if has_time else None)
    return found


def serve(place, *items, **more):
    place.configure(list(items) or None, **more)
    place.start()


def times_and_modes(place):
    make(place, {"a": b"a", "keys/k": b"k", "closed/deep/large": os.urandom(100_000)})
    os.mkdir(place.path("source/empty"))
    for name, mode in (("a", 0o666), ("keys", 0o700), ("keys/k", 0o400), ("closed", 0o555), ("", 0o750)):
        os.chmod(place.path("source", name), mode)
    for number, name in enumerate([b".", *tree(place.path("source"))]):
        os.utime(place.path("source", os.fsdecode(name)), ns=(0, LONG_AGO_NS + number))
    serve(place)
    same(place.knarr("import", "source", URI, "--wait"), "3 files: 3 sent, 0 were there\n")
    same(attributes(on(place, "primary")), attributes(place.path("source")))
    same(attributes(on(place, "b1"), False), attributes(place.path("source"), False))
    same(place.knarr("get", "-r", URI, "got"), "3 files: 3 fetched, 0 were there\n")
    same(attributes(place.path("got")), attributes(place.path("source")))
    same(tree(place.path("got")), tree(place.path("source")))

    os.mkdir(place.path("home"), 0o700)
    place.knarr("get", "-r", URI, "home")
    same(stat.S_IMODE(os.stat(place.path("home")).st_mode), 0o700, "the mode of an existing top")


def only_differences(place):
    make(place, {"d/%d" % i: b"old" for i in range(300)})
    for i in range(300):
        os.utime(place.path("source/d/%d" % i), ns=(0, LONG_AGO_NS))
    serve(place)
    place.knarr("put", "-r", "source", URI, "--wait")
    place.in_sync()
    place.knarr("get", "-r", URI, "got")
    before = place.status()["promised"]
    same(place.knarr("put", "-r", "source", URI), "300 files: 0 sent, 300 were there\n")
    same(place.status()["promised"], before, "changes without a difference")

    make(place, {"d/1": b"new", "d/2": b"longer", "d/added": b""})
    os.utime(place.path("source/d/1"), ns=(0, LONG_AGO_NS + 1))
    os.utime(place.path("source/d/2"), ns=(0, LONG_AGO_NS))
    os.chmod(place.path("source/d/3"), 0o600)
    same(place.knarr("put", "-r", "source", URI), "301 files: 3 sent, 298 were there\n")
    same(place.status()["promised"] - before, 5, "three files, a mode, and the time of the directory")
    same(place.knarr("get", "-r", URI, "got"), "301 files: 3 fetched, 298 were there\n")
    same(tree(place.path("got")) == tree(place.path("source")), True)
    same(attributes(place.path("got/d")) == attributes(place.path("source/d")), True)


def exclude_and_dry_run(place):
    kept = ["a.c", "d/build/y", "d/cache", "d/x.o"]
    make(place, {name: b"x" for name in kept + ["a.tmp", "d/b.tmp", "build/x", "cache/x", "d/obj/x.o", "d/m/n/o"]})
    os.symlink("a.c", place.path("source/link.tmp"))
    words = [word for pattern in ("*.tmp", "/build", "cache/", "obj/*.o", "m/**") for word in ("--exclude", pattern)]
    serve(place)
    said = place.knarr("import", "source", URI, "--dry-run", *words).splitlines()
    same((sorted(said[:-1]), said[-1]), (kept, "4 files: 4 to send, 0 were there"))
    same(os.path.exists(on(place, "primary")), False)
    has(place.refused("put", "-n", "source/a.c", URI, code=2), "need a directory")
    place.knarr("import", "source", URI, *words)
    same(sorted(place.on_primary()), ["copy/" + name for name in kept])

    said = place.knarr("get", "-r", "-n", URI, "got", "--exclude", "d", "--json")
    same(json.loads(said), {"uri": URI + "/a.c", "path": "got/a.c", "size": 1})
    same(os.path.exists(place.path("got")), False)
    place.knarr("get", "-r", URI, "got", "--exclude", "d")
    same(tree(place.path("got")), {b"a.c": b"x"})


def failures(place):
    make(place, {"d/a": b"", "d/e/b": b"", "f": b""})
    serve(place)
    same(len(place.refused("import", "source", "viking://nowhere/x").splitlines()), 1)
    place.write(URI + "/d", "a file")
    has(place.refused("import", "source", URI + "/d"), "the target must be a directory")
    done = place.run("import", "source", URI)
    same((done.returncode, done.stdout, len(done.stderr.splitlines())),
         (1, b"3 files: 1 sent, 0 were there, 2 failed\n", 1), done.stderr)


def interrupt(place):
    """The backup is down, so the first large file waits, and the second file cannot begin."""
    make(place, {"a": os.urandom(100_000), "b": os.urandom(100_000)})
    serve(place, flaky("b1", place.path("b1"), place.say("control", "")))
    place.knarr("mkdir", URI, "--wait")
    place.say("control", "all down")
    client = place.begin("import", "source", URI, "--wait")
    until(lambda: os.path.exists(on(place, "primary", "a")), "the first file")
    client.send_signal(signal.SIGTERM)  # a test runner in the background ignores SIGINT
    has(client.communicate(timeout=TIMEOUT_SECONDS)[1].decode(), "the same command goes on")
    same(client.returncode, -signal.SIGTERM)
    same(place.knarr("import", "source", URI), "2 files: 1 sent, 1 was there\n")

    for words in (["--wait"], ["--acks", "1"]):  # nothing to send, but the backup lacks the files
        has(place.refused("import", "source", URI, "--timeout", "0.1", *words), "b1")
    place.say("control", "")
    same(place.knarr("import", "source", URI, "--acks", "1"), "2 files: 0 sent, 2 were there\n")
    same(tree(on(place, "b1")), tree(place.path("source")))


def unknown_size(place):
    serve(place)
    place.knarr("put", "/proc/version", URI + "/version")
    same(content_of(on(place, "primary", "version")), content_of("/proc/version"))
    place.knarr("import", "/proc/sys/kernel/random", URI + "/random")
    same(content_of(on(place, "primary", "random/boot_id")), content_of("/proc/sys/kernel/random/boot_id"))


def holes(place):
    os.mkdir(place.path("source"))
    with open(place.path("source/image"), "wb") as file:
        for offset in (5, 3 * MIB - 1, 9 * MIB + 70_000):
            file.seek(offset)
            file.write(b"data")
        file.truncate(16 * MIB)
    if os.stat(place.path("source/image")).st_blocks * 512 > MIB:
        raise LeftOut("this file system has no holes")
    serve(place)
    place.knarr("import", "source", URI, "--wait")
    place.knarr("get", "-r", URI, "got")
    place.write(URI + "/long", "x")
    place.knarr("truncate", URI + "/long", str(16 * MIB), "--wait")
    for path in (on(place, "primary", "image"), on(place, "b1", "image"), place.path("got/image")):
        same(content_of(path) == content_of(place.path("source/image")), True, path)
        same(os.stat(path).st_blocks * 512 < 2 * MIB, True, path)
    for path in (on(place, "primary", "long"), on(place, "b1", "long")):
        same(content_of(path) == b"x".ljust(16 * MIB, b"\0"), True, path)
        same(os.stat(path).st_blocks * 512 < 2 * MIB, True, path)


NAMES = ["What now?.md", "C#.md", "a\\b", "c:d", "{calendar:day}", "a%20b", "%23", "50%", "d#?\\/..\\e"]


def names(place):
    make(place, {name: name.encode() for name in NAMES})
    serve(place)
    place.knarr("import", "source", URI, "--wait")
    same(tree(on(place, "b1")), tree(place.path("source")))
    has(place.knarr("import", "source", URI), "0 sent")
    place.knarr("get", "-r", URI, "got")
    same(tree(place.path("got")), tree(place.path("source")))

    same(place.knarr("read", URI + "/C%23.md"), "C#.md")
    has(place.refused("write", URI + "/C?.md", "--content", "x"), "%3F")
    place.knarr("put", "source/a\\b", "viking://resources/alone/")
    os.mkdir(place.path("alone"))
    place.knarr("get", "viking://resources/alone/a%5Cb", "alone")
    same(tree(place.path("alone")), {b"a\\b": b"a\\b"})
    for entry in json.loads(place.knarr("ls", "--json", URI)):
        place.knarr("rm", "-r", entry["uri"])
    same(tree(on(place, "primary")), {})


# ---- no claim without a look ---------------------------------------------------------------------------


def hidden_edits(place):
    make(place, {"small": b"old", "large": b"o" * MIB, "one/f": b"1", "two/f": b"2", "same": b"x"})
    for name in ("one/f", "two/f"):
        os.utime(place.path("source", name), ns=(0, LONG_AGO_NS))
    serve(place)
    place.knarr("import", "source", URI)
    place.knarr("get", "-r", URI, "got")
    place.knarr("get", "-r", URI, "got")
    for name in ("source/small", "source/large"):
        rot(place.path(name))
    for old, new in (("one", "three"), ("two", "one"), ("three", "two")):  # no time of a file changes
        os.rename(place.path("source", old), place.path("source", new))
    place.knarr("chmod", "644", URI + "/small")  # the row is newer than the edit
    same(place.knarr("import", "source", URI), "5 files: 4 sent, 1 was there\n")
    same(place.knarr("get", "-r", URI, "got"), "5 files: 4 fetched, 1 was there\n")
    same(tree(place.path("got")) == tree(place.path("source")), True)


def bytes_read(client):
    return int(content_of("/proc/%d/io" % client.pid).split()[1])


def reads_once(place):
    def reads_the_file():
        time.sleep(0.05)  # longer than a tick of the kernel's clock
        client = place.begin("import", "source", URI)
        os.waitid(os.P_PID, client.pid, os.WEXITED | os.WNOWAIT)
        return bytes_read(client) // (8 * MIB), client.stdout.read().split()[2]

    needs_root()  # for the counters of a process that has ended
    make(place, {"large": b"o" * 8 * MIB})
    serve(place)
    same([reads_the_file(), reads_the_file()], [(1, b"1"), (0, b"0")])
    os.link(place.path("source/large"), place.path("second name"))
    same([reads_the_file(), reads_the_file()], [(1, b"0"), (0, b"0")])
    make(place, {name: b"damaged proofs" for name in os.listdir(place.path(".cache/.knarr-proofs"))}, ".cache/.knarr-proofs")
    same([reads_the_file(), reads_the_file()], [(1, b"0"), (0, b"0")])


def during_the_read(place, words, act):
    """Stops the command in the first half of a file of 64 MiB. Returns the exit status and the errors."""
    client = place.begin(*words)
    while bytes_read(client) < 2 * MIB:
        client.send_signal(signal.SIGCONT)
        place.servers[-1].send_signal(signal.SIGSTOP)  # without credit, the client cannot hurry to the end
        time.sleep(0.002)
        client.send_signal(signal.SIGSTOP)
        place.servers[-1].send_signal(signal.SIGCONT)
        time.sleep(0.002)
    act()
    client.send_signal(signal.SIGCONT)
    return client.wait(TIMEOUT_SECONDS), client.stderr.read().decode()


def files_in_use(place):
    def write_through_map():  # only the first write to a page changes the file's time
        mapped[0] = mapped[-1] = mapped[0] + 1

    make(place, {"db": bytes(64 * MIB)})
    serve(place)
    place.write(URI + "/db", "good")
    importing, putting = ("import", "source", URI), ("put", "source/db", URI + "/db")
    with open(place.path("source/db"), "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        write_through_map()
        time.sleep(0.05)
        same(during_the_read(place, importing, write_through_map)[0], 1)
    for words, act in ((putting, lambda: rot(file.name)),
                       (("write", URI + "/db", "--from-file", "source/db"), lambda: os.truncate(file.name, 60 * MIB))):
        code, said = during_the_read(place, words, act)
        same(code, 1, said)
        has(said, "source/db changed while it was read")
    same(place.knarr("cat", URI + "/db"), "good")
    code, said = during_the_read(place, importing, lambda: os.truncate(file.name, 61 * MIB))
    same((code, os.path.getsize(on(place, "primary", "db"))), (0, 60 * MIB), said)
    has(said, "source/db grew while it was read")


def own_places(place):
    make(place, {"mine": b"x"}, "data")
    serve(place)
    place.write("first", "x", "--wait")
    os.symlink(".", place.path("link"))
    for top, more in ((".", ()), ("link", ("--endpoint", place.endpoint()))):
        done = place.run("import", top, URI, "--exclude", "link", "--wait", *more)
        same(done.returncode, 0, done.stderr)
        has(done.stderr.decode(), *(name + " is left out" for name in ("b1", "data/viking", "data/.knarr")))
    same(sorted(place.on_primary()), ["copy/data/mine", "copy/log", "copy/ov.conf", "first"])
    for top in ("link/b1", "data/viking/default/resources"):
        has(place.refused("import", top, URI), "is in a directory of knarr")
    has(place.knarr("import", on(place, "b1", "data"), "rescued"), "1 sent")


def links_in(top):
    found = (os.path.join(here, name) for here, directories, files in os.walk(top) for name in directories + files)
    return {os.path.relpath(path, top): (os.readlink(path), os.lstat(path).st_mtime_ns) for path in found if os.path.islink(path)}


def links(place):
    make(place, {"d/f": b"f"})
    targets = {"file": "d/f", "d/up": "..", "loop": "loop", "dangling": "/no/where", "odd": "a\n\udcff", "long": "x/" * 2000}
    for name, target in targets.items():
        os.symlink(target, place.path("source", name))
    wanted = links_in(place.path("source"))
    serve(place, backup("b1", place.path("b1"), keep_days=1))
    has(place.knarr("import", "source", URI, "--wait"), "7 sent")
    has(place.knarr("import", "source", URI), "0 sent")
    same((links_in(on(place, "primary")), links_in(place.path("b1"))), ({}, {}))
    has(place.knarr("stat", URI + "/loop"), "symbolic link")
    place.knarr("cp", "-r", URI, "second", "--wait")
    place.knarr("get", "-r", URI, "past", "--at", "0s")
    place.stop()
    shutil.rmtree(place.path("data"))
    place.knarr("restore", "b1")
    place.start()
    for count in (7, 0):
        has(place.knarr("get", "-r", URI, "got"), f"{count} fetched")
    same((links_in(place.path("got")), links_in(place.path("past"))), (wanted, wanted))
    place.knarr("get", "-r", "second/loop", "second/d", "got/d")
    same([os.readlink(place.path("got/d", name)) for name in ("loop", "d/up")], ["loop", ".."])


def links_change(place):
    make(place, {"f": b"mine"}, "outside")
    make(place, {"was-file": b"x", "was-directory/f": b"f"})
    targets = {"directory": "../outside", "file": "../outside/f", "device": "/dev/null", "other": "a"}
    for name, target in targets.items():
        os.symlink(target, place.path("source", name))
    serve(place)

    def copy():
        for name in os.listdir(place.path("source")):
            os.utime(place.path("source", name), ns=(0, LONG_AGO_NS), follow_symlinks=False)
        place.knarr("import", "source", URI)
        place.knarr("get", "-r", URI, "got")
        same(links_in(place.path("got")), links_in(place.path("source")))

    copy()
    for name in [*targets, "was-file"]:
        os.remove(place.path("source", name))
    make(place, {"directory/f": b"new", "file": b"../outside/f", "device": b"x" * MIB})
    os.symlink("x", place.path("source/was-file"))
    os.symlink("b", place.path("source/other"))
    copy()
    same(tree(place.path("got")) == tree(place.path("source")), True)
    os.symlink("outside", place.path("directory"))
    has(place.refused("get", "-r", URI + "/directory", URI + "/file", "."), "is a symbolic link")
    same(tree(place.path("outside")), {b"f": b"mine"})
    shutil.rmtree(place.path("source/was-directory"))
    os.symlink("x", place.path("source/was-directory"))
    has(place.refused("import", "source", URI), "was-directory")
    same(place.knarr("cat", URI + "/was-directory/f"), "f")


def links_on_exfat(place):
    needs_root()
    make(place, {"z": b"z"})
    os.symlink("z", place.path("source/link"))
    place.disk("exfat", place.path("stick"))
    serve(place)
    place.knarr("import", "source", URI)
    has(place.refused("get", "-r", URI, "stick/got"), "link cannot be made a symbolic link")
    same(tree(place.path("stick/got")), {b"z": b"z"})


def names_on_exfat(place):
    needs_root()
    make(place, {"A": b"1", "a": b"2", "D/f": b"3", "d/f": b"4", "L": b"5" * MIB, "l": b"6" * MIB, "\u00c4": b"7", "\u00e4": b"8"})
    place.disk("exfat", place.path("stick"))
    serve(place)
    place.knarr("import", "source", URI)
    os.mkdir(place.path("stick/several"))
    several = [URI + "/" + name for name in sorted(os.listdir(place.path("source")))]
    for words in 2 * [(URI, "stick/all"), (*several, "stick/several")]:
        said = place.refused("get", "-r", *words)
        same(sorted(re.findall(r"copy/(.) is not fetched: the local disk cannot tell", said)), ["a", "d", "l", "\u00e4"], said)
        same(len(said.splitlines()), 4, said)
        same(sorted(content[:1] for content in tree(place.path(words[-1])).values() if content), [b"1", b"3", b"5", b"7"])


def other_commands(place):
    serve(place)
    for name in ("a", "b", "to/empty", "d/~/x"):
        place.write(name, name)
    place.knarr("mkdir", "from/empty")
    has(place.refused("mkdir", "-p", "a") + place.refused("cp", "-r", "from", "to"), "resources/a", "to/empty")
    has(place.refused("cp", "-r", "d/~", "viking://"), "is your own directory")
    for words in (("cp", "a", "s3://typo/a"), ("cp", "a", "b", "s3://typo/"), ("cp", "-r", "d", "s3://typo"),
                  ("cp", "-r", "from", "s3://"), ("mv", "a", "s3://typo/a"), ("mv", "d", "s3://typo/")):
        has(place.refused(*words), "there is no bucket s3://")
    same(place.knarr("ls", "s3://"), "")
    same([place.run("put", "ov.conf", "s3://new/").stderr for _ in range(2)], [b"knarr: s3://new is a new bucket\n", b""])
    for name in "ab":
        place.knarr("mv", name, "folder/")
    same(place.knarr("cat", "folder/a", "folder/b"), "ab")
    has(place.run("get", "-r", "viking://", "all").stderr.decode(), "does not include buckets")


# ---- progress ----------------------------------------------------------------------------------------


def on_a_terminal(place, words, pattern, then, meanwhile=lambda: None):
    """Calls `then` when the terminal shows the pattern. The command must end well, with a clear line."""
    ours, theirs = pty.openpty()
    client = subprocess.Popen([os.path.join(place.programs, "knarr"), *words], cwd=place.directory, env=place.environment(),
                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=theirs)
    place.clients.append(client)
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
    same(client.returncode, 0, shown)
    os.close(ours)
    os.close(theirs)


def progress_of_waits(place):
    make(place, {"a": b"a" * 1000, "b": b"b" * 1000, "c": b""})
    serve(place, flaky("b1", place.path("b1"), place.say("control", "")))
    place.knarr("mkdir", URI, "--wait")
    place.say("control", "all down")
    place.knarr("import", "source", URI)
    piped = place.begin("sync", "wait")
    on_a_terminal(place, ["sync", "wait"], rb"\r0 of \d files", lambda: place.say("control", ""))
    same(b"\r" in piped.communicate(timeout=TIMEOUT_SECONDS)[1], False, "progress in a pipe")


def progress_of_import(place):
    """The first file waits for the backup for more than half a second."""
    make(place, {"a": os.urandom(MIB), "b": os.urandom(MIB)})
    serve(place, flaky("b1", place.path("b1"), place.say("control", "")))
    place.knarr("mkdir", URI, "--wait")
    place.say("control", "all down")

    def heal_late():
        if os.path.exists(on(place, "primary", "a")) and not healed:
            healed.append(place.run("sync", "wait", "--timeout", "0.6"))
            place.say("control", "")

    healed = []
    on_a_terminal(place, ["import", "source", URI, "--wait"], rb"\r1 of 2 files  1.0 of 2.0 MiB  \d+ files/s  \d+:\d\d",
                  lambda: None, heal_late)


def progress_of_verify(place):
    make(place, {str(i): b"x" * 1024 for i in range(20)})
    serve(place, flaky("b1", place.path("b1"), place.say("control", "")))
    place.knarr("import", "source", URI, "--wait")
    place.say("control", "read slow 200 path=/copy/")
    on_a_terminal(place, ["verify", "--content"], rb"\r\d+ files", lambda: place.say("control", ""))


def swapped_names(place):
    def swap():
        for name in "small", "large", "d", "pipe":
            os.rename(place.path("source", name), place.path("old " + name))
        for name in "small", "large", "d":
            os.symlink(place.path("private", name), place.path("source", name))
        os.mkfifo(place.path("source/pipe"))

    for top in "source", "private":
        make(place, {"small": top.encode(), "large": top.encode() * MIB, "d/e/small": top.encode()}, top)
        os.symlink(top, place.path(top, "d/link"))
    make(place, {"first": b"o" * 64 * MIB, "pipe": b"p", "unchanged": b"u"})
    serve(place)
    code, errors = during_the_read(place, ("import", "source", URI), swap)
    same(sorted(files_in(on(place, "primary"))), ["first", "unchanged"])
    same(code, 1)
    has(errors, "source/small cannot be read: a symbolic link", "source/large", "source/d/e/small", "source/d/link", "source/pipe")


def leased_file(place):
    make(place, {"a": b"a"})
    serve(place)
    with open(place.path("source/a")) as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        client = place.begin("import", "source", URI)
        until(lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK, "import asks for the file")
    same(client.wait(TIMEOUT_SECONDS), 0)
    same(content_of(on(place, "primary", "a")), b"a")


stories = [
    ("files and directories keep their times and modes, there and back", times_and_modes),
    ("a second copy moves only the differences", only_differences),
    ("--exclude leaves files out, and --dry-run changes nothing", exclude_and_dry_run),
    ("a directory that cannot be made is one error, and its files are counted", failures),
    ("the same command continues after an interrupt, and waits for the earlier files, too", interrupt),
    ("a file with a wrong size is read to its end", unknown_size),
    ("holes take no space in any place", holes),
    ("names that a URI forbids are stored, listed, fetched and removed", names),
    ("an edit that keeps size and time is copied, there and back", hidden_edits),
    ("import reads an unchanged file only once", reads_once),
    ("a file that changes during the read replaces nothing, but a file may grow", files_in_use),
    ("import leaves out the places of knarr, by any path", own_places),
    ("links come back as links, also from a copy, a version and a restore", links),
    ("links become files and directories, and get writes through no link", links_change),
    ("get names the links that exFAT cannot store", links_on_exfat),
    ("get names the files that exFAT cannot tell apart, and overwrites none", names_on_exfat),
    ("cp, mv and mkdir do what was meant, or fail", other_commands),
    ("sync wait shows its progress, on a terminal only", progress_of_waits),
    ("import shows files, bytes, rate and remaining time", progress_of_import),
    ("verify shows its progress", progress_of_verify),
    ("import reads nothing through a name that has become a link or a pipe", swapped_names),
    ("import waits for the holder of a lease", leased_file),
]

if __name__ == "__main__":
    main(stories)
