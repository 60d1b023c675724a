"""Links, public readers and read-only keys get a bounded share of a gateway, and cannot keep other clients out."""

import contextlib
import glob
import json
import os
import re
import select
import signal
import socket
import struct
import urllib.parse

import pytest

from support import MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, s3_api, until
from support.folders import keeping
from support.gateway import FEW_DESCRIPTORS, ask, await_gateway, user_key
from support.processes import children
from support.trees import make

CONNECTIONS = 128
S3_READER = {"access_key": "reader", "secret_key": "secret of reader", "buckets": ["*"], "read_only": True}
VIDEO = "s3://photos/video"
LS = "/api/v1/fs/ls?uri=viking://"


class Scene:
    """Both gateways, a large file, and the requests of each kind of client as (URL, method, target, headers)."""

    def __init__(self, site, top=None, **more):
        self.site, self.open = site, []
        self.s3 = s3_api.with_bucket(site, {"keys": [s3_api.ALL, S3_READER]}, top, server={"port": 0, "root_api_key": "a root key"},
                                     knarr={"http": True}, **more)
        await_gateway(site)
        self.s3.do("PUT", "/photos/video", b"a line of text\n" * MIB, {"x-amz-acl": "public-read"})
        self.writer, self.reader = {"X-API-Key": user_key(site, "ann")}, {"X-API-Key": user_key(site, "ann", "--read-only")}
        self.s3_reader = s3_api.Client(self.s3.url, S3_READER)
        link = ask(site, "POST", "/api/v1/fs/share", {"uri": VIDEO}, headers=self.writer).result()["url"]
        self.requests = {
            "http link": (site.url, "GET", "/" + link, {}),
            "http key": self.by_reader("GET", "/api/v1/content/download?uri=" + VIDEO),
            "idle http key": self.by_reader("GET", LS),
            "text": self.by_reader("GET", "/api/v1/content/read?uri=" + VIDEO),
            "s3 link": (self.s3.url, "GET", self.s3.link("GET", "/photos/video"), {}),
            "upload link": (self.s3.url, "PUT", self.s3.link("PUT", "/photos/up"), {"Content-Length": 9, "Expect": "100-continue"}),
            "public": (self.s3.url, "GET", "/photos/video", {}),
            "s3 key": (self.s3.url, "GET", *self.s3_reader.prepare("GET", "/photos/video")),
            "idle s3 key": (self.s3.url, "GET", *self.s3_reader.prepare("GET", "/photos")),
        }

    def by_reader(self, method, target, body=b""):
        return self.site.url, method, target, {**self.reader, "Content-Length": len(body)}, body

    def send(self, url, method, target, headers, body=b""):
        """Send a request on a connection that stays open, and takes hardly any bytes."""
        address, connection = urllib.parse.urlsplit(url), socket.socket()
        self.open.append(connection)
        connection.settimeout(TIMEOUT_SECONDS)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.connect((address.hostname, address.port))
        lines = "".join("%s: %s\r\n" % pair for pair in {"Host": address.netloc, **headers}.items())
        with contextlib.suppress(ConnectionError):
            connection.sendall(("%s %s HTTP/1.1\r\n%s\r\n" % (method, target, lines)).encode() + body)
        return connection

    def status(self, request):
        return int(self.send(*request).recv(12)[9:])

    def count_served(self, request, attempts):
        statuses = [self.status(request) for _ in range(attempts)]
        assert set(statuses) <= {100, 200, 207, 429, 503}
        return sum(status < 400 for status in statuses)

    def hang_up(self):
        while self.open:
            self.open.pop().close()

    def writers_work(self):
        assert ask(self.site, "PUT", "/webdav/resources/new", bytes(2 * MIB), headers=self.writer).status in (201, 204)
        assert len(ask(self.site, "GET", "/api/v1/content/read?uri=" + VIDEO, headers=self.writer).result()) == 15 * MIB
        s3_api.Client(self.s3.url).do("GET", "/photos/video")

    def open_videos(self):
        return sum(os.path.realpath(path).endswith("/video")
                   for child in children(self.site.servers[-1].pid) for path in glob.glob("/proc/%d/fd/*" % child))

    def of_gateways(self, file, name):
        """Return the sum of a number in /proc."""
        return sum(int(re.search(name + rb":\s*(\d+)", content_of("/proc/%d/%s" % (child, file)))[1])
                   for child in children(self.site.servers[-1].pid))


