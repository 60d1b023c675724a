#!/usr/bin/python3
"""A damaged copy is never served while another one is right: for every client, whole and in parts."""

import contextlib
import os
import random
import shutil
import sys

sys.dont_write_bytecode = True

import paths  # noqa: F401
import http_support
import knarr
import s3_api_support
from read_story import reading
from repair_story import PRIMARY, ROOT, at, await_keepers, edit, put, rot
from support import TIMEOUT_SECONDS, backup, content_if_there, content_of, has, main, same, tree, until, without_checksums

MIB = 1 << 20
SMALL = random.Random(1).randbytes(1000)
LARGE = random.Random(2).randbytes(2 * MIB + 5)  # the middle is in the second piece
HUGE = random.Random(3).randbytes(13 * MIB)  # a checksum covers two blocks
FIRST = "b1"


class Clients:
    """Each method returns a file, or the bytes from `part.start` to `part.stop`."""

    NAMES = ("command", "python", "http", "webdav", "s3")

    def __init__(self, place, backups, **more):
        self.place = place
        self.store = s3_api_support.serve(place, top={"server": {"port": 0}}, items=backups, **more,
                                          knarr={"http": True, "read_patience_ms": 1000 * TIMEOUT_SECONDS})
        http_support.found_at(place)
        self.store.do("PUT", "/photos")

    @staticmethod
    def range_of(part):
        return {"Range": "bytes=%d-%d" % (part.start, part.stop - 1)} if part else {}

    def command(self, name, part=None):
        done = self.place.run("read", ROOT + name, *(
            ("--offset", str(part.start), "--limit", str(part.stop - part.start)) if part else ()))
        same((done.returncode, done.stderr), (0, b""))
        return done.stdout

    def python(self, name, part=None):
        with knarr.Client(self.place.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + name) as file:
            file.seek(part.start if part else 0)
            return file.read(part.stop - part.start if part else -1)

    def http(self, name, part=None):
        return http_support.download(self.place, ROOT + name, **self.range_of(part)).body

    def webdav(self, name, part=None):
        return http_support.dav(self.place, "GET", name, **self.range_of(part)).body

    def s3(self, name, part=None):
        return self.store.ask("GET", "/photos/" + name, headers=self.range_of(part)).body


class Read:
    """A read repairs its file, so each read has a file of its own."""

    def __init__(self, client, content, is_part):
        self.client, self.content = client, content
        self.name = "%s-%d-%d.bin" % (client, len(content), is_part)
        self.middle = len(content) // 2
        self.part = slice(self.middle - 10, self.middle + 10) if is_part else None

    def at(self, place, where):
        return place.path(where, "default", "buckets/photos" if self.client == "s3" else "resources", self.name)

    def is_right(self, clients):
        return getattr(clients, self.client)(self.name, self.part) == self.content[self.part or slice(None)]


def write_files(place, more=()):
    reads = [Read(client, content, is_part) for client in Clients.NAMES for content in (SMALL, LARGE)
             for is_part in (False, True)] + list(more)
    for read in reads:
        place.knarr("put", "-", ("s3://photos/" if read.client == "s3" else ROOT) + read.name, stdin=read.content)
    place.in_sync()
    return reads


def two(place):
    return [backup("b1", place.path("b1")), backup("b2", place.path("b2"))]


def shorten(path, size):
    before = os.stat(path)
    os.truncate(path, size)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def wrong(reads, clients):
    return [read.name for read in reads if not read.is_right(clients)]


def await_mended(place, reads, where):
    until(lambda: all(content_of(read.at(place, where)) == read.content for read in reads), "the files are written again")


def on_the_primary(place):
    clients = Clients(place, two(place))
    reads = write_files(place, [Read("s3", HUGE, False), Read("command", HUGE, True)])
    for read in reads:
        rot(read.at(place, PRIMARY), read.middle)
        rot(read.at(place, FIRST), read.middle)
    same(wrong(reads, clients), [])
    await_mended(place, reads, PRIMARY)
    has(place.said(), "file_damaged", "mending")


def unchecked_on_the_primary(place):
    clients = Clients(place, two(place))
    reads = write_files(place)
    for read in reads:
        rot(without_checksums(read.at(place, PRIMARY)), read.middle)
        rot(without_checksums(read.at(place, FIRST)), read.middle)
    same(wrong(reads, clients), [])
    await_mended(place, reads, PRIMARY)


