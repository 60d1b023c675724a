"""A worker in two commands: `knarr backup invite` and `knarr-worker join`; and `knarr backup list --workers`."""

import json
import os
import shlex
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import msgpack
import zmq
from zmq.utils import z85

from services import free_ports
from support import REVISION, TIMEOUT_SECONDS, backup, content_of, has, until

BACKUPS = [{"name": name, "backend": "remote"} for name in ("far", "near", "third")]
REFUSED = "does not accept the line"


def configure(site):
    port, = free_ports(1)
    site.configure(BACKUPS, knarr={"worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": site.path("keys")})
    return port


def invite(site, name="far", *more):
    line, = site.knarr("backup", "invite", name, "--host", "127.0.0.1", *more).splitlines()
    return line


def join(site, line, machine="one", code=0, stdin=None):
    """Run `knarr-worker join`, and return stdout and stderr.  A machine is a directory."""
    done = site.run("join", line, "--config", machine + "/worker.conf", "--dir", machine + "/files", name="knarr-worker",
                    stdin=stdin)
    assert done.returncode == code, done.stderr
    return (done.stdout + done.stderr).decode()


def start_worker(site, output):
    """Start a worker with the command in the last line of a join's output."""
    worker = subprocess.Popen(shlex.split(output.splitlines()[-1]), env=site.environment(), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=site.log)
    site.servers.insert(0, worker)
    return worker


def listed(site, name="far"):
    return json.loads(site.knarr("backup", "list", "--workers", name, "--json"))


def listed_as(site, state):
    return until(lambda: next((row for row in listed(site) if row["state"] == state), None), state)


def test_two_commands_make_a_worker_and_the_list_shows_address_version_and_last_contact(site):
    configure(site)
    line = invite(site)
    assert [row["state"] for row in listed(site)] == ["invited"]
    site.start()
    output = join(site, "-", stdin=line.encode() + b"\n")
    row, = listed(site)
    assert (row["state"], "address" in row) == ("absent", False)
    has(output, row["key"])
    assert os.stat(site.path("one/far.key_secret")).st_mode & 0o777 == 0o600

    worker = start_worker(site, output)
    site.write("viking://resources/a", "hello", "--acks", "1")
    assert content_of(site.path("one/files/default/resources/a")) == b"hello"
    row = listed_as(site, "connected")
    version = site.knarr("--version", name="knarr-worker").split()[1]
    assert (row["address"], row["version"]) == ("127.0.0.1", version)
    has(site.knarr("backup", "list", "--workers"), "LAST SEEN", " ago ", " 127.0.0.1 ", " %s " % version)

    worker.terminate()
    row = listed_as(site, "absent")
    assert row["address"] == "127.0.0.1"
    until(lambda: listed(site)[0]["silent_ms"] > row["silent_ms"], "the silence grows")
    site.stop()
    assert listed(site)[0]["state"] == "unknown"


def test_a_used_replaced_revoked_or_expired_invitation_is_refused(site):
    configure(site)
    replaced, used, revoked = invite(site), invite(site), invite(site, "near")
    site.knarr("backup", "revoke", "near")
    assert listed(site, "near") == []
    expired = invite(site, "third", "--valid", "0.001")
    site.start()
    join(site, used)
    until(lambda: not listed(site, "third"), "the invitation expires")
    os.makedirs(site.path("thief/files"))
    with ThreadPoolExecutor(4) as pool:  # a refusal takes some seconds
        for output in pool.map(lambda line: join(site, line, "thief", code=1), (replaced, used, revoked, expired)):
            has(output, REFUSED)
    assert os.listdir(site.path("thief")) == ["files"]
    assert len(json.loads(site.knarr("backup", "list", "--workers", "--json"))) == 1


