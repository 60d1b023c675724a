"""A server changes nothing in a backup's bucket ten seconds after another server has taken it."""

import os
import time

from proxy import Proxy
from services import Ceph
from support import Site, until
from support.buckets import content, error, objects, store
from support.trees import make

FENCE_SECONDS = 10  # as promised in I13


def marker(service):
    return content(service, ".knarr-place", "openviking/")


def test_an_idle_server_reads_the_marker_before_its_next_change(site):
    with Ceph() as service:
        site.configure([store(service)])
        site.start()
        site.write("doc", "old", "--wait")
        site.in_sync()
        until(lambda: b"\nseq 1\n" in marker(service), "the marker has the change, so its next check is a minute away")
        os.mkdir(site.path("new"))
        new = Site(site.programs, site.path("new"))
        try:
            new.configure([store(service)])
            new.knarr("recover", "--from", "store", "--fence")
            taken = time.monotonic()
            new.start()
            new.write("doc", "from the new server", "--wait")
            new.in_sync()
        finally:
            new.close()
        before = objects(service, "openviking/")
        time.sleep(max(0, taken + FENCE_SECONDS - time.monotonic()))
        site.refused("write", "other", "--content", "from the old server", "--wait", "--timeout", "2")
        until(lambda: "server_replaced" in site.logged(), "the old server notices its successor")
        assert objects(service, "openviking/") == before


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
