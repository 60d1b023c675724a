#!/usr/bin/python3
"""Clients on other machines: over tcp, encrypted, and only those whose keys the server knows."""

import os
import shutil
import socket
import threading

import paths  # noqa: F401
from services import free_ports
from support import content_of, has, main, same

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


def known_key(site):
    set_up(site)
    site.start()
    site.write(URI, SECRET)  # a client on the server's machine needs no key option
    same(site.knarr(*remote_options(site, "laptop"), "read", URI), SECRET)
    same(site.stop(), 0)


def unknown_key(site):
    set_up(site)
    site.start()
    site.write(URI, SECRET)
    has(site.refused(*remote_options(site, "unknown"), "read", URI), "does not know our key")
    has(site.refused("--endpoint", "tcp://127.0.0.1:%d" % site.port, "read", URI),
        "keys are wrong or missing")
    os.link(site.path("elsewhere/unknown"), site.path("keys/unknown"))
    same(site.knarr(*remote_options(site, "unknown"), "read", URI), SECRET)
    os.unlink(site.path("keys/laptop"))
    has(site.refused(*remote_options(site, "laptop"), "read", URI), "does not know our key")


def other_files(site):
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
    same(site.knarr(*remote_options(site, "laptop"), "read", URI), SECRET)
    has(site.refused(*remote_options(site, "unknown"), "read", URI), "does not know our key")


def copied(site):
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
    same(site.knarr(*remote_options(site, "laptop"), "read", URI), SECRET)
    has(site.logged(), "keys/laptop.sync-conflict-1\"")
    site.knarr("config", "reload")
    has(site.run("doctor").stdout.decode(), "WARN  ", "keys/laptop~ has the key of ", "keys/server.bak has")
    same(site.stop(), 0)


def impostor(site):
    set_up(site)
    site.start()
    os.unlink(site.path("elsewhere/server"))
    os.link(site.path("elsewhere/unknown"), site.path("elsewhere/server"))
    has(site.refused(*remote_options(site, "laptop"), "write", URI, "--content", SECRET),
        "keys are wrong or missing")


def encrypted_traffic(site):
    set_up(site)
    site.start()
    wire = Wire(site.port)
    site.knarr(*remote_options(site, "laptop", wire.port), "write", URI, "--content", SECRET)
    same(site.knarr("read", URI), SECRET)
    same(len(wire.recorded) > len(SECRET), True, "bytes on the wire")
    same(SECRET.encode() in wire.recorded, False, "the secret on the wire")


def refused_start(site):
    set_up(site)
    has(site.knarr("doctor"), "PASS  encrypted, for clients whose keys")
    os.chmod(site.path("keys/server_secret"), 0o644)
    has(site.run("doctor").stdout.decode(), "FAIL  others may read")
    same(site.spawn().wait(), 1)
    has(site.logged(), "others may read the secret key", "server_secret")
    os.unlink(site.path("keys/server_secret"))
    same(site.spawn().wait(), 1)
    has(site.logged(), "no key for encrypted connections", "knarr access keygen")


def keygen_replaces_nothing(site):
    file = site.path("key")
    site.knarr("access", "keygen", file)
    same(os.stat(file + "_secret").st_mode & 0o777, 0o600)
    has(site.refused("access", "keygen", file), "is there already")
    os.unlink(file)
    has(site.refused("access", "keygen", file), "is there already")
    site.knarr("access", "keygen", site.path("new/keys/server"))
    same(os.stat(site.path("new/keys")).st_mode & 0o777, 0o700)
    has(site.refused("access", "keygen", site.path("key_secret/server")), "cannot be written")  # that is a file
    has(site.refused("--endpoint", "tcp://127.0.0.1:9", "--server-key", file, "read", URI, code=2), "belong together")


def no_leading_dash(site):
    """One key in 85 would begin with a dash, and be taken for an option."""
    for i in range(400):
        site.knarr("access", "keygen", site.path("keys", str(i)))
    same([name for name in os.listdir(site.path("keys"))
          if b'public-key = "-' in content_of(site.path("keys", name))], [])


main([
    ("a client whose key the server knows is served from anywhere", known_key),
    ("an unknown key is refused, and keys are added and removed without a restart", unknown_key),
    ("other files in the key directory are ignored", other_files),
    ("a copy of a key is a warning", copied),
    ("a client refuses a server with another key", impostor),
    ("the traffic is encrypted", encrypted_traffic),
    ("the server does not start if its secret key is missing or readable by others", refused_start),
    ("keygen never replaces a key", keygen_replaces_nothing),
    ("no public key begins with a dash", no_leading_dash),
])
