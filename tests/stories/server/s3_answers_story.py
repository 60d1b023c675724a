#!/usr/bin/python3
"""Errors and unusual responses of an S3 service. A proxy before a real service injects them."""

import hashlib
import json
import os
import re
import threading
import time
import urllib.parse
from email.utils import formatdate
from http.server import HTTPServer

import paths  # noqa: F401
import clock_story
from proxy import Proxy
from s3_story import MIB, NOTES, READS, ROOT, MetadataService, content, objects, on, start_with_keys_of, store, with_tokens
from services import Ceph, Swift
from support import has, main, same, until

XML = "<?xml version='1.0' encoding='UTF-8'?>"
EMPTY_PAGE = (200, [], (XML + "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>more"
                        "</NextContinuationToken></ListBucketResult>").encode())


def error(status, code, *headers, more=""):
    return status, list(headers), (XML + "<Error><Code>%s</Code>%s</Error>" % (code, more)).encode()


def is_of(name, method="PUT", part=""):
    return lambda asked, path: asked == method and path.partition("?")[0].endswith("/" + name) and part in path


def times(count, matches, answer):
    """Return a chooser for the proxy that gives this answer or fault to the first `count` matching requests."""
    left = [count]

    def choose_fault(method, path):
        if not left[0] or not matches(method, path):
            return None
        left[0] -= 1
        return answer if callable(answer) or isinstance(answer, str) else lambda ask: answer
    return choose_fault


def count(proxy):
    """Return the number of injected faults."""
    return sum(proxy.failed.values())


def in_bucket(site, service, **more):
    site.configure([], agfs={"backend": "s3", "s3": store(service, **more)["s3"]})
    site.start()
    site.write(ROOT + "before", "so the directory is known")


# ---- transient failures ------------------------------------------------------------------

TRANSIENT = [
    error(500, "InternalError"), error(503, "ServiceUnavailable"), error(503, "SlowDown"), error(400, "RequestTimeout"),
    error(409, "OperationAborted"), error(400, "BadDigest"), (502, [], b"<html>Bad Gateway</html>"), (504, [], b""),
    (404, [("Content-Type", "text/html")], b"<html>This is not the service</html>"), error(200, "InternalError"),
]


def transient(site, service):
    """The primary is in the bucket, and the client sees no error."""
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        for i, answer in enumerate(TRANSIENT):
            proxy.choose_fault = times(2, is_of("f%d" % i), answer)
            site.write(ROOT + "f%d" % i, "%d" % i)
            same((content(service, "f%d" % i), count(proxy)), (b"%d" % i, 2 * i + 2), answer)


def damaged_upload(site, service):
    """A small file, and a part of a large file."""
    with Proxy(service) as proxy:
        in_bucket(site, proxy, s3={"part_bytes": 5 * MIB})
        for name, part, size in (("small", "/small", 5), ("large", "partNumber=2&", 12 * MIB)):
            source = os.urandom(size)
            proxy.choose_fault = times(1, lambda method, path: method == "PUT" and part in path, "spoil")
            site.knarr("put", "-", ROOT + name, stdin=source)
            same((content(service, name) == source, proxy.failed.pop("spoil", 0)), (True, 1), name)


def stalled(site, service):
    """The write succeeds while the proxy still holds the first request."""
    is_written, let_go = threading.Event(), []

    def hold(ask):
        is_written.wait(10)
        let_go.append(ask)
        return error(503, "SlowDown")

    with Proxy(service) as proxy:
        site.configure([store(proxy, s3={"stall_ms": 1000})])
        site.start()
        site.write(ROOT + "before", "x", "--wait")
        proxy.choose_fault = times(1, is_of("a"), hold)
        site.write(ROOT + "a", "precious", "--wait")
        same((count(proxy), let_go, content(service, "a")), (1, [], b"precious"))
        is_written.set()


