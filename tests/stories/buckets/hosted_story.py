"""The files come back from services that differ from Amazon's, and the status calls nothing safe that knarr cannot read."""

import functools
import gzip
import http.client
import json
import os
import shutil
import time

import pytest

from hosted import GOOGLE_RULE, LOCKED, WANTED_HEADER, Hosted, Refusal, Version
from proxy import Proxy
from support import MIB, content_of, has, new_machine, s3_api, until
from support.buckets import doctor_check, store
from support.health import doctor, ends_ok, expect, follow
from support.marks import on
from support.new_machine import RESOURCES, burn, copy_key
from support.versions import moment

FILES = "openviking/default/resources/"
PARTS = {"part_bytes": 5 * MIB}
slow = pytest.mark.slow


def at(*habits):
    """Run the story at a hosted service for each text, which names some habits."""
    return on(*(pytest.param(functools.partial(Hosted, *text.split()), id=text or "plain") for text in habits))


def location(service):
    return "--location", f"{service.url}/{service.bucket}/openviking", "--access-key", service.key


def recover(site, service, *words, code=0):
    done = site.run("recover", *location(service), *words, stdin=service.secret.encode() + b"\n")
    said = (done.stdout + done.stderr).decode()
    assert done.returncode == code, said
    return said


def as_primary(site, service, **s3):
    site.configure([], agfs={"backend": "s3", "s3": store(service, s3={**PARTS, **s3})["s3"]})


def hide_block_hashes(request):
    if request.key.endswith("-blocks"):
        raise Refusal(404, "NoSuchKey")


def flipped(data, offset):
    return data[:offset] + bytes([data[offset] ^ 1]) + data[offset + 1:]


def failures(site):
    return [check for check in doctor(site) if check["status"] == "FAIL"]


# ---- ETags -------------------------------------------------------------------------------


@at("opaque_etags", "own_multipart_etags")
@pytest.mark.parametrize("encrypts", [True, pytest.param(False, marks=slow)])
def test_files_come_back_whatever_their_etags(site, service, encrypts):
    files = {"small": b"text", "pieces": os.urandom(2 * MIB), "parts": os.urandom(6 * MIB)}
    service.refuse = hide_block_hashes
    new_machine.configure(site, store(service, s3=PARTS), encrypts=encrypts)
    site.start()
    for name, data in files.items():
        site.knarr("put", "-", "d/" + name, "--wait", stdin=data)
    site.knarr("mv", "d", "e")
    site.in_sync()
    has(site.knarr("verify", "--content"), "no findings")
    key = ("--key", copy_key(site)) if encrypts else ()
    burn(site)
    recover(site, service, *key, "--to", "out")
    assert {name: content_of(site.path("out", RESOURCES, "e", name)) for name in files} == files


@slow
@at("")
def test_a_damaged_object_without_block_hashes_is_not_served(site, service):
    """Nor does its metadata have a hash, so only the row can tell. Its ETag is no MD5, although all others are."""
    data = os.urandom(6 * MIB)
    service.refuse = hide_block_hashes
    s3 = s3_api.with_bucket(site, items=[], agfs={"backend": "s3", "s3": store(service, s3=PARTS)["s3"]})
    s3.do("PUT", "/photos/a", data)
    stored = service.find("openviking/default/buckets/photos/a")
    stored.labels.pop("x-amz-meta-knarr-sha256", None)
    stored.etag = "0" * 32
    assert s3.do("GET", "/photos/a").body == data
    stored.data = flipped(data, 4 * MIB)
    with pytest.raises((http.client.IncompleteRead, ConnectionError)):
        s3.do("GET", "/photos/a")


@slow
@at("", "opaque_etags")
def test_objects_of_another_program_are_checked_by_their_etags_only_where_these_are_md5s(site, service):
    files = {"whole": b"some text", "pieces": os.urandom(3 * MIB)}
    for name, data in files.items():
        service.ask("PUT", f"/{service.bucket}/{FILES}{name}", body=data)
        if not service.habits:
            service.find(FILES + name).data = flipped(data, 5)
    as_primary(site, service)
    site.start()
    for name, data in files.items():
        done = site.run("cat", name)
        assert done.stdout == data if service.habits else done.returncode == 1, done.stderr


@at("own_multipart_etags")
def test_an_upload_whose_completion_gets_no_answer_succeeds(site, service):
    def lose_once(method, path):
        return "silence" if method == "POST" and "uploadId" in path and not proxy.failed else None

    with Proxy(service) as proxy:
        proxy.choose_fault = lose_once
        as_primary(site, proxy)
        site.start()
        site.knarr("put", "-", "a", stdin=b"x" * 6 * MIB)
        assert (proxy.failed["silence"], service.find(FILES + "a").data == b"x" * 6 * MIB) == (1, True)
        assert sum("uploads" in request.query for request in service.requests if request.method == "POST") == 1


