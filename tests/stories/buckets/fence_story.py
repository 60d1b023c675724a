"""A server changes nothing in a backup's bucket ten seconds after another server has taken it."""

import contextlib
import os
import tempfile
import time

import pytest

from proxy import Proxy
from services import Ceph
from support import MIB, Site, has, until
from support.buckets import error, objects, store, stored_seqs
from support.trees import make


def test_an_idle_server_reads_the_marker_before_its_next_change(site):
    with Ceph() as service:
        site.configure([store(service)])
        site.start()
        site.write("doc", "old", "--wait")
        site.in_sync()
        until(lambda: stored_seqs(service) == [1], "the marker has the change, so its next check is a minute away")
        os.mkdir(site.path("new"))
        new = Site(site.programs, site.path("new"))
        try:
            new.configure([store(service)])
            new.knarr("recover", "--from", "store", "--fence")
            new.start()
            new.write("doc", "from the new server", "--wait")
            new.in_sync()
        finally:
            new.close()
        before = objects(service, "openviking/")
        site.refused("write", "other", "--content", "from the old server", "--wait", "--timeout", "2")
        until(lambda: "server_replaced" in site.logged(), "the old server notices its successor")
        assert objects(service, "openviking/") == before


def test_a_recovery_gets_every_write_that_the_living_old_server_has_acknowledged(site, service):
    with contextlib.closing(Site(site.programs, tempfile.mkdtemp(dir=site.directory))) as new:
        site.configure([store(service)])
        site.start()
        site.write("0", "x", "--wait")
        new.configure([store(service)])
        recovery = new.start_client("recover", "--from", "store", "--fence")
        count = 1
        while site.run("write", str(count), "--content", "x", "--wait", "--timeout", "20").returncode == 0:
            count += 1
        has(recovery.communicate()[0].decode(), "waits for 15 s")
        assert recovery.returncode == 0
        new.start()
        assert [new.knarr("cat", str(number)) for number in range(count)] == ["x"] * count
        new.write("doc", "from the new server", "--wait")


@pytest.mark.parametrize("size", [4 * MIB, 9 * MIB], ids=["one request", "in parts"])
@pytest.mark.parametrize("sees_marker", [True, False], ids=["seeing", "blind"])
def test_a_promotion_stops_the_old_server_in_the_middle_of_a_slow_upload(site, service, size, sees_marker):
    """The line becomes fast once the new server runs, so the old upload would end at once."""
    with Proxy(service) as proxy, contextlib.closing(Site(site.programs, tempfile.mkdtemp(dir=site.directory))) as new:
        site.configure([store(proxy, s3={"stall_ms": 600000})], sync_type="async")
        site.start()
        site.write("doc", "old", "--wait")
        site.in_sync()
        proxy.bytes_per_second = 16 << 10
        site.knarr("put", "-", "film", stdin=os.urandom(size))
        until(lambda: proxy.received_bytes() > 100 << 10, "the upload is under way")
        if not sees_marker:
            proxy.choose_fault = lambda method, path: "refuse" if path.endswith("/.knarr-place") else None
        new.configure([store(service)])
        has(new.knarr("promote", "store", "--yes", code=1), "missing (1)", "film")
        new.start()
        new.write("doc", "from the new server")
        proxy.bytes_per_second = None
        if not sees_marker:
            time.sleep(5)  # nothing must happen
            proxy.choose_fault = lambda method, path: None
        until(lambda: "server_replaced" in site.logged(), "the old server notices its successor")
        assert objects(service) == {"": 0, "doc": len("from the new server")}


def test_a_bucket_that_fails_during_a_long_cleanup_is_soon_down(site, service):
    """Each removal of an old copy reads the marker anew. The manifest, whose failure ends the session, must not wait for them all."""
    removals, reads = [], []

    def remove_slowly(ask):
        removals.append(ask)
        time.sleep(1)
        return ask()

    def fail_slowly(ask):
        reads.append(ask)
        time.sleep(1)
        return error(403, "AccessDenied")

    def choose_fault(method, path):
        if removals and path.endswith("/.knarr-place"):
            return fail_slowly
        return remove_slowly if method == "DELETE" and ".knarr-prior" in path else None

    with Proxy(service) as proxy:
        proxy.choose_fault = choose_fault
        site.configure([store(proxy, keep_days=0)], sync_type="async")
        site.start()
        for version in b"old", b"newer":
            make(site, {str(number): b"%s %d" % (version, number) for number in range(100)})
            site.knarr("put", "-r", site.path("source"), "d")
            site.in_sync()
        until(lambda: len(reads) > 3, "the fence has run out")
        site.write("later", "needs a segment")
        before = len(reads)
        until(lambda: "backup_down" in site.logged() or len(reads) > before + 20, "the backup is down")
        assert "backup_down" in site.logged()


def test_an_idle_bucket_that_stops_answering_is_down(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy)], sync_type="async")
        site.start()
        site.write("doc", "old")
        site.in_sync()
        until(lambda: stored_seqs(service) == [1], "the backup has nothing left to write")
        proxy.choose_fault = lambda method, path: "cut"
        until(lambda: "backup_down" in site.logged(), "two checks of the marker have failed", seconds=240)
        assert site.status("store")["state"] == "down"
        proxy.choose_fault = lambda method, path: None
        until(lambda: site.status("store")["state"] == "idle", "the bucket is back")
