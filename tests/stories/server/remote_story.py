#!/usr/bin/python3
"""Backups that workers have: processes of their own, here and in other regions."""

import json
import os
import random
import shutil
import signal
import struct
import subprocess
import threading
import time

import msgpack
import zmq
import zmq.auth
from zmq.utils.monitor import recv_monitor_message

import paths  # noqa: F401
from clock_story import Turning, turned
from disk_story import Mounted
from encryption_story import configure, damage, key_of, put
from envelope import unseal
from regions import Regions
from services import free_ports
from repair_story import ask
from support import (LINK_PROTOCOL, TIMEOUT_SECONDS, backup, content_of, failed_operations, has, main, same, seconds_of,
                     tree, until)

MIB = 1 << 20
ROOT = "viking://resources/"
FAR = {"name": "far", "backend": "remote"}
DOWN_SECONDS = 30  # a worker that is frozen is missed after 5


class Worker:
    """knarr-worker for the backup "far", with its place in the directory far/."""

    def __init__(self, place, server=None, name="far", environment=None, **more):
        self.place = place
        self.environment = {**os.environ, **(environment or {})}
        self.conf = place.path(name + ".conf")
        settings = {"server": server or "ipc://" + place.path("data/.knarr/workers.sock"),
                    "backup": backup("far", place.path("far")), **more}
        with open(self.conf, "w") as file:
            json.dump(settings, file)
        self.start()

    def start(self):
        self.process = subprocess.Popen(
            [os.path.join(self.place.programs, "knarr-worker"), "--config", self.conf], cwd=self.place.directory,
            env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self.place.log)
        self.place.servers.insert(0, self.process)  # ended with the others

    def stop(self, how=signal.SIGTERM):
        self.place.servers.remove(self.process)
        self.process.send_signal(how)
        status = self.process.wait(TIMEOUT_SECONDS)
        self.process.stdout.close()
        return status


def equal(place):
    same(tree(place.path("far")), tree(place.path("data/viking")))


def like_any_other(place):
    place.configure([FAR])
    place.start()
    place.write(ROOT + "a", "before it is there")
    place.knarr("put", "-", ROOT + "empty", stdin=b"")
    place.stop()
    place.start()  # now both are read from the primary
    worker = Worker(place)
    place.write(ROOT + "b", "hello", "--wait")
    place.knarr("put", "-", ROOT + "large", "--wait", stdin=os.urandom(MIB) * 40)
    place.knarr("mkdir", ROOT + "d")
    place.knarr("mv", ROOT + "large", ROOT + "d/large")
    place.knarr("rm", ROOT + "b")
    place.in_sync()
    equal(place)
    has(place.knarr("verify", "--content"), "far: 3 files, no findings")
    os.remove(place.path("far/default/resources/a"))
    same(memory_of(worker.process) < 32 * MIB, True)
    has(place.knarr("verify", code=1), "missing    far  viking://resources/a")
    same(place.stop(), 0)
    same(worker.stop(), 0)


def awaited(place):
    """Without a flush of its own, each write would wait ten seconds."""
    place.configure([FAR], knarr={"backup_flush_delay_ms": 10000})
    place.start()
    Worker(place)
    place.write(ROOT + "a", "1", "--wait")
    seconds = min(seconds_of(lambda: place.write(ROOT + name, "2", "--wait")) for name in "bc")
    assert seconds < 9, seconds
    equal(place)


def killed(place):
    """It gets what it lacks, whoever was killed."""
    place.configure([FAR, backup("b1", place.path("b1"))])
    place.start()
    worker = Worker(place)
    clients = place.workload("--threads", "6")
    for i in range(12):
        time.sleep(0.3 + i % 4 * 0.3)
        if i % 3 == 2:
            place.killed()
        else:
            worker.stop(signal.SIGKILL)
            time.sleep(i % 2)
            worker.start()
    place.judge(clients)
    equal(place)


def away(place):
    """Nobody waits for it; it is told by name."""
    def answered_before_it_was_missed():
        worker.process.send_signal(signal.SIGSTOP)
        place.write(ROOT + "b", "while it is frozen")
        if place.status("far")["state"] != "down":
            return True
        worker.process.send_signal(signal.SIGCONT)  # a busy machine may take as long as that
        place.in_sync()
        return False

    place.configure([FAR])
    place.start()
    place.write(ROOT + "a", "1")
    until(lambda: place.status("far")["state"] == "down", "it is down")
    has(place.status("far")["reason"], "no worker has connected")
    worker = Worker(place)
    place.in_sync()
    until(answered_before_it_was_missed, "a write does not wait for it")
    until(lambda: place.status("far")["state"] == "down", "it is down", DOWN_SECONDS)
    worker.process.send_signal(signal.SIGCONT)
    place.in_sync()
    equal(place)


