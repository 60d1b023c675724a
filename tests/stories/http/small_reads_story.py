"""A small read through a gateway costs the server at most one request."""

import os

import pytest

from support import MIB, content_of, s3_api
from support.gateway import ask, await_gateway, dav, download, metrics_with, read
from support.s3_api import ENCRYPTED

URI = "viking://resources/a.txt"
SIZES = [0, 1, 16 << 10, (16 << 10) + 1, 64 << 10, (64 << 10) + 1, 3 * MIB + 5]
either_form = pytest.mark.parametrize("top", [None, ENCRYPTED], ids=["plain", "encrypted"])


def start(site, top):
    s3 = s3_api.with_bucket(site, top=top, knarr={"http": True}, server={"port": 0})
    await_gateway(site)
    return s3


def stat(site, uri):
    return ask(site, "GET", "/api/v1/fs/stat", query={"uri": uri})


def lookups(site, mark):
    """Count the server's STATs and READs. The metrics lag, so the `mark`th MOVE shows that they are new enough."""
    name = 'knarr_requests_total{operation="%s",outcome="done"}'
    site.write("mark", "")
    site.knarr("mv", "mark", "mark-%d" % mark)
    found = metrics_with(site, lambda samples: samples.get(name % "MOVE") == mark, "the metrics are up to date")
    return found.get(name % "STAT", 0) + found.get(name % "READ", 0)


@either_form
def test_a_small_read_takes_one_request_with_encryption_and_none_without(site, top):
    s3 = start(site, top)
    site.write("a.txt", "text")
    s3.do("PUT", "/photos/a", b"object", {"x-amz-meta-color": "red"})
    before = lookups(site, 1)
    for _ in range(20):
        assert (read(site, URI), download(site, URI).body, dav(site, "GET", "a.txt").body) == ("text", b"text", b"text")
        assert stat(site, URI).result()["size"] == 4
        got = s3.do("GET", "/photos/a")
        assert (got.body, got.headers["x-amz-meta-color"], got.headers["ETag"]) == (b"object", "red", s3_api.md5(b"object"))
    has_openat2 = [int(part) for part in os.uname().release.split(".")[:2]] >= [6, 2]  # see Landlock in SECURITY.md
    assert lookups(site, 2) - before < (100 if top or not has_openat2 else 0) + 15


@either_form
def test_a_shortcut_gives_the_same_answers_as_the_server(site, top):
    start(site, top)
    for size in SIZES:
        text = os.urandom(size).hex()[:size]
        dav(site, "PUT", "a.txt", text.encode())
        site.knarr("chmod", "640", "a.txt")
        whole, part = download(site, URI), download(site, URI, Range="bytes=1-70000")
        assert (read(site, URI), whole.body.decode()) == (text, text)
        assert part.body.decode() == text[1:70001] if size > 1 else part.status in (200, 416)
        assert whole.headers["ETag"] == dav(site, "HEAD", "a.txt").headers["ETag"]
        assert download(site, URI, **{"If-None-Match": whole.headers["ETag"]}).status == 304
        listed = ask(site, "GET", "/api/v1/fs/ls", query={"uri": "viking://resources", "output": "original"}).result()
        assert [stat(site, URI).result()] == listed
    assert stat(site, "viking://resources").result()["isDir"]
    site.knarr("rm", "a.txt")
    stat(site, URI).error(404, "NOT_FOUND")
    download(site, URI).error(404, "NOT_FOUND")


@either_form
def test_a_damaged_small_file_comes_from_the_backup(site, top):
    start(site, top)
    site.write("a.txt", "text", "--wait")
    assert stat(site, URI).result()["size"] == 4  # so the gateway has a session
    path = site.path("data/viking/default/resources/a.txt")
    found, stored = os.stat(path), content_of(path)
    with open(path, "r+b") as file:
        file.write(stored[:-1] + bytes([stored[-1] ^ 1]))
    os.utime(path, ns=(found.st_atime_ns, found.st_mtime_ns))
    assert read(site, URI) == "text"
