#!/usr/bin/python3
"""`knarr restore --at` with the versions that a bucket keeps itself."""

import base64
import hashlib
import json

import paths  # noqa: F401
from encryption_story import configure as encrypt
from page_routes_story import encrypted
from restore_story import lose
from s3_story import on, store
from services import Ceph
from support import content_of, has, main, same, tree, until
from versions_story import ROOT, files, moment, round_trip, seen

VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LOCK = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
        "<Mode>COMPLIANCE</Mode><Days>9</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
LIFECYCLE = ("<LifecycleConfiguration><Rule><ID>old</ID><Filter><Prefix>openviking/</Prefix></Filter>"
             "<Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>%d</NoncurrentDays>"
             "</NoncurrentVersionExpiration></Rule></LifecycleConfiguration>")


def set_up(service, bucket, what, text):
    md5 = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
    status, _, body = service.ask("PUT", "/" + bucket, what + "=", text.encode(), content_md5=md5,
                                  content_type="application/xml")
    same(status, 200, body)


def long_history(place, service):
    """The versions of one key fill more than a page of a listing."""
    place.knarr("put", "-", ROOT + "busy/a", stdin=b"first")
    place.knarr("put", "-", ROOT + "busy/b", stdin=b"behind the page")
    before = moment(place)
    place.knarr("rm", "-r", ROOT + "busy", "--wait")
    key = "/%s/openviking/default/resources/busy/a" % service.bucket
    for _ in range(60):
        same(service.ask("PUT", key, body=b"later")[0], 200)
    service.ask("DELETE", key)
    place.knarr("restore", "b", ROOT + "busy", "--at", before)
    same((files(place)["busy/a"], files(place)["busy/b"]), (b"first", b"behind the page"))


def whole_point(place, service):
    """Only the bucket's own versions have an overwritten file of the last whole point."""
    set_up(service, service.bucket, "versioning", VERSIONING)
    place.configure([store(service, "b", keep_days=7)])
    place.start()
    place.write(ROOT + "a", "first")
    place.in_sync()
    place.knarr("sync", "limit", "b", "100K")
    place.knarr("put", "-", ROOT + "slow", stdin=b"x" * (60 << 20))
    place.write(ROOT + "a", "second", "--wait")
    same(place.stop(), 0)
    lose(place, catalog=True)
    place.knarr("restore", "--whole")
    same(tree(place.path("data/viking/default/resources")), {b"a": b"first"})
    lose(place, catalog=True)
    place.configure([store(service, "b")])
    has(place.knarr("restore", "--whole", code=1), "missing (1)", ROOT + "a")


def drilled_manifest(place, service):
    place.configure([store(service, "b")])
    place.start()
    for number in range(10):  # more segments than the regular checks reach, but no sweep
        place.write(ROOT + "a", str(number), "--wait")
        place.knarr("drill")
    same(service.ask("PUT", "/%s/openviking/.knarr-manifest/%016x" % (service.bucket, 15), body=b"rot")[0], 200)
    has(place.run("drill").stdout.decode(), "the manifest of 'b' is missing or damaged")
    place.knarr("drill")


def versioned(place, service):
    place.configure([store(service, "b", keep_days=7)])
    has(place.knarr("doctor", code=1), "enable versioning")
    place.start()
    until(lambda: "enable versioning" in place.knarr("sync", "status"), "the backup is down, with the reason")
    set_up(service, service.bucket, "versioning", VERSIONING)
    round_trip(place)
    seen(place)
    long_history(place, service)
    has(place.refused("restore", "b", "--at", "8d"), "keeps versions for 7 days")
    has(place.refused("prune", "b", "--versions-before", "1d", "--yes"), "lifecycle rule")
    size = place.status("b")["versions_bytes"]
    place.knarr("sync", "retry")
    until(lambda: place.status("b")["versions_bytes"] >= size + 60 * len("later"), "a count finds the foreign versions")
    size = place.status("b")["versions_bytes"]
    for method, body in ("PUT", b"later"), ("DELETE", b""):
        service.ask(method, "/%s/openviking/default/resources/foreign" % service.bucket, body=body)
    place.knarr("sync", "retry")
    until(lambda: place.status("b")["versions_bytes"] == size + len("later"), "the next count is exact")
    place.in_sync()
    place.knarr("verify")
    same(place.stop(), 0)
    has(place.knarr("doctor"), "for ever")
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 3)
    has(place.knarr("doctor", code=1), "after 3 days")


def locked(place, service):
    same(service.ask("PUT", "/locked", x_amz_bucket_object_lock_enabled="true")[0], 200)
    set_up(service, "locked", "object-lock", LOCK)
    set_up(service, "locked", "lifecycle", LIFECYCLE % 9)
    encrypt(place, store(service, "b", keep_days=7, s3={"bucket": "locked"}))
    place.start()
    round_trip(place)
    seen(place, envelope=100)
    place.knarr("put", "-", ROOT + "parts", "--wait", stdin=b"x" * (9 << 20))
    same(place.stop(), 0)
    has(place.knarr("doctor"), "old versions for 9 days", "Object Lock protects a version for 9 days")


def first_configuration(place, service):
    s3 = store(service, "b")["s3"]
    for name, expected in ("plain", None), ("versioned", 30):
        done = place.run("init", "--config", place.path(name), "--dir", place.path("d"), "--port", "0",
                         "--bucket", service.bucket + "/" + name, "--s3-endpoint", s3["endpoint"],
                         "--access-key", s3["access_key"], stdin=s3["secret_key"].encode() + b"\n")
        same((done.returncode, b"does not keep deleted" in done.stdout), (0, not expected), done.stdout + done.stderr)
        (item,) = json.loads(content_of(place.path(name)))["storage"]["agfs"]["backups"]["items"]
        same(item.get("keep_days"), expected)
        set_up(service, service.bucket, "versioning", VERSIONING)


def for_the_page(place, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    encrypted(place, store(service, "b1", keep_days=7))


stories = [
    ("the page's routes find and restore a deleted file", on(Ceph, for_the_page)),
    ("init keeps 30 days only in a bucket with versioning", on(Ceph, first_configuration)),
    ("a bucket needs versioning, and then its files come back", on(Ceph, versioned)),
    ("a whole point comes back from the versions of a bucket", on(Ceph, whole_point)),
    ("a drill has the manifest of a bucket mended", on(Ceph, drilled_manifest)),
    ("also encrypted files, from a bucket with Object Lock", on(Ceph, locked)),
]

if __name__ == "__main__":
    main(stories)