def frozen_and_replaced(place):
    """What a frozen worker was asked, it does not do when it wakes up behind its successor."""
    place.configure([FAR])
    place.start()
    worker = Worker(place)
    place.write(ROOT + "a", "old", "--wait")
    worker.process.send_signal(signal.SIGSTOP)
    place.write(ROOT + "a", "never to be seen again")
    until(lambda: place.status("far")["state"] == "down", "it was given up")
    place.knarr("rm", ROOT + "a")
    Worker(place, name="other")
    until(lambda: "still writes to" in place.status("far").get("reason", ""), "it is told who is waited for")
    same(os.path.exists(place.path("far/default/resources/a")), True)
    worker.process.send_signal(signal.SIGCONT)
    place.in_sync()
    for _ in range(20):
        same(os.path.exists(place.path("far/default/resources/a")), False)
        time.sleep(0.05)


def frozen_in_a_rename(place):
    """The successor changes nothing until the frozen worker has finished its rename, or is killed."""
    place.configure([FAR])
    place.start()
    for end in (signal.SIGCONT, signal.SIGKILL):
        first = Worker(place, environment={"KNARR_FAULT": "call=rename path=/resources/f when=1 do=freeze"})
        place.write(ROOT + "a", str(end), "--wait")
        frozen = place.said().count("fault: freeze")
        second = Worker(place, name="other")
        for i in range(20):
            place.write(ROOT + "f%d" % i, "during %d" % end)
        until(lambda: place.said().count("fault: freeze") > frozen, "the first worker is frozen")
        until(lambda: "still writes to" in place.status("far").get("reason", ""), "the second worker waits")
        for i in range(20):
            place.write(ROOT + "f%d" % i, "after %d" % end)
        first.process.send_signal(end)
        place.in_sync()
        equal(place)
        time.sleep(1)
        equal(place)
        first.stop(signal.SIGKILL)
        same(second.stop(), 0)


def second_worker(place):
    """Both logs name the conflict.  The second worker gets the backup when the first worker ends."""
    place.configure([FAR])
    place.start()
    first = Worker(place)
    place.write(ROOT + "a", "1", "--wait")
    Worker(place, name="other")
    until(lambda: "another worker has this backup" in place.said(), "the second worker is refused")
    has(place.said(), "second_worker backup=far")
    place.write(ROOT + "b", "2", "--wait")
    same(first.stop(), 0)
    place.write(ROOT + "c", "3")
    place.in_sync()
    equal(place)


def sealed(place):
    """Encrypted before it leaves: the worker has no key, and there is no plain text at its place."""
    configure(place, {**FAR, "operations": [{"operation": "read", "priority": 1},
                                            {"operation": "write", "priority": 1}]})
    place.start()
    Worker(place)
    for name, size in (("small", 5), ("staged", 200000), ("large", 20 * MIB)):
        put(place, name, size, "x", "--wait")
        same(unseal(key_of(place), "/default/resources/" + name, content_of(place.path("far/default/resources", name))),
             b"x" * size)
        place.in_sync()  # nor does it lack anything above
        damage(place.path("data/viking/default/resources", name), 100)
        place.knarr("get", ROOT + name, place.path("got"))
        same(content_of(place.path("got")), b"x" * size)
    has(" ".join(place.knarr("key", "audit").split()), "far 3 files")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data"))
    os.remove(place.path("keys/master.key"))
    has(place.refused("key", "init"), "is missing, and what is stored at", "is encrypted")


def moved_and_replaced(place):
    """A backup that was the server's own, as docs/users/workers.md has it; then with a new worker and an empty place."""
    place.configure([backup("far", place.path("far"))])
    place.start()
    put(place, "a", MIB, "x", "--wait")
    same(place.stop(), 0)
    place.configure([FAR])
    place.start()
    worker = Worker(place)
    place.write(ROOT + "b", "1", "--wait")
    equal(place)
    same(place.status("far")["applied"], 1)
    place.stop()
    same(worker.stop(), 0)
    os.rename(place.path("far"), place.path("lost"))
    worker = Worker(place)
    place.knarr("backup", "accept", "far", name="knarrd")
    place.start()
    place.knarr("plan", "--apply", "--wait")
    place.in_sync()
    equal(place)


