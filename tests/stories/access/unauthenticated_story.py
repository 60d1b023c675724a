"""The budget of a request before authentication, at HTTP, at S3, and at S3 with TLS."""

import base64
import concurrent.futures
import contextlib
import ctypes
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import urllib.parse

from support import TIMEOUT_SECONDS, content_of, s3_api, until
from support.gateway import FEW_DESCRIPTORS, ask, await_gateway, connect, gateway_of, serve, user_key
from support.processes import children

ROOT = "a root key"
STATUS = "/api/v1/system/status"
HELLO = b"\x16\x03\x01\x3f\x00\x01\x00\x3e\xfc\x03\x03"  # of TLS: the beginning of a long greeting


def both_gateways(site, has_tls=False):
    """A client of S3.  site.url is the address of HTTP."""
    if has_tls:
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                        "/CN=localhost", "-keyout", site.path("key"), "-out", site.path("crt")], check=True, capture_output=True)
    s3 = s3_api.serve(site, {"tls_certificate_file": "crt", "tls_key_file": "key"} if has_tls else None,
                              server={"port": 0, "root_api_key": ROOT}, knarr={"http": True})
    await_gateway(site)
    return s3


def dial(url, first=b"", source="127.0.0.1"):
    connection = socket.create_connection(("127.0.0.1", urllib.parse.urlsplit(url).port), TIMEOUT_SECONDS, (source, 0))
    connection.sendall(first)
    return connection


def written_bytes(site):
    return sum(int(re.search(rb"wchar: (\d+)", content_of("/proc/%d/io" % child)).group(1)) for child in children(site.servers[-1].pid))


def test_no_body_of_a_request_without_a_key_is_stored(site):
    s3 = both_gateways(site)
    piece, before = b"x" * (1 << 20), written_bytes(site)
    forged = s3_api.Client(s3.url, {"access_key": "all", "secret_key": "wrong"}).link("PUT", "/photos/a")
    for url, line in ([(site.url, line) for line in ("GET /health", "GET /ready", "GET /", "GET /page/page.js", "POST /absent",
                                                     "PUT /webdav/resources/a")] + [(s3.url, "PUT /photos/a"), (s3.url, "PUT " + forged)]):
        for framing, body in (("Content-Length: %d" % (4 << 20), piece * 4),
                              ("Transfer-Encoding: chunked", b"100000\r\n%s\r\n" % piece * 4 + b"0\r\n\r\n")):
            with dial(url) as connection, contextlib.suppress(ConnectionError):
                connection.sendall(("%s HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n" % (line, framing)).encode() + body)
                connection.recv(1)
            assert written_bytes(site) - before < len(piece), (line, framing)


def test_a_request_without_a_key_ends_however_its_bytes_drip(site):
    """Each connection gets a byte all the time.  The clients with a key stay."""
    def drip():
        for name, connection in list(dripping.items()):
            try:
                connection.send(b"a")
            except OSError:
                dripping.pop(name).close()
        upload.send(b"1\r\na\r\n")
        return not dripping

    def after(path, headers):
        connection = connect(site)
        assert ask(site, "GET", path, headers=headers, connection=connection).status == 200
        return connection

    s3 = both_gateways(site, has_tls=True)
    key = user_key(site, "ann")
    upload = dial(site.url, b"PUT /webdav/resources/a HTTP/1.1\r\nX-API-Key: %s\r\nTransfer-Encoding: chunked\r\n\r\n" % key.encode())
    idle, reused = after(STATUS, {"X-API-Key": key}), [after("/health", {}), after(STATUS, {"X-API-Key": key})]
    reused[1].sock.sendall(b"GET /health HTTP/1.1\r\nX: ")
    refused = ssl._create_unverified_context().wrap_socket(dial(s3.url))
    refused.sendall(b"PUT /photos/a HTTP/1.1\r\nContent-Length: 1000000\r\n\r\n")
    dripping = {"line": dial(site.url, b"GET /"), "header": dial(site.url, b"GET /health HTTP/1.1\r\nX: "),
                "body": dial(site.url, b"GET /health HTTP/1.1\r\nContent-Length: 1000000\r\n\r\n"), "TLS": dial(s3.url, HELLO),
                "refused body": refused, "second request": reused[0].sock, "after a key": reused[1].sock}
    until(drip, "the gateways end all connections without a key", 100)  # before the buffer of a head is full
    upload.sendall(b"0\r\n\r\n")
    assert upload.recv(12) == b"HTTP/1.1 201"
    assert ask(site, "GET", STATUS, headers={"X-API-Key": key}, connection=idle).status == 200


