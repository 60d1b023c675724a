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


def away(place, name, port=None):
    """The options of a client elsewhere with these keys."""
    return ("--endpoint", "tcp://127.0.0.1:%d" % (port or place.port),
            "--server-key", place.path("elsewhere/server"), "--key", place.path("elsewhere", name))


def set_up(place, **knarr):
    """A server for all addresses; "laptop" is known to it, "stranger" is not."""
    place.port, = free_ports(1)
    os.makedirs(place.path("keys"))
    os.makedirs(place.path("elsewhere"))
    place.knarr("keygen", place.path("keys/server"))
    for name in ("laptop", "stranger"):
        place.knarr("keygen", place.path("elsewhere", name))
    os.link(place.path("keys/server"), place.path("elsewhere/server"))
    os.link(place.path("elsewhere/laptop"), place.path("keys/laptop"))
    place.configure(knarr={"endpoint": "tcp://*:%d" % place.port, "curve_dir": place.path("keys"),
                           **knarr})


class Wire(threading.Thread):
    """Passes one connection on to a port, and keeps what went over it."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.ear = socket.create_server(("127.0.0.1", 0))
        self.port = self.ear.getsockname()[1]
        self.there = socket.create_connection(("127.0.0.1", port))
        self.heard = b""
        self.start()

    def pass_on(self, one, other):
        while True:
            try:
                some = one.recv(65536)
                other.sendall(some)
            except OSError:
                some = b""
            if not some:
                break
            self.heard += some
        for end in (one, other):
            end.close()

    def run(self):
        here, _ = self.ear.accept()
        threading.Thread(target=self.pass_on, args=(here, self.there), daemon=True).start()
        self.pass_on(self.there, here)


def known(place):
    set_up(place)
    place.start()
    place.write(URI, SECRET)  # on the server's machine nobody has to name a key
    same(place.knarr(*away(place, "laptop"), "read", URI), SECRET)
    same(place.stop(), 0)


def unknown(place):
    set_up(place)
    place.start()
    place.write(URI, SECRET)
    has(place.refused(*away(place, "stranger"), "read", URI), "does not know our key")
    has(place.refused("--endpoint", "tcp://127.0.0.1:%d" % place.port, "read", URI),
        "keys are wrong or missing")
    os.link(place.path("elsewhere/stranger"), place.path("keys/stranger"))
    same(place.knarr(*away(place, "stranger"), "read", URI), SECRET)
    os.unlink(place.path("keys/laptop"))
    has(place.refused(*away(place, "laptop"), "read", URI), "does not know our key")


def other_files(place):
    """What else lies in the directory is no key, and in nobody's way."""
    set_up(place)
    os.mkdir(place.path("keys/directory"))
    os.symlink("/nowhere", place.path("keys/link"))
    for name, content in (("empty", b""), ("noise", os.urandom(100000)),
                          ("half", b"curve\n    public-key = \"abc\"\n"),
                          ("long", b"curve\n    public-key = \"" + b"a" * 100000 + b"\"\n"),
                          ("none", b"curve\n    public-key = \"" + b"\x01 ~" * 13 + b"x\"\n")):
        with open(place.path("keys", name), "wb") as file:
            file.write(content)
    place.start()
    place.write(URI, SECRET)
    same(place.knarr(*away(place, "laptop"), "read", URI), SECRET)
    has(place.refused(*away(place, "stranger"), "read", URI), "does not know our key")


def copied(place):
    """An editor leaves copies, and so does a program that synchronises the directory."""
    def copy(name, to):
        shutil.copy(place.path("keys", name), place.path("keys", to))

    set_up(place)
    copy("laptop", "laptop~")
    copy("server", "server.bak")
    place.start()
    has(place.said(), "key_twice", "keys/laptop\" other=", "keys/laptop~\"", "keys/server.bak\"")
    place.write(URI, SECRET)
    copy("laptop", "laptop.sync-conflict-1")
    same(place.knarr(*away(place, "laptop"), "read", URI), SECRET)
    has(place.said(), "keys/laptop.sync-conflict-1\"")
    place.knarr("reload")
    has(place.run("doctor").stdout.decode(), "WARN  ", "keys/laptop~ has the key of ", "keys/server.bak has")
    same(place.stop(), 0)


def impostor(place):
    """A client believes only the server that it knows."""
    set_up(place)
    place.start()
    os.unlink(place.path("elsewhere/server"))
    os.link(place.path("elsewhere/stranger"), place.path("elsewhere/server"))
    has(place.refused(*away(place, "laptop"), "write", URI, "--content", SECRET),
        "keys are wrong or missing")


def unreadable(place):
    set_up(place)
    place.start()
    wire = Wire(place.port)
    place.knarr(*away(place, "laptop", wire.port), "write", URI, "--content", SECRET)
    same(place.knarr("read", URI), SECRET)
    same(len(wire.heard) > len(SECRET), True, "bytes on the wire")
    same(SECRET.encode() in wire.heard, False, "the secret on the wire")


def refused_start(place):
    set_up(place)
    has(place.knarr("doctor"), "PASS  encrypted, for clients whose keys")
    os.chmod(place.path("keys/server_secret"), 0o644)
    has(place.run("doctor").stdout.decode(), "FAIL  others may read")
    same(place.spawn().wait(), 1)
    has(place.said(), "others may read the secret key", "server_secret")
    os.unlink(place.path("keys/server_secret"))
    same(place.spawn().wait(), 1)
    has(place.said(), "no key for encrypted connections", "knarr keygen")


def kept(place):
    file = place.path("key")
    place.knarr("keygen", file)
    same(os.stat(file + "_secret").st_mode & 0o777, 0o600)
    has(place.refused("keygen", file), "is there already")
    os.unlink(file)
    has(place.refused("keygen", file), "is there already")
    place.knarr("keygen", place.path("new/keys/server"))
    same(os.stat(place.path("new/keys")).st_mode & 0o777, 0o700)
    has(place.refused("keygen", place.path("key_secret/server")), "cannot be written")  # that is a file
    has(place.refused("--endpoint", "tcp://127.0.0.1:9", "--server-key", file, "read", URI, code=2), "belong together")


def arguments(place):
    """One key in 85 would begin with a dash, and be taken for an option."""
    for i in range(400):
        place.knarr("keygen", place.path("keys", str(i)))
    same([name for name in os.listdir(place.path("keys"))
          if b'public-key = "-' in content_of(place.path("keys", name))], [])


main([
    ("a client whose key the server knows is served from anywhere", known),
    ("nobody else is, and keys come and go while it serves", unknown),
    ("what is no key in the directory does no harm", other_files),
    ("a copy of a key is a warning", copied),
    ("a client speaks with no other server", impostor),
    ("nobody on the way can read what is said", unreadable),
    ("without a key of its own that is secret, no server starts", refused_start),
    ("keys are made once, and never replaced", kept),
    ("no public key begins with a dash", arguments),
])