def on_a_backup(place):
    """The gateway asks the server only if policies may redirect files."""
    clients = Clients(place, [reading(two(place)[0])],
                      agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.none$"], "target": [FIRST]}]})
    reads = write_files(place)

    def hits():
        return place.status(FIRST)["reads"]["hits"]

    for read in reads[::3]:  # a failed backup rests for a while
        before = hits()
        until(lambda: read.is_right(clients) and hits() > before, "the backup answers")
        rot(read.at(place, FIRST), read.middle)
        same(wrong([read], clients), [])
        await_mended(place, [read], FIRST)


def redirected(place):
    clients = Clients(place, two(place),
                      agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["\\.bin$"], "target": ["b1", "b2"]}]})
    reads = write_files(place)
    for read in reads:
        await_keepers(place, os.path.relpath(read.at(place, PRIMARY), at(place, PRIMARY)))
        rot(read.at(place, FIRST), read.middle)
    same(wrong(reads, clients), [])
    for read in reads[:4]:
        rot(read.at(place, "b2"), read.middle)
        has(place.refused("cat", ROOT + read.name), "is damaged")


def cut(place):
    clients = Clients(place, two(place))
    reads = write_files(place)
    for read in reads:
        shorten(read.at(place, PRIMARY), read.middle if read.part else 0)
    same(wrong(reads, clients), [])
    await_mended(place, reads, PRIMARY)


def repaired_meanwhile(place):
    place.configure()
    place.start()
    put(place, "a", LARGE)
    with knarr.Client(place.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + "a") as file:
        rot(at(place, PRIMARY, "a"), 10)
        same(file.read(100), LARGE[:100])
        until(lambda: content_of(at(place, PRIMARY, "a")) == LARGE, "the file is written again")
        same(file.read() == LARGE[100:], True)


def no_right_copy(place):
    clients = Clients(place, [])
    for uri, content in ((ROOT + "small", SMALL), (ROOT + "large", LARGE), (ROOT + "edited", SMALL), ("s3://photos/a", SMALL)):
        place.knarr("put", "-", uri, stdin=content)
    rot(at(place, PRIMARY, "small"))
    rot(at(place, PRIMARY, "large"), -1)
    rot(place.path(PRIMARY, "default/buckets/photos/a"))
    edit(at(place, PRIMARY, "edited"), SMALL[::-1])
    has(clients.http("small").decode(), "is damaged", "the primary's directory")
    has(clients.s3("a").decode(), "<Error>", "is damaged")
    has(place.refused("read", ROOT + "small", "--offset", "1"), "is damaged", "the primary's directory")
    same(clients.http("large", slice(0, MIB)) == LARGE[:MIB], True)
    has(clients.http("edited").decode(), "changed by another program")


def good_file_stays(place):
    """With and without checksums; the backup's copy is damaged, too."""
    place.configure()
    place.start()
    files = {"small": SMALL, "large": LARGE, "bare-small": SMALL, "bare-large": LARGE}
    os.mkdir(place.path("out"))
    for name, content in files.items():
        put(place, "d/" + name, content)
        with open(place.path("out", name), "wb") as file:
            file.write(b"good")
        for path in at(place, PRIMARY, "d/" + name), at(place, FIRST, "d/" + name):
            rot(without_checksums(path) if "bare" in name else path, -1)
    with knarr.Client(place.endpoint(), timeout=TIMEOUT_SECONDS) as client, contextlib.suppress(OSError):
        client.get(ROOT + "d/large", place.path("out/large"))
    for name in files:
        uri = ROOT + "d/" + name
        for words in ("get", uri, "out/" + name), ("get", uri, "-"), ("cat", uri), ("cp", uri, ROOT + "copy"):
            has(place.refused(*words), "is damaged")
    has(place.refused("get", "-r", ROOT + "d", "out"), "is damaged")
    same(tree(place.path("out")), {name.encode(): b"good" for name in files})
    same(os.path.exists(at(place, PRIMARY, "copy")), False)


def not_copied(place):
    """Neither a new backup nor a change takes the damage."""
    place.configure(two(place)[:1])
    place.start()
    for name, content in (("copied", LARGE), ("grows", SMALL), ("cut", LARGE)):
        put(place, name, content)
        rot(at(place, PRIMARY, name), 500)
    for words in (("write", ROOT + "grows", "--append", "--content", "x"), ("truncate", ROOT + "cut", "600")):
        has(place.refused(*words), "is damaged")
        until(lambda: place.run(*words).returncode == 0, "the file is mended")
    place.configure(two(place))
    place.knarr("reload")
    until(lambda: os.path.exists(at(place, "b2", "copied")), "the new backup is filled")
    place.in_sync()
    same([content_of(at(place, "b2", name)) for name in ("copied", "grows", "cut")] == [LARGE, SMALL + b"x", LARGE[:600]], True)


def appended(place):
    """The running hash of the server spares the second append a read of the file."""
    place.configure()
    place.start()
    put(place, "log", LARGE)
    place.write(ROOT + "log", "a", "--append", "--wait")
    rot(at(place, PRIMARY, "log"), -2)
    place.write(ROOT + "log", "b", "--append", "--wait")
    same(place.run("read", ROOT + "log", "--offset", str(len(LARGE) - 1)).stdout, LARGE[-1:] + b"ab")


