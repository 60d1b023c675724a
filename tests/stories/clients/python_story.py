"""The Python client in client/python: after `pip install`, with fsspec, and when things fail."""

import contextlib
import io
import os
import re
import shutil
import signal
import stat
import subprocess
import sys
import zipfile
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import msgpack
import pytest
import zmq

import knarr
from knarr.filesystem import KnarrFileSystem
from services import free_ports
from support import MIB, TIMEOUT_SECONDS, LeftOut, content_of, flaky, has, project_path, registries, tree, until

ROOT = project_path()
sys.dont_write_bytecode = True


def started(site, **more):
    site.configure(**more)
    site.start()
    return knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS)


def test_a_malformed_request_gets_the_name_of_its_wrong_field(site):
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
            assert answer[:4] == ["ANSWER", 7, 2, "invalid_argument"]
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


def copy_sources(site):
    """pip builds in the source tree.  A file keeps even root out of build/, as root's directory does with a user."""
    shutil.copytree(os.path.join(ROOT, "client/python"), site.path("source/client/python"))
    os.makedirs(site.path("source/docs/reference"))
    for name in ("pyproject.toml", "setup.cfg", "LICENSE", "docs/reference/python.md"):
        shutil.copy(os.path.join(ROOT, name), site.path("source", name))
    open(site.path("source/build"), "w").close()


@pytest.mark.slow
def test_the_newest_setuptools_builds_the_client_and_deprecates_nothing(site):
    newest = registries.from_pypi("setuptools", site.directory)
    if not newest:
        raise LeftOut("needs PyPI")
    copy_sources(site)
    # Without -S, setuptools would prefer the libraries of our environment to its own.
    done = subprocess.run([sys.executable, "-S", "-c", "from setuptools import build_meta; build_meta.build_wheel('..')"],
                          cwd=site.path("source"), env={"PYTHONPATH": newest}, capture_output=True, text=True)
    assert done.returncode == 0 and not re.search("SetuptoolsDeprecationWarning|Experimental", done.stderr), done.stderr
    with zipfile.ZipFile(site.path("knarr-%s-py3-none-any.whl" % knarr.__version__)) as wheel:
        has(" ".join(wheel.namelist()), "knarr/client.py", "/LICENSE")


def test_the_follower_of_the_page_for_applications_explains_a_wrong_socket_in_one_line(site):
    def complaint(program):
        done = subprocess.run([sys.executable, "-B", "-c", program], cwd=site.directory, capture_output=True, text=True,
                              env={"PYTHONPATH": os.path.join(ROOT, "client/python")}, timeout=20)
        assert done.returncode == 1 and done.stderr.count("\n") == 1, done.stderr
        return done.stderr

    page = content_of(os.path.join(ROOT, "docs/users/application.md")).decode()
    follower = re.search(r"file: follow.py -->\n```python\n(.*?)```", page, re.S)[1]
    has(complaint(follower), site.path("run/knarr.sock"), "is that the server's socket")
    os.mkdir(site.path("run"))
    os.mknod(site.path("run/knarr.sock"), stat.S_IFSOCK | 0o600)  # at which nobody listens
    has(complaint(follower.replace("+ socket)", "+ socket, timeout=0.1)")), "no answer from ipc://run/knarr.sock")


