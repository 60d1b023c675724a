"""The metadata that knarr stores with each object, and `knarr verify` on buckets."""

import hashlib
import json
import os
import signal

from proxy import Proxy
from services import Ceph, Swift
from support import MIB, ROOT, TIMEOUT_SECONDS, backup, has, until
from support.buckets import content, not_sent_again, notes, store
from support.damage import repair, verify
from support.encryption import configure
from support.marks import on
from support.redirects import put

PARTS = {"part_bytes": 5 * MIB}


def metadata_of(service, name, prefix="openviking/default/resources/"):
    """Return the object's user metadata."""
    status, headers, _ = service.ask("HEAD", "/%s/%s" % (service.bucket, prefix + name))
    assert status == 200, name
    return {key[len("x-amz-meta-"):].lower(): value for key, value in headers.items()
            if key.lower().startswith("x-amz-meta-")}


@on(Ceph, Swift)
def test_each_object_in_a_bucket_has_the_seq_and_the_hash_of_its_change(site, service):
    """This also holds after a multipart upload, a new mode and a rename."""
    site.configure([store(service, s3=PARTS)])
    site.start()
    receipt = json.loads(site.write(ROOT + "small", "hello", "--wait", "--json"))
    found = metadata_of(service, "small")
    assert (found["knarr-seq"], found["sha256"]) == (str(receipt["seq"]), hashlib.sha256(b"hello").hexdigest())
    receipt = json.loads(site.knarr("put", "-", ROOT + "large", "--wait", "--json", stdin=os.urandom(12 * MIB)))
    expected = (str(receipt["seq"]), receipt["hash"], str(5 * MIB))
    for name, *change in (("large",), ("large", "chmod", "600", ROOT + "large"), ("moved", "mv", ROOT + "large", ROOT + "moved")):
        if change:
            site.knarr(*change)
            site.in_sync()
        found = metadata_of(service, name)
        assert (found["knarr-seq"], found["knarr-sha256"], found["knarr-part-bytes"]) == expected, name


def test_no_object_gets_a_hash_that_does_not_match_its_bytes(site, service):
    """Another program changes the primary's file before the upload. The bucket gets no object with these bytes."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        proxy.choose_fault = lambda method, path: "refuse"
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 12 * MIB)
        assert site.stop() == 0
        with open(site.path("data/viking/default/resources/large"), "r+b") as file:
            file.write(b"y")
        proxy.choose_fault = lambda method, path: None
        site.start()
        until(lambda: "another program has changed" in site.status("store")["reason"], "the path fails")
        assert service.ask("HEAD", "/%s/openviking/default/resources/large" % service.bucket)[0] == 404
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"y" * 12 * MIB)
        assert content(service, "large") == b"y" * 12 * MIB
        assert notes(service) == []


def test_an_encrypted_object_shows_no_hash_of_the_plain_content(site, service):
    configure(site, store(service, s3=PARTS))
    site.start()
    put(site, "small", 5, "x", "--wait")
    put(site, "large", 12 * MIB, "x", "--wait")
    assert metadata_of(service, "small")["sha256"] == hashlib.sha256(content(service, "small")).hexdigest()
    assert sorted(metadata_of(service, "large")) == ["knarr-part-bytes", "knarr-seq", "mode", "mtime"]


def test_an_upload_that_was_completed_before_kill_9_is_recognised_by_its_metadata(site, service):
    """The upload's note is gone, too. The next start needs a HEAD, and no upload."""
    with Proxy(service) as proxy:
        def kill(method, path):
            if method == "DELETE" and ".knarr-uploads" in path:
                site.servers[-1].send_signal(signal.SIGKILL)
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        proxy.choose_fault = kill
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        assert site.servers[-1].wait(TIMEOUT_SECONDS) == -signal.SIGKILL
        site.stop()
        not_sent_again(site, proxy, service)


def fill(site):
    for name in ("a", "a-b", "d/a", "d/e/a", "d-e", "e/a"):
        site.write(ROOT + name, name)
    site.write(ROOT + "a.zip", "not for everybody")
    site.knarr("mkdir", ROOT + "empty")
    site.knarr("chmod", "600", ROOT + "d/a")
    site.knarr("put", "-", ROOT + "large", stdin=os.urandom(12 * MIB))
    site.in_sync()


