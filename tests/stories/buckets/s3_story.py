"""Backups and primaries in real S3 services: Ceph's gateway and OpenStack Swift."""

import hashlib
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time
import urllib.parse
from http.server import HTTPServer

from proxy import FAULTS, Proxy
from services import Ceph, Swift, free_ports
from support import MIB, ROOT, SEED, backup, content_of, has, project_path, tree, until
from support.buckets import (NOTES, READS, MetadataService, content, not_sent_again, notes, objects, start_with_keys_of, store,
                             with_tokens)
from support.costs import DENIED
from support.encryption import configure, damage, key_of
from support.envelope import decrypt
from support.marks import on
from support.redirects import put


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


@on(Ceph, Swift)
def test_the_guides_configuration_with_a_bucket_works(site, service):
    """The guide's two backups: a directory and an object store."""
    site.configure([backup("local-az2", site.path("az2")), store(service, "object-store")])
    site.start()
    site.write(ROOT + "a.txt", "hello", "--wait")
    site.knarr("put", "-", ROOT + "large", "--wait", stdin=os.urandom(1) * 20 * MIB)
    assert content(service, "a.txt") == b"hello"
    assert objects(service) == {"": 0, "a.txt": 5, "large": 20 * MIB}
    site.write(ROOT + "a.txt", " again", "--mode", "append")
    site.knarr("mkdir", ROOT + "d")
    site.knarr("mv", ROOT + "large", ROOT + "d/moved")
    site.in_sync()
    assert objects(service) == {"": 0, "a.txt": 11, "d/": 0, "d/moved": 20 * MIB}
    site.knarr("rm", "-r", ROOT + "d")
    site.in_sync()
    assert objects(service) == {"": 0, "a.txt": 11}


NAMES = ["a b", "\u00fcml\u00e4ut \u4f60\u597d", "+@!&='\"<>", "!41 !zz !3f", "tab\there", "a;b,c$d:e*f(g)h[i]j{k}l|m~n`o^p",
         "x" * 200, ".hidden", "-dash", "UPPER.txt", "\x01\x1f\x7f",
         "50%"]  # "?" and "#" are in no URI; the backends' contract has them


def test_every_file_name_survives_a_bucket(site, service):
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
        assert content_of(site.path("got", name)) == name.encode()
    assert site.stop() == 0
    found = objects(service, "openviking/default/resources/names/")
    assert len(found) == len(NAMES) + 1
    assert "!2B!40!&='\"<>" in found, found  # as OpenViking writes it


def test_a_buckets_files_are_encrypted_unless_the_backup_opts_out(site, service):
    """The bucket also serves the read when the primary's copy is damaged."""
    configure(site, store(service), store(service, "plain", "plain", encryption={"enabled": False}))
    site.start()
    for name, size in (("small", 5), ("staged", 200000), ("large", 20 * MIB)):
        put(site, name, size, "x", "--wait")
        assert decrypt(key_of(site), "/default/resources/" + name, content(service, name)) == b"x" * size
        assert content(service, name, "plain/default/resources/") == b"x" * size
        damage(site.path("data/viking/default/resources", name), 100)
        site.knarr("get", ROOT + name, site.path("got"))
        assert content_of(site.path("got")) == b"x" * size


def test_a_bucket_holds_and_serves_redirected_files(site, service):
    site.configure([store(service)], agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["store"]}]})
    site.start()
    put(site, "a.zip", 3 * MIB, "x")
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the file has left the primary")
    site.knarr("get", ROOT + "a.zip", site.path("got"))
    assert content_of(site.path("got")) == b"x" * 3 * MIB
    site.write(ROOT + "a.zip", "more", "--mode", "append")
    assert site.knarr("read", ROOT + "a.zip", "--offset", str(3 * MIB - 1), "--limit", "9") == "xmore"


