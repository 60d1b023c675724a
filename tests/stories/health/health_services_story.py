#!/usr/bin/python3
"""The verdict about the programs that a server runs: the two gateways and the notifier."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess

import paths  # noqa: F401
import s3_api_support
from health_support import codes, ends_ok, expect, follow
from http_support import ask, await_gateway, gateway_of, serve
from internet_story import certify
from receiver import Receiver
from services import free_ports
from support import main, same, until

TLS = {"tls_certificate_file": "crt", "tls_key_file": "key"}


def is_refused(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) != 0


def taken_port(site):
    port, = free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        s3_api_support.configure(site, {"listen": "127.0.0.1:%d" % port}, knarr={"http": True}, server={"port": 0})
        site.start()
        expect(site, "api_down", "S3 API", "port %d: Address already in use" % port)
        until(lambda: ask(await_gateway(site), "GET", "/ready").status == 503, "the server is not ready")
    ends_ok(site)
    until(lambda: ask(site, "GET", "/ready").status == 200, "the server is ready")


def default_port(site):
    """Nobody has asked for HTTP. If the story cannot take the port, another program has it."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):
            stack.enter_context(socket.create_server(("127.0.0.1", 1933)))
        site.write_conf('{"storage": {"workspace": "%s"}}' % site.path("data"))
        site.start()
        until(lambda: "http_off" in site.logged(), "HTTP is off")
        site.knarr("config", "set", "knarr.http", "true")
        expect(site, "api_down", "HTTP API", "Address already in use")
        site.knarr("config", "unset", "knarr.http")
        same(codes(site), ["no_backup"])


def certificates(site):
    port, = free_ports(1)
    certify(site, 3)
    os.rename(site.path("key"), site.path("right"))
    certify(site, 3, "other")
    site.configure(knarr={"http": True}, server={"port": port, **TLS})
    site.start()
    expect(site, "api_down", "HTTP API", "not a certificate and its key")
    assert is_refused(port)
    os.rename(site.path("right"), site.path("key"))
    ends_ok(site, "certificate_expires")
    remedy = expect(site, "certificate_expires", "TLS certificate", "crt has less than 3 days left")
    certify(site, 90)
    follow(site, remedy, "knarr config reload")
    same(codes(site), [])


def expired(site):
    certify(site, 90, "next")
    subprocess.run(["openssl", "x509", "-in", site.path("next"), "-key", site.path("key"), "-days", "0", "-out", site.path("crt")],
                   check=True, capture_output=True)
    s3_api_support.serve(site, TLS)
    expect(site, "api_down", "S3 API", "crt has expired")
    s3_api_support.after(site, lambda: os.rename(site.path("next"), site.path("crt")))
    ends_ok(site)


def missing_secret(site):
    s3_api_support.serve(site, {"keys": [{"access_key": "app", "secret_key_file": "secret", "buckets": ["*"]}]})
    expect(site, "api_down", "S3 API", "the secret of 'app'")
    s3_api_support.after(site, lambda: site.steer("secret", "9f2c41d07be35a68c1d4"))
    ends_ok(site)


def broken_program(site):
    port, = free_ports(1)
    gateway, site.programs = os.path.join(site.programs, "knarr-gateway"), shutil.copytree(
        site.programs, site.path("bin"), ignore=lambda _, names: set(names) - {"knarr", "knarrd", "knarr-worker"})
    site.configure(knarr={"http": True}, server={"port": port})
    site.start()
    expect(site, "api_down", "HTTP API", "cannot start", "knarr-gateway")
    os.chmod(site.steer("failing", "#!/bin/sh\nexit 3\n"), 0o755)
    os.rename(site.path("failing"), site.path("bin/knarr-gateway"))
    site.knarr("config", "reload")
    expect(site, "api_down", "HTTP API", "keeps stopping, most recently with status 3")
    until(lambda: is_refused(port), "no client waits at the port")
    os.rename(shutil.copy(gateway, site.path("working")), site.path("bin/knarr-gateway"))
    site.knarr("config", "reload")
    ends_ok(site)


def no_false_alarm(site):
    port, = free_ports(1)
    serve(site, {"port": port})
    for host in "127.0.0.2", "127.0.0.1":
        site.knarr("config", "set", "server.host", host)
        same(codes(site), [])
        os.kill(until(lambda: gateway_of(site), "a gateway"), signal.SIGKILL)
        same(codes(site), [])
    same(site.stop(), 0)
    site.start()
    same(codes(site), [])
    await_gateway(site)
    os.kill(gateway_of(site), signal.SIGSTOP)
    expect(site, "api_down", "HTTP API", "suspended")
    os.kill(gateway_of(site), signal.SIGCONT)
    ends_ok(site)


def notifier(site):
    """The receiver never hears of its own failure, which is over by then."""
    with Receiver() as receiver:
        receiver.answer = 403, b""
        site.configure(knarr={"notify_url": receiver.url, "notify_after_s": 1})
        site.start()
        remedy = expect(site, "notify_failing", "notifier", "HTTP status 403")
        receiver.answer = 200, b"OK"
        follow(site, remedy, "knarr doctor --notify")
        ends_ok(site)
        assert not any("UNHEALTHY" in post.text for post in receiver.posts), receiver.posts


if __name__ == "__main__":
    main([
        ("an API whose port is taken is a problem until the port is free", taken_port),
        ("HTTP that nobody has asked for is no problem", default_port),
        ("a wrong TLS key is a problem, and a certificate that ends soon is a note", certificates),
        ("an expired certificate is a problem until it is renewed", expired),
        ("an S3 key without its secret is a problem", missing_secret),
        ("a gateway that is missing or keeps dying is a problem, and no client waits for it", broken_program),
        ("a reload, a restart and a single crash of a gateway are no problem, but a suspended gateway is", no_false_alarm),
        ("a notify_url that refuses messages is a problem", notifier),
    ])
