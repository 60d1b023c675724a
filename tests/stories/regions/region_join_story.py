"""`knarr-worker join --listen` opens S3 in a region, whatever the way to the server, or says why it cannot."""

import contextlib
import http.client
import http.server
import json
import os
import random
import shlex
import socket
import socketserver
import struct
import subprocess
import threading

import pytest

from services import free_ports
from support import content_of, has, needs_private_mounts, s3_api, same, until
from support.addresses import accepts, needs_ipv6, own_hosts
from support.region import Home

NAME = "s3.knarr.test"


def certify(site, name):
    """Make NAME.crt and NAME.key, and return them as the settings of a listener."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                    "/CN=knarr", "-addext", "subjectAltName=IP:127.0.0.1,IP:::1,DNS:" + NAME, "-keyout", site.path(name + ".key"),
                    "-out", site.path(name + ".crt")], check=True, capture_output=True)
    return {"tls_certificate_file": site.path(name + ".crt"), "tls_key_file": site.path(name + ".key")}


class Server:
    """A server with an object in the bucket "photos", and a line for the region "eu"."""

    def __init__(self, site, host="127.0.0.1", listens="127.0.0.1", has_tls=False, **s3):
        self.site = site
        self.workers_port, self.s3_port, self.region_port = free_ports(3)
        self.url = "%s://%s:%d" % ("https" if has_tls else "http", host, self.s3_port)
        self.listen = "%s:%d" % (listens, self.region_port)
        s3_api.configure(site, {"listen": "%s:%d" % (listens, self.s3_port), "public_url": self.url + "/",
                                **(certify(site, "server") if has_tls else {}), **s3},
                         items=[{"name": "eu", "backend": "remote", "serve": ["photos"]}],
                         knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % self.workers_port, "worker_curve_dir": site.path("keys")})
        self.line = site.knarr("backup", "invite", "eu", "--host", "127.0.0.1").strip()
        self.s3 = s3_api.after(site, site.start)
        self.s3.do("PUT", "/photos")
        self.s3.do("PUT", "/photos/a", b"from home")
        said = dict(line.split("=") for line in site.knarr("access", "add", "app", "--bucket", "photos").split())
        self.key = {"access_key": said["AWS_ACCESS_KEY_ID"], "secret_key": said["AWS_SECRET_ACCESS_KEY"]}

    def join(self, *words, code=0):
        done = self.site.run("join", self.line, "--config", "eu/eu.conf", "--dir", "eu/files", *words, name="knarr-worker")
        same(done.returncode, code, done.stderr)
        return (done.stdout + done.stderr).decode()

    def refusal(self, *words):
        return self.join("--listen", self.listen, *words, code=1)

    def start_region(self, output, scheme="http"):
        """Run the command that the join has printed, and return a client of the region."""
        self.site.servers.insert(0, subprocess.Popen(shlex.split(output.splitlines()[-1]), env=self.site.environment(), cwd="/",
                                                     stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self.site.log))
        until(lambda: accepts(self.listen.rpartition(":")[0].strip("[]"), self.region_port), "the region listens")
        return s3_api.Client("%s://%s" % (scheme, self.listen), self.key)

    def check_region(self, app):
        """A write reaches the server, and the region then answers by itself."""
        app.do("PUT", "/photos/b", b"from the region")
        same(self.s3.do("GET", "/photos/b").body, b"from the region")
        until(lambda: app.do("GET", "/photos/b").headers["x-knarr-source"] == "eu", "a local answer")
        assert "gateway_unconfined missing=seccomp" not in self.site.logged()


@pytest.mark.parametrize("region_tls", [False, True])
@pytest.mark.parametrize("server_tls", [False, True])
def test_a_join_opens_s3_with_or_without_tls(site, server_tls, region_tls):
    server = Server(site, has_tls=server_tls)
    certify(site, "region")
    scheme = "https" if region_tls else "http"
    output = server.join("--listen", server.listen, *["--server-ca", "server.crt"] * server_tls,
                         *["--tls-cert", "region.crt", "--tls-key", "region.key"] * region_tls)
    has(output, "%s://%s\n" % (scheme, server.listen))
    server.check_region(server.start_region(output, scheme))
    site.in_sync()
    status = ("status", "--config", "eu/eu.conf")
    has(site.knarr(*status, name="knarr-worker"), "%s://%s, for the server at %s\n" % (scheme, server.listen, server.url))
    same(json.loads(site.knarr(*status, "--json", name="knarr-worker"))["s3_api"],
         {"scheme": scheme, "listen": server.listen, "server_url": server.url})


def test_a_region_works_over_ipv6(site):
    needs_ipv6()
    server = Server(site, "[::1]", "[::1]", has_tls=True)
    server.check_region(server.start_region(server.join("--listen", server.listen, "--server-ca", "server.crt")))


def test_a_region_finds_its_server_in_the_file_of_hosts(site):
    """Nobody listens at the name's first address."""
    with own_hosts(site) as set_names:
        set_names({NAME: ["::1", "127.0.0.1"]})
        server = Server(site, NAME, has_tls=True)
        server.check_region(server.start_region(server.join("--listen", server.listen, "--server-ca", "server.crt")))


