"""The whole life of a backup behind a home line: real TCP, and a router whose queue holds several seconds."""

import contextlib
import json
import os
import re
import shutil
import signal
import time

import pytest

from regions import Regions
from services import Ceph
from support import MIB, TIMEOUT_SECONDS, Site, needs_root, same, until
from support.buckets import store
from support.health import problems
from support.s3_endpoint import files, same_files
from support.trees import make

KIB = 1 << 10
QUEUE_MS = 8000
OVERHEAD = 1.25  # headers of packets and of requests, and the manifest
SMALL_BYTES = 300 * KIB  # what a step may send without moving any content
DEFAULTS = {"breaker_max_ms": 10000, "read_patience_ms": 500}  # as a user has them


def photos(count, size):
    return {"%d.jpg" % number: os.urandom(size) for number in range(count)}


def notes(count):
    return {"notes/%d.txt" % number: os.urandom(2000) for number in range(count)}


def few_files():
    """At 2 Mbit/s, the largest takes longer than a bucket's fence."""
    return {"large.jpg": os.urandom(3 * MIB), **photos(4, 300 * KIB), **notes(20)}


def many_files():
    return {"film.mp4": os.urandom(10 * MIB), **photos(40, MIB), **notes(200)}


on_each_line = pytest.mark.parametrize("mbit, new_files", [(2, few_files), (20, many_files)], ids=["2 Mbit/s", "20 Mbit/s"])


class Line:
    """The server and its clients are at home, and the backup is far away."""

    def __init__(self, site, net):
        self.site, self.net = site, net
        for region in "home", "far":  # unlike BBR, Reno fills every queue, as Linux's default does
            with net.inside(region), open("/proc/sys/net/ipv4/tcp_congestion_control", "w") as setting:
                setting.write("reno")

    def slow_down(self, mbit):
        self.net.link("home", "far", delay_ms=20, rate_mbit=mbit, queue_ms=QUEUE_MS)

    @contextlib.contextmanager
    def carries(self, up=0, down=0):
        """Assert that the block moves so many bytes of content about once. Acknowledgements go the other way."""
        before = self.net.sent_bytes("home"), self.net.sent_bytes("far")
        began = time.monotonic()
        yield
        sent = self.net.sent_bytes("home") - before[0], self.net.sent_bytes("far") - before[1]
        print("%d KiB up for %d, %d KiB down for %d, in %.0f s" % (
            sent[0] / KIB, up / KIB, sent[1] / KIB, down / KIB, time.monotonic() - began))
        assert sent[0] <= OVERHEAD * up + down / 10 + SMALL_BYTES
        assert sent[1] <= OVERHEAD * down + up / 10 + SMALL_BYTES

    def calmly(self, *words):
        """Run a command, and assert that the status reports nothing but the lag meanwhile."""
        command = self.site.start_client(*words)
        end = time.monotonic() + TIMEOUT_SECONDS
        while command.poll() is None:
            assert time.monotonic() < end, "%s does not end" % words[0]
            for backup in json.loads(self.site.knarr("status", "--json"))["backups"]:
                assert backup["state"] in ("idle", "filling", "syncing", "behind"), backup
            assert set(problems(self.site)) <= {"backup_lagging", "first_copy_pending"}
            time.sleep(1)
        same(command.returncode, 0, "%s: %s" % (words[0], b"".join(command.communicate())))
        same(re.findall(r".* (?:warn|error) .*", self.site.logged()), [])

    def put(self, new_files):
        shutil.rmtree(self.site.path("source"), ignore_errors=True)
        make(self.site, new_files)
        with self.carries(up=size_of(new_files)):
            self.calmly("put", "-r", self.site.path("source"), "home")
            self.calmly("wait", "--timeout", str(TIMEOUT_SECONDS))


def size_of(some_files):
    return sum(map(len, some_files.values()))


@pytest.fixture
def line(site):
    needs_root()
    with Regions("home", "far", programs=site.programs) as net, net.inside("home"):
        yield Line(site, net)


@pytest.fixture
def far_bucket(line):
    """The settings of a bucket in Ceph."""
    service = Ceph()
    service.address = "0.0.0.0"
    with contextlib.ExitStack() as stack:
        with line.net.inside("far"):
            stack.enter_context(service)
        yield {**store(service)["s3"], "endpoint": "http://%s:%d" % (line.net.address("far"), service.port)}


