#!/usr/bin/python3
"""Backups and primaries in real S3 services: Ceph's gateway and OpenStack Swift."""

import datetime
import hashlib
import json
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, HTTPServer

import paths  # noqa: F401
from encryption_story import configure, damage, key_of, put
from envelope import decrypt
from proxy import FAULTS, Proxy
from services import Ceph, Swift, free_ports
from support import SEED, backup, content_of, has, main, same, tree, until

MIB = 1 << 20
ROOT = "viking://resources/"
NOTES = "openviking/.knarr-uploads/"


def store(service, name="store", prefix="openviking", **more):
    settings = {"bucket": service.bucket, "region": "us-east-1", "endpoint": service.url, "prefix": prefix,
                "access_key": service.key, "secret_key": service.secret, **more.pop("s3", {})}
    return {"name": name, "backend": "s3", "s3": settings, **more}


def objects(service, prefix="openviking/default/resources/"):
    """Return {key below the prefix: size}."""
    return service.objects(prefix)


def notes(service):
    """Return the notes of unfinished uploads."""
    return [name for name in objects(service, NOTES) if not name.endswith("-blocks")]


def content(service, name, prefix="openviking/default/resources/"):
    status, _, body = service.ask("GET", "/%s/%s" % (service.bucket, urllib.parse.quote(prefix + name)))
    same(status, 200, name)
    return body


def hashes_path(service, name):
    """Return the path of the object with a large file's block hashes."""
    key = "openviking/default/resources/" + name
    return "/%s/%s%s-blocks" % (service.bucket, NOTES, hashlib.sha256(key.encode()).hexdigest()[:32])


def hashes(service, name):
    """Wait for the block hashes of the file's present version, and return them. No write waits for these hashes."""
    _, headers, _ = service.ask("HEAD", "/%s/openviking/default/resources/%s" % (service.bucket, name))
    tag = {key.lower(): value for key, value in headers.items()}["etag"].strip('"')
    until(lambda: tag.encode() in service.ask("GET", hashes_path(service, name))[2], "the file has block hashes")
    return service.ask("GET", hashes_path(service, name))[2]


def guide(site, service):
    """The guide's two backups: a directory and an object store."""
    site.configure([backup("local-az2", site.path("az2")), store(service, "object-store")])
    site.start()
    site.write(ROOT + "a.txt", "hello", "--wait")
    site.knarr("put", "-", ROOT + "large", "--wait", stdin=os.urandom(1) * 20 * MIB)
    same(content(service, "a.txt"), b"hello")
    same(objects(service), {"": 0, "a.txt": 5, "large": 20 * MIB})
    site.write(ROOT + "a.txt", " again", "--mode", "append")
    site.knarr("mkdir", ROOT + "d")
    site.knarr("mv", ROOT + "large", ROOT + "d/moved")
    site.in_sync()
    same(objects(service), {"": 0, "a.txt": 11, "d/": 0, "d/moved": 20 * MIB})
    site.knarr("rm", "-r", ROOT + "d")
    site.in_sync()
    same(objects(service), {"": 0, "a.txt": 11})


READS = [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]
NAMES = ["a b", "\u00fcml\u00e4ut \u4f60\u597d", "+@!&='\"<>", "!41 !zz !3f", "tab\there", "a;b,c$d:e*f(g)h[i]j{k}l|m~n`o^p",
         "x" * 200, ".hidden", "-dash", "UPPER.txt", "\x01\x1f\x7f",
         "50%"]  # "?" and "#" are in no URI; the backends' contract has them


def every_name(site, service):
    site.configure([store(service, operations=READS)])
    site.start()
    os.makedirs(site.path("source"))
    for name in NAMES:
        with open(site.path("source", name), "w") as file:
            file.write(name)
    site.knarr("put", "-r", site.path("source"), ROOT + "names")
    site.in_sync()
    site.knarr("get", "-r", ROOT + "names", site.path("got"))
    for name in NAMES:
        same(content_of(site.path("got", name)), name.encode())
    same(site.stop(), 0)
    found = objects(service, "openviking/default/resources/names/")
    same(len(found), len(NAMES) + 1)
    same("!2B!40!&='\"<>" in found, True, found)  # as OpenViking writes it


def encrypted(site, service):
    """The bucket also serves the read when the primary's copy is damaged."""
    configure(site, store(service), store(service, "plain", "plain", encryption={"enabled": False}))
    site.start()
    for name, size in (("small", 5), ("staged", 200000), ("large", 20 * MIB)):
        put(site, name, size, "x", "--wait")
        same(decrypt(key_of(site), "/default/resources/" + name, content(service, name)), b"x" * size)
        same(content(service, name, "plain/default/resources/"), b"x" * size)
        damage(site.path("data/viking/default/resources", name), 100)
        site.knarr("get", ROOT + name, site.path("got"))
        same(content_of(site.path("got")), b"x" * size)


