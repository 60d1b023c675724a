"""The rows. Each of their functions prepares one side, and returns the work that is timed.

knarr's writes end when the backup has them, so that no work is put off.
"""

import http.client
import importlib
import json
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from suite.wide.sides import BUCKET, Knarr, Peers, curl, run, until

type Work = Callable[[], object]
type Ours = Callable[[Knarr], Work]

ROOT = "viking://resources"
RARE, COMMON = "needle[0-9]", "ab"  # no line matches; one in 17 does
NO_MATCH = (0, 1)


@dataclass
class Baseline:
    name: str
    prepare: Callable[[Peers], Work]


@dataclass
class Feature:
    name: str
    prepare: Ours
    baseline: Baseline
    inputs: tuple[str, ...] = ("small", "large")
    counts_client: bool = True  # False: both sides have the same client, which would only blur the ratio


def steps(*works: Work) -> Work:
    return lambda: [work() for work in works]


# ---- peers and floors ----------------------------------------------------------------------------

def sha256(files: list[Path]) -> Work:
    return partial(run, "openssl", "dgst", "-sha256", *files)


def rsync(side: Peers) -> Work:
    return steps(partial(run, "rsync", "-a", side.data.directory, side.new_path()), partial(run, "sync", "-f", side.place))


def two_copies(side: Peers) -> Work:
    return steps(rsync(side), rsync(side), sha256(side.data.files))


def remove_two_copies(side: Peers) -> Work:
    copies = [side.new_input().directory for _ in range(2)]
    return steps(partial(run, "rm", "-r", *copies), partial(run, "sync", "-f", side.place))


def gnu_grep(pattern: str) -> Baseline:
    return Baseline("GNU grep", lambda side: partial(run, "grep", "-rnE", pattern, side.data.directory, accepts=NO_MATCH))


def nginx(**options: str) -> Baseline:
    return Baseline("nginx", lambda side: partial(curl, [{"url": f"{side.nginx}/{name}", **options} for name in side.names]))


def upload(url: str, files: list[Path]) -> Work:
    return partial(curl, [{"url": url, "request": "MKCOL"}, *({"url": f"{url}/{file.name}", "upload-file": str(file)} for file in files)])


def propfind(url: str) -> Work:
    return partial(curl, [{"url": url + "/data/", "request": "PROPFIND", "header": "Depth: 1"}] * 10)


def copy(url: str, name: str) -> Work:
    return partial(curl, [{"url": url + "/data/", "request": "COPY", "header": f"Destination: {url}/{name}/"}])


def http_client(side: Peers) -> Work:
    connection = http.client.HTTPConnection(side.nginx.removeprefix("http://"))
    side.callback(connection.close)

    def get(name: str) -> int:
        connection.request("GET", "/" + name)
        return len(connection.getresponse().read())

    return lambda: [get(name) for name in side.names]


def rsync_daemon(side: Peers) -> Work:
    return steps(partial(run, "rsync", "-a", side.data.directory, f"{side.rsync}/{side.new_name()}"), partial(run, "sync", "-f", side.place))


def synced_writes(side: Peers) -> Work:
    def write(directory: Path, content: bytes) -> None:
        directory.mkdir()
        for name in side.names:
            with (directory / name).open("wb", buffering=0) as file:
                file.write(content)
                os.fsync(file.fileno())

    content = os.urandom(side.data.size)
    return steps(partial(write, side.new_path(), content), partial(write, side.new_path(), content), sha256(side.data.files))


