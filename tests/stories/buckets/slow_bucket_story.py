"""A slow bucket is not a broken one. network/slow_line_story.py has the same on a real link, for which it needs root."""

import collections
import os
import time

import pytest

from proxy import Proxy
from support import MIB, seconds_of, until
from support.buckets import READS, bucket, content, error, objects, store
from support.trees import make
from support.versions import moment

KIB = 1 << 10
LONGER_THAN_THE_FENCE = 12  # seconds


def begin(site, proxy, **more):
    site.configure([store(proxy, **more)], sync_type="async")
    site.start()
    site.in_sync()
    proxy.pieces.clear()


def on_copies(proxy, answer):
    """Let answer(ask) handle each request for a copy."""
    proxy.choose_fault = lambda method, path: lambda ask: answer(ask) if "x-amz-copy-source" in ask.headers else ask()


def copy_slowly(seconds, copies):
    """Return an answer for on_copies() that takes so long, and adds each request to the list."""
    def answer(ask):
        copies.append(ask)
        time.sleep(seconds)
        return ask()
    return answer


def overwrite(site, old, new):
    """Replace a file, and check that the bucket keeps the old version."""
    site.knarr("put", "-", "image", "--wait", stdin=old)
    at = moment(site)
    site.knarr("put", "-", "image", stdin=new)
    site.in_sync(60)
    assert site.run("get", "image", "-", "--at", at).stdout == old


def test_a_photo_crosses_a_slow_uplink_once(site):
    photo = os.urandom(MIB)
    with bucket(site) as service, Proxy(service) as proxy:
        begin(site, proxy)
        proxy.bytes_per_second = len(photo) / LONGER_THAN_THE_FENCE
        site.knarr("put", "-", "photo.jpg", stdin=photo)
        until(lambda: "photo.jpg" in objects(service) or proxy.received_bytes() > 1.2 * len(photo), "the upload ends")
        assert proxy.received_bytes() < 1.2 * len(photo)
        assert content(service, "photo.jpg") == photo
        site.in_sync()
        site.knarr("status", "--check")


@pytest.mark.slow
def test_an_upload_waits_while_the_marker_cannot_be_read_and_then_goes_on(site, service):
    photo = os.urandom(4 * MIB)
    with Proxy(service) as proxy:
        begin(site, proxy)
        proxy.bytes_per_second = 64 * KIB
        site.knarr("put", "-", "photo.jpg", stdin=photo)
        until(lambda: proxy.received_bytes() > 128 * KIB, "the upload is under way")
        proxy.choose_fault = lambda method, path: "refuse" if path.endswith("/.knarr-place") else None
        time.sleep(LONGER_THAN_THE_FENCE)
        proxy.bytes_per_second = None
        time.sleep(2)  # enough for the rest
        assert "photo.jpg" not in objects(service)
        proxy.choose_fault = lambda method, path: None
        site.in_sync()
        assert proxy.received_bytes() < 1.1 * len(photo)


@pytest.mark.slow
def test_a_small_write_and_a_read_do_not_wait_for_many_slow_uploads(site, service):
    with Proxy(service) as proxy:
        begin(site, proxy, operations=READS)
        proxy.bytes_per_second = 256 * KIB
        make(site, {"%d.jpg" % number: os.urandom(2 * MIB) for number in range(40)})
        site.knarr("put", "-r", site.path("source"), "photos")
        until(lambda: proxy.received_bytes() > MIB, "the uploads are under way")
        site.write("note", "urgent", "--wait", "--timeout", "60")
        proxy.count()
        assert site.knarr("cat", "note") == "urgent"
        assert "GET /knarr/openviking/default/resources/note" in proxy.count()
        assert [name for name in objects(service) if name.endswith(".jpg")] == []
        proxy.bytes_per_second = None


@pytest.mark.slow
def test_a_slow_copy_of_the_old_version_is_not_cut_off(site, service):
    copies = []
    with Proxy(service) as proxy:
        begin(site, proxy, keep_days=30)
        on_copies(proxy, copy_slowly(LONGER_THAN_THE_FENCE, copies))
        overwrite(site, os.urandom(2 * MIB), b"new")
        assert (len(copies), content(service, "image")) == (1, b"new")


