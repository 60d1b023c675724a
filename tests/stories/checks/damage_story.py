"""A damaged copy is never served while another one is right: for every client, whole and in parts."""

import contextlib
import os
import random
import signal
import sys

import pytest

import knarr
from support import MIB, ROOT, TIMEOUT_SECONDS, backup, content_if_there, content_of, gateway, has, tree, until, without_checksums
from support.damage import PRIMARY, QUICK_MAPS, Clients, at, await_holders, edit, put, rot
from support.reads import reading

sys.dont_write_bytecode = True

SMALL = random.Random(1).randbytes(1000)
LARGE = random.Random(2).randbytes(2 * MIB + 5)  # the middle is in the second piece
HUGE = random.Random(3).randbytes(13 * MIB)  # a checksum covers two blocks
FIRST = "b1"


class Read:
    """A read repairs its file, so each read has a file of its own."""

    def __init__(self, client, content, is_part):
        self.client = client
        self.name = "%s-%d-%d.bin" % (client, len(content), is_part)
        self.content = self.name.encode() + content[len(self.name):]  # equal contents would stand in for each other
        self.middle = len(content) // 2
        self.part = slice(self.middle - 10, self.middle + 10) if is_part else None

    def at(self, site, where):
        return site.path(where, "default", "buckets/photos" if self.client == "s3" else "resources", self.name)

    def is_right(self, clients):
        return getattr(clients, self.client)(self.name, self.part) == self.content[self.part or slice(None)]


def write_files(site, more=()):
    reads = [Read(client, content, is_part) for client in Clients.NAMES for content in (SMALL, LARGE)
             for is_part in (False, True)] + list(more)
    for read in reads:
        site.knarr("put", "-", ("s3://photos/" if read.client == "s3" else ROOT) + read.name, stdin=read.content)
    site.in_sync()
    return reads


def two(site):
    return [backup("b1", site.path("b1")), backup("b2", site.path("b2"))]


def shorten(path, size):
    before = os.stat(path)
    os.truncate(path, size)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def wrong(reads, clients):
    return [read.name for read in reads if not read.is_right(clients)]


def await_repaired(site, reads, where):
    until(lambda: all(content_of(read.at(site, where)) == read.content for read in reads), "the files are written again")


@pytest.mark.slow
def test_damage_on_the_primary_reaches_no_client_and_is_repaired(site):
    clients = Clients(site, two(site))
    reads = write_files(site, [Read("s3", HUGE, False), Read("command", HUGE, True)])
    for read in reads:
        rot(read.at(site, PRIMARY), read.middle)
        rot(read.at(site, FIRST), read.middle)
    assert wrong(reads, clients) == []
    await_repaired(site, reads, PRIMARY)
    has(site.logged(), "file_damaged", "repairing")


@pytest.mark.slow
def test_damage_in_a_file_without_checksums_reaches_no_client_and_is_repaired(site):
    clients = Clients(site, two(site))
    reads = write_files(site)
    for read in reads:
        rot(without_checksums(read.at(site, PRIMARY)), read.middle)
        rot(without_checksums(read.at(site, FIRST)), read.middle)
    assert wrong(reads, clients) == []
    await_repaired(site, reads, PRIMARY)