# ---- Content-Encoding --------------------------------------------------------------------


@at("unpacks", "unpacks google")
def test_a_packed_object_comes_back_with_its_metadata(site, service):
    """The second round has the objects as knarr 1.2 has stored them."""
    files = {"small.js": gzip.compress(b"a line\n" * 9999), "large.js": gzip.compress(os.urandom(9 * MIB), 0)}
    headers = {"Content-Encoding": "gzip", "Cache-Control": "max-age=60", "x-amz-meta-colour": "red"}
    s3 = s3_api.with_bucket(site, items=[], agfs={"backend": "s3", "s3": store(service)["s3"]})
    for name, data in files.items():
        s3.do("PUT", "/photos/" + name, data, headers)
    for age in "new", "old":
        for name, data in files.items():
            reply = s3.do("GET", "/photos/" + name)
            assert (reply.body == data, {name: reply.headers[name] for name in headers}) == (True, headers)
            first = len(data) // 2
            assert s3.do("GET", "/photos/" + name, headers={"Range": f"bytes={first}-{first + 9}"}).body == data[first:first + 10]
        has(site.knarr("verify", "--content"), "no findings")
        for name in files:
            labels = service.find("openviking/default/buckets/photos/" + name).labels
            assert labels["content-encoding"] == "gzip", "the bucket can still serve browsers"
            labels["cache-control"] = "max-age=60"
        asked = sum("gzip" in request.headers.get("accept-encoding", "") for request in service.requests)
        assert (asked > 0) == (age == "old")
    s3.do("PUT", "/photos/moved.js", headers={"x-amz-copy-source": "/photos/small.js"})
    assert s3.do("GET", "/photos/moved.js").body == files["small.js"]


# ---- the protections of a bucket ---------------------------------------------------------


@at("object_lock")
def test_doctor_and_a_primary_work_with_object_lock(site, service):
    as_primary(site, service)
    assert failures(site) == []
    site.start()
    site.knarr("put", "-", "d/a", stdin=b"x" * 6 * MIB)
    site.knarr("mv", "d", "e")
    assert site.run("cat", "e/a").stdout == b"x" * 6 * MIB


@at("wants_header")
def test_a_configured_header_goes_with_every_new_object(site, service):
    as_primary(site, service, headers=dict([WANTED_HEADER]))
    assert failures(site) == []
    site.start()
    site.knarr("put", "-", "d/a", stdin=b"x" * 6 * MIB)
    site.knarr("mv", "d", "e")
    until(lambda: any(key.endswith("-blocks") for key in list(service.history)), "the file has block hashes")
    assert service.find(FILES + "e/a").data == b"x" * 6 * MIB


@at("")
@pytest.mark.parametrize("denied", ["the record", "a part"])
def test_a_failed_attempt_leaves_no_upload_that_nobody_can_resume(site, service, denied):
    def deny(request):
        if request.method == "PUT" and (".knarr-uploads" in request.key if denied == "the record" else "partNumber" in request.query):
            raise Refusal(403, "AccessDenied")

    as_primary(site, service)
    site.start()
    service.refuse = deny
    assert site.run("put", "-", "a", stdin=b"x" * 6 * MIB).returncode != 0
    assert any("uploads" in request.query for request in service.requests if request.method == "POST")
    until(lambda: not service.uploads, "the upload is aborted")


def with_earlier_time(site, service):
    """Store some files, and return a time after which one is replaced. Another was removed before."""
    new_machine.configure(site, store(service, keep_days=30))
    site.start()
    for name in "a", "gone":
        site.write(name, "precious", "--wait")
    site.knarr("rm", "gone")
    before = moment(site)
    site.write("a", "scrambled", "--wait")
    site.in_sync()
    site.stop()
    return before


@at("google versioned")
def test_an_emptied_bucket_at_google_gives_its_earlier_files(site, service):
    """Two keys get so many older versions that the right one is not on the first page."""
    before = with_earlier_time(site, service)
    has(doctor_check(site, "Backup store versions")["detail"], "keeps old versions")
    for key in "openviking/.knarr-place", FILES + "a":
        service.history[key][:0] = [Version(str(number), time.time() - 1000 + number, b"too old", "0") for number in range(1, 60)]
    for key in list(service.history):
        service.store(key, None)
    recover(site, service, "--at", before, "--consistent", "--to", "out")
    assert (os.listdir(site.path("out", RESOURCES)), content_of(site.path("out", RESOURCES, "a"))) == (["a"], b"precious")


