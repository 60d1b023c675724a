"""A fuzzer for whole requests with a valid key: every row of routes.def and of S3's operations.def.

A request begins valid, and then gets a few mutations.  The gateway must answer, and must not end.
The story finds most in a build with sanitizers.  For a longer search with other requests:

    KNARR_SEED=7 KNARR_REQUESTS=100000 pytest tests/stories/http/requests_story.py --programs=build/asan/bin
"""

import http.client
import json
import os
import random
import re
import urllib.parse

import pytest

from support import content_of, project_path, s3_api
from support.gateway import ask, serve, user_key
from support.ovpack import backup, manifest_of, package

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")  # of zipfile, about mutated packages

SEED = int(os.environ.get("KNARR_SEED") or 1)
REQUESTS = int(os.environ.get("KNARR_REQUESTS", 1200))  # to HTTP; S3 has fewer operations, and gets half
SOURCES = project_path("gateway")
ROOT = "a root key"
R = "viking://resources"

TEXTS = ["", "a", "/", "//", ".", "..", "=", "==", "a=", "====", "%", "%2", "%00", "%2F", "\\", " ", '"', '""', "*", "~", ",", "-", ":",
         "\0", "\n", "é", "\udcff", "\U0010ffff", "{", "{}", "{calendar:today}", "[", "(", "<", "&", "&#0;", "x" * 255, "x" * 256,
         "x" * 5000, "a/" * 2100, "0", "-1", "1", "true", "nan", "1e999", "4294967296", "9223372036854775807", "18446744073709551616"]
URIS = ["viking:", "viking:/", "viking://", "viking:///", "viking://~", "viking://~/a", "viking://user", "viking://user/bob", "resources",
        "/resources/a", "s3:", "s3://", "s3://photos", "s3://photos/a", "s3://.uploads", R, R + "/", R + "/a", R + "/a/", R + "/a/b",
        R + "/d", R + "/d/", R + "/d/a", R + "/new"]
VALUES = [None, True, False, 0, -1, 1, 2 ** 63 - 1, -2 ** 63, 0.001, [], {}, [""], [None], [[]], [{}], {"": ""}]
DATE = "Thu, 01 Jan 2037 00:00:00 GMT"
CONDITIONS = {"Range": ["bytes=0-0", "bytes=-1", "bytes=1-", "bytes=0-1,3-4"], "If-Range": ['"a"', DATE], "If-Match": ["*", '"a", W/"b"'],
              "If-None-Match": ["*", '"a"'], "If-Modified-Since": [DATE], "If-Unmodified-Since": [DATE], "Content-Type": ["a/b"]}


class Mutator(random.Random):
    def mutate(self, text):
        """Empty, short, cut, or with a piece of TEXTS."""
        at, piece = self.randint(0, len(text)), self.choice(TEXTS)
        piece = encoded(piece) if isinstance(text, bytes) else piece
        return self.choice((text[:0], text[:1], piece, piece, text[:at], text[at:], text + piece, text[:at] + piece + text[at:],
                            text[:at] + piece + text[at + 1:]))

    def text(self, valid, probability=0.2):
        return self.mutate(valid) if self.random() < probability else valid

    def uri(self):
        return self.choice(self.choice((URIS, [R + name for name in ("/a", "/d", "/d/a", "/new")])))

    def value(self, valid, probability):
        """The same for all parts of a JSON value."""
        if self.random() < probability / 3:
            return self.choice(VALUES)
        if isinstance(valid, dict):
            return {name: self.value(part, probability) for name, part in valid.items() if self.random() > probability / 4}
        if isinstance(valid, list):
            return [self.value(part, probability) for part in valid]
        return self.text(valid, probability) if isinstance(valid, str) else valid

    def some(self, choices, most):
        return {name: self.text(self.choice(choices[name]), 0.5) for name in self.sample(sorted(choices), self.randint(0, most))}


def encoded(text):
    return text.encode(errors="surrogateescape")


def header_values(headers):
    return {name: re.sub(r"[^ -~\xa1-\xff]", "", value).strip() for name, value in headers.items()}