def test_a_bucket_catches_up_after_an_outage_even_while_the_service_throttles(site, service):
    site.configure([store(service, s3={"stall_ms": 1000})])
    site.start()
    site.write(ROOT + "before", "1", "--wait")
    service.kill("client.rgw")
    for i in range(50):
        site.write(ROOT + "f%d" % i, "while it was away")
    until(lambda: site.status("store")["state"] != "idle", "the backup falls behind")
    service.start_gateway(rgw_max_concurrent_requests=2)  # and refuses most with SlowDown
    site.in_sync()
    assert len(objects(service)) == 52


def test_requests_to_a_frozen_service_do_not_overwrite_a_newer_version(site, service):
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
        assert content(service, "a") == b"the newest"
        time.sleep(0.1)


def test_the_newest_version_returns_after_a_delayed_put_or_delete(site, service):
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
        assert len(lost) == 2
        time.sleep(proxy.late_seconds + 1)
        until(lambda: objects(service).get("a") == 4, "the object is back")


def test_a_very_late_put_does_not_overwrite_a_newer_version(site, service):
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
        assert content(service, "a") == b"newest"


def test_a_late_put_is_not_taken_for_the_object_that_it_replaces(site, service):
    """The third write has the content of the first, so the object seems to need only a new time."""
    with Proxy(service) as proxy:
        proxy.late_seconds = 3
        first, attempts = os.urandom(2 * MIB), []

        def deny_second(ask):
            return DENIED if ask.headers["Content-Length"] == str(len("second")) else ask()

        def choose_fault(method, path):
            if method != "PUT" or not path.endswith("/a"):
                return None
            attempts.append(path)
            return "late" if len(attempts) == 1 else deny_second
        site.configure([store(proxy)])
        site.start()
        site.knarr("put", "-", ROOT + "a", "--wait", stdin=first)
        proxy.choose_fault = choose_fault
        site.write(ROOT + "a", "second")
        until(lambda: attempts, "the request was sent")
        site.knarr("put", "-", ROOT + "a", "--wait", stdin=first)
        assert content(service, "a") == first


def test_a_damaged_response_is_not_served(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy, operations=READS)])
        site.start()
        site.write(ROOT + "a", "hello", "--wait")
        proxy.choose_fault = lambda method, path: "corrupt" if method == "GET" and path.endswith("/a") else None
        for _ in range(5):
            assert site.knarr("read", ROOT + "a") == "hello"
        assert proxy.failed["corrupt"] > 0


def test_a_damaged_piece_of_a_large_download_is_not_served(site, service):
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
            assert content_of(site.path("got")) == source
            pieces = []

            def choose_fault(method, path):
                if method != "GET" or not path.endswith(name):
                    return None
                pieces.append(path)
                return "corrupt" if len(pieces) == 3 else None
            proxy.choose_fault = choose_fault
            site.knarr("get", ROOT + name, site.path("got"))
            assert (content_of(site.path("got")) == source, len(pieces) >= 3) == (True, True)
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


