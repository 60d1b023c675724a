#!/usr/bin/python3
"""An append to a large file writes only the new bytes, and harms no other content."""

import json
import os
import signal

import paths  # noqa: F401
from remote_story import Worker
from repair_story import PRIMARY, ROOT, at, edit, put, repair, rot
from support import TIMEOUT_SECONDS, backup, content_of, has, main, same, until

LOG = bytes(range(256)) * (5 << 12)  # 5 MiB
PLACES = PRIMARY, "b1"


def begin(place, fault=""):
    """No checkpoint comes by itself, so a start repeats every change."""
    place.configure(knarr={"checkpoint_interval_ms": 600000, "journal_segment_bytes": 4 << 20})
    place.server_environment = {"KNARR_FAULT": fault} if fault else {}
    place.start()
    place.in_sync()  # the first comparison must not find the log, and copy the log again
    put(place, "log", LOG)


def start_again(place):
    place.stop(signal.SIGKILL)
    place.server_environment = {}
    place.start()


def append(place, line, *more, name="log", code=0):
    return place.knarr("write", ROOT + name, "--append", "--content", line, *more, code=code)


def everywhere(place, content, name="log"):
    place.in_sync()
    same([content_of(at(place, where, name)) == content for where in PLACES], [True, True], name)
    place.knarr("verify")


def counter(process, name):
    return int(content_of("/proc/%d/io" % process.pid).split(name + b":")[1].split()[0])


def written(place):
    """The bytes that the server has given to the kernel, for files and sockets."""
    return counter(place.servers[-1], b"wchar")


def inodes(place):
    return [os.stat(at(place, where, "log")).st_ino for where in PLACES]


def cost(place):
    begin(place)
    before, files = written(place), inodes(place)
    for number in range(10):
        append(place, "line %d\n" % number)
    content = LOG + b"".join(b"line %d\n" % number for number in range(10))
    everywhere(place, content)
    same((written(place) - before < len(LOG), inodes(place)), (True, files), written(place) - before)
    same(repair(place), {})
    same(place.stop(), 0)
    place.start()
    put(place, "other", b"x")  # a backup that is not open yet would get the whole log later
    place.in_sync()
    before = written(place)
    append(place, "more")
    everywhere(place, content + b"more")
    same(written(place) - before < len(LOG), True, "after a restart")
    rot(at(place, PRIMARY, "log"))
    same(repair(place), {("log", "primary"): "damaged"})


def other_names(place):
    begin(place)
    for where in PLACES:
        os.link(at(place, where, "log"), place.path(where + "-snapshot"))
    append(place, "a")
    everywhere(place, LOG + b"a")
    start_again(place)
    same([content_of(place.path(where + "-snapshot")) == LOG for where in PLACES], [True, True])


def wrong_head(place):
    begin(place)
    rot(at(place, "b1", "log"))
    append(place, "a")
    everywhere(place, LOG + b"a")


def same_size_and_time(place):
    """The running hash of the first content must not serve the second content."""
    begin(place)
    append(place, "a", "--wait")
    os.mkdir(place.path("source"))
    other = LOG[::-1] + b"b"
    with open(place.path("source/log"), "wb") as file:
        file.write(other)
    os.utime(place.path("source/log"), ns=(0, os.stat(at(place, PRIMARY, "log")).st_mtime_ns))
    place.knarr("rm", ROOT + "log")
    place.knarr("import", "source", ROOT[:-1], "--wait")
    append(place, "c")
    everywhere(place, other + b"c")
    same(repair(place), {})


def replay(place):
    begin(place)
    append(place, "one")
    place.knarr("mv", ROOT + "log", ROOT + "old")
    append(place, "two", name="old")
    put(place, "log", LOG[::-1])
    append(place, "three")
    put(place, "log", LOG + LOG)
    append(place, "four")
    place.knarr("chmod", "400", ROOT + "log")
    start_again(place)
    everywhere(place, LOG + b"onetwo", "old")
    everywhere(place, LOG + LOG + b"four")
    same(os.stat(at(place, PRIMARY, "log")).st_mode & 0o777, 0o400)


def edit_before_replay(place):
    """The start gives the other program's head the recorded end and time."""
    begin(place)
    same(place.stop(), 0)
    place.start()
    append(place, "one", "--wait")
    place.stop(signal.SIGKILL)
    edit(at(place, PRIMARY, "log"), LOG[::-1] + b"other")
    place.start()
    until(lambda: place.run("verify", "--repair").returncode == 0 and content_of(at(place, PRIMARY, "log")) == LOG + b"one",
          "the file is mended")
    aside, = json.loads(place.knarr("prune", "primary", "--json"))
    same(content_of(place.path(PRIMARY) + aside["path"]) == LOG[::-1] + b"one", True)


def later_mode(place):
    if os.geteuid() == 0:
        place.nobody()  # root may read every file
    begin(place)
    same(place.stop(), 0)
    place.start()
    append(place, "one", "--wait")
    place.knarr("chmod", "200", ROOT + "log", "--wait")
    before = inodes(place)[0]
    start_again(place)
    found = os.stat(at(place, PRIMARY, "log"))
    same((found.st_mode & 0o777, found.st_ino), (0o200, before))
    place.knarr("chmod", "600", ROOT + "log")
    same(content_of(at(place, PRIMARY, "log")) == LOG + b"one", True)


def dies_in_append(fault):
    def story(place):
        begin(place, fault)
        client = place.begin("write", ROOT + "log", "--append", "--content", "0123456789")
        place.servers[-1].wait(TIMEOUT_SECONDS)
        client.kill()
        same(os.path.getsize(at(place, PRIMARY, "log")), len(LOG) + 5)
        start_again(place)
        everywhere(place, LOG + b"0123456789")
        same(repair(place), {})
    return story