def rows_of(file, pattern):
    return re.findall(pattern, content_of(os.path.join(SOURCES, file)).decode(), re.MULTILINE)


def fuzz(site, count, rows, send, prepare):
    mutator = Mutator(SEED)
    for number in range(count):
        if number % 200 == 0:
            prepare()
        row = rows[number % len(rows)]
        try:
            send(mutator, *row)
        except (OSError, http.client.HTTPException) as error:
            raise AssertionError("seed %d, request %d, %s: %r" % (SEED, number, row, error))
    assert site.stop() == 0
    assert re.findall(r".*(?:Sanitizer|runtime error|http_ended|s3_ended).*", site.logged()) == []


# ---- OpenViking's API and WebDAV ---------------------------------------------------------------

OPTIONS = {"recursive": True, "simple": True, "show_all_hidden": True, "directories_only": True, "include_abstract": True,
           "include_overview": True, "case_insensitive": True, "include_vectors": False, "offset": 1, "limit": 2, "node_limit": 2,
           "level_limit": 2, "abs_limit": 3, "sort_by": "mtime", "sort_order": "desc", "output": "original", "mode": "append",
           "description": "text", "exclude_uri": R + "/d", "extra_fields": ["count"], "tags": [], "on_conflict": "overwrite",
           "vector_mode": "auto"}
HEADERS = {**CONDITIONS, "Depth": ["0", "1", "infinity"], "Overwrite": ["T", "F"], "If": ["(<urn:a>)"], "X-OC-Mtime": ["17.5"],
           "OC-Checksum": ["SHA1:00", "MD5:00"], "Content-Range": ["bytes 0-1/2"], "Origin": ["http://a"], "X-Request-ID": ["a"],
           "Access-Control-Request-Method": ["GET"], "X-OpenViking-User": ["bob"], "Timeout": ["Second-1"]}
DAV = {"PROPFIND": b'<?xml version="1.0"?><propfind xmlns="DAV:"><prop><getetag/><x:a xmlns:x="b"/></prop></propfind>',
       "PROPPATCH": b'<D:propertyupdate xmlns:D="DAV:"><D:set><D:prop><D:a>b</D:a></D:prop></D:set></D:propertyupdate>',
       "LOCK": b'<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><owner>a</owner></lockinfo>', "PUT": b"content"}
FORM = b'--x\r\nContent-Disposition: form-data; name="file"; filename="a.ovpack"\r\n\r\n%s\r\n--x--\r\n'


def form(mutator, is_backup):
    files = {mutator.text("d/a", 0.1).encode(errors="ignore").decode(): b"a", "b": b""}
    manifest = mutator.value(manifest_of("proj", R + "/proj", files), mutator.choice((0, 0.05)))
    return FORM % mutator.text(backup({"resources/" + name: b"a" for name in files}) if is_backup else package(files=files, manifest=manifest))


def valid_parameters(mutator, handler, upload):
    if handler in ("fs_mv", "fs_cp"):
        valid = {"from_uri": mutator.uri(), "to_uri": mutator.uri(), "recursive": True}
    elif handler == "content_batch_write":
        valid = {"root_uri": R, "wait": False, "operations": [{"uri": R + "/a", "content_base64": "YQ=="},
                                                              {"uri": R + "/d/b", "content": "b", "mode": "append"}]}
    elif handler in ("ovpack_import", "ovpack_restore"):
        valid = {"temp_file_id": upload(), "on_conflict": "overwrite", **({"parent": mutator.uri()} if handler == "ovpack_import" else {})}
    else:
        valid = {"uri": mutator.uri(), **{"content_write": {"content": "a"}, "search_grep": {"pattern": "^(a|b)+"},
                                  "fs_restore": {"since_ns": "1"}, "fs_version": {"since_ns": "1"},
                                  "search_glob": {"pattern": "**/{a,[b-d]}*"}}.get(handler, {})}
    return valid


def shortened(valid):
    """For each text in a JSON value: the value with that text empty, and with one character."""
    if isinstance(valid, str):
        yield from ("", valid[:1])
    elif isinstance(valid, dict):
        yield from ({**valid, name: short} for name in valid for short in shortened(valid[name]))
    elif isinstance(valid, list):
        yield from (valid[:i] + [short] + valid[i + 1:] for i in range(len(valid)) for short in shortened(valid[i]))


