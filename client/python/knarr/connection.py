"""A connection to the server, as docs/reference/protocol.md describes it.  For a single thread at a time."""

import collections
import contextlib
import errno
import itertools
import os
import re
import selectors
import socket
import struct
import sys
import time

import msgpack
import zmq

PROTOCOL = 1
UNKNOWN = 2**64 - 1  # a size; for `acks`: as configured
PING_SECONDS = 2
NODE_SECONDS, SEARCH_SECONDS = 0.2, 8  # for one node at first; longer than a failover
HEAD_START_SECONDS = 0.1  # of one address of a name before the next
PINGS_BYTES = 1024  # the kernel of a server that hangs still acknowledges our PINGs
NOT_GREETED = "GREET must come first"

CAUSES = {
    "not_found": errno.ENOENT, "already_exists": errno.EEXIST, "permission_denied": errno.EACCES,
    "not_a_directory": errno.ENOTDIR, "is_a_directory": errno.EISDIR, "directory_not_empty": errno.ENOTEMPTY,
    "invalid_path": errno.EINVAL, "invalid_argument": errno.EINVAL, "no_space": errno.ENOSPC,
    "too_large": errno.EFBIG, "timeout": errno.ETIMEDOUT, "conflict": errno.ESTALE, "cursor_expired": errno.ESTALE,
}

Answer = collections.namedtuple("Answer", "id outcome cause reason seq size hash required acked count is_busy",
                                defaults=(0, False))


class Error(OSError):
    """A refusal by the server.  Also an instance of Python's class for the cause, such as FileNotFoundError.

    cause   a name from docs/reference/protocol.md: "not_found"
    retry   True: the same request may succeed later
    seq     not 0: the primary has the change, but too few backups have acknowledged the change
    """

    cause, retry, seq = "", False, 0
    request = 0  # the id of the refused request


class CursorExpired(Error):
    """The server cannot tell what has changed since this cursor.  Forget your list of files, and begin without a cursor."""


class NotReceived(ConnectionError):
    """The request had no effect.  A new connection can safely repeat the request."""

    def __init__(self, *arguments, first=0):
        super().__init__(*arguments)
        self.first = first  # among several open requests, this holds from that id on


CLASSES = {kind: type(kind.__name__, (Error, kind), {}) for kind in (
    FileNotFoundError, FileExistsError, PermissionError, NotADirectoryError, IsADirectoryError, TimeoutError)}


def refusal(cause, reason, retry=False, seq=0, request=0):
    number = CAUSES.get(cause, errno.EIO)
    kind = CursorExpired if cause == "cursor_expired" else CLASSES.get(type(OSError(number, "")), Error)
    error = kind(number, reason)
    error.cause, error.retry, error.seq, error.request = cause, retry, seq, request
    return error


def unpack(data):
    """Return the messages in a header or a body."""
    unpacker = msgpack.Unpacker(unicode_errors="surrogateescape")
    unpacker.feed(data)
    return list(unpacker)


def no_answer(endpoint):
    return TimeoutError(errno.ETIMEDOUT, "no answer from %s. Does the server run, and are the permissions and keys right?"
                        % endpoint)


def first_to_accept(addresses, timeout):
    """Race TCP connections to (family, address) pairs, as in RFC 8305.  Return the first address that accepts, or None."""
    end, idle = time.monotonic() + timeout, collections.deque(addresses)
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as sockets:
        while time.monotonic() < end:
            if idle:
                family, address = idle.popleft()
                try:
                    attempt = sockets.enter_context(socket.socket(family))
                    attempt.setblocking(False)
                    with contextlib.suppress(BlockingIOError):
                        attempt.connect(address)
                    selector.register(attempt, selectors.EVENT_WRITE, (family, address))
                except OSError:
                    pass  # this machine lacks the family, or a route
            next_start = min(end, time.monotonic() + HEAD_START_SECONDS)
            while time.monotonic() < next_start:
                for key, _ in selector.select(next_start - time.monotonic()):
                    if not key.fileobj.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                        return key.data[1]
                    selector.unregister(key.fileobj).fileobj.close()
                    idle.append(key.data)  # the server may be starting
    return None


