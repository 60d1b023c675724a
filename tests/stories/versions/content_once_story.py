"""A restore downloads each file once from a bucket or a worker, and still never completes a wrong one."""

import contextlib
import glob
import os
import select
import shutil
import socket
import threading

import msgpack
import pytest
import zmq

from support import MIB, TIMEOUT_SECONDS, backup, content_of, needs_root, same, tree, until
from support.buckets import store
from support.costs import Meter
from support.encryption import configure
from support.folders import folder, remove, rename, stopped
from support.placeholders import photo
from support.trees import URI, make
from support.versions import moment, now
from support.workers import FAR, Worker
from support.zmtp import next_answer

# Below one piece, encrypted as a whole, and encrypted in segments.
FILES = {**{"small/%d.jpg" % n: photo(n, 300_000) for n in range(5)},
         **{"large/%d.jpg" % n: photo(10 + n, 2 * MIB + 1000 * n) for n in range(6)},
         "film.mp4": photo(20, 9 * MIB)}
SIZE = sum(map(len, FILES.values()))
FILM = photo(30, 3 * MIB)


def files(site):
    return {name.decode(): content for name, content in tree(site.path("source")).items()
            if content is not None and not name.startswith(b".knarr")}


class Tap:
    """Stands between a worker and its server, and counts the bytes that the worker sends."""

    def __init__(self, site):
        self.path, self.target, self.sent = site.path("tap.sock"), site.path("data/.knarr/workers.sock"), 0
        self.listener = socket.create_server(self.path, family=socket.AF_UNIX)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, worker):
        with contextlib.suppress(OSError), worker, socket.socket(socket.AF_UNIX) as server:
            server.connect(self.target)
            while data := (source := select.select([worker, server], [], [])[0][0]).recv(MIB):
                self.sent += len(data) if source is worker else 0
                (server if source is worker else worker).sendall(data)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


@contextlib.contextmanager
def far_backup(site, request, kind, encrypts):
    """Serve a folder without a second copy. Yield a function that counts the bytes which the backup has sent."""
    make(site, FILES)
    if kind == "bucket":
        with Meter(request.getfixturevalue("service")) as meter:
            configure(site, store(meter, "far", keep_days=30), on=encrypts, knarr=folder(site, copy=False))
            site.start()
            site.in_sync()
            yield lambda: meter.requests.about("file").downloaded()
    else:
        configure(site, FAR, on=encrypts, knarr=folder(site, copy=False))
        site.start()
        with contextlib.closing(Tap(site)) as tap:
            Worker(site, "ipc://" + tap.path, backup=backup("far", site.path("far"), keep_days=30))
            site.in_sync()
            yield lambda: tap.sent


@contextlib.contextmanager
def downloads_once(sent, what):
    before = sent()
    yield
    assert SIZE <= sent() - before < 1.1 * SIZE, "%s: %d %%" % (what, 100 * (sent() - before) / SIZE)


@pytest.mark.parametrize("encrypts", (False, True))
@pytest.mark.parametrize("kind", ("worker", pytest.param("bucket", marks=pytest.mark.slow)))
def test_a_restore_downloads_each_file_once(site, request, kind, encrypts):
    with far_backup(site, request, kind, encrypts) as sent:
        os.utime(site.path("source/large/0.jpg"), (1e9, 1e9))
        rename(site, "large/1.jpg", "moved")
        site.in_sync()
        rename(site, "moved", "large/1.jpg")
        site.in_sync()
        with stopped(site):
            shutil.rmtree(site.path("source"))
        # The first request to a bucket has no range. The server hangs up early, but the meter would count all of it.
        until(lambda: site.run("cat", URI + "/film.mp4").returncode == 0, "the backup is connected")
        with downloads_once(sent, "placeholders"):
            site.knarr("restore", site.path("source"))
            site.in_sync()
        assert files(site) == FILES

        before = moment(site)
        remove(site, "small", "large", "film.mp4")
        make(site, {"note": b"later"})
        until(lambda: site.knarr("ls", URI).split() == ["note"], "the removal is seen")
        site.in_sync()
        with downloads_once(sent, "versions"):
            site.knarr("restore", site.path("source"), "--at", before)
            site.in_sync()
        assert files(site) == {**FILES, "note": b"later"}


@pytest.mark.parametrize("encrypts", (False, True))
def test_a_copy_under_another_name_is_downloaded_once(site, request, encrypts):
    with far_backup(site, request, "worker", encrypts) as sent:
        site.knarr("backup", "pause", "far")
        with stopped(site):
            for old, new in ("large/0.jpg", "swap"), ("film.mp4", "large/0.jpg"), ("swap", "film.mp4"), ("small", "tiny"):
                rename(site, old, new)
        until(lambda: site.run("stat", URI + "/small").returncode == 1 and site.run("stat", URI + "/tiny/4.jpg").returncode == 0
              and site.run("cat", URI + "/film.mp4").stdout == FILES["large/0.jpg"], "the moves are seen")
        before = sent()
        same(site.run("get", "-r", URI, site.path("out")).returncode, 0)
        assert sent() - before < 1.1 * SIZE + 2 * MIB, "each of the two swapped files may cost a look at the other one"
        assert {name.decode(): content for name, content in tree(site.path("out")).items() if content is not None} == files(site)


def forge(path, offset):
    """Change a byte as a hostile worker would: the file keeps its size and its time, and loses its block checksums."""
    before, content = os.stat(path), bytearray(content_of(path))
    content[offset] ^= 1
    with open(path, "r+b") as file:
        file.write(content)
    for name in os.listxattr(path):
        if name.startswith("user.knarr.sums"):
            os.removexattr(path, name)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def two_workers(site):
    make(site, {"film.mp4": FILM, "note": b"stays"})
    configure(site, FAR, {**FAR, "name": "second"}, on=False, knarr=folder(site, copy=False))
    site.start()
    for name in "far", "second":
        Worker(site, name=name, backup=backup(name, site.path(name), keep_days=30))
    site.in_sync()


