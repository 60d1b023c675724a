#!/usr/bin/python3
"""A damaged copy is never served while another one is right: for every client, whole and in parts."""

import contextlib
import os
import random
import shutil
import signal
import sys

sys.dont_write_bytecode = True

import paths  # noqa: F401
import http_support
import knarr
import s3_api_support
from read_story import reading
from repair_story import PRIMARY, QUICK_MAPS, ROOT, at, await_holders, edit, put, rot
from support import TIMEOUT_SECONDS, backup, content_if_there, content_of, has, main, same, tree, until, without_checksums

MIB = 1 << 20
SMALL = random.Random(1).randbytes(1000)
LARGE = random.Random(2).randbytes(2 * MIB + 5)  # the middle is in the second piece
HUGE = random.Random(3).randbytes(13 * MIB)  # a checksum covers two blocks
FIRST = "b1"


class Clients:
    """Each method returns a file, or the bytes from `part.start` to `part.stop`."""

    NAMES = ("command", "python", "http", "webdav", "s3")

    def __init__(self, site, backups, knarr=None, **more):
        self.site = site
        self.store = s3_api_support.serve(site, top={"server": {"port": 0}}, items=backups, **more,
                                          knarr={"http": True, "read_patience_ms": 1000 * TIMEOUT_SECONDS, **(knarr or {})})
        http_support.await_gateway(site)
        self.store.do("PUT", "/photos")

    @staticmethod
    def range_of(part):
        return {"Range": "bytes=%d-%d" % (part.start, part.stop - 1)} if part else {}

    def command(self, name, part=None):
        done = self.site.run("read", ROOT + name, *(
            ("--offset", str(part.start), "--limit", str(part.stop - part.start)) if part else ()))
        same((done.returncode, done.stderr), (0, b""))
        return done.stdout

    def python(self, name, part=None):
        with knarr.Client(self.site.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + name) as file:
            file.seek(part.start if part else 0)
            return file.read(part.stop - part.start if part else -1)

    def http(self, name, part=None):
        return http_support.download(self.site, ROOT + name, **self.range_of(part)).body

    def webdav(self, name, part=None):
        return http_support.dav(self.site, "GET", name, **self.range_of(part)).body

    def s3(self, name, part=None):
        return self.store.ask("GET", "/photos/" + name, headers=self.range_of(part)).body


class Read:
    """A read repairs its file, so each read has a file of its own."""

    def __init__(self, client, content, is_part):
        self.client, self.content = client, content
        self.name = "%s-%d-%d.bin" % (client, len(content), is_part)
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


def on_the_primary(site):
    clients = Clients(site, two(site))
    reads = write_files(site, [Read("s3", HUGE, False), Read("command", HUGE, True)])
    for read in reads:
        rot(read.at(site, PRIMARY), read.middle)
        rot(read.at(site, FIRST), read.middle)
    same(wrong(reads, clients), [])
    await_repaired(site, reads, PRIMARY)
    has(site.logged(), "file_damaged", "repairing")


def unchecked_on_the_primary(site):
    clients = Clients(site, two(site))
    reads = write_files(site)
    for read in reads:
        rot(without_checksums(read.at(site, PRIMARY)), read.middle)
        rot(without_checksums(read.at(site, FIRST)), read.middle)
    same(wrong(reads, clients), [])
    await_repaired(site, reads, PRIMARY)


def on_a_backup(site):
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
        same(wrong([read], clients), [])
        await_repaired(site, [read], FIRST)


def redirected(site):
    clients = Clients(site, two(site), knarr=QUICK_MAPS,
                      agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.bin$"], "target": ["b1", "b2"]}]})
    reads = write_files(site)
    for read in reads:
        await_holders(site, os.path.relpath(read.at(site, PRIMARY), at(site, PRIMARY)))
        rot(read.at(site, FIRST), read.middle)
    same(wrong(reads, clients), [])
    for read in reads[:4]:
        rot(read.at(site, "b2"), read.middle)
        has(site.refused("cat", ROOT + read.name), "is damaged")


def cut(site):
    clients = Clients(site, two(site))
    reads = write_files(site)
    for read in reads:
        shorten(read.at(site, PRIMARY), read.middle if read.part else 0)
    same(wrong(reads, clients), [])
    await_repaired(site, reads, PRIMARY)


def repaired_meanwhile(site):
    site.configure()
    site.start()
    put(site, "a", LARGE)
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + "a") as file:
        rot(at(site, PRIMARY, "a"), 10)
        same(file.read(100), LARGE[:100])
        until(lambda: content_of(at(site, PRIMARY, "a")) == LARGE, "the file is written again")
        same(file.read() == LARGE[100:], True)


def no_right_copy(site):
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
    same(clients.http("large", slice(0, MIB)) == LARGE[:MIB], True)
    has(clients.http("edited").decode(), "changed by another program")


def good_file_stays(site):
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
    same(tree(site.path("out")), {name.encode(): b"good" for name in files})
    same(os.path.exists(at(site, PRIMARY, "copy")), False)


def not_copied(site):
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
    same([content_of(at(site, "b2", name)) for name in ("copied", "grows", "cut")] == [LARGE, SMALL + b"x", LARGE[:600]], True)


def appended(site):
    """The running hash of the server spares the second append a read of the file."""
    site.configure()
    site.start()
    put(site, "log", LARGE)
    site.write(ROOT + "log", "a", "--append", "--wait")
    rot(at(site, PRIMARY, "log"), -2)
    site.write(ROOT + "log", "b", "--append", "--wait")
    same(site.run("read", ROOT + "log", "--offset", str(len(LARGE) - 1)).stdout, LARGE[-1:] + b"ab")


