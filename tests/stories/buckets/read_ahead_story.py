"""Every long read from a distant bucket overlaps its requests, and fetches each byte once in a pass."""

import contextlib
import os
import shutil
import threading
import time

import pytest

from proxy import Proxy
from support import MIB, backup, content_of, until
from support.buckets import VERSIONING, set_up, store
from support.encryption import configure

plain_and_encrypted = pytest.mark.parametrize("encrypts", [False, True], ids=["plain", "encrypted"])

PIECES = 40
FILM = os.urandom(PIECES * MIB + 7)
ON_PRIMARY = "data/viking/default/resources/a.film"
ROUND_TRIP_SECONDS = 0.2


@contextlib.contextmanager
def overlapping(proxy, what, passes=1):
    """Delay the downloads of the film, and check their round trips and bytes. A request that begins alone is a round trip."""
    lock = threading.Lock()
    running = trips = received = 0

    def delay(ask):
        nonlocal running, trips, received
        with lock:
            trips += running == 0
            running += 1
        time.sleep(ROUND_TRIP_SECONDS)
        status, headers, body = ask()
        with lock:
            running -= 1
            received += len(body) if status == 206 else min(len(body), MIB)  # knarr hangs up after its first piece
        return status, headers, body

    def is_film(path):
        return path.endswith(".film") or "/.knarr-kept/" in path

    proxy.choose_fault = lambda method, path: delay if method == "GET" and is_film(path.split("?")[0]) else None
    yield
    proxy.choose_fault = lambda method, path: None
    assert trips <= passes * PIECES // 3, "%s: %d round trips" % (what, trips)
    assert len(FILM) <= received <= passes * (len(FILM) + 3 * MIB), "%s: %d bytes" % (what, received)


def put_film(site):
    site.start()
    site.knarr("put", "-", "a.film", "--wait", stdin=FILM)
    site.in_sync()


def check_film(site):
    site.knarr("get", "a.film", site.path("got"))
    assert content_of(site.path("got")) == FILM
    os.remove(site.path("got"))


@plain_and_encrypted
def test_restores_checks_and_repairs_read_ahead(site, service, encrypts):
    set_up(service, service.bucket, "versioning", VERSIONING)
    with Proxy(service) as proxy:
        configure(site, store(proxy, keep_days=7), on=encrypts)
        put_film(site)
        for words in ["drill", "--all"], ["verify", "--content"]:
            with overlapping(proxy, words[0]):
                site.knarr(*words)
        with overlapping(proxy, "repair", passes=3):  # the scan, the verification of the copy, and the transfer
            os.remove(site.path(ON_PRIMARY))
            site.knarr("verify", "--content", "--repair")
            until(lambda: os.path.exists(site.path(ON_PRIMARY)), "the primary is repaired")
        assert site.stop() == 0
        shutil.rmtree(site.path("data"))
        with overlapping(proxy, "recover"):
            site.knarr("recover", "--consistent")
        site.start()
        site.in_sync()
        check_film(site)
        before = time.strftime("%Y-%m-%d %H:%M:%S")
        time.sleep(2)
        site.knarr("rm", "a.film", "--wait")
        with overlapping(proxy, "restore --at"):
            site.knarr("restore", "--all", "--from", "store", "--at", before)
        check_film(site)


@plain_and_encrypted
def test_a_redirected_file_is_read_ahead(site, service, encrypts):
    rule = {"type": "FileExtensionPolicy", "extensions": ["film"], "target": ["store"]}
    with Proxy(service) as proxy:
        configure(site, store(proxy), on=encrypts, agfs={"redirects": [rule]})
        put_film(site)
        until(lambda: not os.path.exists(site.path(ON_PRIMARY)), "the primary has released the file")
        with overlapping(proxy, "get"):
            check_film(site)
        assert site.stop() == 0
        configure(site, store(proxy), on=encrypts)
        with overlapping(proxy, "recall"):
            site.start()
            site.knarr("config", "apply", "--wait")
            until(lambda: os.path.exists(site.path(ON_PRIMARY)), "the file is back on the primary")
        check_film(site)


@plain_and_encrypted
def test_a_primary_in_a_bucket_is_read_ahead(site, service, encrypts):
    with Proxy(service) as proxy:
        configure(site, backup("b1", site.path("b1")), on=encrypts, agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        with overlapping(proxy, "the copy to a backup"):
            put_film(site)
        with overlapping(proxy, "get"):
            check_film(site)