def not_mounted(place):
    """Whatever else is where its files were gets nothing, and says so; neither while the server runs nor when it starts."""
    place.configure([FAR])
    place.start()
    worker = Worker(place)
    place.write(ROOT + "a", "1", "--wait")
    place.stop()
    place.start()  # it has nothing to say to the worker before the next change
    place.in_sync()
    same(worker.stop(), 0)
    os.rename(place.path("far"), place.path("unmounted"))
    worker = Worker(place)
    for i in range(2):
        place.write(ROOT + "b%d" % i, "2")
        until(lambda: "backup 'far' is not found" in place.status("far")["reason"], "it is refused")
        same(place.status("far")["pending"], i + 1)
        same(os.path.exists(place.path("far")), False)
        if i == 0:
            place.stop()
            place.start()
    same(worker.stop(), 0)
    os.rename(place.path("unmounted"), place.path("far"))
    Worker(place)
    place.in_sync()
    equal(place)


def failures_of(place):
    """Some may be from before its first worker came."""
    return place.status("far")["failures"]


def strangers(place):
    """What comes from them is no worker's word, and takes no memory."""
    place.configure([FAR])
    server = place.start()
    Worker(place)
    place.write(ROOT + "a", "1", "--wait")
    chance = random.Random(1)
    hail = ["HAIL", LINK_PROTOCOL, "stranger", "far", 5, 1000]
    number = [0, 1, 2, 1 << 63, (1 << 64) - 1]
    failures = failures_of(place)
    before = memory_of(server)
    for _ in range(40):
        with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
            socket.linger = 1000  # so that all is sent
            socket.connect("ipc://" + place.path("data/.knarr/workers.sock"))
            for _ in range(250):
                message = [chance.choice([hail[0], "FAREWELL", "PROGRESS", "ASSIGN", "COMMIT"]),
                           *(chance.choice([value, chance.choice(number), "x" * 300]) for value in hail[1:])]
                head = struct.pack("<4Q", *(chance.choice(number) for _ in range(4)))
                socket.send_multipart(chance.choice([
                    [head, msgpack.packb(hail)], [head, msgpack.packb(message)], [head, msgpack.packb(message), os.urandom(9999)],
                    [head], [os.urandom(chance.randrange(100))], [b""] * 9]))
    place.write(ROOT + "a", "2", "--wait")
    equal(place)
    same(failures_of(place), failures)
    assert memory_of(server) < before + 16 * MIB, "from %d to %d bytes" % (before, memory_of(server))


class Twister(threading.Thread):
    """Stands between a worker and its server, and lets the worker say what it never would."""

    def __init__(self, place):
        super().__init__(daemon=True)
        self.endpoint = "ipc://" + place.path("twister.sock")
        self.worker, self.server = (zmq.Context.instance().socket(kind) for kind in (zmq.ROUTER, zmq.DEALER))
        self.worker.linger = self.server.linger = 0
        self.worker.bind(self.endpoint)
        self.server.connect("ipc://" + place.path("data/.knarr/workers.sock"))
        self.lies = []
        self.told = 0  # lies so far; the link numbers its messages
        self.start()

    def say(self, head, *rest):
        """To the server. The lies follow the next report."""
        session, number, *more = struct.unpack("<4Q", head)
        self.server.send_multipart([struct.pack("<4Q", session, number and number + self.told, *more), *rest])
        words = msgpack.unpackb(rest[0], raw=True) if rest else [None]
        while self.lies and words[0] == b"PROGRESS":
            message, *body = self.lies.pop()(words[2])
            self.told += 1
            self.server.send_multipart([struct.pack("<4Q", session, number + self.told, *more), msgpack.packb(message), *body])

    def run(self):
        poller = zmq.Poller()
        poller.register(self.worker, zmq.POLLIN)
        poller.register(self.server, zmq.POLLIN)
        while True:
            for socket, _ in poller.poll():
                frames = socket.recv_multipart()
                if socket is self.worker:
                    peer = frames[0]
                    self.say(*frames[1:])
                else:
                    self.worker.send_multipart([peer, *frames])


def lying(place):
    """The worker speaks for another backup, reports rows that nobody has offered, and sends the server's own messages."""
    def boast(session):
        result = ["RESULT", 0, "/default/resources/a", 1 << 62, 0, 0, "none", "", 0, 0, 0, 0]
        return ["PROGRESS", 1, session, 2, "", 0, *[1 << 62] * 7, 0, 0, 1 << 62, 1 << 62], msgpack.packb(result) * 100

    def pull(session):
        return [["PULL", 1, random.getrandbits(60), 0, os.urandom(50), 1 << 63, 1 << 63]]

    def ask_again(session):
        return [["RESEND", 1, session, "/../outside"]]

    def command(session):
        return ["ENQUEUE", 1, "/default/resources/a", "b1"], bytes(10000)

    place.configure([FAR, backup("b1", place.path("b1"))])
    server = place.start()
    twister = Twister(place)
    worker = Worker(place, twister.endpoint)
    place.write(ROOT + "a", "1", "--wait")
    place.knarr("sync", "pause", "b1")
    before = memory_of(server)
    twister.lies = [boast, pull, ask_again, command] * 1000
    put(place, "large", MIB, "x")
    until(lambda: not twister.lies, "the lies are told")
    place.write(ROOT + "a", "2")
    until(lambda: place.status("far")["pending"] == 0, "the session goes on")
    same(place.said().count(" admitted "), 1, "sessions")
    equal(place)
    same((place.status("b1")["pending"], "repairing" in place.said()), (2, False))
    same(worker.stop(), 0)
    assert most_memory_of(server) < before + 64 * MIB, "from %d to %d bytes" % (before, most_memory_of(server))


