"""What proxies and simple clients do to requests: a body before the password, a path in front, and changed headers.

nginx_story.py has a real proxy.
"""

import contextlib
import os
import re
import signal
import socket
import ssl
import threading
import time
import urllib.parse
import urllib.request
import xml.etree.ElementTree

import pytest

from support import TIMEOUT_SECONDS, content_of, document, has, s3_api, same, until
from support.gateway import FEW_DESCRIPTORS, ask, certify, dav, gateway_of, lock_body, on_primary, serve, user_key
from support.processes import has_ended

MIB = 1 << 20
KEYS = {"root_api_key": "a root key"}
ENDLESS = "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000000000000\r\n\r\n"
PUBLIC = {"public_base_url": "https://files.example.com/apps/knarr/", **KEYS}


# ---- a body before the password


def refused(site, line="PUT /webdav/resources/a", source="127.0.0.1"):
    """A connection that has its 401, although the body has not begun."""
    connection = socket.create_connection(("127.0.0.1", urllib.parse.urlsplit(site.url).port), TIMEOUT_SECONDS, (source, 0))
    connection.sendall((ENDLESS % line).encode())
    same(connection.recv(12), b"HTTP/1.1 401")
    return connection


def takes_a_byte(connection):
    with contextlib.suppress(ConnectionError):
        return connection.send(b"x") == 1
    return False


def descriptors(pid):
    return len(os.listdir("/proc/%d/fd" % pid))


@contextlib.contextmanager
def flood(site):
    """Send an endless body during the block. Yields the thread, which ends with the connection."""
    def send():
        with contextlib.suppress(ConnectionError):
            while not is_over.is_set():
                connection.sendall(b"x" * MIB)

    with refused(site) as connection:
        is_over, thread = threading.Event(), threading.Thread(target=send)
        thread.start()
        try:
            yield thread
        finally:
            is_over.set()
            thread.join()


@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "tls"])
def test_a_client_that_logs_in_only_after_the_401_can_upload(site, has_tls):
    if has_tls:
        certify(site, 30)
    serve(site, {**KEYS, **({"tls_certificate_file": "crt", "tls_key_file": "key"} if has_tls else {})})
    url, photo = site.url + "/webdav/resources/photo", os.urandom(12 * MIB)
    passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
    passwords.add_password(None, url, "ann", user_key(site, "ann"))
    client = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPBasicAuthHandler(passwords),
                                         urllib.request.HTTPSHandler(context=ssl._create_unverified_context()))
    for body in photo, [photo]:  # with a length, and in chunks
        client.open(urllib.request.Request(url, body, method="PUT"), timeout=TIMEOUT_SECONDS).close()
        assert on_primary(site) == {b"photo": photo}


def test_other_refusals_reach_a_client_that_is_still_sending(site):
    serve(site, KEYS)
    reader, body = {"X-API-Key": user_key(site, "ann", "--read-only")}, b"x" * 12 * MIB
    same(ask(site, "PUT", "/webdav/resources/a", body, headers=reader).status, 403)
    same(ask(site, "POST", "/api/v1/content/write", body).status, 401)


def test_an_endless_body_takes_no_memory_and_does_not_delay_a_stop(site):
    def peak_kib():
        return int(re.search(rb"VmHWM:\s*(\d+)", content_of("/proc/%d/status" % gateway)).group(1))

    serve(site, KEYS)
    gateway, key = gateway_of(site), user_key(site, "ann")
    before = peak_kib()
    with refused(site) as connection:
        for _ in range(256):
            connection.sendall(b"x" * MIB)
    assert peak_kib() - before < 32 << 10
    with flood(site) as sender:
        same(dav(site, "PUT", "b", b"1", X_API_Key=key).status, 201)
        assert sender.is_alive()
        os.kill(gateway, signal.SIGTERM)
        until(lambda: has_ended(gateway), "the gateway ends before its limit for requests under way", 2.5)


def test_refused_bodies_yield_to_other_clients_and_leave_descriptors_for_files(site):
    site.wrapper = FEW_DESCRIPTORS
    serve(site, KEYS)
    gateway, key = gateway_of(site), user_key(site, "ann")
    before = descriptors(gateway)
    with contextlib.ExitStack() as stack:
        neighbour = stack.enter_context(refused(site, source="127.0.0.2"))
        for _ in range(400):
            takes_a_byte(stack.enter_context(refused(site)))
            assert takes_a_byte(neighbour)
            assert descriptors(gateway) < before + 128 + 16
        same(dav(site, "PUT", "b", b"x" * 2 * MIB, X_API_Key=key).status, 201)


@pytest.mark.slow
def test_only_webdavs_401_outlasts_the_login_timeout_and_only_while_bytes_come(site):
    def is_closed(connection):
        assert takes_a_byte(slow)
        return not takes_a_byte(connection)

    serve(site, KEYS)
    gateway = gateway_of(site)
    with refused(site) as slow, refused(site) as silent, refused(site, "POST /api/v1/content/write") as other:
        until(lambda: is_closed(other), "the API's connection ends")
        for _ in range(2):
            time.sleep(1)
            assert takes_a_byte(slow)
        until(lambda: is_closed(silent), "the silent connection has ended", 5)
        site.knarr("config", "set", "server.access_log", "true")
        assert takes_a_byte(slow)
        until(lambda: not takes_a_byte(slow) and has_ended(gateway), "the replaced gateway ends")


# ---- below a path


def hrefs(answer):
    return [element.text for element in xml.etree.ElementTree.fromstring(answer.body).iter("{DAV:}href")]


