"""A time limit ends only a wait without progress. Each story is slow for a little longer than the limits that it tries."""

import contextlib
import os
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import knarr
from proxy import Proxy
from regions import Regions
from services import free_ports
from support import MIB, ROOT, TIMEOUT_SECONDS, content_of, flaky, has, needs_root, suspended, until
from support.buckets import bucket, store
from support.damage import ask
from support.redirects import extensions, rule
from support.workers import FAR, Worker

REDIRECTS = {"redirects": [rule(extensions("zip"), "far")]}


class Relay:
    """Forwards connections to a port. With a `rate`, each of them carries so many bytes a second in each direction."""

    def __init__(self, port):
        self.target, self.rate = ("127.0.0.1", port), None
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)  # or the kernel would acknowledge all at once
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            near = self.listener.accept()[0]
            far = socket.create_connection(self.target)
            for ends in (near, far), (far, near):
                threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source, target):
        with contextlib.suppress(OSError):
            while some := source.recv(2048 if self.rate else MIB):
                target.sendall(some)
                time.sleep(len(some) / (self.rate or float("inf")))
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def slow_down(self, rate, seconds):
        self.rate = rate
        threading.Timer(seconds, setattr, (self, "rate", None)).start()


def at_once(*calls):
    with ThreadPoolExecutor(len(calls)) as pool:
        for future in [pool.submit(call) for call in calls]:
            future.result()


def put_redirected(site, size):
    content = os.urandom(size)
    site.knarr("put", "-", "a.zip", stdin=content)
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the file has left the primary")
    return content


def gets(site, path, content, *more):
    assert site.run("get", path, "-", *more).stdout == content


def reads_copy(site, name):
    assert ask(site, "READ_COPY", "/default/resources/" + name, "far", 0, MIB, 0)[0][0] == "CONTENT"


def test_a_redirected_file_comes_from_a_slow_disk(site):
    """All of it is verified before its first byte leaves."""
    site.configure([flaky("far", site.path("far"), site.steer("control", ""))], agfs=REDIRECTS)
    site.start()
    content = put_redirected(site, 7 * MIB)
    site.steer("control", "read slow 2000")
    threading.Timer(13, site.steer, ("control", "")).start()
    gets(site, "a.zip", content)


def test_reads_of_a_named_backup_wait_for_their_turn_at_a_slow_disk(site):
    site.configure([flaky("far", site.path("far"), site.steer("control", ""))])
    site.start()
    site.write("a", "1", "--wait")
    site.steer("control", "read slow 3000 path=resources/a")
    at_once(*[lambda: reads_copy(site, "a")] * 12)


def test_a_slow_bucket_is_read_and_verified(site):
    """A piece takes 35 s."""
    with bucket(site) as service:
        relay = Relay(service.port)
        site.configure([store(service, "far", s3={"endpoint": "http://" + relay.address})], agfs=REDIRECTS)
        site.start()
        site.knarr("put", "-", "b", "--wait", stdin=os.urandom(MIB))
        content = put_redirected(site, MIB)
        site.in_sync()
        relay.slow_down(20000, 35)
        at_once(lambda: gets(site, "a.zip", content), lambda: reads_copy(site, "b"), lambda: site.knarr("verify", "--content"),
                lambda: site.knarr("drill", "--all"))


def test_only_one_of_two_slow_buckets_sends_a_redirected_file(site):
    with bucket(site) as service, Proxy(service) as proxy:
        relay = Relay(proxy.server.server_port)
        site.configure([store(service, name, name, s3={"endpoint": "http://" + relay.address}) for name in ("one", "two")],
                       agfs={"redirects": [rule(extensions("zip"), "one", "two")]})
        site.start()
        content = put_redirected(site, MIB)
        site.in_sync()
        proxy.count()
        relay.rate = MIB / 7
        gets(site, "a.zip", content)
        assert len({request.split("/")[2] for request in proxy.count() if "/.knarr-kept/" in request}) == 1


