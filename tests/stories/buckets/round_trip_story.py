"""`doctor`, `backup add` and `init` store awkward files in a bucket, and read them back."""

import gzip
import os

import pytest

from hosted import Hosted, Refusal
from services import Ceph, Swift
from support import MIB, content_of, has
from support.buckets import doctor_check, store
from support.encryption import configure

CHECK = "Backup store round trip"


class Altering(Hosted):
    """Stores change(key, data, labels) instead of the data."""

    def __init__(self, change):
        super().__init__()
        self.change = change

    def store(self, key, data, etag="", labels=None):
        return super().store(key, data and self.change(key, data, labels), etag, labels)


def flipped(data):
    return data[:-1] + bytes([data[-1] ^ 1])


def add(site, service, command=("backup", "add", "store")):
    """Return the exit status, and the messages about the bucket."""
    done = site.run(*command, f"s3://{service.bucket}/openviking", "--s3-endpoint", service.url,
                    "--access-key", service.key, stdin=service.secret.encode())
    return done.returncode, "\n".join(line for line in done.stderr.decode().splitlines() if "bucket" in line)


def check(site):
    found = doctor_check(site, CHECK)
    return found["status"], str(found)


def passes(site, service):
    site.configure([])
    assert add(site, service) == (0, "")
    assert service.objects("openviking/") == {}
    assert check(site)[0] == "PASS", check(site)
    configure(site, store(service))
    assert check(site)[0] == "PASS", check(site)
    assert service.objects("openviking/") == {}


def test_a_good_bucket_passes_and_keeps_no_test_file(site):
    with Hosted() as service:
        passes(site, service)
        assert service.uploads == {}


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Ceph, Swift])
def test_real_services_pass(site, kind):
    with kind() as service:
        passes(site, service)


@pytest.mark.slow
@pytest.mark.parametrize("habits", ["opaque_etags", "own_multipart_etags", "unpacks", "google unpacks no_part_copy versioned", "object_lock"])
def test_habits_that_knarr_copes_with_raise_no_alarm(site, habits):
    with Hosted(*habits.split()) as service:
        passes(site, service)


def test_the_test_is_cheap(site):
    with Hosted("versioned") as service:
        site.configure([])
        assert add(site, service) == (0, "")
        assert len(service.requests) < 80
        assert sum(int(request.headers.get("content-length", 0)) for request in service.requests) < 6 * MIB


def test_a_service_that_rewrites_pages_is_refused(site):
    def minify(key, data, labels):
        return data.replace(b"  ", b"") if labels.get("content-type") == "text/html" else data

    with Altering(minify) as service:
        code, text = add(site, service, ("init", "--dir", site.path("new"), "--config", site.path("new.conf"), "--bucket"))
        assert (code, os.path.exists(site.path("new.conf"))) == (1, False)
        has(text, "does not come back")
        site.configure([])
        before = content_of(site.conf)
        code, text = add(site, service)
        assert (code, content_of(site.conf), service.history) == (1, before, {})
        has(text, "a web page with metadata does not come back", "choose another service")
        site.configure([store(service)])
        status, text = check(site)
        assert status == "FAIL"
        has(text, "a web page with metadata does not come back", "choose another service")
        configure(site, store(service))  # the service never sees an encrypted page
        assert check(site)[0] == "PASS"


@pytest.mark.slow
@pytest.mark.parametrize("kind, change", [
    ("labelled as gzip", lambda key, data, labels: gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data),
    ("an odd name", lambda key, data, labels: flipped(data) if "日本" in key else data),
    ("(encrypted)", lambda key, data, labels: data.decode(errors="replace").encode() if key.endswith("other") else data),
    ("uploaded in parts", lambda key, data, labels: flipped(data) if len(data) > 5 * MIB else data),
    ("a copy", lambda key, data, labels: data[:5 * MIB] if key.endswith("copy") else data)])
def test_the_refusal_names_the_kind_of_file(site, kind, change):
    with Altering(change) as service:
        site.configure([])
        code, text = add(site, service)
        assert (code, service.history) == (1, {}), text
        has(text, kind, "does not come back")


@pytest.mark.parametrize("denied, words", [(("DELETE",), "cannot be removed"), (("PUT", "POST"), "cannot be stored")])
def test_keys_with_few_rights_get_a_warning_and_leave_nothing(site, denied, words):
    def refuse(request):
        if request.method in denied:
            raise Refusal(403, "AccessDenied")

    with Hosted() as service:
        service.refuse = refuse
        site.configure([])
        code, text = add(site, service)
        assert (code, service.history) == (0, {}), text
        has(text, "warning", words)


def test_doctor_removes_the_files_of_a_test_that_was_killed(site):
    with Hosted() as service:
        service.store("openviking/.knarr-doctor/1-parts", b"left", "0" * 32)
        site.configure([])
        assert add(site, service) == (0, "")
        assert (check(site)[0], service.history) == ("PASS", {})
