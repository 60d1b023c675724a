"""Backups at workers, on this machine and in other regions."""

import json
import os
import random
import shlex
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

from regions import Regions
from services import free_ports
from support import (REVISION, MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, failed_operations, has, scene, seconds_of, tree,
                     until)
from support.clocks import JumpingClock, fake_clock_environment
from support.damage import ask
from support.disks import Mounted
from support.encryption import configure, damage, key_of
from support.envelope import decrypt
from support.redirects import put
from support.workers import FAR, Server, Worker

DOWN_SECONDS = 30  # the server notices a frozen worker after 5 s


def equal(site):
    assert tree(site.path("far")) == tree(site.path("data/viking"))


def test_a_backup_at_a_worker_behaves_like_a_local_backup(site):
    site.configure([FAR])
    site.start()
    site.write(ROOT + "a", "before it is there")
    site.knarr("put", "-", ROOT + "empty", stdin=b"")
    site.stop()
    site.start()  # now both are read from the primary
    worker = Worker(site)
    site.write(ROOT + "b", "hello", "--wait")
    site.knarr("put", "-", ROOT + "large", "--wait", stdin=os.urandom(MIB) * 40)
    site.knarr("mkdir", ROOT + "d")
    site.knarr("mv", ROOT + "large", ROOT + "d/large")
    site.knarr("rm", ROOT + "b")
    site.in_sync()
    equal(site)
    has(site.knarr("verify", "--content"), "far: 3 files, no findings")
    os.remove(site.path("far/default/resources/a"))
    assert memory_of(worker.process) < 32 * MIB
    has(site.knarr("verify", code=1), "missing    far  viking://resources/a")
    assert site.stop() == 0
    assert worker.stop() == 0


def test_a_client_that_waits_for_a_worker_does_not_wait_for_the_delayed_flush(site):
    """Without a flush of its own, each write would wait ten seconds."""
    site.configure([FAR], knarr={"backup_flush_delay_ms": 10000})
    site.start()
    Worker(site)
    site.write(ROOT + "a", "1", "--wait")
    seconds = min(seconds_of(lambda: site.write(ROOT + name, "2", "--wait")) for name in "bc")
    assert seconds < 9, seconds
    equal(site)


def test_kill_9_of_the_worker_and_of_the_server_loses_nothing(site):
    site.configure([FAR, backup("b1", site.path("b1"))])
    site.start()
    worker = Worker(site)
    clients = site.workload("--threads", "6")
    for i in range(12):
        time.sleep(0.3 + i % 4 * 0.3)
        if i % 3 == 2:
            site.kill_and_restart()
        else:
            worker.stop(signal.SIGKILL)
            time.sleep(i % 2)
            worker.start()
    site.check_history(clients)
    equal(site)


def test_an_absent_worker_delays_no_write(site):
    def answered_before_it_was_missed():
        worker.process.send_signal(signal.SIGSTOP)
        site.write(ROOT + "b", "while it is frozen")
        if site.status("far")["state"] != "down":
            return True
        worker.process.send_signal(signal.SIGCONT)  # a busy machine may take as long as that
        site.in_sync()
        return False

    site.configure([FAR])
    site.start()
    site.write(ROOT + "a", "1")
    until(lambda: site.status("far")["state"] == "down", "the backup is down")
    has(site.status("far")["reason"], "no worker has connected")
    worker = Worker(site)
    site.in_sync()
    until(answered_before_it_was_missed, "a write does not wait for the worker")
    until(lambda: site.status("far")["state"] == "down", "the backup is down", DOWN_SECONDS)
    worker.process.send_signal(signal.SIGCONT)
    site.in_sync()
    equal(site)


def test_a_frozen_worker_that_was_replaced_changes_nothing_when_it_wakes(site):
    site.configure([FAR])
    site.start()
    worker = Worker(site)
    site.write(ROOT + "a", "old", "--wait")
    worker.process.send_signal(signal.SIGSTOP)
    site.write(ROOT + "a", "never to be seen again")
    until(lambda: site.status("far")["state"] == "down", "the backup is down")
    site.knarr("rm", ROOT + "a")
    Worker(site, name="other")
    until(lambda: "still writes to" in site.status("far").get("reason", ""), "the status names the frozen worker")
    assert os.path.exists(site.path("far/default/resources/a"))
    worker.process.send_signal(signal.SIGCONT)
    site.in_sync()
    for _ in range(20):
        assert not os.path.exists(site.path("far/default/resources/a"))
        time.sleep(0.05)


