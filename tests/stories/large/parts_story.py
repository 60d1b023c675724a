#!/usr/bin/python3
"""An S3 upload in parts is written once, and every other order of events still gives the right object."""

import glob
import os
import random
import re
import signal
import subprocess

import msgpack
import zmq

import paths  # noqa: F401
from s3_api_support import Client, after, md5, serve
from support import DISK, content_of, has, main, needs_private_mounts, needs_root, same, until, without_checksums

MIB = 1 << 20
PART = 5 * MIB
ENCRYPTED = {"encryption": {"enabled": True, "provider": "local", "local": {"key_file": "keys/master.key"}}}


class Upload:
    def __init__(self, site, s3, key="film"):
        self.site, self.s3, self.key, self.path = site, s3, key, "/photos/" + key
        self.id, self.contents = s3.begin_upload(self.path), {}
        self.directory = site.path("data/viking/default/buckets/.uploads/photos_" + self.id)

    def query(self, number):
        return {"uploadId": self.id, "partNumber": number}

    def send(self, number, content=None):
        self.contents[number] = os.urandom(PART) if content is None else content
        self.s3.do("PUT", self.path, self.contents[number], query=self.query(number))

    def send_half(self, number, content=None):
        """Return the connection, after the server has written some of the bytes."""
        other, content, before = Client(self.s3.url), content or os.urandom(PART), written(self.site)
        target, headers = other.prepare("PUT", self.path, content, query=self.query(number))
        other.connection.request("PUT", target, content[:-MIB], {**headers, "Content-Length": str(PART)})
        until(lambda: written(self.site) >= before + 2 * MIB, "the part is on its way")
        return other.connection, content[-MIB:]

    def ask_to_complete(self, numbers=None, headers=None):
        return self.s3.complete(self.path, self.id, [(n, md5(self.contents[n])) for n in numbers or sorted(self.contents)], headers)

    def complete(self, numbers=None):
        """Check the object, its recorded hash and its checksums."""
        reply = self.ask_to_complete(numbers)
        same(reply.status, 200, reply.body)
        whole = b"".join(self.contents[n] for n in numbers or sorted(self.contents))
        assert self.s3.do("GET", self.path).body == whole, "the object has other bytes"
        self.site.knarr("verify", "--content")
        same(os.path.exists(self.directory), False)
        return whole

    def file(self):
        return self.site.path("data/viking/default/buckets/photos", self.key)

    def slot_file(self):
        return os.path.join(self.directory, ".knarr-parts-%d" % PART)


def counter(site, name):
    return int(re.search(r"%s: (\d+)" % name, content_of("/proc/%d/io" % site.servers[-1].pid).decode())[1])


def written(site):
    return counter(site, "wchar")


def begin(site, top=None, **more):
    s3 = serve(site, None, top, **{"items": [], **more})
    s3.do("PUT", "/photos")
    return Upload(site, s3)


def any_order(site):
    s3 = begin(site).s3
    for key, order, last_bytes in (("up", [1, 2, 3, 4], MIB), ("down", [4, 3, 2, 1], PART), ("mixed", [2, 1, 4, 3], 17)):
        upload, before = Upload(site, s3, key), written(site)
        for number in order:
            upload.send(number, os.urandom(last_bytes if number == 4 else PART))
        inode = os.stat(upload.slot_file()).st_ino
        size = len(upload.complete())
        same(os.stat(upload.file()).st_ino, inode, key)
        assert written(site) - before < size + MIB, (key, written(site) - before)


def complete_reads_little(top):
    def story(site):
        if top is ENCRYPTED:
            needs_root()  # a server with keys hides its counters in /proc from its own user
        upload = begin(site, top)
        for number in [*range(2, 13), 1]:
            upload.send(number, bytes([number]) * PART)
        before = counter(site, "rchar")
        same(upload.ask_to_complete().status, 200)
        assert counter(site, "rchar") - before < 35 * MIB, "Complete has read the parts"
        site.knarr("verify", "--content")
    return story


def after_a_crash(site):
    upload = begin(site)
    upload.send(1)
    upload.send(3, os.urandom(MIB))
    connection, _ = upload.send_half(2)
    site.stop(signal.SIGKILL)
    connection.close()
    upload.s3 = after(site, site.start)
    upload.send(2, bytes(PART))  # zeros over the bytes of the first attempt
    upload.complete()
    assert written(site) < PART + 3 * MIB, written(site)


def on_own_disk(site, file_system):
    needs_private_mounts()
    site.disk(file_system, site.path("data"))