# ---- DNS -----------------------------------------------------------------------------------------

def dns_answer(query, is_truncated=False):
    """NAME has the address 127.0.0.1, and no other name exists."""
    end = query.index(b"\0", 12) + 5
    is_known = query[12:end - 5] == b"".join(bytes([len(label)]) + label for label in NAME.encode().split(b"."))
    has_address = is_known and not is_truncated and query[end - 4:end - 2] == b"\0\1"
    flags = 0x8180 | 0x200 * is_truncated | 3 * (not is_known)
    record = b"\xc0\x0c" + struct.pack("!HHIH", 1, 1, 60, 4) + socket.inet_aton("127.0.0.1")
    return query[:2] + struct.pack("!5H", flags, 1, has_address, 0, 0) + query[12:end] + record * has_address


@contextlib.contextmanager
def serving(server):
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()


@contextlib.contextmanager
def own_dns(site, needs_tcp):
    """Replace /etc/resolv.conf for this process and its children."""
    class Datagram(socketserver.DatagramRequestHandler):
        def handle(self):
            self.wfile.write(dns_answer(self.packet, needs_tcp))

    class Stream(socketserver.StreamRequestHandler):
        def handle(self):
            while length := self.rfile.read(2):
                answer = dns_answer(self.rfile.read(int.from_bytes(length)))
                self.wfile.write(len(answer).to_bytes(2) + answer)

    needs_private_mounts()
    address = "127.53.%d.%d" % (random.randrange(256), random.randrange(1, 255))
    with open(site.path("resolv.conf"), "w") as file:
        file.write("nameserver %s\n" % address)
    with serving(socketserver.UDPServer((address, 53), Datagram)), serving(socketserver.ThreadingTCPServer((address, 53), Stream)):
        subprocess.run(["mount", "--bind", site.path("resolv.conf"), "/etc/resolv.conf"], check=True)
        try:
            yield
        finally:
            subprocess.run(["umount", "--lazy", "/etc/resolv.conf"], check=True)


@pytest.mark.parametrize("needs_tcp", [False, True])
def test_a_region_finds_its_server_by_dns(site, needs_tcp):
    with own_dns(site, needs_tcp):
        server = Server(site, NAME, has_tls=True)
        has(server.refusal("--server-url", "https://other.knarr.test"), "resolve host: other.knarr.test")
        server.check_region(server.start_region(server.join("--listen", server.listen, "--server-ca", "server.crt")))


# ---- mistakes ------------------------------------------------------------------------------------

