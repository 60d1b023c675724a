"""Over TLS, the parts of an upload carry their MD5 instead of a signed SHA-256."""

import contextlib
import os
import ssl
import subprocess

from proxy import Proxy
from support import MIB
from support.buckets import content, store
from support.costs import DENIED

FILM = os.urandom(9 * MIB)  # two parts


@contextlib.contextmanager
def behind_tls(site, service):
    """Start the server with a backup whose service lies behind a proxy with TLS."""
    certificate, key = site.path("cert.pem"), site.path("key.pem")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=test", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    proxy = Proxy(service)
    proxy.server.socket = context.wrap_socket(proxy.server.socket, server_side=True)
    proxy.url = proxy.url.replace("http:", "https:")
    with proxy:
        site.configure([store(proxy, s3={"ca_file": certificate})])
        site.start()
        yield proxy


def copy_film(site, service, name, film):
    site.knarr("put", "-", name, "--wait", stdin=film)
    site.in_sync()
    assert content(service, name) == film


def is_unsigned(ask):
    return ask.headers["x-amz-content-sha256"] == "UNSIGNED-PAYLOAD"


def test_the_service_takes_unsigned_parts_and_notices_a_damaged_one(site, service):
    faults, seen = ["spoil"], []

    def note(ask):
        seen.append(is_unsigned(ask) and "content-md5" in ask.headers)
        return ask()

    with behind_tls(site, service) as proxy:
        proxy.choose_fault = lambda method, path: (faults.pop() if faults else note) if "partNumber=" in path else None
        copy_film(site, service, "a", FILM)
    assert seen == [True, True]


def test_parts_are_signed_once_a_policy_has_denied_unsigned_ones(site, service):
    denials = []

    def policy(ask):
        if not is_unsigned(ask):
            return ask()
        denials.append(ask)
        return DENIED

    with behind_tls(site, service) as proxy:
        proxy.choose_fault = lambda method, path: policy
        copy_film(site, service, "a", FILM)
        assert denials
        denials.clear()
        copy_film(site, service, "b", FILM[1:])
        assert not denials