def test_a_worker_that_is_frozen_in_a_rename_delays_its_successor_and_harms_no_file(site):
    """The successor changes nothing until the frozen worker has finished its rename, or is killed."""
    site.configure([FAR])
    site.start()
    for end in (signal.SIGCONT, signal.SIGKILL):
        first = Worker(site, environment={"KNARR_FAULT": "call=rename path=/resources/f when=1 do=freeze"})
        site.write(ROOT + "a", str(end), "--wait")
        frozen = site.logged().count("fault: freeze")
        second = Worker(site, name="other")
        for i in range(20):
            site.write(ROOT + "f%d" % i, "during %d" % end)
        until(lambda: site.logged().count("fault: freeze") > frozen, "the first worker is frozen")
        until(lambda: "still writes to" in site.status("far").get("reason", ""), "the second worker waits")
        for i in range(20):
            site.write(ROOT + "f%d" % i, "after %d" % end)
        first.process.send_signal(end)
        site.in_sync()
        equal(site)
        time.sleep(1)
        equal(site)
        first.stop(signal.SIGKILL)
        assert second.stop() == 0


def test_a_second_worker_is_refused_until_the_first_worker_ends(site):
    """Both logs name the conflict.  The second worker gets the backup when the first worker ends."""
    site.configure([FAR])
    site.start()
    first = Worker(site)
    site.write(ROOT + "a", "1", "--wait")
    Worker(site, name="other")
    until(lambda: "another worker has this backup" in site.logged(), "the second worker is refused")
    has(site.logged(), "second_worker backup=far")
    site.write(ROOT + "b", "2", "--wait")
    assert first.stop() == 0
    site.write(ROOT + "c", "3")
    site.in_sync()
    equal(site)


def test_a_worker_needs_no_keys_of_encrypted_files(site):
    """The server encrypts, so the worker's place has no plain text."""
    configure(site, {**FAR, "operations": [{"operation": "read", "priority": 1},
                                           {"operation": "write", "priority": 1}]})
    site.start()
    Worker(site)
    for name, size in (("small", 5), ("staged", 200000), ("large", 20 * MIB)):
        put(site, name, size, "x", "--wait")
        assert decrypt(key_of(site), "/default/resources/" + name, content_of(site.path("far/default/resources", name))) == \
            b"x" * size
        site.in_sync()  # the backup has the parent directories, too
        damage(site.path("data/viking/default/resources", name), 100)
        site.knarr("get", ROOT + name, site.path("got"))
        assert content_of(site.path("got")) == b"x" * size
    has(" ".join(site.knarr("key", "audit").split()), "far 3 files")
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))
    os.remove(site.path("keys/master.key"))
    has(site.refused("key", "init"), "is missing, and the files in", "are encrypted")


def test_a_backup_moves_to_a_worker_and_then_to_a_new_worker_with_an_empty_place(site):
    """A local backup is handed to a worker, which then loses its disk."""
    site.configure([backup("far", site.path("far"))])
    site.start()
    put(site, "a", MIB, "x", "--wait")
    assert site.stop() == 0
    site.configure([FAR])
    site.start()
    worker = Worker(site)
    site.write(ROOT + "b", "1", "--wait")
    equal(site)
    assert site.status("far")["applied"] == 1
    site.stop()
    assert worker.stop() == 0
    os.rename(site.path("far"), site.path("lost"))
    worker = Worker(site)
    site.knarr("backup", "accept", "far")
    site.start()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    equal(site)


def test_a_worker_whose_disk_is_not_mounted_gets_nothing(site):
    """The backup is refused with a reason, while the server runs and after a restart."""
    site.configure([FAR])
    site.start()
    worker = Worker(site)
    site.write(ROOT + "a", "1", "--wait")
    site.stop()
    site.start()  # the server sends the worker nothing before the next change
    site.in_sync()
    assert worker.stop() == 0
    os.rename(site.path("far"), site.path("unmounted"))
    worker = Worker(site)
    for i in range(2):
        site.write(ROOT + "b%d" % i, "2")
        until(lambda: "backup 'far' is not found" in site.status("far")["reason"], "the place is refused")
        assert site.status("far")["pending"] == i + 1
        assert not os.path.exists(site.path("far"))
        if i == 0:
            site.stop()
            site.start()
    assert worker.stop() == 0
    os.rename(site.path("unmounted"), site.path("far"))
    Worker(site)
    site.in_sync()
    equal(site)


def failures_of(site):
    """Return the backup's count of failures, which includes the time before the first worker."""
    return site.status("far")["failures"]


