#!/usr/bin/python3
"""`restore` and `recover --at` from buckets with and without versioning."""

import base64
import hashlib
import json
import os
import re
import shutil
import urllib.parse

import paths  # noqa: F401
from costs import Meter
from encrypt_story import follow_advice
from encryption_story import SECRET, configure as encrypt
from page_routes_story import encrypted
from recover_story import lose_primary
from s3_story import objects, on, store
from services import Ceph
from support import content_of, has, main, same, tree
from versions_story import ROOT, browse_the_past, history, moment, round_trip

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


def drilled_manifest(site, service):
    site.configure([store(service, "b")])
    site.start()
    for number in range(10):  # more segments than the regular checks reach, but no sweep
        site.write(ROOT + "a", str(number), "--wait")
        site.knarr("drill")
    same(service.ask("PUT", "/%s/openviking/.knarr-manifest/%016x" % (service.bucket, 15), body=b"rot")[0], 200)
    has(site.run("drill").stdout.decode(), "the manifest of 'b' is missing or damaged")
    site.knarr("drill")


def copies(service):
    return objects(service, "openviking/.knarr-prior/")


def unversioned(site, service):
    site.configure([store(service, "b", keep_days=7)])
    has(site.knarr("doctor"), "keeps copies of old files for 7 days")
    site.start()
    round_trip(site)
    browse_the_past(site)
    site.knarr("verify", "--content")


def versioned(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    site.configure([store(service, "b", keep_days=7)])
    site.start()
    round_trip(site)
    browse_the_past(site, shares_content=False)
    site.knarr("verify")
    site.knarr("verify", "--content")
    same(site.stop(), 0)
    has(site.knarr("doctor"), "for ever")


def without_copies(site, service):
    """A PUT, a multipart upload, a new mode and a rename each make a version with an id."""
    set_up(service, service.bucket, "versioning", VERSIONING)
    large = b"x" * (9 << 20)
    with Meter(service) as meter:
        site.configure([store(meter, "b", keep_days=7)])
        site.start()
        for content in b"small", large:
            site.knarr("put", "-", "a", "--wait", stdin=content)
        for path in "a", "b":
            site.write(path, path, "--wait")
        site.knarr("chmod", "600", "a", "--wait")
        site.knarr("mv", "b", "a", "--wait")
        site.knarr("rm", "a", "--wait")
        assert history(site, "a") == [None, b"b", b"a", b"a", large, b"small"]
        same([request for request in meter.requests.of("PUT", "COPY", "DELETE")
              if "knarr-prior" in request.path or "versionId" in request.path], [])
        site.knarr("verify", "--content")
        oldest = next(request.path for request in meter.requests if "versionId" in request.path)
        same(service.ask("DELETE", *oldest.split("?"))[0], 204)
        has(site.knarr("verify", "--content", code=1), "version")
        site.knarr("backup", "prune", "b", "--yes")
        site.knarr("verify", "--content")


def switched(site, service):
    written = []

    def count_copies():
        """Restart, and replace the file twice."""
        before = len(copies(service))
        site.start()
        for _ in range(2):
            written.insert(0, b"version %d" % len(written))
            site.knarr("put", "-", "a", "--wait", stdin=written[0])
        same(history(site, "a"), written)
        site.in_sync()
        same(site.stop(), 0)
        return len(copies(service)) - before

    site.configure([store(service, "b", keep_days=7)])
    same(count_copies(), 1)
    set_up(service, service.bucket, "versioning", VERSIONING)
    same(count_copies(), 1, "only the object from before the versioning")
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 3)
    has(site.knarr("doctor"), "after 3 days", "knarr copies old files")
    same(count_copies(), 2, "the rule is too short")
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 7)
    same(count_copies(), 0)
    set_up(service, service.bucket, "versioning", VERSIONING.replace("Enabled", "Suspended"))
    same(count_copies(), 2)


def old_form(site, service):
    """An intruder encrypts the files with a new key, and keeps that key."""
    set_up(service, service.bucket, "versioning", VERSIONING)
    encrypt(site, store(service, "b", keep_days=7))
    site.start()
    site.write("a", "precious")
    before = moment(site)
    same(site.stop(), 0)
    shutil.copytree(site.path("keys"), site.path("saved"))
    site.run("key", "rotate", "--key-only", check=True)
    site.start()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    same(site.stop(), 0)
    shutil.rmtree(site.path("keys"))
    os.rename(site.path("saved"), site.path("keys"))
    lose_primary(site, catalog=True)
    site.knarr("recover", "--at", before)
    site.start()
    same(site.knarr("read", "a"), "precious")


