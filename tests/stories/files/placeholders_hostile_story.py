"""The server cannot read through a watcher what the watcher would not have sent, and nobody else can ask it."""

import contextlib
import os
import queue
import shutil
import subprocess
import threading

import msgpack
import pytest
import zmq

from support import TIMEOUT_SECONDS, LeftOut, needs_private_mounts, until
from support.folders import folder, keeping, mirrored, watching
from support.placeholders import PHOTOS, photo, placeholders
from support.trees import URI, make, serve

REFUSED = 2
SECRET = b"not for the server"
CURVE_KEY = b'metadata\ncurve\n    public-key = "a"\n    secret-key = "b"\n'


class Impostor:
    """Stands between an external watcher and its server, and asks its own questions instead of the server's."""

    def __init__(self, site, machine=None):
        self.site, self.machine = site, machine
        self.endpoint = "ipc://" + site.path("impostor")
        self.questions, self.answers = queue.Queue(), queue.Queue()
        self.is_stopping = False
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        until(lambda: os.path.exists(self.site.path("impostor")), "the impostor listens")
        self.site.start_client("folder", "watch", "source", "--endpoint", self.endpoint)
        return self

    def __exit__(self, *_):
        self.is_stopping = True
        self.thread.join()

    def run(self):
        context, dealers, waiting = zmq.Context(), {}, []
        router = context.socket(zmq.ROUTER)
        router.bind(self.endpoint)
        while not self.is_stopping:
            for ready in zmq.select([router, *dealers.values()], [], [], 0.02)[0]:
                if ready is not router:
                    router.send_multipart([next(peer for peer in dealers if dealers[peer] is ready), *ready.recv_multipart()])
                    continue
                peer, head, *body = router.recv_multipart()
                message = msgpack.unpackb(head)
                if message[0] == "SERVE":
                    waiting.append((peer, message[1]))
                    if message[3]:
                        self.answers.put((b"".join(body), message[6]))
                    continue
                if message[0] == "GREET" and self.machine and len(message) > 9:
                    head = msgpack.packb(message[:9] + [self.machine])
                if peer not in dealers:
                    dealers[peer] = context.socket(zmq.DEALER)
                    dealers[peer].connect(self.site.endpoint())
                dealers[peer].send_multipart([head, *body])
            if waiting and not self.questions.empty():
                peer, number = waiting.pop()
                router.send_multipart([peer, msgpack.packb(["PAGE", number, 1, 0, ""]), msgpack.packb(self.questions.get())])
        context.destroy(0)

    def fetch(self, path, offset=0, length=1000, **other):
        """Ask for a file, with its true size and time. Returns the bytes, and the reason of a failure."""
        found = os.stat(self.site.path("source", path.split("\0")[0]))
        self.questions.put(["FETCH", 1, path, other.get("size", found.st_size), other.get("mtime_ns", found.st_mtime_ns), offset, length])
        return self.answers.get(timeout=TIMEOUT_SECONDS)

    def await_serving(self):
        until(lambda: self.fetch("film.mp4")[0] == PHOTOS["film.mp4"][:1000], "the watcher serves")


def test_a_watcher_serves_only_what_it_would_upload(site):
    hidden = ["a.tmp", "private/a", "2023/private/deep/a", ".knarr/replaced/a", "usb/.knarr-place", "usb/a", ".knarr-proofs/a", "root.key"]
    make(site, {**PHOTOS, **dict.fromkeys(hidden, SECRET), "laptop_secret": CURVE_KEY})
    make(site, {"a": SECRET}, "outside")
    os.symlink("../outside/a", site.path("source/link"))
    os.symlink("../outside", site.path("source/way"))
    os.symlink("private", site.path("source/shortcut"))
    os.mkfifo(site.path("source/pipe"))
    site.conf = site.path("source/ov.conf")
    serve(site, keeping(site), knarr=folder(site, copy=False, external=True, exclude=["*.tmp", "private/", "root.key"]))
    with Impostor(site) as server:
        server.await_serving()
        refusal = server.fetch("film.mp4", mtime_ns=1)
        assert refusal[0] == b"" and refusal[1]
        for path in hidden + ["ov.conf", "laptop_secret", "link", "way/a", "shortcut/a", "pipe", "2023", "", "../outside/a", site.path("outside/a"),
                              "2023/../private/a", "./private/a", "2023//private/deep/a", "a.tmp\0.jpg"]:
            assert server.fetch(path) == refusal, path
        assert server.fetch("film.mp4", size=1) == refusal
        assert server.fetch("film.mp4", offset=2 ** 63) == refusal
        assert server.fetch("film.mp4", length=2 ** 40) == refusal
        server.await_serving()


@pytest.mark.slow
def test_a_watcher_serves_nothing_from_a_mount_that_it_leaves_out_or_has_not_seen_yet(site):
    needs_private_mounts()
    if not shutil.which("bindfs"):
        raise LeftOut("needs bindfs")
    make(site, PHOTOS)
    make(site, {"a": SECRET}, "cloud")
    os.mkdir(site.path("source/drive"))
    serve(site, keeping(site), knarr=folder(site, copy=False, external=True))
    with Impostor(site) as server:
        server.await_serving()
        subprocess.run(["bindfs", "-o", "subtype=rclone", site.path("cloud"), site.path("source/drive")], check=True)
        try:
            assert server.fetch("drive/a")[0] == b""
            until(lambda: "left out" in site.run("status").stdout.decode(), "the watcher has seen the mount")
            assert server.fetch("drive/a")[0] == b""
        finally:
            subprocess.run(["umount", "--lazy", site.path("source/drive")])


def test_a_watcher_on_another_machine_sends_real_copies(site):
    make(site, PHOTOS)
    serve(site, keeping(site), knarr=folder(site, copy=False, external=True))
    with Impostor(site, machine=3):
        mirrored(site)
    assert placeholders(site) == []


def test_a_client_cannot_ask_the_watcher(site):
    watching(site, PHOTOS, copy=False)
    site.knarr("backup", "pause", "b1")
    make(site, {"new.jpg": photo(4)})
    until(lambda: "new.jpg" in placeholders(site), "the file is sent")
    found = os.stat(site.path("source/new.jpg"))
    piece = [found.st_size, found.st_mtime_ns, 0, 1000]
    for request in (["FETCH", 1, "/default/resources/copy/new.jpg", *piece], ["FETCH", 1, "new.jpg", *piece],
                    ["SERVE", 1, URI, 0, 0, "none", ""]):
        with zmq.Context() as context, context.socket(zmq.DEALER) as client:
            client.linger, client.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
            client.connect(site.endpoint())
            client.send(msgpack.packb(["GREET", 1, "story", "", ""]))
            client.recv_multipart()
            client.send(msgpack.packb(request))
            client.send(msgpack.packb(["PING", 2]))
            answer = msgpack.unpackb(client.recv_multipart()[0])
            assert answer[:2] == ["ANSWER", 2] or answer[:3] == ["ANSWER", 1, REFUSED], answer
    assert answer[3] == "permission_denied"
    assert site.run("read", URI + "/new.jpg").stdout == b""