def redirected(site, service):
    site.configure([store(service)], agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["store"]}]})
    site.start()
    put(site, "a.zip", 3 * MIB, "x")
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the file has left the primary")
    site.knarr("get", ROOT + "a.zip", site.path("got"))
    same(content_of(site.path("got")), b"x" * 3 * MIB)
    site.write(ROOT + "a.zip", "more", "--mode", "append")
    same(site.knarr("read", ROOT + "a.zip", "--offset", str(3 * MIB - 1), "--limit", "9"), "xmore")


def gone_and_back(site, service):
    site.configure([store(service, s3={"stall_ms": 1000})])
    site.start()
    site.write(ROOT + "before", "1", "--wait")
    service.kill("client.rgw")
    for i in range(50):
        site.write(ROOT + "f%d" % i, "while it was away")
    until(lambda: site.status("store")["state"] != "idle", "the backup falls behind")
    service.start_gateway(rgw_max_concurrent_requests=2)  # and refuses most with SlowDown
    site.in_sync()
    same(len(objects(service)), 52)


def frozen(site, service):
    site.configure([store(service, s3={"stall_ms": 1000})])
    site.start()
    site.write(ROOT + "a", "old", "--wait")
    service.signal("osd.0", signal.SIGSTOP)
    for i in range(20):
        site.write(ROOT + "a", "version %d" % i)
        time.sleep(0.1)
    time.sleep(2)
    service.signal("osd.0", signal.SIGCONT)
    site.write(ROOT + "a", "the newest")
    site.in_sync()
    for _ in range(20):  # and stays
        same(content(service, "a"), b"the newest")
        time.sleep(0.1)


def late(site, service):
    """The connection breaks, and the service executes the request seconds later, after a newer request."""
    with Proxy(service) as proxy:
        lost = []

        def choose_fault(method, path):
            if method != "PUT" or not path.endswith("/a") or lost:
                return None
            lost.append(path)
            return "late"
        proxy.choose_fault = choose_fault
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "old")
        until(lambda: lost, "the request was sent")
        site.write(ROOT + "a", "newest", "--wait")
        time.sleep(proxy.late_seconds + 1)
        until(lambda: content(service, "a") == b"newest", "the newest is there again")

        def delay_removal(method, path):
            if method != "DELETE" or not path.endswith("/a") or len(lost) > 1:
                return None
            lost.append(path)
            return "late"
        proxy.choose_fault = delay_removal
        site.knarr("rm", ROOT + "a", "--wait")
        site.write(ROOT + "a", "anew", "--wait")
        same(len(lost), 2)
        time.sleep(proxy.late_seconds + 1)
        until(lambda: objects(service).get("a") == 4, "the object is back")


def much_too_late(site, service):
    """knarr no longer checks the object by then, so the request's condition must fail."""
    with Proxy(service) as proxy:
        proxy.late_seconds = 8
        lost = []

        def choose_fault(method, path):
            if method != "PUT" or not path.endswith("/a") or len(lost) > 1:
                return None
            lost.append(path)
            return "late" if len(lost) == 1 else None
        proxy.choose_fault = choose_fault
        site.configure([store(proxy)])
        site.start()
        site.write(ROOT + "a", "old")
        until(lambda: lost, "the request was sent")
        site.write(ROOT + "a", "newest", "--wait")
        time.sleep(proxy.late_seconds + 1)
        same(content(service, "a"), b"newest")


def corrupt(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy, operations=READS)])
        site.start()
        site.write(ROOT + "a", "hello", "--wait")
        proxy.choose_fault = lambda method, path: "corrupt" if method == "GET" and path.endswith("/a") else None
        for _ in range(5):
            same(site.knarr("read", ROOT + "a"), "hello")
        same(proxy.failed["corrupt"] > 0, True)


