"""Some services limit the versions of an object, so knarr rewrites none of its own while it runs."""

import collections
import contextlib
import os
import shutil
import signal

from proxy import Proxy
from support import TIMEOUT_SECONDS, Site, has, until
from support.buckets import objects, store, stored_seqs


def own_writes(proxy):
    """Count the requests that made a version of one of knarr's own objects, since the last call."""
    counts = collections.Counter()
    for request, times in proxy.count().items():
        method, path = request.split(" ", 1)
        if method in ("PUT", "DELETE") and "/.knarr-" in path:
            counts[path] += times
    return counts


def write_until_stored(site, service, name):
    before = max(stored_seqs(service), default=0)
    site.write(name, name)
    until(lambda: (seqs := stored_seqs(service)) and min(seqs) > before, "the bucket has only the new number")


def copy_workspace(site, target):
    with site.frozen():
        shutil.copytree(site.path("data"), site.path(target), ignore=shutil.ignore_patterns("*.sock"))


def replace_workspace(site, source):
    shutil.rmtree(site.path("data"))
    os.rename(site.path(source), site.path("data"))


def test_a_busy_backup_keeps_its_marker_and_still_reveals_a_primary_that_was_set_back(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        write_until_stored(site, service, "a")
        copy_workspace(site, "snapshot")
        proxy.count()
        for name in "bc":
            write_until_stored(site, service, name)
        writes = own_writes(proxy)
        assert max(writes.values()) <= 2 and not any(path.endswith(".knarr-place") for path in writes)
        site.stop(signal.SIGKILL)
        replace_workspace(site, "snapshot")
        site.start()
        until(lambda: "has changes up to 3" in site.run("status").stdout.decode(), "the backup is ahead")
        site.knarr("backup", "accept", "store", "--yes")
        site.in_sync()
        site.stop()
        site.start()
        site.write("d", "the backup is no longer ahead", "--wait")


def test_a_bucket_that_was_set_back_under_the_same_marker_is_opened_again(site, service):
    site.configure([store(service)])
    site.start()
    write_until_stored(site, service, "a")
    for name in objects(service, "openviking/.knarr-seq/"):
        service.ask("DELETE", f"/{service.bucket}/openviking/.knarr-seq/{name}")
    site.write("b", "b")
    until(lambda: "backup_down" in site.logged(), "the backup notices")
    site.in_sync()
    assert "b" in objects(service)


def test_a_primary_rewrites_neither_its_lease_nor_its_number_and_notices_an_older_workspace(site, service):
    with Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        write_until_stored(site, service, "a")
        copy_workspace(site, "snapshot")
        proxy.count()
        for name in "bcd":
            write_until_stored(site, service, name)
        until(lambda: proxy.asked[f"GET /{service.bucket}/openviking/.knarr-lease"] >= 3, "three renewals")
        assert max(own_writes(proxy).values()) <= 2
        site.stop()
        replace_workspace(site, "snapshot")
        site.start()
        has(site.logged(), "catalog_lost")
        assert site.knarr("cat", "d") == "d"


def test_a_clone_that_starts_again_and_again_asks_the_running_server_only_once(site, service):
    os.mkdir(site.path("clone"))
    with Proxy(service) as proxy, contextlib.closing(Site(site.programs, site.path("clone"))) as clone:
        settings = {"agfs": {"backend": "s3", "s3": store(proxy)["s3"]}}
        site.configure([], **settings)
        site.start()
        write_until_stored(site, service, "a")
        copy_workspace(site, "clone/data")
        clone.configure([], **settings)
        assert clone.spawn().wait(TIMEOUT_SECONDS) == 1
        has(clone.logged(), "it has 15 s to answer", "another server")
        proxy.count()
        assert clone.spawn().wait(TIMEOUT_SECONDS) == 1
        has(clone.logged(), "knarr backup accept primary")
        assert not own_writes(proxy)
        site.write("b", "the first server goes on")
