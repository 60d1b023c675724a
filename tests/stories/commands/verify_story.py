#!/usr/bin/python3
"""What a place tells of the files in it, without anybody reading them; and who compares that: `knarr verify`."""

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


def labels(service, name, prefix="openviking/default/resources/"):
    """What a HEAD tells, but for what S3 itself has to say."""
    status, headers, _ = service.ask("HEAD", "/%s/%s" % (service.bucket, prefix + name))
    same(status, 200, name)
    return {key[len("x-amz-meta-"):].lower(): value for key, value in headers.items()
            if key.lower().startswith("x-amz-meta-")}


def labelled(place, service):
    """By the change that made it and a hash of its content, also of one that went in parts, was moved or copied."""
    place.configure([store(service, s3=PARTS)])
    place.start()
    receipt = json.loads(place.write(ROOT + "small", "hello", "--wait", "--json"))
    found = labels(service, "small")
    same((found["knarr-seq"], found["sha256"]), (str(receipt["seq"]), hashlib.sha256(b"hello").hexdigest()))
    receipt = json.loads(place.knarr("put", "-", ROOT + "large", "--wait", "--json", stdin=os.urandom(12 * MIB)))
    told = (str(receipt["seq"]), receipt["hash"], str(5 * MIB))
    for name, *change in (("large",), ("large", "chmod", "600", ROOT + "large"), ("moved", "mv", ROOT + "large", ROOT + "moved")):
        if change:
            place.knarr(*change)
            place.in_sync()
        found = labels(service, name)
        same((found["knarr-seq"], found["knarr-sha256"], found["knarr-part-bytes"]), told, name)


def misnamed(place, service):
    """Another program changes the primary's file before the upload. The bucket gets no object with these bytes."""
    with Proxy(service) as proxy:
        place.configure([store(proxy, s3=PARTS)])
        place.start()
        proxy.judge = lambda method, path: "refuse"
        place.knarr("put", "-", ROOT + "large", stdin=b"x" * 12 * MIB)
        same(place.stop(), 0)
        with open(place.path("data/viking/default/resources/large"), "r+b") as file:
            file.write(b"y")
        proxy.judge = lambda method, path: None
        place.start()
        until(lambda: "another program has changed" in place.status("store")["reason"], "the path fails")
        same(service.ask("HEAD", "/%s/openviking/default/resources/large" % service.bucket)[0], 404)
        place.knarr("put", "-", ROOT + "large", "--wait", stdin=b"y" * 12 * MIB)
        same(content(service, "large") == b"y" * 12 * MIB, True)
        same(notes(service), [])


def sealed(place, service):
    """Of what is encrypted nobody learns the hash of the content."""
    configure(place, store(service, s3=PARTS))
    place.start()
    put(place, "small", 5, "x", "--wait")
    put(place, "large", 12 * MIB, "x", "--wait")
    same(labels(service, "small")["sha256"], hashlib.sha256(content(service, "small")).hexdigest())
    same(sorted(labels(service, "large")), ["knarr-part-bytes", "knarr-seq", "mode", "mtime"])


def not_again(place, service):
    """What was there before kill -9, and is not noted as that anywhere, costs a HEAD and no upload."""
    with Proxy(service) as proxy:
        def kill(method, path):
            if method == "DELETE" and ".knarr-uploads" in path:
                place.servers[-1].send_signal(signal.SIGKILL)
        place.configure([store(proxy, s3=PARTS)])
        place.start()
        proxy.judge = kill
        place.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        same(place.servers[-1].wait(TIMEOUT_SECONDS), -signal.SIGKILL)
        place.stop()
        not_sent_again(place, proxy, service)


def fill(place):
    for name in ("a", "a-b", "d/a", "d/e/a", "d-e", "e/a"):
        place.write(ROOT + name, name)
    place.write(ROOT + "a.zip", "not for everybody")
    place.knarr("mkdir", ROOT + "empty")
    place.knarr("chmod", "600", ROOT + "d/a")
    place.knarr("put", "-", ROOT + "large", stdin=os.urandom(12 * MIB))
    place.in_sync()