@pytest.mark.parametrize("guest, key", [("http link", "http key"), ("http link", "idle http key"), ("s3 link", "s3 key"),
                                        ("public", "idle s3 key"), ("upload link", "s3 key")])
def test_guests_get_a_quarter_of_the_connections_and_all_readers_half(site, guest, key):
    site.wrapper = FEW_DESCRIPTORS
    scene = Scene(site)
    assert scene.count_served(scene.requests[guest], 150) == CONNECTIONS // 4
    assert scene.count_served(scene.requests[key], 150) == CONNECTIONS // 4
    scene.writers_work()
    scene.hang_up()
    until(lambda: scene.status(scene.requests[guest]) < 400, "guests are served again")


def test_idle_connections_of_a_link_keep_nobody_out(site):
    site.wrapper = FEW_DESCRIPTORS
    scene = Scene(site)
    for _ in range(2 * CONNECTIONS):
        assert scene.status((*scene.requests["s3 link"][:3], {"Range": "bytes=0-0"})) == 206
    scene.writers_work()


def test_no_large_body_of_a_reader_is_stored_but_a_link_still_uploads(site):
    scene, body = Scene(site), b" " * (4 * MIB)
    before = scene.of_gateways("io", b"wchar")
    unsigned = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
    for *start, headers in [(site.url, "PROPFIND", "/webdav/", scene.reader), (site.url, "POST", "/api/v1/search/glob", scene.reader),
                            scene.requests["s3 link"], (scene.s3.url, "GET", *scene.s3_reader.prepare("GET", "/photos", headers=unsigned))]:
        assert scene.status((*start, {**headers, "Content-Length": len(body)}, body)) in (400, 413)
        assert scene.status((*start, {**headers, "Transfer-Encoding": "chunked"}, b"400000\r\n%s\r\n0\r\n\r\n" % body)) in (400, 413)
        assert scene.of_gateways("io", b"wchar") - before < MIB, start
    assert scene.s3.send("PUT", scene.s3.link("PUT", "/photos/up"), body).status == 200
    assert scene.s3.do("GET", "/photos/up").body == body


def test_slow_readers_of_text_share_a_fixed_amount_of_memory(site):
    scene = Scene(site)
    for connection in [scene.send(*scene.requests["text"]) for _ in range(40)]:
        connection.recv(1)
    assert scene.count_served(scene.requests["text"], 40) < 16
    assert scene.of_gateways("status", b"VmHWM") < 450 << 10
    assert ask(site, "GET", "/metrics", headers=scene.reader).status == 200
    scene.writers_work()
    scene.hang_up()
    until(lambda: scene.status(scene.requests["text"]) == 200, "the memory is free again")


@pytest.mark.parametrize("top", [None, s3_api.ENCRYPTED], ids=["plain", "encrypted"])
def test_slow_downloads_of_a_link_leave_memory_for_a_read_only_key(site, top):
    scene = Scene(site, top)
    assert 500 < scene.count_served(scene.requests["s3 link"], 950) < 950
    assert len(scene.s3_reader.do("GET", "/photos/video").body) == 15 * MIB


