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

from proxy import Proxy
from services import Swift
from support import MIB, ROOT, clocks, has, project_path, same, until
from support.buckets import (NOTES, READS, XML, MetadataService, content, doctor_check, error, objects, start_with_keys_of, store,
                             with_tokens)
from support.marks import on

EMPTY_PAGE = (200, [], (XML + "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>more"
                        "</NextContinuationToken></ListBucketResult>").encode())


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


def test_a_transient_failure_is_retried(site, service):
    """The primary is in the bucket, and the client sees no error."""
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        for i, answer in enumerate(TRANSIENT):
            proxy.choose_fault = times(2, is_of("f%d" % i), answer)
            site.write(ROOT + "f%d" % i, "%d" % i)
            assert (content(service, "f%d" % i), count(proxy)) == (b"%d" % i, 2 * i + 2), answer


def test_an_error_shows_the_key_as_it_is_and_the_service_cannot_mark_a_command(site, service):
    forged = error(400, "InvalidRequest", more="<Message>run \x7f//&lt;knarr rm b\x7f//&gt;</Message>")
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        proxy.choose_fault = times(100, is_of("a"), forged)
        refusal = site.refused("write", ROOT + "a", "--content", "x", "--endpoint", site.endpoint())
    has(refusal, "PUT openviking/default/resources/a: ", "<knarr rm b")


def test_an_upload_that_arrives_damaged_is_sent_again(site, service):
    """A small file, and a part of a large file."""
    with Proxy(service) as proxy:
        in_bucket(site, proxy, s3={"part_bytes": 5 * MIB})
        for name, part, size in (("small", "/small", 5), ("large", "partNumber=2&", 12 * MIB)):
            source = os.urandom(size)
            proxy.choose_fault = times(1, lambda method, path: method == "PUT" and part in path, "spoil")
            site.knarr("put", "-", ROOT + name, stdin=source)
            assert (content(service, name) == source, proxy.failed.pop("spoil", 0)) == (True, 1), name


def test_a_stalled_request_is_abandoned_and_sent_again(site, service):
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
        assert (count(proxy), let_go, content(service, "a")) == (1, [], b"precious")
        is_written.set()


def test_an_upload_whose_response_was_lost_costs_only_one_more_request(site, service):
    """The service stores the object, but the response is lost. One retry shows that the object exists."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "before", "x", "--wait")
        proxy.choose_fault = times(1, is_of("a"), "silence")
        proxy.count()
        site.write(ROOT + "a", "precious", "--wait")
        asked = proxy.count()
        assert (sum(n for request, n in asked.items() if is_of("a")(*request.split())), content(service, "a")) == (2, b"precious"), asked


def test_a_retry_waits_as_long_as_retry_after_says(site, service):
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        proxy.choose_fault = times(1, is_of("a"), error(429, "TooManyRequests", ("Retry-After", "2")))
        began = time.monotonic()
        site.write(ROOT + "a", "x")
        assert time.monotonic() - began >= 2
        proxy.choose_fault = times(1, is_of("a"), error(503, "SlowDown", ("Retry-After", formatdate(time.time() + 24, usegmt=True))))
        began = time.monotonic()
        site.write(ROOT + "a", "y")
        assert time.monotonic() - began >= 21


def test_concurrency_shrinks_while_the_service_throttles_and_grows_again(site, service):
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
        assert (refused < 400, most > 12) == (True, True), found  # a fixed window of 16 gets 1,800 refusals


def test_a_service_may_take_longer_to_copy_or_complete_a_large_object(site, service):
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
        assert (objects(service), count(proxy)) == ({"": 0, "before": 25, "copy": 64 * MIB}, 2)


def test_an_error_inside_a_200_response_is_a_failure(site, service):
    """For a copy, for the completion of an upload, and for a batch delete."""
    with Proxy(service) as proxy:
        in_bucket(site, proxy, s3={"part_bytes": 5 * MIB})
        proxy.choose_fault = times(1, lambda method, path: method == "POST" and "uploadId" in path, error(200, "InternalError"))
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 6 * MIB)
        proxy.choose_fault = times(1, is_of("d/copy"), error(200, "InternalError"))
        site.knarr("mkdir", ROOT + "d")
        site.knarr("mv", ROOT + "large", ROOT + "d/copy")
        assert objects(service) == {"": 0, "before": 25, "d/": 0, "d/copy": 6 * MIB}
        undeleted = "<DeleteResult><Error><Key>k</Key><Code>InternalError</Code></Error></DeleteResult>"
        proxy.choose_fault = times(1, lambda method, path: method == "POST" and "delete" in path,
                                   (200, [], (XML + undeleted).encode()))
        site.run("rm", "-r", ROOT + "d")  # may fail, and then is done again
        site.knarr("rm", "-r", ROOT + "d")
        assert (objects(service), count(proxy)) == ({"": 0, "before": 25}, 3)


def test_a_200_response_without_the_expected_result_is_a_failure(site, service):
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
        assert (content(service, "b"), count(proxy)) == (b"precious", 3)
        for i, matches in enumerate((lambda _, path: "partNumber=2" in path, completes)):
            proxy.choose_fault = times(1, matches, (200, [], (XML + "\n\n").encode()))
            site.knarr("put", "-", ROOT + "large", stdin=b"%d" % i * 6 * MIB)
            assert (content(service, "large") == b"%d" % i * 6 * MIB, count(proxy)) == (True, 4 + i)
        proxy.count()
        proxy.choose_fault = lambda method, path: blank_first if completes(method, path) else None
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 6 * MIB)
        assert sum(times for request, times in proxy.count().items() if completes(*request.split())) == 1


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
        assert content(service, "a") == b"kept"


def test_the_status_names_the_buckets_region_from_an_error(site, service):
    refused_for_a_while(site, service,
                        lambda: error(400, "AuthorizationHeaderMalformed", more="<Region>eu-west-1</Region>"),
                        'is in the region "eu-west-1"')


def test_the_status_names_the_buckets_region_from_a_redirect(site, service):
    """A response to HEAD has no body, so a header names the region."""
    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: lambda ask: (301, [("x-amz-bucket-region", "eu-west-1")], b"")
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "kept")
        has(until(lambda: site.status("store").get("reason"), "a reason"), 'is in the region "eu-west-1"')


def test_a_400_response_to_head_quarantines_no_file(site, service):
    """The cause may be expired keys, so the change is retried."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "x", "--wait")
        proxy.choose_fault = lambda method, path: (lambda ask: (400, [], b"")) if method in ("GET", "HEAD") else None
        site.run("chmod", "600", ROOT + "a")
        until(lambda: "answers 400 to GET" in site.logged(), "the log has the error")  # the next try may need no HEAD
        assert site.status("store")["refused"] == 0
        proxy.choose_fault = lambda method, path: None
        site.in_sync()


