"""The verdict about the programs that a server runs: the two gateways and the notifier."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess

from services import free_ports
from support import s3_api, until
from support.gateway import ask, await_gateway, certify, gateway_of, serve
from support.health import codes, ends_ok, expect, follow
from support.receiver import Receiver

TLS = {"tls_certificate_file": "crt", "tls_key_file": "key"}


def is_refused(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) != 0


def test_an_api_whose_port_is_taken_is_a_problem_until_the_port_is_free(site):
    port, = free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        s3_api.configure(site, {"listen": "127.0.0.1:%d" % port}, knarr={"http": True}, server={"port": 0})
        site.start()
        expect(site, "api_down", "S3 API", "port %d: Address already in use" % port)
        until(lambda: ask(await_gateway(site), "GET", "/ready").status == 503, "the server is not ready")
    ends_ok(site)
    until(lambda: ask(site, "GET", "/ready").status == 200, "the server is ready")


def test_a_public_address_without_keys_is_a_problem_until_either_remedy(site):
    port, = free_ports(1)
    site.configure(knarr={"http": True}, server={"port": port, "public_base_url": "http://localhost:8080"})
    site.start()
    ends_ok(site)
    for command in "knarr config unset server.public_base_url", "knarr access add NAME":
        site.knarr("config", "set", "server.public_base_url", "https://files.example.com")
        follow(site, expect(site, "public_without_keys"), command)
        ends_ok(site)


def test_http_that_nobody_has_asked_for_is_no_problem(site):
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
        assert codes(site) == ["no_backup"]


def test_a_wrong_tls_key_is_a_problem_and_a_certificate_that_ends_soon_is_a_note(site):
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
    assert codes(site) == []


def test_an_expired_certificate_is_a_problem_until_it_is_renewed(site):
    certify(site, 90, "next")
    subprocess.run(["openssl", "x509", "-in", site.path("next"), "-key", site.path("key"), "-days", "0", "-out", site.path("crt")],
                   check=True, capture_output=True)
    s3_api.serve(site, TLS)
    expect(site, "api_down", "S3 API", "crt has expired")
    s3_api.after(site, lambda: os.rename(site.path("next"), site.path("crt")))
    ends_ok(site)


def test_an_s3_key_without_its_secret_is_a_problem(site):
    s3_api.serve(site, {"keys": [{"access_key": "app", "secret_key_file": "secret", "buckets": ["*"]}]})
    expect(site, "api_down", "S3 API", "the secret of 'app'")
    s3_api.after(site, lambda: site.steer("secret", "9f2c41d07be35a68c1d4"))
    ends_ok(site)


def test_a_gateway_that_is_missing_or_keeps_dying_is_a_problem_and_no_client_waits_for_it(site):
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


def test_a_reload_a_restart_and_a_single_crash_of_a_gateway_are_no_problem(site):
    """A reload, a restart and a single crash of a gateway are no problem, but a suspended gateway is."""
    port, = free_ports(1)
    serve(site, {"port": port})
    for host in "127.0.0.2", "127.0.0.1":
        site.knarr("config", "set", "server.host", host)
        assert codes(site) == []
        os.kill(until(lambda: gateway_of(site), "a gateway"), signal.SIGKILL)
        assert codes(site) == []
    assert site.stop() == 0
    site.start()
    assert codes(site) == []
    await_gateway(site)
    os.kill(gateway_of(site), signal.SIGSTOP)
    expect(site, "api_down", "HTTP API", "suspended")
    os.kill(gateway_of(site), signal.SIGCONT)
    ends_ok(site)


def test_a_notify_url_that_refuses_messages_is_a_problem(site):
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
