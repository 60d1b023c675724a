"""A backup in a bucket trusts its index and the ETags of its uploads, but no foreign or damaged object."""

import os
import shutil

from proxy import Proxy
from services import Ceph, Swift
from support import MIB, has, until
from support.buckets import content, objects, store
from support.encryption import configure, key_of
from support.envelope import decrypt
from support.marks import on

FILES = {"small": os.urandom(100), "staged": os.urandom(MIB), "in-parts": os.urandom(11 * MIB)}
PARTS = {"part_bytes": 5 * MIB}


def put_files(site, directory="d"):
    for name, data in FILES.items():
        site.knarr("put", "-", "%s/%s" % (directory, name), "--wait", stdin=data)


def check_files(service, directory="d"):
    for name, data in FILES.items():
        assert content(service, "%s/%s" % (directory, name)) == data, name


def put_foreign(service, name, data):
    assert service.ask("PUT", "/%s/openviking/default/resources/%s" % (service.bucket, name), body=data)[0] == 200


def set_aside(service):
    """Return the contents of all objects that are set aside, sorted. A newer object stays in its directory."""
    keys = [key for key, size in objects(service, "openviking/").items()
            if (".knarr-aside" in key or ".aside-" in key) and size > 0]
    return sorted(content(service, key, "openviking/") for key in keys)


def downloads(proxy):
    """Return the GETs of the files since the last call."""
    return [request for request in proxy.count() if request.startswith("GET") and request.split("/")[-1] in FILES]


@on(Ceph, Swift)
def test_a_new_time_mode_or_name_and_a_comparison_download_no_file_from_a_bucket(site, service):
    with Proxy(service) as proxy:
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        put_files(site)
        put_files(site)  # only a new time
        site.knarr("chmod", "600", "d/in-parts", "--wait")
        for old, new in ("d", "e"), ("e", "f"):
            site.knarr("mv", old, new)
            site.in_sync()
        assert site.stop() == 0
        assert downloads(proxy) == []
        shutil.rmtree(site.path("data"))
        site.knarr("recover")
        assert downloads(proxy)
        site.start()
        site.in_sync()
        assert downloads(proxy) == [], "the comparison after a recovery"
        check_files(service, "f")


def test_a_new_key_downloads_no_file(site, service):
    """Only headers come back, which show the key of each file."""
    def measure(ask):
        response = ask()
        sizes.append(len(response[2]))
        return response

    sizes = []
    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: measure if method == "GET" and path.split("/")[-1] in FILES else None
        item = store(proxy, s3=PARTS)
        site.configure([item])
        site.start()
        put_files(site)
        for step in "init", "rotate":
            site.in_sync()  # a stop does not wait for the last segment
            assert site.stop() == 0
            configure(site, item, knarr={"legacy_plaintext": "allow"})
            site.knarr("key", step)
            site.start()
            site.knarr("config", "apply", "--wait")
            assert sum(sizes) < 4096, (step, sizes)
            for name, data in FILES.items():
                assert decrypt(key_of(site), "/default/resources/d/" + name, content(service, "d/" + name)) == data
        assert set_aside(service) == []


def test_a_rename_copies_no_object_that_another_program_has_replaced(site, service):
    site.configure([store(service, s3=PARTS)])
    site.start()
    put_files(site)
    for name, data in FILES.items():
        put_foreign(service, "d/" + name, bytes(len(data)))
    site.knarr("mv", "d", "e")
    site.in_sync()
    check_files(service, "e")


def test_a_rename_copies_no_object_that_the_service_has_not_verified(site, service):
    """The service ignores the checksum, stores other bytes, and reports their ETag."""
    def damage(ask):
        ask()
        status, headers, body = service.ask("PUT", key, body=bytes(MIB))
        return status, list(headers.items()), body

    key = "/%s/openviking/default/resources/d/staged" % service.bucket
    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: damage if (method, path) == ("PUT", key) else None
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        put_files(site)
        site.knarr("mv", "d", "e")
        site.in_sync()
        check_files(service, "e")


def test_a_new_file_or_directory_destroys_no_foreign_object(site, service):
    site.configure([store(service, s3=PARTS)])
    site.start()
    site.write("first", "1", "--wait")
    for name in FILES:
        put_foreign(service, "d/" + name, name.encode())
    put_foreign(service, "tree/photo", b"a photo")
    put_foreign(service, "file", b"a file")
    put_files(site)
    site.write("tree", "a file now", "--wait")
    site.write("file/below", "in a directory", "--wait")
    check_files(service)
    assert set_aside(service) == sorted(name.encode() for name in FILES)
    put_foreign(service, "renamed", b"in the way of a COPY")
    site.knarr("mv", "d/staged", "renamed", "--wait")
    assert b"in the way of a COPY" in set_aside(service)
    has(site.knarr("verify", "--repair", code=1), "blocked")
    assert content(service, "file") == b"a file"
    assert content(service, "tree/photo") == b"a photo"
    assert content(service, "tree") == b"a file now"
    assert content(service, "file/below") == b"in a directory"