def of_another_version(place):
    """Both the worker and the server's log get the reason, whatever fields the other version adds."""
    place.configure([FAR])
    place.start()
    for version, more in ((3, [1, 0, 0, 0, 1, 1]), (LINK_PROTOCOL + 1, ["a field of the future"])):
        with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
            socket.linger, socket.rcvtimeo = 0, TIMEOUT_SECONDS * 1000
            socket.connect("ipc://" + place.path("data/.knarr/workers.sock"))
            socket.send_multipart([bytes(32), msgpack.packb(["HAIL", version, "knarr-worker", "far", 5, 0, 0, *more])])
            *answer, reason = msgpack.unpackb(socket.recv_multipart()[1])
        same(answer, ["ADMIT", LINK_PROTOCOL, 0, 2])
        has(reason, "the worker speaks protocol %d, and the server speaks protocol %d" % (version, LINK_PROTOCOL),
            "install the same version")
        until(lambda: reason in place.said(), "the log has the refusal")


def of_a_narrow_link(place):
    """4 MiB that cannot be compressed take four seconds at 8 Mbit/s, there and back."""
    place.configure([{**FAR, "operations": [{"operation": "read", "priority": 1},
                                            {"operation": "write", "priority": 1}]}])
    place.start()
    Worker(place, bandwidth_mbit=8)
    place.write(ROOT + "a", "1", "--wait")
    noise = os.urandom(4 * MIB)
    for act in (lambda: place.knarr("put", "-", ROOT + "large", "--wait", stdin=noise),
                lambda: place.knarr("get", ROOT + "large", place.path("got"))):
        seconds = seconds_of(act)
        assert seconds > 3, seconds
    same(content_of(place.path("got")) == noise, True)


class Server:
    """Of a worker, and as silent as the story wants it."""

    def __init__(self, place):
        self.endpoint = "ipc://" + place.path("server.sock")
        self.socket = zmq.Context.instance().socket(zmq.ROUTER)
        self.socket.linger = 0
        self.socket.bind(self.endpoint)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def hailed(self):
        """The sender of the next HAIL."""
        while self.socket.poll(TIMEOUT_SECONDS * 1000):
            peer, head, *header = self.socket.recv_multipart()
            if header and msgpack.unpackb(header[0])[0] == "HAIL":
                return peer
        raise AssertionError("the worker says nothing")

    def admit(self, peer, session):
        self.socket.send_multipart([peer, bytes(32), msgpack.packb(["ADMIT", LINK_PROTOCOL, session, 0, ""])])

    def beat(self, peer, session):
        self.socket.send_multipart([peer, struct.pack("<4Q", session, 0, 0, 0)])

    def order(self, peer, session, number, *message):
        self.socket.send_multipart([peer, struct.pack("<4Q", session, number, 0, 1), msgpack.packb(message)])


def given_up(place):
    """The server is silent for so long that the worker gives up, and then would go on."""
    with Server(place) as server:
        Worker(place, server.endpoint)
        first = server.hailed()
        server.admit(first, 7)
        peer = server.hailed()
        same(peer != first, True)
        server.admit(peer, 8)
        for session in (7, 8):
            server.order(peer, session, 1, "ACCESS", 0, 1, "far", 1, 1, "/.knarr-doctor%d" % session, "", 0, 0, 0, 0, 0, b"", 0)
        until(lambda: os.path.isdir(place.path("far/.knarr-doctor8")), "the new session works")
        same(os.path.isdir(place.path("far/.knarr-doctor7")), False)


def frozen_at(place, point, act):
    """There the worker is frozen for longer than a session lasts, which it then has given up."""
    with Server(place) as server:
        worker = Worker(place, server.endpoint, environment={"KNARR_FAULT": "call=point:%s do=freeze" % point})
        peer = server.hailed()
        server.admit(peer, 7)
        act(server, peer)
        until(lambda: "fault: freeze" in place.said(), "it is frozen")
        time.sleep(4.5)
        worker.process.send_signal(signal.SIGCONT)
        server.hailed()
        same(worker.stop(), 0)


def frozen_while_it_hears(place):
    """What it took from the connection before that does not renew the session."""
    frozen_at(place, "heard when=2", lambda server, peer: server.beat(peer, 7))