def corrupt_piece(site, service):
    """Without block hashes, the check comes after the last piece. The file is then read again."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, operations=READS, s3={"part_bytes": 5 * MIB})])
        site.start()
        for name, size in (("one-part", 4 * MIB), ("parts", 12 * MIB + 1)):
            source = os.urandom(size)
            site.knarr("put", "-", ROOT + name, "--wait", stdin=source)
            if name == "parts":
                hashes(service, name)
                service.ask("DELETE", hashes_path(service, name))
            site.knarr("get", ROOT + name, site.path("got"))
            same(content_of(site.path("got")) == source, True)
            pieces = []

            def choose_fault(method, path):
                if method != "GET" or not path.endswith(name):
                    return None
                pieces.append(path)
                return "corrupt" if len(pieces) == 3 else None
            proxy.choose_fault = choose_fault
            site.knarr("get", ROOT + name, site.path("got"))
            same((content_of(site.path("got")) == source, len(pieces) >= 3), (True, True))
            proxy.choose_fault = lambda method, path: None


def corrupt_at(offset):
    """Return a fault that flips a bit at this offset of the file in a response."""
    def ask_and_corrupt(ask):
        status, headers, body = ask()
        stated = {name.lower(): value for name, value in headers}
        at = offset - int(re.match(r"bytes (\d+)-", stated.get("content-range", "bytes 0-")).group(1))
        return status, headers, body[:at] + bytes([body[at] ^ 1]) + body[at + 1:] if 0 <= at < len(body) else body
    return ask_and_corrupt


PIECES = ((0, 1000), (256 * 1024 - 10, 20), (MIB, MIB), (2 * MIB + 1, 400000), (-5, 5))


def lone_piece(site, service):
    """For a renamed file, a multipart upload, and a large single upload."""
    with Proxy(service) as proxy:
        for name, size, part in (("moved", 4 * MIB + 1, 8), ("in-parts", 12 * MIB + 1, 5), ("in-one-go", 12 * MIB, 16)):
            site.configure([], agfs={"backend": "s3", "s3": store(proxy, s3={"part_bytes": part * MIB})["s3"]})
            site.start()
            source = os.urandom(size)
            first = "before" if name == "moved" else name
            site.knarr("put", "-", ROOT + first, stdin=source)
            if name == "moved":
                site.knarr("chmod", "600", ROOT + first)
                site.knarr("mv", ROOT + first, ROOT + name)
            if name != "moved":
                hashes(service, name)
            for begin, length in PIECES:
                offset = begin % size
                piece = ("read", ROOT + name, "--offset", str(offset), "--limit", str(length))
                same(site.run(*piece).stdout == source[offset:offset + length], True, "%s from %d" % (name, offset))
                spoil = corrupt_at(offset + length // 2)
                proxy.choose_fault = lambda method, path: spoil if method == "GET" and path.endswith(name) else None
                has(site.refused(*piece), "does not match its checksum")
                proxy.choose_fault = lambda method, path: None
            same(site.stop(), 0)


def other_hashes(site, service):
    """The hashes are damaged, missing, too many, or of another version."""
    with Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy, s3={"part_bytes": 5 * MIB})["s3"]})
        site.start()
        before = b"none"
        for change in ("none", "of another version", "too many", "missing", "corrupt"):
            source = os.urandom(12 * MIB)
            site.knarr("put", "-", ROOT + "a", stdin=source)
            now = hashes(service, "a")
            others = {"of another version": before, "too many": now * 9}
            if change in others:
                same(service.ask("PUT", hashes_path(service, "a"), body=others[change])[0], 200)
            elif change == "missing":
                service.ask("DELETE", hashes_path(service, "a"))
            proxy.choose_fault = lambda method, path: "corrupt" if change == "corrupt" and path.endswith("-blocks") else None
            proxy.count()
            for offset in (5 * MIB + 1, 12 * MIB - 5):
                piece = ("read", ROOT + "a", "--offset", str(offset), "--limit", "5")
                same(site.run(*piece).stdout == source[offset:offset + 5], True, "%s from %d" % (change, offset))
            same(proxy.count()["GET " + hashes_path(service, "a")], 1)
            before = now


def no_hashes_of_stages(site, service):
    """The bucket has no prefix, so a stage's key has no slash before its name."""
    settings = store(service, prefix="", s3={"part_bytes": 5 * MIB})["s3"]
    site.configure([], agfs={"backend": "s3", "s3": settings})
    site.start()
    site.knarr("put", "-", ROOT + "a", stdin=os.urandom(12 * MIB))
    until(lambda: objects(service, "default/resources/") and objects(service, ".knarr-uploads/"), "the file has block hashes")
    same(site.stop(), 0)
    same(len([name for name in objects(service, ".knarr-uploads/") if name.endswith("-blocks")]), 1)


def half_renamed(site, service):
    """The kill comes after the copy, during the removal of the old names."""
    with Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        for name in "abc":
            site.write(ROOT + "d/" + name, name)
        proxy.choose_fault = lambda method, path: "silence" if method == "POST" and "delete" in path else None
        threading.Thread(target=site.run, args=("mv", ROOT + "d", ROOT + "e")).start()
        until(lambda: proxy.failed["silence"], "some old names are gone")
        site.stop(signal.SIGKILL)
        proxy.choose_fault = lambda method, path: None
        site.start()
        same(site.knarr("ls", "-r", ROOT).split(), ["e/", "e/a", "e/b", "e/c"])