@on(Ceph, Swift)
def test_verify_names_missing_extra_and_different_objects_in_a_bucket(site, service):
    """Each difference is named, and no object is read for it."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS), backup("b1", site.path("b1"), excludes=[
            {"type": "FileExtensionPolicy", "extensions": ["zip"]}]), {"name": "cache", "backend": "memory"}])
        site.start()
        fill(site)
        proxy.count()
        assert verify(site) == {}
        assert [request for request in proxy.count() if request.startswith("GET") and "/default/" in request.split("?")[0]] == []
        assert verify(site, "--content") == {}
        has(site.knarr("verify"), "store: 8 files, no findings", "cache: not scanned")

        there = "/%s/openviking/default/resources/" % service.bucket
        service.ask("DELETE", there + "d/e/a")
        service.ask("PUT", there + "d/f", body=b"nobody's")
        service.ask("PUT", there + "a", body=b"b")
        wrong = site.path("b1/default/resources")
        os.truncate(wrong + "/d-e", 1)
        os.chmod(wrong + "/e/a", 0o600)
        os.rmdir(wrong + "/empty")
        found = {("a", "store"): "different", ("d/e/a", "store"): "missing", ("d-e", "b1"): "different",
                 ("e/a", "b1"): "different", ("empty", "b1"): "missing"}
        held = {("d/f", "store"): "unknown"}
        assert verify(site) == found | held
        assert repair(site, left=held) == found
        for name, count in ("store", "2 files"), ("b1", "1 file"):  # other bytes are set aside
            has(site.knarr("backup", "prune", name, "--yes"), count)
        site.in_sync()
        assert verify(site) == {}


def test_verify_content_compares_each_byte_also_with_encryption(site, service):
    """A copy with the right size and time passes `verify` without --content."""
    configure(site, store(service, s3=PARTS), backup("b1", site.path("b1"), encryption={"enabled": False}))
    site.start()
    fill(site)
    assert verify(site, "--content") == {}
    large = site.path("b1/default/resources/large")
    time_ns = os.stat(large).st_mtime_ns
    with open(large, "r+b") as file:
        file.seek(11 * MIB)
        file.write(b"another")
    os.utime(large, ns=(time_ns, time_ns))
    assert verify(site) == {}
    assert verify(site, "--content") == {("large", "b1"): "damaged"}


def test_verify_content_finds_an_object_with_the_right_metadata_and_wrong_bytes(site, service):
    site.configure([store(service, s3=PARTS)])
    site.start()
    fill(site)
    found = metadata_of(service, "a-b")
    assert service.ask("PUT", "/%s/openviking/default/resources/a-b" % service.bucket, body=b"a+b",
                       x_amz_meta_mtime=found["mtime"], x_amz_meta_mode=found["mode"])[0] == 200
    assert verify(site) == {("a-b", "store"): "different"}, "the ETag shows the change"
    assert verify(site, "--content") == {("a-b", "store"): "damaged"}
    assert repair(site) == {("a-b", "store"): "different"}, "a repair only lists the bucket"
    assert content(service, "a-b") == b"a-b"


def test_verify_fails_for_an_unreachable_place(site, service):
    site.configure([])
    site.start()
    site.write(ROOT + "a", "hello")
    assert site.stop() == 0
    site.configure([store(service, s3={"bucket": "nobodys"}), backup("b1", site.path("b1"))])
    site.start()
    done = site.run("verify")
    assert done.returncode == 1
    has(done.stdout.decode(), "store: not seen: ", "NoSuchBucket", "b1: 1 file, no findings")


def test_doctor_counts_knarrs_and_other_programs_unfinished_uploads_separately(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        proxy.choose_fault = lambda method, path: "stall" if "partNumber=3" in path else None
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        until(lambda: proxy.failed["stall"], "two parts are there")
        site.stop(signal.SIGKILL)
        proxy.choose_fault = lambda method, path: None
        for i in range(1001):  # one more than a page of the listing
            assert service.ask("POST", "/%s/openviking/theirs/%d" % (service.bucket, i), "uploads=")[0] == 200
        assert service.ask("POST", "/%s/elsewhere" % service.bucket, "uploads=")[0] == 200
        has(site.knarr("doctor"), "1 unfinished, and 1001 from other programs or a crash")
