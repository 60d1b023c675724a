"""costs - counts the requests of a backup in a bucket, for cost_story.py and bench/peers/cost.

    with Meter(service) as meter:       a proxy; meter.bill(act) returns the requests that `act` causes
        knarr = Knarr(site, meter)      a server with this bucket; each method is one thing that users do
"""

import collections
import os
import re
import shutil
import time

from proxy import Proxy
from services import Ceph
from support import same, scene, until
from support.buckets import store
from support.encryption import configure

QUIET_SECONDS = 2.2  # a backup delays no segment for longer
WRITES = ("PUT", "COPY", "POST", "LIST")  # services charge about twelve times as much as for READS
READS = ("GET", "HEAD")
SUBJECTS = {".knarr-manifest": "segment", ".knarr-place": "marker", ".knarr-seq": "marker"}  # any other subject is "file"
DENIED = 403, [], b"<Error><Code>AccessDenied</Code></Error>"
LARGE = bytes(range(256)) * 4096

Request = collections.namedtuple("Request", "kind subject path downloaded")


class Bill(list):
    """A list of requests."""

    def of(self, *kinds):
        return Bill(request for request in self if request.kind in kinds)

    def about(self, *subjects):
        return Bill(request for request in self if request.subject in subjects)

    def downloaded(self):
        return sum(request.downloaded for request in self)

    def __str__(self):
        counts = collections.Counter((request.subject, request.kind) for request in self)
        return ", ".join("%d %s %s" % (count, kind, subject) for (subject, kind), count in sorted(counts.items()))


def kind_of(method, path, headers):
    if method == "GET" and re.search(r"[?&](list-type|prefix|uploads|uploadId|versions)\b", path):
        return "LIST"
    return "COPY" if "x-amz-copy-source" in headers else method


class Meter(Proxy):
    """Records each request, and refuses to store a file with the name "denied".

    The backup's test with another name is denied, too, so that the fault looks temporary.
    """

    def __init__(self, service):
        super().__init__(service)
        self.requests = Bill()
        self.choose_fault = lambda method, path: lambda ask: self.record(method, path, ask)

    def record(self, method, path, ask):
        kind = kind_of(method, path, ask.headers)
        subject = next((subject for name, subject in SUBJECTS.items() if name in path), "file")
        status, headers, body = DENIED if method == "PUT" and path.endswith(("/denied", "/.knarr-doctor-object")) else ask()
        self.requests.append(Request(kind, subject, path, len(body) if kind == "GET" and status < 300 else 0))
        return status, headers, body

    def bill(self, act, quiet_seconds=QUIET_SECONDS):
        """Return the requests during `act`, and in the quiet time after its end."""
        self.requests = Bill()
        act()
        time.sleep(quiet_seconds)
        return Bill(self.requests)


def make_files(directory, count):
    """Create small files with different contents, ten in each subdirectory."""
    for number in range(count):
        os.makedirs("%s/d%d" % (directory, number // 10), exist_ok=True)
        with open("%s/d%d/f%d" % (directory, number // 10, number), "wb") as file:
            file.write(os.urandom(100))


def set_time(service, key, seconds):
    """Upload an object again with another modification time. Its ETag stays the same."""
    path = "/%s/%s" % (service.bucket, key)
    _, headers, body = service.ask("GET", path)
    metadata = {name.lower(): value for name, value in headers.items() if name.lower().startswith("x-amz-meta-")}
    same(service.ask("PUT", path, body=body, **{**metadata, "x-amz-meta-mtime": str(seconds)})[0], 200)


def each_second(act, count):
    began = time.monotonic()
    for number in range(count):
        time.sleep(max(0, began + number - time.monotonic()))
        act()


class Knarr:
    def __init__(self, site, meter, is_encrypted=False, item=None, **backups):
        self.site, self.meter = site, meter
        self.item = store(meter, prefix=os.path.basename(site.directory), **(item or {}))
        self.settings = {"on": is_encrypted, **backups}

    def start(self, **knarr):
        configure(self.site, self.item, knarr=knarr, **self.settings)
        self.site.start()
        self.site.in_sync()

    def stop(self):
        same(self.site.stop(), 0)

    def restart(self):
        self.stop()
        self.start()

    def load(self, directory):
        """Import the files before the server has the bucket."""
        self.site.configure([])
        self.site.start()
        self.site.knarr("put", "-r", directory, "tree")
        self.stop()

    def write(self):
        self.site.write("note", os.urandom(8).hex())

    def put_large(self):
        self.site.knarr("put", "-", "large", "--wait", stdin=LARGE)

    def rename(self):
        self.site.knarr("mv", "large", "renamed", "--wait")

    def chmod(self):
        self.site.knarr("chmod", "600", "note", "--wait")

    def remove(self):
        self.site.knarr("rm", "note", "--wait")

    def scan(self):
        """Restart with a scan that is due, and stop after that scan."""
        def scans():
            return len(re.findall(r"scan_done.* place=store ", self.site.logged()))

        self.stop()
        before = scans()
        self.start(scan_interval_s=10)
        until(lambda: scans() > before, "the scan has ended")
        self.stop()

    def restore(self, *options):
        shutil.rmtree(self.site.path("data"))
        self.site.knarr("recover", *options)

    def begin_failure(self):
        self.site.write("denied", "text")
        until(lambda: self.site.status("store")["failures"], "the bucket refuses the file")

    def await_attempts(self, count):
        until(lambda: len(self.meter.requests.of("PUT").about("file")) >= count, "further attempts")


@scene
def metered(site, **settings):
    """The story gets a server with a backup in Ceph, and the Meter that counts its requests."""
    with Ceph() as service, Meter(service) as meter:
        yield Knarr(site, meter, **settings), meter