def lost_response(site, service):
    """The service stores the object, but the response is lost. One retry shows that the object exists."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "before", "x", "--wait")
        proxy.choose_fault = times(1, is_of("a"), "silence")
        proxy.count()
        site.write(ROOT + "a", "precious", "--wait")
        asked = proxy.count()
        same((sum(n for request, n in asked.items() if is_of("a")(*request.split())), content(service, "a")),
             (2, b"precious"), asked)


def retry_after(site, service):
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        proxy.choose_fault = times(1, is_of("a"), error(429, "TooManyRequests", ("Retry-After", "2")))
        began = time.monotonic()
        site.write(ROOT + "a", "x")
        same(time.monotonic() - began >= 2, True)
        proxy.choose_fault = times(1, is_of("a"), error(503, "SlowDown", ("Retry-After", formatdate(time.time() + 24, usegmt=True))))
        began = time.monotonic()
        site.write(ROOT + "a", "y")
        same(time.monotonic() - began >= 21, True)


def throttled(site, service):
    """The service refuses all but three concurrent writes. Later the service accepts any number."""
    state = {"under way": 0}
    lock = threading.Lock()

    def choose_fault(method, path):
        return take if method == "PUT" else None

    def take(ask):
        with lock:
            state["under way"] += 1
            state["most"] = max(state["most"], state["under way"])
            is_refused = state["under way"] > state["limit"]
            state["refused"] += is_refused
        time.sleep(state["takes"])
        answer = error(503, "SlowDown") if is_refused else ask()
        with lock:
            state["under way"] -= 1
        return answer

    os.makedirs(site.path("many"))
    for i in range(400):
        with open(site.path("many", str(i)), "w") as file:
            file.write("x")
    with Proxy(service) as proxy:
        site.configure([store(proxy)], sync_type="async")
        site.start()
        site.write(ROOT + "before", "x", "--wait")
        proxy.choose_fault = choose_fault
        found = []
        for name, limit, takes in (("few", 3, 0.02), ("more", 1000, 0.2)):  # slow enough for a busy machine to fill the window
            state.update({"limit": limit, "most": 0, "refused": 0, "takes": takes})
            site.knarr("put", "-r", site.path("many"), ROOT + name)
            site.in_sync()
            found.append((state["refused"], state["most"]))
        (refused, _), (_, most) = found
        same((refused < 400, most > 12), (True, True), found)  # a fixed window of 16 gets 1,800 refusals


def slow_large_object(site, service):
    """The timeout grows with the object's size."""
    def slowly(ask):
        answer = ask()
        time.sleep(4)
        return answer

    with Proxy(service) as proxy:
        in_bucket(site, proxy, s3={"stall_ms": 1000})
        proxy.choose_fault = lambda method, path: slowly if is_of("copy")(method, path) or (
            method == "POST" and "uploadId" in path) else None
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 64 * MIB)
        site.knarr("mv", ROOT + "large", ROOT + "copy")
        same((objects(service), count(proxy)), ({"": 0, "before": 25, "copy": 64 * MIB}, 2))


def error_in_a_200(site, service):
    """For a copy, for the completion of an upload, and for a batch delete."""
    with Proxy(service) as proxy:
        in_bucket(site, proxy, s3={"part_bytes": 5 * MIB})
        proxy.choose_fault = times(1, lambda method, path: method == "POST" and "uploadId" in path, error(200, "InternalError"))
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 6 * MIB)
        proxy.choose_fault = times(1, is_of("d/copy"), error(200, "InternalError"))
        site.knarr("mkdir", ROOT + "d")
        site.knarr("mv", ROOT + "large", ROOT + "d/copy")
        same(objects(service), {"": 0, "before": 25, "d/": 0, "d/copy": 6 * MIB})
        undeleted = "<DeleteResult><Error><Key>k</Key><Code>InternalError</Code></Error></DeleteResult>"
        proxy.choose_fault = times(1, lambda method, path: method == "POST" and "delete" in path,
                                   (200, [], (XML + undeleted).encode()))
        site.run("rm", "-r", ROOT + "d")  # may fail, and then is done again
        site.knarr("rm", "-r", ROOT + "d")
        same((objects(service), count(proxy)), ({"": 0, "before": 25}, 3))