def emptied(site, service):
    """An intruder has the bucket's keys. The versions of the marker fill more than a page of a listing."""
    set_up(service, service.bucket, "versioning", VERSIONING)
    site.configure([store(service, "b", keep_days=7)])
    site.start()
    for path in "a", "d/b c+d", "gone":
        site.write(path, path, "--wait")
    site.knarr("rm", "gone")
    before = moment(site)
    site.write("a", "scrambled", "--wait")
    same(site.stop(), 0)
    for _ in range(60):
        service.ask("PUT", "/%s/openviking/.knarr-place" % service.bucket, body=b"junk")
    for key in objects(service, ""):
        service.ask("DELETE", "/%s/%s" % (service.bucket, urllib.parse.quote(key)))
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b", "--at", before, "--consistent")
    same(tree(site.path("data/viking/default/resources")), {b"a": b"a", b"d": None, b"d/b c+d": b"d/b c+d"})


def locked(site, service):
    same(service.ask("PUT", "/locked", x_amz_bucket_object_lock_enabled="true")[0], 200)
    set_up(service, "locked", "object-lock", LOCK)
    set_up(service, "locked", "lifecycle", LIFECYCLE % 9)
    encrypt(site, store(service, "b", keep_days=7, s3={"bucket": "locked"}))
    site.start()
    round_trip(site)
    browse_the_past(site, envelope=100, shares_content=False)
    site.knarr("put", "-", ROOT + "parts", "--wait", stdin=b"x" * (9 << 20))
    same(site.stop(), 0)
    has(site.knarr("doctor"), "old versions for 9 days", "Object Lock protects a version for 9 days")


def first_configuration(site, service):
    s3 = store(service, "b")["s3"]
    for name in "plain", "versioned":
        done = site.run("init", "--config", site.path(name), "--dir", site.path("d"), "--port", "0",
                        "--bucket", service.bucket + "/" + name, "--s3-endpoint", s3["endpoint"],
                        "--access-key", s3["access_key"], stdin=s3["secret_key"].encode() + b"\n")
        same(done.returncode, 0, done.stdout + done.stderr)
        (item,) = json.loads(content_of(site.path(name)))["storage"]["agfs"]["backups"]["items"]
        same(item.get("keep_days"), 30)
        set_up(service, service.bucket, "versioning", VERSIONING)


def for_the_page(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    encrypted(site, store(service, "b1", keep_days=7))


def plain_objects(site, service):
    def plain_versions():
        listing = service.ask("GET", "/" + service.bucket, "versions=")[2].decode()
        found = re.findall(r"<Version><Key>(.*?)</Key><VersionId>(.*?)</VersionId>", listing)
        return [key for key, version in found if SECRET.encode() in service.ask("GET", "/%s/%s" % (service.bucket, key), "versionId=" + version)[2]]

    set_up(service, service.bucket, "versioning", VERSIONING)
    for _ in range(2):
        service.ask("PUT", "/%s/neighbour" % service.bucket, body=SECRET.encode())
    site.configure([store(service, "b", keep_days=7)])
    site.start()
    for name in "a", "a", "removed":
        site.write(ROOT + name, SECRET + name, "--wait")
    site.knarr("rm", ROOT + "removed", "--wait")
    follow_advice(site, site.knarr("key", "encrypt"), AWS_ACCESS_KEY_ID=service.key, AWS_SECRET_ACCESS_KEY=service.secret, AWS_CA_BUNDLE="")
    same(plain_versions(), ["neighbour"] * 2)
    site.knarr("verify", "--content")


stories = [
    ("the commands that encrypt prints remove the plain objects of a versioned bucket", on(Ceph, plain_objects)),
    ("the page's routes find and restore a deleted file", on(Ceph, for_the_page)),
    ("init keeps 30 days in any bucket", on(Ceph, first_configuration)),
    ("files come back from a bucket without versioning", on(Ceph, unversioned)),
    ("files come back from a bucket with versioning", on(Ceph, versioned)),
    ("a versioned bucket copies no old object, and a scan finds a lost version", on(Ceph, without_copies)),
    ("versions survive when the versioning or its rule changes", on(Ceph, switched)),
    ("a versioned bucket keeps the old form after a new key", on(Ceph, old_form)),
    ("files come back from a versioned bucket that an intruder has emptied", on(Ceph, emptied)),
    ("a drill triggers the repair of a bucket's manifest", on(Ceph, drilled_manifest)),
    ("encrypted files come back from a bucket with Object Lock", on(Ceph, locked)),
]

if __name__ == "__main__":
    main(stories)
