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


def begin(site, fault=""):
    """Start a server with a large log. No checkpoint comes by itself, so a restart repeats every change."""
    site.configure(knarr={"checkpoint_interval_ms": 600000, "journal_segment_bytes": 4 << 20})
    site.server_environment = {"KNARR_FAULT": fault} if fault else {}
    site.start()
    site.in_sync()  # the first comparison must not find the log, and copy the log again
    put(site, "log", LOG)


def start_again(site):
    site.stop(signal.SIGKILL)
    site.server_environment = {}
    site.start()


def append(site, line, *more, name="log", code=0):
    return site.knarr("write", ROOT + name, "--append", "--content", line, *more, code=code)


def everywhere(site, content, name="log"):
    site.in_sync()
    same([content_of(at(site, where, name)) == content for where in PLACES], [True, True], name)
    site.knarr("verify")


def counter(process, name):
    return int(content_of("/proc/%d/io" % process.pid).split(name + b":")[1].split()[0])


def written(site):
    """The bytes that the server has given to the kernel, for files and sockets."""
    return counter(site.servers[-1], b"wchar")


def inodes(site):
    return [os.stat(at(site, where, "log")).st_ino for where in PLACES]


def cost(site):
    begin(site)
    before, files = written(site), inodes(site)
    for number in range(10):
        append(site, "line %d\n" % number)
    content = LOG + b"".join(b"line %d\n" % number for number in range(10))
    everywhere(site, content)
    same((written(site) - before < len(LOG), inodes(site)), (True, files), written(site) - before)
    same(repair(site), {})
    same(site.stop(), 0)
    site.start()
    put(site, "other", b"x")  # a backup that is not open yet would get the whole log later
    site.in_sync()
    before = written(site)
    append(site, "more")
    everywhere(site, content + b"more")
    same(written(site) - before < len(LOG), True, "after a restart")
    rot(at(site, PRIMARY, "log"))
    same(repair(site), {("log", "primary"): "damaged"})


def other_names(site):
    begin(site)
    for where in PLACES:
        os.link(at(site, where, "log"), site.path(where + "-snapshot"))
    append(site, "a")
    everywhere(site, LOG + b"a")
    start_again(site)
    same([content_of(site.path(where + "-snapshot")) == LOG for where in PLACES], [True, True])


def wrong_head(site):
    begin(site)
    rot(at(site, "b1", "log"))
    append(site, "a")
    everywhere(site, LOG + b"a")


def same_size_and_time(site):
    """The running hash of the first content must not serve the second content."""
    begin(site)
    append(site, "a", "--wait")
    os.mkdir(site.path("source"))
    other = LOG[::-1] + b"b"
    with open(site.path("source/log"), "wb") as file:
        file.write(other)
    os.utime(site.path("source/log"), ns=(0, os.stat(at(site, PRIMARY, "log")).st_mtime_ns))
    site.knarr("rm", ROOT + "log")
    site.knarr("put", "-r", "source", ROOT[:-1], "--wait")
    append(site, "c")
    everywhere(site, other + b"c")
    same(repair(site), {})


def replay(site):
    begin(site)
    append(site, "one")
    site.knarr("mv", ROOT + "log", ROOT + "old")
    append(site, "two", name="old")
    put(site, "log", LOG[::-1])
    append(site, "three")
    put(site, "log", LOG + LOG)
    append(site, "four")
    site.knarr("chmod", "400", ROOT + "log")
    start_again(site)
    everywhere(site, LOG + b"onetwo", "old")
    everywhere(site, LOG + LOG + b"four")
    same(os.stat(at(site, PRIMARY, "log")).st_mode & 0o777, 0o400)


def edit_before_replay(site):
    """The start gives the other program's head the recorded end and time."""
    begin(site)
    same(site.stop(), 0)
    site.start()
    append(site, "one", "--wait")
    site.stop(signal.SIGKILL)
    edit(at(site, PRIMARY, "log"), LOG[::-1] + b"other")
    site.start()
    until(lambda: site.run("verify", "--repair").returncode == 0 and content_of(at(site, PRIMARY, "log")) == LOG + b"one",
          "the file is repaired")
    aside, = json.loads(site.knarr("backup", "prune", "primary", "--json"))
    same(content_of(site.path(PRIMARY) + aside["path"]) == LOG[::-1] + b"one", True)


def later_mode(site):
    if os.geteuid() == 0:
        site.run_as_nobody()  # root may read every file
    begin(site)
    same(site.stop(), 0)
    site.start()
    append(site, "one", "--wait")
    site.knarr("chmod", "200", ROOT + "log", "--wait")
    before = inodes(site)[0]
    start_again(site)
    found = os.stat(at(site, PRIMARY, "log"))
    same((found.st_mode & 0o777, found.st_ino), (0o200, before))
    site.knarr("chmod", "600", ROOT + "log")
    same(content_of(at(site, PRIMARY, "log")) == LOG + b"one", True)