def incomplete_200(site, service):
    """The body is truncated, empty, or a proxy's login page."""
    def blank_first(ask):
        status, headers, body = ask()
        return status, [header for header in headers if header[0].lower() != "content-length"], b" \r\n" + body

    def completes(method, path):
        return method == "POST" and "uploadId" in path

    with Proxy(service) as proxy:
        in_bucket(site, proxy, s3={"part_bytes": 5 * MIB})
        proxy.choose_fault = times(2, is_of("a"), (200, [("Content-Type", "text/html")], b"<html>Please log in</html>"))
        site.write(ROOT + "a", "precious")
        proxy.choose_fault = times(1, is_of("b"), (200, [], (XML + "<CopyObjectResult><ETag>").encode()))
        site.knarr("mv", ROOT + "a", ROOT + "b")
        same((content(service, "b"), count(proxy)), (b"precious", 3))
        for i, matches in enumerate((lambda _, path: "partNumber=2" in path, completes)):
            proxy.choose_fault = times(1, matches, (200, [], (XML + "\n\n").encode()))
            site.knarr("put", "-", ROOT + "large", stdin=b"%d" % i * 6 * MIB)
            same((content(service, "large") == b"%d" % i * 6 * MIB, count(proxy)), (True, 4 + i))
        proxy.count()
        proxy.choose_fault = lambda method, path: blank_first if completes(method, path) else None
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 6 * MIB)
        same(sum(times for request, times in proxy.count().items() if completes(*request.split())), 1)


def refused_for_a_while(site, service, answer, reason):
    """Refuse all requests with this answer. The status must have the reason, and the backup must catch up
    afterwards."""
    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: lambda ask: answer()
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "kept")
        has(until(lambda: site.status("store").get("reason"), "a reason"), reason)
        proxy.choose_fault = lambda method, path: None
        site.in_sync()
        same(content(service, "a"), b"kept")


def region_in_an_error(site, service):
    refused_for_a_while(site, service,
                        lambda: error(400, "AuthorizationHeaderMalformed", more="<Region>eu-west-1</Region>"),
                        'is in the region "eu-west-1"')


def region_in_a_redirect(site, service):
    """A response to HEAD has no body, so a header names the region."""
    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: lambda ask: (301, [("x-amz-bucket-region", "eu-west-1")], b"")
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "kept")
        has(until(lambda: site.status("store").get("reason"), "a reason"), 'is in the region "eu-west-1"')


def error_without_a_body(site, service):
    """The cause may be expired keys, so the change is retried."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "x", "--wait")
        proxy.choose_fault = lambda method, path: (lambda ask: (400, [], b"")) if method in ("GET", "HEAD") else None
        site.run("chmod", "600", ROOT + "a")
        until(lambda: "answers 400 to GET" in site.logged(), "the log has the error")  # the next try may need no HEAD
        same(site.status("store")["refused"], 0)
        proxy.choose_fault = lambda method, path: None
        site.in_sync()


def uncorrectable_skew(site, service):
    """The service refuses each request's time, although its own Date header agrees with that time."""
    def answer():
        now = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime())
        return error(403, "RequestTimeTooSkewed", ("Date", now))

    refused_for_a_while(site, service, answer, "answers 403 RequestTimeTooSkewed")


def other_clock(site, service):
    """The service refuses the signature's time, and its response has the right time."""
    site.configure([store(service)])
    for jump in ("-1h", "+1h"):
        clock_story.start(site, jump)
        site.write(ROOT + "a", jump, "--wait")
        same(content(service, "a"), jump.encode())
        same(site.stop(), 0)


def expired(site, service):
    with Proxy(service) as proxy, HTTPServer(("127.0.0.1", 0), MetadataService) as machine:
        start_with_keys_of(machine, site, proxy, service.temporary_keys(), 3600)
        site.write(ROOT + "a", "x", "--wait")
        before = machine.times
        proxy.choose_fault = lambda method, path: (lambda ask: error(400, "ExpiredToken")) if machine.times == before else None
        site.write(ROOT + "a", "y", "--wait")
        same((content(service, "a"), before < machine.times <= before + 2), (b"y", True))
        machine.shutdown()