def test_the_status_reports_a_clock_skew_that_cannot_be_corrected(site, service):
    """The service refuses each request's time, although its own Date header agrees with that time."""
    def answer():
        now = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime())
        return error(403, "RequestTimeTooSkewed", ("Date", now))

    refused_for_a_while(site, service, answer, "answers 403 RequestTimeTooSkewed")


def test_a_clock_that_is_wrong_by_an_hour_does_no_harm(site, service):
    """The service refuses the signature's time, and its response has the right time."""
    site.configure([store(service)])
    for jump in ("-1h", "+1h"):
        clocks.start(site, jump)
        site.write(ROOT + "a", jump, "--wait")
        assert content(service, "a") == jump.encode()
        assert site.stop() == 0


@on(with_tokens)
def test_keys_that_expire_early_are_fetched_again(site, service):
    with Proxy(service) as proxy, HTTPServer(("127.0.0.1", 0), MetadataService) as machine:
        start_with_keys_of(machine, site, proxy, service.temporary_keys(), 3600)
        site.write(ROOT + "a", "x", "--wait")
        before = machine.times
        proxy.choose_fault = lambda method, path: (lambda ask: error(400, "ExpiredToken")) if machine.times == before else None
        site.write(ROOT + "a", "y", "--wait")
        assert (content(service, "a"), before < machine.times <= before + 2) == (b"y", True)
        machine.shutdown()


def test_new_keys_in_the_credentials_file_work_without_a_restart(site, service):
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
    assert content(service, "a") == b"kept"


# ---- doctor --------------------------------------------------------------------------


RIGHTS = {
    "PutObject": ("", lambda method, path: method == "PUT"),
    "GetObject": ("", lambda method, path: method == "GET" and "?" not in path),
    "DeleteObject": ("", lambda method, path: method == "DELETE" and "?" not in path or "?delete" in path),
    "ListBucket": ("", lambda method, path: "list-type" in path),
    "ListMultipartUploadParts": (" service", lambda method, path: method == "GET" and "uploadId" in path),
    "AbortMultipartUpload": (" service", lambda method, path: method == "DELETE" and "uploadId" in path),
    "ListBucketMultipartUploads": (" uploads", lambda method, path: method == "GET" and "uploads=" in path),
}