@pytest.mark.slow
def test_pip_installs_the_client_and_the_examples_run(site):
    """With Debian's Python and setuptools, the oldest that the client supports.  The examples of the documents run as printed."""
    copy_sources(site)
    environment = {**site.environment(), "PYTHONPATH": site.path("site")}

    def python(*words):
        done = subprocess.run(["/usr/bin/python3", *words], cwd=site.directory, env=environment, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    python("-m", "pip", "install", "--isolated", "--no-index", "--no-deps", "--no-build-isolation", "--target", "site",
           "./source")
    started(site)
    with open(site.path("a.jpg"), "wb") as file:
        file.write(b"photo")
    examples = re.findall(r"```python\n(.*?)```", content_of(os.path.join(ROOT, "docs/reference/python.md")).decode(), re.S)
    assert [python("-c", text) for text in examples] == [
        "['viking://resources/photos/a.jpg'] 5\n", "['a.jpg']\n['removed']\n", "['resources/table.csv']\n"]
    assert content_of(site.path("copy.jpg")) == b"photo"
    assert content_of(site.path("b1/default/resources/table.csv")) == b"a,b\n1,2\n"
    has(python(os.path.join(ROOT, "docs/examples/python_client.py")), "hello.txt 6\nhello\n")
    assert site.knarr("--version") == "knarr %s\n" % knarr.__version__


def test_put_get_open_ls_and_rm_work_for_all_sizes_and_from_several_threads(site):
    store = started(site)
    content = os.urandom(20 * MIB + 3)  # more than the server's credit
    for size in (0, 1, MIB, MIB + 1, len(content)):
        receipt = store.put(io.BytesIO(content[:size]), "d/a", wait=True)
        assert (receipt.size, receipt.acked) == (size, 1)
        assert read(store, "d/a") == content_of(site.path("b1/default/resources/d/a")) == content[:size], size
    with store.open("d/a") as file:
        for offset, length in ((5, 7), (7 * MIB - 1, 6 * MIB), (len(content) - 2, 9), (len(content) + 1, 1)):
            file.seek(offset)
            assert file.read(length) == content[offset:offset + length], offset
    for mode, text in (("x", "één\n"), ("a", "two\n")):
        with store.open("d/e/.text", mode) as file:
            file.write(text)
    with store.open("viking://resources/d/e/.text", "r") as file:
        assert list(file) == ["één\n", "two\n"]
    store.mv("d/a", "d/\udcff")
    assert [entry.uri.rstrip("/")[len("viking://resources/d/"):] for entry in store.ls("d", recursive=True)] == \
        ["e", "e/.text", "\udcff"]
    assert failure(FileExistsError, store.open("d/e/.text", "x").close).cause == "already_exists"
    failure(knarr.Error, store.rm, "d")
    failure(ValueError, store.rm, "", recursive=True)
    store.rm("d", recursive=True)
    failure(FileNotFoundError, store.open, "d/e/.text")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: store.put(io.BytesIO(b"%d" % number), "many/%d" % number), range(40)))
    with mock.patch("knarr.client.PAGE_ENTRIES", 7):
        assert sorted(int(read(store, entry.uri)) for entry in store.ls("many")) == list(range(40))


def test_no_failure_leaves_half_a_file(site):
    store = started(site)
    store.put(io.BytesIO(b"old"), "a")

    def interrupted(mode, data):
        with store.open("a", mode) as file:
            file.write(data)
            raise KeyError

    for mode, data in (("wb", b"new"), ("w", "new"), ("wb", bytes(3 * MIB))):
        failure(KeyError, interrupted, mode, data)
        store.open("a", mode).write(data)  # never closed
        assert read(store, "a") == b"old"
    stage = site.path("data/viking/.knarr-stage")
    until(lambda: not os.path.isdir(stage) or not os.listdir(stage), "the uploads are dropped")
    store.put(io.BytesIO(bytes(3 * MIB)), "b")
    with store.open("b") as file:
        file.read(1)
        store.put(io.BytesIO(bytes(4 * MIB)), "b")
        assert failure(knarr.Error, file.read).cause == "conflict"
    store.get("a", site.path("local"))
    failure(FileNotFoundError, store.get, "missing", site.path("local"))
    assert content_of(site.path("local")) == b"old"


def test_the_client_reports_missing_backups_and_lost_uploads_and_survives_a_restart(site):
    store = started(site, items=[flaky("b1", site.path("b1"), site.steer("control", "all down"))])
    error = failure(knarr.Error, store.put, io.BytesIO(b"1"), "a", wait=True, timeout=0.05)
    assert error.seq > 0, "the primary has the change"
    site.stop()
    site.start()
    assert read(store, "a") == b"1"
    file = store.open("a", "wb")
    file.write(bytes(3 * MIB))
    site.stop(signal.SIGKILL)
    failure(TimeoutError, knarr.Client(site.endpoint(), timeout=0.1).ls)
    site.start()
    failure(ConnectionError, file.close)
    assert read(store, "a") == b"1"


