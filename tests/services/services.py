"""services - real S3-compatible services for tests, each in a directory and at ports of its own, on loopback.

    with Ceph() as s3:      Ceph's RADOS gateway; in memory, or with durable=True in files
    with Swift() as s3:     OpenStack Swift with its S3 middleware: an independent implementation
        s3.url, s3.key, s3.secret, s3.bucket

A service writes only inside its directory. The end of the `with` removes that directory, and ends all
processes.  Debian's packages are in cmake/packages.sh.
"""

import datetime
import hashlib
import hmac
import html
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid

TIMEOUT_SECONDS = 120
BUCKET = "knarr"


def free_ports(count):
    """Return free ports below the ephemeral range. A client that keeps dialling an unused ephemeral port finally
    connects to itself, and blocks the port."""
    ports = []
    while len(ports) < count:
        port = random.randrange(10000, 30000)
        with socket.socket() as one:
            if port not in ports and one.connect_ex(("127.0.0.1", port)) != 0:
                ports.append(port)
    return ports


def wait_for(port, seconds=TIMEOUT_SECONDS):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            socket.create_connection(("127.0.0.1", port), 1).close()
            return
        except OSError:
            time.sleep(0.05)
    raise TimeoutError("nothing listens at port %d" % port)


class Service:
    """The base of the services, with a small S3 client. `self.path` is the directory, and `self.port` serves S3."""

    key, secret, bucket = "AKCI", "SKCI", BUCKET

    address = "127.0.0.1"  # of the S3 endpoint

    def __enter__(self):
        self.path = tempfile.mkdtemp(prefix="knarr-service-")
        try:
            self.start()
            self.ask("PUT", "/" + self.bucket)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.path, ignore_errors=True)

    @property
    def url(self):
        return "http://127.0.0.1:%d" % self.port

    def environment(self):
        return dict(os.environ, KNARR_S3=self.url, KNARR_S3_KEY=self.key, KNARR_S3_SECRET=self.secret)

    def file(self, name, text=""):
        path = os.path.join(self.path, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write(text)
        return path

    def signed(self, method, path, query="", digest="UNSIGNED-PAYLOAD", **headers):
        """The headers of a request, with the signature. `digest` is the SHA-256 of the body."""
        now = datetime.datetime.now(datetime.UTC).strftime("%Y%m%dT%H%M%SZ")
        all_headers = {name.replace("_", "-"): value for name, value in headers.items()}
        all_headers.update({"host": "127.0.0.1:%d" % self.port, "x-amz-content-sha256": digest, "x-amz-date": now})
        names = ";".join(sorted(all_headers))
        canonical = "\n".join([method, path, query, *("%s:%s" % (n, all_headers[n]) for n in sorted(all_headers)), "", names, digest])
        scope = "%s/us-east-1/s3/aws4_request" % now[:8]
        text = "AWS4-HMAC-SHA256\n%s\n%s\n%s" % (now, scope, hashlib.sha256(canonical.encode()).hexdigest())
        key = ("AWS4" + self.secret).encode()
        for part in [*scope.split("/"), text]:
            key = hmac.new(key, part.encode(), hashlib.sha256).digest()
        all_headers["authorization"] = "AWS4-HMAC-SHA256 Credential=%s/%s,SignedHeaders=%s,Signature=%s" % (
            self.key, scope, names, key.hex())
        return all_headers

    def ask(self, method, path, query="", body=b"", **headers):
        """Send a signed request. Return status, headers, body."""
        all_headers = self.signed(method, path, query, hashlib.sha256(body).hexdigest(), **headers)
        request = urllib.request.Request(self.url + path + ("?" + query if query else ""), method=method, headers=all_headers,
                                         data=body if method in ("PUT", "POST") else None)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as answer:
                return answer.status, dict(answer.headers), answer.read()
        except urllib.error.HTTPError as refusal:
            return refusal.code, dict(refusal.headers), refusal.read()

    def listed(self, prefix):
        """Yield (key below the prefix, size, ETag, time) for each object, sorted by key."""
        token = None
        while True:
            query = "encoding-type=url&list-type=2&prefix=" + urllib.parse.quote(prefix, safe="")
            if token:
                query = "continuation-token=%s&%s" % (urllib.parse.quote(token, safe=""), query)
            status, _, body = self.ask("GET", "/" + self.bucket, query)
            if status != 200:
                raise RuntimeError("no list of %s: %d %s" % (prefix, status, body))
            for one in re.findall(r"<Contents>(.*?)</Contents>", body.decode(), re.S):
                key, size, tag, time_ = (html.unescape(re.search("<%s>(.*?)</%s>" % (name, name), one, re.S).group(1))
                                         for name in ("Key", "Size", "ETag", "LastModified"))
                yield urllib.parse.unquote_plus(key)[len(prefix):], int(size), tag.strip('"'), time_
            token = re.search(r"<NextContinuationToken>(.*?)</NextContinuationToken>", body.decode())
            token = token and token.group(1)
            if not token:
                return

    def objects(self, prefix):
        """{key below the prefix: size}"""
        return {key: size for key, size, _, _ in self.listed(prefix)}

    def fetch(self, prefix, directory):
        """Download the objects below the prefix. A directory without an object gets mode 0700, so that a comparison of
        modes notices the missing object."""
        for name in self.objects(prefix):
            status, headers, body = self.ask("GET", "/%s/%s" % (self.bucket, urllib.parse.quote(prefix + name)))
            if status == 404:
                continue  # removed since the listing
            if status != 200:
                raise RuntimeError("%s: %d %s" % (name, status, body))
            path = os.path.join(directory, name)
            if not os.path.isdir(os.path.dirname(path)):
                os.makedirs(os.path.dirname(path))
                os.chmod(os.path.dirname(path), 0o700)
            if not name.endswith("/"):
                with open(path, "wb") as file:
                    file.write(body)
            elif name:
                os.makedirs(path, exist_ok=True)
            modes = [int(text) for header, text in headers.items() if header.lower() == "x-amz-meta-mode"]
            os.chmod(path, (modes or [0o755 if name.endswith("/") else 0o644])[0] & 0o7777)


class Ceph(Service):
    """A monitor, an OSD and the gateway. They become daemons and write their process ids."""

    TOKENS = {"rgw_s3_auth_use_sts": "true", "rgw_sts_key": "sixteen letters."}  # for temporary_keys()

    DAEMONS = ("client.rgw", "osd.0", "mon.a")

    def __init__(self, durable=False, **gateway):
        self.store = "bluestore" if durable else "memstore"
        self.gateway = ["--%s=%s" % (name.replace("_", "-"), value) for name, value in gateway.items()]

    def run(self, *words, tries=5):
        """Run a Ceph command, with retries: a daemon may refuse right after its start.

        It runs in /, as it would under systemd, because Debian 13's Ceph looks for its plugins at a relative path."""
        for left in reversed(range(tries)):
            done = subprocess.run([words[0], "-c", self.conf, *words[1:]], cwd="/", stdin=subprocess.DEVNULL, text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_SECONDS)
            if done.returncode == 0:
                return done.stdout
            if left == 0:
                raise RuntimeError("%s: %s" % (" ".join(words), done.stdout))
            time.sleep(0.2)

    def start(self, ports=None):
        self.port, monitor = ports or free_ports(2)
        for name in ("mon", "osd", "rgw", "run", "log"):
            os.mkdir(os.path.join(self.path, name))
        quiet = "".join("debug %s = 0/0\n" % name for name in (
            "ms", "osd", "rgw", "mon", "bluestore", "bdev", "rocksdb", "objecter", "monc", "paxos", "auth"))
        fsid = str(uuid.uuid4())
        self.conf = self.file("ceph.conf", """[global]
fsid = %s
mon host = [v1:127.0.0.1:%d/0]
public addr = 127.0.0.1
public network = 127.0.0.0/8
cluster network = 127.0.0.0/8
auth cluster required = none
auth service required = none
auth client required = none
auth allow insecure global id reclaim = true
osd pool default size = 1
osd pool default min size = 1
osd pool default pg num = 1
osd pool default pgp num = 1
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
mon allow pool size one = true
mon max pg per osd = 4000
mon data avail warn = 2
mon data avail crit = 1
paxos propose interval = 0.02
paxos min wait = 0.005
run dir = %s/run
admin socket = %s/run/$name.asok
pid file = %s/run/$name.pid
log file = %s/log/$name.log
%s
[mon]
mon data = %s/mon
[osd]
osd data = %s/osd
osd objectstore = %s
memstore device bytes = 2147483648
bluestore block size = 42949672960
osd class update on start = false
osd crush update on start = false
osd class load list = *
osd class default list = *
[client.rgw]
rgw data = %s/rgw
rgw frontends = beast endpoint=%s:%d tcp_nodelay=1
rgw thread pool size = 64
rgw enable quota threads = false
rgw run sync thread = false
""" % (fsid, monitor, *[self.path] * 4, quiet, self.path, self.path, self.store, self.path, self.address, self.port))
        map_file = os.path.join(self.path, "monmap")
        subprocess.run(["monmaptool", "--create", "--fsid", fsid, "--addv", "a", "[v1:127.0.0.1:%d]" % monitor, map_file],
                       check=True, stdout=subprocess.DEVNULL)
        self.run("ceph-mon", "--mkfs", "-i", "a", "--monmap", map_file)
        self.run("ceph-mon", "-i", "a")
        osd = str(uuid.uuid4())
        self.run("ceph", "--connect-timeout", "20", "osd", "new", osd, "0")
        self.run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osd)
        self.run("ceph", "--connect-timeout", "20", "osd", "crush", "add", "osd.0", "1.0", "root=default",
                 "host=localhost")
        self.run("ceph-osd", "-i", "0")
        self.start_gateway()
        self.run("radosgw-admin", "-n", "client.rgw", "user", "create", "--uid=knarr", "--display-name=knarr",
                 "--access-key=" + self.key, "--secret=" + self.secret)

    def call_iam(self, name, **parameters):
        """Call an action of the gateway's IAM or STS, and return the response's body."""
        body = urllib.parse.urlencode({"Action": name, **parameters}, quote_via=urllib.parse.quote).encode()
        status, _, answer = self.ask("POST", "/", body=body, content_type="application/x-www-form-urlencoded")
        if status != 200:
            raise RuntimeError("%s: %d %s" % (name, status, answer))
        return answer.decode()

    def temporary_keys(self):
        """Return a temporary access key, its secret, and its session token."""
        allowed = {"Effect": "Allow", "Action": ["sts:GetSessionToken"], "Resource": ["*"]}
        self.run("radosgw-admin", "-n", "client.rgw", "caps", "add", "--uid=knarr", "--caps=user-policy=*")
        self.call_iam("PutUserPolicy", UserName="knarr", PolicyName="tokens",
                      PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [allowed]}))
        answer = self.call_iam("GetSessionToken", DurationSeconds="900")
        return [re.search("<%s>(.*?)</%s>" % (name, name), answer).group(1)
                for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]

    def start_gateway(self, **settings):
        self.run("radosgw", "-n", "client.rgw", *self.gateway,
                 *("--%s=%s" % (name.replace("_", "-"), value) for name, value in settings.items()))
        wait_for(self.port)

    def signal(self, name, number):
        with open(os.path.join(self.path, "run", name + ".pid")) as file:
            os.kill(int(file.read()), number)

    def kill(self, *names):
        """Kill these daemons, or all daemons. A graceful end would take seconds."""
        for name in names or self.DAEMONS:
            try:
                self.signal(name, signal.SIGKILL)
            except (OSError, ValueError):
                pass


