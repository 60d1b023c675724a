"""Hostile peers on the server's socket can do little harm. Raw peers speak a part of ZMTP 3. Clients are DEALER sockets
that send forged messages. Growth is measured for the whole process, after a warm-up."""

import os
import resource
import socket
import struct
import time

import msgpack
import zmq

from support import MIB, TIMEOUT_SECONDS, content_of, until

PEERS = 20
LARGEST = MIB + (64 << 10)  # a frame: actors/runtime/actor.c
GROWTH_VIRTUAL = 32 * MIB
GROWTH_RESIDENT = 4 * MIB
UNREAD_BOUND = 64 * MIB  # of contents, for a client that reads nothing: actors/router/answers.c

# Signature, version 3.1, mechanism NULL, no server, filler.
GREETING = (b"\xff" + b"\0" * 8 + b"\x7f" + b"\x03\x01" + b"NULL".ljust(20, b"\0") + b"\0"
            + b"\0" * 31)
READY = b"\x04\x1c\x05READY\x0bSocket-Type\x00\x00\x00\x06DEALER"


# ---- the process, seen from outside ----------------------------------------------------------


def memory(server):
    with open("/proc/%d/status" % server.pid) as file:
        lines = dict(line.split(":", 1) for line in file)
    return tuple(int(lines[name].split()[0]) * 1024 for name in ("VmSize", "VmRSS"))


def grew_little(server, before, what, virtual=GROWTH_VIRTUAL, resident=GROWTH_RESIDENT):
    now = memory(server)
    for name, old, new, most in zip(("VmSize", "RSS"), before, now, (virtual, resident)):
        assert new - old <= most, "%s: %s grew by %.1f MiB" % (what, name, (new - old) / MIB)


# ---- peers and clients -------------------------------------------------------------------------


def raw(site, *pieces):
    peer = socket.socket(socket.AF_UNIX)
    peer.connect(site.path("data/.knarr/knarr.sock"))
    peer.sendall(b"".join(pieces))
    return peer


def is_closed(peer, seconds=TIMEOUT_SECONDS):
    """Return true if the server closes the connection. Discard all bytes before that."""
    peer.settimeout(seconds)
    try:
        while peer.recv(65536):
            pass
        return True
    except ConnectionError:
        return True
    except socket.timeout:
        return False


class Client:
    def __init__(self, site):
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger = 0
        self.socket.sndhwm = 0
        self.socket.rcvhwm = 1
        self.socket.rcvbuf = 4096
        self.socket.connect(site.endpoint())
        self.send_message("GREET", 1, "hostile", "", "")
        assert self.receive()[0] == "WELCOME"

    def send_message(self, *fields, body=None):
        frames = [msgpack.packb(fields)] + ([body] if body is not None else [])
        self.socket.send_multipart(frames)

    def receive(self):
        assert self.socket.poll(TIMEOUT_SECONDS * 1000), "no answer"
        header = self.socket.recv_multipart()[0]
        return msgpack.unpackb(header)

    def ping(self):
        begun = time.monotonic()
        self.send_message("PING", 1)
        assert self.receive()[:3] == ["ANSWER", 1, 0]
        return time.monotonic() - begun

    def is_served(self):
        """Wait for a quick answer. A busy machine may need several attempts."""
        until(lambda: self.ping() < 2, "an answer within 2 s")

    def close(self):
        self.socket.close()


def begin(site):
    """Start a server and warm it up, so that its usual memory is allocated."""
    site.configure()
    server = site.start()
    with open(site.path("large"), "wb") as file:
        file.write(os.urandom(3 * MIB))
    site.knarr("put", site.path("large"), "viking://resources/large")
    site.knarr("get", "viking://resources/large", site.path("back"))
    client = Client(site)
    for _ in range(100):
        client.ping()
    for i in range(30):  # connections that come and go, too
        Client(site).close()
    site.in_sync()
    return server, client


# ---- stories -------------------------------------------------------------------------------------


