#!/usr/bin/python3
"""The metadata that knarr stores with each object, and `knarr verify` on buckets."""

import hashlib
import json
import os
import signal

import paths  # noqa: F401
from encryption_story import configure, put
from proxy import Proxy
from repair_story import repair, verify
from s3_story import MIB, ROOT, content, not_sent_again, notes, on, store
from services import Ceph, Swift
from support import TIMEOUT_SECONDS, backup, has, main, same, until

PARTS = {"part_bytes": 5 * MIB}


def metadata_of(service, name, prefix="openviking/default/resources/"):
    """Return the object's user metadata."""
    status, headers, _ = service.ask("HEAD", "/%s/%s" % (service.bucket, prefix + name))
    same(status, 200, name)
    return {key[len("x-amz-meta-"):].lower(): value for key, value in headers.items()
            if key.lower().startswith("x-amz-meta-")}


def labelled(site, service):
    """This also holds after a multipart upload, a new mode and a rename."""
    site.configure([store(service, s3=PARTS)])
    site.start()
    receipt = json.loads(site.write(ROOT + "small", "hello", "--wait", "--json"))
    found = metadata_of(service, "small")
    same((found["knarr-seq"], found["sha256"]), (str(receipt["seq"]), hashlib.sha256(b"hello").hexdigest()))
    receipt = json.loads(site.knarr("put", "-", ROOT + "large", "--wait", "--json", stdin=os.urandom(12 * MIB)))
    expected = (str(receipt["seq"]), receipt["hash"], str(5 * MIB))
    for name, *change in (("large",), ("large", "chmod", "600", ROOT + "large"), ("moved", "mv", ROOT + "large", ROOT + "moved")):
        if change:
            site.knarr(*change)
            site.in_sync()
        found = metadata_of(service, name)
        same((found["knarr-seq"], found["knarr-sha256"], found["knarr-part-bytes"]), expected, name)


def misnamed(site, service):
    """Another program changes the primary's file before the upload. The bucket gets no object with these bytes."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        proxy.choose_fault = lambda method, path: "refuse"
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 12 * MIB)
        same(site.stop(), 0)
        with open(site.path("data/viking/default/resources/large"), "r+b") as file:
            file.write(b"y")
        proxy.choose_fault = lambda method, path: None
        site.start()
        until(lambda: "another program has changed" in site.status("store")["reason"], "the path fails")
        same(service.ask("HEAD", "/%s/openviking/default/resources/large" % service.bucket)[0], 404)
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"y" * 12 * MIB)
        same(content(service, "large") == b"y" * 12 * MIB, True)
        same(notes(service), [])


def encrypted(site, service):
    configure(site, store(service, s3=PARTS))
    site.start()
    put(site, "small", 5, "x", "--wait")
    put(site, "large", 12 * MIB, "x", "--wait")
    same(metadata_of(service, "small")["sha256"], hashlib.sha256(content(service, "small")).hexdigest())
    same(sorted(metadata_of(service, "large")), ["knarr-part-bytes", "knarr-seq", "mode", "mtime"])


def not_again(site, service):
    """The upload's note is gone, too. The next start needs a HEAD, and no upload."""
    with Proxy(service) as proxy:
        def kill(method, path):
            if method == "DELETE" and ".knarr-uploads" in path:
                site.servers[-1].send_signal(signal.SIGKILL)
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        proxy.choose_fault = kill
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        same(site.servers[-1].wait(TIMEOUT_SECONDS), -signal.SIGKILL)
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


def compared(site, service):
    """Each difference is named, and no object is read for it."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS), backup("b1", site.path("b1"), excludes=[
            {"type": "FileExtensionPolicy", "extensions": ["zip"]}]), {"name": "cache", "backend": "memory"}])
        site.start()
        fill(site)
        proxy.count()
        same(verify(site), {})
        same([request for request in proxy.count() if request.startswith("GET") and "/default/" in request.split("?")[0]], [])
        same(verify(site, "--content"), {})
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
        same(verify(site), found | held)
        same(repair(site, left=held), found)
        for name, count in ("store", "2 files"), ("b1", "1 file"):  # other bytes are set aside
            has(site.knarr("backup", "prune", name, "--yes"), count)
        site.in_sync()
        same(verify(site), {})


def each_byte(site, service):
    """A copy with the right size and time passes `verify` without --content."""
    configure(site, store(service, s3=PARTS), backup("b1", site.path("b1"), encryption={"enabled": False}))
    site.start()
    fill(site)
    same(verify(site, "--content"), {})
    large = site.path("b1/default/resources/large")
    time_ns = os.stat(large).st_mtime_ns
    with open(large, "r+b") as file:
        file.seek(11 * MIB)
        file.write(b"another")
    os.utime(large, ns=(time_ns, time_ns))
    same(verify(site), {})
    same(verify(site, "--content"), {("large", "b1"): "damaged"})


def other_bytes(site, service):
    site.configure([store(service, s3=PARTS)])
    site.start()
    fill(site)
    found = metadata_of(service, "a-b")
    same(service.ask("PUT", "/%s/openviking/default/resources/a-b" % service.bucket, body=b"a+b",
                     x_amz_meta_mtime=found["mtime"], x_amz_meta_mode=found["mode"])[0], 200)
    same(verify(site), {("a-b", "store"): "different"}, "the ETag shows the change")
    same(verify(site, "--content"), {("a-b", "store"): "damaged"})
    same(repair(site), {("a-b", "store"): "damaged"})
    same(content(service, "a-b"), b"a-b")


def unreachable(site, service):
    site.configure([])
    site.start()
    site.write(ROOT + "a", "hello")
    same(site.stop(), 0)
    site.configure([store(service, s3={"bucket": "nobodys"}), backup("b1", site.path("b1"))])
    site.start()
    done = site.run("verify")
    same(done.returncode, 1)
    has(done.stdout.decode(), "store: not seen: ", "NoSuchBucket", "b1: 1 file, no findings")


def left_uploads(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        proxy.choose_fault = lambda method, path: "stall" if "partNumber=3" in path else None
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        until(lambda: proxy.failed["stall"], "two parts are there")
        site.stop(signal.SIGKILL)
        proxy.choose_fault = lambda method, path: None
        for i in range(1001):  # one more than a page of the listing
            same(service.ask("POST", "/%s/openviking/theirs/%d" % (service.bucket, i), "uploads=")[0], 200)
        same(service.ask("POST", "/%s/elsewhere" % service.bucket, "uploads=")[0], 200)
        has(site.knarr("doctor"), "1 unfinished, and 1001 from other programs or a crash")


stories = [
    ("each object in Ceph has the seq and the hash of its change", on(Ceph, labelled)),
    ("each object in Swift has the seq and the hash of its change", on(Swift, labelled)),
    ("no object gets a hash that does not match its bytes", on(Ceph, misnamed)),
    ("an encrypted object shows no hash of the plain content", on(Ceph, encrypted)),
    ("verify names missing, extra and different objects in Ceph", on(Ceph, compared)),
    ("verify names missing, extra and different objects in Swift", on(Swift, compared)),
    ("verify --content compares each byte, also with encryption", on(Ceph, each_byte)),
    ("verify --content finds an object with the right metadata and wrong bytes", on(Ceph, other_bytes)),
    ("verify fails for an unreachable place", on(Ceph, unreachable)),
    ("doctor counts knarr's and other programs' unfinished uploads separately", on(Ceph, left_uploads)),
    ("an upload that was completed before kill -9 is recognised by its metadata", on(Ceph, not_again)),
]

if __name__ == "__main__":
    main(stories)