def memory_of(process):
    with open("/proc/%d/statm" % process.pid) as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def most_memory_of(process):
    """That it ever had."""
    with open("/proc/%d/status" % process.pid) as file:
        return next(int(line.split()[1]) << 10 for line in file if line.startswith("VmHWM"))


def redirected(place):
    """Files that are kept there alone are read from there."""
    place.configure([FAR], agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["far"]}]})
    place.start()
    Worker(place)
    put(place, "a.zip", 3 * MIB, "x")
    until(lambda: not os.path.exists(place.path("data/viking/default/resources/a.zip")), "it left the primary")
    place.knarr("get", ROOT + "a.zip", place.path("got"))
    same(content_of(place.path("got")), b"x" * 3 * MIB)


def looked_at(place):
    """doctor asks the server; without one it probes through the worker."""
    place.configure([FAR])
    place.start()
    worker = Worker(place)
    place.write(ROOT + "a", "1", "--wait")
    has(place.run("doctor", name="knarrd").stdout.decode(), "the server says: idle")
    same(place.stop(), 0)
    found = place.run("doctor", name="knarrd").stdout.decode()
    has(found, "remote at far: a test file was written, read, overwritten", "Backup far space")
    same(worker.stop(), 0)
    looking = subprocess.Popen([os.path.join(place.programs, "knarrd"), "doctor"], cwd=place.directory,
                               env=place.environment(), stdout=subprocess.PIPE)
    time.sleep(3)  # as long as it may take one that is far away to notice
    worker.start()
    has(looking.communicate()[0].decode(), "remote at far: a test file was written, read, overwritten")