def fill_and_overwrite(line, mbit, new_files):
    """Return the present files, and the bytes of the earlier versions."""
    line.site.in_sync()
    line.slow_down(mbit)
    first, second = new_files(), dict(list(new_files().items())[::2])
    line.put(first)
    line.put(second)
    return {**first, **second}, size_of(second)


def serves(site, expected):
    shutil.rmtree(site.path("out"), ignore_errors=True)
    site.knarr("get", "-r", "home", site.path("out"))
    same_files(files(site.path("out")), expected)


def lose_workspace(site):
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path("data"))


@on_each_line
def test_a_bucket(site, line, far_bucket, mbit, new_files):
    site.configure([{"name": "far", "backend": "s3", "keep_days": 30, "s3": far_bucket}], knarr=DEFAULTS, sync_type="async")
    site.start()
    present, versions_bytes = fill_and_overwrite(line, mbit, new_files)
    with line.carries(down=size_of(present) + versions_bytes):
        line.calmly("verify", "--content")
    with line.carries(down=size_of(present)):
        line.calmly("drill", "far", "--all")
    lose_workspace(site)
    with line.carries(down=size_of(present)):
        site.knarr("recover")
        site.start()
        line.calmly("wait", "--timeout", str(TIMEOUT_SECONDS))
    serves(site, present)
    with line.carries(down=size_of(present) + versions_bytes):  # it verifies the bucket first
        site.knarr("promote", "far", "--yes")
    with line.carries(down=size_of(present)):
        serves(site, present)


@on_each_line
def test_a_worker(site, line, mbit, new_files):
    site.configure([], knarr=DEFAULTS)
    site.start()
    invitation = site.knarr("backup", "add", "far", "--worker", "--host", line.net.address("home")).strip()
    os.mkdir(site.path("region"))
    with contextlib.closing(Site(site.programs, site.path("region"))) as region:
        with line.net.inside("far"):
            region.knarr("join", invitation, "--dir", region.path("copy"), "--config", region.conf, name="knarr-worker")
            region.spawn("knarr-worker")
        present, _ = fill_and_overwrite(line, mbit, new_files)
        with line.carries():  # the worker reads its own disk
            line.calmly("verify", "--content")
        with line.carries(down=size_of(present)):
            line.calmly("drill", "far", "--all")
        site.stop(signal.SIGKILL)
        shutil.rmtree(site.path("data/viking"))
        with line.carries(down=size_of(present)):
            site.knarr("recover")
            site.start()
            line.calmly("wait", "--timeout", str(TIMEOUT_SECONDS))
        serves(site, present)
        site.stop(signal.SIGKILL)
        os.mkdir(site.path("successor"))
        with contextlib.closing(Site(site.programs, site.path("successor"))) as successor, line.net.inside("far"):
            words = "promote", "--location", region.path("copy"), "--dir", successor.path("data"), "--yes"
            until(lambda: successor.run(*words).returncode == 0, "the worker has closed its directory")
            successor.start()
            serves(successor, present)


def test_a_bucket_takes_writes_while_verify_fills_the_line(site, line, far_bucket):
    site.configure([{"name": "far", "backend": "s3", "s3": far_bucket}], knarr=DEFAULTS, sync_type="async")
    site.start()
    line.put(photos(16, MIB))
    line.slow_down(2)
    verify = site.start_client("verify", "--content")
    while verify.poll() is None:
        line.calmly("write", "note", "--content", str(time.time()), "--wait", "--timeout", "60")
    same(verify.returncode, 0)


def test_a_primary_in_a_bucket_keeps_its_lease(site, line, far_bucket):
    """Many clients write at once, and later a scan reads many files at once."""
    new_files = {"large.jpg": os.urandom(3 * MIB), **photos(23, 400 * KIB)}
    site.primary = {"backend": "s3", "s3": far_bucket}
    site.configure(knarr=DEFAULTS, sync_type="async")
    site.start()
    line.slow_down(2)
    make(site, new_files)
    with line.carries(up=size_of(new_files), down=size_of(new_files)):  # the backup gets its copies from the bucket
        writers = [site.start_client("put", site.path("source", name), "home/" + name) for name in new_files]
        same([writer.communicate()[1] for writer in writers], [b""] * len(writers))
        line.calmly("wait", "--timeout", str(TIMEOUT_SECONDS))
    with line.carries(down=size_of(new_files)):
        line.calmly("get", "-r", "home", site.path("out"))
    same_files(files(site.path("out")), new_files)
    with line.carries(down=size_of(new_files)):
        line.calmly("verify", "--content")
