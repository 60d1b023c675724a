"""What a row works with: an input, and either a running knarr or its peers."""

import contextlib
import functools
import itertools
import json
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from suite.server import MOST_SECONDS, Programs, Server
from suite.webdav import Nginx

ACCESS, SECRET, BUCKET = "bench", "the-secret-of-the-bench", "bench"
# Random bytes become words of letters, in lines of 64 bytes on average.
TEXT = b"abcdefghijklmnopqrstuvwxyz" * 8 + b" " * 44 + b"\n" * 4


def run(*words: str | Path, stdin: str = "", accepts: tuple[int, ...] = (0,)) -> str:
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=MOST_SECONDS)
    if done.returncode not in accepts:
        raise RuntimeError(f"{' '.join(map(str, words[:6]))}: {(done.stderr or done.stdout)[-500:]}")
    return done.stdout


def curl(requests: Iterable[dict[str, str]]) -> None:
    """Send the requests in turn, on one connection. Each is a dictionary of curl's options."""
    common = "fail\nsilent\nshow-error\ngloboff\nnoproxy = *\noutput = /dev/null\n"
    blocks = (common + "".join(f"{name} = {json.dumps(value)}\n" for name, value in request.items()) for request in requests)
    run("curl", "--fail-early", "--config", "-", stdin="next\n".join(blocks))


def until(condition: Callable[[], object], what: str) -> None:
    end = time.monotonic() + 60
    while True:
        with contextlib.suppress(OSError, RuntimeError):
            if condition():
                return
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.02)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


def await_port(port: int) -> None:
    def listens() -> bool:
        socket.create_connection(("127.0.0.1", port)).close()
        return True

    until(listens, f"nothing listens at port {port}")


@dataclass
class Input:
    """A directory of text files with the names 0, 1, ..."""

    directory: Path
    count: int
    size: int

    def __post_init__(self) -> None:
        self.directory.mkdir(parents=True)
        for file in self.files:
            file.write_bytes(os.urandom(self.size).translate(TEXT))

    @property
    def files(self) -> list[Path]:
        return [self.directory / str(number) for number in range(self.count)]