def test_each_mistake_is_named_and_keeps_the_line_valid(site):
    server = Server(site, has_tls=True)
    certify(site, "region")
    trusted = ("--server-ca", "server.crt")
    closed, = free_ports(1)
    has(server.join(*trusted, code=1), "--listen")
    has(server.join("--listen", "9000", code=1), "'9000' is not an address")
    has(server.join("--listen", "127.0.0.1:0", code=1), "another port than 0")
    with socket.create_server(("127.0.0.1", server.region_port)):
        has(server.refusal(*trusted), "port %d" % server.region_port, "in use")
    for words, cause in [
        ((), "add --server-ca FILE"),
        (("--server-ca", "region.crt"), "add --server-ca FILE"),
        (("--server-ca", "missing.crt"), "cannot read " + site.path("missing.crt")),
        (("--server-ca", "ov.conf"), "needs a certificate in PEM"),
        (("--server-ca", "$x"), "without '$'"),
        (("--tls-key", "region.key"), "both --tls-cert and --tls-key"),
        (("--tls-cert", "region.crt", "--tls-key", "server.key"), "are not a certificate and its key"),
        (("--server-url", server.url + "/s3"), "is not a URL without a path"),
        (("--server-url", server.url.replace("https", "http")), "http or https"),
        (("--server-url", "https://127.0.0.1:%d" % closed), "is the port open?"),
    ]:
        has(server.refusal(*words), cause)
    for url in "https://", "https:/a", "http://a b", "http://ann@a", "http://a/b", "ftp://a", "http://" + "a" * 300:
        has(site.run("join", server.line.replace(server.url, url), name="knarr-worker").stderr.decode(), "not a complete line")
    assert not os.path.exists(site.path("eu"))
    site.knarr("status", "--listen", server.listen, name="knarr-worker", code=2)
    server.join("--listen", server.listen, *trusted)


@contextlib.contextmanager
def proxy(server, route):
    """Yield the URL of a proxy. `route` turns the request's Host and the proxy's own into the Host to send; None: 404."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_HEAD(self):
            host = route(self.headers["Host"], own)
            status, headers = 404, []
            if host:
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.s3_port)) as far:
                    far.request("HEAD", self.path, headers={**self.headers, "Host": host})
                    answer = far.getresponse()
                    status, headers = answer.status, answer.getheaders()
            self.send_response_only(status)
            for name, value in headers:
                self.send_header(name.title(), value)
            self.end_headers()

    with serving(http.server.HTTPServer(("127.0.0.1", 0), Handler)) as listener:
        own = "127.0.0.1:%d" % listener.server_port
        yield "http://" + own


def test_a_proxy_must_pass_the_host_of_the_region_on(site):
    server = Server(site)
    for route, cause in [
        (lambda host, own: None, "status 404, but is not the S3 API of a knarr server"),
        (lambda host, own: host == own and host, "routes by Host"),
        (lambda host, own: host.split(":")[0], "changes the Host %s to 127.0.0.1," % server.listen),
    ]:
        with proxy(server, route) as url:
            has(server.refusal("--server-url", url), cause)
    with proxy(server, lambda host, own: host) as url:
        server.join("--listen", server.listen, "--server-url", url)
    same(json.loads(content_of(site.path("eu/eu.conf")))["s3_api"], {"listen": server.listen, "server_url": url})


def test_another_region_is_no_server(site):
    home = Home(site)
    eu = home.region()
    line = "knarr1:us@127.0.0.1:%d/%s" % (home.worker_port, "0" * 128)
    done = site.run("join", line, "--config", "us/us.conf", "--dir", "us/files", "--listen", "127.0.0.1:%d" % free_ports(1)[0],
                    "--server-url", eu.url, name="knarr-worker")
    has(done.stderr.decode(), "is not the S3 API of a knarr server")


def test_a_line_without_the_servers_address_needs_the_option(site):
    server = Server(site, public_url="https://example.com/below")
    has(server.refusal(), "Add --server-url")
    server.check_region(server.start_region(server.join("--listen", server.listen, "--server-url", server.url)))


def test_a_worker_that_has_joined_without_listen_begins_to_serve_with_the_printed_setting(site):
    server = Server(site)
    output = server.join()
    setting = next(line for line in output.splitlines() if '"s3_api"' in line).replace("*:9000", server.listen)
    text = content_of(site.path("eu/eu.conf")).decode()
    with open(site.path("eu/eu.conf"), "w") as file:
        file.write(text.replace("{", "{%s," % setting, 1))
    server.check_region(server.start_region(output))