def power_cuts(file_system):
    def story(site):
        def cut():
            subprocess.run([DISK, "cut", site.path("data")], check=True)
            site.stop(signal.SIGKILL)
            until(lambda: subprocess.run([DISK, "again", site.path("data")], capture_output=True).returncode == 0, "the disk is back")
            upload.s3 = after(site, site.start)

        on_own_disk(site, file_system)
        upload = begin(site)
        for number in 2, 1:
            upload.send(number)
            cut()
        upload.send(3, b"a small end, which the assembly writes")
        same(upload.ask_to_complete().status, 200)
        cut()
        upload.complete()
    return story


def small_disk(site):
    """The object takes two thirds of the disk."""
    on_own_disk(site, "ext4")
    upload = begin(site)
    for number in range(1, 9):
        upload.send(number)
    upload.complete()


def without_a_disk(site, **more):
    upload = begin(site, **more)
    upload.send(2, b"end")
    upload.send(1)
    same(upload.ask_to_complete().status, 200)
    site.knarr("cp", "s3://photos/film", "s3://photos/copy")
    for key in "film", "copy":
        assert upload.s3.do("GET", "/photos/" + key).body == upload.contents[1] + b"end"


def wrong_requests(site):
    upload = begin(site)
    upload.send(1)
    parts = "s3://.uploads/photos_" + upload.id
    with zmq.Context() as context, context.socket(zmq.DEALER) as client:
        client.connect(site.endpoint())
        client.send(msgpack.packb(["GREET", 1, "test", "", ""]))
        client.recv_multipart()
        for source, how, listed, cause in ((parts, 1, [(1, 0)], "invalid_argument"), (parts, 0, [], "invalid_argument"),
                                           (parts, 0, [(2, 0), (1, 0)], "invalid_argument"), ("", 0, [(1, 0)], "invalid_argument"),
                                           (parts, 0, [(0, 0), (1, 0)], "invalid_argument"), (parts, 0, [(10001, 0)], "invalid_argument"),
                                           (parts, 0, [("x",)], "invalid_argument"), (parts + "/../..", 0, [(0, 0)], "permission_denied"),
                                           (parts, 0, [(1, 5)], "invalid_operation"), (parts, 0, [(2, 0)], "invalid_operation"),
                                           (parts, 0, [(0, 0)], "invalid_operation")):
            client.send_multipart([msgpack.packb(["ASSEMBLE", 2, "viking://resources/file", source, how, 0, 0, 0, 0, 0, b""]),
                                   b"".join(msgpack.packb(["PART", *part]) for part in listed)])
            same(msgpack.unpackb(client.recv_multipart()[0])[2:4], [2, cause], (source, how, listed))
    upload.complete()


def irregular(site):
    s3 = begin(site).s3
    larger = PART + 12345
    for key, sizes, listed in (("unequal", [(1, PART), (2, larger), (3, PART), (4, 9)], None),
                               ("larger-last", [(1, PART), (2, larger)], None),
                               ("last-first", [(3, 2 * MIB), (2, PART), (1, PART)], None),
                               ("repeated", [(1, PART), (2, PART), (1, PART)], None),
                               ("gaps", [(2, PART), (9999, MIB)], None),
                               ("omitted-end", [(1, PART), (2, PART), (3, PART)], [1, 2]),
                               ("omitted-middle", [(1, PART), (2, PART), (3, MIB)], [1, 3]),
                               ("empty", [(1, 0)], None)):
        upload = Upload(site, s3, key)
        for number, size in sizes:
            upload.send(number, os.urandom(size))
        upload.complete(listed)


def late_part(site):
    """A part on its way never changes the finished object, not even if its slot has the right bytes so far."""
    s3 = begin(site).s3
    stored = os.urandom(2 * MIB) + bytes(3 * MIB)
    for key, number, content in ("beyond", 3, None), ("inside", 2, None), ("equal", 2, stored[:-MIB] + os.urandom(MIB)):
        upload = Upload(site, s3, key)
        upload.send(1)
        connection, rest = upload.send_half(number, content)
        upload.send(2, stored)
        whole = upload.complete()
        connection.send(rest)
        assert connection.getresponse().status != 200
        assert content_of(upload.file()) == whole
        same(glob.glob(upload.directory + "*"), [])


def full_disk(site):
    """The copies of unequal parts give way to further parts."""
    on_own_disk(site, "ext4")
    upload = begin(site)
    for number in range(1, 7):
        upload.send(number, os.urandom(PART + (number > 1)))
    upload.ask_to_complete().fails(507, "InsufficientStorage")
    site.write("small", "the disk has space")


