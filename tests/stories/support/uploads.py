"""uploads - S3 uploads in parts, and the bytes that the server writes for them."""

import os
import re

from support import MIB, content_of, same, until
from support.s3_api import Client, md5, serve

PART = 5 * MIB


class Upload:
    def __init__(self, site, s3, key="film"):
        self.site, self.s3, self.key, self.path = site, s3, key, "/photos/" + key
        self.id, self.contents = s3.begin_upload(self.path), {}
        self.directory = site.path("data/viking/default/buckets/.uploads/photos_" + self.id)

    def query(self, number):
        return {"uploadId": self.id, "partNumber": number}

    def send(self, number, content=None):
        self.contents[number] = os.urandom(PART) if content is None else content
        self.s3.do("PUT", self.path, self.contents[number], query=self.query(number))

    def send_half(self, number, content=None):
        """Return the connection, after the server has written some of the bytes."""
        other, content, before = Client(self.s3.url), content or os.urandom(PART), written(self.site)
        target, headers = other.prepare("PUT", self.path, content, query=self.query(number))
        other.connection.request("PUT", target, content[:-MIB], {**headers, "Content-Length": str(PART)})
        until(lambda: written(self.site) >= before + 2 * MIB, "the part is on its way")
        return other.connection, content[-MIB:]

    def ask_to_complete(self, numbers=None, headers=None):
        return self.s3.complete(self.path, self.id, [(n, md5(self.contents[n])) for n in numbers or sorted(self.contents)], headers)

    def complete(self, numbers=None):
        """Check the object, its recorded hash and its checksums."""
        reply = self.ask_to_complete(numbers)
        same(reply.status, 200, reply.body)
        whole = b"".join(self.contents[n] for n in numbers or sorted(self.contents))
        assert self.s3.do("GET", self.path).body == whole, "the object has other bytes"
        self.site.knarr("verify", "--content")
        same(os.path.exists(self.directory), False)
        return whole

    def file(self):
        return self.site.path("data/viking/default/buckets/photos", self.key)

    def slot_file(self):
        return os.path.join(self.directory, ".knarr-parts-%d" % PART)


def counter(site, name):
    return int(re.search(r"%s: (\d+)" % name, content_of("/proc/%d/io" % site.servers[-1].pid).decode())[1])


def written(site):
    return counter(site, "wchar")


def begin(site, top=None, **more):
    s3 = serve(site, None, top, **{"items": [], **more})
    s3.do("PUT", "/photos")
    return Upload(site, s3)


def without_a_disk(site, **more):
    upload = begin(site, **more)
    upload.send(2, b"end")
    upload.send(1)
    same(upload.ask_to_complete().status, 200)
    site.knarr("cp", "s3://photos/film", "s3://photos/copy")
    for key in "film", "copy":
        assert upload.s3.do("GET", "/photos/" + key).body == upload.contents[1] + b"end"
