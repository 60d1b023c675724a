"""Clients on other machines: over tcp, encrypted, and only those whose keys the server knows."""

import contextlib
import os
import shutil
import signal
import socket
import threading

import msgpack
import pytest
import zmq
import zmq.auth

from services import free_ports
from support import TIMEOUT_SECONDS, content_of, has, until

URI = "viking://resources/secret.txt"
SECRET = "nobody on the way may read this"


def remote_options(site, name, port=None):
    """Return the options of a remote client with this key."""
    return ("--endpoint", "tcp://127.0.0.1:%d" % (port or site.port),
            "--server-key", site.path("elsewhere/server"), "--client-key", site.path("elsewhere", name))


def set_up(site, **knarr):
    """Configure a server that listens on all addresses. The key "laptop" is allowed, and the key "unknown" is not."""
    site.port, = free_ports(1)
    os.makedirs(site.path("keys"))
    os.makedirs(site.path("elsewhere"))
    site.knarr("access", "keygen", site.path("keys/server"))
    for name in ("laptop", "unknown"):
        site.knarr("access", "keygen", site.path("elsewhere", name))
    os.link(site.path("keys/server"), site.path("elsewhere/server"))
    os.link(site.path("elsewhere/laptop"), site.path("keys/laptop"))
    site.configure(knarr={"endpoint": "tcp://*:%d" % site.port, "curve_dir": site.path("keys"),
                          **knarr})


