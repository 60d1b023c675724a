"""region - a server with the S3 API, and workers that serve its bucket "photos", each at the end of two lines.

    home = Home(site)                      the server; home.s3 is a client with a key of ov.conf
    eu = home.region("eu")                 a running region that answers reads
    app = eu.client(home.key("app"))       a client of that region
    eu.far.requests                        what the region has passed on
    eu.cut(), eu.mend()                    the outage
"""

import json
import os
import re
import signal
import socket
import subprocess
import threading
import time

from services import free_ports
from support import TIMEOUT_SECONDS, backup, s3_api, until

REQUEST_LINE = re.compile(rb"^([A-Z]+) (/\S*) HTTP/1\.1\r$", re.M)
STORY_BUCKETS = "photos", "other", "none", "moved", "papers", "data", "boto", "vault", "disk", "small"
PROBE = ("HEAD", "/minio/health/ready")


def damage(path, offset):
    """Change a byte, as a failing disk does: the file keeps its time."""
    with open(path, "r+b", buffering=0) as file:
        times = os.stat(file.fileno())
        os.pwrite(file.fileno(), bytes(byte ^ 1 for byte in os.pread(file.fileno(), 1, offset)), offset)
        os.utime(file.fileno(), ns=(times.st_atime_ns, times.st_mtime_ns))


class Line:
    """A TCP relay that a story can slow down, stall or cut. Its target is a port of this machine, or a function that connects."""

    def __init__(self, site, target_port):
        self.target_port = target_port
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=256)
        self.port = self.listener.getsockname()[1]
        self.requests = []  # (method, target) of each HTTP request, except the region's own probes
        self.bytes = 0  # in both directions
        self.sockets = set()
        self.is_cut = False
        self.loses_answers = False  # a connection ends when the server begins to answer
        self.delay_s = 0  # of each piece, and of all that waits behind it
        self.before_piece = self.before_refusal = lambda *_: None  # for a story that must act at such a moment
        self.flows = threading.Event()
        self.flows.set()
        threading.Thread(target=self.accept, daemon=True).start()
        site.closers.append(self.close)

    def accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            try:
                if self.is_cut:
                    self.before_refusal()
                    raise ConnectionError
                far = self.target_port() if callable(self.target_port) else socket.create_connection(("127.0.0.1", self.target_port))
            except OSError:
                near.close()
                continue
            for source, target in (near, far), (far, near):
                if source.family != socket.AF_UNIX:
                    source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.sockets.add(source)
                threading.Thread(target=self.carry, args=(source, target, source is near), daemon=True).start()

    def carry(self, source, target, is_outward):
        try:
            while data := source.recv(1 << 18):
                self.before_piece(data, is_outward)
                if self.delay_s:
                    time.sleep(self.delay_s)
                self.flows.wait()
                if self.loses_answers and not is_outward:
                    break
                self.bytes += len(data)
                if is_outward:
                    found = [(method.decode(), path.decode()) for method, path in REQUEST_LINE.findall(data)]
                    self.requests += [request for request in found if request != PROBE]
                target.sendall(data)
        except OSError:
            pass
        self.end(source, target)
        self.sockets.discard(source)
        source.close()

    @staticmethod
    def end(*sockets):
        for one in sockets:
            try:
                one.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def stall(self):
        """Carry nothing more, and say nothing, like a broken cable."""
        self.flows.clear()

    def cut(self):
        """End all connections, and each new one at once."""
        self.is_cut = True
        self.end(*list(self.sockets))

    def mend(self):
        self.is_cut = self.loses_answers = False
        self.delay_s = 0
        self.flows.set()

    def close(self):
        self.cut()
        self.flows.set()
        self.end(self.listener)
        self.listener.close()