def dial(endpoint, timeout):
    """Return the endpoint with an address that answers.  ZeroMQ would use only the first address of a name.

    IPv4 goes first, because a server at "localhost" listens only there, and any user could take its port at ::1.
    """
    parts = re.fullmatch(r"tcp://\[?([^;]+?)\]?:(\d+)", endpoint)
    if not parts:
        return endpoint
    try:
        found = socket.getaddrinfo(*parts.groups(), type=socket.SOCK_STREAM)
    except (socket.gaierror, UnicodeError):
        raise OSError(errno.EHOSTUNREACH, "this machine finds no address for %s" % endpoint) from None
    addresses = sorted(dict.fromkeys((family, address) for family, *_, address in found), key=lambda pair: pair[0])
    address = addresses[0][1] if len(addresses) == 1 else first_to_accept(addresses, timeout)
    if not address:
        raise no_answer(endpoint)
    host, port = socket.getnameinfo(address, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)
    return ("tcp://[%s]:%s" if ":" in host else "tcp://%s:%s") % (host, port)


def moved_bytes(descriptor):
    """Return how many bytes a TCP connection has delivered in both directions.  0: the system does not tell."""
    if descriptor is None or sys.platform != "linux":
        return 0
    try:
        with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as duplicate:
            info = duplicate.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 136)
        return sum(struct.unpack_from("QQ", info, 120))  # tcpi_bytes_acked, tcpi_bytes_received
    except (OSError, struct.error):
        return 0