@pytest.mark.slow
def test_damage_on_a_backup_that_serves_reads_reaches_no_client_and_is_repaired(site):
    """The gateway asks the server only if policies may redirect files."""
    clients = Clients(site, [reading(two(site)[0])],
                      agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.none$"], "target": [FIRST]}]})
    reads = write_files(site)

    def hits():
        return site.status(FIRST)["reads"]["hits"]

    for read in reads[::3]:  # reads skip a failed backup during its backoff
        before = hits()
        until(lambda: read.is_right(clients) and hits() > before, "the backup answers")
        rot(read.at(site, FIRST), read.middle)
        assert wrong([read], clients) == []
        await_repaired(site, [read], FIRST)


@pytest.mark.slow
def test_damage_in_redirected_content_reaches_no_client(site):
    clients = Clients(site, two(site), knarr=QUICK_MAPS,
                      agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.bin$"], "target": ["b1", "b2"]}]})
    reads = write_files(site)
    for read in reads:
        await_holders(site, os.path.relpath(read.at(site, PRIMARY), at(site, PRIMARY)))
        rot(read.at(site, FIRST), read.middle)
    assert wrong(reads, clients) == []
    for read in reads[:4]:
        rot(read.at(site, "b2"), read.middle)
        has(site.refused("cat", ROOT + read.name), "is damaged")


@pytest.mark.slow
def test_a_file_that_has_lost_its_end_is_damaged(site):
    clients = Clients(site, two(site))
    reads = write_files(site)
    for read in reads:
        shorten(read.at(site, PRIMARY), read.middle if read.part else 0)
    assert wrong(reads, clients) == []
    await_repaired(site, reads, PRIMARY)


def test_a_read_continues_after_the_repair_of_its_file(site):
    site.configure()
    site.start()
    put(site, "a", LARGE)
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + "a") as file:
        rot(at(site, PRIMARY, "a"), 10)
        assert file.read(100) == LARGE[:100]
        until(lambda: content_of(at(site, PRIMARY, "a")) == LARGE, "the file is written again")
        assert file.read() == LARGE[100:]


def test_without_a_right_copy_a_read_fails(site):
    clients = Clients(site, [])
    for uri, content in ((ROOT + "small", SMALL), (ROOT + "large", LARGE), (ROOT + "edited", SMALL), ("s3://photos/a", SMALL)):
        site.knarr("put", "-", uri, stdin=content)
    rot(at(site, PRIMARY, "small"))
    rot(at(site, PRIMARY, "large"), -1)
    rot(site.path(PRIMARY, "default/buckets/photos/a"))
    edit(at(site, PRIMARY, "edited"), SMALL[::-1])
    has(clients.http("small").decode(), "is damaged", "the primary's directory")
    has(clients.s3("a").decode(), "<Error>", "is damaged")
    has(site.refused("read", ROOT + "small", "--offset", "1"), "is damaged", "the primary's directory")
    assert clients.http("large", slice(0, MIB)) == LARGE[:MIB]
    has(clients.http("edited").decode(), "changed by another program")


def test_no_download_replaces_a_file_with_damaged_bytes(site):
    """With and without checksums; the backup's copy is damaged, too."""
    site.configure()
    site.start()
    files = {"small": SMALL, "large": LARGE, "bare-small": SMALL, "bare-large": LARGE}
    os.mkdir(site.path("out"))
    for name, content in files.items():
        put(site, "d/" + name, content)
        with open(site.path("out", name), "wb") as file:
            file.write(b"good")
        for path in at(site, PRIMARY, "d/" + name), at(site, FIRST, "d/" + name):
            rot(without_checksums(path) if "bare" in name else path, -1)
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client, contextlib.suppress(OSError):
        client.get(ROOT + "d/large", site.path("out/large"))
    for name in files:
        uri = ROOT + "d/" + name
        for words in ("get", uri, "out/" + name), ("get", uri, "-"), ("cat", uri), ("cp", uri, ROOT + "copy"):
            has(site.refused(*words), "is damaged")
    has(site.refused("get", "-r", ROOT + "d", "out"), "is damaged")
    assert tree(site.path("out")) == {name.encode(): b"good" for name in files}
    assert not os.path.exists(at(site, PRIMARY, "copy"))


def test_damage_is_not_copied(site):
    """Neither a new backup nor a change takes the damage."""
    site.configure(two(site)[:1])
    site.start()
    for name, content in (("copied", LARGE), ("grows", SMALL), ("cut", LARGE)):
        put(site, name, content)
        rot(at(site, PRIMARY, name), 500)
    for words in (("write", ROOT + "grows", "--append", "--content", "x"), ("truncate", ROOT + "cut", "600")):
        has(site.refused(*words), "is damaged")
        until(lambda: site.run(*words).returncode == 0, "the file is repaired")
    site.configure(two(site))
    site.knarr("config", "reload")
    until(lambda: os.path.exists(at(site, "b2", "copied")), "the new backup is filled")
    site.in_sync()
    assert [content_of(at(site, "b2", name)) for name in ("copied", "grows", "cut")] == [LARGE, SMALL + b"x", LARGE[:600]]


def test_an_append_does_not_make_damage_right(site):
    """The running hash of the server spares the second append a read of the file."""
    site.configure()
    site.start()
    put(site, "log", LARGE)
    site.write(ROOT + "log", "a", "--append", "--wait")
    rot(at(site, PRIMARY, "log"), -2)
    site.write(ROOT + "log", "b", "--append", "--wait")
    assert site.run("read", ROOT + "log", "--offset", str(len(LARGE) - 1)).stdout == LARGE[-1:] + b"ab"


def appended_before_a_crash(site, is_torn):
    """The start repeats each append. After a torn one, the range with the old end has no checksum."""
    clients = Clients(site, two(site), knarr={"checkpoint_interval_ms": 600000})
    reads = [Read(client, LARGE + b"tail", is_part) for client in Clients.NAMES[:-1] for is_part in (False, True)]
    for read in reads:
        put(site, read.name, read.content.removesuffix(b"tail"))
    site.knarr("config", "reload")  # makes a checkpoint
    for read in reads:
        site.write(ROOT + read.name, "tail", "--append", "--wait")
        read.part = read.part and slice(len(LARGE) - 5, len(LARGE))
    site.stop(signal.SIGKILL)
    for read in reads if is_torn else ():
        rot(read.at(site, PRIMARY), -1)
    gateways = len(gateway.addresses(site))
    site.start()
    until(lambda: len(gateway.addresses(site)) > gateways, "the new gateway is ready")
    gateway.await_gateway(site).in_sync()
    for read in reads:
        assert os.getxattr(read.at(site, PRIMARY), "user.knarr.sums").endswith(bytes(4)) == is_torn, "the last checksum is 0"
        rot(read.at(site, PRIMARY), len(LARGE) - 2)
    assert wrong(reads, clients) == []
    await_repaired(site, reads, PRIMARY)


@pytest.mark.slow
def test_a_kill_after_an_append_leaves_no_block_unchecked(site):
    appended_before_a_crash(site, False)


@pytest.mark.slow
def test_the_hash_checks_a_file_whose_last_append_was_torn(site):
    appended_before_a_crash(site, True)


def test_a_wrong_copy_without_checksums_does_not_replace_a_damaged_file(site):
    site.configure(two(site))
    site.start()
    files = {"short": SMALL, "other": SMALL, "large": LARGE}
    for name, content in files.items():
        put(site, name, content)
        rot(at(site, PRIMARY, name), len(content) // 2 + 10)
    shorten(without_checksums(at(site, FIRST, "short")), 100)
    shorten(without_checksums(at(site, FIRST, "large")), MIB + 100)
    rot(without_checksums(at(site, FIRST, "other")))
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client:
        for name, content in files.items():
            with client.open(ROOT + name) as file:
                assert file.read() == content, name
    until(lambda: all(content_of(at(site, PRIMARY, name)) == content for name, content in files.items()), "all is repaired")


def test_a_file_that_has_lost_its_end_stops_no_comparison(site):
    """The catalog is lost, too, so only the backup knows the right size."""
    site.configure()
    site.start()
    put(site, "a", SMALL)
    assert site.stop() == 0
    shorten(at(site, PRIMARY, "a"), 10)
    site.rebuild_catalog()
    site.start()
    site.in_sync()
    assert site.run("read", ROOT + "a", "--offset", "1").stdout == SMALL[1:]


def test_no_change_builds_on_a_file_that_has_lost_all_bytes(site):
    site.configure()
    site.start()
    for name, words in (("a", ("write", ROOT + "a", "--append", "--content", "x")), ("b", ("mv", ROOT + "b", ROOT + "c"))):
        put(site, name, SMALL)
        shorten(at(site, PRIMARY, name), 0)
        has(site.refused(*words), "is damaged")
        until(lambda: site.run(*words).returncode == 0, "the file is repaired")
    site.in_sync()
    assert [content_of(at(site, FIRST, name)) for name in "ac"] == [SMALL + b"x", SMALL]


def test_a_repair_takes_the_right_copy_from_a_backup_that_waits_for_the_damaged_file(site):
    """The backup misses a new mode, and its copy is still right."""
    site.configure()
    site.start()
    put(site, "a", LARGE)
    assert site.stop() == 0
    os.rename(site.path(FIRST), site.path("unplugged"))
    rot(at(site, PRIMARY, "a"))
    site.start()
    site.knarr("chmod", "600", ROOT + "a")
    assert site.stop() == 0
    os.rename(site.path("unplugged"), site.path(FIRST))
    site.start()
    assert site.run("cat", ROOT + "a").stdout == LARGE
    until(lambda: content_of(at(site, PRIMARY, "a")) == LARGE and site.status()["state"] == "idle", "the file is repaired")
    assert content_of(at(site, FIRST, "a")) == LARGE


def test_the_right_copy_is_found_under_its_old_name_also_after_a_restart(site):
    """The server stops before the backup has got the rename."""
    site.configure()
    site.start()
    put(site, "old/a", LARGE)
    rot(at(site, PRIMARY, "old/a"))
    site.knarr("backup", "pause", FIRST)
    site.knarr("mv", ROOT + "old", ROOT + "new")
    assert site.stop() == 0
    site.start()
    assert site.run("cat", ROOT + "new/a").stdout == LARGE
    site.knarr("backup", "resume", FIRST)
    until(lambda: all(content_if_there(at(site, where, "new/a")) == LARGE for where in (PRIMARY, FIRST)), "the file is repaired")


def test_a_recovery_takes_a_damaged_file_from_another_backup(site):
    site.configure(two(site))
    site.start()
    put(site, "a", SMALL)
    put(site, "b", SMALL)
    site.in_sync()
    assert site.stop() == 0
    rot(at(site, FIRST, "a"))
    os.rename(site.path(PRIMARY), site.path("lost"))
    has(site.knarr("recover", "--from", FIRST), "damaged (1)", "(b1: ")
    assert [content_of(at(site, PRIMARY, name)) for name in "ab"] == [SMALL, SMALL]