def test_doctor_names_each_permission_that_the_keys_lack(site, service):
    """The remedy is about the keys, not about chmod."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        for right, (label, needs) in RIGHTS.items():
            proxy.choose_fault = lambda method, path: needs(method, path) and (lambda ask: error(403, "AccessDenied"))
            check = doctor_check(site, "Backup store" + label)
            has(check["detail"], "the keys need the right s3:" + right)
            has(check["fix"], "the keys")
    with open(project_path("docs/users/buckets.md")) as file:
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


def test_doctor_detects_a_service_that_ignores_if_match(site, service):
    """The service supports If-None-Match, but ignores If-Match."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        has(doctor_check(site, "Backup store service")["detail"], "checksums, conditional writes")
        proxy.forward = forward_unchecked(proxy, service, lambda headers, body: "If-Match" in headers)
        has(doctor_check(site, "Backup store service")["detail"], "no conditional writes")


def test_doctor_warns_of_a_service_that_accepts_damaged_uploads(site, service):
    def is_damaged(headers, body):
        return headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest()

    with Proxy(service) as proxy:
        proxy.forward = forward_unchecked(proxy, service, is_damaged)
        site.configure([store(proxy)])
        check = doctor_check(site, "Backup store service")
        assert (check["status"], check["detail"]) == ("WARN", "the service accepts damaged uploads")


def test_doctor_warns_of_clock_skew(site, service):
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
            assert (check["status"], abs(found - seconds) < 20) == (status, True), check


# ---- unusual responses ---------------------------------------------------------------------


def test_a_listing_continues_after_an_empty_page(site, service):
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
        assert site.knarr("ls", "-r", ROOT).split() == ["before", "d/", "d/a", "d/b", "e/", "e/c"]
        assert json.loads(site.knarr("stat", ROOT + "d", "--json"))["isDir"] is True
        site.knarr("mv", ROOT + "d", ROOT + "f")
        site.knarr("rm", "-r", ROOT + "e")
        assert objects(service) == {"": 0, "before": 25, "f/a": 3, "f/b": 3}


def test_objects_with_control_characters_in_their_names_are_found(site, service):
    """OpenViking does not escape control characters, and XML cannot carry them."""
    names = ["a b", "plain", "tab\there", "x\x01y\nz"]
    for name in names:
        assert service.ask("PUT", urllib.parse.quote("/knarr/openviking/default/resources/d/" + name), body=name.encode())[0] == 200
    in_bucket(site, service)
    assert [entry["name"] for entry in json.loads(site.knarr("ls", ROOT + "d", "--json"))] == names
    site.knarr("mv", ROOT + "d", ROOT + "e")
    for name in names:
        assert site.knarr("read", ROOT + "e/" + name) == name
        assert json.loads(site.knarr("stat", ROOT + "e/" + name, "--json"))["size"] == len(name)
    has(site.refused("read", ROOT + "e/\x01"), "NOT_FOUND")
    assert objects(service, "openviking/default/resources/e/") == {name: len(name) for name in names}
    site.write(ROOT + "e/tab\there", "ours")
    site.knarr("rm", ROOT + "e/x\x01y\nz")
    assert site.knarr("ls", ROOT + "e").split("\n") == ["a b", "plain", "tab\there", ""]
    assert site.knarr("read", ROOT + "e/tab\there") == "ours"
    site.knarr("rm", "-r", ROOT + "e")
    assert objects(service) == {"": 0, "before": 25}


def test_an_endless_listing_fails(site, service):
    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        site.write(ROOT + "d/a", "x")
        proxy.choose_fault = lambda method, path: "list-type" in path and (lambda ask: EMPTY_PAGE)
        has(site.refused("rm", "-r", ROOT + "d"), "has no end")


def test_a_response_with_a_wrong_length_is_not_served(site, service):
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
        assert len(site.knarr("read", ROOT + "large")) == 3 << 20  # now ranges are asked for
        for i, lie in enumerate((more, less)):
            proxy.choose_fault = times(1 << 30, is_of("a", "GET"), lie)
            until(lambda: same(site.knarr("read", ROOT + "a"), "hello") or count(proxy) > i, "the store is asked")


def test_an_object_with_server_side_encryption_can_be_read(site, service):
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
            assert len(site.knarr("read", ROOT + "file")) == size


def test_an_object_that_is_listed_late_moves_with_its_directory(site, service):
    def put_one(ask):
        assert service.ask("PUT", "/knarr/openviking/default/resources/d/late", body=b"late")[0] == 200
        return ask()

    with Proxy(service) as proxy:
        in_bucket(site, proxy)
        site.write(ROOT + "d/a", "a")
        proxy.choose_fault = times(1, lambda method, path: method == "PUT" and "/d/.knarr" in path, put_one)
        site.knarr("mv", ROOT + "d", ROOT + "e")
        assert objects(service) == {"": 0, "before": 25, "e/": 0, "e/a": 1, "e/late": 4}