def renewed(site, service):
    def write_credentials(key, secret):
        with open(site.path("credentials.new"), "w") as file:
            file.write("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n" % (key, secret))
        os.rename(site.path("credentials.new"), site.path("credentials"))
    settings = store(service)
    del settings["s3"]["access_key"], settings["s3"]["secret_key"]
    write_credentials("ended", "ended")
    site.server_environment = {"AWS_SHARED_CREDENTIALS_FILE": site.path("credentials")}
    site.configure([settings])
    site.start()
    site.run("write", ROOT + "a", "--content", "kept")  # may fail, because no backup has the file yet
    has(until(lambda: site.status("store").get("reason"), "a reason"), "InvalidAccessKeyId")
    write_credentials(service.key, service.secret)
    site.in_sync()
    same(content(service, "a"), b"kept")


# ---- doctor --------------------------------------------------------------------------


def doctor_check(site, label):
    done = site.run("doctor", "--json", name="knarrd")
    return next(check for check in json.loads(done.stdout)["checks"] if check["label"] == label)


RIGHTS = {
    "PutObject": ("", lambda method, path: method == "PUT"),
    "GetObject": ("", lambda method, path: method == "GET" and "?" not in path),
    "DeleteObject": ("", lambda method, path: method == "DELETE" and "?" not in path or "?delete" in path),
    "ListBucket": ("", lambda method, path: "list-type" in path),
    "ListMultipartUploadParts": (" service", lambda method, path: method == "GET" and "uploadId" in path),
    "AbortMultipartUpload": (" service", lambda method, path: method == "DELETE" and "uploadId" in path),
    "ListBucketMultipartUploads": (" uploads", lambda method, path: method == "GET" and "uploads=" in path),
}


def rights(site, service):
    """The remedy is about the keys, not about chmod."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        for right, (label, needs) in RIGHTS.items():
            proxy.choose_fault = lambda method, path: needs(method, path) and (lambda ask: error(403, "AccessDenied"))
            check = doctor_check(site, "Backup store" + label)
            has(check["detail"], "the keys need the right s3:" + right)
            has(check["fix"], "the keys")
    with open(os.path.join(os.path.dirname(__file__), "..", "..", "..", "docs", "users", "buckets.md")) as file:
        has(file.read(), *("`%s`" % right for right in RIGHTS))


def forward_unchecked(proxy, service, overlooks):
    """Return a replacement for proxy.forward() that drops the conditions and checksums of the selected requests."""
    forward = proxy.forward

    def forget(method, path, headers, body):
        if not overlooks(headers, body):
            return forward(method, path, headers, body)
        path, _, query = path.partition("?")
        status, answered, answer = service.ask(method, path, query, body)
        return status, list(answered.items()), answer
    return forget


def half_conditional(site, service):
    """The service supports If-None-Match, but ignores If-Match."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        has(doctor_check(site, "Backup store service")["detail"], "checksums, conditional writes")
        proxy.forward = forward_unchecked(proxy, service, lambda headers, body: "If-Match" in headers)
        has(doctor_check(site, "Backup store service")["detail"], "no conditional writes")


def takes_damage(site, service):
    def is_damaged(headers, body):
        return headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest()

    with Proxy(service) as proxy:
        proxy.forward = forward_unchecked(proxy, service, is_damaged)
        site.configure([store(proxy)])
        check = doctor_check(site, "Backup store service")
        same((check["status"], check["detail"]), ("WARN", "the service accepts damaged uploads"))


def clock_skew(site, service):
    """Two minutes cause a warning, and 30 seconds do not."""
    def turned(seconds):
        def ask_and_turn(ask):
            status, headers, body = ask()
            return status, [header for header in headers if header[0].lower() != "date"] + [
                ("Date", formatdate(time.time() + seconds, usegmt=True))], body
        return lambda method, path: ask_and_turn

    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        for seconds, status in ((3600, "WARN"), (-3600, "WARN"), (120, "WARN"), (-120, "WARN"), (30, "PASS")):
            proxy.choose_fault = turned(seconds)
            check = doctor_check(site, "Backup store service")
            found = int(re.search(r"its clock is (-?\d+) s ahead of ours", check["detail"]).group(1))
            same((check["status"], abs(found - seconds) < 20), (status, True), check)