def test_garbage_at_the_workers_endpoint_does_no_harm(site):
    """Malformed messages count for no backup, and take no memory."""
    site.configure([FAR])
    server = site.start()
    Worker(site)
    site.write(ROOT + "a", "1", "--wait")
    chance = random.Random(1)
    greeting = ["HELLO", REVISION, "intruder", "far", 5, 1000]
    number = [0, 1, 2, 1 << 63, (1 << 64) - 1]
    failures = failures_of(site)
    before = memory_of(server)
    for _ in range(40):
        with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
            socket.linger = 1000  # so that all is sent
            socket.connect("ipc://" + site.path("data/.knarr/workers.sock"))
            for _ in range(250):
                message = [chance.choice([greeting[0], "END_SESSION", "PROGRESS", "ASSIGN", "COMMIT"]),
                           *(chance.choice([value, chance.choice(number), "x" * 300]) for value in greeting[1:])]
                head = struct.pack("<4Q", *(chance.choice(number) for _ in range(4)))
                socket.send_multipart(chance.choice([
                    [head, msgpack.packb(greeting)], [head, msgpack.packb(message)], [head, msgpack.packb(message), os.urandom(9999)],
                    [head], [os.urandom(chance.randrange(100))], [b""] * 9]))
    site.write(ROOT + "a", "2", "--wait")
    equal(site)
    assert failures_of(site) == failures
    assert memory_of(server) < before + 16 * MIB, "from %d to %d bytes" % (before, memory_of(server))


class Injector(threading.Thread):
    """A proxy between a worker and the server, which injects forged messages."""

    def __init__(self, site):
        super().__init__(daemon=True)
        self.endpoint = "ipc://" + site.path("injector.sock")
        self.worker, self.server = (zmq.Context.instance().socket(kind) for kind in (zmq.ROUTER, zmq.DEALER))
        self.worker.linger = self.server.linger = 0
        self.worker.bind(self.endpoint)
        self.server.connect("ipc://" + site.path("data/.knarr/workers.sock"))
        self.lies = []
        self.injected = 0  # lies so far; the link numbers its messages
        self.start()

    def forward(self, head, *rest):
        """Forward a message to the server. The forged messages follow the next PROGRESS."""
        session, number, *more = struct.unpack("<4Q", head)
        self.server.send_multipart([struct.pack("<4Q", session, number and number + self.injected, *more), *rest])
        words = msgpack.unpackb(rest[0], raw=True) if rest else [None]
        while self.lies and words[0] == b"PROGRESS":
            message, *body = self.lies.pop()(words[2])
            self.injected += 1
            self.server.send_multipart([struct.pack("<4Q", session, number + self.injected, *more), msgpack.packb(message), *body])

    def run(self):
        poller = zmq.Poller()
        poller.register(self.worker, zmq.POLLIN)
        poller.register(self.server, zmq.POLLIN)
        while True:
            for socket, _ in poller.poll():
                frames = socket.recv_multipart()
                if socket is self.worker:
                    peer = frames[0]
                    self.forward(*frames[1:])
                else:
                    self.worker.send_multipart([peer, *frames])


def test_a_worker_that_lies_harms_no_other_backup(site):
    """The worker speaks for another backup, reports rows that nobody has offered, and sends the server's own messages."""
    def false_progress(session):
        result = ["RESULT", 0, "/default/resources/a", 1 << 62, 0, 0, "none", "", 0, 0, 0, 0]
        return ["PROGRESS", 1, session, 2, "", 0, *[1 << 62] * 7, 0, 0, 1 << 62, 1 << 62], msgpack.packb(result) * 100

    def pull(session):
        return [["PULL", 1, random.getrandbits(60), 0, os.urandom(50), 1 << 63, 1 << 63]]

    def ask_again(session):
        return [["RESEND", 1, session, "/../outside"]]

    def command(session):
        return ["ENQUEUE", 1, "/default/resources/a", "b1"], bytes(10000)

    site.configure([FAR, backup("b1", site.path("b1"))])
    server = site.start()
    injector = Injector(site)
    worker = Worker(site, injector.endpoint)
    site.write(ROOT + "a", "1", "--wait")
    site.knarr("backup", "pause", "b1")
    before = memory_of(server)
    injector.lies = [false_progress, pull, ask_again, command] * 1000
    put(site, "large", MIB, "x")
    until(lambda: not injector.lies, "all forged messages are sent")
    site.write(ROOT + "a", "2")
    until(lambda: site.status("far")["pending"] == 0, "the session goes on")
    assert site.logged().count(" admitted ") == 1, "sessions"
    equal(site)
    assert (site.status("b1")["pending"], "repairing" in site.logged()) == (2, False)
    assert worker.stop() == 0
    assert peak_memory_of(server) < before + 64 * MIB, "from %d to %d bytes" % (before, peak_memory_of(server))