@at("google versioned")
def test_with_an_unknown_list_of_versions_the_backups_own_history_serves(site, service):
    before = with_earlier_time(site, service)
    service.refuse = lambda request: request.headers.pop("x-amz-interop-list-objects-format", None)
    has(doctor_check(site, "Backup store versions")["detail"], "a form that knarr does not know")
    has(recover(site, service, "--at", before, "--to", "out"), "warning", "a form that knarr does not know")
    assert content_of(site.path("out", RESOURCES, "a")) == b"precious"


def deny_marker(request):
    if request.method == "PUT" and request.key.endswith(".knarr-place"):
        raise Refusal(403, "AccessDenied")


@slow
@at("object_lock")
def test_a_recovery_fails_until_it_has_fenced_the_old_server(site, service):
    with_earlier_time(site, service)
    shutil.rmtree(site.path("machine"))
    service.refuse = deny_marker
    words = "--config", site.conf, "--dir", site.path("machine/data")
    has(recover(site, service, *words, code=1), "the old server is not fenced", "AccessDenied", "repeat the command")
    has(recover(site, service, *words, "--json", code=1).replace(" ", ""), '"ok":false')
    service.refuse = lambda request: None
    recover(site, service, *words)
    has(service.find("openviking/.knarr-place").data.decode(), "promoted")
    site.start()
    assert site.knarr("cat", "a") == "scrambled"


@slow
@at("object_lock")
def test_a_promotion_fails_until_it_has_fenced_the_old_server(site, service):
    with_earlier_time(site, service)
    os.rename(site.path("machine/data/viking"), site.path("dead"))
    service.refuse = deny_marker
    has(site.refused("promote", "store", "--yes"), "AccessDenied")
    service.refuse = lambda request: None
    site.knarr("promote", "store", "--yes")
    site.start()
    site.write("b", "new")
    assert site.knarr("cat", "a") == "scrambled"


# ---- what knarr does not understand ------------------------------------------------------


def add(site, service):
    return site.run("backup", "add", "new", f"s3://{service.bucket}/new", "--s3-endpoint", service.url, "--access-key", service.key,
                    stdin=service.secret.encode())


@at("google")
def test_googles_rule_that_empties_a_backup_is_refused(site, service):
    service.rules = GOOGLE_RULE % "<Age>30</Age>"
    site.configure([store(service)])
    site.start()
    expect(site, "bucket_expires", "store", "after 30 days")
    done = add(site, service)
    assert (done.returncode, b"expires current objects" in done.stderr) == (1, True), done.stderr


@slow
@at("")
@pytest.mark.parametrize("rules", ["<LifecycleConfiguration><Rule><Shred/></Rule></LifecycleConfiguration>", '{"rule": []}'])
def test_an_unknown_rule_is_not_called_safe(site, service, rules):
    service.rules = rules
    site.configure([store(service)])
    assert doctor_check(site, "Backup store lifecycle")["status"] == "WARN"
    site.start()
    remedy = expect(site, "bucket_rule_unknown", "store", "may delete files")
    service.rules = None
    follow(site, remedy, "knarr verify --on store")
    ends_ok(site)
    service.rules = rules
    has(add(site, service).stderr.decode(), "warning", "unknown")


@at("object_lock")
def test_doctor_draws_no_conclusion_from_a_setting_that_it_cannot_parse(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy, keep_days=30)])
        for query, answer, said in (("versioning=", b"<html>Welcome</html>", "no valid VersioningConfiguration"),
                                    ("versioning=", b"<VersioningConfiguration><Status>Soon</Status></VersioningConfiguration>", "no valid"),
                                    ("object-lock=", b"<ObjectLock", "its Object Lock is unknown")):
            proxy.choose_fault = lambda method, path, query=query, answer=answer: path.endswith(query) and (lambda ask: (200, [], answer))
            has(doctor_check(site, "Backup store versions")["detail"], said)


@at("")
def test_an_unknown_400_is_not_blamed_on_the_name(site, service):
    as_primary(site, service)
    site.start()
    site.write(LOCKED, "text")
    service.habits.add("unknown_400")
    has(said := site.refused("cat", LOCKED), "KMS.DisabledException")
    has(found := site.knarr("verify", "--content", code=1), "the server cannot read")
    said += found + json.dumps(doctor(site))
    assert [word for word in ("INVALID", "this name", "Rename", "move it away", "damaged") if word in said] == [], said
    service.habits.clear()
    assert site.knarr("cat", LOCKED) == "text"
