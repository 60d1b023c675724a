"""HTTP and S3 on the nodes of a cluster."""

import contextlib
import glob
import http.client
import json
import os
import re
import signal

from one_machine import with_gateways
from services import Service
from support import TIMEOUT_SECONDS, content_of, has, until
from support.cluster import in_cluster, with_encryption
from support.s3_api import policy

DAV = "/webdav/resources/"


class Gateway(Service):
    """A client of one node's gateway. `purpose` is "http" or "s3"."""

    key = "knarr"

    def __init__(self, rig, name, purpose):
        self.rig, self.purpose, self.secret = rig, purpose, rig.secret("client.key")
        self.host, self.port = rig.host(name), rig.port(name, purpose)
        if not hasattr(rig, "user_key"):
            rig.user_key = rig.run("access", "add", "ann").stdout.strip()
        until(self.readiness, "the gateway listens")

    def send(self, method, path, query="", body=None, has_key=True, **headers):
        if has_key:
            headers.update(self.signed(method, path, query, **headers) if self.purpose == "s3" else {"X-API-Key": self.rig.user_key})
        connection = http.client.HTTPConnection(self.host, self.port, timeout=TIMEOUT_SECONDS)
        with self.rig.net.inside("out"):
            connection.request(method, path + "?" * bool(query) + query, body, headers)
        return connection

    def expect(self, status, *request, **more):
        answer = self.send(*request, **more).getresponse()
        answer.body = answer.read()
        assert answer.status == status, "%s: %s" % (request[:3], answer.body[:400])
        return answer

    def readiness(self):
        with contextlib.suppress(ConnectionError):
            return self.send("GET", "/ready", has_key=False).getresponse().status


def gateways(rig, name):
    return Gateway(rig, name, "http"), Gateway(rig, name, "s3")


def send_reads(api, s3):
    return [api.send("GET", DAV + "file"), api.send("HEAD", DAV + "file"), api.send("PROPFIND", DAV, Depth="1"),
            *(api.send("GET", "/api/v1/" + route, "uri=viking://resources/file")
              for route in ("content/read", "content/download", "fs/stat")),
            s3.send("GET", "/ready/file"), s3.send("HEAD", "/ready/file"), s3.send("GET", "/ready"), s3.send("GET", "/"),
            api.send("GET", "/ready", has_key=False), s3.send("GET", "/ready", has_key=False),
            s3.send("GET", "/minio/health/cluster", has_key=False)]


def status_of(connection):
    with contextlib.suppress(ConnectionError):
        return connection.getresponse().status


@in_cluster(with_gateways)
def test_added_and_revoked_keys_and_policies_are_the_same_at_the_next_leader(rig):
    leader = rig.await_complete()
    kept, revoked = (rig.run("access", "add", name).stdout.strip() for name in ("kept", "revoked"))
    Gateway(rig, leader, "http").expect(201, "PUT", DAV + "file", body=b"x", has_key=False, **{"X-API-Key": revoked})
    assert rig.run("access", "revoke", "revoked").returncode == 0
    s3 = Gateway(rig, leader, "s3")
    s3.expect(200, "PUT", "/photos")
    s3.expect(204, "PUT", "/photos", "policy=", policy())
    s3.expect(200, "PUT", "/photos/a", body=b"x")
    successor = "a" if leader != "a" else "b"
    assert rig.run("cluster", "switch", successor).returncode == 0
    api = Gateway(rig, successor, "http")
    until(lambda: api.readiness() == 200, "the next leader serves")
    for status, key in (200, kept), (401, revoked):
        api.expect(status, "GET", DAV + "file", has_key=False, **{"X-API-Key": key})
    assert Gateway(rig, successor, "s3").expect(200, "GET", "/photos/a", has_key=False).body == b"x"


@in_cluster(with_gateways)
def test_only_the_leader_answers_no_standby_and_no_woken_leader(rig):
    leader = rig.await_complete()
    api, s3 = gateways(rig, leader)
    api.expect(201, "PUT", DAV + "file", body=b"old")
    s3.expect(200, "PUT", "/ready")
    s3.expect(200, "PUT", "/ready/file", body=b"old")
    has(s3.expect(200, "GET", "/ready").body.decode(), "<Key>file</Key>")
    assert set(map(status_of, send_reads(api, s3))) == {200, 207}
    other_api, other_s3 = gateways(rig, rig.others(leader)[0])
    assert list(map(status_of, send_reads(other_api, other_s3))) == [503] * 13
    assert status_of(other_s3.send("GET", "/minio/health/live", has_key=False)) == 200
    other_api.expect(503, "PUT", DAV + "file", body=b"x")
    other_s3.expect(503, "DELETE", "/ready/absent")
    has(other_s3.expect(503, "PUT", "/ready/file", body=b"x").body.decode(), "ServiceUnavailable", "is the leader")

    rig.signal(leader, signal.SIGSTOP)
    api_now = Gateway(rig, rig.write("file", b"new"), "http")
    until(lambda: 'knarr_storage_healthy{storage="%s"} 0' % leader in api_now.expect(200, "GET", "/metrics").body.decode(),
          "the metrics show the missing node")
    shown = json.loads(api_now.expect(200, "GET", "/api/v1/observer/backups").body)["result"]["backups"]
    assert [(node["kind"], node["is_healthy"]) for node in shown if node["name"] == leader] == [("standby", False)]
    waiting = send_reads(api, s3)
    rig.signal(leader, signal.SIGCONT)
    assert set(map(status_of, waiting)) - {503, None} == set(), "answers of the woken leader"


