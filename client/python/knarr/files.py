"""The file objects of Client.open().  Their memory does not grow with the file."""

import collections
import errno
import io
import time

from .connection import UNKNOWN

READS_IN_FLIGHT = 4
READ_BYTES = 1 << 20
BUFFER_BYTES = 16 << 10  # the least that a read fetches
FILL_SECONDS = 10  # the longest time to collect a part, because the server drops an upload that seems silent

Receipt = collections.namedtuple("Receipt", "seq size hash required acked")
Receipt.__doc__ = "A change: its number, the file's bytes and SHA-256, and the backups that were needed and had the change."


class Reader(io.RawIOBase):
    """Reads the version of the file at the time of open().  After a change of the file, reads fail with "conflict".

    The longer the reads go on in order, the further it reads ahead, up to READ_BYTES.
    """

    def __init__(self, client, uri, min_seq):
        super().__init__()
        self.client, self.name, self.min_seq = client, uri, min_seq
        self.position, self.version = 0, 0
        self.ahead, self.ahead_position = memoryview(b""), 0  # the last bytes that were read ahead
        self.run_bytes = 0  # that were read in order, up to the position
        fields, _ = client._read(lambda connection: connection.call("CONTENT", *self._request(0, 1)))
        self.size, self.version = fields[2:4]

    def _request(self, offset, length):
        return "READ", self.name, offset, length, self.version, 0, 0, self.min_seq

    def _fill(self, connection, into):
        """Fill the buffer.  Several reads overlap, and the answers arrive in any order."""
        offsets = range(0, len(into), connection.chunk)
        for turn in range(len(offsets) + READS_IN_FLIGHT - 1):
            if turn < len(offsets):
                length = min(connection.chunk, len(into) - offsets[turn])
                connection.request(*self._request(self.position + offsets[turn], length))
            if turn >= READS_IN_FLIGHT - 1:
                _, fields, body = connection.receive("CONTENT")
                start = fields[1] - self.position
                if len(body) != min(connection.chunk, len(into) - start):
                    raise OSError(errno.EIO, "the server sent too few bytes", self.name)
                into[start:start + len(body)] = body

    def _take_ahead(self, into):
        """Fill the start of the buffer from what was read ahead, and return the rest of it."""
        start = self.position - self.ahead_position
        known = self.ahead[start:start + len(into)] if start >= 0 else b""
        into[:len(known)] = known
        self.position += len(known)
        return into[len(known):]

    def readinto(self, buffer):
        into = memoryview(buffer).cast("B")[:max(0, self.size - self.position)]
        rest = self._take_ahead(into)
        window = min(2 * self.run_bytes, READ_BYTES, self.size - self.position)
        if 0 < len(rest) < window:
            ahead = memoryview(bytearray(window))
            self.client._read(lambda connection: self._fill(connection, ahead))
            self.ahead, self.ahead_position = ahead, self.position
            self._take_ahead(rest)
        elif len(rest):
            self.client._read(lambda connection: self._fill(connection, rest))
            self.position += len(rest)
        self.run_bytes += len(into)
        return len(into)

    def readall(self):
        buffer = bytearray(max(0, self.size - self.position))
        self.readinto(buffer)
        return bytes(buffer)

    def seek(self, offset, whence=io.SEEK_SET):
        position = offset + (0, self.position, self.size)[whence]
        if position < 0:
            raise OSError(errno.EINVAL, "a position before the start", self.name)
        if position != self.position:
            self.position, self.run_bytes = position, 0
        return position

    def readable(self):
        return True

    def seekable(self):
        return True


class Writer(io.BufferedIOBase):
    """The file changes at close(), as a whole.  discard(), a failure, or an exception in `with` leaves the old file."""

    def __init__(self, client, uri, how, options):
        super().__init__()
        self.client, self.name, self.how, self.options = client, uri, how, options
        self.connection, self.pending, self.sent = None, bytearray(), 0
        self.sent_at = None  # the time of the last part
        self.receipt = None  # after close()
        self.first_bytes = client._run(lambda connection: min(connection.chunk, connection.credit))

    def _request(self, size):
        return "WRITE", self.name, self.how, 0, size, 0, *self.options

    def _send(self, is_last):
        """Send the next part, within the server's credit."""
        if not self.connection:
            self.connection = self.client._take()
            self.id, self.credit = self.connection.request(*self._request(UNKNOWN)), self.connection.credit
        while self.pending and self.sent >= self.credit:
            self.credit += self.connection.receive("GO")[1][1]
        part = self.pending[:min(self.connection.chunk, self.credit - self.sent)]
        del self.pending[:len(part)]
        self.connection.send("DATA", self.id, self.sent, int(is_last and not self.pending), body=part)
        self.sent += len(part)
        self.sent_at = time.monotonic()

    def write(self, data):
        if self.closed:
            raise ValueError("write to a closed file")
        try:
            data = memoryview(data if memoryview(data).c_contiguous else bytes(data))
            data = data.cast("B") if data.nbytes else b""
            for start in range(0, len(data), self.first_bytes):
                self.pending += data[start:start + self.first_bytes]
                while len(self.pending) > self.first_bytes:
                    self._send(False)
            if self.connection and self.pending and time.monotonic() > self.sent_at + FILL_SECONDS:
                self._send(False)
        except BaseException:
            self.discard()
            raise
        return len(data)

    def _finish(self):
        """Complete the write.  A small file is a single request, so a restart of the server does not fail the write."""
        if not self.connection:
            return self.client._run(lambda connection: connection.call(
                "ANSWER", *self._request(len(self.pending)), body=self.pending))[0]
        self._send(True)
        while self.pending:
            self._send(True)
        answer = self.connection.receive("ANSWER")[1]
        self.client._give(self.connection)
        self.connection = None
        return answer

    def close(self):
        if self.closed:
            return
        try:
            self.receipt = self.client._receipt(self._finish(), self.options)
        finally:
            self.discard()

    def discard(self):
        """Cancel the write.  The server drops the upload of a closed connection."""
        if self.connection:
            self.connection.close()
        self.connection, self.pending = None, bytearray()
        super().close()

    def __exit__(self, kind, *_):
        self.discard() if kind else self.close()

    def __del__(self):
        self.discard()  # Python's default would store a half-written file

    def tell(self):
        return self.sent + len(self.pending)

    def writable(self):
        return True


class TextWriter(io.TextIOWrapper):
    """Text for a Writer, with the same rules."""

    def __exit__(self, kind, *_):
        self.buffer.discard() if kind else self.close()

    def __del__(self):
        self.buffer.discard()
