"""Client: files by their names."""

import collections
import contextlib
import errno
import io
import json
import os
import re
import shutil
import subprocess

import zmq.auth

from .connection import UNKNOWN, NotReceived, connect, refusal, unpack
from .files import BUFFER_BYTES, READ_BYTES, READS_IN_FLIGHT, Reader, Receipt, TextWriter, Writer

SCHEME, S3_SCHEME = "viking://", "s3://"
HOW = {"w": 0, "a": 1, "x": 2}
ATTEMPTS = 6  # a single restart of the server may use up three
PAGE_ENTRIES = 1000
POLL_MS = 60_000
UNWRITABLE = re.compile("[#?]|%(?=[0-9A-F]{2})(?!23|25|3A|3F|5C|7B)", re.IGNORECASE)  # see base/names/uri.h

MTIME_WRAP = 15_280_000_000 * 10 ** 9  # from here on: the two's complement of a time before 1970

Entry = collections.namedtuple("Entry", "uri is_directory mode size mtime_ns")
Change = collections.namedtuple("Change", "kind name uri size mtime_ns hash")


def uri_of(name):
    name = os.fsdecode(name)
    if name.startswith("/"):
        raise ValueError("%r: a name is relative, as in 'photos/a.jpg', or begins with viking:// or s3://" % name)
    name = UNWRITABLE.sub(lambda sign: "%%%02X" % ord(sign[0]), name)
    return name if name.startswith((SCHEME, S3_SCHEME)) else SCHEME + "resources" + ("/" + name if name else "")


def ack_fields(wait=False, acks=None, timeout=None):
    return UNKNOWN if acks is None else acks, int(bool(wait)), max(1, round(timeout * 1000)) if timeout else 0


def signed_time(mtime_ns):
    return mtime_ns - 2 ** 64 if mtime_ns >= MTIME_WRAP else mtime_ns


def entries_of(body):
    return [Entry(uri, bool(is_directory), mode, size, signed_time(mtime_ns))
            for _, uri, is_directory, mode, size, mtime_ns, *_ in unpack(body)]


def change_of(_tag, uri, is_directory, _mode, size, mtime_ns, name="", _version=0, _attributes=b"", digest=b"", _since_ns=0,
              is_removed=False, *_):
    kind = "removed" if is_removed else "directory" if is_directory else "file"
    return Change(kind, name, uri, size, signed_time(mtime_ns), digest.hex())