def parameters(mutator, handler, upload):
    valid = valid_parameters(mutator, handler, upload)
    valid.update((name, OPTIONS[name]) for name in mutator.sample(sorted(OPTIONS), mutator.choice((0, 0, 1, 4))))
    return mutator.value(valid, mutator.choice((0, 0.15, 0.4)))


def test_mutated_requests_to_every_route_of_http_and_webdav_do_no_harm(site):
    def prepare():
        for uri in (R + "/a", R + "/d/a", R + "/d/.abstract.md", "viking://user/ann/a", "s3://photos/a"):
            site.run("write", uri, "--content", "ab\n")

    def send(mutator, method, pattern, handler):
        headers = {"X-API-Key": mutator.choice(keys), **header_values(mutator.some(HEADERS, 2))}
        form_headers = {**headers, "Content-Type": "multipart/form-data; boundary=x"}
        method = mutator.choice(("GET", "POST")) if method == "*" else "HEAD" if method == "GET" and mutator.random() < 0.1 else method
        rest, query, body = mutator.uri(), None, None

        def upload():
            answer = ask(site, "POST", "/api/v1/resources/temp_upload", form(mutator, handler == "ovpack_restore"), headers=form_headers)
            return answer.result()["temp_file_id"] if answer.status == 200 else ""

        if pattern.startswith("/webdav"):
            rest, body = rest.replace("viking://", ""), mutator.text(DAV.get(method, b""), 0.4)
            target = mutator.choice(("", site.url)) + "/webdav/" + mutator.uri().replace("viking://", "")
            headers.update(header_values({"Destination": mutator.text(target)}))
        elif pattern.startswith("/past"):
            rest, body = mutator.choice(("now/", "1s/", "2020-01/")) + rest.replace("viking://", ""), mutator.text(DAV.get(method, b""), 0.4)
        elif handler == "ovpack_upload":
            body = mutator.text(form(mutator, False), 0.5)
            headers.update(header_values({"Content-Type": mutator.text(form_headers["Content-Type"])}))
        elif method == "POST":
            body = mutator.text(json.dumps(parameters(mutator, handler, upload)).encode(), 0.05)
        else:
            found = parameters(mutator, handler, upload)
            query = {name: encoded(str(value)) for name, value in found.items()} if isinstance(found, dict) else None
        ask(site, method, pattern.replace("*", urllib.parse.quote(encoded(mutator.text(rest)))), body, query, headers)

    serve(site, server={"root_api_key": ROOT})
    keys = [user_key(site, "ann", *more) for more in ((), ("--admin",))]
    keys = [keys[0], *[keys[1]] * 8, ROOT]
    rows = rows_of("routes/routes.def", r'^ROUTE\("(.*?)", "(.*?)", (\w+),')
    with_work = [row for row in rows if re.match("content|fs|search|ovpack|webdav|past", row[2])]
    prepare()
    for method, path, handler in (row for row in with_work if row[1].startswith("/api")):
        for short in shortened(valid_parameters(Mutator(SEED), handler, lambda: "absent")):
            ask(site, method, path, headers={"X-API-Key": keys[1]}, **{"body" if method == "POST" else "query": short})
    fuzz(site, REQUESTS, rows + 3 * with_work, send, prepare)


# ---- S3 ----------------------------------------------------------------------------------------

S3_QUERY = {"list-type": ["2"], "prefix": ["d/", "d/a"], "delimiter": ["/", "a"], "marker": ["d/a"], "start-after": ["d"],
            "continuation-token": ["ZC9h"], "max-keys": ["1"], "max-buckets": ["1"], "max-uploads": ["1"], "max-parts": ["1"],
            "key-marker": ["a"], "upload-id-marker": ["a"], "part-number-marker": ["1"], "version-id-marker": ["null"],
            "encoding-type": ["url"], "partNumber": ["1"], "versionId": ["null"], "response-content-type": ["a/b"]}