def is_told(place, endpoint, key):
    """Whether a stranger with this key hears why it may not come in."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger = 0
        socket.curve_publickey, socket.curve_secretkey = zmq.auth.load_certificate(place.path(key + "_secret"))
        socket.curve_serverkey, _ = zmq.auth.load_certificate(place.path("keys/server"))
        events = socket.get_monitor_socket()
        socket.connect(endpoint)
        socket.send(b"")
        while events.poll(TIMEOUT_SECONDS * 1000):
            event = recv_monitor_message(events)["event"]
            if event in (zmq.EVENT_HANDSHAKE_FAILED_AUTH, zmq.EVENT_DISCONNECTED,
                         zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL):
                return event == zmq.EVENT_HANDSHAKE_FAILED_AUTH
        raise AssertionError("nothing happens")


def public_key(place, name):
    return content_of(place.path(name)).decode().split('public-key = "')[1][:40]


def known_by_its_key(place):
    port, = free_ports(1)
    place.configure([FAR, {"name": "near", "backend": "remote"}],
                    knarr={"worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": place.path("keys")})
    for name in ("far-key", "near-key", "stranger"):
        place.knarr("keygen", place.path(name))
    place.knarr("worker", "allow", "far", place.path("far-key"))
    place.knarr("worker", "allow", "near", place.path("near-key"))
    place.start()
    place.write(ROOT + "a", "1")

    def dial(key, server_key="keys/server"):
        return Worker(place, "tcp://127.0.0.1:%d" % port, key=place.path(key), server_key=place.path(server_key))

    for key, server_key in (("stranger", "keys/server"), ("near-key", "keys/server"), ("far-key", "stranger")):
        worker = dial(key, server_key)
        until(lambda: "unknown_key" in place.said(), "the first is not known")
        time.sleep(1.5)  # nothing comes of it
        same(place.status("far")["applied"], 0)
        same(worker.stop(), 0)
    same(place.said().count("unknown_key"), 1)
    same(is_told(place, "tcp://127.0.0.1:%d" % port, "stranger"), False)
    worker = dial("far-key")
    until(lambda: place.status("far")["pending"] == 0, "it is in sync")
    place.knarr("worker", "revoke", "far")
    until(lambda: "its key was revoked" in place.said(), "the server noticed")
    place.write(ROOT + "a", "2")
    until(lambda: place.status("far")["state"] == "down", "it is not let in any more")
    same(content_of(place.path("far/default/resources/a")), b"1")
    place.knarr("worker", "allow", "far", "--", public_key(place, "far-key"))
    until(lambda: place.status("far")["pending"] == 0, "it is again")
    same(content_of(place.path("far/default/resources/a")), b"2")


def one_key(place):
    """Somebody copied a key file: the first backup in ov.conf has the key, and the other one tells why it is down."""
    port, = free_ports(1)
    place.configure([FAR, {"name": "near", "backend": "remote"}],
                    knarr={"worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": place.path("keys")})
    place.knarr("keygen", place.path("key"))
    place.knarr("worker", "allow", "far", place.path("key"))
    has(place.run("worker", "allow", "near", place.path("key")).stderr.decode(), "keys/far", "keys/near")
    place.start()
    for name in ("near", "far"):
        Worker(place, "tcp://127.0.0.1:%d" % port, name, key=place.path("key"),
               server_key=place.path("keys/server"), backup=backup(name, place.path(name)))
    place.write(ROOT + "a", "1")
    until(lambda: place.status("far")["pending"] == 0, "the first is in sync")
    until(lambda: place.status("near")["state"] == "down", "the other is down")
    has(place.status("near")["reason"], "keys/near holds the same key as ", "keys/far, so only 'far' has it")
    same(os.path.exists(place.path("near/default")), False)
    place.knarr("reload")
    has(place.run("doctor").stdout.decode(), "keys/near has the key of ")
    place.knarr("keygen", place.path("other"))
    place.knarr("worker", "revoke", "near")
    place.knarr("worker", "allow", "near", place.path("other"))
    Worker(place, "tcp://127.0.0.1:%d" % port, "near", key=place.path("other"),
           server_key=place.path("keys/server"), backup=backup("near", place.path("near")))
    place.in_sync()


def several_keys(place):
    def listed(*more):
        return [(row["backup"], row["key"]) for row in json.loads(place.knarr("worker", "list", *more, "--json"))]

    place.configure([FAR], knarr={"worker_endpoint": "tcp://*:1935", "worker_curve_dir": place.path("keys")})
    same(listed(), [])
    keys = []
    for name in ("one", "other", "third"):
        place.knarr("keygen", place.path(name))
        for _ in range(2):  # the second time it is there already
            place.knarr("worker", "allow", "far", place.path(name))
        keys.append(("far", public_key(place, name)))
        same(listed("far"), keys)
    dashed = next(key for key, _ in iter(zmq.curve_keypair, None) if key[:1] == b"-").decode()  # knarr makes none
    place.knarr("worker", "allow", "far", "--", dashed)
    same(listed("far"), [*keys, ("far", dashed)])
    place.knarr("worker", "revoke", "far", "--", dashed)
    place.knarr("worker", "allow", "near", place.path("one"))
    same(listed("near"), [("near", keys[0][1])])
    place.knarr("worker", "revoke", "far", keys[1][1])
    same(listed("far"), [keys[0], keys[2]])
    has(place.refused("worker", "revoke", "far", place.path("other")), "far has no such key")
    has(place.knarr("worker", "list"), keys[0][1] + "  far\n", keys[0][1] + "  near\n", keys[2][1] + "  far\n")
    place.knarr("worker", "revoke", "far")
    same(listed(), [("near", keys[0][1])])
    has(place.refused("worker", "allow", "far..2", place.path("one"), code=2), "is not a name of a backup")


def both_have_keys(place):
    """Clients and workers are asked for theirs at doors of their own, and one opens no other."""
    port, clients_port = free_ports(2)
    place.configure([FAR], knarr={
        "worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": place.path("workers"),
        "endpoint": "tcp://*:%d" % clients_port, "curve_dir": place.path("clients")})
    os.mkdir(place.path("clients"))
    for name in ("clients/server", "clients/laptop", "far-key"):
        place.knarr("keygen", place.path(name))
    place.knarr("worker", "allow", "far", place.path("far-key"))
    place.start()
    Worker(place, "tcp://127.0.0.1:%d" % port, key=place.path("far-key"), server_key=place.path("workers/server"))
    place.write(ROOT + "a", "1", "--wait")
    equal(place)

    def away(key):
        return ("--endpoint", "tcp://127.0.0.1:%d" % clients_port, "--server-key", place.path("clients/server"),
                "--key", place.path(key), "read", ROOT + "a")

    same(place.knarr(*away("clients/laptop")), "1")
    has(place.refused(*away("far-key")), "does not know our key")


# ---- in other regions ---------------------------------------------------------------------------------

PORT = 1935


def apart(story):
    """With the server at home and its worker in another region, over an encrypted connection."""
    def tell(place):
        with Regions("home", "far") as net:
            place.configure([FAR], knarr={"worker_endpoint": "tcp://[::]:%d" % PORT,
                                          "worker_curve_dir": place.path("keys")})
            place.knarr("keygen", place.path("far-key"))
            place.knarr("worker", "allow", "far", place.path("far-key"))
            with net.inside("home"):
                place.start()
            story(place, net)
            end(place)
    return tell


def end(place):
    while place.servers:
        same(place.stop(), 0)


def dial(place, net, version=4, **more):
    address = net.address("home", version)
    with net.inside("far"):
        return Worker(place, "tcp://%s:%d" % (address if version == 4 else "[%s]" % address, PORT),
                      key=place.path("far-key"), server_key=place.path("keys/server"), **more)


def received(net):
    """Bytes, by all of that region."""
    process = net.run("far", ["cat", "/proc/net/dev"], stdout=subprocess.PIPE, text=True)
    lines = [line.split() for line in process.communicate()[0].splitlines()[2:]]
    return sum(int(line[1]) for line in lines if line[0] != "lo:")


def listens(net, region):
    """Does anything there wait for connections over TCP?"""
    process = net.run(region, ["cat", "/proc/net/tcp", "/proc/net/tcp6"], stdout=subprocess.PIPE, text=True)
    return any(line.split()[3] == "0A" for line in process.communicate()[0].splitlines())


def outbound_only(place, net):
    """The worker connects, and the server is connected to."""
    dial(place, net)
    place.write(ROOT + "a", "1", "--wait")
    same([listens(net, region) for region in ("home", "far")], [True, False])


def bad_link(place, net):
    """Slow, with loss, reordering and doubles; over IPv6."""
    net.link("home", "far", delay_ms=20, jitter_ms=5, loss=0.005, reorder=0.02, duplicate=0.01, rate_mbit=200)
    dial(place, net, 6)
    clients = place.workload("--threads", "2")
    time.sleep(3)
    place.judge(clients, backup="far")
    equal(place)


def narrow(place, net):
    """1 Mbit/s for what comes much faster, and then a good link again: nobody goes round in circles."""
    net.link("home", "far", delay_ms=75, rate_mbit=1)
    dial(place, net)
    clients = place.workload("--threads", "4")
    time.sleep(15)
    net.link("home", "far", delay_ms=5, rate_mbit=0)
    place.judge(clients, backup="far")
    equal(place)


def beside_a_large_one(place, net):
    """Of a large file no more is on a slow link than keeps it busy: what is small does not wait long behind that."""
    net.link("home", "far", delay_ms=20, rate_mbit=2)
    dial(place, net, bandwidth_mbit=2)
    place.write(ROOT + "a", "1", "--wait")
    before = received(net)
    place.knarr("put", "-", ROOT + "large", stdin=os.urandom(4 * MIB))  # 16 s
    until(lambda: received(net) > before + MIB, "it is on its way")
    for i in range(5):
        place.write(ROOT + "b%d" % i, "small", "--wait")
    same(place.status("far")["pending"], 1)
    net.link("home", "far", rate_mbit=0)
    place.in_sync()
    equal(place)


def cut_and_healed(place, net):
    """A large file arrives, however often the link is cut."""
    net.link("home", "far", delay_ms=10, rate_mbit=400)
    dial(place, net)
    place.write(ROOT + "a", "1", "--wait")
    place.knarr("put", "-", ROOT + "large", stdin=os.urandom(MIB) * 200)
    for one_way in (False, True, False):  # TCP survives some cuts, and a new session follows the other cuts
        time.sleep(0.6)
        net.cut("home", "far", one_way=one_way)
        time.sleep(2)
        net.heal("home", "far")
        time.sleep(1.4)
    place.in_sync()
    equal(place)


def down_for_a_while(place, net):
    """A transfer breaks off. The backup gets the newest version, even if only its bytes differ."""
    def write_anew():
        place.knarr("put", "-", ROOT + "large", stdin=os.urandom(MIB) * 200)

    def write_over():
        mtime_ns = os.stat(place.path("data/viking/default/resources/large")).st_mtime_ns
        same(ask(place, "WRITE", ROOT + "large", 3, 0, MIB, 0, 0, 0, 0, mtime_ns, body=os.urandom(MIB))[0][3], "none")

    net.link("home", "far", delay_ms=10, rate_mbit=400)
    dial(place, net)
    place.write(ROOT + "a", "1", "--wait")
    for meanwhile in (None, write_anew, write_over):
        before = received(net)
        place.knarr("put", "-", ROOT + "large", stdin=os.urandom(MIB) * 200)
        until(lambda: received(net) > before + 100 * MIB, "half of it is there")
        net.cut("home", "far")
        until(lambda: place.status("far")["state"] == "down", "it is down")
        if meanwhile:
            meanwhile()
        net.heal("home", "far")
        place.in_sync()
        equal(place)


def one_way(place, net):
    """The server is heard, and hears nothing; then the other way round."""
    dial(place, net)
    place.write(ROOT + "a", "1", "--wait")
    for sender, receiver in (("far", "home"), ("home", "far")):
        net.cut(sender, receiver, one_way=True)
        for i in range(20):
            place.write(ROOT + sender + str(i), "meanwhile")
        until(lambda: place.status("far")["state"] == "down", "it is down")
        net.heal("home", "far")
        place.in_sync()
    equal(place)


def full_region(place, net):
    """What does not fit there waits, and clients do not notice."""
    with Mounted(place, "far", 4 * MIB) as disk:
        dial(place, net)
        place.write(ROOT + "a", "1", "--wait")
        disk.fill()
        for i in range(10):
            place.knarr("put", "-", ROOT + "b%d" % i, stdin=os.urandom(MIB))
        until(lambda: "No space left" in place.status("far")["reason"], "it is told")
        disk.remount("size=%d" % (32 * MIB))
        disk.empty()
        place.knarr("sync", "retry", "--wait")
        equal(place)
        end(place)


def other_times(place, net):
    """The clocks of both jump, each by itself; who is there and for how long goes by another one."""
    with net.inside("far"):
        Worker(place, "tcp://%s:%d" % (net.address("home"), PORT), key=place.path("far-key"),
               server_key=place.path("keys/server"), environment=turned(place))
    place.write(ROOT + "a", "1", "--wait")
    place.knarr("rm", ROOT + "a", "--wait")  # the clients' history knows nothing of it
    failures = failures_of(place)
    clients = place.workload("--threads", "2")
    with Turning(place):
        time.sleep(3)
        place.in_sync()
    same(failures_of(place), failures)
    place.judge(clients, backup="far")
    equal(place)


def restarted(place, net):
    """The server and the worker, again and again, with clients at work and a long way between them."""
    net.link("home", "far", delay_ms=20)
    worker = dial(place, net)
    clients = place.workload("--threads", "4")
    for _ in range(4):
        time.sleep(1)
        same(place.stop(), 0)
        with net.inside("home"):
            place.start()
        same(worker.stop(), 0)
        with net.inside("far"):
            worker.start()
    place.judge(clients, backup="far")
    equal(place)
    count, failed = failed_operations(place.path("history"))
    same(failed, [])
    assert count > 100, count


def partitioned(place, net):
    """Longer than anybody waits: the worker gets what it lacks when it is back, and that once."""
    dial(place, net)
    place.write(ROOT + "a", "1", "--wait")
    net.cut("home", "far")
    for i in range(100):
        place.write(ROOT + "b%d" % i, "while it was away")
    place.knarr("put", "-", ROOT + "large", stdin=os.urandom(20 * MIB))
    until(lambda: place.status("far")["state"] == "down", "it is down")
    before = received(net)
    net.heal("home", "far")
    place.in_sync()
    assert received(net) - before < 30 * MIB, received(net) - before
    equal(place)


if __name__ == "__main__":
    main([
        ("a backup that a worker has is like any other", like_any_other),
        ("a client that waits for a worker does not wait for the delayed flush", awaited),
        ("a worker that is away costs nobody anything", away),
        ("kill -9 of the worker and of the server loses nothing", killed),
        ("a worker that was frozen does nothing behind anybody's back", frozen_and_replaced),
        ("a worker that is frozen in a rename delays its successor, and harms no file", frozen_in_a_rename),
        ("a second worker is refused until the first worker ends", second_worker),
        ("a worker needs no keys of encrypted files", sealed),
        ("a backup becomes a worker's, and another one gets it with an empty place", moved_and_replaced),
        ("a worker whose disk is not mounted gets nothing", not_mounted),
        ("strangers at the workers' door harm nobody", strangers),
        ("a worker that lies harms no other backup", lying),
        ("a worker of another version is told so", of_another_version),
        ("a worker has no more of a link than it may", of_a_narrow_link),
        ("a worker goes back to no session that it gave up", given_up),
        ("nor does one that was frozen while it heard the server", frozen_while_it_hears),
        ("redirected files may be kept by a worker alone", redirected),
        ("doctor looks at its place through the worker", looked_at),
        ("a worker has the backup that its key is for, and no other", known_by_its_key),
        ("a backup may have several keys, which come and go one by one", several_keys),
        ("of two backups with one key the first has it", one_key),
        ("a worker's key opens nothing to clients", both_have_keys),
        ("a worker's region needs no open port", apart(outbound_only)),
        ("a bad link to another region loses nothing", apart(bad_link)),
        ("a link that is much too slow delays, and no more", apart(narrow)),
        ("a large file delays no small one on a slow link", apart(beside_a_large_one)),
        ("a connection that was cut loses nothing", apart(cut_and_healed)),
        ("a large file may change while its worker is down", apart(down_for_a_while)),
        ("a link that is cut one way only is none", apart(one_way)),
        ("a region whose disk is full catches up when there is room", apart(full_region)),
        ("clocks in other regions may be wrong, and jump", apart(other_times)),
        ("server and worker are restarted under load, far from each other", apart(restarted)),
        ("after a long partition the worker gets what it lacks", apart(partitioned)),
    ])
