"""HTTP from hostile and faulty clients."""

import contextlib
import os
import resource
import socket
import urllib.parse

from support import TIMEOUT_SECONDS, flaky, until
from support.gateway import ask, connect, gateway_of, read, serve, write

A = "viking://resources/a.txt"
SMUGGLED = b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n"


def dial(site):
    address = urllib.parse.urlsplit(site.url)
    return socket.create_connection((address.hostname, address.port), TIMEOUT_SECONDS)


def send_raw(site, *parts):
    """Send the lines, and return all bytes until the server closes the connection."""
    with dial(site) as connection:
        with contextlib.suppress(ConnectionError):  # a refusal may come before the last byte
            connection.sendall(b"\r\n".join(parts))
        answer = b""
        while True:
            more = connection.recv(65536)
            if not more:
                return answer
            answer += more


def test_a_body_above_its_limit_gets_413_from_its_announced_length(site):
    serve(site)
    for line, most in (b"POST /api/v1/content/write", 32 << 20), (b"PROPFIND /webdav/", 64 << 10), (b"LOCK /webdav/resources/a", 64 << 10):
        start = line + b" HTTP/1.1\r\nHost: localhost\r\n"
        for length, status in (most, b"100"), (most + 1, b"413"), (1 << 62, b"413"):
            with dial(site) as connection:
                connection.sendall(start + b"Expect: 100-continue\r\nContent-Length: %d\r\n\r\n" % length)
                assert connection.recv(12)[9:] == status, (line, length)
        with dial(site) as connection:
            connection.sendall(start + b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (most + 1, b" " * (most + 1)))
            assert connection.recv(12)[9:] == b"413", line


def post(*headers, body=b""):
    return (b"POST /api/v1/content/write HTTP/1.1", b"Host: 127.0.0.1", *headers, b"", body)


def test_a_length_that_can_be_read_in_two_ways_is_refused(site):
    """A request that a proxy could read in another way ends the connection."""
    serve(site)
    length = b"Content-Length: %d" % len(SMUGGLED)
    for headers in ((length, b"Content-Length: 0"), (b"Content-Length: 0", length), (length, length),
                    (length, b"Transfer-Encoding: chunked"), (b"Transfer-Encoding: gzip, chunked",),
                    (b"Transfer-Encoding: chunked", b"Transfer-Encoding: identity"), (b"Transfer-Encoding : chunked",),
                    (b"Content-Length : 5",), (b"Content-Length: +5",), (b"Content-Length: 5, 5",), (b"Content-Length: -1",),
                    (b"Content-Length: 0x10",), (b"Host: elsewhere",), (b"Bad(name): x",), (b"Content-Length:",)):
        answer = send_raw(site, *post(*headers, body=SMUGGLED))
        assert (answer[:12], b"HTTP/1.1 200" in answer) == (b"HTTP/1.1 400", False), headers
    assert ask(site, "GET", "/health").status == 200


def test_no_path_escapes_from_the_account(site):
    serve(site)
    write(site, A, "a")
    for target in ("/../etc/passwd", "/webdav/%2e%2e/%2e%2e/etc/passwd", "/a%00b", "/%zz", "/health?a=%0", "health", "*"):
        answer = send_raw(site, b"GET %s HTTP/1.1" % target.encode(), b"Host: 127.0.0.1", b"Connection: close", b"", b"")
        assert answer[:12] == b"HTTP/1.1 400", target
    for uri in ("viking://resources/../../secret", "viking://resources/.sync_log.json", "viking://_system/x", "/etc/passwd",
                "viking://resources/%2e%2e/x", "viking://resources//a.txt", "viking://resources/a.txt\\..\\b"):
        status = ask(site, "GET", "/api/v1/content/download", query={"uri": uri}).status
        assert status in (400, 403, 404), "%s: %d" % (uri, status)