# ---- unusual responses ---------------------------------------------------------------------


def empty_pages(site, service):
    def after_an_empty_one(method, path):
        query = path.partition("?")[2]

        def real_page(_):
            status, headers, body = service.ask("GET", "/" + service.bucket, query.replace("continuation-token=more&", ""))
            return status, list(headers.items()), body
        if method != "GET" or "list-type" not in query:
            return None
        return real_page if "continuation-token=more" in query else lambda _: EMPTY_PAGE

    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        for name in ("d/a", "d/b", "e/c"):
            site.write(ROOT + name, name)
        service.ask("DELETE", "/knarr/openviking/default/resources/d/")  # now only its files imply the directory
        site.stop()
        site.start()
        proxy.choose_fault = after_an_empty_one
        same(site.knarr("ls", "-r", ROOT).split(), ["before", "d/", "d/a", "d/b", "e/", "e/c"])
        same(json.loads(site.knarr("stat", ROOT + "d", "--json"))["isDir"], True)
        site.knarr("mv", ROOT + "d", ROOT + "f")
        site.knarr("rm", "-r", ROOT + "e")
        same(objects(service), {"": 0, "before": 25, "f/a": 3, "f/b": 3})


def control_characters(site, service):
    """OpenViking does not escape control characters, and XML cannot carry them."""
    names = ["a b", "plain", "tab\there", "x\x01y\nz"]
    for name in names:
        same(service.ask("PUT", urllib.parse.quote("/knarr/openviking/default/resources/d/" + name), body=name.encode())[0], 200)
    in_bucket(site, service)
    same([entry["name"] for entry in json.loads(site.knarr("ls", ROOT + "d", "--json"))], names)
    site.knarr("mv", ROOT + "d", ROOT + "e")
    for name in names:
        same(site.knarr("read", ROOT + "e/" + name), name)
        same(json.loads(site.knarr("stat", ROOT + "e/" + name, "--json"))["size"], len(name))
    has(site.refused("read", ROOT + "e/\x01"), "NOT_FOUND")
    same(objects(service, "openviking/default/resources/e/"), {name: len(name) for name in names})
    site.write(ROOT + "e/tab\there", "ours")
    site.knarr("rm", ROOT + "e/x\x01y\nz")
    same(site.knarr("ls", ROOT + "e").split("\n"), ["a b", "plain", "tab\there", ""])
    same(site.knarr("read", ROOT + "e/tab\there"), "ours")
    site.knarr("rm", "-r", ROOT + "e")
    same(objects(service), {"": 0, "before": 25})


def endless_listing(site, service):
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        site.write(ROOT + "d/a", "x")
        proxy.choose_fault = lambda method, path: "list-type" in path and (lambda ask: EMPTY_PAGE)
        has(site.refused("rm", "-r", ROOT + "d"), "has no end")


def wrong_lengths(site, service):
    def more(ask):
        status, headers, body = ask()
        return status, [(name, "bytes 0-0/1" if name.lower() == "content-range" else value) for name, value in headers], body

    def less(ask):
        status, headers, body = ask()
        return status, [(name, "4" if name.lower() == "content-length" else value) for name, value in headers], body[:4]

    with Proxy(service) as proxy:
        site.configure([store(proxy, operations=READS)])
        site.start()
        site.write(ROOT + "a", "hello", "--wait")
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * (3 << 20))
        same(len(site.knarr("read", ROOT + "large")), 3 << 20)  # now ranges are asked for
        for i, lie in enumerate((more, less)):
            proxy.choose_fault = times(1 << 30, is_of("a", "GET"), lie)
            until(lambda: same(site.knarr("read", ROOT + "a"), "hello") or count(proxy) > i, "the store is asked")