def dies_in_append(fault):
    def story(site):
        begin(site, fault)
        client = site.start_client("write", ROOT + "log", "--append", "--content", "0123456789")
        site.servers[-1].wait(TIMEOUT_SECONDS)
        client.kill()
        same(os.path.getsize(at(site, PRIMARY, "log")), len(LOG) + 5)
        start_again(site)
        everywhere(site, LOG + b"0123456789")
        same(repair(site), {})
    return story


def full_disk(site):
    begin(site, "call=copy when=2 do=ENOSPC;call=copy when=1 do=short")
    before = os.stat(at(site, PRIMARY, "log"))
    append(site, "0123456789", code=1)
    same(os.stat(at(site, PRIMARY, "log")).st_mtime_ns, before.st_mtime_ns)
    everywhere(site, LOG)
    append(site, "a")
    start_again(site)
    everywhere(site, LOG + b"a")


def grows_during_copy(site):
    """The rate makes the copy last for several appends, on any machine that can append."""
    begin(site)
    os.remove(at(site, "b1", "log"))
    site.knarr("backup", "limit", "b1", "8M")
    lines = []

    def has_copy():
        lines.append(append(site, "x"))
        return os.path.exists(at(site, "b1", "log"))

    until(has_copy, "the backup gets a version")
    everywhere(site, LOG + b"x" * len(lines))


def imported(site):
    def send(content):
        with open(site.path("source/log"), "wb") as file:
            file.write(content)
        before = written(site)
        has(site.knarr("put", "-r", "source", ROOT[:-1], "--wait"), "1 sent")
        everywhere(site, content)
        has(site.knarr("put", "-r", "source", ROOT[:-1]), "0 sent")
        return written(site) - before

    begin(site)
    os.mkdir(site.path("source"))
    same(send(LOG + b"line") < len(LOG), True)
    send(b"x" + LOG + b"line")
    rot(at(site, PRIMARY, "log"))
    send(b"x" + LOG + b"line two")


def imported_after_change(site):
    """The record no longer describes the file, as after the import of a second client."""
    def seq():
        return json.loads(site.write(ROOT + "other", "x", "--json"))["seq"]

    begin(site)
    os.mkdir(site.path("source"))
    with open(site.path("source/log"), "wb") as source, open(at(site, PRIMARY, "log"), "ab") as log:
        source.write(LOG + b"one two")
        log.write(b"one")
    before = seq()
    has(site.knarr("put", "-r", "source", ROOT[:-1]), "1 sent")
    same(seq() - before, 2, "no change gave the file a wrong end")
    everywhere(site, LOG + b"one two")


def begin_with_worker(site, **more):
    site.configure([{"name": "b1", "backend": "remote"}])
    site.start()
    worker = Worker(site, backup=backup("b1", site.path("b1"), **more))
    site.in_sync()
    put(site, "log", LOG)
    os.mkdir(site.path("source"))
    return worker.process


def import_log(site, content):
    with open(site.path("source/log"), "wb") as file:
        file.write(content)
    site.knarr("put", "-r", "source", ROOT[:-1], "--wait")
    everywhere(site, content)


def at_a_worker(site):
    """A worker writes every byte that arrives, so its counter also limits the bytes on the network."""
    worker = begin_with_worker(site)
    wrote, read, files = counter(worker, b"wchar"), counter(worker, b"rchar"), inodes(site)
    for number in range(10):
        append(site, str(number), "--wait")
    wrote, read = counter(worker, b"wchar") - wrote, counter(worker, b"rchar") - read
    same((wrote < len(LOG) / 10, read < 2 * len(LOG), inodes(site)), (True, True, files), (wrote, read))
    everywhere(site, LOG + b"0123456789")
    put(site, "log", LOG[::-1])
    files = inodes(site)
    import_log(site, LOG[::-1] + LOG + LOG)  # the tail arrives while the worker reads its copy
    same(inodes(site), files)


def wrong_head_at_a_worker(site):
    begin_with_worker(site)
    failures = site.status("b1")["failures"]
    rot(at(site, "b1", "log"))
    append(site, "a")
    everywhere(site, LOG + b"a")
    same(site.status("b1")["failures"], failures)


def versions_at_a_worker(site):
    """Keeping the earlier version needs no copy."""
    begin_with_worker(site, keep_days=1)
    failures, before = site.status("b1")["failures"], inodes(site)
    import_log(site, LOG * 4)
    same([a == b for a, b in zip(inodes(site), before)], [True, True])
    same(site.status("b1")["failures"], failures)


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