@on(Ceph, Swift)
def test_a_damaged_range_from_a_bucket_is_not_served(site, service):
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
                assert site.run(*piece).stdout == source[offset:offset + length], "%s from %d" % (name, offset)
                spoil = corrupt_at(offset + length // 2)
                proxy.choose_fault = lambda method, path: spoil if method == "GET" and path.endswith(name) else None
                has(site.refused(*piece), "does not match its checksum")
                proxy.choose_fault = lambda method, path: None
            assert site.stop() == 0


def test_a_file_with_unusable_block_hashes_can_still_be_read(site, service):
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
                assert service.ask("PUT", hashes_path(service, "a"), body=others[change])[0] == 200
            elif change == "missing":
                service.ask("DELETE", hashes_path(service, "a"))
            proxy.choose_fault = lambda method, path: "corrupt" if change == "corrupt" and path.endswith("-blocks") else None
            proxy.count()
            for offset in (5 * MIB + 1, 12 * MIB - 5):
                piece = ("read", ROOT + "a", "--offset", str(offset), "--limit", "5")
                assert site.run(*piece).stdout == source[offset:offset + 5], "%s from %d" % (change, offset)
            assert proxy.count()["GET " + hashes_path(service, "a")] == 1
            before = now


def test_a_stage_gets_no_block_hashes(site, service):
    """The bucket has no prefix, so a stage's key has no slash before its name."""
    settings = store(service, prefix="", s3={"part_bytes": 5 * MIB})["s3"]
    site.configure([], agfs={"backend": "s3", "s3": settings})
    site.start()
    site.knarr("put", "-", ROOT + "a", stdin=os.urandom(12 * MIB))
    until(lambda: objects(service, "default/resources/") and objects(service, ".knarr-uploads/"), "the file has block hashes")
    assert site.stop() == 0
    assert len([name for name in objects(service, ".knarr-uploads/") if name.endswith("-blocks")]) == 1


def test_a_start_completes_the_interrupted_rename_of_a_directory_in_a_bucket(site, service):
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
        assert site.knarr("ls", "-r", ROOT).split() == ["e/", "e/a", "e/b", "e/c"]


def test_the_rename_of_a_directory_survives_an_outage_of_the_service(site, service):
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
        assert site.knarr("ls", "-r", ROOT).split() == ["e/", "e/a", "e/b", "e/c"]


def test_directory_markers_and_batch_deletes_follow_the_settings(site, service):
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
            assert objects(service, name + "/default/resources/") == \
                {**files, **({} if marker is None else dict.fromkeys(directories, marker))}, name
        proxy.count()
        site.knarr("rm", "-r", ROOT + "f", "--wait")
        assert sum(times for request, times in proxy.count().items() if "delete" in request) == 0  # a row for each file
        for name in ways:
            assert [key for key in objects(service, name + "/default/resources/") if key.startswith("f")] == [], name


def test_the_escaping_of_object_keys_follows_the_settings(site, service):
    """The endpoint has no scheme, and "use_ssl" turns TLS off."""
    plain = {"endpoint": "127.0.0.1:%d" % service.port, "use_ssl": False}
    ways = {"default": ({}, "a!2Bb"), "another": ({"normalize_encoding_chars": "b"}, "a+!62"),
            "none": ({"normalize_encoding_chars": ""}, "a+b")}
    site.configure([store(service, name, name, s3={**plain, **way}) for name, (way, _) in ways.items()])
    site.start()
    site.write(ROOT + "a+b", "x")
    site.in_sync()
    for name, (_, key) in ways.items():
        assert objects(service, name + "/default/resources/") == {"": 0, key: 1}, name
    has(site.knarr("verify"), *("%s: 1 file, no findings" % name for name in ways))


@on(with_tokens)
def test_keys_may_come_from_the_aws_environment_variables_or_credentials_file(site, service):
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
        assert content(service, "a") == next(iter(environment)).encode()
        assert site.stop() == 0


@on(with_tokens)
def test_temporary_keys_work_with_their_session_token(site, service):
    """The keys come from the service's STS."""
    key, secret, token = service.temporary_keys()
    keys = {"access_key": key, "secret_key": secret, "session_token": token}
    site.configure([store(service, s3=keys)])
    site.start()
    site.write(ROOT + "a", "for a while", "--wait")
    assert content(service, "a") == b"for a while"
    assert site.stop() == 0
    site.configure([store(service, s3={**keys, "session_token": token[::-1]})])
    site.start()
    site.write(ROOT + "a", "kept")
    until(lambda: site.status("store").get("reason"), "a reason")
    has(site.status("store")["reason"], "403 AccessDenied")
    assert content(service, "a") == b"for a while"


def test_the_status_explains_wrong_settings_and_no_change_is_lost(site, service):
    for wrong, words in (({"secret_key": "wrong"}, ("403", "SignatureDoesNotMatch")),
                         ({"bucket": "nobodys"}, ("NoSuchBucket",)),
                         ({"endpoint": "http://127.0.0.1:1"}, ("connect",))):
        site.configure([store(service, s3=wrong)])
        site.start()
        site.write(ROOT + "a", "kept")
        # At first, the status may still have the reason from the last start.
        until(lambda: all(part in site.status("store").get("reason", "") for part in words), "the reason has %s" % (words,))
        assert site.stop() == 0
    site.configure([store(service)])
    site.start()
    site.in_sync()
    assert content(service, "a") == b"kept"


def test_a_large_upload_resumes_from_its_uploaded_parts(site, service):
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
    assert hashlib.sha256(content(service, "large")).digest() == hashlib.sha256(content_of(site.path("source"))).digest()
    assert parts() == 0
    assert notes(service) == []


def test_a_completed_upload_is_not_sent_again_after_a_kill(site, service):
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
    assert found == set(wanted)
    for path, bytes_ in wanted.items():
        if bytes_ is not None:
            assert content(service, path, prefix) == bytes_, path


def test_after_random_network_faults_the_bucket_equals_the_primary(site, service):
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


def test_tls_connections_verify_the_services_certificate(site):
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
        assert site.stop() == 0
        site.configure([store(service, s3={**settings, "ca_file": certificate})])
        site.start()
        site.in_sync()
        _, headers, body = service.ask("GET", "/knarr/openviking/default/resources/a.json")
        assert (body, headers["Content-Type"], headers["Cache-Control"]) == (b"{}", "application/json", "no-store")


def test_the_primary_may_be_in_a_bucket(site, service):
    """The journal stays local. Acknowledged changes are in the bucket, also after kill -9, and reach the backups."""
    agfs = {"backend": "s3", "s3": store(service)["s3"], "redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
    site.configure([backup("b1", site.path("b1"))], agfs=agfs)
    site.start()
    site.write(ROOT + "a", "hello")
    assert content(service, "a") == b"hello"
    put(site, "large", 20 * MIB, "x")
    put(site, "b.zip", 3, "z")
    site.knarr("mkdir", ROOT + "d")
    site.knarr("mv", ROOT + "large", ROOT + "d/large")
    site.write(ROOT + "a", " again", "--mode", "append")
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    until(lambda: "b.zip" not in objects(service), "the file has left the primary")
    assert site.knarr("ls", "-r", ROOT).split() == ["a", "b.zip", "d/", "d/large"]
    assert (site.knarr("read", ROOT + "a"), site.knarr("read", ROOT + "b.zip")) == ("hello again", "zzz")
    assert tree(site.path("b1/default/resources")) == \
        {b"a": b"hello again", b"b.zip": b"zzz", b"d": None, b"d/large": b"x" * 20 * MIB}
    began = int(time.time())
    report = site.run("doctor", name="knarrd").stdout.decode()
    has(report, "Primary speed", "MiB/s up", "0 unfinished", "Primary service", "in parts, checksums, conditional writes; its clock is")
    # The service dates its answer in whole seconds, and the next second may begin before knarr reads it.
    assert began - int(time.time()) <= int(re.search(r"its clock is (-?\d+) s ahead", report)[1]) <= 0


def test_a_bucket_behind_two_addresses_is_one_place(site, service):
    """Otherwise the operator would count on two copies, and have one copy."""
    other = store(service, "other", s3={"endpoint": service.url.replace("127.0.0.1", "localhost")})
    site.configure([store(service), other])
    done = site.run("doctor", name="knarrd")
    assert done.returncode == 1
    has(done.stdout.decode(), "'store' and 'other' use the same directory or bucket prefix")
    assert objects(service, "openviking/") == {}
    site.configure([store(service), {**other, "s3": {**other["s3"], "prefix": "elsewhere"}}])
    assert site.run("doctor", name="knarrd").returncode == 0


def test_a_primary_in_a_bucket_is_imported_from_openviking(site, service):
    """The import includes a file that OpenViking redirected to _backups. An export follows."""
    state = ("_system/.multiwrite.global.json", "default/resources/.sync_log.json", "default/_system/partitions/manifest.json")
    site.configure(agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    site.write(ROOT + "a", "hello", "--wait")
    assert site.stop() == 0
    large = os.urandom(20 << 20)
    os.makedirs(site.path("data/_backups/b1/default/resources"))
    with open(site.path("data/_backups/b1/default/resources/b"), "wb") as file:
        file.write(large)
    for key, text in {**dict.fromkeys(state, "{}"), "default/resources/a": "theirs",
                      "default/resources/.redirect.json": '{"entries":{"b":{"targets":["b1"]}}}'}.items():
        assert service.ask("PUT", "/knarr/openviking/" + key, body=text.encode())[0] == 200
    has(site.refused("openviking", "export"), "Start knarr")
    site.start()
    site.in_sync()
    assert content_of(site.path("b1/default/resources/a")) == b"theirs"
    assert content_of(site.path("b1/default/resources/b")) == large
    assert site.stop() == 0
    assert [service.ask("GET", "/knarr/openviking/" + key)[0] for key in state] == [404] * 3
    site.knarr("openviking", "export")


KILLS = 12


@on(Ceph, Swift)
def test_kill_9_loses_nothing_with_a_backup_in_a_bucket(site, service):
    site.configure([store(service), backup("b1", site.path("b1"))])
    site.start()
    clients = site.workload("--threads", "6")
    for i in range(KILLS):
        time.sleep(0.3 + i % 4 * 0.2)
        site.kill_and_restart()
    site.check_history(clients)
    same_as(site, service)


def test_kill_9_loses_nothing_with_the_primary_in_a_bucket(site, service):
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
        if lists_priors or any(name in request for name in (".knarr-lease", ".knarr-place", ".knarr-seq", ".knarr-manifest")):
            continue
        counts["LIST" if "list-type" in request else request.split()[0]] += times
    return ", ".join(verb if times == 1 else "%d %s" % (times, verb) for verb, times in counts.items() if times) or "-"


def test_each_operation_costs_the_documented_requests(site, service):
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
            assert site.stop() == 0
            shutil.rmtree(site.path("data"))  # a workspace keeps its primary
    with open(project_path("docs/reference/performance.md")) as file:
        stated = [line.split(" | ")[:3] for line in file if line.startswith("| ")]
    assert [row for row in zip(OPERATIONS, *found) if ["| " + row[0], *row[1:]] not in stated] == []


def test_a_file_that_a_backup_excludes_costs_no_extra_request(site, service):
    with Proxy(service) as proxy:
        site.configure([backup("rest", site.path("rest"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["tmp"]}])],
                       agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        for name in ("made", "seen"):  # so the directory is known
            site.write(ROOT + name, "before", "--wait")
        assert requests_of(site, service, proxy, "write @a.tmp --content x") == "PUT"


def test_a_cached_directory_is_forgotten_when_a_file_replaces_it(site, service):
    site.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
    site.start()
    for leave in (("mv", ROOT + "d", ROOT + "e"), ("rm", "-r", ROOT + "d")):
        site.knarr("mkdir", ROOT + "d")
        for name in "ab":
            site.write(ROOT + "d/" + name, "x")
        site.knarr(*leave)
        site.write(ROOT + "d", "a file")
        has(site.refused("write", ROOT + "d/c", "--content", "x"), "Not a directory")
        assert content(service, "d") == b"a file"
        site.knarr("rm", ROOT + "d")


def test_a_small_file_is_fetched_without_a_range(site, service):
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
            assert len(content_of(site.path("got"))) == size
            return answers[:]
        assert statuses("small", 5) == [200]
        found = statuses("large", 3 * MIB)
        assert (found[0], set(found[1:])) == (200, {206})
        assert statuses("small", 5) == [206]


@on(with_tokens)
def test_keys_may_come_from_the_machines_role(site, service):
    """The keys are renewed before they expire."""
    with HTTPServer(("127.0.0.1", 0), MetadataService) as machine:
        start_with_keys_of(machine, site, service, service.temporary_keys(), 301)

        def written():
            site.write(ROOT + "a", "x", "--wait")
            return machine.times
        until(lambda: written() >= 3, "the keys are renewed")
        assert len(objects(service)) == 2
        machine.shutdown()


@on(with_tokens)
def test_a_roles_keys_stay_in_use_while_the_metadata_service_is_silent(site, service):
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
