"""Many small files at once, so that they share their round trips and their waits for a disk."""

import contextlib
import ctypes
import errno
import os
import re
import sys
from collections.abc import Callable, Sequence
from typing import Any, BinaryIO

from .client import Client, ack_fields, opened_for_get, uri_of
from .connection import Connection, Error, NotReceived

CHANGES = 256
READS = 128  # each may become an open file
BYTES = 16 << 20
FEW_FILES = 16  # are synced one by one, so that we do not wait for the unwritten data of other programs
NATIVE_TYPES = {0xEF53, 0x58465342, 0x9123683E, 0xF2F52010, 0x2FC12FC1, 0x794C7630, 0x01021994}  # as disk_is_native() in C

Request = tuple[tuple[Any, ...], bytes]  # the header without its id, and the body
Reply = tuple[Any, bytes] | Error


def exchange(client: Client, tag: str, requests: Sequence[Request]) -> list[Reply]:
    """Send all requests, and return their replies in the same order.  After a restart, repeat those that had no effect."""
    replies: dict[int, Reply] = {}

    def run_round(connection: Connection) -> None:
        waiting = {connection.request(*header, body=body): i for i, (header, body) in enumerate(requests) if i not in replies}
        while waiting:
            try:
                _, fields, body = connection.receive(tag)
                replies[waiting.pop(fields[0])] = fields, body
            except Error as error:
                if error.request not in waiting:
                    raise
                replies[waiting.pop(error.request)] = error
            except NotReceived as error:
                if min(waiting) >= error.first:
                    raise
                raise ConnectionResetError(errno.ECONNRESET, "the server has stopped; some changes may or may not have "
                                           "happened") from error

    if requests:
        (client._run if tag == "ANSWER" else client._read)(run_round)
    return [replies[i] for i in range(len(requests))]


class Batch:
    """Runs at the end of a `with` block.  What was added before a failure still runs, but not after an interrupt."""

    def run(self) -> None:
        raise NotImplementedError

    def __enter__(self) -> Any:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not kind or issubclass(kind, Exception):
            self.run()


class ChangeBatch(Batch):
    """Changes of the same path keep their order.  run() raises the first failure, although later changes may have happened."""

    def __init__(self, client: Client, **options: Any) -> None:
        self.client, self.fields = client, ack_fields(**options)
        self.file_bytes: int = client._run(lambda connection: min(connection.chunk, connection.credit))
        self.changes: list[tuple[Request, Callable[[], object] | None]] = []
        self.uris: set[str] = set()
        self.bytes = 0

    def add(self, tag: str, name: str, *fields: Any, body: bytes = b"", instead: Callable[[], object] | None = None) -> None:
        """`instead` is called if the server refuses the change."""
        uri = uri_of(name)
        if uri in self.uris or len(self.changes) == CHANGES or self.bytes + len(body) > BYTES:
            self.run()
        self.changes.append((((tag, uri, *fields, *self.fields), body), instead))
        self.uris.add(uri)
        self.bytes += len(body)

    def write(self, name: str, content: bytes) -> None:
        """The content may have up to `file_bytes`."""
        self.add("WRITE", name, 0, 0, len(content), 0, body=content)

    def run(self) -> None:
        changes, self.changes, self.uris, self.bytes = self.changes, [], set(), 0
        replies = exchange(self.client, "ANSWER", [request for request, _ in changes])
        for (request, instead), reply in zip(changes, replies, strict=True):
            is_busy = isinstance(reply, Error) and reply.cause == "would_block" and not reply.seq
            answer = exchange(self.client, "ANSWER", [request])[0] if is_busy else reply
            if not isinstance(answer, Error):
                self.client._receipt(answer[0], self.fields)
            elif instead and not answer.seq:
                instead()
            else:
                raise answer


class ReadBatch(Batch):
    """Reads whole files.  Each function gets its content in turn; or None, and must then read the file alone."""

    def __init__(self, client: Client, then: Callable[[], object] = lambda: None) -> None:
        """`then` is called after each run."""
        self.client, self.then = client, then
        self.file_bytes: int = client._run(lambda connection: connection.chunk)
        self.reads: list[tuple[Request, Callable[[bytes | None], object]]] = []
        self.bytes = 0

    def add(self, name: str, size: int, take: Callable[[bytes | None], object]) -> None:
        """`size`: the most that the file is expected to have."""
        if size > self.file_bytes:
            self.run()
            take(None)
            return
        if len(self.reads) == READS or self.bytes + size > BYTES:
            self.run()
        self.reads.append(((("READ", uri_of(name), 0, size, 0, 0, 0, 0), b""), take))
        self.bytes += size

    def run(self) -> None:
        reads, self.reads, self.bytes = self.reads, [], 0
        try:
            replies = exchange(self.client, "CONTENT", [request for request, _ in reads])
            for (_, take), reply in zip(reads, replies, strict=True):
                take(None if isinstance(reply, Error) or reply[0][2] != len(reply[1]) else reply[1])
        finally:
            self.then()


def sync_file_system(descriptor: int) -> bool:
    """Return False if that may not reach the disk, as on FUSE, or may hide an error, as before Linux 5.8."""
    if sys.platform != "linux" or [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] < [5, 8]:
        return False
    libc, statfs = ctypes.CDLL(None), (ctypes.c_ulong * 64)()
    if not hasattr(libc, "syncfs") or libc.fstatfs(descriptor, statfs) != 0 or statfs[0] not in NATIVE_TYPES:
        return False
    return bool(libc.syncfs(descriptor) == 0)


def sync_files(descriptors: Sequence[int]) -> None:
    by_device: dict[int, list[int]] = {}
    for descriptor in descriptors:
        by_device.setdefault(os.fstat(descriptor).st_dev, []).append(descriptor)
    for group in by_device.values():
        if len(group) <= FEW_FILES or not sync_file_system(group[0]):  # which reports the errors since that file was opened
            for descriptor in group:
                os.fsync(descriptor)


class Drafts:
    """Local files that get their names after one shared sync."""

    def __init__(self) -> None:
        self.files: list[tuple[BinaryIO, contextlib.ExitStack]] = []

    def add(self, path: str, content: bytes) -> None:
        """The path must be free, or that of a regular file."""
        with contextlib.ExitStack() as stack:
            file = stack.enter_context(opened_for_get(path, syncs=False))
            file.write(content)
            file.flush()
            self.files.append((file, stack.pop_all()))

    def publish(self) -> None:
        files, self.files = self.files, []
        with contextlib.ExitStack() as all_files:  # after a failure, it removes the remaining drafts
            for _, stack in reversed(files):
                all_files.push(stack)
            sync_files([file.fileno() for file, _ in files])