RSYNC = Baseline("rsync", rsync)
TWO_COPIES = Baseline("rsync twice, SHA-256", two_copies)
SYNCED_WRITES = Baseline("two synced writes, SHA-256", synced_writes)
ONE_HASH = Baseline("SHA-256", lambda side: sha256(side.data.files))
TWO_HASHES = Baseline("SHA-256 twice", lambda side: sha256(side.data.files * 2))
LS = Baseline("ls -l", lambda side: partial(run, "ls", "-l", side.data.directory))
TWO_LISTINGS = Baseline("ls -l twice", lambda side: partial(run, "ls", "-l", side.data.directory, side.data.directory))
FIND = Baseline("find", lambda side: partial(run, "find", side.data.directory, "-name", "*7", "-ls"))
GET, HEAD = nginx(), nginx(range="0-0")
RCLONE_PUT = Baseline("rclone's WebDAV", lambda side: upload(f"{side.rclone}/{side.new_name()}", side.data.files))
RCLONE_LIST = Baseline("rclone's PROPFIND", lambda side: propfind(side.rclone))
RCLONE_COPY = Baseline("rclone's COPY", lambda side: copy(side.rclone, side.new_name()))


# ---- knarr ---------------------------------------------------------------------------------------

def command(*words: str, accepts: tuple[int, ...] = (0,)) -> Ours:
    return lambda side: partial(side.knarr, *words, accepts=accepts)


def download(*words: str) -> Ours:
    return lambda side: partial(side.knarr, *words, side.new_path())


def copied(side: Knarr, work: Work) -> Work:
    return steps(work, partial(side.knarr, "wait"))


def stored(side: Knarr) -> str:
    name = side.new_name()
    side.knarr("put", "-r", side.new_input().directory, name)
    side.knarr("wait")
    return name


def restore(side: Knarr) -> Work:
    name = stored(side)
    side.knarr("rm", "-r", name, "--wait")
    return copied(side, partial(side.knarr, "restore", name))


def library(load: str, place: Callable[[Knarr], str] = lambda _: "data") -> Ours:
    return lambda side: partial(side.server.load, load, place(side), count=side.data.count, files=side.data.count,
                                size=side.data.size if load == "fill" else 0, drains="yes")


def python(side: Knarr) -> Any:
    sys.path.append(str(Path(__file__).resolve().parents[3] / "client/python"))
    return side.enter_context(importlib.import_module("knarr").Client(side.server.endpoint))


def python_read(side: Knarr) -> Work:
    client = python(side)

    def read(name: str) -> int:
        with client.open("data/" + name) as file:
            return len(file.read())

    return lambda: [read(name) for name in side.names]


def python_put(side: Knarr) -> Work:
    client, name, files = python(side), side.new_name(), side.new_input().files
    return copied(side, lambda: [client.put(file, f"{name}/{file.name}") for file in files])


def each(path: str) -> Ours:
    return lambda side: partial(curl, [{"url": f"{side.http}/{path}/data/{name}"} for name in side.names])


def page(path: str, **options: str) -> Ours:
    return lambda side: partial(curl, [{"url": f"{side.http}/api/v1/{path}", **options}] * 10)


def content_write(side: Knarr) -> Work:
    name = side.new_name()
    bodies = [{"uri": f"{ROOT}/{name}/{file.name}", "content": file.read_text(), "mode": "create"} for file in side.new_input().files]
    return copied(side, partial(curl, [{"url": side.http + "/api/v1/content/write", "json": json.dumps(body)} for body in bodies]))


def s3_get(side: Knarr) -> Work:
    return partial(curl, [side.signed(f"{side.s3}/{key}") for key in side.objects])


def s3_list(side: Knarr) -> Work:
    return partial(curl, [side.signed(f"{side.s3}?list-type=2&prefix={side.objects[0].split('/')[0]}")] * 10)


def region_get(side: Knarr) -> Work:
    far = side.with_region
    requests = [far.signed(f"{far.region}/{key}") for key in far.objects]
    until(lambda: run("curl", "--fail", "--noproxy", "*", far.region.removesuffix(BUCKET) + "minio/health/ready") == "", "no region")
    return partial(curl, requests)


def worker_backlog(side: Knarr) -> Work:
    far = side.with_worker
    far.knarr("backup", "pause", "copy")
    far.knarr("put", "-r", far.new_input().directory, far.new_name())
    return copied(far, partial(far.knarr, "backup", "resume", "copy"))