def test_an_invitation_allows_a_single_new_key_for_its_backup_and_nothing_else(site):
    """The key in the line gets no session, no second backup, and cannot take the key of a second backup."""
    port = configure(site)
    site.knarr("access", "keygen", "near-key")
    site.knarr("backup", "allow", "near", "near-key")
    line = invite(site)
    site.start()
    keys = bytes.fromhex(line.split("/")[1])
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, TIMEOUT_SECONDS * 1000
        socket.curve_serverkey, socket.curve_secretkey = keys[:32], keys[32:]
        socket.curve_publickey = zmq.curve_public(z85.encode(keys[32:]))
        socket.connect("tcp://127.0.0.1:%d" % port)

        def send(*message):
            socket.send_multipart([bytes(32), msgpack.packb(message)])

        def refusal():
            tag, _, session, _, reason = msgpack.unpackb(socket.recv_multipart()[1])
            assert (tag, session) == ("ADMIT", 0)
            return reason

        def new_key():
            return zmq.curve_keypair()[0].decode()

        send("JOIN", "near", new_key())
        send("HELLO", REVISION, "knarr-worker 1.0.0", "far", 1, 0)
        has(refusal(), "an invitation is not a key of a worker")
        send("JOIN", "far", listed(site, "near")[0]["key"])
        assert refusal() == "the key is in use"
        first = new_key()
        send("JOIN", "far", first)
        send("JOIN", "far", new_key())  # the connection is still open
        assert refusal() == ""
        until(lambda: site.logged().count("worker_refused") == 2, "the second use is refused")
    assert [row["key"] for row in listed(site)] == [first]
    assert len(listed(site, "near")) == 1
    has(site.logged(), "invitation_used")


def test_mistakes_are_explained_and_keep_the_invitation_valid(site):
    """No mistake uses up the line."""
    site.configure([backup("b1", site.path("b1"))])
    has(site.refused("backup", "invite", "far"), "knarr backup add far --worker")
    has(site.refused("backup", "invite", "b1"), 'only a "remote" backup')
    site.configure(BACKUPS, knarr={"worker_endpoint": "tcp://*:1935", "worker_curve_dir": site.path("keys"),
                                   "endpoint": "tcp://*:1934", "curve_dir": site.path("keys")})
    has(site.refused("backup", "invite", "far"), "must differ from curve_dir")
    port = configure(site)
    for words in (["a b"], ["server"], ["far", "--valid", "25h"], ["far", "--host", "a b"], ["far", "--host", "a:0"]):
        site.refused("backup", "invite", *words, code=2)
    for host, address in (("[::1]", "[::1]:%d" % port), ("example.com:99", "example.com:99")):
        has(site.knarr("backup", "invite", "far", "--host", host), "@%s/" % address)
    line = invite(site)
    site.start()
    for wrong in ("", line[:-1], line + "0", line.replace("far", "../far"), line.replace("far", "-far"), line[1:],
                  line.replace("127.0.0.1", '"'), line.replace("far", "f" * 200)):
        has(join(site, wrong, code=2), "not a complete line")
    os.mkdir(site.path("old"))
    with open(site.path("old/far.key_secret"), "w"):
        pass
    has(join(site, line, "old", code=1), "old/far.key_secret exists")
    has(join(site, line, "ov.conf", code=1), "cannot use the directory")
    has(join(site, line, "$x", code=1), "without '$'")
    join(site, line)


def test_the_first_worker_needs_only_a_reload_also_after_a_busy_port(site):
    site.configure()
    site.start()
    port = configure(site)
    line = invite(site)
    with socket.create_server(("127.0.0.1", port)):
        has(site.refused("config", "reload"), "cannot listen for workers")
    site.knarr("config", "reload")
    start_worker(site, join(site, line))
    site.write("viking://resources/a", "hello", "--acks", "1")
    assert content_of(site.path("one/files/default/resources/a")) == b"hello"
    site.configure(BACKUPS, knarr={"worker_endpoint": "tcp://*:1", "worker_curve_dir": site.path("keys")})
    has(site.knarr("config", "reload", code=1), "worker_endpoint")


def test_the_list_shows_workers_without_keys(site):
    site.configure(BACKUPS[:1])
    site.start()
    assert [(row["state"], row["key"]) for row in listed(site)] == [("absent", "")]
    with open(site.path("far.conf"), "w") as file:
        json.dump({"server": "ipc://" + site.path("data/.knarr/workers.sock"), "backup": backup("far", site.path("far"), keep_days=None)},
                  file)
    start_worker(site, "knarr-worker --config " + site.path("far.conf"))
    listed_as(site, "connected")


def test_a_line_may_have_several_addresses_of_the_same_server(site):
    port = configure(site)
    hosts = ["127.0.0.%d" % number for number in range(1, 17)]
    line = invite(site, "far", "--host", ",".join(hosts))
    site.start()
    join(site, line)
    assert json.loads(content_of(site.path("one/worker.conf")))["server"] == ",".join("tcp://%s:%d" % (host, port) for host in hosts)
