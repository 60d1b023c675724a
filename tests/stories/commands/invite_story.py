#!/usr/bin/python3
"""A worker in two commands: `knarr worker invite` and `knarr-worker join`; and `knarr worker list`."""

import json
import os
import shlex
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import msgpack
import zmq
from zmq.utils import z85

import paths  # noqa: F401
from services import free_ports
from support import LINK_PROTOCOL, TIMEOUT_SECONDS, backup, content_of, has, main, same, until

BACKUPS = [{"name": name, "backend": "remote"} for name in ("far", "near", "third")]
REFUSED = "does not accept the line"


def configure(place):
    port, = free_ports(1)
    place.configure(BACKUPS, knarr={"worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": place.path("keys")})
    return port


def invite(place, name="far", *more):
    line, = place.knarr("worker", "invite", name, "--host", "127.0.0.1", *more).splitlines()
    return line


def join(place, line, machine="one", code=0, stdin=None):
    """Both outputs.  A machine is a directory."""
    done = place.run("join", line, "--config", machine + "/worker.conf", "--dir", machine + "/files", name="knarr-worker",
                     stdin=stdin)
    same(done.returncode, code, done.stderr)
    return (done.stdout + done.stderr).decode()


def start_worker(place, said):
    """With the command in the last line of a join."""
    worker = subprocess.Popen(shlex.split(said.splitlines()[-1]), env=place.environment(), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=place.log)
    place.servers.insert(0, worker)
    return worker


def listed(place, name="far"):
    return json.loads(place.knarr("worker", "list", name, "--json"))


def listed_as(place, state):
    return until(lambda: next((row for row in listed(place) if row["state"] == state), None), state)


def two_commands(place):
    configure(place)
    line = invite(place)
    same([row["state"] for row in listed(place)], ["invited"])
    place.start()
    said = join(place, "-", stdin=line.encode() + b"\n")
    row, = listed(place)
    same((row["state"], "address" in row), ("absent", False))
    has(said, row["key"])
    same(os.stat(place.path("one/far.key_secret")).st_mode & 0o777, 0o600)

    worker = start_worker(place, said)
    place.write("viking://resources/a", "hello", "--acks", "1")
    same(content_of(place.path("one/files/default/resources/a")), b"hello")
    row = listed_as(place, "connected")
    version = place.knarr("--version", name="knarr-worker").split()[1]
    same((row["address"], row["version"]), ("127.0.0.1", version))
    has(place.knarr("worker", "list"), "LAST SEEN", " ago ", " 127.0.0.1 ", " %s " % version)

    worker.terminate()
    row = listed_as(place, "absent")
    same(row["address"], "127.0.0.1")
    until(lambda: listed(place)[0]["silent_ms"] > row["silent_ms"], "the silence grows")
    place.stop()
    same(listed(place)[0]["state"], "unknown")


def worthless_lines(place):
    configure(place)
    replaced, used, revoked = invite(place), invite(place), invite(place, "near")
    place.knarr("worker", "revoke", "near")
    same(listed(place, "near"), [])
    expired = invite(place, "third", "--valid", "0.001")
    place.start()
    join(place, used)
    until(lambda: not listed(place, "third"), "the invitation expires")
    os.makedirs(place.path("thief/files"))
    with ThreadPoolExecutor(4) as pool:  # a refusal takes some seconds
        for said in pool.map(lambda line: join(place, line, "thief", code=1), (replaced, used, revoked, expired)):
            has(said, REFUSED)
    same(os.listdir(place.path("thief")), ["files"])
    same(len(json.loads(place.knarr("worker", "list", "--json"))), 1)