def local_endpoint():
    """Ask the knarr command for the endpoint.  The command knows all rules of ov.conf."""
    if not shutil.which("knarr"):
        raise ValueError("name the server's endpoint: without the knarr command, the client cannot read ov.conf")
    done = subprocess.run(["knarr", "health", "--json"], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise ConnectionError(errno.ECONNREFUSED, done.stderr.strip())
    return json.loads(done.stdout)["endpoint"]


def load_keys(server_key, key):
    if not server_key and not key:
        return None
    if not server_key or not key:
        raise ValueError("server_key and key belong together")
    return zmq.auth.load_certificate(server_key)[0], *zmq.auth.load_certificate(os.fspath(key) + "_secret")


class Changes:
    """An iterator over the change feed.  After an error, you can go on iterating.

    cursor   where to go on after the change that you have got last.  Save it once you have handled that change.
    """

    def __init__(self, client, uri, cursor, follow):
        self.cursor, self._client, self._uri, self._follow = cursor, client, uri, follow
        self._page, self._next_cursor, self._has_more = collections.deque(), cursor, True
        self._fetch(0)  # so that "now" is the time of this call

    def __iter__(self):
        return self

    def __next__(self):
        while not self._page:
            if not self._has_more and not self._follow:
                self._has_more = True  # the next loop gets the later changes
                raise StopIteration
            self._fetch(POLL_MS if self._follow else 0)
        if len(self._page) == 1:
            self.cursor = self._next_cursor
        return self._page.popleft()

    def _fetch(self, wait_ms):
        fields, body = self._client._page("CHANGES", self._uri, self._next_cursor, wait_ms)
        self._page.extend(change_of(*entry) for entry in unpack(body))
        self._has_more, self._next_cursor = fields[2:4]
        if not self._page:
            self.cursor = self._next_cursor


class Client:
    """The files of an account.  Threads may share a client.

    endpoint          "ipc:///..." or "tcp://..."; a list for the nodes of a cluster; None: as the knarr command finds the server
    account, user     "": the server's defaults
    server_key, key   files from `knarr access keygen`, for an encrypted connection
    timeout           seconds of silence until the server counts as lost

    A name is a URI, or a path below viking://resources.  Methods that change files return a Receipt, and accept:
    wait=True for all backups, acks=N for N backups, timeout=SECONDS for these waits.  Failures are OSErrors.
    """

    def __init__(self, endpoint=None, *, account="", user="", server_key=None, key=None, timeout=30):
        self._arguments = (endpoint or local_endpoint(), account, user, load_keys(server_key, key), timeout)
        self._idle = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def __del__(self):
        self.close()

    def close(self):
        while getattr(self, "_idle", None):
            self._idle.pop().close()

    def _take(self):
        """Return a connection without an open request."""
        with contextlib.suppress(IndexError):
            while True:
                connection = self._idle.pop()
                if connection.is_usable():
                    return connection
                connection.close()
        return connect(*self._arguments)

    def _give(self, connection):
        self._idle.append(connection)

    def _run(self, function, repeats=NotReceived):
        """Call function(connection).  Close the connection after a failure: answers may still be on their way."""
        for attempt in range(1, ATTEMPTS + 1):
            try:
                with contextlib.ExitStack() as on_failure:
                    connection = self._take()
                    on_failure.callback(connection.close)
                    result = function(connection)
                    on_failure.pop_all()
                self._give(connection)
                return result
            except repeats:
                if attempt == ATTEMPTS:
                    raise

    def _read(self, function):
        """Like _run(), but repeat after any lost connection: a read changes nothing."""
        return self._run(function, ConnectionError)

    def _page(self, *request):
        return self._read(lambda connection: connection.call("PAGE", *request))

    def _change(self, *request, **options):
        fields = ack_fields(**options)
        return self._receipt(self._run(lambda connection: connection.call("ANSWER", *request, *fields))[0], fields)

    def _receipt(self, answer, fields):
        """Return the Receipt of a change.  If a restart has cut its wait for backups short, first wait at the next server."""
        receipt = Receipt(answer.seq, answer.size, answer.hash, answer.required, answer.acked)
        if answer.outcome == 0:
            return receipt
        _, waits, _ = fields  # only a wait for all backups excuses a disk that travels
        try:
            waited = self._read(lambda connection: connection.call("ANSWER", "WAIT_SYNC", receipt.seq, "", "", answer.count, waits))[0]
        except OSError as error:
            raise refusal(answer.cause, answer.reason, True, receipt.seq) from error
        acked = min(receipt.required, waited.acked)
        return receipt._replace(required=acked, acked=acked)

    def open(self, name, mode="rb", *, encoding="utf-8", newline=None, min_seq=0, **options):
        """Open a file.  Modes "r", "w", "a" and "x", with "b" for bytes.  A read includes the change with the number `min_seq`."""
        kind, is_text = mode.replace("b", "", 1).replace("t", "", 1), "b" not in mode
        if kind == "r" and not options:
            file = io.BufferedReader(Reader(self, uri_of(name), min_seq), BUFFER_BYTES)
            return io.TextIOWrapper(file, encoding, newline=newline) if is_text else file
        if kind not in HOW:
            raise ValueError("the mode is r, w, a or x, and only a write can wait")
        options = ack_fields(**options)
        file = Writer(self, uri_of(name), HOW[kind], options)
        return TextWriter(file, encoding, newline=newline) if is_text else file

    def put(self, source, name, **options):
        """Store a local file: a path, or a binary file object.  If the server restarts, a seekable file starts again."""
        with contextlib.nullcontext(source) if hasattr(source, "read") else open(source, "rb") as file:
            start = file.tell() if getattr(file, "seekable", bool)() else None
            for attempt in range(1, ATTEMPTS + 1):
                try:
                    with self.open(name, "wb", **options) as target:
                        shutil.copyfileobj(file, target, READ_BYTES)
                    return target.receipt
                except NotReceived:
                    if start is None or attempt == ATTEMPTS:
                        raise
                    file.seek(start)

    def get(self, name, target, *, min_seq=0):
        """Fetch a file to a binary file object, or to a path.  The path changes only when the copy is whole and durable."""
        with self.open(name, min_seq=min_seq) as source, opened_for_get(target) as file:
            shutil.copyfileobj(source, file, 2 * READS_IN_FLIGHT * READ_BYTES)

    def stat(self, name):
        return entries_of(self._page("STAT", uri_of(name))[1])[0]

    def ls(self, name="", *, recursive=False):
        """Return a list of Entry, also for names that begin with a dot."""
        entries, more, after = [], True, ""
        while more:
            fields, body = self._page("LIST", uri_of(name), after, PAGE_ENTRIES, int(not recursive), 1)
            more, after = fields[2:4]
            entries += entries_of(body)
        return entries

    def changes(self, name="", cursor=None, *, follow=False):
        """Return an iterator with a Change for each path below a directory that has changed since the cursor.

        Without a cursor, it begins with all files; with "now", it begins with none.  It ends when it has caught up, unless
        `follow` makes it wait for further changes.  In "s3://BUCKET", each name is a key.  May raise CursorExpired.
        """
        return Changes(self, uri_of(name), cursor or "", follow)

    def rm(self, name, *, recursive=False, **options):
        """Remove a file or a directory.  A missing file is no error."""
        if not os.fsdecode(name):
            raise ValueError("the name is empty")
        return self._change("DELETE", uri_of(name), int(bool(recursive)), **options)

    def rmdir(self, name, **options):
        """Remove a directory only if it is empty.  A missing directory is no error."""
        return self._change("DELETE_EMPTY", uri_of(name), **options)

    def mkdir(self, name, **options):
        """Create a directory and its parents.  A write needs no mkdir."""
        return self._change("MAKE", uri_of(name), 0, **options)

    def mv(self, name, new_name, **options):
        return self._change("MOVE", uri_of(name), uri_of(new_name), **options)


@contextlib.contextmanager
def opened_for_get(target, syncs=True):
    if hasattr(target, "write"):
        yield target
        return
    if os.path.exists(target) and not os.path.isfile(target):  # a device or a pipe must not be replaced
        with open(target, "wb") as file:
            yield file
        return
    target = os.path.realpath(os.fsdecode(target))
    temporary = os.path.join(os.path.dirname(target), ".knarr-get-" + os.urandom(8).hex())
    try:
        with open(temporary, "xb") as file:
            if os.path.exists(target):
                shutil.copymode(target, temporary)
            yield file
            file.flush()
            if syncs:
                os.fsync(file.fileno())
        os.replace(temporary, target)
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.remove(temporary)
