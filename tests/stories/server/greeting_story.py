#!/usr/bin/python3
"""ZMTP 1.0 and 2.0 have no handshake, and so no sender. No socket talks to a peer that greets in these versions."""

import contextlib
import json
import os
import socket
import subprocess

import msgpack

import paths  # noqa: F401
from services import free_ports
from support import TIMEOUT_SECONDS, has, main, replace, same, until

SIGNATURE = b"\xff" + bytes(8) + b"\x7f"
DEALER, ROUTER = b"\x05", b"\x06"


def old_greetings(kind):
    """Each ends with an empty identity. ZMTP 1.0 comes with and without a signature."""
    return [b"\x01\x00", SIGNATURE + b"\x00" + kind + b"\x01\x00", SIGNATURE + b"\x01" + kind + b"\x00\x00"]


def read_to_end(connection):
    """Fails if the peer keeps the connection, as it does for 30 seconds or more after a greeting that it accepts."""
    received = b""
    with connection, contextlib.suppress(ConnectionError):
        connection.settimeout(15)
        for some in iter(lambda: connection.recv(4096), b""):
            received += some
    return received


def refuses_old_peers(*addresses):
    for address in addresses:
        for greeting in old_greetings(DEALER):
            connection = socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET)
            connection.connect(address)
            connection.sendall(greeting)
            read_to_end(connection)


def start_worker(site, server):
    replace(site.path("far.conf"), json.dumps({"server": server, "backup": {
        "name": "far", "backend": "local", "local": {"local_dir": site.path("far")}}}))
    site.clients.append(subprocess.Popen([site.programs + "/knarr-worker", "--config", site.path("far.conf")],
                                         stdout=site.log, stderr=site.log))


def configure(site, **knarr):
    site.configure([{"name": "far", "backend": "remote"}], knarr=knarr)


def unix_sockets(site):
    configure(site)
    site.start()
    refuses_old_peers(site.path("data/.knarr/workers.sock"), site.path("data/.knarr/hub.sock"))
    has(site.knarr("backup", "list", "--workers"), "far")


def local_client(site):
    site.configure()
    site.start()
    requests = [msgpack.packb(["GREET", 1, "old", "", ""]), msgpack.packb(["PRUNE", 1, "primary"])]
    connections = [socket.socket(socket.AF_UNIX) for _ in old_greetings(DEALER)]
    for connection, greeting in zip(connections, old_greetings(DEALER)):
        connection.connect(site.path("data/.knarr/knarr.sock"))
        is_version_2 = greeting.startswith(SIGNATURE + b"\x01")
        connection.sendall(greeting + b"".join(
            bytes([0, len(request)] if is_version_2 else [len(request) + 1, 0]) + request for request in requests))
    for connection in connections:
        same(read_to_end(connection).count(b"permission_denied"), len(requests))


def tcp(keys_setting):
    """One port has keys, so the server's authenticator also hears of the peers at the other port."""
    def story(site):
        clients, workers = free_ports(2)
        os.mkdir(site.path("keys"))
        site.knarr("access", "keygen", site.path("keys/server"))
        configure(site, endpoint="tcp://127.0.0.1:%d" % clients, worker_endpoint="tcp://127.0.0.1:%d" % workers,
                  **{keys_setting: site.path("keys")})
        site.start()
        refuses_old_peers(("127.0.0.1", clients), ("127.0.0.1", workers))
        site.write("a", "a client is still served")
        if keys_setting == "curve_dir":
            start_worker(site, "tcp://127.0.0.1:%d" % workers)
            until(lambda: "worker_joined" in site.logged(), "a worker is still served")
    return story


def old_server(site):
    configure(site)
    for start in (lambda endpoint: site.start_client("--endpoint", endpoint, "ls"), lambda endpoint: start_worker(site, endpoint)):
        for greeting in old_greetings(ROUTER):
            with socket.create_server(("127.0.0.1", 0)) as server:
                server.settimeout(TIMEOUT_SECONDS)
                start("tcp://127.0.0.1:%d" % server.getsockname()[1])
                connection, _ = server.accept()
                connection.sendall(greeting)
                same(read_to_end(connection)[len(SIGNATURE) + 2:], b"", "only a greeting is sent, and no message")
            site.clients[-1].kill()
            site.clients[-1].wait()


if __name__ == "__main__":
    main([
        ("an old client at the Unix socket is refused with a reason, and dropped", local_client),
        ("the Unix sockets for workers and commands drop an old peer", unix_sockets),
        ("so do a port for clients with keys, and a port for workers without", tcp("curve_dir")),
        ("so do a port for workers with keys, and a port for clients without", tcp("worker_curve_dir")),
        ("a client and a worker send nothing to an old server", old_server),
    ])