def encrypted_there(site, service):
    """The ETag of such an object is not derived from MD5."""
    def encrypt(ask):
        status, headers, body = ask()
        return status, [(name, '"%s' % ("0123456789abcdef" * 2) + value[33:] if name.lower() == "etag" else value)
                        for name, value in headers] + [("x-amz-server-side-encryption", "aws:kms")], body

    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: encrypt if method in ("GET", "HEAD") and is_of("file", method)(method, path) else None
        in_bucket(site, proxy, s3={"part_bytes": 5 * MIB})
        for size in (1, 12 * MIB):
            site.knarr("put", "-", ROOT + "file", stdin=b"x" * size)
            same(len(site.knarr("read", ROOT + "file")), size)


def listed_late(site, service):
    def put_one(ask):
        same(service.ask("PUT", "/knarr/openviking/default/resources/d/late", body=b"late")[0], 200)
        return ask()

    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        site.write(ROOT + "d/a", "a")
        proxy.choose_fault = times(1, lambda method, path: method == "PUT" and "/d/.knarr" in path, put_one)
        site.knarr("mv", ROOT + "d", ROOT + "e")
        same(objects(service), {"": 0, "before": 25, "e/": 0, "e/a": 1, "e/late": 4})


def removed_late(site, service):
    """This needs a conditional DELETE, which the proxy emulates. A file that another program wrote is still removed."""
    held = []

    def check_condition(ask):
        wanted = ask.headers["If-Match"]
        there = service.ask("HEAD", "/knarr/openviking/default/resources/a")[1].get("ETag")
        return ask() if wanted in (None, there.strip('"')) else error(412, "PreconditionFailed")

    def hold(ask):
        held.append(ask)
        return error(500, "InternalError")

    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: (check_condition if held else hold) if is_of("a", "DELETE")(method, path) else None
        in_bucket(site, proxy)
        site.write(ROOT + "a", "old")
        site.knarr("rm", ROOT + "a")
        site.write(ROOT + "a", "new")
        same((check_condition(held[0])[0], content(service, "a")), (412, b"new"))
        same(service.ask("PUT", "/knarr/openviking/default/resources/a", body=b"theirs")[0], 200)
        site.knarr("rm", ROOT + "a")
        same(objects(service), {"": 0, "before": 25})