def renamed_with_a_break(site, service):
    """The outage begins after the first old name is removed, and outlasts the retries of a request."""
    with Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy, s3={"disable_batch_delete": True})["s3"]})
        site.start()
        for name in "abc":
            site.write(ROOT + "d/" + name, name)
        away = []

        def choose_fault(method, path):
            if method == "DELETE" and "/d/" in path and not away:
                away.append(time.monotonic())
                return None
            return "refuse" if away and time.monotonic() < away[0] + 8 else None
        proxy.choose_fault = choose_fault
        site.knarr("mv", ROOT + "d", ROOT + "e")
        same(site.knarr("ls", "-r", ROOT).split(), ["e/", "e/a", "e/b", "e/c"])


def marker_and_delete_settings(site, service):
    ways = {"none": {"directory_marker_mode": "none"}, "nonempty": {"directory_marker_mode": "nonempty"},
            "singly": {"disable_batch_delete": True}}
    with Proxy(service) as proxy:
        site.configure([store(proxy, name, name, s3=way) for name, way in ways.items()])
        site.start()
        for name in ("d/a", "d/b", "e/c"):
            site.write(ROOT + name, name)
        site.knarr("mkdir", ROOT + "empty")
        site.knarr("mv", ROOT + "d", ROOT + "f")
        site.in_sync()
        files, directories = {"f/a": 3, "f/b": 3, "e/c": 3}, ("", "e/", "empty/", "f/")
        for name, marker in (("none", None), ("nonempty", 1), ("singly", 0)):
            same(objects(service, name + "/default/resources/"),
                 {**files, **({} if marker is None else dict.fromkeys(directories, marker))}, name)
        proxy.count()
        site.knarr("rm", "-r", ROOT + "f", "--wait")
        same(sum(times for request, times in proxy.count().items() if "delete" in request), 0)  # a row for each file
        for name in ways:
            same([key for key in objects(service, name + "/default/resources/") if key.startswith("f")], [], name)


def escaping_settings(site, service):
    """The endpoint has no scheme, and "use_ssl" turns TLS off."""
    plain = {"endpoint": "127.0.0.1:%d" % service.port, "use_ssl": False}
    ways = {"default": ({}, "a!2Bb"), "another": ({"normalize_encoding_chars": "b"}, "a+!62"),
            "none": ({"normalize_encoding_chars": ""}, "a+b")}
    site.configure([store(service, name, name, s3={**plain, **way}) for name, (way, _) in ways.items()])
    site.start()
    site.write(ROOT + "a+b", "x")
    site.in_sync()
    for name, (_, key) in ways.items():
        same(objects(service, name + "/default/resources/"), {"": 0, key: 1}, name)
    has(site.knarr("verify"), *("%s: 1 file, no findings" % name for name in ways))


def keys_of_the_tools(site, service):
    settings = store(service)
    del settings["s3"]["access_key"], settings["s3"]["secret_key"]
    key, secret, token = service.temporary_keys()
    with open(site.path("credentials"), "w") as file:
        file.write("[default]\naws_access_key_id = wrong\naws_secret_access_key = wrong\n[knarr]\n"
                   "aws_access_key_id = %s\naws_secret_access_key = %s\naws_session_token = %s\n" % (key, secret, token))
    for environment in ({"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_SESSION_TOKEN": token},
                        {"AWS_SHARED_CREDENTIALS_FILE": site.path("credentials"), "AWS_PROFILE": "knarr"}):
        site.server_environment = environment
        site.configure([settings])
        site.start()
        site.write(ROOT + "a", next(iter(environment)), "--wait")
        same(content(service, "a"), next(iter(environment)).encode())
        same(site.stop(), 0)


def session_token(site, service):
    """The keys come from the service's STS."""
    key, secret, token = service.temporary_keys()
    keys = {"access_key": key, "secret_key": secret, "session_token": token}
    site.configure([store(service, s3=keys)])
    site.start()
    site.write(ROOT + "a", "for a while", "--wait")
    same(content(service, "a"), b"for a while")
    same(site.stop(), 0)
    site.configure([store(service, s3={**keys, "session_token": token[::-1]})])
    site.start()
    site.write(ROOT + "a", "kept")
    until(lambda: site.status("store").get("reason"), "a reason")
    has(site.status("store")["reason"], "403 AccessDenied")
    same(content(service, "a"), b"for a while")


def wrong_settings(site, service):
    for wrong, words in (({"secret_key": "wrong"}, ("403", "SignatureDoesNotMatch")),
                         ({"bucket": "nobodys"}, ("NoSuchBucket",)),
                         ({"endpoint": "http://127.0.0.1:1"}, ("connect",))):
        site.configure([store(service, s3=wrong)])
        site.start()
        site.write(ROOT + "a", "kept")
        # At first, the status may still have the reason from the last start.
        until(lambda: all(part in site.status("store").get("reason", "") for part in words), "the reason has %s" % (words,))
        same(site.stop(), 0)
    site.configure([store(service)])
    site.start()
    site.in_sync()
    same(content(service, "a"), b"kept")