def copy_of_film(site, place):
    return next(path for top, _, names in os.walk(site.path(place)) for path in (os.path.join(top, name) for name in names)
                if os.path.getsize(path) == len(FILM))


def lose_film(site, as_version):
    """Return the options that name the film's content from now on."""
    if not as_version:
        with stopped(site):
            shutil.rmtree(site.path("source"))
        until(lambda: all(site.run("cat", URI + "/note", "--at", now(), "--from", name).returncode == 0 for name in ("far", "second")), "the workers are back")
        return []
    before = moment(site)
    remove(site, "film.mp4")
    until(lambda: site.knarr("ls", URI).split() == ["note"], "the removal is seen")
    site.in_sync()
    return ["--at", before]


@pytest.mark.parametrize("as_version", (False, True))
@pytest.mark.parametrize("command", ("get", "restore"))
def test_a_wrong_copy_leads_to_another_one(site, command, as_version):
    two_workers(site)
    options = lose_film(site, as_version)
    forge(copy_of_film(site, "far"), 5)
    if command == "get":
        site.knarr("get", URI + "/film.mp4", site.path("out"), *options)
    else:
        site.knarr("restore", site.path("source"), *options)
    assert content_of(site.path("out" if command == "get" else "source/film.mp4")) == FILM


@pytest.mark.parametrize("case", ("removed", "placeholder", "part", "no temporary directory"))
def test_a_stream_of_a_version_has_the_good_copy_at_once(site, case):
    if case == "no temporary directory":
        site.server_environment["TMPDIR"] = site.path("absent")
    two_workers(site)
    options = lose_film(site, as_version=case != "placeholder") or ["--at", now()]
    forge(copy_of_film(site, "far"), 5)
    size = MIB if case == "part" else len(FILM)
    done = site.run("cat", URI + "/film.mp4", *options, *(["--limit", str(size)] if case == "part" else []))
    assert (done.returncode, done.stdout == FILM[:size]) == (0, True), done.stderr


@pytest.mark.parametrize("case", ("first read", "damaged after a read", "no temporary directory"))
def test_a_stream_of_a_placeholder_has_the_good_copy_at_once(site, case):
    if case == "no temporary directory":
        site.server_environment["TMPDIR"] = site.path("absent")
    two_workers(site)
    lose_film(site, as_version=False)
    if case == "damaged after a read":
        assert site.run("cat", URI + "/film.mp4").stdout == FILM
    forge(copy_of_film(site, "far"), 5)
    done = site.run("cat", URI + "/film.mp4")
    assert (done.returncode, done.stdout == FILM) == (0, True), done.stderr


def spools(site):
    """Return the server's open files in its temporary directory."""
    found = []
    for path in glob.glob("/proc/%d/fd/*" % site.servers[-1].pid):
        with contextlib.suppress(FileNotFoundError):
            found += [path] if os.readlink(path).startswith(site.path("temporary")) else []
    return found


@pytest.mark.parametrize("as_version", (False, True))
@pytest.mark.parametrize("encrypts", (False, True))
def test_a_stream_is_downloaded_once_and_leaves_no_plain_text(site, request, encrypts, as_version):
    needs_root()  # the server hides its open files
    film = FILES["film.mp4"]
    os.mkdir(site.path("temporary"))
    site.server_environment["TMPDIR"] = site.path("temporary")
    with far_backup(site, request, "worker", encrypts) as sent:
        options = ["--at", moment(site), "--from", "far"] if as_version else []
        before = sent()
        reading = site.start_client("cat", URI + "/film.mp4", *options)
        begin = reading.stdout.read(10)  # the full pipe now holds the command at its first pieces
        [spooled] = map(content_of, spools(site))
        assert len(spooled) == len(film) and film[MIB:MIB + 64] not in spooled
        assert begin + reading.stdout.read() == film and reading.wait() == 0
        assert len(film) <= sent() - before < 1.1 * len(film)
        until(lambda: not spools(site), "the spool is closed")


@pytest.mark.parametrize("as_version", (False, True))
def test_no_file_is_complete_if_all_copies_are_wrong(site, as_version):
    two_workers(site)
    options = lose_film(site, as_version)
    for place in "far", "second":
        forge(copy_of_film(site, place), 5)
    for _ in range(2):
        done = site.run("cat", URI + "/film.mp4", *options)
        assert done.returncode != 0 and not done.stdout


def test_a_wrong_beginning_is_not_completed_from_another_backup(site):
    two_workers(site)
    lose_film(site, as_version=False)
    forge(copy_of_film(site, "far"), 5)
    with zmq.Context() as context, context.socket(zmq.DEALER) as client:
        def read(piece):
            """Read as `get` does, with `verifies` and `may_restart`."""
            client.send(msgpack.packb(["READ", 1 + piece, URI + "/film.mp4", piece * MIB, MIB, 0, 0, 0, 0, 1, 1]))
            answer, *body = next_answer(client)
            return msgpack.unpackb(answer)[0], b"".join(body)

        client.linger, client.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        client.connect(site.endpoint())
        client.send(msgpack.packb(["GREET", 1, "story", "", ""]))
        client.recv()
        tag, first = read(0)
        assert tag == "CONTENT" and first != FILM[:MIB], "the scene broke: the first piece has not come from the forged copy"
        os.remove(copy_of_film(site, "far"))
        assert read(1) == ("CONTENT", FILM[MIB:2 * MIB])
        same(read(2)[0], "ANSWER")
    assert site.run("cat", URI + "/film.mp4").stdout == FILM