def half_cleared(site, service):
    """The service refuses the first removals."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "d/x", "x", "--wait")
        proxy.choose_fault = times(7, lambda method, path: method == "DELETE" and path.endswith("/d/x"), error(503, "SlowDown"))
        site.knarr("rm", "-r", ROOT + "d")
        site.write(ROOT + "d", "a file")
        site.in_sync()
        same((objects(service), count(proxy)), ({"": 0, "d": 6}, 7))


def abandoned(site, service):
    """Uploads older than a day are aborted, with or without a note, unless they got a part today. Each page lists one
    upload. The cleanup repeats some hours later."""
    def long_ago(method, path):
        def ask_for_one(_):
            _, _, query = path.partition("?")
            more = ["max-uploads=1" if "uploads=" in query else "max-keys=1"]
            status, headers, body = service.ask("GET", "/" + service.bucket, "&".join(sorted(query.split("&") + more)))
            return status, [header for header in headers.items() if header[0].lower() != "content-length"], re.sub(
                rb"(?s)(<Key>[^<]*old.*?<(?:Initiated|LastModified)>)20..", rb"\g<1>2001", body)
        return ask_for_one if method == "GET" and "uploads" in path and "?" in path else None

    def uploads():
        _, _, body = service.ask("GET", "/knarr", "uploads=")
        return re.findall(rb"<Key>[^<]*/([^<]*)</Key><UploadId>(.*?)</UploadId>", body)

    def only_new():
        return [name for name, _ in uploads()] == [b"new", b"old-but-alive"]

    def begin(*names):
        for name in names:
            same(service.ask("POST", "/knarr/openviking/default/" + name, "uploads=")[0], 200)
    begin("new", "noted1", "noted2", "old-but-alive", "old1", "old2")
    for name, upload in uploads():
        if name == b"old-but-alive":
            service.ask("PUT", "/knarr/openviking/default/old-but-alive", "partNumber=1&uploadId=" + upload.decode(), b"x")
        if name.startswith(b"noted"):
            service.ask("PUT", "/knarr/openviking/.knarr-uploads/old-" + name.decode(),
                        body=b"1 2 3 4\n%s\nopenviking/default/%s\n" % (upload, name))
    with Proxy(service) as proxy:
        proxy.choose_fault = long_ago
        site.configure([store(proxy)])
        clock_story.start(site)
        site.write(ROOT + "a", "x", "--wait")
        until(only_new, "only the new one is left")
        until(lambda: not objects(service, "openviking/.knarr-uploads/"), "the notes are gone")
        begin("old3")
        clock_story.set_clock(site, "+7h")
        site.write(ROOT + "a", "y", "--wait")
        until(only_new, "the next cleanup has run")


def complete_long_ago(site, service):
    """A crash has left the note of a completed upload. If Swift had crashed, too, an abort would destroy the object's
    bytes."""
    def long_ago(ask):
        status, headers, body = ask()
        return status, headers, re.sub(rb"(?s)(<LastModified>)20..", rb"\g<1>2001", body)

    def is_note(path):
        return "/.knarr-uploads/" in path and "-blocks" not in path

    def notes():
        return [name for name in objects(service, NOTES) if "-blocks" not in name]

    with Proxy(service) as proxy:
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        clock_story.start(site)
        proxy.choose_fault = lambda method, path: (lambda ask: (204, [], b"")) if method == "DELETE" and is_note(path) else None
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * 11 * MIB)
        until(lambda: any(request.startswith("DELETE") and is_note(request) for request in proxy.asked), "the removal of the note was dropped")
        same(len(notes()), 1)
        proxy.choose_fault = lambda method, path: long_ago if method == "GET" and (
            "uploadId" in path or "prefix=openviking%2F.knarr-uploads" in path) else None
        clock_story.set_clock(site, "+7h")
        site.write(ROOT + "a", "x", "--wait")
        until(lambda: not notes(), "the note is gone")
        same([request for request in proxy.asked if request.startswith("DELETE") and "uploadId" in request], [])


def hashes_left(site, service):
    """Unused hashes that are older than a day go within a week."""
    def long_ago(ask):
        status, headers, body = ask()
        return status, headers, re.sub(rb"(?s)(<Key>[^<]*-blocks<.*?<LastModified>)20..", rb"\g<1>2001", body)

    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: long_ago if "knarr-uploads" in path and "list-type" in path else None
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        clock_story.start(site)
        for name in ("stays", "gone", "replaced"):
            site.knarr("put", "-", ROOT + name, "--wait", stdin=b"x" * 6 * MIB)
        until(lambda: len(objects(service, NOTES)) == 3, "each has its hashes")
        site.knarr("rm", ROOT + "gone")
        site.write(ROOT + "replaced", "small")
        for i in range(1, 29):
            proxy.count()
            clock_story.set_clock(site, "+%dh" % (6 * i))
            site.write(ROOT + "a", str(i), "--wait")
            until(lambda: any("uploads=" in request for request in proxy.count()), "the cleanup has run")
        until(lambda: len(objects(service, NOTES)) == 1, "one is left")
        same([hashlib.sha256(b"openviking/default/resources/stays").hexdigest()[:32] + "-blocks"],
             list(objects(service, NOTES)))


def parts_in_pages(site, service):
    listed = []

    def by_twos(method, path):
        where, _, query = path.partition("?")

        def ask(_):
            listed.append(query)
            status, headers, body = service.ask(method, where, "max-parts=2&" + query)
            return status, list(headers.items()), body
        return ask if method == "GET" and "uploadId" in query else None

    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: "cut" if method == "POST" and "uploadId" in path else by_twos(method, path)
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        site.start()
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 28 * MIB)
        until(lambda: listed, "the upload is retried")
        proxy.choose_fault = by_twos
        site.in_sync()
        same([times for request, times in proxy.count().items() if "partNumber" in request], [1] * 6)
        same(objects(service), {"": 0, "large": 28 * MIB})


def parts_at_once(site, service):
    under_way, most = set(), [0]

    def note(method, path):
        def ask_slowly(ask):
            under_way.add(path)
            most[0] = max(most[0], len(under_way))
            until(lambda: most[0] >= 4, "four parts are under way")
            time.sleep(0.3)  # time for a fifth part, which must not come
            under_way.discard(path)
            return ask()
        return ask_slowly if "partNumber" in path else None

    with Proxy(service) as proxy:
        proxy.choose_fault = note
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        site.start()
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * 40 * MIB)
        same(most[0], 4)


def renamed_there(site, service):
    """In a conditional copy, Swift compares another ETag than the ETag that it reports."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        site.start()
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * 11 * MIB)
        proxy.count()
        site.knarr("mv", ROOT + "large", ROOT + "other", "--wait")
        same([request for request in proxy.count() if "partNumber" in request], [])
        same(objects(service), {"": 0, "other": 11 * MIB})