@pytest.mark.slow
def test_a_copy_that_is_slower_than_expected_gets_more_time_with_each_attempt(site, service):
    """The attempts get 2, 3 and 5 s, although the size adds next to nothing."""
    copies = []
    with Proxy(service) as proxy:
        begin(site, proxy, keep_days=30, s3={"stall_ms": 1000})
        on_copies(proxy, copy_slowly(4, copies))
        overwrite(site, os.urandom(100 * KIB), b"new")
        assert len(copies) <= 4  # one more on a busy machine


@pytest.mark.slow
def test_rclone_gets_the_time_to_pass_a_file_on(site, service):
    """It acknowledges the parts at once, and sends the whole file across the line when the upload is completed."""
    with Proxy(service) as proxy:
        begin(site, proxy, s3={"stall_ms": 1000, "loses_metadata": True})
        proxy.choose_fault = lambda method, path: method == "POST" and "uploadId" in path and (lambda ask: time.sleep(5) or ask())
        site.knarr("put", "-", "film", "--wait", stdin=os.urandom(9 * MIB))
        assert [count for request, count in proxy.count().items() if "POST" in request and "uploadId" in request] == [1]


@pytest.mark.slow
def test_a_large_file_is_overwritten_although_the_service_cannot_copy(site, service):
    with Proxy(service) as proxy:
        begin(site, proxy, keep_days=30)
        on_copies(proxy, lambda ask: error(501, "NotImplemented"))
        overwrite(site, os.urandom(9 * MIB), b"new")
        assert content(service, "image") == b"new"
        site.knarr("verify", "--content")


def busiest_second(proxy):
    seconds = collections.Counter()
    for arrival, length in proxy.pieces:
        seconds[int(arrival)] += length
    return max(seconds.values())


@pytest.mark.slow
@pytest.mark.parametrize("sizes", [[12 * MIB], [MIB] * 12, [8 * KIB] * 1000], ids=["parts", "files", "small files"])
def test_a_rate_limit_holds_in_every_second(site, service, sizes):
    with Proxy(service) as proxy:
        begin(site, proxy)
        site.knarr("backup", "limit", "store", "2M")
        make(site, {str(number): os.urandom(size) for number, size in enumerate(sizes)})
        site.knarr("put", "-r", site.path("source"), "d")
        site.in_sync()
        assert busiest_second(proxy) < 2 * 2 * MIB  # a busy machine delivers some pieces late


@pytest.mark.slow
def test_a_rate_limit_slows_verify_but_no_read_or_drill_and_ends_at_once(site, service):
    film = os.urandom(6 * MIB)
    with Proxy(service) as proxy:
        begin(site, proxy, operations=READS)
        site.knarr("put", "-", "film", "--wait", stdin=film)
        site.in_sync()
        site.knarr("backup", "limit", "store", "2M")
        assert seconds_of(lambda: site.knarr("verify", "--content")) > 2.5
        site.knarr("backup", "limit", "store", "1K")  # the film would take hours
        site.knarr("put", "-", "second", stdin=os.urandom(6 * MIB))
        assert site.run("cat", "film").stdout == film
        site.knarr("backup", "limit", "store", "off")
        site.in_sync()


@pytest.mark.slow
def test_a_bucket_is_not_down_while_each_of_its_files_is_checked_for_encryption(site, service):
    reads = []

    def read_slowly(ask):
        reads.append(ask)
        time.sleep(1)
        return ask()

    with Proxy(service) as proxy:
        begin(site, proxy)
        make(site, {"%d.jpg" % number: b"photo" for number in range(45)})
        site.knarr("put", "-r", site.path("source"), "photos", "--wait")
        proxy.choose_fault = lambda method, path: read_slowly if method == "GET" and path.endswith(".jpg") else None
        assert "Done." in site.knarr("key", "encrypt")
        site.knarr("put", "-", "later", stdin=b"x")
        site.in_sync(120)
        site.knarr("status", "--check")
        assert "backup_down" not in site.logged()
        assert len(reads) < 3 * 45, "each file is read to convert it, and to check the result, but not before"