def test_a_refused_copy_becomes_an_upload(site, service):
    def refuse_copy(ask):
        return (status, [], b"<Error><Code>%s</Code></Error>" % code) if "x-amz-copy-source" in ask.headers else ask()

    with Proxy(service) as proxy:
        proxy.choose_fault = lambda method, path: refuse_copy
        site.configure([store(proxy, s3=PARTS)])
        site.start()
        for status, code in (501, b"NotImplemented"), (403, b"AccessDenied"):
            put_files(site)
            site.knarr("chmod", "600", "d/staged", "--wait")
            site.knarr("mv", "d", str(status))
            site.in_sync()
            check_files(service, str(status))
            assert objects(service, "openviking/default/resources/d/") == {}


def scheduled_scan(site, proxy, item):
    """Restart with encryption, and return the requests for files up to the end of a scheduled scan."""
    def scans():
        return site.logged().count("scan_done place=store")

    assert site.stop() == 0
    configure(site, item, knarr={"scan_interval_s": 1})
    proxy.count()
    site.start()
    before = scans()
    until(lambda: scans() > before + 1, "two scans have ended")
    return [request for request in proxy.count().elements() if "/d/" in request]


def test_a_scan_asks_ceph_for_no_single_object_except_once_after_a_new_key(site, service):
    for number in range(40):
        os.makedirs(site.path("source", "%d+" % number))
        with open(site.path("source", "%d+" % number, "f"), "w") as file:
            file.write(str(number))
    with Proxy(service) as proxy:
        item = store(proxy, s3=PARTS)
        configure(site, item)
        site.knarr("key", "init")
        site.start()
        site.knarr("put", "-r", site.path("source"), "old")
        put_files(site, "old")
        site.knarr("mv", "old", "d")
        site.in_sync()
        assert scheduled_scan(site, proxy, item) == []
        site.knarr("key", "rotate", "--key-only")
        assert len(scheduled_scan(site, proxy, item)) == 43, "each header once"
        assert site.stop() == 0
        configure(site, item)
        site.start()
        site.knarr("drill")
        proxy.count()
        has(site.knarr("verify"), "store: 43 files, no findings")
        requests = proxy.count()
        assert sum(requests.values()) <= 12, requests
        assert site.stop() == 0
        shutil.rmtree(site.path("data"))
        put_foreign(service, "d/9/unlisted", b"1")
        has(site.run("recover").stdout.decode(), "d/9/unlisted")
        others = [request for request in proxy.count().elements() if "/openviking/" not in request]
        assert len(others) <= 20, others


def replace_with_same_metadata(service, key, data):
    path = "/%s/openviking/%s" % (service.bucket, key)
    headers = {name.lower(): value for name, value in service.ask("HEAD", path)[1].items()}
    kept = {name: headers[name] for name in ("x-amz-meta-mtime", "x-amz-meta-mode")}
    assert service.ask("PUT", path, body=data, **kept)[0] == 200


@on(Ceph, Swift)
def test_a_scan_of_a_bucket_finds_missing_extra_replaced_and_truncated_objects(site, service):
    site.configure([store(service, s3=PARTS)])
    site.start()
    put_files(site)
    site.write("d/gone", "1", "--wait")
    service.ask("DELETE", "/%s/openviking/default/resources/d/gone" % service.bucket)
    put_foreign(service, "d-x/extra", b"2")
    for name, data in ("small", FILES["small"][:50]), ("staged", bytes(MIB)), ("in-parts", FILES["in-parts"]):
        replace_with_same_metadata(service, "default/resources/d/" + name, data)
    lines = [line.split() for line in site.knarr("verify", code=1).splitlines() if "viking://" in line]
    assert {words[-1].split("/")[-1]: words[0] for words in lines} == \
        {"gone": "missing", "extra": "unknown", "small": "damaged", "staged": "different", "in-parts": "different"}
    service.ask("DELETE", "/%s/openviking/default/resources/d-x/extra" % service.bucket)
    site.knarr("verify", "--repair")
    site.knarr("verify")
    check_files(service)