stories = [
    ("a transient failure is retried", on(Ceph, transient)),
    ("an upload that arrives damaged is sent again", on(Ceph, damaged_upload)),
    ("a stalled request is abandoned and sent again", on(Ceph, stalled)),
    ("an upload whose response was lost costs only one more request", on(Ceph, lost_response)),
    ("a retry waits as long as Retry-After says", on(Ceph, retry_after)),
    ("concurrency shrinks while the service throttles, and grows again", on(Ceph, throttled)),
    ("an error inside a 200 response is a failure", on(Ceph, error_in_a_200)),
    ("a 200 response without the expected result is a failure", on(Ceph, incomplete_200)),
    ("a service may take longer to copy or complete a large object", on(Ceph, slow_large_object)),
    ("the status names the bucket's region from an error", on(Ceph, region_in_an_error)),
    ("the status names the bucket's region from a redirect", on(Ceph, region_in_a_redirect)),
    ("a 400 response to HEAD quarantines no file", on(Ceph, error_without_a_body)),
    ("the status reports a clock skew that cannot be corrected", on(Ceph, uncorrectable_skew)),
    ("a clock that is wrong by an hour does no harm", on(Ceph, other_clock)),
    ("keys that expire early are fetched again", on(with_tokens, expired)),
    ("new keys in the credentials file work without a restart", on(Ceph, renewed)),
    ("a listing continues after an empty page", on(Ceph, empty_pages)),
    ("objects with control characters in their names are found", on(Ceph, control_characters)),
    ("an endless listing fails", on(Ceph, endless_listing)),
    ("a response with a wrong length is not served", on(Ceph, wrong_lengths)),
    ("an object with server-side encryption can be read", on(Ceph, encrypted_there)),
    ("an object that is listed late moves with its directory", on(Ceph, listed_late)),
    ("a delayed removal leaves a newer file", on(Ceph, removed_late)),
    ("a directory is removed when a file replaces it", on(Ceph, half_cleared)),
    ("abandoned uploads are aborted", on(Ceph, abandoned)),
    ("a completed upload is not aborted", on(Swift, complete_long_ago)),
    ("the block hashes of removed and replaced files are removed", on(Ceph, hashes_left)),
    ("an upload resumes from a list of parts with several pages", on(Ceph, parts_in_pages)),
    ("four parts of a large file are uploaded in parallel", on(Ceph, parts_at_once)),
    ("a renamed large file is not uploaded again", on(Swift, renamed_there)),
    ("doctor names each permission that the keys lack", on(Ceph, rights)),
    ("doctor detects a service that ignores If-Match", on(Ceph, half_conditional)),
    ("doctor warns of a service that accepts damaged uploads", on(Ceph, takes_damage)),
    ("doctor warns of clock skew", on(Ceph, clock_skew)),
]

if __name__ == "__main__":
    main(stories)