class Wire(threading.Thread):
    """Forwards one connection to a port, and records the traffic."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.upstream = socket.create_connection(("127.0.0.1", port))
        self.recorded = b""
        self.start()

    def forward(self, one, other):
        while True:
            try:
                some = one.recv(65536)
                other.sendall(some)
            except OSError:
                some = b""
            if not some:
                break
            self.recorded += some
        for end in (one, other):
            end.close()

    def run(self):
        here, _ = self.listener.accept()
        threading.Thread(target=self.forward, args=(here, self.upstream), daemon=True).start()
        self.forward(self.upstream, here)


def test_a_client_whose_key_the_server_knows_is_served_from_anywhere(site):
    set_up(site)
    site.start()
    site.write(URI, SECRET)  # a client on the server's machine needs no key option
    assert site.knarr(*remote_options(site, "laptop"), "read", URI) == SECRET
    assert site.stop() == 0


def test_an_unknown_key_is_refused_and_keys_are_added_and_removed_without_a_restart(site):
    set_up(site)
    site.start()
    site.write(URI, SECRET)
    has(site.refused(*remote_options(site, "unknown"), "read", URI), "does not know our key")
    has(site.refused("--endpoint", "tcp://127.0.0.1:%d" % site.port, "read", URI),
        "keys are wrong or missing")
    os.link(site.path("elsewhere/unknown"), site.path("keys/unknown"))
    assert site.knarr(*remote_options(site, "unknown"), "read", URI) == SECRET
    os.unlink(site.path("keys/laptop"))
    has(site.refused(*remote_options(site, "laptop"), "read", URI), "does not know our key")


class Connection:
    """A client that never connects again."""

    def __init__(self, site, name):
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger, self.socket.reconnect_ivl, self.socket.rcvtimeo = 0, -1, 1000 * TIMEOUT_SECONDS
        self.socket.curve_publickey, self.socket.curve_secretkey = zmq.auth.load_certificate(site.path("elsewhere", name + "_secret"))
        self.socket.curve_serverkey = zmq.auth.load_certificate(site.path("keys/server"))[0]
        self.socket.connect("tcp://127.0.0.1:%d" % site.port)

    def send(self, *header, body=()):
        with contextlib.suppress(zmq.Again):
            self.socket.send_multipart([msgpack.packb(header), *body], zmq.DONTWAIT)

    def ask(self, *header):
        self.send(*header)
        while (tag := msgpack.unpackb(self.socket.recv_multipart()[0])[0]) == "GO":
            pass
        return tag

    def is_silent(self):
        while self.socket.poll(300):
            if msgpack.unpackb(self.socket.recv_multipart()[0])[0] != "GO":
                return False
        return True


@pytest.mark.parametrize("reload", ["command", "signal", "refused"])
def test_after_a_reload_a_removed_key_gets_no_answer_on_its_open_connections(site, reload):
    greet = ("GREET", 1, "story", "", "")
    set_up(site)
    os.link(site.path("elsewhere/unknown"), site.path("keys/other"))
    site.start()
    site.in_sync()
    site.knarr("backup", "pause", "b1")
    uploading, waiting, without_greeting, other = (Connection(site, name) for name in ["laptop"] * 3 + ["unknown"])
    assert [each.ask(*greet) for each in (uploading, waiting, other)] == ["WELCOME"] * 3
    uploading.send("WRITE", 1, URI, 0, 0, 2, 0, 0, 0, 0, body=[b"a"])
    waiting.send("WRITE", 1, URI + "2", 0, 0, 1, 0, 0, 1, 0, body=[b"a"])
    assert [each.ask("PING", 2) for each in (uploading, waiting, without_greeting)] == ["ANSWER"] * 3
    os.unlink(site.path("keys/laptop"))
    if reload == "signal":
        site.servers[-1].send_signal(signal.SIGHUP)
        until(lambda: "client_revoked" in site.logged(), "the server has reloaded")
    elif reload == "refused":
        good = content_of(site.conf).decode()
        site.write_conf("{")
        assert other.ask("RELOAD", 1) == "PAGE"
        site.write_conf(good)
    else:
        site.knarr("config", "reload")
    uploading.send("DATA", 1, 1, 1, body=[b"b"])
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    for each in uploading, waiting, without_greeting:
        for request in ("PING", 3), greet, ("WRITE", 4, "malformed"):
            each.send(*request)
        assert each.is_silent()
    site.refused("stat", URI)
    assert other.ask("PING", 2) == "ANSWER"
    os.link(site.path("elsewhere/laptop"), site.path("keys/laptop"))
    assert site.knarr(*remote_options(site, "laptop"), "read", URI + "2") == "a"


def test_other_files_in_the_key_directory_are_ignored(site):
    set_up(site)
    os.mkdir(site.path("keys/directory"))
    os.symlink("/nowhere", site.path("keys/link"))
    for name, content in (("empty", b""), ("noise", os.urandom(100000)),
                          ("half", b"curve\n    public-key = \"abc\"\n"),
                          ("long", b"curve\n    public-key = \"" + b"a" * 100000 + b"\"\n"),
                          ("none", b"curve\n    public-key = \"" + b"\x01 ~" * 13 + b"x\"\n")):
        with open(site.path("keys", name), "wb") as file:
            file.write(content)
    site.start()
    site.write(URI, SECRET)
    assert site.knarr(*remote_options(site, "laptop"), "read", URI) == SECRET
    has(site.refused(*remote_options(site, "unknown"), "read", URI), "does not know our key")


def test_a_copy_of_a_key_is_a_warning(site):
    """An editor leaves copies, and so does a program that synchronises the directory."""
    def copy(name, to):
        shutil.copy(site.path("keys", name), site.path("keys", to))

    set_up(site)
    copy("laptop", "laptop~")
    copy("server", "server.bak")
    site.start()
    has(site.logged(), "key_twice", "keys/laptop\" other=", "keys/laptop~\"", "keys/server.bak\"")
    site.write(URI, SECRET)
    copy("laptop", "laptop.sync-conflict-1")
    assert site.knarr(*remote_options(site, "laptop"), "read", URI) == SECRET
    has(site.logged(), "keys/laptop.sync-conflict-1\"")
    site.knarr("config", "reload")
    has(site.run("doctor").stdout.decode(), "WARN  ", "keys/laptop~ has the key of ", "keys/server.bak has")
    assert site.stop() == 0


def test_a_client_refuses_a_server_with_another_key(site):
    set_up(site)
    site.start()
    os.unlink(site.path("elsewhere/server"))
    os.link(site.path("elsewhere/unknown"), site.path("elsewhere/server"))
    has(site.refused(*remote_options(site, "laptop"), "write", URI, "--content", SECRET),
        "keys are wrong or missing")


def test_the_traffic_is_encrypted(site):
    set_up(site)
    site.start()
    wire = Wire(site.port)
    site.knarr(*remote_options(site, "laptop", wire.port), "write", URI, "--content", SECRET)
    assert site.knarr("read", URI) == SECRET
    assert len(wire.recorded) > len(SECRET), "bytes on the wire"
    assert SECRET.encode() not in wire.recorded, "the secret on the wire"


def test_the_server_does_not_start_if_its_secret_key_is_missing_or_readable_by_others(site):
    set_up(site)
    has(site.knarr("doctor"), "PASS  encrypted, for clients whose keys")
    os.chmod(site.path("keys/server_secret"), 0o644)
    has(site.run("doctor").stdout.decode(), "FAIL  others may read")
    assert site.spawn().wait() == 1
    has(site.logged(), "others may read the secret key", "server_secret")
    os.unlink(site.path("keys/server_secret"))
    assert site.spawn().wait() == 1
    has(site.logged(), "no key for encrypted connections", "knarr access keygen")


def test_keygen_never_replaces_a_key(site):
    file = site.path("key")
    site.knarr("access", "keygen", file)
    assert os.stat(file + "_secret").st_mode & 0o777 == 0o600
    has(site.refused("access", "keygen", file), "is there already")
    os.unlink(file)
    has(site.refused("access", "keygen", file), "is there already")
    site.knarr("access", "keygen", site.path("new/keys/server"))
    assert os.stat(site.path("new/keys")).st_mode & 0o777 == 0o700
    has(site.refused("access", "keygen", site.path("key_secret/server")), "cannot be written")  # that is a file
    has(site.refused("--endpoint", "tcp://127.0.0.1:9", "--server-key", file, "read", URI, code=2), "belong together")


def test_no_public_key_begins_with_a_dash(site):
    """One key in 85 would begin with a dash, and be taken for an option."""
    for i in range(400):
        site.knarr("access", "keygen", site.path("keys", str(i)))
    assert [name for name in os.listdir(site.path("keys"))
            if b'public-key = "-' in content_of(site.path("keys", name))] == []