SMALL = ("small",)
over_http = partial(Feature, counts_client=False)

# The rows that read the whole store come first, while it has only the input.
FEATURES = [
    Feature("command verify", command("verify"), TWO_LISTINGS, SMALL),
    Feature("command verify --content", command("verify", "--content"), TWO_HASHES),
    Feature("command drill --all", command("drill", "--all"), ONE_HASH),
    Feature("command recover --to", download("recover", "data", "--to"), RSYNC),
    Feature("command ls -l", command("ls", "-l", "data"), LS, SMALL),
    Feature("command glob", command("glob", "**/*7", "-u", "data"), FIND, SMALL),
    Feature("command changes", command("changes", "data"), LS, SMALL),
    Feature("command grep, no match", command("grep", RARE, "-u", "data", accepts=NO_MATCH), gnu_grep(RARE)),
    Feature("command grep, many matches", command("grep", COMMON, "-u", "data"), gnu_grep(COMMON)),
    Feature("command get -r", download("get", "-r", "data"), RSYNC),
    Feature("command get -r --at", download("get", "-r", "--at", "0s", "data"), RSYNC),
    Feature("C stat", library("stat"), HEAD, SMALL),
    Feature("C get", library("get"), GET),
    Feature("Python read", python_read, Baseline("http.client, nginx", http_client)),
    over_http("HTTP content/download", each(f"api/v1/content/download?uri={ROOT}"), GET),
    over_http("HTTP content/read", each(f"api/v1/content/read?uri={ROOT}"), GET, SMALL),
    over_http("HTTP fs/stat", each(f"api/v1/fs/stat?uri={ROOT}"), HEAD, SMALL),
    over_http("WebDAV GET", each("webdav/resources"), GET),
    over_http("WebDAV PROPFIND", lambda side: propfind(side.http + "/webdav/resources"), RCLONE_LIST, SMALL),
    over_http("page list", page(f"fs/ls?uri={ROOT}/data&output=original&show_all_hidden=true&node_limit=100000"), RCLONE_LIST, SMALL),
    over_http("page search", page("search/glob", json=json.dumps({"uri": f"{ROOT}/data", "pattern": "**/*7*"})), RCLONE_LIST, SMALL),
    over_http("page deleted files", page(f"fs/deleted?uri={ROOT}/data"), RCLONE_LIST, SMALL),
    over_http("S3 GET", s3_get, GET),
    over_http("S3 list", s3_list, RCLONE_LIST, SMALL),
    over_http("region GET", region_get, GET),
    Feature("command put -r", lambda side: copied(side, partial(side.knarr, "put", "-r", side.new_input().directory, side.new_name())), TWO_COPIES),
    Feature("command cp -r", lambda side: copied(side, partial(side.knarr, "cp", "-r", "data", side.new_name())), TWO_COPIES),
    Feature("command rm -r", lambda side: copied(side, partial(side.knarr, "rm", "-r", stored(side))), Baseline("rm -r twice", remove_two_copies), SMALL),
    Feature("command restore", restore, TWO_COPIES),
    Feature("C write", library("fill", Knarr.new_name), SYNCED_WRITES),
    Feature("Python put", python_put, SYNCED_WRITES),
    over_http("HTTP content/write", content_write, RCLONE_PUT, SMALL),
    over_http("WebDAV PUT", lambda side: copied(side, upload(f"{side.http}/webdav/resources/{side.new_name()}", side.new_input().files)), RCLONE_PUT),
    over_http("WebDAV COPY", lambda side: copied(side, copy(side.http + "/webdav/resources", side.new_name())), RCLONE_COPY),
    over_http("S3 PUT", lambda side: partial(side.put_objects, side.new_input(), side.new_name()), RCLONE_PUT),
    Feature("worker backlog", worker_backlog, Baseline("rsync's daemon", rsync_daemon)),
]