def test_listings_searches_and_packages_count_too(site):
    scene = Scene(site)
    make(site, {"%s%d" % (240 * "n", number): b"x" * 2000 + b"\n" for number in range(1000)})
    site.knarr("put", "-r", site.path("source"), ROOT + "many")
    names = "".join("<%s%d/>" % (900 * "p", number) for number in range(60))
    inflated = scene.by_reader("PROPFIND", "/webdav/resources/many", b'<propfind xmlns="DAV:"><prop>%s</prop></propfind>' % names.encode())
    others = [scene.by_reader("GET", "/api/v1/fs/ls?uri=" + ROOT + "many" + more) for more in ("", "&offset=5000")] + [
        scene.by_reader("POST", "/api/v1/" + route, json.dumps({"uri": ROOT + "many", **more}).encode())
        for route, more in [("search/glob", {"pattern": "*", "node_limit": 1000}), ("search/grep", {"pattern": "x"}), ("pack/export", {})]]
    assert scene.count_served(inflated, 6) == 4, "each has a spool of over 50 MiB"
    until(lambda: scene.count_served(scene.requests["http key"], 50) < 50, "downloads have taken the rest")
    before = scene.of_gateways("io", b"wchar")
    assert [scene.status(request) for request in others] == [429] * 5
    assert scene.of_gateways("io", b"wchar") - before < 200000, "a refused package has no spool"
    scene.writers_work()
    scene.hang_up()
    until(lambda: [scene.status(request) for request in others] == [200] * 5, "the memory is free again")


def test_deleted_names_count_too(site):
    scene = Scene(site, items=[backup("b1", site.path("b1"), keep_days=7)])
    make(site, {"%s%d" % (240 * "n", number): b"x" for number in range(300)})
    site.knarr("put", "-r", site.path("source"), ROOT + "many", "--wait")
    site.knarr("rm", "-r", ROOT + "many", "--wait")
    deleted = scene.by_reader("GET", "/api/v1/fs/deleted?uri=" + ROOT + "many")
    scene.count_served(scene.requests["text"], 14)
    until(lambda: scene.count_served(scene.requests["http key"], 50) < 50, "downloads have taken the rest")
    videos = scene.open_videos()
    scene.open[14].close()
    until(lambda: scene.open_videos() < videos, "there is room for the text of the answer, but not for building it")
    assert scene.status(deleted) == 429
    scene.hang_up()
    until(lambda: scene.status(deleted) == 200, "the memory is free again")


def test_a_reader_can_list_a_directory_whose_listing_exceeds_the_share(site):
    os.makedirs(site.path("data/viking/default/resources/many"))
    for number in range(70000):
        os.mknod(site.path("data/viking/default/resources/many/%d" % number))
    scene = Scene(site, items=[])
    huge = scene.by_reader("PROPFIND", "/webdav/resources/many", b'<propfind xmlns="DAV:"><prop><%s/></prop></propfind>' % (3750 * b"p"))
    assert [scene.status(huge), scene.status(huge)] == [207, 429]


def test_readers_who_wait_for_a_backup_leave_a_writer_its_wait(site):
    scene = Scene(site)
    site.knarr("backup", "pause", "b1")
    site.write(ROOT + "a", "pending")
    waiting = [scene.send(*scene.by_reader("POST", "/api/v1/system/wait")) for _ in range(300)]
    assert waiting[-1].recv(12) == b"HTTP/1.1 429"
    assert ask(site, "POST", "/api/v1/system/wait", {"timeout": 0.1}, headers=scene.writer).status == 504
    assert ask(site, "GET", LS, headers=scene.reader).status == 200


def test_writers_who_wait_for_a_backup_leave_a_reader_its_wait(site):
    scene = Scene(site)
    site.knarr("backup", "pause", "b1")
    site.write(ROOT + "a", "pending")
    for _ in range(40):
        scene.send(site.url, "POST", "/api/v1/system/wait", scene.writer)
    for key in scene.writer, scene.reader:
        assert ask(site, "POST", "/api/v1/system/wait", {"timeout": 0.5}, headers=key).status == 504


