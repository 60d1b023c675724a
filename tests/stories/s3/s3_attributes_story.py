"""GetObjectAttributes, and checksums that knarr does not know."""

import base64
import hashlib

from support import MIB, has
from support.s3_api import md5, with_bucket

ALL = "ETag, Checksum,ObjectParts,StorageClass,ObjectSize"
PATH = "/photos/a"


def sha256(content):
    return base64.b64encode(hashlib.sha256(content).digest()).decode()


def attributes(s3, names=ALL, headers=None, path=PATH):
    return s3.ask("GET", path, headers={"x-amz-object-attributes": names, **(headers or {})}, query={"attributes": ""})


def test_an_object_tells_the_attributes_that_are_asked_for(site):
    s3 = with_bucket(site)
    s3.do("PUT", PATH, b"text", {"x-amz-checksum-sha256": sha256(b"text")})
    reply = attributes(s3)
    assert [reply.texts(name) for name in ("ETag", "Checksum/*", "ObjectParts", "StorageClass", "ObjectSize")] == \
        [[md5(b"text").strip('"')], [sha256(b"text"), "FULL_OBJECT"], [], ["STANDARD"], ["4"]]
    assert attributes(s3, "ObjectSize").texts("*") == ["4"]
    site.knarr("write", "s3://photos/b", "--content", "from another client")
    assert attributes(s3, "Checksum,ObjectParts,ObjectSize", path="/photos/b").texts("*") == ["19"]

    time = reply.headers["Last-Modified"]
    for headers, status in (({"If-Match": md5(b"text")}, 200), ({"If-Match": '"x"'}, 412), ({"If-None-Match": md5(b"text")}, 304),
                            ({"If-Modified-Since": time}, 304), ({"If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT"}, 412),
                            ({"x-amz-max-parts": "-1"}, 400), ({"x-amz-part-number-marker": "x"}, 400)):
        assert attributes(s3, headers=headers).status == status, headers
    for wrong in "", "Size", "ETag,,Owner":
        attributes(s3, wrong).fails(400, "InvalidArgument")
    s3.ask("GET", PATH, query={"attributes": ""}).fails(400, "InvalidArgument")
    attributes(s3, path="/photos/none").fails(404, "NoSuchKey")
    s3.send("GET", PATH + "?attributes", headers={"x-amz-object-attributes": ALL}).fails(403, "AccessDenied")


def test_the_parts_of_an_object_come_in_pages(site):
    s3 = with_bucket(site)
    upload = s3.begin_upload(PATH, {"x-amz-checksum-algorithm": "SHA256"})
    parts = {1: bytes(5 * MIB), 2: b"end"}
    for number, part in parts.items():
        s3.do("PUT", PATH, part, {"x-amz-checksum-sha256": sha256(part)}, {"uploadId": upload, "partNumber": number})
    assert s3.complete(PATH, upload, [(number, md5(part)) for number, part in parts.items()]).status == 200
    assert attributes(s3).texts("Checksum/*") == [sha256(b"".join(hashlib.sha256(part).digest() for part in parts.values())), "COMPOSITE"]

    def page(marker, most):
        reply = attributes(s3, "ObjectParts", {"x-amz-part-number-marker": marker, "x-amz-max-parts": most})
        return [reply.texts("ObjectParts/" + name) for name in ("PartsCount", "IsTruncated", "NextPartNumberMarker", "Part/*")]

    assert page(0, 1) == [["2"], ["true"], ["1"], ["1", str(5 * MIB)]]
    assert page(1, 2**31 - 1) == [["2"], ["false"], ["2"], ["2", "3"]]
    assert page(2**31 - 1, 5) == [["2"], ["false"], ["2"], []]


def test_an_unknown_checksum_is_refused_by_name_and_changes_nothing(site):
    s3 = with_bucket(site)
    s3.do("PUT", PATH, b"old")
    s3.do("PUT", "/photos/source", b"new")
    upload = s3.begin_upload(PATH)
    part = {"uploadId": upload, "partNumber": 1}
    s3.do("PUT", PATH, b"new", query=part)
    listed = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + md5(b"new") + "</ETag>%s</Part></CompleteMultipartUpload>"
    chunked = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-decoded-content-length": 3}
    for name in "SHA512", "XXHASH64", "XXHASH3", "XXHASH128", "MD5", "FUTURE":
        header = "x-amz-checksum-" + name.lower()
        chunks = b"3\r\nnew\r\n0\r\n%s:AAAA\r\n\r\n" % header.encode()
        for method, path, body, headers, query in (
                ("PUT", PATH, b"new", {header: "AAAA"}, {}),
                ("PUT", PATH, b"new", {}, {header: "AAAA"}),
                ("PUT", PATH, b"new", {"x-amz-sdk-checksum-algorithm": name}, {}),
                ("PUT", PATH, chunks, {**chunked, "x-amz-trailer": header}, {}),
                ("PUT", PATH, chunks, chunked, {}),
                ("PUT", PATH, b"", {"x-amz-copy-source": "photos/source", "x-amz-checksum-algorithm": name}, {}),
                ("PUT", PATH, b"other", {header: "AAAA"}, part),
                ("POST", PATH, b"", {"x-amz-checksum-algorithm": name}, {"uploads": ""}),
                ("POST", PATH, (listed % "").encode(), {header: "AAAA"}, {"uploadId": upload}),
                ("POST", PATH, (listed % f"<Checksum{name}>AAAA</Checksum{name}>").encode(), {}, {"uploadId": upload}),
                ("POST", "/photos", b"<Delete><Object><Key>a</Key></Object></Delete>", {header: "AAAA"}, {"delete": ""})):
            has(s3.ask(method, path, body, headers, query).fails(400, "InvalidRequest"), f"'{name}'", "SHA256")
    assert s3.do("GET", PATH).body == b"old"
    assert s3.complete(PATH, upload, [(1, md5(b"new"))]).status == 200