def thief_with_a_program(place):
    """The key in the line gets no session, no second backup, and cannot take the key of a second backup."""
    port = configure(place)
    place.knarr("keygen", "near-key")
    place.knarr("worker", "allow", "near", "near-key")
    line = invite(place)
    place.start()
    keys = bytes.fromhex(line.split("/")[1])
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, TIMEOUT_SECONDS * 1000
        socket.curve_serverkey, socket.curve_secretkey = keys[:32], keys[32:]
        socket.curve_publickey = zmq.curve_public(z85.encode(keys[32:]))
        socket.connect("tcp://127.0.0.1:%d" % port)

        def hail(name, program):
            socket.send_multipart([bytes(32), msgpack.packb(["HAIL", LINK_PROTOCOL, program, name, 1, 0])])

        def refusal():
            tag, _, session, _, reason = msgpack.unpackb(socket.recv_multipart()[1])
            same((tag, session), ("ADMIT", 0))
            return reason

        def new_key():
            return zmq.curve_keypair()[0].decode()

        hail("near", new_key())
        hail("far", "knarr-worker 1.0.0")
        has(refusal(), "an invitation is not a key of a worker")
        hail("far", listed(place, "near")[0]["key"])
        same(refusal(), "the key is in use")
        first = new_key()
        hail("far", first)
        hail("far", new_key())  # the connection is still open
        same(refusal(), "")
        until(lambda: place.said().count("worker_refused") == 2, "the second use is refused")
    same([row["key"] for row in listed(place)], [first])
    same(len(listed(place, "near")), 1)
    has(place.said(), "invitation_used")


def mistakes(place):
    """No mistake uses up the line."""
    place.configure([backup("b1", place.path("b1"))])
    has(place.refused("worker", "invite", "far"), "knarr backup add region far")
    has(place.refused("worker", "invite", "b1"), 'only a "remote" backup')
    place.configure(BACKUPS, knarr={"worker_endpoint": "tcp://*:1935", "worker_curve_dir": place.path("keys"),
                                    "endpoint": "tcp://*:1934", "curve_dir": place.path("keys")})
    has(place.refused("worker", "invite", "far"), "must differ from curve_dir")
    port = configure(place)
    for words in (["a b"], ["server"], ["far", "--valid", "25h"], ["far", "--host", "a b"], ["far", "--host", "a:0"]):
        place.refused("worker", "invite", *words, code=2)
    for host, address in (("[::1]", "[::1]:%d" % port), ("example.com:99", "example.com:99")):
        has(place.knarr("worker", "invite", "far", "--host", host), "@%s/" % address)
    line = invite(place)
    place.start()
    for wrong in ("", line[:-1], line + "0", line.replace("far", "../far"), line.replace("far", "-far"), line[1:],
                  line.replace("127.0.0.1", '"'), line.replace("far", "f" * 200)):
        has(join(place, wrong, code=2), "not a complete line")
    os.mkdir(place.path("old"))
    with open(place.path("old/far.key_secret"), "w"):
        pass
    has(join(place, line, "old", code=1), "old/far.key_secret exists")
    has(join(place, line, "ov.conf", code=1), "cannot use the directory")
    has(join(place, line, "$x", code=1), "without '$'")
    join(place, line)


def first_worker(place):
    place.configure()
    place.start()
    port = configure(place)
    line = invite(place)
    with socket.create_server(("127.0.0.1", port)):
        has(place.refused("reload"), "cannot listen for workers")
    place.knarr("reload")
    start_worker(place, join(place, line))
    place.write("viking://resources/a", "hello", "--acks", "1")
    same(content_of(place.path("one/files/default/resources/a")), b"hello")
    place.configure(BACKUPS, knarr={"worker_endpoint": "tcp://*:1", "worker_curve_dir": place.path("keys")})
    has(place.knarr("reload", code=1), "worker_endpoint")


def without_keys(place):
    place.configure(BACKUPS[:1])
    place.start()
    same([(row["state"], row["key"]) for row in listed(place)], [("absent", "")])
    with open(place.path("far.conf"), "w") as file:
        json.dump({"server": "ipc://" + place.path("data/.knarr/workers.sock"), "backup": backup("far", place.path("far"))},
                  file)
    start_worker(place, "knarr-worker --config " + place.path("far.conf"))
    listed_as(place, "connected")


main([
    ("two commands make a worker, and the list shows address, version and last sign of life", two_commands),
    ("a used, replaced, revoked or expired line is refused", worthless_lines),
    ("a line allows a single new key for its backup, and nothing else", thief_with_a_program),
    ("mistakes are explained, and keep the line valid", mistakes),
    ("the first worker needs only a reload, also after a busy port", first_worker),
    ("the list shows workers without keys", without_keys),
])
