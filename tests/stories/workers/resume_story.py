"""Transfers to a worker resume and take turns. The stories count the bytes on the link."""

import contextlib
import glob
import math
import os
import select
import signal
import socket
import threading

from support import MIB, ROOT, backup, content_of, has, until
from support.disks import Mounted
from support.encryption import configure, damage, key_of
from support.envelope import decrypt
from support.workers import FAR, Worker

SIZE = 6 * MIB
LOSS = MIB // 4  # of one interruption: a part of a message, and the start of a session


class Link:
    """Carries the worker's connection. The link stalls when the server has sent `limit` bytes."""

    def __init__(self, site):
        self.site, self.sent, self.limit, self.ends = site, 0, math.inf, []
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(site.path("link.sock"))
        self.listener.listen()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            with self.listener.accept()[0] as worker, socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
                server.connect(self.site.path("data/.knarr/workers.sock"))
                self.ends = [worker, server]
                self.carry(worker, server)

    def carry(self, worker, server):
        while True:
            for end in select.select([worker, server] if self.sent < self.limit else [worker], [], [], 0.02)[0]:
                data = end.recv(32 << 10)
                if not data:
                    return
                self.sent += len(data) if end is server else 0
                (worker if end is server else server).sendall(data)

    def cut(self):
        for end in self.ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


class Region:
    """A server and its worker."""

    def __init__(self, site, content):
        self.site, self.link, self.worker = site, Link(site), None
        site.start()
        self.put(content)

    def start_worker(self, **more):
        self.worker = Worker(self.site, "ipc://" + self.site.path("link.sock"), **more)

    def put(self, content, name="large"):
        self.site.knarr("put", "-", ROOT + name, stdin=content)
        return content

    def copy(self, name="large"):
        stored = content_of(self.site.path("far/default/resources", name))
        is_encrypted = os.path.exists(self.site.path("keys/master.key"))
        return decrypt(key_of(self.site), "/default/resources/" + name, stored) if is_encrypted else stored

    def partials(self):
        return glob.glob(self.site.path("far/.knarr-partial/*"))

    def kept(self):
        return sum(map(os.path.getsize, self.partials()))

    def pass_bytes(self, count, act=lambda: None):
        """Let more bytes through, until the partial files have these bytes."""
        before = self.kept()
        self.link.limit = self.link.sent + count
        act()
        until(lambda: self.link.sent >= self.link.limit and self.kept() >= before + count - LOSS, "the partial file grows")

    def finish(self, most_bytes):
        self.link.limit = math.inf
        self.site.in_sync()
        until(lambda: not self.partials(), "no partial file remains")
        assert self.link.sent <= most_bytes, (self.link.sent, most_bytes)
        has(self.site.knarr("verify", "--content"), "no findings")

    def restart_worker(self, how=signal.SIGKILL, meanwhile=lambda: None):
        self.worker.stop(how)
        meanwhile()
        self.worker.start()

    def restart_server(self, how):
        self.site.stop(how)
        self.link.cut()
        self.site.start()

    def interrupt_in_each_way(self, begin):
        self.pass_bytes(MIB, begin)
        for interrupt in (self.link.cut, self.restart_worker, lambda: self.restart_server(signal.SIGKILL),
                          lambda: self.restart_worker(signal.SIGTERM)):
            interrupt()
            self.pass_bytes(MIB)
        self.restart_server(signal.SIGTERM)


def resumes(site, prepare):
    """`prepare` stores the file while the worker is absent."""
    content = os.urandom(SIZE)
    region = prepare(site, content)
    region.interrupt_in_each_way(region.start_worker)
    region.finish(SIZE + 5 * LOSS)
    assert region.copy() == content


def test_a_plain_transfer_resumes_after_each_kind_of_interruption(site):
    resumes(site, plain)


def test_a_transfer_from_an_encrypted_primary_resumes(site):
    resumes(site, encrypted)


def test_a_transfer_that_is_encrypted_on_the_way_resumes(site):
    resumes(site, plain_before_encryption)


def test_a_transfer_that_is_encrypted_in_segments_on_the_way_resumes(site):
    resumes(site, in_segments)


def test_a_transfer_of_a_redirected_file_resumes(site):
    resumes(site, redirected)


def plain(site, content):
    site.configure([FAR])
    return Region(site, content)