def test_a_worker_stays_within_its_bandwidth_limit(site):
    """4 MiB that cannot be compressed take four seconds at 8 Mbit/s, there and back."""
    site.configure([{**FAR, "operations": [{"operation": "read", "priority": 1},
                                           {"operation": "write", "priority": 1}]}])
    site.start()
    Worker(site, bandwidth_mbit=8)
    site.write(ROOT + "a", "1", "--wait")
    noise = os.urandom(4 * MIB)
    for act in (lambda: site.knarr("put", "-", ROOT + "large", "--wait", stdin=noise),
                lambda: site.knarr("get", ROOT + "large", site.path("got"))):
        seconds = seconds_of(act)
        assert seconds > 3, seconds
    assert content_of(site.path("got")) == noise


def test_a_worker_ignores_a_session_that_it_gave_up(site):
    """The server is silent for so long that the worker gives up, and then would go on."""
    with Server(site) as server:
        Worker(site, server.endpoint)
        first = server.await_greeting()
        server.admit(first, 7)
        peer = server.await_greeting()
        assert peer != first
        server.admit(peer, 8)
        for session in (7, 8):
            server.order(peer, session, 1, "ACCESS", 0, 1, "far", 1, 1, "/.knarr-doctor%d" % session, "", 0, 0, 0, 0, 0, b"", 0)
        until(lambda: os.path.isdir(site.path("far/.knarr-doctor8")), "the new session works")
        assert not os.path.isdir(site.path("far/.knarr-doctor7"))


def test_a_worker_repeats_a_greeting_without_an_answer(site):
    """A server that stops takes a HELLO with it. The worker must not wait until it gives the connection up."""
    with Server(site) as server:
        Worker(site, server.endpoint)
        until(lambda: server.await_greeting() == server.await_greeting(), "a connection has a second HELLO")


def frozen_at(site, point, act):
    """Freeze the worker at a fault point for longer than a session lasts. The worker must begin a new session."""
    with Server(site) as server:
        worker = Worker(site, server.endpoint, environment={"KNARR_FAULT": "call=point:%s do=freeze" % point})
        peer = server.await_greeting()
        server.admit(peer, 7)
        act(server, peer)
        until(lambda: "fault: freeze" in site.logged(), "the worker is frozen")
        time.sleep(4.5)
        worker.process.send_signal(signal.SIGCONT)
        server.await_greeting()
        assert worker.stop() == 0


def test_a_message_from_before_a_freeze_does_not_renew_a_workers_session(site):
    frozen_at(site, "heard when=2", lambda server, peer: server.beat(peer, 7))


def memory_of(process):
    with open("/proc/%d/statm" % process.pid) as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def peak_memory_of(process):
    with open("/proc/%d/status" % process.pid) as file:
        return next(int(line.split()[1]) << 10 for line in file if line.startswith("VmHWM"))


def test_a_worker_may_be_the_only_holder_of_a_redirected_file(site):
    site.configure([FAR], agfs={"redirects": [
        {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["far"]}]})
    site.start()
    Worker(site)
    put(site, "a.zip", 3 * MIB, "x")
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/a.zip")), "the file has left the primary")
    site.knarr("get", ROOT + "a.zip", site.path("got"))
    assert content_of(site.path("got")) == b"x" * 3 * MIB


def test_doctor_checks_a_place_through_its_worker(site):
    """doctor asks the server; without one it probes through the worker."""
    site.configure([FAR])
    site.start()
    worker = Worker(site)
    site.write(ROOT + "a", "1", "--wait")
    has(site.run("doctor", name="knarrd").stdout.decode(), "the server says: idle")
    assert site.stop() == 0
    found = site.run("doctor", name="knarrd").stdout.decode()
    has(found, "remote at far: a test file was written, read, overwritten", "Backup far space")
    assert worker.stop() == 0
    doctor = subprocess.Popen([os.path.join(site.programs, "knarrd"), "doctor"], cwd=site.directory,
                              env=site.environment(), stdout=subprocess.PIPE)
    time.sleep(3)  # a distant worker may need this long to reconnect
    worker.start()
    has(doctor.communicate()[0].decode(), "remote at far: a test file was written, read, overwritten")