class Swift(Service):
    """One process for each server, and a memcached, which its tokens need."""

    key = "ci:ci"

    def start(self):
        self.servers = []
        self.port, account, container, objects_port, cache = free_ports(5)
        os.makedirs(os.path.join(self.path, "srv/d1"))
        self.make_rings({"account": account, "container": container, "object": objects_port})
        common = "workers = 0\nuser = %s\nswift_dir = %s\nlog_level = ERROR\n" % (
            "root" if os.geteuid() == 0 else os.environ.get("USER", "nobody"), self.path)
        self.spawn("memcached", *(["-u", "root"] if os.geteuid() == 0 else []), "-l", "127.0.0.1", "-p", str(cache),
                   "-U", "0", "-m", "32")
        for name, port in (("account", account), ("container", container), ("object", objects_port)):
            self.spawn("swift-%s-server" % name, self.file(name + ".conf", """[DEFAULT]
%sbind_ip = 127.0.0.1
bind_port = %d
devices = %s/srv
mount_check = false
fallocate_reserve = 0
[pipeline:main]
pipeline = %s-server
[app:%s-server]
use = egg:swift#%s
""" % (common, port, self.path, name, name, name)))
            wait_for(port)
        filters = "catch_errors gatekeeper healthcheck cache listing_formats bulk s3api tempauth slo dlo versioned_writes symlink"
        special = {
            "cache": "use = egg:swift#memcache\nmemcache_servers = 127.0.0.1:%d\n" % cache,
            "s3api": "use = egg:swift#s3api\nlocation = us-east-1\n",
            "tempauth": "use = egg:swift#tempauth\nuser_ci_ci = %s .admin\n" % self.secret,
            "versioned_writes": "use = egg:swift#versioned_writes\nallow_object_versioning = true\n",
        }
        self.spawn("swift-proxy-server", self.file("proxy.conf", """[DEFAULT]
%sbind_ip = %s
bind_port = %d
[pipeline:main]
pipeline = %s proxy-server
[app:proxy-server]
use = egg:swift#proxy
allow_account_management = true
account_autocreate = true
%s""" % (common, self.address, self.port, filters, "".join(
            "[filter:%s]\n%s" % (name, special.get(name, "use = egg:swift#%s\n" % name)) for name in filters.split()))))
        wait_for(self.port)

    def make_rings(self, ports):
        """Build Swift's rings with Debian's interpreter, which has the package."""
        subprocess.run(["/usr/bin/python3", "-c", """
import sys
from swift.common.ring import RingBuilder
for name, port in zip(("account", "container", "object"), sys.argv[2:]):
    ring = RingBuilder(4, 1, 0)
    ring.add_dev(dict(id=0, region=1, zone=1, weight=1, ip="127.0.0.1", port=int(port),
                      replication_ip="127.0.0.1", replication_port=int(port), device="d1", meta=""))
    ring.rebalance()
    ring.get_ring().save("%s/%s.ring.gz" % (sys.argv[1], name))
""", self.path, *map(str, ports.values())], check=True)

    def spawn(self, *words):
        with open(os.path.join(self.path, "log"), "ab") as log:
            self.servers.append(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                                 start_new_session=True))

    def kill(self):
        for server in self.servers:
            try:
                os.killpg(server.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            server.wait()


SERVICES = {"ceph": Ceph, "swift": Swift}