class Region:
    """`link` carries the worker's messages, and `far` the requests that are passed on."""

    def __init__(self, home, name, environment=None, **settings):
        self.home, self.site, self.name = home, home.site, name
        self.link, self.far = Line(self.site, home.worker_port), Line(self.site, home.s3_port)
        self.port, = free_ports(1)
        self.url = "%s://127.0.0.1:%d" % ("https" if "tls_key_file" in settings else "http", self.port)
        self.place, self.conf = self.site.path(name), self.site.path(name + ".conf")
        self.environment = {**os.environ, **(environment or {})}
        with open(self.conf, "w") as file:
            json.dump({"server": "tcp://127.0.0.1:%d" % self.link.port, "backup": backup(name, self.place, keep_days=None),
                       "s3_api": {"listen": "127.0.0.1:%d" % self.port, "server_url": "http://127.0.0.1:%d" % self.far.port,
                                  **settings}}, file)
        self.start()

    def start(self):
        self.process = subprocess.Popen(
            [os.path.join(self.site.programs, "knarr-worker"), "--config", self.conf], cwd=self.site.directory,
            env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=self.site.log)
        self.site.clients.append(self.process)
        until(self.is_listening, "the region listens")

    def is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def stop(self, how=signal.SIGTERM):
        self.site.clients.remove(self.process)
        self.process.send_signal(how)
        status = self.process.wait(TIMEOUT_SECONDS)
        until(lambda: not self.is_listening(), "the gateway has ended")
        return status

    def client(self, key=None, **more):
        return s3_api.Client(self.url, key or self.home.app_key, **more)

    def cut(self):
        self.link.cut()
        self.far.cut()

    def mend(self):
        self.link.mend()
        self.far.mend()

    def locally(self, act):
        """Repeat a read until the region answers it by itself, and return that answer."""
        def attempt():
            before = len(self.far.requests)
            found = act()
            return len(self.far.requests) == before and [found]

        return until(attempt, "the region answers by itself")[0]

    def settle(self):
        """Wait until the region has all copies, and answers by itself."""
        self.site.in_sync()
        self.locally(lambda: self.client().do("GET", "/photos"))


class Home:
    def __init__(self, site, regions=("eu",), serve=("photos",), item=None, s3=None, top=None, others=(), knarr=None, **more):
        self.site = site
        self.worker_port, self.s3_port = free_ports(2)
        more["knarr"] = {"worker_endpoint": "tcp://127.0.0.1:%d" % self.worker_port, **(knarr or {})}
        self.settings = {"s3_api": {"listen": "127.0.0.1:%d" % self.s3_port, **(s3 or {})}, "top": top, **more}
        self.items = [{"name": name, "backend": "remote", "serve": list(serve), **(item or {})} for name in regions] + list(others)
        self.configure()
        self.s3 = s3_api.after(site, site.start)
        self.s3.do("PUT", "/photos", headers={"x-knarr-acks": "0"})
        self.app_key = self.key("app")

    def configure(self):
        s3_api.configure(self.site, items=self.items, **self.settings)

    def run(self, *words):
        return self.site.run(*words)

    def key(self, name, *words, bucket="photos"):
        done = self.run("access", "add", name, "--bucket", bucket, *words)
        assert done.returncode == 0, done.stderr
        said = dict(line.split("=") for line in done.stdout.decode().split())
        return {"access_key": said["AWS_ACCESS_KEY_ID"], "secret_key": said["AWS_SECRET_ACCESS_KEY"]}

    def region(self, name="eu", **more):
        region = Region(self, name, **more)
        region.locally(lambda: region.client().do("GET", "/photos"))
        return region


def in_front(site, settings=None, top=None, **more):
    """For KNARR_STORY_REGION: a client of a region that has the stories' buckets, with a key that this region knows.
    The region is the backup "b1", and takes over the TLS of `settings`."""
    settings = dict(settings or {})
    tls = {name: site.path(settings.pop(name)) for name in list(settings) if name.startswith("tls_")}
    home = Home(site, ["b1"], STORY_BUCKETS, {"encryption": {"enabled": False}}, settings, top, **more)
    key = home.key("clients", *(word for name in STORY_BUCKETS[1:] for word in ("--bucket", name)))
    region = home.region("b1", **tls)
    home.s3.do("DELETE", "/photos", headers={"x-knarr-acks": "all"})
    return region.client(key)
