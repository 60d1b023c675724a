"""hosted - an S3 service in memory, with a switch for each habit in which hosted services differ from Ceph.

    with Hosted("opaque_etags", "versioned") as s3:     like the services of services.py, but it starts at once
        s3.habits.add("object_lock")                    habits may change at any time
        s3.max_versions = 5                             of one object
        s3.rules = GOOGLE_RULE % "<Age>30</Age>"        the answer to ?lifecycle
        s3.refuse = f                                   f(request) may raise a Refusal
        s3.requests                                     all requests so far
        s3.history[key][-1].data                        what is stored; s3.uploads has the unfinished uploads

It plays what the vendors document, so a test with it shows how knarr treats such answers, and not that a service gives
them. It checks digests, but no signatures. Proxy(s3) adds the faults of a network.
"""

import base64
import dataclasses
import datetime
import email.utils
import gzip
import hashlib
import html
import itertools
import re
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler

from proxy import Server
from services import Service

HABITS = {
    "opaque_etags": "every ETag has the usual form, but is no hash of the bytes",
    "own_multipart_etags": "only the ETag of an upload in parts does not follow Amazon's formula (Alibaba, Tencent)",
    "unpacks": "an object labelled as gzip is sent unpacked and without a length, unless it has no-transform "
               "or the request accepts gzip. In the latter case, any other object is sent packed (Cloudflare R2; with `google`, as Google does it)",
    "object_lock": "a default retention, so an upload without a checksum gets 400 (Amazon). Implies `versioned`",
    "versioned": "the bucket keeps versions",
    "limits_versions": "an object may have 1,000 versions, or else `max_versions` (Scaleway). Implies `versioned`",
    "google": "versions are generations, listed oldest first and without delete markers; conditions on writes have no effect",
    "wants_header": "a policy denies each new object whose request lacks WANTED_HEADER",
    "no_part_copy": "UploadPartCopy is refused (Google)",
    "unknown_400": "the content of an object with LOCKED in its key cannot be read, because its KMS key is disabled (Amazon)",
}
WANTED_HEADER = "x-amz-server-side-encryption", "AES256"
LOCKED = "kms-locked"
GOOGLE_RULE = "<LifecycleConfiguration><Rule><Action><Delete/></Action><Condition>%s</Condition></Rule></LifecycleConfiguration>"
GOOGLE_LENGTH_MAX = 8 << 20  # a larger object that is labelled as gzip comes without a length, even if it stays packed
LABELS = re.compile(r"x-amz-meta-.*|x-amz-server-side-encryption|content-(type|encoding|language|disposition)|cache-control|expires")


class Refusal(Exception):
    """Refusal(status, code)"""


@dataclasses.dataclass
class Request:
    method: str
    key: str  # "": the bucket
    query: dict
    headers: dict  # with names in lower case
    body: bytes


@dataclasses.dataclass
class Version:
    id: str
    time: float
    data: bytes | None  # None: a delete marker
    etag: str = ""
    labels: dict = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Upload:
    key: str
    labels: dict
    time: float
    parts: dict = dataclasses.field(default_factory=dict)  # {number: (ETag, bytes)}


def md5(data):
    return hashlib.md5(data).hexdigest()


def xml(element, *children, **fields):
    texts = (xml(name, html.escape(str(value).lower() if isinstance(value, bool) else str(value))) for name, value in fields.items())
    return f"<{element}>{''.join(texts)}{''.join(children)}</{element}>"