@in_cluster(with_gateways)
def test_the_next_leader_completes_an_upload_in_parts_and_undoes_half_a_copy(rig):
    def send_part(number):
        answer = s3.expect(200, "PUT", "/photos/large", "partNumber=%d&%s" % (number, upload), parts[number - 1])
        return "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>" % (number, answer.headers["ETag"])

    def leftovers(name):
        return glob.glob(rig.file(name, ".partial-*")) + glob.glob(rig.path(name, "data/viking/*/buckets/.uploads/*"))

    leader = rig.await_complete()
    api, s3 = gateways(rig, leader)
    parts = [os.urandom(5 << 20), b"end"]
    s3.expect(200, "PUT", "/photos")
    upload = "uploadId=" + re.search(r"<UploadId>(\w+)", s3.expect(200, "POST", "/photos/large", "uploads=").body.decode())[1]
    first = send_part(1)
    for number in range(300):
        os.makedirs(rig.path("tree/%d" % number))
    rig.knarr("put", "-r", "tree", "tree")
    with contextlib.closing(api.send("COPY", DAV + "tree", Destination=DAV + "copy")):
        until(lambda: len(glob.glob(rig.file(leader, ".partial-*/*"))) > 1, "the copy has begun")
        rig.stop(leader)
    leader = rig.await_complete()
    s3 = Gateway(rig, leader, "s3")
    s3.expect(200, "POST", "/photos/large", upload, "<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % (first + send_part(2)))
    assert s3.expect(200, "GET", "/photos/large").body == b"".join(parts)
    until(lambda: not leftovers(leader), "the half copy, its note and the parts are gone")
    has(rig.log(leader), "http_replayed")
    Gateway(rig, leader, "http").expect(204, "MOVE", DAV + "tree/1", Destination=DAV + "tree/2")
    assert leftovers(leader) == []
    s3.expect(204, "DELETE", "/photos/absent")
    for name in set(rig.running()) - {leader}:
        rig.stop(name)
    for _ in range(2):  # the second request finds no object, but a failover would bring the object back
        s3.expect(503, "DELETE", "/photos/large")


@in_cluster(starts=False)
def test_the_standbys_get_a_part_from_before_the_cluster(rig):
    """A single server has given the part no hash."""
    site, content = rig.start_alone("a"), os.urandom(5 << 20)
    site.knarr("mkdir", "s3://.uploads/photos_1")
    site.knarr("put", "-", "s3://.uploads/photos_1/00001", stdin=content)
    assert site.stop() == 0
    rig.configure()
    for name in "abc":
        rig.start_etcd(name)
    for name in "abc":
        rig.start_node(name)
    assert rig.await_complete() == "a"
    rig.stop("a")
    assert rig.read(rig.await_complete(), "s3://.uploads/photos_1/00001") == content


def parts_cross_once(rig, *amendments):
    def received(name):
        lines = content_of("/proc/%d/net/dev" % rig.processes["knarrd", name].pid).decode().splitlines()[2:]
        return sum(int(line.split()[1]) for line in lines if line.split()[0] != "lo:")

    leader = rig.await_complete()
    s3 = Gateway(rig, leader, "s3")
    parts, listed = {number: os.urandom(5 << 20) for number in (2, 1, 3)}, {}
    s3.expect(200, "PUT", "/photos")
    upload = "uploadId=" + re.search(r"<UploadId>(\w+)", s3.expect(200, "POST", "/photos/large", "uploads=").body.decode())[1]
    before = {name: received(name) for name in rig.others(leader)}
    for number in *parts, 3:  # the same bytes again are only a change of the part's time
        etag = s3.expect(200, "PUT", "/photos/large", "partNumber=%d&%s" % (number, upload), parts[number]).headers["ETag"]
        listed[number] = "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>" % (number, etag)
    slot_files = {name: [os.stat(path).st_ino for path in glob.glob(
        rig.path(name, "data/viking/*/buckets/.uploads/*/.knarr-parts-%d" % (5 << 20)))] for name in "abc"}
    s3.expect(200, "POST", "/photos/large", upload,
              "<CompleteMultipartUpload>%s</CompleteMultipartUpload>" % "".join(listed[number] for number in sorted(listed)))
    for name in "abc" * (not amendments):
        assert slot_files[name] == [os.stat(rig.path(name, "data/viking/default/buckets/photos/large")).st_ino], name
    s3.expect(200, "PUT", "/photos/part", body=parts[1])
    s3.expect(200, "PUT", "/photos/copy", **{"x-amz-copy-source": "photos/part"})
    for name, earlier in before.items():
        assert 20 << 20 < received(name) - earlier < 23 << 20, (name, received(name) - earlier)
    rig.stop(leader)
    s3 = Gateway(rig, rig.await_complete(), "s3")
    assert s3.expect(200, "GET", "/photos/large").body == parts[1] + parts[2] + parts[3]
    assert s3.expect(200, "GET", "/photos/copy").body == parts[1]


@in_cluster(with_gateways)
def test_a_part_crosses_each_link_once_and_a_copy_crosses_no_link(rig):
    parts_cross_once(rig)


@in_cluster(with_gateways, with_encryption)
def test_an_encrypted_part_crosses_each_link_once(rig):
    parts_cross_once(rig, with_encryption)