def full_disk(place):
    begin(place, "call=copy when=2 do=ENOSPC;call=copy when=1 do=short")
    before = os.stat(at(place, PRIMARY, "log"))
    append(place, "0123456789", code=1)
    same(os.stat(at(place, PRIMARY, "log")).st_mtime_ns, before.st_mtime_ns)
    everywhere(place, LOG)
    append(place, "a")
    start_again(place)
    everywhere(place, LOG + b"a")


def grows_during_copy(place):
    """The rate makes the copy last for several appends, on any machine that can append."""
    begin(place)
    os.remove(at(place, "b1", "log"))
    place.knarr("sync", "limit", "b1", "8M")
    lines = []

    def has_copy():
        lines.append(append(place, "x"))
        return os.path.exists(at(place, "b1", "log"))

    until(has_copy, "the backup gets a version")
    everywhere(place, LOG + b"x" * len(lines))


def imported(place):
    def send(content):
        with open(place.path("source/log"), "wb") as file:
            file.write(content)
        before = written(place)
        has(place.knarr("import", "source", ROOT[:-1], "--wait"), "1 sent")
        everywhere(place, content)
        has(place.knarr("import", "source", ROOT[:-1]), "0 sent")
        return written(place) - before

    begin(place)
    os.mkdir(place.path("source"))
    same(send(LOG + b"line") < len(LOG), True)
    send(b"x" + LOG + b"line")
    rot(at(place, PRIMARY, "log"))
    send(b"x" + LOG + b"line two")


def imported_after_change(place):
    """The record no longer describes the file, as after the import of a second client."""
    def seq():
        return json.loads(place.write(ROOT + "other", "x", "--json"))["seq"]

    begin(place)
    os.mkdir(place.path("source"))
    with open(place.path("source/log"), "wb") as source, open(at(place, PRIMARY, "log"), "ab") as log:
        source.write(LOG + b"one two")
        log.write(b"one")
    before = seq()
    has(place.knarr("import", "source", ROOT[:-1]), "1 sent")
    same(seq() - before, 2, "no change gave the file a wrong end")
    everywhere(place, LOG + b"one two")


def begin_with_worker(place, **more):
    place.configure([{"name": "b1", "backend": "remote"}])
    place.start()
    worker = Worker(place, backup=backup("b1", place.path("b1"), **more))
    place.in_sync()
    put(place, "log", LOG)
    os.mkdir(place.path("source"))
    return worker.process


def import_log(place, content):
    with open(place.path("source/log"), "wb") as file:
        file.write(content)
    place.knarr("import", "source", ROOT[:-1], "--wait")
    everywhere(place, content)


def at_a_worker(place):
    """A worker writes every byte that arrives, so its counter also limits the bytes on the network."""
    worker = begin_with_worker(place)
    wrote, read, files = counter(worker, b"wchar"), counter(worker, b"rchar"), inodes(place)
    for number in range(10):
        append(place, str(number), "--wait")
    wrote, read = counter(worker, b"wchar") - wrote, counter(worker, b"rchar") - read
    same((wrote < len(LOG) / 10, read < 2 * len(LOG), inodes(place)), (True, True, files), (wrote, read))
    everywhere(place, LOG + b"0123456789")
    put(place, "log", LOG[::-1])
    files = inodes(place)
    import_log(place, LOG[::-1] + LOG + LOG)  # the tail arrives while the worker reads its copy
    same(inodes(place), files)


def wrong_head_at_a_worker(place):
    begin_with_worker(place)
    failures = place.status("b1")["failures"]
    rot(at(place, "b1", "log"))
    append(place, "a")
    everywhere(place, LOG + b"a")
    same(place.status("b1")["failures"], failures)


def versions_at_a_worker(place):
    """A kept version needs no copy."""
    begin_with_worker(place, keep_days=1)
    failures, before = place.status("b1")["failures"], inodes(place)
    import_log(place, LOG * 4)
    same([a == b for a, b in zip(inodes(place), before)], [True, True])
    same(place.status("b1")["failures"], failures)


stories = [
    ("ten lines cost less than one copy of the log, and the recorded hash stays right", cost),
    ("a second name of the file keeps its content", other_names),
    ("a backup with another start of the file gets the whole file", wrong_head),
    ("another file with the same size and time gets its own hash", same_size_and_time),
    ("a start repeats no append in a file that came later", replay),
    ("a repair finds a file that another program has changed before the start repeats an append",
     edit_before_replay),
    ("a start repeats an append to a file that has become unreadable", later_mode),
    ("a start completes a torn append", dies_in_append("call=copy when=2 do=kill;call=copy when=1 do=short")),
    ("an append that cannot be undone ends the server, and the start completes the append",
     dies_in_append("call=copy when=2 do=EIO;call=copy when=1 do=short;call=truncate path=resources/log do=EIO")),
    ("a full disk in the middle of an append leaves the old file", full_disk),
    ("a backup gets a log that grows faster than the copy", grows_during_copy),
    ("import sends only the new end of a log, if the start is equal", imported),
    ("import appends nothing to a file that has changed since its record", imported_after_change),
    ("a worker gets only the new bytes, and reads its copy once", at_a_worker),
    ("a worker with another start of the file gets the whole file", wrong_head_at_a_worker),
    ("a worker that keeps versions appends, too", versions_at_a_worker),
]

if __name__ == "__main__":
    main(stories)