class Connection:
    """`keys`: the server's public key, and the client's public and secret key.  `timeout`: seconds of silence."""

    has_peers = False  # in a cluster

    def __init__(self, endpoint, account="", user="", keys=None, timeout=30):
        self.endpoint, self.timeout, self.last_id, self.process = endpoint, timeout, 0, os.getpid()
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger, self.socket.sndhwm = 0, 0
        self.socket.zap_domain = b"keyless"  # makes libzmq refuse ZMTP 1.0 and 2.0, which have no handshake
        self.poller, self.monitor, self.server, self.descriptor = zmq.Poller(), None, None, None
        self.poller.register(self.socket, zmq.POLLIN)
        try:
            if keys:
                self.socket.curve_serverkey, self.socket.curve_publickey, self.socket.curve_secretkey = keys
            # Without the monitor, ZeroMQ would hide a restart of the server.
            self.monitor = self.socket.get_monitor_socket(zmq.EVENT_DISCONNECTED, "inproc://" + os.urandom(16).hex())
            self.poller.register(self.monitor, zmq.POLLIN)
            address = dial(endpoint, timeout)
            self.socket.ipv6 = "[" in address
            self.socket.connect(address)
            self.greet(account, user)
        except BaseException:
            self.close()
            raise

    def greet(self, account, user):
        self.send("GREET", PROTOCOL, "knarr for Python", account, user)
        try:
            self.server, self.chunk, self.credit = self.receive("WELCOME")[1][1:4]
        except ConnectionResetError:
            raise NotReceived(errno.ECONNRESET, "%s closed the connection: the server stops, or the keys are wrong"
                              % self.endpoint) from None

    def close(self):
        if self.monitor and not self.socket.closed and self.process == os.getpid():
            self.socket.disable_monitor()
            self.monitor.close(0)
        self.socket.close()

    __del__ = close  # ZeroMQ would wait for ever to deliver an event to a closed monitor

    def is_usable(self):
        """False after a disconnection, with a message such as LEAVING, and in the child after a fork."""
        return self.process == os.getpid() and not self.poller.poll(0)

    def send(self, *header, body=b""):
        frames = [msgpack.packb(header, unicode_errors="surrogateescape"), body]
        self.socket.send_multipart(frames if len(body) else frames[:1])

    def request(self, tag, *fields, body=b""):
        """Send a message with a new id, and return the id."""
        self.last_id += 1
        self.send(tag, self.last_id, *fields, body=body)
        return self.last_id

    def wait(self):
        """Wait until a message arrives.  A busy server answers PING.  On a slow line, that answer may wait behind a
        large message, so the bytes of that message count as a sign of life, too."""
        end, moved = time.monotonic() + self.timeout, None
        while True:
            ready = dict(self.poller.poll(1000 * min(PING_SECONDS, self.timeout)))
            if self.socket in ready or self.socket.poll(0):
                return
            if ready:
                raise ConnectionResetError(errno.ECONNRESET, "the connection to %s was lost; a change may or may not "
                                           "have happened" % self.endpoint)
            before, moved = moved, moved_bytes(self.descriptor)
            if before is not None and moved > before + PINGS_BYTES:
                end = time.monotonic() + self.timeout
            if time.monotonic() >= end:
                raise no_answer(self.endpoint)
            if self.server:
                self.send("PING", 0)

    def receive_frames(self):
        """Return the frames of the next message.  The first message also tells us the connection's descriptor."""
        if self.descriptor is not None:
            return self.socket.recv_multipart()
        frames = self.socket.recv_multipart(copy=False)
        self.descriptor = frames[0].get(zmq.SRCFD) if self.endpoint.startswith("tcp://") else -1
        return [frame.bytes for frame in frames]

    def receive(self, *tags):
        """Return the next message with a wanted tag: the tag, the fields and the body.  A failed ANSWER raises Error."""
        while True:
            self.wait()
            header, *body = self.receive_frames()
            tag, *fields = unpack(header)[0]
            if tag == "LEAVING" and fields[0] < max(self.last_id, 1):
                raise NotReceived(errno.ECONNRESET, "the server stops", first=fields[0] + 1)
            if tag == "ANSWER":
                fields = Answer(*fields[:len(Answer._fields)])
            if tag == "ANSWER" and fields.outcome != 0:
                number, outcome, cause, reason, seq = fields[:5]
                if cause == "not_leader" and not number:
                    continue
                if cause == "not_leader" and self.has_peers:
                    raise NotReceived(errno.ECONNRESET, reason, first=number)
                if seq and fields.is_busy:  # the caller goes on waiting at the next server
                    return tag, fields, b""
                if reason != NOT_GREETED:
                    raise refusal(cause, reason, outcome == 1, seq, number)
                if number:  # the answer to a PING says nothing about the request
                    raise NotReceived(errno.ECONNRESET, "the server has forgotten the connection", first=number)
                raise ConnectionResetError(errno.ECONNRESET, "the server has forgotten the connection; a change may or "
                                           "may not have happened")
            if tag in tags and fields[0] != 0:
                return tag, fields, body[0] if body else b""

    def call(self, answer, tag, *fields, body=b""):
        """Send a request, and return the fields and the body of its single answer."""
        self.request(tag, *fields, body=body)
        return self.receive(answer)[1:]


def connect(endpoint, account, user, keys, timeout):
    """With a list of endpoints, find the leader: only the leader answers a PING."""
    nodes = re.split(r",(?=\w+://)", endpoint) if isinstance(endpoint, str) else endpoint
    if len(nodes) == 1:
        return Connection(nodes[0], account, user, keys, timeout)
    began, failure = time.monotonic(), None
    for node in itertools.cycle(nodes):
        try:
            connection = Connection(node, account, user, keys, NODE_SECONDS + (time.monotonic() - began) / 8)
            connection.call("ANSWER", "PING")
            connection.timeout, connection.has_peers = timeout, True
            return connection
        except OSError as error:
            failure = failure if isinstance(failure, Error) and not isinstance(error, Error) else error
        if time.monotonic() > began + min(timeout, SEARCH_SECONDS):
            raise failure
        time.sleep(0.01)