def test_a_delayed_removal_leaves_a_newer_file(site, service):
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
        assert (check_condition(held[0])[0], content(service, "a")) == (412, b"new")
        assert service.ask("PUT", "/knarr/openviking/default/resources/a", body=b"theirs")[0] == 200
        site.knarr("rm", ROOT + "a")
        assert objects(service) == {"": 0, "before": 25}


def test_a_directory_is_removed_when_a_file_replaces_it(site, service):
    """The service refuses the first removals."""
    with Proxy(service) as proxy:
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "d/x", "x", "--wait")
        proxy.choose_fault = times(7, lambda method, path: method == "DELETE" and path.endswith("/d/x"), error(503, "SlowDown"))
        site.knarr("rm", "-r", ROOT + "d")
        site.write(ROOT + "d", "a file")
        site.in_sync()
        assert (objects(service), count(proxy)) == ({"": 0, "d": 6}, 7)


def test_abandoned_uploads_are_aborted(site, service):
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
            assert service.ask("POST", "/knarr/openviking/default/" + name, "uploads=")[0] == 200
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
        clocks.start(site)
        site.write(ROOT + "a", "x", "--wait")
        until(only_new, "only the new one is left")
        until(lambda: not objects(service, "openviking/.knarr-uploads/"), "the notes are gone")
        begin("old3")
        clocks.set_clock(site, "+7h")
        site.write(ROOT + "a", "y", "--wait")
        until(only_new, "the next cleanup has run")


@on(Swift)
def test_a_completed_upload_is_not_aborted(site, service):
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
        clocks.start(site)
        proxy.choose_fault = lambda method, path: (lambda ask: (204, [], b"")) if method == "DELETE" and is_note(path) else None
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * 11 * MIB)
        until(lambda: any(request.startswith("DELETE") and is_note(request) for request in proxy.asked), "the removal of the note was dropped")
        assert len(notes()) == 1
        proxy.choose_fault = lambda method, path: long_ago if method == "GET" and (
            "uploadId" in path or "prefix=openviking%2F.knarr-uploads" in path) else None
        clocks.set_clock(site, "+7h")
        site.write(ROOT + "a", "x", "--wait")
        until(lambda: not notes(), "the note is gone")
        assert [request for request in proxy.asked if request.startswith("DELETE") and "uploadId" in request] == []


def test_the_block_hashes_of_removed_and_replaced_files_are_removed(site, service):
    """Unused hashes that are older than a day go within a week."""
    def long_ago(ask):
        status, headers, body = ask()
        return status, headers, re.sub(rb"(?s)(<Key>[^<]*-blocks<.*?<LastModified>)20..", rb"\g<1>2001", body)

    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: long_ago if "knarr-uploads" in path and "list-type" in path else None
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        clocks.start(site)
        for name in ("stays", "gone", "replaced"):
            site.knarr("put", "-", ROOT + name, "--wait", stdin=b"x" * 6 * MIB)
        until(lambda: len(objects(service, NOTES)) == 3, "each has its hashes")
        site.knarr("rm", ROOT + "gone")
        site.write(ROOT + "replaced", "small")
        site.in_sync()
        # Each period of six hours checks other hashes. Begin with a period, so that the real clock makes us skip none.
        period = 6 * 3600
        to_next_period = period - int(time.time()) % period
        for i in range(1, 29):
            proxy.count()
            clocks.set_clock(site, "+%d" % (to_next_period + i * period))
            site.write(ROOT + "a", str(i), "--wait")
            until(lambda: any("uploads=" in request for request in proxy.count()), "the cleanup has run")
        until(lambda: len(objects(service, NOTES)) == 1, "one is left")
        assert [hashlib.sha256(b"openviking/default/resources/stays").hexdigest()[:32] + "-blocks"] == \
            list(objects(service, NOTES))


def test_an_upload_resumes_from_a_list_of_parts_with_several_pages(site, service):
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
        assert [times for request, times in proxy.count().items() if "partNumber" in request] == [1] * 6
        assert objects(service) == {"": 0, "large": 28 * MIB}


def test_four_parts_of_a_large_file_are_uploaded_in_parallel(site, service):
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
        assert most[0] == 4


@on(Swift)
def test_a_renamed_large_file_is_not_uploaded_again(site, service):
    """In a conditional copy, Swift compares another ETag than the ETag that it reports."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        site.start()
        site.knarr("put", "-", ROOT + "large", "--wait", stdin=b"x" * 11 * MIB)
        proxy.count()
        site.knarr("mv", ROOT + "large", ROOT + "other", "--wait")
        assert [request for request in proxy.count() if "partNumber" in request] == []
        assert objects(service) == {"": 0, "other": 11 * MIB}
