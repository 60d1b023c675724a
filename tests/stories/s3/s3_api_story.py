"""The S3 API, request by request.  s3_clients_story.py has real clients."""

import base64
import concurrent.futures
import hashlib
import hmac
import os
import random
import signal
import socket
import subprocess
import time
import urllib.parse
import zlib

import pytest

from support import MIB, SAMPLE_STEP, TIMEOUT_SECONDS, backup, content_of, files_in, flaky, has, tree, until
from support.gateway import await_gateway, download
from support.marks import with_each_primary
from support.packed import stored_attributes
from support.s3_api import ALL, ENCRYPTED, Client, after, configure, md5, md5_header, serve, with_bucket


def test_objects_are_plain_files_on_the_primary_and_on_the_backup(site):
    site.run_as_nobody() if os.geteuid() == 0 else None
    s3 = with_bucket(site)
    headers = {"Content-Type": "image/x-mine", "Cache-Control": "no-cache", "x-amz-meta-mtime": "17.5", "x-amz-meta-none": ""}
    large = os.urandom(3 * MIB + 1)
    for key, content in (("2024/a b+c#.jpg", b"small"), ("large", large), ("empty", b"")):
        assert s3.do("PUT", "/photos/" + key, content, headers).headers["ETag"] == md5(content)
        for method in ("GET", "HEAD"):
            reply = s3.do(method, "/photos/" + key)
            assert {name: reply.headers[name] for name in headers} == headers
            assert (reply.headers["ETag"], int(reply.headers["Content-Length"])) == (md5(content), len(content))
        assert s3.do("GET", "/photos/" + key).body == content
    site.in_sync()
    for copy in ("data/viking", "b1"):
        assert tree(site.path(copy, "default/buckets/photos")) == \
            {b"2024": None, b"2024/a b+c#.jpg": b"small", b"large": large, b"empty": b""}
    site.write("s3://photos/notes.txt", "from the command line")
    reply = s3.do("GET", "/photos/notes.txt")
    assert (reply.headers["Content-Type"], reply.headers["ETag"][-3:]) == ("text/plain", '-0"')
    assert s3.do("GET", "/photos", query={"prefix": "n"}).text("Contents/ETag") == reply.headers["ETag"]
    site.write("s3://photos/%=notes.txt", "hidden by the first name")
    s3.ask("DELETE", "/photos").fails(409, "BucketNotEmpty")
    body = b"<Delete>%s</Delete>" % b"".join(b"<Object><Key>%s</Key></Object>" % key for key in (
        b"2024/a b+c#.jpg", b"large", b"empty", b"notes.txt", b"never"))
    assert len(s3.do("POST", "/photos", body, md5_header(body), {"delete": ""}).texts("Deleted/Key")) == 5
    assert tree(site.path("data/viking/default/buckets/photos")) == {}
    site.knarr("mkdir", "s3://photos/empty/directories")
    assert s3.pages("photos", delimiter="/") == []
    s3.do("DELETE", "/photos")
    s3.ask("PUT", "/photos/a", b"x").fails(404, "NoSuchBucket")
    assert s3.do("GET", "/").texts("Buckets/Bucket/Name") == []


def test_reads_have_ranges_and_conditions(site):
    """The second configuration has no plain files, so the content comes from the server."""
    for top in ({}, ENCRYPTED):
        s3 = with_bucket(site, None, top)
        for content in (b"0123456789", os.urandom(3 * MIB)):
            etag, size = s3.do("PUT", "/photos/a", content).headers["ETag"], len(content)
            for wanted, first, last in (("2-4", 2, 4), ("7-", 7, size - 1), ("-3", size - 3, size - 1)):
                reply = s3.do("GET", "/photos/a", headers={"Range": "bytes=" + wanted, "If-Match": etag})
                assert (reply.status, reply.headers["Content-Range"]) == (206, "bytes %d-%d/%d" % (first, last, size))
                assert reply.body == content[first:last + 1]
            s3.ask("GET", "/photos/a", headers={"Range": "bytes=%d-" % size}).fails(416, "InvalidRange")
            s3.ask("GET", "/photos/a", headers={"If-Match": '"other"'}).fails(412, "PreconditionFailed")
            for condition in ({"If-None-Match": etag}, {"If-Modified-Since": reply.headers["Last-Modified"]}):
                unchanged = s3.ask("GET", "/photos/a", headers=condition)
                assert (unchanged.status, unchanged.headers["ETag"]) == (304, etag)
        assert s3.do("GET", "/photos/a", query={"response-content-type": "a/b"}).headers["Content-Type"] == "a/b"
        s3.ask("GET", "/photos/a/b").fails(404, "NoSuchKey")
        s3.ask("GET", "/other/a").fails(404, "NoSuchBucket")
        site.stop()
        subprocess.run(["rm", "-r", site.path("data"), site.path("b1")], check=True)