def encrypted(site, content):
    configure(site, FAR)
    return Region(site, content)


def plain_before_encryption(site, content, **settings):
    region = plain(site, content)
    configure(site, FAR, knarr={"legacy_plaintext": "allow", **settings})
    region.restart_server(signal.SIGTERM)
    return region


def in_segments(site, content):
    return plain_before_encryption(site, content, envelope_segments_from_bytes=MIB)


def redirected(site, content):
    """The worker becomes a target when only a plain backup has the content."""
    def redirect_to(*items):
        configure(site, *items, agfs={"redirects": [
            {"type": "FileOverSizePolicy", "max_size_mb": 1, "target": [item["name"] for item in items]}]})

    holder = backup("b1", site.path("b1"), encryption={"enabled": False})
    redirect_to(holder)
    region = Region(site, content)
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/large")), "the file leaves the primary")
    redirect_to(holder, FAR)
    region.restart_server(signal.SIGTERM)
    return region


def connected(site, **more):
    region = plain(site, b"")
    region.start_worker(**more)
    site.in_sync()
    return region


def append(site, content):
    site.knarr("write", ROOT + "large", "--append", "-", stdin=content)


def test_the_transfer_of_an_appended_tail_resumes(site):
    region, more = connected(site), os.urandom(SIZE)
    head = region.put(os.urandom(SIZE))
    site.in_sync()
    region.worker.stop()
    append(site, more[:-10])
    append(site, more[-10:])
    region.interrupt_in_each_way(region.worker.start)
    assert region.copy() == head
    region.finish(2 * SIZE + 5 * LOSS)
    assert region.copy() == head + more


def test_a_partial_file_counts_only_if_the_present_version_begins_with_its_bytes(site):
    """The worker keeps no versions, because a kept version would save the next transfer."""
    region = connected(site, backup=backup("far", site.path("far"), keep_days=0))
    content, other = os.urandom(SIZE), os.urandom(SIZE)
    for change, expected, needed in (
            (lambda: append(site, b"more"), content + b"more", SIZE - 2 * MIB),
            (lambda: os.truncate(*region.partials(), MIB + 1), content, SIZE - MIB),
            (lambda: damage(*region.partials(), MIB), content, SIZE),
            (lambda: os.truncate(*region.partials(), 2 * SIZE), content, SIZE),
            (lambda: os.link(*region.partials(), site.path("snapshot")), content, SIZE),
            (lambda: region.put(other), other, SIZE),
            (lambda: region.put(b"small"), b"small", 0)):
        region.pass_bytes(2 * MIB, lambda: region.put(content))
        region.restart_worker(meanwhile=change)
        region.finish(region.link.sent + needed + 2 * LOSS)
        assert region.copy() == expected
        site.knarr("rm", ROOT + "large")
        site.in_sync()
        until(lambda: not glob.glob(site.path("far/.knarr-prior/*")), "the worker has no old content")
    assert os.path.getsize(site.path("snapshot")) < 3 * MIB


def test_an_abandoned_partial_file_makes_room(site):
    """The disk has no space for the partial file and the new file together."""
    with Mounted(site, "far", 12 * MIB):
        region = connected(site)
        region.pass_bytes(5 * MIB, lambda: region.put(os.urandom(SIZE)))
        region.worker.stop(signal.SIGKILL)
        site.knarr("rm", ROOT + "large")
        content = region.put(os.urandom(8 * MIB), "next")
        region.worker.start()
        region.finish(13 * MIB + 2 * LOSS)
        assert region.copy("next") == content
        region.worker.stop()


def test_smaller_files_do_not_wait_for_large_files_and_large_files_take_turns(site):
    """The large files need all memory of the worker. The link stalls before any large file can end."""
    region = connected(site)
    region.worker.stop()
    for i in range(5):
        region.put(bytes([i]) * 17 * MIB, "large%d" % i)
    sizes = {"small": 1000, "medium": 200000, "longer": 2 * MIB}
    for name, size in sizes.items():
        region.put(os.urandom(size), name)
    region.link.limit = 16 * MIB
    region.worker.start()
    until(lambda: set(sizes) < set(os.listdir(site.path("far/default/resources"))), "the smaller files arrive")
    until(lambda: sum(os.path.getsize(path) > 0 for path in region.partials()) == 4, "four large files grow")
