"""Large content reaches the standbys before its row. A slow link makes a few MiB large."""

import contextlib
import io
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from support import content_of, has, until
from support.cluster import cut_links, in_cluster, with_encryption

LARGE = 8 << 20
SLOW_MBIT = 1  # a whole copy takes more than a minute


class Upload(threading.Thread):
    """Writes to one node only, and does not repeat."""

    def __init__(self, rig, name, path, content, mode="wb"):
        super().__init__(daemon=True)
        self.client, self.path, self.content, self.mode = rig.client(name, 300), path, content, mode
        self.is_acknowledged = False
        self.start()

    def run(self):
        with contextlib.suppress(OSError):
            with self.client.open(self.path, self.mode) as file:
                file.write(self.content)
            self.is_acknowledged = True


def staged_bytes(rig, name):
    return sum(rig.partials(name).values())


def open_partial(rig, name):
    """While the file is open, no new file gets its inode."""
    directory = rig.path(name, "data/viking/.knarr-partial")
    return open(os.path.join(directory, os.listdir(directory)[0]), "rb")


def begin_upload(rig, content):
    """Return the leader, a standby with the whole content, a standby with a part, and the upload."""
    leader = rig.await_complete()
    quick, slow = rig.others(leader)
    for name in leader, quick:
        rig.net.link(name, slow, rate_mbit=SLOW_MBIT)
    upload = Upload(rig, leader, "d/large", content)
    until(lambda: staged_bytes(rig, quick) >= len(content) and staged_bytes(rig, slow) > 0, "the content is on its way")
    return leader, quick, slow, upload


def end_delays(rig):
    for link in "ab", "bc", "ca":
        rig.net.link(*link, rate_mbit=0)


@in_cluster()
def test_no_client_sees_a_file_on_its_way_and_no_other_change_waits(rig):
    rig.write("d/large", b"old")
    leader, _, slow, upload = begin_upload(rig, bytes(LARGE))
    assert rig.read(leader, "d/large") == b"old"
    rig.client(leader).put(io.BytesIO(b"small"), "d/large")  # a full window takes the slow link a second
    rig.client(leader).mv("d", "e")
    assert upload.is_alive() and rig.is_complete(slow)
    end_delays(rig)
    upload.join()
    assert (upload.is_acknowledged, rig.read(leader, "e/large")) == (True, b"small")
    assert [(os.path.getsize(rig.file(name, "d/large")), rig.partials(name)) for name in "abc"] == [(LARGE, {})] * 3


def failover(rig, *amendments):
    """The files keep their inodes, so no standby begins again. But each upload encrypts anew, so a part is then of no use."""
    content = os.urandom(LARGE)
    leader, quick, slow, upload = begin_upload(rig, content)
    rig.stop(leader)
    rig.write("small", b"1")
    upload.join()
    assert (upload.is_acknowledged, os.path.exists(rig.file(rig.leader(), "d/large"))) == (False, False)
    rig.start_node(leader)
    rig.await_complete()
    rig.knarr("cluster", "switch", leader)
    rig.await_complete()
    with contextlib.ExitStack() as stack:
        files = {name: stack.enter_context(open_partial(rig, name)) for name in ([quick] if amendments else [quick, slow])}
        end_delays(rig)
        rig.client(leader, 300).put(io.BytesIO(content), "d/large")  # only once, because a second write makes a new file
        assert all(os.path.samestat(os.fstat(file.fileno()), os.stat(rig.file(name, "d/large"))) for name, file in files.items())
    rig.knarr("cluster", "switch", slow)
    assert rig.read(slow, "d/large") == content
    rig.knarr("verify", "--content")


@in_cluster()
def test_a_failover_waits_for_no_upload_and_the_next_upload_uses_the_staged_content(rig):
    failover(rig)


@in_cluster(with_encryption)
def test_a_failover_waits_for_no_encrypted_upload(rig):
    failover(rig, with_encryption)