def compared(place, service):
    """Each difference is named, and no object is read for it."""
    with Proxy(service) as proxy:
        place.configure([store(proxy, s3=PARTS), backup("b1", place.path("b1"), excludes=[
            {"type": "FileExtensionPolicy", "extensions": ["zip"]}]), {"name": "cache", "backend": "memory"}])
        place.start()
        fill(place)
        proxy.count()
        same(verify(place), {})
        same([request for request in proxy.count() if request.startswith("GET") and "/default/" in request.split("?")[0]], [])
        same(verify(place, "--content"), {})
        has(place.knarr("verify"), "store: 8 files, no findings", "cache: not scanned")

        there = "/%s/openviking/default/resources/" % service.bucket
        service.ask("DELETE", there + "d/e/a")
        service.ask("PUT", there + "d/f", body=b"nobody's")
        service.ask("PUT", there + "a", body=b"b")
        wrong = place.path("b1/default/resources")
        os.truncate(wrong + "/d-e", 1)
        os.chmod(wrong + "/e/a", 0o600)
        os.rmdir(wrong + "/empty")
        found = {("a", "store"): "different", ("d/e/a", "store"): "missing", ("d-e", "b1"): "different",
                 ("e/a", "b1"): "different", ("empty", "b1"): "missing"}
        held = {("d/f", "store"): "held"}
        same(verify(place), found | held)
        same(repair(place, left=held), found)
        for name, count in ("store", "2 files"), ("b1", "1 file"):  # other bytes are set aside
            has(place.knarr("prune", name, "--yes"), count)
        place.in_sync()
        same(verify(place), {})


def each_byte(place, service):
    """What has the right size and time is right for `verify`, and not for `verify --content`."""
    configure(place, store(service, s3=PARTS), backup("b1", place.path("b1"), encryption={"enabled": False}))
    place.start()
    fill(place)
    same(verify(place, "--content"), {})
    large = place.path("b1/default/resources/large")
    time_ns = os.stat(large).st_mtime_ns
    with open(large, "r+b") as file:
        file.seek(11 * MIB)
        file.write(b"another")
    os.utime(large, ns=(time_ns, time_ns))
    same(verify(place), {})
    same(verify(place, "--content"), {("large", "b1"): "damaged"})


def other_bytes(place, service):
    """An object that says all that the right one says, but for its bytes."""
    place.configure([store(service, s3=PARTS)])
    place.start()
    fill(place)
    found = labels(service, "a-b")
    same(service.ask("PUT", "/%s/openviking/default/resources/a-b" % service.bucket, body=b"a+b",
                     x_amz_meta_mtime=found["mtime"], x_amz_meta_mode=found["mode"])[0], 200)
    same(verify(place), {})
    same(verify(place, "--content"), {("a-b", "store"): "damaged"})
    same(repair(place), {("a-b", "store"): "damaged"})
    same(content(service, "a-b"), b"a-b")


def unreachable(place, service):
    """Who cannot be asked is not well."""
    place.configure([])
    place.start()
    place.write(ROOT + "a", "hello")
    same(place.stop(), 0)
    place.configure([store(service, s3={"bucket": "nobodys"}), backup("b1", place.path("b1"))])
    place.start()
    done = place.run("verify")
    same(done.returncode, 1)
    has(done.stdout.decode(), "store: not seen: ", "NoSuchBucket", "b1: 1 file, no findings")


def left_uploads(place, service):
    """doctor counts what was begun and not ended, and whose it is; however many there are."""
    with Proxy(service) as proxy:
        place.configure([store(proxy, s3=PARTS)])
        place.start()
        proxy.judge = lambda method, path: "stall" if "partNumber=3" in path else None
        place.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        until(lambda: proxy.failed["stall"], "two parts are there")
        place.stop(signal.SIGKILL)
        proxy.judge = lambda method, path: None
        for i in range(1001):  # one more than the service tells at once
            same(service.ask("POST", "/%s/openviking/theirs/%d" % (service.bucket, i), "uploads=")[0], 200)
        same(service.ask("POST", "/%s/elsewhere" % service.bucket, "uploads=")[0], 200)
        has(place.knarr("doctor"), "1 unfinished, and 1001 that others began, or a crash")


stories = [
    ("each object says which change made it, and its hash", on(Ceph, labelled)),
    ("and so in a store of other people's making", on(Swift, labelled)),
    ("no object says a hash that it has not", on(Ceph, misnamed)),
    ("nor that of what was encrypted", on(Ceph, sealed)),
    ("verify names what is missing, too much, or different", on(Ceph, compared)),
    ("also in a store of other people's making", on(Swift, compared)),
    ("verify --content compares each byte, also of what is encrypted", on(Ceph, each_byte)),
    ("and finds an object that only looks like the right one", on(Ceph, other_bytes)),
    ("a place that cannot be asked is told by verify", on(Ceph, unreachable)),
    ("doctor tells our unfinished uploads from others'", on(Ceph, left_uploads)),
    ("an upload that was completed before kill -9 is known by what the object says", on(Ceph, not_again)),
]

if __name__ == "__main__":
    main(stories)
