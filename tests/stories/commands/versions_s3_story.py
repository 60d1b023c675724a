#!/usr/bin/python3
"""`knarr restore --at` with the versions that a bucket keeps itself."""

import base64
import hashlib
import json

import paths  # noqa: F401
from encryption_story import configure as encrypt
from page_routes_story import encrypted
from restore_story import lose_primary
from s3_story import on, store
from services import Ceph
from support import content_of, has, main, same, tree, until
from versions_story import ROOT, files, moment, round_trip, browse_the_past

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


def long_history(site, service):
    """The versions of one key fill more than a page of a listing."""
    site.knarr("put", "-", ROOT + "busy/a", stdin=b"first")
    site.knarr("put", "-", ROOT + "busy/b", stdin=b"behind the page")
    before = moment(site)
    site.knarr("rm", "-r", ROOT + "busy", "--wait")
    key = "/%s/openviking/default/resources/busy/a" % service.bucket
    for _ in range(60):
        same(service.ask("PUT", key, body=b"later")[0], 200)
    service.ask("DELETE", key)
    site.knarr("restore", "b", ROOT + "busy", "--at", before)
    same((files(site)["busy/a"], files(site)["busy/b"]), (b"first", b"behind the page"))


def drilled_manifest(site, service):
    site.configure([store(service, "b")])
    site.start()
    for number in range(10):  # more segments than the regular checks reach, but no sweep
        site.write(ROOT + "a", str(number), "--wait")
        site.knarr("drill")
    same(service.ask("PUT", "/%s/openviking/.knarr-manifest/%016x" % (service.bucket, 15), body=b"rot")[0], 200)
    has(site.run("drill").stdout.decode(), "the manifest of 'b' is missing or damaged")
    site.knarr("drill")


def versioned(site, service):
    site.configure([store(service, "b", keep_days=7)])
    has(site.knarr("doctor", code=1), "enable versioning")
    site.start()
    until(lambda: "enable versioning" in site.knarr("sync", "status"), "the backup is down, with the reason")
    set_up(service, service.bucket, "versioning", VERSIONING)
    round_trip(site)
    browse_the_past(site)
    long_history(site, service)
    has(site.refused("restore", "b", "--at", "8d"), "keeps versions for 7 days")
    has(site.refused("prune", "b", "--versions-before", "1d", "--yes"), "lifecycle rule")
    size = site.status("b")["versions_bytes"]
    site.knarr("sync", "retry")
    until(lambda: site.status("b")["versions_bytes"] >= size + 60 * len("later"), "a count finds the foreign versions")
    size = site.status("b")["versions_bytes"]
    for method, body in ("PUT", b"later"), ("DELETE", b""):
        service.ask(method, "/%s/openviking/default/resources/foreign" % service.bucket, body=body)
    site.knarr("sync", "retry")
    until(lambda: site.status("b")["versions_bytes"] == size + len("later"), "the next count is exact")
    site.in_sync()
    site.knarr("verify")
    same(site.stop(), 0)
    has(site.knarr("doctor"), "for ever")
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 3)
    has(site.knarr("doctor", code=1), "after 3 days")


def locked(site, service):
    same(service.ask("PUT", "/locked", x_amz_bucket_object_lock_enabled="true")[0], 200)
    set_up(service, "locked", "object-lock", LOCK)
    set_up(service, "locked", "lifecycle", LIFECYCLE % 9)
    encrypt(site, store(service, "b", keep_days=7, s3={"bucket": "locked"}))
    site.start()
    round_trip(site)
    browse_the_past(site, envelope=100)
    site.knarr("put", "-", ROOT + "parts", "--wait", stdin=b"x" * (9 << 20))
    same(site.stop(), 0)
    has(site.knarr("doctor"), "old versions for 9 days", "Object Lock protects a version for 9 days")


def first_configuration(site, service):
    s3 = store(service, "b")["s3"]
    for name, expected in ("plain", None), ("versioned", 30):
        done = site.run("init", "--config", site.path(name), "--dir", site.path("d"), "--port", "0",
                        "--bucket", service.bucket + "/" + name, "--s3-endpoint", s3["endpoint"],
                        "--access-key", s3["access_key"], stdin=s3["secret_key"].encode() + b"\n")
        same((done.returncode, b"does not keep deleted" in done.stdout), (0, not expected), done.stdout + done.stderr)
        (item,) = json.loads(content_of(site.path(name)))["storage"]["agfs"]["backups"]["items"]
        same(item.get("keep_days"), expected)
        set_up(service, service.bucket, "versioning", VERSIONING)


def for_the_page(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    encrypted(site, store(service, "b1", keep_days=7))


stories = [
    ("the page's routes find and restore a deleted file", on(Ceph, for_the_page)),
    ("init keeps 30 days only in a bucket with versioning", on(Ceph, first_configuration)),
    ("a bucket needs versioning, and then its files come back", on(Ceph, versioned)),
    ("a drill triggers the repair of a bucket's manifest", on(Ceph, drilled_manifest)),
    ("encrypted files come back from a bucket with Object Lock", on(Ceph, locked)),
]

if __name__ == "__main__":
    main(stories)