def repeated_removal(site):
    """A start repeats the removal of all uploads."""
    s3 = begin(site, knarr={"checkpoint_interval_ms": 600000}).s3
    site.knarr("rm", "-r", "s3://.uploads")
    upload = Upload(site, s3)
    upload.send(1)
    site.stop(signal.SIGKILL)
    upload.s3 = after(site, site.start)
    upload.complete()


def refused_completion(site):
    """A condition fails after the assembly. The upload goes on."""
    upload = begin(site)
    upload.s3.do("PUT", upload.path, b"old")
    upload.send(1)
    upload.ask_to_complete(headers={"If-None-Match": "*"}).fails(412, "PreconditionFailed")
    upload.send(2)
    inode = os.stat(upload.slot_file()).st_ino
    upload.complete()
    same(os.stat(upload.file()).st_ino, inode)


def damaged(site):
    for key, loses_checksums in ("checked", False), ("unchecked", True):
        upload = Upload(site, upload.s3, key) if loses_checksums else begin(site)
        upload.send(2)
        with open(upload.slot_file(), "r+b") as file:
            file.seek(PART + 4321)
            file.write(b"damage")
        if loses_checksums:
            without_checksums(os.path.join(upload.directory, "00002"))
        upload.send(1)
        has(upload.ask_to_complete().fails(400, "InvalidPart"), "Part 2 is damaged")
        upload.send(2)
        upload.complete()


def ordinary_files(site):
    upload = begin(site)
    upload.send(2)
    uri = "s3://.uploads/photos_%s/00002" % upload.id
    site.knarr("verify", "--content")
    site.knarr("cp", uri, "copy")
    site.knarr("put", "-", uri, stdin=b"small")
    site.knarr("put", "data/viking/default/resources/copy", uri[:-1] + "3")
    site.knarr("write", uri[:-1] + "3", "--mode", "append", "--content", "more")
    assert site.run("cat", uri[:-1] + "3").stdout == upload.contents[2] + b"more"
    has(site.refused("mv", uri, "moved"), "cannot be moved")
    upload.s3.do("DELETE", upload.path, query={"uploadId": upload.id})
    same(os.path.exists(upload.directory), False)
    assert content_of(site.path("data/viking/default/resources/copy")) == upload.contents[2]


def holes(site):
    upload = begin(site)
    upload.send(1, b"start" + bytes(PART - 5))
    upload.send(2, bytes(PART))
    upload.complete()
    assert os.stat(upload.file()).st_blocks * 512 < MIB


def random_events(site):
    """Parts of a few sizes, again and again, and restarts."""
    chance = random.Random(int(os.environ.get("KNARR_SEED", 1)))
    s3 = begin(site).s3
    for key in range(3):
        upload = Upload(site, s3, str(key))
        for _ in range(chance.randrange(2, 7)):
            content = chance.choice([bytes, chance.randbytes])(chance.choice([PART, PART, PART, PART + 1]))
            upload.send(chance.randrange(1, 4), content)
            if chance.random() < 0.15:
                site.stop(signal.SIGKILL)
                s3 = upload.s3 = after(site, site.start)
        upload.complete()


if __name__ == "__main__":
    main([
        ("equal parts in any order are written once", any_order),
        ("Complete finds the object assembled", complete_reads_little(None)),
        ("the same with encryption", complete_reads_little(ENCRYPTED)),
        ("after a crash, the stored parts stay in place", after_a_crash),
        ("power cuts lose no part and no object on ext4", power_cuts("ext4")),
        ("nor on XFS", power_cuts("xfs")),
        ("btrfs has slots, too", lambda site: (on_own_disk(site, "btrfs"), any_order(site))),
        ("an object needs its size only once", small_disk),
        ("a primary in memory assembles parts, too", lambda site: without_a_disk(site, agfs={"backend": "memory"})),
        ("a wrong ASSEMBLE is refused, and harms no upload", wrong_requests),
        ("unequal, repeated and omitted parts give the right object", irregular),
        ("unequal parts do not fill the disk", full_disk),
        ("a replay removes no later part", repeated_removal),
        ("a late part never changes the object", late_part),
        ("an upload goes on after a refused Complete", refused_completion),
        ("a damaged part is named, and can be sent again", damaged),
        ("a part is an ordinary file, but stays in its directory", ordinary_files),
        ("zeros in parts become holes", holes),
        ("random parts and crashes give the right object", random_events),
    ])