def test_cached_objects_follow_every_change(site):
    s3 = with_bucket(site, top={"server": {"port": 0}}, knarr={"http": True})
    await_gateway(site)
    keys = ("same", "replaced", "described", "removed", "moved/a", "touched")

    def read(key, headers=None):
        """Often enough for both HTTP threads."""
        replies = [s3.ask("GET", "/photos/" + key, headers=headers) for _ in range(8)]
        return {(reply.status, reply.headers.get("Content-Type"), reply.body[:9]) for reply in replies}

    def get(key, **headers):
        """The HTTP API has the same cache."""
        replies = [download(site, "s3://photos/" + key, **headers) for _ in range(8)]
        return {reply.body if reply.status < 300 else reply.status for reply in replies}

    for key in keys:
        s3.do("PUT", "/photos/" + key, b"first", {"Content-Type": "a/a"})
    time.sleep(3.1)  # a younger file is not cached
    for key in keys:
        assert (read(key), get(key)) == ({(200, "a/a", b"first")}, {b"first"})
    s3.do("PUT", "/photos/replaced", b"other", {"Content-Type": "a/a"})
    s3.do("PUT", "/photos/described", headers={
        "x-amz-copy-source": "photos/described", "x-amz-metadata-directive": "REPLACE", "Content-Type": "b/b"})
    s3.do("DELETE", "/photos/removed")
    site.knarr("mv", "s3://photos/moved", "s3://photos/elsewhere")
    touched = site.path("data/viking/default/buckets/photos/touched")
    os.setxattr(touched, "user.knarr", os.getxattr(touched, "user.knarr").replace(b"a/a", b"b/b"))
    assert read("same", {"Range": "bytes=1-3"}) == {(206, "a/a", b"irs")}
    assert read("replaced") == {(200, "a/a", b"other")}
    for key in ("described", "touched"):
        assert read(key) == {(200, "b/b", b"first")}
    for key in ("removed", "moved/a"):
        assert {status for status, *_ in read(key)} == {404}
    assert [get("same", Range="bytes=1-3"), get("replaced"), get("removed"), get("moved/a")] == [{b"irs"}, {b"other"}, {404}, {404}]


def expected_listing(keys, prefix, delimiter, start):
    found = set()
    for key in keys:
        if key.startswith(prefix):
            end = key.find(delimiter, len(prefix)) if delimiter else -1
            found.add(key if end < 0 else key[:end + len(delimiter)])
    return sorted((entry for entry in found if entry.encode() > start.encode()), key=str.encode)