def test_oversized_requests_are_refused(site):
    """A long header, a long query, many parameters, and deep JSON."""
    serve(site)
    answer = send_raw(site, b"GET /health HTTP/1.1", b"Host: 127.0.0.1", b"X: " + b"x" * 100000, b"Connection: close", b"", b"")
    assert answer[:11] == b"HTTP/1.1 43", answer[:40]
    answer = send_raw(site, b"GET /health?" + b"x" * 100000 + b" HTTP/1.1", b"Connection: close", b"", b"")
    assert answer[:10] == b"HTTP/1.1 4", answer[:40]
    assert ask(site, "GET", "/health", query=[("a", "b")] * 100).status == 400
    deep = b"[" * 100000
    assert ask(site, "POST", "/api/v1/content/write", deep).error(400, "INVALID_ARGUMENT")["code"] == "INVALID_ARGUMENT"
    assert ask(site, "GET", "/health").status == 200


def test_slow_clients_delay_no_other_client(site):
    """Other clients are served at once, and no thread waits."""
    serve(site)
    write(site, A, "x" * 3000000)
    started = []
    for i in range(300):
        connection = dial(site)
        if i % 3 == 0:  # half a header
            connection.sendall(b"GET /health HT")
        elif i % 3 == 1:  # half a body
            connection.sendall(b"\r\n".join(post(b"Content-Length: 1000", body=b"{")))
        else:  # an answer that nobody reads
            connection.sendall(b"GET /api/v1/content/download?uri=%s HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" % A.encode())
        started.append(connection)
    for i in range(20):
        assert len(read(site, A)) == 3000000
    for connection in started:  # leave in the middle of the request
        connection.close()
    assert ask(site, "GET", "/health").status == 200


def test_ten_thousand_idle_connections_cost_little(site):
    """Ten thousand connections that are not used, and one that is."""
    least = 10500
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < least:
        print("left out: %d descriptors are allowed" % hard)
        return
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, least), hard))
    serve(site)
    write(site, A, "a")
    connections = [dial(site) for _ in range(10000)]
    assert read(site, A) == "a"
    with open("/proc/%d/status" % gateway_of(site)) as status:
        kib = int(next(line for line in status if line.startswith("VmRSS")).split()[1])
    assert kib < 256 << 10, "%d KiB" % kib
    for connection in connections:
        connection.close()
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_an_upload_of_any_size_takes_little_memory(site):
    """A large body goes through a file without a name, and leaves no trace."""
    serve(site)
    content = "0123456789abcdef" * (1 << 20)
    connection = connect(site)
    connection.putrequest("POST", "/api/v1/content/write")
    connection.putheader("Transfer-Encoding", "chunked")
    connection.endheaders()
    body = ('{"uri":"%s","content":"%s"}' % (A, content)).encode()
    for at in range(0, len(body), 100003):
        part = body[at:at + 100003]
        connection.send(b"%x\r\n%s\r\n" % (len(part), part))
    connection.send(b"0\r\n\r\n")
    assert connection.getresponse().status == 200
    assert site.knarr("read", A) == content
    assert [name for name in os.listdir(site.path("data/.knarr/gateway")) if not name.startswith("origins.db")] == []


def test_a_wait_ends_when_its_client_disconnects(site):
    """A client that waits for a backup and disconnects ends its wait, and its change stays."""
    def is_open():
        with open("/proc/%d/net/tcp" % gateway) as table:  # connections that the server's side has not closed
            return sum(line.split()[1].endswith(":%04X" % port) and line.split()[3] in ("01", "08") for line in table.readlines()[1:])

    control = site.steer("control", "change down")
    serve(site, items=[flaky("b1", site.path("b1"), control)])
    gateway, port = gateway_of(site), urllib.parse.urlsplit(site.url).port
    waiting = dial(site)
    body = b'{"uri":"%s","content":"stays","wait":true}' % A.encode()
    waiting.sendall(b"\r\n".join(post(b"Content-Length: %d" % len(body), body=body)))
    until(lambda: ask(site, "GET", "/api/v1/content/read", query={"uri": A}).status == 200, "the change")
    answer = ask(site, "POST", "/api/v1/content/write", {"uri": A + "2", "content": "late", "wait": True, "timeout": 0.3})
    assert "safe on the primary" in answer.error(504, "DEADLINE_EXCEEDED")["message"], answer.body
    until(lambda: is_open() == 1, "only the waiting client has a connection")
    waiting.close()
    until(lambda: is_open() == 0, "the gateway has noticed")
    assert (read(site, A), read(site, A + "2")) == ("stays", "late")