def test_20_peers_that_announce_8_gib_are_disconnected(site):
    server, client = begin(site)
    before = memory(server)
    assert not is_closed(raw(site, GREETING, READY), 0.5), "a peer that is polite was hung up on"
    peers = [raw(site, GREETING, READY, b"\x02" + struct.pack(">Q", 8 << 30), b"x" * 100)
             for _ in range(PEERS)]
    for peer in peers:
        assert is_closed(peer), "a peer that announced 8 GiB was kept"
    client.is_served()
    grew_little(server, before, "8 GiB frames")
    peers = [raw(site, GREETING, READY, b"\x03" + struct.pack(">Q", (1 << 63) - 1))
             for _ in range(PEERS)]
    for peer in peers:
        assert is_closed(peer)
    grew_little(server, before, "frames of 2^63-1 behind others")
    assert site.stop() == 0


def test_20_peers_that_announce_the_largest_allowed_frame_take_little_memory(site):
    """libzmq allocates an allowed frame before its bytes arrive."""
    server, client = begin(site)
    before = memory(server)
    peers = [raw(site, GREETING, READY, b"\x02" + struct.pack(">Q", LARGEST), b"x" * 100)
             for _ in range(PEERS)]
    for peer in peers:
        assert not is_closed(peer, 0.05)
    client.is_served()
    grew_little(server, before, "the largest frames")
    peer = raw(site, GREETING, READY, b"\x02" + struct.pack(">Q", LARGEST + 1))
    assert is_closed(peer), "a larger one was not refused"


def test_a_message_with_too_many_frames_is_refused_and_its_memory_returns(site):
    server, client = begin(site)
    before = memory(server)[1]
    for header, number in (msgpack.packb(["PING", 7]), 7), (b"no header", 0):
        for more in [b""] * 2, [bytes(MIB)] * 32:
            client.socket.send_multipart([header, *more])
            assert client.receive()[:4] == ["ANSWER", number, 2, "invalid_argument"]
    client.is_served()
    until(lambda: memory(server)[1] - before <= GROWTH_RESIDENT, "the frames' memory is free")


def test_peers_that_announce_8_gib_before_the_handshake_are_disconnected(site):
    server, client = begin(site)
    before = memory(server)
    commands = [b"\x06" + struct.pack(">Q", 8 << 30), b"\x02" + struct.pack(">Q", 8 << 30),
                b"\x04\xff" + b"\x05READY" + b"\xff" * 200, b"\x04\x07\x06READYX"]
    peers = [raw(site, GREETING, commands[i % len(commands)]) for i in range(PEERS)]
    for peer in peers:
        assert is_closed(peer), "a peer that never shook hands was kept"
    client.is_served()
    grew_little(server, before, "frames instead of READY")
    assert site.stop() == 0


def test_msgpack_bombs_take_little_memory_and_do_not_flood_the_log(site):
    server, client = begin(site)
    bombs = [b"\xdd\xff\xff\xff\xff", b"\xdf\xff\xff\xff\xff", b"\xdb\xff\xff\xff\xff",
             b"\xc6\xff\xff\xff\xff", b"\x92\xa4PING\xdd\xff\xff\xff\xff", b"\x91" * 65536,
             b"\xdc\xff\xff" * 20000, b"\x92\xa4PING\xc9\xff\xff\xff\xff\x01",
             b"\x92\xa4PING\xcb" + b"\0" * 8]
    for bomb in bombs:  # warms up the log and the allocator
        client.socket.send(bomb)
    client.ping()
    before = memory(server)
    peers = [Client(site) for _ in range(PEERS)]
    for _ in range(20):
        for peer in peers:
            for bomb in bombs:
                peer.socket.send(bomb)
        for peer in peers:  # drains libzmq's queues, which this test does not measure
            peer.ping()
    client.is_served()
    grew_little(server, before, "msgpack bombs")
    for peer in peers:
        peer.close()
    assert site.stop() == 0
    malformed, thrown = content_of(site.log.name).count(b" malformed "), 20 * PEERS * len(bombs)
    assert 0 < malformed < thrown / 10, "%d lines about %d bombs" % (malformed, thrown)