def listed_time(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def labels_of(request):
    return {name: value for name, value in request.headers.items() if LABELS.fullmatch(name)}


def cut(data, wanted):
    """Return the first offset and the bytes of a range such as "bytes=0-9"."""
    first, last = wanted.removeprefix("bytes=").split("-")
    if int(first) >= len(data):
        raise Refusal(416, "InvalidRange")
    return int(first), data[int(first):int(last) + 1 if last else None]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        length = int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length:  # the client has died
            self.close_connection = True
            return
        path, _, query = self.path.partition("?")
        request = Request(self.command, urllib.parse.unquote(path[1:].partition("/")[2], errors="surrogateescape"),
                          dict(urllib.parse.parse_qsl(query, keep_blank_values=True, errors="surrogateescape")),
                          {name.lower(): value for name, value in self.headers.items()}, body)
        status, headers, content = self.server.service.answer(request)
        if "transfer-encoding" in headers:
            content = (b"%x\r\n%s\r\n" % (len(content), content) if content else b"") + b"0\r\n\r\n"
        else:
            headers["content-length"] = len(content)
        self.send_response_only(status)
        for name, value in {**headers, "Date": self.date_time_string(), "x-amz-request-id": "1"}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


class Hosted(Service):
    def __init__(self, *habits):
        if unknown := set(habits) - set(HABITS):
            raise ValueError(f"no such habits: {unknown}")
        self.habits, self.rules, self.refuse = set(habits), None, lambda request: None
        self.max_versions = 1000 if "limits_versions" in habits else None
        self.history, self.uploads, self.requests = {}, {}, []
        self.numbers, self.lock = itertools.count(1000), threading.RLock()

    def start(self):
        self.server = Server(("127.0.0.1", 0), Handler)
        self.server.service, self.port = self, self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def kill(self):
        self.server.shutdown()
        self.server.server_close()

    def environment(self):
        header = {"KNARR_S3_HEADER": WANTED_HEADER[0], "KNARR_S3_VALUE": WANTED_HEADER[1]} if "wants_header" in self.habits else {}
        return {**super().environment(), **header}

    def answer(self, request):
        """Return the status, the headers and the body."""
        with self.lock:
            self.requests.append(dataclasses.replace(request, body=b""))
            try:
                self.refuse(request)
                self.check_digests(request)
                status, headers, content = self.on_object(request) if request.key else (200, {}, self.on_bucket(request))
            except Refusal as refusal:
                status, headers, content = refusal.args[0], {}, xml("Error", Code=refusal.args[1])
        return status, headers, content.encode(errors="surrogateescape") if isinstance(content, str) else content

    def check_digests(self, request):
        signed, sent = request.headers.get("x-amz-content-sha256", ""), request.headers.get("content-md5")
        if len(signed) == 64 and signed != hashlib.sha256(request.body).hexdigest():
            raise Refusal(400, "XAmzContentSHA256Mismatch")
        if sent and base64.b64decode(sent).hex() != md5(request.body):
            raise Refusal(400, "BadDigest")
        is_upload = request.method == "PUT" and request.key and "x-amz-copy-source" not in request.headers
        if "object_lock" in self.habits and is_upload and not sent:
            raise Refusal(400, "InvalidRequest")

    # ---- versions ----------------------------------------------------------------------------

    @property
    def is_versioned(self):
        return bool(self.habits & {"versioned", "object_lock", "limits_versions"})

    def find(self, key, version_id=None):
        versions = [version for version in self.history.get(key, ()) if version_id in (None, version.id)]
        return versions[-1] if versions and versions[-1].data is not None else None

    def etag(self, data):
        return md5(b"%d" % next(self.numbers) if "opaque_etags" in self.habits else data)

    def store(self, key, data, etag="", labels=None):
        older = self.history.get(key, []) if self.is_versioned else []
        if self.max_versions and len(older) >= self.max_versions:
            raise Refusal(400, "MaxVersionsExceeded")
        version = Version(str(next(self.numbers)), time.time(), data, etag, labels or {})
        self.history[key] = [*older, version]
        if data is None and not older:
            del self.history[key]
        return version

    def identify(self, version):
        name = "x-goog-generation" if "google" in self.habits else "x-amz-version-id"
        return {"ETag": f'"{version.etag}"', **({name: version.id} if self.is_versioned else {})}

    # ---- objects -----------------------------------------------------------------------------

    def on_object(self, request):
        if "uploadId" in request.query:
            return self.on_upload(request)
        if request.method in ("GET", "HEAD"):
            return self.read(request)
        self.check_condition(request)
        if request.method == "DELETE":
            self.store(request.key, None)
            return 204, {}, b""
        if "wants_header" in self.habits and WANTED_HEADER not in request.headers.items():
            raise Refusal(403, "AccessDenied")
        if "uploads" in request.query:
            upload_id = str(next(self.numbers))
            self.uploads[upload_id] = Upload(request.key, labels_of(request), time.time())
            return 200, {}, xml("InitiateMultipartUploadResult", UploadId=upload_id)
        if "x-amz-copy-source" not in request.headers:
            return 200, self.identify(self.store(request.key, request.body, self.etag(request.body), labels_of(request))), b""
        source = self.source_of(request)
        labels = labels_of(request) if request.headers.get("x-amz-metadata-directive") == "REPLACE" else source.labels
        copy = self.store(request.key, source.data, self.etag(source.data), labels)
        return 200, self.identify(copy), xml("CopyObjectResult", ETag=f'"{copy.etag}"')

    def check_condition(self, request):
        present, wanted = self.find(request.key), request.headers.get("if-match")
        if "google" in self.habits:
            return
        if wanted and not present:
            raise Refusal(404, "NoSuchKey")
        if (present and "if-none-match" in request.headers) or (wanted and wanted.strip('"') != present.etag):
            raise Refusal(412, "PreconditionFailed")

    def readable(self, request, key, version_id):
        version = self.find(key, version_id)
        if not version:
            raise Refusal(404, "NoSuchKey")
        if "unknown_400" in self.habits and LOCKED in key and request.method != "HEAD":
            raise Refusal(400, "KMS.DisabledException")
        return version

    def source_of(self, request):
        path, _, version_id = request.headers["x-amz-copy-source"].partition("?versionId=")
        key = urllib.parse.unquote(path, errors="surrogateescape").lstrip("/").partition("/")[2]
        source = self.readable(request, key, version_id or None)
        if request.headers.get("x-amz-copy-source-if-match", source.etag).strip('"') != source.etag:
            raise Refusal(412, "PreconditionFailed")
        return source

    def read(self, request):
        version = self.readable(request, request.key, request.query.get("generation" if "google" in self.habits else "versionId"))
        headers = {**version.labels, **self.identify(version), "Last-Modified": email.utils.formatdate(version.time, usegmt=True)}
        if "google" in self.habits:
            headers["x-goog-stored-content-length"] = len(version.data)
        if "unpacks" in self.habits and (changed := self.transcode(request, version.data, headers)) is not None:
            return 200, {**headers, "transfer-encoding": "chunked"}, changed
        if "range" not in request.headers:
            return 200, headers, version.data
        first, piece = cut(version.data, request.headers["range"])
        return 206, {**headers, "content-range": f"bytes {first}-{first + len(piece) - 1}/{len(version.data)}"}, piece

    def transcode(self, request, data, headers):
        """Return the bytes if they are sent without a length, and whatever the range; else None. Edit the headers."""
        is_packed, accepts_packed = headers.get("content-encoding") == "gzip", "gzip" in request.headers.get("accept-encoding", "")
        if is_packed and not accepts_packed and "no-transform" not in headers.get("cache-control", ""):
            del headers["content-encoding"]
            headers["ETag"] = "W/" + headers["ETag"]
            return gzip.decompress(data)
        if "google" in self.habits:
            if "accept-encoding" in request.headers["authorization"]:  # a proxy has changed that header
                raise Refusal(403, "SignatureDoesNotMatch")
            return data if is_packed and len(data) > GOOGLE_LENGTH_MAX and "range" not in request.headers else None
        if accepts_packed and not is_packed:
            headers.update({"content-encoding": "gzip", "ETag": "W/" + headers["ETag"]})
            return gzip.compress(data, 1)
        return None

    # ---- uploads in parts --------------------------------------------------------------------

    def on_upload(self, request):
        upload = self.uploads.get(request.query["uploadId"])
        if not upload:
            raise Refusal(404, "NoSuchUpload")
        if request.method == "PUT":
            return self.add_part(request, upload)
        if request.method == "GET":
            parts = (xml("Part", PartNumber=number, ETag=f'"{etag}"', LastModified=listed_time(upload.time))
                     for number, (etag, _) in sorted(upload.parts.items()))
            return 200, {}, xml("ListPartsResult", *parts, IsTruncated=False)
        answer = self.complete(request, upload) if request.method == "POST" else (204, {}, b"")
        del self.uploads[request.query["uploadId"]]
        return answer

    def add_part(self, request, upload):
        is_copy = "x-amz-copy-source" in request.headers
        if is_copy and "no_part_copy" in self.habits:
            raise Refusal(400, "NotImplemented")
        data = cut(self.source_of(request).data, request.headers["x-amz-copy-source-range"])[1] if is_copy else request.body
        etag = self.etag(data)
        upload.parts[int(request.query["partNumber"])] = etag, data
        return 200, {"ETag": f'"{etag}"'}, xml("CopyPartResult", ETag=f'"{etag}"') if is_copy else b""

    def complete(self, request, upload):
        self.check_condition(request)
        named = re.findall(r"<PartNumber>(\d+)</PartNumber><ETag>(.*?)</ETag>", html.unescape(request.body.decode()))
        parts = [upload.parts.get(int(number), ("", b"")) for number, _ in named]
        if [etag for etag, _ in parts] != [etag.strip('"') for _, etag in named]:
            raise Refusal(400, "InvalidPart")
        etags = "".join(etag for etag, _ in parts)
        whole = self.etag(etags.encode() if "own_multipart_etags" in self.habits else bytes.fromhex(etags))
        version = self.store(request.key, b"".join(data for _, data in parts), f"{whole}-{len(parts)}", upload.labels)
        return 200, self.identify(version), xml("CompleteMultipartUploadResult", ETag=f'"{version.etag}"')

    # ---- the bucket --------------------------------------------------------------------------

    def on_bucket(self, request):
        query = request.query
        if "delete" in query:
            for key in re.findall(r"<Key>(.*?)</Key>", request.body.decode(errors="surrogateescape"), re.S):
                self.store(html.unescape(key), None)
            return xml("DeleteResult")
        if request.method == "PUT":
            return b""
        if "versioning" in query:
            return xml("VersioningConfiguration", xml("Status", "Enabled") if self.is_versioned else "")
        if "lifecycle" in query:
            if self.rules is None:
                raise Refusal(404, "NoSuchLifecycleConfiguration")
            return self.rules
        if "object-lock" in query:
            if "object_lock" not in self.habits:
                raise Refusal(404, "ObjectLockConfigurationNotFoundError")
            rule = xml("Rule", xml("DefaultRetention", Mode="COMPLIANCE", Days=30))
            return xml("ObjectLockConfiguration", rule, ObjectLockEnabled="Enabled")
        if "uploads" in query:
            uploads = (xml("Upload", Key=upload.key, UploadId=upload_id, Initiated=listed_time(upload.time))
                       for upload_id, upload in self.uploads.items() if upload.key.startswith(query.get("prefix", "")))
            return xml("ListMultipartUploadsResult", *uploads, IsTruncated=False)
        return self.list_versions(request) if "versions" in query else self.list_objects(query)

    def grouped(self, query, keys):
        """Yield (key, False) or (common prefix, True), in order."""
        prefix, delimiter, last = query.get("prefix", ""), query.get("delimiter"), None
        for key in sorted(key for key in keys if key.startswith(prefix)):
            name, found, _ = key[len(prefix):].partition(delimiter) if delimiter else (key[len(prefix):], "", "")
            if last != (last := (prefix + name + found, bool(found))):
                yield last

    def page(self, root, query, entries, next_fields):
        """`entries` are (key, version id, XML). next_fields(key, version id) says where the next page begins."""
        limit = int(query.get("max-keys", 1000))
        entries = list(itertools.islice(entries, limit + 1))
        more = next_fields(*entries[limit - 1][:2]) if len(entries) > limit else {}
        return xml(root, *(text for _, _, text in entries[:limit]), Name=self.bucket, EncodingType="url", IsTruncated=bool(more), **more)

    @staticmethod
    def quote(key):
        return urllib.parse.quote(key, errors="surrogateescape")

    def describe(self, element, key, version, **more):
        return xml(element, Key=self.quote(key), LastModified=listed_time(version.time), ETag=f'"{version.etag}"',
                   Size=len(version.data or b""), **more)

    def list_objects(self, query):
        token = bytes.fromhex(query.get("continuation-token", "")).decode(errors="surrogateescape")
        after = token or query.get("start-after", "")
        keys = (key for key, versions in self.history.items() if key > after and versions[-1].data is not None)
        entries = ((key, "", xml("CommonPrefixes", Prefix=self.quote(key)) if is_prefix else self.describe("Contents", key, self.find(key)))
                   for key, is_prefix in self.grouped(query, keys) if key != token)
        return self.page("ListBucketResult", query, entries,
                         lambda key, _: {"NextContinuationToken": key.encode(errors="surrogateescape").hex()})

    def versions_of(self, key, id_name):
        """Yield (version id, XML) for the versions of one key, in the service's order."""
        versions = self.history[key]
        if "google" not in self.habits:
            for version in reversed(versions):
                yield version.id, self.describe("DeleteMarker" if version.data is None else "Version", key, version, VersionId=version.id)
            return
        for version, successor in itertools.zip_longest(versions, versions[1:]):
            if version.data is not None:
                ended = listed_time(successor.time) if successor else ""
                yield version.id, self.describe("Version", key, version, DeletedTime=ended, **{id_name: version.id})

    def list_versions(self, request):
        query = request.query
        is_googles = "google" in self.habits and request.headers.get("x-amz-interop-list-objects-format") != "enabled"
        root, key_name, id_name = ("ListBucketResult", "Marker", "Generation") if is_googles else ("ListVersionsResult", "KeyMarker", "VersionId")
        after_key = query.get("marker" if is_googles else "key-marker", "")
        after_id = query.get("generation-marker" if is_googles else "version-id-marker")

        def entries():
            for key, is_prefix in self.grouped(query, self.history):
                found = [("", xml("CommonPrefixes", Prefix=self.quote(key)))] if is_prefix else list(self.versions_of(key, id_name))
                if key == after_key:
                    ids = [version_id for version_id, _ in found]
                    found = found[ids.index(after_id) + 1:] if after_id in ids else []
                if key >= after_key:
                    yield from ((key, *entry) for entry in found)

        return self.page(root, query, entries(), lambda key, version_id: {f"Next{key_name}": self.quote(key), f"Next{id_name}Marker": version_id})