def test_folded_and_cut_header_lines_are_refused(site):
    """The library hides these defects of a head.  The answer is 400, and the connection ends."""
    serve(site)
    put = b"PUT /webdav/resources/a HTTP/1.1\r\nHost: localhost\r\n"
    rows = [put + lines + after for after in (b"\r\n\r\n", b"\r\nAccept: */*\r\n\r\n") for lines in (
        b"Content-Length:\r\n %d" % len(SMUGGLED), b"Content-Length: 0\r\n\t1", b"Transfer-Encoding:\r\n chunked",
        b"Content-: 0\r\n Length", b"X: a\r\n ", b"X: a\rContent-Length: 1", b"X: a\nContent-Length: 0",
        b"Content-Length: 0\x001", b"X: a\x00", b"\x00", b": x")]
    rows += [put.replace(b"1.1", b"1.0") + b"Connection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
             put.replace(b"Host", b" Host") + b"\r\n"]
    for head in rows:
        answer = send_raw(site, head + SMUGGLED)
        assert (answer[9:12], answer.count(b"HTTP/1.1 ")) == (b"400", 1), head


def test_a_single_lf_before_a_chunk_is_refused(site):
    """A proxy may take a single LF for a part of the extension.  No request follows chunks on a connection."""
    serve(site)
    head = b"PUT /webdav/resources/a.txt HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
    for chunks, status in ((b"2;x\nab\r\n", b"400"), (b"2\nab\r\n", b"400"), (b"1\r\na\r\n1;x=y\nb\r\n", b"400"),
                           (b"2;x=y\r\na\n\r\n1\r\nb\r\n", b"201")):
        answer = send_raw(site, head + chunks + b"0\r\n\r\n" + SMUGGLED)
        assert (answer[9:12], answer.count(b"HTTP/1.1 ")) == (status, 1), chunks
    assert read(site, A) == "a\nb"
    assert send_raw(site, head + b"0;x\n\r\n" + SMUGGLED).count(b"HTTP/1.1 ") == 1
    lines = b"\n" * 3000000  # longer than all buffers
    assert send_raw(site, head + b"%x\r\n%s\r\n0\r\n\r\n" % (len(lines), lines))[9:12] == b"204"
    assert read(site, A) == lines.decode()


def test_unusual_but_valid_headers_are_served(site):
    """Unusual heads are served, in any pieces, and one after the other on a connection."""
    serve(site)
    heads = [b"GET /health?a=%20 HTTP/1.1\r\nHost: localhost\r\n" + lines + b"\r\n" for lines in (
        b"", b"X:\r\nY: \r\n", b"X:a\r\nY: \t b \t\r\n", b"Cookie: a=b; c=\"d\"\r\n", b"X: a\r\n" * 100,
        b"X: " + b"x" * 20000 + b"\r\nY: y\r\n")]
    text = b"".join(heads) + b"\r\nGET /health HTTP/1.0\r\n\r\n"
    for piece in (len(text), 7):
        with dial(site) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for at in range(0, len(text), piece):
                connection.sendall(text[at:at + piece])
            assert connection.makefile("rb").read().count(b" 200 OK\r\n") == len(heads) + 1, piece


def test_json_with_too_many_values_is_refused(site):
    """Small values take much memory.  Brackets inside of a string are no values."""
    serve(site)
    answer = ask(site, "POST", "/api/v1/fs/mkdir", {"uri": A, "more": [{}] * 1000000})
    assert "too many values" in answer.error(400, "INVALID_ARGUMENT")["message"], answer.body
    content = '\\"' + "{},[:" * 100000
    write(site, A, content)
    assert read(site, A) == content
    operations = [{"uri": A + str(i), "content": "", "content_base64": None, "mode": "create"} for i in range(256)]
    body = {"root_uri": "viking://resources", "operations": operations[:-1] + [{"uri": A, "content": "", "mode": "create"}]}
    ask(site, "POST", "/api/v1/content/batch-write", body).error(409, "ALREADY_EXISTS")