def test_a_workers_status_shows_its_newest_change_also_after_a_kill_and_without_the_server(site):
    """A small change is only in the intake log when the worker is killed, and a large one may be only announced."""
    def status(*words):
        return site.run("status", "--config", worker.conf, *words, name="knarr-worker")

    def shows(*words, **more):
        site.in_sync()
        began_ns = time.time_ns()
        seq = json.loads(site.knarr(*words, "--json", **more))["seq"]
        worker.stop(signal.SIGKILL)
        before = stamps()
        newest = json.loads(status("--json").stdout)["newest_change"]
        assert (newest["seq"], stamps()) == (seq, before)
        assert began_ns <= newest["time_ns"] <= time.time_ns(), newest
        worker.start()
        return newest

    def stamps():
        return subprocess.check_output(["find", site.path("far"), "-printf", "%p %C@\n"])

    site.configure([FAR], sync_type="sync")
    worker = Worker(site)
    assert status().returncode == 1
    has(status().stderr.decode(), "no backup at " + site.path("far"), "mounted")
    site.start()
    shows("write", ROOT + "a", "--content", "1")
    shows("write", ROOT + "a", "--content", "2")
    shows("put", "-", ROOT + "large", stdin=os.urandom(MIB))
    newest = shows("rm", ROOT + "a")
    until(lambda: (json.loads(status("--json").stdout)["recovery_point"] or {}).get("seq") == newest["seq"], "the recovery point follows")
    site.stop(signal.SIGKILL)
    found = json.loads(status("--json").stdout)
    assert (found["newest_change"], found["recovery_point"]["seq"]) == (newest, newest["seq"])
    has(status().stdout.decode(), time.strftime("newest change   %d, at %%F %%T %%z" % newest["seq"], time.localtime(newest["time_ns"] // 10 ** 9)))
    os.truncate(site.path("far/.knarr-manifest/0000000000000001"), 10)
    assert json.loads(status("--json").stdout)["recovery_point"] is None


def test_doctor_warns_that_a_read_rule_on_a_worker_sends_each_read_over_the_link(site):
    """A worker on this machine has no link, and the printed command ends the warning."""
    def warnings():
        checks = json.loads(site.run("doctor", "--json", name="knarrd").stdout)["checks"]
        return [check for check in checks if check["label"] == "Backup far reads"]

    reading = {**FAR, "operations": [{"operation": "read", "priority": 10}, {"operation": "write", "priority": 10}]}
    site.configure([reading])
    site.start()
    assert warnings() == []
    site.stop()
    site.configure([reading], knarr={"worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0]})
    site.start()
    warning, = warnings()
    assert warning["status"] == "WARN"
    has(warning["detail"], "each read over the link")
    has(warning["fix"], "at the server")
    site.knarr(*shlex.split(warning["fix"].split(": knarr ")[1]))
    assert warnings() == []


def gets_auth_failure(site, endpoint, key):
    """Return true if the server answers this key with an authentication error, and does not just disconnect."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger = 0
        socket.curve_publickey, socket.curve_secretkey = zmq.auth.load_certificate(site.path(key + "_secret"))
        socket.curve_serverkey, _ = zmq.auth.load_certificate(site.path("keys/server"))
        events = socket.get_monitor_socket()
        socket.connect(endpoint)
        socket.send(b"")
        while events.poll(TIMEOUT_SECONDS * 1000):
            event = recv_monitor_message(events)["event"]
            if event in (zmq.EVENT_HANDSHAKE_FAILED_AUTH, zmq.EVENT_DISCONNECTED,
                         zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL):
                return event == zmq.EVENT_HANDSHAKE_FAILED_AUTH
        raise AssertionError("nothing happens")


def public_key(site, name):
    return content_of(site.path(name)).decode().split('public-key = "')[1][:40]


def test_a_workers_key_gives_access_only_to_its_own_backup(site):
    port, = free_ports(1)
    site.configure([FAR, {"name": "near", "backend": "remote"}],
                   knarr={"worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": site.path("keys")})
    for name in ("far-key", "near-key", "intruder"):
        site.knarr("access", "keygen", site.path(name))
    site.knarr("backup", "allow", "far", site.path("far-key"))
    site.knarr("backup", "allow", "near", site.path("near-key"))
    site.start()
    site.write(ROOT + "a", "1")

    def dial(key, server_key="keys/server"):
        return Worker(site, "tcp://127.0.0.1:%d" % port, key=site.path(key), server_key=site.path(server_key))

    for key, server_key in (("intruder", "keys/server"), ("near-key", "keys/server"), ("far-key", "intruder")):
        worker = dial(key, server_key)
        until(lambda: "unknown_key" in site.logged(), "the first is not known")
        time.sleep(1.5)  # time for a change, which must not arrive
        assert site.status("far")["applied"] == 0
        assert worker.stop() == 0
    assert site.logged().count("unknown_key") == 1
    assert gets_auth_failure(site, "tcp://127.0.0.1:%d" % port, "intruder") is True  # it knows the server's key
    worker = dial("far-key")
    until(lambda: site.status("far")["pending"] == 0, "the backup is in sync")
    site.knarr("backup", "revoke", "far")
    until(lambda: "its key was revoked" in site.logged(), "the server noticed")
    site.write(ROOT + "a", "2")
    until(lambda: site.status("far")["state"] == "down", "the worker is refused")
    assert content_of(site.path("far/default/resources/a")) == b"1"
    site.knarr("backup", "allow", "far", "--", public_key(site, "far-key"))
    until(lambda: site.status("far")["pending"] == 0, "the backup is in sync again")
    assert content_of(site.path("far/default/resources/a")) == b"2"
    site.knarr("backup", "revoke", "far")
    site.knarr("config", "reload")  # which does not wait for a heartbeat
    site.write(ROOT + "a", "3")
    until(lambda: site.status("far")["state"] == "down", "the worker is refused again")
    assert content_of(site.path("far/default/resources/a")) == b"2"


def test_a_key_that_two_backups_share_works_only_for_the_first_backup(site):
    """A key file was copied. The second backup in ov.conf is down, and names the reason."""
    port, = free_ports(1)
    site.configure([FAR, {"name": "near", "backend": "remote"}],
                   knarr={"worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": site.path("keys")})
    site.knarr("access", "keygen", site.path("key"))
    site.knarr("backup", "allow", "far", site.path("key"))
    has(site.run("backup", "allow", "near", site.path("key")).stderr.decode(), "keys/far", "keys/near")
    site.start()
    for name in ("near", "far"):
        Worker(site, "tcp://127.0.0.1:%d" % port, name, key=site.path("key"),
               server_key=site.path("keys/server"), backup=backup(name, site.path(name), keep_days=None))
    site.write(ROOT + "a", "1")
    until(lambda: site.status("far")["pending"] == 0, "the first is in sync")
    until(lambda: site.status("near")["state"] == "down", "the other is down")
    has(site.status("near")["reason"], "keys/near holds the same key as ", "keys/far, so only 'far' can use it")
    assert not os.path.exists(site.path("near/default"))
    site.knarr("config", "reload")
    has(site.run("doctor").stdout.decode(), "keys/near has the key of ")
    site.knarr("access", "keygen", site.path("other"))
    site.knarr("backup", "revoke", "near")
    site.knarr("backup", "allow", "near", site.path("other"))
    Worker(site, "tcp://127.0.0.1:%d" % port, "near", key=site.path("other"),
           server_key=site.path("keys/server"), backup=backup("near", site.path("near"), keep_days=None))
    site.in_sync()


def test_a_backup_may_have_several_keys_which_are_allowed_and_revoked_one_by_one(site):
    def listed(*more):
        return [(row["backup"], row["key"]) for row in json.loads(site.knarr("backup", "list", "--workers", *more, "--json"))]

    site.configure([FAR], knarr={"worker_endpoint": "tcp://*:1935", "worker_curve_dir": site.path("keys")})
    assert listed() == []
    keys = []
    for name in ("one", "other", "third"):
        site.knarr("access", "keygen", site.path(name))
        for _ in range(2):  # the second call changes nothing
            site.knarr("backup", "allow", "far", site.path(name))
        keys.append(("far", public_key(site, name)))
        assert listed("far") == keys
    dashed = next(key for key, _ in iter(zmq.curve_keypair, None) if key[:1] == b"-").decode()  # knarr makes none
    site.knarr("backup", "allow", "far", "--", dashed)
    assert listed("far") == [*keys, ("far", dashed)]
    site.knarr("backup", "revoke", "far", "--", dashed)
    site.knarr("backup", "allow", "near", site.path("one"))
    assert listed("near") == [("near", keys[0][1])]
    site.knarr("backup", "revoke", "far", keys[1][1])
    assert listed("far") == [keys[0], keys[2]]
    has(site.refused("backup", "revoke", "far", site.path("other")), "'far' has no such key")
    has(site.knarr("backup", "list", "--workers"), keys[0][1] + "  far\n", keys[0][1] + "  near\n", keys[2][1] + "  far\n")
    site.knarr("backup", "revoke", "far")
    assert listed() == [("near", keys[0][1])]
    has(site.refused("backup", "allow", "far..2", site.path("one"), code=2), "is not a valid name for a backup")


def test_a_workers_key_does_not_work_as_a_clients_key(site):
    """Clients and workers have separate endpoints and key directories."""
    port, clients_port = free_ports(2)
    site.configure([FAR], knarr={
        "worker_endpoint": "tcp://*:%d" % port, "worker_curve_dir": site.path("workers"),
        "endpoint": "tcp://*:%d" % clients_port, "curve_dir": site.path("clients")})
    os.mkdir(site.path("clients"))
    for name in ("clients/server", "clients/laptop", "far-key"):
        site.knarr("access", "keygen", site.path(name))
    site.knarr("backup", "allow", "far", site.path("far-key"))
    site.start()
    Worker(site, "tcp://127.0.0.1:%d" % port, key=site.path("far-key"), server_key=site.path("workers/server"))
    site.write(ROOT + "a", "1", "--wait")
    equal(site)

    def away(key):
        return ("--endpoint", "tcp://127.0.0.1:%d" % clients_port, "--server-key", site.path("clients/server"),
                "--client-key", site.path(key), "read", ROOT + "a")

    assert site.knarr(*away("clients/laptop")) == "1"
    has(site.refused(*away("far-key")), "does not know our key")


# ---- in other regions ---------------------------------------------------------------------------------

PORT = 1935


@scene
def in_two_regions(site):
    """The server is in the region "home", and accepts encrypted connections from the region "far"."""
    with Regions("home", "far", programs=site.programs) as net:
        site.configure([FAR], knarr={"worker_endpoint": "tcp://[::]:%d" % PORT,
                                     "worker_curve_dir": site.path("keys")})
        site.knarr("access", "keygen", site.path("far-key"))
        site.knarr("backup", "allow", "far", site.path("far-key"))
        with net.inside("home"):
            site.start()
        yield site, net
        end(site)


def end(site):
    while site.servers:
        assert site.stop() == 0


def dial(site, net, version=4, **more):
    address = net.address("home", version)
    with net.inside("far"):
        return Worker(site, "tcp://%s:%d" % (address if version == 4 else "[%s]" % address, PORT),
                      key=site.path("far-key"), server_key=site.path("keys/server"), **more)


def received(net):
    """Return the bytes that the region "far" has received."""
    process = net.run("far", ["cat", "/proc/net/dev"], stdout=subprocess.PIPE, text=True)
    lines = [line.split() for line in process.communicate()[0].splitlines()[2:]]
    return sum(int(line[1]) for line in lines if line[0] != "lo:")


def listens(net, region):
    """Return true if a process in the region listens on a TCP port."""
    process = net.run(region, ["cat", "/proc/net/tcp", "/proc/net/tcp6"], stdout=subprocess.PIPE, text=True)
    return any(line.split()[3] == "0A" for line in process.communicate()[0].splitlines())


@in_two_regions()
def test_a_workers_region_needs_no_open_port(site, net):
    dial(site, net)
    site.write(ROOT + "a", "1", "--wait")
    assert [listens(net, region) for region in ("home", "far")] == [True, False]


@in_two_regions()
def test_a_bad_link_to_another_region_loses_nothing(site, net):
    """The link is slow, uses IPv6, and loses, reorders and duplicates packets."""
    net.link("home", "far", delay_ms=20, jitter_ms=5, loss=0.005, reorder=0.02, duplicate=0.01, rate_mbit=200)
    dial(site, net, 6)
    clients = site.workload("--threads", "2")
    time.sleep(3)
    site.check_history(clients, backup="far")
    equal(site)


@in_two_regions()
def test_a_link_that_is_much_too_slow_only_delays_the_backup(site, net):
    """Clients write much faster than the link's 1 Mbit/s. Then the link recovers."""
    net.link("home", "far", delay_ms=75, rate_mbit=1)
    dial(site, net)
    clients = site.workload("--threads", "4")
    time.sleep(15)
    net.link("home", "far", delay_ms=5, rate_mbit=0)
    site.check_history(clients, backup="far")
    equal(site)


@in_two_regions()
def test_a_large_file_delays_no_small_one_on_a_slow_link(site, net):
    """The large file has only enough bytes in flight to keep the link busy."""
    net.link("home", "far", delay_ms=20, rate_mbit=2)
    dial(site, net, bandwidth_mbit=2)
    site.write(ROOT + "a", "1", "--wait")
    before = received(net)
    site.knarr("put", "-", ROOT + "large", stdin=os.urandom(4 * MIB))  # 16 s
    until(lambda: received(net) > before + MIB, "the transfer has begun")
    for i in range(5):
        site.write(ROOT + "b%d" % i, "small", "--wait")
    assert site.status("far")["pending"] == 1
    net.link("home", "far", rate_mbit=0)
    site.in_sync()
    equal(site)


@in_two_regions()
def test_a_connection_that_was_cut_loses_nothing(site, net):
    """A large file arrives, however often the link is cut."""
    net.link("home", "far", delay_ms=10, rate_mbit=400)
    dial(site, net)
    site.write(ROOT + "a", "1", "--wait")
    site.knarr("put", "-", ROOT + "large", stdin=os.urandom(MIB) * 200)
    for one_way in (False, True, False):  # TCP survives some cuts, and a new session follows the other cuts
        time.sleep(0.6)
        net.cut("home", "far", one_way=one_way)
        time.sleep(2)
        net.heal("home", "far")
        time.sleep(1.4)
    site.in_sync()
    equal(site)


@in_two_regions()
def test_a_large_file_may_change_while_its_worker_is_down(site, net):
    """A transfer breaks off. The backup gets the newest version, even if only its bytes differ."""
    def write_anew():
        site.knarr("put", "-", ROOT + "large", stdin=os.urandom(MIB) * 200)

    def write_over():
        mtime_ns = os.stat(site.path("data/viking/default/resources/large")).st_mtime_ns
        assert ask(site, "WRITE", ROOT + "large", 3, 0, MIB, 0, 0, 0, 0, mtime_ns, body=os.urandom(MIB))[0][3] == "none"

    net.link("home", "far", delay_ms=10, rate_mbit=400)
    dial(site, net)
    site.write(ROOT + "a", "1", "--wait")
    for meanwhile in (None, write_anew, write_over):
        before = received(net)
        site.knarr("put", "-", ROOT + "large", stdin=os.urandom(MIB) * 200)
        until(lambda: received(net) > before + 100 * MIB, "half of the file has arrived")
        net.cut("home", "far")
        until(lambda: site.status("far")["state"] == "down", "the backup is down")
        if meanwhile:
            meanwhile()
        net.heal("home", "far")
        site.in_sync()
        equal(site)


@in_two_regions()
def test_a_link_that_is_cut_in_one_direction_counts_as_down(site, net):
    dial(site, net)
    site.write(ROOT + "a", "1", "--wait")
    for sender, receiver in (("far", "home"), ("home", "far")):
        net.cut(sender, receiver, one_way=True)
        for i in range(20):
            site.write(ROOT + sender + str(i), "meanwhile")
        until(lambda: site.status("far")["state"] == "down", "the backup is down")
        net.heal("home", "far")
        site.in_sync()
    equal(site)


@in_two_regions()
def test_a_worker_whose_disk_is_full_catches_up_when_space_is_free(site, net):
    with Mounted(site, "far", 4 * MIB) as disk:
        dial(site, net)
        site.write(ROOT + "a", "1", "--wait")
        disk.fill()
        for i in range(10):
            site.knarr("put", "-", ROOT + "b%d" % i, stdin=os.urandom(MIB))
        until(lambda: "no space" in site.status("far")["reason"].lower(), "the status shows the failure")
        disk.remount("size=%d" % (32 * MIB))
        disk.empty()
        site.knarr("backup", "retry", "--wait")
        equal(site)
        end(site)


@in_two_regions()
def test_clocks_in_other_regions_may_be_wrong_and_jump(site, net):
    """The worker's wall clock jumps. Sessions use the monotonic clock."""
    with net.inside("far"):
        Worker(site, "tcp://%s:%d" % (net.address("home"), PORT), key=site.path("far-key"),
               server_key=site.path("keys/server"), environment=fake_clock_environment(site))
    site.write(ROOT + "a", "1", "--wait")
    site.knarr("rm", ROOT + "a", "--wait")  # the clients' history does not have this file
    failures = failures_of(site)
    clients = site.workload("--threads", "2")
    with JumpingClock(site):
        time.sleep(3)
        site.in_sync()
    assert failures_of(site) == failures
    site.check_history(clients, backup="far")
    equal(site)


@in_two_regions()
def test_server_and_worker_are_restarted_under_load_far_from_each_other(site, net):
    net.link("home", "far", delay_ms=20)
    worker = dial(site, net)
    clients = site.workload("--threads", "4")
    for _ in range(4):
        time.sleep(1)
        assert site.stop() == 0
        with net.inside("home"):
            site.start()
        assert worker.stop() == 0
        with net.inside("far"):
            worker.start()
    site.check_history(clients, backup="far")
    equal(site)
    count, failed = failed_operations(site.path("history"))
    assert failed == []
    assert count > 100, count


@in_two_regions()
def test_after_a_long_partition_the_worker_gets_what_it_lacks(site, net):
    """The partition outlasts every timeout. The missing content is sent only once."""
    dial(site, net)
    site.write(ROOT + "a", "1", "--wait")
    net.cut("home", "far")
    for i in range(100):
        site.write(ROOT + "b%d" % i, "while it was away")
    site.knarr("put", "-", ROOT + "large", stdin=os.urandom(20 * MIB))
    until(lambda: site.status("far")["state"] == "down", "the backup is down")
    before = received(net)
    net.heal("home", "far")
    site.in_sync()
    assert received(net) - before < 30 * MIB, received(net) - before
    equal(site)