def test_a_bucket_is_a_dictionary_for_any_keys_and_lists_them_in_order(site):
    parts = ["a", "a", "b", "a-b", "a.b", "a0", "", ".", "..", "%", "%=a", "%%25", "%23", "!", " ", ".path.ovlock",
             ".KNARR", "é", "\\", "C:", "{calendar:ym}", "\x01"]
    s3, chance, model = with_bucket(site), random.Random(1), {}

    def some_key():
        return "/".join(chance.choice(parts) for _ in range(chance.randint(1, 3))) or "a"

    for step in range(700 // SAMPLE_STEP):
        key = chance.choice(sorted(model)) if model and chance.random() < 0.3 else some_key()
        if chance.random() < 0.3:
            s3.do("DELETE", "/photos/" + key)
            model.pop(key, None)
        else:
            model[key] = b"%d" % step
            s3.do("PUT", "/photos/" + key, model[key])
        key = some_key()
        reply = s3.ask("GET", "/photos/" + key)
        assert (reply.body if reply.status == 200 else reply.text("Code")) == model.get(key, "NoSuchKey"), key
        if step % 5 == 0:
            prefix, start = (some_key()[:chance.choice([0, 0, 1, 2, 3, 9])] for _ in range(2))
            delimiter, version = chance.choice(["", "/", "/", "a", "/a"]), chance.choice([1, 2])
            assert s3.pages("photos", version, prefix=prefix, delimiter=delimiter, max_keys=chance.choice([7, 40, 1000]),
                            **{"marker" if version == 1 else "start_after": start}) == \
                expected_listing(model, prefix, delimiter, start), (prefix, delimiter, start)
    assert s3.pages("photos", max_keys=1) == sorted(model, key=str.encode)
    site.in_sync()
    assert tree(site.path("b1/default/buckets")) == tree(site.path("data/viking/default/buckets"))
    for key in model:
        assert s3.do("GET", "/photos/" + key).body == model[key], key
        s3.do("DELETE", "/photos/" + key)
    assert tree(site.path("data/viking/default/buckets/photos")) == {}


@pytest.mark.slow
def test_pages_end_anywhere_in_a_tree(site):
    """With this much metadata, the server's pages also end at their limit of bytes."""
    s3 = with_bucket(site)
    names = ["!", "a", "a-b", "a0", "b", "c", "d"]
    keys = sorted("%s/%s/%s" % (a, b, c) for a in names for b in names for c in names)
    for key in keys:
        s3.do("PUT", "/photos/" + key, headers={"x-amz-meta-a": "v" * 1500})
    for most in (5, 49, 100, 1000):
        assert s3.pages("photos", max_keys=most) == keys, most


@pytest.mark.slow
def test_backups_get_every_object_and_its_etag_through_kills_and_failures(site):
    """Few names, so that files and directories often take each other's place."""
    control, chance, model = site.steer("control", ""), random.Random(1), {}
    s3 = with_bucket(site, items=[backup("b1", site.path("b1")), flaky("b2", site.path("b2"), control)])
    for step in range(300):
        luck = chance.random()
        key = chance.choice(sorted(model)) if model and chance.random() < 0.6 else "/".join(chance.choices("abc", k=chance.randint(1, 3)))
        if step % 100 == 60:
            site.stop(signal.SIGKILL)
            s3 = after(site, site.start)
        elif luck < 0.04:
            site.steer("control", chance.choice(["", "put fail retry io"]))
        elif luck < 0.5:
            s3.do("DELETE", "/photos/" + key)
            model.pop(key, None)
        else:
            model[key] = s3.do("PUT", "/photos/" + key, chance.randbytes(chance.choice([0, 10, 100000]))).headers["ETag"]
    site.steer("control", "")
    site.knarr("backup", "retry")
    site.in_sync()
    assert {key: md5(s3.do("GET", "/photos/" + key).body) for key in s3.pages("photos")} == model
    for name in ("b1", "b2"):
        for path, content in tree(site.path("data/viking/default/buckets")).items():
            copy = site.path(name, "default/buckets", os.fsdecode(path))
            if content is not None:
                assert content_of(copy) == content, copy
                has(stored_attributes(copy).decode(), md5(content).strip('"'))


def test_a_removal_brings_no_older_object_back(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/photos/a", b"stepped aside")
    s3.do("PUT", "/photos/a/b")
    s3.do("DELETE", "/photos/a/b")
    site.write("s3://photos/a", "new")
    assert (s3.pages("photos"), s3.do("GET", "/photos/a").body) == (["a"], b"new")
    s3.do("DELETE", "/photos/a")
    s3.ask("GET", "/photos/a").fails(404, "NoSuchKey")


@with_each_primary
def test_a_listing_shows_every_change_that_was_answered(site):
    """With a prefix or a marker, even the first page begins in the middle of a directory."""
    s3 = with_bucket(site)

    def listed(**query):
        return s3.do("GET", "/photos", query={"list-type": 2, "max-keys": 2, **query}).texts("Contents/Key")

    for name in "a", "y1", "y2", "y3", "y4", "y5":
        s3.do("PUT", "/photos/jobs/" + name, b"")
    for key in "jobs/m", "jobs/m/below", "jobs/m1":
        assert listed(prefix="jobs/m") == []
        s3.do("PUT", "/photos/" + key, b"x")
        assert (listed(prefix="jobs/m"), listed(**{"start-after": "jobs/a"})) == ([key], [key, "jobs/y1"])
        s3.do("DELETE", "/photos/" + key)
        assert listed(**{"start-after": "jobs/a", "prefix": "jobs/", "delimiter": "/"}) == ["jobs/y1", "jobs/y2"]


def test_of_many_conditional_writers_one_wins(site):
    """Two gateways, as during a reload: only the server can decide."""
    s3 = with_bucket(site)
    second = site.spawn("knarr-gateway", ["--s3"]).stdout.readline().split()[-1].decode()
    clients = [Client(url) for url in (s3.url, second) * 4]

    def create(client):
        return client.ask("PUT", "/photos/lock", b"0", {"If-None-Match": "*"}).status

    def count(client):
        added = 0
        for _ in range(20):
            old = client.do("GET", "/photos/lock")
            reply = client.ask("PUT", "/photos/lock", b"%d" % (int(old.body) + 1), {"If-Match": old.headers["ETag"]})
            assert reply.status in (200, 412), reply.body
            added += reply.status == 200
        return added

    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        assert sorted(pool.map(create, clients)) == [200] + [412] * 7
        added = sum(pool.map(count, clients))
    last = s3.do("GET", "/photos/lock")
    assert int(last.body) == added
    for condition in {"If-Match": md5(b"other")}, {"If-None-Match": "*"}, {"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}:
        for method in "PUT", "DELETE":
            s3.ask(method, "/photos/lock", headers=condition).fails(412, "PreconditionFailed")
    s3.ask("PUT", "/photos/lock", headers={"x-amz-rename-source": "/photos/a"}).fails(501, "NotImplemented")
    s3.do("DELETE", "/photos/lock", headers={"If-Match": last.headers["ETag"]})
    s3.ask("PUT", "/photos/lock", b"", {"If-Match": "*"}).fails(404, "NoSuchKey")


def test_an_upload_in_parts_survives_a_crash_encrypted_and_on_no_backup(site):
    s3 = with_bucket(site, None, ENCRYPTED)
    s3.do("PUT", "/photos/film", b"the old object")
    upload = s3.begin_upload("/photos/film", {"x-amz-meta-title": "confidential title"})
    contents = {1: b"confidential content " * (MIB // 4), 2: b"not listed", 7: b"the end"}
    etags = {number: s3.do("PUT", "/photos/film", content, query={"uploadId": upload, "partNumber": number}).headers["ETag"]
             for number, content in contents.items()}
    site.in_sync()
    assert [name for name in files_in(site.path("b1")) if upload in name] == []
    for here, _, names in os.walk(site.path("data")):
        for path in filter(os.path.isfile, (os.path.join(here, name) for name in names)):
            assert b"confidential" not in content_of(path), path
    site.stop(signal.SIGKILL)
    s3 = after(site, site.start)
    assert s3.do("GET", "/photos", query={"uploads": ""}).texts("Upload/UploadId") == [upload]
    assert s3.do("GET", "/photos/film", query={"uploadId": upload}).texts("Part/ETag") == list(etags.values())
    assert (s3.pages("photos"), s3.do("GET", "/photos/film").body) == (["film"], b"the old object")
    for parts, code in (([(7, etags[7]), (1, etags[1])], "InvalidPartOrder"), ([(1, etags[2])], "InvalidPart"),
                        ([(2, etags[2]), (7, etags[7])], "EntityTooSmall"), ([], "MalformedXML")):
        assert s3.complete("/photos/film", upload, parts).text("Code") == code
    for header in {"x-amz-checksum-crc32": "AAAAAA=="}, {"x-amz-mp-object-size": "8"}:
        assert s3.complete("/photos/film", upload, [(7, etags[7])], header).text("Code") == "InvalidRequest"
    assert s3.complete("/photos/other", upload, [(1, etags[1])]).text("Code") == "NoSuchUpload"
    etag = md5(hashlib.md5(contents[1]).digest() + hashlib.md5(contents[7]).digest())[:-1] + '-2"'
    for _ in range(2):
        assert s3.complete("/photos/film", upload, [(1, etags[1]), (7, etags[7])]).text("ETag") == etag
    reply = s3.do("GET", "/photos/film")
    assert (reply.headers["ETag"], reply.headers["x-amz-meta-title"]) == (etag, "confidential title")
    assert reply.body == contents[1] + contents[7]
    assert s3.do("GET", "/photos/film", query={"partNumber": 2}).body == b"the end"
    s3.ask("PUT", "/photos/film", b"late", query={"uploadId": upload, "partNumber": 1}).fails(404, "NoSuchUpload")
    s3.begin_upload("/photos/forgotten")
    s3.do("DELETE", "/photos/film")
    s3.do("DELETE", "/photos")
    assert files_in(site.path("data/viking/default/buckets")) == []


def begin_request(s3, method, path, body, headers=None, query=None):
    """Sends only the head, and returns the socket and the first line of the answer."""
    target, headers = s3.prepare(method, path, body, {"Content-Length": len(body), **(headers or {})}, query)
    address = urllib.parse.urlsplit(s3.url)
    connection = socket.create_connection((address.hostname, address.port), TIMEOUT_SECONDS).makefile("rwb")
    connection.write(("%s %s HTTP/1.1\r\nExpect: 100-continue\r\n%s\r\n" % (
        method, target, "".join("%s: %s\r\n" % pair for pair in headers.items()))).encode())
    connection.flush()
    return connection, connection.readline()


def test_a_large_body_passes_through_to_the_server_and_counts_only_at_its_end(site):
    s3, content = with_bucket(site), os.urandom(4 * MIB)

    def stages():
        return [name for _, _, names in os.walk(site.path("data/viking/.knarr-stage")) for name in names]

    def begin(path, headers=None):
        known = set(stages())
        connection, _ = begin_request(s3, "PUT", path, content, headers)
        connection.write(content[:-1])
        connection.flush()
        return connection, until(lambda: set(stages()) - known, "the server has the start of the body")

    def end(connection):
        connection.write(content[-1:])
        connection.flush()
        return (connection.readline() + connection.readline()).decode()

    s3.do("PUT", "/photos/a", b"in the way")
    connection, _ = begin("/photos/a/b")
    s3.ask("GET", "/photos/a/b").fails(404, "NoSuchKey")
    has(end(connection), "200 OK")
    assert (s3.do("GET", "/photos/a/b").body == content, s3.do("GET", "/photos/a").body) == (True, b"in the way")
    connection, _ = begin("/photos/c", {"If-None-Match": "*"})
    s3.do("PUT", "/photos/c", b"faster")
    has(end(connection), "412")
    connection, _ = begin("/photos/d")
    s3.do("PUT", "/photos/d/e", b"takes the name")
    has(end(connection), "503")
    connection, stage = begin("/photos/c")
    connection.close()
    until(lambda: not stage & set(stages()), "the server drops the upload of a client that has left")
    assert (s3.pages("photos"), s3.do("GET", "/photos/c").body) == (["a", "a/b", "c", "d/e"], b"faster")


def test_an_overtaken_part_and_a_forgotten_upload_do_not_stay(site):
    s3 = with_bucket(site)
    upload = s3.begin_upload("/photos/a")
    query = {"uploadId": upload, "partNumber": 1}
    slow, line = begin_request(s3, "PUT", "/photos/a", b"first", query=query)
    has(line.decode(), "100 Continue")
    s3.do("PUT", "/photos/a", b"second", query=query)
    slow.write(b"first")
    slow.flush()
    has((slow.readline() + slow.readline()).decode(), "200 OK")
    assert s3.do("GET", "/photos/a", query={"uploadId": upload}).texts("Part/ETag") == [md5(b"second")]
    site.write("s3://.uploads/photos_%032x/upload" % 1, "begun in 1970")
    s3 = after(site, lambda: site.knarr("config", "reload"))
    until(lambda: s3.do("GET", "/photos", query={"uploads": ""}).texts("Upload/Key") == ["a"], "the old upload is removed")


def test_a_link_for_a_part_cannot_replace_the_object(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/photos/a", b"old")
    target = "/photos/a?partNumber=1&uploadId=" + s3.begin_upload("/photos/a")
    end = int(time.time()) + 3600
    signature = hmac.digest(ALL["secret_key"].encode(), b"PUT\n\n\n%d\n" % end + target.encode(), "sha1")
    rest = "&AWSAccessKeyId=all&Expires=%d&Signature=" % end + urllib.parse.quote(base64.b64encode(signature))
    assert s3.send("PUT", target + rest, b"part").status == 200
    s3.send("PUT", target.replace("&", "%26") + rest, b"forged").fails(400, "InvalidArgument")
    assert s3.do("GET", "/photos/a").body == b"old"


def test_copies_keep_or_replace_metadata(site):
    s3 = with_bucket(site)
    content = os.urandom(6 * MIB)
    s3.do("PUT", "/photos/é+", content, {"x-amz-meta-a": "1"})
    s3.do("PUT", "/other")
    source = {"x-amz-copy-source": "/photos/%C3%A9+"}
    assert s3.do("PUT", "/other/b", headers=source).text("ETag") == md5(content)
    assert s3.do("HEAD", "/other/b").headers["x-amz-meta-a"] == "1"
    s3.ask("PUT", "/other/b", headers={**source, "x-amz-copy-source-if-match": '"x"'}).fails(412, "PreconditionFailed")
    itself, path = {"x-amz-copy-source": "other/b"}, site.path("data/viking/default/buckets/other/b")
    s3.ask("PUT", "/other/b", headers=itself).fails(400, "InvalidRequest")
    site.in_sync()
    site.stop()  # until a checkpoint, the journal has a hard link to the file
    s3 = after(site, site.start)
    until(lambda: os.stat(path).st_nlink == 1, "the file has no other name")
    inode = os.stat(path).st_ino
    s3.do("PUT", "/other/b", headers={**itself, "x-amz-metadata-directive": "REPLACE", "x-amz-meta-b": "2"})
    headers = s3.do("HEAD", "/other/b").headers
    assert (headers["x-amz-meta-a"], headers["x-amz-meta-b"], headers["ETag"]) == (None, "2", md5(content))
    assert os.stat(path).st_ino == inode, "the content was not written again"
    upload = s3.begin_upload("/other/c")
    etag = s3.do("PUT", "/other/c", headers={**source, "x-amz-copy-source-range": "bytes=5-104"},
                 query={"uploadId": upload, "partNumber": 1}).text("ETag")
    s3.complete("/other/c", upload, [(1, etag)])
    assert s3.do("GET", "/other/c").body == content[5:105]


def test_receipts_name_the_copies(site):
    control = site.steer("control", "")
    s3 = with_bucket(site, items=[backup("b1", site.path("b1")), flaky("b2", site.path("b2"), control)])
    reply = s3.do("PUT", "/photos/a", b"twice", {"x-knarr-acks": "2"})
    assert reply.headers["x-knarr-copies"] == "b1=acked, b2=acked"
    for name in ("b1", "b2"):
        assert content_of(site.path(name, "default/buckets/photos/a")) == b"twice"
    assert s3.do("GET", "/photos/a", headers={"x-knarr-min-seq": reply.headers["x-knarr-seq"]}).headers["x-knarr-source"] == "primary"
    site.knarr("backup", "pause", "b2")
    has(s3.do("PUT", "/photos/b", b"", {"x-knarr-acks": "1"}).headers["x-knarr-copies"], "b1=acked, b2=p")
    has(s3.do("DELETE", "/photos/b").headers["x-knarr-copies"], "b2=p")
    late = s3.ask("PUT", "/photos/c", b"late", {"x-knarr-acks": "all", "x-knarr-timeout-ms": "50"})
    has(late.fails(503, "ServiceUnavailable"), "b2")
    assert int(late.headers["x-knarr-seq"]) > int(reply.headers["x-knarr-seq"])
    assert s3.do("GET", "/photos/c").body == b"late"
    s3.ask("PUT", "/photos/d", b"", {"x-knarr-acks": "3"}).fails(400, "InvalidArgument")
    waiting = [begin_request(s3, "PUT", "/photos/e", b"x", {"x-knarr-acks": "1"}) for _ in range(257)]
    assert (b" 100 " in waiting[0][1], b" 503 " in waiting[-1][1]) == (True, True), "the number of waits is limited"


def test_each_change_waits_for_write_ack_timeout_ms_also_after_a_reload(site):
    s3 = with_bucket(site, items=[flaky("b1", site.path("b1"), site.steer("control", ""))],
                     sync_type="sync", write_ack_timeout_ms=600_000)
    for key in "abc":
        s3.do("PUT", "/photos/" + key, b"x")
    s3.do("PUT", "/empty")
    upload = s3.begin_upload("/photos/large")
    etag = s3.do("PUT", "/photos/large", b"x", query={"uploadId": upload, "partNumber": 1}).headers["ETag"]
    s3 = after(site, lambda: site.knarr("config", "set", "storage.agfs.backups.write_ack_timeout_ms", "50"))
    site.steer("control", "all down")
    tags = b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
    parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>" % etag
    for request in [("PUT", "/photos/d", b"x"), ("PUT", "/photos/e", b"x" * 200_000, {"x-knarr-acks": "all"}),
                    ("PUT", "/photos/f", b"", {"x-amz-copy-source": "photos/a"}), ("DELETE", "/photos/b"),
                    ("PUT", "/photos/a", tags, None, {"tagging": ""}),
                    ("POST", "/photos", b"<Delete><Object><Key>c</Key></Object></Delete>", None, {"delete": ""}),
                    ("POST", "/photos/large", parts.encode(), None, {"uploadId": upload}), ("PUT", "/new"), ("DELETE", "/empty")]:
        began = time.monotonic()
        assert b"ServiceUnavailable" in s3.ask(*request).body, request[:2]
        assert 0.04 < time.monotonic() - began < 25, request[:2]


@pytest.mark.slow
def test_a_batch_of_deletions_waits_only_once_for_an_absent_backup(site):
    s3 = with_bucket(site, items=[flaky("b1", site.path("b1"), site.steer("control", ""))])
    keys = range(1000)
    timeout_ms = 17 * TIMEOUT_SECONDS  # a wait for each key would take too long, even in 16 threads
    for key in keys:
        s3.do("PUT", "/photos/%d" % key)
    site.in_sync()
    site.steer("control", "all down")
    body = b"<Delete>%s</Delete>" % b"".join(b"<Object><Key>%d</Key></Object>" % key for key in keys)
    began = time.monotonic()
    reply = s3.ask("POST", "/photos", body, {"x-knarr-acks": "1", "x-knarr-timeout-ms": str(timeout_ms)}, {"delete": ""})
    assert time.monotonic() - began < TIMEOUT_SECONDS
    assert (reply.texts("Error/Code"), s3.pages("photos")) == (["ServiceUnavailable"] * len(keys), [])


@pytest.mark.slow
def test_batches_of_deletions_answer_for_each_key_and_leave_no_empty_directory(site):
    """Five batches at once want more threads than the gateway has."""
    def remove(keys):
        body = "<Delete>%s</Delete>" % "".join(
            "<Object><Key>%s</Key><Size>%d</Size></Object>" % (key, key in kept) for key in keys)
        reply = Client(s3.url).ask("POST", "/photos", body.encode(), query={"delete": ""})
        assert reply.texts("Deleted/Key") == [key for key in keys if key not in kept]
        assert reply.texts("Error/Key") == [key for key in keys if key in kept]
        return reply

    s3 = with_bucket(site)
    keys = ["%d/%d/%d" % (n % 3, n % 7, n) if n % 41 else str(n) for n in range(3, 640)]
    kept = [key for key in keys if "/" not in key]
    for key in keys:
        s3.do("PUT", "/photos/" + key)
    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        list(pool.map(remove, (keys[first::5] for first in range(5))))
    assert sorted(os.listdir(site.path("data/viking/default/buckets/photos"))) == sorted(kept)
    site.knarr("backup", "pause", "b1")
    seq = int(s3.do("PUT", "/photos/last").headers["x-knarr-seq"])
    receipt = remove(kept + ["last"]).headers
    assert int(receipt["x-knarr-seq"]) == seq + 1
    has(receipt["x-knarr-copies"], "b1=p")


def test_damaged_bytes_get_into_no_copy_and_no_finished_upload(site):
    def damage(path, offset):
        path = site.path("data/viking/default/buckets", path)
        before = os.stat(path)
        with open(path, "r+b") as file:
            file.seek(offset)
            file.write(b"rotten bytes")
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    s3, content = with_bucket(site), os.urandom(3 * MIB)
    s3.do("PUT", "/photos/a", content, {"x-knarr-acks": "1"})
    damage("photos/a", 2 * MIB)
    upload = s3.begin_upload("/photos/b")
    part = s3.do("PUT", "/photos/b", headers={"x-amz-copy-source": "photos/a"}, query={"uploadId": upload, "partNumber": 2})
    assert part.text("ETag") == md5(content), "the backup has the bytes"
    damage(".uploads/photos_%s/.knarr-parts-%d" % (upload, len(content)), 5 * MIB)
    assert s3.complete("/photos/b", upload, [(2, md5(content))]).text("Code")
    assert s3.pages("photos") == ["a"]


def test_a_long_operation_is_not_silent(site):
    s3 = with_bucket(site, items=[flaky("b1", site.path("b1"), site.steer("control", ""))])
    s3.do("PUT", "/photos/a", b"content", {"x-knarr-acks": "1"})
    site.steer("control", "put down")
    target, headers = s3.prepare("PUT", "/photos/b", headers={
        "x-amz-copy-source": "photos/a", "x-knarr-acks": "1", "x-knarr-timeout-ms": TIMEOUT_SECONDS * 1000})
    s3.connection.request("PUT", target, b"", headers)
    response = s3.connection.getresponse()
    assert (response.status, response.readline()[:5]) == (200, b"<?xml")
    site.steer("control", "")
    has(response.read().decode(), "<CopyObjectResult", md5(b"content").strip('"'))


def test_keys_have_their_accounts_buckets_and_rights(site):
    with open(site.path("secret"), "w") as file:
        file.write("from a file\n")
    site.server_environment = {"THE_SECRET": "from the environment"}
    keys = [ALL, {"access_key": "reader", "secret_key_file": site.path("secret"), "buckets": ["photos"], "read_only": True},
            {"access_key": "one", "secret_key": "${THE_SECRET}", "buckets": ["mine"]},
            {"access_key": "unset", "secret_key": "${NOT_SET}", "buckets": ["*"]},
            {"access_key": "guest", "secret_key": "of the guest", "account": "guest", "buckets": ["*"]}]
    s3 = with_bucket(site, {"keys": keys, "domains": ["s3.example.com"]})
    reader, one, unset, guest, wrong = (Client(s3.url, {"access_key": name, "secret_key": secret}) for name, secret in (
        ("reader", "from a file"), ("one", "from the environment"), ("unset", "${NOT_SET}"), ("guest", "of the guest"), ("all", "?")))
    Client(s3.url, host="photos.s3.example.com:9000").do("PUT", "/a", b"private")
    assert reader.do("GET", "/photos/a").body == b"private"
    for method, path in (("PUT", "/photos/b"), ("DELETE", "/photos/a"), ("GET", "/mine")):
        reader.ask(method, path).fails(403, "AccessDenied")
    one.do("PUT", "/mine")
    assert one.do("GET", "/").texts("Buckets/Bucket/Name") == ["mine"]
    one.ask("GET", "/photos/a").fails(403, "AccessDenied")
    one.ask("PUT", "/mine/a", headers={"x-amz-copy-source": "photos/a"}).fails(403, "AccessDenied")
    one.ask("PUT", "/mine/a", headers={"x-amz-copy-source": "mine/../photos/a"}).fails(404, "NoSuchKey")
    guest.ask("GET", "/photos/a").fails(404, "NoSuchBucket")
    unset.ask("GET", "/").fails(403, "InvalidAccessKeyId")
    wrong.ask("GET", "/").fails(403, "SignatureDoesNotMatch")
    s3.send("GET", "/photos/a").fails(403, "AccessDenied")
    assert s3.send("GET", reader.link("GET", "/photos/a")).body == b"private"
    link = s3.link("PUT", "/photos/b", **{"x-amz-meta-from": "the link", "x-amz-checksum-crc32": "AAAAAA=="})
    s3.send("PUT", link, b"", {"x-amz-copy-source": "photos/a"}).fails(403, "AccessDenied")
    s3.send("PUT", link.replace("/b?", "/c?"), b"").fails(403, "SignatureDoesNotMatch")
    assert s3.send("PUT", link, b"text").status == 200
    assert s3.do("HEAD", "/photos/b").headers["x-amz-meta-from"] == "the link"
    configure(site, {"keys": keys[1:]})
    after(site, lambda: site.knarr("config", "reload")).ask("GET", "/").fails(403, "InvalidAccessKeyId")
    for secret in ("from a file", "from the environment", ALL["secret_key"]):
        assert secret not in site.logged()


def test_a_reload_ends_an_old_secret_on_open_connections_too(site):
    """A request under way keeps the old gateway alive. It closes the idle connection, with its next answer or before."""
    def is_accepted():
        try:
            return s3.ask("GET", "/photos").status == 200
        except ConnectionError:
            s3.connection.close()  # the next request connects again
            return False

    s3 = with_bucket(site)
    slow, _ = begin_request(s3, "PUT", "/photos/a", b"slow")
    s3.key = {**ALL, "access_key": "new"}
    configure(site, {"keys": [ALL, s3.key]})
    after(site, lambda: site.knarr("config", "reload"))
    until(is_accepted, "the new key is accepted")
    slow.write(b"slow")
    slow.flush()
    has((slow.readline() + slow.readline()).decode(), "200 OK")


def test_a_bucket_stands_for_a_directory_of_openviking(site):
    s3 = serve(site, {"buckets": {"docs": "viking://resources"}})
    assert (s3.do("GET", "/").texts("Buckets/Bucket/Name"), s3.pages("docs")) == (["docs"], [])
    site.write("viking://resources/a/C%23.md", "from OpenViking")
    s3.do("PUT", "/docs/a-b/100%20.txt", b"from S3")
    s3.do("PUT", "/docs/empty/")
    assert site.knarr("cat", "viking://resources/a-b/100%20.txt") == "from S3"
    assert s3.do("GET", "/docs/a/C#.md").body == b"from OpenViking"
    assert s3.pages("docs", max_keys=1) == ["a-b/100%20.txt", "a/C#.md", "empty/"]
    assert [s3.ask("HEAD", "/docs/" + key).status for key in ("a/", "a", "a/C#.md/", ".sync_log.json")] == [200, 404, 404, 404]
    for key in ("../user/x", "a//b", ".path.ovlock"):
        s3.ask("PUT", "/docs/" + key, b"x").fails(400, "InvalidArgument")
    for key in ("a", "a/C#.md/b"):
        s3.ask("PUT", "/docs/" + key, b"x").fails(409, "OperationAborted")
    for key in ("a/", "a", "empty/"):
        s3.do("DELETE", "/docs/" + key)
    assert s3.pages("docs", delimiter="/") == ["a-b/", "a/"]
    s3.ask("DELETE", "/docs").fails(403, "AccessDenied")


@pytest.mark.slow
def test_bad_requests_get_their_errors_and_store_nothing(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/photos/a", b"old")
    content = os.urandom(2 * MIB)
    crc = base64.b64encode(zlib.crc32(content).to_bytes(4, "big"))
    chunks = b"%x\r\n%s\r\n0\r\nx-amz-checksum-crc32:%s\r\n\r\n" % (len(content), content, crc)
    exact = b"fffe8\r\n%s\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n" % content[:0xfffe8]  # the content ends in the first MiB
    chunked = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": "x-amz-checksum-crc32",
               "x-amz-decoded-content-length": len(content), "Content-Encoding": "gzip, aws-chunked"}
    for body, headers, status, code in (
            (content, {"x-amz-content-sha256": "0" * 64}, 400, "XAmzContentSHA256Mismatch"),
            (content, md5_header(b"other"), 400, "BadDigest"),
            (b"x", {"Content-MD5": "?"}, 400, "InvalidDigest"),
            (b"x", {"x-amz-checksum-crc32": crc.decode()}, 400, "BadDigest"),
            (chunks.replace(crc + b"\r\n\r\n", b"AAAAAA==\r\n\r\n"), chunked, 400, "BadDigest"),
            (exact, {**chunked, "x-amz-decoded-content-length": 0xfffe8}, 400, "BadDigest"),
            (chunks[:MIB], chunked, 400, "IncompleteBody"),
            (b"fffffffffffffff\r\n" + content, chunked, 400, "IncompleteBody"),
            (b"x", {"x-amz-meta-a": "x" * 2048}, 400, "MetadataTooLarge"),
            (b"x", {"x-amz-acl": "public-read-write"}, 400, "AccessControlListNotSupported"),
            (b"x", {"x-amz-server-side-encryption": "AES256"}, 501, "NotImplemented"),
            (b"x", {"x-amz-tagging": "a=b&a=c"}, 400, "InvalidTag")):
        s3.ask("PUT", "/photos/a", body, headers).fails(status, code)
    for path, code in (("/photos/" + "x" * 256, "KeyTooLongError"), ("/photos/" + "x/" * 513, "KeyTooLongError"),
                       ("/photos/\udcff", "InvalidArgument"), ("/.uploads/a", "InvalidBucketName"), ("/../a", "InvalidBucketName")):
        s3.ask("PUT", path, b"x").fails(400, code)
    s3.ask("PUT", "/photos/a", b"x", query={"retention": ""}).fails(501, "NotImplemented")
    s3.ask("POST", "/photos", b"<!DOCTYPE a><Delete/>", query={"delete": ""}).fails(400, "MalformedXML")
    for path, headers, status in (("/none/a", {}, "404"), ("/photos/a", {"If-None-Match": "*"}, "412")):
        has(begin_request(s3, "PUT", path, content, headers)[1].decode(), status)
    assert tree(site.path("data/viking/default/buckets")) == {b"photos": None, b"photos/a": b"old"}

    target, headers = s3.prepare("PUT", "/photos/a", headers=chunked)
    assert s3.send("PUT", target, iter([chunks[:7], chunks[7:]]), headers).status == 200  # without Content-Length
    reply = s3.do("GET", "/photos/a", headers={"x-amz-checksum-mode": "ENABLED"})
    assert (reply.body == content, reply.headers["Content-Encoding"], reply.headers["x-amz-checksum-crc32"]) == (True, "gzip", crc.decode())
    tiny = b"1;%s\r\nx\r\n" % (b"-" * 90) * 10830 + b"0\r\n\r\n"  # a small object, but more than a buffer
    s3.do("PUT", "/photos/a", tiny, {"x-amz-content-sha256": chunked["x-amz-content-sha256"], "x-amz-decoded-content-length": 10830})
    assert len(s3.do("GET", "/photos/a").body) == 10830
    deep = "./" * 511 + "a"
    s3.do("PUT", "/photos/" + deep, b"deep")
    assert s3.pages("photos") == [deep, "a"]


def test_the_api_has_tls(site):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                    "/CN=localhost", "-keyout", site.path("tls.key"), "-out", site.path("tls.crt")], check=True, capture_output=True)
    s3 = with_bucket(site, {"tls_certificate_file": "tls.crt", "tls_key_file": "tls.key"})
    content = os.urandom(3 * MIB)
    s3.do("PUT", "/photos/a", content)
    assert (s3.url[:6], s3.do("GET", "/photos/a").body == content) == ("https:", True)


def test_an_unknown_operation_gets_501_and_changes_nothing(site):
    s3 = with_bucket(site)
    s3.do("PUT", "/empty")
    s3.do("PUT", "/photos/a", b"old", {"x-amz-tagging": "a=b"})
    upload = {"uploadId": s3.begin_upload("/photos/a")}
    changes = [("PUT", "/photos/a", {}), ("DELETE", "/photos/a", {}), ("PUT", "/new", {}), ("DELETE", "/empty", {}),
               ("DELETE", "/photos/a", {"tagging": ""}), ("DELETE", "/photos/a", upload), ("POST", "/photos/a", {"uploads": ""}),
               ("PUT", "/photos/a", {**upload, "partNumber": 1}), ("POST", "/photos", {"delete": ""})]
    for method, path, query in changes:
        for more in ({"annotation": "", "annotationName": "n"}, {"future": ""}, {"zone": "1"}, {"Tagging": ""}, {"": "a"},
                     {"versions": ""}, {"x-id": "PutFuture"}, {"X-Amz-Write-Offset-Bytes": 3}):
            s3.ask(method, path, query={**query, **more}).fails(501, "NotImplemented")
            s3.send(method, s3.link(method, path, **query, **more)).fails(501, "NotImplemented")
        for name, value in ("x-amz-future", "1"), ("x-amz-write-offset-bytes", "3"), ("x-amz-rename-source", ""):
            has(s3.ask(method, path, headers={name: value}, query=query).fails(501, "NotImplemented"), name)
    for headers, query in (({"Content-Range": "bytes 1-1/3"}, {}), ({"x-goog-copy-source": "photos/b"}, {}),
                           ({"x-amz-copy-source": "photos/b", "x-amz-copy-source-range": "bytes=0-0"}, {}),
                           ({}, {"x-id": "CopyObject"}), ({}, {"x-amz-copy-source": "photos/b"})):
        s3.ask("PUT", "/photos/a", b"x", headers, query).fails(501, "NotImplemented")
    for path in "/", "/photos", "/photos/a":
        for method in "GET", "HEAD", "POST":
            assert s3.ask(method, path, query={"future": ""}).status == 501, (method, path)
        s3.ask("GET", path, query={"x-id": "GetFuture"}).fails(501, "NotImplemented")
        s3.send("GET", s3.link("GET", path, annotation="")).fails(501, "NotImplemented")
    assert s3.do("GET", "/").texts("Buckets/Bucket/Name") == ["empty", "photos"]
    assert s3.do("GET", "/photos", query={"uploads": "", "prefix": ""}).texts("Upload/UploadId") == [upload["uploadId"]]
    assert s3.do("GET", "/photos/a", query={"tagging": ""}).text("TagSet/Tag/Value") == "b"

    assert s3.do("GET", "/photos/a", query={"v": 3, "x-id": "GetObject"}).body == b"old"
    assert s3.send("GET", s3.link("GET", "/photos/a", nocache="")).body == b"old"
    of_sdks = {"x-id": "PutObject", "Content-Type": "text/plain", "x-amz-sdk-checksum-algorithm": "CRC32", "x-user": "ann"}
    assert s3.send("PUT", s3.link("PUT", "/photos/a", **of_sdks), b"new").status == 200
    s3.do("DELETE", "/photos/a", headers={"x-amz-user-agent": "js"}, query={"x-id": "DeleteObject", "versionId": "null"})