@in_cluster(with_encryption, starts=False)
def test_standbys_that_reconnect_during_an_upload_are_complete_at_once_and_resume(rig):
    rig.etcd_region = "out"  # the upload fills both links of the leader, where it could starve the lease
    rig.start()
    leader = rig.await_complete()
    for name in rig.others(leader):
        rig.net.link(leader, name, rate_mbit=SLOW_MBIT)
    upload = Upload(rig, leader, "large", bytes(LARGE))
    for name in rig.others(leader):
        until(lambda: staged_bytes(rig, name) > 0, "the content is on its way")
        with open_partial(rig, name) as partial:
            rig.stop(name)
            until(lambda: "node_incomplete node=" + name in rig.log(leader), "the node leaves the members")
            size = os.fstat(partial.fileno()).st_size
            rig.start_node(name)
            until(lambda: rig.is_complete(name), "the node is complete again")
            until(lambda: os.fstat(partial.fileno()).st_size > size, "the transfer resumes")
    assert upload.is_alive()
    rig.stop(leader)
    rig.write("small", b"1")


def half_arrived(rig, change):
    """Only one standby gets the row. That standby leads, and the other standby needs no copy."""
    leader = rig.await_complete()
    quick, slow = rig.others(leader)[::-1]
    rig.write("file", bytes(LARGE))
    with rig.client(leader).open("file", "ab") as file:
        file.write(b"head")
    rig.net.link(quick, slow, rate_mbit=SLOW_MBIT)
    rig.net.link(leader, quick, rate_mbit=SLOW_MBIT)  # so the row comes only after the cut_links
    upload = Upload(rig, leader, "file", *change)
    until(lambda: staged_bytes(rig, slow) == len(change[0]), "a standby has the content")
    time.sleep(0.3)  # for its answer
    with open(rig.file(slow, "file"), "rb") as before:
        with cut_links(rig, [(leader, slow)]):
            rig.net.link(leader, quick, rate_mbit=0)
            until(lambda: os.path.getsize(rig.file(quick, "file")) != LARGE + 4, "the other standby has the row")
            rig.stop(leader)
            upload.join()
            assert rig.write("small", b"1") == quick  # without the cut, the dead leader's kernel would deliver the row
        assert os.path.samestat(os.fstat(before.fileno()), os.stat(rig.file(slow, "file"))) == (change[1] == "ab"), "changed in place"
    assert rig.files(slow) == rig.files(quick)


@in_cluster()
def test_a_failover_fetches_no_file_that_only_one_standby_has_replaced(rig):
    half_arrived(rig, (b"x" * (1 << 20), "wb"))


@in_cluster()
def test_a_failover_fetches_no_file_to_which_only_one_standby_has_appended(rig):
    half_arrived(rig, (b"x" * (1 << 20), "ab"))


