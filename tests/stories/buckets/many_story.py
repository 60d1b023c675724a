"""Large loads for a bucket: a backlog of KNARR_STORY_OBJECTS files, and one file of KNARR_STORY_GIB GiB."""

import contextlib
import hashlib
import json
import os
import time

from services import Ceph
from support import MIB, TIMEOUT_SECONDS
from support.buckets import READS, store
from support.processes import peak_kb

OBJECTS = int(os.environ.get("KNARR_STORY_OBJECTS", 20000))
# The libraries, the caches of SQLite, the backlog's 16 MiB of bodies, the stacks of 768 jobs, and the 40 threads of the
# bucket's pool. Each of these has a limit. 1 KiB more for each file would exceed this sum.
MEMORY_KB = 96 << 10
GIB = float(os.environ.get("KNARR_STORY_GIB", 0.5))
LARGE_MEMORY_KB = 128 << 10  # for a file of any size
PREFIX = "openviking/default/resources/many/"
URI = "viking://resources/many"


def make_files(source):
    """Create a fifth of the files in one directory, and the rest in a hundred directories. Return {key: MD5}."""
    expected = {"": hashlib.md5(b"").hexdigest()}
    for i in range(OBJECTS):
        directory = "all/" if i % 5 == 0 else "d%02d/" % (i // 5 % 100)
        if directory not in expected:
            os.makedirs(os.path.join(source, directory))
            expected[directory] = expected[""]
        name = "%sfile-%d" % (directory, i)
        with open(os.path.join(source, name), "w") as file:
            file.write("this is " + name)
        expected[name] = hashlib.md5(b"this is " + name.encode()).hexdigest()
    return expected


@contextlib.contextmanager
def step(what, server):
    """Print the duration of a step, and the server's peak memory."""
    began = time.monotonic()
    yield
    print("    %s: %.0f s, at most %d MiB so far" % (what, time.monotonic() - began, peak_kb(server) >> 10), flush=True)


def catch_up(site):
    """Wait as long as the backlog shrinks, because its duration depends on OBJECTS and on the speed of Ceph."""
    pending = site.status("store")["pending"]
    while pending > 0:
        site.run("wait", "--timeout", str(TIMEOUT_SECONDS), timeout=2 * TIMEOUT_SECONDS)
        before, pending = pending, site.status("store")["pending"]
        assert pending < before, site.knarr("status")
    site.in_sync()


def test_very_many_files_are_copied_to_a_bucket_compared_and_removed_in_bounded_memory(site):
    with Ceph() as service:
        expected = make_files(site.path("source"))
        site.configure([store(service)])
        server = site.start()
        service.kill("client.rgw")  # builds up a backlog
        with step("written", server):
            site.knarr("put", "-r", site.path("source"), URI)
        service.start_gateway()
        with step("in the store", server):
            catch_up(site)
        there = list(service.listed(PREFIX))
        assert {key: tag for key, _, tag, _ in there} == expected, "what is in the store"

        with step("compared", server):
            moved = json.loads(site.knarr("config", "apply", "--wait", "--json"))
        assert moved == {"status": "done", "moved": 0}
        assert list(service.listed(PREFIX)) == there, "nothing was put there again"

        with step("removed", server):
            site.knarr("rm", "-r", URI)
        with step("gone from the store", server):
            catch_up(site)
        assert service.objects(PREFIX) == {}
        assert peak_kb(server) < MEMORY_KB, "%d KiB" % peak_kb(server)


def test_a_large_file_is_copied_to_a_bucket_and_read_back_in_bounded_memory(site):
    """The file is sparse, with three written pieces. Only the bucket serves the read."""
    uri, size = "viking://resources/large", int(GIB * 1024) * MIB
    pieces = {at: os.urandom(MIB) for at in (0, size // 8 // MIB * MIB, size - MIB)}
    with Ceph(durable=True) as service:
        site.configure([store(service, operations=READS)])
        server = site.start()
        site.in_sync()  # waits for the first comparison
        service.kill("client.rgw")  # the bucket must get only the finished file
        with step("written", server):
            for at in sorted(pieces):
                site.knarr("write", uri, "-", "--offset", str(at), stdin=pieces[at])
        service.start_gateway()
        with step("in the store", server):
            site.in_sync()
        assert service.objects("openviking/default/resources/") == {"": 0, "large": size}

        with step("read from the store", server):
            client = site.start_client("get", uri, "-")
            hole = bytes(MIB)
            for at in range(0, size, MIB):
                assert client.stdout.read(MIB) == pieces.get(at, hole), "what is there at %d" % at
            assert (client.stdout.read(), client.wait(TIMEOUT_SECONDS)) == (b"", 0)
        metrics = json.loads(site.knarr("status", "--json"))["read_route_metrics"]
        assert (metrics["backup_hits"] > 0, metrics["primary_hits"]) == (True, 0), metrics
        assert peak_kb(server) < LARGE_MEMORY_KB, "%d KiB" % peak_kb(server)
