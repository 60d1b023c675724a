"""Some services limit the versions of an object, so knarr rewrites none of its own while it runs."""

import collections
import contextlib
import functools
import os
import shutil
import signal

import pytest

from hosted import Hosted, Refusal
from proxy import Proxy
from support import TIMEOUT_SECONDS, Site, backup, has, replace, tree, until
from support.buckets import objects, store, stored_seqs
from support.marks import on
from support.new_machine import RESOURCES
from support.versions import moment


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


# ---- what the marker's versions no longer tell ------------------------------------------------------

versioned = on(pytest.param(functools.partial(Hosted, "versioned"), id="versioned"))


def recover_at(site, service, time, code=0):
    """From an emptied bucket, the code is 1: nothing says that no change has followed its last point."""
    location = f"{service.url}/{service.bucket}/openviking"
    done = site.run("recover", "--location", location, "--access-key", service.key, "--at", time, "--to", "out",
                    stdin=service.secret.encode() + b"\n")
    assert done.returncode == code, done.stdout + done.stderr
    return (done.stdout + done.stderr).decode()


def empty_bucket(service):
    for key in list(service.history):
        service.store(key, None)


@on(Hosted)
def test_an_emptied_bucket_comes_back_if_its_versioning_began_while_the_server_ran(site, service):
    site.configure([store(service)])
    site.start()
    site.write("a", "a", "--wait")
    with service.lock:
        for [version] in service.history.values():
            version.id = "null"
        service.habits.add("versioned")
    write_until_stored(site, service, "b")
    before = moment(site)
    site.stop()
    empty_bucket(service)
    recover_at(site, service, before, code=1)
    assert tree(site.path("out", RESOURCES)) == {b"a": b"a", b"b": b"b"}


@versioned
@pytest.mark.parametrize("is_from_1_2", [False, True])
def test_an_emptied_bucket_comes_back_as_it_was_before_its_first_number(site, service, is_from_1_2):
    os.makedirs(site.path("data/viking/default/resources"))
    replace(site.path("data/viking/default/resources/a"), "imported")
    site.configure([store(service)])
    site.start()
    before = moment(site)
    site.stop()
    if is_from_1_2:
        service.history = {key: versions for key, versions in service.history.items() if "/.knarr-seq/" not in key}
        for version in service.history["openviking/.knarr-place"]:
            version.data = version.data.replace(b"\nformat 2\n", b"\nformat 1\n")
            version.etag = service.etag(version.data)
    empty_bucket(service)
    recover_at(site, service, before, code=1)
    assert tree(site.path("out", RESOURCES)) == {b"a": b"imported"}


@versioned
def test_a_marker_that_is_older_than_all_other_versions_is_no_witness(site, service):
    """Versioning is suspended at once, so only knarr's own history has the earlier time."""
    def suspend(request):
        if service.find("openviking/.knarr-place"):
            service.habits.discard("versioned")

    service.refuse = suspend
    site.configure([store(service, keep_days=30)])
    site.start()
    write_until_stored(site, service, "a")
    before = moment(site)
    site.write("a", "later")
    write_until_stored(site, service, "b")
    site.in_sync()
    site.stop()
    recover_at(site, service, before)
    assert tree(site.path("out", RESOURCES)) == {b"a": b"a"}


# ---- copies, and lost catalogs ----------------------------------------------------------------------


def download(service, directory, skips=None):
    for key in list(service.history):
        name = key.removeprefix("openviking/")
        if not key.endswith("/") and name != skips:
            os.makedirs(os.path.dirname(os.path.join(directory, name)), exist_ok=True)
            with open(os.path.join(directory, name), "wb") as file:
                file.write(service.find(key).data)


def recover_keeps(site, **contents):
    shutil.rmtree(site.path("data/.knarr"))
    site.knarr("recover")
    site.start()
    assert {name: site.knarr("cat", name) for name in contents} == contents


@on(Hosted)
def test_a_primary_that_was_downloaded_to_a_disk_keeps_the_writes_that_no_backup_has(site, service):
    disk = backup("b", site.path("b"))
    site.configure([disk], agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    site.write("a", "first", "--wait")
    site.knarr("backup", "pause", "b")
    site.write("a", "second")
    site.stop()
    download(service, site.path("data/viking"), skips=".knarr-place-seq")
    site.configure([disk])
    recover_keeps(site, a="second")


@on(Hosted)
def test_a_backup_that_was_downloaded_to_a_disk_reveals_a_primary_that_was_set_back(site, service):
    site.configure([store(service)])
    site.start()
    write_until_stored(site, service, "a")
    copy_workspace(site, "snapshot")
    write_until_stored(site, service, "b")
    site.stop(signal.SIGKILL)
    replace_workspace(site, "snapshot")
    download(service, site.path("download"))
    site.configure([backup("store", site.path("download"))])
    site.start()
    until(lambda: "has changes up to 2" in site.run("status").stdout.decode(), "the backup is ahead")


@on(Hosted)
def test_an_imported_primary_keeps_its_first_write_although_no_checkpoint_has_followed(site, service):
    def deny_numbers(request):
        if request.method == "PUT" and "/.knarr-seq/" in request.key:
            raise Refusal(503, "SlowDown")

    service.ask("PUT", f"/{service.bucket}/openviking/default/resources/a", body=b"imported")
    site.configure([backup("b", site.path("b"))], agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.stop()
    site.start()
    service.refuse = deny_numbers
    site.write("a", "the only copy")
    until(lambda: service.find("openviking/default/resources/a").data == b"the only copy", "the primary has the write")
    site.stop(signal.SIGKILL)
    service.refuse = lambda request: None
    recover_keeps(site, a="the only copy")