class Side(contextlib.ExitStack):
    """A directory, and the processes that serve a copy of the input from it."""

    def __init__(self, place: Path, data: Input) -> None:
        super().__init__()
        place.mkdir(parents=True)
        self.place, self.data = place, data
        self.names = [file.name for file in data.files]
        self.pids: list[int] = []
        self.numbers = itertools.count()

    def new_name(self) -> str:
        return f"new-{next(self.numbers)}"

    def new_path(self) -> Path:
        return self.place / self.new_name()

    def new_input(self) -> Input:
        """Make other files of the same sizes, because a backup links content that it already has."""
        return Input(self.new_path(), self.data.count, self.data.size)

    def spawn(self, *words: str | Path) -> None:
        log = self.enter_context(self.new_path().open("w"))
        process = self.enter_context(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        self.callback(process.terminate)
        self.pids.append(process.pid)

    def processes(self) -> Iterator[int]:
        for pid in self.pids:
            yield pid
            for file in Path(f"/proc/{pid}/task").glob("*/children"):
                with contextlib.suppress(OSError):  # the thread has just ended
                    yield from map(int, file.read_text().split())


class Peers(Side):
    """Each server starts when a row first needs it."""

    @functools.cached_property
    def nginx(self) -> str:
        server = self.enter_context(Nginx(str(self.place), self.data.directory))
        self.pids.append(server.process.pid)
        return str(server.url)

    @functools.cached_property
    def rclone(self) -> str:
        port, root = free_port(), self.new_path()
        root.mkdir()
        run("cp", "-r", self.data.directory, root / "data")
        self.spawn("rclone", "serve", "webdav", "--config", "", "--addr", f"127.0.0.1:{port}", root)
        await_port(port)
        return f"http://127.0.0.1:{port}"

    @functools.cached_property
    def rsync(self) -> str:
        port, conf = free_port(), self.new_path()
        conf.write_text(f"use chroot = no\nuid = {os.getuid()}\ngid = {os.getgid()}\n[there]\npath = {self.place}\nread only = no\n")
        self.spawn("rsync", "--daemon", "--no-detach", "--address=127.0.0.1", f"--port={port}", f"--config={conf}")
        await_port(port)
        return f"rsync://127.0.0.1:{port}/there"


class Knarr(Side):
    """A server with all its interfaces and one backup. The input is in `data`."""

    def __init__(self, place: Path, data: Input, programs: Programs, encrypts: bool) -> None:
        super().__init__(place, data)
        self.programs, self.encrypts = programs, encrypts
        self.bin = Path(programs.build, "bin")
        self.s3_port, self.key = free_port(), f"{ACCESS}:{SECRET}"
        self.s3 = f"http://127.0.0.1:{self.s3_port}/{BUCKET}"

    def knarr(self, *words: str | Path, accepts: tuple[int, ...] = (0,)) -> str:
        return run(self.bin / "knarr", "--config", self.place / "ov.conf", *words, accepts=accepts)

    def start(self, backup: dict[str, object], **settings: str) -> None:
        port = free_port()
        self.http = f"http://127.0.0.1:{port}"
        self.server = Server(self.programs, str(self.place), backups=0, items=[{"name": "copy", **backup}],
                             knarr={"http": True, **settings})
        self.server.configuration["server"] = {"port": port}
        self.server.configuration["s3_api"] = {"listen": f"127.0.0.1:{self.s3_port}",
                                               "keys": [{"access_key": ACCESS, "secret_key": SECRET, "buckets": ["*"]}]}
        if self.encrypts:
            self.server.configuration["encryption"] = {"enabled": True, "provider": "local",
                                                       "local": {"key_file": str(self.place / "root.key")}}
        (self.place / "ov.conf").write_text(json.dumps(self.server.configuration))
        if self.encrypts:
            self.knarr("key", "init")
        self.enter_context(self.server)
        assert self.server.process
        self.pids.append(self.server.process.pid)
        await_port(port)
        await_port(self.s3_port)
        self.knarr("mkdir", f"s3://{BUCKET}")

    def start_with_disk(self) -> None:
        self.start({"backend": "local", "local": {"local_dir": str(self.place / "copy")}})
        self.knarr("put", "-r", self.data.directory, "data")
        self.knarr("wait")

    def start_with_worker(self, serves: bool) -> None:
        endpoint, port = f"tcp://127.0.0.1:{free_port()}", free_port()
        (self.place / "workers").mkdir()
        for name in ("workers/server", "key"):
            run(self.bin / "knarr", "access", "keygen", self.place / name)
        region = {"serve": [BUCKET], "encryption": {"enabled": False}} if serves else {}  # a region has no key
        self.start({"backend": "remote", **region}, worker_endpoint=endpoint, worker_curve_dir=str(self.place / "workers"))
        self.knarr("backup", "allow", "copy", self.place / "key")
        (self.place / "worker.conf").write_text(json.dumps({
            "server": endpoint, "key": str(self.place / "key"), "server_key": str(self.place / "workers/server"),
            **({"s3_api": {"listen": f"127.0.0.1:{port}", "server_url": f"http://127.0.0.1:{self.s3_port}"}} if serves else {}),
            "backup": {"name": "copy", "backend": "local", "local": {"local_dir": str(self.place / "copy")}}}))
        self.spawn(self.bin / "knarr-worker", "--config", self.place / "worker.conf")
        said = dict(line.split("=") for line in self.knarr("access", "add", "app", "--bucket", BUCKET).split())
        self.key = f"{said['AWS_ACCESS_KEY_ID']}:{said['AWS_SECRET_ACCESS_KEY']}"
        self.region = f"http://127.0.0.1:{port}/{BUCKET}"
        self.knarr("wait")

    def signed(self, url: str, **options: str) -> dict[str, str]:
        return {"url": url, "aws-sigv4": "aws:amz:us-east-1:s3", "user": self.key,
                "header": "x-amz-content-sha256: UNSIGNED-PAYLOAD", **options}

    def put_objects(self, data: Input, prefix: str) -> None:
        curl(self.signed(f"{self.s3}/{prefix}/{file.name}", **{"upload-file": str(file)}) for file in data.files)
        self.knarr("wait")

    @functools.cached_property
    def objects(self) -> list[str]:
        """Store the input through S3, and return the keys."""
        self.put_objects(self.data, "data")
        return [f"data/{name}" for name in self.names]

    def other(self, serves: bool) -> Knarr:
        """Start another server, whose only backup is a worker."""
        other = self.enter_context(Knarr(self.new_path(), self.data, self.programs, self.encrypts))
        other.start_with_worker(serves)
        self.pids += other.pids
        return other

    @functools.cached_property
    def with_worker(self) -> Knarr:
        return self.other(serves=False)

    @functools.cached_property
    def with_region(self) -> Knarr:
        return self.other(serves=True)