S3_HEADERS = {**CONDITIONS, "Content-MD5": ["DMF1ucDxtqgxw5niaXcmYQ=="], "x-amz-checksum-crc32": ["6Le+Qw=="], "x-amz-meta-a": ["b"],
              "x-amz-checksum-algorithm": ["CRC32", "SHA256"], "x-amz-checksum-mode": ["ENABLED"], "x-amz-checksum-type": ["FULL_OBJECT"],
              "x-amz-copy-source-range": ["bytes=0-1"], "x-amz-copy-source-if-match": ['"a"'], "x-amz-metadata-directive": ["REPLACE"],
              "x-amz-if-match-size": ["1"], "x-amz-if-match-last-modified-time": [DATE], "x-amz-mp-object-size": ["1"],
              "x-amz-acl": ["private"], "x-knarr-consistency": ["any"], "x-knarr-acks": ["0"], "Content-Encoding": ["aws-chunked, gzip"]}
S3_BODIES = {"delete_objects": b"<Delete><Quiet>false</Quiet><Object><Key>%s</Key></Object></Delete>",
             "put_acl": b"<AccessControlPolicy><AccessControlList><Grant><Permission>%s</Permission></Grant></AccessControlList></AccessControlPolicy>",
             "complete_upload": b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>"}


def in_chunks(mutator, content):
    headers = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": mutator.text("x-amz-checksum-crc32"),
               "x-amz-decoded-content-length": mutator.text(str(len(content)))}
    return mutator.text(b"%x\r\n%s\r\n0\r\nx-amz-checksum-crc32:6Le+Qw==\r\n\r\n" % (len(content), content), 0.5), headers


def test_mutated_requests_to_every_operation_of_s3_do_no_harm(site):
    def prepare():
        uploads.clear()
        for path in ("/photos", "/photos/a", "/photos/d/a", "/mapped/a", "/mapped/d/a"):
            s3.ask("PUT", path, b"ab" if path != "/photos" else b"")

    def send(mutator, method, level, resource, function, flags):
        def an_object():
            return "/%s/%s" % (mutator.choice(("photos", "mapped")), mutator.text(mutator.choice(("a", "d", "d/", "d/a", "a/b", "new"))))

        path = {"SERVICE": "/", "BUCKET": "/" + mutator.text(mutator.choice(("photos", "mapped", "other"))), "OBJECT": an_object()}[level]
        query, headers = {**mutator.some(S3_QUERY, 3), **({resource: ""} if resource else {})}, mutator.some(S3_HEADERS, 2)
        body = b"a" if "HAS_CONTENT" in flags else b""
        if resource == "uploadId":
            path = "/photos/parts"
            if not uploads:
                uploads.append(s3.ask("POST", path, query={"uploads": ""}).text("UploadId"))
                s3.ask("PUT", path, b"a", query={"uploadId": uploads[0], "partNumber": 1})
            query.update({"uploadId": mutator.text(uploads[0]), **({"partNumber": mutator.text("1")} if method == "PUT" else {})})
        if "COPIES" in flags:
            headers["x-amz-copy-source"] = mutator.text(s3_api.quote(an_object(), "/"))
        if function in S3_BODIES:
            inside = {"delete_objects": "d/a", "put_acl": "FULL_CONTROL"}.get(function, s3_api.md5(b"a"))
            body = mutator.text(S3_BODIES[function] % encoded(mutator.text(inside, 0.4)))
            headers = {**s3_api.md5_header(body), **headers}
        elif body and mutator.random() < 0.3:
            body, more = in_chunks(mutator, body)
            headers.update(more)
        if s3.ask(method, path, body, header_values(headers), query).status < 300 and function in ("complete_upload", "abort_upload"):
            uploads.clear()
        s3.connection.close()

    s3, uploads = s3_api.serve(site, {"buckets": {"mapped": R}}), []
    fuzz(site, REQUESTS // 2, rows_of("s3/operations/operations.def", r'^OPERATION\("[\w ]+", "(\w+)", (\w+), (?:NULL|"(\w+)"), (\w+), (.*)\)'), send, prepare)
