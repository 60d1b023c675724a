#!/usr/bin/python3
"""The Python client in client/python: after `pip install`, with fsspec, and when things fail."""

import contextlib
import io
import os
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import msgpack
import zmq

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.join(HERE, "../../..")
sys.dont_write_bytecode = True

import paths  # noqa: F401
import knarr
from knarr.filesystem import KnarrFileSystem
from services import free_ports
from support import TIMEOUT_SECONDS, content_of, flaky, has, main, same, tree, until

MIB = 1 << 20


def started(site, **more):
    site.configure(**more)
    site.start()
    return knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS)


def malformed(site):
    """For the author of another client."""
    started(site)
    write = ["WRITE", 7, "viking://resources/a", 0, 0, 1, 0, 0, 0, 0]
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, TIMEOUT_SECONDS * 1000
        socket.connect(site.endpoint())
        for request, reason in ((write[:8] + [True, 0], "WRITE: the field `wait` must be the integer 0 or 1"),
                                (write[:8] + [2, 0], "`wait` must be the integer 0 or 1"),
                                (write[:4] + [-1] + write[5:], "`offset` must be an unsigned integer"),
                                (["STAT", 7, b"viking://resources"], "`uri` must be a str"),
                                (["STAT", 7], "`uri` is missing"),
                                (["PING", 7, None], "no field may follow `id`"),
                                (["write", 7], "must name a request")):
            socket.send(msgpack.packb(request))
            answer = msgpack.unpackb(socket.recv())
            same(answer[:4], ["ANSWER", 7, 2, "invalid_argument"])
            has(answer[4], reason)


def read(store, name):
    with store.open(name) as file:
        return file.read()


def failure(kind, function, *arguments, **more):
    try:
        function(*arguments, **more)
    except kind as error:
        return error
    raise AssertionError("no %s" % kind.__name__)


def installed(site):
    """From a copy, because pip builds in the source tree.  The examples of the documents run as printed."""
    shutil.copytree(os.path.join(ROOT, "client/python"), site.path("source/client/python"))
    os.makedirs(site.path("source/docs/reference"))
    for name in ("pyproject.toml", "docs/reference/python.md"):
        shutil.copy(os.path.join(ROOT, name), site.path("source", name))
    environment = {**site.environment(), "PYTHONPATH": site.path("site")}

    def python(*words):
        done = subprocess.run([sys.executable, *words], cwd=site.directory, env=environment, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        same(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    python("-m", "pip", "install", "--isolated", "--no-index", "--no-deps", "--no-build-isolation", "--target", "site",
           "./source")
    started(site)
    with open(site.path("a.jpg"), "wb") as file:
        file.write(b"photo")
    examples = re.findall(r"```python\n(.*?)```", content_of(os.path.join(ROOT, "docs/reference/python.md")).decode(), re.S)
    same([python("-c", text) for text in examples], ["['viking://resources/photos/a.jpg'] 5\n", "['resources/table.csv']\n"])
    same(content_of(site.path("copy.jpg")), b"photo")
    same(content_of(site.path("b1/default/resources/table.csv")), b"a,b\n1,2\n")
    has(python(os.path.join(ROOT, "docs/examples/python_client.py")), "hello.txt 6\nhello\n")
    same(site.knarr("--version"), "knarr %s\n" % knarr.__version__)


def files(site):
    store = started(site)
    content = os.urandom(20 * MIB + 3)  # more than the server's credit
    for size in (0, 1, MIB, MIB + 1, len(content)):
        receipt = store.put(io.BytesIO(content[:size]), "d/a", wait=True)
        same((receipt.size, receipt.acked), (size, 1))
        assert read(store, "d/a") == content_of(site.path("b1/default/resources/d/a")) == content[:size], size
    with store.open("d/a") as file:
        for offset, length in ((5, 7), (7 * MIB - 1, 6 * MIB), (len(content) - 2, 9), (len(content) + 1, 1)):
            file.seek(offset)
            assert file.read(length) == content[offset:offset + length], offset
    for mode, text in (("x", "één\n"), ("a", "two\n")):
        with store.open("d/e/.text", mode) as file:
            file.write(text)
    with store.open("viking://resources/d/e/.text", "r") as file:
        same(list(file), ["één\n", "two\n"])
    store.mv("d/a", "d/\udcff")
    same([entry.uri.rstrip("/")[len("viking://resources/d/"):] for entry in store.ls("d", recursive=True)],
         ["e", "e/.text", "\udcff"])
    same(failure(FileExistsError, store.open("d/e/.text", "x").close).cause, "already_exists")
    failure(knarr.Error, store.rm, "d")
    failure(ValueError, store.rm, "", recursive=True)
    store.rm("d", recursive=True)
    failure(FileNotFoundError, store.open, "d/e/.text")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: store.put(io.BytesIO(b"%d" % number), "many/%d" % number), range(40)))
    with mock.patch("knarr.client.PAGE_ENTRIES", 7):
        same(sorted(int(read(store, entry.uri)) for entry in store.ls("many")), list(range(40)))


def nothing_half(site):
    store = started(site)
    store.put(io.BytesIO(b"old"), "a")

    def interrupted(mode, data):
        with store.open("a", mode) as file:
            file.write(data)
            raise KeyError

    for mode, data in (("wb", b"new"), ("w", "new"), ("wb", bytes(3 * MIB))):
        failure(KeyError, interrupted, mode, data)
        store.open("a", mode).write(data)  # never closed
        same(read(store, "a"), b"old")
    stage = site.path("data/viking/.knarr-stage")
    until(lambda: not os.path.isdir(stage) or not os.listdir(stage), "the uploads are dropped")
    store.put(io.BytesIO(bytes(3 * MIB)), "b")
    with store.open("b") as file:
        file.read(1)
        store.put(io.BytesIO(bytes(4 * MIB)), "b")
        same(failure(knarr.Error, file.read).cause, "conflict")
    store.get("a", site.path("local"))
    failure(FileNotFoundError, store.get, "missing", site.path("local"))
    same(content_of(site.path("local")), b"old")


