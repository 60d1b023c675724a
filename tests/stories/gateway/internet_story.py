#!/usr/bin/python3
"""Both gateways at the internet: TLS, the log, and the little that outsiders learn."""

import base64
import hmac
import http.client
import json
import os
import re
import ssl
import subprocess
import time
import urllib.parse

import paths  # noqa: F401
import s3_api_support
from http_support import ask, found_at
from s3_api_support import ALL, Client, quote
from support import TIMEOUT_SECONDS, backup, content_of, has, main, same, until

ROOT = {"X-API-Key": "the secret root key"}
MANUAL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../docs/reference/http.md")


def serve(place, door=None, **more):
    s3 = s3_api_support.serve(place, door, server={"port": 0, "root_api_key": ROOT["X-API-Key"], **(door or {})},
                              knarr={"http": True, "ready_max_lag_s": 1}, **more)
    found_at(place)
    return s3


def certify(place, days, out="crt"):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                    "/CN=knarr", "-addext", "subjectAltName=IP:127.0.0.1", "-days", str(days), "-keyout", place.path("key"),
                    "-out", place.path(out)], check=True, capture_output=True)


def tls(place):
    def status(url, method, path, headers=None):
        trust = ssl.create_default_context(cafile=place.path("crt"))
        connection = http.client.HTTPSConnection(url[len("https://"):], timeout=TIMEOUT_SECONDS, context=trust)
        try:
            return ask(place, method, path, headers=headers, connection=connection).status
        except (ssl.SSLError, ConnectionError):  # of the old gateway
            return None

    def both_serve():
        return (status(place.url, "GET", "/"), status(s3.url, "GET", "/")) == (200, 403)

    certify(place, 3)
    s3 = serve(place, {"tls_certificate_file": "crt", "tls_key_file": "key"})
    assert both_serve()
    key = place.knarr("key", "ann", name="knarr-gateway").strip()
    same(status(place.url, "PUT", "/webdav/resources/a", {"X-API-Key": key}), 201)
    has(place.run("doctor").stdout.decode(), "HTTP TLS", "expires within two weeks")

    certify(place, 90, "next")
    has(place.refused("reload"), "not a certificate and its key")
    assert both_serve()
    os.rename(place.path("next"), place.path("crt"))
    assert not both_serve()
    place.knarr("reload")
    until(both_serve, "both gateways have the new certificate")

    conf = json.loads(content_of(place.conf))
    conf["server"]["port"] = urllib.parse.urlsplit(place.url).port
    place.write_conf(json.dumps(conf))
    has(place.run("doctor").stdout.decode(), place.url + " answers", "more days")


def send(url, source, path, headers=None, times=1):
    connection = http.client.HTTPConnection(url[len("http://"):], timeout=TIMEOUT_SECONDS, source_address=(source, 0))
    for _ in range(times):
        ask(None, "GET", path, headers=headers, connection=connection)
    connection.close()


def banned(place):
    """By the filter in the manual."""
    pattern = re.search(r"failregex = (.*)", content_of(MANUAL).decode())[1].replace("<ADDR>", r"(\S+)")
    return sorted(found[1] for line in place.said().splitlines() if (found := re.search(pattern, line)))


def refusals(place):
    s3 = serve(place)
    forged = quote('"\n warn  http_refused address=10.0.0.1 key=wrong ')
    link = Client(s3.url, {**ALL, "secret_key": "other"}).link("GET", "/photos/a")
    send(place.url, "127.0.0.7", "/webdav/" + forged, times=30)
    send(s3.url, "127.0.0.7", "/" + forged)
    send(place.url, "127.0.0.6", "/webdav/resources/a", ROOT)
    send(place.url, "127.0.0.7", "/metrics", {"Authorization": "Bearer secret guess"}, times=100)
    send(place.url, "127.0.0.8", "/health", {"X-API-Key": "secret guess"})
    send(s3.url, "127.0.0.9", link)
    until(lambda: banned(place) == ["127.0.0.7"] * 10 + ["127.0.0.8", "127.0.0.9"], "the guesses are in the log")
    has(place.said(), "address=127.0.0.6 key=right status=403", "s3_refused address=127.0.0.7 key=none")
    for i in range(1, 200):
        send(s3.url, "127.0.1.%d" % i, link)
    same((len(banned(place)), place.said().count("refusals_omitted")), (11 + 100, 1))
    assert not re.search("secret (guess|root)|_request |" + link[-64:], place.said())


def access_log(place):
    s3 = serve(place, {"access_log": True})
    s3.do("PUT", "/photos")
    link = s3.link("GET", "/photos/a")
    send(s3.url, "127.0.0.7", link, {"X-Forwarded-For": "192.0.2.1"})
    key = place.knarr("key", "ann", name="knarr-gateway").strip()
    ask(place, "POST", "/api/v1/content/write", {"uri": "viking://resources/a", "content": "x"}, headers={"X-API-Key": key})
    until(lambda: place.said().count("_request ") == 3, "each request has a line")
    has(place.said(), "s3_request address=127.0.0.7 status=404", 'user="all" method="GET" path="/photos/a"', '"192.0.2.1"',
        'user="ann" method="POST" path="/api/v1/content/write" uri="viking://resources/a"')
    assert key not in place.said() and link[-64:] not in place.said()


def links(place):
    def old_link(days):
        end = int(time.time()) + days * 86400
        signature = hmac.digest(ALL["secret_key"].encode(), b"GET\n\n\n%d\n/photos/a" % end, "sha1")
        return "/photos/a?AWSAccessKeyId=all&Expires=%d&Signature=%s" % (end, quote(base64.b64encode(signature).decode()))

    s3 = serve(place)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a")
    same([s3.send("GET", old_link(days)).status for days in (7, 8, 36500, 2 ** 63 // 86400)], [200, 403, 403, 403])


def names_of_backups(place):
    def tells(answer):
        return "vault" in str(answer.headers) + str(answer.body)

    s3 = serve(place, items=[backup("vault", place.path("b1"), operations=[{"operation": o, "priority": 1} for o in ("write", "read")])])
    s3.do("PUT", "/photos")
    for method, headers in ("PUT", {"x-knarr-acks": "all"}), ("GET", {"x-knarr-consistency": "any"}):
        assert tells(s3.do(method, "/photos/a", b"a" * (method == "PUT"), headers)), method
        answer = s3.send(method, s3.link(method, "/photos/a"), b"a" * (method == "PUT"), headers)
        same((answer.status, tells(answer)), (200, False), method)
    place.knarr("sync", "pause", "vault")
    headers = {"x-knarr-acks": "1", "x-knarr-timeout-ms": "50"}
    assert b"vault" in s3.ask("PUT", "/photos/b", b"", headers).body
    assert not tells(s3.send("PUT", s3.link("PUT", "/photos/b"), b"", headers))
    until(lambda: tells(ask(place, "GET", "/ready", headers=ROOT)), "the backup is late")
    answer = ask(place, "GET", "/ready")
    same((answer.status, tells(answer)), (503, False))


main([("both gateways speak TLS, and a reload takes only a complete new certificate", tls),
      ("refusals are in the log with their address, bounded, and without secrets or forged lines", refusals),
      ("the access log has a line for each request", access_log),
      ("a link of version 2 ends within 7 days", links),
      ("a stranger and the holder of a link learn no backup's name", names_of_backups)])