def test_readers_get_only_two_heavy_requests_to_the_server_at_once(site):
    """A backup answers all waiting questions about its history before it copies again. Here it hangs, so that we can count them."""
    def send(target):
        return scene.send(*scene.by_reader("GET", "/api/v1/" + target))

    scene = Scene(site, items=site.workers.take([keeping(site)]))
    site.write(ROOT + "a", "kept", "--wait")
    worker, = site.workers.running.values()
    worker.send_signal(signal.SIGSTOP)
    waiting = [send("fs/deletion?uri=" + ROOT + "a")]
    assert ask(site, "GET", "/api/v1/observer/failures", headers=scene.reader).status == 200
    waiting.append(send("fs/deleted?uri=" + ROOT))
    assert ask(site, "GET", LS, headers=scene.reader).status == 200
    waiting += [send(target) for target in ("observer/failures", "observer/findings/b1", "fs/versions", "fs/version")]
    for key, target in (scene.writer, "/api/v1/observer/failures"), (scene.reader, LS):
        assert ask(site, "GET", target, headers=key).status == 200
    assert select.select(waiting, [], [], 0.5)[0] == []
    worker.send_signal(signal.SIGCONT)
    assert [int(connection.recv(12)[9:]) for connection in waiting[1:]] == [200, 200, 200, 400, 400]


def test_stalled_uploads_of_a_link_leave_a_writer_its_wait(site):
    scene = Scene(site)
    *start, headers = scene.requests["upload link"]
    served = scene.count_served((*start, {**headers, "x-knarr-acks": "1"}), 260)
    s3_api.Client(scene.s3.url).do("PUT", "/photos/a", b"safe", {"x-knarr-acks": "1"})
    assert served == 64
    scene.hang_up()
    until(lambda: scene.status((*start, {**headers, "x-knarr-acks": "1"})) == 100, "links may wait again")


def test_the_context_of_a_match_counts_while_it_grows(site):
    scene = Scene(site)
    make(site, {"a": b"x" + b"\n" * 160000})
    site.knarr("put", "-r", site.path("source"), ROOT + "log")
    grep = scene.by_reader("POST", "/api/v1/search/grep", json.dumps({"uri": ROOT + "log", "pattern": "x", "after_context": MIB}).encode())
    assert {connection.recv(12)[9:] for connection in [scene.send(*grep) for _ in range(12)]} <= {b"200", b"429"}
    assert scene.of_gateways("status", b"VmHWM") < 550 << 10


def test_a_long_namespace_is_not_copied_for_each_attribute(site):
    scene = Scene(site)
    body = '<propfind xmlns="DAV:" xmlns:n="%s" %s/>' % (30000 * "n", " ".join('n:a%d=""' % number for number in range(3000)))
    before = scene.of_gateways("status", b"VmHWM")
    status = scene.status(scene.by_reader("PROPFIND", "/webdav/", body.encode()))
    assert scene.of_gateways("status", b"VmHWM") - before < 20 << 10
    assert status == 400


def test_downloads_that_are_reset_before_their_answer_return_their_share(site):
    scene = Scene(site)
    for number in range(300):
        scene.send(*scene.requests["http link"]).setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if number % 10 == 9:
            scene.open[0].recv(1)
            scene.hang_up()
    until(lambda: scene.open_videos() == 0, "the file is closed")


def test_the_sessions_of_readers_leave_descriptors_for_a_writer(site):
    site.wrapper = FEW_DESCRIPTORS
    scene = Scene(site)
    site.knarr("backup", "pause", "b1")
    site.write(ROOT + "a", "pending")
    for _ in range(CONNECTIONS // 4):
        scene.send(*scene.by_reader("POST", "/api/v1/system/wait"))
    for connection in [scene.send(*scene.requests["http link"]) for _ in range(CONNECTIONS // 4)]:
        connection.recv(1)
    scene.count_served(scene.requests["http key"], CONNECTIONS // 4)
    for _ in range(CONNECTIONS // 2 - 4):
        assert scene.status((site.url, "GET", "/health", scene.writer)) == 200
    scene.writers_work()