def server_fails(site):
    store = started(site, items=[flaky("b1", site.path("b1"), site.steer("control", "all down"))])
    error = failure(knarr.Error, store.put, io.BytesIO(b"1"), "a", wait=True, timeout=0.05)
    same(error.seq > 0, True, "the primary has the change")
    site.stop()
    site.start()
    same(read(store, "a"), b"1")
    file = store.open("a", "wb")
    file.write(bytes(3 * MIB))
    site.stop(signal.SIGKILL)
    failure(TimeoutError, knarr.Client(site.endpoint(), timeout=0.1).ls)
    site.start()
    failure(ConnectionError, file.close)
    same(read(store, "a"), b"1")


def with_keys(site):
    port, = free_ports(1)
    for name in ("keys/server", "keys/laptop"):
        site.knarr("access", "keygen", name)
    site.configure(knarr={"endpoint": "tcp://*:%d" % port, "curve_dir": site.path("keys")})
    site.start()
    store = knarr.Client("tcp://127.0.0.1:%d" % port, server_key=site.path("keys/server"), key=site.path("keys/laptop"),
                         account="ann", timeout=TIMEOUT_SECONDS)
    store.put(io.BytesIO(b"1"), "a")
    same(content_of(site.path("data/viking/ann/resources/a")), b"1")


def with_fsspec(site):
    started(site)
    system = KnarrFileSystem(site.endpoint(), timeout=TIMEOUT_SECONDS)
    system.pipe({"resources/d/a": b"0123456789", "viking://resources/d/e/b": b"b"})
    system.makedirs("resources/d/empty", exist_ok=True)
    same(system.cat_file("resources/d/a", 2, -3), b"23456")
    same(system.find("resources/d"), ["resources/d/a", "resources/d/e/b"])
    same((system.du("resources/d"), system.isdir("resources/d/e"), system.exists("resources/d/a/x")), (11, True, False))
    system.get("resources/d", site.path("got"), recursive=True)
    same(tree(site.path("got")), {b"a": b"0123456789", b"e": None, b"e/b": b"b", b"empty": None})
    system.put(site.path("got"), "resources/again", recursive=True)
    system.mv("resources/again/a", "resources/again/c")
    same(system.cat("resources/again/c"), b"0123456789")
    system.rm("resources/d", recursive=True)
    same(system.find("resources"), ["resources/again/c", "resources/again/e/b"])
    same(system.ls("resources", detail=False), ["resources/again"])


def signs_in_names(site):
    with started(site) as store:
        names = ["C#.md", "a%20b", "why?"]
        for name in names:
            store.put(io.BytesIO(name.encode()), "d#/" + name)
        same(sorted(site.on_primary()), ["d#/" + name for name in names])
        same([read(store, entry.uri).decode() for entry in store.ls("d#")], names)
        same(read(store, "d%23/C%23.md"), b"C#.md")


def protocol_example(site):
    def run(*words):
        return subprocess.run([sys.executable, os.path.join(ROOT, "docs/examples/knarr_client.py"), site.endpoint(), *words],
                              check=True, capture_output=True, text=True, timeout=TIMEOUT_SECONDS).stdout

    site.configure()
    site.start()
    content = os.urandom(3 * MIB + 1)
    with open(site.path("source"), "wb") as file:
        file.write(content)
    has(run("put", site.path("source"), "viking://resources/a"), "%d bytes" % len(content))
    run("get", "viking://resources/a", site.path("got"))
    same(content_of(site.path("got")) == content, True)
    has(run("ls", "viking://resources"), "viking://resources/a")


def below_the_target(site):
    started(site)
    site.write("viking://resources/d/a", "a")
    fs = KnarrFileSystem(site.endpoint())
    os.mkdir(site.path("out"))
    fs.get("viking://", site.path("out/copy"), recursive=True)
    same(os.listdir(site.path("out")), ["copy"])
    same(content_of(site.path("out/copy/resources/d/a")), b"a")
    fs.copy("viking://", "s3://copy", recursive=True)
    same([entry.uri for entry in fs.client.ls("s3://")], ["s3://copy"])
    same(site.knarr("cat", "s3://copy/resources/d/a"), "a")

    site.write("s3://planted/a", "p")
    file = fs.client.stat("s3://planted/a")
    with mock.patch.object(fs.client, "ls", return_value=[file._replace(uri="viking://resources/d/../planted")]):
        has(str(failure(ValueError, fs.get, "resources/d", site.path("out/d"), recursive=True)), "is outside")
    with mock.patch.object(fs.client, "ls", return_value=[file]), contextlib.suppress(ValueError):
        fs.get("resources/d", site.path("out/d"), recursive=True)  # a newer fsspec finds a path below the target
    same(set(os.listdir(site.path("out"))) - {"d"}, {"copy"})


main([
    ("the example of the protocol puts, gets and lists", protocol_example),
    ("names with # and ? work as typed", signs_in_names),
    ("pip installs the client, and the examples run", installed),
    ("put, get, open, ls and rm work for all sizes, and from several threads", files),
    ("no failure leaves half a file", nothing_half),
    ("the client reports missing backups and lost uploads, and survives a restart", server_fails),
    ("a malformed request gets the name of its wrong field", malformed),
    ("the client uses keys", with_keys),
    ("fsspec lists, copies and removes", with_fsspec),
    ("fsspec writes only below the target, also for the root and for a hostile listing", below_the_target),
])
