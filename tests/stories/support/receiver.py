"""A stand-in for the service behind notify_url, on loopback."""

import collections
import contextlib
import http.server
import socket
import threading

from support import until

Post = collections.namedtuple("Post", "path title priority text")


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.posts.append(Post(self.path, self.headers["Title"], self.headers["Priority"], text))
        self.server.answers.wait()
        with contextlib.suppress(OSError):
            self.send_response_only(self.server.answer[0])
            self.end_headers()
            self.wfile.write(self.server.answer[1])


class Receiver(http.server.ThreadingHTTPServer):
    def __init__(self, host="127.0.0.1"):
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, 0), Handler)
        self.url = "http://127.0.0.1:%d" % self.server_port
        self.posts, self.taken, self.answer = [], 0, (200, b"OK")
        self.answers = threading.Event()  # while it is cleared, requests hang
        self.answers.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.answers.set()
        self.shutdown()
        self.server_close()

    def next(self):
        until(lambda: len(self.posts) > self.taken, "a message")
        self.taken += 1
        return self.posts[self.taken - 1]