def test_the_client_uses_keys(site):
    port, = free_ports(1)
    for name in ("keys/server", "keys/laptop"):
        site.knarr("access", "keygen", name)
    site.configure(knarr={"endpoint": "tcp://*:%d" % port, "curve_dir": site.path("keys")})
    site.start()
    store = knarr.Client("tcp://127.0.0.1:%d" % port, server_key=site.path("keys/server"), key=site.path("keys/laptop"),
                         account="ann", timeout=TIMEOUT_SECONDS)
    store.put(io.BytesIO(b"1"), "a")
    assert content_of(site.path("data/viking/ann/resources/a")) == b"1"


def test_fsspec_lists_copies_and_removes(site):
    started(site)
    system = KnarrFileSystem(site.endpoint(), timeout=TIMEOUT_SECONDS)
    system.pipe({"resources/d/a": b"0123456789", "viking://resources/d/e/b": b"b"})
    system.makedirs("resources/d/empty", exist_ok=True)
    assert system.cat_file("resources/d/a", 2, -3) == b"23456"
    assert system.find("resources/d") == ["resources/d/a", "resources/d/e/b"]
    assert (system.du("resources/d"), system.isdir("resources/d/e"), system.exists("resources/d/a/x")) == (11, True, False)
    system.get("resources/d", site.path("got"), recursive=True)
    assert tree(site.path("got")) == {b"a": b"0123456789", b"e": None, b"e/b": b"b", b"empty": None}
    system.put(site.path("got"), "resources/again", recursive=True)
    system.mv("resources/again/a", "resources/again/c")
    assert system.cat("resources/again/c") == b"0123456789"
    system.rm("resources/d", recursive=True)
    assert system.find("resources") == ["resources/again/c", "resources/again/e/b"]
    assert system.ls("resources", detail=False) == ["resources/again"]


def test_names_with_and_work_as_typed(site):
    with started(site) as store:
        names = ["C#.md", "a%20b", "why?"]
        for name in names:
            store.put(io.BytesIO(name.encode()), "d#/" + name)
        assert sorted(site.on_primary()) == ["d#/" + name for name in names]
        assert [read(store, entry.uri).decode() for entry in store.ls("d#")] == names
        assert read(store, "d%23/C%23.md") == b"C#.md"


def test_the_example_of_the_protocol_puts_gets_and_lists(site):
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
    assert content_of(site.path("got")) == content
    has(run("ls", "viking://resources"), "viking://resources/a")


def test_fsspec_writes_only_below_the_target_also_for_the_root_and_for_a_hostile_listing(site):
    started(site)
    site.write("viking://resources/d/a", "a")
    fs = KnarrFileSystem(site.endpoint())
    os.mkdir(site.path("out"))
    fs.get("viking://", site.path("out/copy"), recursive=True)
    assert os.listdir(site.path("out")) == ["copy"]
    assert content_of(site.path("out/copy/resources/d/a")) == b"a"
    fs.copy("viking://", "s3://copy", recursive=True)
    assert [entry.uri for entry in fs.client.ls("s3://")] == ["s3://copy"]
    assert site.knarr("cat", "s3://copy/resources/d/a") == "a"

    site.write("s3://planted/a", "p")
    file = fs.client.stat("s3://planted/a")
    with mock.patch.object(fs.client, "ls", return_value=[file._replace(uri="viking://resources/d/../planted")]):
        has(str(failure(ValueError, fs.get, "resources/d", site.path("out/d"), recursive=True)), "is outside")
    with mock.patch.object(fs.client, "ls", return_value=[file]), contextlib.suppress(ValueError):
        fs.get("resources/d", site.path("out/d"), recursive=True)  # a newer fsspec finds a path below the target
    assert set(os.listdir(site.path("out"))) - {"d"} == {"copy"}
