"""The static programs of packaging/release use each library that was built for them."""

import os
import subprocess

import pytest

from services import free_ports
from support import MIB, Site, has
from support.gateway import ask, serve
from support.s3_api import ALL, after, configure


@pytest.fixture(autouse=True)
def heap_in_one_piece(monkeypatch):
    """Let malloc ask for the whole heap at its first call.

    Unlike Linux, qemu-user starts the heap just below other mappings, so brk() may fail at first and succeed later. A static
    program for arm64 then has an unaligned heap, and glibc aborts in sysmalloc().
    """
    monkeypatch.setenv("MALLOC_TOP_PAD_", str(256 * MIB))


def test_the_programs_load_no_library(site):
    for name in "knarr", "knarrd", "knarr-worker", "knarr-gateway":
        has(subprocess.check_output(["file", os.path.join(site.programs, name)], text=True), "static-pie linked")


def test_a_package_passes_http_and_curve_and_reaches_a_bucket_over_tls(site):
    """A second server is the bucket."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-keyout", "key", "-out", "crt"],
                   cwd=site.directory, check=True, capture_output=True)
    s3_port, port = free_ports(2)
    os.mkdir(site.path("store"))
    store = Site(site.programs, site.path("store"))
    configure(store, {"listen": "127.0.0.1:%d" % s3_port, "tls_certificate_file": site.path("crt"), "tls_key_file": site.path("key")})
    after(store, lambda: site.clients.append(store.start()))
    store.knarr("mkdir", "s3://bucket")

    site.configure()
    site.knarr("access", "keygen", site.path("keys/server"))
    bucket = {"bucket": "bucket", "region": "us-east-1", "endpoint": "https://localhost:%d" % s3_port, "ca_file": site.path("crt"),
              "access_key": ALL["access_key"], "secret_key": ALL["secret_key"]}
    serve(site, items=[{"name": "far", "backend": "s3", "s3": bucket}],
          knarr={"endpoint": "tcp://127.0.0.1:%d" % port, "curve_dir": site.path("keys")})
    site.write("viking://resources/d/a", "hello")
    package = ask(site, "POST", "/api/v1/pack/export", {"uri": "viking://resources/d"}).body
    form = b'--cut\r\nContent-Disposition: form-data; name="file"; filename="d.ovpack"\r\n\r\n%s\r\n--cut--\r\n' % package
    kept = ask(site, "POST", "/api/v1/resources/temp_upload", form, headers={"Content-Type": "multipart/form-data; boundary=cut"})
    ask(site, "POST", "/api/v1/pack/import", {"temp_file_id": kept.result()["temp_file_id"], "parent": "viking://resources/e"}).result()
    site.in_sync()
    assert store.knarr("read", "s3://bucket/default/resources/e/d/a") == "hello"
