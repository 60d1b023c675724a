"""proxy - counts the requests to an HTTP service, and injects faults.

    with Proxy(service) as proxy:       use proxy.url instead of the service's URL
        proxy.count()                   the requests since the last call: {"PUT /bucket/key": 1, ...}
        proxy.choose_fault = f          f(method, path) returns the fault for a request, or None
        proxy.bytes_per_second = 250000 a slow uplink, which the bodies of all requests share
        proxy.pieces                    (time, length) of each piece of these bodies, as it arrived

    refuse     answer 503 SlowDown, and do not forward the request
    cut        close the connection, and do not forward the request
    silence    forward the request, and drop the response
    late       close the connection, and forward the request proxy.late_seconds later
    corrupt    flip a bit of the response
    truncate   drop the second half of the response
    stall      delay the response by a second
    spoil      flip a bit of the request's body. Not in FAULTS: a damaged list of keys may be refused permanently

A fault may also be a function g(ask), which returns the response as (status, [(header, value), ...], body).
ask() forwards the request and returns the real response. ask.headers has the request's headers.
"""

import collections
import http.client
import socket
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

FAULTS = ("refuse", "cut", "silence", "late", "corrupt", "truncate", "stall")
PIECE_BYTES = 16 << 10
SLOW_DOWN = b"<?xml version='1.0'?><Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"


class Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 256

    def handle_error(self, *_):
        pass  # the program has hung up, as it may


class Proxy:
    def __init__(self, service):
        self.target = service
        self.choose_fault = lambda method, path: None
        self.asked = collections.Counter()
        self.failed = collections.Counter()
        self.lock = threading.Lock()
        self.late_seconds = 1
        self.bytes_per_second, self.pieces, self.uplink = None, [], threading.Lock()
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle_any(self):
                proxy.handle(self)

            do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_any

            def log_message(self, *_):
                pass

        self.server = Server(("127.0.0.1", 0), Handler)
        self.url = "http://127.0.0.1:%d" % self.server.server_address[1]
        self.key, self.secret, self.bucket = service.key, service.secret, service.bucket
        self.upstream = threading.local()

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def count(self):
        with self.lock:
            asked, self.asked = self.asked, collections.Counter()
        return asked

    def forward(self, command, path, headers, body):
        """Send a request on this thread's connection. Return the response's status, headers and body."""
        for is_last in (False, True):
            if not getattr(self.upstream, "connection", None):
                self.upstream.connection = http.client.HTTPConnection("127.0.0.1", self.target.port, timeout=120)
            connection = self.upstream.connection
            try:
                connection.putrequest(command, path, skip_host=True, skip_accept_encoding=True)
                for name, value in headers.items():
                    connection.putheader(name, value)
                connection.endheaders(body)
                answer = connection.getresponse()
                return answer.status, answer.getheaders(), answer.read()
            except (http.client.HTTPException, OSError):
                connection.close()
                self.upstream.connection = None
                if is_last:
                    raise

    def receive(self, client, length):
        """Read a body. On a slow uplink, a small buffer keeps the kernel from acknowledging much more than we have read."""
        if self.bytes_per_second:
            client.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * PIECE_BYTES)
        body = bytearray()
        while piece := client.rfile.read1(min(length - len(body), PIECE_BYTES if self.bytes_per_second else 1 << 20)):
            body += piece
            self.pieces.append((time.monotonic(), len(piece)))
            if (rate := self.bytes_per_second) and length > PIECE_BYTES:
                with self.uplink:
                    time.sleep(len(piece) / rate)
        return bytes(body)

    def received_bytes(self):
        return sum(length for _, length in self.pieces)

    def handle(self, client):
        length = int(client.headers.get("Content-Length") or 0)
        body = self.receive(client, length)
        if len(body) < length:  # the client has died, and the service would wait for the rest
            client.close_connection = True
            return
        with self.lock:
            self.asked["%s %s" % (client.command, client.path)] += 1
        fault = self.choose_fault(client.command, client.path)
        if fault:
            with self.lock:
                self.failed[fault] += 1
        if fault == "spoil":
            body = body[:-1] + bytes([body[-1] ^ 1])
        if fault == "refuse":
            self.answer(client, 503, [("Content-Type", "application/xml")], SLOW_DOWN)
            return
        if fault == "late":
            threading.Thread(target=self.do_late, args=(client.command, client.path, client.headers, body)).start()
        if fault in ("cut", "late"):
            client.close_connection = True
            return

        def ask():
            return self.forward(client.command, client.path, client.headers, body)
        ask.headers = client.headers
        status, headers, answer = fault(ask) if callable(fault) else ask()
        if fault == "silence":
            client.close_connection = True
            return
        if fault == "stall":
            time.sleep(1)
        if fault == "corrupt" and answer:
            answer = answer[:-1] + bytes([answer[-1] ^ 1])
        self.answer(client, status, headers, answer, is_cut=fault == "truncate")

    def do_late(self, *request):
        time.sleep(self.late_seconds)
        self.forward(*request)

    @staticmethod
    def answer(client, status, headers, body, is_cut=False):
        client.send_response_only(status)
        names = {name.lower() for name, _ in headers}
        for name, value in headers:
            if name.lower() not in ("transfer-encoding", "connection"):
                client.send_header(name, value)
        if "content-length" not in names:
            client.send_header("Content-Length", str(len(body)))
        client.end_headers()
        if client.command != "HEAD":
            client.wfile.write(body[:len(body) // 2] if is_cut else body)
        client.close_connection = client.close_connection or is_cut
