"""s3_api - a server with the S3 API, and a client that signs any request, also a wrong one.

    s3 = serve(site)                        configure and start; a client with the key "all"
    s3.ask("PUT", "/photos/a", b"text")    a Reply: status, headers, body, texts(), fails()
"""

import base64
import email.utils
import hashlib
import hmac
import http.client
import json
import re
import ssl
import time
import urllib.parse
import xml.etree.ElementTree

from support import TIMEOUT_SECONDS, content_of, same, until
from support.expect import AT_A_REGION

ALL = {"access_key": "all", "secret_key": "secret of all", "buckets": ["*"]}
LIFECYCLE = {"lifecycle": ""}
ENCRYPTED = {"encryption": {"enabled": True, "provider": "local", "local": {"key_file": "keys/master.key"}}}


def quote(text, safe=""):
    return urllib.parse.quote(text, safe=safe + "~", errors="surrogateescape")


def md5(content):
    return '"%s"' % hashlib.md5(content).hexdigest()


def md5_header(content):
    return {"Content-MD5": base64.b64encode(hashlib.md5(content).digest()).decode()}


class Reply:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    def texts(self, path):
        """Return the texts of the elements at a path such as "Contents/Key"."""
        root = xml.etree.ElementTree.fromstring(self.body)
        return [element.text or "" for element in root.findall("/".join("{*}" + name for name in path.split("/")))]

    def text(self, path):
        return "".join(self.texts(path))

    def fails(self, status, code):
        """Assert this error, and return its message."""
        same(self.status, status, self.body)
        same(self.text("Code"), code, self.body)
        return self.text("Message")