def test_a_read_from_a_bucket_that_hangs_fails_long_before_the_request_does(site):
    with bucket(site) as service:
        relay = Relay(service.port)
        site.configure([store(service, "far", s3={"endpoint": "http://" + relay.address, "stall_ms": 3600000})], agfs=REDIRECTS)
        site.start()
        put_redirected(site, MIB)
        relay.rate = 1  # it sleeps for minutes after the request
        has(site.refused("get", "a.zip", "-"), "does not answer")


def test_a_worker_stays_connected_while_a_message_trickles_in(site):
    port, = free_ports(1)
    site.configure([FAR], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % port})
    site.start()
    relay = Relay(port)
    Worker(site, "tcp://" + relay.address)
    site.knarr("put", "-", "a", "--wait", stdin=os.urandom(MIB))
    relay.slow_down(4000, 8)
    at_once(lambda: site.knarr("put", "-", "b", "--wait", stdin=os.urandom(MIB)), lambda: reads_copy(site, "a"))
    assert "_lost" not in site.logged()


def test_a_worker_connects_over_long_round_trips_and_may_then_be_silent_for_longer(site):
    needs_root()
    with Regions("home", "far", programs=site.programs) as net:
        site.configure([FAR], knarr={"worker_endpoint": "tcp://[::]:1935", "worker_curve_dir": site.path("keys")})
        site.knarr("access", "keygen", site.path("far-key"))
        site.knarr("backup", "allow", "far", site.path("far-key"))
        net.link("home", "far", delay_ms=550)
        with net.inside("home"):
            site.start()
        with net.inside("far"):
            worker = Worker(site, "tcp://%s:1935" % net.address("home"), key=site.path("far-key"),
                            server_key=site.path("keys/server"))
        until(lambda: " admitted " in site.logged(), "the worker is admitted")
        net.link("home", "far", delay_ms=1500)
        site.write("a", "1", "--wait")
        logged = site.logged()
        with suspended([worker.process]):
            time.sleep(6)
        site.write("b", "1", "--wait")
        assert "_lost" not in site.logged()[len(logged):]


def test_clients_upload_and_download_over_a_line_where_a_piece_takes_over_a_minute(site):
    port, = free_ports(1)
    site.configure(knarr={"endpoint": "tcp://127.0.0.1:%d" % port})
    site.start()
    relay, content = Relay(port), os.urandom(3 * MIB)
    endpoint = "tcp://" + relay.address
    site.knarr("put", "-", "a", stdin=content)

    def python_gets():
        with knarr.Client(endpoint, timeout=10) as client, client.open(ROOT + "a", "rb") as file:
            assert file.read() == content

    def python_puts():
        """Its WRITE has no content, so the server waits for the first DATA."""
        with knarr.Client(endpoint, timeout=10) as client, client.open(ROOT + "c", "wb") as file:
            file.write(content)

    relay.slow_down(10000, 72)
    at_once(lambda: gets(site, "a", content, "--endpoint", endpoint),
            lambda: site.knarr("put", "-", "b", "--endpoint", endpoint, stdin=content),
            python_gets, python_puts)


def test_a_slow_python_writer_sends_what_it_has(site):
    site.configure()
    site.start()
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + "a", "wb") as file:
        file.write(bytes(MIB + 1))
        with mock.patch("time.monotonic", return_value=time.monotonic() + 30):
            file.write(b"x")
        assert file.sent == MIB + 2
    assert content_of(site.path("data/viking/default/resources/a")) == bytes(MIB + 1) + b"x"


def test_accept_waits_for_a_disk_that_spins_up(site):
    site.configure([flaky("far", site.path("far"), site.steer("control", ""))])
    site.start()
    site.write("a", "1", "--wait")
    site.steer("control", "open slow 1500")
    site.knarr("backup", "accept", "far")
