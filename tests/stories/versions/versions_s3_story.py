"""`restore` and `recover --at` from buckets with and without versioning."""

import json
import os
import re
import shutil
import urllib.parse

from proxy import Proxy
from support import ROOT, has, tree, until
from support.buckets import LIFECYCLE, VERSIONING, objects, set_up, store
from support.costs import Meter
from support.encryption import SECRET, configure as encrypt, follow_advice
from support.page import encrypted
from support.recovery import lose_primary
from support.versions import browse_the_past, history, moment, round_trip

LOCK = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
        "<Mode>COMPLIANCE</Mode><Days>9</Days></DefaultRetention></Rule></ObjectLockConfiguration>")


def test_a_drill_triggers_the_repair_of_a_buckets_manifest(site, service):
    site.configure([store(service, "b")])
    site.start()
    for number in range(10):  # more segments than the regular checks reach, but no sweep
        site.write(ROOT + "a", str(number), "--wait")
        site.knarr("drill")
    assert service.ask("PUT", "/%s/openviking/.knarr-manifest/%016x" % (service.bucket, 15), body=b"rot")[0] == 200
    has(site.run("drill").stdout.decode(), "the manifest of 'b' is missing or damaged")
    site.knarr("drill")


def copies(service):
    return objects(service, "openviking/.knarr-prior/")


def test_files_come_back_from_a_bucket_without_versioning(site, service):
    site.configure([store(service, "b", keep_days=7)])
    has(site.knarr("doctor"), "keeps copies of old files for 7 days")
    site.start()
    round_trip(site)
    browse_the_past(site)
    site.knarr("verify", "--content")


def test_an_unrecorded_copy_of_an_equal_encrypted_file_is_a_good_version(site, service):
    """An interrupted removal of the twin leaves such a copy. It has the same name as the file's, but other encrypted bytes."""
    def refuse_copies(method, path):
        if method == "PUT" and "/.knarr-prior/" in path:
            refused.append(path)
            return "refuse"

    refused = []
    file, twin = ("/%s/openviking/default/resources/%s" % (service.bucket, name) for name in ("file", "twin"))
    with Proxy(service) as proxy:
        encrypt(site, store(proxy, "b", keep_days=7))
        site.start()
        site.write("file", "equal")
        site.write("twin", "equal")
        before = moment(site)
        assert service.ask("GET", file)[2] != service.ask("GET", twin)[2]
        proxy.choose_fault = refuse_copies
        site.knarr("rm", "file")
        until(lambda: site.status("b")["state"] == "stalled", "the removal has failed")
        assert service.ask("PUT", refused[0], x_amz_copy_source=twin)[0] == 200
        site.in_sync()
        site.knarr("rm", "twin", "--wait")
        site.knarr("verify", "--content")
        assert [site.knarr("cat", path, "--at", before) for path in ("file", "twin")] == ["equal", "equal"]


def test_files_come_back_from_a_bucket_with_versioning(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    site.configure([store(service, "b", keep_days=7)])
    site.start()
    round_trip(site)
    browse_the_past(site, shares_content=False)
    site.knarr("verify")
    site.knarr("verify", "--content")
    assert site.stop() == 0
    has(site.knarr("doctor"), "for ever")


def test_a_versioned_bucket_copies_no_old_object_and_a_scan_finds_a_lost_version(site, service):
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
        assert [request for request in meter.requests.of("PUT", "COPY", "DELETE")
                if "knarr-prior" in request.path or "versionId" in request.path] == []
        site.knarr("verify", "--content")
        oldest = next(request.path for request in meter.requests if "versionId" in request.path)
        assert service.ask("DELETE", *oldest.split("?"))[0] == 204
        has(site.knarr("verify", "--content", code=1), "version")
        site.knarr("backup", "prune", "b", "--yes")
        site.knarr("verify", "--content")


def test_versions_survive_when_the_versioning_or_its_rule_changes(site, service):
    written = []

    def count_copies():
        """Restart, and replace the file twice."""
        before = len(copies(service))
        site.start()
        for _ in range(2):
            written.insert(0, b"version %d" % len(written))
            site.knarr("put", "-", "a", "--wait", stdin=written[0])
        assert history(site, "a") == written
        site.in_sync()
        assert site.stop() == 0
        return len(copies(service)) - before

    site.configure([store(service, "b", keep_days=7)])
    assert count_copies() == 1
    set_up(service, service.bucket, "versioning", VERSIONING)
    assert count_copies() == 1, "only the object from before the versioning"
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 3)
    has(site.knarr("doctor"), "after 3 days", "knarr copies old files")
    assert count_copies() == 2, "the rule is too short"
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 7)
    assert count_copies() == 0
    set_up(service, service.bucket, "versioning", VERSIONING.replace("Enabled", "Suspended"))
    assert count_copies() == 2