def wrong_lender(place):
    place.configure(two(place))
    place.start()
    files = {"short": SMALL, "other": SMALL, "large": LARGE}
    for name, content in files.items():
        put(place, name, content)
        rot(at(place, PRIMARY, name), len(content) // 2 + 10)
    shorten(without_checksums(at(place, FIRST, "short")), 100)
    shorten(without_checksums(at(place, FIRST, "large")), MIB + 100)
    rot(without_checksums(at(place, FIRST, "other")))
    with knarr.Client(place.endpoint(), timeout=TIMEOUT_SECONDS) as client:
        for name, content in files.items():
            with client.open(ROOT + name) as file:
                same(file.read() == content, True, name)
    until(lambda: all(content_of(at(place, PRIMARY, name)) == content for name, content in files.items()), "all is mended")


def cut_and_compared(place):
    """Without its catalog, the server compares the backup."""
    place.configure()
    place.start()
    put(place, "a", SMALL)
    same(place.stop(), 0)
    shorten(at(place, PRIMARY, "a"), 10)
    shutil.rmtree(place.path("data/.knarr"))
    place.start()
    place.in_sync()
    same(place.run("read", ROOT + "a", "--offset", "1").stdout, SMALL[1:])


def emptied(place):
    place.configure()
    place.start()
    for name, words in (("a", ("write", ROOT + "a", "--append", "--content", "x")), ("b", ("mv", ROOT + "b", ROOT + "c"))):
        put(place, name, SMALL)
        shorten(at(place, PRIMARY, name), 0)
        has(place.refused(*words), "is damaged")
        until(lambda: place.run(*words).returncode == 0, "the file is mended")
    place.in_sync()
    same([content_of(at(place, FIRST, name)) for name in "ac"], [SMALL + b"x", SMALL])


def right_but_pending(place):
    """The backup misses a new mode, and its copy is still right."""
    place.configure()
    place.start()
    put(place, "a", LARGE)
    same(place.stop(), 0)
    os.rename(place.path(FIRST), place.path("unplugged"))
    rot(at(place, PRIMARY, "a"))
    place.start()
    place.knarr("chmod", "600", ROOT + "a")
    same(place.stop(), 0)
    os.rename(place.path("unplugged"), place.path(FIRST))
    place.start()
    same(place.run("cat", ROOT + "a").stdout == LARGE, True)
    until(lambda: content_of(at(place, PRIMARY, "a")) == LARGE and place.status()["state"] == "idle", "the file is mended")
    same(content_of(at(place, FIRST, "a")) == LARGE, True)


def renamed_and_paused(place):
    """The server stops before the backup has got the rename."""
    place.configure()
    place.start()
    put(place, "old/a", LARGE)
    rot(at(place, PRIMARY, "old/a"))
    place.knarr("sync", "pause", FIRST)
    place.knarr("mv", ROOT + "old", ROOT + "new")
    same(place.stop(), 0)
    place.start()
    same(place.run("cat", ROOT + "new/a").stdout == LARGE, True)
    place.knarr("sync", "resume", FIRST)
    until(lambda: all(content_if_there(at(place, where, "new/a")) == LARGE for where in (PRIMARY, FIRST)), "the file is mended")


def not_restored(place):
    place.configure(two(place))
    place.start()
    put(place, "a", SMALL)
    put(place, "b", SMALL)
    place.in_sync()
    same(place.stop(), 0)
    rot(at(place, FIRST, "a"))
    os.rename(place.path(PRIMARY), place.path("lost"))
    has(place.knarr("restore", FIRST), "damaged (1)", "(b1: ")
    same([content_of(at(place, PRIMARY, name)) for name in "ab"] == [SMALL, SMALL], True)


stories = [
    ("damage on the primary reaches no client, and is mended", on_the_primary),
    ("also without checksums", unchecked_on_the_primary),
    ("damage on a backup that serves reads reaches no client, and is mended", on_a_backup),
    ("damage in redirected content reaches no client", redirected),
    ("a file that has lost its end is damaged", cut),
    ("a read continues after the repair of its file", repaired_meanwhile),
    ("without a right copy, a read fails", no_right_copy),
    ("no download replaces a file with damaged bytes", good_file_stays),
    ("damage is not copied", not_copied),
    ("an append does not make damage right", appended),
    ("a wrong copy without checksums does not replace a damaged file", wrong_lender),
    ("a file that has lost its end stops no comparison", cut_and_compared),
    ("no change builds on a file that has lost all bytes", emptied),
    ("a mend takes the right copy from a backup that waits for the damaged file", right_but_pending),
    ("the right copy is found under its old name, also after a restart", renamed_and_paused),
    ("a restore takes a damaged file from another backup", not_restored),
]

if __name__ == "__main__":
    main(stories)