def test_one_address_cannot_lock_out_another_address(site):
    """The other address sends half a request first, and the rest while the gateway is full."""
    site.wrapper = FEW_DESCRIPTORS
    s3 = both_gateways(site, has_tls=True)
    for url, first in ((site.url, b"GET /he"), (s3.url, HELLO)):
        with contextlib.ExitStack() as stack:
            slow = stack.enter_context(dial(url, source="127.0.0.2"))
            crowd = [stack.enter_context(dial(url, first)) for _ in range(200)]
            late = stack.enter_context(dial(url, source="127.0.0.3"))
            for connection in (late, slow):
                if url == s3.url:
                    connection = stack.enter_context(ssl._create_unverified_context().wrap_socket(connection))
                connection.sendall(b"GET /health HTTP/1.1\r\n\r\n")
                assert connection.recv(8) == b"HTTP/1.1"
            assert crowd[0].recv(1) == b""


def test_known_clients_of_one_address_may_have_all_connections(site):
    """As a proxy, or as the clients of a server without keys."""
    site.wrapper = FEW_DESCRIPTORS
    serve(site)
    clients = [connect(site) for _ in range(128)]
    for _ in range(2):
        for connection in clients:
            assert ask(site, "GET", STATUS, connection=connection).status == 200


def key_of(user, secret):
    return ".".join(base64.urlsafe_b64encode(text.encode()).decode().rstrip("=") for text in ("team", user, secret))


def hashed(key):
    """With 32 MiB."""
    into, size = ctypes.create_string_buffer(200), ctypes.c_size_t
    assert ctypes.CDLL("libargon2.so.1").argon2id_hash_encoded(
        1, 32 << 10, 1, key.encode(), size(len(key)), b"some salt", size(9), size(32), into, size(len(into))) == 0
    return into.value.decode()


def test_wrong_keys_get_only_a_few_slots_for_hashing(site):
    def status(key, source="127.0.0.1"):
        with contextlib.closing(http.client.HTTPConnection(site.url[7:], timeout=TIMEOUT_SECONDS, source_address=(source, 0))) as one:
            return ask(site, "GET", STATUS, headers={"X-API-Key": key}, connection=one).status

    def register(**secrets):
        with open(users, "w") as file:
            json.dump({"users": {user: {"key": hashed(key_of(user, secret))} for user, secret in secrets.items()}}, file)

    users = site.path("data/viking/team/_system/users.json")
    os.makedirs(os.path.dirname(users))
    register(ann="right", bob="right", carl="right")
    serve(site, server={"root_api_key": ROOT})
    with concurrent.futures.ThreadPoolExecutor(40) as clients:
        assert set(clients.map(status, [key_of("ann", "right")] * 40)) == {200}
    wrong = [dial(site.url, ("GET %s HTTP/1.1\r\nX-API-Key: %s\r\n\r\n" % (STATUS, key_of("bob", str(i)))).encode()) for i in range(40)]
    assert (status(key_of("ann", "right")), status(key_of("ann", "wrong")), status(key_of("carl", "right"), "127.0.0.2")) == (200, 401, 200)
    for connection in wrong:
        with connection:
            assert connection.recv(12)[9:] in (b"401", b"429")
    peak_kib = int(re.search(rb"VmHWM:\s*(\d+)", content_of("/proc/%d/status" % gateway_of(site))).group(1))
    assert peak_kib < 200 << 10, "%d KiB" % peak_kib
    register(ann="new")
    site.knarr("verify", "--adopt")
    assert (status(key_of("ann", "right")), status(key_of("ann", "new"))) == (401, 200)