def resumed(site, service):
    """A large upload goes on after kill -9 with the parts that are there, and none is left behind."""
    size = 300 * MIB
    site.configure([store(service, s3={"part_bytes": 5 * MIB})])
    site.start()
    with open(site.path("source"), "wb") as file:
        for i in range(size // MIB):
            file.write(b"%08d" % i * (MIB // 8))
    site.knarr("put", site.path("source"), ROOT + "large")

    def parts():
        status, _, uploads = service.ask("GET", "/" + service.bucket, "uploads=")
        found = re.search(rb"<Key>(.*?)</Key>.*?<UploadId>(.*?)</UploadId>", uploads, re.S)
        if not found:
            return 0
        _, _, listed = service.ask("GET", "/%s/%s" % (service.bucket, found.group(1).decode()),
                                   "uploadId=" + urllib.parse.quote(found.group(2).decode(), safe=""))
        return listed.count(b"<PartNumber>")

    until(lambda: parts() >= 10, "ten parts are there")
    site.stop(signal.SIGKILL)
    there = parts()
    assert 10 <= there < 60, there
    site.start()
    site.in_sync()
    same(hashlib.sha256(content(service, "large")).digest(), hashlib.sha256(content_of(site.path("source"))).digest())
    same(parts(), 0)
    same(notes(service), [])


def not_sent_again(site, proxy, service):
    """Start the server, and assert that no part of the large file is uploaded again."""
    proxy.choose_fault = lambda method, path: None
    proxy.count()
    site.start()
    site.in_sync()
    same([request for request in proxy.count() if "partNumber" in request], [])
    same(content(service, "large") == b"x" * 23 * MIB, True)


def completed(site, service):
    """Only the response to the completion is lost before the kill."""
    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: "silence" if method == "POST" and "uploadId" in path else None
        site.configure([store(proxy, s3={"part_bytes": 5 * MIB})])
        site.start()
        site.knarr("put", "-", ROOT + "large", stdin=b"x" * 23 * MIB)
        until(lambda: proxy.failed["silence"], "the upload is complete")
        site.stop(signal.SIGKILL)
        not_sent_again(site, proxy, service)


def same_as(site, service, prefix="openviking/"):
    """Assert that the bucket and the primary have the same files."""
    there = objects(service, prefix)
    wanted = {os.fsdecode(path): bytes_ for path, bytes_ in tree(site.path("data/viking")).items()}
    found = {name.rstrip("/") for name in there
             if name and not name.startswith((".knarr", "backend_meta.json"))}
    same(found, set(wanted))
    for path, bytes_ in wanted.items():
        if bytes_ is not None:
            same(content(service, path, prefix) == bytes_, True, path)


def faults(site, service):
    chance = random.Random(SEED)
    with Proxy(service) as proxy:
        site.configure([store(proxy, operations=READS, s3={"stall_ms": 2000, "part_bytes": 5 * MIB}),
                        backup("b1", site.path("b1"))])
        site.start()
        proxy.choose_fault = lambda method, path: chance.choice(FAULTS) if chance.random() < 0.1 else None
        for i in range(4):
            site.knarr("put", "-", ROOT + "large/%d" % i, stdin=chance.randbytes(23 * MIB))
        site.in_sync()
        same_as(site, service)
        site.knarr("rm", "-r", ROOT + "large")
        clients = site.workload("--threads", "8")
        time.sleep(15)
        until(lambda: set(proxy.failed) == set(FAULTS), "each fault has happened")
        proxy.choose_fault = lambda method, path: None
        site.check_history(clients)
        same_as(site, service)


def encrypted_connection(site):
    """Only ca_file has the certificate, which is valid only for the bucket's virtual host. Configured headers are
    sent."""
    def run(*words):
        subprocess.run(words, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    certificate, key = site.path("cert.pem"), site.path("key.pem")
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=localhost", "-addext",
        "subjectAltName=DNS:knarr.localhost", "-keyout", key, "-out", certificate)
    port, = free_ports(1)
    with Ceph(rgw_dns_name="localhost") as service:
        service.kill("client.rgw")
        service.start_gateway(rgw_frontends="beast endpoint=127.0.0.1:%d ssl_endpoint=127.0.0.1:%d ssl_certificate=%s "
                                            "ssl_private_key=%s" % (service.port, port, certificate, key))
        settings = {"endpoint": "localhost:%d" % port, "use_path_style": False, "auto_detect_content_type": True,
                    "headers": {"x-amz-storage-class": "STANDARD", "Cache-Control": "no-store"}}
        site.configure([store(service, s3=settings)])
        site.start()
        site.write(ROOT + "a.json", "{}")
        until(lambda: site.status("store").get("reason"), "a reason")
        has(site.status("store")["reason"], "certificate")
        same(site.stop(), 0)
        site.configure([store(service, s3={**settings, "ca_file": certificate})])
        site.start()
        site.in_sync()
        _, headers, body = service.ask("GET", "/knarr/openviking/default/resources/a.json")
        same((body, headers["Content-Type"], headers["Cache-Control"]), (b"{}", "application/json", "no-store"))


def primary(site, service):
    """The journal stays local. Acknowledged changes are in the bucket, also after kill -9, and reach the backups."""
    agfs = {"backend": "s3", "s3": store(service)["s3"], "redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
    site.configure([backup("b1", site.path("b1"))], agfs=agfs)
    site.start()
    site.write(ROOT + "a", "hello")
    same(content(service, "a"), b"hello")
    put(site, "large", 20 * MIB, "x")
    put(site, "b.zip", 3, "z")
    site.knarr("mkdir", ROOT + "d")
    site.knarr("mv", ROOT + "large", ROOT + "d/large")
    site.write(ROOT + "a", " again", "--mode", "append")
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    until(lambda: "b.zip" not in objects(service), "the file has left the primary")
    same(site.knarr("ls", "-r", ROOT).split(), ["a", "b.zip", "d/", "d/large"])
    same((site.knarr("read", ROOT + "a"), site.knarr("read", ROOT + "b.zip")), ("hello again", "zzz"))
    same(tree(site.path("b1/default/resources")),
         {b"a": b"hello again", b"b.zip": b"zzz", b"d": None, b"d/large": b"x" * 20 * MIB})
    has(site.run("doctor", name="knarrd").stdout.decode(), "Primary speed", "MiB/s up", "0 unfinished",
        "Primary service", "in parts, checksums, conditional writes; its clock is 0 s ahead")


def by_two_addresses(site, service):
    """Otherwise the operator would count on two copies, and have one copy."""
    other = store(service, "other", s3={"endpoint": service.url.replace("127.0.0.1", "localhost")})
    site.configure([store(service), other])
    done = site.run("doctor", name="knarrd")
    same(done.returncode, 1)
    has(done.stdout.decode(), "'store' and 'other' use the same directory or bucket prefix")
    same(objects(service, "openviking/"), {})
    site.configure([store(service), {**other, "s3": {**other["s3"], "prefix": "elsewhere"}}])
    same(site.run("doctor", name="knarrd").returncode, 0)


def interchange(site, service):
    """The import includes a file that OpenViking redirected to _backups. An export follows."""
    state = ("_system/.multiwrite.global.json", "default/resources/.sync_log.json", "default/_system/partitions/manifest.json")
    site.configure(agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    site.write(ROOT + "a", "hello", "--wait")
    same(site.stop(), 0)
    large = os.urandom(20 << 20)
    os.makedirs(site.path("data/_backups/b1/default/resources"))
    with open(site.path("data/_backups/b1/default/resources/b"), "wb") as file:
        file.write(large)
    for key, text in {**dict.fromkeys(state, "{}"), "default/resources/a": "theirs",
                      "default/resources/.redirect.json": '{"entries":{"b":{"targets":["b1"]}}}'}.items():
        same(service.ask("PUT", "/knarr/openviking/" + key, body=text.encode())[0], 200)
    has(site.refused("openviking", "export"), "Start knarr")
    site.start()
    site.in_sync()
    same(content_of(site.path("b1/default/resources/a")), b"theirs")
    assert content_of(site.path("b1/default/resources/b")) == large
    same(site.stop(), 0)
    same([service.ask("GET", "/knarr/openviking/" + key)[0] for key in state], [404] * 3)
    site.knarr("openviking", "export")


KILLS = 12


def killed_backup(site, service):
    site.configure([store(service), backup("b1", site.path("b1"))])
    site.start()
    clients = site.workload("--threads", "6")
    for i in range(KILLS):
        time.sleep(0.3 + i % 4 * 0.2)
        site.kill_and_restart()
    site.check_history(clients)
    same_as(site, service)


def killed_primary(site, service):
    site.configure([backup("b1", site.path("b1"))], agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    clients = site.workload("--threads", "6")
    for i in range(KILLS):
        time.sleep(0.5 + i % 4 * 0.3)
        site.kill_and_restart()

    site.check_history(clients, lambda: service.fetch("openviking/", site.path("data/viking")))


VERBS = ("HEAD", "LIST", "GET", "PUT", "POST", "DELETE")
OPERATIONS = {
    "write a new file": "write @a --content x",
    "write a file that is there": "write @a --content y",
    "append to it": "write @a --content z --mode append",
    "read": "read @a",
    "stat": "stat @a",
    "ls": "ls @",
    "chmod": "chmod 600 @a",
    "mv of a file": "mv @a @b",
    "rm": "rm @b",
    "mkdir": "mkdir @d",
    "rm -r": "rm -r @d",
    "put a new file of 20 MiB, in three parts": "put large @c",
}


def is_over(asked):
    """Return true after the background requests of a large file: for its hashes, and for the removal of its stage."""
    staged = [path for path in asked if ".knarr-stage/" in path]
    return any(path.endswith("-blocks") for path in asked) and (
        not staged or any(path.startswith("DELETE") for path in staged))


def requests_of(site, service, proxy, command):
    """Run a command, and return its requests, such as "2 HEAD, PUT", or "-". Periodic requests for the lease, the
    markers and the manifest do not count, nor does the one listing of the priors in each session."""
    proxy.count()
    site.knarr(*(ROOT + word[1:] if word[0] == "@" else word for word in command.split()))
    site.in_sync()
    until(lambda: not list(service.listed("backup/.knarr-prior/")), "the replaced versions are freed")
    if "large" in command:
        until(lambda: is_over(list(proxy.asked)), "the hashes are stored, and no stage is left")
        time.sleep(0.5)
    counts = dict.fromkeys(VERBS, 0)
    for request, times in proxy.count().items():
        lists_priors = request.endswith((".knarr-prior", ".knarr-prior%2F"))
        if lists_priors or any(name in request for name in (".knarr-lease", ".knarr-place", ".knarr-manifest")):
            continue
        counts["LIST" if "list-type" in request else request.split()[0]] += times
    return ", ".join(verb if times == 1 else "%d %s" % (times, verb) for verb, times in counts.items() if times) or "-"


def requests(site, service):
    """The table is in docs/reference/performance.md, for a primary and for a backup in a bucket."""
    with open(site.path("large"), "w") as file:
        file.truncate(20 * MIB)
    with Proxy(service) as proxy:
        found = []
        for items, agfs in (([], {"backend": "s3", "s3": store(proxy)["s3"]}), ([store(proxy, prefix="backup")], {})):
            site.configure(items, agfs=agfs)
            site.start()
            for name in ("made", "seen"):  # so the directory is known
                site.write(ROOT + name, "before", "--wait")
            found.append([requests_of(site, service, proxy, command) for command in OPERATIONS.values()])
            same(site.stop(), 0)
            shutil.rmtree(site.path("data"))  # a workspace keeps its primary
    with open(os.path.join(os.path.dirname(__file__), "..", "..", "..", "docs", "reference", "performance.md")) as file:
        stated = [line.split(" | ")[:3] for line in file if line.startswith("| ")]
    same([row for row in zip(OPERATIONS, *found) if ["| " + row[0], *row[1:]] not in stated], [])


def requests_for_an_excluded_file(site, service):
    with Proxy(service) as proxy:
        site.configure([backup("rest", site.path("rest"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])],
                       agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        for name in ("made", "seen"):  # so the directory is known
            site.write(ROOT + name, "before", "--wait")
        same(requests_of(site, service, proxy, "write @a.tmp --content x"), "PUT")


def file_replaces_directory(site, service):
    site.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    for leave in (("mv", ROOT + "d", ROOT + "e"), ("rm", "-r", ROOT + "d")):
        site.knarr("mkdir", ROOT + "d")
        for name in "ab":
            site.write(ROOT + "d/" + name, "x")
        site.knarr(*leave)
        site.write(ROOT + "d", "a file")
        has(site.refused("write", ROOT + "d/c", "--content", "x"), "Not a directory")
        same(content(service, "d"), b"a file")
        site.knarr("rm", ROOT + "d")


def without_a_range(site, service):
    """A GET without a range is cheaper. After a large file, the server uses ranges for a while."""
    with Proxy(service) as proxy:
        site.configure([store(proxy, operations=READS)])
        site.start()
        put(site, "small", 5, "s", "--wait")
        put(site, "large", 3 * MIB, "x", "--wait")
        answers = []

        def watch(ask):
            answer = ask()
            answers.append(answer[0])
            return answer
        proxy.choose_fault = lambda method, path: watch if method == "GET" and path.endswith(("small", "large")) else None

        def statuses(name, size):
            answers.clear()
            site.knarr("get", ROOT + name, site.path("got"))
            same(len(content_of(site.path("got"))), size)
            return answers[:]
        same(statuses("small", 5), [200])
        found = statuses("large", 3 * MIB)
        same((found[0], set(found[1:])), (200, {206}))
        same(statuses("small", 5), [206])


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
            until_ = datetime.datetime.utcnow() + datetime.timedelta(seconds=self.server.seconds)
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


def role_of_the_machine(site, service):
    """The keys are renewed before they expire."""
    with HTTPServer(("127.0.0.1", 0), MetadataService) as machine:
        start_with_keys_of(machine, site, service, service.temporary_keys(), 301)

        def written():
            site.write(ROOT + "a", "x", "--wait")
            return machine.times
        until(lambda: written() >= 3, "the keys are renewed")
        same(len(objects(service)), 2)
        machine.shutdown()


def silent_machine(site, service):
    """No write waits for the renewal."""
    with HTTPServer(("127.0.0.1", 0), MetadataService) as machine:
        start_with_keys_of(machine, site, service, service.temporary_keys(), 301)
        site.write(ROOT + "a", "x", "--wait")
        machine.silence_seconds = 0.9

        def written_meanwhile():
            site.write(ROOT + "a", "y", "--wait")
            silence = machine.silences
            if not machine.is_silent:
                return False
            site.write(ROOT + "a", "z", "--wait")
            return machine.is_silent and machine.silences == silence
        until(written_meanwhile, "a file is written while the machine is asked")
        machine.silence_seconds, before = 0, machine.times

        def renewed():
            site.write(ROOT + "a", "new", "--wait")
            return machine.times > before
        until(renewed, "the keys are renewed")
        machine.shutdown()


def with_tokens():
    """It gives out temporary_keys()."""
    return Ceph(**Ceph.TOKENS)


def on(kind, story):
    def run_story(site):
        with kind() as service:
            story(site, service)
    return run_story


stories = [
    ("the guide's configuration with a bucket works with Ceph", on(Ceph, guide)),
    ("the guide's configuration with a bucket works with Swift", on(Swift, guide)),
    ("every file name survives a bucket", on(Ceph, every_name)),
    ("a bucket's files are encrypted, unless the backup opts out", on(Ceph, encrypted)),
    ("a bucket holds and serves redirected files", on(Ceph, redirected)),
    ("a bucket catches up after an outage, even while the service throttles", on(Ceph, gone_and_back)),
    ("requests to a frozen service do not overwrite a newer version", on(Ceph, frozen)),
    ("the newest version returns after a delayed PUT or DELETE", on(Ceph, late)),
    ("a very late PUT does not overwrite a newer version", on(Ceph, much_too_late)),
    ("a damaged response is not served", on(Ceph, corrupt)),
    ("a damaged piece of a large download is not served", on(Ceph, corrupt_piece)),
    ("a damaged range from Ceph is not served", on(Ceph, lone_piece)),
    ("a damaged range from Swift is not served", on(Swift, lone_piece)),
    ("a file with unusable block hashes can still be read", on(Ceph, other_hashes)),
    ("a stage gets no block hashes", on(Ceph, no_hashes_of_stages)),
    ("after random network faults, the bucket equals the primary", on(Ceph, faults)),
    ("the status explains wrong settings, and no change is lost", on(Ceph, wrong_settings)),
    ("directory markers and batch deletes follow the settings", on(Ceph, marker_and_delete_settings)),
    ("the escaping of object keys follows the settings", on(Ceph, escaping_settings)),
    ("keys may come from the AWS environment variables or credentials file", on(with_tokens, keys_of_the_tools)),
    ("temporary keys work with their session token", on(with_tokens, session_token)),
    ("the primary may be in a bucket", on(Ceph, primary)),
    ("each operation costs the documented requests", on(Ceph, requests)),
    ("a file that a backup excludes costs no extra request", on(Ceph, requests_for_an_excluded_file)),
    ("a cached directory is forgotten when a file replaces it", on(Ceph, file_replaces_directory)),
    ("a small file is fetched without a range", on(Ceph, without_a_range)),
    ("a bucket behind two addresses is one place", on(Ceph, by_two_addresses)),
    ("a primary in a bucket is imported from OpenViking", on(Ceph, interchange)),
    ("kill -9 loses nothing with a backup in Ceph", on(Ceph, killed_backup)),
    ("kill -9 loses nothing with a backup in Swift", on(Swift, killed_backup)),
    ("kill -9 loses nothing with the primary in a bucket", on(Ceph, killed_primary)),
    ("a start completes the interrupted rename of a directory in a bucket", on(Ceph, half_renamed)),
    ("the rename of a directory survives an outage of the service", on(Ceph, renamed_with_a_break)),
    ("TLS connections verify the service's certificate", encrypted_connection),
    ("keys may come from the machine's role", on(with_tokens, role_of_the_machine)),
    ("a role's keys stay in use while the metadata service is silent", on(with_tokens, silent_machine)),
    ("a large upload resumes from its uploaded parts", on(Ceph, resumed)),
    ("a completed upload is not sent again after a kill", on(Ceph, completed)),
]

if __name__ == "__main__":
    main(stories)