def test_the_list_shows_only_the_months_that_the_lifecycle_rule_allows(site, service):
    def listed():
        row, = json.loads(site.knarr("backup", "list", "--json"))
        return row["keep_days"], row["keep_months"]

    set_up(service, service.bucket, "versioning", VERSIONING)
    set_up(service, service.bucket, "lifecycle", LIFECYCLE % 100)
    site.configure([store(service, "b", keep_days=30, keep_months=12)])
    assert listed() == (30, None), "only the server knows the rule"
    site.start()
    site.write("a", "a", "--wait")
    until(lambda: listed() == (30, 3), "the months within the rule")
    assert re.search(r"b +s3 +30 +3 ", site.knarr("backup", "list"))


def test_a_versioned_bucket_keeps_the_old_form_after_a_new_key(site, service):
    """An intruder encrypts the files with a new key, and keeps that key."""
    set_up(service, service.bucket, "versioning", VERSIONING)
    encrypt(site, store(service, "b", keep_days=7))
    site.start()
    site.write("a", "precious")
    before = moment(site)
    assert site.stop() == 0
    shutil.copytree(site.path("keys"), site.path("saved"))
    site.run("key", "rotate", "--key-only", check=True)
    site.start()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    assert site.stop() == 0
    shutil.rmtree(site.path("keys"))
    os.rename(site.path("saved"), site.path("keys"))
    lose_primary(site, catalog=True)
    site.knarr("recover", "--at", before)
    site.start()
    assert site.knarr("read", "a") == "precious"


def test_files_come_back_from_a_versioned_bucket_that_an_intruder_has_emptied(site, service):
    """An intruder has the bucket's keys. The versions of the marker fill more than a page of a listing."""
    set_up(service, service.bucket, "versioning", VERSIONING)
    site.configure([store(service, "b", keep_days=7)])
    site.start()
    for path in "a", "d/b c+d", "gone":
        site.write(path, path, "--wait")
    site.knarr("rm", "gone")
    before = moment(site)
    site.write("a", "scrambled", "--wait")
    assert site.stop() == 0
    for _ in range(60):
        service.ask("PUT", "/%s/openviking/.knarr-place" % service.bucket, body=b"junk")
    for key in objects(service, ""):
        service.ask("DELETE", "/%s/%s" % (service.bucket, urllib.parse.quote(key)))
    lose_primary(site, catalog=True)
    site.knarr("recover", "--from", "b", "--at", before, "--consistent")
    assert tree(site.path("data/viking/default/resources")) == {b"a": b"a", b"d": None, b"d/b c+d": b"d/b c+d"}


def test_encrypted_files_come_back_from_a_bucket_with_object_lock(site, service):
    assert service.ask("PUT", "/locked", x_amz_bucket_object_lock_enabled="true")[0] == 200
    set_up(service, "locked", "object-lock", LOCK)
    set_up(service, "locked", "lifecycle", LIFECYCLE % 9)
    encrypt(site, store(service, "b", keep_days=7, keep_months=2, s3={"bucket": "locked"}))
    site.start()
    round_trip(site)
    browse_the_past(site, envelope=100, shares_content=False)
    site.knarr("put", "-", ROOT + "parts", "--wait", stdin=b"x" * (9 << 20))
    assert site.stop() == 0
    has(site.knarr("doctor"), "old versions for 9 days, so the history ends there", "Object Lock protects a version for 9 days")


def test_init_keeps_30_days_in_any_bucket(site, service):
    s3 = store(service, "b")["s3"]
    for name in "plain", "versioned":
        done = site.run("init", "--config", site.path(name), "--dir", site.path("d"), "--port", "0",
                        "--bucket", service.bucket + "/" + name, "--s3-endpoint", s3["endpoint"],
                        "--access-key", s3["access_key"], stdin=s3["secret_key"].encode() + b"\n")
        assert done.returncode == 0, done.stdout + done.stderr
        assert site.knarr("config", "get", "--config", site.path(name), "backup.bucket.keep_days") == "30\n"
        set_up(service, service.bucket, "versioning", VERSIONING)


def test_the_pages_routes_find_and_restore_a_deleted_file(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    encrypted(site, store(service, "b1", keep_days=7))


def test_the_commands_that_encrypt_prints_remove_the_plain_objects_of_a_versioned_bucket(site, service):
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
    assert plain_versions() == ["neighbour"] * 2
    site.knarr("verify", "--content")