@in_cluster(disks=True)
def test_a_standby_without_space_refuses_the_file_and_stays(rig):
    """A file that no standby can store fails, and costs no member."""
    leader = rig.await_complete()
    for name in rig.others(leader):
        with open(rig.path(name, "data/fill"), "wb") as file:
            space = os.fstatvfs(file.fileno())
            os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - 4 * LARGE)
    has(rig.knarr("put", "-", "large", stdin=os.urandom(4 * LARGE), code=1), "cannot store the file", "no space")
    assert "node_incomplete" not in rig.log(leader) and not os.path.exists(rig.file(leader, "large"))
    rig.client(leader).put(io.BytesIO(bytes(LARGE // 8)), "smaller")


@in_cluster(disks=True)
def test_staged_content_gives_way_to_a_new_upload(rig):
    """The new leader has the staged file of the first attempt, and space for only one such file."""
    leader, quick, slow, upload = begin_upload(rig, b"x" * (140 << 20))
    rig.stop(leader)
    upload.join()
    rig.await_complete()
    rig.knarr("cluster", "switch", quick)
    end_delays(rig)
    rig.client(quick, 60).put(io.BytesIO(b"y" * (140 << 20)), "d/large")


@in_cluster()
def test_an_upload_outlasts_a_standby_that_hangs(rig):
    leader, quick, slow, upload = begin_upload(rig, bytes(LARGE))
    rig.signal(slow, signal.SIGSTOP)
    upload.join()
    assert (upload.is_acknowledged, os.path.getsize(rig.file(quick, "d/large"))) == (True, LARGE)


def steady_load(rig, size):
    """Both standbys have the same link, and the clients fill it."""
    def write(number):
        client = rig.client(leader, 300)
        while not is_over.is_set():
            client.put(io.BytesIO(os.urandom(size)), "%d/%d" % (number, len(written)))
            written.append(size)

    leader = rig.await_complete()
    late = rig.others(leader)[0]
    rig.stop(late, how=signal.SIGTERM)
    for number in range(16):
        rig.write("missed/%d" % number, os.urandom(LARGE // 16))
    for name in rig.others(leader):
        rig.net.link(leader, name, rate_mbit=8)
    written, is_over = [], threading.Event()
    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(write, number) for number in range(4)]
        try:
            rig.start_node(late)
            until(lambda: os.path.exists(rig.file(late, "missed")), "the node begins to catch up")
            before = sum(written)
            until(lambda: rig.is_complete(late) or sum(written) > before + 2 * LARGE, "the node is complete")
            meanwhile = sum(written) - before
        finally:
            is_over.set()
    for client in clients:
        client.result()
    assert LARGE // 8 < meanwhile < 2 * LARGE, "the clients have written %d bytes meanwhile" % meanwhile


@in_cluster()
def test_a_standby_catches_up_under_a_steady_load_of_large_files_and_the_clients_go_on(rig):
    steady_load(rig, 256 << 10)


@in_cluster()
def test_a_standby_catches_up_under_a_steady_load_of_small_files_too(rig):
    steady_load(rig, 60 << 10)


@contextlib.contextmanager
def slow_calls(rig, name, calls, delay_ms, *options):
    """Delay these system calls of a node, and list them in the file "calls"."""
    with subprocess.Popen(["strace", "-fo", rig.path("calls"), "-p", str(rig.processes["knarrd", name].pid), *options,
                           "-etrace=" + calls, "-einject=%s:delay_enter=%dms" % (calls, delay_ms)], stderr=subprocess.PIPE) as tracer:
        try:
            has(tracer.stderr.readline().decode(), "attached")
            yield
        finally:
            tracer.terminate()


@in_cluster()
def test_a_leader_does_not_blame_its_standbys_for_its_own_slow_changes(rig):
    """Each removal keeps the leader from its mailbox for longer than a standby may be silent."""
    leader = rig.await_complete()
    for number in range(3):
        rig.write("slow/%d" % number, b"1")
    with slow_calls(rig, leader, "unlinkat", 2200, "-P", rig.file(leader, "slow")), ThreadPoolExecutor() as pool:
        for number in range(3):
            pool.submit(rig.knarr, "rm", "slow/%d" % number)
            until(lambda: content_of(rig.path("calls")).count(b"unlinkat(") > number or "resigned" in rig.log(leader), "a removal begins")
    assert "no standby with all changes answers" not in rig.log(leader)


@in_cluster()
def test_a_standby_whose_disk_is_slower_than_its_link_stays_a_member(rig):
    """It spends nearly all its time on the download, and must still send its heartbeats."""
    leader = rig.await_complete()
    slow = rig.others(leader)[0]
    before = len(rig.log(leader))
    with slow_calls(rig, slow, "/^pwrite", 100):
        rig.client(leader, 300).put(io.BytesIO(b"x" * LARGE), "large")
    assert "node_incomplete" not in rig.log(leader)[before:]
    assert content_of(rig.path("calls")).count(b"DELAYED") > 50