def appended_before_a_crash(site, is_torn):
    """The start repeats each append. After a torn one, the range with the old end has no checksum."""
    clients = Clients(site, two(site), knarr={"checkpoint_interval_ms": 600000})
    reads = [Read(client, LARGE + b"tail", is_part) for client in Clients.NAMES[:-1] for is_part in (False, True)]
    for read in reads:
        put(site, read.name, LARGE)
    site.knarr("config", "reload")  # makes a checkpoint
    for read in reads:
        site.write(ROOT + read.name, "tail", "--append", "--wait")
        read.part = read.part and slice(len(LARGE) - 5, len(LARGE))
    site.stop(signal.SIGKILL)
    for read in reads if is_torn else ():
        rot(read.at(site, PRIMARY), -1)
    gateways = len(http_support.addresses(site))
    site.start()
    until(lambda: len(http_support.addresses(site)) > gateways, "the new gateway is ready")
    http_support.await_gateway(site).in_sync()
    for read in reads:
        same(os.getxattr(read.at(site, PRIMARY), "user.knarr.sums").endswith(bytes(4)), is_torn, "the last checksum is 0")
        rot(read.at(site, PRIMARY), len(LARGE) - 2)
    same(wrong(reads, clients), [])
    await_repaired(site, reads, PRIMARY)


def wrong_source(site):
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
                same(file.read() == content, True, name)
    until(lambda: all(content_of(at(site, PRIMARY, name)) == content for name, content in files.items()), "all is repaired")


def cut_and_compared(site):
    """The catalog is lost, too, so only the backup knows the right size."""
    site.configure()
    site.start()
    put(site, "a", SMALL)
    same(site.stop(), 0)
    shorten(at(site, PRIMARY, "a"), 10)
    site.rebuild_catalog()
    site.start()
    site.in_sync()
    same(site.run("read", ROOT + "a", "--offset", "1").stdout, SMALL[1:])


def emptied(site):
    site.configure()
    site.start()
    for name, words in (("a", ("write", ROOT + "a", "--append", "--content", "x")), ("b", ("mv", ROOT + "b", ROOT + "c"))):
        put(site, name, SMALL)
        shorten(at(site, PRIMARY, name), 0)
        has(site.refused(*words), "is damaged")
        until(lambda: site.run(*words).returncode == 0, "the file is repaired")
    site.in_sync()
    same([content_of(at(site, FIRST, name)) for name in "ac"], [SMALL + b"x", SMALL])


def right_but_pending(site):
    """The backup misses a new mode, and its copy is still right."""
    site.configure()
    site.start()
    put(site, "a", LARGE)
    same(site.stop(), 0)
    os.rename(site.path(FIRST), site.path("unplugged"))
    rot(at(site, PRIMARY, "a"))
    site.start()
    site.knarr("chmod", "600", ROOT + "a")
    same(site.stop(), 0)
    os.rename(site.path("unplugged"), site.path(FIRST))
    site.start()
    same(site.run("cat", ROOT + "a").stdout == LARGE, True)
    until(lambda: content_of(at(site, PRIMARY, "a")) == LARGE and site.status()["state"] == "idle", "the file is repaired")
    same(content_of(at(site, FIRST, "a")) == LARGE, True)


def renamed_and_paused(site):
    """The server stops before the backup has got the rename."""
    site.configure()
    site.start()
    put(site, "old/a", LARGE)
    rot(at(site, PRIMARY, "old/a"))
    site.knarr("backup", "pause", FIRST)
    site.knarr("mv", ROOT + "old", ROOT + "new")
    same(site.stop(), 0)
    site.start()
    same(site.run("cat", ROOT + "new/a").stdout == LARGE, True)
    site.knarr("backup", "resume", FIRST)
    until(lambda: all(content_if_there(at(site, where, "new/a")) == LARGE for where in (PRIMARY, FIRST)), "the file is repaired")


def not_restored(site):
    site.configure(two(site))
    site.start()
    put(site, "a", SMALL)
    put(site, "b", SMALL)
    site.in_sync()
    same(site.stop(), 0)
    rot(at(site, FIRST, "a"))
    os.rename(site.path(PRIMARY), site.path("lost"))
    has(site.knarr("recover", "--from", FIRST), "damaged (1)", "(b1: ")
    same([content_of(at(site, PRIMARY, name)) for name in "ab"] == [SMALL, SMALL], True)


stories = [
    ("damage on the primary reaches no client, and is repaired", on_the_primary),
    ("damage in a file without checksums reaches no client, and is repaired", unchecked_on_the_primary),
    ("damage on a backup that serves reads reaches no client, and is repaired", on_a_backup),
    ("damage in redirected content reaches no client", redirected),
    ("a file that has lost its end is damaged", cut),
    ("a read continues after the repair of its file", repaired_meanwhile),
    ("without a right copy, a read fails", no_right_copy),
    ("no download replaces a file with damaged bytes", good_file_stays),
    ("damage is not copied", not_copied),
    ("an append does not make damage right", appended),
    ("a kill after an append leaves no block unchecked", lambda site: appended_before_a_crash(site, False)),
    ("the hash checks a file whose last append was torn", lambda site: appended_before_a_crash(site, True)),
    ("a wrong copy without checksums does not replace a damaged file", wrong_source),
    ("a file that has lost its end stops no comparison", cut_and_compared),
    ("no change builds on a file that has lost all bytes", emptied),
    ("a repair takes the right copy from a backup that waits for the damaged file", right_but_pending),
    ("the right copy is found under its old name, also after a restart", renamed_and_paused),
    ("a recovery takes a damaged file from another backup", not_restored),
]

if __name__ == "__main__":
    main(stories)