def test_an_incomplete_or_slow_handshake_times_out(site):
    server, client = begin(site)
    before = memory(server)
    whole = GREETING + READY
    peers = [raw(site, whole[:length]) for length in range(0, len(whole) - 1, 4)]
    slow = [raw(site) for _ in range(PEERS)]
    for i in range(30):  # a byte now and then
        for peer in slow:
            try:
                peer.send(whole[i:i + 1])
            except ConnectionError:
                pass
        client.is_served()
        time.sleep(0.1)
    grew_little(server, before, "%d half-open handshakes" % len(peers + slow))
    for peer in peers + slow:
        assert is_closed(peer), "a peer that never shook hands was kept"
    assert site.stop() == 0


def test_connections_above_the_limit_are_closed_until_other_connections_end(site):
    """The peers send no GREET. Without a limit they would take all descriptors, and libzmq would abort."""
    site.configure(knarr={"clients_max": 8})
    server = site.start()
    client = Client(site)
    resource.prlimit(server.pid, resource.RLIMIT_NOFILE, (300, 300))
    peers = [raw(site, GREETING, READY) for _ in range(15)]
    for peer in peers:
        assert not is_closed(peer, 0.05), "one of 16 was shut out"
    for _ in range(400):
        late = socket.socket(socket.AF_UNIX)
        late.connect(site.path("data/.knarr/knarr.sock"))
        assert is_closed(late), "one more than 16 was let in"
    client.is_served()
    for peer in peers:
        peer.close()
    Client(site).ping()
    site.write("viking://resources/a", "a", "--wait")
    assert site.stop() == 0


def test_a_connection_left_open_does_not_delay_the_end(site):
    server, client = begin(site)
    peers = [raw(site, GREETING[:i]) for i in range(PEERS)]
    for i in range(500):
        client.send_message("READ", 10 + i, "viking://resources/large", 0, MIB, 0, 0, 0, 0)
    assert site.stop() == 0
    for peer in peers:
        peer.close()


def test_10_000_unread_reads_cost_at_most_64_mib_and_delay_no_other_client(site):
    server, client = begin(site)
    greedy = Client(site)
    before = memory(server)
    for i in range(10000):
        greedy.send_message("READ", 10 + i, "viking://resources/large", i % 3 * MIB, MIB, 0, 0, 0, 0)
    pings = []
    end = time.monotonic() + 3
    while time.monotonic() < end:
        pings.append(client.ping())
        grew_little(server, before, "10,000 unread READs", UNREAD_BOUND + GROWTH_VIRTUAL,
                    UNREAD_BOUND)
    usual = sorted(pings)[len(pings) // 2]
    assert usual < 1, "another client waited for %.1f s" % usual
    site.write("viking://resources/b.txt", "b")
    contents = set()
    while len(contents) < 1024:  # the client now reads, and gets the answers within its limit
        tag, number, *_ = greedy.receive()
        if tag == "CONTENT":
            contents.add(number)
    assert contents == set(range(10, 1034))
    greedy.close()
    client.is_served()
    assert site.stop() == 0


def test_unread_answers_take_bounded_memory(site):
    server, client = begin(site)
    mute = Client(site)
    before = memory(server)
    for i in range(100000):
        mute.send_message("PING", 10 + i)
    client.is_served()
    grew_little(server, before, "100,000 unread PINGs", resident=8 * MIB)
    mute.close()
    assert site.stop() == 0


def test_unread_credit_takes_bounded_memory(site):
    server, client = begin(site)
    mute = Client(site)
    unknown = default = 2 ** 64 - 1
    mute.send_message("WRITE", 5, "viking://resources/slow", 0, 0, unknown, 0, default, 0, 0, body=b"x")
    before = memory(server)
    for i in range(1, 50000):
        mute.send_message("DATA", 5, i, 0, body=b"x")
    mute.send_message("DATA", 5, 50000, 1, body=b"x")
    until(lambda: os.path.exists(site.path("b1/default/resources/slow")), "the replica")
    assert os.path.getsize(site.path("b1/default/resources/slow")) == 50001
    grew_little(server, before, "50,000 pieces", resident=16 * MIB)
    mute.close()
    assert site.stop() == 0