def test_webdav_names_the_path_that_the_client_sees(site):
    serve(site, PUBLIC)
    key = user_key(site, "ann")
    dav(site, "PUT", "a", b"1", X_API_Key=key)
    for prefix, headers in (
            ("", {}), ("", {"Host": "files.example.com:1933"}),
            ("/apps/knarr", {"Host": "files.example.com"}), ("/apps/knarr", {"X-Forwarded-For": "203.0.113.7"}),
            ("/apps/knarr", {"Forwarded": "for=203.0.113.7"}), ("", {"X-Forwarded-For": "203.0.113.7", "X-Forwarded-Prefix": "/"}),
            ("/k", {"X-Forwarded-Prefix": "/k/"}), ("/webdav", {"X-Forwarded-Prefix": "/webdav"}),
            ("/my%20files", {"X-Forwarded-Prefix": "/my%20files"}), ("/%3C/a%3E%26%22", {"X-Forwarded-Prefix": '/</a>&"'}),
            *(("", {"X-Forwarded-Prefix": wrong}) for wrong in ("k", "//evil.example", "/%2Fevil.example", "/a/..", "/%0a", "/%", "/" + "k" * 300))):
        top, headers = prefix + "/webdav/resources/", {"X-API-Key": key, **headers}
        same(hrefs(dav(site, "PROPFIND", "", **headers)), [top, top + "a"], headers)
        same(hrefs(dav(site, "PROPPATCH", "a", b"", **headers)), [top + "a"])
        lock = dav(site, "LOCK", "a", lock_body(), **headers)
        same(hrefs(lock)[-1], top + "a")
        condition = "<%sa> (%s [%s])" % (top, lock.headers["Lock-Token"], dav(site, "GET", "a", **headers).headers["ETag"])
        same(dav(site, "MOVE", "a", Destination="https://files.example.com" + top + "Icon%0d", If=condition, **headers).status, 201, headers)
        same(dav(site, "MOVE", "Icon\r", Destination="/webdav/resources/a", **headers).status, 201, "the page names no prefix")


def test_a_prefix_opens_no_other_path(site):
    serve(site, PUBLIC)
    ann, bob = user_key(site, "ann"), user_key(site, "bob")
    same(ask(site, "PUT", "/webdav/resources/a", b"1", headers={"X-API-Key": ann}).status, 201)
    site.write("viking://user/bob/secret", "bob's")
    for status, prefix, target in ((403, "/k", "/k/webdav/user/bob/secret"), (400, "/k", "/k/webdav/resources/../user/bob/secret"),
                                   (400, "/k", "/kk/webdav/resources/b"), (400, "/k", "/k/resources/b"), (400, "/k/l", "/k"),
                                   (400, "/..", "/../webdav/resources/b"), (403, "/webdav/resources", "/webdav/resources/webdav/user/bob/secret")):
        same(dav(site, "COPY", "a", Destination=target, X_Forwarded_Prefix=prefix, X_API_Key=ann).status, status, target)
    same(ask(site, "GET", "/webdav/user/bob/secret", headers={"X-API-Key": bob}).body, b"bob's")


def test_joplin_and_zotero_can_store_at_the_documented_addresses(site):
    """Each creates directories and files right below its address."""
    def address_of(app):
        return re.search(r"^\| %s \|.*`http://127.0.0.1:1933(.*?)`" % app, document("docs/reference/http.md"), re.M)[1]

    serve(site)
    site.knarr("mkdir", "joplin")
    for top, directory, file in (address_of("Joplin"), "/locks/", "/info.json"), (address_of("Zotero"), "/zotero/", "/zotero/A.zip"):
        steps = ("PROPFIND", "/", None), ("PROPFIND", directory, None), ("MKCOL", directory, None), ("PUT", file, b"1"), ("DELETE", file, None)
        same([ask(site, method, top + path, body).status for method, path, body in steps], [207, 404, 201, 201, 204])


# ---- signed headers


def test_the_error_names_the_signed_header_that_a_proxy_has_changed(site):
    def message(signed, changes, client=None):
        target, headers = (client or s3).prepare("GET", "/photos", headers=signed)
        headers = {name: value for name, value in {**headers, **changes}.items() if value}
        return s3.send("GET", target, headers=headers).fails(403, "SignatureDoesNotMatch")

    s3 = s3_api.with_bucket(site, {"public_url": "https://s3.example.com:9443/"})
    changed = (("accept-encoding", {"Accept-Encoding": "identity"}, {"Accept-Encoding": "gzip, br"}),
               ("accept-encoding", {"Accept-Encoding": "gzip"}, {"Accept-Encoding": "gzip, br"}),
               ("expect", {"Expect": "100-continue"}, {"Expect": None}),
               ("host", {"Host": "s3.example.com:9443"}, {"Host": "s3.example.com"}),
               ("host", {"Host": "other.example"}, {"Host": s3.host, "X-Forwarded-Host": "other.example"}))
    for name, signed, changes in changed:
        text = message(signed, changes)
        has(text, "A proxy has changed the signed header " + name)
        assert "key" not in text
    until(lambda: site.logged().count("key=right status=403") == len(changed), "the log does not blame the key")

    text = message({"x-amz-meta-a_b": "1"}, {"x-amz-meta-a_b": None})
    assert "x-amz-meta-a_b has not arrived" in text and "key" not in text, text
    has(message({"Range": "bytes=0-1"}, {"Range": "bytes=0-"}), "or a proxy has changed", "host;range;")
    stranger = s3_api.Client(s3.url, {**s3_api.ALL, "secret_key": "a guess"})
    has(message(*changed[0][1:], stranger), "the secret key is wrong")
    until(lambda: site.logged().count("key=wrong status=403") == 3, "only a proven key counts as right")
