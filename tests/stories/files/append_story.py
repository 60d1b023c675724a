"""An append to a large file writes only the new bytes, and harms no other content."""

import json
import os
import signal

from support import ROOT, TIMEOUT_SECONDS, backup, content_of, has, until
from support.catalog import set_aside
from support.damage import PRIMARY, at, edit, put, repair, rot
from support.workers import Worker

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
    assert [content_of(at(site, where, name)) == content for where in PLACES] == [True, True], name
    site.knarr("verify")


def counter(process, name):
    return int(content_of("/proc/%d/io" % process.pid).split(name + b":")[1].split()[0])


def written(site):
    """The bytes that the server has given to the kernel, for files and sockets."""
    return counter(site.servers[-1], b"wchar")


def inodes(site):
    return [os.stat(at(site, where, "log")).st_ino for where in PLACES]


def test_ten_lines_cost_less_than_one_copy_of_the_log_and_the_recorded_hash_stays_right(site):
    begin(site)
    before, files = written(site), inodes(site)
    for number in range(10):
        append(site, "line %d\n" % number)
    content = LOG + b"".join(b"line %d\n" % number for number in range(10))
    everywhere(site, content)
    assert (written(site) - before < len(LOG), inodes(site)) == (True, files), written(site) - before
    assert repair(site) == {}
    assert site.stop() == 0
    site.start()
    put(site, "other", b"x")  # a backup that is not open yet would get the whole log later
    site.in_sync()
    before = written(site)
    append(site, "more")
    everywhere(site, content + b"more")
    assert written(site) - before < len(LOG), "after a restart"
    rot(at(site, PRIMARY, "log"))
    assert repair(site) == {("log", "primary"): "damaged"}


def test_a_second_name_of_the_file_keeps_its_content(site):
    begin(site)
    for where in PLACES:
        os.link(at(site, where, "log"), site.path(where + "-snapshot"))
    append(site, "a")
    everywhere(site, LOG + b"a")
    start_again(site)
    assert [content_of(site.path(where + "-snapshot")) == LOG for where in PLACES] == [True, True]


def test_a_backup_with_another_start_of_the_file_gets_the_whole_file(site):
    begin(site)
    rot(at(site, "b1", "log"))
    append(site, "a")
    everywhere(site, LOG + b"a")


def test_another_file_with_the_same_size_and_time_gets_its_own_hash(site):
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
    assert repair(site) == {}


def test_a_start_repeats_no_append_in_a_file_that_came_later(site):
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
    assert os.stat(at(site, PRIMARY, "log")).st_mode & 0o777 == 0o400


def test_a_repair_finds_a_file_that_another_program_has_changed_before_the_start_repeats_an_append(site):
    """The start gives the other program's head the recorded end and time."""
    begin(site)
    assert site.stop() == 0
    site.start()
    append(site, "one", "--wait")
    site.stop(signal.SIGKILL)
    edit(at(site, PRIMARY, "log"), LOG[::-1] + b"other")
    site.start()
    until(lambda: site.run("verify", "--repair").returncode == 0 and content_of(at(site, PRIMARY, "log")) == LOG + b"one",
          "the file is repaired")
    assert set_aside(site, "primary") == [LOG[::-1] + b"one", LOG[::-1] + b"other"]


def test_a_start_repeats_an_append_to_a_file_that_has_become_unreadable(site):
    if os.geteuid() == 0:
        site.run_as_nobody()  # root may read every file
    begin(site)
    assert site.stop() == 0
    site.start()
    append(site, "one", "--wait")
    site.knarr("chmod", "200", ROOT + "log", "--wait")
    before = inodes(site)[0]
    start_again(site)
    found = os.stat(at(site, PRIMARY, "log"))
    assert (found.st_mode & 0o777, found.st_ino) == (0o200, before)
    site.knarr("chmod", "600", ROOT + "log")
    assert content_of(at(site, PRIMARY, "log")) == LOG + b"one"


