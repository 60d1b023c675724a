"""buckets - backups and primaries in a real S3 service."""

import base64
import contextlib
import datetime
import hashlib
import json
import os
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler

from services import Ceph
from support import MIB, Site, is_internal, same
from support.s3_endpoint import Endpoint
from support.site import item_with

NOTES = "openviking/.knarr-uploads/"
READS = [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]
XML = "<?xml version='1.0' encoding='UTF-8'?>"
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LIFECYCLE = ("<LifecycleConfiguration><Rule><ID>old</ID><Filter><Prefix>openviking/</Prefix></Filter>"
             "<Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>%d</NoncurrentDays>"
             "</NoncurrentVersionExpiration></Rule></LifecycleConfiguration>")


def store(service, name="store", prefix="openviking", **more):
    settings = {"bucket": service.bucket, "region": "us-east-1", "endpoint": service.url, "prefix": prefix,
                "access_key": service.key, "secret_key": service.secret, **more.pop("s3", {})}
    return item_with(**{"name": name, "backend": "s3", "s3": settings, **more})


def objects(service, prefix="openviking/default/resources/"):
    """Return {key below the prefix: size}."""
    return service.objects(prefix)


def stored_seqs(service):
    """Return the numbers in the names that record the highest change."""
    return [int(name.split("-")[1], 16) for name in objects(service, "openviking/.knarr-seq/")]


def notes(service):
    """Return the notes of unfinished uploads."""
    return [name for name in objects(service, NOTES) if not name.endswith("-blocks")]


def content(service, name, prefix="openviking/default/resources/"):
    status, _, body = service.ask("GET", "/%s/%s" % (service.bucket, urllib.parse.quote(prefix + name)))
    same(status, 200, name)
    return body


def not_sent_again(site, proxy, service):
    """Start the server, and assert that no part of the large file is uploaded again."""
    proxy.choose_fault = lambda method, path: None
    proxy.count()
    site.start()
    site.in_sync()
    same([request for request in proxy.count() if "partNumber" in request], [])
    same(content(service, "large") == b"x" * 23 * MIB, True)


class MetadataService(BaseHTTPRequestHandler):
    """A stand-in for Amazon's instance metadata service (IMDSv2)."""

    def do_PUT(self):
        if self.server.silence_seconds:
            self.server.silences += 1
            self.server.is_silent = True
            time.sleep(self.server.silence_seconds)
            self.server.is_silent = False
            self.close_connection = True
            return
        self.respond("token" if "X-aws-ec2-metadata-token-ttl-seconds" in self.headers else None)

    def do_GET(self):
        roles = "/latest/meta-data/iam/security-credentials/"
        if self.headers.get("X-aws-ec2-metadata-token") != "token":
            self.respond(None)
        elif self.path == roles:
            self.respond("backup-role")
        elif self.path == roles + "backup-role":
            self.server.times += 1
            until_ = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=self.server.seconds)
            key, secret, token = self.server.keys
            self.respond(json.dumps({"Code": "Success", "AccessKeyId": key, "SecretAccessKey": secret, "Token": token,
                                  "Expiration": until_.strftime("%Y-%m-%dT%H:%M:%SZ")}))
        else:
            self.respond(None)

    def respond(self, text):
        self.send_response(200 if text else 401)
        self.end_headers()
        self.wfile.write((text or "").encode())

    def log_message(self, *_):
        pass


def start_with_keys_of(machine, site, service, keys, seconds):
    """Start a server that gets its keys from the metadata service. The keys expire after `seconds`, and the server
    renews them 300 s earlier."""
    machine.keys, machine.seconds, machine.times = keys, seconds, 0
    machine.silence_seconds, machine.silences, machine.is_silent = 0, 0, False
    threading.Thread(target=machine.serve_forever, daemon=True).start()
    site.server_environment = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:%d" % machine.server_port}
    settings = store(service)
    del settings["s3"]["access_key"], settings["s3"]["secret_key"]
    site.configure([settings])
    site.start()


def with_tokens():
    """It gives out temporary_keys()."""
    return Ceph(**Ceph.TOKENS)


@contextlib.contextmanager
def bucket(site):
    os.mkdir(site.path("service"))
    with contextlib.closing(Site(site.programs, site.path("service"))) as other:
        service = Endpoint(other)
        service.ask("PUT", "/" + service.bucket)
        yield service


def error(status, code, *headers, more=""):
    return status, list(headers), (XML + "<Error><Code>%s</Code>%s</Error>" % (code, more)).encode()


def doctor_check(site, label):
    done = site.run("doctor", "--json", name="knarrd")
    return next(check for check in json.loads(done.stdout)["checks"] if check["label"] == label)


def files_of(service):
    """Return the names of all files in the bucket, except internal files."""
    names = [key for key in objects(service) if key and key[-1] != "/"]
    return [name for name in names if not is_internal(os.fsencode(os.path.basename(name)))]


def set_up(service, bucket, what, text):
    md5 = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
    status, _, body = service.ask("PUT", "/" + bucket, what + "=", text.encode(), content_md5=md5,
                                  content_type="application/xml")
    same(status, 200, body)


@contextlib.contextmanager
def primary_in_bucket(site):
    """Within the block, site.configure() puts the primary into a bucket of Ceph."""
    with Ceph() as service:
        site.primary = {"backend": "s3", "s3": store(service)["s3"]}
        site.on_primary = lambda: files_of(service)
        yield