class Client:
    """One connection, for one thread."""

    ahead_s = 0  # see follow_clock()

    def __init__(self, url, key=ALL, host=None):
        self.url, self.key = url, key
        address = urllib.parse.urlsplit(url)
        self.host = host or address.netloc
        if address.scheme == "https":
            self.connection = http.client.HTTPSConnection(address.netloc, timeout=TIMEOUT_SECONDS,
                                                          context=ssl._create_unverified_context())
        else:
            self.connection = http.client.HTTPConnection(address.netloc, timeout=TIMEOUT_SECONDS)

    def follow_clock(self):
        """Sign with the gateway's time, which may be false."""
        self.ahead_s = email.utils.parsedate_to_datetime(self.send("GET", "/minio/health/live").headers["Date"]).timestamp() - time.time()

    def sign(self, method, path, query, headers, payload, now):
        lower = {name.lower(): " ".join(str(value).split()) for name, value in headers.items()}
        canonical = "\n".join([method, quote(path, "/"), query, *("%s:%s" % pair for pair in sorted(lower.items())), "",
                               ";".join(sorted(lower)), payload])
        scope = now[:8] + "/us-east-1/s3/aws4_request"
        key = ("AWS4" + self.key["secret_key"]).encode()
        for part in scope.split("/"):
            key = hmac.digest(key, part.encode(), "sha256")
        string = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode("latin-1")).hexdigest()])
        return hmac.new(key, string.encode(), "sha256").hexdigest()

    def prepare(self, method, path, body=b"", headers=None, query=None):
        """The target and the headers of a signed request."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + self.ahead_s))
        headers = {"Host": self.host, "x-amz-date": now, "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
                   **(headers or {})}
        query = encode(query or {})
        headers["Authorization"] = (
            "AWS4-HMAC-SHA256 Credential=%s/%s/us-east-1/s3/aws4_request, SignedHeaders=%s, Signature=%s" % (
                self.key["access_key"], now[:8], ";".join(sorted(map(str.lower, headers))),
                self.sign(method, path, query, headers, headers["x-amz-content-sha256"], now)))
        return quote(path, "/") + ("?" + query if query else ""), headers

    def link(self, method, path, **more):
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        query = encode({"X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Date": now, "X-Amz-Expires": 3600,
                        "X-Amz-Credential": "%s/%s/us-east-1/s3/aws4_request" % (self.key["access_key"], now[:8]),
                        "X-Amz-SignedHeaders": "host", **more})
        return "%s?%s&X-Amz-Signature=%s" % (
            quote(path, "/"), query, self.sign(method, path, query, {"host": self.host}, "UNSIGNED-PAYLOAD", now))

    def send(self, method, target, body=None, headers=None):
        self.connection.request(method, target, body, headers or {})
        return Reply(self.connection.getresponse())

    def ask(self, method, path, body=b"", headers=None, query=None):
        target, headers = self.prepare(method, path, body, headers, query)
        return self.send(method, target, body, headers)

    def do(self, method, path, body=b"", headers=None, query=None):
        """A request that must succeed."""
        reply = self.ask(method, path, body, headers, query)
        assert reply.status < 300 and b"<Error>" not in reply.body[:200], (method, path, reply.status, reply.body)
        return reply

    def pages(self, bucket, version=2, **query):
        """Keys and common prefixes of all pages; each page is sorted."""
        query = {name.replace("_", "-"): value for name, value in query.items()}
        query.update({"encoding-type": "url", **({"list-type": 2} if version == 2 else {})})
        found = []
        for _ in range(10000):
            page = self.do("GET", "/" + bucket, query=query)
            keys, commons = ([urllib.parse.unquote(text) for text in page.texts(path)]
                             for path in ("Contents/Key", "CommonPrefixes/Prefix"))
            same((keys, commons), (sorted(keys, key=str.encode), sorted(commons, key=str.encode)))
            found += sorted(keys + commons, key=str.encode)
            if page.text("IsTruncated") == "false":
                return found
            same(len(keys + commons), int(query.get("max-keys", 1000)))
            query.update({"continuation-token": page.text("NextContinuationToken")} if version == 2
                         else {"marker": urllib.parse.unquote(page.text("NextMarker"))})
        raise AssertionError("the listing has no end")

    def begin_upload(self, path, headers=None):
        return self.do("POST", path, headers=headers, query={"uploads": ""}).text("UploadId")

    def complete(self, path, upload, parts, headers=None):
        """`parts`: pairs of number and ETag."""
        body = "<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % "".join(
            "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>" % part for part in parts)
        return self.ask("POST", path, body.encode(), headers, {"uploadId": upload})


def encode(query):
    return "&".join("%s=%s" % pair for pair in sorted((quote(name), quote(str(value))) for name, value in query.items()))


def configure(site, s3_api=None, top=None, **more):
    """As site.configure(), with the section s3_api and other sections at the top."""
    site.configure(**more)
    conf = json.loads(content_of(site.conf))
    site.write_conf(json.dumps({**conf, **(top or {}), "s3_api": {"listen": "127.0.0.1:0", "keys": [ALL], **(s3_api or {})}}))


def after(site, act):
    """A client of the gateway that `act` starts."""
    def addresses():
        return re.findall(r"s3_ready url=(\S+)", site.logged())

    known = len(addresses())
    act()
    return Client(until(lambda: addresses()[known:], "the S3 gateway is ready")[-1])


def serve(site, s3_api=None, top=None, **more):
    if AT_A_REGION:
        from support.region import in_front  # which needs this module
        return in_front(site, s3_api, top, **more)
    configure(site, s3_api, top, **more)
    return after(site, site.start)


def with_bucket(site, *arguments, **more):
    s3 = serve(site, *arguments, **more)
    s3.do("PUT", "/photos")
    return s3


def policy(name="photos/*", **more):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::" + name, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()


def rule(prefix, days=0, upload_days=0, status="Enabled"):
    expiration = "<Expiration><Days>%d</Days></Expiration>" % days
    abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>%d</DaysAfterInitiation></AbortIncompleteMultipartUpload>" % upload_days
    return "<Rule><Status>%s</Status><Filter><Prefix>%s</Prefix></Filter>%s</Rule>" % (
        status, prefix, expiration * bool(days) + abort * bool(upload_days))


def lifecycle(*rules):
    return ("<LifecycleConfiguration>%s</LifecycleConfiguration>" % "".join(rules)).encode()