def dies_in_append(site, fault):
    begin(site, fault)
    client = site.start_client("write", ROOT + "log", "--append", "--content", "0123456789")
    site.servers[-1].wait(TIMEOUT_SECONDS)
    client.kill()
    assert os.path.getsize(at(site, PRIMARY, "log")) == len(LOG) + 5
    start_again(site)
    everywhere(site, LOG + b"0123456789")
    assert repair(site) == {}


def test_a_start_completes_a_torn_append(site):
    dies_in_append(site, "call=copy when=2 do=kill;call=copy when=1 do=short")


def test_an_append_that_cannot_be_undone_ends_the_server_and_the_start_completes_the_append(site):
    dies_in_append(site, "call=copy when=2 do=EIO;call=copy when=1 do=short;call=truncate path=resources/log do=EIO")


def test_a_full_disk_in_the_middle_of_an_append_leaves_the_old_file(site):
    begin(site, "call=copy when=2 do=ENOSPC;call=copy when=1 do=short")
    before = os.stat(at(site, PRIMARY, "log"))
    append(site, "0123456789", code=1)
    assert os.stat(at(site, PRIMARY, "log")).st_mtime_ns == before.st_mtime_ns
    everywhere(site, LOG)
    append(site, "a")
    start_again(site)
    everywhere(site, LOG + b"a")


def test_a_backup_gets_a_log_that_grows_faster_than_the_copy(site):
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


def test_import_sends_only_the_new_end_of_a_log_if_the_start_is_equal(site):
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
    assert send(LOG + b"line") < len(LOG)
    send(b"x" + LOG + b"line")
    rot(at(site, PRIMARY, "log"))
    send(b"x" + LOG + b"line two")


def test_import_appends_nothing_to_a_file_that_has_changed_since_its_record(site):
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
    assert seq() - before == 2, "no change gave the file a wrong end"
    everywhere(site, LOG + b"one two")


def begin_with_worker(site, **more):
    site.configure([{"name": "b1", "backend": "remote"}])
    site.start()
    worker = Worker(site, backup=backup("b1", site.path("b1"), **{"keep_days": None, **more}))
    site.in_sync()
    put(site, "log", LOG)
    os.mkdir(site.path("source"))
    return worker.process


def import_log(site, content):
    with open(site.path("source/log"), "wb") as file:
        file.write(content)
    site.knarr("put", "-r", "source", ROOT[:-1], "--wait")
    everywhere(site, content)


def test_a_worker_gets_only_the_new_bytes_and_reads_its_copy_once(site):
    """A worker writes every byte that arrives, so its counter also limits the bytes on the network."""
    worker = begin_with_worker(site)
    wrote, read, files = counter(worker, b"wchar"), counter(worker, b"rchar"), inodes(site)
    for number in range(10):
        append(site, str(number), "--wait")
    wrote, read = counter(worker, b"wchar") - wrote, counter(worker, b"rchar") - read
    assert (wrote < len(LOG) / 10, read < 2 * len(LOG), inodes(site)) == (True, True, files), (wrote, read)
    everywhere(site, LOG + b"0123456789")
    put(site, "log", LOG[::-1])
    files = inodes(site)
    import_log(site, LOG[::-1] + LOG + LOG)  # the tail arrives while the worker reads its copy
    assert inodes(site) == files


def test_a_worker_with_another_start_of_the_file_gets_the_whole_file(site):
    begin_with_worker(site)
    failures = site.status("b1")["failures"]
    rot(at(site, "b1", "log"))
    append(site, "a")
    everywhere(site, LOG + b"a")
    assert site.status("b1")["failures"] == failures


def test_a_worker_that_keeps_versions_appends_too(site):
    """Keeping the earlier version needs no copy."""
    begin_with_worker(site, keep_days=1)
    failures, before = site.status("b1")["failures"], inodes(site)
    import_log(site, LOG * 4)
    assert [a == b for a, b in zip(inodes(site), before)] == [True, True]
    assert site.status("b1")["failures"] == failures
